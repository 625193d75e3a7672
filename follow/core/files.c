// SPDX-License-Identifier: GPL-2.0
/* Keeps the texts of a platform's configuration files, and finds their changes by polling. */
#include <ctype.h>
#include <sys/stat.h>
#include <time.h>

#include "common/system/broker.h"
#include "common/base/clock.h"
#include "common/base/file.h"
#include "follow/core/files.h"
#include "libdfw/model/vports/vm.h"

#define MAX_SCANS 20
/* mtime may have a resolution of seconds, so files this recent are always reread */
#define FRESH_S 5

/* Debounces a change: returns true while a changed or deleted file should keep its old text. */
static bool holds_back(struct platform_files *files, struct platform_file *file)
{
	const uint64_t now = monotonic_ns();

	if (!file->held_until_ns)
		file->held_until_ns = now + files->debounce_ns;
	if (now >= file->held_until_ns)
		return false;
	file->stamp[0] = '\0';
	files->has_held_files = true;
	return true;
}

/* Sets *text, which is malloc'd, or NULL if the file is too long. Returns 0 or a negative errno. */
static int read_text(const char *path, const struct stat *status, char **text)
{
	_cleanup_close_ int fd = -1;
	size_t bytes;
	int r;

	if (!S_ISREG(status->st_mode)) {
		*text = must_have(strdup(""));
		return 0;
	}
	if (status->st_size > PLATFORM_FILE_BYTES)
		return 0;
	fd = broker_open(path, 0);
	if (fd < 0)
		return fd;
	r = file_read_stream(fd, PLATFORM_FILE_BYTES, text, &bytes);
	if (r == -EFBIG)
		return 0;
	if (r < 0)
		return r;
	/* A NUL would hide the rest of the text. */
	for (size_t i = 0; i < bytes; i++)
		if ((*text)[i] == '\0')
			(*text)[i] = '\1';
	return 0;
}

static struct platform_file *new_file(struct platform_files *files, const char *text)
{
	struct platform_file *file = counted_new(struct platform_file);

	if (text)
		file->text = arena_strdup(counted_arena(file), text);
	file->version = ++files->last_version;
	files->changed = true;
	return file;
}

struct scan {
	struct platform_files *files;
	struct platform_file_dict *found;
};

/* Enters a file into the scan's `found`. Returns 0 or fail(). */
static int scan_file(const char *path, const struct stat *status, void *data)
{
	const struct scan *scan = data;
	struct platform_files *files = scan->files;
	struct platform_file *file = dict_get(&files->by_path, path);
	_cleanup_counted_ struct platform_file *replacement = NULL;
	_cleanup_free_ char *text = NULL;
	char stamp[sizeof(file->stamp)];

	snprintf(stamp, sizeof(stamp), "%lld %llu %lld.%d", (long long)status->st_size,
		 (unsigned long long)status->st_ino, (long long)status->st_mtime,
		 (int)status->st_mtim.tv_nsec);
	if (!file || !streq(file->stamp, stamp)) {
		const int r = read_text(path, status, &text);

		if (r == -ENOENT)
			return 0;
		if (r < 0)
			return fail_errno(r, "%s", path);
		if (file && streq(file->text, text))
			file->held_until_ns = 0;
		else if (!file || !holds_back(files, file))
			file = replacement = new_file(files, text);
	}
	/* Virtual files of Proxmox VE's cluster file system, such as .members, have no mtime, so
	 * they are always reread. */
	if (status->st_mtime && time(NULL) - status->st_mtime > FRESH_S && !file->held_until_ns)
		strcpy(file->stamp, stamp);
	else
		file->stamp[0] = '\0';
	dict_put_counted(scan->found, path, file);
	return 0;
}

/* Moves the result of a scan, `found`, into the cache. Returns true if no file has appeared or
 * disappeared. */
static bool commit_scan(struct platform_files *files, struct platform_file_dict *found)
{
	_cleanup_dict_ struct platform_file_dict before = files->by_path;

	dict_for_each (file, &before)
		if (!dict_has(found, dict_key(file)) && holds_back(files, file))
			dict_put_counted(found, dict_key(file), file);
	files->by_path = *found;
	*found = (struct platform_file_dict){};
	return dict_same_keys(&before, &files->by_path);
}

int platform_files_scan(struct platform_files *files, const char *const *patterns)
{
	for (int scan = 0; scan < MAX_SCANS; scan++) {
		_cleanup_dict_ struct platform_file_dict found = {};

		files->has_held_files = false;
		for (size_t i = 0; patterns[i]; i++) {
			const int r =
				broker_list(patterns[i], scan_file, &(struct scan){files, &found});

			if (r < 0)
				return fail_errno(r, "cannot list %s", patterns[i]);
		}
		if (commit_scan(files, &found))
			return 0;
		files->changed = true;
	}
	return fail(-EINPROGRESS, "its files come and go all the time");
}

void platform_files_free(struct platform_files *files)
{
	dict_clear(&files->by_path);
}

unsigned long platform_file_version(const struct platform_file *file)
{
	if (!file)
		return 0;
	return file->version;
}

const char *guest_vm_name(struct arena *arena, const char *guest)
{
	char *name = arena_printf(arena, "%.63s", *guest ? guest : "_");

	for (char *letter = name; *letter; letter++)
		if (!isalnum((unsigned char)*letter) && !strchr(".-:", *letter))
			*letter = '_';
	return name;
}

const char *nic_vport_name(struct arena *arena, const char *machine, unsigned int nic)
{
	const char *name = vm_name_without_dots(arena, guest_vm_name(arena, machine));

	if (nic == 0)
		return name;
	return arena_printf(arena, "%.59s:%u", name, nic);
}
