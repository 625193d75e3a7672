// SPDX-License-Identifier: GPL-2.0
/* The world as the ground of world_year.c, see <ground.h>. */
#include "selftests/support/ground.h"
#include "selftests/support/kernel_sim/kernel.h"
#include "selftests/support/world/world.h"

static void begin(uint64_t seed, bool sleepy)
{
	world_seed(seed);
	world_is_sleepy = sleepy;
}

static void part(bool (*parts)(const char *one, const char *other))
{
	world_parts = parts;
}

static void fill_disk(bool full)
{
	world->disk_full = full;
}

static void set_clock(int64_t error_s)
{
	world->clock_offset_s = error_s;
}

const struct ground ground = {
	.begin = begin, .part = part, .fill_disk = fill_disk, .set_clock = set_clock};
