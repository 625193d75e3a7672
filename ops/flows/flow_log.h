/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_FLOW_LOG_H
#define DFW_OPS_FLOW_LOG_H

/* Reads the flow logs of all hosts, for `flow history`, a policy's dry run and `policy suggest`.
 *
 * A row sums up the flows between two endpoints for one service. A dry run replays the rows against
 * a new policy. */

#include "libdfw/model/policy/inventory.h"
#include "ops/flows/flow_log_records.h"
#include "ops/rpc/operation.h"

OPERATION_DECLARE(flow_history, flow_log_arguments, flow_log_result);
OPERATION_DECLARE(host_flow_log, flow_log_request, packed_report);
OPERATION_DECLARE(first_hosts, vport_origin_arguments, vport_origin_list);

/* Dry runs and suggestions warn if a flow log covers less than this, since it could miss weekly
 * jobs. */
#define WEEK_S (7 * 86400)

/* ---- flow_log.c ------------------------------------------------------------------------------ */

struct host_report {
	const char *host; /* NULL outside a cluster */
	struct flow_log_report report;
	uint64_t refused; /* rows that were rejected as implausible */
};

struct gathered_row {
	struct reported_row row;
	struct host_report *reporter;
	/* in a dry run: the new policy's rule that would block this traffic */
	struct blocking_rule *after;
	bool passes_elsewhere; /* in a dry run: multicast that another vport accepts */
};

struct gathered_rows {
	LIST_OF(struct gathered_row);
};

/* The hosts' reports, before the two ends of each connection are joined. */
struct gathered_log {
	LIST_OF(struct host_report *) hosts;
	struct gathered_rows rows;
	const char *sum_by;
	struct string_list keys;
	/* number of rows that the hosts omitted because of size limits */
	uint64_t more;
	uint64_t gone;	    /* rows of deleted vports that the hosts' replays have skipped */
	uint32_t next_page; /* if the query has a page: where the next begins, or 0 */
	/* the gaps of the hosts' logs; the caller sets its member `complete` */
	struct flow_log_coverage coverage;
};

/* Queries all hosts, and fills *log with memory from the arena. If the query has no start time, a
 * gap is reported for each host whose log covers less than `least_s` seconds, or that was removed
 * within them. Returns as dfw_run(). */
int gather_flow_log(const struct dfw_context *context, struct arena *arena,
		    const struct flow_log_request *request, int64_t least_s,
		    struct gathered_log *log);

/* Like gather_flow_log(), for what concerns these vports. Its cost does not grow with the answered
 * traffic of others. It has the vports' own rows, and their attempts that others have denied. It
 * also has the rows that tell whether a denied sender scans. With NULL or very many vports, it has
 * all rows. */
int gather_flow_log_near(const struct dfw_context *context, struct arena *arena,
			 const struct flow_log_request *request, const struct string_list *vports,
			 int64_t least_s, struct gathered_log *log);

/* Runs flow-history, with `least_s` as above. Returns as dfw_run(). */
int read_flow_log(const struct dfw_context *context, struct arena *arena,
		  const struct flow_log_arguments *arguments, int64_t least_s,
		  struct flow_log_result *result);
/* Likewise with the rows of gather_flow_log_near(). */
int read_flow_log_near(const struct dfw_context *context, struct arena *arena,
		       const struct flow_log_arguments *arguments, const struct string_list *vports,
		       int64_t least_s, struct flow_log_result *result);

/* Keeps only the rows that were logged at the vports in `names`, and replaces any other vport in
 * them by OTHER_VPORTS. Call it before join_flow_log(), whose sums and order would reveal the other
 * vports' names and verdicts. */
void keep_rows_at(const struct string_list *names, struct gathered_rows *rows);

/* Decodes and checks the hosts' untrusted answers to a query with this `sum_by`. A host whose
 * answer is unusable is added to the context's missing hosts. */
struct gathered_log unpack_reports(const struct dfw_context *context, struct arena *arena,
				   const char *sum_by, const struct host_flow_log_answers *answers);

/* ---- flow_log_coverage.c --------------------------------------------------------------------- */

/* Fills in log->coverage from the reports and from the context's missing hosts. Each host's flow
 * log should reach `wanted_s` seconds back. */
void describe_coverage(const struct dfw_context *context, struct arena *arena,
		       struct gathered_log *log, int64_t wanted_s);

/* A host that is revoked or forgotten takes its flow log with it. Adds a gap for each host that was
 * removed in the last `wanted_s` seconds. */
void describe_removed_hosts(const char *instance, struct arena *arena,
			    struct flow_log_coverage *coverage, int64_t wanted_s);
/* Marks the reply as incomplete if a host has such a gap. Call it last: the steps of an operation
 * take a missing host for one that may still have VMs. */
void reply_lacks_removed_hosts(const struct dfw_context *context,
			       const struct host_coverage_list *hosts);

/* ---- flow_log_join.c ------------------------------------------------------------------------- */

/* Joins the rows that the two ends of a connection have reported. Returns the `limit` rows with
 * most flows, and adds the number of the others to *more. `verdict` selects rows, unless it is
 * NULL. */
struct flow_log_row_list join_flow_log(const char *instance, struct arena *arena,
				       const struct gathered_rows *rows,
				       const enum traffic_verdict *verdict, size_t limit,
				       uint64_t *more);

/* Counts the flows of each period of query->step_s. They add up to those of join_flow_log(). */
struct flow_log_period_list count_periods(struct arena *arena, struct gathered_rows *rows,
					  const struct flow_log_arguments *query);

/* ---- replay.c -------------------------------------------------------------------------------- */

struct analysis;
struct policy_bundle;

/* The allow rules of the old policy that pass some traffic which the new policy denies. */
struct denied_rules {
	bool unknown; /* the comparison is incomplete, so any rule may be among them */
	struct string_list names;
};

/* Stateless rules make no flows, so the flow log lacks their traffic. Adds a sentence to `notes`
 * for each such rule that has passed packets; with `denied`, only for the rules in it. */
void note_stateless_rules(const struct dfw_context *context, struct arena *arena,
			  const struct policy *policy, const struct denied_rules *denied,
			  struct string_list *notes);

/* Whether a helper may have opened this port. `service` is its name, or NULL. */
bool may_be_data_port(int64_t port, const char *service);

/* What the diffs for all variants of the followers' parts share, so that the hosts are asked once.
 * The caller sets `after`, `near`, and the tags and `parts_differ` in `change`. */
struct replay {
	const struct policy_bundle *after; /* the new policy, without the followers' parts */
	/* unless NULL, the result may lack the traffic of other vports than these */
	const struct string_list *near;
	struct replayed_change change;
	bool is_gathered;
	struct gathered_log log;
	struct arena arena;
};

/* Frees the rows, and the results that point to them. */
static inline void replay_free(struct replay *replay)
{
	arena_free(&replay->arena);
}

/* Fills *past with the logged traffic that the old policy in `diff` allows, but that the new policy
 * in `diff` would have blocked. At a vport in monitor mode, only the new policy counts. A host that
 * cannot be queried is named in past->notes, and in the context's reply. *past points into
 * replay->arena. */
void replay_flow_log(const struct dfw_context *context, const struct inventory *inventory,
		     struct analysis *diff, const struct denied_rules *denied,
		     struct replay *replay, struct past_traffic *past);

/* The end that stands for all vports that a tenant may not see. */
#define OTHER_VPORTS ((struct traffic_end){.kind = END_KIND_OUTSIDE, .name = "other vports"})

#endif
