/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REFUSAL_H
#define DFW_LOADER_REFUSAL_H

#include <stdbool.h>

#include "instance.h"

struct object;

/* Reports why dfwd cannot start: in the log, and in CONTROL_REFUSAL_FILE, which `dfwctl status`
 * reads. */

/* Call it after object_open() has failed with `error` and a load log. It stores the verifier's log
 * in the state directory. */
void refusal_tell(const struct object *object, const struct instance *instance, int error);
/* Reports any other failure. `all`: the devices of all guests are blocked, not only the vports'. */
void refusal_tell_start(const struct instance *instance, const char *why, bool all);
/* Whether the start failed by a refusal that will also stop the next start. */
bool refusal_lasts(const struct object *object, int error);
/* Removes the files, once dfwd has started. */
void refusal_forget(const struct instance *instance);

#endif
