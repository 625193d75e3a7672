// SPDX-License-Identifier: GPL-2.0
/* Builds the Ethernet frames of `trace` and of dfwd's DNS queries, with valid checksums. */
#include <string.h>

#include <linux/if_ether.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include "common/base/addr.h"
#include "common/base/arena.h"
#include "ops/trace/frame.h"
#include "policy/language/words.h"

#define IP4_BYTES 20
#define IP6_BYTES 40

/* The offset of the Internet checksum in each protocol's header; 0: it has none. */
static const uint8_t checksum_offsets[256] = {
	[IPPROTO_TCP] = 16, [IPPROTO_UDP] = 6, [IPPROTO_ICMP] = 2, [IPPROTO_ICMPV6] = 2};

/* Writes 16 bits in network byte order. */
static void put16(uint8_t *at, uint32_t value)
{
	at[0] = (uint8_t)(value >> 8);
	at[1] = (uint8_t)value;
}

/* Adds bytes to a ones' complement sum (RFC 1071). */
static uint32_t sum_words(uint32_t sum, const uint8_t *bytes, size_t nr)
{
	for (size_t i = 0; i < nr; i++)
		sum += i & 1 ? bytes[i] : (uint32_t)bytes[i] << 8;
	while (sum >> 16)
		sum = (sum & 0xffff) + (sum >> 16);
	return sum;
}

/* Computes SCTP's checksum (RFC 9260, appendix A). */
static uint32_t crc32c(const uint8_t *bytes, size_t nr)
{
	uint32_t crc = 0xffffffff;

	for (size_t i = 0; i < nr; i++) {
		crc ^= bytes[i];
		for (int bit = 0; bit < 8; bit++)
			crc = crc & 1 ? crc >> 1 ^ 0x82f63b78 : crc >> 1;
	}
	return ~crc;
}

/* Writes the TCP header behind the ports, and returns its whole length. */
static size_t write_tcp(uint8_t *l4, const struct frame_spec *spec)
{
	static const uint8_t options[] = {2, 4, 5, 0xb4}; /* for a SYN: MSS 1460 */
	size_t bytes = 20;

	/* Both ends begin with the sequence number 1, and a SYN uses one up. */
	l4[7] = spec->tcp_step > 1 ? 2 : 1;
	if (spec->tcp_flags & TH_ACK)
		l4[11] = spec->tcp_step > 0 ? 2 : 1;
	if (spec->tcp_flags & TH_SYN) {
		memcpy(l4 + bytes, options, sizeof(options));
		bytes += sizeof(options);
	}
	l4[12] = (uint8_t)(bytes / 4 << 4);
	l4[13] = spec->tcp_flags;
	put16(l4 + 14, 64240); /* the window */
	return bytes;
}

/* Writes the transport header without its checksum, and returns its length. */
static size_t write_transport(uint8_t *l4, const struct frame_spec *spec)
{
	/* An SCTP INIT chunk: initiate tag 1, a receive window of 64 KiB, one stream each way. */
	static const uint8_t init[] = {1, 0, 0, 20, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1, 0, 1, 0, 0, 0, 1};
	const struct policy_packet *service = &spec->service;

	switch (service->protocol) {
	case IPPROTO_TCP:
	case IPPROTO_UDP:
	case IPPROTO_SCTP:
		put16(l4, service->source_port);
		put16(l4 + 2, service->destination_port);
		if (service->protocol != IPPROTO_SCTP)
			return service->protocol == IPPROTO_TCP ? write_tcp(l4, spec) : 8;
		memcpy(l4 + 12, init, sizeof(init));
		return 12 + sizeof(init);
	case IPPROTO_ICMP:
	case IPPROTO_ICMPV6:
		l4[0] = service->icmp_type;
		l4[1] = service->icmp_code;
		put16(l4 + 4, 1); /* identifier and sequence number */
		put16(l4 + 6, 1);
		return 8;
	}
	return 16;
}

/* Writes the checksum of the `bytes` behind the IP header. */
static void write_sum(uint8_t *l4, size_t bytes, const struct frame_spec *spec, bool v6)
{
	uint8_t protocol = spec->service.protocol, sum_offset = checksum_offsets[protocol];
	const size_t address_bytes = v6 ? 16 : 4;
	uint32_t sum = (uint32_t)bytes + protocol;

	if (protocol == IPPROTO_SCTP) {
		uint32_t crc = crc32c(l4, bytes);

		for (int i = 0; i < 4; i++)
			l4[8 + i] = (uint8_t)(crc >> 8 * i);
	}
	if (!sum_offset)
		return;
	sum = sum_words(sum, spec->source.bytes + 16 - address_bytes, address_bytes);
	sum = sum_words(sum, spec->destination.bytes + 16 - address_bytes, address_bytes);
	if (protocol == IPPROTO_ICMP) /* it has no pseudo-header */
		sum = 0;
	sum = ~sum_words(sum, l4, bytes) & 0xffff;
	if (protocol == IPPROTO_UDP && sum == 0) /* 0 would mean no checksum (RFC 768) */
		sum = 0xffff;
	put16(l4 + sum_offset, sum);
}

/* Writes the IP header fields that rules can match, such as DSCP, from their packed form in
 * `word`. */
static void write_match_fields(uint8_t *ip, bool v6, uint16_t word)
{
	for (const struct header_field *field = match_fields; field < &match_fields[DFW_FIELD_VLAN];
	     field++) {
		uint32_t shift = 16 - field->header_bit[v6] % 8 - field->bits;
		uint8_t *at = ip + field->header_bit[v6] / 8;
		uint32_t others =
			(uint32_t)(at[0] << 8 | at[1]) & ~(((1U << field->bits) - 1) << shift);

		put16(at, others | match_field_value(field, word) << shift);
	}
}

/* Writes a DNS query for spec->query into a zeroed buffer (RFC 1035 4.1). Returns its length. */
static size_t write_query(uint8_t *message, const struct frame_spec *spec)
{
	/* An OPT record that allows answers of 1,232 bytes (RFC 6891 6.1.2). */
	static const uint8_t edns[11] = {0, 0, 41, 1232 >> 8, 1232 & 0xff};
	const char *name = spec->query;
	uint8_t *at = message + 12;

	put16(message, spec->query_id);
	message[11] = 1;	     /* one additional record */
	message[2] = message[5] = 1; /* recursion desired; one question */
	while (*name) {
		const size_t label = strcspn(name, ".");

		*at = (uint8_t)label;
		at = mempcpy(at + 1, name, label);
		name += label;
		if (*name == '.')
			name++;
	}
	put16(at + 1, spec->query_ip6 ? 28 : 1); /* AAAA or A */
	put16(at + 3, 1);			 /* class IN */
	at = mempcpy(at + 5, edns, sizeof(edns));
	return (size_t)(at - message);
}

size_t frame_write(const struct frame_spec *spec, uint8_t frame[FRAME_MAX])
{
	static const uint8_t macs[ETH_ALEN * 2] = {2, 'd', 'f', 'w', 0, 1, 2, 'd', 'f', 'w', 0, 2};
	bool v6 = !addr_is_v4(&spec->destination);
	uint8_t *ip = frame + ETH_HLEN, *l4 = ip + (v6 ? IP6_BYTES : IP4_BYTES);
	size_t bytes;

	memset(frame, 0, FRAME_MAX);
	memcpy(frame, macs, sizeof(macs));
	put16(frame + 12, v6 ? ETH_P_IPV6 : ETH_P_IP);
	bytes = write_transport(l4, spec);
	if (spec->query)
		bytes += write_query(l4 + bytes, spec);
	if (spec->bytes > (size_t)(l4 - ip) + bytes)
		bytes = spec->bytes - (size_t)(l4 - ip);
	if ((size_t)(l4 - frame) + bytes > FRAME_MAX)
		return 0;
	if (spec->service.protocol == IPPROTO_UDP)
		put16(l4 + 4, (uint32_t)bytes);
	write_sum(l4, bytes, spec, v6);
	if (v6) {
		ip[0] = 6 << 4;
		put16(ip + 4, (uint32_t)bytes);
		ip[6] = spec->service.protocol;
		ip[7] = 64;
		memcpy(ip + 8, spec->source.bytes, 16);
		memcpy(ip + 24, spec->destination.bytes, 16);
	} else {
		ip[0] = 4 << 4 | IP4_BYTES / 4;
		put16(ip + 2, (uint32_t)(IP4_BYTES + bytes));
		ip[6] = 0x40; /* Don't Fragment */
		ip[8] = 64;
		ip[9] = spec->service.protocol;
		memcpy(ip + 12, spec->source.bytes + 12, 4);
		memcpy(ip + 16, spec->destination.bytes + 12, 4);
	}
	write_match_fields(ip, v6, spec->service.fields);
	if (!v6)
		put16(ip + 10, ~sum_words(0, ip, IP4_BYTES) & 0xffff);
	return (size_t)(l4 - frame) + bytes;
}

void frame_finish_sum(uint8_t *frame, size_t bytes)
{
	uint8_t *ip = frame + ETH_HLEN, *l4, *end, protocol, sum_offset;
	uint32_t sum;
	bool v6;

	if (bytes < ETH_HLEN + IP6_BYTES)
		return;
	v6 = frame[12] == 0x86 && frame[13] == 0xdd;
	if (!v6 && (frame[12] != 8 || frame[13] != 0 || (ip[6] & 0x3f) || ip[7]))
		return;
	if (v6) {
		protocol = ip[6];
		l4 = ip + IP6_BYTES;
		end = l4 + (ip[4] << 8 | ip[5]);
		sum = sum_words(protocol, ip + 8, 32);
	} else {
		protocol = ip[9];
		l4 = ip + (ip[0] & 15) * 4;
		end = ip + (ip[2] << 8 | ip[3]);
		sum = sum_words(protocol, ip + 12, 8);
	}
	if (protocol != IPPROTO_TCP && protocol != IPPROTO_UDP)
		return;
	sum_offset = checksum_offsets[protocol];
	if (end > frame + bytes || end < l4 + sum_offset + 2)
		return;
	sum = sum_words(sum + (uint32_t)(end - l4), NULL, 0);
	if (sum != ((uint32_t)l4[sum_offset] << 8 | l4[sum_offset + 1]))
		return;
	/* The field holds the sum of the pseudo-header already. */
	put16(l4 + sum_offset, ~sum_words(0, l4, (size_t)(end - l4)) & 0xffff);
}

const char *frame_hex(struct arena *arena, const uint8_t *frame, size_t bytes)
{
	return hex_format(frame, bytes, arena_alloc(arena, 2 * bytes + 1));
}
