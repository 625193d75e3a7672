// SPDX-License-Identifier: GPL-2.0
/* Finds the VMs whose settings are not what one of their owners has said. */
#include "loader/vms/vm_notices.h"
#include "libdfw/model/vports/vm_identity.h"
#include "libdfw/model/vports/vm_record.h"
#include "libdfw/store/vports.h"
#include "libdfw/store/vm_facts.h"
#include "loader/change/vport_editor.h"

#define NOTICES_MAX	 1000 /* the vports or VMs that one list looks at */
#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+-_=:/.,"

static const char *quoted_for_shell(struct arena *arena, const char *word)
{
	const char *quoted = "'";

	if (word[0] && !word[strspn(word, PLAIN_CHARACTERS)])
		return word;
	for (; *word; word++) {
		if (*word == '\'')
			quoted = arena_printf(arena, "%s'\\''", quoted);
		else
			quoted = arena_printf(arena, "%s%c", quoted, *word);
	}
	return arena_printf(arena, "%s'", quoted);
}

static const char *option_of(const char *key)
{
	for (size_t i = 0; i < nr_vport_fields; i++)
		if (streq(vport_fields[i].key, key))
			return vport_fields[i].option;
	return "--tag";
}

/* Returns the options of `vport set` that give a setting this value, or that remove it for NULL. */
static const char *as_options(struct arena *arena, const char *key, const char *value)
{
	const char *tag = setting_tag_key(key);
	struct string_list words = {}, options = {};

	if (tag && value)
		*list_push(arena, &words) = arena_printf(arena, "+%s=%s", tag, value);
	else if (tag)
		*list_push(arena, &words) = arena_printf(arena, "-%s", tag);
	else if (value && setting_is_list(key))
		words = list_items(arena, value);
	else
		*list_push(arena, &words) = string_or(value, "");
	list_for_each (word, &words)
		*list_push(arena, &options) = arena_printf(arena, "%s %s", option_of(key),
							   quoted_for_shell(arena, *word));
	return strings_joined(arena, &options, " ");
}

const char *vm_notices_unique_name(struct db *db, struct arena *arena, const struct vm_nic *nic)
{
	const struct vm_nics named = store_nics_named(db, arena, nic->vm);

	list_for_each (other, &named)
		if (!streq(other->vm_id, nic->vm_id))
			return nic->vm_id;
	return nic->vm;
}

/* ---- Overrides ------------------------------------------------------------------------------- */

static const char *describe_override(struct db *db, struct arena *arena,
				     const struct vport_spec *spec,
				     const struct vm_override *override)
{
	const struct vm_nic nic = vm_nic_of_spec(arena, spec);
	const char *tag = setting_tag_key(override->key),
		   *target = vm_notices_unique_name(db, arena, &nic);
	const char *what = tag ? arena_printf(arena, "tag %s", tag) : override->key;

	if (setting_is_nics(override->key) || spec_is_host(spec))
		target = nic.vport;
	return arena_printf(arena,
			    "%s is %s by an operator's command, although %s says %s; `dfwctl vport "
			    "set %s %s` hands it back",
			    what, override->value, spec_follower(spec), override->platforms,
			    quoted_for_shell(arena, target),
			    as_options(arena, override->key, NULL));
}

struct string_map vm_notices_overridden(struct db *db, struct arena *arena)
{
	_cleanup_selection_ struct vport_selection selection = {.limit = NOTICES_MAX};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	_cleanup_dict_ struct string_set told = {};
	LIST_OF(struct vport_spec *) specs = {};
	struct string_map notices = {};

	select_with_overrides(&selection);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		if (!spec_follower(cursor.spec) || cursor.liveness == LIVENESS_ENDED)
			continue;
		arena_on_free(arena, spec_release, cursor.spec);
		*list_push(arena, &specs) = TAKE_PTR(cursor.spec);
	}
	list_for_each (spec, &specs) {
		const struct vm_record record = vm_record_of(arena, *spec);
		const struct vm_overrides overrides = vm_record_overrides(arena, &record);

		list_for_each (override, &overrides) {
			const char *text = describe_override(db, arena, *spec, override);

			if (string_set_add(&told, text))
				*list_push(arena, &notices) = (struct string_entry){
					vm_nic_of_spec(arena, *spec).vm, text};
		}
	}
	return notices;
}

/* ---- Settings that a VM has missed ----------------------------------------------------------- */

struct present_nic {
	struct recorded_nic own;
	struct string_map in_force;
};

struct missing {
	struct arena *arena;
	LIST_OF(struct present_nic) nics;
	struct string_list ids; /* of the records that they are bound to */
	struct string_map settings;
	const char *why;
	bool is_settled; /* an operator has said who the VM is */
};

static void read_present_nics(struct db *db, struct missing *missing, const char *vm_id)
{
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	struct arena *arena = missing->arena;

	select_by_vm(&selection, vm_id);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		struct present_nic nic = {.own = recorded_nic_of(arena, cursor.spec)};

		nic.in_force = vm_record_in_force(arena, &nic.own.record, nic.own.is_followed);
		if (streq(nic.own.nic.vm_id, vm_id) && spec_has_vm_facts(cursor.spec) &&
		    !cursor.by_pattern && cursor.liveness != LIVENESS_ENDED)
			*list_push(arena, &missing->nics) = nic;
	}
}

static void add_lacking(struct missing *missing, const struct string_map *settings,
			const struct present_nic *nic, const char *why)
{
	list_for_each (setting, settings) {
		if (vm_record_get(&nic->own.record, setting->key) ||
		    streq(string_map_get(&nic->in_force, setting->key), setting->value))
			continue;
		settings_put(missing->arena, &missing->settings, setting->key, setting->value);
		missing->why = why;
	}
}

/* Adds what the record has for the NICs with this id, or for all if that is NULL. */
static void add_lacking_of_nics(struct missing *missing, const struct facts *facts, const char *id,
				const struct present_nic *nic, const char *why)
{
	const struct string_map bound = facts_below(missing->arena, facts, FACT_BOUND_NIC);

	list_for_each (other, &bound) {
		const struct vm_record record =
			vm_record_of_facts(missing->arena, facts, other->key);

		if (!id ||
		    (streq(other->value, id) && !string_list_has(&nic->own.keys, other->key)))
			add_lacking(missing, &record.nic, nic, why);
	}
}

static void compare_own_record(struct db *db, struct missing *missing,
			       const struct present_nic *nic)
{
	const struct vm_facts found = vm_facts_of(db, missing->arena, &nic->own);
	const struct vm_record record = vm_facts_record(missing->arena, &found, &nic->own);

	list_for_each (id, &found.ids)
		string_list_add(missing->arena, &missing->ids, *id);
	missing->is_settled |= facts_value(&found.facts, FACT_SETTLED) != nullptr;
	if (record.version != nic->own.record.version)
		return;
	add_lacking(missing, &record.vm, nic, "it has returned, but");
	add_lacking(missing, &record.nic, nic, "it has returned, but");
	add_lacking_of_nics(missing, &found.facts, nic->own.nic.id, nic,
			    "a NIC of it has a new MAC, and so");
}

/* Whoever describes a new VM by hand under an old name misses nothing. */
static void compare_earlier_records(struct db *db, struct missing *missing, const char *vm_id)
{
	const char *why = "it has the id of an earlier VM, but another MAC, and so";
	const struct present_nic *first = missing->nics.items;
	struct arena *arena = missing->arena;
	struct string_list ids = {};

	if (missing->is_settled)
		return;
	if (!begins_with(vm_id, VM_MANUAL) || !vm_record_is_used(&first->own.record))
		ids = saved_facts_find(db, arena, arena_printf(arena, INDEX_VM_ID "%s", vm_id),
				       VM_RECORDS_MAX);
	list_for_each (id, &ids) {
		const struct facts facts = saved_facts(db, arena, *id);
		const struct vm_record record = vm_record_of_facts(arena, &facts, NULL);

		/* The earlier VM may live on under another id. */
		if (string_list_has(&missing->ids, *id) || vm_facts_vports(db, arena, &facts).nr)
			continue;
		/* A doubt has its own problem, and a stranger of another name misses nothing. */
		if (first->own.record.original ||
		    !streq(identity_of_facts(arena, &facts, vm_id).name, first->own.nic.vm))
			continue;
		add_lacking(missing, &record.vm, first, why);
		add_lacking_of_nics(missing, &facts, NULL, first, why);
	}
}

/* Returns a sentence on what the VM lacks of the inventory's settings, or NULL. */
static const char *describe_missed(struct db *db, struct missing *missing, const char *vm_id)
{
	struct arena *arena = missing->arena;
	struct string_list options = {};
	const char *name;

	read_present_nics(db, missing, vm_id);
	if (!missing->nics.nr)
		return NULL;
	list_for_each (nic, &missing->nics)
		compare_own_record(db, missing, nic);
	compare_earlier_records(db, missing, vm_id);
	list_for_each (setting, &missing->settings)
		*list_push(arena, &options) = as_options(arena, setting->key, setting->value);
	if (!options.nr)
		return NULL;
	name = quoted_for_shell(arena,
				vm_notices_unique_name(db, arena, &missing->nics.items[0].own.nic));
	return arena_printf(arena,
			    "%s has not got `%.600s`; give that by `dfwctl vport set %s`, or run "
			    "`dfwctl vm forget %s`",
			    missing->why, strings_joined(arena, &options, " "), name, name);
}

struct string_map vm_notices_missed(struct vport_editor *editor, struct arena *arena)
{
	struct string_map notices = {};

	dict_for_each_key (vm_id, &editor->inventory.suspects) {
		_cleanup_arena_ struct arena scratch = {};
		struct missing missing = {.arena = &scratch};
		const char *text = describe_missed(editor->instance->db, &missing, vm_id);

		if (!text) {
			dict_remove(&editor->inventory.suspects, vm_id);
			continue;
		}
		*list_push(arena, &notices) =
			(struct string_entry){arena_strdup(arena, missing.nics.items[0].own.nic.vm),
					      arena_strdup(arena, text)};
		if (notices.nr == NOTICES_MAX)
			break;
	}
	return notices;
}

struct string_map vm_notices_underived(const struct vport_editor *editor, struct arena *arena)
{
	struct string_map notices = {};

	dict_for_each (text, &editor->inventory.failed)
		if (notices.nr < NOTICES_MAX)
			*list_push(arena, &notices) = (struct string_entry){dict_key(text), text};
	return notices;
}

/* ---- Changes that have lost ------------------------------------------------------------------ */

static const char *describe_write(struct arena *arena, const struct fact *fact)
{
	const char *setting = fact_setting(fact->key);
	const char *option = as_options(arena, setting, fact->value);
	char at[32];

	if (streq(setting, FACT_NETWORK))
		option = arena_printf(arena, "--network %s",
				      quoted_for_shell(arena, string_or(fact->value, "")));
	return arena_printf(arena, "`%s` (host %s, %s)", option,
			    fact->host[0] ? fact->host : "unknown",
			    time_text(fact->clock / 1000, at));
}

static const char *name_of_record(struct arena *arena, const struct facts *facts)
{
	const struct string_map ids = facts_below(arena, facts, FACT_BOUND_ID);

	if (ids.nr)
		return ids.items[0].value;
	return arena_printf(arena, POLICY_MACHINE "%s",
			    string_or(facts_value(facts, FACT_MACHINE), ""));
}

struct string_map vm_notices_lost(struct db *db, struct arena *arena)
{
	_cleanup_query_ struct db_query query = saved_facts_below(db, INDEX_LOST);
	struct string_map notices = {};
	struct facts facts;

	while (notices.nr < NOTICES_MAX && saved_facts_next(&query, arena, &facts))
		list_for_each (fact, &facts)
			if (fact_has_lost(&facts, fact) && fact_setting(fact->key))
				*list_push(arena, &notices) = (struct string_entry){
					name_of_record(arena, &facts),
					arena_printf(arena,
						     "%s has lost to %s, which was made without "
						     "knowledge of it",
						     describe_write(arena, fact),
						     describe_write(arena, facts_find(&facts,
										      fact->key)))};
	return notices;
}
