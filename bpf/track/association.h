/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_ASSOCIATION_H
#define DFW_BPF_ASSOCIATION_H

#include "bpf/track/expect.h"
#include "bpf/track/note.h"
#include "bpf/stateless.h"

/* A multihomed SCTP association (RFC 9260 5.1.2, 5.4) is one flow. Its key has the two addresses
 * between which the association began or was last seen. A packet between other addresses belongs to
 * it if it has the same ports and verification tag, and if the rules allow the initiator to use
 * those addresses.
 *
 * The index from tags to flows is stored as notes, one for each direction. The key holds tag and
 * direction in place of the addresses, and the value holds the flow's addresses. Each handshake and
 * heartbeat rewrites the note, so an evicted one returns. */

static __always_inline bool association_reported(const struct packet *p)
{
	switch (p->headers.sctp.lead) {
	case SCTP_INIT:
	case SCTP_INIT_ACK:
	case SCTP_HEARTBEAT:
	case SCTP_HEARTBEAT_ACK:
	case SCTP_COOKIE_ECHO:
	case SCTP_COOKIE_ACK:
		return true;
	}
	return false;
}

static __always_inline void association_key(struct dfw_flow_key *key, __u32 tag, __u32 direction)
{
	__u64 *local = (__u64 *)key->local.bytes, *remote = (__u64 *)key->remote.bytes;

	local[0] = (__u64)direction << 32 | tag;
	local[1] = remote[0] = remote[1] = 0;
	key->vlan |= DFW_KEY_EXPECTED;
}

/* Records that packets with this tag and direction belong to the flow of p->key. */
DFW_STEP int association_note(struct packet *p, __u32 tag, __u32 direction)
{
	struct dfw_note_entry *entry = p && tag ? note_begin(p, DFW_FLOW_SCTP_ESTABLISHED) : NULL;

	if (!entry)
		return 0;
	entry->note.association.local = p->key.local;
	entry->note.association.remote = p->key.remote;
	association_key(&entry->key, tag, direction);
	return note_store(p);
}

/* The caller runs the next two functions one after the other. Nested calls would exceed the BPF
 * stack limit on Linux 6.1. */

/* Looks up the flow of the packet's verification tag and stores its key in p->scratch.association.
 * Makes the packet look as if the flow's initiator had sent it, with the packet's own addresses.
 * Returns false if there is no such flow besides the packet's own, or if the addresses are not
 * allowed. */
DFW_STEP bool association_find(struct packet *p)
{
	const struct dfw_vport_config *config;
	const struct dfw_note *note;
	const struct dfw_flow *flow;
	struct dfw_flow_key key;

	if (!p || !p->headers.sctp.tag)
		return false;
	config = vport_config(p->slot, p->bank);
	key = p->key;
	association_key(&key, p->headers.sctp.tag,
			p->flags & PACKET_ERROR ? !p->direction : p->direction);
	note = note_find(p->slot, &key);
	if (!config || !note)
		return false;
	key.local = note->association.local;
	key.remote = note->association.remote;
	key.vlan = p->key.vlan;
	flow = flow_key_equal(&key, &p->key) ? NULL : flow_find(p->slot, &key);
	if (!flow)
		return false;
	p->scratch.association = key;
	packet_view_flow(p, flow);
	if (spoof_flow_addresses(p, config) == VERDICT_PASS)
		return true;
	packet_restore_view(p);
	return false;
}

/* Do the rules allow the initiator to use the packet's addresses? */
DFW_STEP bool association_allowed(struct packet *p)
{
	const struct dfw_vport_config *config;
	const struct dfw_rule_info *info;
	int slot;

	if (!p)
		return false;
	config = vport_config(p->slot, p->bank);
	if (!config)
		return false;
	info = rule_of_packet(p, config, &slot);
	return info && info->action == DFW_ACTION_ALLOW && !(info->flags & DFW_RULE_STATELESS);
}

/* Looks for the association by verification tag, for a packet (or one quoted in an ICMP error) that
 * no flow with its own addresses accepts. Returns true if p->key is now the association's key. */
static __always_inline bool association_join(struct packet *p)
{
	bool is_allowed;

	if (!association_find(p))
		return false;
	is_allowed = association_allowed(p);
	packet_restore_view(p);
	if (!is_allowed)
		return false;
	p->key = p->scratch.association;
	barrier(); /* keeps the compiler from spilling the key to the stack */
	p->hash = flow_hash(&p->key);
	return true;
}

/* Like association_join, for a packet whose chunks are not parsed yet. */
static __always_inline bool association_search(context_t *ctx, struct packet *p)
{
	return (p->flags & PACKET_ERROR || sctp_parse(ctx, p) == VERDICT_PASS) &&
	       association_join(p);
}

#endif
