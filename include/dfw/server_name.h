/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_NAME_H
#define DFW_SERVER_NAME_H

#include <dfw/flow.h>

/*
 * The state of a flow under a rule with `server-name` (bpf/server_name.h).
 *
 * The flow has 16 bits, see dfw_flow_hello(). Longer data are notes: entries of `half_open` whose
 * legs hold 64 bytes each. So they are bounded for each vport, and move with its VM. A flow has a
 * note with its transcript until the server has acknowledged the hello. All flows between two
 * addresses share the note with a name. A note's parts have the same stamp in `rule`. The parts
 * of a transcript have the length of the stream that it covers in `incarnation`.
 */

#define DFW_HELLO_BYTES	  16384 /* the hello must end within so many bytes of the stream */
#define DFW_HELLO_SECONDS 30	/* and this soon after the SYN */

/* The value only grows while the rule stays, so copies of a flow merge by their maximum. */
enum dfw_hello {
	DFW_HELLO_UNREAD = 0,  /* no rule requires a server name */
	DFW_HELLO_AWAITED = 1, /* undecided, and no byte has passed */
	DFW_HELLO_PARTLY = 2,  /* undecided; part of the hello has passed and is recorded */
	DFW_HELLO_NAMELESS = 3,
	/* mask of the tag under which the server name is stored; 0: there is no name */
	DFW_HELLO_TAG = 0x3fff,
	DFW_HELLO_UNACKED = 0x4000, /* the name is known, and the VM may still repeat the hello */
	DFW_HELLO_ACKED = 0x8000,
};

/* Returns enum dfw_hello. */
DFW_INLINE __u16 dfw_flow_hello(const struct dfw_flow *flow)
{
	return flow->flags & DFW_FLOW_HELPER ? 0 : flow->legs[DFW_ORIG].saved;
}

DFW_INLINE _Bool dfw_hello_undecided(__u16 hello)
{
	return hello == DFW_HELLO_AWAITED || hello == DFW_HELLO_PARTLY;
}

/* Returns the tag under which the flow's server name is stored, or 0. */
DFW_INLINE __u16 dfw_hello_tag(__u16 hello)
{
	return hello > DFW_HELLO_TAG ? hello & DFW_HELLO_TAG : 0;
}

#define DFW_NOTE_BYTES	    64
#define DFW_NOTE_PARTS	    8
#define DFW_NOTE_TRANSCRIPT 253 /* in place of the protocol; for experiments (RFC 3692) */
#define DFW_NOTE_NAME	    254
#define DFW_NOTE_DNS	    252 /* see bpf/dns_stream.h */
#define DFW_NOTE_DNS_MASK   251 /* see bpf/dns_mask.h */
#define DFW_NOTE_PART_SHIFT 12	/* in the key's `vlan` */

/* Turns a flow's key into the key of one part of a note: of the stored server name with this tag,
 * or of the recorded hello if the tag is 0. */
DFW_INLINE void dfw_note_key(struct dfw_flow_key *key, __u32 tag, __u32 part)
{
	key->vlan |= (__u16)(DFW_KEY_EXPECTED | part % DFW_NOTE_PARTS << DFW_NOTE_PART_SHIFT);
	key->protocol = tag ? DFW_NOTE_NAME : DFW_NOTE_TRANSCRIPT;
	if (tag) {
		key->local_port = (__u16)tag;
		key->remote_port = 0;
	}
}

/* A server name, as it is stored in a note. */
struct dfw_server_name {
	__u8 bytes;	/* 0: there is none */
	__u8 text[255]; /* lower case, with a dot before each label; not terminated */
};
DFW_ASSERT_SIZE(struct dfw_server_name, 4 * DFW_NOTE_BYTES);

#endif
