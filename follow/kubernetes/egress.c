// SPDX-License-Identifier: GPL-2.0
/* Enforces egress policies on connections to Services and host ports, together called frontends. A
 * frontend gets a rule wherever the policies would give its own address another verdict than its
 * endpoints. It is allowed only if all endpoints are.
 *
 * That verdict suits only new connections. So the rules that allow a cluster IP keep their TCP
 * and SCTP flows, and dfwd judges each by its own endpoint: see loader/services/service_flows.c.
 *
 * Local pods with the same egress rules form a class. The class's owner is their namespace, or the
 * cluster if only ClusterNetworkPolicies select them. Each pair of an owner and a destination
 * namespace has its own budget, so exceeding it blocks only that pair's connections.
 *
 * A new NIC is tagged with its pod's class, so the pod needs no policy update. The tag never
 * changes, since the policy and a vport cannot change atomically. Instead, the policy lists the
 * pods that have left or joined a class since. */
#include <limits.h>

#include <arpa/nameser.h>

#include "follow/kubernetes/services.h"

/* The owner of cluster-wide classes. The capital letter avoids a clash with any namespace. */
#define CLUSTER	   "Cluster"
#define PAIR_WORK  (1L << 20)
#define PAIR_BYTES (512L << 10)

/* In the order of the rules. What no policy decides is allowed only after the operator's tiers. */
enum verdict { DENIED, ALLOWED, ALLOWED_BY_DEFAULT, VERDICTS };

/* A local pod that has rules for egress. It has a reference count. */
struct sender {
	const char *class;
	const struct rule_chain *chain;
	bool lacks_tag; /* its NIC is not tagged with its current egress class */
};

struct sender_dict {
	DICT_OF(const struct sender);
};

struct pod_class {
	struct rule_chain *chain;
	bool selects_pods;
	struct string_set joined; /* pods in this class whose NICs lack its tag */
	struct string_set left;	  /* pods that have left the class, but still have its tag */
};

struct class_dict {
	DICT_OF(struct pod_class);
};

/* The egress rules from one namespace's pods, or from cluster-wide classes, to the Services of one
 * namespace. */
struct pair {
	struct policy_items rules; /* by rule_key() */
	bool exceeds_budget;
};

struct pair_dict {
	DICT_OF(struct pair);
};

/* ---- Classes --------------------------------------------------------------------------------- */

/* Returns a pod's egress rules and class, as a new reference. `outdated` gets any other class tags
 * on its NICs. */
static struct sender *make_sender(struct translation *t, const struct kube_pod *pod,
				  struct string_set *outdated)
{
	struct rule_chain *chain = kube_chain_of(t, pod, KUBE_EGRESS);
	struct sender *sender = counted_new(struct sender);

	arena_on_free(counted_arena(sender), counted_unref, chain);
	sender->chain = chain;
	sender->class =
		arena_strdup(counted_arena(sender), kube_name_of(t, string_list, &chain->digests));
	dict_for_each (nic, dict_get(&t->nics_of, pod->key)) {
		if (!streq(nic->network, POD_NETWORK) || streq(nic->class, sender->class))
			continue;
		sender->lacks_tag = true;
		if (nic->class)
			string_set_add(outdated, nic->class);
	}
	return sender;
}

static bool has_namespaced_rule(const struct rule_chain *chain)
{
	list_for_each (rule, &chain->rules)
		if ((*rule)->tier == KUBE_NAMESPACES)
			return true;
	return false;
}

static bool has_pod_selector(const struct rule_chain *chain)
{
	list_for_each (rule, &chain->rules)
		for (size_t i = 0; (*rule)->peers && i < (*rule)->peers->nr; i++)
			if ((*rule)->peers->items[i].pods)
				return true;
	return false;
}

/* Registers a pod with egress rules under its class owner. NULL removes it. */
static void set_sender(struct translation *t, const char *owner, const char *key,
		       const struct sender *sender)
{
	const struct sender *before = dict_get_inner(&t->senders, owner, key);

	if (!before && !sender)
		return;
	if (before && sender && streq(before->class, sender->class) &&
	    before->lacks_tag == sender->lacks_tag)
		return;
	if (sender)
		dict_put_counted(dict_inner(&t->senders, owner), key, sender);
	else
		dict_remove_inner(&t->senders, owner, key);
	kube_schedule(t, PHASE_CLASSES, owner);
}

static void set_outdated_tags(struct translation *t, const char *namespace, const char *key,
			      const struct string_set *classes)
{
	if (dict_same_keys(dict_get_inner(&t->outdated_tags, namespace, key), classes))
		return;
	dict_remove_inner(&t->outdated_tags, namespace, key);
	dict_for_each_key (class, classes)
		string_sets_add(dict_inner(&t->outdated_tags, namespace), key, class);
	kube_schedule(t, PHASE_CLASSES, namespace);
	kube_schedule(t, PHASE_CLASSES, CLUSTER);
}

void kube_classify(struct translation *t, const char *key, const struct kube_pod *pod)
{
	const char *namespace = kube_namespace_in(t, key);
	const struct sender *in_namespace = NULL, *in_cluster = NULL;
	_cleanup_dict_ struct string_set outdated = {};
	_cleanup_counted_ struct sender *sender = NULL;

	if (pod) {
		sender = make_sender(t, pod, &outdated);
		if (has_namespaced_rule(sender->chain))
			in_namespace = sender;
		else if (sender->chain->rules.nr > 0)
			in_cluster = sender;
	}
	set_outdated_tags(t, namespace, key, &outdated);
	set_sender(t, namespace, key, in_namespace);
	set_sender(t, CLUSTER, key, in_cluster);
}

const char *kube_class_of(const struct translation *t, const struct kube_nic *nic)
{
	const struct kube_pod *pod = dict_get(kube_pods(t->store, nic->namespace), nic->pod);
	const struct sender *sender;

	if (!pod || !streq(nic->network, POD_NETWORK))
		return NULL;
	sender = dict_get_inner(&t->senders, pod->namespace, pod->key);
	if (!sender)
		sender = dict_get_inner(&t->senders, CLUSTER, pod->key);
	if (!sender)
		return NULL;
	return sender->class;
}

static void free_class(void *data)
{
	struct pod_class *class = data;

	counted_unref(class->chain);
	dict_clear(&class->joined);
	dict_clear(&class->left);
	free(class);
}

/* Notes the pods of one namespace that still carry the tag of an egress class which they have
 * left. */
static void note_former_members(struct class_dict *classes, const struct string_sets *outdated)
{
	dict_for_each (names, outdated)
		dict_for_each_key (name, names)
			if (dict_has(classes, name))
				string_set_add(&dict_get(classes, name)->left, dict_key(names));
}

static bool same_members(const struct class_dict *classes, const struct class_dict *with_same_names)
{
	dict_for_each (class, classes) {
		const struct pod_class *other = dict_get(with_same_names, dict_key(class));

		if (!dict_same_keys(&class->joined, &other->joined) ||
		    !dict_same_keys(&class->left, &other->left))
			return false;
	}
	return true;
}

void kube_find_classes(struct translation *t, const char *owner)
{
	const struct class_dict *before = dict_get(&t->classes, owner);
	struct class_dict classes = {};

	dict_for_each (sender, dict_get(&t->senders, owner)) {
		struct pod_class *class = dict_ensure(&classes, sender->class, free_class);

		if (!class->chain) {
			class->chain = counted_take_reference(sender->chain);
			class->selects_pods = has_pod_selector(class->chain);
		}
		if (sender->lacks_tag)
			string_set_add(&class->joined, dict_key(sender));
	}
	dict_for_each (outdated, &t->outdated_tags)
		note_former_members(&classes, outdated);

	/* A class's name is a hash of its rules, so the verdicts change only if the set of names
	 * does. */
	if (!dict_same_keys(&classes, before)) {
		dict_remove(&t->pairs, owner);
		dict_for_each_key (namespace, &t->frontends)
			kube_schedule_pair(t, owner, namespace);
		kube_schedule(t, PHASE_CALLS, owner);
	} else if (!same_members(&classes, before)) {
		kube_schedule(t, PHASE_CALLS, owner);
	}
	dict_remove(&t->classes, owner);
	if (dict_size(&classes) > 0)
		*dict_inner(&t->classes, owner) = classes;
}

/* ---- The verdicts of a pair ------------------------------------------------------------------ */

static enum verdict judge_call(struct translation *t, const struct pod_class *class,
			       const struct frontend_port *at, const char *address, uint16_t port)
{
	const struct kube_pod *pod = dict_get(&at->all->pods, address);
	const struct kube_connection connection = {{address, pod}, pod, at->port->protocol, port};
	const struct kube_rule *rule = kube_find_rule(t, class->chain, &connection);

	if (!rule)
		return ALLOWED_BY_DEFAULT;
	return rule->action == KUBE_DROP ? DENIED : ALLOWED;
}

static bool may_call_all_endpoints(struct translation *t, const struct pod_class *class,
				   const struct frontend_port *at)
{
	uint16_t port;

	list_for_each (slice, &at->frontend->slices) {
		if (!kube_target_port(t, at, slice, &port))
			continue;
		list_for_each (address, &slice->addresses)
			if (judge_call(t, class, at, *address, port) == DENIED || t->work_left < 0)
				return false;
	}
	return true;
}

/* What the policies, as written, say of a Service's own addresses. DENIED: they deny all. */
static enum verdict judge_addresses(struct translation *t, const struct pod_class *class,
				    const struct frontend_port *at,
				    const struct string_list *addresses)
{
	enum verdict verdict = DENIED;

	for (size_t i = 0; i < addresses->nr && verdict == DENIED; i++)
		verdict = judge_call(t, class, at, addresses->items[i], at->port->port);
	return verdict;
}

/* Returns the key by which rules are merged and sorted, with denials first. `label` later becomes
 * part of the rule's name. */
static const char *rule_key(struct arena *arena, enum verdict verdict, const char *label,
			    const char *rest)
{
	return arena_printf(arena, "%d%s %s", verdict, label, rest);
}

static enum kube_tier tier_of_key(const char *key)
{
	return key[0] - '0' == ALLOWED_BY_DEFAULT ? KUBE_DEFAULT : KUBE_SERVICES;
}

static const char *label_in_key(struct arena *arena, const char *key)
{
	return arena_copy(arena, key + 1, strcspn(key + 1, " "));
}

/* Adds a rule, or merges its addresses or node ports into the existing rule with the same key.
 * Returns the growth in bytes of JSON. */
static long merge_rule(struct policy_items *rules, const char *key, const json_t *rule)
{
	const bool is_for_node_port = JSON_AT(json_array_get(JSON_AT(rule, "to"), 0), "group");
	const char *list = is_for_node_port ? "service" : "to";
	const json_t *known = dict_get(rules, key);

	if (!known) {
		kube_items_put(rules, key, json_deep_copy(rule));
		return kube_json_bytes(rule);
	}
	json_array_extend(JSON_AT(known, list), JSON_AT(rule, list));
	return kube_json_bytes(JSON_AT(rule, list));
}

static void add_verdict(struct translation *t, struct pair *pair, const struct frontend_port *at,
			enum frontend_address address, enum verdict verdict,
			const struct string_list *classes)
{
	_cleanup_json_ json_t *rule = kube_frontend_rule(
		at, address, verdict == DENIED ? KUBE_DROP : KUBE_ALLOW, classes);
	const char *label = at->frontend->nodes;
	char digest[DIGEST_LEN];

	if (!rule)
		return;
	if (address != AT_NODE_PORT)
		label = arena_printf(&t->scratch, "%s%u", kube_protocol_name(at->port->protocol),
				     at->port->port);
	/* kube-proxy may move a UDP flow to any other endpoint. */
	if (verdict != DENIED && at->port->protocol != KUBE_UDP)
		json_object_set_new(rule, "on_change", json_string("keep"));
	kube_digest(string_list, classes, digest);
	t->bytes_left -=
		merge_rule(&pair->rules, rule_key(&t->scratch, verdict, label, digest), rule);
}

void kube_set_dns_cache(struct translation *t, const struct string_list *addresses)
{
	_cleanup_dict_ struct string_set before = t->dns_cache;

	t->dns_cache = (struct string_set){};
	list_for_each (address, addresses)
		string_set_add(&t->dns_cache, *address);
	if (!dict_same_keys(&before, &t->dns_cache))
		kube_invalidate(t, TOPIC_NODES, "");
}

/* Whether this node answers at the cluster IP, so that no packet reaches an endpoint. */
static bool is_answered_here(const struct translation *t, const struct frontend_port *at)
{
	return at->port->port == NS_DEFAULTPORT &&
	       dict_has(&t->dns_cache, strings_first(&at->frontend->service.cluster_ips));
}

/* Decides egress to one port of a Service. Anyone can give a Service external IPs, so these are
 * never allowed merely because its endpoints are. */
static void judge_port(struct translation *t, struct pair *pair, const struct frontend_port *at,
		       const struct class_dict *classes, const struct string_list *names)
{
	struct string_list at_cluster_ip[VERDICTS] = {}, to_close_external = {}, denied = {};
	const struct kube_service *service = &at->frontend->service;
	_cleanup_arena_ struct arena arena = {};

	list_for_each (name, names) {
		const struct pod_class *class = dict_get(classes, *name);
		const enum verdict written = judge_addresses(t, class, at, &service->cluster_ips);

		if (t->work_left < 0)
			return;
		if (may_call_all_endpoints(t, class, at)) {
			if (written == DENIED)
				strings_add(&arena, &at_cluster_ip[ALLOWED], *name);
			else if (class->selects_pods && at->port->protocol != KUBE_UDP)
				/* The next endpoint may be denied. */
				strings_add(&arena, &at_cluster_ip[written], *name);
			continue;
		}
		strings_add(&arena, &denied, *name);
		if (written != DENIED && !is_answered_here(t, at))
			strings_add(&arena, &at_cluster_ip[DENIED], *name);
		if (judge_addresses(t, class, at, &service->external_ips) != DENIED)
			strings_add(&arena, &to_close_external, *name);
	}
	for (enum verdict verdict = 0; verdict < VERDICTS; verdict++)
		add_verdict(t, pair, at, AT_CLUSTER_IPS, verdict, &at_cluster_ip[verdict]);
	add_verdict(t, pair, at, AT_EXTERNAL_IPS, DENIED, &to_close_external);
	add_verdict(t, pair, at, AT_NODE_PORT, DENIED, &denied);
}

static bool has_endpoints(const struct frontend_port *at)
{
	list_for_each (slice, &at->frontend->slices)
		if (keyed_find(&slice->ports, at->port->name))
			return true;
	return false;
}

/* Decides egress to all Services of a namespace. Returns false if that exceeds the budget. */
static bool judge_frontends(struct translation *t, struct pair *pair, const struct frontends *all,
			    const struct class_dict *classes)
{
	const struct string_list names = dict_sorted_keys(&t->scratch, classes);

	t->work_left = PAIR_WORK;
	t->bytes_left = PAIR_BYTES;
	kube_depend(t, TOPIC_NODES, "");
	list_for_each (frontend, &all->list) {
		list_for_each (port, &frontend->service.ports) {
			const struct frontend_port at = {all, frontend, port};

			t->work_left -= (long)frontend->slices.nr;
			if (has_endpoints(&at))
				judge_port(t, pair, &at, classes, &names);
			if (t->work_left < 0 || t->bytes_left < 0)
				return false;
		}
	}
	return true;
}

static void deny_pair(struct translation *t, struct pair *pair, const char *namespace,
		      const struct class_dict *classes)
{
	const struct string_list names = dict_sorted_keys(&t->scratch, classes);
	_cleanup_json_ json_t *rules = kube_deny_frontends(dict_get(&t->frontends, namespace));
	_cleanup_json_ json_t *groups = kube_operands("group", &names);

	pair->exceeds_budget = true;
	dict_clear(&pair->rules);
	EACH_ELEMENT (rule, rules) {
		const char *unique = arena_printf(&t->scratch, "%s %zu", namespace, rule_at);

		json_object_set(rule, "applied_to", groups);
		kube_items_put(&pair->rules, rule_key(&t->scratch, DENIED, "closed", unique),
			       json_incref(rule));
	}
}

/* Whether both have the same rules. A NULL `before` has none. */
static bool same_rules(const struct pair *pair, const struct pair *before)
{
	if (!before)
		return dict_size(&pair->rules) == 0;
	dict_for_each (rule, &pair->rules)
		if (!json_equal(rule, dict_get(&before->rules, dict_key(rule))))
			return false;
	return dict_size(&pair->rules) == dict_size(&before->rules);
}

static void free_pair(void *data)
{
	struct pair *pair = data;

	dict_clear(&pair->rules);
	free(pair);
}

void kube_judge_pair(struct translation *t, const char *name)
{
	char *namespace = arena_strdup(&t->scratch, name);
	const char *owner = strsep(&namespace, "/");
	const struct class_dict *classes = dict_get(&t->classes, owner);
	const struct frontends *all = dict_get(&t->frontends, namespace);
	struct pair pair = {};

	if (classes && all && (all->oversized || !judge_frontends(t, &pair, all, classes)))
		deny_pair(t, &pair, namespace, classes);
	if (!same_rules(&pair, dict_get_inner(&t->pairs, owner, namespace)))
		kube_schedule(t, PHASE_CALLS, owner);
	dict_remove_inner(&t->pairs, owner, namespace);
	if (dict_size(&pair.rules) > 0)
		*dict_ensure(dict_inner(&t->pairs, owner), namespace, free_pair) = pair;
}

/* ---- The rules of an owner ------------------------------------------------------------------- */

/* Appends the vports of a class to `list`, and returns that. */
static json_t *append_vports(json_t *list, const struct class_dict *classes, const char *name)
{
	const struct pod_class *class = dict_get(classes, name);
	_cleanup_json_ json_t *tagged = kube_tagged_vports(CLASS_TAG, name, &class->left);
	_cleanup_json_ json_t *joined = kube_vports_of_pods(&class->joined);

	json_array_extend(list, tagged);
	json_array_extend(list, joined);
	return list;
}

static json_t *deny_all_egress(struct translation *t, const struct class_dict *classes)
{
	const struct string_list names = dict_sorted_keys(&t->scratch, classes);
	json_t *vports = json_array();

	list_for_each (name, &names)
		append_vports(vports, classes, *name);
	return json_pack("[{s:s, s:s, s:s, s:o}]", "name", "closed", "action", "drop", "direction",
			 "out", "applied_to", vports);
}

static struct policy_items merge_pairs(struct translation *t, const struct pair_dict *pairs)
{
	const struct string_list namespaces = dict_sorted_keys(&t->scratch, pairs);
	struct policy_items rules = {};

	list_for_each (namespace, &namespaces) {
		const struct pair *pair = dict_get(pairs, *namespace);

		if (pair->exceeds_budget)
			kube_report_bad_rules(t,
					      "the Services of %s take too many rules or steps "
					      "with its policies, so they are replaced by a denial",
					      *namespace);
		dict_for_each (rule, &pair->rules)
			merge_rule(&rules, dict_key(rule), rule);
	}
	return rules;
}

static void draft_calls(struct translation *t, const char *owner, const struct policy_items *rules,
			enum kube_tier tier)
{
	const struct string_list keys = dict_sorted_keys(&t->scratch, rules);
	const struct class_dict *classes = dict_get(&t->classes, owner);

	t->bytes_left = LONG_MAX;
	list_for_each (key, &keys) {
		json_t *rule = dict_get(rules, *key);

		if (tier_of_key(*key) != tier)
			continue;
		EACH_ELEMENT (operand, JSON_AT(rule, "applied_to")) {
			const char *name = TEXT_AT(operand, "group");

			if (!dict_has(&t->draft.groups, name))
				kube_define_group(t, name,
						  append_vports(json_array(), classes, name));
		}
		kube_add_rule(t, (struct rule_origin){"Calls of", owner},
			      label_in_key(&t->scratch, *key), *key, json_incref(rule));
	}
}

void kube_write_calls(struct translation *t, const char *owner)
{
	_cleanup_dict_ struct policy_items rules = merge_pairs(t, dict_get(&t->pairs, owner));

	draft_calls(t, owner, &rules, KUBE_SERVICES);
	kube_finish_policy(t, KUBE_SERVICES, deny_all_egress(t, dict_get(&t->classes, owner)));
	kube_put_draft(t, "calls of", owner);
	/* These rules change no verdict. Their object's name puts them before "default of". */
	draft_calls(t, owner, &rules, KUBE_DEFAULT);
	kube_finish_policy(t, KUBE_DEFAULT, json_array());
	kube_put_draft(t, "calls by default of", owner);
}
