/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_STORE_H
#define DFW_KUBERNETES_STORE_H

/*
 * The store holds the objects of Kubernetes as store[RESOURCE][NAMESPACE][NAME]. The namespace of
 * a cluster's object is "". Each object is checked once, and reduced to the parts that matter:
 *
 *   namespace  {tags}
 *   node       {tags, addresses}
 *   pod        {key, namespace, name, uid, mirror, node, tags, addresses: {NETWORK: []},
 *               ports: {NAME: {PROTOCOL: number}}, vm, migrates, ends,
 *               host_ports: [{name, protocol, port, target, address}]}
 *   VM         {addresses: {NETWORK: []}, macs: {INTERFACE: []}}
 *   service    {title, cluster: [], outer: [], masquerades,
 *               ports: [{name, protocol, port, node_port}]}
 *   slice      {service, addresses, ports: {NAME: number}, bytes, oversized}
 *   policy     {title, kind, tier, priority, networks: {NETWORK: true}, subject: PEER,
 *               rules: [{index, tier, direction, action, peers: [PEER], ports: [PORT]}], warning,
 *               egress: a digest if it has such rules, bytes, oversized}
 *
 *   PEER       {namespaces: SELECTOR, pods: SELECTOR, only: NAMESPACE}, {nodes: SELECTOR},
 *              {cidr, except: []} or {fqdn}
 *   SELECTOR   [{key, values, not}]; the keys are those of tags
 *   PORT       {protocol, first, last} or {protocol, name}; the latter may lack the protocol
 *
 * An object is "oversized" if its namespace has no space for it. It then stands for a denial.
 * A rule without "peers" or "ports" matches all. All addresses are in dfw's spelling.
 */

#include <dfw/cni.h>

#include "json.h"

#define POD_NETWORK   DFW_CNI_POD_NETWORK
#define NAMESPACE_TAG "k8s:namespace"
#define POD_TAG	      "k8s:pod"
#define NETWORK_TAG   "k8s:network"
#define CLASS_TAG     "k8s:class"
#define DIGEST_LEN    21

enum kube_tier {
	KUBE_NODE,
	KUBE_SERVICES,
	KUBE_ADMIN,
	KUBE_NAMESPACES,
	KUBE_BASELINE,
	KUBE_DEFAULT
};

struct kube_resource {
	const char *name; /* in the URL, and in the store */
	const char *kind;
	const char *group; /* the start of the URL's path */
	/* The newest comes first. A last "" asks whether the group has other versions. */
	const char *versions[4];
	bool custom;	/* a cluster may lack it */
	bool secondary; /* secondary networks need it */
	long room;	/* the bytes of JSON that one namespace may take; 0: any */
	/* Returns the reduced object, or NULL if it does not matter. */
	json_t *(*reduce)(const json_t *object);
};

#define KUBE_RESOURCES 9
extern const struct kube_resource kube_resources[KUBE_RESOURCES];

/* Parses JSON that a tenant has had a hand in. It first overwrites the parts of `text` that jansson
 * would refuse, since one such object would hide a whole list. NULL: it is no JSON. */
json_t *kube_parse(char *text, size_t bytes);

/* Puts an object into store[RESOURCE], which is `objects`, or removes it if it is `gone`. `used`
 * counts the bytes of each namespace. A change is noted in changes[NAMESPACE][NAME]. */
void kube_store(json_t *objects, json_t *used, const struct kube_resource *resource,
		const json_t *object, bool gone, json_t *changes);

/* Returns a hash of the value that no tenant can match on purpose. */
const char *kube_digest(const json_t *value, char text[DIGEST_LEN]);

/* Whether the text names a secondary network. */
bool kube_network_valid(const char *text);

/* Whether the array has this text. */
bool kube_lists(const json_t *array, const char *text);

/* Follows a path of keys. NULL: one is missing. */
#define JSON_AT(object, ...) json_follow(object, (const char *const[]){__VA_ARGS__, NULL})

static inline json_t *json_follow(const json_t *object, const char *const *keys)
{
	while (*keys)
		object = json_object_get(object, *keys++);
	return (json_t *)object;
}

/* Returns object[key], which `make` creates if it is missing. */
static inline json_t *json_member(json_t *object, const char *key, json_t *(*make)(void))
{
	if (!json_object_get(object, key))
		json_object_set_new(object, key, make());
	return json_object_get(object, key);
}

/* Sets object[outer][inner], or deletes it if `value` is NULL. No empty object[outer] stays.
 * Returns whether that changed anything. */
bool json_put_within(json_t *object, const char *outer, const char *inner, json_t *value);

/* Replaces an object by an empty one. json_object_clear() would keep its buckets, and visit them
 * all at each later call. */
static inline void json_renew(json_t **object)
{
	json_decref(*object);
	*object = json_object();
}

/* Loops over the elements of an array, or the values of an object. Both may be NULL. */
#define EACH_ELEMENT(element, array)                                             \
	for (json_t *element##_all = (json_t *)(array), *element; element##_all; \
	     element##_all = NULL)                                               \
		for (size_t element##_at = 0;                                    \
		     (element = json_array_get(element##_all, element##_at)); element##_at++)
#define EACH_MEMBER(value, object)                                                              \
	for (json_t *value##_all = (json_t *)(object), *value; value##_all; value##_all = NULL) \
		for (void *value##_at = json_object_iter(value##_all);                          \
		     (value = json_object_iter_value(value##_at));                              \
		     value##_at = json_object_iter_next(value##_all, value##_at))
#define KEY_OF(value) json_object_iter_key(value##_at)

#endif
