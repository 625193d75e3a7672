// SPDX-License-Identifier: GPL-2.0
/* Attaches the XDP and tc programs to an uplink, the device that leads to the wire. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <linux/ethtool.h>
#include <linux/sockios.h>

#include "common/base/file.h"
#include "loader/hooks/filters.h"
#include "libdfw/model/vports/links.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "loader/hooks/uplink.h"
#include "common/base/util.h"
#include "libdfw/pins/view.h"
#include "loader/hooks/xdp.h"
#include "loader/hooks/xdp_lease.h"

static const struct hook_side sides[HOOK_SIDES] = {
	{"link_in", offsetof(struct programs, wire_in), .egress = false},
	{"link_out", offsetof(struct programs, wire_out), .egress = true},
};

struct uplink *uplinks_find(struct uplink *const *uplinks, const char *name)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
		if (uplinks[i] && strcmp(uplinks[i]->name, name) == 0)
			return uplinks[i];
	return NULL;
}

struct uplink *uplinks_find_ifindex(struct uplink *const *uplinks, uint32_t ifindex)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
		if (uplinks[i] && uplinks[i]->ifindex == ifindex)
			return uplinks[i];
	return NULL;
}

struct hook_owner uplink_owner(const struct uplink *uplink)
{
	struct hook_owner owner = {.sides = sides};

	uplink_folder(uplink->name, owner.folder);
	return owner;
}

static const char *pin_of(const struct hooks *hooks, const struct uplink *uplink, const char *pin,
			  char *path)
{
	char folder[UPLINK_FOLDER_LEN], part[UPLINK_FOLDER_LEN + 16];

	snprintf(part, sizeof(part), "%s%s%s", uplink_folder(uplink->name, folder), pin ? "/" : "",
		 pin ? pin : "");
	return pin_path(hooks->object->instance, part, path);
}

/* ---- Native, or not -------------------------------------------------------------------------- */

int uplink_ethtool(const char *device, void *command)
{
	/* The ioctl works on any socket, and dfwd's systemd unit allows AF_UNIX. */
	_cleanup_close_ int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct ifreq request = {.ifr_data = command};

	device_name_bytes(device, request.ifr_name);
	if (fd < 0 || ioctl(fd, SIOCETHTOOL, &request) < 0)
		return -errno;
	return 0;
}

/* Drivers on which XDP costs more than it gains. Either it forces large packets to be segmented (on
 * a veth pair, between a VM and its host), or the lower devices are hidden. `auto` uses tc for
 * these. */
static const struct {
	const char *driver;
	enum dfw_uplink_cause cause;
} costly[] = {
	{"veth", DFW_UPLINK_CAUSE_VETH},	  {"tun", DFW_UPLINK_CAUSE_VIRTUAL},
	{"virtio_net", DFW_UPLINK_CAUSE_VIRTUAL}, {"vmxnet3", DFW_UPLINK_CAUSE_VIRTUAL},
	{"vif", DFW_UPLINK_CAUSE_VIRTUAL},	  {"hv_netvsc", DFW_UPLINK_CAUSE_VIRTUAL},
	{"bonding", DFW_UPLINK_CAUSE_STACKED},	  {"team", DFW_UPLINK_CAUSE_STACKED},
};

static enum dfw_uplink_cause driver_cause(const char *device)
{
	struct ethtool_drvinfo info = {.cmd = ETHTOOL_GDRVINFO};

	if (uplink_ethtool(device, &info) == 0)
		for (size_t i = 0; i < ARRAY_SIZE(costly); i++)
			if (strcmp(info.driver, costly[i].driver) == 0)
				return costly[i].cause;
	return DFW_UPLINK_CAUSE_NONE;
}

static const char *cause_text(enum dfw_uplink_cause cause)
{
	static const char *const texts[] = {
#define CAUSE_TEXT(symbol, name, help) help,
		DFW_UPLINK_CAUSES(CAUSE_TEXT)
#undef CAUSE_TEXT
	};

	return texts[cause];
}

static enum dfw_uplink_cause error_cause(int r)
{
	switch (r) {
	case -EOPNOTSUPP:
		return DFW_UPLINK_CAUSE_UNSUPPORTED;
	case -EBUSY:
		return DFW_UPLINK_CAUSE_TAKEN;
	}
	return DFW_UPLINK_CAUSE_NONE;
}

/* Turns off the NIC's VLAN tag stripping. XDP cannot see a stripped tag, and would treat the frame
 * as untagged. */
static int show_tags(struct uplink *uplink)
{
	struct ethtool_value flags = {.cmd = ETHTOOL_GFLAGS};
	int r = uplink_ethtool(uplink->name, &flags);

	if (r == -EOPNOTSUPP || (r == 0 && !(flags.data & ETH_FLAG_RXVLAN)))
		return 0;
	if (r == 0)
		r = uplink_ethtool(
			uplink->name,
			&(struct ethtool_value){ETHTOOL_SFLAGS, flags.data & ~ETH_FLAG_RXVLAN});
	if (r == 0)
		r = uplink_ethtool(uplink->name, &flags);
	if (r == 0 && flags.data & ETH_FLAG_RXVLAN)
		return -EOPNOTSUPP;
	uplink->strips = r == 0;
	return r;
}

static void hide_tags(struct uplink *uplink)
{
	struct ethtool_value flags = {.cmd = ETHTOOL_GFLAGS};

	if (!uplink->strips || uplink_ethtool(uplink->name, &flags) < 0)
		return;
	flags = (struct ethtool_value){ETHTOOL_SFLAGS, flags.data | ETH_FLAG_RXVLAN};
	uplink->strips = uplink_ethtool(uplink->name, &flags) < 0;
}

static int attach_xdp(const struct hooks *hooks, struct uplink *uplink, uint32_t ifindex,
		      bool generic)
{
	char path[PATH_MAX];
	const struct xdp_hook hook = {
		.ifindex = ifindex,
		.index = uplink->number,
		.generic = generic,
		.pin = pin_of(hooks, uplink, "xdp", path),
	};
	struct xdp_state state;
	int r = show_tags(uplink);

	if (r < 0) {
		uplink->cause = DFW_UPLINK_CAUSE_HIDDEN_TAGS;
		return r;
	}
	r = xdp_attach(hooks->object, &hook);
	uplink->cause = error_cause(r);
	if (r == 0)
		r = xdp_find(hooks->object, ifindex, &state);
	if (r < 0) {
		hide_tags(uplink);
		return r;
	}
	uplink->hook = generic ? DFW_UPLINK_GENERIC : DFW_UPLINK_NATIVE;
	uplink->dispatcher = state.dispatcher;
	return 0;
}

static int fail_xdp(const struct uplink *uplink, int r)
{
	if (uplink->attach_failed) /* already logged */
		return r;
	if (r == -ENOENT)
		return fail(
			r,
			"uplink %s: libxdp does not find its dispatcher, xdp-dispatcher.o, which "
			"comes with it",
			uplink->name);
	if (!uplink->cause)
		return fail_errno(r, "uplink %s: cannot attach the XDP program", uplink->name);
	return fail(r, "uplink %s: no XDP in mode %s: %s", uplink->name,
		    enum_name(&type_uplink_mode, uplink->mode), cause_text(uplink->cause));
}

static void warn_of_hidden_tags(const struct uplink *uplink)
{
	if (driver_cause(uplink->name) == DFW_UPLINK_CAUSE_VETH)
		log_notice("uplink %s: XDP does not see VLAN tags that the veth pair's other end "
			   "leaves to its device: `ethtool -K DEVICE txvlan off` there, if there "
			   "are VLANs",
			   uplink->name);
}

static int choose_hook(const struct hooks *hooks, struct uplink *uplink, uint32_t ifindex)
{
	int r;

	uplink->hook = DFW_UPLINK_TC;
	if (uplink->mode == UPLINK_AUTO)
		uplink->cause = driver_cause(uplink->name);
	else
		uplink->cause = DFW_UPLINK_CAUSE_NONE;
	if (uplink->cause)
		return 0;
	r = attach_xdp(hooks, uplink, ifindex, uplink->mode == UPLINK_GENERIC);
	if (r == 0 && uplink->mode != UPLINK_AUTO)
		warn_of_hidden_tags(uplink);
	if (r < 0 && uplink->mode == UPLINK_AUTO && uplink->cause) {
		log_notice("uplink %s: without XDP: %s", uplink->name, cause_text(uplink->cause));
		return 0;
	}
	if (r < 0)
		return fail_xdp(uplink, r);
	return 0;
}

/* ---- Attaching ------------------------------------------------------------------------------- */

static int detach_xdp(const struct hooks *hooks, struct uplink *uplink, uint32_t ifindex)
{
	char path[PATH_MAX];
	int r = xdp_end(hooks->object->paths, ifindex);

	if (r == 0)
		r = pin_remove(pin_of(hooks, uplink, "xdp", path));
	if (r < 0)
		return fail_errno(r, "uplink %s: cannot detach the XDP program", uplink->name);
	hide_tags(uplink);
	return 0;
}

void uplink_renew(const struct object *object, struct uplink *uplink)
{
	struct dfw_xdp_lease lease;

	if (uplink->hook != DFW_UPLINK_NATIVE && uplink->hook != DFW_UPLINK_GENERIC) {
		uplink->blocker = DFW_XDP_BLOCKER_NONE;
		return;
	}
	lease = xdp_lease_of(uplink->ifindex);
	if (map_put(object->path_state, &uplink->number, &lease) < 0)
		lease.blocker = DFW_XDP_BLOCKER_UNWATCHED;
	if (lease.blocker && lease.blocker != uplink->blocker)
		log_info("uplink %s: XDP is suspended: %s", uplink->name,
			 xdp_blocker_text(lease.blocker));
	uplink->blocker = lease.blocker;
}

int uplink_attach(const struct hooks *hooks, struct uplink *uplink, uint32_t ifindex)
{
	const struct hook_owner owner = uplink_owner(uplink);
	char path[PATH_MAX];
	int r = directory_make(pin_of(hooks, uplink, NULL, path), 0700);

	if (r == 0)
		r = hooks_attach(hooks, &owner, ifindex);
	if (r < 0) {
		if (!uplink->attach_failed)
			fail(r, "uplink %s: cannot attach to the device: %s", uplink->name,
			     hooks_strerror(r));
		return r;
	}
	r = choose_hook(hooks, uplink, ifindex);
	if (r < 0) {
		hooks_detach(hooks, &owner, ifindex);
		uplink->hook = DFW_UPLINK_NONE;
		return r;
	}
	uplink->ifindex = ifindex;
	uplink_renew(hooks->object, uplink);
	return uplink_publish(hooks->object, uplink);
}

static void has_no_device(const struct hooks *hooks, struct uplink *uplink)
{
	uplink->ifindex = 0;
	uplink->dispatcher = 0;
	uplink->hook = DFW_UPLINK_NONE;
	uplink->cause = DFW_UPLINK_CAUSE_NONE;
	uplink_publish(hooks->object, uplink);
}

int uplink_detach(const struct hooks *hooks, struct uplink *uplink)
{
	const struct hook_owner owner = uplink_owner(uplink);
	int r = detach_xdp(hooks, uplink, uplink->ifindex);

	/* libxdp may fail on another software's program. Ignore that if this uplink uses no XDP. */
	if (r < 0 && uplink->hook != DFW_UPLINK_TC)
		return r;
	r = hooks_detach(hooks, &owner, uplink->ifindex);
	if (r < 0)
		return fail_errno(r, "uplink %s: cannot detach from the device", uplink->name);
	has_no_device(hooks, uplink);
	return 0;
}

void uplink_leave(const struct hooks *hooks, struct uplink *uplink)
{
	const struct hook_owner owner = uplink_owner(uplink);

	if (uplink_detach(hooks, uplink) == 0)
		return;
	if (hooks_detach(hooks, &owner, uplink->ifindex) < 0)
		log_warning("uplink %s: its programs stay on the device", uplink->name);
	has_no_device(hooks, uplink);
}

void uplink_forget(const struct hooks *hooks, struct uplink *uplink)
{
	const struct hook_owner owner = uplink_owner(uplink);
	char path[PATH_MAX];

	hooks_detach(hooks, &owner, uplink->ifindex);
	xdp_forget(uplink->ifindex, uplink->dispatcher, pin_of(hooks, uplink, "xdp", path));
	uplink->strips = false;
	has_no_device(hooks, uplink);
}

/* ---- Taking over ----------------------------------------------------------------------------- */

int uplink_find(const struct hooks *hooks, struct uplink *uplink)
{
	const struct hook_owner owner = uplink_owner(uplink);
	struct dfw_uplink known;
	struct xdp_state state = {};
	char bytes[IF_NAMESIZE];
	int r = map_get(hooks->object->uplink_list, &uplink->number, &known);

	if (r == 0 &&
	    strncmp(known.name, device_name_bytes(uplink->name, bytes), sizeof(known.name)) == 0)
		r = hooks_find(hooks, &owner, known.ifindex, &uplink->ifindex);
	if (r == 0 && uplink->ifindex)
		r = xdp_find(hooks->object, uplink->ifindex, &state);
	if (r < 0)
		return fail_errno(r, "uplink %s: cannot read which programs are attached",
				  uplink->name);
	/* After a boot the map `uplink_list` is empty. Write the entry now: attaching would also do
	 * so, but never happens for an uplink whose device is missing. */
	if (!known.name[0])
		return uplink_publish(hooks->object, uplink);
	if (!uplink->ifindex)
		return 0;
	uplink->cause = known.cause < DFW_UPLINK_CAUSE_COUNT ? known.cause : 0;
	uplink->dispatcher = state.dispatcher;
	if (!state.attached)
		uplink->hook = DFW_UPLINK_TC;
	else if (state.generic)
		uplink->hook = DFW_UPLINK_GENERIC;
	else
		uplink->hook = DFW_UPLINK_NATIVE;
	/* The previous dfwd died halfway through a detach: attach again. */
	if (uplink->hook != known.hook)
		has_no_device(hooks, uplink);
	return 0;
}

static int upgrade_xdp(const struct hooks *hooks, struct uplink *uplink)
{
	bool strips = uplink->strips;
	int r;

	if (uplink->hook == DFW_UPLINK_TC)
		return 0;
	r = attach_xdp(hooks, uplink, uplink->ifindex, uplink->hook == DFW_UPLINK_GENERIC);
	uplink->strips |= strips;
	return r;
}

int uplink_upgrade(const struct hooks *hooks, struct uplink *uplink)
{
	const struct hook_owner owner = uplink_owner(uplink);
	int r;

	if (!uplink->ifindex)
		return 0;
	r = hooks_update(hooks, &owner, uplink->ifindex, &hooks->object->programs);
	if (r == 0)
		r = upgrade_xdp(hooks, uplink);
	if (r < 0)
		return fail_errno(r, "uplink %s: cannot update its programs", uplink->name);
	uplink_renew(hooks->object, uplink);
	return uplink_publish(hooks->object, uplink);
}

void uplink_go_back(const struct hooks *hooks, const struct uplink *uplink)
{
	const struct hook_owner owner = uplink_owner(uplink);

	if (uplink->ifindex &&
	    hooks_update(hooks, &owner, uplink->ifindex, &hooks->object->previous) < 0)
		log_error("uplink %s: cannot return to the previous programs", uplink->name);
}

/* ---- For readers of the pins ----------------------------------------------------------------- */

int uplink_publish(const struct object *object, const struct uplink *uplink)
{
	struct dfw_uplink shown = {
		.ifindex = uplink->ifindex,
		.hook = uplink->hook,
		.cause = uplink->cause,
		.shared = uplink->dispatcher != 0,
	};
	int r;

	device_name_bytes(uplink->name, shown.name);
	r = map_put(object->uplink_list, &uplink->number, &shown);
	if (r < 0)
		return fail_errno(r, "uplink %s", uplink->name);
	return 0;
}

/* ---- After a daemon that is dead ------------------------------------------------------------- */

static int end_uplink(const char *instance, const char *run_dir, int paths,
		      const struct dfw_uplink *uplink)
{
	char folder[UPLINK_FOLDER_LEN], path[PATH_MAX];
	int r = hooks_end_links(pin_path(instance, uplink_folder(uplink->name, folder), path),
				sides);

	if (!uplink->ifindex)
		return r;
	if (r == 0)
		r = hooks_end_filters(run_dir, uplink->ifindex);
	if (r == 0)
		r = xdp_end(paths, uplink->ifindex);
	if (r < 0)
		return fail_errno(r, "uplink %.15s: cannot detach", uplink->name);
	return 0;
}

/* Detaches XDP from uplinks that have a pin folder, but may be missing from `uplink_list` because
 * dfwd crashed while it attached them. */
static int end_unlisted(const char *instance, int paths)
{
	char path[PATH_MAX];
	_cleanup_folder_ DIR *dir = NULL;
	char *folder;
	int r = pin_folder_open_optional(pin_path(instance, "uplinks", path), &dir);

	while (r == 0 && (folder = pin_folder_next(dir))) {
		char text[DEVICE_NAME_LEN];
		const char *name = uplink_of_folder(folder, text);
		const uint32_t ifindex = links_index(name);

		r = ifindex ? xdp_end(paths, ifindex) : 0;
		if (r < 0)
			fail_errno(r, "uplink %s: cannot detach", name);
	}
	return r;
}

int uplinks_end_all(const char *instance, const char *run_dir)
{
	char path[PATH_MAX];
	_cleanup_close_ int map = -1, paths = -1;
	struct dfw_uplink uplink;
	int r = pin_open_optional(pin_path(instance, "uplink_list", path), &map);

	if (r == 0)
		r = pin_open_optional(pin_path(instance, "paths", path), &paths);
	for (uint32_t i = 0; map >= 0 && i < DFW_MAX_UPLINKS && r == 0; i++)
		if (map_get(map, &i, &uplink) == 0 && uplink.name[0])
			r = end_uplink(instance, run_dir, paths, &uplink);
	if (r < 0)
		return r;
	return end_unlisted(instance, paths);
}
