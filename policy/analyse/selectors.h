/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_SELECTORS_H
#define POLICY_SELECTORS_H

/* Tells which addresses and vports the `from` and `to` of assertions mean, exactly as for a rule.
 * They are compiled as the rules of a further policy. Equal ones share a selector. */

#include "policy/compile/tables_codec.h"
#include "policy/compile/vport_bitmaps.h"

struct selector {
	struct operand_list operands;
	uint32_t number;
	/* The vports that it means, whatever their addresses. NULL if it names addresses. */
	const uint64_t *vports;
};

struct selectors {
	struct policy policy;
	struct compiled *tables;
	struct selector *any_vport;
	struct selector **ends; /* the `from` and the `to` of each assertion */
	struct hash_table by_text;
	LIST_OF(struct selector *) list;
};

/* Compiles the selectors of input->policy for the vports that are `here`. `rules` has the tables of
 * that policy. The caller frees selectors->tables. Returns as policy_compile_beside(). */
int selectors_compile(struct selectors *selectors, struct arena *arena,
		      const struct compile_input *input, const struct compiled *rules,
		      struct policy_errors *errors);

/* Whether the selector accepts a class of addresses as the remote end. */
bool selectors_accept_peer(const struct selectors *selectors, const struct selector *selector,
			   uint32_t class);
/* Whether it accepts a class of addresses as the vport's own. */
bool selectors_accept_own(const struct selectors *selectors, const struct selector *selector,
			  const struct compiled_vport *vport, uint32_t class);

#endif
