// SPDX-License-Identifier: GPL-2.0
/* Applies the quotas of policy/quota.h to the platform's objects (guests, namespaces and the like).
 * An object that exceeds its share gets its fallback policy, which blocks its guests. A platform
 * has no bound on the number of its objects, so their shares may add up to more than its pool. If
 * the pool runs out, the largest tenants' largest objects get their fallback, too. The result
 * depends only on the objects, so all hosts decide alike.
 *
 * The pool is the amount of a resource, such as group members, that the whole platform may use. A
 * share is the amount that one object may use. An object that gets its fallback is "denied". */
#include "follow/core/loop.h"
#include "policy/compile/shares.h"

#define MAX_LISTED 20 /* `dfwctl quota` shows so many of the largest objects */

/* fixed-point 1.0: the weight of an object that uses a whole pool */
#define WHOLE	   (1 << 20)
#define NEGLIGIBLE (WHOLE / 1024) /* a lighter object is never blamed if dfwd refuses the policy */

/* ---- Costs ----------------------------------------------------------------------------------- */

/* Whether the limit applies to the sum of all objects' use. Besides the pooled resources, that is
 * so for rules, since several objects can have rules for the same vport. */
static bool adds_up(enum quota_resource resource)
{
	return quota_limits[resource].pooled || resource == QUOTA_RULES;
}

struct account {
	struct quota_amounts used;
	struct member_lists members;
	DICT_OF(uint64_t) nr_users; /* how many objects use each group, service or profile */
	struct string_set paid;	    /* shared definitions that are already charged */
};

/* How an object is charged for a group, service or profile that other objects use as well. */
enum pricing {
	ALONE,		   /* in full, as if there were no other object */
	UNPAID,		   /* in full, unless another object has paid for them */
	SPLIT_AMONG_USERS, /* likewise, but divided by the number of their users */
};

/* Returns the capacity that an object's policy takes. */
static struct quota_amounts price_of(const struct account *account,
				     const struct policy_fragment *fragment, enum pricing pricing)
{
	struct quota_amounts sum = fragment->tiers_cost;

	list_for_each (definition, &fragment->definitions) {
		struct quota_amounts cost = definition->cost;
		uint64_t nr_payers = 1;

		if (pricing != ALONE && dict_has(&account->paid, definition->key))
			continue;
		if (pricing == SPLIT_AMONG_USERS)
			nr_payers = *dict_get(&account->nr_users, definition->key);
		cost.of[QUOTA_MEMBERS] =
			strings_size(dict_get(&account->members, definition->group));
		for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
			sum.of[i] += cost.of[i] / nr_payers;
	}
	return sum;
}

static void pay(struct account *account, const struct policy_fragment *fragment)
{
	const struct quota_amounts price = price_of(account, fragment, UNPAID);

	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
		account->used.of[i] += price.of[i];
	list_for_each (definition, &fragment->definitions)
		string_set_add(&account->paid, definition->key);
}

/* Charges the object's minimum to the pool: its fallback policy, or its own if it has no
 * fallback. */
static void reserve(struct account *account, const struct tracked_object *object)
{
	list_for_each (definition, &object->policy->definitions)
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
	uint64_t weight;	/* its largest share of any pool, out of WHOLE */
	uint64_t tenant_weight; /* the same, plus the weights of its tenant's lighter objects */
};

static int lightest_first(const void *left, const void *right)
{
	const struct applicant *a = left, *b = right;

	if (a->weight != b->weight)
		return COMPARE(a->weight, b->weight);
	return strcmp(a->name, b->name);
}

static int lightest_tenant_first(const void *left, const void *right)
{
	const struct applicant *a = left, *b = right;

	if (a->tenant_weight != b->tenant_weight)
		return COMPARE(a->tenant_weight, b->tenant_weight);
	return lightest_first(left, right);
}

/* Computes each object's `tenant_weight`. Admitting objects in that order is max-min fair: a tenant
 * gains nothing by spreading its rules over many small objects. */
static void weigh_tenants(struct applicant *sorted, size_t nr)
{
	DICT_OF(uint64_t) sums = {};

	for (size_t i = 0; i < nr; i++) {
		const char *tenant = string_or(sorted[i].object->given.tenant, sorted[i].name);
		uint64_t *sum = dict_ensure(&sums, tenant, free);

		*sum += sorted[i].weight;
		sorted[i].tenant_weight = *sum;
	}
	dict_clear(&sums);
}

static struct applicant weigh(const struct account *account, const char *name,
			      struct tracked_object *object)
{
	const struct quota_amounts price = price_of(account, object->policy, SPLIT_AMONG_USERS);
	struct applicant applicant = {.name = name, .object = object};

	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
		if (adds_up(i))
			applicant.weight =
				MAX(applicant.weight, price.of[i] * WHOLE / quota_platform_pool(i));
	return applicant;
}

static void deny(struct follow *follow, struct tracked_object *object, const char *why,
		 enum quota_resource lacking, uint64_t allowed)
{
	char text[QUOTA_TEXT_LEN];

	if (lacking == QUOTA_MEMBERS)
		follow->tiers.lacks_members = true;
	snprintf(object->denial, sizeof(object->denial), "it is denied, since %s %s", why,
		 quota_excess_text(lacking, allowed, text));
}

static void admit_or_deny(struct follow *follow, struct account *account,
			  struct tracked_object *object)
{
	const struct quota_amounts alone = price_of(account, object->policy, ALONE);
	const struct quota_amounts price = price_of(account, object->policy, UNPAID);
	const struct quota_amounts refund = object->fallback->tiers_cost;
	const struct quota_amounts share = quota_object_share();
	const enum quota_resource excess = quota_excess(&alone, &share);

	if (excess < QUOTA_RESOURCES) {
		deny(follow, object, "it exceeds its share, with", excess, share.of[excess]);
		return;
	}
	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++) {
		const uint64_t total = account->used.of[i] - refund.of[i] + price.of[i];

		if (adds_up(i) && total > quota_platform_pool(i)) {
			deny(follow, object, "its tenant and all smaller ones have", i,
			     quota_platform_pool(i));
			return;
		}
	}
	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
		account->used.of[i] -= refund.of[i];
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

/* Records the use of the whole platform, and of its largest objects. */
static void list_uses(struct follow *follow, const struct account *account,
		      const struct applicant *sorted, size_t nr)
{
	struct quota_use_list *uses = counted_new(struct quota_use_list);
	const struct quota_amounts share = quota_object_share();
	struct arena *arena = counted_arena(uses);
	const char *name = arena_printf(arena, "%s/*", follow->reader->name);

	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
		if (adds_up(i))
			*list_push(arena, uses) =
				(struct quota_use){name, quota_limits[i].name, account->used.of[i],
						   quota_platform_pool(i)};
	for (size_t rank = 1; rank <= MIN(nr, MAX_LISTED); rank++) {
		const struct applicant *applicant = &sorted[nr - rank];
		const struct quota_amounts use =
			price_of(account, applicant->object->policy, ALONE);

		name = arena_printf(arena, "%s/%s", follow->reader->name, applicant->name);
		for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++)
			*list_push(arena, uses) = (struct quota_use){name, quota_limits[i].name,
								     use.of[i], share.of[i]};
	}
	counted_unref(follow->tiers.quota);
	follow->tiers.quota = uses;
}

void follow_share_limits(struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};
	struct account account = {.members = follow_all_members(follow)};
	LIST_OF(struct applicant) applicants = {};

	dict_for_each (object, &follow->objects) {
		object->denial[0] = '\0';
		if (object->policy)
			reserve(&account, object);
	}
	dict_for_each (object, &follow->objects)
		if (object->fallback)
			*list_push(&arena, &applicants) = weigh(&account, dict_key(object), object);
	list_sort(&applicants, lightest_first);
	weigh_tenants(applicants.items, applicants.nr);
	list_sort(&applicants, lightest_tenant_first);

	follow->tiers.lacks_members = false;
	list_for_each (applicant, &applicants)
		admit_or_deny(follow, &account, applicant->object);
	list_sort(&applicants, lightest_first);
	deny_suspects(&follow->tiers, applicants.items, applicants.nr);
	list_uses(follow, &account, applicants.items, applicants.nr);

	dict_clear(&account.members);
	dict_clear(&account.nr_users);
	dict_clear(&account.paid);
}

bool follow_members_are_scarce(const struct follow *follow)
{
	_cleanup_dict_ struct member_lists members = follow_all_members(follow);
	uint64_t nr = 0;

	dict_for_each (list, &members)
		nr += list->nr;
	return follow->tiers.lacks_members || nr > quota_object_share().of[QUOTA_MEMBERS];
}

struct member_lists follow_all_members(const struct follow *follow)
{
	struct member_lists all = {};

	dict_for_each (object, &follow->objects)
		dict_for_each (list, &object->members)
			dict_put(&all, dict_key(list), list);
	return all;
}
