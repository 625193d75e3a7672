/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_INSPECTOR_H
#define DFW_LOADER_INSPECTOR_H

#include <dfw/steering.h>

#include "loader/hooks/hooks.h"

/* The devices of inline inspectors, see <dfw/steering.h>. Functions return 0 or a negative errno.
 * Only those that detach log their errors. */

/* Attaches the programs that are missing on the device, and replaces those of another build. */
int inspector_attach(const struct hooks *hooks, uint32_t ifindex);
/* Whether both programs are still the first on their sides, as the kernel lists them. */
bool inspector_is_attached(uint32_t ifindex);
/* Lets the kernel segment the device's frames and finish their checksums. An inspector passes on
 * neither kind of offload. */
int inspector_end_offloads(const char *device);

int inspector_detach(const char *instance, const char *run_dir, uint32_t ifindex);
/* Detaches from all inspectors that the instance's pins list. */
int inspectors_end_all(const char *instance, const char *run_dir);

#endif
