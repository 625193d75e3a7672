// SPDX-License-Identifier: GPL-2.0
/* Wraps the map commands of bpf(2), and retries after transient errors. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "common/base/file.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "common/base/util.h"

#define TRIES	     10
#define TRY_AGAIN_US 5000 /* doubled each time: 5 s in all */

static bool again(int r, int *try)
{
	if ((r != -EBUSY && r != -EAGAIN && r != -EINTR) || *try >= TRIES)
		return false;
	usleep(TRY_AGAIN_US << (*try)++);
	return true;
}

int map_get(int map, const void *key, void *value)
{
	int r, try = 0;

	do
		r = bpf_map_lookup_elem(map, key, value);
	while (again(r, &try));
	return r;
}

int map_put(int map, const void *key, const void *value)
{
	int r, try = 0;

	do
		r = bpf_map_update_elem(map, key, value, BPF_ANY);
	while (again(r, &try));
	return r;
}

int map_remove(int map, const void *key)
{
	int r, try = 0;

	do
		r = bpf_map_delete_elem(map, key);
	while (again(r, &try));
	if (r == -ENOENT)
		return 0;
	return r;
}

struct map_keys map_list_keys(int map, struct arena *arena)
{
	struct map_keys keys = {};
	uint32_t key;

	while (bpf_map_get_next_key(map, keys.nr ? &keys.items[keys.nr - 1] : NULL, &key) == 0)
		*list_push(arena, &keys) = key;
	return keys;
}

int map_clear_percpu(int map, const void *key, size_t value_bytes)
{
	int cpus = libbpf_num_possible_cpus();
	_cleanup_free_ void *values =
		cpus < 0 ? NULL : calloc((size_t)cpus, (value_bytes + 7) & ~(size_t)7);

	if (cpus < 0)
		return cpus;
	if (!values)
		return -ENOMEM;
	return map_put(map, key, values);
}

int map_put_batch(int map, const uint32_t *keys, const void *values, size_t value_bytes, size_t nr)
{
	const char *bytes = values;
	size_t done = 0;
	int try = 0;

	while (done < nr) {
		uint32_t count = (uint32_t)(nr - done);
		int r = bpf_map_update_batch(map, keys + done, bytes + done * value_bytes, &count,
					     NULL);

		if (r != -EFAULT)
			done += count;
		if (r < 0 && !again(r, &try))
			return r;
	}
	return 0;
}

int map_read_array(int map, uint32_t count, size_t value_bytes, void **values)
{
	_cleanup_free_ char *read = calloc(count, value_bytes);
	_cleanup_free_ uint32_t *keys = calloc(count, sizeof(*keys));
	uint32_t got = count, last;
	int r;

	if (!read || !keys)
		return -ENOMEM;
	r = bpf_map_lookup_batch(map, NULL, &last, keys, read, &got, NULL);
	/* -ENOENT only means that the end of the map was reached. */
	if (r < 0 && r != -ENOENT)
		return r;
	if (got != count)
		return -ENOENT;
	*values = TAKE_PTR(read);
	return 0;
}

void *map_mmap(int map, size_t bytes)
{
	void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, map, 0);

	if (memory == MAP_FAILED)
		return NULL;
	return memory;
}

int map_info(int map, struct bpf_map_info *info)
{
	uint32_t bytes = sizeof(*info);

	memset(info, 0, sizeof(*info));
	return bpf_obj_get_info_by_fd(map, info, &bytes);
}

uint32_t map_id(int map)
{
	struct bpf_map_info info;

	if (map_info(map, &info) < 0)
		return 0;
	return info.id;
}

uint32_t map_inner_id(int outer, uint32_t index)
{
	uint32_t id;

	if (map_get(outer, &index, &id) < 0)
		return 0;
	return id;
}

int map_open_inner(int outer, uint32_t index)
{
	uint32_t id;
	int r = map_get(outer, &index, &id);

	if (r < 0)
		return r;
	return bpf_map_get_fd_by_id(id);
}

int program_run(int program, const void *data, size_t bytes, uint32_t *result)
{
	uint8_t padded[64] = {}; /* the kernel refuses data shorter than an Ethernet header */
	const bool pads = bytes < sizeof(padded);
	LIBBPF_OPTS(bpf_test_run_opts, options,
		    .data_in = pads ? memcpy(padded, data, bytes) : data,
		    .data_size_in = pads ? sizeof(padded) : bytes, .repeat = 1);
	int r = bpf_prog_test_run_opts(program, &options);

	*result = options.retval;
	return r;
}

const struct btf_member *btf_find_member(const struct btf *btf, int id, const char *name)
{
	const struct btf_type *type = id < 0 ? NULL : btf__type_by_id(btf, (uint32_t)id);

	for (int i = 0; type && btf_is_struct(type) && i < btf_vlen(type); i++)
		if (strcmp(btf__name_by_offset(btf, btf_members(type)[i].name_off), name) == 0)
			return &btf_members(type)[i];
	return NULL;
}

int pin_open(const char *path)
{
	return bpf_obj_get(path);
}

int pin_open_optional(const char *path, int *fd)
{
	*fd = pin_open(path);
	if (*fd >= 0 || *fd == -ENOENT)
		return 0;
	return fail_errno(*fd, "cannot open %s", path);
}

int pin_folder_open_optional(const char *path, DIR **dir)
{
	*dir = opendir(path);
	if (*dir || errno == ENOENT)
		return 0;
	return fail_errno(-errno, "cannot open %s", path);
}

char *pin_folder_next(DIR *dir)
{
	struct dirent *entry;

	while (dir && (entry = readdir(dir)))
		if (entry->d_name[0] != '.')
			return entry->d_name;
	return NULL;
}

void pin_folder_close(DIR **dir)
{
	if (*dir)
		closedir(*dir);
}

int pin_replace(int fd, const char *path)
{
	char temporary[PATH_MAX];
	int r;

	/* Names in bpffs may not hold a dot. */
	if (snprintf(temporary, sizeof(temporary), "%s" PIN_TEMPORARY, path) >=
	    (int)sizeof(temporary))
		return -ENAMETOOLONG;
	r = bpf_obj_pin(fd, temporary);
	if (r == -EEXIST && pin_remove(temporary) == 0)
		r = bpf_obj_pin(fd, temporary);
	if (r == 0 && rename(temporary, path) < 0) {
		r = -errno;
		unlink(temporary);
	}
	return r;
}

int pin_remove(const char *path)
{
	if (unlink(path) < 0 && errno != ENOENT)
		return -errno;
	return 0;
}

int pin_restore(int fd, const char *path)
{
	char folder[PATH_MAX];
	int r;

	if (access(path, F_OK) == 0 || errno != ENOENT)
		return 0;
	snprintf(folder, sizeof(folder), "%.*s", (int)(strrchr(path, '/') - path), path);
	if (fd < 0)
		r = fd;
	else if (access(folder, F_OK) == 0)
		r = 0;
	else
		r = directory_make(folder, 0700);
	if (r == 0)
		r = bpf_obj_pin(fd, path);
	if (r < 0)
		log_errno(r, "cannot restore the pin %s", path);
	return r == 0;
}
