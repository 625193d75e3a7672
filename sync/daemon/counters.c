// SPDX-License-Identifier: GPL-2.0
/* Lists dfwsyncd's counters by name. */
#include "sync/daemon/control.h"
#include "sync/daemon/counters.h"
#include "sync/daemon/daemon.h"

#define ADD(name, value)                             \
	*list_push(arena, &map) = (struct u64_entry) \
	{                                            \
		#name, value                         \
	}

static struct u64_map counters_network(const struct syncd *d, struct arena *arena)
{
	const struct xport_counters *counters = xport_counters(d->cluster.xport);
	struct u64_map map = {};

#define NETWORK_COUNTER(name, help) ADD(name, counters->name);
	XPORT_COUNTERS(NETWORK_COUNTER)
#undef NETWORK_COUNTER
	return map;
}

struct u64_map counters_core(const struct syncd *d, struct arena *arena)
{
	const struct sync_counters *counters = sync_counters(d->cluster.sync);
	struct u64_map map = {};

#define CORE_COUNTER(name, help) ADD(name, counters->name);
	SYNC_COUNTERS(CORE_COUNTER)
#undef CORE_COUNTER
#define SYNCD_COUNTER(name, field, help) ADD(name, d->field);
	SYNCD_COUNTERS(SYNCD_COUNTER)
#undef SYNCD_COUNTER
	return map;
}

static int report_counters(struct syncd *d, struct control_call *call, struct arena *arena,
			   const struct empty *arguments)
{
	const struct dfwsyncd_counters counters = {.network = counters_network(d, arena),
						   .core = counters_core(d, arena)};

	(void)arguments;
	control_result(sync_counters, call, &counters);
	return 0;
}
SYNCD_SERVES(sync_counters, report_counters);
