// SPDX-License-Identifier: GPL-2.0
/* Encodes requests for etcd's JSON gateway, and decodes its untrusted answers. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <string.h>

#include "common/base/arena.h"
#include "common/base/json.h"
#include "sync/etcd/message.h"

#define BASE64	   sodium_base64_VARIANT_ORIGINAL
#define NUMBER_LEN 24
#define VALUE_LEN  24

/* ---- Requests -------------------------------------------------------------------------------- */

static json_t *base64(const char *bytes)
{
	char text[sodium_base64_ENCODED_LEN(ETCD_KEY_MAX, BASE64)];

	sodium_bin2base64(text, sizeof(text), (const uint8_t *)bytes, strlen(bytes), BASE64);
	return json_string(text);
}

static json_t *decimal(uint64_t value)
{
	return json_sprintf("%" PRIu64, value);
}

/* Takes the reference of `request`. */
static char *body_of(json_t *request)
{
	_cleanup_json_ json_t *own = request;

	return must_have(json_dumps(own, JSON_COMPACT));
}

char *etcd_authenticate_request(const char *user, const char *password)
{
	return body_of(json_pack("{s:s, s:s}", "name", user, "password", password));
}

char *etcd_range_request(const char *name)
{
	return body_of(json_pack("{s:o}", "key", base64(name)));
}

char *etcd_grant_request(unsigned int seconds)
{
	return body_of(json_pack("{s:o}", "TTL", decimal(seconds)));
}

char *etcd_keepalive_request(uint64_t lease)
{
	return body_of(json_pack("{s:o}", "ID", decimal(lease)));
}

char *etcd_swap_request(const char *name, const struct etcd_key *key)
{
	char value[VALUE_LEN];
	json_t *unchanged, *put;

	snprintf(value, sizeof(value), "%u %u", key->host, key->term);
	unchanged = json_pack("{s:o, s:s, s:s, s:o}", "key", base64(name), "target", "MOD",
			      "result", "EQUAL", "mod_revision", decimal(key->revision));
	put = json_pack("{s:o, s:o, s:o}", "key", base64(name), "value", base64(value), "lease",
			decimal(key->lease));
	return body_of(json_pack("{s:[o], s:[{s:o}]}", "compare", unchanged, "success",
				 "request_put", put));
}

/* ---- Answers --------------------------------------------------------------------------------- */

static json_t *parse_body(const char *body, size_t nr)
{
	json_t *root = json_loadb(body, nr, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, NULL);

	if (json_is_object(root))
		return root;
	json_decref(root);
	return NULL;
}

/* Reads a number, given as an integer or as decimal text. A missing one is 0. */
static int get_number(const json_t *object, const char *name, uint64_t *value)
{
	const json_t *member = json_object_get(object, name);
	const char *text = json_string_value(member);
	size_t nr = json_string_length(member);

	*value = 0;
	if (!member)
		return 0;
	if (json_is_integer(member) && json_integer_value(member) >= 0) {
		*value = (uint64_t)json_integer_value(member);
		return 0;
	}
	if (!text || !nr || nr >= NUMBER_LEN || strspn(text, "0123456789") != nr)
		return -EBADMSG;
	errno = 0;
	*value = strtoull(text, NULL, 10);
	if (errno)
		return -EBADMSG;
	return 0;
}

/* Decodes the host and term from the leader key's value. A malformed value does not make the whole
 * answer invalid, since any client of etcd may have written it. */
static void get_holder(const char *encoded, struct etcd_key *key)
{
	char value[VALUE_LEN] = {}, *end;
	unsigned long long host, term;

	if (sodium_base642bin((uint8_t *)value, sizeof(value) - 1, encoded, strlen(encoded), NULL,
			      NULL, NULL, BASE64) != 0)
		return;
	host = strtoull(value, &end, 10);
	term = strtoull(end, &end, 10);
	if (*end || !host || host > UINT32_MAX || !term || term > UINT32_MAX)
		return;
	key->host = (uint32_t)host;
	key->term = (uint32_t)term;
}

static int get_key(const json_t *pairs, struct etcd_key *key)
{
	const json_t *pair = json_array_get(pairs, 0);

	if (!pairs)
		return 0;
	if (get_number(pair, "mod_revision", &key->revision) < 0 || !key->revision)
		return -EBADMSG;
	/* Another client may have chosen a negative id. The key then counts as having no lease. */
	if (get_number(pair, "lease", &key->lease) < 0)
		key->lease = 0;
	get_holder(json_text_or(pair, "value", ""), key);
	return 0;
}

static int get_token(const json_t *root, char token[ETCD_TOKEN_LEN])
{
	const char *text = json_text_or(root, "token", "");

	/* Accept only visible characters, since the token will be sent in an HTTP header. */
	for (const char *at = text; *at; at++)
		if (!isgraph((unsigned char)*at))
			return -EBADMSG;
	if (snprintf(token, ETCD_TOKEN_LEN, "%s", text) >= ETCD_TOKEN_LEN)
		return -EBADMSG;
	return 0;
}

int etcd_answer_parse(const char *body, size_t nr, struct etcd_answer *answer)
{
	_cleanup_json_ json_t *root = parse_body(body, nr);
	/* A keepalive is a stream in gRPC, and the gateway wraps each message of a stream. */
	const json_t *message = json_object_get(root, "result");
	uint64_t cluster;

	if (!message)
		message = root;
	*answer = (struct etcd_answer){};
	if (get_number(json_object_get(message, "header"), "cluster_id", &cluster) < 0 || !cluster)
		return -EBADMSG;
	if (get_number(message, "ID", &answer->lease) < 0 ||
	    get_number(message, "TTL", &answer->lease_seconds) < 0)
		return -EBADMSG;
	if (get_token(message, answer->token) < 0)
		return -EBADMSG;
	answer->succeeded = json_is_true(json_object_get(message, "succeeded"));
	return get_key(json_object_get(message, "kvs"), &answer->key);
}

/* ---- Errors ---------------------------------------------------------------------------------- */

static void set_error_text(struct etcd_error *error, const char *text, size_t nr)
{
	nr = MIN(nr, sizeof(error->text) - 1);
	for (size_t i = 0; i < nr; i++)
		error->text[i] = isprint((unsigned char)text[i]) ? text[i] : ' ';
	error->text[nr] = '\0';
}

/* An error is {"message": text, "code": n}; etcd 3.4 has the text in "error" too. In a stream it is
 * {"error": {"message": text, "code": n}}, where 3.4 says "grpc_code". */
int etcd_error_parse(const char *body, size_t nr, struct etcd_error *error)
{
	_cleanup_json_ json_t *root = parse_body(body, nr);
	const json_t *member = json_object_get(root, "error");
	const json_t *status = json_is_object(member) ? member : root;
	const char *text = json_text_or(status, "message", json_string_value(member));
	const char *code_name = "code";
	uint64_t code;

	if (json_object_get(status, "grpc_code"))
		code_name = "grpc_code";
	if (!text || get_number(status, code_name, &code) < 0) {
		set_error_text(error, body, nr);
		return -EBADMSG;
	}
	error->code = (unsigned int)MIN(code, 255);
	set_error_text(error, text, strlen(text));
	return 0;
}
