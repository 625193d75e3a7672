/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_GUARDS_GUARD_PARTS_H
#define DFW_LOADER_GUARDS_GUARD_PARTS_H

/* What the files behind bridge_guard.h share. */

#include "loader/guards/bridge_guard.h"

#define GUARD_LOOK_NS	SECOND_NS	 /* between checks of the rules, which others may flush */
#define GUARD_ANSWER_NS (10 * SECOND_NS) /* how long a command waits for Open vSwitch */

/* ---- bridge_guard.c -------------------------------------------------------------------------- */

/* Merges the guards from commands and from the configuration. */
json_t *wanted_guards(const struct config *config, const json_t *guarded);
/* Updates the nftables tables for the host's own vports. nft may not be installed, so its absence
 * fails no command, and is retried only rarely. */
void update_host_tables(struct bridge_guard *guard);
/* Scans the devices twice, without changing any rule: first to find the Open vSwitch bridges, and
 * again once their ports are known. */
int scan_with_switches(struct bridge_guard *guard, const json_t *guarded, struct guard_scan *scan);
/* Updates the guards' rules, and waits until Open vSwitch has confirmed them. */
int settle_guards(struct bridge_guard *guard, uint64_t timeout_ns);

/* ---- guard_switches.c ------------------------------------------------------------------------ */

struct ovs *find_switch(const struct bridge_guard *guard, const char *name);
/* Starts tracking the guarded Open vSwitch bridges, or all of them if `guards` is NULL. */
void add_switches(struct bridge_guard *guard, const char *instance, const struct link_table *table,
		  const json_t *guards);
/* Updates the rules of an Open vSwitch bridge. The device scan must be newer than the bridge's list
 * of ports, so that it has the device of each port. */
void write_switch(const struct bridge_guard *guard, struct ovs *ovs);
/* Reads the replies from Open vSwitch. Returns whether an exchange with a bridge has completed. */
bool read_switches(struct bridge_guard *guard);
/* Waits briefly for Open vSwitch. Returns false if no reply is pending, or after the deadline. */
bool await_switch(const struct bridge_guard *guard, uint64_t until_ns);
/* Stops tracking the Open vSwitch bridges that no longer need it. Call this only just before a
 * device scan, since the previous scan points to their names. */
void drop_switches(struct bridge_guard *guard);
void note_switch_faults(const struct bridge_guard *guard, struct guard_scan *scan, bool must_drop);
/* Whether the ports of a guarded Open vSwitch bridge are unknown. Blocked ports then stay
 * blocked. */
bool switch_is_unknown(const struct bridge_guard *guard);
/* Queries the Open vSwitch bridges. A disconnected one is retried at each tick, since it loses its
 * rules when it restarts. */
void ask_switches(struct bridge_guard *guard);
/* Tracks all Open vSwitch bridges, since a crashed dfwd may have left rules in an unguarded one. */
int add_all_switches(struct bridge_guard *guard, const char *instance);

/* ---- guard_nft.c ----------------------------------------------------------------------------- */

int delete_guard_table(const struct guard_table *table, const char *instance);
int update_guard_table(struct bridge_guard *guard, size_t i, bool quiet);
/* Updates the table of the bridge family. If nft refuses it, the kernel may be unable to match
 * bridges by name, so this retries with rules that cover all bridges. */
int update_bridge_table(struct bridge_guard *guard);
int write_boot_file(struct bridge_guard *guard);
/* Forgets the tables that another program has flushed. Returns whether there is one. */
bool notice_flush(struct bridge_guard *guard);

/* ---- guard_counters.c ------------------------------------------------------------------------ */

/* Writes the guards' drop counters to a file, since dfw-export may not read nftables. */
void publish_drops(struct bridge_guard *guard);

/* ---- guard_reports.c ------------------------------------------------------------------------- */

struct guard_status describe_guard(const struct bridge_guard *guard, struct arena *arena,
				   const char *key);

#endif
