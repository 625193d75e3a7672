// SPDX-License-Identifier: GPL-2.0
/* The operations status and doctor. They add the assertions to the other checks. That takes the
 * policy's compiler, which dfw-export does not contain. */
#include "libdfw/control/request.h"
#include "ops/policy/assertions.h"
#include "ops/status/problems.h"

static void judge_assertions(const char *instance, struct findings at)
{
	const long hurry_ms = daemon_hurry_ms;
	struct assertion_result_list results;

	daemon_hurry_ms = STATUS_TIMEOUT_MS;
	results = assertions_of_active(instance, at.arena);
	daemon_hurry_ms = hurry_ms;
	list_for_each (result, &results) {
		const char *text = assertion_result_text(at.arena, result);

		if (result->outcome == ASSERTION_BROKEN)
			add_problem(at, PROBLEM_ASSERTION_BROKEN, "%s", text);
		else if (result->outcome != ASSERTION_HOLDS)
			add_problem(at, PROBLEM_ASSERTION_UNPROVEN, "%s", text);
	}
	problems_sort(at.list);
}

static int run_status(const struct dfw_context *context, struct arena *arena,
		      const struct host_status_arguments *arguments, struct host_status *result)
{
	const int r = status_of_host(context, arena, arguments, result);

	if (r == 0 && status_scope(context, arguments) != PROBLEMS_OF_HOST &&
	    !arguments->skip_assertions)
		judge_assertions(context->instance,
				 (struct findings){arena, .list = &result->problems});
	return r;
}
OPERATION_RUNS(host_status, run_status);

static int run_doctor(const struct dfw_context *context, struct arena *arena,
		      const struct doctor_arguments *arguments, struct found_problem_list *result)
{
	const int r = doctor_check(context, arena, arguments, result);

	if (r < 0)
		return r;
	if (r != DOCTOR_WITHOUT_DFWD && !context->local && !arguments->quick)
		judge_assertions(context->instance, (struct findings){arena, .list = result});
	return 0;
}
OPERATION_RUNS(doctor, run_doctor);

const struct operation operation_host_status = {
	.name = "status",
	.help = "whether this host's daemons run, and which policy is active",
	.signature = signature_of_host_status,
	.returns = "An object with the fields below. With --drift, an array with one object per "
		   "host: host, generation, object (the policy's hash), vports, hash (of the rules "
		   "and tables in the kernel), wanted (the hash that the policy requires) and "
		   "drifted (an array of objects with the keys \"vport\" and \"what\").",
	.run = stub_host_status,
};

const struct operation operation_doctor = {
	.name = "doctor",
	.help = "check this host and the cluster, and give advice",
	.signature = signature_of_doctor,
	.returns = "An array of problems, errors first:",
	.run = stub_doctor,
};
