// SPDX-License-Identifier: GPL-2.0
#include <stdlib.h>

#include "bridges.h"
#include "paths.h"

int compare_ifindex(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

	return x < y ? -1 : x > y;
}

struct bridged_device *bridged_device_find(struct bridged_device *list, size_t nr, uint32_t ifindex)
{
	return nr ? bsearch(&ifindex, list, nr, sizeof(*list), compare_ifindex) : NULL;
}

void paths_end(struct bridges *bridges)
{
	if (bridges->state)
		__atomic_fetch_add(&bridges->state->epoch, 1, __ATOMIC_SEQ_CST);
}

bool paths_have_device(const struct bridges *bridges, uint32_t ifindex)
{
	return bridged_device_find(bridges->known, bridges->nr_known, ifindex) != NULL;
}
