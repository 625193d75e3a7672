// SPDX-License-Identifier: GPL-2.0
/* Attaches the datapath to a vport's device, and detaches it. The map port_slots gives the slot for
 * each ifindex, and near_slots is a faster copy for low ifindexes. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <linux/pkt_cls.h>
#include <stdio.h>
#include <string.h>

#include <bpf/bpf.h>

#include "loader/hooks/attach.h"
#include "common/base/file.h"
#include "loader/hooks/filters.h"
#include "libdfw/model/vports/links.h"
#include "common/base/log.h"
#include "loader/hooks/instructions.h"
#include "loader/kernel/maps.h"
#include "loader/hooks/blocker.h"
#include "common/base/util.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_pins.h"

/* The two sides of a vport. The VM's packets arrive on the device's ingress. */
static const struct hook_side sides[HOOK_SIDES] = {
	{"link_in", offsetof(struct programs, in), .egress = true},
	{"link_out", offsetof(struct programs, out), .egress = false},
};

static const struct hook_side reversed_sides[HOOK_SIDES] = {
	{"link_in", offsetof(struct programs, in), .egress = false},
	{"link_out", offsetof(struct programs, out), .egress = true},
};

bool attach_is_reversed(const struct vport *vport, uint32_t ifindex)
{
	struct link_event link;

	return spec_is_host(vport->spec) ||
	       (ifindex && links_get(ifindex, &link) == 0 && link.reversed);
}

struct hook_owner attach_owner(const struct vport *vport)
{
	struct hook_owner owner = {
		.sides = vport->config.flags & DFW_VPORT_REVERSED ? reversed_sides : sides,
		.front = vport->config.flags & DFW_VPORT_JOINING};

	snprintf(owner.folder, sizeof(owner.folder), "vports/%s", vport->spec->name);
	return owner;
}

/* Maps a device to its vport's slot. The datapath consults near_slots first, so that map is written
 * last and cleared first. */
static int slot_put(const struct object *object, uint32_t ifindex, uint32_t slot)
{
	uint32_t near = slot + 1;
	int r = map_put(object->port_slots, &ifindex, &slot);

	if (r == 0 && ifindex < DFW_NEAR_SLOTS)
		r = map_put(object->near_slots, &ifindex, &near);
	return r;
}

static int slot_remove(const struct object *object, uint32_t ifindex)
{
	uint32_t none = 0;
	int r = 0;

	if (ifindex < DFW_NEAR_SLOTS)
		r = map_put(object->near_slots, &ifindex, &none);
	if (r != 0)
		return r;
	return map_remove(object->port_slots, &ifindex);
}

bool attach_is_late(uint32_t ifindex)
{
	struct link_event link;

	/* If the device's counters are unreadable, assume that the VM has sent packets. */
	return links_get(ifindex, &link) < 0 || link.received;
}

static bool is_in_use(const char *device)
{
	struct link_event link;
	int r = links_find(device, &link);

	if (r < 0)
		return r != -ENODEV;
	return link.received > 0;
}

/* A DNS lookup takes two packets each way: one to find the next hop, and one for the name. */
#define LOOKUP_PACKETS 2

/* Whether the device has carried enough packets for a DNS lookup. Both directions are checked,
 * since a guest whose link has just come up sends announcements, but has had no answers yet. */
static bool may_have_resolved_names(const char *device)
{
	struct link_event link;

	if (links_find(device, &link) < 0)
		return true;
	return link.received >= LOOKUP_PACKETS && link.delivered >= LOOKUP_PACKETS;
}

/* Returns how long a connection of the vport may be idle. */
static uint32_t idle_seconds(const struct vport *vport)
{
	const uint64_t timeout_ns = vport->config.profile.timeouts_ns[DFW_FLOW_TCP_ESTABLISHED];

	return (uint32_t)MAX(timeout_ns / SECOND_NS, ADOPT_SECONDS);
}

int attach_adopts(struct vport *vport)
{
	const struct vport_spec *spec = vport->spec;
	const uint64_t now = monotonic_ns();
	uint32_t seconds = spec->adopt_seconds;
	struct dfw_vport_state state;
	int r;

	if (seconds == ADOPT_IF_BUSY)
		seconds = !spec->arriving && is_in_use(spec->dev) ? idle_seconds(vport) : 0;
	if (!seconds)
		return 0;
	log_notice("vport %s: device %s is in use: for %u s the vport adopts existing connections "
		   "if the policy allows them",
		   spec->name, spec->dev, seconds);
	r = map_get(vport->state, ONLY_KEY, &state);
	if (r < 0)
		return r;
	state.adopts_until_ns = now + seconds * SECOND_NS;
	if (spec->adopt_seconds != ADOPT_IF_BUSY)
		state.adopts_since_ns = now;
	if (spec->adopt_seconds != ADOPT_IF_BUSY || may_have_resolved_names(spec->dev))
		state.awaits_names_until_ns = now + DFW_AWAIT_NAMES_NS;
	return map_put(vport->state, ONLY_KEY, &state);
}

static uint32_t slot_of(const struct object *object, uint32_t ifindex)
{
	uint32_t slot;

	if (map_get(object->port_slots, &ifindex, &slot) != 0)
		return 0;
	return slot + 1;
}

int attach_begin(const struct hooks *hooks, const struct vport *vport, uint32_t ifindex,
		 struct attaching *attaching)
{
	struct hook_owner owner = attach_owner(vport);
	int r;

	/* Ask the new device for its directions: DFW_VPORT_REVERSED may still describe the old
	 * one. */
	owner.sides = attach_is_reversed(vport, ifindex) ? reversed_sides : sides;
	*attaching = (struct attaching){.hooks = hooks, .owner = owner, .ifindex = ifindex};
	if (!ifindex)
		return 0;
	attaching->previous = slot_of(hooks->object, ifindex);
	r = slot_put(hooks->object, ifindex, vport->slot);
	if (r == 0)
		r = hooks_begin(hooks, &owner, ifindex, &attaching->hooked);
	/* The device has our tcx links but no vport: a dfwd crashed while it moved them between
	 * vports. */
	if (r == -EEXIST && attaching->previous) {
		hooks_gather(hooks, &owner, ifindex);
		r = hooks_begin(hooks, &owner, ifindex, &attaching->hooked);
	}
	if (r < 0)
		attach_drop(attaching);
	return r;
}

void attach_drop(struct attaching *attaching)
{
	const struct hooks *hooks = attaching->hooks;

	attaching->hooks = NULL;
	if (!hooks || !attaching->ifindex)
		return;
	hooks_drop(hooks, &attaching->owner, &attaching->hooked);
	if (attaching->previous)
		slot_put(hooks->object, attaching->ifindex, attaching->previous - 1);
	else
		slot_remove(hooks->object, attaching->ifindex);
}

static void give_device(struct vport *vport, uint32_t ifindex)
{
	vport->ifindex = ifindex;
	vport->devices++;
	vport->late = attach_is_late(ifindex);
	vport->seen_ns = monotonic_ns();
}

int attach_keep(struct attaching *attaching, struct vport *vport)
{
	const struct hooks *hooks = attaching->hooks;
	const struct hook_owner owner = attach_owner(vport);
	int r;

	if (!attaching->ifindex) {
		attaching->hooks = NULL;
		if (!vport->ifindex)
			return 0;
		return detach_device(hooks, vport);
	}
	r = hooks_keep(hooks, &owner, &attaching->hooked, vport->ifindex);
	if (vport->ifindex && vport->ifindex != attaching->ifindex &&
	    slot_remove(hooks->object, vport->ifindex) < 0)
		log_warning("vport %s: its previous device %u is still recorded as its own",
			    vport->spec->name, vport->ifindex);
	vport->ifindex = 0;
	if (r < 0)
		return r;
	attaching->hooks = NULL;
	give_device(vport, attaching->ifindex);
	return 0;
}

/* Replaces the drop-all program in a blocked device's tcx links by the datapath. Adding new links
 * and removing the old ones would take two to four RCU grace periods per device. Returns false if
 * the device needs new links. */
static bool take_blocker_links(const struct hooks *hooks, struct vport *vport, uint32_t ifindex)
{
	const struct hook_owner owner = attach_owner(vport),
				blocked = blocker_owner(hooks, ifindex);
	uint32_t found;

	if (vport->ifindex || owner.front || owner.sides != sides || hooks->hook != HOOK_TCX ||
	    hooks_find(hooks, &blocked, 0, &found) < 0 || found != ifindex ||
	    slot_of(hooks->object, ifindex))
		return false;
	/* Move the pins first, or a crash would leave the datapath's links pinned as those of a
	 * blocked device. */
	if (slot_put(hooks->object, ifindex, vport->slot) < 0 ||
	    hooks_pass(hooks, &blocked, &owner) < 0 ||
	    hooks_update(hooks, &owner, ifindex, &hooks->object->programs) < 0)
		return false;
	give_device(vport, ifindex);
	return true;
}

int attach_device(const struct hooks *hooks, struct vport *vport, uint32_t ifindex)
{
	_cleanup_attaching_ struct attaching attaching = {};
	int r;

	if (take_blocker_links(hooks, vport, ifindex))
		return 0;
	r = attach_begin(hooks, vport, ifindex, &attaching);
	if (r == 0)
		r = attach_keep(&attaching, vport);
	if (r < 0 && !vport->attach_failed)
		fail(r, "vport %s: cannot attach to device %s: %s", vport->spec->name,
		     vport->spec->dev, hooks_strerror(r));
	return r;
}

int attach_pass(const struct hooks *hooks, struct vport *from, struct vport *to)
{
	const struct hook_owner old = attach_owner(from), new = attach_owner(to);
	uint32_t ifindex = from->ifindex;
	int r = slot_put(hooks->object, ifindex, to->slot);

	if (r == 0)
		r = hooks_pass(hooks, &old, &new);
	if (r < 0) {
		slot_put(hooks->object, ifindex, from->slot);
		return fail_errno(r, "vport %s: cannot take device %s over from vport %s",
				  to->spec->name, to->spec->dev, from->spec->name);
	}
	from->ifindex = 0;
	give_device(to, ifindex);
	return 0;
}

int detach_device(const struct hooks *hooks, struct vport *vport)
{
	const struct hook_owner owner = attach_owner(vport);
	uint32_t ifindex = vport->ifindex;
	int r = hooks_detach(hooks, &owner, ifindex);
	int one = slot_remove(hooks->object, ifindex);

	if (r >= 0)
		r = one;
	if (r < 0)
		return fail_errno(r, "vport %s: cannot detach from device %s", vport->spec->name,
				  vport->spec->dev);
	vport->ifindex = 0;
	return 0;
}

static int forget_if_gone(const void *key, const void *slot, void *data)
{
	const uint32_t ifindex = *(const uint32_t *)key;
	const struct hooks *hooks = data;
	struct link_event link;

	(void)slot;
	if (links_get(ifindex, &link) != -ENODEV)
		return 0;
	/* After an error, which is logged, the entry stays for the next start. */
	if (hooks_end_filters(hooks->run_dir, ifindex) < 0)
		return 0;
	return slot_remove(hooks->object, ifindex);
}

void attach_forget_gone(const struct hooks *hooks)
{
	int r = map_each(hooks->object->port_slots, forget_if_gone, (void *)hooks);

	if (r < 0)
		log_errno(r, "cannot forget the devices that have gone");
}

/* Records a slot's device. After a crash in `vport set --dev` a slot may have two; the first
 * wins. */
static int note_device(const void *ifindex, const void *value, void *data)
{
	uint32_t slot = *(const uint32_t *)value;
	struct slot_devices *devices = data;

	if (slot < DFW_MAX_VPORTS && !devices->ifindex[slot])
		devices->ifindex[slot] = *(const uint32_t *)ifindex;
	return 0;
}

int attach_read_devices(const struct hooks *hooks, struct slot_devices *devices)
{
	int r;

	memset(devices, 0, sizeof(*devices));
	r = map_each(hooks->object->port_slots, note_device, devices);
	if (r < 0)
		return fail_errno(r, "cannot read which devices the vports have");
	return 0;
}

/* If the vport's pinned tcx links disagree with port_slots about its device, the map wins: dfwd may
 * have died after it gave the device to another vport, but before it moved the links. */
int attach_find(const struct hooks *hooks, const struct slot_devices *devices, struct vport *vport)
{
	const struct hook_owner owner = attach_owner(vport);
	uint32_t linked;
	int r = hooks_find(hooks, &owner, 0, &linked);

	vport->ifindex = 0;
	if (r < 0)
		return r;
	if (linked && slot_of(hooks->object, linked) == vport->slot + 1) {
		vport->ifindex = linked;
		return 0;
	}
	return hooks_find(hooks, &owner, devices->ifindex[vport->slot], &vport->ifindex);
}

bool attach_lives(const struct hooks *hooks, const struct vport *vport)
{
	const struct hook_owner owner = attach_owner(vport);
	uint32_t ifindex;

	return hooks_find(hooks, &owner, vport->ifindex, &ifindex) < 0 || ifindex == vport->ifindex;
}

/* ---- Upgrade --------------------------------------------------------------------------------- */

static int update_vport(const struct hooks *hooks, const struct vport *vport,
			const struct programs *programs)
{
	const struct hook_owner owner = attach_owner(vport);

	if (!vport->ifindex)
		return 0;
	return hooks_update(hooks, &owner, vport->ifindex, programs);
}

void attach_go_back(const struct hooks *hooks, struct vport *const *vports, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		if (update_vport(hooks, vports[i], &hooks->object->previous) < 0)
			log_error("vport %s: cannot return to the previous programs",
				  vports[i]->spec->name);
}

int attach_upgrade(const struct hooks *hooks, struct vport *const *vports, size_t nr)
{
	for (size_t i = 0; i < nr; i++) {
		int r = update_vport(hooks, vports[i], &hooks->object->programs);

		if (r == 0)
			continue;
		fail_errno(r,
			   "vport %s: cannot update its programs; all go back to the previous ones",
			   vports[i]->spec->name);
		attach_go_back(hooks, vports, i + 1);
		return r;
	}
	return 0;
}

/* ---- All devices of the host ----------------------------------------------------------------- */

static const struct hook_side host_sides[HOOK_SIDES] = {
	{"link_in", offsetof(struct programs, host_in), .egress = false},
	{"link_out", offsetof(struct programs, host_out), .egress = true},
};

struct hook_owner attach_host_owner(uint32_t ifindex)
{
	struct hook_owner owner = {.sides = host_sides};

	snprintf(owner.folder, sizeof(owner.folder), "host/%u", ifindex);
	return owner;
}

int detach_host_device(const char *instance, const char *run_dir, uint32_t ifindex)
{
	const struct hook_owner owner = attach_host_owner(ifindex);
	char path[PATH_MAX];
	int r = hooks_end_links(pin_path(instance, owner.folder, path), host_sides);

	if (r == 0)
		r = directory_remove(path);
	if (r == 0)
		r = hooks_end_host(run_dir, ifindex);
	if (r < 0)
		return fail_errno(r, "cannot detach the host's vport from device %u", ifindex);
	return 0;
}

int detach_host_devices(const char *instance, const char *run_dir)
{
	_cleanup_close_ int map = -1;
	uint32_t ifindex, *from = NULL;
	char path[PATH_MAX];
	int r = pin_open_optional(pin_path(instance, "host_devices", path), &map);

	while (r == 0 && map >= 0 && bpf_map_get_next_key(map, from, &ifindex) == 0) {
		r = detach_host_device(instance, run_dir, ifindex);
		from = &ifindex;
	}
	return r;
}

/* ---- After a daemon that is dead ------------------------------------------------------------- */

void attach_open_all(const char *instance)
{
	const struct bpf_insn passes[] = {INSN_SET(BPF_REG_0, TC_ACT_UNSPEC), INSN_EXIT};
	_cleanup_close_ int program = LOAD_INSTRUCTIONS("dfw_detaching", passes);
	_cleanup_folder_ DIR *dir = NULL;
	char path[PATH_MAX];
	const char *name;

	if (program < 0 || pin_folder_open_optional(pin_path(instance, "vports", path), &dir) < 0)
		return;
	while ((name = pin_folder_next(dir))) {
		_cleanup_close_ int in =
			pin_open(pin_vport_path(instance, name, sides[0].pin, path));
		_cleanup_close_ int out =
			pin_open(pin_vport_path(instance, name, sides[1].pin, path));

		if (in >= 0 && out >= 0 && bpf_link_update(in, program, NULL) == 0)
			bpf_link_update(out, program, NULL);
	}
}

int attach_end_all(const char *instance, const char *run_dir, bool front)
{
	_cleanup_close_ int port_slots = -1;
	_cleanup_folder_ DIR *dir = NULL;
	uint32_t ifindex, *from = NULL;
	char path[PATH_MAX];
	const char *name;
	int r = pin_open_optional(pin_path(instance, "port_slots", path), &port_slots);

	if (r == 0)
		r = pin_folder_open_optional(pin_path(instance, "vports", path), &dir);
	while ((name = pin_folder_next(dir))) {
		const int ended =
			hooks_end_links(pin_vport_path(instance, name, NULL, path), sides);

		if (ended != 0)
			r = ended;
	}
	while (r == 0 && port_slots >= 0 && bpf_map_get_next_key(port_slots, from, &ifindex) == 0) {
		r = front ? hooks_end_front(ifindex) : hooks_end_filters(run_dir, ifindex);
		from = &ifindex;
	}
	if (r == 0 && !front)
		r = detach_host_devices(instance, run_dir);
	return r;
}
