/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_PORT_PROBE_H
#define DFW_BPF_PORT_PROBE_H

#include <dfw/port_probe.h>

#include "bpf/guard/claim.h"
#include "bpf/track/midstream.h"

/* Asks the VM whether it is the server of an adopted connection, see <dfw/port_probe.h>. */

/* An entry of the map `probes`. It is built in the scratch space, since the stack is full. */
struct port_probe_entry {
	struct dfw_probe_key key;
	__u64 value;
};
DFW_ASSERT_FITS(sizeof(struct port_probe_entry), sizeof(struct dfw_flow_entry));

/* Returns an entry with the key for the packet's local port, or NULL. */
static __always_inline struct port_probe_entry *port_probe_entry(const struct packet *p)
{
	struct port_probe_entry *entry = scratch_space();

	if (!entry)
		return NULL;
	entry->key.address = p->key.local;
	entry->key.slot = p->slot;
	entry->key.kind = DFW_PROBE_PORT(p->key.local_port);
	return entry;
}

/* Returns the state of the probe for the packet's local port, and begins one if there is none.
 * These events share the rate limit of address learning. */
static __always_inline enum dfw_port_answer port_probe(struct packet *p)
{
	struct port_probe_entry *entry = port_probe_entry(p);
	struct dfw_vport_state *state;
	const __u64 *probe;

	if (!entry)
		return DFW_PORT_UNKNOWN;
	probe = bpf_map_lookup_elem(&probes, &entry->key);
	if (probe && p->now_ns < *probe + DFW_PORT_VALID_NS) {
		if (*probe & DFW_PORT_ANSWER_MASK)
			return *probe & DFW_PORT_ANSWER_MASK;
		return p->now_ns < *probe + DFW_PORT_ANSWER_NS ? DFW_PORT_AWAITED
							       : DFW_PORT_UNKNOWN;
	}
	entry->value = p->now_ns & ~DFW_PORT_ANSWER_MASK;
	state = vport_state(p->slot);
	if (!state ||
	    !bucket_take(&state->bucket_claims_ns, p->now_ns, CLAIMS_PER_SECOND, CLAIMS_BURST) ||
	    bpf_map_update_elem(&probes, &entry->key, &entry->value, BPF_ANY) != 0)
		return DFW_PORT_UNKNOWN;
	event_packet(p, DFW_EVENT_PORT, 0, NULL);
	return DFW_PORT_AWAITED;
}

/* Notes the VM's answer to a probe. Returns false if this SYN-ACK or RST is none. */
static __always_inline bool port_probe_hear(const struct packet *p)
{
	const struct port_probe_entry *entry;
	__u64 *probe;

	if (p->direction != DFW_OUT || p->key.remote_port != DFW_PORT_PROBE_SOURCE)
		return false;
	entry = port_probe_entry(p);
	probe = entry ? bpf_map_lookup_elem(&probes, &entry->key) : NULL;
	if (!probe)
		return false;
	if (!(*probe & DFW_PORT_ANSWER_MASK))
		*probe |= p->headers.tcp_flags & TCP_RST ? DFW_PORT_CLOSED : DFW_PORT_LISTENS;
	return true;
}

/* Returns the weight of the rule for the connection, if it began in the direction `initiator`. */
static __always_inline enum dfw_weight weigh_direction(struct packet *p,
						       const struct dfw_vport_config *config,
						       __u8 initiator)
{
	enum dfw_weight weight;

	packet_view_from(p, initiator);
	weight = weigh_view(p, config);
	packet_restore_view(p);
	return weight;
}

static __always_inline bool weight_allows(enum dfw_weight weight)
{
	return weight == DFW_WEIGHT_WIDE_ALLOWANCE || weight == DFW_WEIGHT_PORT_ALLOWANCE;
}

/* Returns what the VM says of its port, or UNKNOWN if the ports and the rules shall decide. */
static __always_inline enum dfw_port_answer ask_for_server(struct packet *p,
							   const struct dfw_vport_config *config)
{
	enum dfw_port_answer answer;
	enum dfw_weight in;

	if (config->flags & DFW_VPORT_HOST || dfw_vport_monitors(config, p->now_ns) ||
	    (p->key.local_port >= DFW_FIRST_EPHEMERAL) !=
		    (p->key.remote_port >= DFW_FIRST_EPHEMERAL))
		return DFW_PORT_UNKNOWN;
	in = weigh_direction(p, config, DFW_IN);
	if (weight_allows(in) == weight_allows(weigh_direction(p, config, DFW_OUT)))
		return DFW_PORT_UNKNOWN;
	if (weight_allows(in) && port_serves(p->key.local_port, p->key.remote_port))
		return DFW_PORT_UNKNOWN;
	answer = port_probe(p);
	/* A server may stop listening once it has its client, as for FTP's data. So that does not
	 * overrule an inbound allowance, or a denial of this very port. */
	if (answer == DFW_PORT_CLOSED && (weight_allows(in) || in == DFW_WEIGHT_PORT_DENIAL))
		return DFW_PORT_UNKNOWN;
	return answer;
}

#endif
