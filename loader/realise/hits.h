/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_HITS_H
#define DFW_LOADER_HITS_H

#include <stdint.h>

#include "loader/kernel/object.h"
#include "loader/kernel/vport_maps.h"

/* When a vport's rules change, it gets a new map of hit counters. This adds the counts of the old
 * map to the vport's long-term map `rule_totals`, by stable rule id and direction. The old map must
 * be idle: call this an RCU grace period after the switch to the new rules. */
int hits_fold(const struct object *object, const struct vport *vport, int previous_hits,
	      const struct dfw_rule_total_key *rules, uint32_t hits_count);
/* During an upgrade, adds the old datapath's rule_totals to the vport's. Errors are logged. */
int hits_fold_totals(const struct object *object, const struct vport *vport, int previous_totals);

#endif
