/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_REPORTING_H
#define DFW_OPS_REPORTING_H

/* The state of a report that is being made, which the files of this folder share. */

#include "ops/policy/analysis.h"
#include "ops/report/report.h"
#include "ops/status/status_records.h"

struct reported_vport {
	const struct policy_vport *vport;
	const char *name, *vm_id, *host;
	const char *label; /* its values of the tags, or NULL */
	const char *zone_name;
	uint32_t zone;
	bool is_monitored;
};

/* Logged flows between two zones. */
struct zone_traffic {
	uint32_t from, to;
	const struct flow_log_row *row;
	const struct reported_vport *sender, *receiver; /* or ones with their tags; NULL: outside */
	bool is_denied;	  /* the flows were denied or only monitored, and the policy denies them */
	bool is_intended; /* an assertion or a particular rule says that they must be */
};

struct report_traffic {
	LIST_OF(struct zone_traffic);
	bool is_whole; /* no row is left out, so a service without one was not used */
};

struct reporting {
	const struct dfw_context *context;
	struct arena *arena;
	const struct report_arguments *arguments;
	struct segmentation_report *report;
	struct proof_inputs inputs;
	struct proof_inputs active; /* only beside a draft */
	struct found_problem_list problems;
	unsigned int checked_generation; /* the active one before the problems were read */
	bool has_policy_changed;	 /* ..and another was active once the policy was read */
	int64_t period_ms;
	LIST_OF(struct reported_vport) vports; /* those that the caller may see */
	struct hash_table by_name, by_label;
	bool reads_each_vport; /* the flow log is not summed by zones */
	struct report_traffic traffic;
	struct matrix_result matrix;
	struct matrix_result active_matrix; /* only beside a draft */
	size_t max_repeated; /* beyond so many cells, zones share rows; 0: they never do */
	/* The cells in the order of report->cells. The rows that zones share follow theirs. */
	struct matrix_cell_list cells;
	struct matrix_cell_list active_cells; /* beside a draft: the same cells without it */
	struct u32_list like;		      /* by zone: the row that it shares, or its own */
};

/* Returns the policy that the report is about. */
static inline const struct policy *reported_policy(const struct reporting *work)
{
	return work->inputs.analysis.variants.items[0].policy;
}

/* ---- report.c. A report takes these steps in their order. Each returns as dfw_run(). --------- */

/* Reads the policy and the vports, lists the zones outside, and gives each vport a `zone_name`. */
int reporting_begin(struct reporting *work);
/* Lists the zones of the vports, asks the hosts, and proves the cells. */
int reporting_finish(struct reporting *work);
/* Frees what is not in the arena, also after a failure. */
void reporting_free(struct reporting *work);

/* ---- report_hosts.c -------------------------------------------------------------------------- */

/* Reads the problems of all hosts. Call it before the policy and the vports are read: a host that
 * catches up in between would otherwise vouch for its outdated ones. Returns as dfw_run(). */
int reporting_read_problems(struct reporting *work);
/* Reads the period's traffic, hits and changes, and lists the VMs whose rules may not be in force.
 * Returns as dfw_run(). */
int reporting_ask_hosts(struct reporting *work);
/* Lists the VMs whose settings leave them unfiltered, or without an address. */
void reporting_judge_settings(struct reporting *work);
/* Fills work->report->unused_rules. */
int reporting_find_unused_rules(struct reporting *work);

/* ---- report_outside.c ------------------------------------------------------------------------ */

/* Adds a zone for each of the policy's groups that names outside addresses. */
void reporting_add_groups(struct reporting *work);
/* Adds a zone of outside addresses, before any of vports. Returns its number. */
uint32_t reporting_add_outside(struct reporting *work, const char *name,
			       struct zone_prefix_list prefixes);
/* Returns the zones that an outside end of the flow log may have been in. */
struct u32_list reporting_zones_outside(const struct reporting *work,
					const struct traffic_path *path,
					const struct traffic_end *end);

/* ---- report_attempts.c ----------------------------------------------------------------------- */

/* Sets `is_denied` and `is_intended` of work->traffic. Returns as dfw_run(). */
int reporting_judge_attempts(struct reporting *work);

/* ---- report_layout.c ------------------------------------------------------------------------- */

/* Sorts work->traffic, and lists the cells that the report describes. */
void reporting_list_cells(struct reporting *work);
/* Returns the sorted traffic between two zones. MATRIX_OTHER_ZONES as `to` gives the whole row. */
struct report_traffic reporting_traffic_between(const struct reporting *work, uint32_t from,
						uint32_t to);

/* ---- report_cells.c -------------------------------------------------------------------------- */

/* Describes work->cells in the report, with the use of each service and the denied attempts. */
void reporting_describe_cells(struct reporting *work);

struct unused_services {
	const char *text;  /* describes them; NULL: there are none */
	bool is_all_but;   /* they are so many that `items` lists the others */
	const char *items; /* as a rule has them; NULL: the list is empty */
};

/* Returns the open services of work->cells.items[index] that were not used. */
struct unused_services reporting_unused_services(struct reporting *work, size_t index);

#endif
