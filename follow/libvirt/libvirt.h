/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_LIBVIRT_H
#define DFW_FOLLOW_LIBVIRT_H

/* Converts the XML of a libvirt domain into a struct follow_object, which lists the vports that it
 * needs. */

#include "follow/core/files.h"

/* What all domains of a host have in common. */
struct libvirt_host {
	const char *profile; /* the vport profile for NICs whose metadata specifies none */
	/* Isolated and NAT networks, whose addresses are local to this host. These sorted maps give
	 * dfw's name for each, by its libvirt name and by its bridge. */
	struct string_map local_by_name;
	struct string_map local_by_bridge;
};

/* Adds a network to the host, if it is isolated or behind NAT. */
void libvirt_network(struct arena *arena, struct libvirt_host *host, const char *xml);

/* Returns the object of a domain, or NULL if it cannot be read. `live` is the XML of the running
 * domain, and `defined` that of its next start; either may be NULL. */
struct follow_object *libvirt_domain(struct arena *arena, const struct libvirt_host *host,
				     const char *live, const char *defined);
/* Whether the domain's metadata has enforce="no", so that it gets no vports. */
bool libvirt_domain_is_exempt(const char *xml);

#endif
