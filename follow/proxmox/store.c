// SPDX-License-Identifier: GPL-2.0
/* The store through which the nodes of Proxmox VE join one cluster: a file in /etc/pve/priv. */
#include <sys/stat.h>
#include <utime.h>

#include "common/base/file.h"
#include "follow/proxmox/pve.h"

static int read_store(const struct join_store *store, struct arena *arena, const char **text)
{
	_cleanup_free_ char *data = NULL;
	size_t bytes;
	const int r = file_read(store->place, PLATFORM_FILE_BYTES, &data, &bytes);

	*text = arena_strdup(arena, string_or(data, ""));
	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "%s", store->place);
	return 0;
}

/* In pmxcfs, a folder in priv/lock is a lock for the whole cluster. */
static int replace_store(const struct join_store *store, const char *old, const char *text)
{
	_cleanup_arena_ struct arena arena = {};
	const char *priv = store->data, *lock = arena_printf(&arena, "%s/lock/dfw", priv), *now;
	int r;

	mkdir(priv, 0700);
	mkdir(arena_printf(&arena, "%s/lock", priv), 0700);
	if (mkdir(lock, 0700) < 0) {
		if (errno != EEXIST)
			return fail_errno(-errno, "%s", lock);
		/* This asks pmxcfs to break the lock if it has expired. */
		utime(lock, &(struct utimbuf){});
		return fail(-ESTALE, "another node holds %s, for two minutes at most", lock);
	}
	r = read_store(store, &arena, &now);
	if (r == 0 && !streq(now, old))
		r = -ESTALE;
	if (r == 0)
		r = file_replace(store->place, text, strlen(text));
	rmdir(lock);
	if (r < 0)
		return fail_errno(r, "cannot write %s", store->place);
	return 0;
}

struct join_store pve_join_store(struct firewall *scratch, const struct pve_cluster *cluster,
				 const char *folder)
{
	const char *sources = "";

	list_for_each (node, &cluster->members.addresses)
		if (node->value)
			sources = import_text(scratch, "%s,%s", sources, node->value);
	return (struct join_store){
		.place = import_text(scratch, "%s/priv/dfw-cluster.json", folder),
		.data = import_text(scratch, "%s/priv", folder),
		.name = cluster->node,
		.address = string_map_get(&cluster->members.addresses, cluster->node),
		.port_advice = import_text(scratch,
					   "Proxmox VE's firewall needs this line below [RULES] in "
					   "%s/firewall/cluster.fw:\n"
					   "  IN ACCEPT -source %s -p tcp -dport 7472:7473\n"
					   "With `policy_out: DROP` it also needs:\n"
					   "  OUT ACCEPT -p tcp -dport 7472:7473",
					   folder, sources + strspn(sources, ",")),
		.read = read_store,
		.replace = replace_store,
	};
}
