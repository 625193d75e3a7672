// SPDX-License-Identifier: GPL-2.0
/* Finds the addresses and prefixes of each set: those that the policy names, those of the vports
 * that it selects, and the members that groups have beside the policy. */
#include "policy/compile/compile.h"
#include "common/base/util.h"

/* The sets from `first` on are being filled. */
struct filling {
	struct compiler *compiler;
	uint32_t first;
	uint32_t *visited; /* by group: 1 + the set that it was last entered in */
	struct memberships *listed;
};

static void add_membership(const struct filling *filling, uint64_t layer,
			   const struct dfw_addr *address, uint32_t bits, uint32_t set)
{
	struct compiler *compiler = filling->compiler;

	if (!filling->listed) {
		address_space_add(&compiler->addresses, layer, address, bits, set);
		return;
	}
	meter_add(&compiler->meter, QUOTA_ENTRIES, 1);
	*list_push(&compiler->scratch, filling->listed) =
		(struct membership){layer, {*address, (uint8_t)bits, {}}, set, .times = 1};
}

/* Records that the group and its nested groups with addresses are in `set`. */
static void enter_group(const struct filling *filling, const struct group *group, uint32_t set)
{
	struct compiler *compiler = filling->compiler;
	struct compiled_group *compiled = &compiler->groups[group->index];

	if (filling->visited[group->index] == set + 1 || !compiled->has_addresses)
		return;
	filling->visited[group->index] = set + 1;
	meter_add(&compiler->meter, QUOTA_ENTRIES, 1);
	meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, group->members.nr);
	*list_push(&compiler->arena, &compiled->sets) = set;
	for (size_t i = 0; i < group->members.nr; i++)
		if (group->members.items[i].kind == OPERAND_GROUP)
			enter_group(filling, group->members.items[i].group, set);
}

/* Adds the prefixes that the operands themselves name to the set. */
static void add_prefixes(const struct filling *filling, const struct operand *operands, size_t nr,
			 uint32_t set)
{
	struct dfw_addr marks[FQDN_MARKS];
	struct model_prefix prefix;

	for (size_t i = 0; i < nr; i++) {
		for (size_t n = 0; operand_prefix(&operands[i], n, &prefix); n++)
			add_membership(filling, DFW_SPACE_ALL, &prefix.address, prefix.bits, set);
		for (size_t n = fqdn_marks(operands[i].fqdn, marks); n--;)
			add_membership(filling, DFW_SPACE_ALL, &marks[n], DFW_ADDR_BITS, set);
		if (operands[i].fqdn && !policy_name_is_public(operands[i].fqdn)) {
			dfw_name_internal_mark(&operands[i].address, &marks[0]);
			add_membership(filling, DFW_SPACE_ALL, &marks[0], DFW_ADDR_BITS, set);
		}
	}
}

/* Adds the group's direct addresses, from the policy and from run time, to the group's sets. */
static void add_group(const struct filling *filling, const struct group *group)
{
	struct compiler *compiler = filling->compiler;
	const struct compiled_group *compiled = &compiler->groups[group->index];

	for (size_t set = 0; set < compiled->sets.nr; set++) {
		if (compiled->sets.items[set] < filling->first)
			continue;
		add_prefixes(filling, group->members.items, group->members.nr,
			     compiled->sets.items[set]);
		for (size_t i = 0; i < compiled->present.nr; i++) {
			const struct policy_member *member =
				&compiler->members[compiled->present.items[i]];
			uint64_t layer;

			if (!dfw_address_is_name(&member->address) &&
			    layer_of_space(compiler->out, member->space, &layer))
				add_membership(filling, layer, &member->address,
					       member->prefix_bits, compiled->sets.items[set]);
		}
	}
}

/* The tables use 1::/16 for internal keys such as host names. A vport's address in that range is
 * put in no group, or such a key would get the vport's rights. */
static void add_vport_addresses(const struct filling *filling, const struct policy_vport *vport,
				uint64_t layer, uint32_t set)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (vport_keeps(vport, i) && !dfw_address_is_name(&vport->addresses[i]))
			add_membership(filling, layer, &vport->addresses[i], DFW_ADDR_BITS, set);
	if (operand_is_held(filling->compiler->address_sets.items[set].operand))
		return;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (!dfw_address_is_name(&vport->prefixes[i].address))
			add_membership(filling, layer, &vport->prefixes[i].address,
				       vport->prefixes[i].bits, set);
}

static void add_vport_to_set(const struct filling *filling, const struct policy_vport *vport,
			     uint32_t set)
{
	struct compiler *compiler = filling->compiler;
	uint64_t layer;

	for (size_t i = 0; i < vport_nr_spaces(vport); i++)
		if (layer_of_space(compiler->out, vport_space(vport, i), &layer))
			add_vport_addresses(filling, vport, layer, set);
}

static void add_vports(const struct filling *filling, const struct operand *operand, uint32_t set)
{
	struct compiler *compiler = filling->compiler;
	const uint64_t *vports = vport_bitmap_of(&compiler->vport_index, operand);
	const size_t nr = compiler->nr_vports;

	for (size_t i = next_set_bit(vports, 0, nr); i < nr; i = next_set_bit(vports, i + 1, nr))
		if (compiler->vports[i].ambiguous == compiler->address_sets.items[set].ambiguous)
			add_vport_to_set(filling, &compiler->vports[i], set);
}

static void add_address_set(const struct filling *filling, uint32_t id)
{
	struct compiler *compiler = filling->compiler;
	const struct address_set *set = &compiler->address_sets.items[id];
	const struct operand *operand = set->operand;
	const struct group *group = set->group;

	for (size_t i = 0; set->peers && i < set->peers->nr; i++)
		add_vport_to_set(filling, &compiler->vports[set->peers->items[i]], id);
	if (operand && operand->kind == OPERAND_GROUP)
		group = operand->group;
	/* When one tenant is measured, skip the groups that are not its own. The set of an
	 * operator's group exists only once, however many tenants use it. */
	if (group && !quota_tier_pays(compiler->policy, compiler->only_tier, group->name))
		return;
	if (set->group && set->direct == &set->group->members)
		*list_push(&compiler->arena, &compiler->groups[set->group->index].sets) = id;
	else if (set->group)
		add_prefixes(filling, set->direct->items, set->direct->nr, id);
	if (!operand)
		return;
	add_prefixes(filling, operand, 1, id);
	if (operand->kind == OPERAND_GROUP)
		enter_group(filling, operand->group, id);
	if (set->with_vports)
		add_vports(filling, operand, id);
}

void set_members_add(struct compiler *compiler, uint32_t first, struct memberships *listed)
{
	const struct policy *policy = compiler->policy;
	const struct filling filling = {
		.compiler = compiler,
		.first = first,
		.visited = arena_new(&compiler->scratch, uint32_t, policy->groups.nr + 1),
		.listed = listed,
	};

	for (uint32_t i = first; i < compiler->address_sets.nr; i++)
		add_address_set(&filling, i);
	for (size_t i = 0; i < policy->groups.nr; i++)
		add_group(&filling, policy->groups.items[i]);
}
