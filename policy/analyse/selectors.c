// SPDX-License-Identifier: GPL-2.0
/* Compiles the ends of assertions. Each has an inbound rule at a single vport, which tests remote
 * addresses. One that names addresses also has an outbound rule, which tests each vport's own. */
#include "policy/analyse/selectors.h"
#include "common/base/sorted.h"
#include "policy/analyse/boxes.h"
#include "policy/analyse/fixed_tables.h"
#include "policy/compile/compile.h"
#include "policy/language/text_write.h"

static uint32_t selector_rule_id(const struct selector *selector, enum dfw_direction direction)
{
	return 2 * selector->number + (direction == DFW_IN ? 1 : 2);
}

static struct selector *find_selector(struct selectors *selectors, struct arena *arena,
				      struct operand_list operands)
{
	_cleanup_arena_ struct arena scratch = {};
	struct memory_stream stream;
	const char *text;
	uint32_t number;

	memory_stream_open(&stream);
	list_for_each (operand, &operands)
		fprintf(stream.out, "%s %d %p\n", model_operand_text(&scratch, operand),
			operand->with_machines, (const void *)operand->within);
	text = memory_stream_close(&stream, &scratch);
	if (hash_table_number(arena, &selectors->by_text, text, strlen(text) + 1, &number))
		*list_push(arena, &selectors->list) =
			arena_copy(arena, &(struct selector){operands, .number = number},
				   sizeof(struct selector));
	return selectors->list.items[number];
}

static void add_selector_rule(struct policy *policy, struct arena *arena,
			      const struct selector *selector, enum dfw_direction direction,
			      struct operand_list to)
{
	static const struct traffic any = {.any = true, .any_source = true, .portless = true};
	struct tier *tier = policy->tiers.items[0];
	const struct rule rule = {.name = "",
				  .tier = tier,
				  .id = selector_rule_id(selector, direction),
				  .action = DFW_ACTION_DROP,
				  .direction = direction == DFW_IN ? RULE_IN : RULE_OUT,
				  .from = selector->operands,
				  .to = to,
				  .traffic = &any};

	*list_push(arena, &tier->rules) = arena_copy(arena, &rule, sizeof(rule));
	policy->rules = policy->rules_by_id = tier->rules.items;
	*list_push(arena, &policy->sorted_ids) = rule.id;
	policy->nr_rules = tier->rules.nr;
}

/* Returns operands that select the first vport which is `here`. */
static struct operand_list first_vport(struct arena *arena, const struct compile_input *input)
{
	struct operand_list list = {};

	for (size_t i = 0; i < input->nr_vports && !list.nr; i++) {
		const char *name = input->vports[i].name;
		const int length = (int)(strchrnul(name, POLICY_ALIAS) - name);

		if (input->vports[i].here)
			*list_push(arena, &list) = (struct operand){
				.kind = OPERAND_VPORT,
				.pattern = arena_printf(arena, "%.*s", length, name)};
	}
	return list;
}

static bool has_address_operand(const struct compiled *rules, const struct operand_list *list)
{
	list_for_each (operand, list)
		if (operand_has_addresses(rules->compiler, operand))
			return true;
	return false;
}

int selectors_compile(struct selectors *selectors, struct arena *arena,
		      const struct compile_input *input, const struct compiled *rules,
		      struct policy_errors *errors)
{
	static struct operand any_vport = {.kind = OPERAND_ANY_VPORT, .with_machines = true};
	const struct operand_list receiver = first_vport(arena, input);
	const size_t nr = input->policy->assertions.nr;
	struct tier *tiers = arena_new(arena, struct tier, 2);
	struct policy *policy = &selectors->policy;
	struct compile_input own = *input;
	struct vport_bitmaps bitmaps;

	tiers[1].name = "assert";
	*policy = (struct policy){.groups = input->policy->groups,
				  .groups_by_name = input->policy->groups_by_name,
				  .first = &tiers[0]};
	*list_push(arena, &policy->tiers) = &tiers[1];
	selectors->any_vport =
		find_selector(selectors, arena, (struct operand_list){&any_vport, .nr = 1});
	selectors->ends = arena_new(arena, struct selector *, 2 * nr);
	for (size_t i = 0; i < nr; i++) {
		const struct rule *assertion = input->policy->assertions.items[i];

		selectors->ends[2 * i] = find_selector(selectors, arena, assertion->from);
		selectors->ends[2 * i + 1] = find_selector(selectors, arena, assertion->to);
	}
	vport_bitmaps_init(&bitmaps, arena, input->policy, input->vports, input->nr_vports);
	list_for_each (selector, &selectors->list) {
		const struct operand_list *operands = &(*selector)->operands;

		add_selector_rule(policy, arena, *selector, DFW_IN, receiver);
		if (has_address_operand(rules, operands))
			add_selector_rule(policy, arena, *selector, DFW_OUT,
					  (struct operand_list){});
		else
			(*selector)->vports = vport_bitmap_of_list(&bitmaps, operands);
	}
	own.policy = policy;
	return fixed_tables_compile(&own, &selectors->tables, errors);
}

static bool rule_accepts(const struct compiled_ruleset *ruleset, uint32_t id,
			 enum dfw_dimension dimension, uint32_t class)
{
	const uint32_t nr = ruleset->header.nr_rules;
	const uint32_t slot = (uint32_t)LOWER_BOUND(i, 0, nr, ruleset->rules[i].id < id);

	return slot < nr && ruleset->rules[slot].id == id &&
	       ruleset_row_has(ruleset, dimension, class, slot);
}

bool selectors_accept_peer(const struct selectors *selectors, const struct selector *selector,
			   uint32_t class)
{
	const struct compiled *tables = selectors->tables;

	return rule_accepts(&tables->rulesets[tables->vports[0].ruleset[DFW_IN]],
			    selector_rule_id(selector, DFW_IN), DFW_DIM_REMOTE, class);
}

bool selectors_accept_own(const struct selectors *selectors, const struct selector *selector,
			  const struct compiled_vport *vport, uint32_t class)
{
	if (selector->vports)
		return bitmap_test(selector->vports, vport->vport);
	return rule_accepts(&selectors->tables->rulesets[vport->ruleset[DFW_OUT]],
			    selector_rule_id(selector, DFW_OUT), DFW_DIM_LOCAL_OWN, class);
}
