// SPDX-License-Identifier: GPL-2.0
/* Resolved names, expected ports and unfinished hellos reach another host like flows: when the VM
 * runs there before its move is complete, when the old host is dead, and in a share group. */
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_dns.h"

#define RULES                                                                       \
	"default drop\n"                                                            \
	"profile default { timeout tcp-syn-sent 10m; timeout other-replied 80s }\n" \
	"ask: allow out to 10.77.0.53 service dns, ftp, sip\n"                      \
	"plain: allow out to fqdn a.test service tcp 7000\n"                        \
	"second: allow out to fqdn b.test service tcp 7001\n"                       \
	"hello: allow out to fqdn a.test service http server-name\n"                \
	"no: drop out to fqdn a.test service udp 7003\n"                            \
	"yes: allow out service udp 7003\n"
#define MAC	"--mac 02:00:00:00:77:01"
#define SERVER	53 /* of DNS, FTP and SIP */
#define UNNAMED 99

/* Lets simulated time pass. */
static void wait_seconds(int seconds)
{
	poll(NULL, 0, seconds * 1000);
}

static struct conversation to(int peer, uint16_t port)
{
	return (struct conversation){.vm = VM, .peer = peer, .peer_port = port};
}

static bool dials(struct conversation *c)
{
	return segment(c, false, TH_SYN, 0) && segment(c, true, TH_SYN | TH_ACK, 0) &&
	       segment(c, false, TH_ACK, 0);
}

static bool connects_to(int peer, uint16_t port)
{
	struct conversation c = to(peer, port);

	return dials(&c);
}

static bool sends_to(int peer, uint16_t port)
{
	struct conversation c = to(peer, port);

	return datagram(&c, false, 8);
}

/* Sends a segment with the bytes. If it does not pass, the next call retransmits it. */
static bool says_bytes(struct conversation *c, bool to_vm, const void *text, uint16_t bytes)
{
	struct frame f = conversation_frame(c, to_vm, IPPROTO_TCP);

	frame_tcp(&f, &(struct tcp_fields){.source = to_vm ? c->peer_port : c->vm_port,
					   .destination = to_vm ? c->vm_port : c->peer_port,
					   .seq = c->sent[to_vm],
					   .ack = c->sent[!to_vm],
					   .flags = TH_ACK,
					   .window = 1000,
					   .bytes = bytes});
	memcpy(f.bytes + f.len - bytes, text, bytes);
	frame_done(&f);
	if (device_verdict(host->taps[VM], to_vm, &f) != PASSES_ON)
		return false;
	c->sent[to_vm] += bytes;
	return true;
}

static bool says(struct conversation *c, bool to_vm, const char *text)
{
	return says_bytes(c, to_vm, text, (uint16_t)strlen(text));
}

/* Asks for b.test by TCP. The answer lacks the last byte of its address, 10.77.0.X. */
static bool begins_answer(struct conversation *c)
{
	static const char query[] = "\0\30\0\5\1\0\0\1\0\0\0\0\0\0\1b\4test\0\0\1\0\1";
	static const char answer[] = "\0\50\0\5\201\0\0\1\0\1\0\0\0\0\1b\4test\0\0\1\0\1"
				     "\300\14\0\1\0\1\0\0\0\1\0\4\12\115\0";

	*c = to(SERVER, 53);
	return dials(c) && says_bytes(c, false, query, sizeof(query) - 1) &&
	       says_bytes(c, true, answer, sizeof(answer) - 1);
}

static bool learns(const char *name, int peer)
{
	_cleanup_free_ char *ip = host_text("10.77.0.%d", peer);

	return resolves(VM, name, ip);
}

static bool ftp_announces(uint16_t port)
{
	_cleanup_free_ char *line = host_text("229 Passive (|||%u|)\r\n", port);
	struct conversation c = to(SERVER, 21);

	return dials(&c) && says(&c, true, line);
}

static bool sip_announces(uint16_t port)
{
	_cleanup_free_ char *line = host_text("m=audio %u RTP/AVP 0\r\n", port);
	struct conversation c = to(SERVER, 5060);

	return dials(&c) && says(&c, true, line);
}

/* What the VM leaves on one host and needs on the next. Each round has its own peer and ports. */
static struct {
	int peer;
	uint16_t ftp_port, used_port, sip_port;
	struct conversation plain, decided, cut, cut_other, dns;
} left;

static void leave_state(int peer)
{
	left.peer = peer;
	left.ftp_port = (uint16_t)(2000 + peer);
	left.used_port = (uint16_t)(3000 + peer);
	left.sip_port = (uint16_t)(4000 + 2 * peer);
	left.plain = to(peer, 7000);
	left.decided = left.cut = left.cut_other = to(peer, 80);

	CHECK(!connects_to(peer, 7000) && learns("a.test", peer) && dials(&left.plain));
	CHECK(dials(&left.decided) && dials(&left.cut) && dials(&left.cut_other));
	CHECK(says(&left.decided, false, "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n"));
	CHECK(goes_on(&left.decided));
	CHECK(says(&left.cut, false, "GET / HTTP/1.1\r\nHost: a.t"));
	CHECK(says(&left.cut_other, false, "GET / HTTP/1.1\r\nHost: b.t"));
	CHECK(ftp_announces(left.ftp_port) && ftp_announces(left.used_port));
	CHECK(sip_announces(left.sip_port));
	CHECK(begins_answer(&left.dns));
	wait_seconds(1);
	CHECK(connects_to(SERVER, left.used_port));
	wait_seconds(3);
}

static void find_state(void)
{
	const uint8_t answered = (uint8_t)(left.peer + 100);

	CHECK(!connects_to(answered, 7001));
	CHECK(says_bytes(&left.dns, true, &answered, 1) && connects_to(answered, 7001));
	CHECK(sends_to(UNNAMED, 7003) && !sends_to(left.peer, 7003));
	CHECK(connects_to(left.peer, 7000) && !connects_to(UNNAMED, 7000));
	CHECK(goes_on(&left.plain));
	CHECK(goes_on(&left.decided));
	CHECK(says(&left.cut, false, "est\r\n\r\n") && goes_on(&left.cut));
	CHECK(!says(&left.cut_other, false, "est\r\n\r\n"));
	CHECK(connects_to(SERVER, left.ftp_port));
	CHECK(!connects_to(SERVER, left.used_port));
	CHECK(sends_to(SERVER, left.sip_port) && !sends_to(SERVER, left.sip_port + 2));
}

static bool vm_runs(void)
{
	return sends_to(UNNAMED, 7003);
}

static void plug_in(int number)
{
	on(number);
	host->taps[VM] = kernel_add_device("tap1");
	wait_seconds(1);
}

static void test_early_arrival(void)
{
	TEST("the VM runs on its new host while its old device is still there")
	{
		leave_state(80);
		CHECK(say(until(ready_to_leave)));
		plug_in(1);
		CHECK(until(vm_runs));
		find_state();
	}
	TEST("the end of the move keeps both hosts' names, and revives no used port")
	{
		CHECK(learns("b.test", 81));
		on(0);
		CHECK(learns("a.test", 81));
		unplug();
		home = 1;
		on(home);
		CHECK(soon_shows("-j vport show vm1", "{'host':'h1','held':false}"));
		CHECK(connects_to(81, 7000) && connects_to(81, 7001));
		CHECK(!connects_to(SERVER, left.ftp_port) && goes_on(&left.cut));
	}
}

static void test_failover(void)
{
	TEST("the old host is dead; a name from before its dfwsyncd's last start arrives, too")
	{
		wait_seconds(3);
		syncd_end(home, SIGTERM);
		CHECK(learns("a.test", 83));
		syncd_start(home);
		wait_seconds(10);
		leave_state(82);
		syncd_end(home, SIGKILL);
		unplug();
		home = 2;
		plug_in(home);
		CHECK(does("vport add vm1 --dev tap1 --moved " MAC) && until(vm_runs));
		find_state();
		CHECK(connects_to(83, 7000));
		on(1);
		syncd_start(1);
		CHECK(until(sees_all));
	}
}

static void test_share_group(void)
{
	TEST("a new member of a share group gets the earlier names")
	{
		on(home);
		CHECK(does("vport set vm1 --share pair"));
		plug_in(0);
		CHECK(does("vport add twin --dev tap1 --share pair --ip 10.77.0.2 --shared-ip "
			   "10.77.0.1 " MAC));
		wait_seconds(10);
		CHECK(connects_to(82, 7000));
	}
	TEST("each member goes on with the other's state, and an expected port admits one flow")
	{
		leave_state(84);
		on(home);
		find_state();
		wait_seconds(1);
		on(0);
		CHECK(!connects_to(SERVER, left.ftp_port) && goes_on(&left.cut));
		CHECK(ftp_announces(left.ftp_port));
		wait_seconds(1);
		on(home);
		CHECK(connects_to(SERVER, left.ftp_port));
	}
	TEST("an address that two members resolve at once gets both names")
	{
		CHECK(learns("a.test", 85));
		on(0);
		CHECK(learns("b.test", 85));
		wait_seconds(1);
		CHECK(connects_to(85, 7000) && connects_to(85, 7001));
		on(home);
		CHECK(connects_to(85, 7000) && connects_to(85, 7001));
	}
	TEST("an answer that is faster than the news of its hello does not end the connection")
	{
		struct conversation c = to(85, 80);

		CHECK(dials(&c));
		wait_seconds(1);
		CHECK(says(&c, false, "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n"));
		on(0);
		CHECK(!says(&c, true, "HTTP/1.1 200"));
		wait_seconds(1);
		CHECK(says(&c, true, "HTTP/1.1 200") && goes_on(&c));
	}
	TEST("a name that one member uses lives on at the other, and an unused one expires")
	{
		dns_ttl = 0;
		CHECK(learns("a.test", 86) && learns("a.test", 87));
		for (int i = 0; i < 5; i++) {
			wait_seconds(20);
			CHECK(!sends_to(86, 7003));
		}
		on(home);
		CHECK(connects_to(86, 7000) && !connects_to(87, 7000));
	}
}

int main(void)
{
	kernel_polls_changes = true;
	cluster_begin();
	TEST("its rules have names and helpers")
	{
		CHECK(writes(POLICY_FILE, RULES) &&
		      does("policy apply --force --wait 30 " POLICY_FILE));
	}
	test_early_arrival();
	test_failover();
	test_share_group();
	return cluster_end();
}
