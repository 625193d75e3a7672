/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DURATION_H
#define DFW_DURATION_H

#include <stdint.h>

#define DURATION_TEXT_LEN 24
/* Formats a duration as "350ms", "12s", "3m07s", "2h05m" or "4d03h", and a negative one as "-".
 * Returns `text`. */
const char *duration_text(int64_t ms, char *text);

/* Converts "2026-01-31T12:34:56.789012Z" to microseconds since 1970. The fraction must have six
 * digits or be absent. Returns 0 if `text` is NULL or malformed. */
int64_t time_parse_us(const char *text);

#endif
