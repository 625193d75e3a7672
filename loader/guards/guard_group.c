// SPDX-License-Identifier: GPL-2.0
/* Keeps the devices that a guard lets pass in a device group. */
#include <errno.h>

#include "loader/guards/guard_group.h"
#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/base/log.h"

#define DEFAULT_GROUP 0

/* The parts of a group's number. ip(8) accepts only 31 bits. */
#define GROUP_BASE    0x40000000U
#define INSTANCE_BITS 0x3fff8000U
#define SERIAL_BITS   0x00007fffU

static uint32_t first_of_range(const char *instance)
{
	const uint32_t hash = (uint32_t)hash_bytes(0, instance, strlen(instance));

	return GROUP_BASE | (hash & INSTANCE_BITS);
}

static bool in_same_range(uint32_t group, uint32_t other)
{
	return (group & ~SERIAL_BITS) == (other & ~SERIAL_BITS);
}

uint32_t guard_group_next(const char *instance, uint32_t previous)
{
	/* A device may have left while no dfwd ran, so a start does not reuse the last number. */
	const uint32_t serial = previous ? previous + 1 : (uint32_t)hash_mix(monotonic_ns());

	return first_of_range(instance) | (serial & SERIAL_BITS);
}

/* A filtered device is a member wherever it is, since it may join a bridge at any time. The
 * group opens both kinds of guard, whereas a device is trusted by only one. */
static bool belongs_in_group(const struct guard_scan *scan, const struct scanned_device *device)
{
	if (device->filtered)
		return true;
	return device->open && device->under && device->kind != GUARD_OF_OVS &&
	       !scan->has_both_kinds;
}

bool guard_group_has(const struct guard_scan *scan, size_t i)
{
	return scan->table.links[i].group == scan->group &&
	       belongs_in_group(scan, &scan->devices[i]);
}

static int move_device(struct link_event *link, uint32_t group)
{
	const int r = links_set_group(link->ifindex, group);

	if (r < 0 && r != -ENODEV)
		return fail_errno(r, "cannot change the device group of %s", link->name);
	link->group = group;
	return 0;
}

int guard_group_assign(struct guard_scan *scan, bool loaded)
{
	int nr_moved = 0, error = 0;

	for (size_t i = 0; i < scan->table.nr; i++) {
		const struct scanned_device *device = &scan->devices[i];
		struct link_event *link = &scan->table.links[i];
		const uint32_t wanted =
			belongs_in_group(scan, device) ? scan->group : DEFAULT_GROUP;
		const bool is_blocked = device->kind && !device->open;
		int r;

		if (link->group == wanted)
			continue;
		if (link->group != DEFAULT_GROUP) {
			if (!in_same_range(link->group, scan->group))
				continue;
			/* The kernel's tables may still know it only by its present group. */
			if (!loaded && !is_blocked)
				continue;
		}
		if (wanted == DEFAULT_GROUP)
			object_stop_bypass(scan->vports->object);
		r = move_device(link, wanted);
		if (r < 0)
			error = r;
		nr_moved++;
	}
	if (error < 0)
		return error;
	return nr_moved;
}

int guard_group_dissolve(const char *instance)
{
	_cleanup_link_table_ struct link_table table = {};
	const uint32_t range = first_of_range(instance);
	int r = link_table_read(&table);

	if (r < 0)
		return fail_errno(r, "cannot list the devices for the guard");
	for (size_t i = 0; i < table.nr && r == 0; i++)
		if (in_same_range(table.links[i].group, range))
			r = move_device(&table.links[i], DEFAULT_GROUP);
	return r;
}
