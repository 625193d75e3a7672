// SPDX-License-Identifier: GPL-2.0
#include <errno.h>

#include "util.h"
#include "view_pins.h"
#include "view_survey.h"

struct pin_survey {
	const char *instance;
	uint32_t bank;
	struct survey_vport *vports;
	size_t nr, capacity;
};

/* Takes an element of `configs`: the id of a config by its slot and bank. */
static int survey_config(const void *key, const void *value, void *data)
{
	struct pin_survey *survey = data;
	_cleanup_close_ int map = -1;
	struct survey_vport *vport;
	int r;

	if (*(const uint32_t *)key % DFW_BANKS != survey->bank)
		return 0;
	if (ARRAY_GROW(&survey->vports, survey->nr, &survey->capacity, 64) < 0)
		return -ENOMEM;
	vport = &survey->vports[survey->nr];
	map = map_open_id(*(const uint32_t *)value, sizeof(vport->config));
	r = map < 0 ? map : array_read(map, 0, &vport->config);
	if (r == 0)
		r = view_state(survey->instance, vport->config.name, &vport->state);
	if (r == 0)
		r = view_counters(survey->instance, vport->config.name, vport->counters);
	survey->nr += r == 0;
	return r == -ENOENT ? 0 : r;
}

int view_survey(const char *instance, struct survey_vport **vports, size_t *nr)
{
	_cleanup_close_ int configs = instance_map_open(instance, "configs", sizeof(uint32_t));
	_cleanup_probe_ struct device_probe probe = {};
	struct pin_survey survey = {.instance = instance};
	struct dfw_revision revision;
	struct dfw_layout layout;
	int r = view_active(instance, &layout, &revision);

	if (r < 0)
		return r;
	survey.bank = revision.bank;
	r = configs < 0 ? configs : map_each(configs, survey_config, &survey);
	*vports = survey.vports;
	*nr = survey.nr;
	if (r < 0)
		return r;
	device_probe_open(&probe, instance);
	for (size_t i = 0; i < survey.nr; i++) {
		struct survey_vport *one = &survey.vports[i];

		one->name = one->config.name;
		one->device = device_probe_vport(&probe, one->name, one->config.slot, NULL);
	}
	return 0;
}
