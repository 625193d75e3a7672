/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_ACCESS_H
#define DFW_ACCESS_H

/* Authenticates the users of the API, and decides which operations they may call. An operator may
 * call all of them, a viewer only reads, and an editor is a tenant who is limited to a scope: some
 * tiers of the policy, and their vports. See "Roles of users" in docs/security.md.
 *
 * Root on a host needs none of this. The caller is a privileged process, and may be a new one for
 * each request. */

#include "libdfw/model/tokens.h"
#include "ops/rpc/operation.h"

#define SESSION_TEXT_LEN 96 /* buffer size for a session's secret, with the NUL */
#define SESSION_SECONDS	 (12 * 3600)
/* The prefixes of the session secret and the user name of a person, that is, a user who has logged
 * in by OpenID Connect. The secret also serves as a bearer token. No API token's name can have the
 * name prefix, so a person cannot pose as a token. */
#define PERSON_SESSION_PREFIX "dfw-session_"
#define PERSON_NAME_PREFIX    "oidc:"

/* The credentials of one request. Absent ones are NULL, and the first one present is used. */
struct credentials {
	const char *token;	 /* from "Authorization: Bearer" */
	const char *session;	 /* from login_session_begin() */
	const void *certificate; /* DER; the client has proved in TLS that it has the key */
	size_t certificate_bytes;
	/* the user that a reverse proxy has authenticated; ignored unless the certificate has the
	 * role "proxy" */
	const char *proxy_user;
	/* the server's OpenID provider; sessions from any other one are refused */
	const char *issuer;
};

#define API_USER_FIELDS(F)                                                    \
	F(string, name, TENANT, "the user's name in the audit log")           \
	F(user_role, role, TENANT, "the user's role, which is never proxy")   \
	F(string_list, tiers, TENANT, "the tiers of an editor")               \
	F(string_list, networks, TENANT, "the networks of an editor")         \
	F(string, id, TENANT, "the id of the user's token, or of the person") \
	F(string, expires, TENANT, "the login's end, RFC 3339, UTC")          \
	F(boolean, read_only, TENANT, "the user is a viewer, or this is not an operator host")
RECORD_DECLARE(api_user, API_USER_FIELDS);

#define OIDC_PERSON_FIELDS(F)                                                            \
	F(string, issuer, OPERATOR, "the OpenID provider", .required = true)             \
	F(string, subject, OPERATOR, "its permanent id of the person", .required = true) \
	F(string, name, OPERATOR, "a name, which the person may be able to change")      \
	F(string_list, groups, OPERATOR, "the person's groups")
RECORD_DECLARE(oidc_person, OIDC_PERSON_FIELDS);

/* Whether the user has logged in by OpenID Connect. Then only the id is unique, not the name. */
bool user_is_person(const struct api_user *user);

/* Finds the user that the credentials log in, and allocates from `arena`. Returns 0, or fail():
 * -EACCES, nobody is logged in; any other error, the tokens cannot be read now. After a failure,
 * *user is empty and may call nothing. */
int access_identify(const char *instance, const struct credentials *credentials,
		    struct arena *arena, struct api_user *user);

/* Like dfw_call(), on behalf of a user from access_identify(), whom the audit log names. An editor
 * gets only the part of the result within that editor's scope. If the role forbids the call, the
 * status is DFW_WRONG_INPUT and the reply has ERROR_FORBIDDEN. During a stream, the caller must
 * authenticate the user again from time to time. */
enum dfw_status access_call(const struct dfw_context *context, const struct api_user *user,
			    const char *name, json_t *arguments, json_t **reply);

/* Returns the names of the operations that the user may call. */
struct string_list access_operations(struct arena *arena, const struct api_user *user);

/* Begins a browser's session for a user, and writes its secret to `session`. It ends with the
 * user's token, by login_session_end(), or after SESSION_SECONDS. Returns 0 or fail(). */
int login_session_begin(const char *instance, const struct api_user *user,
			char session[SESSION_TEXT_LEN]);
/* Begins a session for a person whom the OpenID provider has authenticated, and fills *user. At
 * each request, the rights are those that the person's groups still have. Returns 0 or fail();
 * -EACCES: none of the groups has a role. */
int login_session_begin_for_person(const char *instance, const struct oidc_person *person,
				   struct arena *arena, struct api_user *user,
				   char session[SESSION_TEXT_LEN]);
/* Ends a session. An unknown one is no error. Returns 0 or fail(). */
int login_session_end(const char *instance, const char *session);

#endif
