// SPDX-License-Identifier: GPL-2.0
/* Finds the endpoints of Services and host ports, together called frontends, and evaluates network
 * policies for them.
 *
 * If the exact rules for a namespace's frontends would be too large, they are replaced by a denial:
 * a small set of rules that blocks all those frontends. */
#include "follow/kubernetes/services.h"
#include "common/base/addr.h"

/* Limit on the ports and external IPs in the rules that deny all of a namespace's
 * Services. */
#define MAX_DENIED_EXTERNAL 1024

/* ---- Verdicts -------------------------------------------------------------------------------- */

struct chain_builder {
	const struct translation *t;
	const struct kube_pod *pod;
	enum kube_direction direction;
	struct rule_chain *chain;
};

static void add_policies(const struct chain_builder *builder,
			 const struct kube_policy_dict *policies, enum kube_tier tier,
			 enum kube_rule_filter filter)
{
	const bool is_egress = builder->direction == KUBE_EGRESS;
	struct rule_chain *chain = builder->chain;
	struct arena *arena = counted_arena(chain);

	dict_for_each (policy, policies) {
		if (policy->tier != tier || (is_egress && !policy->egress))
			continue;
		if (!kube_selects_pod(builder->t, &policy->subject, builder->pod))
			continue;
		counted_hold(arena, policy);
		if (is_egress)
			strings_add(arena, &chain->digests, policy->egress);
		list_for_each (rule, &policy->rules)
			if (rule->direction == builder->direction &&
			    kube_filter_takes(filter, rule))
				*list_push(arena, &chain->rules) = rule;
	}
}

struct rule_chain *kube_chain_of(struct translation *t, const struct kube_pod *pod,
				 enum kube_direction direction)
{
	const struct chain_builder builder = {t, pod, direction, counted_new(struct rule_chain)};
	const struct kube_policy_dict *own = kube_network_policies(t->store, pod->namespace);

	kube_depend(t, TOPIC_CLUSTER_POLICIES, "");
	kube_depend(t, TOPIC_POLICIES, pod->namespace);
	t->work_left -= (long)dict_size(own);
	add_policies(&builder, &t->cluster_policies, KUBE_ADMIN, ALL_RULES);
	add_policies(&builder, own, KUBE_NAMESPACES, ALLOWING_RULES);
	add_policies(&builder, own, KUBE_NAMESPACES, ISOLATING_RULES);
	add_policies(&builder, &t->cluster_policies, KUBE_BASELINE, ALL_RULES);
	keyed_sort(&builder.chain->digests);
	return builder.chain;
}

static bool ports_match(const struct kube_port_list *ports,
			const struct kube_connection *connection)
{
	const enum kube_protocol protocol = connection->protocol;
	const uint16_t number = connection->port;

	if (!ports)
		return true;
	list_for_each (port, ports) {
		if (!port->name && port->protocol == protocol && port->first <= number &&
		    number <= port->last)
			return true;
		if (number && kube_named_number(port, connection->destination, protocol) == number)
			return true;
	}
	return false;
}

static long work_of_rule(const struct kube_rule *rule)
{
	size_t work = 1;

	if (rule->peers)
		work += rule->peers->nr;
	if (rule->ports)
		work += rule->ports->nr;
	return (long)work;
}

const struct kube_rule *kube_find_rule(struct translation *t, const struct rule_chain *chain,
				       const struct kube_connection *connection)
{
	const struct kube_rule *pass = NULL;

	for (size_t i = 0; i < chain->rules.nr && t->work_left >= 0; i++) {
		const struct kube_rule *rule = chain->rules.items[i];

		t->work_left -= work_of_rule(rule);
		if (pass && rule->tier == pass->tier)
			continue;
		if (!ports_match(rule->ports, connection) ||
		    !kube_peers_match(t, rule->peers, connection->peer))
			continue;
		if (rule->action != KUBE_PASS)
			return rule;
		pass = rule;
	}
	return NULL;
}

bool kube_target_port(struct translation *t, const struct frontend_port *at,
		      const struct kube_slice *slice, uint16_t *number)
{
	const struct u64_entry *target = keyed_find(&slice->ports, at->port->name);

	t->work_left--;
	if (!target || t->work_left < 0)
		return false;
	*number = (uint16_t)target->value;
	return true;
}

/* ---- The frontends of a namespace ------------------------------------------------------------ */

static struct string_list of_family(struct arena *arena, const struct string_list *addresses,
				    bool ipv6)
{
	struct string_list list = {};

	list_for_each (address, addresses)
		if (kube_is_ipv6(*address) == ipv6)
			strings_add(arena, &list, *address);
	return list;
}

static void add_family(struct frontends *all, const struct frontend *both, bool ipv6)
{
	struct arena *arena = counted_arena(all);
	struct frontend frontend = {
		.service = both->service,
		.is_host_port = both->is_host_port,
		.nodes = ipv6 ? ALL_NODES_6 : ALL_NODES_4,
	};

	frontend.service.cluster_ips = of_family(arena, &both->service.cluster_ips, ipv6);
	frontend.service.external_ips = of_family(arena, &both->service.external_ips, ipv6);
	list_for_each (slice, &both->slices)
		if (slice->addresses.nr > 0 && kube_is_ipv6(slice->addresses.items[0]) == ipv6)
			*list_push(arena, &frontend.slices) = *slice;
	if (frontend.service.cluster_ips.nr > 0 || frontend.service.external_ips.nr > 0)
		*list_push(arena, &all->list) = frontend;
}

/* Adds the frontend once per address family, since Service NAT never changes the family. */
static void add_frontend(struct frontends *all, const struct frontend *both)
{
	add_family(all, both, false);
	add_family(all, both, true);
}

/* An EndpointSlice may still list a pod that has just ended. That must not block the Service, so
 * the address stays attributed to that pod, as in `before`, until another pod gets it. */
static void find_endpoint_pods(struct translation *t, struct frontends *all,
			       const struct frontends *before, const struct kube_slice *slice)
{
	list_for_each (address, &slice->addresses) {
		const struct kube_pod *pod = kube_holder(t, *address);

		if (!pod && before)
			pod = dict_get(&before->pods, *address);
		if (pod)
			dict_put_counted(&all->pods, *address, pod);
	}
}

static void add_services(struct translation *t, struct frontends *all, const char *namespace)
{
	const struct kube_service_dict *services = kube_services(t->store, namespace);
	const struct string_list names = dict_sorted_keys(&t->scratch, services);
	_cleanup_dict_ DICT_OF(struct frontend) by_name = {};

	dict_for_each (slice, kube_slices(t->store, namespace)) {
		struct frontend *frontend = dict_ensure(&by_name, slice->service, free);

		counted_hold(counted_arena(all), slice);
		*list_push(&t->scratch, &frontend->slices) = *slice;
		find_endpoint_pods(t, all, dict_get(&t->frontends, namespace), slice);
		if (slice->oversized)
			all->oversized = true;
	}
	list_for_each (name, &names) {
		struct frontend *frontend = dict_ensure(&by_name, *name, free);
		const struct kube_service *service = dict_get(services, *name);

		counted_hold(counted_arena(all), service);
		frontend->service = *service;
		add_frontend(all, frontend);
	}
}

/* Treats a host port as a Service on the node's addresses. The `portmap` plugin masquerades
 * connections from that node's pods. */
static void add_host_port(struct translation *t, struct frontends *all, const struct kube_pod *pod,
			  const struct kube_host_port *port,
			  const struct string_list *node_addresses)
{
	const struct string_list *claims = kube_claims(t, pod, POD_NETWORK);
	struct arena *arena = counted_arena(all);
	struct frontend frontend = {
		.service.title = pod->key,
		.service.external_ips = *node_addresses,
		.service.masquerades = streq(pod->node, t->node),
		.is_host_port = true,
	};

	*list_push(arena, &frontend.service.ports) = (struct kube_service_port){
		.name = "", .protocol = port->protocol, .port = port->port};
	list_for_each (address, claims) {
		struct kube_slice *slice;

		if (kube_holder(t, *address) != pod)
			continue;
		dict_put_counted(&all->pods, *address, pod);
		slice = list_push(&t->scratch, &frontend.slices);
		strings_add(arena, &slice->addresses, arena_strdup(arena, *address));
		*list_push(arena, &slice->ports) = (struct u64_entry){"", port->target};
	}
	if (port->address) {
		/* Ignore a `hostIP` that is not the node's, or a tenant could use it to block
		 * traffic to arbitrary addresses. */
		if (!string_list_has(node_addresses, port->address))
			return;
		frontend.service.external_ips = *strings_of(&t->scratch, port->address);
	}
	if (frontend.slices.nr > 0)
		add_frontend(all, &frontend);
}

static void add_host_ports(struct translation *t, struct frontends *all, const struct kube_pod *pod)
{
	const struct kube_node *node = dict_get(&t->nodes.by_name, pod->node);
	struct arena *arena = counted_arena(all);
	struct string_list node_addresses = {};

	kube_depend(t, TOPIC_NODES, "");
	counted_hold(arena, pod);
	if (streq(pod->node, t->node))
		node_addresses = dict_sorted_keys(arena, &t->node_ips);
	if (node)
		list_for_each (address, &node->addresses)
			strings_add(arena, &node_addresses, arena_strdup(arena, *address));
	list_for_each (port, &pod->host_ports)
		add_host_port(t, all, pod, port, &node_addresses);
}

void kube_schedule_pair(struct translation *t, const char *owner, const char *namespace)
{
	kube_schedule(t, PHASE_PAIR, arena_printf(&t->scratch, "%s/%s", owner, namespace));
}

void kube_find_frontends(struct translation *t, const char *namespace)
{
	_cleanup_counted_ struct frontends *all = counted_new(struct frontends);
	const struct kube_pod_dict *pods = dict_get(&t->with_host_ports, namespace);
	const struct string_list keys = dict_sorted_keys(&t->scratch, pods);

	arena_on_free(counted_arena(all), dict_clear, &all->pods);
	add_services(t, all, namespace);
	list_for_each (key, &keys)
		add_host_ports(t, all, dict_get(pods, *key));
	if (all->list.nr > 0)
		dict_put_counted(&t->frontends, namespace, all);
	else
		dict_remove(&t->frontends, namespace);
	kube_schedule(t, PHASE_CALLERS, namespace);
	kube_schedule(t, PHASE_CLOSINGS, namespace);
	dict_for_each_key (owner, &t->classes)
		kube_schedule_pair(t, owner, namespace);
}

void kube_block_endpoints(struct translation *t, const struct string_list *addresses)
{
	_cleanup_dict_ struct string_set before = t->blocked;

	t->blocked = (struct string_set){};
	list_for_each (address, addresses)
		string_set_add(&t->blocked, *address);
	if (!dict_same_keys(&before, &t->blocked))
		dict_for_each_key (namespace, &t->frontends)
			kube_schedule(t, PHASE_CALLERS, namespace);
}

/* ---- Rules for frontends --------------------------------------------------------------------- */

json_t *kube_frontend_rule(const struct frontend_port *at, enum frontend_address address,
			   enum kube_action action, const struct string_list *groups)
{
	const uint16_t port = address == AT_NODE_PORT ? at->port->node_port : at->port->port;
	_cleanup_json_ json_t *to = NULL;

	if (groups->nr == 0 || port == 0)
		return NULL;
	if (address == AT_CLUSTER_IPS)
		to = kube_operands("address", &at->frontend->service.cluster_ips);
	else if (address == AT_EXTERNAL_IPS)
		to = kube_operands("address", &at->frontend->service.external_ips);
	else
		to = json_pack("[{s:s}]", "group", at->frontend->nodes);
	if (json_array_size(to) == 0)
		return NULL;
	return json_pack("{s:s, s:s, s:O, s:[o], s:o}", "action",
			 enum_name(&type_kube_action, action), "direction", "out", "to", to,
			 "service", kube_service_item(at->port->protocol, port, port), "applied_to",
			 kube_operands("group", groups));
}

/* Appends a drop rule, and takes the references of `to` and `service`. A NULL service means all
 * protocols. */
static void append_denial(json_t *rules, json_t *to, json_t *service)
{
	json_array_append_new(rules, json_pack("{s:o, s:s, s:s, s:o, s:o*}", "name",
					       json_sprintf("closed.%zu", json_array_size(rules)),
					       "action", "drop", "direction", "out", "to", to,
					       "service", service));
}

static void append_port(json_t *items, enum kube_protocol protocol, uint16_t number)
{
	if (number)
		json_array_append_new(items, kube_service_item(protocol, number, number));
}

/* Whether a denial has room for the Service's external IPs. Deducts them from *items_left if so. */
static bool denial_takes(const struct kube_service *service, size_t *items_left)
{
	const size_t nr_items = service->external_ips.nr + service->ports.nr;

	if (service->external_ips.nr == 0 || service->ports.nr == 0 || nr_items > *items_left)
		return false;
	*items_left -= nr_items;
	return true;
}

void kube_warn_of_wide_denial(struct translation *t, const struct frontends *all)
{
	size_t items_left = MAX_DENIED_EXTERNAL, nr = 0;

	list_for_each (frontend, &all->list)
		if (frontend->service.ports.nr > 0 &&
		    !denial_takes(&frontend->service, &items_left))
			nr += frontend->service.external_ips.nr;
	if (nr > 0)
		kube_warn(t,
			  "its Services have more than %d external IPs and ports: where a denial "
			  "replaces their rules, it may also block the neighbours "
			  "and other ports of %zu addresses",
			  MAX_DENIED_EXTERNAL, nr);
}

/* Appends the addresses of one family to `to`. If they are too many, it appends the longest
 * prefixes that cover them within the limit. */
static void append_covering(json_t *to, const struct string_list *addresses, bool ipv6)
{
	const uint32_t step = ipv6 ? 8 : 2;
	_cleanup_dict_ struct string_set prefixes = {};
	_cleanup_arena_ struct arena arena = {};
	uint32_t bits = DFW_ADDR_BITS;
	struct string_list sorted;

	do {
		dict_clear(&prefixes);
		list_for_each (text, addresses) {
			char prefix[PREFIX_TEXT_LEN];
			struct dfw_addr address;

			if (kube_is_ipv6(*text) != ipv6 || addr_parse(*text, &address) < 0)
				continue;
			addr_mask(&address, bits);
			string_set_add(&prefixes, prefix_format(&address, bits, prefix));
			if (dict_size(&prefixes) > MAX_DENIED_EXTERNAL)
				break;
		}
		bits -= step;
	} while (dict_size(&prefixes) > MAX_DENIED_EXTERNAL);
	sorted = dict_sorted_keys(&arena, &prefixes);
	json_array_extend(to, arena_take_json(&arena, kube_operands("address", &sorted)));
}

/* The Services whose external IPs and ports do not fit into a denial individually. One wider rule
 * of bounded size covers them all. */
struct denial_rest {
	struct string_list addresses;
	struct {
		uint16_t first, last;
	} ports[KUBE_SCTP + 1]; /* by protocol; 0: none */
};

static void add_to_rest(struct arena *arena, struct denial_rest *rest,
			const struct kube_service *service)
{
	if (service->external_ips.nr == 0 || service->ports.nr == 0)
		return;
	strings_extend(arena, &rest->addresses, &service->external_ips);
	list_for_each (port, &service->ports) {
		uint16_t *first = &rest->ports[port->protocol].first;
		uint16_t *last = &rest->ports[port->protocol].last;

		if (*last == 0 || port->port < *first)
			*first = port->port;
		*last = MAX(*last, port->port);
	}
}

static void deny_rest(json_t *rules, const struct denial_rest *rest)
{
	_cleanup_json_ json_t *to = json_array(), *ports = json_array();

	append_covering(to, &rest->addresses, false);
	append_covering(to, &rest->addresses, true);
	for (enum kube_protocol i = KUBE_TCP; i <= KUBE_SCTP; i++)
		if (rest->ports[i].last)
			json_array_append_new(ports, kube_service_item(i, rest->ports[i].first,
								       rest->ports[i].last));
	if (json_array_size(to) > 0 && json_array_size(ports) > 0)
		append_denial(rules, TAKE_PTR(to), TAKE_PTR(ports));
}

json_t *kube_deny_frontends(const struct frontends *all)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *node_ports = json_array();
	struct string_list cluster_ips = {};
	struct denial_rest rest = {};
	size_t items_left = MAX_DENIED_EXTERNAL;
	json_t *rules = json_array();

	list_for_each (frontend, &all->list) {
		const struct kube_service *service = &frontend->service;
		json_t *ports;

		strings_extend(&arena, &cluster_ips, &service->cluster_ips);
		list_for_each (port, &service->ports)
			append_port(node_ports, port->protocol, port->node_port);
		if (!denial_takes(service, &items_left)) {
			add_to_rest(&arena, &rest, service);
			continue;
		}
		ports = json_array();
		list_for_each (port, &service->ports)
			append_port(ports, port->protocol, port->port);
		append_denial(rules, kube_operands("address", &service->external_ips), ports);
	}
	deny_rest(rules, &rest);
	if (json_array_size(node_ports) > 0)
		append_denial(
			rules,
			json_pack("[{s:s}, {s:s}]", "group", ALL_NODES_4, "group", ALL_NODES_6),
			TAKE_PTR(node_ports));
	if (cluster_ips.nr > 0)
		append_denial(rules, kube_operands("address", &cluster_ips), NULL);
	return rules;
}
