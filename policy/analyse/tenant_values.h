/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_TENANT_VALUES_H
#define POLICY_TENANT_VALUES_H

/* Finds the selectors that depend on a value which a tenant can set, such as a tag, on a platform
 * that dfw-follow(8) imports vports from. */

#include "policy/language/model.h"

/* The follower of Proxmox VE defines this empty group if it was given addresses=all. */
#define PVE_TRUSTED_ADDRESSES "pve-trusted-addresses"

/* Marks a guest of Proxmox VE that is held to the addresses that the IPAM has assigned to it. */
#define PVE_IPAM_TAG "dfw-ipam"

struct tenant_values;

/* Detects the platforms from the vports' tags. Returns NULL if there are no tenants: neither those
 * of a platform, nor a confined tier. */
struct tenant_values *tenant_values_new(struct arena *arena, const struct policy *policy,
					const struct policy_vport *vports, size_t nr_vports);

/* Describes the first value in the operands or their groups that a tenant chooses, with a remedy.
 * Returns NULL if there is none. */
const char *tenant_value_in(struct tenant_values *values, const struct operand_list *operands);

/* Likewise for the n-th tag of the rule's `same` and `different`. */
const char *tenant_value_of_key(const struct tenant_values *values, const struct rule *rule,
				size_t n);

/* Whether the rule identifies a peer by its address, while some tenant can take any address. */
bool tenant_can_forge_peer(const struct tenant_values *values, const struct rule *rule);

#endif
