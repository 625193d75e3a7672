// SPDX-License-Identifier: GPL-2.0
/* Makes and hashes the secrets of API tokens, and decides whether a token is valid. */
#include <time.h>

#include <sodium.h>

#include "common/base/log.h"
#include "policy/followed.h"
#include "policy/language/model.h"
#include "libdfw/model/tokens.h"

ENUM_DEFINE(user_role, [USER_PROXY] = "proxy", [USER_VIEWER] = "viewer", [USER_EDITOR] = "editor",
	    [USER_OPERATOR] = "operator");
ENUM_DEFINE(login_method, [LOGIN_BY_TOKEN] = "token", [LOGIN_BY_CERTIFICATE] = "certificate",
	    [LOGIN_BY_SSO] = "sso", [LOGIN_BY_OIDC] = "oidc");
ENUM_DEFINE(token_state, [TOKEN_VALID] = "valid", [TOKEN_EXPIRED] = "expired",
	    [TOKEN_VOID] = "void", [TOKEN_SUSPENDED] = "suspended");
RECORD_DEFINE(stored_token, STORED_TOKEN_FIELDS);
MAP_DEFINE(stored_token);
RECORD_DEFINE(token_update, TOKEN_UPDATE_FIELDS);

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

bool editor_has_network(const struct string_list *networks, const char *network)
{
	list_for_each (given, networks)
		if (network_is_selected(network, *given))
			return true;
	return false;
}

bool editor_has_tier(const struct string_list *tiers, const struct string_list *networks,
		     const struct tier *tier)
{
	bool names_network = false;

	if (file_is_followed(tier->place.file))
		return false;
	if (string_list_has(tiers, tier->name))
		return true;
	list_for_each (operand, &tier->applied_to) {
		if (operand->negated)
			continue;
		if (operand->kind != OPERAND_NETWORK ||
		    !editor_has_network(networks, operand->pattern))
			return false;
		names_network = true;
	}
	return names_network;
}
