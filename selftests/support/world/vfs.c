// SPDX-License-Identifier: GPL-2.0
/*
 * Lets the processes of the world share one copy of SQLite. This VFS is SQLite's own for Unix, with
 * its real locks and shared memory. selftests/support/kernel_sim/disk.c injects kills and disk
 * faults below it. What is added here: processes do not share SQLite's record of a file, waits take
 * simulated time, and the end of a process releases its files and memory.
 */
#include <malloc.h>
#include <sqlite3.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/stat.h>
#include <unistd.h>

#include "selftests/support/world/world.h"

#define OPEN_FILES_MAX 64

static sqlite3_vfs *unix_vfs;

/* ---- Memory ---------------------------------------------------------------------------------- */

struct block {
	LIST_ENTRY(block) link;
};

static thread_local LIST_HEAD(, block) blocks;

static struct block *block_of(void *memory)
{
	return (struct block *)memory - 1;
}

static void *remember(struct block *block)
{
	LIST_INSERT_HEAD(&blocks, block, link);
	return block + 1;
}

static void *allocate(int bytes)
{
	return remember(must(malloc(sizeof(struct block) + (size_t)bytes)));
}

static void *reallocate(void *memory, int bytes)
{
	struct block *block = block_of(memory);

	LIST_REMOVE(block, link);
	return remember(must(realloc(block, sizeof(*block) + (size_t)bytes)));
}

static void release(void *memory)
{
	struct block *block = block_of(memory);

	LIST_REMOVE(block, link);
	free(block);
}

static int size_of(void *memory)
{
	return (int)(malloc_usable_size(block_of(memory)) - sizeof(struct block));
}

static int round_up(int bytes)
{
	return (bytes + 7) & ~7;
}

static int start_allocator(void *data UNUSED)
{
	return SQLITE_OK;
}

/* ---- Files ----------------------------------------------------------------------------------- */

/* Only the main files of databases are listed, since only they have locks and shared memory. */
static thread_local sqlite3_file *open_files[OPEN_FILES_MAX];
static const sqlite3_io_methods *unix_methods;

static sqlite3_file **slot_of(const sqlite3_file *file)
{
	for (size_t i = 0; i < OPEN_FILES_MAX; i++)
		if (open_files[i] == file)
			return &open_files[i];
	world_fail("a process has too many open databases");
}

static int close_file(sqlite3_file *file)
{
	*slot_of(file) = NULL;
	return unix_methods->xClose(file);
}

static int open_file(sqlite3_vfs *vfs UNUSED, const char *path, sqlite3_file *file, int flags,
		     int *opened_flags)
{
	static sqlite3_io_methods methods;
	const int code = unix_vfs->xOpen(unix_vfs, path, file, flags, opened_flags);

	if (code != SQLITE_OK || !(flags & SQLITE_OPEN_MAIN_DB))
		return code;
	unix_methods = file->pMethods;
	methods = *unix_methods;
	methods.xClose = close_file;
	file->pMethods = &methods;
	*slot_of(NULL) = file;
	return SQLITE_OK;
}

/*
 * SQLite keeps one record of locks and descriptors for each device and inode, so each process sees
 * a device number of its own. Linux already tells their POSIX locks apart, because a lock belongs
 * to a table of descriptors.
 */
static int fstat_in_process(int fd, struct stat *file)
{
	const int r = fstat(fd, file);

	file->st_dev = (dev_t)self->pid;
	return r;
}

static int stat_in_process(const char *path, struct stat *file)
{
	const int r = stat(path, file);

	file->st_dev = (dev_t)self->pid;
	return r;
}

/* ---- Time and chance ------------------------------------------------------------------------- */

static int sleep_in_world(sqlite3_vfs *vfs UNUSED, int us)
{
	usleep((useconds_t)us);
	return us;
}

static int fixed_seed(sqlite3_vfs *vfs UNUSED, int bytes, char *seed)
{
	memset(seed, 0, (size_t)bytes);
	return bytes;
}

/* ---- Beginning and end ----------------------------------------------------------------------- */

void vfs_install(void)
{
	static const sqlite3_mem_methods allocator = {.xMalloc = allocate,
						      .xFree = release,
						      .xRealloc = reallocate,
						      .xSize = size_of,
						      .xRoundup = round_up,
						      .xInit = start_allocator};
	static sqlite3_vfs vfs;

	/* Processes take turns, and a killed one must not leave a mutex locked. */
	sqlite3_config(SQLITE_CONFIG_SINGLETHREAD);
	sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
	sqlite3_config(SQLITE_CONFIG_MALLOC, &allocator);
	unix_vfs = must(sqlite3_vfs_find("unix"));
	unix_vfs->xSetSystemCall(unix_vfs, "fstat", (sqlite3_syscall_ptr)fstat_in_process);
	unix_vfs->xSetSystemCall(unix_vfs, "stat", (sqlite3_syscall_ptr)stat_in_process);
	vfs = *unix_vfs;
	vfs.zName = "world";
	vfs.xOpen = open_file;
	vfs.xSleep = sleep_in_world;
	vfs.xRandomness = fixed_seed;
	sqlite3_vfs_register(&vfs, true);
}

void vfs_end_process(void)
{
	/* This writes nothing, so the files stay as the kill has left them. */
	for (size_t i = 0; i < OPEN_FILES_MAX; i++) {
		if (!open_files[i])
			continue;
		unix_methods->xShmUnmap(open_files[i], false);
		close_file(open_files[i]);
	}
	/* With this option, the cached pages of all connections are linked with each other. */
	if (sqlite3_compileoption_used("ENABLE_MEMORY_MANAGEMENT"))
		return;
	for (struct block *block = LIST_FIRST(&blocks), *next; block; block = next) {
		next = LIST_NEXT(block, link);
		free(block);
	}
	LIST_INIT(&blocks);
}
