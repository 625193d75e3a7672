/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_RESOLVED_H
#define DFW_RESOLVED_H

/* The addresses that a VM has resolved, from its entries in `half_open`: see <dfw/name.h>. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <dfw/name.h>

struct resolved {
	struct dfw_addr address;
	char name[DFW_NAME_MAX]; /* the name that was asked for; "": its text is not kept */
	struct dfw_addr known[1 + DFW_LEGS]; /* the hashes of that name and of the policy's, or 0 */
	int64_t left_ms;		     /* until it expires */
	bool has_route;
	struct dfw_resolver_route route;
};

struct resolved_list {
	struct resolved *items; /* malloc'd; sorted by address, each pair once */
	size_t nr;
};

/* Finds the live addresses among the entries. `timeout_ns` is the profile's `other-replied`.
 * Returns 0 or -ENOMEM. */
int resolved_collect(const struct dfw_flow_entry *entries, size_t nr, uint64_t timeout_ns,
		     struct resolved_list *list);

/* Reads a vport's addresses from its pins. Returns 0 or a negative errno. */
int view_resolved(const char *instance, const char *vport, struct resolved_list *list);

/* Whether the address counts for a policy's `fqdn`, which `hash` stands for. */
bool resolved_is(const struct resolved *resolved, const char *fqdn, const struct dfw_addr *hash);

#endif
