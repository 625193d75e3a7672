// SPDX-License-Identifier: GPL-2.0
/* Decodes each kind of network policy into struct kube_policy. A part that is invalid or unknown
 * fails closed: it allows nothing, and `status` reports the policy. The parsing functions return
 * whether their part is valid. */
#include "common/base/word_list.h"
#include "follow/kubernetes/decode.h"
#include "policy/policy.h"

/* The API's words for each direction. */
static const struct {
	const char *rules;
	const char *type;
	const char *peers;
	const char *members;	     /* of a NetworkPolicy's rule */
	const char *cluster_members; /* of a cluster-wide policy's */
} words[] = {
	[KUBE_INGRESS] = {"ingress", "Ingress", "from", "from ports",
			  "name action from ports protocols"},
	[KUBE_EGRESS] = {"egress", "Egress", "to", "to ports", "name action to ports protocols"},
};

static bool absent_or(const json_t *value, json_type type)
{
	return !value || json_is_null(value) || json_typeof(value) == type;
}

/* Whether the value is absent, or an object with no other members than these. A later version of
 * the API may narrow a rule by a new member. */
static bool has_only(const json_t *object, const char *keys)
{
	EACH_MEMBER (value, object)
		if (!json_is_null(value) && !word_listed(keys, KEY_OF(value)))
			return false;
	return absent_or(object, JSON_OBJECT);
}

/* ---- Selectors, prefixes and ports ----------------------------------------------------------- */

static bool add_requirement(struct arena *arena, struct kube_requirement_list *selector,
			    const struct kube_requirement *requirement)
{
	if (!requirement->key)
		return false;
	list_for_each (value, &requirement->values)
		if (!kube_label_value_valid(*value))
			return false;
	*list_push(arena, selector) = *requirement;
	return true;
}

static bool add_expression(struct arena *arena, struct kube_requirement_list *selector,
			   const char *prefix, const json_t *expression)
{
	const char *test = TEXT_AT(expression, "operator");
	struct kube_requirement requirement = {
		.key = kube_tag_key(arena, prefix, TEXT_AT(expression, "key")),
		.negated = streq(test, "NotIn") || streq(test, "DoesNotExist"),
	};
	bool fits;

	EACH_ELEMENT (value, JSON_AT(expression, "values"))
		*list_push(arena, &requirement.values) = json_string_value(value);
	if (requirement.values.nr > 0)
		fits = streq(test, "In") || streq(test, "NotIn");
	else
		fits = streq(test, "Exists") || streq(test, "DoesNotExist");
	return fits && has_only(expression, "key operator values") &&
	       add_requirement(arena, selector, &requirement);
}

/* Parses a label selector. Even on failure it sets *selector, which then lacks the invalid
 * requirements and may select too much. */
static bool read_selector(struct arena *arena, const json_t *given, const char *prefix,
			  struct kube_requirement_list **selector)
{
	const json_t *labels = JSON_AT(given, "matchLabels");
	const json_t *expressions = JSON_AT(given, "matchExpressions");
	bool valid = absent_or(labels, JSON_OBJECT) && absent_or(expressions, JSON_ARRAY) &&
		     has_only(given, "matchLabels matchExpressions");

	*selector = arena_new(arena, struct kube_requirement_list, 1);
	EACH_MEMBER (value, labels) {
		struct kube_requirement requirement = {
			.key = kube_tag_key(arena, prefix, KEY_OF(value))};

		*list_push(arena, &requirement.values) = json_string_value(value);
		if (!add_requirement(arena, *selector, &requirement))
			valid = false;
	}
	EACH_ELEMENT (expression, expressions)
		if (!add_expression(arena, *selector, prefix, expression))
			valid = false;
	return valid;
}

/* A missing selector of namespaces stands for `own_namespace`, or for all if that is NULL. */
static bool read_pods(struct arena *arena, const json_t *namespaces, const json_t *pods,
		      const char *own_namespace, struct kube_peer *peer)
{
	const bool namespaces_valid = read_selector(arena, namespaces, "ns", &peer->namespaces);
	const bool pods_valid = read_selector(arena, pods, "pod", &peer->pods);

	if (own_namespace && !json_is_object(namespaces)) {
		peer->only = own_namespace;
		*list_push(arena, peer->namespaces) = (struct kube_requirement){
			.key = NAMESPACE_TAG, .values = *strings_of(arena, own_namespace)};
	}
	return namespaces_valid && pods_valid;
}

static bool add_ip_block(struct arena *arena, struct kube_peer_list *peers, const json_t *cidr,
			 const json_t *except)
{
	struct kube_peer peer = {.cidr = kube_read_cidr(arena, cidr)};

	EACH_ELEMENT (exception, except)
		strings_add(arena, &peer.except, kube_read_cidr(arena, exception));
	if (!peer.cidr || !absent_or(except, JSON_ARRAY) ||
	    peer.except.nr != json_array_size(except))
		return false;
	*list_push(arena, peers) = peer;
	return true;
}

static bool add_all_ports(struct arena *arena, struct kube_port_list *ports,
			  enum kube_protocol protocol)
{
	*list_push(arena, ports) = (struct kube_port){.protocol = protocol, .last = UINT16_MAX};
	return true;
}

static bool add_port_range(struct arena *arena, struct kube_port_list *ports,
			   enum kube_protocol protocol, uint16_t first, uint16_t last)
{
	if (first == 0 || first > last)
		return false;
	*list_push(arena, ports) =
		(struct kube_port){.protocol = protocol, .first = first, .last = last};
	return true;
}

static bool add_named_port(struct arena *arena, struct kube_port_list *ports,
			   enum kube_protocol protocol, const char *name)
{
	if (!kube_name_valid(name, KUBE_LABEL_BYTES))
		return false;
	*list_push(arena, ports) = (struct kube_port){.protocol = protocol, .name = name};
	return true;
}

/* ---- All policies ---------------------------------------------------------------------------- */

/* Returns a rule that drops everything. */
static struct kube_rule new_rule(const struct kube_policy *policy, enum kube_direction direction,
				 size_t index)
{
	return (struct kube_rule){.index = (uint32_t)index,
				  .tier = policy->tier,
				  .direction = direction,
				  .action = KUBE_DROP};
}

/* Warns of an invalid rule, unless the policy already has a warning. */
static void warn_of_rule(struct arena *arena, struct kube_policy *policy,
			 const struct kube_rule *rule, const char *effect)
{
	if (!policy->warning)
		policy->warning = arena_printf(arena, "spec.%s[%u] is not valid: %s",
					       words[rule->direction].rules, rule->index, effect);
}

void kube_digest_egress(struct arena *arena, struct kube_policy *policy)
{
	struct kube_policy egress = {.title = policy->title, .priority = policy->priority};

	list_for_each (rule, &policy->rules)
		if (rule->direction == KUBE_EGRESS)
			*list_push(arena, &egress.rules) = *rule;
	if (egress.rules.nr > 0)
		policy->egress = kube_digest(kube_policy, &egress, arena_alloc(arena, DIGEST_LEN));
}

/* ---- NetworkPolicy and MultiNetworkPolicy ---------------------------------------------------- */

static bool add_peer(struct arena *arena, struct kube_peer_list *peers, const json_t *given,
		     const char *own_namespace)
{
	const json_t *namespaces = JSON_AT(given, "namespaceSelector");
	const json_t *pods = JSON_AT(given, "podSelector"), *block = JSON_AT(given, "ipBlock");
	const bool has_selector = json_is_object(namespaces) || json_is_object(pods);
	struct kube_peer peer = {};

	if (!has_only(given, "namespaceSelector podSelector ipBlock"))
		return false;
	if (json_is_object(block))
		return !has_selector && has_only(block, "cidr except") &&
		       add_ip_block(arena, peers, JSON_AT(block, "cidr"), JSON_AT(block, "except"));
	if (!has_selector || !read_pods(arena, namespaces, pods, own_namespace, &peer))
		return false;
	*list_push(arena, peers) = peer;
	return true;
}

static bool add_port(struct arena *arena, struct kube_port_list *ports, const json_t *given)
{
	const enum kube_protocol protocol = kube_read_protocol(given);
	const uint16_t first = kube_read_port(given, "port");

	if (!json_is_object(given) || protocol == KUBE_NO_PROTOCOL ||
	    !has_only(given, "protocol port endPort"))
		return false;
	if (JSON_AT(given, "endPort"))
		return add_port_range(arena, ports, protocol, first,
				      kube_read_port(given, "endPort"));
	if (!JSON_AT(given, "port"))
		return add_all_ports(arena, ports, protocol);
	if (first)
		return add_port_range(arena, ports, protocol, first, first);
	return add_named_port(arena, ports, protocol, TEXT_AT(given, "port"));
}

static bool read_allow_rule(struct arena *arena, const json_t *given, const char *own_namespace,
			    struct kube_rule *rule)
{
	const json_t *peers = JSON_AT(given, words[rule->direction].peers);
	const json_t *ports = JSON_AT(given, "ports");
	bool valid = json_is_object(given) && absent_or(peers, JSON_ARRAY) &&
		     absent_or(ports, JSON_ARRAY) &&
		     has_only(given, words[rule->direction].members);

	rule->action = KUBE_ALLOW;
	/* In the API an empty list matches everything. In struct kube_rule NULL does, and an empty
	 * list matches nothing. */
	if (!valid || json_array_size(peers) > 0)
		rule->peers = arena_new(arena, struct kube_peer_list, 1);
	if (!valid)
		return false;
	if (json_array_size(ports) > 0)
		rule->ports = arena_new(arena, struct kube_port_list, 1);
	EACH_ELEMENT (peer, peers)
		if (!add_peer(arena, rule->peers, peer, own_namespace))
			valid = false;
	EACH_ELEMENT (port, ports)
		if (!add_port(arena, rule->ports, port))
			valid = false;
	return valid;
}

static void add_allow_rules(struct arena *arena, struct kube_policy *policy,
			    enum kube_direction direction, const json_t *rules)
{
	EACH_ELEMENT (given, rules) {
		struct kube_rule rule = new_rule(policy, direction, given_at);

		if (!read_allow_rule(arena, given, policy->subject.only, &rule))
			warn_of_rule(arena, policy, &rule, "the wrong part allows nothing");
		*list_push(arena, &policy->rules) = rule;
	}
}

/* Sets isolates[direction] by spec.policyTypes, or by its default. */
static bool read_policy_types(const json_t *spec, bool isolates[2])
{
	const json_t *types = JSON_AT(spec, "policyTypes");

	if (json_array_size(types) == 0) {
		isolates[KUBE_INGRESS] = true;
		isolates[KUBE_EGRESS] = json_array_size(JSON_AT(spec, "egress")) > 0;
	}
	EACH_ELEMENT (type, types) {
		const char *name = json_string_value(type);

		if (streq(name, words[KUBE_INGRESS].type))
			isolates[KUBE_INGRESS] = true;
		else if (streq(name, words[KUBE_EGRESS].type))
			isolates[KUBE_EGRESS] = true;
		else
			return false;
	}
	return true;
}

static void read_namespaced_policy(struct arena *arena, const json_t *object,
				   struct kube_policy *policy)
{
	const char *namespace = TEXT_AT(object, "metadata", "namespace");
	const json_t *spec = JSON_AT(object, "spec");
	bool isolates[2] = {};
	const bool valid =
		read_pods(arena, NULL, JSON_AT(spec, "podSelector"), namespace, &policy->subject) &&
		read_policy_types(spec, isolates) &&
		has_only(spec, "podSelector policyTypes ingress egress");

	policy->title = kube_title(arena, object);
	policy->tier = KUBE_NAMESPACES;
	if (!valid)
		policy->warning =
			"spec.podSelector, spec.policyTypes or another member is not valid: "
			"it isolates pods, and allows nothing";
	for (enum kube_direction direction = KUBE_INGRESS; direction <= KUBE_EGRESS; direction++) {
		const json_t *rules = JSON_AT(spec, words[direction].rules);

		if (valid && !isolates[direction])
			continue;
		if (valid)
			add_allow_rules(arena, policy, direction, rules);
		*list_push(arena, &policy->rules) =
			new_rule(policy, direction, json_array_size(rules));
	}
	kube_digest_egress(arena, policy);
}

bool kube_decode_network_policy(struct arena *arena, const json_t *object, void *record)
{
	struct kube_policy *policy = record;

	policy->kind = "NetworkPolicy";
	strings_add(arena, &policy->networks, POD_NETWORK);
	read_namespaced_policy(arena, object, policy);
	return true;
}

bool kube_decode_multi_policy(struct arena *arena, const json_t *object, void *record)
{
	char *rest = arena_strdup(
		arena, TEXT_AT(object, "metadata", "annotations", "k8s.v1.cni.cncf.io/policy-for"));
	struct kube_policy *policy = record;
	size_t nr_names = 0;
	const char *name;

	policy->kind = "MultiNetworkPolicy";
	read_namespaced_policy(arena, object, policy);
	while ((name = strsep(&rest, ", \t\n"))) {
		if (!*name)
			continue;
		nr_names++;
		strings_add(arena, &policy->networks, kube_qualify_network(arena, object, name));
	}
	if (nr_names == 0 || policy->networks.nr < nr_names)
		policy->warning = "the annotation k8s.v1.cni.cncf.io/policy-for is missing, or "
				  "names something that is no network";
	keyed_sort(&policy->networks);
	return true;
}

void kube_shrink_policy(struct arena *arena, void *record)
{
	struct kube_policy *policy = record;

	policy->oversized = true;
	policy->networks = *strings_of(arena, POD_NETWORK);
	policy->subject.pods->nr = 0;
	policy->rules.nr = 0;
	*list_push(arena, &policy->rules) = new_rule(policy, KUBE_INGRESS, 0);
	*list_push(arena, &policy->rules) = new_rule(policy, KUBE_EGRESS, 0);
	policy->warning = arena_printf(arena,
				       "the policies of its namespace take more than %ld MiB: "
				       "delete it, or delete others and change it",
				       KUBE_POLICY_QUOTA >> 20);
	kube_digest_egress(arena, policy);
}

/* ---- ClusterNetworkPolicy, and its predecessors ---------------------------------------------- */

/* Reads the subject, or a peer that selects pods. It has either "namespaces" or "pods". */
static bool read_cluster_pods(struct arena *arena, const json_t *given, struct kube_peer *peer)
{
	const json_t *namespaces = JSON_AT(given, "namespaces"), *pods = JSON_AT(given, "pods");
	const bool has_one = json_is_object(namespaces) != json_is_object(pods);

	if (!namespaces)
		namespaces = JSON_AT(pods, "namespaceSelector");
	return read_pods(arena, namespaces, JSON_AT(pods, "podSelector"), NULL, peer) && has_one &&
	       has_only(given, "namespaces pods") &&
	       has_only(pods, "namespaceSelector podSelector");
}

/* Until v0.1.2 of the API, a peer's "namespaces" is no selector, but has one of these members. */
static const json_t *early_namespaces_of(const json_t *peer)
{
	const json_t *own = JSON_AT(peer, "namespaces");

	if (JSON_AT(own, "namespaceSelector") || JSON_AT(own, "sameLabels") ||
	    JSON_AT(own, "notSameLabels"))
		return own;
	return JSON_AT(peer, "pods", "namespaces");
}

static bool add_early_peer(struct arena *arena, struct kube_peer_list *peers, const json_t *given)
{
	const json_t *namespaces = early_namespaces_of(given), *pods = JSON_AT(given, "pods");
	const json_t *selector = JSON_AT(namespaces, "namespaceSelector");
	struct kube_peer peer = {.differs = JSON_AT(namespaces, "notSameLabels") != nullptr};
	const json_t *labels = JSON_AT(namespaces, peer.differs ? "notSameLabels" : "sameLabels");

	EACH_ELEMENT (label, labels)
		strings_add(arena, &peer.compared,
			    kube_tag_key(arena, "ns", string_or(json_string_value(label), "")));
	if (json_object_size(namespaces) != 1 || (!selector && !json_is_array(labels)) ||
	    peer.compared.nr != json_array_size(labels) ||
	    !has_only(pods, "namespaces podSelector") ||
	    !read_pods(arena, selector, JSON_AT(pods, "podSelector"), NULL, &peer))
		return false;
	/* An empty list of labels selects nothing. */
	if (selector || peer.compared.nr > 0)
		*list_push(arena, peers) = peer;
	return true;
}

static bool add_domain(struct arena *arena, struct kube_peer_list *peers, const char *given)
{
	const char *without_wildcard;
	char *name;

	if (!has_text(given) || strlen(given) > KUBE_NAME_BYTES + strlen("*.."))
		return false;
	name = arena_strdup(arena, given);
	if (name[strlen(name) - 1] == '.')
		name[strlen(name) - 1] = '\0';
	without_wildcard = strncmp(name, "*.", 2) == 0 ? name + 2 : name;
	if (!policy_name_valid(without_wildcard))
		return false;
	list_push(arena, peers)->fqdn = name;
	return true;
}

static bool add_cluster_peer(struct arena *arena, struct kube_rule *rule, const json_t *given)
{
	const bool may_have_domains = rule->action == KUBE_ALLOW && rule->direction == KUBE_EGRESS;
	const json_t *networks = JSON_AT(given, "networks"), *nodes = JSON_AT(given, "nodes");
	const json_t *domains = JSON_AT(given, "domainNames");

	/* A peer has exactly one key. Ignoring a second, unknown one might match too much. */
	if (json_object_size(given) != 1)
		return false;
	EACH_ELEMENT (cidr, networks)
		if (!add_ip_block(arena, rule->peers, cidr, NULL))
			return false;
	EACH_ELEMENT (domain, domains)
		if (!may_have_domains || !add_domain(arena, rule->peers, json_string_value(domain)))
			return false;
	if (json_array_size(networks) > 0 || json_array_size(domains) > 0)
		return true;
	if (json_is_object(nodes))
		return read_selector(arena, nodes, "node", &list_push(arena, rule->peers)->nodes);
	if (early_namespaces_of(given))
		return add_early_peer(arena, rule->peers, given);
	return read_cluster_pods(arena, given, list_push(arena, rule->peers));
}

static bool add_cluster_port(struct arena *arena, struct kube_port_list *ports, const json_t *given)
{
	if (json_object_size(given) != 1)
		return false;
	for (enum kube_protocol protocol = KUBE_TCP; protocol <= KUBE_SCTP; protocol++) {
		const json_t *match = JSON_AT(given, kube_protocol_name(protocol));
		const json_t *range = JSON_AT(match, "destinationPort", "range");
		const uint16_t number = kube_read_port(JSON_AT(match, "destinationPort"), "number");

		if (!json_is_object(match))
			continue;
		if (!has_only(match, "destinationPort") || !has_only(range, "start end") ||
		    json_object_size(JSON_AT(match, "destinationPort")) > 1)
			return false;
		if (json_object_size(match) == 0)
			return add_all_ports(arena, ports, protocol);
		if (number)
			return add_port_range(arena, ports, protocol, number, number);
		return add_port_range(arena, ports, protocol, kube_read_port(range, "start"),
				      kube_read_port(range, "end"));
	}
	return add_named_port(arena, ports, KUBE_NO_PROTOCOL,
			      TEXT_AT(given, "destinationNamedPort"));
}

static bool add_admin_port(struct arena *arena, struct kube_port_list *ports, const json_t *given)
{
	const json_t *number = JSON_AT(given, "portNumber"), *range = JSON_AT(given, "portRange");
	const enum kube_protocol protocol = kube_read_protocol(number ? number : range);

	if (json_object_size(given) != 1 || protocol == KUBE_NO_PROTOCOL ||
	    !has_only(number, "protocol port") || !has_only(range, "protocol start end"))
		return false;
	if (number)
		return add_port_range(arena, ports, protocol, kube_read_port(number, "port"),
				      kube_read_port(number, "port"));
	if (range)
		return add_port_range(arena, ports, protocol, kube_read_port(range, "start"),
				      kube_read_port(range, "end"));
	return add_named_port(arena, ports, KUBE_NO_PROTOCOL, TEXT_AT(given, "namedPort"));
}

static bool read_cluster_peers(struct arena *arena, const json_t *given, struct kube_rule *rule)
{
	const json_t *peers = JSON_AT(given, words[rule->direction].peers);

	rule->peers = arena_new(arena, struct kube_peer_list, 1);
	EACH_ELEMENT (peer, peers)
		if (!add_cluster_peer(arena, rule, peer))
			return false;
	return json_array_size(peers) > 0;
}

/* AdminNetworkPolicy and the first ClusterNetworkPolicy have "ports", and the later "protocols". */
static bool read_cluster_ports(struct arena *arena, const json_t *given, struct kube_rule *rule)
{
	const json_t *ports = JSON_AT(given, "ports"), *protocols = JSON_AT(given, "protocols");

	if (json_array_size(ports) > 0 || json_array_size(protocols) > 0)
		rule->ports = arena_new(arena, struct kube_port_list, 1);
	EACH_ELEMENT (port, ports)
		if (!add_admin_port(arena, rule->ports, port))
			return false;
	EACH_ELEMENT (protocol, protocols)
		if (!add_cluster_port(arena, rule->ports, protocol))
			return false;
	return absent_or(ports, JSON_ARRAY) && absent_or(protocols, JSON_ARRAY) &&
	       (json_array_size(ports) == 0 || json_array_size(protocols) == 0);
}

/* If the peers or the ports are invalid, the rule gets all of that kind. */
static bool read_cluster_rule(struct arena *arena, const json_t *given, struct kube_rule *rule)
{
	const char *action = TEXT_AT(given, "action");
	bool valid = word_listed("Accept Allow Pass Deny", action) &&
		     has_only(given, words[rule->direction].cluster_members);

	if (word_listed("Accept Allow", action))
		rule->action = KUBE_ALLOW;
	else if (streq(action, "Pass"))
		rule->action = KUBE_PASS;
	if (!read_cluster_peers(arena, given, rule)) {
		rule->peers = nullptr;
		valid = false;
	}
	if (!read_cluster_ports(arena, given, rule)) {
		rule->ports = nullptr;
		valid = false;
	}
	return valid;
}

/* The specification says how a rule fails closed: an Accept matches nothing, and a Deny or a Pass
 * denies. Such a denial keeps those of its conditions that are valid. */
static void add_cluster_rules(struct arena *arena, struct kube_policy *policy,
			      enum kube_direction direction, const json_t *spec, bool spec_valid)
{
	EACH_ELEMENT (given, JSON_AT(spec, words[direction].rules)) {
		struct kube_rule rule = new_rule(policy, direction, given_at);
		const bool valid = read_cluster_rule(arena, given, &rule);

		if (!valid && rule.action == KUBE_ALLOW)
			warn_of_rule(arena, policy, &rule, "it accepts nothing");
		else if (!valid && !rule.peers && !rule.ports)
			warn_of_rule(arena, policy, &rule, "it denies all");
		else if (!valid)
			warn_of_rule(arena, policy, &rule,
				     "it denies all that its valid parts match");
		if (!valid || !spec_valid) {
			if (rule.action == KUBE_ALLOW)
				continue;
			rule.action = KUBE_DROP;
		}
		*list_push(arena, &policy->rules) = rule;
	}
}

static bool has_valid_members(const json_t *spec)
{
	const json_t *priority = JSON_AT(spec, "priority");

	return has_only(spec, "tier priority subject ingress egress") &&
	       absent_or(JSON_AT(spec, "ingress"), JSON_ARRAY) &&
	       absent_or(JSON_AT(spec, "egress"), JSON_ARRAY) &&
	       absent_or(priority, JSON_INTEGER) &&
	       json_integer_value(priority) == kube_read_port(spec, "priority");
}

static void read_cluster_policy(struct arena *arena, const json_t *object, bool has_valid_tier,
				struct kube_policy *policy)
{
	const json_t *spec = JSON_AT(object, "spec");
	const bool valid = read_cluster_pods(arena, JSON_AT(spec, "subject"), &policy->subject) &&
			   has_valid_tier && has_valid_members(spec);

	strings_add(arena, &policy->networks, POD_NETWORK);
	if (!valid)
		policy->warning = "spec.subject, spec.tier or another member is not valid: it "
				  "accepts nothing, and its other rules deny";
	add_cluster_rules(arena, policy, KUBE_INGRESS, spec, valid);
	add_cluster_rules(arena, policy, KUBE_EGRESS, spec, valid);
	if (streq(TEXT_AT(object, "metadata", "annotations", "dfw/private-addresses"), "true"))
		list_for_each (rule, &policy->rules)
			rule->private_addresses = rule->action == KUBE_ALLOW;
	kube_digest_egress(arena, policy);
}

bool kube_decode_cluster_policy(struct arena *arena, const json_t *object, void *record)
{
	const char *tier = TEXT_AT(object, "spec", "tier");
	struct kube_policy *policy = record;

	policy->kind = "ClusterNetworkPolicy";
	policy->title = kube_title(arena, object);
	policy->tier = streq(tier, "Baseline") ? KUBE_BASELINE : KUBE_ADMIN;
	policy->priority = kube_read_port(JSON_AT(object, "spec"), "priority");
	read_cluster_policy(arena, object, streq(tier, "Admin") || streq(tier, "Baseline"), policy);
	return true;
}

bool kube_decode_admin_policy(struct arena *arena, const json_t *object, void *record)
{
	struct kube_policy *policy = record;

	policy->kind = "AdminNetworkPolicy";
	policy->title = arena_printf(arena, KUBE_ADMIN_PREFIX "%s", kube_title(arena, object));
	policy->tier = KUBE_ADMIN;
	policy->priority = kube_read_port(JSON_AT(object, "spec"), "priority");
	read_cluster_policy(arena, object, !JSON_AT(object, "spec", "tier"), policy);
	return true;
}

bool kube_decode_baseline_policy(struct arena *arena, const json_t *object, void *record)
{
	struct kube_policy *policy = record;

	policy->kind = "BaselineAdminNetworkPolicy";
	policy->title = arena_printf(arena, KUBE_BASELINE_PREFIX "%s", kube_title(arena, object));
	policy->tier = KUBE_BASELINE;
	policy->priority = UINT16_MAX; /* it has none, and is the last resort */
	read_cluster_policy(arena, object, !JSON_AT(object, "spec", "tier"), policy);
	return true;
}
