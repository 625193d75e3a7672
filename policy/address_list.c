// SPDX-License-Identifier: GPL-2.0
/* Keeps the single addresses that were added to groups at run time. Addresses that were added to
 * the same groups share a class. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <dfw/name.h>

#include "policy/address_list.h"
#include "common/base/hash.h"
#include "common/base/sorted.h"
#include "common/base/util.h"

/* ---- Classes --------------------------------------------------------------------------------- */

/* Returns the index of the first class whose id is at least the given one. */
static size_t place_of_class(const struct address_list *list, uint32_t id)
{
	return LOWER_BOUND(i, 0, list->nr_classes, list->classes[i]->id < id);
}

struct list_class *address_list_class(const struct address_list *list, uint32_t id)
{
	const size_t at = place_of_class(list, id);

	if (at < list->nr_classes && list->classes[at]->id == id)
		return list->classes[at];
	return NULL;
}

static bool same_groups(const struct list_class *a, const struct list_class *b)
{
	for (size_t i = 0; a->nr_groups == b->nr_groups && i < a->nr_groups; i++)
		if (strcmp(a->groups[i], b->groups[i]) != 0)
			return false;
	return a->nr_groups == b->nr_groups;
}

/* Sets *id to the id of the class that has the same groups as *class. If there is none yet, *class
 * is added to the list, which takes ownership of it. */
static int intern_class(struct address_list *list, struct list_class **class, uint32_t *id)
{
	const struct list_class *there = NULL;
	uint64_t hash = 0;
	size_t at;

	for (size_t i = 0; i < (*class)->nr_groups; i++)
		hash = hash_bytes(hash, (*class)->groups[i], strlen((*class)->groups[i]));
	for (*id = (uint32_t)hash; !*id || (there = address_list_class(list, *id)); (*id)++)
		if (there && same_groups(there, *class))
			return 0;
	if (ARRAY_GROW(&list->classes, list->nr_classes, &list->capacity_classes, 8) < 0)
		return -ENOMEM;
	at = place_of_class(list, *id);
	memmove(&list->classes[at + 1], &list->classes[at],
		(list->nr_classes++ - at) * sizeof(struct list_class *));
	(*class)->id = *id;
	list->classes[at] = TAKE_PTR(*class);
	return 0;
}

/* Sets *to to the class that results if class `from` joins (`in`) or leaves the group. */
static int step_class(struct address_list *list, uint32_t from, const char *group, bool in,
		      uint32_t *to)
{
	const struct list_class *old = address_list_class(list, from);
	const size_t nr = old ? old->nr_groups : 0;
	_cleanup_free_ struct list_class *class =
		calloc(1, sizeof(*class) + (nr + 1) * sizeof(const char *));
	size_t i = 0;

	if (!class)
		return -ENOMEM;
	for (; i < nr && strcmp(old->groups[i], group) < 0; i++)
		class->groups[class->nr_groups++] = old->groups[i];
	if (in)
		class->groups[class->nr_groups++] = group;
	for (; i < nr; i++)
		if (strcmp(old->groups[i], group) != 0)
			class->groups[class->nr_groups++] = old->groups[i];
	*to = 0;
	return class->nr_groups ? intern_class(list, &class, to) : 0;
}

static size_t *users_of(struct address_list *list, uint32_t id)
{
	return id ? &address_list_class(list, id)->users : &list->nr_tombstones;
}

/* ---- Changing -------------------------------------------------------------------------------- */

int address_list_plan(struct address_list *list, const char *group,
		      const struct prefix_list *members, bool in)
{
	const struct prefix_list whole = prefix_list_part(members, true);
	uint32_t from = 0, to = 0;
	int r = prefix_list_reserve(&list->next, whole.nr);

	if (r == 0)
		r = prefix_list_reserve(&list->now, in ? whole.nr : 0);
	for (size_t i = 0, at = 0; i < whole.nr && r == 0; i++) {
		const struct group_prefix *there =
			prefix_list_seek(&list->now, &at, &whole.items[i]);
		const uint8_t *bytes = whole.items[i].address.bytes;

		if (i == 0 || from != (there ? there->class : 0)) {
			from = there ? there->class : 0;
			r = step_class(list, from, group, in, &to);
		}
		/* The pseudo-addresses that represent host names cannot join a group. */
		if (r < 0 || to == from || (bytes[0] << 8 | bytes[1]) == DFW_NAME_FIRST)
			continue;
		list->next.items[list->next.nr] = whole.items[i];
		list->next.items[list->next.nr++].class = to;
	}
	return r;
}

void address_list_commit(struct address_list *list)
{
	for (size_t i = 0, at = 0; i < list->next.nr; i++) {
		const struct group_prefix *there =
			prefix_list_seek(&list->now, &at, &list->next.items[i]);

		if (there)
			(*users_of(list, there->class))--;
		(*users_of(list, list->next.items[i].class))++;
	}
	prefix_list_put(&list->now, &list->next);
	address_list_cancel(list);
}

void address_list_cancel(struct address_list *list)
{
	size_t nr = 0;

	prefix_list_free(&list->next);
	for (size_t i = 0; i < list->nr_classes; i++)
		if (list->classes[i]->users)
			list->classes[nr++] = list->classes[i];
		else
			free(list->classes[i]);
	list->nr_classes = nr;
}

void address_list_purge(struct address_list *list)
{
	size_t nr = 0;

	for (size_t i = 0; i < list->now.nr; i++)
		if (list->now.items[i].class)
			list->now.items[nr++] = list->now.items[i];
	prefix_list_cut(&list->now, nr);
	list->nr_tombstones = 0;
}

void address_list_free(struct address_list *list)
{
	for (size_t i = 0; i < list->nr_classes; i++)
		free(list->classes[i]);
	free(list->classes);
	prefix_list_free(&list->now);
	prefix_list_free(&list->next);
	*list = (struct address_list){};
}
