// SPDX-License-Identifier: GPL-2.0
/* Runs dfw's operations for the follower, and turns their refusals into error numbers. */
#include <sys/stat.h>

#include "libdfw/control/request.h"
#include "follow/core/loop.h"
#include "ops/rpc/operation.h"

/* Whether calls go to the daemons' sockets for followers, which permit only some operations. A
 * guest's start hook, --setup and --take-ownership also change what the operator has configured,
 * and so need the unrestricted socket, which is for root. */
static bool is_restricted(const struct follow *follow)
{
	return !follow->once && !follow->takes_ownership;
}

bool follow_dfwd_runs(const struct follow *follow)
{
	int running;

	calls_as_follower = is_restricted(follow);
	running = daemon_running(follow->instance, DFWD);
	calls_as_follower = false;
	return running > 0;
}

static enum dfw_status call(const struct follow *follow, bool local, const char *operation,
			    json_t *arguments, json_t **reply)
{
	const struct dfw_context context = {.instance = follow->instance, .local = local};
	enum dfw_status status;

	calls_as_follower = is_restricted(follow);
	status = dfw_call(&context, operation, arguments, reply);
	calls_as_follower = false;

	/* dfw_call() resets the log level, so restore it. The call may also be slow, so touch the
	 * lock file, whose mtime is the heartbeat that `dfwctl status` checks. */
	log_set_level(follow->log_level);
	if (follow->lock >= 0)
		futimens(follow->lock, NULL);
	return status;
}

struct vport_info_list follow_all_vports(const struct follow *follow, struct arena *arena)
{
	_cleanup_json_ json_t *reply = NULL;
	struct registry_listing registry = {};
	struct vport_info_list vports;

	if (follow->host && is_restricted(follow)) {
		follow_query(follow, registry_list, arena, NULL, &registry);
		list_for_each (vport, &registry.vports)
			vport_update_state(&vport->status, STATUS_FROM_REGISTRY);
		return (struct vport_info_list){.items = registry.vports.items,
						.nr = registry.vports.nr};
	}
	call(follow, false, operation_vport_list.name, NULL, &reply);
	record_decode(vport_info_list, json_object_get(reply, "result"), arena, &vports);
	return vports;
}

static int fail_by_reply(enum dfw_status status, const json_t *reply)
{
	const char *in_policy =
		json_string_value(json_array_get(json_object_get(reply, "errors"), 0));
	const char *text = string_or(in_policy, json_text_or(reply, "error", "no memory"));

	if (status == DFW_UNREACHABLE || status == DFW_INCOMPLETE)
		return fail(-ECONNREFUSED, "%s", text);
	if (reply_code(reply) == ERROR_POLICY_LAGS)
		return fail(-ESTALE, "%s", text);
	if (reply_code(reply) == ERROR_VPORT_MOVING)
		return with_code(CODED(VPORT_MOVING), fail(-EAGAIN, "%s", text));
	if (error_is_transient(reply_code(reply)))
		return fail(-EAGAIN, "%s", text);
	if (in_policy || reply_code(reply) == ERROR_LIMIT || reply_code(reply) == ERROR_NO_MEMORY)
		return fail(-E2BIG, "%s", text);
	return fail(-EINVAL, "%s", text);
}

/* A platform that writes the host's own rules also decides who reaches the host. So no vport waits
 * for the lockout check, not even that of a guest from which operators log in. The platform
 * also knows which device a NIC has. */
static json_t *encode_request(const struct follow *follow, const struct operation *operation,
			      const void *arguments)
{
	const struct platform_firewall *firewall = follow->reader->firewall;
	struct force force = {};
	json_t *request;

	if (!arguments)
		return NULL;
	request = value_encode_request(operation->signature().arguments, arguments);
	if (operation == OPERATION(vport_set) && json_object_get(request, "dev"))
		force.checks |= CHECK_RUNNING_VM;
	/* Unless it leaves, a follower blocks a device before it deletes the vport. */
	if (operation == OPERATION(vport_del) && !follow->leaves)
		force.checks |= CHECK_QUARANTINE;
	/* The platform has decided its guests' tags, and the members of its groups. */
	if (operation == OPERATION(vport_set) || operation == OPERATION(vport_apply) ||
	    operation == OPERATION(group_add))
		force.checks |= CHECK_LOST_DENIAL;
	if (firewall && firewall->is_replaced(follow))
		force.checks |= CHECK_LOCKOUT;
	if (force.checks && operation_argument(operation, "force"))
		json_object_set_new(request, "force", record_encode(force, &force));
	return request;
}

int follow_call(const struct follow *follow, const struct operation *operation, struct arena *arena,
		const void *arguments, void *result)
{
	const char *name = operation->name;
	const bool needs_cluster = strncmp(name, "migrate-", 8) == 0;
	const struct signature signature = operation->signature();
	json_t *request = encode_request(follow, operation, arguments);
	_cleanup_json_ json_t *reply = NULL;
	const enum dfw_status status = call(follow, !needs_cluster, name, request, &reply);
	const json_t *value = json_object_get(reply, "result");

	if (!value)
		return fail_by_reply(status, reply);
	if (!result)
		return 0;
	return value_decode(signature.result, value, NULL, arena, result);
}
