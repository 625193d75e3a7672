// SPDX-License-Identifier: GPL-2.0
/*
 * Turns the store into the vports and the policy of one node.
 *
 * Labels are tags, so the policy does not change with them. A selector of peers is a group. Its
 * tags cover this node's pods, and the addresses of all other pods are its members at run time. A
 * node gets only the policies of the namespaces that have a pod on it.
 */
#include "addr.h"
#include "api/model/vport.h"
#include "follow.h"
#include "log.h"
#include "kube_translate.h"

/* The bytes of JSON that one namespace may take, and all together. A policy has twice as many. */
#define NAMESPACE_BYTES (512L << 10)
#define ALL_BYTES	(8L << 20)
#define SEARCH_BYTES	64	     /* the price of a rule that may come to nothing */
#define MEMBER_BYTES	5	     /* keeps the members of all below GROUP_MEMBERS_MAX */
#define SERVICE_STEPS	(1L << 18)   /* ports times addresses, in one namespace's Services */
#define CLOSED_OUTER	1024	     /* ports and outer addresses in the denial of these */
#define ALL_NODES	"k8s-nodes"  /* the group with the addresses of node ports */
#define LEARNS		"k8s-learns" /* the profile of a card without IPAM */
#define NODE_GROUP	"k8s-node"
#define GROUP_NAME_LEN	(4 + DIGEST_LEN)

static const char *const tier_names[] = {
	[KUBE_NODE] = "k8s-node",	  [KUBE_SERVICES] = "k8s-services",
	[KUBE_ADMIN] = "k8s-admin",	  [KUBE_NAMESPACES] = "k8s-namespaces",
	[KUBE_BASELINE] = "k8s-baseline", [KUBE_DEFAULT] = "k8s-default",
};

struct translation {
	const json_t *store;
	const char *node;
	long share;	  /* the bytes for one namespace */
	json_t *objects;  /* the result */
	json_t *members;  /* {group: [address]} */
	json_t *locals;	  /* {namespace: {name: pod}} on this node */
	json_t *attached; /* {pod's key: {network: [address]}} */
	json_t *taken;	  /* {network: {address: true}} for these addresses */
	json_t *living;	  /* the same for the addresses of all pods that do not end */
	json_t *node_ips; /* the addresses from which the node calls its pods */
	json_t *owners;	  /* {address: its pod} in the pod network; only for Services */
	json_t *closed;	  /* {namespace: true} if its rules are too many */
	json_t *clusters; /* the ClusterNetworkPolicies, in their order */
	long bytes;	  /* those of the finished namespaces */
	long namespaces;  /* their number */
	/* The object that is being written. */
	json_t *groups; /* {name: group} */
	json_t *rules;
	json_t *names; /* {a rule's name: true} */
	json_t *fresh; /* the groups whose members it was the first to need */
	json_t *complaints;
	long left; /* bytes; below 0 it is too large */
};

/* One end of a connection. */
struct kube_end {
	const char *address;
	const json_t *pod; /* NULL: none has the address */
};

/* ---- Selectors ------------------------------------------------------------------------------- */

static bool selector_takes(const json_t *selector, const json_t *object)
{
	const json_t *tags = json_object_get(object, "tags");

	EACH_ELEMENT (requirement, selector) {
		const char *value = json_text(tags, json_text(requirement, "key"));
		const json_t *values = json_object_get(requirement, "values");

		if ((value && (!values || kube_lists(values, value))) ==
		    json_is_true(json_object_get(requirement, "not")))
			return false;
	}
	return tags;
}

static bool takes_namespace(const struct translation *t, const json_t *peer, const char *name)
{
	return selector_takes(json_object_get(peer, "namespaces"),
			      JSON_AT(t->store, "namespaces", "", name));
}

static bool takes_pod(const struct translation *t, const json_t *peer, const json_t *pod)
{
	return pod && selector_takes(json_object_get(peer, "pods"), pod) &&
	       takes_namespace(t, peer, json_text(pod, "namespace"));
}

static bool cidr_has(const json_t *cidr, const char *text)
{
	struct dfw_addr prefix, address;
	uint32_t bits;

	return prefix_parse(json_string_value(cidr), &prefix, &bits) == 0 &&
	       addr_parse(text, &address) == 0 && prefix_has(&prefix, bits, &address);
}

static bool peer_takes(const struct translation *t, const json_t *peer, struct kube_end end)
{
	const json_t *nodes = json_object_get(peer, "nodes");

	if (json_object_get(peer, "pods"))
		return takes_pod(t, peer, end.pod);
	EACH_MEMBER (node, nodes && !end.pod ? JSON_AT(t->store, "nodes", "") : NULL)
		if (kube_lists(json_object_get(node, "addresses"), end.address) &&
		    selector_takes(nodes, node))
			return true;
	EACH_ELEMENT (exception, json_object_get(peer, "except"))
		if (cidr_has(exception, end.address))
			return false;
	return json_text(peer, "cidr") && cidr_has(json_object_get(peer, "cidr"), end.address);
}

static bool rule_takes_peer(const struct translation *t, const json_t *rule, struct kube_end end)
{
	EACH_ELEMENT (peer, json_object_get(rule, "peers"))
		if (peer_takes(t, peer, end))
			return true;
	return !json_object_get(rule, "peers");
}

static bool member_is(const json_t *object, const char *key, const char *text)
{
	return strcmp(json_text_or(object, key, ""), text) == 0;
}

/* Returns the number that a rule's `port` names at this pod, or 0. */
static json_int_t named_number(const json_t *port, const json_t *pod, const char *protocol)
{
	if (!json_text(port, "name") ||
	    (json_text(port, "protocol") && !member_is(port, "protocol", protocol)))
		return 0;
	return json_number(JSON_AT(pod, "ports", json_text(port, "name")), protocol);
}

/* The node knows a card's addresses first. Without IPAM, only a VM's guest can report them. */
static json_t *pod_addresses(const struct translation *t, const json_t *pod, const char *network)
{
	json_t *list = JSON_AT(t->attached, json_text(pod, "key"), network);

	if (!json_array_size(list))
		list = JSON_AT(pod, "addresses", network);
	if (!json_array_size(list) && json_text(pod, "vm") &&
	    JSON_AT(pod, "addresses", POD_NETWORK))
		list = JSON_AT(t->store, "virtualmachineinstances", json_text(pod, "namespace"),
			       json_text(pod, "vm"), "addresses", network);
	return list;
}

/* The API may still give an address to a pod that has ended, while the next one has it. */
static bool address_is_stale(const struct translation *t, const json_t *pod, const char *network,
			     const json_t *address)
{
	const char *text = json_string_value(address);

	if (JSON_AT(t->attached, json_text(pod, "key"), network))
		return false;
	return JSON_AT(t->taken, network, text) ||
	       (json_is_true(json_object_get(pod, "ends")) &&
		(member_is(pod, "node", t->node) || JSON_AT(t->living, network, text)));
}

static void note_addresses(json_t *known, const char *network, const json_t *addresses)
{
	EACH_ELEMENT (address, addresses)
		json_object_set(json_member(known, network, json_object),
				json_string_value(address), json_true());
}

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

/* Returns the members that are the selected pods' vports in a network. */
static json_t *selected_vports(const json_t *peer, const char *network)
{
	json_t *all = json_pack("[o]", tag_with(NETWORK_TAG, network));

	append_selector(all, json_object_get(peer, "namespaces"));
	append_selector(all, json_object_get(peer, "pods"));
	return json_pack("[{s:o}]", "tag", join_tags("and", all));
}

static json_t *vports_of_pod(const json_t *pod)
{
	return json_pack("{s:{s:[o, o, o]}}", "tag", "and", tag_with(NETWORK_TAG, POD_NETWORK),
			 tag_with(NAMESPACE_TAG, json_text(pod, "namespace")),
			 tag_with(POD_TAG, json_text(pod, "name")));
}

/* At the vport's own end, `any` would leave out multicast and broadcast. */
static json_t *all_addresses(void)
{
	return json_pack("[{s:s}, {s:s}]", "address", "0.0.0.0/0", "address", "::/0");
}

static json_t *address_members(const json_t *addresses)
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

/*
 * Defines the group that `identity` stands for, and appends it to `list`. Takes the references of
 * `identity` and `members`. Returns the list for its members at run time, or NULL if that has been
 * filled before.
 */
static json_t *use_group(struct translation *t, json_t *list, json_t *identity, json_t *members)
{
	char name[GROUP_NAME_LEN] = "k8s-";
	_cleanup_json_ json_t *group = NULL;

	kube_digest(identity, name + strlen(name));
	json_decref(identity);
	group = json_pack("{s:s, s:o}", "name", name, "members", members);
	json_array_append_new(list, json_pack("{s:s}", "group", name));
	if (!json_object_get(t->groups, name))
		spend_bytes(t, group);
	json_object_set(t->groups, name, group);
	if (json_object_get(t->members, name) || t->left < 0)
		return NULL;
	json_array_append_new(t->fresh, json_string(name));
	return json_member(t->members, name, json_array);
}

/* Appends the rule, and takes its reference. Its name is the title of `origin`, `label`, and a hash
 * of those and `more`. */
static void emit_rule(struct translation *t, const json_t *origin, const char *label,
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

/* Takes the references of `groups` and `rules`. */
static json_t *tier_policy(enum kube_tier tier, json_t *groups, json_t *rules)
{
	return json_pack("{s:o, s:[{s:s, s:i, s:[{s:o}], s:o}]}", "groups", groups, "tiers", "name",
			 tier_names[tier], "order", tier == KUBE_DEFAULT ? FOLLOW_LAST : (int)tier,
			 "applied_to", "tag", tag_with(FOLLOW_TAG, KUBE_FOLLOWER), "rules", rules);
}

/* Returns rules for all traffic of `vports`, whose reference it takes; NULL: all of the tier. */
static json_t *rules_for_all(const char *name, const char *action, json_t *vports)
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

static json_t *empty_group(const char *name)
{
	return json_pack("{s:s, s:[]}", "name", name, "members");
}

static void begin_object(struct translation *t, long bytes)
{
	t->groups = json_object();
	t->rules = json_array();
	t->names = json_object();
	t->fresh = json_array();
	t->complaints = json_array();
	t->left = bytes;
}

/* Puts the object into the result. The rules `closed` replace its own if those are too many or not
 * valid. Takes the references of `name` and `closed`. */
static void end_object(struct translation *t, json_t *name, enum kube_tier tier, json_t *closed)
{
	_cleanup_json_ json_t *fallback = tier_policy(
		tier,
		tier == KUBE_SERVICES ? json_pack("[o]", empty_group(ALL_NODES)) : json_array(),
		closed);
	_cleanup_json_ json_t *object = json_object(), *groups = json_array();

	EACH_MEMBER (group, t->groups)
		json_array_append(groups, group);
	if (t->left < 0) {
		EACH_ELEMENT (fresh, t->fresh)
			json_object_del(t->members, json_string_value(fresh));
		json_array_append_new(t->complaints,
				      json_sprintf("its rules take more than %ld KiB, so they are "
						   "replaced by a denial",
						   t->share >> 10));
		json_object_set(object, "policy", fallback);
	} else if (json_array_size(t->rules)) {
		json_object_set_new(object, "policy",
				    tier_policy(tier, json_incref(groups), json_incref(t->rules)));
		json_object_set(object, "fallback", fallback);
	}
	if (json_array_size(t->complaints))
		json_object_set(object, "complaints", t->complaints);
	if (json_object_size(object))
		json_object_set(t->objects, json_string_value(name), object);
	json_decref(name);
	json_decref(t->groups);
	json_decref(t->rules);
	json_decref(t->names);
	json_decref(t->fresh);
	json_decref(t->complaints);
}

/* Counts the object of a namespace before its end. */
static void count_share(struct translation *t)
{
	t->bytes += t->left < 0 ? 0 : t->share - t->left;
	t->namespaces += t->left != t->share;
}

/* ---- Policies -------------------------------------------------------------------------------- */

/* Adds the addresses of those selected pods that are no vports here. */
static void add_far_pods(const struct translation *t, json_t *addresses, const json_t *peer,
			 const char *network, const json_t *pods)
{
	EACH_MEMBER (pod, pods) {
		if (!selector_takes(json_object_get(peer, "pods"), pod) ||
		    JSON_AT(t->attached, json_text(pod, "key"), network))
			continue;
		EACH_ELEMENT (address, pod_addresses(t, pod, network))
			if (!address_is_stale(t, pod, network, address))
				json_array_append(addresses, address);
	}
}

static void write_peer(struct translation *t, json_t *list, const json_t *peer, const char *network)
{
	const json_t *nodes = json_object_get(peer, "nodes");
	const char *only = json_text(peer, "only");
	json_t *members, *addresses = NULL;

	if (json_text(peer, "fqdn")) {
		json_array_append(list, (json_t *)peer);
	} else if (json_text(peer, "cidr")) {
		members = json_pack("[{s:s}]", "address", json_text(peer, "cidr"));
		EACH_ELEMENT (exception, json_object_get(peer, "except"))
			json_array_append_new(
				members, json_pack("{s:O, s:b}", "address", exception, "not", 1));
		if (json_array_size(members) > 1)
			use_group(t, list, json_incref((json_t *)peer), json_incref(members));
		else
			json_array_extend(list, members);
		json_decref(members);
	} else if (nodes) {
		addresses = use_group(t, list, json_incref((json_t *)peer), json_array());
		EACH_MEMBER (node, addresses ? JSON_AT(t->store, "nodes", "") : NULL)
			if (selector_takes(nodes, node))
				json_array_extend(addresses, json_object_get(node, "addresses"));
	} else {
		addresses = use_group(t, list, json_pack("[O, s]", peer, network),
				      selected_vports(peer, network));
		if (addresses && only)
			add_far_pods(t, addresses, peer, network, JSON_AT(t->store, "pods", only));
		EACH_MEMBER (pods, addresses && !only ? json_object_get(t->store, "pods") : NULL)
			if (takes_namespace(t, peer, KEY_OF(pods)))
				add_far_pods(t, addresses, peer, network, pods);
	}
	t->left -= MEMBER_BYTES * (long)json_array_size(addresses);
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

static json_t *service_item(const char *protocol, json_int_t first, json_int_t last)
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
	emit_rule(t, policy, label, network,
		  json_pack("{s:s, s:s, s:o, s:o, s:o*, s:o}", "action", json_text(rule, "action"),
			    "direction", direction, "from", from, "to", to, "service", service,
			    "applied_to",
			    selected_vports(json_object_get(policy, "subject"), network)));
}

/* Adds a pod to found["PROTOCOL/NUMBER"] for each of its ports that the rule names. */
static void find_named_ports(const struct translation *t, json_t *found, const json_t *rule,
			     const char *network, const json_t *pod)
{
	const bool in = member_is(rule, "direction", "in");
	_cleanup_json_ json_t *keys = NULL;

	EACH_ELEMENT (port, json_object_get(rule, "ports"))
		EACH_MEMBER (own, JSON_AT(pod, "ports", json_text_or(port, "name", ""))) {
			char key[32];

			snprintf(key, sizeof(key), "%s/%lld", KEY_OF(own), json_integer_value(own));
			if (named_number(port, pod, KEY_OF(own)))
				json_object_set(keys = keys ?: json_object(), key, own);
		}
	EACH_MEMBER (number, keys) {
		const char *key = KEY_OF(number);

		/* The rule is ready before the pod has an address. */
		if (in || (member_is(pod, "node", t->node) &&
			   rule_takes_peer(t, rule, (struct kube_end){"", pod})))
			json_member(found, key, json_array);
		EACH_ELEMENT (address, pod_addresses(t, pod, network))
			if (!address_is_stale(t, pod, network, address) &&
			    (in ||
			     rule_takes_peer(t, rule,
					     (struct kube_end){json_string_value(address), pod})))
				json_array_append(json_member(found, key, json_array), address);
	}
}

/* A name stands for another number at each pod. So each number gets a rule, and a group with the
 * pods that have it. */
static void write_named_ports(struct translation *t, const json_t *policy, const json_t *rule,
			      const char *network)
{
	const char *only = json_text(json_object_get(policy, "subject"), "only");
	const bool in = member_is(rule, "direction", "in");
	_cleanup_json_ json_t *found = json_object();

	EACH_MEMBER (pods, in ? t->locals : json_object_get(t->store, "pods"))
		EACH_MEMBER (pod, !in || !only || strcmp(only, KEY_OF(pods)) == 0 ? pods : NULL)
			find_named_ports(t, found, rule, network, pod);
	EACH_MEMBER (addresses, found) {
		const char *key = KEY_OF(addresses), *number = strchr(key, '/') + 1;
		json_t *from, *to;
		char protocol[8], suffix[16];

		if (t->left < 0 || !(from = in ? write_peers(t, rule, network) : all_addresses()))
			return;
		to = json_array();
		t->left -= MEMBER_BYTES * (long)json_array_size(addresses);
		json_array_extend(use_group(t, to,
					    json_pack("[O, s?, s, s]", rule, only, network, key),
					    json_array()),
				  addresses);
		snprintf(protocol, sizeof(protocol), "%.*s", (int)(number - 1 - key), key);
		snprintf(suffix, sizeof(suffix), "-%.4s%.5s", protocol, number);
		write_policy_rule(t, policy, rule, network, suffix, from, to,
				  json_pack("[o]", service_item(protocol, strtol(number, NULL, 10),
								strtol(number, NULL, 10))));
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
			json_array_append_new(service, service_item(json_text(port, "protocol"),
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

static void pass_complaint(struct translation *t, const json_t *policy)
{
	if (json_text(policy, "complaint"))
		json_array_append_new(t->complaints,
				      json_sprintf("%s %s: %s", json_text(policy, "kind"),
						   json_text(policy, "title"),
						   json_text(policy, "complaint")));
}

static int by_precedence(const void *a, const void *b)
{
	const json_t *one = *(json_t *const *)a, *other = *(json_t *const *)b;

	return (int)(json_number(one, "tier") - json_number(other, "tier")
			     ?: json_number(one, "priority") - json_number(other, "priority"))
		       ?: strcmp(json_text(one, "title"), json_text(other, "title"));
}

/* Returns the values of two objects in an order that does not depend on their arrival. */
static json_t *in_precedence(const json_t *objects, const json_t *more)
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

/* Complains of a pod that runs in a network without a vport. */
static void miss_card(struct translation *t, const json_t *pod, const char *network)
{
	if (json_array_size(JSON_AT(pod, "addresses", network)) &&
	    !json_is_true(json_object_get(pod, "ends")) &&
	    !JSON_AT(t->attached, json_text(pod, "key"), network))
		json_array_append_new(
			t->complaints,
			json_sprintf("pod %s is not filtered in the network %s: chain "
				     "dfw-cni there, and start the pod again",
				     json_text(pod, "key"), network));
}

static void write_namespace(struct translation *t, const char *name, const json_t *pods)
{
	_cleanup_json_ json_t *policies =
		in_precedence(JSON_AT(t->store, "networkpolicies", name),
			      JSON_AT(t->store, "multi-networkpolicies", name));
	_cleanup_json_ json_t *networks = json_object();
	json_t *title = json_sprintf("namespace %s", name);

	begin_object(t, t->share);
	if (json_object_get(t->store, "networkpolicies"))
		json_object_set_new(networks, POD_NETWORK, json_true());
	EACH_ELEMENT (policy, policies) {
		pass_complaint(t, policy);
		json_object_update(networks, json_object_get(policy, "networks"));
		write_kube_policy(t, policy, "allow");
	}
	EACH_ELEMENT (policy, policies)
		write_kube_policy(t, policy, "drop");
	EACH_MEMBER (pod, pods)
		EACH_MEMBER (list, json_object_get(pod, "addresses"))
			if (json_object_get(networks, KEY_OF(list)))
				miss_card(t, pod, KEY_OF(list));
	count_share(t);
	if (t->left < 0)
		json_object_set_new(t->closed, name, json_true());
	end_object(t, title, KUBE_NAMESPACES,
		   rules_for_all("closed", "drop",
				 json_pack("[{s:o}]", "tag", tag_with(NAMESPACE_TAG, name))));
}

/* The loop joins the rules of a tier in the order of their objects' names. */
static void write_cluster_policy(struct translation *t, const json_t *policy)
{
	json_t *title = json_sprintf("priority %05lld %s", json_number(policy, "priority"),
				     json_text(policy, "title"));

	begin_object(t, ALL_BYTES);
	pass_complaint(t, policy);
	write_kube_policy(t, policy, NULL);
	end_object(t, title, (enum kube_tier)json_number(policy, "tier"),
		   rules_for_all("closed", "drop",
				 selected_vports(json_object_get(policy, "subject"), POD_NETWORK)));
}

/* ---- Services -------------------------------------------------------------------------------- */

/*
 * A sender's vport sees a Service's address, and kube-proxy picks the endpoint later. So the
 * verdicts for the endpoints are worked out here. A Service gets a rule wherever the policies would
 * give its address another verdict than its endpoints. It is allowed only if all endpoints are.
 */

static void gather_rules(const struct translation *t, json_t *rules, const json_t *policy,
			 const json_t *pod, const char *direction, const char *action)
{
	if (!takes_pod(t, json_object_get(policy, "subject"), pod))
		return;
	EACH_ELEMENT (rule, json_object_get(policy, "rules"))
		if (member_is(rule, "direction", direction) &&
		    (!action || member_is(rule, "action", action)))
			json_array_append(rules, rule);
}

/* Returns the rules that apply to a pod, in their order. */
static json_t *rules_of_pod(const struct translation *t, const json_t *pod, const char *direction)
{
	const json_t *own = JSON_AT(t->store, "networkpolicies", json_text(pod, "namespace"));
	json_t *rules = json_array();

	EACH_ELEMENT (policy, t->clusters)
		if (json_number(policy, "tier") == KUBE_ADMIN)
			gather_rules(t, rules, policy, pod, direction, NULL);
	if (json_object_get(t->closed, json_text(pod, "namespace"))) {
		json_array_append_new(
			rules, json_pack("{s:i, s:s}", "tier", KUBE_NAMESPACES, "action", "drop"));
		return rules;
	}
	EACH_MEMBER (policy, own)
		gather_rules(t, rules, policy, pod, direction, "allow");
	EACH_MEMBER (policy, own)
		gather_rules(t, rules, policy, pod, direction, "drop");
	EACH_ELEMENT (policy, t->clusters)
		if (json_number(policy, "tier") == KUBE_BASELINE)
			gather_rules(t, rules, policy, pod, direction, NULL);
	return rules;
}

static bool rule_takes_port(const json_t *rule, const json_t *target, const char *protocol,
			    json_int_t number)
{
	EACH_ELEMENT (port, json_object_get(rule, "ports")) {
		if (!json_text(port, "name") && member_is(port, "protocol", protocol) &&
		    json_number(port, "first") <= number && number <= json_number(port, "last"))
			return true;
		if (number && named_number(port, target, protocol) == number)
			return true;
	}
	return !json_object_get(rule, "ports");
}

/* Returns the rule that denies a connection with `peer` to a port of `target`. NULL: none does. */
static const json_t *denial_among(const struct translation *t, const json_t *rules,
				  struct kube_end peer, const json_t *target, const char *protocol,
				  json_int_t port)
{
	json_int_t passed = -1;

	EACH_ELEMENT (rule, rules) {
		if (json_number(rule, "tier") == passed ||
		    !rule_takes_port(rule, target, protocol, port) ||
		    !rule_takes_peer(t, rule, peer))
			continue;
		if (!member_is(rule, "action", "pass"))
			return member_is(rule, "action", "drop") ? rule : NULL;
		passed = json_number(rule, "tier");
	}
	return NULL;
}

static bool may_call(const struct translation *t, const json_t *rules, const json_t *address,
		     const char *protocol, json_int_t port)
{
	const char *text = json_string_value(address);
	const struct kube_end end = {text, json_object_get(t->owners, text)};

	return !denial_among(t, rules, end, end.pod, protocol, port);
}

/* One port of a Service. */
struct service_port {
	const json_t *service;
	const json_t *port;
	const char *protocol;
	json_t *endpoints; /* [[address, port]] */
};

static bool may_call_all(const struct translation *t, const json_t *rules,
			 const struct service_port *at)
{
	EACH_ELEMENT (endpoint, at->endpoints)
		if (!may_call(t, rules, json_array_get(endpoint, 0), at->protocol,
			      json_integer_value(json_array_get(endpoint, 1))))
			return false;
	return true;
}

static json_t *all_nodes(void)
{
	return json_pack("[{s:s}]", "group", ALL_NODES);
}

/* Writes a rule for these vports, if there are any. Without `addresses` it is for the node port. */
static void write_service_rule(struct translation *t, const struct service_port *at,
			       const char *action, const json_t *addresses, json_t *vports)
{
	const json_int_t port = json_number(at->port, addresses ? "port" : "node_port");
	char label[48];

	if (!json_array_size(vports) || !port)
		return;
	if (!addresses)
		json_object_set_new(t->groups, ALL_NODES, empty_group(ALL_NODES));
	snprintf(label, sizeof(label), "%s%lld", at->protocol, port);
	emit_rule(t, at->service, label, action,
		  json_pack("{s:s, s:s, s:o, s:[o], s:O}", "action", action, "direction", "out",
			    "to", addresses ? address_members(addresses) : all_nodes(), "service",
			    service_item(at->protocol, port, port), "applied_to", vports));
}

/*
 * kube-proxy gives some calls the node's address, and the node may call every pod. A pod's call to
 * itself is one of them: ClusterNetworkPolicy demands a verdict for it, so the sender's end gives
 * that. Calls from outside cannot be told apart, and get a complaint.
 */
static void write_masqueraded(struct translation *t, const struct service_port *at,
			      const json_t *ingress)
{
	_cleanup_json_ json_t *vports = json_array();
	const char *exposed = NULL;

	EACH_ELEMENT (endpoint, at->endpoints) {
		const char *address = json_string_value(json_array_get(endpoint, 0));
		const json_int_t port = json_integer_value(json_array_get(endpoint, 1));
		const json_t *pod = json_object_get(t->owners, address);
		const json_t *rules = json_object_get(ingress, json_text_or(pod, "key", ""));
		const json_t *denial = denial_among(t, rules, (struct kube_end){address, pod}, pod,
						    at->protocol, port);

		if (denial && json_number(denial, "tier") != KUBE_NAMESPACES)
			json_array_append_new(vports, vports_of_pod(pod));
		if (json_is_true(json_object_get(at->service, "masquerades")) &&
		    denial_among(t, rules,
				 (struct kube_end){strchr(address, ':') ? "::" : "0.0.0.0", NULL},
				 pod, at->protocol, port))
			exposed = json_text(pod, "key");
	}
	write_service_rule(t, at, "drop", json_object_get(at->service, "cluster"), vports);
	if (exposed)
		json_array_append_new(
			t->complaints,
			json_sprintf("Service %s lets everybody reach the isolated pod %s, as the "
				     "node: set its externalTrafficPolicy to Local",
				     json_text(at->service, "title"), exposed));
}

static bool may_call_any(const struct translation *t, const json_t *rules, const json_t *addresses,
			 const struct service_port *at)
{
	EACH_ELEMENT (address, addresses)
		if (may_call(t, rules, address, at->protocol, json_number(at->port, "port")))
			return true;
	return false;
}

static void use_class(struct translation *t, json_t *vports, const json_t *class)
{
	json_t *members = json_object_get(class, "vports");

	use_group(t, vports, json_incref(json_object_get(class, "name")), json_incref(members));
}

/* Anybody can give a Service outer addresses, so they are never allowed for its endpoints' sake. */
static void write_service_port(struct translation *t, const struct service_port *at,
			       const json_t *classes)
{
	const json_t *cluster = json_object_get(at->service, "cluster");
	const json_t *outer = json_object_get(at->service, "outer");
	_cleanup_json_ json_t *allowed = json_array(), *denied = json_array();
	_cleanup_json_ json_t *denied_at_nodes = json_array();
	_cleanup_json_ json_t *fronts = json_copy((json_t *)cluster);

	json_array_extend(fronts, (json_t *)outer);
	EACH_MEMBER (class, classes) {
		const json_t *rules = json_object_get(class, "rules");
		bool open = true;

		if (!may_call_all(t, rules, at)) {
			if (may_call_any(t, rules, fronts, at))
				use_class(t, denied, class);
			if (json_number(at->port, "node_port"))
				use_class(t, denied_at_nodes, class);
			continue;
		}
		EACH_ELEMENT (address, cluster)
			open &= may_call(t, rules, address, at->protocol,
					 json_number(at->port, "port"));
		if (!open)
			use_class(t, allowed, class);
	}
	write_service_rule(t, at, "drop", fronts, denied);
	write_service_rule(t, at, "drop", NULL, denied_at_nodes);
	write_service_rule(t, at, "allow", cluster, allowed);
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
				json_array_append_new(list, service_item(protocol, own, own));
			if (at_nodes)
				json_array_append_new(node_ports,
						      service_item(protocol, at_nodes, at_nodes));
		}
		if (list) {
			close_addresses(rules, address_members(outer), list);
			items += nr;
		}
	}
	if (json_array_size(node_ports))
		close_addresses(rules, all_nodes(), json_incref(node_ports));
	close_addresses(rules, address_members(cluster), NULL);
	return rules;
}

static void write_services_of(struct translation *t, const char *namespace, const json_t *classes,
			      const json_t *ingress)
{
	_cleanup_json_ json_t *services =
		in_precedence(JSON_AT(t->store, "services", namespace), NULL);
	_cleanup_json_ json_t *slices = json_object();
	json_t *title = json_sprintf("services of %s", namespace);
	size_t steps = 0;

	EACH_MEMBER (slice, JSON_AT(t->store, "endpointslices", namespace))
		json_array_append(json_member(slices, json_text(slice, "service"), json_array),
				  slice);
	begin_object(t, t->share);
	EACH_ELEMENT (service, services) {
		const char *own = strrchr(json_text(service, "title"), '/');

		EACH_ELEMENT (port, own ? json_object_get(service, "ports") : NULL) {
			_cleanup_json_ json_t *endpoints = json_array();
			const struct service_port at = {service, port, json_text(port, "protocol"),
							endpoints};

			EACH_ELEMENT (slice,
				      t->left >= 0 ? json_object_get(slices, own + 1) : NULL) {
				json_t *number = JSON_AT(slice, "ports", json_text(port, "name"));

				EACH_ELEMENT (address,
					      number ? json_object_get(slice, "addresses") : NULL)
					json_array_append_new(endpoints,
							      json_pack("[O, O]", address, number));
			}
			steps += json_array_size(endpoints) +
				 json_array_size(json_object_get(slices, own + 1)) +
				 json_array_size(json_object_get(service, "outer"));
			if (steps > SERVICE_STEPS)
				t->left = -1;
			if (t->left < 0 || !json_array_size(endpoints))
				continue;
			write_masqueraded(t, &at, ingress);
			write_service_port(t, &at, classes);
		}
	}
	count_share(t);
	end_object(t, title, KUBE_SERVICES, closed_services(services));
}

static void find_owners(struct translation *t, const json_t *namespaces)
{
	EACH_MEMBER (pods, namespaces)
		EACH_MEMBER (pod, pods)
			EACH_ELEMENT (address, pod_addresses(t, pod, POD_NETWORK))
				if (!address_is_stale(t, pod, POD_NETWORK, address))
					json_object_set(t->owners, json_string_value(address), pod);
}

static void write_all_services(struct translation *t)
{
	/* The pods of a class have the same rules for egress. */
	_cleanup_json_ json_t *classes = json_object(), *ingress = json_object();

	EACH_MEMBER (pods, t->locals)
		EACH_MEMBER (pod, pods) {
			_cleanup_json_ json_t *in = rules_of_pod(t, pod, "in");
			_cleanup_json_ json_t *out = rules_of_pod(t, pod, "out");
			char name[DIGEST_LEN];

			if (json_array_size(in))
				json_object_set(ingress, json_text(pod, "key"), in);
			if (!json_array_size(out))
				continue;
			if (!json_object_get(classes, kube_digest(out, name)))
				json_object_set_new(classes, name,
						    json_pack("{s:s, s:O, s:[]}", "name", name,
							      "rules", out, "vports"));
			json_array_append_new(JSON_AT(classes, name, "vports"), vports_of_pod(pod));
		}
	if (!json_object_size(classes) && !json_object_size(ingress))
		return;
	find_owners(t, json_object_size(classes) ? json_object_get(t->store, "pods") : t->locals);
	EACH_MEMBER (services, json_object_get(t->store, "services"))
		write_services_of(t, KEY_OF(services), classes, ingress);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

json_t *kube_pod_of(const json_t *store, const json_t *card)
{
	const char *namespace = json_text_or(card, "namespace", "");
	const char *name = json_text_or(card, "pod", ""), *uid = json_text_or(card, "uid", "");
	json_t *pod = JSON_AT(store, "pods", namespace, name);

	/* The runtime knows a static pod by the UID that its mirror names. */
	if (pod && JSON_AT(store, "namespaces", "", namespace) &&
	    (!uid[0] || member_is(pod, "uid", uid) || member_is(pod, "mirror", uid)))
		return pod;
	fail(-ENOENT, "the API server has not told of the pod %s/%s", namespace, name);
	return NULL;
}

/* Returns a name that tells the pod. The loop makes it unique. */
static json_t *name_of_card(const json_t *card)
{
	char name[DFW_VPORT_NAME_LEN];
	const bool first = member_is(card, "network", POD_NETWORK);

	snprintf(name, sizeof(name), "%.16s:%.30s%s%.15s", json_text_or(card, "namespace", ""),
		 json_text_or(card, "pod", ""), first ? "" : ":",
		 first ? "" : json_text_or(card, "interface", ""));
	for (char *at = name; *at; at++)
		if (!strchr("abcdefghijklmnopqrstuvwxyz0123456789:-", *at))
			*at = '_';
	return json_string(name);
}

static void note_card(struct translation *t, const json_t *card, const json_t *pod,
		      const char *network)
{
	json_t *own = json_member(json_member(t->attached, json_text(pod, "key"), json_object),
				  network, json_array);

	EACH_ELEMENT (address, json_object_get(card, "ips"))
		if (json_is_string(address))
			json_array_append(own, address);
	note_addresses(t->taken, network, own);
	EACH_ELEMENT (address, strcmp(network, POD_NETWORK) == 0 ? JSON_AT(card, "node_ips") : NULL)
		if (json_is_string(address) && !kube_lists(t->node_ips, json_string_value(address)))
			json_array_append(t->node_ips, address);
}

static void write_card(struct translation *t, const char *id, const json_t *card)
{
	const char *network = json_text_or(card, "network", POD_NETWORK);
	const json_t *pod = kube_pod_of(t->store, card);
	json_t *ips = json_object_get(card, "ips"), *tags = json_object();
	json_t *macs = json_pack("[s]", json_text_or(card, "mac", ""));
	json_t *vport = json_pack(
		"{s:s, s:o, s:s, s:s, s:o, s:O*, s:o, s:s, s:[], s:i}", "id", id, "name",
		name_of_card(card), "place", "here", "dev", json_text_or(card, "dev", ""), "macs",
		macs, "ips", ips, "tags", tags, "profile",
		json_text_or(card, "profile", json_array_size(ips) ? DEFAULT_PROFILE : LEARNS),
		"networks", "adopt", 0);

	/* Each secondary network is an address space, since tenants may use the same addresses. */
	if (strcmp(network, POD_NETWORK) != 0) {
		char space[GROUP_NAME_LEN] = "k8s-";

		kube_digest(json_object_get(card, "network"), space + strlen(space));
		json_array_append_new(json_object_get(vport, "networks"), json_string(space));
		/* Any pod can say that it migrates, and an adopted connection may have begun at
		 * either end. In the pod network that would lead around ClusterNetworkPolicy. */
		if (json_is_true(json_object_get(pod, "migrates")))
			json_object_set_new(vport, "adopt", json_integer(ADOPT_SECONDS));
	}
	if (pod) {
		const char *namespace = json_text(pod, "namespace");

		json_object_update(tags, JSON_AT(t->store, "namespaces", "", namespace, "tags"));
		json_object_update(tags, json_object_get(pod, "tags"));
		json_object_set_new(tags, NETWORK_TAG, json_string(network));
		EACH_ELEMENT (mac, JSON_AT(t->store, "virtualmachineinstances", namespace,
					   json_text_or(pod, "vm", ""), "macs",
					   json_text_or(card, "interface", "")))
			if (!kube_lists(macs, json_string_value(mac)))
				json_array_append(macs, mac);
		json_object_set(json_member(t->locals, namespace, json_object),
				json_text(pod, "name"), (json_t *)pod);
		note_card(t, card, pod, network);
	} else {
		json_object_set_new(vport, "fault", json_string(failure_text(-ENOENT)));
		failure_forget();
	}
	json_object_set_new(t->objects, id, json_pack("{s:[o]}", "vports", vport));
}

/* ---- The whole ------------------------------------------------------------------------------- */

/* Writes the parts that every node has. */
static void write_frame(struct translation *t)
{
	json_t *node = tier_policy(KUBE_NODE, json_pack("[o]", empty_group(NODE_GROUP)),
				   json_pack("[{s:s, s:s, s:s, s:[{s:s}], s:o}]", "name", "probes",
					     "action", "allow", "direction", "in", "from", "group",
					     NODE_GROUP, "applied_to",
					     selected_vports(NULL, POD_NETWORK)));
	json_t *rest = tier_policy(KUBE_DEFAULT, json_array(),
				   rules_for_all("not-isolated", "allow", NULL));

	json_object_set_new(
		rest, "profiles",
		json_pack("[{s:s, s:{s:b}}]", "name", LEARNS, "flags", "learn-addresses", 1));
	json_object_set(t->members, NODE_GROUP, t->node_ips);
	json_object_set_new(t->members, ALL_NODES, json_copy(t->node_ips));
	EACH_MEMBER (one, JSON_AT(t->store, "nodes", ""))
		json_array_extend(json_object_get(t->members, ALL_NODES),
				  json_object_get(one, "addresses"));
	json_object_set_new(t->objects, "node",
			    json_pack("{s:o, s:O}", "policy", node, "members", t->members));
	json_object_set_new(t->objects, "default", json_pack("{s:o}", "policy", rest));
}

/* Gives each namespace *share bytes, and lowers that if all together take too many. */
static json_t *translate_within(const json_t *store, const json_t *cards, const char *node,
				long *share)
{
	_cleanup_json_ json_t *members = json_object(), *locals = json_object();
	_cleanup_json_ json_t *attached = json_object(), *taken = json_object();
	_cleanup_json_ json_t *node_ips = json_array(), *owners = json_object();
	_cleanup_json_ json_t *closed = json_object(), *living = json_object();
	_cleanup_json_ json_t *clusters =
		in_precedence(JSON_AT(store, "clusternetworkpolicies", ""), NULL);
	struct translation t = {
		.store = store,
		.node = node,
		.share = *share,
		.objects = json_object(),
		.members = members,
		.locals = locals,
		.attached = attached,
		.taken = taken,
		.living = living,
		.node_ips = node_ips,
		.owners = owners,
		.closed = closed,
		.clusters = clusters,
	};

	/* A pod counts from the moment that it is scheduled, so its rules precede its card. */
	EACH_MEMBER (pods, json_object_get(store, "pods"))
		EACH_MEMBER (pod, pods) {
			EACH_MEMBER (list, json_object_get(pod, "addresses"))
				if (!json_is_true(json_object_get(pod, "ends")))
					note_addresses(living, KEY_OF(list), list);
			if (member_is(pod, "node", node) && JSON_AT(pod, "addresses", POD_NETWORK))
				json_object_set(json_member(locals, KEY_OF(pods), json_object),
						KEY_OF(pod), pod);
		}
	EACH_MEMBER (card, cards)
		write_card(&t, KEY_OF(card), card);
	EACH_ELEMENT (policy, clusters)
		write_cluster_policy(&t, policy);
	EACH_MEMBER (pods, locals)
		write_namespace(&t, KEY_OF(pods), pods);
	write_all_services(&t);
	write_frame(&t);
	if (t.bytes > ALL_BYTES && t.namespaces)
		*share = ALL_BYTES / t.namespaces;
	return t.objects;
}

json_t *kube_translate(const json_t *store, const json_t *cards, const char *node)
{
	long share = NAMESPACE_BYTES;
	json_t *objects = translate_within(store, cards, node, &share);

	if (share == NAMESPACE_BYTES)
		return objects;
	json_decref(objects);
	return translate_within(store, cards, node, &share);
}
