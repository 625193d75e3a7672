/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_KERNEL_DATAPATH_H
#define SELFTESTS_KERNEL_DATAPATH_H

/*
 * Loads the datapath into the kernel without dfwd. The frames of BPF_PROG_RUN come from the
 * loopback device, which port_slots maps to a vport.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include <dfw/maps.h>
#include <dfw/vport.h>
#include <dfw/reason.h>
#include <dfw/ruleset.h>

#include "selftests/support/classifier/installer.h"
#include "loader/kernel/vport_maps.h"
#include "common/base/util.h"

#define LOOPBACK 1 /* the device of a frame in BPF_PROG_RUN */

static struct bpf_object *object;
static struct object object_maps;
static int program[DFW_DIRECTIONS], nr_cpus;

/* ---- Maps ------------------------------------------------------------------------------------ */

static inline void must(bool holds, const char *what)
{
	if (holds)
		return;
	fprintf(stderr, "%s: %s\n", what, strerror(errno));
	exit(EXIT_FAILURE);
}

static inline int fd_of(const char *name)
{
	int fd = bpf_object__find_map_fd_by_name(object, name);

	must(fd >= 0, name);
	return fd;
}

static inline void load_tables(const struct compiled *compiled)
{
	must(installer_tables(&object_maps, compiled, 0, 0) == 0, "the tables");
}

static inline void put_vport_map(const char *outer, uint32_t index, const char *pin,
				 const struct dfw_vport_config *config)
{
	_cleanup_close_ int map = vport_make_map(&object_maps, pin, config);

	must(map >= 0 && bpf_map_update_elem(fd_of(outer), &index, &map, BPF_ANY) == 0, outer);
}

/* Makes the maps of a vport. `config` gives everything except its rules and its profile. */
static inline void load_vport(const struct compiled *compiled, uint32_t vport,
			      struct dfw_vport_config config)
{
	static const char *const pins[] = {"flows",	"notes",  "queues",
					   "fragments", "limits", "counters"};
	const bool ready = config.flags & DFW_VPORT_READY;

	config.slot = vport;
	installer_config(compiled, &compiled->vports[vport], 0, &config);
	if (!ready)
		config.flags &= ~DFW_VPORT_READY;
	for (uint32_t bank = 0; bank < DFW_BANKS; bank++) {
		put_vport_map("configs", bank_index(vport, bank), "config", &config);
		put_vport_map("hits", bank_index(vport, bank), "hits", &config);
	}
	for (size_t i = 0; i < ARRAY_SIZE(pins); i++)
		put_vport_map(pins[i], vport, pins[i], &config);
	put_vport_map("states", vport, "state", &config);
}

static inline void flip(uint16_t revision)
{
	const struct dfw_revision next = {
		.generation = 1, .revision = revision, .bank = revision & 1};
	uint32_t zero = 0;

	must(bpf_map_update_elem(fd_of("active"), &zero, &next, BPF_ANY) == 0, "active");
}

/* Returns a descriptor of a vport's map. */
static inline int inner_of(const char *outer, uint32_t index)
{
	uint32_t id;
	int fd;

	must(bpf_map_lookup_elem(fd_of(outer), &index, &id) == 0, outer);
	fd = bpf_map_get_fd_by_id(id);
	must(fd >= 0, outer);
	return fd;
}

static inline struct dfw_vport_state state_of(uint32_t vport)
{
	_cleanup_close_ int fd = inner_of("states", vport);
	struct dfw_vport_state state;

	must(bpf_map_lookup_elem(fd, &(uint32_t){0}, &state) == 0, "state");
	return state;
}

/* Opens and loads the object of DFW_BUILD, or the one given. */
static inline void load_object(const char *given)
{
	const char *build = getenv("DFW_BUILD");
	char path[4096];

	snprintf(path, sizeof(path), "%s/bpf/dfw_tc.bpf.o", build ? build : "build");
	if (given)
		snprintf(path, sizeof(path), "%s", given);
	nr_cpus = libbpf_num_possible_cpus();
	object = installer_load(path, &object_maps);
	must(object && programs_link(object) >= 0, path);
	program[DFW_IN] = bpf_program__fd(bpf_object__find_program_by_name(object, "dfw_in"));
	program[DFW_OUT] = bpf_program__fd(bpf_object__find_program_by_name(object, "dfw_out"));
}

#endif
