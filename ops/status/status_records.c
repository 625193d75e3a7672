// SPDX-License-Identifier: GPL-2.0
/* Defines the JSON conversion for the arguments and results of the operations `status`, `doctor`,
 * `drift` and `shutdown`. */
#include "ops/status/status_records.h"

#define PROBLEM_NAME(id, name, ...) [PROBLEM_##id] = name,
ENUM_DEFINE(problem, PROBLEMS(PROBLEM_NAME));
ENUM_DEFINE(problem_severity, [PROBLEM_IS_ERROR] = "error", [PROBLEM_IS_WARNING] = "warning");
RECORD_DEFINE(found_problem, FOUND_PROBLEM_FIELDS);
RECORD_DEFINE(reported_problem, REPORTED_PROBLEM_FIELDS);
RECORD_DEFINE(problem_report, PROBLEM_REPORT_FIELDS);
RECORD_DEFINE(host_problems_arguments, HOST_PROBLEMS_ARGUMENTS_FIELDS);
RECORD_DEFINE(doctor_arguments, DOCTOR_ARGUMENTS_FIELDS);
RECORD_DEFINE(dfwd_status_arguments, DFWD_STATUS_ARGUMENTS_FIELDS);
RECORD_DEFINE(quarantined_vm, QUARANTINED_VM_FIELDS);
RECORD_DEFINE(flow_usage, FLOW_USAGE_FIELDS);
RECORD_DEFINE(dfwd_status, DFWD_STATUS_FIELDS);
RECORD_DEFINE(dfwd_report, DFWD_REPORT_FIELDS);
RECORD_DEFINE(open_device, OPEN_DEVICE_FIELDS);
RECORD_DEFINE(blocked_device, BLOCKED_DEVICE_FIELDS);
RECORD_DEFINE(host_protection, HOST_PROTECTION_FIELDS);
RECORD_DEFINE(rule_gap, RULE_GAP_FIELDS);
RECORD_DEFINE(platform_warning, PLATFORM_WARNING_FIELDS);
RECORD_DEFINE(platform_report, PLATFORM_REPORT_FIELDS);
RECORD_DEFINE(followed_platform, FOLLOWED_PLATFORM_FIELDS);
RECORD_DEFINE(host_status_arguments, HOST_STATUS_ARGUMENTS_FIELDS);
ENUM_DEFINE(cluster_membership, [MEMBERSHIP_MEMBER] = "member",
	    [MEMBERSHIP_DFWSYNCD_DEAD] = "dfwsyncd-dead");
RECORD_DEFINE(host_status, HOST_STATUS_FIELDS);
RECORD_DEFINE(shutdown_arguments, SHUTDOWN_ARGUMENTS_FIELDS);
RECORD_DEFINE(shutdown_result, SHUTDOWN_RESULT_FIELDS);

const struct operation operation_status = {
	.name = "dfwd-status",
	.signature = signature_of_status,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
};
