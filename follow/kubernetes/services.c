// SPDX-License-Identifier: GPL-2.0
/*
 * A sender's vport sees the address of a Service or a host port, and the node picks the endpoint
 * later. So the verdicts for the endpoints are worked out here. Such a way gets a rule wherever the
 * policies would give its address another verdict than its endpoints. It is allowed only if all
 * endpoints are.
 *
 * The pods of a class have the same rules for egress. Their namespace owns the class, or the
 * cluster if only ClusterNetworkPolicies select them. Each pair of an owner and a namespace with
 * ways has bounds of its own. So too much of either closes only the calls of that pair.
 *
 * A new NIC has its pod's class as a tag, so the pod needs no new policy. That tag never changes,
 * since the policy and a vport cannot change at once. The policy names the pods that have left or
 * joined a class since.
 */
#include <limits.h>

#include "parts.h"

#define CLUSTER	      "Cluster"	   /* an owner; no namespace has a capital letter */
#define PAIR_STEPS    (1L << 20)   /* endpoints times the rules, peers and ports that they meet */
#define PAIR_BYTES    (512L << 10) /* as JSON */
#define CALLERS_STEPS (1L << 22)
#define CALLERS_BYTES (1L << 20)
#define CLOSED_OUTER  1024 /* ports and outer addresses in the denial of a namespace's ways */

/* One port of a Service, in one family of addresses. */
struct service_port {
	const json_t *service;
	const json_t *port;
	const char *protocol;
	const json_t *owners; /* {an endpoint's address: its pod} */
};

/* Loops over the addresses of its endpoints. `number` is their port, as JSON. */
#define EACH_ENDPOINT(address, number, at)                                                    \
	EACH_ELEMENT (slice, t->steps >= 0 ? json_object_get((at)->service, "slices") : NULL) \
		for (const json_t *number =                                                   \
			     JSON_AT(slice, "ports", json_text((at)->port, "name"));          \
		     t->steps-- >= 0 && number; number = NULL)                                \
			EACH_ELEMENT (address, json_object_get(slice, "addresses"))

/* ---- Verdicts -------------------------------------------------------------------------------- */

/* With `names`, it notes the policies that have rules for egress. */
static void gather_rules(const struct translation *t, json_t *rules, const json_t *policy,
			 const json_t *pod, const char *action, json_t *names)
{
	if ((names && !json_text(policy, "egress")) ||
	    !kube_takes_pod(t, json_object_get(policy, "subject"), pod))
		return;
	if (names)
		json_object_set(names, json_text(policy, "egress"), json_true());
	EACH_ELEMENT (rule, json_object_get(policy, "rules"))
		if (member_is(rule, "direction", names ? "out" : "in") &&
		    (!action || member_is(rule, "action", action)))
			json_array_append(rules, rule);
}

/* Returns the rules that apply to a pod, in their order: for egress with `names`, else ingress. */
static json_t *rules_of_pod(struct translation *t, const json_t *pod, json_t *names)
{
	const json_t *own = JSON_AT(t->store, "networkpolicies", json_text(pod, "namespace"));
	json_t *rules = json_array();

	kube_reads(t, "clusters", "");
	kube_reads(t, "policies", json_text(pod, "namespace"));
	t->steps -= (long)json_object_size(own);
	EACH_ELEMENT (policy, json_object_get(t->clusters, "list"))
		if (json_number(policy, "tier") == KUBE_ADMIN)
			gather_rules(t, rules, policy, pod, NULL, names);
	EACH_MEMBER (policy, own)
		gather_rules(t, rules, policy, pod, "allow", names);
	EACH_MEMBER (policy, own)
		gather_rules(t, rules, policy, pod, "drop", names);
	EACH_ELEMENT (policy, json_object_get(t->clusters, "list"))
		if (json_number(policy, "tier") == KUBE_BASELINE)
			gather_rules(t, rules, policy, pod, NULL, names);
	return rules;
}

static bool rule_takes_port(const json_t *rule, const json_t *target, const char *protocol,
			    json_int_t number)
{
	EACH_ELEMENT (port, json_object_get(rule, "ports")) {
		if (!json_text(port, "name") && member_is(port, "protocol", protocol) &&
		    json_number(port, "first") <= number && number <= json_number(port, "last"))
			return true;
		if (number && kube_named_number(port, target, protocol) == number)
			return true;
	}
	return !json_object_get(rule, "ports");
}

/* Returns the rule that denies a connection with `peer` to a port of `target`. NULL: none does, or
 * the steps are used up. */
static const json_t *denial_among(struct translation *t, const json_t *rules, struct kube_end peer,
				  const json_t *target, const char *protocol, json_int_t port)
{
	json_int_t passed = -1;

	EACH_ELEMENT (rule, t->steps >= 0 ? rules : NULL) {
		t->steps -= 1 + (long)json_array_size(json_object_get(rule, "peers")) +
			    (long)json_array_size(json_object_get(rule, "ports"));
		if (json_number(rule, "tier") == passed ||
		    !rule_takes_port(rule, target, protocol, port) ||
		    !kube_takes_peer(t, rule, peer))
			continue;
		if (!member_is(rule, "action", "pass"))
			return member_is(rule, "action", "drop") ? rule : NULL;
		passed = json_number(rule, "tier");
	}
	return NULL;
}

static bool may_call(struct translation *t, const json_t *rules, const struct service_port *at,
		     const json_t *address, json_int_t port)
{
	const char *text = json_string_value(address);
	const struct kube_end end = {text, json_object_get(at->owners, text)};

	return !denial_among(t, rules, end, end.pod, at->protocol, port);
}

static bool may_call_all(struct translation *t, const json_t *rules, const struct service_port *at)
{
	EACH_ENDPOINT (address, number, at)
		if (!may_call(t, rules, at, address, json_integer_value(number)) || t->steps < 0)
			return false;
	return true;
}

/* `key` names a list of the Service's own addresses. */
static bool may_call_any(struct translation *t, const json_t *rules, const struct service_port *at,
			 const char *key)
{
	EACH_ELEMENT (address, json_object_get(at->service, key))
		if (may_call(t, rules, at, address, json_number(at->port, "port")))
			return true;
	return false;
}

/* ---- The ways to a namespace's pods ---------------------------------------------------------- */

static bool written_as_ipv6(const json_t *address)
{
	return strchr(json_string_value(address) ?: "", ':');
}

static json_t *of_family(const json_t *addresses, bool ipv6)
{
	json_t *list = json_array();

	EACH_ELEMENT (address, addresses)
		if (written_as_ipv6(address) == ipv6)
			json_array_append(list, address);
	return list;
}

/* Appends the Service once for each family, since no call changes its family. */
static void add_way(json_t *services, const json_t *service, const json_t *slices)
{
	for (int ipv6 = 0; ipv6 < 2; ipv6++) {
		_cleanup_json_ json_t *copy = json_copy((json_t *)service);
		json_t *own = json_member(copy, "slices", json_array);

		EACH_ELEMENT (slice, slices) {
			const json_t *first = json_array_get(JSON_AT(slice, "addresses"), 0);

			if (first && written_as_ipv6(first) == ipv6)
				json_array_append(own, slice);
		}
		json_object_set_new(copy, "cluster", of_family(JSON_AT(service, "cluster"), ipv6));
		json_object_set_new(copy, "outer", of_family(JSON_AT(service, "outer"), ipv6));
		json_object_set_new(copy, "nodes", json_string(ipv6 ? ALL_NODES_6 : ALL_NODES_4));
		if (json_array_size(JSON_AT(copy, "cluster")) ||
		    json_array_size(JSON_AT(copy, "outer")))
			json_array_append(services, copy);
	}
}

/* A host port is a Service at the addresses of its pod's node. The plugin `portmap` gives the
 * node's address to the calls of that node's pods. */
static void add_host_ports(struct translation *t, json_t *ways, const json_t *pod)
{
	const bool local = member_is(pod, "node", t->node);
	_cleanup_json_ json_t *node = kube_sorted_keys(local ? t->node_ips : NULL);

	kube_reads(t, "nodes", "");
	json_array_extend(node,
			  JSON_AT(t->store, "nodes", "", json_text(pod, "node"), "addresses"));
	EACH_ELEMENT (port, json_object_get(pod, "host_ports")) {
		const char *only = json_text(port, "address");
		_cleanup_json_ json_t *slices = json_array();
		_cleanup_json_ json_t *service = json_pack(
			"{s:s, s:O, s:o, s:[O], s:b}", "kind", "Pod", "title", JSON_AT(pod, "key"),
			"outer", only ? json_pack("[s]", only) : json_incref(node), "ports", port,
			"masquerades", local);

		EACH_ELEMENT (address, JSON_AT(t->claims, json_text(pod, "key"), POD_NETWORK)) {
			if (!json_equal(kube_holder(t, json_string_value(address)), pod))
				continue;
			json_object_set(JSON_AT(ways, "owners"), json_string_value(address),
					(json_t *)pod);
			json_array_append_new(slices,
					      json_pack("{s:[O], s:{s:O}}", "addresses", address,
							"ports", "", JSON_AT(port, "target")));
		}
		/* A pod's owner must not block other addresses by `hostIP`. */
		if (json_array_size(slices) && (!only || kube_lists(node, only)))
			add_way(json_object_get(ways, "services"), service, slices);
	}
}

static void redo_pair(struct translation *t, const char *owner, const char *namespace)
{
	char name[TOPIC_LEN];

	snprintf(name, sizeof(name), "%s/%s", owner, namespace);
	kube_redo(t, STAGE_PAIR, name);
}

void kube_find_ways(struct translation *t, const char *namespace)
{
	_cleanup_json_ json_t *ways = json_pack("{s:[], s:{}}", "services", "owners");
	_cleanup_json_ json_t *services =
		kube_sorted_keys(JSON_AT(t->store, "services", namespace));
	_cleanup_json_ json_t *pods = kube_sorted_keys(json_object_get(t->hosted, namespace));
	_cleanup_json_ json_t *slices = json_object();

	EACH_MEMBER (slice, JSON_AT(t->store, "endpointslices", namespace)) {
		if (json_object_get(slice, "oversized"))
			json_object_set(ways, "oversized", json_true());
		json_array_append(json_member(slices, json_text(slice, "service"), json_array),
				  slice);
		/* A slice still lists a pod that has just ended. That must not close its Service,
		 * so the address stays that pod's until another one has it. */
		EACH_ELEMENT (address, json_object_get(slice, "addresses")) {
			const char *text = json_string_value(address);

			json_object_set(json_object_get(ways, "owners"), text,
					kube_holder(t, text)
						?: JSON_AT(t->ways, namespace, "owners", text));
		}
	}
	EACH_ELEMENT (name, services)
		add_way(json_object_get(ways, "services"),
			JSON_AT(t->store, "services", namespace, json_string_value(name)),
			json_object_get(slices, json_string_value(name)));
	EACH_ELEMENT (key, pods)
		add_host_ports(t, ways, JSON_AT(t->hosted, namespace, json_string_value(key)));
	if (json_array_size(json_object_get(ways, "services")))
		json_object_set(t->ways, namespace, ways);
	else
		json_object_del(t->ways, namespace);
	kube_redo(t, STAGE_CALLERS, namespace);
	EACH_MEMBER (classes, t->classes)
		redo_pair(t, KEY_OF(classes), namespace);
}

/* Returns the rule for the Service's addresses under `key`; NULL: for its node port. Returns NULL
 * if there is no such address, or no vport. */
static json_t *rule_for_way(const struct service_port *at, const char *action, const char *key,
			    json_t *vports)
{
	const json_int_t port = json_number(at->port, key ? "port" : "node_port");

	if (!json_array_size(vports) || !port ||
	    (key && !json_array_size(json_object_get(at->service, key))))
		return NULL;
	return json_pack("{s:s, s:s, s:o, s:[o], s:O}", "action", action, "direction", "out", "to",
			 key ? kube_address_members(json_object_get(at->service, key))
			     : json_pack("[{s:O}]", "group", JSON_AT(at->service, "nodes")),
			 "service", kube_service_item(at->protocol, port, port), "applied_to",
			 vports);
}

/* Appends a denial. Takes the references of `to` and `service`, which may be NULL. */
static void close_addresses(json_t *rules, json_t *to, json_t *service)
{
	json_array_append_new(rules, json_pack("{s:o, s:s, s:s, s:o, s:o*}", "name",
					       json_sprintf("closed.%zu", json_array_size(rules)),
					       "action", "drop", "direction", "out", "to", to,
					       "service", service));
}

/* Returns the rules that deny these Services. Other ports of a node or an outer address stay. */
static json_t *closed_services(const json_t *services)
{
	_cleanup_json_ json_t *cluster = json_array(), *node_ports = json_array();
	json_t *rules = json_array();
	size_t items = 0;

	EACH_ELEMENT (service, services) {
		const json_t *outer = json_object_get(service, "outer");
		const json_t *ports = json_object_get(service, "ports");
		const size_t nr = json_array_size(outer) + json_array_size(ports);
		json_t *list = json_array_size(outer) && json_array_size(ports) &&
					       items + nr <= CLOSED_OUTER
				       ? json_array()
				       : NULL;

		json_array_extend(cluster, json_object_get(service, "cluster"));
		EACH_ELEMENT (port, ports) {
			const char *protocol = json_text(port, "protocol");
			const json_int_t own = json_number(port, "port");
			const json_int_t at_nodes = json_number(port, "node_port");

			if (list)
				json_array_append_new(list, kube_service_item(protocol, own, own));
			if (at_nodes)
				json_array_append_new(
					node_ports,
					kube_service_item(protocol, at_nodes, at_nodes));
		}
		if (list) {
			close_addresses(rules, kube_address_members(outer), list);
			items += nr;
		}
	}
	if (json_array_size(node_ports))
		close_addresses(
			rules,
			json_pack("[{s:s}, {s:s}]", "group", ALL_NODES_4, "group", ALL_NODES_6),
			json_incref(node_ports));
	if (json_array_size(cluster))
		close_addresses(rules, kube_address_members(cluster), NULL);
	return rules;
}

/* ---- Calls that arrive as the node's --------------------------------------------------------- */

/*
 * The node gives some calls its own address, and the node may call every pod. So the sender's vport
 * gives the verdict of the receiver's rules. Such calls are a pod's to itself, and those to a node
 * port, an outer address or a host port that masquerades. Calls from outside cannot be told apart,
 * and get a warning.
 */

/* Whether the rules of the endpoint `target` deny a pod's call. NetworkPolicy leaves its call to
 * itself open. */
static bool bars_pod(struct translation *t, const struct service_port *at, const json_t *rules,
		     const json_t *pod, struct kube_end target, json_int_t port)
{
	const bool ipv6 = strchr(target.address, ':');
	_cleanup_json_ json_t *all = kube_addresses(t, pod, POD_NETWORK);
	_cleanup_json_ json_t *own = of_family(all, ipv6);
	/* The rule is ready before the pod has an address. */
	const char *address = json_string_value(json_array_get(own, 0)) ?: target.address;
	const json_t *denial = denial_among(t, rules, (struct kube_end){address, pod}, target.pod,
					    at->protocol, port);

	return denial && (json_number(denial, "tier") != KUBE_NAMESPACES ||
			  !member_is(pod, "key", json_text(target.pod, "key")));
}

static json_t *vports_of_pods(const json_t *pods)
{
	_cleanup_json_ json_t *keys = kube_sorted_keys(pods);
	json_t *list = json_array();

	EACH_ELEMENT (key, keys)
		json_array_append_new(
			list, kube_vports_of_pod(json_object_get(pods, json_string_value(key))));
	return list;
}

/* Writes denials of the Service's addresses under `key` for the pods {key: pod}. */
static void write_barred(struct translation *t, const struct service_port *at, const char *key,
			 const json_t *pods)
{
	_cleanup_json_ json_t *others = json_object(), *vports = json_array();
	char name[GROUP_NAME_LEN] = "k8s-", label[48];
	json_t *members, *rule;

	/* The shorter list is less likely to change with a new pod. */
	if (json_object_size(pods) > 1) {
		kube_reads(t, "locals", "");
		EACH_MEMBER (locals, t->locals)
			EACH_MEMBER (pod, locals)
				if (!json_object_get(pods, KEY_OF(pod)))
					json_object_set(others, KEY_OF(pod), pod);
	}
	if (json_object_size(pods) > 1 && json_object_size(others) < json_object_size(pods)) {
		_cleanup_json_ json_t *spared = vports_of_pods(others);

		members = json_pack("[o]", kube_vports_but(NETWORK_TAG, POD_NETWORK, spared));
	} else {
		members = vports_of_pods(pods);
	}
	kube_digest(members, name + strlen(name));
	kube_use_group(t, vports, name, members);
	snprintf(label, sizeof(label), "%s%lld", at->protocol, json_number(at->port, "port"));
	rule = rule_for_way(at, "drop", key, vports);
	if (rule)
		kube_emit_rule(t, at->service, label, key ?: "nodes", rule);
}

/* `ingress` keeps the rules of the endpoints, by their keys. */
static void write_masqueraded(struct translation *t, const struct service_port *at, json_t *ingress)
{
	const bool masquerades = json_is_true(json_object_get(at->service, "masquerades"));
	_cleanup_json_ json_t *selves = json_object(), *barred = json_object(), *last = NULL;
	const char *exposed = NULL;

	EACH_ENDPOINT (address, number, at) {
		const char *text = json_string_value(address);
		json_t *pod = json_object_get(at->owners, text), *rules;
		const char *key = json_text(pod, "key");
		const bool local = pod && JSON_AT(t->locals, json_text(pod, "namespace"), key);
		const struct kube_end target = {text, pod};
		const json_int_t port = json_integer_value(number);
		_cleanup_json_ json_t *kind = NULL;

		if (t->steps-- < 0 || !(local || (pod && masquerades)))
			continue;
		if (!json_object_get(ingress, key))
			json_object_set_new(ingress, key, rules_of_pod(t, pod, NULL));
		rules = json_object_get(ingress, key);
		if (local && bars_pod(t, at, rules, pod, target, port))
			json_object_set(selves, key, pod);
		if (!masquerades || !json_array_size(rules))
			continue;
		if (local && !json_text(at->service, "kind") &&
		    denial_among(
			    t, rules,
			    (struct kube_end){written_as_ipv6(address) ? "::" : "0.0.0.0", NULL},
			    pod, at->protocol, port))
			exposed = key;
		/* The replicas on other nodes give the same verdicts. */
		kind = json_pack("[O, O, O, s]", rules, number, JSON_AT(pod, "ports"),
				 local ? key : "");
		kube_reads(t, "locals", "");
		EACH_MEMBER (pods, json_equal(kind, last) ? NULL : t->locals)
			EACH_MEMBER (sender, pods)
				if (bars_pod(t, at, rules, sender, target, port))
					json_object_set(barred, KEY_OF(sender), sender);
		json_decref(last);
		last = TAKE_PTR(kind);
	}
	if (json_object_size(selves))
		write_barred(t, at, "cluster", selves);
	json_object_update(barred, selves);
	if (json_object_size(barred)) {
		write_barred(t, at, "outer", barred);
		write_barred(t, at, NULL, barred);
	}
	if (!exposed)
		return;
	_cleanup_json_ json_t *text =
		json_sprintf("Service %s lets everybody reach the isolated pod %s, as the "
			     "node: set its externalTrafficPolicy to Local",
			     json_text(at->service, "title"), exposed);

	if (!kube_lists(t->warnings, json_string_value(text)))
		json_array_append(t->warnings, text);
}

/* By their names these objects precede those of kube_write_calls(), which may allow. */
void kube_write_callers(struct translation *t, const char *namespace)
{
	const json_t *ways = json_object_get(t->ways, namespace);
	const json_t *services = json_object_get(ways, "services");
	_cleanup_json_ json_t *ingress = json_object();

	kube_begin_object(t, CALLERS_BYTES);
	t->steps = CALLERS_STEPS;
	if (ways)
		kube_reads(t, "clusters", "");
	EACH_ELEMENT (service, services)
		EACH_ELEMENT (port, json_object_get(service, "ports"))
			if (t->left >= 0 &&
			    (json_is_true(json_object_get(service, "masquerades")) ||
			     json_array_size(json_object_get(t->clusters, "list"))))
				write_masqueraded(
					t,
					&(struct service_port){service, port,
							       json_text(port, "protocol"),
							       JSON_AT(ways, "owners")},
					ingress);
	if (json_object_get(ways, "oversized"))
		json_array_append_new(t->warnings,
				      json_string("its EndpointSlices are too large: delete some, "
						  "and change the others"));
	if (t->steps < 0 || json_object_get(ways, "oversized"))
		t->left = -1;
	kube_put(t, "callers of", namespace,
		 kube_end_object(t, KUBE_SERVICES,
				 t->left < 0 || json_array_size(t->rules)
					 ? closed_services(services)
					 : json_array()));
}

/* ---- The calls of this node's pods ----------------------------------------------------------- */

void kube_classify(struct translation *t, const char *key, const char *namespace, const json_t *pod)
{
	_cleanup_json_ json_t *names = json_object(), *left = json_object(), *sender = NULL;
	_cleanup_json_ json_t *rules = pod ? rules_of_pod(t, pod, names) : NULL;
	char name[GROUP_NAME_LEN] = "k8s-";
	bool own = false, strays;

	EACH_ELEMENT (rule, rules)
		own |= json_number(rule, "tier") == KUBE_NAMESPACES;
	kube_digest(names, name + strlen(name));
	EACH_MEMBER (nic, pod ? json_object_get(t->nics_of, key) : NULL)
		if (strcmp(json_text_or(nic, "network", POD_NETWORK), POD_NETWORK) == 0 &&
		    !member_is(nic, "class", name))
			json_object_set_new(left, json_text_or(nic, "class", ""),
					    kube_vports_of_pod(pod));
	if (json_array_size(rules))
		sender = json_pack("{s:s, s:O, s:o*}", "name", name, "rules", rules, "vports",
				   json_object_size(left) ? kube_vports_of_pod(pod) : NULL);
	json_object_del(left, "");
	strays = json_put_within(t->strays, namespace, key, json_object_size(left) ? left : NULL);
	if (json_put_within(t->senders, namespace, key, own ? sender : NULL) || strays)
		kube_redo(t, STAGE_CLASSES, namespace);
	if (json_put_within(t->senders, CLUSTER, key, own ? NULL : sender) || strays)
		kube_redo(t, STAGE_CLASSES, CLUSTER);
}

json_t *kube_class_of(const struct translation *t, const json_t *nic)
{
	const char *namespace = json_text_or(nic, "namespace", "");
	const char *key = json_text_or(
		JSON_AT(t->store, "pods", namespace, json_text_or(nic, "pod", "")), "key", "");

	if (strcmp(json_text_or(nic, "network", POD_NETWORK), POD_NETWORK) != 0)
		return NULL;
	return JSON_AT(t->senders, namespace, key, "name")
		       ?: JSON_AT(t->senders, CLUSTER, key, "name");
}

/* Returns the vports that have the tag of a class, and are still in it. */
static json_t *vports_of_class(const struct translation *t, const char *owner, const char *name)
{
	_cleanup_json_ json_t *strays = json_object(), *list = json_array(), *keys = NULL;

	EACH_MEMBER (pods, t->strays)
		EACH_MEMBER (left, strcmp(owner, CLUSTER) == 0 || strcmp(owner, KEY_OF(pods)) == 0
					   ? pods
					   : NULL)
			json_object_set(strays, KEY_OF(left), json_object_get(left, name));
	keys = kube_sorted_keys(strays);
	EACH_ELEMENT (key, keys)
		json_array_append(list, json_object_get(strays, json_string_value(key)));
	return kube_vports_but(CLASS_TAG, name, list);
}

void kube_find_classes(struct translation *t, const char *owner)
{
	_cleanup_json_ json_t *keys = kube_sorted_keys(json_object_get(t->senders, owner));
	_cleanup_json_ json_t *before = kube_sorted_keys(json_object_get(t->classes, owner));
	_cleanup_json_ json_t *old = json_incref(json_object_get(t->classes, owner)), *after = NULL;

	json_object_del(t->classes, owner);
	EACH_ELEMENT (key, keys) {
		const json_t *sender = JSON_AT(t->senders, owner, json_string_value(key));
		json_t *class = json_member(json_member(t->classes, owner, json_object),
					    json_text(sender, "name"), json_object);

		json_object_set(class, "rules", json_object_get(sender, "rules"));
		if (!json_object_get(class, "vports"))
			json_object_set_new(
				class, "vports",
				json_pack("[o]",
					  vports_of_class(t, owner, json_text(sender, "name"))));
		json_array_append(json_object_get(class, "vports"),
				  json_object_get(sender, "vports"));
	}
	after = kube_sorted_keys(json_object_get(t->classes, owner));
	if (!json_equal(old, json_object_get(t->classes, owner)))
		kube_redo(t, STAGE_CALLS, owner);
	if (json_equal(before, after))
		return;
	json_object_del(t->pairs, owner);
	EACH_MEMBER (ways, t->ways)
		redo_pair(t, owner, KEY_OF(ways));
}

/* Rules with the same key differ only in their addresses, or in their node ports. Returns the
 * bytes that this one adds. */
static long merge_call(json_t *calls, const char *key, const json_t *rule)
{
	const char *list =
		json_text(json_array_get(JSON_AT(rule, "to"), 0), "group") ? "service" : "to";
	json_t *known = json_object_get(calls, key);

	if (known)
		json_array_extend(json_object_get(known, list), json_object_get(rule, list));
	else
		json_object_set_new(calls, key, json_deep_copy(rule));
	return (long)json_dumpb(known ? json_object_get(rule, list) : rule, NULL, 0, JSON_COMPACT);
}

/* The keys of denials come first. */
static void note_call(struct translation *t, json_t *calls, const struct service_port *at,
		      const char *action, const char *addresses, json_t *classes)
{
	_cleanup_json_ json_t *rule = rule_for_way(at, action, addresses, classes);
	char key[96], label[32], digest[DIGEST_LEN];

	if (!rule)
		return;
	if (addresses)
		snprintf(label, sizeof(label), "%s%lld", at->protocol,
			 json_number(at->port, "port"));
	else
		snprintf(label, sizeof(label), "%s", json_text(at->service, "nodes"));
	snprintf(key, sizeof(key), "%d%s %s", strcmp(action, "allow") == 0, label,
		 kube_digest(classes, digest));
	t->left -= merge_call(calls, key, rule);
}

/* Anybody can give a Service outer addresses, so they are never allowed for its endpoints' sake. */
static void judge_service_port(struct translation *t, json_t *calls, const struct service_port *at,
			       const json_t *classes, const json_t *all)
{
	_cleanup_json_ json_t *allowed = json_array(), *denied = json_array();
	_cleanup_json_ json_t *outside = json_array(), *at_nodes = json_array();

	EACH_ELEMENT (class, all) {
		const json_t *rules = JSON_AT(classes, json_text(class, "group"), "rules");
		const bool open = may_call_any(t, rules, at, "cluster");

		if (may_call_all(t, rules, at)) {
			json_array_append(allowed, open ? NULL : class);
			continue;
		}
		json_array_append(denied, open ? class : NULL);
		json_array_append(outside, may_call_any(t, rules, at, "outer") ? class : NULL);
		json_array_append(at_nodes, class);
	}
	note_call(t, calls, at, "drop", "cluster", denied);
	note_call(t, calls, at, "drop", "outer", outside);
	note_call(t, calls, at, "drop", NULL, at_nodes);
	note_call(t, calls, at, "allow", "cluster", allowed);
}

static bool has_endpoints(const json_t *service, const json_t *port)
{
	EACH_ELEMENT (slice, json_object_get(service, "slices"))
		if (JSON_AT(slice, "ports", json_text(port, "name")))
			return true;
	return false;
}

/* Returns the classes of an owner, as groups. */
static json_t *groups_of_classes(const json_t *classes)
{
	_cleanup_json_ json_t *names = kube_sorted_keys(classes);
	json_t *groups = json_array();

	EACH_ELEMENT (name, names)
		json_array_append_new(groups, json_pack("{s:O}", "group", name));
	return groups;
}

void kube_judge_pair(struct translation *t, const char *name)
{
	const char *namespace = strchr(name, '/') + 1;
	_cleanup_free_ char *owner = strndup(name, strcspn(name, "/"));
	const json_t *classes = json_object_get(t->classes, owner);
	const json_t *ways = classes ? json_object_get(t->ways, namespace) : NULL;
	_cleanup_json_ json_t *pair = json_pack("{s:{}}", "calls"), *closed = NULL;
	_cleanup_json_ json_t *all = groups_of_classes(classes);
	json_t *calls = json_object_get(pair, "calls");

	if (!owner)
		abort();
	t->steps = json_object_get(ways, "oversized") ? -1 : PAIR_STEPS;
	t->left = PAIR_BYTES;
	if (ways)
		kube_reads(t, "nodes", "");
	EACH_ELEMENT (service, json_object_get(ways, "services"))
		EACH_ELEMENT (port, json_object_get(service, "ports")) {
			t->steps -= (long)json_array_size(json_object_get(service, "slices"));
			if (t->left >= 0 && t->steps >= 0 && has_endpoints(service, port))
				judge_service_port(
					t, calls,
					&(struct service_port){service, port,
							       json_text(port, "protocol"),
							       JSON_AT(ways, "owners")},
					classes, all);
		}
	if (t->left < 0 || t->steps < 0) {
		closed = closed_services(json_object_get(ways, "services"));
		json_object_clear(calls);
		json_object_set_new(
			pair, "warning",
			json_sprintf("the Services of %s take too many rules or steps "
				     "with its policies, so they are replaced by a denial",
				     namespace));
	}
	EACH_ELEMENT (rule, closed) {
		char key[TOPIC_LEN];

		snprintf(key, sizeof(key), "0closed %s %zu", namespace, rule_at);
		json_object_set(rule, "applied_to", all);
		json_object_set(calls, key, rule);
	}
	if (json_put_within(t->pairs, owner, namespace, json_object_size(calls) ? pair : NULL))
		kube_redo(t, STAGE_CALLS, owner);
}

void kube_write_calls(struct translation *t, const char *owner)
{
	const json_t *pairs = json_object_get(t->pairs, owner);
	_cleanup_json_ json_t *namespaces = kube_sorted_keys(pairs), *calls = json_object();
	_cleanup_json_ json_t *classes = kube_sorted_keys(json_object_get(t->classes, owner));
	_cleanup_json_ json_t *origin = json_pack("{s:s, s:s}", "kind", "Calls of", "title", owner);
	_cleanup_json_ json_t *keys = NULL, *unused = json_array();
	json_t *vports = json_array();

	kube_begin_object(t, LONG_MAX);
	EACH_ELEMENT (namespace, namespaces) {
		const json_t *pair = json_object_get(pairs, json_string_value(namespace));

		json_array_append(t->warnings, json_object_get(pair, "warning"));
		EACH_MEMBER (rule, json_object_get(pair, "calls"))
			merge_call(calls, KEY_OF(rule), rule);
	}
	keys = kube_sorted_keys(calls);
	EACH_ELEMENT (element, keys) {
		const char *key = json_string_value(element);
		json_t *rule = json_object_get(calls, key);
		char label[32];

		EACH_ELEMENT (class, json_object_get(rule, "applied_to"))
			if (!json_object_get(t->groups, json_text(class, "group")))
				kube_use_group(
					t, unused, json_text(class, "group"),
					json_incref(JSON_AT(t->classes, owner,
							    json_text(class, "group"), "vports")));
		snprintf(label, sizeof(label), "%.*s", (int)strcspn(key + 1, " "), key + 1);
		kube_emit_rule(t, origin, label, key, json_incref(rule));
	}
	EACH_ELEMENT (class, classes)
		json_array_extend(vports,
				  JSON_AT(t->classes, owner, json_string_value(class), "vports"));
	kube_put(t, "calls of", owner,
		 kube_end_object(t, KUBE_SERVICES,
				 json_pack("[{s:s, s:s, s:s, s:o}]", "name", "closed", "action",
					   "drop", "direction", "out", "applied_to", vports)));
}
