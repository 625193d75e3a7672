/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_GROUND_H
#define SELFTESTS_GROUND_H

/*
 * The machines and the network under world_year.c, beside the calls for tests in <kernel.h>.
 * selftests/support/world/ground.c simulates them. selftests/support/year_ground.c makes real
 * namespaces.
 */

#include <stddef.h>
#include <stdint.h>

extern const struct ground {
	const char *subnet; /* the first three bytes of the hosts' addresses; NULL: loopback */
	/* Sends a frame from the wire to the VM or back, and returns whether it has arrived. NULL:
	 * the test runs the device's programs. */
	bool (*passes)(uint32_t ifindex, bool to_vm, const uint8_t *frame, size_t bytes);
	/* Begins a run. `sleepy` allows late timers, see `world_is_sleepy`. */
	void (*begin)(uint64_t seed, bool sleepy);
	/* Loses all packets between two hosts for which `parts` returns true now. It gets the
	 * hosts' folders. */
	void (*part)(bool (*parts)(const char *one, const char *other));
	/* These act on the current host. `set_clock` is NULL where all hosts share one clock. */
	void (*fill_disk)(bool full);
	void (*set_clock)(int64_t error_s);
} ground;

#endif
