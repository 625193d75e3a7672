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

int members_compare(const struct prefix_list *members, const struct members_change *wanted,
		    struct arena *arena, struct members_difference *difference)
{
	_cleanup_prefixes_ struct prefix_list list = {}, extra = {};
	int r = as_invalid(prefix_list_read(&list, wanted->members, GROUP_MEMBERS_MAX));
	size_t nr = 0, passed = 0;

	if (r < 0)
		return r;
	for (size_t i = 0, at = 0; i < list.nr && r == 0; i++) {
		const struct group_prefix *there = prefix_list_seek(members, &at, &list.items[i]);

		while (passed < at && r == 0)
			r = prefix_list_push(&extra, &members->items[passed++]);
		if (there)
			passed = at + 1;
		if (!there || there->until)
			list.items[nr++] = list.items[i];
	}
	while (passed < members->nr && r == 0)
		r = prefix_list_push(&extra, &members->items[passed++]);
	list.nr = nr;
	if (r < 0)
		return fail_errno(r, "cannot compare the lists");
	difference->missing = encode_prefixes(arena, &list);
	difference->extra = encode_prefixes(arena, &extra);
	difference->members = (uint32_t)members->nr;
	return 0;
}

int given_reason_check(const char *reason)
{
	if (reason && (!reason[0] || strlen(reason) > 200 || has_control(reason)))
		return fail_invalid("reason: must have 1 to 200 bytes, and no control characters");
	return 0;
}
