/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_ERROR_OUTPUT_H
#define DFWCTL_ERROR_OUTPUT_H

#include <jansson.h>

/* Prints a line such as "FILE:LINE:COLUMN: ..." on stderr, without the prefix "dfwctl:". */
void print_error_line(const char *text);
/* Records an error that is on stderr already, so that -j reports it too. */
void remember_error(const char *text);
/* Keeps the code of a failed reply for error_output_json(). */
void remember_code(const json_t *reply);

/* Keeps error messages off stderr while a full-screen view is on the terminal. */
void error_output_mute(bool yes);
/* Returns all error messages, one per line, or NULL. The caller frees the text. */
char *error_output_take(void);

/* Returns a new reference to {"error": all error messages, "status": the exit status}. */
json_t *error_output_json(int status);
void error_output_free(void);

#endif
