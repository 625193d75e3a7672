// SPDX-License-Identifier: GPL-2.0
/* Reads the state of Proxmox VE's firewall from its files, and its rules from the kernel. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/arena.h"
#include "common/base/file.h"
#include "common/system/tool.h"
#include "ops/status/proxmox_node.h"

#define PVE_FOLDER     "/etc/pve"
#define PVE_FILE_BYTES (4 << 20)
#define SETTING_BYTES  4096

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

static bool service_exists(const char *name)
{
	char unit[PATH_MAX];

	snprintf(unit, sizeof(unit), "/lib/systemd/system/%s.service", name);
	return service_is_masked(name) || access(unit, F_OK) == 0;
}

bool proxmox_firewall_is_enabled(void)
{
	return (service_exists("pve-firewall") || service_exists("proxmox-firewall")) &&
	       proxmox_switch(PVE_FOLDER, "firewall/cluster.fw", "enable", false);
}

static bool iptables_filters_node(struct arena *arena, const char *command)
{
	const char *rules = tool_output(arena, command);

	return strstr(rules, "\n-A INPUT -j PVEFW-INPUT\n") &&
	       strstr(rules, "\n-A PVEFW-INPUT -j PVEFW-HOST-IN\n") &&
	       strstr(rules, "\n-A PVEFW-HOST-IN ");
}

/* proxmox-firewall first loads a skeleton, in which the chain cluster-in is empty. */
static bool nftables_filters_node(struct arena *arena)
{
	const char *rules = tool_output(arena, "nft --terse list table inet proxmox-firewall");

	if (strstr(rules, "flags dormant") || strstr(rules, "chain cluster-in {\n\t}"))
		return false;
	return strstr(rules, "hook input") && strstr(rules, "drop");
}

bool proxmox_rules_are_missing(bool only_node)
{
	_cleanup_arena_ struct arena arena = {};
	const bool has_ipv6 = access("/proc/net/if_inet6", F_OK) == 0;
	char node[HOST_NAME_MAX + 1] = "", file[NAME_MAX];

	gethostname(node, sizeof(node) - 1);
	snprintf(file, sizeof(file), "nodes/%.*s/host.fw", (int)strcspn(node, "."), node);
	if (!proxmox_switch(PVE_FOLDER, file, "enable", true))
		return !only_node &&
		       !strstr(tool_output(&arena, "iptables-save"),
			       "-A FORWARD -j PVEFW-FORWARD") &&
		       !strstr(tool_output(&arena, "nft list tables"), "proxmox-firewall-guests");
	if (iptables_filters_node(&arena, "iptables-save"))
		return has_ipv6 && !iptables_filters_node(&arena, "ip6tables-save");
	return !nftables_filters_node(&arena);
}

bool bridge_setting_is_on(const char *name)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	size_t bytes;

	if (file_read(path_in(BRIDGE_SETTINGS, name, path), SETTING_BYTES, &text, &bytes) < 0)
		return false;
	return text[0] != '0';
}

bool proxmox_left_br_netfilter(void)
{
	if (!bridge_setting_is_on("bridge-nf-call-iptables") &&
	    !bridge_setting_is_on("bridge-nf-call-ip6tables"))
		return false;
	return service_is_masked("pve-firewall") || !proxmox_firewall_is_enabled();
}
