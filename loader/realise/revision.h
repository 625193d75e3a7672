/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REVISION_H
#define DFW_LOADER_REVISION_H

#include "loader/kernel/tables.h"
#include "realise.h"
#include "realised.h"

/* The internals of a revision, shared by the files that build one. */

/* A vport's state once the revision is active. */
struct installed_vport {
	struct dfw_vport_config config;
	struct dfw_rule_total_key *rules;
	uint64_t actions[DFW_DIRECTIONS];
	bool same_config; /* the active config map is reused */
	bool same_rules;  /* the active `hits` map is reused, with its counts */
	bool opens;	  /* `config` only lacks DFW_VPORT_READY, which is set in place */
};

struct revision {
	struct realised *realised;
	const struct policy *policy; /* NULL: none */
	uint32_t generation;
	bool rollback;	   /* if its tables cannot be built, the override map enforces it */
	int compile_error; /* why a rollback did not compile: a negative errno, or 0 */
	/* For an in-place change, the next two members have only the affected vports. */
	struct wanted wanted;
	struct resolution resolution; /* empty without a policy */

	bool in_place;		    /* the active tables can be changed in place */
	struct compiled *compiled;  /* NULL: no policy, or in place */
	struct compiled_vport *fit; /* in place: stands in for the compiler's vports */
	/* These are indexed like `wanted`. */
	const struct compiled_vport **of_vport; /* a NULL entry: the vport drops everything */
	struct installed_vport *installed;

	struct index_use use; /* indices used by the active bank or by this revision */
	uint32_t tables;
	uint32_t *rulesets;    /* the kernel's index of each compiled rule set */
	struct row_maps *maps; /* the maps of each compiled rule set */
	struct outer_batch batch;
	bool renewed; /* some active rule sets got new serials */
	bool changed;
	struct took took;
};

/* Returns the tables that of_vport refers to. These are the active ones for a change in place, and
 * after the commit. */
const struct compiled *revision_tables(const struct revision *revision);
/* The profile of wanted.list[index]. */
const struct dfw_profile *revision_profile(const struct revision *revision, size_t index);
/* Marks the indices that the active bank and the live tables use. */
int install_find_use(const struct realised *realised, struct index_use *use);
/* Creates tables or a rule set at a free index, which they set and mark in `use`. A rule set also
 * opens *maps. Errors are logged. */
int install_new_tables(const struct object *object, const struct compiled *compiled,
		       struct index_use *use, struct outer_batch *batch, uint32_t *index);
int install_new_ruleset(struct realised *realised, const struct compiled_ruleset *ruleset,
			uint32_t tables, struct index_use *use, struct outer_batch *batch,
			uint32_t *index, struct row_maps *maps);
/* Creates the tables and rule sets, or reuses equal active ones. */
int install_compiled(struct revision *revision);
/* Computes each vport's new state, and whether anything changes. */
int install_fill(struct revision *revision);
/* Adds a vport's rules to installed->config, and allocates installed->rules. `rulesets` has the
 * kernel's index of each compiled rule set. Returns 0 or -ENOMEM. */
int stage_fill_rules(const struct compiled *tables, const uint32_t *rulesets,
		     const struct compiled_vport *vport, struct installed_vport *installed);
/* Queues the maps that the inactive bank lacks. */
int install_vports(struct revision *revision);
/* Switches the datapath to a bank, one of its two sets of maps. Returns 0 or a negative errno. */
int revision_activate(struct realised *realised, uint32_t generation, uint16_t bank);

#endif
