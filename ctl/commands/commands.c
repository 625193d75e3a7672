// SPDX-License-Identifier: GPL-2.0
/* Lists all of dfwctl's commands, for the parser, the help, the completion and the man page. */
#include "ctl/cli/options.h"
#include "ctl/cli/topic.h"

/* The commands of each topic, in the order of the help. Each NAME_command is defined in the file
 * that implements it. */
#define STATUS_COMMANDS(X) \
	X(status)          \
	X(doctor)          \
	X(audit)           \
	X(report)

#define VPORT_COMMANDS(X)  \
	X(vport_add)       \
	X(vport_set)       \
	X(vport_apply)     \
	X(vport_adopt)     \
	X(vport_readiness) \
	X(vport_confirm)   \
	X(vport_del)       \
	X(vport_grant)     \
	X(vport_list)      \
	X(vport_show)      \
	X(vport_on)

#define INVENTORY_COMMANDS(X) \
	X(vm_list)            \
	X(vm_show)            \
	X(vm_settle)          \
	X(vm_forget)          \
	X(vm_import)          \
	X(machine_add)        \
	X(machine_set)        \
	X(machine_del)        \
	X(machine_list)       \
	X(machine_show)       \
	X(wave_add)           \
	X(wave_list)          \
	X(wave_export)        \
	X(wave_cancel)        \
	X(wave_finish)

#define UPLINK_COMMANDS(X) \
	X(uplink_add)      \
	X(uplink_set)      \
	X(uplink_del)      \
	X(uplink_list)     \
	X(uplink_stats)

#define GUARD_COMMANDS(X) \
	X(bridge_guard)   \
	X(bridge_open)    \
	X(bridge_list)    \
	X(routed_guard)   \
	X(routed_open)

#define GROUP_COMMANDS(X)  \
	X(group_list)      \
	X(group_show)      \
	X(group_add)       \
	X(group_del)       \
	X(block)           \
	X(block_list)      \
	X(unblock)         \
	X(feed_add)        \
	X(feed_list)       \
	X(feed_update)     \
	X(feed_del)        \
	X(quarantine)      \
	X(quarantine_list) \
	X(unquarantine)

#define POLICY_COMMANDS(X) \
	X(policy_check)    \
	X(policy_apply)    \
	X(policy_edit)     \
	X(rule_add)        \
	X(rule_del)        \
	X(policy_diff)     \
	X(policy_lint)     \
	X(policy_test)     \
	X(policy_fmt)      \
	X(policy_show)     \
	X(policy_suggest)  \
	X(policy_stage)    \
	X(stage_report)    \
	X(stage_show)      \
	X(stage_promote)   \
	X(stage_discard)   \
	X(policy_confirm)  \
	X(policy_history)  \
	X(policy_rollback) \
	X(import)          \
	X(service_list)    \
	X(rules)           \
	X(quota)

#define TRAFFIC_COMMANDS(X) \
	X(flow_list)        \
	X(flow_find)        \
	X(flow_history)     \
	X(flow_spread)      \
	X(flow_kill)        \
	X(stats)            \
	X(drops)            \
	X(capture)          \
	X(top)              \
	X(trace)            \
	X(watch)

#define API_COMMANDS(X) \
	X(login)        \
	X(logout)       \
	X(token_add)    \
	X(token_list)   \
	X(token_revoke) \
	X(token_resume) \
	X(api_start)    \
	X(api_stop)     \
	X(api_certificate)

#define CLUSTER_COMMANDS(X)    \
	X(cluster_init)        \
	X(cluster_invite)      \
	X(cluster_pending)     \
	X(cluster_request)     \
	X(cluster_join)        \
	X(cluster_revoke)      \
	X(cluster_forget)      \
	X(cluster_renew)       \
	X(cluster_adopt)       \
	X(cluster_recover)     \
	X(cluster_rotate)      \
	X(cluster_status)      \
	X(sync_status)         \
	X(sync_counters)       \
	X(cluster_maintenance) \
	X(cluster_takeover)    \
	X(cluster_store)       \
	X(cluster_address)     \
	X(cluster_site)        \
	X(cluster_leave)

#define MIGRATE_COMMANDS(X) \
	X(migrate_prepare)  \
	X(migrate_start)    \
	X(migrate_activate) \
	X(migrate_rollback) \
	X(migrate_status)

#define HOST_COMMANDS(X) \
	X(backup)        \
	X(restore)       \
	X(shutdown)      \
	X(version)       \
	X(help)

#define TOPICS(T)                                                                        \
	T(status, "Health and audit", STATUS_COMMANDS)                                   \
	T(vport, "Vports", VPORT_COMMANDS)                                               \
	T(inventory, "VMs, inventories, machines outside and waves", INVENTORY_COMMANDS) \
	T(uplink, "Uplinks", UPLINK_COMMANDS)                                            \
	T(guard, "Guards of bridges and routed devices", GUARD_COMMANDS)                 \
	T(group, "Groups, blocks and quarantine", GROUP_COMMANDS)                        \
	T(policy, "Policy and rules", POLICY_COMMANDS)                                   \
	T(traffic, "Flows, drops and traces", TRAFFIC_COMMANDS)                          \
	T(api, "API server and access tokens", API_COMMANDS)                             \
	T(cluster, "Cluster and replication", CLUSTER_COMMANDS)                          \
	T(migrate, "Live migration", MIGRATE_COMMANDS)                                   \
	T(host, "Backup, shutdown, version and help", HOST_COMMANDS)

#define DECLARE(name)			     extern const struct command name##_command;
#define DECLARE_TOPIC(name, title, COMMANDS) COMMANDS(DECLARE)
TOPICS(DECLARE_TOPIC)

/* Check at compile time that each cluster-wide operation in list.h has a command in TOPICS. */
#define CLUSTER(process, name, role) static_assert(sizeof(name##_command), "see TOPICS");
#define CALLER(name)
#define DFWD(name)
#define DFWSYNCD(name)
#include "ops/rpc/list.h"

const struct command version_command = {
	.name = "version",
	.help = "the version of dfwctl",
	.anywhere = true,
	.run = run_version,
};

static const struct option_spec help_options[] = {
	{.name = "--all", .help = "list all commands, and the options that they share"}};

const struct command help_command = {
	.name = "help",
	OPTIONS(help_options),
	.argument = {.name = "COMMAND",
		     .help = "the command (a list of the daily ones)",
		     .completion = COMPLETE_COMMAND,
		     .optional = true,
		     .repeats = true},
	.help = "usage of a command",
	.anywhere = true,
	.run = run_help,
};

#define ADDRESS(name)			 &name##_command,
#define ADDRESSES(name, title, COMMANDS) COMMANDS(ADDRESS)
static const struct command *const all_commands[] = {TOPICS(ADDRESSES)};

#define TOPIC(name, title, COMMANDS) \
	{#name, title, (const struct command *const[]){COMMANDS(ADDRESS) NULL}},
static const struct help_topic all_topics[] = {TOPICS(TOPIC)};

void commands_register(void)
{
	commands = all_commands;
	nr_commands = ARRAY_SIZE(all_commands);
	help_topics = all_topics;
	nr_help_topics = ARRAY_SIZE(all_topics);
}
