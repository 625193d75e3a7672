/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SERVER_NAME_H
#define DFW_SERVER_NAME_H

#include <dfw/flow.h>

/* The state of a flow whose rule checks the server's name (bpf/names/server_name.h). The name is
 * read from the hello: the TLS ClientHello, or the header of the HTTP request.
 *
 * The flow itself has only 16 bits for this, see dfw_flow_hello(). Longer data are stored as notes
 * (<dfw/note.h>), in parts of 64 bytes. One holds the transcript, the relevant bytes of the hello
 * so far, until the server has acknowledged them. Another holds the name, under a short hash (its
 * tag), for all flows between the same two addresses. */

#define DFW_HELLO_BYTES	  16384 /* the hello must end within so many bytes of the stream */
#define DFW_HELLO_SECONDS 30	/* the hello must end this soon after the SYN */

/* The progress of the check. Under one rule the value only grows, so two hosts' copies of a flow
 * are merged by taking the maximum. */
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

DFW_INLINE bool dfw_hello_undecided(__u16 hello)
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
#define DFW_NOTE_TRANSCRIPT 253 /* A note's type, stored as the protocol of its key. */
#define DFW_NOTE_NAME	    254
#define DFW_NOTE_DNS	    252 /* reassembly state of DNS over TCP */
#define DFW_NOTE_DNS_MASK   251 /* the original name of a refused DNS query over TCP */
#define DFW_NOTE_PART_SHIFT 12	/* position of the part's number in the key's `vlan` */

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
	__u8 bytes;	/* length of `text`; 0: there is no name */
	__u8 text[255]; /* lower case, with a dot before each label; not terminated */
};
DFW_ASSERT_SIZE(struct dfw_server_name, 4 * DFW_NOTE_BYTES);

#endif
