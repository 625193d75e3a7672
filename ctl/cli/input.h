/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_INPUT_H
#define DFWCTL_INPUT_H

#include "ctl/cli/command.h"

/* Reads a file ("-": the standard input) into a malloc'd, NUL-terminated *text. Prints any
 * error. */
enum exit_status input_read(const char *file, size_t longest, char **text, size_t *nr);

/* These return whether the user can be prompted, and whether the user's answer begins with y. */
bool input_person(void);
bool input_yes(void);

#endif
