/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_CONTROL_H
#define SYNC_DAEMON_CONTROL_H

#include "api/ops/operation.h"

struct syncd;

/*
 * The control socket, sync-control.sock in the run directory. Requests and replies have the form of
 * control.h. Unlike dfwd's socket it serves many calls at a time, since a call may wait for other
 * hosts.
 */

struct control_call;

/* Call it before privileges are dropped. */
int syncd_control_open(struct syncd *d);
void syncd_control_close(struct syncd *d);

/* ---- control_reply.c ---- */

/* Each ends the call, and takes the reference of `result` (NULL: {}) or `errors` (NULL: none). */
void control_done(struct control_call *call, json_t *result);
void control_failed(struct control_call *call, enum dfw_status status, const char *error,
		    json_t *errors);
/* Ends the call with a complete reply, and takes its reference. */
void control_reply(struct control_call *call, json_t *reply);
/* Ends the call with failure_text(). The negative errno `r` selects the status. */
void control_failed_errno(struct control_call *call, int r);

/* Like control_done(), with the result record of the operation `name`. */
#define control_result(name, call, record)                            \
	control_done(call, value_encode(signature_of_##name().result, \
					(const result_of_##name *){record}, NULL))

/*
 * Defines syncd_NAME(), which dfwsyncd calls for the operation. It decodes the request for
 *
 *	int handler(struct syncd *, struct control_call *, struct arena *, const ARGUMENTS *)
 *
 * The handler returns fail(), or else ends the call, now or later. The arena, and with it the
 * arguments, are freed when the handler returns.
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

/* `replied` gets the reply, and its reference. NULL: no memory. */
struct control_call *control_call_new(void (*replied)(void *data, json_t *reply), void *data);

#endif
