// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>

#include "file.h"
#include "maps.h"
#include "spare.h"
#include "api/pins/view_pins.h"

#define FOLDER "spare"

int spare_slot(const struct object *object)
{
	char path[PATH_MAX];
	_cleanup_close_ int map = pin_open(pin_path(object->instance, FOLDER "/config", path));
	struct dfw_vport_config config;
	const uint32_t zero = 0;
	int r;

	if (map < 0 || !map_has_shape(map, &object->configs.inner))
		return -ENOENT;
	r = map_get(map, &zero, &config);
	return r < 0 ? r : config.slot < DFW_MAX_VPORTS ? (int)config.slot : -ESTALE;
}

void spare_make(const struct object *object, struct spare *spare, uint32_t slot,
		const struct dfw_profile *profile)
{
	const struct dfw_vport_config config = {
		.slot = slot, .hits_count = spare->hits_count, .profile = *profile};
	char path[PATH_MAX];

	spare->state = SPARE_NONE;
	if (vport_sizes_equal(&spare->profile, profile) &&
	    vport_prepare_folder(object, pin_path(object->instance, FOLDER, path), &config) == 0)
		spare->state = SPARE_READY;
}

void spare_drop(const struct object *object, struct spare *spare)
{
	char path[PATH_MAX];

	spare->state = SPARE_NONE;
	directory_remove(pin_path(object->instance, FOLDER, path));
}

static int replace_spare_hits(const struct object *object, const struct dfw_vport_config *config)
{
	_cleanup_close_ int map = vport_make_hits(object, "hits", config->hits_count);
	const uint32_t keys[DFW_BANKS] = {bank_index(config->slot, 0), bank_index(config->slot, 1)};
	const int maps[DFW_BANKS] = {map, map};
	char path[PATH_MAX];
	int r = map < 0 ? map : pin_replace(map, pin_path(object->instance, FOLDER "/hits", path));

	return r < 0 ? r : map_put_batch(object->hits.fd, keys, maps, sizeof(map), DFW_BANKS);
}

/* Gives the spare space for the vport's rules. False: the vport needs maps of its own. */
static bool adapt_spare(const struct object *object, const struct spare *spare,
			const struct dfw_vport_config *config)
{
	if (spare->state != SPARE_READY || spare_slot(object) != (int)config->slot ||
	    !vport_sizes_equal(&spare->profile, &config->profile))
		return false;
	return spare->hits_count == config->hits_count || replace_spare_hits(object, config) == 0;
}

int spare_create_vport(const struct object *object, struct spare *spare, struct vport_spec **spec,
		       const struct dfw_vport_config *config, struct vport **vport)
{
	const char *prepared = NULL;
	char path[PATH_MAX];

	if (adapt_spare(object, spare, config))
		prepared = pin_path(object->instance, FOLDER, path);
	else
		spare_drop(object, spare);
	*spare = (struct spare){SPARE_WANTED, config->hits_count, config->profile};
	return vport_create_with(object, spec, config, prepared, vport);
}
