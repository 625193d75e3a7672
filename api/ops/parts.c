// SPDX-License-Identifier: GPL-2.0
#include <sys/random.h>

#include "parts.h"

#define PART_BYTES 15000 /* a request to another host holds 32 KiB, and escapes quotes once more */

int send_in_parts(const struct dfw_context *context, const struct operation *operation,
		  const json_t *bundle, json_int_t *sender, json_t **result)
{
	size_t bytes, part;
	_cleanup_free_ char *text = json_compact(bundle, &bytes);
	int r = text ? 0 : -ENOMEM;

	if (getrandom(sender, sizeof(*sender), 0) != sizeof(*sender))
		return fail_errno(-errno, "cannot get a random number");
	*result = NULL;
	for (size_t at = 0; at < bytes && r == 0; at += part) {
		part = bytes - at < PART_BYTES ? bytes - at : PART_BYTES;
		/* Do not split a UTF-8 character. */
		while ((text[at + part] & 0xc0) == 0x80)
			part--;
		json_decref(TAKE_PTR(*result));
		r = dfw_run(context, operation,
			    json_pack("{s:I, s:I, s:I, s:s%}", "sender", *sender, "offset",
				      (json_int_t)at, "bytes", (json_int_t)bytes, "text", text + at,
				      part),
			    result);
	}
	return r;
}
