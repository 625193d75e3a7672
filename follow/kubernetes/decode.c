// SPDX-License-Identifier: GPL-2.0
/* Decodes namespaces, nodes, pods, VMs, Services and EndpointSlices. Invalid parts are left out. */
#include <sodium.h>

#include <dfw/vport.h>

#include "addr.h"
#include "decode.h"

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

bool kube_decode_namespace(struct arena *arena, const json_t *object, void *record)
{
	struct kube_namespace *namespace = record;

	namespace->tags = read_tags(arena, object, "ns", NAMESPACE_TAG);
	return true;
}

bool kube_decode_node(struct arena *arena, const json_t *object, void *record)
{
	struct kube_node *node = record;

	node->tags = read_tags(arena, object, "node", "k8s:node");
	add_addresses(arena, &node->addresses, JSON_AT(object, "status", "addresses"), "address");
	return true;
}

/* ---- Pods ------------------------------------------------------------------------------------ */

static struct followed_addresses_map read_pod_addresses(struct arena *arena, const json_t *object)
{
	char *status = arena_strdup(arena, TEXT_AT(object, "metadata", "annotations",
						   "k8s.v1.cni.cncf.io/network-status"));
	_cleanup_json_ json_t *nics = platform_json_parse(status, strlen(status));
	struct string_lists lists = {};

	add_addresses(arena, string_lists_at(&lists, POD_NETWORK),
		      JSON_AT(object, "status", "podIPs"), "ip");
	EACH_ELEMENT (nic, nics) {
		const char *network = kube_qualify_network(arena, object, TEXT_AT(nic, "name"));

		if (network && !json_is_true(JSON_AT(nic, "default")))
			add_reported(arena, string_lists_at(&lists, network), JSON_AT(nic, "ips"));
	}
	return kube_sorted_lists(arena, &lists);
}

struct named_port_dict {
	DICT_OF(struct kube_named_port);
};

static void read_container(struct arena *arena, const json_t *container, struct kube_pod *pod,
			   struct named_port_dict *named_ports)
{
	EACH_ELEMENT (given, JSON_AT(container, "ports")) {
		const char *name = json_text(given, "name");
		struct kube_host_port port = {
			.protocol = kube_read_protocol(given),
			.port = kube_read_port(given, "hostPort"),
			.target = kube_read_port(given, "containerPort"),
			.address = kube_read_address(arena, JSON_AT(given, "hostIP")),
		};

		if (port.protocol == KUBE_NO_PROTOCOL)
			continue;
		if (streq(port.address, "0.0.0.0") || streq(port.address, "::"))
			port.address = NULL;
		if (port.port)
			*list_push(arena, &pod->host_ports) = port;
		if (name && port.target) {
			struct kube_named_port *named = dict_ensure(named_ports, name, free);
			uint16_t *number = kube_named_port_slot(named, port.protocol);

			/* If several ports have the same name, the first one wins, as for a
			 * Service. */
			named->name = name;
			if (*number == 0)
				*number = port.target;
		}
	}
}

bool kube_decode_pod(struct arena *arena, const json_t *object, void *record)
{
	_cleanup_dict_ struct named_port_dict named_ports = {};
	const char *phase = TEXT_AT(object, "status", "phase");
	struct kube_pod *pod = record;

	if (pod->host_network || !*pod->node)
		return false;
	pod->key =
		arena_printf(arena, "%s/%s", pod->namespace, TEXT_AT(object, "metadata", "name"));
	pod->tags = read_tags(arena, object, "pod", POD_TAG);
	/* A finished pod keeps its addresses in the API, but other pods have them by now. */
	pod->finished = streq(phase, "Succeeded") || streq(phase, "Failed");
	if (!pod->finished)
		pod->addresses = read_pod_addresses(arena, object);
	EACH_ELEMENT (owner, JSON_AT(object, "metadata", "ownerReferences"))
		if (streq(TEXT_AT(owner, "kind"), "VirtualMachineInstance"))
			pod->vm = json_text(owner, "name");

	EACH_ELEMENT (container, JSON_AT(object, "spec", "containers"))
		read_container(arena, container, pod, &named_ports);
	EACH_ELEMENT (sidecar, JSON_AT(object, "spec", "initContainers"))
		if (streq(TEXT_AT(sidecar, "restartPolicy"), "Always"))
			read_container(arena, sidecar, pod, &named_ports);
	dict_for_each (port, &named_ports)
		*list_push(arena, &pod->ports) = *port;
	keyed_sort(&pod->ports);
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

bool kube_decode_vm(struct arena *arena, const json_t *object, void *record)
{
	const json_t *specs = JSON_AT(object, "spec", "domain", "devices", "interfaces");
	const json_t *statuses = JSON_AT(object, "status", "interfaces");
	struct string_lists addresses = {}, macs = {};
	struct kube_vm *vm = record;

	EACH_ELEMENT (entry, JSON_AT(object, "spec", "networks")) {
		const char *name = TEXT_AT(entry, "name");
		const json_t *spec = element_named(specs, name);
		const json_t *status = element_named(statuses, name);
		const char *network = kube_qualify_network(arena, object,
							   TEXT_AT(entry, "multus", "networkName"));
		const char *interface = json_text(status, "podInterfaceName");
		const bool is_primary =
			JSON_AT(entry, "pod") || json_is_true(JSON_AT(entry, "multus", "default"));

		/* The pod network sees the guest's MAC with `bridge`, but not with `masquerade`. */
		if (network)
			add_reported(arena, string_lists_at(&addresses, network),
				     JSON_AT(status, "ipAddresses"));
		else if (!is_primary || !JSON_AT(spec, "bridge"))
			continue;
		if (!interface)
			interface = is_primary ? "eth0" : hashed_interface(arena, name);
		add_mac(arena, string_lists_at(&macs, interface), TEXT_AT(spec, "macAddress"));
		add_mac(arena, string_lists_at(&macs, interface), TEXT_AT(status, "mac"));
	}
	vm->addresses = kube_sorted_lists(arena, &addresses);
	vm->macs = kube_sorted_lists(arena, &macs);
	return true;
}

/* ---- Services -------------------------------------------------------------------------------- */

bool kube_decode_service(struct arena *arena, const json_t *object, void *record)
{
	const json_t *spec = JSON_AT(object, "spec");
	struct kube_service *service = record;

	service->title = kube_title(arena, object);
	service->masquerades = streq(TEXT_AT(spec, "externalTrafficPolicy"), "Cluster");
	add_addresses(arena, &service->cluster_ips, JSON_AT(spec, "clusterIPs"), "");
	/* kube-proxy ignores a Service with this label. Ignore its external IPs too, or a tenant
	 * could use them to affect traffic to arbitrary addresses. */
	if (!JSON_AT(object, "metadata", "labels", "service.kubernetes.io/service-proxy-name")) {
		add_addresses(arena, &service->external_ips, JSON_AT(spec, "externalIPs"), "");
		add_addresses(arena, &service->external_ips,
			      JSON_AT(object, "status", "loadBalancer", "ingress"), "ip");
	}
	EACH_ELEMENT (given, JSON_AT(spec, "ports")) {
		struct kube_service_port port;

		kube_read_rows(arena, &type_kube_service_port, given, &port);
		port.protocol = kube_read_protocol(given);
		port.port = kube_read_port(given, "port");
		port.node_port = kube_read_port(given, "nodePort");
		if (port.protocol != KUBE_NO_PROTOCOL && port.port)
			*list_push(arena, &service->ports) = port;
	}
	return service->cluster_ips.nr > 0;
}

bool kube_decode_slice(struct arena *arena, const json_t *object, void *record)
{
	struct kube_slice *slice = record;

	slice->service =
		json_text(JSON_AT(object, "metadata", "labels"), "kubernetes.io/service-name");
	if (!slice->service)
		return false;
	EACH_ELEMENT (endpoint, JSON_AT(object, "endpoints"))
		add_addresses(arena, &slice->addresses, JSON_AT(endpoint, "addresses"), "");
	EACH_ELEMENT (port, JSON_AT(object, "ports"))
		*list_push(arena, &slice->ports) =
			(struct u64_entry){TEXT_AT(port, "name"), kube_read_port(port, "port")};
	keyed_sort(&slice->ports);
	return true;
}

void kube_shrink_slice(struct arena *arena, void *record)
{
	struct kube_slice *slice = record;

	(void)arena;
	*slice = (struct kube_slice){.service = "", .oversized = true};
}
