// SPDX-License-Identifier: GPL-2.0
/* Writes a policy in its JSON form. */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "addr.h"
#include "build.h"
#include "json.h"
#include "model.h"
#include "policy/policy.h"
#include "util.h"
#include "words.h"

/* Gives `value` to an object, or to an array if `key` is NULL, and returns it. Each value has its
 * parent before it is filled, so the root owns all when memory runs out. */
static json_t *put(json_t *parent, const char *key, json_t *value)
{
	if ((key ? json_object_set_new(parent, key, value) : json_array_append_new(parent, value)) <
	    0)
		out_of_memory();
	return value;
}

/* Puts nothing if `text` is NULL. */
static void put_string(json_t *parent, const char *key, const char *text)
{
	if (text)
		put(parent, key, json_string(text));
}

static void put_true(json_t *object, const char *key, bool given)
{
	if (given)
		put(object, key, json_true());
}

/* Adds an object with this name to an array. */
static json_t *put_named(json_t *array, const char *name)
{
	json_t *object = put(array, NULL, json_object());

	put_string(object, "name", name);
	return object;
}

static void put_tag(json_t *parent, const char *key, const struct tag_expr *expr)
{
	json_t *object = put(parent, key, json_object()), *children;

	put_string(object, "key", expr->key);
	put_string(object, expr->pattern ? "pattern" : "value", expr->value);
	if (expr->kind == TAG_NOT)
		put_tag(object, "not", expr->children.items[0]);
	if (expr->kind != TAG_AND && expr->kind != TAG_OR)
		return;
	children = put(object, expr->kind == TAG_AND ? "and" : "or", json_array());
	for (size_t i = 0; i < expr->children.nr; i++)
		put_tag(children, NULL, expr->children.items[i]);
}

static void put_operand(json_t *array, const struct operand *operand)
{
	json_t *object = put(array, NULL, json_object());
	char text[PREFIX_TEXT_LEN];

	put_true(object, "any", operand->kind == OPERAND_ANY);
	put_true(object, "any_vport", operand->kind == OPERAND_ANY_VPORT);
	if (operand->fqdn)
		put_string(object, "fqdn", operand->fqdn);
	else if (operand->range)
		put_string(object, "address", operand->range->text);
	else if (operand->kind == OPERAND_PREFIX)
		put_string(object, "address",
			   prefix_format(&operand->address, operand->prefix_bits, text));
	else if (operand->kind == OPERAND_VPORT)
		put_string(object, "vport", operand->pattern);
	else if (operand->kind == OPERAND_NETWORK)
		put_string(object, "network", operand->pattern);
	else if (operand->kind == OPERAND_TAG)
		put_tag(object, "tag", operand->tag);
	else if (operand->kind == OPERAND_GROUP)
		put_string(object, "group", operand->name);
	put_true(object, "not", operand->negated);
}

/* This and the next two leave an empty list out. */
static void put_operands(json_t *object, const char *key, const struct operand_list *list)
{
	json_t *array = list->nr ? put(object, key, json_array()) : NULL;

	for (size_t i = 0; i < list->nr; i++)
		put_operand(array, &list->items[i]);
}

/* Each is a number, or else "LOW-HIGH", or "TYPE/CODE" for ICMP's `types`. */
static void put_ranges(json_t *object, const char *key, const struct range_list *list, bool types)
{
	json_t *array = list->nr ? put(object, key, json_array()) : NULL;

	for (size_t i = 0; i < list->nr; i++) {
		const uint32_t low = list->items[i].low, high = list->items[i].high;

		if (types)
			put(array, NULL,
			    low == high ? json_sprintf("%u/%u", low >> 8, low & 255)
					: json_integer(low >> 8));
		else
			put(array, NULL,
			    low == high ? json_integer(low) : json_sprintf("%u-%u", low, high));
	}
}

static void put_items(json_t *parent, const char *key, const struct item_list *list)
{
	json_t *array = list->nr ? put(parent, key, json_array()) : NULL;

	for (size_t i = 0; i < list->nr; i++) {
		const struct service_item *item = &list->items[i];
		const char *name = word_name(protocol_words, item->protocol);
		const bool types = protocol_has_types(item->protocol);
		json_t *object = put(array, NULL, json_object());

		put_true(object, "any", item->kind == ITEM_ANY);
		put_string(object, "service", item->name);
		if (item->kind == ITEM_PROTOCOL)
			put(object, "protocol",
			    name ? json_string(name) : json_integer(item->protocol));
		put_ranges(object, types ? "types" : "ports", &item->destinations, types);
		put_ranges(object, "source_ports", &item->sources, false);
		put_string(object, "helper", word_name(helper_words, item->helper));
	}
}

static void put_rule(json_t *array, const struct rule *rule)
{
	json_t *object = put_named(array, rule->name), *limit;
	char key[16];

	put_string(object, "action", word_name(action_words, rule->action));
	if (rule->direction != RULE_BOTH)
		put_string(object, "direction", rule->direction == RULE_IN ? "in" : "out");
	put_operands(object, "from", &rule->from);
	put_operands(object, "to", &rule->to);
	put_items(object, "service", &rule->services);
	for (int i = 0; i < DFW_FIELDS; i++)
		put_ranges(object, match_fields[i].key, &rule->fields[i], false);
	put_operands(object, "applied_to", &rule->applied_to);
	put_true(object, "server_name", rule->server_name);
	put_true(object, "log", rule->log);
	put_true(object, "stateless", rule->stateless);
	if (rule->on_change != DFW_ON_CHANGE_REVALIDATE)
		put_string(object, "on_change", word_name(on_change_words, rule->on_change));
	if (rule->limit) {
		limit = put(object, "limit", json_object());
		snprintf(key, sizeof(key), "per_%s",
			 word_name(limit_unit_words, (int)rule->limit_seconds));
		put(limit, key, json_integer(rule->limit));
		if (rule->burst)
			put(limit, "burst", json_integer(rule->burst));
		put_true(limit, "per_source", rule->limit_per_source);
	}
	if (rule->max_flows)
		put(object, "max_flows", json_integer(rule->max_flows));
	if (rule->times) {
		put_string(object, "until", rule->times->until_text);
		put_string(object, "for", rule->times->for_text);
		put_string(object, "schedule", rule->times->schedule_text);
	}
	put_string(object, "comment", rule->comment);
}

static void put_group(json_t *array, const struct group *group)
{
	json_t *members = put(put_named(array, group->name), "members", json_array());

	for (size_t i = 0; i < group_size(group); i++)
		put_operand(members, group_operand(group, i));
}

static void put_tier(json_t *array, const struct tier *tier)
{
	json_t *object = put_named(array, tier->name), *rules;

	put_operands(object, "applied_to", &tier->applied_to);
	rules = put(object, "rules", json_array());
	for (size_t i = 0; i < tier->rules.nr; i++)
		put_rule(rules, tier->rules.items[i]);
}

static void put_profile(json_t *array, const struct profile *profile)
{
	json_t *object = put_named(array, profile->name), *part;
	char text[DURATION_TEXT_LEN];

	part = put(object, "flags", json_object());
	for (int bit = 0; bit < DFW_PROFILE_BITS; bit++)
		if (profile->flags_given & 1U << bit)
			put(part, word_name(profile_flag_words, bit),
			    json_boolean(profile->flags & 1U << bit));
	part = put(object, "limits", json_object());
	for (int limit = 0; limit < PROFILE_NR_LIMITS; limit++)
		if (profile->limits_given & 1U << limit)
			put(part, word_name(profile_limit_words, limit),
			    json_integer(profile->limits[limit]));
	part = profile->ethertypes_given ? put(object, "ethertypes", json_array()) : NULL;
	for (size_t i = 0; i < DFW_PROFILE_ETHERTYPES && profile->ethertypes[i]; i++) {
		const char *name = word_name(ethertype_words, profile->ethertypes[i]);

		put(part, NULL,
		    name ? json_string(name) : json_sprintf("0x%04x", profile->ethertypes[i]));
	}
	if (profile->resync_given)
		put(object, "resync", json_sprintf("%us", profile->resync_seconds));
	part = put(object, "timeouts", json_object());
	for (int state = 0; state < DFW_FLOW_STATES; state++)
		if (profile->timeouts_given & 1U << state)
			put_string(part, word_name(state_words, state),
				   duration_format(profile->timeouts_ns[state], text));
}

static void put_default(json_t *defaults, const char *key, const struct default_rule *rule)
{
	json_t *object;

	if (!rule->given)
		return;
	object = put(defaults, key, json_object());
	put_string(object, "action", word_name(action_words, rule->action));
	put_true(object, "log", rule->log);
}

struct json_writer {
	const struct policy *policy;
	json_t *root;
};

static int put_policy(void *data)
{
	const struct json_writer *writer = data;
	const struct policy *policy = writer->policy;
	json_t *part = put(writer->root, "groups", json_array());

	for (size_t i = 0; i < policy->groups.nr; i++)
		if (!policy->groups.items[i]->built_in)
			put_group(part, policy->groups.items[i]);
	part = put(writer->root, "services", json_array());
	for (size_t i = 0; i < policy->services.nr; i++) {
		const struct service *service = policy->services.items[i];

		if (!service->built_in)
			put_items(put_named(part, service->name), "items", &service->items);
	}
	part = put(writer->root, "profiles", json_array());
	for (size_t i = 0; i < policy->profiles.nr; i++)
		put_profile(part, policy->profiles.items[i]);
	part = put(writer->root, "tiers", json_array());
	for (size_t i = 0; i < policy->tiers.nr; i++)
		put_tier(part, policy->tiers.items[i]);
	part = put(writer->root, "defaults", json_object());
	put_default(part, "in", &policy->defaults[DFW_IN]);
	put_default(part, "out", &policy->defaults[DFW_OUT]);
	return 0;
}

int policy_to_json(const struct policy *policy, char **json)
{
	_cleanup_json_ json_t *root = json_object();
	_cleanup_free_ char *text = NULL;
	char *ended;

	if (arena_try(put_policy, &(struct json_writer){policy, root}) == 0)
		text = json_dumps(root, JSON_INDENT(2));
	if (!text || asprintf(&ended, "%s\n", text) < 0)
		return -ENOMEM;
	*json = ended;
	return 0;
}
