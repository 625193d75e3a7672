// SPDX-License-Identifier: GPL-2.0
/* Filters of clsact qdiscs, and XDP programs. This file replaces the functions of libbpf that use
 * rtnetlink, see <kernel.h>. */
#include <errno.h>
#include <string.h>

#include <linux/if_link.h>

#include <bpf/libbpf.h>

#include "selftests/support/kernel_sim/calls.h"
#include "selftests/support/kernel_sim/kernel.h"

#define BOTH (BPF_TC_INGRESS | BPF_TC_EGRESS)

static uint32_t program_of(int fd)
{
	struct handle *program = object_of(fd, OBJECT_PROGRAM);

	return program ? program->object->id : 0;
}

static int unlocked(int r)
{
	kernel_unlock();
	errno = r < 0 ? -r : 0;
	return r;
}

/* ---- clsact ---------------------------------------------------------------------------------- */

void filters_end(uint32_t ifindex)
{
	for (size_t i = 0; i < MAX_ATTACHED; i++)
		if (world->filters[i].ifindex == ifindex)
			world->filters[i] = (struct filter){};
}

static struct filter *find_filter(const struct bpf_tc_hook *hook, const struct bpf_tc_opts *wanted)
{
	for (size_t i = 0; i < MAX_ATTACHED; i++) {
		struct filter *filter = &world->filters[i];

		if (filter->ifindex == (uint32_t)hook->ifindex &&
		    filter->point == hook->attach_point && filter->priority == wanted->priority &&
		    filter->handle == wanted->handle)
			return filter;
	}
	return NULL;
}

/* Returns -EINVAL for a device without the qdisc, as Linux does. */
static int check_qdisc(const struct bpf_tc_hook *hook)
{
	const struct device *device = device_of((uint32_t)hook->ifindex);

	return !device ? -ENODEV : device->clsact ? 0 : -EINVAL;
}

int bpf_tc_hook_create(struct bpf_tc_hook *hook)
{
	struct device *device;

	count_call();
	if (!world)
		return NEXT(bpf_tc_hook_create)(hook);
	kernel_lock();
	device = device_of((uint32_t)hook->ifindex);
	if (!device || device->clsact)
		return unlocked(device ? -EEXIST : -ENODEV);
	device->clsact = true;
	return unlocked(0);
}

int bpf_tc_hook_destroy(struct bpf_tc_hook *hook)
{
	int r;

	count_call();
	if (!world)
		return NEXT(bpf_tc_hook_destroy)(hook);
	kernel_lock();
	r = hook->attach_point == BOTH ? check_qdisc(hook) : -EOPNOTSUPP;
	if (r == 0) {
		device_of((uint32_t)hook->ifindex)->clsact = false;
		filters_end((uint32_t)hook->ifindex);
	}
	return unlocked(r == -EINVAL ? -ENOENT : r);
}

/* Keeps the list in the order in which filters see a packet. In a priority, the newest is first. */
static struct filter *insert_filter(uint32_t priority)
{
	struct filter *list = world->filters;
	size_t nr = 0, index = 0;

	for (size_t i = 0; i < MAX_ATTACHED; i++)
		if (list[i].ifindex)
			list[nr++] = list[i];
	memset(list + nr, 0, (MAX_ATTACHED - nr) * sizeof(*list));
	while (index < nr && list[index].priority < priority)
		index++;
	memmove(list + index + 1, list + index, (nr - index) * sizeof(*list));
	return list + index;
}

static int put_filter(const struct bpf_tc_hook *hook, struct bpf_tc_opts *wanted)
{
	struct filter *filter = find_filter(hook, wanted);
	const uint32_t program = program_of(wanted->prog_fd);
	int r = check_qdisc(hook);

	if (r < 0 || !program)
		return r < 0 ? r : -EBADF;
	if (filter && !(wanted->flags & BPF_TC_F_REPLACE))
		return -EEXIST;
	if (!filter)
		filter = insert_filter(wanted->priority);
	*filter = (struct filter){.ifindex = (uint32_t)hook->ifindex,
				  .point = hook->attach_point,
				  .priority = wanted->priority,
				  .handle = wanted->handle,
				  .program = program};
	wanted->prog_id = program;
	return 0;
}

int bpf_tc_attach(const struct bpf_tc_hook *hook, struct bpf_tc_opts *wanted)
{
	count_call();
	if (!world)
		return NEXT(bpf_tc_attach)(hook, wanted);
	kernel_lock();
	return unlocked(put_filter(hook, wanted));
}

int bpf_tc_detach(const struct bpf_tc_hook *hook, const struct bpf_tc_opts *wanted)
{
	struct filter *filter;
	int r;

	count_call();
	if (!world)
		return NEXT(bpf_tc_detach)(hook, wanted);
	kernel_lock();
	r = check_qdisc(hook);
	filter = find_filter(hook, wanted);
	if (r == 0 && filter)
		*filter = (struct filter){};
	return unlocked(r == 0 && !filter ? -ENOENT : r);
}

int bpf_tc_query(const struct bpf_tc_hook *hook, struct bpf_tc_opts *wanted)
{
	const struct filter *filter;
	int r;

	if (!world)
		return NEXT(bpf_tc_query)(hook, wanted);
	kernel_lock();
	r = check_qdisc(hook);
	filter = find_filter(hook, wanted);
	if (r == 0 && filter)
		wanted->prog_id = filter->program;
	return unlocked(r == 0 && !filter ? -ENOENT : r);
}

/* ---- XDP ------------------------------------------------------------------------------------- */

static int put_xdp(struct device *device, int fd, uint32_t flags,
		   const struct bpf_xdp_attach_opts *options)
{
	const uint32_t program = fd < 0 ? 0 : program_of(fd);
	const int previous = options ? options->old_prog_fd : 0;
	const bool generic = flags & XDP_FLAGS_SKB_MODE;

	if (!device)
		return -ENODEV;
	if (fd >= 0 && !program)
		return -EBADF;
	if (device->xdp && program && device->generic != generic)
		return -EEXIST;
	if (previous > 0 && program_of(previous) != device->xdp)
		return -EEXIST;
	if (device->xdp && flags & XDP_FLAGS_UPDATE_IF_NOEXIST)
		return -EBUSY;
	device->xdp = program;
	device->generic = generic;
	return 0;
}

int bpf_xdp_attach(int ifindex, int fd, uint32_t flags, const struct bpf_xdp_attach_opts *options)
{
	count_call();
	if (!world)
		return NEXT(bpf_xdp_attach)(ifindex, fd, flags, options);
	kernel_lock();
	return unlocked(put_xdp(device_of((uint32_t)ifindex), fd, flags, options));
}

int bpf_xdp_query(int ifindex, int flags, struct bpf_xdp_query_opts *result)
{
	const struct device *device;

	if (!world)
		return NEXT(bpf_xdp_query)(ifindex, flags, result);
	kernel_lock();
	device = device_of((uint32_t)ifindex);
	if (!device)
		return unlocked(-ENODEV);
	result->prog_id = device->xdp;
	result->drv_prog_id = device->generic ? 0 : device->xdp;
	result->skb_prog_id = device->generic ? device->xdp : 0;
	result->hw_prog_id = 0;
	result->attach_mode = !device->xdp	? XDP_ATTACHED_NONE
			      : device->generic ? XDP_ATTACHED_SKB
						: XDP_ATTACHED_DRV;
	return unlocked(0);
}

int bpf_xdp_query_id(int ifindex, int flags, uint32_t *program)
{
	LIBBPF_OPTS(bpf_xdp_query_opts, result);
	int r;

	if (!world)
		return NEXT(bpf_xdp_query_id)(ifindex, flags, program);
	r = bpf_xdp_query(ifindex, flags, &result);
	*program = result.prog_id;
	return r;
}
