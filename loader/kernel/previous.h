/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FORMER_H
#define DFW_LOADER_FORMER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/flow.h>
#include <dfw/reason.h>

#include "hooks.h"
#include "pins_lock.h"
#include "vport_maps.h"

/*
 * Upgrade from a build whose maps ours cannot use.
 *
 * That build's pins are set aside as INSTANCE%former and keep enforcing. Ours are created as at a
 * first start, and our programs run first on each device. The phases:
 *
 *   - joining: The former datapath decides. Ours tracks each new flow without a verdict; older
 *     flows are copied. Ours misses a packet while another CPU holds the flow's lock, and tolerates
 *     such gaps until the profile's `resync` is over.
 *   - leading: One store per vport makes ours decide. Ours marks the packets that it passes. The
 *     former datapath lets marked packets through, and `dfw_unmark` then clears the mark.
 *   - done: The former programs are detached, marking stops, and the former pins are removed.
 *
 * No packet is decided by a datapath that does not know its flow. Before ours leads, an error or a
 * crash rolls the upgrade back. Afterwards, the next start completes it. The folder `joining` among
 * our pins distinguishes the two cases.
 */

struct btf;

struct former {
	struct object object; /* only instance (INSTANCE%former) and port_slots are set */
	struct hooks hooks;
	char instance[FORMER_NAME_LEN];
	struct btf *btf; /* from the map that was read last */
	uint32_t btf_id;
	struct vport **vports; /* only spec->name, slot, ifindex and part of `config` are set */
	size_t nr_vports;
};

/* Can we read flows of that layout? */
bool former_readable(const struct dfw_layout *layout);

/* Rolls back an upgrade that was interrupted while joining. Call it before the instance is opened.
 * Errors are logged. */
int former_settle(const char *instance, const char *run_dir);

/* Like former_settle, but also removes the former datapath if ours leads. */
int former_end(const char *instance, const char *run_dir);

/* Reads the vports of the former datapath. -ENOENT: there is no former datapath. */
int former_open(struct former *former, const struct hooks *hooks);
void former_close(struct former *former);

/* Chooses the former build's kind of hook, so that our programs can run before its programs. */
void former_choose_hook(const struct former *former, struct hooks *hooks);

/* Switches off the former fast path, which bypasses our hooks, and detaches it from the uplinks. */
int former_end_fast_path(struct former *former);

/* NULL: the former datapath has no vport of that name, or on that device. */
struct vport *former_find(const struct former *former, const char *name);
struct vport *former_find_device(const struct former *former, uint32_t ifindex);

/* Records that our datapath leads. The upgrade cannot be rolled back after this. */
int former_mark_led(const char *instance);
/* Removes the rest of the former datapath, with its pins. */
int former_remove(struct former *former);

/* Completes another build's interrupted upgrade. That build made the instance's pins, which we
 * cannot use, and was already leading when it stopped. Its predecessor may be our build. `object`
 * is ours, and loaded. Errors are logged. */
int former_finish(const struct object *object);

/* Calls `each` for the flows of a vport, half-open ones first. A flow that changes meanwhile may be
 * torn or reported twice. */
int former_flows(const struct former *former, const struct vport *vport,
		 int (*each)(const struct dfw_flow_key *key, const struct dfw_flow *flow,
			     bool half_open, void *data),
		 void *data);

/* Reads a vport's counters of one direction, for `cpus` CPUs. -ENOENT: its build had none. */
int former_counters(struct former *former, const struct vport *vport, uint32_t direction,
		    struct dfw_direction_counters *counters, int cpus);

#endif
