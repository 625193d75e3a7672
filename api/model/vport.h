/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LIB_VPORT_H
#define DFW_LIB_VPORT_H

#include <net/if.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include <dfw/vport.h>

#include "device_name.h"
#include "networks.h"
#include "policy/policy.h"
#include "util.h"
#include "vlans.h"

/*
 * The only description of a vport: a struct and a table of its fields. The table generates the JSON
 * (vports.json, the control protocol, the link to dfwsyncd), the wire form (vport_text.c), and
 * the options of `vport add` and `vport set` with their checks, help and man page.
 *
 * A new field needs a line in VPORT_FIELDS, a member of struct vport_spec, and its effect on the
 * datapath, see fill_identity() in loader/realise/install.c.
 */

#define SPEC_TAGS	     256
#define SPEC_TAG_BYTES	     320   /* the size of a key or value, with the NUL */
#define SPEC_TAGS_BYTES	     32768 /* the size of all keys and values, likewise */
#define SPEC_PROFILE_LEN     64
#define DEFAULT_PROFILE	     "default"
#define MODE_MONITOR	     "monitor"
#define MODE_ENFORCE	     "enforce"
#define TYPE_HOST	     "host"
#define HOST_CONFIRM_SECONDS 120

/*
 * The fields that an operator sets. TEXT: a char array. LIST: an array, with its length in
 * nr_MEMBER. SET: like LIST for operators, but its kind reads the whole array. TAGS: a JSON object.
 *
 *	(kind of value, member, JSON key, number on the wire, option, its argument, its shell
 *	completion, needed by `vport add`, help)
 *
 * dfwctl checks a value by check_KIND (ctl/cli/value.h); dfwd and dfwsyncd parse it in
 * api/model/vport.c. Never reuse a wire number. Hosts skip a field whose number they do not know.
 */
#define VPORT_FIELDS(TEXT, LIST, SET, TAGS)                                                  \
	TEXT(device, dev, "dev", 4, "--dev", "IF", DEVICE, false,                            \
	     "the VM's network device, if its name is stable; it need not exist yet")        \
	LIST(mac, macs, "macs", 7, "--mac", "MAC", NOTHING, true, "a MAC address of the VM") \
	LIST(address, ips, "ips", 3, "--ip", "ADDR", NOTHING, false,                         \
	     "an IP address of the VM, or a prefix: the VM may use all addresses in it")     \
	LIST(address, shared_ips, "shared_ips", 11, "--shared-ip", "ADDR", NOTHING, false,   \
	     "an IP address shared with other vports, as with keepalived; '' for none")      \
	SET(vlan, vlans, "vlans", 8, "--vlan", "ID", NOTHING, false,                         \
	    "VLANs whose tags the VM may use (a trunk), such as 10,20-29; '' for none")      \
	LIST(network, networks, "networks", 16, "--network", "NAME", NOTHING, false,         \
	     "the VM's network, or VLAN=NAME on a trunk; '' for none. See NETWORKS")         \
	TAGS(tag, tags, "tags", 2, "--tag", "K=V", NOTHING, false,                           \
	     "a tag for the policy's groups; separate several tags with commas")             \
	TEXT(profile, profile, "profile", 5, "--profile", "P", PROFILE, false,               \
	     "the vport's profile in the policy (\"default\")")                              \
	TEXT(share, share, "share", 10, "--share", "GROUP", NOTHING, false,                  \
	     "in a cluster: the vport's share group; '' for none")                           \
	TEXT(mode, mode, "mode", 12, "--mode", "MODE", MODE, false,                          \
	     "monitor: record drops, but drop nothing; enforce; '': as the profile says")    \
	TEXT(type, type, "type", 13, "--type", "TYPE", NOTHING, false,                       \
	     "host: filter the host's own packets on --dev, instead of a VM's")

/* An address, or a prefix. */
struct vport_address {
	struct dfw_addr address;
	uint8_t bits; /* the prefix length, out of 128; 0: the address alone */
	uint8_t zero[7];
};

struct vport_spec {
	char name[DFW_VPORT_NAME_LEN];
	char dev[DEVICE_NAME_LEN];
	struct dfw_vport_mac macs[DFW_VPORT_MACS];
	size_t nr_macs;
	struct vport_address ips[DFW_VPORT_ADDRESSES]; /* set by the operator */
	size_t nr_ips;
	struct vport_address shared_ips[DFW_VPORT_ADDRESSES]; /* other vports have them, too */
	size_t nr_shared_ips;
	struct dfw_addr learned[DFW_VPORT_ADDRESSES]; /* in the order in which they came */
	size_t nr_learned;
	/* The exclusive addresses: those of `ips`, those that spec_derive_addresses derives,
	 * `learned`. */
	struct dfw_addr addresses[DFW_VPORT_ADDRESSES];
	size_t nr_addresses;
	/* The addresses that others may share: the prefixes of `ips`, and `shared_ips`. */
	struct policy_prefix prefixes[DFW_VPORT_ADDRESSES];
	size_t nr_prefixes;
	struct dfw_vlans vlans;
	struct policy_network networks[DFW_VPORT_NETWORKS];
	size_t nr_networks;
	/* Its address spaces, from spec_place(). The list is that of struct policy_vport. */
	struct dfw_vport_spaces by_vlan;
	uint64_t spaces[VPORT_SPACES];
	size_t nr_spaces;
	struct policy_tag *tags; /* malloc'd, and so are the strings */
	size_t nr_tags;
	char profile[SPEC_PROFILE_LEN];
	char share[DFW_VPORT_NAME_LEN];	 /* its share group, "": none */
	char mode[sizeof(MODE_MONITOR)]; /* MODE_MONITOR, MODE_ENFORCE, or "": by the profile */
	char type[sizeof(TYPE_HOST)];	 /* TYPE_HOST, or "": a VM's */
	/* For TYPE_HOST, see loader/change/own_host.h. Only `confirmed` is in JSON. */
	struct {
		bool confirmed;
		bool asked; /* this change waits asked_s seconds for a confirmation */
		uint32_t asked_s;
		uint32_t confirm_until_s;
		uint8_t mac[6];
		bool followed; /* `learned` was read from the device, not from a file */
		/* The learned addresses that the device has lost, and when they expire. */
		struct absent_address {
			struct dfw_addr address;
			uint32_t until_s;
		} absent[DFW_VPORT_ADDRESSES];
		size_t nr_absent;
	} host;
	uint8_t uuid[16];
	uint64_t epoch;
	bool arriving;	 /* made for an unfinished move; denies until the move ends */
	bool released;	 /* `arriving`, but no move is under way: it ends with its device */
	bool found;	 /* `dev` is the last name of the guest's tap, not configured */
	bool vm_stopped; /* its VM has ended, so its addresses are ambiguous */
	bool attached;	 /* its device exists, as far as the policy knows. Not in JSON. */
	/* How long a new vport adopts older connections, or ADOPT_IF_BUSY. Not in JSON. */
	uint32_t adopt_seconds;
	/* The pattern of the configuration's section that made the vport; "": vport-add made it. */
	char pattern[DEVICE_NAME_LEN];
};

#define ADOPT_IF_BUSY UINT32_MAX /* ADOPT_SECONDS, if the device carries packets already */
#define ADOPT_SECONDS 600

#define _cleanup_spec_ _cleanup_(spec_cleanup)

/* Frees the spec with its tags. */
void spec_free(struct vport_spec *spec);
/* For _cleanup_spec_. */
static inline void spec_cleanup(struct vport_spec **spec)
{
	spec_free(*spec);
}

/* Returns a spec with a new uuid, the default profile and epoch 1. NULL: no memory. */
struct vport_spec *spec_new(void);
/* Returns a deep copy. NULL: no memory. */
struct vport_spec *spec_copy(const struct vport_spec *spec);

/* Copies the VPORT_FIELDS present in `json`: the arguments of vport-add or vport-set, or an entry
 * of vports.json. A list is replaced whole, unless its entries are "+VALUE" and "-VALUE", which add
 * and remove single values. "tag_changes" sets and removes single tags. -EINVAL is logged with the
 * member's name and value. */
int spec_read(struct vport_spec *spec, const json_t *json);
/* -EINVAL, by fail(): no vport can have that name. */
int spec_set_name(struct vport_spec *spec, const char *name);
/* Adds a copy of the tag. -EINVAL, by fail(): it is invalid, or the list is full; -ENOMEM. */
int spec_add_tag(struct vport_spec *spec, const char *key, const char *value);
/* Returns the size of all keys and values, with their NULs. */
size_t spec_tag_bytes(const struct vport_spec *spec);
/* Whether the vport has the tag POLICY_QUARANTINE. */
bool spec_is_quarantined(const struct vport_spec *spec);
/* Adds or removes that tag. spec_read() never removes it. Returns as spec_add_tag(). */
int spec_quarantine(struct vport_spec *spec, bool on);
/* Whether dfw-follow maintains the vport. */
bool spec_is_followed(const struct vport_spec *spec);
/* Whether the vport filters the host's own packets. */
bool spec_is_host(const struct vport_spec *spec);
/* Returns the value of the tag POLICY_HOST, or NULL. */
const char *spec_host_tag(const struct vport_spec *spec);
/* Sets that tag. Returns as spec_add_tag(). */
int spec_tag_host(struct vport_spec *spec, const char *value);
/* Gives the config the profile, and the flags that depend on both the profile and the spec. */
void spec_take_profile(const struct vport_spec *spec, const struct dfw_profile *profile,
		       struct dfw_vport_config *config);
/* -EINVAL, by fail(): no profile can have that name. */
int spec_set_profile(struct vport_spec *spec, const char *profile);

struct link_event;
/* Is the device the tap or macvtap of this guest? See link_shows_guest(). */
bool spec_is_tap(const struct vport_spec *spec, const struct link_event *link);
/* Is the MAC one of the vport's, or has the vport none? */
bool spec_takes_mac(const struct vport_spec *spec, const uint8_t mac[6]);
/* Is the device this vport's by its name? */
bool spec_is_named(const struct vport_spec *spec, const struct link_event *link);
/* Is `dev` a stable name? libvirt reassigns "vnet0" and "macvtap0" at each start of a guest. */
bool spec_names_device(const struct vport_spec *spec);

/* Recomputes `addresses` after a change. An IPv6 station also uses a link-local address, which
 * operators seldom list. So if `ips` has IPv6 but no link-local address, the vport gets those
 * derived from its MACs. Learned addresses are forgotten if they are now listed or no longer
 * fit. */
void spec_derive_addresses(struct vport_spec *spec);
/* Derives the address spaces for a vport of that other host. spec_derive_addresses() does so for
 * this host, which is NULL. */
void spec_place(struct vport_spec *spec, const char *host);
/* Whether `spec` is in a space that `before` is not in. It then loses its learned addresses. */
bool spec_enters_space(const struct vport_spec *spec, const struct vport_spec *before);
/* May the VM choose link-local addresses (RFC 7217, RFC 8981)? Not if the operator has listed
 * any. */
bool spec_takes_link_local(const struct vport_spec *spec);
/* Do both have an address space in common? Otherwise their addresses do not concern each other. */
bool specs_meet(const struct vport_spec *a, const struct vport_spec *b);
/* Is the address one of the vport's configured ones? */
bool spec_has(const struct vport_spec *spec, const struct dfw_addr *addr);
/* Is the address shared, or in one of the vport's prefixes? */
bool spec_has_within(const struct vport_spec *spec, const struct dfw_addr *addr);

/* Has the vport learned the address? */
bool spec_has_learned(const struct vport_spec *spec, const struct dfw_addr *addr);
/* Removes a learned address, if the vport has it. */
void spec_forget(struct vport_spec *spec, const struct dfw_addr *addr);
/* Adds a new learned address. -EINVAL: no VM can have that address; -ENOSPC: the list is full. */
int spec_learn(struct vport_spec *spec, const struct dfw_addr *addr);
/* These find and remove learned addresses that `other` has by configuration or from its MAC. */
bool spec_must_unlearn(const struct vport_spec *spec, const struct vport_spec *other);
/* Removes the addresses that spec_must_unlearn() finds. */
void spec_unlearn(struct vport_spec *spec, const struct vport_spec *other);

/* Describes a field, for code that iterates over all fields. */
struct vport_field {
	const char *key;    /* in JSON */
	const char *option; /* dfwctl's option; NULL: the operator cannot set the field */
	const struct vport_kind *kind;
	uint8_t wire;	 /* the field's number on the wire */
	uint32_t max;	 /* the capacity of a list; 0: not a list */
	size_t at;	 /* offset in struct vport_spec */
	size_t count_at; /* offset of a list's length */
};

/* Describes a kind of value. */
struct vport_kind {
	const char *noun; /* singular */
	const char *plural;
	size_t bytes;	   /* the size of an element of a list, in memory */
	size_t wire_bytes; /* the most that an element takes on the wire */
	/* Convert from JSON (logs -EINVAL for a bad value) and to JSON (a new reference, or NULL
	 * for a value that has no text). */
	int (*read)(const json_t *json, void *element);
	json_t *(*json)(const void *element);
	bool set; /* the kind of a SET */
};

/* An element of any list. */
union vport_element {
	struct dfw_vport_mac mac;
	struct vport_address address;
	struct policy_network network;
};

extern const struct vport_field vport_fields[];
extern const size_t nr_vport_fields;

/* Convert to and from vports.json, with "name", "uuid", "epoch" and "pattern". NULL: no memory. */
json_t *spec_to_json(const struct vport_spec *spec);
/* Copies the fields of `now` that differ in `before`, or all if that is NULL. Both describe the
 * vport on another host, in the form of spec_to_json(). The device stays. A quarantine begins and
 * ends with the tags. Returns as spec_read(). */
int spec_follow(struct vport_spec *spec, const json_t *before, const json_t *now);
/* Returns a vport of this host as the compiler sees it. The result points into the spec. */
struct policy_vport vport_of_spec(const struct vport_spec *spec);
/* Whether spec_to_json() gives the same for both. */
bool spec_equal(const struct vport_spec *a, const struct vport_spec *b);
/* Reads the form of spec_to_json(). The caller frees *spec. -EINVAL, by fail(); -ENOMEM. */
int spec_from_json(const json_t *json, struct vport_spec **spec);

/* Logs and returns -EEXIST if both have the same name, device, MAC or address. Learned addresses do
 * not conflict. */
int spec_conflict(const struct vport_spec *spec, const struct vport_spec *other);

#endif
