/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_CHECKSUM_H
#define DFW_BPF_CHECKSUM_H

#include "bpf/parse/packet.h"

/* A receiver discards a segment with a wrong checksum. If the firewall accepted it, an attacker
 * could change the firewall's state alone (Ptacek and Newsham 1998, "insertion"). A packet is not
 * summed again if the hardware or the sender's own stack vouches for it. */

static __always_inline bool checksum_vouched(enum ip_summed summed)
{
	return summed == CHECKSUM_UNNECESSARY || summed == CHECKSUM_PARTIAL;
}

static __always_inline __u16 checksum_fold(__u64 sum)
{
	sum = (sum & 0xffffffff) + (sum >> 32);
	sum = (sum & 0xffffffff) + (sum >> 32);
	sum = (sum & 0xffff) + (sum >> 16);
	sum = (sum & 0xffff) + (sum >> 16);
	return (__u16)sum;
}

#define CHECKSUM_EACH 0x0001000100010001ULL

/* A checksum is right if the sum is a nonzero multiple of 0xffff (RFC 1071). -CHECKSUM_EACH is the
 * inverse of 0xffff modulo 2^64. It maps a multiple to its quotient, and any other number above all
 * quotients (Granlund and Montgomery 1994, section 9). */
static __always_inline bool checksum_right(__u64 sum)
{
	return sum * -CHECKSUM_EACH - 1 < CHECKSUM_EACH;
}

/* Sum of the `words` 32-bit words of an IPv4 header (RFC 791). */
static __always_inline __u64 checksum_words(const __u32 *word, const __u32 words)
{
	__u64 sum = 0;

	for (__u32 i = 0; i < words; i++)
		sum += word[i];
	return sum;
}

/* Sum of the pseudo-header (RFC 9293 3.1, RFC 8200 8.1). */
static __always_inline __u64 checksum_pseudo(const struct packet *p, __u32 l4_bytes)
{
	const __u32 *a = (const __u32 *)p->key.local.bytes, *b = (const __u32 *)p->key.remote.bytes;
	__u64 sum = bpf_htonl(l4_bytes) + (__u64)bpf_htonl(p->key.protocol);

	sum += (__u64)a[3] + b[3];
	if (p->flags & PACKET_V6)
		for (int i = 0; i < 3; i++)
			sum += (__u64)a[i] + b[i];
	return sum;
}

struct checksum_walk {
	context_t *ctx;
	struct scratch *scratch;
	__s64 sum; /* the sum so far; -1: the frame is too short */
	__u32 offset;
	__u32 bytes;
};

static long checksum_part(__u64 index __attribute__((unused)), void *data)
{
	struct checksum_walk *walk = data;
	__u32 part = walk->bytes, last, padded;

	if (part > SCRATCH_BYTES)
		part = SCRATCH_BYTES;
	/* Check the index of the last byte instead of the length: the verifier of Linux 6.1 does
	 * not infer part >= 1 from part != 0. */
	last = part - 1;
	barrier_var(last);
	if (last >= SCRATCH_BYTES)
		return 1;
	part = last + 1;
	/* The sum reads whole 32-bit words: clear an older packet's bytes from the last one. */
	padded = (last & (SCRATCH_BYTES - 4)) + 4;
	*(__u32 *)(walk->scratch->bytes + padded - 4) = 0;
	if (context_load_bytes(walk->ctx, walk->offset, walk->scratch->bytes, part) < 0) {
		walk->sum = -1;
		return 1;
	}
	walk->sum =
		bpf_csum_diff(NULL, 0, (__be32 *)walk->scratch->bytes, padded, (__u32)walk->sum);
	walk->offset += part;
	walk->bytes -= part;
	return walk->sum < 0;
}

/* Adds `bytes` of the frame at `offset` to `seed`. Returns -1 if the frame is too short. */
DFW_STEP __s64 checksum_frame(context_t *ctx, __u32 offset, __u32 bytes, __u32 seed)
{
	struct checksum_walk walk = {.ctx = ctx, .sum = seed, .offset = offset, .bytes = bytes};
	__u32 zero = 0;

	walk.scratch = bpf_map_lookup_elem(&scratches, &zero);
	if (!walk.scratch)
		return -1;
	bpf_loop(65536 / SCRATCH_BYTES, checksum_part, &walk, 0);
	return walk.sum;
}

/* CRC32c (RFC 9260 appendix A), a nibble a step: a table of 16 words. */
static const __u32 crc32c_nibble[16] = {
	0x00000000, 0x105ec76f, 0x20bd8ede, 0x30e349b1, 0x417b1dbc, 0x5125dad3,
	0x61c69362, 0x7198540d, 0x82f63b78, 0x92a8fc17, 0xa24bb5a6, 0xb21572c9,
	0xc38d26c4, 0xd3d3e1ab, 0xe330a81a, 0xf36e6f75,
};

static __always_inline __u32 crc32c_byte(__u32 crc, __u8 byte)
{
	crc ^= byte;
	crc = (crc >> 4) ^ crc32c_nibble[crc & 15];
	crc = (crc >> 4) ^ crc32c_nibble[crc & 15];
	return crc;
}

#define CRC32C_PART 16

/* Continues a CRC over min(`bytes`, CRC32C_PART) bytes at `at` in the scratch buffer. As a global
 * function it is verified once, and not for each part of a packet. */
DFW_STEP __u32 crc32c_part(const struct scratch *scratch, __u32 at, __u32 bytes, __u32 crc)
{
	if (!scratch)
		return crc;
	at &= SCRATCH_BYTES - CRC32C_PART;
	for (__u32 i = 0; i < CRC32C_PART && i < bytes; i++)
		crc = crc32c_byte(crc, scratch->bytes[at + i]);
	return crc;
}

/* Checks the CRC of an SCTP packet. Packets of SCRATCH_BYTES or more pass unchecked. Packets that
 * change state are smaller, except COOKIE ECHO, and a forged one lacks the verification tag. */
static __always_inline bool checksum_sctp_ok(context_t *ctx, struct packet *p)
{
	__u32 zero = 0, crc = 0xffffffff, found;
	struct scratch *scratch = bpf_map_lookup_elem(&scratches, &zero);

	if (!scratch)
		return false;
	__u32 bytes = p->headers.l4_bytes;

	if (bytes >= SCRATCH_BYTES || bytes < 12)
		return bytes >= 12;
	if (context_load_bytes(ctx, p->headers.l4_offset, scratch->bytes, bytes) < 0)
		return false;
	/* The CRC is stored little-endian. */
	found = scratch->bytes[8] | scratch->bytes[9] << 8 | scratch->bytes[10] << 16 |
		(__u32)scratch->bytes[11] << 24;
	*(__u32 *)(scratch->bytes + 8) = 0;
	for (__u32 at = 0; at < SCRATCH_BYTES && at < bytes; at += CRC32C_PART)
		crc = crc32c_part(scratch, at, bytes - at, crc);
	return found == ~crc;
}

#define CHECKSUM_DIRECT_BYTES 96
#define CHECKSUM_LINEAR_BYTES 1536

/* May `bytes` be read at `at`? The barriers keep the compiler from comparing with end - bytes,
 * which the verifier does not follow. */
static __always_inline bool readable(const void *at, __u32 bytes, const void *end)
{
	const void *behind = at + bytes;

	barrier_var(behind);
	return behind <= end;
}

/* Checks at most CHECKSUM_DIRECT_BYTES contiguous bytes. `sum` is the pseudo-header's sum. */
static __always_inline bool checksum_direct_ok(const void *at, const void *end, __u32 bytes,
					       __u64 sum)
{
	if (bytes > CHECKSUM_DIRECT_BYTES)
		return false;
	for (__u32 i = 0; i < CHECKSUM_DIRECT_BYTES / 16; i++) {
		const __u32 *word;

		if (bytes < 16)
			break;
		/* Advance the pointer itself: with a separate offset register, the verifier may
		 * need more passes. */
		at += 16;
		barrier_var(at);
		if (at > end)
			return false;
		word = at - 16;
		sum += (__u64)word[0] + word[1];
		sum += (__u64)word[2] + word[3];
		bytes -= 16;
	}
	if (bytes & 8) {
		const __u32 *word = at;

		if (!readable(at, 8, end))
			return false;
		sum += (__u64)word[0] + word[1];
		at += 8;
	}
	if (bytes & 4) {
		if (!readable(at, 4, end))
			return false;
		sum += *(const __u32 *)at;
		at += 4;
	}
	if (bytes & 2) {
		if (!readable(at, 2, end))
			return false;
		sum += *(const __u16 *)at;
		at += 2;
	}
	if (bytes & 1) {
		if (!readable(at, 1, end))
			return false;
		sum += bpf_htons(*(const __u8 *)at << 8);
	}
	return checksum_right(sum);
}

/* Verifies the checksum of at most CHECKSUM_LINEAR_BYTES contiguous bytes at `offset`. */
DFW_STEP bool checksum_linear_ok(context_t *ctx, __u32 offset, __u32 bytes, __u64 sum)
{
	const void *at = context_data(ctx), *end = context_data_end(ctx);
	__u32 rest = bytes % 64, rest_offset = (offset + bytes - rest) & MAX_FRAME_OFFSET;

	barrier_var(offset);
	/* Compute the offset before the loop, or the verifier checks the rest for each loop
	 * count. */
	barrier_var(rest_offset);
	if (offset > MAX_FRAME_OFFSET - CHECKSUM_LINEAR_BYTES || bytes > CHECKSUM_LINEAR_BYTES)
		return false;
	at += offset;
	for (; bytes >= 64; bytes -= 64) {
		const __u32 *word = at;

		if (!readable(at, 64, end))
			return false;
		for (int w = 0; w < 16; w++)
			sum += word[w];
		at += 64;
	}
	return checksum_direct_ok(context_data(ctx) + rest_offset, end, rest, sum);
}

/* Is the range contiguous, and short enough for checksum_linear_ok? */
static __always_inline bool checksum_linear(context_t *ctx, __u32 offset, __u32 bytes)
{
	return bytes <= CHECKSUM_LINEAR_BYTES &&
	       offset + bytes <= (__u32)(context_data_end(ctx) - context_data(ctx));
}

/* Checks a packet of any size and layout, unless hardware or the sender's stack vouch for it. */
DFW_STEP bool checksum_ok_anywhere(context_t *ctx, struct packet *p, __u64 seed)
{
	__s64 sum;

	if (!p)
		return false;
	if (checksum_vouched(context_ip_summed(ctx)))
		return true;
	if (p->key.protocol == PROTOCOL_SCTP)
		return checksum_sctp_ok(ctx, p);
	if (checksum_linear(ctx, p->headers.l4_offset, p->headers.l4_bytes))
		return checksum_linear_ok(ctx, p->headers.l4_offset, p->headers.l4_bytes, seed);
	sum = checksum_frame(ctx, p->headers.l4_offset, p->headers.l4_bytes, checksum_fold(seed));
	return sum >= 0 && checksum_right((__u64)sum);
}

/* Checks the transport checksum of a whole packet; a fragment cannot be checked alone. Summing a
 * short packet is faster than asking the skb whether it was checked. */
static __always_inline bool checksum_ok(context_t *ctx, struct packet *p)
{
	__u32 offset = p->headers.l4_offset;
	/* ICMP has no pseudo-header. Start from 0xffff, the other zero of one's complement (RFC
	 * 1071 2), so that a message of all zeros is accepted, too. */
	__u64 seed = 0xffff;

	if (p->key.protocol != PROTOCOL_ICMP)
		seed = checksum_pseudo(p, p->headers.l4_bytes);
	barrier_var(offset);
	if (p->key.protocol != PROTOCOL_SCTP && offset <= MAX_FRAME_OFFSET &&
	    checksum_direct_ok(context_data(ctx) + offset, context_data_end(ctx),
			       p->headers.l4_bytes, seed))
		return true;
	return checksum_ok_anywhere(ctx, p, seed);
}

#endif
