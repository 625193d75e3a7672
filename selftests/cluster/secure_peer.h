/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_SECURE_PEER_H
#define SELFTESTS_SECURE_PEER_H

/* One end of a handshake, which a test drives step by step and need not play honestly. */

#include <stdlib.h>

#include "sync/secure/channels.h"
#include "sync/secure/tls.h"

struct test_peer {
	struct gate gate;
	struct tls *tls; /* the test frees it */
	struct tls_parameters own;
	const struct pair_key *mac_key;	    /* for its offers */
	uint8_t flight[CHANNEL_PACKET_MAX]; /* the last output of TLS */
	uint16_t nr_flight;
	uint8_t packet[2 * CHANNEL_PACKET_MAX];
};

static inline void peer_exchange(struct test_peer *peer, struct slice in)
{
	struct writer out;

	writer_init(&out, peer->flight, sizeof(peer->flight));
	if (tls_exchange(peer->tls, in, &out) < 0)
		abort();
	peer->nr_flight = (uint16_t)writer_used(&out);
}

/* Afterwards, a client's flight is its ClientHello. */
static inline void peer_begin(struct test_peer *peer, enum tls_role role,
			      const struct identity *identity, const char *address)
{
	*peer = (struct test_peer){
		.own = {0x1234, 1, identity->trust_bundle.version, identity->trust_bundle.hash}};
	strcpy(peer->own.address, address);
	gate_init(&peer->gate, &identity->trust_bundle.cluster);
	peer->tls = tls_new(role, identity, &peer->own);
	if (!peer->tls)
		abort();
	if (role == TLS_CLIENT)
		peer_exchange(peer, (struct slice){});
}

/* Gives TLS the flight in a SECURE_HANDSHAKE or a SECURE_ANSWER. */
static inline void peer_receive(struct test_peer *peer, uint8_t *packet, size_t nr)
{
	struct reader plain;
	struct offer offer;

	if (gate_open(&peer->gate, packet, nr, &plain) < 0)
		abort();
	if (packet[0] == SECURE_HANDSHAKE && offer_read(&offer, &plain) == 0) {
		peer_exchange(peer, offer.client_hello);
		return;
	}
	get_u32(&plain, &(uint32_t){0});
	peer_exchange(peer, (struct slice){plain.at, (uint16_t)reader_left(&plain)});
}

/* These two put the flight into `packet`, and return that packet's length. */
static inline size_t peer_offer(struct test_peer *peer, const struct identity *signer,
				uint64_t stamp)
{
	struct offer offer = {.stamp = stamp,
			      .mac_key = peer->mac_key,
			      .trust_bundle = peer->own.trust_bundle,
			      .client_hello = {peer->flight, peer->nr_flight}};
	struct writer writer;

	strcpy(offer.address, peer->own.address);
	writer_init(&writer, peer->packet + GATE_HEADROOM, sizeof(peer->packet) - GATE_BYTES);
	offer_write(&offer, signer, &writer);
	return gate_seal(&peer->gate, SECURE_HANDSHAKE, peer->packet, writer_used(&writer));
}

static inline size_t peer_reply(struct test_peer *peer, enum secure_type type)
{
	struct writer writer;

	writer_init(&writer, peer->packet + GATE_HEADROOM, sizeof(peer->packet) - GATE_BYTES);
	put_u32(&writer, tls_peer(peer->tls)->index);
	put_bytes(&writer, peer->flight, peer->nr_flight);
	return gate_seal(&peer->gate, type, peer->packet, writer_used(&writer));
}

#endif
