// SPDX-License-Identifier: GPL-2.0
/* Reads the vports and their counters from the pinned maps. */
#include <dirent.h>
#include <limits.h>

#include <bpf/bpf.h>

#include "common/base/sorted.h"
#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"

int view_vports(const char *instance, struct arena *arena, struct string_list *names)
{
	const struct dirent *entry;
	struct dfw_revision revision;
	char path[PATH_MAX];
	int r = view_active(instance, &revision);
	DIR *dir = r == 0 ? opendir(pin_path(instance, "vports", path)) : NULL;

	*names = (struct string_list){};
	/* Each vport has a directory of pinned maps in bpffs. If their parent directory is missing,
	 * the instance has no vports. */
	if (!dir && (r < 0 || errno == ENOENT))
		return r;
	if (!dir) {
		if (errno == EACCES)
			return -EPERM;
		return -errno;
	}
	/* Skip the bpffs directories of vports that dfwd is still creating, which are named
	 * NAME%new. */
	while ((entry = readdir(dir)))
		if (vport_name_valid(entry->d_name))
			*list_push(arena, names) = arena_strdup(arena, entry->d_name);
	closedir(dir);
	list_sort(names, compare_strings);
	return 0;
}

int view_vport(const char *instance, const char *name, struct view_vport *vport)
{
	uint32_t bank;
	int r = vport_read_config(instance, name, &vport->config, &bank);

	if (r < 0)
		return r;
	return vport_read_state(instance, name, &vport->state);
}

int view_device(const char *instance, uint32_t ifindex, char name[DFW_VPORT_NAME_LEN])
{
	struct dfw_vport_config config = {};
	struct dfw_revision revision;
	uint32_t slot;
	int r = instance_map_read(instance, "port_slots", ifindex, &slot, sizeof(slot));

	if (r == 0)
		r = view_active(instance, &revision);
	if (r == 0)
		r = view_config_active(instance, slot, revision.bank, &config);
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
	int r = MIN(fd, 0);

	for (uint32_t direction = 0; direction < DFW_DIRECTIONS && r == 0; direction++)
		r = percpu_sum(fd, direction, &counters[direction], sizeof(*counters));
	return r;
}

int view_would_drops(const char *instance, uint32_t slot,
		     struct dfw_direction_counters counters[DFW_DIRECTIONS])
{
	_cleanup_close_ int fd = instance_map_open(instance, "would_drops", sizeof(*counters));
	int r = MIN(fd, 0);

	memset(counters, 0, DFW_DIRECTIONS * sizeof(*counters));
	for (uint32_t i = 0; fd >= 0 && i < DFW_DIRECTIONS && (r == 0 || r == -ENOENT); i++)
		r = bpf_map_lookup_elem(fd, &(uint32_t){slot * DFW_DIRECTIONS + i}, &counters[i]);
	/* A direction has no element until monitor mode passes one of its packets. */
	if (r == -ENOENT)
		return 0;
	return r;
}
