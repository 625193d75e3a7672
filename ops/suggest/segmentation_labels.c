// SPDX-License-Identifier: GPL-2.0
/* Normalises the tags and names by which `policy suggest` groups vports, and finds the values of
 * a tag that resemble each other. */
#include <ctype.h>

#include "ops/suggest/segmentation_labels.h"
#include "common/base/util.h"
#include "libdfw/model/vports/tag_label.h"
#include "common/base/word_list.h"

#define MAX_TAG_KEYS	  32
#define MAX_COMMON_VALUES 256 /* the values of a key with which the rarer ones are compared */
#define CONVENTIONAL_KEYS "tenant app env role k8s:namespace"
#define ROLE_KEYS	  "role tier function component service"
#define SCOPE_KEYS	  "tenant env stage k8s:namespace"
#define SEPARATORS	  "-_.:"
#define DIGITS		  "0123456789"
#define LETTERS		  "abcdefghijklmnopqrstuvwxyz"

/* ---- Tags ------------------------------------------------------------------------------------ */

/* Returns the key in lower case, or its short synonym: it tells what such a tag usually means. */
static const char *normal_key(struct arena *arena, const char *text)
{
	if (tag_names_application(text))
		return "app";
	if (strcasecmp(text, "environment") == 0)
		return "env";
	return arena_lower(arena, text);
}

/* Returns a text that is equal for a key and its synonym. Keys that differ in case stay apart. */
static const char *key_identity(const char *text)
{
	if (streq(text, "environment"))
		return "env";
	if (streq(text, "application"))
		return "app";
	return text;
}

/* Returns the table's object of this name. A new one has `bytes` of zeroes. */
static void *object_named(struct arena *arena, struct hash_table *table, const char *name,
			  size_t bytes)
{
	void *object = hash_table_find_name(table, name);

	if (object)
		return object;
	return hash_table_add_name(arena, table, name, arena_alloc(arena, bytes));
}

static void count_spelling(struct arena *arena, struct hash_table *spellings,
			   struct tag_label *label, const char *text)
{
	size_t *uses = object_named(arena, spellings, text, sizeof(*uses));

	label->uses++;
	++*uses;
	if (*uses >= label->uses_of_text) {
		label->uses_of_text = *uses;
		label->text = text;
	}
}

/* Orders pointers to labels, or to keys, by falling use. */
static int compare_label_uses(const void *a, const void *b)
{
	const struct tag_label *x = *(void *const *)a, *y = *(void *const *)b;

	if (x->uses != y->uses)
		return COMPARE(y->uses, x->uses);
	return strcmp(x->text, y->text);
}

struct string_entry tag_as_written(const struct traffic_node *node, const char *key)
{
	struct string_entry written = {key, string_map_get(&node->end.tags, key)};

	list_for_each (tag, &node->end.tags)
		if (!written.value && streq(key_identity(tag->key), key_identity(key)))
			written = *tag;
	return written;
}

static void collect_values(const struct segmentation *graph, struct tag_key *key)
{
	struct arena *arena = graph->arena;
	struct hash_table labels = {};

	key->values = arena_new(arena, struct tag_label *, graph->nodes.nr + 1);
	list_for_each (node, &graph->nodes) {
		const char *text = tag_as_written(*node, key->label.text).value;
		struct tag_label *value;

		if (!text)
			continue;
		value = object_named(arena, &labels, text, sizeof(*value));
		value->text = text;
		if (!(*node)->end.gone || !value->uses)
			value->uses++;
		key->values[(*node)->id] = value;
	}
}

struct fleet_keys collect_tag_keys(const struct segmentation *graph)
{
	struct arena *arena = graph->arena;
	struct hash_table by_name = {}, spellings = {};
	struct fleet_keys all = {}, kept = {};

	list_for_each (vport, &graph->vports) {
		list_for_each (tag, &(*vport)->end.tags) {
			const char *normal = normal_key(arena, tag->key);
			struct tag_key *key =
				object_named(arena, &by_name, key_identity(tag->key), sizeof(*key));

			if (!key->label.uses)
				*list_push(arena, &all) = key;
			key->conventional = word_listed(CONVENTIONAL_KEYS, normal);
			key->names_role = word_listed(ROLE_KEYS, normal);
			key->names_scope = word_listed(SCOPE_KEYS, normal);
			count_spelling(arena, &spellings, &key->label, tag->key);
		}
	}
	list_sort(&all, compare_label_uses);
	list_for_each (item, &all) {
		struct tag_key *key = *item;
		const bool wanted =
			key->conventional || string_list_has(&graph->keys, key->label.text);
		const bool built_in = strncmp(key->label.text, "dfw-", 4) == 0;

		if (!wanted && (built_in || kept.nr >= MAX_TAG_KEYS))
			continue;
		*list_push(arena, &kept) = key;
		key->optional = 2 * key->label.uses < kept.items[0]->label.uses;
		collect_values(graph, key);
	}
	return kept;
}

static bool all_vports_have(const struct segmentation *graph, const char *key)
{
	list_for_each (vport, &graph->vports)
		if (!string_map_get(&(*vport)->end.tags, key))
			return false;
	return true;
}

struct string_list find_application_keys(const struct segmentation *graph)
{
	struct string_list keys = {}, scopes = {};
	struct arena *arena = graph->arena;

	list_for_each (key, &graph->all_keys) {
		const char *normal = normal_key(arena, *key);
		const bool is_scope = word_listed(SCOPE_KEYS, normal);
		/* A tag with one value groups nothing today, but the next VM may have another. */
		const bool is_implied =
			(is_scope || streq(normal, "app")) && all_vports_have(graph, *key);

		if (!is_implied && !string_list_has(&graph->keys, *key))
			continue;
		if (is_scope)
			*list_push(arena, &scopes) = *key;
		else if (!word_listed(ROLE_KEYS, normal))
			*list_push(arena, &keys) = *key;
	}
	if (!keys.nr)
		return keys;
	list_for_each (key, &scopes)
		*list_push(arena, &keys) = *key;
	return keys;
}

bool key_names_scope(const char *key)
{
	_cleanup_arena_ struct arena scratch = {};

	return word_listed(SCOPE_KEYS, normal_key(&scratch, key));
}

struct string_map tags_of_replicas(struct arena *arena, const struct policy_vport *vport)
{
	struct string_map tags = {};
	bool names_job = false;

	for (size_t i = 0; i < vport->nr_tags; i++) {
		const struct policy_tag *tag = &vport->tags[i];
		const char *normal = normal_key(arena, tag->key);
		const bool is_job = word_listed("app " ROLE_KEYS, normal);

		if (is_job || word_listed(SCOPE_KEYS, normal))
			*list_push(arena, &tags) = (struct string_entry){
				arena_strdup(arena, tag->key), arena_strdup(arena, tag->value)};
		if (is_job)
			names_job = true;
	}
	if (!names_job)
		tags.nr = 0;
	return tags;
}

struct tag_key *find_tag_key(struct arena *arena, const struct fleet_keys *keys, const char *text)
{
	list_for_each (key, keys)
		if (streq(key_identity((*key)->label.text), key_identity(text)))
			return *key;
	list_for_each (key, keys)
		if (streq(normal_key(arena, (*key)->label.text), normal_key(arena, text)))
			return *key;
	return NULL;
}

/* Whether `whole` has all characters of `part` in their order, as "staging" has those of "stg". */
static bool abbreviates(const char *part, const char *whole)
{
	for (; *part && *whole; whole++)
		if (tolower((unsigned char)*part) == tolower((unsigned char)*whole))
			part++;
	return !*part;
}

static bool resembles(const char *a, const char *b)
{
	const bool same_number = streq(a + strcspn(a, DIGITS), b + strcspn(b, DIGITS));
	size_t same = 0;

	while (a[same] && tolower((unsigned char)a[same]) == tolower((unsigned char)b[same]))
		same++;
	if (!same || !same_number)
		return false;
	if (abbreviates(a, b) || abbreviates(b, a))
		return true;
	/* One character is wrong, or two are swapped. */
	if (streq(a + same + 1, b + same + 1))
		return strlen(a) > 3;
	return a[same] == b[same + 1] && a[same + 1] == b[same] &&
	       streq(a + same + 2, b + same + 2);
}

void find_similar_values(const struct segmentation *graph, const struct tag_key *key)
{
	LIST_OF(struct tag_label *) values = {};
	struct hash_table seen = {};

	list_for_each (vport, &graph->vports) {
		struct tag_label *value = key->values[(*vport)->id];

		if (value && !hash_table_find_name(&seen, value->text))
			*list_push(graph->arena, &values) =
				hash_table_add_name(graph->arena, &seen, value->text, value);
	}
	list_sort(&values, compare_label_uses);
	list_for_each (value, &values) {
		for (size_t i = 0; i < MIN(values.nr, MAX_COMMON_VALUES) && !(*value)->similar;
		     i++) {
			const struct tag_label *common = values.items[i];
			const bool is_rare = common->uses >= 3 * (*value)->uses;

			if (common == *value)
				break;
			if (strcasecmp((*value)->text, common->text) == 0 ||
			    (is_rare && resembles((*value)->text, common->text)))
				(*value)->similar = common;
		}
	}
}

/* Computes Cohen's kappa of the values at both ends of the edges. An edge weighs less if it is one
 * of many, so that shared services do not dominate. */
bool key_confines_traffic(const struct segmentation *graph, const struct tag_key *key)
{
	static const struct tag_label absent = {.text = ""};
	_cleanup_arena_ struct arena scratch = {};
	struct hash_table shares = {};
	double total = 0, equal = 0, by_chance = 0;

	list_for_each (item, &graph->edges) {
		const struct traffic_edge *edge = *item;
		const struct tag_label *from = key->values[edge->from->id];
		const struct tag_label *to = key->values[edge->to->id];
		struct value_share {
			double as_source, as_destination;
		} *share;
		double weight;

		if (edge->kind != EDGE_ANSWERED || !edge->from->end.inside || !edge->to->end.inside)
			continue;
		if (!from && key->optional)
			from = &absent;
		if (!to && key->optional)
			to = &absent;
		if (!from || !to)
			continue;
		weight = 1.0 / MAX(edge->fan_in, edge->fan_out);
		total += weight;
		if (from == to)
			equal += weight;
		share = object_named(&scratch, &shares, from->text, sizeof(*share));
		share->as_source += weight;
		by_chance += weight * share->as_destination;
		share = object_named(&scratch, &shares, to->text, sizeof(*share));
		share->as_destination += weight;
		by_chance += weight * share->as_source;
	}
	if (shares.nr < 2)
		return false;
	by_chance /= total;
	return equal - by_chance > 0.45 * (total - by_chance);
}

/* ---- Names ----------------------------------------------------------------------------------- */

static char *last_word(char *name)
{
	char *word = name + strlen(name);

	while (word > name && !strchr(SEPARATORS, word[-1]))
		word--;
	return word;
}

/* Returns the start of the last run of digits, or the end of the name. */
static char *last_number(char *name)
{
	char *number = name + strlen(name);

	for (char *at = name; (at = strpbrk(at, DIGITS)); at += strspn(at, DIGITS))
		number = at;
	return number;
}

/* Whether the word is like "web12" or "12". */
static bool is_numbered(const char *word)
{
	const char *number = word + strspn(word, LETTERS);

	return *number && !number[strspn(number, DIGITS)];
}

const char *replicas_pattern(struct arena *arena, const char *name, const char *stem, bool narrow)
{
	char *pattern = arena_strdup(arena, name), *number = last_number(pattern);
	const size_t nr_digits = strspn(number, DIGITS);

	if (narrow) {
		memset(number, '?', nr_digits);
		return pattern;
	}
	if (strncasecmp(name, stem, strlen(stem)) == 0)
		return arena_printf(arena, "%.*s*", (int)strlen(stem), name);
	return arena_printf(arena, "%.*s*%s", (int)(number - pattern), name, number + nr_digits);
}

const char **find_name_stems(const struct segmentation *graph)
{
	struct arena *arena = graph->arena;
	const char **stems = arena_new(arena, const char *, graph->nodes.nr + 1);
	struct tag_key inner = {.values =
					arena_new(arena, struct tag_label *, graph->nodes.nr + 1)};
	struct hash_table last_words = {}, numbers = {};
	bool keeps_inner_number;

	list_for_each (node, &graph->nodes) {
		char *name = arena_lower(arena, (*node)->end.name);
		const char *number = last_number(name);
		size_t *uses = object_named(arena, &last_words, last_word(name), sizeof(*uses));

		if (!(*node)->end.gone)
			++*uses;
		if (!*number || number >= last_word(name))
			continue;
		number = arena_copy(arena, number, strspn(number, DIGITS));
		inner.values[(*node)->id] =
			object_named(arena, &numbers, number, sizeof(struct tag_label));
		inner.values[(*node)->id]->text = number;
	}
	/* A number inside a name may identify an application ("shop2-db") or a replica
	 * ("db2-prod"). Keep it only in the first case, where traffic stays among the vports with
	 * the same number. */
	keeps_inner_number = key_confines_traffic(graph, &inner);

	list_for_each (node, &graph->nodes) {
		char *name = arena_lower(arena, (*node)->end.name);
		char *word = last_word(name), *number = last_number(name);
		const char *rest = number + strspn(number, DIGITS);
		const size_t *uses = hash_table_find_name(&last_words, word);

		if (is_numbered(word))
			*number = '\0';
		else if (*uses <= 1 || strlen(word) == 1)
			*word = '\0';
		else if (!keeps_inner_number)
			memmove(number, rest, strlen(rest) + 1);
		for (size_t n = strlen(name); n && strchr(SEPARATORS, name[n - 1]); n--)
			name[n - 1] = '\0';
		stems[(*node)->id] = name;
	}
	return stems;
}
