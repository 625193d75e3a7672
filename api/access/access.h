/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_H
#define DFW_ACCESS_H

/*
 * Users: their logins, and the operations that they may call. Root on a host needs none of this.
 * The caller is a privileged process, and may be a new one for each request. See "Roles of
 * users" in SECURITY.md.
 */

#include "api/model/tokens.h"
#include "api/ops/operation.h"

#define SESSION_TEXT_LEN 96 /* with the NUL; letters, digits and '_' */
#define SESSION_SECONDS	 (12 * 3600)

/* The credentials of one request. Absent ones are NULL, and the first one present is used. */
struct credentials {
	const char *token;	 /* from "Authorization: Bearer" */
	const char *session;	 /* from session_begin() */
	const void *certificate; /* DER; the client has proved in TLS that it has the key */
	size_t certificate_bytes;
	const char *proxy_user; /* it counts only with a certificate of the role "proxy" */
};

#define API_USER_FIELDS(F)                                                  \
	F(string, name, TENANT, "the user's name in the audit log")         \
	F(user_role, role, TENANT, "the user's role, which is never proxy") \
	F(string_list, tiers, TENANT, "the tiers of an editor")             \
	F(string_list, networks, TENANT, "the networks of an editor")       \
	F(string, id, TENANT, "the id of the user's token")                 \
	F(string, expires, TENANT, "the token's end, RFC 3339, UTC")        \
	F(boolean, read_only, TENANT, "the user is a viewer, or this host is no operator")
RECORD_DECLARE(api_user, API_USER_FIELDS);

/* Finds the user that the credentials log in, and allocates from `arena`. Returns 0, or fail():
 * -EACCES, nobody is logged in; any other error, the tokens cannot be read now. After a failure,
 * *user is empty and may call nothing. */
int access_identify(const char *instance, const struct credentials *credentials,
		    struct arena *arena, struct api_user *user);

/* Like dfw_call(), in the name of a user from access_identify(). The audit log names the user.
 * An editor gets only the own scope of a result. If the role forbids the call, the status is
 * DFW_WRONG_INPUT and the reply has ERROR_FORBIDDEN. During a stream the caller
 * identifies the user again from time to time. */
enum dfw_status access_call(const struct dfw_context *context, const struct api_user *user,
			    const char *name, json_t *arguments, json_t **reply);

/* Returns the names of the operations that the user may call. */
struct string_list access_operations(struct arena *arena, const struct api_user *user);

/* Begins a browser's session for a user, and writes its secret to `session`. It ends with the
 * user's token, by session_end(), or after SESSION_SECONDS. Returns 0 or fail(). */
int session_begin(const char *instance, const struct api_user *user,
		  char session[SESSION_TEXT_LEN]);
/* Ends a session. An unknown one is no error. Returns 0 or fail(). */
int session_end(const char *instance, const char *session);

#endif
