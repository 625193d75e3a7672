// SPDX-License-Identifier: GPL-2.0
/* doctor: the problems of this host and of the cluster. */
#include "ops/rpc/instance.h"
#include "libdfw/pins/view.h"
#include "ops/status/problems.h"
#include "ctl/ca/cluster_recover.h"
#include "ctl/cli/api_probe.h"
#include "ctl/cli/client.h"
#include "ctl/cli/options.h"
#include "ctl/commands/doctor.h"

enum exit_status status_by_problems(const struct found_problem_list *problems)
{
	list_for_each (problem, problems)
		if (problem->severity == PROBLEM_IS_ERROR)
			return EXIT_FAILED;
	return EXIT_DONE;
}

static void problem_line(struct table *table, const struct found_problem *problem)
{
	_cleanup_arena_ struct arena arena = {};
	const char *text = problem->text;

	if (problem->subject)
		text = arena_printf(&arena, "%s: %s", problem->subject, text);
	if (problem->host)
		text = arena_printf(&arena, "host %s: %s", problem->host, text);
	table_line(table, enum_name(&type_problem_severity, problem->severity),
		   problem->severity == PROBLEM_IS_ERROR ? COLOR_RED : COLOR_YELLOW, "%s: %s",
		   enum_name(&type_problem, problem->name), text);
}

void problem_lines(struct table *table, const struct found_problem_list *problems, bool all)
{
	for (size_t i = 0; i < problems->nr; i++) {
		const struct found_problem *problem = &problems->items[i];
		const bool ends_kind =
			i + 1 == problems->nr || problems->items[i + 1].name != problem->name;

		if (problem->subject && !all && !problem_is_urgent(problem->name))
			continue;
		problem_line(table, problem);
		if (ends_kind)
			table_line(table, "  advice", COLOR_NONE, "%s", problem->advice);
	}
}

static enum exit_status print_problems(const struct invocation *call,
				       const struct found_problem_list *problems)
{
	static const struct column columns[] = {{}, {}};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	if (!problems->nr)
		puts("no problems were found");
	problem_lines(table, problems, true);
	return finish_table(table);
}

/* This is no part of the operation, since a call through the API has had its answer. */
static void check_api(const char *instance, struct arena *arena,
		      struct found_problem_list *problems)
{
	_cleanup_free_ char *host = own_host_name(instance);
	const struct findings here = {arena, problems, host, NULL};
	int r;

	log_set_level(LOG_CRIT);
	r = api_probe_instance(instance);
	if (r < 0)
		add_problem(here, PROBLEM_API_SILENT, "%s", failure_text(r));
	problems_sort(problems);
}

static void print_bypass(const char *instance)
{
	char device[DEVICE_NAME_LEN];
	struct dfw_bypass_counts counts;
	struct dfw_bypass state;

	if (view_bypass(instance, &state, &counts) < 0)
		return;
	if (!state.cause) {
		puts("the bypass is on");
		return;
	}
	if (state.nr_admitted)
		printf("the bypass is on at %u of %u devices, but", state.nr_admitted,
		       state.nr_devices);
	else
		printf("the bypass is");
	printf(" off%s%s: %s", state.device[0] ? " at " : "",
	       device_name_text(state.device, device), bypass_cause_text(state.cause));
	printf(state.table[0] ? " (%s)\n" : "%s\n", state.table);
}

static enum exit_status list_problems(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	struct found_problem_list problems;
	enum exit_status status = command_invoke(doctor, call, &arena, NULL, &problems);

	if (status != EXIT_DONE)
		return status;
	if (!remote_api_in_use())
		check_api(call->instance, &arena, &problems);
	if (call->json)
		status = print_json(record_encode(found_problem_list, &problems));
	else
		status = print_problems(call, &problems);
	if (status != EXIT_DONE)
		return status;
	if (!call->json && !remote_api_in_use()) {
		cluster_recover_foresee(call);
		print_bypass(call->instance);
	}
	return status_by_problems(&problems);
}

static enum exit_status run_doctor(const struct invocation *call)
{
	const enum exit_status status = list_problems(call);

	if (!given(call, "--bundle"))
		return status;
	forget_missing_hosts();
	return doctor_write_bundle(call, given_value(call, "--bundle"));
}

static const struct option_spec doctor_options[] = {
	VALUE_OPTION("--bundle", "FILE", check_file,
		     "write an archive for a bug report (dfw-bundle.tar.gz)",
		     .open = "dfw-bundle.tar.gz", .completion = COMPLETE_FILE),
};

const struct command doctor_command = {
	.name = "doctor",
	OPTIONS(doctor_options),
	.help = "check this host and the cluster, and give advice",
	.details = "Lists the problems of `status`, even without dfwd. It adds the warnings of all "
		   "hosts, a complete comparison of their kernels with the policy, and a test of "
		   "this host's dfw-api. It exits with 1 if there is an error. It then says what "
		   "the loss of each site would cost, and whether this host's bypass is on, or the "
		   "first cause against it.",
	.operation = "doctor",
	.run = run_doctor,
};
