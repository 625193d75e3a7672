// SPDX-License-Identifier: GPL-2.0
/* Finds the rules for multicast protocols that lack the multicast addresses. At the receiver, `any`
 * and groups of vports stand only for the VM's own addresses. */
#include "policy/analyse/multicast.h"
#include "common/base/addr.h"
#include "common/base/util.h"
#include "policy/policy.h"

enum { MAX_DESTINATIONS = 4 };

static const struct multicast_protocol {
	const char *name;
	uint32_t value; /* as in struct traffic */
	const char *destinations[MAX_DESTINATIONS];
} multicast_protocols[] = {
	{"mDNS", DFW_L4_UDP + 5353, {"224.0.0.251", "ff02::fb"}},
	{"LLMNR", DFW_L4_UDP + 5355, {"224.0.0.252", "ff02::1:3"}},
	{"PTP", DFW_L4_UDP + 319, {"224.0.1.129", "ff0e::181"}},
	{"RIP", DFW_L4_UDP + 520, {"224.0.0.9"}},
	{"RIPng", DFW_L4_UDP + 521, {"ff02::9"}},
	{"Babel", DFW_L4_UDP + 6696, {"224.0.0.111", "ff02::1:6"}},
	{"OSPF", DFW_L4_OTHER + 89, {"224.0.0.5", "224.0.0.6", "ff02::5", "ff02::6"}},
	{"VRRP", DFW_L4_OTHER + 112, {"224.0.0.18", "ff02::12"}},
};

const char *multicast_address_of(uint32_t value, size_t n)
{
	for (size_t i = 0; i < ARRAY_SIZE(multicast_protocols); i++)
		if (multicast_protocols[i].value == value && n < MAX_DESTINATIONS)
			return multicast_protocols[i].destinations[n];
	return NULL;
}

static bool allows_inbound(const struct rule *rule)
{
	return rule->action == DFW_ACTION_ALLOW && !rule->disabled && rule->direction != RULE_OUT;
}

/* Whether the rule is written for the protocol, and does not merely have it in a wide range. */
static bool is_rule_for(const struct rule *rule, const struct multicast_protocol *protocol)
{
	if (!allows_inbound(rule) || !rule->traffic)
		return false;
	list_for_each (range, &rule->traffic->values)
		if (range->low <= protocol->value && protocol->value <= range->high)
			return range->high - range->low <= 1;
	return false;
}

enum mention { UNMENTIONED, LISTED, EXCLUDED };

/* Says how a rule's destinations name the address. `groups` is from policy_groups_of(). */
static enum mention mention_of(const struct rule *rule, const struct dfw_addr *address,
			       const bool *groups)
{
	enum mention mention = UNMENTIONED;

	list_for_each (operand, &rule->to) {
		bool has = operand->kind == OPERAND_GROUP && groups[operand->group->index];
		struct model_prefix prefix;

		for (size_t n = 0; !has && operand_prefix(operand, n, &prefix); n++)
			has = prefix_has(&prefix.address, prefix.bits, address);
		if (has && operand->negated)
			return EXCLUDED;
		if (has)
			mention = LISTED;
	}
	return mention;
}

/* Whether the rule's sources are all addresses of another IP version than `address`. */
static bool is_for_other_version(const struct rule *rule, const struct dfw_addr *address)
{
	struct model_prefix prefix;

	list_for_each (operand, &rule->from)
		if (operand->negated || !operand_prefix(operand, 0, &prefix) ||
		    addr_is_v4(&prefix.address) == addr_is_v4(address))
			return false;
	return rule->from.nr > 0;
}

/* A multicast address of a protocol. */
struct destination {
	const char *text;
	struct policy_prefix host;
	bool *groups;  /* from policy_groups_of() */
	bool admitted; /* some rule lets the protocol's packets to it in */
};

static struct destination destination_of(struct arena *arena, const struct policy *policy,
					 uint32_t value, const char *text)
{
	struct destination to = {.text = text, .host.bits = DFW_ADDR_BITS};

	addr_parse(text, &to.host.address);
	to.groups = policy_groups_of(policy,
				     &(struct group_query){.prefixes = &to.host, .nr_prefixes = 1});
	arena_on_free(arena, free, to.groups);
	for (size_t i = 0; i < policy->nr_rules && !to.admitted; i++) {
		const struct rule *rule = policy->rules[i];
		const struct traffic *traffic = rule->traffic;
		const bool has_value =
			!traffic || traffic->any || range_list_has(&traffic->values, value);

		to.admitted = has_value && allows_inbound(rule) &&
			      mention_of(rule, &to.host.address, to.groups) == LISTED;
	}
	return to;
}

static bool lacks_destination(const struct rule *rule, const struct destination *to)
{
	return !to->admitted && !is_for_other_version(rule, &to->host.address) &&
	       mention_of(rule, &to->host.address, to->groups) != EXCLUDED;
}

/* Whether the policy admits the protocol's multicast, but not in the IP version of `to`. */
static bool uses_only_other_version(const struct destination all[MAX_DESTINATIONS],
				    const struct destination *to)
{
	bool uses_other = false;

	for (int n = 0; n < MAX_DESTINATIONS; n++) {
		if (!all[n].admitted)
			continue;
		if (addr_is_v4(&all[n].host.address) == addr_is_v4(&to->host.address))
			return false;
		uses_other = true;
	}
	return uses_other;
}

static void add_gaps(struct arena *arena, const struct policy *policy,
		     const struct multicast_protocol *protocol, struct multicast_gaps *gaps)
{
	struct destination all[MAX_DESTINATIONS] = {};

	for (size_t i = 0; i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];
		const char *missing = NULL;

		if (!is_rule_for(rule, protocol))
			continue;
		for (int n = 0; n < MAX_DESTINATIONS && protocol->destinations[n]; n++)
			if (!all[n].text)
				all[n] = destination_of(arena, policy, protocol->value,
							protocol->destinations[n]);
		for (int n = 0; n < MAX_DESTINATIONS && all[n].text; n++) {
			if (uses_only_other_version(all, &all[n]))
				continue;
			if (!lacks_destination(rule, &all[n]))
				continue;
			if (missing)
				missing = arena_printf(arena, "%s, %s", missing, all[n].text);
			else
				missing = all[n].text;
		}
		if (missing)
			*list_push(arena, gaps) =
				(struct multicast_gap){rule, protocol->name, missing};
	}
}

struct multicast_gaps multicast_gaps(struct arena *arena, const struct policy *policy)
{
	struct multicast_gaps gaps = {};

	for (size_t i = 0; i < ARRAY_SIZE(multicast_protocols); i++)
		add_gaps(arena, policy, &multicast_protocols[i], &gaps);
	return gaps;
}
