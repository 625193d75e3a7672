// SPDX-License-Identifier: GPL-2.0
/* Writes the archive of `doctor --bundle`. It has only the output of the commands that are listed
 * here, and no file of the state folder, where the keys and tokens are. Free text that decides
 * nothing is removed: comments, tags that no rule tests, and the names that guests ask for. */
#include <sys/stat.h>

#include "libdfw/control/control.h"
#include "libdfw/model/policy/tested_tags.h"
#include "common/base/word_list.h"
#include "common/encoding/record_file.h"
#include "common/system/tool.h"
#include "ctl/ca/private_file.h"
#include "ctl/cli/client.h"
#include "ctl/commands/doctor.h"
#include "ops/rpc/instance.h"

/* $1 is the folder, $2 dfwctl, and $3 the instance. A command that fails is recorded with its
 * error. */
static const char collect_script[] =
	"cd \"$1\" || exit\n"
	"for name in version doctor status cluster-status sync-status uplink-list group-list "
	"policy-show rules stats; do\n"
	"  \"$2\" -i \"$3\" $(echo $name | tr - ' ') >$name.txt 2>&1\n"
	"done\n"
	"for name in vport-list policy-history drops audit; do\n"
	"  \"$2\" -i \"$3\" -j $(echo $name | tr - ' ') >$name.json 2>>errors.txt\n"
	"done\n"
	"LC_ALL=C sed -Ei 's/^(([^\"#]|\"([^\"\\\\]|\\\\.)*\")*)#.*/\\1/;"
	"s/comment +\"([^\"\\\\]|\\\\.)*\"/comment \"\"/g' policy-show.txt rules.txt\n"
	"LC_ALL=C sed -Ei 's/(VM [^ ]* \\([^)]*\\)): .*/\\1/' status.txt\n"
	"(uname -a; cat /etc/os-release; ip -d address) >system.txt 2>&1\n"
	"sed 's/#.*//' " CONTROL_CONFIG_DIR "/$3.conf >configuration.txt 2>&1\n"
	"journalctl -n 5000 -u 'dfw*' 2>&1 | LC_ALL=C sed '/ audit: /d;s/ name=[^ ]*//' "
	">journal.txt";

/* URLs are removed, since any part of one may be a credential. */
static const char pack_script[] = "cd \"$1\" && LC_ALL=C sed -i 's,://[^ \"]*,://REMOVED,g' * && "
				  "tar -czf- --transform=s,^,dfw-bundle/, *";

/* The files of JSON, and the members that are removed from them at any depth. */
static const struct listing_filter {
	const char *file;
	const char *removed;
} listing_filters[] = {
	{"vport-list.json", "record grant"},
	{"policy-history.json", "comment"},
	{"drops.json", "name frame"},
	{"audit.json", "arguments changes error about"},
};

static void remove_untested_tags(json_t *tags, const struct string_set *tested)
{
	const char *key;
	json_t *value;
	void *next;

	json_object_foreach_safe (tags, next, key, value)
		if (!dict_has(tested, key) && !begins_with(key, "dfw-"))
			json_object_del(tags, key);
	/* The value has the quarantine's comment. */
	if (json_object_get(tags, POLICY_QUARANTINE))
		json_object_set_new(tags, POLICY_QUARANTINE, json_string("yes"));
}

static void remove_members(json_t *json, const char *removed, const struct string_set *tested)
{
	const char *key;
	json_t *value;
	void *next;
	size_t i;

	json_array_foreach (json, i, value)
		remove_members(value, removed, tested);
	json_object_foreach_safe (json, next, key, value) {
		if (word_listed(removed, key))
			json_object_del(json, key);
		else if (streq(key, "tags"))
			remove_untested_tags(value, tested);
		else
			remove_members(value, removed, tested);
	}
}

/* A file that is no JSON cannot be filtered, and is left out. Returns 0 or a negative errno. */
static int filter_listings(const char *instance, const char *folder)
{
	_cleanup_policy_ struct policy *policy = policy_enforced(instance, 0);
	_cleanup_dict_ struct string_set tested = {};

	tested_tags_add_all(&tested, policy);
	for (size_t i = 0; i < ARRAY_SIZE(listing_filters); i++) {
		char path[PATH_MAX];
		_cleanup_json_ json_t *json = json_load_file(
			path_in(folder, listing_filters[i].file, path), JSON_ALLOW_NUL, NULL);
		int r;

		if (unlink(path) < 0)
			return -errno;
		if (!json)
			continue;
		remove_members(json, listing_filters[i].removed, &tested);
		r = json_save(path, json, JSON_INDENT(2));
		if (r < 0)
			return r;
	}
	return 0;
}

static bool write_bundle(const char *instance, const char *folder, int fd)
{
	_cleanup_free_ char *dfwctl = realpath("/proc/self/exe", NULL);

	return dfwctl &&
	       tool_run(WORDS("sh", "-c", collect_script, "sh", folder, dfwctl, instance), -1,
			-1) == 0 &&
	       filter_listings(instance, folder) == 0 &&
	       tool_run(WORDS("sh", "-c", pack_script, "sh", folder), -1, fd) == 0;
}

enum exit_status doctor_write_bundle(const struct invocation *call, const char *path)
{
	_cleanup_prepared_ struct prepared_file file = {};
	_cleanup_close_ int fd = -1;
	char folder[PATH_MAX];
	bool is_written;
	struct stat old;

	if (remote_api_in_use())
		return input_error("--bundle works only on a host, not with --server");
	if (lstat(path, &old) == 0 && !S_ISREG(old.st_mode))
		return input_error("%s: is not a regular file", path);
	fd = private_file_open(path, &file);
	if (fd < 0)
		return command_error("%s: %s", path, strerror(-fd));
	snprintf(folder, sizeof(folder), "%s.XXXXXX", path);
	if (!mkdtemp(folder))
		return command_error("%s: %s", path, strerror(errno));
	is_written = write_bundle(call->instance, folder, fd);
	directory_remove(folder);
	if (!is_written || file_commit(&file) < 0)
		return command_error("%s: the archive could not be written", path);
	print_error("wrote %s; it has your policy and addresses, but no keys or tokens", path);
	return EXIT_DONE;
}
