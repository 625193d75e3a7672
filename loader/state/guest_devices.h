/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUEST_DEVICES_H
#define DFW_LOADER_GUEST_DEVICES_H

#include "common/base/arena.h"
#include "loader/state/vports.h"

/* Lists the devices that must never pass traffic unfiltered: those of vports, including vports that
 * have migrated away, and those that match a [vports] pattern of the configuration.
 *
 * The list has no pointer into dfwd's other data, so another thread can use it. A copy in the run
 * directory serves the next start if state.db is damaged. */

/* Identifies the device of one vport, by its name or by the guest's MACs. */
struct device_key {
	char name[DEVICE_NAME_LEN]; /* empty: only the MACs identify the device */
	/* the name alone identifies the device, even a tap with another guest's MAC */
	bool stable;
	bool is_followed; /* the vport is a follower's */
	uint8_t nr_macs;
	uint8_t macs[DFW_VPORT_MACS][6];
};

void device_key_set(struct device_key *key, const struct vport_spec *spec);
bool device_key_matches(const struct device_key *key, const struct link_event *link);
/* Whether both have the same device name, or one MAC in common. */
bool device_keys_meet(const struct device_key *a, const struct device_key *b);
/* Whether `key` has the device name and all MACs of `part`. */
bool device_key_covers(const struct device_key *key, const struct device_key *part);

/* The name patterns of guests' devices, and the uplinks, which are never blocked. Unused entries
 * are empty strings. */
struct device_names {
	char patterns[CONFIG_PATTERNS][DEVICE_NAME_LEN];
	char uplinks[2 * DFW_MAX_UPLINKS][DEVICE_NAME_LEN];
};

struct guest_devices {
	struct device_names names;
	LIST_OF(struct device_key) keys; /* malloc'd */
	/* Set if the saved state does not tell which devices had a vport. Every guest's device is
	 * then blocked, except uplinks and the names and patterns in `trusted`. */
	bool unknown;
	json_t *trusted;
};

/* Fills the list from the files, before dfwd has its vports. It cannot fail: at worst the list is
 * `unknown`. `configured` is false if the configuration could not be read. */
void guest_devices_read(struct guest_devices *list, const struct instance *instance,
			bool configured);
/* Fills the list from dfwd's vports, uplinks and configuration. */
void guest_devices_collect(struct guest_devices *list, const struct vports *vports);
void guest_devices_names(struct device_names *names, const struct config *config,
			 struct uplink *const *uplinks);
/* Writes the copy for the next start. Errors are logged. */
void guest_devices_save(const struct guest_devices *list, const struct instance *instance);
/* Copies the names of the uplinks and the trusted devices from state.db into a file of their own,
 * so that a damaged database does not cut the host off. Errors are logged. */
void guest_devices_save_trusted(const struct instance *instance);
void guest_devices_free(struct guest_devices *list);

bool guest_devices_equal(const struct guest_devices *a, const struct guest_devices *b);
bool guest_devices_any(const struct guest_devices *list);
bool guest_devices_have(const struct guest_devices *list, const struct link_event *link);

#endif
