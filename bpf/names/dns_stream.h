/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_DNS_STREAM_H
#define DFW_BPF_DNS_STREAM_H

#include <dfw/server_name.h>

#include "bpf/track/note.h"
#include "bpf/track/track.h"

/*
 * Extracts whole DNS messages from a datagram, or from the segments of a TCP connection, where each
 * message follows its 16-bit length (RFC 7766 8).
 *
 * Each direction of a connection has a note with the reader's position in the stream. Further notes
 * hold an unfinished message.
 *
 * Invariants:
 *   - Message boundaries are followed from the handshake on, and are never guessed. Otherwise the
 *     data of a record could pose as another answer.
 *   - If the vport's rules have names, a segment that overtakes unread data is dropped, and a
 *     connection whose position is lost is reset at the VM's next query. The client then connects
 *     again (RFC 7766 6.2.4). Other vports lose no packet.
 *   - A segment that passes unread is counted in `dns_unread`.
 *   - Each stored position is a true one, so a race or a stale copy on another host can only make
 *     the reader lag. No lock is needed.
 */

#define DNS_MESSAGE_BYTES 8192 /* only so much of an answer is read; a power of two */
#define DNS_QUERY_BYTES	  512  /* only so much of a query is read: enough for its question */
#define DNS_LENGTH_BYTES  2
#define DNS_PARTS	  (DNS_MESSAGE_BYTES / DFW_NOTE_BYTES)
/* the part number of the note that holds the position */
#define DNS_POSITION_PART DNS_PARTS

struct dns_stream {
	struct dfw_dns_position position;
	__u32 offset,
		left;	  /* the packet's unread payload: its place in the frame, and its length */
	__u32 stored;	  /* the bytes of the current message that are saved in notes */
	__u32 incomplete; /* a saved part of the message has been lost */
	__u32 size;	  /* the valid bytes of `message`, once it is whole */
	union {
		/* The verifier wants room for the longest copy at the last position. */
		__u8 message[2 * DNS_MESSAGE_BYTES];
		struct dfw_note_part parts[DNS_PARTS];
	};
};

/* Counts a message or a segment whose addresses may have been missed. */
DFW_STEP int dns_count_unread(const struct packet *p)
{
	struct dfw_vport_state *state = p ? vport_state(p->slot) : NULL;

	if (state)
		__sync_fetch_and_add(&state->dns_unread, 1);
	return 0;
}

/* ---- Notes ----------------------------------------------------------------------------------- */

/* Turns a flow's key into the key of a note about the data that travel in
 * `direction`. */
static __always_inline void dns_note_key(struct dfw_flow_key *key, __u32 direction, __u32 part)
{
	key->vlan |= DFW_KEY_EXPECTED;
	key->protocol = DFW_NOTE_DNS;
	key->remote_port = part * DFW_DIRECTIONS + direction;
}

/* Returns a copy of a note of the packet's flow, in the scratch space, or NULL if it is lost. */
static __always_inline const struct dfw_note *dns_note_load(const struct packet *p, __u32 direction,
							    __u32 part)
{
	struct dfw_note_entry *entry = scratch_space();

	if (!p || !entry)
		return NULL;
	entry->key = p->key;
	dns_note_key(&entry->key, direction, part);
	return note_load(p->slot) ? &entry->note : NULL;
}

/* Returns how many bytes of the current message are in the buffer. */
static __always_inline __u32 dns_buffered(const struct dns_stream *stream, __u32 direction)
{
	const __u32 capacity = direction == DFW_OUT ? DNS_QUERY_BYTES : DNS_MESSAGE_BYTES;

	if (stream->position.got < DNS_LENGTH_BYTES)
		return 0;
	if (stream->position.got - DNS_LENGTH_BYTES > capacity)
		return capacity;
	return stream->position.got - DNS_LENGTH_BYTES;
}

static __always_inline __u32 dns_message_seq(const struct dns_stream *stream)
{
	return stream->position.next_seq - stream->position.got;
}

/* Saves a note: the reader's position if `part` is DNS_POSITION_PART, or else that 64-byte part of
 * the unfinished message. The stamp of a position identifies the connection, and that of a part the
 * message, so that a stale note can be recognised. */
DFW_STEP bool dns_note_store(const struct packet *p, const struct dns_stream *stream,
			     __u32 direction, __u32 part)
{
	struct dfw_note_entry *entry = p ? note_begin(p, DFW_FLOW_OTHER_NEW) : NULL;

	if (!stream || !entry)
		return false;
	dns_note_key(&entry->key, direction, part);
	if (part == DNS_POSITION_PART) {
		entry->note.stamp = stream->position.connection;
		entry->note.progress = stream->position.total;
		entry->note.position = stream->position;
	} else {
		barrier_var(part);
		entry->note.stamp = dns_message_seq(stream);
		entry->note.progress = stream->size;
		entry->note.part = stream->parts[part & (DNS_PARTS - 1)];
	}
	return note_store(p);
}

/* Reads a part of the unfinished message back into the buffer. Returns false if it is lost. As a
 * global function it is verified once, and not for each part. */
DFW_STEP bool dns_part_load(const struct packet *p, struct dns_stream *stream, __u32 part)
{
	__u32 needed = (part + 1) * DFW_NOTE_BYTES;
	const struct dfw_note *note;

	if (!p || !stream)
		return false;
	note = dns_note_load(p, p->direction, part);
	if (!note)
		return false;
	if (needed > stream->stored)
		needed = stream->stored;
	barrier_var(part);
	stream->parts[part & (DNS_PARTS - 1)] = note->part;
	return note->stamp == dns_message_seq(stream) && note->progress >= needed;
}

/* Loads a direction's position. Returns false if it is lost, or if data have passed unread. */
DFW_STEP bool dns_position_load(const struct packet *p, struct dns_stream *stream,
				const struct dfw_flow *flow, __u32 direction)
{
	const struct dfw_note *note = dns_note_load(p, direction, DNS_POSITION_PART);
	__u32 sender = direction == DFW_OUT ? DFW_ORIG : DFW_REPLY;
	__u32 receiver = sender ^ 1;
	__u32 highest_ack;

	if (!stream || !flow || !note)
		return false;
	stream->position = note->position;
	barrier_var(sender);
	barrier_var(receiver);
	highest_ack = stream->position.next_seq;
	if (flow->leg_flags[sender & 1] & DFW_LEG_FIN)
		highest_ack++;
	return !seq_after(flow->legs[receiver & 1].ack, highest_ack) &&
	       !seq_after(stream->position.next_seq, flow->legs[sender & 1].end);
}

/* Keeps the stored positions of an idle connection from expiring. Garbage collection calls this for
 * each flow. */
DFW_STEP int dns_stream_prolong(const struct packet *p, const struct dfw_flow_key *flow_key,
				const struct dfw_flow *flow)
{
	if (!p || !flow_key || !flow || flow_key->remote_port != DNS_PORT ||
	    flow->state != DFW_FLOW_TCP_ESTABLISHED)
		return 0;
	for (__u32 direction = 0; direction < DFW_DIRECTIONS; direction++) {
		struct dfw_flow_key key = *flow_key;

		dns_note_key(&key, direction, DNS_POSITION_PART);
		note_prolong(vport_config(p->slot, p->bank), &key, note_find(p->slot, &key),
			     p->now_ns);
	}
	return 0;
}

/* ---- Segments -------------------------------------------------------------------------------- */

/* Handles a segment that cannot be read now. If the vport enforces rules with host names, the
 * segment is dropped, so that its sender retransmits it; with `reset`, the sender gets a RST and
 * connects again. Otherwise the segment passes, and is counted as unread. */
static __always_inline int dns_refuse_segment(struct packet *p,
					      const struct dfw_vport_config *config, bool reset)
{
	if (!p || !config)
		return 0;
	if (!(config->flags & DFW_VPORT_NAMES) || dfw_vport_monitors(config, p->now_ns))
		return dns_count_unread(p);
	p->verdict = DFW_REASON_DNS_SEGMENT;
	p->decision.resets = reset;
	return 0;
}

/* Stores both directions' first positions at the resolver's SYN,ACK, unless that is repeated. */
static __always_inline int dns_stream_open(const struct packet *p, struct dns_stream *stream)
{
	const struct dfw_note *note = dns_note_load(p, DFW_IN, DNS_POSITION_PART);

	if ((note && note->stamp == p->headers.tcp_seq))
		return 0;
	stream->position.connection = p->headers.tcp_seq;
	stream->position.next_seq = p->headers.tcp_ack;
	dns_note_store(p, stream, DFW_OUT, DNS_POSITION_PART);
	stream->position.next_seq = p->headers.tcp_seq + 1;
	dns_note_store(p, stream, DFW_IN, DNS_POSITION_PART);
	return 0;
}

/* Loads the position of the packet's direction. Returns false if the connection is unreadable. */
DFW_STEP bool dns_stream_find(struct packet *p, const struct dfw_vport_config *config,
			      struct dns_stream *stream)
{
	const struct dfw_flow *flow = p ? packet_flow(p) : NULL;

	if (!flow)
		return false;
	/* A query is of no use unless its answer can be read, too. */
	if (dns_position_load(p, stream, flow, DFW_IN) &&
	    (p->direction == DFW_IN || dns_position_load(p, stream, flow, DFW_OUT)))
		return true;
	/* If the flow also passes another host, that host's position may not be replicated yet. */
	if (hello_may_lag(p, flow))
		dns_refuse_segment(p, config, false);
	else if (p->direction == DFW_OUT)
		dns_refuse_segment(p, config, true);
	else
		dns_count_unread(p);
	return false;
}

/* Skips the segment's bytes that were read before, and loads the unfinished message. Returns false
 * if there is nothing to read. */
static __always_inline bool dns_stream_resume(struct packet *p,
					      const struct dfw_vport_config *config,
					      struct dns_stream *stream)
{
	__u32 repeated;

	if (seq_after(p->headers.tcp_seq, stream->position.next_seq)) {
		dns_refuse_segment(p, config, false);
		return false;
	}
	repeated = stream->position.next_seq - p->headers.tcp_seq;
	if (repeated >= stream->left)
		return false;
	stream->offset += repeated;
	stream->left -= repeated;
	stream->stored = dns_buffered(stream, p->direction);
	for (__u32 part = 0; part < DNS_PARTS && part * DFW_NOTE_BYTES < stream->stored; part++) {
		if (!dns_part_load(p, stream, part)) {
			stream->incomplete = true;
			break;
		}
	}
	return true;
}

/* Prepares dns_stream_next for a packet that the tracker has passed. Returns false if there is
 * nothing to read. It is inlined, since BPF calls may nest only 8 deep. */
static __always_inline bool dns_stream_begin(struct packet *p,
					     const struct dfw_vport_config *config,
					     struct dns_stream *stream)
{
	const bool is_tcp = p->key.protocol == PROTOCOL_TCP;
	const __u32 header_bytes = is_tcp ? p->headers.tcp_header_bytes : sizeof(struct udp);

	if (p->flags & PACKET_FRAGMENT_FIRST) {
		dns_count_unread(p);
		return false;
	}
	__builtin_memset(stream, 0, offsetof(struct dns_stream, message));
	stream->offset = p->headers.l4_offset + header_bytes;
	stream->left = p->headers.l4_bytes - header_bytes;
	/* The data of a SYN begin the stream (TCP Fast Open). */
	if (!is_tcp || packet_is_syn(p))
		return stream->left != 0;
	if (p->headers.tcp_flags & TCP_SYN && p->direction == DFW_IN)
		dns_stream_open(p, stream);
	if (p->headers.tcp_flags & (TCP_SYN | TCP_RST) || !stream->left)
		return false;
	return dns_stream_find(p, config, stream) && dns_stream_resume(p, config, stream);
}

static __always_inline void dns_stream_advance(struct dns_stream *stream, __u32 bytes)
{
	stream->offset += bytes;
	stream->left -= bytes;
	stream->position.next_seq += bytes;
	stream->position.got += bytes;
	stream->position.total += bytes;
}

/* Appends the packet's next bytes to the message, up to its end. */
static __always_inline void dns_stream_append(context_t *ctx, struct dns_stream *stream,
					      __u32 direction)
{
	__u32 offset, bytes, at, last;

	offset = stream->offset;
	at = dns_buffered(stream, direction);
	bytes = DNS_LENGTH_BYTES + stream->position.length - stream->position.got;
	if (bytes > stream->left)
		bytes = stream->left;
	dns_stream_advance(stream, bytes);
	stream->size = dns_buffered(stream, direction);
	if (stream->size == at)
		return;
	last = stream->size - at - 1;
	barrier_var(at); /* the verifier must see both bounds */
	barrier_var(last);
	if (context_load_bytes(ctx, offset, stream->message + (at & (DNS_MESSAGE_BYTES - 1)),
			       (last & (DNS_MESSAGE_BYTES - 1)) + 1) < 0)
		stream->incomplete = true;
}

/* Reads the packet's payload up to the end of the next message. Returns true if the buffer then
 * holds a whole message. Call it while stream->left is not 0. */
DFW_STEP bool dns_stream_next(context_t *ctx, const struct packet *p, struct dns_stream *stream)
{
	struct dfw_dns_position *position;

	if (!p || !stream)
		return false;
	position = &stream->position;
	if (p->key.protocol == PROTOCOL_UDP) {
		position->got = DNS_LENGTH_BYTES;
		position->length = stream->left;
	}
	for (int i = 0; i < DNS_LENGTH_BYTES && position->got < DNS_LENGTH_BYTES; i++) {
		__u8 byte;

		if (!stream->left || context_load_bytes(ctx, stream->offset, &byte, 1) < 0)
			return false;
		position->length = position->length << 8 | byte;
		dns_stream_advance(stream, 1);
	}
	dns_stream_append(ctx, stream, p->direction);
	if (position->got < DNS_LENGTH_BYTES + position->length)
		return false;
	position->got = position->length = stream->stored = 0;
	if (!stream->incomplete)
		return true;
	stream->incomplete = false;
	dns_count_unread(p);
	return false;
}

/* Clears the bytes after the unfinished message, which may be another VM's, before it is stored. */
static __always_inline void dns_stream_trim(struct dns_stream *stream, __u32 direction)
{
	__u32 end;

	end = dns_buffered(stream, direction);
	stream->size = stream->incomplete ? 0 : end;
	barrier_var(end);
	if (end < DNS_MESSAGE_BYTES)
		__builtin_memset(stream->message + end, 0, DFW_NOTE_BYTES);
}

/* Saves the position and any unfinished message for the next segment. If this segment had too many
 * messages to read at once, it is refused, and the rest is read from its retransmission. */
DFW_STEP int dns_stream_end(struct packet *p, const struct dfw_vport_config *config,
			    struct dns_stream *stream)
{
	if (!p || !stream || p->key.protocol != PROTOCOL_TCP || packet_is_syn(p))
		return 0;
	dns_stream_trim(stream, p->direction);
	for (int i = 0; i < DNS_PARTS && stream->stored < stream->size; i++) {
		dns_note_store(p, stream, p->direction, stream->stored / DFW_NOTE_BYTES);
		stream->stored = (stream->stored | (DFW_NOTE_BYTES - 1)) + 1;
	}
	dns_note_store(p, stream, p->direction, DNS_POSITION_PART);
	if (stream->left)
		dns_refuse_segment(p, config, false);
	return 0;
}

#endif
