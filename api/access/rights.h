/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_RIGHTS_H
#define DFW_ACCESS_RIGHTS_H

#include <stdbool.h>

/*
 * The decision about one operation. Without one, nobody may call it. With one, an operator may.
 * A viewer may if the row does not write, unless it is `secret`.
 */
struct right {
	const char *operation;
	bool editor; /* an editor may call it; its records say with what, and what comes back */
	bool changes_tiers; /* it can change the verdicts of an editor's tiers */
	/* Names of arguments, with spaces between them. An editor must name an own vport by one. */
	const char *needed;
	bool secret;
};

/* Returns the decision about the operation, or NULL. */
const struct right *right_find(const char *operation);

#endif
