// SPDX-License-Identifier: GPL-2.0
/*
 * A random walk through the channels between hosts. Hosts send, restart, leave, are cloned, renewed
 * and revoked, while the network loses, delays, repeats and damages their packets. The bytes of TLS
 * differ in each run, so only the types and times of packets are recorded, and the counters.
 *
 * Usage: secure_walk [FIRST..LAST [-v]]
 */
#include <sodium.h>

#include "selftests/cluster/secure_world.h"
#include "selftests/support/walks.h"

#define HOSTS 3
#define CLONE (HOSTS + 1) /* a second machine with the identity of the last host */
#define STEPS 150

static struct letter *kept[4];
static uint64_t nr_sent;

static uint32_t seeded_word(void)
{
	return (uint32_t)world_number();
}

/* One draw for any length, so that the lengths of keys and nonces do not steer the walk. */
static void seeded_bytes(void *bytes, size_t nr)
{
	const uint64_t seed[randombytes_SEEDBYTES / 8] = {world_number()};

	randombytes_buf_deterministic(bytes, nr, (const uint8_t *)seed);
}

/* ---- The network ----------------------------------------------------------------------------- */

static uint64_t count_received(void)
{
	uint64_t nr = 0;

	for (uint32_t id = 1; id <= CLONE; id++)
		nr += world.hosts[id].datagrams + world.hosts[id].frames;
	return nr;
}

static void carry(struct letter *letter)
{
	const uint64_t before = count_received();
	struct letter **place = &kept[below(ARRAY_SIZE(kept))];

	walk_text("packets",
		  TEXT("%" PRId64 ": %u to %s", world.now, letter->bytes[0], letter->to));
	if (one_in(10)) {
		letter->bytes[letter->nr - 1] ^= 1;
		hand_over(letter);
		letter->bytes[letter->nr - 1] ^= 1;
		CHECK_EQ(count_received(), before);
	}
	if (!world_chance(world.lose))
		hand_over(letter);
	free(*place);
	*place = letter;
}

static void pass_time(int64_t ms)
{
	for (const int64_t until = world.now + ms; world.now < until;) {
		int64_t next = until;

		for (size_t nr = world.nr; nr; nr--)
			carry(take_letter());
		for (uint32_t id = 1; id <= CLONE; id++)
			if (world.hosts[id].channels)
				next = MIN(next, channels_next(world.hosts[id].channels));
		world.now = world.nr ? world.now + 1 : MAX(next, world.now + 1);
		for (uint32_t id = 1; id <= CLONE; id++)
			if (world.hosts[id].channels)
				channels_tick(world.hosts[id].channels, world.now);
	}
}

/* ---- The hosts ------------------------------------------------------------------------------- */

static void send_some(uint32_t from, uint32_t to)
{
	struct channels *channels = world.hosts[from].channels;
	const bool are_frames = one_in(3);

	if (one_in(2))
		CHECK_EQ(channels_peer(channels, to, world.hosts[to].address), 0);
	for (uint32_t nr = AMONG(1, 1, 2, 40); nr; nr--, nr_sent++) {
		if (are_frames)
			walk_number("results", push_number(from, to, nr_sent));
		else if (one_in(20))
			channels_send_seed(channels, world.hosts[to].address, "?", 1);
		else
			send_number(from, to, nr_sent);
	}
}

static void spread_trust_bundle(struct channels *channels)
{
	struct trust_bundle *bundle = &world.cluster.trust_bundle;

	if (one_in(6))
		trust_bundle_revoke(bundle, HOSTS, REVOKED_FOR_GOOD);
	test_cluster_sign(&world.cluster);
	walk_number("results",
		    channels_trust_bundle(channels, bundle->bytes, bundle->nr - one_in(5)));
}

static void renew(struct channels *channels, uint32_t id)
{
	struct world_host *host = &world.hosts[id];

	test_certify(&world.cluster, host->identity, id);
	walk_number("results", channels_renew(channels, &host->identity->certificate));
	pass_time(AMONG(0, 100));
	CHECK_EQ(channels_identity(host->channels, host->identity), 0);
}

static void restart(uint32_t id)
{
	if (one_in(2))
		channels_leave(world.hosts[id].channels);
	pass_time(AMONG(0, 10));
	host_stop(id);
	pass_time(AMONG(0, 1000, 20000));
	host_start(id);
}

static void take_step(void)
{
	const uint32_t id = 1 + below(world.hosts[CLONE].channels ? CLONE : HOSTS);
	const uint32_t other = 1 + (MIN(id, (uint32_t)HOSTS) + below(HOSTS - 1)) % HOSTS;
	const struct world_host *peer = &world.hosts[other];
	struct channels *channels = world.hosts[id].channels;

	if (one_in(50))
		restart(id);
	else if (one_in(70))
		renew(channels, other);
	else if (one_in(50))
		spread_trust_bundle(channels);
	else if (one_in(60))
		channels_forget(channels, other);
	else if (one_in(20))
		channels_way_open(channels, peer->address, other, AMONG(0, peer->incarnation));
	else if (one_in(10) && kept[0])
		hand_over(kept[0]);
	else
		send_some(id, other);
	world.no_way = one_in(20);
	world.no_bulk = one_in(20);
	pass_time(one_in(40) ? AMONG(10000, 200000) : AMONG(0, 1, 2, 100, 1000));
}

static void record_address(void *data, const char *address)
{
	(void)data;
	walk_text("addresses", address);
}

static void record_host(const struct world_host *host)
{
	const uint64_t told[] = {host->datagrams,    host->frames,  host->ready,
				 host->trust_bundle, host->renewed, host->silences};

	walk_bytes("callbacks", told, sizeof(told));
	walk_bytes("counters", channels_counters(host->channels), sizeof(struct channel_counters));
	channels_each_address(host->channels, record_address, NULL);
	for (uint32_t id = 1; id <= HOSTS; id++) {
		walk_text("clones", string_or(channels_clone(host->channels, id), ""));
		walk_number("heard", channels_heard_ms(host->channels, id));
	}
}

/* Once the network is sound, the two hosts that are never revoked reach each other. */
static void check_recovery(void)
{
	const uint64_t last = 2 * nr_sent;

	world.lose = 0;
	world.no_way = world.no_bulk = false;
	channels_peer(world.hosts[1].channels, 2, world.hosts[2].address);
	for (int i = 0; i < 60 && world.hosts[2].next_number != last + 1; i++) {
		send_number(1, 2, last);
		pass_time(1000);
	}
	CHECK_EQ(world.hosts[2].next_number, last + 1);
}

static void walk(uint64_t seed)
{
	world.random = seed;
	world_begin(seed, 0);
	world.lose = AMONG(0, 5, 20);
	world.has_registry = one_in(2);
	world.rekey_messages = AMONG(0, 0, 100);
	for (uint32_t id = 1; id <= HOSTS; id++)
		host_add(id, &world.cluster);
	world.hosts[CLONE] =
		(struct world_host){.identity = test_identity_copy(world.hosts[HOSTS].identity),
				    .address = "10.0.1.1:7472"};
	nr_sent = 0;
	for (int step = 0; step < STEPS; step++) {
		if (step == STEPS / 3 && one_in(2))
			host_start(CLONE);
		take_step();
		record_host(&world.hosts[1 + step % HOSTS]);
		CHECK_LE(count_received(), nr_sent);
	}
	check_recovery();
	world_end();
	for (size_t i = 0; i < ARRAY_SIZE(kept); i++)
		free(TAKE_PTR(kept[i]));
}

int main(int argc, char **argv)
{
	static randombytes_implementation seeded = {.random = seeded_word, .buf = seeded_bytes};

	randombytes_set_implementation(&seeded);
	CHECK_GE(sodium_init(), 0);
	TEST("no damaged packet is delivered, hosts meet again, and all counters are as recorded")
	{
		check_walks("secure", walk, argc, argv);
	}
	return check_done();
}
