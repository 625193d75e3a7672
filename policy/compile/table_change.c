// SPDX-License-Identifier: GPL-2.0
/* Runs each kind of change in place, in this process or in the compiler's sandbox. */
#include <stdlib.h>

#include "policy/compile/compile_job.h"

void compiled_changes_free(struct compiled_changes *changes)
{
	free(changes->parts.items);
	free(changes->rows.items);
	free(changes->values.items);
	free(changes->pairs.items);
	free(changes->v4.items);
	free(changes->addresses.items);
	*changes = (struct compiled_changes){};
}

static int make_table_change(void *data)
{
	const struct table_change *change = data;
	struct compiled *compiled = change->compiled;
	struct compiled_changes *changes = change->changes;
	struct compiler *compiler = compiled->compiler;
	int r;

	*changes = (struct compiled_changes){.v4.first_new = compiler->v4.nr};
	if (change->extends)
		return table_change_extend(change);
	r = address_space_purge(&compiler->addresses, change->max_purged, &changes->addresses);
	if (r == 0)
		r = table_change_vports(compiled, &change->vports, changes);
	if (r == 0 && change->list)
		r = pair_planned(compiler, &changes->pairs);
	arena_free(&compiler->scratch);
	if (r < 0)
		return r;
	return table_change_add_classes(compiled, changes);
}

int table_change_run(struct table_change *change)
{
	if (change->compiled->remote)
		return change->compiled->remote->change(change);
	return arena_try(make_table_change, change);
}

int compiled_extend(struct compiled *compiled, const struct policy_vport *newcomers, size_t nr,
		    const struct policy_vport *present, size_t nr_present,
		    struct compiled_changes *changes)
{
	struct table_change change = {
		compiled, changes, {present, nr_present, newcomers, nr}, .extends = true};

	return table_change_run(&change);
}

int compiled_follow_list(struct compiled *compiled, struct compiled_changes *changes)
{
	struct table_change change = {compiled, changes, .list = true};

	return table_change_run(&change);
}

int compiled_purge(struct compiled *compiled, size_t max, struct compiled_changes *changes)
{
	struct table_change change = {compiled, changes, .max_purged = max};

	return table_change_run(&change);
}

int compiled_change_vports(struct compiled *compiled, const struct vports_change *vports,
			   struct compiled_changes *changes)
{
	struct table_change change = {compiled, changes, .vports = *vports};

	return table_change_run(&change);
}
