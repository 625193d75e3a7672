// SPDX-License-Identifier: GPL-2.0
/* Converts saved policies of early releases. Up to 0.5, a profile may have the limit `flow-table`.
 * Up to 0.4, a policy has no parts: it includes the rules of tenants and followers. */
#include "libdfw/store/migrations/old_policies.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "libdfw/model/policy/followed_files.h"
#include "libdfw/model/tokens.h"
#include "policy/edit/part_text.h"
#include "policy/language/model.h"

#define OBSOLETE_LIMIT "flow-table"
#define BLANKS	       " \t\r"

static int write_files(struct db *db, int64_t id, const struct bundle_file_list *files)
{
	_cleanup_json_ json_t *json = record_encode(bundle_file_list, files);
	_cleanup_free_ char *text = must_have(json_dumps(json, JSON_COMPACT));

	return db_run(db, "UPDATE policy_texts SET hash = ?, files = ? WHERE id = ?",
		      DB_INT(hash_bytes(0, text, strlen(text))), DB_TEXT(text), DB_INT(id));
}

/* ---- The obsolete limit ---------------------------------------------------------------------- */

/* Returns the length of the limit with its number, if the text begins with them; or 0. */
static size_t limit_length(const char *text)
{
	size_t length = strlen(OBSOLETE_LIMIT), blanks, digits;

	if (strncmp(text, OBSOLETE_LIMIT, length) != 0)
		return 0;
	blanks = strspn(text + length, BLANKS);
	digits = strspn(text + length + blanks, "0123456789");
	if (!blanks || !digits)
		return 0;
	length += blanks + digits;
	return length + strspn(text + length, BLANKS);
}

/* Returns the length of the comment or string with which the text begins; or 1. */
static size_t opaque_length(const char *text)
{
	size_t length = 1;

	if (*text == '#')
		return strcspn(text, "\n");
	if (*text != '"')
		return 1;
	while (text[length] && text[length] != '"')
		length += text[length] == '\\' && text[length + 1] ? 2 : 1;
	return text[length] ? length + 1 : length;
}

/* The limit takes one of the commas beside it along. */
static const char *text_without_limit(struct arena *arena, const char *text)
{
	char *kept = arena_alloc(arena, strlen(text) + 1), *end = kept;
	char *last = NULL; /* the last character that is neither white space nor a comment */
	bool begins_line = true;

	while (*text) {
		const bool begins_item = begins_line || (last && strchr("{,;", *last));
		size_t length = begins_item ? limit_length(text) : 0;

		text += length;
		if (length && *text == ',')
			text += 1 + strspn(text + 1, BLANKS);
		else if (length && last && *last == ',')
			*last = ' ';
		if (length)
			continue;
		if (!strchr(BLANKS "#", *text))
			begins_line = *text == '\n';
		if (!strchr(BLANKS "#\n", *text))
			last = end;
		length = opaque_length(text);
		end = mempcpy(end, text, length);
		text += length;
	}
	return kept;
}

static const char *without_limit(struct arena *arena, const char *text)
{
	_cleanup_json_ json_t *json = json_loads(text, 0, NULL);
	_cleanup_free_ char *dumped = NULL;
	bool had_limit = false;
	json_t *profile;
	size_t i;

	if (!json)
		return text_without_limit(arena, text);
	json_array_foreach (json_object_get(json, "profiles"), i, profile)
		if (json_object_del(json_object_get(profile, "limits"), OBSOLETE_LIMIT) == 0)
			had_limit = true;
	if (!had_limit)
		return text;
	dumped = must_have(json_dumps(json, JSON_INDENT(2)));
	return arena_printf(arena, "%s\n", dumped);
}

/* Returns whether a file has changed. */
static bool drop_limit(struct arena *arena, struct bundle_file_list *files)
{
	bool changed = false;

	list_for_each (file, files) {
		const char *text = without_limit(arena, file->text);

		if (!streq(text, file->text))
			changed = true;
		file->text = text;
	}
	return changed;
}

static int drop_limit_of_generations(struct db *db, bool *dropped)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT id, files FROM policy_texts WHERE json_valid(files)"
			     " AND instr(files, '" OBSOLETE_LIMIT "') ORDER BY id");

	while (db_next(&query)) {
		_cleanup_arena_ struct arena arena = {};
		struct bundle_file_list files;

		if (db_record(&query, 1, bundle_file_list, &arena, &files) < 0 ||
		    !drop_limit(&arena, &files))
			continue;
		write_files(db, db_int(&query, 0), &files);
		*dropped = true;
	}
	return query.error;
}

static void drop_limit_of_staged(struct db *db, bool *dropped)
{
	_cleanup_arena_ struct arena arena = {};
	struct bundle_file_list files;

	if (db_get_record(db, bundle_file_list, &arena, &files,
			  "SELECT bundle -> 'files' FROM staged_policy WHERE json_valid(bundle)"
			  " AND instr(bundle, '" OBSOLETE_LIMIT "')") < 0 ||
	    !drop_limit(&arena, &files))
		return;
	db_run(db, "UPDATE staged_policy SET bundle = json_set(bundle, '$.files', json(?))",
	       DB_RECORD(bundle_file_list, &files));
	*dropped = true;
}

/* ---- Parts ----------------------------------------------------------------------------------- */

static struct string_list delegated_tiers(struct db *db, struct arena *arena,
					  const struct policy_bundle *bundle)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT token FROM tokens WHERE token ->> 'role' = 'editor'");
	struct policy_errors errors = {};
	struct string_list tiers = {};
	_cleanup_policy_ struct policy *policy = NULL;
	struct stored_token token;

	while (db_next(&query) && db_record(&query, 0, stored_token, arena, &token) == 0) {
		if (!policy && bundle_parse_texts(bundle, &policy, &errors) < 0)
			break;
		list_for_each (tier, &policy->tiers)
			if (editor_has_tier(&token.tiers, &token.networks, *tier) &&
			    !string_list_has(&tiers, (*tier)->name))
				*list_push(arena, &tiers) = arena_strdup(arena, (*tier)->name);
	}
	policy_errors_free(&errors);
	return tiers;
}

/* The next generation will lack the followers' files, so this host keeps those of its own. */
static void keep_followed(struct db *db, struct arena *arena, const struct policy_bundle *bundle)
{
	const struct followed_part_list all =
		followed_parts_and_those_of(arena, &(struct followed_part_list){}, bundle);
	struct followed_part_list own = {};
	int64_t found;

	list_for_each (part, &all)
		if (db_get_int(db, &found,
			       "SELECT 1 FROM vports WHERE NOT remote"
			       " AND entry ->> '$.tags.\"" FOLLOW_TAG "\"' = ?",
			       DB_TEXT(part->name)) == 0)
			*list_push(arena, &own) = *part;
	if (own.nr)
		db_run(db, "INSERT OR IGNORE INTO settings VALUES ('followed_parts', ?)",
		       DB_RECORD(followed_part_list, &own));
}

/* Makes a part of each tier that has an editor, so that the operator's next change leaves it alone.
 * A rollback does that for an earlier generation. */
static int split_active(struct db *db)
{
	_cleanup_query_ struct db_query query = db_query(
		db, "SELECT id, files, description ->> iif(id = texts, '$.main',"
		    " '$.confirm.previous.main') FROM revisions JOIN policy_texts"
		    " ON id IN (texts, previous_texts) WHERE state = 2 AND json_valid(description)"
		    " AND description -> 'parts' IS NULL"
		    " ORDER BY (id = texts) = (description -> '$.confirm.ended' IS NULL) DESC");

	while (db_next(&query)) {
		_cleanup_arena_ struct arena arena = {};
		struct policy_bundle bundle = {.main = arena_strdup(&arena, db_text(&query, 2))};
		struct string_list tiers;

		if (db_record(&query, 1, bundle_file_list, &arena, &bundle.files) < 0)
			break;
		keep_followed(db, &arena, &bundle);
		tiers = delegated_tiers(db, &arena, &bundle);
		bundle = bundle_split_parts(&arena, &bundle, &tiers);
		write_files(db, db_int(&query, 0), &bundle.files);
	}
	return query.error;
}

/* Makes the policies at this JSON path of a column changes of the operator's part. */
#define NAME_PARTS(table, column, path)                                            \
	"UPDATE " table " SET " column " = json_set(" column ", '" path ".parts'," \
	" json_array('" OPERATOR_PART "')) WHERE json_valid(" column ")"           \
	" AND " column " -> '" path "' IS NOT NULL"                                \
	" AND NOT ifnull(json_array_length(" column ", '" path ".parts'), 0)"

int old_policies_convert(struct db *db)
{
	bool dropped = false;
	int r = drop_limit_of_generations(db, &dropped);

	drop_limit_of_staged(db, &dropped);
	if (dropped)
		log_notice("the obsolete limit `" OBSOLETE_LIMIT "` is dropped from the saved "
			   "policies: remove it from your files too");
	if (r == 0)
		r = split_active(db);
	if (r < 0)
		return r;
	db_run(db, NAME_PARTS("revisions", "description", "$"));
	db_run(db, NAME_PARTS("revisions", "description", "$.confirm.previous"));
	return db_run(db, NAME_PARTS("staged_policy", "bundle", "$"));
}
