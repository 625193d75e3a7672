// SPDX-License-Identifier: GPL-2.0
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include <bpf/bpf.h>

#include "selftests/support/native_bpf/host_loader.h"

struct object host_object;

/* The offset of the file is the map's address, so that dup() and close() work. */
int host_descriptor(void *map)
{
	int fd = memfd_create("map", MFD_CLOEXEC);

	if (lseek(fd, (off_t)(uintptr_t)map, SEEK_SET) < 0)
		abort();
	return fd;
}

static struct host_map *map_behind(int fd)
{
	return (struct host_map *)(uintptr_t)lseek(fd, 0, SEEK_CUR);
}

int bpf_map_create(enum bpf_map_type map_type, const char *map_name, __u32 key_size,
		   __u32 value_size, __u32 max_entries, const struct bpf_map_create_opts *opts)
{
	(void)map_name;
	(void)opts;
	return host_descriptor(host_map_make(map_type, key_size, value_size, max_entries));
}

int bpf_map_update_elem(int fd, const void *key, const void *value, __u64 flags)
{
	return (int)host_map_update(map_behind(fd), key, value, flags);
}

int bpf_map_update_batch(int fd, const void *keys, const void *values, __u32 *count,
			 const struct bpf_map_batch_opts *opts)
{
	struct host_map *map = map_behind(fd);
	size_t key_bytes, value_bytes;
	const uint32_t type = host_map_shape(map, &key_bytes, &value_bytes);
	long r = 0;

	(void)opts;
	for (size_t i = 0; i < *count && r == 0; i++) {
		const void *key = (const char *)keys + i * key_bytes;

		if (type == BPF_MAP_TYPE_ARRAY_OF_MAPS) {
			host_map_free(host_map_lookup(map, key));
			host_map_put_inner(map, *(const uint32_t *)key,
					   map_behind(((const int *)values)[i]));
		} else {
			r = host_map_update(map, key, (const char *)values + i * value_bytes,
					    BPF_ANY);
		}
	}
	return (int)r;
}
