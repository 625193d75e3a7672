// SPDX-License-Identifier: GPL-2.0
/* Finds the machine outside that each row of an inventory describes. */
#include "import/machine_rows.h"
#include "libdfw/model/vports/identity.h"

/* So many of the machines with one id, MAC or name are tried. Replicas have equal MACs. */
constexpr size_t CANDIDATES_MAX = 32;

struct candidates {
	LIST_OF(const struct machine_info *);
};

/* What a row and a machine have in common, as bits. The pair with the highest sum goes first. */
enum likeness : uint8_t {
	LIKE_OWN_NAME = 1,
	LIKE_ADDRESS = 2,
	LIKE_NAME = 4, /* its own, or the one that it shares with another machine */
	LIKE_MAC = 8,
	LIKE_ID = 16,
};

struct pair {
	struct machine_row *row;
	const struct machine_info *machine;
	unsigned int likeness;
	bool is_same; /* otherwise it is doubtful */
};

struct matcher {
	struct arena *arena;
	struct hash_table by_key; /* struct candidates, by UUID, id, MAC and name */
	LIST_OF(struct pair) pairs;
};

bool sources_are_alike(const char *one, const char *other)
{
	return one && other && strcspn(one, ":") == strcspn(other, ":") &&
	       strncmp(one, other, strcspn(one, ":")) == 0;
}

static void index_key(struct matcher *matcher, const char *key, const struct machine_info *info)
{
	struct candidates *list;

	if (!key)
		return;
	list = hash_table_add_name(matcher->arena, &matcher->by_key, key,
				   arena_new(matcher->arena, struct candidates, 1));
	if (list->nr < CANDIDATES_MAX)
		*list_push(matcher->arena, list) = info;
}

static bool have_common_item(const struct string_list *one, const struct string_list *other)
{
	list_for_each (item, one)
		if (string_list_has(other, *item))
			return true;
	return false;
}

static unsigned int likeness_of(const struct machine *machine, const struct asset *asset)
{
	const struct machine_import imported = machine_import_of(machine);
	const char *name = machine_plain_name(asset->name);
	unsigned int likeness = 0;

	if (streq(machine->name, name))
		likeness |= LIKE_OWN_NAME | LIKE_NAME;
	if (streq(imported.vm, asset->name))
		likeness |= LIKE_NAME;
	if (have_common_item(&machine->ips, &asset->ips))
		likeness |= LIKE_ADDRESS;
	if (have_common_item(&machine->macs, &asset->macs))
		likeness |= LIKE_MAC;
	if ((asset->uuid && streq(imported.uuid, asset->uuid)) ||
	    (asset->id && streq(imported.id, asset->id)))
		likeness |= LIKE_ID;
	return likeness;
}

static enum identity_verdict judge(const struct machine *machine, const struct asset *asset,
				   unsigned int likeness)
{
	const struct machine_import imported = machine_import_of(machine);
	struct identity known = {.uuid = imported.uuid, .macs = machine->macs};
	struct identity seen = {
		.uuid = asset->uuid, .macs = asset->macs, .name = machine_plain_name(asset->name)};

	known.name = likeness & LIKE_NAME ? seen.name : machine->name;
	if (!(known.uuid && seen.uuid) && imported.id && asset->id &&
	    sources_are_alike(imported.source, asset->source)) {
		known.id = imported.id;
		seen.id = asset->id;
		/* Another source of this kind has the same ids, for other machines. */
		seen.id_lasts =
			!(known.macs.nr && seen.macs.nr) && likeness & (LIKE_NAME | LIKE_ADDRESS);
	}
	return identity_judge(&known, PRESENCE_GONE, &seen);
}

/* The operator's file settles a doubt by giving the machine's name: to a VM that runs in its place,
 * as after a restore, or to a machine that no export has described yet. */
static bool file_settles(const struct machine *machine, const struct asset *asset,
			 unsigned int likeness)
{
	if (!(likeness & LIKE_NAME))
		return false;
	if (!machine->imported || !asset->is_of_export)
		return true;
	return !asset->is_stopped && likeness & (LIKE_MAC | LIKE_ADDRESS);
}

static void add_pairs(struct matcher *matcher, struct machine_row *row, const char *key)
{
	const struct candidates *list = key ? hash_table_find_name(&matcher->by_key, key) : nullptr;

	for (size_t i = 0; list && i < list->nr; i++) {
		const struct machine *machine = &list->items[i]->machine;
		const unsigned int likeness = likeness_of(machine, row->asset);
		const enum identity_verdict verdict = judge(machine, row->asset, likeness);

		if (verdict != IDENTITY_STRANGER)
			*list_push(matcher->arena, &matcher->pairs) =
				(struct pair){row, list->items[i], likeness,
					      verdict == IDENTITY_SAME ||
						      file_settles(machine, row->asset, likeness)};
	}
}

static int by_likeness(const void *left, const void *right)
{
	const struct pair *a = left, *b = right;

	if (a->is_same != b->is_same)
		return COMPARE(b->is_same, a->is_same);
	if (a->likeness != b->likeness)
		return COMPARE(b->likeness, a->likeness);
	if (a->row != b->row)
		return COMPARE(a->row, b->row);
	return COMPARE(a->machine, b->machine);
}

struct machine_rows machine_rows_match(struct arena *arena, const struct assets *assets,
				       const struct machine_info_list *machines)
{
	struct matcher matcher = {.arena = arena};
	bool *is_taken = arena_new(arena, bool, machines->nr);
	struct machine_rows rows = {};

	list_for_each (info, machines)
		index_key(&matcher, info->machine.name, info);
	list_for_each (info, machines) {
		const struct machine_import imported = machine_import_of(&info->machine);

		index_key(&matcher, imported.uuid, info);
		index_key(&matcher, imported.id, info);
		index_key(&matcher, imported.vm, info);
		list_for_each (mac, &info->machine.macs)
			index_key(&matcher, *mac, info);
	}
	list_for_each (asset, assets)
		list_push(arena, &rows)->asset = asset;
	list_for_each (row, &rows) {
		add_pairs(&matcher, row, row->asset->uuid);
		add_pairs(&matcher, row, row->asset->id);
		add_pairs(&matcher, row, machine_plain_name(row->asset->name));
		list_for_each (mac, &row->asset->macs)
			add_pairs(&matcher, row, *mac);
	}
	list_sort(&matcher.pairs, by_likeness);
	list_for_each (pair, &matcher.pairs) {
		bool *taken = &is_taken[pair->machine - machines->items];

		if (*taken || pair->row->known)
			continue;
		if (pair->is_same)
			pair->row->known = pair->machine;
		else if (pair->likeness & LIKE_ADDRESS)
			pair->row->doubted = pair->machine;
		*taken = pair->is_same;
	}
	return rows;
}
