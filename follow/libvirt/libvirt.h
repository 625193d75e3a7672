/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FOLLOW_LIBVIRT_H
#define DFW_FOLLOW_LIBVIRT_H

#include <jansson.h>

/* Adds the names of a network to `local`, {"network NAME" and "bridge NAME": its name for dfw}, if
 * the XML describes one whose addresses count only on this host. */
void libvirt_network(const json_t *xml, json_t *local);

/* Returns the object (follow.h) of a domain, or NULL if no XML can be read. `live` is the XML of
 * the running domain, and `defined` that of its next start; either may be NULL. */
json_t *libvirt_domain(const json_t *live, const json_t *defined, const json_t *local,
		       const char *profile);

#endif
