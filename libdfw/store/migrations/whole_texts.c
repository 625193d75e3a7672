// SPDX-License-Identifier: GPL-2.0
/* Cuts the saved policies of releases up to 0.9 into blocks. Each row is deleted before the next is
 * converted, so the database does not grow meanwhile. */
#include "libdfw/store/blocks.h"
#include "libdfw/store/migrations/migrations.h"
#include "libdfw/store/policies.h"
#include "common/base/log.h"

/* Calls `convert` for each row that the query `lowest_id` finds, until it has deleted all. */
static int convert_rows(struct db *db, const char *lowest_id,
			int (*convert)(struct db *db, int64_t id))
{
	int64_t id;
	int r;

	while ((r = db_get_int(db, &id, lowest_id)) == 0) {
		r = convert(db, id);
		if (r < 0)
			return r;
	}
	return r == -ENOENT ? 0 : r;
}

/* Damaged texts are left out. Their generations could not be read before, either. */
static int convert_policy_texts(struct db *db, int64_t id)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT files FROM policy_texts WHERE id = ?", DB_INT(id));
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *json = nullptr;
	struct bundle_file_list files;

	if (db_next(&query))
		json = json_loads(db_text(&query, 0), 0, nullptr);
	db_query_end(&query);
	db_run(db, "DELETE FROM policy_texts WHERE id = ?", DB_INT(id));
	if (!json || record_decode(bundle_file_list, json, &arena, &files) < 0) {
		failure_forget();
		files = (struct bundle_file_list){};
	}
	return saved_files_write(db, id, &files);
}

int migrate_texts_to_blocks(struct db *db)
{
	const int r = convert_rows(db, "SELECT id FROM policy_texts ORDER BY id LIMIT 1",
				   convert_policy_texts);

	if (r < 0)
		return r;
	return db_run(db, "DROP TABLE policy_texts");
}

static int convert_object(struct db *db, int64_t id)
{
	_cleanup_query_ struct db_query query =
		db_query(db, "SELECT content FROM whole_objects WHERE id = ?", DB_INT(id));
	_cleanup_arena_ struct arena arena = {};
	struct byte_span content, list;

	db_next(&query);
	content.data = db_blob(&query, 0, &content.bytes);
	list = blocks_write(db, &arena, content);
	db_query_end(&query);
	db_run(db, "INSERT INTO objects SELECT id, name, ? FROM whole_objects WHERE id = ?",
	       DB_BLOB(list.data, list.bytes), DB_INT(id));
	return db_run(db, "DELETE FROM whole_objects WHERE id = ?", DB_INT(id));
}

int migrate_objects_to_blocks(struct db *db)
{
	const int r = convert_rows(db, "SELECT id FROM whole_objects ORDER BY id LIMIT 1",
				   convert_object);

	if (r < 0)
		return r;
	return db_run(db, "DROP TABLE whole_objects");
}
