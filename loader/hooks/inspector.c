// SPDX-License-Identifier: GPL-2.0
/* Attaches to the devices of an inline inspector. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include <linux/ethtool.h>

#include "common/base/file.h"
#include "loader/hooks/inspector.h"
#include "libdfw/pins/hook_state.h"
#include "libdfw/pins/view.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "loader/hooks/uplink.h"
#include "common/base/util.h"

static const struct hook_side sides[HOOK_SIDES] = {
	{"link_in", offsetof(struct programs, ips_in), .egress = false},
	{"link_out", offsetof(struct programs, ips_out), .egress = true},
};

static struct hook_owner inspector_owner(uint32_t ifindex)
{
	struct hook_owner owner = {.sides = sides};

	snprintf(owner.folder, sizeof(owner.folder), "inspectors/%u", ifindex);
	return owner;
}

/* Only the programs of the host's own vport may come before ours. */
static bool is_first_on_side(uint32_t ifindex, bool egress)
{
	struct tcx_programs programs;
	struct tc_filters filters;

	if (tcx_list(ifindex, egress, &programs) < 0 ||
	    tc_filters_list(ifindex, egress, &filters) < 0)
		return false;
	for (size_t i = 0; i < filters.nr && programs.nr < ARRAY_SIZE(programs.ids); i++)
		programs.ids[programs.nr++] = filters.list[i].program;
	for (size_t i = 0; i < programs.nr; i++)
		if (!program_is_named(programs.ids[i], "dfw_host_"))
			return program_is_named(programs.ids[i], "dfw_ips_");
	return false;
}

bool inspector_is_attached(uint32_t ifindex)
{
	return is_first_on_side(ifindex, false) && is_first_on_side(ifindex, true);
}

int inspector_attach(const struct hooks *hooks, uint32_t ifindex)
{
	const struct hook_owner owner = inspector_owner(ifindex);

	return hooks_repair(hooks, &owner, ifindex);
}

int inspector_end_offloads(const char *device)
{
	struct ethtool_value checksums = {.cmd = ETHTOOL_GTXCSUM};
	const int r = uplink_ethtool(device, &checksums);

	if (r < 0 || !checksums.data)
		return r;
	/* Segmentation offload depends on this one. */
	return uplink_ethtool(device, &(struct ethtool_value){.cmd = ETHTOOL_STXCSUM});
}

int inspector_detach(const char *instance, const char *run_dir, uint32_t ifindex)
{
	const struct hook_owner owner = inspector_owner(ifindex);
	char path[PATH_MAX];
	int r = hooks_end_links(pin_path(instance, owner.folder, path), sides);

	if (r == 0)
		r = hooks_end_filters(run_dir, ifindex);
	if (r < 0)
		return r;
	r = directory_remove(path);
	if (r < 0)
		return fail_errno(r, "cannot remove %s", path);
	return 0;
}

int inspectors_end_all(const char *instance, const char *run_dir)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_close_ int map = -1;
	struct dfw_steered_device device;
	struct map_keys devices;
	char path[PATH_MAX];
	int r = pin_open_optional(pin_path(instance, "steered_devices", path), &map);

	if (r < 0 || map < 0)
		return r;
	devices = map_list_keys(map, &arena);
	for (size_t i = 0; i < devices.nr && r == 0; i++)
		if (map_get(map, &devices.items[i], &device) == 0 && device.other)
			r = inspector_detach(instance, run_dir, devices.items[i]);
	return r;
}
