/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_GATE_H
#define SYNC_SECURE_GATE_H

#include "sync/secure/identity.h"
#include "sync/secure/session.h"

/*
 * The gate keeps strangers away from TLS, as OpenVPN's tls-crypt does. It is a defence against
 * floods: no session and no key depends on it.
 *
 * All messages outside a session are sealed under a key derived from the cluster's id. An outsider
 * therefore costs one MAC, and sees no names.
 *
 * A revoked host still knows that id, and nanomsg does not tell where a message came from: to
 * answer, a host must dial the address that the message names. So a ClientHello travels in an
 * offer, which its sender signs. Signatures are costly, and are checked at a limited rate. Between
 * hosts that know each other's certificates an offer also has a MAC, by which it bypasses the
 * forged ones.
 */

#define GATE_HEADROOM 28 /* header and nonce */
#define GATE_BYTES    (GATE_HEADROOM + SESSION_MAC)

struct gate {
	/* in plain text on every message: tells clusters on one wire apart */
	uint16_t tag;
	uint8_t key[32];
};

void gate_init(struct gate *gate, const struct uuid *cluster);
/* Encrypts a message in place. `packet` has GATE_HEADROOM bytes of headroom, `nr` bytes of payload,
 * and space for SESSION_MAC. Returns the packet's length. */
size_t gate_seal(const struct gate *gate, enum secure_type type, uint8_t *packet, size_t nr);
/* Decrypts a message of any TRANSPORT_VERSION in place, and sets *plain. -EMSGSIZE: too short.
 * -EXDEV: another cluster. -EBADMSG: forged. */
int gate_open(const struct gate *gate, uint8_t *packet, size_t nr, struct reader *plain);

/* A key that only two hosts can compute, by X25519 from their certified keys. */
struct pair_key {
	struct public_key own, peer;
	uint8_t bytes[32];
};

/* Returns `key`, computed anew if either host's key has changed. NULL: the peer's is invalid. */
const struct pair_key *pair_key_update(struct pair_key *key, const struct identity *own,
				       const struct public_key *peer);

struct offer {
	uint32_t target; /* 0: any host at that address */
	uint64_t stamp;	 /* anti-replay: the sender's incarnation, then a counter */
	uint64_t trust_bundle;
	char address[WIRE_TEXT_LEN];
	struct slice client_hello;
	const struct pair_key *mac_key; /* only for offer_write(); NULL: no MAC */

	/* offer_read() sets these too. The slices point into the message. */
	uint32_t host;
	struct slice certificate;
	struct slice signed_part;
};

/* Writes an offer of the host `sender` into an empty writer. */
void offer_write(const struct offer *offer, const struct identity *sender, struct writer *writer);
/* Parses an offer, but not its certificate. Returns 0 or -EBADMSG. */
int offer_read(struct offer *offer, struct reader *plain);
/* Whether the offer has a MAC under this key, which may be NULL. */
bool offer_has_mac(const struct offer *offer, const struct pair_key *key);
/* Verifies the signatures of the offer's parsed certificate (-EKEYREJECTED) and of the offer
 * (-EBADE). */
int offer_verify(const struct offer *offer, const struct certificate *certificate);

#endif
