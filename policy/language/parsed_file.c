// SPDX-License-Identifier: GPL-2.0
/* Records what parsing a file adds to the model, and adds the same later without parsing.
 *
 * Names are not resolved yet, so the record depends only on the file's name and text. */
#include "policy/language/parsed_file.h"
#include "policy/language/build.h"
#include "common/base/util.h"

/* Appends the items of `from`, beginning with number `first`. */
#define APPEND_ITEMS(arena, to, from, first)          \
	for (size_t i = (first); i < (from)->nr; i++) \
	*list_push(arena, to) = (from)->items[i]

/* ---- Recording ------------------------------------------------------------------------------- */

void parsed_file_begin_section(const struct parser *parser, struct parsed_file *file)
{
	file->before = *parser->policy;
	file->names_before = parser->names.nr;
	file->prefixes_before = parser->range_prefixes;
	file->loose_rules_before = parser->implicit_tier ? parser->implicit_tier->rules.nr : 0;
}

void parsed_file_end_section(struct parser *parser, struct parsed_file *file, const char *include,
			     const struct place *place)
{
	const struct policy *now = parser->policy, *before = &file->before;
	struct arena *arena = &parser->policy->arena;
	struct file_section *section = list_push(arena, &file->sections);
	struct policy *added = &section->model;

	APPEND_ITEMS(arena, &added->groups, &now->groups, before->groups.nr);
	APPEND_ITEMS(arena, &added->services, &now->services, before->services.nr);
	APPEND_ITEMS(arena, &added->profiles, &now->profiles, before->profiles.nr);
	APPEND_ITEMS(arena, &added->assertions, &now->assertions, before->assertions.nr);
	APPEND_ITEMS(arena, &section->names, &parser->names, file->names_before);
	for (size_t i = before->tiers.nr; i < now->tiers.nr; i++)
		if (now->tiers.items[i] != parser->implicit_tier)
			*list_push(arena, &added->tiers) = now->tiers.items[i];
	if (parser->implicit_tier)
		APPEND_ITEMS(arena, &section->loose_rules, &parser->implicit_tier->rules,
			     file->loose_rules_before);
	for (int i = 0; i < DFW_DIRECTIONS; i++)
		if (!before->defaults[i].given)
			added->defaults[i] = now->defaults[i];
	section->range_prefixes = parser->range_prefixes - file->prefixes_before;
	section->include = include;
	if (include)
		section->included = *place;
}

void parsed_file_save(struct parsed_file *file, struct file_record *record)
{
	_cleanup_(encoded_free) struct encoded message = {};

	/* A section does not say where among its tiers the loose rules stand. */
	list_for_each (section, &file->sections)
		if (section->loose_rules.nr && section->model.tiers.nr)
			return;
	if (codec_encode(codec_file_sections, &file->sections, &message) < 0)
		return;
	record->bytes = message.bytes;
	arena_on_free(record->arena, free, message.data);
	record->data = TAKE_PTR(message.data);
}

/* ---- Replaying ------------------------------------------------------------------------------- */

static void add_section(struct parser *parser, const struct file_section *section)
{
	const struct policy *added = &section->model;
	struct policy *policy = parser->policy;
	struct arena *arena = &policy->arena;

	APPEND_ITEMS(arena, &policy->groups, &added->groups, 0);
	APPEND_ITEMS(arena, &policy->services, &added->services, 0);
	APPEND_ITEMS(arena, &policy->profiles, &added->profiles, 0);
	APPEND_ITEMS(arena, &policy->assertions, &added->assertions, 0);
	APPEND_ITEMS(arena, &policy->tiers, &added->tiers, 0);
	APPEND_ITEMS(arena, &parser->names, &section->names, 0);
	list_for_each (rule, &section->loose_rules)
		build_rule(parser, NULL, *rule);
	for (int i = 0; i < DFW_DIRECTIONS; i++) {
		const struct default_rule *rule = &added->defaults[i];

		if (rule->given)
			build_default(parser, &rule->place, i, rule->action, rule->log);
	}
	policy->timed |= added->timed;
}

bool parsed_file_replay(struct parser *parser, const struct file_record *record,
			typeof(parser_file) *read)
{
	const struct encoded message = {record->data, record->bytes, 0};
	struct file_sections sections = {};
	struct arena *arena = &parser->policy->arena;
	size_t range_prefixes = parser->range_prefixes;

	if (codec_decode(codec_file_sections, &sections, &message, arena, SIZE_MAX) < 0)
		return false;
	list_for_each (section, &sections)
		range_prefixes += section->range_prefixes;
	if (range_prefixes > MODEL_MAX_RANGE_PREFIXES)
		return false;
	parser->range_prefixes = range_prefixes;
	list_for_each (section, &sections) {
		add_section(parser, section);
		if (section->include)
			read(parser, section->included.file, section->include, &section->included);
	}
	return true;
}
