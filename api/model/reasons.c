// SPDX-License-Identifier: GPL-2.0
#include "reasons.h"

const struct reason_text reason_texts[DFW_REASON_COUNT] = {
#define REASON(symbol, field, name, help, advice) [DFW_REASON_##symbol] = {name, help, advice},
	DFW_REASONS(REASON)
#undef REASON
};
