// SPDX-License-Identifier: GPL-2.0
/* Carries a binary message in a JSON string, as base64 without padding (RFC 4648 section 4). */
#include <string.h>

#include "common/encoding/codec_text.h"
#include "common/base/util.h"

/* libsodium's functions are made for keys. They run in constant time, and are too slow here. */
static const char base64_digits[] =
	"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

json_t *encoded_to_text(const struct encoded *message)
{
	_cleanup_free_ char *text = must_have(malloc(message->bytes / 3 * 4 + 4));
	uint32_t bits = 0, nr_bits = 0;
	size_t length = 0;

	for (size_t i = 0; i < message->bytes; i++) {
		bits = bits << 8 | message->data[i];
		for (nr_bits += 8; nr_bits >= 6; nr_bits -= 6)
			text[length++] = base64_digits[bits >> (nr_bits - 6) & 63];
	}
	if (nr_bits)
		text[length++] = base64_digits[bits << (6 - nr_bits) & 63];
	text[length] = '\0';
	return must_have(json_stringn_nocheck(text, length));
}

bool encoded_from_text(const char *text, size_t length, struct encoded *message)
{
	uint8_t values[UINT8_MAX + 1], *out = must_have(malloc(length + 1));
	uint32_t bits = 0, nr_bits = 0;

	message->data = out;
	memset(values, UINT8_MAX, sizeof(values));
	for (uint8_t i = 0; base64_digits[i]; i++)
		values[(uint8_t)base64_digits[i]] = i;
	for (size_t i = 0; i < length; i++) {
		const uint8_t digit = values[(uint8_t)text[i]];

		if (digit == UINT8_MAX)
			return false;
		bits = bits << 6 | digit;
		nr_bits += 6;
		if (nr_bits >= 8) {
			nr_bits -= 8;
			*out++ = (uint8_t)(bits >> nr_bits);
		}
	}
	message->bytes = (size_t)(out - message->data);
	return true;
}
