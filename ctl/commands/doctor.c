// SPDX-License-Identifier: GPL-2.0
/* doctor: the problems of this host and of the cluster. */
#include "ctl/cli/client.h"
#include "doctor.h"

static bool is_an_error(const json_t *problem)
{
	return strcmp(json_text_or(problem, "severity", ""), "error") == 0;
}

enum exit_status status_by_problems(const json_t *problems)
{
	const json_t *problem;
	size_t i;

	json_array_foreach (problems, i, problem)
		if (is_an_error(problem))
			return EXIT_FAILED;
	return EXIT_DONE;
}

void problem_lines(struct table *table, const json_t *problems, bool all)
{
	const json_t *problem;
	size_t i;

	json_array_foreach (problems, i, problem) {
		const char *host = json_text(problem, "host"),
			   *subject = json_text(problem, "subject");

		if (subject && !all && !is_an_error(problem))
			continue;
		table_line(table, json_text(problem, "severity"),
			   is_an_error(problem) ? COLOR_RED : COLOR_YELLOW, "%s: %s%s%s%s%s%s",
			   json_text(problem, "name"), host ? "host " : "", host ?: "",
			   host ? ": " : "", subject ?: "", subject ? ": " : "",
			   json_text(problem, "text"));
		if (!json_equal(json_object_get(problem, "name"),
				json_object_get(json_array_get(problems, i + 1), "name")))
			table_line(table, "  advice", COLOR_NONE, "%s",
				   json_text(problem, "advice"));
	}
}

static enum exit_status print_problems(const struct invocation *call, const json_t *problems)
{
	static const struct column columns[] = {{}, {}};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	if (!table)
		return no_memory();
	if (!json_array_size(problems))
		puts("no problems were found");
	problem_lines(table, problems, true);
	return finish_table(table);
}

static enum exit_status run_doctor(const struct invocation *call)
{
	_cleanup_json_ json_t *problems = NULL;
	enum exit_status status = call_operation(call, "doctor", NULL, &problems)
					  ?: call->json ? print_json(json_incref(problems))
							: print_problems(call, problems);

	return status ?: status_by_problems(problems);
}

const struct command doctor_command = {
	.name = "doctor",
	.help = "check this host and the cluster, and give advice",
	.details = "It lists the problems of `status`, also while dfwd does not run. It also "
		   "lists the warnings about the vports and uplinks of all hosts, and waits for a "
		   "complete comparison of their kernels with the policy. "
		   "See PROBLEMS. The exit status is 1 if there is an error; warnings do not "
		   "change it.",
	.operation = "doctor",
	.run = run_doctor,
};
