// SPDX-License-Identifier: GPL-2.0
/* The followers of platforms: their state, and the operation that writes their tiers. */
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "api/control/request.h"
#include "api/model/followed_files.h"
#include "api/model/valid_names.h"
#include "followers.h"
#include "history.h"
#include "instance.h"
#include "policy.h"

#define HANGS_AFTER_S 60

/* ---- State ----------------------------------------------------------------------------------- */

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
	json_t *complaints = json_object_get(saved, "complaints");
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
			 "nr_complaints", json_number(saved, "nr_complaints"), "complaints",
			 json_is_array(complaints) ? json_incref(complaints) : json_array());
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

/* ---- policy-follow --------------------------------------------------------------------------- */

/* Gives a follower's file of `files` another text. Returns 0 or -1. */
static int set_followed(json_t *files, const char *follower, const char *suffix, json_t *text)
{
	_cleanup_json_ json_t *name = json_pack("s++", FOLLOWED_FOLDER, follower, suffix);
	json_t *file = json_pack("{s:O, s:O}", "name", name, "text", text);
	size_t i = 0;

	while (i < json_array_size(files) &&
	       !json_equal(json_object_get(json_array_get(files, i), "name"), name))
		i++;
	return i < json_array_size(files) ? json_array_set_new(files, i, file)
					  : json_array_append_new(files, file);
}

/* Replaces a follower's two files in the active policy, unless that has changed meanwhile. */
static int write_followed(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	const char *name = json_text(arguments, "name");
	_cleanup_json_ json_t *base = NULL, *next = NULL, *bundle = NULL;
	int r = history_base(context->instance, &base);
	char cause[80];

	if (r < 0 || (r = policy_check_settled(arguments, base)) < 0)
		return r;
	if (!instance_name_valid(name))
		return fail(-EINVAL, "name: no follower can have it");
	if (json_number(base, "generation") != json_number(arguments, "base"))
		return fail(-ESTALE, "the policy has changed meanwhile");
	next = json_pack("{s:o}", "files", json_copy(json_object_get(bundle_meant(base), "files")));
	if (set_followed(json_object_get(next, "files"), name, "",
			 json_object_get(arguments, "text")) < 0 ||
	    set_followed(json_object_get(next, "files"), name, FOLLOWED_LAST,
			 json_object_get(arguments, "last_text")) < 0 ||
	    !(bundle = bundle_with_followed(bundle_meant(base), next)))
		return -ENOMEM;
	snprintf(cause, sizeof(cause), "follow %s", name);
	return policy_write_texts(context, bundle, bundle, bundle, cause, base, result);
}

static const struct field follow_arguments[] = {
	{"name", IS_STRING | REQUIRED, "the follower"},
	{"text", IS_STRING | REQUIRED, "its definitions and tiers"},
	{"last_text", IS_STRING | REQUIRED, "its tiers for the end of the policy"},
	{"base", IS_INTEGER | REQUIRED, "the active generation"},
};

const struct operation operation_policy_follow = {
	.name = "policy-follow",
	ARGUMENTS(follow_arguments),
	.writes = true,
	.run = write_followed,
};
