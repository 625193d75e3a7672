// SPDX-License-Identifier: GPL-2.0
/* Resolves the peers sameLabels and notSameLabels of the early AdminNetworkPolicy, which compare
 * the labels of two namespaces. Such a policy becomes one plain policy for each combination of
 * values that its subject's namespaces have. */
#include "follow/kubernetes/steps.h"

/* Returns the sorted keys of the tags that the policy's peers compare. */
static struct string_list compared_keys(struct arena *arena, const struct kube_policy *policy)
{
	_cleanup_dict_ struct string_set keys = {};

	list_for_each (rule, &policy->rules)
		for (size_t i = 0; rule->peers && i < rule->peers->nr; i++)
			list_for_each (key, &rule->peers->items[i].compared)
				string_set_add(&keys, *key);
	return dict_sorted_keys(arena, &keys);
}

/* Returns a copy of the peer with a further requirement for its namespace: the tag has this value,
 * or with NULL any value. */
static struct kube_peer narrowed(struct arena *arena, struct kube_peer peer, const char *key,
				 const char *value, bool negated)
{
	struct kube_requirement_list *selector = arena_new(arena, struct kube_requirement_list, 1);

	list_for_each (requirement, peer.namespaces)
		*list_push(arena, selector) = *requirement;
	*list_push(arena, selector) = (struct kube_requirement){.key = key, .negated = negated};
	strings_add(arena, &selector->items[selector->nr - 1].values, value);
	peer.namespaces = selector;
	return peer;
}

/* Adds the plain peers that `given` means for a subject whose namespace has the tags `own`. */
static void add_resolved(struct arena *arena, struct kube_peer_list *peers,
			 const struct kube_peer *given, const struct string_map *own)
{
	struct kube_peer peer = *given;
	bool has_all = true;

	peer.compared = (struct string_list){};
	peer.differs = false;
	list_for_each (key, &given->compared) {
		const char *value = string_map_get(own, *key);

		if (!value)
			has_all = false;
		peer = narrowed(arena, peer, *key, given->differs ? nullptr : value, false);
	}
	if (given->differs && has_all) {
		list_for_each (key, &given->compared)
			*list_push(arena, peers) =
				narrowed(arena, peer, *key, string_map_get(own, *key), true);
	} else if (given->differs || has_all) {
		*list_push(arena, peers) = peer;
	}
}

/* Returns the policy as it holds in the namespaces that have the same values as `own`. It has only
 * its subject and its title yet. */
static struct kube_policy variant_for(struct arena *arena, struct kube_policy policy,
				      const struct string_list *keys, const struct string_map *own)
{
	char digest[DIGEST_LEN];

	list_for_each (key, keys) {
		const char *value = string_map_get(own, *key);

		policy.subject = narrowed(arena, policy.subject, *key, value, !value);
	}
	policy.title = arena_printf(arena, "%s_%s", policy.title,
				    kube_digest(kube_peer, &policy.subject, digest));
	policy.rules = (struct kube_rule_list){};
	policy.warning = nullptr;
	return policy;
}

static void add_resolved_rules(struct arena *arena, struct kube_policy *variant,
			       const struct kube_policy *policy, const struct string_map *own)
{
	list_for_each (given, &policy->rules) {
		struct kube_rule rule = *given;

		if (given->peers) {
			rule.peers = arena_new(arena, struct kube_peer_list, 1);
			list_for_each (peer, given->peers)
				add_resolved(arena, rule.peers, peer, own);
		}
		*list_push(arena, &variant->rules) = rule;
	}
	kube_digest_egress(arena, variant);
}

static void put_copy(struct kube_policy_dict *index, const struct kube_policy *policy)
{
	_cleanup_counted_ struct kube_policy *copy = counted_new(struct kube_policy);

	record_copy(kube_policy, counted_arena(copy), copy, policy);
	dict_put_counted(index, copy->title, copy);
}

void kube_index_plain_policies(struct translation *t, struct kube_policy_dict *index,
			       const struct kube_policy *policy)
{
	struct arena *arena = &t->scratch;
	const struct string_list keys = compared_keys(arena, policy);
	struct kube_policy without_rules = *policy;

	if (keys.nr == 0) {
		dict_put_counted(index, policy->title, policy);
		return;
	}
	t->compares_namespaces = true;
	/* This one reports what is wrong with the policy. */
	without_rules.rules = (struct kube_rule_list){};
	without_rules.egress = nullptr;
	put_copy(index, &without_rules);
	dict_for_each (namespace, kube_namespaces(t->store, "")) {
		struct kube_policy variant;

		if (!kube_selects(policy->subject.namespaces, &namespace->tags))
			continue;
		variant = variant_for(arena, *policy, &keys, &namespace->tags);
		if (dict_has(index, variant.title))
			continue;
		add_resolved_rules(arena, &variant, policy, &namespace->tags);
		put_copy(index, &variant);
	}
}
