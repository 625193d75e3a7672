// SPDX-License-Identifier: GPL-2.0
/* Maintains the kernel's hash map of the single addresses that were added to groups at run time. An
 * address's value is its class: a number for the set of groups that contain it, or 0 for none. */
#include <errno.h>

#include <bpf/bpf.h>

#include "libdfw/pins/view_pins.h"
#include "common/base/hash.h"
#include "loader/realise/listed.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "common/base/util.h"

#define SPARE_ELEMENTS 4096
#define INSERT_AT_ONCE 1024

static const uint32_t listed_index = DFW_LISTED;

static void keep_hash(struct listed *listed, int map, size_t capacity)
{
	if (listed->capacity)
		cleanup_close(&listed->map);
	listed->map = map;
	listed->capacity = capacity;
}

void listed_close(struct listed *listed)
{
	keep_hash(listed, -1, 0);
	address_list_free(&listed->list);
}

/* ---- Writing --------------------------------------------------------------------------------- */

/* Inserts the addresses that are still in some group, and are not in `except`. */
static int insert_listed(int map, const struct prefix_list *items, const struct prefix_list *except)
{
	struct dfw_addr keys[INSERT_AT_ONCE];
	uint32_t classes[INSERT_AT_ONCE], nr = 0;
	int r = 0;

	for (size_t i = 0, at = 0; i < items->nr && r == 0; i++) {
		if (items->items[i].class && !prefix_list_seek(except, &at, &items->items[i])) {
			keys[nr] = items->items[i].address;
			classes[nr++] = items->items[i].class;
		}
		if (nr < INSERT_AT_ONCE && (i + 1 < items->nr || nr == 0))
			continue;
		r = bpf_map_update_batch(map, keys, classes, &nr, NULL);
		nr = 0;
	}
	return r;
}

/* Writes the planned class of each address that is in the kernel's hash already. */
static int reclass_listed(const struct address_list *list, const struct object *object)
{
	struct dfw_reclass_request request = {.tables = DFW_LISTED};
	int r = 0;

	for (size_t i = 0, at = 0; i < list->next.nr && r == 0; i++) {
		const struct group_prefix *item = &list->next.items[i];

		if (prefix_list_seek(&list->now, &at, item))
			request.entries[request.nr++] = (struct dfw_reclass_entry){
				.address = item->address, .class = item->class};
		if (request.nr < DFW_RECLASS_MAX && (i + 1 < list->next.nr || request.nr == 0))
			continue;
		r = object_reclass(object, &request);
		request.nr = 0;
	}
	return r;
}

/* Counts the addresses that are in a group after the planned change. */
static size_t count_listed(const struct address_list *list)
{
	size_t nr = list->now.nr - list->nr_tombstones;

	for (size_t i = 0, at = 0; i < list->next.nr; i++) {
		const struct group_prefix *there =
			prefix_list_seek(&list->now, &at, &list->next.items[i]);

		if (list->next.items[i].class != 0)
			nr++;
		if (there && there->class)
			nr--;
	}
	return nr;
}

/* Replaces the hash by a new one that has the planned change, and commits that. */
static int rebuild_listed(struct listed *listed, const struct object *object)
{
	struct address_list *list = &listed->list;
	const size_t nr = count_listed(list), capacity = nr ? 2 * nr + SPARE_ELEMENTS : 0;
	_cleanup_close_ int map = -1;
	int r;

	if (nr) {
		map = object_make_map(object, &object->addr_exact.inner, "listed",
				      (uint32_t)capacity);
		if (map < 0)
			r = map;
		else
			r = insert_listed(map, &list->now, &list->next);
		if (r == 0)
			r = insert_listed(map, &list->next, &(struct prefix_list){});
		if (r == 0)
			r = map_put(object->addr_exact.fd, &listed_index, &map);
	} else {
		r = map_remove(object->addr_exact.fd, &listed_index);
	}
	if (r < 0)
		return fail_errno(r, "cannot make the table of the %zu addresses in groups", nr);
	keep_hash(listed, TAKE_FD(map), capacity);
	address_list_commit(list);
	address_list_purge(list);
	listed->stale = false;
	return 0;
}

int listed_write(struct listed *listed, const struct object *object)
{
	struct address_list *list = &listed->list;
	int r;

	if (!list->next.nr)
		return 0;
	if (list->now.nr + list->next.nr > listed->capacity ||
	    list->next.nr > count_listed(list) + SPARE_ELEMENTS)
		return rebuild_listed(listed, object);
	r = insert_listed(listed->map, &list->next, &list->now);
	if (r == 0)
		r = reclass_listed(list, object);
	listed->stale = r < 0;
	if (r < 0)
		return fail_errno(r, "cannot change the table of the addresses in groups");
	address_list_commit(list);
	return 0;
}

int listed_tidy(struct listed *listed, const struct object *object)
{
	if (2 * listed->list.nr_tombstones > listed->list.now.nr)
		return rebuild_listed(listed, object);
	return 0;
}

/* ---- Comparing ------------------------------------------------------------------------------- */

struct list_sum {
	uint64_t hash; /* a sum, since the kernel returns elements in any order */
	size_t nr;     /* elements, including addresses that have left all groups */
};

static int sum_listed(const void *address, const void *value, void *data)
{
	const uint32_t class = *(const uint32_t *)value;
	struct list_sum *sum = data;

	sum->hash += class ? hash_bytes(class, address, sizeof(struct dfw_addr)) : 0;
	sum->nr++;
	return 0;
}

/* Computes checksums of dfwd's address list and the kernel's. *map gets the descriptor of the
 * kernel's hash map, or is negative if there is none. */
static int sum_lists(const struct listed *listed, const struct object *object, int *map,
		     struct list_sum *found, struct list_sum *wanted)
{
	const struct prefix_list *now = &listed->list.now;

	for (size_t i = 0; i < now->nr; i++)
		sum_listed(&now->items[i].address, &now->items[i].class, wanted);
	*map = map_open_inner(object->addr_exact.fd, DFW_LISTED);
	if (*map == -ENOENT)
		return 0;
	if (*map < 0)
		return *map;
	return map_each(*map, sum_listed, found);
}

int listed_hashes(const struct listed *listed, const struct object *object, uint64_t *found,
		  uint64_t *wanted)
{
	struct list_sum sums[2] = {};
	_cleanup_close_ int map = -1;
	int r = sum_lists(listed, object, &map, &sums[0], &sums[1]);

	*found = sums[0].hash;
	*wanted = sums[1].hash;
	return r;
}

int listed_restore(struct listed *listed, const struct object *object, bool *changed)
{
	struct list_sum found = {}, wanted = {};
	struct bpf_map_info info = {};
	_cleanup_close_ int map = -1;
	int r;

	if (!listed->stale)
		return 0;
	address_list_purge(&listed->list);
	r = sum_lists(listed, object, &map, &found, &wanted);
	if (r == 0 && map >= 0)
		r = map_info(map, &info);
	if (r < 0)
		return fail_errno(r, "cannot read the table of the addresses in groups");
	*changed |= found.hash != wanted.hash;
	if (found.hash != wanted.hash || found.nr != wanted.nr)
		return rebuild_listed(listed, object);
	keep_hash(listed, TAKE_FD(map), info.max_entries);
	listed->stale = false;
	return 0;
}
