// SPDX-License-Identifier: GPL-2.0
/* Defines the records of the vport operations, and derives a vport's state from its status. */
#include "ops/vports/vport_records.h"

/* ---- The state ------------------------------------------------------------------------------- */

ENUM_DEFINE(vport_state, [VPORT_STATE_UNKNOWN] = "unknown", [VPORT_STATE_OPEN] = "open",
	    [VPORT_STATE_BLOCKED] = "blocked", [VPORT_STATE_DUPLICATE] = "duplicate",
	    [VPORT_STATE_CONFLICT] = "conflict", [VPORT_STATE_NOT_REALISED] = "not realised",
	    [VPORT_STATE_NO_DEVICE] = "no device", [VPORT_STATE_NO_POLICY] = "no policy",
	    [VPORT_STATE_MOVING] = "moving", [VPORT_STATE_MONITORING] = "monitoring",
	    [VPORT_STATE_QUARANTINED] = "quarantined", [VPORT_STATE_ENFORCING] = "enforcing");

static enum vport_state state_of(const struct vport_status *status, enum vport_status_source source)
{
	/* In the cluster's view a migrating vport is moving, even while neither host has its
	 * device. */
	const bool migrates = source == STATUS_FROM_REGISTRY && status->held;

	if (status->open != OPEN_NOT)
		return VPORT_STATE_OPEN;
	if (status->blocked)
		return VPORT_STATE_BLOCKED;
	if (status->cluster.duplicate)
		return VPORT_STATE_DUPLICATE;
	if (status->cluster.conflict)
		return VPORT_STATE_CONFLICT;
	if (source == STATUS_FROM_HOST && !status->local.slot.set)
		return VPORT_STATE_NOT_REALISED;
	if (!status->attached && !migrates)
		return VPORT_STATE_NO_DEVICE;
	if (!status->ready && !status->monitoring)
		return VPORT_STATE_NO_POLICY;
	if (status->held)
		return VPORT_STATE_MOVING;
	if (status->monitoring)
		return VPORT_STATE_MONITORING;
	if (string_map_get(&status->settings.tags, POLICY_QUARANTINE))
		return VPORT_STATE_QUARANTINED;
	return VPORT_STATE_ENFORCING;
}

void vport_update_state(struct vport_status *status, enum vport_status_source source)
{
	status->state = state_of(status, source);
}

/* ---- VLANs and tags -------------------------------------------------------------------------- */

static json_t *encode_vlan_item(const void *value)
{
	const struct vlan_item *item = value;

	if (item->text)
		return record_encode(string, &item->text);
	return record_encode(i64, &item->id);
}

static const char *decode_vlan_item(const json_t *json, struct arena *arena, void *value)
{
	struct vlan_item *item = value;

	if (json_is_string(json))
		return type_string.decode(json, arena, &item->text);
	return type_i64.decode(json, arena, &item->id);
}

static void detach_vlan_item(struct arena *arena, void *value)
{
	struct vlan_item *item = value;

	type_string.detach(arena, &item->text);
}

const struct value_type type_vlan_item = {
	.kind = TYPE_SCALAR,
	.size = sizeof(struct vlan_item),
	.json_types = IS_INTEGER | IS_STRING,
	.encode = encode_vlan_item,
	.decode = decode_vlan_item,
	.detach = detach_vlan_item,
};
LIST_DEFINE(vlan_item);
OPTIONAL_DEFINE(vlan_item_list);

const struct value_type type_tag_changes = {
	.kind = TYPE_MAP,
	.size = sizeof(struct string_map),
	.json_types = IS_OBJECT,
	.element = &type_optional_string,
	.item_size = sizeof(struct string_entry),
	.value_offset = offsetof(struct string_entry, value),
};

/* ---- Entries of an operator's list ----------------------------------------------------------- */

static json_t *encode_vport_document(const void *value)
{
	const struct vport_document *document = value;

	return record_encode(json, &document->json);
}

static const char *decode_vport_document(const json_t *json, struct arena *arena, void *value)
{
	struct vport_document *document = value;

	document->name = json_text(json, "name");
	document->host = json_text(json, "host");
	return type_json.decode(json, arena, &document->json);
}

static void detach_vport_document(struct arena *arena, void *value)
{
	struct vport_document *document = value;

	type_json.detach(arena, &document->json);
}

#define SCHEMA_TEXT "{\"type\": \"string\"}"
#define SCHEMA_LIST "{\"type\": \"array\", \"items\": " SCHEMA_TEXT "}"
#define SCHEMA_SET  "{\"type\": \"array\", \"items\": {\"type\": [\"integer\", \"string\"]}}"
#define SCHEMA_TAGS "{\"type\": \"object\", \"additionalProperties\": " SCHEMA_TEXT "}"

#define SCHEMA_ROW(F, shape, kind, member, ...) ", \"" #member "\": " SCHEMA_##shape
#define SCHEMA_PROPERTIES \
	"\"name\": " SCHEMA_TEXT ", \"host\": " SCHEMA_TEXT VPORT_FIELDS(SCHEMA_ROW, )

const struct value_type type_vport_document = {
	.kind = TYPE_SCALAR,
	.size = sizeof(struct vport_document),
	.json_types = IS_OBJECT,
	.encode = encode_vport_document,
	.decode = decode_vport_document,
	.detach = detach_vport_document,
	.schema = "{\"required\": [\"name\"], \"properties\": {" SCHEMA_PROPERTIES "}}",
};
LIST_DEFINE(vport_document);

/* ---- The records ----------------------------------------------------------------------------- */

RECORD_DEFINE(vport_settings, VPORT_SETTINGS_FIELDS);
RECORD_DEFINE(vport_update, VPORT_UPDATE_FIELDS);
RECORD_DEFINE(tag_difference, TAG_DIFFERENCE_FIELDS);
RECORD_DEFINE(value_changes, VALUE_CHANGES_FIELDS);
RECORD_DEFINE(vport_grant, VPORT_GRANT_FIELDS);
RECORD_DEFINE(vport_local_status, VPORT_LOCAL_STATUS_FIELDS);
RECORD_DEFINE(vport_cluster_status, VPORT_CLUSTER_STATUS_FIELDS);
RECORD_DEFINE(vport_status, VPORT_STATUS_FIELDS);
RECORD_DEFINE(vport_info, VPORT_INFO_FIELDS);
PACKED_DEFINE(vport_info);
LIST_DEFINE(packed_vport_info);
RECORD_DEFINE(vport_list_arguments, VPORT_LIST_ARGUMENTS_FIELDS);
RECORD_DEFINE(registry_query, REGISTRY_QUERY_FIELDS);
RECORD_DEFINE(registry_listing, REGISTRY_LISTING_FIELDS);
RECORD_DEFINE(vport_show_arguments, VPORT_SHOW_ARGUMENTS_FIELDS);
RECORD_DEFINE(vport_details, VPORT_DETAILS_FIELDS);
RECORD_DEFINE(vport_on_arguments, VPORT_ON_ARGUMENTS_FIELDS);
RECORD_DEFINE(device_vport, DEVICE_VPORT_FIELDS);
RECORD_DEFINE(unfiltered_vport, UNFILTERED_VPORT_FIELDS);
RECORD_DEFINE(vport_inspection, VPORT_INSPECTION_FIELDS);
RECORD_DEFINE(vport_name_arguments, VPORT_NAME_ARGUMENTS_FIELDS);
RECORD_DEFINE(vport_target, VPORT_TARGET_FIELDS);
RECORD_DEFINE(platform_write, PLATFORM_WRITE_FIELDS);
RECORD_DEFINE(vport_edit_arguments, VPORT_EDIT_ARGUMENTS_FIELDS);
RECORD_DEFINE(vport_edit_answer, VPORT_EDIT_ANSWER_FIELDS);
RECORD_DEFINE(vport_reading, VPORT_READING_FIELDS);
RECORD_DEFINE(vport_edit_result, VPORT_EDIT_RESULT_FIELDS);
RECORD_DEFINE(vport_confirm_arguments, VPORT_CONFIRM_ARGUMENTS_FIELDS);
RECORD_DEFINE(vport_confirmation, VPORT_CONFIRMATION_FIELDS);
RECORD_DEFINE(vport_deletion, VPORT_DELETION_FIELDS);
RECORD_DEFINE(vport_apply_arguments, VPORT_APPLY_ARGUMENTS_FIELDS);
RECORD_DEFINE(vport_apply_result, VPORT_APPLY_RESULT_FIELDS);
RECORD_DEFINE(inventory_result, INVENTORY_RESULT_FIELDS);
