/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_CONTROL_H
#define SYNC_DAEMON_CONTROL_H

/* How dfwsyncd's handlers of operations are defined. ops/rpc/server.h says how a call ends. */

#include "ops/rpc/server.h"

struct syncd;

/*
 * Defines syncd_NAME(), which dfwsyncd calls for the operation. It decodes the request for
 *
 *	int handler(struct syncd *, struct control_call *, struct arena *, const ARGUMENTS *)
 *
 * The handler returns fail(), or else ends the call, now or later. The arena, and with it the
 * arguments, are freed when the handler returns. It is called only while this host is in its
 * cluster, unless works_alone() in commands.c names the operation.
 */
#define SYNCD_SERVES(name, handler)                                                          \
	int syncd_##name(struct syncd *d, struct control_call *call, const json_t *request)  \
	{                                                                                    \
		_cleanup_arena_ struct arena arena = {};                                     \
		arguments_of_##name arguments;                                               \
		int r = value_decode(signature_of_##name().arguments, request, NULL, &arena, \
				     &arguments);                                            \
                                                                                             \
		if (r < 0)                                                                   \
			return r;                                                            \
		return handler(d, call, &arena, &arguments);                                 \
	}                                                                                    \
	extern const struct operation operation_##name

#endif
