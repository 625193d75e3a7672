// SPDX-License-Identifier: GPL-2.0
/* Defines the types of the API's queries, bodies and answers. */
#include "server/shapes.h"
#include "server/monitor.h"

static const char *const kind_names[] = {
	[OBJECT_RULE] = "rule",
	[OBJECT_GROUP] = "group",
	[OBJECT_SERVICE] = "service",
	[OBJECT_TIER] = "tier",
};

static json_t *encode_kind(const void *value)
{
	return json_string(kind_names[*(const enum object_kind *)value]);
}

/* Decodes the kind of a changed object, with a helpful error for a user who names vports. */
static const char *decode_kind(const json_t *json, struct arena *arena, void *value)
{
	(void)arena;
	for (enum object_kind kind = 0; kind < ARRAY_SIZE(kind_names); kind++) {
		if (streq(kind_names[kind], json_string_value(json))) {
			*(enum object_kind *)value = kind;
			return NULL;
		}
	}
	return "must be rule, group, service or tier; a generation holds no vports, and the "
	       "operation vport-apply changes several";
}

const struct value_type type_changed_kind = {
	.kind = TYPE_SCALAR,
	.size = sizeof(enum object_kind),
	.json_types = IS_STRING,
	.encode = encode_kind,
	.decode = decode_kind,
	.schema = "{\"enum\": [\"rule\", \"group\", \"service\", \"tier\"]}",
};

RECORD_DEFINE(page_query, PAGE_QUERY_FIELDS);
RECORD_DEFINE(call_query, CALL_QUERY_FIELDS);
RECORD_DEFINE(write_query, WRITE_QUERY_FIELDS);
RECORD_DEFINE(vport_write_query, VPORT_WRITE_QUERY_FIELDS);
RECORD_DEFINE(policy_write_query, POLICY_WRITE_QUERY_FIELDS);
RECORD_DEFINE(api_position, API_POSITION_FIELDS);
RECORD_DEFINE(ordered_write_query, ORDERED_WRITE_QUERY_FIELDS);
RECORD_DEFINE(api_rule, API_RULE_FIELDS);
RECORD_DEFINE(api_group, API_GROUP_FIELDS);
RECORD_DEFINE(api_service, API_SERVICE_FIELDS);
RECORD_DEFINE(api_tier, API_TIER_FIELDS);
RECORD_DEFINE(api_vport, API_VPORT_FIELDS);
RECORD_DEFINE(api_vm, API_VM_FIELDS);
RECORD_DEFINE(api_machine, API_MACHINE_FIELDS);
RECORD_DEFINE(api_change, API_CHANGE_FIELDS);
RECORD_DEFINE(api_changes, API_CHANGES_FIELDS);
RECORD_DEFINE(api_changed, API_CHANGED_FIELDS);
RECORD_DEFINE(api_login, API_LOGIN_FIELDS);
RECORD_DEFINE(api_missing_host, API_MISSING_HOST_FIELDS);
RECORD_DEFINE(api_reply, API_REPLY_FIELDS);
RECORD_DEFINE(api_text_error, API_TEXT_ERROR_FIELDS);
RECORD_DEFINE(api_problem, API_PROBLEM_FIELDS);
RECORD_DEFINE(user_profile, USER_PROFILE_FIELDS);
