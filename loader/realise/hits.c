// SPDX-License-Identifier: GPL-2.0
/* Carries the rules' hit counters over from one policy revision to the next.
 *
 * The datapath counts in a vport's map `hits`. When the rules change, those counts are added to the
 * vport's map `rule_totals`. */
#include <errno.h>
#include <limits.h>
#include <string.h>

#include <bpf/bpf.h>

#include "loader/realise/hits.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"
#include "libdfw/pins/view.h"

/* A rule_totals map with fewer entries keeps all of them when it grows, even those of removed
 * rules. */
#define TOTALS_KEPT 1024

static int copy_total(const void *rule, const void *total, void *to)
{
	return map_put(*(const int *)to, rule, total);
}

/* Builds a larger rule_totals with the totals of the vport's current and previous rules. Totals of
 * older rules are dropped, so that the map stays bounded. `coming`: totals yet to be added. */
static int remake_totals(const struct object *object, const struct vport *vport, int previous,
			 const struct dfw_rule_total_key *rules, uint32_t hits_count,
			 uint32_t coming)
{
	_cleanup_close_ int new = -1;
	struct bpf_map_info info;
	char path[PATH_MAX];
	int r = map_info(previous, &info);
	const bool keeps = r == 0 && info.max_entries < TOTALS_KEPT;
	uint32_t entries = 2 * (hits_count + vport->config.hits_count);

	if (r < 0)
		return r;
	entries += keeps ? 2 * info.max_entries : info.max_entries / 2;
	/* Each entry costs memory from the start, and most rules of a large policy have no hits. */
	if (entries > 2 * info.max_entries + coming)
		entries = 2 * info.max_entries + coming;
	new = object_make_map(object, &object->rule_totals, "rule_totals", entries);
	if (new < 0)
		return new;
	r = keeps ? map_each(previous, copy_total, &new) : 0;
	if (r < 0)
		return r;
	for (uint32_t i = 0; i < hits_count + vport->config.hits_count; i++) {
		const struct dfw_rule_total_key *rule =
			i < hits_count ? &rules[i] : &vport->rules[i - hits_count];
		struct dfw_rule_hits total;

		if (map_get(previous, rule, &total) < 0)
			continue;
		r = map_put(new, rule, &total);
		if (r < 0)
			return r;
	}
	r = pin_replace(new,
			pin_vport_path(object->instance, vport->spec->name, "rule_totals", path));
	if (r < 0)
		return r;
	return TAKE_FD(new);
}

static int fold_rule(int totals, const struct dfw_rule_total_key *rule,
		     const struct dfw_rule_hits *hits)
{
	struct dfw_rule_hits total;
	int r = map_get(totals, rule, &total);

	if (r == -ENOENT)
		memset(&total, 0, sizeof(total));
	else if (r < 0)
		return r;
	view_hits_add(&total, hits);
	return map_put(totals, rule, &total);
}

static bool was_hit(const struct dfw_rule_hits *hits)
{
	return hits->packets || hits->flows;
}

static int fold_all(const struct object *object, const struct vport *vport, int *totals,
		    const struct dfw_rule_hits *hits, const struct dfw_rule_total_key *rules,
		    uint32_t hits_count)
{
	bool remade = false;
	uint32_t i = 0, coming = 0;

	for (uint32_t k = 0; k < hits_count; k++)
		coming += was_hit(&hits[k]);
	while (i < hits_count) {
		int r = was_hit(&hits[i]) ? fold_rule(*totals, &rules[i], &hits[i]) : 0;

		if (r == -E2BIG && !remade) {
			int new = remake_totals(object, vport, *totals, rules, hits_count, coming);

			if (new < 0)
				return new;
			close(*totals);
			*totals = new;
			remade = true;
			continue;
		}
		if (r < 0)
			return r;
		i++;
	}
	return 0;
}

/* Sums each rule's counters over all shards of the `hits` map. *sums is malloc'd. */
static int sum_parts(int hits, uint32_t hits_count, struct dfw_rule_hits **sums)
{
	_cleanup_free_ struct dfw_rule_hits *read = NULL;
	struct bpf_map_info info;
	int r = map_info(hits, &info);

	if (r == 0 && (info.value_size != sizeof(*read) || info.max_entries < hits_count))
		r = -ESTALE;
	if (r == 0)
		r = map_read_array(hits, info.max_entries, sizeof(*read), (void **)&read);
	if (r < 0)
		return r;
	for (size_t i = hits_count; i < info.max_entries; i++)
		view_hits_add(&read[i % hits_count], &read[i]);
	*sums = TAKE_PTR(read);
	return 0;
}

int hits_fold(const struct object *object, const struct vport *vport, int previous_hits,
	      const struct dfw_rule_total_key *rules, uint32_t hits_count)
{
	_cleanup_close_ int totals = vport_open_map(object, vport, "rule_totals");
	_cleanup_free_ struct dfw_rule_hits *sums = NULL;
	int r;

	if (hits_count == 0)
		return 0;
	if (totals < 0)
		r = totals;
	else
		r = sum_parts(previous_hits, hits_count, &sums);
	if (r == 0)
		r = fold_all(object, vport, &totals, sums, rules, hits_count);
	if (r < 0)
		return fail_errno(r, "vport %s: the hits of its previous rules are lost",
				  vport->spec->name);
	return 0;
}

struct totals_read {
	struct dfw_rule_total_key *rules;
	struct dfw_rule_hits *hits;
	uint32_t nr;
	uint32_t capacity;
};

static int read_one_total(const void *rule, const void *hits, void *data)
{
	struct totals_read *read = data;

	if (read->nr == read->capacity)
		return -E2BIG;
	memcpy(&read->rules[read->nr], rule, sizeof(*read->rules));
	memcpy(&read->hits[read->nr++], hits, sizeof(*read->hits));
	return 0;
}

int hits_fold_totals(const struct object *object, const struct vport *vport, int previous_totals)
{
	_cleanup_close_ int totals = vport_open_map(object, vport, "rule_totals");
	struct bpf_map_info info = {};
	int r = totals < 0 ? totals : map_info(previous_totals, &info);
	_cleanup_free_ struct dfw_rule_total_key *rules =
		calloc(info.max_entries + 1, sizeof(*rules));
	_cleanup_free_ struct dfw_rule_hits *hits = calloc(info.max_entries + 1, sizeof(*hits));
	struct totals_read read = {rules, hits, 0, info.max_entries};

	if (r == 0 && (info.key_size != sizeof(*rules) || info.value_size != sizeof(*hits)))
		r = -ESTALE;
	if (r == 0)
		r = rules && hits ? map_each(previous_totals, read_one_total, &read) : -ENOMEM;
	if (r == 0)
		r = fold_all(object, vport, &totals, hits, rules, read.nr);
	if (r < 0)
		return fail_errno(r, "vport %s: its earlier hits of rules are lost",
				  vport->spec->name);
	return 0;
}
