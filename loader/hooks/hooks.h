/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_HOOKS_H
#define DFW_LOADER_HOOKS_H

#include <stddef.h>
#include <stdint.h>

#include "libdfw/pins/hook_state.h"
#include "loader/kernel/object.h"

/* Attaches programs to a device's two sides, ingress and egress: as pinned tcx links since Linux
 * 6.6, otherwise as clsact filters. Ours come before those of other software. The owner of a hook
 * is the vport or uplink that it serves. hooks_strerror() explains errors of attaching.
 *
 * A rate limit needs an ingress qdisc, which cannot coexist with clsact. Without tcx, our filters
 * can therefore move to a redirect veth, through which the device's frames are forwarded. Its
 * shortcut filters the VM's frames in that ingress qdisc, so that they are policed only once. */

enum hook {
	HOOK_TCX,
	HOOK_CLSACT,
};

/* Whether to keep the ingress qdisc of vport devices free for rate limits; see redirect_veth.h. */
enum rate_limits {
	RATE_LIMITS_AUTO, /* once this host is known to use rate limits */
	RATE_LIMITS_ON,
	RATE_LIMITS_OFF, /* only on devices that have an ingress qdisc before we attach */
};

struct hooks {
	const struct object *object;
	const char *run_dir;   /* has a marker file for each clsact qdisc that we have created */
	const char *state_dir; /* has a marker file if this host uses rate limits; may be NULL */
	enum hook hook;
	enum rate_limits rate_limits;
	const char *no_redirect_veth; /* the reason why redirect veths cannot be used, or NULL */
};

/* The value of `no_redirect_veth` while tc filters of other software redirect frames. */
extern const char hooks_redirected[];

#define HOOK_SIDES 2

struct hook_side {
	const char *pin; /* the file name under which its tcx link is pinned */
	size_t program;	 /* offset in struct programs */
	bool egress;
};

/* The owner of hooks. `folder` is "vports/NAME" or "uplinks/NAME", below the instance's pins. */
struct hook_owner {
	char folder[96];
	const struct hook_side *sides; /* HOOK_SIDES of them */
	/* during an upgrade: attach in front of the previous build's programs */
	bool front;
};

/* Probes for tcx on the loopback device, without attaching. `clsact` skips the probe and tcx. */
int hooks_init(struct hooks *hooks, const struct object *object, const char *run_dir, bool clsact);

/* A device between hooks_begin and hooks_keep. */
struct hooked {
	uint32_t ifindex; /* 0: none */
	int links[HOOK_SIDES];
};

/* Attaches to both sides, or to none. The owner's current device stays attached. */
int hooks_begin(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex,
		struct hooked *hooked);
/* Makes the attachment permanent, and detaches the owner's previous device `previous` (0: none). */
int hooks_keep(const struct hooks *hooks, const struct hook_owner *owner, struct hooked *hooked,
	       uint32_t previous);
/* Undoes hooks_begin, unless hooks_keep was called. */
void hooks_drop(const struct hooks *hooks, const struct hook_owner *owner, struct hooked *hooked);

int hooks_attach(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex);
/* Detaches both directions. A device that no longer exists is not an error. */
int hooks_detach(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex);

/* Attaches a program after all others by tcx, until the caller closes the returned link. */
[[nodiscard]] int hooks_link_last(uint32_t ifindex, bool egress, int program);
/* Whether the device of such a link still exists. */
bool hooks_link_lives(int link);

/* Returns which programs belong on which side of the owner's device, for hook_check(). */
enum hook_layout hooks_layout(const struct hook_owner *owner);
/* Attaches the programs that are missing, and moves them before other software's, without a gap. */
int hooks_repair(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex);

/*
 * For rate limits without tcx; see redirect_veth.h.
 *
 *   - hooks_need_redirect_veth says whether our filters shall leave the device's own qdisc.
 *   - hooks_divert adds the redirect veth. hooks_leave_qdisc then removes those filters.
 *   - hooks_shorten adds the shortcut, if the device has a redirect veth and needs one.
 */
bool hooks_expect_rate_limits(const struct hooks *hooks);
bool hooks_need_redirect_veth(const struct hooks *hooks, uint32_t ifindex);
int hooks_divert(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex);
int hooks_leave_qdisc(const struct hooks *hooks, uint32_t ifindex);
int hooks_shorten(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex);

/* Transfers the hooks of `from` to `to`, which must have none. They keep their programs. */
int hooks_pass(const struct hooks *hooks, const struct hook_owner *from,
	       const struct hook_owner *to);
/* Finishes a hooks_pass that a crash has interrupted: takes the device's links from any vport. */
void hooks_gather(const struct hooks *hooks, const struct hook_owner *to, uint32_t ifindex);
/* Unpins stale links that a crashed daemon has left with the owner. */
void hooks_unpin(const struct hooks *hooks, const struct hook_owner *owner);

/* Sets *ifindex to the device on which the previous dfwd attached both sides for the owner, or to
 * 0. `known` is the device that the maps name: unlike a link, a filter does not identify its owner.
 * If `known` is 0, only links are checked. */
int hooks_find(const struct hooks *hooks, const struct hook_owner *owner, uint32_t known,
	       uint32_t *ifindex);

/* Replaces the attached programs. A device that has gone meanwhile is not an error. */
int hooks_update(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex,
		 const struct programs *programs);

/*
 * For an upgrade, while another build's datapath runs after ours; see previous.h.
 *
 *   - hooks_unmark attaches, after both, the program that clears our mark on passed packets.
 *   - hooks_unmark_end detaches that program.
 *   - hooks_succeed replaces the other build's programs with ours. It is safe to repeat.
 */
int hooks_unmark(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex);
void hooks_unmark_end(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex);
int hooks_succeed(const struct hooks *hooks, const struct hook_owner *owner,
		  const struct hooks *theirs, const struct hook_owner *previous, uint32_t ifindex);

/* For blocking devices that are not filtered yet. hooks_enforced checks that a dfw datapath runs on
 * both sides of the device; `known` starts as zeros, and caches program ids between calls.
 * hooks_block attaches the drop-all program to both sides, and pins the links in `folder`, an
 * absolute path. hooks_block_end detaches it. */
bool hooks_enforced(uint32_t ifindex, uint32_t known[HOOK_SIDES]);
int hooks_block(const struct hooks *hooks, const char *folder, const struct hook_side *sides,
		uint32_t ifindex, int program);
int hooks_block_end(const char *run_dir, const char *folder, const struct hook_side *sides,
		    uint32_t ifindex);

/* Set and remove the filters of loader/guards/macvtap_guard.h, for the ingress and the egress. */
int hooks_guard_macvtaps(const char *run_dir, uint32_t lower, const int programs[HOOK_SIDES]);
int hooks_guard_macvtaps_end(const char *run_dir, uint32_t lower);

/* Clean up after a dead daemon of any version: detach the links pinned in `folder` (an absolute
 * path), and remove our filters from a device. Errors are logged. */
int hooks_end_links(const char *folder, const struct hook_side *sides);
int hooks_end_filters(const char *run_dir, uint32_t ifindex);
/* Removes only the filters of the vport that protects the host on all devices. */
int hooks_end_host(const char *run_dir, uint32_t ifindex);
/* Removes only the filters that an upgrade has put in front of the previous build's. */
int hooks_end_front(uint32_t ifindex);

#endif
