// SPDX-License-Identifier: GPL-2.0
/* Tests the transport over real sockets, with several hosts in one process on the loopback
 * device. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <time.h>

#include <nanomsg/nn.h>
#include <nanomsg/survey.h>
#include <sodium.h>

#include "selftests/support/classifier/random.h"
#include "selftests/support/check.h"
#include "selftests/support/loopback.h"
#include "selftests/cluster/secure_cluster.h"
#include "sync/daemon/transport/xport.h"
#include "sync/secure/address.h"
#include "sync/secure/gate.h"
#include "common/base/util.h"

#define HOSTS	  3
#define FRAMES	  400
#define BASE_PORT 29472

struct host {
	struct xport *xport;
	struct identity *identity; /* a copy */
	uint32_t id;
	uint32_t incarnation;
	char address[WIRE_TEXT_LEN];
	uint64_t datagrams;
	uint64_t frames;
	uint64_t disorder;
	uint64_t ready;
	uint32_t from;
	char last[64];
	uint64_t trust_bundle;
	uint64_t renewed;
	bool echo;
};

static struct test_cluster cluster;
static struct host hosts[HOSTS + 1];

static int64_t now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static void on_datagram(void *data, uint32_t from, const void *bytes, size_t nr)
{
	struct host *host = data;

	host->datagrams++;
	host->from = from;
	snprintf(host->last, sizeof(host->last), "%.*s", (int)nr, (const char *)bytes);
	if (host->echo)
		xport_send(host->xport, from, bytes, nr);
}

static void on_frame(void *data, uint32_t from, const void *bytes, size_t nr)
{
	struct host *host = data;
	uint64_t number;

	if (nr >= sizeof(number)) {
		memcpy(&number, bytes, sizeof(number));
		host->disorder += number != host->frames;
	}
	host->from = from;
	host->frames++;
}

static void on_bulk_ready(void *data, uint32_t to)
{
	struct host *host = data;

	(void)to;
	host->ready++;
}

static void on_trust_bundle(void *data, const struct trust_bundle *trust_bundle)
{
	struct host *host = data;

	host->trust_bundle = trust_bundle->version;
}

static void on_renewed(void *data, const struct certificate *certificate)
{
	struct host *host = data;

	host->renewed = certificate->serial;
}

static int host_open(struct host *host)
{
	const struct channels_config config = {
		.identity = host->identity,
		.incarnation = ++host->incarnation,
		.address = host->address,
		.user.data = host,
		.user.on_datagram = on_datagram,
		.user.on_frame = on_frame,
		.user.on_bulk_ready = on_bulk_ready,
		.user.on_trust_bundle = on_trust_bundle,
		.user.on_renewed = on_renewed,
	};

	return xport_open(&config, 0, now_ms(), &host->xport);
}

static void host_make(struct host *host, struct test_cluster *of, uint32_t id)
{
	host->id = id;
	host->identity = test_identity(of, id);
	snprintf(host->address, sizeof(host->address), "127.0.0.1:%u", BASE_PORT + 2 * id);
}

static void host_close(struct host *host)
{
	xport_close(host->xport);
	host->xport = NULL;
}

static void serve(void)
{
	struct pollfd fds[HOSTS + 1];
	int64_t next = now_ms() + 20;
	nfds_t nr = 0;

	for (size_t i = 0; i <= HOSTS; i++) {
		if (!hosts[i].xport)
			continue;
		fds[nr++] = (struct pollfd){.fd = xport_fd(hosts[i].xport), .events = POLLIN};
		if (xport_next(hosts[i].xport) < next)
			next = xport_next(hosts[i].xport);
	}
	next -= now_ms();
	poll(fds, nr, next > 0 ? (int)next : 0);
	for (size_t i = 0; i <= HOSTS; i++)
		if (hosts[i].xport)
			xport_serve(hosts[i].xport, now_ms());
}

/* Returns whether the condition has come to hold. It need not go on holding. */
#define SERVE_UNTIL(condition, ms)                                           \
	({                                                                   \
		int64_t serve_end = now_ms() + (ms);                         \
		bool serve_holds;                                            \
                                                                             \
		while (!(serve_holds = (condition)) && now_ms() < serve_end) \
			serve();                                             \
		serve_holds;                                                 \
	})

static void say(struct host *from, const struct host *to, const char *text)
{
	xport_send(from->xport, to->id, text, strlen(text));
}

/* Repeats a message until it arrives, as the core does with important ones. */
static bool reaches(struct host *from, struct host *to, const char *text, int64_t ms)
{
	int64_t end = now_ms() + ms, again = 0;

	to->last[0] = '\0';
	while (strcmp(to->last, text) != 0 && now_ms() < end) {
		if (now_ms() >= again) {
			say(from, to, text);
			again = now_ms() + 100;
		}
		serve();
	}
	return strcmp(to->last, text) == 0 && to->from == from->id;
}

static void send_frames(struct host *from, const struct host *to, uint64_t nr)
{
	static uint8_t frame[WIRE_FRAME];
	int64_t end = now_ms() + 60000;

	for (uint64_t i = 0; i < nr && now_ms() < end;) {
		memcpy(frame, &i, sizeof(i));
		if (xport_bulk(from->xport, to->id, frame, sizeof(frame)) == 0)
			i++;
		else
			serve();
	}
}

#define COUNTER(host, name) (xport_counters((host)->xport)->name)

static struct host *const a = &hosts[0], *const b = &hosts[1], *const c = &hosts[2];
static struct host *const stranger = &hosts[3];

static void forms_of_addresses(void)
{
	TEST("addresses have one form, and are numeric")
	{
		char canonical[WIRE_TEXT_LEN];

		CHECK(address_canonical("10.0.0.1:7472", canonical) == 0);
		CHECK(address_canonical("[2001:DB8:0::1]:7472", canonical) == 0);
		CHECK_TEXT(canonical, "[2001:db8::1]:7472");
		CHECK(address_canonical("example.org:7472", canonical) == -EINVAL);
		CHECK(address_canonical("10.0.0.1", canonical) == -EINVAL);
		CHECK(address_canonical("10.0.0.1:0", canonical) == -EINVAL);
		CHECK(address_canonical("10.0.0.1:65535", canonical) == -EINVAL);
		CHECK(address_canonical("10.0.0.1:7472x", canonical) == -EINVAL);
	}
}

static void planes_open(void)
{
	TEST("hosts open their planes, and an address that is in use is refused")
	{
		struct host twin;

		for (size_t i = 0; i < HOSTS; i++)
			CHECK(host_open(&hosts[i]) == 0);
		twin = hosts[0];
		CHECK(host_open(&twin) == -EADDRINUSE);
	}
}

/* Whether a connection to this port gives up on data that stay unacknowledged. */
static bool has_time_limit(uint16_t port)
{
	for (int fd = 0; fd < 256; fd++) {
		struct sockaddr_in to = {};
		int ms = 0;

		getpeername(fd, (struct sockaddr *)&to, &(socklen_t){sizeof(to)});
		getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, &(socklen_t){sizeof(ms)});
		if (ntohs(to.sin_port) == port && ms > 0)
			return true;
	}
	return false;
}

/* Writes a hello with a random defect. Returns its length, and counts the defect in `expected`. */
static size_t spoil_hello(uint8_t packet[256], struct channel_counters *expected)
{
	const struct gate *gate = channels_gate(xport_channels(a->xport));
	uint8_t *plain = packet + GATE_HEADROOM;
	const uint8_t *nonce = plain - crypto_aead_xchacha20poly1305_ietf_NPUBBYTES;
	struct writer writer;
	size_t nr;

	packet_begin(&writer, plain, 100);
	put_u32(&writer, 8);
	put_u32(&writer, 1);
	put_text(&writer, "127.0.0.1:1");
	nr = writer_used(&writer);
	if (one_in(3)) {
		expected->malformed++;
		return gate_seal(gate, SECURE_HELLO, packet, below((uint32_t)nr));
	}
	gate_seal(gate, SECURE_HELLO, packet, nr);
	switch (below(5)) {
	case 0:
		expected->unknown_type++;
		packet[0]++;
		break;
	case 1:
		expected->wrong_cluster++;
		packet[2 + below(2)]++;
		break;
	case 2:
		expected->forged++;
		plain[below((uint32_t)nr)]++;
		break;
	case 3:
		expected->truncated++;
		return 1 + below(GATE_BYTES - 1);
	default:
		expected->other_protocol++;
		CHECK_EQ(gate_open(gate, packet, nr + GATE_BYTES, &(struct reader){}), 0);
		packet[1]++;
		crypto_aead_xchacha20poly1305_ietf_encrypt(plain, NULL, plain, nr, packet,
							   nonce - packet, NULL, nonce, gate->key);
	}
	return nr + GATE_BYTES;
}

static bool has_counted(const struct channel_counters *expected)
{
	const struct channel_counters *now = channels_counters(xport_channels(a->xport));

	return now->malformed == expected->malformed && now->forged == expected->forged &&
	       now->unknown_type == expected->unknown_type &&
	       now->wrong_cluster == expected->wrong_cluster &&
	       now->truncated == expected->truncated &&
	       now->other_protocol == expected->other_protocol;
}

/* The test plays a peer that `a` dials, on a plain socket. */
static struct {
	int listener, fd;
	struct {
		uint64_t length;
		uint32_t survey;
		uint8_t packet[256];
	} hello;
} played = {.fd = -1};

static void send_hello(void)
{
	if (played.hello.length)
		send(played.fd, &played.hello, sizeof(uint64_t) + be64toh(played.hello.length),
		     MSG_NOSIGNAL);
}

/* On a busy machine `a` may give up a connection and dial again. The new one gets the hello that is
 * still awaited. Returns `is_done`. */
static bool play_unless(bool is_done)
{
	static const uint8_t surveyor_header[8] = {0, 'S', 'P', 0, 0, NN_SURVEYOR};
	const int fd = is_done ? -1 : accept(played.listener, NULL, NULL);

	if (fd >= 0) {
		close(played.fd);
		played.fd = fd;
		send(fd, surveyor_header, sizeof(surveyor_header), MSG_NOSIGNAL);
		send_hello();
	}
	return is_done;
}

/* No other host has a reason to look at the process's sockets yet. */
static void dialled_peer(void)
{
	played.listener = bind_place(SOCK_STREAM | SOCK_NONBLOCK);
	TEST("a dialled connection gets a time limit for unacknowledged data")
	{
		SERVE_UNTIL(false, 100);
		CHECK_EQ(listen(played.listener, 8), 0);
		xport_send_seed(a->xport, place_text(), "?", 1);
		CHECK(SERVE_UNTIL(play_unless(has_time_limit(ntohs(place.sin_port))), 30000));
	}
	TEST("each defect of a hello is counted under its own name")
	{
		struct channel_counters expected = *channels_counters(xport_channels(a->xport));

		played.hello.survey = htobe32(0x80000001);
		for (int i = 0; i < 60 && check_state.ok; i++) {
			const size_t nr = spoil_hello(played.hello.packet, &expected);

			played.hello.length = htobe64(sizeof(played.hello.survey) + nr);
			send_hello();
			CHECK(SERVE_UNTIL(play_unless(has_counted(&expected)), 30000));
		}
	}
	close(played.fd);
	close(played.listener);
}

static bool has_no_work(const struct host *host)
{
	return poll(&(struct pollfd){.fd = xport_fd(host->xport), .events = POLLIN}, 1, 0) == 0;
}

static void seed_is_found(void)
{
	TEST("a message to a seed's address finds the host there, and makes a session")
	{
		xport_send_seed(a->xport, b->address, "hello", 5);
		CHECK(SERVE_UNTIL(b->datagrams, 30000));
		CHECK(b->from == a->id);
		CHECK_TEXT(b->last, "hello");
	}
}

static void answer_comes_back(void)
{
	TEST("the other one can answer without knowing more")
	{
		say(b, a, "answer");
		CHECK(SERVE_UNTIL(a->datagrams, 30000));
		CHECK_TEXT(a->last, "answer");
		CHECK(channels_certificate(xport_channels(a->xport), b->id) != NULL);
	}
}

static void known_and_unknown_addresses(void)
{
	TEST("a host of known address is reached; one of unknown address is not, and that is "
	     "counted")
	{
		uint64_t before = COUNTER(a, no_route);

		say(a, c, "nowhere");
		CHECK(COUNTER(a, no_route) == before + 1);
		CHECK(xport_peer(a->xport, c->id, c->address) == 0);
		CHECK(reaches(a, c, "somewhere", 30000));
	}
}

static void frames_in_order(void)
{
	TEST("frames come whole and in order")
	{
		send_frames(a, b, FRAMES);
		CHECK(SERVE_UNTIL(b->frames == FRAMES, 30000));
		CHECK(b->disorder == 0);
		CHECK(COUNTER(b, frames_out_of_order) == 0);
		CHECK(COUNTER(a, frames_lost) == 0);
		CHECK(a->ready > 0);
	}
	TEST("afterwards, nothing keeps the hosts awake")
	{
		for (size_t i = 0; i < HOSTS; i++)
			CHECK(SERVE_UNTIL(has_no_work(&hosts[i]), 30000));
	}
}

/* A third party, which a has dialled, sends b's hello. */
static void hello_from_elsewhere(void)
{
	TEST("a hello that comes over another connection does not take over a working one")
	{
		const int ear = nn_socket(AF_SP, NN_RESPONDENT);
		const int mouth = nn_socket(AF_SP, NN_SURVEYOR);
		char hello[512], url[WIRE_TEXT_LEN + 8];
		uint64_t taken, forged;
		int nr = -1;

		snprintf(url, sizeof(url), "tcp://%s", b->address);
		CHECK(nn_connect(ear, url) >= 0);
		CHECK(SERVE_UNTIL(nr > 0 || (nr = nn_recv(ear, hello, sizeof(hello), NN_DONTWAIT)) >
						    0,
				  30000));
		snprintf(url, sizeof(url), "tcp://127.0.0.1:%u", BASE_PORT);
		CHECK(nn_bind(mouth, url) >= 0 && xport_peer(a->xport, 9, url + 6) == 0);
		xport_send(a->xport, 9, "?", 1);
		CHECK(SERVE_UNTIL(nn_get_statistic(mouth, NN_STAT_CURRENT_CONNECTIONS), 30000));
		CHECK(reaches(a, b, "before", 30000) && reaches(b, a, "back", 30000));
		taken = COUNTER(a, hellos_taken);
		forged = COUNTER(a, forged);
		/* Each spoilt hello follows a whole one, and shows that a has read that. */
		for (int i = 0; nr > 0 && i < 300 && COUNTER(a, forged) == forged; i++) {
			for (int spoilt = 0; spoilt < 2; spoilt++, hello[nr - 1] ^= 1) {
				nn_send(mouth, hello, (size_t)nr, 0);
				SERVE_UNTIL(COUNTER(a, forged) > forged, 50);
			}
		}
		CHECK(COUNTER(a, forged) > forged);
		CHECK(COUNTER(a, hellos_taken) == taken);
		nn_close(ear);
		nn_close(mouth);
	}
}

static bool hears_hello(int ear)
{
	char hello[512];

	return nn_recv(ear, hello, sizeof(hello), NN_DONTWAIT) > 0;
}

static void hello_for_newcomer(void)
{
	TEST("a new connection gets a hello, and the others get none")
	{
		char url[WIRE_TEXT_LEN + 8];
		int ears[2];

		snprintf(url, sizeof(url), "tcp://%s", b->address);
		for (size_t i = 0; i < ARRAY_SIZE(ears); i++) {
			bool heard = false;

			ears[i] = nn_socket(AF_SP, NN_RESPONDENT);
			CHECK(nn_connect(ears[i], url) >= 0);
			CHECK(SERVE_UNTIL(heard || (heard = hears_hello(ears[i])), 30000));
		}
		CHECK(reaches(b, a, "later", 30000));
		CHECK(!hears_hello(ears[0]));
		nn_close(ears[0]);
		nn_close(ears[1]);
	}
}

static void restart_of_one(void)
{
	TEST("a host that restarts is reached again, and its frames start over")
	{
		host_close(b);
		b->frames = b->disorder = 0;
		CHECK(host_open(b) == 0);
		CHECK(reaches(a, b, "again", 30000));
		send_frames(a, b, 50);
		CHECK(SERVE_UNTIL(b->frames == 50, 30000));
		CHECK(b->disorder == 0);
	}
}

static void restart_of_both(void)
{
	TEST("both sides restart")
	{
		host_close(a);
		host_close(b);
		CHECK(host_open(a) == 0 && host_open(b) == 0);
		xport_peer(a->xport, b->id, b->address);
		CHECK(reaches(a, b, "both", 30000));
		CHECK(reaches(b, a, "ways", 30000));
	}
}

static void another_cluster(void)
{
	TEST("a host of another cluster learns and changes nothing")
	{
		struct test_cluster other;

		test_cluster_make(&other, 2);
		host_make(stranger, &other, 9);
		CHECK(host_open(stranger) == 0);
		xport_send_seed(stranger->xport, a->address, "let me in", 9);
		SERVE_UNTIL(COUNTER(stranger, wrong_cluster), 30000);
		CHECK(COUNTER(stranger, wrong_cluster) > 0);
		CHECK(COUNTER(stranger, sessions) == 0);
		CHECK(!channels_certificate(xport_channels(a->xport), 9));
		host_close(stranger);
		identity_free(stranger->identity);
	}
}

static void trust_bundle_reaches_all(void)
{
	TEST("a trust bundle made at one host reaches all, and cuts off revoked hosts")
	{
		trust_bundle_revoke(&cluster.trust_bundle, c->id, REVOKED_FOR_GOOD);
		test_cluster_sign(&cluster);
		CHECK(channels_trust_bundle(xport_channels(a->xport), cluster.trust_bundle.bytes,
					    cluster.trust_bundle.nr) == 0);
		CHECK(SERVE_UNTIL(b->trust_bundle == cluster.trust_bundle.version, 30000));
		CHECK(channels_trust_bundle(xport_channels(a->xport), cluster.trust_bundle.bytes,
					    cluster.trust_bundle.nr) == -ESTALE);
		a->datagrams = b->datagrams = 0;
		xport_peer(c->xport, b->id, b->address);
		for (int i = 0; i < 10; i++) {
			say(c, b, "still there?");
			say(c, a, "still there?");
			SERVE_UNTIL(COUNTER(b, revoked) > 2, 200);
		}
		CHECK(COUNTER(b, revoked) > 0);
		CHECK(a->datagrams == 0 && b->datagrams == 0);
	}
}

static void renewed_certificate(void)
{
	TEST("a renewed certificate is handed to its host")
	{
		struct identity *renewed = test_identity_copy(b->identity);

		test_certify(&cluster, renewed, b->id);
		CHECK(channels_renew(xport_channels(a->xport), &renewed->certificate) == 0);
		CHECK(reaches(a, b, "renewal", 30000));
		CHECK(SERVE_UNTIL(b->renewed == renewed->certificate.serial, 30000));
		CHECK(SERVE_UNTIL(channels_certificate(xport_channels(a->xport), b->id)->serial ==
					  renewed->certificate.serial,
				  30000));
		identity_free(renewed);
	}
}

int main(void)
{
	test_cluster_make(&cluster, 1);
	for (uint32_t i = 0; i < HOSTS; i++)
		host_make(&hosts[i], &cluster, i + 1);

	forms_of_addresses();
	planes_open();
	dialled_peer();
	seed_is_found();
	answer_comes_back();
	known_and_unknown_addresses();
	frames_in_order();
	hello_from_elsewhere();
	hello_for_newcomer();
	restart_of_one();
	restart_of_both();
	another_cluster();
	trust_bundle_reaches_all();
	renewed_certificate();
	for (size_t i = 0; i < HOSTS; i++) {
		host_close(&hosts[i]);
		identity_free(hosts[i].identity);
	}
	return check_done();
}
