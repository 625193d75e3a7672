// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the facts of the inventory, as text and packed. Whatever is accepted must be written and
 * read back unchanged, and must merge to the same values in either order. */
#include "common/base/log.h"
#include "libdfw/model/vports/fact_keys.h"

static void check_order(struct arena *arena, struct facts record)
{
	struct facts reversed = {};

	for (size_t i = record.nr; i > 0; i--)
		*list_push(arena, &reversed) = record.items[i - 1];
	facts_merge(&record);
	facts_merge(&reversed);
	list_for_each (fact, &record)
		if (!streq(facts_value(&record, fact->key), facts_value(&reversed, fact->key)))
			abort();
	machine_of_facts(arena, &record);
	vm_record_of_facts(arena, &record, "02:00:00:00:00:01");
	facts_limit_removals(&record, 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_arena_ struct arena arena = {};
	const char *input = arena_copy(&arena, data, size), *text;
	struct facts facts = {}, again = {}, record;

	log_set_level(LOG_CRIT);
	if (facts_parse(&arena, input, &facts) < 0 && facts_parse_packed(&arena, input, &facts) < 0)
		return 0;
	text = facts_format(&arena, &facts);
	if (facts_parse_packed(&arena, facts_pack(&arena, text), &again) < 0 ||
	    !streq(text, facts_format(&arena, &again)))
		abort();
	facts_sort_by_record(&facts);
	while (facts_next_record(&facts, &record))
		check_order(&arena, record);
	return 0;
}
