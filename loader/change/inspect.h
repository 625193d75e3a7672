/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_INSPECT_H
#define DFW_LOADER_INSPECT_H

#include "enforce.h"

/* Reads back from the devices whether their vports are open, and reports each change. */

/* Examines the vports whose devices have changed, and a few others in turn. The kernel announces
 * neither a new packet socket nor a new tcx program. */
void inspect_vports(struct enforcer *enforcer);

/* Lists the vports that were open at their last inspection: [{"name","open"}]. */
json_t *open_vports_json(const struct vports *vports);

#endif
