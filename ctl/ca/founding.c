// SPDX-License-Identifier: GPL-2.0
/* Imports a standalone host's policies, group members and tokens into the cluster that it
 * creates. */
#include <errno.h>
#include <unistd.h>

#include "libdfw/model/policy/policy_members.h"
#include "libdfw/control/audit_log.h"
#include "libdfw/control/request.h"
#include "ops/policy/policy.h"
#include "ops/policy/revisions.h"
#include "ops/rpc/instance.h"
#include "ops/cluster/tokens.h"
#include "libdfw/store/members.h"
#include "libdfw/store/policies.h"
#include "ctl/ca/cluster_folder.h"
#include "ctl/cli/client.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "ctl/ca/founding.h"

/* ---- Reading --------------------------------------------------------------------------------- */

static int read_policy(const char *instance, struct arena *arena,
		       const struct policy_bundle **policy)
{
	struct policy_generation *base = arena_new(arena, struct policy_generation, 1);
	int r = revisions_base(instance, arena, base);

	if (r < 0 || !base->policy.generation)
		return r;
	if (generation_unconfirmed(base))
		return fail(-EINVAL, "it waits for `dfwctl policy confirm`");
	if (daemon_running(instance, DFWD) <= 0)
		return fail(-ENOTCONN, "dfwd does not run");
	*policy = &generation_in_force(base)->bundle;
	return 0;
}

static int compare_expiry(const void *a, const void *b)
{
	const struct group_prefix *left = a, *right = b;

	return COMPARE(left->until, right->until);
}

/* Returns the update that adds all members of a group. */
static struct group_update adding_all(struct db *db, struct arena *arena,
				      const struct member_group *group)
{
	struct group_update update = {.group = arena_strdup(arena, group->name)};
	const bool has_reasons = saved_reasons_exist(db, group->name);
	_cleanup_prefixes_ struct prefix_list members = packed_list_unpack(&group->list);
	struct prefix_list *list = &members;

	list_sort(list, compare_expiry);
	for (size_t at = 0; at < list->nr;) {
		struct prefix_list same = {.items = &list->items[at]};
		struct member_addition *addition = list_push(arena, &update.added);

		addition->until = same.items[0].until;
		for (; at < list->nr && list->items[at].until == addition->until; at++) {
			const char *reason = NULL;

			if (has_reasons)
				reason = saved_reason_of(db, arena, group->name, &list->items[at]);
			if (same.nr &&
			    !streq(string_or(reason, ""), string_or(addition->reason, "")))
				break;
			addition->reason = reason;
			same.nr++;
		}
		addition->members = encode_prefixes(arena, &same);
	}
	return update;
}

/* A host without a policy of its own may have blocks beside a follower's part. */
static bool has_records(const struct founding_records *records)
{
	if (records->policy || records->change.tokens)
		return true;
	return records->is_enforcing && records->change.groups.nr;
}

static int read_records(const char *instance, struct arena *arena, struct founding_records *records)
{
	_cleanup_(group_members_close) struct group_members members = {};
	struct state_change *change = &records->change;
	_cleanup_policy_ struct policy *enforced = policy_enforced(instance, 0);
	_cleanup_db_ struct db *db = NULL;
	struct host_tokens known;
	int r = read_policy(instance, arena, &records->policy);

	if (r == 0)
		r = saved_members_of(instance, &members);
	if (r == 0 && members.nr_groups)
		r = state_db_read(instance, &db);
	if (r == 0)
		r = tokens_read(instance, NULL, arena, &known);
	if (r < 0)
		return r;
	records->is_enforcing = records->policy || enforced;
	for (size_t i = 0; i < members.nr_groups; i++)
		if (!policy_members_are_followed(enforced, members.groups[i].name))
			*list_push(arena, &change->groups) =
				adding_all(db, arena, &members.groups[i]);
	if (known.tokens.nr) {
		change->tokens = arena_new(arena, struct token_update, 1);
		change->tokens->added = known.tokens;
	}
	if (has_records(records) && daemon_running(instance, DFWSYNCD) <= 0)
		return fail(-ENOTCONN, "dfwsyncd does not run: " START_SYNCD);
	return 0;
}

enum exit_status founding_read(const struct invocation *call, struct arena *arena,
			       struct founding_records *records)
{
	int r = 0;

	*records = (struct founding_records){.change.who = audit_user(NULL)};
	log_set_level(LOG_CRIT); /* keep fail() from printing the error */
	if (instance_exists(call->instance))
		r = read_records(call->instance, arena, records);
	log_set_level(LOG_INFO);
	if (r == 0)
		return EXIT_DONE;
	return command_error(
		"the cluster cannot take this host's %s along: %s; nothing was changed",
		!records->policy && records->change.tokens ? "tokens" : "policy", failure_text(r));
}

/* ---- Signing --------------------------------------------------------------------------------- */

/* Waits until dfwsyncd has joined the cluster, which it does only after dfwd has connected. */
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

static enum exit_status sign_earlier_generations(const struct invocation *call, json_int_t first)
{
	enum exit_status status = EXIT_DONE;
	_cleanup_db_ struct db *db = NULL;

	if (state_db_read(call->instance, &db) < 0)
		return EXIT_FAILED;
	for (json_int_t at = first - 1;
	     status == EXIT_DONE && at > 0 && at > first - POLICY_REVISIONS_KEPT; at--) {
		_cleanup_arena_ struct arena arena = {};
		struct policy_generation saved;

		if (saved_policy_read(db, (uint32_t)at, &arena, &saved) == 0)
			status = call_operation(call, "policy-inherit",
						json_pack("{s:I, s:o}", "generation", at, "bundle",
							  record_encode(policy_generation, &saved)),
						NULL);
	}
	return status;
}

static enum exit_status sign_policy(const struct invocation *call,
				    const struct policy_bundle *policy, json_int_t *generation)
{
	_cleanup_json_ json_t *reply = json_object();
	const struct dfw_context context = {.instance = call->instance, .reply = reply};
	_cleanup_arena_ struct arena arena = {};
	struct policy_apply_result result = {};

	if (policy_take_into_cluster(&context, &arena, policy, &result) < 0)
		return command_error("the cluster is made, but has no policy (%s): run `dfwctl "
				     "policy apply`",
				     failure_text(-EIO));
	*generation = result.written.generation;
	if (sign_earlier_generations(call, *generation) == EXIT_DONE)
		return EXIT_DONE;
	return command_error("other hosts may lack this host's earlier generations");
}

enum exit_status founding_sign(const struct invocation *call,
			       const struct founding_records *records, json_int_t *generation)
{
	const struct state_change *change = &records->change;
	const bool has_change = change->groups.nr || change->tokens;
	enum exit_status status = EXIT_DONE;

	if (!has_records(records))
		return EXIT_DONE;
	await_cluster(call);
	if (has_change)
		status = call_operation(call, "change-publish", record_encode(state_change, change),
					NULL);
	if (status != EXIT_DONE)
		print_error(
			"the cluster lacks this host's blocks, members and tokens: add them again");
	if (change->tokens)
		call_operation(
			call, "change-await",
			record_encode(awaited_change, &(struct awaited_change){.tokens = true}),
			NULL);
	if (records->policy && sign_policy(call, records->policy, generation) != EXIT_DONE)
		return EXIT_FAILED;
	return status;
}
