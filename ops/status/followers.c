// SPDX-License-Identifier: GPL-2.0
/* Reads the status of this host's followers. */
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "libdfw/control/request.h"
#include "common/base/file.h"
#include "ops/status/followers.h"
#include "ops/rpc/instance.h"
#include "ops/status/status_records.h"

#define HANGS_AFTER_S 60
#define REPORT_BYTES  (4 << 20)
/* A confined follower can put a symbolic link or a FIFO in the place of its files. */
#define UNTRUSTED_FILE (O_NOFOLLOW | O_NONBLOCK)

/* Whether the follower runs. Sets *beat to its last heartbeat, if there was one since boot. */
static bool follower_runs(const char *instance, const char *name, time_t *beat)
{
	char file[NAME_MAX + 32], path[PATH_MAX];
	_cleanup_close_ int fd = -1;
	struct stat lock;

	snprintf(file, sizeof(file), FOLLOWER_RUN_FOLDER "/" FOLLOWER_LOCK ".lock", name);
	fd = open(run_path(instance, file, path), O_RDONLY | O_CLOEXEC | UNTRUSTED_FILE);
	if (fd < 0 || fstat(fd, &lock) < 0)
		return false;
	*beat = lock.st_mtime;
	return flock(fd, LOCK_SH | LOCK_NB) < 0 && time(NULL) - *beat < HANGS_AFTER_S;
}

json_t *follower_load_report(const char *path)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;

	if (file_read_flags(path, UNTRUSTED_FILE, REPORT_BYTES, &text, &bytes) < 0)
		return NULL;
	return json_loadb(text, bytes, 0, NULL);
}

static json_t *load_setup(const char *instance, struct arena *arena, const char *name)
{
	const char *file = arena_printf(arena, FOLLOWER_SETUP_FILE, name);
	char path[PATH_MAX];

	return json_load_file(state_path(instance, file, path), 0, NULL);
}

bool follower_has_all_rules(const char *instance, struct arena *arena, const char *name)
{
	_cleanup_json_ json_t *setup = load_setup(instance, arena, name);
	const char *rules = json_text(json_object_get(setup, "settings"), "rules");

	return setup && (!rules || streq(rules, "all"));
}

/* Returns the Unix time at which the follower's setup is undone, or 0 if it is confirmed. */
static int64_t setup_deadline(const char *instance, struct arena *arena, const char *name)
{
	_cleanup_json_ json_t *setup = load_setup(instance, arena, name);

	return json_number(setup, "confirm_until");
}

/* Reads a follower's status file. A damaged file gives an empty report. */
static struct followed_platform read_platform(const char *instance, struct arena *arena,
					      const char *path)
{
	_cleanup_json_ json_t *saved = follower_load_report(path);
	time_t since = json_number(saved, "behind_since"), beat;
	const time_t now = time(NULL);
	struct followed_platform platform = {};
	char name[NAME_MAX + 1];
	struct stat file;

	snprintf(name, sizeof(name), "%.*s", (int)strcspn(basename(path), "."), basename(path));
	beat = stat(path, &file) == 0 ? file.st_mtime : 0;
	platform.name = arena_strdup(arena, name);
	platform.running = follower_runs(instance, name, &beat);
	if (!since && !platform.running)
		since = beat;
	if (since && now > since)
		platform.lag_ms = (now - since) * 1000;
	record_decode(platform_report, saved, arena, &platform.report);
	platform.report.confirm_until = setup_deadline(instance, arena, name);
	return platform;
}

struct followed_platform_list followers_read(const char *instance, struct arena *arena)
{
	struct followed_platform_list list = {};
	char pattern[PATH_MAX];
	glob_t found = {};

	glob(state_path(instance, FOLLOWERS_FOLDER "/*.json", pattern), 0, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++)
		*list_push(arena, &list) = read_platform(instance, arena, found.gl_pathv[i]);
	globfree(&found);
	return list;
}
