// SPDX-License-Identifier: GPL-2.0
/* Forwards a command about a vport to the host that owns the vport, and a new policy to the host
 * that writes the cluster's policy. */
#include <errno.h>

#include "common/base/log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/forward.h"

#define LONGEST_MS 70000 /* longer than any command waits */
/* Timeouts for the writer's answer, and then for this host to enforce the policy. Their sum is
 * below the client's timeout, CLIENT_REPLY_MS. */
#define WRITER_MS  24000
#define REALISE_MS 5000

/* ---- Finding the owner ----------------------------------------------------------------------- */

uint32_t forward_owner(const struct syncd *d, const char *name)
{
	struct sync_vport vport;

	if (d->cluster.sync && name && remote_find(d, name, &vport) &&
	    vport.host != d->cluster.host)
		return vport.host;
	return 0;
}

/* ---- Asking ---------------------------------------------------------------------------------- */

static void on_forwarded_answer(void *data, const struct query *query, json_t *answer)
{
	struct control_call *call = data;
	const struct rpc_reply *reply = query_reply(query);

	(void)answer;
	if (reply)
		control_reply(call, reply);
	else
		control_failed(call, query_error(query));
}

static bool host_is_down(const struct syncd *d, uint32_t host)
{
	struct member_record member;

	return sync_member(d->cluster.sync, host, &member) < 0 || member.state == MEMBER_DEAD ||
	       member.state == MEMBER_LEFT;
}

int forward_command(struct syncd *d, uint32_t host, struct control_call *call)
{
	char name[WIRE_TEXT_LEN];
	int r;

	if (host_is_down(d, host))
		return fail(-EHOSTDOWN, "the vport's host %s is down",
			    cluster_host_name(d, host, name));
	r = query_ask(d, host, rpc_request_encode(call->request), LONGEST_MS, on_forwarded_answer,
		      call);
	if (r < 0)
		return fail_errno(r, "cannot ask the vport's host");
	control_passed_on(call);
	return 0;
}

/* ---- The policy's writer --------------------------------------------------------------------- */

/* Explains why the writer has not taken the policy. Returns `r`. */
static int writer_fail(struct syncd *d, uint32_t writer, int r, const char *why)
{
	char name[WIRE_TEXT_LEN];

	return fail(r, "the policy is written on host %s, which %s",
		    cluster_host_name(d, writer, name), why);
}

/* Handles the reply of the host that writes the cluster's policy. Either returns an error from
 * fail(), or sees to it that the call is answered. If the policy was accepted, the answer waits up
 * to REALISE_MS for it to become active on this host. */
static int take_writer_reply(struct control_call *call, const struct query *query, json_t *result)
{
	const struct rpc_reply *reply = query_reply(query);
	const uint32_t writer = query_host(query);
	struct syncd *d = call->daemon;

	/* The writer limits the large requests of other hosts before it reads them. */
	if (query_status(query) == -EACCES ||
	    (query_status(query) == -EBUSY && !signatures_operator(d, d->cluster.host)))
		return writer_fail(d, writer, -EPERM, "takes it only from operator hosts");
	if (query_status(query) == -EBUSY)
		return writer_fail(d, writer, -EBUSY, "is busy: try again");
	if (!reply)
		return writer_fail(d, writer, -EIO,
				   "does not answer; the policy may or may not become active");
	control_passed_on(call);
	if (json_is_object(result))
		generations_await(d, call, REALISE_MS, json_incref(result));
	else
		control_reply(call, reply);
	return 0;
}

static void on_writer_reply(void *call, const struct query *query, json_t *result)
{
	const int r = take_writer_reply(call, query, result);

	if (r < 0)
		control_failed_errno(call, r);
}

static int forward_to_writer(struct syncd *d, struct control_call *call)
{
	const uint32_t writer = election_writer(d);
	int r;

	if (host_is_down(d, writer))
		return writer_fail(
			d, writer, -EPERM,
			"is down: `dfwctl cluster takeover` makes an operator host the writer");
	r = query_ask(d, writer, rpc_request_encode(call->request), WRITER_MS, on_writer_reply,
		      call);
	if (r < 0)
		return fail_errno(r, "cannot ask the writer");
	return 0;
}

/* The request is forwarded at most once, so it cannot circle between hosts that disagree about the
 * writer. */
int syncd_policy_publish(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	if (call->request->from || election_writer(d) == d->cluster.host)
		return generations_apply(d, call, arguments);
	return forward_to_writer(d, call);
}
