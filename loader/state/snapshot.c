// SPDX-License-Identifier: GPL-2.0
/* Keeps dfwd's state in memory, so that a policy can be reverted while the disk hangs. */
#include "libdfw/store/state_db.h"
#include "loader/state/snapshot.h"

static bool is_unchanged(const struct stat *before, const struct stat *now)
{
	return before->st_ino == now->st_ino && before->st_size == now->st_size &&
	       before->st_ctim.tv_sec == now->st_ctim.tv_sec &&
	       before->st_ctim.tv_nsec == now->st_ctim.tv_nsec;
}

static void update_config(struct snapshot *snapshot, const struct instance *instance, bool first)
{
	struct stat now = {};
	struct config config;

	stat(instance->config_path, &now);
	if (!first && is_unchanged(&snapshot->config_stat, &now))
		return;
	snapshot->config_stat = now;
	if (config_read(instance->config_path, instance->config_wanted, &config) < 0)
		return;
	config_free(&snapshot->config);
	snapshot->config = config;
}

/* ---- The database ---------------------------------------------------------------------------- */

#define COPY_TIMEOUT_S	    1
#define LAST_COPY_TIMEOUT_S 5

static void *copy_if_changed(void *data)
{
	struct snapshot_copier *copier = data;
	int64_t version;

	if (!copier->source && state_db_read_at(copier->directory, &copier->source) < 0)
		return NULL;
	if (db_get_int(copier->source, &version, "PRAGMA data_version") < 0)
		return NULL;
	if (version != copier->data_version && db_backup(copier->source, &copier->copy) == 0)
		copier->data_version = version;
	return NULL;
}

/* Copies the database without taking SQLite's locks, since a dfwd that hangs in a write may hold
 * one that keeps all ordinary readers out. */
static void *copy_unlocked(void *data)
{
	struct snapshot_copier *copier = data;
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/" STATE_DB_FILE, copier->directory);
	if (db_open_unlocked(path, &state_db_format, &copier->source) == 0)
		db_backup(copier->source, &copier->copy);
	return NULL;
}

/* The caller forks afterwards, so this leaves neither a thread nor an open file behind. */
static int make_first_copy(struct snapshot *snapshot, const struct instance *instance)
{
	_cleanup_db_ struct db *source = NULL;
	int r = state_db_read_at(instance->state_dir, &source);

	if (r < 0)
		return r;
	snapshot->copier.directory = instance->state_dir;
	return db_backup(source, &snapshot->db);
}

/* Refreshes the copy of the database. After a timeout the thread goes on, and a later call collects
 * its result. */
static void update_copy(struct snapshot *snapshot, struct snapshot_copier *copier,
			void *(*copy)(void *), int timeout_s)
{
	struct timespec deadline;

	if (!copier->running && pthread_create(&copier->thread, NULL, copy, copier) != 0)
		return;
	clock_gettime(CLOCK_MONOTONIC, &deadline);
	deadline.tv_sec += timeout_s;
	copier->running =
		pthread_clockjoin_np(copier->thread, NULL, CLOCK_MONOTONIC, &deadline) != 0;
	if (copier->running || !copier->copy)
		return;
	db_close(&snapshot->db);
	snapshot->db = TAKE_PTR(copier->copy);
}

static void close_copier(struct snapshot_copier *copier)
{
	if (copier->running)
		pthread_join(copier->thread, NULL);
	copier->running = false;
	db_close(&copier->source);
	db_close(&copier->copy);
}

void snapshot_close(struct snapshot *snapshot)
{
	close_copier(&snapshot->copier);
	close_copier(&snapshot->last_copier);
	db_close(&snapshot->db);
}

int snapshot_update(struct snapshot *snapshot, const struct instance *instance)
{
	const bool first = !snapshot->db;

	update_config(snapshot, instance, first);
	if (first)
		return make_first_copy(snapshot, instance);
	update_copy(snapshot, &snapshot->copier, copy_if_changed, COPY_TIMEOUT_S);
	return 0;
}

void snapshot_finish(struct snapshot *snapshot, const struct instance *instance)
{
	update_config(snapshot, instance, false);
	snapshot->last_copier.directory = instance->state_dir;
	update_copy(snapshot, &snapshot->last_copier, copy_unlocked, LAST_COPY_TIMEOUT_S);
}
