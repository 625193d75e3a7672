/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_H
#define DFW_FOLLOW_H

/*
 * dfw-follow keeps its own vports and tiers equal to the objects of a platform. A reader turns each
 * object into a struct follow_object, and knows nothing of dfwd. The core does the rest:
 *
 *	platform -> reader -> follow_put() -> objects.c -> tiers.c, vports.c -> operations
 *
 * A vport that no object lists is deleted once it has no device.
 */

#include "api/ops/vport_records.h"
#include "log.h"
#include "policy/followed.h"
#include "values.h"

/* ---- Objects --------------------------------------------------------------------------------- */

/* Where a NIC's guest is. In any case, its vport is made or fetched when its device appears. */
enum guest_place {
	GUEST_ELSEWHERE,    /* a device that appears here means a live migration */
	GUEST_DEFINED_HERE, /* the vport is made here, unless another host has it */
	GUEST_RUNS_HERE,    /* the vport is also fetched from another host */
};
ENUM_DECLARE(guest_place);

/*
 * The `id` is unique within the platform. Up to its first '/' or '.', it names the guest. The
 * `name` gets a suffix if it is taken, and changes only while the vport has no device. A vport
 * whose settings dfwd refuses is in quarantine until they are right. A setting that is NULL is
 * left to the operator. The core adds the tags FOLLOW_TAG and FOLLOW_ID_TAG.
 */
#define WANTED_VPORT_FIELDS(F)                                                               \
	F(string, id, VIEWER, "the value of the tag " FOLLOW_ID_TAG)                         \
	F(string, name, VIEWER, "the requested name")                                        \
	F(guest_place, place, VIEWER, "where the guest is", .omit_empty = true)              \
	F(vport_update, settings, VIEWER, "what the platform decides", .embedded = true)     \
	F(boolean, limited, VIEWER, "the platform limits the rate at which the guest sends") \
	F(boolean, ips_optional, VIEWER, "if dfwd refuses the vport, try it without ips",    \
	  .omit_empty = true)                                                                \
	F(optional_i64, adopt, VIEWER, "seconds in which a new vport adopts connections",    \
	  .omit_empty = true)                                                                \
	F(optional_string, fault, VIEWER, "why it must be in quarantine", .omit_empty = true)
RECORD_DECLARE(wanted_vport, WANTED_VPORT_FIELDS);

/* Makes the setting `vlans` from texts such as "10" and "20-29". */
struct vlan_item_list *follow_vlans(struct arena *arena, const struct string_list *texts);

TYPE_DECLARE(followed_addresses, struct string_list);
MAP_DECLARE(followed_addresses);

/*
 * guest     A vport in an operator's quarantine lasts as long as its guest, so that the guest's
 *           next NIC begins in quarantine, too.
 * policy    "groups", "services", "profiles" and "tiers" in the JSON form of dfw-policy(5), valid
 *           by themselves. All hosts must give the same. Definitions of one name in several objects
 *           must be equal. Tiers of one name are joined in the order of their objects' names. A
 *           tier also has "order", a number (0): the lowest comes first. Each tier should have
 *           "applied_to", so that it concerns no other vports.
 * fallback  It takes the place of a policy that is invalid or too large. So each rule belongs into
 *           the object that causes it.
 * members   They change without a new policy, and a new group has them before its first rule.
 */
#define FOLLOW_OBJECT_FIELDS(F)                                                                   \
	F(optional_string, guest, VIEWER, "the start of its vports' ids", .omit_empty = true)     \
	F(wanted_vport_list, vports, VIEWER, "one for each NIC")                                  \
	F(json, policy, VIEWER, "its part of the policy", .omit_empty = true)                     \
	F(json, fallback, VIEWER, "a small policy that denies its guests", .omit_empty = true)    \
	F(followed_addresses_map, members, VIEWER, "by group: all run-time members on this host", \
	  .omit_empty = true)                                                                     \
	F(string_list, warnings, VIEWER, "texts for `dfwctl status`")
RECORD_DECLARE(follow_object, FOLLOW_OBJECT_FIELDS);

/* Tiers of this order and above stand at the end of the policy, behind all of the operator's. */
#define FOLLOW_LAST 1000000

/* ---- Readers --------------------------------------------------------------------------------- */

struct follow;

struct follow_reader {
	const char *name;
	const char *settings; /* the KEYs that it takes as KEY=VALUE, separated by blanks */
	/* Set if the platform's vports exist exactly as long as their devices. The core then need
	 * not list all vports when one changes. */
	bool knows_devices;
	/* Sets *state. Returns 0, or fail() for wrong settings; the platform may be away. */
	int (*open)(struct follow *follow, void **state);
	/* Puts and removes the objects that have changed. It must not block for long. It is called
	 * each second, and when its descriptor is readable. Returns 0 if the objects are complete;
	 * -EINPROGRESS while a first list is on its way; or fail() if the platform is away. The
	 * core changes nothing until it returns 0 again. */
	int (*read)(struct follow *follow, void *state);
	void (*close)(void *state);
	/* Optional: it is called after each round of the core. See follow_vport_fault(). */
	void (*after_round)(struct follow *follow, void *state);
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

/* Limits how many NICs of this host get rules, for a platform with per-NIC rules. The reader's
 * tiers must exclude quarantined vports. */
void follow_limit_nics(struct follow *follow, size_t max);

/* Adds or replaces an object by a copy. NULL means that it cannot be read: the previous object then
 * stays, with a warning, and its vports are in quarantine. */
void follow_put(struct follow *follow, const char *name, const struct follow_object *object);
void follow_remove(struct follow *follow, const char *name);
/* `version` is any text that changes with the object's inputs. If it is that of the last call, the
 * object is kept, and the result is true. Otherwise the reader must put the object again. */
bool follow_unchanged(struct follow *follow, const char *name, const char *version);
/* Removes the objects that were neither put nor kept since the last sweep. */
void follow_sweep(struct follow *follow);

/* Returns NULL if this host has the vport of that id as its object wants it, or else the reason. */
const char *follow_vport_fault(const struct follow *follow, const char *id);
/* Like follow_vport_fault(), but the vport must also enforce the current rules on its device. */
const char *follow_vport_unready(const struct follow *follow, const char *id);
/* Makes the core ask dfwd for all vports again. Otherwise these answers may be ten seconds old. */
void follow_forget_vports(struct follow *follow);

const char *follow_instance(const struct follow *follow);

/* Runs an operation on this host, as operation_invoke() does. Returns 0 or fail(); -ECONNREFUSED: a
 * daemon is away; -E2BIG: the policy cannot take that. */
#define follow_query(follow, name, arena, arguments, result)                                    \
	follow_call(follow, &operation_##name, arena, (const arguments_of_##name *){arguments}, \
		    (result_of_##name *){result})
/* Like follow_query(), without the result. */
#define follow_command(follow, name, arguments) follow_query(follow, name, NULL, arguments, NULL)
int follow_call(const struct follow *follow, const struct operation *operation, struct arena *arena,
		const void *arguments, void *result);

/* Each reader has a line in `readers` of main.c. */
extern const struct follow_reader kubernetes_follower;
extern const struct follow_reader libvirt_follower;
extern const struct follow_reader proxmox_follower;

#endif
