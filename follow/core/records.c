// SPDX-License-Identifier: GPL-2.0
/* The descriptors of the records in which readers hand over their objects. */
#include "follow.h"

static json_t *encode_vlan(const void *value)
{
	return value_encode(&type_string, value, NULL);
}

static const char *decode_vlan(const json_t *json, struct arena *arena, void *value)
{
	if (json_is_string(json))
		return type_string.decode(json, arena, value);
	*(const char **)value = arena_printf(arena, "%lld", json_integer_value(json));
	return NULL;
}

static void detach_vlan(struct arena *arena, void *value)
{
	type_string.detach(arena, value);
}

static const struct value_type vlan_type = {
	.kind = TYPE_SCALAR,
	.size = sizeof(const char *),
	.json_types = IS_STRING | IS_INTEGER,
	.encode = encode_vlan,
	.decode = decode_vlan,
	.detach = detach_vlan,
};

#define STRING_LIST_DEFINE(name, element_type)      \
	const struct value_type type_##name = {     \
		.kind = TYPE_LIST,                  \
		.size = sizeof(struct string_list), \
		.json_types = IS_ARRAY,             \
		.element = &(element_type),         \
		.item_size = sizeof(const char *),  \
	}

STRING_LIST_DEFINE(followed_vlans, vlan_type);
OPTIONAL_DEFINE(followed_vlans);
STRING_LIST_DEFINE(followed_addresses, type_string);
MAP_DEFINE(followed_addresses);
ENUM_DEFINE(guest_place, [GUEST_DEFINED_HERE] = "defined", [GUEST_RUNS_HERE] = "here");
RECORD_DEFINE(followed_settings, FOLLOWED_SETTINGS_FIELDS);
RECORD_DEFINE(wanted_vport, WANTED_VPORT_FIELDS);
RECORD_DEFINE(follow_object, FOLLOW_OBJECT_FIELDS);
