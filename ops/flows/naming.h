/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NAMING_H
#define DFW_NAMING_H

/* Names of VMs and services, for addresses and ports. They come from the state directory, so no
 * daemon is needed. */

#include <jansson.h>

#include "libdfw/store/vports.h"
#include "libdfw/pins/flow_records.h"
#include "common/base/hash_table.h"
#include "ops/rpc/operation.h"

/* A cache of names, each read on first use. Set `instance` and zero the rest. */
struct naming {
	const char *instance;
	uint64_t space; /* the address space that naming_address() searches; 0: the default one */
	struct arena arena;
	struct hash_table owners;   /* maps an address space and address to its vport */
	struct hash_table networks; /* maps a VLAN and vport to their network */
	struct hash_table services; /* maps a key such as "443 tcp" to a service name */
	struct hash_table searched; /* the names and addresses whose vports have been read */
	struct db *db;
	struct policy *policy; /* see naming_policy() */
	bool is_offline; /* only the names of naming_add_owner() and the built-in services count */
};

/* Makes naming_address() return `vport` for an address in an address space. */
void naming_add_owner(struct naming *naming, uint64_t space, const struct dfw_addr *address,
		      const char *vport);

/* Frees the names that were read. */
void naming_close(struct naming *naming);
#define _cleanup_naming_ _cleanup_(naming_close)

/* Returns the network of a vport's packets on a VLAN, or NULL. Also selects that network's address
 * space for naming_address(). */
const char *naming_network(struct naming *naming, const char *vport, json_int_t vlan);

/* Returns the vport, on any host, or the machine outside that has the address. Returns NULL if none
 * or several have it. */
const char *naming_address(struct naming *naming, const char *address);

/* Returns the name of a service that has exactly this one port for the protocol ("tcp"), or NULL.
 * The policy's services take precedence over the built-in ones. Services that belong to a tenant's
 * tier are ignored. */
const char *naming_port(struct naming *naming, const char *protocol, json_int_t port);

/* Returns the active policy, which lasts until naming_close(), or NULL. */
const struct policy *naming_policy(struct naming *naming);

/* Returns the names for the tuple of a packet at `vport`, on a VLAN. Without a vport (NULL), the
 * addresses are those of the default space. The strings last until naming_close(). */
struct flow_names naming_tuple(struct naming *naming, const char *vport, uint16_t vlan,
			       const struct flow_tuple *tuple);

/* Calls `each` for the selected vports, this host's first. Stops at a nonzero result and
 * returns it. Returns the errors of <db.h>, too. */
int naming_each_selected(const char *instance, const struct vport_selection *selection,
			 int (*each)(const struct vport_spec *spec, void *data), void *data);

/* Parses a service in the policy language: "https", "tcp 5432", or a name that the active policy
 * defines. A number alone is a TCP port. *service is set to a temporary policy whose rule
 * SERVICE_RULE matches that service. Returns 0, -ENOMEM, or -EINVAL with an error message. */
int naming_service(const char *instance, const char *text, struct policy **service);
/* Like naming_service(), but resolves names in the policy text `before`, which may be NULL. */
int naming_service_in(const char *before, const char *text, struct policy **service);
#define SERVICE_TIER "service-asked"
#define SERVICE_RULE policy_rule_id(SERVICE_TIER, "it")

#endif
