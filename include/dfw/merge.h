/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MERGE_H
#define DFW_MERGE_H

#include <dfw/flow.h>
#include <dfw/server_name.h>
#include <dfw/types.h>

/* Merges two copies of a flow, keeping the most advanced state of each end (leg). The copies come
 * from members of a share group: firewall ports that see the same connections, such as those of two
 * routers. The kernel uses this code on live flows, and dfwsyncd on its copies.
 *
 * The merge is commutative, associative and idempotent, as long as sequence numbers are less than
 * 2^31 apart, as those of one connection are. So members need not agree on an order: once each has
 * heard all the others, they have the same state. The host-local fields, verdict and times, are not
 * touched. */

#define DFW_MERGE_TCP 6

/* Derives the state from the legs' flags. Returns DEAD until both SYNs were seen. */
DFW_INLINE __u8 merge_tcp_state(__u8 orig, __u8 reply)
{
	__u8 both = orig & reply, any = orig | reply;

	if (!(both & DFW_LEG_SYN))
		return DFW_FLOW_DEAD;
	if (!(both & DFW_LEG_SYN_ACKED))
		return DFW_FLOW_TCP_SYN_RECEIVED;
	if (both & DFW_LEG_FIN_ACKED)
		return DFW_FLOW_TCP_TIME_WAIT;
	if (both & DFW_LEG_FIN)
		return DFW_FLOW_TCP_CLOSING;
	return any & DFW_LEG_FIN ? DFW_FLOW_TCP_FIN_WAIT : DFW_FLOW_TCP_ESTABLISHED;
}

DFW_INLINE __u32 merge_sequence(__u32 a, __u32 b)
{
	__u32 ahead = a - b;

	if (ahead == 1U << 31)
		return a > b ? a : b;
	return ahead < 1U << 31 ? a : b;
}

/* A copy's sequence number is valid only if the copy has seen that end's SYN. */
DFW_INLINE __u32 merge_number(__u32 a, __u8 a_flags, __u32 b, __u8 b_flags)
{
	if ((a_flags ^ b_flags) & DFW_LEG_SYN)
		return a_flags & DFW_LEG_SYN ? a : b;
	if (a_flags & DFW_LEG_SYN)
		return merge_sequence(a, b);
	return a > b ? a : b;
}

/* Merges the TCP window of one end. `flags` are this leg's flags, and `other` those of the opposite
 * leg, whose sequence numbers `ack` refers to. */
DFW_INLINE void merge_tcp_leg(struct dfw_leg *leg, __u8 flags, __u8 other,
			      const struct dfw_leg *with, __u8 with_flags, __u8 with_other)
{
	leg->end = merge_number(leg->end, flags, with->end, with_flags);
	leg->max_end = merge_number(leg->max_end, flags, with->max_end, with_flags);
	leg->ack = merge_number(leg->ack, other, with->ack, with_other);
	if (with->max_window > leg->max_window)
		leg->max_window = with->max_window;
}

DFW_INLINE __u8 merge_leg_flags(__u8 a, __u8 b)
{
	/* The window needs resynchronisation only if it does in both copies. */
	return ((a | b) & (__u8)~DFW_LEG_RESYNC) | (a & b & DFW_LEG_RESYNC);
}

DFW_INLINE void merge_tcp(struct dfw_flow *flow, const struct dfw_flow *with)
{
	__u8 orig = flow->leg_flags[DFW_ORIG], reply = flow->leg_flags[DFW_REPLY];
	__u8 with_orig = with->leg_flags[DFW_ORIG], with_reply = with->leg_flags[DFW_REPLY];
	__u8 state;

	merge_tcp_leg(&flow->legs[DFW_ORIG], orig, reply, &with->legs[DFW_ORIG], with_orig,
		      with_reply);
	merge_tcp_leg(&flow->legs[DFW_REPLY], reply, orig, &with->legs[DFW_REPLY], with_reply,
		      with_orig);
	orig = merge_leg_flags(orig, with_orig);
	reply = merge_leg_flags(reply, with_reply);
	flow->leg_flags[DFW_ORIG] = orig;
	flow->leg_flags[DFW_REPLY] = reply;

	if (with->orig_scale > flow->orig_scale)
		flow->orig_scale = with->orig_scale;
	if (with->reply_scale > flow->reply_scale)
		flow->reply_scale = with->reply_scale;
	/* Window scaling is off unless both SYNs had the option (RFC 7323 2.2). */
	if (orig & reply & DFW_LEG_SYN && !(orig & reply & DFW_LEG_SCALE)) {
		flow->orig_scale = 0;
		flow->reply_scale = 0;
	}
	state = merge_tcp_state(orig, reply);
	if (state > flow->state)
		flow->state = state;
}

/* Takes SCTP's tags from the copy with the more advanced state. */
DFW_INLINE void merge_tags(struct dfw_sctp_tags *leg, const struct dfw_sctp_tags *with, int more)
{
	if (more > 0 || (more == 0 && with->tag > leg->tag))
		leg->tag = with->tag;
	if (more > 0 || (more == 0 && with->init_tag > leg->init_tag))
		leg->init_tag = with->init_tag;
}

DFW_INLINE void merge_counts(struct dfw_leg *leg, const struct dfw_leg *with)
{
	if (with->packets > leg->packets)
		leg->packets = with->packets;
	if (with->bytes > leg->bytes)
		leg->bytes = with->bytes;
}

/* Merges `with` into `flow`. Neither may be DEAD. */
DFW_INLINE void dfw_flow_merge(struct dfw_flow *flow, const struct dfw_flow *with, __u8 protocol)
{
	int more = (int)with->state - (int)flow->state;

	if (with->start > flow->start)
		flow->start = with->start;
	/* Both ends began at once, and the members saw different initiators. */
	if (with->initiator != flow->initiator) {
		if (with->initiator < flow->initiator)
			return;
		flow->state = with->state;
		flow->initiator = with->initiator;
		flow->orig_scale = with->orig_scale;
		flow->reply_scale = with->reply_scale;
		flow->leg_flags[DFW_ORIG] = with->leg_flags[DFW_ORIG];
		flow->leg_flags[DFW_REPLY] = with->leg_flags[DFW_REPLY];
		flow->legs[DFW_ORIG] = with->legs[DFW_ORIG];
		flow->legs[DFW_REPLY] = with->legs[DFW_REPLY];
		return;
	}
	if (more > 0)
		flow->state = with->state;
	/* Each copy may have recorded the IP header fields of a different first packet. Taking the
	 * maximum makes all copies agree, and prefers known fields to unknown ones (0). */
	if (dfw_flow_fields(with) > dfw_flow_fields(flow))
		flow->legs[DFW_REPLY].saved = dfw_flow_fields(with);
	merge_counts(&flow->legs[DFW_ORIG], &with->legs[DFW_ORIG]);
	merge_counts(&flow->legs[DFW_REPLY], &with->legs[DFW_REPLY]);
	if (protocol == DFW_MERGE_TCP) {
		if (dfw_flow_hello(flow) && dfw_flow_hello(with) > dfw_flow_hello(flow))
			flow->legs[DFW_ORIG].saved = dfw_flow_hello(with);
		merge_tcp(flow, with);
		return;
	}
	for (int leg = 0; leg < DFW_LEGS; leg++)
		merge_tags(dfw_leg_tags(&flow->legs[leg]), dfw_leg_tags(&with->legs[leg]), more);
}

#endif
