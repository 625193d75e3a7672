// SPDX-License-Identifier: GPL-2.0
/* Makes and hashes the secrets of API tokens, and keeps a lone host's tokens in a file. */
#include <time.h>

#include <sodium.h>

#include "file.h"
#include "json.h"
#include "log.h"
#include "state_file.h"
#include "tokens.h"

ENUM_DEFINE(user_role, [USER_PROXY] = "proxy", [USER_VIEWER] = "viewer", [USER_EDITOR] = "editor",
	    [USER_OPERATOR] = "operator");
ENUM_DEFINE(login_method, [LOGIN_BY_TOKEN] = "token", [LOGIN_BY_CERTIFICATE] = "certificate",
	    [LOGIN_BY_SSO] = "sso");
ENUM_DEFINE(
	token_state, [TOKEN_VALID] = "valid", [TOKEN_EXPIRED] = "expired", [TOKEN_VOID] = "void");
RECORD_DEFINE(stored_token, STORED_TOKEN_FIELDS);
MAP_DEFINE(stored_token);

const char *token_hash(const void *data, size_t bytes, char text[TOKEN_HASH_LEN + 1])
{
	uint8_t hash[crypto_hash_sha256_BYTES];

	crypto_hash_sha256(hash, data, bytes);
	return sodium_bin2hex(text, TOKEN_HASH_LEN + 1, hash, sizeof(hash));
}

int token_random(char *text, size_t digits)
{
	uint8_t bytes[TOKEN_HASH_LEN / 2];

	if (sodium_init() < 0)
		return fail(-EIO, "libsodium does not work on this machine");
	randombytes_buf(bytes, sizeof(bytes));
	sodium_bin2hex(text, digits + 1, bytes, digits / 2);
	return 0;
}

bool token_expired(const struct stored_token *token)
{
	return token->expires <= time(NULL);
}

enum token_state token_state(const struct stored_token *token)
{
	if (token->is_void)
		return TOKEN_VOID;
	if (token_expired(token))
		return TOKEN_EXPIRED;
	return TOKEN_VALID;
}

const struct stored_token *token_find(const struct stored_token_map *tokens, const char *id)
{
	list_for_each (entry, tokens)
		if (id && streq(entry->key, id))
			return &entry->value;
	return NULL;
}

int tokens_file_read(const char *path, struct arena *arena, struct stored_token_map *tokens)
{
	_cleanup_json_ json_t *json = NULL;
	int r = state_file_read(path, &json);

	*tokens = (struct stored_token_map){};
	if (r == -ENOENT)
		return 0;
	if (r < 0 && r != -EBADMSG)
		return fail(r == -EACCES ? -EPERM : -EIO, "cannot read %s: %s", path, strerror(-r));
	if (r < 0 || record_decode(stored_token_map, json, arena, tokens) < 0)
		return fail(-EIO, "cannot read %s: it is damaged", path);
	return 0;
}

int tokens_file_change(const char *path, const char *id, const struct stored_token *token)
{
	_cleanup_arena_ struct arena arena = {};
	struct stored_token_map old, kept = {};
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	int r = tokens_file_read(path, &arena, &old);
	size_t bytes;

	if (r < 0)
		return r;
	list_for_each (entry, &old) {
		if (streq(entry->key, id) || (token && token_expired(&entry->value)))
			continue;
		*list_push(&arena, &kept) = *entry;
	}
	if (token && kept.nr >= TOKENS_MAX)
		return fail(-EINVAL, TOKENS_FULL_TEXT);
	if (token)
		*list_push(&arena, &kept) = (struct stored_token_entry){id, *token};
	json = record_encode(stored_token_map, &kept);
	text = must_have(json_compact(json, &bytes));
	r = file_replace(path, text, bytes);
	if (r < 0)
		return fail_errno(r, "cannot write %s", path);
	return 0;
}
