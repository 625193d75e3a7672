/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REFUSAL_H
#define DFW_LOADER_REFUSAL_H

#include <stdbool.h>

struct object;

/* Reports that the kernel refuses the datapath: in the log, and in CONTROL_REFUSAL_FILE in the
 * state directory, which `dfwctl status` reads. The verifier's log is stored next to it. */

/* Call it after object_open() has failed with `error`. Does nothing without a load log. */
void refusal_tell(const struct object *object, const char *state_dir, int error);
/* Whether the start failed by a refusal that will also stop the next start. */
bool refusal_lasts(const struct object *object, int error);
/* Removes the files, once the datapath is loaded. */
void refusal_forget(const char *state_dir);

#endif
