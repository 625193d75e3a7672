/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_DRY_RUN_H
#define DFW_LOADER_DRY_RUN_H

#include <stddef.h>
#include <stdint.h>

#include <dfw/dry_run.h>
#include <dfw/flow.h>
#include <dfw/ruleset.h>

#include "libdfw/pins/resolved.h"
#include "loader/kernel/object.h"
#include "loader/kernel/vport_maps.h"

/*
 * Runs a frame through the datapath without side effects. The programs are loaded a second time.
 * They share the maps that packets only read (the policy), and use copies of the maps that packets
 * change (flows, counters, limits). So the answer is the datapath's own, and real packets pay
 * nothing for it.
 *
 * dry_run_begin() takes the copies. Each dry_run_frame() sees the state that the previous frame
 * left.
 */

struct dry_run;

/* The state of a frame's flow, before or after the frame. */
struct dry_flow {
	bool known;
	bool half_open;
	struct dfw_flow flow;
};

struct dry_result {
	uint32_t reason;		/* enum dfw_reason */
	bool would_drop;		/* it passes despite the reason, because of monitor mode */
	struct dfw_rule_total_key rule; /* the rule that decided the frame or its flow; 0: none */
	/* the frame's flow key; its protocol is 0 if the frame has none */
	struct dfw_flow_key key;
	struct dry_flow before;
	struct dry_flow after;
};

/* Copies the vport's state. Returns 0, or 1 while the programs are loading (retry shortly), or an
 * error from fail(). -ESTALE: the active datapath is another build's. */
int dry_run_begin(const struct object *object, const struct vport *vport, struct dry_run **dry);

/* Call it instead of dry_run_begin() to continue with the state that earlier frames have left.
 * Returns false if the copies are not of this vport's current maps. */
bool dry_run_go_on(struct dry_run *dry, const struct vport *vport);

/* Runs a frame of at most DFW_DRY_FRAME_BYTES through the vport's program. The vport must still
 * exist. */
int dry_run_frame(struct dry_run *dry, enum dfw_direction direction, const uint8_t *frame,
		  size_t bytes, struct dry_result *result);

/* Lists the addresses that the VM has resolved, as the copies have them. Returns 0 or -ENOMEM. */
int dry_run_resolved(const struct dry_run *dry, struct resolved_list *list);

/* Lets the copies learn the address, as if DNS had given it for the valid host name. Returns 0 or a
 * negative errno. */
int dry_run_learn(struct dry_run *dry, const char *name, const struct dfw_addr *address);

void dry_run_free(struct dry_run *dry);

#endif
