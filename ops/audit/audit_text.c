// SPDX-License-Identifier: GPL-2.0
/* Describes the actions of the audit log in words, for `dfwctl audit` and the report. */
#include <inttypes.h>

#include "common/base/word_list.h"
#include "ops/audit/audit.h"

#define MAX_VPORTS_NAMED 10

/* Returns `text` with another part after the separator. */
static const char *appended(struct arena *arena, const char *text, const char *separator,
			    const char *part)
{
	if (!text[0])
		return part;
	return arena_printf(arena, "%s%s%s", text, separator, part);
}

/* Returns `text` with the checks that the entry's request has waived, if any. */
static const char *with_waivers(struct arena *arena, const char *text,
				const struct audit_entry *entry)
{
	const json_t *force = json_object_get(entry->arguments, "force");
	_cleanup_free_ char *json = NULL;

	if (!json_is_true(force) && !json_array_size(force))
		return text;
	json = must_have(json_dumps(force, JSON_ENCODE_ANY));
	return arena_printf(arena, "%s, force %s", text, json);
}

/* Returns the vport's name, and the old and the new value of each setting that has changed. */
static const char *changes_text(struct arena *arena, const struct audit_entry *entry)
{
	const char *text = "";

	list_for_each (change, &entry->changes)
		text = appended(arena, text, ", ",
				arena_printf(arena, "%s %s -> %s", change->setting,
					     string_or(change->before, "(none)"),
					     string_or(change->after, "(none)")));
	if (json_object_get(entry->arguments, "platform"))
		text = arena_printf(arena, "%s, by its platform", text);
	if (!json_text(entry->arguments, "name"))
		return text;
	return arena_printf(arena, "%s: %s", json_text(entry->arguments, "name"), text);
}

/* Whether an argument tells the reader something. Most arguments of a change of the policy are
 * internal to the protocol between the hosts. */
static bool is_shown(const struct audit_entry *entry, const char *key, const json_t *value)
{
	if (word_listed("policy-apply stage-prepare stage-finish", entry->operation))
		return word_listed("cause comment confirm", key);
	return !json_is_false(value) && !streq(key, "batch");
}

static const char *entry_text(struct arena *arena, const struct audit_entry *entry)
{
	const char *text = "", *key;
	json_t *value;

	if (entry->changes.nr && !entry->generation)
		return with_waivers(arena, changes_text(arena, entry), entry);
	if (entry->generation)
		text = arena_printf(arena, "generation %" PRIu64, entry->generation);
	json_object_foreach (entry->arguments, key, value) {
		_cleanup_free_ char *json = must_have(json_dumps(value, JSON_ENCODE_ANY));

		if (is_shown(entry, key, value))
			text = appended(arena, text, ", ", arena_printf(arena, "%s %s", key, json));
	}
	if (entry->error[0])
		text = appended(arena, text, ": ", entry->error);
	return text;
}

const char *audit_action_text(struct arena *arena, const struct audit_action *action)
{
	const char *text = entry_text(arena, &action->entry);
	const size_t nr_shown = MIN(action->steps.nr, MAX_VPORTS_NAMED - 1);

	list_for_each (step, &action->steps)
		if (streq(step->operation, AUDIT_WAIVER))
			text = with_waivers(arena, text, step);
	if (streq(action->name, "vport-set")) {
		for (size_t i = 0; i < nr_shown; i++)
			text = appended(arena, text, "; ",
					entry_text(arena, &action->steps.items[i]));
		if (action->steps.nr > nr_shown)
			text = arena_printf(arena, "%s; and %zu more", text,
					    action->steps.nr - nr_shown);
	}
	return text;
}

static void write_marked_lines(FILE *out, const char *mark, const char *lines)
{
	while (lines && *lines) {
		const size_t length = strcspn(lines, "\n");

		fprintf(out, "%s%.*s\n", mark, (int)length, lines);
		lines += length;
		if (*lines)
			lines++;
	}
}

const char *audit_diff_text(struct arena *arena, const struct audit_entry *entry)
{
	struct memory_stream stream;

	if (!entry->generation)
		return "";
	memory_stream_open(&stream);
	list_for_each (hunk, &entry->changes) {
		write_marked_lines(stream.out, "@ ", hunk->setting);
		write_marked_lines(stream.out, "-", hunk->before);
		write_marked_lines(stream.out, "+", hunk->after);
	}
	return memory_stream_close(&stream, arena);
}
