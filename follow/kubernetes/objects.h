/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_OBJECTS_H
#define DFW_KUBERNETES_OBJECTS_H

/* The parts of Kubernetes objects that matter to dfw. Each F(...) line declares a struct field. A
 * field with FROM() is filled automatically from that path in the API's JSON, and stays empty if
 * the value is missing or has another type. decode.c and decode_policy.c compute the other fields.
 * An object counts as changed only if one of these fields has changed.
 *
 * Addresses are in canonical text form. Maps are sorted for binary search, since tenants control
 * their size. */

#include <dfw/cni.h>

#include "follow/core/follow.h"

#define POD_NETWORK   DFW_CNI_POD_NETWORK
#define NAMESPACE_TAG "k8s:namespace"
#define POD_TAG	      "k8s:pod"
#define NETWORK_TAG   "k8s:network"
#define CLASS_TAG     "k8s:class"
#define DIGEST_LEN    21

/* Gives a field's source as a JSON pointer (RFC 6901), in which "~1" stands for a slash within a
 * key. Array indexes are not supported. */
#define FROM(pointer) .key = (pointer)

enum kube_protocol { KUBE_NO_PROTOCOL, KUBE_TCP, KUBE_UDP, KUBE_SCTP };
ENUM_DECLARE(kube_protocol);

/* ---- Workloads ------------------------------------------------------------------------------- */

#define KUBE_NAMESPACE_FIELDS(F) F(string_map, tags, VIEWER, "its name and labels")
RECORD_DECLARE(kube_namespace, KUBE_NAMESPACE_FIELDS);

#define KUBE_NODE_FIELDS(F)                                \
	F(string_map, tags, VIEWER, "its name and labels") \
	F(string_list, addresses, VIEWER, "its addresses")
RECORD_DECLARE(kube_node, KUBE_NODE_FIELDS);

#define KUBE_NAMED_PORT_FIELDS(F)                                 \
	F(string, name, VIEWER, "the name of a container's port") \
	F(u16, tcp, VIEWER, "its number for TCP, or 0")           \
	F(u16, udp, VIEWER, "its number for UDP, or 0")           \
	F(u16, sctp, VIEWER, "its number for SCTP, or 0")
RECORD_DECLARE(kube_named_port, KUBE_NAMED_PORT_FIELDS);

#define KUBE_HOST_PORT_FIELDS(F)                            \
	F(kube_protocol, protocol, VIEWER, "its protocol")  \
	F(u16, port, VIEWER, "the port of the node")        \
	F(u16, target, VIEWER, "the port of the container") \
	F(optional_string, address, VIEWER, "the node's address; NULL: all of them")
RECORD_DECLARE(kube_host_port, KUBE_HOST_PORT_FIELDS);

#define KUBE_POD_FIELDS(F)                                                                        \
	F(string, key, VIEWER, "NAMESPACE/NAME")                                                  \
	F(string, namespace, VIEWER, "its namespace", FROM("/metadata/namespace"))                \
	F(string, uid, VIEWER, "its UID", FROM("/metadata/uid"))                                  \
	F(string, mirror, VIEWER, "the UID of the static pod that it mirrors",                    \
	  FROM("/metadata/annotations/kubernetes.io~1config.mirror"))                             \
	F(string, node, VIEWER, "its node", FROM("/spec/nodeName"))                               \
	F(boolean, host_network, VIEWER, "it uses its node's network", FROM("/spec/hostNetwork")) \
	F(optional_string, terminating, VIEWER, "set while it ends",                              \
	  FROM("/metadata/deletionTimestamp"))                                                    \
	F(optional_string, migration, VIEWER, "set if a VM migrates into it",                     \
	  FROM("/metadata/labels/kubevirt.io~1migrationJobUID"))                                  \
	F(boolean, finished, VIEWER, "it has succeeded or failed")                                \
	F(optional_string, vm, VIEWER, "the VirtualMachineInstance that owns it")                 \
	F(string_map, tags, VIEWER, "its name and labels")                                        \
	F(followed_addresses_map, addresses, VIEWER, "by network")                                \
	F(kube_named_port_list, ports, VIEWER, "sorted by name")                                  \
	F(kube_host_port_list, host_ports, VIEWER, "ports of its node that lead to it")
RECORD_DECLARE(kube_pod, KUBE_POD_FIELDS);

/* A VirtualMachineInstance of KubeVirt. */
#define KUBE_VM_FIELDS(F)                                                                     \
	F(followed_addresses_map, addresses, VIEWER, "by network, as its guest reports them") \
	F(followed_addresses_map, macs, VIEWER, "by the interface of its pod")
RECORD_DECLARE(kube_vm, KUBE_VM_FIELDS);

/* An interface of a pod on this node, as the CNI plugin dfw-cni reports it. */
#define KUBE_NIC_FIELDS(F)                                                             \
	F(string, container, VIEWER, "the id of the pod's sandbox")                    \
	F(string, interface, VIEWER, "its name within the pod")                        \
	F(string, namespace, VIEWER, "the pod's namespace")                            \
	F(string, pod, VIEWER, "the pod's name")                                       \
	F(string, uid, VIEWER, "the pod's UID")                                        \
	F(string, network, VIEWER, POD_NETWORK ", or NAMESPACE/NAME")                  \
	F(string, dev, VIEWER, "its peer on the node")                                 \
	F(u32, ifindex, VIEWER, "the index of that device")                            \
	F(string, mac, VIEWER, "its MAC")                                              \
	F(string_list, ips, VIEWER, "its addresses")                                   \
	F(string_list, node_ips, VIEWER, "the addresses from which the node calls it") \
	F(optional_string, profile, VIEWER, "its vport's profile")                     \
	F(optional_string, class, VIEWER, "the follower adds this: see kube_class_of()")
RECORD_DECLARE(kube_nic, KUBE_NIC_FIELDS);

/* ---- Services -------------------------------------------------------------------------------- */

#define KUBE_SERVICE_PORT_FIELDS(F)                                              \
	F(string, name, VIEWER, "its name in the EndpointSlices", FROM("/name")) \
	F(kube_protocol, protocol, VIEWER, "its protocol")                       \
	F(u16, port, VIEWER, "at the Service's addresses")                       \
	F(u16, node_port, VIEWER, "at the nodes' addresses, or 0")
RECORD_DECLARE(kube_service_port, KUBE_SERVICE_PORT_FIELDS);

#define KUBE_SERVICE_FIELDS(F)                                                                   \
	F(string, title, VIEWER, "NAMESPACE/NAME")                                               \
	F(string_list, cluster_ips, VIEWER, "its cluster IPs")                                   \
	F(string_list, external_ips, VIEWER, "its external IPs, and those of its load balancer") \
	F(kube_service_port_list, ports, VIEWER, "its ports")                                    \
	F(boolean, masquerades, VIEWER,                                                          \
	  "calls to its node ports and external IPs arrive as the node's")
RECORD_DECLARE(kube_service, KUBE_SERVICE_FIELDS);

#define KUBE_SLICE_FIELDS(F)                                                             \
	F(string, service, VIEWER, "the name of its Service")                            \
	F(string_list, addresses, VIEWER, "of its endpoints")                            \
	F(u64_map, ports, VIEWER, "the endpoints' ports, by the names of the Service's") \
	F(boolean, oversized, VIEWER, "it exceeds its namespace's quota", .omit_empty = true)
RECORD_DECLARE(kube_slice, KUBE_SLICE_FIELDS);

/* ---- NetworkPolicy, MultiNetworkPolicy and ClusterNetworkPolicy ------------------------------ */

/* The policy tiers that are generated for Kubernetes, in order of evaluation. */
enum kube_tier {
	KUBE_NODE,
	KUBE_SERVICES,
	KUBE_ADMIN,
	KUBE_NAMESPACES,
	KUBE_BASELINE,
	KUBE_DEFAULT
};

enum kube_direction { KUBE_INGRESS, KUBE_EGRESS };
ENUM_DECLARE(kube_direction);

enum kube_action { KUBE_DROP, KUBE_ALLOW, KUBE_PASS };
ENUM_DECLARE(kube_action);

/* A selector is a list of requirements, all of which must hold. */
#define KUBE_REQUIREMENT_FIELDS(F)                                                                \
	F(string, key, VIEWER, "the key of a tag")                                                \
	F(string_list, values, VIEWER, "the tag has one of these; none: any", .omit_empty = true) \
	F(boolean, negated, VIEWER, "the opposite must hold", .key = "not")
RECORD_DECLARE(kube_requirement, KUBE_REQUIREMENT_FIELDS);
OPTIONAL_DECLARE(kube_requirement_list);

/* Exactly one of `pods`, `nodes`, `cidr` and `fqdn` is set. */
#define KUBE_PEER_FIELDS(F)                                                                      \
	F(optional_kube_requirement_list, pods, VIEWER, "selects pods", .omit_empty = true)      \
	F(optional_kube_requirement_list, namespaces, VIEWER, "selects their namespaces",        \
	  .omit_empty = true)                                                                    \
	F(optional_string, only, VIEWER, "the one namespace that can match", .omit_empty = true) \
	F(optional_kube_requirement_list, nodes, VIEWER, "selects nodes", .omit_empty = true)    \
	F(optional_string, cidr, VIEWER, "a prefix", .omit_empty = true)                         \
	F(string_list, except, VIEWER, "prefixes that it leaves out", .omit_empty = true)        \
	F(optional_string, fqdn, VIEWER, "a domain name", .omit_empty = true)
RECORD_DECLARE(kube_peer, KUBE_PEER_FIELDS);
OPTIONAL_DECLARE(kube_peer_list);

#define KUBE_PORT_FIELDS(F)                                                                \
	F(kube_protocol, protocol, VIEWER, "a named port may lack it", .omit_empty = true) \
	F(u16, first, VIEWER, "the first of a range", .omit_empty = true)                  \
	F(u16, last, VIEWER, "the last of that range", .omit_empty = true)                 \
	F(optional_string, name, VIEWER, "a named port, in place of a range", .omit_empty = true)
RECORD_DECLARE(kube_port, KUBE_PORT_FIELDS);
OPTIONAL_DECLARE(kube_port_list);

/* A rule of a network policy. NULL for `peers` or `ports` matches everything, while an empty list
 * matches nothing. */
#define KUBE_RULE_FIELDS(F)                                                            \
	F(u32, index, VIEWER, "its place in spec.ingress or spec.egress")              \
	F(u32, tier, VIEWER, "its policy's enum kube_tier")                            \
	F(kube_direction, direction, VIEWER, "its direction")                          \
	F(kube_action, action, VIEWER, "its action")                                   \
	F(optional_kube_peer_list, peers, VIEWER, "the other end", .omit_empty = true) \
	F(optional_kube_port_list, ports, VIEWER, "the destination ports", .omit_empty = true)
RECORD_DECLARE(kube_rule, KUBE_RULE_FIELDS);

#define KUBE_POLICY_FIELDS(F)                                                                 \
	F(string, title, VIEWER, "NAME, or NAMESPACE/NAME")                                   \
	F(string, kind, VIEWER, "its kind in the API")                                        \
	F(u32, tier, VIEWER, "an enum kube_tier")                                             \
	F(u16, priority, VIEWER, "the lowest comes first in its tier", .omit_empty = true)    \
	F(string_list, networks, VIEWER, "where it applies; sorted")                          \
	F(kube_peer, subject, VIEWER, "the pods that it applies to")                          \
	F(kube_rule_list, rules, VIEWER, "its rules, with those that isolate its pods")       \
	F(optional_string, warning, VIEWER, "what is wrong with it", .omit_empty = true)      \
	F(optional_string, egress, VIEWER, "a digest of its rules for egress, if it has any", \
	  .omit_empty = true)                                                                 \
	F(boolean, oversized, VIEWER, "it exceeds its namespace's quota", .omit_empty = true)
RECORD_DECLARE(kube_policy, KUBE_POLICY_FIELDS);

/* ---- Functions ------------------------------------------------------------------------------- */

/* Writes and returns a cryptographic hash of the value, so that tenants cannot craft collisions. */
#define kube_digest(name, value, text) \
	kube_digest_value(&type_##name, (const ctype_##name *){value}, text)
const char *kube_digest_value(const struct value_type *type, const void *value,
			      char text[DIGEST_LEN]);

/* Returns dfw's name of a protocol. */
const char *kube_protocol_name(enum kube_protocol protocol);
/* Returns a pointer to port->tcp, port->udp or port->sctp, depending on the protocol. */
uint16_t *kube_named_port_slot(struct kube_named_port *port, enum kube_protocol protocol);

/* Returns the list of `key` in a sorted map, or NULL. */
const struct string_list *kube_list_at(const struct followed_addresses_map *map, const char *key);
/* Returns the lists as a sorted map, and clears the dictionary. */
struct followed_addresses_map kube_sorted_lists(struct arena *arena, struct string_lists *lists);

#endif
