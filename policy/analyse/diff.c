// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "policy/compile/compile.h"
#include "diff.h"
#include "diff_walk.h"
#include "util.h"

/* The budget of steps for the walk over all rule sets: a few seconds. */
#define MOST_WORK 2000000000UL

/* The vports that have the same two rule sets. */
struct pair {
	size_t rulesets[2];
	enum dfw_direction direction;
	struct {
		uint32_t *items; /* index in compiled.vports */
		size_t nr;
		size_t room;
	} vports;
};

struct differ {
	const struct compiled *compiled[2];
	const struct policy_vport *vports;
	struct policy_diff *out;
	struct regions regions;
	struct arena arena;
	struct hash_table pair_by_rulesets;
	struct {
		struct pair **items;
		size_t nr;
		size_t room;
	} pairs;
	struct hash_table change_by_text;
	size_t work;
};

static const struct policy_vport *vport_of(const struct differ *differ, uint32_t index)
{
	return &differ->vports[differ->compiled[0]->vports[index].vport];
}

/* ---- Sets in words --------------------------------------------------------------------------- */

static int list_prefixes(struct differ *differ, const struct box_dimension *dimension,
			 const struct row_set *set, struct diff_prefixes *prefixes)
{
	const struct regions *regions = &differ->regions;
	_cleanup_free_ bool *rows = calloc(dimension->nr_rows + 1, sizeof(*rows));
	_cleanup_free_ bool *in = calloc(regions->addresses.nr + 1, sizeof(*in));

	prefixes->all = row_set_all(set);
	if (prefixes->all)
		return 0;
	if (!rows || !in)
		return -ENOMEM;
	row_set_spread(set, dimension->nr_rows, rows);
	for (size_t i = 0; i < regions->addresses.nr; i++) {
		const struct region *region = &regions->addresses.items[i];
		bool around = region->around != REGION_NONE && in[region->around];
		uint32_t row = dimension->row_of[region->class];
		struct diff_prefix *prefix;

		/* A region that no packet can be in is not listed. */
		in[i] = region->real && row != REGION_NONE ? rows[row] : around;
		if (in[i] == around)
			continue;
		prefix = list_push(&differ->out->arena, prefixes);
		if (!prefix)
			return -ENOMEM;
		*prefix = (struct diff_prefix){
			.address = region->address, .bits = region->bits, .out = !in[i]};
	}
	return 0;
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

static int list_services(struct differ *differ, const struct boxes *boxes,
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

/* Lists in `some` the vport's own addresses that are in `rows`. *whole: all of them are. */
static int list_own(struct differ *differ, const struct box_dimension *local, const bool *rows,
		    const struct policy_vport *vport, struct diff_prefixes *some, bool *whole)
{
	*whole = true;
	for (size_t i = 0; i < vport->nr_addresses; i++) {
		uint32_t class = regions_class(&differ->regions, &vport->addresses[i]);
		struct diff_prefix *prefix;

		if (!rows[local->row_of[class]]) {
			*whole = false;
			continue;
		}
		prefix = list_push(&differ->out->arena, some);
		if (!prefix)
			return -ENOMEM;
		*prefix =
			(struct diff_prefix){.address = vport->addresses[i], .bits = DFW_ADDR_BITS};
	}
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

static size_t count_own(const struct differ *differ, const struct box_dimension *local,
			const bool *rows, const struct policy_vport *vport)
{
	size_t nr = 0;

	for (size_t i = 0; i < vport->nr_addresses; i++)
		nr += rows[local->row_of[regions_class(&differ->regions, &vport->addresses[i])]];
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
	fprintf(out, "%d %d %u %u ", change->direction, change->own, change->before->id,
		change->after->id);
	diff_prefixes_write(&change->local, 0, out);
	fputc(' ', out);
	diff_prefixes_write(&change->remote, 0, out);
	fputc(' ', out);
	diff_ranges_write(&change->services, 0, out);
	fputc(' ', out);
	diff_ranges_write(&change->sources, 0, out);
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
		const struct policy_vport *vport = vport_of(differ, pair->vports.items[i]);
		struct diff_prefixes some = {};
		bool whole = true;

		if (!change->own) {
			if (addresses > count_own(differ, &boxes->local, rows, vport))
				r = add_vport(differ, change, pair->vports.items[i]);
			continue;
		}
		if (vport->nr_addresses)
			r = list_own(differ, &boxes->local, rows, vport, &some, &whole);
		if (r == 0 && whole) {
			r = add_vport(differ, change, pair->vports.items[i]);
		} else if (r == 0 && some.nr) {
			part.local = some;
			part.vports.nr = part.vports.room = 0;
			part.vports.items = NULL;
			r = add_vport(differ, &part, pair->vports.items[i]);
			if (r == 0)
				r = keep_change(differ, &part);
		}
	}
	return r < 0 ? r : keep_change(differ, change);
}

static int add_change(struct differ *differ, const struct boxes *boxes, const struct pair *pair,
		      const struct diff_box *box, bool own)
{
	bool any_address = vport_of(differ, pair->vports.items[0])->nr_addresses == 0;
	struct diff_change change = {
		.direction = pair->direction,
		.own = own,
		.before = boxes_rule(boxes, box->rules[0]),
		.after = boxes_rule(boxes, box->rules[1]),
	};
	int r = list_prefixes(differ, &boxes->remote, box->remote, &change.remote);

	change.local.all = true;
	if (r == 0 && (any_address || !own))
		r = list_prefixes(differ, &boxes->local, box->local, &change.local);
	if (r == 0)
		r = list_services(differ, boxes, box, &change);
	return r < 0 ? r : share_out(differ, boxes, pair, box, &change);
}

/* ---- Pairs of rule sets ---------------------------------------------------------------------- */

static int compare_locals(struct differ *differ, const struct pair *pair,
			  const struct box_locals *locals)
{
	struct diff_boxes found = {};
	struct boxes boxes;
	int r = boxes_init(&boxes, &differ->regions,
			   &differ->compiled[0]->rulesets[pair->rulesets[0]],
			   &differ->compiled[1]->rulesets[pair->rulesets[1]], locals);

	if (r == 0)
		r = diff_walk(&boxes, &differ->work, &found);
	for (size_t i = 0; i < found.boxes.nr && r == 0; i++)
		r = add_change(differ, &boxes, pair, found.boxes.items[i], locals->own);
	differ->out->cut |= found.cut;
	diff_boxes_free(&found);
	boxes_free(&boxes);
	return r;
}

/* SpoofGuard lets no packet with another source address out. */
static bool guarded(const struct differ *differ, const struct pair *pair)
{
	if (pair->direction == DFW_IN)
		return false;
	for (size_t i = 0; i < pair->vports.nr; i++)
		for (size_t j = 0; j < 2; j++)
			if (!(differ->compiled[j]->vports[pair->vports.items[i]].profile.flags &
			      DFW_PROFILE_GUARD_ADDRESS))
				return false;
	return true;
}

static int compare_pair(struct differ *differ, const struct pair *pair)
{
	const struct joint_classes *classes = &differ->regions.address_classes;
	_cleanup_free_ bool *wanted = calloc(classes->nr + 1, sizeof(*wanted));
	bool addresses = false;
	int r;

	if (!wanted)
		return -ENOMEM;
	for (size_t i = 0; i < pair->vports.nr; i++) {
		const struct policy_vport *vport = vport_of(differ, pair->vports.items[i]);

		addresses |= vport->nr_addresses > 0;
		for (size_t j = 0; j < vport->nr_addresses; j++)
			wanted[regions_class(&differ->regions, &vport->addresses[j])] = true;
	}
	for (size_t i = 0; !addresses && i < classes->nr; i++)
		wanted[i] = classes->items[i].size != 0;
	r = compare_locals(differ, pair, &(struct box_locals){wanted, true});
	if (r < 0 || !addresses || guarded(differ, pair))
		return r;
	for (size_t i = 0; i < classes->nr; i++)
		wanted[i] = classes->items[i].size != 0;
	return compare_locals(differ, pair, &(struct box_locals){wanted, false});
}

/* A vport without addresses never shares a rule set with a vport that has some, see compile.c. */
static int find_pairs(struct differ *differ)
{
	int r = 0;

	for (uint32_t i = 0; i < differ->compiled[0]->nr_vports; i++)
		for (int direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
			struct pair *new = arena_alloc(&differ->arena, sizeof(*new)), **slot, *pair;
			uint32_t *vport;

			if (!new)
				return -ENOMEM;
			for (size_t j = 0; j < 2; j++)
				new->rulesets[j] =
					differ->compiled[j]->vports[i].ruleset[direction];
			pair = table_add(&differ->arena, &differ->pair_by_rulesets, new->rulesets,
					 sizeof(new->rulesets), new);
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
		.work = MOST_WORK,
	};
	int r = differ.out ? regions_init(&differ.regions, before, after) : -ENOMEM;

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
