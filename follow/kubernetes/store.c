// SPDX-License-Identifier: GPL-2.0
/* Keeps the decoded objects of Kubernetes, notes their changes, and enforces each namespace's
 * quota. */
#include "follow/kubernetes/store.h"

const struct kube_resource kube_resources[KUBE_KINDS] = {
	[KUBE_KIND_NAMESPACE] = {"namespaces", "Namespace", "api", .versions = {"v1"},
				 .secondary = true, .type = &type_kube_namespace,
				 .decode = kube_decode_namespace, .cluster_scoped = true},
	[KUBE_KIND_POD] = {"pods", "Pod", "api", .versions = {"v1"}, .secondary = true,
			   .type = &type_kube_pod, .decode = kube_decode_pod},
	[KUBE_KIND_MULTI_POLICY] = {"multi-networkpolicies", "MultiNetworkPolicy",
				    "apis/k8s.cni.cncf.io", .versions = {"v1beta2", "v1beta1"},
				    .custom = true, .secondary = true, .type = &type_kube_policy,
				    .decode = kube_decode_multi_policy, .quota = KUBE_POLICY_QUOTA,
				    .shrink = kube_shrink_policy},
	[KUBE_KIND_VM] = {"virtualmachineinstances", "VirtualMachineInstance", "apis/kubevirt.io",
			  .versions = {"v1"}, .custom = true, .secondary = true,
			  .type = &type_kube_vm, .decode = kube_decode_vm},
	[KUBE_KIND_NETWORK_POLICY] = {"networkpolicies", "NetworkPolicy", "apis/networking.k8s.io",
				      .versions = {"v1"}, .type = &type_kube_policy,
				      .decode = kube_decode_network_policy,
				      .quota = KUBE_POLICY_QUOTA, .shrink = kube_shrink_policy},
	[KUBE_KIND_CLUSTER_POLICY] = {"clusternetworkpolicies", "ClusterNetworkPolicy",
				      "apis/policy.networking.k8s.io",
				      .versions = {"v1beta1", "v1alpha2"}, .custom = true,
				      .type = &type_kube_policy,
				      .decode = kube_decode_cluster_policy, .cluster_scoped = true},
	[KUBE_KIND_ADMIN_POLICY] = {"adminnetworkpolicies", "AdminNetworkPolicy",
				    "apis/policy.networking.k8s.io", .versions = {"v1alpha1"},
				    .custom = true, .type = &type_kube_policy,
				    .decode = kube_decode_admin_policy, .cluster_scoped = true},
	[KUBE_KIND_BASELINE_POLICY] = {"baselineadminnetworkpolicies", "BaselineAdminNetworkPolicy",
				       "apis/policy.networking.k8s.io", .versions = {"v1alpha1"},
				       .custom = true, .type = &type_kube_policy,
				       .decode = kube_decode_baseline_policy,
				       .cluster_scoped = true},
	[KUBE_KIND_NODE] = {"nodes", "Node", "api", .versions = {"v1"}, .type = &type_kube_node,
			    .decode = kube_decode_node, .cluster_scoped = true},
	[KUBE_KIND_SERVICE] = {"services", "Service", "api", .versions = {"v1"},
			       .type = &type_kube_service, .decode = kube_decode_service},
	[KUBE_KIND_SLICE] = {"endpointslices", "EndpointSlice", "apis/discovery.k8s.io",
			     .versions = {"v1"}, .type = &type_kube_slice,
			     .decode = kube_decode_slice, .quota = KUBE_SLICE_QUOTA,
			     .shrink = kube_shrink_slice},
};

static void *counted_copy(const struct value_type *type, const void *record)
{
	void *copy = counted_alloc(type->size);

	value_copy(type, counted_arena(copy), copy, record);
	return copy;
}

static void refund_quota(struct kube_table *table, const char *namespace, const char *name)
{
	struct kube_usage *usage = dict_get(&table->usage, namespace);
	const size_t *bytes = dict_get(usage, name);

	if (!usage || !bytes)
		return;
	usage->total -= *bytes;
	dict_remove_inner(&table->usage, namespace, name);
}

/* Counts an object's size against its namespace's quota. Returns false, and counts nothing, if it
 * does not fit. */
static bool charge_quota(struct kube_table *table, const struct kube_resource *resource,
			 const char *namespace, const char *name, const void *record)
{
	_cleanup_json_ json_t *json = value_encode(resource->type, record, NULL);
	const size_t bytes = json_dumpb(json, NULL, 0, JSON_COMPACT);
	struct kube_usage *usage = dict_inner(&table->usage, namespace);

	*dict_ensure(usage, name, free) = bytes;
	usage->total += bytes;
	if (usage->total <= resource->quota)
		return true;
	refund_quota(table, namespace, name);
	return false;
}

static void put_record(struct kube_table *table, const struct kube_resource *resource,
		       const char *namespace, const char *name, const void *counted_record)
{
	const void *before = dict_get_inner(&table->records, namespace, name);

	if (before && value_equal(resource->type, before, counted_record))
		return;
	string_sets_add(&table->changed, namespace, name);
	dict_put_counted(dict_inner(&table->records, namespace), name, counted_record);
}

static void remove_record(struct kube_table *table, const char *namespace, const char *name)
{
	if (!dict_get_inner(&table->records, namespace, name))
		return;
	string_sets_add(&table->changed, namespace, name);
	dict_remove_inner(&table->records, namespace, name);
}

static bool namespace_fits(const struct kube_resource *resource, const char *namespace)
{
	if (resource->cluster_scoped)
		return !*namespace;
	return kube_name_valid(namespace, KUBE_LABEL_BYTES);
}

void kube_table_put(struct kube_table *table, const struct kube_resource *resource,
		    const json_t *object, bool gone)
{
	const char *namespace = TEXT_AT(object, "metadata", "namespace");
	const char *name = TEXT_AT(object, "metadata", "name");
	_cleanup_arena_ struct arena arena = {};
	void *record = arena_alloc(&arena, resource->type->size);
	_cleanup_counted_ void *copy = NULL;

	/* Skip invalid names and namespaces, which a real API server never sends. */
	if (!kube_name_valid(name, KUBE_NAME_BYTES) || !namespace_fits(resource, namespace))
		return;
	refund_quota(table, namespace, name);
	kube_read_rows(&arena, resource->type, object, record);
	if (gone || !resource->decode(&arena, object, record)) {
		remove_record(table, namespace, name);
		return;
	}
	if (resource->quota && !charge_quota(table, resource, namespace, name, record))
		resource->shrink(&arena, record);
	copy = counted_copy(resource->type, record);
	put_record(table, resource, namespace, name, copy);
}

void kube_table_replace(struct kube_table *table, const struct kube_resource *resource,
			struct kube_table *listed)
{
	dict_for_each (records, &table->records)
		dict_for_each_key (name, records)
			if (!dict_get_inner(&listed->records, dict_key(records), name))
				remove_record(table, dict_key(records), name);
	dict_for_each (records, &listed->records)
		dict_for_each (record, records)
			put_record(table, resource, dict_key(records), dict_key(record), record);
	dict_clear(&table->usage);
	table->usage = listed->usage;
	listed->usage.dict = (struct dict){};
	kube_table_clear(listed);
}

void kube_table_clear(struct kube_table *table)
{
	dict_clear(&table->records);
	dict_clear(&table->usage);
	dict_clear(&table->changed);
}

bool kube_store_nic(struct kube_store *store, const char *id, const struct kube_nic *nic)
{
	const struct kube_nic *before = dict_get(&store->nics, id);

	if (value_equal(&type_optional_kube_nic, &before, &nic))
		return false;
	if (nic)
		dict_put_owned(&store->nics, id, counted_copy(&type_kube_nic, nic), counted_unref);
	else
		dict_remove(&store->nics, id);
	store->nics_changed = true;
	return true;
}

const struct kube_pod *kube_pod_of(const struct kube_store *store, const struct kube_nic *nic)
{
	const struct kube_pod *pod = dict_get(kube_pods(store, nic->namespace), nic->pod);

	if (!pod || !dict_has(kube_namespaces(store, ""), nic->namespace))
		return NULL;
	/* The runtime identifies a static pod by the UID in its mirror pod's annotation. */
	if (*nic->uid && !streq(pod->uid, nic->uid) && !streq(pod->mirror, nic->uid))
		return NULL;
	return pod;
}

bool kube_is_younger_than_chain(const struct kube_store *store, const struct kube_pod *pod)
{
	return *store->chained_since && !*pod->mirror &&
	       strcmp(pod->created, store->chained_since) > 0;
}

void kube_store_free(struct kube_store *store)
{
	for (size_t i = 0; i < KUBE_KINDS; i++)
		kube_table_clear(&store->tables[i]);
	dict_clear(&store->nics);
}
