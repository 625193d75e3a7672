/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VIEW_PINS_H
#define DFW_VIEW_PINS_H

/* Opens and reads an instance's pinned BPF maps. Each vport has two copies (banks) of its
 * configuration, and a policy change switches from one to the other. */

#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "libdfw/pins/view.h"

/* Opens a pinned map and checks its value size (4 for a map of maps). Returns a descriptor,
 * -ENOENT, -EPERM, or -ESTALE for a map of another layout. */
int map_open(const char *path, size_t value_size);

/* Like map_open, for a map of the instance or of a vport. */
int instance_map_open(const char *instance, const char *part, size_t value_size);
/* Like map_open, for the vport's map `part`. */
int vport_map_open(const char *instance, const char *vport, const char *part, size_t value_size);

/* Like map_open, for the map that the instance's ARRAY_OF_MAPS `part` holds at `index`. */
int inner_map_open(const char *instance, const char *part, uint32_t index, size_t value_size);
/* Reads one element of the instance's map `part`. Returns 0, or an error as map_open does. */
int instance_map_read(const char *instance, const char *part, uint32_t key, void *value,
		      size_t value_size);

/* Sums element `index` of a PERCPU_ARRAY, whose `bytes` are all u64, over the CPUs. */
int percpu_sum(int fd, uint32_t index, void *sum, size_t bytes);

/* Calls `each` for every element. Stops at a nonzero result and returns it. */
int map_each(int fd, int (*each)(const void *key, const void *value, void *data), void *data);

/* Cheap checks, for walks over all vports. True is certain; after an error they return false. */

/* Whether no packet has ever hit a rule of the vport. */
bool vport_has_no_hits(const char *instance, const char *vport);

struct string_set;
/* Adds the names of the vports whose flow tables are not empty. The kernel searches for them, so
 * an idle vport costs no system call. Returns 0 or a negative errno. */
int vports_with_flows(const char *instance, struct string_set *names);

/* Reads the configuration that the datapath uses. A vport's own pin may lag behind a policy
 * switch. */
int view_config_active(const char *instance, uint32_t slot, uint32_t bank,
		       struct dfw_vport_config *config);

/* Reads the configurations of many vports. Set `instance`, and zero the rest. */
struct config_reader {
	const char *instance;
	/* Optional: the ifindex of each slot's device. For a vport without a device, the pinned
	 * configuration is then taken as it is. That saves a lookup in a map of maps, which waits
	 * for an RCU grace period before Linux 6.8. */
	const uint32_t *devices;
	bool is_open;
	int active, configs; /* descriptors of the maps with these names */
	/* which of the two configuration copies was active at the last lookup */
	uint32_t bank;
};

/* Reads the vport's active configuration. Returns 0, or an error as map_open() does. */
int view_config_reader_get(struct config_reader *reader, const char *vport,
			   struct dfw_vport_config *config);
/* Closes the maps, if they are open. */
void view_config_reader_close(struct config_reader *reader);

/* Reads the vport's counters of flows. Returns 0, or an error as map_open() does. */
int vport_read_state(const char *instance, const char *vport, struct dfw_vport_state *state);
/* Reads the vport's active configuration and the number of its bank. */
int vport_read_config(const char *instance, const char *vport, struct dfw_vport_config *config,
		      uint32_t *bank);

#endif
