// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "util.h"
#include "view_pins.h"

#define BATCH_ELEMENTS 1024U

/* bpf() says ENOTSUPP, a number that user space has no name for, for a map type without batches. */
#define KERNEL_ENOTSUPP 524

const char *pin_path(const char *instance, const char *part, char *path)
{
	snprintf(path, PATH_MAX, DFW_PIN_ROOT "/%s%s%s", instance, part ? "/" : "",
		 part ? part : "");
	return path;
}

const char *pin_vport_path(const char *instance, const char *vport, const char *part, char *path)
{
	snprintf(path, PATH_MAX, DFW_PIN_ROOT "/%s/vports/%s%s%s", instance, vport, part ? "/" : "",
		 part ? part : "");
	return path;
}

/* Returns the descriptor, or closes it. */
static int with_value_size(int opened, size_t value_size)
{
	_cleanup_close_ int fd = opened;
	struct bpf_map_info info = {};
	uint32_t len = sizeof(info);
	int r = fd < 0 ? fd : bpf_obj_get_info_by_fd(fd, &info, &len);

	if (r < 0)
		return r;
	/* An object that is not a map fills in another struct, so its size differs, too. */
	return info.value_size == value_size ? TAKE_FD(fd) : -ESTALE;
}

int map_open(const char *path, size_t value_size)
{
	int fd = with_value_size(bpf_obj_get(path), value_size);

	return fd == -EACCES ? -EPERM : fd;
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

int array_read(int fd, uint32_t index, void *value)
{
	return bpf_map_lookup_elem(fd, &index, value);
}

int percpu_sum(int fd, uint32_t index, void *sum, size_t bytes)
{
	const int cpus = libbpf_num_possible_cpus();
	const size_t words = bytes / sizeof(uint64_t);
	_cleanup_free_ uint64_t *parts = cpus > 0 ? calloc((size_t)cpus, bytes) : NULL;
	int r = parts ? array_read(fd, index, parts) : cpus < 0 ? cpus : -ENOMEM;

	memset(sum, 0, bytes);
	for (size_t i = 0; r == 0 && i < (size_t)cpus * words; i++)
		((uint64_t *)sum)[i % words] += parts[i];
	return r;
}

int inner_map_open(int outer_fd, uint32_t index, size_t value_size)
{
	uint32_t id;
	int r = array_read(outer_fd, index, &id);

	return r < 0 ? r : with_value_size(bpf_map_get_fd_by_id(id), value_size);
}

struct elements {
	int fd;
	uint32_t key_size;
	uint32_t value_size;
	uint32_t max_entries;
	int (*each)(const void *key, const void *value, void *data);
	void *data;
};

/* The slow walk, for map types without batches. The kernel restarts if the current key is deleted,
 * so the number of steps is bounded. */
static int each_by_key(const struct elements *map)
{
	_cleanup_free_ uint8_t *key = malloc(map->key_size);
	_cleanup_free_ uint8_t *value = malloc(map->value_size);
	uint64_t steps = 2 * (uint64_t)map->max_entries + 1;
	void *cell = NULL;
	int r;

	if (!key || !value)
		return -ENOMEM;
	while (steps-- > 0) {
		r = bpf_map_get_next_key(map->fd, cell, key);
		if (r < 0)
			return r == -ENOENT ? 0 : r;
		cell = key;
		r = bpf_map_lookup_elem(map->fd, key, value);
		if (r == -ENOENT)
			continue;
		if (r < 0)
			return r;
		r = map->each(key, value, map->data);
		if (r)
			return r;
	}
	return 0;
}

static int each_of_batch(const struct elements *map, const uint8_t *keys, const uint8_t *values,
			 uint32_t nr)
{
	for (uint32_t i = 0; i < nr; i++) {
		int r = map->each(keys + (size_t)i * map->key_size,
				  values + (size_t)i * map->value_size, map->data);

		if (r)
			return r;
	}
	return 0;
}

static int grow_batch(const struct elements *map, uint32_t capacity, uint8_t **keys,
		      uint8_t **values)
{
	uint8_t *more_keys = realloc(*keys, (size_t)capacity * map->key_size);
	uint8_t *more_values;

	if (!more_keys)
		return -ENOMEM;
	*keys = more_keys;
	more_values = realloc(*values, (size_t)capacity * map->value_size);
	if (!more_values)
		return -ENOMEM;
	*values = more_values;
	return 0;
}

static bool batch_unsupported(int error)
{
	return error == -KERNEL_ENOTSUPP || error == -EOPNOTSUPP || error == -EINVAL;
}

static int each_by_batch(const struct elements *map)
{
	_cleanup_free_ uint8_t *keys = NULL, *values = NULL;
	/* The batch cursor: a bucket of a hash, or a key of an array. */
	uint64_t index[8];
	void *from = NULL;
	uint32_t capacity = BATCH_ELEMENTS, nr;
	int r, last;

	if (map->key_size > sizeof(index))
		return -KERNEL_ENOTSUPP;
	r = grow_batch(map, capacity, &keys, &values);
	if (r < 0)
		return r;
	do {
		nr = capacity;
		last = bpf_map_lookup_batch(map->fd, from, index, keys, values, &nr, NULL);
		if (last == -ENOSPC) {
			/* One bucket of the hash has more than `capacity` elements. */
			capacity *= 2;
			r = grow_batch(map, capacity, &keys, &values);
			if (r < 0)
				return r;
			continue;
		}
		if (!from && batch_unsupported(last))
			return -KERNEL_ENOTSUPP;
		if (last < 0 && last != -ENOENT)
			return last;
		r = each_of_batch(map, keys, values, nr);
		if (r)
			return r;
		from = index;
	} while (last != -ENOENT);
	return 0;
}

int map_each(int fd, int (*each)(const void *key, const void *value, void *data), void *data)
{
	struct bpf_map_info info = {};
	uint32_t len = sizeof(info);
	struct elements map;
	int r = bpf_obj_get_info_by_fd(fd, &info, &len);

	if (r < 0)
		return r;
	map = (struct elements){
		.fd = fd,
		.key_size = info.key_size,
		.value_size = info.value_size,
		.max_entries = info.max_entries,
		.each = each,
		.data = data,
	};
	r = each_by_batch(&map);
	return r == -KERNEL_ENOTSUPP ? each_by_key(&map) : r;
}

static int revision_active(const char *instance, struct dfw_revision *revision)
{
	_cleanup_close_ int fd = instance_map_open(instance, "active", sizeof(*revision));
	int r;

	if (fd < 0)
		return fd;
	r = array_read(fd, 0, revision);
	return r == 0 && revision->bank >= DFW_BANKS ? -ESTALE : r;
}

int config_active(const char *instance, uint32_t slot, uint32_t bank,
		  struct dfw_vport_config *config)
{
	_cleanup_close_ int outer = instance_map_open(instance, "configs", sizeof(uint32_t));
	_cleanup_close_ int fd = -1;

	if (outer < 0)
		return outer;
	fd = inner_map_open(outer, slot * DFW_BANKS + bank, sizeof(*config));
	return fd < 0 ? fd : array_read(fd, 0, config);
}

int vport_read_config(const char *instance, const char *vport, struct dfw_vport_config *config,
		      uint32_t *bank)
{
	_cleanup_close_ int fd = -1;
	struct dfw_vport_config active;
	struct dfw_revision revision;
	int r;

	if (!vport_name_valid(vport))
		return -ENOENT;
	r = revision_active(instance, &revision);
	if (r < 0)
		return r;
	*bank = revision.bank;
	fd = vport_map_open(instance, vport, "config", sizeof(*config));
	if (fd < 0)
		return fd;
	r = array_read(fd, 0, config);
	if (r < 0)
		return r;
	r = config_active(instance, config->slot, *bank, &active);
	if (r == 0 && strncmp(active.name, vport, sizeof(active.name)) == 0)
		*config = active;
	/* -ENOENT: the vport is being added or removed, and its pin is the latest. */
	return r == -ENOENT ? 0 : r;
}

int view_active(const char *instance, struct dfw_layout *layout, struct dfw_revision *revision)
{
	_cleanup_close_ int fd = -1;
	int r;

	if (!instance_name_valid(instance))
		return -ENOENT;
	fd = instance_map_open(instance, "layout", sizeof(*layout));
	if (fd < 0)
		return fd;
	r = array_read(fd, 0, layout);
	if (r < 0)
		return r;
	return layout->version == DFW_LAYOUT_VERSION ? revision_active(instance, revision)
						     : -ESTALE;
}
