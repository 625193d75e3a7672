// SPDX-License-Identifier: GPL-2.0
/* The wrapper of SQLite: transactions against a plain twin, and faults of the disk. */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>

#include "selftests/support/check.h"
#include "common/system/db.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "selftests/support/classifier/random.h"

#define PATH	   "live/test.db"
#define AFTER_LOSS "synced/test.db"
#define KEYS	   8

static struct db_format format = {
	.name = "test database",
	.application_id = 1,
	.first_version = 1,
	.schema = "CREATE TABLE items (key INTEGER PRIMARY KEY, value NOT NULL)",
	.reserve_bytes = 1 << 20,
};
static struct db *db;

/* ---- A disk that fails, fills up, and remembers what was synced ------------------------------ */

static bool disk_fails, disk_is_full, disk_is_small;
static int nr_syncs;

/* Copies a file of live/ to synced/, which therefore has what a power failure would leave. */
int fdatasync(int fd)
{
	char link[32], path[PATH_MAX] = "", copy[PATH_MAX];
	_cleanup_free_ char *data = NULL;
	_cleanup_close_ int to = -1;
	struct stat file;

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	if (readlink(link, path, sizeof(path) - 1) < 0 || fstat(fd, &file) < 0)
		return -1;
	if (!strstr(path, PATH) || strstr(path, ".new"))
		return 0;
	nr_syncs++;
	snprintf(copy, sizeof(copy), "synced%s", strrchr(path, '/'));
	to = open(copy, O_WRONLY | O_CREAT | O_TRUNC, 0600);
	data = must_have(malloc((size_t)file.st_size + 1));
	if (pread(fd, data, (size_t)file.st_size, 0) != file.st_size)
		return -1;
	return write_all(to, data, (size_t)file.st_size);
}

int fsync(int fd)
{
	return fdatasync(fd);
}

ssize_t pwrite64(int fd, const void *data, size_t bytes, off64_t at)
{
	struct stat file = {};

	fstat(fd, &file);
	if (disk_fails || (disk_is_full && at + (off64_t)bytes > file.st_blocks * 512)) {
		errno = disk_fails ? EIO : ENOSPC;
		return -1;
	}
	return syscall(SYS_pwrite64, fd, data, bytes, at);
}

int statfs(const char *path, struct statfs *fs)
{
	const int r = (int)syscall(SYS_statfs, path, fs);

	if (disk_is_small)
		fs->f_bavail = (fsblkcnt_t)((1 << 20) / fs->f_bsize);
	if (disk_is_full)
		fs->f_bavail = 0;
	return r;
}

/* The owner of the folder replaces this file by a link, just after it has been checked. */
int lstat(const char *path, struct stat *file)
{
	const int r = fstatat(AT_FDCWD, path, file, AT_SYMLINK_NOFOLLOW);

	if (streq(path, "swapped.db") && (unlink(path) < 0 || symlink("hung.db", path) < 0))
		return -1;
	return r;
}

/* ---- A writer that is slow to update the index of the write-ahead log ------------------------ */

#define INDEX_IN_USE_LOCK 128 /* the byte that SQLite locks while it has the index open */

static int index_fd = -1;
static char index_header[48];

/* The update ends when a reader waits for it. */
int usleep(useconds_t microseconds)
{
	(void)microseconds;
	if (pwrite(index_fd, index_header, sizeof(index_header), 0) < 0)
		return -1;
	return 0;
}

static bool begin_index_update(void)
{
	const struct flock lock = {.l_type = F_RDLCK, .l_start = INDEX_IN_USE_LOCK, .l_len = 1};

	return fcntl(index_fd, F_OFD_SETLK, &lock) == 0 &&
	       pread(index_fd, index_header, sizeof(index_header), 0) > 0 &&
	       pwrite(index_fd, "half", 4, 8) > 0;
}

/* ---- Tests ----------------------------------------------------------------------------------- */

struct twin {
	int64_t values[KEYS];
};

static int put(uint32_t key, int64_t value)
{
	return db_run(db, "REPLACE INTO items VALUES (?, ?)", DB_INT(key), DB_INT(value));
}

static int put_blob(unsigned int mode, size_t bytes)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r = db_begin(db, mode, &transaction);

	if (r < 0)
		return r;
	db_run(db, "REPLACE INTO items VALUES (99, randomblob(?))", DB_INT(bytes));
	return db_commit(&transaction);
}

static bool has(const char *path, const struct twin *twin)
{
	_cleanup_db_ struct db *reader = NULL;
	struct twin found = {};

	if (db_open_readonly(path, &format, &reader) < 0)
		return false;
	for (int key = 0; key < KEYS; key++)
		db_get_int(reader, &found.values[key], "SELECT value FROM items WHERE key = ?",
			   DB_INT(key));
	return memcmp(&found, twin, sizeof(found)) == 0;
}

static void random_transaction(struct twin *twin, int depth)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct twin changed = *twin;

	if (!CHECK(db_begin(db, DB_WRITE, &transaction) == 0))
		return;
	for (uint32_t steps = below(4); steps > 0; steps--) {
		const uint32_t key = below(KEYS);

		changed.values[key] = below(1000);
		CHECK(put(key, changed.values[key]) == 0);
		if (depth < 3 && one_in(3))
			random_transaction(&changed, depth + 1);
	}
	if (one_in(6)) {
		db_run(db, "INSERT INTO items VALUES (50, ?)", DB_TEXT(NULL));
		CHECK(put(0, 1) == -EEXIST && db_commit(&transaction) == -EEXIST);
	} else if (!one_in(6)) {
		CHECK(db_commit(&transaction) == 0);
		*twin = changed;
	}
}

static void test_transactions(struct twin *twin)
{
	TEST("readers see exactly what is committed, also after a power failure")
	{
		for (int i = 0; i < (check_quickly() ? 60 : 300) && check_state.ok; i++) {
			random_transaction(twin, 0);
			CHECK(has(PATH, twin) && has(AFTER_LOSS, twin));
		}
	}
	TEST("after an I/O error in a nested transaction, no later statement commits")
	{
		struct db_transaction outer = {};

		CHECK(db_begin(db, DB_WRITE, &outer) == 0 && put(0, -1) == 0);
		disk_fails = true;
		CHECK(put_blob(DB_WRITE, 4 << 20) == -EIO);
		disk_fails = false;
		CHECK(put(1, -1) == -EIO && db_commit(&outer) == -EIO && has(PATH, twin));
	}
	TEST("a commit takes one sync, or none on request")
	{
		db_close(&db);
		CHECK(db_open(PATH, &format, &db) == 0 && put_blob(DB_WRITE, 8) == 0);
		nr_syncs = 0;
		CHECK(put_blob(DB_NO_SYNC, 8) == 0 && nr_syncs == 0);
		CHECK(put(99, 1) == 0 && nr_syncs == 1);
		CHECK(db_sync(db) == 0 && nr_syncs == 2);
	}
	TEST("with deferred checkpoints, no commit takes a second sync, and the log stays short")
	{
		struct stat wal;

		format.defers_checkpoints = true;
		for (int i = 0; i < 300 && check_state.ok; i++) {
			nr_syncs = 0;
			CHECK(put_blob(DB_WRITE, 8) == 0 && nr_syncs == 1);
			db_checkpoint(db);
		}
		CHECK(stat(PATH "-wal", &wal) == 0 && wal.st_size < 600 << 10);
	}
	TEST("a disk that is nearly full gets a smaller reserve, which grows when there is space")
	{
		disk_is_small = true;
		db_close(&db);
		CHECK(db_open(PATH, &format, &db) == 0);
		disk_is_full = true;
		CHECK(put_blob(DB_URGENT, 100 << 10) == 0);
		CHECK(put_blob(DB_URGENT, 900 << 10) == -ENOSPC);
		disk_is_small = disk_is_full = false;
		CHECK(put_blob(DB_WRITE, 8) == 0);
	}
	TEST("a full disk admits urgent transactions, as far as the reserve goes")
	{
		disk_is_full = true;
		CHECK(put(0, -1) == -ENOSPC && put_blob(DB_WRITE, 8) == -ENOSPC);
		CHECK(put_blob(DB_URGENT, 900 << 10) == 0);
		CHECK(put_blob(DB_URGENT, 4 << 20) == -ENOSPC && has(PATH, twin));
		disk_is_full = false;
		CHECK(put_blob(DB_WRITE, 8) == 0);
	}
}

static void test_index(const struct twin *twin)
{
	TEST("a writer restarts on a full disk, where freed blocks do not come back")
	{
		CHECK(put_blob(DB_WRITE, 8) == 0);
		disk_is_full = true;
		db_close(&db);
		CHECK(db_open(PATH, &format, &db) == 0 && put_blob(DB_URGENT, 8) == 0);
		CHECK(has(PATH, twin));
		disk_is_full = false;
		db_close(&db);
		CHECK(db_open(PATH, &format, &db) == 0);
	}
	TEST("a reader waits until the writer has updated the index")
	{
		int64_t nr;

		db_close(&db);
		index_fd = open(PATH "-shm", O_RDWR | O_CLOEXEC);
		if (CHECK(begin_index_update() && db_open_readonly(PATH, &format, &db) == 0)) {
			CHECK(begin_index_update());
			CHECK(db_get_int(db, &nr, "SELECT count(*) FROM items") == 0 && nr > 0);
		}
		db_close(&db);
		cleanup_close(&index_fd);
		CHECK(db_open(PATH, &format, &db) == 0);
	}
}

static void test_files(const struct twin *twin)
{
	_cleanup_arena_ struct arena arena = {};

	TEST("records come back as they were stored, and a malformed one is an error")
	{
		const char *const word = "one";
		const char *stored = NULL;

		CHECK(db_run(db, "REPLACE INTO items VALUES (99, ?)", DB_RECORD(string, &word)) ==
		      0);
		CHECK(db_get_record(db, string, &arena, &stored,
				    "SELECT value FROM items WHERE key = 99") == 0);
		CHECK(streq(stored, word));
		CHECK(db_get_record(db, string, &arena, &stored, "SELECT 7") == -EBADMSG);
	}
	TEST("a backup restores the content")
	{
		_cleanup_db_ struct db *copy = NULL, *loaded = NULL;
		_cleanup_free_ char *image = NULL;
		size_t bytes = 0;

		CHECK(db_backup(db, &copy) == 0 && db_to_image(copy, &image, &bytes) == 0);
		CHECK(file_replace("half.db", image, bytes / 2) == 0);
		CHECK(db_open("half.db", &format, &loaded) == -EBADMSG);
		CHECK(file_replace("backup.db", image, bytes) == 0);
		CHECK(db_open("backup.db", &format, &loaded) == 0);
		CHECK(put(0, -1) == 0 && db_restore(db, loaded) == 0 && has(PATH, twin));
		CHECK(put(0, -1) == 0 && db_copy_table(db, loaded, "items") == 0 &&
		      has(PATH, twin));
	}
	TEST("a foreign, newer or damaged file is refused by name")
	{
		struct db_format foreign = format, older = format;
		struct stat file;

		foreign.application_id++;
		older.first_version--;
		db_close(&db);
		CHECK(has(PATH, twin) && stat(PATH, &file) == 0 && (file.st_mode & 0777) == 0600);
		CHECK(db_open(PATH, &foreign, &db) == -EPROTO);
		CHECK(db_open_readonly(PATH, &older, &db) == -EPROTO);
		CHECK(truncate(PATH, 4096) == 0 && truncate(PATH, file.st_size) == 0);
		CHECK(db_open(PATH, &format, &db) == -EBADMSG);
		CHECK(truncate(PATH, 0) == 0 && db_open(PATH, &format, &db) == -EBADMSG);
		CHECK(strstr(failure_text(-EBADMSG), PATH ": the test database is damaged"));
		CHECK(db_set_aside(PATH) == 0 && db_open_readonly(PATH, &format, &db) == -ENOENT);
	}
}

static void test_hung_writer(void)
{
	TEST("the latest commit can be copied while a hung writer holds all locks")
	{
		/* SQLite's locks are these bytes of the index of the write-ahead log. */
		struct flock all = {.l_type = F_WRLCK, .l_start = 120, .l_len = 8};
		_cleanup_db_ struct db *writer = NULL, *reader = NULL, *copy = NULL;
		_cleanup_close_ int index = -1;
		int64_t value = 0;

		if (!CHECK(db_open("hung.db", &format, &writer) == 0))
			continue;
		CHECK(db_run_as(writer, DB_WRITE, "INSERT INTO items VALUES (1, 7)") >= 0);
		index = open("hung.db-shm", O_RDWR);
		CHECK(fcntl(index, F_OFD_SETLK, &all) == 0);
		CHECK(db_open_unlocked("hung.db", &format, &reader) == 0 &&
		      db_backup(reader, &copy) == 0 &&
		      db_get_int(copy, &value, "SELECT value FROM items") == 0);
		CHECK(value == 7);
	}
}

static void test_links(void)
{
	TEST("the folder of a database may be a symbolic link, but the file may not")
	{
		_cleanup_db_ struct db *reader = NULL, *misled = NULL;

		CHECK(symlink(".", "here") == 0 && link("hung.db", "swapped.db") == 0);
		CHECK(db_open_readonly("swapped.db", &format, &misled) == -EBADMSG);
		CHECK(db_open_readonly("here/hung.db", &format, &reader) == 0);
	}
}

/* Adds rows of a page each until one is refused, and returns their number. */
static int fill_reserve(struct db *writer, unsigned int mode)
{
	int nr = 0;

	while (nr < 1000 &&
	       db_run_as(writer, mode, "INSERT INTO items (value) VALUES (zeroblob(3000))") == 0)
		nr++;
	return nr;
}

static void test_reserve(void)
{
	TEST("floods on a full disk leave space for what is more urgent, and the log is reused")
	{
		_cleanup_db_ struct db *writer = NULL;

		format.defers_checkpoints = false;
		if (!CHECK(db_open("flooded.db", &format, &writer) == 0))
			continue;
		disk_is_full = true;
		CHECK(fill_reserve(writer, DB_URGENT | DB_LEAVES_HALF) > 100);
		CHECK(fill_reserve(writer, DB_URGENT | DB_LEAVES_EIGHTH) > 80);
		for (int i = 0; i < 1000 && check_state.ok; i++)
			CHECK(db_run_as(writer, DB_URGENT,
					"INSERT INTO items (value) VALUES (1)") == 0);
		disk_is_full = false;
		CHECK(fill_reserve(writer, DB_URGENT | DB_LEAVES_HALF) == 1000);
	}
}

int main(void)
{
	char folder[] = "/dev/shm/dfw-db.XXXXXX"; /* not every file system can reserve space */
	struct twin twin = {};

	log_set_level(LOG_CRIT);
	if (!mkdtemp(folder) || chdir(folder) < 0 || mkdir("live", 0700) < 0 ||
	    mkdir("synced", 0700) < 0 || db_open(AFTER_LOSS, &format, &db) < 0)
		return EXIT_FAILURE;
	db_close(&db);
	if (db_open(PATH, &format, &db) < 0)
		return EXIT_FAILURE;
	test_transactions(&twin);
	test_hung_writer();
	test_links();
	test_reserve();
	test_index(&twin);
	test_files(&twin);
	db_close(&db);
	directory_remove(folder);
	return check_done();
}
