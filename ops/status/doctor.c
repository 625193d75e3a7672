// SPDX-License-Identifier: GPL-2.0
/* Gathers the state of all hosts, for problems.c to diagnose. */
#include "ops/rpc/instance.h"
#include "ops/status/problems.h"
#include "ops/status/selinux.h"
#include "ops/status/sites.h"

/* Marks the result as incomplete if `r` is an error. Unreachable daemons and hosts are skipped,
 * since they are already listed as problems. */
static void note_failure(const struct dfw_context *context, int r)
{
	if (r < 0 && r != -ECONNREFUSED && r != -EHOSTUNREACH)
		reply_lacks(context, NULL, failure_text(r));
}

static void check_drift(const struct dfw_context *context, struct findings at)
{
	struct host_drift_list hosts;

	note_failure(context, operation_invoke(drift, context, at.arena, NULL, &hosts));
	list_for_each (host, &hosts) {
		at.host = host->host;
		judge_drift(at, &host->drifted);
	}
}

static void check_uplinks(const struct dfw_context *context, struct findings at)
{
	struct uplink_status_list uplinks;

	note_failure(context, operation_invoke(uplink_list, context, at.arena, NULL, &uplinks));
	list_for_each (uplink, &uplinks) {
		at.host = uplink->host;
		judge_uplink(at, uplink);
	}
}

static bool reaches_cluster(const struct found_problem_list *problems, const char *name)
{
	return name && !problems_have(problems, PROBLEM_DFWSYNCD_DOWN, name) &&
	       !problems_have(problems, PROBLEM_NOT_JOINED, name);
}

int doctor_check(const struct dfw_context *context, struct arena *arena,
		 const struct doctor_arguments *arguments, struct found_problem_list *result)
{
	_cleanup_free_ char *name = own_host_name(context->instance);
	struct host_status_arguments asked = {.warnings = !arguments->quick,
					      .skip_drift = !arguments->no_drift};
	const struct findings here = {arena, result, name, NULL};
	struct dfw_context answering = *context;
	struct host_status status = {};
	int r = status_of_host(context, arena, &asked, &status);
	const bool silent =
		r == -ETIMEDOUT || (r == -ENOTCONN && json_text(context->reply, "daemon"));

	if (r < 0 && (status_of(r) != DFW_UNREACHABLE || !instance_exists(context->instance)))
		return r;
	if (r < 0) {
		const struct vport_drift_list no_drift = {};

		add_problem(here, silent ? PROBLEM_DFWD_SILENT : PROBLEM_DFWD_DOWN, "%s",
			    failure_text(r));
		/* check_drift() is skipped if dfwd hangs, so let the other hosts report their own
		 * drift (differences between kernel and policy) */
		if (silent)
			asked.skip_drift = false;
		status_read_back(context->instance, NULL, arena, &status);
		status.problems = problems_find(context->instance, arena, &status, &no_drift,
						status_scope(context, &asked));
	}
	list_for_each (problem, &status.problems)
		*list_push(arena, result) = *problem;
	/* Other hosts are reached through dfwsyncd. If it hangs, check only this host. */
	if (problems_have(result, PROBLEM_DFWSYNCD_SILENT, name))
		answering.local = true;
	if (!arguments->quick && !silent) {
		if (!arguments->no_drift)
			check_drift(&answering, here);
		check_uplinks(&answering, here);
		if (r == 0 && !answering.local && reaches_cluster(result, name))
			sites_judge(here, context->instance);
	}
	if (!arguments->quick)
		judge_selinux(here);
	problems_sort(result);
	if (r < 0)
		return DOCTOR_WITHOUT_DFWD;
	return 0;
}
