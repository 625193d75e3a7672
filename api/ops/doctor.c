// SPDX-License-Identifier: GPL-2.0
/* doctor: gathers from all hosts the facts that problems.c judges. */
#include "instance.h"
#include "problems.h"

/* Runs an operation of all hosts, and judges each element of its result. */
static void judge_answers(const struct dfw_context *context, const struct operation *operation,
			  json_t *list, void (*judge)(struct findings at, const json_t *answer))
{
	_cleanup_json_ json_t *result = NULL;
	const json_t *element;
	size_t i;
	int r = dfw_run(context, operation, NULL, &result);

	if (r < 0 && r != -ECONNREFUSED && r != -EHOSTUNREACH)
		reply_lacks(context, NULL, failure_text(r));
	json_array_foreach (result, i, element)
		judge((struct findings){list, json_text(element, "host"), NULL},
		      json_object_get(element, "answer") ?: element);
}

/* Lists the problems of `status`, also without dfwd, and those that take longer to find. */
static int run_checks(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_free_ char *name = own_host_name(context->instance);
	_cleanup_json_ json_t *status = NULL, *list = json_array();
	const bool quick = json_is_true(json_object_get(arguments, "quick"));
	_cleanup_json_ json_t *asked = json_pack("{s:b}", "warnings", !quick);
	struct dfw_context answering = *context;
	int r = dfw_run(context, OPERATION(host_status), json_incref(asked), &status);
	const bool silent =
		r == -ETIMEDOUT || (r == -ENOTCONN && json_text(context->reply, "daemon"));

	if (r < 0 && (status_of(r) != DFW_UNREACHABLE || !instance_exists(context->instance)))
		return r;
	if (r < 0) {
		add_problem((struct findings){list, name, NULL},
			    silent ? PROBLEM_DFWD_SILENT : PROBLEM_DFWD_DOWN, "%s",
			    failure_text(r));
		json_decref(status);
		status = json_object();
		status_read_back(context->instance, status);
		json_object_set_new(
			status, "problems",
			problems_find(context->instance, status, status_scope(context, asked)));
	}
	json_array_extend(list, json_object_get(status, "problems"));
	/* A daemon that hangs is not asked again. */
	if (problems_have(list, PROBLEM_DFWSYNCD_SILENT, name))
		answering.local = true;
	if (!quick && !silent) {
		if (!json_is_true(json_object_get(arguments, "no_drift")))
			judge_answers(&answering, OPERATION(drift), list, judge_drift);
		judge_answers(&answering, OPERATION(uplink_list), list, judge_uplink);
	}
	*result = TAKE_PTR(list);
	return json_sort_by(*result, "name") ?: json_sort_by(*result, "severity");
}

static const struct field doctor_arguments[] = {
	{"quick", IS_BOOLEAN, "only the problems that status lists"},
	{"no_drift", IS_BOOLEAN,
	 "take the drift that status finds, and do not wait for a complete comparison"},
};

static const struct field doctor_fields[] = {PROBLEM_FIELDS("")};

const struct operation operation_doctor = {
	.name = "doctor",
	.help = "check this host and the cluster, and give advice",
	ARGUMENTS(doctor_arguments),
	.returns = "An array of problems, errors first:",
	.returns_array = true,
	RESULT(doctor_fields),
	.run = run_checks,
};
