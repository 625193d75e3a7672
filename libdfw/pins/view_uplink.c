// SPDX-License-Identifier: GPL-2.0
/* Reads the uplinks' hooks and counters, and the state of the bypass, from the pinned maps. */
#include "common/base/util.h"
#include "libdfw/pins/view_pins.h"

int view_uplinks(const char *instance, struct dfw_uplink uplinks[DFW_MAX_UPLINKS])
{
	struct dfw_revision revision;
	int r = view_active(instance, &revision);

	for (uint32_t i = 0; i < DFW_MAX_UPLINKS && r == 0; i++) {
		r = instance_map_read(instance, "uplink_list", i, &uplinks[i], sizeof(*uplinks));
		uplinks[i].name[DFW_DEVICE_NAME_LEN - 1] = '\0';
	}
	return r;
}

const char *xdp_blocker_text(enum dfw_xdp_blocker blocker)
{
	static const char *const texts[] = {
#define BLOCKER_TEXT(symbol, name, help) help,
		DFW_XDP_BLOCKERS(BLOCKER_TEXT)
#undef BLOCKER_TEXT
	};

	return blocker < DFW_XDP_BLOCKER_COUNT ? texts[blocker] : "?";
}

int view_blocker(const char *instance, uint32_t number)
{
	struct dfw_xdp_lease lease;
	const int r = instance_map_read(instance, "path_state", number, &lease, sizeof(lease));

	if (r < 0)
		return r;
	return dfw_lease_blocker(&lease, monotonic_ns());
}

int view_outcomes(const char *instance, uint32_t number, struct dfw_outcome_counters *counters)
{
	_cleanup_close_ int fd = instance_map_open(instance, "path_outcomes", sizeof(*counters));

	if (fd < 0)
		return fd;
	return percpu_sum(fd, number, counters, sizeof(*counters));
}

int view_bypass(const char *instance, struct dfw_bypass *state, struct dfw_bypass_counts *counts)
{
	_cleanup_close_ int fd = instance_map_open(instance, "bypass_counts", sizeof(*counts));
	int r = fd < 0 ? fd : percpu_sum(fd, 0, counts, sizeof(*counts));

	if (r == 0)
		r = instance_map_read(instance, "bypass_lease", 0, state, sizeof(*state));
	if (r < 0)
		return r;
	state->device[sizeof(state->device) - 1] = '\0';
	state->table[sizeof(state->table) - 1] = '\0';
	if (monotonic_ns() >= state->until_ns && (state->nr_admitted || !state->cause))
		*state = (struct dfw_bypass){.nr_devices = state->nr_devices,
					     .cause = DFW_BYPASS_UNWATCHED};
	return 0;
}

const char *bypass_cause_text(enum dfw_bypass_cause cause)
{
	static const char *const texts[] = {
#define CAUSE_TEXT(symbol, help) help,
		DFW_BYPASS_CAUSES(CAUSE_TEXT)
#undef CAUSE_TEXT
	};

	return cause < DFW_BYPASS_CAUSE_COUNT ? texts[cause] : "?";
}
