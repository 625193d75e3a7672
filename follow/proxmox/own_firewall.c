// SPDX-License-Identifier: GPL-2.0
/* Reads back from the kernel what Proxmox VE's own firewall filters, and decides whether guests
 * stay wired for it. It needs neither a quorum nor a running follower. */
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

static bool node_uses_nftables(const char *folder)
{
	return proxmox_switch(folder, "local/host.fw", "nftables", false);
}

int pve_set_firewall_bridges(const char *folder, bool wanted)
{
	_cleanup_close_ int fd = -1;

	if (!service_is_masked("pve-firewall"))
		return 0;
	if (!wanted && unlink(IPTABLES_FLAG) < 0 && errno != ENOENT)
		return fail_errno(-errno, IPTABLES_FLAG);
	if (!wanted || node_uses_nftables(folder))
		return 0;
	fd = open(IPTABLES_FLAG, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
	if (fd < 0)
		return fail_errno(-errno, IPTABLES_FLAG);
	return 0;
}

/* Returns `otherwise` if the guest has no configuration. */
static bool nic_has_firewall(const char *folder, const char *id, const char *nic, bool otherwise)
{
	_cleanup_(firewall_free) struct firewall scratch = {};
	_cleanup_(globfree) glob_t found = {};
	_cleanup_free_ char *text = NULL;
	const char *net;
	size_t bytes;

	glob(import_text(&scratch, "%s/nodes/*/*/%s.conf", folder, id), 0, NULL, &found);
	/* The configuration may be on its way to another node's folder. */
	if (!found.gl_pathc || file_read(found.gl_pathv[0], PLATFORM_FILE_BYTES, &text, &bytes) < 0)
		return otherwise;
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
	bool is_enabled, needs_bridges;
	int r = link_table_read(&table);

	if (r < 0)
		return fail_errno(r, "cannot list the devices");
	if (access(arena_printf(&arena, "%s/nodes", folder), F_OK) < 0)
		return fail(-ENOENT, "%s/nodes is not there: does pve-cluster run?", folder);
	is_enabled = proxmox_switch(folder, "firewall/cluster.fw", "enable", false);
	rules.ipv4 = tool_output(&arena, "iptables-save");
	rules.ipv6 = tool_output(&arena, "ip6tables-save");
	rules.nftables =
		tool_output(&arena, "nft list map bridge proxmox-firewall-guests vm-map-in");
	rules.uses_iptables = strstr(rules.ipv4, "fwln+");
	rules.sees_bridges =
		*tool_output(&arena, "cat /proc/sys/net/bridge/bridge-nf-call-iptables") != '0';
	needs_bridges = rules.uses_iptables ||
			(access(IPTABLES_FLAG, F_OK) == 0 && !node_uses_nftables(folder));
	for (size_t i = 0; i < table.nr; i++) {
		const struct link_event *link = &table.links[i];
		const struct link_event *bridge = link_table_find(&table, link->bridge);
		const bool has_bridge = bridge && device_name_matches("fwbr*", bridge->name);
		char kind[8], id[16], nic[4];
		const char *file;
		bool is_filtered;

		if (sscanf(link->name, "%7[a-z]%15[0-9]i%3[0-9]", kind, id, nic) != 3 ||
		    !word_listed("tap veth", kind))
			continue;
		file = arena_printf(&arena, "firewall/%s.fw", id);
		is_filtered = is_enabled && proxmox_switch(folder, file, "enable", false);
		if (!nic_has_firewall(folder, id, nic, is_filtered))
			continue;
		/* Enabling a firewall plugs no NIC anew, so one that is off needs a bridge too. */
		if (needs_bridges && !has_bridge && (is_filtered || bridge))
			unbridged = arena_printf(&arena, "%s %s", unbridged, id);
		else if (is_filtered && !has_rules(&arena, &rules, link->name))
			open = arena_printf(&arena, "%s %s", open, id);
	}
	if (*unbridged)
		return fail(-EAGAIN,
			    "Proxmox VE's firewall sees no guest without a firewall bridge. "
			    "Migrate these, or stop and start them:%s",
			    unbridged);
	if (is_enabled && !rules.uses_iptables &&
	    !strstr(tool_output(&arena, "nft list tables"), "proxmox-firewall"))
		return fail(-ENODATA,
			    "Proxmox VE's firewall has no rules for this node and its guests%s",
			    open);
	if (*open)
		return fail(-EAGAIN, "Proxmox VE's firewall does not filter these guests:%s", open);
	return 0;
}
