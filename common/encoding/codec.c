// SPDX-License-Identifier: GPL-2.0
/* Encodes and decodes the numbers, strings and arrays of a sandbox's messages. */
#include <string.h>

#include "common/encoding/codec.h"
#include "common/base/util.h"

#define DIGIT_BITS 7
#define MAX_DIGITS 10

void encoded_free(struct encoded *message)
{
	free(message->data);
	*message = (struct encoded){};
}

void codec_reject(struct codec *codec)
{
	codec->malformed = true;
	out_of_memory();
}

static void reserve(struct encoded *message, size_t bytes)
{
	const size_t needed = message->bytes + bytes;

	if (needed <= message->capacity)
		return;
	message->capacity = needed + needed / 4 + 256;
	message->data = must_have(realloc(message->data, message->capacity));
}

static size_t bytes_left(const struct codec *codec)
{
	return codec->message.bytes - codec->position;
}

void codec_bytes(struct codec *codec, const void *data, size_t bytes)
{
	struct encoded *message = &codec->message;

	if (!bytes)
		return;
	if (codec->decoding) {
		codec_require(codec, bytes <= bytes_left(codec));
		memcpy((void *)data, message->data + codec->position, bytes);
		codec->position += bytes;
	} else {
		reserve(message, bytes);
		memcpy(message->data + message->bytes, data, bytes);
		message->bytes += bytes;
	}
}

static void encode_number(struct encoded *message, uint64_t value)
{
	reserve(message, MAX_DIGITS);
	for (; value >= CODEC_MORE_DIGITS; value >>= DIGIT_BITS)
		message->data[message->bytes++] = (uint8_t)(value | CODEC_MORE_DIGITS);
	message->data[message->bytes++] = (uint8_t)value;
}

static uint64_t decode_number(struct codec *codec)
{
	uint64_t value = 0;

	for (int i = 0; i < MAX_DIGITS && bytes_left(codec); i++) {
		const uint8_t digit = codec->message.data[codec->position++];

		value |= (uint64_t)(digit & ~CODEC_MORE_DIGITS) << i * DIGIT_BITS;
		if (digit < CODEC_MORE_DIGITS)
			return value;
	}
	codec_reject(codec);
}

uint64_t codec_long_value(struct codec *codec, uint64_t value, uint64_t max)
{
	if (codec->decoding)
		value = decode_number(codec);
	else
		encode_number(&codec->message, value);
	codec_require(codec, value <= max);
	return value;
}

size_t codec_count(struct codec *codec, size_t nr)
{
	return codec_value(codec, nr, bytes_left(codec));
}

void *codec_alloc(struct codec *codec, size_t nr, size_t bytes)
{
	if (!nr)
		return NULL;
	codec_require(codec, nr <= codec->budget / bytes);
	codec->budget -= nr * bytes;
	if (codec->arena)
		return arena_alloc(codec->arena, nr * bytes);
	return must_have(calloc(nr, bytes));
}

void codec_string(struct codec *codec, const char **text)
{
	const size_t length = codec_count(codec, codec->decoding ? 0 : strlen(*text));

	codec_new(codec, *text, length + 1);
	codec_bytes(codec, *text, length);
	codec_require(codec, strlen(*text) == length);
}

void codec_optional_string(struct codec *codec, const char **text)
{
	if (codec_value(codec, *text != NULL, 1))
		codec_string(codec, text);
}

struct coding {
	struct codec codec;
	codec_function *code;
	void *value;
};

static int run_coding(void *data)
{
	struct coding *coding = data;

	coding->code(&coding->codec, coding->value);
	codec_require(&coding->codec, bytes_left(&coding->codec) == 0);
	return 0;
}

int codec_encode(codec_function *code, void *value, struct encoded *message)
{
	struct coding coding = {.code = code, .value = value};
	const int r = arena_try(run_coding, &coding);

	*message = coding.codec.message;
	return r;
}

int codec_decode(codec_function *code, void *value, const struct encoded *message,
		 struct arena *arena, size_t budget)
{
	struct coding coding = {
		.codec = {.message = *message, .decoding = true, .arena = arena, .budget = budget},
		.code = code,
		.value = value,
	};
	const int r = arena_try(run_coding, &coding);

	if (coding.codec.malformed)
		return -EBADMSG;
	return r;
}
