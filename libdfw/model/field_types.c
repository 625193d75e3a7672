// SPDX-License-Identifier: GPL-2.0
/* The names that the datapath's enums have in JSON. */
#include "libdfw/model/field_types.h"

ENUM_DEFINE(dfw_action, [DFW_ACTION_NONE] = "none", [DFW_ACTION_ALLOW] = "allow",
	    [DFW_ACTION_DROP] = "drop", [DFW_ACTION_REJECT] = "reject", [DFW_ACTION_PASS] = "pass");
ENUM_DEFINE(dfw_direction, [DFW_IN] = "in", [DFW_OUT] = "out");
OPTIONAL_DEFINE(dfw_action);
OPTIONAL_DEFINE(dfw_direction);

#define REASON_NAME(symbol, field, name, help, advice) [DFW_REASON_##symbol] = name,
ENUM_DEFINE(dfw_reason, [DFW_REASON_COUNT] = "unknown", DFW_REASONS(REASON_NAME));

static json_t *encode_port(const void *value)
{
	const struct port_or_service *port = value;

	if (port->service)
		return record_encode(string, &port->service);
	return json_integer(port->number);
}

static const char *decode_port(const json_t *json, struct arena *arena, void *value)
{
	struct port_or_service *port = value;

	port->set = true;
	if (json_is_string(json))
		return type_string.decode(json, arena, &port->service);
	return type_i64.decode(json, arena, &port->number);
}

static bool is_port_unset(const void *value)
{
	return !((const struct port_or_service *)value)->set;
}

static void detach_port(struct arena *arena, void *value)
{
	type_string.detach(arena, &((struct port_or_service *)value)->service);
}

const struct value_type type_port_or_service = {
	.kind = TYPE_SCALAR,
	.size = sizeof(struct port_or_service),
	.json_types = IS_INTEGER | IS_STRING | OR_NULL,
	.encode = encode_port,
	.decode = decode_port,
	.is_empty = is_port_unset,
	.detach = detach_port,
};
