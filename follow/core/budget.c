// SPDX-License-Identifier: GPL-2.0
/*
 * Shares dfw's limits among the objects. The lightest objects come first, and one that does not fit
 * gets its fallback. So the objects that cause a shortage bear it. Only the objects decide that,
 * so all hosts decide alike.
 */
#include "addr.h"
#include "api/model/group_members.h"
#include "loop.h"
#include "policy/language/model.h"

enum resource { BYTES, RULES, PREFIXES, MEMBERS, RESOURCES };

/* An eighth of each limit is left for the operator. A text is shorter than its JSON. */
static const struct {
	json_int_t budget;
	const char *unit;
} resources[RESOURCES] = {
	[BYTES] = {POLICY_MAX_BYTES - POLICY_MAX_BYTES / 8, "bytes"},
	[RULES] = {DFW_MAX_RULES - DFW_MAX_RULES / 8, "rules"},
	[PREFIXES] = {MODEL_MAX_RANGE_PREFIXES - MODEL_MAX_RANGE_PREFIXES / 8,
		      "prefixes in ranges of addresses"},
	[MEMBERS] = {GROUP_MEMBERS_MAX - GROUP_MEMBERS_MAX / 8, "members of groups"},
};

#define WHOLE	   (1 << 20)	  /* the weight of an object that takes a whole budget */
#define NEGLIGIBLE (WHOLE / 1024) /* a lighter object is no cause of a refusal by dfwd */

/* ---- Costs ----------------------------------------------------------------------------------- */

static json_int_t count_range_prefixes(json_t *value)
{
	const char *address = json_text(value, "address"), *key;
	struct addr_range range;
	struct dfw_addr prefix;
	json_int_t nr = 0;
	uint32_t bits;
	json_t *part;
	size_t i;

	if (address && strchr(address, '-') && !addr_range_parse(address, &range))
		while (addr_range_next(&range, &prefix, &bits))
			nr++;
	json_array_foreach (value, i, part)
		nr += count_range_prefixes(part);
	json_object_foreach (value, key, part)
		nr += count_range_prefixes(part);
	return nr;
}

static json_t *cost_of(json_t *value, size_t rules)
{
	return json_pack("[I, I, I]", (json_int_t)json_dumpb(value, NULL, 0, JSON_COMPACT) + 1,
			 (json_int_t)rules, count_range_prefixes(value));
}

json_t *follow_costs(const json_t *policy)
{
	json_t *costs = json_object(), *tiers = json_object_get(policy, "tiers"), *list, *one;
	size_t i, rules = 0;
	const char *kind;
	char key[96];

	json_array_foreach (tiers, i, one)
		rules += json_array_size(json_object_get(one, "rules"));
	json_object_set_new(costs, "", cost_of(tiers, rules));
	json_object_foreach ((json_t *)policy, kind, list)
		json_array_foreach (list == tiers ? NULL : list, i, one) {
			snprintf(key, sizeof(key), "%s %s", kind, json_text_or(one, "name", ""));
			json_object_set_new(costs, key, cost_of(one, 0));
		}
	return costs;
}

json_t *follow_all_members(const struct follow *follow)
{
	json_t *wanted = json_object(), *record;
	const char *name;

	json_object_foreach (follow->objects, name, record)
		json_object_update(wanted,
				   json_object_get(json_object_get(record, "given"), "members"));
	return wanted;
}

struct sharing {
	json_t *users;	 /* a definition's key: the number of objects that have it */
	json_t *paid;	 /* a definition's key: true */
	json_t *members; /* see follow_all_members() */
	json_int_t left[RESOURCES];
};

/* Adds up the parts that are not yet paid for. With `shares`, each definition is divided among its
 * users. */
static void sum_costs(const struct sharing *all, json_t *costs, bool shares,
		      json_int_t sum[RESOURCES])
{
	const char *key;
	json_t *cost;

	memset(sum, 0, RESOURCES * sizeof(*sum));
	json_object_foreach (costs, key, cost) {
		const json_int_t users = shares && *key ? json_number(all->users, key) : 1;

		if (json_object_get(all->paid, key))
			continue;
		for (size_t i = 0; i < MEMBERS; i++)
			sum[i] += json_integer_value(json_array_get(cost, i)) / users;
		if (strncmp(key, "groups ", 7) == 0)
			sum[MEMBERS] += (json_int_t)json_array_size(
						json_object_get(all->members, key + 7)) /
					users;
	}
}

static void pay_costs(struct sharing *all, json_t *costs)
{
	json_int_t sum[RESOURCES];
	const char *key;
	json_t *cost;

	sum_costs(all, costs, false, sum);
	for (size_t i = 0; i < RESOURCES; i++)
		all->left[i] -= sum[i];
	json_object_foreach (costs, key, cost)
		if (*key)
			json_object_set(all->paid, key, json_true());
}

/* ---- Admission ------------------------------------------------------------------------------- */

struct claim {
	const char *name;
	json_t *record;
	json_int_t weight; /* its largest share of a budget */
	enum resource scarcest;
};

static int lightest_claim_first(const void *left, const void *right)
{
	const struct claim *a = left, *b = right;

	return (a->weight > b->weight) - (a->weight < b->weight) ?: strcmp(a->name, b->name);
}

static struct claim weigh_object(const struct sharing *all, const char *name, json_t *record)
{
	struct claim claim = {.name = name, .record = record};
	json_int_t sum[RESOURCES];

	sum_costs(all, json_object_get(record, "costs"), true, sum);
	for (enum resource i = 0; i < RESOURCES; i++)
		if (sum[i] * WHOLE / resources[i].budget > claim.weight) {
			claim.weight = sum[i] * WHOLE / resources[i].budget;
			claim.scarcest = i;
		}
	return claim;
}

/* Returns the resource that the object lacks, or else RESOURCES after it has paid. */
static enum resource admit_object(struct sharing *all, const struct claim *claim)
{
	json_t *costs = json_object_get(claim->record, "costs");
	const json_t *reserved = json_object_get(json_object_get(claim->record, "reserved"), "");
	json_int_t sum[RESOURCES];

	if (claim->weight > WHOLE / 2)
		return claim->scarcest;
	sum_costs(all, costs, false, sum);
	for (enum resource i = 0; i < RESOURCES; i++)
		if (sum[i] > all->left[i] + json_integer_value(json_array_get(reserved, i)))
			return i;
	for (size_t i = 0; i < RESOURCES; i++)
		all->left[i] += json_integer_value(json_array_get(reserved, i));
	pay_costs(all, costs);
	return RESOURCES;
}

/* Lists the objects that can be denied. The others pay, and so does each fallback. */
static size_t list_deniable(const struct follow *follow, struct sharing *all, struct claim *claims)
{
	json_t *record, *cost;
	const char *name, *key;
	size_t nr = 0;

	json_object_foreach (follow->objects, name, record) {
		json_object_del(record, "denial");
		json_object_foreach (json_object_get(record, "costs"), key, cost)
			json_object_set_new(all->users, key,
					    json_integer(json_number(all->users, key) + 1));
		pay_costs(all,
			  json_object_get(record, "reserved") ?: json_object_get(record, "costs"));
	}
	json_object_foreach (follow->objects, name, record)
		if (json_object_get(record, "reserved"))
			claims[nr++] = weigh_object(all, name, record);
	qsort(claims, nr, sizeof(*claims), lightest_claim_first);
	return nr;
}

size_t follow_share_limits(struct follow *follow)
{
	_cleanup_json_ json_t *users = must_have(json_object()), *paid = must_have(json_object());
	_cleanup_json_ json_t *members = follow_all_members(follow);
	_cleanup_free_ struct claim *claims =
		must_have(calloc(json_object_size(follow->objects) + 1, sizeof(*claims)));
	struct sharing all = {.users = users, .paid = paid, .members = members};
	size_t nr, suspects = 0;

	for (size_t i = 0; i < RESOURCES; i++)
		all.left[i] = resources[i].budget;
	nr = list_deniable(follow, &all, claims);
	follow->tiers.scarce = false;
	for (size_t i = 0; i < nr; i++) {
		const enum resource lack = admit_object(&all, &claims[i]);

		if (lack == RESOURCES)
			continue;
		follow->tiers.scarce |= lack == MEMBERS;
		json_object_set_new(
			claims[i].record, "denial",
			must_have(json_sprintf("it is denied, since it takes too many %s: all "
					       "objects may have %lld, and one may have half",
					       resources[lack].unit, resources[lack].budget)));
	}
	for (; nr && claims[nr - 1].weight >= NEGLIGIBLE; nr--)
		if (!json_object_get(claims[nr - 1].record, "denial") &&
		    suspects++ < follow->tiers.denials)
			json_object_set_new(
				claims[nr - 1].record, "denial",
				must_have(json_string("it is denied, since it is among the largest "
						      "objects of a policy that dfwd refuses")));
	return suspects;
}

bool follow_members_are_scarce(const struct follow *follow)
{
	_cleanup_json_ json_t *members = follow_all_members(follow);
	json_int_t nr = 0;
	const char *name;
	json_t *list;

	json_object_foreach (members, name, list)
		nr += (json_int_t)json_array_size(list);
	return follow->tiers.scarce || nr > resources[MEMBERS].budget / 2;
}
