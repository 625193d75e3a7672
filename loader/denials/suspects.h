/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SUSPECTS_H
#define DFW_LOADER_SUSPECTS_H

/* The filter before the diff: finds the denials that a change may harm. For most changes there is
 * none. */

#include "loader/denials/reach.h"

/* What the check is to look for. */
struct denial_checks {
	bool lost;	      /* denials that the change keeps */
	bool new;	      /* denials that it brings */
	bool is_placed;	      /* its author has said where its rule is to stand */
	bool tiers_are_meant; /* it is a whole text, which shows the order of its tiers */
};

enum focus_part : uint8_t {
	WHOLE_DENIALS,
	CHANGED_SENDERS, /* of the other denials, only the packets of vports that change count */
	CHANGED_RECEIVERS,
	FOCUS_PARTS,
};

struct suspects {
	struct watched_denials denials;
	/* The packets that the diff must see. */
	struct reach focus[FOCUS_PARTS];
	struct ranges services;
	bool needs_allowances; /* it must see all their vports, to tell which are exceptions */
};

struct suspects suspects_find(struct reach_finder *finder, struct denial_checks checks);

#endif
