/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VIEW_PINS_H
#define DFW_VIEW_PINS_H

/* Shared code of the view: opens pinned maps and reads them whole. */

#include <stddef.h>
#include <stdint.h>

#include "clock.h"
#include "view.h"

/* Opens a pinned map and checks its value size (4 for a map of maps). Returns a descriptor,
 * -ENOENT, -EPERM, or -ESTALE for a map of another layout. */
int map_open(const char *path, size_t value_size);

/* Like map_open, for a map of the instance or of a vport. */
int instance_map_open(const char *instance, const char *part, size_t value_size);
int vport_map_open(const char *instance, const char *vport, const char *part, size_t value_size);

/* Like map_open, for the map with that id. */
int map_open_id(uint32_t id, size_t value_size);

/* The map that an ARRAY_OF_MAPS holds at `index`. */
int inner_map_open(int outer_fd, uint32_t index, size_t value_size);

/* Element `index` of an ARRAY. 0 or a negative errno. */
int array_read(int fd, uint32_t index, void *value);

/* Calls `each` for every element, in batches if possible. Stops at a nonzero result and returns
 * it. */
int map_each(int fd, int (*each)(const void *key, const void *value, void *data), void *data);

/* Reads the vport's active configuration and the number of its bank. */
int vport_read_config(const char *instance, const char *vport, struct dfw_vport_config *config,
		      uint32_t *bank);

#endif
