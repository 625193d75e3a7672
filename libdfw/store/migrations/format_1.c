// SPDX-License-Identifier: GPL-2.0
/* Reads the files in which the releases before 0.4 have kept their state into state.db. */
#include <glob.h>
#include <sys/stat.h>

#include "libdfw/store/migrations/format_1.h"
#include "libdfw/store/migrations/old_vports.h"
#include "common/base/addr.h"
#include "common/base/file.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "libdfw/model/vports/remote_list.h"
#include "libdfw/store/audit.h"
#include "libdfw/store/devices.h"
#include "libdfw/store/flow_db.h"
#include "libdfw/store/members.h"
#include "libdfw/store/migrations/migrations.h"
#include "libdfw/store/migrations/old_policies.h"
#include "libdfw/store/policies.h"
#include "libdfw/store/tokens.h"
#include "libdfw/store/vports.h"

#define FILE_BYTES (1U << 30)

const char *const format_1_files[] = {
	"vports.json",	      "vports.saved", "remote-vports.json", "groups.journal",
	"uplinks.json",	      "bridges.json", "rule-hits.json",	    "policy",
	"tokens.json",	      "audit.log",    "audit.log.1",	    "audit-failed.log",
	"audit-failed.log.1", NULL,
};

struct import {
	const char *directory;
	struct db *db;
	struct arena arena;
};

static int damaged(const char *name)
{
	return fail(-EBADMSG, "%s is damaged, so the state cannot be migrated", name);
}

/* A missing file leaves *text NULL. */
static int read_text(struct import *import, const char *name, char **text)
{
	char path[PATH_MAX];
	size_t bytes;
	const int r = file_read(path_in(import->directory, name, path), FILE_BYTES, text, &bytes);

	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "%s", path);
	return 0;
}

/* A missing file leaves *json NULL. */
static int read_json(struct import *import, const char *name, json_t **json)
{
	_cleanup_free_ char *text = NULL;
	const int r = read_text(import, name, &text);

	*json = NULL;
	if (r < 0 || !text)
		return r;
	*json = json_loads(text, 0, NULL);
	if (!*json)
		return damaged(name);
	arena_take_json(&import->arena, *json);
	return 0;
}

/* Reads a file of the form {KEY: [..]}. */
static int read_list(struct import *import, const char *name, const char *key, json_t **list)
{
	json_t *file;
	const int r = read_json(import, name, &file);

	*list = json_object_get(file, key);
	if (file && !json_is_array(*list))
		return damaged(name);
	return r;
}

/* ---- Vports and devices ---------------------------------------------------------------------- */

static int import_vports(struct import *import)
{
	json_t *vports, *entry;
	const int r = read_list(import, "vports.json", "vports", &vports);
	size_t i;

	json_array_foreach (vports, i, entry) {
		_cleanup_spec_ struct vport_spec *spec = NULL;

		old_vport_convert(entry);
		if (spec_from_json(entry, &spec) < 0)
			return damaged("vports.json");
		store_put_vport(import->db, spec);
		store_count_vport_change(import->db);
	}
	return r;
}

static int import_remote_vports(struct import *import)
{
	_cleanup_(remote_vports_free) struct remote_vports remote = {};
	json_t *vports, *entry;
	const int r = read_list(import, "remote-vports.json", "vports", &vports);
	size_t i;

	if (!vports)
		return r;
	json_array_foreach (vports, i, entry)
		old_vport_convert(entry);
	if (remote_vports_put(&remote, vports) < 0)
		return damaged("remote-vports.json");
	remote.all_unsaved = true;
	store_put_remote_vports(import->db, &remote);
	return 0;
}

static int import_uplinks(struct import *import)
{
	struct stored_uplink_list uplinks;
	json_t *list;
	const int r = read_list(import, "uplinks.json", "uplinks", &list);

	if (!list)
		return r;
	if (record_decode(stored_uplink_list, list, &import->arena, &uplinks) < 0)
		return damaged("uplinks.json");
	return store_set_uplinks(import->db, &uplinks);
}

static int import_guards(struct import *import)
{
	json_t *guards;
	const int r = read_json(import, "bridges.json", &guards);

	if (!guards)
		return r;
	if (!json_is_object(guards))
		return damaged("bridges.json");
	return store_set_guards(import->db, guards);
}

/* ---- Members of groups, and blocks ----------------------------------------------------------- */

/* Consecutive lines of the journal with the same sign and group. */
struct member_changes {
	const char *group;
	bool in;
	struct prefix_list list;
};

static void flush_changes(struct import *import, struct member_changes *changes)
{
	if (!changes->list.nr)
		return;
	if (prefix_list_sort(&changes->list) < 0)
		out_of_memory();
	saved_members_repeat(import->db, changes->group, &changes->list, changes->in);
	prefix_list_free(&changes->list);
}

/* A line is "+ PREFIX GROUP" or "- PREFIX GROUP", and may end in a tab and the time of expiry. */
static bool take_line(struct import *import, struct member_changes *changes, char *line)
{
	const char *sign = strsep(&line, " "), *address = strsep(&line, " ");
	const char *group = strsep(&line, "\t");
	struct group_prefix prefix = {.until = line ? (uint32_t)strtoul(line, NULL, 10) : 0};
	const bool in = streq(sign, "+");

	if (!group || (!in && !streq(sign, "-")) ||
	    prefix_parse(address, &prefix.address, &prefix.bits) < 0)
		return false;
	if (in != changes->in || !streq(group, changes->group))
		flush_changes(import, changes);
	changes->group = group;
	changes->in = in;
	if (prefix_list_push(&changes->list, &prefix) < 0)
		out_of_memory();
	return true;
}

/* A last line without its end was cut by a crash, and has never been acknowledged. */
static int import_members(struct import *import)
{
	struct member_changes changes = {.group = ""};
	_cleanup_free_ char *text = NULL;
	int r = read_text(import, "groups.journal", &text);

	for (char *rest = text; r == 0 && rest && strchr(rest, '\n');)
		if (!take_line(import, &changes, strsep(&rest, "\n")))
			r = damaged("groups.journal");
	flush_changes(import, &changes);
	return r;
}

/* ---- Policies -------------------------------------------------------------------------------- */

/* The migrations of policies expect the table that release 0.4 had. */
static int64_t import_files(struct db *db, const struct policy_bundle *bundle)
{
	int64_t id;

	db_get_int(db, &id, "INSERT INTO policy_texts VALUES (NULL, 0, ?) RETURNING id",
		   DB_RECORD(bundle_file_list, &bundle->files));
	return id;
}

static int import_generation(struct import *import, const char *name, uint32_t active)
{
	_cleanup_arena_ struct arena arena = {};
	struct policy_generation saved;
	enum revision_state state = REVISION_INACTIVE;
	int64_t texts, previous_texts = 0;
	json_t *json, *confirm;
	const int r = read_json(import, name, &json);

	if (r < 0)
		return r;
	confirm = json_object_get(json, "confirm");
	if (json_object_get(confirm, "former"))
		json_object_set(confirm, "previous", json_object_get(confirm, "former"));
	if (record_decode(policy_generation, json, &arena, &saved) < 0)
		return damaged(name);
	texts = import_files(import->db, &saved.policy.bundle);
	if (saved.confirm)
		previous_texts = import_files(import->db, &saved.confirm->previous.bundle);
	if (saved.policy.generation == active)
		state = REVISION_ACTIVE;
	return saved_description_write(import->db, &saved, state, texts, previous_texts);
}

static int import_generations(struct import *import)
{
	_cleanup_(globfree) glob_t files = {};
	struct saved_generations generations;
	_cleanup_free_ char *text = NULL;
	char pattern[PATH_MAX];
	int r = read_text(import, "policy/active", &text);
	const uint32_t active = text ? (uint32_t)strtoul(text, NULL, 10) : 0;

	if (r < 0 || !text)
		return r;
	glob(path_in(import->directory, "policy/[0-9]*.json", pattern), 0, NULL, &files);
	for (size_t i = 0; i < files.gl_pathc && r == 0; i++)
		r = import_generation(import, files.gl_pathv[i] + strlen(import->directory) + 1,
				      active);
	if (r == 0)
		r = saved_generations_read(import->db, &generations);
	if (r == 0 && !generations.active)
		return damaged("policy/active");
	return r;
}

static int import_staged(struct import *import)
{
	static const char name[] = "policy/candidate.json";
	struct policy_update staged;
	char path[PATH_MAX];
	struct stat file;
	json_t *json;
	const int r = read_json(import, name, &json);

	if (!json)
		return r;
	if (record_decode(policy_update, json, &import->arena, &staged) < 0 ||
	    stat(path_in(import->directory, name, path), &file) < 0)
		return damaged(name);
	return saved_stage_write(import->db, &staged, file.st_mtime);
}

/* ---- What only release 0.3 has --------------------------------------------------------------- */

/* These are the tokens of a host outside a cluster. */
static int import_tokens(struct import *import)
{
	struct token_update update = {};
	json_t *tokens;
	const int r = read_json(import, "tokens.json", &tokens);

	if (!tokens)
		return r;
	if (record_decode(stored_token_map, tokens, &import->arena, &update.added) < 0)
		return damaged("tokens.json");
	return saved_tokens_update(import->db, &update);
}

/* A line of the cluster's log has a hash, a signature, and an entry. One without content revokes
 * its token. */
static int import_cluster_tokens(struct import *import)
{
	struct token_update additions = {}, revocations = {};
	struct arena *arena = &import->arena;
	_cleanup_free_ char *text = NULL;
	int r = read_text(import, "sync/history", &text);

	if (!text || !directory_has(import->directory, CONTROL_CLUSTER_FILE))
		return r;
	for (char *rest = text; rest;) {
		json_t *json = json_loads(strchrnul(strsep(&rest, "\n"), '{'), 0, NULL);
		struct stored_token_entry token = {.key = json_text(json, "key")};
		json_t *content = json_object_get(json, "content");

		arena_take_json(arena, json);
		if (!token.key || !streq(json_text_or(json, "kind", ""), TOKEN_KIND))
			continue;
		if (!json_is_object(content))
			*list_push(arena, &revocations.revoked) = token.key;
		else if (record_decode(stored_token, content, arena, &token.value) == 0)
			*list_push(arena, &additions.added) = token;
		else
			return damaged("sync/history");
	}
	r = saved_tokens_update(import->db, &additions);
	if (r < 0)
		return r;
	return saved_tokens_update(import->db, &revocations);
}

/* A crash or a full disk may have cut any line short. */
static int import_audit_log(struct import *import, const char *name)
{
	_cleanup_free_ char *text = NULL;
	int r = read_text(import, name, &text);

	for (char *rest = text; r == 0 && rest;) {
		_cleanup_json_ json_t *json = json_loads(strsep(&rest, "\n"), 0, NULL);
		_cleanup_arena_ struct arena arena = {};
		struct audit_entry entry;

		if (!json)
			continue;
		if (record_decode(audit_entry, json, &arena, &entry) < 0)
			return damaged(name);
		r = saved_audit_append(import->db, &entry);
	}
	return r;
}

static int import_audit(struct import *import)
{
	static const char *const logs[] = {"audit.log.1", "audit.log", "audit-failed.log.1",
					   "audit-failed.log"};
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(logs) && r == 0; i++)
		r = import_audit_log(import, logs[i]);
	return r;
}

int format_1_copy_flow_log(const char *path, const char *copy)
{
	static const struct db_format old = {.name = "flow log", .first_version = 2, .bulk = true};
	static const char *const tables[] = {"recorded", "periods", "losses", "sums"};
	_cleanup_db_ struct db *from = NULL, *db = NULL;
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_open_readonly(path, &old, &from);

	if (r == 0)
		r = db_open(copy, &flow_db_format, &db);
	if (r == 0)
		r = db_begin(db, DB_WRITE, &transaction);
	if (r < 0)
		return r;
	db_copy_rows(
		db, from, "SELECT id, name, mac, tags, last, uuid FROM vports",
		"INSERT INTO vports (id, name, mac, tags, last, uuid) VALUES (?, ?, ?, ?, ?, ?)");
	for (size_t i = 0; i < ARRAY_SIZE(tables); i++)
		db_copy_table(db, from, tables[i]);
	return db_commit(&transaction);
}

/* ---- All of it ------------------------------------------------------------------------------- */

bool format_1_is_in(const char *directory)
{
	return directory_has(directory, "vports.json") ||
	       directory_has(directory, "policy/active") ||
	       directory_has(directory, "groups.journal");
}

int format_1_import(const char *directory, struct db *db)
{
	static int (*const steps[])(struct import *) = {
		import_vports,	       import_remote_vports, import_uplinks, import_guards,
		import_members,	       import_generations,   import_staged,  import_tokens,
		import_cluster_tokens, import_audit,
	};
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct import import = {.directory = directory, .db = db};
	int r = db_begin(db, DB_WRITE, &transaction);

	if (r == 0)
		r = db_run(db, "CREATE TABLE policy_texts (id INTEGER PRIMARY KEY, hash, files)");
	for (size_t i = 0; i < ARRAY_SIZE(steps) && r == 0; i++)
		r = steps[i](&import);
	arena_free(&import.arena);
	if (r == 0)
		r = old_policies_convert(db);
	if (r == 0)
		r = migrate_texts_to_blocks(db);
	if (r == 0)
		r = migrate_vports_to_inventory(db);
	if (r < 0)
		return r;
	return db_commit(&transaction);
}
