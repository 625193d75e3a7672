// SPDX-License-Identifier: GPL-2.0
/* Reaches into the compiler for the tests of changes in place. */
#include <errno.h>

#include "policy/compile/compile.h"
#include "selftests/support/classifier/in_place.h"

int set_member_change(struct compiled *compiled, const struct policy_member *member, bool in,
		      struct compiled_changes *changes)
{
	struct compiler *compiler = compiled->compiler;
	struct membership one = {.prefix = {member->address, (uint8_t)member->prefix_bits, {}},
				 .times = in ? 1 : -1};
	struct memberships list = {};
	int r;

	*changes = (struct compiled_changes){.v4.first_new = compiler->v4.nr};
	if (!group_is_tracked(compiler, member->group))
		return -ENOTSUP;
	if (!layer_of_space(compiled, member->space, &one.layer))
		return 0;
	list_for_each (set, &compiler->groups[member->group->index].sets) {
		one.set = *set;
		*list_push(&compiler->scratch, &list) = one;
	}
	r = table_change_memberships(compiled, &list, false, changes);
	arena_free(&compiler->scratch);
	if (r < 0)
		return r;
	return table_change_add_classes(compiled, changes);
}

void policy_use_parts(struct policy *policy)
{
	policy->options.row_form = ROWS_BY_PART;
}
