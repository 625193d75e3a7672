// SPDX-License-Identifier: GPL-2.0
/* Reads back from the kernel what Proxmox VE's own firewall filters, and keeps the guests wired so
 * that it can take over again. It needs neither a quorum nor a running follower. */
#include <fcntl.h>
#include <glob.h>

#include "libdfw/model/vports/link_table.h"
#include "ops/status/proxmox_node.h"
#include "common/base/file.h"
#include "common/system/tool.h"
#include "follow/proxmox/pve.h"

/* pve-firewall creates this file unless the node uses nftables. Proxmox VE gives a NIC a firewall
 * bridge only while it exists, and the rules for iptables see no other NIC. */
#define IPTABLES_FLAG "/run/proxmox-nftables-firewall-force-disable"

struct kernel_rules {
	const char *ipv4, *ipv6, *nftables;
	bool uses_iptables, sees_bridges;
};

int pve_keep_firewall_bridges(const char *folder)
{
	_cleanup_close_ int fd = -1;

	if (!service_is_masked("pve-firewall") ||
	    proxmox_switch(folder, "local/host.fw", "nftables", false))
		return 0;
	fd = open(IPTABLES_FLAG, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
	if (fd < 0)
		return fail_errno(-errno, IPTABLES_FLAG);
	return 0;
}

static bool must_be_filtered(const char *folder, const char *id, const char *nic)
{
	_cleanup_(firewall_free) struct firewall scratch = {};
	_cleanup_(globfree) glob_t found = {};
	_cleanup_free_ char *text = NULL;
	const char *net;
	size_t bytes;

	if (!proxmox_switch(folder, import_text(&scratch, "firewall/%s.fw", id), "enable", false))
		return false;
	glob(import_text(&scratch, "%s/nodes/*/*/%s.conf", folder, id), 0, NULL, &found);
	/* The configuration may be on its way to another node's folder. */
	if (!found.gl_pathc || file_read(found.gl_pathv[0], PLATFORM_FILE_BYTES, &text, &bytes) < 0)
		return true;
	net = proxmox_setting(&scratch, text, import_text(&scratch, "net%s", nic));
	return net && proxmox_nic_has_firewall(&scratch, net);
}

static bool has_rules(struct arena *arena, const struct kernel_rules *rules, const char *device)
{
	const char *jump = arena_printf(arena, "-j %s-IN", device);

	if (!rules->uses_iptables)
		return strstr(rules->nftables, arena_printf(arena, "\"%s\"", device));
	/* A guest that has just arrived is missing from this chain until the next update. */
	if (strstr(rules->ipv4, "PVEFW-FWBR-IN") &&
	    !(strstr(rules->ipv4, jump) && strstr(rules->ipv6, jump)))
		return false;
	return rules->sees_bridges;
}

int pve_check_own_firewall(const char *folder)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_link_table_ struct link_table table = {};
	struct kernel_rules rules;
	const char *open = "", *unbridged = "";
	int r = link_table_read(&table);

	if (r < 0)
		return fail_errno(r, "cannot list the devices");
	if (access(arena_printf(&arena, "%s/nodes", folder), F_OK) < 0)
		return fail(-ENOENT, "%s/nodes is not there: does pve-cluster run?", folder);
	if (!proxmox_switch(folder, "firewall/cluster.fw", "enable", false))
		return 0;
	rules.ipv4 = tool_output(&arena, "iptables-save");
	rules.ipv6 = tool_output(&arena, "ip6tables-save");
	rules.nftables =
		tool_output(&arena, "nft list map bridge proxmox-firewall-guests vm-map-in");
	rules.uses_iptables = strstr(rules.ipv4, "fwln+");
	rules.sees_bridges =
		*tool_output(&arena, "cat /proc/sys/net/bridge/bridge-nf-call-iptables") != '0';
	for (size_t i = 0; i < table.nr; i++) {
		const struct link_event *link = &table.links[i];
		const struct link_event *bridge = link_table_find(&table, link->bridge);
		char kind[8], id[16], nic[4];

		if (sscanf(link->name, "%7[a-z]%15[0-9]i%3[0-9]", kind, id, nic) != 3 ||
		    !word_listed("tap veth", kind) || !must_be_filtered(folder, id, nic))
			continue;
		if (rules.uses_iptables && !(bridge && device_name_matches("fwbr*", bridge->name)))
			unbridged = arena_printf(&arena, "%s %s", unbridged, id);
		else if (!has_rules(&arena, &rules, link->name))
			open = arena_printf(&arena, "%s %s", open, id);
	}
	if (!rules.uses_iptables &&
	    !strstr(tool_output(&arena, "nft list tables"), "proxmox-firewall"))
		return fail(-ENODATA,
			    "Proxmox VE's firewall has no rules for this node and its guests%s",
			    open);
	if (*unbridged)
		return fail(-EAGAIN,
			    "Proxmox VE's firewall sees no guest without a firewall bridge. "
			    "Migrate these, or stop and start them:%s",
			    unbridged);
	if (*open)
		return fail(-EAGAIN, "Proxmox VE's firewall does not filter these guests:%s", open);
	return 0;
}
