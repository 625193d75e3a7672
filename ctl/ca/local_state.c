// SPDX-License-Identifier: GPL-2.0
/* Imports a lone host's policy, group members and tokens into the cluster that it creates. */
#include <errno.h>
#include <limits.h>
#include <unistd.h>

#include "api/control/request.h"
#include "api/model/state_file.h"
#include "api/model/tokens.h"
#include "api/ops/revisions.h"
#include "api/ops/instance.h"
#include "api/store/policies.h"
#include "api/store/tokens.h"
#include "cluster_folder.h"
#include "ctl/cli/client.h"
#include "json.h"
#include "log.h"
#include "local_state.h"

enum exit_status local_state_check(const struct invocation *call, json_t **policy)
{
	unsigned int active = 0;
	_cleanup_json_ json_t *base = NULL;
	_cleanup_arena_ struct arena arena = {};
	struct stored_token_map tokens;
	int r = 0;

	log_set_level(LOG_CRIT); /* fail() would print */
	if (instance_exists(call->instance))
		r = revisions_active(call->instance, &active);
	if (r == 0 && active) {
		r = revisions_base(call->instance, &base);
		if (r == 0)
			r = revisions_read(call->instance, 0, policy);
	}
	if (r == 0 && active && bundle_unconfirmed(base))
		r = fail(-EINVAL, "it waits for `dfwctl policy confirm`");
	if (r == 0 && active && daemon_running(call->instance, DFWD) <= 0)
		r = fail(-ENOTCONN, "dfwd does not run");
	saved_tokens_of(call->instance, NULL, &arena, &tokens);
	if (r == 0 && (active || tokens.nr) && daemon_running(call->instance, DFWSYNCD) <= 0)
		r = fail(-ENOTCONN, "dfwsyncd does not run: " START_SYNCD);
	log_set_level(LOG_INFO);
	if (r < 0) {
		complain("the cluster cannot take this host's %s along: %s; nothing was changed",
			 !active && tokens.nr ? "tokens" : "policy", failure_text(r));
		return EXIT_FAILED;
	}
	return EXIT_DONE;
}

/* dfwsyncd joins only after dfwd has reported to it. */
static void await_cluster(const struct invocation *call)
{
	for (int tries = 0; tries < 50; tries++) {
		_cleanup_json_ json_t *reply = NULL;

		dfw_call(&(struct dfw_context){.instance = call->instance}, "cluster-certificates",
			 NULL, &reply);
		if (json_object_get(reply, "result"))
			return;
		usleep(100000);
	}
}

/* Runs an operation whose result is of no use. */
static enum exit_status call_for_effect(const struct invocation *call, const char *name,
					json_t *arguments)
{
	_cleanup_json_ json_t *result = NULL;

	return call_operation(call, name, arguments, &result);
}

static enum exit_status bring_generations(const struct invocation *call, json_int_t first)
{
	enum exit_status status = EXIT_DONE;
	_cleanup_db_ struct db *db = NULL;

	if (state_db_read(call->instance, &db) < 0)
		return EXIT_FAILED;
	for (json_int_t at = first - 1;
	     status == EXIT_DONE && at > 0 && at > first - POLICY_REVISIONS_KEPT; at--) {
		_cleanup_json_ json_t *bundle = NULL;

		if (saved_policy_read(db, (uint32_t)at, &bundle) == 0)
			status = call_for_effect(
				call, "policy-inherit",
				json_pack("{s:I, s:O}", "generation", at, "bundle", bundle));
	}
	return status;
}

/* Returns the result of an operation on this host, or NULL. Prints no error. */
static json_t *ask_this_host(const struct invocation *call, const char *name, json_t *arguments)
{
	_cleanup_json_ json_t *reply = NULL;

	dfw_call(&(struct dfw_context){.instance = call->instance, .local = true}, name, arguments,
		 &reply);
	return json_incref(json_object_get(reply, "result"));
}

/* Adds the group's run-time members again, which records them in the cluster log. Members
 * that expire at the same time share one request. */
static bool bring_group(const struct invocation *call, const char *group)
{
	_cleanup_json_ json_t *members =
		ask_this_host(call, "group-show", json_pack("{s:s}", "name", group));
	_cleanup_json_ json_t *by_end = json_object();
	const char *key;
	json_t *one;
	size_t i;

	json_array_foreach (members, i, one) {
		json_t *left = json_object_get(one, "left_s"), *request;
		const json_int_t seconds = json_integer_value(left); /* 0 for a permanent member */
		const bool expired = json_is_integer(left) && seconds == 0;
		char end[24];

		if (!json_is_true(json_object_get(one, "added")) || expired)
			continue;
		snprintf(end, sizeof(end), "%lld", seconds);
		request = json_object_get(by_end, end);
		if (!request) {
			request = json_pack("{s:s, s:[]}", "name", group, "members");
			if (seconds > 0)
				json_object_set(request, "seconds", left);
			if (json_object_set_new(by_end, end, request) < 0)
				return false;
		}
		json_array_append(json_object_get(request, "members"),
				  json_object_get(one, "member"));
	}
	json_object_foreach (by_end, key, one)
		if (call_for_effect(call, "group-add", json_incref(one)) != EXIT_DONE)
			return false;
	return members;
}

static bool import_members(const struct invocation *call)
{
	_cleanup_json_ json_t *groups = ask_this_host(call, "group-list", NULL);
	const json_t *group;
	bool all = groups;
	size_t i;

	json_array_foreach (groups, i, group)
		all = all &&
		      (!json_number(group, "added") || bring_group(call, json_text(group, "name")));
	return all;
}

void local_state_end_tokens(const struct invocation *call, bool keep)
{
	_cleanup_json_ json_t *records = NULL;
	char path[PATH_MAX];
	_cleanup_arena_ struct arena arena = {};
	_cleanup_db_ struct db *db = NULL;
	struct stored_token_map tokens;
	json_t *record;
	const char *id;

	saved_tokens_of(call->instance, NULL, &arena, &tokens);
	records = record_encode(stored_token_map, &tokens);
	if (keep && json_object_size(records))
		await_cluster(call);
	json_object_foreach (records, id, record)
		keep = keep && call_for_effect(call, "token-store",
					       json_pack("{s:s, s:O?, s:O}", "id", id, "name",
							 json_object_get(record, "name"), "token",
							 record)) == EXIT_DONE;
	if (json_object_size(records) && !keep)
		complain("note: this host's tokens have ended; only those of the cluster hold");
	if (!tokens.nr || state_db_open(state_path(call->instance, NULL, path), &db) < 0)
		return;
	list_for_each (entry, &tokens)
		saved_token_delete(db, entry->key);
}

enum exit_status local_state_import(const struct invocation *call, json_t *policy,
				    json_int_t *generation)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status;

	if (!policy)
		return EXIT_DONE;
	await_cluster(call);
	status = call_operation(call, "policy-apply",
				json_pack("{s:O, s:O, s:b, s:s}", "main",
					  json_object_get(policy, "main"), "files",
					  json_object_get(policy, "files"), "force", true,
					  "comment", "taken into the cluster"),
				&result);
	if (status != EXIT_DONE) {
		complain("the cluster is made, but has no policy: run `dfwctl policy apply`");
		return status;
	}
	*generation = json_number(result, "generation");
	status = import_members(call) ? EXIT_DONE : EXIT_FAILED;
	if (status != EXIT_DONE)
		complain("other hosts may lack this host's blocks and added members: add them "
			 "again");
	if (bring_generations(call, *generation) == EXIT_DONE)
		return status;
	complain("other hosts may lack this host's earlier generations");
	return EXIT_FAILED;
}
