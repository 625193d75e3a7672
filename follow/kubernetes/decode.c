// SPDX-License-Identifier: GPL-2.0
/* Decodes namespaces, nodes, pods, VMs, Services and EndpointSlices. Invalid parts are left out. */
#include <sodium.h>

#include <dfw/vport.h>

#include "common/base/addr.h"
#include "follow/kubernetes/decode.h"

/* ---- The sources of fields ------------------------------------------------------------------- */

#define BEGINS_WITH(text, start) (__builtin_strncmp(text, start, sizeof(start) - 1) == 0)

/* Expands to the code that sets one field of *out from the JSON `object`, if the field is declared
 * with READ_BY(function). Fields declared with FROM(path) are set by kube_read_rows() instead. */
#define READ_FIELD(type, member, role, help, ...)                                              \
	{                                                                                      \
		static_assert(BEGINS_WITH(#__VA_ARGS__, "FROM(\"/") ||                         \
				      BEGINS_WITH(#__VA_ARGS__, "READ_BY("),                   \
			      "the field " #member " needs FROM(/path) or READ_BY(function)"); \
		ctype_##type *value = &out->member;                                            \
		FIRST_OPTION(RUN_##__VA_ARGS__);                                               \
	}
#define FIRST_OPTION(option, ...) option
#define RUN_FROM(pointer)	  (void)value
#define RUN_READ_BY(function)	  *value = function(arena, object)

#define CHECK_BUILT(type, member, role, help, ...)        \
	static_assert(BEGINS_WITH(#__VA_ARGS__, "BUILT"), \
		      "set the field " #member " where its record is built, and mark it BUILT");
KUBE_NAMED_PORT_FIELDS(CHECK_BUILT)
KUBE_HOST_PORT_FIELDS(CHECK_BUILT)
KUBE_VM_NIC_FIELDS(CHECK_BUILT)
KUBE_REQUIREMENT_FIELDS(CHECK_BUILT)
KUBE_PEER_FIELDS(CHECK_BUILT)
KUBE_PORT_FIELDS(CHECK_BUILT)
KUBE_RULE_FIELDS(CHECK_BUILT)
KUBE_POLICY_FIELDS(CHECK_BUILT)

/* ---- Namespaces and nodes -------------------------------------------------------------------- */

/* Appends the valid addresses in a JSON array. Its elements are strings, or objects with the
 * address under `key`. */
static void add_addresses(struct arena *arena, struct string_list *list, const json_t *array,
			  const char *key)
{
	EACH_ELEMENT (element, array) {
		const json_t *value = json_is_object(element) ? JSON_AT(element, key) : element;

		strings_add(arena, list, kube_read_address(arena, value));
	}
}

/* Appends addresses from a source that tenants control, so their number is capped at a vport's
 * limit. */
static void add_reported(struct arena *arena, struct string_list *list, const json_t *array)
{
	add_addresses(arena, list, array, "");
	list->nr = MIN(list->nr, DFW_VPORT_ADDRESSES);
}

/* Returns the labels as tags, and the object's name as the tag `name_tag`. */
static struct string_map read_tags(struct arena *arena, const json_t *object, const char *prefix,
				   const char *name_tag)
{
	struct string_map tags = {};

	tags_add(arena, &tags, name_tag, TEXT_AT(object, "metadata", "name"));
	EACH_MEMBER (label, JSON_AT(object, "metadata", "labels")) {
		const char *key = kube_tag_key(arena, prefix, KEY_OF(label));
		const char *value = json_string_value(label);

		if (key && kube_label_value_valid(value))
			tags_add(arena, &tags, key, value);
	}
	keyed_sort(&tags);
	return tags;
}

static struct string_map namespace_tags(struct arena *arena, const json_t *object)
{
	return read_tags(arena, object, "ns", NAMESPACE_TAG);
}

bool kube_decode_namespace(struct arena *arena, const json_t *object, void *record)
{
	struct kube_namespace *out = record;

	KUBE_NAMESPACE_FIELDS(READ_FIELD)
	return true;
}

static struct string_map node_tags(struct arena *arena, const json_t *object)
{
	return read_tags(arena, object, "node", "k8s:node");
}

static struct string_list node_addresses(struct arena *arena, const json_t *object)
{
	struct string_list list = {};

	add_addresses(arena, &list, JSON_AT(object, "status", "addresses"), "address");
	return list;
}

static struct string_list node_subnets(struct arena *arena, const json_t *object)
{
	struct string_list list = {};

	EACH_ELEMENT (cidr, JSON_AT(object, "spec", "podCIDRs"))
		strings_add(arena, &list, kube_read_cidr(arena, cidr));
	return list;
}

bool kube_decode_node(struct arena *arena, const json_t *object, void *record)
{
	struct kube_node *out = record;

	KUBE_NODE_FIELDS(READ_FIELD)
	return true;
}

/* ---- Pods ------------------------------------------------------------------------------------ */

static struct string_map pod_tags(struct arena *arena, const json_t *object)
{
	return read_tags(arena, object, "pod", POD_TAG);
}

static bool pod_has_finished(struct arena *arena, const json_t *object)
{
	const char *phase = TEXT_AT(object, "status", "phase");

	(void)arena;
	return streq(phase, "Succeeded") || streq(phase, "Failed");
}

static const json_t *owning_vm(const json_t *object)
{
	EACH_ELEMENT (owner, JSON_AT(object, "metadata", "ownerReferences"))
		if (streq(TEXT_AT(owner, "kind"), "VirtualMachineInstance"))
			return owner;
	return NULL;
}

static const char *pod_vm(struct arena *arena, const json_t *object)
{
	(void)arena;
	return json_text(owning_vm(object), "name");
}

static const char *pod_vm_uid(struct arena *arena, const json_t *object)
{
	(void)arena;
	return TEXT_AT(owning_vm(object), "uid");
}

static struct followed_addresses_map pod_addresses(struct arena *arena, const json_t *object)
{
	char *status = arena_strdup(arena, TEXT_AT(object, "metadata", "annotations",
						   "k8s.v1.cni.cncf.io/network-status"));
	_cleanup_json_ json_t *nics = platform_json_parse(status, strlen(status));
	struct string_lists lists = {};

	/* A finished pod keeps its addresses in the API, but other pods have them by now. */
	if (pod_has_finished(arena, object))
		return (struct followed_addresses_map){};
	add_addresses(arena, string_lists_at(&lists, POD_NETWORK),
		      JSON_AT(object, "status", "podIPs"), "ip");
	EACH_ELEMENT (nic, nics) {
		const char *name = TEXT_AT(nic, "name");
		const char *network = kube_qualify_network(arena, object, name);
		/* A pod may have a secondary network as its default one. */
		const bool is_pod_network =
			json_is_true(JSON_AT(nic, "default")) && !strchr(name, '/');

		if (network && !is_pod_network)
			add_reported(arena, string_lists_at(&lists, network), JSON_AT(nic, "ips"));
	}
	return kube_sorted_lists(arena, &lists);
}

/* Returns the ports of all containers and sidecars as one array. */
static const json_t *container_ports(struct arena *arena, const json_t *object)
{
	json_t *ports = arena_take_json(arena, must_have(json_array()));

	EACH_ELEMENT (container, JSON_AT(object, "spec", "containers"))
		json_array_extend(ports, JSON_AT(container, "ports"));
	EACH_ELEMENT (sidecar, JSON_AT(object, "spec", "initContainers"))
		if (streq(TEXT_AT(sidecar, "restartPolicy"), "Always"))
			json_array_extend(ports, JSON_AT(sidecar, "ports"));
	return ports;
}

static struct kube_host_port_list pod_host_ports(struct arena *arena, const json_t *object)
{
	struct kube_host_port_list list = {};

	EACH_ELEMENT (given, container_ports(arena, object)) {
		struct kube_host_port port = {
			.protocol = kube_read_protocol(given),
			.port = kube_read_port(given, "hostPort"),
			.target = kube_read_port(given, "containerPort"),
			.address = kube_read_address(arena, JSON_AT(given, "hostIP")),
		};

		if (streq(port.address, "0.0.0.0") || streq(port.address, "::"))
			port.address = NULL;
		if (port.protocol != KUBE_NO_PROTOCOL && port.port)
			*list_push(arena, &list) = port;
	}
	return list;
}

static struct kube_named_port_list pod_named_ports(struct arena *arena, const json_t *object)
{
	_cleanup_dict_ DICT_OF(struct kube_named_port) by_name = {};
	struct kube_named_port_list list = {};

	EACH_ELEMENT (given, container_ports(arena, object)) {
		const enum kube_protocol protocol = kube_read_protocol(given);
		const uint16_t target = kube_read_port(given, "containerPort");
		const char *name = json_text(given, "name");
		struct kube_named_port *named;
		uint16_t *number;

		if (protocol == KUBE_NO_PROTOCOL || !name || !target)
			continue;
		named = dict_ensure(&by_name, name, free);
		named->name = name;
		/* If several ports have the same name, the first one wins, as for a Service. */
		number = kube_named_port_slot(named, protocol);
		if (*number == 0)
			*number = target;
	}
	dict_for_each (port, &by_name)
		*list_push(arena, &list) = *port;
	keyed_sort(&list);
	return list;
}

bool kube_decode_pod(struct arena *arena, const json_t *object, void *record)
{
	struct kube_pod *out = record;

	if (out->host_network || !*out->node)
		return false;
	KUBE_POD_FIELDS(READ_FIELD)
	return true;
}

/* ---- The VMs of KubeVirt --------------------------------------------------------------------- */

static const json_t *element_named(const json_t *array, const char *name)
{
	EACH_ELEMENT (element, array)
		if (streq(TEXT_AT(element, "name"), name))
			return element;
	return NULL;
}

static void add_mac(struct arena *arena, struct string_list *macs, const char *given)
{
	uint8_t mac[6];
	char *text;

	if (strlen(given) != MAC_TEXT_LEN - 1)
		return;
	text = arena_strdup(arena, given);
	for (char *dash = text; (dash = strchr(dash, '-'));)
		*dash = ':';
	if (mac_parse(text, mac) == 0 && !string_list_has(macs, mac_format(mac, text)))
		strings_add(arena, macs, text);
}

/* KubeVirt names a pod's secondary interface by eleven digits of the hash of its network's name. */
static const char *hashed_interface(struct arena *arena, const char *name)
{
	uint8_t hash[crypto_hash_sha256_BYTES];
	char digits[13];

	crypto_hash_sha256(hash, (const uint8_t *)name, strlen(name));
	return arena_printf(arena, "pod%.11s", hex_format(hash, 6, digits));
}

/* Returns the secondary network of an element of spec.networks, or NULL. */
static const char *vm_network(struct arena *arena, const json_t *object, const json_t *entry)
{
	return kube_qualify_network(arena, object, TEXT_AT(entry, "multus", "networkName"));
}

/* Describes an element of spec.networks. */
static struct kube_vm_nic vm_nic(struct arena *arena, const json_t *object, const json_t *entry)
{
	const char *name = TEXT_AT(entry, "name"), *hashed = hashed_interface(arena, name);
	const json_t *spec =
		element_named(JSON_AT(object, "spec", "domain", "devices", "interfaces"), name);
	const json_t *status = element_named(JSON_AT(object, "status", "interfaces"), name);
	const bool is_primary =
		JSON_AT(entry, "pod") || json_is_true(JSON_AT(entry, "multus", "default"));
	struct kube_vm_nic nic = {
		.id = arena_printf(arena, "%s/%s", TEXT_AT(object, "metadata", "uid"), hashed),
		.network = vm_network(arena, object, entry),
		.behind_nat = JSON_AT(spec, "masquerade") || JSON_AT(spec, "passtBinding"),
		.bridged = JSON_AT(spec, "bridge") != NULL,
	};

	/* As with "resourceClaim", whose driver hands the guest a device of its own. */
	if (!JSON_AT(entry, "pod") && !JSON_AT(entry, "multus"))
		nic.unfiltered = name;
	add_reported(arena, &nic.ips, JSON_AT(status, "ipAddresses"));
	/* The status describes the source pod, which may still have a name such as net1. */
	strings_add(arena, &nic.interfaces, json_text(status, "podInterfaceName"));
	if (!is_primary)
		strings_add(arena, &nic.interfaces, hashed);
	else if (nic.interfaces.nr == 0)
		strings_add(arena, &nic.interfaces, "eth0");
	/* The pod network sees the guest's MAC with `bridge`, but not with `masquerade`. */
	if (nic.bridged || (nic.network && !nic.behind_nat)) {
		add_mac(arena, &nic.macs, TEXT_AT(spec, "macAddress"));
		add_mac(arena, &nic.macs, TEXT_AT(status, "mac"));
	}
	return nic;
}

static struct kube_vm_nic_list vm_nics(struct arena *arena, const json_t *object)
{
	struct kube_vm_nic_list nics = {};

	EACH_ELEMENT (entry, JSON_AT(object, "spec", "networks"))
		*list_push(arena, &nics) = vm_nic(arena, object, entry);
	return nics;
}

static struct string_list vm_pods(struct arena *arena, const json_t *object)
{
	struct string_list uids = {};

	EACH_MEMBER (node, JSON_AT(object, "status", "activePods"))
		strings_add(arena, &uids, KEY_OF(node));
	keyed_sort(&uids);
	return uids;
}

bool kube_decode_vm(struct arena *arena, const json_t *object, void *record)
{
	struct kube_vm *out = record;

	KUBE_VM_FIELDS(READ_FIELD)
	return true;
}

/* ---- Services -------------------------------------------------------------------------------- */

static enum kube_protocol port_protocol(struct arena *arena, const json_t *object)
{
	(void)arena;
	return kube_read_protocol(object);
}

static uint16_t port_number(struct arena *arena, const json_t *object)
{
	(void)arena;
	return kube_read_port(object, "port");
}

static uint16_t port_on_nodes(struct arena *arena, const json_t *object)
{
	(void)arena;
	return kube_read_port(object, "nodePort");
}

static struct kube_service_port_list service_ports(struct arena *arena, const json_t *service)
{
	struct kube_service_port_list list = {};

	EACH_ELEMENT (object, JSON_AT(service, "spec", "ports")) {
		struct kube_service_port port, *out = &port;

		kube_read_rows(arena, &type_kube_service_port, object, out);
		KUBE_SERVICE_PORT_FIELDS(READ_FIELD)
		if (port.protocol != KUBE_NO_PROTOCOL && port.port)
			*list_push(arena, &list) = port;
	}
	return list;
}

static struct string_list service_cluster_ips(struct arena *arena, const json_t *object)
{
	struct string_list list = {};

	add_addresses(arena, &list, JSON_AT(object, "spec", "clusterIPs"), "");
	return list;
}

static struct string_list service_external_ips(struct arena *arena, const json_t *object)
{
	struct string_list list = {};

	/* kube-proxy ignores a Service with this label. Ignore its external IPs too, or a tenant
	 * could use them to affect traffic to arbitrary addresses. */
	if (JSON_AT(object, "metadata", "labels", "service.kubernetes.io/service-proxy-name"))
		return list;
	add_addresses(arena, &list, JSON_AT(object, "spec", "externalIPs"), "");
	add_addresses(arena, &list, JSON_AT(object, "status", "loadBalancer", "ingress"), "ip");
	return list;
}

static bool service_masquerades(struct arena *arena, const json_t *object)
{
	(void)arena;
	return streq(TEXT_AT(object, "spec", "externalTrafficPolicy"), "Cluster");
}

bool kube_decode_service(struct arena *arena, const json_t *object, void *record)
{
	struct kube_service *out = record;

	KUBE_SERVICE_FIELDS(READ_FIELD)
	return out->cluster_ips.nr > 0;
}

static const char *slice_service(struct arena *arena, const json_t *object)
{
	(void)arena;
	return json_text(JSON_AT(object, "metadata", "labels"), "kubernetes.io/service-name");
}

/* kube-proxy uses the endpoints that are ready, or else those that serve while they terminate. */
static struct string_list slice_addresses(struct arena *arena, const json_t *object)
{
	struct string_list list = {};

	EACH_ELEMENT (endpoint, JSON_AT(object, "endpoints")) {
		const json_t *conditions = JSON_AT(endpoint, "conditions");
		const bool is_fallback = json_is_true(JSON_AT(conditions, "terminating")) &&
					 !json_is_false(JSON_AT(conditions, "serving"));

		if (is_fallback || !json_is_false(JSON_AT(conditions, "ready")))
			add_addresses(arena, &list, JSON_AT(endpoint, "addresses"), "");
	}
	return list;
}

static struct u64_map slice_ports(struct arena *arena, const json_t *object)
{
	struct u64_map ports = {};

	EACH_ELEMENT (port, JSON_AT(object, "ports"))
		*list_push(arena, &ports) =
			(struct u64_entry){TEXT_AT(port, "name"), kube_read_port(port, "port")};
	keyed_sort(&ports);
	return ports;
}

/* Supplies the initial value of a slice's `oversized`. kube_shrink_slice() sets that field later if
 * the slice exceeds its namespace's quota. */
static bool not_oversized(struct arena *arena, const json_t *object)
{
	(void)arena, (void)object;
	return false;
}

bool kube_decode_slice(struct arena *arena, const json_t *object, void *record)
{
	struct kube_slice *out = record;

	KUBE_SLICE_FIELDS(READ_FIELD)
	return out->service != NULL;
}

void kube_shrink_slice(struct arena *arena, void *record)
{
	struct kube_slice *slice = record;

	(void)arena;
	*slice = (struct kube_slice){.service = "", .oversized = true};
}
