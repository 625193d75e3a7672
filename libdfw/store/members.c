// SPDX-License-Identifier: GPL-2.0
/*
 * Stores the run-time members of groups in state.db. A group may have a million members, and a row
 * for each would make loading such a list slow. So a row holds a chunk of consecutive members,
 * which fits one page, under the key of the last one. A change rewrites only the chunks that it
 * touches. If it is long, it writes chunks of permanent members in the form of prefix_list_pack(),
 * which takes a seventh of the space.
 *
 * A member's reason is a row of the same table, so that a restore keeps the two together. Its name
 * is the group's after a newline, its key is the member's, and its chunk is the text.
 */
#include <arpa/inet.h>

#include "common/base/log.h"
#include "libdfw/store/members.h"

#define CHUNK_MEMBERS 180
#define DENSE_MARK    0xff /* begins a chunk in the dense form; no prefix is so long */
#define ALL_CHUNKS    " FROM members WHERE name >= ' '"
#define REASONS_OF    " FROM members WHERE name = char(10) || ?"

/* Keys compare by memcmp() in the order of a prefix_list. */
struct member_key {
	uint8_t bits;
	uint8_t address[16];
};

struct packed_member {
	struct member_key key;
	uint32_t until; /* expiry in seconds since 1970, big endian; 0: never */
} __attribute__((packed));

static struct member_key key_of(const struct group_prefix *prefix)
{
	struct member_key key = {.bits = (uint8_t)prefix->bits};

	memcpy(key.address, prefix->address.bytes, sizeof(key.address));
	return key;
}

static bool is_before(struct member_key a, struct member_key b)
{
	return memcmp(&a, &b, sizeof(a)) < 0;
}

/* ---- Reading --------------------------------------------------------------------------------- */

static int fail_damaged(const char *group)
{
	return fail(-EBADMSG, STATE_DB_FILE ": the members of group %s are damaged", group);
}

static int unpack_dense(const char *text, size_t bytes, const char *group, struct prefix_list *list)
{
	const size_t first = list->nr;
	const int r = prefix_list_unpack(list, text, bytes, CHUNK_MEMBERS);

	if (r == -ENOMEM)
		out_of_memory();
	if (r < 0 || list->nr == first)
		return fail_damaged(group);
	for (size_t i = first ? first : 1; i < list->nr; i++)
		if (!prefix_sorts_before(&list->items[i - 1], &list->items[i]))
			return fail_damaged(group);
	return 0;
}

/* Appends the chunk in the first column of the current row to a sorted list. */
static int unpack_chunk(struct db_query *query, const char *group, struct prefix_list *list)
{
	size_t bytes;
	const struct packed_member *chunk = db_blob(query, 0, &bytes);

	if (bytes > 0 && *(const uint8_t *)chunk == DENSE_MARK)
		return unpack_dense((const char *)chunk + 1, bytes - 1, group, list);
	if (bytes == 0 || bytes % sizeof(*chunk) != 0)
		return fail_damaged(group);
	for (size_t i = 0; i < bytes / sizeof(*chunk); i++) {
		const struct member_key key = chunk[i].key;
		struct group_prefix prefix = {.bits = key.bits, .until = ntohl(chunk[i].until)};
		const bool in_order =
			!list->nr || is_before(key_of(&list->items[list->nr - 1]), key);

		if (key.bits > DFW_ADDR_BITS || !in_order)
			return fail_damaged(group);
		memcpy(prefix.address.bytes, key.address, sizeof(key.address));
		if (prefix_list_push(list, &prefix) < 0)
			out_of_memory();
	}
	return 0;
}

/* Adds a chunk to its group. All of its members must come after those that the group has. */
static int read_chunk(struct db_query *query, struct group_members *members)
{
	const struct member_group *group = group_members_group(members, db_text(query, 1));
	_cleanup_prefixes_ struct prefix_list chunk = {};
	const int r = unpack_chunk(query, group->name, &chunk);

	if (r < 0)
		return r;
	if (packed_seek(&(struct packed_cursor){.list = &group->list}, &chunk.items[0]))
		return fail_damaged(group->name);
	group_members_change(members, group->name, &chunk, true);
	return 0;
}

int saved_members_read(struct db *db, struct group_members *members)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT chunk, name" ALL_CHUNKS " ORDER BY name, last");

	while (db_next(&query)) {
		const int r = read_chunk(&query, members);

		if (r < 0)
			return r;
	}
	return query.error;
}

static int read_names(struct db *db, struct arena *arena, struct string_list *names)
{
	_cleanup_query_ struct db_query query = db_query(db, "SELECT DISTINCT name" ALL_CHUNKS);

	while (db_next(&query))
		*list_push(arena, names) = arena_strdup(arena, db_text(&query, 0));
	return query.error;
}

int saved_members_names(const char *instance, struct arena *arena, struct string_list *names)
{
	_cleanup_db_ struct db *db = NULL;
	const int r = state_db_read(instance, &db);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	return read_names(db, arena, names);
}

int saved_members_of(const char *instance, struct group_members *members)
{
	_cleanup_db_ struct db *db = NULL;
	int r = state_db_read(instance, &db);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	return saved_members_read(db, members);
}

/* ---- Reasons --------------------------------------------------------------------------------- */

bool saved_reasons_exist(struct db *db, const char *group)
{
	return db_get_int(db, &(int64_t){0}, "SELECT 1" REASONS_OF, DB_TEXT(group)) == 0;
}

const char *saved_reason_of(struct db *db, struct arena *arena, const char *group,
			    const struct group_prefix *member)
{
	const struct member_key key = key_of(member);
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT chunk" REASONS_OF " AND last = ?", DB_TEXT(group),
			 DB_BLOB(&key, sizeof(key)));

	return db_next(&query) ? arena_strdup(arena, db_text(&query, 0)) : NULL;
}

/* Returns those of the sorted prefixes that have a reason. */
static int find_with_reason(struct db *db, const char *group, const struct prefix_list *list,
			    struct prefix_list *found)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT last" REASONS_OF " ORDER BY last", DB_TEXT(group));
	size_t at = 0, bytes;

	while (db_next(&query)) {
		const struct member_key *key = db_blob(&query, 0, &bytes);
		struct group_prefix member = {};

		if (bytes != sizeof(*key))
			return fail_damaged(group);
		member.bits = key->bits;
		memcpy(member.address.bytes, key->address, sizeof(key->address));
		if (prefix_list_seek(list, &at, &member))
			*list_push(NULL, found) = member;
	}
	return query.error;
}

int saved_reasons_set(struct db *db, const char *group, const struct prefix_list *list,
		      const char *reason)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_prefixes_ struct prefix_list with_reason = {};
	int r = db_begin(db, DB_NO_SYNC, &transaction);

	/* Few members of a long list have a reason to lose. */
	if (r == 0 && !reason && list->nr > PREFIX_LIST_SHORT) {
		r = find_with_reason(db, group, list, &with_reason);
		list = &with_reason;
	}
	if (r < 0)
		return r;
	list_for_each (member, list) {
		const struct member_key key = key_of(member);

		if (reason)
			db_run(db, "REPLACE INTO members VALUES (char(10) || ?, ?, ?)",
			       DB_TEXT(group), DB_BLOB(&key, sizeof(key)), DB_TEXT(reason));
		else
			db_run(db, "DELETE" REASONS_OF " AND last = ?", DB_TEXT(group),
			       DB_BLOB(&key, sizeof(key)));
	}
	return db_commit(&transaction);
}

/* ---- Encoding -------------------------------------------------------------------------------- */

struct member_row {
	struct member_key last;
	const void *chunk;
	size_t bytes;
};

static void encode_dense(struct arena *arena, const struct prefix_list *members,
			 struct member_row *row)
{
	_cleanup_free_ char *text = must_have(prefix_list_pack(members));

	row->chunk = arena_printf(arena, "%c%s", DENSE_MARK, text);
	row->bytes = 1 + strlen(text);
}

static void encode_plain(struct arena *arena, const struct prefix_list *members,
			 struct member_row *row)
{
	struct packed_member *chunk = arena_new(arena, struct packed_member, members->nr);

	for (size_t i = 0; i < members->nr; i++) {
		chunk[i].key = key_of(&members->items[i]);
		chunk[i].until = htonl(members->items[i].until);
	}
	row->chunk = chunk;
	row->bytes = members->nr * sizeof(*chunk);
}

static void encode_chunk(struct member_rows *rows, const struct prefix_list *members,
			 bool may_be_dense)
{
	struct member_row *row = list_push(&rows->arena, rows);

	row->last = key_of(&members->items[members->nr - 1]);
	list_for_each (member, members)
		may_be_dense &= !member->until;
	if (may_be_dense)
		encode_dense(&rows->arena, members, row);
	else
		encode_plain(&rows->arena, members, row);
}

/* Encodes a sorted list as chunks of equal size, so that an overfull chunk splits into halves.
 * `nr_changes` is the size of the whole change. */
static void encode_chunks(struct member_rows *rows, const struct prefix_list *list,
			  size_t nr_changes)
{
	size_t chunks_left = (list->nr + CHUNK_MEMBERS - 1) / CHUNK_MEMBERS;

	for (size_t at = 0; chunks_left > 0; chunks_left--) {
		const struct prefix_list members = {.items = &list->items[at],
						    .nr = (list->nr - at) / chunks_left};

		encode_chunk(rows, &members, nr_changes > PREFIX_LIST_SHORT);
		at += members.nr;
	}
}

void member_rows_encode(struct member_rows *rows, const struct packed_list *members)
{
	_cleanup_prefixes_ struct prefix_list list = packed_list_unpack(members);

	encode_chunks(rows, &list, list.nr);
}

/* ---- Writing --------------------------------------------------------------------------------- */

/* The transaction keeps an error until its commit. */
static void insert_rows(struct db *db, const char *group, const struct member_rows *rows)
{
	list_for_each (row, rows)
		db_run(db, "INSERT INTO members VALUES (?, ?, ?)", DB_TEXT(group),
		       DB_BLOB(&row->last, sizeof(row->last)), DB_BLOB(row->chunk, row->bytes));
}

/* Moves the chunk to which a key belongs out of the table: the first one that does not end before
 * the key, or else the group's last one. */
static int take_chunk(struct db *db, const char *group, struct member_key key,
		      struct prefix_list *chunk)
{
	_cleanup_query_ struct db_query query =
		db_query(db,
			 "DELETE FROM members WHERE name = ?1 AND last = coalesce("
			 " (SELECT min(last) FROM members WHERE name = ?1 AND last >= ?2),"
			 " (SELECT max(last) FROM members WHERE name = ?1)) RETURNING chunk",
			 DB_TEXT(group), DB_BLOB(&key, sizeof(key)));

	if (!db_next(&query))
		return query.error;
	return unpack_chunk(&query, group, chunk);
}

/* Returns how many of the changes belong to the chunk that was taken for the first of them. */
static size_t count_belonging(const struct prefix_list *chunk, const struct prefix_list *changes)
{
	size_t nr = 0;

	if (chunk->nr && prefix_list_seek(changes, &nr, &chunk->items[chunk->nr - 1]))
		nr++;
	if (nr == 0) /* all of them come after the group's last member */
		return changes->nr;
	return nr;
}

int saved_members_repeat(struct db *db, const char *group, const struct prefix_list *list, bool in)
{
	for (size_t at = 0; at < list->nr;) {
		struct prefix_list changes = {.items = &list->items[at], .nr = list->nr - at};
		_cleanup_prefixes_ struct prefix_list chunk = {};
		const int r = take_chunk(db, group, key_of(&changes.items[0]), &chunk);
		struct member_rows rows = {};

		if (r < 0)
			return r;
		changes.nr = count_belonging(&chunk, &changes);
		prefix_list_change(&chunk, &changes, in);
		encode_chunks(&rows, &chunk, list->nr);
		insert_rows(db, group, &rows);
		arena_free(&rows.arena);
		at += changes.nr;
	}
	return 0;
}

int saved_members_change(struct db *db, unsigned int mode, const char *group,
			 const struct prefix_list *list, bool in)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, mode, &transaction);

	if (r == 0)
		r = saved_members_repeat(db, group, list, in);
	if (r == 0 && !in && saved_reasons_exist(db, group))
		r = saved_reasons_set(db, group, list, NULL);
	if (r < 0)
		return r;
	state_db_count_change(db);
	return db_commit(&transaction);
}

int saved_members_put(struct db *db, const char *group, const struct member_rows *rows)
{
	const int r = db_run(db, "DELETE FROM members WHERE name = ?", DB_TEXT(group));

	if (r < 0)
		return r;
	insert_rows(db, group, rows);
	state_db_count_change(db);
	return 0;
}

int saved_members_replace(struct db *db, const struct group_members *members)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	db_run(db, "DELETE" ALL_CHUNKS);
	for (size_t i = 0; i < members->nr_groups; i++) {
		struct member_rows rows = {};

		member_rows_encode(&rows, &members->groups[i].list);
		insert_rows(db, members->groups[i].name, &rows);
		arena_free(&rows.arena);
	}
	state_db_count_change(db);
	return db_commit(&transaction);
}

bool saved_members_exist(struct db *db, const char *name)
{
	int64_t found;

	return db_get_int(db, &found, "SELECT 1 FROM members WHERE name = ?", DB_TEXT(name)) == 0;
}
