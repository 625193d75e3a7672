/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_TALKS_H
#define SELFTESTS_TALKS_H

/*
 * A VM on the vport in slot 0, and its peers. They exchange arbitrary bytes over TCP and UDP.
 */

#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/policy_active.h"

#define VM_MAC {0x02, 0, 0, 0, 0, 0x02}
#define GW_MAC {0x02, 0, 0, 0, 0, 0x01}

static const struct side vm = {VM_MAC, {10, 0, 0, 2}, {0xfd, 0, [15] = 2}};
static const struct side peer = {GW_MAC, {10, 1, 0, 1}, {0xfd, 1, [15] = 1}};

static const struct hosted_vport vports[] = {
	{.name = "vm",
	 .macs = {{VM_MAC, {0}}},
	 .nr_macs = 1,
	 .addresses = {{{[10] = 0xff, 0xff, 10, 0, 0, 2}}, {{0xfd, 0, [15] = 2}}},
	 .nr_addresses = 2},
};

static inline void enforce(const char *text)
{
	enforce_for(vports, text);
}

static struct frame last_passed; /* as it has left the datapath */

/* Copies the payload into the space at the frame's end. Returns whether the frame passes. */
static inline bool frame_passes(struct frame *f, const struct side *from, const void *payload,
				size_t bytes)
{
	context_t skb = {0};
	bool passes;
	int action;

	memcpy(f->bytes + f->len - bytes, payload, bytes);
	frame_done(f);
	host_skb_put(&skb, f->bytes, (uint32_t)f->len, (uint32_t)f->len);
	action = host_run(0, from == &vm ? DFW_OUT : DFW_IN, &skb);
	/* A shorter frame is the RST that a dropped segment has become. */
	passes = action == TC_ACT_UNSPEC && skb.len == f->len;
	if (passes) {
		last_passed = *f;
		memcpy(last_passed.bytes, skb.bytes, f->len);
	}
	host_skb_drop(&skb);
	return passes;
}

/* Has the last TCP segment that passed this payload, and the right checksum? */
static inline bool passed_as(const void *payload, size_t bytes)
{
	const size_t l4 = last_passed.len - bytes - 20;
	const bool v6 = last_passed.bytes[14] >> 4 == 6;
	const size_t addresses = v6 ? 32 : 8;
	const uint32_t sum =
		internet_sum((uint32_t)(6 + 20 + bytes), last_passed.bytes + l4 - addresses,
			     addresses + 20 + bytes);

	return sum == 0xffff && memcmp(last_passed.bytes + l4 + 20, payload, bytes) == 0;
}

/* A TCP connection. */
struct connection {
	const struct side *ends[2]; /* client, server */
	uint16_t ports[2];
	uint32_t seq[2];
	bool v6;
};

static inline bool passes_bytes(const struct connection *c, int from, uint32_t seq, uint8_t flags,
				const void *payload, size_t bytes)
{
	const struct tcp_fields fields = {.source = c->ports[from],
					  .destination = c->ports[!from],
					  .seq = seq,
					  .ack = flags & TH_ACK ? c->seq[!from] : 0,
					  .flags = flags,
					  .window = 1000,
					  .bytes = bytes};
	struct frame f = frame_ip(c->ends[from], c->ends[!from], c->v6, 6);

	frame_tcp(&f, &fields);
	return frame_passes(&f, c->ends[from], payload, bytes);
}

static inline bool passes(const struct connection *c, int from, uint32_t seq, uint8_t flags,
			  const char *text)
{
	return passes_bytes(c, from, seq, flags, text, strlen(text));
}

/* Sends bytes, or a text, as one segment. */
static inline bool says_bytes(struct connection *c, int from, const void *payload, size_t bytes)
{
	bool passed = passes_bytes(c, from, c->seq[from], TH_ACK | TH_PSH, payload, bytes);

	c->seq[from] += (uint32_t)bytes;
	return passed;
}

static inline bool says(struct connection *c, int from, const char *text)
{
	return says_bytes(c, from, text, strlen(text));
}

/* Returns whether the handshake passes. */
static inline bool opens(struct connection *c)
{
	c->seq[0] = 1000;
	c->seq[1] = 5000;
	if (!passes(c, 0, c->seq[0]++, TH_SYN, "") ||
	    !passes(c, 1, c->seq[1]++, TH_SYN | TH_ACK, ""))
		return false;
	return passes(c, 0, c->seq[0], TH_ACK, "");
}

static inline struct connection call(const struct side *from, uint16_t source,
				     const struct side *to, uint16_t destination, bool v6)
{
	return (struct connection){.ends = {from, to}, .ports = {source, destination}, .v6 = v6};
}

/* Sends a datagram. */
static inline bool sends_bytes(const struct side *from, uint16_t source, const struct side *to,
			       uint16_t destination, bool v6, const void *payload, size_t bytes)
{
	struct frame f = frame_ip(from, to, v6, 17);

	frame_udp(&f, source, destination, bytes);
	return frame_passes(&f, from, payload, bytes);
}

static inline bool sends(const struct side *from, uint16_t source, const struct side *to,
			 uint16_t destination, bool v6, const char *text)
{
	return sends_bytes(from, source, to, destination, v6, text, strlen(text));
}

#endif
