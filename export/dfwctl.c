// SPDX-License-Identifier: GPL-2.0
/* Gets the metrics on quotas, drift and assertions. Measuring them means parsing the policy, which
 * this program never does. So it runs the dfwctl that is installed beside its own executable. */
#include <libgen.h>
#include <sys/mman.h>

#include "common/base/clock.h"
#include "export/dfwctl.h"
#include "ops/policy/drift.h"
#include "ops/policy/preflight.h"
#include "common/system/tool.h"

/* a result is cached for this multiple of the time that it took to measure */
#define KEEP_FACTOR 20

struct cached_command {
	const char *name;
	const char *verb; /* its second word, or NULL */
	json_t *output;	  /* NULL if it has failed */
	uint64_t expires_ns;
};

/* Returns the command's JSON, whatever its exit status, or NULL. */
static json_t *run_dfwctl(struct arena *arena, const char *instance,
			  const struct cached_command *command)
{
	_cleanup_free_ char *self = realpath("/proc/self/exe", NULL);
	_cleanup_fclose_ FILE *output = fdopen(memfd_create(command->name, MFD_CLOEXEC), "r");
	const char *dfwctl;

	if (!self || !output)
		return NULL;
	dfwctl = arena_printf(arena, "%s/dfwctl", dirname(self));
	tool_run(WORDS(dfwctl, "-i", instance, "-j", command->name, command->verb), -1,
		 fileno(output));
	if (fseek(output, 0, SEEK_SET) < 0)
		return NULL;
	return json_loadf(output, 0, NULL);
}

static const json_t *output_of(struct arena *arena, const char *instance,
			       struct cached_command *command)
{
	const uint64_t begin_ns = monotonic_ns();

	if (begin_ns < command->expires_ns)
		return command->output;
	json_decref(command->output);
	command->output = run_dfwctl(arena, instance, command);
	if (!command->output)
		log_errno(-EIO, "cannot run `dfwctl %s`", command->name);
	command->expires_ns = begin_ns + KEEP_FACTOR * (monotonic_ns() - begin_ns);
	return command->output;
}

struct quota_use_list dfwctl_quotas(struct arena *arena, const char *instance)
{
	static struct cached_command quota = {.name = "quota"};
	struct quota_use_list uses;

	if (record_decode(quota_use_list, output_of(arena, instance, &quota), arena, &uses) < 0)
		return (struct quota_use_list){};
	return uses;
}

int64_t dfwctl_count_drift(struct arena *arena, const char *instance)
{
	static struct cached_command diff = {.name = "policy", .verb = "diff"};
	struct policy_drift drift;

	if (record_decode(policy_drift, output_of(arena, instance, &diff), arena, &drift) < 0)
		return -EIO;
	return (int64_t)drift.edits.nr;
}

void dfwctl_count_assertions(struct arena *arena, const char *instance, size_t counts[NR_PROBLEMS])
{
	static struct cached_command status = {.name = "status"};
	static bool has_assertions; /* by dfwd's last answer */
	const bool dfwd_answers = !counts[PROBLEM_DFWD_DOWN] && !counts[PROBLEM_DFWD_SILENT];
	struct policy_outline outline = {};
	struct found_problem_list problems;
	const json_t *json = NULL;

	if (dfwd_answers)
		outline = preflight_outline(instance, arena);
	if (outline.generation)
		has_assertions = outline.assertions != 0;
	if (!has_assertions)
		return;
	if (dfwd_answers)
		json = json_object_get(output_of(arena, instance, &status), "problems");
	if (!json || record_decode(found_problem_list, json, arena, &problems) < 0) {
		counts[PROBLEM_ASSERTION_UNPROVEN]++;
		return;
	}
	list_for_each (problem, &problems)
		if (problem->name == PROBLEM_ASSERTION_BROKEN ||
		    problem->name == PROBLEM_ASSERTION_UNPROVEN)
			counts[problem->name]++;
}
