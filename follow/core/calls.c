// SPDX-License-Identifier: GPL-2.0
/* Runs dfw's operations for the follower, and turns their refusals into error numbers. */
#include <fcntl.h>
#include <sys/stat.h>

#include <dfw/api.h>

#include "loop.h"

static enum dfw_status call(const struct follow *follow, bool local, const char *operation,
			    json_t *arguments, json_t **reply)
{
	const struct dfw_context context = {.instance = follow->instance, .local = local};
	const enum dfw_status status = dfw_call(&context, operation, arguments, reply);

	/* dfw_call() resets the level of the log. It may also take long, and the time of the lock
	 * tells `dfwctl status` that the follower does not hang. */
	log_set_level(follow->log_level);
	if (follow->lock >= 0)
		futimens(follow->lock, NULL);
	return status;
}

bool follow_all_vports(const struct follow *follow, json_t **vports)
{
	_cleanup_json_ json_t *reply = NULL;
	const enum dfw_status status = call(follow, false, "vport-list", NULL, &reply);

	*vports = json_incref(json_object_get(reply, "result"));
	return status == DFW_DONE;
}

static int fail_by_reply(enum dfw_status status, const json_t *reply)
{
	const char *in_policy =
		json_string_value(json_array_get(json_object_get(reply, "errors"), 0));
	const char *text = string_or(in_policy, json_text_or(reply, "error", "no memory"));

	if (status == DFW_UNREACHABLE)
		return fail(-ECONNREFUSED, "%s", text);
	if (in_policy || strstr(text, "different rule sets") || strstr(text, strerror(ENOMEM)))
		return fail(-E2BIG, "%s", text);
	return fail(-EINVAL, "%s", text);
}

int follow_call(const struct follow *follow, const char *operation, json_t *arguments,
		json_t **result)
{
	const bool needs_cluster =
		strncmp(operation, "policy-", 7) == 0 || strncmp(operation, "migrate-", 8) == 0;
	_cleanup_json_ json_t *reply = NULL;
	const enum dfw_status status = call(follow, !needs_cluster, operation, arguments, &reply);
	json_t *value = json_object_get(reply, "result");

	if (!value)
		return fail_by_reply(status, reply);
	if (result)
		*result = json_incref(value);
	return 0;
}
