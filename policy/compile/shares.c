// SPDX-License-Identifier: GPL-2.0
/* Divides the limits of a policy among its tenants, and decides what each one pays for.
 *
 * At worst, a rule set has a row, a bitmap of the matching rules, for each class. */
#include <inttypes.h>

#include <dfw/maps.h>

#include "policy/compile/compile.h"
#include "policy/followed.h"
#include "policy/language/wildcards.h"
#include "common/base/util.h"

#define KI (1ULL << 10)
#define MI (1ULL << 20)

#define MAX_ROWS    (4 * MI) /* the most rows that one tier adds to a host's rule sets */
#define MIN_CLASSES (4 * KI)

#define MIN_ASSURED_CLASSES 64
#define FEW_VPORTS	    64 /* fewer vports give no larger share */
/* The most that a class adds to a rule set: a row in each dimension of addresses, and a quarter
 * more as spare capacity. */
#define CLASS_BYTES (DFW_DIM_L4 * sizeof(struct dfw_row_ref) * 5 / 4)

/* For each resource: its name, its unit, its limit, and one tenant's share. An object of a platform
 * may have more text and members than a tier, since it is also charged for the provider's address
 * sets that it uses, and for the addresses of all pods that it selects. */
const struct quota_limit quota_limits[QUOTA_RESOURCES] = {
	[QUOTA_TEXT_BYTES] = {"text-bytes", "bytes of policy text", POLICY_MAX_BYTES, MI,
			      .platform_share = 4 * MI, .pooled = true},
	[QUOTA_RANGE_PREFIXES] = {"range-prefixes", "prefixes in ranges of addresses",
				  MODEL_MAX_RANGE_PREFIXES, 96 * KI, .pooled = true},
	[QUOTA_MEMBERS] = {"members", "added members of groups", GROUP_MEMBERS_MAX, 32 * KI,
			   .platform_share = 512 * KI, .pooled = true},
	[QUOTA_RULES] = {"rules", "rules in one direction", DFW_MAX_RULES, 16 * KI},
	/* Half of the datapath's capacity, since the old and the new policy coexist in a change. */
	[QUOTA_RULE_SETS] = {"rule-sets", "different rule sets", DFW_MAX_RULESETS / 2, 2 * KI},
	[QUOTA_ENTRIES] = {"entries", "entries for addresses and ports", 16 * MI, 512 * KI,
			   .pooled = true},
	[QUOTA_CLASSES] = {"classes", "classes of addresses and ports", MI, 32 * KI,
			   .pooled = true},
	[QUOTA_FIELD_CLASSES] = {"field-classes", "combinations of vlan and dscp",
				 DFW_MAX_FIELD_CLASSES, 4 * KI},
	[QUOTA_TABLE_BYTES] = {"table-bytes", "bytes of compiled rules", 512 * MI, 32 * MI,
			       .pooled = true},
	[QUOTA_COMPILE_STEPS] = {"compile-steps", "steps of the compiler", 4096 * MI, 128 * MI,
				 .pooled = true},
	[QUOTA_NAME_MATCHES] = {"name-matches", "names and patterns that cover one name",
				DFW_NAME_MATCHES, DFW_NAME_MATCHES / 2},
	[QUOTA_NAME_STEPS] = {"name-steps", "steps to match the wildcards of one name",
			      WILDCARD_MAX_STEPS, WILDCARD_MAX_STEPS / 2},
	/* In a cluster, all tags of a vport must fit into about 750 bytes. */
	[QUOTA_TAG_BYTES] = {"tag-bytes", "bytes of its tags on one vport", 32 * KI, 384},
	/* Each timed rule may load a time zone, whenever the policy is read and once a minute. */
	[QUOTA_TIMED_RULES] = {"timed-rules", "rules with for, until or schedule", DFW_MAX_RULES,
			       256},
	/* Whenever a rule expires, every host compiles the whole policy. */
	[QUOTA_RULE_ENDS] = {"rule-ends", "different times within a minute at which rules end", 60,
			     8},
};

/* ---- Shares ---------------------------------------------------------------------------------- */

struct quota_amounts quota_whole_limits(void)
{
	struct quota_amounts limits;

	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
		limits.of[i] = quota_limits[i].limit;
	return limits;
}

static uint64_t platform_part(uint64_t limit)
{
	return limit / 4 * 3;
}

uint64_t quota_platform_pool(enum quota_resource resource)
{
	return platform_part(quota_limits[resource].limit);
}

struct quota_amounts quota_object_share(void)
{
	struct quota_amounts share;

	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
		share.of[i] = MAX(quota_limits[i].share, quota_limits[i].platform_share);
	return share;
}

/* Returns how many classes one tier may have. Each class adds a row to every rule set of a host,
 * and each vport may need two rule sets. So the share is halved whenever the number of vports
 * doubles, down to a minimum. */
static uint64_t affordable_classes(size_t nr_vports)
{
	uint64_t classes = quota_limits[QUOTA_CLASSES].share;

	while (classes > MIN_CLASSES && classes * DFW_DIRECTIONS * nr_vports > MAX_ROWS)
		classes /= 2;
	return classes;
}

/* Divides a pooled limit equally among the tenants' tiers, after setting aside the parts of the
 * operator and of any platform. Returns one tier's part. */
static uint64_t part_of_pool(const struct policy *policy, uint64_t limit)
{
	uint64_t pool = limit / 8 * 7;
	bool has_platform = false;
	size_t nr_tenants = 0;

	list_for_each (tier, &policy->tiers) {
		if (file_is_followed((*tier)->place.file))
			has_platform = true;
		else if (tier_is_tenant(*tier))
			nr_tenants++;
	}
	if (nr_tenants == 0)
		return limit;
	if (has_platform)
		pool -= platform_part(limit);
	return pool / nr_tenants;
}

struct quota_amounts quota_tier_share(const struct policy *policy, size_t nr_vports)
{
	struct quota_amounts share;

	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++) {
		share.of[i] = quota_limits[i].share;
		if (quota_limits[i].pooled)
			share.of[i] = MIN(share.of[i], part_of_pool(policy, quota_limits[i].limit));
	}
	share.of[QUOTA_CLASSES] = MIN(share.of[QUOTA_CLASSES], affordable_classes(nr_vports));
	return share;
}

/* Returns how many classes each tier is guaranteed. Tenants can influence which vports share a rule
 * set, so this assumes that none do. The result is a power of two, so that it seldom changes, and
 * tells a tenant little about the other tenants. */
uint64_t quota_assured_classes(const struct policy *policy, size_t nr_vports)
{
	const uint64_t nr_rulesets = DFW_DIRECTIONS * MAX(nr_vports, (size_t)FEW_VPORTS);
	const uint64_t bytes = part_of_pool(policy, MAX_CLASS_BYTES);
	uint64_t classes = quota_limits[QUOTA_CLASSES].share;

	while (classes > MIN_ASSURED_CLASSES && classes * nr_rulesets * CLASS_BYTES > bytes)
		classes /= 2;
	return classes;
}

enum quota_resource quota_excess(const struct quota_amounts *use,
				 const struct quota_amounts *allowed)
{
	enum quota_resource resource = 0;

	while (resource < QUOTA_RESOURCES && use->of[resource] <= allowed->of[resource])
		resource++;
	return resource;
}

const char *quota_excess_text(enum quota_resource resource, uint64_t allowed,
			      char text[QUOTA_TEXT_LEN])
{
	snprintf(text, QUOTA_TEXT_LEN, "more than %" PRIu64 " %s (limit %s)", allowed,
		 quota_limits[resource].unit, quota_limits[resource].name);
	return text;
}

/* ---- Uses ------------------------------------------------------------------------------------ */

bool quota_tier_pays(const struct policy *policy, const struct tier *tier, const char *name)
{
	return !tier || policy_tier_of_name(policy, name) == tier;
}

static uint64_t count_range_prefixes(const struct operand_list *operands)
{
	uint64_t nr = 0;

	list_for_each (operand, operands)
		if (operand->range)
			nr += operand->range->prefixes.nr;
	return nr;
}

struct quota_amounts quota_group_use(const struct group *group)
{
	struct quota_amounts use = {};

	use.of[QUOTA_RANGE_PREFIXES] =
		count_range_prefixes(&group->members) + count_range_prefixes(&group->exceptions);
	use.of[QUOTA_ENTRIES] = use.of[QUOTA_RANGE_PREFIXES];
	for (size_t i = 0; i < group_size(group); i++) {
		const struct operand *operand = group_operand(group, i);

		if (operand->kind == OPERAND_PREFIX && !operand->range)
			use.of[QUOTA_ENTRIES]++;
	}
	return use;
}

/* The parser expands each list of services into ranges of ports. */
static uint64_t count_port_ranges(const struct item_list *items)
{
	uint64_t nr = 0;

	list_for_each (item, items)
		if (item->kind == ITEM_SERVICE)
			nr += item->service->traffic.values.nr + item->service->traffic.sources.nr;
	return nr;
}

void quota_charge_model(struct compiler *compiler)
{
	const struct policy *policy = compiler->policy;
	const struct tier *tier = compiler->only_tier;
	struct meter *meter = &compiler->meter;
	size_t *nr_members = arena_new(&compiler->scratch, size_t, policy->groups.nr);
	struct wildcard_cost names;

	for (size_t i = 0; i < compiler->nr_members; i++)
		nr_members[compiler->members[i].group->index]++;
	list_for_each (group, &policy->groups) {
		if (!quota_tier_pays(policy, tier, (*group)->name))
			continue;
		meter_add(meter, QUOTA_RANGE_PREFIXES,
			  quota_group_use(*group).of[QUOTA_RANGE_PREFIXES]);
		meter_add(meter, QUOTA_MEMBERS, nr_members[(*group)->index]);
	}
	list_for_each (service, &policy->services)
		if (!(*service)->built_in && quota_tier_pays(policy, tier, (*service)->name))
			meter_add(meter, QUOTA_ENTRIES, count_port_ranges(&(*service)->items));
	for (size_t i = 0; i < compiler->nr_rules; i++) {
		const struct rule *rule = compiler->rules[i];

		meter_add(meter, QUOTA_RANGE_PREFIXES,
			  count_range_prefixes(&rule->from) + count_range_prefixes(&rule->to));
		/* A rule with a single service shares its ranges. */
		if (rule->services.nr > 1)
			meter_add(meter, QUOTA_ENTRIES, count_port_ranges(&rule->services));
	}
	names = wildcards_cost(&compiler->scratch, compiler->rules, compiler->nr_rules);
	meter_add(meter, QUOTA_NAME_MATCHES, names.matches);
	meter_add(meter, QUOTA_NAME_STEPS, names.steps);
}
