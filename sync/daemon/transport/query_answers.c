// SPDX-License-Identifier: GPL-2.0
/* Serves the requests of other hosts: checks their roles, and passes dfwd's operations on to it. */
#include "sync/daemon/commands.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/transport/query_answers.h"

/* ---- Who may ask for what -------------------------------------------------------------------- */

/* Returns why the sender's role does not allow the call, or NULL. */
static const char *missing_right(const struct control_call *call)
{
	const uint32_t sender = peer_request_sender(call->sender);
	const struct operation *operation = call->operation;

	if (signatures_operator(call->daemon, sender))
		return NULL;
	if (operation->allowed_hosts == OPERATOR_HOST)
		return "only operator hosts may ask for this";
	if (operation->allowed_hosts == MOVE_PEER &&
	    !moves_concern(call->daemon, sender, operation->name, call->request->arguments))
		return "only the other host of the migration, and operator hosts, may ask for this";
	if (!operation->large_request && peer_request_bytes(call->sender) > QUERY_BYTES)
		return "only operator hosts may send such a large request";
	return NULL;
}

static int admit_host(const struct control_call *call)
{
	struct syncd *d = call->daemon;
	const char *why;

	if (call->operation->allowed_hosts == NO_OTHER_HOST)
		return rpc_not_offered(call);
	why = missing_right(call);
	if (!why)
		return 0;
	d->queries.refused++;
	return fail(-EACCES, "%s", why);
}

/* ---- Running --------------------------------------------------------------------------------- */

/* Rejects a call because dfwd is unavailable. Logs nothing, since monitoring keeps asking while
 * dfwd is down. */
static void reject_for_dfwd(struct control_call *call, int r, const char *why)
{
	const struct rpc_reply reply = rpc_rejection(r, why);

	control_reply(call, &reply);
}

static void on_dfwd_reply(void *call, int status, const struct dfwd_reply *reply)
{
	if (reply)
		control_reply(call, &reply->envelope);
	else
		reject_for_dfwd(call, status, "its dfwd has gone");
}

static void pass_to_dfwd(struct syncd *d, struct control_call *call)
{
	int r;

	control_passed_on(call);
	/* Nobody waits for a dfwd that hangs, but it still gets each change. */
	if (dfwd_is_silent(d)) {
		if (call->operation->writes)
			dfwd_forward(d, call->request, nullptr, nullptr);
		reject_for_dfwd(call, -ETIMEDOUT, "its dfwd does not answer");
		return;
	}
	r = dfwd_forward(d, call->request, on_dfwd_reply, call);
	if (r < 0)
		reject_for_dfwd(call, r, "its dfwd does not run");
}

static int run_for_host(struct control_call *call)
{
	const struct operation *operation = call->operation;
	struct syncd *d = call->daemon;

	if (operation->runner == IN_DFWSYNCD)
		return syncd_run_here(call);
	pass_to_dfwd(d, call);
	return 0;
}

static void respond_to_host(const struct control_call *call, const struct rpc_reply *reply)
{
	peer_request_answer(call->sender, reply);
}

void query_run(struct syncd *d, struct peer_request *peer, const struct rpc_request *sent)
{
	static const struct rpc_service service = {admit_host, run_for_host, audit_write};
	const struct control_call origin = {
		.service = &service, .daemon = d, .respond = respond_to_host, .sender = peer};
	const struct operation *operation = operation_find(sent->command);
	struct rpc_request request = {.command = sent->command, .by = sent->by, .user = sent->user};
	const uint32_t sender = peer_request_sender(peer);
	char name[WIRE_TEXT_LEN];

	/* The sender is known by its certificate, whatever its request says. */
	if (sender != d->cluster.host) {
		request.from = cluster_host_name(d, sender, name);
		request.untrusted = !signatures_operator(d, sender);
	}
	/* Pass on only the arguments that the operation declares. */
	if (operation)
		request.arguments = operation_arguments(operation, sent->arguments);
	rpc_serve(&origin, &request);
	json_decref(request.arguments);
}
