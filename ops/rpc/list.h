/* SPDX-License-Identifier: GPL-2.0 */
/*
 * All operations, by the process that runs them: see enum runner. A file defines CALLER, DFWD
 * and DFWSYNCD, and includes this list to make its table.
 *
 * CLUSTER(process, name, role) is a command that asks all hosts: see CLUSTER_OPERATION(). The role
 * is the least privileged one that may call it in the API: OPERATOR, VIEWER or TENANT.
 */
/* clang-format off */
#ifndef CLUSTER
#define CLUSTER(process, name, role) process(name)
#endif

/* Status and counters */
CALLER(service_list)
CALLER(quota)
CLUSTER(CALLER, stats, TENANT)
CALLER(host_counters)
CALLER(host_status)
DFWD(status)
DFWD(drift)
DFWD(host_health)
DFWD(host_problems)
CALLER(doctor)
CALLER(report)
CALLER(report_path)
CALLER(audit)
CALLER(host_audit)
DFWD(audit_add)
DFWD(audit_keep)

/* Flows, drops and rules */
CALLER(flow_list)
CALLER(flow_find)
CALLER(host_flows)
CALLER(flow_history)
DFWD(host_flow_log)
DFWD(first_hosts)
CALLER(kill_flows)
DFWD(flow_kill)
CALLER(drops)
CALLER(host_drops)
CALLER(rules)
CALLER(host_rules)
CALLER(vport_rules)
CALLER(watch)
DFWD(events)
CALLER(capture)
DFWD(host_capture)

/* Vports: reading */
CALLER(vport_list)
CALLER(vport_show)
CALLER(host_vport)
CALLER(vport_on)

/* Vports: writing */
DFWD(vport_add)
DFWD(vport_set)
DFWD(vport_confirm)
DFWD(vport_del)
DFWSYNCD(vport_remove)
DFWSYNCD(vport_grant)
CALLER(vport_read_back)
CALLER(vport_apply)
DFWD(apply_here)
DFWD(vport_open)
DFWD(address_seek)
CALLER(open_vports)

/* The records of VMs */
CALLER(vm_list)
CALLER(vm_show)
CALLER(vm_set)
DFWD(vm_set_here)
DFWD(vm_forget)
DFWD(inventory_submit)
DFWSYNCD(inventory_may_decide)
DFWSYNCD(inventory_await)

/* Machines outside */
CALLER(machine_list)
CALLER(machine_show)
CALLER(machine_add)
CALLER(machine_set)
CALLER(machine_del)
CALLER(machine_apply)
DFWD(machine_write)

/* Groups and quarantine */
DFWD(quarantine)
DFWD(unquarantine)
DFWD(quarantine_repeat)
DFWSYNCD(quarantine_submit)
CLUSTER(CALLER, group_list, TENANT)
CLUSTER(CALLER, group_show, TENANT)
CALLER(group_add)
CALLER(group_del)
DFWD(members_add)
DFWD(members_del)
DFWD(members_compare)
DFWSYNCD(record_compare)

/* Policy */
CALLER(policy_check)
CALLER(policy_draft)
CALLER(policy_apply)
CALLER(policy_edit)
CALLER(policy_confirm)
CALLER(policy_rollback)
CALLER(policy_history)
CALLER(policy_drift)
CALLER(policy_show)
CALLER(policy_text)
CALLER(policy_suggest)
CALLER(rule_add)
CALLER(rule_del)
DFWD(policy_write)
DFWSYNCD(policy_publish)
DFWSYNCD(policy_wait)
DFWD(policy_notes)
DFWD(policy_probe)
DFWD(policy_probe_delta)
DFWD(policy_try)
DFWD(policy_outline)
DFWD(sandbox_failed)

/* Followers */
DFWD(follower_blocks)
DFWD(follower_changes)
DFWD(follower_owner_change)
DFWD(follower_stops)
DFWD(follower_parts)
DFWD(follower_groups)
DFWD(follower_write)
DFWD(follower_rules)
DFWD(follower_forget)

/* Staged policy */
CALLER(policy_stage)
CALLER(stage_promote)
DFWD(stage_prepare)
DFWD(stage_finish)
CLUSTER(DFWD, stage_discard, OPERATOR)

/* Diff, lint and trace */
CALLER(trace_packet)
DFWD(trace)
CALLER(policy_diff)
CALLER(policy_lint)
CALLER(policy_test)
CALLER(kept_flows)
CALLER(vport_readiness)
DFWD(monitored_vports)
CLUSTER(DFWD, stage_report, VIEWER)
DFWD(inventory)
DFWD(policy_flows)

/* Uplinks and guards */
DFWD(uplink_add)
DFWD(uplink_set)
DFWD(uplink_del)
CLUSTER(CALLER, uplink_list, VIEWER)
CLUSTER(CALLER, uplink_stats, VIEWER)
DFWD(bridge_guard)
DFWD(bridge_open)
DFWD(routed_guard)
DFWD(routed_open)
DFWD(followed_guards)
DFWD(guards_follow)

/* Live migration */
CALLER(migrate_prepare)
DFWSYNCD(migrate_begin)
DFWSYNCD(migrate_wait)
DFWSYNCD(migrate_start)
DFWSYNCD(migrate_activate)
DFWSYNCD(migrate_rollback)
DFWSYNCD(migrate_status)
DFWSYNCD(sync_status)

/* API tokens */
CALLER(token_add)
CALLER(token_list)
CALLER(token_revoke)
CALLER(token_resume)
DFWD(token_store)
DFWD(token_drop)
DFWSYNCD(token_check)

/* Cluster */
DFWSYNCD(cluster_status)
DFWSYNCD(host)
DFWSYNCD(echo)
DFWSYNCD(change_publish)
DFWSYNCD(change_await)
DFWSYNCD(cluster_log_append)
DFWSYNCD(cluster_log_seal)
DFWSYNCD(cluster_log_list)
DFWSYNCD(cluster_log_fetch)
DFWSYNCD(cluster_takeover)
CALLER(cluster_leave)
DFWD(membership_check)
DFWSYNCD(leave_now)
DFWSYNCD(cluster_reload)
DFWSYNCD(cluster_certificates)
DFWSYNCD(policy_inherit)
DFWSYNCD(recovery_compare)
DFWSYNCD(recovery_force)
DFWSYNCD(sync_counters)
CALLER(shutdown)
DFWD(dfwd_exit)

/* Routing of requests to other hosts */
DFWSYNCD(ask)
DFWSYNCD(locate)
DFWSYNCD(registry_list)

/* The link between the daemons */
DFWSYNCD(link_hello)
DFWSYNCD(link_vports)
DFWSYNCD(link_audited)
DFWSYNCD(link_sought)
DFWD(link_policy_check)
DFWD(link_policy_prepare)
DFWD(link_policy_flip)
DFWD(link_policy_save)
DFWD(link_change)
DFWD(link_inventory_open)
DFWD(link_inventory)
DFWD(link_inventory_fetch)
DFWSYNCD(link_inventory_unsent)
DFWD(link_quarantines)
DFWSYNCD(link_quarantined)
DFWD(link_remote_vports)
DFWD(link_vport_watch)
DFWD(link_vport_maps)
DFWD(link_vports_prepare)
DFWD(link_vport_hold)
DFWD(link_vport_quiet)
DFWD(link_vport_copied)
DFWD(link_vport_activate)
DFWD(link_vport_release)
DFWD(link_member)
DFWD(link_endpoints)
DFWD(link_recovery_vports)
DFWD(link_recovery_end)
DFWD(link_audit)
DFWD(link_ping)

#undef CLUSTER
#undef CALLER
#undef DFWD
#undef DFWSYNCD
