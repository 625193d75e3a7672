// SPDX-License-Identifier: GPL-2.0
/* Tests which messages get through sealed channels, and which must not. */
#include <errno.h>
#include <time.h>

#include "selftests/support/check.h"
#include "selftests/cluster/secure_peer.h"
#include "selftests/cluster/secure_world.h"
#include "sync/secure/signature.h"
#include "common/base/util.h"

#define A (&world.hosts[1])
#define B (&world.hosts[2])

static double cpu_seconds(void)
{
	struct timespec now;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* The next message under way, kept; the network is empty then. */
static struct letter *catch_one(void)
{
	struct letter *letter = take_letter();

	if (!letter)
		abort();
	letter->next = NULL;
	return letter;
}

static struct letter *catch_datagram(void)
{
	send_number(1, 2, 77);
	return catch_one();
}

static struct letter *catch_frame(void)
{
	if (push_number(1, 2, 0) < 0)
		abort();
	return catch_one();
}

/* Host 1 sends a datagram to host 2, whose acknowledgement takes that long. All other messages are
 * lost meanwhile. */
static void acknowledge_after(int64_t ms)
{
	struct letter *late = catch_datagram();

	for (int64_t passed = 0; passed < ms; passed += 100) {
		world.now += 100;
		channels_tick(A->channels, world.now);
		for (struct letter *lost; (lost = take_letter());)
			free(lost);
	}
	hand_over(late);
	free(late);
	channels_tick(B->channels, world.now + 500); /* ends the delay of its acknowledgement */
	run_world(500);
}

/* ---- The right way --------------------------------------------------------------------------- */

static void test_sessions(void)
{
	TEST("a first message finds its host by a seed's address, without a retry")
	{
		world_begin(1, 2);
		channels_send_seed(A->channels, B->address, "12345678", 8);
		run_world(1);
		CHECK(B->datagrams == 1 && B->from == 1);
		CHECK(COUNTER(1, sessions) == 1 && COUNTER(2, sessions) == 1);
		send_number(2, 1, 5);
		run_world(1);
		CHECK(A->datagrams == 1 && A->from == 2);
		CHECK(COUNTER(2, handshakes_begun) == 0);
		CHECK(refusals(1) == 0 && refusals(2) == 0);
		world_end();
	}
	TEST("two hosts that start a handshake at the same time both get through")
	{
		world_begin(2, 2);
		channels_peer(A->channels, 2, B->address);
		channels_peer(B->channels, 1, A->address);
		for (uint64_t i = 0; i < 20; i++) {
			send_number(1, 2, i);
			send_number(2, 1, i);
			run_world(1);
		}
		CHECK(A->datagrams == 20 && B->datagrams == 20);
		CHECK(A->disorder == 0 && B->disorder == 0);
		world_end();
	}
	TEST("an answer without a route is sent when there is one")
	{
		world_begin(3, 2);
		channels_peer(A->channels, 2, B->address);
		send_number(1, 2, 0);
		world.no_way = true;
		run_world(10);
		world.no_way = false;
		CHECK(B->datagrams == 0);
		channels_way_open(B->channels, A->address, 1, 1);
		run_world(5);
		CHECK(B->datagrams == 1);
		world_end();
	}
	TEST("gossip changes a host's address only once the host is silent at the old one")
	{
		static const char elsewhere[] = "10.0.0.99:7472";

		world_begin(90, 2);
		meet(1, 2);
		channels_peer(A->channels, 2, elsewhere);
		send_number(1, 2, 0);
		run_world(1000);
		CHECK(B->datagrams == 2);
		host_stop(2);
		strcpy(B->address, elsewhere);
		host_start(2);
		for (uint64_t i = 1; i <= 20; i++) {
			channels_peer(A->channels, 2, elsewhere);
			send_number(1, 2, i);
			run_world(1000);
		}
		CHECK(B->datagrams > 2);
		world_end();
	}
	TEST("nothing can be read on the wire")
	{
		static const char secret[] = "the text that nobody may see";
		struct letter *letter;
		bool seen = false;

		world_begin(4, 2);
		channels_peer(A->channels, 2, B->address);
		channels_send(A->channels, 2, secret, sizeof(secret));
		while ((letter = take_letter())) {
			seen |= memmem(letter->bytes, letter->nr, secret, sizeof(secret)) != NULL;
			/* The name is not searched for: its two letters would appear by chance. */
			seen |= memmem(letter->bytes, letter->nr, A->identity->certificate.bytes,
				       A->identity->certificate.nr) != NULL;
			seen |= memmem(letter->bytes, letter->nr, &A->identity->certificate.key,
				       KEY_BYTES) != NULL;
			hand_over(letter);
			free(letter);
		}
		CHECK(B->datagrams == 1);
		CHECK(!seen);
		world_end();
	}
}

/* ---- Replayed, changed, cut ------------------------------------------------------------------ */

static void test_replays(void)
{
	TEST("a datagram and a frame are taken once")
	{
		struct letter *datagram, *frame;

		world_begin(10, 2);
		meet(1, 2);
		datagram = catch_datagram();
		frame = catch_frame();
		B->datagrams = 0;
		for (int i = 0; i < 3; i++) {
			hand_over(datagram);
			hand_over(frame);
		}
		CHECK(B->datagrams == 1 && B->frames == 1);
		CHECK(COUNTER(2, replayed) == 4);
		free(datagram);
		free(frame);
		world_end();
	}
	TEST("datagrams may overtake each other, within the window")
	{
		struct letter *old, *letters[40];

		world_begin(11, 2);
		meet(1, 2);
		B->datagrams = 0;
		old = catch_datagram();
		for (size_t i = 0; i < ARRAY_SIZE(letters); i++)
			letters[i] = catch_datagram();
		for (size_t i = ARRAY_SIZE(letters); i-- > 0;) {
			hand_over(letters[i]);
			hand_over(letters[i]);
			free(letters[i]);
		}
		CHECK(B->datagrams == ARRAY_SIZE(letters));
		CHECK(COUNTER(2, replayed) == ARRAY_SIZE(letters));
		for (int i = 0; i < 1100; i++) {
			struct letter *letter = catch_datagram();

			hand_over(letter);
			free(letter);
		}
		hand_over(old);
		CHECK(B->datagrams == ARRAY_SIZE(letters) + 1100);
		free(old);
		world_end();
	}
	TEST("a handshake that is replayed makes no session and changes none")
	{
		struct letter *handshake, *reply;
		uint64_t sessions;

		world_begin(12, 2);
		channels_peer(A->channels, 2, B->address);
		send_number(1, 2, 0);
		handshake = catch_one();
		hand_over(handshake);
		reply = catch_one();
		hand_over(reply);
		run_world(10);
		sessions = COUNTER(2, sessions);
		hand_over(handshake);
		hand_over(reply);
		CHECK(COUNTER(2, stale_handshakes) == 1);
		CHECK(COUNTER(1, unasked) == 1);
		CHECK(world.nr == 0);
		/* A restarted host answers the replay, but nobody can use the answer. */
		host_stop(2);
		host_start(2);
		hand_over(handshake);
		run_world(100);
		CHECK(COUNTER(2, sessions) == 0 && sessions == 1);
		CHECK(COUNTER(1, unasked) == 2);
		free(handshake);
		free(reply);
		world_end();
	}
}

/* Each byte changed in a way of its own, each length that is too short, and one byte too many. The
 * true one still works. */
static bool withstands(struct letter *letter, uint32_t at)
{
	uint64_t before = refusals(at), changes = 0, datagrams = B->datagrams, frames = B->frames;
	uint64_t sessions = COUNTER(at, sessions);
	struct letter *longer = malloc(sizeof(*longer) + letter->nr + 1);
	size_t nr = letter->nr;

	for (size_t i = 0; i < nr; i++) {
		uint8_t flip = (uint8_t)(1U << world_number() % 8);

		letter->bytes[i] ^= flip;
		hand_over(letter);
		letter->bytes[i] ^= flip;
		changes++;
	}
	for (letter->nr = 0; letter->nr < nr; letter->nr++) {
		hand_over(letter);
		changes++;
	}
	memcpy(longer, letter, sizeof(*letter) + nr);
	longer->bytes[nr] = 0;
	longer->nr = nr + 1;
	hand_over(longer);
	changes++;
	free(longer);
	return refusals(at) == before + changes && B->datagrams == datagrams &&
	       B->frames == frames && COUNTER(at, sessions) == sessions && world.nr == 0;
}

static void test_changes(void)
{
	TEST("a datagram with one bit changed, cut or longer is dropped and counted")
	{
		struct letter *letter;

		world_begin(20, 2);
		meet(1, 2);
		letter = catch_datagram();
		CHECK(withstands(letter, 2));
		hand_over(letter);
		CHECK(B->datagrams == 2);
		free(letter);
		world_end();
	}
	TEST("so is a frame")
	{
		struct letter *letter;

		world_begin(21, 2);
		meet(1, 2);
		letter = catch_frame();
		CHECK(withstands(letter, 2));
		hand_over(letter);
		CHECK(B->frames == 1);
		free(letter);
		world_end();
	}
	TEST("so is each of the three messages of a handshake")
	{
		struct letter *letter;

		world_begin(22, 2);
		channels_peer(A->channels, 2, B->address);
		send_number(1, 2, 0);
		letter = catch_one();
		CHECK(withstands(letter, 2));
		hand_over(letter);
		free(letter);
		letter = catch_one();
		CHECK(withstands(letter, 1));
		hand_over(letter);
		free(letter);
		letter = catch_one();
		CHECK(withstands(letter, 2));
		hand_over(letter);
		free(letter);
		run_world(10);
		CHECK(B->datagrams == 1);
		world_end();
	}
	TEST("a handshake of another protocol version is refused under that name")
	{
		uint8_t packet[CHANNEL_PACKET_MAX] = {SECURE_HANDSHAKE, TRANSPORT_VERSION - 1};

		world_begin(23, 2);
		channels_receive(B->channels, world.now, packet, sizeof(packet));
		CHECK(COUNTER(2, other_protocol) == 1);
		meet(1, 2);
		CHECK(COUNTER(2, other_protocol) == 1);
		world_end();
	}
	TEST("oversized messages are dropped unread")
	{
		static uint8_t large[CHANNEL_FRAME_MAX + 1];

		world_begin(23, 2);
		large[0] = SECURE_DATAGRAM;
		large[1] = TRANSPORT_VERSION;
		channels_receive(B->channels, world.now, large, CHANNEL_PACKET_MAX + 1);
		channels_receive_frame(B->channels, world.now, large, sizeof(large));
		CHECK(COUNTER(2, oversized) == 2);
		channels_send(A->channels, 2, large, WIRE_DATAGRAM + 1);
		CHECK(COUNTER(1, oversized) == 1);
		CHECK(channels_bulk(A->channels, 2, large, WIRE_FRAME + 1) == -EMSGSIZE);
		world_end();
	}
	TEST("messages of the maximum size get through")
	{
		static uint8_t large[WIRE_FRAME];

		world_begin(24, 2);
		meet(1, 2);
		channels_send(A->channels, 2, large, WIRE_DATAGRAM);
		CHECK(channels_bulk(A->channels, 2, large, WIRE_FRAME) == 0);
		run_world(5);
		CHECK(B->datagrams == 2 && B->frames == 1);
		world_end();
	}
}

/* ---- Strangers ------------------------------------------------------------------------------- */

static bool stays_out(uint32_t stranger)
{
	uint64_t datagrams = B->datagrams, sessions = COUNTER(2, sessions);

	channels_peer(world.hosts[stranger].channels, 2, B->address);
	for (int i = 0; i < 5; i++) {
		send_number(stranger, 2, 1);
		run_world(400);
	}
	return B->datagrams == datagrams && COUNTER(2, sessions) == sessions &&
	       COUNTER(stranger, sessions) == 0;
}

/* Changes the first letter of the role. */
static void alter_certificate(struct certificate *certificate)
{
	uint8_t *role = memmem(certificate->bytes, certificate->nr, "member", 6);

	if (CHECK(role))
		*role ^= 1;
}

static void test_strangers(void)
{
	struct test_cluster other;

	TEST("a host of another cluster is refused")
	{
		world_begin(30, 2);
		test_cluster_make(&other, 2);
		host_add(3, &other);
		CHECK(stays_out(3));
		CHECK(COUNTER(2, wrong_cluster) > 0);
		world_end();
	}
	TEST("a host whose certificate another CA has signed, of a cluster of the same id")
	{
		world_begin(31, 2);
		test_cluster_make(&other, 1);
		host_add(3, &other);
		CHECK(stays_out(3));
		CHECK(COUNTER(2, bad_certificate) > 0);
		world_end();
	}
	TEST("a host with a member's certificate, but without its key, is refused")
	{
		world_begin(32, 2);
		host_add(3, &world.cluster);
		host_stop(3);
		world.hosts[3].identity->certificate = A->identity->certificate;
		host_start(3);
		host_stop(1);
		CHECK(stays_out(3));
		CHECK(COUNTER(2, bad_signature) > 0);
		world_end();
	}
	TEST("a host that has altered its certificate is refused")
	{
		world_begin(33, 2);
		host_add(3, &world.cluster);
		host_stop(3);
		alter_certificate(&world.hosts[3].identity->certificate);
		host_start(3);
		CHECK(stays_out(3));
		CHECK(COUNTER(2, bad_certificate) + COUNTER(2, malformed) > 0);
		world_end();
	}
	TEST("a member in the place of another one is not taken for it")
	{
		world_begin(34, 3);
		channels_peer(A->channels, 2, world.hosts[3].address);
		send_number(1, 2, 1);
		run_world(3000);
		CHECK(world.hosts[3].datagrams == 0);
		CHECK(COUNTER(3, misdirected) > 0);
		world_end();
	}
	TEST("a host does not take its own address for another host")
	{
		world_begin(35, 1);
		channels_send_seed(A->channels, A->address, "12345678", 8);
		run_world(1000);
		CHECK(COUNTER(1, handshakes_begun) == 0);
		world_end();
	}
	TEST("a host's new key invalidates its previous one")
	{
		struct identity *old;

		world_begin(36, 2);
		old = test_identity_copy(A->identity);
		secret_key_make(&A->identity->secret);
		test_certify(&world.cluster, A->identity, 1);
		host_stop(1);
		host_start(1);
		meet(1, 2);
		host_stop(1);
		identity_free(A->identity);
		A->identity = old;
		host_start(1);
		CHECK(stays_out(1));
		CHECK(COUNTER(2, revoked) > 0);
		world_end();
	}
}

/* ---- Trust bundle ---------------------------------------------------------------------------- */

static void give_trust_bundle(uint32_t id)
{
	test_cluster_sign(&world.cluster);
	CHECK(channels_trust_bundle(world.hosts[id].channels, world.cluster.trust_bundle.bytes,
				    world.cluster.trust_bundle.nr) == 0);
}

static void test_trust_bundle(void)
{
	TEST("a revocation cuts the host off at once, reaches all members, and lasts")
	{
		size_t told = 0;

		world_begin(40, 20);
		for (uint32_t i = 1; i <= 20; i++)
			for (uint32_t j = i + 1; j <= 20; j++)
				meet(i, j);
		trust_bundle_revoke(&world.cluster.trust_bundle, 2, REVOKED_FOR_GOOD);
		B->datagrams = 0;
		give_trust_bundle(1);
		send_number(1, 2, 1);
		run_world(2000);
		for (uint32_t i = 3; i <= 20; i++)
			told += world.hosts[i].trust_bundle == world.cluster.trust_bundle.version;
		CHECK(told == 18);
		CHECK(B->datagrams == 0);
		CHECK(B->trust_bundle == 0);
		for (uint32_t i = 1; i <= 20; i++)
			world.hosts[i].datagrams = 0;
		for (uint32_t i = 3; i <= 20; i++)
			send_number(2, i, 1);
		run_world(5000);
		for (uint32_t i = 3; i <= 20; i++)
			CHECK(world.hosts[i].datagrams == 0);
		CHECK(COUNTER(3, revoked) + COUNTER(3, no_session) > 0);
		world_end();
	}
	TEST("a host that slept hears of it from the first one it meets")
	{
		world_begin(41, 3);
		meet(1, 2);
		trust_bundle_revoke(&world.cluster.trust_bundle, 9, REVOKED_FOR_GOOD);
		give_trust_bundle(1);
		run_world(1000);
		meet(3, 2);
		CHECK(world.hosts[3].trust_bundle == world.cluster.trust_bundle.version);
		world_end();
	}
	for (uint32_t revoked = 0; revoked <= TRUST_BUNDLE_REVOKED;
	     revoked += TRUST_BUNDLE_REVOKED) {
		TEST("a host that slept while the CA's key and all other certificates changed "
		     "comes in again")
		{
			struct secret_key keys[2];
			struct public_key key;

			world_begin(47, 3);
			host_stop(2);
			secret_key_make(&keys[0]);
			keys[1] = world.cluster.ca;
			key = secret_key_public(&keys[0]);
			trust_bundle_trust(&world.cluster.trust_bundle, &key);
			for (uint32_t host = 0; host < revoked; host++)
				trust_bundle_revoke(&world.cluster.trust_bundle, 100 + host,
						    REVOKED_FOR_GOOD);
			world.cluster.trust_bundle.version++;
			CHECK(trust_bundle_sign(&world.cluster.trust_bundle, keys, 2) == 0);
			world.cluster.ca = keys[0];
			test_certify(&world.cluster, A->identity, 1);
			host_stop(1);
			host_start(1);
			host_start(2);
			channels_peer(B->channels, 1, A->address);
			for (int i = 0; i < 10 && !A->datagrams; i++) {
				send_number(2, 1, 1);
				run_world(500);
			}
			CHECK(A->datagrams > 0);
			CHECK(B->trust_bundle == world.cluster.trust_bundle.version);
			world_end();
		}
	}
}

static void test_long_and_forged_trust_bundles(void)
{
	TEST("a trust bundle of any length gets through, also when packets are lost")
	{
		world_begin(42, 3);
		meet(1, 2);
		meet(2, 3);
		world.lose = 30;
		for (uint32_t host = 100; host < 100 + TRUST_BUNDLE_REVOKED; host++)
			trust_bundle_revoke(&world.cluster.trust_bundle, host, REVOKED_FOR_GOOD);
		CHECK(trust_bundle_revoke(&world.cluster.trust_bundle, 99, 1) == -ENOSPC);
		give_trust_bundle(1);
		run_world(30000);
		CHECK(B->trust_bundle == world.cluster.trust_bundle.version);
		CHECK(world.hosts[3].trust_bundle == world.cluster.trust_bundle.version);
		world_end();
	}
	TEST("no host follows a trust bundle that no trusted key has signed")
	{
		struct test_cluster other;

		world_begin(43, 2);
		meet(1, 2);
		test_cluster_make(&other, 1);
		other.trust_bundle.version = 8;
		test_cluster_sign(&other);
		CHECK(channels_trust_bundle(A->channels, other.trust_bundle.bytes,
					    other.trust_bundle.nr) == -EKEYREJECTED);
		CHECK(COUNTER(1, trust_bundles_refused) == 1);
		CHECK(channels_trust_bundle(A->channels, world.cluster.trust_bundle.bytes,
					    world.cluster.trust_bundle.nr) == -ESTALE);
		world_end();
	}
}

static void test_key_changes(void)
{
	TEST("the CA's key changes without a message lost: new one trusted, certificates renewed, "
	     "old one retired")
	{
		struct secret_key keys[2], old = world.cluster.ca;
		struct public_key key;
		uint64_t sent = 0;

		world_begin(44, 3);
		meet(1, 2);
		meet(1, 3);
		meet(2, 3);
		old = world.cluster.ca;
		secret_key_make(&keys[0]);
		keys[1] = old;
		key = secret_key_public(&keys[0]);
		trust_bundle_trust(&world.cluster.trust_bundle, &key);
		give_trust_bundle(1);
		world.cluster.ca = keys[0];
		B->datagrams = 0;
		for (uint32_t id = 2; id <= 3; id++) {
			test_certify(&world.cluster, world.hosts[id].identity, id);
			CHECK(channels_renew(A->channels, &world.hosts[id].identity->certificate) ==
			      0);
		}
		test_certify(&world.cluster, A->identity, 1);
		CHECK(channels_identity(A->channels, A->identity) == 0);
		for (; sent < 200; sent++) {
			send_number(3, 2, sent);
			run_world(10);
		}
		CHECK(B->renewed == B->identity->certificate.serial);
		key = secret_key_public(&world.cluster.ca);
		world.cluster.trust_bundle.nr_keys = 0;
		CHECK(trust_bundle_trust(&world.cluster.trust_bundle, &key) == 0);
		world.cluster.trust_bundle.version++;
		CHECK(trust_bundle_sign(&world.cluster.trust_bundle, keys, 2) == 0);
		CHECK(channels_trust_bundle(A->channels, world.cluster.trust_bundle.bytes,
					    world.cluster.trust_bundle.nr) == 0);
		for (; sent < 400; sent++) {
			send_number(3, 2, sent);
			run_world(10);
		}
		CHECK(B->trust_bundle == world.cluster.trust_bundle.version);
		CHECK(B->datagrams == sent && B->disorder == 0);
		world_end();
	}
	TEST("a host's key changes without a message lost")
	{
		uint64_t sent = 0;

		world_begin(45, 2);
		meet(1, 2);
		B->datagrams = 0;
		secret_key_make(&A->identity->secret);
		test_certify(&world.cluster, A->identity, 1);
		for (; sent < 100; sent++) {
			if (sent == 50)
				CHECK(channels_identity(A->channels, A->identity) == 0);
			send_number(1, 2, sent);
			run_world(1);
		}
		CHECK(B->datagrams == sent && B->disorder == 0);
		CHECK(COUNTER(1, sessions) == 2);
		world_end();
	}
	TEST("another host's or another cluster's identity is refused")
	{
		struct identity *wrong;
		struct test_cluster other;

		world_begin(46, 1);
		test_cluster_make(&other, 2);
		wrong = test_identity(&world.cluster, 7);
		CHECK(channels_identity(A->channels, wrong) == -EINVAL);
		identity_free(wrong);
		wrong = test_identity(&other, 1);
		CHECK(channels_identity(A->channels, wrong) == -EXDEV);
		identity_free(wrong);
		world_end();
	}
}

/* ---- TLS ------------------------------------------------------------------------------------- */

/* Runs a handshake with host 2 in the name of host 1, but shows TLS the identity `shown`. The offer
 * is genuine, so only TLS can tell. Returns whether host 2 goes on after our last flight. */
static bool tls_accepts(enum tls_role role, const struct identity *shown)
{
	_cleanup_free_ struct letter *letter = NULL;
	struct test_peer peer;

	host_stop(2);
	host_start(2);
	channels_peer(B->channels, 1, A->address);
	peer_begin(&peer, role, shown, A->address);
	if (role == TLS_CLIENT)
		channels_receive(B->channels, world.now, peer.packet,
				 peer_offer(&peer, A->identity, 1));
	else
		send_number(2, 1, 0);
	letter = take_letter();
	if (letter) {
		peer_receive(&peer, letter->bytes, letter->nr);
		channels_receive(
			B->channels, world.now, peer.packet,
			peer_reply(&peer, role == TLS_CLIENT ? SECURE_FINISHED : SECURE_ANSWER));
		free(letter);
		letter = take_letter();
	}
	tls_free(peer.tls);
	return letter != NULL;
}

static void check_authentication(enum tls_role role)
{
	static struct test_cluster other;
	static struct identity shown;

	world_begin(91, 3);
	test_cluster_make(&other, 1);
	CHECK(tls_accepts(role, A->identity));
	CHECK(!tls_accepts(role, world.hosts[3].identity) && COUNTER(2, misdirected) == 1);
	shown = *A->identity;
	secret_key_make(&shown.secret);
	CHECK(!tls_accepts(role, &shown) && COUNTER(2, bad_signature) == 1);
	test_certify(&other, &shown, 1);
	CHECK(!tls_accepts(role, &shown) && COUNTER(2, bad_certificate) == 1);
	shown = *A->identity;
	alter_certificate(&shown.certificate);
	CHECK(!tls_accepts(role, &shown) && COUNTER(2, bad_certificate) == 1);
	world_end();
}

/* Starts a world of two hosts, in which host 1 begins a handshake, and delivers `nr` messages. */
static void begin_and_deliver(int nr)
{
	world_begin(92, 2);
	channels_peer(A->channels, 2, B->address);
	send_number(1, 2, 0);
	while (nr--)
		deliver_one();
}

static void give_longest_names(uint32_t id)
{
	struct world_host *host = &world.hosts[id];
	struct certificate *certificate = &host->identity->certificate;

	host_stop(id);
	memset(host->address, '0' + (int)id, WIRE_TEXT_LEN - 1);
	memset(certificate->name, 'n', WIRE_TEXT_LEN - 1);
	certificate->host = HOST_ID_MAX - id;
	certificate->serial = INT64_MAX;
	certificate->roles = ROLE_OPERATOR;
	CHECK(certificate_sign(certificate, &world.cluster.ca) == 0);
	host_start(id);
}

static void test_tls(void)
{
	TEST("TLS admits a client only with its own certificate of a trusted CA, and its key")
	check_authentication(TLS_CLIENT);
	TEST("and so it does with a server")
	check_authentication(TLS_SERVER);
	TEST("no data is lost with any message of a handshake, and the last two need no new one")
	{
		for (int lost = 0; lost < 4; lost++) {
			begin_and_deliver(lost);
			CHECK(world.nr == 1 && push_number(1, 2, 1) == -EAGAIN);
			free(catch_one());
			run_world(400);
			CHECK(B->datagrams == 1 && A->ready == 1);
			run_world(10000);
			CHECK(COUNTER(1, handshakes_begun) == (lost < 2 ? 2 : 1));
			world_end();
		}
	}
	TEST("after a late answer, a host waits longer for the next ones, but not for ever")
	{
		struct letter *late;

		world_begin(4, 4);
		for (uint32_t id = 2; id <= 4; id++)
			channels_peer(A->channels, id, world.hosts[id].address);
		send_number(1, 2, 0);
		deliver_one();
		late = catch_one();
		run_world(400);
		hand_over(late);
		free(late);
		run_world(1000);

		send_number(1, 3, 0);
		late = catch_one();
		run_world(1500);
		hand_over(late);
		free(late);
		run_world(20000);
		CHECK(world.hosts[3].datagrams == 1 && COUNTER(1, handshakes_begun) == 3);

		send_number(1, 4, 0);
		free(catch_one());
		run_world(400);
		CHECK(world.hosts[4].datagrams == 1);
		world_end();
	}
	TEST("a host that is revoked during a handshake gets no session")
	{
		for (int steps = 1; steps <= 2; steps++) {
			for (uint32_t revoked = 1; revoked <= 2; revoked++) {
				begin_and_deliver(steps);
				trust_bundle_revoke(&world.cluster.trust_bundle, revoked,
						    REVOKED_FOR_GOOD);
				give_trust_bundle(3 - revoked);
				run_world(2000);
				CHECK(COUNTER(3 - revoked, sessions) == 0 && B->datagrams == 0);
				world_end();
			}
		}
	}
	TEST("a certificate that is renewed during a handshake reaches the peer")
	{
		for (int steps = 0; steps < 4; steps++) {
			for (uint32_t id = 1; id <= 2; id++) {
				struct world_host *host = &world.hosts[id];
				const struct certificate *seen;

				begin_and_deliver(steps);
				test_certify(&world.cluster, host->identity, id);
				channels_identity(host->channels, host->identity);
				run_world(1000);
				seen = channels_certificate(world.hosts[3 - id].channels, id);
				CHECK(seen && seen->serial == world.cluster.serials);
				CHECK(B->datagrams == 1);
				world_end();
			}
		}
	}
	TEST("the longest names fit into the handshake's datagrams")
	{
		world_begin(93, 2);
		give_longest_names(1);
		give_longest_names(2);
		channels_send_seed(A->channels, B->address, "12345678", 8);
		run_world(1);
		CHECK(B->datagrams == 1);
		world_end();
	}
}

/* ---- New keys for old ones ------------------------------------------------------------------- */

static void test_rekey(void)
{
	TEST("keys are renewed by time and by count, and nothing is lost")
	{
		uint64_t sent = 0, pushed = 0;

		world_begin(50, 2);
		host_remove(1);
		host_remove(2);
		world.rekey_ms = 3000;
		world.rekey_messages = 500;
		host_add(1, &world.cluster);
		host_add(2, &world.cluster);
		meet(1, 2);
		B->datagrams = 0;
		for (; sent < 20000; sent++) {
			send_number(1, 2, sent);
			if (sent % 3 == 0)
				send_number(2, 1, sent);
			run_world(1);
		}
		CHECK(B->datagrams == sent);
		CHECK(B->disorder <= 1);
		CHECK(COUNTER(1, sessions) > 30);
		CHECK(refusals(1) == 0 && refusals(2) == 0);
		B->next_number = B->disorder = 0;
		while (pushed < 3000) {
			if (push_number(1, 2, pushed) == 0)
				pushed++;
			else
				run_world(1);
		}
		run_world(100);
		CHECK(B->frames == pushed && B->disorder == 0);
		CHECK(COUNTER(1, frames_lost) == 0);
		world_end();
	}
	TEST("keys that are too old are refused, and forgotten")
	{
		struct letter *letter;

		world_begin(51, 2);
		meet(1, 2);
		letter = catch_datagram();
		world.now += CHANNEL_EXPIRE_MS + 1;
		B->datagrams = 0;
		hand_over(letter);
		CHECK(B->datagrams == 0);
		CHECK(COUNTER(2, expired) == 1);
		run_world(20000);
		hand_over(letter);
		CHECK(COUNTER(2, no_session) == 1);
		send_number(1, 2, 1);
		run_world(10);
		CHECK(B->datagrams == 1);
		free(letter);
		world_end();
	}
}

/* ---- Restarts and bad networks --------------------------------------------------------------- */

/* Starts a machine with the id of host 1, at the address of host 3. */
static void start_twin(bool same_key)
{
	struct world_host *twin = &world.hosts[3];

	*twin = (struct world_host){.identity = same_key ? test_identity_copy(A->identity)
							 : test_identity(&world.cluster, 1),
				    .address = "10.0.0.3:7472"};
	host_start(3);
	channels_peer(twin->channels, 2, B->address);
}

/* The twin and host 2 send each other a datagram a second. Returns how many arrive. */
static uint64_t twin_talks(int seconds)
{
	uint64_t before = B->datagrams + world.hosts[3].datagrams;

	for (int i = 0; i < seconds; i++) {
		send_number(3, 2, 1);
		send_number(2, 1, 1);
		run_world(1000);
	}
	return B->datagrams + world.hosts[3].datagrams - before;
}

static void test_identities(void)
{
	for (int same_key = 0; same_key < 2; same_key++) {
		TEST(same_key ? "a clone is refused and named, also while the original is down"
			      : "a second key with a live host's id is refused and named")
		{
			world_begin(70, 2);
			meet(1, 2);
			start_twin(same_key);
			CHECK(twin_talks(10) == 0 && A->datagrams == 10);
			CHECK_TEXT(channels_clone(B->channels, 1) ?: "", "10.0.0.3:7472");
			CHECK_TEXT(channels_clone(world.hosts[3].channels, 1) ?: "", A->address);
			host_stop(1);
			CHECK(twin_talks(60) == 0);
			host_start(1);
			CHECK(twin_talks(10) == 0 && A->datagrams > 12);
			host_stop(3);
			run_world(60000);
			CHECK(!channels_clone(B->channels, 1));
			world_end();
		}
	}
	TEST("a host that has moved is accepted, even with an old count of starts")
	{
		world_begin(71, 2);
		host_stop(1);
		host_start(1);
		meet(1, 2);
		host_stop(1);
		start_twin(true);
		twin_talks(7);
		CHECK(twin_talks(5) == 10 && !channels_clone(B->channels, 1));
		world_end();
	}
	TEST("if a clone came while the original was down, both are named once both live")
	{
		world_begin(73, 2);
		meet(1, 2);
		host_stop(1);
		start_twin(true);
		twin_talks(7);
		host_start(1);
		channels_peer(A->channels, 2, B->address);
		A->datagrams = 0;
		for (int i = 0; i < 10; i++) {
			send_number(1, 2, 1);
			CHECK(twin_talks(1) == 2 && A->datagrams == 0);
		}
		CHECK_TEXT(channels_clone(B->channels, 1) ?: "", A->address);
		CHECK_TEXT(channels_clone(A->channels, 1) ?: "", "10.0.0.3:7472");
		world_end();
	}
	TEST("a new host takes its seed for the original, even if a clone calls it first")
	{
		world_begin(79, 2);
		host_stop(1);
		start_twin(true);
		channels_send_seed(B->channels, A->address, "12345678", 8);
		CHECK(twin_talks(1) == 0);
		host_start(1);
		twin_talks(5);
		CHECK(twin_talks(5) == 0);
		CHECK_TEXT(channels_clone(B->channels, 1) ?: "", "10.0.0.3:7472");
		world_end();
	}
	TEST("...but a silent seed keeps no host out")
	{
		world_begin(79, 2);
		host_stop(1);
		start_twin(true);
		for (int i = 0; i < 6; i++) {
			channels_send_seed(B->channels, A->address, "12345678", 8);
			twin_talks(1);
		}
		CHECK(twin_talks(5) == 10);
		world_end();
	}
	TEST("only the accepted machine's leave frees its place for the refused one")
	{
		for (int leaver = 1; leaver <= 3; leaver += 2) {
			world_begin(75, 2);
			meet(1, 2);
			start_twin(true);
			CHECK(twin_talks(10) == 0);
			channels_leave(world.hosts[leaver].channels);
			twin_talks(1);
			host_stop(1);
			twin_talks(10);
			CHECK(twin_talks(5) == (leaver == 1 ? 10 : 0));
			CHECK(!channels_clone(B->channels, 1) == (leaver == 1));
			world_end();
		}
	}
	TEST("a refused machine that other hosts accept gets the place of a silent one")
	{
		world_begin(78, 2);
		meet(1, 2);
		start_twin(true);
		CHECK(twin_talks(10) == 0);
		channels_peer(B->channels, 1, world.hosts[3].address);
		CHECK(twin_talks(20) == 0 && channels_clone(B->channels, 1));
		host_stop(1);
		twin_talks(15);
		CHECK(twin_talks(5) == 10 && !channels_clone(B->channels, 1));
		world_end();
	}
	TEST("a machine that leaves just after its start still frees its place")
	{
		world_begin(76, 2);
		meet(1, 2);
		start_twin(true);
		CHECK(twin_talks(10) == 0);
		host_stop(1);
		host_start(1);
		channels_peer(A->channels, 2, B->address);
		channels_leave(A->channels);
		twin_talks(1);
		host_stop(1);
		twin_talks(10);
		CHECK(twin_talks(5) == 10 && !channels_clone(B->channels, 1));
		world_end();
	}
	TEST("a machine is not its own clone, if gossip names its address during its handshake")
	{
		for (int steps = 1; steps <= 4; steps++) {
			world_begin(77, 2);
			channels_peer(B->channels, 1, A->address);
			host_stop(1);
			start_twin(true);
			send_number(3, 2, 1);
			for (int i = 0; i < steps; i++)
				deliver_one();
			channels_peer(B->channels, 1, world.hosts[3].address);
			for (int i = 0; i < 20; i++) {
				send_number(3, 2, 1);
				deliver_one();
			}
			twin_talks(7);
			CHECK(!channels_clone(B->channels, 1) && twin_talks(5) == 10);
			world_end();
		}
	}
	TEST("one member cannot make a host take itself for a clone, while others talk to it")
	{
		world_begin(74, 2);
		host_add(4, &world.cluster);
		start_twin(true);
		twin_talks(2);
		meet(4, 1);
		channels_peer(A->channels, 2, B->address);
		for (int i = 0; i < 60; i++) {
			if (i < 20)
				send_number(4, 1, 1);
			if (i == 20)
				CHECK(channels_clone(B->channels, 1) &&
				      !channels_clone(A->channels, 1));
			send_number(1, 2, 1);
			twin_talks(1);
		}
		CHECK(channels_clone(A->channels, 1));
		world_end();
	}
	TEST("a host with an outdated certificate of its key gets the newer one")
	{
		struct identity *old;

		world_begin(72, 2);
		old = test_identity_copy(A->identity);
		test_certify(&world.cluster, A->identity, 1);
		host_stop(1);
		host_start(1);
		meet(1, 2);
		host_stop(1);
		identity_free(A->identity);
		A->identity = old;
		host_start(1);
		meet(1, 2);
		CHECK(A->renewed == world.cluster.serials);
		world_end();
	}
	TEST("a certificate ends by the trust bundle's time, unless it has no end")
	{
		world_begin(73, 3);
		A->identity->certificate.expires = 1000;
		CHECK(certificate_sign(&A->identity->certificate, &world.cluster.ca) == 0);
		host_stop(1);
		host_start(1);
		meet(1, 2);
		world.cluster.trust_bundle.time = 1001;
		give_trust_bundle(2);
		B->datagrams = 0;
		for (int i = 0; i < 10; i++) {
			send_number(1, 2, 1);
			run_world(1000);
		}
		CHECK(B->datagrams == 0 && COUNTER(2, expired_certificates) > 0);
		meet(3, 2);
		test_certify(&world.cluster, A->identity, 1);
		CHECK(channels_renew(B->channels, &A->identity->certificate) == 0);
		run_world(7000);
		meet(1, 2);
		world_end();
	}
}

static void test_restarts(void)
{
	TEST("a host that restarts is spoken to in a new session, as soon as its hello is heard")
	{
		world_begin(60, 2);
		meet(1, 2);
		host_stop(2);
		host_start(2);
		B->datagrams = 0;
		channels_way_open(A->channels, B->address, 2, B->incarnation);
		run_world(5);
		send_number(1, 2, 1);
		run_world(5);
		CHECK(B->datagrams == 1);
		world_end();
	}
	TEST("without a hello, a host's silence leads to a new session")
	{
		world_begin(61, 2);
		meet(1, 2);
		host_stop(2);
		host_start(2);
		B->datagrams = 0;
		for (int i = 0; i < 40; i++) {
			send_number(1, 2, 1);
			run_world(100);
		}
		CHECK(B->datagrams > 5);
		CHECK(COUNTER(2, no_session) > 0);
		world_end();
	}
	TEST("a peer that is only slow costs one handshake, and one that restarts still gets a new "
	     "one")
	{
		uint64_t begun;

		world_begin(63, 2);
		meet(1, 2);
		run_world(1000);
		begun = COUNTER(1, handshakes_begun);
		acknowledge_after(2600);
		CHECK(COUNTER(1, handshakes_begun) > begun);
		begun = COUNTER(1, handshakes_begun);
		for (int i = 0; i < 5; i++)
			acknowledge_after(6000);
		CHECK(COUNTER(1, handshakes_begun) == begun && COUNTER(1, sessions) == 1);

		host_stop(2);
		host_start(2);
		send_number(1, 2, 1);
		run_world(11000);
		CHECK(COUNTER(1, sessions) == 2);
		world_end();
	}
	TEST("handshakes with a host that is gone are not retried for ever")
	{
		uint64_t begun;

		world_begin(62, 2);
		channels_peer(A->channels, 2, B->address);
		host_stop(2);
		send_number(1, 2, 1);
		run_world(60000);
		begun = COUNTER(1, handshakes_begun);
		CHECK(begun > 3 && begun < 12);
		CHECK(A->silences > 0);
		run_world(60000);
		CHECK(COUNTER(1, handshakes_begun) == begun);
		host_start(2);
		world_end();
	}
	TEST("a host that lost its disk is heard again with a new certificate")
	{
		world_begin(63, 2);
		A->incarnation = 100;
		host_stop(1);
		host_start(1);
		meet(1, 2);
		host_stop(1);
		A->incarnation = 0;
		host_start(1);
		B->datagrams = 0;
		channels_peer(A->channels, 2, B->address);
		send_number(1, 2, 1);
		run_world(3000);
		CHECK(B->datagrams == 0 && COUNTER(2, stale_handshakes) > 0);
		host_stop(1);
		test_certify(&world.cluster, A->identity, 1);
		host_start(1);
		channels_peer(A->channels, 2, B->address);
		send_number(1, 2, 1);
		run_world(1000);
		CHECK(B->datagrams == 1);
		world_end();
	}
	TEST("with 20% lost and 10% doubled all that is repeated arrives, and nothing twice")
	{
		uint64_t max = 0;

		for (uint64_t seed = 0; seed < 20; seed++) {
			world_begin(100 + seed, 4);
			world.lose = 20;
			world.twice = 10;
			for (uint32_t i = 1; i <= 4; i++)
				for (uint32_t j = 1; j <= 4; j++)
					channels_peer(world.hosts[i].channels, j,
						      world.hosts[j].address);
			for (int step = 0; step < 200; step++) {
				for (uint32_t i = 1; i <= 4; i++)
					send_number(i, i % 4 + 1, (uint64_t)step);
				run_world(50);
			}
			for (uint32_t i = 1; i <= 4; i++) {
				CHECK(world.hosts[i].datagrams > 60);
				max = world.hosts[i].datagrams > max ? world.hosts[i].datagrams
								     : max;
			}
			world_end();
		}
		CHECK(max <= 200);
	}
}

/* ---- Frames ---------------------------------------------------------------------------------- */

static void drop_letters(size_t nr)
{
	while (nr-- && world.nr)
		free(catch_one());
}

static void test_frames(void)
{
	TEST("the window holds back a fast sender, and opens again")
	{
		int sent = 0, r;

		world_begin(70, 2);
		meet(1, 2);
		while ((r = push_number(1, 2, (uint64_t)sent)) == 0)
			sent++;
		CHECK(r == -EAGAIN && sent == CHANNEL_WINDOW);
		CHECK(A->ready == 0);
		run_world(100);
		CHECK(A->ready == 1);
		CHECK(push_number(1, 2, (uint64_t)sent) == 0);
		run_world(10);
		CHECK(B->frames == CHANNEL_WINDOW + 1 && B->disorder == 0);
		world_end();
	}
	TEST("frames wait for a session, and the waiting sender is notified")
	{
		world_begin(71, 2);
		CHECK(push_number(1, 2, 0) == -EHOSTUNREACH);
		channels_peer(A->channels, 2, B->address);
		CHECK(push_number(1, 2, 0) == -EAGAIN);
		run_world(20);
		CHECK(A->ready == 1);
		CHECK(push_number(1, 2, 0) == 0);
		run_world(20);
		CHECK(B->frames == 1);
		world_end();
	}
	TEST("frames also wait while the network accepts none")
	{
		world_begin(72, 2);
		meet(1, 2);
		world.no_bulk = true;
		CHECK(push_number(1, 2, 0) == -EAGAIN);
		world.no_bulk = false;
		run_world(100);
		CHECK(A->ready >= 1);
		CHECK(push_number(1, 2, 0) == 0);
		run_world(20);
		CHECK(B->frames == 1 && B->disorder == 0);
		world_end();
	}
	TEST("a connection that breaks loses frames, never changes their order, and the next go "
	     "through")
	{
		world_begin(73, 2);
		meet(1, 2);
		for (uint64_t i = 0; i < 10; i++)
			push_number(1, 2, i);
		drop_letters(4);
		run_world(200);
		CHECK(B->frames == 0);
		CHECK(COUNTER(2, frames_out_of_order) > 0);
		CHECK(COUNTER(1, frames_lost) > 0);
		for (uint64_t i = 0; i < 10; i++)
			CHECK(push_number(1, 2, i) == 0);
		run_world(200);
		CHECK(B->frames == 10 && B->disorder == 0);
		world_end();
	}
	TEST("so does one that breaks at the end")
	{
		world_begin(74, 2);
		meet(1, 2);
		for (uint64_t i = 0; i < CHANNEL_WINDOW; i++)
			push_number(1, 2, i);
		drop_letters(CHANNEL_WINDOW);
		CHECK(push_number(1, 2, 0) == -EAGAIN);
		run_world(7000);
		CHECK(COUNTER(1, frames_lost) == CHANNEL_WINDOW);
		CHECK(push_number(1, 2, 0) == 0);
		run_world(20);
		CHECK(B->frames == 1);
		world_end();
	}
	TEST("a receiver that restarts gets frames from a beginning")
	{
		world_begin(75, 2);
		meet(1, 2);
		for (uint64_t i = 0; i < 5; i++)
			push_number(1, 2, i);
		run_world(100);
		host_stop(2);
		host_start(2);
		B->frames = B->next_number = B->disorder = 0;
		channels_way_open(A->channels, B->address, 2, B->incarnation);
		run_world(20);
		for (uint64_t i = 0; i < 5; i++)
			CHECK(push_number(1, 2, i) == 0);
		run_world(100);
		CHECK(B->frames == 5 && B->disorder == 0);
		CHECK(COUNTER(2, frames_out_of_order) == 0);
		world_end();
	}
	TEST("and so does one whose sender restarts")
	{
		world_begin(76, 2);
		meet(1, 2);
		for (uint64_t i = 0; i < 5; i++)
			push_number(1, 2, i);
		run_world(100);
		host_stop(1);
		host_start(1);
		B->frames = B->next_number = B->disorder = 0;
		meet(1, 2);
		B->next_number = 0;
		B->disorder = 0;
		for (uint64_t i = 0; i < 5; i++)
			CHECK(push_number(1, 2, i) == 0);
		run_world(100);
		CHECK(B->frames == 5 && B->disorder == 0);
		world_end();
	}
}

/* ---- Floods ---------------------------------------------------------------------------------- */

static void test_floods(void)
{
	TEST("a stranger costs one MAC a message")
	{
		uint8_t packet[CHANNEL_PACKET_MAX] = {SECURE_HANDSHAKE, TRANSPORT_VERSION};
		double begin;

		world_begin(80, 2);
		meet(1, 2);
		memcpy(packet + 2, &channels_gate(B->channels)->tag, 2);
		begin = cpu_seconds();
		for (int i = 0; i < 100000; i++) {
			packet[10] = (uint8_t)i;
			channels_receive(B->channels, world.now, packet, 400);
		}
		begin = cpu_seconds() - begin;
		printf("# %.1f us a message, with sanitizers\n", begin * 10);
		CHECK(COUNTER(2, forged) == 100000);
		send_number(1, 2, 1);
		run_world(5);
		CHECK(B->datagrams == 2);
		world_end();
	}
	TEST("a member that forges handshakes of all others costs a bounded number of signatures, "
	     "and no session")
	{
		struct test_peer peer;
		struct identity *liar;
		uint64_t verified;

		world_begin(81, 3);
		meet(1, 2);
		liar = test_identity_copy(A->identity);
		secret_key_make(&liar->secret);
		peer_begin(&peer, TLS_CLIENT, liar, A->address);
		for (uint64_t i = 0; i < 5000; i++)
			channels_receive(B->channels, world.now, peer.packet,
					 peer_offer(&peer, liar, 9ULL << 32 | i));
		tls_free(peer.tls);
		CHECK(world.nr == 0);
		verified = COUNTER(2, bad_signature);
		CHECK(verified > 0 && verified < 20);
		CHECK(COUNTER(2, flooded) == 5000 - verified);
		B->datagrams = 0;
		send_number(1, 2, 1);
		run_world(5);
		CHECK(B->datagrams == 1);
		channels_peer(world.hosts[3].channels, 2, B->address);
		send_number(3, 2, 1);
		run_world(5);
		CHECK(B->datagrams == 2);
		identity_free(liar);
		world_end();
	}
	TEST("forged offers in a member's name do not keep it out, even if both hosts restart")
	{
		struct test_peer peer;
		struct identity *liar;

		world_begin(84, 2);
		meet(1, 2);
		world.has_registry = true;
		liar = test_identity_copy(A->identity);
		secret_key_make(&liar->secret);
		peer_begin(&peer, TLS_CLIENT, liar, A->address);
		peer.mac_key =
			pair_key_update(&(struct pair_key){}, liar, &B->identity->certificate.key);
		for (uint32_t restarted = 1; restarted <= 2; restarted++) {
			for (uint32_t id = 1; id <= restarted; id++) {
				host_stop(id);
				host_start(id);
			}
			channels_peer(A->channels, 2, B->address);
			channels_peer(B->channels, 1, A->address);
			for (uint64_t i = 0; i < 50; i++)
				channels_receive(B->channels, world.now, peer.packet,
						 peer_offer(&peer, liar, 9ULL << 32 | i));
			send_number(1, 2, restarted);
			run_world(5);
			CHECK(COUNTER(2, flooded) > 0 && B->datagrams == 1 + restarted);
		}
		world.has_registry = false;
		tls_free(peer.tls);
		identity_free(liar);
		world_end();
	}
	TEST("unknown hosts cost a bounded number of parsed certificates, and keep no member out")
	{
		struct identity *liar;
		struct test_peer peer;

		world_begin(83, 2);
		channels_peer(B->channels, 1, A->address);
		liar = test_identity(&world.cluster, 9);
		peer_begin(&peer, TLS_CLIENT, liar, "10.0.0.9:7472");
		liar->certificate.nr--;
		for (uint64_t i = 0; i < 1500; i++)
			channels_receive(B->channels, world.now, peer.packet,
					 peer_offer(&peer, liar, i));
		CHECK(COUNTER(2, malformed) == 1000 && COUNTER(2, flooded) == 500 && world.nr == 0);
		channels_send_seed(A->channels, B->address, "12345678", 8);
		run_world(1);
		CHECK(B->datagrams == 1);
		tls_free(peer.tls);
		identity_free(liar);
		world_end();
	}
	TEST("tables are bounded")
	{
		char address[WIRE_TEXT_LEN];
		uint32_t id = 10;

		world_begin(82, 1);
		while (channels_peer(A->channels, id, "10.0.0.9:1") == 0)
			id++;
		CHECK(id - 10 == CHANNELS_MAX);
		for (int i = 0; i < 100; i++) {
			snprintf(address, sizeof(address), "10.1.0.%d:1", i);
			for (int j = 0; j < 20; j++)
				channels_send_seed(A->channels, address, "12345678", 8);
		}
		CHECK(COUNTER(1, no_space) > 36);
		world_end();
	}
}

int main(void)
{
	test_sessions();
	test_replays();
	test_changes();
	test_strangers();
	test_trust_bundle();
	test_long_and_forged_trust_bundles();
	test_key_changes();
	test_tls();
	test_rekey();
	test_identities();
	test_restarts();
	test_frames();
	test_floods();
	return check_done();
}
