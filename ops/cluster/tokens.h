/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_TOKENS_H
#define DFW_OPS_TOKENS_H

/* The records of token-add, token-list, token-revoke and token-resume, and of their requests to
 * the daemons.
 *
 * Tokens authenticate the users of the API. */

#include "libdfw/model/tokens.h"
#include "ops/rpc/operation.h"

#define TOKEN_INFO_FIELDS(F)                                                                       \
	F(string, name, OPERATOR, "the user", .column = "NAME", .bold = true)                      \
	F(string, id, OPERATOR, "names the token, also in the audit log; it is no secret",         \
	  .column = "ID")                                                                          \
	F(user_role, role, OPERATOR, "the user's role", .column = "ROLE")                          \
	F(string_list, tiers, OPERATOR, "an editor's tiers", .column = "TIERS")                    \
	F(string_list, networks, OPERATOR, "an editor's networks", .column = "NETWORKS")           \
	F(login_method, login, OPERATOR, "how the user logs in", .column = "LOGIN")                \
	F(string, certificate, OPERATOR, "with that login: its SHA-256 fingerprint",               \
	  .omit_empty = true)                                                                      \
	F(string, group, OPERATOR, "with the login oidc: the provider's group", .column = "GROUP", \
	  .omit_empty = true)                                                                      \
	F(string, expires, OPERATOR, "its end, RFC 3339, UTC", .column = "EXPIRES")                \
	F(token_state, state, OPERATOR,                                                            \
	  "it is void if the host that has added it is revoked, and suspended after a restore",    \
	  .column = "STATE")                                                                       \
	F(string, added_by, OPERATOR, "the user that has added it")
RECORD_DECLARE(token_info, TOKEN_INFO_FIELDS);
OPERATION_DECLARE(token_list, empty, token_info_list);

#define TOKEN_ADD_ARGUMENTS_FIELDS(F)                                                         \
	F(string, name, OPERATOR, "the user", .required = true)                               \
	F(user_role, role, OPERATOR, "the user's role", .required = true)                     \
	F(string_list, tiers, OPERATOR, "an editor's tiers")                                  \
	F(string_list, networks, OPERATOR, "an editor's networks, or address spaces")         \
	F(optional_i64, for_s, OPERATOR, "seconds until it expires (90 days; a group: 3650)") \
	F(optional_string, certificate, OPERATOR,                                             \
	  "log in by the client certificate of this SHA-256 fingerprint")                     \
	F(optional_string, group, OPERATOR,                                                   \
	  "admit the members of this group of the OpenID provider")                           \
	F(boolean, sso, OPERATOR, "log in by a proxy that names the user")
RECORD_DECLARE(token_add_arguments, TOKEN_ADD_ARGUMENTS_FIELDS);

#define NEW_TOKEN_FIELDS(F)                                                                \
	F(string, token, OPERATOR, "with that login: the secret; it is never shown again", \
	  .omit_empty = true)                                                              \
	F(token_info, info, OPERATOR, "", .embedded = true)                                \
	F(string_list, notes, OPERATOR, "probable mistakes; dfwctl prints them on stderr")
RECORD_DECLARE(new_token, NEW_TOKEN_FIELDS);
OPERATION_DECLARE(token_add, token_add_arguments, new_token);

#define TOKEN_REVOKE_ARGUMENTS_FIELDS(F)                                              \
	F(string, name, OPERATOR, "a token's id; or a user, for all of their tokens", \
	  .required = true)
RECORD_DECLARE(token_revoke_arguments, TOKEN_REVOKE_ARGUMENTS_FIELDS);

#define REVOKED_TOKENS_FIELDS(F) F(string_list, revoked, OPERATOR, "the ids of the tokens")
RECORD_DECLARE(revoked_tokens, REVOKED_TOKENS_FIELDS);
OPERATION_DECLARE(token_revoke, token_revoke_arguments, revoked_tokens);

#define RESUMED_TOKENS_FIELDS(F) F(string_list, resumed, OPERATOR, "the ids of the tokens")
RECORD_DECLARE(resumed_tokens, RESUMED_TOKENS_FIELDS);
OPERATION_DECLARE(token_resume, token_revoke_arguments, resumed_tokens);

/* ---- Requests to the daemons ----------------------------------------------------------------- */

#define TOKEN_STORE_ARGUMENTS_FIELDS(F)                             \
	F(string, id, OPERATOR, "the token's id", .required = true) \
	F(string, name, OPERATOR, "its user, for the audit log")    \
	F(stored_token, token, OPERATOR, "the token", .required = true)
RECORD_DECLARE(token_store_arguments, TOKEN_STORE_ARGUMENTS_FIELDS);
OPERATION_DECLARE(token_store, token_store_arguments, empty);

#define TOKEN_DROP_ARGUMENTS_FIELDS(F)                              \
	F(string, id, OPERATOR, "the token's id", .required = true) \
	F(string, name, OPERATOR, "its user, for the audit log")
RECORD_DECLARE(token_drop_arguments, TOKEN_DROP_ARGUMENTS_FIELDS);
OPERATION_DECLARE(token_drop, token_drop_arguments, empty);

#define TOKEN_QUERY_FIELDS(F) F(optional_string, id, OPERATOR, "only this token")
RECORD_DECLARE(token_query, TOKEN_QUERY_FIELDS);

#define LOGGED_TOKENS_FIELDS(F)                                                           \
	F(optional_string_list, ids, OPERATOR,                                            \
	  "the tokens in the cluster log; null: there is no log")                         \
	F(string_list, void_ids, OPERATOR, "those of them that a revoked host has added") \
	F(boolean, plain_host, OPERATOR, "the host may not change the cluster")           \
	F(boolean, uninformed, OPERATOR, "since its start, it may not have heard of revocations")
RECORD_DECLARE(logged_tokens, LOGGED_TOKENS_FIELDS);
/* Asks the cluster log which tokens are valid, so that a revocation takes effect even without
 * dfwd. */
OPERATION_DECLARE(token_check, token_query, logged_tokens);

struct host_tokens {
	struct stored_token_map tokens;
	struct stored_token_map suspended; /* only if all tokens were read */
	bool is_operator; /* this host has the operator role, and may change the cluster */
	bool informed;	  /* this host has had time since its start to learn of revoked tokens */
	bool incomplete;  /* the cluster log has tokens that dfwd has not saved yet */
};

/* Reads this host's tokens. With an `id`, the others may be left out. Returns 0, or as dfw_run()
 * with an empty *known. */
int tokens_read(const char *instance, const char *id, struct arena *arena,
		struct host_tokens *known);

#endif
