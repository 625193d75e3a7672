// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the saved frames of the registry. The input is a series of frames (u8 unused, u16 length,
 * bytes). One core loads them, and a second one loads the frames that the first one saves.
 */
#include <stdlib.h>

#include "selftests/support/native_bpf/idle_env.h"
#include "sync/hash.h"
#include "sync/sync.h"

static uint64_t next_random(void *data)
{
	return *(uint64_t *)data = sync_hash_mix(*(uint64_t *)data);
}

static struct sync *start_core(const struct sync_env *env)
{
	const struct sync_config config = {
		.host = 1, .incarnation = 1, .name = "a", .address = "a"};
	struct sync *sync = sync_new(&config, env, 0);

	if (!sync)
		abort();
	sync_start(sync);
	return sync;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr)
{
	static uint8_t frame[WIRE_FRAME];
	uint64_t random = 1;
	struct sync_env env = {.data = &random, .random = next_random};
	struct sync *first = start_core(with_idle_callbacks(&env));
	struct sync *second = start_core(&env);
	size_t length;

	for (; nr > 3; bytes += 3 + length, nr -= 3 + length) {
		length = (bytes[1] | (size_t)bytes[2] << 8) % WIRE_FRAME;
		if (length > nr - 3)
			length = nr - 3;
		sync_load(first, bytes + 3, length);
	}
	for (bool anew = true; (length = sync_save(first, anew, frame)); anew = false)
		sync_load(second, frame, length);
	/* The cores act on the loaded entries. */
	sync_tick(first, 1);
	sync_tick(second, 1);
	sync_free(first);
	sync_free(second);
	return 0;
}
