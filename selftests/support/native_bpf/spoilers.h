/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_SPOILERS_H
#define SELFTESTS_SPOILERS_H

/*
 * Sends the packet of each reason as the first of a flow, and within an established flow. The fast
 * path (bpf/fast_path.h) parses both, so a check that only bpf/parse/parse.h has fails here. The
 * policy must allow everything out, and TCP 80 and UDP 5000 in.
 */

#include <stdio.h>

#include <dfw/reason.h>

#include "selftests/support/check.h"
#include "selftests/support/native_bpf/frames.h"

/* A good packet: one of each combination of these is given to spoil(). */
struct good_packet {
	const struct side *from, *to;
	bool out, v6, tcp;
	struct frame frame;
	uint8_t *ip, *l4, *source, *destination; /* in the frame */
};

enum spoiled {
	SPOILED,	/* it must be dropped; the test mends lengths and checksums */
	SPOILED_AS_IS,	/* it must be dropped; the test mends nothing */
	NOT_THIS_PACKET /* the reason does not apply to this kind of packet */
};

/* Inserts `nr` bytes before the transport header. */
static inline void spoil_insert(struct good_packet *p, const void *bytes, size_t nr)
{
	memmove(p->l4 + nr, p->l4, (size_t)(p->frame.bytes + p->frame.len - p->l4));
	memcpy(p->l4, bytes, nr);
	p->frame.len += nr;
}

/* Changes the packet so that it has this reason. The switch has no default: a new reason does not
 * compile without its case. */
static inline enum spoiled spoil(struct good_packet *p, enum dfw_reason reason)
{
	const size_t address_bytes = p->v6 ? 16 : 4;

	switch (reason) {
	case DFW_REASON_PASSED:
		return SPOILED;
	case DFW_REASON_ETHERTYPE:
	case DFW_REASON_LLC:
		put16(p->frame.bytes + 12, reason == DFW_REASON_LLC ? 38 : 0x88cc);
		return SPOILED_AS_IS;
	case DFW_REASON_VLAN:
		frame_tag(&p->frame, 0x8100, 5);
		return SPOILED_AS_IS;
	case DFW_REASON_SOURCE_MAC:
		p->frame.bytes[11] ^= 0x40;
		return p->out ? SPOILED : NOT_THIS_PACKET;
	case DFW_REASON_DESTINATION_MAC:
		p->frame.bytes[5] ^= 0x40;
		return p->out ? NOT_THIS_PACKET : SPOILED;
	case DFW_REASON_OWN_MAC:
		memcpy(p->frame.bytes + 6, p->to->mac, 6);
		return p->out ? NOT_THIS_PACKET : SPOILED;
	case DFW_REASON_SOURCE_ADDRESS:
		p->source[address_bytes - 1] ^= 0x40;
		return p->out ? SPOILED : NOT_THIS_PACKET;
	case DFW_REASON_OWN_ADDRESS:
		memcpy(p->source, p->destination, address_bytes);
		p->destination[address_bytes - 1] ^= 0x40;
		return p->out ? NOT_THIS_PACKET : SPOILED;
	case DFW_REASON_MARTIAN:
		p->source[0] = p->v6 ? 0xff : 127;
		return p->out ? NOT_THIS_PACKET : SPOILED;
	case DFW_REASON_LAND:
		memcpy(p->source, p->destination, address_bytes);
		return p->out ? NOT_THIS_PACKET : SPOILED;
	case DFW_REASON_DHCP_SERVER:
		put16(p->l4, p->v6 ? 547 : 67);
		put16(p->l4 + 2, p->v6 ? 546 : 68);
		return p->out && !p->tcp ? SPOILED : NOT_THIS_PACKET;
	case DFW_REASON_IP_HEADER:
		p->ip[0] ^= 0x10;
		return SPOILED;
	case DFW_REASON_IP_LENGTH:
		p->frame.len--;
		return SPOILED_AS_IS;
	case DFW_REASON_IP_CHECKSUM:
		p->ip[10] ^= 1;
		return p->v6 ? NOT_THIS_PACKET : SPOILED_AS_IS;
	case DFW_REASON_IP_OPTION:
		spoil_insert(p, (const uint8_t[]){131, 3, 4, 0}, 4);
		p->ip[0]++;
		return p->v6 ? NOT_THIS_PACKET : SPOILED;
	case DFW_REASON_EXTENSION: /* a routing header of type 0 */
		spoil_insert(p, (const uint8_t[8]){p->ip[6]}, 8);
		p->ip[6] = 43;
		return p->v6 ? SPOILED : NOT_THIS_PACKET;
	case DFW_REASON_PROTOCOL:
		p->ip[p->v6 ? 6 : 9] = 59;
		return SPOILED;
	case DFW_REASON_FRAGMENT: /* its length is no multiple of 8 */
		p->frame = frame_fragment(&p->frame, 0, 21, true, 1);
		return SPOILED_AS_IS;
	case DFW_REASON_FRAGMENT_ORPHAN:
		p->frame = frame_fragment(&p->frame, 0, 24, false, 2);
		put16(p->ip + (p->v6 ? 42 : 6), p->v6 ? 800 : 100);
		frame_repair(p->frame.bytes, p->frame.len, false);
		return SPOILED_AS_IS;
	case DFW_REASON_L4_HEADER:
		p->l4[p->tcp ? 12 : 5] = p->tcp ? 4 << 4 : 7;
		return SPOILED_AS_IS;
	case DFW_REASON_L4_CHECKSUM:
		p->l4[p->tcp ? 16 : 6] ^= 1;
		return SPOILED_AS_IS;
	case DFW_REASON_PORT_ZERO:
		put16(p->l4 + 2, 0);
		return SPOILED;
	case DFW_REASON_TCP_FLAGS:
		p->l4[13] &= TH_SYN;
		p->l4[13] |= p->l4[13] ? TH_FIN : TH_PSH;
		return p->tcp ? SPOILED : NOT_THIS_PACKET;

	/* These do not come from the headers of a plain TCP or UDP packet. */
	case DFW_REASON_NO_VPORT ... DFW_REASON_TRUNCATED:
	case DFW_REASON_ARP ... DFW_REASON_ROUTER_ADVERTISEMENT:
	case DFW_REASON_FRAGMENT_OVERLAP:
	case DFW_REASON_TCP_NO_FLOW ... DFW_REASON_ADOPTING:
	case DFW_REASON_COUNT:
		break;
	}
	return NOT_THIS_PACKET;
}

/* Builds the packet that the client (`from_client`) or the server sends at this point. */
static inline void good_packet_fill(struct good_packet *p, uint16_t port, bool from_client,
				    uint8_t flags)
{
	const uint16_t service = p->tcp ? 80 : 5000;
	const uint16_t source = from_client ? port : service;
	const uint16_t destination = from_client ? service : port;

	p->frame = frame_ip(from_client ? p->from : p->to, from_client ? p->to : p->from, p->v6,
			    p->tcp ? 6 : 17);
	p->ip = p->frame.bytes + p->frame.l3;
	p->l4 = p->frame.bytes + p->frame.len;
	p->source = p->ip + (p->v6 ? 8 : 12);
	p->destination = p->ip + (p->v6 ? 24 : 16);
	if (p->tcp)
		frame_tcp(&p->frame, &(struct tcp_fields){.source = source,
							  .destination = destination,
							  .seq = flags & TH_SYN ? 99 : 100,
							  .ack = flags & TH_ACK ? 100 : 0,
							  .flags = flags,
							  .window = 1000,
							  .options = (const uint8_t[]){1, 1, 1, 1},
							  .option_bytes = 4});
	else
		frame_udp(&p->frame, source, destination, 16);
	frame_done(&p->frame);
}

/* `send` returns the reason that is counted for a frame. */
typedef enum dfw_reason frame_sender(enum dfw_direction direction, const struct frame *frame);

/* Opens a flow from this port of the client. After six packets the fast path takes it, also UDP. */
static inline void good_flow(struct good_packet *p, uint16_t port, frame_sender *send)
{
	static const uint8_t flags[] = {TH_SYN, TH_SYN | TH_ACK, TH_ACK, TH_ACK, TH_ACK, TH_ACK};

	for (size_t i = 0; i < sizeof(flags); i++) {
		good_packet_fill(p, port, i % 2 == 0, flags[i]);
		CHECK(send(p->out == (i % 2 == 0) ? DFW_OUT : DFW_IN, &p->frame) ==
		      DFW_REASON_PASSED);
	}
}

static inline void test_spoiled(const struct side *vm, const struct side *peer, frame_sender *send)
{
#define SPOILED_NAME(symbol, field, name, help, advice) name,
	static const char *const reasons[] = {DFW_REASONS(SPOILED_NAME)};
	uint16_t port = 20000;

	TEST("each reason's packet is dropped as a new flow, and within an established one")
	{
		for (unsigned int i = 0; i < 16 * DFW_REASON_COUNT; i++) {
			const enum dfw_reason wanted = i / 16;
			const bool established = i & 8;
			struct good_packet p = {.from = i & 1 ? vm : peer,
						.to = i & 1 ? peer : vm,
						.out = i & 1,
						.v6 = i & 2,
						.tcp = i & 4};
			enum dfw_reason found;
			enum spoiled how;
			struct frame bad;

			good_packet_fill(&p, ++port, true, established ? TH_ACK : TH_SYN);
			how = spoil(&p, wanted);
			if (how == NOT_THIS_PACKET)
				continue;
			if (how == SPOILED)
				frame_done(&p.frame);
			bad = p.frame;
			if (established)
				good_flow(&p, port, send);
			found = send(p.out ? DFW_OUT : DFW_IN, &bad);
			if (!CHECK(found == wanted))
				printf("# %s, not %s: %s %s over IPv%d, %s flow\n",
				       found < DFW_REASON_COUNT ? reasons[found] : "none",
				       reasons[wanted], p.tcp ? "TCP" : "UDP", p.out ? "out" : "in",
				       p.v6 ? 6 : 4, established ? "an established" : "a new");
		}
	}
}

#endif
