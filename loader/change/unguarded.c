// SPDX-License-Identifier: GPL-2.0
#include "unguarded.h"
#include "json.h"
#include "log.h"

/* Names the part of the host that takes the device's frames. NULL: a Linux bridge. */
static const char *wiring_name(struct link_table *table, const struct link_event *link)
{
	if (link->on == LINK_ON_BRIDGE)
		return NULL;
	if (link->on == LINK_ON_OVS)
		return "openvswitch";
	if (link_on_socket(table, link))
		return table->ovs_in_user_space ? "openvswitch" : "socket";
	return link->lower ? "macvtap" : "routed";
}

static json_t *unguarded_json(struct link_table *table, const struct link_event *link, bool blocked)
{
	const struct link_event *bridge = link_table_find(table, link->bridge);

	return json_pack("{s:s, s:s*, s:s, s:b}", "device", link->name, "on",
			 wiring_name(table, link), "bridge", bridge ? bridge->name : "", "shut",
			 blocked);
}

json_t *unguarded_devices(struct bridge_guard *guard)
{
	_cleanup_link_table_ struct link_table table = {};
	_cleanup_json_ json_t *list = json_array();

	bridge_guard_refresh(guard);
	link_table_read(&table);
	for (size_t i = 0; i < table.nr; i++) {
		const struct link_event *link = &table.links[i];
		enum guard_verdict verdict;

		if (vports_find_ifindex(guard->vports, link->ifindex) ||
		    vports_find_owner(guard->vports, link) ||
		    uplinks_find(guard->vports->uplinks, link->name) ||
		    !link_is_guest(&table, link))
			continue;
		verdict = bridge_guard_verdict(guard, link->ifindex);
		if (verdict != GUARD_TRUSTS)
			json_array_append_new(
				list, unguarded_json(&table, link, verdict == GUARD_BLOCKS));
	}
	if (!table.error)
		return TAKE_PTR(list);
	fail_errno(table.error, "cannot list the devices");
	return NULL;
}

bool device_is_open(struct bridge_guard *guard, const char *device)
{
	const uint32_t ifindex = links_index(device);

	bridge_guard_refresh(guard);
	return ifindex && bridge_guard_verdict(guard, ifindex) != GUARD_BLOCKS;
}
