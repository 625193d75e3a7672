/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_NETFILTER_H
#define DFW_LOADER_NETFILTER_H

#include "common/base/arena.h"
#include "libdfw/model/vports/links.h"

/* Finds other software's rules at the hooks of netfilter that a forwarded frame passes. It does not
 * interpret them: any rule there counts. Each member names the first table with one, or is null. */

struct device_chain {
	const char *device; /* a name, or with `is_prefix` the beginning of names */
	bool is_prefix;
	const char *table;
};

struct netfilter_rules {
	const char *on_bridges; /* for each bridged frame */
	const char *on_routes;	/* for routed packets, and for bridged ones with br_netfilter */
	LIST_OF(struct device_chain) on_devices;
};

/* Adds the rules of nftables, whose changes the kernel announces. The instance's own are left out.
 * Returns 0 or a negative errno. */
[[nodiscard]] int netfilter_read_nftables(struct arena *arena, const char *instance,
					  struct netfilter_rules *rules);
/* Adds the legacy tables of iptables and ebtables, and the BPF programs. Nothing announces their
 * changes. A table that cannot be read counts as one with rules. */
void netfilter_read_others(struct arena *arena, struct netfilter_rules *rules);

const char *netfilter_on_device(const struct netfilter_rules *rules, const struct link_event *link);

/* Whether conntrack or IPVS may look at routed packets, which they do without any rule there. */
bool netfilter_tracks(void);
/* Whether br_netfilter shows the frames of all bridges to the hooks of IP. */
bool netfilter_sees_bridges(void);

#endif
