// SPDX-License-Identifier: GPL-2.0
/* The requests that hosts may ask each other. */
#include <errno.h>
#include <string.h>

#include "api/ops/operation.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/commands.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/query_answers.h"

/* Answers with a reply as in control.h. Takes the reference. */
static void on_operation_reply(void *peer, json_t *reply)
{
	peer_request_answer(peer, reply);
}

static void on_dfwd_operation(void *peer, int status, const struct link_packet *packet)
{
	json_t *reply;

	if (status == 0)
		status = link_packet_text(packet, &reply);
	if (status == 0)
		on_operation_reply(peer, reply);
	else
		peer_request_refuse(
			peer, status,
			json_text_or(packet ? packet->json : NULL, "error", "its dfwd has gone"));
}

static bool may_ask(struct syncd *d, uint32_t requester, const struct operation *operation,
		    const json_t *arguments)
{
	return operation->allowed_hosts == ANY_HOST || signatures_operator(d, requester) ||
	       (operation->allowed_hosts == MOVE_PEER &&
		moves_concern(d, requester, operation->name, arguments));
}

/* Only the row's arguments reach the daemon that runs it. */
static void answer_operation(struct syncd *d, struct peer_request *peer,
			     const struct operation *operation, const json_t *members)
{
	_cleanup_json_ json_t *request =
		json_pack("{s:s, s:o}", "command", operation->name, "arguments",
			  operation_arguments(operation, members));
	const json_t *arguments = json_object_get(request, "arguments");
	const uint32_t requester = peer_request_sender(peer);
	struct control_call *call;
	char name[WIRE_TEXT_LEN];
	int r;

	json_object_set_new(
		request, "operator",
		json_boolean(requester == d->cluster.host || signatures_operator(d, requester)));
	json_object_set(request, "by", json_object_get(peer_request_text(peer), "by"));
	if (requester != d->cluster.host)
		json_object_set_new(request, "from",
				    json_string(cluster_host_name(d, requester, name)));
	if (!may_ask(d, requester, operation, arguments)) {
		const char *why =
			operation->allowed_hosts == MOVE_PEER
				? "only the other host of the move, and operators' hosts, "
				  "may ask for this"
				: "only hosts that are operators may ask for this";

		d->queries.refused++;
		if (operation->writes)
			audit_refusal(d, operation_audit_name(operation), request, why);
		peer_request_refuse(peer, -EACCES, why);
		return;
	}
	if (operation == OPERATION(members_add) || operation == OPERATION(members_del))
		cluster_log_expect(d, requester);
	/* Monitoring repeats these. Behind a hung dfwd they would use up the requester's
	 * requests. */
	if (dfwd_is_silent(d) &&
	    (operation == OPERATION(host_problems) ||
	     (operation == OPERATION(host_health) && requester == d->cluster.host))) {
		peer_request_refuse(peer, -ETIMEDOUT, "its dfwd does not answer");
		return;
	}
	if (operation->runner == IN_CALLER || operation->runner == IN_DFWD) {
		r = dfwd_request_text(d, json_pack("{s:s}", "request", "operation"), request,
				      on_dfwd_operation, peer);
		if (r < 0)
			peer_request_refuse(peer, r, "its dfwd does not run");
		return;
	}
	call = control_call_new(on_operation_reply, peer);
	if (!call) {
		peer_request_refuse(peer, -ENOMEM, "no memory");
		return;
	}
	failure_forget();
	r = command_run_here(d, call, request);
	if (r < 0)
		control_failed_errno(call, r);
}

/* ---- The table ------------------------------------------------------------------------------- */

void query_run(struct syncd *d, struct peer_request *peer)
{
	const json_t *text = peer_request_text(peer);
	const struct operation *operation = operation_for_hosts(json_text(text, "command"));

	if (operation)
		answer_operation(d, peer, operation, json_object_get(text, "arguments"));
	else
		peer_request_refuse(peer, -ENOSYS,
				    "its dfw " DFW_VERSION " cannot do this for another host");
}
