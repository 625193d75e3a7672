/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NAMING_H
#define DFW_NAMING_H

/* Names of VMs and services, for addresses and ports. They come from the state directory, so no
 * daemon is needed. */

#include <jansson.h>

#include "api/model/vport.h"
#include "api/pins/flow_records.h"
#include "hash_table.h"
#include "json_index.h"
#include "operation.h"

/* The files of all hosts' vports. A vport is parsed only when a search needs it. */
struct vport_files {
	struct json_index own, remote;
	json_t *changes; /* see remote_file_index(); NULL: the files are not read yet */
};

/* Set `instance` and zero the rest. Each name is read at its first use. */
struct naming {
	const char *instance;
	uint64_t space; /* where naming_address() looks; 0: in the default space */
	struct arena arena;
	struct hash_table owners;   /* by space and address */
	struct hash_table networks; /* by VLAN and vport */
	struct hash_table services; /* by "tcp 443" */
	struct vport_files files;
};

/* Frees the names that were read. */
void naming_close(struct naming *naming);
#define _cleanup_naming_ _cleanup_(naming_close)

/* Sets naming->space for a vport's packets on a VLAN. Returns their network, or NULL. */
const char *naming_network(struct naming *naming, const char *vport, json_int_t vlan);

/* Returns the vport, of any host, that alone has the address. NULL: there is none. */
const char *naming_address(struct naming *naming, const char *address);

/* Returns the service whose only port of the protocol ("tcp") is `port`, so that the name hides
 * nothing. The policy's services come before the built-in ones. NULL: there is none. */
const char *naming_port(struct naming *naming, const char *protocol, json_int_t port);

/* Returns the names for the tuple of a packet at `vport`, on a VLAN. Without a vport (NULL), the
 * addresses are those of the default space. The strings last until naming_close(). */
struct flow_names naming_tuple(struct naming *naming, const char *vport, uint16_t vlan,
			       const struct flow_tuple *tuple);

/* Calls `each` for the vports of all hosts, this host's first. Stops at a nonzero result and
 * returns it. Returns the errors of state_json(), too. */
int naming_each_vport(const char *instance, int (*each)(const struct vport_spec *spec, void *data),
		      void *data);

/* Like naming_each_vport(), but may skip the vports that lack `word` as their name or as a tag's
 * value. With NULL it skips none. */
int naming_each_with(const char *instance, const char *word,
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
