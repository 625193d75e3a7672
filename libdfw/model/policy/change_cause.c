// SPDX-License-Identifier: GPL-2.0
/* Converts the cause of a policy change to and from its text. */
#include "libdfw/model/policy/change_cause.h"

/* Earlier releases read these words, too. */
static const char *const words_of_kind[CHANGE_OTHER] = {
	[CHANGE_APPLY] = "apply",
	[CHANGE_ADOPT] = "adopt edits",
	[CHANGE_EDIT] = "edit",
	[CHANGE_RULE_ADD] = "rule add",
	[CHANGE_RULE_DEL] = "rule del",
	[CHANGE_PROMOTE] = "promote",
	[CHANGE_CONFIRM] = "confirm",
	[CHANGE_ROLLBACK] = "rollback to",
	[CHANGE_EDITOR_ROLLBACK] = "return to",
	[CHANGE_DELEGATE] = "delegate",
	[CHANGE_INITIAL] = "initial",
	[CHANGE_FOUND] = "cluster init",
	[CHANGE_FOLLOW] = "follow",
	[CHANGE_MERGE] = "merge of a fork",
	[CHANGE_PARTIAL_MERGE] = "partial merge of a fork",
	[CHANGE_LOST] = "lost in a fork:",
};

struct change_cause change_cause_of(struct arena *arena, enum change_kind kind, const char *detail)
{
	const char *words = words_of_kind[kind];

	if (detail)
		words = arena_printf(arena, "%s %s", words, detail);
	return (struct change_cause){.kind = kind, .text = words};
}

struct change_cause change_cause_about(struct arena *arena, enum change_kind kind,
				       uint32_t generation)
{
	struct change_cause cause =
		change_cause_of(arena, kind, arena_printf(arena, "%u", generation));

	cause.generation = generation;
	return cause;
}

static bool names_generation(enum change_kind kind)
{
	return kind == CHANGE_CONFIRM || kind == CHANGE_ROLLBACK || kind == CHANGE_EDITOR_ROLLBACK;
}

struct change_cause change_cause_decode(const char *text)
{
	if (!text)
		return (struct change_cause){};
	for (enum change_kind kind = 0; kind < CHANGE_OTHER; kind++) {
		const size_t length = strlen(words_of_kind[kind]);
		struct change_cause cause = {.kind = kind, .text = text};

		if (!begins_with(text, words_of_kind[kind]) ||
		    (text[length] && text[length] != ' '))
			continue;
		if (names_generation(kind))
			cause.generation = (uint32_t)strtoul(text + length, NULL, 10);
		return cause;
	}
	return (struct change_cause){.kind = CHANGE_OTHER, .text = text};
}

static json_t *encode_cause(const void *value)
{
	const struct change_cause *cause = value;

	return type_string.encode(&cause->text);
}

static const char *decode_cause(const json_t *json, struct arena *arena, void *value)
{
	const char *text = NULL;
	const char *problem = type_string.decode(json, arena, &text);

	*(struct change_cause *)value = change_cause_decode(text);
	return problem;
}

static bool is_no_cause(const void *value)
{
	const struct change_cause *cause = value;

	return !cause->text;
}

static void detach_cause(struct arena *arena, void *value)
{
	struct change_cause *cause = value;

	type_string.detach(arena, &cause->text);
}

const struct value_type type_change_cause = {
	.kind = TYPE_SCALAR,
	.size = sizeof(struct change_cause),
	.json_types = IS_STRING | OR_NULL,
	.encode = encode_cause,
	.decode = decode_cause,
	.is_empty = is_no_cause,
	.detach = detach_cause,
};
