// SPDX-License-Identifier: GPL-2.0
/*
 * Tests protocols whose payload names the ports or addresses of later flows: how the datapath reads
 * the payload, and which flows it then allows.
 */
#include <arpa/inet.h>

#include "selftests/support/check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/talks.h"
#include "selftests/support/native_bpf/helpers_twin.h"

static const struct side other = {GW_MAC, {10, 1, 0, 7}, {0xfd, 1, [15] = 7}};

static bool connects(const struct side *from, uint16_t source, const struct side *to,
		     uint16_t destination, bool v6)
{
	struct connection c = call(from, source, to, destination, v6);

	return opens(&c) && says(&c, 0, "data") && says(&c, 1, "data");
}

/* ---- FTP ------------------------------------------------------------------------------------- */

#define CLIENT "files: allow out service ftp\n"
#define SERVER "files: allow in service ftp\n"

static uint16_t client_port = 30000;

/* Returns a control connection on which both ends have sent data. Removes all other flows. */
static struct connection session_at(const struct side *client, const struct side *server,
				    uint16_t port, bool v6)
{
	struct connection c = call(client, client_port++, server, port, v6);

	host_forget(0);
	CHECK(opens(&c));
	CHECK(says(&c, 1, "220-Welcome.\r\n220 Ready.\r\n"));
	CHECK(says(&c, 0, "USER anonymous\r\n"));
	return c;
}

static struct connection session(const struct side *client, const struct side *server, bool v6)
{
	return session_at(client, server, 21, v6);
}

static void test_passive(void)
{
	static const char *const answers[] = {
		"227 Entering Passive Mode (10,1,0,1,200,10)\r\n",
		"227 =10,1,0,1,200,10\r\n",
		"227 Port 1 of 2: 192,168,0,1,200,10.\r\n",
		"229 Entering Extended Passive Mode (|||51210|)\r\n",
		"229 Go on (!!!51210!)\r\n",
		"200 Type set.\r\n227 Entering Passive Mode (10,1,0,1,200,10)\r\n",
	};

	for (int i = 0; i < 12; i++) {
		bool v6 = i & 1;

		TEST("a client may connect once to the port that its FTP server has named")
		{
			struct connection c;

			enforce(CLIENT);
			c = session(&vm, &peer, v6);
			CHECK(!connects(&vm, 2000, &peer, 51210, v6));
			CHECK(says(&c, 1, answers[i / 2]));
			CHECK(!connects(&vm, 2000, &other, 51210, v6));
			CHECK(!connects(&vm, 2000, &peer, 51211, v6));
			CHECK(!connects(&peer, 51210, &vm, 2000, v6));
			CHECK(connects(&vm, 2000, &peer, 51210, v6));
			CHECK(!connects(&vm, 2001, &peer, 51210, v6));
			CHECK(says(&c, 0, "QUIT\r\n"));
		}
	}
	TEST("a VM that is an FTP server is reached at the port that it has named")
	{
		struct connection c;

		enforce(SERVER);
		c = session(&peer, &vm, false);
		CHECK(says(&c, 1, "227 Entering Passive Mode (10,0,0,2,4,1)\r\n"));
		CHECK(!connects(&other, 2000, &vm, 1025, false));
		CHECK(connects(&peer, 2000, &vm, 1025, false));
	}
}

static void test_active(void)
{
	static const char *const commands[] = {
		"PORT 10,0,0,2,200,10\r\n",
		"port 10,0,0,2,200,10\r\n",
		"EPRT |1|10.0.0.2|51210|\r\n",
		"EPRT |2|fd00::2|51210|\r\n",
		"TYPE I\r\nEPRT !2!fd00::2!51210!\r\nLIST\r\n",
	};

	for (int i = 0; i < 10; i++) {
		bool v6 = i & 1;

		TEST("an FTP server may connect once to the port that its client has named")
		{
			struct connection c;

			enforce(CLIENT);
			c = session(&vm, &peer, v6);
			CHECK(says(&c, 0, commands[i / 2]));
			CHECK(!connects(&other, 20, &vm, 51210, v6));
			CHECK(!connects(&vm, 51210, &peer, 20, v6));
			CHECK(connects(&peer, 20, &vm, 51210, v6));
			CHECK(!connects(&peer, 2001, &vm, 51210, v6));
		}
	}
	TEST("a VM that is an FTP server may connect to the port that its client has named")
	{
		struct connection c;

		enforce(SERVER);
		c = session(&peer, &vm, true);
		CHECK(says(&c, 0, "EPRT |2|fd01::1|51210|\r\n"));
		CHECK(connects(&vm, 20, &peer, 51210, true));
	}
}

/* Checks that `text` opens no port. `before` is sent first, in its own segment. */
static void opens_nothing(const char *before, const char *text, uint16_t port, int from)
{
	struct connection c = session(&vm, &peer, false);

	if (before)
		CHECK(says(&c, from, before));
	CHECK(says(&c, from, text));
	CHECK(from ? !connects(&vm, 2000, &peer, port, false)
		   : !connects(&peer, 20, &vm, port, false));
}

#define PASSIVE "227 Entering Passive Mode (10,1,0,1,200,10)\r\n"

static void test_forgery(void)
{
	enforce(CLIENT);
	TEST("an invalid port, or one below 1024, is not expected")
	{
		opens_nothing(NULL, "227 Passive (10,1,0,1,0,80)\r\n", 80, 1);
		opens_nothing(NULL, "PORT 10,0,0,2,0,22\r\n", 22, 0);
		opens_nothing(NULL, "EPRT |1|10.0.0.2|22|\r\n", 22, 0);
		opens_nothing(NULL, "EPRT |1|10.0.0.2|116746|\r\n", 51210, 0);
		opens_nothing(NULL, "227 Passive (10,1,0,1,456,10)\r\n", 51210, 1);
		opens_nothing(NULL, "227 Passive (10,1,0,1,200)\r\n", 51210, 1);
	}
	TEST("only the server's answers and the client's commands count")
	{
		opens_nothing(NULL, "PORT 10,1,0,1,200,10\r\n", 51210, 1);
		opens_nothing(NULL, PASSIVE, 51210, 0);
	}
	TEST("a segment that starts within a line names no port")
	{
		opens_nothing("550 No such file: ", PASSIVE, 51210, 1);
		opens_nothing("RETR ", "PORT 10,0,0,2,200,10\r\n", 51210, 0);
		opens_nothing(NULL, "550 " PASSIVE, 51210, 1);
	}
	TEST("a retransmission that starts within a line names no port")
	{
		struct connection c = session(&vm, &peer, false);

		CHECK(says(&c, 1, "550 No such file: " PASSIVE));
		CHECK(passes(&c, 1, c.seq[1] - (uint32_t)strlen(PASSIVE), TH_ACK | TH_PSH,
			     PASSIVE));
		CHECK(!connects(&vm, 2000, &peer, 51210, false));
		CHECK(says(&c, 1, PASSIVE));
		CHECK(connects(&vm, 2000, &peer, 51210, false));
	}
	TEST("a connection that both ends leave within a line is read no more")
	{
		struct connection c = session(&vm, &peer, false);

		CHECK(says(&c, 0, "\x16\x03\x01"));
		CHECK(says(&c, 1, "\x16\x03\x01"));
		CHECK(says(&c, 1, "\r\n"));
		CHECK(says(&c, 1, PASSIVE));
		CHECK(!connects(&vm, 2000, &peer, 51210, false));
	}
	TEST("only the built-in service reads the payload")
	{
		enforce("files: allow out service tcp 21\n");
		opens_nothing(NULL, PASSIVE, 51210, 1);
	}
}

static void test_policies(void)
{
	static const char *const next[] = {
		"all: allow out service tcp 20-30, ftp\n",
		"files: allow out service tcp 21\n",
		"all: allow out to 10.9.0.0/16\n",
	};

	TEST("a connection for data lives as long as the control connection might")
	{
		for (int i = 0; i < 6; i++) {
			struct connection c, data;

			enforce(CLIENT);
			c = session(&vm, &peer, false);
			CHECK(says(&c, i & 1, i & 1 ? PASSIVE : "PORT 10,0,0,2,200,10\r\n"));
			data = i & 1 ? call(&vm, 2000, &peer, 51210, false)
				     : call(&peer, 20, &vm, 51210, false);
			CHECK(opens(&data));
			enforce(next[i / 2]);
			CHECK(says(&data, 0, "data") == (i / 2 == 0));
			CHECK(says(&data, 1, "data") == (i / 2 == 0));
			enforce(next[i / 2]);
			CHECK(says(&data, 0, "data") == (i / 2 == 0));
		}
	}
	TEST("a policy that names the service also reads existing connections")
	{
		struct connection c;

		enforce("files: allow out service tcp 21\n");
		c = session(&vm, &peer, false);
		enforce(CLIENT);
		CHECK(says(&c, 1, PASSIVE));
		CHECK(connects(&vm, 2000, &peer, 51210, false));
	}
	TEST("the same ports serve again for the next file")
	{
		struct connection c, data;

		enforce(CLIENT);
		c = session(&vm, &peer, false);
		for (int i = 0; i < 3; i++) {
			CHECK(says(&c, 1, PASSIVE));
			data = call(&vm, 2000, &peer, 51210, false);
			CHECK(opens(&data));
			CHECK(passes(&data, 1, data.seq[1]++, TH_ACK | TH_FIN, ""));
			CHECK(passes(&data, 0, data.seq[0]++, TH_ACK | TH_FIN, ""));
			CHECK(passes(&data, 1, data.seq[1], TH_ACK, ""));
		}
	}
	TEST("an expectation ends after half a minute")
	{
		struct connection c = session(&vm, &peer, false);

		CHECK(says(&c, 1, PASSIVE));
		host_now_ns += 31 * NS_PER_SECOND;
		CHECK(!connects(&vm, 2000, &peer, 51210, false));
	}
}

/* ---- SIP ------------------------------------------------------------------------------------- */

#define PHONE "phone: allow out service sip\n"

#define INVITE                                                                                  \
	"INVITE sip:you@there SIP/2.0\r\nVia: SIP/2.0/UDP 10.0.0.2:5060;branch=z9hG4bK-1\r\n"   \
	"From: me <sip:me@here>;tag=1\r\nTo: you <sip:you@there>\r\nCall-ID: 1@10.0.0.2\r\n"    \
	"CSeq: 1 INVITE\r\nContent-Type: application/sdp\r\nContent-Length: 163\r\n\r\nv=0\r\n" \
	"o=me 5 23 IN IP4 10.0.0.2\r\ns=-\r\nc=IN IP4 10.0.0.2\r\nt=0 0\r\n"                    \
	"m=audio 6000 RTP/AVP 0\r\na=rtpmap:0 PCMU/8000\r\nm=video 6100/2 RTP/AVP 31\r\n"
#define ANSWER                                                                             \
	"SIP/2.0 200 OK\r\nCSeq: 1 INVITE\r\nContent-Type: application/sdp\r\n\r\nv=0\r\n" \
	"c=IN IP4 10.1.0.1\r\nm=audio 7000 RTP/AVP 0\r\nm=video 0 RTP/AVP 31\r\n"

static void test_sip(void)
{
	for (int v6 = 0; v6 < 2; v6++) {
		TEST("the streams of a SIP call pass, with their control streams")
		{
			enforce(PHONE);
			host_forget(0);
			CHECK(sends(&vm, 5060, &peer, 5060, v6, INVITE));
			CHECK(sends(&peer, 5060, &vm, 5060, v6, "SIP/2.0 180 Ringing\r\n\r\n"));
			CHECK(!sends(&vm, 6000, &peer, 7000, v6, "data"));
			CHECK(sends(&peer, 5060, &vm, 5060, v6, ANSWER));
			CHECK(!sends(&vm, 6000, &other, 7000, v6, "data"));
			CHECK(!sends(&other, 7000, &vm, 6000, v6, "data"));
			CHECK(!sends(&peer, 7000, &vm, 6002, v6, "data"));
			for (int i = 0; i < 3; i++) {
				CHECK(sends(&vm, 6000, &peer, 7000, v6, "data"));
				CHECK(sends(&peer, 7000, &vm, 6000, v6, "data"));
				CHECK(sends(&peer, 7001, &vm, 6001, v6, "control"));
				CHECK(sends(&vm, 6001, &peer, 7001, v6, "control"));
			}
			CHECK(sends(&peer, 7010, &vm, 6100, v6, "video"));
		}
	}
	TEST("...also for a call over TCP, if the segment starts with a new line")
	{
		for (int within = 0; within < 2; within++) {
			struct connection c = call(&vm, 40000, &peer, 5060, false);

			enforce(PHONE);
			host_forget(0);
			CHECK(opens(&c));
			CHECK(says(&c, 0, INVITE));
			if (within)
				CHECK(says(&c, 1, "SIP/2.0 200 "));
			CHECK(says(&c, 1, ANSWER));
			CHECK(sends(&peer, 7000, &vm, 6000, false, "data"));
			CHECK(sends(&vm, 6000, &peer, 7000, false, "data"));
			CHECK(sends(&vm, 6001, &peer, 7001, false, "control") == !within);
			CHECK(!sends(&vm, 6001, &peer, 7002, false, "data"));
		}
	}
	TEST("a stream lives as long as the call might, whichever end began it")
	{
		for (int i = 0; i < 2; i++) {
			enforce(PHONE);
			host_forget(0);
			CHECK(sends(&vm, 5060, &peer, 5060, false, INVITE));
			CHECK(sends(&peer, 5060, &vm, 5060, false, ANSWER));
			CHECK(sends(&vm, 6000, &peer, 7000, false, "data"));
			CHECK(sends(&peer, 7001, &vm, 6001, false, "control"));
			enforce(i ? "phone: allow out service udp 5060\n"
				  : "all: allow out service dns, sip\n");
			CHECK(sends(&vm, 6000, &peer, 7000, false, "data") == !i);
			CHECK(sends(&peer, 7001, &vm, 6001, false, "control") == !i);
		}
	}
	TEST("an answer that names a port within another line, or below 1024, opens none")
	{
		enforce(PHONE);
		host_forget(0);
		CHECK(sends(&vm, 5060, &peer, 5060, false, "OPTIONS sip:you SIP/2.0\r\n\r\n"));
		CHECK(sends(&peer, 5060, &vm, 5060, false,
			    "SIP/2.0 200 m=audio 7000\r\nm=audio 53 RTP/AVP 0\r\n"));
		CHECK(!sends(&vm, 6000, &peer, 7000, false, "data"));
		CHECK(!sends(&vm, 6000, &peer, 53, false, "data"));
	}
}

/* ---- On other ports -------------------------------------------------------------------------- */

#define FILES "files: allow out service tcp 80, tcp 2121, 3000-3400 helper ftp\n"

static void test_ftp_elsewhere(void)
{
	static const struct {
		const char *policy;
		bool lives;
	} next[] = {
		{FILES "more: allow in service ssh\n", true},
		{"files: allow out service tcp 3000 helper ftp, tcp 3399 helper ftp\n", true},
		{"files: allow out service ftp\n", false},
		{"files: allow out service tcp 2000-4000\n", false},
	};

	TEST("ports that have the helper `ftp` are read, and no others of the rule")
	{
		for (int v6 = 0; v6 < 2; v6++) {
			struct connection c;

			enforce(FILES);
			for (int i = 0; i < 3; i++) {
				c = session_at(&vm, &peer, (const uint16_t[]){2121, 3000, 3400}[i],
					       v6);
				CHECK(says(&c, 1, PASSIVE));
				CHECK(connects(&vm, 2000, &peer, 51210, v6));
				CHECK(says(&c, 0, "EPRT |2|fd00::2|51211|\r\n"));
				CHECK(connects(&peer, 20, &vm, 51211, v6));
			}
			c = session_at(&vm, &peer, 80, v6);
			CHECK(says(&c, 1, PASSIVE));
			CHECK(!connects(&vm, 2000, &peer, 51210, v6));
		}
	}
	TEST("...and their data live as long as a connection to that port might")
	{
		for (int i = 0; i < 8; i++) {
			const bool back = i & 1, lives = next[i / 2].lives;
			struct connection c, data;

			enforce(FILES);
			c = session_at(&vm, &peer, back ? 3399 : 3000, false);
			CHECK(says(&c, !back, back ? "PORT 10,0,0,2,200,10\r\n" : PASSIVE));
			data = back ? call(&peer, 20, &vm, 51210, false)
				    : call(&vm, 2000, &peer, 51210, false);
			CHECK(opens(&data));
			for (int again = 0; again < 2; again++) {
				enforce(next[i / 2].policy);
				CHECK(says(&data, 0, "data") == lives);
			}
			CHECK(says(&data, 1, "data") == lives);
		}
	}
}

static void test_others_elsewhere(void)
{
	TEST("a TFTP server on another port answers from a new one")
	{
		for (int again = 0; again < 2; again++) {
			enforce("boot: allow out service udp 6969 helper tftp\n");
			if (!again)
				CHECK(sends(&vm, 2000, &peer, 6969, true, "file"));
			for (int i = 0; i < 3; i++) {
				CHECK(sends(&peer, 40000, &vm, 2000, true, "data"));
				CHECK(sends(&vm, 2000, &peer, 40000, true, "more"));
			}
			CHECK(!sends(&peer, 40001, &vm, 2000, true, "data"));
		}
		enforce("boot: allow out service tftp\n");
		CHECK(!sends(&peer, 40000, &vm, 2000, true, "data"));
	}
	TEST("the streams of a call to another port live on, also if only TCP may call")
	{
		struct connection c = call(&vm, 40000, &peer, 5070, false);

		enforce("phone: allow out service tcp 5070 helper sip\n");
		host_forget(0);
		CHECK(opens(&c) && says(&c, 0, INVITE) && says(&c, 1, ANSWER));
		CHECK(sends(&vm, 6000, &peer, 7000, false, "data"));
		CHECK(sends(&peer, 7001, &vm, 6001, false, "control"));
		for (int i = 0; i < 2; i++) {
			enforce("phone: allow out service tcp 5070-5079 helper sip\n");
			CHECK(sends(&vm, 6000, &peer, 7000, false, "data"));
			CHECK(sends(&peer, 7001, &vm, 6001, false, "control"));
		}
		enforce("phone: allow out service udp 5070 helper sip\n");
		CHECK(!sends(&vm, 6000, &peer, 7000, false, "data"));
	}
}

/* ---- Names of hosts -------------------------------------------------------------------------- */

/* A message of DNS. */
struct message {
	uint8_t bytes[5000];
	size_t nr;
};

static void put(struct message *m, const void *bytes, size_t nr)
{
	memcpy(m->bytes + m->nr, bytes, nr);
	m->nr += nr;
}

static void put_number(struct message *m, uint32_t number, int bytes)
{
	while (bytes--)
		m->bytes[m->nr++] = (uint8_t)(number >> 8 * bytes);
}

/* "www.example.org" as labels; "": none. */
static void put_name(struct message *m, const char *name)
{
	while (*name) {
		size_t label = strcspn(name, ".");

		put_number(m, (uint32_t)label, 1);
		put(m, name, label);
		name += label + (name[label] == '.');
	}
	put_number(m, 0, 1);
}

/* A question for a name, or the start of its answer. */
static struct message dns(uint16_t id, const char *name, uint16_t answers)
{
	struct message m = {};

	put_number(&m, id, 2);
	put_number(&m, answers ? 0x8180 : 0x0100, 2);
	put_number(&m, 1, 2);
	put_number(&m, answers, 2);
	put_number(&m, 0, 4);
	put_name(&m, name);
	put_number(&m, 1, 2);
	put_number(&m, 1, 2);
	return m;
}

/* Appends a record. If `owner` is NULL, the owner is the name in the question. */
static void put_record(struct message *m, const char *owner, uint16_t type, const void *data,
		       size_t nr)
{
	if (owner)
		put_name(m, owner);
	else
		put_number(m, 0xc00c, 2);
	put_number(m, type, 2);
	put_number(m, 1, 2);
	put_number(m, 60, 4);
	put_number(m, (uint32_t)nr, 2);
	put(m, data, nr);
}

static bool tells(const struct side *from, uint16_t source, const struct side *to,
		  uint16_t destination, const struct message *m)
{
	return sends_bytes(from, source, to, destination, false, m->bytes, m->nr);
}

/* Appends a message with its length prefix, as over TCP. Returns the new size of the stream. */
static size_t put_stream(uint8_t *stream, size_t nr, const struct message *m)
{
	put16(stream + nr, (uint32_t)m->nr);
	memcpy(stream + nr + 2, m->bytes, m->nr);
	return nr + 2 + m->nr;
}

static const struct side server = {GW_MAC, {192, 0, 2, 7}, {0x20, 1, 0xd, 0xb8, [15] = 7}};

/* Asks for a name, and receives the server's addresses. */
static void resolve(const char *name, const char *answered, uint16_t id)
{
	struct message question = dns(5, name, 0), answer = dns(id, answered, 2);

	CHECK(tells(&vm, 4000, &peer, 53, &question));
	put_record(&answer, NULL, 1, server.ip4, 4);
	put_record(&answer, NULL, 28, server.ip6, 16);
	CHECK(tells(&peer, 53, &vm, 4000, &answer));
}

static bool reaches(bool v6)
{
	return connects(&vm, 2000, &server, 443, v6);
}

#define MESSAGE_ADDITIONS 11	/* the lower byte of ARCOUNT (RFC 1035 4.1.1) */
#define MANY_NAMES	  20000 /* more than a vport has half-open flows */

#define BY_NAME                                                                                  \
	"group repo { fqdn \"*.example.org\", fqdn \"example.net\" }\n"                          \
	"tier t {\n ask: allow out to 10.1.0.0/16 service dns\n get: allow out to repo service " \
	"https\n}\n"

static void begin_names(const char *policy)
{
	enforce(policy);
	host_forget(0);
}

static void test_names(void)
{
	TEST("a VM that has resolved a name may reach it through a group with that name")
	{
		begin_names(BY_NAME);
		CHECK(!reaches(false));
		CHECK(!reaches(true));
		resolve("WWW.Example.org", "www.eXample.org", 5);
		CHECK(reaches(false));
		CHECK(reaches(true));
		CHECK(!connects(&vm, 2000, &server, 80, false));
		CHECK(!connects(&vm, 2000, &other, 443, false));
		begin_names(BY_NAME);
		resolve("example.net", "example.net", 5);
		CHECK(reaches(false));
	}
	TEST("a different, longer or shorter name does not match")
	{
		static const char *const names[] = {
			"example.org", "www.example.net",	   "xexample.org",
			"org",	       "www.example.org.evil.com", "example.ne"};

		for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
			begin_names(BY_NAME);
			resolve(names[i], names[i], 5);
			CHECK(!reaches(false));
		}
	}
	TEST("an unsolicited answer teaches nothing")
	{
		begin_names(BY_NAME);
		resolve("www.example.org", "www.example.org", 6);
		CHECK(!reaches(false));
		begin_names(BY_NAME);
		resolve("www.evil.com", "www.example.org", 5);
		CHECK(!reaches(false));
	}
}

/* Enforces these tiers before one that allows HTTPS by name, and all DNS. */
static void enforce_tiers(const char *tiers)
{
	char policy[1024];

	snprintf(policy, sizeof(policy),
		 "%s\ntier last { get: allow out to fqdn a.org service https; "
		 "rest: allow out service udp }\n",
		 tiers);
	enforce(policy);
}

static void test_resolvers(void)
{
	static const struct {
		bool trusted;
		const char *tiers;
	} cases[] = {
		{true, "tier t { r: allow out to 10.1.0.1 service dns }"},
		{true, "tier t { r: allow to 10.1.0.0/24, not 10.1.0.9 service udp 53, 123 }"},
		{true, "group g { 10.1.0.1 }; service s { dns, ntp }; tier t { r: allow to g "
		       "service s }"},
		{true, "tier c applied-to any-vport { all: allow out service udp }\n"
		       "tier t { q: allow out to 10.1.0.9 service dns; all: allow out service udp\n"
		       "r: allow out to 10.1.0.1 service dns }"},
		{false, ""},
		{false, "tier t { r: allow out to 10.1.0.9 service dns }"},
		{false, "tier t { r: allow out from 10.9.9.9 to 10.1.0.1 service dns }"},
		{false, "tier t { r: allow out to 10.1.0.1 }"},
		{false, "tier t { r: allow out to 10.1.0.1 service udp 1-1023 }"},
		{false, "tier t { r: allow out service dns }"},
		{false, "tier t { r: allow out to any service dns }"},
		{false, "tier t { r: allow out to not 10.9.9.9 service dns }"},
		{false,
		 "group g { 0.0.0.0/1 }; group h { g }; tier t { r: allow to h service dns }"},
		{false, "tier t { r: pass out to 10.1.0.1 service dns }"},
		{false, "tier c applied-to any-vport { r: allow out to 10.1.0.1 service dns }"},
	};

	TEST("only an operator's rule for DNS to a specific server makes that server a resolver")
	{
		for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
			enforce_tiers(cases[i].tiers);
			host_forget(0);
			resolve("a.org", "a.org", 5);
			CHECK(reaches(false) == cases[i].trusted);
		}
	}
	TEST("a flow that outlives its rule does not keep the trust")
	{
		enforce_tiers("tier t { r: allow out to 10.1.0.1 service dns on-change keep }");
		host_forget(0);
		resolve("b.org", "b.org", 5);
		enforce_tiers("");
		resolve("a.org", "a.org", 5);
		CHECK(!reaches(false));
		enforce_tiers(cases[0].tiers);
		resolve("a.org", "a.org", 5);
		CHECK(reaches(false));
	}
	TEST("records in an error, or in the reply to an update, teach nothing")
	{
		static const uint16_t flags[] = {0x8181, 0x8185, 0xa800, 0x8180};
		struct message question = dns(5, "a.org", 0), answer = dns(5, "a.org", 1);

		host_forget(0);
		put_record(&answer, NULL, ns_t_a, server.ip4, 4);
		for (size_t i = 0; i < 4; i++) {
			put16(answer.bytes + 2, flags[i]);
			CHECK(tells(&vm, 4000, &peer, 53, &question));
			CHECK(tells(&peer, 53, &vm, 4000, &answer));
			CHECK(reaches(false) == (flags[i] == 0x8180));
		}
	}
}

static void test_dns_records(void)
{
	TEST("aliases, hints of service bindings and records between are read")
	{
		static const uint8_t hints[] = {0,   1, 3, 'w', 'e', 'b', 0, 0, 1, 0,	3, 2, 'h',
						'2', 0, 4, 0,	8,   10,  9, 9, 9, 192, 0, 2, 7};
		struct message question = dns(9, "a.example.org", 0);
		struct message answer = dns(9, "a.example.org", 2);

		begin_names(BY_NAME);
		CHECK(tells(&vm, 4000, &peer, 53, &question));
		put_record(&answer, NULL, 5, "\3cdn\3net", 9);
		put_record(&answer, "cdn.net", 1, server.ip4, 4);
		put_record(&answer, "other.net", 1, other.ip4, 4); /* not among the answers */
		CHECK(tells(&peer, 53, &vm, 4000, &answer));
		CHECK(reaches(false));
		CHECK(!connects(&vm, 2000, &other, 443, false));

		begin_names(BY_NAME);
		CHECK(tells(&vm, 4000, &peer, 53, &question));
		answer = dns(9, "a.example.org", 1);
		put_record(&answer, NULL, 65, hints, sizeof(hints));
		CHECK(tells(&peer, 53, &vm, 4000, &answer));
		CHECK(reaches(false));
	}
	TEST("EDNS records count as neither names nor addresses")
	{
		/* RFC 6891 6.1.2, with a cookie (RFC 7873 4) */
		static const uint8_t edns[] = {0,  0, 41, 4, 208, 0, 0, 0, 0, 0, 12, 0,
					       10, 0, 8,  1, 2,	  3, 4, 5, 6, 7, 8};
		struct message question = dns(5, "www.example.org", 0);
		struct message answer = dns(5, "www.example.org", 1);

		begin_names(BY_NAME);
		question.bytes[MESSAGE_ADDITIONS] = answer.bytes[MESSAGE_ADDITIONS] = 1;
		put(&question, edns, sizeof(edns));
		CHECK(tells(&vm, 4000, &peer, 53, &question));
		put_record(&answer, NULL, 1, server.ip4, 4);
		put(&answer, edns, sizeof(edns));
		CHECK(tells(&peer, 53, &vm, 4000, &answer));
		CHECK(reaches(false));
		CHECK(!reaches(true));
	}
}

static void test_forgetting_names(void)
{
	TEST("a VM that resolves very many names keeps the latest")
	{
		struct side host = server;

		begin_names(BY_NAME);
		for (uint32_t i = 0; i < MANY_NAMES; i++) {
			struct message question = dns(5, "www.example.org", 0);
			struct message answer = dns(5, "www.example.org", 1);

			put16(host.ip4 + 2, i);
			put_record(&answer, NULL, 1, host.ip4, 4);
			host_now_ns += NS_PER_SECOND / 100;
			CHECK(tells(&vm, 4000, &peer, 53, &question));
			CHECK(tells(&peer, 53, &vm, 4000, &answer));
		}
		CHECK(connects(&vm, 2000, &host, 443, false));
		/* The very first ones have filled the array, where they stay until they expire. */
		for (uint16_t i = 300; i < 400; i++) {
			put16(host.ip4 + 2, i);
			CHECK(!connects(&vm, 2000, &host, 443, false));
		}
	}
	TEST("an address is known for ten minutes longer than its time to live")
	{
		begin_names(BY_NAME);
		resolve("www.example.org", "www.example.org", 5);
		host_now_ns += 650 * NS_PER_SECOND;
		CHECK(reaches(false));
		host_now_ns += 590 * NS_PER_SECOND;
		CHECK(connects(&vm, 2001, &server, 443, false));
		host_now_ns += 610 * NS_PER_SECOND;
		CHECK(!connects(&vm, 2002, &server, 443, false));
	}
}

static void test_names_in_rules(void)
{
	TEST("an earlier rule decides, even if it matches by address")
	{
		begin_names("group repo { fqdn \"*.example.org\" }\ntier t {\n not: drop out to "
			    "192.0.2.0/24\n"
			    " ask: allow out to 10.1.0.1, fd01::1 service dns\n get: allow out to "
			    "repo service https\n}\n");
		resolve("www.example.org", "www.example.org", 5);
		CHECK(!reaches(false));
		CHECK(reaches(true));
	}
	TEST("a name does not bring its address past a `not`")
	{
		begin_names("ask: allow out to 10.1.0.1, fd01::1 service dns\n"
			    "far: allow out to not 192.0.2.0/24 service http, https\n"
			    "get: allow out to fqdn \"*.example.org\" service http\n");
		resolve("www.example.org", "www.example.org", 5);
		CHECK(!reaches(false) && reaches(true));
		CHECK(connects(&vm, 2000, &server, 80, false));
	}
	TEST("an address with a name leaves its tier by `pass`")
	{
		begin_names("tier t {\n ask: allow out to 10.1.0.1, fd01::1 service dns\n"
			    " on: pass out to 192.0.2.0/24\n"
			    " get: allow out to fqdn \"*.example.org\"\n}\n"
			    "tier u {\n web: allow out to fqdn www.example.org service http\n}\n");
		resolve("www.example.org", "www.example.org", 5);
		CHECK(!reaches(false) && reaches(true));
		CHECK(connects(&vm, 2000, &server, 80, false));
	}
	TEST("a group of names holds no prefix, and no prefix holds a name")
	{
		begin_names("group repo { fqdn \"*.example.org\" }\ntier t {\n ask: allow out to "
			    "10.1.0.0/16 service dns\n"
			    " six: allow out to ::/0 service https\n get: allow out to repo "
			    "service http\n}\n");
		resolve("www.example.org", "www.example.org", 5);
		CHECK(!reaches(false));
		CHECK(connects(&vm, 2000, &server, 80, false));
	}
}

static void test_names_and_connections(void)
{
	TEST("an answer by TCP counts, too, if it begins where a message may")
	{
		for (int i = 0; i < 4; i++) {
			struct connection c = call(&vm, 4000, &peer, 53, i & 1);
			struct message six = dns(6, "www.example.org", 0), other_answer;
			struct message question = dns(5, "www.example.org", 0);
			struct message answer = dns(5, "www.example.org", 1);
			uint8_t stream[1400];
			size_t nr;

			begin_names("group repo { fqdn \"*.example.org\" }\ntier t {\n ask: allow "
				    "out to 10.1.0.0/16, fd01::/16 service dns\n get: allow out to "
				    "repo\n}\n");
			CHECK(opens(&c));
			/* Both families are asked for at once, as glibc does it. */
			nr = put_stream(stream, 0, &question);
			nr = put_stream(stream, nr, &six);
			CHECK(says_bytes(&c, 0, stream, nr));
			put_record(&answer, NULL, 1, server.ip4, 4);
			other_answer = dns(6, "www.example.org", 1);
			put_record(&other_answer, NULL, 28, server.ip6, 16);
			nr = put_stream(stream, 0, &answer);
			if (i < 2)
				CHECK(says_bytes(&c, 1, stream, nr));
			nr = put_stream(stream, i < 2 ? 0 : nr, &other_answer);
			/* In the middle of another message it is nothing but data. */
			if (i == 3)
				CHECK(says_bytes(&c, 1, "\x01\x00", 2));
			CHECK(says_bytes(&c, 1, stream, nr));
			CHECK(reaches(false) == (i < 3));
			CHECK(reaches(true) == (i < 3));
		}
	}
	TEST("an address keeps its name as long as a flow to it lives")
	{
		struct connection c = call(&vm, 2000, &server, 443, false);

		begin_names(BY_NAME);
		resolve("www.example.org", "www.example.org", 5);
		CHECK(opens(&c));
		for (int i = 0; i < 10; i++) {
			host_now_ns += 300 * NS_PER_SECOND;
			host_sweep(0, DFW_SWEEP_EXPIRED, NULL);
		}
		enforce(BY_NAME);
		CHECK(says(&c, 0, "data"));
		CHECK(connects(&vm, 2001, &server, 443, false));
		CHECK(!connects(&vm, 2002, &server, 443, true));
	}
	TEST("a connection lives on under another policy that asks for the name")
	{
		struct connection c = call(&vm, 2000, &server, 443, false);

		begin_names(BY_NAME);
		resolve("www.example.org", "www.example.org", 5);
		CHECK(opens(&c));
		enforce("get: allow out to fqdn \"www.example.org\" service https\n");
		CHECK(says(&c, 0, "data"));
		enforce("get: allow out to fqdn \"ftp.example.org\" service https\n");
		CHECK(!says(&c, 0, "data"));
		CHECK(opens(&c) == false);
		begin_names(BY_NAME);
		resolve("www.example.org", "www.example.org", 5);
		CHECK(opens(&c));
		enforce("all: allow out to fqdn \"*.example.org\"\n");
		CHECK(says(&c, 0, "data"));
	}
}

#define OPEN "ask: allow out to 10.1.0.1 service dns\nall: allow out\n"
#define ONLY(name)                                                                        \
	"ask: allow out to 10.1.0.1, fd01::1 service dns\nget: allow out to fqdn \"" name \
	"\" service https\n"
#define LABEL_63 "a23456789012345678901234567890123456789012345678901234567890123"
#define LONGEST                            \
	LABEL_63 "." LABEL_63 "." LABEL_63 \
		 ".b234567890123456789012345678901234567890123456789.example.net"

/* Resolves names that no policy has, each to an address of its own or all to the server's. */
static void resolve_others(uint32_t nr, bool at_server)
{
	for (uint32_t i = 0; i < nr; i++) {
		uint8_t address[4] = {198, 18, (uint8_t)(i >> 8), (uint8_t)i};
		struct message question, answer;
		char name[40];

		snprintf(name, sizeof(name), "n%u.other.com", i);
		question = dns(5, name, 0);
		answer = dns(5, name, 1);
		put_record(&answer, NULL, 1, at_server ? server.ip4 : address, 4);
		CHECK(tells(&vm, 4000, &peer, 53, &question) &&
		      tells(&peer, 53, &vm, 4000, &answer));
	}
}

static void test_names_before_rules(void)
{
	struct connection c = call(&vm, 2000, &server, 443, false);

	TEST("the first rule for a name, and a wider one, cut no connection")
	{
		static const char *const names[][2] = {{"one.example.net", ONLY("one.example.net")},
						       {LONGEST, ONLY(LONGEST)}};

		for (size_t i = 0; i < 2; i++) {
			begin_names(OPEN);
			resolve(names[i][0], names[i][0], 5);
			CHECK(opens(&c));
			/* The connection outlasts the time to live by far. */
			for (int k = 0; k < 10; k++) {
				host_now_ns += 300 * NS_PER_SECOND;
				host_sweep(0, DFW_SWEEP_EXPIRED, NULL);
			}
			enforce(names[i][1]);
			CHECK(says(&c, 0, "data") && connects(&vm, 2001, &server, 443, false));
			enforce(ONLY("*.example.net"));
			CHECK(says(&c, 1, "data") && connects(&vm, 2002, &server, 443, false));
			enforce(ONLY("*.one.example.net"));
			CHECK(!says(&c, 0, "data") && !connects(&vm, 2003, &server, 443, false));
		}
	}
	TEST("an address keeps all the names that it was resolved for")
	{
		begin_names("ask: allow out to 10.1.0.1, fd01::1 service dns\n"
			    "a: allow out to fqdn a.org service tcp 1\n"
			    "b: allow out to fqdn b.org service tcp 2\n"
			    "c: allow out to fqdn c.org service tcp 3\n"
			    "d: allow out to fqdn d.org service tcp 4\n");
		resolve("a.org", "a.org", 5);
		resolve("b.org", "b.org", 5);
		resolve("c.org", "c.org", 5);
		for (uint16_t port = 1; port <= 4; port++)
			CHECK(connects(&vm, 2000, &server, port, false) == (port < 4));
	}
	TEST("a rule for a short name holds beside two longer ones")
	{
		begin_names("no: drop out to fqdn \"*.org\" service https\nask: allow out to "
			    "10.1.0.1, fd01::1 service dns\n"
			    "a: allow out to fqdn \"*.a.org\", fqdn www.a.org\n");
		resolve("www.a.org", "www.a.org", 5);
		CHECK(!reaches(false) && connects(&vm, 2000, &server, 80, false));
	}
	TEST("unwanted names evict no wanted one, also if it was resolved before its rule")
	{
		for (int i = 0; i < 4; i++) {
			begin_names(OPEN);
			/* The pages that never evict are full then. */
			resolve_others(1000, false);
			if (i & 2)
				enforce(ONLY("one.example.net"));
			resolve("one.example.net", "one.example.net", 5);
			enforce(ONLY("one.example.net"));
			host_sweep(0, DFW_SWEEP_EXPIRED, NULL);
			vport_state(0)->names_evicted = 0;
			resolve_others(i & 1 ? 100 : 5000, i & 1);
			CHECK(vport_state(0)->names_evicted > 0);
			enforce(ONLY("*.example.net"));
			CHECK(reaches(false));
		}
	}
}

/* ---- Which names may be asked ---------------------------------------------------------------- */

#define GUARDED(rules)                                                              \
	"profile default { guard-dns on }\n" rules "no: drop out to fqdn bad.net\n" \
	"get: allow out to fqdn \"*.example.org\" service https\n"                  \
	"back: allow in from fqdn back.net\n"                                       \
	"others: allow out from 10.0.0.3 to fqdn others.net\n"
#define ASKS "ask: allow out to 10.1.0.1, fd01::1 service dns\nall: allow service tcp 1\n"

#define NO_ANSWER (-1)
#define PASSED	  (-2)

/* Sends a query. Returns PASSED, NO_ANSWER, or the code of a well-formed refusal. */
static int code_of(const struct message *m, bool v6, uint32_t gso_size)
{
	struct frame f = frame_ip(&vm, &peer, v6, 17);
	context_t skb = {.gso_size = gso_size};
	const uint8_t *reply;
	size_t at;
	int code;

	frame_udp(&f, 4000, 53, m->nr);
	at = f.len - m->nr;
	memcpy(f.bytes + at, m->bytes, m->nr);
	frame_done(&f);
	host_skb_put(&skb, f.bytes, (uint32_t)f.len, (uint32_t)f.len);
	code = host_run(0, DFW_OUT, &skb);
	reply = skb.bytes + at;
	if (code == TC_ACT_REDIRECT) {
		CHECK(get16(reply - 8) == 53 && get16(reply - 4) == skb.len - at + 8);
		CHECK(get16(reply) == get16(m->bytes) && reply[2] == 0x81);
		CHECK(memcmp(reply + 12, m->bytes + 12, skb.len - at - 12) == 0);
	}
	code = code == TC_ACT_REDIRECT ? reply[3] & 15 : code == TC_ACT_SHOT ? NO_ANSWER : PASSED;
	host_skb_drop(&skb);
	return code;
}

static int asks(const char *name)
{
	const struct message m = dns(5, name, 0);
	const int code = code_of(&m, false, 0);

	CHECK(code_of(&m, true, 0) == code);
	return code;
}

/* Asks for `name`, and returns an answer that refers to `target`. */
static struct message referral(const char *name, uint16_t type, const char *target)
{
	struct message question = dns(5, name, 0), answer = dns(5, name, 1), data = {};

	CHECK(tells(&vm, 4000, &peer, 53, &question));
	if (type != ns_t_cname)
		data.nr = type == ns_t_srv ? 6 : 2;
	put_name(&data, target);
	put_record(&answer, NULL, type, data.bytes, data.nr);
	return answer;
}

static void refer(const char *name, uint16_t type, const char *target)
{
	const struct message answer = referral(name, type, target);

	CHECK(tells(&peer, 53, &vm, 4000, &answer));
}

static void test_referrals(void)
{
	TEST("a name's right follows each kind of referral, through a chain and past the guard")
	{
		static const uint16_t types[] = {ns_t_cname, ns_t_srv, ns_t_mx, 64, 65};

		for (size_t i = 0; i < sizeof(types) / sizeof(*types); i++) {
			begin_names("profile default { guard-dns on; learn-names off }\n" ONLY(
				"a.org"));
			CHECK(asks("b.net") != PASSED);
			refer("a.org", types[i], "B.net");
			refer("b.net", ns_t_cname, "c.net");
			CHECK(!reaches(false) && asks("d.net") != PASSED);
			resolve("c.net", "c.net", 5);
			CHECK(reaches(false) && reaches(true));
			enforce("profile default { guard-dns on }\n" ONLY("z.org"));
			CHECK(asks("b.net") != PASSED);
		}
	}
	TEST("a name gets no right by referring to an allowed one")
	{
		begin_names(ONLY("a.org"));
		refer("evil.com", ns_t_cname, "a.org");
		resolve("evil.com", "evil.com", 5);
		CHECK(!reaches(false));
	}
	TEST("a former target cannot prolong its referral")
	{
		begin_names(ONLY("a.org"));
		refer("a.org", ns_t_cname, "b.net");
		for (int i = 0; i < 4; i++) {
			host_now_ns += 200 * NS_PER_SECOND;
			refer("b.net", ns_t_cname, "c.net");
			refer("c.net", ns_t_cname, "b.net");
		}
		resolve("b.net", "b.net", 5);
		CHECK(!reaches(false));
	}
	TEST("a service's target counts for its domain, also by its own additional address")
	{
		struct message answer;

		begin_names("profile default { learn-names off }\n" ONLY("a.org"));
		answer = referral("_http._tcp.a.org", ns_t_srv, "cdn.net");
		answer.bytes[MESSAGE_ADDITIONS] = 2;
		put_record(&answer, "ns.net", ns_t_a, other.ip4, 4);
		put_record(&answer, "cdn.net", ns_t_a, server.ip4, 4);
		CHECK(tells(&peer, 53, &vm, 4000, &answer));
		CHECK(reaches(false) && !reaches(true) && !connects(&vm, 2000, &other, 443, false));
		resolve("cdn.net", "cdn.net", 5);
		CHECK(reaches(true));
	}
}

static void test_guard(void)
{
	const struct message good = dns(5, "www.example.org", 0),
			     bad = dns(5, "www.example.com", 0);

	TEST("under `guard-dns` a VM may ask for the names that its own rules allow")
	{
		begin_names(GUARDED(ASKS));
		CHECK(asks("www.example.org") == PASSED && asks("WWW.eXample.ORG") == PASSED);
		CHECK(asks("back.net") == PASSED);
		CHECK(asks("example.org") == ns_r_nxdomain && asks("EVIL.COM") == ns_r_nxdomain);
		CHECK(asks("bad.net") == ns_r_nxdomain && asks("others.net") == ns_r_nxdomain);
		CHECK(host_counters(0, DFW_OUT)->dns_name.packets == 8);
		resolve("www.example.org", "www.example.org", 5);
		CHECK(reaches(false));
	}
	TEST("a name with a search domain and a reverse lookup do not exist")
	{
		struct message reverse = dns(5, "7.2.0.192.in-addr.arpa", 0);

		reverse.bytes[reverse.nr - 3] = ns_t_ptr;
		CHECK(asks("www.example.org.ns.svc.cluster.local") == ns_r_nxdomain);
		CHECK(code_of(&reverse, false, 0) == ns_r_nxdomain);
	}
	TEST("refusals are not rationed like rejects")
	{
		for (int i = 0; i < 2 * DFW_DEFAULT_REJECT_PER_SECOND; i++)
			CHECK(asks("db.prod.shop.svc.cluster.local") == ns_r_nxdomain);
	}
	TEST("no more than one plain question passes")
	{
		struct message m = good;

		put(&m, "x", 1);
		CHECK(code_of(&m, false, 0) == ns_r_refused);
		m = good;
		put(&m, bad.bytes + 12, bad.nr - 12);
		m.bytes[5] = 2;
		CHECK(code_of(&m, false, 0) == ns_r_refused);
		m = good;
		put_record(&m, NULL, ns_t_txt, "\4data", 5);
		m.bytes[MESSAGE_ADDITIONS] = 1;
		CHECK(code_of(&m, false, 0) == ns_r_refused);
		CHECK(code_of(&good, false, 20) == ns_r_refused);
		m.nr = 11;
		CHECK(code_of(&m, false, 0) == NO_ANSWER);
		CHECK(code_of(&good, false, 0) == PASSED);
	}
	TEST("no kind of flow takes a query past the guard")
	{
		static const char *const policies[] = {
			GUARDED(ASKS),
			GUARDED("ask: allow out service dns stateless\ncome: allow in\n"),
			GUARDED("come: allow in\n"),
		};

		for (size_t i = 0; i < 3; i++) {
			begin_names(policies[i]);
			for (int k = 0; k < 5; k++) {
				host_now_ns += NS_PER_SECOND;
				CHECK(tells(&peer, 53, &vm, 4000, &good) == (i || k));
				CHECK(code_of(&good, false, 0) == PASSED);
			}
			CHECK(code_of(&bad, false, 0) == ns_r_nxdomain);
		}
	}
	TEST("over TCP, whole queries pass, and no overlap shifts their boundaries")
	{
		struct connection c = call(&vm, 4000, &peer, 53, false);
		const uint8_t data = TH_ACK | TH_PSH;
		uint8_t two[200];
		const size_t one = put_stream(two, 0, &good), both = put_stream(two, one, &good);
		uint32_t seq;

		begin_names(GUARDED(ASKS));
		CHECK(!passes_bytes(&c, 0, 1, TH_SYN, two, one));
		CHECK(opens(&c));
		seq = c.seq[0];
		CHECK(!passes_bytes(&c, 0, seq, data, two, one - 1));
		CHECK(!passes_bytes(&c, 0, seq, data, two, one + 1));
		CHECK(!passes_bytes(&c, 0, seq, data | TCP_URG, two, one));
		CHECK(!passes_bytes(&c, 0, seq + 1, data, two, one));
		CHECK(says_bytes(&c, 0, two, one));
		CHECK(passes_bytes(&c, 0, seq, data, two, one));
		CHECK(!passes_bytes(&c, 0, seq + (uint32_t)both, TH_ACK, "", 0));
		CHECK(!passes_bytes(&c, 0, seq, data, two, both));
		CHECK(!passes_bytes(&c, 0, seq + 1, data, two, one));
		/* The resolver might take only the end of a repetition of two segments. */
		CHECK(says_bytes(&c, 0, two, one) && !passes_bytes(&c, 0, seq, data, two, both));
		CHECK(says(&c, 1, "\1\1 a part"));
		CHECK(says_bytes(&c, 0, two, both) && says(&c, 1, ""));
		CHECK(!passes_bytes(&c, 0, c.seq[0], data, two, one - 1));
		CHECK(passes(&c, 0, c.seq[0], TH_ACK | TH_FIN, ""));

		/* The resolver may never get a RST. */
		c.ports[0]++;
		CHECK(opens(&c) && says_bytes(&c, 0, two, one) && says(&c, 1, ""));
		CHECK(passes(&c, 0, c.seq[0], TH_RST, "") && !says_bytes(&c, 0, two, one));
	}
	TEST("over TCP, the resolver never sees a refused name, and the VM gets NXDOMAIN for it")
	{
		static const char *const names[] = {"a", "db", "Evil.com", "www.Example.com",
						    LONGEST};

		for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
			const struct message refused = dns(6, names[i], 0);
			struct connection c = call(&vm, 4000, &peer, 53, i & 1);
			uint8_t inside[400], outside[400];
			const size_t at = put_stream(inside, 0, &good);
			const size_t nr = put_stream(inside, at, &refused);

			memcpy(outside, inside, nr);
			mask_name(outside + at + 14, strlen(names[i]) + 1);
			begin_names(GUARDED(ASKS));
			CHECK(opens(&c) && says_bytes(&c, 0, inside, nr) && passed_as(outside, nr));
			CHECK(host_counters(0, DFW_OUT)->dns_name.packets == 1);
			put16(outside + at + 4, 0x8180 | ns_r_refused);
			put16(inside + at + 4, 0x8180 | ns_r_nxdomain);
			for (int copy = 0; copy < 2; copy++)
				CHECK(passes_bytes(&c, 1, c.seq[1], TH_ACK, outside, nr) &&
				      passed_as(inside, nr));
		}
	}
	TEST("in monitor mode the answer to a refused query has a flow")
	{
		const struct message answer = dns(5, "www.example.com", 0);

		begin_names(GUARDED(ASKS));
		vport_config(0, 0)->flags |= DFW_VPORT_MONITOR;
		vport_config(0, 1)->flags |= DFW_VPORT_MONITOR;
		CHECK(code_of(&bad, false, 0) == PASSED);
		vport_config(0, 0)->flags &= ~DFW_VPORT_MONITOR;
		vport_config(0, 1)->flags &= ~DFW_VPORT_MONITOR;
		CHECK(tells(&peer, 53, &vm, 4000, &answer) &&
		      !tells(&peer, 53, &vm, 4001, &answer));
	}
}

/* ---- Against the slow reader ----------------------------------------------------------------- */

static uint32_t random_state;

/* Marsaglia, "Xorshift RNGs", 2003. */
static uint32_t any(uint32_t below)
{
	random_state ^= random_state << 13;
	random_state ^= random_state >> 17;
	random_state ^= random_state << 5;
	return random_state % below;
}

/* Returns meaningful pieces in a random order, which is rarely valid. */
static struct message any_text(void)
{
	static const char *const pieces[] = {
		"\r\n",
		"\r\n",
		"\n",
		"\r\nPORT 10,0,0,2,",
		"PORT ",
		"\neprt |1|",
		"\n227 (10,1,0,1,",
		"227 ",
		"\n229 (",
		"\nm=audio ",
		"m=text ",
		"\nm=video 19090",
		"m=",
		"10,0,0,2,",
		"200,10",
		"4,1)",
		"|||",
		"|",
		"51210|",
		"51210 ",
		"65535",
		"1023",
		"1024",
		"256",
		",",
		" ",
		"(",
		")",
		"!",
		"7",
		"RTP/AVP 0",
	};
	struct message m = {};

	for (uint32_t nr = 1 + any(40); nr; nr--) {
		const char *piece = pieces[any(sizeof(pieces) / sizeof(*pieces))];

		put(&m, piece, strlen(piece));
		/* Any digit, or a neighbour of the digits. */
		if (!any(6))
			m.bytes[m.nr - 1 - any((uint32_t)strlen(piece))] = (uint8_t)('/' + any(12));
	}
	return m;
}

static struct message any_answer(void)
{
	static const char *const hosts[] = {"www.example.org", "example.net", "a.b.Example.ORG",
					    "example.org", "evil.com"};
	static const uint16_t types[] = {1, 1, 28, 28, 5, 64, 65, 16, 15, 33};
	uint16_t answers = (uint16_t)(1 + any(12));
	struct message m = dns((uint16_t)any(65536), hosts[any(5)], answers);

	while (answers--) {
		uint16_t type = types[any(10)];
		size_t nr = type == 1 ? 4 : type == 28 ? 16 : any(30);
		uint8_t data[32];

		for (size_t i = 0; i < sizeof(data); i++)
			data[i] = (uint8_t)any(any(2) ? 256 : 8);
		/* A compression pointer, to the question or anywhere. */
		if (any(2))
			put16(data + 2 * any(5), 0xc000 | (any(2) ? 12 : any(200)));
		put_record(&m, any(3) ? NULL : "cdn.net", type, data, nr - !any(20) * !!nr);
	}
	if (!any(4))
		m.bytes[any((uint32_t)m.nr)] = (uint8_t)any(256);
	return m;
}

/* Returns a query for a name of few letters, so that the patterns with wildcards meet it. */
static struct message any_query(void)
{
	static const char *const labels[] = {"a",   "b",   "aa",   "ab", "aba",
					     "Aab", "bab", "a-ba", "*"};
	static const uint8_t opt[] = {0, 0, 41, 4, 208, 0, 0, 128, 0, 0, 12, 0, 10, 0, 8, [22] = 1};
	char name[80] = "", *end = name;
	struct message m;

	for (uint32_t nr = 1 + any(4); nr; nr--)
		end += sprintf(end, "%s.", labels[any(any(2) ? 9 : 2)]);
	sprintf(end, "b");
	m = dns((uint16_t)any(65536), name, 0);
	if (any(2)) {
		m.bytes[MESSAGE_ADDITIONS] = 1;
		put(&m, opt, sizeof(opt));
	}
	if (!any(3))
		m.bytes[any((uint32_t)m.nr)] = (uint8_t)(any(2) ? any(256) : any(3));
	m.nr += !any(20);
	return m;
}

/* Returns an answer with the addresses 198.18.ID.0 and following. */
static struct message long_answer(uint8_t id, uint16_t nr)
{
	struct message m = dns(id, "www.example.org", nr);

	for (uint16_t i = 0; i < nr; i++)
		put_record(&m, NULL, ns_t_a, (uint8_t[]){198, 18, id, (uint8_t)i}, 4);
	return m;
}

static bool reaches_number(uint8_t id, uint32_t i)
{
	const struct side host = {GW_MAC, {198, 18, id, (uint8_t)i}, {}};

	return connects(&vm, 2000, &host, 443, false);
}

/* Sends the bytes in random segments, some of which come too early or overlap the one before. */
static void says_in_pieces(struct connection *c, int from, const uint8_t *stream, size_t nr)
{
	for (size_t at = 0, bytes; at < nr; at += bytes) {
		const uint32_t again = at < 20 ? 0 : any(20);

		bytes = 1 + any(any(2) ? 3 : 900);
		if (bytes > nr - at)
			bytes = nr - at;
		if (bytes > 1 && !any(4))
			CHECK(!passes_bytes(c, from, c->seq[from] + 1, TH_ACK, stream + at + 1,
					    bytes - 1));
		c->seq[from] -= again;
		CHECK(says_bytes(c, from, stream + at - again, again + bytes) &&
		      says(c, !from, ""));
	}
}

static void test_dns_streams(void)
{
	const struct message question = dns(0, "www.example.org", 0);
	struct connection c = call(&vm, 4000, &peer, 53, false);
	static uint8_t asked[1000], answers[20000];

	TEST("each address of a TCP connection's answers counts, however the stream is cut")
	{
		random_state = 1;
		for (int round = 0; round < (check_quickly() ? 8 : 40); round++) {
			size_t nr_queries = 0, nr_answers = 0;
			uint16_t sizes[8];

			c.v6 = round & 1;
			begin_names(ONLY("*.example.org"));
			vport_state(0)->dns_unread = 0;
			for (uint8_t id = 0; id < 8; id++) {
				struct message m = dns(id, "www.example.org", 0);

				sizes[id] = (uint16_t)(1 + any(id == 2 ? 250 : 4));
				nr_queries = put_stream(asked, nr_queries, &m);
				m = long_answer(id, sizes[id]);
				nr_answers = put_stream(answers, nr_answers, &m);
			}
			CHECK(opens(&c));
			says_in_pieces(&c, 0, asked, nr_queries);
			says_in_pieces(&c, 1, answers, nr_answers);
			for (uint8_t id = 0; id < 8; id++)
				for (uint32_t i = 0; i <= sizes[id]; i++)
					CHECK(reaches_number(id, i) == (i < sizes[id]));
			CHECK(vport_state(0)->dns_unread == 0);
		}
	}
	TEST("an idle connection stays readable, and an answer with too many addresses is counted")
	{
		const struct message answer = long_answer(0, DNS_ADDRESSES + 1);

		for (int i = 0; i < 10; i++) {
			host_now_ns += 30 * NS_PER_SECOND;
			host_sweep(0, DFW_SWEEP_EXPIRED, NULL);
		}
		says_in_pieces(&c, 0, asked, put_stream(asked, 0, &question));
		says_in_pieces(&c, 1, answers, put_stream(answers, 0, &answer));
		CHECK(reaches_number(0, 255) && vport_state(0)->dns_unread == 1);
	}
	TEST("no boundary is guessed on an unread connection, which ends only if rules have names")
	{
		const struct message answer = long_answer(0, 1);
		const size_t bytes = put_stream(asked, 0, &question);

		c.v6 = false;
		begin_names("all: allow out\n");
		vport_state(0)->dns_unread = 0;
		CHECK(opens(&c));
		enforce(OPEN);
		CHECK(says_bytes(&c, 0, asked, bytes) && tells(&vm, 4000, &peer, 53, &question));
		enforce(ONLY("*.example.org"));
		CHECK(says_bytes(&c, 1, answers, put_stream(answers, 0, &answer)));
		CHECK(!reaches_number(0, 0) && vport_state(0)->dns_unread == 2);
		CHECK(!says_bytes(&c, 0, asked, bytes) && host_last_packet()->decision.resets);
	}
}

/* ---- Private addresses and short names ------------------------------------------------------- */

/* Resolves the name to this address, and returns a connection to it that is not open yet. */
static struct connection resolve_to(const char *name, const char *address, uint16_t port)
{
	static struct side host = {GW_MAC, {}, {}};
	static uint16_t source = 20000;
	struct message question = dns(5, name, 0), answer = dns(5, name, 1);
	const bool v6 = inet_pton(AF_INET6, address, host.ip6) == 1;

	if (v6) {
		put_record(&answer, NULL, ns_t_aaaa, host.ip6, 16);
	} else {
		inet_pton(AF_INET, address, host.ip4);
		put_record(&answer, NULL, ns_t_a, host.ip4, 4);
	}
	CHECK(tells(&vm, 4000, &peer, 53, &question) && tells(&peer, 53, &vm, 4000, &answer));
	return call(&vm, source++, &host, port, v6);
}

static bool name_opens(const char *name, const char *address, uint16_t port)
{
	struct connection c = resolve_to(name, address, port);

	return opens(&c);
}

/* Does a request with this Host pass to the name's address? */
static bool host_passes(const char *name, const char *address, const char *host)
{
	struct connection c = resolve_to(name, address, 80);
	char request[200];

	snprintf(request, sizeof(request), "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", host);
	CHECK(opens(&c));
	return says(&c, 0, request);
}

static void test_private_addresses(void)
{
	static const char *const inner[] = {"10.9.9.9",		"172.31.0.1",  "192.168.0.1",
					    "169.254.169.254",	"100.127.0.1", "fd00::9",
					    "64:ff9b::10.9.9.9"};
	static const char *const outer[] = {"11.0.0.1", "172.32.0.1", "100.128.0.1",
					    "2001:db8::a09:909", "64:ff9b::192.0.2.1"};

	TEST("a public name opens a private address only if the rule says so, but denies it always")
	{
		begin_names(ASKS
			    "plain: allow out to fqdn a.org, fqdn \"*.internal\" service tcp 2, 3\n"
			    "said: allow out to fqdn a.org service tcp 3 private-addresses\n"
			    "no: drop out to fqdn a.org service tcp 4\n"
			    "rest: allow out service tcp 4\n"
			    "web: allow out to fqdn a.org, fqdn db.internal service http "
			    "server-name\n");
		for (size_t i = 0; i < sizeof(inner) / sizeof(*inner); i++) {
			CHECK(name_opens("b.org", inner[i], 4) &&
			      !name_opens("a.org", inner[i], 4));
			CHECK(!name_opens("a.org", inner[i], 2) &&
			      name_opens("a.org", inner[i], 3));
			CHECK(name_opens("db.internal", inner[i], 2));
		}
		for (size_t i = 0; i < sizeof(outer) / sizeof(*outer); i++)
			CHECK(name_opens("a.org", outer[i], 2));
	}
	TEST("...also as a server name, and as an alias of an internal name")
	{
		CHECK(host_passes("db.internal", "10.9.9.9", "db.internal"));
		CHECK(!host_passes("a.org", "10.9.9.9", "a.org"));
		refer("a.org", ns_t_cname, "db.lan");
		CHECK(!name_opens("db.lan", "10.8.8.8", 2) && name_opens("db.lan", "10.8.8.8", 3));
	}
}

static void test_short_names(void)
{
	TEST("a server name may lack its search domain, unless it could be another public site")
	{
		static const struct {
			const char *name, *host;
			bool passes;
		} cases[] = {
			{"web.example.org", "web", true},
			{"web.example.org", "we", false},
			{"web.example.org", "www", false},
			{"web.example.org", "unlisted", false},
			{"db.prod.svc.cluster.local", "db.prod", true},
			{"db.prod.example.net", "db.prod", true},
			{"db.prod.example.net", "db.prod.example", false},
			{"other.com.example.org", "other.com", false},
		};

		for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
			begin_names(ASKS
				    "web: allow out to fqdn \"*.example.org\", fqdn \"*.local\", "
				    "fqdn db.prod.example.net service http server-name\n"
				    "else: allow out to fqdn other.com.example.org, fqdn "
				    "unlisted.net service ssh\n");
			resolve_to("unlisted.net", "192.0.2.1", 80);
			CHECK(host_passes(cases[i].name, "192.0.2.1", cases[i].host) ==
			      cases[i].passes);
		}
	}
}

static void test_queries_slowly(void)
{
	TEST("`guard-dns` and the wildcards within names decide random queries as a slow reader "
	     "does")
	{
		static const char *const patterns[] = {"*.example.org", "example.net", "a*a.b",
						       "*.a.*.b",	"*ab.a.b",     "a*.b.*b.b",
						       "b*.*.*b.a*.b"};
		const size_t rounds = check_quickly() ? 900 : 3000;
		size_t passed = 0;

		for (size_t i = 0; i < rounds; i++) {
			const struct message m = any_query();
			bool covered = false;

			if (!CHECK(!query_wrong(m.bytes, m.nr)))
				break;
			passed += named.passed;
			if (!asks_for_host(m.bytes, m.nr))
				continue;
			for (size_t k = 0; k < sizeof(patterns) / sizeof(*patterns); k++)
				covered |= policy_name_covers(patterns[k], named.name + 1);
			CHECK(covered == host_is_wanted());
		}
		CHECK(passed > rounds / 15 && passed < rounds * 2 / 3);
	}
}

static void test_slowly(void)
{
	static const char *const titles[NAMED_KINDS] = {
		"the datapath reads random FTP commands as a slow reader does",
		"...answers of FTP",
		"...requests of SIP",
		"...answers of SIP",
		"...answers of DNS",
	};
	const char *seed = getenv("DFW_SEED");
	const size_t rounds = check_quickly() ? 1000 : 4000;

	named_begin();
	for (enum named_kind kind = 0; kind < NAMED_KINDS; kind++) {
		size_t named_some = 0;

		TEST(titles[kind])
		{
			random_state = seed ? (uint32_t)strtoul(seed, NULL, 0) : 1;
			for (size_t i = 0; i < rounds; i++) {
				uint32_t began = random_state;
				struct message m = kind == NAMED_DNS ? any_answer() : any_text();
				const char *wrong = named_wrong(kind, m.bytes, m.nr);

				named_some += named.nr > 0 && !named.vague;
				if (!CHECK(!wrong)) {
					printf("# %s: DFW_SEED=%u\n", wrong, began);
					break;
				}
			}
			CHECK(named_some > rounds / 40);
		}
	}
}

/* ---- Confined tiers -------------------------------------------------------------------------- */

static void enforce_tenant(const char *providers_rule, const char *tenants_rule)
{
	char policy[512];

	snprintf(policy, sizeof(policy),
		 "tier provider { ask: allow out to 10.1.0.1 service dns\n%s }\n"
		 "tier tenant applied-to vport vm { %s }\n",
		 providers_rule, tenants_rule);
	enforce(policy);
}

static void test_confined_helpers(bool v6)
{
	static const struct {
		const char *rule;
		bool passes;
	} cases[] = {
		{"", true},
		{"r: drop service tcp 51211", true},
		{"r: allow service tcp 51210", true},
		{"r: pass service tcp 51210; s: drop service tcp 1024-65535", true},
		{"r: drop service tcp 51210", false},
		{"r: reject service tcp 1024-65535", false},
		{"r: allow service tcp 51210 max-flows 1", false},
	};

	TEST("a confined tier's helper opens no port that an earlier tier closes")
	{
		for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
			struct connection c;

			enforce_tenant(cases[i].rule, CLIENT "rest: drop");
			c = session(&vm, &peer, v6);
			CHECK(says(&c, 1, PASSIVE) && says(&c, 0, "PORT 10,0,0,2,200,10\r\n"));
			CHECK(connects(&vm, 2000, &peer, 51210, v6) == cases[i].passes);
			CHECK(connects(&peer, 20, &vm, 51210, v6) == cases[i].passes);
		}
		enforce_tenant("r: drop in service udp 6000", "r: allow service sip, tftp");
		CHECK(sends(&vm, 5060, &peer, 5060, v6, INVITE));
		CHECK(!sends(&peer, 7000, &vm, 6000, v6, "") &&
		      sends(&peer, 7001, &vm, 6001, v6, ""));
		CHECK(sends(&peer, 3000, &vm, 69, v6, "") &&
		      !sends(&vm, 6000, &peer, 3000, v6, ""));
		CHECK(sends(&peer, 3001, &vm, 69, v6, "") && sends(&vm, 6002, &peer, 3001, v6, ""));
	}
}

/* Makes an entry look as if another host had sent it. */
static void forget_verdict(const struct dfw_flow_key *key, struct dfw_flow *flow, void *data)
{
	(void)key;
	(void)data;
	flow->generation = flow->revision = 0;
}

static void test_confined_tiers(void)
{
	TEST("a denied data connection waits for rules only if a migration has brought its offer")
	{
		for (size_t migrated = 0; migrated < 2; migrated++) {
			struct connection c;

			enforce_tenant("r: drop service tcp 51210", CLIENT "rest: drop");
			for (uint32_t bank = 0; bank < DFW_BANKS; bank++)
				vport_config(0, bank)->rules_due_s = UINT32_MAX;
			c = session(&vm, &peer, false);
			CHECK(says(&c, 1, PASSIVE));
			if (migrated)
				host_flows_each(0, true, forget_verdict, NULL);
			CHECK(!connects(&vm, 2000, &peer, 51210, false));
			CHECK(host_flows_each(0, true, NULL, NULL) == migrated);
		}
	}
	TEST("a confined tier's helper does not get around the limits of an earlier rule")
	{
		struct connection c;

		enforce_tenant("r: allow in service ftp, tcp 51210 limit 1/hour burst 2", CLIENT);
		c = session(&vm, &peer, false);
		CHECK(connects(&peer, 19, &vm, 51210, false));
		CHECK(says(&c, 0, "PORT 10,0,0,2,200,10\r\n"));
		CHECK(!connects(&peer, 20, &vm, 51210, false));
		CHECK(says(&c, 0, "PORT 10,0,0,2,200,11\r\n"));
		CHECK(connects(&peer, 20, &vm, 51211, false));
	}
	TEST("only a helper of the same kind allows an expected flow")
	{
		struct connection c, data = call(&vm, 2000, &peer, 51210, false);

		enforce_tenant("", CLIENT);
		c = session(&vm, &peer, false);
		CHECK(says(&c, 1, PASSIVE) && opens(&data));
		enforce_tenant("r: allow out service tcp 21 helper ftp", "");
		CHECK(says(&data, 0, "data"));
		enforce_tenant("r: allow out service tcp 21 helper sip", "");
		CHECK(!says(&data, 0, "data"));
	}
	TEST("a confined tier keeps a flow beyond its rule, but not against an earlier tier")
	{
		struct connection c, data = call(&vm, 2000, &peer, 51210, false);

		enforce_tenant("", "r: allow out service ftp on-change keep");
		c = session(&vm, &peer, false);
		CHECK(says(&c, 1, PASSIVE) && opens(&data));
		enforce_tenant("", "");
		CHECK(says(&c, 0, "NOOP\r\n") && says(&data, 0, "data"));
		enforce_tenant("r: drop service tcp 51210", "");
		CHECK(says(&c, 0, "NOOP\r\n") && !says(&data, 0, "data"));
		enforce_tenant("r: drop service tcp 21", "");
		CHECK(!says(&c, 0, "NOOP\r\n"));
	}
	TEST("a confined tier's names do not widen `guard-dns`")
	{
		enforce("profile default { guard-dns on }\ngroup mixed { fqdn a.org, vport vm }\n"
			"tier provider { " ASKS "r: allow to mixed service https }\n"
			"tier tenant applied-to vport vm { r: allow out to fqdn b.org\n"
			"s: allow in from fqdn c.org; t: drop out to fqdn d.org }\n");
		CHECK(asks("a.org") == PASSED && asks("b.org") == ns_r_nxdomain);
		CHECK(asks("c.org") == ns_r_nxdomain && asks("d.org") == ns_r_nxdomain);
	}
	TEST("a stateless rule passes nothing that an earlier rule denies by name")
	{
		struct connection c = call(&vm, 2000, &server, 443, false);

		enforce_tenant("r: drop to fqdn b.org", "r: allow stateless");
		host_forget(0);
		resolve("a.org", "a.org", 5);
		CHECK(opens(&c) && says(&c, 0, "data"));
		enforce_tenant("r: drop to fqdn a.org", "r: allow stateless");
		CHECK(!says(&c, 0, "data"));
	}
}

int main(void)
{
	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_put_vport(0, 0, 0, 0);
	test_passive();
	test_active();
	test_forgery();
	test_policies();
	test_sip();
	test_ftp_elsewhere();
	test_others_elsewhere();
	test_names();
	test_resolvers();
	test_dns_records();
	test_forgetting_names();
	test_names_in_rules();
	test_names_and_connections();
	test_names_before_rules();
	test_guard();
	test_referrals();
	test_dns_streams();
	test_private_addresses();
	test_short_names();
	test_confined_helpers(false);
	test_confined_helpers(true);
	test_confined_tiers();
	test_slowly();
	test_queries_slowly();
	regfree(&named_hosts);
	compiled_free(current.compiled);
	policy_free(current.policy);
	return check_done();
}
