// SPDX-License-Identifier: GPL-2.0
/* Translates between facts and the entries in which release 0.8 keeps the machines outside. */
#include "sync/daemon/log/old_machines.h"
#include "common/base/json.h"
#include "libdfw/model/vports/fact_keys.h"

#define TRANSLATED "translated"

static bool are_valid(const struct machine_change_list *changes)
{
	list_for_each (change, changes)
		if (change->after &&
		    (!streq(change->name, change->after->name) || machine_check(change->after) < 0))
			return false;
	return true;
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

/* A host of release 0.8 would ignore the whole entry for one machine that it finds invalid. */
void old_machines_compare(const struct facts *before, const struct facts *after, json_t *changes)
{
	_cleanup_arena_ struct arena arena = {};
	struct machine *old = machine_of_facts(&arena, before);
	struct machine *new = machine_of_facts(&arena, after);
	struct machine_change change = {.after = new};

	if (record_equal(optional_machine, &old, &new) || (new && machine_check(new) < 0))
		return;
	change.name = new ? new->name : old->name;
	json_array_append_new(changes, record_encode(machine_change, &change));
}

json_t *old_machines_content(json_t *changes)
{
	return json_pack("{s:O, s:b}", "changes", changes, TRANSLATED, true);
}
