// SPDX-License-Identifier: GPL-2.0
/* Passes the items of a long result to the caller, as JSON or as structs. */
#include "common/base/json.h"
#include "ops/rpc/stream.h"

int stream_to_sink(json_t *item, void *data)
{
	_cleanup_arena_ struct arena scratch = {};
	struct record_sink *sink = data;
	void *value = arena_alloc(&scratch, sink->type->size);

	if (value_decode(sink->type, item, NULL, &scratch, value) == 0)
		return sink->take(value, sink->data);
	sink->malformed = true;
	return 1;
}

int stream_value(const struct dfw_context *context, const struct value_type *type, const void *item)
{
	const struct record_sink *sink = context->data;
	_cleanup_json_ json_t *json = NULL;

	if (context->each == stream_to_sink && sink->type == type)
		return sink->take(item, sink->data);
	json = value_encode(type, item, NULL);
	return context->each(json, context->data);
}
