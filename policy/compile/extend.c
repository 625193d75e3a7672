// SPDX-License-Identifier: GPL-2.0
/* Adds rule sets to compiled tables, for vports whose rules this host has not needed so far.
 *
 * It takes the compiler's steps for the new lists alone. Their new sets divide some classes. Each
 * piece gets the rows of its class in the existing rule sets, which use none of these sets. So no
 * verdict changes, in whichever order packets see the entries. */
#include <errno.h>

#include <dfw/maps.h>

#include "policy/compile/ruleset.h"
#include "common/base/util.h"

/* Lets compiler->vports be these. Returns -ENOTSUP if two have the same name. */
static int lend_vports(struct compiler *compiler, const struct policy_vport *vports, size_t nr)
{
	compiler->vports = vports;
	compiler->nr_vports = nr;
	if (vport_bitmaps_init(&compiler->vport_index, &compiler->scratch, compiler->policy, vports,
			       nr))
		return -ENOTSUP;
	compiler->vport_index.meter = &compiler->meter;
	return 0;
}

static int add_lists(struct compiler *compiler, const struct policy_vport *newcomers, size_t nr)
{
	struct compiled_vport *vports = arena_new(&compiler->scratch, struct compiled_vport, nr);
	char text[QUOTA_TEXT_LEN];
	const int r = lend_vports(compiler, newcomers, nr);

	if (r < 0)
		return r;
	for (size_t i = 0; i < nr; i++)
		vports[i].vport = i;
	rule_lists_add(compiler, vports, nr);
	/* A full compile drops the lists that no vport has any more. */
	if (compiler->lists.nr > quota_limits[QUOTA_RULE_SETS].limit)
		return -ENOSPC;
	for (size_t i = 0; i < nr; i++)
		if (vport_excess(compiler, &vports[i], NULL, text))
			return -ENOTSUP;
	return 0;
}

/* Lets the addresses join the sets from `first` on. */
static int divide_address_classes(struct compiler *compiler, uint32_t first,
				  struct compiled_changes *changes)
{
	struct memberships members = {};
	int r;

	compiler->addresses.meter = &compiler->meter;
	address_space_add_sets(&compiler->addresses, compiler->address_sets.nr, &compiler->derived);
	set_members_add(compiler, first, &members);
	r = table_change_memberships(compiler->out, &members, true, changes);
	if (r == 0)
		r = pair_all(compiler, &changes->pairs);
	if (r < 0)
		return r;
	return table_change_add_classes(compiler->out, changes);
}

static int divide_value_classes(struct compiler *compiler, enum dfw_dimension dimension,
				struct compiled_changes *changes)
{
	const size_t which = dimension - DFW_DIM_L4;
	const uint32_t nr_before = compiler->nr_value_classes[which];
	struct value_classes *classes = &compiler->classes.values[which];
	struct compiled *out = compiler->out;
	const uint32_t *origins;
	int r = 0;

	value_classes_build(&compiler->scratch, &compiler->values[which], NULL, classes);
	if (classes->nr > compiler->capacity_classes[dimension])
		return -ENOSPC;
	if (which == VALUES_FIELDS && classes->nr > DFW_MAX_FIELD_CLASSES)
		return -ENOTSUP;
	origins = value_classes_renumber(&compiler->scratch, classes, nr_before, out->l4,
					 &changes->values);
	compiler->nr_value_classes[which] = classes->nr;
	for (uint32_t class = nr_before; class < classes->nr; class ++) {
		partitions_copy_class(compiler, dimension, class, origins[class], &changes->parts);
		for (size_t i = 0; i < out->nr_rulesets && r == 0; i++) {
			changes->rows.ruleset = i;
			r = ruleset_copy_class(&out->rulesets[i], dimension, class, origins[class],
					       &changes->rows);
		}
	}
	return r;
}

static int extend_tables(void *data)
{
	const struct table_change *change = data;
	const struct vports_change *vports = &change->vports;
	struct compiled *out = change->compiled;
	struct compiler *compiler = out->compiler;
	const uint32_t first_set = (uint32_t)compiler->address_sets.nr;
	const size_t first_list = compiler->lists.nr;
	int r = add_lists(compiler, vports->after, vports->nr_after);

	if (r == 0)
		r = lend_vports(compiler, vports->before, vports->nr_before);
	if (r < 0)
		return r;
	rule_conditions_build(compiler, first_list);
	r = divide_address_classes(compiler, first_set, change->changes);
	for (enum dfw_dimension i = DFW_DIM_L4; i < DFW_DIMENSIONS && r == 0; i++)
		r = divide_value_classes(compiler, i, change->changes);
	if (r < 0)
		return r;
	classes_index(compiler);
	if (policy_has_tenants(compiler->policy))
		out->class_bytes += partitions_class_bytes(compiler, first_list);
	if (out->class_bytes > MAX_CLASS_BYTES)
		return -ENOTSUP;
	rulesets_build(compiler);
	return 0;
}

int table_change_extend(const struct table_change *change)
{
	struct compiler *compiler = change->compiled->compiler;
	const size_t nr_compiled = compiler->nr_vports;
	int r;

	/* Only a full compile can find the tier that exceeds a limit, and close it. */
	compiler_set_limits(compiler, policy_has_tenants(compiler->policy));
	r = arena_try(extend_tables, (void *)change);
	compiler_release_inputs(compiler);
	compiler->nr_vports = nr_compiled;
	if (compiler->meter.stopped)
		return -ENOTSUP;
	return r;
}
