// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <string.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "util.h"
#include "view_pins.h"
#include "view_survey.h"

/* Ids of the maps in a map of maps, by their place; 0: none. */
struct inner_ids {
	uint32_t *ids;
	uint32_t cells;
	uint32_t first; /* the first nonzero id */
};

struct pin_survey {
	struct inner_ids configs;  /* [slot * DFW_BANKS + bank] */
	struct inner_ids states;   /* [slot] */
	struct inner_ids counters; /* [slot] */
	uint32_t bank;
	int cpus;
	struct dfw_direction_counters *parts; /* one per CPU */
};

static void survey_free(struct pin_survey *survey)
{
	free(survey->configs.ids);
	free(survey->states.ids);
	free(survey->counters.ids);
	free(survey->parts);
}

static int keep_id(const void *key, const void *value, void *data)
{
	struct inner_ids *ids = data;
	uint32_t index, id;

	memcpy(&index, key, sizeof(index));
	memcpy(&id, value, sizeof(id));
	if (index < ids->cells) {
		ids->ids[index] = id;
		ids->first = ids->first ? ids->first : id;
	}
	return 0;
}

/* The kernel takes only maps of one shape into a map of maps: the first tells the size of all. */
static int check_size(uint32_t id, size_t value_size)
{
	_cleanup_close_ int fd = bpf_map_get_fd_by_id(id);
	struct bpf_map_info info = {};
	uint32_t len = sizeof(info);
	int r = fd < 0 ? fd : bpf_obj_get_info_by_fd(fd, &info, &len);

	return r < 0 ? r : info.value_size == value_size ? 0 : -ESTALE;
}

static int read_ids(const char *instance, const char *part, uint32_t indices, size_t value_size,
		    struct inner_ids *ids)
{
	_cleanup_close_ int outer = instance_map_open(instance, part, sizeof(uint32_t));
	int r;

	if (outer < 0)
		return outer;
	ids->cells = indices;
	ids->ids = calloc(indices, sizeof(*ids->ids));
	r = ids->ids ? map_each(outer, keep_id, ids) : -ENOMEM;
	return r < 0 || !ids->first ? r : check_size(ids->first, value_size);
}

static int survey_begin(const char *instance, struct pin_survey *survey)
{
	struct dfw_revision revision;
	struct dfw_layout layout;
	int r = view_active(instance, &layout, &revision);

	if (r < 0)
		return r;
	survey->bank = revision.bank;
	survey->cpus = libbpf_num_possible_cpus();
	if (survey->cpus < 0)
		return survey->cpus;
	survey->parts = calloc((size_t)survey->cpus, sizeof(*survey->parts));
	r = survey->parts ? 0 : -ENOMEM;
	if (r == 0)
		r = read_ids(instance, "configs", DFW_MAX_VPORTS * DFW_BANKS,
			     sizeof(struct dfw_vport_config), &survey->configs);
	if (r == 0)
		r = read_ids(instance, "states", DFW_MAX_VPORTS, sizeof(struct dfw_vport_state),
			     &survey->states);
	if (r == 0)
		r = read_ids(instance, "counters", DFW_MAX_VPORTS,
			     sizeof(struct dfw_direction_counters), &survey->counters);
	return r;
}

static int read_map_value(uint32_t id, void *value)
{
	_cleanup_close_ int fd = id ? bpf_map_get_fd_by_id(id) : -ENOENT;

	return fd < 0 ? fd : array_read(fd, 0, value);
}

/* Counters are u64, and nothing else. */
static void add_up(struct dfw_direction_counters *sum, const struct dfw_direction_counters *parts,
		   int cpus)
{
	uint64_t *to = (uint64_t *)sum;

	memset(sum, 0, sizeof(*sum));
	for (int cpu = 0; cpu < cpus; cpu++) {
		const uint64_t *from = (const uint64_t *)&parts[cpu];

		for (size_t i = 0; i < sizeof(*sum) / sizeof(*to); i++)
			to[i] += from[i];
	}
}

static int read_counters(const struct pin_survey *survey, uint32_t id,
			 struct dfw_direction_counters *counters)
{
	_cleanup_close_ int fd = id ? bpf_map_get_fd_by_id(id) : -ENOENT;
	int r = fd < 0 ? fd : 0;

	for (uint32_t direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++) {
		r = array_read(fd, direction, survey->parts);
		if (r == 0)
			add_up(&counters[direction], survey->parts, survey->cpus);
	}
	return r;
}

static int read_surveyed_vport(const struct pin_survey *survey, uint32_t slot,
			       struct survey_vport *vport)
{
	int r = read_map_value(survey->configs.ids[slot * DFW_BANKS + survey->bank],
			       &vport->config);

	if (r == 0)
		r = read_map_value(survey->states.ids[slot], &vport->state);
	if (r == 0)
		r = read_counters(survey, survey->counters.ids[slot], vport->counters);
	return r;
}

static int read_surveyed_vports(const struct pin_survey *survey, struct survey_vport **vports,
				size_t *nr)
{
	_cleanup_free_ struct survey_vport *list = NULL;
	size_t capacity = 0, taken = 0;

	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS; slot++)
		capacity += survey->configs.ids[slot * DFW_BANKS + survey->bank] != 0;
	list = calloc(capacity + 1, sizeof(*list));
	if (!list)
		return -ENOMEM;
	for (uint32_t slot = 0; slot < DFW_MAX_VPORTS && taken < capacity; slot++) {
		int r = read_surveyed_vport(survey, slot, &list[taken]);

		if (r == 0)
			taken++;
		else if (r != -ENOENT)
			return r;
	}
	for (size_t i = 0; i < taken; i++)
		list[i].name = list[i].config.name;
	*vports = TAKE_PTR(list);
	*nr = taken;
	return 0;
}

int view_survey(const char *instance, struct survey_vport **vports, size_t *nr)
{
	_cleanup_(survey_free) struct pin_survey survey = {};
	_cleanup_probe_ struct device_probe probe = {};
	int r = survey_begin(instance, &survey);

	if (r == 0)
		r = read_surveyed_vports(&survey, vports, nr);
	if (r < 0)
		return r;
	device_probe_open(&probe, instance);
	for (struct survey_vport *one = *vports; one < *vports + *nr; one++)
		one->device = device_probe_vport(&probe, one->name, one->config.slot, NULL);
	return 0;
}
