// SPDX-License-Identifier: GPL-2.0
/* Makes a pod's tags fit into its vport's entry for other nodes, by leaving out the labels that no
 * policy tests, including the operator's. Its namespace's labels always stay. */
#include "libdfw/model/vports/packed_tags.h"
#include "follow/kubernetes/steps.h"

#define RESERVED_BYTES 150 /* for the tags that the core and dfwd add, packed or not */

static bool tags_fit(struct arena *arena, const struct string_map *tags)
{
	_cleanup_json_ json_t *json = record_encode(string_map, tags);
	uint8_t packed[TAGS_PACKED_MAX];
	int bytes;

	json_object_set_new(json, "", json_string(arena_printf(arena, "%*s", RESERVED_BYTES, "")));
	bytes = tags_pack(json, packed);
	return bytes >= 0 && bytes <= TAGS_PACKED_MAX - RESERVED_BYTES;
}

static void note_peer_keys(struct string_set *keys, const struct kube_peer *peer, bool all)
{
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

/* Keeps the labels that the policies of the cluster and of one namespace select; NULL: of any.
 * The other namespaces' peers only allow, so it suffices to keep the labels that they exclude. */
static void keep_selected(struct translation *t, const char *only, struct string_map *tags)
{
	_cleanup_dict_ struct string_set keys = {};
	size_t nr = 0;

	note_policy_keys(&keys, &t->cluster_policies, true);
	dict_for_each_key (key, &t->operators_tags)
		string_set_add(&keys, key);
	dict_for_each_key (namespace, &t->store->tables[KUBE_KIND_NETWORK_POLICY].records)
		note_policy_keys(&keys, kube_network_policies(t->store, namespace),
				 !only || streq(namespace, only));
	dict_for_each_key (namespace, &t->store->tables[KUBE_KIND_MULTI_POLICY].records)
		note_policy_keys(&keys, kube_multi_policies(t->store, namespace),
				 !only || streq(namespace, only));
	list_for_each (tag, tags)
		if (strncmp(tag->key, "pod:", 4) != 0 || dict_has(&keys, tag->key))
			tags->items[nr++] = *tag;
	tags->nr = nr;
}

bool kube_keep_tags(struct translation *t, const struct string_list *keys)
{
	_cleanup_dict_ struct string_set before = t->operators_tags;

	t->operators_tags = (struct string_set){};
	list_for_each (key, keys)
		string_set_add(&t->operators_tags, *key);
	if (dict_same_keys(&before, &t->operators_tags))
		return false;
	kube_invalidate(t, TOPIC_POLICIES, "");
	return true;
}

void kube_fit_tags(struct translation *t, const struct kube_pod *pod, struct string_map *tags)
{
	if (tags_fit(&t->scratch, tags))
		return;
	kube_depend(t, TOPIC_CLUSTER_POLICIES, "");
	kube_depend(t, TOPIC_POLICIES, "");
	tags_add(&t->scratch, tags, "k8s:labels", "selected");
	keep_selected(t, NULL, tags);
	if (tags_fit(&t->scratch, tags))
		return;
	/* If the rest is still too large, dfwd refuses it, and the pod is quarantined. */
	kube_warn(t, "policies select too many of its labels: other namespaces may not match them");
	keep_selected(t, pod->namespace, tags);
}
