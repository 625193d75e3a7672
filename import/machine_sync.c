// SPDX-License-Identifier: GPL-2.0
/* Plans what an inventory changes in the machines outside: their names, addresses and sources, and
 * which of them are retired. */
#include "import/machine_rows.h"
#include "import/nsx/spelling.h"
#include "libdfw/model/vports/settings.h"

/* A file that lacks more machines than this, and more than a fifth, has probably been filtered. */
constexpr size_t FEW_MISSING = 5;

/* A source, and how the file compares with it. Retired machines do not count. */
struct source {
	const char *name;
	size_t nr_listed;
	size_t nr_missing; /* without those that are moving in, whose originals are due to go */
	bool is_of_file;
	bool retires; /* the file is a whole export of it */
};

/* The rows of one kind and server. Most files have no others. */
struct row_group {
	struct source *closest; /* the source that has most of their machines, or NULL */
	const char *source;	/* that of their new machines */
	bool is_all_of_closest;
};

enum fate : uint8_t { FATE_STAYS, FATE_LISTED, FATE_RETIRED, FATE_PRUNED };

struct planner {
	struct arena *arena;
	const struct machine_sync *sync;
	const struct machine_rows *rows;
	const struct machine_info_list *machines;
	enum fate *fates;	   /* of each machine */
	const char **names;	   /* for each row's machine */
	struct hash_table sources; /* struct source */
	struct hash_table groups;  /* struct row_group, by the source of its assets */
	struct hash_table taken_names;
	struct hash_table running; /* the addresses of the rows whose VMs run, see address_key() */
	struct machine_edit_list edits;
	struct string_list *notes;
};

static enum fate *fate_of(const struct planner *planner, const struct machine_info *info)
{
	return &planner->fates[info - planner->machines->items];
}

static bool has_guest(const struct machine_info *info)
{
	return info->guest && !info->guest->unannounced;
}

static bool is_moving_in(const struct machine_info *info)
{
	if (info->guest && machine_import_of(&info->machine).quarantined)
		return true;
	return info->machine.wave || has_guest(info);
}

/* Other rows only give tags to a machine. */
static bool lists_machine(const struct asset *asset)
{
	return asset->is_of_export || asset->has_ips || asset->macs.nr;
}

/* ---- Sources --------------------------------------------------------------------------------- */

static struct source *source_named(struct planner *planner, const char *name)
{
	struct source *source = hash_table_find_name(&planner->sources, name);

	if (source)
		return source;
	source = arena_new(planner->arena, struct source, 1);
	source->name = name;
	return hash_table_add_name(planner->arena, &planner->sources, name, source);
}

static void count_sources(struct planner *planner)
{
	list_for_each (row, planner->rows)
		if (row->known)
			*fate_of(planner, row->known) = FATE_LISTED;
	list_for_each (info, planner->machines) {
		const struct machine_import imported = machine_import_of(&info->machine);
		struct source *source;

		if (!imported.source)
			continue;
		source = source_named(planner, imported.source);
		if (imported.retired)
			continue;
		if (*fate_of(planner, info) == FATE_LISTED)
			source->nr_listed++;
		else if (!is_moving_in(info))
			source->nr_missing++;
	}
}

static bool seems_whole(const struct source *source)
{
	if (source->nr_missing <= FEW_MISSING)
		return source->nr_missing <= source->nr_listed;
	return 4 * source->nr_missing <= source->nr_listed;
}

static bool is_closer(const struct source *source, const struct source *other)
{
	if (!other)
		return true;
	if (source->nr_listed != other->nr_listed)
		return source->nr_listed > other->nr_listed;
	return source->nr_missing > other->nr_missing;
}

static struct row_group *group_of(struct planner *planner, const struct asset *asset)
{
	struct row_group *group = hash_table_find_name(&planner->groups, asset->source);

	if (group)
		return group;
	return hash_table_add_name(planner->arena, &planner->groups, asset->source,
				   arena_new(planner->arena, struct row_group, 1));
}

static void find_closest(struct planner *planner, const struct machine_row *row)
{
	const char *kind = row->asset->source;
	struct row_group *group = group_of(planner, row->asset);
	struct machine_import imported = {};

	if (planner->sync->source && !group->closest)
		group->closest = source_named(planner, arena_printf(planner->arena, "%.*s:%s",
								    (int)strcspn(kind, ":"), kind,
								    planner->sync->source));
	if (row->known)
		imported = machine_import_of(&row->known->machine);
	if (!planner->sync->source && !imported.retired &&
	    sources_are_alike(imported.source, kind) &&
	    is_closer(source_named(planner, imported.source), group->closest))
		group->closest = source_named(planner, imported.source);
}

/* The new machines of a partial file get a source of their own, until a whole file lists them. */
static void choose_source(struct planner *planner, const struct asset *asset)
{
	const struct machine_sync *sync = planner->sync;
	struct row_group *group = group_of(planner, asset);
	struct source *closest = group->closest;
	const bool is_export = asset->is_of_export || sync->source || sync->prunes;
	const char *name = asset->source;

	if (group->source)
		return;
	group->is_all_of_closest =
		closest && (sync->extent == EXTENT_WHOLE || seems_whole(closest));
	if (closest && (is_export || sync->extent == EXTENT_WHOLE)) {
		closest->is_of_file = true;
		closest->retires = group->is_all_of_closest && sync->extent != EXTENT_PARTIAL;
	}
	if (closest && (group->is_all_of_closest || sync->source)) {
		group->source = closest->name;
		return;
	}
	for (size_t n = 2; hash_table_find_name(&planner->sources, name); n++)
		name = arena_printf(planner->arena, "%s:%zu", asset->source, n);
	group->source = source_named(planner, name)->name;
}

static void note_names(struct planner *planner, const struct string_list *names, const char *text)
{
	if (names->nr)
		*list_push(planner->arena, planner->notes) =
			arena_printf(planner->arena, "%s (%zu): %s", text, names->nr,
				     strings_joined(planner->arena, names, ", "));
}

/* A machine that is moving in is deleted by the end of its wave. */
static void decide_missing(struct planner *planner)
{
	struct string_list retired = {}, spared = {};

	list_for_each (info, planner->machines) {
		const struct machine_import imported = machine_import_of(&info->machine);
		enum fate *fate = fate_of(planner, info);
		const struct source *source;

		if (*fate == FATE_LISTED || !imported.source)
			continue;
		source = source_named(planner, imported.source);
		if (!source->is_of_file)
			continue;
		if (!imported.retired && !source->retires) {
			if (planner->sync->extent != EXTENT_PARTIAL)
				*list_push(planner->arena, &spared) = info->machine.name;
		} else if (planner->sync->prunes && !is_moving_in(info)) {
			*fate = FATE_PRUNED;
		} else {
			*fate = FATE_RETIRED;
			if (!is_moving_in(info))
				*list_push(planner->arena, &retired) = info->machine.name;
		}
	}
	note_names(planner, &retired,
		   "machines that the source no longer lists are retired, and keep only their "
		   "denials until --prune deletes them");
	note_names(planner, &spared,
		   "the file lacks so many machines of its source that it seems partial; they keep "
		   "their rights unless you give --whole");
}

/* Nothing tells a machine that was added by hand from one that release 0.9 has imported. */
static void note_sourceless(struct planner *planner)
{
	struct string_list unlisted = {};
	bool has_adopted = false;

	list_for_each (row, planner->rows)
		if (row->use == ROW_MACHINE && row->asset->is_of_export && row->known)
			has_adopted |= !row->known->machine.imported;
	list_for_each (info, planner->machines)
		if (has_adopted && !info->machine.imported &&
		    *fate_of(planner, info) != FATE_LISTED)
			*list_push(planner->arena, &unlisted) = info->machine.name;
	note_names(planner, &unlisted,
		   "no import retires the machines that have no source; if they are gone, run "
		   "`dfwctl machine del`");
}

/* Whether the row's machine goes over to the file's source. A machine that two kinds of sources
 * list stays with the first, and a plain table yields to any export. */
static bool adopts(struct planner *planner, const struct machine_row *row)
{
	const struct asset *asset = row->asset;
	struct machine_import imported;

	if (!row->known)
		return true;
	imported = machine_import_of(&row->known->machine);
	if (!imported.source)
		return true;
	if (sources_are_alike(imported.source, asset->source))
		return imported.retired || planner->sync->source ||
		       group_of(planner, asset)->is_all_of_closest;
	if (sources_are_alike(imported.source, SOURCE_TABLE))
		return asset->is_of_export;
	return imported.retired && asset->is_from_hypervisor;
}

/* Whether the row decides its machine's name and identity. */
static bool governs(struct planner *planner, const struct machine_row *row)
{
	if (!row->known)
		return true;
	return lists_machine(row->asset) &&
	       (adopts(planner, row) ||
		sources_are_alike(row->known->machine.imported->source, row->asset->source));
}

/* Such a row waits for the operator. Meanwhile its address has the retired machine's denials. */
static bool is_in_doubt(struct planner *planner, const struct machine_row *row)
{
	const struct machine_info *other = row->doubted;

	if (row->use != ROW_MACHINE || !other || *fate_of(planner, other) != FATE_RETIRED)
		return false;
	*list_push(planner->arena, planner->notes) = arena_printf(
		planner->arena,
		"%1$s:%2$u: the row is not used, since it may be the retired machine %3$s: if it "
		"is, run `dfwctl machine set %3$s --forget-source` and import again; if not, give "
		"--prune",
		planner->sync->file, row->asset->line, other->machine.name);
	return true;
}

/* ---- Names ----------------------------------------------------------------------------------- */

/* A VM that has moved in is tied to its machine by the name. */
static bool needs_name(struct planner *planner, const struct machine_row *row)
{
	const char *wanted = machine_plain_name(row->asset->name);
	const struct machine_info *known = row->known;

	if (row->use != ROW_MACHINE)
		return false;
	if (!known)
		return true;
	return governs(planner, row) && !has_guest(known) && !streq(known->machine.name, wanted) &&
	       !streq(machine_import_of(&known->machine).vm, wanted);
}

/* Returns whether the name was free. */
static bool take_name(struct planner *planner, const char *name)
{
	if (hash_table_find_name(&planner->taken_names, name))
		return false;
	hash_table_add_name(planner->arena, &planner->taken_names, name, planner);
	return true;
}

/* `identity` makes the result the same in each import. */
static const char *take_free_name(struct planner *planner, const char *wanted, const char *identity)
{
	const char *name = wanted;

	while (hash_table_find_name(planner->sync->former_names, name) ||
	       !take_name(planner, name)) {
		name = nsx_spell_namesake(planner->arena, wanted, identity);
		identity = arena_printf(planner->arena, "%s %zu", name, planner->taken_names.nr);
	}
	return name;
}

static bool yields_name(const struct planner *planner, const struct machine_info *info)
{
	const enum fate fate = *fate_of(planner, info);

	return fate == FATE_PRUNED || (fate == FATE_RETIRED && !is_moving_in(info));
}

static void choose_names(struct planner *planner)
{
	struct string_list namesakes = {};

	list_for_each (info, planner->machines)
		if (*fate_of(planner, info) != FATE_LISTED && !yields_name(planner, info))
			take_name(planner, info->machine.name);
	for (size_t i = 0; i < planner->rows->nr; i++) {
		const struct machine_row *row = &planner->rows->items[i];

		if (!row->known || needs_name(planner, row))
			continue;
		planner->names[i] = row->known->machine.name;
		take_name(planner, planner->names[i]);
	}
	for (size_t i = 0; i < planner->rows->nr; i++) {
		const struct asset *asset = planner->rows->items[i].asset;
		const char *wanted = machine_plain_name(asset->name);

		if (!needs_name(planner, &planner->rows->items[i]))
			continue;
		planner->names[i] = take_free_name(planner, wanted, asset_identity(asset));
		if (!streq(planner->names[i], wanted))
			*list_push(planner->arena, &namesakes) =
				arena_printf(planner->arena, "%s for %.80s in line %u",
					     planner->names[i], asset->given_name, asset->line);
	}
	note_names(planner, &namesakes, "machines whose names are taken get others");
}

/* ---- Addresses ------------------------------------------------------------------------------- */

static const char *address_key(struct arena *arena, const struct machine_row *row, const char *ip)
{
	const char *network = row->asset->network;

	if (!network && row->known)
		network = row->known->machine.network;
	return arena_printf(arena, "%s %s", string_or(network, ""), ip);
}

static void index_running(struct planner *planner)
{
	list_for_each (row, planner->rows) {
		if (row->use != ROW_MACHINE || row->asset->is_stopped)
			continue;
		list_for_each (ip, &row->asset->ips)
			hash_table_add_name(planner->arena, &planner->running,
					    address_key(planner->arena, row, *ip), row);
	}
}

static bool is_in_use(const struct planner *planner, const struct machine_row *row, const char *ip)
{
	return hash_table_find_name(&planner->running, address_key(planner->arena, row, ip));
}

/* A machine keeps the addresses that the row cannot know: those of a stopped VM, and of other NICs
 * than the primary one. They go to a VM that runs with them, though. */
static struct string_list *addresses_after(struct planner *planner, const struct machine_row *row)
{
	struct string_list *ips = arena_new(planner->arena, struct string_list, 1);
	const struct asset *asset = row->asset;
	struct string_list kept = {};

	if (row->known &&
	    (!asset->has_ips || (asset->has_only_primary_ip && row->known->machine.ips.nr > 1)))
		kept = row->known->machine.ips;
	list_for_each (ip, &kept)
		if (string_list_has(&asset->ips, *ip) || !is_in_use(planner, row, *ip))
			string_list_add(planner->arena, ips, *ip);
	list_for_each (ip, &asset->ips)
		if (!asset->is_stopped || !is_in_use(planner, row, *ip))
			string_list_add(planner->arena, ips, *ip);
	return ips;
}

/* ---- Edits ----------------------------------------------------------------------------------- */

/* Returns all tags of a machine. Of a stopped VM, NSX knows only the own ones. */
static struct string_map *whole_tags(struct arena *arena, const struct machine_row *row)
{
	struct string_map *tags = arena_new(arena, struct string_map, 1);

	for (size_t i = 0; row->known && !row->asset->ips.nr && i < row->known->machine.tags.nr;
	     i++)
		if (begins_with(row->known->machine.tags.items[i].key, NSX_TAG_PREFIX))
			*list_push(arena, tags) = row->known->machine.tags.items[i];
	list_for_each (tag, &row->asset->tags)
		settings_put(arena, tags, tag->key, tag->value);
	return tags;
}

static struct machine_import *imported_after(struct planner *planner, const struct machine_row *row,
					     const char *name)
{
	struct machine_import *imported = arena_new(planner->arena, struct machine_import, 1);
	const struct asset *asset = row->asset;
	const char *wanted = machine_plain_name(asset->name);

	if (row->known)
		*imported = machine_import_of(&row->known->machine);
	if (!imported->source)
		imported->expected = !row->has_namesake;
	/* A hypervisor's VM exists already, and comes only by a wave. */
	if (name_is_machine(asset->name) ||
	    (asset->is_from_hypervisor && !(row->known && has_guest(row->known))))
		imported->expected = false;
	if (asset->is_quarantined || streq(asset->source, SOURCE_CLUSTER))
		imported->quarantined = asset->is_quarantined;
	if (!imported->uuid)
		imported->uuid = asset->uuid;
	if (!governs(planner, row))
		return imported;
	if (!sources_are_alike(imported->source, asset->source) || asset->id)
		imported->id = asset->id;
	if (adopts(planner, row))
		imported->source = group_of(planner, asset)->source;
	imported->uuid = string_or(asset->uuid, imported->uuid);
	imported->retired = asset->is_retired;
	if (needs_name(planner, row))
		imported->vm = streq(name, wanted) ? nullptr : wanted;
	return imported;
}

static void plan_row(struct planner *planner, const struct machine_row *row, const char *name)
{
	struct machine_edit *edit = list_push(planner->arena, &planner->edits);
	struct asset *asset = row->asset;

	edit->settings.name = name;
	edit->place = arena_printf(planner->arena, "%s:%u", planner->sync->file, asset->line);
	if (row->use == ROW_MOVED_IN) {
		edit->action = MACHINE_DEL;
		return;
	}
	if (row->known && !streq(row->known->machine.name, name))
		edit->formerly = row->known->machine.name;
	edit->settings.network = asset->network;
	if (asset->has_all_tags)
		edit->settings.tags = whole_tags(planner->arena, row);
	else
		edit->settings.tag_changes = asset->tags;
	if (asset->macs.nr)
		edit->settings.macs = &asset->macs;
	if (row->known && !lists_machine(asset))
		return;
	edit->settings.ips = addresses_after(planner, row);
	edit->settings.imported = imported_after(planner, row, name);
}

/* A retired machine whose name another one needs is still selected by that name. */
static void plan_missing(struct planner *planner, const struct machine_info *info)
{
	const enum fate fate = *fate_of(planner, info);
	const struct machine *machine = &info->machine;
	struct machine_edit edit = {.settings.name = machine->name, .action = MACHINE_SET};
	struct machine_import imported = machine_import_of(machine);

	if (fate == FATE_PRUNED) {
		edit.action = MACHINE_DEL;
	} else if (fate != FATE_RETIRED) {
		return;
	} else if (yields_name(planner, info) && !take_name(planner, machine->name)) {
		edit.formerly = machine->name;
		edit.settings.name = take_free_name(planner, machine->name,
						    string_or(imported.uuid, imported.source));
		imported.vm = string_or(imported.vm, machine->name);
	} else if (imported.retired) {
		return;
	}
	imported.retired = true;
	edit.settings.imported = arena_copy(planner->arena, &imported, sizeof(imported));
	*list_push(planner->arena, &planner->edits) = edit;
}

struct machine_edit_list machine_sync_plan(struct arena *arena, const struct machine_sync *sync,
					   const struct machine_rows *rows,
					   const struct machine_info_list *machines,
					   struct string_list *notes)
{
	struct planner planner = {
		.arena = arena,
		.sync = sync,
		.rows = rows,
		.machines = machines,
		.fates = arena_new(arena, enum fate, machines->nr),
		.names = arena_new(arena, const char *, rows->nr),
		.notes = notes,
	};

	count_sources(&planner);
	list_for_each (row, rows)
		find_closest(&planner, row);
	list_for_each (row, rows)
		choose_source(&planner, row->asset);
	decide_missing(&planner);
	note_sourceless(&planner);
	list_for_each (row, rows)
		if (is_in_doubt(&planner, row))
			row->use = ROW_OTHER;
	choose_names(&planner);
	index_running(&planner);
	for (size_t i = 0; i < rows->nr; i++)
		if (rows->items[i].use != ROW_OTHER)
			plan_row(&planner, &rows->items[i], planner.names[i]);
	list_for_each (info, machines)
		plan_missing(&planner, info);
	return planner.edits;
}
