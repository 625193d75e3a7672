// SPDX-License-Identifier: GPL-2.0
/* Records in an entry of the audit log which lines of the policy have changed. The daemons do this
 * in their event loops, so the diff is found greedily: it is correct, but not always shortest. */
#include "common/base/hash.h"
#include "common/base/hash_table.h"
#include "libdfw/control/audit_diff.h"
#include "policy/followed.h"

#define DIFF_BYTES   (24 << 10) /* as JSON; an entry must fit into one request to another host */
#define HUNK_BYTES   64		/* the JSON around a hunk's strings */
#define MAX_DISTANCE 1000	/* the lines that are searched for the end of a hunk */

struct policy_lines {
	const char *next; /* the text that has not been compared yet */
	size_t number;	  /* of that line, from 1 */
	size_t nr;	  /* of the lines ahead that have been read */
	struct line_ahead {
		const char *start;
		size_t length;
		uint64_t hash;
	} ahead[MAX_DISTANCE];
};

struct diff_writer {
	struct audited_request *audited;
	int64_t bytes_left;
	bool is_cut;
	struct policy_lines old, new;
};

/* With the newline. 0 at the end of the text. */
static size_t line_bytes(const char *line)
{
	const char *end = strchrnul(line, '\n');

	if (*end)
		end++;
	return (size_t)(end - line);
}

static void read_ahead(struct policy_lines *lines)
{
	const char *start = lines->next;
	size_t length;

	if (lines->nr)
		start = lines->ahead[lines->nr - 1].start + lines->ahead[lines->nr - 1].length;
	length = line_bytes(start);
	lines->ahead[lines->nr++] =
		(struct line_ahead){start, length, hash_bytes(0, start, length)};
}

static bool same_line(const struct line_ahead *a, const struct line_ahead *b)
{
	return a->hash == b->hash && a->length == b->length &&
	       memcmp(a->start, b->start, a->length) == 0;
}

/* Finds the nearest line that both texts have, and the lines of each before it. An empty line or a
 * brace is too common to tell. Returns false if there is none within MAX_DISTANCE. */
static bool find_hunk_end(struct policy_lines *old, struct policy_lines *new, size_t *nr_old,
			  size_t *nr_new)
{
	old->nr = new->nr = 0;
	for (size_t distance = 0; distance < MAX_DISTANCE; distance++) {
		read_ahead(old);
		read_ahead(new);
		for (*nr_old = 0; *nr_old <= distance; ++*nr_old) {
			const struct line_ahead *line = &old->ahead[*nr_old];

			*nr_new = distance - *nr_old;
			if (same_line(line, &new->ahead[*nr_new]) &&
			    (!distance || !line->length || line->length > strlen("\t}\n")))
				return true;
		}
	}
	return false;
}

static int64_t bytes_in_json(unsigned char byte)
{
	if (byte == '\n' || byte == '\t' || byte == '"' || byte == '\\')
		return 2;
	return byte < ' ' ? (int64_t)strlen("\\u0000") : 1;
}

/* Copies as much of the text as fits while `reserve` bytes stay free. NULL if that is nothing. */
static const char *keep_text(struct diff_writer *writer, const char *text, size_t length,
			     int64_t reserve)
{
	size_t kept = 0;

	for (; kept < length && writer->bytes_left > reserve; kept++)
		writer->bytes_left -= bytes_in_json((unsigned char)text[kept]);
	while (kept && kept < length && (text[kept] & 0xc0) == 0x80)
		kept--;
	writer->is_cut |= kept < length;
	if (!kept)
		return NULL;
	return arena_copy(&writer->audited->arena, text, kept);
}

/* Added lines matter most, so they get three quarters of the room. */
static void add_hunk(struct diff_writer *writer, const char *file, size_t old_bytes,
		     size_t new_bytes)
{
	struct arena *arena = &writer->audited->arena;
	const char *place = arena_printf(arena, "%s:%zu", file, writer->new.number);
	struct audit_change *hunk = list_push(arena, &writer->audited->entry.changes);

	writer->bytes_left -= HUNK_BYTES;
	hunk->setting = string_or(keep_text(writer, place, strlen(place), 0), "");
	hunk->after = keep_text(writer, writer->new.next, new_bytes,
				MIN((int64_t)old_bytes, MAX(writer->bytes_left, 0) / 4));
	hunk->before = keep_text(writer, writer->old.next, old_bytes, 0);
}

static void compare_file(struct diff_writer *writer, const char *file, const char *before,
			 const char *after)
{
	struct policy_lines *old = &writer->old, *new = &writer->new;
	size_t nr_old, nr_new;

	if (file_is_followed(file) || streq(before, after))
		return;
	if (tenant_of_file(file))
		file = arena_printf(&writer->audited->arena, "tier %s", tenant_of_file(file));
	old->next = before;
	new->next = after;
	new->number = 1;
	while ((*old->next || *new->next) && !writer->is_cut) {
		if (!find_hunk_end(old, new, &nr_old, &nr_new)) {
			add_hunk(writer, file, strlen(old->next), strlen(new->next));
			return;
		}
		while (nr_old && nr_new &&
		       same_line(&old->ahead[nr_old - 1], &new->ahead[nr_new - 1])) {
			nr_old--;
			nr_new--;
		}
		if (nr_old || nr_new)
			add_hunk(writer, file, (size_t)(old->ahead[nr_old].start - old->next),
				 (size_t)(new->ahead[nr_new].start - new->next));
		old->next = old->ahead[nr_old].start + old->ahead[nr_old].length;
		new->next = new->ahead[nr_new].start + new->ahead[nr_new].length;
		new->number += nr_new + 1;
	}
}

/* The main file is the same file under any name. */
static const char *key_of_file(struct arena *arena, const struct policy_bundle *bundle,
			       const struct bundle_file *file)
{
	const char *path = bundle_path(arena, NULL, file->name);

	if (streq(path, bundle_path(arena, NULL, bundle->main)))
		return "";
	return path;
}

/* An editor reads its own entries, so these must have nothing of other parts. */
static bool may_record(const struct policy_update *update, const struct bundle_file *file)
{
	const char *tenant = tenant_of_file(file->name);

	return !update || !update->author.by_editor ||
	       (tenant && string_list_has(&update->parts, tenant));
}

void audit_add_diff(struct audited_request *audited, const struct policy_update *update,
		    const struct dated_policy *before, const struct policy_bundle *after)
{
	_cleanup_arena_ struct arena arena = {};
	struct diff_writer *writer = arena_new(&arena, struct diff_writer, 1);
	struct hash_table old_files = {}, new_files = {};

	writer->audited = audited;
	writer->bytes_left = DIFF_BYTES;
	list_for_each (file, &before->bundle.files)
		hash_table_add_name(&arena, &old_files, key_of_file(&arena, &before->bundle, file),
				    file);
	list_for_each (file, &after->files) {
		const char *key = key_of_file(&arena, after, file);
		const struct bundle_file *old = hash_table_find_name(&old_files, key);

		hash_table_add_name(&arena, &new_files, key, file);
		if (may_record(update, file))
			compare_file(writer, file->name, old ? old->text : "", file->text);
	}
	list_for_each (file, &before->bundle.files)
		if (may_record(update, file) &&
		    !hash_table_find_name(&new_files, key_of_file(&arena, &before->bundle, file)))
			compare_file(writer, file->name, file->text, "");
	if (writer->is_cut)
		list_push(&audited->arena, &audited->entry.changes)->setting =
			"the rest of the diff exceeds 24 KiB, and is only in `policy history`";
}
