// SPDX-License-Identifier: GPL-2.0
/* Opens pinned maps and reads them whole. */
#include <limits.h>
#include <time.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "util.h"
#include "view_pins.h"

#define BATCH_ELEMENTS 1024U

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

int instance_map_read(const char *instance, const char *part, uint32_t key, void *value,
		      size_t value_size)
{
	_cleanup_close_ int fd = instance_map_open(instance, part, value_size);

	return fd < 0 ? fd : array_read(fd, key, value);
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
	keys = reallocarray(NULL, BATCH_ELEMENTS, info.key_size);
	values = reallocarray(NULL, BATCH_ELEMENTS, info.value_size);
	/* The cursor is a key, or the number of a hash's bucket. */
	cursor = calloc(1, info.key_size + sizeof(uint32_t));
	if (!keys || !values || !cursor)
		return -ENOMEM;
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

/* Reads the revision that the datapath uses. */
static int revision_active(const char *instance, struct dfw_revision *revision)
{
	int r = instance_map_read(instance, "active", 0, revision, sizeof(*revision));

	if (r == 0 && revision->bank >= DFW_BANKS)
		return -ESTALE;
	return r;
}

int config_active(const char *instance, uint32_t slot, uint32_t bank,
		  struct dfw_vport_config *config)
{
	_cleanup_close_ int fd =
		inner_map_open(instance, "configs", slot * DFW_BANKS + bank, sizeof(*config));

	return fd < 0 ? fd : array_read(fd, 0, config);
}

int vport_read_config(const char *instance, const char *vport, struct dfw_vport_config *config,
		      uint32_t *bank)
{
	_cleanup_close_ int fd = -1;
	struct dfw_vport_config active;
	struct dfw_revision revision;
	int r = vport_name_valid(vport) ? revision_active(instance, &revision) : -ENOENT;

	if (r < 0)
		return r;
	*bank = revision.bank;
	fd = vport_map_open(instance, vport, "config", sizeof(*config));
	r = fd < 0 ? fd : array_read(fd, 0, config);
	if (r < 0)
		return r;
	r = config_active(instance, config->slot, *bank, &active);
	if (r == 0 && strncmp(active.name, vport, sizeof(active.name)) == 0)
		*config = active;
	/* -ENOENT: the vport is being added or removed, and its pin is the latest. */
	if (r == -ENOENT)
		return 0;
	return r;
}

int view_active(const char *instance, struct dfw_layout *layout, struct dfw_revision *revision)
{
	int r = instance_name_valid(instance)
			? instance_map_read(instance, "layout", 0, layout, sizeof(*layout))
			: -ENOENT;

	if (r < 0)
		return r;
	if (layout->version != DFW_LAYOUT_VERSION)
		return -ESTALE;
	return revision_active(instance, revision);
}
