/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_HOST_LOADER_H
#define SELFTESTS_HOST_LOADER_H

/* Lets dfwd's code make and fill the maps of host_maps.h: host_loader.c takes the place of the few
 * functions of libbpf that it calls. */

#include "selftests/support/native_bpf/host_maps.h"
#include "loader/kernel/object.h"

extern struct object host_object;

/* Returns a descriptor for a map. */
int host_descriptor(void *map);

/* Makes a declared map of maps, and enters it into host_object. */
#define HOST_LOADED(declared)                                                             \
	do {                                                                              \
		typeof((declared).values[0]) inner = NULL;                                \
		host_object.declared =                                                    \
			(struct outer_map){host_descriptor(HOST_OUTER(declared)),         \
					   {.type = HOST_NUMBER(inner, type),             \
					    .key_bytes = HOST_SIZE(inner, key),           \
					    .value_bytes = HOST_SIZE(inner, value),       \
					    .entries = HOST_NUMBER(inner, max_entries)}}; \
	} while (0)

#endif
