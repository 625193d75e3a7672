// SPDX-License-Identifier: GPL-2.0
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
#include <bpf/libbpf.h>

#include "hooks.h"
#include "links.h"
#include "log.h"
#include "maps.h"
#include "pins_lock.h"
#include "util.h"
#include "view.h"

/* enum bpf_attach_type of Linux 6.6; Debian 12 has the headers of 6.1. */
#define TCX_INGRESS ((enum bpf_attach_type)46)
#define TCX_EGRESS  ((enum bpf_attach_type)47)

/* The most that the kernel lets attach to one side of a device (BPF_MPROG_MAX). */
#define TCX_MAX_PROGRAMS 64

/* Flags and attributes of bpf(2) for a tcx link, since Linux 6.6. */
#define TCX_BEFORE   (1U << 3)
#define TCX_RELATIVE (1U << 13) /* `other` is a link */
struct tcx_create {
	uint32_t program;
	uint32_t ifindex;
	uint32_t attach_type;
	uint32_t flags;
	uint32_t other;
	uint32_t zero[7];
};

/* Priorities of our clsact filters. They leave space for an operator's filters before and after. */
enum clsact_priority {
	CLSACT_FRONT = 0xdef, /* before another build's filter */
	CLSACT_MAIN = 0xdf0,
	CLSACT_BEHIND = 0xdf1,
	CLSACT_SHUT = 0xdf2, /* while no datapath is attached */
};
#define CLSACT_HANDLE 0xdf0

int hooks_init(struct hooks *hooks, const struct object *object, const char *run_dir, bool clsact)
{
	unsigned int loopback = if_nametoindex("lo");
	uint32_t nr = 0;
	int r;

	*hooks = (struct hooks){.object = object, .run_dir = run_dir, .hook = HOOK_TCX};
	r = clsact ? -EOPNOTSUPP : bpf_prog_query((int)loopback, TCX_INGRESS, 0, NULL, NULL, &nr);
	if (r == -EINVAL || r == -EOPNOTSUPP) {
		hooks->hook = HOOK_CLSACT;
		r = 0;
	}
	if (r < 0)
		return fail_errno(r, "cannot ask the kernel for its tcx hooks");
	log_debug("hooks are %s", hooks->hook == HOOK_TCX ? "tcx" : "clsact");
	return 0;
}

static int side_program(const struct programs *programs, const struct hook_side *side)
{
	return *(const int *)((const char *)programs + side->program);
}

static const char *side_path(const struct hooks *hooks, const struct hook_owner *owner,
			     const struct hook_side *side, char *path)
{
	char part[sizeof(owner->folder) + 32];

	snprintf(part, sizeof(part), "%s/%s", owner->folder, side->pin);
	return pin_path(hooks->object->instance, part, path);
}

/* ---- tcx ------------------------------------------------------------------------------------- */

/* Opens the former build's link, which ours must precede. Negative: it has none. */
static int former_link(const struct hooks *hooks, const struct hook_owner *owner,
		       const struct hook_side *side)
{
	char name[FORMER_NAME_LEN], part[sizeof(owner->folder) + 32], path[PATH_MAX];

	snprintf(part, sizeof(part), "%s/%s", owner->folder, side->pin);
	return pin_open(pin_path(pins_former(hooks->object->instance, name), part, path));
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

static int tcx_link(const struct hooks *hooks, const struct hook_owner *owner,
		    const struct hook_side *side, uint32_t ifindex)
{
	_cleanup_close_ int other = owner->front ? former_link(hooks, owner, side) : -1;
	const struct tcx_create create = {
		.program = (uint32_t)side_program(&hooks->object->programs, side),
		.ifindex = ifindex,
		.attach_type = side->egress ? TCX_EGRESS : TCX_INGRESS,
		.flags = !owner->front ? 0
			 : other < 0   ? TCX_BEFORE
				       : TCX_BEFORE | TCX_RELATIVE,
		.other = other < 0 ? 0 : (uint32_t)other,
	};
	int link = (int)syscall(SYS_bpf, BPF_LINK_CREATE, &create, sizeof(create));

	if (link < 0 && errno == EEXIST)
		return tcx_link_left(hooks, owner, side, ifindex);
	return link < 0 ? -errno : link;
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

/* Detaches the former link explicitly, since its last reference may outlive its pin. */
static int tcx_keep_side(const struct hooks *hooks, const struct hook_owner *owner,
			 const struct hook_side *side, int link)
{
	char path[PATH_MAX], temporary[PATH_MAX + sizeof(PIN_TEMPORARY)];
	_cleanup_close_ int former = -1, left = -1;
	int r;

	side_path(hooks, owner, side, path);
	former = pin_open(path);
	/* A link from tcx_link_left may have only its temporary pin, which pin_replace removes. */
	snprintf(temporary, sizeof(temporary), "%s" PIN_TEMPORARY, path);
	left = pin_open(temporary);
	if (left >= 0 && tcx_link_info(left).id == tcx_link_info(link).id)
		r = rename(temporary, path) < 0 ? -errno : 0;
	else
		r = pin_replace(link, path);
	if (r == 0 && former >= 0 && tcx_link_info(former).id != tcx_link_info(link).id)
		bpf_link_detach(former);
	return r;
}

/* Detaches before unpinning, since a link's last reference may outlive its pin. */
static int tcx_detach_side(const struct hooks *hooks, const struct hook_owner *owner,
			   const struct hook_side *side)
{
	char path[PATH_MAX];
	_cleanup_close_ int link = pin_open(side_path(hooks, owner, side, path));
	int r;

	if (link == -ENOENT)
		return 0;
	if (link < 0)
		return link;
	r = bpf_link_detach(link);
	if (r < 0 && r != -ENOLINK) /* -ENOLINK: the device has gone */
		return r;
	return pin_remove(path);
}

/* A link goes with its device into another network namespace, where its index may be that of
 * another device here. */
static bool tcx_is_there(uint32_t ifindex, const struct hook_side *side, uint32_t program)
{
	uint32_t ids[TCX_MAX_PROGRAMS], nr = TCX_MAX_PROGRAMS;

	if (bpf_prog_query((int)ifindex, side->egress ? TCX_EGRESS : TCX_INGRESS, 0, NULL, ids,
			   &nr) < 0)
		return false;
	for (uint32_t i = 0; i < nr; i++)
		if (ids[i] == program)
			return true;
	return false;
}

/* The device of a pinned link; 0: it has gone, or there is no link. */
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

static int tcx_update_side(const struct hooks *hooks, const struct hook_owner *owner,
			   const struct hook_side *side, int program)
{
	char path[PATH_MAX];
	_cleanup_close_ int link = pin_open(side_path(hooks, owner, side, path));

	return link < 0 ? link : bpf_link_update(link, program, NULL);
}

/* ---- clsact ---------------------------------------------------------------------------------- */

static const char *clsact_mark(const char *run_dir, uint32_t ifindex, char *path)
{
	snprintf(path, PATH_MAX, "%s/clsact-%u", run_dir, ifindex);
	return path;
}

static int clsact_make(const struct hooks *hooks, uint32_t ifindex)
{
	LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)ifindex,
		    .attach_point = BPF_TC_INGRESS | BPF_TC_EGRESS);
	char path[PATH_MAX];
	int fd, r = bpf_tc_hook_create(&hook);

	if (r == -EEXIST)
		return 0;
	if (r < 0)
		return r;
	fd = open(clsact_mark(hooks->run_dir, ifindex, path), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		log_warning("%s: %m; the clsact qdisc of device %u will remain after dfw detaches",
			    path, ifindex);
	cleanup_close(&fd);
	return 0;
}

/* Removes the qdisc if we created it and it has no filters left. */
static int clsact_remove(const char *run_dir, uint32_t ifindex)
{
	LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)ifindex,
		    .attach_point = BPF_TC_INGRESS | BPF_TC_EGRESS);
	char path[PATH_MAX];
	int r;

	if (access(clsact_mark(run_dir, ifindex, path), F_OK) < 0)
		return 0;
	r = links_clsact_used(ifindex);
	if (r == 0)
		r = bpf_tc_hook_destroy(&hook);
	unlink(path);
	return r > 0 || r == -ENODEV || r == -ENOENT ? 0 : r;
}

static enum bpf_tc_attach_point clsact_point(bool egress)
{
	return egress ? BPF_TC_EGRESS : BPF_TC_INGRESS;
}

static enum clsact_priority clsact_priority(const struct hook_owner *owner)
{
	return owner->front ? CLSACT_FRONT : CLSACT_MAIN;
}

static int clsact_set_side(bool egress, uint32_t ifindex, int program,
			   enum clsact_priority priority)
{
	LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)ifindex,
		    .attach_point = clsact_point(egress));
	LIBBPF_OPTS(bpf_tc_opts, options, .handle = CLSACT_HANDLE, .priority = priority,
		    .prog_fd = program, .flags = BPF_TC_F_REPLACE);

	return bpf_tc_attach(&hook, &options);
}

static bool clsact_has_side(bool egress, uint32_t ifindex, enum clsact_priority priority)
{
	LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)ifindex,
		    .attach_point = clsact_point(egress));
	LIBBPF_OPTS(bpf_tc_opts, options, .handle = CLSACT_HANDLE, .priority = priority);

	return bpf_tc_query(&hook, &options) == 0;
}

static int clsact_detach_side(bool egress, uint32_t ifindex, enum clsact_priority priority)
{
	LIBBPF_OPTS(bpf_tc_hook, hook, .ifindex = (int)ifindex,
		    .attach_point = clsact_point(egress));
	LIBBPF_OPTS(bpf_tc_opts, options, .handle = CLSACT_HANDLE, .priority = priority);
	int r;

	if (!clsact_has_side(egress, ifindex, priority))
		return 0;
	r = bpf_tc_detach(&hook, &options);
	return r == -ENODEV || r == -ENOENT ? 0 : r;
}

/* ---- Both ------------------------------------------------------------------------------------ */

static int clsact_begin(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	int r = clsact_make(hooks, ifindex);

	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = clsact_set_side(owner->sides[i].egress, ifindex,
				    side_program(&hooks->object->programs, &owner->sides[i]),
				    clsact_priority(owner));
	return r;
}

static int clsact_end(const char *run_dir, uint32_t ifindex, enum clsact_priority priority)
{
	int ingress = clsact_detach_side(false, ifindex, priority);
	int egress = clsact_detach_side(true, ifindex, priority);
	/* The front and behind filters are never the qdisc's last ones. */
	int r = priority == CLSACT_MAIN ? clsact_remove(run_dir, ifindex) : 0;

	return ingress < 0 ? ingress : egress < 0 ? egress : r;
}

int hooks_detach(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex)
{
	int r = 0, one;

	for (size_t i = 0; i < HOOK_SIDES; i++) {
		one = tcx_detach_side(hooks, owner, &owner->sides[i]);
		r = r < 0 ? r : one;
	}
	one = clsact_end(hooks->run_dir, ifindex, clsact_priority(owner));
	return r < 0 ? r : one;
}

int hooks_begin(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex,
		struct hooked *hooked)
{
	int r;

	*hooked = (struct hooked){.ifindex = ifindex, .links = {-1, -1}};
	r = hooks->hook == HOOK_TCX ? tcx_begin(hooks, owner, hooked)
				    : clsact_begin(hooks, owner, ifindex);
	if (r < 0)
		hooks_drop(hooks, owner, hooked);
	return r;
}

void hooks_drop(const struct hooks *hooks, const struct hook_owner *owner, struct hooked *hooked)
{
	for (size_t i = 0; hooked->ifindex && i < HOOK_SIDES; i++)
		cleanup_close(&hooked->links[i]);
	if (hooked->ifindex && hooks->hook == HOOK_CLSACT)
		clsact_end(hooks->run_dir, hooked->ifindex, clsact_priority(owner));
	hooked->ifindex = 0;
}

int hooks_keep(const struct hooks *hooks, const struct hook_owner *owner, struct hooked *hooked,
	       uint32_t former)
{
	int r = 0;

	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		if (hooked->links[i] >= 0)
			r = tcx_keep_side(hooks, owner, &owner->sides[i], hooked->links[i]);
	if (r < 0) {
		hooks_detach(hooks, owner, hooked->ifindex);
		return r;
	}
	if (former && former != hooked->ifindex)
		hooks_end_filters(hooks->run_dir, former); /* logs its errors */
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
		int r = rename(side_path(hooks, from, &from->sides[i], old),
			       side_path(hooks, to, &to->sides[i], new)) < 0
				? -errno
				: 0;

		/* A clsact filter has neither a pin nor an owner. */
		if (r == 0 || r == -ENOENT)
			continue;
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
	DIR *vports = opendir(pin_path(instance, "vports", old));
	const struct dirent *entry;

	while (vports && (entry = readdir(vports))) {
		for (size_t i = 0; i < HOOK_SIDES; i++) {
			const struct hook_side *side = &to->sides[i];
			_cleanup_close_ int link =
				pin_open(pin_vport_path(instance, entry->d_name, side->pin, old));

			if (link >= 0 && tcx_link_info(link).xdp.ifindex == ifindex &&
			    rename(old, side_path(hooks, to, side, new)) < 0)
				log_errno(-errno, "cannot rename %s to %s", old, new);
		}
	}
	if (vports)
		closedir(vports);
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
		    clsact_has_side(owner->sides[i].egress, known, clsact_priority(owner)))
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
	int r = tcx_update_side(hooks, owner, side, program);

	return r == -ENOENT
		       ? clsact_set_side(side->egress, ifindex, program, clsact_priority(owner))
		       : r;
}

int hooks_update(const struct hooks *hooks, const struct hook_owner *owner, uint32_t ifindex,
		 const struct programs *programs)
{
	int r = 0;

	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = update_side(hooks, owner, &owner->sides[i], ifindex, programs);
	return r == -ENOLINK || r == -ENODEV ? 0 : r;
}

/* ---- Another build's hooks beside ours ------------------------------------------------------- */

static const char *unmark_path(const struct hooks *hooks, const struct hook_owner *owner,
			       const struct hook_side *side, char *path)
{
	size_t length;

	side_path(hooks, owner, side, path);
	length = strlen(path);
	snprintf(path + length, PATH_MAX - length, "_unmark");
	return path;
}

/* A start that continues an upgrade may be configured for another hook than the upgrade uses. */
static enum hook hook_in_use(const struct hooks *hooks, const struct hook_owner *owner)
{
	char path[PATH_MAX];

	return access(side_path(hooks, owner, owner->sides, path), F_OK) == 0 ? HOOK_TCX
									      : HOOK_CLSACT;
}

static int unmark_side(const struct hooks *hooks, const struct hook_owner *owner,
		       const struct hook_side *side, uint32_t ifindex)
{
	_cleanup_close_ int link = -1;
	char path[PATH_MAX];

	if (hook_in_use(hooks, owner) == HOOK_CLSACT)
		return clsact_set_side(side->egress, ifindex, hooks->object->unmark, CLSACT_BEHIND);
	link = bpf_link_create(hooks->object->unmark, (int)ifindex,
			       side->egress ? TCX_EGRESS : TCX_INGRESS, NULL);
	return link < 0 ? link : pin_replace(link, unmark_path(hooks, owner, side, path));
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
		_cleanup_close_ int link =
			pin_open(unmark_path(hooks, owner, &owner->sides[i], path));

		if (link >= 0)
			bpf_link_detach(link);
		pin_remove(path);
		clsact_detach_side(owner->sides[i].egress, ifindex, CLSACT_BEHIND);
	}
}

int hooks_succeed(const struct hooks *hooks, const struct hook_owner *owner,
		  const struct hooks *theirs, const struct hook_owner *former, uint32_t ifindex)
{
	const enum hook hook = hook_in_use(hooks, owner);
	int r = 0;

	/* Our filter takes over the priority of theirs. A link keeps its position. */
	for (size_t i = 0; hook == HOOK_CLSACT && i < HOOK_SIDES && r == 0; i++)
		r = clsact_set_side(owner->sides[i].egress, ifindex,
				    side_program(&hooks->object->programs, &owner->sides[i]),
				    CLSACT_MAIN);
	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = hook == HOOK_CLSACT
			    ? clsact_detach_side(owner->sides[i].egress, ifindex, CLSACT_FRONT)
			    : tcx_detach_side(theirs, former, &former->sides[i]);
	return r == -ENOLINK || r == -ENODEV ? 0 : r;
}

/* ---- Shut devices ---------------------------------------------------------------------------- */

static bool program_has_name(uint32_t id, const char *name)
{
	_cleanup_close_ int fd = bpf_prog_get_fd_by_id(id);
	struct bpf_prog_info info = {};
	uint32_t bytes = sizeof(info);

	return fd >= 0 && bpf_obj_get_info_by_fd(fd, &info, &bytes) == 0 &&
	       strcmp(info.name, name) == 0;
}

/* *known is the id of the last program found under that name, or 0. */
static bool tcx_has(uint32_t ifindex, bool egress, const char *name, uint32_t *known)
{
	uint32_t ids[TCX_MAX_PROGRAMS], nr = TCX_MAX_PROGRAMS;

	if (bpf_prog_query((int)ifindex, egress ? TCX_EGRESS : TCX_INGRESS, 0, NULL, ids, &nr) < 0)
		return false;
	for (uint32_t i = 0; i < nr; i++)
		if (ids[i] == *known || program_has_name(ids[i], name)) {
			*known = ids[i];
			return true;
		}
	return false;
}

static bool side_enforced(uint32_t ifindex, bool egress, uint32_t *known)
{
	return tcx_has(ifindex, egress, egress ? "dfw_in" : "dfw_out", known) ||
	       clsact_has_side(egress, ifindex, CLSACT_MAIN);
}

bool hooks_enforced(uint32_t ifindex, uint32_t known[HOOK_SIDES])
{
	return side_enforced(ifindex, true, &known[0]) && side_enforced(ifindex, false, &known[1]);
}

static int shut_side(const struct hooks *hooks, const char *folder, const struct hook_side *side,
		     uint32_t ifindex, int program)
{
	_cleanup_close_ int link = -1;
	char path[PATH_MAX];

	if (hooks->hook == HOOK_CLSACT)
		return clsact_set_side(side->egress, ifindex, program, CLSACT_SHUT);
	if (tcx_has(ifindex, side->egress, SHUT_PROGRAM, &(uint32_t){0}))
		return 0;
	snprintf(path, sizeof(path), "%s/%s", folder, side->pin);
	link = bpf_link_create(program, (int)ifindex, side->egress ? TCX_EGRESS : TCX_INGRESS,
			       NULL);
	return link < 0 ? link : pin_replace(link, path);
}

int hooks_shut(const struct hooks *hooks, const char *folder, const struct hook_side *sides,
	       uint32_t ifindex, int program)
{
	int r = hooks->hook == HOOK_CLSACT ? clsact_make(hooks, ifindex) : 0;

	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = shut_side(hooks, folder, &sides[i], ifindex, program);
	return r;
}

int hooks_shut_end(const char *run_dir, const char *folder, const struct hook_side *sides,
		   uint32_t ifindex)
{
	int r = hooks_end_links(folder, sides);

	for (size_t i = 0; i < HOOK_SIDES && r == 0; i++)
		r = clsact_detach_side(sides[i].egress, ifindex, CLSACT_SHUT);
	/* While the datapath's filters use the qdisc, it stays, and stays marked as ours. */
	return r < 0 || clsact_has_side(true, ifindex, CLSACT_MAIN)
		       ? r
		       : clsact_remove(run_dir, ifindex);
}

/* ---- After a daemon that is dead ------------------------------------------------------------- */

int hooks_end_links(const char *folder, const struct hook_side *sides)
{
	int r = 0;

	for (size_t i = 0; i < HOOK_SIDES; i++) {
		char path[PATH_MAX];
		_cleanup_close_ int link = -1;
		int one;

		snprintf(path, sizeof(path), "%s/%s", folder, sides[i].pin);
		link = pin_open(path);
		one = link == -ENOENT ? 0 : link < 0 ? link : bpf_link_detach(link);
		if (one < 0 && one != -ENOLINK)
			r = fail_errno(one, "%s", path);
	}
	return r;
}

int hooks_end_filters(const char *run_dir, uint32_t ifindex)
{
	int r = hooks_end_front(ifindex);

	if (r == 0)
		r = clsact_end(run_dir, ifindex, CLSACT_BEHIND);
	if (r == 0)
		r = clsact_end(run_dir, ifindex, CLSACT_MAIN);
	return r < 0 ? fail_errno(r, "cannot remove the filters from device %u", ifindex) : 0;
}

int hooks_end_front(uint32_t ifindex)
{
	return clsact_end(NULL, ifindex, CLSACT_FRONT);
}
