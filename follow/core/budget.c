// SPDX-License-Identifier: GPL-2.0
/* Divides dfw's capacity limits among the platform's objects (guests, namespaces and the like),
 * smallest first. An object that does not fit gets its fallback policy, which blocks its guests, so
 * a shortage hits only those that cause it. The result depends only on the objects, so all hosts
 * decide alike. */
#include <inttypes.h>

#include "addr.h"
#include "api/model/group_members.h"
#include "loop.h"
#include "policy/language/model.h"

/* An eighth of each limit is left for the operator. */
#define BUDGET(limit) ((limit) - (limit) / 8)

static const struct {
	int64_t budget;
	const char *unit;
} resources[NR_RESOURCES] = {
	[RESOURCE_BYTES] = {BUDGET(POLICY_MAX_BYTES), "bytes"},
	[RESOURCE_RULES] = {BUDGET(DFW_MAX_RULES), "rules"},
	[RESOURCE_PREFIXES] = {BUDGET(MODEL_MAX_RANGE_PREFIXES), "prefixes in ranges of addresses"},
	[RESOURCE_MEMBERS] = {BUDGET(GROUP_MEMBERS_MAX), "members of groups"},
};

/* fixed-point 1.0: the weight of an object that uses a whole budget */
#define WHOLE	   (1 << 20)
#define NEGLIGIBLE (WHOLE / 1024) /* a lighter object is never blamed if dfwd refuses the policy */

/* ---- Costs ----------------------------------------------------------------------------------- */

/* Counts the prefixes to which all ranges such as 10.0.0.1-10.0.0.9 within `value` expand. */
static int64_t count_range_prefixes(json_t *value)
{
	const char *address = json_text(value, "address"), *key;
	struct addr_range range;
	struct dfw_addr prefix;
	int64_t nr = 0;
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

/* The bytes are an upper bound, since the policy language is shorter than its JSON form. */
static struct cost cost_of(json_t *value)
{
	struct cost cost = {};

	cost.of[RESOURCE_BYTES] = (int64_t)json_dumpb(value, NULL, 0, JSON_COMPACT) + 1;
	cost.of[RESOURCE_PREFIXES] = count_range_prefixes(value);
	return cost;
}

void follow_count_costs(struct arena *arena, const json_t *policy, struct policy_fragment *fragment)
{
	json_t *tiers = json_object_get(policy, "tiers"), *list, *item;
	const char *kind;
	size_t i;

	fragment->tiers_cost = cost_of(tiers);
	json_array_foreach (tiers, i, item)
		fragment->tiers_cost.of[RESOURCE_RULES] +=
			(int64_t)json_array_size(json_object_get(item, "rules"));
	json_object_foreach ((json_t *)policy, kind, list) {
		if (list == tiers)
			continue;
		json_array_foreach (list, i, item) {
			struct definition_cost *definition =
				list_push(arena, &fragment->definition_costs);
			const char *name = json_text_or(item, "name", "");

			definition->key = arena_printf(arena, "%s %s", kind, name);
			definition->cost = cost_of(item);
			if (streq(kind, "groups"))
				definition->group = arena_strdup(arena, name);
		}
	}
}

struct account {
	struct cost left;
	struct member_lists members;
	DICT_OF(int64_t) nr_users; /* how many objects use each group, service or profile */
	struct string_set paid;	   /* shared definitions that are already charged */
};

enum pricing { FULL_PRICE, SPLIT_AMONG_USERS };

/* Returns the capacity that an object's policy takes: its tiers, and those of its groups, services
 * and profiles that have not been charged to another object. */
static struct cost price_of(const struct account *account, const struct policy_fragment *fragment,
			    enum pricing pricing)
{
	struct cost sum = fragment->tiers_cost;

	list_for_each (definition, &fragment->definition_costs) {
		struct cost cost = definition->cost;
		int64_t nr_payers = 1;

		if (dict_has(&account->paid, definition->key))
			continue;
		if (pricing == SPLIT_AMONG_USERS)
			nr_payers = *dict_get(&account->nr_users, definition->key);
		cost.of[RESOURCE_MEMBERS] =
			(int64_t)strings_size(dict_get(&account->members, definition->group));
		for (enum resource i = 0; i < NR_RESOURCES; i++)
			sum.of[i] += cost.of[i] / nr_payers;
	}
	return sum;
}

static void pay(struct account *account, const struct policy_fragment *fragment)
{
	const struct cost price = price_of(account, fragment, FULL_PRICE);

	for (enum resource i = 0; i < NR_RESOURCES; i++)
		account->left.of[i] -= price.of[i];
	list_for_each (definition, &fragment->definition_costs)
		string_set_add(&account->paid, definition->key);
}

/* Charges the object's minimum to the budget: its fallback policy, or its own if it has no
 * fallback. */
static void reserve(struct account *account, const struct tracked_object *object)
{
	list_for_each (definition, &object->policy->definition_costs)
		++*dict_ensure(&account->nr_users, definition->key, free);
	if (object->fallback)
		pay(account, object->fallback);
	else
		pay(account, object->policy);
}

/* ---- Admission ------------------------------------------------------------------------------- */

/* An object that has a fallback policy, and so can be denied if capacity runs out. */
struct applicant {
	const char *name;
	struct tracked_object *object;
	int64_t weight; /* its largest share of any budget, out of WHOLE */
	enum resource scarcest;
};

static int lightest_first(const void *left, const void *right)
{
	const struct applicant *a = left, *b = right;

	if (a->weight != b->weight)
		return COMPARE(a->weight, b->weight);
	return strcmp(a->name, b->name);
}

static struct applicant weigh(const struct account *account, const char *name,
			      struct tracked_object *object)
{
	const struct cost price = price_of(account, object->policy, SPLIT_AMONG_USERS);
	struct applicant applicant = {.name = name, .object = object};

	for (enum resource i = 0; i < NR_RESOURCES; i++) {
		const int64_t weight = price.of[i] * WHOLE / resources[i].budget;

		if (weight > applicant.weight) {
			applicant.weight = weight;
			applicant.scarcest = i;
		}
	}
	return applicant;
}

static void deny(struct follow *follow, struct tracked_object *object, enum resource lacking)
{
	if (lacking == RESOURCE_MEMBERS)
		follow->tiers.lacks_members = true;
	snprintf(object->denial, sizeof(object->denial),
		 "it is denied, since it takes too many %s: all objects may have %" PRId64
		 ", and one may have half",
		 resources[lacking].unit, resources[lacking].budget);
}

static void admit_or_deny(struct follow *follow, struct account *account,
			  const struct applicant *applicant)
{
	struct tracked_object *object = applicant->object;
	const struct cost price = price_of(account, object->policy, FULL_PRICE);
	const struct cost refund = object->fallback->tiers_cost;

	if (applicant->weight > WHOLE / 2) {
		deny(follow, object, applicant->scarcest);
		return;
	}
	for (enum resource i = 0; i < NR_RESOURCES; i++) {
		if (price.of[i] > account->left.of[i] + refund.of[i]) {
			deny(follow, object, i);
			return;
		}
	}
	for (enum resource i = 0; i < NR_RESOURCES; i++)
		account->left.of[i] += refund.of[i];
	pay(account, object->policy);
}

static void deny_suspects(struct tiers_state *tiers, const struct applicant *sorted, size_t nr)
{
	tiers->nr_suspects = 0;
	for (; nr > 0 && sorted[nr - 1].weight >= NEGLIGIBLE; nr--) {
		struct tracked_object *object = sorted[nr - 1].object;

		if (has_text(object->denial))
			continue;
		if (tiers->nr_suspects < tiers->nr_denied_suspects)
			strcpy(object->denial, "it is denied, since it is among the largest "
					       "objects of a policy that dfwd refuses");
		tiers->nr_suspects++;
	}
}

void follow_share_limits(struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};
	struct account account = {.members = follow_all_members(follow)};
	LIST_OF(struct applicant) applicants = {};

	for (enum resource i = 0; i < NR_RESOURCES; i++)
		account.left.of[i] = resources[i].budget;
	dict_for_each (object, &follow->objects) {
		object->denial[0] = '\0';
		if (object->policy)
			reserve(&account, object);
	}
	dict_for_each (object, &follow->objects)
		if (object->fallback)
			*list_push(&arena, &applicants) = weigh(&account, dict_key(object), object);
	list_sort(&applicants, lightest_first);

	follow->tiers.lacks_members = false;
	list_for_each (applicant, &applicants)
		admit_or_deny(follow, &account, applicant);
	deny_suspects(&follow->tiers, applicants.items, applicants.nr);

	dict_clear(&account.members);
	dict_clear(&account.nr_users);
	dict_clear(&account.paid);
}

bool follow_members_are_scarce(const struct follow *follow)
{
	_cleanup_dict_ struct member_lists members = follow_all_members(follow);
	int64_t nr = 0;

	dict_for_each (list, &members)
		nr += (int64_t)list->nr;
	return follow->tiers.lacks_members || nr > resources[RESOURCE_MEMBERS].budget / 2;
}

struct member_lists follow_all_members(const struct follow *follow)
{
	struct member_lists all = {};

	dict_for_each (object, &follow->objects)
		dict_for_each (list, &object->members)
			dict_put(&all, dict_key(list), list);
	return all;
}
