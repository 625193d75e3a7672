// SPDX-License-Identifier: GPL-2.0
/* Parses the JSON of a platform's API, parts of which a tenant has written. */
#include <ctype.h>

#include "follow/core/platform_json.h"

#define MAX_DEPTH  64 /* no field that dfw reads lies deeper */
#define MAX_DIGITS 18 /* any number with this many digits fits json_int_t */

/* Replaces NUL, surrogates and bytes beyond ASCII by '?', in the string whose content begins at
 * `at`. Returns the index of its closing quote. */
static size_t sanitise_string(char *text, size_t at, size_t bytes)
{
	for (; at < bytes && text[at] != '"'; at++) {
		if (text[at] & 0x80)
			text[at] = '?';
		if (text[at] != '\\')
			continue;
		at++;
		if (at + 4 < bytes && text[at] == 'u' &&
		    (memcmp(text + at + 1, "0000", 4) == 0 || (text[at + 1] | 0x20) == 'd'))
			for (size_t i = 0; i < 4; i++)
				text[at + 1 + i] = "003f"[i];
	}
	return MIN(at, bytes - 1);
}

/* Replaces a number that is too long by 0. Returns the index of its last byte. */
static size_t sanitise_number(char *text, size_t start, size_t bytes)
{
	size_t end = start + 1;

	while (end < bytes && text[end] && strchr("0123456789.eE+-", text[end]))
		end++;
	if (end - start > MAX_DIGITS) {
		memset(text + start, ' ', end - start);
		text[start] = '0';
	}
	return end - 1;
}

json_t *platform_json_parse(char *text, size_t bytes)
{
	long depth = 0;

	for (size_t at = 0; at < bytes; at++) {
		const size_t start = at;
		const char first = text[at];

		if (first == '}' || first == ']')
			depth--;
		else if (first == '"')
			at = sanitise_string(text, at + 1, bytes);
		else if (isdigit((unsigned char)first))
			at = sanitise_number(text, at, bytes);
		if (depth > MAX_DEPTH)
			memset(text + start, ' ', at + 1 - start);
		if (first == '{' || first == '[')
			depth++;
	}
	return json_loadb(text, bytes, 0, NULL);
}
