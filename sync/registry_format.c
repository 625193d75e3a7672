// SPDX-License-Identifier: GPL-2.0
/* The format of the file that keeps the registry across restarts. */
#include <errno.h>

#include "sync/hash.h"
#include "sync/registry_format.h"

#define REGISTRY_MAGIC 0x3179727473696772ULL /* "rgistry1" */

struct registry_head registry_head(uint32_t host, uint64_t length, bool whole)
{
	struct registry_head head = {REGISTRY_MAGIC, length, host, whole, 0};

	head.checksum = sync_hash_bytes(&head, sizeof(head), 0);
	return head;
}

size_t registry_part_seal(struct registry_part *part)
{
	part->checksum = sync_hash_bytes(part->bytes, part->length, 0);
	return offsetof(struct registry_part, bytes) + part->length;
}

size_t registry_next_part(struct sync *sync, bool anew, struct registry_part *part)
{
	part->length = sync_save(sync, anew, part->bytes);
	return part->length ? registry_part_seal(part) : 0;
}

int registry_load(struct sync *sync, uint32_t host, const void *bytes, size_t nr)
{
	struct registry_head head = {}, right;
	struct reader reader;
	uint64_t checksum, length;

	reader_init(&reader, bytes, nr);
	get_bytes(&reader, &head, sizeof(head));
	right = registry_head(host, head.length, head.whole);
	if (memcmp(&head, &right, sizeof(head)) != 0)
		return -EBADMSG;
	while (reader_left(&reader) && nr - reader_left(&reader) - sizeof(head) < head.length) {
		get_u64(&reader, &checksum);
		get_u64(&reader, &length);
		if (reader.bad || length > reader_left(&reader) ||
		    checksum != sync_hash_bytes(reader.at, length, 0))
			return -EBADMSG;
		/* The entries of a host whose certificate no longer holds are refused. */
		if (sync_load(sync, reader.at, length) < 0)
			head.whole = false;
		reader.at += length;
	}
	if (nr - sizeof(head) < head.length)
		return -EBADMSG;
	return (int)head.whole;
}
