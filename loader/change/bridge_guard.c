// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "bridge_guard.h"
#include "bridges.h"
#include "file.h"
#include "json.h"
#include "loader/kernel/links.h"
#include "loader/kernel/netlink.h"
#include "loader/kernel/uplink.h"
#include "loader/state/vports.h"
#include "loader/state/state_file.h"
#include "loader/state/uplink_list.h"
#include "log.h"
#include "view_pins.h"

#define LOOK_NS 1000000000ULL /* check the table so often: other tools may flush it */

static const char *list_path(const struct instance *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/" BRIDGES_FILE, instance->state_dir);
	return path;
}

static const char *boot_path(const struct instance *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/guard.nft", instance->state_dir);
	return path;
}

/* ---- Guarded bridges and open devices -------------------------------------------------------- */

/* Merges the bridges from commands and from the configuration: {"br0": ["eth0"]}. */
static json_t *wanted_bridges(const struct bridge_guard *guard)
{
	json_t *all = json_deep_copy(guard->guarded), *known;
	const char *bridge;
	json_t *trusted;

	json_object_foreach (guard->instance->config.bridges, bridge, trusted) {
		known = json_object_get(all, bridge);
		if (known)
			json_array_extend(known, trusted);
		else
			json_object_set_new(all, bridge, json_deep_copy(trusted));
	}
	return all;
}

static bool is_trusted(const json_t *bridges, const char *device)
{
	const char *bridge;
	json_t *trusted;

	json_object_foreach ((json_t *)bridges, bridge, trusted) {
		const json_t *name;
		size_t i;

		json_array_foreach (trusted, i, name)
			if (strcmp(json_string_value(name), device) == 0)
				return true;
	}
	return false;
}

static int compare_index(const void *a, const void *b)
{
	const uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return (x > y) - (x < y);
}

/* Returns the sorted indices of all open devices, malloc'd. NULL: no memory. */
static uint32_t *list_open(const struct vports *vports, const json_t *bridges, size_t *nr)
{
	uint32_t *list;
	size_t room = vports->nr + DFW_MAX_UPLINKS + 1;
	const char *bridge;
	json_t *trusted;

	json_object_foreach ((json_t *)bridges, bridge, trusted)
		room += json_array_size(trusted);
	list = calloc(room, sizeof(*list));
	*nr = 0;
	for (size_t i = 0; list && i < vports->nr; i++)
		if (vports->list[i]->ifindex)
			list[(*nr)++] = vports->list[i]->ifindex;
	for (size_t i = 0; list && i < DFW_MAX_UPLINKS; i++)
		if (vports->uplinks[i] && vports->uplinks[i]->ifindex)
			list[(*nr)++] = vports->uplinks[i]->ifindex;
	json_object_foreach ((json_t *)bridges, bridge, trusted) {
		const json_t *name;
		size_t i;

		json_array_foreach (trusted, i, name) {
			uint32_t ifindex = links_index(json_string_value(name));

			if (list && ifindex)
				list[(*nr)++] = ifindex;
		}
	}
	if (*nr)
		qsort(list, *nr, sizeof(*list), compare_index);
	return list;
}

/* ---- The table ------------------------------------------------------------------------------- */

static void write_names(FILE *file, const char *set, const json_t *names)
{
	const char *separator = " elements = {", *name;
	json_t *value;

	fprintf(file, "\tset %s { type ifname;", set);
	json_object_foreach ((json_t *)names, name, value) {
		fprintf(file, "%s \"%s\"", separator, name);
		separator = ",";
	}
	fprintf(file, "%s }\n", *separator == ',' ? " }" : "");
}

static void write_indices(FILE *file, const uint32_t *list, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		if (i == 0 || list[i] != list[i - 1])
			fprintf(file, "%s %u", i ? "," : "", list[i]);
}

/* The first rule accepts frames between two open devices without comparing names. Each %s tests
 * whether the bridge is guarded. */
#define CHAINS                                                         \
	"\tchain forward {\n"                                          \
	"\t\ttype filter hook forward priority -310; policy accept;\n" \
	"\t\tiif @open oif @open accept\n"                             \
	"\t\t%siif != @open iifname != @trusted counter drop\n"        \
	"\t\t%soif != @open oifname != @trusted counter drop\n"        \
	"\t}\n"                                                        \
	"\tchain input {\n"                                            \
	"\t\ttype filter hook input priority -310; policy accept;\n"   \
	"\t\t%siif != @open iifname != @trusted counter drop\n"        \
	"\t}\n"                                                        \
	"\tchain output {\n"                                           \
	"\t\ttype filter hook output priority -310; policy accept;\n"  \
	"\t\t%soif != @open oifname != @trusted counter drop\n"        \
	"\t}\n"                                                        \
	"}\n"

static char *table_text(const struct bridge_guard *guard, const json_t *bridges,
			const uint32_t *list, size_t nr)
{
	_cleanup_json_ json_t *trusted = json_object();
	char *text = NULL;
	size_t bytes, i;
	FILE *file = open_memstream(&text, &bytes);
	const char *in = guard->guards_all ? "" : "meta ibrname @bridges ";
	const char *out = guard->guards_all ? "" : "meta obrname @bridges ";
	const char *bridge;
	json_t *names;
	const json_t *name;

	if (!file)
		return NULL;
	json_object_foreach ((json_t *)bridges, bridge, names)
		json_array_foreach (names, i, name)
			json_object_set_new(trusted, json_string_value(name), json_true());
	for (size_t uplink = 0; uplink < DFW_MAX_UPLINKS; uplink++)
		if (guard->vports->uplinks[uplink])
			json_object_set_new(trusted, guard->vports->uplinks[uplink]->name,
					    json_true());
	fprintf(file,
		"# dfwd writes this: dfwctl(8), bridge guard.\n"
		"table bridge dfw-%s\ndelete table bridge dfw-%s\ntable bridge dfw-%s {\n",
		guard->instance->name, guard->instance->name, guard->instance->name);
	write_names(file, "bridges", bridges);
	write_names(file, "trusted", trusted);
	fprintf(file, "\tset open { type iface_index; size 16384;%s", nr ? " elements = {" : "");
	write_indices(file, list, nr);
	fprintf(file, "%s }\n" CHAINS, nr ? " }" : "", in, in, in, out);
	return fclose(file) == 0 ? text : NULL;
}

/* `quiet` discards nft's error output. */
static int spawn_nft(char *path, bool quiet)
{
	char *arguments[] = {"nft", "-f", path, NULL};
	posix_spawn_file_actions_t actions;
	int r, status = 0;
	pid_t child;

	posix_spawn_file_actions_init(&actions);
	if (quiet)
		posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
	r = -posix_spawnp(&child, arguments[0], &actions, NULL, arguments, environ);
	posix_spawn_file_actions_destroy(&actions);
	if (r == 0 && waitpid(child, &status, 0) < 0)
		r = -errno;
	return r == 0 && status ? -EIO : r;
}

static int run_nft(const char *run_dir, const char *text, bool quiet)
{
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/guard.nft", run_dir);
	r = file_replace(path, text, strlen(text));
	if (r < 0)
		return fail_errno(r, "%s", path);
	r = spawn_nft(path, quiet);
	unlink(path);
	if (r == -ENOENT)
		return fail_errno(r, "bridges are guarded by nft(8), which is not here: install "
				     "nftables");
	return r < 0 && !quiet ? fail_errno(r, "nft refuses the guard of bridges") : r;
}

static int ignore(const struct nlmsghdr *header, void *data)
{
	(void)header;
	(void)data;
	return MNL_CB_OK;
}

static bool table_is_there(const char *instance)
{
	char buffer[256] = {}, name[64];
	struct nlmsghdr *request = mnl_nlmsg_put_header(buffer);
	struct nfgenmsg *message;

	snprintf(name, sizeof(name), "dfw-%s", instance);
	request->nlmsg_type = NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETTABLE;
	message = mnl_nlmsg_put_extra_header(request, sizeof(*message));
	message->nfgen_family = NFPROTO_BRIDGE;
	mnl_attr_put_strz(request, NFTA_TABLE_NAME, name);
	return netlink_ask(NETLINK_NETFILTER, request, ignore, NULL) == 0;
}

int bridge_guard_end(const char *instance, const char *run_dir)
{
	char text[128];

	if (!table_is_there(instance))
		return 0;
	snprintf(text, sizeof(text), "delete table bridge dfw-%s\n", instance);
	return run_nft(run_dir, text, false);
}

/* ---- Applying -------------------------------------------------------------------------------- */

static int write_boot_file(const struct bridge_guard *guard, const json_t *bridges)
{
	_cleanup_free_ char *text = table_text(guard, bridges, NULL, 0);
	char path[PATH_MAX];
	int r = text ? file_replace(boot_path(guard->instance, path), text, strlen(text)) : -ENOMEM;

	return r < 0 ? fail_errno(r, "%s", boot_path(guard->instance, path)) : 0;
}

static int try_table(const struct bridge_guard *guard, const json_t *bridges, const uint32_t *list,
		     size_t nr)
{
	_cleanup_free_ char *text = table_text(guard, bridges, list, nr);

	return text ? run_nft(guard->instance->run_dir, text, !guard->guards_all) : -ENOMEM;
}

static int load_table(struct bridge_guard *guard, const json_t *bridges)
{
	size_t nr;
	_cleanup_free_ uint32_t *list = list_open(guard->vports, bridges, &nr);
	int r = list ? try_table(guard, bridges, list, nr) : -ENOMEM;

	if (r == -EIO && !guard->guards_all) {
		guard->guards_all = true;
		r = try_table(guard, bridges, list, nr);
		if (r == 0)
			log_warning("this kernel's nftables does not know bridges by name "
				    "(CONFIG_NFT_BRIDGE_META): all bridges are guarded");
		else
			guard->guards_all = false;
	}
	if (r == 0)
		r = write_boot_file(guard, bridges);
	if (r < 0)
		return r;
	free(guard->open);
	guard->open = TAKE_PTR(list);
	guard->nr_open = nr;
	return 0;
}

static int guard_all(struct bridge_guard *guard)
{
	_cleanup_json_ json_t *bridges = wanted_bridges(guard);
	char path[PATH_MAX];

	if (json_object_size(bridges))
		return load_table(guard, bridges);
	/* A dfwd that died may have left a table that is listed nowhere. */
	unlink(boot_path(guard->instance, path));
	return bridge_guard_end(guard->instance->name, guard->instance->run_dir);
}

static int update_open(struct bridge_guard *guard, const json_t *bridges)
{
	size_t nr, bytes;
	_cleanup_free_ uint32_t *list = list_open(guard->vports, bridges, &nr);
	_cleanup_free_ char *text = NULL;
	FILE *file;
	int r;

	if (!list)
		return -ENOMEM;
	if (nr == guard->nr_open && (!nr || memcmp(list, guard->open, nr * sizeof(*list)) == 0))
		return 0;
	file = open_memstream(&text, &bytes);
	if (!file)
		return -ENOMEM;
	fprintf(file, "flush set bridge dfw-%s open\n", guard->instance->name);
	if (nr) {
		fprintf(file, "add element bridge dfw-%s open {", guard->instance->name);
		write_indices(file, list, nr);
		fputs(" }\n", file);
	}
	fclose(file);
	r = text ? run_nft(guard->instance->run_dir, text, false) : -ENOMEM;
	if (r < 0)
		return r;
	free(guard->open);
	guard->open = TAKE_PTR(list);
	guard->nr_open = nr;
	return 0;
}

void bridge_guard_tick(struct bridge_guard *guard)
{
	uint64_t now_ns = monotonic_ns();
	_cleanup_json_ json_t *bridges = NULL;

	if (!guard->bridges->guard_dirty && now_ns < guard->check_ns)
		return;
	guard->check_ns = now_ns + LOOK_NS;
	bridges = wanted_bridges(guard);
	if (!json_object_size(bridges)) {
		guard->bridges->guard_dirty = false;
	} else if (!table_is_there(guard->instance->name)) {
		log_warning("somebody has removed the guard of bridges: dfwd restores it");
		guard->bridges->guard_dirty = guard_all(guard) < 0;
	} else if (guard->bridges->guard_dirty) {
		guard->bridges->guard_dirty = update_open(guard, bridges) < 0;
	}
}

void bridge_guard_configure(struct bridge_guard *guard)
{
	guard_all(guard);
}

int bridge_guard_open(struct bridge_guard *guard)
{
	char path[PATH_MAX];
	int r = state_file_read(list_path(guard->instance, path), &guard->guarded);

	if (r == -ENOENT)
		guard->guarded = json_object();
	else if (r < 0)
		return r;
	/* Without nft the vports are enforced all the same. */
	guard->bridges->guard_dirty = guard_all(guard) < 0;
	return 0;
}

void bridge_guard_close(struct bridge_guard *guard)
{
	json_decref(guard->guarded);
	free(guard->open);
	guard->guarded = NULL;
	guard->open = NULL;
}

/* ---- Commands -------------------------------------------------------------------------------- */

/* Loads the table first, so that a change that nft refuses is not saved. */
static int change_guarded(struct bridge_guard *guard, json_t *guarded)
{
	json_t *former = guard->guarded;
	_cleanup_free_ char *text = json_dumps(guarded, JSON_INDENT(1));
	char path[PATH_MAX];
	int r;

	guard->guarded = guarded;
	r = text ? guard_all(guard) : -ENOMEM;
	if (r == 0) {
		r = file_replace(list_path(guard->instance, path), text, strlen(text));
		r = r < 0 ? fail_errno(r, "%s", path) : 0;
	}
	if (r == 0) {
		json_decref(former);
		return 0;
	}
	guard->guarded = former;
	json_decref(guarded);
	guard_all(guard);
	return r;
}

struct own_device {
	const struct bridge_guard *guard;
	const json_t *bridges;
	uint32_t bridge;
	char name[IF_NAMESIZE];
};

/* Finds a network card of the host that the guard would shut. That is hardly ever intended. */
static void find_own(const struct link_event *event, void *data)
{
	struct own_device *own = data;

	if (event->bridge == own->bridge && event->host &&
	    !uplinks_find(own->guard->vports->uplinks, event->name) &&
	    !is_trusted(own->bridges, event->name))
		snprintf(own->name, sizeof(own->name), "%s", event->name);
}

static int check_own(const struct bridge_guard *guard, const char *bridge, const json_t *bridges)
{
	struct own_device own = {.guard = guard, .bridges = bridges, .bridge = links_index(bridge)};
	int r = own.bridge ? links_list(find_own, &own) : 0;

	if (r < 0 || !own.name[0])
		return r;
	return fail(-EINVAL,
		    "%s, a port of %s, carries the host's own frames, which would be dropped: add "
		    "--trust %s",
		    own.name, bridge, own.name);
}

int bridge_guard(struct bridge_guard *guard, const char *bridge, const json_t *trusted)
{
	json_t *guarded = json_deep_copy(guard->guarded);
	const json_t *name;
	size_t i;
	int r;

	json_array_foreach (trusted, i, name)
		if (!json_is_string(name) || !device_name_valid(json_string_value(name))) {
			json_decref(guarded);
			return fail(-EINVAL, "trust: not the name of a network device");
		}
	json_object_set_new(guarded, bridge, trusted ? json_deep_copy(trusted) : json_array());
	r = check_own(guard, bridge, guarded);
	if (r < 0) {
		json_decref(guarded);
		return r;
	}
	return change_guarded(guard, guarded);
}

int bridge_open(struct bridge_guard *guard, const char *bridge)
{
	json_t *guarded;

	if (json_object_get(guard->instance->config.bridges, bridge)) {
		return fail(-EINVAL, "bridge %s is guarded by %s: change it there, and reload dfwd",
			    bridge, guard->instance->config_path);
	}
	if (!json_object_get(guard->guarded, bridge)) {
		return fail(-EINVAL, "bridge \"%s\" is not guarded", bridge);
	}
	guarded = json_deep_copy(guard->guarded);
	json_object_del(guarded, bridge);
	return change_guarded(guard, guarded);
}

/* ---- Unguarded bridge ports ------------------------------------------------------------------ */

struct missing {
	struct bridge_guard *guard;
	json_t *bridges;
	json_t *list;
};

static void add_missing(const struct link_event *event, void *data)
{
	struct missing *missing = data;
	char bridge[IF_NAMESIZE];

	if (!event->bridge || event->host ||
	    vports_find_ifindex(missing->guard->vports, event->ifindex) ||
	    uplinks_find(missing->guard->vports->uplinks, event->name) ||
	    is_trusted(missing->bridges, event->name) || !if_indextoname(event->bridge, bridge))
		return;
	json_array_append_new(missing->list,
			      json_pack("{s:s, s:s, s:b}", "device", event->name, "bridge", bridge,
					"shut", json_object_get(missing->bridges, bridge) != NULL));
}

json_t *bridge_guard_missing(struct bridge_guard *guard)
{
	struct missing missing = {
		.guard = guard, .bridges = wanted_bridges(guard), .list = json_array()};

	if (links_list(add_missing, &missing) < 0)
		log_error("cannot list the devices");
	json_decref(missing.bridges);
	return missing.list;
}

bool device_is_open(struct bridge_guard *guard, const char *device)
{
	_cleanup_json_ json_t *missing = NULL;
	const json_t *entry;
	size_t i;

	/* The bridge must stop forwarding for the device as soon as its vport is gone. */
	guard->bridges->guard_dirty = true;
	bridge_guard_tick(guard);
	missing = bridge_guard_missing(guard);
	json_array_foreach (missing, i, entry)
		if (strcmp(json_text(entry, "device"), device) == 0)
			return !json_is_true(json_object_get(entry, "shut"));
	return links_index(device) != 0;
}
