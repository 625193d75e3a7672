/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_TOKENS_H
#define DFW_TOKENS_H

/*
 * A token gives a user a role for some time. Its record is {"name", "role", "tiers", "networks",
 * "login", "hash", "expires", "added_by"}, under a random id that is never used again. "hash" is
 * the SHA-256 of the secret or of the client certificate. "expires" counts seconds from 1970.
 * A cluster keeps the records in its history, and a lone host in TOKENS_FILE.
 */

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#define TOKENS_FILE	 "tokens.json" /* in the state directory: {id: record} */
#define TOKENS_MOST	 1024
#define TOKENS_FULL_TEXT "there are 1024 tokens already: revoke some"
#define TOKEN_KIND	 "token" /* in the history */
#define TOKEN_PREFIX	 "dfw_"	 /* a token is "dfw_ID_SECRET" */
#define TOKEN_ID_LEN	 16	 /* hexadecimal digits */
#define TOKEN_HASH_LEN	 64	 /* likewise; a secret has as many */

/* Writes the SHA-256 of the bytes to `text` in hexadecimal, and returns it. */
const char *token_hash(const void *data, size_t bytes, char text[TOKEN_HASH_LEN + 1]);
/* Writes `digits` random hexadecimal digits and a NUL. `digits` is even, and at most
 * TOKEN_HASH_LEN. Returns 0 or fail(). */
int token_random(char *text, size_t digits);
/* Whether the record's time is over. */
bool token_expired(const json_t *record);
/* Whether the record's member `key` is this text. */
bool token_has(const json_t *record, const char *key, const char *text);

/* Sets *records to those of the file, which may be missing. Returns 0 or fail(). */
int tokens_file_read(const char *path, json_t **records);
/* Stores a record in the file, and drops the expired ones. If `record` is NULL, only removes that
 * of the id. Returns 0 or fail(). */
int tokens_file_change(const char *path, const char *id, json_t *record);

#endif
