/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_H
#define DFW_FOLLOW_H

/*
 * dfw-follow keeps its own vports and tiers equal to the objects of a platform. A reader turns each
 * object into JSON, and knows nothing of dfwd. The loop does the rest:
 *
 *	platform -> reader -> follow_put() -> objects.c -> tiers.c, vports.c -> operations
 *
 * An object has these members, all optional:
 *
 *   "vports"      Each has arguments of vport-add. The loop keeps the given fields, and leaves the
 *                 others to the operator. It adds the tags FOLLOW_TAG and FOLLOW_ID_TAG. Further:
 *       "id"        unique within the platform ("name"). Up to its first '/' or '.' it names the
 *                   guest. The name is only a wish: it gets a suffix if it is taken, and changes
 *                   only while the vport has no device.
 *       "place"     "defined": the vport is made here unless a host has it. "here": its VM starts
 *                   here, so it is also fetched from another host. Any vport is made or fetched
 *                   when its "dev" appears here; without a place that is a live migration.
 *       "limited"   true: the platform limits the rate at which the VM sends
 *       "fallback"  fields that replace the given ones if dfwd refuses those. Without it such a
 *                   vport is in quarantine until it is right.
 *       "fault"     a text: the vport is in quarantine for this reason
 *   "guest"       the start of its vports' ids. A vport in an operator's quarantine lasts as long
 *                 as its guest, so that the guest's next NIC is in quarantine, too.
 *   "policy"      "groups", "services", "profiles" and "tiers" in the JSON form of dfw-policy(5),
 *                 valid by themselves. All hosts must give the same. Definitions of one name in
 *                 several objects must be equal. Tiers of one name are joined in the order of their
 *                 objects' names. A tier also has "order", a number (0): the lowest comes first.
 *                 Each tier should have "applied_to", so that it concerns no other vports.
 *   "fallback"    a small policy that denies the object's VMs. It takes the place of a policy that
 *                 is invalid or too large: see budget.c. So each rule belongs into the object that
 *                 causes it.
 *   "members"     {GROUP: [address]}: all members that the group has at run time, on this host.
 *                 They change without a new policy, and a new group has them before its first rule.
 *   "warnings"  texts for `dfwctl status`
 *
 * A vport that no object lists is deleted once it has no device.
 */

#include <jansson.h>
#include <stdbool.h>

#include "policy/followed.h"

/* Tiers of this order and above stand at the end of the policy, behind all of the operator's. */
#define FOLLOW_LAST 1000000

struct follow;

struct follow_reader {
	const char *name;
	const char *settings; /* the KEYs that it takes as KEY=VALUE, separated by blanks */
	/* Its vports come and go with their devices. The loop then need not list all vports for a
	 * change of one. */
	bool knows_devices;
	/* Sets *state. Returns 0, or fail() for wrong settings; the platform may be away. */
	int (*open)(struct follow *follow, void **state);
	/* Puts and removes the objects that have changed. It must not block for long. It is called
	 * each second, and when its descriptor is readable. Returns 0 if the objects are complete;
	 * -EINPROGRESS while a first list is on its way; or fail() if the platform is away. The
	 * loop changes nothing until it returns 0 again. */
	int (*read)(struct follow *follow, void *state);
	void (*close)(void *state);
	/* Optional: it is called after each round of the loop. See follow_vport_fault(). */
	void (*settled)(struct follow *follow, void *state);
	/* Optional, for hooks: puts the object of one guest that starts here, and returns 0 or
	 * fail(). */
	int (*guest)(struct follow *follow, void *state, const char *guest);
	/* Optional, for --setup: prepares the host, and prints advice. Returns 0 or fail(). */
	int (*setup)(struct follow *follow, void *state);
};

/* Returns the VALUE of a setting, or `otherwise`. */
const char *follow_setting(const struct follow *follow, const char *key, const char *otherwise);
/* Names the reader's one descriptor, which may be an epoll; -1: none. */
void follow_wake_on(struct follow *follow, int fd);
/* Asks for the next call of `read` within so many milliseconds. */
void follow_wake_in(struct follow *follow, long ms);

/* For a reader whose NICs have rules of their own, by their ids: at most so many of this host get
 * them. Its tiers must leave out the vports in quarantine. */
void follow_limit_nics(struct follow *follow, size_t max);

/* Adds or replaces an object, and takes the reference. An equal object costs only the comparison.
 * NULL, as after a failed json_pack(), keeps the previous object with a warning, and puts its
 * vports into quarantine. */
void follow_put(struct follow *follow, const char *name, json_t *object);
void follow_remove(struct follow *follow, const char *name);
/* Whether the object was made from equal `inputs`, whose reference it takes. Such an object is
 * kept. Otherwise the reader must put it anew. */
bool follow_unchanged(struct follow *follow, const char *name, json_t *inputs);
/* Removes the objects that were neither put nor kept since the last sweep. */
void follow_sweep(struct follow *follow);

/* Returns NULL if this host has the vport of that id as its object wants it, or else the reason. */
const char *follow_vport_fault(const struct follow *follow, const char *id);
/* Like follow_vport_fault(), but the vport must also enforce the current rules on its device. */
const char *follow_vport_unready(const struct follow *follow, const char *id);
/* Makes the loop ask dfwd for all vports again. Otherwise these answers may be ten seconds old. */
void follow_forget_vports(struct follow *follow);

const char *follow_instance(const struct follow *follow);

/* Runs an operation on this host, and takes the reference of `arguments`. `result` may be NULL.
 * Returns 0 or fail(); -ECONNREFUSED: a daemon is away; -E2BIG: the policy cannot take that. */
int follow_call(const struct follow *follow, const char *operation, json_t *arguments,
		json_t **result);

/* Each reader has a line in `readers` of main.c. */
extern const struct follow_reader kubernetes_follower;
extern const struct follow_reader libvirt_follower;
extern const struct follow_reader proxmox_follower;

#endif
