// SPDX-License-Identifier: GPL-2.0
/* Keeps dfwd's state files in memory, so that a policy can be reverted while the disk hangs. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "api/store/state_db.h"
#include "api/model/remote_file.h"
#include "api/model/state_file.h"
#include "file.h"
#include "snapshot.h"
#include "vports.h"

/* Every file whose content decides verdicts. */
static const char *const state_files[] = {
	VPORTS_FILE,
	REMOTE_VPORTS_FILE,
	REMOTE_VPORTS_JOURNAL,
};
_Static_assert(ARRAY_SIZE(state_files) < SNAPSHOT_FILES_MAX, "each file needs a slot");

static bool is_unchanged(const struct stat *before, const struct stat *now)
{
	return before->st_ino == now->st_ino && before->st_size == now->st_size &&
	       before->st_ctim.tv_sec == now->st_ctim.tv_sec &&
	       before->st_ctim.tv_nsec == now->st_ctim.tv_nsec;
}

static int update_file(struct snapshot_file *file, const struct instance *instance,
		       const char *name)
{
	char path[PATH_MAX], *data;
	struct stat now;
	int r;

	snprintf(file->name, sizeof(file->name), "%s", name);
	if (stat(state_dir_path(instance, name, path), &now) < 0) {
		if (errno != ENOENT)
			return -errno;
		free(TAKE_PTR(file->data));
		return 0;
	}
	if (file->data && is_unchanged(&file->stat, &now))
		return 0;
	r = file_read_flags(path, O_NOATIME, SIZE_MAX, &data, &file->bytes);
	if (r == -EPERM) /* only the file's owner may use O_NOATIME */
		r = file_read(path, SIZE_MAX, &data, &file->bytes);
	if (r < 0)
		return r;
	free(file->data);
	file->data = data;
	file->stat = now;
	return 0;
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

#define COPY_TIMEOUT_S 1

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

/* A copy that does not end in time goes on, and a later call takes it. */
static void update_copy(struct snapshot *snapshot)
{
	struct snapshot_copier *copier = &snapshot->copier;
	struct timespec deadline;

	if (!copier->running && pthread_create(&copier->thread, NULL, copy_if_changed, copier) != 0)
		return;
	clock_gettime(CLOCK_MONOTONIC, &deadline);
	deadline.tv_sec += COPY_TIMEOUT_S;
	copier->running =
		pthread_clockjoin_np(copier->thread, NULL, CLOCK_MONOTONIC, &deadline) != 0;
	if (copier->running || !copier->copy)
		return;
	db_close(&snapshot->db);
	snapshot->db = TAKE_PTR(copier->copy);
}

void snapshot_close(struct snapshot *snapshot)
{
	struct snapshot_copier *copier = &snapshot->copier;

	if (copier->running)
		pthread_join(copier->thread, NULL);
	copier->running = false;
	db_close(&copier->source);
	db_close(&copier->copy);
	db_close(&snapshot->db);
}

int snapshot_update(struct snapshot *snapshot, const struct instance *instance)
{
	const bool first = !snapshot->files[0].name[0];
	int result = 0;

	update_config(snapshot, instance, first);
	if (first) {
		result = make_first_copy(snapshot, instance);
		if (result < 0)
			return result;
	} else {
		update_copy(snapshot);
	}
	for (size_t i = 0; i < ARRAY_SIZE(state_files); i++) {
		const int r = update_file(&snapshot->files[i], instance, state_files[i]);

		if (r < 0)
			result = r;
	}
	return result;
}

int snapshot_write(const struct snapshot *snapshot, const char *directory)
{
	char path[PATH_MAX];
	int r = directory_remove(directory);

	if (r == 0)
		r = directory_make(directory, 0700);
	for (size_t i = 0; i < SNAPSHOT_FILES_MAX && r == 0; i++) {
		const struct snapshot_file *file = &snapshot->files[i];

		snprintf(path, sizeof(path), "%s/%s", directory, file->name);
		if (file->data)
			r = file_replace(path, file->data, file->bytes);
	}
	return r;
}
