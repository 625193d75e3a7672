// SPDX-License-Identifier: GPL-2.0
/* Tells `status` what the guards and the host's fallback rules cannot do without dfwd. */
#include "loader/guards/guard_gaps.h"

/* Returns what the guest of device i of the scan could do if it restarted without dfwd, or NULL. */
static const char *gap_of_device(const struct guard_scan *scan, size_t i,
				 const struct string_set *on_ovn)
{
	const struct link_event *link = &scan->table.links[i];

	if (!scan->devices[i].filtered)
		return NULL;
	if (guard_scan_is_unplaced(scan, i) && dict_has(on_ovn, link->name))
		return "is not filtered, since OVN owns the rules of its bridge";
	if (guard_scan_is_unplaced(scan, i))
		return "is not filtered, since Open vSwitch has not named its bridge: dfwd needs "
		       "OpenFlow13, and may need dfw-ovs-broker.service";
	if (link->on == LINK_ON_OVS)
		return "cannot send, but gets the frames that Open vSwitch floods";
	if (!link->reversed)
		return NULL;
	if (!device_place_lower(&scan->table, link))
		return "is not filtered, since its macvtap has no lower device with another MAC "
		       "here";
	return "gets only broadcasts, but can send with another MAC or to a macvtap beside it";
}

struct string_map guard_gaps(const struct bridge_guard *guard, struct arena *arena)
{
	const struct guard_scan *scan = &guard->scan;
	struct string_set on_ovn = device_places_on_ovn(&guard->places);
	struct string_set told = {};
	struct string_map gaps = {};

	for (size_t i = 0; scan->devices && i < scan->table.nr; i++) {
		const char *gap = gap_of_device(scan, i, &on_ovn);

		if (!gap || dict_has(&told, gap))
			continue;
		string_set_add(&told, gap);
		*list_push(arena, &gaps) = (struct string_entry){
			arena_strdup(arena, scan->table.links[i].name),
			arena_printf(arena,
				     "on a device like this, a VM that restarts while dfwd is "
				     "stopped %s",
				     gap)};
	}
	dict_clear(&told);
	dict_clear(&on_ovn);
	if (guard->host.rules && guard->host.inexact_rule[0])
		*list_push(arena, &gaps) = (struct string_entry){
			"boot",
			arena_printf(
				arena,
				"until dfwd has started, the host's own vport denies more than "
				"its policy, since nftables lacks the host names or the large "
				"group of rule %s",
				guard->host.inexact_rule)};
	return gaps;
}
