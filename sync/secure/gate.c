// SPDX-License-Identifier: GPL-2.0
/* Seals the messages outside a session, and signs offers, to keep strangers away from TLS. */
#include <errno.h>
#include <sodium.h>

#include "sync/secure/gate.h"
#include "sync/secure/signature.h"

#define NONCE_BYTES crypto_aead_xchacha20poly1305_ietf_NPUBBYTES
#define GATE_HEAD   4 /* type, version, cluster tag */

static_assert(GATE_HEADROOM == GATE_HEAD + NONCE_BYTES, "the gate's overhead");

static void hash_cluster(const char *about, const struct uuid *cluster, uint8_t *hash, size_t nr)
{
	crypto_generichash_state state;

	crypto_generichash_init(&state, NULL, 0, nr);
	crypto_generichash_update(&state, (const uint8_t *)about, strlen(about) + 1);
	crypto_generichash_update(&state, cluster->bytes, sizeof(cluster->bytes));
	crypto_generichash_final(&state, hash, nr);
}

void gate_init(struct gate *gate, const struct uuid *cluster)
{
	uint8_t tag[16];

	hash_cluster("dfw gate 1", cluster, gate->key, sizeof(gate->key));
	hash_cluster("dfw tag 1", cluster, tag, sizeof(tag));
	memcpy(&gate->tag, tag, sizeof(gate->tag));
}

size_t gate_seal(const struct gate *gate, enum secure_type type, uint8_t *packet, size_t nr)
{
	uint8_t *nonce = packet + GATE_HEAD, *plain = nonce + NONCE_BYTES;
	struct writer head;

	writer_init(&head, packet, GATE_HEAD);
	put_u8(&head, (uint8_t)type);
	put_u8(&head, TRANSPORT_VERSION);
	put_u16(&head, gate->tag);
	randombytes_buf(nonce, NONCE_BYTES);
	crypto_aead_xchacha20poly1305_ietf_encrypt(plain, NULL, plain, nr, packet, GATE_HEAD, NULL,
						   nonce, gate->key);
	return nr + GATE_BYTES;
}

int gate_open(const struct gate *gate, uint8_t *packet, size_t nr, struct reader *plain)
{
	uint8_t *nonce = packet + GATE_HEAD, *sealed = nonce + NONCE_BYTES;
	unsigned long long opened;

	if (nr < GATE_BYTES)
		return -EMSGSIZE;
	if (memcmp(nonce - sizeof(gate->tag), &gate->tag, sizeof(gate->tag)) != 0)
		return -EXDEV;
	if (crypto_aead_xchacha20poly1305_ietf_decrypt(sealed, &opened, NULL, sealed,
						       nr - GATE_HEAD - NONCE_BYTES, packet,
						       GATE_HEAD, nonce, gate->key))
		return -EBADMSG;
	reader_init(plain, sealed, (size_t)opened);
	return 0;
}

const struct pair_key *pair_key_update(struct pair_key *key, const struct identity *own,
				       const struct public_key *peer)
{
	uint8_t ours[crypto_box_SECRETKEYBYTES], theirs[crypto_box_PUBLICKEYBYTES];
	bool valid;

	if (public_key_equal(&key->own, &own->certificate.key) &&
	    public_key_equal(&key->peer, peer))
		return key;
	valid = crypto_sign_ed25519_sk_to_curve25519(ours, own->secret.bytes) == 0 &&
		crypto_sign_ed25519_pk_to_curve25519(theirs, peer->bytes) == 0 &&
		crypto_box_beforenm(key->bytes, theirs, ours) == 0;
	sodium_memzero(ours, sizeof(ours));
	if (!valid)
		return NULL;
	key->own = own->certificate.key;
	key->peer = *peer;
	return key;
}

void offer_write(const struct offer *offer, const struct identity *sender, struct writer *writer)
{
	uint8_t signature[SIGNATURE_BYTES], mac[crypto_auth_BYTES];

	put_u32(writer, sender->certificate.host);
	put_u32(writer, offer->target);
	put_u64(writer, offer->stamp);
	put_u64(writer, offer->trust_bundle);
	put_text(writer, offer->address);
	put_slice(writer, certificate_slice(&sender->certificate));
	put_slice(writer, offer->client_hello);
	if (offer->mac_key) {
		crypto_auth(mac, writer->begin, writer_used(writer), offer->mac_key->bytes);
		put_bytes(writer, mac, sizeof(mac));
	}
	signature_make(SIGNED_OFFER, writer->begin, writer_used(writer), &sender->secret,
		       signature);
	put_bytes(writer, signature, sizeof(signature));
}

int offer_read(struct offer *offer, struct reader *plain)
{
	const uint8_t *begin = plain->at;

	get_u32(plain, &offer->host);
	get_u32(plain, &offer->target);
	get_u64(plain, &offer->stamp);
	get_u64(plain, &offer->trust_bundle);
	get_text(plain, offer->address);
	get_slice(plain, &offer->certificate);
	get_slice(plain, &offer->client_hello);
	if (reader_left(plain) < SIGNATURE_BYTES || !offer->client_hello.nr)
		return -EBADMSG;
	offer->signed_part =
		(struct slice){begin, (uint16_t)(plain->end - SIGNATURE_BYTES - begin)};
	return 0;
}

bool offer_has_mac(const struct offer *offer, const struct pair_key *key)
{
	const struct slice part = offer->signed_part;
	const size_t covered =
		(size_t)(offer->client_hello.bytes - part.bytes) + offer->client_hello.nr;

	return key && part.nr >= covered + crypto_auth_BYTES &&
	       crypto_auth_verify(part.bytes + covered, part.bytes, covered, key->bytes) == 0;
}

int offer_verify(const struct offer *offer, const struct certificate *certificate)
{
	const struct slice part = offer->signed_part;

	if (!certificate_is_signed(certificate))
		return -EKEYREJECTED;
	if (!signature_right(SIGNED_OFFER, part.bytes, part.nr, &certificate->key,
			     part.bytes + part.nr))
		return -EBADE;
	return 0;
}
