/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_UUID_H
#define DFW_UUID_H

#include <stdint.h>

#define UUID_TEXT_LEN 37 /* with the NUL */

/* Formats a UUID as "00112233-4455-4677-8899-aabbccddeeff", and returns `text`. */
const char *uuid_format(const uint8_t uuid[16], char text[UUID_TEXT_LEN]);
/* Parses 32 lower-case hexadecimal digits, skipping hyphens. Returns 0, or -EINVAL, also for
 * NULL. */
int uuid_parse(const char *text, uint8_t uuid[16]);

#endif
