// SPDX-License-Identifier: GPL-2.0
/* Finds the rules that match no packet only because their VMs have not moved in yet. */
#include "policy/analyse/linter.h"
#include "common/base/util.h"
#include "policy/compile/vport_bitmaps.h"

struct lint_machines {
	struct vport_bitmaps all;
	bool has_any;
};

static struct lint_machines *machines_of(struct linter *linter)
{
	struct lint_machines *machines = linter->machines;

	if (machines)
		return machines;
	machines = linter->machines = arena_new(&linter->arena, struct lint_machines, 1);
	for (size_t i = 0; i < linter->nr_vports; i++)
		machines->has_any |= vport_is_machine(&linter->vports[i]);
	if (machines->has_any && vport_bitmaps_init(&machines->all, &linter->arena, linter->policy,
						    linter->vports, linter->nr_vports))
		machines->has_any = false;
	return machines;
}

/* `any` includes the machines, too, but is not about them. */
static bool selects_machine(struct vport_bitmaps *all, const struct operand_list *list)
{
	const uint64_t *selected;

	list_for_each (operand, list)
		if (operand->kind == OPERAND_ANY)
			return false;
	selected = vport_bitmap_of_list(all, list);
	for (size_t word = 0; word < all->words; word++)
		if (selected[word] & ~all->real[word])
			return true;
	return false;
}

static bool selects_anything(struct vport_bitmaps *all, const struct operand_list *list)
{
	list_for_each (operand, list) {
		const bool has_addresses =
			operand->kind == OPERAND_PREFIX ||
			(operand->kind == OPERAND_GROUP && operand->group->has_addresses);

		if (operand->kind == OPERAND_ANY || operand->kind == OPERAND_ANY_VPORT ||
		    operand->negated || has_addresses || vport_bitmaps_any(all, operand))
			return true;
	}
	return !list->nr;
}

bool linter_awaits_machines(struct linter *linter, const struct rule *rule)
{
	const struct operand_list *lists[] = {&rule->from, &rule->to, &rule->applied_to,
					      &rule->tier->applied_to};
	struct lint_machines *machines = machines_of(linter);
	bool awaits = false;

	for (size_t i = 0; machines->has_any && i < ARRAY_SIZE(lists); i++) {
		if (!selects_anything(&machines->all, lists[i]))
			return false;
		awaits |= lists[i]->nr && selects_machine(&machines->all, lists[i]);
	}
	return awaits;
}
