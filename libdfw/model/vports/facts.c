// SPDX-License-Identifier: GPL-2.0
/* Encodes, decodes and merges the facts of the inventory. */
#include <inttypes.h>
#include <sodium.h>
#include <zlib.h>

#include "libdfw/model/vports/facts.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/sorted.h"

#define CLOCK_MAX    (INT64_C(1) << 52)
#define ID_BYTES_MAX 32
#define BASE64	     sodium_base64_VARIANT_ORIGINAL

/* ---- Text ------------------------------------------------------------------------------------ */

/* A line has these fields, separated by tabs. The flags are the letters of the switch below. */
enum { RECORD, KEY, VALUE, HOST, CLOCK, REPLACES, FLAGS, NR_FIELDS };

static void put_escaped(FILE *out, const char *text)
{
	for (;;) {
		const size_t bytes = strcspn(text, "\t\n\\");

		fwrite(text, 1, bytes, out);
		text += bytes;
		if (!*text)
			break;
		if (*text == '\\')
			fputs("\\\\", out);
		else
			fputs(*text == '\t' ? "\\t" : "\\n", out);
		text++;
	}
	fputc('\t', out);
}

static char *unescape(char *text)
{
	char *to = strchrnul(text, '\\');

	for (const char *from = to; *from; from++) {
		if (*from != '\\' || !from[1])
			*to++ = *from;
		else if (*++from == 't')
			*to++ = '\t';
		else
			*to++ = *from == 'n' ? '\n' : *from;
	}
	*to = '\0';
	return text;
}

char *facts_format(struct arena *arena, const struct facts *facts)
{
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	list_for_each (fact, facts) {
		put_escaped(out, fact->record);
		put_escaped(out, fact->key);
		put_escaped(out, string_or(fact->value, ""));
		put_escaped(out, fact->host);
		fprintf(out, "%" PRId64 "\t%" PRId64 "\t", fact->clock, fact->replaces);
		if (!fact->value)
			fputc('r', out);
		if (fact->plain)
			fputc('p', out);
		if (fact->unlogged)
			fputc('u', out);
		fputc('\n', out);
	}
	return memory_stream_close(&stream, arena);
}

static bool parse_clock(const char *text, int64_t *clock)
{
	char *end;

	*clock = strtoll(text, &end, 10);
	return end != text && !*end && *clock >= 0 && *clock <= CLOCK_MAX;
}

static bool parse_line(char *line, struct fact *fact)
{
	char *fields[NR_FIELDS];

	for (size_t i = 0; i < NR_FIELDS; i++) {
		if (!line)
			return false;
		fields[i] = unescape(strsep(&line, "\t"));
	}
	*fact = (struct fact){.record = fields[RECORD],
			      .key = fields[KEY],
			      .value = fields[VALUE],
			      .host = fields[HOST]};
	for (const char *flag = fields[FLAGS]; *flag; flag++) {
		switch (*flag) {
		case 'r':
			fact->value = NULL;
			break;
		case 'p':
			fact->plain = true;
			break;
		case 'u':
			fact->unlogged = true;
			break;
		}
	}
	if (!fact->record[0] || strlen(fact->record) > ID_BYTES_MAX || !fact->key[0])
		return false;
	if (begins_with(fact->key, FACT_CLEARS) && fact->value)
		return false;
	return parse_clock(fields[CLOCK], &fact->clock) &&
	       parse_clock(fields[REPLACES], &fact->replaces);
}

static int parse_in_place(struct arena *arena, char *text, struct facts *facts)
{
	const size_t nr_before = facts->nr;
	_cleanup_json_ json_t *utf8 = json_string(text);

	while (utf8 && *text) {
		char *line = strsep(&text, "\n");

		if (!text || !parse_line(line, list_push(arena, facts)))
			break;
		if (!*text)
			return 0;
	}
	if (utf8 && !json_string_length(utf8))
		return 0;
	facts->nr = nr_before;
	return fail(-EBADMSG, "a record of the inventory is malformed");
}

int facts_parse(struct arena *arena, const char *text, struct facts *facts)
{
	return parse_in_place(arena, arena_strdup(arena, text), facts);
}

/* The packed form is "BYTES:BASE64", with the length of the text first. */
char *facts_pack(struct arena *arena, const char *text)
{
	const size_t length = strlen(text);
	uLongf bytes = compressBound(length);
	_cleanup_free_ Bytef *deflated = must_have(malloc(bytes));
	_cleanup_free_ char *encoded = NULL;

	if (compress(deflated, &bytes, (const Bytef *)text, length) != Z_OK)
		out_of_memory();
	encoded = must_have(malloc(sodium_base64_ENCODED_LEN(bytes, BASE64)));
	sodium_bin2base64(encoded, sodium_base64_ENCODED_LEN(bytes, BASE64), deflated, bytes,
			  BASE64);
	return arena_printf(arena, "%zu:%s", length, encoded);
}

int facts_parse_packed(struct arena *arena, const char *packed, struct facts *facts)
{
	const size_t size = strlen(packed);
	_cleanup_free_ Bytef *deflated = must_have(malloc(size + 1));
	char *encoded, *text;
	uLongf length = strtoul(packed, &encoded, 10);
	size_t bytes;

	if (*encoded != ':' || length > 2 * FACTS_TEXT_MAX ||
	    sodium_base642bin(deflated, size, encoded + 1, strlen(encoded + 1), NULL, &bytes, NULL,
			      BASE64))
		return fail(-EBADMSG, "a change of the inventory is malformed");
	/* Deflate compresses by this factor at most. */
	length = MIN(length, 1032 * bytes);
	text = arena_alloc(arena, length + 1);
	if (uncompress((Bytef *)text, &length, deflated, bytes) != Z_OK)
		return fail(-EBADMSG, "a change of the inventory cannot be unpacked");
	return parse_in_place(arena, text, facts);
}

/* ---- Lists ----------------------------------------------------------------------------------- */

void facts_append(struct arena *arena, struct facts *facts, const struct facts *more)
{
	list_for_each (fact, more)
		*list_push(arena, facts) = *fact;
}

static int compare_records(const void *left, const void *right)
{
	const struct fact *a = left, *b = right;

	return strcmp(a->record, b->record);
}

void facts_sort_by_record(struct facts *facts)
{
	list_sort(facts, compare_records);
}

bool facts_next_record(struct facts *rest, struct facts *record)
{
	size_t nr = 0;

	if (!rest->nr)
		return false;
	while (nr < rest->nr && streq(rest->items[nr].record, rest->items->record))
		nr++;
	*record = (struct facts){LIST_ITEMS(rest->items, nr)};
	rest->nr -= nr;
	list_set_storage(rest, rest->items + nr, rest->nr);
	return true;
}

/* ---- Merging --------------------------------------------------------------------------------- */

static bool is_clearing(const struct fact *fact)
{
	return begins_with(fact->key, FACT_CLEARS);
}

/* Orders by key, and then the winner first. Every host must break a tie alike. */
static int compare_facts(const void *left, const void *right)
{
	const struct fact *a = left, *b = right;

	if (is_clearing(a) != is_clearing(b))
		return is_clearing(a) ? -1 : 1;
	if (!streq(a->key, b->key))
		return strcmp(a->key, b->key);
	if (a->clock != b->clock)
		return COMPARE(b->clock, a->clock);
	if (!streq(a->host, b->host))
		return strcmp(b->host, a->host);
	if (!a->value || !b->value)
		return COMPARE(!a->value, !b->value);
	return strcmp(b->value, a->value);
}

bool fact_is(const struct fact *fact, const struct fact *other)
{
	return compare_facts(fact, other) == 0;
}

bool fact_hides(const struct fact *fact, const struct fact *older)
{
	const char *key = older->key;

	if (streq(fact->key, key))
		return compare_facts(fact, older) < 0;
	if (is_clearing(older))
		key += strlen(FACT_CLEARS);
	return is_clearing(fact) && older->clock < fact->clock &&
	       begins_with(key, fact->key + strlen(FACT_CLEARS));
}

/* Whether `older` may be dropped without a word. An equal value is no reason: the next write to the
 * key must say that it has replaced `older` too, or a copy of that would count as lost. */
static bool makes_obsolete(const struct fact *fact, const struct fact *older)
{
	if (!fact_hides(fact, older))
		return fact_is(fact, older);
	if (is_clearing(fact))
		return true;
	return !older->host[0] || streq(fact->host, older->host) || fact->replaces >= older->clock;
}

void facts_merge(struct facts *facts)
{
	size_t nr = 0, nr_clearing = 0, first_of_key = 0;

	list_sort(facts, compare_facts);
	for (size_t i = 0; i < facts->nr; i++) {
		const struct fact fact = facts->items[i];
		bool is_obsolete = false;

		if (first_of_key < nr && !streq(facts->items[first_of_key].key, fact.key))
			first_of_key = nr;
		for (size_t k = 0; k < nr_clearing && !is_obsolete; k++)
			is_obsolete = makes_obsolete(&facts->items[k], &fact);
		for (size_t k = first_of_key; k < nr && !is_obsolete; k++) {
			is_obsolete = makes_obsolete(&facts->items[k], &fact);
			if (fact_is(&facts->items[k], &fact))
				facts->items[k].plain &= fact.plain;
		}
		if (is_obsolete)
			continue;
		facts->items[nr++] = fact;
		if (is_clearing(&fact))
			nr_clearing = nr;
	}
	facts->nr = nr;
}

bool facts_cover(const struct facts *facts, const struct fact *fact)
{
	list_for_each (known, facts)
		if (makes_obsolete(known, fact))
			return true;
	return false;
}

/* Returns the oldest removal that hides no value, and counts them all. */
static struct fact *oldest_removal(struct facts *facts, size_t *nr)
{
	struct fact *oldest = NULL;

	*nr = 0;
	list_for_each (fact, facts) {
		const bool is_last = fact + 1 == facts->items + facts->nr;

		if (fact->value || (!is_last && fact_is_hidden(facts, fact + 1)))
			continue;
		++*nr;
		if (!oldest || fact->clock < oldest->clock)
			oldest = fact;
	}
	return oldest;
}

void facts_limit_removals(struct facts *facts, size_t nr)
{
	for (;;) {
		size_t nr_removals;
		struct fact *oldest = oldest_removal(facts, &nr_removals);

		if (nr_removals <= nr)
			return;
		facts->nr--;
		memmove(oldest, oldest + 1,
			(size_t)(facts->items + facts->nr - oldest) * sizeof(*oldest));
	}
}

/* ---- Reading a record ------------------------------------------------------------------------ */

const struct fact *facts_find(const struct facts *facts, const char *key)
{
	const struct fact newest = {.key = key, .host = "", .clock = INT64_MAX};
	const size_t at =
		LOWER_BOUND(i, 0, facts->nr, compare_facts(&facts->items[i], &newest) < 0);

	if (at == facts->nr || !streq(facts->items[at].key, key))
		return NULL;
	return &facts->items[at];
}

const char *facts_value(const struct facts *facts, const char *key)
{
	const struct fact *fact = facts_find(facts, key);

	return fact ? fact->value : NULL;
}

bool fact_is_hidden(const struct facts *facts, const struct fact *fact)
{
	return fact > facts->items && streq(fact[-1].key, fact->key);
}

bool fact_has_lost(const struct facts *facts, const struct fact *fact)
{
	return fact_is_hidden(facts, fact) && !streq(fact->value, facts_value(facts, fact->key));
}

struct string_map facts_below(struct arena *arena, const struct facts *facts, const char *prefix)
{
	struct string_map values = {};

	list_for_each (fact, facts)
		if (fact->value && begins_with(fact->key, prefix) && !fact_is_hidden(facts, fact))
			*list_push(arena, &values) =
				(struct string_entry){fact->key + strlen(prefix), fact->value};
	return values;
}

int64_t facts_newest(const struct facts *facts)
{
	int64_t newest = 0;

	list_for_each (fact, facts)
		newest = MAX(newest, fact->clock);
	return newest;
}

uint64_t facts_hash_logged(const struct facts *facts)
{
	uint64_t hash = 0;

	list_for_each (fact, facts) {
		const char *value = string_or(fact->value, "\n");

		if (fact->unlogged)
			continue;
		hash = hash_bytes(hash ^ (uint64_t)fact->clock, fact->key, strlen(fact->key));
		hash = hash_bytes(hash, value, strlen(value));
	}
	return hash;
}
