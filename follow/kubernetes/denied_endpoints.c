// SPDX-License-Identifier: GPL-2.0
/* Closes a Service's port to each pod to which the operator's own rules deny one of its endpoints.
 * dfwd evaluates these rules. The closing rule stands on the same side of the follower's other
 * tiers as the operator's denial, so whatever overrules the one also overrules the other. */
#include <netinet/in.h>

#include "follow/core/loop.h"
#include "follow/kubernetes/services.h"

#define API_SERVICE   "default/kubernetes"
#define CLOSING_BYTES (1L << 20)
#define BLOCKS_ASKED  4096 /* addresses in one request */
#define PORTS_ASKED   64   /* dfwd judges each for all pods, and must stay responsive */

static const char *port_key(struct arena *arena, const struct frontend_port *at)
{
	return arena_printf(
		arena, "%s %s, %s %u %s", at->frontend->is_host_port ? "Pod" : "Service",
		at->frontend->service.title, kube_protocol_name(at->port->protocol), at->port->port,
		streq(at->frontend->nodes, ALL_NODES_6) ? "IPv6" : "IPv4");
}

/* ---- The question ---------------------------------------------------------------------------- */

static void add_addresses(struct arena *arena, struct service_address_list *list,
			  const struct string_list *addresses, uint16_t port)
{
	list_for_each (address, addresses)
		*list_push(arena, list) = (struct service_address){*address, .port = port};
}

static bool is_of_node(const struct translation *t, const char *address)
{
	dict_for_each (node, &t->nodes.by_name)
		if (string_list_has(&node->addresses, address))
			return true;
	return false;
}

/* The API server is a part of the cluster, even where it runs on no node. */
static bool is_outside(const struct translation *t, const struct frontend_port *at,
		       const char *address)
{
	return !dict_has(&at->all->pods, address) &&
	       !streq(at->frontend->service.title, API_SERVICE) && !is_of_node(t, address);
}

static struct service_port describe_port(const struct translation *t, struct arena *arena,
					 const struct frontend_port *at)
{
	static const uint16_t numbers[] = {
		[KUBE_TCP] = IPPROTO_TCP, [KUBE_UDP] = IPPROTO_UDP, [KUBE_SCTP] = IPPROTO_SCTP};
	const struct kube_node *node = dict_get(&t->nodes.by_name, t->node);
	const struct kube_service *service = &at->frontend->service;
	struct service_port port = {.key = port_key(arena, at),
				    .protocol = numbers[at->port->protocol]};

	add_addresses(arena, &port.frontends, &service->cluster_ips, at->port->port);
	add_addresses(arena, &port.frontends, &service->external_ips, at->port->port);
	if (node && at->port->node_port)
		add_addresses(arena, &port.frontends, &node->addresses, at->port->node_port);
	list_for_each (slice, &at->frontend->slices) {
		const struct u64_entry *target = keyed_find(&slice->ports, at->port->name);

		if (target)
			add_addresses(arena, &port.endpoints, &slice->addresses,
				      (uint16_t)target->value);
	}
	list_for_each (endpoint, &port.endpoints)
		endpoint->is_outside = is_outside(t, at, endpoint->address);
	return port;
}

static struct service_port_list service_ports(const struct translation *t, struct arena *arena)
{
	struct service_port_list ports = {};

	dict_for_each (all, &t->frontends)
		list_for_each (frontend, &all->list)
			list_for_each (port, &frontend->service.ports)
				*list_push(arena, &ports) = describe_port(
					t, arena, &(struct frontend_port){all, frontend, port});
	return ports;
}

/* Returns the addresses of the serving endpoints that are not pods. */
static struct string_list outside_endpoints(const struct translation *t, struct arena *arena)
{
	struct string_list list = {};

	dict_for_each (all, &t->frontends)
		dict_for_each (slice, kube_slices(t->store, dict_key(all)))
			list_for_each (address, &slice->addresses)
				if (!dict_has(&all->pods, *address))
					strings_add(arena, &list, *address);
	return list;
}

static int ask(const struct follow *follow, const struct block_query *query, struct arena *arena,
	       struct block_answer *sum)
{
	struct block_answer answer;
	const int r = follow_query(follow, follower_blocks, arena, query, &answer);

	if (r < 0)
		return r;
	sum->has_rules = answer.has_rules;
	strings_extend(arena, &sum->blocked, &answer.blocked);
	list_for_each (denial, &answer.denials)
		*list_push(arena, &sum->denials) = *denial;
	return 0;
}

int kube_ask_for_denials(const struct follow *follow, const struct translation *t, const char *only,
			 struct arena *arena, struct block_answer *answer)
{
	struct service_port_list ports = {};
	struct string_list outside = {};
	int r;

	*answer = (struct block_answer){};
	if (dict_size(&t->frontends) == 0)
		return 0;
	r = ask(follow, &(struct block_query){}, arena, answer);
	if (!only)
		outside = outside_endpoints(t, arena);
	if (answer->has_rules)
		ports = service_ports(t, arena);
	for (size_t i = 0; r == 0 && i < outside.nr; i += BLOCKS_ASKED) {
		const struct block_query query = {
			.addresses = {outside.items + i, .nr = MIN(outside.nr - i, BLOCKS_ASKED)}};

		r = ask(follow, &query, arena, answer);
	}
	for (size_t i = 0; r == 0 && i < ports.nr; i += PORTS_ASKED) {
		const struct block_query query = {
			.services = {ports.items + i, .nr = MIN(ports.nr - i, PORTS_ASKED)},
			.only = only};

		r = ask(follow, &query, arena, answer);
	}
	return r;
}

/* ---- The answer ------------------------------------------------------------------------------ */

static bool same_sets(const struct string_sets *a, const struct string_sets *b)
{
	dict_for_each (set, a)
		if (!dict_same_keys(set, dict_get(b, dict_key(set))))
			return false;
	return dict_size(a) == dict_size(b);
}

/* `pods` has the pod of each vport in the pod network. */
static void note_pods(struct string_sets *closed, const char *port, const struct string_list *ids,
		      const struct string_sets *pods)
{
	list_for_each (id, ids)
		dict_for_each_key (pod, dict_get(pods, *id))
			string_sets_add(closed, port, pod);
}

void kube_close_services(struct translation *t, const struct service_denial_list *denials)
{
	_cleanup_dict_ struct string_sets early = t->closed_early, late = t->closed_late, pods = {};
	_cleanup_arena_ struct arena arena = {};

	t->closed_early = t->closed_late = (struct string_sets){};
	if (denials->nr > 0)
		dict_for_each (nic, &t->store->nics)
			if (streq(nic->network, POD_NETWORK))
				string_sets_add(
					&pods, kube_vport_id(t, dict_key(nic)),
					arena_printf(&arena, "%s/%s", nic->namespace, nic->pod));
	list_for_each (denial, denials) {
		note_pods(&t->closed_early, denial->key, &denial->early, &pods);
		note_pods(&t->closed_late, denial->key, &denial->late, &pods);
	}
	if (!same_sets(&early, &t->closed_early) || !same_sets(&late, &t->closed_late))
		dict_for_each_key (namespace, &t->frontends)
			kube_schedule(t, PHASE_CLOSINGS, namespace);
}

/* ---- The rules ------------------------------------------------------------------------------- */

static void close_port(struct translation *t, const struct frontend_port *at,
		       const struct string_set *pods)
{
	const struct rule_origin origin = {at->frontend->is_host_port ? "Pod" : NULL,
					   at->frontend->service.title};
	const char *label = arena_printf(&t->scratch, "denied-%s%u",
					 kube_protocol_name(at->port->protocol), at->port->port);
	json_t *members = kube_vports_of_pods(pods);
	const char *group = kube_name_of(t, json, &members);

	kube_define_group(t, group, members);
	for (enum frontend_address address = AT_CLUSTER_IPS; address <= AT_NODE_PORT; address++) {
		json_t *rule =
			kube_frontend_rule(at, address, KUBE_DROP, strings_of(&t->scratch, group));

		if (rule)
			kube_add_rule(t, origin, label, "", rule);
	}
}

static void draft_closings(struct translation *t, const struct frontends *all,
			   const struct string_sets *closed, enum kube_tier tier)
{
	if (!all || dict_size(closed) == 0)
		return;
	t->bytes_left = CLOSING_BYTES;
	list_for_each (frontend, &all->list) {
		list_for_each (port, &frontend->service.ports) {
			const struct frontend_port at = {all, frontend, port};
			const struct string_set *pods =
				dict_get(closed, port_key(&t->scratch, &at));

			if (pods && t->bytes_left >= 0)
				close_port(t, &at, pods);
		}
	}
	kube_finish_policy(t, tier, kube_deny_frontends(all));
}

/* The objects' names put these rules first in their tiers. */
void kube_write_closings(struct translation *t, const char *namespace)
{
	const struct frontends *all = dict_get(&t->frontends, namespace);

	draft_closings(t, all, &t->closed_early, KUBE_SERVICES);
	kube_put_draft(t, "barred Services of", namespace);
	draft_closings(t, all, &t->closed_late, KUBE_DEFAULT);
	kube_put_draft(t, "barred by default, Services of", namespace);
}
