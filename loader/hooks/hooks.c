// SPDX-License-Identifier: GPL-2.0
/* Attaches programs to both sides (ingress and egress) of a device, as tcx links or as clsact
 * filters. The owner is the vport or uplink that they serve. Foreign means: of other software.
 *
 * A rate limit needs an ingress qdisc, which cannot coexist with clsact. The filters of such a
 * device go on a redirect veth, through which its frames are forwarded. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <bpf/bpf.h>
#include <linux/pkt_cls.h>

#include <dfw/vport.h>

#include "loader/hooks/redirect_veth.h"
#include "common/base/file.h"
#include "loader/hooks/filters.h"
#include "loader/hooks/hooks.h"
#include "loader/hooks/instructions.h"
#include "libdfw/model/vports/links.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "loader/kernel/pins_lock.h"
#include "common/base/util.h"
#include "libdfw/pins/view.h"

/* Flags and attributes of bpf(2) for a tcx link, since Linux 6.6. */
#define TCX_BEFORE   (1U << 3)
#define TCX_AFTER    (1U << 4)
#define TCX_RELATIVE (1U << 13) /* `other` is a link */
struct tcx_create {
	uint32_t program;
	uint32_t ifindex;
	uint32_t attach_type;
	uint32_t flags;
	uint32_t other;
	uint32_t zero[7];
};

const char hooks_redirected[] = "a tc filter of other software may redirect frames past the "
				"redirect veth: remove the filters with "
				"mirred or bpf from this host, or use Linux 6.6 or later";

int hooks_init(struct hooks *hooks, const struct object *object, const char *run_dir, bool clsact)
{
	unsigned int loopback = if_nametoindex("lo");
	uint32_t nr = 0;
	int r;

	*hooks = (struct hooks){.object = object, .run_dir = run_dir, .hook = HOOK_TCX};
	if (clsact)
		r = -EOPNOTSUPP;
	else
		r = bpf_prog_query((int)loopback, TCX_SIDE(false), 0, NULL, NULL, &nr);
	if (r == -EINVAL || r == -EOPNOTSUPP) {
		hooks->hook = HOOK_CLSACT;
		r = 0;
	}
	if (r < 0)
		return fail_errno(r, "cannot ask the kernel for its tcx hooks");
	if (hooks->hook == HOOK_CLSACT && tc_filters_redirect_anywhere())
		hooks->no_redirect_veth = hooks_redirected;
	log_debug("hooks are %s", hooks->hook == HOOK_TCX ? "tcx" : "clsact");
	return 0;
}

static int side_program(const struct programs *programs, const struct hook_side *side)
{
	return *(const int *)((const char *)programs + side->program);
}

enum hook_layout hooks_layout(const struct hook_owner *owner)
{
	for (size_t i = 0; i < HOOK_SIDES; i++)
		if (owner->sides[i].program == offsetof(struct programs, in))
			return owner->sides[i].egress ? HOOKS_VPORT : HOOKS_REVERSED;
	if (owner->sides[0].program == offsetof(struct programs, host_in))
		return HOOKS_HOST;
	return HOOKS_UPLINK;
}

static const char *side_path(const struct hooks *hooks, const struct hook_owner *owner,
			     const struct hook_side *side, char *path)
{
	char part[sizeof(owner->folder) + 32];

	snprintf(part, sizeof(part), "%s/%s", owner->folder, side->pin);
	return pin_path(hooks->object->instance, part, path);
}

/* ---- tcx ------------------------------------------------------------------------------------- */

/* Opens the previous build's link, which ours must precede. Negative: it has none. */
static int previous_link(const struct hooks *hooks, const struct hook_owner *owner,
			 const struct hook_side *side)
{
	char name[PREVIOUS_NAME_LEN], part[sizeof(owner->folder) + 32], path[PATH_MAX];

	snprintf(part, sizeof(part), "%s/%s", owner->folder, side->pin);
	return pin_open(pin_path(pins_previous(hooks->object->instance, name), part, path));
}

/* Returns zeros if the kernel does not answer. */
static struct bpf_link_info tcx_link_info(int link)
{
	struct bpf_link_info info = {};
	uint32_t bytes = sizeof(info);

	bpf_obj_get_info_by_fd(link, &info, &bytes);
	return info;
}

/* The kernel attaches a program to a hook only once, and our programs outlive a restart. So this
 * opens the link that an interrupted attach or detach has left on the device. */
static int tcx_link_left(const struct hooks *hooks, const struct hook_owner *owner,
			 const struct hook_side *side, uint32_t ifindex)
{
	static const char *const suffixes[] = {PIN_TEMPORARY, ""};
	char path[PATH_MAX + sizeof(PIN_TEMPORARY)];
	const size_t length = strlen(side_path(hooks, owner, side, path));

	for (size_t i = 0; i < ARRAY_SIZE(suffixes); i++) {
		_cleanup_close_ int link = -1;

		snprintf(path + length, sizeof(PIN_TEMPORARY), "%s", suffixes[i]);
		link = pin_open(path);
		if (link >= 0 && tcx_link_info(link).xdp.ifindex == ifindex)
			return TAKE_FD(link);
	}
	return -EEXIST;
}

/* Returns a new link. `index` is TCX_BEFORE or TCX_AFTER, and refers to the link `other` or, if
 * that is negative, to all programs. */
static int tcx_attach(uint32_t ifindex, bool egress, int program, uint32_t index, int other)
{
	const struct tcx_create create = {
		.program = (uint32_t)program,
		.ifindex = ifindex,
		.attach_type = TCX_SIDE(egress),
		.flags = other < 0 ? index : index | TCX_RELATIVE,
		.other = other < 0 ? 0 : (uint32_t)other,
	};
	int link = (int)syscall(SYS_bpf, BPF_LINK_CREATE, &create, sizeof(create));

	if (link < 0)
		return -errno;
	return link;
}

int hooks_link_last(uint32_t ifindex, bool egress, int program)
{
	return tcx_attach(ifindex, egress, program, TCX_AFTER, -1);
}

bool hooks_link_lives(int link)
{
	return tcx_link_info(link).xdp.ifindex != 0;
}

static int tcx_link(const struct hooks *hooks, const struct hook_owner *owner,
		    const struct hook_side *side, uint32_t ifindex)
{
	_cleanup_close_ int other = owner->front ? previous_link(hooks, owner, side) : -1;
	int link = tcx_attach(ifindex, side->egress, side_program(&hooks->object->programs, side),
			      TCX_BEFORE, other);

	if (link == -EEXIST)
		return tcx_link_left(hooks, owner, side, ifindex);
	return link;
}

/* Creates both links before pinning either. Each link waits for the kernel's lock on devices, and
 * in a gap between them the device's creator could take the lock and bring it up. */
static int tcx_begin(const struct hooks *hooks, const struct hook_owner *owner,
		     struct hooked *hooked)
{
	for (size_t i = 0; i < HOOK_SIDES; i++) {
		const struct hook_side *side = &owner->sides[i];

		hooked->links[i] = tcx_link(hooks, owner, side, hooked->ifindex);
		if (hooked->links[i] < 0)
			return hooked->links[i];
	}
	return 0;
}

/* Pins a new link in place of the previous one. That one is detached explicitly, since a reference
 * to it may outlive its pin. */
static int tcx_keep_side(const struct hooks *hooks, const struct hook_owner *owner,
			 const struct hook_side *side, int link)
{
	char path[PATH_MAX], temporary[PATH_MAX + sizeof(PIN_TEMPORARY)];
	_cleanup_close_ int previous = -1, left = -1;
	int r;

	side_path(hooks, owner, side, path);
	previous = pin_open(path);
	/* A link from tcx_link_left may have only its temporary pin, which pin_replace removes. */
	snprintf(temporary, sizeof(temporary), "%s" PIN_TEMPORARY, path);
	left = pin_open(temporary);
	if (left >= 0 && tcx_link_info(left).id == tcx_link_info(link).id)
		r = rename(temporary, path) < 0 ? -errno : 0;
	else
		r = pin_replace(link, path);
	if (r == 0 && previous >= 0 && tcx_link_info(previous).id != tcx_link_info(link).id)
		bpf_link_detach(previous);
	return r;
}

/* Detaches a pinned link, since its last reference may outlive its pin. The pin may be missing. */
static int tcx_detach(const char *path)
{
	_cleanup_close_ int link = pin_open(path);
	int r = link < 0 ? link : bpf_link_detach(link);

	return r == -ENOENT || r == -ENOLINK ? 0 : r; /* -ENOLINK: the device has gone */
}

static int tcx_detach_side(const struct hooks *hooks, const struct hook_owner *owner,
			   const struct hook_side *side)
{
	char path[PATH_MAX];
	int r = tcx_detach(side_path(hooks, owner, side, path));

	if (r != 0)
		return r;
	return pin_remove(path);
}

/* Whether the program is really attached to this device. A link follows its device into another
 * network namespace, so the link's ifindex may by now mean another device here. */
static bool tcx_is_there(uint32_t ifindex, const struct hook_side *side, uint32_t program)
{
	struct tcx_programs programs;

	tcx_list(ifindex, side->egress, &programs);
	for (uint32_t i = 0; i < programs.nr; i++)
		if (programs.ids[i] == program)
			return true;
	return false;
}

/* Finds the device of a pinned link; 0 if the device or the link does not exist. */
static int tcx_find_side(const struct hooks *hooks, const struct hook_owner *owner,
			 const struct hook_side *side, uint32_t *ifindex)
{
	char path[PATH_MAX];
	_cleanup_close_ int link = pin_open(side_path(hooks, owner, side, path));
	struct bpf_link_info info = {};
	uint32_t bytes = sizeof(info);
	int r;

	*ifindex = 0;
	if (link == -ENOENT)
		return 0;
	r = link < 0 ? link : bpf_obj_get_info_by_fd(link, &info, &bytes);
	if (r < 0)
		return fail_errno(r, "%s", path);
	/* info.tcx, which headers of 6.1 lack, begins like info.xdp. */
	if (info.xdp.ifindex && tcx_is_there(info.xdp.ifindex, side, info.prog_id))
		*ifindex = info.xdp.ifindex;
	return 0;
}

/* Loads a trampoline that tail-calls the program in the map `programs`. It drops all frames once
 * that map is closed. */
static int load_stand_in(int programs)
{
	const struct bpf_insn stand_in[] = {
		INSN_SET_MAP(BPF_REG_2, BPF_PSEUDO_MAP_FD, programs),
		INSN_SET(BPF_REG_3, 0),
		INSN_CALL(BPF_FUNC_tail_call),
		INSN_SET(BPF_REG_0, TC_ACT_SHOT),
		INSN_EXIT,
	};

	return LOAD_INSTRUCTIONS("dfw_stand_in", stand_in);
}

/* Moves our program to the front of a tcx hook. Links cannot be reordered, and a program cannot be
 * attached twice, so the new link runs a trampoline until the old one is detached. Meanwhile the
 * program sees frames twice. */
static int tcx_move_first(const struct hooks *hooks, const struct hook_owner *owner,
			  const struct hook_side *side, uint32_t ifindex)
{
	const int program = side_program(&hooks->object->programs, side);
	_cleanup_close_ int programs = bpf_map_create(BPF_MAP_TYPE_PROG_ARRAY, "stand_in",
						      sizeof(uint32_t), sizeof(program), 1, NULL);
	_cleanup_close_ int stand_in = -1, link = -1;
	int r = programs < 0 ? programs : map_put(programs, ONLY_KEY, &program);

	if (r == 0)
		r = stand_in = load_stand_in(programs);
	if (r >= 0)
		r = link = tcx_attach(ifindex, side->egress, stand_in, TCX_BEFORE, -1);
	if (r >= 0)
		r = tcx_keep_side(hooks, owner, side, link);
	if (r == 0)
		r = bpf_link_update(link, program, NULL);
	if (r < 0)
		return r;
	return object_packets_end(hooks->object);
}

static bool tcx_is_first(uint32_t ifindex, bool egress, uint32_t program)
{
	struct tcx_programs programs;

	tcx_list(ifindex, egress, &programs);
	for (uint32_t i = 0; i < programs.nr && programs.ids[i] != program; i++)
		if (!program_is_named(programs.ids[i], OWN_PROGRAMS))
			return false;
	return true;
}

static int tcx_repair_side(const struct hooks *hooks, const struct hook_owner *owner,
			   const struct hook_side *side, uint32_t ifindex)
{
	_cleanup_close_ int link = tcx_link(hooks, owner, side, ifindex);
	int r = link < 0 ? link : tcx_keep_side(hooks, owner, side, link);

	if (r < 0 || tcx_is_first(ifindex, side->egress, tcx_link_info(link).prog_id))
		return r;
	return tcx_move_first(hooks, owner, side, ifindex);
}

/* ---- Filters --------------------------------------------------------------------------------- */

static const char *clsact_mark(const char *run_dir, uint32_t ifindex, char *path)
{
	snprintf(path, PATH_MAX, "%s/clsact-%u", run_dir, ifindex);
	return path;
}

static int create_mark(const char *path)
{
	_cleanup_close_ int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		return -errno;
	return 0;
}

static const char *rate_limits_mark(const struct hooks *hooks, char *path)
{
	snprintf(path, PATH_MAX, "%s/rate-limits", hooks->state_dir);
	return path;
}

/* Whether a marker file says that this host uses tc rate limits. There are two places for it, since
 * dfw-follow, when it does not run as root, creates it in the subdirectory `follow`. */
static bool has_rate_limits_mark(const struct hooks *hooks)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/follow/rate-limits", hooks->state_dir);
	return access(path, F_OK) == 0 || access(rate_limits_mark(hooks, path), F_OK) == 0;
}

bool hooks_expect_rate_limits(const struct hooks *hooks)
{
	struct link_event open_vswitch;

	if (hooks->rate_limits != RATE_LIMITS_AUTO)
		return hooks->rate_limits == RATE_LIMITS_ON;
	/* Expect rate limits if Open vSwitch runs: it adds them at any time, and does not report a
	 * failure. */
	return (hooks->state_dir && has_rate_limits_mark(hooks)) ||
	       links_find("ovs-system", &open_vswitch) == 0;
}

/* Creates the clsact qdisc. -EEXIST: other software has just added an ingress qdisc. */
static int clsact_make(const struct hooks *hooks, uint32_t ifindex)
{
	char path[PATH_MAX];
	int r = clsact_create(ifindex);

	if (r == -EEXIST && ingress_qdisc_of(ifindex) == QDISC_CLSACT)
		return 0;
	if (r == 0 && create_mark(clsact_mark(hooks->run_dir, ifindex, path)) < 0)
		log_warning("%s: %m; the clsact qdisc of device %u will remain after dfw detaches",
			    path, ifindex);
	return r;
}

/* Returns 1 if the device has a filter of a role other than `but`, 0, or a negative errno. */
static int has_other_filter(uint32_t ifindex, int but)
{
	struct tc_filters filters;

	for (int egress = 0; egress < HOOK_SIDES; egress++) {
		int r = tc_filters_list(ifindex, egress, &filters);

		if (r < 0)
			return r;
		if (filters.redirects)
			return 1;
		for (size_t i = 0; i < filters.nr; i++)
			if ((int)filters.list[i].role != but)
				return 1;
	}
	return 0;
}

/* Removes the qdisc if we created it and it has no filters left. */
static int clsact_remove(const char *run_dir, uint32_t ifindex)
{
	char path[PATH_MAX];
	int r;

	if (access(clsact_mark(run_dir, ifindex, path), F_OK) < 0 ||
	    tc_filter_exists(ifindex, true, FILTER_MAIN) ||
	    tc_filter_exists(ifindex, true, FILTER_BLOCKER))
		return 0;
	r = has_other_filter(ifindex, -1);
	if (r == 0 && ingress_qdisc_of(ifindex) == QDISC_CLSACT)
		r = ingress_qdisc_delete(ifindex);
	unlink(path);
	if (r > 0)
		return 0;
	return r;
}

static enum filter_role role_of_owner(const struct hook_owner *owner)
{
	if (owner->front)
		return FILTER_FRONT;
	if (hooks_layout(owner) == HOOKS_HOST)
		return FILTER_HOST;
	return FILTER_MAIN;
}

/* Returns the device that carries our filters for `ifindex`: that device itself, or its redirect
 * veth. */
static uint32_t filtering_device(uint32_t ifindex)
{
	if (redirect_veth_exists(ifindex))
		return ifindex | DFW_REDIRECT_VETH_INDEX;
	return ifindex;
}

static bool has_filter(uint32_t ifindex, bool egress, enum filter_role role)
{
	return tc_filter_exists(ifindex, egress, role) ||
	       tc_filter_exists(ifindex | DFW_REDIRECT_VETH_INDEX, egress, role);
}

static int remove_filter_pair(uint32_t device, enum filter_role role)
{
	int ingress = tc_filter_remove(device, false, role),
	    egress = tc_filter_remove(device, true, role);

	if (ingress < 0)
		return ingress;
	return egress;
}

/* A filter for each side of a device. */
struct filter_pair {
	enum filter_role role;
	int programs[HOOK_SIDES]; /* ingress, egress */
	enum hook_layout layout;
};

static struct filter_pair filters_of_owner(const struct hooks *hooks,
					   const struct hook_owner *owner)
{
	struct filter_pair pair = {role_of_owner(owner), .layout = hooks_layout(owner)};

	for (size_t i = 0; i < HOOK_SIDES; i++)
		pair.programs[owner->sides[i].egress] =
			side_program(&hooks->object->programs, &owner->sides[i]);
	return pair;
}

static int set_filter_pair(uint32_t device, const struct filter_pair *pair)
{
	int r = 0;

	for (int egress = HOOK_SIDES - 1; egress >= 0 && r == 0; egress--) {
		if (pair->role == FILTER_MAIN)
			r = tc_filter_set_first(device, egress, pair->programs[egress]);
		else
			r = tc_filter_set(device, egress, pair->role, pair->programs[egress]);
	}
	return r;
}

/* Attaches the filters to the redirect veth. Our filters in the device's own ingress qdisc are
 * removed, since they would bypass the new ones. */
static int attach_by_redirect_veth(uint32_t ifindex, const struct filter_pair *pair)
{
	const bool existed = redirect_veth_exists(ifindex);
	int r = redirect_veth_make(ifindex);

	if (r == 0)
		r = set_filter_pair(ifindex | DFW_REDIRECT_VETH_INDEX, pair);
	if (r == 0)
		r = redirect_veth_connect(ifindex);
	if (r == 0)
		r = redirect_veth_shortcut_end(ifindex);
	if (r < 0 && !existed)
		redirect_veth_remove(ifindex);
	return r;
}

/* Replaces a foreign ingress qdisc by clsact. Filters that feed a shaper on an ifb are carried
 * over. Any other rate limit is removed, since the firewall cannot work beside it. `why` is the
 * reason to log. */
static int replace_ingress_qdisc(const struct hooks *hooks, uint32_t ifindex,
				 const struct filter_pair *pair, const char *why)
{
	struct filter_copies copies;
	const bool shaper = tc_filters_copy_shaper(ifindex, &copies);
	char buffer[DEVICE_NAME_LEN];
	const char *name = links_name(ifindex, buffer) ? buffer : "?";
	int r = ingress_qdisc_delete(ifindex);

	if (r < 0)
		return r;
	r = clsact_make(hooks, ifindex);
	if (r == 0)
		r = set_filter_pair(ifindex, pair);
	if (r == 0 && shaper && tc_filters_add_copies(&copies) == 0)
		log_notice("device %s: dfw replaces its ingress qdisc by clsact, and keeps the "
			   "filters",
			   name);
	else
		log_warning("device %s: dfw deletes its ingress qdisc, and so any rate limit: %s",
			    name, why);
	return r;
}

static int attach_by_qdisc(const struct hooks *hooks, uint32_t ifindex,
			   const struct filter_pair *pair, int qdisc, const char *why)
{
	int r = qdisc == QDISC_NONE ? clsact_make(hooks, ifindex) : 0;

	if (qdisc == QDISC_INGRESS)
		r = replace_ingress_qdisc(hooks, ifindex, pair, why);
	else if (r == 0)
		r = set_filter_pair(ifindex, pair);
	if (r < 0 || pair->role != FILTER_MAIN || !redirect_veth_exists(ifindex))
		return r;
	r = object_packets_end(hooks->object);
	if (r < 0)
		return r;
	return redirect_veth_remove(ifindex);
}

static bool uses_redirect_veth(const struct hooks *hooks, uint32_t ifindex,
			       const struct filter_pair *pair, int qdisc)
{
	/* On a macvtap, the datapath would mistake redirected frames for dfwd's address probes. */
	if (pair->layout != HOOKS_VPORT)
		return false;
	if (redirect_veth_exists(ifindex))
		return !hooks->no_redirect_veth || pair->role != FILTER_MAIN;
	return !hooks->no_redirect_veth &&
	       (qdisc == QDISC_INGRESS || (qdisc == QDISC_NONE && hooks_expect_rate_limits(hooks)));
}

static int attach_filters_once(const struct hooks *hooks, uint32_t ifindex,
			       const struct filter_pair *pair)
{
	const int qdisc = ingress_qdisc_of(ifindex);
	const char *why =
		string_or(hooks->no_redirect_veth, "a macvtap can have one only from Linux 6.6 on");
	char path[PATH_MAX];

	if (qdisc < 0)
		return qdisc;
	if (qdisc == QDISC_INGRESS && pair->layout == HOOKS_UPLINK)
		return QDISC_TAKEN;
	/* Record that this host uses rate limits. Otherwise a limit would work only if it is set
	 * before we attach. */
	if (qdisc == QDISC_INGRESS && hooks->state_dir && hooks->rate_limits == RATE_LIMITS_AUTO)
		create_mark(rate_limits_mark(hooks, path));
	if (uses_redirect_veth(hooks, ifindex, pair, qdisc)) {
		int r = attach_by_redirect_veth(ifindex, pair);

		if (r == 0 || r == -ENODEV)
			return r;
		why = hooks_strerror(r);
	}
	return attach_by_qdisc(hooks, ifindex, pair, qdisc, why);
}

static int attach_filters(const struct hooks *hooks, uint32_t ifindex,
			  const struct filter_pair *pair)
{
	int r = attach_filters_once(hooks, ifindex, pair);

	if (r == -EEXIST)
		return attach_filters_once(hooks, ifindex, pair);
	return r;
}

/* Removes our filters of one role. The qdisc and the redirect veth are deleted with our last
 * filter. */
static int clsact_end(const char *run_dir, uint32_t ifindex, enum filter_role role)
{
	const uint32_t veth = ifindex | DFW_REDIRECT_VETH_INDEX;
	const bool last = role == FILTER_MAIN || role == FILTER_BLOCKER || role == FILTER_HOST ||
			  role == FILTER_MACVTAPS;
	int r = remove_filter_pair(ifindex, role);

	if (r == 0 && last)
		r = clsact_remove(run_dir, ifindex);
	if (r < 0 || !redirect_veth_exists(ifindex))
		return r;
	if (role == FILTER_MAIN)
		r = redirect_veth_shortcut_end(ifindex);
	if (r == 0)
		r = remove_filter_pair(veth, role);
	if (r == 0 && !has_other_filter(veth, FILTER_RETURN))
		return redirect_veth_remove(ifindex);
	return r;
}

bool hooks_need_redirect_veth(const struct hooks *hooks, uint32_t ifindex)
{
	char path[PATH_MAX];

	if (hooks->no_redirect_veth || !tc_filter_exists(ifindex, true, FILTER_MAIN))
		return false;
	return redirect_veth_exists(ifindex) ||
	       (hooks_expect_rate_limits(hooks) && !has_other_filter(ifindex, FILTER_MAIN) &&
		access(clsact_mark(hooks->run_dir, ifindex, path), F_OK) == 0);
}

int hooks_divert(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	const struct filter_pair pair = filters_of_owner(hooks, owner);

	return attach_by_redirect_veth(ifindex, &pair);
}

int hooks_leave_qdisc(const struct hooks *hooks, uint32_t ifindex)
{
	int r = remove_filter_pair(ifindex, FILTER_MAIN);

	if (r < 0)
		return r;
	return clsact_remove(hooks->run_dir, ifindex);
}

int hooks_shorten(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	if (redirect_veth_exists(ifindex))
		return redirect_veth_shortcut(ifindex, filters_of_owner(hooks, owner).programs[0]);
	return 0;
}

/* ---- Both ------------------------------------------------------------------------------------ */

/* Chooses tcx or clsact. If the device has any tcx program, it is tcx whatever the configuration
 * says, since no clsact filter could run before that program. */
static enum hook hook_for_device(const struct hooks *hooks, const struct hook_owner *owner,
				 uint32_t ifindex)
{
	struct tcx_programs ingress, egress;

	if (hooks->hook == HOOK_TCX || owner->front)
		return hooks->hook;
	tcx_list(ifindex, false, &ingress);
	tcx_list(ifindex, true, &egress);
	if (ingress.nr || egress.nr)
		return HOOK_TCX;
	return HOOK_CLSACT;
}

static bool is_first_taken(uint32_t device)
{
	struct tc_filters filters;

	for (int egress = 0; egress < HOOK_SIDES; egress++)
		if (tc_filters_list(device, egress, &filters) == 0 && filters.nr &&
		    !filters.list[0].shares)
			return true;
	return false;
}

int hooks_repair(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	char path[PATH_MAX];
	int r;

	if (hook_for_device(hooks, owner, ifindex) == HOOK_CLSACT) {
		const struct filter_pair pair = filters_of_owner(hooks, owner);

		r = attach_filters(hooks, ifindex, &pair);
		if (r == 0 && is_first_taken(filtering_device(ifindex)))
			return FIRST_TAKEN;
		return r;
	}
	pin_path(hooks->object->instance, owner->folder, path);
	r = access(path, F_OK) == 0 ? 0 : directory_make(path, 0700);
	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = tcx_repair_side(hooks, owner, &owner->sides[i], ifindex);
	if (r < 0)
		return r;
	return clsact_end(hooks->run_dir, ifindex, role_of_owner(owner));
}

int hooks_detach(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	int r = 0, one;

	object_stop_bypass(hooks->object);
	for (size_t i = 0; i < HOOK_SIDES; i++) {
		one = tcx_detach_side(hooks, owner, &owner->sides[i]);
		if (r >= 0)
			r = one;
	}
	one = clsact_end(hooks->run_dir, ifindex, role_of_owner(owner));
	if (r < 0)
		return r;
	return one;
}

int hooks_begin(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex,
		struct hooked *hooked)
{
	const struct filter_pair pair = filters_of_owner(hooks, owner);
	int r;

	*hooked = (struct hooked){.ifindex = ifindex, .links = {-1, -1}};
	if (hook_for_device(hooks, owner, ifindex) == HOOK_TCX)
		r = tcx_begin(hooks, owner, hooked);
	else
		r = attach_filters(hooks, ifindex, &pair);
	if (r < 0)
		hooks_drop(hooks, owner, hooked);
	return r;
}

void hooks_drop(const struct hooks *hooks, const struct hook_owner *owner, struct hooked *hooked)
{
	for (size_t i = 0; hooked->ifindex && i < HOOK_SIDES; i++)
		cleanup_close(&hooked->links[i]);
	if (hooked->ifindex && hooks->hook == HOOK_CLSACT)
		clsact_end(hooks->run_dir, hooked->ifindex, role_of_owner(owner));
	hooked->ifindex = 0;
}

int hooks_keep(const struct hooks *hooks, const struct hook_owner *owner, struct hooked *hooked,
	       uint32_t previous)
{
	int r = 0;

	if (previous)
		object_stop_bypass(hooks->object);
	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		if (hooked->links[i] >= 0)
			r = tcx_keep_side(hooks, owner, &owner->sides[i], hooked->links[i]);
	if (r < 0) {
		hooks_detach(hooks, owner, hooked->ifindex);
		return r;
	}
	if (previous && previous != hooked->ifindex)
		hooks_end_filters(hooks->run_dir, previous); /* logs its errors */
	for (size_t i = 0; i < HOOK_SIDES; i++)
		cleanup_close(&hooked->links[i]);
	hooked->ifindex = 0;
	return 0;
}

int hooks_attach(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	struct hooked hooked;
	int r = hooks_begin(hooks, owner, ifindex, &hooked);

	if (r == 0)
		r = hooks_keep(hooks, owner, &hooked, 0);
	hooks_drop(hooks, owner, &hooked);
	return r;
}

int hooks_pass(const struct hooks *hooks, const struct hook_owner *from,
	       const struct hook_owner *to)
{
	for (size_t i = 0; i < HOOK_SIDES; i++) {
		char old[PATH_MAX], new[PATH_MAX];
		int r;

		side_path(hooks, from, &from->sides[i], old);
		/* ENOENT: the hook is a clsact filter, which has no pin to move. */
		if (rename(old, side_path(hooks, to, &to->sides[i], new)) == 0 || errno == ENOENT)
			continue;
		r = -errno;
		for (; i > 0; i--)
			rename(side_path(hooks, to, &to->sides[i - 1], new),
			       side_path(hooks, from, &from->sides[i - 1], old));
		return r;
	}
	return 0;
}

void hooks_gather(const struct hooks *hooks, const struct hook_owner *to, uint32_t ifindex)
{
	const char *instance = hooks->object->instance;
	char old[PATH_MAX], new[PATH_MAX];
	_cleanup_folder_ DIR *vports = opendir(pin_path(instance, "vports", old));
	const char *name;

	while ((name = pin_folder_next(vports))) {
		for (size_t i = 0; i < HOOK_SIDES; i++) {
			const struct hook_side *side = &to->sides[i];
			_cleanup_close_ int link =
				pin_open(pin_vport_path(instance, name, side->pin, old));

			if (link >= 0 && tcx_link_info(link).xdp.ifindex == ifindex &&
			    rename(old, side_path(hooks, to, side, new)) < 0)
				log_errno(-errno, "cannot rename %s to %s", old, new);
		}
	}
}

void hooks_unpin(const struct hooks *hooks, const struct hook_owner *owner)
{
	char path[PATH_MAX];

	for (size_t i = 0; i < HOOK_SIDES; i++)
		pin_remove(side_path(hooks, owner, &owner->sides[i], path));
}

int hooks_find(const struct hooks *hooks, const struct hook_owner *owner, uint32_t known,
	       uint32_t *ifindex)
{
	uint32_t found[HOOK_SIDES];

	*ifindex = 0;
	for (size_t i = 0; i < HOOK_SIDES; i++) {
		int r = tcx_find_side(hooks, owner, &owner->sides[i], &found[i]);

		if (r < 0)
			return r;
		if (!found[i] && known &&
		    has_filter(known, owner->sides[i].egress, role_of_owner(owner)))
			found[i] = known;
	}
	/* One attached side counts as none; the caller attaches both again. */
	if (found[0] == found[1] && (!known || found[0] == known))
		*ifindex = found[0];
	return 0;
}

static int update_side(const struct hooks *hooks, const struct hook_owner *owner,
		       const struct hook_side *side, uint32_t ifindex,
		       const struct programs *programs)
{
	int program = side_program(programs, side);
	char path[PATH_MAX];
	_cleanup_close_ int link = pin_open(side_path(hooks, owner, side, path));
	int r = link < 0 ? link : bpf_link_update(link, program, NULL);

	if (r != -ENOENT)
		return r;
	/* There is no tcx link, so update the clsact filters that exist; hooks_repair() adds
	 * missing ones. Check both the device and its redirect veth, since both have filters while
	 * the filtering moves to the veth. */
	r = redirect_veth_shortcut_end(ifindex);
	if (r == 0 && tc_filter_exists(ifindex, side->egress, role_of_owner(owner)))
		r = tc_filter_set(ifindex, side->egress, role_of_owner(owner), program);
	ifindex |= DFW_REDIRECT_VETH_INDEX;
	if (r == 0 && tc_filter_exists(ifindex, side->egress, role_of_owner(owner)))
		r = tc_filter_set(ifindex, side->egress, role_of_owner(owner), program);
	return r;
}

int hooks_update(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex,
		 const struct programs *programs)
{
	int r = 0;

	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = update_side(hooks, owner, &owner->sides[i], ifindex, programs);
	if (r == -ENOLINK || r == -ENODEV)
		return 0;
	return r;
}

/* ---- Another build's hooks beside ours ------------------------------------------------------- */

static const char *unmark_path(const struct hooks *hooks, const struct hook_owner *owner,
			       const struct hook_side *side, char *path)
{
	const size_t length = strlen(side_path(hooks, owner, side, path));

	snprintf(path + length, PATH_MAX - length, "_unmark");
	return path;
}

/* Returns the kind of hook that is really attached. If dfwd restarts during an upgrade, it may
 * differ from the configured kind. */
static enum hook hook_in_use(const struct hooks *hooks, const struct hook_owner *owner)
{
	char path[PATH_MAX];

	if (access(side_path(hooks, owner, owner->sides, path), F_OK) == 0)
		return HOOK_TCX;
	return HOOK_CLSACT;
}

static int unmark_side(const struct hooks *hooks, const struct hook_owner *owner,
		       const struct hook_side *side, uint32_t ifindex)
{
	_cleanup_close_ int theirs = previous_link(hooks, owner, side), link = -1;
	char path[PATH_MAX];

	if (hook_in_use(hooks, owner) == HOOK_CLSACT)
		return tc_filter_set(filtering_device(ifindex), side->egress, FILTER_BEHIND,
				     hooks->object->unmark);
	/* During an upgrade, the new datapath marks the frames that the old one must pass. Clear
	 * the mark directly after the old one, or a foreign program could forward a frame with
	 * it. */
	if (theirs >= 0 && tcx_link_info(theirs).xdp.ifindex != ifindex)
		cleanup_close(&theirs);
	link = tcx_attach(ifindex, side->egress, hooks->object->unmark, TCX_AFTER, theirs);
	if (link < 0)
		return link;
	return pin_replace(link, unmark_path(hooks, owner, side, path));
}

int hooks_unmark(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	int r = 0;

	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = unmark_side(hooks, owner, &owner->sides[i], ifindex);
	return r;
}

void hooks_unmark_end(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	for (size_t i = 0; i < HOOK_SIDES; i++) {
		char path[PATH_MAX];

		tcx_detach(unmark_path(hooks, owner, &owner->sides[i], path));
		pin_remove(path);
		tc_filter_remove(filtering_device(ifindex), owner->sides[i].egress, FILTER_BEHIND);
	}
}

int hooks_succeed(const struct hooks *hooks, const struct hook_owner *owner,
		  const struct hooks *theirs, const struct hook_owner *previous, uint32_t ifindex)
{
	const enum hook hook = hook_in_use(hooks, owner);
	const uint32_t device = filtering_device(ifindex);
	int r = 0;

	/* With clsact, our program replaces the previous build's in its filter. A tcx link keeps
	 * its position. */
	for (size_t i = 0; hook == HOOK_CLSACT && i < HOOK_SIDES && r == 0; i++)
		r = tc_filter_set(device, owner->sides[i].egress, FILTER_MAIN,
				  side_program(&hooks->object->programs, &owner->sides[i]));
	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++) {
		if (hook == HOOK_CLSACT)
			r = tc_filter_remove(device, owner->sides[i].egress, FILTER_FRONT);
		else
			r = tcx_detach_side(theirs, previous, &previous->sides[i]);
	}
	if (r == -ENOLINK || r == -ENODEV)
		return 0;
	return r;
}

/* ---- Blocked devices ------------------------------------------------------------------------- */

/* Whether a tcx program with this name is attached. *known caches its id; 0: not known yet. */
static bool tcx_has(uint32_t ifindex, bool egress, const char *name, uint32_t *known)
{
	struct tcx_programs programs;

	tcx_list(ifindex, egress, &programs);
	for (uint32_t i = 0; i < programs.nr; i++)
		if (programs.ids[i] == *known || program_is_named(programs.ids[i], name)) {
			*known = programs.ids[i];
			return true;
		}
	return false;
}

static bool side_enforced(uint32_t ifindex, bool egress, uint32_t *known)
{
	return tcx_has(ifindex, egress, egress ? "dfw_in" : "dfw_out", known) ||
	       tc_filter_exists(ifindex, egress, FILTER_MAIN) ||
	       (tc_filter_exists(ifindex | DFW_REDIRECT_VETH_INDEX, egress, FILTER_MAIN) &&
		redirect_veth_forwards(ifindex) > 0);
}

bool hooks_enforced(uint32_t ifindex, uint32_t known[HOOK_SIDES])
{
	return side_enforced(ifindex, true, &known[0]) && side_enforced(ifindex, false, &known[1]);
}

static int tcx_block_side(const char *folder, const struct hook_side *side, uint32_t ifindex,
			  int program)
{
	_cleanup_close_ int link = -1;
	char path[PATH_MAX];

	if (tcx_has(ifindex, side->egress, BLOCKER_PROGRAM, &(uint32_t){0}))
		return 0;
	snprintf(path, sizeof(path), "%s/%s", folder, side->pin);
	link = tcx_attach(ifindex, side->egress, program, TCX_BEFORE, -1);
	if (link < 0)
		return link;
	return pin_replace(link, path);
}

int hooks_block(const struct hooks *hooks, const char *folder, const struct hook_side *sides,
		uint32_t ifindex, int program)
{
	const struct filter_pair pair = {FILTER_BLOCKER, {program, program}, HOOKS_VPORT};
	int r = 0;

	if (hooks->hook == HOOK_CLSACT)
		return attach_filters(hooks, ifindex, &pair);
	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = tcx_block_side(folder, &sides[i], ifindex, program);
	return r;
}

int hooks_block_end(const char *run_dir, const char *folder, const struct hook_side *sides,
		    uint32_t ifindex)
{
	int r = hooks_end_links(folder, sides);

	if (r < 0)
		return r;
	return clsact_end(run_dir, ifindex, FILTER_BLOCKER);
}

int hooks_guard_macvtaps(const char *run_dir, uint32_t lower, const int programs[HOOK_SIDES])
{
	int r = clsact_make(&(struct hooks){.run_dir = run_dir}, lower);

	if (r == -EEXIST)
		return QDISC_TAKEN;
	for (int egress = 0; egress < HOOK_SIDES && r == 0; egress++)
		r = tc_filter_set(lower, egress, FILTER_MACVTAPS, programs[egress]);
	return r;
}

int hooks_guard_macvtaps_end(const char *run_dir, uint32_t lower)
{
	return clsact_end(run_dir, lower, FILTER_MACVTAPS);
}

/* ---- After a daemon that is dead ------------------------------------------------------------- */

int hooks_end_links(const char *folder, const struct hook_side *sides)
{
	int r = 0;

	for (size_t i = 0; i < HOOK_SIDES; i++) {
		char path[PATH_MAX];
		int one;

		snprintf(path, sizeof(path), "%s/%s", folder, sides[i].pin);
		one = tcx_detach(path);
		if (one < 0)
			r = fail_errno(one, "%s", path);
	}
	return r;
}

int hooks_end_filters(const char *run_dir, uint32_t ifindex)
{
	int r = hooks_end_front(ifindex);

	if (r == 0)
		r = clsact_end(run_dir, ifindex, FILTER_BEHIND);
	if (r == 0)
		r = clsact_end(run_dir, ifindex, FILTER_MAIN);
	if (r < 0)
		return fail_errno(r, "cannot remove the filters from device %u", ifindex);
	return 0;
}

int hooks_end_host(const char *run_dir, uint32_t ifindex)
{
	return clsact_end(run_dir, ifindex, FILTER_HOST);
}

int hooks_end_front(uint32_t ifindex)
{
	return clsact_end(NULL, ifindex, FILTER_FRONT);
}
