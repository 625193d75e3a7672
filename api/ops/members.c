// SPDX-License-Identifier: GPL-2.0
/* Changes of the members that groups get at run time. Blocks are members of a built-in group. */
#include "instance.h"
#include "policy.h"

#define MEMBERS_AT_ONCE 500 /* a request to other hosts holds 32 KiB */

static const struct field members_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the group; \"dfw-blocked\" for blocks"},
	{"members", IS_ARRAY | REQUIRED, "addresses and prefixes"},
	{"seconds", IS_INTEGER, "added members expire after this time"},
};

static const struct field part_arguments[] = {
	{"name", IS_STRING | REQUIRED, "name of the group"},
	{"members", IS_ARRAY | REQUIRED, "addresses and prefixes"},
	{"seconds", IS_INTEGER, "added members expire after this time"},
	{"recorded", IS_BOOLEAN, "true: the history may have removed the members already"},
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

#define MEMBERS_PART(own, wire)     \
	{.name = own,               \
	 .request = wire,           \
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
	{"members", IS_ARRAY | REQUIRED, "addresses and prefixes"},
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

/* Runs `part` for all members: at once if only this host is asked, else in pieces. */
static int change_in_pieces(const struct dfw_context *context, const struct operation *part,
			    const json_t *arguments, json_t **result)
{
	const json_t *members = json_object_get(arguments, "members");
	const size_t nr = json_array_size(members);
	const size_t step = context->local || !in_cluster(context->instance) ? nr : MEMBERS_AT_ONCE;
	size_t at = 0;

	*result = json_object();
	do {
		json_t *request = json_copy((json_t *)arguments), *list = json_array(), *value;
		_cleanup_json_ json_t *done = NULL;
		const char *key;
		int r;

		while (at < nr && json_array_size(list) < step)
			json_array_append(list, json_array_get(members, at++));
		json_object_set_new(request, "members", list);
		r = dfw_run(context, part, request, &done);
		if (r < 0 && at > step)
			return fail(-EIO, "%s; the first %zu members are changed", failure_text(r),
				    (at - 1) / step * step);
		if (r < 0)
			return r;
		json_object_foreach (done, key, value)
			if (json_is_integer(value) && strcmp(key, "members") != 0)
				json_add_number(*result, done, key);
			else
				json_object_set(*result, key, value);
	} while (at < nr);
	return 0;
}

/* Puts the change into the cluster's history. A failure makes the answer incomplete. */
static void record_change(const struct dfw_context *context, const struct operation *part,
			  const json_t *arguments, bool applied)
{
	json_t *request = json_copy((json_t *)arguments);
	_cleanup_json_ json_t *done = NULL;

	json_object_set_new(request, "in", json_boolean(part == &operation_members_add));
	json_object_set_new(request, "applied", json_boolean(applied));
	json_object_set_new(request, "who", author_json());
	if (dfw_run(context, &operation_members_record, request, &done) < 0)
		reply_lacks(context, NULL, failure_text(-EIO));
}

/* This host checks the change, the history keeps it, and then the other hosts get it at once. */
static int change_members(const struct dfw_context *context, const struct operation *part,
			  const json_t *arguments, json_t **result)
{
	struct dfw_context here = *context, others = *context;
	_cleanup_json_ json_t *own = NULL, *theirs = NULL, *answers = NULL;
	_cleanup_json_ json_t *recorded = json_copy((json_t *)arguments);
	int r;

	if (context->local || context->host || !in_cluster(context->instance))
		return change_in_pieces(context, part, arguments, result);
	here.local = others.others = true;
	/* Hosts differ in the members of groups, so the change may be valid for the others. */
	if (change_in_pieces(&here, part, arguments, &own) < 0) {
		r = change_in_pieces(context, part, arguments, result);
		if (r == 0)
			record_change(context, part, arguments, false);
		return r;
	}
	record_change(context, part, arguments, true);
	json_object_set_new(recorded, "recorded", json_true());
	r = change_in_pieces(&others, part, recorded, &theirs);
	answers = json_pack("[{s:O}, {s:O}]", "answer", own, "answer", theirs);
	return r ?: merge_members(context, arguments, answers, result);
}

/* Adds the members on all hosts. */
static int add_members(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	return change_members(context, &operation_members_add, arguments, result);
}

/* Removes the members on all hosts. */
static int delete_members(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	return change_members(context, &operation_members_del, arguments, result);
}

static const struct field group_add_fields[] = {
	{"group", IS_STRING, "name of the group"},
	{"added", IS_INTEGER, "members that were not there before"},
	{"members", IS_INTEGER, "current number of members added at run time"},
	{"permanent", IS_INTEGER,
	 "members that stay for good although a time is given; absent: none"},
};

const struct operation operation_group_add = {
	.name = "group-add",
	.help = "add addresses to a group, or block them",
	ARGUMENTS(members_arguments),
	.returns = "An object; each number is the highest of any host:",
	RESULT(group_add_fields),
	.writes = true,
	.run = add_members,
};

static const struct field group_del_fields[] = {
	{"group", IS_STRING, "name of the group"},
	{"removed", IS_INTEGER, "members that are gone"},
	{"members", IS_INTEGER, "current number of members added at run time"},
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
