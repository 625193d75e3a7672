// SPDX-License-Identifier: GPL-2.0
/* Tells the core which labels of pods and namespaces the policies of Kubernetes test. */
#include "follow/kubernetes/steps.h"

static void note_peer_keys(struct string_set *keys, const struct kube_peer *peer, bool all)
{
	if (peer->namespaces)
		list_for_each (requirement, peer->namespaces)
			string_set_add(keys, requirement->key);
	if (peer->pods)
		list_for_each (requirement, peer->pods)
			if (all || requirement->negated)
				string_set_add(keys, requirement->key);
}

static void note_policy_keys(struct string_set *keys, const struct kube_policy_dict *policies,
			     bool all)
{
	dict_for_each (policy, policies) {
		if (all)
			note_peer_keys(keys, &policy->subject, all);
		list_for_each (rule, &policy->rules)
			for (size_t i = 0; rule->peers && i < rule->peers->nr; i++)
				note_peer_keys(keys, &rule->peers->items[i], all);
	}
}

/* The other namespaces' peers only allow, so a pod needs just the labels that they exclude. */
void kube_tested_labels(const struct translation *t, const char *only, struct string_set *keys)
{
	note_policy_keys(keys, &t->cluster_policies, true);
	dict_for_each_key (namespace, &t->store->tables[KUBE_KIND_NETWORK_POLICY].records)
		note_policy_keys(keys, kube_network_policies(t->store, namespace),
				 !only || streq(namespace, only));
	dict_for_each_key (namespace, &t->store->tables[KUBE_KIND_MULTI_POLICY].records)
		note_policy_keys(keys, kube_multi_policies(t->store, namespace),
				 !only || streq(namespace, only));
}

bool kube_take_policy_change(struct translation *t)
{
	const bool changed = t->policies_changed;

	t->policies_changed = false;
	return changed;
}
