// SPDX-License-Identifier: GPL-2.0
/* Writes objects, and the rules of the three kinds of policies. */
#include <dfw/ruleset.h>

#include "parts.h"

/* The bytes of JSON at which the work on an object ends. The loop shares dfw's room among them. */
#define NAMESPACE_BYTES (4L << 20)
#define CLUSTER_BYTES	(16L << 20)
#define SEARCH_BYTES	64 /* the price of a rule that may come to nothing */

static const char *const tier_names[] = {
	[KUBE_NODE] = "k8s-node",	  [KUBE_SERVICES] = "k8s-services",
	[KUBE_ADMIN] = "k8s-admin",	  [KUBE_NAMESPACES] = "k8s-namespaces",
	[KUBE_BASELINE] = "k8s-baseline", [KUBE_DEFAULT] = "k8s-default",
};

/* ---- Writing an object ----------------------------------------------------------------------- */

/* Joins the expressions by `word`, and takes the reference. */
static json_t *join_tags(const char *word, json_t *list)
{
	_cleanup_json_ json_t *all = list;

	return json_array_size(all) == 1 ? json_incref(json_array_get(all, 0))
					 : json_pack("{s:O}", word, all);
}

static json_t *tag_with(const char *key, const char *value)
{
	return json_pack("{s:s, s:s*}", "key", key, "value", value);
}

static void append_selector(json_t *all, const json_t *selector)
{
	EACH_ELEMENT (requirement, selector) {
		const char *key = json_text(requirement, "key");
		json_t *any = json_array(), *tag;

		EACH_ELEMENT (value, json_object_get(requirement, "values"))
			json_array_append_new(any, tag_with(key, json_string_value(value)));
		if (!json_array_size(any))
			json_array_append_new(any, tag_with(key, NULL));
		tag = join_tags("or", any);
		json_array_append_new(all, json_is_true(json_object_get(requirement, "not"))
						   ? json_pack("{s:o}", "not", tag)
						   : tag);
	}
}

json_t *kube_selected_vports(const json_t *peer, const char *network)
{
	json_t *all = json_pack("[o]", tag_with(NETWORK_TAG, network));

	append_selector(all, json_object_get(peer, "namespaces"));
	append_selector(all, json_object_get(peer, "pods"));
	return json_pack("[{s:o}]", "tag", join_tags("and", all));
}

json_t *kube_vports_of_pod(const json_t *pod)
{
	return json_pack("{s:{s:[o, o, o]}}", "tag", "and", tag_with(NETWORK_TAG, POD_NETWORK),
			 tag_with(NAMESPACE_TAG, json_text(pod, "namespace")),
			 tag_with(POD_TAG, json_text(pod, "name")));
}

json_t *kube_vports_but(const char *key, const char *value, const json_t *pods)
{
	json_t *all = json_pack("[o]", tag_with(key, value));

	EACH_ELEMENT (pod, pods)
		json_array_append_new(all, json_pack("{s:O}", "not", json_object_get(pod, "tag")));
	return json_pack("{s:o}", "tag", join_tags("and", all));
}

/* At the vport's own end, `any` would leave out multicast and broadcast. */
static json_t *all_addresses(void)
{
	return json_pack("[{s:s}, {s:s}]", "address", "0.0.0.0/0", "address", "::/0");
}

json_t *kube_address_members(const json_t *addresses)
{
	json_t *members = json_array();

	EACH_ELEMENT (address, addresses)
		json_array_append_new(members, json_pack("{s:O}", "address", address));
	return members;
}

static void spend_bytes(struct translation *t, const json_t *value)
{
	t->left -= (long)json_dumpb(value, NULL, 0, JSON_COMPACT);
}

void kube_use_group(struct translation *t, json_t *list, const char *name, json_t *members)
{
	_cleanup_json_ json_t *group = json_pack("{s:s, s:o}", "name", name, "members", members);

	json_array_append_new(list, json_pack("{s:s}", "group", name));
	if (!json_object_get(t->groups, name))
		spend_bytes(t, group);
	json_object_set(t->groups, name, group);
}

void kube_emit_rule(struct translation *t, const json_t *origin, const char *label,
		    const char *more, json_t *rule)
{
	const char *title = json_text(origin, "title");
	char name[DFW_RULE_NAME_LEN], digest[DIGEST_LEN];
	size_t attempt = 0;

	do {
		_cleanup_json_ json_t *identity =
			json_pack("[s, s?, s, s, I]", title, json_text(origin, "kind"), label, more,
				  (json_int_t)attempt++);

		snprintf(name, sizeof(name), "%.36s.%.16s.%.8s", title, label,
			 kube_digest(identity, digest));
		if (strchr(name, '/'))
			*strchr(name, '/') = '.';
	} while (json_object_get(t->names, name));
	json_object_set_new(t->names, name, json_true());
	json_object_set_new(rule, "name", json_string(name));
	json_object_set_new(rule, "comment",
			    json_sprintf("%s %s", json_text_or(origin, "kind", "Service"), title));
	spend_bytes(t, rule);
	json_array_append_new(t->rules, rule);
}

json_t *kube_tier_policy(enum kube_tier tier, json_t *groups, json_t *rules)
{
	return json_pack("{s:o, s:[{s:s, s:i, s:[{s:o}], s:o}]}", "groups", groups, "tiers", "name",
			 tier_names[tier], "order", tier == KUBE_DEFAULT ? FOLLOW_LAST : (int)tier,
			 "applied_to", "tag", tag_with(FOLLOW_TAG, KUBE_FOLLOWER), "rules", rules);
}

json_t *kube_rules_for_all(const char *name, const char *action, json_t *vports)
{
	_cleanup_json_ json_t *list = vports;
	json_t *rules = json_array();

	for (int out = 0; out < 2; out++)
		json_array_append_new(rules,
				      json_pack("{s:s+, s:s, s:s, s:o, s:O*}", "name", name,
						out ? ".out" : ".in", "action", action, "direction",
						out ? "out" : "in", out ? "from" : "to",
						all_addresses(), "applied_to", list));
	return rules;
}

json_t *kube_node_groups(void)
{
	return json_pack("[{s:s, s:[]}, {s:s, s:[]}]", "name", ALL_NODES_4, "members", "name",
			 ALL_NODES_6, "members");
}

void kube_begin_object(struct translation *t, long bytes)
{
	t->groups = json_object();
	t->rules = json_array();
	t->names = json_object();
	t->members = json_object();
	t->warnings = json_array();
	t->left = bytes;
}

json_t *kube_end_object(struct translation *t, enum kube_tier tier, json_t *closed)
{
	_cleanup_json_ json_t *groups = tier == KUBE_SERVICES ? kube_node_groups() : json_array();
	_cleanup_json_ json_t *fallback = kube_tier_policy(tier, json_copy(groups), closed);
	json_t *object = json_object();

	EACH_MEMBER (group, t->groups)
		json_array_append(groups, group);
	if (t->left < 0) {
		json_array_append_new(t->warnings, json_string("its rules are too many, so they "
							       "are replaced by a denial"));
		json_object_set(object, "policy", fallback);
	} else if (json_array_size(t->rules)) {
		json_object_set_new(
			object, "policy",
			kube_tier_policy(tier, json_incref(groups), json_incref(t->rules)));
		json_object_set(object, "fallback", fallback);
	}
	if (json_object_size(t->members))
		json_object_set(object, "members", t->members);
	if (json_array_size(t->warnings))
		json_object_set(object, "warnings", t->warnings);
	json_decref(t->groups);
	json_decref(t->rules);
	json_decref(t->names);
	json_decref(t->members);
	json_decref(t->warnings);
	return object;
}

/* ---- Policies -------------------------------------------------------------------------------- */

static void write_peer(struct translation *t, json_t *list, const json_t *peer, const char *network)
{
	const json_t *nodes = json_object_get(peer, "nodes"), *search;
	char name[GROUP_NAME_LEN] = "k8s-";
	json_t *members;

	if (json_object_get(peer, "pods")) {
		search = kube_search(t, json_pack("{s:O, s:s, s:s*}", "peer", peer, "network",
						  network, "only", json_text(peer, "only")));
		kube_use_group(t, list, json_text(search, "name"),
			       kube_selected_vports(peer, network));
	} else if (nodes) {
		kube_reads(t, "nodes", "");
		kube_digest(peer, name + strlen(name));
		kube_use_group(t, list, name, json_array());
		json_object_set_new(t->members, name, members = json_array());
		EACH_MEMBER (node, JSON_AT(t->store, "nodes", ""))
			if (kube_selects(nodes, node))
				json_array_extend(members, json_object_get(node, "addresses"));
	} else if (json_array_size(json_object_get(peer, "except"))) {
		members = json_pack("[{s:s}]", "address", json_text(peer, "cidr"));
		EACH_ELEMENT (exception, json_object_get(peer, "except"))
			json_array_append_new(
				members, json_pack("{s:O, s:b}", "address", exception, "not", 1));
		kube_digest(peer, name + strlen(name));
		kube_use_group(t, list, name, members);
	} else if (json_text(peer, "cidr")) {
		json_array_append_new(list, json_pack("{s:s}", "address", json_text(peer, "cidr")));
	} else {
		json_array_append(list, (json_t *)peer);
	}
}

/* Returns NULL if the rule has peers, but none that is valid. */
static json_t *write_peers(struct translation *t, const json_t *rule, const char *network)
{
	const json_t *peers = json_object_get(rule, "peers");
	json_t *list;

	if (!json_array_size(peers))
		return peers ? NULL : json_pack("[{s:b}]", "any", 1);
	list = json_array();
	EACH_ELEMENT (peer, peers)
		if (t->left >= 0)
			write_peer(t, list, peer, network);
	return list;
}

json_t *kube_service_item(const char *protocol, json_int_t first, json_int_t last)
{
	if (!first)
		return json_pack("{s:s}", "protocol", protocol);
	return json_pack("{s:s, s:[o]}", "protocol", protocol, "ports",
			 first == last ? json_integer(first)
				       : json_sprintf("%lld-%lld", first, last));
}

/* Writes a rule of a policy. Takes the references of `from`, `to` and `service`. */
static void write_policy_rule(struct translation *t, const json_t *policy, const json_t *rule,
			      const char *network, const char *suffix, json_t *from, json_t *to,
			      json_t *service)
{
	const char *direction = json_text(rule, "direction");
	char label[48];

	if (json_number(policy, "tier") == KUBE_NAMESPACES && member_is(rule, "action", "drop"))
		snprintf(label, sizeof(label), "isolate-%s", direction);
	else
		snprintf(label, sizeof(label), "%s%lld%s", direction, json_number(rule, "index"),
			 suffix);
	kube_emit_rule(
		t, policy, label, network,
		json_pack("{s:s, s:s, s:o, s:o, s:o*, s:o}", "action", json_text(rule, "action"),
			  "direction", direction, "from", from, "to", to, "service", service,
			  "applied_to",
			  kube_selected_vports(json_object_get(policy, "subject"), network)));
}

/* Writes a rule for each number that the rule's named ports have at some pod. */
static void write_named_ports(struct translation *t, const json_t *policy, const json_t *rule,
			      const char *network)
{
	const bool in = member_is(rule, "direction", "in");
	const json_t *search = kube_search(
		t, json_pack("{s:O, s:s, s:O*, s:O*, s:O*}", "ports", JSON_AT(rule, "ports"),
			     "network", network, "only",
			     in ? JSON_AT(policy, "subject", "only") : NULL, "local",
			     in ? json_true() : NULL, "peers", in ? NULL : JSON_AT(rule, "peers")));

	EACH_ELEMENT (element, json_object_get(search, "suffixes")) {
		const char *suffix = json_string_value(element);
		const int letters = (int)strcspn(suffix, "0123456789");
		const long number = strtol(suffix + letters, NULL, 10);
		char protocol[8], group[GROUP_NAME_LEN + 32];
		json_t *from, *to;

		if (t->left < 0 || !(from = in ? write_peers(t, rule, network) : all_addresses()))
			return;
		snprintf(protocol, sizeof(protocol), "%.*s", letters - 1, suffix + 1);
		snprintf(group, sizeof(group), "%s%s", json_text(search, "name"), suffix);
		kube_use_group(t, to = json_array(), group, json_array());
		write_policy_rule(t, policy, rule, network, suffix, from, to,
				  json_pack("[o]", kube_service_item(protocol, number, number)));
	}
}

static void write_kube_rule(struct translation *t, const json_t *policy, const json_t *rule,
			    const char *network)
{
	const json_t *ports = json_object_get(rule, "ports");
	const bool in = member_is(rule, "direction", "in");
	_cleanup_json_ json_t *service = ports ? json_array() : NULL;
	json_t *peers;

	EACH_ELEMENT (port, ports)
		if (!json_text(port, "name"))
			json_array_append_new(service,
					      kube_service_item(json_text(port, "protocol"),
								json_number(port, "first"),
								json_number(port, "last")));
	t->left -= SEARCH_BYTES;
	if (json_array_size(service) < json_array_size(ports))
		write_named_ports(t, policy, rule, network);
	if ((!ports || json_array_size(service)) && (peers = write_peers(t, rule, network)))
		write_policy_rule(t, policy, rule, network, "", in ? peers : all_addresses(),
				  in ? all_addresses() : peers, TAKE_PTR(service));
}

/* Writes the policy's rules with this action; NULL: all. */
static void write_kube_policy(struct translation *t, const json_t *policy, const char *action)
{
	EACH_MEMBER (network, json_object_get(policy, "networks"))
		EACH_ELEMENT (rule, t->left >= 0 ? json_object_get(policy, "rules") : NULL)
			if (t->left >= 0 && (!action || member_is(rule, "action", action)))
				write_kube_rule(t, policy, rule, KEY_OF(network));
}

static void pass_warning(struct translation *t, const json_t *policy)
{
	if (json_text(policy, "warning"))
		json_array_append_new(t->warnings,
				      json_sprintf("%s %s: %s", json_text(policy, "kind"),
						   json_text(policy, "title"),
						   json_text(policy, "warning")));
}

static int by_precedence(const void *a, const void *b)
{
	const json_t *one = *(json_t *const *)a, *other = *(json_t *const *)b;

	return (int)(json_number(one, "tier") - json_number(other, "tier")
			     ?: json_number(one, "priority") - json_number(other, "priority"))
		       ?: strcmp(json_text(one, "title"), json_text(other, "title"));
}

json_t *kube_in_precedence(const json_t *objects, const json_t *more)
{
	_cleanup_free_ json_t **all =
		calloc(json_object_size(objects) + json_object_size(more) + 1, sizeof(json_t *));
	json_t *list = json_array();
	size_t nr = 0;

	if (!all)
		abort();
	EACH_MEMBER (one, objects)
		all[nr++] = one;
	EACH_MEMBER (other, more)
		all[nr++] = other;
	qsort(all, nr, sizeof(json_t *), by_precedence);
	for (size_t i = 0; i < nr; i++)
		json_array_append(list, all[i]);
	return list;
}

void kube_write_namespace(struct translation *t, const char *name)
{
	_cleanup_json_ json_t *policies = NULL;

	if (json_object_get(t->locals, name))
		policies = kube_in_precedence(JSON_AT(t->store, "networkpolicies", name),
					      JSON_AT(t->store, "multi-networkpolicies", name));
	kube_begin_object(t, NAMESPACE_BYTES);
	EACH_ELEMENT (policy, policies) {
		pass_warning(t, policy);
		t->left = json_object_get(policy, "oversized") ? -1 : t->left;
		write_kube_policy(t, policy, "allow");
	}
	EACH_ELEMENT (policy, policies)
		write_kube_policy(t, policy, "drop");
	kube_put(t, "namespace", name,
		 kube_end_object(t, KUBE_NAMESPACES,
				 kube_rules_for_all("closed", "drop",
						    json_pack("[{s:o}]", "tag",
							      tag_with(NAMESPACE_TAG, name)))));
}

/* The loop joins the rules of a tier in the order of their objects' names. */
void kube_write_cluster_policy(struct translation *t, const char *name)
{
	const json_t *policy = JSON_AT(t->store, "clusternetworkpolicies", "", name);

	if (json_text(t->titles, name))
		kube_put(t, "priority", json_text(t->titles, name), NULL);
	json_object_del(t->titles, name);
	if (!policy)
		return;
	json_object_set_new(t->titles, name,
			    json_sprintf("%05lld %s", json_number(policy, "priority"), name));
	kube_begin_object(t, CLUSTER_BYTES);
	pass_warning(t, policy);
	write_kube_policy(t, policy, NULL);
	kube_put(t, "priority", json_text(t->titles, name),
		 kube_end_object(
			 t, (enum kube_tier)json_number(policy, "tier"),
			 kube_rules_for_all("closed", "drop",
					    kube_selected_vports(json_object_get(policy, "subject"),
								 POD_NETWORK))));
}
