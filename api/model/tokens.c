// SPDX-License-Identifier: GPL-2.0
#include <time.h>

#include <sodium.h>

#include "file.h"
#include "json.h"
#include "log.h"
#include "state_file.h"
#include "tokens.h"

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

bool token_expired(const json_t *record)
{
	return json_number(record, "expires") <= time(NULL);
}

bool token_has(const json_t *record, const char *key, const char *text)
{
	return strcmp(json_text_or(record, key, ""), text) == 0;
}

int tokens_file_read(const char *path, json_t **records)
{
	int r = state_file_read(path, records);

	if (r == -ENOENT)
		*records = json_object();
	else if (r < 0)
		return fail(r == -EACCES ? -EPERM : -EIO, "cannot read %s: %s", path,
			    r == -EBADMSG ? "it is damaged" : strerror(-r));
	return json_is_object(*records) ? 0 : fail(-EIO, "cannot read %s: it is damaged", path);
}

int tokens_file_change(const char *path, const char *id, json_t *record)
{
	_cleanup_json_ json_t *records = NULL;
	_cleanup_free_ char *text = NULL;
	int r = tokens_file_read(path, &records);
	const char *other;
	json_t *old;
	size_t bytes;
	void *next;

	if (r < 0)
		return r;
	json_object_foreach_safe (records, next, other, old)
		if (strcmp(other, id) == 0 || (record && token_expired(old)))
			json_object_del(records, other);
	if (record && json_object_size(records) >= TOKENS_MOST)
		return fail(-EINVAL, TOKENS_FULL_TEXT);
	if (!record || json_object_set(records, id, record) == 0)
		text = json_compact(records, &bytes);
	r = text ? file_replace(path, text, bytes) : -ENOMEM;
	return r < 0 ? fail_errno(r, "cannot write %s", path) : 0;
}
