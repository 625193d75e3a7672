/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_PROVER_H
#define POLICY_PROVER_H

/* The prover's state, which the proofs of assertions share with the reachability matrix. */

#include "policy/analyse/class_index.h"
#include "policy/analyse/counterexample.h"
#include "policy/analyse/learning_scope.h"
#include "policy/analyse/selectors.h"

#define ROW_WORDS (DFW_MAX_RULES / 64 + 1)

struct address_kind {
	struct dfw_addr example;
	bool is_outside;   /* no vport has it */
	uint32_t *classes; /* in each of prover.tables */
};

/* A vport's rules. They are unknown if its host has not told its followers' parts. */
struct vport_rules {
	const struct compiled_vport *compiled;
	size_t tables;				/* index in prover.tables */
	const struct compiled_vport *selecting; /* the vport in the tables of the selectors */
	bool is_monitored;
	bool hides_flows; /* its kept flows are unknown */
};

/* A group is open if it has no members in the text, and those of run time are unknown. These are
 * open groups whose members would add addresses to a list of operands, or take some away. */
struct openness {
	bool is_known;
	const struct group *adds, *removes;
};

struct prover {
	const struct compile_inputs *variants;
	const struct proof_facts *facts;
	struct arena *out;
	struct assertion_result_list *results;
	struct policy_errors *errors;
	struct arena arena;
	struct selectors selectors;
	LIST_OF(struct compiled *) tables; /* of the selectors, and then of each variant */
	struct policy_vport *vports;
	struct vport_rules *rules; /* indexed like `vports` */
	struct u32_list machines;  /* the indices of the machines outside */
	uint32_t *key;		   /* scratch for prover_address_kind() */
	struct timeline timeline;
	struct space_samples {
		uint64_t id;
		struct arena arena;
		struct hash_table by_classes;
		LIST_OF(struct address_kind) kinds;
		LIST_OF(struct dfw_addr) inside; /* all samples that vports have */
		const uint32_t ***of_vports; /* the classes of each one's addresses, once needed */
		struct equivalence classes;
		struct class_index index; /* of the kinds; filled when first needed */
	} space;
	struct counterexample search;
	/* Many assertions have the same end, such as `any`. These are the latest long lists. */
	struct path_ends *long_ends[4];
	struct path_ends *short_ends[DFW_DIRECTIONS];
	struct variant_rules variant_rules; /* listed when first needed */
	struct vport_origin *origins;	    /* indexed like `vports` */
	int64_t learning_work;		    /* the steps that are left of LEARNING_WORK */
	struct hash_table rules_by_name;    /* a vport's name -> its struct vport_rules */
	const char **doubts;		    /* for each assertion: why it is unproven, or NULL */
	struct openness *openness;	    /* by group; NULL if none is open */
	bool fills_groups;		    /* assume the worst members for the open groups */
	const struct group *filled; /* an open group on which the last pair's rules depend */
	bool pass_is_open;	    /* a `pass` rule depends on one */
};

/* Compiles prover->variants, and finds each vport's rules. Call it within arena_try(), and
 * prover_free() afterwards. Returns as policy_compile_beside(). */
int prover_compile(struct prover *prover);
void prover_free(struct prover *prover);
/* Fills prover->space with the kinds of addresses in this address space. */
void prover_sample_space(struct prover *prover, uint64_t id);
/* Returns the kind of an address in the current space. Equal kinds have the same `classes`. */
struct address_kind prover_address_kind(struct prover *prover, const struct dfw_addr *address);
/* Whether the operands depend on an open group. */
bool prover_is_open(struct prover *prover, const struct operand_list *list);
/* Whether the rule matches the peer if DNS gives its address for one of the rule's host names. */
bool rule_may_match_by_name(const struct rule *rule, enum dfw_direction direction,
			    const struct dfw_addr *peer);

#endif
