// SPDX-License-Identifier: GPL-2.0
/* Defines the records of the group operations, and compares a list with a group's members. */
#include "ops/groups/group_records.h"
#include "common/base/utf8.h"
#include "libdfw/model/policy/group_members.h"

static json_t *encode_prefixes_field(const void *value)
{
	if (!*(json_t *const *)value)
		return json_array();
	return type_json.encode(value);
}

static const char *decode_prefixes_field(const json_t *json, struct arena *arena, void *value)
{
	return type_json.decode(json, arena, value);
}

static void detach_prefixes_field(struct arena *arena, void *value)
{
	type_json.detach(arena, value);
}

const struct value_type type_encoded_prefixes = {
	.kind = TYPE_SCALAR,
	.size = sizeof(json_t *),
	.json_types = IS_ARRAY | IS_STRING,
	.encode = encode_prefixes_field,
	.decode = decode_prefixes_field,
	.detach = detach_prefixes_field,
	.schema = "{\"items\": {\"type\": \"string\"}}",
};

json_t *encode_prefixes(struct arena *arena, const struct prefix_list *list)
{
	return arena_take_json(arena, must_have(prefix_list_json(list)));
}

RECORD_DEFINE(group_summary, GROUP_SUMMARY_FIELDS);
RECORD_DEFINE(group_show_arguments, GROUP_SHOW_ARGUMENTS_FIELDS);
RECORD_DEFINE(group_address_owner, GROUP_ADDRESS_OWNER_FIELDS);
RECORD_DEFINE(group_address, GROUP_ADDRESS_FIELDS);
RECORD_DEFINE(listed_member, LISTED_MEMBER_FIELDS);
RECORD_DEFINE(members_change, MEMBERS_CHANGE_FIELDS);
RECORD_DEFINE(group_change_arguments, GROUP_CHANGE_ARGUMENTS_FIELDS);
RECORD_DEFINE(group_add_arguments, GROUP_ADD_ARGUMENTS_FIELDS);
RECORD_DEFINE(members_result, MEMBERS_RESULT_FIELDS);
RECORD_DEFINE(host_members_arguments, HOST_MEMBERS_ARGUMENTS_FIELDS);
RECORD_DEFINE(members_compare_arguments, MEMBERS_COMPARE_ARGUMENTS_FIELDS);
RECORD_DEFINE(members_difference, MEMBERS_DIFFERENCE_FIELDS);

void members_compare(struct prefix_list *members, struct prefix_list *wanted, struct arena *arena,
		     struct members_difference *difference)
{
	size_t nr_missing = 0, nr_extra = 0, at = 0;

	list_for_each (prefix, wanted) {
		const struct group_prefix *there = NULL;

		while (at < members->nr && prefix_sorts_before(&members->items[at], prefix))
			members->items[nr_extra++] = members->items[at++];
		if (at < members->nr && !prefix_sorts_before(prefix, &members->items[at]))
			there = &members->items[at++];
		if (!there || there->until)
			wanted->items[nr_missing++] = *prefix;
	}
	while (at < members->nr)
		members->items[nr_extra++] = members->items[at++];
	difference->members = (uint32_t)members->nr;
	wanted->nr = nr_missing;
	members->nr = nr_extra;
	difference->missing = encode_prefixes(arena, wanted);
	difference->extra = encode_prefixes(arena, members);
}

int given_reason_check(const char *reason)
{
	if (reason && (!reason[0] || strlen(reason) > 200 || has_control(reason)))
		return fail_invalid("reason: must have 1 to 200 bytes, and no control characters");
	return 0;
}
