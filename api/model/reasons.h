/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_REASONS_H
#define DFW_REASONS_H

#include <stdint.h>

#include <dfw/reason.h>

/* The texts of <dfw/reason.h>, indexed by reason. */
struct reason_text {
	const char *name;
	const char *help;   /* its meaning */
	const char *advice; /* the remedy */
};

extern const struct reason_text reason_texts[DFW_REASON_COUNT + 1];

/* Returns the reason of this name; DFW_REASON_COUNT for NULL, or one of a newer version. */
uint32_t reason_parse(const char *name);

#endif
