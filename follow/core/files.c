// SPDX-License-Identifier: GPL-2.0
#include <ctype.h>
#include <glob.h>
#include <sys/stat.h>
#include <time.h>

#include "clock.h"
#include "file.h"
#include "files.h"

#define SCANS	20
#define FRESH_S 5 /* a file's time may count in seconds, so a fresh one is read again */

static int stops_glob(const char *path, int error)
{
	(void)path;
	return error != ENOENT && error != ENOTDIR;
}

/* Whether a file that has changed or gone keeps its old text for now. */
static bool is_held_back(const struct platform_files *old, const struct platform_files *now,
			 const char *path)
{
	const json_int_t time = (json_int_t)monotonic_ns();
	const json_int_t end = json_number(old->held, path) ?: time + (json_int_t)old->patience_ns;

	return time < end && json_object_set_new_nocheck(now->held, path, json_integer(end)) == 0;
}

/* Enters a file into `now`, from `old` if it is unchanged. Returns 0 or fail(). */
static int scan_platform_file(const struct platform_files *old, const struct platform_files *now,
			      const char *path)
{
	json_t *known = json_object_get(old->texts, path);
	_cleanup_json_ json_t *stamp = NULL, *text = NULL;
	_cleanup_free_ char *data = NULL;
	struct stat file;
	size_t bytes = 0;
	int r;

	if (stat(path, &file) < 0)
		return errno == ENOENT ? 0 : fail_errno(-errno, "%s", path);
	stamp = json_sprintf("%lld %llu %lld.%ld", (long long)file.st_size,
			     (unsigned long long)file.st_ino, (long long)file.st_mtime,
			     file.st_mtim.tv_nsec);
	if (!known || !json_equal(stamp, json_object_get(old->stamps, path))) {
		r = S_ISREG(file.st_mode) ? file_read(path, PLATFORM_FILE_BYTES, &data, &bytes) : 0;
		if (r < 0 && r != -EFBIG)
			return r == -ENOENT ? 0 : fail_errno(r, "%s", path);
		/* A NUL would hide the rest of the text. */
		for (size_t i = 0; data && i < bytes; i++)
			data[i] = (char)(data[i] ?: '\1');
		text = r < 0 ? json_null() : json_stringn_nocheck(data ?: "", bytes);
		if (!known || (!json_equal(text, known) && !is_held_back(old, now, path)))
			known = text;
	}
	/* The files that pmxcfs makes up, such as .members, have no time. */
	if (file.st_mtime && time(NULL) - file.st_mtime > FRESH_S &&
	    !json_object_get(now->held, path))
		json_object_set_nocheck(now->stamps, path, stamp);
	return json_object_set_nocheck(now->texts, path, known) < 0
		       ? fail_errno(-ENOMEM, "%s", path)
		       : 0;
}

/* Keeps the texts of files that have just gone. Returns whether any file has come or gone. */
static bool settle_paths(const struct platform_files *old, const struct platform_files *now)
{
	bool gone = false;
	const char *path;
	json_t *text;

	json_object_foreach (old->texts, path, text)
		if (!json_object_get(now->texts, path))
			gone |= !is_held_back(old, now, path) ||
				json_object_set_nocheck(now->texts, path, text) < 0;
	return gone || json_object_size(now->texts) != json_object_size(old->texts);
}

int platform_files_scan(struct platform_files *files, const char *const *patterns)
{
	for (int scan = 0; scan < SCANS; scan++) {
		_cleanup_(platform_files_free) struct platform_files now = {
			json_object(), json_object(), json_object(), files->patience_ns, false};
		const struct platform_files old = *files;
		int r = 0;

		for (size_t i = 0; patterns[i] && r == 0; i++) {
			glob_t found = {};

			r = glob(patterns[i], 0, stops_glob, &found);
			r = r && r != GLOB_NOMATCH ? fail(-EIO, "cannot list %s", patterns[i]) : 0;
			for (size_t k = 0; k < found.gl_pathc && r == 0; k++)
				r = scan_platform_file(files, &now, found.gl_pathv[k]);
			globfree(&found);
		}
		if (r < 0)
			return r;
		r = settle_paths(&old, &now);
		now.changed = old.changed || !json_equal(now.texts, old.texts);
		*files = now;
		now = old;
		if (!r)
			return 0;
	}
	return fail(-EINPROGRESS, "its files come and go all the time");
}

void platform_files_free(struct platform_files *files)
{
	json_decref(files->texts);
	json_decref(files->stamps);
	json_decref(files->held);
}

json_t *nic_vport_name(const char *machine, unsigned int nic)
{
	char name[64];

	snprintf(name, nic ? 60 : sizeof(name), "%s", *machine ? machine : "_");
	for (char *letter = name; *letter; letter++)
		if (!isalnum((unsigned char)*letter) && !strchr("-:", *letter))
			*letter = '_';
	return nic ? json_sprintf("%s:%u", name, nic) : json_string(name);
}

json_t *ascii_json(const char *text, size_t bytes)
{
	_cleanup_free_ char *copy = strndup(text, bytes);

	for (char *letter = copy; letter && *letter; letter++)
		if (!isprint((unsigned char)*letter))
			*letter = '?';
	return json_string(copy);
}
