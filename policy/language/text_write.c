// SPDX-License-Identifier: GPL-2.0
/* Writes a policy, or one of its rules, as text. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "policy/language/build.h"
#include "policy/language/model.h"
#include "policy/policy.h"
#include "policy/language/text_write.h"
#include "common/base/util.h"
#include "policy/language/words.h"

/* Like open_memstream(), but without the lock that each of the many small writes would take. */
static FILE *open_text(char **text, size_t *bytes)
{
	FILE *out = open_memstream(text, bytes);

	if (out)
		__fsetlocking(out, FSETLOCKING_BYCALLER);
	return out;
}

static void write_quoted(FILE *out, const char *text)
{
	fputc('"', out);
	for (; *text; text++) {
		if (*text == '"' || *text == '\\')
			fputc('\\', out);
		fputc(*text, out);
	}
	fputc('"', out);
}

static void write_name(FILE *out, const char *name)
{
	if (name_plain(name))
		fputs(name, out);
	else
		write_quoted(out, name);
}

/* Writes text so that the lexer reads it as one word after '=' or `vport`. */
static void write_literal(FILE *out, const char *text)
{
	if (*text && text[strspn(text, ALPHANUMERIC "._-:@/+")] == '\0')
		fputs(text, out);
	else
		write_quoted(out, text);
}

static bool key_plain(const char *key)
{
	return *key && !strchr("./-", *key) && key[strspn(key, ALPHANUMERIC "_./-")] == '\0';
}

static void write_tag(FILE *out, const struct tag_expr *expr)
{
	const char *between = expr->kind == TAG_AND ? " and " : " or ";

	switch (expr->kind) {
	case TAG_PRESENT:
		/* `not vm nocase` would name a VM. */
		if (expr->nocase && streq(expr->key, "vm"))
			write_quoted(out, expr->key);
		else
			write_name(out, expr->key);
		break;
	case TAG_EQUALS:
		if (key_plain(expr->key))
			fputs(expr->key, out);
		else
			write_quoted(out, expr->key);
		fputc('=', out);
		if (expr->pattern)
			fputs(expr->value, out);
		else
			write_literal(out, expr->value);
		break;
	case TAG_NOT:
		fputs("not ", out);
		between = "";
		/* fall through */
	case TAG_AND:
	case TAG_OR:
		for (size_t i = 0; i < expr->children.nr; i++) {
			const struct tag_expr *child = expr->children.items[i];
			bool inner = child->kind == TAG_AND || child->kind == TAG_OR;

			if (i)
				fputs(between, out);
			if (inner)
				fputs("(", out);
			write_tag(out, child);
			if (inner)
				fputs(")", out);
		}
		break;
	}
	if (expr->nocase)
		fputs(" nocase", out);
}

static void write_vm(FILE *out, const struct operand *operand)
{
	fputs("vm ", out);
	if (word_may_follow_name(operand->pattern))
		write_quoted(out, operand->pattern);
	else
		write_name(out, operand->pattern);
	if (operand->nocase)
		fputs(" nocase", out);
}

static void write_operand(FILE *out, const struct operand *operand)
{
	char text[PREFIX_TEXT_LEN];

	if (operand->negated)
		fputs("not ", out);
	switch (operand->kind) {
	case OPERAND_ANY:
		fputs("any", out);
		break;
	case OPERAND_ANY_VPORT:
		fputs("any-vport", out);
		break;
	case OPERAND_PREFIX:
		if (operand->fqdn) {
			fprintf(out, "fqdn \"%s\"", operand->fqdn);
			break;
		}
		fputs(operand->range ? operand->range->text
				     : prefix_format(&operand->address, operand->prefix_bits, text),
		      out);
		break;
	case OPERAND_VPORT:
		fputs("vport ", out);
		write_literal(out, operand->pattern);
		break;
	case OPERAND_VM:
		write_vm(out, operand);
		break;
	case OPERAND_NETWORK:
		fputs("network ", out);
		write_name(out, operand->pattern);
		break;
	case OPERAND_TAG:
		fputs("tag ", out);
		write_tag(out, operand->tag);
		break;
	case OPERAND_GROUP:
		write_name(out, operand->name);
		break;
	}
}

int group_member_text(const struct group *group, size_t n, char **text)
{
	size_t bytes;
	FILE *out = open_text(text, &bytes);

	if (!out)
		return -ENOMEM;
	write_operand(out, group_operand(group, n));
	if (fclose(out) != 0)
		return -ENOMEM;
	return 0;
}

static void write_operands(FILE *out, const char *word, const struct operand_list *list)
{
	if (list->nr)
		fprintf(out, " %s ", word);
	for (size_t i = 0; i < list->nr; i++) {
		if (i)
			fputs(", ", out);
		write_operand(out, &list->items[i]);
	}
}

static void write_ports(FILE *out, const struct range_list *ports)
{
	for (size_t i = 0; i < ports->nr; i++) {
		const struct range *range = &ports->items[i];

		fprintf(out, "%s%" PRIu32, i ? ", " : " ", range->low);
		if (range->high != range->low)
			fprintf(out, "-%" PRIu32, range->high);
	}
}

static void write_types(FILE *out, uint8_t protocol, const struct range_list *types)
{
	const struct word *words = protocol == 1 ? icmp_words : icmp6_words;

	for (size_t i = 0; i < types->nr; i++) {
		const struct range *range = &types->items[i];
		const char *name = word_name(words, (int)(range->low >> 8));

		/* Only a number can continue a list; a name would be read as a service. */
		if (name && types->nr == 1)
			fprintf(out, " %s", name);
		else
			fprintf(out, "%s%" PRIu32, i ? ", " : " ", range->low >> 8);
		if (range->high == range->low)
			fprintf(out, "/%" PRIu32, range->low & 255);
	}
}

static void write_item(FILE *out, const struct service_item *item)
{
	const char *name = word_name(protocol_words, item->protocol);

	if (item->kind == ITEM_ANY) {
		fputs("any", out);
	} else if (item->kind == ITEM_SERVICE) {
		write_name(out, item->name);
	} else if (protocol_has_ports(item->protocol)) {
		fputs(name, out);
		write_ports(out, &item->destinations);
		if (item->sources.nr) {
			fputs(" from-port", out);
			write_ports(out, &item->sources);
		}
		if (item->helper)
			fprintf(out, " helper %s", word_name(helper_words, item->helper));
	} else if (protocol_has_types(item->protocol)) {
		fputs(name, out);
		write_types(out, item->protocol, &item->destinations);
	} else if (name) {
		fprintf(out, "protocol %s", name);
	} else {
		fprintf(out, "protocol %d", item->protocol);
	}
}

/* Writes `mirror` and `inspect`, each after a space. */
static void write_steering(FILE *out, const struct rule *rule)
{
	char size[SIZE_TEXT_LEN];

	if (rule->mirror) {
		fputs(" mirror ", out);
		write_name(out, rule->mirror);
	}
	if (!rule->inspector)
		return;
	fputs(" inspect ", out);
	write_name(out, rule->inspector);
	if (rule->first_bytes)
		fprintf(out, " first %s", size_format(rule->first_bytes, size));
	if (rule->fail_open)
		fputs(" fail open", out);
}

static void write_compared_keys(FILE *out, const char *clause, const struct tag_keys *keys)
{
	for (size_t i = 0; i < keys->nr; i++) {
		fputs(i ? ", " : clause, out);
		write_name(out, keys->items[i]);
	}
}

static void write_rule(FILE *out, const struct rule *rule)
{
	fputs(word_name(action_words, rule_written_action(rule)), out);
	if (rule->direction != RULE_BOTH)
		fputs(rule->direction == RULE_IN ? " in" : " out", out);
	write_operands(out, "from", &rule->from);
	write_operands(out, "to", &rule->to);
	write_compared_keys(out, " same ", &rule->same);
	write_compared_keys(out, " different ", &rule->different);
	for (size_t i = 0; i < rule->services.nr; i++) {
		fputs(i ? ", " : " service ", out);
		write_item(out, &rule->services.items[i]);
	}
	for (int i = 0; i < DFW_FIELDS; i++) {
		if (rule->fields[i].nr)
			fprintf(out, " %s", match_fields[i].keyword);
		write_ports(out, &rule->fields[i]);
	}
	write_operands(out, "applied-to", &rule->applied_to);
	if (rule->private_addresses)
		fputs(" private-addresses", out);
	if (rule->server_name)
		fputs(" server-name", out);
	if (rule->log)
		fputs(" log", out);
	if (rule->stateless)
		fputs(" stateless", out);
	if (rule->on_change != DFW_ON_CHANGE_REVALIDATE)
		fprintf(out, " on-change %s", word_name(on_change_words, rule->on_change));
	if (rule->limit)
		fprintf(out, " limit %" PRIu32 "/%s", rule->limit,
			word_name(limit_unit_words, rule->limit_seconds));
	if (rule->burst)
		fprintf(out, " burst %" PRIu32, rule->burst);
	if (rule->limit_per_source)
		fputs(" per source", out);
	if (rule->max_flows)
		fprintf(out, " max-flows %" PRIu32, rule->max_flows);
	write_steering(out, rule);
	if (rule->times && rule->times->until_text) {
		fputs(" until ", out);
		write_quoted(out, rule->times->until_text);
	}
	if (rule->times && rule->times->for_text)
		fprintf(out, " for %s", rule->times->for_text);
	if (rule->times && rule->times->schedule_text) {
		fputs(" schedule ", out);
		write_quoted(out, rule->times->schedule_text);
	}
	if (rule->disabled)
		fputs(" disabled", out);
	if (rule->comment) {
		fputs(" comment ", out);
		write_quoted(out, rule->comment);
	}
}

static void write_default(FILE *out, enum dfw_direction direction, const struct default_rule *rule)
{
	fprintf(out, "default %s %s%s", direction == DFW_IN ? "in" : "out",
		word_name(action_words, rule->given ? rule->action : DFW_ACTION_DROP),
		rule->log ? " log" : "");
}

/* Writes the start of a block, such as "group NAME {". `default` is the only keyword that needs no
 * quotes as NAME. `tier` is NULL for other blocks. */
static void write_head(FILE *out, const char *word, const char *name, const struct tier *tier)
{
	fprintf(out, "%s ", word);
	if (strcmp(name, "default") == 0)
		fputs(name, out);
	else
		write_name(out, name);
	if (tier && tier->delegated)
		fputs(" delegated", out);
	if (tier)
		write_operands(out, "applied-to", &tier->applied_to);
	fputs(" {\n", out);
}

static void write_groups(FILE *out, const struct policy *policy)
{
	for (size_t i = 0; i < policy->groups.nr; i++) {
		const struct group *group = policy->groups.items[i];

		if (group->built_in)
			continue;
		write_head(out, "group", group->name, NULL);
		for (size_t j = 0; j < group_size(group); j++) {
			fputc('\t', out);
			write_operand(out, group_operand(group, j));
			fputc('\n', out);
		}
		fputs("}\n\n", out);
	}
}

static bool is_whole_protocol(const struct service_item *item)
{
	return item->kind == ITEM_PROTOCOL && !item->destinations.nr && !item->sources.nr;
}

/* Each item has a line, but whole protocols share lines: "all but TCP" is a list of 255. */
static void write_service_lines(FILE *out, const struct item_list *list)
{
	const size_t max_in_line = 6;
	size_t in_line = 0;

	for (size_t i = 0; i < list->nr; i++) {
		const struct service_item *item = &list->items[i];
		const bool continues =
			i + 1 < list->nr && is_whole_protocol(item) && is_whole_protocol(item + 1);

		fputs(in_line ? ", " : "\t", out);
		write_item(out, item);
		in_line++;
		if (!continues || in_line == max_in_line) {
			fputc('\n', out);
			in_line = 0;
		}
	}
}

static void write_services(FILE *out, const struct policy *policy)
{
	for (size_t i = 0; i < policy->services.nr; i++) {
		const struct service *service = policy->services.items[i];

		if (service->built_in)
			continue;
		write_head(out, "service", service->name, NULL);
		write_service_lines(out, &service->items);
		fputs("}\n\n", out);
	}
}

static void write_tiers(FILE *out, const struct policy *policy)
{
	for (size_t i = 0; i < policy->tiers.nr; i++) {
		const struct tier *tier = policy->tiers.items[i];

		write_head(out, "tier", tier->name, tier);
		for (size_t j = 0; j < tier->rules.nr; j++) {
			fprintf(out, "\t%s: ", tier->rules.items[j]->name);
			write_rule(out, tier->rules.items[j]);
			fputc('\n', out);
		}
		fputs("}\n\n", out);
	}
}

static void write_ethertypes(FILE *out, const struct profile *profile)
{
	if (profile->ethertypes_given && !profile->ethertypes[0])
		fputs("\tethertype none\n", out);
	for (size_t i = 0; i < DFW_PROFILE_ETHERTYPES && profile->ethertypes[i]; i++) {
		const char *name = word_name(ethertype_words, profile->ethertypes[i]);

		if (name)
			fprintf(out, "\tethertype %s\n", name);
		else
			fprintf(out, "\tethertype 0x%04x\n", profile->ethertypes[i]);
	}
}

static void write_profiles(FILE *out, const struct policy *policy)
{
	char text[DURATION_TEXT_LEN];

	for (size_t i = 0; i < policy->profiles.nr; i++) {
		const struct profile *profile = policy->profiles.items[i];

		write_head(out, "profile", profile->name, NULL);
		for (int bit = 0; bit < DFW_PROFILE_BITS; bit++)
			if (profile->flags_given & 1U << bit)
				fprintf(out, "\t%s %s\n", word_name(profile_flag_words, bit),
					profile->flags & 1U << bit ? "on" : "off");
		for (int limit = 0; limit < PROFILE_NR_LIMITS; limit++)
			if (profile->limits_given & 1U << limit)
				fprintf(out, "\t%s %" PRIu32 "\n",
					word_name(profile_limit_words, limit),
					profile->limits[limit]);
		write_ethertypes(out, profile);
		if (profile->resync_given)
			fprintf(out, "\tresync %" PRIu32 "s\n", profile->resync_seconds);
		for (int state = 0; state < DFW_FLOW_STATES; state++)
			if (profile->timeouts_given & 1U << state)
				fprintf(out, "\ttimeout %s %s\n", word_name(state_words, state),
					duration_format(profile->timeouts_ns[state], text));
		fputs("}\n\n", out);
	}
}

/* Ends an open_text() of *text. After an error *text is NULL. */
static int finish_text(FILE *out, char **text)
{
	bool failed = ferror(out);

	if (fclose(out) != 0 || failed)
		free(TAKE_PTR(*text));
	if (*text)
		return 0;
	return -ENOMEM;
}

int policy_to_text(const struct policy *policy, char **text)
{
	size_t bytes = 0;
	FILE *out = open_text(text, &bytes);

	if (!out)
		return -ENOMEM;
	write_groups(out, policy);
	write_services(out, policy);
	write_profiles(out, policy);
	write_tiers(out, policy);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		if (!policy->defaults[direction].given)
			continue;
		write_default(out, (enum dfw_direction)direction, &policy->defaults[direction]);
		fputc('\n', out);
	}
	list_for_each (assertion, &policy->assertions) {
		fputs("assert ", out);
		write_rule(out, *assertion);
		fputc('\n', out);
	}
	return finish_text(out, text);
}

const char *model_text(struct arena *arena, const struct policy *model)
{
	_cleanup_free_ char *text = NULL;

	if (policy_to_text(model, &text) < 0)
		out_of_memory();
	return arena_strdup(arena, text);
}

const char *model_tier_head_text(struct arena *arena, const struct tier *tier)
{
	struct memory_stream stream;

	write_head(memory_stream_open(&stream), "tier", tier->name, tier);
	return memory_stream_close(&stream, arena);
}

const char *model_rule_text(struct arena *arena, const struct rule *rule)
{
	struct memory_stream stream;

	write_rule(memory_stream_open(&stream), rule);
	return memory_stream_close(&stream, arena);
}

const char *model_steering_text(struct arena *arena, const struct rule *rule)
{
	struct memory_stream stream;

	if (!rule || !rule_steers(rule))
		return NULL;
	write_steering(memory_stream_open(&stream), rule);
	return memory_stream_close(&stream, arena) + strlen(" ");
}

const char *model_operand_text(struct arena *arena, const struct operand *operand)
{
	struct memory_stream stream;

	write_operand(memory_stream_open(&stream), operand);
	return memory_stream_close(&stream, arena);
}

const char *model_item_text(struct arena *arena, const struct service_item *item)
{
	struct memory_stream stream;

	write_item(memory_stream_open(&stream), item);
	return memory_stream_close(&stream, arena);
}

static void tell_rule(const struct rule *rule, struct policy_rule *result)
{
	*result = (struct policy_rule){
		.tier = rule->tier->name,
		.name = rule->name,
		.file = rule->place.file,
		.line = rule->place.line,
		.id = rule->id,
		.action = rule->action,
		.server_name = rule->server_name,
		.asked = {[DFW_IN] = rule->direction != RULE_OUT,
			  [DFW_OUT] = rule->direction != RULE_IN},
		.duration = rule->times ? (int64_t)(rule->times->for_ns / 1000000000) : 0,
		.start = rule->times ? rule->times->start : 0,
		.end = rule_end(rule),
	};
}

size_t policy_nr_rules(const struct policy *policy)
{
	return policy->nr_rules;
}

enum dfw_action policy_rule_action(const struct policy *policy, uint32_t id)
{
	const struct rule *rule = policy_rule_by_id(policy, id);
	const bool in = id == policy_rule_id("default", "in");
	const struct default_rule *fallback = &policy->defaults[in ? DFW_IN : DFW_OUT];

	if (in || id == policy_rule_id("default", "out"))
		return fallback->given ? fallback->action : DFW_ACTION_DROP;
	return rule ? rule->action : DFW_ACTION_NONE;
}

bool policy_find_rule(const struct policy *policy, uint32_t id, struct policy_rule *found)
{
	const struct rule *rule = policy_rule_by_id(policy, id);

	if (rule)
		tell_rule(rule, found);
	return rule != NULL;
}

bool policy_nth_rule(const struct policy *policy, size_t n, struct policy_rule *found)
{
	if (n < policy->nr_rules)
		tell_rule(policy->rules[n], found);
	return n < policy->nr_rules;
}

/* The ranges that each protocol occupies in the table l4_classes. */
static const struct {
	uint32_t base;
	uint8_t protocol;
} l4_parts[] = {{DFW_L4_TCP, 6},    {DFW_L4_UDP, 17},  {DFW_L4_SCTP, 132}, {DFW_L4_ICMP, 1},
		{DFW_L4_ICMP6, 58}, {DFW_L4_OTHER, 0}, {DFW_L4_VALUES, 0}};

bool traffic_has_packet(const struct traffic *traffic, const struct policy_packet *packet)
{
	uint32_t part = 0, base;

	while (l4_parts[part].protocol && l4_parts[part].protocol != packet->protocol)
		part++;
	base = l4_parts[part].base;
	if (traffic->any)
		return true;
	if (base == DFW_L4_OTHER)
		return range_list_has(&traffic->values, base + packet->protocol);
	if (base >= DFW_L4_ICMP)
		return range_list_has(&traffic->values,
				      base + packet->icmp_type * 256U + packet->icmp_code);
	return range_list_has(&traffic->values, base + packet->destination_port) &&
	       range_list_has(&traffic->sources, DFW_L4_SOURCE_TCP + base + packet->source_port);
}

bool policy_rule_serves(const struct policy *policy, uint32_t rule_id,
			const struct policy_packet *packet)
{
	return traffic_has_packet(policy_rule_by_id(policy, rule_id)->traffic, packet);
}

bool policy_rule_example(const struct policy *policy, uint32_t rule_id,
			 struct policy_packet *packet)
{
	const struct rule *rule = policy_rule_by_id(policy, rule_id);
	const struct traffic *traffic = rule ? rule->traffic : NULL;
	uint32_t value, part = 0, fields = 0;

	if (!traffic || traffic->any || traffic->values.nr == 0)
		return false;
	value = traffic->values.items[0].low;
	while (value >= l4_parts[part + 1].base)
		part++;
	value -= l4_parts[part].base;
	packet->protocol = l4_parts[part].protocol ? l4_parts[part].protocol : (uint8_t)value;
	packet->destination_port = (uint16_t)value;
	packet->icmp_type = (uint8_t)(value >> 8);
	packet->icmp_code = (uint8_t)value;
	if (!traffic->any_source && traffic->sources.nr)
		packet->source_port = (uint16_t)(traffic->sources.items[0].low - DFW_L4_SOURCE_TCP);
	for (int i = 0; i < DFW_FIELD_VLAN; i++)
		fields =
			fields << match_fields[i].bits |
			(rule->fields[i].nr ? rule->fields[i].items[0].low : match_fields[i].usual);
	packet->fields = dfw_fields_word(fields);
	packet->names_vlan = rule->fields[DFW_FIELD_VLAN].nr;
	packet->vlan = packet->names_vlan ? (uint16_t)rule->fields[DFW_FIELD_VLAN].items[0].low : 0;
	return true;
}

int policy_rule_text(const struct policy *policy, uint32_t rule_id, char **text)
{
	const struct rule *rule = policy_rule_by_id(policy, rule_id);
	bool in = rule_id == policy_rule_id("default", "in");
	size_t bytes = 0;
	FILE *out;

	if (!rule && !in && rule_id != policy_rule_id("default", "out"))
		return -ENOENT;
	out = open_text(text, &bytes);
	if (!out)
		return -ENOMEM;
	if (rule)
		write_rule(out, rule);
	else
		write_default(out, in ? DFW_IN : DFW_OUT, &policy->defaults[in ? DFW_IN : DFW_OUT]);
	return finish_text(out, text);
}

/* Copies the text of the memory stream `out` from *line, and rewinds it. Returns 0 or -ENOMEM. */
static int take_rule_text(FILE *out, char *const *line, struct dfw_rule_text *to)
{
	const size_t bytes = (size_t)ftell(out);

	if (fflush(out) != 0 || ferror(out) || fseek(out, 0, SEEK_SET) != 0)
		return -ENOMEM;
	/* bpftool prints anything but ASCII as a list of bytes. */
	for (size_t i = 0; i < bytes && i < sizeof(to->text) - 1; i++)
		to->text[i] = isprint((unsigned char)(*line)[i]) ? (*line)[i] : '?';
	if (bytes >= sizeof(to->text))
		memset(&to->text[sizeof(to->text) - 4], '.', 3);
	return 0;
}

/* Returns the built-in rules, and then those of the policy whose ids are keys of `only`, or all if
 * that is NULL. No other rule is read. The caller frees the list, which ends with NULL. */
static const struct rule **list_wanted_rules(const struct policy *policy,
					     const struct hash_table *only)
{
	const size_t nr_first = policy->first->rules.nr;
	const struct rule **rules = calloc(nr_first + policy->nr_rules + 1, sizeof(*rules));
	size_t nr = nr_first;

	if (!rules)
		return NULL;
	for (size_t i = 0; i < nr_first; i++)
		rules[i] = policy->first->rules.items[i];
	for (size_t i = 0; i < policy->nr_rules; i++) {
		const uint32_t *id = &policy->sorted_ids.items[i];

		if (!only || hash_table_find(only, id, sizeof(*id)))
			rules[nr_first + policy->rules_by_id[i]->order] = policy->rules_by_id[i];
	}
	for (size_t i = nr_first; i < nr_first + policy->nr_rules; i++)
		if (rules[i])
			rules[nr++] = rules[i];
	rules[nr] = NULL;
	return rules;
}

int policy_rule_texts(const struct policy *policy, uint32_t generation,
		      const struct hash_table *only, struct dfw_rule_text **texts, size_t *nr)
{
	const size_t nr_all = policy->first->rules.nr + policy->nr_rules + policy->implied.nr;
	struct dfw_rule_text *to = calloc((only ? only->nr : nr_all) + DFW_DIRECTIONS, sizeof(*to));
	_cleanup_free_ const struct rule **wanted = list_wanted_rules(policy, only);
	_cleanup_free_ char *line = NULL;
	size_t bytes;
	/* One stream serves all rules: opening it takes as long as writing a rule. */
	_cleanup_fclose_ FILE *out = to && wanted ? open_text(&line, &bytes) : NULL;
	int r = out ? 0 : -ENOMEM;

	*texts = to;
	for (size_t i = 0; r == 0 && wanted[i]; i++) {
		const struct tier *tier = wanted[i]->tier;

		for (const struct rule *rule = wanted[i]; rule && r == 0; rule = rule->implies) {
			if (only && !hash_table_find(only, &rule->id, sizeof(rule->id)))
				continue;
			snprintf(to->name, sizeof(to->name), "%s/%s", tier->name, rule->name);
			to->id = rule->id;
			write_rule(out, rule);
			r = take_rule_text(out, &line, to++);
		}
	}
	for (int i = 0; i < DFW_DIRECTIONS && r == 0; i++, to++) {
		const char *direction = i == DFW_IN ? "in" : "out";

		snprintf(to->name, sizeof(to->name), "default %s", direction);
		to->id = policy_rule_id("default", direction);
		write_default(out, (enum dfw_direction)i, &policy->defaults[i]);
		r = take_rule_text(out, &line, to);
	}
	*nr = (size_t)(to - *texts);
	for (size_t i = 0; i < *nr; i++)
		(*texts)[i].generation = generation;
	return r;
}
