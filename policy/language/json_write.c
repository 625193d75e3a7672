// SPDX-License-Identifier: GPL-2.0
/* Writes a policy in its JSON form. */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>

#include "common/base/addr.h"
#include "policy/language/build.h"
#include "policy/language/json_form.h"
#include "policy/policy.h"
#include "common/base/util.h"
#include "policy/language/words.h"

static struct form_tag tag_form(struct arena *arena, const struct tag_expr *expr)
{
	struct form_tag tag = {.key = expr->key, .nocase = expr->nocase};

	if (expr->pattern)
		tag.pattern = expr->value;
	else
		tag.value = expr->value;
	list_for_each (child, &expr->children) {
		const struct form_tag inner = tag_form(arena, *child);
		json_t *encoded = arena_take_json(arena, record_encode(form_tag, &inner));

		if (expr->kind == TAG_NOT)
			tag.negated = encoded;
		else if (expr->kind == TAG_AND)
			*list_push(arena, &tag.all_of) = encoded;
		else
			*list_push(arena, &tag.any_of) = encoded;
	}
	return tag;
}

static void add_operands(struct arena *arena, struct form_operand_list *forms,
			 const struct operand_list *operands)
{
	list_for_each (operand, operands) {
		struct form_operand *form = list_push(arena, forms);
		char text[PREFIX_TEXT_LEN];

		form->any = operand->kind == OPERAND_ANY;
		form->any_vport = operand->kind == OPERAND_ANY_VPORT;
		form->negated = operand->negated;
		form->nocase = operand->nocase;
		if (operand->fqdn)
			form->fqdn = operand->fqdn;
		else if (operand->range)
			form->address = operand->range->text;
		else if (operand->kind == OPERAND_PREFIX)
			form->address =
				arena_strdup(arena, prefix_format(&operand->address,
								  operand->prefix_bits, text));
		else if (operand->kind == OPERAND_VPORT)
			form->vport = operand->pattern;
		else if (operand->kind == OPERAND_VM)
			form->vm = operand->pattern;
		else if (operand->kind == OPERAND_NETWORK)
			form->network = operand->pattern;
		else if (operand->kind == OPERAND_TAG)
			form->tag = tag_form(arena, operand->tag);
		else if (operand->kind == OPERAND_GROUP)
			form->group = operand->name;
	}
}

static struct form_value_list ranges_form(struct arena *arena, const struct range_list *ranges)
{
	struct form_value_list forms = {};

	list_for_each (range, ranges) {
		const char **form = list_push(arena, &forms);

		if (range->low == range->high)
			*form = arena_printf(arena, "%u", range->low);
		else
			*form = arena_printf(arena, "%u-%u", range->low, range->high);
	}
	return forms;
}

/* Each range is one ICMP type with one code, or with all codes. */
static struct form_value_list types_form(struct arena *arena, const struct range_list *ranges)
{
	struct form_value_list forms = {};

	list_for_each (range, ranges) {
		const char **form = list_push(arena, &forms);

		if (range->low == range->high)
			*form = arena_printf(arena, "%u/%u", range->low >> 8, range->low & 255);
		else
			*form = arena_printf(arena, "%u", range->low >> 8);
	}
	return forms;
}

static struct form_item_list items_form(struct arena *arena, const struct item_list *items)
{
	struct form_item_list forms = {};

	list_for_each (item, items) {
		struct form_item *form = list_push(arena, &forms);

		form->any = item->kind == ITEM_ANY;
		form->service = item->name;
		if (item->kind != ITEM_PROTOCOL)
			continue;
		form->protocol = word_name(protocol_words, item->protocol);
		if (!form->protocol)
			form->protocol = arena_printf(arena, "%u", item->protocol);
		if (protocol_has_types(item->protocol))
			form->types = types_form(arena, &item->destinations);
		else
			form->ports = ranges_form(arena, &item->destinations);
		form->source_ports = ranges_form(arena, &item->sources);
		form->helper = word_name(helper_words, item->helper);
	}
	return forms;
}

static struct form_limit limit_form(const struct rule *rule)
{
	struct form_limit limit = {.burst = rule->burst, .per_source = rule->limit_per_source};

	if (rule->limit_seconds == 1)
		limit.per_second = rule->limit;
	else if (rule->limit_seconds == 60)
		limit.per_minute = rule->limit;
	else
		limit.per_hour = rule->limit;
	return limit;
}

static struct form_inspect inspect_form(struct arena *arena, const struct rule *rule)
{
	struct form_inspect inspect = {.name = rule->inspector};

	if (rule->first_bytes)
		inspect.first = size_format(rule->first_bytes, arena_alloc(arena, SIZE_TEXT_LEN));
	if (rule->fail_open)
		inspect.fail = "open";
	return inspect;
}

static struct form_rule rule_form(struct arena *arena, const struct rule *rule)
{
	struct form_rule form = {
		.name = rule->name,
		.action = rule_written_action(rule),
		.direction = rule->direction,
		.service = items_form(arena, &rule->services),
		.server_name = rule->server_name,
		.private_addresses = rule->private_addresses,
		.log = rule->log,
		.stateless = rule->stateless,
		.disabled = rule->disabled,
		.on_change = rule->on_change,
		.limit = limit_form(rule),
		.max_flows = rule->max_flows,
		.mirror = rule->mirror,
		.inspect = inspect_form(arena, rule),
		.comment = rule->comment,
	};

	add_operands(arena, &form.from, &rule->from);
	add_operands(arena, &form.to, &rule->to);
	list_for_each (key, &rule->same)
		*list_push(arena, &form.same) = *key;
	list_for_each (key, &rule->different)
		*list_push(arena, &form.different) = *key;
	add_operands(arena, &form.applied_to, &rule->applied_to);
	for (int i = 0; i < DFW_FIELDS; i++)
		form.matches.values[i] = ranges_form(arena, &rule->fields[i]);
	if (rule->times) {
		form.until = rule->times->until_text;
		form.duration = rule->times->for_text;
		form.schedule = rule->times->schedule_text;
	}
	return form;
}

static struct form_group group_form(struct arena *arena, const struct group *group)
{
	struct form_group form = {.name = group->name};

	add_operands(arena, &form.members, &group->members);
	add_operands(arena, &form.members, &group->exceptions);
	return form;
}

static struct form_tier tier_form(struct arena *arena, const struct tier *tier)
{
	struct form_tier form = {.name = tier->name, .delegated = tier->delegated};

	add_operands(arena, &form.applied_to, &tier->applied_to);
	list_for_each (rule, &tier->rules)
		*list_push(arena, &form.rules) = rule_form(arena, *rule);
	return form;
}

static struct string_list *ethertypes_form(struct arena *arena, const struct profile *profile)
{
	struct string_list *names = arena_new(arena, struct string_list, 1);

	for (size_t i = 0; i < DFW_PROFILE_ETHERTYPES && profile->ethertypes[i]; i++) {
		const char *name = word_name(ethertype_words, profile->ethertypes[i]);

		if (!name)
			name = arena_printf(arena, "0x%04x", profile->ethertypes[i]);
		*list_push(arena, names) = name;
	}
	return names;
}

static struct form_profile profile_form(struct arena *arena, const struct profile *profile)
{
	struct form_profile form = {.name = profile->name};

	for (int bit = 0; bit < DFW_PROFILE_BITS; bit++)
		if (profile->flags_given & 1U << bit)
			*list_push(arena, &form.flags) = (struct boolean_entry){
				word_name(profile_flag_words, bit), profile->flags & 1U << bit};
	for (int limit = 0; limit < PROFILE_NR_LIMITS; limit++)
		if (profile->limits_given & 1U << limit)
			*list_push(arena, &form.limits) = (struct u64_entry){
				word_name(profile_limit_words, limit), profile->limits[limit]};
	if (profile->ethertypes_given)
		form.ethertypes = ethertypes_form(arena, profile);
	if (profile->resync_given)
		form.resync = arena_printf(arena, "%us", profile->resync_seconds);
	for (int state = 0; state < DFW_FLOW_STATES; state++) {
		char text[DURATION_TEXT_LEN];

		if (profile->timeouts_given & 1U << state)
			*list_push(arena, &form.timeouts) = (struct string_entry){
				word_name(state_words, state),
				arena_strdup(arena,
					     duration_format(profile->timeouts_ns[state], text))};
	}
	return form;
}

static struct form_default default_form(const struct default_rule *rule)
{
	if (!rule->given)
		return (struct form_default){};
	return (struct form_default){rule->action, rule->log};
}

struct policy_model policy_json_form(struct arena *arena, const struct policy *policy)
{
	struct policy_model form = {
		.defaults.in = default_form(&policy->defaults[DFW_IN]),
		.defaults.out = default_form(&policy->defaults[DFW_OUT]),
	};

	list_for_each (group, &policy->groups)
		if (!(*group)->built_in)
			*list_push(arena, &form.groups) = group_form(arena, *group);
	list_for_each (service, &policy->services)
		if (!(*service)->built_in)
			*list_push(arena, &form.services) = (struct form_service){
				(*service)->name, items_form(arena, &(*service)->items)};
	list_for_each (profile, &policy->profiles)
		*list_push(arena, &form.profiles) = profile_form(arena, *profile);
	list_for_each (tier, &policy->tiers)
		*list_push(arena, &form.tiers) = tier_form(arena, *tier);
	list_for_each (assertion, &policy->assertions) {
		const struct form_rule rule = rule_form(arena, *assertion);

		*list_push(arena, &form.assertions) = (struct form_assertion){
			rule.action,	rule.direction, rule.from,    rule.to,	   rule.same,
			rule.different, rule.service,	rule.matches, rule.comment};
	}
	return form;
}

int policy_to_json(const struct policy *policy, char **json)
{
	_cleanup_arena_ struct arena arena = {};
	const struct policy_model form = policy_json_form(&arena, policy);
	_cleanup_json_ json_t *root = record_encode(policy_model, &form);
	_cleanup_free_ char *text = json_dumps(root, JSON_INDENT(2));
	char *ended;

	if (!text || asprintf(&ended, "%s\n", text) < 0)
		return -ENOMEM;
	*json = ended;
	return 0;
}
