// SPDX-License-Identifier: GPL-2.0
/* Opens pinned maps and reads them whole. */
#include <limits.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "common/base/util.h"
#include "libdfw/pins/layout.h"
#include "libdfw/pins/view_pins.h"

#define BATCH_ELEMENTS 1024U

const char *pin_path(const char *instance, const char *part, char *path)
{
	snprintf(path, PATH_MAX, DFW_PIN_ROOT "/%s%s%s", instance, part ? "/" : "",
		 string_or(part, ""));
	return path;
}

const char *pin_vport_path(const char *instance, const char *vport, const char *part, char *path)
{
	snprintf(path, PATH_MAX, DFW_PIN_ROOT "/%s/vports/%s%s%s", instance, vport, part ? "/" : "",
		 string_or(part, ""));
	return path;
}

/* Returns the map's descriptor if its value size matches. Otherwise closes it and returns an
 * error. */
static int with_value_size(int opened, size_t value_size)
{
	_cleanup_close_ int fd = opened;
	struct bpf_map_info info = {};
	uint32_t len = sizeof(info);
	int r = fd;

	if (fd >= 0)
		r = bpf_obj_get_info_by_fd(fd, &info, &len);
	if (r < 0)
		return r;
	/* This also rejects a pinned object that is not a map: the kernel then fills in a different
	 * info struct, so `value_size` does not match. */
	if (info.value_size != value_size)
		return -ESTALE;
	return TAKE_FD(fd);
}

int map_open(const char *path, size_t value_size)
{
	int fd = with_value_size(bpf_obj_get(path), value_size);

	if (fd == -EACCES)
		return -EPERM;
	return fd;
}

int instance_map_open(const char *instance, const char *part, size_t value_size)
{
	char path[PATH_MAX];

	return map_open(pin_path(instance, part, path), value_size);
}

int vport_map_open(const char *instance, const char *vport, const char *part, size_t value_size)
{
	char path[PATH_MAX];

	return map_open(pin_vport_path(instance, vport, part, path), value_size);
}

/* Element `index` of an ARRAY. 0 or a negative errno. */
static int array_read(int fd, uint32_t index, void *value)
{
	return bpf_map_lookup_elem(fd, &index, value);
}

int percpu_sum(int fd, uint32_t index, void *sum, size_t bytes)
{
	const int cpus = libbpf_num_possible_cpus();
	const size_t words = bytes / sizeof(uint64_t);
	_cleanup_free_ uint64_t *parts = NULL;
	int r;

	memset(sum, 0, bytes);
	if (cpus < 0)
		return cpus;
	parts = must_have(calloc((size_t)cpus, bytes));
	r = array_read(fd, index, parts);
	for (size_t cpu = 0; r == 0 && cpu < (size_t)cpus; cpu++)
		for (size_t i = 0; i < words; i++)
			((uint64_t *)sum)[i] += parts[cpu * words + i];
	return r;
}

int instance_map_read(const char *instance, const char *part, uint32_t key, void *value,
		      size_t value_size)
{
	_cleanup_close_ int fd = instance_map_open(instance, part, value_size);

	if (fd < 0)
		return fd;
	return array_read(fd, key, value);
}

int inner_map_open(const char *instance, const char *part, uint32_t index, size_t value_size)
{
	uint32_t id;
	int r = instance_map_read(instance, part, index, &id, sizeof(id));

	if (r < 0)
		return r;
	return with_value_size(bpf_map_get_fd_by_id(id), value_size);
}

int map_each(int fd, int (*each)(const void *key, const void *value, void *data), void *data)
{
	_cleanup_free_ uint8_t *keys = NULL, *values = NULL, *cursor = NULL;
	struct bpf_map_info info = {};
	uint32_t len = sizeof(info);
	int last = 0, r = bpf_obj_get_info_by_fd(fd, &info, &len);

	if (r < 0)
		return r;
	keys = must_have(reallocarray(NULL, BATCH_ELEMENTS, info.key_size));
	values = must_have(reallocarray(NULL, BATCH_ELEMENTS, info.value_size));
	/* The batch cursor is a key or, for a hash map, a bucket number. Make space for either. */
	cursor = must_have(calloc(1, info.key_size + sizeof(uint32_t)));
	for (void *from = NULL; r == 0 && last != -ENOENT; from = cursor) {
		uint32_t nr = BATCH_ELEMENTS;

		last = bpf_map_lookup_batch(fd, from, cursor, keys, values, &nr, NULL);
		if (last < 0 && last != -ENOENT)
			return last;
		for (size_t i = 0; i < nr && r == 0; i++)
			r = each(keys + i * info.key_size, values + i * info.value_size, data);
	}
	return r;
}

int view_config_active(const char *instance, uint32_t slot, uint32_t bank,
		       struct dfw_vport_config *config)
{
	_cleanup_close_ int fd =
		inner_map_open(instance, "configs", slot * DFW_BANKS + bank, sizeof(*config));

	if (fd < 0)
		return fd;
	return array_read(fd, 0, config);
}

/* Returns the id of the map that packets read as the slot's configuration, or a negative errno. */
static int64_t active_config_id(struct config_reader *reader, uint32_t slot)
{
	struct dfw_revision revision;
	uint32_t id;
	int r;

	if (!reader->is_open) {
		reader->active = instance_map_open(reader->instance, "active", sizeof(revision));
		reader->configs = instance_map_open(reader->instance, "configs", sizeof(id));
		reader->is_open = true;
	}
	if (reader->active < 0)
		return reader->active;
	r = array_read(reader->active, 0, &revision);
	if (r < 0)
		return r;
	if (revision.bank >= DFW_BANKS)
		return -ESTALE;
	reader->bank = revision.bank;
	if (reader->configs < 0)
		return reader->configs;
	r = array_read(reader->configs, slot * DFW_BANKS + revision.bank, &id);
	if (r < 0)
		return r;
	return id;
}

/* A vport's pinned configuration lags behind a policy switch. If the datapath already uses another
 * map, this replaces *config by the contents of that one. */
static int follow_flip(struct config_reader *reader, const char *vport, int pinned,
		       struct dfw_vport_config *config)
{
	const int64_t id = active_config_id(reader, config->slot);
	struct dfw_vport_config active;
	struct bpf_map_info info = {};
	uint32_t bytes = sizeof(info);
	int r;

	if (id < 0)
		return (int)id;
	if (bpf_obj_get_info_by_fd(pinned, &info, &bytes) == 0 && info.id == id)
		return 0;
	r = view_config_active(reader->instance, config->slot, reader->bank, &active);
	if (r == 0 && strncmp(active.name, vport, sizeof(active.name)) == 0)
		*config = active;
	return r;
}

int view_config_reader_get(struct config_reader *reader, const char *vport,
			   struct dfw_vport_config *config)
{
	_cleanup_close_ int pinned = -ENOENT;
	int r;

	if (vport_name_valid(vport))
		pinned = vport_map_open(reader->instance, vport, "config", sizeof(*config));
	if (pinned < 0)
		return pinned;
	r = array_read(pinned, 0, config);
	if (r < 0)
		return r;
	if (reader->devices && config->slot < DFW_MAX_VPORTS && !reader->devices[config->slot])
		return 0;
	r = follow_flip(reader, vport, pinned, config);
	/* The datapath has no configuration while the vport is added or removed: use the pinned
	 * one. */
	if (r == -ENOENT && reader->active >= 0)
		return 0;
	return r;
}

void view_config_reader_close(struct config_reader *reader)
{
	if (!reader->is_open)
		return;
	cleanup_close(&reader->active);
	cleanup_close(&reader->configs);
	reader->is_open = false;
}

int vport_read_config(const char *instance, const char *vport, struct dfw_vport_config *config,
		      uint32_t *bank)
{
	_cleanup_(view_config_reader_close) struct config_reader reader = {.instance = instance};
	const int r = view_config_reader_get(&reader, vport, config);

	*bank = reader.bank;
	return r;
}

int vport_read_state(const char *instance, const char *vport, struct dfw_vport_state *state)
{
	_cleanup_close_ int fd = vport_map_open(instance, vport, "state", sizeof(*state));

	if (fd < 0)
		return fd;
	return array_read(fd, 0, state);
}

int view_active(const char *instance, struct dfw_revision *revision)
{
	struct dfw_layout layout;
	int r = -ENOENT;

	if (instance_name_valid(instance))
		r = instance_map_read(instance, "layout", 0, &layout, sizeof(layout));
	if (r < 0)
		return r;
	if (layout.version != layout_version)
		return -ESTALE;
	r = instance_map_read(instance, "active", 0, revision, sizeof(*revision));
	if (r == 0 && revision->bank >= DFW_BANKS)
		return -ESTALE;
	return r;
}
