// SPDX-License-Identifier: GPL-2.0
/* Dispatches a request from any transport to its operation, and sends the reply back. */
#include "libdfw/control/audit_log.h"
#include "ops/rpc/server.h"

/* ---- Ending a call --------------------------------------------------------------------------- */

void control_reply(struct control_call *call, const struct rpc_reply *reply)
{
	_cleanup_arena_ struct arena arena = {};
	struct rpc_reply copy;

	/* Copy the reply: it may point to the last error message, which an error in writing the
	 * audit log would overwrite. */
	record_copy(rpc_reply, &arena, &copy, reply);
	copy.id = 0;
	if (call->audited.entry.time && audit_end(&call->audited, &copy))
		call->service->audit(call->daemon, &call->audited.entry);
	audit_free(&call->audited);
	call->respond(call, &copy);
	for (size_t i = 0; i < call->nr_fds; i++)
		close(call->fds[i]);
	free(call);
}

void control_done(struct control_call *call, json_t *result)
{
	_cleanup_json_ json_t *owned = result ? result : json_object();

	control_reply(call, &(struct rpc_reply){.status = DFW_DONE, .result = owned});
}

void control_failed(struct control_call *call, const char *error)
{
	control_reply(call, &(struct rpc_reply){.status = DFW_FAILED, .error = error});
}

void control_failed_errno(struct control_call *call, int r)
{
	struct rpc_reply reply = rpc_failure(r);

	if (r == -EPERM)
		reply.status = DFW_WRONG_INPUT;
	control_reply(call, &reply);
}

void control_passed_on(struct control_call *call)
{
	audit_free(&call->audited);
}

/* ---- Serving --------------------------------------------------------------------------------- */

int rpc_not_offered(const struct control_call *call)
{
	return fail(-ENOSYS, "there is no command \"%.64s\" here, in dfw " DFW_VERSION,
		    call->request->command);
}

static int admit_call(struct control_call *call)
{
	for (size_t i = 0; i < nr_operations; i++) {
		if (!streq(operations[i]->name, call->request->command))
			continue;
		call->row = i;
		call->operation = operations[i];
		return call->service->admit(call);
	}
	return rpc_not_offered(call);
}

static void begin_audit(struct control_call *call)
{
	if (call->operation->writes)
		call->audited = audit_begin(operation_audit_name(call->operation), call->request);
}

void rpc_serve(const struct control_call *origin, const struct rpc_request *request)
{
	struct control_call *call = must_have(malloc(sizeof(*call)));
	int r;

	*call = *origin;
	call->request = request;
	failure_forget();
	r = admit_call(call);
	if (r == 0 || r == -EACCES)
		begin_audit(call);
	if (r < 0) {
		const struct rpc_reply reply = rpc_rejection(r, failure_text(r));

		control_reply(call, &reply);
		return;
	}
	r = operation_check(call->operation, request->arguments);
	if (r == 0)
		r = call->service->run(call);
	if (r < 0)
		control_failed_errno(call, r);
}
