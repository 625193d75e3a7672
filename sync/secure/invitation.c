// SPDX-License-Identifier: GPL-2.0
/* Reads and writes the invitations and certificate requests of joining hosts. */
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>

#include <json.h>

#include "address.h"
#include "invitation.h"
#include "signature.h"

#define BASE64 sodium_base64_VARIANT_ORIGINAL

/* Returns the bytes as a base64 string, or NULL if out of memory. */
static json_t *bytes_json(const void *bytes, size_t nr)
{
	size_t capacity = sodium_base64_encoded_len(nr, BASE64);
	_cleanup_free_ char *text = malloc(capacity);
	json_t *json;

	if (!text)
		return NULL;
	json = json_string(sodium_bin2base64(text, capacity, bytes, nr, BASE64));
	sodium_memzero(text, capacity);
	return json;
}

/* Decodes a base64 member. Returns its length, or -EBADMSG if it is malformed or exceeds
 * `capacity`. */
static ssize_t json_bytes(const json_t *object, const char *key, void *bytes, size_t capacity)
{
	const json_t *json = json_object_get(object, key);
	size_t nr;

	if (!json_is_string(json) ||
	    sodium_base642bin(bytes, capacity, json_string_value(json), json_string_length(json),
			      NULL, &nr, NULL, BASE64))
		return -EBADMSG;
	return (ssize_t)nr;
}

/* Serialises `json` into the malloc'd *text, and releases `json`. */
static int write_text(json_t *json, char **text)
{
	*text = json ? json_dumps(json, JSON_INDENT(2) | JSON_PRESERVE_ORDER) : NULL;
	json_decref(json);
	if (*text)
		return 0;
	return -ENOMEM;
}

/* ---- Requests -------------------------------------------------------------------------------- */

/* A request is signed, so that nobody can have another host's key certified under a new name. */
static size_t signed_part(const char *name, const struct public_key *key,
			  uint8_t bytes[KEY_BYTES + WIRE_TEXT_LEN])
{
	struct writer writer;

	writer_init(&writer, bytes, KEY_BYTES + WIRE_TEXT_LEN);
	put_bytes(&writer, key, KEY_BYTES);
	put_text(&writer, name);
	return writer_used(&writer);
}

int join_request_write(const char *name, const struct secret_key *secret, char **text)
{
	uint8_t bytes[KEY_BYTES + WIRE_TEXT_LEN], signature[SIGNATURE_BYTES];
	struct public_key key = secret_key_public(secret);

	signature_make(SIGNED_REQUEST, bytes, signed_part(name, &key, bytes), secret, signature);
	return write_text(json_pack("{s:{s:s, s:o, s:o}}", "request", "name", name, "key",
				    bytes_json(&key, sizeof(key)), "signature",
				    bytes_json(signature, sizeof(signature))),
			  text);
}

int join_request_read(struct request *request, const char *text, size_t nr)
{
	uint8_t bytes[KEY_BYTES + WIRE_TEXT_LEN], signature[SIGNATURE_BYTES];
	_cleanup_json_ json_t *json = nr <= INVITATION_MAX ? json_loadb(text, nr, 0, NULL) : NULL;
	const json_t *body = json_object_get(json, "request");
	const char *name = json_text(body, "name");

	if (!name || !host_name_valid(name) ||
	    json_bytes(body, "key", &request->key, KEY_BYTES) != KEY_BYTES ||
	    json_bytes(body, "signature", signature, sizeof(signature)) != sizeof(signature))
		return -EBADMSG;
	strcpy(request->name, name);
	if (!signature_right(SIGNED_REQUEST, bytes, signed_part(name, &request->key, bytes),
			     &request->key, signature))
		return -EKEYREJECTED;
	return 0;
}

/* ---- Invitations ----------------------------------------------------------------------------- */

static json_t *seeds_json(const struct invitation *invitation)
{
	json_t *seeds = json_array();

	for (size_t i = 0; i < invitation->nr_seeds; i++)
		json_array_append_new(seeds, json_string(invitation->seeds[i]));
	return seeds;
}

int invitation_write(const struct invitation *invitation, char **text)
{
	const struct certificate *certificate = &invitation->certificate;
	const struct trust_bundle *trust_bundle = &invitation->trust_bundle;
	json_t *json = json_pack(
		"{s:{s:s, s:o, s:o, s:o, s:I}}", "invitation", "name", certificate->name,
		"certificate", bytes_json(certificate->bytes, certificate->nr), "trust_bundle",
		bytes_json(trust_bundle->bytes, trust_bundle->nr), "seeds", seeds_json(invitation),
		"expires", (json_int_t)invitation->expires);

	if (json && invitation->store[0] &&
	    json_object_set_new(json_object_get(json, "invitation"), "store",
				json_string(invitation->store)) < 0) {
		json_decref(json);
		return -ENOMEM;
	}
	if (json && invitation->has_secret &&
	    json_object_set_new(json_object_get(json, "invitation"), "secret",
				bytes_json(invitation->secret.bytes, SECRET_BYTES)) < 0) {
		json_decref(json);
		return -ENOMEM;
	}
	return write_text(json, text);
}

static int read_seeds(struct invitation *invitation, const json_t *seeds)
{
	const json_t *seed;
	size_t i;

	if (!json_is_array(seeds) || json_array_size(seeds) > INVITATION_SEEDS)
		return -EBADMSG;
	json_array_foreach (seeds, i, seed)
		if (!json_is_string(seed) ||
		    address_canonical(json_string_value(seed), invitation->seeds[i]) < 0)
			return -EBADMSG;
	invitation->nr_seeds = json_array_size(seeds);
	return 0;
}

static int read_store(struct invitation *invitation, const json_t *store)
{
	const char *text = json_string_value(store);

	if (!store)
		return 0;
	if (!text || strlen(text) >= sizeof(invitation->store))
		return -EBADMSG;
	strcpy(invitation->store, text);
	return 0;
}

static int read_certificate(struct invitation *invitation, const json_t *body)
{
	uint8_t bytes[CERTIFICATE_MAX];
	ssize_t nr = json_bytes(body, "certificate", bytes, sizeof(bytes));

	if (nr < 0)
		return -EBADMSG;
	return certificate_open(&invitation->certificate, bytes, (size_t)nr);
}

static int read_trust_bundle(struct invitation *invitation, const json_t *body)
{
	_cleanup_free_ uint8_t *bytes = malloc(TRUST_BUNDLE_MAX);
	ssize_t nr;

	if (!bytes)
		return -ENOMEM;
	nr = json_bytes(body, "trust_bundle", bytes, TRUST_BUNDLE_MAX);
	if (nr < 0)
		return -EBADMSG;
	if (packet_open(&(struct reader){}, bytes, (size_t)nr) == -EPROTO)
		return -EPROTO;
	return trust_bundle_open(&invitation->trust_bundle, bytes, (size_t)nr);
}

static int read_secret(struct invitation *invitation, const json_t *body)
{
	struct public_key key;

	invitation->has_secret = json_object_get(body, "secret") != NULL;
	if (!invitation->has_secret)
		return 0;
	if (json_bytes(body, "secret", invitation->secret.bytes, SECRET_BYTES) != SECRET_BYTES ||
	    !secret_key_whole(&invitation->secret))
		return -EBADMSG;
	key = secret_key_public(&invitation->secret);
	if (!public_key_equal(&key, &invitation->certificate.key))
		return -EKEYREJECTED;
	return 0;
}

int invitation_read(struct invitation *invitation, const char *text, size_t nr)
{
	_cleanup_json_ json_t *json = nr <= INVITATION_MAX ? json_loadb(text, nr, 0, NULL) : NULL;
	const json_t *body = json_object_get(json, "invitation");
	int r = read_trust_bundle(invitation, body);

	invitation->expires = json_number(body, "expires");
	if (r == 0)
		r = read_certificate(invitation, body);
	if (r == 0)
		r = read_seeds(invitation, json_object_get(body, "seeds"));
	if (r == 0)
		r = read_store(invitation, json_object_get(body, "store"));
	if (r == 0)
		r = read_secret(invitation, body);
	if (r == 0 && trust_bundle_admits(&invitation->trust_bundle, &invitation->certificate) < 0)
		r = -EKEYREJECTED;
	return r;
}

void invitation_free(struct invitation *invitation)
{
	if (!invitation)
		return;
	secret_key_wipe(&invitation->secret);
	free(invitation);
}
