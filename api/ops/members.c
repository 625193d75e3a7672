// SPDX-License-Identifier: GPL-2.0
/* Changes the members that groups get at run time, on this host, in the cluster log and on the
 * other hosts. Blocks are members of a built-in group. */
#include "api/control/audit_log.h"
#include "api/model/group_members.h"
#include "group_records.h"
#include "instance.h"

#define MEMBERS_AT_ONCE PREFIX_LIST_SHORT /* a request to other hosts holds 32 KiB */

/* ---- The steps ------------------------------------------------------------------------------- */

const struct operation operation_members_add = {
	.name = "members-add",
	.signature = signature_of_members_add,
	.audited_as = "group-add",
	.writes = true,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_members_del = {
	.name = "members-del",
	.signature = signature_of_members_del,
	.audited_as = "group-del",
	.writes = true,
	.route = ROUTE_ALL,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWD,
};

/* Puts a change into the cluster log, for hosts that are away or join later. */
const struct operation operation_members_record = {
	.name = "members-record",
	.signature = signature_of_members_record,
	.writes = true,
	.runner = IN_DFWSYNCD,
};

/* Compares a list with the group in this host's dfwd. */
const struct operation operation_members_compare = {
	.name = "members-compare",
	.signature = signature_of_members_compare,
	.runner = IN_DFWD,
};

/* Compares a list with the group in the cluster log. */
const struct operation operation_record_compare = {
	.name = "record-compare",
	.signature = signature_of_record_compare,
	.runner = IN_DFWSYNCD,
};

/* ---- Adding and removing --------------------------------------------------------------------- */

/* An addition or a removal on its way to the hosts. */
struct update {
	struct arena *arena;
	bool adds;
	bool everywhere; /* ask the other hosts even if this one is no operator */
	struct host_members_arguments arguments;
};

static void raise_count(struct optional_i64 *count, struct optional_i64 other)
{
	if (other.set && other.value >= count->value)
		*count = other;
}

/* Adds without a sign, since another host may send any number. */
static void add_count(struct optional_i64 *count, struct optional_i64 more)
{
	if (more.set)
		*count = SOME_I64((uint64_t)count->value + (uint64_t)more.value);
}

/* An address counts once, however many hosts have it: each number is the highest of any host. */
static void keep_highest(struct members_result *result, const struct members_result *other)
{
	raise_count(&result->added, other->added);
	raise_count(&result->removed, other->removed);
	result->members = MAX(result->members, other->members);
	result->permanent = MAX(result->permanent, other->permanent);
}

/* Sends the update in one request to the hosts of the context. */
static int send_update(const struct dfw_context *context, const struct update *update,
		       struct members_result *result)
{
	struct members_add_answers additions = {};
	struct members_del_answers removals = {};
	int r;

	if (update->adds)
		r = operation_gather(members_add, context, update->arena, &update->arguments,
				     &additions);
	else
		r = operation_gather(members_del, context, update->arena, &update->arguments,
				     &removals);
	*result = (struct members_result){.group = update->arguments.change.name};
	list_for_each (answer, &additions)
		keep_highest(result, answer->result);
	list_for_each (answer, &removals)
		keep_highest(result, answer->result);
	return r;
}

/* Sends the update at once if only this host is asked, and else in chunks that fit a request. */
static int send_in_chunks(const struct dfw_context *context, const struct update *update,
			  struct members_result *result)
{
	_cleanup_prefixes_ struct prefix_list all = {};
	int r;

	if (context->local || !in_cluster(context->instance))
		return send_update(context, update, result);
	r = prefix_list_read(&all, update->arguments.change.members, GROUP_MEMBERS_MAX);
	if (r < 0)
		return r;
	/* dfwd explains why it refuses an empty list. */
	if (all.nr == 0)
		return send_update(context, update, result);

	*result = (struct members_result){.group = update->arguments.change.name};
	for (size_t at = 0; at < all.nr; at += MEMBERS_AT_ONCE) {
		const struct prefix_list members = {.items = &all.items[at],
						    .nr = MIN(all.nr - at, MEMBERS_AT_ONCE)};
		_cleanup_arena_ struct arena arena = {};
		struct update chunk = *update;
		struct members_result done;

		chunk.arena = &arena;
		chunk.arguments.change.members = encode_prefixes(&arena, &members);
		r = send_update(context, &chunk, &done);
		if (r < 0 && at)
			return fail(-EIO, "%s; the first %zu members, by address, are changed",
				    failure_text(r), at);
		if (r < 0)
			return r;
		add_count(&result->added, done.added);
		add_count(&result->removed, done.removed);
		result->permanent += done.permanent;
		result->members = done.members;
	}
	return 0;
}

/* Puts the update into the cluster log. `applied` says that this host's dfwd has it. A failure
 * makes the reply incomplete. Returns false if this host is no operator. */
static bool record_update(const struct dfw_context *context, const struct update *update,
			  bool applied)
{
	const struct members_record_arguments request = {
		.change = update->arguments.change,
		.in = update->adds,
		.applied = applied,
		.who = audit_user(),
	};
	struct members_record_result result;

	if (operation_invoke(members_record, context, update->arena, &request, &result) < 0)
		reply_lacks(context, NULL, failure_text(-EIO));
	return !result.local;
}

/* This host checks the update, the cluster log keeps it, and then the other hosts get it at
 * once. */
static int change_members(const struct dfw_context *context, const struct update *update,
			  struct members_result *result)
{
	struct dfw_context here = *context, others = *context;
	struct update checked = *update;
	struct members_result theirs;
	bool is_operator;
	int r;

	if (context->local || context->host || !in_cluster(context->instance))
		return send_in_chunks(context, update, result);
	here.local = true;
	r = send_in_chunks(&here, update, result);
	if (r == -ENOLINK) /* it would lock the operators out */
		return r;
	/* Hosts differ in the members of groups, so the change may be valid for the others. */
	if (r < 0) {
		r = send_in_chunks(context, update, result);
		if (r == 0)
			record_update(context, update, false);
		return r;
	}

	is_operator = record_update(context, update, true);
	if (!is_operator && !update->everywhere) {
		result->local = true;
		return 0;
	}

	others.others = true;
	checked.arguments.recorded = true;
	/* This host has made the lockout check for all. */
	checked.arguments.change.force = true;
	r = send_in_chunks(&others, &checked, &theirs);
	if (r == 0)
		keep_highest(result, &theirs);
	return r;
}

/* ---- Replacing ------------------------------------------------------------------------------- */

/* The members to add and to remove, so that a group equals a list. */
struct replacement {
	struct prefix_list missing;
	struct prefix_list extra;
	uint32_t nr; /* the members so far */
};

/* Frees the contents. */
static void replacement_free(struct replacement *replacement)
{
	prefix_list_free(&replacement->missing);
	prefix_list_free(&replacement->extra);
}

/* Adds the items of a list in JSON. Returns 0 or a negative errno. */
static int unite_prefixes(struct prefix_list *list, const json_t *json)
{
	_cleanup_prefixes_ struct prefix_list more = {};
	int r = prefix_list_read(&more, json, SIZE_MAX);

	if (r == 0)
		r = prefix_list_reserve(list, more.nr);
	if (r == 0)
		prefix_list_put(list, &more);
	return r;
}

/* Adds the differences that `compare` finds: members-compare or record-compare. */
static int find_replacement(const struct dfw_context *context, const struct operation *compare,
			    const struct members_compare_arguments *request,
			    struct replacement *replacement)
{
	_cleanup_arena_ struct arena arena = {};
	struct members_difference found;
	int r = invoke_row(context, compare, &arena, request, &found);

	if (r < 0)
		return r;
	replacement->nr = found.members;
	r = unite_prefixes(&replacement->missing, found.missing);
	if (r < 0)
		return r;
	return unite_prefixes(&replacement->extra, found.extra);
}

/* Makes the additions or the removals of a replacement, and updates its result. */
static int replace_half(const struct dfw_context *context, struct update *update,
			struct members_result *result)
{
	struct members_result done;
	int r;

	/* The replacement has passed the lockout check as a whole. */
	update->arguments.change.force = true;
	r = change_members(context, update, &done);
	if (r < 0)
		return r;
	keep_highest(result, &done);
	result->members = done.members;
	if (done.local)
		result->local = true;
	return 0;
}

/* Sends only the differences. The additions come first, so that no block has a gap. */
static int replace_members(const struct dfw_context *context, struct arena *arena,
			   const struct members_change *wanted, struct members_result *result)
{
	const struct members_compare_arguments comparison = {.change = *wanted, .replace = true};
	struct update addition = {.arena = arena, .adds = true, .arguments.change = *wanted};
	struct update removal = {.arena = arena,
				 .arguments = {.change.name = wanted->name, .recorded = true}};
	_cleanup_(replacement_free) struct replacement replacement = {};
	int r;

	if (context->host)
		return fail(-EINVAL, "to replace the list of one host, do it there with --local");
	r = find_replacement(context, &operation_members_compare, &comparison, &replacement);
	if (r < 0)
		return r;
	*result = (struct members_result){
		.group = wanted->name,
		.added = SOME_I64(0),
		.removed = SOME_I64(0),
		.members = replacement.nr,
	};
	if (!context->local && in_cluster(context->instance) &&
	    find_replacement(context, &operation_record_compare, &comparison, &replacement) < 0)
		reply_lacks(context, NULL, failure_text(-EIO));

	if (wanted->seconds > 0) {
		/* The members that stay get the new time, too. */
		r = replace_half(context, &addition, result);
	} else if (replacement.missing.nr) {
		addition.arguments.change.members = encode_prefixes(arena, &replacement.missing);
		r = replace_half(context, &addition, result);
	}
	if (r < 0 || !replacement.extra.nr)
		return r;

	removal.arguments.change.members = encode_prefixes(arena, &replacement.extra);
	r = replace_half(context, &removal, result);
	if (r < 0)
		return fail(-EIO, "%s; the new members are added", failure_text(r));
	return 0;
}

/* ---- group-add and group-del ----------------------------------------------------------------- */

/* For a dry run: gives the numbers that the change would have on this host. */
static int count_change(const struct dfw_context *context,
			const struct members_compare_arguments *request,
			struct members_result *result)
{
	_cleanup_(replacement_free) struct replacement replacement = {};
	_cleanup_prefixes_ struct prefix_list given = {};
	size_t present; /* given prefixes that are members already */
	int r = find_replacement(context, &operation_members_compare, request, &replacement);

	if (r == 0)
		r = unite_prefixes(&given, request->change.members);
	if (r < 0)
		return r;
	present = replacement.nr - replacement.extra.nr;
	result->group = request->change.name;
	result->removed = SOME_I64(0);
	if (request->remove)
		result->removed = SOME_I64(present);
	else
		result->added = SOME_I64(given.nr - present);
	if (request->replace)
		result->removed = SOME_I64(replacement.extra.nr);
	result->members = (uint64_t)(replacement.nr + result->added.value - result->removed.value);
	return 0;
}

static int add_members(const struct dfw_context *context, struct arena *arena,
		       const struct group_add_arguments *arguments, struct members_result *result)
{
	const struct group_change_arguments *common = &arguments->common;
	const struct members_compare_arguments comparison = {.change = common->change,
							     .replace = arguments->replace};
	const struct update update = {
		.arena = arena,
		.adds = true,
		.everywhere = common->everywhere,
		.arguments.change = common->change,
	};
	int r;

	if (common->dry_run)
		return count_change(context, &comparison, result);
	if (!arguments->replace)
		return change_members(context, &update, result);
	r = replace_members(context, arena, &common->change, result);
	if (r == 0 && result->local && common->everywhere)
		reply_lacks(context, NULL, "they obey only hosts that are operators");
	return r;
}
OPERATION_RUNS(group_add, add_members);

const struct operation operation_group_add = {
	.name = "group-add",
	.help = "add addresses to a group, or block them",
	.signature = signature_of_group_add,
	.returns = "An object; each number is the highest of any host:",
	.writes = true,
	.run = stub_group_add,
};

static int delete_members(const struct dfw_context *context, struct arena *arena,
			  const struct group_change_arguments *arguments,
			  struct members_result *result)
{
	const struct members_compare_arguments comparison = {.change = arguments->change,
							     .remove = true};
	const struct update update = {
		.arena = arena,
		.everywhere = arguments->everywhere,
		.arguments.change = arguments->change,
	};

	if (arguments->dry_run)
		return count_change(context, &comparison, result);
	return change_members(context, &update, result);
}
OPERATION_RUNS(group_del, delete_members);

const struct operation operation_group_del = {
	.name = "group-del",
	.help = "remove addresses from a group, or unblock them",
	.signature = signature_of_group_del,
	.returns = "An object; each number is the highest of any host:",
	.writes = true,
	.run = stub_group_del,
};
