/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TOKENS_H
#define DFW_TOKENS_H

/*
 * A token gives a user of the API a role for some time. It is stored under a random id that is
 * never used again. Each host keeps all tokens in state.db.
 */

#include "common/encoding/record.h"

#define TOKENS_MAX	 1024
#define TOKENS_FULL_TEXT "there are 1024 tokens already: revoke some"
#define TOKENS_SUSPENDED_TEXT                                                                   \
	"tokens are suspended, since they may have been revoked after the backup: see `dfwctl " \
	"token list`, and `token resume`"
/* so long before the end of a token, `status` warns */
constexpr int64_t TOKEN_WARNING_S = 14 * 86400;

#define TOKEN_KIND     "token" /* the kind of a token's entries in the cluster log */
#define TOKEN_PREFIX   "dfw_"  /* a token is "dfw_ID_SECRET" */
#define TOKEN_ID_LEN   16      /* hexadecimal digits */
#define TOKEN_HASH_LEN 64      /* hexadecimal digits of a hash, and of a secret */

enum user_role {
	/* a reverse proxy that authenticates users; has no rights, so 0 is a safe default */
	USER_PROXY,
	USER_VIEWER,
	USER_EDITOR,
	USER_OPERATOR,
};
ENUM_DECLARE(user_role);

enum login_method { LOGIN_BY_TOKEN, LOGIN_BY_CERTIFICATE, LOGIN_BY_SSO, LOGIN_BY_OIDC };
ENUM_DECLARE(login_method);

#define STORED_TOKEN_FIELDS(F)                                                               \
	F(string, name, OPERATOR, "the user", .required = true)                              \
	F(user_role, role, OPERATOR, "the user's role", .required = true)                    \
	F(string_list, tiers, OPERATOR, "an editor's tiers")                                 \
	F(string_list, networks, OPERATOR, "an editor's networks")                           \
	F(login_method, login, OPERATOR, "how the user logs in", .required = true)           \
	F(string, hash, OPERATOR, "the SHA-256 of the secret or of the client certificate")  \
	F(string, group, OPERATOR, "the group at the OpenID provider", .omit_empty = true)   \
	F(i64, expires, OPERATOR, "its end, in seconds since 1970")                          \
	F(boolean, is_brief, OPERATOR, "it was made for so short a time that nothing warns", \
	  .key = "brief", .omit_empty = true)                                                \
	F(string, added_by, OPERATOR, "the user that has added it")                          \
	F(boolean, of_cluster, OPERATOR, "it is valid only while the cluster log has it",    \
	  .omit_empty = true)                                                                \
	F(boolean, is_void, OPERATOR, "the host that has added it is revoked; never stored", \
	  .key = "void", .omit_empty = true)
RECORD_DECLARE(stored_token, STORED_TOKEN_FIELDS);
MAP_DECLARE(stored_token);

#define TOKEN_UPDATE_FIELDS(F)                                          \
	F(stored_token_map, added, OPERATOR, "new tokens, by id")       \
	F(string_list, revoked, OPERATOR, "the ids of tokens that end") \
	F(boolean, replaces, OPERATOR, "all tokens but the added ones end")
RECORD_DECLARE(token_update, TOKEN_UPDATE_FIELDS);

enum token_state { TOKEN_VALID, TOKEN_EXPIRED, TOKEN_VOID, TOKEN_SUSPENDED };
ENUM_DECLARE(token_state);

/* Writes the SHA-256 of the bytes to `text` in hexadecimal, and returns it. */
const char *token_hash(const void *data, size_t bytes, char text[TOKEN_HASH_LEN + 1]);
/* Writes `digits` random hexadecimal digits and a NUL. `digits` is even, and at most
 * TOKEN_HASH_LEN. Returns 0 or fail(). */
int token_random(char *text, size_t digits);
/* Whether the token's time is over, by this host's clock. */
bool token_expired(const struct stored_token *token);
/* Returns the token's state now. Void (its issuing host is revoked) takes precedence over
 * expired. */
enum token_state token_state(const struct stored_token *token);
/* Returns the token with this id, or NULL. `id` may be NULL. */
const struct stored_token *token_find(const struct stored_token_map *tokens, const char *id);

struct tier;
/* Whether the network is one of an editor's, or lies in one of the editor's address spaces. */
bool editor_has_network(const struct string_list *networks, const char *network);
/* Whether an editor's `tiers` name the tier, or it is confined to the editor's `networks`. */
bool editor_has_tier(const struct string_list *tiers, const struct string_list *networks,
		     const struct tier *tier);

#endif
