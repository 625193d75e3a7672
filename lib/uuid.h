/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_UUID_H
#define DFW_UUID_H

#include <stdint.h>

#define UUID_TEXT_LEN 37 /* with the NUL */

/* "00112233-4455-4677-8899-aabbccddeeff"; returns `text`. */
const char *uuid_format(const uint8_t uuid[16], char text[UUID_TEXT_LEN]);
/* 32 hexadecimal digits in small letters; hyphens are skipped. 0 or -EINVAL. NULL is invalid. */
int uuid_parse(const char *text, uint8_t uuid[16]);

#endif
