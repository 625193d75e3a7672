// SPDX-License-Identifier: GPL-2.0
/* Runs the compiler as often as the limits of tenants need: to measure their tiers, and again after
 * each tier that it has closed. */
#include <errno.h>
#include <stdlib.h>

#include "policy/compile/compile_job.h"
#include "common/base/util.h"

/* So many rules and vports together are compiled and loaded within some tens of milliseconds. */
#define QUICK_COMPILE 2048

/* Measures one tier, or with NULL the whole policy. Returns 0 even if the meter stops the run. */
static int measure_tier(struct compiler plan, const struct tier *tier, struct meter *meter)
{
	uint64_t *max_rules = &plan.meter.stop_at.of[QUOTA_RULES];
	struct compiled *compiled = NULL;
	int r;

	plan.measures = true;
	plan.only_tier = tier;
	*max_rules = MIN(*max_rules, DFW_MAX_RULES); /* a bitmap has no room for more */
	r = compiler_run(&plan, &compiled, meter);
	compiled_free(compiled);
	if (meter->stopped)
		return 0;
	return r;
}

/* Measures the resources that the policy, or one of its tiers, would use. *compiled gets only these
 * amounts, and no tables. */
static int report_use(struct compiler *plan, struct compiled **compiled)
{
	const struct compile_options *options = &plan->policy->options;
	const struct tier *tier = NULL;
	struct meter meter;
	int r;

	if (options->measured_tier)
		tier = plan->policy->tiers.items[options->measured_tier - 1];
	plan->meter.stop_at = options->stop_at;
	r = measure_tier(*plan, tier, &meter);
	if (r < 0)
		return r;
	*compiled = calloc(1, sizeof(**compiled));
	if (!*compiled)
		return -ENOMEM;
	(*compiled)->use = meter.use;
	return 0;
}

/* Measures each tenant's tier alone, and closes it if it exceeds a limit of the whole host. `data`
 * is the struct compiler with the inputs. */
static int close_oversized_tiers(void *data)
{
	const struct compiler *plan = data;

	list_for_each (tier, &plan->policy->tiers) {
		enum quota_resource resource;
		char text[QUOTA_TEXT_LEN];
		struct meter meter;
		int r;

		if (closable_vports(plan, *tier) == 0)
			continue;
		r = measure_tier(*plan, *tier, &meter);
		if (r < 0)
			return r;
		resource = quota_excess(&meter.use, &meter.stop_at);
		if (resource < QUOTA_RESOURCES)
			close_tier(plan->closed, *tier,
				   quota_excess_text(resource, meter.stop_at.of[resource], text));
	}
	return 0;
}

static int measure_classes(const struct compiler *plan)
{
	uint64_t *of_tier = must_have(calloc(plan->policy->tiers.nr, sizeof(*of_tier)));

	plan->class_limit->of_tier = of_tier;
	list_for_each (tier, &plan->policy->tiers) {
		struct compiler until_rulesets = *plan;
		struct meter meter;
		int r;

		if (closable_vports(plan, *tier) == 0)
			continue;
		/* The classes are known before the rule sets, which need not be built in full. */
		until_rulesets.meter.stop_at.of[QUOTA_TABLE_BYTES] =
			quota_limits[QUOTA_TABLE_BYTES].share;
		r = measure_tier(until_rulesets, *tier, &meter);
		if (r < 0)
			return r;
		of_tier[(*tier)->index] = meter.use.of[QUOTA_CLASSES];
	}
	return 0;
}

/* After a run with too many classes, closes the tenants' tiers that have the most. If the tenants
 * are not the cause, it lifts the limit instead. `data` is the struct compiler with the inputs.
 * Returns -EAGAIN, so that the caller compiles again. */
static int reduce_classes(void *data)
{
	struct compiler *plan = data;
	int r;

	/* The rules for blocks tell own from foreign local addresses, so a rule set may need a
	 * third reference for each class. A quick first block is not worth a tenant's room. */
	if (plan->class_limit->prepares_for_blocks) {
		plan->class_limit->prepares_for_blocks = false;
		plan->built_in_groups = plan->holds_peers = false;
		return -EAGAIN;
	}
	r = plan->class_limit->of_tier ? 0 : measure_classes(plan);
	if (r < 0)
		return r;
	if (!close_for_classes(plan))
		plan->class_limit = NULL;
	return -EAGAIN;
}

bool policy_has_tenants(const struct policy *policy)
{
	list_for_each (tier, &policy->tiers)
		if (tier_is_tenant(*tier))
			return true;
	return false;
}

void compiler_set_limits(struct compiler *compiler, bool is_limited)
{
	for (enum quota_resource i = 0; i < QUOTA_RESOURCES; i++) {
		const bool stops = is_limited && quota_limits[i].pooled;

		compiler->meter.stop_at.of[i] = stops ? quota_limits[i].limit : UINT64_MAX;
	}
}

/* Repeats the compile until no further tier has to be closed. If `is_limited`, the meter aborts a
 * run that exceeds a limit on the sum of all tenants (a pooled limit). limits.c checks the other
 * limits. */
static int compile_and_close(struct compiler *plan, bool is_limited, struct compiled **compiled,
			     struct meter *meter)
{
	struct class_limit class_limit = {.prepares_for_blocks = plan->built_in_groups};
	int r;

	compiler_set_limits(plan, is_limited);
	if (policy_has_tenants(plan->policy))
		plan->class_limit = &class_limit;
	do {
		r = compiler_run(plan, compiled, meter);
		if (r == -E2BIG)
			r = arena_try(reduce_classes, plan);
	} while (r == -EAGAIN);
	plan->class_limit = NULL;
	free(class_limit.of_tier);
	return r;
}

/* Whether to compile the rules of the built-in groups although these may be empty. They slow a new
 * flow a little, but without them the first block takes a full compile. */
static bool prepares_for_blocks(const struct compile_job *job)
{
	const struct policy *policy = job->input.policy;

	return job->list_changes && !policy->options.fixed &&
	       policy->nr_rules + job->input.nr_vports > QUICK_COMPILE;
}

int compile_in_this_process(struct compile_job *job)
{
	const struct policy *policy = job->input.policy;
	struct compiled **compiled = &job->compiled;
	struct closed_tiers closed = {};
	struct compiler plan = {
		.policy = policy,
		.vports = job->input.vports,
		.nr_vports = job->input.nr_vports,
		.members = job->input.members,
		.nr_members = job->input.nr_members,
		.list = job->list,
		.built_in_groups = prepares_for_blocks(job),
		.holds_peers = prepares_for_blocks(job),
		.errors = job->errors,
		.closed = &closed,
	};
	struct meter meter;
	int r;

	if (policy->options.measures)
		return report_use(&plan, compiled);
	r = compile_and_close(&plan, policy_has_tenants(policy), compiled, &meter);
	/* If the meter has aborted the run, close the tiers that are too large by themselves. Then
	 * compile without the meter's limits: any remaining excess is the operator's concern. */
	if (meter.stopped) {
		r = arena_try(close_oversized_tiers, &plan);
		if (r == 0)
			r = compile_and_close(&plan, false, compiled, &meter);
	}
	if (r < 0) {
		free(closed.items);
		return r;
	}
	(*compiled)->closed = closed;
	return 0;
}
