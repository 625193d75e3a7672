// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "policy/compile/compile.h"
#include "diff.h"
#include "diff_walk.h"
#include "util.h"

/* The budget of steps for the walk over all rule sets: a few seconds. */
#define MAX_WORK 2000000000UL

/* The vports that have the same two rule sets, and the same kind of local addresses. */
struct pair {
	struct {
		size_t rulesets[2];
		size_t any_address; /* 1: every local address counts as their own */
	} key;
	enum dfw_direction direction;
	struct {
		uint32_t *items; /* index in compiled.vports */
		size_t nr;
		size_t capacity;
	} vports;
};

struct differ {
	const struct compiled *compiled[2];
	const struct policy_vport *vports;
	struct policy_diff *out;
	struct regions regions;
	struct own_regions *own; /* by index in compiled.vports */
	struct arena arena;
	struct hash_table pair_by_rulesets;
	struct {
		struct pair **items;
		size_t nr;
		size_t capacity;
	} pairs;
	struct hash_table change_by_text;
	size_t work;
	size_t named_left; /* so many names at addresses may still be listed */
};

/* ---- Sets in words --------------------------------------------------------------------------- */

/* Lists those of the regions whose rows are in the set. *whole: all of them are. */
static int list_regions(struct differ *differ, const struct region *regions, size_t nr,
			const struct box_dimension *dimension, const bool *rows,
			struct diff_prefixes *prefixes, bool *whole)
{
	_cleanup_free_ bool *in = calloc(nr + 1, sizeof(*in));
	size_t families = 0; /* names come last, and count as a part of `any` */

	if (!in)
		return -ENOMEM;
	*whole = true;
	for (size_t i = 0; i < nr; i++) {
		const struct region *region = &regions[i];
		bool around = region->fqdn ? families == 2
					   : region->around != REGION_NONE && in[region->around];
		uint32_t row = dimension->row_of[region->class];
		struct diff_prefix *prefix;

		/* A region that no packet can be in is not listed. */
		in[i] = region->size && row != REGION_NONE ? rows[row] : around;
		*whole &= in[i] || !region->size;
		families += in[i] && region->around == REGION_NONE &&
			    region->bits <= DFW_V4_PREFIX_BITS && !region->fqdn;
		if (in[i] == around)
			continue;
		prefix = list_push(&differ->out->arena, prefixes);
		if (!prefix)
			return -ENOMEM;
		*prefix = (struct diff_prefix){.address = region->address,
					       .bits = region->bits,
					       .out = !in[i],
					       .fqdn = region->fqdn};
	}
	return 0;
}

/* Lists the names of a class at the addresses of another. */
static int list_named(struct differ *differ, const struct joint_class *named,
		      struct diff_prefixes *prefixes)
{
	const struct region *regions = differ->regions.addresses.items;
	const struct region *end = regions + differ->regions.addresses.nr;

	for (const struct region *name = regions; name < end; name++)
		for (const struct region *at = regions;
		     name->class == named->name_alone && !at->fqdn; at++) {
			struct diff_prefix *prefix;

			if (at->class != named->address_alone || !at->size)
				continue;
			if (differ->named_left == 0) {
				differ->out->cut = true;
				return 0;
			}
			differ->named_left--;
			prefix = list_push(&differ->out->arena, prefixes);
			if (!prefix)
				return -ENOMEM;
			*prefix = (struct diff_prefix){at->address, at->bits, false, name->fqdn,
						       true};
		}
	return 0;
}

static int list_prefixes(struct differ *differ, const struct box_dimension *dimension,
			 const struct row_set *set, struct diff_prefixes *prefixes)
{
	_cleanup_free_ bool *rows = calloc(dimension->nr_rows + 1, sizeof(*rows));
	const struct joint_classes *classes = &differ->regions.address_classes;
	bool whole, any;
	int r;

	prefixes->all = row_set_all(set);
	if (prefixes->all)
		return 0;
	if (!rows)
		return -ENOMEM;
	row_set_spread(set, dimension->nr_rows, rows);
	r = list_regions(differ, differ->regions.addresses.items, differ->regions.addresses.nr,
			 dimension, rows, prefixes, &whole);
	any = prefixes->nr && !prefixes->items[0].bits;
	/* A name at an address is listed if neither the name nor the address is. */
	for (size_t i = differ->regions.first_named; i < classes->nr && r == 0; i++) {
		const struct joint_class *named = &classes->items[i];

		if (named->address_alone != REGION_NONE && dimension->row_of[i] != REGION_NONE &&
		    rows[dimension->row_of[i]] && !rows[dimension->row_of[named->address_alone]] &&
		    (any || !rows[dimension->row_of[named->name_alone]]))
			r = list_named(differ, named, prefixes);
	}
	return r;
}

/* Adds the values of a protocol, from `low` to `high`, whose rows are in the set. */
static int list_ranges(struct differ *differ, const struct box_dimension *dimension,
		       const struct row_set *set, uint32_t low, uint32_t high,
		       struct diff_ranges *ranges)
{
	_cleanup_free_ bool *rows = calloc(dimension->nr_rows + 1, sizeof(*rows));

	if (!rows)
		return -ENOMEM;
	row_set_spread(set, dimension->nr_rows, rows);
	for (size_t i = 0; i < differ->regions.values.nr; i++) {
		const struct value_region *region = &differ->regions.values.items[i];
		struct diff_range *last = ranges->nr ? &ranges->items[ranges->nr - 1] : NULL;

		if (region->low < low || region->high > high ||
		    !rows[dimension->row_of[region->class]])
			continue;
		if (last && last->high + 1 == region->low && region->low != low) {
			last->high = region->high;
			continue;
		}
		last = list_push(&differ->out->arena, ranges);
		if (!last)
			return -ENOMEM;
		*last = (struct diff_range){region->low, region->high};
	}
	return 0;
}

static int list_box_services(struct differ *differ, const struct boxes *boxes,
			     const struct diff_box *box, struct diff_change *change)
{
	const struct value_protocol *source = &value_protocols[box->protocol];
	bool all = true;
	int r = 0;

	for (size_t i = 0; i < BOX_PROTOCOLS && r == 0; i++) {
		const struct row_set *set = box->services[i];
		size_t last = i == BOX_PORTLESS ? VALUE_PROTOCOLS - 1 : i;

		all &= set && row_set_all(set);
		for (size_t j = i; set && j <= last && r == 0; j++)
			r = list_ranges(differ, &boxes->services[i], set, value_protocols[j].low,
					value_protocols[j].high, &change->services);
	}
	change->services.all = all;
	change->sources.all = row_set_all(box->sources);
	if (r == 0 && !change->sources.all)
		r = list_ranges(differ, &boxes->sources[box->protocol], box->sources,
				source->source_low, source->source_low + 65535, &change->sources);
	change->fields.all = !box->fields || row_set_all(box->fields);
	if (r == 0 && !change->fields.all)
		r = list_ranges(differ, &boxes->fields, box->fields, DFW_L4_FIELDS,
				DFW_L4_VALUES - 1, &change->fields);
	return r;
}

/* ---- Changes --------------------------------------------------------------------------------- */

static int add_vport(struct differ *differ, struct diff_change *change, uint32_t index)
{
	uint32_t *slot = list_push(&differ->out->arena, &change->vports);

	if (!slot)
		return -ENOMEM;
	*slot = (uint32_t)differ->compiled[0]->vports[index].vport;
	return 0;
}

/* Counts the local addresses in `rows`. The count saturates at 2^128 - 1. */
static unsigned __int128 count_addresses(const struct differ *differ,
					 const struct box_dimension *local, const bool *rows)
{
	const struct joint_classes *classes = &differ->regions.address_classes;
	unsigned __int128 nr = 0;

	for (size_t class = 0; class < classes->nr; class ++)
		if (local->row_of[class] != REGION_NONE && rows[local->row_of[class]] &&
		    __builtin_add_overflow(nr, classes->items[class].size, &nr))
			return ~(unsigned __int128)0;
	return nr;
}

static unsigned __int128 count_own(const struct own_regions *own, const struct box_dimension *local,
				   const bool *rows)
{
	unsigned __int128 nr = 0;

	for (size_t i = 0; i < own->nr; i++)
		if (own->items[i].size && rows[local->row_of[own->items[i].class]])
			nr += own->items[i].size;
	return nr;
}

/* Stores a change. Changes that differ only in their vports are merged. */
static int keep_change(struct differ *differ, const struct diff_change *change)
{
	struct diff_change *known, *new, **slot;
	char *text = NULL;
	size_t bytes;
	FILE *out;
	int r = 0;

	if (!change->vports.nr)
		return 0;
	out = open_memstream(&text, &bytes);
	if (!out)
		return -ENOMEM;
	fprintf(out, "%s %d %d %u %u ", change->when, change->direction, change->own,
		change->before->id, change->after->id);
	diff_prefixes_write(&change->local, NULL, out);
	fputc(' ', out);
	diff_prefixes_write(&change->remote, NULL, out);
	fputc(' ', out);
	diff_ranges_write(&change->services, NULL, out);
	fputc(' ', out);
	diff_ranges_write(&change->sources, NULL, out);
	for (size_t i = 0; i < change->fields.nr; i++)
		fprintf(out, " %u-%u", change->fields.items[i].low, change->fields.items[i].high);
	if (fclose(out) != 0) {
		free(text);
		return -ENOMEM;
	}
	known = table_find(&differ->change_by_text, text, bytes);
	if (known) {
		for (size_t i = 0; i < change->vports.nr && r == 0; i++) {
			uint32_t *vport = list_push(&differ->out->arena, &known->vports);

			r = vport ? 0 : -ENOMEM;
			if (vport)
				*vport = change->vports.items[i];
		}
	} else {
		char *key = arena_copy(&differ->arena, text, bytes);

		new = arena_alloc(&differ->out->arena, sizeof(*new));
		slot = list_push(&differ->out->arena, &differ->out->changes);
		if (!key || !new || !slot ||
		    !table_add(&differ->arena, &differ->change_by_text, key, bytes, new)) {
			r = -ENOMEM;
		} else {
			*new = *change;
			*slot = new;
		}
	}
	free(text);
	return r;
}

/* Assigns the box to the vports whose local addresses it holds. A vport with only some of its own
 * addresses in the box gets a separate change. */
static int share_out(struct differ *differ, const struct boxes *boxes, const struct pair *pair,
		     const struct diff_box *box, struct diff_change *change)
{
	_cleanup_free_ bool *rows = calloc(boxes->local.nr_rows + 1, sizeof(*rows));
	struct diff_change part = *change;
	unsigned __int128 addresses;
	int r = 0;

	if (!rows)
		return -ENOMEM;
	row_set_spread(box->local, boxes->local.nr_rows, rows);
	addresses = count_addresses(differ, &boxes->local, rows);
	for (size_t i = 0; i < pair->vports.nr && r == 0; i++) {
		const struct own_regions *own = &differ->own[pair->vports.items[i]];
		struct diff_prefixes some = {};
		bool whole = true;

		if (!change->own) {
			if (addresses > count_own(own, &boxes->local, rows))
				r = add_vport(differ, change, pair->vports.items[i]);
			continue;
		}
		if (!pair->key.any_address)
			r = list_regions(differ, own->items, own->nr, &boxes->local, rows, &some,
					 &whole);
		if (r == 0 && whole) {
			r = add_vport(differ, change, pair->vports.items[i]);
		} else if (r == 0 && some.nr) {
			part.local = some;
			part.vports.nr = part.vports.capacity = 0;
			part.vports.items = NULL;
			r = add_vport(differ, &part, pair->vports.items[i]);
			if (r == 0)
				r = keep_change(differ, &part);
		}
	}
	return r < 0 ? r : keep_change(differ, change);
}

/* Returns NULL without memory. */
static const char *describe_time(struct differ *differ, const struct row_set *set)
{
	const struct timeline *timeline = &differ->regions.timeline;
	uint64_t rows[TIMELINE_MAX_WORDS] = {};

	if (!set || row_set_all(set))
		return "";
	if (set->inverted)
		timeline_rows(timeline, 0, 0, rows);
	for (uint32_t i = 0; i < set->nr; i++)
		rows[set->rows[i] / 64] ^= 1ULL << set->rows[i] % 64;
	return timeline_text(timeline, rows, &differ->work, &differ->out->arena);
}

static int add_change(struct differ *differ, const struct boxes *boxes, const struct pair *pair,
		      const struct diff_box *box, bool own)
{
	struct diff_change change = {
		.direction = pair->direction,
		.own = own,
		.before = boxes_rule(boxes, box->rules[0]),
		.after = boxes_rule(boxes, box->rules[1]),
		.when = describe_time(differ, box->time),
	};
	int r = change.when ? list_prefixes(differ, &boxes->remote, box->remote, &change.remote)
			    : -ENOMEM;

	change.local.all = true;
	if (r == 0 && (pair->key.any_address || !own))
		r = list_prefixes(differ, &boxes->local, box->local, &change.local);
	if (r == 0)
		r = list_box_services(differ, boxes, box, &change);
	return r < 0 ? r : share_out(differ, boxes, pair, box, &change);
}

/* ---- Pairs of rule sets ---------------------------------------------------------------------- */

static int compare_locals(struct differ *differ, const struct pair *pair,
			  const struct box_locals *locals)
{
	struct diff_boxes found = {};
	struct boxes boxes;
	int r = boxes_init(&boxes, &differ->regions,
			   &differ->compiled[0]->rulesets[pair->key.rulesets[0]],
			   &differ->compiled[1]->rulesets[pair->key.rulesets[1]], locals);

	if (r == 0)
		r = diff_walk(&boxes, &differ->work, &found);
	for (size_t i = 0; i < found.boxes.nr && r == 0; i++)
		r = add_change(differ, &boxes, pair, found.boxes.items[i], locals->own);
	differ->out->cut |= found.cut || differ->regions.timeline.cut;
	diff_boxes_free(&found);
	boxes_free(&boxes);
	return r;
}

static int compare_pair(struct differ *differ, const struct pair *pair)
{
	const struct joint_classes *classes = &differ->regions.address_classes;
	_cleanup_free_ bool *wanted = calloc(classes->nr + 1, sizeof(*wanted));
	int r = 0;

	if (!wanted)
		return -ENOMEM;
	if (!pair->key.any_address) {
		for (size_t i = 0; i < pair->vports.nr; i++) {
			const struct own_regions *own = &differ->own[pair->vports.items[i]];

			for (size_t j = 0; j < own->nr; j++)
				wanted[own->items[j].class] |= own->items[j].size != 0;
		}
		r = compare_locals(differ, pair, &(struct box_locals){wanted, true});
		/* SpoofGuard lets no packet with another source address out. */
		if (r < 0 || pair->direction == DFW_OUT)
			return r;
	}
	for (size_t i = 0; i < classes->nr; i++)
		wanted[i] = classes->items[i].size != 0;
	return compare_locals(differ, pair, &(struct box_locals){wanted, pair->key.any_address});
}

static int find_own(struct differ *differ)
{
	const struct compiled *compiled = differ->compiled[0];
	int r = 0;

	differ->own = arena_alloc(&differ->arena, (compiled->nr_vports + 1) * sizeof(*differ->own));
	if (!differ->own)
		return -ENOMEM;
	for (size_t i = 0; i < compiled->nr_vports && r == 0; i++)
		r = regions_own(&differ->regions, &differ->vports[compiled->vports[i].vport],
				&differ->arena, &differ->own[i]);
	return r;
}

static int find_pairs(struct differ *differ)
{
	int r = 0;

	for (uint32_t i = 0; i < differ->compiled[0]->nr_vports; i++)
		for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
			struct pair *new = arena_alloc(&differ->arena, sizeof(*new)), **slot, *pair;
			uint32_t *vport;

			if (!new)
				return -ENOMEM;
			new->key.any_address = true;
			for (size_t j = 0; j < 2; j++) {
				const struct compiled_vport *of = &differ->compiled[j]->vports[i];

				new->key.rulesets[j] = of->ruleset[direction];
				new->key.any_address &=
					owns_every_address(&differ->vports[of->vport], of,
							   (enum dfw_direction)direction);
			}
			pair = table_add(&differ->arena, &differ->pair_by_rulesets, &new->key,
					 sizeof(new->key), new);
			if (pair == new) {
				slot = list_push(&differ->arena, &differ->pairs);
				if (!slot)
					return -ENOMEM;
				*slot = new;
				new->direction = (enum dfw_direction)direction;
			}
			vport = pair ? list_push(&differ->arena, &pair->vports) : NULL;
			if (!vport)
				return -ENOMEM;
			*vport = i;
		}
	return r;
}

int policy_diff(const struct compiled *before, const struct compiled *after,
		const struct policy_vport *vports, struct policy_diff **diff)
{
	struct differ differ = {
		.compiled = {before, after},
		.vports = vports,
		.out = calloc(1, sizeof(*differ.out)),
		.work = MAX_WORK,
		.named_left = 10000,
	};
	int r = differ.out ? regions_init(&differ.regions, before, after, vports) : -ENOMEM;

	if (r == 0)
		differ.out->cut = differ.regions.cut;
	if (r == 0)
		r = find_own(&differ);
	if (r == 0)
		r = find_pairs(&differ);
	for (size_t i = 0; i < differ.pairs.nr && r == 0; i++)
		r = compare_pair(&differ, differ.pairs.items[i]);
	regions_free(&differ.regions);
	arena_free(&differ.arena);
	if (r < 0)
		policy_diff_free(TAKE_PTR(differ.out));
	*diff = differ.out;
	return r;
}

void policy_diff_free(struct policy_diff *diff)
{
	if (diff)
		arena_free(&diff->arena);
	free(diff);
}
