/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_H
#define DFW_FOLLOW_H

/*
 * dfw-follow keeps vports and policy tiers in sync with a platform such as Kubernetes. This is the
 * interface between a reader, which is specific to one platform, and the common core. The reader
 * describes each guest, namespace or the like as an object (struct follow_object). The core merges
 * the objects, and sends the changes to dfwd:
 *
 *	platform -> reader -> follow_put() -> objects.c -> tiers.c, vports.c -> dfwd
 *
 * A reader reports what its platform says. The core decides which addresses a vport gets
 * (addresses.c), which labels (labels.c), and when it goes (vports.c).
 *
 * When no object lists one of its vports, that vport is deleted as soon as it has no device.
 */

#include "libdfw/model/host_records.h"
#include "ops/vports/vport_records.h"
#include "common/base/log.h"
#include "policy/followed.h"
#include "follow/core/values.h"

/* ---- Objects --------------------------------------------------------------------------------- */

/* Where the platform says that a NIC's guest is. Whatever it says, once the NIC's device appears on
 * this host, its vport is created here or taken over from another host.
 *
 * A NIC is arriving while its place is GUEST_ELSEWHERE and its device exists here. The core then
 * migrates its vport, or lets it adopt connections if the source has no dfw. So a reader must
 * report another place once the migration has ended, and must give the NIC no `ifindex`. */
enum guest_place {
	GUEST_ELSEWHERE,    /* a device that appears here means a live migration */
	GUEST_DEFINED_HERE, /* create the vport in advance, unless another host has it */
	GUEST_RUNS_HERE,    /* create the vport, or take it over from another host */
};
ENUM_DECLARE(guest_place);

/* The vport that the platform wants for one NIC. The `id` is unique within the platform, and its
 * part before the first '/' or '.' identifies the guest. The `name` gets a suffix if it is taken,
 * and changes only while the vport has no device. If dfwd refuses the settings, the vport is
 * quarantined until they are corrected. A setting that is NULL is left to the operator. The core
 * adds the tags FOLLOW_TAG and FOLLOW_ID_TAG. */
#define WANTED_VPORT_FIELDS(F)                                                                    \
	F(string, id, VIEWER, "the value of the tag " FOLLOW_ID_TAG)                              \
	F(string, name, VIEWER, "the requested name")                                             \
	F(guest_place, place, VIEWER, "where the guest is", .omit_empty = true)                   \
	F(vport_update, settings, VIEWER, "what the platform decides", .embedded = true)          \
	F(boolean, limited, VIEWER, "the platform limits the rate at which the guest sends")      \
	F(boolean, ips_optional, VIEWER, "if dfwd refuses the vport, try it without ips",         \
	  .omit_empty = true)                                                                     \
	F(string_list, routes, VIEWER, "prefixes that the platform routes to the guest",          \
	  .omit_empty = true)                                                                     \
	F(optional_string, learning_profile, VIEWER, "lets it learn beside its known addresses",  \
	  .omit_empty = true)                                                                     \
	F(optional_string, owners, VIEWER, "only NICs with equal owners share an address",        \
	  .omit_empty = true)                                                                     \
	F(optional_i64, adopt, VIEWER, "seconds in which a new vport adopts connections",         \
	  .omit_empty = true)                                                                     \
	F(u64, ifindex, VIEWER, "binds the vport to this device, see bound_vports.c",             \
	  .omit_empty = true)                                                                     \
	F(boolean, migrates, VIEWER, "it is defined here, and either leaves or arrives",          \
	  .omit_empty = true)                                                                     \
	F(boolean, may_have_migrated, VIEWER, "it is new here, perhaps from another cluster",     \
	  .omit_empty = true)                                                                     \
	F(boolean, never_adopts, VIEWER, "not even when it arrives", .omit_empty = true)          \
	F(boolean, in_launcher, VIEWER, "a VM's, in a pod: see launchers.c", .omit_empty = true)  \
	F(optional_string, standby_for, VIEWER, "the id of the VM's NIC that may get its device", \
	  .omit_empty = true)                                                                     \
	F(boolean, is_replaced, VIEWER, "of a VM's instance that has ended, but may still run",   \
	  .omit_empty = true)                                                                     \
	F(boolean, has_own_ips, VIEWER, "it never gets the `ips` of its object",                  \
	  .omit_empty = true)                                                                     \
	F(boolean, offers_ips, VIEWER, "its `ips` are a pod's, which the guest may not use",      \
	  .omit_empty = true)                                                                     \
	F(string_list, reported_ips, VIEWER, "with `offers_ips`: those that it probably uses",    \
	  .omit_empty = true)                                                                     \
	F(optional_string, former_id, VIEWER, "its id until its migration has ended",             \
	  .omit_empty = true)                                                                     \
	F(optional_string, uuid, VIEWER, "its guest's SMBIOS UUID, if that is not its id",        \
	  .omit_empty = true)                                                                     \
	F(boolean, was_booted, VIEWER, "if it runs, it has not migrated here; see copies.c",      \
	  .omit_empty = true)                                                                     \
	F(boolean, rehearsed, VIEWER, "it is a copy's, in a rehearsal", .omit_empty = true)       \
	F(optional_string, unmarked_bridge, VIEWER,                                               \
	  "then its bridge, unless that is the rehearsal's", .omit_empty = true)                  \
	F(optional_string, fault, VIEWER, "why it must be in quarantine", .omit_empty = true)
RECORD_DECLARE(wanted_vport, WANTED_VPORT_FIELDS);

/* Cuts "10.0.0.11/24" to the one address that it means. Returns `ips`. */
struct string_list *follow_without_lengths(struct arena *arena, struct string_list *ips);
/* Makes the setting `vlans` from texts such as "10" and "20-29". */
struct vlan_item_list *follow_vlans(struct arena *arena, const struct string_list *texts);
/* Returns the network of a bridge whose addresses have a meaning only on this host. */
const char *follow_local_network(struct arena *arena, const char *bridge);
#define FOLLOW_LOCAL_NETWORK "local/"
/* Whether the value of the setting rehearsal=, which may be NULL, names this bridge. */
bool follow_rehearses_on(const char *bridges, const char *bridge);
/* Returns the NIC's id for a copy that has its original's id. `suffix` is NULL in a rehearsal. */
const char *follow_copy_id(struct arena *arena, const char *id, const char *suffix);

TYPE_DECLARE(followed_addresses, struct string_list);
MAP_DECLARE(followed_addresses);

/*
 * The fields of an object:
 *
 * guest     Identifies the guest.
 * tenant    Objects with the same tenant count together when capacity runs out.
 * ips       Addresses that are given to the guest as a whole. They replace those of the NIC
 *           `first_nic`, and then stay with that NIC; see guest_addresses.c.
 * departed  The ids of NICs that migrate away. Their vports stay until another host takes them.
 * policy    "groups", "services", "profiles" and "tiers" in the JSON form of dfw-policy(5). It must
 *           be valid on its own, and a guest's must be the same on all hosts. Definitions with
 *           the same name in several objects must be equal. Tiers with the same name are
 *           concatenated in the order of their objects' names. Tiers are sorted by an extra key,
 *           "order" (default 0). Each should have "applied_to", so that it affects only this
 *           platform's vports.
 * fallback  Replaces `policy` if that is invalid or too large. Put each rule into the object that
 *           causes it, so that only that object's guests are affected.
 * members   The addresses in groups. They can change without a policy update, and a new group is
 *           filled before any rule uses it.
 * guards    Name the guests' devices, which the kernel then blocks until they have a vport. Several
 *           objects may list the same guard.
 * bridges   Those that the guests' devices join. The guards for all bridges ("*") cover a bridge
 *           of Open vSwitch only if it is listed here.
 * inspector The inspector that `policy` names. --check and --setup tell the operator to start it.
 * refusal   Says why following this host would break it. The follower then does not begin. One that
 *           has its guards already goes on, and reports an error.
 * errors    Say that traffic is not filtered as the platform wants. A platform reports a guest's
 *           start and end with a delay, so for ten seconds they count as warnings.
 * bad_rules Say that rules cannot be read, or are replaced by a denial. They are errors at once.
 */
#define FOLLOW_OBJECT_FIELDS(F)                                                                   \
	F(optional_string, guest, VIEWER, "the start of its vports' ids", .omit_empty = true)     \
	F(optional_string, tenant, VIEWER, "its owner, if that has others", .omit_empty = true)   \
	F(wanted_vport_list, vports, VIEWER, "one for each NIC")                                  \
	F(string_list, ips, VIEWER, "the addresses of one of its NICs", .omit_empty = true)       \
	F(optional_string, first_nic, VIEWER, "the id of a NIC", .omit_empty = true)              \
	F(string_list, departed, VIEWER, "NICs that leave this host", .omit_empty = true)         \
	F(json, policy, VIEWER, "its part of the policy", .omit_empty = true)                     \
	F(json, fallback, VIEWER, "a small policy that denies its guests", .omit_empty = true)    \
	F(followed_addresses_map, members, VIEWER, "by group: all run-time members on this host", \
	  .omit_empty = true)                                                                     \
	F(port_guard_list, guards, VIEWER, "devices that wait for a vport", .omit_empty = true)   \
	F(string_list, bridges, VIEWER, "bridges for guests", .omit_empty = true)                 \
	F(optional_string, inspector, VIEWER, "the inspector that it needs", .omit_empty = true)  \
	F(optional_string, refusal, VIEWER, "why the host is not supported", .omit_empty = true)  \
	F(string_list, errors, VIEWER, "they make `dfwctl status` fail", .omit_empty = true)      \
	F(string_list, bad_rules, VIEWER, "so do these", .omit_empty = true)                      \
	F(string_list, warnings, VIEWER, "texts for `dfwctl status`")
RECORD_DECLARE(follow_object, FOLLOW_OBJECT_FIELDS);

/* Guards a device whose name the operator has chosen: on any bridge, and with `is_routed` also
 * outside of one. Returns false if no guard can have that name. */
bool follow_guard_device(struct arena *arena, struct follow_object *object, const char *name,
			 bool is_routed);

/* Tiers with at least this "order" go at the end of the policy, after the operator's own tiers. */
#define FOLLOW_LAST 1000000

/* ---- Readers --------------------------------------------------------------------------------- */

struct follow;
struct string_set;

/* A platform's own firewall, which --setup retires and --undo brings back. */
struct platform_firewall {
	const char *units; /* its systemd services, separated by commas; the main one first */
	/* Whether dfw does all of its work with these settings. */
	bool (*is_replaced)(const struct follow *follow);
	const char *open_profile; /* that of the NICs which it does not filter */
	/* Reads back from the kernel that it filters all that it should. The reader need not be
	 * open. Returns 0, or fail() with what it leaves open; -ENODATA: it has no rules at all. */
	int (*verify)(const struct follow *follow);
	/* While it is masked: decides whether a NIC that is plugged from now on gets the firewall
	 * bridge that it would need. That lasts until the next boot. Returns 0 or fail(). */
	int (*set_bridges)(const struct follow *follow, bool wanted);
};

struct follow_reader {
	const char *name;
	const char *settings; /* the KEYs that it takes as KEY=VALUE, separated by blanks */
	/* Set if the platform's vports exist exactly as long as their devices. The core then need
	 * not list all vports when one changes. */
	bool knows_devices;
	bool has_lasting_ids;	/* no other guest ever gets a guest's id */
	bool same_on_all_hosts; /* `status` names a host whose part differs */
	bool only_for_hook;	/* it knows only what a hook tells it, and so cannot follow */
	/* Optional: allocates the reader's *state. Returns 0, or fail() for invalid settings. An
	 * unreachable platform is not an error. */
	int (*open)(struct follow *follow, void **state);
	/* Reports changed objects with follow_put() and follow_remove(), without blocking for long.
	 * Called every second, and when the descriptor of follow_wake_on() is readable. Returns 0
	 * if all objects are up to date, -EINPROGRESS during the initial listing, or fail() if the
	 * platform is unreachable. The core changes nothing unless the result is 0. */
	int (*read)(struct follow *follow, void *state);
	void (*close)(void *state);
	/* Optional, for a reader that needs no privilege but to read files: returns all patterns
	 * that it gives to platform_files_scan(), with a NULL after the last. */
	const char *const *(*files)(void *state);
	/* Optional: adds the keys of the labels that the platform's own rules test. Given the tags
	 * of a `guest`, it leaves out those by which other tenants merely allow that guest. */
	void (*tested_labels)(void *state, const struct string_map *guest, struct string_set *keys);
	/* Optional: called after each `read` and the resulting updates, whose outcome
	 * follow_vport_fault() reports. */
	void (*after_round)(struct follow *follow, void *state);
	/* Optional, for a guest's start hook: calls follow_put() for that guest only. Returns 0 or
	 * fail(). */
	int (*guest)(struct follow *follow, void *state, const char *guest);
	/* Optional, for --hook: installs the platform's hook. Returns 0 or fail(). */
	int (*hook)(struct follow *follow, void *state);
	/* Optional, for --setup: prepares the host, and prints advice. Returns 0 or fail(). */
	int (*setup)(struct follow *follow, void *state);
	/* Optional, for --check: prints what would differ on this host. `vports` are those of all
	 * objects. Returns 0 or fail(). */
	int (*check)(struct follow *follow, void *state, const struct wanted_vport_list *vports);
	/* Optional, for --leave and --undo: reverts the reader's changes to the platform. The
	 * reader is not open. Returns 0 or fail(). */
	int (*leave)(struct follow *follow);
	/* Optional, for --setup: calls follow_join() if the platform has further nodes. */
	int (*join)(struct follow *follow, void *state);
	/* Optional. With a firewall to return to, --setup has a commit-confirm by default. */
	const struct platform_firewall *firewall;
};

/* Returns the VALUE of a setting, or `otherwise`. */
const char *follow_setting(const struct follow *follow, const char *key, const char *otherwise);
/* Sets the file descriptor that triggers a call of `read` when it is readable; -1 for none. */
void follow_wake_on(struct follow *follow, int fd);
/* Asks for the next call of `read` within so many milliseconds. */
void follow_wake_in(struct follow *follow, long ms);

/* Names the platform's own cluster, in which the guests' ids are unique. NULL: it is unknown. */
void follow_set_cluster(struct follow *follow, const char *name);

/* Limits how many NICs of this host get rules, for a platform with per-NIC rules. The reader's
 * tiers must exclude quarantined vports. */
void follow_limit_nics(struct follow *follow, size_t max);

/* For a reader that infers its guards from the running guests, and cannot give a vport to a guest
 * that has started without dfw. The guards then stay while no object lists any, and a new guard
 * exempts the devices that are already without a vport, for as long as they exist. */
void follow_infer_guards(struct follow *follow);

/* Lists the vports of all objects. They are valid until an object changes. */
struct wanted_vport_list follow_wanted_vports(const struct follow *follow, struct arena *arena);

/* Stores a copy of an object, replacing any of that name. Pass NULL if the object cannot be read:
 * its previous version then stays, with a warning, and its vports are quarantined. */
void follow_put(struct follow *follow, const char *name, const struct follow_object *object);
void follow_remove(struct follow *follow, const char *name);
/* Lets a reader skip an unchanged object. `version` is any text that changes with the object's
 * inputs. Returns true, and keeps the object, if it equals the version of the last call. Otherwise
 * the reader must call follow_put(). */
bool follow_unchanged(struct follow *follow, const char *name, const char *version);
/* For a reader that makes an object with the help of the sandbox. Returns true if the sandbox has
 * failed, and the object is to be made again at once. *attempts starts at 0. */
bool follow_tries_again(unsigned int *attempts);
/* Whether follow_unchanged() will ask for an object again because its sandbox has failed. */
bool follow_retry_is_due(const struct follow *follow);
/* Keeps an object as it is, for a reader that cannot describe it at the moment. */
void follow_keep(struct follow *follow, const char *name);
/* Removes the objects that none of the functions above has named since the last sweep. */
void follow_sweep(struct follow *follow);

/* Returns NULL if this host has the vport of that id as its object wants it, or else the reason. */
const char *follow_vport_fault(const struct follow *follow, const char *id);
/* Like follow_vport_fault(), but the vport must also enforce the current rules on its device. */
const char *follow_vport_unready(const struct follow *follow, const char *id);
/* Discards the cached list of vports, so that the two functions above answer from fresh data after
 * the next update. The cache can be ten seconds old. */
void follow_forget_vports(struct follow *follow);
/* Says that the rules may test other labels now, which a vport may lack. */
void follow_review_labels(struct follow *follow);

const char *follow_instance(const struct follow *follow);
/* Returns false for a command that ends by itself, such as --print. */
bool follow_is_daemon(const struct follow *follow);

/* Calls an operation of dfw's API on this host. Returns 0 or fail(): -ECONNREFUSED if an answer is
 * missing, so that a change may or may not be made; -EAGAIN if a later attempt may succeed; -E2BIG
 * if the policy would be invalid or exceed a limit; -ESTALE if this host lacks the rules for a
 * migration. */
#define follow_query(follow, name, arena, arguments, result)                                    \
	follow_call(follow, &operation_##name, arena, (const arguments_of_##name *){arguments}, \
		    (result_of_##name *){result})
/* Like follow_query(), without the result. */
#define follow_command(follow, name, arguments) follow_query(follow, name, NULL, arguments, NULL)
int follow_call(const struct follow *follow, const struct operation *operation, struct arena *arena,
		const void *arguments, void *result);

/* Each reader has a line in `readers` of main.c. */
extern const struct follow_reader docker_follower;
extern const struct follow_reader incus_follower;
extern const struct follow_reader kubernetes_follower;
extern const struct follow_reader libvirt_follower;
extern const struct follow_reader lxc_follower;
extern const struct follow_reader podman_follower;
extern const struct follow_reader proxmox_follower;

#endif
