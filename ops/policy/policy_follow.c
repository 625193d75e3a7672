// SPDX-License-Identifier: GPL-2.0
/* Collects the followers' parts of all hosts, and defines the operations on them. */
#include "ops/policy/policy_follow.h"
#include "libdfw/store/vports.h"

#define MAX_ASKED 8 /* hosts, for the parts that this host lacks */

RECORD_DEFINE(guest_stops, GUEST_STOPS_FIELDS);
RECORD_DEFINE(change_counters, CHANGE_COUNTERS_FIELDS);
RECORD_DEFINE(followed_members, FOLLOWED_MEMBERS_FIELDS);
RECORD_DEFINE(host_parts, HOST_PARTS_FIELDS);
RECORD_DEFINE(known_parts, KNOWN_PARTS_FIELDS);
RECORD_DEFINE(guest_rules_arguments, GUEST_RULES_ARGUMENTS_FIELDS);
RECORD_DEFINE(guest_rules, GUEST_RULES_FIELDS);

/* Selects the followers' vports of all hosts. */
static struct vport_cursor followed_vports(struct db *db)
{
	_cleanup_selection_ struct vport_selection selection = {};

	select_by_tag_key(&selection, FOLLOW_TAG);
	return store_select_vports(db, &selection);
}

/* Adds a follower's part from another host, unless the policy would not parse with it. Returns
 * whether that host has answered. */
static bool borrow_part(const char *instance, struct arena *arena, const char *name,
			const char *host, struct policy_bundle *bundle)
{
	const struct dfw_context there = {.instance = instance, .host = host};
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	struct followed_part_list one = {.nr = 1};
	struct policy_bundle joined;
	struct host_parts answer;

	if (operation_invoke(follower_parts, &there, arena, NULL, &answer) < 0) {
		failure_forget();
		return false;
	}
	one.items = followed_part_find(&answer.parts, name);
	if (!one.items)
		return true;
	joined = bundle_with_followed(arena, bundle, &one);
	if (bundle_parse_texts(&joined, &policy, &errors) == 0)
		*bundle = joined;
	return true;
}

int followed_parts_fetch(const struct dfw_context *context, struct arena *arena,
			 struct policy_bundle *bundle)
{
	_cleanup_db_ struct db *db = NULL;
	struct string_list found = {};
	struct string_map hosts = {};
	size_t nr_asked = 0;
	struct host_parts answer;

	if (context->host) {
		const struct policy_bundle own = bundle_without_followed(arena, bundle);
		const int r = operation_invoke(follower_parts, context, arena, NULL, &answer);

		*bundle = bundle_with_followed(arena, &own, &answer.parts);
		return r;
	}
	if (!context->local && state_db_read(context->instance, &db) == 0)
		hosts = store_hosts_by_tag(db, arena, FOLLOW_TAG);
	list_for_each (host, &hosts) {
		const char *file = arena_printf(arena, FOLLOWED_FOLDER "%s", host->key);

		if (bundle_text(bundle, file) || string_list_has(&found, file) ||
		    nr_asked++ >= MAX_ASKED)
			continue;
		if (borrow_part(context->instance, arena, host->key, host->value, bundle))
			*list_push(arena, &found) = file;
	}
	return 0;
}

static const struct host_parts *find_variant(struct arena *arena, struct parts_variants *variants,
					     const struct host_parts *of_host)
{
	list_for_each (variant, &variants->list)
		if (streq((*variant)->hash, of_host->hash))
			return *variant;
	*list_push(arena, &variants->list) = of_host;
	return of_host;
}

/* A silent host is taken to have this host's parts only if all others have them. */
static void assign_vports(struct db *db, struct arena *arena,
			  const struct follower_parts_answers *answers,
			  struct parts_variants *variants)
{
	static const struct host_parts unknown;
	_cleanup_cursor_ struct vport_cursor cursor = followed_vports(db);
	struct hash_table by_host = {};
	struct string_list silent = {};

	list_for_each (answer, answers)
		hash_table_add_name(arena, &by_host, answer->origin.host, answer->result);
	while (vport_cursor_next(&cursor)) {
		const struct host_parts *of_host =
			hash_table_find_name(&by_host, string_or(cursor.host, ""));
		const char *name = arena_strdup(arena, cursor.spec->name);

		if (of_host)
			hash_table_add_name(arena, &variants->by_vport, name,
					    (void *)find_variant(arena, variants, of_host));
		else if (cursor.host)
			*list_push(arena, &silent) = name;
	}
	variants->incomplete = silent.nr && variants->list.nr > 1;
	for (size_t i = 0; variants->incomplete && i < silent.nr; i++)
		hash_table_add_name(arena, &variants->by_vport, silent.items[i], (void *)&unknown);
}

int parts_variants_read(const char *instance, struct arena *arena, struct parts_variants *variants)
{
	const struct dfw_context here = {.instance = instance, .local = true};
	const struct dfw_context others = {.instance = instance, .others = true};
	struct host_parts *own = arena_new(arena, struct host_parts, 1);
	struct follower_parts_answers answers;
	_cleanup_db_ struct db *db = NULL;
	int r = operation_invoke(follower_parts, &here, arena, NULL, own);

	*variants = (struct parts_variants){};
	*list_push(arena, &variants->list) = own;
	if (r == 0)
		r = state_db_read(instance, &db);
	if (r < 0 || !store_hosts_by_tag(db, arena, FOLLOW_TAG).nr)
		return r;
	r = operation_gather(follower_parts, &others, arena, &(struct known_parts){own->hash},
			     &answers);
	if (r == 0)
		assign_vports(db, arena, &answers, variants);
	return r;
}

const struct operation operation_follower_changes = {
	.name = "follower-changes",
	.signature = signature_of_follower_changes,
	.runner = IN_DFWD,
};

const struct operation operation_follower_stops = {
	.name = "follower-stops",
	.signature = signature_of_follower_stops,
	.runner = IN_DFWD,
};

const struct operation operation_follower_write = {
	.name = "follower-write",
	.signature = signature_of_follower_write,
	.writes = true,
	.runner = IN_DFWD,
};

const struct operation operation_follower_forget = {
	.name = "follower-forget",
	.signature = signature_of_follower_forget,
	.writes = true,
	.runner = IN_DFWD,
};

const struct operation operation_follower_groups = {
	.name = "follower-groups",
	.signature = signature_of_follower_groups,
	.runner = IN_DFWD,
};

/* Only operation_gather() gets the answers of several hosts. */
static int take_first(const struct dfw_context *context, struct arena *arena,
		      const struct known_parts *known, const struct follower_parts_answers *answers,
		      struct host_parts *result)
{
	(void)context, (void)arena, (void)known;
	*result = *answers->items[0].result;
	return 0;
}
OPERATION_MERGES(follower_parts, take_first);

const struct operation operation_follower_parts = {
	.name = "follower-parts",
	.signature = signature_of_follower_parts,
	.merge = merge_of_follower_parts,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_follower_rules = {
	.name = "follower-rules",
	.signature = signature_of_follower_rules,
	.route = ROUTE_OWNER,
	.vport = "vport",
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
};
