// SPDX-License-Identifier: GPL-2.0
/*
 * Tests the valid traffic that the datapath must let pass, in user space: the traffic that each
 * switch of a profile is meant to allow, hairpins, and retransmissions after lost acknowledgements.
 * Each case also shows that the same packets drop with the switch in its other position.
 */
#include "selftests/support/check.h"
#include "selftests/support/native_bpf/host_datapath.h"
#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/policy_active.h"

#define VM_MAC	  {2, 0, 0, 0, 0, 2}
#define PEER_MAC  {2, 0, 0, 0, 0, 1}
#define INNER_MAC {2, 0, 0, 0, 0, 9}

static const struct side vm = {VM_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {PEER_MAC, {10, 0, 0, 1}, {0xfd, 0, [15] = 1}};
static const struct side vm_link = {VM_MAC, {0}, {0xfe, 0x80, [15] = 2}};
static const struct side peer_link = {PEER_MAC, {0}, {0xfe, 0x80, [15] = 1}};
/* A network behind the VM, and a container with a MAC of its own in the VM. */
static const struct side behind = {VM_MAC, {10, 9, 0, 9}, {0xfd, 9, [15] = 9}};
static const struct side inner = {INNER_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side everyone = {{255, 255, 255, 255, 255, 255}, {255, 255, 255, 255}, {0}};
static const struct side all_nodes = {{0x33, 0x33, 0, 0, 0, 1}, {0}, {0xff, 2, [15] = 1}};
static const struct side servers = {{0x33, 0x33, 0, 1, 0, 2}, {0}, {0xff, 2, [13] = 1, 0, 2}};

static const struct hosted_vport vport = {
	.name = "vm",
	.macs = {{VM_MAC, {0}}},
	.nr_macs = 1,
	.addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 2}},
		      {{0xfd, 0, [15] = 2}},
		      {{0xfe, 0x80, [15] = 2}}},
	.nr_addresses = 3,
};

#define NO_RULES  "default in drop\ndefault out drop\n"
#define ALL_RULES NO_RULES "all: allow from 0.0.0.0/0, ::/0 to 0.0.0.0/0, ::/0\n"

/* Activates the rules with one switch set, and keeps the flows. */
static void turn(const char *name, bool on, const char *rules)
{
	char text[1024];

	snprintf(text, sizeof(text), "profile default { %s %s }\n%s", name, on ? "on" : "off",
		 rules);
	enforce_for(&vport, text);
}

/* Sends a frame, and returns the reason that is counted for it. */
static const char *send_with(enum dfw_direction direction, struct frame f, context_t skb)
{
	const struct dfw_direction_counters before = *host_counters(0, direction);
	const struct dfw_reason_counter *then = (const void *)&before,
					*now = (void *)host_counters(0, direction);

	host_skb_put(&skb, f.bytes, (uint32_t)f.len, (uint32_t)f.len);
	host_run(0, direction, &skb);
	host_skb_drop(&skb);
	for (uint32_t i = 0; i < DFW_REASON_COUNT; i++)
		if (now[i].packets != then[i].packets)
			return host_reason_names[i];
	return "not counted";
}

static const char *in(struct frame f)
{
	return send_with(DFW_IN, f, (context_t){});
}

static const char *out(struct frame f)
{
	return send_with(DFW_OUT, f, (context_t){});
}

/* Checks that the packet passes if it is `allowed`, and else drops for `reason`. */
#define PASSES_IF(allowed, verdict, reason) CHECK_TEXT(verdict, (allowed) ? "passed" : (reason))

static struct frame udp(const struct side *from, const struct side *to, bool v6, uint16_t source,
			uint16_t destination)
{
	struct frame f = frame_ip(from, to, v6, 17);

	frame_udp(&f, source, destination, 300);
	frame_done(&f);
	return f;
}

static struct frame tcp(const struct side *from, const struct side *to, struct tcp_fields fields)
{
	struct frame f = frame_ip(from, to, false, 6);

	frame_tcp(&f, &fields);
	frame_done(&f);
	return f;
}

static struct frame arp(const struct side *from, const struct side *to, uint16_t operation)
{
	struct frame f = frame_ethernet(from, to, 0x0806);

	frame_arp(&f, operation, from->mac, from->ip4, to->mac, to->ip4);
	return f;
}

/* A message of neighbour discovery that names the sender's MAC. */
static struct frame nd(const struct side *from, const struct side *to, uint8_t type)
{
	struct frame f = frame_ip(from, to, true, 58);

	f.bytes[f.l3 + 7] = 255;
	frame_icmp(&f, type, 0, 0, type == 134 ? 8 : 0);
	if (type >= 135)
		frame_add(&f, type == 135 ? to->ip6 : from->ip6, 16);
	frame_add(&f, (uint8_t[]){type == 136 ? 2 : 1, 1}, 2);
	frame_add(&f, from->mac, 6);
	frame_done(&f);
	return f;
}

static struct frame mld(const struct side *from, uint8_t type)
{
	struct frame f = frame_ip(from, &all_nodes, true, 58);

	f.bytes[f.l3 + 7] = 1;
	memcpy(frame_extension(&f, 0, 1) + 2, (uint8_t[]){5, 2, 0, 0, 1, 0}, 6);
	frame_icmp(&f, type, 0, 0, 16);
	frame_done(&f);
	return f;
}

/* The broadcast of a DHCP client without an address. */
static struct frame discover(const struct side *client)
{
	struct side nobody = {};

	memcpy(nobody.mac, client->mac, 6);
	return udp(&nobody, &everyone, false, 68, 67);
}

/* The unicast offer of `server` to `client`, or an advertisement of DHCPv6. */
static struct frame offer(const struct side *server, const struct side *client, bool v6)
{
	struct frame f = udp(server, client, v6, v6 ? 547 : 67, v6 ? 546 : 68);
	uint8_t *message = f.bytes + f.len - 300;

	message[0] = 2;
	memcpy(message + 16, client->ip4, 4);
	memcpy(message + 28, client->mac, 6);
	frame_done(&f);
	return f;
}

/* ---- The switches ---------------------------------------------------------------------------- */

static void try_strict(bool allowed)
{
	struct tcp_fields data = {4000, 80, 100, 900, TH_ACK, 1000, .bytes = 10},
			  answer = {80, 4000, 900, 110, TH_ACK, 1000, .bytes = 10};

	PASSES_IF(allowed, out(tcp(&vm, &peer, data)), "tcp-no-flow");
	PASSES_IF(allowed, in(tcp(&peer, &vm, answer)), "tcp-no-flow");
}

static void try_guard_mac(bool allowed)
{
	for (int v6 = 0; v6 < 2; v6++)
		for (int again = 0; again < 2; again++) { /* the second time in the fast path */
			PASSES_IF(allowed, out(udp(&inner, &peer, v6, 4000, 53)), "source-mac");
			PASSES_IF(allowed, in(udp(&peer, &inner, v6, 53, 4000)), "destination-mac");
		}
	PASSES_IF(allowed, out(arp(&inner, &peer, 1)), "source-mac");
	PASSES_IF(allowed, in(arp(&peer, &inner, 2)), "destination-mac");
	PASSES_IF(allowed, out(nd(&inner, &peer, 135)), "source-mac");
	PASSES_IF(allowed, out(nd(&inner, &peer, 136)), "source-mac");
	PASSES_IF(allowed, out(discover(&inner)), "source-mac");
	CHECK_TEXT(out(udp(&behind, &peer, false, 4000, 53)), "source-address");
}

static void try_guard_address(bool allowed)
{
	for (int v6 = 0; v6 < 2; v6++) {
		const struct frame passing = udp(&peer, &behind, v6, 4001, 53);

		PASSES_IF(allowed, out(udp(&behind, &peer, v6, 4000, 53)), "source-address");
		CHECK_TEXT(in(passing), "passed");
		if (!allowed)
			continue;
		CHECK_TEXT(in(udp(&peer, &behind, v6, 53, 4000)), "passed");
		CHECK_TEXT(out(frame_error(&vm, &peer, v6 ? 2 : 3, v6 ? 0 : 4, 1280, &passing)),
			   "passed");
		CHECK_TEXT(out(frame_error(&behind, &peer, v6 ? 1 : 3, v6 ? 4 : 3, 0, &passing)),
			   "passed");
	}
	PASSES_IF(allowed, out(arp(&behind, &peer, 2)), "arp-spoof");
	PASSES_IF(allowed, in(nd(&peer, &behind, 135)), "for-others");
	PASSES_IF(allowed, out(nd(&behind, &peer, 136)), "nd-spoof");
	CHECK_TEXT(out(udp(&inner, &peer, false, 4000, 53)), "source-mac");
}

static void try_guard_dhcp(bool allowed)
{
	const struct side client = {PEER_MAC, {10, 0, 0, 100}, {0}};

	PASSES_IF(allowed, in(discover(&client)), "for-others");
	PASSES_IF(allowed, in(discover(&inner)), "for-others");
	PASSES_IF(allowed, out(udp(&vm, &everyone, false, 67, 68)), "dhcp-server");
	PASSES_IF(allowed, out(offer(&vm, &client, false)), "dhcp-server");
	/* A renewal, and a rebinding. */
	CHECK_TEXT(in(udp(&client, &vm, false, 68, 67)), "passed");
	CHECK_TEXT(in(udp(&client, &everyone, false, 68, 67)), "passed");
	PASSES_IF(allowed, out(offer(&vm, &client, false)), "dhcp-server");
	CHECK_TEXT(in(udp(&peer_link, &servers, true, 546, 547)), "passed");
	PASSES_IF(allowed, out(offer(&vm_link, &peer_link, true)), "dhcp-server");
	/* A relay and its server. */
	for (int v6 = 0; v6 < 2; v6++) {
		const uint16_t port = v6 ? 547 : 67;

		PASSES_IF(allowed, out(udp(&vm, &peer, v6, port, port)), "dhcp-server");
		CHECK_TEXT(in(udp(&peer, &vm, v6, port, port)), "passed");
	}
	PASSES_IF(false, out(offer(&behind, &client, false)),
		  allowed ? "source-address" : "dhcp-server");
}

static void try_guard_ra(bool allowed)
{
	PASSES_IF(allowed, in(nd(&peer_link, &all_nodes, 133)), "for-others");
	PASSES_IF(allowed, out(nd(&vm_link, &all_nodes, 134)), "router-advertisement");
	PASSES_IF(allowed, out(nd(&vm_link, &peer_link, 134)), "router-advertisement");
	PASSES_IF(allowed, out(mld(&vm_link, 130)), "router-advertisement");
	PASSES_IF(allowed, in(mld(&peer_link, 143)), "for-others");
	PASSES_IF(allowed, in(mld(&(struct side){.mac = PEER_MAC}, 143)), "for-others");
}

static void try_arp_nd(bool allowed)
{
	PASSES_IF(allowed, out(arp(&vm, &peer, 1)), "arp");
	PASSES_IF(allowed, in(arp(&peer, &vm, 2)), "arp");
	PASSES_IF(allowed, out(nd(&vm_link, &all_nodes, 133)), "nd");
	PASSES_IF(allowed, in(nd(&peer_link, &all_nodes, 134)), "nd");
	for (uint8_t type = 135; type <= 136; type++) {
		PASSES_IF(allowed, out(nd(&vm, &peer, type)), "nd");
		PASSES_IF(allowed, in(nd(&peer, &vm, type)), "nd");
	}
	PASSES_IF(allowed, in(mld(&peer_link, 130)), "default");
	PASSES_IF(allowed, out(mld(&vm_link, 143)), "default");
}

static void try_dhcp(bool allowed)
{
	PASSES_IF(allowed, out(discover(&vm)), "default");
	PASSES_IF(allowed, in(udp(&peer, &everyone, false, 67, 68)), "default");
	PASSES_IF(allowed, in(offer(&peer, &vm, false)), "default");
	PASSES_IF(allowed, out(udp(&vm, &peer, false, 68, 67)), "default");
	PASSES_IF(allowed, out(udp(&vm_link, &servers, true, 546, 547)), "default");
	PASSES_IF(allowed, in(offer(&peer_link, &vm_link, true)), "default");
}

static void try_ip_options(bool allowed)
{
	static const uint8_t options[][8] = {{148, 4}, {68, 8, 5}, {134, 8, 0, 0, 0, 1}};

	for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
		struct frame f = frame_ip(&vm, &peer, false, 17), error;

		frame_options4(&f, options[i], sizeof(options[i]));
		frame_udp(&f, 4000, 53, 8);
		frame_done(&f);
		error = frame_error(&peer, &vm, 3, 3, 0, &f);
		PASSES_IF(allowed, out(f), "ip-option");
		PASSES_IF(allowed, in(error), "icmp-error");
	}
}

static void try_learn(bool allowed)
{
	const struct side nobody = {.mac = VM_MAC};
	struct dfw_probe_key key = {.address = {{[10] = 0xff, 0xff, 10, 9, 0, 9}}};
	struct frame probe = frame_ethernet(&vm, &everyone, 0x0806);

	frame_arp(&probe, 1, vm.mac, nobody.ip4, everyone.mac, behind.ip4);
	PASSES_IF(allowed, out(probe), "arp-spoof");
	PASSES_IF(allowed, in(offer(&peer, &behind, false)), "default");
	CHECK_TEXT(out(arp(&behind, &peer, 1)), allowed ? "address-pending" : "arp-spoof");
	host_now_ns += CLAIM_PENDING_NS;
	CHECK_TEXT(out(arp(&behind, &peer, 1)), "arp-spoof");
	/* dfwd has heard no answer. */
	host_map_update(&probes, &key, &(uint64_t){DFW_PROBE_FREE}, BPF_ANY);
	PASSES_IF(allowed, out(arp(&behind, &peer, 1)), "arp-spoof");
}

static void try_checksum(bool allowed)
{
	for (int v6 = 0; v6 < 2; v6++) {
		struct frame f = udp(&vm, &peer, v6, 4000, 53), g = udp(&peer, &vm, v6, 53, 4000);

		f.bytes[f.len - 1] ^= 1;
		g.bytes[g.len - 1] ^= 1;
		PASSES_IF(allowed, out(f), "l4-checksum");
		PASSES_IF(allowed, in(g), "l4-checksum");
		PASSES_IF(allowed, out(f), "l4-checksum");
	}
}

static void try_syn_challenge(bool allowed)
{
	const char *verdict = NULL;

	for (uint16_t port = 1; port <= DFW_DEFAULT_MAX_HALF_OPEN; port++)
		verdict = in(tcp(&peer, &vm, (struct tcp_fields){port, 80, .flags = TH_SYN}));
	PASSES_IF(allowed, verdict, "syn-challenge");
}

static void try_udp6_unsummed(bool allowed)
{
	struct frame f = udp(&vm, &peer, true, 4000, 4789), g = udp(&peer, &vm, true, 4789, 4000);

	put16(f.bytes + f.l3 + 46, 0);
	put16(g.bytes + g.l3 + 46, 0);
	PASSES_IF(allowed, out(f), "l4-checksum");
	PASSES_IF(allowed, in(g), "l4-checksum");
	PASSES_IF(allowed, out(f), "l4-checksum");
}

static void try_monitor(bool allowed)
{
	PASSES_IF(allowed, in(udp(&peer, &vm, false, 4000, 53)), "default");
}

static void try_transparent(bool allowed)
{
	PASSES_IF(allowed, in(tcp(&peer, &vm, (struct tcp_fields){4000, 80, .flags = TH_ACK})),
		  "tcp-no-flow");
}

static struct frame udp_saying(const struct side *from, const struct side *to, uint16_t source,
			       uint16_t destination, const void *payload, size_t bytes)
{
	struct frame f = frame_ip(from, to, false, 17);

	frame_udp(&f, source, destination, bytes);
	memcpy(f.bytes + f.len - bytes, payload, bytes);
	frame_done(&f);
	return f;
}

static const char question[] = "\0\5\1\0\0\1\0\0\0\0\0\0\1a\3org\0\0\1\0\1";

static void try_guard_dns(bool allowed)
{
	PASSES_IF(allowed, out(udp_saying(&vm, &peer, 4000, 53, question, sizeof(question) - 1)),
		  "dns-name");
}

static void try_learn_names(bool allowed)
{
	static const char record[] = "\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4\12\0\0\1";
	uint8_t answer[sizeof(question) - 1 + sizeof(record) - 1];

	memcpy(mempcpy(answer, question, sizeof(question) - 1), record, sizeof(record) - 1);
	answer[2] |= 0x80;
	answer[7] = 1;
	PASSES_IF(true, out(udp_saying(&vm, &peer, 4000, 53, question, sizeof(question) - 1)), "");
	PASSES_IF(true, in(udp_saying(&peer, &vm, 53, 4000, answer, sizeof(answer))), "");
	turn("learn-names", allowed, NO_RULES "a: allow out to fqdn a.org private-addresses\n");
	PASSES_IF(allowed, out(udp(&vm, &peer, false, 4000, 80)), "default");
}

static const struct {
	void (*try)(bool allowed);
	bool allows; /* the position in which the traffic passes */
	const char *rules;
} switches[DFW_PROFILE_BITS] = {
	[DFW_PROFILE_BIT_STRICT_TCP] = {try_strict, false, NO_RULES "web: allow out\n"},
	[DFW_PROFILE_BIT_GUARD_MAC] = {try_guard_mac, false, NO_RULES "dns: allow out\n"},
	[DFW_PROFILE_BIT_GUARD_ADDRESS] = {try_guard_address, false, ALL_RULES},
	[DFW_PROFILE_BIT_GUARD_DHCP] = {try_guard_dhcp, false,
					NO_RULES
					"group dhcpd { vport vm }\n"
					"ask: allow in to 255.255.255.255, ff02::1:2, dhcpd "
					"service dhcp, dhcp6 applied-to dhcpd\n"
					"answer: allow out from dhcpd service dhcp, dhcp6\n"},
	[DFW_PROFILE_BIT_GUARD_RA] = {try_guard_ra, false, NO_RULES},
	[DFW_PROFILE_BIT_ALLOW_ARP_ND] = {try_arp_nd, true, NO_RULES},
	[DFW_PROFILE_BIT_ALLOW_DHCP] = {try_dhcp, true, NO_RULES},
	[DFW_PROFILE_BIT_IP_OPTIONS] = {try_ip_options, true, ALL_RULES},
	[DFW_PROFILE_BIT_LEARN] = {try_learn, true, NO_RULES},
	[DFW_PROFILE_BIT_CHECKSUM] = {try_checksum, false, ALL_RULES},
	[DFW_PROFILE_BIT_SYN_CHALLENGE] = {try_syn_challenge, false, ALL_RULES},
	[DFW_PROFILE_BIT_UDP6_UNSUMMED] = {try_udp6_unsummed, true, ALL_RULES},
	[DFW_PROFILE_BIT_MONITOR] = {try_monitor, true, NO_RULES},
	[DFW_PROFILE_BIT_LEARN_NAMES] = {try_learn_names, true,
					 NO_RULES "dns: allow out to 10.0.0.1 service dns\n"},
	[DFW_PROFILE_BIT_GUARD_DNS] = {try_guard_dns, false, ALL_RULES},
	[DFW_PROFILE_BIT_TRANSPARENT] = {try_transparent, true, ALL_RULES},
};

static void test_switches(void)
{
#define SWITCH_NAME(symbol, name, on, help) name,
	static const char *const names[] = {DFW_PROFILE_FLAGS(SWITCH_NAME)};
	char title[100];

	for (int bit = 0; bit < DFW_PROFILE_BITS; bit++) {
		const bool allows = switches[bit].allows;

		snprintf(title, sizeof(title), "`%s %s` allows its traffic, and `%s` stops it",
			 names[bit], allows ? "on" : "off", allows ? "off" : "on");
		TEST(title)
		{
			for (int on = 0; on < 2 && CHECK(switches[bit].try); on++) {
				host_forget(0);
				turn(names[bit], on, switches[bit].rules);
				switches[bit].try(on == allows);
			}
		}
	}
}

static void test_dhcp(void)
{
	const struct side nobody = {.mac = PEER_MAC};
	const struct side from_everyone = {VM_MAC, {255, 255, 255, 255}, {0}};
	const struct side from_servers = {VM_MAC, {0}, {0xff, 2, [13] = 1, 0, 2}};

	TEST("a DHCP server gets no other packet from 0.0.0.0, and sends none from a group address")
	{
		turn("guard-dhcp", false, ALL_RULES);
		CHECK_TEXT(in(discover(&peer)), "passed");
		CHECK_TEXT(in(udp(&nobody, &everyone, false, 68, 53)), "martian");
		CHECK_TEXT(in(udp(&nobody, &vm, false, 68, 67)), "martian");
		CHECK_TEXT(in(udp(&nobody, &servers, true, 546, 547)), "martian");
		CHECK_TEXT(out(udp(&vm_link, &everyone, false, 67, 68)), "martian");
		/* These two fit the flows of the requests. */
		CHECK_TEXT(out(udp(&from_everyone, &nobody, false, 67, 68)), "martian");
		CHECK_TEXT(in(udp(&peer_link, &servers, true, 546, 547)), "passed");
		CHECK_TEXT(out(udp(&from_servers, &peer_link, true, 547, 546)), "martian");
	}
	TEST("the rules decide a server's requests, and again when the policy changes")
	{
		turn("guard-dhcp", false, ALL_RULES);
		CHECK_TEXT(in(discover(&peer)), "passed");
		turn("guard-dhcp", false, NO_RULES);
		CHECK_TEXT(in(discover(&peer)), "default");
		CHECK_TEXT(out(udp(&vm, &everyone, false, 67, 68)), "default");
	}
	TEST("with `dhcp off` a rule can allow the VM's client")
	{
		turn("dhcp", false, NO_RULES "client: allow out service dhcp\n");
		CHECK_TEXT(out(discover(&vm)), "passed");
	}
	TEST("with both guards off, a container in the VM gets its unicast offer")
	{
		const struct side container = {INNER_MAC, {10, 0, 0, 77}, {0}};

		host_forget(0);
		turn("guard-mac off; guard-address", false, NO_RULES);
		CHECK_TEXT(out(discover(&container)), "passed");
		CHECK_TEXT(in(offer(&peer, &container, false)), "passed");
		turn("guard-mac off; guard-address", true, NO_RULES);
		CHECK_TEXT(in(offer(&peer, &container, false)), "default");
	}
}

static void test_hairpin(void)
{
	/* The bridge has translated the addresses, and kept the source MAC. */
	const struct side turned = {VM_MAC, {10, 0, 0, 1}, {0xfd, 0, [15] = 1}};
	const context_t same = {.ingress_ifindex = HOST_IFINDEX},
			other = {.ingress_ifindex = HOST_IFINDEX + 1};

	TEST("a frame with the VM's MAC passes only if it has come in by the VM's device")
	{
		turn("guard-mac", true, NO_RULES "dns: allow service udp 53\n");
		for (int v6 = 0; v6 < 2; v6++)
			for (int again = 0; again < 3; again++) {
				const struct frame f = udp(&turned, &vm, v6, 4100, 53);

				CHECK_TEXT(send_with(DFW_IN, f, same), "passed");
				CHECK_TEXT(send_with(DFW_IN, f, other), "own-mac");
				CHECK_TEXT(in(f), "own-mac");
				CHECK_TEXT(out(udp(&vm, &peer, v6, 53, 4100)), "passed");
			}
		CHECK_TEXT(send_with(DFW_IN, udp(&turned, &vm, false, 4100, 54), same), "default");
		CHECK_TEXT(send_with(DFW_IN, discover(&vm), same), "own-mac");
	}
}

/* ---- Lost acknowledgements ------------------------------------------------------------------- */

#define MSS   1460
#define FIRST 0xffff0000U /* the VM's first byte; the numbers wrap */

struct stream {
	uint16_t port;
	uint16_t window; /* the peer's, not scaled */
	uint32_t end;	 /* the end of the VM's data */
};

static struct frame stream_segment(const struct stream *stream, uint32_t seq, size_t bytes,
				   uint8_t flags)
{
	return tcp(&vm, &peer,
		   (struct tcp_fields){stream->port, 80, seq, 1, TH_ACK | flags, 1000,
				       .bytes = bytes});
}

static const char *stream_ack(const struct stream *stream, uint32_t ack)
{
	return in(tcp(
		&peer, &vm,
		(struct tcp_fields){80, stream->port, 1, ack, TH_ACK, .window = stream->window}));
}

/* Opens a connection on which the VM sends `bytes`. The peer acknowledges each segment. */
static struct stream stream_sent(uint8_t scale, uint16_t window, uint32_t bytes)
{
	static uint16_t port = 5000;
	const uint8_t option[4] = {3, 3, scale, 1};
	struct stream stream = {++port, window, FIRST};
	const size_t options = scale ? sizeof(option) : 0;

	out(tcp(&vm, &peer,
		(struct tcp_fields){port, 80, FIRST - 1, 0, TH_SYN, 1000, option, options, 0}));
	in(tcp(&peer, &vm,
	       (struct tcp_fields){80, port, 0, FIRST, TH_SYN | TH_ACK, MSS, option, options, 0}));
	while (stream.end - FIRST < bytes) {
		const uint32_t left = bytes - (stream.end - FIRST), nr = left < MSS ? left : MSS;

		CHECK_TEXT(out(stream_segment(&stream, stream.end, nr, 0)), "passed");
		stream.end += nr;
		CHECK_TEXT(stream_ack(&stream, stream.end), "passed");
	}
	return stream;
}

static void test_retransmissions(void)
{
	static const struct {
		uint8_t scale;
		uint16_t window;
		uint32_t bytes;
	} cases[] = {{0, 65535, 46 * MSS}, {0, 65535, 47 * MSS}, {0, 65535, 65535},
		     {0, MSS, MSS},	   {7, 502, 46 * MSS},	 {7, 8192, 8192 << 7}};

	turn("strict", true, ALL_RULES);
	TEST("the oldest segment, a probe and a FIN pass again after all acknowledgements were "
	     "lost")
	{
		for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
			const struct stream s =
				stream_sent(cases[i].scale, cases[i].window, cases[i].bytes);
			const struct frame oldest = stream_segment(&s, FIRST, MSS, 0);

			/* The fast path decides before the FIN, the slow path after it. */
			for (uint32_t fin = 0; fin < 2; fin++) {
				if (fin)
					out(stream_segment(&s, s.end, 0, TH_FIN));
				CHECK_TEXT(stream_ack(&s, s.end + fin), "passed");
				CHECK_TEXT(out(stream_segment(&s, FIRST - 1, 0, 0)), "passed");
				CHECK_TEXT(out(oldest), "passed");
				CHECK_TEXT(in(frame_error(&peer, &vm, 3, 4, 1400, &oldest)),
					   "passed");
			}
			CHECK_TEXT(out(stream_segment(&s, s.end, 0, TH_FIN)), "passed");
		}
	}
	TEST("a segment that is older than the window and its margin drops")
	{
		const struct stream s = stream_sent(0, 65535, 100 * MSS);
		const uint32_t oldest = s.end - 65535 - 66000;

		CHECK_TEXT(out(stream_segment(&s, oldest - 1, 1, 0)), "passed");
		CHECK_TEXT(out(stream_segment(&s, oldest - 2, 1, 0)), "tcp-window");
	}
	TEST("an acknowledgement passes again if a full window and a FIN were lost after it")
	{
		const uint32_t window = 1024 << 7;
		const struct stream s = stream_sent(7, 1024, 1);

		for (uint32_t sent = 0; sent < window; sent += 1024)
			CHECK_TEXT(out(stream_segment(&s, s.end + sent, 1024, 0)), "passed");
		CHECK_TEXT(out(stream_segment(&s, s.end + window, 0, TH_FIN)), "passed");
		CHECK_TEXT(stream_ack(&s, s.end), "passed");
		CHECK_TEXT(stream_ack(&s, s.end - window - 1), "tcp-ack");
	}
}

int main(void)
{
	host_begin();
	host_now_ns = 1000 * NS_PER_SECOND;
	host_put_vport(0, 0, 0, 0);
	test_switches();
	test_dhcp();
	test_hairpin();
	test_retransmissions();
	compiled_free(current.compiled);
	policy_free(current.policy);
	return check_done();
}
