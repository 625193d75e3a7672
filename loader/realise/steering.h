/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STEERING_H
#define DFW_LOADER_STEERING_H

#include "common/base/dict.h"
#include "libdfw/model/host_records.h"
#include "loader/hooks/inspector.h"
#include "loader/state/vports.h"
#include "policy/policy.h"

/*
 * The kernel's side of the clauses `mirror` and `inspect`, see <dfw/steering.h>. They are not part
 * of the compiled tables. A map has them by rule id, so a changed clause reaches open flows.
 *
 * Invariants:
 *   - A packet gets the clauses of the revision that has decided it.
 *   - Each inspector of the policy is probed, even if no vport here uses it, so that its state is
 *     known before a VM arrives.
 *   - No two vports have the same tag, and a tag is not used again before all other free ones.
 */

/* A mirror or an inspector. */
struct steering_target {
	/* The devices by direction, or 0 if they cannot be used. A mirror has only the first. */
	uint32_t ifindex[DFW_DIRECTIONS];
	char fault[128];	      /* why they cannot be used; empty if they can */
	struct dfw_tunnel_end tunnel; /* of a mirror; its protocol is 0 if it is no tunnel */
	uint64_t missing; /* an inspector's packets that had not come back at the last round */
	uint64_t syn_due_ns;
	bool wanted;
};

struct steering_targets {
	DICT_OF(struct steering_target);
};

struct steering {
	const struct vports *vports;
	struct steering_targets mirrors; /* by name */
	struct steering_targets inspectors;
	uint64_t due_ns; /* when to look at the devices, and send the next probes */
	uint64_t rounds; /* how often that was done */
	bool outdated;	 /* the map of rules names a device that has changed */
	uint32_t last_tag;
};

/* Prepares the clauses of `policy`, which may be NULL. They take effect with the revision after
 * the `active` one. Returns 0 or fail(). */
int steering_stage(struct steering *steering, const struct policy *policy, uint16_t active);
/* Leaves only the clauses of the active policy. After an error, steering_tick() tries again. */
void steering_follow(struct steering *steering, const struct policy *policy);
/* Follows the devices of the active policy, and probes its inspectors. */
void steering_tick(struct steering *steering, const struct policy *policy);
void steering_close(struct steering *steering);

struct steered_vport {
	const struct vport_spec *spec;
	const struct dfw_rule_total_key *rules; /* config->hits_count of them */
	uint32_t tag;				/* the one that it has so far, or 0 */
	struct dfw_vport_config *config;
};

/* Gives the vport's config the flags and the tag that its rules need under `policy`. `used` is as
 * for steering_take_tag(). */
void steering_configure(struct steering *steering, const struct policy *policy,
			const struct steered_vport *vport, struct slot_set *used);
/* Does that to the active configs, for a rollback that has no new tables. Returns 0 or fail(). */
int steering_switch_vports(struct steering *steering, const struct policy *policy);
/* Returns a new tag for the vport of this name, and logs it; or 0 if none is free. `used` has the
 * tags that are taken. It starts empty, and serves for all vports of one change. */
uint32_t steering_take_tag(struct steering *steering, struct slot_set *used, const char *name);

/* Returns -EHOSTUNREACH (logged) if an inspector of this host would stop the connections of an
 * arriving VM. */
int steering_check_arrival(const struct steering *steering, const struct policy *policy,
			   const struct vport *vport);

/* Reads the state of the mirrors and the inspectors from the kernel. */
struct steering_status_list steering_status(const struct steering *steering, struct arena *arena);
/* Returns, by vport, why a clause of its rules, such as DFW_STEERING_MIRRORS, has no effect. */
struct string_map steering_exceptions(const struct steering *steering, const struct policy *policy,
				      uint32_t clause, struct arena *arena);

#endif
