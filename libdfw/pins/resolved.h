/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RESOLVED_H
#define DFW_RESOLVED_H

/* The addresses that a VM has got in DNS answers. The datapath stores them in the vport's map
 * `notes`; see <dfw/name.h>. */

#include <stddef.h>
#include <stdint.h>

#include <dfw/note.h>
#include <dfw/vport.h>

struct resolved {
	struct dfw_addr address;
	char name[DFW_NAME_MAX]; /* the name that was asked for; "": its text is not kept */
	/* the hashes of that name, and of up to two names in the policy that cover it; unused ones
	 * are 0 */
	struct dfw_addr known[3];
	int64_t left_ms; /* time until the entry expires */
	bool has_route;
	struct dfw_resolver_route route;
};

struct resolved_list {
	struct resolved *items; /* malloc'd; sorted by address; one item per address and name */
	size_t nr;
};

/* Collects the unexpired addresses from a map `notes`, of which it reads at most `max_notes` about
 * names. They expire like flows in the state `other-replied` of `profile`. Returns 0 or a negative
 * errno. */
int resolved_read(int map, size_t max_notes, const struct dfw_profile *profile,
		  struct resolved_list *list);

/* Reads a vport's addresses from its pins. Returns 0 or a negative errno. */
int view_resolved(const char *instance, const char *vport, struct resolved_list *list);

/* Whether the address was resolved for a name that matches a rule's `fqdn`, whose hash is
 * `hash`. */
bool resolved_is(const struct resolved *resolved, const char *fqdn, const struct dfw_addr *hash);

#endif
