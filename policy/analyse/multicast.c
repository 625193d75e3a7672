// SPDX-License-Identifier: GPL-2.0
/* Finds the rules for multicast protocols that lack the multicast addresses. At the receiver, `any`
 * and groups of vports stand only for the VM's own addresses. */
#include "policy/analyse/multicast.h"
#include "common/base/addr.h"
#include "common/base/util.h"
#include "policy/policy.h"

enum { NR_IP_VERSIONS = 2, MAX_DESTINATIONS = 2 };

static const struct multicast_protocol {
	const char *name;
	uint32_t value; /* as in struct traffic */
	const char *destinations[NR_IP_VERSIONS][MAX_DESTINATIONS];
} multicast_protocols[] = {
	{"mDNS", DFW_L4_UDP + 5353, {{"224.0.0.251"}, {"ff02::fb"}}},
	{"LLMNR", DFW_L4_UDP + 5355, {{"224.0.0.252"}, {"ff02::1:3"}}},
	{"PTP", DFW_L4_UDP + 319, {{"224.0.1.129"}, {"ff0e::181"}}},
	{"RIP", DFW_L4_UDP + 520, {{"224.0.0.9"}}},
	{"RIPng", DFW_L4_UDP + 521, {{NULL}, {"ff02::9"}}},
	{"Babel", DFW_L4_UDP + 6696, {{"224.0.0.111"}, {"ff02::1:6"}}},
	{"OSPF", DFW_L4_OTHER + 89, {{"224.0.0.5", "224.0.0.6"}, {"ff02::5", "ff02::6"}}},
	{"VRRP", DFW_L4_OTHER + 112, {{"224.0.0.18"}, {"ff02::12"}}},
};

static bool allows_inbound(const struct rule *rule)
{
	return rule->action == DFW_ACTION_ALLOW && !rule->disabled && rule->direction != RULE_OUT;
}

/* Whether the rule is written for the protocol, and does not merely have it in a wide range. */
static bool is_rule_for(const struct rule *rule, const struct multicast_protocol *protocol)
{
	if (!allows_inbound(rule) || !rule->traffic ||
	    strstr(string_or(rule->comment, ""), "unicast"))
		return false;
	list_for_each (range, &rule->traffic->values)
		if (range->low <= protocol->value && protocol->value <= range->high)
			return range->high - range->low <= 1;
	return false;
}

/* Whether the operands name the address literally. `groups` is from policy_groups_of(). */
static bool lists_address(const struct operand_list *operands, const struct dfw_addr *address,
			  const bool *groups)
{
	bool listed = false;

	list_for_each (operand, operands) {
		bool has = operand->kind == OPERAND_GROUP && groups[operand->group->index];
		struct model_prefix prefix;

		for (size_t n = 0; !has && operand_prefix(operand, n, &prefix); n++)
			has = prefix_has(&prefix.address, prefix.bits, address);
		if (has && operand->negated)
			return false;
		listed |= has;
	}
	return listed;
}

static bool some_rule_admits(const struct policy *policy, uint32_t value, const char *destination)
{
	struct policy_prefix host = {.bits = DFW_ADDR_BITS};
	_cleanup_free_ bool *groups = NULL;

	addr_parse(destination, &host.address);
	groups = policy_groups_of(policy,
				  &(struct group_query){.prefixes = &host, .nr_prefixes = 1});
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];
		const struct traffic *traffic = rule->traffic;
		const bool has_value =
			!traffic || traffic->any || range_list_has(&traffic->values, value);

		if (has_value && allows_inbound(rule) &&
		    lists_address(&rule->to, &host.address, groups))
			return true;
	}
	return false;
}

/* Returns the destinations that no rule admits, or NULL if the protocol works in one IP version. */
static const char *missing_destinations(struct arena *arena, const struct policy *policy,
					const struct multicast_protocol *protocol)
{
	const char *missing = NULL;

	for (int version = 0; version < NR_IP_VERSIONS; version++) {
		const char *const *destinations = protocol->destinations[version];
		bool works = destinations[0] != NULL;

		for (int i = 0; i < MAX_DESTINATIONS && destinations[i]; i++) {
			if (some_rule_admits(policy, protocol->value, destinations[i]))
				continue;
			works = false;
			if (missing)
				missing = arena_printf(arena, "%s, %s", missing, destinations[i]);
			else
				missing = destinations[i];
		}
		if (works)
			return NULL;
	}
	return missing;
}

struct multicast_gaps multicast_gaps(struct arena *arena, const struct policy *policy)
{
	struct multicast_gaps gaps = {};

	for (size_t k = 0; k < ARRAY_SIZE(multicast_protocols); k++) {
		const struct multicast_protocol *protocol = &multicast_protocols[k];
		const char *missing = NULL;

		for (size_t i = 0; i < policy->nr_rules; i++) {
			if (!is_rule_for(policy->rules[i], protocol))
				continue;
			if (!missing)
				missing = missing_destinations(arena, policy, protocol);
			if (!missing)
				break;
			*list_push(arena, &gaps) =
				(struct multicast_gap){policy->rules[i], protocol->name, missing};
		}
	}
	return gaps;
}
