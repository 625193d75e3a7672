// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <bpf/bpf.h>

#include "templates.h"
#include "util.h"

void templates_note(struct templates *templates, struct bpf_object *object)
{
	struct bpf_map *map;

	*templates = (struct templates){.object = object};
	bpf_object__for_each_map(map, object)
	{
		const struct bpf_map *inner = bpf_map__inner_map(map);

		if (inner && templates->nr < TEMPLATES_MAX)
			templates->items[templates->nr++] = (struct map_template){
				.outer = map,
				.type = bpf_map__type(inner),
				.key_bytes = bpf_map__key_size(inner),
				.value_bytes = bpf_map__value_size(inner),
				.entries = bpf_map__max_entries(inner),
				.flags = bpf_map__map_flags(inner),
				.btf_key = bpf_map__btf_key_type_id(inner),
				.btf_value = bpf_map__btf_value_type_id(inner),
			};
	}
}

/* Linux 6.1 refuses an inner map without the template's BTF, see
 * findings/bpf-inner-map-needs-btf-on-6.1.sh. */
int templates_make(const struct templates *templates, const char *outer, uint32_t index,
		   uint32_t entries)
{
	const struct map_template *like = templates->items, *end = like + templates->nr;
	LIBBPF_OPTS(bpf_map_create_opts, options);
	_cleanup_close_ int fd = -1;
	int r;

	while (like < end && strcmp(bpf_map__name(like->outer), outer) != 0)
		like++;
	if (like == end)
		return -ENOENT;
	options.map_flags = like->flags;
	options.btf_fd = (uint32_t)bpf_object__btf_fd(templates->object);
	options.btf_key_type_id = like->btf_key;
	options.btf_value_type_id = like->btf_value;
	fd = bpf_map_create(like->type, outer, like->key_bytes, like->value_bytes,
			    entries ? entries : like->entries, &options);
	if (fd < 0)
		return fd;
	r = bpf_map_update_elem(bpf_map__fd(like->outer), &index, &fd, BPF_ANY);
	return r < 0 ? r : TAKE_FD(fd);
}

int array_fill(int map, const void *values, size_t nr)
{
	_cleanup_free_ uint32_t *keys = calloc(nr + 1, sizeof(*keys));
	LIBBPF_OPTS(bpf_map_batch_opts, options);
	uint32_t count = (uint32_t)nr;

	if (!keys)
		return -ENOMEM;
	for (uint32_t i = 0; i < nr; i++)
		keys[i] = i;
	return nr ? bpf_map_update_batch(map, keys, values, &count, &options) : 0;
}
