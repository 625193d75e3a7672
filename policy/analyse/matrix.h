/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_MATRIX_H
#define POLICY_MATRIX_H

/*
 * The reachability matrix: for each pair of zones, the services that the rules open between them.
 * A zone is a set of vports, or of outside addresses.
 *
 * A cell is closed only if `assert drop` between its zones would hold. The reverse is not promised:
 * where an address is uncertain, each rule is taken to do what is worst.
 */

#include "policy/analyse/prove.h"
#include "policy/language/model.h"

/* These two have the outside addresses that are in no other zone. The zones of
 * matrix_question.outside follow, and then those of vports. */
enum { ZONE_INTERNET, ZONE_OUTSIDE, ZONE_FIRST_NAMED };

#define MATRIX_OTHER_ZONES UINT32_MAX

enum cell_state {
	CELL_UNPROVEN,
	CELL_OPEN,
	CELL_CLOSED,
	CELL_EMPTY, /* no vport filters between its zones, or they are the same single vport */
};
ENUM_DECLARE(cell_state);

/* Why more may pass than the rules open. Of several reasons, the last one here is given. */
enum cell_doubt {
	DOUBT_NONE,
	DOUBT_MEMBERS,
	DOUBT_UNLISTED,
	DOUBT_LEARNING,
	DOUBT_FORGERY,
	DOUBT_SPACES,
	DOUBT_KEPT_FLOW,
	DOUBT_MACHINE,
	DOUBT_SILENT_HOST,
	DOUBT_MONITOR,
	DOUBT_NOT_ENFORCED,
	DOUBT_UNCHECKED,
};
ENUM_DECLARE(cell_doubt);

#define ZONE_PREFIX_FIELDS(F)                               \
	F(ip_address, address, VIEWER, "its first address") \
	F(u32, bits, VIEWER, "its length, out of 128")
RECORD_DECLARE(zone_prefix, ZONE_PREFIX_FIELDS);

#define OUTSIDE_ZONE_FIELDS(F) \
	F(zone_prefix_list, prefixes, VIEWER, "its addresses, apart from those of vports")
RECORD_DECLARE(outside_zone, OUTSIDE_ZONE_FIELDS);

#define MATRIX_QUESTION_FIELDS(F)                                                                \
	F(u32, nr_zones, VIEWER, "the number of zones")                                          \
	F(u32_list, zones, VIEWER, "each vport's zone; in ZONE_OUTSIDE its rules are not asked") \
	F(outside_zone_list, outside, VIEWER, "further zones of addresses, which may overlap")   \
	F(string_list, unenforced, VIEWER, "the vports that may not enforce the policy")
RECORD_DECLARE(matrix_question, MATRIX_QUESTION_FIELDS);

#define OPENING_FIELDS(F)                                                         \
	F(u32, low, VIEWER, "the first value, as an index of the map l4_classes") \
	F(u32, high, VIEWER, "the last value, which has the same protocol")       \
	F(optional_string, out, VIEWER, "the sender's rule; null: none is asked") \
	F(optional_string, in, VIEWER, "the receiver's rule, likewise")
RECORD_DECLARE(opening, OPENING_FIELDS);

#define MATRIX_CELL_FIELDS(F)                                                        \
	F(u32, from, VIEWER, "the senders' zone")                                    \
	F(u32, to, VIEWER, "the receivers' zone, or MATRIX_OTHER_ZONES")             \
	F(cell_state, state, VIEWER, "its state")                                    \
	F(cell_doubt, doubt, VIEWER, "why more may pass")                            \
	F(opening_list, open, VIEWER, "what passes between their present addresses") \
	F(opening_list, possible, VIEWER, "what else may pass, if the doubt is about rules")
RECORD_DECLARE(matrix_cell, MATRIX_CELL_FIELDS);

/* A zone's row is one of the usual rows, apart from its own cells. Both lists are sorted. */
#define MATRIX_RESULT_FIELDS(F)                                                                 \
	F(matrix_cell_list, cells, VIEWER, "the zones' own cells")                              \
	F(matrix_cell_list, usual, VIEWER, "the usual rows; each ends with MATRIX_OTHER_ZONES") \
	F(u32, nr_usual_rows, VIEWER, "their number")                                           \
	F(u32_list, usual_rows, VIEWER, "each zone's usual row")
RECORD_DECLARE(matrix_result, MATRIX_RESULT_FIELDS);

/* Fills the zeroed result, in the arena. Returns as policy_prove(). */
int policy_matrix(const struct compile_inputs *variants, const struct proof_facts *facts,
		  const struct matrix_question *question, struct arena *arena,
		  struct matrix_result *result, struct policy_errors *errors);

/* Whether a result that a sandbox has sent is safe for the following functions. */
bool matrix_result_is_valid(const struct matrix_result *result, uint32_t nr_zones);
/* Return the cell between two zones, and the one that the first zone's usual row has there. `to`
 * may be MATRIX_OTHER_ZONES. The cell's own `from` and `to` mean nothing. */
struct matrix_cell matrix_cell_at(const struct matrix_result *result, uint32_t from, uint32_t to);
struct matrix_cell matrix_usual_cell(const struct matrix_result *result, uint32_t from,
				     uint32_t to);
/* Returns the part of a sorted list that has one row. */
struct matrix_cell_list matrix_row(const struct matrix_cell_list *cells, uint32_t from);

/* Returns the zones of an address that no vport has, in the arena. There is at least one. */
struct u32_list matrix_zones_of(struct arena *arena, const struct matrix_question *question,
				const struct dfw_addr *address);

/* Returns the values of the openings as sorted, merged ranges. */
struct range_list openings_values(struct arena *arena, const struct opening_list *openings);

#endif
