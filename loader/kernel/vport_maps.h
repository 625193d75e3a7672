/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_VPORT_MAPS_H
#define DFW_LOADER_VPORT_MAPS_H

#include <stdint.h>

#include <dfw/vport.h>
#include <dfw/ruleset.h>

#include "loader/kernel/object.h"
#include "loader/kernel/outer_batch.h"
#include "libdfw/model/vports/vport.h"
#include "common/base/util.h"

/* The evidence about an IP address of a vport that learns, see loader/learn/holdings.h. Times are
 * CLOCK_MONOTONIC, and 0 means never. */
struct kept_address {
	struct dfw_addr address;
	uint64_t learned_ns;
	uint64_t leased_ns; /* when a DHCP server assigned it; 0 once the VM has used it */

	uint64_t kept_ns;      /* when the VM last answered for it */
	uint64_t back_ns;      /* when the VM last answered after a silence */
	uint64_t silent_ns;    /* since when the VM is silent; 0: it is not */
	uint64_t concluded_ns; /* when a round of questions last ended in silence */
	uint64_t asked_ns;     /* when the VM was last asked */
	uint64_t due_ns;       /* when the next round begins; 0: none is planned */
	uint8_t questions;     /* those of the running round */
	uint8_t mac[6];	       /* the MAC from which the VM has it, if known */

	uint64_t wanted_ns;	 /* when another station last claimed it, or probed for it */
	uint64_t contested_ns;	 /* when that was last a router with the virtual MAC `mac` */
	uint64_t remote_ns;	 /* since when another host's vport has it, too */
	uint64_t rival_since_ns; /* the first and the latest evidence that `rival` holds it, too */
	uint64_t rival_ns;
	uint8_t rival[6];

	uint16_t vlan;	      /* where the VM has it */
	uint16_t search_vlan; /* the VLAN of a trunk on which it was last searched for */
	/* how often all VLANs were searched; the limit once `vlan` is known */
	uint8_t searches;
	bool has_lease;	    /* a DHCP server has given or renewed it */
	const char *ending; /* why the address must end, or NULL */
};

/* The carrier of a vport's device, see loader/learn/carrier.h. */
struct vport_carrier {
	/* CARRIER_AWAITED: the device is not known yet, or has never had one. */
	enum { CARRIER_AWAITED, CARRIER_PRESENT, CARRIER_LOST } state;
	/* These describe a loss. */
	bool predates_dfwd;
	uint64_t lost_ns;
	uint64_t listened_ns; /* when the siblings were last looked at */
	uint64_t lent_ns;     /* when the VM has last used one of the addresses on a sibling */
};

#define LOOKUP_RESOLVERS 4
#define LOOKUP_ROUTES	 8

/* The state of dfwd's DNS queries on a VM's behalf, see loader/learn/name_lookups.h. */
struct vport_lookups {
	uint64_t refreshed_ns; /* when the VM's resolved names were last checked for expiry */
	/* The exact names and the resolvers of its rules, as last read. */
	bool rules_known;
	bool spec_changed;   /* the vport's settings have changed since they were read */
	uint32_t generation; /* of the policy at that time */
	uint64_t rules_hash; /* 0: there are no such names */
	/* The search for missing addresses. */
	uint64_t round_ns; /* when its next round is due; 0: never */
	uint8_t round;	   /* the number of the latest round, from 1 */
	bool awaits_route; /* the VM was probed to learn how it reaches `resolvers` */
	bool answered;	   /* the VM has replied to such a probe */
	uint8_t nr_resolvers, nr_routes;
	struct dfw_addr resolvers[LOOKUP_RESOLVERS];
	uint64_t routes[LOOKUP_ROUTES]; /* hashes of the routes that this round has tried */
};

/* A vport in the kernel: a folder of pinned maps, and a slot, its index in the maps of maps (outer
 * maps). Its configuration and hit counters are double-buffered in two banks. A vport is held, and
 * denies all traffic, while another host may own it, as during a migration. */
struct vport {
	struct vport_spec *spec;
	uint32_t slot;
	uint32_t maps;	    /* serial number; changes when the maps are replaced */
	uint32_t ifindex;   /* the attached device; 0: the device does not exist */
	uint32_t devices;   /* counts the devices that this dfwd has attached it to */
	bool attach_failed; /* the device exists but is not enforced; retried each second */
	bool inspected;	    /* false: the next inspect_vports() checks its hooks */
	uint8_t open;	    /* enum open_reason: why its traffic is unfiltered; 0: it is filtered */
	/* it is held for a migration, and its VM has sent a packet on this host */
	bool seen;
	uint64_t seen_ns; /* when that was */
	/* its VM sent packets before dfw attached, and it has not been active since */
	bool late;
	bool returned; /* it had migrated away, and its VM is on this host again */
	/* it was created automatically for a device name pattern, but the policy cannot be applied
	 * to it; it drops everything until the next policy */
	bool left_out;
	/* state.db must have it; false while it is being added or removed */
	bool listed;
	bool installed;			/* its maps are in the outer maps */
	bool sized;			/* its maps have the sizes that its profile gives them */
	bool resizing;			/* new flow maps wait for vport_resize_end() */
	bool limits_swept;		/* its map `limits` has no entry of a former rule */
	struct dfw_vport_config config; /* the configuration that the datapath uses now */
	/* the rule of each of the config.hits_count counters in the `hits` map */
	struct dfw_rule_total_key *rules;
	uint64_t actions[DFW_DIRECTIONS]; /* a hash of its rules' actions, to detect changes */
	int state;			  /* fd of its `state` map */
	/* Creation time, CLOCK_MONOTONIC; 0: a previous dfwd created it. Anything older in its slot
	 * belongs to another vport. */
	uint64_t made_ns;
	uint32_t stamp; /* that of its last report to dfwsyncd */
	/* A hash of its packet and flow counts and of its timeouts at the last sweep. While that
	 * stays the same, no flow expires before `expires_ns` (CLOCK_MONOTONIC; 0: not known). */
	uint64_t activity;
	uint64_t expires_ns;
	uint32_t sweeps_skipped; /* its turns since the last sweep */
	uint32_t swept_rules;	 /* config.rules_hash at that sweep */
	uint64_t arrived_ns;	 /* when a migration has brought it here; or 0 */
	uint64_t flows_lost_ns;	 /* when it has arrived without its flows; or 0 */
	uint16_t next_announced; /* the next VLAN on which to announce its VM; 0: none */
	/* without a device, its VM counts as stopped from this time; 0: the vport is new */
	uint64_t vm_stopped_ns;
	uint64_t device_lost_ns; /* when its device has gone; 0: it has one, or has never had one */
	bool stop_is_confirmed; /* since then, its follower has said that the VM is not elsewhere */
	/* Held until dfwsyncd names the owner, at most until this CLOCK_MONOTONIC time; or 0. */
	uint64_t answer_ns;
	/* since when it is held, CLOCK_MONOTONIC; 0: not held, or since before dfwd started */
	uint64_t held_ns;
	bool pulled; /* held while the previous host is asked to give it up */
	/* while it is held for another host: that host's last description of it, or NULL */
	json_t *followed;
	/* when dfwd last logged that it refused to learn an address */
	uint64_t refused_ns;
	uint32_t refusals_suppressed; /* refusals since then */
	struct kept_address kept[DFW_VPORT_ADDRESSES];
	bool is_unsettled;  /* one of them is pending, or is being asked for */
	bool awaits_survey; /* its VM ran before it, see loader/learn/vouchers.h */
	struct vport_carrier carrier;
	uint64_t crowded_ns; /* when it last had no room for a further address */
	uint64_t seeks_ns;   /* when dfwd last looked at the destination of one of its drops */
	/* dfwd looks once in the host's neighbour tables for the addresses of a VM that was already
	 * running. `discoveries`: that search is in progress. `discovered`: it has been started,
	 * and is not repeated. */
	bool discoveries, discovered;
	struct vport_lookups lookups;
	/* ADOPTION_SETTLED: it does not adopt, or its deadline is final. */
	enum { ADOPTION_UNKNOWN, ADOPTION_AWAITS_VM, ADOPTION_SETTLED } adoption;
};

/* Whether packets can reach the vport. A host's vport on all devices has no `ifindex`. */
static inline bool vport_has_device(const struct vport *vport)
{
	return vport->ifindex || spec_has_all_devices(vport->spec);
}

#define _cleanup_vport_ _cleanup_(vport_cleanup)

/* Frees the memory; the kernel's side stays. */
void vport_free(struct vport *vport);
static inline void vport_cleanup(struct vport **vport)
{
	vport_free(*vport);
}

/* Creates the maps of a new vport, and pins them in a new bpffs directory. The vport denies
 * everything, and is marked as not yet saved in state.db. Its flow maps have the least size until
 * vport_resize(): thousands of vports with the default sizes could exhaust the host's memory before
 * the policy is read. Takes ownership of the spec on success. Errors are logged. */
int vport_create(const struct object *object, struct vport_spec **spec, uint32_t slot,
		 const struct dfw_profile *profile, struct vport **vport);
/* vport_create() in two steps, for a caller that knows the vport's profile, and adds to the config
 * in between. The flow maps get the profile's sizes at once. */
struct dfw_vport_config vport_deny_config(const struct vport_spec *spec, uint32_t slot,
					  const struct dfw_profile *profile);
int vport_create_with(const struct object *object, struct vport_spec **spec,
		      const struct dfw_vport_config *config, struct vport **vport);

/* Inserts the maps of each vport that is not `installed` yet into the outer maps. Uses one batch,
 * since each update of a map of maps waits for an RCU grace period. */
int vports_install(const struct object *object, struct vport *const *vports, size_t nr);

/* Reopens a vport that the kernel has; `config` is its active config. -ESTALE: its maps do not have
 * the format that this version of dfwd uses. */
int vport_open_pins(const struct object *object, struct vport_spec **spec,
		    const struct dfw_vport_config *config, struct vport **vport);

/* Whether the pinned vports' maps have the format that this version of dfwd uses. Checks only one
 * vport, since the same version made them all. */
bool vports_fit(const struct object *object);

/* While a vport is added or removed, the kernel may have it although state.db does not. Its bpffs
 * directory is marked as unlisted for that time. When dfwd starts, only unlisted vports may be
 * missing from state.db. */
int vport_set_listed(const struct object *object, struct vport *vport, bool listed);
bool vport_is_listed(const char *instance, const char *name);

/* Removes a vport's maps from the maps of maps, in which `slot` is its index, and deletes the bpffs
 * directory with its pins. The vport must already be detached from its device. */
int vport_destroy(const struct object *object, const char *name, uint32_t slot);

/* Resizes the vport's maps as the profile says, and keeps the flows. While packets use them, only
 * the map `flows` can change, and only grow; the others keep their sizes, with a notice in the log.
 *
 * New flow maps are only queued in `batch`, so that many vports share one grace period. Once that
 * is written, call vport_resize_end(). After an error, the next vport_resize() completes both. A
 * vport that has DFW_VPORT_GROWING now needs the further steps of flow_growth.h. */
int vport_resize(const struct object *object, struct vport *vport,
		 const struct dfw_profile *profile, struct outer_batch *batch);
int vport_resize_end(const struct object *object, struct vport *vport);

/* A vport's maps `config` and `hits` are double-buffered. Points their bpffs pins to the copies in
 * the half `bank`. */
int vport_pin_bank(const struct object *object, const struct vport *vport, uint32_t bank);
/* The same for one of these pins. */
int vport_pin_map(const struct object *object, const struct vport *vport, const char *pin,
		  uint32_t bank);

/* Restores deleted pins of the vport's maps, with `bank` active. Returns their number. */
int vport_restore_pins(const struct object *object, const struct vport *vport, uint32_t bank);

/* Creates, for this config, the vport's map that is pinned as `pin`. Returns its fd. */
int vport_make_map(const struct object *object, const char *pin,
		   const struct dfw_vport_config *config);

/* Opens a map of the vport by its pin's name. Returns its fd. */
int vport_open_map(const struct object *object, const struct vport *vport, const char *pin);

static inline uint32_t bank_index(uint32_t slot, uint32_t bank)
{
	return slot * DFW_BANKS + bank;
}

#endif
