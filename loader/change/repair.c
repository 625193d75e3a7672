// SPDX-License-Identifier: GPL-2.0
/* Restores dfw's hooks and bpffs pins after other software has removed or displaced them.
 *
 * Without tcx, a tc rate limit needs the qdisc that dfw's filters occupy. The device's frames are
 * then diverted through a helper device, its redirect veth, and are filtered there.
 *
 * A vport's folder is the bpffs directory in which its maps and links are pinned. */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>

#include "libdfw/pins/view.h"
#include "common/base/file.h"
#include "common/base/hash.h"
#include "loader/hooks/attach.h"
#include "loader/hooks/filters.h"
#include "loader/realise/realised.h"
#include "loader/state/events.h"
#include "common/base/log.h"
#include "common/system/netlink.h"
#include "loader/change/repair.h"
#include "loader/change/uplinks.h"
#include "common/base/clock.h"

/* How many vports are polled per tick. TCX_A_TICK devices have their tcx programs listed, or only
 * FILTERS_A_TICK if dfw uses clsact filters and so has no tcx programs of its own. FOLDERS_A_TICK
 * vports have their bpffs directory checked. */
#define TCX_A_TICK     64
#define FILTERS_A_TICK 4
#define FOLDERS_A_TICK 4
#define TURN_NS	       25000000 /* time limit for one batch of checks */

/* Another program may also insist on being first on a hook, so repairs are rate-limited per
 * device. */
#define REPAIRS_IN_A_ROW 10
#define REPAIR_PAUSE_NS	 1000000000ULL /* between repairs beyond that limit */
#define ROW_ENDS_NS	 3000000000ULL /* the count resets after this time without a repair */

/* This file in the run directory tells the hook scripts of VM managers why rate limits cannot
 * work. */
#define REFUSAL_FILE "rate-limits-refused"

struct hook_health {
	uint32_t ifindex;
	bool suspect;	      /* the device is due for a check */
	bool open;	      /* a repair has failed or was postponed, and that was reported */
	bool contested;	      /* its repairs are being rate-limited, and that was reported */
	uint32_t repairs;     /* consecutive repairs */
	uint64_t repaired_ns; /* when the last repair ended */
	uint64_t tcx;	    /* hash of the tcx programs at the last clean check; 0 forces a check */
	uint64_t folder_ns; /* the ctime of the vport's folder of pins */
	bool folder_whole;  /* the pins were checked again with this ctime unchanged */
};

/* The device of a vport or of an uplink. */
struct hooked_device {
	struct vport *vport; /* NULL if the device is an uplink */
	const char *name;
	uint32_t ifindex;
	struct hook_owner owner;
	struct hook_health *health;
};

static void tell_hook_change(struct repair *repair, const struct hooked_device *device,
			     const char *change, enum hook_fault fault, const char *outcome)
{
	struct event_record event = {.change = change, .packet.reason = hook_fault_name(fault)};

	if (device->vport) {
		log_warning("vport %s: device %s %s: %s; %s", device->vport->spec->name,
			    device->name, change, hook_fault_text(fault), outcome);
		event.head.vport = device->vport->spec->name;
		event.dev = device->name;
		events_publish(repair->events, EVENT_KIND_DEVICE, event);
	} else {
		log_warning("uplink %s %s: %s; %s", device->name, change, hook_fault_text(fault),
			    outcome);
		event.uplink = device->name;
		events_publish(repair->events, EVENT_KIND_UPLINK, event);
	}
}

static bool may_repair(struct hook_health *health)
{
	const uint64_t quiet_ns = monotonic_ns() - health->repaired_ns;

	if (quiet_ns > ROW_ENDS_NS) {
		health->repairs = 0;
		health->contested = false;
	}
	return health->repairs < REPAIRS_IN_A_ROW || quiet_ns > REPAIR_PAUSE_NS;
}

static void count_repair(struct hook_health *health)
{
	health->repairs++;
	health->repaired_ns = monotonic_ns();
}

/* ---- Redirect veths -------------------------------------------------------------------------- */

static void suspect_all(struct repair *repair)
{
	for (size_t i = 0; i < repair->vports->nr; i++)
		repair->health[repair->vports->list[i]->slot].suspect = true;
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
		repair->health[DFW_MAX_VPORTS + i].suspect = true;
	repair->any_suspect = true;
}

/* Stops the use of redirect veths for the reason `why`, or allows them again if it is NULL. */
static void refuse_redirect_veths(struct repair *repair, const char *why)
{
	char path[PATH_MAX];

	run_dir_path(repair->instance, REFUSAL_FILE, path);
	if (why && file_replace(path, why, strlen(why)) < 0)
		log_warning("cannot write %s", path);
	if (!why && access(path, F_OK) == 0)
		unlink(path);
	if (why != repair->hooks->no_redirect_veth)
		suspect_all(repair);
	repair->hooks->no_redirect_veth = why;
	repair->expects_limits = false; /* so that the next tick logs the effect on rate limits */
	repair->ask_limits = true;
}

static void follow_rate_limits(struct repair *repair)
{
	const bool expects = hooks_expect_rate_limits(repair->hooks);

	if (expects == repair->expects_limits)
		return;
	repair->expects_limits = expects;
	if (!expects)
		return;
	if (repair->hooks->no_redirect_veth)
		log_warning("rate limits cannot work beside dfw: %s",
			    repair->hooks->no_redirect_veth);
	else
		log_notice("this host uses rate limits: frames of vports pass through a redirect "
			   "veth, which leaves "
			   "their devices' qdiscs free, but is slower");
	suspect_all(repair);
}

/* Moves the filtering of a device to its redirect veth. Frames in flight would miss that veth, so
 * they must end before our filters leave the device. */
static void use_redirect_veth(struct repair *repair, const struct hooked_device *device)
{
	int r = hooks_divert(repair->hooks, &device->owner, device->ifindex);

	if (r == 0)
		r = object_packets_end(repair->object);
	if (r == 0)
		r = hooks_leave_qdisc(repair->hooks, device->ifindex);
	count_repair(device->health);
	if (r == NO_VETH || r == NO_NFTABLES)
		refuse_redirect_veths(repair, hooks_strerror(r));
	else if (r < 0 && r != -ENODEV)
		log_warning("device %s: cannot make space for a rate limit: %s", device->name,
			    hooks_strerror(r));
}

/* Adds or removes the redirect veth that a correctly attached device needs for tc rate limits. */
static void suit_rate_limits(struct repair *repair, const struct hooked_device *device)
{
	if (hooks_layout(&device->owner) != HOOKS_VPORT || repair->hooks->hook != HOOK_CLSACT)
		return;
	if (hooks_need_redirect_veth(repair->hooks, device->ifindex)) {
		device->health->tcx = 0; /* forces another check of the device */
		if (may_repair(device->health))
			use_redirect_veth(repair, device);
	}
	/* After an error, frames still pass the redirect veth, and the next check tries again. */
	if (hooks_shorten(repair->hooks, &device->owner, device->ifindex) < 0)
		device->health->tcx = 0;
}

/* ---- One device ------------------------------------------------------------------------------ */

static void restore_vport_pins(struct repair *repair, const struct vport *vport)
{
	if (vport_restore_pins(repair->object, vport, repair->realised->revision.bank) <= 0)
		return;
	log_warning("vport %s: pins were deleted, and are restored", vport->spec->name);
	events_publish(repair->events, EVENT_KIND_PINS,
		       (struct event_record){.head.vport = vport->spec->name});
}

/* Returns a folder's ctime in ns, or 0 if the folder is missing. */
static uint64_t folder_changed_ns(const char *path)
{
	struct stat folder;

	if (stat(path, &folder) < 0)
		return 0;
	return (uint64_t)folder.st_ctim.tv_sec * SECOND_NS + (uint64_t)folder.st_ctim.tv_nsec;
}

/* Checks a vport's pins if their folder's ctime has changed. The ctime is coarse and may hide a
 * second change, so the pins are checked once more at the next visit. */
static void visit_folder(struct repair *repair, const struct vport *vport)
{
	struct hook_health *health = &repair->health[vport->slot];
	char path[PATH_MAX];
	const uint64_t changed_ns = folder_changed_ns(
		pin_vport_path(repair->instance->name, vport->spec->name, NULL, path));
	const bool same = changed_ns && changed_ns == health->folder_ns;

	if (!same || !health->folder_whole)
		restore_vport_pins(repair, vport);
	health->folder_ns = changed_ns;
	health->folder_whole = same;
}

/* Hashes the device's tcx programs in their order. Returns 0 after an error. */
static uint64_t hash_tcx(uint32_t ifindex)
{
	struct tcx_programs programs;
	uint64_t hash = ifindex;

	for (int egress = 0; egress < HOOK_SIDES; egress++) {
		if (tcx_list(ifindex, egress, &programs) < 0)
			return 0;
		hash = hash_bytes(hash, programs.ids, programs.nr * sizeof(programs.ids[0]));
	}
	return hash;
}

static int find_hook_fault(struct repair *repair, const struct hooked_device *device)
{
	int fault = hook_check(&repair->probe, device->ifindex, hooks_layout(&device->owner));

	/* A leftover redirect veth is a fault. With tcx, nothing would notice filters that bypass
	 * it. */
	if (fault == HOOK_OK &&
	    (repair->hooks->no_redirect_veth || repair->hooks->hook == HOOK_TCX) &&
	    redirect_veth_exists(device->ifindex))
		return HOOK_NOT_FIRST;
	return fault;
}

static void mend_device(struct repair *repair, const struct hooked_device *device,
			enum hook_fault fault)
{
	struct hook_health *health = device->health;
	int r;

	if (!may_repair(health)) {
		if (!health->contested && !health->open)
			tell_hook_change(repair, device, "is open", fault,
					 "other software keeps undoing the repairs, which now come "
					 "once a second");
		health->contested = health->suspect = repair->any_suspect = true;
		return;
	}
	if (device->vport)
		restore_vport_pins(repair, device->vport);
	r = hooks_repair(repair->hooks, &device->owner, device->ifindex);
	count_repair(health);
	if (r == 0) {
		if (!health->contested || health->open)
			tell_hook_change(repair, device, "is repaired", fault,
					 "dfw's programs are first again");
		health->open = false;
	} else if (!health->open && links_index(device->name) == device->ifindex) {
		tell_hook_change(repair, device, "is open", fault, hooks_strerror(r));
		health->open = true;
	}
	health->suspect = repair->any_suspect = true;
}

static void examine_device(struct repair *repair, const struct hooked_device *device)
{
	const uint64_t tcx = device->ifindex ? hash_tcx(device->ifindex) : 0;
	int fault = device->ifindex ? find_hook_fault(repair, device) : -ENODEV;

	if (device->health->ifindex != device->ifindex)
		*device->health = (struct hook_health){.ifindex = device->ifindex};
	device->health->suspect = false;
	device->health->tcx = fault == HOOK_OK || fault == HOOK_BLOCKER ? tcx : 0;
	if (device->vport && device->ifindex && !device->health->tcx)
		device->vport->inspected = false;
	if (fault == HOOK_OK) {
		if (device->health->open)
			tell_hook_change(repair, device, "is repaired", HOOK_OK,
					 "the cause has gone");
		device->health->open = false;
		suit_rate_limits(repair, device);
	} else if (fault > 0 && fault != HOOK_BLOCKER &&
		   links_index(device->name) == device->ifindex) {
		/* devices.c handles a device that has gone or has another name. */
		mend_device(repair, device, (enum hook_fault)fault);
	}
}

static void examine_vport(struct repair *repair, struct vport *vport)
{
	const struct hooked_device device = {vport, vport->spec->dev, vport->ifindex,
					     attach_owner(vport), &repair->health[vport->slot]};

	examine_device(repair, &device);
}

/* Polls the device's tcx programs with two system calls. Netlink reports all other changes. */
static void visit_vport(struct repair *repair, struct vport *vport)
{
	const uint64_t known = repair->health[vport->slot].tcx;

	if (!known || !vport->ifindex || known != hash_tcx(vport->ifindex))
		examine_vport(repair, vport);
}

static void examine_uplinks(struct repair *repair, bool all)
{
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		const struct uplink *uplink = repair->uplinks->list[i];
		struct hook_health *health = &repair->health[DFW_MAX_VPORTS + i];

		if (uplink && (all || health->suspect))
			examine_device(repair,
				       &(struct hooked_device){NULL, uplink->name, uplink->ifindex,
							       uplink_owner(uplink), health});
	}
}

/* ---- All devices ----------------------------------------------------------------------------- */

static void examine_suspects(struct repair *repair, uint64_t until_ns)
{
	if (!repair->any_suspect)
		return;
	repair->any_suspect = false;
	for (size_t i = 0; i < repair->vports->nr; i++) {
		struct vport *vport =
			repair->vports->list[(repair->next_hook + i) % repair->vports->nr];

		if (!repair->health[vport->slot].suspect)
			continue;
		if (monotonic_ns() < until_ns)
			examine_vport(repair, vport);
		else
			repair->any_suspect = true;
	}
	examine_uplinks(repair, false);
}

static void suspect_device(struct repair *repair, uint32_t ifindex)
{
	const struct vport *vport = vports_find_ifindex(repair->vports, ifindex);
	const struct uplink *uplink = uplinks_find_ifindex(repair->uplinks->list, ifindex);

	if (vport)
		repair->health[vport->slot].suspect = repair->any_suspect = true;
	if (uplink)
		repair->health[DFW_MAX_VPORTS + uplink->number].suspect = repair->any_suspect =
			true;
}

/* Handles a link message. A redirect veth may have appeared, disappeared or gone down, and a new
 * device may be the first sign of rate limits. */
static void hear_link_change(struct repair *repair, const struct ifinfomsg *link)
{
	if ((uint32_t)link->ifi_index & DFW_REDIRECT_VETH_INDEX)
		suspect_device(repair, (uint32_t)link->ifi_index & ~DFW_REDIRECT_VETH_INDEX);
	repair->ask_limits = true;
}

/* Handles an rtnetlink message. RTM_NEWQDISC is ignored: a new qdisc has no filters yet, and our
 * own queries cause that message, too. */
static int hear_tc_change(const struct nlmsghdr *message, void *data)
{
	const struct tcmsg *tc = mnl_nlmsg_get_payload(message);
	struct repair *repair = data;
	const uint16_t type = message->nlmsg_type;

	if (type == RTM_NEWLINK || type == RTM_DELLINK)
		hear_link_change(repair, mnl_nlmsg_get_payload(message));
	if (type != RTM_DELQDISC && type != RTM_NEWTFILTER && type != RTM_DELTFILTER &&
	    type != RTM_DELCHAIN)
		return MNL_CB_OK;
	suspect_device(repair, (uint32_t)tc->tcm_ifindex & ~DFW_REDIRECT_VETH_INDEX);
	repair->filters_gone = repair->ask_limits = true;
	if (type == RTM_NEWTFILTER && repair->hooks->hook == HOOK_CLSACT &&
	    !repair->hooks->no_redirect_veth &&
	    TC_H_MAJ(tc->tcm_parent) == TC_H_MAJ(TC_H_INGRESS) && filter_redirects(message))
		refuse_redirect_veths(repair, hooks_redirected);
	return MNL_CB_OK;
}

/* The attribute for the table's name has the same number in all messages about a table. */
static int hear_nftables_change(const struct nlmsghdr *message, void *data)
{
	const struct attributes all = netlink_attributes(message, sizeof(struct nfgenmsg));
	const char *table = NFNL_MSG_TYPE(message->nlmsg_type) == NFT_MSG_NEWGEN
				    ? ""
				    : netlink_text(all, NFTA_TABLE_NAME);
	const size_t prefix = strlen(REDIRECT_VETH_TABLE_PREFIX);
	struct repair *repair = data;

	/* The boot script deletes a counter. */
	if ((NFNL_MSG_TYPE(message->nlmsg_type) == NFT_MSG_DELTABLE ||
	     NFNL_MSG_TYPE(message->nlmsg_type) == NFT_MSG_DELOBJ) &&
	    strncmp(table, "dfw-", strlen("dfw-")) == 0)
		repair->guards_suspect = true;
	if (strncmp(table, REDIRECT_VETH_TABLE_PREFIX, prefix) == 0)
		suspect_device(repair, (uint32_t)strtoul(table + prefix, NULL, 10));
	return MNL_CB_OK;
}

static void look_for_redirection(struct repair *repair)
{
	repair->filters_gone = false;
	refuse_redirect_veths(repair,
			      repair->hooks->hook == HOOK_CLSACT && tc_filters_redirect_anywhere()
				      ? hooks_redirected
				      : NULL);
}

void repair_read(struct repair *repair)
{
	if (netlink_read(repair->tc, hear_tc_change, repair) < 0) {
		look_for_redirection(repair);
		suspect_all(repair);
	}
	if (repair->nftables && netlink_read(repair->nftables, hear_nftables_change, repair) < 0) {
		repair->guards_suspect = true;
		suspect_all(repair);
	}
	examine_suspects(repair, monotonic_ns() + TURN_NS);
}

void repair_tick(struct repair *repair)
{
	const struct vports *vports = repair->vports;
	const bool tcx = repair->hooks->hook == HOOK_TCX;
	const uint64_t until_ns = monotonic_ns() + TURN_NS;

	if (!tcx && repair->ask_limits)
		follow_rate_limits(repair);
	repair->ask_limits = false;
	examine_suspects(repair, until_ns);
	for (size_t i = 0; i < (tcx ? TCX_A_TICK : FILTERS_A_TICK) && i < vports->nr &&
			   (!i || monotonic_ns() < until_ns);
	     i++)
		visit_vport(repair, vports->list[repair->next_hook++ % vports->nr]);
	for (size_t i = 0; i < FOLDERS_A_TICK && i < vports->nr; i++)
		visit_folder(repair, vports->list[repair->next_folder++ % vports->nr]);
}

#define PINS_RECHECK_S 16

/* Whether to check the instance's pins: after a change of one of their folders, and now and then
 * anyway, since a ctime is coarse and a repair can fail. */
static bool pins_are_due(struct repair *repair)
{
	char build[NAME_MAX], path[PATH_MAX];
	const char *const folders[] = {NULL, "programs", build};
	const uint64_t before = repair->pins_ctimes;

	snprintf(build, sizeof(build), "builds/%s", repair->object->build);
	repair->pins_ctimes = 0;
	for (size_t i = 0; i < ARRAY_SIZE(folders); i++)
		repair->pins_ctimes +=
			folder_changed_ns(pin_path(repair->instance->name, folders[i], path));
	return repair->pins_visits++ % PINS_RECHECK_S == 0 || repair->pins_ctimes != before;
}

void repair_pins(struct repair *repair)
{
	if (pins_are_due(repair) && object_restore_pins(repair->object) > 0) {
		log_warning("pins of the instance were deleted, and are restored");
		events_publish(repair->events, EVENT_KIND_PINS, (struct event_record){});
	}
	examine_uplinks(repair, true);
	if (repair->vports->nr) {
		struct vport *vport =
			repair->vports->list[repair->next_whole++ % repair->vports->nr];

		examine_vport(repair, vport);
		repair->health[vport->slot].folder_whole = false;
	}
	repair->ask_limits = true;
	if (repair->filters_gone && repair->hooks->no_redirect_veth == hooks_redirected &&
	    tc_filters_redirect_anywhere() == 0)
		refuse_redirect_veths(repair, NULL);
	repair->filters_gone = false;
}

void repair_configure(struct repair *repair)
{
	repair->hooks->rate_limits = repair->instance->config.rate_limits;
	look_for_redirection(repair);
}

int repair_open(struct repair *repair)
{
	/* Link messages matter only for redirect veths and rate limits. */
	const unsigned int links = repair->hooks->hook == HOOK_CLSACT ? RTMGRP_LINK : 0;
	int r;

	repair->health =
		must_have(calloc(DFW_MAX_VPORTS + DFW_MAX_UPLINKS, sizeof(*repair->health)));
	r = hook_probe_init(&repair->probe, repair->instance->name);
	if (r == 0)
		r = netlink_watch(NETLINK_ROUTE, RTMGRP_TC | links, &repair->tc);
	/* Errors are ignored: a kernel without nftables has no tables to repair. */
	if (r == 0)
		netlink_watch(NETLINK_NETFILTER, 1U << (NFNLGRP_NFTABLES - 1), &repair->nftables);
	if (r < 0)
		return fail_errno(r, "cannot watch the hooks of devices");
	repair_configure(repair);
	suspect_all(repair);
	examine_suspects(repair, UINT64_MAX);
	return 0;
}

void repair_close(struct repair *repair)
{
	netlink_close(&repair->tc);
	netlink_close(&repair->nftables);
	free(repair->health);
}
