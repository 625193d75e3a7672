/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_STORE_H
#define DFW_KUBERNETES_STORE_H

/* The local cache of Kubernetes objects, decoded into structs (records) and indexed by kind,
 * namespace and name. Cluster-wide objects have the namespace "". Records are reference counted and
 * immutable, and are replaced only if their content changes. */

#include "follow/kubernetes/decode.h"

enum kube_kind {
	KUBE_KIND_NAMESPACE,
	KUBE_KIND_POD,
	KUBE_KIND_MULTI_POLICY,
	KUBE_KIND_VM,
	KUBE_KIND_NETWORK_POLICY,
	KUBE_KIND_CLUSTER_POLICY,
	KUBE_KIND_ADMIN_POLICY,
	KUBE_KIND_BASELINE_POLICY,
	KUBE_KIND_NODE,
	KUBE_KIND_SERVICE,
	KUBE_KIND_SLICE,
};
#define KUBE_KINDS (KUBE_KIND_SLICE + 1)

struct kube_resource {
	const char *name; /* the plural used in the API's URLs, such as "pods" */
	const char *kind;
	const char *group;	 /* URL path of its API group, such as "apis/networking.k8s.io" */
	const char *versions[3]; /* API versions, newest first, and then NULL */
	bool cluster_scoped;
	bool custom;	/* a custom resource, which may not be installed */
	bool secondary; /* watched even if dfw filters only secondary (Multus) networks */
	const struct value_type *type;
	kube_decoder *decode;
	size_t quota; /* in bytes of JSON, for each namespace; 0: none */
	void (*shrink)(struct arena *arena, void *record);
};

extern const struct kube_resource kube_resources[KUBE_KINDS];

/* Declares `struct NAME_dict`, with records by their names. */
#define KUBE_DICT(name)                     \
	struct name##_dict {                \
		DICT_OF(const struct name); \
	}
KUBE_DICT(kube_namespace);
KUBE_DICT(kube_node);
KUBE_DICT(kube_pod);
KUBE_DICT(kube_vm);
KUBE_DICT(kube_nic);
KUBE_DICT(kube_service);
KUBE_DICT(kube_slice);
KUBE_DICT(kube_policy);

struct kube_record_dict {
	DICT_OF(const void);
};

/* What a namespace has used of its quota. */
struct kube_usage {
	DICT_OF(size_t); /* the bytes of each object */
	size_t total;
};

/* The objects of one kind. Each dictionary is keyed by namespace. */
struct kube_table {
	DICT_OF(struct kube_record_dict) records;
	DICT_OF(struct kube_usage) usage;
	struct string_sets changed; /* names of objects that were added, changed or deleted */
};

struct kube_store {
	struct kube_table tables[KUBE_KINDS];
	struct kube_nic_dict nics; /* the NICs of this node's pods, by vport id */
	bool nics_changed;
	/* false: another program filters the pod network, so its resources are not watched */
	bool has_pod_network;
	char chained_since[32]; /* since when pods must call dfw-cni, in RFC 3339; or "" */
};

/* Defines a function that returns the records of a namespace, or NULL if it has none. */
#define KUBE_ACCESSOR(function, kind, record)                                              \
	static inline const struct record##_dict *function(const struct kube_store *store, \
							   const char *namespace)          \
	{                                                                                  \
		return (const void *)dict_get(&store->tables[kind].records, namespace);    \
	}
KUBE_ACCESSOR(kube_namespaces, KUBE_KIND_NAMESPACE, kube_namespace)
KUBE_ACCESSOR(kube_pods, KUBE_KIND_POD, kube_pod)
KUBE_ACCESSOR(kube_multi_policies, KUBE_KIND_MULTI_POLICY, kube_policy)
KUBE_ACCESSOR(kube_vms, KUBE_KIND_VM, kube_vm)
KUBE_ACCESSOR(kube_network_policies, KUBE_KIND_NETWORK_POLICY, kube_policy)
KUBE_ACCESSOR(kube_cluster_policies, KUBE_KIND_CLUSTER_POLICY, kube_policy)
KUBE_ACCESSOR(kube_admin_policies, KUBE_KIND_ADMIN_POLICY, kube_policy)
KUBE_ACCESSOR(kube_baseline_policies, KUBE_KIND_BASELINE_POLICY, kube_policy)
KUBE_ACCESSOR(kube_nodes, KUBE_KIND_NODE, kube_node)
KUBE_ACCESSOR(kube_services, KUBE_KIND_SERVICE, kube_service)
KUBE_ACCESSOR(kube_slices, KUBE_KIND_SLICE, kube_slice)

/* Decodes an object of the API into the table, or removes it if it is `gone`. */
void kube_table_put(struct kube_table *table, const struct kube_resource *resource,
		    const json_t *object, bool gone);
/* Replaces the table's content by `listed`, a complete listing from the API server, and records the
 * differences in `changed`. Empties `listed`. */
void kube_table_replace(struct kube_table *table, const struct kube_resource *resource,
			struct kube_table *listed);
void kube_table_clear(struct kube_table *table);

/* Adds or replaces a NIC by a copy; NULL removes it. Returns whether that is a change. */
bool kube_store_nic(struct kube_store *store, const char *id, const struct kube_nic *nic);
/* Returns the pod of a NIC, or NULL if the store lacks it or its namespace. */
const struct kube_pod *kube_pod_of(const struct kube_store *store, const struct kube_nic *nic);
#define KUBE_UNKNOWN_POD "the API server has not told of the pod %s/%s"
/* Whether the pod was created after `chained_since`. Static pods, whose age is unknown, are not. */
bool kube_is_younger_than_chain(const struct kube_store *store, const struct kube_pod *pod);
void kube_store_free(struct kube_store *store);

#endif
