/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_TEMPLATES_H
#define SELFTESTS_TEMPLATES_H

/* Inner maps for tests that load a BPF object without dfwd. */

#include <stdint.h>

#include <bpf/libbpf.h>

#define TEMPLATES_MAX 32

struct map_template {
	const struct bpf_map *outer;
	enum bpf_map_type type;
	uint32_t key_bytes, value_bytes, entries, flags;
	uint32_t btf_key, btf_value; /* type ids in the object's BTF */
};

struct templates {
	const struct bpf_object *object;
	struct map_template items[TEMPLATES_MAX];
	size_t nr;
};

/* Saves the templates of an open object's inner maps. libbpf forgets them when it loads. */
void templates_note(struct templates *templates, struct bpf_object *object);

/* Makes an inner map and puts it into the loaded object's map `outer` at `index`. `entries` 0: as
 * many as the template has. Returns the map's fd, or a negative errno. */
int templates_make(const struct templates *templates, const char *outer, uint32_t index,
		   uint32_t entries);

/* Writes the first `nr` values of an array. Returns 0 or a negative errno. */
int array_fill(int map, const void *values, size_t nr);

#endif
