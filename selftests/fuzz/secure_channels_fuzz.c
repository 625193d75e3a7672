// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes a host with messages from a stranger, a member, and a member with a session. The input is
 * a series of steps: u8 enum step, u16 length, bytes. Outside TLS, a signature counts as valid if
 * its first byte is even.
 *
 * Invariants: no message is delivered without a session, no message exceeds its limit, and a host
 * that is not revoked can still make a session afterwards.
 */
#include "selftests/cluster/secure_peer.h"
#include "selftests/cluster/secure_world.h"

#define NEWCOMER 23

typeof(crypto_sign_verify_detached) __wrap_crypto_sign_verify_detached,
	__real_crypto_sign_verify_detached;

static bool fuzzing;

int __wrap_crypto_sign_verify_detached(const uint8_t *signature, const uint8_t *bytes,
				       unsigned long long nr, const uint8_t *key)
{
	if (fuzzing)
		return -(signature[0] % 2);
	return __real_crypto_sign_verify_detached(signature, bytes, nr, key);
}

/* How a step's bytes are used. */
enum step {
	RAW,		 /* bytes of the datagram plane */
	RAW_FRAME,	 /* bytes of the bulk plane */
	HANDSHAKE,	 /* inside the gate */
	ANSWER,		 /* inside the gate */
	SEALED,		 /* in the session of host 1 */
	SEALED_FRAME,	 /* in the session of host 1 */
	CHANGED,	 /* a true message with a byte changed: u16 where, u8 how */
	CHANGED_FRAME,	 /* like CHANGED, for a frame */
	TIME,		 /* u16 milliseconds */
	SPEAK,		 /* the host itself says something */
	CLIENT_HELLO,	 /* a true handshake of host 1, with the bytes XORed into this flight */
	CLIENT_FINISHED, /* likewise */
	SERVER_FLIGHT,	 /* likewise */
	STEPS,
};

/* The session that host 1 has with host 2: the fuzzer speaks as host 1. */
static struct session liar;

static uint64_t stamp;

static void spoil_flight(struct test_peer *peer, const uint8_t *bytes, size_t nr)
{
	for (size_t i = 0; i < nr && i < sizeof(peer->flight); i++)
		peer->flight[i] ^= bytes[i];
	if (nr > peer->nr_flight && nr <= sizeof(peer->flight))
		peer->nr_flight = (uint16_t)nr;
}

/* Returns false if host 2 has sent no message of that type. */
static bool receive_flight(struct test_peer *peer, enum secure_type type)
{
	struct letter *letter;
	bool found = false;

	while ((letter = take_letter())) {
		if (!found && letter->bytes[0] == type) {
			peer_receive(peer, letter->bytes, letter->nr);
			found = true;
		}
		free(letter);
	}
	return found;
}

static void play_client(enum step spoiled, const uint8_t *bytes, size_t nr)
{
	const struct world_host *self = &world.hosts[1];
	struct channels *host = world.hosts[2].channels;
	struct certificate certificate;
	struct test_peer peer;

	peer_begin(&peer, TLS_CLIENT, self->identity, self->address);
	if (spoiled == CLIENT_HELLO)
		spoil_flight(&peer, bytes, nr);
	channels_receive(host, world.now, peer.packet, peer_offer(&peer, self->identity, ++stamp));
	if (spoiled == CLIENT_FINISHED && receive_flight(&peer, SECURE_ANSWER)) {
		spoil_flight(&peer, bytes, nr);
		channels_receive(host, world.now, peer.packet, peer_reply(&peer, SECURE_FINISHED));
		liar = (struct session){.tag = peer.gate.tag};
		tls_finish(peer.tls, &liar, &certificate);
	}
	tls_free(peer.tls);
}

static void play_server(const uint8_t *bytes, size_t nr)
{
	const struct world_host *self = &world.hosts[1];
	struct channels *host = world.hosts[2].channels;
	struct test_peer peer;

	peer_begin(&peer, TLS_SERVER, self->identity, self->address);
	channels_send_seed(host, self->address, "", 1);
	if (receive_flight(&peer, SECURE_HANDSHAKE)) {
		spoil_flight(&peer, bytes, nr);
		channels_receive(host, world.now, peer.packet, peer_reply(&peer, SECURE_ANSWER));
	}
	tls_free(peer.tls);
}

static void make_session(void)
{
	stamp = 1ULL << 32;
	play_client(CLIENT_FINISHED, NULL, 0);
	if (COUNTER(2, sessions) != 1)
		abort();
}

static void send_sealed(enum plane plane, const uint8_t *bytes, size_t nr)
{
	static uint8_t packet[CHANNEL_FRAME_MAX + 64];

	if (nr > CHANNEL_FRAME_MAX - SESSION_HEAD - SESSION_MAC)
		return;
	memcpy(packet + SESSION_HEAD, bytes, nr);
	nr = session_seal(&liar, plane, packet, nr);
	if (plane == PLANE_BULK)
		channels_receive_frame(world.hosts[2].channels, world.now, packet, nr);
	else
		channels_receive(world.hosts[2].channels, world.now, packet, nr);
}

static void send_gated(enum secure_type type, const uint8_t *bytes, size_t nr)
{
	static uint8_t packet[UINT16_MAX + GATE_BYTES];

	memcpy(packet + GATE_HEADROOM, bytes, nr);
	nr = gate_seal(channels_gate(world.hosts[2].channels), type, packet, nr);
	channels_receive(world.hosts[2].channels, world.now, packet, nr);
}

static void send_changed(enum plane plane, const uint8_t *bytes, size_t nr)
{
	uint8_t packet[256] = {0};
	size_t at;

	if (nr < 3)
		return;
	packet[SESSION_HEAD] = 1;
	nr = session_seal(&liar, plane, packet, 40);
	at = (bytes[0] | (size_t)bytes[1] << 8) % nr;
	packet[at] ^= bytes[2];
	if (plane == PLANE_BULK)
		channels_receive_frame(world.hosts[2].channels, world.now, packet, nr);
	else
		channels_receive(world.hosts[2].channels, world.now, packet, nr);
}

static void send_raw(enum plane plane, const uint8_t *bytes, size_t nr)
{
	uint8_t *copy = malloc(nr + !nr);

	if (!copy)
		abort();
	memcpy(copy, bytes, nr);
	if (plane == PLANE_BULK)
		channels_receive_frame(world.hosts[2].channels, world.now, copy, nr);
	else
		channels_receive(world.hosts[2].channels, world.now, copy, nr);
	free(copy);
}

static void step(uint8_t what, const uint8_t *bytes, size_t nr)
{
	uint64_t heard = world.hosts[2].datagrams + world.hosts[2].frames;

	fuzzing = what % STEPS < CLIENT_HELLO;
	switch (what % STEPS) {
	case CLIENT_HELLO:
	case CLIENT_FINISHED:
		play_client(what % STEPS, bytes, nr);
		break;
	case SERVER_FLIGHT:
		play_server(bytes, nr);
		break;
	case RAW:
	case RAW_FRAME:
		send_raw(what % STEPS == RAW_FRAME ? PLANE_BULK : PLANE_DATAGRAM, bytes, nr);
		if (world.hosts[2].datagrams + world.hosts[2].frames != heard)
			abort();
		break;
	case HANDSHAKE:
	case ANSWER:
		send_gated(what % STEPS == ANSWER ? SECURE_ANSWER : SECURE_HANDSHAKE, bytes, nr);
		if (world.hosts[2].datagrams + world.hosts[2].frames != heard)
			abort();
		break;
	case SEALED:
		send_sealed(PLANE_DATAGRAM, bytes, nr);
		break;
	case SEALED_FRAME:
		send_sealed(PLANE_BULK, bytes, nr);
		break;
	case CHANGED:
		send_changed(PLANE_DATAGRAM, bytes, nr);
		break;
	case CHANGED_FRAME:
		send_changed(PLANE_BULK, bytes, nr);
		break;
	case TIME:
		world.now += nr > 1 ? bytes[0] | bytes[1] << 8 : 1;
		channels_tick(world.hosts[2].channels, world.now);
		break;
	case SPEAK:
		send_number(2, nr ? bytes[0] : 1, 1);
		push_number(2, nr ? bytes[0] : 1, 1);
		break;
	}
	if (world.hosts[2].from > HOST_ID_MAX)
		abort();
	while (world.nr) {
		struct letter *letter = take_letter();

		free(letter);
	}
}

/* A new host must get through after any input. The exception is an input that has forged a trust
 * bundle or that host's certificate, which the fake signatures allow. */
static void still_works(void)
{
	if (channels_counters(world.hosts[2].channels)->trust_bundles_followed ||
	    channels_certificate(world.hosts[2].channels, NEWCOMER))
		return;
	host_add(NEWCOMER, &world.cluster);
	channels_peer(world.hosts[NEWCOMER].channels, 2, world.hosts[2].address);
	world.hosts[2].datagrams = 0;
	for (int i = 0; i < 40 && !world.hosts[2].datagrams; i++) {
		send_number(NEWCOMER, 2, 1);
		run_world(500);
	}
	if (!world.hosts[2].datagrams)
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr)
{
	static struct test_cluster cluster;

	/* All inputs use the same keys, because making keys is slow. */
	if (!cluster.serials) {
		test_cluster_make(&cluster, 1);
		cluster.serials = 1;
	}
	world_begin_in(&cluster, 7, 2);
	host_stop(1);
	make_session();
	while (nr > 3) {
		size_t length = bytes[1] | (size_t)bytes[2] << 8;
		uint8_t what = bytes[0];

		bytes += 3;
		nr -= 3;
		length = length < nr ? length : nr;
		step(what, bytes, length);
		bytes += length;
		nr -= length;
	}
	fuzzing = false;
	still_works();
	world_end();
	return 0;
}
