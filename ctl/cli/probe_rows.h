/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_PROBE_ROWS_H
#define DFWCTL_PROBE_ROWS_H

/* Keeps a port scan from filling a table: of the unanswered attempts between two ends, only the
 * first few get a row. */

#include "common/base/dict.h"

/* A zeroed one has no rows. */
struct probe_rows {
	DICT_OF(size_t) by_path;
	size_t nr_left_out;
};

/* Counts an unanswered attempt, and returns whether it gets a row. */
bool probe_rows_admit(struct probe_rows *rows, const char *from, const char *to, const char *proto);
/* Prints how many were left out, if any, and frees the counts. */
void probe_rows_finish(struct probe_rows *rows);

#endif
