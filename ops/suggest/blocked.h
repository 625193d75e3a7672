/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SUGGEST_BLOCKED_H
#define DFW_OPS_SUGGEST_BLOCKED_H

/* Judges the edges of a traffic graph by a policy, at both of their ends. An edge stands for one
 * packet of each IP version, between the present addresses of its ends. */

#include "ops/suggest/decide.h"
#include "ops/suggest/segmentation.h"
#include "ops/suggest/suggest.h"

/* A rule or default that denies an edge at one of its ends. */
struct edge_denial {
	const struct traffic_node *at;
	enum dfw_direction direction;
	uint32_t rule_id; /* 0: a default */
	const char *rule;
};

struct edge_denials {
	LIST_OF(struct edge_denial);
};

struct blocked_edge {
	struct edge_denials denials;
	enum blocked_cause cause;
	bool is_scan;
	bool only_monitors; /* each end that denies it is in monitor mode */
	/* An assertion, or a rule other than a catch-all, by which the operator has said that such
	 * traffic must be denied; or NULL. */
	const char *dismissed_by;
	bool is_offered;  /* it may get a rule */
	const char *rule; /* the name of that rule */
	bool passes;	  /* under the suggested policy */
};

/* Whether the edge is blocked, and a rule is offered for it. */
static inline bool lacks_rule(const struct traffic_edge *edge)
{
	return edge->blocked && edge->blocked->is_offered;
}

/* Returns an `assert drop` that describes the query's packet, or NULL. An end outside is NULL. */
const struct rule *blocked_find_assertion(const struct compile_input *input,
					  const struct policy_vport *sender,
					  const struct policy_vport *receiver,
					  const struct packet_query *query);

/* These return as dfw_run(). `texts` is the whole policy. */

/* Sets *is_open if a selected vport accepts or may send anything at all, as before its first
 * segmentation. */
int blocked_find_open(const struct dfw_context *context, const struct segmentation *graph,
		      struct policy_bundle *texts, bool *is_open);
/* Sets `blocked` of the selection's edges that are denied and of interest. With `only_given`, these
 * are the given edges and their copies. */
int blocked_find_edges(const struct dfw_context *context, struct segmentation *graph,
		       struct policy_bundle *texts, bool only_given);
/* Sets `passes` of the blocked edges. */
int blocked_judge_again(const struct dfw_context *context, struct segmentation *graph,
			struct policy_bundle *texts);
/* Returns the records of the blocked edges, the scans last. */
struct blocked_flow_list blocked_list_flows(const struct segmentation *graph);

#endif
