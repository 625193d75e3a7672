/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_UTF8_H
#define DFW_UTF8_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Returns the length of the UTF-8 character at `text`, or 0 if it is invalid (RFC 3629). */
static inline size_t character_length(const unsigned char *text, size_t bytes)
{
	static const uint32_t lowest[] = {0, 0, 0x80, 0x800, 0x10000};
	uint32_t code;
	size_t length;

	if (*text < 0x80)
		return 1;
	if (*text >= 0xf0)
		length = 4;
	else if (*text >= 0xe0)
		length = 3;
	else
		length = 2;
	if (*text < 0xc2 || *text > 0xf4 || length > bytes)
		return 0;
	code = *text & (0xffU >> (length + 1));
	for (size_t i = 1; i < length; i++) {
		if ((text[i] & 0xc0) != 0x80)
			return 0;
		code = code << 6 | (text[i] & 0x3f);
	}
	if (code < lowest[length] || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff))
		return 0;
	return length;
}

/* Whether the eight bytes at `text` are ASCII. */
static inline bool is_ascii_word(const char *text)
{
	uint64_t word;

	memcpy(&word, text, sizeof(word));
	return !(word & 0x8080808080808080);
}

/* Whether the bytes are UTF-8. This is several times as quick as jansson's check. */
static inline bool utf8_valid(const char *text, size_t bytes)
{
	for (size_t at = 0, length; at < bytes; at += length) {
		if (bytes - at >= sizeof(uint64_t) && is_ascii_word(text + at))
			length = sizeof(uint64_t);
		else
			length = character_length((const unsigned char *)text + at, bytes - at);
		if (!length)
			return false;
	}
	return true;
}

/* Returns the bytes of the control character at `text`, or 0. U+0080 to U+009F take two. */
static inline size_t control_length(const void *text)
{
	const unsigned char *at = text;

	if (*at < ' ' || *at == 0x7f)
		return 1;
	return *at == 0xc2 && (at[1] & 0xe0) == 0x80 ? 2 : 0;
}

/* Whether the string has a control character. */
static inline bool has_control(const char *text)
{
	while (*text && !control_length(text))
		text++;
	return *text;
}

/* Replaces control characters by '?', so that a name from another host or user cannot forge a log
 * line or control a terminal. `text` may be NULL. */
static inline void hide_controls(char *text)
{
	for (; text && *text; text++)
		for (size_t i = control_length(text); i--;)
			text[i] = '?';
}

/* Replaces each byte that is not part of a UTF-8 character by '?'. */
static inline void utf8_repair(char *text)
{
	for (size_t at = 0, bytes = strlen(text); at < bytes;) {
		const size_t length = character_length((unsigned char *)text + at, bytes - at);

		if (length)
			at += length;
		else
			text[at++] = '?';
	}
}

#endif
