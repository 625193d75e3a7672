// SPDX-License-Identifier: GPL-2.0
/* Opens dfwsyncd's database, and stores the cluster log and the policy objects in it.
 *
 * Some disk space is held in reserve, so that urgent writes (DB_URGENT) succeed on a full disk. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "libdfw/model/state_format.h"
#include <sodium.h>

#include "libdfw/model/state_file.h"
#include "libdfw/store/blocks.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/disk.h"
#include "common/base/util.h"

#define CHECKPOINT_MS 1000

/* ---- Folders --------------------------------------------------------------------------------- */

/* Gives the folder and its files to the daemon's user. Another user may have written them. */
static int give_folder(const struct syncd *d, int dir_fd)
{
	DIR *dir = fdopendir(dup(dir_fd));
	struct dirent *entry;
	int r = 0;

	if (!dir)
		return -errno;
	/* dfwd is root without CAP_DAC_READ_SEARCH, and must see whether cluster.json exists. */
	if (fchown(dir_fd, d->uid, getgid()) < 0 || fchmod(dir_fd, 0710) < 0)
		r = -errno;
	while (r == 0 && (entry = readdir(dir))) {
		if (entry->d_name[0] != '.' &&
		    fchownat(dir_fd, entry->d_name, d->uid, d->gid, AT_SYMLINK_NOFOLLOW) < 0)
			r = -errno;
	}
	closedir(dir);
	return r;
}

static int make_disk_folder(const struct syncd *d, const char *name)
{
	_cleanup_close_ int fd = -1;
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/%s", d->state_dir, name);
	r = directory_make(path, 0700);
	if (r == 0) {
		fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
		r = fd < 0 ? -errno : give_folder(d, fd);
	}
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

/* Lets the daemon's user traverse the folder. Root's files in it are protected by their own modes.
 * Under systemd the mode is already right, and only our subfolder is writable. */
static int open_way(const char *path)
{
	struct stat stat;

	if (lstat(path, &stat) < 0)
		return fail_errno(-errno, "%s", path);
	if ((stat.st_mode & 0111) != 0111 && chmod(path, (stat.st_mode & 07777) | 0111) < 0)
		return fail_errno(-errno, "%s", path);
	return 0;
}

int disk_make(struct syncd *d)
{
	int r = directory_make(d->state_dir, 0711);

	if (r < 0)
		return fail_errno(r, "%s", d->state_dir);
	r = state_format_claim(d->state_dir);
	if (r == 0)
		r = open_way(CONTROL_STATE_DIR);
	if (r == 0)
		r = make_disk_folder(d, "cluster");
	if (r == 0)
		r = make_disk_folder(d, "sync");
	return r;
}

/* ---- The database ---------------------------------------------------------------------------- */

/* Begins a new database with those tables of a damaged one that are still readable. The other hosts
 * supply the rest. */
static int replace_damaged(struct disk *disk, const char *path)
{
	static const char *const tables[] = {"ledger", "log", "objects", "blocks"};
	_cleanup_db_ struct db *damaged = NULL;
	_cleanup_transaction_ struct db_transaction snapshot = {};
	int64_t nr_tables = 0;
	int r;

	/* Begin a read transaction first. It keeps the damaged files open, so they can still be
	 * read after db_set_aside() has renamed them. */
	if (db_open_readonly(path, &sync_db_format, &damaged) == 0 &&
	    db_begin(damaged, DB_READ, &snapshot) == 0)
		db_get_int(damaged, &nr_tables, "SELECT count(*) FROM sqlite_schema");
	r = db_set_aside(path);
	if (r < 0)
		return fail_errno(r, "cannot set %s aside", path);
	r = db_open(path, &sync_db_format, &disk->db);
	if (r < 0)
		return r;
	for (size_t i = 0; nr_tables > 0 && i < ARRAY_SIZE(tables); i++) {
		/* A nested transaction confines a read error to this table. */
		_cleanup_transaction_ struct db_transaction attempt = {};

		if (db_begin(damaged, DB_READ, &attempt) == 0)
			db_copy_table(disk->db, damaged, tables[i]);
	}
	failure_forget();
	log_error("%s is damaged: it is set aside, and refilled from other hosts", path);
	return 0;
}

int disk_open(struct syncd *d)
{
	struct disk *disk = &d->disk;
	char path[PATH_MAX];
	int r;

	snprintf(disk->dir, sizeof(disk->dir), "%s/sync", d->state_dir);
	snprintf(path, sizeof(path), "%s/" SYNC_DB_FILE, d->state_dir);
	if (sodium_init() < 0)
		return fail_errno(-EIO, "libsodium");
	r = db_open(path, &sync_db_format, &disk->db);
	if (r != -EBADMSG)
		return r;
	d->saved_registry.errors++;
	return replace_damaged(disk, path);
}

/* Syncs and checkpoints SQLite's write-ahead log when due. Both block on the disk, so they are
 * put off during a migration, when a paused VM may be waiting for this daemon. */
void disk_turn(struct syncd *d)
{
	struct disk *disk = &d->disk;
	const bool is_due = disk->unsynced || db_wants_checkpoint(disk->db);

	if (!is_due || d->loop.now_ms < disk->checkpoint_ms)
		return;
	disk->checkpoint_ms = d->loop.now_ms + CHECKPOINT_MS;
	if (ledger_has_move(disk->db))
		return;
	if (disk->unsynced)
		disk->unsynced = db_sync(disk->db) < 0;
	db_checkpoint(disk->db);
}

static void clear_object_cache(struct disk *disk)
{
	while (disk->nr_objects)
		free(disk->objects[--disk->nr_objects].bytes);
}

void disk_close(struct syncd *d)
{
	db_close(&d->disk.db);
	clear_object_cache(&d->disk);
}

int disk_next_incarnation(struct disk *disk, uint32_t *incarnation)
{
	const uint64_t previous = sync_db_number(disk->db, SYNC_INCARNATION);

	if (previous < INT32_MAX && previous > *incarnation)
		*incarnation = (uint32_t)previous;
	++*incarnation;
	return sync_db_set(disk->db, DB_URGENT, SYNC_INCARNATION, DB_INT(*incarnation));
}

void disk_forget(struct disk *disk)
{
	const uint64_t incarnation = sync_db_number(disk->db, SYNC_INCARNATION);
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(disk->db, DB_URGENT, &transaction);

	if (r == 0) {
		db_run(disk->db, "DELETE FROM ledger");
		db_run(disk->db, "DELETE FROM log");
		db_run(disk->db, "DELETE FROM objects");
		db_run(disk->db, "DELETE FROM blocks");
		db_run(disk->db, "DELETE FROM registry");
		db_run(disk->db, "DELETE FROM settings");
		sync_db_set(disk->db, DB_URGENT, SYNC_INCARNATION, DB_INT(incarnation));
		r = db_commit(&transaction);
	}
	if (r < 0)
		log_errno(r, "cannot remove the state of the cluster");
	clear_object_cache(disk);
}

/* ---- The cluster log ------------------------------------------------------------------------- */

int disk_log_each(struct disk *disk, void (*each)(void *data, const char *line, bool applied),
		  void *data)
{
	const int64_t last_applied = (int64_t)sync_db_number(disk->db, SYNC_LOG_APPLIED);
	_cleanup_query_ struct db_query query =
		db_query(disk->db, "SELECT id, line FROM log ORDER BY id");

	while (db_next(&query))
		each(data, db_text(&query, 1), db_int(&query, 0) <= last_applied);
	return query.error;
}

static void insert_lines(struct disk *disk, const struct string_list *lines)
{
	list_for_each (line, lines)
		db_run(disk->db, "INSERT INTO log (line) VALUES (?)", DB_TEXT(*line));
}

/* Returns the transaction flags for storing these log entries. All may use the reserved space. But
 * changes of group members, such as blocked addresses, can come in floods, so they must leave room
 * for a policy rollback. A substring search identifies them, since entries are compact JSON. */
static unsigned int mode_of_lines(const struct string_list *lines)
{
	list_for_each (line, lines)
		if (!strstr(*line, "\"kind\":\"members\""))
			return DB_URGENT;
	return DB_URGENT | DB_LEAVES_EIGHTH;
}

int disk_log_append(struct disk *disk, const struct string_list *lines)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(disk->db, mode_of_lines(lines), &transaction);

	if (r < 0)
		return r;
	insert_lines(disk, lines);
	return db_commit(&transaction);
}

int disk_log_replace(struct disk *disk, const struct string_list *lines)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(disk->db, DB_WRITE, &transaction);

	if (r < 0)
		return r;
	db_run(disk->db, "DELETE FROM log");
	insert_lines(disk, lines);
	disk_log_mark_applied(disk);
	return db_commit(&transaction);
}

int disk_log_mark_applied(struct disk *disk)
{
	int64_t last;
	int r = db_get_int(disk->db, &last, "SELECT max(id) FROM log");

	if (r < 0)
		return r;
	return sync_db_set(disk->db, DB_URGENT | DB_NO_SYNC, SYNC_LOG_APPLIED, DB_INT(last));
}

/* ---- Objects --------------------------------------------------------------------------------- */

struct digest object_digest(const void *bytes, size_t nr)
{
	struct digest digest;

	crypto_generichash(digest.bytes, sizeof(digest.bytes), bytes, nr, NULL, 0);
	return digest;
}

/* Copies the bytes. A full cache evicts the least recently used object. */
#define DISK_CACHE_BYTES   (4U << 20)
#define DISK_LARGE_OBJECTS 3 /* so many stay cached, whatever their size */

/* Whether an object must leave the cache before one of `nr` bytes enters it. */
static bool cache_is_full(const struct disk *disk, size_t nr)
{
	if (disk->nr_objects < DISK_LARGE_OBJECTS)
		return false;
	for (size_t i = 0; i < disk->nr_objects; i++)
		nr += disk->objects[i].nr;
	return disk->nr_objects == DISK_OBJECTS || nr > DISK_CACHE_BYTES;
}

static void cache_object(struct disk *disk, const struct digest *name, const void *bytes,
			 uint32_t nr)
{
	uint8_t *copy = memcpy(must_have(calloc(nr + 1U, 1)), bytes, nr);

	while (cache_is_full(disk, nr))
		free(disk->objects[--disk->nr_objects].bytes);
	memmove(disk->objects + 1, disk->objects, disk->nr_objects * sizeof(disk->objects[0]));
	disk->objects[0] = (struct disk_object){.name = *name, .bytes = copy, .nr = nr};
	disk->nr_objects++;
}

static const char remaining_objects[] = "SELECT blocks FROM objects";

static int delete_object(struct disk *disk, const struct digest *name)
{
	_cleanup_query_ struct db_query deletion =
		db_query(disk->db, "DELETE FROM objects WHERE name = ? RETURNING blocks",
			 DB_BLOB(name, sizeof(*name)));

	return blocks_delete(&deletion, remaining_objects);
}

/* Loads a policy object into the cache. A damaged one is deleted, so that it is fetched again. */
static int read_object(struct disk *disk, const struct digest *name)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_query_ struct db_query query =
		db_query(disk->db, "SELECT blocks FROM objects WHERE name = ?",
			 DB_BLOB(name, sizeof(*name)));
	_cleanup_arena_ struct arena arena = {};
	char text[DIGEST_TEXT_LEN];
	struct byte_span content;
	struct digest digest;

	if (!db_next(&query) || blocks_read(&query, 0, &arena, &content) < 0)
		return -ENOENT;
	digest = object_digest(content.data, content.bytes);
	if (digest_equal(&digest, name)) {
		cache_object(disk, name, content.data, (uint32_t)content.bytes);
		return 0;
	}
	log_error("policy object %s is damaged, and fetched again", digest_format(name, text));
	db_query_end(&query);
	if (db_begin(disk->db, DB_URGENT, &transaction) == 0 && delete_object(disk, name) == 0)
		db_commit(&transaction);
	return -EBADMSG;
}

const uint8_t *disk_object_get(struct disk *disk, const struct digest *name, uint32_t *nr)
{
	struct disk_object found;
	size_t i = 0;

	while (i < disk->nr_objects && !digest_equal(&disk->objects[i].name, name))
		i++;
	if (i == disk->nr_objects) {
		if (read_object(disk, name) < 0)
			return NULL;
		i = 0;
	}
	found = disk->objects[i];
	memmove(disk->objects + 1, disk->objects, i * sizeof(found));
	disk->objects[0] = found;
	*nr = found.nr;
	return found.bytes;
}

/* Policy objects kept on disk: one per generation that dfwd keeps, plus spares. A host that catches
 * up stores missed objects after the active one, which must not be evicted by them. */
#define OBJECTS_KEPT (POLICY_REVISIONS_KEPT + DISK_OBJECTS)

static int delete_old_objects(struct disk *disk)
{
	_cleanup_query_ struct db_query deletion =
		db_query(disk->db,
			 "DELETE FROM objects"
			 " WHERE id <= (SELECT id FROM objects ORDER BY id DESC LIMIT 1 OFFSET ?)"
			 " RETURNING blocks",
			 DB_INT(OBJECTS_KEPT));

	return blocks_delete(&deletion, remaining_objects);
}

/* An object may use the reserve of a full disk, since it may be a rollback, which has few new
 * blocks. A large one that has many must not use it up. */
static unsigned int mode_of_object(uint32_t bytes)
{
	constexpr uint32_t small_bytes = 512U << 10;

	if (bytes <= small_bytes)
		return DB_URGENT;
	return DB_URGENT | DB_LEAVES_HALF;
}

int disk_object_put(struct disk *disk, const struct digest *name, const uint8_t *bytes, uint32_t nr)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const struct digest digest = object_digest(bytes, nr);
	_cleanup_arena_ struct arena arena = {};
	struct byte_span list;
	int r;

	if (!digest_equal(&digest, name))
		return -EBADMSG;
	r = db_begin(disk->db, mode_of_object(nr), &transaction);
	if (r < 0)
		return r;
	delete_object(disk, name);
	list = blocks_write(disk->db, &arena, (struct byte_span){bytes, nr});
	db_run(disk->db, "INSERT INTO objects (name, blocks) VALUES (?, ?)",
	       DB_BLOB(name, sizeof(*name)), DB_BLOB(list.data, list.bytes));
	delete_old_objects(disk);
	r = db_commit(&transaction);
	if (r < 0)
		return r;
	cache_object(disk, name, bytes, nr);
	return 0;
}
