// SPDX-License-Identifier: GPL-2.0
/* Turns the failure of a sandbox into an error of the API call, and reports it to dfwd, which
 * counts such failures. */
#include "ops/rpc/sandbox_report.h"
#include "libdfw/model/errors.h"

ENUM_DEFINE(sandbox_failure, [SANDBOX_NO_START] = "start", [SANDBOX_MEMORY] = "memory",
	    [SANDBOX_TIMEOUT] = "timeout", [SANDBOX_CRASH] = "crash",
	    [SANDBOX_BAD_REPLY] = "invalid-result");
RECORD_DEFINE(sandbox_report, SANDBOX_REPORT_FIELDS);

const struct operation operation_sandbox_failed = {
	.name = "sandbox-failed",
	.signature = signature_of_sandbox_failed,
	.runner = IN_DFWD,
};

int sandbox_check_call(void)
{
	if (!sandbox_any_failed())
		return 0;
	return fail_detail(ERROR_LIMIT, "%s; nothing was changed", sandbox_failure_text());
}

void sandbox_report_failure(const char *instance)
{
	const struct sandbox_report report = {sandbox_last_failure()};
	_cleanup_json_ json_t *reply = NULL;

	operation_call(&(struct dfw_context){.instance = instance, .local = true},
		       OPERATION(sandbox_failed), record_encode(sandbox_report, &report), &reply);
}
