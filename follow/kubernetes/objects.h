/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_KUBERNETES_OBJECTS_H
#define DFW_KUBERNETES_OBJECTS_H

/* The parts of Kubernetes objects that matter to dfw. Each F(...) line declares a struct field, and
 * must name its source: FROM(), READ_BY() or BUILT. decode.c checks that when it is compiled.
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
#define PROFILE_TAG   "ns:dfw/profile"
#define DIGEST_LEN    21

/* Gives a field's source as a JSON pointer (RFC 6901), in which "~1" stands for a slash within a
 * key. Array indexes are not supported. The field stays empty if the value is missing or has
 * another type. */
#define FROM(pointer) .key = (pointer)
/* Names the function of decode.c that returns a field's value, given an arena and the JSON. */
#define READ_BY(function) .key = NULL
/* Marks a field of a policy or of a pod's port, which the code that builds the record must set. */
#define BUILT .required = false

enum kube_protocol { KUBE_NO_PROTOCOL, KUBE_TCP, KUBE_UDP, KUBE_SCTP };
ENUM_DECLARE(kube_protocol);

/* A selector is a list of requirements, all of which must hold. */
#define KUBE_REQUIREMENT_FIELDS(F)                                                   \
	F(string, key, VIEWER, "the key of a tag", BUILT)                            \
	F(string_list, values, VIEWER, "the tag has one of these; none: any", BUILT, \
	  .omit_empty = true)                                                        \
	F(boolean, negated, VIEWER, "the opposite must hold", BUILT, .key = "not")
RECORD_DECLARE(kube_requirement, KUBE_REQUIREMENT_FIELDS);
OPTIONAL_DECLARE(kube_requirement_list);

/* ---- Workloads ------------------------------------------------------------------------------- */

#define KUBE_NAMESPACE_FIELDS(F) \
	F(string_map, tags, VIEWER, "its name and labels", READ_BY(namespace_tags))
RECORD_DECLARE(kube_namespace, KUBE_NAMESPACE_FIELDS);

#define KUBE_NODE_FIELDS(F)                                                         \
	F(string_map, tags, VIEWER, "its name and labels", READ_BY(node_tags))      \
	F(string_list, addresses, VIEWER, "its addresses", READ_BY(node_addresses)) \
	F(string_list, subnets, VIEWER, "those for its pods", READ_BY(node_subnets))
RECORD_DECLARE(kube_node, KUBE_NODE_FIELDS);

#define KUBE_NAMED_PORT_FIELDS(F)                                        \
	F(string, name, VIEWER, "the name of a container's port", BUILT) \
	F(u16, tcp, VIEWER, "its number for TCP, or 0", BUILT)           \
	F(u16, udp, VIEWER, "its number for UDP, or 0", BUILT)           \
	F(u16, sctp, VIEWER, "its number for SCTP, or 0", BUILT)
RECORD_DECLARE(kube_named_port, KUBE_NAMED_PORT_FIELDS);

#define KUBE_HOST_PORT_FIELDS(F)                                   \
	F(kube_protocol, protocol, VIEWER, "its protocol", BUILT)  \
	F(u16, port, VIEWER, "the port of the node", BUILT)        \
	F(u16, target, VIEWER, "the port of the container", BUILT) \
	F(optional_string, address, VIEWER, "the node's address; NULL: all of them", BUILT)
RECORD_DECLARE(kube_host_port, KUBE_HOST_PORT_FIELDS);

#define KUBE_POD_FIELDS(F)                                                                         \
	F(string, key, VIEWER, "NAMESPACE/NAME", READ_BY(kube_title))                              \
	F(string, namespace, VIEWER, "its namespace", FROM("/metadata/namespace"))                 \
	F(string, uid, VIEWER, "its UID", FROM("/metadata/uid"))                                   \
	F(string, mirror, VIEWER, "the UID of the static pod that it mirrors",                     \
	  FROM("/metadata/annotations/kubernetes.io~1config.mirror"))                              \
	F(string, node, VIEWER, "its node", FROM("/spec/nodeName"))                                \
	F(boolean, host_network, VIEWER, "it uses its node's network", FROM("/spec/hostNetwork"))  \
	F(optional_string, terminating, VIEWER, "set while it ends",                               \
	  FROM("/metadata/deletionTimestamp"))                                                     \
	F(string, created, VIEWER, "when it was created", FROM("/metadata/creationTimestamp"))     \
	F(boolean, finished, VIEWER, "it has succeeded or failed", READ_BY(pod_has_finished))      \
	F(optional_string, vm, VIEWER, "the VirtualMachineInstance that owns it", READ_BY(pod_vm)) \
	F(string, vm_uid, VIEWER, "the UID of that owner", READ_BY(pod_vm_uid))                    \
	F(optional_string, migration, VIEWER, "set if KubeVirt has made it as a target",           \
	  FROM("/metadata/labels/kubevirt.io~1migrationJobUID"))                                   \
	F(string_map, tags, VIEWER, "its name and labels", READ_BY(pod_tags))                      \
	F(followed_addresses_map, addresses, VIEWER, "by network", READ_BY(pod_addresses))         \
	F(kube_named_port_list, ports, VIEWER, "sorted by name", READ_BY(pod_named_ports))         \
	F(kube_host_port_list, host_ports, VIEWER, "ports of its node that lead to it",            \
	  READ_BY(pod_host_ports))
RECORD_DECLARE(kube_pod, KUBE_POD_FIELDS);

#define KUBE_VM_NIC_FIELDS(F)                                                                \
	F(string, id, VIEWER, "the id of its vport", BUILT)                                  \
	F(string_list, interfaces, VIEWER, "the names that it may have in a pod", BUILT)     \
	F(string_list, macs, VIEWER, "the guest's, if the network can see them", BUILT)      \
	F(optional_string, network, VIEWER, "NULL: the pod network", BUILT)                  \
	F(boolean, behind_nat, VIEWER, "the network sees only the pod's addresses", BUILT)   \
	F(string_list, ips, VIEWER, "those in the VM's status", BUILT)                       \
	F(optional_string, unfiltered, VIEWER, "its name, if no CNI plugin makes it", BUILT, \
	  .omit_empty = true)                                                                \
	F(boolean, bridged, VIEWER, "only the guest uses the pod's interface", BUILT)
RECORD_DECLARE(kube_vm_nic, KUBE_VM_NIC_FIELDS);

/* A VirtualMachineInstance of KubeVirt. */
#define KUBE_VM_FIELDS(F)                                                                         \
	F(kube_vm_nic_list, nics, VIEWER, "its NICs", READ_BY(vm_nics))                           \
	F(string, uid, VIEWER, "its UID", FROM("/metadata/uid"))                                  \
	F(string, created, VIEWER, "when it was created", FROM("/metadata/creationTimestamp"))    \
	F(string_list, pods, VIEWER, "the UIDs of its pods; sorted", READ_BY(vm_pods))            \
	F(string, node, VIEWER, "where it runs", FROM("/status/nodeName"))                        \
	F(string, source_node, VIEWER, "of its latest migration",                                 \
	  FROM("/status/migrationState/sourceNode"))                                              \
	F(string, source_pod, VIEWER, "likewise", FROM("/status/migrationState/sourcePod"))       \
	F(string, target_node, VIEWER, "likewise", FROM("/status/migrationState/targetNode"))     \
	F(string, target_pod, VIEWER, "likewise", FROM("/status/migrationState/targetPod"))       \
	F(string, source_uid, VIEWER, "likewise, if it joins two instances",                      \
	  FROM("/status/migrationState/sourceState/virtualMachineInstanceUID"))                   \
	F(string, target_uid, VIEWER, "likewise",                                                 \
	  FROM("/status/migrationState/targetState/virtualMachineInstanceUID"))                   \
	F(boolean, completed, VIEWER, "that has ended", FROM("/status/migrationState/completed")) \
	F(boolean, failed, VIEWER, "that has failed", FROM("/status/migrationState/failed"))
RECORD_DECLARE(kube_vm, KUBE_VM_FIELDS);

/* What a NIC remembers of its pod's VM, since a tenant can change the pod's owner. */
#define KUBE_LAUNCHER_FIELDS(F)                                                             \
	F(optional_string, vm, VIEWER, "its name; NULL: there is none", .omit_empty = true) \
	F(optional_string, vm_uid, VIEWER, "its UID", .omit_empty = true)                   \
	F(boolean, got_vm, VIEWER, "the pod has, or had, the VM's vports", .omit_empty = true)
RECORD_DECLARE(kube_launcher, KUBE_LAUNCHER_FIELDS);

/* An interface of a pod on this node, as the CNI plugin dfw-cni reports it. */
#define KUBE_NIC_FIELDS(F)                                                                   \
	F(string, container, VIEWER, "the id of the pod's sandbox")                          \
	F(string, interface, VIEWER, "its name within the pod")                              \
	F(string, namespace, VIEWER, "the pod's namespace")                                  \
	F(string, pod, VIEWER, "the pod's name")                                             \
	F(string, uid, VIEWER, "the pod's UID")                                              \
	F(string, network, VIEWER, POD_NETWORK ", or NAMESPACE/NAME")                        \
	F(string, dev, VIEWER, "its peer on the node")                                       \
	F(u32, ifindex, VIEWER, "the index of that device")                                  \
	F(string, mac, VIEWER, "its MAC; empty: it is unknown")                              \
	F(string_list, ips, VIEWER, "its addresses")                                         \
	F(string_list, cidrs, VIEWER, "the same, with prefix lengths", .omit_empty = true)   \
	F(string_list, node_ips, VIEWER, "the addresses from which the node calls it")       \
	F(optional_string, profile, VIEWER, "its vport's profile")                           \
	F(boolean, was_running, VIEWER, "it has run unfiltered", .omit_empty = true)         \
	F(string, bridge, VIEWER, "the follower adds this: its bridge; empty: it is routed") \
	F(kube_launcher, launcher, VIEWER, "the follower adds this", .embedded = true)       \
	F(optional_string, class, VIEWER, "the follower adds this: see kube_class_of()")
RECORD_DECLARE(kube_nic, KUBE_NIC_FIELDS);

/* ---- Services -------------------------------------------------------------------------------- */

#define KUBE_SERVICE_PORT_FIELDS(F)                                                \
	F(string, name, VIEWER, "its name in the EndpointSlices", FROM("/name"))   \
	F(kube_protocol, protocol, VIEWER, "its protocol", READ_BY(port_protocol)) \
	F(u16, port, VIEWER, "at the Service's addresses", READ_BY(port_number))   \
	F(u16, node_port, VIEWER, "at the nodes' addresses, or 0", READ_BY(port_on_nodes))
RECORD_DECLARE(kube_service_port, KUBE_SERVICE_PORT_FIELDS);

#define KUBE_SERVICE_FIELDS(F)                                                                   \
	F(string, title, VIEWER, "NAMESPACE/NAME", READ_BY(kube_title))                          \
	F(string_list, cluster_ips, VIEWER, "its cluster IPs", READ_BY(service_cluster_ips))     \
	F(string_list, external_ips, VIEWER, "its external IPs, and those of its load balancer", \
	  READ_BY(service_external_ips))                                                         \
	F(kube_service_port_list, ports, VIEWER, "its ports", READ_BY(service_ports))            \
	F(boolean, masquerades, VIEWER,                                                          \
	  "calls to its node ports and external IPs arrive as the node's",                       \
	  READ_BY(service_masquerades))
RECORD_DECLARE(kube_service, KUBE_SERVICE_FIELDS);

#define KUBE_SLICE_FIELDS(F)                                                                      \
	F(string, service, VIEWER, "the name of its Service", READ_BY(slice_service))             \
	F(string_list, addresses, VIEWER, "of its serving endpoints", READ_BY(slice_addresses))   \
	F(u64_map, ports, VIEWER, "the endpoints' ports, by the names of the Service's",          \
	  READ_BY(slice_ports))                                                                   \
	F(boolean, oversized, VIEWER, "it exceeds its namespace's quota", READ_BY(not_oversized), \
	  .omit_empty = true)
RECORD_DECLARE(kube_slice, KUBE_SLICE_FIELDS);

/* ---- NetworkPolicy, MultiNetworkPolicy and ClusterNetworkPolicy ------------------------------ */

/* The policy tiers that are generated for Kubernetes, in order of evaluation. */
enum kube_tier {
	KUBE_NODE,
	KUBE_SERVICES,
	KUBE_ADMIN,
	KUBE_NAMESPACES,
	KUBE_BASELINE,
	KUBE_DEFAULT,
	KUBE_RESOLVERS /* no packet reaches it */
};

enum kube_direction { KUBE_INGRESS, KUBE_EGRESS };
ENUM_DECLARE(kube_direction);

enum kube_action { KUBE_DROP, KUBE_ALLOW, KUBE_PASS };
ENUM_DECLARE(kube_action);

/* Exactly one of `pods`, `nodes`, `cidr` and `fqdn` is set. */
#define KUBE_PEER_FIELDS(F)                                                                        \
	F(optional_kube_requirement_list, pods, VIEWER, "selects pods", BUILT, .omit_empty = true) \
	F(optional_kube_requirement_list, namespaces, VIEWER, "selects their namespaces", BUILT,   \
	  .omit_empty = true)                                                                      \
	F(string_list, compared, VIEWER,                                                           \
	  "keys of tags that its namespace shares with the subject's", BUILT, .omit_empty = true)  \
	F(boolean, differs, VIEWER, "instead, one of these must differ", BUILT,                    \
	  .omit_empty = true)                                                                      \
	F(optional_string, only, VIEWER, "the one namespace that can match", BUILT,                \
	  .omit_empty = true)                                                                      \
	F(optional_kube_requirement_list, nodes, VIEWER, "selects nodes", BUILT,                   \
	  .omit_empty = true)                                                                      \
	F(optional_string, cidr, VIEWER, "a prefix", BUILT, .omit_empty = true)                    \
	F(string_list, except, VIEWER, "prefixes that it leaves out", BUILT, .omit_empty = true)   \
	F(optional_string, fqdn, VIEWER, "a domain name", BUILT, .omit_empty = true)
RECORD_DECLARE(kube_peer, KUBE_PEER_FIELDS);
OPTIONAL_DECLARE(kube_peer_list);

#define KUBE_PORT_FIELDS(F)                                                                       \
	F(kube_protocol, protocol, VIEWER, "a named port may lack it", BUILT, .omit_empty = true) \
	F(u16, first, VIEWER, "the first of a range", BUILT, .omit_empty = true)                  \
	F(u16, last, VIEWER, "the last of that range", BUILT, .omit_empty = true)                 \
	F(optional_string, name, VIEWER, "a named port, in place of a range", BUILT,              \
	  .omit_empty = true)
RECORD_DECLARE(kube_port, KUBE_PORT_FIELDS);
OPTIONAL_DECLARE(kube_port_list);

/* A rule of a network policy. NULL for `peers` or `ports` matches everything, while an empty list
 * matches nothing. */
#define KUBE_RULE_FIELDS(F)                                                                   \
	F(u32, index, VIEWER, "its place in spec.ingress or spec.egress", BUILT)              \
	F(u32, tier, VIEWER, "its policy's enum kube_tier", BUILT)                            \
	F(kube_direction, direction, VIEWER, "its direction", BUILT)                          \
	F(kube_action, action, VIEWER, "its action", BUILT)                                   \
	F(boolean, private_addresses, VIEWER, "its public names may have private addresses",  \
	  BUILT, .omit_empty = true)                                                          \
	F(optional_kube_peer_list, peers, VIEWER, "the other end", BUILT, .omit_empty = true) \
	F(optional_kube_port_list, ports, VIEWER, "the destination ports", BUILT,             \
	  .omit_empty = true)
RECORD_DECLARE(kube_rule, KUBE_RULE_FIELDS);

#define KUBE_POLICY_FIELDS(F)                                                                     \
	F(string, title, VIEWER, "NAME, or NAMESPACE/NAME", BUILT)                                \
	F(string, kind, VIEWER, "its kind in the API", BUILT)                                     \
	F(u32, tier, VIEWER, "an enum kube_tier", BUILT)                                          \
	F(u16, priority, VIEWER, "the lowest comes first in its tier", BUILT, .omit_empty = true) \
	F(string_list, networks, VIEWER, "where it applies; sorted", BUILT)                       \
	F(kube_peer, subject, VIEWER, "the pods that it applies to", BUILT)                       \
	F(kube_rule_list, rules, VIEWER, "its rules, with those that isolate its pods", BUILT)    \
	F(optional_string, warning, VIEWER, "what is wrong with it", BUILT, .omit_empty = true)   \
	F(optional_string, egress, VIEWER, "a digest of its rules for egress, if it has any",     \
	  BUILT, .omit_empty = true)                                                              \
	F(boolean, oversized, VIEWER, "it exceeds its namespace's quota", BUILT, .omit_empty = true)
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
