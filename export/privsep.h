/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_HALVES_H
#define DFW_EXPORT_HALVES_H

#include <stdbool.h>

#define EXPORT_USER	 "dfwexport"
#define EXPORT_USER_ELSE "nobody"

/*
 * Splits the process in two, see ask.h. The speaker runs as EXPORT_USER, or as EXPORT_USER_ELSE if
 * that user is missing. It loses its groups and capabilities for good, and ends when the reader
 * ends. *fd leads to the other half. Both inherit the open descriptors. Returns 0, or a negative
 * errno by fail().
 */
int halves_part(bool *speaker, int *fd);

#endif
