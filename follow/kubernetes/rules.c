// SPDX-License-Identifier: GPL-2.0
/* Turns NetworkPolicies, MultiNetworkPolicies and ClusterNetworkPolicies into dfw's rules. */
#include "common/base/addr.h"
#include "follow/kubernetes/steps.h"

/* Size budgets, in bytes of JSON, for the rules of a namespace and of a ClusterNetworkPolicy.
 * Beyond them, translation stops and the pods concerned are blocked. */
#define NAMESPACE_BYTES (4L << 20)
#define CLUSTER_BYTES	(16L << 20)
#define MIN_RULE_BYTES	64 /* minimum that a rule costs against the budget */

/* One rule of a policy, in one of the policy's networks. */
struct source {
	const struct kube_policy *policy;
	const struct kube_rule *rule;
	const char *network;
};

/* ---- Peers ----------------------------------------------------------------------------------- */

static const char *group_of_pods(struct translation *t, struct kube_peer *peer, const char *network)
{
	const struct kube_query query = {.network = network, .only = peer->only, .peer = peer};
	const char *name = kube_search(t, &query)->name;

	kube_define_group(t, name, kube_selected_vports(peer, network));
	return name;
}

static const char *group_of_nodes(struct translation *t, const struct kube_peer *peer)
{
	const char *name = kube_name_of(t, kube_peer, peer);
	struct string_list *members;

	if (!kube_define_group(t, name, json_array()))
		return name;
	kube_depend(t, TOPIC_NODES, "");
	members = kube_add_members(t, name);
	dict_for_each (node, &t->nodes.by_name)
		if (kube_selects(peer->nodes, &node->tags))
			strings_extend(&t->scratch, members, &node->addresses);
	return name;
}

static const char *group_of_ip_block(struct translation *t, const struct kube_peer *peer)
{
	const char *name = kube_name_of(t, kube_peer, peer);
	json_t *members = json_pack("[{s:s}]", "address", peer->cidr);

	list_for_each (exception, &peer->except)
		json_array_append_new(members,
				      json_pack("{s:s, s:b}", "address", *exception, "not", true));
	kube_define_group(t, name, members);
	return name;
}

static json_t *operand_of_peer(struct translation *t, struct kube_peer *peer, const char *network)
{
	if (peer->pods)
		return json_pack("{s:s}", "group", group_of_pods(t, peer, network));
	if (peer->nodes)
		return json_pack("{s:s}", "group", group_of_nodes(t, peer));
	if (peer->except.nr > 0)
		return json_pack("{s:s}", "group", group_of_ip_block(t, peer));
	if (peer->cidr)
		return json_pack("{s:s}", "address", peer->cidr);
	return json_pack("{s:s}", "fqdn", peer->fqdn);
}

/* A node calls other nodes' pods from its tunnel's address. So an ipBlock with the node also admits
 * that address, unless the block decides on it explicitly. */
static void append_node_aliases(struct translation *t, json_t *list, struct kube_peer *peer)
{
	const char *name = arena_printf(&t->scratch, "%s-nodes", kube_name_of(t, kube_peer, peer));
	const struct kube_peer_list block = {.items = peer, .nr = 1};
	struct string_list members = {};
	struct dfw_addr prefix;
	char text[ADDR_TEXT_LEN];
	uint32_t bits;

	if (!peer->cidr || prefix_parse(peer->cidr, &prefix, &bits) < 0)
		return;
	kube_depend(t, TOPIC_NODES, "");
	list_for_each (alias, &t->nodes.aliases) {
		if (!prefix_has(&prefix, bits, &alias->listed) ||
		    prefix_has(&prefix, bits, &alias->address) ||
		    dict_has(&t->draft.groups, name) || t->bytes_left < 0)
			continue;
		t->bytes_left -= (long)(sizeof(alias->address) + peer->except.nr);
		if (kube_peers_match(t, &block,
				     (struct kube_end){addr_format(&alias->listed, text), NULL}))
			strings_add(&t->scratch, &members,
				    arena_strdup(&t->scratch, addr_format(&alias->address, text)));
	}
	if (members.nr > 0 && kube_define_group(t, name, json_array()))
		*kube_add_members(t, name) = members;
	if (dict_has(&t->draft.groups, name))
		json_array_append_new(list, json_pack("{s:s}", "group", name));
}

/* Returns a rule's "from" list for KUBE_INGRESS, or its "to" list for KUBE_EGRESS. That is the
 * peers if the rule has this direction. Otherwise it is the pod's own side, which matches all
 * addresses. */
static json_t *operands_of_end(struct translation *t, const struct source *source,
			       enum kube_direction direction_of_peers)
{
	json_t *list;

	if (source->rule->direction != direction_of_peers)
		return kube_all_addresses();
	if (!source->rule->peers)
		return json_pack("[{s:b}]", "any", true);
	list = json_array();
	list_for_each (peer, source->rule->peers) {
		if (t->bytes_left < 0)
			break;
		json_array_append_new(list, operand_of_peer(t, peer, source->network));
		if (direction_of_peers == KUBE_INGRESS && streq(source->network, POD_NETWORK))
			append_node_aliases(t, list, peer);
	}
	return list;
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static bool has_domain_names(const json_t *operands)
{
	for (size_t i = 0; i < json_array_size(operands); i++)
		if (json_object_get(json_array_get(operands, i), "fqdn"))
			return true;
	return false;
}

/* Adds a rule, and takes the references of `from`, `to` and `service`. A NULL service means all
 * protocols. */
static void add_rule(struct translation *t, const struct source *source, const char *suffix,
		     json_t *from, json_t *to, json_t *service)
{
	const struct kube_policy *policy = source->policy;
	const struct kube_rule *rule = source->rule;
	const char *direction = enum_name(&type_kube_direction, rule->direction);
	char label[48];
	json_t *json;

	if (policy->tier == KUBE_NAMESPACES && rule->action == KUBE_DROP)
		snprintf(label, sizeof(label), "isolate-%s", direction);
	else
		snprintf(label, sizeof(label), "%s%u%s", direction, rule->index, suffix);
	json = json_pack("{s:s, s:s, s:o, s:o, s:o*, s:o}", "action",
			 enum_name(&type_kube_action, rule->action), "direction", direction, "from",
			 from, "to", to, "service", service, "applied_to",
			 kube_selected_vports(&policy->subject, source->network));
	if (json && rule->private_addresses && has_domain_names(to))
		json_object_set_new(json, "private_addresses", json_true());
	kube_add_rule(t, (struct rule_origin){policy->kind, policy->title}, label, source->network,
		      json);
}

/* Writes one rule for each number that the named ports resolve to in the destination pods. */
static void write_named_ports(struct translation *t, const struct source *source)
{
	struct kube_query query = {.network = source->network, .ports = source->rule->ports};
	const struct search *search;

	if (source->rule->direction == KUBE_INGRESS) {
		query.only = source->policy->subject.only;
		query.local = true;
	} else {
		query.peers = source->rule->peers;
	}
	search = kube_search(t, &query);
	dict_for_each_key (suffix, &search->suffixes) {
		const struct kube_port *port = &dict_get(&search->groups, suffix)->port;
		const char *group = arena_printf(&t->scratch, "%s%s", search->name, suffix);
		json_t *from;

		if (t->bytes_left < 0)
			return;
		from = operands_of_end(t, source, KUBE_INGRESS);
		kube_define_group(t, group, json_array());
		add_rule(t, source, suffix, from, json_pack("[{s:s}]", "group", group),
			 json_pack("[o]",
				   kube_service_item(port->protocol, port->first, port->last)));
	}
}

static void write_rule(struct translation *t, const struct source *source)
{
	const struct kube_rule *rule = source->rule;
	_cleanup_json_ json_t *service = NULL;

	t->bytes_left -= MIN_RULE_BYTES;
	if (rule->peers && rule->peers->nr == 0)
		return;
	if (rule->ports) {
		service = json_array();
		list_for_each (port, rule->ports)
			if (!port->name)
				json_array_append_new(
					service,
					kube_service_item(port->protocol, port->first, port->last));
		if (json_array_size(service) < rule->ports->nr)
			write_named_ports(t, source);
		if (json_array_size(service) == 0)
			return;
	}
	add_rule(t, source, "", operands_of_end(t, source, KUBE_INGRESS),
		 operands_of_end(t, source, KUBE_EGRESS), TAKE_PTR(service));
}

/* ---- Policies -------------------------------------------------------------------------------- */

static void write_rules(struct translation *t, const struct kube_policy *policy,
			enum kube_rule_filter filter)
{
	list_for_each (network, &policy->networks) {
		list_for_each (rule, &policy->rules) {
			if (t->bytes_left < 0)
				return;
			if (kube_filter_takes(filter, rule))
				write_rule(t, &(struct source){policy, rule, *network});
		}
	}
}

static void pass_on_warning(struct translation *t, const struct kube_policy *policy)
{
	if (policy->warning)
		kube_report_bad_rules(t, "%s %s: %s", policy->kind, policy->title, policy->warning);
}

static int by_precedence(const void *left, const void *right)
{
	const struct kube_policy *a = left, *b = right;

	if (a->tier != b->tier)
		return COMPARE(a->tier, b->tier);
	if (a->priority != b->priority)
		return COMPARE(a->priority, b->priority);
	return strcmp(a->title, b->title);
}

/* Appends shallow copies of the policies to the list. */
static void list_policies(struct translation *t, struct kube_policy_list *list,
			  const struct kube_policy_dict *policies)
{
	dict_for_each (policy, policies)
		*list_push(&t->scratch, list) = *policy;
}

static void index_by_title(struct translation *t, struct kube_policy_dict *index,
			   const struct kube_policy_dict *policies)
{
	dict_for_each (policy, policies)
		kube_index_plain_policies(t, index, policy);
}

/* Schedules the policies that `other` lacks or has in another form. Returns whether any does. */
static bool schedule_differences(struct translation *t, const struct kube_policy_dict *policies,
				 const struct kube_policy_dict *other)
{
	bool differs = false;

	dict_for_each (policy, policies) {
		const struct kube_policy *namesake = dict_get(other, policy->title);

		if (namesake == policy || (namesake && record_equal(kube_policy, policy, namesake)))
			continue;
		kube_schedule(t, PHASE_CLUSTER, policy->title);
		differs = true;
	}
	return differs;
}

bool kube_sort_cluster_policies(struct translation *t)
{
	_cleanup_dict_ struct kube_policy_dict stored = {};
	struct kube_policy_list sorted = {};
	bool has_new, has_former;

	t->compares_namespaces = false;
	index_by_title(t, &stored, kube_cluster_policies(t->store, ""));
	index_by_title(t, &stored, kube_admin_policies(t->store, ""));
	index_by_title(t, &stored, kube_baseline_policies(t->store, ""));
	has_new = schedule_differences(t, &stored, &t->cluster_policies);
	has_former = schedule_differences(t, &t->cluster_policies, &stored);
	if (!has_new && !has_former)
		return false;
	list_policies(t, &sorted, &stored);
	list_sort(&sorted, by_precedence);
	dict_clear(&t->cluster_policies);
	list_for_each (policy, &sorted)
		dict_put_counted(&t->cluster_policies, policy->title,
				 dict_get(&stored, policy->title));
	return true;
}

void kube_write_namespace(struct translation *t, const char *name)
{
	struct kube_policy_list policies = {};

	if (dict_has(&t->local_pods, name)) {
		list_policies(t, &policies, kube_network_policies(t->store, name));
		list_policies(t, &policies, kube_multi_policies(t->store, name));
		list_sort(&policies, by_precedence);
	}
	t->bytes_left = NAMESPACE_BYTES;
	list_for_each (policy, &policies) {
		pass_on_warning(t, policy);
		if (policy->oversized)
			t->bytes_left = -1;
		write_rules(t, policy, ALLOWING_RULES);
	}
	list_for_each (policy, &policies)
		write_rules(t, policy, ISOLATING_RULES);
	kube_finish_policy(t, KUBE_NAMESPACES,
			   kube_rules_for_all("closed", KUBE_DROP,
					      kube_tagged_vports(NAMESPACE_TAG, name, NULL)));
	kube_put_draft(t, "namespace", name);
}

/* Translates a ClusterNetworkPolicy. The results within a tier are later merged in the order of
 * their names, so the name begins with the zero-padded priority. */
void kube_write_cluster_policy(struct translation *t, const char *name)
{
	const struct kube_policy *policy = dict_get(&t->cluster_policies, name);
	const char *old_object = dict_get(&t->cluster_objects, name), *object = NULL;

	if (policy)
		object = arena_printf(&t->scratch, "%05u %s", policy->priority, name);
	if (old_object && !streq(old_object, object))
		kube_put(t, "priority", old_object, NULL);
	dict_remove(&t->cluster_objects, name);
	if (!policy)
		return;
	dict_put_owned(&t->cluster_objects, name, must_have(strdup(object)), free);
	t->bytes_left = CLUSTER_BYTES;
	pass_on_warning(t, policy);
	write_rules(t, policy, ALL_RULES);
	kube_finish_policy(t, policy->tier,
			   kube_rules_for_all("closed", KUBE_DROP,
					      kube_selected_vports(&policy->subject, POD_NETWORK)));
	kube_put_draft(t, "priority", object);
}
