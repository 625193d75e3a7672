// SPDX-License-Identifier: GPL-2.0
/* Type descriptors for the structs that hold an import's diagnostics and the outcome of
 * --verify. */
#include "import/report.h"

ENUM_DEFINE(
	rank, [RANK_WIDER] = "wider", [RANK_BLOCKING] = "blocking", [RANK_NARROWER] = "narrower",
	[RANK_APPROXIMATE] = "approximate", [RANK_NOTE] = "note", [RANK_UNUSED] = "unused");
ENUM_DEFINE(wider_side, [WIDER_IS_POLICY] = "policy", [WIDER_IS_ORIGINAL] = "original");
RECORD_DEFINE(diagnostic, DIAGNOSTIC_FIELDS);
RECORD_DEFINE(verdict_mismatch, VERDICT_MISMATCH_FIELDS);
RECORD_DEFINE(verification, VERIFICATION_FIELDS);
