// SPDX-License-Identifier: GPL-2.0
/* Translates between facts and the entries in which release 0.8 keeps the machines outside. */
#include <inttypes.h>

#include "sync/daemon/log/old_machines.h"
#include "common/base/hash.h"
#include "common/base/json.h"
#include "libdfw/model/vports/fact_keys.h"

#define TRANSLATED   "translated"
#define OLD_NAME_MAX 55
#define HASH_DIGITS  16

static bool are_valid(const struct machine_change_list *changes)
{
	list_for_each (change, changes)
		if (change->after &&
		    (!streq(change->name, change->after->name) || machine_check(change->after) < 0))
			return false;
	return true;
}

/* Release 0.8 knows neither MACs nor waves, so its change of a machine leaves them. */
static void clear_old_fields(struct arena *arena, struct facts *facts, struct fact clearing)
{
	static const char *const keys[] = {FACT_CLEARS FACT_ADDRESS, FACT_CLEARS FACT_NETWORK,
					   FACT_CLEARS FACT_VM};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		clearing.key = keys[i];
		*list_push(arena, facts) = clearing;
	}
}

void old_machines_read(struct arena *arena, const struct log_entry *entry, struct facts *facts)
{
	const json_t *json = json_object_get(entry->content, "changes");
	struct machine_change_list changes;

	if (json_object_get(entry->content, TRANSLATED) ||
	    record_decode(machine_change_list, json, arena, &changes) < 0 || !are_valid(&changes))
		return;
	list_for_each (change, &changes) {
		const char *binding = arena_printf(arena, POLICY_MACHINE "%s", change->name);
		struct fact fact = {record_id_make(arena, binding, 0), FACT_CLEARS, .host = "",
				    .clock = entry->clock};
		struct string_map values = {};

		if (change->after)
			clear_old_fields(arena, facts, fact);
		else
			*list_push(arena, facts) = fact;
		if (change->after)
			values = machine_as_facts(arena, change->after, &(struct facts){});
		list_for_each (value, &values) {
			fact.key = value->key;
			fact.value = value->value;
			*list_push(arena, facts) = fact;
		}
	}
}

/* Release 0.8 takes fewer names. Under a substitute, the machine's tags count there, too. */
static const char *old_name_of(struct arena *arena, const char *name)
{
	const char *start = name + strspn(name, "._-:");

	if (start == name && strlen(name) <= OLD_NAME_MAX)
		return name;
	return arena_printf(arena, "%.*s%0*" PRIx64, OLD_NAME_MAX - HASH_DIGITS, start, HASH_DIGITS,
			    hash_bytes(0, name, strlen(name)));
}

/* Returns what release 0.8 has of a machine. It has none without an address. */
static struct machine *old_machine_of(struct arena *arena, const struct facts *facts)
{
	struct machine *machine = machine_of_facts(arena, facts);

	if (!machine || (machine->macs.nr && !machine->ips.nr))
		return NULL;
	machine->macs = (struct string_list){};
	machine->wave = NULL;
	return machine;
}

/* A host of release 0.8 would ignore the whole entry for one machine that it finds invalid. */
void old_machines_compare(const struct facts *before, const struct facts *after, json_t *changes)
{
	_cleanup_arena_ struct arena arena = {};
	struct machine *old = old_machine_of(&arena, before);
	struct machine *new = old_machine_of(&arena, after);
	struct machine_change change = {.after = new};

	if (record_equal(optional_machine, &old, &new) || (new && machine_check(new) < 0))
		return;
	change.name = old_name_of(&arena, new ? new->name : old->name);
	if (new)
		new->name = change.name;
	json_array_append_new(changes, record_encode(machine_change, &change));
}

json_t *old_machines_content(json_t *changes)
{
	return json_pack("{s:O, s:b}", "changes", changes, TRANSLATED, true);
}
