/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_FLOW_LOG_RECORDS_H
#define DFW_OPS_FLOW_LOG_RECORDS_H

/* The records of the flow log: a query, each host's report, and the rows that are joined from
 * them. */

#include "libdfw/model/field_types.h"
#include "libdfw/control/lost_records.h"
#include "ops/flows/flow_log_gaps.h"
#include "ops/policy/policy_delta.h"
#include "ops/vports/vport_records.h"

/* Seconds since 1970 in C, and RFC 3339 in JSON. The optional one is null for 0. */
TYPE_DECLARE(flow_log_time, int64_t);
TYPE_DECLARE(optional_flow_log_time, int64_t);
ENUM_DECLARE(flow_log_loss);

/* The database stores these numbers. Monitored traffic has passed only because of monitor mode. */
enum traffic_verdict { TRAFFIC_ALLOWED, TRAFFIC_DENIED, TRAFFIC_MONITORED };
ENUM_DECLARE(traffic_verdict);
OPTIONAL_DECLARE(traffic_verdict);

/* ---- Queries --------------------------------------------------------------------------------- */

/* How peers that are not vports are aggregated. */
enum outside_sum { OUTSIDE_BY_ADDRESS, OUTSIDE_BY_NAME, OUTSIDE_BY_GROUP };
ENUM_DECLARE(outside_sum);

/* In `ends`, this name stands for all deleted vports. */
constexpr char DELETED_VPORTS[] = "(deleted)";

/* The arguments that `flow history` shares with `policy suggest`. */
#define FLOW_LOG_SELECTION_FIELDS(F)                                                           \
	F(u64, ago_ms, TENANT, "only traffic that is not older than this")                     \
	F(u64, before_ms, TENANT, "only traffic that is older than this")                      \
	F(optional_string, sum_by, TENANT,                                                     \
	  "\"vport\"; \"tag:KEY,KEY...\"; \"tag\": by the most useful key; \"group\": by the " \
	  "policy's first group that holds the vport")                                         \
	F(string_list, ends, TENANT,                                                           \
	  "only with one of these at either end: names of vports, or of ends")                 \
	F(optional_string, network, TENANT,                                                    \
	  "only in this network, or in the networks of this space")
RECORD_DECLARE(flow_log_selection, FLOW_LOG_SELECTION_FIELDS);

#define FLOW_LOG_ARGUMENTS_FIELDS(F)                                                              \
	F(flow_log_selection, selection, TENANT, "", .embedded = true)                            \
	F(outside_sum, outside, TENANT,                                                           \
	  "how external peers are aggregated. \"address\": by host name, or else address; "       \
	  "\"named\": by the policy's first group, or else likewise; \"group\": like \"named\", " \
	  "but all addresses are one end")                                                        \
	F(optional_string_list, at, VIEWER,                                                       \
	  "only what was logged at these vports; all other vports are one end")                   \
	F(optional_string, tag, VIEWER, "only with a vport of these tags at either end: K=V,K=V") \
	F(optional_string, addr, TENANT,                                                          \
	  "only with this selector, address or prefix at either end")                             \
	F(optional_string, vport, TENANT, "only this vport's traffic", .refers_to = REF_VPORT)    \
	F(optional_string, from, TENANT, "only from this selector, address or prefix")            \
	F(optional_string, to, TENANT, "only to this selector, address or prefix")                \
	F(optional_string, proto, TENANT, "only this IP protocol: a name or a number")            \
	F(port_or_service, port, TENANT, "only to this port, or a service's")                     \
	F(optional_string, service, TENANT, "only to this service, written as in a rule")         \
	F(optional_string, rule, TENANT,                                                          \
	  "only what this rule has decided: \"tier/name\", or its name", .omit_empty = true)      \
	F(optional_traffic_verdict, verdict, TENANT, "only with this verdict")                    \
	F(u32, step_s, TENANT, "in place of rows, count the flows in periods of so many seconds", \
	  .omit_empty = true)                                                                     \
	F(optional_i64, page, TENANT, "0, or the last `next_page`: lists all rows, in pages",     \
	  .omit_empty = true)                                                                     \
	F(u64, limit, TENANT, "at most so many rows (10000, or a whole page)")
RECORD_DECLARE(flow_log_arguments, FLOW_LOG_ARGUMENTS_FIELDS);

/* A change of the active policy or of tags, against which a host replays its flow log. */
#define REPLAYED_CHANGE_FIELDS(F)                                                     \
	F(policy_delta, policy, VIEWER, "the new policy", .required = true)           \
	F(string_list, retagged, VIEWER, "the vports that get the tag_changes")       \
	F(tag_changes, tag_changes, VIEWER, "tags to set; null removes one")          \
	F(string_list, monitored, VIEWER, "the vports in monitor mode")               \
	F(boolean, all_monitored, VIEWER, "these are too many to list")               \
	F(boolean, parts_differ, VIEWER, "the hosts have different followers' parts") \
	F(u32_list, multicast_ports, VIEWER, "also all multicast to these ports")
RECORD_DECLARE(replayed_change, REPLAYED_CHANGE_FIELDS);

/* A host of release 0.9 ignores `page` and the members after `samples`. It sends more rows than
 * needed, as far as they fit into one answer. */
#define FLOW_LOG_REQUEST_FIELDS(F)                                                             \
	F(flow_log_arguments, query, VIEWER, "", .embedded = true)                             \
	F(boolean, samples, VIEWER,                                                            \
	  "only the traffic that a dry run judges, each row with one of its packets")          \
	F(optional_replayed_change, change, VIEWER, "of that, only what this would block",     \
	  .omit_empty = true)                                                                  \
	F(boolean, near_ends, VIEWER,                                                          \
	  "answered traffic only as the vports in `ends` have logged it", .omit_empty = true)  \
	F(u32, shared_bytes, VIEWER, "the size of all hosts' pages together; 0: one is asked", \
	  .omit_empty = true)
RECORD_DECLARE(flow_log_request, FLOW_LOG_REQUEST_FIELDS);

/* ---- Rows ------------------------------------------------------------------------------------ */

enum traffic_end_kind {
	END_KIND_OUTSIDE,
	END_KIND_ADDRESS,
	END_KIND_NAME,
	END_KIND_GROUP,
	END_KIND_TAG,
	END_KIND_VPORT,
};
ENUM_DECLARE(traffic_end_kind);

/* A source or destination. The meaning of `name` depends on `kind`, so the generic access check
 * cannot handle it, and server/access/ has its own code to hide other tenants' names. */
#define TRAFFIC_END_FIELDS(F)                                                                      \
	F(traffic_end_kind, kind, TENANT, "what the end stands for; \"name\" is a host name",      \
	  .required = true)                                                                        \
	F(string, name, TENANT, "its name; for a tag, the value; \"(many)\" in a flood",           \
	  .required = true)                                                                        \
	F(boolean, inside, TENANT, "only if it stands for vports or machines outside",             \
	  .omit_empty = true)                                                                      \
	F(boolean, gone, TENANT, "only for a vport that was deleted", .omit_empty = true)          \
	F(boolean, foreign, TENANT, "only if the address was not the vport's, as at a router",     \
	  .omit_empty = true)                                                                      \
	F(optional_string, host, TENANT, "a vport's present host, in a cluster",                   \
	  .omit_empty = true)                                                                      \
	F(string_map, tags, VIEWER, "for a deleted vport: its last tags", .omit_empty = true)      \
	F(u32, vports, TENANT, "for a tag: number of vports that have it now", .omit_empty = true) \
	F(u32, vms, TENANT, "for a tag: number of VMs with these vports", .omit_empty = true)      \
	F(u32, machines, VIEWER, "number of machines outside among them, which have no filter",    \
	  .omit_empty = true)
RECORD_DECLARE(traffic_end, TRAFFIC_END_FIELDS);

#define TRAFFIC_PATH_FIELDS(F)                                                                    \
	F(traffic_end, from, TENANT, "the end that began", .required = true)                      \
	F(traffic_end, to, TENANT, "the other end", .required = true)                             \
	F(optional_string, network, TENANT, "the network, if the vport has one",                  \
	  .omit_empty = true)                                                                     \
	F(optional_string, address, TENANT,                                                       \
	  "if an end is a host name: its address in a recent flow", .omit_empty = true)           \
	F(optional_string, dst, TENANT,                                                           \
	  "the destination address, if it is shared, multicast or broadcast", .omit_empty = true) \
	F(boolean, multicast, TENANT, "only for multicast and broadcast", .omit_empty = true)     \
	F(string, proto, TENANT, "protocol")                                                      \
	F(u16, dport, TENANT, "destination port; missing for the many ports of a scan",           \
	  .omit_empty = true)                                                                     \
	F(optional_i64, icmp_type, TENANT, "for ICMP, in place of dport", .omit_empty = true)
RECORD_DECLARE(traffic_path, TRAFFIC_PATH_FIELDS);

/* Whether this is a multicast address or 255.255.255.255. */
bool is_multicast_address(const struct dfw_addr *address);
/* Whether a packet with this destination and IP protocol could be a subnet's broadcast. dfw does
 * not know the subnets. */
bool may_be_broadcast(const struct dfw_addr *address, int protocol);

/* Pages are ranges of this hash. It is the same in each query and at both ends of a connection. So
 * no row is skipped or repeated while the logs grow, and each page can be joined by itself. */
uint32_t flow_log_place(const struct traffic_path *path);

#define BLOCKING_RULE_FIELDS(F)                     \
	F(string, rule, TENANT, "name of the rule") \
	F(dfw_action, action, TENANT, "its action")
RECORD_DECLARE(blocking_rule, BLOCKING_RULE_FIELDS);

/* The traffic between two ends, as the hosts of both have seen it. */
#define FLOW_LOG_ROW_FIELDS(F)                                                                    \
	F(traffic_path, path, TENANT, "", .embedded = true)                                       \
	F(optional_string, service, TENANT, "the service that has this port", .omit_empty = true, \
	  .refers_to = REF_SERVICE)                                                               \
	F(traffic_verdict, verdict, TENANT,                                                       \
	  "the verdict; \"monitored\": only monitor mode has let some pass")                      \
	F(boolean, answered, TENANT, "true: the other end has answered at least once")            \
	F(boolean, guessed, TENANT,                                                               \
	  "only if no handshake was seen, and the ports do not tell which end is the server",     \
	  .omit_empty = true)                                                                     \
	F(u64, flows, TENANT,                                                                     \
	  "flows that began, one between two vports once; if denied, first packets")              \
	F(u64, bytes, TENANT, "IP bytes of both directions")                                      \
	F(flow_log_time, first, TENANT, "time of the first packet, RFC 3339, UTC")                \
	F(flow_log_time, last, TENANT, "time of the last packet")                                 \
	F(string_list, rules, TENANT, "names of up to 8 rules that have decided, at both ends",   \
	  .refers_to = REF_RULE)                                                                  \
	F(string_list, receivers, TENANT, "for multicast and broadcast: where it has arrived",    \
	  .omit_empty = true, .refers_to = REF_VPORT)                                             \
	F(string_list, reported_by, VIEWER,                                                       \
	  "in a cluster: up to 8 hosts that report the row; if it is answered, those that say"    \
	  " so",                                                                                  \
	  .omit_empty = true)                                                                     \
	F(string_list, blocked_at, VIEWER, "only in a dry run: the vports whose rules deny it",   \
	  .omit_empty = true)                                                                     \
	F(boolean, passes_elsewhere, VIEWER,                                                      \
	  "only in a dry run: multicast that another vport accepts", .omit_empty = true)          \
	F(optional_blocking_rule, after, TENANT,                                                  \
	  "only in a dry run: the rule that would have blocked it", .omit_empty = true)
RECORD_DECLARE(flow_log_row, FLOW_LOG_ROW_FIELDS);

/* ---- Coverage -------------------------------------------------------------------------------- */

/* The times of most gaps reveal when there was traffic, so server/access/ hides them from
 * tenants. */
#define FLOW_LOG_GAP_FIELDS(F)                                                                \
	F(flow_log_loss, reason, TENANT, "why traffic is missing")                            \
	F(flow_log_time, since, TENANT, "the gap's start, if it has one", .omit_empty = true) \
	F(flow_log_time, until, TENANT, "its end", .omit_empty = true)                        \
	F(u64, count, VIEWER, "the missing seconds, flows or rows", .omit_empty = true)
RECORD_DECLARE(flow_log_gap, FLOW_LOG_GAP_FIELDS);

#define HOST_COVERAGE_FIELDS(F)                                                 \
	F(optional_string, host, TENANT, "its name; null: it is in no cluster") \
	F(optional_flow_log_time, since, TENANT,                                \
	  "the start of its flow log; null: it has not answered")               \
	F(flow_log_gap_list, gaps, TENANT, "its gaps within the time, see dfwd(8)")
RECORD_DECLARE(host_coverage, HOST_COVERAGE_FIELDS);

/* How much of the queried time the hosts' flow logs cover. */
#define FLOW_LOG_COVERAGE_FIELDS(F)                                                            \
	F(optional_flow_log_time, since, TENANT,                                               \
	  "the time from which all hosts that have answered have a flow log, RFC 3339, UTC")   \
	F(host_coverage_list, hosts, TENANT, "an object for each host that was asked")         \
	F(string_list, notes, VIEWER, "a sentence for each reason why traffic may be missing") \
	F(boolean, complete, TENANT, "false: a host, a time, a row or a flow is missing")
RECORD_DECLARE(flow_log_coverage, FLOW_LOG_COVERAGE_FIELDS);

/* ---- Results --------------------------------------------------------------------------------- */

#define FLOW_LOG_PERIOD_FIELDS(F)                                                      \
	F(flow_log_time, start, TENANT, "its start, a multiple of step_s since 1970")  \
	F(u64, allowed, TENANT, "flows that began")                                    \
	F(u64, monitored, TENANT, "flows of rows that only monitor mode has let pass") \
	F(u64, denied, TENANT, "first packets that were denied")
RECORD_DECLARE(flow_log_period, FLOW_LOG_PERIOD_FIELDS);

#define FLOW_LOG_RESULT_FIELDS(F)                                                                 \
	F(flow_log_row_list, rows, TENANT,                                                        \
	  "a row for each pair of ends, service and verdict, most flows first")                   \
	F(flow_log_period_list, periods, TENANT,                                                  \
	  "with step_s: the periods that have traffic, the oldest first", .omit_empty = true)     \
	F(string, sum_by, TENANT, "how the vports are aggregated, with the key that was chosen")  \
	F(string_list, keys, VIEWER,                                                              \
	  "if a key was chosen: the keys of all tags, the most useful first", .omit_empty = true) \
	F(u64, more, VIEWER, "number of rows that are left out")                                  \
	F(u32, next_page, VIEWER, "with `page`: the next one, unless this is the last",           \
	  .omit_empty = true)                                                                     \
	F(flow_log_coverage, coverage, TENANT, "", .embedded = true)
RECORD_DECLARE(flow_log_result, FLOW_LOG_RESULT_FIELDS);

/* The part of a policy diff that comes from the flow log. */
#define PAST_TRAFFIC_FIELDS(F)                                                                    \
	F(flow_log_row_list, rows, TENANT,                                                        \
	  "logged traffic that passes now and would be blocked, as in `flow history`",            \
	  .key = "past")                                                                          \
	F(flow_log_row_list, related, TENANT,                                                     \
	  "rows that no rule allows, but that a helper presumably admits", .key = "past_related", \
	  .omit_empty = true)                                                                     \
	F(u64, more, VIEWER, "number of rows that are left out", .key = "past_more",              \
	  .omit_empty = true)                                                                     \
	F(u64, gone, VIEWER, "rows that were not judged, since a vport of them is deleted",       \
	  .key = "past_gone")                                                                     \
	F(boolean, complete, TENANT, "false: a host, a time, a row or a flow is missing",         \
	  .key = "past_complete")                                                                 \
	F(string_list, notes, VIEWER, "a sentence for each reason why traffic may be missing",    \
	  .key = "past_notes")                                                                    \
	F(optional_flow_log_time, since, TENANT,                                                  \
	  "the time from which all hosts that have answered have a flow log, RFC 3339, UTC",      \
	  .key = "past_since")                                                                    \
	F(host_coverage_list, hosts, TENANT, "an object for each host that was asked",            \
	  .key = "past_hosts")
RECORD_DECLARE(past_traffic, PAST_TRAFFIC_FIELDS);

#define FLOW_LOG_STATUS_FIELDS(F)                                                                 \
	F(u32, days, VIEWER, "days for which flows are logged; 0: they are not")                  \
	F(optional_string, error, VIEWER, "why the flow log is not written now")                  \
	F(optional_string, damaged, VIEWER, "a damaged file of it that was put aside")            \
	F(lost_records_list, lost, VIEWER, "the flow records that were lost within the last day", \
	  .omit_empty = true)                                                                     \
	F(string_map, scanners, VIEWER,                                                           \
	  "by vport: the scan that it has made within the last hour", .omit_empty = true)         \
	F(u64_map, losses, VIEWER, "its losses since dfwd's start, by reason; see dfwd(8)")
RECORD_DECLARE(flow_log_status, FLOW_LOG_STATUS_FIELDS);

/* ---- Between hosts --------------------------------------------------------------------------- */

#define SAMPLE_PACKET_FIELDS(F)                                                    \
	F(ip_address, local, VIEWER, "the address at the vport", .required = true) \
	F(ip_address, remote, VIEWER, "the peer's address", .required = true)      \
	F(string, name, VIEWER, "the peer's host name")                            \
	F(u16, sport, VIEWER, "source port")                                       \
	F(u16, port, VIEWER, "destination port, or the ICMP type")                 \
	F(u16, fields, VIEWER, "the packed match fields")                          \
	F(u16, vlan, VIEWER, "VLAN id")                                            \
	F(boolean, own, VIEWER, "`local` belonged to the vport")
RECORD_DECLARE(sample_packet, SAMPLE_PACKET_FIELDS);

/* The traffic between two endpoints, as one host has seen it. That host's own name is given as
 * "". */
#define REPORTED_ROW_FIELDS(F)                                                                     \
	F(traffic_path, path, VIEWER, "", .embedded = true)                                        \
	F(dfw_direction, side, VIEWER, "\"in\": seen at the destination, \"out\": at the source",  \
	  .required = true)                                                                        \
	F(traffic_verdict, verdict, VIEWER, "the verdict", .required = true)                       \
	F(boolean, answered, VIEWER, "the other end has answered")                                 \
	F(boolean, midstream, VIEWER, "their handshakes were missed", .omit_empty = true)          \
	F(boolean, guessed, VIEWER, "and their direction is a guess", .omit_empty = true)          \
	F(i64, flows, VIEWER, "number of flows")                                                   \
	F(i64, bytes, VIEWER, "their IP bytes")                                                    \
	F(i64, first, VIEWER, "the first packet, in seconds since 1970")                           \
	F(i64, last, VIEWER, "the last packet")                                                    \
	F(string_list, rules, VIEWER, "the rules that have decided")                               \
	F(boolean, recreated, VIEWER, "the vport was deleted since, and added again with its MAC", \
	  .omit_empty = true)                                                                      \
	F(optional_sample_packet, sample, VIEWER,                                                  \
	  "one of the first packets, if samples were asked for", .omit_empty = true)
RECORD_DECLARE(reported_row, REPORTED_ROW_FIELDS);

/* A host's report has these members, and "rows", an array of reported_row. The rows are converted
 * one by one, so that the sender can limit their size and the receiver can refuse single ones. */
#define FLOW_LOG_REPORT_FIELDS(F)                                                                 \
	F(u32, more, VIEWER, "number of rows that are left out")                                  \
	F(string, error, VIEWER, "why the flow log is not written now", .omit_empty = true)       \
	F(flow_log_gap_list, gaps, VIEWER, "the losses within the time")                          \
	F(u32, since, VIEWER, "the start of the flow log, in seconds since 1970")                 \
	F(u32, now, VIEWER, "the host's time")                                                    \
	F(string, sum_by, VIEWER, "how the vports are aggregated", .required = true)              \
	F(string_list, keys, VIEWER, "the keys of all tags, if the vports are aggregated by tag") \
	F(boolean, knows_selectors, VIEWER, "release 0.9 reads each end as a vport's name")       \
	F(u32, gone, VIEWER, "rows of deleted vports that a replay has skipped",                  \
	  .omit_empty = true)                                                                     \
	F(u32, next_page, VIEWER, "where the next page begins; 0: this is the last",              \
	  .omit_empty = true)
RECORD_DECLARE(flow_log_report, FLOW_LOG_REPORT_FIELDS);

/* A report serialised into one string, so that the daemons which relay it need not parse megabytes
 * of JSON structure in their event loops. */
#define PACKED_REPORT_FIELDS(F) F(string, text, VIEWER, "the report, as JSON")
RECORD_DECLARE(packed_report, PACKED_REPORT_FIELDS);

#define VPORT_ORIGIN_ARGUMENTS_FIELDS(F) F(string_list, vports, VIEWER, "names of vports")
RECORD_DECLARE(vport_origin_arguments, VPORT_ORIGIN_ARGUMENTS_FIELDS);

#define VPORT_ORIGIN_FIELDS(F)                                                                 \
	F(string, vport, VIEWER, "name of the vport")                                          \
	F(optional_string, host, VIEWER,                                                       \
	  "the only host that it has ever been on; \"\": this one; null: it may have been on " \
	  "any")
RECORD_DECLARE(vport_origin, VPORT_ORIGIN_FIELDS);

#endif
