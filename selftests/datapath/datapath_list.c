// SPDX-License-Identifier: GPL-2.0
/* Changes the address list at random, and compares the datapath's search in it with a loop over the
 * groups' members. */
#include "selftests/support/native_bpf/host_datapath.h"

#include "bpf/list.h"
#include "common/base/addr.h"
#include "common/base/util.h"
#include "policy/address_list.h"
#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"

#define GROUPS 3

static const char *const names[GROUPS] = {"a", "b", "c"};
static struct prefix_list members[GROUPS];
static struct packed_list packed[GROUPS]; /* the same */
static struct address_list list;

/* Returns the bits of the groups that have the address, by their members. */
static unsigned int groups_by_loop(const struct dfw_addr *address)
{
	unsigned int groups = 0;

	for (int i = 0; i < GROUPS && !dfw_address_is_name(address); i++)
		list_for_each (member, &members[i])
			if (prefix_has(&member->address, member->bits, address))
				groups |= 1U << i;
	return groups;
}

/* Likewise by the tree at `root`, as the datapath searches it. */
static unsigned int groups_by_tree(uint32_t root, const struct dfw_addr *address)
{
	const struct dfw_list_node *node;
	const struct list_class *class;
	unsigned int groups = 0;
	uint32_t at = root;
	int levels = 0;

	do {
		node = &list.now.items[at];
		at = list_search(node, address);
	} while (!node->is_leaf && ++levels < DFW_LIST_LEVELS);
	class = address_list_class(&list, at);
	if (!node->is_leaf || (at && !class))
		return ~0U;
	for (size_t i = 0; class && i < class->nr_groups; i++)
		groups |= 1U << (class->groups[i].name[0] - 'a');
	return groups;
}

static uint32_t present_root(void)
{
	return list.now.items[0].words[0];
}

/* Returns a prefix near one of the places where the tree could go wrong. It has up to `free_bits`
 * bits for hosts, and now and then any number. */
static struct group_prefix random_prefix(uint32_t free_bits)
{
	static const char *const places[] = {
		"10.0.0.0", "10.0.0.0",	       "10.0.0.0",
		"0.0.0.0",  "255.255.255.255", "::",
		"1::",	    "2001:db8::",      "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"};
	const uint32_t shift = AMONG(0, 0, 0, 0, 24, 56, 88);
	const list_address offset = (list_address)below(1 << 15) << shift;
	struct group_prefix prefix = {.bits = DFW_ADDR_BITS - below(free_bits + 1)};
	list_address place;

	addr_parse(places[below(ARRAY_SIZE(places))], &prefix.address);
	place = addr_number(&prefix.address);
	prefix.address = addr_of_number(one_in(2) ? place + offset : place - offset);
	if (free_bits && one_in(400))
		prefix.bits = one_in(2) ? below(DFW_ADDR_BITS) : AMONG(0, 15, 16, 80, 95, 96, 97);
	addr_mask(&prefix.address, prefix.bits);
	return prefix;
}

static void change_members(int group, const struct prefix_list *some, bool in)
{
	prefix_list_change(&members[group], some, in);
	packed_list_change(&packed[group], some, in);
}

/* Adds so many random prefixes to a group, and removes one in `share` of its members. */
static void change_group(int group, uint32_t nr, uint32_t free_bits, uint32_t share)
{
	struct member_changes change = {.group = names[group]};

	while (nr--)
		*list_push(NULL, &change.added) = random_prefix(free_bits);
	prefix_list_sort(&change.added);
	list_for_each (member, &members[group])
		if (share && (one_in(share) || (member->bits < 100 && one_in(2))))
			*list_push(NULL, &change.removed) = *member;
	prefix_list_remove(&change.removed, &change.added);
	change_members(group, &change.added, true);
	change_members(group, &change.removed, false);
	address_list_plan(&list, &change, &packed[group]);
	address_list_commit(&list);
	prefix_list_free(&change.added);
	prefix_list_free(&change.removed);
}

/* Returns an address at an end of a member, or next to it, or near none. */
static struct dfw_addr random_probe(void)
{
	const struct prefix_list *some = &members[below(GROUPS)];
	struct group_prefix prefix = random_prefix(0);
	struct list_range span;

	if (some->nr && !one_in(4))
		prefix = some->items[below((uint32_t)some->nr)];
	span = prefix_span(&prefix.address, prefix.bits);
	return addr_of_number(one_in(2) ? span.first - below(2) : span.last + below(2));
}

static bool agrees_with_loop(int nr_probes)
{
	for (int i = 0; i < nr_probes && list.now.nr; i++) {
		const struct dfw_addr address = random_probe();
		char text[ADDR_TEXT_LEN];

		if (groups_by_tree(present_root(), &address) == groups_by_loop(&address))
			continue;
		printf("# %s\n", addr_format(&address, text));
		return false;
	}
	return true;
}

static void empty_all(void)
{
	for (int group = 0; group < GROUPS; group++)
		change_group(group, 0, 0, 1);
}

/* Adds `nr` IPv4 addresses, `step` apart, each as a change of its own or all at once. */
static void add_spaced(uint32_t nr, int step, bool singly)
{
	_cleanup_prefixes_ struct prefix_list all = {};
	struct dfw_addr first;

	addr_parse("100.0.0.0", &first);
	for (uint32_t i = 0; i < nr; i++) {
		*list_push(NULL, &all) = (struct group_prefix){
			addr_of_number(addr_number(&first) + (list_address)((int64_t)i * step)),
			.bits = DFW_ADDR_BITS};
		if (!singly && i + 1 < nr)
			continue;
		change_members(0, &all, true);
		address_list_plan(&list, &(struct member_changes){names[0], .added = all},
				  &packed[0]);
		address_list_commit(&list);
		all.nr = 0;
	}
}

int main(void)
{
	TEST("each address has the groups that a loop over the members finds, after each change")
	{
		for (int step = 0; step < 150 && check_state.ok; step++) {
			change_group((int)below(GROUPS), AMONG(0, 1, 1, 1, 20, 300, 2500),
				     AMONG(0, 0, 3, 8), AMONG(0, 0, 2, 3, 1000));
			if (one_in(20))
				list_tree_compact(&list.now);
			CHECK(agrees_with_loop(100));
		}
	}
	TEST("a change leaves the nodes below the previous root as they were")
	{
		const size_t bytes = (list.now.nr - 1) * sizeof(*list.now.items);
		_cleanup_free_ void *before = must_have(malloc(bytes));
		const uint32_t root = present_root();

		memcpy(before, &list.now.items[1], bytes);
		change_group(0, 500, 8, 2);
		CHECK(present_root() != root && memcmp(before, &list.now.items[1], bytes) == 0);
	}
	TEST("no class outlasts the members")
	{
		empty_all();
		CHECK_EQ(list.nr_classes, 0);
		list_tree_compact(&list.now);
		CHECK_EQ(list.now.nr, 2);
	}
	TEST("a single IPv4 address takes under five bytes, and neighbours take none")
	{
		add_spaced(100000, 7, false);
		CHECK(list.now.nr * sizeof(*list.now.items) < (size_t)5 * 100000);
		CHECK(agrees_with_loop(20));
		empty_all();
		add_spaced(100000, 1, false);
		list_tree_compact(&list.now);
		CHECK_EQ(list.now.nr, 2);
		empty_all();
	}
	TEST("single additions in descending order keep the tree flat")
	{
		size_t before;

		add_spaced(5000, -3, true);
		before = list.now.nr;
		change_group(0, 1, 0, 0);
		CHECK(list.now.nr - before <= 6 && agrees_with_loop(100));
	}
	for (int group = 0; group < GROUPS; group++) {
		prefix_list_free(&members[group]);
		packed_list_free(&packed[group]);
	}
	address_list_free(&list);
	return check_done();
}
