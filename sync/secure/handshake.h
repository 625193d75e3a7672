/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_HANDSHAKE_H
#define SYNC_SECURE_HANDSHAKE_H

#include "sync/secure/identity.h"
#include "sync/secure/session.h"

/*
 * How two hosts make a session: a signed X25519 exchange in one round trip.
 *
 *	A -> B  HANDSHAKE {index, ephemeral key of A, target host, stamp, trust bundle version,
 *		address, certificate of A, signature of A over all of it}
 *	B -> A  trust bundle, only if A's is older: A may not know the CA key that certified B
 *	B -> A  ANSWER {index of A, ephemeral key of B, sealed with a key derived from both
 *		ephemeral keys: {index, starts, trust bundle version, address, certificate of B,
 *		signature of B over both messages}}
 *
 * A's first message in the session shows B that HANDSHAKE was no replay. B reveals its identity
 * only to a proven member. All these messages are inside the gate: a seal under a key derived from
 * the cluster's id, which only members know. The gate proves nothing. But an outsider costs only
 * one MAC, sees no names, and never causes a signature check.
 *
 * The functions are pure. Those that return int return 0 or a negative errno.
 */

#define HANDSHAKE_MAX 700
#define GATE_BYTES    44 /* overhead of the outer encryption: header, nonce, MAC */

struct gate {
	struct uuid cluster;
	/* in plain text on every message: tells clusters on one wire apart */
	uint16_t tag;
	uint8_t key[32];
};

/* Where random bytes come from. */
struct randomness {
	void *data;
	void (*fill)(void *data, void *bytes, size_t nr);
};

void gate_init(struct gate *gate, const struct uuid *cluster);
/* Encrypts a handshake message in place with the cluster-wide key. `packet` has GATE_BYTES -
 * SESSION_MAC bytes of headroom, `nr` bytes of payload, and space for SESSION_MAC. Returns the
 * packet's length. */
size_t gate_seal(const struct gate *gate, enum secure_type type, const struct randomness *random,
		 uint8_t *packet, size_t nr);
/* Decrypts in place and sets *plain. -EMSGSIZE: too short. -EPROTO: another version. -EXDEV:
 * another cluster. -EBADMSG: forged. */
int gate_open(const struct gate *gate, uint8_t *packet, size_t nr, struct reader *plain);

/* The initiator's state, until the answer comes. */
struct handshake {
	uint32_t index;
	uint8_t secret[32];
	uint8_t hash[64]; /* the hash of HANDSHAKE */
};

/* The data that a host sends about itself. */
struct handshake_self {
	const struct identity *identity;
	uint32_t incarnation;
	const char *address;
};

/* A parsed HANDSHAKE. */
struct handshake_offer {
	uint32_t index;
	uint32_t target; /* 0: any host at that address */
	uint64_t stamp;	 /* anti-replay: the host's incarnation, then a handshake counter */
	uint64_t trust_bundle;
	uint8_t ephemeral[32];
	uint8_t hash[64];
	uint8_t signature[SIGNATURE_BYTES];
	char address[WIRE_TEXT_LEN];
	struct certificate certificate; /* read, not verified */
};

/* A parsed ANSWER. */
struct handshake_answer {
	uint32_t incarnation;
	uint64_t trust_bundle;
	char address[WIRE_TEXT_LEN];
	struct certificate certificate; /* verified, and the answer is signed with its key */
};

/* Writes HANDSHAKE; the index is given in `handshake`. Returns its length. */
size_t handshake_begin(struct handshake *handshake, const struct gate *gate,
		       const struct randomness *random, const struct handshake_self *self,
		       uint32_t target, uint64_t stamp, uint8_t packet[HANDSHAKE_MAX]);

/* Parses HANDSHAKE cheaply, without checking a signature. Error: -EBADMSG. */
int handshake_read(struct handshake_offer *offer, const struct gate *gate, struct reader *plain);
/* Verifies the signatures of the certificate (-EKEYREJECTED) and of the offer (-EBADE). Skips the
 * certificate if it equals `known`, which may be NULL. */
int handshake_verify(const struct handshake_offer *offer, const struct certificate *known);
/* Writes ANSWER and fills the session; the caller sets `ours`. Returns the length, or -EBADMSG for
 * a weak ephemeral key. */
int handshake_reply(const struct handshake_offer *offer, const struct gate *gate,
		    const struct randomness *random, const struct handshake_self *self,
		    struct session *session, uint8_t packet[HANDSHAKE_MAX]);

/* Extracts the index of the handshake that an ANSWER belongs to. */
int handshake_answer_index(const struct reader *plain, uint32_t *index);
/* Fills the session and `answer`. -EBADMSG: forged or malformed; -EKEYREJECTED: the certificate's
 * signature; -EBADE: the answer's. */
int handshake_finish(const struct handshake *handshake, const struct gate *gate,
		     struct reader *plain, struct session *session,
		     struct handshake_answer *answer);

#endif
