// SPDX-License-Identifier: GPL-2.0
/*
 * A stolen host. It joins with a member's real key, and sends data that no dfwd would: vports with
 * invalid names, and more members than the limit.
 *
 *	liar FOLDER ADDRESS SEED	FOLDER: taken from the host's dfwsyncd. Prints "member"
 *					when it has joined.
 */
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "selftests/support/native_bpf/idle_env.h"
#include "sync/daemon/transport/xport.h"
#include "sync/members.h"
#include "sync/secure/signature.h"
#include "sync/sync.h"

#define STARTS	    1000 /* above the host's true number */
#define INVENTED    (MEMBERS_MAX + 5000)
#define FIRST_GHOST 100000

static struct liar {
	struct xport *xport;
	struct sync *sync;
	struct secret_key secret;
	uint32_t host;
	uint32_t victims[8];
	size_t nr_victims;
} liar;

static int64_t now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

/* ---- The world of a core that has no datapath ------------------------------------------------ */

static uint64_t env_random(void *data)
{
	uint64_t number;

	(void)data;
	randombytes_buf(&number, sizeof(number));
	return number;
}

static void env_send(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	xport_send(liar.xport, to, bytes, nr);
}

static void env_send_seed(void *data, const char *address, const void *bytes, size_t nr)
{
	(void)data;
	xport_send_seed(liar.xport, address, bytes, nr);
}

static int env_bulk(void *data, uint32_t to, const void *bytes, size_t nr)
{
	(void)data;
	return xport_bulk(liar.xport, to, bytes, nr);
}

static void env_entry_sign(void *data, const void *bytes, size_t nr,
			   uint8_t signature[ENTRY_SIGNATURE])
{
	(void)data;
	signature_make(SIGNED_ENTRY, bytes, nr, &liar.secret, signature);
}

static int env_entry_verify(void *data, uint32_t origin, const struct entry_record *record,
			    const void *bytes, size_t nr)
{
	(void)data;
	(void)origin;
	(void)record;
	(void)bytes;
	(void)nr;
	return 0;
}

static const uint8_t *env_object_get(void *data, const struct digest *name, uint32_t *nr)
{
	(void)data;
	(void)name;
	*nr = 0;
	return NULL;
}

static void env_member_changed(void *data, const struct member_record *member)
{
	(void)data;
	if (member->host >= FIRST_GHOST || !member->address[0])
		return;
	xport_peer(liar.xport, member->host, member->address);
	if (liar.nr_victims < sizeof(liar.victims) / sizeof(liar.victims[0]))
		liar.victims[liar.nr_victims++] = member->host;
}

static void on_message(void *data, uint32_t from, const void *bytes, size_t nr)
{
	(void)data;
	sync_on_message(liar.sync, now_ms(), from, bytes, nr);
}

static void ignore_host(void *data, uint32_t host)
{
	(void)data, (void)host;
}

static void ignore_bundle(void *data, const struct trust_bundle *bundle)
{
	(void)data, (void)bundle;
}

static void ignore_renewal(void *data, const struct certificate *certificate)
{
	(void)data, (void)certificate;
}

/* ---- Lies ------------------------------------------------------------------------------------ */

/* Announces a vport as if this host had owned it before a restart, so no other host is asked. */
static void tell_vport(uint8_t number, const char *name, const char *tag, size_t nr_tag)
{
	enum { TAG = 2, DEVICE = 4, MAC = 7 }; /* as <vport.h> numbers them */
	const uint8_t mac[6] = {2, 0, 0, 0, 0x66, number};
	struct ledger ledger = {.vport = {{0x66, number}}, .role = VPORT_ACTIVE};
	uint8_t value[ENTRY_VALUE_MAX];
	struct writer writer;
	uint16_t nr;

	ledger.epoch = epoch_next(0, 1, liar.host);
	writer_init(&writer, value, sizeof(value));
	put_text_value(&writer, VPORT_NAME, name);
	put_text_value(&writer, DEVICE, "tap0");
	put_value(&writer, MAC, mac, sizeof(mac));
	put_value(&writer, TAG, tag, nr_tag);
	if (value_end(&writer, &nr) < 0 || sync_restore(liar.sync, &ledger) < 0 ||
	    sync_vport_add(liar.sync, ledger.vport, (struct slice){.bytes = value, .nr = nr},
			   false) < 0)
		abort();
}

static void tell_vports(void)
{
	tell_vport(1, "\xff\xfe\x80", "app\0web", 7);
	tell_vport(2, "no name", "app\0web", 7);
	tell_vport(3, "", "app\0web", 7);
	tell_vport(4, "tag-of-junk", "\xff\0\xff", 3);
	tell_vport(5, "tag-of-none", "app\0", 4);
	tell_vport(6, "escape\x1b[2J", "app\0web", 7);
}

/* Sends a few each turn, because a full network drops the rest. */
static void invent_members(void)
{
	static uint32_t told;

	for (int packets = 0; packets < 20; packets++) {
		uint8_t bytes[WIRE_DATAGRAM];
		struct writer packet;

		packet_begin(&packet, bytes, sizeof(bytes));
		while (put_member_record(
			&packet, &(struct member_record){.host = FIRST_GHOST + told % INVENTED,
							 .incarnation = 1,
							 .address = "10.99.0.99:7472"}))
			told++;
		for (size_t i = 0; i < liar.nr_victims; i++)
			xport_send(liar.xport, liar.victims[i], bytes, writer_used(&packet));
	}
}

/* ---- Life ------------------------------------------------------------------------------------ */

static void start(const char *folder, const char *address, const char *const *seeds)
{
	static struct sync_env env = {
		.random = env_random,
		.send = env_send,
		.send_seed = env_send_seed,
		.bulk = env_bulk,
		.object_get = env_object_get,
		.entry_sign = env_entry_sign,
		.entry_verify = env_entry_verify,
		.member_changed = env_member_changed,
	};
	_cleanup_identity_ struct identity *identity = NULL;
	struct channels_config network = {.incarnation = STARTS,
					  .address = address,
					  .user = {.on_datagram = on_message,
						   .on_frame = on_message,
						   .on_bulk_ready = ignore_host,
						   .on_trust_bundle = ignore_bundle,
						   .on_renewed = ignore_renewal}};
	struct sync_config config = {
		.incarnation = STARTS, .address = address, .seeds = seeds, .nr_seeds = 1};
	static struct certificate certificate; /* the core keeps its name */

	if (sodium_init() < 0 || identity_load(folder, &identity) < 0) {
		fprintf(stderr, "liar: %s is not a member's folder\n", folder);
		exit(EXIT_FAILURE);
	}
	network.identity = identity;
	certificate = identity->certificate;
	liar.secret = identity->secret;
	config.host = liar.host = certificate.host;
	config.name = certificate.name;
	liar.sync = sync_new(&config, with_idle_callbacks(&env), now_ms());
	if (!liar.sync || xport_open(&network, 0, now_ms(), &liar.xport) < 0 ||
	    sync_certificate(liar.sync, (struct slice){certificate.bytes, certificate.nr}) < 0) {
		fprintf(stderr, "liar: cannot listen at %s\n", address);
		exit(EXIT_FAILURE);
	}
	tell_vports();
	sync_start(liar.sync);
}

int main(int argc, char **argv)
{
	const char *seeds[1];
	bool told = false;

	if (argc != 4) {
		fputs("usage: liar FOLDER ADDRESS SEED\n", stderr);
		return 2;
	}
	seeds[0] = argv[3];
	start(argv[1], argv[2], seeds);
	for (;;) {
		struct pollfd ready = {.fd = xport_fd(liar.xport), .events = POLLIN};

		poll(&ready, 1, 10);
		xport_serve(liar.xport, now_ms());
		if (now_ms() >= sync_next(liar.sync))
			sync_tick(liar.sync, now_ms());
		if (sync_alive(liar.sync) < 2)
			continue;
		invent_members();
		if (!told)
			puts("member");
		told = true;
		fflush(stdout);
	}
}
