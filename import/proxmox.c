// SPDX-License-Identifier: GPL-2.0
/* Imports the firewall of Proxmox VE: cluster.fw and a file for each guest, in /etc/pve/firewall;
 * see pve-firewall(8). */
#include "import/proxmox_reader.h"

#define MAX_BYTES (16U << 20)

/* Reads a file into *text, or "" if it does not exist. Returns 0, or -EINVAL by fail(). */
static int read_proxmox_text(struct firewall *firewall, const char *path, const char **text)
{
	_cleanup_free_ char *data = NULL;
	size_t nr;

	*text = "";
	if (access(path, F_OK) < 0 && errno == ENOENT)
		return 0;
	if (import_read(path, MAX_BYTES, &data, &nr) < 0)
		return -EINVAL;
	*text = arena_strdup(&firewall->arena, data);
	return 0;
}

/* Reads a guest from its .conf or .fw file, unless it is already in *seen. The rules of a node or
 * VNet are only reported as left out. */
static int read_proxmox_path(struct firewall *firewall, const char *folder, struct file *cluster,
			     const char *path, struct hash_table *seen)
{
	const char *file = strrchr(path, '/') + 1, *text, *rules, *node;
	const char *id = import_text(firewall, "%.*s", (int)strspn(file, "0123456789"), file);
	const char *suffix = file + strlen(id);

	if (read_proxmox_text(firewall, path, &text) < 0)
		return -EINVAL;
	if (strcmp(file, "host.fw") == 0 || strstr(path, "/sdn/firewall/")) {
		proxmox_account_lines(firewall, proxmox_read_lines(firewall, path, "", text), true);
		return 0;
	}
	if (!*id || !word_listed(".conf .fw", suffix) || hash_table_find_name(seen, id))
		return 0;
	hash_table_add_name(&firewall->arena, seen, id, firewall);
	if (read_proxmox_text(firewall, import_text(firewall, "%s/%s.fw", folder, id), &rules) <
		    0 ||
	    read_proxmox_text(firewall,
			      import_text(firewall, "%.*s../host.fw", (int)(file - path), path),
			      &node) < 0)
		return -EINVAL;
	proxmox_read_guest(firewall, cluster, rules, suffix[1] == 'c' ? text : NULL, id,
			   proxmox_uses_nftables(firewall, node));
	return 0;
}

/* Reads all guests. `folder` is /etc/pve or /etc/pve/firewall. Each node's folder is searched,
 * since the top-level qemu-server and lxc folders hold only the local node's guests. */
int read_proxmox(struct firewall *firewall, const char *folder)
{
	static const char *const patterns[] = {"../nodes/*/qemu-server/*.conf",
					       "../nodes/*/lxc/*.conf",
					       "../qemu-server/*.conf",
					       "../lxc/*.conf",
					       "*.fw",
					       "../nodes/*/host.fw",
					       "../sdn/firewall/*.fw"};
	const char *inner = import_text(firewall, "%s/firewall", folder), *text;
	char *quoted, *end;
	struct hash_table seen = {};
	struct stat stat_of;
	struct file *cluster;
	int r = 0;

	if (stat(inner, &stat_of) == 0)
		folder = inner;
	if (stat(import_text(firewall, "%s/.", folder), &stat_of) < 0)
		return fail(-EINVAL, "%s: %s; name the folder /etc/pve, or a copy of it", folder,
			    strerror(errno));
	if (read_proxmox_text(firewall, import_text(firewall, "%s/cluster.fw", folder), &text) < 0)
		return -EINVAL;
	cluster = proxmox_read_lines(firewall, "cluster.fw", "", text);
	quoted = end = arena_alloc(&firewall->arena, 2 * strlen(folder) + 1);
	for (const char *letter = folder; *letter; *end++ = *letter++)
		if (strchr("*?[\\", *letter))
			*end++ = '\\';
	for (size_t i = 0; i < ARRAY_SIZE(patterns) && r == 0; i++) {
		glob_t found = {};

		glob(import_text(firewall, "%s/%s", quoted, patterns[i]), 0, NULL, &found);
		for (size_t j = 0; j < found.gl_pathc && r == 0; j++)
			r = read_proxmox_path(firewall, folder, cluster, found.gl_pathv[j], &seen);
		globfree(&found);
	}
	proxmox_finish_cluster(firewall, cluster);
	return r;
}
