/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_MONITOR_H
#define DFW_SERVER_MONITOR_H

/*
 * Each API connection has two processes: an unprivileged worker, which handles TLS and HTTP, and a
 * privileged monitor, which runs the operations. A message between them has a number and a JSON
 * text. In the worker's request, the number is an enum monitor_verb, and the JSON has these keys:
 *
 *	"token", "session", "certificate" (hex), "proxy_user"   the client's credentials
 *	"operation", "arguments", "host", "local", "each"       for MONITOR_CALL
 *	"skip", "take"                                          the wanted page of a long list
 *
 * The monitor checks the credentials of every request. It answers with an HTTP status and the
 * operation's reply. With "each", it first streams the result's elements, one per message.
 */

#include "server/access/access.h"
#include "server/oidc/oidc.h"
#include "server/share.h"

#define MONITOR_REQUEST_BYTES (32 << 20)
#define MONITOR_ANSWER_BYTES  (256 << 20)
/* the status of a streamed element; an empty one is a keepalive */
#define MONITOR_ELEMENT 100
/* the status of a call that has run out of memory; the monitor answers no further request */
#define MONITOR_EXHAUSTED 507

/* Whether the operation streams a list of any length, which the monitor collects as text. */
static inline bool is_long_list(const char *operation)
{
	return streq(operation, "audit") || streq(operation, "flow-list");
}

enum monitor_verb {
	MONITOR_IDENTIFY, /* checks the credentials, and returns a struct user_profile */
	MONITOR_LOGIN,	  /* also starts a session, whose cookie is "session" in the reply */
	MONITOR_LOGOUT,
	MONITOR_CALL,
	/* The steps of a login by OpenID Connect. The JSON is their record, without credentials. */
	MONITOR_OIDC_BEGIN,
	MONITOR_OIDC_FINISH,
};

#define USER_PROFILE_FIELDS(F)                                                      \
	F(api_user, user, TENANT, "", .embedded = true)                             \
	F(string_list, operations, TENANT, "the operations that the user may call") \
	F(string_list, application_keys, TENANT,                                    \
	  "the keys, in any case, of tags that name an application")
RECORD_DECLARE(user_profile, USER_PROFILE_FIELDS);

struct api_monitor {
	const char *instance;
	const char *peer; /* the client's address, for the log */
	int worker;
	struct share share;
	const struct oidc_config *oidc;
};

/* Answers the worker until it is gone. */
void monitor_serve(struct api_monitor *monitor);

#endif
