// SPDX-License-Identifier: GPL-2.0
/* Translates Kubernetes resources incrementally: schedules the steps that depend on the changed
 * resources, and runs them phase by phase. */
#include "follow/kubernetes/steps.h"

static void (*const phases[KUBE_PHASES])(struct translation *t, const char *name) = {
	[PHASE_NODES] = kube_index_nodes,
	[PHASE_POD] = kube_place_pod,
	[PHASE_LOCAL] = kube_write_local_pod,
	[PHASE_MEMBERS] = kube_write_members,
	[PHASE_CLUSTER] = kube_write_cluster_policy,
	[PHASE_NAMESPACE] = kube_write_namespace,
	[PHASE_FRONTENDS] = kube_find_frontends,
	[PHASE_CALLERS] = kube_write_callers,
	[PHASE_CLOSINGS] = kube_write_closings,
	[PHASE_CLASSES] = kube_find_classes,
	[PHASE_PAIR] = kube_judge_pair,
	[PHASE_CALLS] = kube_write_calls,
	[PHASE_NODE] = kube_write_node,
	[PHASE_RESOLVERS] = kube_write_resolvers,
};

static void note_cluster_policies(struct translation *t)
{
	if (!kube_sort_cluster_policies(t))
		return;
	t->policies_changed = true;
	kube_invalidate(t, TOPIC_CLUSTER_POLICIES, "");
}

/* Schedules the steps for these changed objects, and adds the affected pods to `keys`, as
 * "NAMESPACE/NAME". */
static void note_changes(struct translation *t, enum kube_kind kind, const char *namespace,
			 const struct string_set *names, struct string_set *keys)
{
	switch (kind) {
	case KUBE_KIND_POD:
		dict_for_each_key (name, names)
			string_set_add(keys, arena_printf(&t->scratch, "%s/%s", namespace, name));
		break;
	case KUBE_KIND_NAMESPACE:
		dict_for_each_key (name, names)
			dict_for_each (pod, kube_pods(t->store, name))
				string_set_add(keys, pod->key);
		if (t->compares_namespaces)
			note_cluster_policies(t);
		break;
	case KUBE_KIND_VM:
		dict_for_each_key (name, names)
			kube_write_vm(t, namespace, name);
		dict_for_each (pod, kube_pods(t->store, namespace))
			if (dict_has(names, pod->vm))
				string_set_add(keys, pod->key);
		dict_for_each (nic, &t->store->nics)
			if (streq(nic->namespace, namespace) && dict_has(names, nic->launcher.vm))
				string_set_add(keys, arena_printf(&t->scratch, "%s/%s", namespace,
								  nic->pod));
		break;
	case KUBE_KIND_NODE:
		dict_for_each_key (name, names)
			if (!dict_has(kube_nodes(t->store, ""), name))
				dict_remove(&t->first_pods, name);
		kube_schedule(t, PHASE_NODES, "");
		break;
	case KUBE_KIND_SERVICE:
	case KUBE_KIND_SLICE:
		kube_schedule(t, PHASE_FRONTENDS, namespace);
		kube_note_resolvers(t, namespace);
		break;
	case KUBE_KIND_CLUSTER_POLICY:
	case KUBE_KIND_ADMIN_POLICY:
	case KUBE_KIND_BASELINE_POLICY:
		note_cluster_policies(t);
		break;
	case KUBE_KIND_NETWORK_POLICY:
	case KUBE_KIND_MULTI_POLICY:
		kube_invalidate(t, TOPIC_POLICIES, namespace);
		t->policies_changed = true;
		kube_schedule(t, PHASE_NAMESPACE, namespace);
		break;
	}
}

void kube_translate(struct translation *t, kube_sink *sink, void *data)
{
	_cleanup_dict_ struct string_set keys = {};

	t->sink = sink;
	t->sink_data = data;
	if (t->store->nics_changed)
		kube_index_nics(t, &keys);
	t->store->nics_changed = false;
	for (enum kube_kind kind = 0; kind < KUBE_KINDS; kind++) {
		dict_for_each (names, &t->store->tables[kind].changed)
			note_changes(t, kind, dict_key(names), names, &keys);
		dict_clear(&t->store->tables[kind].changed);
	}
	dict_for_each_key (key, &keys) {
		kube_index_pod(t, key);
		arena_free(&t->scratch);
	}
	for (enum kube_phase phase = 0; phase < KUBE_PHASES; phase++)
		kube_run_phase(t, phase, phases[phase]);
	kube_end_unused_searches(t);
	arena_free(&t->scratch);
}

struct translation *kube_translation_new(struct kube_store *store, const char *node)
{
	struct translation *t = must_have(calloc(1, sizeof(*t)));

	t->store = store;
	t->node = node;
	kube_schedule(t, PHASE_NODE, node);
	kube_schedule(t, PHASE_RESOLVERS, "");
	return t;
}

void kube_translation_free(struct translation *t)
{
	if (!t)
		return;
	for (enum kube_phase phase = 0; phase < KUBE_PHASES; phase++) {
		dict_clear(&t->due[phase]);
		for (enum kube_topic topic = 0; topic < KUBE_TOPICS; topic++) {
			dict_clear(&t->inputs[phase][topic]);
			dict_clear(&t->dependents[phase][topic]);
		}
	}
	arena_free(&t->nodes.arena);
	dict_clear(&t->first_pods);
	dict_clear(&t->nics_of);
	dict_clear(&t->node_ips);
	dict_clear(&t->addresses);
	dict_clear(&t->holders);
	dict_clear(&t->attached);
	dict_clear(&t->local_pods);
	dict_clear(&t->with_host_ports);
	dict_clear(&t->searches);
	dict_clear(&t->searches_in);
	dict_clear(&t->cluster_policies);
	dict_clear(&t->cluster_objects);
	dict_clear(&t->frontends);
	dict_clear(&t->blocked);
	dict_clear(&t->closed_early);
	dict_clear(&t->closed_late);
	dict_clear(&t->dns_cache);
	dict_clear(&t->senders);
	dict_clear(&t->outdated_tags);
	dict_clear(&t->classes);
	dict_clear(&t->pairs);
	free(t);
}
