/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_SESSION_H
#define SYNC_SECURE_SESSION_H

#include "sync/wire.h"

/*
 * A session between two authenticated hosts has a key and a counter for each direction and plane. A
 * message has a head in plain text, which only names the session. The rest is sealed with
 * XChaCha20-Poly1305. The nonce is the session's salt and the counter, so it never repeats under a
 * key.
 *
 *	u8 type, u8 version, u16 tag of the cluster, u32 index of the session at the receiver,
 *	u64 counter, sealed bytes
 */

/* The second byte of every message. Hosts of different versions make no session. */
#define TRANSPORT_VERSION 3

#define SESSION_HEAD 16
#define SESSION_MAC  16
#define REPLAY_WORDS 16 /* a window of 1,024 datagrams */

/* Types of messages on both planes. Never renumber. */
enum secure_type {
	SECURE_HELLO = 1,
	SECURE_HANDSHAKE = 2, /* an offer with the ClientHello */
	SECURE_ANSWER = 3,    /* u32 index at the receiver, and the TLS server's flight */
	SECURE_DATAGRAM = 4,
	SECURE_FRAME = 5,
	SECURE_TRUST_BUNDLE = 6,
	SECURE_CERTIFICATE = 7,
	SECURE_FINISHED = 8, /* like SECURE_ANSWER, with the client's last flight */
};

enum plane { PLANE_DATAGRAM = 0, PLANE_BULK = 1, PLANES };

struct session_key {
	uint8_t key[32];
	uint8_t salt[16];
};

struct session {
	uint32_t ours;	 /* index that the peer writes in its messages */
	uint32_t theirs; /* index that we write */
	uint16_t tag;
	bool begun_here;
	struct session_key seal[PLANES];
	struct session_key open[PLANES];
	uint64_t sent[PLANES];
	uint64_t highest[PLANES]; /* the highest counter that was received */
	uint64_t window[REPLAY_WORDS];
	int64_t made_ms;
};

/* Encrypts in place. `packet` has SESSION_HEAD bytes of headroom, `nr` bytes of payload, and space
 * for SESSION_MAC. Returns the packet's length. */
size_t session_seal(struct session *session, enum plane plane, uint8_t *packet, size_t nr);
/* Decrypts in place. Returns the length of the plain text after the head. -EBADMSG: forged.
 * -EALREADY: replayed, or too old. On the bulk plane counters must rise. */
int session_open(struct session *session, enum plane plane, uint8_t *packet, size_t nr);

/* A parsed head. session_head_read returns -EMSGSIZE if the packet is too short. */
struct session_head {
	uint8_t type;
	uint8_t version;
	uint16_t tag;
	uint32_t index;
	uint64_t counter;
};
int session_head_read(struct session_head *head, const void *packet, size_t nr);

#endif
