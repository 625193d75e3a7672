// SPDX-License-Identifier: GPL-2.0
/* Binds VMs to their records in the inventory, and turns changes of vports into facts. */
#include "libdfw/store/vm_facts.h"
#include "libdfw/model/vports/quarantine.h"
#include "libdfw/model/vports/vm_identity.h"
#include "libdfw/store/vports.h"
#include "policy/identity_tags.h"

#define BOUND_IDS_MAX 8 /* a VM gets another with each move to another cluster of its platform */

/* ---- Finding --------------------------------------------------------------------------------- */

bool spec_has_vm_facts(const struct vport_spec *spec)
{
	return !spec_is_host(spec) && !spec->pattern[0];
}

struct recorded_nic recorded_nic_of(struct arena *arena, const struct vport_spec *spec)
{
	struct recorded_nic nic = {.nic = vm_nic_of_spec(arena, spec),
				   .record = vm_record_of(arena, spec),
				   .is_followed = spec_follower(spec)};

	nic.keys = nic_keys_of(arena, &nic.record, nic.nic.id);
	return nic;
}

void vm_facts_add_record(struct db *db, struct arena *arena, struct vm_facts *found, const char *id)
{
	struct facts facts;

	if (string_list_has(&found->ids, id) || string_list_has(&found->borrowed, id))
		return;
	*list_push(arena, &found->ids) = id;
	facts = saved_facts(db, arena, id);
	/* What one record has forgotten is nothing to the other. */
	list_for_each (fact, &facts)
		if (!streq(fact->key, FACT_CLEARS))
			*list_push(arena, &found->facts) = *fact;
	if (found->ids.nr > 1)
		facts_merge(&found->facts);
}

void vm_facts_add(struct db *db, struct arena *arena, struct vm_facts *found, const char *key)
{
	const struct string_list ids = saved_facts_find(db, arena, key, VM_RECORDS_MAX);

	list_for_each (id, &ids)
		vm_facts_add_record(db, arena, found, *id);
}

void vm_facts_add_nics(struct db *db, struct arena *arena, struct vm_facts *found,
		       const char *vm_id, const struct string_list *keys)
{
	list_for_each (key, keys)
		vm_facts_add(db, arena, found, arena_printf(arena, INDEX_NIC "%s %s", vm_id, *key));
}

/* A NIC that is not bound yet has the first version of its VM's record. */
struct vm_facts vm_facts_of(struct db *db, struct arena *arena, const struct recorded_nic *nic)
{
	const char *vm_id = nic->nic.vm_id;
	struct vm_facts found = {};

	if (nic->record.original)
		found.borrowed = nic->record.original->records;
	vm_facts_add_nics(db, arena, &found, vm_id, &nic->keys);
	if (nic->record.since)
		vm_facts_add(db, arena, &found,
			     arena_printf(arena, INDEX_SINCE "%s %010u", vm_id, nic->record.since));
	return found;
}

struct vm_record vm_facts_record(struct arena *arena, const struct vm_facts *found,
				 const struct recorded_nic *nic)
{
	return vm_record_of_facts(arena, &found->facts, nic_key_bound(&found->facts, &nic->keys));
}

uint32_t vm_facts_last_since(struct db *db, const char *vm_id)
{
	_cleanup_arena_ struct arena arena = {};
	const char *since =
		saved_facts_last_key(db, &arena, arena_printf(&arena, INDEX_SINCE "%s ", vm_id));

	return (uint32_t)strtoul(string_or(since, "0"), NULL, 10);
}

bool vm_facts_are_behind(struct arena *arena, const struct vm_facts *found,
			 const struct recorded_nic *nic)
{
	if (!found->ids.nr)
		return vm_record_is_used(&nic->record);
	return !nic_key_bound(&found->facts, &nic->keys) ||
	       vm_record_of_facts(arena, &found->facts, NULL).version < nic->record.version;
}

/* ---- Writing --------------------------------------------------------------------------------- */

struct vm_write {
	struct fact_writer *writer;
	struct arena *arena;
	struct recorded_nic nic;
	const struct recorded_nic *before; /* may be NULL */
	struct vm_facts found;
	struct string_map values; /* to be written; NULL removes a key */
	bool is_command;
};

static void write_value(struct vm_write *write, const char *prefix, const char *key,
			const char *value)
{
	const char *whole = arena_printf(write->arena, "%s%s", prefix, key);

	if (!streq(facts_value(&write->found.facts, whole), value))
		*list_push(write->arena, &write->values) = (struct string_entry){whole, value};
}

static void write_clearing(struct vm_write *write, const char *prefix)
{
	list_push(write->arena, &write->values)->key =
		arena_printf(write->arena, FACT_CLEARS "%s", prefix);
}

/* A command may undo a change of another host whose fact has yet to arrive. */
static void write_change(struct vm_write *write, const char *prefix, const char *key,
			 const char *value)
{
	if (write->is_command)
		*list_push(write->arena, &write->values) = (struct string_entry){
			arena_printf(write->arena, "%s%s", prefix, key), value};
	else
		write_value(write, prefix, key, value);
}

static void write_differences(struct vm_write *write, const char *prefix,
			      const struct string_map *before, const struct string_map *after)
{
	list_for_each (setting, before)
		if (!string_map_get(after, setting->key))
			write_change(write, prefix, setting->key, NULL);
	list_for_each (setting, after)
		if (!streq(string_map_get(before, setting->key), setting->value))
			write_change(write, prefix, setting->key, setting->value);
}

static void write_whole_layer(struct vm_write *write, const char *prefix,
			      const struct string_map *layer)
{
	write_clearing(write, prefix);
	list_for_each (setting, layer)
		*list_push(write->arena, &write->values) = (struct string_entry){
			arena_printf(write->arena, "%s%s", prefix, setting->key), setting->value};
}

static bool has_other_vport(const struct vm_write *write, const struct vm_nic *nic)
{
	const struct vm_nics named = store_nics_named(write->writer->db, write->arena, nic->vm_id);

	list_for_each (other, &named)
		if (streq(other->vm_id, nic->vm_id) && !streq(other->vport, nic->vport))
			return true;
	return false;
}

/* The record follows a VM to its new id, but not a NIC that an operator takes from its VM. */
static void follow_new_id(struct vm_write *write)
{
	const struct recorded_nic *before = write->before;

	if (!before || !before->record.since || before->record.since != write->nic.record.since)
		return;
	if (!write->nic.is_followed && has_other_vport(write, &before->nic))
		return;
	write->found = vm_facts_of(write->writer->db, write->arena, before);
	if (!write->nic.is_followed && !streq(before->nic.vm_id, write->nic.nic.vm_id))
		write_value(write, FACT_BOUND_ID, before->nic.vm_id, NULL);
}

static void bind_vm(struct vm_write *write)
{
	const struct vm_nic *nic = &write->nic.nic;
	const struct fact *oldest = NULL;
	size_t nr_others = 0;

	list_for_each (fact, &write->found.facts) {
		if (!fact->value || !begins_with(fact->key, FACT_BOUND_ID))
			continue;
		if (streq(fact->key + strlen(FACT_BOUND_ID), nic->vm_id))
			continue;
		nr_others++;
		if (!oldest || fact->clock < oldest->clock)
			oldest = fact;
	}
	if (nr_others >= BOUND_IDS_MAX)
		write_value(write, "", oldest->key, NULL);
	write_value(write, FACT_BOUND_ID, nic->vm_id, nic->vm);
}

/* A NIC with a new MAC takes the place of the old one, unless that has settings which it lacks. */
static void bind_nic(struct vm_write *write, const char *key)
{
	const struct facts *facts = &write->found.facts;
	const struct string_map bound = facts_below(write->arena, facts, FACT_BOUND_NIC);

	list_for_each (other, &bound) {
		const char *prefix = nic_fact_prefix(write->arena, other->key);
		const struct string_map own = facts_below(write->arena, facts, prefix);
		bool has_moved = streq(other->value, write->nic.nic.id);

		list_for_each (setting, &own)
			has_moved &= string_map_get(&write->nic.record.nic, setting->key) != NULL;
		if (!has_moved)
			continue;
		write_value(write, FACT_BOUND_NIC, other->key, NULL);
		if (own.nr)
			write_clearing(write, prefix);
	}
	write_value(write, FACT_BOUND_NIC, key, write->nic.nic.id);
}

/* Returns the layers from which the change has started. Settings that this host withholds from a
 * vport are in neither of the two, and so stay in the inventory. */
static struct vm_record find_base(const struct vm_write *write, const struct vm_record *known,
				  enum vm_facts_source source, bool is_bound)
{
	const struct vm_record *record = &write->nic.record;
	struct vm_record base = *known;

	if (write->before && write->found.ids.nr &&
	    streq(write->before->nic.vm_id, write->nic.nic.vm_id) &&
	    (!write->before->record.since || write->before->record.since == record->since) &&
	    (source == FROM_COMMAND || write->before->record.version <= known->version))
		base = write->before->record;
	else if (write->found.ids.nr && record->version == known->version)
		base = (struct vm_record){.vm = record->vm,
					  .nic = known->nic,
					  .held = record->held,
					  .described_by = record->described_by};
	if (!is_bound)
		base.nic = (struct string_map){};
	return base;
}

static void write_settings(struct vm_write *write, enum vm_facts_source source, const char *key,
			   bool is_bound)
{
	const struct vm_record known = vm_facts_record(write->arena, &write->found, &write->nic);
	const struct vm_record *record = &write->nic.record;
	const bool is_newer = !write->found.ids.nr || record->version > known.version;
	const char *nic_prefix = nic_fact_prefix(write->arena, key);
	struct vm_record base;

	if (record->version < known.version && source != FROM_COMMAND)
		return;
	base = find_base(write, &known, source, is_bound);
	if (source == FROM_RELEASE_0_8 && is_newer) {
		write_whole_layer(write, FACT_VM, &record->vm);
		write_whole_layer(write, nic_prefix, &record->nic);
	} else {
		write_differences(write, FACT_VM, &base.vm, &record->vm);
		write_differences(write, nic_prefix, &base.nic, &record->nic);
	}
	write_differences(write, FACT_HELD, &base.held, &record->held);
	if (!streq(base.described_by, record->described_by))
		write_value(write, FACT_DESCRIBED_BY, "", record->described_by);
	if (is_newer)
		write_value(write, FACT_VERSION, "",
			    arena_printf(write->arena, "%u %u", record->version, record->since));
}

/* A record that comes from elsewhere is dated by its version, which is a time in seconds. */
static struct fact make_stamp(const struct vm_write *write, enum vm_facts_source source, bool plain)
{
	const int64_t version_ms = write->nic.record.version * INT64_C(1000);
	struct fact stamp = fact_writer_stamp(write->writer);

	if (source == FROM_RELEASE_0_8)
		stamp = (struct fact){.host = "", .clock = version_ms};
	else if (source == FROM_VPORT && !write->before)
		stamp.clock = MIN(stamp.clock, version_ms + 999);
	stamp.clock = MAX(stamp.clock, facts_newest(&write->found.facts) + 1);
	stamp.plain = plain;
	return stamp;
}

const char *vm_facts_begin_record(struct fact_writer *writer, const char *vm_id,
				  const char *nic_key)
{
	return fact_writer_new_id(writer, arena_printf(writer->arena, "%s %s", vm_id, nic_key));
}

static void begin_record(struct vm_write *write)
{
	const struct vm_original *doubt = write->nic.record.original;
	const char *id = vm_facts_begin_record(write->writer, write->nic.nic.vm_id,
					       write->nic.keys.items[0]);

	/* A change may have crossed with `vm forget`. */
	if (saved_facts(write->writer->db, write->arena, id).nr)
		write_clearing(write, "");
	/* Otherwise the record would say that an operator has settled the doubt. */
	if (doubt)
		write_value(write, FACT_DOUBT, "",
			    arena_printf(write->arena, "%s,",
					 strings_joined(write->arena, &doubt->records, ",")));
	*list_push(write->arena, &write->found.ids) = id;
}

/* A vport that its follower has closed may lack the tags, so nothing is removed for want of one. */
static void write_identity(struct vm_write *write, const struct vport_spec *spec)
{
	const char *uuid = tags_get(spec->tags, spec->nr_tags, UUID_TAG);

	if (uuid)
		write_value(write, FACT_VM_UUID, "", uuid);
	if (vm_record_derivation(spec) == DERIVE_ALL)
		write_value(write, FACT_VM_OWNERS, "", identity_of_spec(write->arena, spec).owners);
	if (write->before && write->before->record.original && !write->nic.record.original)
		write_value(write, FACT_DOUBT, "", NULL);
}

void vm_facts_write(struct fact_writer *writer, const struct vport_spec *before,
		    const struct vport_spec *spec, enum vm_facts_source source, bool plain)
{
	_cleanup_arena_ struct arena arena = {};
	struct vm_write write = {
		.writer = writer, .arena = &arena, .is_command = source == FROM_COMMAND};
	struct recorded_nic previous;
	const char *bound, *key;

	if (!spec_has_vm_facts(spec) || spec_is_rehearsed(spec))
		return;
	write.nic = recorded_nic_of(&arena, spec);
	if (!vm_record_is_used(&write.nic.record) && source != FROM_QUARANTINE &&
	    !quarantine_tag_lasts(spec_quarantine_tag(spec)))
		return;
	if (before) {
		previous = recorded_nic_of(&arena, before);
		write.before = &previous;
	}
	write.found = vm_facts_of(writer->db, &arena, &write.nic);
	if (!write.found.ids.nr)
		follow_new_id(&write);
	bound = nic_key_bound(&write.found.facts, &write.nic.keys);
	key = string_or(bound, write.nic.keys.items[0]);

	write_settings(&write, source, key, bound != NULL);
	/* The NICs of a VM may disagree about its name for a while. */
	if (!bound || write.values.nr || !before || !streq(previous.nic.vm, write.nic.nic.vm) ||
	    !streq(previous.nic.vm_id, write.nic.nic.vm_id))
		bind_vm(&write);
	if (!bound)
		bind_nic(&write, key);
	write_identity(&write, spec);
	if (!write.found.ids.nr)
		begin_record(&write);
	list_for_each (id, &write.found.ids)
		fact_writer_put(writer, *id, &write.values, make_stamp(&write, source, plain));
}

bool vm_facts_have_nic(struct arena *arena, const struct facts *facts,
		       const struct recorded_nic *nic)
{
	const struct vm_original *original = nic->record.original;
	const uint32_t since = vm_record_of_facts(arena, facts, NULL).since;

	if (!facts_value(facts, arena_printf(arena, FACT_BOUND_ID "%s", nic->nic.vm_id)))
		return false;
	if (original && string_list_has(&original->records, facts->items[0].record))
		return false;
	return nic_key_bound(facts, &nic->keys) || (since && nic->record.since == since);
}

struct vm_nics vm_facts_vports(struct db *db, struct arena *arena, const struct facts *facts)
{
	const struct string_map ids = facts_below(arena, facts, FACT_BOUND_ID);
	_cleanup_selection_ struct vport_selection selection = {};
	_cleanup_cursor_ struct vport_cursor cursor = {};
	struct vm_nics nics = {};

	list_for_each (id, &ids)
		select_by_vm(&selection, id->key);
	cursor = store_select_vports(db, &selection);
	while (vport_cursor_next(&cursor)) {
		struct recorded_nic nic = recorded_nic_of(arena, cursor.spec);

		if (!spec_has_vm_facts(cursor.spec) || cursor.by_pattern ||
		    cursor.liveness == LIVENESS_ENDED || cursor.spec->arriving)
			continue;
		if (cursor.host)
			nic.nic.host = arena_strdup(arena, cursor.host);
		if (vm_facts_have_nic(arena, facts, &nic))
			*list_push(arena, &nics) = nic.nic;
	}
	return nics;
}
