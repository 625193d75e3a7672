/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CODEC_H
#define DFW_CODEC_H

/*
 * Binary messages between a process and its sandbox, which run the same executable. As in XDR
 * (RFC 4506), one function both encodes and decodes a type, so the two cannot disagree. Encoding
 * does not write to the value. Decoding fills a zeroed one.
 *
 * The decoder trusts nothing: each number has a maximum, and all allocations share one budget. The
 * first violation ends the decoding at once, in the way of out_of_memory().
 *
 * "To code" means to encode or to decode, depending on the codec's direction. An arena is a pool of
 * memory that is freed all at once.
 */

#include <stdint.h>

#include "common/base/arena.h"

struct encoded {
	uint8_t *data; /* malloc'd */
	size_t bytes;
	size_t capacity;
};

void encoded_free(struct encoded *message);

struct codec {
	struct encoded message;
	bool decoding;
	/* The rest is for decoding. */
	size_t position;
	struct arena *arena; /* holds the decoded data; NULL: it is malloc'd */
	size_t budget;	     /* the bytes that may still be allocated */
	bool malformed;
};

typedef void codec_function(struct codec *codec, void *value);

/* Returns 0 or -ENOMEM. The caller frees *message in both cases. */
int codec_encode(codec_function *code, void *value, struct encoded *message);
/* Decodes a whole message, and allocates at most `budget` bytes. Returns 0, -EBADMSG or -ENOMEM.
 * After an error the value can only be freed. */
int codec_decode(codec_function *code, void *value, const struct encoded *message,
		 struct arena *arena, size_t budget);

/* ---- For codec functions --------------------------------------------------------------------- */

_Noreturn void codec_reject(struct codec *codec);

/* Rejects the message that is being decoded unless the condition holds. */
#define codec_require(codec, condition)                \
	do {                                           \
		if ((codec)->decoding && !(condition)) \
			codec_reject(codec);           \
	} while (0)

/* Assigns a value only when decoding. */
#define codec_set(codec, lvalue, value)     \
	do {                                \
		if ((codec)->decoding)      \
			(lvalue) = (value); \
	} while (0)

/* Numbers are in LEB128: seven bits in each byte, the lowest first. This bit means "continued". */
#define CODEC_MORE_DIGITS 0x80

/* The general case of codec_value(). */
uint64_t codec_long_value(struct codec *codec, uint64_t value, uint64_t max);

/* Encodes and returns `value`, or returns a decoded number from 0 to `max`. A large policy has
 * millions of numbers, and nearly all take one byte. */
static inline uint64_t codec_value(struct codec *codec, uint64_t value, uint64_t max)
{
	struct encoded *message = &codec->message;

	if (!codec->decoding && value < CODEC_MORE_DIGITS && message->bytes < message->capacity) {
		message->data[message->bytes++] = (uint8_t)value;
		return value;
	}
	if (codec->decoding && codec->position < message->bytes) {
		const uint8_t digit = message->data[codec->position];

		if (digit < CODEC_MORE_DIGITS && digit <= max) {
			codec->position++;
			return digit;
		}
	}
	return codec_long_value(codec, value, max);
}

/* Like codec_value(), for a variable of an integer or enum type. */
#define codec_number(codec, lvalue, max)                                              \
	do {                                                                          \
		const uint64_t _number = codec_value(codec, (uint64_t)(lvalue), max); \
                                                                                      \
		codec_set(codec, lvalue, (typeof(lvalue))_number);                    \
	} while (0)
#define codec_bool(codec, lvalue) codec_number(codec, lvalue, 1)
/* Codes an index into an array of `nr` elements. The decoder rejects one that is out of range. */
#define codec_index(codec, lvalue, nr)                 \
	do {                                           \
		codec_require(codec, (nr) > 0);        \
		codec_number(codec, lvalue, (nr) - 1); \
	} while (0)

/* Codes raw bytes, unchecked. Use it only for data in which every bit pattern is valid: no pointer,
 * bool or padding. */
void codec_bytes(struct codec *codec, const void *data, size_t bytes);
#define codec_plain(codec, lvalue) codec_bytes(codec, &(lvalue), sizeof(lvalue))

void codec_string(struct codec *codec, const char **text);
/* Codes a string that may be NULL. */
void codec_optional_string(struct codec *codec, const char **text);

struct value_type;
/* Codes a value by its type descriptor from common/encoding/record.h. The decoder needs an
 * arena. */
void codec_record(struct codec *codec, const struct value_type *type, void *value);

/* Returns zeroed memory from the decoder's budget. It is NULL if `nr` is 0. */
void *codec_alloc(struct codec *codec, size_t nr, size_t bytes);
/* When decoding, points `pointer` at `nr` new elements. */
#define codec_new(codec, pointer, nr) \
	codec_set(codec, pointer, codec_alloc(codec, nr, sizeof(*(pointer))))
/* Codes whether a pointer is set, and returns that. The decoder allocates its target. */
#define codec_optional(codec, pointer)                                          \
	({                                                                      \
		const bool _present = codec_value(codec, (pointer) != NULL, 1); \
                                                                                \
		if (_present)                                                   \
			codec_new(codec, pointer, 1);                           \
		_present;                                                       \
	})

/* Codes a number of elements that follow, each of which takes at least a byte. */
size_t codec_count(struct codec *codec, size_t nr);
/* Codes the length of an array, which the decoder allocates. The caller codes the elements. */
#define codec_array(codec, items, nr)                      \
	do {                                               \
		const size_t _nr = codec_count(codec, nr); \
                                                           \
		codec_new(codec, items, _nr);              \
		codec_set(codec, nr, _nr);                 \
	} while (0)
/* Like codec_array(), for a LIST_OF(). */
#define codec_list(codec, list)                                 \
	do {                                                    \
		codec_array(codec, (list)->items, (list)->nr);  \
		codec_set(codec, (list)->capacity, (list)->nr); \
	} while (0)
/* Codes an array together with its elements, as raw bytes. The elements must have no pointer, bool
 * or padding. */
#define codec_plain_array(codec, items, nr)                         \
	do {                                                        \
		codec_array(codec, items, nr);                      \
		codec_bytes(codec, items, (nr) * sizeof(*(items))); \
	} while (0)
/* Like codec_plain_array(), for a LIST_OF(). */
#define codec_plain_list(codec, list)                                                   \
	do {                                                                            \
		codec_list(codec, list);                                                \
		codec_bytes(codec, (list)->items, (list)->nr * sizeof(*(list)->items)); \
	} while (0)

#endif
