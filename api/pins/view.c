// SPDX-License-Identifier: GPL-2.0
/* Vports and their counters. view_rule.c and view_flow.c have the rest, view_pins.c shared code. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <string.h>

#include <bpf/bpf.h>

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

int view_vports(const char *instance, char ***names, size_t *nr)
{
	_cleanup_(cleanup_closedir) DIR *dir = NULL;
	const struct dirent *entry;
	struct dfw_revision revision;
	struct dfw_layout layout;
	char path[PATH_MAX], **found = NULL;
	size_t nr_found = 0, capacity = 0;
	int r = view_active(instance, &layout, &revision);

	if (r < 0)
		return r;
	/* A missing folder means an instance without vports. */
	dir = opendir(pin_path(instance, "vports", path));
	if (!dir && errno != ENOENT)
		return errno == EACCES ? -EPERM : -errno;
	while (dir && (entry = readdir(dir))) {
		/* dfwd makes a vport's folder under a name that begins with '.' and renames it. */
		if (!vport_name_valid(entry->d_name))
			continue;
		if (ARRAY_GROW(&found, nr_found, &capacity, 64) < 0 ||
		    !(found[nr_found] = strdup(entry->d_name))) {
			names_free(found, nr_found);
			return -ENOMEM;
		}
		nr_found++;
	}
	if (nr_found)
		qsort(found, nr_found, sizeof(*found), compare_names);
	*names = found;
	*nr = nr_found;
	return 0;
}

int view_vport(const char *instance, const char *name, struct view_vport *vport)
{
	_cleanup_close_ int fd = -1;
	uint32_t bank;
	int r = vport_read_config(instance, name, &vport->config, &bank);

	if (r == 0)
		r = fd = vport_map_open(instance, name, "state", sizeof(vport->state));
	return r < 0 ? r : array_read(fd, 0, &vport->state);
}

int view_device(const char *instance, uint32_t ifindex, char name[DFW_VPORT_NAME_LEN])
{
	_cleanup_close_ int fd = instance_map_open(instance, "port_slots", sizeof(uint32_t));
	struct dfw_vport_config config = {};
	struct dfw_revision revision;
	struct dfw_layout layout;
	uint32_t slot;
	int r = fd < 0 ? fd : bpf_map_lookup_elem(fd, &ifindex, &slot);

	if (r == 0)
		r = view_active(instance, &layout, &revision);
	if (r == 0)
		r = config_active(instance, slot, revision.bank, &config);
	snprintf(name, DFW_VPORT_NAME_LEN, "%.*s", DFW_VPORT_NAME_LEN - 1, config.name);
	return r;
}

int view_counters(const char *instance, const char *vport,
		  struct dfw_direction_counters counters[DFW_DIRECTIONS])
{
	_cleanup_close_ int fd =
		vport_name_valid(vport)
			? vport_map_open(instance, vport, "counters", sizeof(*counters))
			: -ENOENT;
	int r = fd < 0 ? fd : 0;

	for (uint32_t direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++)
		r = percpu_sum(fd, direction, &counters[direction], sizeof(*counters));
	return r;
}
