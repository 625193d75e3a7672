/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_MIDSTREAM_H
#define DFW_BPF_MIDSTREAM_H

#include <dfw/midstream.h>

#include "bpf/names/names.h"

/* Chooses the direction in which the rules see an adopted connection, see <dfw/midstream.h>. These
 * functions work on a view of the packet, as packet_view_from() makes it. */

/* As a global function, the search is verified only once. */
DFW_STEP bool port_serves(__u32 port, __u32 other)
{
	return dfw_port_serves(port, other);
}

/* Makes the packet look like a first packet of the other end, with these header fields. */
static __always_inline void view_reverse(struct packet *p, __u16 fields)
{
	const __u16 source_port = p->headers.source_port;

	p->direction = !p->direction;
	p->headers.source_port = p->headers.destination_port;
	p->headers.destination_port = source_port;
	p->headers.fields = fields;
}

/* Returns the weight of the rule that decides the packet. */
static __always_inline enum dfw_weight weigh_view(struct packet *p,
						  const struct dfw_vport_config *config)
{
	const struct dfw_rule_info *info = NULL;
	const int slot = classify_named(p, config, local_is_own(p, config));

	if (slot >= 0)
		info = rule_info(config->ruleset[p->direction & 1], slot);
	return info ? dfw_rule_weight(info) : DFW_WEIGHT_PORT_DENIAL;
}

/* Reverses a guessed view if the rules call for that. `reverse_fields` are the other end's header
 * fields. */
static __always_inline void review_guess(struct packet *p, const struct dfw_vport_config *config,
					 __u16 reverse_fields)
{
	enum dfw_weight reverse;

	p->scratch.guessed_fields = p->headers.fields;
	p->scratch.guessed_weight = weigh_view(p, config);
	view_reverse(p, reverse_fields);
	reverse = weigh_view(p, config);
	if (!dfw_guess_is_reversed(p->key.local_port, p->key.remote_port, p->scratch.guessed_weight,
				   reverse))
		view_reverse(p, p->scratch.guessed_fields);
}

/* Turns the sender's view into the client's. Returns how the client is known. */
DFW_STEP enum dfw_flow_start view_from_client(struct packet *p,
					      const struct dfw_vport_config *config)
{
	__u16 reverse_fields = DFW_FIELDS_UNKNOWN;
	bool sender_serves;

	if (!p || !config)
		return DFW_START_MISSED;
	sender_serves = port_serves(p->headers.source_port, p->headers.destination_port);
	if (sender_serves != port_serves(p->headers.destination_port, p->headers.source_port)) {
		if (sender_serves)
			view_reverse(p, DFW_FIELDS_UNKNOWN);
		return DFW_START_MISSED;
	}
	if (dfw_port_seems_to_serve(p->headers.source_port, p->headers.destination_port)) {
		reverse_fields = p->headers.fields;
		view_reverse(p, DFW_FIELDS_UNKNOWN);
	}
	review_guess(p, config, reverse_fields);
	return DFW_START_GUESSED;
}

/* Reviews the view of an existing flow, if its direction is a guess. The flow keeps its initiator,
 * so that its copies on other hosts still merge with it. */
static __always_inline void review_flow(struct packet *p, const struct dfw_vport_config *config,
					const struct dfw_flow *flow)
{
	if (unlikely(flow->start == DFW_START_GUESSED) && !flow_helper(flow))
		review_guess(p, config, DFW_FIELDS_UNKNOWN);
}

#endif
