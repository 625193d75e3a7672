// SPDX-License-Identifier: GPL-2.0
/* Tests rules with `server-name`: the reader against its plain twin, and whole connections. */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/talks.h"
#include "selftests/support/native_bpf/hello_twin.h"

struct stream {
	uint8_t bytes[TWIN_BYTES];
	size_t nr;
};

static void add_number(struct stream *stream, size_t number, int bytes)
{
	while (bytes--)
		stream->bytes[stream->nr++] = (uint8_t)(number >> bytes * 8);
}

static void add_bytes(struct stream *stream, const void *bytes, size_t nr)
{
	if (bytes)
		memcpy(stream->bytes + stream->nr, bytes, nr);
	else
		memset(stream->bytes + stream->nr, 0x55, nr);
	stream->nr += nr;
}

static void add_name(struct stream *stream, const char *name)
{
	if (!name)
		return;
	add_number(stream, strlen(name) + 5, 4);
	add_number(stream, (strlen(name) + 3) << 8, 3);
	add_number(stream, strlen(name), 2);
	add_bytes(stream, name, strlen(name));
}

/* A ClientHello in records of `record` bytes, with a key of `key` bytes between its names. */
static struct stream tls(const char *first, size_t key, const char *second, size_t record)
{
	struct stream extensions = {}, message = {}, stream = {};

	add_name(&extensions, first);
	add_number(&extensions, 0x00330000 + key, 4);
	add_bytes(&extensions, NULL, key);
	add_name(&extensions, second);
	add_number(&extensions, 0xfe0d0003, 4);
	add_bytes(&extensions, NULL, 3);
	add_number(&message, 0x01000000 + 34 + 3 + 6 + 2 + 2 + extensions.nr, 4);
	add_bytes(&message, NULL, 34);
	add_bytes(&message, "\2id\0\4\x13\1\x13\2\1\0", 11);
	add_number(&message, extensions.nr, 2);
	add_bytes(&message, extensions.bytes, extensions.nr);
	for (size_t at = 0; at < message.nr; at += record) {
		const size_t bytes = record < message.nr - at ? record : message.nr - at;

		add_number(&stream, 0x1603010000 + bytes, 5);
		add_bytes(&stream, message.bytes + at, bytes);
	}
	return stream;
}

static struct stream hello_for(const char *name)
{
	return tls(NULL, 300, name, 16384);
}

static struct stream text(const char *format, const char *word)
{
	struct stream stream;

	stream.nr = (size_t)snprintf((char *)stream.bytes, TWIN_BYTES, format, word);
	return stream;
}

/* ---- The reader ------------------------------------------------------------------------------ */

static struct relay relay;

/* Does the reader find `name` in the whole stream, and does the twin? "": none. */
static bool finds(struct stream stream, const char *name)
{
	relay_begin(&relay);
	relay_send(&relay, 0, stream.bytes, stream.nr, FATE_FIRST_WINS);
	return relay.result == (*name ? HELLO_NAMED : HELLO_NAMELESS) && !relay_wrong(&relay) &&
	       strcmp(relay.name, name) == 0;
}

static const char *letters(size_t nr)
{
	static char name[1024];

	for (size_t i = 0; i < nr; i++)
		name[i] = i % 50 == 49 && i + 1 < nr ? '.' : 'a';
	name[nr] = '\0';
	return name;
}

static void test_names(void)
{
	static const char *const nameless[] = {
		"GET / HTTP/1.0\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a.test\r\nHOST: b.test\r\n\r\n",
		"GET / HTTP/1.1\r\nHost : b.test\r\nHost: a.test\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a.test\r\n .b.test\r\n\r\n",
		"GET / HTTP/1.1\nHost: b.test\r\nHost: a.test\r\n\r\n",
		"GET / HTTP/1.1\r\nA: b\rHost: b.test\r\nHost: a.test\r\n\r\n",
		"GET http://b.test/ HTTP/1.1\r\nHost: a.test\r\n\r\n",
		"CONNECT b.test:443 HTTP/1.1\r\nHost: a.test\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a.test:80@b.test\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a.test b.test\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: [fd00::1]\r\n\r\n",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
		"SSH-2.0-OpenSSH\r\n",
		"EHLO a.test\r\n",
	};

	TEST("the name of a ClientHello is found in lower case, without a final dot")
	{
		CHECK(finds(tls("A.Test", 1800, NULL, 16384), "a.test"));
		CHECK(finds(tls(NULL, 1800, "a-1_b.test.", 100), "a-1_b.test"));
		CHECK(finds(hello_for(letters(253)), letters(253)));
	}
	TEST("a ClientHello with no name, two names or a malformed one is nameless")
	{
		CHECK(finds(hello_for(NULL), ""));
		CHECK(finds(tls("a.test", 10, "b.test", 16384), ""));
		CHECK(finds(hello_for("a..test"), ""));
		CHECK(finds(hello_for("a\x1b[2J.test"), ""));
		CHECK(finds(hello_for(letters(254)), ""));
		CHECK(finds(tls(NULL, 300, "a.test", 1), "") && relay.full);
	}
	TEST("the Host of a request is found without its port")
	{
		CHECK(finds(text("GET / HTTP/1.1\r\nHost: %s\r\n\r\n", "a.test"), "a.test"));
		CHECK(finds(text("PUT /%s HTTP/1.1\r\nHosts: b\r\nhOST:\tA.test.:80 \r\n\r\nHost",
				 letters(1000)),
			    "a.test"));
	}
	TEST("a request that servers may read in two ways, and other protocols, are nameless")
	{
		for (size_t i = 0; i < sizeof(nameless) / sizeof(nameless[0]); i++)
			CHECK(finds(text("%s", nameless[i]), ""));
	}
}

/* Sends the bytes before `end`, then those from `begin` on, for each pair in steps of `step`. */
static bool survives_splits(const struct stream *stream, size_t step)
{
	for (size_t end = 1; end < stream->nr; end++)
		for (size_t begin = end % step; begin <= end; begin += step) {
			relay_begin(&relay);
			if (!relay_send(&relay, 0, stream->bytes, end, FATE_FIRST_WINS) ||
			    relay_wrong(&relay) ||
			    !relay_send(&relay, begin, stream->bytes + begin, stream->nr - begin,
					FATE_LAST_WINS) ||
			    !relay_send(&relay, begin, stream->bytes + begin, end - begin,
					FATE_LAST_WINS) ||
			    relay_wrong(&relay) || strcmp(relay.name, "a.test") != 0)
				return false;
		}
	return true;
}

/* Sends the stream byte by byte. All is lost, and comes again with one byte changed. Returns how
 * many changes the reader refuses, or 0 if the server gets another name. */
static size_t refused_changes(const struct stream *stream)
{
	static const uint8_t values[] = {0, 1, '\n', '\r', ' ', 'b'};
	static struct relay sent;
	size_t refused = 0;

	relay_begin(&sent);
	for (size_t at = 0; at < stream->nr; at++)
		relay_send(&sent, at, stream->bytes + at, 1, FATE_LOST);
	for (size_t i = 0; i < stream->nr * sizeof(values); i++) {
		relay = sent;
		refused += !relay_send(&relay, i / sizeof(values), &values[i % sizeof(values)], 1,
				       FATE_FIRST_WINS);
		if (!relay_send(&relay, 0, stream->bytes, stream->nr, FATE_FIRST_WINS) ||
		    relay_wrong(&relay) || strcmp(relay.name, "a.test") != 0)
			return 0;
	}
	return refused;
}

static void test_segments(void)
{
	const struct stream streams[] = {
		tls("a.test", 20, NULL, 16384),
		tls(NULL, 20, "a.test", 7),
		text("GET /%s HTTP/1.1\r\nAccept: */*\r\nHost: a.test:80\r\n\r\n", "a"),
		text("GET /%s HTTP/1.1\r\nHost: a.test\r\nA: b\r\n\r\n", letters(501)),
	};
	const size_t step = check_quickly() ? 5 : 1;

	for (size_t i = 0; i < sizeof(streams) / sizeof(streams[0]); i++) {
		TEST("the name is found with every split, overlap and repetition of segments")
		{
			CHECK(survives_splits(&streams[i], streams[i].nr > 200 ? 97 : step));
		}
		TEST("no changed byte of a retransmission shows the server another name")
		{
			CHECK(refused_changes(&streams[i]) > 0);
		}
	}
}

/* ---- Connections ----------------------------------------------------------------------------- */

#define DNS	"ask: allow out to 10.1.0.0/16, fd01::/16 service udp 53\n"
#define PAY	"pay: allow out to fqdn \"*.pay.test\" service https, http server-name\n"
#define UPDATES "updates: allow out to fqdn \"updates.test\" service https server-name\n"

static const struct side elsewhere = {GW_MAC, {10, 1, 0, 7}, {0xfd, 1, [15] = 7}};

static void resolves(const char *name, const struct side *to, bool v6)
{
	struct stream message = {};

	add_bytes(&message, "\0\7\1\0\0\1\0\0\0\0\0\0", 12);
	for (const char *label = name; *label; label += *label == '.') {
		const size_t bytes = strcspn(label, ".");

		add_number(&message, bytes, 1);
		add_bytes(&message, label, bytes);
		label += bytes;
	}
	add_number(&message, (v6 ? 28 : 1) << 16 | 1, 5);
	CHECK(sends_bytes(&vm, 5353, &peer, 53, false, message.bytes, message.nr));
	message.bytes[2] = 0x81;
	message.bytes[7] = 1;
	add_number(&message, 0xc00c00000001 | (v6 ? 28 : 1) << 16, 6);
	add_number(&message, 3600 << 16 | (v6 ? 16 : 4), 6);
	add_bytes(&message, v6 ? to->ip6 : to->ip4, v6 ? 16 : 4);
	CHECK(sends_bytes(&peer, 53, &vm, 5353, false, message.bytes, message.nr));
}

static void begin_with(const char *policy)
{
	enforce(policy);
	host_forget(0);
	resolves("api.pay.test", &peer, false);
}

static struct connection dial(uint16_t port, bool v6)
{
	static uint16_t source = 30000;
	struct connection c = call(&vm, source++, &peer, port, v6);

	CHECK(opens(&c));
	return c;
}

static bool greets(struct connection *c, struct stream hello)
{
	return says_bytes(c, 0, hello.bytes, hello.nr);
}

static bool talks(struct connection *c)
{
	return says(c, 1, "answer") && says(c, 0, "more");
}

static bool reaches(const char *name)
{
	struct connection c = dial(443, false);

	return greets(&c, hello_for(name)) && talks(&c);
}

#define DROPS(direction, reason) host_counters(0, direction)->reason.packets

static struct dfw_flow *flow_of(const struct connection *c)
{
	struct dfw_flow_key key = {.local = vports[0].addresses[0],
				   .remote = {{[10] = 0xff, 0xff, 10, 1, 0, 1}},
				   .local_port = c->ports[0],
				   .remote_port = c->ports[1],
				   .protocol = 6};

	return host_flow(0, &key, false);
}

static bool on_fast_path(const struct connection *c)
{
	return !((flow_of(c)->leg_flags[DFW_ORIG] | flow_of(c)->leg_flags[DFW_REPLY]) &
		 DFW_LEG_LINE);
}

static void count_transcript(const struct dfw_flow_key *key, struct dfw_flow *flow, void *nr)
{
	(void)flow;
	*(size_t *)nr += key->protocol == DFW_NOTE_TRANSCRIPT;
}

static size_t transcripts(void)
{
	size_t nr = 0;

	host_flows_each(0, true, count_transcript, &nr);
	return nr;
}

static void find_stale_bytes(const struct dfw_flow_key *key, struct dfw_flow *flow, void *found)
{
	if (dfw_key_is_note(key) && memmem(flow->legs, DFW_NOTE_BYTES, "aaaa", 4))
		*(bool *)found = true;
}

static bool stores_letters(const char *name)
{
	struct connection c;
	bool found = false;

	begin_with(DNS PAY);
	c = dial(443, false);
	greets(&c, hello_for(name));
	host_flows_each(0, true, find_stale_bytes, &found);
	return found;
}

static void test_rules(void)
{
	TEST("a stored name or hello has no bytes of an earlier one")
	{
		CHECK(stores_letters(letters(200)));
		CHECK(!stores_letters("api.pay.test"));
	}
	TEST("a connection passes with a name of the rule, and ends with another or with none")
	{
		struct connection c;

		begin_with(DNS PAY);
		CHECK(reaches("api.pay.test"));
		c = dial(443, false);
		CHECK(!greets(&c, hello_for("evil.test")) &&
		      DROPS(DFW_OUT, other_server_name) == 1);
		CHECK(!flow_of(&c) && !says(&c, 0, "more") && !says(&c, 1, "answer"));
		CHECK(!reaches(NULL) && DROPS(DFW_OUT, no_server_name) == 1);
	}
	TEST("the Host of HTTP counts like a server name, also over IPv6")
	{
		struct connection c;

		begin_with(DNS PAY);
		resolves("api.pay.test", &peer, true);
		c = dial(80, true);
		CHECK(says(&c, 0, "GET / HTTP/1.1\r\nHost: api.pay.test\r\n\r\n") && talks(&c));
		c = dial(80, true);
		CHECK(!says(&c, 0, "GET / HTTP/1.1\r\nHost: evil.test\r\n\r\n"));
	}
	TEST("a name of the rule fails at an address that DNS gave for another name")
	{
		begin_with(DNS "pay: allow out to fqdn \"api.pay.test\", fqdn \"b.test\" "
			       "service https server-name\n");
		resolves("b.test", &elsewhere, false);
		CHECK(!reaches("b.test") && DROPS(DFW_OUT, other_server_name) == 1);
		resolves("b.test", &peer, false);
		CHECK(reaches("b.test"));
	}
	TEST("a name below a wildcard counts only if the VM has resolved that very name")
	{
		begin_with(DNS PAY);
		CHECK(!reaches("other.pay.test") && DROPS(DFW_OUT, other_server_name) == 1);
		resolves("other.pay.test", &peer, false);
		CHECK(reaches("other.pay.test") && reaches("api.pay.test"));
	}
	TEST("two rules share an address, each with its own name")
	{
		begin_with(DNS PAY UPDATES);
		resolves("updates.test", &peer, false);
		CHECK(reaches("updates.test") && reaches("api.pay.test") && !reaches("evil.test"));
	}
	TEST("later rules decide a connection that fails the name")
	{
		struct connection c;

		begin_with(DNS PAY "web: allow out to 10.1.0.1 service http max-flows 1\n");
		c = dial(80, false);
		CHECK(says(&c, 1, "220 the server speaks first") && talks(&c) && on_fast_path(&c));
		CHECK(flow_of(&c)->rule == policy_rule_id("default", "web"));
		c = dial(80, false);
		CHECK(!says(&c, 0, "nameless") && DROPS(DFW_OUT, rule_limit) == 1);
	}
	TEST("in monitor mode another name is recorded once, and passes until that mode ends")
	{
		struct connection c;

		begin_with(DNS PAY);
		c = dial(443, false);
		vport_config(0, 0)->flags |= DFW_VPORT_MONITOR;
		vport_config(0, 1)->flags |= DFW_VPORT_MONITOR;
		CHECK(greets(&c, hello_for("evil.test")) && talks(&c) && on_fast_path(&c));
		CHECK(flow_of(&c)->on_change == DFW_ON_CHANGE_MONITORED);
		enforce(DNS PAY);
		CHECK(!talks(&c) && DROPS(DFW_IN, other_server_name) == 1);
	}
	TEST("QUIC is rejected beside HTTPS")
	{
		begin_with(DNS PAY "rest: allow out service udp\n");
		CHECK(!sends(&vm, 4000, &peer, 443, false, "quic") &&
		      DROPS(DFW_OUT, rejected) == 1);
		CHECK(sends(&vm, 4000, &peer, 80, false, "other"));
		CHECK(sends(&vm, 4000, &elsewhere, 443, false, "quic"));
	}
}

/* Sends a segment of the VM in two fragments. Returns how many pass. */
static int fragments_passed(const struct connection *c, uint32_t id)
{
	const struct tcp_fields fields = {.source = c->ports[0],
					  .destination = c->ports[1],
					  .seq = c->seq[0],
					  .ack = c->seq[1],
					  .flags = TH_ACK,
					  .window = 1000,
					  .bytes = 780};
	struct frame whole = frame_ip(&vm, &peer, false, 6);
	int passed = 0;

	frame_tcp(&whole, &fields);
	frame_done(&whole);
	for (size_t at = 0; at < 800; at += 400) {
		struct frame f = frame_fragment(&whole, at, 400, !at, id);

		passed += frame_passes(&f, &vm, "", 0);
	}
	return passed;
}

static void test_undecided(void)
{
	const struct stream good = hello_for("api.pay.test"), evil = hello_for("api.bad.test");

	TEST("no data of the server pass before the name is known")
	{
		struct connection c;

		begin_with(DNS PAY);
		c = dial(443, false);
		CHECK(says_bytes(&c, 0, good.bytes, 100) && says(&c, 1, "") && !on_fast_path(&c));
		CHECK(!says(&c, 1, "early") && DROPS(DFW_IN, no_server_name) == 1);
	}
	TEST("a flow is undecided for a limited time")
	{
		struct connection early, late;

		begin_with(DNS PAY);
		early = dial(443, false);
		late = dial(443, false);
		host_now_ns += (DFW_HELLO_SECONDS - 1) * NS_PER_SECOND;
		CHECK(greets(&early, good));
		host_now_ns += 2 * NS_PER_SECOND;
		CHECK(!greets(&late, good) && DROPS(DFW_OUT, no_server_name) == 1);
	}
	TEST("...and for a limited number of bytes")
	{
		struct connection c;
		size_t sent = 0;

		begin_with(DNS PAY);
		c = dial(80, false);
		CHECK(says(&c, 0, "GET /"));
		while (sent < 2 * DFW_HELLO_BYTES && says(&c, 0, letters(512)) && says(&c, 1, ""))
			sent += 512;
		CHECK(sent == DFW_HELLO_BYTES - 512 && DROPS(DFW_OUT, no_server_name) == 1);
	}
	TEST("a segment after a gap is dropped, and passes in its turn")
	{
		struct connection c;

		begin_with(DNS PAY);
		c = dial(443, false);
		CHECK(!passes_bytes(&c, 0, c.seq[0] + 200, TH_ACK, good.bytes + 200,
				    good.nr - 200));
		CHECK(DROPS(DFW_OUT, hello_segment) == 1);
		CHECK(says_bytes(&c, 0, good.bytes, 200));
		CHECK(says_bytes(&c, 0, good.bytes + 200, good.nr - 200) && talks(&c));
	}
	TEST("a hello cannot be replaced until the server has it; then the flow takes the fast "
	     "path")
	{
		struct connection c;
		uint32_t begin;

		begin_with(DNS PAY);
		c = dial(443, false);
		begin = c.seq[0];
		CHECK(passes_bytes(&c, 0, begin, TH_ACK, good.bytes, good.nr) && says(&c, 1, ""));
		CHECK(!passes_bytes(&c, 0, begin, TH_ACK, evil.bytes, evil.nr));
		CHECK(DROPS(DFW_OUT, hello_segment) == 1);
		CHECK(greets(&c, good) && !on_fast_path(&c) && transcripts() == 1);
		CHECK(says(&c, 1, "") && on_fast_path(&c) && transcripts() == 0);
	}
	TEST("...also after a RST, which the server may never get")
	{
		struct connection c;

		begin_with(DNS PAY);
		c = dial(443, false);
		CHECK(passes_bytes(&c, 0, c.seq[0], TH_ACK, good.bytes, good.nr));
		CHECK(passes(&c, 0, c.seq[0], TH_RST, ""));
		CHECK(!passes_bytes(&c, 0, c.seq[0], TH_ACK, evil.bytes, evil.nr) &&
		      greets(&c, good));
	}
	TEST("urgent data, and data in a SYN, do not get past the reader")
	{
		struct connection c = call(&vm, 2000, &peer, 443, false);

		begin_with(DNS PAY);
		CHECK(!passes_bytes(&c, 0, 1000, TH_SYN, evil.bytes, evil.nr));
		CHECK(opens(&c) && !passes(&c, 0, c.seq[0], TH_ACK | TCP_URG, ""));
		CHECK(greets(&c, good) && talks(&c));
		CHECK(!passes_bytes(&c, 0, 9000, TH_SYN, evil.bytes, evil.nr));
		CHECK(passes(&c, 0, 9000, TH_SYN, "") && DROPS(DFW_OUT, hello_segment) == 3);
	}
	TEST("a new connection with the same ports does not inherit the name")
	{
		for (int reset = 0; reset < 2; reset++) {
			struct connection c;

			begin_with(DNS PAY);
			c = dial(443, false);
			CHECK(greets(&c, good) && talks(&c) && says(&c, 1, ""));
			CHECK(passes(&c, 0, c.seq[0] - 1, TH_SYN, "") &&
			      passes(&c, 0, 900000, TH_SYN, ""));
			CHECK(!reset || passes(&c, 0, c.seq[0], TH_RST, ""));
			CHECK(!passes(&c, 1, c.seq[1], TH_SYN | TH_ACK, ""));
			if (reset)
				continue;
			c.seq[0] = 900001;
			CHECK(passes(&c, 1, c.seq[1]++, TH_SYN | TH_ACK, "") && !greets(&c, evil));
		}
	}
	TEST("no fragment passes until the server has the hello")
	{
		struct connection c;

		begin_with(DNS PAY);
		c = dial(443, false);
		CHECK(fragments_passed(&c, 1) == 0);
		CHECK(greets(&c, good) && fragments_passed(&c, 2) == 0);
		CHECK(says(&c, 1, "") && fragments_passed(&c, 3) == 2);
	}
	TEST("a flow has no name if the server acknowledges bytes that another host has passed")
	{
		struct connection c;

		begin_with(DNS PAY);
		c = dial(443, false);
		CHECK(passes(&c, 0, c.seq[0]++, TH_ACK | TH_FIN, "") && says(&c, 1, ""));
		c = dial(443, false);
		c.seq[0] += 100;
		CHECK(says(&c, 0, "") && !says(&c, 1, "") && DROPS(DFW_IN, no_server_name) == 1);
		CHECK(!greets(&c, good));
	}
	TEST("a connection that is picked up has no name")
	{
		struct connection c = call(&vm, 2000, &peer, 443, false);

		begin_with("profile default { strict off }\n" DNS PAY);
		CHECK(!greets(&c, good) && DROPS(DFW_OUT, no_server_name) == 1);
		CHECK(reaches("api.pay.test"));
	}
}

#define KEEPS	 "pay: allow out to fqdn \"*.pay.test\" service https server-name on-change keep\n"
#define NAMELESS "pay: allow out to fqdn \"*.pay.test\" service https\n"

static void test_changes(void)
{
	const struct stream good = hello_for("api.pay.test"), evil = hello_for("api.bad.test");

	TEST("a new policy decides a flow by the name that it has shown")
	{
		struct connection pays, updates;

		begin_with(DNS PAY UPDATES);
		pays = dial(443, false);
		CHECK(greets(&pays, good) && talks(&pays));
		enforce(DNS UPDATES PAY);
		CHECK(talks(&pays) && on_fast_path(&pays));
		enforce(DNS NAMELESS UPDATES);
		CHECK(talks(&pays));
		enforce(DNS PAY UPDATES);
		CHECK(talks(&pays));
		resolves("updates.test", &peer, false);
		updates = dial(443, false);
		CHECK(greets(&updates, hello_for("updates.test")) && talks(&updates));
		enforce(DNS UPDATES);
		CHECK(talks(&updates) && !says(&pays, 1, "answer"));
		CHECK(DROPS(DFW_IN, other_server_name) == 1);
	}
	TEST("a long name lasts as long as its flow")
	{
		const struct stream name = text("%s.pay.test", letters(240));
		struct connection c;

		begin_with(DNS PAY);
		resolves((const char *)name.bytes, &peer, false);
		c = dial(443, false);
		CHECK(greets(&c, hello_for((const char *)name.bytes)) && talks(&c));
		for (int i = 0; i < 30; i++) {
			host_now_ns += 300 * NS_PER_SECOND;
			host_sweep(0, DFW_SWEEP_EXPIRED, NULL);
		}
		enforce(DNS PAY);
		CHECK(talks(&c));
	}
	TEST("a flow whose hello has passed unread ends under such a rule")
	{
		struct connection c;

		begin_with(DNS NAMELESS);
		c = dial(443, false);
		CHECK(greets(&c, evil) && talks(&c) && on_fast_path(&c));
		enforce(DNS PAY);
		CHECK(!greets(&c, good) && DROPS(DFW_OUT, no_server_name) == 1);
	}
	TEST("a new policy leaves a flow undecided, and keeps only a decided one")
	{
		struct connection c, bad;

		begin_with(DNS KEEPS);
		c = dial(443, false);
		bad = dial(443, false);
		CHECK(says_bytes(&c, 0, good.bytes, good.nr - 12));
		enforce(DNS KEEPS);
		CHECK(!greets(&bad, evil));
		CHECK(says_bytes(&c, 0, good.bytes + good.nr - 12, 12) && talks(&c));
		enforce(DNS);
		CHECK(talks(&c) && on_fast_path(&c));
	}
}

int main(void)
{
	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_put_vport(0, 0, 0, 0);
	test_names();
	test_segments();
	test_rules();
	test_undecided();
	test_changes();
	compiled_free(current.compiled);
	policy_free(current.policy);
	return check_done();
}
