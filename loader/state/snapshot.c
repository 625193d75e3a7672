// SPDX-License-Identifier: GPL-2.0
/* Keeps dfwd's state files in memory, so that a policy can be reverted while the disk hangs. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "api/model/group_members.h"
#include "api/model/remote_file.h"
#include "api/model/state_file.h"
#include "file.h"
#include "snapshot.h"
#include "vports.h"

/* Every file but the policy whose content decides verdicts. */
static const char *const state_files[] = {
	VPORTS_FILE,
	REMOTE_VPORTS_FILE,
	REMOTE_VPORTS_JOURNAL,
	GROUP_MEMBERS_FILE,
};
_Static_assert(ARRAY_SIZE(state_files) < SNAPSHOT_FILES_MAX, "the policy needs a slot, too");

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

int snapshot_update(struct snapshot *snapshot, const struct instance *instance, uint32_t generation)
{
	const bool first = !snapshot->files[0].name[0];
	char policy[32];
	int result;

	update_config(snapshot, instance, first);
	snprintf(policy, sizeof(policy), "policy/%u.json", generation);
	result = update_file(&snapshot->files[0], instance, policy);
	for (size_t i = 0; i < ARRAY_SIZE(state_files); i++) {
		const int r = update_file(&snapshot->files[i + 1], instance, state_files[i]);

		if (r < 0)
			result = r;
	}
	return result;
}

int snapshot_write(const struct snapshot *snapshot, const char *directory)
{
	char path[PATH_MAX];
	int r = directory_remove(directory);

	snprintf(path, sizeof(path), "%s/policy", directory);
	if (r == 0)
		r = directory_make(path, 0700);
	for (size_t i = 0; i < SNAPSHOT_FILES_MAX && r == 0; i++) {
		const struct snapshot_file *file = &snapshot->files[i];

		snprintf(path, sizeof(path), "%s/%s", directory, file->name);
		if (file->data)
			r = file_replace(path, file->data, file->bytes);
	}
	return r;
}
