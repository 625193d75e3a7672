/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_LOOKUP_H
#define POLICY_LOOKUP_H

#include "policy/policy.h"

/* Index of the rule that decides (header.nr_rules: the default); `pass` is followed. */
uint32_t compiled_lookup(const struct compiled *compiled, const struct compiled_ruleset *ruleset,
			 const struct policy_packet *packet);

/* compiled_lookup() where the classes of the packet's addresses are known. */
uint32_t lookup_classes(const struct compiled *compiled, const struct compiled_ruleset *ruleset,
			const struct policy_packet *packet, uint32_t remote, uint32_t local);

/* Like compiled_lookup(), for a remote end that also has host names of the policy: see
 * policy_name_address(). They count as its server name, too. Rules for which `holds` returns false
 * are skipped. `needs_private`: see policy_name_needs_private(). */
uint32_t lookup_with_names(const struct compiled *compiled, const struct compiled_ruleset *ruleset,
			   const struct policy_packet *packet, const struct dfw_addr *names,
			   size_t nr_names, bool needs_private,
			   bool (*holds)(uint32_t id, void *data), void *data);

#endif
