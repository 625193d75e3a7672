// SPDX-License-Identifier: GPL-2.0
/* Changes of the members that groups get at run time. Blocks are members of a built-in group. */
#include "api/model/group_members.h"
#include "instance.h"
#include "policy.h"

#define MEMBERS_AT_ONCE PREFIX_LIST_SHORT /* a request to other hosts holds 32 KiB */

#define MEMBERS_FIELD                                \
	{"members", IS_ARRAY | IS_STRING | REQUIRED, \
	 "addresses, prefixes and ranges; a string is dfwctl's packed form of a long list"}

#define EVERYWHERE_FIELD \
	{"everywhere", IS_BOOLEAN, "ask the other hosts even if this one is no operator"}

#define COUNT_FIELD {"dry_run", IS_BOOLEAN, "change nothing, and count by this host's members"}

static const struct field members_arguments[] = {
	{"name", IS_STRING | REQUIRED,
	 "name of the group; \"dfw-blocked\" for blocks; GROUP%SPACE in one address space"},
	MEMBERS_FIELD,
	{"seconds", IS_INTEGER, "added members expire after this time"},
	EVERYWHERE_FIELD,
	COUNT_FIELD,
	FORCE_ARGUMENT,
};

static const struct field add_arguments[] = {
	{"name", IS_STRING | REQUIRED,
	 "name of the group; \"dfw-blocked\" for blocks; GROUP%SPACE in one address space"},
	MEMBERS_FIELD,
	{"seconds", IS_INTEGER, "added members expire after this time"},
	{"replace", IS_BOOLEAN, "true: then remove all other members that were added at run time"},
	EVERYWHERE_FIELD,
	COUNT_FIELD,
	FORCE_ARGUMENT,
};

static const struct field part_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the group"},
	MEMBERS_FIELD,
	{"seconds", IS_INTEGER, "added members expire after this time"},
	{"recorded", IS_BOOLEAN, "true: the history may have removed the members already"},
	FORCE_ARGUMENT,
};

/* An address counts once, however many hosts have it: each number is the highest of any host. */
static int merge_members(const struct dfw_context *context, const json_t *arguments,
			 json_t *answers, json_t **result)
{
	json_t *entry, *value;
	const char *key;
	size_t i;

	(void)context;
	*result = json_pack("{s:O}", "group", json_object_get(arguments, "name"));
	json_array_foreach (answers, i, entry)
		json_object_foreach (json_object_get(entry, "answer"), key, value)
			if (json_is_integer(value) &&
			    json_integer_value(value) >= json_number(*result, key))
				json_object_set(*result, key, value);
	return 0;
}

#define MEMBERS_PART(own, public)   \
	{.name = own,               \
	 .audited_as = public,      \
	 ARGUMENTS(part_arguments), \
	 .writes = true,            \
	 .route = ROUTE_ALL,        \
	 .asker = OPERATOR_HOST,    \
	 .runner = IN_DFWD,         \
	 .merge = merge_members}

const struct operation operation_members_add = MEMBERS_PART("members-add", "group-add");
const struct operation operation_members_del = MEMBERS_PART("members-del", "group-del");

static const struct field record_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the group"},
	MEMBERS_FIELD,
	{"seconds", IS_INTEGER, "added members expire after this time"},
	{"in", IS_BOOLEAN, "true: they are added"},
	{"applied", IS_BOOLEAN, "true: this host's dfwd has the change"},
	{"who", IS_STRING, "for the history"},
};

/* Puts a change into the cluster's history, for hosts that are away or join later. */
const struct operation operation_members_record = {.name = "members-record",
						   ARGUMENTS(record_arguments),
						   .writes = true,
						   .runner = IN_DFWSYNCD};

static const struct field compare_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the group"},
	MEMBERS_FIELD,
	{"replace", IS_BOOLEAN, "for the lockout check: the list is to replace the members"},
	{"remove", IS_BOOLEAN, "likewise: it is to be removed; by default it is to be added"},
	FORCE_ARGUMENT,
};

/* These compare a list with the group in dfwd, and in the history: see members_compare(). */
const struct operation operation_members_compare = {
	.name = "members-compare", ARGUMENTS(compare_arguments), .runner = IN_DFWD};
const struct operation operation_record_compare = {
	.name = "record-compare", ARGUMENTS(compare_arguments), .runner = IN_DFWSYNCD};

/* Runs `part` for all members: at once if only this host is asked, else in pieces. */
static int change_in_pieces(const struct dfw_context *context, const struct operation *part,
			    const json_t *arguments, json_t **result)
{
	_cleanup_prefixes_ struct prefix_list all = {};
	size_t at = 0;
	int r;

	if (context->local || !in_cluster(context->instance))
		return dfw_run(context, part, json_copy((json_t *)arguments), result);
	r = prefix_list_read(&all, json_object_get(arguments, "members"), GROUP_MEMBERS_MAX);
	if (r < 0)
		return r;
	*result = json_object();
	do {
		const struct prefix_list piece = {
			.items = at ? &all.items[at] : all.items,
			.nr = all.nr - at < MEMBERS_AT_ONCE ? all.nr - at : MEMBERS_AT_ONCE};
		json_t *request = json_copy((json_t *)arguments), *value;
		_cleanup_json_ json_t *done = NULL;
		const char *key;

		json_object_set_new(request, "members", prefix_list_json(&piece));
		r = dfw_run(context, part, request, &done);
		if (r < 0 && at)
			return fail(-EIO, "%s; the first %zu members, by address, are changed",
				    failure_text(r), at);
		if (r < 0)
			return r;
		at += piece.nr;
		json_object_foreach (done, key, value)
			if (json_is_integer(value) && strcmp(key, "members") != 0)
				json_add_number(*result, done, key);
			else
				json_object_set(*result, key, value);
	} while (at < all.nr);
	return 0;
}

/* Puts the change into the cluster's history. A failure makes the answer incomplete. Returns
 * false if this host is no operator. */
static bool record_change(const struct dfw_context *context, const struct operation *part,
			  const json_t *arguments, bool applied)
{
	json_t *request = operation_arguments(&operation_members_record, arguments);
	_cleanup_json_ json_t *done = NULL;

	json_object_set_new(request, "in", json_boolean(part == &operation_members_add));
	json_object_set_new(request, "applied", json_boolean(applied));
	json_object_set_new(request, "who", author_json());
	if (dfw_run(context, &operation_members_record, request, &done) < 0)
		reply_lacks(context, NULL, failure_text(-EIO));
	return !json_object_get(done, "local");
}

/* This host checks the change, the history keeps it, and then the other hosts get it at once. */
static int change_members(const struct dfw_context *context, const struct operation *part,
			  const json_t *given, json_t **result)
{
	struct dfw_context here = *context, others = *context;
	_cleanup_json_ json_t *own = NULL, *theirs = NULL, *answers = NULL;
	_cleanup_json_ json_t *arguments = operation_arguments(part, given);
	int r;

	if (context->local || context->host || !in_cluster(context->instance))
		return change_in_pieces(context, part, arguments, result);
	here.local = others.others = true;
	r = change_in_pieces(&here, part, arguments, &own);
	if (r == -ENOLINK)
		return r;
	/* Hosts differ in the members of groups, so the change may be valid for the others. */
	if (r < 0) {
		r = change_in_pieces(context, part, arguments, result);
		if (r == 0)
			record_change(context, part, arguments, false);
		return r;
	}
	if (!record_change(context, part, arguments, true) &&
	    !json_is_true(json_object_get(given, "everywhere"))) {
		*result = TAKE_PTR(own);
		return json_object_set_new(*result, "local", json_true()) < 0 ? -ENOMEM : 0;
	}
	json_object_set_new(arguments, "recorded", json_true());
	/* This host has made the lockout check for all. */
	json_object_set_new(arguments, "force", json_true());
	r = change_in_pieces(&others, part, arguments, &theirs);
	answers = json_pack("[{s:O}, {s:O}]", "answer", own, "answer", theirs);
	return r ?: merge_members(context, arguments, answers, result);
}

/* ---- Replacing ------------------------------------------------------------------------------- */

/* The members to add and to remove, so that a group equals a list. */
struct replacement {
	struct prefix_list missing;
	struct prefix_list extra;
	json_int_t nr; /* the members so far */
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
	int r = prefix_list_read(&more, json, SIZE_MAX) ?: prefix_list_reserve(list, more.nr);

	if (r == 0)
		prefix_list_put(list, &more);
	return r;
}

/* Adds the differences that `compare` finds on this host. */
static int find_replacement(const struct dfw_context *context, const struct operation *compare,
			    const json_t *arguments, struct replacement *replacement)
{
	_cleanup_json_ json_t *found = NULL;
	int r = dfw_run(context, compare, operation_arguments(compare, arguments), &found);

	replacement->nr = json_number(found, "members");
	return r ?: unite_prefixes(&replacement->missing, json_object_get(found, "missing"))
		 ?: unite_prefixes(&replacement->extra, json_object_get(found, "extra"));
}

/* Runs `part` for the members in `arguments`, whose reference it takes, and updates `result`. */
static int replace_part(const struct dfw_context *context, const struct operation *part,
			json_t *arguments, json_t *result)
{
	_cleanup_json_ json_t *given = arguments, *done = NULL;

	/* The replacement has passed the lockout check as a whole. */
	json_object_set_new(given, "force", json_true());
	return given ? change_members(context, part, given, &done)
			       ?: json_object_update(result, done)
		     : -ENOMEM;
}

/* Sends only the differences. The additions come first, so that no block has a gap. */
static int replace_members(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	_cleanup_(replacement_free) struct replacement change = {};
	const char *name = json_text(arguments, "name");
	int r;

	if (context->host)
		return fail(-EINVAL, "to replace the list of one host, do it there with --local");
	r = find_replacement(context, &operation_members_compare, arguments, &change);
	if (r < 0)
		return r;
	*result = json_pack("{s:s, s:i, s:i, s:I}", "group", name, "added", 0, "removed", 0,
			    "members", change.nr);
	if (!context->local && in_cluster(context->instance) &&
	    find_replacement(context, &operation_record_compare, arguments, &change) < 0)
		reply_lacks(context, NULL, failure_text(-EIO));
	/* With a time, all members get it anew. */
	if (json_number(arguments, "seconds") > 0)
		r = replace_part(context, &operation_members_add,
				 operation_arguments(&operation_members_add, arguments), *result);
	else if (change.missing.nr)
		r = replace_part(context, &operation_members_add,
				 json_pack("{s:s, s:o}", "name", name, "members",
					   prefix_list_json(&change.missing)),
				 *result);
	if (r < 0 || !change.extra.nr)
		return r;
	r = replace_part(context, &operation_members_del,
			 json_pack("{s:s, s:o, s:b}", "name", name, "members",
				   prefix_list_json(&change.extra), "recorded", true),
			 *result);
	return r < 0 ? fail(-EIO, "%s; the new members are added", failure_text(r)) : 0;
}

/* ---- The operations -------------------------------------------------------------------------- */

/* Sets *result to the numbers that adding (`in`) or removing the members would give here. */
static int count_members_change(const struct dfw_context *context, const json_t *arguments, bool in,
				json_t **result)
{
	_cleanup_(replacement_free) struct replacement change = {};
	_cleanup_prefixes_ struct prefix_list given = {};
	const int r = find_replacement(context, &operation_members_compare, arguments, &change)
			      ?: unite_prefixes(&given, json_object_get(arguments, "members"));
	const bool replace = json_is_true(json_object_get(arguments, "replace"));
	const json_int_t known = change.nr - (json_int_t)change.extra.nr;
	const json_int_t added = in ? (json_int_t)given.nr - known : 0;
	const json_int_t removed = !in ? known : replace ? (json_int_t)change.extra.nr : 0;

	if (r < 0)
		return r;
	*result = json_pack("{s:O, s:o*, s:I, s:I}", "group", json_object_get(arguments, "name"),
			    "added", in ? json_integer(added) : NULL, "removed", removed, "members",
			    change.nr + added - removed);
	return *result ? 0 : -ENOMEM;
}

/* Adds the members on all hosts. */
static int add_members(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	int r;

	if (json_is_true(json_object_get(arguments, "dry_run")))
		return count_members_change(context, arguments, true, result);
	if (!json_is_true(json_object_get(arguments, "replace")))
		return change_members(context, &operation_members_add, arguments, result);
	r = replace_members(context, arguments, result);
	if (r == 0 && json_object_get(*result, "local") &&
	    json_is_true(json_object_get(arguments, "everywhere")))
		reply_lacks(context, NULL, "they obey only hosts that are operators");
	return r;
}

/* Removes the members on all hosts. */
static int delete_members(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	_cleanup_json_ json_t *removal = NULL;

	if (!json_is_true(json_object_get(arguments, "dry_run")))
		return change_members(context, &operation_members_del, arguments, result);
	removal = json_copy((json_t *)arguments);
	if (json_object_set_new(removal, "remove", json_true()) < 0)
		return -ENOMEM;
	return count_members_change(context, removal, false, result);
}

#define LOCAL_FIELD \
	{"local", IS_BOOLEAN, "true: only this host has changed, since it is no operator"}

static const struct field group_add_fields[] = {
	{"group", IS_STRING, "name of the group"},
	{"added", IS_INTEGER, "members that were not there before"},
	{"members", IS_INTEGER, "current number of members added at run time"},
	{"removed", IS_INTEGER, "members that are gone; only with \"replace\""},
	{"permanent", IS_INTEGER,
	 "members that stay for good although a time is given; absent: none"},
	LOCAL_FIELD,
};

const struct operation operation_group_add = {
	.name = "group-add",
	.help = "add addresses to a group, or block them",
	ARGUMENTS(add_arguments),
	.returns = "An object; each number is the highest of any host:",
	RESULT(group_add_fields),
	.writes = true,
	.run = add_members,
};

static const struct field group_del_fields[] = {
	{"group", IS_STRING, "name of the group"},
	{"removed", IS_INTEGER, "members that are gone"},
	{"members", IS_INTEGER, "current number of members added at run time"},
	LOCAL_FIELD,
};

const struct operation operation_group_del = {
	.name = "group-del",
	.help = "remove addresses from a group, or unblock them",
	ARGUMENTS(members_arguments),
	.returns = "An object; each number is the highest of any host:",
	RESULT(group_del_fields),
	.writes = true,
	.run = delete_members,
};
