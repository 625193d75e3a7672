// SPDX-License-Identifier: GPL-2.0
/* Type descriptors for copying, comparing and printing the structs of follow.h. */
#include <ctype.h>

#include "follow/core/follow.h"

const struct value_type type_followed_addresses = {
	.kind = TYPE_LIST,
	.size = sizeof(struct string_list),
	.json_types = IS_ARRAY,
	.element = &type_string,
	.item_size = sizeof(const char *),
};

MAP_DEFINE(followed_addresses);
ENUM_DEFINE(guest_place, [GUEST_DEFINED_HERE] = "defined", [GUEST_RUNS_HERE] = "here");
RECORD_DEFINE(wanted_vport, WANTED_VPORT_FIELDS);
RECORD_DEFINE(follow_object, FOLLOW_OBJECT_FIELDS);

struct string_list *follow_without_lengths(struct arena *arena, struct string_list *ips)
{
	list_for_each (ip, ips)
		*ip = arena_copy(arena, *ip, strcspn(*ip, "/"));
	return ips;
}

struct vlan_item_list *follow_vlans(struct arena *arena, const struct string_list *texts)
{
	struct vlan_item_list *vlans = arena_new(arena, struct vlan_item_list, 1);

	list_for_each (text, texts)
		list_push(arena, vlans)->text = *text;
	return vlans;
}

const char *follow_local_network(struct arena *arena, const char *bridge)
{
	char *name = arena_strdup(arena, bridge + strspn(bridge, "_-:."));

	for (char *at = name; *at; at++)
		if (!isalnum((unsigned char)*at) && *at != '-')
			*at = '_';
	return arena_printf(arena, FOLLOW_LOCAL_NETWORK "%s", name);
}
