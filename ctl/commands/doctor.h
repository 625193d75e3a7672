/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_DOCTOR_H
#define DFWCTL_DOCTOR_H

#include "ops/status/status_records.h"
#include "ctl/cli/columns.h"

/* Adds a line for each of the problems, and the advice for each kind, to a table of two columns.
 * Unless `all`, warnings about single vports and devices are left out, except urgent ones. */
void problem_lines(struct table *table, const struct found_problem_list *problems, bool all);
/* Returns EXIT_FAILED if one of the problems is an error. */
enum exit_status status_by_problems(const struct found_problem_list *problems);

/* Writes an archive for a bug report. */
enum exit_status doctor_write_bundle(const struct invocation *call, const char *path);

#endif
