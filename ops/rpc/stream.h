/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_STREAM_H
#define DFW_OPS_STREAM_H

/* Streams results that are lists of any length. If the caller's context has the callback `each`, it
 * receives the items one by one, and no list is built. */

#include "ops/rpc/operation.h"

/* Receives the items as structs: set the context's `each` to stream_to_sink(), and its `data` to
 * this. An operation that runs in the same process then builds no JSON. */
struct record_sink {
	const struct value_type *type;
	int (*take)(const void *item, void *data); /* returns as the context's `each` */
	void *data;
	bool malformed; /* an item could not be decoded, which has ended the stream */
};

/* Decodes the item, and gives it to the struct record_sink. Returns as the context's `each`. */
int stream_to_sink(json_t *item, void *sink);
/* Gives the item to the context's `each`, and returns as that function. */
int stream_value(const struct dfw_context *context, const struct value_type *type,
		 const void *item);

/* Gives an item of the record `name` to the context's `each`, or else appends a deep copy to the
 * list `result`. Returns 0, or the nonzero result of `each`, which then wants no more. */
#define stream_item(name, context, arena, result, item)                           \
	({                                                                        \
		int _stop = 0;                                                    \
                                                                                  \
		if ((context)->each)                                              \
			_stop = stream_value(context, &type_##name, item);        \
		else                                                              \
			record_copy(name, arena, list_push(arena, result), item); \
		_stop;                                                            \
	})

#endif
