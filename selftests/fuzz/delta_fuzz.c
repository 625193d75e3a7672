// SPDX-License-Identifier: GPL-2.0
/* Fuzzes deltas and packed files. The input is applied as a delta, and is also inserted into a long
 * text, which must then survive a round trip. */
#include <stdlib.h>

#include "common/base/hash.h"
#include "libdfw/model/policy/packed_files.h"

constexpr size_t BASE_BYTES = 20000;
constexpr size_t MAX_BYTES = 100000;

static void check_round_trip(struct arena *arena, struct byte_span base, struct byte_span text)
{
	struct byte_span again;

	if (delta_apply(arena, base, delta_make(arena, base, text), text.bytes, &again) < 0 ||
	    again.bytes != text.bytes || memcmp(again.data, text.data, text.bytes) != 0)
		abort();
}

static void check_files(struct arena *arena, struct byte_span text)
{
	const struct packed_files packed = {text, hash_bytes(0, text.data, text.bytes) & INT64_MAX};
	struct bundle_file_list files = {};

	if (packed_files_read(arena, &packed, &files) &&
	    packed_files_make(arena, &files).checksum != packed.checksum)
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_arena_ struct arena arena = {};
	uint8_t *noise = arena_alloc(&arena, BASE_BYTES);
	uint8_t *edited = arena_alloc(&arena, BASE_BYTES + bytes);
	const struct byte_span base = {noise, BASE_BYTES}, input = {data, bytes};
	const size_t place = hash_bytes(0, data, bytes) % BASE_BYTES;
	struct byte_span text;

	for (size_t i = 0; i < BASE_BYTES; i++)
		noise[i] = (uint8_t)hash_mix(i);
	if (delta_apply(&arena, base, input, MAX_BYTES, &text) == 0) {
		if (text.bytes > MAX_BYTES)
			abort();
		check_round_trip(&arena, base, text);
	}
	memcpy(edited, noise, place);
	memcpy(edited + place, data, bytes);
	memcpy(edited + place + bytes, noise + place, BASE_BYTES - place);
	check_round_trip(&arena, base, (struct byte_span){edited, BASE_BYTES + bytes});
	check_files(&arena, input);
	return 0;
}
