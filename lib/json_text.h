/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_JSON_TEXT_H
#define DFW_JSON_TEXT_H

/*
 * A faster JSON reader and writer with jansson's results. Jansson handles strings one character at
 * a time, which takes a fifth of the time to apply 10,000 rules. These functions copy whole runs.
 */

#include <jansson.h>
#include <stddef.h>

/* Writes the value as json_dumps() does with JSON_COMPACT, without a NUL at the end. Returns the
 * number of bytes; with NULL for `text` it only counts them. */
size_t json_text_put(const json_t *value, char *text);

/* Like json_text_put, into a malloc'd, NUL-terminated text of *bytes. NULL: no memory. */
char *json_text_new(const json_t *value, size_t *bytes);

/* Reads a text as json_loadb() does with JSON_ALLOW_NUL. Where that fails, its *error says why. */
json_t *json_text_read(const char *text, size_t bytes, json_error_t *error);

#endif
