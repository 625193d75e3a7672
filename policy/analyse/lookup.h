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

#endif
