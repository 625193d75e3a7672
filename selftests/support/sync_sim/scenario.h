/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SIM_SCENARIO_H
#define SIM_SCENARIO_H

#include "selftests/support/sync_sim/world.h"

enum scenario {
	SCENARIO_CALM,
	SCENARIO_MOVE,
	SCENARIO_CRASH,
	SCENARIO_PARTITION,
	SCENARIO_PAUSE,
	SCENARIO_DISK,
	SCENARIO_UNANNOUNCED,
	SCENARIO_POLICY,
	SCENARIO_SHARE,
	SCENARIO_ALL,
	SCENARIOS
};

extern const char *const scenario_names[SCENARIOS];

/* Starts all hosts and adds all vports where their VMs are. */
void world_boot(struct world *world);

/* Injects faults, then lets the cluster settle. Sets world->failure on error. At most 64 hosts. */
void scenario_run(struct world *world, enum scenario scenario);

/* Returns NULL if all hosts agree and every vport is where it should be. Otherwise describes the
 * difference in `text`. */
const char *world_unsettled(const struct world *world, char text[128]);

#endif
