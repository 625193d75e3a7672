/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_PREVIOUS_H
#define DFW_LOADER_PREVIOUS_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/flow.h>
#include <dfw/reason.h>

#include "loader/hooks/hooks.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/pins_lock.h"
#include "loader/kernel/vport_maps.h"

/*
 * Upgrade from a build whose maps ours cannot use.
 *
 * That build's pins are set aside as INSTANCE%previous and keep enforcing. Ours are created as at a
 * first start, and our programs run first on each device. The phases:
 *
 *   - joining: The previous datapath decides. Ours tracks each new flow without a verdict; older
 *     flows are copied. Ours misses a packet while another CPU holds the flow's lock, and tolerates
 *     such gaps until the profile's `resync` is over.
 *   - leading: One store per vport makes ours decide. Ours marks the packets that it passes. The
 *     previous datapath lets marked packets through, and `dfw_unmark` then clears the mark.
 *   - done: The previous programs are detached, marking stops, and the previous pins are removed.
 *
 * No packet is decided by a datapath that does not know its flow. Before ours leads, an error or a
 * crash rolls the upgrade back. Afterwards, the next start completes it. The folder `joining` among
 * our pins distinguishes the two cases.
 */

struct previous {
	struct object object; /* only instance (INSTANCE%previous) and the slot maps are set */
	struct hooks hooks;
	char instance[PREVIOUS_NAME_LEN];
	struct btf *btf; /* that build's type information, cached from the map read last */
	uint32_t btf_id;
	struct vport **vports; /* only spec->name, slot, ifindex and part of `config` are set */
	size_t nr_vports;
};

/* Rolls back an upgrade that was interrupted while joining. Call it before the instance is opened.
 * Errors are logged. */
int previous_recover(const char *instance, const char *run_dir);

/* Like previous_recover(), but also removes the previous datapath if the new one decides
 * already. */
int previous_end(const char *instance, const char *run_dir);

/* Reads the vports of the previous datapath. -ENOENT: there is no previous datapath. */
int previous_open(struct previous *previous, const struct hooks *hooks);
void previous_close(struct previous *previous);

/* Chooses the previous build's kind of hook, so that our programs can run before its programs. */
void previous_choose_hook(const struct previous *previous, struct hooks *hooks);

/* NULL: the previous datapath has no vport of that name, or on that device. */
struct vport *previous_find(const struct previous *previous, const char *name);
struct vport *previous_find_device(const struct previous *previous, uint32_t ifindex);

/* Records that the new datapath decides packets. The upgrade cannot be rolled back after this. */
int previous_mark_led(const char *instance);
/* Ends the upgrade once the new datapath decides for all vports: detaches the previous programs,
 * calls `alone` for each vport to clear its DFW_VPORT_UPGRADING, and removes the previous pins.
 * `hooks` are those of the new datapath. */
int previous_retire(const struct object *object, struct previous *previous,
		    const struct hooks *hooks, struct vport *const *vports, size_t nr,
		    int (*alone)(void *data, struct vport *vport), void *data);

/* Completes an interrupted upgrade to some other build, before we upgrade from that build in turn.
 * It owns the instance's pins, and had reached the leading phase. The build that it was replacing
 * may be ours. `object` is ours, and loaded. Errors are logged. */
int previous_finish(const struct object *object);

/* As flow_table_each(), for a vport's flows and notes. */
int previous_flows(const struct previous *previous, const struct vport *vport,
		   int (*each)(const struct dfw_flow_entry *entry, void *data), void *data);

/* Reads a vport's counters of one direction, for `cpus` CPUs. -ENOENT: its build had none. */
int previous_counters(struct previous *previous, const struct vport *vport, uint32_t direction,
		      struct dfw_direction_counters *counters, int cpus);

/* Reads the rules of a vport in the order of its map `hits`: config.hits_count of them. The caller
 * frees *rules. Returns 0 or a negative errno. */
int previous_rules(const struct previous *previous, const struct vport *vport,
		   struct dfw_rule_total_key **rules);

#endif
