/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_JSON_FAST_H
#define DFW_JSON_FAST_H

/* Reads and writes the JSON that dfw's programs exchange. The results are jansson's, but jansson
 * takes a string byte by byte, and the text of a policy is one string of megabytes. */

#include "common/base/json.h"

/* Like json_loadb(), without the error's description and without JSON_REJECT_DUPLICATES. */
json_t *json_fast_load(const char *text, size_t bytes, size_t flags);
/* Like json_dumps() with JSON_COMPACT and JSON_ENCODE_ANY. `flags` is 0 or JSON_SORT_KEYS. *bytes
 * receives the length. Returns NULL if `json` is NULL, or without memory. */
char *json_fast_dump(const json_t *json, size_t flags, size_t *bytes);
/* Like json_stringn(). */
json_t *json_fast_string(const char *text, size_t bytes);

#endif
