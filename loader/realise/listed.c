// SPDX-License-Identifier: GPL-2.0
/* Maintains the kernel's copy of the address list, which has the members that were added to groups
 * at run time. */
#include <errno.h>
#include <sys/mman.h>

#include <bpf/bpf.h>

#include "common/base/hash.h"
#include "loader/realise/listed.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "common/base/util.h"

/* The room for further nodes in a new array. A single addition takes one node for each level of the
 * tree, and an array's replacement takes some milliseconds. */
#define SPARE_MIN      256
#define SPARE_PER_NODE 4
#define SPARE_MAX      4096

static void keep_array(struct listed *listed, int map, size_t capacity)
{
	if (listed->capacity)
		cleanup_close(&listed->map);
	listed->map = map;
	listed->capacity = capacity;
}

void listed_close(struct listed *listed)
{
	keep_array(listed, -1, 0);
	address_list_free(&listed->list);
}

/* ---- Writing --------------------------------------------------------------------------------- */

/* Copies the tree's nodes from `first` on into the array, and then switches to its root. */
static int write_nodes(int map, const struct list_tree *tree, size_t first)
{
	const size_t bytes = tree->nr * sizeof(*tree->items);
	struct dfw_list_node *nodes = map_mmap(map, bytes);

	if (!nodes)
		return -errno;
	memcpy(&nodes[first], &tree->items[first], (tree->nr - first) * sizeof(*nodes));
	/* Release: a packet that sees the root must also see the nodes below it. */
	__atomic_store_n(&nodes[0].words[0], tree->items[0].words[0], __ATOMIC_RELEASE);
	munmap(nodes, bytes);
	return 0;
}

static size_t spare_nodes(const struct list_tree *tree)
{
	return MIN(SPARE_MIN + SPARE_PER_NODE * (tree->nr - tree->nr_dead), SPARE_MAX);
}

static bool has_many_dead(const struct list_tree *tree)
{
	return tree->nr_dead > spare_nodes(tree) / 2;
}

/* Gives the kernel a new array with dfwd's list. */
static int replace_array(struct listed *listed, const struct object *object)
{
	struct list_tree *tree = &listed->list.now;
	_cleanup_close_ int map = -1;
	size_t capacity = 0;
	int r;

	if (!listed->list.nr_classes)
		list_tree_free(tree);
	else if (has_many_dead(tree))
		list_tree_compact(tree);
	if (tree->nr) {
		capacity = tree->nr + spare_nodes(tree);
		map = object_make_map(object, &object->addr_list.inner, "addr_list",
				      (uint32_t)capacity);
		r = map < 0 ? map : write_nodes(map, tree, 0);
		if (r == 0)
			r = map_put(object->addr_list.fd, ONLY_KEY, &map);
	} else {
		r = map_remove(object->addr_list.fd, ONLY_KEY);
	}
	listed->stale = r < 0;
	if (r < 0)
		return fail_errno(r, "cannot make the table of the addresses in groups");
	keep_array(listed, TAKE_FD(map), capacity);
	return 0;
}

int listed_write(struct listed *listed, const struct object *object)
{
	struct address_list *list = &listed->list;
	const size_t nr_written = list->now.nr;
	int r;

	if (!list->next.nr)
		return 0;
	address_list_commit(list);
	if (listed->stale || list->now.nr > listed->capacity)
		return replace_array(listed, object);
	r = write_nodes(listed->map, &list->now, nr_written);
	listed->stale = r < 0;
	if (r < 0)
		return fail_errno(r, "cannot change the table of the addresses in groups");
	return 0;
}

void listed_commit_copy(struct address_list *list)
{
	address_list_commit(list);
	if (has_many_dead(&list->now))
		list_tree_compact(&list->now);
}

void listed_defer(struct listed *listed)
{
	listed_commit_copy(&listed->list);
	listed->stale = true;
}

int listed_swap(struct listed *listed, const struct object *object, struct address_list *list)
{
	const struct address_list old = listed->list;

	listed->list = *list;
	*list = old;
	return replace_array(listed, object);
}

bool listed_is_untidy(const struct listed *listed)
{
	if (listed->stale || !listed->capacity)
		return false;
	return !listed->list.nr_classes || has_many_dead(&listed->list.now);
}

int listed_tidy(struct listed *listed, const struct object *object)
{
	return replace_array(listed, object);
}

/* ---- Comparing ------------------------------------------------------------------------------- */

static int hash_range(void *data, const struct list_range *range)
{
	uint64_t *hash = data;

	*hash = hash_bytes(*hash, range, sizeof(*range));
	return 0;
}

static uint64_t hash_tree(const struct list_tree *tree)
{
	uint64_t hash = 0;

	if (list_tree_each(tree, 0, LIST_LAST_ADDRESS, hash_range, &hash) < 0)
		return 0;
	return hash;
}

int listed_hashes(const struct listed *listed, const struct object *object, uint64_t *found,
		  uint64_t *wanted)
{
	_cleanup_close_ int map = map_open_inner(object->addr_list.fd, 0);
	struct list_tree theirs = {};
	struct bpf_map_info info;
	int r = map < 0 ? map : map_info(map, &info);

	*wanted = hash_tree(&listed->list.now);
	*found = hash_tree(&theirs);
	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	theirs.nr = info.max_entries;
	list_set_storage(&theirs, map_mmap(map, theirs.nr * sizeof(*theirs.items)), theirs.nr);
	if (!theirs.items)
		return -errno;
	*found = hash_tree(&theirs);
	munmap(theirs.items, theirs.nr * sizeof(*theirs.items));
	return 0;
}

int listed_restore(struct listed *listed, const struct object *object, bool *changed)
{
	uint64_t found, wanted;
	int r;

	if (!listed->stale)
		return 0;
	r = listed_hashes(listed, object, &found, &wanted);
	if (r < 0)
		return fail_errno(r, "cannot read the table of the addresses in groups");
	*changed |= found != wanted;
	/* Even an equal list may have other nodes, to which ours cannot be appended. */
	return replace_array(listed, object);
}
