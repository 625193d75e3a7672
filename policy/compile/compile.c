// SPDX-License-Identifier: GPL-2.0
/* Compiles a policy and a list of vports into class tables and rule sets, in one run. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "policy/compile/compile_job.h"
#include "policy/compile/peer_sets.h"
#include "policy/compile/ruleset.h"
#include "policy/language/parser.h"
#include "policy/compile/table_digest.h"
#include "common/base/util.h"

/*
 * The compiler's steps, in order:
 *   - Find the vports that each rule selects (vport_bitmaps.c).
 *   - Build each vport's list of rules; equal lists are shared (rule_lists.c).
 *   - Collect the sets that these rules use (rule_conditions.c), and their addresses
 *     (set_members.c). A rule in no list of this host gets no sets.
 *   - Derive the classes of addresses and values (classes.c).
 *   - Partition the classes by the large sets that rule sets share (partitions.c).
 *   - Build the rows of each list (ruleset.c).
 */

/* Reports an error about a vport. Its name takes the place of the file name. */
#define vport_error(compiler, vport, ...) \
	errors_add((compiler)->errors, &(struct place){.file = (vport)}, __VA_ARGS__)

/* ---- Vports ---------------------------------------------------------------------------------- */

static void check_space_addresses(struct compiler *compiler, struct hash_table *by_address,
				  const struct policy_vport *vport, uint64_t space)
{
	for (size_t i = 0; i < vport->nr_addresses; i++) {
		const struct space_address key = {vport->addresses[i], space};
		const struct policy_vport *first;
		char text[ADDR_TEXT_LEN];

		if (!vport_keeps(vport, i))
			continue;
		first = hash_table_add(&compiler->scratch, by_address,
				       arena_copy(&compiler->scratch, &key, sizeof(key)),
				       sizeof(key), (void *)vport);
		if (first != vport)
			vport_error(compiler, vport->name,
				    "address %s belongs to vport '%s' already",
				    addr_format(&key.address, text), first->name);
	}
}

static void check_vports(struct compiler *compiler)
{
	struct hash_table by_address = {0};

	for (size_t i = 0; i < compiler->nr_vports; i++)
		for (size_t k = 0; k < vport_nr_spaces(&compiler->vports[i]); k++)
			check_space_addresses(compiler, &by_address, &compiler->vports[i],
					      vport_space(&compiler->vports[i], k));
}

static void list_vports(struct compiler *compiler)
{
	struct compiled *out = compiler->out;

	out->vports = must_have(calloc(compiler->nr_vports + 1, sizeof(*out->vports)));
	for (size_t i = 0; i < compiler->nr_vports; i++) {
		const struct policy_vport *vport = &compiler->vports[i];
		struct compiled_vport *compiled = &out->vports[out->nr_vports];

		if (!vport->here)
			continue;
		compiled->vport = i;
		out->nr_vports++;
		out->spaces |= vport_needs_spaces(vport);
		if (!compiler->measures &&
		    profile_of_vport(compiler->policy, vport, &compiled->profile) < 0)
			vport_error(compiler, vport->name,
				    "unknown profile '%s', the policy must define it",
				    vport->profile);
	}
}

/* ---- Groups ---------------------------------------------------------------------------------- */

static bool find_addresses(struct compiler *compiler, const struct group *group, bool *known)
{
	struct compiled_group *compiled = &compiler->groups[group->index];

	if (known[group->index])
		return compiled->has_addresses;
	known[group->index] = true;
	compiled->has_addresses = group->has_addresses || group->excepts_addresses ||
				  compiled->listed || compiled->present.nr;
	for (size_t i = 0; i < group_size(group); i++)
		if (group_operand(group, i)->kind == OPERAND_GROUP &&
		    find_addresses(compiler, group_operand(group, i)->group, known))
			compiled->has_addresses = true;
	return compiled->has_addresses;
}

static void build_groups(struct compiler *compiler)
{
	const struct policy *policy = compiler->policy;
	bool *known = arena_alloc(&compiler->scratch, policy->groups.nr * sizeof(*known));

	compiler->groups =
		arena_alloc(&compiler->arena, (policy->groups.nr + 1) * sizeof(*compiler->groups));
	/* Sets that are added later need the members too. */
	if (compiler->nr_members)
		compiler->members = arena_copy(&compiler->arena, compiler->members,
					       compiler->nr_members * sizeof(*compiler->members));
	for (uint32_t i = 0; i < compiler->nr_members; i++)
		*list_push(&compiler->arena,
			   &compiler->groups[compiler->members[i].group->index].present) = i;
	groups_note_list(compiler);
	for (size_t i = 0; i < policy->groups.nr; i++)
		find_addresses(compiler, policy->groups.items[i], known);
}

/* ---- All of it ------------------------------------------------------------------------------- */

static void build_compiled_hash(struct compiler *compiler)
{
	struct compiled *out = compiler->out;
	crypto_generichash_state state;
	const size_t sizes[] = {out->capacity_exact, out->capacity_prefixes, out->capacity_v4_nodes,
				out->spaces};

	digest_begin(&state);
	digest_add(&state, sizes, sizeof(sizes));
	digest_add(&state, out->exact, out->nr_exact * sizeof(*out->exact));
	digest_add(&state, out->prefixes, out->nr_prefixes * sizeof(*out->prefixes));
	digest_add(&state, out->space_prefixes,
		   out->nr_space_prefixes * sizeof(*out->space_prefixes));
	digest_add(&state, out->v4_nodes, out->nr_v4_nodes * sizeof(*out->v4_nodes));
	digest_add(&state, out->class_parts, out->nr_class_parts * sizeof(*out->class_parts));
	for (int i = 0; i < VALUE_DIMENSIONS; i++) {
		const struct value_classes *values = &compiler->classes.values[i];

		for (size_t k = 0; k < values->nr_steps; k++) {
			const uint32_t step[] = {values->steps[k].value, values->steps[k].class};

			digest_add(&state, step, sizeof(step));
		}
	}
	digest_end(&state, out->hash);
}

/* The exceptions of a quarantine are the operator's rules, and may begin with any group. */
static bool needs_built_in_groups(const struct rule *rule)
{
	const struct operand_list *end = rule->from.nr ? &rule->from : &rule->to;

	if (rule_is_built_in_as(rule, RULE_FORENSICS) || rule_is_built_in_as(rule, RULE_PEER))
		return false;
	return end->nr && end->items[0].kind == OPERAND_GROUP;
}

static void list_rule(struct compiler *compiler, const struct rule *rule)
{
	compiler->compares |= rule_compares(rule);
	for (size_t i = 0; i < rule_nr_compared(rule); i++)
		hash_table_add_name(&compiler->arena, &compiler->compared_keys,
				    rule_compared_key(rule, i), compiler);
	for (; rule; rule = rule->implies)
		compiler->rules[compiler->nr_rules++] = rule;
}

static void list_tier(struct compiler *compiler, const struct tier *tier)
{
	if (compiler->only_tier && tier != compiler->only_tier)
		return;
	if (tier_is_tenant(tier) &&
	    (tier->fault || closed_tiers_have(compiler->closed, tier->name))) {
		list_rule(compiler, tier->closing);
		return;
	}
	for (size_t i = 0; i < tier->rules.nr; i++) {
		const struct rule *rule = tier->rules.items[i];

		/* A disabled rule is not compiled, but does count towards a tenant's quota, since
		 * the parser still expands its ranges and ports, and checks its host names. */
		if (rule->disabled && !compiler->policy->options.measures)
			continue;
		if (rule->off && !rule->dormant && !compiler->policy->options.all_times)
			continue;
		/* The rules of the built-in groups cost nothing while those are empty. */
		if (tier == compiler->policy->first && !compiler->built_in_groups &&
		    needs_built_in_groups(rule))
			continue;
		if (!compiler->holds_peers && rule_is_built_in_as(rule, RULE_PEER))
			continue;
		list_rule(compiler, rule);
	}
}

static void list_rules(struct compiler *compiler)
{
	const struct policy *policy = compiler->policy;
	size_t max = policy->nr_rules + policy->implied.nr + policy->first->rules.nr + 1;

	/* Leave room for one generated rule after each rule, such as one that rejects QUIC. */
	if (compiler->only_tier)
		max = 2 * compiler->only_tier->rules.nr + 1;
	compiler->rules = arena_alloc(&compiler->arena, max * sizeof(*compiler->rules));
	for (size_t i = 0; i < compiler->nr_members; i++)
		compiler->built_in_groups |= compiler->members[i].group->built_in;
	for (size_t i = 0; i < compiler->nr_vports; i++)
		compiler->holds_peers |= vport_is_held(&compiler->vports[i]);
	if (!compiler->measures)
		list_tier(compiler, policy->first);
	for (size_t i = 0; i < policy->tiers.nr; i++)
		list_tier(compiler, policy->tiers.items[i]);
}

/* Runs only those steps of compile_policy() that use metered resources, to measure that use. */
static int measure_policy(void *data)
{
	struct compiler *compiler = data;

	if (vport_bitmaps_init(&compiler->vport_index, &compiler->scratch, compiler->policy,
			       compiler->vports, compiler->nr_vports))
		return -EINVAL;
	compiler->vport_index.meter = &compiler->meter;
	list_vports(compiler);
	build_groups(compiler);
	list_rules(compiler);
	quota_charge_model(compiler);
	rule_lists_build(compiler);
	rule_conditions_build(compiler, 0);
	classes_build(compiler);
	partitions_build(compiler);
	rulesets_build(compiler);
	return 0;
}

/* Runs all steps of one compile. Returns 0 or a negative errno: -EAGAIN if it has closed a tier and
 * must be run again, or -E2BIG if the host's rule sets would have too many classes. */
static int compile_policy(void *data)
{
	struct compiler *compiler = data;
	const struct policy_vport *again =
		vport_bitmaps_init(&compiler->vport_index, &compiler->scratch, compiler->policy,
				   compiler->vports, compiler->nr_vports);
	int r;

	if (again) {
		vport_error(compiler, again->name, "there are two vports of this name");
		return -EINVAL;
	}
	compiler->vport_index.meter = &compiler->meter;
	check_vports(compiler);
	list_vports(compiler);
	build_groups(compiler);
	list_rules(compiler);
	rule_lists_build(compiler);
	rule_lists_note_tenants(compiler);
	if (compiler->errors->nr || compiler->errors->nr_unreported)
		return -EINVAL;
	r = compile_check_vport_limits(compiler);
	if (r < 0)
		return r;
	rule_conditions_build(compiler, 0);
	classes_build(compiler);
	partitions_build(compiler);
	r = compile_check_field_limit(compiler);
	if (r == 0)
		r = compile_check_class_limit(compiler);
	if (r < 0)
		return r;
	rulesets_build(compiler);
	if (!compiler->policy->options.fixed)
		build_compiled_hash(compiler);
	return 0;
}

void compiler_release_inputs(struct compiler *compiler)
{
	compiler->vports = NULL;
	compiler->errors = NULL;
	compiler->closed = NULL;
	compiler->class_limit = NULL;
	compiler->addresses.meter = NULL;
	compiler->matches = NULL;
	compiler->known = NULL;
	compiler->classes = (struct classes){};
	compiler->vport_index = (struct vport_bitmaps){};
	peer_sets_release_vports(compiler);
	arena_free(&compiler->scratch);
}

int compiler_run(const struct compiler *plan, struct compiled **compiled, struct meter *meter)
{
	_cleanup_free_ struct compiled *out = calloc(1, sizeof(*out));
	int r;

	*meter = plan->meter;
	if (out)
		out->compiler = malloc(sizeof(*out->compiler));
	if (!out || !out->compiler)
		return -ENOMEM;
	*out->compiler = *plan;
	out->compiler->out = out;
	r = arena_try(plan->measures ? measure_policy : compile_policy, out->compiler);
	*meter = out->compiler->meter;
	if (r < 0) {
		compiled_free(TAKE_PTR(out));
		return r;
	}
	compiler_release_inputs(out->compiler);
	*compiled = TAKE_PTR(out);
	return 0;
}

static void compiler_free(struct compiler *compiler)
{
	address_space_free(&compiler->addresses);
	free(compiler->v4.nodes);
	arena_free(&compiler->ruleset_scratch);
	arena_free(&compiler->scratch);
	arena_free(&compiler->arena);
	free(compiler);
}

void compiled_free(struct compiled *compiled)
{
	if (!compiled)
		return;
	if (compiled->remote)
		compiled->remote->release(compiled);
	if (compiled->compiler)
		compiler_free(compiled->compiler);
	for (size_t i = 0; i < compiled->nr_rulesets; i++) {
		free(compiled->rulesets[i].rules);
		free(compiled->rulesets[i].refs);
		free(compiled->rulesets[i].chunks);
		ruleset_rows_free(compiled->rulesets[i].rows);
	}
	free(compiled->partitions);
	free(compiled->class_parts);
	free(compiled->rulesets);
	free(compiled->exact);
	free(compiled->prefixes);
	free(compiled->prefixes4);
	free(compiled->space_prefixes);
	free(compiled->l4);
	free(compiled->vports);
	free(compiled->closed.items);
	free(compiled);
}
