/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_DNS_MASK_H
#define DFW_BPF_DNS_MASK_H

#include "bpf/parse/checksum.h"
#include "bpf/names/dns.h"

/*
 * Refuses a DNS query within a TCP connection, which other queries still need. dfw cannot insert an
 * answer into the stream. So it masks the query's name by one of the same length, x.x.invalid (RFC
 * 6761 6.4), and turns the resolver's answer into NXDOMAIN for the original name. Meanwhile that
 * name is kept in the table of half-open flows, under a key with the query's id.
 *
 * Invariants:
 *   - No byte of a refused name leaves the host. Only its length does.
 *   - An answer is restored after it has been read, so a restored name never gets an address.
 *   - Retransmissions are rewritten like the originals. An answer that cannot be restored matches
 *     no query of the client, which ignores it.
 */

#define DNS_MASK_PARTS	 (NAME_CAPACITY / DFW_NOTE_BYTES)
#define DNS_MASK_NS	 (10 * NS_PER_SECOND) /* how long a name is kept for its answer */
#define DNS_MASK_ANSWERS 64		      /* the most answers examined in one segment */
#define DNS_NXDOMAIN	 3

/* The start of a message over TCP. */
struct dns_tcp_header {
	__be16 length;
	struct dns_header header;
};

/* Returns byte `at` of the mask for a name of so many bytes, without its final zero. */
DFW_STEP int dns_mask_byte(__u32 at, __u32 bytes)
{
	const __u64 suffix = 0x07696e76616c6964ULL; /* the label "invalid" */
	__u32 front = bytes;

	if (bytes >= sizeof(suffix) + 2)
		front -= sizeof(suffix);
	if (at >= front)
		return suffix >> ((bytes - 1 - at) * 8 & 63) & 0xff;
	/* Each label is "x". If the length is odd, the first one is "xx". */
	if (at == 0)
		return 1 + front % 2;
	if (at == 1 || (front - at) % 2)
		return 'x';
	return 1;
}

static __always_inline void dns_mask_fill(struct dns_stream *buffer)
{
	for (__u32 i = 0; i < DFW_NAME_MAX && i < buffer->size; i++)
		buffer->message[i] = dns_mask_byte(i, buffer->size);
}

DFW_STEP bool dns_is_mask(const struct dns_stream *buffer)
{
	for (__u32 i = 0; buffer && i < DFW_NAME_MAX && i < buffer->size; i++)
		if (buffer->message[i] != dns_mask_byte(i, buffer->size))
			return false;
	return true;
}

/* Returns buffer->size, which is 1 to NAME_CAPACITY, so that the verifier knows these bounds. */
static __always_inline __u32 dns_buffer_size(const struct dns_stream *buffer)
{
	__u32 last = buffer->size - 1;

	barrier_var(last);
	return (last & (NAME_CAPACITY - 1)) + 1;
}

/* Copies buffer->size bytes at `offset` of the frame to the buffer, and pads them with zeros. */
static __always_inline bool dns_buffer_load(context_t *ctx, struct dns_stream *buffer, __u32 offset)
{
	__builtin_memset(buffer->parts, 0, NAME_CAPACITY);
	return context_load_bytes(ctx, offset, buffer->message, dns_buffer_size(buffer)) == 0;
}

/* Writes the buffer to `offset` of the frame, and updates the TCP checksum (RFC 1624 3). */
DFW_STEP bool dns_buffer_store(context_t *ctx, const struct packet *p,
			       const struct dns_stream *buffer, __u32 offset)
{
	const __u32 odd = offset % 2;
	__s64 before, after;
	__u16 checksum;

	if (!p || !buffer)
		return false;
	before = checksum_frame(ctx, offset - odd, buffer->size + odd, 0);
	if (bpf_skb_store_bytes(ctx, offset, buffer->message, dns_buffer_size(buffer), 0) < 0)
		return false;
	if (context_ip_summed(ctx) == CHECKSUM_PARTIAL)
		return true;
	after = checksum_frame(ctx, offset - odd, buffer->size + odd, 0);
	offset = p->headers.l4_offset + offsetof(struct tcp, checksum);
	if (before < 0 || after < 0 ||
	    context_load_bytes(ctx, offset, &checksum, sizeof(checksum)) < 0)
		return false;
	checksum = ~checksum_fold(after + (__u16)~checksum + (__u16)~checksum_fold(before));
	return bpf_skb_store_bytes(ctx, offset, &checksum, sizeof(checksum), 0) == 0;
}

static __always_inline void dns_mask_key(const struct packet *p, struct dfw_flow_key *key, __u32 id,
					 __u32 part)
{
	*key = p->key;
	key->vlan |= DFW_KEY_EXPECTED | part << DFW_NOTE_PART_SHIFT;
	key->protocol = DFW_NOTE_DNS_MASK;
	key->remote_port = id;
}

/* Saves a part of the buffered name in a note, whose stamp is the name's length. */
DFW_STEP bool dns_mask_keep(const struct packet *p, const struct dfw_vport_config *config,
			    const struct dns_stream *buffer, __u32 id, __u32 part)
{
	struct dfw_note_entry *entry = p ? note_begin(p, DFW_FLOW_OTHER_NEW) : NULL;

	if (!config || !buffer || !entry)
		return false;
	dns_mask_key(p, &entry->key, id, part);
	entry->note.stamp = buffer->size;
	entry->note.last_seen_ns += DNS_MASK_NS - config->profile.timeouts_ns[DFW_FLOW_OTHER_NEW];
	barrier_var(part);
	entry->note.part = buffer->parts[part & (DNS_MASK_PARTS - 1)];
	return note_store(p);
}

/* Reads a saved part of a name, and its length, back into the buffer. Returns false if the note is
 * gone. */
DFW_STEP bool dns_mask_recall(const struct packet *p, struct dns_stream *buffer, __u32 id,
			      __u32 part)
{
	struct dfw_note_entry *entry = scratch_space();

	if (!p || !buffer || !entry)
		return false;
	dns_mask_key(p, &entry->key, id, part);
	if (!note_load(p->slot))
		return false;
	buffer->size = entry->note.stamp;
	barrier_var(part);
	buffer->parts[part & (DNS_MASK_PARTS - 1)] = entry->note.part;
	return true;
}

/* Does the packet belong to a connection whose refused queries are masked? */
static __always_inline bool dns_masks(const struct packet *p, const struct dfw_vport_config *config)
{
	const __u32 needed = DFW_VPORT_GUARDS_DNS | DFW_VPORT_NAMES;

	return p->key.protocol == PROTOCOL_TCP && p->key.remote_port == DNS_PORT &&
	       (config->flags & (needed | DFW_VPORT_JOINING)) == needed;
}

/* Saves and masks a query's name, which is `bytes` long. `offset` is that of the query's length
 * prefix in the frame. */
DFW_STEP bool dns_mask_query(context_t *ctx, const struct packet *p,
			     const struct dfw_vport_config *config, __u32 offset, __u32 bytes)
{
	struct dns *dns = dns_message();
	__be16 id;

	if (!dns || context_load_bytes(ctx, offset + DNS_LENGTH_BYTES, &id, sizeof(id)) < 0)
		return false;
	offset += sizeof(struct dns_tcp_header);
	dns->stream.size = bytes;
	if (!dns_buffer_load(ctx, &dns->stream, offset))
		return false;
	for (__u32 part = 0; part < DNS_MASK_PARTS && part * DFW_NOTE_BYTES < bytes; part++)
		if (!dns_mask_keep(p, config, &dns->stream, bpf_ntohs(id), part))
			return false;
	dns_mask_fill(&dns->stream);
	return dns_buffer_store(ctx, p, &dns->stream, offset);
}

/* If the answer at buffer->offset is for a masked name, turns it into NXDOMAIN for the original
 * name. Then advances to the next answer. Answer and authority records may point into the mask, so
 * the record counts are zeroed, which leaves them as trailing bytes. Returns false at the segment's
 * end. */
DFW_STEP bool dns_restore_answer(context_t *ctx, const struct packet *p, struct dns_stream *buffer)
{
	struct dns_tcp_header start;
	__u32 offset, id;

	if (!p || !buffer || context_load_bytes(ctx, buffer->offset, &start, sizeof(start)) < 0)
		return false;
	offset = buffer->offset;
	id = bpf_ntohs(start.header.id);
	buffer->offset += DNS_LENGTH_BYTES + bpf_ntohs(start.length);
	if (!dns_mask_recall(p, buffer, id, 0) ||
	    !dns_buffer_load(ctx, buffer, offset + sizeof(start)) || !dns_is_mask(buffer))
		return true;
	for (__u32 part = 0; part < DNS_MASK_PARTS && part * DFW_NOTE_BYTES < buffer->size; part++)
		if (!dns_mask_recall(p, buffer, id, part))
			return true;
	if (!dns_buffer_store(ctx, p, buffer, offset + sizeof(start)))
		return false;
	start.header.flags[1] = 0x80 | DNS_NXDOMAIN; /* recursion is available */
	if (start.header.answers || start.header.authorities)
		start.header.answers = start.header.authorities = start.header.additionals = 0;
	__builtin_memcpy(buffer->message, &start, sizeof(start));
	buffer->size = sizeof(start);
	return dns_buffer_store(ctx, p, buffer, offset);
}

/* Restores the answers to masked queries, in a segment that begins with a message. */
DFW_STEP int dns_restore_answers(context_t *ctx, const struct packet *p,
				 const struct dfw_vport_config *config)
{
	struct dns *dns = dns_message();

	if (!p || !config || !dns || p->direction != DFW_IN || !dns_masks(p, config))
		return 0;
	dns->stream.offset = p->headers.l4_offset + p->headers.tcp_header_bytes;
	for (int i = 0; i < DNS_MASK_ANSWERS; i++)
		if (!dns_restore_answer(ctx, p, &dns->stream))
			break;
	return 0;
}

/* Reads the DNS messages of a packet that passes, and restores the answers to masked queries. */
static __always_inline void dns_read(context_t *ctx, struct packet *p,
				     const struct dfw_vport_config *config)
{
	dns_look_all(ctx, p, config);
	dns_restore_answers(ctx, p, config);
}

#endif
