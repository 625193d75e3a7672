// SPDX-License-Identifier: GPL-2.0
/* Verifies that dfwd runs in the network namespace to which the pinned maps belong. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/socket.h>

#include <bpf/bpf.h>

#include <dfw/maps.h>
#include <dfw/path.h>
#include <dfw/vport.h>

#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/namespace.h"
#include "loader/hooks/uplink.h"
#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"

int namespace_cookie(uint64_t *cookie)
{
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	socklen_t bytes = sizeof(*cookie);

	if (fd < 0 || getsockopt(fd, SOL_SOCKET, SO_NETNS_COOKIE, cookie, &bytes) < 0)
		return fail_errno(-errno, "cannot tell which network namespace this is");
	return 0;
}

/* Returns the network namespace cookie that the pinned maps record, or 0 if there is none. */
static uint64_t pinned_cookie(const char *instance)
{
	struct dfw_layout layout;
	_cleanup_close_ int map = instance_map_open(instance, "layout", sizeof(layout));

	if (map_get(map, ONLY_KEY, &layout) < 0)
		return 0;
	return layout.netns;
}

/* ---- Finding attachments --------------------------------------------------------------------- */

enum attached {
	ATTACHED_NOTHING,
	ATTACHED_FILTER, /* a clsact filter may be attached; filters have no pin that would tell */
	ATTACHED_LINK,
};

/* Checks whether a pinned link still has a device. The link outlives it, and then has ifindex 0. */
static enum attached link_attached(const char *instance, const char *folder, const char *pin,
				   bool *pinned)
{
	char part[NAME_MAX + 32], path[PATH_MAX];
	struct bpf_link_info info = {};
	uint32_t bytes = sizeof(info);
	_cleanup_close_ int link = -1;

	snprintf(part, sizeof(part), "%s/%s", folder, pin);
	link = pin_open(pin_path(instance, part, path));
	if (link < 0)
		return ATTACHED_NOTHING;
	*pinned = true;
	/* info.tcx, which headers of 6.1 lack, begins like info.xdp. */
	if (bpf_obj_get_info_by_fd(link, &info, &bytes) == 0 && info.xdp.ifindex == 0)
		return ATTACHED_NOTHING;
	return ATTACHED_LINK;
}

/* Returns what is attached for the vport or uplink with this pin folder. `known` says that the maps
 * record a device for it. */
static enum attached folder_attached(const char *instance, const char *folder, bool known)
{
	bool pinned = false;
	enum attached in = link_attached(instance, folder, "link_in", &pinned);
	enum attached out = link_attached(instance, folder, "link_out", &pinned);

	if (in || out)
		return ATTACHED_LINK;
	if (known && !pinned)
		return ATTACHED_FILTER;
	return ATTACHED_NOTHING;
}

/* Whether the map port_slots has a device for the vport. If the vport's configuration cannot be
 * read, any device in the map counts. */
static bool has_slot(const char *instance, const char *name, int port_slots)
{
	struct dfw_vport_config config;
	_cleanup_close_ int map = vport_map_open(instance, name, "config", sizeof(config));
	const bool readable = map_get(map, ONLY_KEY, &config) == 0;
	uint32_t ifindex, *from = NULL, slot;

	while (bpf_map_get_next_key(port_slots, from, &ifindex) == 0) {
		if (!readable || (map_get(port_slots, &ifindex, &slot) == 0 && slot == config.slot))
			return true;
		from = &ifindex;
	}
	return false;
}

static enum attached vports_attached(const char *instance, int port_slots)
{
	enum attached max = ATTACHED_NOTHING;
	char folder[NAME_MAX + 16], path[PATH_MAX];
	_cleanup_folder_ DIR *dir = opendir(pin_path(instance, "vports", path));
	const char *name;

	while ((name = pin_folder_next(dir))) {
		enum attached one;

		snprintf(folder, sizeof(folder), "vports/%s", name);
		one = folder_attached(instance, folder, has_slot(instance, name, port_slots));
		if (one > max)
			max = one;
	}
	return max;
}

static enum attached uplinks_attached(const char *instance, int uplink_list)
{
	enum attached max = ATTACHED_NOTHING;
	struct dfw_uplink uplink;

	for (uint32_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		char folder[UPLINK_FOLDER_LEN];
		enum attached one;

		if (map_get(uplink_list, &i, &uplink) < 0 || !uplink.name[0])
			continue;
		one = folder_attached(instance, uplink_folder(uplink.name, folder), uplink.ifindex);
		if (one > max)
			max = one;
	}
	return max;
}

/* ---- A namespace that has gone --------------------------------------------------------------- */

static int forget_vports(int port_slots, int near_slots)
{
	const uint32_t none = 0;
	uint32_t ifindex;
	int r = 0;

	while (r == 0 && bpf_map_get_next_key(port_slots, NULL, &ifindex) == 0) {
		if (ifindex < DFW_NEAR_SLOTS)
			r = map_put(near_slots, &ifindex, &none);
		if (r == 0)
			r = map_remove(port_slots, &ifindex);
	}
	return r;
}

static int forget_uplinks(int uplink_list)
{
	struct dfw_uplink uplink;
	int r = 0;

	for (uint32_t i = 0; uplink_list >= 0 && i < DFW_MAX_UPLINKS && r == 0; i++) {
		r = map_get(uplink_list, &i, &uplink);
		if (r < 0 || !uplink.ifindex)
			continue;
		uplink.ifindex = 0;
		uplink.hook = DFW_UPLINK_NONE;
		r = map_put(uplink_list, &i, &uplink);
	}
	return r;
}

/* ---- Both ------------------------------------------------------------------------------------ */

static int refuse_namespace(const char *instance, enum attached attached)
{
	char path[PATH_MAX];

	pin_path(instance, NULL, path);
	if (attached == ATTACHED_LINK)
		return fail(
			-ESTALE,
			"the pins of instance %s, %s, are part of another network namespace, where "
			"they enforce: start dfwd there, by `nsenter --net=FILE dfwd -i %s`",
			instance, path, instance);
	return fail(-ESTALE,
		    "the pins of instance %s, %s, are part of another network namespace, where "
		    "filters of its devices may enforce: start dfwd there, by `nsenter --net=FILE "
		    "dfwd -i %s`, or if that namespace has gone, `rm -r %s`",
		    instance, path, instance, path);
}

bool namespace_is_ours(const char *instance)
{
	uint64_t pinned = pinned_cookie(instance), ours;

	return !pinned || (namespace_cookie(&ours) == 0 && pinned == ours);
}

/* Returns what is attached for the vport that protects the host on all devices. */
static enum attached host_attached(const char *instance)
{
	char path[PATH_MAX], folder[NAME_MAX + 8];
	_cleanup_folder_ DIR *devices = opendir(pin_path(instance, "host", path));
	const char *name;

	while ((name = pin_folder_next(devices))) {
		enum attached attached;

		snprintf(folder, sizeof(folder), "host/%s", name);
		attached = folder_attached(instance, folder, true);
		if (attached)
			return attached;
	}
	return ATTACHED_NOTHING;
}

int namespace_check(const char *instance)
{
	_cleanup_close_ int port_slots =
		instance_map_open(instance, "port_slots", sizeof(uint32_t));
	_cleanup_close_ int near_slots =
		instance_map_open(instance, "near_slots", sizeof(uint32_t));
	_cleanup_close_ int uplink_list =
		instance_map_open(instance, "uplink_list", sizeof(struct dfw_uplink));
	uint64_t pinned = pinned_cookie(instance), ours;
	enum attached vports, uplinks;
	int r = namespace_cookie(&ours);

	if (r < 0 || !pinned || pinned == ours)
		return r;
	vports = vports_attached(instance, port_slots);
	if (!vports)
		vports = host_attached(instance);
	uplinks = uplinks_attached(instance, uplink_list);
	if (vports || uplinks)
		return refuse_namespace(instance, vports > uplinks ? vports : uplinks);
	log_notice("the network namespace of instance %s has gone with its devices: its pins are "
		   "taken over here",
		   instance);
	r = forget_vports(port_slots, near_slots);
	if (r == 0)
		r = forget_uplinks(uplink_list);
	if (r < 0)
		return fail_errno(r, "cannot forget its devices");
	return 0;
}
