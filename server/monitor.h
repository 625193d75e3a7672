/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_MONITOR_H
#define DFW_SERVER_MONITOR_H

/*
 * Each connection has a worker and a monitor, see <privsep.h>. A request of the worker has an enum
 * monitor_verb as its number, and this JSON as its text:
 *
 *	"token", "session", "certificate" (hex), "proxy_user"	struct credentials
 *	"operation", "arguments", "host", "local", "each"	for MONITOR_CALL
 *
 * The monitor checks the credentials of every request. Its answer has an HTTP status as its number,
 * and a reply as from dfw_call() as its text. With "each", the elements come before the answer.
 */

#include "api/access/access.h"
#include "share.h"

#define MONITOR_REQUEST_BYTES (32 << 20)
#define MONITOR_ANSWER_BYTES  (256 << 20)
/* the status of a streamed element; an empty one is a keepalive */
#define MONITOR_ELEMENT 100

enum monitor_verb {
	MONITOR_IDENTIFY, /* the result is a struct user_profile */
	MONITOR_LOGIN,	  /* as MONITOR_IDENTIFY, and the reply has "session" */
	MONITOR_LOGOUT,
	MONITOR_CALL,
};

#define USER_PROFILE_FIELDS(F)                          \
	F(api_user, user, TENANT, "", .embedded = true) \
	F(string_list, operations, TENANT, "the operations that the user may call")
RECORD_DECLARE(user_profile, USER_PROFILE_FIELDS);

struct api_monitor {
	const char *instance;
	const char *peer; /* the client's address, for the log */
	int worker;
	struct share share;
};

/* Answers the worker until it is gone. */
void monitor_serve(struct api_monitor *monitor);

#endif
