/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_LOG_H
#define DFW_FLOW_LOG_H

/* The flow log, for the operations that build on it. */

#include "api/model/inventory.h"
#include "operation.h"

/* clang-format off */
/* The arguments that choose a part of the history. */
#define FLOW_LOG_ARGUMENTS                                                                         \
	{"ago_ms", IS_INTEGER, "only traffic that is not older than this"},                        \
	{"before_ms", IS_INTEGER, "only traffic that is older than this"},                         \
	{"sum_by", IS_STRING,                                                                      \
	 "\"vport\"; \"tag:KEY\"; \"tag\": by the most useful key; \"group\": by the policy's "    \
	 "first group that holds the vport"},                                                      \
	{"ends", IS_ARRAY, "only with one of these at either end: names of vports, or of ends"},   \
	{"network", IS_STRING, "only in this network, or in the networks of this space"}

/* The members of a result that tell how much is remembered, after `prefix`. */
#define COVERAGE_FIELDS(prefix) \
	{prefix "since", IS_STRING | OR_NULL, \
	 "the time from which all hosts that have answered remember, RFC 3339, UTC"}, \
	{prefix "hosts", IS_ARRAY, "an object for each host that was asked"}, \
	{prefix "hosts[].host", IS_STRING | OR_NULL, "its name; null: it is in no cluster"}, \
	{prefix "hosts[].since", IS_STRING | OR_NULL, \
	 "the time from which it remembers; null: it has not answered"}, \
	{prefix "hosts[].gaps", IS_ARRAY, "its gaps within the time, see dfwd(8)"}, \
	{prefix "hosts[].gaps[].reason", IS_STRING, \
	 "young, away, off, damaged, unwritten, full, folded, unseen, unsampled, events, untrue, " \
	 "silent or removed"}, \
	{prefix "hosts[].gaps[].since", IS_STRING, "the gap's start, if it has one"}, \
	{prefix "hosts[].gaps[].until", IS_STRING, "its end"}, \
	{prefix "hosts[].gaps[].count", IS_INTEGER, "the missing seconds, flows or rows"}, \
	{prefix "notes", IS_ARRAY, "a sentence for each reason why traffic may be missing"}, \
	{prefix "complete", IS_BOOLEAN, "false: a host, a time, a row or a flow is missing"}
/* clang-format on */

/* A dry run or a suggestion from a shorter history would miss the weekly jobs. */
#define WEEK_S (7 * 86400)

/* Asks all hosts with the arguments of host-flow-log, and takes their reference. *result gets
 * "rows" as the hosts have them, with a "host", a "side" and times in seconds. It gets "more", and
 * "since", "hosts" and "notes" of COVERAGE_FIELDS. Without "ago_ms", a host that remembers less
 * than `least_s` seconds has a gap. Returns as dfw_run(). */
int gather_flow_log(const struct dfw_context *context, json_t *arguments, json_int_t least_s,
		    json_t **result);
/* Gives the merged answers of host-flow-log their "since", "hosts" and "notes". `missing` is
 * that member of a reply, or NULL. Each host should remember `wanted_s` seconds. 0 or -ENOMEM. */
int describe_coverage(json_t *found, const json_t *missing, json_int_t wanted_s);
/* Runs flow-history, with `least_s` as above. Returns as dfw_run(). */
int read_flow_log(const struct dfw_context *context, const json_t *arguments, json_int_t least_s,
		  json_t **result);
/* Returns the rows of flow-history for such rows, at most `limit`. Adds the number of the others to
 * *more. `verdict` selects rows, or is NULL. NULL: no memory. */
json_t *join_flow_log(const char *instance, const json_t *rows, const char *verdict, size_t limit,
		      json_int_t *more);

/* A policy, compiled for all vports of the inventory. */
struct replayed_policy {
	const struct policy *policy;
	const struct compiled *compiled;
};

/* Adds a sentence to `notes` for each stateless rule of the policy that has passed packets. With a
 * result of policy-diff, only for those whose packets the other policy may deny. */
void note_stateless_rules(const struct dfw_context *context, const struct policy *policy,
			  const json_t *diff, json_t *notes);
/* Adds "past" and the members that begin so to a result of policy-diff: the remembered traffic
 * that the first policy allows and the second would have blocked. Returns 0 or -ENOMEM. */
int replay_flow_log(const struct dfw_context *context, const struct inventory *inventory,
		    const struct replayed_policy policies[2], json_t *result);

#endif
