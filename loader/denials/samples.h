/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SAMPLES_H
#define DFW_LOADER_SAMPLES_H

/*
 * Says which of some vports and addresses a rule selects, as a bitmap with a row for each. So a
 * rule costs a word for every 64 of them, and a group is evaluated once.
 *
 * The vports come first, and count with any of their addresses. The last row is a stranger, which
 * only `any` and exclusions select.
 */

#include "libdfw/model/policy/group_members.h"
#include "loader/host/proposed_state.h"
#include "policy/compile/vport_bitmaps.h"

struct samples {
	struct arena *arena;
	LIST_OF(struct policy_vport) vports; /* with distinct names */
	LIST_OF(struct dfw_addr) addresses;
	struct hash_table names;
};

/* Adds a vport, unless one has its name. Returns whether it was added. */
bool samples_add_vport(struct samples *samples, const struct policy_vport *vport);
/* Adds the vports of all hosts, and the machines outside. Unless `selectors` is NULL, it takes only
 * those that one of them means. None may be a group. */
void samples_add_estate(struct samples *samples, const struct realised *realised,
			const struct operand_list *selectors);
/* Adds the first and the last address of the prefix. */
void samples_add_prefix(struct samples *samples, const struct dfw_addr *address, uint32_t bits);
/* Adds the prefixes of the policy's groups and rules, and some of each list of run-time members.
 * Unless `near` is NULL, it takes only those that overlap one of these sorted prefixes. */
void samples_add_named(struct samples *samples, const struct policy *policy,
		       const struct group_members *members, const struct prefix_list *near);
/* The two parts of samples_add_named(): all that is in groups, and what one rule names itself. */
void samples_add_groups(struct samples *samples, const struct policy *policy,
			const struct group_members *members, const struct prefix_list *near);
void samples_add_ends(struct samples *samples, const struct rule *rule,
		      const struct prefix_list *near);

/* Removes the addresses that were added twice. */
void samples_drop_repeated(struct samples *samples);

static inline size_t samples_stranger(const struct samples *samples)
{
	return samples->vports.nr + samples->addresses.nr;
}

/* Returns "vport NAME", "machine NAME" or the address of a row other than the stranger's. */
const char *samples_row_text(const struct samples *samples, size_t row);

/* Whether the list has `not`, by itself or in a group. */
static inline bool operands_exclude(const struct operand_list *list)
{
	list_for_each (operand, list)
		if (operand->negated || operand_has_exceptions(operand))
			return true;
	return false;
}

/* The samples under one policy and one state of the groups. */
struct selection {
	/* Set these before selection_init(). */
	const struct samples *samples;
	const struct policy *policy;
	const struct group_members *members;
	const struct proposed_change *change; /* its change of members counts; or NULL */
	const uint64_t *unknown; /* vports of which only the addresses are known; or NULL */

	size_t words;	 /* of a bitmap */
	size_t steps;	 /* counts the words that were computed */
	uint64_t *known; /* the rows that selectors can mean */
	uint64_t *local; /* those of them that are filtered, which excludes machines */
	struct vport_bitmaps bitmaps;
	struct prefix_list owners; /* each address of a row; `class` is the row */
	struct prefix_list distinct;
	struct group_rows *groups; /* by the group's index */
};

/* Everything lives in the arena of the samples, which must not grow afterwards. */
void selection_init(struct selection *selection);
/* Returns an empty bitmap. */
uint64_t *selection_new_bitmap(const struct selection *selection);
/* Sets `rows` to those that the operands select. An empty list selects all. */
void selection_of_list(struct selection *selection, const struct operand_list *list,
		       uint64_t *rows);
/* Sets `rows` to those that the operands would select if they had no exclusions, but do not. */
void selection_of_excluded(struct selection *selection, const struct operand_list *list,
			   uint64_t *rows);
/* Sets `rows` to those that the `applied-to` of the rule and of its tier select. */
void selection_of_scope(struct selection *selection, const struct rule *rule, uint64_t *rows);

#endif
