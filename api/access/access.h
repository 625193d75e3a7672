/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_H
#define DFW_ACCESS_H

/*
 * Users: their logins, and the operations that they may call. Root on a host needs none of this.
 * The caller is a privileged process, and may be a new one for each request. See "Roles of
 * users" in SECURITY.md.
 */

#include "api/ops/operation.h"

#define SESSION_TEXT_LEN 96 /* with the NUL; letters, digits and '_' */
#define SESSION_SECONDS	 (12 * 3600)

/* The proofs of one request. Absent ones are NULL. The first one that is present decides. */
struct credentials {
	const char *token;	 /* from "Authorization: Bearer" */
	const char *session;	 /* from session_begin() */
	const void *certificate; /* DER; the client has proved in TLS that it has the key */
	size_t certificate_bytes;
	const char *proxy_user; /* it counts only with a certificate of the role "proxy" */
};

/* Sets *user to {"name", "role", "tiers", "networks", "id", "expires", "read_only"}. "read_only"
 * is true for a viewer, and on a host that is no operator. Returns 0, or fail(): -EACCES, nobody is
 * logged in; any other error, the tokens cannot be read now. */
int access_identify(const char *instance, const struct credentials *credentials, json_t **user);

/* Like dfw_call(), in the name of a user from access_identify(). The audit log names the user.
 * An editor gets only the own scope of a result. If the role forbids the call, the status is
 * DFW_WRONG_INPUT and the reply has "forbidden": true. During a stream the caller
 * identifies the user again from time to time. */
enum dfw_status access_call(const struct dfw_context *context, const json_t *user, const char *name,
			    json_t *arguments, json_t **reply);

/* Returns the names of the operations that the user may call, as an array. NULL: no memory. */
json_t *access_operations(const json_t *user);

/* Begins a browser's session for a user, and writes its secret to `session`. It ends with the
 * user's token, by session_end(), or after SESSION_SECONDS. Returns 0 or fail(). */
int session_begin(const char *instance, const json_t *user, char session[SESSION_TEXT_LEN]);
/* Ends a session. An unknown one is no error. Returns 0 or fail(). */
int session_end(const char *instance, const char *session);

#endif
