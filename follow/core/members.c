// SPDX-License-Identifier: GPL-2.0
/* Keeps the members that groups have at run time equal to the objects'. */
#include "loop.h"

/* Whether a text that policy_to_text() has made defines the group. */
static bool defines_group(const char *text, const char *name)
{
	char head[96];

	snprintf(head, sizeof(head), "group %s {", name);
	return strstr(text, head);
}

json_t *follow_new_groups(const struct follow *follow, const char *active, const char *wanted)
{
	_cleanup_json_ json_t *all = follow_all_members(follow);
	json_t *text = json_string(""), *list;
	const char *name;

	json_object_foreach (all, name, list)
		if (json_array_size(list) && !defines_group(active, name) &&
		    defines_group(wanted, name)) {
			_cleanup_json_ json_t *before = text;

			text = json_sprintf("%sgroup %s { }\n", json_string_value(before), name);
		}
	return text;
}

static size_t count_distinct(const json_t *list)
{
	_cleanup_json_ json_t *seen = json_object();
	const json_t *address;
	size_t i;

	json_array_foreach (list, i, address)
		json_object_set(seen, json_string_value(address), json_true());
	return json_object_size(seen);
}

/* Forgets the lists that dfwd cannot have, as after a rollback or an operator's `group del`. */
static int check_members(struct follow *follow, json_t *wanted)
{
	_cleanup_json_ json_t *groups = NULL, *before = TAKE_PTR(follow->members.given);
	int r = follow_call(follow, "group-list", NULL, &groups);
	const char *name;
	json_t *one;
	size_t i;

	if (r < 0)
		return r;
	follow->members.given = json_object();
	json_object_foreach (wanted, name, one)
		json_object_set(follow->members.given, name, json_false());
	json_array_foreach (groups, i, one) {
		const size_t nr = (size_t)json_number(one, "added");
		json_t *list = json_object_get(before, name = json_text(one, "name"));

		json_object_set_new(follow->members.given, name,
				    !nr				 ? json_array()
				    : count_distinct(list) == nr ? json_incref(list)
								 : json_null());
	}
	return 0;
}

int follow_members(struct follow *follow, bool checks)
{
	_cleanup_json_ json_t *wanted =
		checks || follow->members.stale ? follow_all_members(follow) : NULL;
	const char *name;
	json_t *list;
	int r = 0;

	/* The policy may lack a new group, as that of a denied object. */
	json_object_foreach (wanted, name, list)
		checks |= !json_object_get(follow->members.given, name);
	if (json_object_size(wanted) && checks)
		r = check_members(follow, wanted);
	/* The lists that grow come last, since they may need the space of the others. */
	for (size_t grows = 0; grows < 2 && follow->members.given && r != -ECONNREFUSED; grows++)
		json_object_foreach (wanted, name, list) {
			const json_t *given = json_object_get(follow->members.given, name);
			int added;

			if (json_is_false(given) || json_equal(given, list) ||
			    (json_array_size(list) > json_array_size(given)) != grows)
				continue;
			added = follow_call(follow, "group-add",
					    json_pack("{s:s, s:O, s:b}", "name", name, "members",
						      list, "replace", 1),
					    NULL);
			json_object_set(follow->members.given, name,
					added < 0 ? json_null() : list);
			r = added ?: r;
			if (r == -ECONNREFUSED)
				break;
		}
	follow->members.stale = r < 0;
	return r;
}
