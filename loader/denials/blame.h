/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_BLAME_H
#define DFW_LOADER_BLAME_H

#include <dfw/event.h>

#include "loader/change/vport_editor.h"

/* The datapath drops some packets by a rule that does not mean them: a denial of any group also
 * holds an ambiguous address, and an unannounced VM gets the rules of a quarantine. Returns the
 * name from libdfw/model/stand_in_rules.h that is to be shown instead, or NULL if the rule is the
 * true reason. Of the event, `rule`, `reason`, `direction` and `key` count. */
const char *blame_for_drop(const struct vport_editor *editor, const struct vport *vport,
			   const struct dfw_event *event);

#endif
