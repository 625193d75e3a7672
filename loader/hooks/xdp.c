// SPDX-License-Identifier: GPL-2.0
/* Attaches the XDP program through libxdp, beside other programs where the kernel allows it. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <linux/if_link.h>
#include <xdp/libxdp.h>

#include "bpf/dfw_xdp.skel.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "loader/kernel/maps.h"
#include "common/base/util.h"
#include "loader/hooks/xdp.h"

#define PROGRAM_NAME "dfw_xdp"
#define PROGRAM_MAPS 64
#define RUN_PRIORITY 90 /* lower priorities run first, and libxdp's default is 50 */

static void cleanup_programs(struct xdp_multiprog **programs)
{
	if (*programs)
		xdp_multiprog__close(*programs);
}
#define _cleanup_programs_ _cleanup_(cleanup_programs)

static void cleanup_skeleton(struct dfw_xdp **skeleton)
{
	dfw_xdp__destroy(*skeleton);
}
#define _cleanup_skeleton_ _cleanup_(cleanup_skeleton)

/* libxdp reports each failed attempt. That is debug output: we report the outcome. */
static int print_libxdp(enum libxdp_print_level level, const char *format, va_list arguments)
{
	(void)level;
	return log_from_library("libxdp: ", format, arguments);
}

/* ---- Attached programs ----------------------------------------------------------------------- */

/* The programs of a device; *programs NULL: there are none. */
static int programs_of(uint32_t ifindex, struct xdp_multiprog **programs)
{
	struct xdp_multiprog *found;
	long r;

	libxdp_set_print(print_libxdp);
	found = xdp_multiprog__get_from_ifindex((int)ifindex);
	r = libxdp_get_error(found);
	*programs = r ? NULL : found;
	if (r == -ENOENT || r == -ENODEV)
		return 0;
	return (int)r;
}

/* The next program of a device, whether it is alone or one of several. */
static struct xdp_program *next_program(const struct xdp_multiprog *programs,
					const struct xdp_program *program)
{
	if (xdp_multiprog__is_legacy(programs)) {
		if (program)
			return NULL;
		return xdp_multiprog__main_prog(programs);
	}
	return xdp_multiprog__next_prog(program, programs);
}

/* Is this a program of dfw that uses the map? The id 0 stands for any map. */
static bool uses_map(const struct xdp_program *program, uint32_t map)
{
	uint32_t maps[PROGRAM_MAPS] = {};
	struct bpf_prog_info info = {.nr_map_ids = PROGRAM_MAPS, .map_ids = (uintptr_t)maps};
	uint32_t bytes = sizeof(info);

	if (bpf_obj_get_info_by_fd(xdp_program__fd(program), &info, &bytes) < 0 ||
	    strcmp(info.name, PROGRAM_NAME) != 0)
		return false;
	for (uint32_t i = 0; i < info.nr_map_ids && i < PROGRAM_MAPS; i++)
		if (maps[i] == map || !map)
			return true;
	return false;
}

static int detach_program(const struct xdp_multiprog *programs, struct xdp_program *program,
			  uint32_t ifindex)
{
	return xdp_program__detach(program, (int)ifindex, xdp_multiprog__attach_mode(programs), 0);
}

/* Finds our program among a device's XDP programs, by its use of our map `paths`. Its pin would not
 * be reliable, since dfwd may have crashed before pinning it. */
static struct xdp_program *find_ours(int paths, const struct xdp_multiprog *programs)
{
	struct xdp_program *program = NULL;
	uint32_t map = map_id(paths);

	while (programs && (program = next_program(programs, program)))
		if (uses_map(program, map))
			return program;
	return NULL;
}

int xdp_find(const struct object *object, uint32_t ifindex, struct xdp_state *state)
{
	_cleanup_programs_ struct xdp_multiprog *programs = NULL;
	int r = programs_of(ifindex, &programs);

	*state = (struct xdp_state){};
	if (r < 0)
		return r;
	state->attached = find_ours(object->paths, programs) != NULL;
	if (state->attached) {
		state->generic = xdp_multiprog__attach_mode(programs) == XDP_MODE_SKB;
		if (!xdp_multiprog__is_legacy(programs))
			state->dispatcher = xdp_program__id(xdp_multiprog__main_prog(programs));
	}
	return 0;
}

/* ---- Attaching ------------------------------------------------------------------------------- */

/* Opens our program without loading it: libxdp chooses the program type and loads it. The
 * caller destroys *skeleton, also after an error. */
static int open_xdp_skeleton(const struct object *object, const struct xdp_hook *hook,
			     struct dfw_xdp **skeleton)
{
	struct dfw_xdp *new = *skeleton = dfw_xdp__open();

	if (!new)
		return -errno;
	/* Large frames come in fragments. Do not accept those in generic XDP: it would rebuild skbs
	 * and lose the length of their MAC header (seen on 6.18), which tc relies on. */
	if (!hook->generic)
		bpf_program__set_flags(new->progs.dfw_xdp, BPF_F_XDP_HAS_FRAGS);
	new->rodata->uplink_ifindex = hook->ifindex;
	new->rodata->uplink_index = hook->index;
	new->rodata->preemption = object_preemption(object);
	new->rodata->shared_parts = object_shared_parts(object);
	object_keep_secret(object, new->rodata->flow_hash_secret);
	return object_share_maps(object, new->obj, NULL);
}

static enum xdp_attach_mode mode_of(const struct xdp_hook *hook)
{
	if (hook->generic)
		return XDP_MODE_SKB;
	return XDP_MODE_NATIVE;
}

/* Without a dispatcher, one call replaces the old program. `previous` may be NULL. */
static int attach_alone(struct dfw_xdp *skeleton, const struct xdp_hook *hook,
			const struct xdp_program *previous)
{
	LIBBPF_OPTS(bpf_xdp_attach_opts, options,
		    .old_prog_fd = previous ? xdp_program__fd(previous) : 0);
	int r = dfw_xdp__load(skeleton);

	if (r < 0)
		return r;
	r = bpf_xdp_attach((int)hook->ifindex, bpf_program__fd(skeleton->progs.dfw_xdp),
			   hook->generic ? XDP_FLAGS_SKB_MODE : XDP_FLAGS_DRV_MODE, &options);
	if (r < 0)
		return r;
	return pin_replace(bpf_program__fd(skeleton->progs.dfw_xdp), hook->pin);
}

/* With a dispatcher, the new program joins before the previous one leaves. If both see a packet,
 * the second leaves it unchanged. */
static int join_dispatcher(struct dfw_xdp *skeleton, const struct xdp_hook *hook,
			   struct xdp_program *previous)
{
	DECLARE_LIBXDP_OPTS(xdp_program_opts, options, .obj = skeleton->obj,
			    .prog_name = PROGRAM_NAME);
	struct xdp_program *program = xdp_program__create(&options);
	int r;

	if (!program)
		return -errno;
	r = xdp_program__set_run_prio(program, RUN_PRIORITY);
	if (r == 0)
		r = xdp_program__attach(program, (int)hook->ifindex, mode_of(hook), 0);
	if (r == 0 && previous)
		r = xdp_program__detach(previous, (int)hook->ifindex, mode_of(hook), 0);
	if (r == 0)
		r = pin_replace(xdp_program__fd(program), hook->pin);
	xdp_program__close(program);
	return r;
}

static int attach_to_hook(const struct object *object, const struct xdp_hook *hook)
{
	_cleanup_programs_ struct xdp_multiprog *programs = NULL;
	_cleanup_skeleton_ struct dfw_xdp *skeleton = NULL;
	struct xdp_program *previous;
	int r = programs_of(hook->ifindex, &programs);

	if (r == 0)
		r = open_xdp_skeleton(object, hook, &skeleton);
	if (r < 0)
		return r;
	previous = find_ours(object->paths, programs);
	if (previous && xdp_multiprog__attach_mode(programs) != mode_of(hook)) {
		r = detach_program(programs, previous, hook->ifindex);
		previous = NULL;
	}
	if (r < 0)
		return r;
	if (previous && xdp_multiprog__is_legacy(programs))
		r = attach_alone(skeleton, hook, previous);
	else
		r = join_dispatcher(skeleton, hook, previous);
	/* Since Linux 6.12, libxdp 1.3's dispatcher cannot hold a program that changes packets. */
	if (r == -EINVAL && !programs) {
		dfw_xdp__destroy(skeleton);
		r = open_xdp_skeleton(object, hook, &skeleton);
		if (r == 0)
			r = attach_alone(skeleton, hook, NULL);
	}
	return r;
}

int xdp_attach(const struct object *object, const struct xdp_hook *hook)
{
	int r = attach_to_hook(object, hook);

	/* Drivers return these if an MTU, a ring or an offload is incompatible with XDP. */
	if (r == -EINVAL || r == -ERANGE || r == -EMSGSIZE || r == -E2BIG)
		return -EOPNOTSUPP;
	if (r == -EEXIST)
		return -EBUSY;
	return r;
}

/* ---- Detaching ------------------------------------------------------------------------------- */

int xdp_end(int paths, uint32_t ifindex)
{
	_cleanup_programs_ struct xdp_multiprog *programs = NULL;
	int r = programs_of(ifindex, &programs);
	struct xdp_program *ours = r < 0 ? NULL : find_ours(paths, programs);

	if (ours && !map_id(paths))
		return fail(-ESTALE,
			    "device %u: the pin `paths` is lost, so its program " PROGRAM_NAME
			    " may be another instance's. Remove the program with "
			    "`xdp-loader unload DEVICE --id %u`, and try again",
			    ifindex, xdp_program__id(ours));
	if (!ours)
		return r;
	return detach_program(programs, ours, ifindex);
}

/* libxdp_clean_references() is not used, because it would also remove the pins of devices with the
 * same index in other network namespaces. */
void xdp_forget(uint32_t ifindex, uint32_t dispatcher, const char *pin)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), DFW_BPFFS "/xdp/dispatch-%u-%u", ifindex, dispatcher);
	if (dispatcher)
		directory_remove(path);
	pin_remove(pin);
}
