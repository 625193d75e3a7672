/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_MATRIX_ENDS_H
#define POLICY_MATRIX_ENDS_H

/* The senders and receivers of the reachability matrix, and the rules that match between two. */

#include "policy/analyse/matrix.h"
#include "policy/analyse/prover.h"

enum { FAMILY_V4 = 1, FAMILY_V6 = 2, BOTH_FAMILIES = FAMILY_V4 | FAMILY_V6 };

enum end_address {
	ADDRESS_PRESENT,
	ADDRESS_LEARNED, /* any that its vport can learn; without a vport, any that is not given */
	ADDRESS_ANY_OWN, /* any at all, which its vport takes for its own */
	ADDRESS_ANY_FOREIGN,
};

/* The rules of one end that match a peer. Equal lists have equal pointers. */
struct matching_rules {
	struct path_rules list;
	bool may_allow;
};

/* The vports or outside addresses of a zone that the tables do not tell apart. */
struct zone_end {
	uint32_t zone;
	uint8_t families;
	bool is_private;
	bool has_one_vport;
	enum end_address address;
	enum dfw_direction direction;
	const uint32_t *classes;		/* in each of prover.tables */
	const struct policy_vport *vport;	/* an example; NULL for outside addresses */
	const struct compiled_ruleset *ruleset; /* NULL if no rules are asked here */
	size_t tables;				/* those of `ruleset` */
	/* For a learned address: a hash of the vport's selectors in lists with addresses. */
	uint64_t selection;
	struct peer_key {
		struct dfw_row_ref row;
		uint64_t traits;
	} last_peer;
	const struct matching_rules *last_rules;
	struct hash_table rules_by_peer;
};

struct zone_ends {
	struct prover *prover;
	const struct matrix_question *question;
	struct arena *arena;
	/* The senders and the receivers in the current address space. */
	LIST_OF(struct zone_end) of[DFW_DIRECTIONS];
	bool has_uncertain_members; /* some rule has host names or an open group */
	bool has_address_rules;
	struct u32_list *zones_of_class; /* for each of prover.space.classes.addresses */
	uint64_t *selections; /* zone_end.selection, for each of prover.space.classes.vports */
	struct hash_table by_key[DFW_DIRECTIONS], learned_matches;
	struct hash_table learned_by_list, learned_by_text; /* of struct learned_addresses */
	struct hash_table lists;			    /* all struct matching_rules */
	struct path_rules next;				    /* the list that is being made */
};

/* Returns the input with an assertion for each of question->outside in place of its own, and with a
 * further learned address for each vport that learns. The tables then have classes for these, even
 * if no rule names the zone, or the vport has learned nothing yet. */
struct compile_input zone_ends_prepare(struct arena *arena, const struct matrix_question *question,
				       struct compile_input input);
/* Lists the ends in the prover's current address space. */
void zone_ends_list(struct zone_ends *ends);
/* Returns a hash of all that a peer's rules see of the end, apart from its classes. */
uint64_t zone_end_traits(const struct zone_end *end);
/* Returns the rules of `local` for the packets with `peer`. With `at_worst`, host names and open
 * groups may have any member. */
const struct matching_rules *zone_ends_match(struct zone_ends *ends, struct zone_end *local,
					     const struct zone_end *peer, bool at_worst);
/* Returns the list without the rules that match none of these services, which are normalised. */
const struct matching_rules *zone_ends_restrict(struct zone_ends *ends,
						const struct matching_rules *rules,
						const struct range_list *services);

#endif
