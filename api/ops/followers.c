// SPDX-License-Identifier: GPL-2.0
/* The followers of platforms: their state. */
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "api/control/request.h"
#include "followers.h"
#include "instance.h"

#define HANGS_AFTER_S 60

/* Whether the follower runs. Sets *beat to its last sign of life, if there is one since boot. */
static bool follower_runs(const char *instance, const char *name, time_t *beat)
{
	char file[NAME_MAX + 32], path[PATH_MAX];
	_cleanup_close_ int fd = -1;
	struct stat lock;

	snprintf(file, sizeof(file), FOLLOWER_LOCK ".lock", name);
	fd = open(run_path(instance, file, path), O_RDONLY | O_CLOEXEC);
	if (fd < 0 || fstat(fd, &lock) < 0)
		return false;
	*beat = lock.st_mtime;
	return flock(fd, LOCK_SH | LOCK_NB) < 0 && time(NULL) - *beat < HANGS_AFTER_S;
}

/* Returns an element of "followers" for a follower's file. */
static json_t *follower_json(const char *instance, const char *path)
{
	_cleanup_json_ json_t *saved = json_load_file(path, 0, NULL);
	json_t *warnings = json_object_get(saved, "warnings");
	time_t since = json_number(saved, "behind_since"), beat;
	char name[NAME_MAX + 1];
	struct stat file;
	bool runs;

	snprintf(name, sizeof(name), "%.*s", (int)strcspn(basename(path), "."), basename(path));
	beat = stat(path, &file) == 0 ? file.st_mtime : 0;
	runs = follower_runs(instance, name, &beat);
	since = since ?: runs ? 0 : beat;
	return json_pack("{s:s, s:b, s:I, s:s?, s:b, s:I, s:I, s:I, s:o}", "name", name, "running",
			 runs, "lag_ms",
			 (json_int_t)(since && time(NULL) > since ? time(NULL) - since : 0) * 1000,
			 "why", json_text(saved, "why"), "away",
			 json_is_true(json_object_get(saved, "away")), "objects",
			 json_number(saved, "objects"), "vports", json_number(saved, "vports"),
			 "nr_warnings", json_number(saved, "nr_warnings"), "warnings",
			 json_is_array(warnings) ? json_incref(warnings) : json_array());
}

json_t *followers_read(const char *instance)
{
	json_t *list = json_array();
	char pattern[PATH_MAX];
	glob_t found = {};

	glob(state_path(instance, FOLLOWERS_FOLDER "/*.json", pattern), 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++)
		json_array_append_new(list, follower_json(instance, found.gl_pathv[i]));
	globfree(&found);
	return list;
}
