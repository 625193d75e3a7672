/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_COMPLAIN_H
#define DFWCTL_COMPLAIN_H

#include <stdbool.h>

#include <jansson.h>

/* Prints a line such as "FILE:LINE:COLUMN: ..." on stderr, without the prefix "dfwctl:". */
void complain_line(const char *text);
/* Records an error that is on stderr already, so that -j reports it too. */
void remember_complaint(const char *text);
/* Keeps the code of a failed reply for complaints_json(). */
void remember_code(const json_t *reply);

/* Keeps error messages off stderr while a full-screen view is on the terminal. */
void complain_quietly(bool yes);
/* Returns all error messages, one per line, or NULL. The caller frees the text. */
char *complaints_take(void);

/* Returns a new reference to {"error": all error messages, "status": the exit status}. */
json_t *complaints_json(int status);
void complaints_free(void);

#endif
