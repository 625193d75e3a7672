// SPDX-License-Identifier: GPL-2.0
/* Tests whether an address is in a group, one group at a time, for output to people. The datapath
 * uses the compiled tables instead. */
#include "addr.h"
#include "vport_bitmaps.h"

bool policy_group_has(const struct group *group, const struct dfw_addr *address,
		      const struct policy_vport *vport)
{
	const struct vport_query query = {.vport = vport};

	for (size_t i = 0; i < group->members.nr; i++) {
		const struct operand *member = &group->members.items[i];
		bool meant;

		if (member->kind == OPERAND_GROUP)
			meant = policy_group_has(member->group, address, vport);
		else if (member->kind == OPERAND_PREFIX)
			meant = prefix_has(&member->address, member->prefix_bits, address);
		else
			meant = member->kind == OPERAND_ANY ||
				(vport && vport_meant(&query, member));
		if (meant)
			return true;
	}
	return false;
}
