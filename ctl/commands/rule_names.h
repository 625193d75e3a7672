/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_RULE_NAMES_H
#define DFWCTL_RULE_NAMES_H

/* Looks up rule names by stable id: first in the vport's rules in the kernel, then in the saved
 * policy of the flow's generation. Each saved policy is read only once, because one with thousands
 * of groups is slow to parse. */

#include <stdint.h>

struct rule_names;

/* NULL: no memory. */
struct rule_names *rule_names_new(const char *instance);
void rule_names_free(struct rule_names *names);

/* Selects the vport for later lookups. `vport` must stay valid until the next call. */
void rule_names_of(struct rule_names *names, const char *vport);

/* "tier/name", or "#" and the id in hex when nothing knows it. Valid until the next call. */
const char *rule_name(struct rule_names *names, uint32_t id, uint32_t generation);

#endif
