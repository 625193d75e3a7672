/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LEARN_PRIVILEGES_H
#define DFW_LOADER_LEARN_PRIVILEGES_H

/* Finds the privileged addresses, which give rights to whoever has them: the management addresses,
 * and those that a rule names singly in their favour, directly or through groups and their lists.
 * An allowance names an address in its favour, and so does a denial that excludes it. */

#include "loader/realise/realised.h"

enum privilege { PRIVILEGE_NONE, PRIVILEGE_OF_RULE, PRIVILEGE_OF_MANAGEMENT };

struct dfw_addr_list {
	LIST_OF(struct dfw_addr);
};

/* An index of the active policy, which is built when it is needed. */
struct privileges;

struct privileges *privileges_new(const struct realised *realised);
/* `privileges` may be NULL. */
void privileges_free(struct privileges *privileges);

/* Returns what the vport's VM would gain by the address. It gains nothing if it may use the address
 * anyway: within a prefix that it was given, or without guard-address. */
enum privilege privileges_find(struct privileges *privileges, const struct vport *vport,
			       const struct dfw_addr *address);
/* Returns up to `max` addresses by which the vport's VM would gain. The caller frees the items. */
struct dfw_addr_list privileges_list(struct privileges *privileges, const struct vport *vport,
				     size_t max);
/* Returns words such as "a management address". */
const char *privilege_text(enum privilege privilege);

#endif
