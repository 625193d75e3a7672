/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_SANDBOX_REPORT_H
#define DFW_OPS_SANDBOX_REPORT_H

/* Reports failed sandboxes to dfwd, which counts them. dfw-api cannot keep that count itself, since
 * its processes last only for one connection. */

#include "ops/rpc/operation.h"
#include "common/system/sandbox.h"

ENUM_DECLARE(sandbox_failure);

#define SANDBOX_REPORT_FIELDS(F) \
	F(sandbox_failure, reason, OPERATOR, "how a sandbox has failed", .required = true)
RECORD_DECLARE(sandbox_report, SANDBOX_REPORT_FIELDS);

OPERATION_DECLARE(sandbox_failed, sandbox_report, empty);

/* Returns 0, or fail() with the reason if a sandbox has failed during this call. */
int sandbox_check_call(void);
/* Tells dfwd of this thread's latest failure. */
void sandbox_report_failure(const char *instance);

#endif
