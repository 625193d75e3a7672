/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NAMING_H
#define DFW_NAMING_H

/* Names of VMs and services, for addresses and ports. They come from the state directory, so no
 * daemon is needed. */

#include <jansson.h>

#include "api/store/vports.h"
#include "api/pins/flow_records.h"
#include "hash_table.h"
#include "operation.h"

/* Set `instance` and zero the rest. Each name is read at its first use. */
struct naming {
	const char *instance;
	uint64_t space; /* where naming_address() looks; 0: in the default space */
	struct arena arena;
	struct hash_table owners;   /* by space and address */
	struct hash_table networks; /* by VLAN and vport */
	struct hash_table services; /* by "tcp 443" */
	struct hash_table searched; /* the names and addresses whose vports have been read */
	struct db *db;
};

/* Frees the names that were read. */
void naming_close(struct naming *naming);
#define _cleanup_naming_ _cleanup_(naming_close)

/* Sets naming->space for a vport's packets on a VLAN. Returns their network, or NULL. */
const char *naming_network(struct naming *naming, const char *vport, json_int_t vlan);

/* Returns the vport, of any host, that alone has the address. NULL: there is none. */
const char *naming_address(struct naming *naming, const char *address);

/* Returns the name of a service that has exactly this one port for the protocol ("tcp"), or NULL.
 * The policy's services take precedence over built-in ones. */
const char *naming_port(struct naming *naming, const char *protocol, json_int_t port);

/* Returns the names for the tuple of a packet at `vport`, on a VLAN. Without a vport (NULL), the
 * addresses are those of the default space. The strings last until naming_close(). */
struct flow_names naming_tuple(struct naming *naming, const char *vport, uint16_t vlan,
			       const struct flow_tuple *tuple);

/* Calls `each` for the selected vports, this host's first. Stops at a nonzero result and
 * returns it. Returns the errors of <db.h>, too. */
int naming_each_selected(const char *instance, const struct vport_selection *selection,
			 int (*each)(const struct vport_spec *spec, void *data), void *data);

/* Parses a service as a rule has it: "https", "tcp 5432", or a name of the active policy. A number
 * alone is a TCP port. *service is a policy whose rule SERVICE_RULE has that service. Returns 0,
 * -ENOMEM, or -EINVAL by fail(). */
int naming_service(const char *instance, const char *text, struct policy **service);
/* Likewise, with the names of the policy whose text is `before`. That may be NULL. */
int naming_service_in(const char *before, const char *text, struct policy **service);
#define SERVICE_TIER "service-asked"
#define SERVICE_RULE policy_rule_id(SERVICE_TIER, "it")

#endif
