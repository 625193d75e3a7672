// SPDX-License-Identifier: GPL-2.0
/* Builds the policies of the Kubernetes follower in the JSON form of dfw-policy(5). */
#include <dfw/ruleset.h>

#include "follow/kubernetes/steps.h"

static const char *const tier_names[] = {
	[KUBE_NODE] = "k8s-node",
	[KUBE_SERVICES] = "k8s-services",
	[KUBE_ADMIN] = "k8s-admin",
	[KUBE_NAMESPACES] = "k8s-namespaces",
	[KUBE_BASELINE] = "k8s-baseline",
	[KUBE_DEFAULT] = "k8s-default",
	[KUBE_RESOLVERS] = FOLLOWED_RESOLVERS,
};

/* ---- Vports, by their tags ------------------------------------------------------------------- */

/* Returns an expression that tests a tag. A NULL value matches any. */
static json_t *tag_is(const char *key, const char *value)
{
	return json_pack("{s:s, s:s*}", "key", key, "value", value);
}

static json_t *negate(json_t *expression)
{
	return json_pack("{s:o}", "not", expression);
}

/* Joins a list of expressions by "and" or "or". */
static json_t *join(const char *word, json_t *list)
{
	_cleanup_json_ json_t *owned = list;

	if (json_array_size(owned) == 1)
		return json_incref(json_array_get(owned, 0));
	return json_pack("{s:O}", word, owned);
}

static json_t *tag_is_among(const char *key, const struct string_list *values)
{
	json_t *any;

	if (values->nr == 0)
		return tag_is(key, NULL);
	any = json_array();
	list_for_each (value, values)
		json_array_append_new(any, tag_is(key, *value));
	return join("or", any);
}

static void append_selector(json_t *all, const struct kube_requirement_list *selector)
{
	list_for_each (requirement, selector) {
		json_t *expression = tag_is_among(requirement->key, &requirement->values);

		if (requirement->negated)
			expression = negate(expression);
		json_array_append_new(all, expression);
	}
}

json_t *kube_selected_vports(const struct kube_peer *peer, const char *network)
{
	json_t *all = json_pack("[o]", tag_is(NETWORK_TAG, network));

	if (peer) {
		append_selector(all, peer->namespaces);
		append_selector(all, peer->pods);
	}
	return json_pack("[{s:o}]", "tag", join("and", all));
}

static json_t *is_pod(struct arena *arena, const char *key)
{
	char *name = arena_strdup(arena, key);
	const char *namespace = strsep(&name, "/");

	return json_pack("{s:[o, o, o]}", "and", tag_is(NETWORK_TAG, POD_NETWORK),
			 tag_is(NAMESPACE_TAG, namespace), tag_is(POD_TAG, name));
}

json_t *kube_vports_of_pods(const struct string_set *keys)
{
	_cleanup_arena_ struct arena arena = {};
	const struct string_list sorted = dict_sorted_keys(&arena, keys);
	json_t *list = json_array();

	list_for_each (key, &sorted)
		json_array_append_new(list, json_pack("{s:o}", "tag", is_pod(&arena, *key)));
	return list;
}

json_t *kube_tagged_vports(const char *key, const char *value, const struct string_set *except)
{
	_cleanup_arena_ struct arena arena = {};
	const struct string_list sorted = dict_sorted_keys(&arena, except);
	json_t *all = json_pack("[o]", tag_is(key, value));

	list_for_each (pod, &sorted)
		json_array_append_new(all, negate(is_pod(&arena, *pod)));
	return json_pack("[{s:o}]", "tag", join("and", all));
}

/* ---- Rules and tiers ------------------------------------------------------------------------- */

/* Returns 0.0.0.0/0 and ::/0. On the pod's own side of a rule, `any` would not match multicast and
 * broadcast addresses. */
json_t *kube_all_addresses(void)
{
	return json_pack("[{s:s}, {s:s}]", "address", "0.0.0.0/0", "address", "::/0");
}

json_t *kube_operands(const char *kind, const struct string_list *names)
{
	json_t *list = json_array();

	list_for_each (name, names)
		json_array_append_new(list, json_pack("{s:s}", kind, *name));
	return list;
}

json_t *kube_service_item(enum kube_protocol protocol, uint16_t first, uint16_t last)
{
	const char *name = kube_protocol_name(protocol);

	if (first == 0)
		return json_pack("{s:s}", "protocol", name);
	if (first == last)
		return json_pack("{s:s, s:[i]}", "protocol", name, "ports", first);
	return json_pack("{s:s, s:[o]}", "protocol", name, "ports",
			 json_sprintf("%u-%u", first, last));
}

static json_t *rule_for_all(const char *name, enum kube_action action, const char *direction,
			    const char *own_end, json_t *vports)
{
	return json_pack("{s:s++, s:s, s:s, s:o, s:O*}", "name", name, ".", direction, "action",
			 enum_name(&type_kube_action, action), "direction", direction, own_end,
			 kube_all_addresses(), "applied_to", vports);
}

json_t *kube_rules_for_all(const char *name, enum kube_action action, json_t *vports)
{
	_cleanup_json_ json_t *owned = vports;

	return json_pack("[o, o]", rule_for_all(name, action, "in", "to", owned),
			 rule_for_all(name, action, "out", "from", owned));
}

json_t *kube_tier_policy(struct translation *t, enum kube_tier tier, json_t *groups, json_t *rules)
{
	const int order =
		tier >= KUBE_DEFAULT ? FOLLOW_LAST + (int)(tier - KUBE_DEFAULT) : (int)tier;
	json_t *policy =
		json_pack("{s:o, s:[{s:s, s:i, s:o, s:o}]}", "groups", groups, "tiers", "name",
			  tier_names[tier], "order", order, "applied_to",
			  kube_tagged_vports(FOLLOW_TAG, KUBE_FOLLOWER, NULL), "rules", rules);

	return arena_take_json(&t->scratch, must_have(policy));
}

/* ---- The draft ------------------------------------------------------------------------------- */

long kube_json_bytes(const json_t *value)
{
	/* Two bytes are for the quotes or brackets. Escapes and digits are too few to count. */
	long bytes = 2 + (long)json_string_length(value);
	const char *key;
	json_t *inner;
	size_t i, nr_items;

	json_array_foreach (value, i, inner)
		bytes += kube_json_bytes(inner);
	json_object_foreach ((json_t *)value, key, inner)
		bytes += (long)(strlen(key) + strlen("\"\":")) + kube_json_bytes(inner);
	/* Commas separate the items. */
	nr_items = json_array_size(value) + json_object_size(value);
	return bytes + (long)MAX(nr_items, 1) - 1;
}

static void release_item(void *item)
{
	json_decref(item);
}

bool kube_items_put(struct policy_items *items, const char *key, json_t *item)
{
	return dict_put_owned(items, key, item, release_item);
}

bool kube_define_group(struct translation *t, const char *name, json_t *members)
{
	json_t *group = json_pack("{s:s, s:o}", "name", name, "members", members);

	if (!kube_items_put(&t->draft.groups, name, group))
		return false;
	t->bytes_left -= kube_json_bytes(group);
	return true;
}

void kube_add_rule(struct translation *t, struct rule_origin origin, const char *label,
		   const char *salt, json_t *rule)
{
	char name[DFW_RULE_NAME_LEN], digest[DIGEST_LEN];
	int attempt = 0;

	do {
		_cleanup_json_ json_t *identity = json_pack("[s, s?, s, s, i]", origin.title,
							    origin.kind, label, salt, attempt++);

		snprintf(name, sizeof(name), "%.36s.%.16s.%.8s", origin.title, label,
			 kube_digest(json, &identity, digest));
		if (strchr(name, '/'))
			*strchr(name, '/') = '.';
	} while (dict_has(&t->draft.rules, name));
	json_object_update_new(rule,
			       json_pack("{s:s, s:s++}", "name", name, "comment",
					 string_or(origin.kind, "Service"), " ", origin.title));
	t->bytes_left -= kube_json_bytes(rule);
	kube_items_put(&t->draft.rules, name, rule);
}

/* Returns the groups that the rules for Services may name. */
static json_t *common_groups(bool is_for_services)
{
	if (!is_for_services)
		return json_array();
	return json_pack("[{s:s, s:[]}, {s:s, s:[]}]", "name", ALL_NODES_4, "members", "name",
			 ALL_NODES_6, "members");
}

static json_t *append_items(json_t *list, const struct policy_items *items)
{
	dict_for_each (item, items)
		json_array_append(list, item);
	return list;
}

void kube_finish_policy(struct translation *t, enum kube_tier tier, json_t *denial)
{
	const bool is_for_services =
		tier == KUBE_SERVICES || (tier == KUBE_DEFAULT && json_array_size(denial) > 0);
	json_t *fallback = kube_tier_policy(t, tier, common_groups(is_for_services), denial);
	struct draft *draft = &t->draft;

	if (t->bytes_left < 0) {
		kube_report_bad_rules(t,
				      "its rules are too many, so they are replaced by a denial");
		draft->object.policy = fallback;
	} else if (dict_size(&draft->rules) > 0) {
		draft->object.policy = kube_tier_policy(
			t, tier, append_items(common_groups(is_for_services), &draft->groups),
			append_items(json_array(), &draft->rules));
		draft->object.fallback = fallback;
	}
}
