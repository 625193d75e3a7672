// SPDX-License-Identifier: GPL-2.0
/* Keeps dfw-cni in the CNI configuration of the pod network. Installers such as flannel's write
 * that file again at each start, and later pods would get no vport.
 *
 * Up to three files have the pod network's plugins: its own, dfw's copy, and that of Multus. */
#include <dirent.h>
#include <glob.h>
#include <libgen.h>
#include <sys/stat.h>

#include "follow/kubernetes/chain.h"
#include "follow/kubernetes/decode.h"
#include "common/base/file.h"
#include "common/base/word_list.h"
#include "common/encoding/record_file.h"

#define PLUGIN		    "dfw-cni"
#define LIST_SUFFIX	    ".conflist"
#define COPY_SUFFIX	    "+dfw" LIST_SUFFIX /* sorts before the original */
#define CONFIGURATION_BYTES (1U << 20)

struct cni_file {
	const char *path;
	json_t *json; /* NULL: there is no such file */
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

/* Lists the configurations by name, without dfw's copies. Returns 0 or fail(). */
static int list_configurations(struct arena *arena, const char *folder, struct string_list *paths)
{
	struct dirent **entries;
	const int nr = scandir(folder, &entries, is_configuration, alphasort);

	*paths = (struct string_list){};
	if (nr < 0 && errno == ENOENT)
		return 0;
	if (nr < 0)
		return fail_errno(-errno, "%s", folder);
	for (int i = 0; i < nr; i++) {
		strings_add(arena, paths, arena_printf(arena, "%s/%s", folder, entries[i]->d_name));
		free(entries[i]);
	}
	free(entries);
	return 0;
}

static json_t *first_plugin(json_t *json)
{
	if (json_text(json, "type"))
		return json;
	return json_array_get(JSON_AT(json, "plugins"), 0);
}

static int read_configuration(struct arena *arena, const char *path, struct cni_file *file)
{
	*file = (struct cni_file){path, read_json(arena, path)};
	if (!first_plugin(file->json))
		return fail(-EINVAL, "%s is not a CNI configuration", path);
	return 0;
}

static bool is_multus(json_t *json)
{
	return strstr(TEXT_AT(first_plugin(json), "type"), "multus");
}

/* Multus's thin plugin has the pod network as the first of these. */
static json_t *delegates_of(json_t *json)
{
	return JSON_AT(first_plugin(json), "delegates");
}

/* Returns the index of the first plugin of that type, or the number of plugins. */
static size_t find_plugin(const json_t *plugins, const char *type)
{
	size_t i = 0;

	while (i < json_array_size(plugins) &&
	       !streq(TEXT_AT(json_array_get(plugins, i), "type"), type))
		i++;
	return i;
}

static json_t *plugin_of(const json_t *list, const char *type)
{
	const json_t *plugins = JSON_AT(list, "plugins");

	return json_array_get(plugins, find_plugin(plugins, type));
}

static const char *with_suffix(struct arena *arena, const char *path, const char *suffix)
{
	return arena_printf(arena, "%.*s%s", (int)(strrchr(path, '.') - path), path, suffix);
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

/* Returns a copy of the file's network as a list of plugins, or NULL if Multus only names it. */
static json_t *list_in(struct arena *arena, const struct cni_file *file)
{
	json_t *network = file->json;

	if (is_multus(network))
		network = json_array_get(delegates_of(network), 0);
	if (!first_plugin(network))
		return NULL;
	return must_have(as_list(arena, network));
}

/* Replaces the file by one at `path`, unless its installer has written it again meanwhile. */
static int replace_configuration(struct arena *arena, const struct cni_file *file, const char *path,
				 const json_t *json)
{
	_cleanup_free_ char *text = must_have(json_dumps(json, JSON_INDENT(2)));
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

/* The reverse of list_in(). Only a name with LIST_SUFFIX can hold a list. Returns 0 or fail(). */
static int save_list(struct arena *arena, const struct cni_file *file, json_t *list)
{
	json_t *multus;

	if (!is_multus(file->json))
		return replace_configuration(arena, file,
					     with_suffix(arena, file->path, LIST_SUFFIX), list);
	multus = arena_take_json(arena, json_deep_copy(file->json));
	json_array_set(delegates_of(multus), 0, list);
	return replace_configuration(arena, file, file->path, multus);
}

/* Keeps JSON in the follower's state folder. Returns 0 or fail(). */
static int remember(struct arena *arena, const char *path, const json_t *json)
{
	int r;

	if (json_equal(read_json(arena, path), json))
		return 0;
	r = directory_make(dirname(arena_strdup(arena, path)), 0700);
	if (r == 0)
		r = json_save(path, json, JSON_COMPACT);
	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

/* ---- The copy -------------------------------------------------------------------------------- */

/* This file has the list from which the copy was made. */
static const char *source_path(struct arena *arena, const struct cni_chain *chain)
{
	return arena_printf(arena, "%s-source", chain->entry_path);
}

/* Appends the plugins that others have added to the copy. A service mesh does that, since the copy
 * is the first file. */
static void take_added_plugins(json_t *list, const json_t *copy, const json_t *source)
{
	EACH_ELEMENT (plugin, JSON_AT(copy, "plugins")) {
		const char *type = TEXT_AT(plugin, "type");

		if (plugin_at > 0 && !plugin_of(source, type) && !plugin_of(list, type))
			json_array_append(JSON_AT(list, "plugins"), plugin);
	}
}

/* Leaves the copy alone while it has dfw-cni, and `list` is unchanged. Returns 0 or fail(). */
static int write_copy(struct arena *arena, const struct cni_chain *chain, const char *path,
		      const json_t *list)
{
	const json_t *source = read_json(arena, source_path(arena, chain));
	const json_t *copy = read_json(arena, path);
	struct stat status;
	json_t *next;
	int r;

	if (lstat(path, &status) == 0 && S_ISREG(status.st_mode) && plugin_of(copy, PLUGIN) &&
	    json_equal(source, list))
		return 0;
	next = arena_take_json(arena, json_deep_copy(list));
	take_added_plugins(next, copy, source);
	r = json_save(path, next, JSON_INDENT(2));
	if (r < 0)
		return fail_errno(r, "%s", path);
	return remember(arena, source_path(arena, chain), list);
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

/* ---- Chaining -------------------------------------------------------------------------------- */

/* Fails if dfw-cni would refuse every pod of this network. */
static int check_network(const char *path, json_t *list)
{
	const char *version = TEXT_AT(list, "cniVersion");
	const char *type = TEXT_AT(first_plugin(list), "type");

	if (strverscmp(version, "0.3.0") < 0)
		return fail(-EINVAL, "%s needs cniVersion 0.3.0 or later to chain plugins", path);
	if (*type && word_listed("macvlan ipvlan vlan host-device sriov", type))
		return fail(-EINVAL, "%s has the plugin %s, which makes no veth", path, type);
	return 0;
}

/* Adds dfw-cni to `list` and to its file, unless they have it. Returns 0 or fail(). */
static int chain_plugin(struct arena *arena, const struct cni_chain *chain,
			const struct cni_file *file, json_t *list)
{
	json_t *entry;

	if (plugin_of(list, PLUGIN))
		return 0;
	if (check_network(file->path, list) < 0)
		return -EINVAL;
	entry = read_json(arena, chain->entry_path);
	if (!streq(TEXT_AT(entry, "type"), PLUGIN))
		entry = arena_take_json(arena, json_pack("{s:s, s:s}", "type", PLUGIN, "instance",
							 chain->instance));
	json_array_append(JSON_AT(list, "plugins"), entry);
	log_notice("adding " PLUGIN " to %s", file->path);
	return save_list(arena, file, list);
}

/* Remembers the plugin's options in the pod network's own file, and keeps that file's copy. */
static int keep_copies(struct arena *arena, const struct cni_chain *chain, const char *path,
		       const json_t *list)
{
	int r = remember(arena, chain->entry_path, plugin_of(list, PLUGIN));
	const char *copy = NULL;

	if (r == 0 && chain->keeps_copy) {
		copy = with_suffix(arena, path, COPY_SUFFIX);
		r = write_copy(arena, chain, copy, list);
	}
	if (r == 0)
		remove_copies(arena, chain, copy);
	return r;
}

/* Fails if save_list() would rename the file at `kept_path`, after which Multus would start no pod.
 * Multus may see the folder under another name. */
static int check_kept_path(struct arena *arena, const char *path, const char *kept_path)
{
	if (streq(strrchr(path, '.'), LIST_SUFFIX) ||
	    !streq(strrchr(path, '/'), strrchr(kept_path, '/')))
		return 0;
	return fail(-EINVAL,
		    "Multus's thick plugin names %s, which cannot hold a list of plugins: let the "
		    "pod network write %s instead, and restart Multus",
		    path, with_suffix(arena, path, LIST_SUFFIX));
}

/* Container runtimes use the first file by name, and Multus takes the pod network from the next. */
int cni_chain_keep(struct cni_chain *chain)
{
	const char *kept_path = "";
	_cleanup_arena_ struct arena arena = {};
	struct string_list paths;
	int r = list_configurations(&arena, chain->folder, &paths);

	if (r < 0)
		return r;
	chain->is_configured = paths.nr > 0;
	list_for_each (path, &paths) {
		struct cni_file file;
		json_t *list;

		r = read_configuration(&arena, *path, &file);
		if (r == 0)
			r = check_kept_path(&arena, *path, kept_path);
		if (r < 0)
			return r;
		list = list_in(&arena, &file);
		if (list)
			r = chain_plugin(&arena, chain, &file, list);
		if (r < 0)
			return r;
		if (!is_multus(file.json))
			return keep_copies(&arena, chain, *path, list);
		kept_path = json_text_or(first_plugin(file.json), "clusterNetwork", kept_path);
	}
	remove_copies(&arena, chain, NULL);
	return 0;
}

/* ---- Leaving --------------------------------------------------------------------------------- */

/* An entry that names a secondary network is the operator's, and stays. Returns 0 or fail(). */
static int unchain_plugin(struct arena *arena, const struct cni_chain *chain, const char *path)
{
	json_t *list, *plugins;
	struct cni_file file;

	if (read_configuration(arena, path, &file) < 0)
		return -EINVAL;
	list = list_in(arena, &file);
	if (!list || json_text(plugin_of(list, PLUGIN), "network"))
		return 0;
	take_added_plugins(list, read_json(arena, with_suffix(arena, path, COPY_SUFFIX)),
			   read_json(arena, source_path(arena, chain)));
	plugins = JSON_AT(list, "plugins");
	json_array_remove(plugins, find_plugin(plugins, PLUGIN));
	if (json_equal(list, list_in(arena, &file)))
		return 0;
	return save_list(arena, &file, list);
}

/* Multus's thick plugin has the path of the pod network's file. If that was the copy, a link to the
 * original takes its place. Returns 0 or fail(). */
static int link_named_copy(struct arena *arena, const struct cni_chain *chain, const char *path)
{
	const char *network = TEXT_AT(first_plugin(read_json(arena, path)), "clusterNetwork");
	const char *name = basename(arena_strdup(arena, network)), *suffix = strrchr(name, '+');
	const char *copy = arena_printf(arena, "%s/%s", chain->folder, name);

	if (!suffix || !streq(suffix, COPY_SUFFIX))
		return 0;
	if (symlink(arena_printf(arena, "%.*s" LIST_SUFFIX, (int)(suffix - name), name), copy) < 0)
		return fail_errno(-errno, "%s", copy);
	return 0;
}

int cni_chain_leave(const struct cni_chain *chain)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_list paths;
	int r = list_configurations(&arena, chain->folder, &paths);

	list_for_each (path, &paths)
		if (unchain_plugin(&arena, chain, *path) < 0)
			r = -EIO;
	remove_copies(&arena, chain, NULL);
	if (paths.nr > 0 && link_named_copy(&arena, chain, paths.items[0]) < 0)
		r = -EIO;
	unlink(chain->entry_path);
	unlink(source_path(&arena, chain));
	return r;
}
