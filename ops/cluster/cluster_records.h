/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLUSTER_RECORDS_H
#define DFW_CLUSTER_RECORDS_H

/* The arguments and results of the API operations that show and manage the cluster and its member
 * hosts, such as `cluster-status` and `cluster-leave`. */

#include "libdfw/control/envelope.h"
#include "libdfw/model/policy/generation.h"
#include "ops/rpc/operation.h"

/* ---- Requests to other hosts ----------------------------------------------------------------- */

/* One host's reply to a request that dfwsyncd has sent to other hosts, or the reason why it gave
 * none. */
#define QUERY_OUTCOME_FIELDS(F)                                                         \
	F(string, host, VIEWER, "name of the host that was asked")                      \
	F(u32, id, VIEWER, "its number in certificates")                                \
	F(json, answer, VIEWER, "the result of the operation", .omit_empty = true)      \
	F(optional_string, error, VIEWER, "why there is no answer", .omit_empty = true) \
	F(i64, status, VIEWER, "that reason as a negative errno")                       \
	F(optional_rpc_reply, reply, VIEWER, "if the operation has run and failed",     \
	  .omit_empty = true)                                                           \
	F(i64, took_us, VIEWER, "the round-trip time")                                  \
	F(i64, at_us, VIEWER, "the arrival of the answer, by CLOCK_MONOTONIC")          \
	F(boolean, excused, VIEWER,                                                     \
	  "it has no answer, but is in maintenance and has no running VM", .omit_empty = true)
RECORD_DECLARE(query_outcome, QUERY_OUTCOME_FIELDS);

#define ASK_ARGUMENTS_FIELDS(F)                                                    \
	F(string, command, OPERATOR, "the name of an operation", .required = true) \
	F(json, arguments, OPERATOR, "its arguments")                              \
	F(optional_string, host, OPERATOR, "the host to ask; null: all but this one")
RECORD_DECLARE(ask_arguments, ASK_ARGUMENTS_FIELDS);

#define LOCATE_ARGUMENTS_FIELDS(F) F(string, vport, OPERATOR, "name of the vport")
RECORD_DECLARE(locate_arguments, LOCATE_ARGUMENTS_FIELDS);

#define VPORT_LOCATION_FIELDS(F)                                                  \
	F(optional_string, host, OPERATOR, "its owner; null: this host, or none") \
	F(boolean, lost, OPERATOR, "the cluster has lost that host")
RECORD_DECLARE(vport_location, VPORT_LOCATION_FIELDS);

OPERATION_DECLARE(ask, ask_arguments, query_outcome_list);
OPERATION_DECLARE(locate, locate_arguments, vport_location);

/* ---- A member -------------------------------------------------------------------------------- */

#define MEMBER_HEALTH_FIELDS(F)                                                                    \
	F(string, version, VIEWER,                                                                 \
	  "version of its dfwsyncd; this field and the next six are missing if the host does "     \
	  "not answer")                                                                            \
	F(u32, starts, VIEWER, "number of starts of its dfwsyncd")                                 \
	F(i64, uptime_ms, VIEWER, "time since dfwsyncd started")                                   \
	F(boolean, dfwd, VIEWER, "true: its dfwd is running")                                      \
	F(boolean, dfwd_silent, VIEWER, "true: its dfwd is running, but does not answer")          \
	F(string_list, secrets, VIEWER, "a sentence for each of its secrets that others can read") \
	F(i64, free_bytes, VIEWER, "the space on its disk")                                        \
	F(string_map, stalled_moves, VIEWER, "by vport: the host for which its migration waits",   \
	  .omit_empty = true)                                                                      \
	F(string_map, stuck_copies, VIEWER, "by vport: why a copy of its flows does not complete", \
	  .omit_empty = true)                                                                      \
	F(string, audit_site, VIEWER, "the site that has a copy of all its audit log",             \
	  .omit_empty = true)                                                                      \
	F(string_list, unsaved, VIEWER, "what its dfwsyncd has failed to save", .omit_empty = true)
RECORD_DECLARE(member_health, MEMBER_HEALTH_FIELDS);

/* What a host reports about itself when another host runs cluster-status. */
#define MEMBER_REPORT_FIELDS(F)                                                                  \
	F(member_health, health, VIEWER, "", .embedded = true)                                   \
	F(optional_string, error, VIEWER, "why it does not follow the cluster")                  \
	F(u32, prepared, VIEWER, "the generation that it has prepared", .key = "staged")         \
	F(u32, active, VIEWER, "the active generation on it")                                    \
	F(string, object, VIEWER, "the hash of its policy")                                      \
	F(string, head, VIEWER, "the hash of its cluster log")                                   \
	F(i64, published, VIEWER, "the version of its own entries in the registry")              \
	F(optional_i64, received, VIEWER, "the sum of the versions that it has of living hosts") \
	F(u32, flipped, VIEWER, "the generation that it activated last")                         \
	F(i64, flipped_ago_us, VIEWER, "time since then")                                        \
	F(boolean, knows_machines, VIEWER, "its release knows machines outside")                 \
	F(i64, clock_ms, VIEWER, "its time, since 1970")
RECORD_DECLARE(member_report, MEMBER_REPORT_FIELDS);

#define MEMBER_CERTIFICATE_FIELDS(F)                                                               \
	F(string, name, VIEWER, "the host's name in it")                                           \
	F(u64, serial, VIEWER, "its serial number")                                                \
	F(boolean, is_operator, VIEWER, "true: the host may change the policy", .key = "operator") \
	F(string, issuer, VIEWER, "the public key of the CA, in hex")                              \
	F(optional_i64, expires, VIEWER, "its end, in seconds since 1970; null: never")            \
	F(boolean, expired, VIEWER, "true: the CA has declared it expired, and the host is refused")
RECORD_DECLARE(member_certificate, MEMBER_CERTIFICATE_FIELDS);

enum member_liveness {
	MEMBER_IS_UNKNOWN,
	MEMBER_IS_ALIVE,
	MEMBER_IS_SUSPECT,
	MEMBER_IS_DEAD,
	MEMBER_IS_LEFT,
	MEMBER_IS_LEAVING,
};
ENUM_DECLARE(member_liveness);

#define HOST_MAINTENANCE_FIELDS(F)                                  \
	F(string, reason, VIEWER, "why the host is in maintenance") \
	F(i64, until, VIEWER, "its end, in seconds since 1970")     \
	F(u32, running, VIEWER, "vports of VMs that ran on the host at its last report")
RECORD_DECLARE(host_maintenance, HOST_MAINTENANCE_FIELDS);

#define MEMBER_STATUS_FIELDS(F)                                                                 \
	F(string, host, VIEWER, "its name, or its id if the name is not known yet")             \
	F(u32, id, VIEWER, "its number in certificates")                                        \
	F(string, address, VIEWER, "the address where it listens")                              \
	F(optional_string, site, VIEWER, "its site", .omit_empty = true)                        \
	F(member_liveness, state, VIEWER, "alive, suspect, dead, left, leaving")                \
	F(boolean, self, VIEWER, "true: this host")                                             \
	F(boolean, writer, VIEWER, "true: it writes the policy")                                \
	F(u32, prepared, VIEWER, "the generation that it has prepared", .key = "staged")        \
	F(u32, active, VIEWER, "the active generation on it")                                   \
	F(i64, behind, VIEWER,                                                                  \
	  "number of generations that the host is behind the cluster (LAG); at least 1 if it "  \
	  "has another policy")                                                                 \
	F(optional_string, object, VIEWER, "the hash of its policy; null: none")                \
	F(optional_string, head, VIEWER, "the hash of its cluster log; null: not known yet")    \
	F(boolean, cluster_log_lags, VIEWER, "true: its cluster log differs from this host's")  \
	F(optional_member_certificate, certificate, VIEWER,                                     \
	  "its certificate; null: no session yet")                                              \
	F(optional_i64, heard_ms, VIEWER, "time since its last message; null: there was none")  \
	F(boolean, revoked, VIEWER, "true: it is no member any more; see `cluster forget`")     \
	F(boolean, other_protocol, VIEWER,                                                      \
	  "true: it runs a release that cannot talk to this host", .omit_empty = true)          \
	F(optional_string, clone, VIEWER,                                                       \
	  "the address of a second machine with its id, which is refused; null: there is none") \
	F(member_health, health, VIEWER, "", .embedded = true, .omit_empty = true)              \
	F(optional_string, error, VIEWER,                                                       \
	  "why the host does not follow or answer; null: there is no problem")                  \
	F(optional_i64, clock_offset_ms, VIEWER,                                                \
	  "its clock minus the median of the hosts' clocks", .omit_empty = true)                \
	F(optional_host_maintenance, maintenance, VIEWER, "only during `cluster maintenance`",  \
	  .omit_empty = true)
RECORD_DECLARE(member_status, MEMBER_STATUS_FIELDS);

/* Whether the member has reported its own health. */
static inline bool member_has_answered(const struct member_status *member)
{
	return member->health.version && member->health.version[0];
}

/* Whether the host may be absent: it is in maintenance, and no VM runs on it. */
static inline bool member_is_excused(const struct member_status *member)
{
	return member->maintenance && !member->maintenance->running;
}

/* Whether the host still belongs to the cluster, even if it is down. */
static inline bool member_belongs(const struct member_status *member)
{
	return member->state != MEMBER_IS_LEFT && !member->revoked;
}

/* ---- The cluster ----------------------------------------------------------------------------- */

#define STAGED_POLICY_INFO_FIELDS(F)                         \
	F(string, main, VIEWER, "the name of its main file") \
	F(string, staged_at, VIEWER, "when it was staged")
RECORD_DECLARE(staged_policy_info, STAGED_POLICY_INFO_FIELDS);

#define SAVED_POLICIES_FIELDS(F)                                                                 \
	F(optional_i64, went_back_to, VIEWER,                                                    \
	  "the generation whose policy is active again, since the newest was not confirmed; "    \
	  "null: the newest is active")                                                          \
	F(u32, unconfirmed, VIEWER,                                                              \
	  "the generation of the commit-confirm, if other parts have changed since",             \
	  .omit_empty = true)                                                                    \
	F(optional_string, unconfirmed_by, VIEWER, "the user whose change awaits confirmation",  \
	  .omit_empty = true)                                                                    \
	F(u32, returns_to, VIEWER, "the generation whose policy returns without a confirmation", \
	  .omit_empty = true)                                                                    \
	F(optional_staged_policy_info, staged_policy, VIEWER,                                    \
	  "the policy of `policy stage`; null: none")
RECORD_DECLARE(saved_policies, SAVED_POLICIES_FIELDS);

#define ETCD_CONNECTION_FIELDS(F)                                                               \
	F(string, endpoint, VIEWER, "the endpoint in use")                                      \
	F(boolean, reachable, VIEWER, "true: its last answer was valid")                        \
	F(optional_string, elected, VIEWER, "the host that holds the writer's key; null: none") \
	F(i64, since_ms, VIEWER, "time since reachable last changed")                           \
	F(u64, revision, VIEWER, "the revision of the writer's key")                            \
	F(string, error, VIEWER, "the last error")                                              \
	F(u64_map, counters, VIEWER, "counters since dfwsyncd started, see dfw-etcd(7)")
RECORD_DECLARE(etcd_connection, ETCD_CONNECTION_FIELDS);

#define DUPLICATE_VM_FIELDS(F)                        \
	F(string, vport, VIEWER, "name of the vport") \
	F(string_list, hosts, VIEWER, "the host that owns the vport, and the other one")
RECORD_DECLARE(duplicate_vm, DUPLICATE_VM_FIELDS);

enum cluster_store {
	CLUSTER_STORE_LOCAL,
	CLUSTER_STORE_ETCD,
};
ENUM_DECLARE(cluster_store);

#define CLUSTER_STATUS_FIELDS(F)                                                                  \
	F(string, instance, VIEWER, "name of the instance")                                       \
	F(string, host, VIEWER, "name of this host")                                              \
	F(optional_string, writer, VIEWER, "the host that writes the policy; null: none has yet") \
	F(cluster_store, store, VIEWER, "\"local\", or \"etcd\" if etcd elects the writer")       \
	F(optional_etcd_connection, etcd, VIEWER,                                                 \
	  "the connection to etcd; null with the local store")                                    \
	F(u32, term, VIEWER, "number of writers so far")                                          \
	F(u32, generation, VIEWER, "the active policy generation in the cluster, 0: none")        \
	F(u32, prepared, VIEWER, "the generation that all hosts are preparing, 0: none",          \
	  .key = "staged")                                                                        \
	F(optional_real, skew_ms, VIEWER,                                                         \
	  "time from the first to the last host that activated the generation; null: the time "   \
	  "is known for fewer than two hosts")                                                    \
	F(optional_real, skew_error_ms, VIEWER, "the uncertainty of skew_ms")                     \
	F(duplicate_vm_list, duplicates, VIEWER,                                                  \
	  "the VMs that run on two hosts; both copies are filtered")                              \
	F(optional_string, object, VIEWER, "the hash of the active policy")                       \
	F(optional_string, head, VIEWER, "the hash of this host's cluster log")                   \
	F(u64, entries, VIEWER, "number of entries in that log")                                  \
	F(u32, log_percent, VIEWER, "how much of its capacity is used", .omit_empty = true)       \
	F(u64, entries_refused, VIEWER, "entries of other hosts that were forged or malformed")   \
	F(policy_fork_list, forks, VIEWER,                                                        \
	  "policies that a fork has lost, until the next policy is applied")                      \
	F(optional_string, clone_of, VIEWER,                                                      \
	  "this host is refused as a clone of the host at this address; null: it is not")         \
	F(optional_string, joining, VIEWER,                                                       \
	  "only until this host has reached another one: an address that it tries",               \
	  .omit_empty = true)                                                                     \
	F(member_status_list, hosts, VIEWER, "the members, this host first")                      \
	F(u32, rival_bundles, VIEWER,                                                             \
	  "trust bundles of another copy of the CA, until `cluster renew`", .omit_empty = true)   \
	F(u64, void_tokens, VIEWER, "tokens that have ended because their host was revoked")      \
	F(u64, conflicts, VIEWER, "vports that claim a name or an address of another one")        \
	F(u64, lost_vports, VIEWER, "vports of dead hosts; they stay in their groups")            \
	F(u64, oversized_vports, VIEWER,                                                          \
	  "vports of this host that other hosts know only in part, and of others that it "        \
	  "leaves out")                                                                           \
	F(i64, confirm_left_s, VIEWER,                                                            \
	  "seconds until the policy is rolled back unless it is confirmed; 0: never")             \
	F(saved_policies, policies, VIEWER, "", .embedded = true)
RECORD_DECLARE(cluster_status, CLUSTER_STATUS_FIELDS);

#define DFWSYNCD_COUNTERS_FIELDS(F)                                                    \
	F(u64_map, network, VIEWER, "counters of sessions and messages between hosts") \
	F(u64_map, core, VIEWER,                                                       \
	  "counters of members, vports, flows and policy, as in `sync status`")
RECORD_DECLARE(dfwsyncd_counters, DFWSYNCD_COUNTERS_FIELDS);

OPERATION_DECLARE(host, empty, member_report);
OPERATION_DECLARE(cluster_status, empty, cluster_status);
OPERATION_DECLARE(sync_counters, empty, dfwsyncd_counters);

/* Returns the counter of this name, or 0 if there is none. */
uint64_t counter_by_name(const struct u64_map *counters, const char *name);

/* Fills *policies from this host's state directory; a policy that cannot be read counts as absent.
 * Returns the seconds until the active policy is rolled back unless it is confirmed, or 0. */
int64_t saved_policies_read(const char *instance, struct arena *arena,
			    struct saved_policies *policies);

/* ---- Changes --------------------------------------------------------------------------------- */

#define CLUSTER_TAKEOVER_ARGUMENTS_FIELDS(F) F(force, force, OPERATOR, FORCE_HELP)
RECORD_DECLARE(cluster_takeover_arguments, CLUSTER_TAKEOVER_ARGUMENTS_FIELDS);

#define CLUSTER_TAKEOVER_FIELDS(F)                     \
	F(string, writer, VIEWER, "name of this host") \
	F(u32, term, VIEWER, "the new term")           \
	F(u32, generation, VIEWER, "the active generation")
RECORD_DECLARE(cluster_takeover, CLUSTER_TAKEOVER_FIELDS);

#define CLUSTER_LEAVE_ARGUMENTS_FIELDS(F) F(force, force, OPERATOR, FORCE_HELP)
RECORD_DECLARE(cluster_leave_arguments, CLUSTER_LEAVE_ARGUMENTS_FIELDS);

#define MAINTENANCE_ARGUMENTS_FIELDS(F)                                  \
	F(string, name, OPERATOR, "name of the host", .required = true)  \
	F(optional_string, reason, OPERATOR, "why it is in maintenance") \
	F(u32, for_s, OPERATOR, "for how long")                          \
	F(boolean, end, OPERATOR, "end its maintenance now")
RECORD_DECLARE(maintenance_arguments, MAINTENANCE_ARGUMENTS_FIELDS);

#define MAINTENANCE_RESULT_FIELDS(F)                                                             \
	F(string, host, VIEWER, "name of the host")                                              \
	F(optional_host_maintenance, maintenance, VIEWER, "its maintenance; null: it has ended") \
	F(boolean, writer, VIEWER, "true: it writes the policy")
RECORD_DECLARE(maintenance_result, MAINTENANCE_RESULT_FIELDS);

OPERATION_DECLARE(cluster_maintenance, maintenance_arguments, maintenance_result);
OPERATION_DECLARE(cluster_takeover, cluster_takeover_arguments, cluster_takeover);
OPERATION_DECLARE(cluster_leave, cluster_leave_arguments, empty);
OPERATION_DECLARE(leave_now, empty, empty);
OPERATION_DECLARE(cluster_reload, empty, empty);
OPERATION_DECLARE(recovery_force, empty, empty);

#endif
