// SPDX-License-Identifier: GPL-2.0
/* Vports and their counters. view_rule.c and view_flow.c have the rest, view_pins.c shared code. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <string.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>

#include "util.h"
#include "view_pins.h"

static void cleanup_closedir(DIR **dir)
{
	if (*dir)
		closedir(*dir);
}

void names_free(char **names, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		free(names[i]);
	free(names);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static int names_add(char ***names, size_t *nr, const char *name)
{
	char **more = realloc(*names, (*nr + 1) * sizeof(**names));

	if (!more)
		return -ENOMEM;
	*names = more;
	more[*nr] = strdup(name);
	if (!more[*nr])
		return -ENOMEM;
	(*nr)++;
	return 0;
}

/* A missing folder means an instance without vports. */
static int read_names(const char *path, char ***names, size_t *nr)
{
	_cleanup_(cleanup_closedir) DIR *dir = opendir(path);
	struct dirent *entry;
	int r;

	if (!dir)
		return errno == ENOENT ? 0 : errno == EACCES ? -EPERM : -errno;
	while ((entry = readdir(dir))) {
		/* dfwd makes a vport's folder under a name that begins with '.' and renames it. */
		if (!vport_name_valid(entry->d_name))
			continue;
		r = names_add(names, nr, entry->d_name);
		if (r < 0)
			return r;
	}
	return 0;
}

int view_vports(const char *instance, char ***names, size_t *nr)
{
	struct dfw_layout layout;
	struct dfw_revision revision;
	char path[PATH_MAX];
	char **found = NULL;
	size_t nr_found = 0;
	int r = view_active(instance, &layout, &revision);

	if (r < 0)
		return r;
	r = read_names(pin_path(instance, "vports", path), &found, &nr_found);
	if (r < 0) {
		names_free(found, nr_found);
		return r;
	}
	if (nr_found)
		qsort(found, nr_found, sizeof(*found), compare_names);
	*names = found;
	*nr = nr_found;
	return 0;
}

int view_state(const char *instance, const char *name, struct dfw_vport_state *state)
{
	_cleanup_close_ int fd = vport_map_open(instance, name, "state", sizeof(*state));

	return fd < 0 ? fd : array_read(fd, 0, state);
}

int view_vport(const char *instance, const char *name, struct view_vport *vport)
{
	uint32_t bank;
	int r = vport_read_config(instance, name, &vport->config, &bank);

	return r < 0 ? r : view_state(instance, name, &vport->state);
}

static int view_slot(const char *instance, uint32_t slot, char name[DFW_VPORT_NAME_LEN])
{
	_cleanup_close_ int configs = -1, map = -1;
	struct dfw_vport_config config;
	struct dfw_revision revision;
	struct dfw_layout layout;
	int r = view_active(instance, &layout, &revision);

	if (r == 0)
		r = configs = instance_map_open(instance, "configs", sizeof(uint32_t));
	if (r >= 0)
		r = map = inner_map_open(configs, slot * DFW_BANKS + revision.bank, sizeof(config));
	if (r >= 0)
		r = array_read(map, 0, &config);
	if (r == 0)
		snprintf(name, DFW_VPORT_NAME_LEN, "%.*s", DFW_VPORT_NAME_LEN - 1, config.name);
	return r;
}

int view_device(const char *instance, uint32_t ifindex, char name[DFW_VPORT_NAME_LEN])
{
	_cleanup_close_ int fd = instance_map_open(instance, "port_slots", sizeof(uint32_t));
	uint32_t slot;
	int r = fd < 0 ? fd : bpf_map_lookup_elem(fd, &ifindex, &slot);

	name[0] = '\0';
	return r < 0 ? r : view_slot(instance, slot, name);
}

/* The counters' struct is made of u64 only. */
static void add_counter_words(void *sum, const void *part, size_t bytes)
{
	uint64_t *to = sum;
	const uint64_t *from = part;

	for (size_t i = 0; i < bytes / sizeof(*to); i++)
		to[i] += from[i];
}

int view_counters(const char *instance, const char *vport,
		  struct dfw_direction_counters counters[DFW_DIRECTIONS])
{
	_cleanup_close_ int fd = -1;
	_cleanup_free_ struct dfw_direction_counters *parts = NULL;
	int cpus = libbpf_num_possible_cpus();
	int r;

	if (cpus < 0)
		return cpus;
	if (!vport_name_valid(vport))
		return -ENOENT;
	fd = vport_map_open(instance, vport, "counters", sizeof(*parts));
	if (fd < 0)
		return fd;
	parts = calloc((size_t)cpus, sizeof(*parts));
	if (!parts)
		return -ENOMEM;
	memset(counters, 0, DFW_DIRECTIONS * sizeof(*counters));
	for (uint32_t direction = 0; direction < DFW_DIRECTIONS; direction++) {
		r = array_read(fd, direction, parts);
		if (r < 0)
			return r;
		for (int cpu = 0; cpu < cpus; cpu++)
			add_counter_words(&counters[direction], &parts[cpu], sizeof(*parts));
	}
	return 0;
}
