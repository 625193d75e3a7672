// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "beside.h"
#include "dfw_living.skel.h"
#include "dfw_tc.skel.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/side_load.h"
#include "loader/state/switches.h"
#include "log.h"
#include "revision.h"

/* ---- Tables ---------------------------------------------------------------------------------- */

static int make_ruleset(struct realised *realised, const struct compiled_ruleset *ruleset,
			struct index_use *use, uint32_t tables, struct outer_batch *batch,
			uint32_t *index)
{
	struct row_maps maps = {-1, -1};
	int r = free_index(use->rulesets, DFW_MAX_RULESETS, index);

	if (r < 0)
		return r;
	use->rulesets[*index] = true;
	r = ruleset_make(realised->object, ruleset,
			 &(struct ruleset_place){.index = *index,
						 .tables = tables,
						 .serial = next_serial(realised)},
			 batch, &maps);
	row_maps_close(&maps);
	return r;
}

/* `rulesets` gets the kernel's index of each compiled rule set. */
static int make_tables(struct realised *realised, const struct compiled *compiled,
		       uint32_t *rulesets)
{
	_cleanup_outer_batch_ struct outer_batch batch = {};
	struct index_use use;
	uint32_t tables = 0;
	int r = stage_find_use(realised, &use);

	if (r == 0)
		r = free_index(use.tables, DFW_MAX_TABLES, &tables);
	if (r == 0)
		r = tables_make(realised->object, tables, compiled, &batch);
	for (size_t i = 0; i < compiled->nr_rulesets && r == 0; i++)
		r = make_ruleset(realised, &compiled->rulesets[i], &use, tables, &batch,
				 &rulesets[i]);
	return r == 0 ? outer_batch_put(&batch) : r;
}

/* ---- Vports ---------------------------------------------------------------------------------- */

static int set_candidate(const struct object *object, struct vport *vport,
			 const struct compiled_vport *compiled, const uint32_t *rulesets)
{
	struct dfw_candidate candidate;
	int r;

	if (!compiled)
		return switches_set(object, vport, 0, DFW_VPORT_CANDIDATE);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		candidate.ruleset[direction] = rulesets[compiled->ruleset[direction]];
	r = map_put(object->staged_rulesets, &vport->slot, &candidate);
	return r < 0 ? r : switches_set(object, vport, DFW_VPORT_CANDIDATE, 0);
}

/* Makes the next realise_tidy free the tables that are now unused. */
static void leave_former(struct realised *realised)
{
	realised->untidy = true;
	realised->unwatched = false;
}

int beside_put(struct realised *realised, const struct compiled *compiled,
	       const struct compiled_vport *const of_slot[DFW_MAX_VPORTS])
{
	_cleanup_free_ uint32_t *rulesets = calloc(compiled->nr_rulesets + 1, sizeof(*rulesets));
	int r = rulesets ? realise_tidy(realised) : -ENOMEM;

	if (r == 0 && compiled->nr_vports)
		r = make_tables(realised, compiled, rulesets);
	leave_former(realised);
	for (size_t i = 0; i < realised->vports->nr && r == 0; i++)
		r = set_candidate(realised->object, realised->vports->list[i],
				  of_slot[realised->vports->list[i]->slot], rulesets);
	return r < 0 ? fail_errno(r, "cannot put the staged policy into the kernel") : 0;
}

int beside_end(struct realised *realised)
{
	int r = 0;

	for (size_t i = 0; i < realised->vports->nr; i++) {
		int ended = switches_set(realised->object, realised->vports->list[i], 0,
					 DFW_VPORT_CANDIDATE);

		r = r < 0 ? r : ended;
	}
	leave_former(realised);
	return r;
}

/* ---- Living flows ---------------------------------------------------------------------------- */

static inline void destroy_living(struct dfw_living **living)
{
	dfw_living__destroy(*living);
}
#define _cleanup_living_ _cleanup_(destroy_living)

/* The program has private copies of the maps that it writes while it classifies. */
static bool is_shared(const struct bpf_map *map)
{
	const char *name = bpf_map__name(map);

	return !bpf_map__is_internal(map) && strcmp(name, "packets") != 0 &&
	       strcmp(name, "questions") != 0 && strcmp(name, "decisions") != 0;
}

static int load_living(const struct object *object, struct dfw_living *living)
{
	struct bpf_map *map;
	int r = 0, loaded;

	object_keep_secret(object, living->rodata->flow_hash_secret);
	bpf_object__for_each_map(map, living->obj)
	{
		if (r == 0 && is_shared(map))
			r = bpf_map__reuse_fd(map,
					      bpf_object__find_map_fd_by_name(object->skeleton->obj,
									      bpf_map__name(map)));
	}
	if (r == 0)
		r = dfw_living__load(living);
	loaded = side_load_end();
	return r < 0 ? r : loaded;
}

static int sweep_vport_beside(const struct dfw_living *living, const struct vport *vport)
{
	uint8_t packet[64] = {}; /* an Ethernet frame at least */
	LIBBPF_OPTS(bpf_test_run_opts, options, .data_in = packet, .data_size_in = sizeof(packet),
		    .repeat = 1);

	memcpy(packet, &vport->slot, sizeof(vport->slot));
	return bpf_prog_test_run_opts(bpf_program__fd(living->progs.dfw_living), &options);
}

int beside_sweep(struct events *events)
{
	_cleanup_living_ struct dfw_living *living = dfw_living__open();
	int r = living ? load_living(events->object, living) : -errno;

	for (size_t i = 0; i < events->vports->nr && r == 0; i++) {
		if (!(events->vports->list[i]->config.flags & DFW_VPORT_CANDIDATE))
			continue;
		r = sweep_vport_beside(living, events->vports->list[i]);
		events_consume(events);
	}
	return r < 0 ? fail_errno(r, "cannot check the existing flows against the staged policy")
		     : 0;
}

/* ---- Differences ----------------------------------------------------------------------------- */

static void add_cpus(struct dfw_difference *sum, const struct dfw_difference *values, int cpus)
{
	*sum = (struct dfw_difference){};
	for (int i = 0; i < cpus; i++) {
		sum->packets += values[i].packets;
		sum->flows += values[i].flows;
		sum->missed += values[i].missed;
	}
}

int beside_differences(const struct object *object,
		       void (*each)(void *data, const struct dfw_difference_key *key,
				    const struct dfw_difference *sum),
		       void *data)
{
	int map = object->disagreements, cpus = libbpf_num_possible_cpus();
	_cleanup_free_ struct dfw_difference *values =
		cpus < 0 ? NULL : calloc((size_t)cpus, sizeof(*values));
	struct dfw_difference_key key, next;
	struct dfw_difference sum;
	int r = values ? bpf_map_get_next_key(map, NULL, &next) : -ENOMEM;

	while (r == 0) {
		key = next;
		if (map_get(map, &key, values) == 0) {
			add_cpus(&sum, values, cpus);
			each(data, &key, &sum);
		}
		r = bpf_map_get_next_key(map, &key, &next);
	}
	return r == -ENOENT ? 0 : r;
}

int beside_forget(const struct object *object, const uint32_t *slot)
{
	int map = object->disagreements;
	struct dfw_difference_key key, next;
	int r = bpf_map_get_next_key(map, NULL, &next);

	while (r == 0) {
		key = next;
		r = bpf_map_get_next_key(map, &key, &next);
		if (!slot || (key.before && key.slot == *slot))
			map_remove(map, &key);
	}
	return r == -ENOENT ? 0 : r;
}
