/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_DFWD_XDP_H
#define SELFTESTS_DFWD_XDP_H

/*
 * Sends frames from the wire through the XDP program of up0, in either kernel. XDP judges only
 * frames whose path is known. A test's frames cross no bridge, so the test writes the path itself.
 */
#include <dfw/path.h>

#include "selftests/support/dfwd_host.h"
#include "libdfw/pins/view.h"
#include "libdfw/pins/view_pins.h"

/* Returns the id of up0's XDP program, or 0. */
static inline uint32_t xdp_program(void)
{
	uint32_t id = 0;

	if (bpf_xdp_query_id((int)if_nametoindex("up0"), 0, &id) < 0)
		host_fail("cannot ask for the XDP program of a device");
	return id;
}

static inline int pinned_map(const char *name)
{
	char path[PATH_MAX];

	return bpf_obj_get(pin_path(host->instance, name, path));
}

/* Writes nothing in the middle of an upgrade, when the pins are missing. */
static inline void write_path(int vm, const struct frame *frame)
{
	_cleanup_close_ int paths = pinned_map("paths"), slots = pinned_map("port_slots");
	struct dfw_path_key key = {.ifindex = if_nametoindex("up0")};
	struct dfw_path path = {.until_ns = monotonic_ns() + TIMEOUT_MS * 1000000ULL};
	uint32_t slot;

	memcpy(key.mac, frame->bytes, sizeof(key.mac));
	if (bpf_map_lookup_elem(slots, &host->taps[vm], &slot) < 0)
		return;
	path.slot = (uint16_t)slot;
	path.seal = dfw_path_seal(&key, &path);
	bpf_map_update_elem(paths, &key, &path, BPF_ANY);
}

/* Returns the verdict on a segment for the VM. Without a program it is XDP_PASS. */
static inline enum xdp_action xdp_verdict(int vm, struct tcp_fields tcp)
{
	_cleanup_close_ int program = bpf_prog_get_fd_by_id(xdp_program());
	struct frame frame = tcp_frame(vm, true, tcp);
	LIBBPF_OPTS(bpf_test_run_opts, run, .data_in = frame.bytes,
		    .data_size_in = (uint32_t)frame.len, .repeat = 1);

	if (program < 0)
		return XDP_PASS;
	write_path(vm, &frame);
	if (bpf_prog_test_run_opts(program, &run) < 0)
		host_fail("cannot run the XDP program");
	return run.retval;
}

#endif
