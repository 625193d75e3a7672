/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_PRIVSEP_H
#define DFW_EXPORT_PRIVSEP_H

#include <stdbool.h>

#define EXPORT_USER	 "dfwexport"
#define EXPORT_USER_ELSE "nobody"

/*
 * Splits the process in two, see ask.h. The worker runs as EXPORT_USER, or as EXPORT_USER_ELSE if
 * that user is missing. It loses its groups and capabilities for good, and ends when the monitor
 * ends. *fd leads to the other process. Both inherit the open descriptors. Returns 0, or a negative
 * errno by fail().
 */
int privsep_fork(bool *worker, int *fd);

#endif
