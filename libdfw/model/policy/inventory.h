/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_INVENTORY_H
#define DFW_INVENTORY_H

/* The inventory is all that the compiler needs beside a policy: the vports of all hosts, and the
 * members that groups got at run time. dfwd and the analysis of policies list the vports by the
 * same functions, so that they agree on each address.
 *
 * An address is ambiguous if it belongs to no single running VM. Rules that allow a group then do
 * not match it, and rules that deny a group do. */

#include <jansson.h>

#include "libdfw/model/policy/group_members.h"
#include "common/base/hash_table.h"
#include "libdfw/model/vports/remote_list.h"
#include "libdfw/model/vports/vm.h"

struct machine;

/* Whether the vport has an address in 240.0.0.0/4. */
bool vport_has_reserved(const struct policy_vport *vport);

/* A list of vports whose name and address conflicts are resolved. */
struct listing {
	/* one allocation, which also holds their prefixes and the ambiguous addresses */
	struct policy_vport *vports;
	/* the conflict state of each of `vports`, except the placeholders for ambiguous addresses
	 * at their end */
	struct candidate *candidates;
	size_t nr_candidates;
	size_t nr;
};

/* Frees the contents. This is safe on a zero-initialised struct. */
void listing_free(struct listing *listing);

/* Lists the vports of a policy: the `nr_specs` of this host, then those of other hosts, the
 * machines outside, and last a vport for each ambiguous address or prefix (claims.h). A vport keeps
 * a prefix only if no other vport overlaps it. The listing points into the specs and into `remote`.
 * Returns 0 or -ENOMEM. Call listing_free() in both cases. */
int inventory_list(struct listing *listing, const struct policy *policy,
		   const struct vport_spec *const *specs, size_t nr_specs,
		   struct remote_vports *remote);

/* The vports and members for analysing a policy. Stopped VMs count as running, since the policy
 * must also be right once they start. */
struct inventory {
	struct policy_vport *vports; /* those marked as local get rule sets; at first, all */
	size_t nr;
	bool is_offline; /* the vports come from a file, and nothing else is known */
	bool any_stopped;
	bool as_is; /* treat the addresses of stopped VMs as ambiguous, as dfwd does */
	struct group_members members;
	json_t *management; /* the addresses of POLICY_MANAGEMENT: an array of strings, or NULL */
	struct string_map modes;  /* of the vports whose profile does not decide that; in `arena` */
	size_t nr_with_ambiguous; /* the length of `vports` with the placeholders at its end */
	struct listing unresolved; /* in `arena` */
	struct arena arena;
};

/* Returns the vports for the answer to the request "inventory": base64 of a message of
 * common/encoding/codec.h, in the arena. As JSON objects they would take longer to read than to
 * analyse. */
const char *inventory_pack(struct arena *arena, const struct vport_spec *const *specs,
			   size_t nr_specs, const struct remote_vports *remote);
/* Reads dfwd's answer to the request "inventory". The caller adds the `members`.
 * Returns 0 or a negative errno. Call inventory_free() in both cases. */
int inventory_read(struct inventory *inventory, const json_t *answer);
/* Begins an inventory of at most `nr` vports that no daemon knows. Call inventory_free(). */
void inventory_reserve(struct inventory *inventory, size_t nr);
/* Adds a copy of what the analyses need of the spec, which is a small part of it. */
void inventory_add(struct inventory *inventory, const struct vport_spec *spec);
/* Likewise for a machine outside. */
void inventory_add_machine(struct inventory *inventory, const struct machine *machine);
/* Resolves the conflicts among the added vports. Returns 0 or -ENOMEM. */
int inventory_complete(struct inventory *inventory);
/* Frees the contents. This is safe on a zero-initialised struct. */
void inventory_free(struct inventory *inventory);
#define _cleanup_inventory_ _cleanup_(inventory_free)

/* Tells to which VM the vport with this index belongs. The texts are in the arena. */
struct vm_nic inventory_nic(struct arena *arena, const struct inventory *inventory, size_t i);

/* Lists the vports to compile this policy for: those of the inventory in their order, and then
 * placeholders for the ambiguous addresses. Conflicts are resolved again if the policy
 * reserves names, tags or addresses. The caller frees *vports. Returns 0 or -ENOMEM. */
int inventory_for(const struct inventory *inventory, const struct policy *policy,
		  struct policy_vport **vports, size_t *nr);

/* Gives a listed vport the tags that it would have after the changes, in the arena. A NULL value
 * removes a tag, and the last change of a key applies. */
void inventory_change_tags(struct arena *arena, struct policy_vport *vport,
			   const struct string_map *changes);

#endif
