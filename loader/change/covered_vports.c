// SPDX-License-Identifier: GPL-2.0
/* Finds the vports that blocks cover. Published lists often contain the private ranges, and a block
 * of a guest's address cuts it off from all its peers. */
#include <errno.h>

#include "common/base/addr.h"
#include "common/base/clock.h"
#include "libdfw/model/policy/policy_members.h"
#include "loader/change/covered_vports.h"
#include "common/base/log.h"

#define NAMED_VPORTS_MAX 8 /* in one message */

struct block_search {
	struct arena *arena;
	uint64_t space;
	const struct prefix_list *blocks;
	const struct packed_list *ignored; /* may be NULL */
	struct covered_vport_list found;
};

/* Returns the widest block that covers the address and is not ignored, or NULL. */
static const struct group_prefix *find_new_block(const struct block_search *search,
						 const struct dfw_addr *address)
{
	const struct group_prefix *block = prefix_list_covering(search->blocks, address, NULL);
	struct group_prefix single = {.address = *address, .bits = DFW_ADDR_BITS};
	_cleanup_prefixes_ struct prefix_list ignored = {};

	if (!block || !search->ignored)
		return block;
	ignored = members_overlapping(search->ignored,
				      &(struct prefix_list){.items = &single, .nr = 1});
	return prefix_list_covering(search->blocks, address, &ignored);
}

/* Records the vport and returns true, if a block covers this whole prefix of it. A block of one
 * host in a network that the vport routes does not count. */
static bool note_if_covered(struct block_search *search, const char *vport,
			    const struct dfw_addr *address, uint32_t bits)
{
	const struct group_prefix *block = find_new_block(search, address);
	struct arena *arena = search->arena;
	struct covered_vport *covered;
	char text[PREFIX_TEXT_LEN];

	if (!block || block->bits > bits)
		return false;
	covered = list_push(arena, &search->found);
	covered->vport = arena_strdup(arena, vport);
	covered->address = arena_strdup(arena, prefix_format(address, bits, text));
	covered->block = arena_strdup(arena, prefix_format(&block->address, block->bits, text));
	return true;
}

static void search_vport(struct block_search *search, struct policy_vport vport)
{
	if (search->space != DFW_SPACE_ALL && !vport_in_space(&vport, search->space))
		return;
	for (size_t i = 0; i < vport.nr_addresses; i++)
		if (note_if_covered(search, vport.name, &vport.addresses[i], DFW_ADDR_BITS))
			return;
	for (size_t i = 0; i < vport.nr_prefixes; i++)
		if (note_if_covered(search, vport.name, &vport.prefixes[i].address,
				    vport.prefixes[i].bits))
			return;
}

struct covered_vport_list covered_vports_after(const struct vport_editor *editor,
					       struct arena *arena, const char *group,
					       const struct prefix_list *blocks)
{
	const struct remote_vports *remote = &editor->realised->remote;
	struct block_search search = {.arena = arena,
				      .space = policy_members_space(group),
				      .blocks = blocks,
				      .ignored =
					      group_members_of(&editor->realised->members, group)};

	/* A vport that awaits a migration is among those of the other hosts. */
	for (size_t i = 0; i < editor->vports->nr; i++)
		if (!editor->vports->list[i]->spec->arriving)
			search_vport(&search, vport_of_spec(editor->vports->list[i]->spec));
	for (size_t i = 0; i < remote->nr; i++)
		if (remote->list[i]->liveness != LIVENESS_ENDED)
			search_vport(&search, remote->list[i]->vport);
	return search.found;
}

/* Returns the addresses of this host's vports and the first one of each prefix, sorted. */
static struct prefix_list list_own_addresses(const struct vports *vports)
{
	struct prefix_list list = {};

	for (size_t n = 0; n < vports->nr; n++) {
		const struct policy_vport vport = vport_of_spec(vports->list[n]->spec);

		for (size_t i = 0; i < vport.nr_addresses; i++)
			*list_push(NULL, &list) =
				(struct group_prefix){vport.addresses[i], .bits = DFW_ADDR_BITS};
		for (size_t i = 0; i < vport.nr_prefixes; i++)
			*list_push(NULL, &list) = (struct group_prefix){vport.prefixes[i].address,
									.bits = DFW_ADDR_BITS};
	}
	if (prefix_list_sort(&list) < 0)
		out_of_memory();
	return list;
}

struct covered_vport_list covered_vports_now(const struct vport_editor *editor, struct arena *arena)
{
	const struct group_members *members = &editor->realised->members;
	_cleanup_prefixes_ struct prefix_list own = list_own_addresses(editor->vports);
	struct block_search search = {.arena = arena};

	for (size_t n = 0; n < members->nr_groups; n++) {
		_cleanup_prefixes_ struct prefix_list blocks = {};

		if (!policy_members_are_blocks(members->groups[n].name))
			continue;
		search.space = policy_members_space(members->groups[n].name);
		blocks = members_overlapping(&members->groups[n].list, &own);
		search.blocks = &blocks;
		for (size_t i = 0; i < editor->vports->nr; i++)
			if (!spec_is_host(editor->vports->list[i]->spec))
				search_vport(&search, vport_of_spec(editor->vports->list[i]->spec));
	}
	return search.found;
}

static void note_monitoring(struct arena *arena, struct string_list *names, uint64_t space,
			    struct policy_vport vport)
{
	if (space == DFW_SPACE_ALL || vport_in_space(&vport, space))
		*list_push(arena, names) = vport.name;
}

const char *covered_vports_monitoring(const struct vport_editor *editor, struct arena *arena,
				      const char *group)
{
	const struct remote_vports *remote = &editor->realised->remote;
	const uint64_t space = policy_members_space(group), now = monotonic_ns();
	struct string_list names = {};
	const char *more = "";

	for (size_t i = 0; i < editor->vports->nr; i++) {
		const struct vport *vport = editor->vports->list[i];

		if (!vport->spec->arriving && dfw_vport_monitors(&vport->config, now))
			note_monitoring(arena, &names, space, vport_of_spec(vport->spec));
	}
	for (size_t i = 0; i < remote->nr; i++)
		if (remote->list[i]->liveness != LIVENESS_ENDED && remote->list[i]->monitoring)
			note_monitoring(arena, &names, space, remote->list[i]->vport);
	if (!names.nr)
		return NULL;
	if (names.nr > NAMED_VPORTS_MAX)
		more = arena_printf(arena, " and %zu more", names.nr - NAMED_VPORTS_MAX);
	names.nr = MIN(names.nr, (size_t)NAMED_VPORTS_MAX);
	return arena_printf(arena,
			    "a block stops nothing at vports in monitor mode: %s%s; enforce or "
			    "quarantine them if that matters",
			    strings_joined(arena, &names, ", "), more);
}

int covered_vports_refuse(struct arena *arena, const char *group,
			  const struct covered_vport_list *covered)
{
	const char *names = "";

	for (size_t i = 0; i < covered->nr && i < NAMED_VPORTS_MAX; i++)
		names = arena_printf(arena, "%s%s vport %s (%s, by %s)", names, i ? "," : "",
				     covered->items[i].vport, covered->items[i].address,
				     covered->items[i].block);
	if (covered->nr > NAMED_VPORTS_MAX)
		names = arena_printf(arena, "%s and %zu more, which --dry-run --force lists", names,
				     covered->nr - NAMED_VPORTS_MAX);
	return fail(-ENOLINK,
		    "the %s%s. Nothing was changed; leave your own networks out "
		    "with --except, or give --force=covered-vport",
		    policy_members_are_blocks(group) ? "block would cut off" : "list covers",
		    names);
}
