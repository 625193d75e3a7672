/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_LIBVIRT_H
#define DFW_FOLLOW_LIBVIRT_H

/* Converts the XML of a libvirt domain into a struct follow_object, which lists the vports that it
 * needs. */

#include "follow/core/files.h"

#define LIBVIRT_TAPS "vnet[0-9]*" /* the names that libvirt itself gives */

/* What all domains of a host have in common. */
struct libvirt_host {
	const char *profile;   /* the vport profile for NICs whose metadata specifies none */
	const char *rehearsal; /* the bridges and networks of a rehearsal, or NULL */
	/* Isolated and NAT networks, whose addresses are local to this host. These sorted maps give
	 * dfw's name for each, by its libvirt name and by its bridge. */
	struct string_map local_by_name;
	struct string_map local_by_bridge;
	struct string_list bridges; /* those of all networks */
	bool has_hook;		    /* dfw's hook holds a starting guest until it is filtered */
};

/* Adds a network to the host. */
void libvirt_network(struct arena *arena, struct libvirt_host *host, const char *xml);

/* Returns the object of a domain, or NULL if it cannot be read. `live` is the XML of the running
 * domain, and `defined` that of its next start; either may be NULL. */
struct follow_object *libvirt_domain(struct arena *arena, const struct libvirt_host *host,
				     const char *live, const char *defined);

/* The kinds of taps that a domain has among those which libvirt names. */
struct libvirt_taps {
	bool exempt; /* its metadata has enforce="no", so that they get no vports */
	bool routed; /* of type "ethernet", which libvirt puts on no bridge */
};

struct libvirt_taps libvirt_domain_taps(const char *xml);

#endif
