// SPDX-License-Identifier: GPL-2.0
/* Type descriptors and accessors for the structs that hold decoded Kubernetes objects. */
#include <sodium.h>

#include "common/base/addr.h"
#include "follow/kubernetes/objects.h"

ENUM_DEFINE(kube_protocol, [KUBE_TCP] = "tcp", [KUBE_UDP] = "udp", [KUBE_SCTP] = "sctp");
ENUM_DEFINE(kube_direction, [KUBE_INGRESS] = "in", [KUBE_EGRESS] = "out");
ENUM_DEFINE(kube_action, [KUBE_DROP] = "drop", [KUBE_ALLOW] = "allow", [KUBE_PASS] = "pass");
RECORD_DEFINE(kube_namespace, KUBE_NAMESPACE_FIELDS);
RECORD_DEFINE(kube_node, KUBE_NODE_FIELDS);
RECORD_DEFINE(kube_named_port, KUBE_NAMED_PORT_FIELDS);
RECORD_DEFINE(kube_host_port, KUBE_HOST_PORT_FIELDS);
RECORD_DEFINE(kube_pod, KUBE_POD_FIELDS);
RECORD_DEFINE(kube_vm_nic, KUBE_VM_NIC_FIELDS);
RECORD_DEFINE(kube_vm, KUBE_VM_FIELDS);
RECORD_DEFINE(kube_launcher, KUBE_LAUNCHER_FIELDS);
RECORD_DEFINE(kube_nic, KUBE_NIC_FIELDS);
RECORD_DEFINE(kube_service_port, KUBE_SERVICE_PORT_FIELDS);
RECORD_DEFINE(kube_service, KUBE_SERVICE_FIELDS);
RECORD_DEFINE(kube_slice, KUBE_SLICE_FIELDS);
RECORD_DEFINE(kube_requirement, KUBE_REQUIREMENT_FIELDS);
OPTIONAL_DEFINE(kube_requirement_list);
RECORD_DEFINE(kube_peer, KUBE_PEER_FIELDS);
OPTIONAL_DEFINE(kube_peer_list);
RECORD_DEFINE(kube_port, KUBE_PORT_FIELDS);
OPTIONAL_DEFINE(kube_port_list);
RECORD_DEFINE(kube_rule, KUBE_RULE_FIELDS);
RECORD_DEFINE(kube_policy, KUBE_POLICY_FIELDS);

const char *kube_digest_value(const struct value_type *type, const void *value,
			      char text[DIGEST_LEN])
{
	_cleanup_json_ json_t *json = value_encode(type, value, NULL);
	_cleanup_free_ char *dump =
		must_have(json_dumps(json, JSON_COMPACT | JSON_ENCODE_ANY | JSON_SORT_KEYS));
	uint8_t hash[crypto_generichash_BYTES_MIN];

	crypto_generichash(hash, sizeof(hash), (const uint8_t *)dump, strlen(dump), NULL, 0);
	return hex_format(hash, DIGEST_LEN / 2, text);
}

const char *kube_protocol_name(enum kube_protocol protocol)
{
	return enum_name(&type_kube_protocol, protocol);
}

uint16_t *kube_named_port_slot(struct kube_named_port *port, enum kube_protocol protocol)
{
	if (protocol == KUBE_TCP)
		return &port->tcp;
	if (protocol == KUBE_UDP)
		return &port->udp;
	return &port->sctp;
}

const struct string_list *kube_list_at(const struct followed_addresses_map *map, const char *key)
{
	const struct followed_addresses_entry *entry = keyed_find(map, key);

	if (!entry)
		return NULL;
	return &entry->value;
}

struct followed_addresses_map kube_sorted_lists(struct arena *arena, struct string_lists *lists)
{
	struct followed_addresses_map map = {};

	dict_for_each (list, lists)
		*list_push(arena, &map) = (struct followed_addresses_entry){
			arena_strdup(arena, dict_key(list)), *list};
	keyed_sort(&map);
	dict_clear(lists);
	return map;
}
