// SPDX-License-Identifier: GPL-2.0
/* Tests the firewall of the host itself: which frames count as the host's, and which drops are left
 * to nftables because NAT may still forward the packet. */
#include <dfw/own_host.h>

#include "selftests/support/check.h"
#include "selftests/support/policy_active.h"
#include "common/base/util.h"

#define HOST_MAC {2, 0, 0, 0, 0, 2}

static const struct side own = {HOST_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {{2, 0, 0, 0, 0, 1}, {10, 0, 0, 1}, {0xfd, 0, [15] = 1}};
/* An address that the vport lacks, behind the host's MAC and behind a macvtap's. */
static const struct side unknown = {HOST_MAC, {10, 9, 0, 9}, {0xfd, 9, [15] = 9}};
static const struct side guest = {{2, 0, 0, 0, 0, 9}, {10, 9, 0, 9}, {0xfd, 9, [15] = 9}};

static const struct hosted_vport vport = {
	.name = "host",
	.macs = {{HOST_MAC, {0}}},
	.nr_macs = 1,
	.addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 2}}, {{0xfd, 0, [15] = 2}}},
	.nr_addresses = 2,
};

static const context_t plain, forwarding = {.forwards = true},
			      routed = {.forwards = true, .has_route = true},
			      from_other_device = {.ingress_ifindex = 7};

static void begin(uint32_t flags)
{
	enforce_for(&vport, "profile default { guard-mac off; guard-address off }\n"
			    "default in drop\ndefault out drop\n"
			    "ssh: allow service tcp 22\nno: reject in service tcp 23\n"
			    "ntp: allow out service udp 123\nvxlan: allow service udp 4789\n");
	vport_config(0, current.generation & 1)->flags |= DFW_VPORT_HOST | flags;
	host_forget(0);
	host_now_ns += 7200 * NS_PER_SECOND;
}

static uint64_t packets_counted(enum dfw_direction direction)
{
	const struct dfw_reason_counter *reasons = (void *)host_counters(0, direction);
	uint64_t sum = 0;

	for (uint32_t i = 0; i < DFW_REASON_COUNT; i++)
		sum += reasons[i].packets;
	return sum;
}

static const char *note_for_nftables(const context_t *skb)
{
	switch (skb->priority) {
	case DFW_PRIORITY_ROUTED:
		return " as routed";
	case DFW_PRIORITY_DENIED:
		return " as denied";
	case DFW_PRIORITY_REJECTED:
		return " as rejected";
	case DFW_PRIORITY_FORWARDED:
		return " as forwarded";
	case DFW_PRIORITY_REFUSED:
		return " as refused";
	}
	return "";
}

/* Gives the frame the skb's link-layer header, and runs it. Returns the tc action. */
static int run(enum dfw_direction direction, const struct frame *frame, context_t *skb)
{
	/* The IP header is aligned, whatever comes before it. */
	const size_t ip = 256, link_bytes = ETHERNET_BYTES + (size_t)skb->link_surplus;
	uint8_t buffer[512] __attribute__((aligned(4))) = {};
	int action;

	memcpy(&skb->protocol, frame->bytes + 12, 2);
	if (skb->link_surplus) {
		memcpy(buffer + ip, frame->bytes + ETHERNET_BYTES, frame->len - ETHERNET_BYTES);
		skb->bytes = buffer + ip - link_bytes;
		skb->len = (uint32_t)(link_bytes + frame->len - ETHERNET_BYTES);
		action = host_run(0, direction, skb);
		skb->bytes = NULL;
		return action;
	}
	host_skb_put(skb, frame->bytes, (uint32_t)frame->len, (uint32_t)frame->len);
	action = host_run(0, direction, skb);
	host_skb_drop(skb);
	return action;
}

/* Runs a frame, and describes the result. A frame that "waits" goes on, but the host's IP stack
 * would discard it. */
static const char *fate(enum dfw_direction direction, struct frame frame, context_t skb)
{
	const uint64_t before = packets_counted(direction);
	const bool was_for_others = skb.for_others;
	const char *action = "goes on";
	static char text[64];
	int verdict;

	verdict = run(direction, &frame, &skb);
	if (verdict == TC_ACT_SHOT)
		action = "drops";
	else if (verdict == TC_ACT_REDIRECT)
		action = "is answered";
	else if (skb.for_others != was_for_others)
		action = "waits";
	snprintf(text, sizeof(text), "%s%s%s", action, note_for_nftables(&skb),
		 packets_counted(direction) == before ? ", uncounted" : "");
	return text;
}

static bool v6;
static uint16_t client_port = 40000;

static struct frame tcp(const struct side *from, const struct side *to, struct tcp_fields fields)
{
	struct frame frame = frame_ip(from, to, v6, 6);

	fields.window = 1000;
	frame_tcp(&frame, &fields);
	frame_done(&frame);
	return frame;
}

static struct frame syn(const struct side *from, const struct side *to, uint16_t port)
{
	return tcp(
		from, to,
		(struct tcp_fields){.source = ++client_port, .destination = port, .flags = TH_SYN});
}

/* Answers the last SYN. */
static struct frame answer(const struct side *from, const struct side *to, uint16_t port,
			   uint8_t flags)
{
	return tcp(from, to,
		   (struct tcp_fields){.source = port,
				       .destination = client_port,
				       .ack = 1,
				       .flags = flags | TH_ACK});
}

static const char *call_in(const struct side *to, uint16_t port, context_t skb)
{
	return fate(DFW_IN, syn(&peer, to, port), skb);
}

static const char *call_out(const struct side *from, uint16_t port, context_t skb)
{
	return fate(DFW_OUT, syn(from, &peer, port), skb);
}

static const char *in_family(const char *name)
{
	static char text[128];

	snprintf(text, sizeof(text), "IPv%d: %s", v6 ? 6 : 4, name);
	return text;
}

#define EXEMPT "goes on, uncounted"

static void test_owners(void)
{
	TEST(in_family("the rules decide the host's own packets, also for an address that dfw does "
		       "not know"))
	{
		begin(0);
		CHECK_TEXT(call_in(&own, 22, plain), "goes on");
		CHECK_TEXT(call_in(&own, 80, plain), "drops");
		CHECK_TEXT(call_in(&own, 23, plain), "is answered");
		CHECK_TEXT(call_out(&own, 22, plain), "goes on");
		CHECK_TEXT(call_out(&own, 80, plain), "drops");
		CHECK_TEXT(call_in(&unknown, 22, plain), "goes on");
		CHECK_TEXT(call_in(&unknown, 80, plain), "drops");
		CHECK_TEXT(call_out(&unknown, 80, plain), "drops");
	}
	TEST(in_family(
		"bridged frames, a macvtap's guest and other VLANs are exempt, but VLAN 0 is not"))
	{
		context_t tagged = {.vlan_present = 1, .vlan_proto = bpf_htons(ETH_P_8021Q)};
		struct side forged = own;

		forged.mac[5] = 9;
		begin(0);
		struct frame nested = syn(&peer, &own, 80);

		CHECK_TEXT(call_in(&guest, 80, (context_t){.for_others = true}), EXEMPT);
		CHECK_TEXT(call_out(&guest, 80, plain), EXEMPT);
		CHECK_TEXT(call_out(&forged, 80, plain), "drops");
		CHECK_TEXT(call_out(&unknown, 80, from_other_device), EXEMPT);
		tagged.vlan_tci = 5;
		CHECK_TEXT(call_in(&own, 80, tagged), EXEMPT);
		tagged.vlan_tci = 0xe000; /* only a priority */
		CHECK_TEXT(call_in(&own, 80, tagged), "drops");
		frame_tag(&nested, v6 ? ETH_P_8021AD : ETH_P_8021Q, 0);
		CHECK_TEXT(fate(DFW_IN, nested, tagged), "drops");
	}
	TEST(in_family("frames other than IP are exempt"))
	{
		struct frame lldp = frame_ethernet(&peer, &own, 0x88cc);

		frame_add(&lldp, NULL, 46);
		CHECK_TEXT(fate(DFW_IN, lldp, plain), EXEMPT);
	}
	TEST(in_family("a routed packet is exempt, but nftables must keep it from the host"))
	{
		begin(0);
		CHECK_TEXT(call_in(&unknown, 80, routed), "goes on as routed, uncounted");
		begin(DFW_VPORT_MONITOR);
		CHECK_TEXT(call_in(&unknown, 80, routed), EXEMPT);
	}
	TEST(in_family("a default route exempts no packet that the host would accept"))
	{
		const struct side accepted[] = {
			own,
			{{1, 0, 0x5e, 0, 0, 9}, {10, 9, 0, 9}, {0xfd, 9, [15] = 9}},
			{HOST_MAC, {224, 0, 0, 9}, {0xff, 2, [15] = 9}},
			{HOST_MAC, {255, 255, 255, 255}, {0xfd, 0, [15] = 2}},
			{HOST_MAC, {0, 0, 0, 9}, {0xfd, 0, [15] = 2}},
		};

		begin(0);
		for (size_t i = 0; i < ARRAY_SIZE(accepted); i++)
			CHECK_TEXT(call_in(&accepted[i], 80, (context_t){.has_route = true}),
				   "drops");
	}
	TEST(in_family("a masqueraded packet is never dropped, and its answer passes"))
	{
		begin(0);
		CHECK_TEXT(call_out(&own, 22, from_other_device), EXEMPT);
		CHECK_TEXT(fate(DFW_IN, answer(&peer, &own, 22, TH_SYN), plain), "goes on");
		CHECK_TEXT(call_out(&own, 80, from_other_device), EXEMPT);
	}
	TEST(in_family(
		"the rules hold on WireGuard, GRE and InfiniBand, which have no Ethernet header"))
	{
		static const int headers[] = {0, 4, 24, 128};

		begin(0);
		for (size_t i = 0; i < ARRAY_SIZE(headers); i++) {
			const context_t skb = {.link_surplus = headers[i] - 14};

			CHECK_TEXT(call_in(&own, 22, skb), "goes on");
			CHECK_TEXT(call_in(&own, 80, skb), "waits as denied");
			CHECK_TEXT(call_in(&own, 23, skb), "waits as rejected");
			CHECK_TEXT(call_out(&own, 22, skb), "goes on");
			CHECK_TEXT(call_out(&unknown, 80, skb), "drops");
		}
		CHECK_TEXT(call_out(&own, 22, (context_t){.link_surplus = 132 - 14}), "drops");
	}
}

static void test_deferred_drops(void)
{
	TEST(in_family(
		"on a device that forwards, nftables drops or rejects what NAT has not forwarded"))
	{
		begin(0);
		CHECK_TEXT(call_in(&own, 22, forwarding), "goes on");
		CHECK_TEXT(call_in(&own, 80, forwarding), "waits as denied");
		CHECK_TEXT(call_in(&own, 23, forwarding), "waits as rejected");
		CHECK_TEXT(fate(DFW_OUT, answer(&own, &peer, 23, TH_RST), plain), EXEMPT);
		CHECK_TEXT(call_out(&own, 80, forwarding), "drops");
	}
	TEST(in_family("nftables answers no more packets than the profile allows"))
	{
		int answered = 0;

		begin(0);
		for (int i = 0; i < 2 * DFW_DEFAULT_REJECT_PER_SECOND; i++)
			answered += streq(call_in(&own, 23, forwarding), "waits as rejected");
		CHECK(abs(answered - DFW_DEFAULT_REJECT_PER_SECOND) <= 1);
		CHECK_TEXT(call_in(&own, 23, forwarding), "waits as denied");
	}
	TEST(in_family("a port counts as forwarded for an hour after a guest has answered on it"))
	{
		begin(0);
		CHECK_TEXT(call_in(&own, 23, forwarding), "waits as rejected");
		fate(DFW_OUT, answer(&own, &peer, 23, TH_SYN), from_other_device);
		CHECK_TEXT(call_in(&own, 23, forwarding), "waits as refused, uncounted");
		CHECK_TEXT(call_in(&own, 80, forwarding), "waits as denied");
		fate(DFW_OUT, answer(&own, &peer, 80, TH_SYN), from_other_device);
		/* No packet for this port has come in. */
		fate(DFW_OUT, answer(&own, &peer, 81, TH_SYN), from_other_device);
		CHECK_TEXT(call_in(&own, 81, forwarding), "waits as denied");
		host_now_ns += 3599 * NS_PER_SECOND;
		CHECK_TEXT(call_in(&own, 80, forwarding), "waits as forwarded, uncounted");
		host_now_ns += 2 * NS_PER_SECOND;
		CHECK_TEXT(call_in(&own, 80, forwarding), "waits as denied");
	}
	TEST(in_family("monitor mode leaves a denied packet unchanged"))
	{
		begin(DFW_VPORT_MONITOR);
		CHECK_TEXT(call_in(&own, 80, forwarding), "goes on");
	}
}

#define MAX_FLOWS     40
#define MAX_HALF_OPEN 8

static int32_t count_of(enum dfw_kind kind)
{
	return host_state(0)->queues[kind].count;
}

/* Opens a connection to port 22. `own_skb` is that of the packets from the host's address. Returns
 * whether the last packet goes on. */
static bool connects(enum dfw_direction direction, context_t own_skb)
{
	const struct side *client = direction == DFW_OUT ? &own : &peer;
	const struct side *server = direction == DFW_OUT ? &peer : &own;
	const context_t client_skb = direction == DFW_OUT ? own_skb : forwarding;
	const context_t server_skb = direction == DFW_OUT ? forwarding : own_skb;
	struct tcp_fields last = {.destination = 22, .seq = 1, .ack = 1, .flags = TH_ACK};

	fate(direction, syn(client, server, 22), client_skb);
	if (!strstr(fate(!direction, answer(server, client, 22, TH_SYN), server_skb), "goes on"))
		return false;
	last.source = client_port;
	return strstr(fate(direction, tcp(client, server, last), client_skb), "goes on");
}

static const char *datagram(enum dfw_direction direction, uint16_t source, uint16_t destination,
			    context_t skb)
{
	struct frame frame = direction == DFW_OUT ? frame_ip(&own, &peer, v6, 17)
						  : frame_ip(&peer, &own, v6, 17);

	frame_udp(&frame, source, destination, 8);
	frame_done(&frame);
	return fate(direction, frame, skb);
}

static void begin_small(void)
{
	begin(0);
	vport_config(0, current.generation & 1)->profile.max_flows = MAX_FLOWS;
}

static void test_guests_share(void)
{
	host_put_vport(0, MAX_FLOWS, MAX_HALF_OPEN, 100);
	TEST(in_family("guests behind SNAT or DNAT leave the host half of its flows"))
	{
		for (int direction = DFW_IN; direction <= DFW_OUT; direction++) {
			begin_small();
			for (int i = 0; i < 3 * MAX_FLOWS; i++)
				CHECK(connects(direction, from_other_device));
			CHECK(count_of(DFW_KIND_LIVE) == MAX_FLOWS / 2);
			for (int i = 0; i < MAX_FLOWS / 2; i++)
				CHECK(connects(i % 2, plain));
			CHECK(!connects(DFW_OUT, plain) && !host_table_fault(0));
		}
	}
	TEST(in_family("neither their floods nor their tunnels evict the host's half-open flows"))
	{
		begin_small();
		CHECK_TEXT(datagram(DFW_OUT, 999, 123, plain), "goes on");
		for (int port = 1000; port < 1000 + 10 * MAX_HALF_OPEN; port++) {
			CHECK_TEXT(datagram(DFW_OUT, port, 123, from_other_device), EXEMPT);
			CHECK_TEXT(datagram(DFW_OUT, port, 4789, plain), "goes on");
			CHECK_TEXT(datagram(DFW_IN, port, 4789, plain), "goes on");
		}
		CHECK(count_of(DFW_KIND_UDP_OUT) == 1 && count_of(DFW_KIND_UDP_IN) == 0);
		CHECK_TEXT(datagram(DFW_IN, 123, 999, plain), "goes on");
		CHECK_TEXT(datagram(DFW_IN, 123, 998, plain), "drops");
		CHECK(!host_table_fault(0));
	}
	TEST(in_family("tunnels take nothing from the host's rate of new flows"))
	{
		begin_small();
		vport_config(0, current.generation & 1)->profile.new_per_second = 1;
		for (uint16_t port = 1000; port < 1010; port++)
			CHECK_TEXT(datagram(DFW_OUT, port, 4789, plain), "goes on");
		CHECK_TEXT(datagram(DFW_OUT, 1000, 123, plain), "goes on");
		CHECK_TEXT(datagram(DFW_OUT, 1001, 123, plain), "goes on");
		CHECK_TEXT(datagram(DFW_OUT, 1002, 123, plain), "drops");
	}
	host_put_vport(0, 0, 0, 100);
}

int main(void)
{
	host_begin();
	host_put_vport(0, 0, 0, 100);
	for (int family = 0; family < 2; family++) {
		v6 = family;
		test_owners();
		test_deferred_drops();
		test_guests_share();
	}
	TEST("a packet from a link-local address is never forwarded, so it drops at once")
	{
		const struct side neighbour = {{2, 0, 0, 0, 0, 1}, {}, {0xfe, 0x80, [15] = 1}};

		begin(0);
		CHECK_TEXT(fate(DFW_IN, syn(&neighbour, &own, 80), forwarding), "drops");
	}
	return check_done();
}
