// SPDX-License-Identifier: GPL-2.0
/* Reads the state of Proxmox VE's firewall from files, since dfwd may not ask systemd. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/file.h"
#include "libdfw/status/proxmox_node.h"

#define PVE_FOLDER     "/etc/pve"
#define PVE_FILE_BYTES (4 << 20)

bool proxmox_switch(const char *folder, const char *file, const char *name, bool otherwise)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX], *rest = NULL, *line, key[32], digit[2];
	bool is_on = otherwise;
	size_t bytes;

	snprintf(path, sizeof(path), "%s/%s", folder, file);
	if (file_read(path, PVE_FILE_BYTES, &text, &bytes) == 0)
		rest = text;
	for (bool in_options = false; (line = strsep(&rest, "\n"));) {
		if (sscanf(line, " [%31[^]]", key) == 1)
			in_options = strcasecmp(key, "options") == 0;
		else if (in_options && sscanf(line, " %31[^:]: %1[0-9]", key, digit) == 2 &&
			 strcasecmp(key, name) == 0)
			is_on = digit[0] != '0';
	}
	return is_on;
}

bool service_is_masked(const char *name)
{
	char path[PATH_MAX];
	struct stat unit;

	snprintf(path, sizeof(path), "/etc/systemd/system/%s.service", name);
	return stat(path, &unit) == 0 && unit.st_size == 0;
}

static bool service_is_stopped(const char *name)
{
	char unit[PATH_MAX], invocation[PATH_MAX];
	struct stat link;

	snprintf(unit, sizeof(unit), "/lib/systemd/system/%s.service", name);
	snprintf(invocation, sizeof(invocation), "/run/systemd/units/invocation:%s.service", name);
	return (service_is_masked(name) || access(unit, F_OK) == 0) && lstat(invocation, &link) < 0;
}

bool proxmox_firewall_is_missing(bool only_node)
{
	char node[HOST_NAME_MAX + 1] = "", file[NAME_MAX];

	if (!proxmox_switch(PVE_FOLDER, "firewall/cluster.fw", "enable", false))
		return false;
	gethostname(node, sizeof(node) - 1);
	snprintf(file, sizeof(file), "nodes/%.*s/host.fw", (int)strcspn(node, "."), node);
	if (only_node && !proxmox_switch(PVE_FOLDER, file, "enable", true))
		return false;
	if (proxmox_switch(PVE_FOLDER, file, "nftables", false))
		return service_is_stopped("proxmox-firewall");
	return service_is_stopped("pve-firewall");
}
