// SPDX-License-Identifier: GPL-2.0
/*
 * Checks and reduces the objects of Kubernetes. The API server checks little in custom resources
 * and annotations, so no text leaves this file unchecked.
 */
#include <arpa/inet.h>
#include <ctype.h>

#include <sodium.h>

#include "addr.h"
#include "api/model/vport.h"
#include "store.h"

#define LOWER_AND_DIGITS "abcdefghijklmnopqrstuvwxyz0123456789"
#define LABEL_LETTERS	 LOWER_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZ-_."
#define NAME_BYTES	 253
#define LABEL_BYTES	 63
#define NETWORK_LEN	 (LABEL_BYTES + NAME_BYTES + 2)
#define DEEPEST		 64	    /* no field that dfw reads lies deeper */
#define LONGEST_NUMBER	 18	    /* digits that fit into json_int_t */
#define POLICIES_BYTES	 (4L << 20) /* in memory they take about 13 times as many */
#define SLICES_BYTES	 (1L << 20)

/* ---- Texts ----------------------------------------------------------------------------------- */

/* Defuses a string's content from `at` on, and returns the index of its closing quote. */
static size_t defuse_string(char *text, size_t at, size_t bytes)
{
	for (; at < bytes && text[at] != '"'; at++) {
		if (text[at] & 0x80)
			text[at] = '?';
		if (text[at] != '\\')
			continue;
		at++;
		/* NUL and halves of surrogate pairs become "?". */
		if (at + 4 < bytes && text[at] == 'u' &&
		    (memcmp(text + at + 1, "0000", 4) == 0 || (text[at + 1] | 0x20) == 'd'))
			for (size_t i = 0; i < 4; i++)
				text[at + 1 + i] = "003f"[i];
	}
	return at < bytes ? at : bytes - 1;
}

json_t *kube_parse(char *text, size_t bytes)
{
	long depth = 0;

	for (size_t at = 0; at < bytes; at++) {
		const size_t start = at;

		depth -= text[at] == '}' || text[at] == ']';
		if (text[at] == '"') {
			at = defuse_string(text, at + 1, bytes);
		} else if (isdigit((unsigned char)text[at])) {
			while (at + 1 < bytes && text[at + 1] &&
			       strchr("0123456789.eE+-", text[at + 1]))
				at++;
			if (at - start >= LONGEST_NUMBER) {
				memset(text + start, ' ', at + 1 - start);
				text[start] = '0';
			}
		}
		const bool opens = text[start] == '{' || text[start] == '[';

		if (depth > DEEPEST)
			memset(text + start, ' ', at + 1 - start);
		depth += opens;
	}
	return json_loadb(text, bytes, 0, NULL);
}

const char *kube_digest(const json_t *value, char text[DIGEST_LEN])
{
	_cleanup_free_ char *dump =
		json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY | JSON_SORT_KEYS);
	uint8_t hash[crypto_generichash_BYTES_MIN];

	crypto_generichash(hash, sizeof(hash), (const uint8_t *)dump, dump ? strlen(dump) : 0, NULL,
			   0);
	return hex_format(hash, DIGEST_LEN / 2, text);
}

bool kube_lists(const json_t *array, const char *text)
{
	EACH_ELEMENT (element, array)
		if (strcmp(json_string_value(element) ?: "", text) == 0)
			return true;
	return false;
}

static bool made_of(const char *text, const char *letters, size_t longest)
{
	return text && !text[strspn(text, letters)] && strlen(text) <= longest;
}

static bool object_name_valid(const char *text, size_t longest)
{
	return made_of(text, LOWER_AND_DIGITS "-.", longest) && isalnum((unsigned char)text[0]);
}

bool kube_network_valid(const char *text)
{
	const size_t length = strspn(text, LOWER_AND_DIGITS "-");

	return length && length <= LABEL_BYTES && text[length] == '/' &&
	       object_name_valid(text + length + 1, NAME_BYTES);
}

static const char *text_within(const json_t *object, const char *outer, const char *key)
{
	return json_text_or(json_object_get(object, outer), key, "");
}

static const char *annotation_of(const json_t *object, const char *key)
{
	return json_text_or(JSON_AT(object, "metadata", "annotations"), key, "");
}

/* Completes a network's name by the namespace of `object`. NULL: it is no name. */
static const char *whole_network(const json_t *object, const char *name, char text[NETWORK_LEN])
{
	const bool whole = strchr(name, '/');
	const int bytes = snprintf(text, NETWORK_LEN, "%s%s%s",
				   whole ? "" : text_within(object, "metadata", "namespace"),
				   whole ? "" : "/", name);

	return bytes < NETWORK_LEN && kube_network_valid(text) ? text : NULL;
}

/* Reads an address or a CIDR as Kubernetes does: with leading zeros, with host bits, and with IPv4
 * inside IPv6. Returns it in dfw's spelling, or NULL. */
static json_t *tidy_prefix(const char *text, bool has_length)
{
	char plain[64], out[PREFIX_TEXT_LEN], *slash;
	unsigned long bits = DFW_ADDR_BITS;
	struct dfw_addr address;
	size_t nr = 0;

	for (; text && *text && nr < sizeof(plain) - 1; text++)
		if (*text != '0' || !isxdigit((unsigned char)text[1]) ||
		    (nr && isxdigit((unsigned char)plain[nr - 1])))
			plain[nr++] = *text;
	plain[nr] = '\0';
	slash = strchr(plain, '/');
	if (!text || *text || !slash == has_length)
		return NULL;
	if (slash) {
		*slash++ = '\0';
		if (!*slash || !made_of(slash, "0123456789", 3))
			return NULL;
		bits = strtoul(slash, NULL, 10) + (strchr(plain, ':') ? 0 : DFW_ADDR_BITS - 32);
	}
	if (bits > DFW_ADDR_BITS ||
	    (addr_parse(plain, &address) < 0 && inet_pton(AF_INET6, plain, address.bytes) != 1))
		return NULL;
	addr_mask(&address, (uint32_t)bits);
	return json_string(prefix_format(&address, (uint32_t)bits, out));
}

/* Appends the valid addresses of `from`. Each is an element, or else its member `key`. */
static json_t *append_tidy(json_t *list, const json_t *from, const char *key)
{
	EACH_ELEMENT (entry, from)
		json_array_append_new(
			list,
			tidy_prefix(json_string_value(entry) ?: json_text(entry, key), false));
	return list;
}

/* Adds the addresses of a NIC that its owner reports. A vport cannot have more. */
static void take_reported(json_t *addresses, const char *network, const json_t *from)
{
	json_t *list = append_tidy(json_member(addresses, network, json_array), from, "");

	while (json_array_size(list) > DFW_VPORT_ADDRESSES)
		json_array_remove(list, json_array_size(list) - 1);
}

/* Returns the key of a label's tag, or NULL. No label has a colon, so none can pose as a tag of dfw
 * or of the operator. */
static const char *tag_of_label(const char *prefix, const char *label, char key[SPEC_TAG_BYTES])
{
	if (!made_of(label, LABEL_LETTERS "/", NETWORK_LEN - 1) || !label[0])
		return NULL;
	if (snprintf(key, SPEC_TAG_BYTES, "%s:%s", prefix, label) >= SPEC_TAG_BYTES) {
		_cleanup_json_ json_t *whole = json_string(label);

		key[SPEC_TAG_BYTES - DIGEST_LEN - 1] = ':';
		kube_digest(whole, key + SPEC_TAG_BYTES - DIGEST_LEN);
	}
	return key;
}

static bool label_value_valid(const json_t *value)
{
	return made_of(json_string_value(value), LABEL_LETTERS, LABEL_BYTES);
}

/* Returns the labels as tags, and the object's name as the tag `own`. */
static json_t *tags_of_labels(const json_t *object, const char *prefix, const char *own)
{
	json_t *tags = json_pack("{s:s}", own, text_within(object, "metadata", "name"));
	char key[SPEC_TAG_BYTES];

	EACH_MEMBER (value, JSON_AT(object, "metadata", "labels"))
		if (label_value_valid(value) && tag_of_label(prefix, KEY_OF(value), key))
			json_object_set(tags, key, value);
	return tags;
}

static const char *const protocols[][2] = {{"TCP", "tcp"}, {"UDP", "udp"}, {"SCTP", "sctp"}};

/* NULL: it is unknown. */
static const char *protocol_of_port(const json_t *port)
{
	const json_t *given = json_object_get(port, "protocol");

	for (size_t i = 0; i < ARRAY_SIZE(protocols); i++)
		if (!given || strcmp(json_string_value(given) ?: "", protocols[i][0]) == 0)
			return protocols[i][1];
	return NULL;
}

/* 0: it is no port. */
static int port_number_at(const json_t *object, const char *key)
{
	const json_int_t number = made_of(json_text(object, key), "0123456789", 5)
					  ? strtol(json_text(object, key), NULL, 10)
					  : json_number(object, key);

	return number > 0 && number <= UINT16_MAX ? (int)number : 0;
}

/* ---- Pods, and the ways to them -------------------------------------------------------------- */

static json_t *reduce_namespace(const json_t *object)
{
	return json_pack("{s:o}", "tags", tags_of_labels(object, "ns", NAMESPACE_TAG));
}

static json_t *reduce_node(const json_t *object)
{
	return json_pack(
		"{s:o, s:o}", "tags", tags_of_labels(object, "node", "k8s:node"), "addresses",
		append_tidy(json_array(), JSON_AT(object, "status", "addresses"), "address"));
}

static json_t *addresses_of_pod(const json_t *object)
{
	_cleanup_free_ char *text =
		strdup(annotation_of(object, "k8s.v1.cni.cncf.io/network-status"));
	_cleanup_json_ json_t *nics = text ? kube_parse(text, strlen(text)) : NULL;
	const char *phase = text_within(object, "status", "phase");
	json_t *addresses = json_object();
	char network[NETWORK_LEN];

	/* A finished pod keeps its addresses in the API, but other pods have them by now. */
	if (strcmp(phase, "Succeeded") == 0 || strcmp(phase, "Failed") == 0)
		return addresses;
	json_object_set_new(addresses, POD_NETWORK,
			    append_tidy(json_array(), JSON_AT(object, "status", "podIPs"), "ip"));
	EACH_ELEMENT (nic, nics)
		if (!json_is_true(json_object_get(nic, "default")) &&
		    whole_network(object, json_text_or(nic, "name", ""), network))
			take_reported(addresses, network, json_object_get(nic, "ips"));
	return addresses;
}

/* The first port of a name counts, as for a Service. */
static void take_named_ports(json_t *ports, const json_t *container)
{
	EACH_ELEMENT (port, json_object_get(container, "ports")) {
		const char *name = json_text(port, "name"), *protocol = protocol_of_port(port);
		const int number = port_number_at(port, "containerPort");

		if (name && protocol && number && !JSON_AT(ports, name, protocol))
			json_object_set_new(json_member(ports, name, json_object), protocol,
					    json_integer(number));
	}
}

static void take_host_ports(json_t *ports, const json_t *container)
{
	EACH_ELEMENT (port, json_object_get(container, "ports")) {
		_cleanup_json_ json_t *address = tidy_prefix(json_text(port, "hostIP"), false);
		const char *text = json_string_value(address) ?: "::";
		const bool any = strcmp(text, "0.0.0.0") == 0 || strcmp(text, "::") == 0;

		if (protocol_of_port(port) && port_number_at(port, "hostPort"))
			json_array_append_new(ports,
					      json_pack("{s:s, s:s, s:i, s:i, s:s*}", "name", "",
							"protocol", protocol_of_port(port), "port",
							port_number_at(port, "hostPort"), "target",
							port_number_at(port, "containerPort"),
							"address", any ? NULL : text));
	}
}

static json_t *reduce_pod(const json_t *object)
{
	const json_t *metadata = json_object_get(object, "metadata");
	const char *namespace = json_text_or(metadata, "namespace", "");
	const char *name = json_text(metadata, "name"), *vm = NULL;
	_cleanup_json_ json_t *host_ports = json_array();
	json_t *ports;

	if (json_is_true(JSON_AT(object, "spec", "hostNetwork")) ||
	    !text_within(object, "spec", "nodeName")[0])
		return NULL;
	ports = json_object();
	EACH_ELEMENT (container, JSON_AT(object, "spec", "containers")) {
		take_named_ports(ports, container);
		take_host_ports(host_ports, container);
	}
	EACH_ELEMENT (sidecar, JSON_AT(object, "spec", "initContainers"))
		if (strcmp(json_text_or(sidecar, "restartPolicy", ""), "Always") == 0) {
			take_named_ports(ports, sidecar);
			take_host_ports(host_ports, sidecar);
		}
	EACH_ELEMENT (owner, json_object_get(metadata, "ownerReferences"))
		if (strcmp(json_text_or(owner, "kind", ""), "VirtualMachineInstance") == 0)
			vm = json_text(owner, "name");
	return json_pack("{s:s++, s:s, s:s, s:s, s:s, s:s, s:o, s:o, s:o, s:s*, s:b, s:b, s:O*}",
			 "key", namespace, "/", name, "namespace", namespace, "name", name, "uid",
			 json_text_or(metadata, "uid", ""), "mirror",
			 annotation_of(object, "kubernetes.io/config.mirror"), "node",
			 text_within(object, "spec", "nodeName"), "tags",
			 tags_of_labels(object, "pod", POD_TAG), "addresses",
			 addresses_of_pod(object), "ports", ports, "vm", vm, "migrates",
			 !!JSON_AT(metadata, "labels", "kubevirt.io/migrationJobUID"), "ends",
			 !!json_text(metadata, "deletionTimestamp"), "host_ports",
			 json_array_size(host_ports) ? host_ports : NULL);
}

static const json_t *element_named(const json_t *array, const char *name)
{
	EACH_ELEMENT (element, array)
		if (strcmp(json_text_or(element, "name", ""), name) == 0)
			return element;
	return NULL;
}

static void take_mac(json_t *macs, const char *given)
{
	char text[MAC_TEXT_LEN];
	uint8_t mac[6];

	if (!given || strlen(given) != MAC_TEXT_LEN - 1)
		return;
	for (size_t i = 0; i < sizeof(text); i++)
		text[i] = (char)(given[i] == '-' ? ':' : given[i]);
	if (mac_parse(text, mac) == 0 && !kube_lists(macs, mac_format(mac, text)))
		json_array_append_new(macs, json_string(text));
}

static json_t *reduce_vm(const json_t *object)
{
	json_t *addresses = json_object(), *macs = json_object();

	EACH_ELEMENT (entry, JSON_AT(object, "spec", "networks")) {
		const char *name = json_text_or(entry, "name", "");
		const json_t *nic = element_named(JSON_AT(object, "status", "interfaces"), name);
		const json_t *wish = element_named(
			JSON_AT(object, "spec", "domain", "devices", "interfaces"), name);
		char network[NETWORK_LEN], interface[16] = "pod";
		uint8_t hash[crypto_hash_sha256_BYTES];
		const bool first = json_object_get(entry, "pod") ||
				   json_is_true(JSON_AT(entry, "multus", "default"));
		json_t *list;

		/* With `masquerade`, the pod network does not see the guest's MAC. */
		if (whole_network(object, text_within(entry, "multus", "networkName"), network))
			take_reported(addresses, network, json_object_get(nic, "ipAddresses"));
		else if (!first || !json_object_get(wish, "bridge"))
			continue;
		/* KubeVirt names the pod's interface by eleven digits of this hash. */
		crypto_hash_sha256(hash, (const uint8_t *)name, strlen(name));
		hex_format(hash, 6, interface + 3);
		interface[14] = '\0';
		list = json_member(
			macs, json_text_or(nic, "podInterfaceName", first ? "eth0" : interface),
			json_array);
		take_mac(list, json_text(wish, "macAddress"));
		take_mac(list, json_text(nic, "mac"));
	}
	return json_pack("{s:o, s:o}", "addresses", addresses, "macs", macs);
}

static json_t *title_of(const json_t *object)
{
	const char *namespace = text_within(object, "metadata", "namespace");

	return json_sprintf("%s%s%s", namespace, namespace[0] ? "/" : "",
			    text_within(object, "metadata", "name"));
}

static json_t *reduce_service(const json_t *object)
{
	const json_t *spec = json_object_get(object, "spec");
	_cleanup_json_ json_t *cluster =
		append_tidy(json_array(), json_object_get(spec, "clusterIPs"), "");
	json_t *outer, *ports;

	if (!json_array_size(cluster))
		return NULL;
	outer = json_array();
	ports = json_array();
	/* kube-proxy leaves such a Service alone, so its owner must not claim addresses by it. */
	if (!JSON_AT(object, "metadata", "labels", "service.kubernetes.io/service-proxy-name")) {
		append_tidy(outer, json_object_get(spec, "externalIPs"), "");
		append_tidy(outer, JSON_AT(object, "status", "loadBalancer", "ingress"), "ip");
	}
	EACH_ELEMENT (port, json_object_get(spec, "ports"))
		if (protocol_of_port(port) && port_number_at(port, "port"))
			json_array_append_new(ports,
					      json_pack("{s:s, s:s, s:i, s:i}", "name",
							json_text_or(port, "name", ""), "protocol",
							protocol_of_port(port), "port",
							port_number_at(port, "port"), "node_port",
							port_number_at(port, "nodePort")));
	return json_pack("{s:o, s:O, s:o, s:o, s:b}", "title", title_of(object), "cluster", cluster,
			 "outer", outer, "ports", ports, "masquerades",
			 strcmp(json_text_or(spec, "externalTrafficPolicy", ""), "Cluster") == 0);
}

static json_t *reduce_slice(const json_t *object)
{
	const char *service =
		json_text(JSON_AT(object, "metadata", "labels"), "kubernetes.io/service-name");
	json_t *addresses, *ports;

	if (!service)
		return NULL;
	addresses = json_array();
	ports = json_object();
	EACH_ELEMENT (endpoint, json_object_get(object, "endpoints"))
		append_tidy(addresses, json_object_get(endpoint, "addresses"), "");
	EACH_ELEMENT (port, json_object_get(object, "ports"))
		json_object_set_new(ports, json_text_or(port, "name", ""),
				    json_integer(port_number_at(port, "port")));
	return json_pack("{s:s, s:o, s:o}", "service", service, "addresses", addresses, "ports",
			 ports);
}

/* ---- Policies -------------------------------------------------------------------------------- */

/* Whether the value is absent, or else has this type. */
static bool absent_or(const json_t *value, json_type type)
{
	return !value || json_is_null(value) || json_typeof(value) == type;
}

/* Appends a requirement to the selector. Returns false if it is not valid. */
static bool take_requirement(json_t *selector, const char *prefix, const char *label,
			     const char *operator, json_t * values)
{
	const bool lists = strcmp(operator, "In") == 0 || strcmp(operator, "NotIn") == 0;
	const bool negated =
		strcmp(operator, "NotIn") == 0 || strcmp(operator, "DoesNotExist") == 0;
	char key[SPEC_TAG_BYTES];

	if (!tag_of_label(prefix, label, key) || lists != (json_array_size(values) > 0) ||
	    (!lists && !negated && strcmp(operator, "Exists") != 0))
		return false;
	EACH_ELEMENT (value, values)
		if (!label_value_valid(value))
			return false;
	json_array_append_new(selector, json_pack("{s:s, s:O*, s:b}", "key", key, "values",
						  lists ? values : NULL, "not", negated));
	return true;
}

/* Leaves out the requirements that are not valid, and then sets *bad. */
static json_t *reduce_selector(const json_t *given, const char *prefix, bool *bad)
{
	const json_t *labels = json_object_get(given, "matchLabels");
	const json_t *expressions = json_object_get(given, "matchExpressions");
	json_t *selector = json_array();

	*bad |= !absent_or(given, JSON_OBJECT) || !absent_or(labels, JSON_OBJECT) ||
		!absent_or(expressions, JSON_ARRAY);
	EACH_MEMBER (value, labels) {
		_cleanup_json_ json_t *values = json_pack("[O]", value);

		*bad |= !take_requirement(selector, prefix, KEY_OF(value), "In", values);
	}
	EACH_ELEMENT (expression, expressions)
		*bad |= !take_requirement(selector, prefix, json_text(expression, "key"),
					  json_text_or(expression, "operator", ""),
					  json_object_get(expression, "values"));
	return selector;
}

/* `only` is the namespace that stands for a missing selector of namespaces; NULL: all do. */
static json_t *reduce_pods(const json_t *namespaces, const json_t *pods, const char *only,
			   bool *bad)
{
	json_t *selector = reduce_selector(namespaces, "ns", bad);

	if (json_is_object(namespaces))
		only = NULL;
	if (only)
		json_array_append_new(
			selector, json_pack("{s:s, s:[s]}", "key", NAMESPACE_TAG, "values", only));
	return json_pack("{s:o, s:o, s:s*}", "namespaces", selector, "pods",
			 reduce_selector(pods, "pod", bad), "only", only);
}

/* Appends the value, whose reference it takes, unless it is missing or `bad`. Returns whether it
 * did. */
static bool take_if_good(json_t *list, json_t *value, bool bad)
{
	if (bad)
		json_decref(TAKE_PTR(value));
	return json_array_append_new(list, value) == 0;
}

static bool take_block(json_t *peers, const json_t *cidr, const json_t *except)
{
	json_t *exceptions = json_array();
	bool bad = !absent_or(except, JSON_ARRAY);

	EACH_ELEMENT (text, except)
		bad |= !take_if_good(exceptions, tidy_prefix(json_string_value(text), true), false);
	return take_if_good(peers,
			    json_pack("{s:o, s:o}", "except", exceptions, "cidr",
				      tidy_prefix(json_string_value(cidr), true)),
			    bad);
}

static bool take_port_range(json_t *ports, const char *protocol, int first, int last, bool all)
{
	return protocol && (all || (first && first <= last)) &&
	       take_if_good(ports,
			    json_pack("{s:s, s:i, s:i}", "protocol", protocol, "first",
				      all ? 0 : first, "last", all ? UINT16_MAX : last),
			    false);
}

static bool take_port_name(json_t *ports, const char *protocol, const char *name)
{
	return object_name_valid(name, LABEL_BYTES) &&
	       take_if_good(ports, json_pack("{s:s*, s:s}", "protocol", protocol, "name", name),
			    false);
}

static bool take_peer(json_t *peers, const json_t *peer, const char *namespace)
{
	const json_t *namespaces = json_object_get(peer, "namespaceSelector");
	const json_t *pods = json_object_get(peer, "podSelector");
	const json_t *block = json_object_get(peer, "ipBlock");
	bool bad = !json_is_object(namespaces) && !json_is_object(pods);
	json_t *reduced;

	if (json_is_object(block))
		return bad && take_block(peers, json_object_get(block, "cidr"),
					 json_object_get(block, "except"));
	reduced = reduce_pods(namespaces, pods, namespace, &bad);
	return take_if_good(peers, reduced, bad);
}

static bool take_port(json_t *ports, const json_t *port)
{
	const char *protocol = protocol_of_port(port);
	const int first = port_number_at(port, "port");
	const bool range = json_object_get(port, "endPort");

	if (!json_is_object(port) || !protocol)
		return false;
	if (json_text(port, "port") && !first)
		return !range && take_port_name(ports, protocol, json_text(port, "port"));
	return take_port_range(ports, protocol, first,
			       range ? port_number_at(port, "endPort") : first,
			       !range && !json_object_get(port, "port"));
}

static const struct {
	const char *rules;
	const char *type;
	const char *peers;
	const char *word; /* dfw's */
} gresses[] = {{"ingress", "Ingress", "from", "in"}, {"egress", "Egress", "to", "out"}};

/* Takes the references of `peers` and `ports`, which may be NULL. */
static void keep_rule(json_t *policy, size_t gress, size_t index, const char *action, json_t *peers,
		      json_t *ports)
{
	json_array_append_new(json_object_get(policy, "rules"),
			      json_pack("{s:I, s:O, s:s, s:s, s:o*, s:o*}", "index",
					(json_int_t)index, "tier", json_object_get(policy, "tier"),
					"direction", gresses[gress].word, "action", action, "peers",
					peers, "ports", ports));
}

/* Takes the reference of `subject`. */
static json_t *begin_policy(const json_t *object, const char *kind, enum kube_tier tier,
			    json_t *subject)
{
	return json_pack("{s:o, s:s, s:i, s:{s:b}, s:o, s:[]}", "title", title_of(object), "kind",
			 kind, "tier", tier, "networks", POD_NETWORK, 1, "subject", subject,
			 "rules");
}

/* Keeps the first warning. */
static void blame_rule(json_t *policy, size_t gress, size_t index, const char *effect)
{
	if (!json_object_get(policy, "warning"))
		json_object_set_new(policy, "warning",
				    json_sprintf("spec.%s[%zu] is not valid: %s",
						 gresses[gress].rules, index, effect));
}

static void take_allowance(json_t *policy, size_t gress, size_t index, const json_t *rule)
{
	const char *namespace = json_text(json_object_get(policy, "subject"), "only");
	const json_t *given_peers = json_object_get(rule, gresses[gress].peers);
	const json_t *given_ports = json_object_get(rule, "ports");
	const bool formed = json_is_object(rule) && absent_or(given_peers, JSON_ARRAY) &&
			    absent_or(given_ports, JSON_ARRAY);
	json_t *peers = json_array_size(given_peers) || !formed ? json_array() : NULL;
	json_t *ports = json_array_size(given_ports) ? json_array() : NULL;
	bool good = formed;

	EACH_ELEMENT (peer, formed ? given_peers : NULL)
		good &= take_peer(peers, peer, namespace);
	EACH_ELEMENT (port, given_ports)
		good &= take_port(ports, port);
	if (!good)
		blame_rule(policy, gress, index, "the wrong part allows nothing");
	keep_rule(policy, gress, index, "allow", peers, ports);
}

static json_t *reduce_namespaced(const json_t *object, const char *kind)
{
	const json_t *spec = json_object_get(object, "spec");
	const json_t *types = json_object_get(spec, "policyTypes");
	bool bad = false;
	json_t *policy =
		begin_policy(object, kind, KUBE_NAMESPACES,
			     reduce_pods(NULL, json_object_get(spec, "podSelector"),
					 text_within(object, "metadata", "namespace"), &bad));

	EACH_ELEMENT (type, types)
		bad |= strcmp(json_string_value(type) ?: "", gresses[0].type) != 0 &&
		       strcmp(json_string_value(type) ?: "", gresses[1].type) != 0;
	if (bad)
		json_object_set_new(
			policy, "warning",
			json_string("spec.podSelector or spec.policyTypes is not valid: "
				    "it isolates pods, and allows nothing"));
	for (size_t gress = 0; gress < ARRAY_SIZE(gresses); gress++) {
		const json_t *rules = json_object_get(spec, gresses[gress].rules);

		if (!bad && !(json_array_size(types) ? kube_lists(types, gresses[gress].type)
						     : gress == 0 || json_array_size(rules)))
			continue;
		EACH_ELEMENT (rule, bad ? NULL : rules)
			take_allowance(policy, gress, rule_at, rule);
		keep_rule(policy, gress, json_array_size(rules), "drop", NULL, NULL);
	}
	return policy;
}

static json_t *reduce_network_policy(const json_t *object)
{
	return reduce_namespaced(object, "NetworkPolicy");
}

static json_t *reduce_multi_policy(const json_t *object)
{
	_cleanup_free_ char *list = strdup(annotation_of(object, "k8s.v1.cni.cncf.io/policy-for"));
	json_t *policy = reduce_namespaced(object, "MultiNetworkPolicy");
	json_t *networks = json_object_get(policy, "networks");
	char network[NETWORK_LEN], *rest = list, *name;
	bool good = true;

	json_object_clear(networks);
	while ((name = strsep(&rest, ", \t\n")))
		if (name[0])
			good &= whole_network(object, name, network) &&
				json_object_set_new(networks, network, json_true()) == 0;
	if (!good || !json_object_size(networks))
		json_object_set_new(policy, "warning",
				    json_string("the annotation k8s.v1.cni.cncf.io/policy-for is "
						"missing, or names something that is no network"));
	return policy;
}

/* Reads the subject of a ClusterNetworkPolicy, or a peer that selects pods. */
static json_t *reduce_cluster_pods(const json_t *given, bool *bad)
{
	const json_t *namespaces = json_object_get(given, "namespaces");
	const json_t *pods = json_object_get(given, "pods");

	*bad |= json_is_object(namespaces) == json_is_object(pods);
	return reduce_pods(namespaces ?: json_object_get(pods, "namespaceSelector"),
			   json_object_get(pods, "podSelector"), NULL, bad);
}

static bool take_domain(json_t *peers, const char *given)
{
	char name[NAME_BYTES + 4];
	const int bytes = snprintf(name, sizeof(name), "%s", given ?: "");

	if (bytes <= 0 || bytes >= (int)sizeof(name))
		return false;
	if (name[bytes - 1] == '.')
		name[bytes - 1] = '\0';
	return policy_name_valid(name + (strncmp(name, "*.", 2) == 0 ? 2 : 0)) &&
	       take_if_good(peers, json_pack("{s:s}", "fqdn", name), false);
}

static bool take_cluster_peer(json_t *peers, const json_t *peer, bool takes_names)
{
	const json_t *networks = json_object_get(peer, "networks");
	const json_t *domains = json_object_get(peer, "domainNames");
	const json_t *nodes = json_object_get(peer, "nodes");
	bool bad = json_object_size(peer) != 1;
	json_t *reduced;

	EACH_ELEMENT (cidr, networks)
		bad |= !take_block(peers, cidr, NULL);
	EACH_ELEMENT (domain, domains)
		bad |= !takes_names || !take_domain(peers, json_string_value(domain));
	if (json_array_size(networks) || json_array_size(domains))
		return !bad;
	reduced = json_is_object(nodes)
			  ? json_pack("{s:o}", "nodes", reduce_selector(nodes, "node", &bad))
			  : reduce_cluster_pods(peer, &bad);
	return take_if_good(peers, reduced, bad);
}

static bool take_cluster_port(json_t *ports, const json_t *given)
{
	if (json_object_size(given) != 1)
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(protocols); i++) {
		const json_t *match = json_object_get(given, protocols[i][1]);
		const json_t *port = json_object_get(match, "destinationPort");
		const json_t *range = json_object_get(port, "range");
		const int number = port_number_at(port, "number");

		if (json_is_object(match))
			return take_port_range(
				ports, protocols[i][1], number ?: port_number_at(range, "start"),
				number ?: port_number_at(range, "end"), !json_object_size(match));
	}
	return take_port_name(ports, NULL, json_text(given, "destinationNamedPort"));
}

/* The specification says how a rule fails closed: an Accept matches nothing, and a Deny or a Pass
 * denies all. */
static void take_cluster_rule(json_t *policy, size_t gress, size_t index, const json_t *rule,
			      bool bad_subject)
{
	const char *action = json_text_or(rule, "action", "");
	const bool accepts = strcmp(action, "Accept") == 0, passes = strcmp(action, "Pass") == 0;
	const json_t *given_ports = json_object_get(rule, "protocols");
	_cleanup_json_ json_t *peers = json_array();
	_cleanup_json_ json_t *ports = json_array_size(given_ports) ? json_array() : NULL;
	bool good = (accepts || passes || strcmp(action, "Deny") == 0) &&
		    absent_or(given_ports, JSON_ARRAY);

	EACH_ELEMENT (peer, json_object_get(rule, gresses[gress].peers))
		good &= take_cluster_peer(peers, peer, accepts && gress == 1);
	EACH_ELEMENT (protocol, given_ports)
		good &= take_cluster_port(ports, protocol);
	good &= json_array_size(peers) > 0;
	if (!good)
		blame_rule(policy, gress, index, accepts ? "it accepts nothing" : "it denies all");
	if (!good && !accepts)
		keep_rule(policy, gress, index, "drop", NULL, NULL);
	else if (!accepts)
		keep_rule(policy, gress, index, passes && !bad_subject ? "pass" : "drop",
			  TAKE_PTR(peers), TAKE_PTR(ports));
	else if (good && !bad_subject)
		keep_rule(policy, gress, index, "allow", TAKE_PTR(peers), TAKE_PTR(ports));
}

static json_t *reduce_cluster_policy(const json_t *object)
{
	const json_t *spec = json_object_get(object, "spec");
	const bool baseline = strcmp(json_text_or(spec, "tier", ""), "Baseline") == 0;
	bool bad = !baseline && strcmp(json_text_or(spec, "tier", ""), "Admin") != 0;
	json_t *policy =
		begin_policy(object, "ClusterNetworkPolicy", baseline ? KUBE_BASELINE : KUBE_ADMIN,
			     reduce_cluster_pods(json_object_get(spec, "subject"), &bad));

	json_object_set_new(policy, "priority", json_integer(port_number_at(spec, "priority")));
	if (bad)
		json_object_set_new(
			policy, "warning",
			json_string("spec.subject or spec.tier is not valid: it accepts "
				    "nothing, and its other rules deny"));
	for (size_t gress = 0; gress < ARRAY_SIZE(gresses); gress++)
		EACH_ELEMENT (rule, json_object_get(spec, gresses[gress].rules))
			take_cluster_rule(policy, gress, rule_at, rule, bad);
	return policy;
}

/* ---- The store ------------------------------------------------------------------------------- */

const struct kube_resource kube_resources[KUBE_RESOURCES] = {
	{"namespaces", "Namespace", "api", {"v1"}, .secondary = true, .reduce = reduce_namespace},
	{"pods", "Pod", "api", {"v1"}, .secondary = true, .reduce = reduce_pod},
	{"multi-networkpolicies", "MultiNetworkPolicy", "apis/k8s.cni.cncf.io",
	 .versions = {"v1beta2", "v1beta1"}, .custom = true, .secondary = true,
	 .room = POLICIES_BYTES, .reduce = reduce_multi_policy},
	{"virtualmachineinstances", "VirtualMachineInstance", "apis/kubevirt.io",
	 .versions = {"v1"}, .custom = true, .secondary = true, .reduce = reduce_vm},
	{"networkpolicies", "NetworkPolicy", "apis/networking.k8s.io", .versions = {"v1"},
	 .room = POLICIES_BYTES, .reduce = reduce_network_policy},
	{"clusternetworkpolicies", "ClusterNetworkPolicy", "apis/policy.networking.k8s.io",
	 .versions = {"v1beta1", "v1alpha2", ""}, .custom = true, .reduce = reduce_cluster_policy},
	{"nodes", "Node", "api", {"v1"}, .reduce = reduce_node},
	{"services", "Service", "api", {"v1"}, .reduce = reduce_service},
	{"endpointslices", "EndpointSlice", "apis/discovery.k8s.io", .versions = {"v1"},
	 .room = SLICES_BYTES, .reduce = reduce_slice},
};

bool json_put_within(json_t *object, const char *outer, const char *inner, json_t *value)
{
	json_t *within = json_object_get(object, outer);
	const json_t *before = json_object_get(within, inner);
	const bool changes = before != value && !json_equal(before, value);

	if (value)
		json_object_set(within ?: json_member(object, outer, json_object), inner, value);
	else if (before && json_object_del(within, inner) == 0 && !json_object_size(within))
		json_object_del(object, outer);
	return changes;
}

/* Returns the small object that stands for one without room, and takes the reference. */
static json_t *shrink_oversized(const struct kube_resource *resource, const json_t *object,
				json_t *reduced)
{
	_cleanup_json_ json_t *whole = reduced;
	json_t *policy;

	if (json_text(whole, "service"))
		return json_pack("{s:s, s:b}", "service", "", "oversized", 1);
	policy = begin_policy(object, resource->kind, KUBE_NAMESPACES,
			      reduce_pods(NULL, NULL, text_within(object, "metadata", "namespace"),
					  &(bool){false}));
	for (size_t gress = 0; gress < ARRAY_SIZE(gresses); gress++)
		keep_rule(policy, gress, 0, "drop", NULL, NULL);
	json_object_set(policy, "oversized", json_true());
	json_object_set_new(policy, "warning",
			    json_sprintf("the policies of its namespace take more than %ld MiB: "
					 "delete it, or delete others and change it",
					 resource->room >> 20));
	return policy;
}

/* The digest is equal for policies that decide egress alike. */
static void digest_egress(json_t *policy)
{
	_cleanup_json_ json_t *parts = json_array();
	char digest[DIGEST_LEN];

	EACH_ELEMENT (rule, json_object_get(policy, "rules"))
		if (strcmp(json_text(rule, "direction"), "out") == 0)
			json_array_append(parts, rule);
	if (!json_array_size(parts))
		return;
	json_array_append(parts, json_object_get(policy, "title"));
	json_array_append(parts, json_object_get(policy, "priority"));
	json_object_set_new(policy, "egress", json_string(kube_digest(parts, digest)));
}

void kube_store(json_t *objects, json_t *used, const struct kube_resource *resource,
		const json_t *object, bool gone, json_t *changes)
{
	const char *namespace = text_within(object, "metadata", "namespace");
	const char *name = text_within(object, "metadata", "name");
	json_int_t bytes = 0, others;
	_cleanup_json_ json_t *reduced = NULL;

	/* The API server gives no other names. */
	if (!object_name_valid(name, NAME_BYTES) ||
	    (namespace[0] && !object_name_valid(namespace, LABEL_BYTES)))
		return;
	if (!gone)
		reduced = resource->reduce(object);
	others = json_number(used, namespace) -
		 json_number(JSON_AT(objects, namespace, name), "bytes");
	if (reduced && resource->room) {
		bytes = (json_int_t)json_dumpb(reduced, NULL, 0, JSON_COMPACT);
		if (others + bytes > resource->room) {
			reduced = shrink_oversized(resource, object, reduced);
			bytes = 0;
		}
		json_object_set_new(reduced, "bytes", json_integer(bytes));
	}
	if (others + bytes)
		json_object_set_new(used, namespace, json_integer(others + bytes));
	else
		json_object_del(used, namespace);
	digest_egress(reduced);
	if (json_put_within(objects, namespace, name, reduced))
		json_put_within(changes, namespace, name, json_true());
}
