// SPDX-License-Identifier: GPL-2.0
/* Guards block the devices of a host that have no vport. */
#include "operation.h"

static const struct field guard_arguments[] = {
	{"name", IS_STRING | REQUIRED, "the bridge or device, or a prefix and an asterisk"},
	{"trust", IS_ARRAY, "devices that need no vport, or shell patterns"},
};

#define GUARD_ROW(own, text, nr, result) \
	{.name = own,                    \
	 .help = text,                   \
	 .arguments = guard_arguments,   \
	 .nr_arguments = nr,             \
	 .returns = result,              \
	 .writes = true,                 \
	 .asker = OPERATOR_HOST,         \
	 .runner = IN_DFWD}
#define GUARD_BEGIN(own, text) GUARD_ROW(own, text, 2, "An object, as in `guards` of `status`.")
#define GUARD_END(own, text)   GUARD_ROW(own, text, 1, "An empty object.")

const struct operation operation_bridge_guard =
	GUARD_BEGIN("bridge-guard", "block bridge ports that are neither enforced nor trusted");
const struct operation operation_routed_guard =
	GUARD_BEGIN("routed-guard", "block routed devices that are neither enforced nor trusted");
const struct operation operation_bridge_open = GUARD_END("bridge-open", "stop guarding a bridge");
const struct operation operation_routed_open =
	GUARD_END("routed-open", "stop guarding routed devices");
