/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STATUS_RECORDS_H
#define DFW_STATUS_RECORDS_H

/* The records of status, doctor, drift and shutdown. */

#include "libdfw/model/host_records.h"
#include "libdfw/model/vports/open_reason.h"
#include "ops/cluster/cluster_records.h"
#include "ops/flows/flow_log_records.h"
#include "ops/groups/feeds.h"
#include "ops/status/problem_kinds.h"

/* ---- Problems -------------------------------------------------------------------------------- */

ENUM_DECLARE(problem);

enum problem_severity {
	PROBLEM_IS_ERROR,
	PROBLEM_IS_WARNING,
};
ENUM_DECLARE(problem_severity);

#define FOUND_PROBLEM_FIELDS(F)                                                            \
	F(problem, name, VIEWER, "its kind, see PROBLEMS")                                 \
	F(problem_severity, severity, VIEWER, "\"error\" or \"warning\"")                  \
	F(optional_string, host, VIEWER, "its host; null: the cluster, or a host in none") \
	F(optional_string, subject, VIEWER, "the vport, device or guard of that host")     \
	F(string, text, VIEWER, "the problem, as a sentence")                              \
	F(string, advice, VIEWER, "the remedy")
RECORD_DECLARE(found_problem, FOUND_PROBLEM_FIELDS);

/* A problem as one host reports it to another. */
#define REPORTED_PROBLEM_FIELDS(F)                                                     \
	F(string, name, VIEWER, "its kind, which an older release may not know")       \
	F(optional_string, subject, VIEWER, "the vport, device or guard of that host") \
	F(string, text, VIEWER, "the problem, as a sentence")
RECORD_DECLARE(reported_problem, REPORTED_PROBLEM_FIELDS);

#define HOST_PROBLEMS_ARGUMENTS_FIELDS(F)                   \
	F(boolean, warnings, VIEWER, "not only the errors") \
	F(boolean, skip_drift, VIEWER, "do not compare the kernel's tables with the policy")
RECORD_DECLARE(host_problems_arguments, HOST_PROBLEMS_ARGUMENTS_FIELDS);

#define DOCTOR_ARGUMENTS_FIELDS(F)                                                           \
	F(boolean, quick, VIEWER, "only the problems that status lists, without assertions") \
	F(boolean, no_drift, VIEWER,                                                         \
	  "take the drift that status finds, and do not wait for a complete comparison")
RECORD_DECLARE(doctor_arguments, DOCTOR_ARGUMENTS_FIELDS);

OPERATION_DECLARE(doctor, doctor_arguments, found_problem_list);
OPERATION_DECLARE(drift, empty, host_drift_list);

/* ---- The facts that only dfwd knows ---------------------------------------------------------- */

#define DFWD_STATUS_ARGUMENTS_FIELDS(F) \
	F(boolean, drift, VIEWER, "add \"drifted\", as in the result of drift")
RECORD_DECLARE(dfwd_status_arguments, DFWD_STATUS_ARGUMENTS_FIELDS);

#define QUARANTINED_VM_FIELDS(F)                                                               \
	F(string, vm, VIEWER, "the VM's name when its quarantine began")                       \
	F(string, vm_id, VIEWER, "its id; any VM that gets this id is in quarantine")          \
	F(optional_string, new_name, VIEWER, "the name of the VM that has the id now",         \
	  .omit_empty = true)                                                                  \
	F(optional_string, nic, VIEWER, "only this NIC is in quarantine", .omit_empty = true)  \
	F(optional_string, reason, VIEWER, "why")                                              \
	F(optional_string, incident, VIEWER, "the incident that holds it", .omit_empty = true) \
	F(boolean, strict, VIEWER, "true: it has no exceptions", .omit_empty = true)           \
	F(u32, began, VIEWER, "in seconds since 1970", .omit_empty = true)                     \
	F(string_list, vports, VIEWER, "its vports on all hosts")                              \
	F(boolean, local, VIEWER, "true: the cluster log does not have it yet", .omit_empty = true)
RECORD_DECLARE(quarantined_vm, QUARANTINED_VM_FIELDS);

#define FLOW_USAGE_FIELDS(F)                                                                   \
	F(string, vport, VIEWER, "name of the vport")                                          \
	F(u64, live_flows, VIEWER, "its flows that count towards the limit")                   \
	F(u64, max_flows, VIEWER, "the limit in force")                                        \
	F(optional_i64, no_room_ago_s, VIEWER, "seconds since a recent drop as flow-limit",    \
	  .omit_empty = true)                                                                  \
	F(optional_i64, answers_lost_ago_s, VIEWER,                                            \
	  "seconds since a recent drop of an answer to an evicted flow", .omit_empty = true)   \
	F(optional_i64, inspector_busy_ago_s, VIEWER,                                          \
	  "seconds since a recent drop as inspector-busy", .omit_empty = true)                 \
	F(optional_i64, no_memory_ago_s, VIEWER, "seconds since a recent drop as flow-memory", \
	  .omit_empty = true)
RECORD_DECLARE(flow_usage, FLOW_USAGE_FIELDS);

#define DFWD_STATUS_FIELDS(F)                                                                      \
	F(string, instance, VIEWER, "name of the instance")                                        \
	F(string, version, VIEWER, "version of dfwd")                                              \
	F(u32, pid, VIEWER, "its process id")                                                      \
	F(boolean, ready, VIEWER, "true: dfwd has started, and its policy is active")              \
	F(i64, uptime_ms, VIEWER, "time since dfwd started")                                       \
	F(u32, generation, VIEWER, "the active policy generation, 0: none")                        \
	F(i64, confirm_left_s, VIEWER,                                                             \
	  "seconds until that policy is rolled back, unless it is confirmed; 0: it stays")         \
	F(u32, revision, VIEWER,                                                                   \
	  "number of changes that became active on this host: policies and vports")                \
	F(i64, active_since_ms, VIEWER, "time since the last of these changes")                    \
	F(u64, vports, VIEWER, "number of vports")                                                 \
	F(u64, attached, VIEWER, "number of vports whose device exists and is filtered")           \
	F(i64, flows, VIEWER, "number of confirmed flows, of all vports")                          \
	F(optional_flow_usage, fullest, VIEWER, "the vport that is nearest to its limit of flows", \
	  .omit_empty = true)                                                                      \
	F(flow_usage_list, crowded, VIEWER,                                                        \
	  "the vports at 80 percent of it, or with such drops in the last 5 minutes",              \
	  .omit_empty = true)                                                                      \
	F(u64, events_lost, VIEWER, "number of events that did not fit into the ring buffer")      \
	F(u64, log_suppressed, VIEWER, "number of log lines that the rate limit left out")         \
	F(u64, changes_in_place, VIEWER,                                                           \
	  "number of changes of groups and vports, since dfwd's start, that changed the active "   \
	  "tables")                                                                                \
	F(u64, changes_rebuilt, VIEWER, "number of such changes that needed new tables",           \
	  .key = "changes_staged")                                                                 \
	F(u64, changes_no_space, VIEWER,                                                           \
	  "number of those that did not fit into the active tables")                               \
	F(u64, policies_queued, VIEWER, "number of requests that wait for the policy compiler")    \
	F(u64_map, sandbox_failures, VIEWER,                                                       \
	  "by reason: number of the compiler's sandboxes that have failed, in dfwd and dfw-api")   \
	F(boolean, dfwsyncd, VIEWER, "true: dfwsyncd is running and connected")                    \
	F(held_vport_list, held, VIEWER,                                                           \
	  "the vports that deny everything until they have migrated")                              \
	F(string_map, unclaimed, VIEWER, "by vport: why its absent VM does not count as stopped",  \
	  .omit_empty = true)                                                                      \
	F(string_map, machine_conflicts, VIEWER,                                                   \
	  "by machine outside: why an address lacks its tags", .omit_empty = true)                 \
	F(string_map, stranded, VIEWER, "by vport: why it stays held, although its VM sends",      \
	  .omit_empty = true)                                                                      \
	F(string_map, without_policy, VIEWER, "by vport: why its running VM has no rules",         \
	  .omit_empty = true)                                                                      \
	F(string_map, hook_warnings, VIEWER, "by vport: what a hook has found at its VM's start",  \
	  .omit_empty = true)                                                                      \
	F(string_list, without_flows, VIEWER,                                                      \
	  "the vports that have arrived without their flows in the last 10 minutes",               \
	  .omit_empty = true)                                                                      \
	F(unguarded_device_list, unguarded, VIEWER,                                                \
	  "the guests' devices that have no vport and are not trusted")                            \
	F(blocked_host_list, blocked_hosts, VIEWER,                                                \
	  "the members and protected hosts that this host blocks")                                 \
	F(quarantined_vm_list, quarantines, VIEWER, "the quarantined VMs of all hosts",            \
	  .omit_empty = true)                                                                      \
	F(covered_vport_list, covered, VIEWER, "the guests whose own addresses are blocked",       \
	  .omit_empty = true)                                                                      \
	F(string_map, address_conflicts, VIEWER,                                                   \
	  "by vport: the addresses of its VM that another machine uses too", .omit_empty = true)   \
	F(string_map, refused_addresses, VIEWER, "by vport: the addresses that its VM is refused", \
	  .omit_empty = true)                                                                      \
	F(string_map, surplus_addresses, VIEWER,                                                   \
	  "by vport: the addresses of its VM for which it has no room", .omit_empty = true)        \
	F(string_map, stranded_addresses, VIEWER,                                                  \
	  "by vport: the service addresses that no other VM may take over", .omit_empty = true)    \
	F(string_map, unvouched_addresses, VIEWER,                                                 \
	  "by vport: the addresses that its VM had merely taken, and that a rule names now",       \
	  .omit_empty = true)                                                                      \
	F(string_list, not_learning, VIEWER,                                                       \
	  "vports without an address that release 0.6 has made, and that do not learn",            \
	  .omit_empty = true)                                                                      \
	F(string_map, overridden, VIEWER,                                                          \
	  "by VM of any host: a setting that an operator and its platform give differently",       \
	  .omit_empty = true)                                                                      \
	F(string_map, look_alikes, VIEWER,                                                         \
	  "by vport or machine: a tag that only resembles one that the policy tests",              \
	  .omit_empty = true)                                                                      \
	F(string_map, evadable_denials, VIEWER,                                                    \
	  "by rule: the value in it that the owner of a guest chooses", .omit_empty = true)        \
	F(string_map, doubtful, VIEWER,                                                            \
	  "by VM of any host: whom it may be, and how to settle that", .omit_empty = true)         \
	F(string_map, missed, VIEWER,                                                              \
	  "by VM of any host: what it lacks of the settings of an earlier one with its id",        \
	  .omit_empty = true)                                                                      \
	F(string_map, lost_changes, VIEWER,                                                        \
	  "by VM or machine: a change that has lost to one from another host", .omit_empty = true) \
	F(string_map, underived, VIEWER, "by VM: why its vport lacks a change of its record",      \
	  .omit_empty = true)                                                                      \
	F(string_map, without_address, VIEWER,                                                     \
	  "by running vport without a known address: a denial that selects it as a peer",          \
	  .omit_empty = true)                                                                      \
	F(guard_status_list, guards, VIEWER, "the guards, see GUARDS")                             \
	F(u64_map, guard_drops, VIEWER, "the packets that guards have dropped, by their kind")     \
	F(optional_string, not_realised, VIEWER,                                                   \
	  "why the kernel lacks the wanted policy, vports or members; null: it has them")          \
	F(boolean, unsaved, VIEWER, "true: a change is enforced, but the disk has not taken it",   \
	  .omit_empty = true)                                                                      \
	F(string_map, closed_parts, VIEWER, "by tier: why its tenant's part does not build",       \
	  .omit_empty = true)                                                                      \
	F(string_list, unsaved_parts, VIEWER, "what the disk lacks", .omit_empty = true)           \
	F(string_map, closed_tiers, VIEWER,                                                        \
	  "by name: why a tenant's tier drops everything at its vports", .omit_empty = true)       \
	F(boolean, lost_cluster, VIEWER, "true: an upgrade has taken the host out of its cluster", \
	  .omit_empty = true)                                                                      \
	F(boolean, offload_unchecked, VIEWER,                                                      \
	  "true: the kernel hides the offload metadata of frames")                                 \
	F(steering_status_list, steering, VIEWER, "the policy's mirrors and inspectors",           \
	  .omit_empty = true)                                                                      \
	F(string_map, not_steered, VIEWER, "by vport: why `mirror` fails there",                   \
	  .omit_empty = true)                                                                      \
	F(string_map, not_inspected, VIEWER, "by vport: why `inspect` fails there",                \
	  .omit_empty = true)                                                                      \
	F(optional_string, inexact_at_boot, VIEWER,                                                \
	  "a rule that denies more until dfwd has started", .omit_empty = true)                    \
	F(string_map, lost_zones, VIEWER, "by rule: its time zone, which the host lacks",          \
	  .omit_empty = true)                                                                      \
	F(optional_string, other_firewall, VIEWER, "a chain of it that drops bridged frames",      \
	  .omit_empty = true)                                                                      \
	F(string_map, open_hosts, VIEWER, "by vport of this host itself: why it protects nothing", \
	  .omit_empty = true)                                                                      \
	F(feed_status_list, feeds, VIEWER, "the address feeds", .omit_empty = true)                \
	F(boolean, node_open, VIEWER, "only on a node of Proxmox VE that no firewall filters",     \
	  .omit_empty = true)                                                                      \
	F(boolean, br_netfilter, VIEWER, "only on a node of Proxmox VE where that is left on",     \
	  .omit_empty = true)                                                                      \
	F(flow_log_status, flow_log, VIEWER, "the state of the flow log")                          \
	F(optional_i64, free_bytes, VIEWER, "the space on the disk of the state directory")
RECORD_DECLARE(dfwd_status, DFWD_STATUS_FIELDS);

#define DFWD_REPORT_FIELDS(F)                                \
	F(dfwd_status, status, VIEWER, "", .embedded = true) \
	F(vport_drift_list, drifted, VIEWER,                 \
	  "the known differences between the kernel and the policy", .omit_empty = true)
RECORD_DECLARE(dfwd_report, DFWD_REPORT_FIELDS);

OPERATION_DECLARE(status, dfwd_status_arguments, dfwd_report);

/* ---- The facts that are read from the kernel and from files ---------------------------------- */

#define OPEN_DEVICE_FIELDS(F)                                   \
	F(string, vport, VIEWER, "name of the vport")           \
	F(optional_string, dev, VIEWER, "its device")           \
	F(open_reason, reason, VIEWER, "the reason, as a word") \
	F(string, why, VIEWER, "the reason, in words")
RECORD_DECLARE(open_device, OPEN_DEVICE_FIELDS);

#define BLOCKED_DEVICE_FIELDS(F)                      \
	F(string, vport, VIEWER, "name of the vport") \
	F(optional_string, dev, VIEWER, "its device")
RECORD_DECLARE(blocked_device, BLOCKED_DEVICE_FIELDS);

#define HOST_PROTECTION_FIELDS(F)                                         \
	F(string, vport, VIEWER, "its name")                              \
	F(optional_string, dev, VIEWER, "its device")                     \
	F(boolean, enforcing, VIEWER, "true: the kernel enforces it now") \
	F(i64, confirm_left_s, VIEWER, "seconds left for `vport confirm`; 0: no commit-confirm")
RECORD_DECLARE(host_protection, HOST_PROTECTION_FIELDS);

#define RULE_GAP_FIELDS(F)                            \
	F(string, vport, VIEWER, "name of the vport") \
	F(string, text, VIEWER, "the limit, in words")
RECORD_DECLARE(rule_gap, RULE_GAP_FIELDS);

#define PLATFORM_WARNING_FIELDS(F)                      \
	F(string, object, VIEWER, "name of the object") \
	F(string, text, VIEWER, "its fault")            \
	F(boolean, is_error, VIEWER, "true: it is an error", .key = "error", .omit_empty = true)
RECORD_DECLARE(platform_warning, PLATFORM_WARNING_FIELDS);

/* What a dfw-follow process reports, in its status file, about the platform that it mirrors, such
 * as Kubernetes. */
#define PLATFORM_REPORT_FIELDS(F)                                                                 \
	F(optional_string, why, VIEWER, "the reason for a lag; null: there is none")              \
	F(boolean, away, VIEWER, "true: the platform cannot be read")                             \
	F(i64, confirm_until, VIEWER, "Unix time at which an unconfirmed setup is undone",        \
	  .omit_empty = true)                                                                     \
	F(optional_string, rules, VIEWER, "a hash of its part, if all hosts must have the same",  \
	  .omit_empty = true)                                                                     \
	F(optional_string, cluster, VIEWER,                                                       \
	  "the platform's cluster, whose hosts have the same part", .omit_empty = true)           \
	F(i64, rules_since, VIEWER, "Unix time since which it has that part", .omit_empty = true) \
	F(u64, objects, VIEWER, "number of the platform's objects")                               \
	F(u64, vports, VIEWER, "number of its vports on this host")                               \
	F(u64, nr_warnings, VIEWER, "number of warnings about objects")                           \
	F(platform_warning_list, warnings, VIEWER, "the first hundred")
RECORD_DECLARE(platform_report, PLATFORM_REPORT_FIELDS);

#define FOLLOWED_PLATFORM_FIELDS(F)                                                   \
	F(string, name, VIEWER, "the platform")                                       \
	F(boolean, running, VIEWER, "false: its dfw-follow has ended, or hangs")      \
	F(i64, lag_ms, VIEWER, "time since dfw was last known to equal the platform") \
	F(platform_report, report, VIEWER, "", .embedded = true)
RECORD_DECLARE(followed_platform, FOLLOWED_PLATFORM_FIELDS);

#define PROBLEM_REPORT_FIELDS(F)                                                              \
	F(reported_problem_list, problems, VIEWER,                                            \
	  "the problems that the host has found on itself")                                   \
	F(feed_status_list, feeds, VIEWER, "the feeds that it downloads", .omit_empty = true) \
	F(followed_platform_list, followers, VIEWER, "its followers, without warnings")
RECORD_DECLARE(problem_report, PROBLEM_REPORT_FIELDS);
OPERATION_DECLARE(host_problems, host_problems_arguments, problem_report);

/* Reads the state of this host's followers from their files. */
struct followed_platform_list followers_read(const char *instance, struct arena *arena);

/* ---- status ---------------------------------------------------------------------------------- */

#define HOST_STATUS_ARGUMENTS_FIELDS(F)                                                        \
	F(u64, wait_ms, VIEWER, "wait up to this long until dfwd is ready")                    \
	F(boolean, warnings, VIEWER, "also list the warnings about the vports of other hosts") \
	F(boolean, skip_assertions, VIEWER, "do not test the assertions", .omit_empty = true)  \
	F(boolean, skip_drift, VIEWER, "with warnings: leave out the drift of other hosts")
RECORD_DECLARE(host_status_arguments, HOST_STATUS_ARGUMENTS_FIELDS);

enum cluster_membership {
	MEMBERSHIP_NONE,
	MEMBERSHIP_MEMBER,
	MEMBERSHIP_DFWSYNCD_DEAD,
};
ENUM_DECLARE(cluster_membership);

#define HOST_STATUS_FIELDS(F)                                                                      \
	F(dfwd_status, dfwd, VIEWER, "", .embedded = true)                                         \
	F(cluster_membership, cluster, VIEWER,                                                     \
	  "\"member\"; \"dfwsyncd-dead\": the host is in a cluster, but its dfwsyncd does not "    \
	  "run; null: it is in none")                                                              \
	F(saved_policies, policies, VIEWER, "", .embedded = true)                                  \
	F(open_device_list, open, VIEWER, "the vports that are open, see OPEN VPORTS")             \
	F(blocked_device_list, blocked_vports, VIEWER,                                             \
	  "the vports whose devices drop everything, since dfw cannot filter them")                \
	F(string_list, quarantined, VIEWER,                                                        \
	  "the names of this host's vports that are in quarantine")                                \
	F(string_list, monitoring, VIEWER,                                                         \
	  "the names of this host's vports that are in monitor mode")                              \
	F(string_list, unconfirmed_vports, VIEWER,                                                 \
	  "the names of this host's vports of VMs that await `vport confirm`", .omit_empty = true) \
	F(host_protection_list, host_vports, VIEWER,                                               \
	  "the vports that filter the host's own packets")                                         \
	F(string_list, without_resolver, VIEWER,                                                   \
	  "the names of this host's vports whose rules have host names, but no resolver")          \
	F(rule_gap_list, rule_gaps, VIEWER,                                                        \
	  "the limits that make rules inexact at this host's vports")                              \
	F(followed_platform_list, followers, VIEWER, "the followed platforms, see dfw-follow(8)")  \
	F(i64, api_certificate_expires, VIEWER,                                                    \
	  "only while dfw-api runs: the end of its certificate, in seconds since 1970",            \
	  .omit_empty = true)                                                                      \
	F(found_problem_list, problems, VIEWER, "the problems of this host and of the cluster")
RECORD_DECLARE(host_status, HOST_STATUS_FIELDS);

OPERATION_DECLARE(host_status, host_status_arguments, host_status);

/* ---- shutdown -------------------------------------------------------------------------------- */

#define SHUTDOWN_ARGUMENTS_FIELDS(F) \
	F(boolean, detach, OPERATOR, "remove everything from the kernel")
RECORD_DECLARE(shutdown_arguments, SHUTDOWN_ARGUMENTS_FIELDS);

#define SHUTDOWN_RESULT_FIELDS(F) F(boolean, detached, VIEWER, "true: nothing is enforced any more")
RECORD_DECLARE(shutdown_result, SHUTDOWN_RESULT_FIELDS);

OPERATION_DECLARE(shutdown, shutdown_arguments, shutdown_result);
OPERATION_DECLARE(dfwd_exit, shutdown_arguments, empty);

#endif
