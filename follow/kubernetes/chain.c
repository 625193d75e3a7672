// SPDX-License-Identifier: GPL-2.0
/* Keeps dfw-cni in the CNI configuration of the pod network. Installers such as flannel's write
 * that file again at each start, and later pods would get no vport. */
#include <dirent.h>
#include <glob.h>
#include <libgen.h>
#include <sys/stat.h>

#include "follow/kubernetes/chain.h"
#include "follow/kubernetes/decode.h"
#include "common/base/file.h"
#include "common/encoding/record_file.h"

#define PLUGIN		    "dfw-cni"
#define LIST_SUFFIX	    ".conflist"
#define COPY_SUFFIX	    "+dfw" LIST_SUFFIX /* sorts before the original */
#define CONFIGURATION_BYTES (1U << 20)

struct cni_file {
	const char *path;
	json_t *json; /* NULL: the pod network has no configuration */
};

static int is_configuration(const struct dirent *entry)
{
	const char *suffix = strrchr(entry->d_name, '.');

	if (streq(strrchr(entry->d_name, '+'), COPY_SUFFIX))
		return false;
	return streq(suffix, LIST_SUFFIX) || streq(suffix, ".conf") || streq(suffix, ".json");
}

/* Returns NULL unless the file has a JSON object. */
static json_t *read_json(struct arena *arena, const char *path)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	json_t *json;

	if (file_read(path, CONFIGURATION_BYTES, &text, &bytes) < 0)
		return NULL;
	json = arena_take_json(arena, json_loadb(text, bytes, 0, NULL));
	if (!json_is_object(json))
		return NULL;
	return json;
}

static bool is_multus(const json_t *json)
{
	const json_t *first = json_array_get(JSON_AT(json, "plugins"), 0);

	return strstr(TEXT_AT(json, "type"), "multus") || strstr(TEXT_AT(first, "type"), "multus");
}

/* Finds the pod network's file. Container runtimes use the first by name, and Multus delegates to
 * the next one. Returns 0 or fail(). */
static int find_pod_network(struct arena *arena, const char *folder, struct cni_file *file)
{
	struct dirent **entries;
	const int nr = scandir(folder, &entries, is_configuration, alphasort);
	struct string_list paths = {};

	*file = (struct cni_file){};
	if (nr < 0 && errno == ENOENT)
		return 0;
	if (nr < 0)
		return fail_errno(-errno, "%s", folder);
	for (int i = 0; i < nr; i++) {
		strings_add(arena, &paths,
			    arena_printf(arena, "%s/%s", folder, entries[i]->d_name));
		free(entries[i]);
	}
	free(entries);
	list_for_each (path, &paths) {
		json_t *json = read_json(arena, *path);

		if (!json_text(json, "type") && json_array_size(JSON_AT(json, "plugins")) == 0)
			return fail(-EINVAL, "%s is not a CNI configuration", *path);
		if (!is_multus(json)) {
			*file = (struct cni_file){*path, json};
			break;
		}
	}
	return 0;
}

/* Returns the index of dfw-cni among the plugins, or their number if it is missing. */
static size_t find_plugin(const json_t *plugins)
{
	size_t i = 0;

	while (i < json_array_size(plugins) &&
	       !streq(TEXT_AT(json_array_get(plugins, i), "type"), PLUGIN))
		i++;
	return i;
}

static const char *with_suffix(struct arena *arena, const char *path, const char *suffix)
{
	return arena_printf(arena, "%.*s%s", (int)(strrchr(path, '.') - path), path, suffix);
}

/* Replaces the file by a list of plugins, unless the installer has written it again meanwhile. Only
 * a name with LIST_SUFFIX can hold a list, so a file with another name is removed. */
static int replace_configuration(struct arena *arena, const struct cni_file *file,
				 const json_t *list)
{
	const char *path = with_suffix(arena, file->path, LIST_SUFFIX);
	_cleanup_free_ char *text = must_have(json_dumps(list, JSON_INDENT(2)));
	_cleanup_prepared_ struct prepared_file prepared = {};
	struct stat status;
	int r = file_prepare(path, text, strlen(text), &prepared);

	if (r < 0)
		return fail_errno(r, "%s", path);
	if (stat(file->path, &status) < 0 || !json_equal(read_json(arena, file->path), file->json))
		return fail(-EAGAIN, "%s has changed meanwhile", file->path);
	chmod(prepared.temporary, status.st_mode & 0666);
	r = file_commit(&prepared);
	if (r == 0 && !streq(path, file->path) && unlink(file->path) < 0)
		r = -errno;
	if (r < 0)
		return fail_errno(r, "%s", file->path);
	return 0;
}

static int remember_entry(struct arena *arena, const struct cni_chain *chain, const json_t *entry)
{
	int r;

	if (json_equal(read_json(arena, chain->entry_path), entry))
		return 0;
	r = directory_make(dirname(arena_strdup(arena, chain->entry_path)), 0700);
	if (r == 0)
		r = json_save(chain->entry_path, entry, JSON_COMPACT);
	if (r < 0)
		return fail_errno(r, "%s", chain->entry_path);
	return 0;
}

/* Returns a copy of the configuration as a list of plugins. */
static json_t *as_list(struct arena *arena, json_t *json)
{
	if (json_is_array(JSON_AT(json, "plugins")))
		return arena_take_json(arena, json_deep_copy(json));
	return arena_take_json(arena, json_pack("{s:O*, s:O*, s:[O]}", "cniVersion",
						JSON_AT(json, "cniVersion"), "name",
						JSON_AT(json, "name"), "plugins", json));
}

/* Removes all copies but `kept`, which may be NULL. */
static void remove_copies(struct arena *arena, const struct cni_chain *chain, const char *kept)
{
	glob_t copies = {};

	glob(arena_printf(arena, "%s/*" COPY_SUFFIX, chain->folder), 0, NULL, &copies);
	for (size_t i = 0; i < copies.gl_pathc; i++)
		if (!kept || !streq(strrchr(copies.gl_pathv[i], '/'), strrchr(kept, '/')))
			unlink(copies.gl_pathv[i]);
	globfree(&copies);
}

static int write_copy(struct arena *arena, const char *path, const json_t *list)
{
	struct stat status;
	int r;

	if (lstat(path, &status) == 0 && S_ISREG(status.st_mode) &&
	    json_equal(read_json(arena, path), list))
		return 0;
	r = json_save(path, list, JSON_INDENT(2));
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

/* Adds dfw-cni to `list` and to its file, unless they have it. Returns 0 or fail(). */
static int chain_plugin(struct arena *arena, const struct cni_chain *chain,
			const struct cni_file *file, json_t *list)
{
	json_t *plugins = JSON_AT(list, "plugins");
	json_t *entry = json_array_get(plugins, find_plugin(plugins));

	if (entry)
		return remember_entry(arena, chain, entry);
	entry = read_json(arena, chain->entry_path);
	if (!streq(TEXT_AT(entry, "type"), PLUGIN))
		entry = arena_take_json(arena, json_pack("{s:s, s:s}", "type", PLUGIN, "instance",
							 chain->instance));
	json_array_append(plugins, entry);
	log_notice("adding " PLUGIN " to %s", file->path);
	return replace_configuration(arena, file, list);
}

int cni_chain_keep(const struct cni_chain *chain)
{
	_cleanup_arena_ struct arena arena = {};
	const char *copy = NULL;
	struct cni_file file;
	int r = find_pod_network(&arena, chain->folder, &file);

	if (r == 0 && file.json) {
		json_t *list = must_have(as_list(&arena, file.json));

		r = chain_plugin(&arena, chain, &file, list);
		if (r == 0 && chain->keeps_copy) {
			copy = with_suffix(&arena, file.path, COPY_SUFFIX);
			r = write_copy(&arena, copy, list);
		}
	}
	if (r == 0)
		remove_copies(&arena, chain, copy);
	return r;
}

int cni_chain_leave(const struct cni_chain *chain)
{
	_cleanup_arena_ struct arena arena = {};
	json_t *list, *plugins;
	struct cni_file file;
	const int r = find_pod_network(&arena, chain->folder, &file);

	unlink(chain->entry_path);
	remove_copies(&arena, chain, NULL);
	if (r < 0 || !file.json)
		return r;
	list = must_have(as_list(&arena, file.json));
	plugins = JSON_AT(list, "plugins");
	if (json_array_remove(plugins, find_plugin(plugins)) < 0)
		return 0;
	return replace_configuration(&arena, &file, list);
}
