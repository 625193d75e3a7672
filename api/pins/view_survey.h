/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_VIEW_SURVEY_H
#define DFW_VIEW_SURVEY_H

#include "view.h"
#include "view_device.h"

/* Reads all vports, for callers that poll. It looks into the map of configs once: before Linux 6.8,
 * each such look waits for a grace period. */

struct survey_vport {
	const char *name; /* valid until the survey is freed */
	struct view_device device;
	struct dfw_vport_config config;
	struct dfw_vport_state state;
	struct dfw_direction_counters counters[DFW_DIRECTIONS]; /* sums over CPUs */
};

/* *vports is ordered by slot; free it, also after an error. A vport that is being added or removed
 * may be missing. Returns 0 or a negative errno, as in view.h. */
int view_survey(const char *instance, struct survey_vport **vports, size_t *nr);

#endif
