/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_NOTE_H
#define DFW_NOTE_H

#include <dfw/flow.h>
#include <dfw/name.h>
#include <dfw/server_name.h>

/* A note is what the datapath has read from a VM's packets and needs again later, such as the
 * address of a DNS name. Each vport has a map `notes`, so they are bounded and move with the VM.
 * The key is a struct dfw_flow_key with DFW_KEY_EXPECTED, whose protocol gives the note's type:
 *
 *	DFW_NAME_PROTOCOL	`resolved`, `text` or `route`, see <dfw/name.h>
 *	DFW_NOTE_NAME		`part` of a server name
 *	DFW_NOTE_TRANSCRIPT	`part` of a hello
 *	DFW_NOTE_DNS		`position` in a DNS connection, or `part` of an unfinished message
 *	DFW_NOTE_DNS_MASK	`part` of a name whose query was refused
 *	132 (SCTP)		`association`, see bpf/track/association.h */

/* An address or a referral from a DNS answer. Names are given by their hashes. */
struct dfw_resolved {
	struct dfw_addr asked;	     /* the name that the VM asked for */
	struct dfw_addr patterns[2]; /* the two longest names of the policy that cover it */
	/* The policy and the address tables with which `patterns` was found. `tables` is
	 * DFW_NO_TABLES if there may be more patterns. */
	__u32 generation;
	__u16 revision;
	__u16 tables;
};

#define DFW_NO_TABLES 0xffff

/* A part of a name's text, which is in lower case, with a dot before each label. */
struct dfw_name_text {
	__u8 part[DFW_NAME_PART];
	__u64 bytes; /* the length of the whole text */
};

/* How the VM reaches the resolver that last answered for a name, so that dfwd can repeat the query.
 * All names that are not wanted share one route, whose key has a zero address. */
struct dfw_resolver_route {
	struct dfw_addr local;
	struct dfw_addr resolver;
	__u64 local_mac; /* the VM's MAC, in the first six bytes */
	__u64 next_hop_mac;
	__u64 vlan; /* 0: untagged */
};

/* The reader's position in one direction of a DNS connection. */
struct dfw_dns_position {
	__u32 connection; /* identifies the connection: the resolver's initial sequence number */
	__u32 next_seq;	  /* sequence number of the first unread byte */
	__u32 got;	  /* bytes read of the current message, including its length prefix */
	__u32 length;	  /* the value of that prefix, as far as it has been read */
	__u32 total;	  /* all bytes read, so that hosts can tell the later of two positions */
};

/* The addresses in the key of an SCTP association's flow. */
struct dfw_association {
	struct dfw_addr local;
	struct dfw_addr remote;
};

/* A piece of longer data, which several notes hold. */
struct dfw_note_part {
	__u64 words[DFW_NOTE_BYTES / 8];
} __attribute__((may_alias));

/* The value of a vport's map `notes`. */
struct dfw_note {
	__u32 lock;	      /* as in struct dfw_flow */
	__u32 queue_position; /* as in struct dfw_flow */
	__u64 last_seen_ns;   /* its timeout begins then, which may be in the future */
	__s64 created_cs;
	__u32 stamp;		     /* the same in all parts of the same data */
	__u32 progress;		     /* how far the data had been read when it was saved */
	enum dfw_flow_state timeout; /* it has the timeout of flows in this state */
	enum dfw_kind kind;
	__u8 zero[6];
	union {
		struct dfw_resolved resolved;
		struct dfw_name_text text;
		struct dfw_resolver_route route;
		struct dfw_dns_position position;
		struct dfw_association association;
		struct dfw_note_part part;
	};
};
DFW_ASSERT_SIZE(struct dfw_note, 104);

struct dfw_note_entry {
	struct dfw_flow_key key;
	struct dfw_note note;
};

/* Returns the kind of a note with this key. `is_wanted`: it is about a name that a policy uses. */
DFW_INLINE enum dfw_kind dfw_note_kind(const struct dfw_flow_key *key, bool is_wanted)
{
	switch (key->protocol) {
	case DFW_NAME_PROTOCOL:
		return is_wanted ? DFW_KIND_WANTED_NAME : DFW_KIND_NAME;
	case DFW_NOTE_TRANSCRIPT:
	case DFW_NOTE_DNS:
		return DFW_KIND_STREAM;
	case DFW_NOTE_NAME:
	case DFW_NOTE_DNS_MASK:
		return DFW_KIND_ASKED_NAME;
	}
	return DFW_KIND_ASSOCIATION;
}

/* ---- Between hosts --------------------------------------------------------------------------- */

/* Replication carries a note in the record of a half-open flow, with its data in place of the legs.
 * Only the functions below know how. */

typedef __u64 __attribute__((may_alias)) dfw_word;

/* Where the eight words of a note's data go among those of the legs. A digit for each word, from
 * the lowest on; 8: nowhere. */
#define DFW_WORDS_RESOLVED    0x88763251
#define DFW_WORDS_TEXT	      0x88765321
#define DFW_WORDS_ROUTE	      0x87654321
#define DFW_WORDS_ASSOCIATION 0x88887632
#define DFW_WORDS_PART	      0x76543210

DFW_INLINE __u32 dfw_note_words(const struct dfw_flow_key *key)
{
	if (key->protocol == 132)
		return DFW_WORDS_ASSOCIATION;
	if (key->protocol != DFW_NAME_PROTOCOL)
		return DFW_WORDS_PART;
	if (dfw_key_is_resolved(key))
		return DFW_WORDS_RESOLVED;
	return key->remote_port == DFW_NAME_ROUTE ? DFW_WORDS_ROUTE : DFW_WORDS_TEXT;
}

/* Writes the flow that carries the note. */
DFW_INLINE void dfw_note_to_flow(const struct dfw_flow_key *key, const struct dfw_note *note,
				 struct dfw_flow *flow)
{
	const bool is_outbound =
		note->kind == DFW_KIND_WANTED_NAME || note->kind == DFW_KIND_STREAM;
	const __u32 words = dfw_note_words(key);

	__builtin_memset(flow, 0, sizeof(*flow));
	flow->last_seen_ns = note->last_seen_ns;
	flow->created_cs = note->created_cs;
	flow->rule = note->stamp;
	flow->incarnation = note->progress;
	flow->state = note->timeout;
	flow->kind = note->kind;
	flow->initiator = is_outbound ? DFW_OUT : DFW_IN;
	for (__u32 i = 0; i < 8; i++)
		if (!(words >> 4 * i & 8))
			((dfw_word *)flow->legs)[words >> 4 * i & 7] = note->part.words[i];
	if (words == DFW_WORDS_TEXT)
		flow->legs[DFW_REPLY].saved = (__u16)note->text.bytes;
}

/* Writes the note that the flow carries. Its patterns count as those of another policy. */
DFW_INLINE void dfw_note_from_flow(const struct dfw_flow_key *key, const struct dfw_flow *flow,
				   struct dfw_note *note)
{
	const __u32 words = dfw_note_words(key);

	__builtin_memset(note, 0, sizeof(*note));
	note->last_seen_ns = flow->last_seen_ns;
	note->created_cs = flow->created_cs;
	note->stamp = flow->rule;
	note->progress = flow->incarnation;
	note->timeout = flow->state;
	note->kind = dfw_note_kind(key, flow->initiator == DFW_OUT);
	for (__u32 i = 0; i < 8; i++)
		if (!(words >> 4 * i & 8))
			note->part.words[i] = ((const dfw_word *)flow->legs)[words >> 4 * i & 7];
	if (words == DFW_WORDS_TEXT)
		note->text.bytes = flow->legs[DFW_REPLY].saved;
	if (words == DFW_WORDS_RESOLVED)
		note->resolved.tables = DFW_NO_TABLES;
}

#endif
