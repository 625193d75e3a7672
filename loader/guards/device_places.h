/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DEVICE_PLACES_H
#define DFW_LOADER_DEVICE_PLACES_H

#include "loader/guards/guard_scan.h"

/* nftables cannot block a macvtap or a port of Open vSwitch by its name. So dfwd remembers where a
 * vport's device has last been, and guards that place: the macvtap's lower device, or the bridge. A
 * place is kept for as long as a vport names its device. The list has a file of its own, since it
 * must work while state.db is damaged. */

#define DEVICE_PLACE_FIELDS(F)                                                     \
	F(string, vport, OPERATOR, "the name of its vport")                        \
	F(string, device, OPERATOR, "the name that the device had")                \
	F(string, mac, OPERATOR, "the device's own MAC")                           \
	F(boolean, is_tap, OPERATOR, "true: a program such as QEMU was behind it") \
	F(boolean, is_macvtap, OPERATOR, "false: it was a port of Open vSwitch")   \
	F(string, on, OPERATOR, "its lower device, or its bridge")
RECORD_DECLARE(device_place, DEVICE_PLACE_FIELDS);

struct device_places {
	struct arena arena;
	struct device_place_list list;
	bool is_unsaved;
};

/* Reads the file. Without a readable one, the list is empty. */
void device_places_load(struct device_places *places, const struct instance *instance);
/* Writes the file if the list has changed. Returns 0 or a logged negative errno. */
int device_places_save(struct device_places *places, const struct instance *instance);
void device_places_free(struct device_places *places);

/* Takes the places of the devices that the scan has found filtered, and forgets those that no vport
 * needs any more. Returns whether the list has changed. */
bool device_places_follow(struct device_places *places, const struct guard_scan *scan,
			  struct ovs *const *switches, size_t nr);

/* Adds a guard for each bridge of the list to `guards`, see PLACE_GUARD_KEY. */
void device_places_add_guards(const struct device_places *places, json_t *guards);

/* Returns the names of the devices on OVN's integration bridge. That gets no guard, since its
 * controller owns its rules. The caller clears the set. */
struct string_set device_places_on_ovn(const struct device_places *places);

/* Returns the lower device at which a macvtap can be blocked, or NULL: it is in another namespace,
 * or has the same MAC, as in passthru mode. */
const struct link_event *device_place_lower(const struct link_table *table,
					    const struct link_event *macvtap);

#endif
