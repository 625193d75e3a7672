/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_WITNESS_H
#define POLICY_WITNESS_H

/* Finds a packet in a box of a diff that really gets through. The diff looks at one vport, but a
 * packet between two vports passes only if both admit it. */

#include "policy/analyse/diff_walk.h"
#include "policy/compile/tables_codec.h"

/* Some packets of one protocol: all combinations of these rows. */
struct packet_set {
	enum box_protocol protocol;
	const bool *rows[BOX_LEVELS];
};

struct witness_search {
	/* The caller sets these. The second policy decides at the peers. */
	const struct compile_input *inputs; /* both */
	const struct regions *regions;
	const bool *monitors; /* by the vport's index in the inputs: it drops nothing */
	struct arena *arena;  /* lasts as long as the current address space */
	struct arena *scratch;
	size_t *work; /* the steps that are left */

	/* These are for the vports whose rule sets are being compared. */
	const struct boxes *boxes;
	enum dfw_direction direction;
	const struct u32_list *vports; /* indices in compiled.vports */

	struct own_regions *own; /* indexed like compiled.vports */
	struct u32_list *owners; /* by address region: the vports that have it */
};

/* Call it after each regions_next_space(). */
void witness_begin_space(struct witness_search *search);

/* Takes the box's packets of one protocol. Returns false if it has none. */
bool packet_set_of_box(const struct witness_search *search, const struct diff_box *box,
		       enum box_protocol protocol, struct packet_set *set);
/* Keeps the packets that the rule matches. Returns false if there are none. */
bool packet_set_narrow(const struct witness_search *search, struct packet_set *set, uint32_t rule);

/* Describes a packet of the set that matches none of the `nr` rules, and that no vport at its other
 * end stops. Returns a text in the scratch arena, or nullptr if it finds none in time. */
const char *witness_find(const struct witness_search *search, const struct packet_set *set,
			 const uint32_t *rules, size_t nr);

/* Returns an address for the vport with this number, if its own is not known yet. */
struct dfw_addr witness_placeholder(uint32_t vport);

#endif
