/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_REFUSAL_H
#define DFW_LOADER_REFUSAL_H

#include "loader/state/instance.h"

struct object;

/* Reports why dfwd cannot start: in the log, and in CONTROL_REFUSAL_FILE, which `dfwctl status`
 * reads. */

/* Reports that the kernel has rejected a BPF program: object_open() has failed with `error`, and
 * has left a load log. Stores that log in the state directory. */
void refusal_tell(const struct object *object, const struct instance *instance, int error);
/* Reports any other failure. `all`: the devices of all guests are blocked, not only the vports'. */
void refusal_tell_start(const struct instance *instance, const char *why, bool all);
/* Whether the kernel has rejected the BPF programs for a reason that a restart will not cure. */
bool refusal_lasts(const struct object *object, int error);
/* Removes the error report and the verifier's log, once dfwd has started. */
void refusal_forget(const struct instance *instance);

#endif
