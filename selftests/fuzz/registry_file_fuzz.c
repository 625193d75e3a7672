// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the registry's file. The input is read as the file itself, and as a series of messages (u8
 * unused, u16 length, bytes) that become parts with right checksums. A core must be able to load
 * the file that it writes after that, and must notice if that file is cut short.
 */
#include <errno.h>
#include <stdlib.h>

#include "selftests/host/idle_env.h"
#include "sync/hash.h"
#include "sync/registry_format.h"

#define HOST 1

struct image {
	uint8_t *bytes;
	size_t nr;
};

static struct registry_part part;

static uint64_t next_random(void *data)
{
	return *(uint64_t *)data = sync_hash_mix(*(uint64_t *)data);
}

/* Appends `nr` bytes of the part, and writes the head. */
static void append_part(struct image *image, size_t nr)
{
	const size_t at = image->nr ?: sizeof(struct registry_head);
	const struct registry_head head = registry_head(HOST, at + nr - sizeof(head), true);
	uint8_t *bytes = realloc(image->bytes, at + nr);

	if (!bytes)
		abort();
	memcpy(bytes, &head, sizeof(head));
	memcpy(bytes + at, &part, nr);
	*image = (struct image){bytes, at + nr};
}

/* Loads the bytes into a new core, which writes its own file to `saved` unless that is NULL. */
static int load(const uint8_t *bytes, size_t nr, struct image *saved)
{
	uint64_t random = 1;
	struct sync_env env = {.data = &random, .random = next_random};
	const struct sync_config config = {
		.host = HOST, .incarnation = 1, .name = "a", .address = "a"};
	struct sync *sync = sync_new(&config, with_idle_callbacks(&env), 0);
	size_t length;
	int r;

	if (!sync || sync_start(sync))
		abort();
	r = registry_load(sync, HOST, bytes, nr);
	for (bool anew = true; saved && (length = registry_next_part(sync, anew, &part));
	     anew = false)
		append_part(saved, length);
	sync_tick(sync, 1); /* the core acts on the loaded entries */
	sync_free(sync);
	return r;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr)
{
	struct image made = {}, saved = {};

	load(bytes, nr, NULL);
	append_part(&made, 0);
	append_part(&saved, 0);
	for (; nr > 3; bytes += 3 + part.length, nr -= 3 + part.length) {
		part.length = (bytes[1] | (size_t)bytes[2] << 8) % WIRE_FRAME;
		part.length = part.length < nr - 3 ? part.length : nr - 3;
		memcpy(part.bytes, bytes + 3, part.length);
		append_part(&made, registry_part_seal(&part));
	}
	if (load(made.bytes, made.nr, &saved) < 0 || load(saved.bytes, saved.nr, NULL) < 0 ||
	    load(saved.bytes, saved.nr - 1, NULL) != -EBADMSG)
		abort();
	free(made.bytes);
	free(saved.bytes);
	return 0;
}
