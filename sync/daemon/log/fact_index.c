// SPDX-License-Identifier: GPL-2.0
/* Finds the facts of a record in the cluster log, and the entries that are worth replacing. */
#include "sync/daemon/log/fact_index.h"

/* Beyond so many entries in all, a host that has a few reuses their keys. */
#define ENTRIES_WANTED	   1024
#define OWN_ENTRIES_MIN	   4
#define RESTATED_FACTS_MAX 50000

static void release_entry(void *entry)
{
	arena_free(&((struct indexed_entry *)entry)->arena);
	free(entry);
}

static void release_parts(void *parts)
{
	free(((struct record_parts *)parts)->items);
	free(parts);
}

struct indexed_entry *fact_index_begin(struct fact_index *index, const struct log_entry *logged)
{
	struct indexed_entry *entry = dict_ensure(&index->entries, logged->hex_name, release_entry);

	entry->key = arena_strdup(&entry->arena, logged->key);
	entry->host = logged->host;
	entry->bytes = logged->cost;
	index->bytes += entry->bytes;
	return entry;
}

void fact_index_add(struct fact_index *index, struct indexed_entry *entry)
{
	struct facts rest, record;

	list_for_each (fact, &entry->facts)
		fact->unlogged = false;
	facts_sort_by_record(&entry->facts);
	for (rest = entry->facts; facts_next_record(&rest, &record);) {
		const char *id = record.items->record;

		*list_push(NULL, dict_ensure(&index->records, id, release_parts)) =
			(struct record_part){.entry = entry, .facts = record};
		string_set_add(&index->changed, id);
	}
}

void fact_index_remove(struct fact_index *index, const char *name)
{
	const struct indexed_entry *entry = dict_get(&index->entries, name);
	struct facts rest, record;

	for (rest = entry->facts; facts_next_record(&rest, &record);) {
		const char *id = record.items->record;
		struct record_parts *parts = dict_get(&index->records, id);
		size_t nr = 0;

		list_for_each (part, parts)
			if (part->entry != entry)
				parts->items[nr++] = *part;
		parts->nr = nr;
		string_set_add(&index->changed, id);
		if (!nr)
			dict_remove(&index->records, id);
	}
	index->bytes -= entry->bytes;
	dict_remove(&index->entries, name);
}

void fact_index_free(struct fact_index *index)
{
	dict_clear(&index->records);
	dict_clear(&index->entries);
	dict_clear(&index->changed);
	index->bytes = 0;
}

static const struct record_parts *parts_of(const struct fact_index *index, const char *id)
{
	static const struct record_parts none;
	const struct record_parts *parts = dict_get(&index->records, id);

	return parts ? parts : &none;
}

struct facts fact_index_record(const struct fact_index *index, struct arena *arena, const char *id)
{
	struct facts facts = {};

	list_for_each (part, parts_of(index, id))
		facts_append(arena, &facts, &part->facts);
	facts_merge(&facts);
	return facts;
}

static bool is_live(const struct facts *merged, const struct fact *fact)
{
	const struct fact *end = merged->items + merged->nr;

	for (const struct fact *same = facts_find(merged, fact->key);
	     same && same < end && streq(same->key, fact->key); same++)
		if (fact_is(same, fact))
			return true;
	return false;
}

void fact_index_count(struct fact_index *index, const char *id)
{
	_cleanup_arena_ struct arena arena = {};
	const struct facts merged = fact_index_record(index, &arena, id);

	list_for_each (part, parts_of(index, id)) {
		part->entry->nr_live -= part->nr_live;
		part->nr_live = 0;
		list_for_each (fact, &part->facts)
			if (is_live(&merged, fact))
				part->nr_live++;
		part->entry->nr_live += part->nr_live;
	}
}

/* Restating an entry that is half obsolete costs no more than the commands that have made it so. */
const struct indexed_entry *fact_index_choose(const struct fact_index *index, uint32_t host)
{
	const struct indexed_entry *smallest = NULL, *stalest = NULL;
	size_t nr_own = 0, most_obsolete = 0;

	dict_for_each (entry, &index->entries) {
		const size_t nr_obsolete = entry->facts.nr - entry->nr_live;

		if (entry->host != host || entry->is_old || entry->nr_live > RESTATED_FACTS_MAX)
			continue;
		if (entry->is_unreadable)
			return entry;
		nr_own++;
		if (nr_obsolete >= entry->nr_live && nr_obsolete >= most_obsolete) {
			stalest = entry;
			most_obsolete = nr_obsolete;
		}
		if (!smallest || entry->nr_live < smallest->nr_live)
			smallest = entry;
	}
	if (stalest)
		return stalest;
	if (nr_own < OWN_ENTRIES_MIN || dict_size(&index->entries) < ENTRIES_WANTED)
		return NULL;
	return smallest;
}

static bool hides_another(const struct record_parts *parts, const struct indexed_entry *entry,
			  const struct fact *removal)
{
	list_for_each (part, parts)
		list_for_each (fact, &part->facts)
			if (part->entry != entry && fact_hides(removal, fact))
				return true;
	return false;
}

void fact_index_restate(const struct fact_index *index, struct arena *arena,
			const struct indexed_entry *entry, int64_t expired, struct facts *facts)
{
	struct facts rest, record;

	for (rest = entry->facts; facts_next_record(&rest, &record);) {
		_cleanup_arena_ struct arena scratch = {};
		const char *id = record.items->record;
		const struct facts merged = fact_index_record(index, &scratch, id);
		struct facts recent = {};

		facts_append(&scratch, &recent, &merged);
		facts_limit_removals(&recent, FACTS_REMOVALS_MAX);
		list_for_each (fact, &record) {
			if (!is_live(&merged, fact))
				continue;
			if (fact->value || (fact->clock >= expired && is_live(&recent, fact)) ||
			    hides_another(parts_of(index, id), entry, fact))
				*list_push(arena, facts) = *fact;
		}
	}
}
