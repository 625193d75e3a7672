/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_FLOW_HISTORY_H
#define DFW_FLOW_HISTORY_H

/* The memory of flows, for the operations that build on it. */

#include "api/model/inventory.h"
#include "operation.h"

/* clang-format off */
/* The arguments that choose a part of the history. */
#define HISTORY_ARGUMENTS                                                                          \
	{"ago_ms", IS_INTEGER, "only traffic that is not older than this"},                        \
	{"before_ms", IS_INTEGER, "only traffic that is older than this"},                         \
	{"sum_by", IS_STRING,                                                                      \
	 "\"vport\"; \"tag:KEY\"; \"tag\": by the most useful key; \"group\": by the policy's "    \
	 "first group that holds the vport"},                                                      \
	{"ends", IS_ARRAY, "only with one of these at either end: names of vports, or of ends"},   \
	{"network", IS_STRING, "only in this network, or in the networks of this space"}
/* clang-format on */

/* Asks all hosts with the arguments of host-flow-history, and takes their reference. *result gets
 * "rows" as the hosts have them, with a "side" and times in seconds, and "more" and "notes".
 * Returns as dfw_run(). */
int gather_flow_history(const struct dfw_context *context, json_t *arguments, json_t **result);
/* Returns the rows of flow-history for such rows, at most `limit`. Adds the number of the others to
 * *more. `verdict` selects rows, or is NULL. NULL: no memory. */
json_t *join_flow_history(const char *instance, const json_t *rows, const char *verdict,
			  size_t limit, json_int_t *more);

/* A policy, compiled for all vports of the inventory. */
struct replayed_policy {
	const struct policy *policy;
	const struct compiled *compiled;
};

/* Adds "past", "past_complete" and "past_notes" to a result of policy-diff: the remembered traffic
 * that the first policy allows and the second would have blocked. Returns 0 or -ENOMEM. */
int replay_flow_history(const struct dfw_context *context, const struct inventory *inventory,
			const struct replayed_policy policies[2], json_t *result);

#endif
