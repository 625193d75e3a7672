// SPDX-License-Identifier: GPL-2.0
/* Makes the vports of this node's pods, and the rules that every node has. */
#include "libdfw/model/vports/vport.h"
#include "follow/kubernetes/steps.h"

#define LEARNING_PROFILE "k8s-learns" /* learns the addresses of a NIC without IPAM */
#define NODE_GROUP	 "k8s-node"

static const char *make_valid(char *name)
{
	for (char *at = name; *at; at++)
		if (!strchr("abcdefghijklmnopqrstuvwxyz0123456789:-", *at))
			*at = '_';
	return name;
}

/* A VM of KubeVirt keeps its name from one launcher pod to the next. */
static const char *name_of_vm(struct arena *arena, const struct kube_nic *nic)
{
	const char *name = string_or(nic->launcher.vm, nic->pod);

	return make_valid(arena_printf(arena, "%.16s:%.46s", nic->namespace, name));
}

/* Derives a vport name from the pod's name. A suffix is added later if the name is taken. */
static const char *name_of_nic(struct arena *arena, const struct kube_nic *nic)
{
	char *name = arena_printf(arena, "%.16s:%.30s", nic->namespace, nic->pod);

	if (!streq(nic->network, POD_NETWORK))
		name = arena_printf(arena, "%s:%.15s", name, nic->interface);
	return make_valid(name);
}

static const char *profile_of_nic(const struct kube_nic *nic)
{
	if (nic->profile)
		return nic->profile;
	if (nic->ips.nr == 0)
		return LEARNING_PROFILE;
	return DEFAULT_PROFILE;
}

/* Adds the tags of the pod and its namespace, and the profile that the namespace names. */
static void describe_pod(struct translation *t, const struct kube_pod *pod,
			 const struct kube_nic *nic, struct vport_update *settings)
{
	const struct kube_namespace *namespace =
		dict_get(kube_namespaces(t->store, ""), pod->namespace);
	const char *profile = string_map_get(&namespace->tags, PROFILE_TAG);
	struct arena *arena = &t->scratch;

	if (has_text(profile) && streq(nic->network, POD_NETWORK))
		settings->profile = profile;
	list_for_each (tag, &namespace->tags)
		tags_add(arena, settings->tags, tag->key, tag->value);
	list_for_each (tag, &pod->tags)
		tags_add(arena, settings->tags, tag->key, tag->value);
	tags_add(arena, settings->tags, NETWORK_TAG, nic->network);
	if (nic->class)
		tags_add(arena, settings->tags, CLASS_TAG, nic->class);
}

/* The pickup ignores a connection's direction, so a tenant could use it to bypass such a rule. */
static bool has_admin_denial(struct translation *t, const struct kube_pod *pod,
			     const struct kube_nic *nic)
{
	if (!pod || !streq(nic->network, POD_NETWORK))
		return false;
	kube_depend(t, TOPIC_CLUSTER_POLICIES, "");
	dict_for_each (policy, &t->cluster_policies)
		if (policy->tier == KUBE_ADMIN && kube_selects_pod(t, &policy->subject, pod))
			list_for_each (rule, &policy->rules)
				if (rule->action == KUBE_DROP)
					return true;
	return false;
}

static void add_vport(struct translation *t, const char *id, const struct kube_nic *nic)
{
	const struct kube_pod *pod = kube_pod_of(t->store, nic);
	struct arena *arena = &t->scratch;
	struct wanted_vport vport = {
		.id = id,
		.name = name_of_nic(arena, nic),
		.place = GUEST_RUNS_HERE,
		.adopt = SOME_I64(0),
		.settings.vm = name_of_vm(arena, nic),
		.settings.dev = nic->dev,
		.settings.macs = strings_new(arena),
		.settings.ips = strings_new(arena),
		.settings.networks = strings_new(arena),
		.settings.tags = arena_new(arena, struct string_map, 1),
		.settings.profile = profile_of_nic(nic),
	};

	if (nic->was_running && !has_admin_denial(t, pod, nic))
		vport.adopt = SOME_I64(ADOPT_SECONDS);
	if (*nic->mac)
		strings_add(arena, vport.settings.macs, nic->mac);
	strings_extend(arena, vport.settings.ips, &nic->ips);
	/* Each secondary network is an address space: tenants may use the same addresses. */
	if (!streq(nic->network, POD_NETWORK))
		strings_add(arena, vport.settings.networks, kube_name_of(t, string, &nic->network));
	kube_describe_vm(t, nic, &vport);
	if (nic->launcher.vm)
		tags_add(arena, vport.settings.tags, FOLLOW_VM_TAG,
			 arena_printf(arena, "%s/%s", nic->namespace, nic->launcher.vm));
	if (pod)
		describe_pod(t, pod, nic, &vport.settings);
	else
		vport.fault = arena_printf(arena, KUBE_UNKNOWN_POD, nic->namespace, nic->pod);
	*list_push(arena, &t->draft.object.vports) = vport;
}

static bool network_has_policies(const struct translation *t, const char *namespace,
				 const char *network)
{
	dict_for_each (policy, kube_multi_policies(t->store, namespace))
		if (keyed_find(&policy->networks, network))
			return true;
	return streq(network, POD_NETWORK) && t->store->has_pod_network;
}

/* Whether one of the policies denies some of the pod's traffic in that network. */
static bool is_isolated_by(const struct translation *t, const struct kube_policy_dict *policies,
			   const struct kube_pod *pod, const char *network)
{
	dict_for_each (policy, policies)
		if (keyed_find(&policy->networks, network) &&
		    kube_selects_pod(t, &policy->subject, pod))
			list_for_each (rule, &policy->rules)
				if (rule->action == KUBE_DROP)
					return true;
	return false;
}

/* kube_classify() has made the step depend on the policies. */
static bool must_have_vport(const struct translation *t, const struct kube_pod *pod,
			    const char *network)
{
	if (!streq(network, POD_NETWORK))
		return is_isolated_by(t, kube_multi_policies(t->store, pod->namespace), pod,
				      network);
	return kube_is_younger_than_chain(t->store, pod) ||
	       is_isolated_by(t, kube_network_policies(t->store, pod->namespace), pod, network) ||
	       is_isolated_by(t, &t->cluster_policies, pod, network);
}

/* Whether the pod has a vport for its addresses in this network. Those of its eth0 are reported
 * for both the pod network and a secondary one if Multus has put that in place of the other. */
static bool has_vport_for(const struct translation *t, const struct kube_pod *pod,
			  const struct followed_addresses_entry *network)
{
	const struct string_list *pod_ips = kube_list_at(&pod->addresses, POD_NETWORK);
	const char *address = strings_first(&network->value);

	if (kube_is_attached(t, pod, network->key))
		return true;
	if (!pod_ips || !string_list_has(pod_ips, address))
		return false;
	dict_for_each (nic, dict_get(&t->nics_of, pod->key))
		if (kube_pod_of(t->store, nic) && streq(nic->interface, "eth0") &&
		    string_list_has(&nic->ips, address) &&
		    (streq(network->key, POD_NETWORK) || streq(nic->network, POD_NETWORK)))
			return true;
	return false;
}

static void report_unfiltered_nics(struct translation *t, const struct kube_pod *pod)
{
	list_for_each (network, &pod->addresses) {
		struct string_list *texts = &t->draft.object.warnings;

		if (network->value.nr == 0 || has_vport_for(t, pod, network) ||
		    !network_has_policies(t, pod->namespace, network->key))
			continue;
		if (must_have_vport(t, pod, network->key))
			texts = &t->draft.object.errors;
		strings_add(&t->scratch, texts,
			    arena_printf(&t->scratch,
					 "pod %s is not filtered in the network %s: chain dfw-cni "
					 "there, and start the pod again",
					 pod->key, network->key));
	}
}

void kube_write_local_pod(struct translation *t, const char *key)
{
	const struct kube_pod *pod = dict_get_inner(&t->local_pods, kube_namespace_in(t, key), key);
	const struct kube_nic_dict *nics = dict_get(&t->nics_of, key);
	const struct string_list ids = dict_sorted_keys(&t->scratch, nics);

	kube_classify(t, key, pod);
	list_for_each (id, &ids)
		add_vport(t, *id, dict_get(nics, *id));
	if (pod && !pod->terminating) {
		report_unfiltered_nics(t, pod);
		kube_warn_of_rivals(t, pod);
	}
	kube_put_draft(t, "pod", key);
}

static void add_node_addresses(struct translation *t)
{
	const struct string_list own = dict_sorted_keys(&t->scratch, &t->node_ips);
	struct string_list all = {}, ipv4 = {}, ipv6 = {};

	kube_depend(t, TOPIC_NODES, "");
	strings_extend(&t->scratch, &all, &own);
	dict_for_each (node, &t->nodes.by_name)
		strings_extend(&t->scratch, &all, &node->addresses);
	list_for_each (address, &all)
		strings_add(&t->scratch, strchr(*address, ':') ? &ipv6 : &ipv4, *address);
	*kube_add_members(t, NODE_GROUP) = own;
	*kube_add_members(t, ALL_NODES_4) = ipv4;
	*kube_add_members(t, ALL_NODES_6) = ipv6;
}

/* Writes Kubernetes' built-in rules: the node may reach its pods, for the kubelet's probes, and
 * traffic that no policy denies is allowed. */
void kube_write_node(struct translation *t, const char *name)
{
	json_t *groups = json_pack("[{s:s, s:[]}]", "name", NODE_GROUP, "members");
	json_t *probes = json_pack("[{s:s, s:s, s:s, s:[{s:s}], s:o}]", "name", "probes", "action",
				   "allow", "direction", "in", "from", "group", NODE_GROUP,
				   "applied_to", kube_selected_vports(NULL, POD_NETWORK));
	json_t *defaults = kube_tier_policy(t, KUBE_DEFAULT, json_array(),
					    kube_rules_for_all("not-isolated", KUBE_ALLOW, NULL));

	t->draft.object.policy = kube_tier_policy(t, KUBE_NODE, groups, probes);
	add_node_addresses(t);
	kube_put_draft(t, "node", name);

	json_object_set_new(defaults, "profiles",
			    json_pack("[{s:s, s:{s:b}}]", "name", LEARNING_PROFILE, "flags",
				      "learn-addresses", true));
	kube_put(t, "default of", name, &(struct follow_object){.policy = defaults});
}
