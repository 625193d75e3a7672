// SPDX-License-Identifier: GPL-2.0
/* Enforces ingress policies on connections that the node masquerades. They arrive with the node's
 * address, which may reach every pod, so the sender's vport must give the verdict.
 *
 * This concerns hairpin connections through a Service, and connections to a node port, external IP
 * or host port that masquerades. Those from outside the cluster look like the node's own, and cause
 * a warning. The sender's vport also stands in for a blocked endpoint outside the cluster. */
#include "follow/kubernetes/services.h"

#define CALLERS_WORK  (1L << 22)
#define CALLERS_BYTES (1L << 20)

struct chain_dict {
	DICT_OF(struct rule_chain);
};

struct endpoint {
	const char *address;
	uint16_t port;
	const struct kube_pod *pod;
	bool is_local;
	const struct rule_chain *ingress;
};

/* The verdicts for one port of a Service, or for a host port. */
struct port_check {
	struct translation *t;
	struct frontend_port at;
	/* cached ingress rules of the endpoints, by "NAMESPACE/POD" */
	struct chain_dict *chains;
	struct endpoint last;		  /* the last endpoint for which all senders were checked */
	struct string_set denied_to_self; /* local pods whose hairpin connections are denied */
	struct string_set denied;	  /* local pods that some endpoint denies */
	bool is_blocked;		  /* all pods are denied */
	const char *exposed; /* a pod that external clients can reach despite its policy, or NULL */
};

static const struct kube_rule *denial_at(const struct port_check *check,
					 const struct endpoint *endpoint, struct kube_end sender)
{
	const struct kube_connection connection = {sender, endpoint->pod, check->at.port->protocol,
						   endpoint->port};
	const struct kube_rule *rule = kube_find_rule(check->t, endpoint->ingress, &connection);

	return rule && rule->action == KUBE_DROP ? rule : NULL;
}

/* The rule must exist before the sending pod has an address. Until then, the endpoint's address is
 * used in its place. */
static const char *source_address(const struct translation *t, const struct kube_pod *sender,
				  const struct endpoint *endpoint)
{
	const struct string_list *claims = kube_claims(t, sender, POD_NETWORK);

	list_for_each (address, claims)
		if (kube_is_ipv6(*address) == kube_is_ipv6(endpoint->address) &&
		    !kube_claim_is_stale(t, sender, POD_NETWORK, *address))
			return *address;
	return endpoint->address;
}

static bool denies_pod(const struct port_check *check, const struct endpoint *endpoint,
		       const struct kube_pod *sender)
{
	const struct kube_end from = {source_address(check->t, sender, endpoint), sender};
	const struct kube_rule *denial = denial_at(check, endpoint, from);

	if (!denial)
		return false;
	/* A NetworkPolicy cannot deny a pod's connection to itself, but a ClusterNetworkPolicy
	 * can. */
	return denial->tier != KUBE_NAMESPACES || !streq(sender->key, endpoint->pod->key);
}

static bool denies_outside(const struct port_check *check, const struct endpoint *endpoint)
{
	const struct kube_end anybody = {.address = kube_is_ipv6(endpoint->address) ? "::"
										    : "0.0.0.0"};

	return denial_at(check, endpoint, anybody) != NULL;
}

static bool same_named_ports(const struct kube_pod *a, const struct kube_pod *b)
{
	if (a->ports.nr != b->ports.nr)
		return false;
	for (size_t i = 0; i < a->ports.nr; i++) {
		const struct kube_named_port *x = &a->ports.items[i], *y = &b->ports.items[i];

		if (!streq(x->name, y->name) || x->tcp != y->tcp || x->udp != y->udp ||
		    x->sctp != y->sctp)
			return false;
	}
	return true;
}

/* Replicas on other nodes give the same verdicts, so only one of them needs to be checked. */
static bool are_replicas(const struct endpoint *a, const struct endpoint *b)
{
	if (!a->pod || a->port != b->port)
		return false;
	if (a->pod == b->pod)
		return true;
	if (a->is_local || b->is_local || a->ingress->rules.nr != b->ingress->rules.nr)
		return false;
	for (size_t i = 0; i < a->ingress->rules.nr; i++)
		if (a->ingress->rules.items[i] != b->ingress->rules.items[i])
			return false;
	return same_named_ports(a->pod, b->pod);
}

static void check_senders(struct port_check *check, const struct endpoint *endpoint)
{
	if (are_replicas(&check->last, endpoint))
		return;
	check->last = *endpoint;
	kube_depend(check->t, TOPIC_LOCAL_PODS, "");
	dict_for_each (pods, &check->t->local_pods)
		dict_for_each (sender, pods)
			if (denies_pod(check, endpoint, sender))
				string_set_add(&check->denied, sender->key);
}

static void check_endpoint(struct port_check *check, const char *address, uint16_t port)
{
	const struct kube_pod *pod = dict_get(&check->at.all->pods, address);
	const struct frontend *frontend = check->at.frontend;
	struct endpoint endpoint = {.address = address, .port = port, .pod = pod};
	struct translation *t = check->t;

	t->work_left--;
	check->is_blocked |= dict_has(&t->blocked, address);
	if (!pod || t->work_left < 0)
		return;
	endpoint.is_local = kube_is_local(t, pod);
	if (!endpoint.is_local && !frontend->service.masquerades)
		return;
	if (!dict_has(check->chains, pod->key))
		dict_put_owned(check->chains, pod->key, kube_chain_of(t, pod, KUBE_INGRESS),
			       counted_unref);
	endpoint.ingress = dict_get(check->chains, pod->key);

	if (endpoint.is_local && denies_pod(check, &endpoint, pod)) {
		string_set_add(&check->denied_to_self, pod->key);
		string_set_add(&check->denied, pod->key);
	}
	if (!frontend->service.masquerades || endpoint.ingress->rules.nr == 0)
		return;
	if (endpoint.is_local && !frontend->is_host_port && denies_outside(check, &endpoint))
		check->exposed = pod->key;
	check_senders(check, &endpoint);
}

/* Selects these pods' vports, either by listing them or by excluding all others. The shorter list
 * is used, since it is less likely to change. */
static json_t *vports_of_local_pods(struct translation *t, const struct string_set *keys)
{
	_cleanup_dict_ struct string_set others = {};

	if (dict_size(keys) == 1)
		return kube_vports_of_pods(keys);
	kube_depend(t, TOPIC_LOCAL_PODS, "");
	dict_for_each (pods, &t->local_pods)
		dict_for_each_key (key, pods)
			if (!dict_has(keys, key))
				string_set_add(&others, key);
	if (dict_size(&others) < dict_size(keys))
		return kube_tagged_vports(NETWORK_TAG, POD_NETWORK, &others);
	return kube_vports_of_pods(keys);
}

static void write_denial(const struct port_check *check, enum frontend_address address,
			 const struct string_set *keys)
{
	static const char *const salts[] = {[AT_CLUSTER_IPS] = "cluster",
					    [AT_EXTERNAL_IPS] = "outer",
					    [AT_NODE_PORT] = "nodes"};
	const struct frontend_port *at = &check->at;
	struct rule_origin origin = {.title = at->frontend->service.title};
	struct translation *t = check->t;
	json_t *members, *rule;
	const char *group;
	char label[32];

	if (dict_size(keys) == 0 && !check->is_blocked)
		return;
	members = check->is_blocked ? kube_selected_vports(NULL, POD_NETWORK)
				    : vports_of_local_pods(t, keys);
	group = kube_name_of(t, json, &members);
	kube_define_group(t, group, members);
	rule = kube_frontend_rule(at, address, KUBE_DROP, strings_of(&t->scratch, group));
	if (!rule)
		return;
	if (at->frontend->is_host_port)
		origin.kind = "Pod";
	snprintf(label, sizeof(label), "%s%s%u", check->is_blocked ? "blocked-" : "",
		 kube_protocol_name(at->port->protocol), at->port->port);
	kube_add_rule(t, origin, label, salts[address], rule);
}

static void warn_of_exposure(struct translation *t, const char *service, const char *pod)
{
	const char *text =
		arena_printf(&t->scratch,
			     "Service %s lets everybody reach the isolated pod %s, as the "
			     "node: set its externalTrafficPolicy to Local",
			     service, pod);

	if (!string_list_has(&t->draft.object.warnings, text))
		kube_warn(t, "%s", text);
}

static void write_port(struct translation *t, struct frontend_port at, struct chain_dict *chains)
{
	struct port_check check = {.t = t, .at = at, .chains = chains};
	uint16_t port;

	list_for_each (slice, &at.frontend->slices)
		if (kube_target_port(t, &at, slice, &port))
			list_for_each (address, &slice->addresses)
				check_endpoint(&check, *address, port);
	write_denial(&check, AT_CLUSTER_IPS, &check.denied_to_self);
	write_denial(&check, AT_EXTERNAL_IPS, &check.denied);
	write_denial(&check, AT_NODE_PORT, &check.denied);
	if (check.exposed)
		warn_of_exposure(t, at.frontend->service.title, check.exposed);
	dict_clear(&check.denied_to_self);
	dict_clear(&check.denied);
}

static void write_frontends(struct translation *t, const struct frontends *all)
{
	_cleanup_dict_ struct chain_dict chains = {};

	t->bytes_left = CALLERS_BYTES;
	t->work_left = CALLERS_WORK;
	kube_depend(t, TOPIC_CLUSTER_POLICIES, "");
	list_for_each (frontend, &all->list) {
		if (!frontend->service.masquerades && dict_size(&t->cluster_policies) == 0 &&
		    dict_size(&t->blocked) == 0)
			continue;
		list_for_each (port, &frontend->service.ports)
			if (t->bytes_left >= 0 && t->work_left >= 0)
				write_port(t, (struct frontend_port){all, frontend, port}, &chains);
	}
	kube_warn_of_wide_denial(t, all);
	if (all->oversized)
		kube_report_bad_rules(
			t, "its EndpointSlices are too large: delete some, and change the others");
	if (t->work_left < 0 || all->oversized)
		t->bytes_left = -1;
	if (t->bytes_left < 0 || dict_size(&t->draft.rules) > 0)
		kube_finish_policy(t, KUBE_SERVICES, kube_deny_frontends(all));
}

/* Writes the drop rules for masqueraded connections to a namespace's Services. Rules are ordered by
 * the name given here, so "callers of" precedes "calls of", the egress rules that might allow the
 * same connections. */
void kube_write_callers(struct translation *t, const char *namespace)
{
	const struct frontends *all = dict_get(&t->frontends, namespace);

	if (all)
		write_frontends(t, all);
	kube_put_draft(t, "callers of", namespace);
}
