// SPDX-License-Identifier: GPL-2.0
/* Cuts texts into blocks, and makes and applies deltas.
 *
 * A delta is a sequence of steps. Each is a struct delta_step, followed by its new bytes. */
#include <errno.h>

#include "common/base/hash_table.h"
#include "common/base/util.h"
#include "common/encoding/delta.h"

constexpr size_t BLOCK_MIN_BYTES = 1024;
constexpr size_t BLOCK_MAX_BYTES = 8192;
constexpr size_t WINDOW_BYTES = 64;   /* the rolling hash has a bit for each */
constexpr unsigned int CUT_BITS = 10; /* one place in 1,024 ends a block */

/* Appends some new bytes to the text, and then a range of the base. */
struct delta_step {
	uint32_t new_bytes;
	uint32_t offset, copied_bytes;
};

static uint64_t roll_hash(uint64_t hash, uint8_t byte)
{
	return (hash << 1) + byte * 0x9e3779b97f4a7c15ULL;
}

static size_t block_bytes(struct byte_span text)
{
	const size_t end = MIN(text.bytes, BLOCK_MAX_BYTES);
	uint64_t hash = 0;

	if (end <= BLOCK_MIN_BYTES)
		return end;
	for (size_t i = BLOCK_MIN_BYTES - WINDOW_BYTES; i < BLOCK_MIN_BYTES; i++)
		hash = roll_hash(hash, text.data[i]);
	for (size_t i = BLOCK_MIN_BYTES; i < end; i++) {
		if (hash >> (64 - CUT_BITS) == 0)
			return i;
		hash = roll_hash(hash, text.data[i]);
	}
	return end;
}

static struct byte_span take_bytes(struct byte_span *rest, size_t bytes)
{
	const struct byte_span taken = {rest->data, bytes};

	rest->data += bytes;
	rest->bytes -= bytes;
	return taken;
}

struct byte_span delta_next_block(struct byte_span *rest)
{
	return take_bytes(rest, block_bytes(*rest));
}

/* ---- Making ---------------------------------------------------------------------------------- */

struct delta_steps {
	LIST_OF(struct delta_step);
};

static bool continues_copy(struct byte_span base, const struct delta_step *step,
			   struct byte_span block)
{
	const size_t end = (size_t)step->offset + step->copied_bytes;

	return step->copied_bytes && block.bytes <= base.bytes - end &&
	       memcmp(base.data + end, block.data, block.bytes) == 0;
}

static struct delta_steps find_steps(struct arena *arena, struct byte_span base,
				     struct byte_span text)
{
	struct hash_table blocks = {};
	struct delta_steps steps = {};
	struct delta_step *step = list_push(arena, &steps);

	for (struct byte_span rest = base; rest.bytes;) {
		const struct byte_span block = delta_next_block(&rest);

		hash_table_add(arena, &blocks, block.data, block.bytes, (void *)block.data);
	}
	while (text.bytes) {
		const struct byte_span block = delta_next_block(&text);
		const uint8_t *found;

		if (continues_copy(base, step, block)) {
			step->copied_bytes += (uint32_t)block.bytes;
			continue;
		}
		if (step->copied_bytes)
			step = list_push(arena, &steps);
		found = hash_table_find(&blocks, block.data, block.bytes);
		if (found) {
			step->offset = (uint32_t)(found - base.data);
			step->copied_bytes = (uint32_t)block.bytes;
		} else {
			step->new_bytes += (uint32_t)block.bytes;
		}
	}
	return steps;
}

struct byte_span delta_make(struct arena *arena, struct byte_span base, struct byte_span text)
{
	_cleanup_arena_ struct arena scratch = {};
	struct delta_steps steps;
	uint8_t *delta, *end;
	size_t bytes = 0;

	if (!text.bytes)
		return (struct byte_span){};
	steps = find_steps(&scratch, base, text);
	list_for_each (step, &steps)
		bytes += sizeof(*step) + step->new_bytes;
	end = delta = arena_alloc(arena, bytes);
	list_for_each (step, &steps) {
		end = mempcpy(end, step, sizeof(*step));
		end = mempcpy(end, text.data, step->new_bytes);
		take_bytes(&text, (size_t)step->new_bytes + step->copied_bytes);
	}
	return (struct byte_span){delta, bytes};
}

/* ---- Applying -------------------------------------------------------------------------------- */

/* Reads the next step and its new bytes. Returns false if it is malformed. */
static bool read_step(struct byte_span *delta, size_t base_bytes, struct delta_step *step,
		      struct byte_span *added)
{
	if (delta->bytes < sizeof(*step))
		return false;
	memcpy(step, take_bytes(delta, sizeof(*step)).data, sizeof(*step));
	if (step->new_bytes > delta->bytes || step->offset > base_bytes ||
	    step->copied_bytes > base_bytes - step->offset)
		return false;
	*added = take_bytes(delta, step->new_bytes);
	return true;
}

int delta_apply(struct arena *arena, struct byte_span base, struct byte_span delta,
		size_t max_bytes, struct byte_span *text)
{
	struct delta_step step;
	struct byte_span added;
	size_t bytes = 0;
	uint8_t *end;

	for (struct byte_span rest = delta; rest.bytes;) {
		if (!read_step(&rest, base.bytes, &step, &added))
			return -EBADMSG;
		bytes += added.bytes + step.copied_bytes;
		if (bytes > max_bytes)
			return -EBADMSG;
	}
	end = arena_alloc(arena, bytes + 1);
	*text = (struct byte_span){end, bytes};
	while (read_step(&delta, base.bytes, &step, &added)) {
		end = mempcpy(end, added.data, added.bytes);
		if (step.copied_bytes)
			end = mempcpy(end, base.data + step.offset, step.copied_bytes);
	}
	return 0;
}
