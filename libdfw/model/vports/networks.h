/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NETWORKS_H
#define DFW_NETWORKS_H

/* A network is named NAME or SPACE/NAME. The part before the slash, or else the whole name, is its
 * address space ("space"): as in a VRF, IP addresses need to be unique only within it. Vports
 * without a network are in the space "default". Each network of the space "local" is a space of its
 * own on each host. See "Networks" in docs/dev/design.md. */

#include <jansson.h>

#include "policy/policy.h"

#define NETWORK_LOCAL "local"
#define NETWORK_TEXT                                                                           \
	"a network is NAME, SPACE/NAME or VLAN=NAME, of at most 77 letters, digits, '_', '-' " \
	"and ':'"

/* The most spaces of a vport: that of its untagged packets, and one for each VLAN. */
#define VPORT_SPACES (1 + DFW_VPORT_NETWORKS)

/* Parses "NAME" or "VLAN=NAME". Returns 0 or -EINVAL. */
int network_parse(const char *text, struct policy_network *network);
/* Returns the text that network_parse() reads. NULL: the network is invalid, or no memory. */
json_t *network_json(const struct policy_network *network);

/* Returns the id of a valid network's address space. `host` names the vport's host, which matters
 * for "local" networks; NULL means this host. */
uint64_t network_space(const char *name, const char *host);
/* Returns a vport's table from VLAN to address space. `host` is as for network_space(). */
struct dfw_vport_spaces networks_by_vlan(const struct policy_network *networks, size_t nr,
					 const char *host);
/* Returns the name of the network of a VLAN's packets, or NULL. 0 stands for untagged ones. */
const char *network_of_vlan(const struct policy_network *networks, size_t nr, uint16_t vlan);

#endif
