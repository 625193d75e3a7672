/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_HOST_TABLES_H
#define DFW_LOADER_HOST_TABLES_H

#include "loader/guards/guard_tables.h"
#include "loader/host/host_devices.h"

/*
 * Writes the nftables tables that complete the host's own firewall.
 *
 *   - HOST_TABLE drops the packets that the datapath has passed only for forwarding. On a device to
 *     which the datapath is not attached, it applies the fallback rules (host_rules.h).
 *   - HOST_INGRESS_TABLE lets denied packets reach DNAT, see bpf/deferred_drop.h.
 *   - HOST_IP4_TABLE and HOST_IP6_TABLE drop those packets if HOST_TABLE has been deleted. They are
 *     in other families, so that no single command removes both and leaves HOST_INGRESS_TABLE.
 *   - HOST_BOOT_TABLE applies the fallback rules from the boot until dfwd has started.
 *
 * Invariant: fallback rules come only from confirmed vports and a confirmed policy. Nothing could
 * take them back at the end of a commit-confirm if dfwd is dead, or after a reboot.
 */

struct host_tables {
	struct realised *realised;
	struct host_devices *devices;

	char *rules; /* the chains with the fallback rules; NULL: no vport has any */
	char inexact_rule[DFW_RULE_NAME_LEN]; /* one that they make stricter, or empty */
	uint64_t settings;   /* a hash of the policy and the vports that `rules` was made for */
	uint64_t changes;    /* the number of changes of groups and other vports at that time */
	uint64_t refresh_ns; /* such changes wait until this time of CLOCK_MONOTONIC */
};

/* Whether host_tables_refresh() has something to do. */
bool host_tables_outdated(const struct host_tables *tables);
/* Whether dfwd could not read or load the policy of a confirmed vport. The rules from the boot must
 * then stay. */
bool host_lacks_policy(const struct host_tables *tables);
/* Brings `rules` up to date. */
void host_tables_refresh(struct host_tables *tables);
/* Writes the nft commands that create or update one of these tables. */
void host_table_write(FILE *file, const struct guard_table *table,
		      const struct host_tables *tables);

#endif
