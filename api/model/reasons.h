/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_REASONS_H
#define DFW_REASONS_H

#include <dfw/reason.h>

/* The texts of <dfw/reason.h>, indexed by reason. */
struct reason_text {
	const char *name;
	const char *help;   /* its meaning */
	const char *advice; /* the remedy */
};

extern const struct reason_text reason_texts[DFW_REASON_COUNT];

#endif
