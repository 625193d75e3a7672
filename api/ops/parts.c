// SPDX-License-Identifier: GPL-2.0
/* Splits a large request, such as a policy, into parts that fit into a message to another host. */
#include <sys/random.h>

#include "parts.h"

#define PART_BYTES 15000 /* a request to another host holds 32 KiB, and escapes quotes once more */

RECORD_DEFINE(request_part, REQUEST_PART_FIELDS);

int split_request(struct arena *arena, const json_t *request, struct request_part_list *parts)
{
	size_t bytes, length;
	_cleanup_free_ char *text = must_have(json_compact(request, &bytes));
	int64_t sender;

	*parts = (struct request_part_list){};
	if (getrandom(&sender, sizeof(sender), 0) != sizeof(sender))
		return fail_errno(-errno, "cannot get a random number");
	for (size_t at = 0; at < bytes; at += length) {
		length = MIN(bytes - at, PART_BYTES);
		/* Do not split a UTF-8 character. */
		while ((text[at + length] & 0xc0) == 0x80)
			length--;
		*list_push(arena, parts) = (struct request_part){
			.sender = sender,
			.offset = at,
			.bytes = bytes,
			.text = arena_copy(arena, text + at, length),
		};
	}
	return 0;
}
