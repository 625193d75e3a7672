/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_EXPECT_H
#define DFW_BPF_EXPECT_H

#include "bpf/track/track.h"

/*
 * Expected flows. Some protocols continue in a second flow between the same two hosts: a TFTP
 * server answers from a new port (RFC 1350 4). If the rule that allowed the request names the
 * protocol (`service tftp`: enum dfw_helper), the request leaves an expectation in `flows`. Its
 * key is that of the expected flow, with 0 for the unknown port and DFW_KEY_EXPECTED in the VLAN.
 *
 * Invariants:
 *   - An expectation admits one flow, between the request's two addresses and to the port that
 *     asked. It is evicted and expires like a half-open flow.
 *   - It has the initiator of the expected flow. For TFTP that is the client, so the first packet
 *     is an answer. For FTP it is the end that connects.
 *   - The expected flow is allowed as long as the request is: revalidation uses the request's port
 *     and match fields in place of the flow's own. The flow carries those and its helper, also to
 *     other hosts.
 */

/* Turns a flow's key into an expectation's. `responder` is the end that will send first. */
static __always_inline void expectation_key(struct dfw_flow_key *key, __u32 responder)
{
	if (responder == DFW_OUT)
		key->local_port = 0;
	else
		key->remote_port = 0;
	key->vlan |= DFW_KEY_EXPECTED;
}

/* Initialises an expectation, or the flow that it admits. */
static __always_inline void expect_fill(const struct packet *p, struct dfw_flow *flow,
					__u32 initiator, __u32 rule, __u32 helper, __u32 asked_port)
{
	__builtin_memset(flow, 0, sizeof(*flow));
	flow->state = DFW_FLOW_UDP_NEW;
	flow->last_seen_ns = p->now_ns;
	flow->created_cs = p->now_ns / DFW_NS_PER_CS;
	flow->rule = rule;
	flow->rule_slot = NO_RULE_SLOT;
	flow->initiator = initiator;
	flow->flags = helper << DFW_FLOW_HELPER_SHIFT;
	flow->legs[DFW_ORIG].saved = asked_port;
	flow->legs[DFW_REPLY].saved = p->headers.fields;
}

/* Stores the expectation that is in the scratch space. If flows are shared with other hosts, it
 * needs a higher incarnation number than an earlier, used one with the same key, or they would
 * ignore it. */
static __always_inline void expectation_put(const struct packet *p, struct dfw_flow_entry *entry)
{
	const struct dfw_vport_config *config = vport_config(p->slot, p->bank);

	if (!config)
		return;
	entry->flow.lock = key_fingerprint(&entry->key);
	entry->flow.kind = DFW_KIND_EXPECTED;
	entry->flow.generation = p->generation; /* it is this host's, see flow_awaits_rules */
	if (p->flags & PACKET_SHARED)
		entry->flow.incarnation = tombstone_next_incarnation(config, &entry->key);
	if (flow_store(p, config, flow_find(p->slot, &entry->key), true) == VERDICT_PASS)
		change_tell_auxiliary(config, &entry->key);
}

/* Ends a locked expectation that a flow has used. If flows are shared with other hosts, it leaves a
 * tombstone, so that none of them admits a second flow or brings the expectation back. */
static __always_inline void expectation_end(const struct packet *p,
					    const struct dfw_vport_config *config,
					    const struct dfw_flow_key *key, struct dfw_flow *flow)
{
	__u32 kind = DFW_CHANGE_STATE;

	if (p->flags & PACKET_SHARED) {
		tombstone_set(config, key, flow->incarnation, p->now_ns, TOMBSTONE_PACKET);
		kind = DFW_CHANGE_KILLED;
	}
	if (p->flags & PACKET_WATCHED)
		change_tell(key, p->slot, kind, flow->incarnation);
	flow_delete(config, key, flow);
}

/* Expects the answer to a TFTP request from any port of the server. If the insert fails, the client
 * will repeat its request. */
static __always_inline int expect_answer(struct packet *p)
{
	struct dfw_flow_entry *scratch = scratch_space();

	if (!scratch)
		return 0;
	scratch->key = p->key;
	expect_fill(p, &scratch->flow, p->direction, p->decision.rule, p->decision.helper,
		    p->decision.asked_port);
	expectation_key(&scratch->key, !p->direction);
	expectation_put(p, scratch);
	return 0;
}

/* Returns the expectation for `key` in the packet's direction, or NULL. `key` becomes the
 * expectation's key. */
static __always_inline struct dfw_flow *expectation_find(const struct packet *p,
							 const struct dfw_vport_config *config,
							 struct dfw_flow_key *key)
{
	struct dfw_flow *flow;

	*key = p->key;
	expectation_key(key, p->direction);
	flow = flow_find(p->slot, key);
	return flow && !flow_expired(config, flow, p->now_ns) ? flow : NULL;
}

/* Does an expectation match this packet, which has no flow? */
DFW_STEP bool expected(const struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_flow_key key;

	return p && config && expectation_find(p, config, &key);
}

/* Like `expected`, and begins the flow on a match. The rules have yet to decide the flow. `old` is
 * as for flow_store. */
DFW_STEP bool expected_begin(context_t *ctx, struct packet *p,
			     const struct dfw_vport_config *config, struct dfw_flow *old)
{
	struct dfw_flow_entry *scratch = scratch_space();
	struct dfw_flow *expectation, *flow;

	if (!p || !config || !scratch)
		return false;
	expectation = expectation_find(p, config, &scratch->key);
	if (!expectation ||
	    lock_take(&expectation->lock, key_fingerprint(&scratch->key)) != LOCK_TAKEN)
		return false;
	packet_read_fields(ctx, p);
	if (p->direction == expectation->initiator)
		p->headers.fields =
			dfw_fields_pair(dfw_flow_fields(expectation), p->headers.fields);
	else
		p->headers.fields = dfw_flow_fields(expectation);
	flow = &scratch->flow;
	expect_fill(p, flow, expectation->initiator, expectation->rule, flow_helper(expectation),
		    dfw_asked_port(expectation));
	flow->generation = expectation->generation;
	flow->leg_flags[DFW_ORIG] = expectation->leg_flags[DFW_ORIG];
	if (p->key.protocol == PROTOCOL_TCP) {
		struct tcp_segment segment = {};

		track_segment(p, &segment);
		tcp_begin(flow, &segment, true);
	}
	expectation_end(p, config, &scratch->key, expectation);
	flow_take_key(scratch, p);
	flow->kind = half_open_kind(&p->key, flow);
	flow->inspection_serial = flow_next_serial(p, old);
	if (flow_store(p, config, old, false) != VERDICT_PASS)
		return false;
	event_flow(p, DFW_EVENT_FLOW_NEW, DFW_REASON_PASSED, flow);
	return true;
}

#endif
