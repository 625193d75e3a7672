// SPDX-License-Identifier: GPL-2.0
/* Vports and their counters. view_rule.c and view_flow.c have the rest, view_pins.c shared code. */
#include <dirent.h>
#include <limits.h>

#include "util.h"
#include "view_pins.h"

void names_free(char **names, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		free(names[i]);
	free(names);
}

/* For scandir(). dfwd makes a vport's folder under a name that begins with '.', and renames it. */
static int is_vport_folder(const struct dirent *entry)
{
	return vport_name_valid(entry->d_name);
}

/* For scandir(): alphasort() would ask the locale. */
static int compare_names(const struct dirent **a, const struct dirent **b)
{
	return strcmp((*a)->d_name, (*b)->d_name);
}

int view_vports(const char *instance, char ***names, size_t *nr)
{
	_cleanup_free_ struct dirent **entries = NULL;
	struct dfw_revision revision;
	struct dfw_layout layout;
	char path[PATH_MAX];
	int found, r = view_active(instance, &layout, &revision);

	if (r < 0)
		return r;
	found = scandir(pin_path(instance, "vports", path), &entries, is_vport_folder,
			compare_names);
	/* A missing folder means an instance without vports. */
	if (found < 0 && errno != ENOENT)
		return errno == EACCES ? -EPERM : -errno;
	*nr = 0;
	*names = found > 0 ? calloc((size_t)found, sizeof(**names)) : NULL;
	for (int i = 0; i < found; i++) {
		if (!*names || !((*names)[(*nr)++] = strdup(entries[i]->d_name)))
			r = -ENOMEM;
		free(entries[i]);
	}
	if (r < 0)
		names_free(TAKE_PTR(*names), *nr);
	return r;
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
	struct dfw_vport_config config = {};
	struct dfw_revision revision;
	struct dfw_layout layout;
	uint32_t slot;
	int r = instance_map_read(instance, "port_slots", ifindex, &slot, sizeof(slot));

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
