/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_DURATION_H
#define DFW_DURATION_H

#include <stdint.h>

#define DURATION_TEXT_LEN 24
/* Returns `text`: "350ms", "12s", "3m07s", "2h05m", "4d03h"; below 0: "-". */
const char *duration_text(int64_t ms, char *text);

/* Returns the microseconds since 1970 of "2026-01-31T12:34:56.789012Z", whose fraction is optional.
 * 0: `text` is NULL or no such time. */
int64_t time_parse_us(const char *text);

#endif
