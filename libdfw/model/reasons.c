// SPDX-License-Identifier: GPL-2.0
/* The names, meanings and remedies of the drop reasons. */
#include <string.h>

#include "libdfw/model/reasons.h"

const struct reason_text reason_texts[DFW_REASON_COUNT + 1] = {
#define REASON(symbol, field, name, help, advice) [DFW_REASON_##symbol] = {name, help, advice},
	DFW_REASONS(REASON)
#undef REASON
		[DFW_REASON_COUNT] = {"unknown", "", "see dfwctl(8) on the vport's host"},
};

uint32_t reason_parse(const char *name)
{
	uint32_t i = 0;

	while (i < DFW_REASON_COUNT && strcmp(reason_texts[i].name, name ?: "") != 0)
		i++;
	return i;
}
