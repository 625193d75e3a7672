// SPDX-License-Identifier: GPL-2.0
#include "open_reason.h"
#include "util.h"

static const struct {
	const char *name;
	const char *text;
} open_reasons[] = {
#define OPEN_ROW(symbol, name, text) [OPEN_##symbol] = {name, text},
	OPEN_REASONS(OPEN_ROW)
#undef OPEN_ROW
};
_Static_assert(ARRAY_SIZE(open_reasons) <= 16, "a reason has four bits on the wire");

const char *open_reason_name(unsigned int reason)
{
	return open_reasons[reason < ARRAY_SIZE(open_reasons) ? reason : OPEN_UNKNOWN].name;
}

const char *open_reason_text(unsigned int reason)
{
	return open_reasons[reason < ARRAY_SIZE(open_reasons) ? reason : OPEN_UNKNOWN].text;
}

enum open_reason open_reason_parse(const char *name)
{
	for (size_t i = OPEN_UNKNOWN; name && i < ARRAY_SIZE(open_reasons); i++)
		if (strcmp(open_reasons[i].name, name) == 0)
			return (enum open_reason)i;
	return name ? OPEN_UNKNOWN : OPEN_NOT;
}
