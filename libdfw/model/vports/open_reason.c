// SPDX-License-Identifier: GPL-2.0
/* The names and explanations of the reasons why a vport's device is not filtered. */
#include "libdfw/model/vports/open_reason.h"
#include "common/base/util.h"

#define OPEN_NAME(symbol, name, text) [OPEN_##symbol] = name,
#define OPEN_TEXT(symbol, name, text) [OPEN_##symbol] = (text),

ENUM_DEFINE(open_reason, OPEN_REASONS(OPEN_NAME));
static const char *const texts[] = {OPEN_REASONS(OPEN_TEXT)};
static_assert(ARRAY_SIZE(texts) <= 16, "a reason has four bits on the wire");

static enum open_reason known_reason(unsigned int reason)
{
	if (reason >= ARRAY_SIZE(texts))
		return OPEN_UNKNOWN;
	return (enum open_reason)reason;
}

const char *open_reason_name(unsigned int reason)
{
	return names_of_open_reason[known_reason(reason)];
}

const char *open_reason_text(unsigned int reason)
{
	return texts[known_reason(reason)];
}

enum open_reason open_reason_parse(const char *name)
{
	if (!name)
		return OPEN_NOT;
	return known_reason((unsigned int)enum_parse(&type_open_reason, name));
}
