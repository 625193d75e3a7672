// SPDX-License-Identifier: GPL-2.0
/* Reads which addresses a VM has got in DNS answers. The datapath stores these in notes: one for
 * the address, several for the parts of the host name, and one for the route by which the VM
 * reaches the resolver. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "policy/policy.h"
#include "libdfw/pins/resolved.h"
#include "common/base/util.h"
#include "common/base/clock.h"
#include "libdfw/pins/view_pins.h"

/* The unexpired notes about names. */
struct name_notes {
	struct dfw_note_entry *entries; /* sorted by key, once all are read */
	size_t nr, capacity, max;
	uint64_t timeout_ns, now_ns;
};

/* Orders entries by their keys, with which they begin. */
static int compare_keys(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct dfw_flow_key));
}

static const struct dfw_note *find_note(const struct name_notes *notes,
					const struct dfw_flow_key *key)
{
	const struct dfw_note_entry *found =
		bsearch(key, notes->entries, notes->nr, sizeof(*found), compare_keys);

	return found ? &found->note : NULL;
}

/* Orders by address and name, and then by remaining lifetime, the longest first. */
static int compare_resolved(const void *a, const void *b)
{
	const struct resolved *x = a, *y = b;
	int order = memcmp(&x->address, &y->address, sizeof(x->address));

	if (order == 0)
		order = memcmp(x->known, y->known, sizeof(x->known[0]));
	if (order == 0)
		order = COMPARE(y->left_ms, x->left_ms);
	return order;
}

/* Joins the parts of the name's text. `key` is that of the address. A VM may ask for any bytes, so
 * those that cannot be printed become a '?'. */
static void join_name(const struct name_notes *notes, struct dfw_flow_key key,
		      struct resolved *resolved)
{
	uint8_t text[DFW_NAME_PARTS * DFW_NAME_PART];
	uint64_t bytes = 1;

	key.remote = resolved->known[0];
	key.vlan = DFW_KEY_EXPECTED;
	for (uint32_t part = 0; part * DFW_NAME_PART < bytes; part++) {
		const struct dfw_note *note;

		key.remote_port = (uint16_t)(DFW_NAME_TEXT + part);
		note = find_note(notes, &key);
		if (!note || note->text.bytes > DFW_NAME_MAX)
			return;
		bytes = note->text.bytes;
		memcpy(text + part * DFW_NAME_PART, note->text.part, DFW_NAME_PART);
	}
	for (uint32_t i = 1; i < bytes; i++)
		resolved->name[i - 1] = (char)(text[i] > ' ' && text[i] < 0x7f ? text[i] : '?');
}

/* Finds the route to the resolver that has answered for the name. Names that the policy does not
 * use share one route, stored under the zero address. */
static void find_route(const struct name_notes *notes, struct dfw_flow_key key,
		       struct resolved *resolved)
{
	const struct dfw_note *note;

	key.remote = resolved->known[0];
	key.vlan = DFW_KEY_EXPECTED;
	key.remote_port = DFW_NAME_ROUTE;
	note = find_note(notes, &key);
	if (!note) {
		key.remote = (struct dfw_addr){};
		note = find_note(notes, &key);
	}
	resolved->has_route = note != NULL;
	if (note)
		resolved->route = note->route;
}

static bool is_address(const struct dfw_flow_key *key)
{
	return dfw_key_is_resolved(key) && !dfw_address_is_name(&key->remote);
}

static int64_t left_ns(const struct name_notes *notes, const struct dfw_note *note)
{
	return (int64_t)(note->last_seen_ns + notes->timeout_ns - notes->now_ns);
}

/* Returns 1 when the list is full. */
static int keep_name_note(const void *key, const void *value, void *data)
{
	const struct dfw_note_entry entry = {*(const struct dfw_flow_key *)key,
					     *(const struct dfw_note *)value};
	struct name_notes *notes = data;

	if (entry.key.protocol != DFW_NAME_PROTOCOL ||
	    entry.note.timeout != DFW_FLOW_OTHER_REPLIED || left_ns(notes, &entry.note) <= 0)
		return 0;
	if (ARRAY_GROW(&notes->entries, notes->nr, &notes->capacity, 64) < 0)
		return -ENOMEM;
	notes->entries[notes->nr++] = entry;
	return notes->nr == notes->max;
}

static int list_addresses(struct name_notes *notes, struct resolved_list *list)
{
	size_t nr_addresses = 0;

	for (size_t i = 0; i < notes->nr; i++)
		nr_addresses += is_address(&notes->entries[i].key);
	if (!nr_addresses)
		return 0;
	list->items = calloc(nr_addresses, sizeof(*list->items));
	if (!list->items)
		return -ENOMEM;
	qsort(notes->entries, notes->nr, sizeof(*notes->entries), compare_keys);
	for (size_t i = 0, at = 0; i < notes->nr; i++) {
		const struct dfw_note_entry *entry = &notes->entries[i];
		struct resolved *one;

		if (!is_address(&entry->key))
			continue;
		one = &list->items[at++];
		one->address = entry->key.remote;
		one->left_ms = left_ns(notes, &entry->note) / 1000000;
		one->known[0] = entry->note.resolved.asked;
		one->known[1] = entry->note.resolved.patterns[0];
		one->known[2] = entry->note.resolved.patterns[1];
		join_name(notes, entry->key, one);
		find_route(notes, entry->key, one);
	}
	/* Sort to remove duplicates: a name has two entries if the policy began to use it after it
	 * was resolved. */
	qsort(list->items, nr_addresses, sizeof(*list->items), compare_resolved);
	for (const struct resolved *one = list->items; one < list->items + nr_addresses; one++) {
		const struct resolved *last = list->nr ? &list->items[list->nr - 1] : NULL;

		if (!last || memcmp(&last->address, &one->address, sizeof(one->address)) != 0 ||
		    memcmp(last->known, one->known, sizeof(one->known[0])) != 0)
			memmove(&list->items[list->nr++], one, sizeof(*one));
	}
	return 0;
}

int resolved_read(int map, size_t max_notes, const struct dfw_profile *profile,
		  struct resolved_list *list)
{
	struct name_notes notes = {.max = max_notes,
				   .timeout_ns = profile->timeouts_ns[DFW_FLOW_OTHER_REPLIED],
				   .now_ns = monotonic_ns()};
	int r = map_each(map, keep_name_note, &notes);

	*list = (struct resolved_list){};
	if (r >= 0)
		r = list_addresses(&notes, list);
	free(notes.entries);
	return r;
}

bool resolved_is(const struct resolved *resolved, const char *fqdn, const struct dfw_addr *hash)
{
	for (size_t i = 0; i < ARRAY_SIZE(resolved->known); i++)
		if (memcmp(&resolved->known[i], hash, sizeof(*hash)) == 0)
			return true;
	return policy_name_covers(fqdn, resolved->name);
}
