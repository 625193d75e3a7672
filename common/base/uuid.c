// SPDX-License-Identifier: GPL-2.0
/* Parses and formats UUIDs. */
#include <errno.h>
#include <string.h>

#include "common/base/uuid.h"

static const char hex[] = "0123456789abcdef";

const char *uuid_format(const uint8_t uuid[16], char text[UUID_TEXT_LEN])
{
	char *end = text;

	for (int i = 0; i < 16; i++) {
		if (i == 4 || i == 6 || i == 8 || i == 10)
			*end++ = '-';
		*end++ = hex[uuid[i] >> 4];
		*end++ = hex[uuid[i] & 15];
	}
	*end = '\0';
	return text;
}

int uuid_parse(const char *text, uint8_t uuid[16])
{
	int digits = 0;

	for (; text && *text && digits < 32; text++) {
		const char *digit = strchr(hex, *text);

		if (*text == '-')
			continue;
		if (!digit)
			return -EINVAL;
		uuid[digits / 2] = (uint8_t)(uuid[digits / 2] << 4 | (digit - hex));
		digits++;
	}
	if (digits == 32 && !*text)
		return 0;
	return -EINVAL;
}
