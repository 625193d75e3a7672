// SPDX-License-Identifier: GPL-2.0
/* Makes the address sets of the rules that have `same` or `different`. */
#include <errno.h>

#include "policy/compile/peer_sets.h"
#include "common/base/util.h"
#include "policy/compile/comparison.h"
#include "policy/language/text_write.h"
#include "policy/tag_values.h"

#define STEPS_PER_VALUE 8  /* the cost of finding or comparing a value, in steps of the compiler */
#define FEW_PARTS	32 /* with so many at most, a list names those that it matches */

/* Some peers, and their address set. */
struct peers {
	struct set_list vports; /* valid only while compiling */
	bool has_set;		/* not until a rule list needs it */
	uint32_t set;
};

/* The peers that have the same values. */
struct peer_part {
	const char *text; /* from comparison_text() */
	struct compared_values values;
	size_t nr_values; /* more than the number of tags if one has several */
	struct peers peers;
	struct peer_parts *siblings; /* the list that has it: of regular or of irregular parts */
	bool is_missed;		     /* an earlier rule list matches it, but lacks its set */
};

struct peer_parts {
	LIST_OF(struct peer_part *);
	struct peers peers; /* the union of the parts */
};

/* The values of a rule list. */
struct local_values {
	struct compared_values values;
	bool has_union; /* it has the set of all regular parts with its values for `same` */
};

struct peer_partition {
	const struct rule *rule; /* one of those that share it */
	const struct operand_list *operands;
	LIST_OF(struct local_values) locals; /* of the rule lists that use it */
	bool has_irregular_local;
	/* Regular lists exclude their own part from a union. No two peers share an address. */
	bool excludes;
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
	part->siblings = index;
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
		*list_push(scratch, &part->peers.vports) = (uint32_t)i;
		*list_push(scratch, &part->siblings->peers.vports) = (uint32_t)i;
	}
}

bool peer_sets_are_vports(const struct compiler *compiler, const struct operand_list *list)
{
	list_for_each (operand, list)
		if (operand->negated || operand_has_exceptions(operand) ||
		    operand_has_addresses(compiler, operand))
			return false;
	return true;
}

/* Whether another vport may have one of its addresses too. */
static bool may_share_addresses(const struct policy_vport *vport)
{
	return vport->nr_prefixes || vport_space(vport, 0) == DFW_SPACE_ALL;
}

/* Whether the partition's lists can exclude their own part, and should. An address that is also in
 * a matching part, or whose owner is uncertain, must not be excluded. */
static bool should_exclude(struct compiler *compiler, const struct peer_partition *partition)
{
	const size_t few = compiler->policy->options.row_form == ROWS_BY_PART ? 0 : FEW_PARTS;
	const uint64_t *selected;

	if (partition->rule->different.nr == 0 || partition->all.nr <= few ||
	    compiler->policy->options.row_form == ROWS_BY_CLASS ||
	    !peer_sets_are_vports(compiler, partition->operands))
		return false;
	selected = vport_bitmap_of_list(&compiler->vport_index, partition->operands);
	meter_add(&compiler->meter, QUOTA_COMPILE_STEPS, compiler->nr_vports);
	for (size_t i = 0; i < compiler->nr_vports; i++) {
		const struct policy_vport *vport = &compiler->vports[i];

		if (may_share_addresses(vport) && (vport->ambiguous || bitmap_test(selected, i)))
			return false;
	}
	return true;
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
		fill_partition(compiler, partition);
		partition->excludes = should_exclude(compiler, partition);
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
		list_for_each (part, &(*partition)->all) {
			(*part)->peers.vports = (struct set_list){};
			(*part)->siblings->peers.vports = (struct set_list){};
		}
		(*partition)->matching_by_text = (struct hash_table){};
		(*partition)->is_filled = false;
	}
}

/* ---- Sets ------------------------------------------------------------------------------------ */

static uint32_t set_of_peers(struct compiler *compiler, struct peers *peers)
{
	const struct address_set set = {.peers = &peers->vports, .remote = true};
	const uintptr_t key[] = {0, (uintptr_t)peers};

	if (!peers->has_set)
		peers->set = compile_keyed_set(compiler, key, sizeof(key), &set);
	peers->has_set = true;
	return peers->set;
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
			*list_push(&compiler->scratch, sets) =
				set_of_peers(compiler, &(*part)->peers);
	}
}

/* Finds or creates the part with a list's own values. The first peer with these then needs no
 * compile, unless an earlier list matches it. */
static struct peer_part *own_part(struct compiler *compiler, struct peer_partition *partition,
				  const struct compared_values *own, const char *text)
{
	const size_t nr_before = partition->all.nr;
	struct peer_part *part = part_of_values(compiler, partition, own, text);

	if (partition->all.nr > nr_before)
		part->is_missed = partition->has_irregular_local;
	return part;
}

/* Builds the condition of a list that has one value of each tag. */
static void match_regular(struct compiler *compiler, struct peer_partition *partition,
			  const struct compared_values *own, const char *text,
			  struct address_match *match)
{
	struct peer_parts *siblings = regular_parts(compiler, partition, own);
	struct arena *scratch = &compiler->scratch;

	if (partition->excludes) {
		struct peer_part *part = own_part(compiler, partition, own, text);

		*list_push(scratch, &match->in) = set_of_peers(compiler, &siblings->peers);
		*list_push(scratch, &match->out) = set_of_peers(compiler, &part->peers);
	} else {
		if (!partition->rule->different.nr && !compiler->measures &&
		    !compiler->policy->options.fixed)
			own_part(compiler, partition, own, text);
		add_matching_parts(compiler, partition, siblings, own, &match->in);
	}
	add_matching_parts(compiler, partition, &partition->irregular, own, &match->in);
}

struct address_match peer_sets_matching(struct compiler *compiler, struct peer_partition *partition,
					const struct policy_vport *local)
{
	const struct rule *rule = partition->rule;
	const struct compared_values own = comparison_values(rule, local);
	const bool is_regular = count_values(rule, &own) == rule_nr_compared(rule);
	struct arena *scratch = &compiler->scratch;
	const char *text = comparison_text(scratch, &own, rule_nr_compared(rule));
	struct address_match *match = hash_table_find_name(&partition->matching_by_text, text);

	meter_add(&compiler->meter, QUOTA_TABLE_BYTES, strlen(text));
	if (match)
		return *match;
	match = arena_new(scratch, struct address_match, 1);
	if (is_regular) {
		match_regular(compiler, partition, &own, text, match);
	} else {
		/* With a missing value, only a denial matches anything. */
		partition->has_irregular_local |= own.is_complete || rule_denies(rule);
		add_matching_parts(compiler, partition, &partition->all, &own, &match->in);
	}
	meter_add(&compiler->meter, QUOTA_TABLE_BYTES,
		  sizeof(own) + match->in.nr * sizeof(*match->in.items));
	*list_push(&compiler->arena, &partition->locals) = (struct local_values){
		copy_values(&compiler->arena, rule, own), is_regular && partition->excludes};
	hash_table_add_name(scratch, &partition->matching_by_text, text, match);
	return *match;
}

/* ---- Changes in place ------------------------------------------------------------------------ */

/* Whether a list needs the set of the part with these values, and not only that of a union. */
static bool matches_some_list(const struct peer_partition *partition,
			      const struct compared_values *values, bool is_regular)
{
	list_for_each (own, &partition->locals)
		if (!(own->has_union && is_regular) &&
		    comparison_holds(partition->rule, &own->values, values))
			return true;
	return false;
}

static int add_sets_of_peer(struct compiler *compiler, const struct peer_partition *partition,
			    const struct policy_vport *vport, struct set_list *sets)
{
	const struct rule *rule = partition->rule;
	const struct compared_values values = comparison_peer_values(rule, vport);
	const bool is_regular = count_values(rule, &values) == rule_nr_compared(rule);
	struct arena *scratch = &compiler->scratch;
	const struct peer_part *part =
		hash_table_find_name(&partition->part_by_text,
				     comparison_text(scratch, &values, rule_nr_compared(rule)));
	const struct peer_parts *siblings;

	if (part && part->peers.has_set && !part->is_missed)
		*list_push(scratch, sets) = part->peers.set;
	else if ((part && part->is_missed) || matches_some_list(partition, &values, is_regular))
		return -ENOTSUP;
	if (!is_regular)
		return 0;
	siblings = hash_table_find_name(&partition->regular,
					comparison_text(scratch, &values, rule->same.nr));
	if (siblings && siblings->peers.has_set)
		*list_push(scratch, sets) = siblings->peers.set;
	return 0;
}

int peer_sets_of_vport(struct compiler *compiler, const struct vport_query *query,
		       struct set_list *sets)
{
	const struct policy_vport *vport = query->vport;

	list_for_each (partition, &compiler->partitions) {
		if (!vport->ambiguous && !vport_meant_by_list(query, (*partition)->operands))
			continue;
		if ((*partition)->excludes && may_share_addresses(vport))
			return -ENOTSUP;
		if (!vport->ambiguous && add_sets_of_peer(compiler, *partition, vport, sets) < 0)
			return -ENOTSUP;
	}
	return 0;
}
