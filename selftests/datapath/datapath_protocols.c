// SPDX-License-Identifier: GPL-2.0
/*
 * Tests rules and profiles on protocols other than plain TCP and UDP, in user space: stateless
 * rules and their ICMP errors, multicast membership, UDP without a checksum, SCTP.
 */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/policy_active.h"

#define VM_MAC {0x02, 0, 0, 0, 0, 0x02}
#define GW_MAC {0x02, 0, 0, 0, 0, 0x01}

static const struct side vm = {VM_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {GW_MAC, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};
static const struct side router = {GW_MAC, {192, 0, 2, 1}, {0x20, 1, 0xd, 0xb8, [15] = 1}};

static const struct hosted_vport vports[] = {
	{.name = "vm",
	 .macs = {{VM_MAC, {0}}},
	 .nr_macs = 1,
	 .addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 2}},
		       {{0xfd, 0, [15] = 2}},
		       {{[10] = 0xff, 0xff, 10, 0, 0, 3}},
		       {{0xfd, 0, [15] = 3}}},
	 .nr_addresses = 4,
	 .vlans = {7, 8},
	 .nr_vlans = 2},
};

static void enforce(const char *text)
{
	enforce_for(vports, text);
}

static bool answered;	       /* the last frame was turned into an answer to its sender */
static struct frame forwarded; /* what its receiver has got; the length is 0 for nothing */

/* Sends a frame and returns the one reason that is counted for it. */
static const char *send(enum dfw_direction direction, const struct frame *f)
{
	struct dfw_direction_counters before = *host_counters(0, direction);
	const struct dfw_reason_counter *then = (void *)&before,
					*now = (void *)host_counters(0, direction);
	enum dfw_reason reason = DFW_REASON_COUNT;
	context_t skb = {0};
	int action;

	host_skb_put(&skb, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	action = host_run(0, direction, &skb);
	answered = action == TC_ACT_REDIRECT;
	forwarded.len = action == TC_ACT_UNSPEC ? skb.len : 0;
	memcpy(forwarded.bytes, skb.bytes, forwarded.len);
	host_skb_drop(&skb);
	for (uint32_t i = 0; i < DFW_REASON_COUNT; i++)
		if (now[i].packets != then[i].packets) {
			CHECK(reason == DFW_REASON_COUNT);
			reason = i;
		}
	return reason < DFW_REASON_COUNT ? host_reason_names[reason] : "not counted";
}

static const char *in(struct frame f)
{
	return send(DFW_IN, &f);
}

static const char *out(struct frame f)
{
	return send(DFW_OUT, &f);
}

static struct frame tcp(const struct side *from, const struct side *to, bool v6, uint16_t source,
			uint16_t destination, uint8_t flags)
{
	const struct tcp_fields fields = {.source = source,
					  .destination = destination,
					  .seq = 7000,
					  .ack = flags & TH_ACK ? 9000 : 0,
					  .flags = flags,
					  .window = 1000,
					  .bytes = flags & TH_PSH ? 10 : 0};
	struct frame f = frame_ip(from, to, v6, 6);

	frame_tcp(&f, &fields);
	frame_done(&f);
	return f;
}

static struct frame udp(const struct side *from, const struct side *to, bool v6, uint16_t source,
			uint16_t destination)
{
	struct frame f = frame_ip(from, to, v6, 17);

	frame_udp(&f, source, destination, 20);
	frame_done(&f);
	return f;
}

static struct frame echo(const struct side *from, const struct side *to, bool v6, bool reply)
{
	struct frame f = frame_ip(from, to, v6, v6 ? 58 : 1);

	frame_icmp(&f, (uint8_t)(v6 ? 128 + reply : reply ? 0 : 8), 0, 0x12340001, 8);
	frame_done(&f);
	return f;
}

/* A "packet too big" for `to` that quotes `about`. */
static struct frame too_big(const struct side *to, struct frame about, bool v6)
{
	return frame_error(&router, to, v6 ? 2 : 3, v6 ? 0 : 4, 1400, &about);
}

/* ---- Stateless rules ------------------------------------------------------------------------- */

static void test_stateless(void)
{
	for (int v6 = 0; v6 < 2; v6++) {
		TEST(v6 ? "IPv6: a stateless rule carries each segment of TCP, one way alone"
			: "a stateless rule carries each segment of TCP, one way alone")
		{
			enforce("half: allow in service tcp 80 stateless\n"
				"whole: allow in service tcp 81\n");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 4000, 80, TH_ACK)), "passed");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 4000, 80, TH_SYN)), "passed");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 4000, 80, TH_ACK | TH_PSH)), "passed");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 4000, 80, TH_RST)), "passed");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 4000, 80, TH_ACK | TH_FIN)), "passed");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 4000, 80, TH_FIN)), "tcp-flags");
			CHECK_TEXT(out(tcp(&vm, &peer, v6, 80, 4000, TH_SYN | TH_ACK)),
				   "tcp-no-flow");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 4000, 81, TH_ACK)), "tcp-no-flow");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 4000, 82, TH_ACK)), "tcp-no-flow");
			CHECK(host_flows_each(0, true, NULL, NULL) == 0);
		}
		TEST(v6 ? "IPv6: an answer to a ping passes by a stateless rule of its own"
			: "an answer to a ping passes by a stateless rule of its own")
		{
			enforce(v6 ? "ask: allow out service icmp6-echo stateless\n"
				     "hear: allow in service icmp6 echo-reply stateless\n"
				   : "ask: allow out service icmp-echo stateless\n"
				     "hear: allow in service icmp echo-reply stateless\n");
			CHECK_TEXT(in(echo(&peer, &vm, v6, true)), "passed");
			CHECK_TEXT(out(echo(&vm, &peer, v6, false)), "passed");
			CHECK_TEXT(out(echo(&vm, &peer, v6, true)), "icmp-no-flow");
			enforce("hear: allow in service icmp echo-reply, icmp6 echo-reply\n");
			CHECK_TEXT(in(echo(&peer, &vm, v6, true)), "icmp-no-flow");
		}
		TEST(v6 ? "IPv6: an ICMP error about stateless traffic passes where a rule allows "
			  "it"
			: "an ICMP error about stateless traffic passes where a rule allows it")
		{
			static const char carried[] = "half: allow in service tcp 80 stateless\n"
						      "dns: allow out service udp 53 stateless\n"
						      "state: allow out service udp 54\n",
					  told[] = "mtu: allow in service icmp unreachable, icmp6 "
						   "packet-too-big\n";
			char both[400];
			struct frame answer = tcp(&vm, &peer, v6, 80, 4000, TH_ACK | TH_PSH),
				     question = udp(&vm, &peer, v6, 4001, 53);

			enforce(carried);
			CHECK_TEXT(in(too_big(&vm, answer, v6)), "icmp-error");
			snprintf(both, sizeof(both), "%s%s", carried, told);
			enforce(both);
			/* The server's answers bypass this VM, which sees one direction only. */
			CHECK_TEXT(in(too_big(&vm, answer, v6)), "passed");
			CHECK_TEXT(in(too_big(&vm, question, v6)), "passed");
			CHECK_TEXT(in(too_big(&vm, udp(&vm, &peer, v6, 4001, 54), v6)),
				   "icmp-error");
			CHECK_TEXT(in(too_big(&vm, tcp(&vm, &peer, v6, 81, 4000, TH_ACK), v6)),
				   "icmp-error");
			/* This error is not addressed to the sender of the quoted packet. */
			CHECK_TEXT(in(too_big(&vm, tcp(&peer, &vm, v6, 4000, 80, TH_ACK), v6)),
				   "icmp-error");
			/* Only that kind of error. */
			CHECK_TEXT(in(frame_error(&router, &vm, v6 ? 3 : 11, 0, 0, &answer)),
				   "icmp-error");
			CHECK(host_flows_each(0, true, NULL, NULL) == 0);
		}
	}
	TEST("a VM's own errors about stateless traffic pass only by a matching outbound rule")
	{
		struct frame question = udp(&peer, &vm, false, 4001, 53);
		struct frame refusal = frame_error(&vm, &peer, 3, 3, 0, &question);

		enforce("dns: allow in service udp 53 stateless\n");
		CHECK_TEXT(out(refusal), "icmp-error");
		enforce("dns: allow in service udp 53 stateless\n"
			"refuse: allow out to 10.1.0.0/16 service icmp unreachable\n");
		CHECK_TEXT(out(refusal), "passed");
		enforce("dns: allow in service udp 53 stateless\n"
			"refuse: allow out to 10.2.0.0/16 service icmp unreachable\n");
		CHECK_TEXT(out(refusal), "icmp-error");
	}
}

/* ---- Members of groups ----------------------------------------------------------------------- */

static const uint8_t nobody[4], all_systems[4] = {224, 0, 0, 1}, igmp3[4] = {224, 0, 0, 22},
				group[4] = {239, 1, 2, 3};

static struct frame igmp(const struct side *from, const uint8_t *source, const uint8_t *to,
			 uint8_t type, uint8_t ttl)
{
	static const uint8_t alert[4] = {148, 4};
	struct side sender = *from, all = {{1, 0, 0x5e, to[1] & 0x7f, to[2], to[3]}, {0}, {0}};
	struct frame f;
	uint8_t *h;

	memcpy(sender.ip4, source, 4);
	memcpy(all.ip4, to, 4);
	f = frame_ip(&sender, &all, false, 2);
	f.bytes[f.l3 + 8] = ttl;
	frame_options4(&f, alert, sizeof(alert));
	h = frame_add(&f, NULL, 8);
	h[0] = type;
	put16(h + 2, ~internet_sum(0, h, 8));
	frame_done(&f);
	return f;
}

static void test_groups(void)
{
	TEST("IGMP of a member passes without a rule: queries to it, also from 0.0.0.0, and its "
	     "reports")
	{
		enforce("default in drop\ndefault out drop\n");
		CHECK_TEXT(in(igmp(&peer, nobody, all_systems, 0x11, 1)), "passed");
		CHECK_TEXT(in(igmp(&peer, peer.ip4, all_systems, 0x11, 1)), "passed");
		CHECK_TEXT(in(igmp(&peer, nobody, group, 0x11, 1)), "passed");
		CHECK_TEXT(out(igmp(&vm, vm.ip4, igmp3, 0x22, 1)), "passed");
		CHECK_TEXT(out(igmp(&vm, vm.ip4, group, 0x16, 1)), "passed");
		CHECK_TEXT(out(igmp(&vm, vm.ip4, group, 0x12, 1)), "passed");
		CHECK_TEXT(out(igmp(&vm, nobody, igmp3, 0x22, 1)), "passed");
		CHECK_TEXT(out(igmp(&vm, vm.ip4, all_systems, 0x17, 1)), "passed");
		CHECK(host_flows_each(0, true, NULL, NULL) == 0);
	}
	TEST("IGMP from afar, from a foreign address, or from a router is left to the rules")
	{
		CHECK_TEXT(in(igmp(&peer, peer.ip4, all_systems, 0x11, 64)), "default");
		CHECK_TEXT(in(igmp(&peer, vm.ip4, all_systems, 0x11, 1)), "own-address");
		CHECK_TEXT(out(igmp(&vm, peer.ip4, igmp3, 0x22, 1)), "source-address");
		CHECK_TEXT(out(igmp(&vm, vm.ip4, all_systems, 0x11, 1)), "default");
		CHECK_TEXT(out(igmp(&vm, nobody, all_systems, 0x11, 1)), "default");
		CHECK_TEXT(in(igmp(&peer, peer.ip4, igmp3, 0x22, 1)), "for-others");
	}
	TEST("a VM that is a multicast router asks, and hears the reports, by profile or by rule")
	{
		enforce("profile default { guard-ra off }\n");
		CHECK_TEXT(out(igmp(&vm, vm.ip4, all_systems, 0x11, 1)), "passed");
		CHECK_TEXT(out(igmp(&vm, nobody, all_systems, 0x11, 1)), "passed");
		CHECK_TEXT(in(igmp(&peer, peer.ip4, igmp3, 0x22, 1)), "passed");
		enforce("ask: allow out service protocol igmp\n"
			"hear: allow in to 224.0.0.0/4 service protocol igmp\n");
		CHECK_TEXT(out(igmp(&vm, vm.ip4, all_systems, 0x11, 1)), "passed");
		CHECK_TEXT(out(igmp(&vm, nobody, all_systems, 0x11, 1)), "passed");
		CHECK_TEXT(in(igmp(&peer, peer.ip4, igmp3, 0x22, 1)), "passed");
	}
	TEST("with `arp-nd off` rules decide IGMP, also from 0.0.0.0, and again when they change")
	{
		enforce("profile default { arp-nd off }\n");
		CHECK_TEXT(in(igmp(&peer, nobody, all_systems, 0x11, 1)), "default");
		for (int i = 0; i < 2; i++) {
			enforce("profile default { arp-nd off }\n"
				"hear: allow in to 224.0.0.0/4 service protocol igmp\n");
			CHECK_TEXT(in(igmp(&peer, nobody, all_systems, 0x11, 1)), "passed");
		}
	}
}

/* ---- Checksums ------------------------------------------------------------------------------- */

static struct frame unsummed(const struct side *from, const struct side *to, bool v6,
			     uint16_t source, uint16_t destination)
{
	struct frame f = udp(from, to, v6, source, destination);

	put16(f.bytes + f.l3 + (v6 ? 40 : 20) + 6, 0);
	return f;
}

static void test_sums(void)
{
	static const char *const profiles[] = {
		"profile default { udp6-unsummed on }\nall: allow\n",
		"profile default { checksum off }\nall: allow\n",
	};

	TEST("UDP over IPv6 may be without a checksum where the profile says so, from first to "
	     "last")
	{
		enforce("all: allow\n");
		CHECK_TEXT(out(unsummed(&vm, &peer, true, 5000, 4789)), "l4-checksum");
		CHECK_TEXT(in(unsummed(&peer, &vm, true, 5000, 4789)), "l4-checksum");
		for (uint16_t i = 0; i < 2; i++) {
			struct frame wrong = udp(&vm, &peer, true, 5009, 4789);

			enforce(profiles[i]);
			for (int more = 0; more < 4; more++) {
				CHECK_TEXT(out(unsummed(&vm, &peer, true, 5001 + i, 4789)),
					   "passed");
				CHECK_TEXT(in(unsummed(&peer, &vm, true, 4789, 5001 + i)),
					   "passed");
			}
			wrong.bytes[wrong.len - 1] ^= 1;
			CHECK_TEXT(out(wrong), i ? "passed" : "l4-checksum");
		}
	}
	TEST("a message of zeros has a right checksum of zero; one that is not all zeros has not")
	{
		struct frame ping = frame_ip(&vm, &peer, false, 1),
			     answer = frame_ip(&peer, &vm, false, 1), wrong;

		enforce("ping: allow out service ping\n");
		frame_icmp(&ping, 8, 0, 0, 0);
		frame_done(&ping);
		frame_icmp(&answer, 0, 0, 0, 0);
		frame_done(&answer);
		wrong = answer;
		CHECK_TEXT(out(ping), "passed");
		CHECK(get16(answer.bytes + 36) == 0xffff);
		CHECK_TEXT(in(answer), "passed");
		put16(answer.bytes + 36, 0);
		CHECK_TEXT(in(answer), "passed");
		put16(wrong.bytes + 36, 1);
		CHECK_TEXT(in(wrong), "l4-checksum");
	}
}

/* ---- SCTP ------------------------------------------------------------------------------------ */

enum {
	DATA,
	INIT,
	INIT_ACK,
	HEARTBEAT = 4,
	HEARTBEAT_ACK,
	ABORT,
	SHUTDOWN,
	COOKIE_ECHO = 10,
	COOKIE_ACK,
	AUTH = 15
};

/* A packet of these chunks, each with a body of the least size; INIT and INIT ACK propose `tag +
 * 1000`. */
static struct frame sctp(const struct side *from, const struct side *to, bool v6, uint32_t vtag,
			 uint32_t proposes, size_t nr, const uint8_t *chunks)
{
	struct frame f = frame_ip(from, to, v6, 132);
	bool by_vm = from->mac[5] == 2;

	frame_sctp(&f, by_vm ? 3000 : 3868, by_vm ? 3868 : 3000, vtag);
	for (size_t i = 0; i < nr; i++) {
		uint8_t body[16] = {0, 0, 0, 0, 0, 1, 0, 0, 0, 4, 0, 4, 0, 0, 0, 1};

		put32(body, chunks[i] == INIT || chunks[i] == INIT_ACK ? proposes : 1);
		frame_chunk(&f, chunks[i], 0, body, sizeof(body));
	}
	frame_done(&f);
	return f;
}

#define CHUNKS(...)                                               \
	sizeof((const uint8_t[]){__VA_ARGS__}), (const uint8_t[]) \
	{                                                         \
		__VA_ARGS__                                       \
	}

static void test_sctp(void)
{
	for (int v6 = 0; v6 < 2; v6++)
		TEST(v6 ? "IPv6: an AUTH before COOKIE ECHO and others only vouches for them"
			: "an AUTH before COOKIE ECHO and others only vouches for them")
		{
			enforce("all: allow out service sctp\n");
			CHECK_TEXT(out(sctp(&vm, &peer, v6, 0, 11, CHUNKS(AUTH, INIT))),
				   "sctp-chunk");
			CHECK_TEXT(out(sctp(&vm, &peer, v6, 0, 11, CHUNKS(INIT))), "passed");
			CHECK_TEXT(in(sctp(&peer, &vm, v6, 11, 22, CHUNKS(INIT_ACK))), "passed");
			CHECK_TEXT(out(sctp(&vm, &peer, v6, 22, 0, CHUNKS(AUTH))), "sctp-chunk");
			CHECK_TEXT(
				out(sctp(&vm, &peer, v6, 22, 0, CHUNKS(AUTH, COOKIE_ECHO, DATA))),
				"passed");
			CHECK_TEXT(in(sctp(&peer, &vm, v6, 11, 0, CHUNKS(AUTH, COOKIE_ACK))),
				   "passed");
			CHECK_TEXT(out(sctp(&vm, &peer, v6, 22, 0, CHUNKS(AUTH, DATA))), "passed");
			CHECK_TEXT(in(sctp(&peer, &vm, v6, 12, 0, CHUNKS(AUTH, ABORT))),
				   "sctp-tag");
			CHECK_TEXT(in(sctp(&peer, &vm, v6, 11, 0, CHUNKS(AUTH, ABORT))), "passed");
			CHECK_TEXT(out(sctp(&vm, &peer, v6, 22, 0, CHUNKS(AUTH, DATA))),
				   "sctp-no-flow");
		}
	TEST("after a repeated INIT, the initiator may take the first or the last answer")
	{
		for (uint32_t taken = 21; taken <= 23; taken += 2) {
			enforce("all: allow out service sctp\n");
			host_forget(0);
			for (int i = 0; i < 3; i++)
				CHECK_TEXT(out(sctp(&vm, &peer, false, 0, 11, CHUNKS(INIT))),
					   "passed");
			for (uint32_t tag = 21; tag <= 23; tag++)
				CHECK_TEXT(in(sctp(&peer, &vm, false, 11, tag, CHUNKS(INIT_ACK))),
					   "passed");
			CHECK_TEXT(out(sctp(&vm, &peer, false, 24, 0, CHUNKS(COOKIE_ECHO))),
				   "sctp-tag");
			CHECK_TEXT(out(sctp(&vm, &peer, false, taken, 0, CHUNKS(COOKIE_ECHO))),
				   "passed");
			CHECK_TEXT(in(sctp(&peer, &vm, false, 11, 0, CHUNKS(COOKIE_ACK))),
				   "passed");
			CHECK_TEXT(out(sctp(&vm, &peer, false, taken, 0, CHUNKS(DATA))), "passed");
			CHECK_TEXT(out(sctp(&vm, &peer, false, 44 - taken, 0, CHUNKS(DATA))),
				   "sctp-tag");
		}
		host_forget(0);
	}
}

/* Both ends have two addresses: 1 is the one that the association begins with. */
static const struct side vm2 = {VM_MAC, {10, 0, 0, 3}, {0xfd, 0, [15] = 3}};
static const struct side peer2 = {GW_MAC, {10, 2, 0, 1}, {0xfd, 2, [15] = 1}};

/* From the one VM's address to the peer's, and back. */
#define OUT(a, b, ...) out(sctp(a, b, v6, __VA_ARGS__))
#define IN(a, b, ...)  in(sctp(a, b, v6, __VA_ARGS__))

static void test_paths(void)
{
	for (int v6 = 0; v6 < 2; v6++) {
		TEST(v6 ? "IPv6: an SCTP association comes up whichever of their addresses its "
			  "ends take"
			: "an SCTP association comes up whichever of their addresses its ends take")
		{
			enforce("all: allow out service sctp\n");
			host_forget(0);
			CHECK_TEXT(OUT(&vm, &peer, 0, 11, CHUNKS(INIT)), "passed");
			CHECK_TEXT(IN(&peer2, &vm, 12, 22, CHUNKS(INIT_ACK)), "default");
			CHECK_TEXT(IN(&peer2, &vm, 11, 22, CHUNKS(INIT_ACK)), "passed");
			CHECK_TEXT(OUT(&vm2, &peer2, 22, 0, CHUNKS(COOKIE_ECHO)), "passed");
			CHECK_TEXT(IN(&peer, &vm2, 11, 0, CHUNKS(COOKIE_ACK)), "passed");
			CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(DATA)), "passed");
			CHECK_TEXT(IN(&peer, &vm, 11, 0, CHUNKS(DATA)), "passed");
			CHECK(host_flows_each(0, false, NULL, NULL) == 1);
		}
		TEST(v6 ? "IPv6: each path of an association lives, with its tags only, until that "
			  "ends"
			: "each path of an association lives, with its tags only, until that ends")
		{
			for (int more = 0; more < 3; more++) {
				CHECK_TEXT(OUT(&vm2, &peer2, 22, 0, CHUNKS(HEARTBEAT)), "passed");
				CHECK_TEXT(IN(&peer2, &vm2, 11, 0, CHUNKS(HEARTBEAT_ACK)),
					   "passed");
				CHECK_TEXT(IN(&peer2, &vm, 11, 0, CHUNKS(HEARTBEAT)), "passed");
				CHECK_TEXT(OUT(&vm, &peer2, 22, 0, CHUNKS(HEARTBEAT_ACK)),
					   "passed");
				CHECK_TEXT(IN(&peer2, &vm, 11, 0, CHUNKS(DATA)), "passed");
			}
			CHECK_TEXT(IN(&peer2, &vm, 22, 0, CHUNKS(DATA)), "default");
			CHECK_TEXT(OUT(&vm, &peer2, 11, 0, CHUNKS(DATA)), "sctp-no-flow");
			CHECK_TEXT(in(too_big(&vm, sctp(&vm, &peer2, v6, 22, 0, CHUNKS(DATA)), v6)),
				   "passed");
			CHECK_TEXT(in(too_big(&vm, sctp(&vm, &peer2, v6, 23, 0, CHUNKS(DATA)), v6)),
				   "icmp-error");
			CHECK_TEXT(IN(&peer2, &vm2, 11, 0, CHUNKS(ABORT)), "passed");
			CHECK_TEXT(IN(&peer2, &vm2, 11, 0, CHUNKS(DATA)), "sctp-no-flow");
			CHECK_TEXT(IN(&peer, &vm, 11, 0, CHUNKS(DATA)), "sctp-no-flow");
		}
		TEST(v6 ? "IPv6: rules hold for each address of an association, and when they "
			  "change, too"
			: "rules hold for each address of an association, and when they change, "
			  "too")
		{
			enforce("some: allow out to 10.1.0.0/16, fd01::/16 service sctp\n");
			host_forget(0);
			CHECK_TEXT(OUT(&vm, &peer, 0, 11, CHUNKS(INIT)), "passed");
			CHECK_TEXT(IN(&peer, &vm, 11, 22, CHUNKS(INIT_ACK)), "passed");
			CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(COOKIE_ECHO)), "passed");
			CHECK_TEXT(IN(&peer, &vm, 11, 0, CHUNKS(COOKIE_ACK)), "passed");
			CHECK_TEXT(OUT(&vm, &peer2, 22, 0, CHUNKS(HEARTBEAT)), "default");
			CHECK_TEXT(IN(&peer2, &vm, 11, 0, CHUNKS(HEARTBEAT)), "default");
			enforce("all: allow out service sctp\n");
			CHECK_TEXT(OUT(&vm, &peer2, 22, 0, CHUNKS(HEARTBEAT)), "passed");
			CHECK_TEXT(IN(&peer2, &vm, 11, 0, CHUNKS(HEARTBEAT_ACK)), "passed");
			enforce("some: allow out to 10.2.0.0/16, fd02::/16 service sctp\n");
			CHECK_TEXT(OUT(&vm, &peer2, 22, 0, CHUNKS(HEARTBEAT)), "default");
			CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(HEARTBEAT)), "default");
			host_forget(0);
		}
	}
}

/* The handshake is on another NIC, which this vport does not see. */
static void test_path_of_sibling(void)
{
	const bool v6 = false;

	TEST("a HEARTBEAT opens a path only at a vport with siblings, and by the rules")
	{
		enforce("some: allow out to 10.1.0.0/16 service sctp\n");
		host_forget(0);
		CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(HEARTBEAT)), "sctp-no-flow");
		vport_config(0, current.generation & 1)->next_sibling = 1;
		CHECK_TEXT(OUT(&vm, &peer2, 22, 0, CHUNKS(HEARTBEAT)), "default");
		CHECK_TEXT(IN(&peer, &vm, 11, 0, CHUNKS(HEARTBEAT)), "default");
		CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(DATA)), "sctp-no-flow");
		CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(HEARTBEAT)), "passed");
	}
	TEST("the path carries data once the other end has answered, and only with its tags")
	{
		CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(HEARTBEAT_ACK)), "sctp-tag");
		CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(DATA)), "sctp-tag");
		CHECK_TEXT(IN(&peer, &vm, 11, 0, CHUNKS(HEARTBEAT_ACK)), "passed");
		CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(DATA)), "passed");
		CHECK_TEXT(IN(&peer, &vm, 11, 0, CHUNKS(DATA)), "passed");
		CHECK_TEXT(IN(&peer, &vm, 12, 0, CHUNKS(DATA)), "sctp-tag");
	}
	TEST("forged packets of one end replace no tag")
	{
		CHECK_TEXT(IN(&peer, &vm, 66, 0, CHUNKS(HEARTBEAT)), "passed");
		CHECK_TEXT(IN(&peer, &vm, 0, 67, CHUNKS(INIT)), "passed");
		CHECK_TEXT(IN(&peer, &vm, 66, 0, CHUNKS(HEARTBEAT_ACK)), "sctp-tag");
		CHECK_TEXT(IN(&peer, &vm, 66, 0, CHUNKS(COOKIE_ECHO)), "sctp-tag");
		CHECK_TEXT(OUT(&vm, &peer, 22, 0, CHUNKS(HEARTBEAT_ACK)), "passed");
		CHECK_TEXT(IN(&peer, &vm, 66, 0, CHUNKS(ABORT)), "sctp-tag");
		CHECK_TEXT(IN(&peer, &vm, 11, 0, CHUNKS(DATA)), "passed");
	}
	TEST("later associations on the same ports get the path, however the last one has ended")
	{
		for (uint32_t tag = 30; tag <= 40; tag += 10) {
			CHECK_TEXT(OUT(&vm, &peer, tag, 0, CHUNKS(HEARTBEAT)), "passed");
			CHECK_TEXT(IN(&peer, &vm, tag + 1, 0, CHUNKS(HEARTBEAT_ACK)), "passed");
			CHECK_TEXT(OUT(&vm, &peer, tag, 0, CHUNKS(DATA)), "passed");
			CHECK_TEXT(IN(&peer, &vm, 11, 0, CHUNKS(DATA)), "sctp-tag");
			CHECK_TEXT(IN(&peer, &vm, tag + 1, 0, CHUNKS(ABORT)), "passed");
		}
		vport_config(0, current.generation & 1)->next_sibling = 0;
		host_forget(0);
	}
}

/* ---- Expected flows -------------------------------------------------------------------------- */

static const struct side other = {GW_MAC, {10, 1, 0, 7}, {0xfd, 1, [15] = 7}};

#define BOOT "boot: allow out service tftp\n"

static void test_tftp(void)
{
	for (int v6 = 0; v6 < 2; v6++) {
		TEST(v6 ? "IPv6: `service tftp` lets the server answer from a new port, once for a "
			  "request"
			: "`service tftp` lets the server answer from a new port, once for a "
			  "request")
		{
			enforce(BOOT);
			CHECK_TEXT(in(udp(&peer, &vm, v6, 40000, 2000)), "default");
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2000, 69)), "passed");
			/* Another host, another port of the VM, and the VM itself to that port. */
			CHECK_TEXT(in(udp(&other, &vm, v6, 40000, 2000)), "default");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 40000, 2001)), "default");
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2000, 40000)), "default");
			CHECK_TEXT(in(tcp(&peer, &vm, v6, 40000, 2000, TH_SYN)), "default");
			for (int i = 0; i < 5; i++) {
				CHECK_TEXT(in(udp(&peer, &vm, v6, 40000, 2000)), "passed");
				CHECK_TEXT(out(udp(&vm, &peer, v6, 2000, 40000)), "passed");
			}
			CHECK_TEXT(in(udp(&peer, &vm, v6, 40001, 2000)), "default");
			/* The request is repeated, and another process answers. */
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2000, 69)), "passed");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 40001, 2000)), "passed");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 40000, 2000)), "passed");
		}
		TEST(v6 ? "IPv6: a VM that is a TFTP server answers from a new port"
			: "a VM that is a TFTP server answers from a new port")
		{
			enforce("serve: allow in service tftp\n");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 3000, 69)), "passed");
			CHECK_TEXT(out(udp(&vm, &other, v6, 50000, 3000)), "default");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 3000, 50000)), "default");
			for (int i = 0; i < 5; i++) {
				CHECK_TEXT(out(udp(&vm, &peer, v6, 50000, 3000)), "passed");
				CHECK_TEXT(in(udp(&peer, &vm, v6, 3000, 50000)), "passed");
			}
			CHECK_TEXT(out(udp(&vm, &peer, v6, 50001, 3000)), "default");
		}
	}
	TEST("an expectation expires with the timeout of an unanswered request")
	{
		enforce(BOOT);
		CHECK_TEXT(out(udp(&vm, &peer, false, 2100, 69)), "passed");
		host_now_ns += 31 * NS_PER_SECOND;
		CHECK_TEXT(in(udp(&peer, &vm, false, 40000, 2100)), "default");
	}
	TEST("an expected flow lives as long as the request might: not under another policy")
	{
		for (int i = 0; i < 3; i++) {
			static const char *const next[] = {
				"all: allow out service udp 1-1000, tftp\n",
				"question: allow out service udp 69\n",
				"all: allow out to 10.9.0.0/16\n",
			};

			enforce(BOOT);
			CHECK_TEXT(out(udp(&vm, &peer, false, 2200 + i, 69)), "passed");
			CHECK_TEXT(in(udp(&peer, &vm, false, 40000, 2200 + i)), "passed");
			enforce(next[i]);
			CHECK_TEXT(in(udp(&peer, &vm, false, 40000, 2200 + i)),
				   i == 0 ? "passed" : "default");
			CHECK_TEXT(out(udp(&vm, &peer, false, 2200 + i, 40000)),
				   i == 0 ? "passed" : "default");
		}
	}
	TEST("only the built-in service expects answers from elsewhere")
	{
		enforce("service tftp { udp 69 }\nboot: allow out service tftp\n");
		CHECK_TEXT(out(udp(&vm, &peer, false, 2300, 69)), "passed");
		CHECK_TEXT(in(udp(&peer, &vm, false, 40000, 2300)), "default");
		CHECK_TEXT(in(udp(&peer, &vm, false, 69, 2300)), "passed");
		enforce("service boot { dhcp, tftp, http }\nboot: allow out service boot\n");
		CHECK_TEXT(out(udp(&vm, &peer, false, 2301, 69)), "passed");
		CHECK_TEXT(in(udp(&peer, &vm, false, 40000, 2301)), "passed");
		CHECK_TEXT(out(udp(&vm, &peer, false, 2301, 67)), "passed");
		CHECK_TEXT(in(udp(&peer, &vm, false, 40001, 2301)), "default");
	}
}

/* ---- Frames that no rule reads --------------------------------------------------------------- */

static struct frame of_type(const struct side *from, const struct side *to, uint16_t type)
{
	struct frame f = frame_ethernet(from, to, type);

	memset(frame_add(&f, NULL, 46), 0x45, 46);
	return f;
}

static void test_ethertypes(void)
{
	static const struct side everybody = {{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, {0}, {0}};
	static const uint8_t access_points[] = {0x42, 0xaa, 0xe0};

	TEST("EtherTypes pass that the profile names, by name or number, and no others")
	{
		enforce("all: allow\n");
		CHECK_TEXT(out(of_type(&vm, &everybody, 0x8863)), "ethertype");
		CHECK_TEXT(in(of_type(&peer, &everybody, 0x0842)), "ethertype");
		enforce("profile default {\n ethertype pppoe-discovery\n ethertype wake-on-lan\n"
			" ethertype 0x88b5\n}\n");
		CHECK_TEXT(out(of_type(&vm, &everybody, 0x8863)), "passed");
		CHECK_TEXT(in(of_type(&peer, &vm, 0x8863)), "passed");
		CHECK_TEXT(in(of_type(&peer, &everybody, 0x0842)), "passed");
		CHECK_TEXT(in(of_type(&peer, &vm, 0x88b5)), "passed");
		CHECK_TEXT(in(of_type(&peer, &vm, 0x8864)), "ethertype");
		CHECK_TEXT(in(of_type(&peer, &vm, 0)), "llc");
		CHECK_TEXT(out(of_type(&peer, &vm, 0x8863)), "source-mac");
	}
	TEST("802.3 frames pass as `llc`, but for SNAP, which would carry IP past the rules")
	{
		enforce("profile default { ethertype llc }\n");
		for (size_t i = 0; i < sizeof(access_points); i++) {
			struct frame f = of_type(&vm, &everybody, 46);

			f.bytes[14] = f.bytes[15] = access_points[i];
			CHECK_TEXT(out(f), access_points[i] == 0xaa ? "llc" : "passed");
		}
		enforce("profile default { ethertype lldp }\nprofile p { ethertype none }\n");
		CHECK_TEXT(out(of_type(&vm, &everybody, 46)), "llc");
	}
}

/* ---- Fragments and errors without a flow ----------------------------------------------------- */

static struct frame big(const struct side *from, const struct side *to, bool v6, uint16_t source,
			uint16_t destination)
{
	struct frame f = frame_ip(from, to, v6, 17);

	frame_udp(&f, source, destination, 1400);
	frame_done(&f);
	return f;
}

static void test_without_flow(void)
{
	for (int v6 = 0; v6 < 2; v6++) {
		TEST(v6 ? "IPv6: a TFTP server's first answer may come in fragments, and be refused"
			: "a TFTP server's first answer may come in fragments, and be refused")
		{
			struct frame data = big(&peer, &vm, v6, 40000, 2500);

			enforce(BOOT);
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2500, 69)), "passed");
			CHECK_TEXT(in(frame_fragment(&data, 0, 800, true, 77)), "passed");
			CHECK_TEXT(in(frame_fragment(&data, 800, 608, false, 77)), "passed");
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2500, 40000)), "passed");
			/* The VM wants no more of it. */
			CHECK_TEXT(out(frame_error(&vm, &peer, v6 ? 1 : 3, v6 ? 4 : 3, 0, &data)),
				   "passed");
		}
		TEST(v6 ? "IPv6: stateless rules carry fragments, both ways"
			: "stateless rules carry fragments, both ways")
		{
			struct frame data = big(&peer, &vm, v6, 53, 2600),
				     ask = big(&vm, &peer, v6, 2600, 53);

			enforce("dns: allow out service udp 53 stateless\nback: allow in service "
				"udp from-port 53 stateless\n");
			CHECK_TEXT(out(frame_fragment(&ask, 0, 800, true, 78)), "passed");
			CHECK_TEXT(out(frame_fragment(&ask, 800, 608, false, 78)), "passed");
			CHECK_TEXT(in(frame_fragment(&data, 0, 800, true, 79)), "passed");
			CHECK_TEXT(in(frame_fragment(&data, 800, 608, false, 79)), "passed");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 53, 2600)), "passed");
		}
		TEST(v6 ? "IPv6: the VM hears that its TFTP request is refused or too big"
			: "the VM hears that its TFTP request is refused or too big")
		{
			struct frame ask = udp(&vm, &peer, v6, 2700, 69);

			enforce(BOOT);
			CHECK_TEXT(out(ask), "passed");
			CHECK_TEXT(in(frame_error(&peer, &vm, v6 ? 1 : 3, v6 ? 4 : 3, 0, &ask)),
				   "passed");
			CHECK_TEXT(
				in(frame_error(&router, &vm, v6 ? 2 : 3, v6 ? 0 : 4, 1400, &ask)),
				"passed");
		}
		TEST(v6 ? "IPv6: a VM asks two TFTP servers at once, and one for 60 files from one "
			  "port"
			: "a VM asks two TFTP servers at once, and one for 60 files from one port")
		{
			enforce(BOOT);
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2800, 69)), "passed");
			CHECK_TEXT(out(udp(&vm, &other, v6, 2800, 69)), "passed");
			CHECK_TEXT(in(udp(&other, &vm, v6, 40000, 2800)), "passed");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 40000, 2800)), "passed");
			for (uint16_t i = 1; i < 60; i++) {
				CHECK_TEXT(out(udp(&vm, &peer, v6, 2800, 69)), "passed");
				CHECK_TEXT(in(udp(&peer, &vm, v6, (uint16_t)(40000 + i), 2800)),
					   "passed");
				CHECK_TEXT(out(udp(&vm, &peer, v6, 2800, (uint16_t)(40000 + i))),
					   "passed");
				host_now_ns += NS_PER_SECOND;
			}
			/* The server reuses a port. */
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2800, 69)), "passed");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 40001, 2800)), "passed");
			/* A server that answers from the port of the request. */
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2801, 69)), "passed");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 69, 2801)), "passed");
			CHECK_TEXT(out(udp(&vm, &peer, v6, 2801, 69)), "passed");
			CHECK_TEXT(in(udp(&peer, &vm, v6, 69, 2801)), "passed");
		}
		TEST(v6 ? "IPv6: a datagram without a checksum may come in fragments"
			: "a datagram without a checksum may come in fragments")
		{
			struct frame data = big(&peer, &vm, v6, 5000, 4789);

			put16(data.bytes + data.l3 + (v6 ? 40 : 20) + 6, 0);
			enforce("profile default { udp6-unsummed on }\nall: allow\n");
			CHECK_TEXT(in(frame_fragment(&data, 0, 800, true, 80)), "passed");
			CHECK_TEXT(in(frame_fragment(&data, 800, 608, false, 80)), "passed");
		}
	}
}

static void test_edges(void)
{
	TEST("under `transparent` the rules decide a frame that fails a check")
	{
		const struct frame data = big(&peer, &vm, false, 5000, 4789);
		const struct frame orphan = frame_fragment(&data, 800, 608, false, 81);
		struct frame pppoe = data;

		put16(pppoe.bytes + 12, 0x8864);
		enforce("all: allow\n");
		CHECK_TEXT(in(pppoe), "ethertype");
		CHECK_TEXT(in(orphan), "fragment-orphan");
		enforce("profile default { transparent on }\nall: allow\n");
		CHECK_TEXT(in(pppoe), "passed");
		CHECK_TEXT(in(orphan), "passed");
		enforce("profile default { transparent on }\n"
			"no: drop from 0.0.0.0/0\nall: allow\n");
		CHECK_TEXT(in(pppoe), "passed");
		CHECK_TEXT(in(orphan), "fragment-orphan");
		enforce("profile default { transparent on }\nall: drop\n");
		CHECK_TEXT(in(pppoe), "ethertype");
	}
	TEST("the default of the largest rule set has a slot for its hits")
	{
		CHECK(DFW_MAX_RULES < NO_RULE_SLOT);
	}
	TEST("a fragment passes on a CPU whose clock is a tick behind that of the first fragment")
	{
		const struct frame whole = udp(&peer, &vm, false, 4000, 4001);
		const uint64_t tick_ns = NS_PER_SECOND / 250;

		enforce("all: allow\n");
		CHECK_TEXT(in(frame_fragment(&whole, 0, 16, true, 90)), "passed");
		host_now_ns -= tick_ns;
		CHECK_TEXT(in(frame_fragment(&whole, 16, 12, false, 90)), "passed");
		host_now_ns += tick_ns;
	}
}

static struct frame tagged(uint16_t vlan, struct frame f)
{
	frame_tag(&f, 0x8100, vlan);
	return f;
}

static void test_vlans(void)
{
	enforce("ask: allow out service udp 53\n");
	TEST("answers, ICMP errors and fragments belong to a flow only in its VLAN")
	{
		for (int v6 = 0; v6 < 2; v6++) {
			const struct frame ask = udp(&vm, &peer, v6, 4700, 53);
			const struct frame answer = udp(&peer, &vm, v6, 53, 4700);
			const struct frame error = too_big(&vm, ask, v6);
			const struct frame data = big(&peer, &vm, v6, 53, 4700);
			const struct frame rest = frame_fragment(&data, 800, 608, false, 91);

			CHECK_TEXT(out(tagged(7, ask)), "passed");
			CHECK_TEXT(in(tagged(8, error)), "icmp-error");
			CHECK_TEXT(in(error), "icmp-error");
			CHECK_TEXT(in(tagged(7, error)), "passed");
			CHECK_TEXT(in(tagged(8, answer)), "default");
			CHECK_TEXT(in(tagged(7, answer)), "passed");
			CHECK_TEXT(in(tagged(7, frame_fragment(&data, 0, 800, true, 91))),
				   "passed");
			CHECK_TEXT(in(tagged(8, rest)), "fragment-orphan");
			CHECK_TEXT(in(tagged(7, rest)), "passed");
		}
	}
}

/* Sends a segment without a flow, a copy, and a retransmission. Is the last one answered? */
static bool retransmission_is_reset(enum dfw_direction direction, struct frame f)
{
	for (int copy = 0; copy < 2; copy++) {
		CHECK_TEXT(send(direction, &f), "tcp-no-flow");
		CHECK(!answered && !forwarded.len);
	}
	host_now_ns += NS_PER_SECOND / 5;
	CHECK_TEXT(send(direction, &f), "tcp-no-flow");
	return answered;
}

static void test_lost_flows(void)
{
	enforce("default in drop\ndefault out drop\ndb: allow in service tcp 5432\n"
		"profile default { reject-per-second 10 }\n");
	TEST("both ends of a lost connection are reset, but only if the rules allow it")
	{
		for (int v6 = 0; v6 < 2; v6++) {
			CHECK(retransmission_is_reset(DFW_IN,
						      tcp(&peer, &vm, v6, 40000, 5432, TH_ACK)));
			CHECK(retransmission_is_reset(DFW_OUT,
						      tcp(&vm, &peer, v6, 5432, 40001, TH_ACK)));
			CHECK(!retransmission_is_reset(DFW_IN,
						       tcp(&peer, &vm, v6, 40002, 22, TH_ACK)));
			CHECK(!retransmission_is_reset(DFW_OUT,
						       tcp(&vm, &peer, v6, 40003, 5432, TH_ACK)));
			CHECK(!retransmission_is_reset(DFW_IN,
						       tcp(&peer, &vm, v6, 40004, 5432, TH_RST)));
		}
	}
	TEST("these resets are rate limited")
	{
		int resets = 0;

		for (int i = 0; i < 100; i++) {
			in(tcp(&peer, &vm, false, 40000, 5432, TH_ACK));
			if (answered)
				resets++;
		}
		CHECK(resets >= 9 && resets <= 11);
	}
	enforce("default in drop\ndefault out drop\nweb: allow in service http\n"
		"yes: allow out service tcp 41000\nno: reject out service tcp 41001\n");
	host_now_ns += 2 * NS_PER_SECOND;
	TEST("a late response resets the client that waits for it, and then the server")
	{
		for (int v6 = 0; v6 < 2; v6++) {
			const struct frame late = tcp(&vm, &peer, v6, 80, 41000, TH_ACK | TH_PSH);
			const size_t l4 = late.l3 + (v6 ? 40 : 20);
			const size_t addresses = late.l3 + (v6 ? 8 : 12);

			CHECK(!retransmission_is_reset(DFW_OUT, late));
			CHECK(forwarded.len == l4 + 20 && forwarded.bytes[l4 + 13] == TH_RST);
			/* The MACs, addresses, ports and sequence number are the response's. */
			CHECK(memcmp(forwarded.bytes, late.bytes, late.l3) == 0);
			CHECK(memcmp(forwarded.bytes + addresses, late.bytes + addresses,
				     l4 + 8 - addresses) == 0);
			CHECK_TEXT(out(late), "tcp-no-flow");
			CHECK(answered);
		}
	}
	TEST("no RST travels onward against the rules, to a server, or for a bare ACK")
	{
		const uint8_t data = TH_ACK | TH_PSH;

		CHECK(retransmission_is_reset(DFW_OUT, tcp(&vm, &peer, false, 80, 41001, data)));
		CHECK(retransmission_is_reset(DFW_OUT, tcp(&vm, &peer, false, 80, 41002, data)));
		CHECK(retransmission_is_reset(DFW_IN, tcp(&peer, &vm, false, 41003, 80, data)));
		CHECK(retransmission_is_reset(DFW_OUT, tcp(&vm, &peer, false, 80, 41000, TH_ACK)));
	}
}

/* Sends a segment between that port of the peer and port 179 of the VM. PSH adds 10 bytes. */
static const char *bgp(enum dfw_direction direction, uint16_t port, uint8_t flags, uint32_t seq,
		       uint32_t ack)
{
	struct frame f = direction == DFW_IN ? tcp(&peer, &vm, false, port, 179, flags)
					     : tcp(&vm, &peer, false, 179, port, flags);

	put32(f.bytes + 38, seq);
	put32(f.bytes + 42, ack);
	frame_done(&f);
	return send(direction, &f);
}

static void bgp_half_open(uint16_t port)
{
	CHECK_TEXT(bgp(DFW_IN, port, TH_SYN, 100, 0), "passed");
	CHECK_TEXT(bgp(DFW_OUT, port, TH_SYN | TH_ACK, 500, 101), "passed");
}

static void test_unconfirmed_segments(void)
{
	enforce("default in drop\ndefault out drop\nbgp: allow in service bgp\n");
	TEST("a repeated SYN may get another answer, until the client has acknowledged one")
	{
		bgp_half_open(1);
		CHECK_TEXT(bgp(DFW_OUT, 1, TH_SYN | TH_ACK, 900000, 101), "tcp-state");
		CHECK_TEXT(bgp(DFW_IN, 1, TH_SYN, 100, 0), "passed");
		CHECK_TEXT(bgp(DFW_OUT, 1, TH_SYN | TH_ACK, 900000, 102), "tcp-state");
		CHECK_TEXT(bgp(DFW_OUT, 1, TH_SYN | TH_ACK, 900000, 101), "passed");
		CHECK_TEXT(bgp(DFW_IN, 1, TH_ACK, 101, 900001), "passed");
		CHECK_TEXT(bgp(DFW_OUT, 1, TH_SYN | TH_ACK, 5000000, 101), "tcp-window");
	}
	TEST("a repeated SYN may be refused")
	{
		bgp_half_open(2);
		CHECK_TEXT(bgp(DFW_OUT, 2, TH_RST | TH_ACK, 0, 101), "tcp-rst");
		CHECK_TEXT(bgp(DFW_IN, 2, TH_SYN, 100, 0), "passed");
		CHECK_TEXT(bgp(DFW_OUT, 2, TH_RST | TH_ACK, 0, 101), "passed");
	}
	TEST("a new SYN replaces a handshake only if that has stalled")
	{
		bgp_half_open(3);
		CHECK_TEXT(bgp(DFW_IN, 3, TH_SYN, 7000, 0), "passed");
		CHECK_TEXT(bgp(DFW_OUT, 3, TH_SYN | TH_ACK, 900000, 7001), "tcp-state");
		host_now_ns += NS_PER_SECOND;
		CHECK_TEXT(bgp(DFW_IN, 3, TH_SYN, 7000, 0), "passed");
		CHECK_TEXT(bgp(DFW_OUT, 3, TH_SYN | TH_ACK, 900000, 7001), "passed");
	}
	TEST("a flow revives if both ends go on after a RST, within its rule's limit")
	{
		enforce("default in drop\ndefault out drop\nlone: allow in service bgp max-flows "
			"1\n");
		for (uint16_t port = 4; port <= 5; port++) {
			bgp_half_open(port);
			CHECK_TEXT(bgp(DFW_IN, port, TH_ACK, 101, 501), "passed");
			CHECK_TEXT(bgp(DFW_IN, port, TH_RST, 101, 0), "passed");
			CHECK_TEXT(bgp(DFW_OUT, port, TH_ACK, 501, 111), "tcp-ack");
			CHECK_TEXT(bgp(DFW_IN, port, TH_ACK | TH_PSH, 101, 501), "passed");
		}
		CHECK_TEXT(bgp(DFW_OUT, 4, TH_ACK, 501, 111), "passed");
		CHECK_TEXT(bgp(DFW_OUT, 5, TH_ACK, 501, 111), "rule-limit");
	}
}

/* Opens a connection, in which each end sends 10 bytes. */
static void bgp_open(uint16_t port)
{
	bgp_half_open(port);
	CHECK_TEXT(bgp(DFW_IN, port, TH_ACK | TH_PSH, 101, 501), "passed");
	CHECK_TEXT(bgp(DFW_OUT, port, TH_ACK | TH_PSH, 501, 111), "passed");
	CHECK_TEXT(bgp(DFW_IN, port, TH_ACK, 111, 511), "passed");
}

/* The peer sends a segment that drops, and retransmits it. Does it get a RST? */
static bool misfit_is_reset(uint16_t port, uint32_t seq)
{
	CHECK(strcmp(bgp(DFW_IN, port, TH_ACK | TH_PSH, seq, 511), "passed") != 0);
	CHECK(!answered);
	host_now_ns += NS_PER_SECOND / 5;
	CHECK(strcmp(bgp(DFW_IN, port, TH_ACK | TH_PSH, seq, 511), "passed") != 0);
	return answered;
}

static void test_delayed_copies(void)
{
	enforce("default in drop\ndefault out drop\nbgp: allow in service bgp\n");
	TEST("a connection survives delayed copies of its SYN and its SYN,ACK")
	{
		bgp_open(11);
		CHECK_TEXT(bgp(DFW_OUT, 11, TH_ACK | TH_PSH, 1200, 111),
			   "passed"); /* after a loss */
		bgp_half_open(11);
		CHECK_TEXT(bgp(DFW_IN, 11, TH_ACK | TH_PSH, 111, 511), "passed");
	}
	TEST("a client is reset if a restarted server has accepted a copy of its SYN")
	{
		bgp_open(12);
		CHECK_TEXT(bgp(DFW_IN, 12, TH_SYN, 100, 0), "passed");
		CHECK_TEXT(bgp(DFW_OUT, 12, TH_SYN | TH_ACK, 900000, 101), "passed");
		CHECK(misfit_is_reset(12, 111));
	}
	TEST("a segment outside the window is answered only after the connection has ended")
	{
		bgp_open(13);
		CHECK(!misfit_is_reset(13, 5000000));
		CHECK_TEXT(bgp(DFW_IN, 13, TH_RST, 111, 0), "passed");
		CHECK(misfit_is_reset(13, 5000000));
	}
	TEST("a RST with an old number passes only after the connection has ended")
	{
		bgp_open(14);
		CHECK_TEXT(bgp(DFW_IN, 14, TH_RST, 101, 0), "tcp-rst");
		CHECK_TEXT(bgp(DFW_IN, 14, TH_RST, 111, 0), "passed");
		CHECK_TEXT(bgp(DFW_IN, 14, TH_RST, 101, 0), "passed");
		CHECK_TEXT(bgp(DFW_IN, 14, TH_RST, 101U - 100000, 0), "tcp-rst");
	}
	TEST("...or after a new SYN, and then it does not end the flow")
	{
		bgp_open(15);
		CHECK_TEXT(bgp(DFW_IN, 15, TH_SYN, 7000000, 0), "passed");
		CHECK_TEXT(bgp(DFW_OUT, 15, TH_RST, 501, 0), "tcp-rst");
		CHECK_TEXT(bgp(DFW_IN, 15, TH_RST, 101, 0), "passed");
		CHECK(!misfit_is_reset(15, 5000000));
	}
}

/* Sends 100 SYNs at once with a TCP option of this kind. Returns how many pass. */
static int syns_passed(uint8_t kind)
{
	static uint16_t port = 20000;
	const uint8_t option[20] = {kind, 18};
	int passed = 0;

	for (int i = 0; i < 100; i++) {
		struct frame f = tcp(&peer, &vm, false, port++, 179, TH_SYN);

		frame_add(&f, option, sizeof(option));
		f.bytes[46] = 10 << 4; /* the header's length in words */
		frame_done(&f);
		if (strcmp(in(f), "passed") == 0)
			passed++;
	}
	return passed;
}

static void test_signed_syns(void)
{
	static const uint8_t signatures[] = {19, 29}, experimental = 253;

	enforce("default in allow\ndefault out drop\nprofile default { max-half-open 64 }\n");
	TEST("in a flood, SYNs with TCP-MD5 or TCP-AO have a limited budget of their own")
	{
		for (size_t i = 0; i < sizeof(signatures); i++) {
			CHECK(syns_passed(experimental) > 0);
			CHECK(syns_passed(experimental) == 0);
			CHECK(syns_passed(signatures[i]) == 1 + 16); /* one, and the burst */
			host_now_ns += 60 * NS_PER_SECOND;
		}
	}
}

/* Sends a datagram that has the address of `owner` as both its source and its destination. */
static const char *looped(enum dfw_direction direction, const struct side *owner, bool v6,
			  uint16_t port)
{
	struct frame f = udp(owner, owner, v6, 50000, port);

	memcpy(f.bytes, direction == DFW_IN ? vm.mac : peer.mac, 6);
	memcpy(f.bytes + 6, direction == DFW_IN ? peer.mac : vm.mac, 6);
	return send(direction, &f);
}

static void test_bfd_echoes(void)
{
	TEST("BFD echoes of both neighbours pass by a rule, and only a real echo returns")
	{
		for (int v6 = 0; v6 < 2; v6++) {
			enforce("default in drop\ndefault out drop\n");
			CHECK_TEXT(looped(DFW_OUT, &vm, v6, 3785), "default");
			CHECK_TEXT(looped(DFW_IN, &peer, v6, 3785), "default");
			enforce("default in drop\ndefault out drop\nbfd: allow service bfd\n");
			CHECK_TEXT(looped(DFW_OUT, &vm, v6, 3784), "land");
			CHECK_TEXT(looped(DFW_IN, &vm, v6, 3785), "own-address");
			CHECK_TEXT(looped(DFW_OUT, &peer, v6, 3785), "source-address");
			for (int round = 0; round < 3; round++) {
				CHECK_TEXT(looped(DFW_OUT, &vm, v6, 3785), "passed");
				CHECK_TEXT(looped(DFW_IN, &vm, v6, 3785), "passed");
				CHECK_TEXT(looped(DFW_IN, &peer, v6, 3785), "passed");
				CHECK_TEXT(looped(DFW_OUT, &peer, v6, 3785), "passed");
			}
		}
	}
}

int main(void)
{
	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_put_vport(0, 0, 0, 0);
	test_stateless();
	test_groups();
	test_sums();
	test_sctp();
	test_paths();
	test_path_of_sibling();
	test_tftp();
	test_ethertypes();
	test_without_flow();
	test_edges();
	test_vlans();
	test_lost_flows();
	test_bfd_echoes();
	test_delayed_copies();
	test_signed_syns();
	test_unconfirmed_segments();
	compiled_free(current.compiled);
	policy_free(current.policy);
	return check_done();
}
