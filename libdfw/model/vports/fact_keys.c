// SPDX-License-Identifier: GPL-2.0
/* Reads the records of VMs and machines outside from the facts of the inventory. */
#include <inttypes.h>

#include "libdfw/model/vports/fact_keys.h"
#include "common/base/addr.h"
#include "common/base/hash.h"
#include "libdfw/model/vports/vm.h"
#include "policy/language/model.h"
#include "libdfw/model/valid_names.h"

const char *record_id_make(struct arena *arena, const char *binding, unsigned int attempt)
{
	return arena_printf(arena, "%016" PRIx64, hash_bytes(attempt, binding, strlen(binding)));
}

bool record_is_bound(const struct facts *facts)
{
	_cleanup_arena_ struct arena arena = {};

	return facts_value(facts, FACT_MACHINE) || facts_below(&arena, facts, FACT_BOUND_ID).nr;
}

const char *fact_setting(const char *key)
{
	const char *end_of_nic;

	if (begins_with(key, FACT_VM))
		return key + strlen(FACT_VM);
	if (streq(key, FACT_NETWORK))
		return key;
	if (!begins_with(key, FACT_NIC))
		return NULL;
	end_of_nic = strchr(key + strlen(FACT_NIC), '/');
	return end_of_nic ? end_of_nic + 1 : NULL;
}

/* ---- VMs ------------------------------------------------------------------------------------- */

struct string_list nic_keys_of(struct arena *arena, const struct vm_record *record,
			       const char *nic_id)
{
	struct string_list keys = list_items(arena, string_map_get(&record->platform, "macs"));
	char *key;

	if (keys.nr)
		return keys;
	key = arena_printf(arena, "id:%s", nic_id);
	for (char *slash; (slash = strchr(key, '/'));)
		*slash = ':';
	*list_push(arena, &keys) = key;
	return keys;
}

const char *nic_key_bound(const struct facts *facts, const struct string_list *keys)
{
	_cleanup_arena_ struct arena arena = {};

	list_for_each (key, keys)
		if (facts_value(facts, arena_printf(&arena, FACT_BOUND_NIC "%s", *key)))
			return *key;
	return NULL;
}

const char *nic_fact_prefix(struct arena *arena, const char *nic_key)
{
	return arena_printf(arena, FACT_NIC "%s/", nic_key);
}

/* Another host has written the facts, so only valid keys are taken. */
static struct string_map read_layer(struct arena *arena, const struct facts *facts,
				    const char *prefix, bool with_nics)
{
	const struct string_map all = facts_below(arena, facts, prefix);
	struct string_map valid = {};

	list_for_each (setting, &all)
		if (setting_is_vms(setting->key) || (with_nics && setting_is_nics(setting->key)))
			*list_push(arena, &valid) = *setting;
	return valid;
}

struct vm_record vm_record_of_facts(struct arena *arena, const struct facts *facts,
				    const char *nic_key)
{
	struct vm_record record = {.vm = read_layer(arena, facts, FACT_VM, false),
				   .held = facts_below(arena, facts, FACT_HELD),
				   .described_by = facts_value(facts, FACT_DESCRIBED_BY)};

	/* Two hosts may have raised the version at once. The higher one counts. */
	list_for_each (fact, facts) {
		char *since;
		uint32_t version;

		if (!fact->value || !streq(fact->key, FACT_VERSION))
			continue;
		version = (uint32_t)strtoul(fact->value, &since, 10);
		if (version <= record.version)
			continue;
		record.version = version;
		record.since = (uint32_t)strtoul(since, NULL, 10);
	}
	if (nic_key)
		record.nic = read_layer(arena, facts, nic_fact_prefix(arena, nic_key), true);
	return record;
}

/* ---- Machines outside ------------------------------------------------------------------------ */

static int compare_places(const void *left, const void *right)
{
	const struct string_entry *a = left, *b = right;

	return COMPARE(strtoul(a->value, NULL, 10), strtoul(b->value, NULL, 10));
}

static struct string_list read_macs(struct arena *arena, const struct facts *facts)
{
	struct string_map places = facts_below(arena, facts, FACT_MAC);
	struct string_list macs = {};
	uint8_t mac[6];

	list_sort(&places, compare_places);
	list_for_each (place, &places)
		if (macs.nr < MACHINE_MACS_MAX && mac_parse(place->key, mac) == 0 && !(mac[0] & 1))
			*list_push(arena, &macs) = place->key;
	return macs;
}

static struct machine_import *read_imported(struct arena *arena, const struct facts *facts)
{
	struct machine_import imported = {.source = facts_value(facts, FACT_IMPORTED "source")};

	if (!imported.source)
		return nullptr;
	imported.id = facts_value(facts, FACT_IMPORTED "id");
	imported.uuid = facts_value(facts, FACT_IMPORTED "uuid");
	imported.vm = facts_value(facts, FACT_IMPORTED "vm");
	imported.expected = facts_value(facts, FACT_IMPORTED "expected");
	imported.retired = facts_value(facts, FACT_IMPORTED "retired");
	imported.quarantined = facts_value(facts, FACT_IMPORTED "quarantined");
	if (imported.vm && !vm_name_valid(imported.vm))
		imported.vm = nullptr;
	return arena_copy(arena, &imported, sizeof(imported));
}

struct machine *machine_of_facts(struct arena *arena, const struct facts *facts)
{
	const char *name = facts_value(facts, FACT_MACHINE);
	const char *network = facts_value(facts, FACT_NETWORK);
	const char *wave = facts_value(facts, FACT_WAVE);
	struct string_map places, tags;
	struct machine *machine;

	if (!name || !vm_name_valid(name))
		return NULL;
	machine = arena_new(arena, struct machine, 1);
	machine->name = name;
	if (network && policy_network_valid(network))
		machine->network = network;
	places = facts_below(arena, facts, FACT_ADDRESS);
	list_sort(&places, compare_places);
	list_for_each (place, &places) {
		struct dfw_addr address;

		if (machine->ips.nr < DFW_VPORT_ADDRESSES &&
		    addr_parse(place->key, &address) == 0 && addr_is_unicast(&address))
			*list_push(arena, &machine->ips) = place->key;
	}
	machine->macs = read_macs(arena, facts);
	machine->imported = read_imported(arena, facts);
	if (wave && vm_name_valid(wave) && machine->macs.nr)
		machine->wave = wave;
	tags = facts_below(arena, facts, FACT_VM SETTING_TAG);
	list_for_each (tag, &tags)
		if (machine->tags.nr < SPEC_TAGS && !begins_with(tag->key, OWN_PREFIX) &&
		    strlen(tag->key) < SPEC_TAG_BYTES && strlen(tag->value) < SPEC_TAG_BYTES)
			*list_push(arena, &machine->tags) = *tag;
	return machine;
}

/* An item keeps its place if it can, so that a change of another does not rewrite it. */
static void add_ordered(struct arena *arena, struct string_map *values, const char *prefix,
			const struct string_list *items, const struct facts *facts)
{
	unsigned long place = 0;

	list_for_each (item, items) {
		const char *key = arena_printf(arena, "%s%s", prefix, *item);

		place = MAX(place + 1, strtoul(string_or(facts_value(facts, key), "0"), NULL, 10));
		*list_push(arena, values) =
			(struct string_entry){key, arena_printf(arena, "%lu", place)};
	}
}

static void add_imported(struct arena *arena, struct string_map *values,
			 const struct machine_import *imported)
{
	json_t *members = arena_take_json(arena, record_encode(machine_import, imported)), *value;
	const char *key;

	json_object_foreach (members, key, value)
		*list_push(arena, values) =
			(struct string_entry){arena_printf(arena, FACT_IMPORTED "%s", key),
					      string_or(json_string_value(value), "yes")};
}

struct string_map machine_as_facts(struct arena *arena, const struct machine *machine,
				   const struct facts *facts)
{
	struct string_map values = {};

	*list_push(arena, &values) = (struct string_entry){FACT_MACHINE, machine->name};
	if (machine->network)
		*list_push(arena, &values) = (struct string_entry){FACT_NETWORK, machine->network};
	if (machine->wave)
		*list_push(arena, &values) = (struct string_entry){FACT_WAVE, machine->wave};
	if (machine->imported)
		add_imported(arena, &values, machine->imported);
	add_ordered(arena, &values, FACT_ADDRESS, &machine->ips, facts);
	add_ordered(arena, &values, FACT_MAC, &machine->macs, facts);
	list_for_each (tag, &machine->tags)
		*list_push(arena, &values) = (struct string_entry){
			arena_printf(arena, FACT_VM SETTING_TAG "%s", tag->key), tag->value};
	return values;
}
