/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_REMOTE_LIST_H
#define DFW_REMOTE_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <jansson.h>

#include <dfw/vport.h>

#include "policy/policy.h"

struct vport_spec;

#define REMOTE_HOST_LEN 64

/* Another host's vport, with the fields that the policy's groups need. */
struct remote_vport {
	char name[DFW_VPORT_NAME_LEN];
	char host[REMOTE_HOST_LEN];
	uint8_t uuid[16];
	char share[DFW_VPORT_NAME_LEN];
	char *profile;		 /* owned */
	bool ended;		 /* its last owner has removed it; `host` does not know yet */
	struct policy_tag *tags; /* owned, with their strings */
	size_t nr_tags;
	struct dfw_addr *addresses; /* owned; the learned ones last */
	size_t nr_addresses;
	size_t nr_learned;
	struct policy_prefix *prefixes; /* owned */
	size_t nr_prefixes;
	struct dfw_addr *own; /* owned; addresses unique to it, see remote_vports_append */
	size_t nr_own;
};

/* The last list from dfwsyncd. It is saved in remote-vports.json, so that groups keep their meaning
 * while dfwsyncd is down. */
struct remote_vports {
	struct remote_vport *list;
	size_t nr;
	json_t *json; /* the source of the list */
};

/* Reads the file. Errors are logged. */
int remote_vports_restore(struct remote_vports *remote, const char *state_dir);
/* Frees the list's contents. The file stays. */
void remote_vports_free(struct remote_vports *remote);
/* Writes the file. */
void remote_vports_save(const struct remote_vports *remote, const char *state_dir);
/* Builds the list from dfwsyncd's JSON. Errors are logged. */
int remote_vports_read(json_t *json, struct remote_vports *remote);

/* Appends the remote vports to the *nr local ones; `vports` needs space for remote.nr more. Omits a
 * vport whose name or given address a local vport has. If the conflicting address is learned or
 * shared, omits only that address. */
int remote_vports_append(struct remote_vports *remote, struct policy_vport *vports, size_t *nr);

/* Returns the remote vport that was given the address, or NULL. Skips the vport `uuid`, which may
 * be moving here. */
const struct remote_vport *remote_vports_owner(const struct remote_vports *remote,
					       const struct dfw_addr *address,
					       const uint8_t uuid[16]);

/* Returns -EEXIST (logged) if a remote vport has the name. */
int remote_vports_conflict(const struct remote_vports *remote, const struct vport_spec *spec);

/* Returns the description of the remote vport whose `key`, "name" or "uuid", has the value; or
 * NULL. The list owns it. */
json_t *remote_vports_entry(const struct remote_vports *remote, const char *key, const char *value);

#endif
