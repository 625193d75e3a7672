// SPDX-License-Identifier: GPL-2.0
/* Adds the files of the followers' parts to a bundle, and takes them out again. */
#include "libdfw/model/policy/followed_files.h"
#include "common/base/hash.h"
#include "common/base/util.h"

RECORD_DEFINE(followed_part, FOLLOWED_PART_FIELDS);

/* ---- Parts ----------------------------------------------------------------------------------- */

struct followed_part *followed_part_find(const struct followed_part_list *parts, const char *name)
{
	list_for_each (part, parts)
		if (streq(part->name, name))
			return part;
	return NULL;
}

bool followed_part_is_empty(const struct followed_part *part)
{
	return !*part->text && !*part->last_text;
}

uint64_t followed_part_hash(uint64_t hash, const struct followed_part *part)
{
	if (followed_part_is_empty(part))
		return hash;
	hash = hash_bytes(hash, part->text, strlen(part->text));
	return hash_bytes(hash, part->last_text, strlen(part->last_text));
}

struct followed_part followed_part_closed(struct arena *arena, const char *name)
{
	const char *text =
		arena_printf(arena,
			     "tier " FOLLOWED_CLOSED "%s applied-to tag " FOLLOW_TAG "=\"%s\" {\n"
			     "\tall: drop from 0.0.0.0/0, ::/0 to 0.0.0.0/0, ::/0\n}\n",
			     name, name);

	return (struct followed_part){.name = name, .text = text, .last_text = ""};
}

static int by_follower(const void *left, const void *right)
{
	const struct followed_part *a = left, *b = right;

	return strcmp(a->name, b->name);
}

struct followed_part_list followed_parts_with(struct arena *arena,
					      const struct followed_part_list *parts,
					      const struct followed_part *part)
{
	struct followed_part_list all = {};

	*list_push(arena, &all) = *part;
	list_for_each (other, parts)
		if (!streq(other->name, part->name))
			*list_push(arena, &all) = *other;
	list_sort(&all, by_follower);
	return all;
}

struct followed_part_list followed_parts_and_those_of(struct arena *arena,
						      const struct followed_part_list *parts,
						      const struct policy_bundle *bundle)
{
	struct followed_part_list all = *parts;

	list_for_each (file, &bundle->files) {
		struct followed_part part = {.text = file->text};
		const char *last;

		if (!file_is_followed(file->name) || strstr(file->name, FOLLOWED_LAST))
			continue;
		last = bundle_text(bundle, arena_printf(arena, "%s" FOLLOWED_LAST, file->name));
		part.name = file->name + strlen(FOLLOWED_FOLDER);
		part.last_text = string_or(last, "");
		if (!followed_part_find(&all, part.name))
			all = followed_parts_with(arena, &all, &part);
	}
	return all;
}

/* ---- Bundles --------------------------------------------------------------------------------- */

static const char *without_placed_includes(struct arena *arena, const char *text)
{
	char *kept, *end;

	if (!strstr(text, PLACED_MARK))
		return text;
	kept = end = arena_alloc(arena, strlen(text) + 1);
	while (*text) {
		size_t length = strcspn(text, "\n");
		char line[128];
		int matched = 0;

		snprintf(line, sizeof(line), "%.*s", (int)length, text);
		sscanf(line, "include \"" FOLLOWED_FOLDER "%*[^\"]\"" PLACED_MARK "%n", &matched);
		if (text[length])
			length++;
		if (!matched)
			end = mempcpy(end, text, length);
		text += length;
	}
	return kept;
}

struct policy_bundle bundle_without_followed(struct arena *arena,
					     const struct policy_bundle *bundle)
{
	struct policy_bundle own = {.main = bundle->main};

	list_for_each (file, &bundle->files)
		if (!file_is_followed(bundle_path(arena, NULL, file->name)))
			*list_push(arena, &own.files) = (struct bundle_file){
				file->name, without_placed_includes(arena, file->text)};
	return own;
}

static void add_followed_file(struct arena *arena, struct policy_bundle *bundle, const char *name,
			      const char *suffix, const char *text)
{
	if (*text)
		*list_push(arena, &bundle->files) = (struct bundle_file){
			arena_printf(arena, FOLLOWED_FOLDER "%s%s", name, suffix), text};
}

struct policy_bundle bundle_with_followed(struct arena *arena, const struct policy_bundle *bundle,
					  const struct followed_part_list *parts)
{
	const struct followed_part_list all = followed_parts_and_those_of(arena, parts, bundle);
	struct policy_bundle whole = {.main = bundle->main};

	list_for_each (file, &bundle->files)
		if (!file_is_followed(file->name))
			*list_push(arena, &whole.files) = *file;
	list_for_each (part, &all)
		add_followed_file(arena, &whole, part->name, "", part->text);
	list_for_each (part, &all)
		add_followed_file(arena, &whole, part->name, FOLLOWED_LAST, part->last_text);
	return whole;
}

size_t bundle_nr_followed(const struct policy_bundle *bundle)
{
	size_t nr = 0;

	list_for_each (file, &bundle->files)
		if (file_is_followed(file->name))
			nr++;
	return nr;
}

/* Whether a file has the quoted name outside a comment. */
static bool is_included(const struct policy_bundle *bundle, const char *quoted)
{
	list_for_each (file, &bundle->files) {
		for (const char *at = file->text; (at = strstr(at, quoted)); at++) {
			const char *start = at;

			while (start > file->text && *start != '\n' && *start != '#')
				start--;
			if (*start != '#')
				return true;
		}
	}
	return false;
}

const char *bundle_main_with_includes(struct arena *arena, const struct policy_bundle *bundle,
				      const char *mark)
{
	const char *text =
		string_or(bundle_text(bundle, bundle_path(arena, NULL, bundle->main)), "");

	list_for_each (file, &bundle->files) {
		const char *quoted = arena_printf(arena, "\"%s\"", file->name);

		if (!file_is_followed(file->name) || is_included(bundle, quoted))
			continue;
		if (*text && text[strlen(text) - 1] != '\n')
			text = arena_printf(arena, "%s\n", text);
		text = arena_printf(arena, "%sinclude %s%s\n", text, quoted, mark);
	}
	return text;
}
