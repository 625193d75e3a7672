// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <inttypes.h>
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

/* jansson's functions fail quietly on a NULL value, and the output would lack a part such as a
 * rule. So each step records its failure here. */
struct json_writer {
	bool no_memory;
};

static void writer_set(struct json_writer *writer, json_t *object, const char *key, json_t *value)
{
	if (json_object_set_new(object, key, value) < 0)
		writer->no_memory = true;
}

static void writer_append(struct json_writer *writer, json_t *array, json_t *value)
{
	if (json_array_append_new(array, value) < 0)
		writer->no_memory = true;
}

static json_t *write_tag_json(struct json_writer *writer, const struct tag_expr *expr)
{
	json_t *object = json_object(), *children;

	switch (expr->kind) {
	case TAG_EQUALS:
		writer_set(writer, object, "key", json_string(expr->key));
		writer_set(writer, object, "value", json_string(expr->value));
		break;
	case TAG_PRESENT:
		writer_set(writer, object, "key", json_string(expr->key));
		break;
	case TAG_NOT:
		writer_set(writer, object, "not", write_tag_json(writer, expr->children.items[0]));
		break;
	case TAG_AND:
	case TAG_OR:
		children = json_array();
		for (size_t i = 0; i < expr->children.nr; i++)
			writer_append(writer, children,
				      write_tag_json(writer, expr->children.items[i]));
		writer_set(writer, object, expr->kind == TAG_AND ? "and" : "or", children);
		break;
	}
	return object;
}

static json_t *write_operands_json(struct json_writer *writer, const struct operand_list *list)
{
	json_t *array = json_array();

	for (size_t i = 0; i < list->nr; i++) {
		const struct operand *operand = &list->items[i];
		json_t *object = json_object();
		char text[PREFIX_TEXT_LEN];

		switch (operand->kind) {
		case OPERAND_ANY:
			writer_set(writer, object, "any", json_true());
			break;
		case OPERAND_ANY_VPORT:
			writer_set(writer, object, "any_vport", json_true());
			break;
		case OPERAND_PREFIX:
			if (operand->fqdn) {
				writer_set(writer, object, "fqdn", json_string(operand->fqdn));
				break;
			}
			prefix_format(&operand->address, operand->prefix_bits, text);
			writer_set(writer, object, "address", json_string(text));
			break;
		case OPERAND_VPORT:
			writer_set(writer, object, "vport", json_string(operand->pattern));
			break;
		case OPERAND_TAG:
			writer_set(writer, object, "tag", write_tag_json(writer, operand->tag));
			break;
		case OPERAND_GROUP:
			writer_set(writer, object, "group", json_string(operand->name));
			break;
		}
		if (operand->negated)
			writer_set(writer, object, "not", json_true());
		writer_append(writer, array, object);
	}
	return array;
}

/* A number, or "LOW-HIGH". */
static json_t *write_ports_json(struct json_writer *writer, const struct range_list *list)
{
	json_t *array = json_array();

	for (size_t i = 0; i < list->nr; i++) {
		const struct range *range = &list->items[i];

		writer_append(writer, array,
			      range->low == range->high ? json_integer(range->low)
							: json_sprintf("%" PRIu32 "-%" PRIu32,
								       range->low, range->high));
	}
	return array;
}

/* A number, or "TYPE/CODE". */
static json_t *write_types_json(struct json_writer *writer, const struct range_list *list)
{
	json_t *array = json_array();

	for (size_t i = 0; i < list->nr; i++) {
		const struct range *range = &list->items[i];

		writer_append(writer, array,
			      range->low == range->high
				      ? json_sprintf("%" PRIu32 "/%" PRIu32, range->low >> 8,
						     range->low & 255)
				      : json_integer(range->low >> 8));
	}
	return array;
}

static json_t *write_items(struct json_writer *writer, const struct item_list *list)
{
	json_t *array = json_array();

	for (size_t i = 0; i < list->nr; i++) {
		const struct service_item *item = &list->items[i];
		const char *name = word_name(protocol_words, item->protocol);
		json_t *object = json_object();

		switch (item->kind) {
		case ITEM_ANY:
			writer_set(writer, object, "any", json_true());
			break;
		case ITEM_SERVICE:
			writer_set(writer, object, "service", json_string(item->name));
			break;
		case ITEM_PROTOCOL:
			writer_set(writer, object, "protocol",
				   name ? json_string(name) : json_integer(item->protocol));
			if (item->destinations.nr && protocol_has_types(item->protocol))
				writer_set(writer, object, "types",
					   write_types_json(writer, &item->destinations));
			else if (item->destinations.nr)
				writer_set(writer, object, "ports",
					   write_ports_json(writer, &item->destinations));
			if (item->sources.nr)
				writer_set(writer, object, "source_ports",
					   write_ports_json(writer, &item->sources));
			if (item->helper)
				writer_set(writer, object, "helper",
					   json_string(word_name(helper_words, item->helper)));
			break;
		}
		writer_append(writer, array, object);
	}
	return array;
}

static json_t *write_rule_json(struct json_writer *writer, const struct rule *rule)
{
	json_t *object = json_object(), *limit;
	char key[16];

	writer_set(writer, object, "name", json_string(rule->name));
	writer_set(writer, object, "action", json_string(word_name(action_words, rule->action)));
	if (rule->direction != RULE_BOTH)
		writer_set(writer, object, "direction",
			   json_string(rule->direction == RULE_IN ? "in" : "out"));
	if (rule->from.nr)
		writer_set(writer, object, "from", write_operands_json(writer, &rule->from));
	if (rule->to.nr)
		writer_set(writer, object, "to", write_operands_json(writer, &rule->to));
	if (rule->services.nr)
		writer_set(writer, object, "service", write_items(writer, &rule->services));
	for (int i = 0; i < DFW_FIELDS; i++)
		if (rule->fields[i].nr)
			writer_set(writer, object, match_fields[i].key,
				   write_ports_json(writer, &rule->fields[i]));
	if (rule->applied_to.nr)
		writer_set(writer, object, "applied_to",
			   write_operands_json(writer, &rule->applied_to));
	if (rule->log)
		writer_set(writer, object, "log", json_true());
	if (rule->stateless)
		writer_set(writer, object, "stateless", json_true());
	if (rule->on_change != DFW_ON_CHANGE_REVALIDATE)
		writer_set(writer, object, "on_change",
			   json_string(word_name(on_change_words, rule->on_change)));
	if (rule->limit) {
		limit = json_object();
		snprintf(key, sizeof(key), "per_%s",
			 word_name(limit_unit_words, (int)rule->limit_seconds));
		writer_set(writer, limit, key, json_integer(rule->limit));
		if (rule->burst)
			writer_set(writer, limit, "burst", json_integer(rule->burst));
		if (rule->limit_per_source)
			writer_set(writer, limit, "per_source", json_true());
		writer_set(writer, object, "limit", limit);
	}
	if (rule->max_flows)
		writer_set(writer, object, "max_flows", json_integer(rule->max_flows));
	if (rule->times && rule->times->until_text)
		writer_set(writer, object, "until", json_string(rule->times->until_text));
	if (rule->times && rule->times->for_text)
		writer_set(writer, object, "for", json_string(rule->times->for_text));
	if (rule->times && rule->times->schedule_text)
		writer_set(writer, object, "schedule", json_string(rule->times->schedule_text));
	if (rule->comment)
		writer_set(writer, object, "comment", json_string(rule->comment));
	return object;
}

static json_t *write_groups_json(struct json_writer *writer, const struct policy *policy)
{
	json_t *array = json_array();

	for (size_t i = 0; i < policy->groups.nr; i++) {
		const struct group *group = policy->groups.items[i];
		json_t *object;

		if (group->built_in)
			continue;
		object = json_object();
		writer_set(writer, object, "name", json_string(group->name));
		writer_set(writer, object, "members", write_operands_json(writer, &group->members));
		writer_append(writer, array, object);
	}
	return array;
}

static json_t *write_services_json(struct json_writer *writer, const struct policy *policy)
{
	json_t *array = json_array();

	for (size_t i = 0; i < policy->services.nr; i++) {
		const struct service *service = policy->services.items[i];
		json_t *object;

		if (service->built_in)
			continue;
		object = json_object();
		writer_set(writer, object, "name", json_string(service->name));
		writer_set(writer, object, "items", write_items(writer, &service->items));
		writer_append(writer, array, object);
	}
	return array;
}

static json_t *write_tiers_json(struct json_writer *writer, const struct policy *policy)
{
	json_t *array = json_array();

	for (size_t i = 0; i < policy->tiers.nr; i++) {
		const struct tier *tier = policy->tiers.items[i];
		json_t *object = json_object(), *rules = json_array();

		for (size_t j = 0; j < tier->rules.nr; j++)
			writer_append(writer, rules, write_rule_json(writer, tier->rules.items[j]));
		writer_set(writer, object, "name", json_string(tier->name));
		writer_set(writer, object, "rules", rules);
		writer_append(writer, array, object);
	}
	return array;
}

static json_t *write_ethertypes_json(struct json_writer *writer, const struct profile *profile)
{
	json_t *array = json_array();

	for (size_t i = 0; i < DFW_PROFILE_ETHERTYPES && profile->ethertypes[i]; i++) {
		const char *name = word_name(ethertype_words, profile->ethertypes[i]);

		writer_append(writer, array,
			      name ? json_string(name)
				   : json_sprintf("0x%04x", profile->ethertypes[i]));
	}
	return array;
}

static json_t *write_profile(struct json_writer *writer, const struct profile *profile)
{
	json_t *object = json_object(), *flags = json_object(), *limits = json_object();
	json_t *timeouts = json_object();
	char text[DURATION_TEXT_LEN];

	for (int bit = 0; bit < DFW_PROFILE_BITS; bit++)
		if (profile->flags_given & 1U << bit)
			writer_set(writer, flags, word_name(profile_flag_words, bit),
				   json_boolean(profile->flags & 1U << bit));
	for (int limit = 0; limit < PROFILE_NR_LIMITS; limit++)
		if (profile->limits_given & 1U << limit)
			writer_set(writer, limits, word_name(profile_limit_words, limit),
				   json_integer(profile->limits[limit]));
	for (int state = 0; state < DFW_FLOW_STATES; state++)
		if (profile->timeouts_given & 1U << state)
			writer_set(writer, timeouts, word_name(state_words, state),
				   json_string(duration_format(profile->timeouts_ns[state], text)));

	writer_set(writer, object, "name", json_string(profile->name));
	writer_set(writer, object, "flags", flags);
	writer_set(writer, object, "limits", limits);
	if (profile->ethertypes_given)
		writer_set(writer, object, "ethertypes", write_ethertypes_json(writer, profile));
	if (profile->resync_given)
		writer_set(writer, object, "resync",
			   json_sprintf("%" PRIu32 "s", profile->resync_seconds));
	writer_set(writer, object, "timeouts", timeouts);
	return object;
}

static json_t *write_profiles_json(struct json_writer *writer, const struct policy *policy)
{
	json_t *array = json_array();

	for (size_t i = 0; i < policy->profiles.nr; i++)
		writer_append(writer, array, write_profile(writer, policy->profiles.items[i]));
	return array;
}

static json_t *write_defaults(struct json_writer *writer, const struct policy *policy)
{
	static const char *const names[] = {[DFW_IN] = "in", [DFW_OUT] = "out"};
	json_t *object = json_object();

	for (size_t i = 0; i < DFW_DIRECTIONS; i++) {
		const struct default_rule *rule = &policy->defaults[i];
		json_t *value;

		if (!rule->given)
			continue;
		value = json_object();
		writer_set(writer, value, "action",
			   json_string(word_name(action_words, rule->action)));
		if (rule->log)
			writer_set(writer, value, "log", json_true());
		writer_set(writer, object, names[i], value);
	}
	return object;
}

int policy_to_json(const struct policy *policy, char **json)
{
	_cleanup_(cleanup_json) json_t *root = json_object();
	_cleanup_free_ char *text = NULL;
	struct json_writer writer = {0};
	char *ended;

	writer_set(&writer, root, "groups", write_groups_json(&writer, policy));
	writer_set(&writer, root, "services", write_services_json(&writer, policy));
	writer_set(&writer, root, "profiles", write_profiles_json(&writer, policy));
	writer_set(&writer, root, "tiers", write_tiers_json(&writer, policy));
	writer_set(&writer, root, "defaults", write_defaults(&writer, policy));
	if (writer.no_memory)
		return -ENOMEM;
	text = json_dumps(root, JSON_INDENT(2));
	if (!text)
		return -ENOMEM;
	if (asprintf(&ended, "%s\n", text) < 0)
		return -ENOMEM;
	*json = ended;
	return 0;
}
