// SPDX-License-Identifier: GPL-2.0
/* Narrows the classes of vports and addresses twice: by an assertion's own operands to find its
 * possible ends, and then by the rules of these ends. */
#include "policy/analyse/learning_scope.h"
#include "policy/analyse/class_index.h"
#include "policy/analyse/narrowing.h"
#include "policy/compile/compile.h"

const struct operand_list *rule_side(const struct rule *rule, enum dfw_direction direction)
{
	return operands_of(rule, direction == DFW_OUT ? END_FROM : END_TO);
}

bool rule_has_direction(const struct rule *rule, enum dfw_direction direction)
{
	return rule->direction != (direction == DFW_OUT ? RULE_IN : RULE_OUT);
}

bool operands_depend_on_address(const struct compiled *tables, const struct operand_list *list)
{
	list_for_each (operand, list)
		if (operand_has_addresses(tables->compiler, operand) ||
		    operand_has_exceptions(operand))
			return true;
	return false;
}

/* ---- Rules ----------------------------------------------------------------------------------- */

static bool names_local_address(const struct compiled *tables, const struct rule *rule,
				enum dfw_direction direction)
{
	if (!rule_has_direction(rule, direction))
		return false;
	list_for_each (operand, rule_side(rule, direction))
		if (operand_has_addresses(tables->compiler, operand))
			return true;
	return false;
}

static void add_variant_rule(struct arena *arena, struct variant_rules *rules, size_t variant,
			     const struct rule *rule)
{
	const uint32_t number = (uint32_t)rules->list.nr;
	struct u32_list *address_rules = &rules->address_rules[variant * DFW_DIRECTIONS];

	hash_table_add(arena, &rules->numbers[variant], &rule->id, sizeof(rule->id),
		       arena_copy(arena, &number, sizeof(number)));
	*list_push(arena, &rules->list) = (struct variant_rule){rule, variant};
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		if (names_local_address(rules->tables[variant], rule, direction))
			*list_push(arena, &address_rules[direction]) = number;
}

struct variant_rules variant_rules_list(struct arena *arena, struct compiled *const *tables,
					size_t nr_variants)
{
	struct variant_rules rules = {.tables = tables};

	rules.numbers = arena_new(arena, struct hash_table, nr_variants);
	rules.address_rules = arena_new(arena, struct u32_list, nr_variants * DFW_DIRECTIONS);
	for (size_t variant = 0; variant < nr_variants; variant++)
		for (size_t i = 0; i < tables[variant]->compiler->nr_rules; i++)
			add_variant_rule(arena, &rules, variant,
					 tables[variant]->compiler->rules[i]);
	return rules;
}

/* The vport's rule set has all that select it. It may lack one that names an address. */
struct u32_list variant_rules_of(struct arena *arena, const struct variant_rules *rules,
				 const struct equivalent_vports *vport,
				 enum dfw_direction direction)
{
	const struct vport_origin *origin = &vport->origin;
	const struct compiled_ruleset *ruleset;
	struct u32_list numbers = {};

	if (!origin->compiled)
		return numbers;
	ruleset = &rules->tables[origin->variant]->rulesets[origin->compiled->ruleset[direction]];
	for (uint32_t i = 0; i < ruleset->header.nr_rules; i++) {
		const uint32_t *number = hash_table_find(&rules->numbers[origin->variant],
							 &ruleset->rules[i].id, sizeof(uint32_t));

		*list_push(arena, &numbers) = *number;
	}
	list_for_each (number, &rules->address_rules[origin->variant * DFW_DIRECTIONS + direction])
		*list_push(arena, &numbers) = *number;
	numbers_normalise(&numbers);
	return numbers;
}

/* ---- Ends ------------------------------------------------------------------------------------ */

/* Asks one side of an assertion about vports and addresses, once for each kind of them. */
struct end_test {
	struct narrowing *narrowing;
	const struct policy *policy;
	const struct operand_list *operands;
	struct hash_table by_kinds;
	LIST_OF(bool) answers;
};

/* `address` is NULL to ask about the vport alone. */
static bool is_meant(struct end_test *test, const struct equivalent_vports *vport,
		     const struct equivalent_addresses *address)
{
	struct arena *arena = test->narrowing->arena;
	struct evaluator evaluator = {test->policy, equivalence_has_member, .data = address};
	uint64_t key[] = {narrowing_of_vport(test->narrowing, vport), 0};
	struct subject *subject;
	uint32_t id;

	if (address)
		key[1] = narrowing_of_address(test->narrowing, address->index);
	if (!hash_table_number(arena, &test->by_kinds, key, sizeof(key), &id))
		return test->answers.items[id];
	subject = evaluate_subject(arena, &evaluator, address ? &address->example : NULL);
	evaluate_add_owner(arena, subject, vport->example);
	*list_push(arena, &test->answers) = evaluate_operands(subject, test->operands, false);
	return test->answers.items[id];
}

static bool may_learn_meant(struct end_test *test, const struct equivalence *kinds,
			    const struct equivalent_vports *vport)
{
	list_for_each (address, &kinds->addresses)
		if (vport->learns && address->is_learnable && is_meant(test, vport, address))
			return true;
	return false;
}

static bool was_given_meant(struct end_test *test, const struct equivalent_vports *vport)
{
	list_for_each (address, &vport->given)
		if (is_meant(test, vport, &test->narrowing->all->addresses.items[*address]))
			return true;
	return false;
}

/* Adds all classes that the side may mean at some address. */
static void find_ends_by_address(struct end_test *test, struct u32_list *ends)
{
	struct narrowing *narrowing = test->narrowing;
	const struct equivalence kinds = narrowing_result(narrowing);
	struct hash_table meant = {};

	list_for_each (vport, &kinds.vports) {
		const uint64_t kind = narrowing_of_vport(narrowing, *vport);

		if (is_meant(test, *vport, NULL) || may_learn_meant(test, &kinds, *vport))
			hash_table_add(narrowing->arena, &meant,
				       arena_copy(narrowing->arena, &kind, sizeof(kind)),
				       sizeof(kind), *vport);
	}
	list_for_each (vport, &narrowing->all->vports) {
		const uint64_t kind = narrowing_of_vport(narrowing, *vport);

		if (hash_table_find(&meant, &kind, sizeof(kind)) || was_given_meant(test, *vport))
			*list_push(narrowing->arena, ends) = (*vport)->index;
	}
}

struct u32_list learning_scope_ends(struct arena *arena, const struct equivalence *classes,
				    const struct variant_rules *rules, const struct rule *assertion,
				    enum dfw_direction side)
{
	const struct operand_list *operands = rule_side(assertion, side);
	const struct compiled *tables = rules->tables[0];
	_cleanup_narrowing_ struct narrowing narrowing = {classes, .arena = arena};
	struct end_test test = {&narrowing, tables->compiler->policy, .operands = operands};
	struct vport_bitmaps *bitmaps = &classes->bitmaps[0];
	struct u32_list ends = {};
	const uint64_t *selected;

	if (operands_depend_on_address(tables, operands)) {
		narrowing_add_list(&narrowing, 0, operands);
		find_ends_by_address(&test, &ends);
		return ends;
	}
	selected = vport_bitmap_of_list(bitmaps, operands);
	for (size_t i = 0; (i = next_set_bit(selected, i, bitmaps->nr)) < bitmaps->nr; i++)
		if (classes->vports.items[classes->of_vport[i]]->example == &classes->all_vports[i])
			*list_push(arena, &ends) = classes->of_vport[i];
	return ends;
}

struct learning_scope learning_scope_find(struct arena *arena, const struct equivalence *classes,
					  const struct variant_rules *rules,
					  const struct rule *assertion, const struct u32_list *ends,
					  int64_t *work)
{
	_cleanup_narrowing_ struct narrowing narrowing = {classes, .arena = arena};
	struct learning_scope scope = {};

	for (int side = 0; side < DFW_DIRECTIONS; side++) {
		narrowing_add_list(&narrowing, 0, rule_side(assertion, side));
		list_for_each (class, &ends[side]) {
			const struct equivalent_vports *vport = classes->vports.items[*class];
			const struct u32_list own = variant_rules_of(arena, rules, vport, side);

			narrowing_keep_vport(&narrowing, vport);
			list_for_each (number, &own)
				*list_push(arena, &scope.rules) = *number;
			*work -= (int64_t)own.nr;
		}
	}
	if (!ends[DFW_OUT].nr && ends[DFW_IN].nr == 1)
		narrowing_compare_with(&narrowing, classes->vports.items[ends[DFW_IN].items[0]],
				       work);
	numbers_normalise(&scope.rules);
	list_for_each (number, &scope.rules) {
		const struct variant_rule *one = &rules->list.items[*number];

		narrowing_add_list(&narrowing, one->variant, &one->rule->from);
		narrowing_add_list(&narrowing, one->variant, &one->rule->to);
		narrowing_add_list(&narrowing, one->variant, &one->rule->tier->applied_to);
	}
	scope.classes = narrowing_result(&narrowing);
	*work -= STEPS_PER_CLASS * (int64_t)(narrowing.vports.nr + narrowing.addresses.nr);
	return scope;
}
