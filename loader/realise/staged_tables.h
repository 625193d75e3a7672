/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_STAGED_TABLES_H
#define DFW_LOADER_STAGED_TABLES_H

#include <stdint.h>

#include <dfw/staged_policy.h>
#include <dfw/maps.h>

#include "policy/policy.h"

/*
 * A policy in the kernel beside the active one: a staged policy, or that of a dry run. It has its
 * own tables and rule sets, at indices that no revision takes. The active policy does not change,
 * so no flow is decided again.
 */

struct object;
struct realised;
struct view_flow;
struct vport;

struct staged_tables {
	struct compiled *compiled;
	const struct compiled_vport **of_slot; /* each vport's rules, or NULL */
	uint32_t *rulesets;		       /* the kernel's index of each compiled rule set */
};

/* Compiles the policy for these vports, and loads its tables. The next realise_tidy() removes them
 * again, unless staged_tables_put() came first. -EINVAL: *errors is filled. Call
 * staged_tables_free() in any case. */
int staged_tables_load(struct realised *realised, const struct policy *policy,
		       const struct policy_vport *vports, size_t nr, struct staged_tables *tables,
		       struct policy_errors *errors);
void staged_tables_free(struct staged_tables *tables);

/* Makes these tables the staged policy, which is evaluated for each packet that may begin a
 * flow. */
int staged_tables_put(struct realised *realised, const struct staged_tables *tables);
/* Stops evaluating the staged policy. */
int staged_tables_end(struct realised *realised);

/* Asks the kernel about each active flow of all vports. Calls `each` for those that would end. */
int staged_tables_judge(const struct realised *realised, const struct staged_tables *tables,
			void (*each)(void *data, const struct vport *vport,
				     const struct view_flow *flow, union dfw_judge_verdict verdict),
			void *data);

/* Clears the recorded cases in which the staged policy's verdict differed from the active one's:
 * for one vport, or for all if `slot` is NULL. */
int staged_tables_forget(const struct object *object, const uint16_t *slot);

#endif
