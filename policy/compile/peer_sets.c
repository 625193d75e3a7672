// SPDX-License-Identifier: GPL-2.0
/* Makes the address sets of the rules that have `same` or `different`. */
#include <errno.h>

#include "policy/compile/peer_sets.h"
#include "common/base/util.h"
#include "policy/compile/comparison.h"
#include "policy/language/text_write.h"
#include "policy/tag_values.h"

#define STEPS_PER_VALUE 8 /* the cost of finding or comparing a value, in steps of the compiler */

/* The peers that have the same values. */
struct peer_part {
	const char *text; /* from comparison_text() */
	struct compared_values values;
	size_t nr_values;	/* more than the number of tags if one has several */
	struct set_list vports; /* valid only while compiling */
	uint32_t *set;		/* NULL until a rule list needs it */
};

struct peer_parts {
	LIST_OF(struct peer_part *);
};

struct peer_partition {
	const struct rule *rule; /* one of those that share it */
	const struct operand_list *operands;
	LIST_OF(struct compared_values) locals; /* the values of the rule lists that use it */
	bool has_irregular_local;
	struct peer_parts all;
	struct hash_table part_by_text;
	/* the parts with one value of each tag, by the text of their values for `same` */
	struct hash_table regular;
	struct peer_parts irregular; /* those with a missing value, or with several of one tag */

	/* The rest is valid only while compiling. */
	bool is_filled;			    /* the parts have their vports */
	struct hash_table matching_by_text; /* the results of peer_sets_matching() */
};

/* ---- Rule lists ------------------------------------------------------------------------------ */

static bool list_compares(struct compiler *compiler, const uint32_t *entries, size_t nr,
			  const char *key)
{
	for (size_t i = 0; i < nr; i++)
		if (rule_compares_key(compiler->rules[entries[i] >> ENTRY_SHIFT], key))
			return true;
	return false;
}

/* Appends the text with its NUL, padded to whole words. */
static void append_words(struct arena *arena, struct set_list *key, const char *text)
{
	const size_t first = key->nr, length = strlen(text);

	for (size_t i = 0; i <= length / sizeof(*key->items); i++)
		*list_push(arena, key) = 0;
	memcpy(&key->items[first], text, length);
}

void peer_sets_extend_key(struct compiler *compiler, struct set_list *key, size_t nr,
			  const struct policy_vport *vport)
{
	if (!compiler->compares)
		return;
	for (size_t i = 0; i < vport->nr_tags; i++) {
		const struct policy_tag *tag = &vport->tags[i];

		if (!hash_table_find_name(&compiler->compared_keys, tag->key) ||
		    !list_compares(compiler, key->items, nr, tag->key))
			continue;
		append_words(&compiler->scratch, key, tag->key);
		append_words(&compiler->scratch, key, tag->value);
	}
	*list_push(&compiler->scratch, key) = (uint32_t)nr; /* or a tag could pass for entries */
}

/* ---- Partitions ------------------------------------------------------------------------------ */

/* Returns 0 if a value is missing. */
static size_t count_values(const struct rule *rule, const struct compared_values *values)
{
	size_t nr = rule_nr_compared(rule);

	if (!values->is_complete)
		return 0;
	for (size_t i = 0; i < rule_nr_compared(rule); i++)
		for (const char *at = values->of[i]; *at; at++)
			if (*at == TAG_VALUE_SEPARATOR[0])
				nr++;
	return nr;
}

/* Returns the regular parts that have these values for `same`. */
static struct peer_parts *regular_parts(struct compiler *compiler, struct peer_partition *partition,
					const struct compared_values *values)
{
	const char *text = comparison_text(&compiler->scratch, values, partition->rule->same.nr);
	struct peer_parts *parts = hash_table_find_name(&partition->regular, text);
	struct arena *arena = &compiler->arena;

	if (parts)
		return parts;
	return hash_table_add_name(arena, &partition->regular, arena_strdup(arena, text),
				   arena_new(arena, struct peer_parts, 1));
}

/* Copies the values, since the vports do not outlive the compile. */
static struct compared_values copy_values(struct arena *arena, const struct rule *rule,
					  struct compared_values values)
{
	for (size_t i = 0; values.is_complete && i < rule_nr_compared(rule); i++)
		values.of[i] = arena_strdup(arena, values.of[i]);
	return values;
}

/* Finds or creates the part with these values, whose text is `text`. */
static struct peer_part *part_of_values(struct compiler *compiler, struct peer_partition *partition,
					const struct compared_values *values, const char *text)
{
	struct peer_part *part = hash_table_find_name(&partition->part_by_text, text);
	struct peer_parts *index = &partition->irregular;
	struct arena *arena = &compiler->arena;

	if (part)
		return part;
	meter_add(&compiler->meter, QUOTA_TABLE_BYTES, sizeof(*part));
	part = arena_new(arena, struct peer_part, 1);
	*part = (struct peer_part){arena_strdup(arena, text),
				   copy_values(arena, partition->rule, *values),
				   .nr_values = count_values(partition->rule, values)};
	if (part->nr_values == rule_nr_compared(partition->rule))
		index = regular_parts(compiler, partition, values);
	*list_push(arena, index) = part;
	*list_push(arena, &partition->all) = part;
	return hash_table_add_name(arena, &partition->part_by_text, part->text, part);
}

static void fill_partition(struct compiler *compiler, struct peer_partition *partition)
{
	const struct rule *rule = partition->rule;
	const uint64_t *selected =
		vport_bitmap_of_list(&compiler->vport_index, partition->operands);
	const size_t nr = compiler->nr_vports, nr_keys = rule_nr_compared(rule);
	struct arena *scratch = &compiler->scratch;
	const uint64_t *visible = selected;

	partition->is_filled = true;
	if (tier_is_delegated(rule->tier))
		visible = vport_bitmap_of_tier(&compiler->vport_index, rule->tier);
	for (size_t i = 0; (i = next_set_bit(selected, i, nr)) < nr; i++) {
		struct compared_values values = {};
		struct peer_part *part;
		const char *text;

		if (bitmap_test(visible, i))
			values = comparison_values(rule, &compiler->vports[i]);
		meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, STEPS_PER_VALUE * nr_keys);
		if (compiler->vports[i].ambiguous || (!values.is_complete && !rule_denies(rule)))
			continue;
		text = comparison_text(scratch, &values, nr_keys);
		meter_add(&compiler->meter, QUOTA_TABLE_BYTES, strlen(text) + sizeof(uint32_t));
		part = part_of_values(compiler, partition, &values, text);
		*list_push(scratch, &part->vports) = (uint32_t)i;
	}
}

struct peer_partition *peer_sets_partition(struct compiler *compiler, const struct rule *rule,
					   enum rule_end end)
{
	const struct rule essence = {.action = rule->action,
				     .from = *operands_of(rule, end),
				     .same = rule->same,
				     .different = rule->different};
	struct arena *scratch = &compiler->scratch, *arena = &compiler->arena;
	const char *key = model_rule_text(scratch, &essence);
	struct peer_partition *partition;

	if (tier_is_delegated(rule->tier))
		key = arena_printf(scratch, "%s: %s", rule->tier->name, key);
	partition = hash_table_find_name(&compiler->partition_by_key, key);
	if (!partition) {
		partition = arena_new(arena, struct peer_partition, 1);
		partition->rule = rule;
		partition->operands = operands_of(rule, end);
		*list_push(arena, &compiler->partitions) = partition;
		hash_table_add_name(arena, &compiler->partition_by_key, arena_strdup(arena, key),
				    partition);
	}
	if (!partition->is_filled)
		fill_partition(compiler, partition);
	return partition;
}

void peer_sets_release_vports(struct compiler *compiler)
{
	list_for_each (partition, &compiler->partitions) {
		if (!(*partition)->is_filled)
			continue;
		list_for_each (part, &(*partition)->all)
			(*part)->vports = (struct set_list){};
		(*partition)->matching_by_text = (struct hash_table){};
		(*partition)->is_filled = false;
	}
}

/* ---- Sets ------------------------------------------------------------------------------------ */

static uint32_t set_of_part(struct compiler *compiler, struct peer_part *part)
{
	const struct address_set set = {.peers = &part->vports, .remote = true};
	const uintptr_t key[] = {0, (uintptr_t)part};
	struct arena *arena = &compiler->arena;

	if (part->set)
		return *part->set;
	part->set = arena_new(arena, uint32_t, 1);
	*part->set = compile_keyed_set(compiler, key, sizeof(key), &set);
	return *part->set;
}

static void add_matching_parts(struct compiler *compiler, struct peer_partition *partition,
			       const struct peer_parts *parts, const struct compared_values *own,
			       struct set_list *sets)
{
	const size_t nr_own = count_values(partition->rule, own);

	list_for_each (part, parts) {
		meter_add(&compiler->meter, QUOTA_COMPILE_STEPS,
			  STEPS_PER_VALUE * (1 + nr_own * (*part)->nr_values));
		if (comparison_holds(partition->rule, own, &(*part)->values))
			*list_push(&compiler->scratch, sets) = set_of_part(compiler, *part);
	}
}

struct set_list peer_sets_matching(struct compiler *compiler, struct peer_partition *partition,
				   const struct policy_vport *local)
{
	const struct rule *rule = partition->rule;
	const struct compared_values own = comparison_values(rule, local);
	struct arena *scratch = &compiler->scratch;
	const char *text = comparison_text(scratch, &own, rule_nr_compared(rule));
	struct set_list *sets = hash_table_find_name(&partition->matching_by_text, text);

	meter_add(&compiler->meter, QUOTA_TABLE_BYTES, strlen(text));
	if (sets)
		return *sets;
	sets = arena_new(scratch, struct set_list, 1);
	if (count_values(rule, &own) == rule_nr_compared(rule)) {
		/* The first peer with these values then needs no compile. No earlier list may match
		 * the new part, since it would lack its set. */
		if (!rule->different.nr && !partition->has_irregular_local && !compiler->measures &&
		    !compiler->policy->options.fixed)
			part_of_values(compiler, partition, &own, text);
		add_matching_parts(compiler, partition, regular_parts(compiler, partition, &own),
				   &own, sets);
		add_matching_parts(compiler, partition, &partition->irregular, &own, sets);
	} else {
		/* With a missing value, only a denial matches anything. */
		partition->has_irregular_local |= own.is_complete || rule_denies(rule);
		add_matching_parts(compiler, partition, &partition->all, &own, sets);
	}
	meter_add(&compiler->meter, QUOTA_TABLE_BYTES,
		  sizeof(own) + sets->nr * sizeof(*sets->items));
	*list_push(&compiler->arena, &partition->locals) = copy_values(&compiler->arena, rule, own);
	hash_table_add_name(scratch, &partition->matching_by_text, text, sets);
	return *sets;
}

/* ---- Changes in place ------------------------------------------------------------------------ */

static bool matches_some_list(const struct peer_partition *partition,
			      const struct compared_values *values)
{
	list_for_each (own, &partition->locals)
		if (comparison_holds(partition->rule, own, values))
			return true;
	return false;
}

int peer_sets_of_vport(struct compiler *compiler, const struct vport_query *query,
		       struct set_list *sets)
{
	struct arena *scratch = &compiler->scratch;

	list_for_each (partition, &compiler->partitions) {
		const struct rule *rule = (*partition)->rule;
		struct compared_values values;
		const struct peer_part *part;

		if (query->vport->ambiguous || !vport_meant_by_list(query, (*partition)->operands))
			continue;
		values = comparison_peer_values(rule, query->vport);
		part = hash_table_find_name(
			&(*partition)->part_by_text,
			comparison_text(scratch, &values, rule_nr_compared(rule)));
		if (part && part->set)
			*list_push(scratch, sets) = *part->set;
		else if (matches_some_list(*partition, &values))
			return -ENOTSUP;
	}
	return 0;
}
