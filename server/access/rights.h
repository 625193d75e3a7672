/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_RIGHTS_H
#define DFW_ACCESS_RIGHTS_H

/* The access rights for one operation. An operation without an entry cannot be called through the
 * API. With one, operators may call it, and so may viewers unless it writes or is `secret`. */
struct right {
	const char *operation;
	bool editor;	    /* editors may call it, limited to the fields marked TENANT */
	bool changes_tiers; /* it can change the verdicts of an editor's tiers */
	/* Space-separated argument names. One of these arguments must name a vport of the
	 * editor. */
	const char *needed;
	bool secret;
};

/* Returns the access rights for the operation, or NULL. */
const struct right *right_find(const char *operation);

#endif
