/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_PORT_PROBE_H
#define DFW_BPF_PORT_PROBE_H

#include <dfw/port_probe.h>

#include "bpf/answer.h"
#include "bpf/track/midstream.h"

/* Asks the VM whether it is the server of an adopted connection, see <dfw/port_probe.h>. */

/* An entry of the map `port_probes`. It is built in the scratch space, since the stack is full. */
struct port_probe_entry {
	struct dfw_port_probe_key key;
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
	entry->key.port = p->key.local_port;
	entry->key.vlan = p->key.vlan;
	return entry;
}

/* Takes a token for a new probe. The vport's bucket is the value of the key without a port. */
static __always_inline bool port_probe_take_token(const struct packet *p,
						  struct port_probe_entry *entry)
{
	const __u64 *bucket;

	__builtin_memset(entry, 0, sizeof(*entry));
	entry->key.slot = p->slot;
	bucket = bpf_map_lookup_elem(&port_probes, &entry->key);
	if (bucket)
		entry->value = *bucket;
	return bucket_take(&entry->value, p->now_ns, DFW_PORT_PROBES_PER_SECOND,
			   DFW_PORT_PROBES_BURST) &&
	       bpf_map_update_elem(&port_probes, &entry->key, &entry->value, BPF_ANY) == 0;
}

/* Returns the state of the probe for the packet's local port, and begins one if there is none. */
DFW_STEP enum dfw_port_answer port_probe(struct packet *p)
{
	struct port_probe_entry *entry;
	const __u64 *probe;

	entry = p ? port_probe_entry(p) : NULL;
	if (!entry)
		return DFW_PORT_AWAITED;
	probe = bpf_map_lookup_elem(&port_probes, &entry->key);
	if (probe && p->now_ns < *probe + DFW_PORT_VALID_NS) {
		if (*probe & DFW_PORT_ANSWER_MASK || p->now_ns >= *probe + DFW_PORT_ANSWER_NS) {
			p->decision.port_probe = PORT_PROBE_OVER;
			if (*probe & DFW_PORT_ANSWER_MASK)
				return *probe & DFW_PORT_ANSWER_MASK;
			return DFW_PORT_UNKNOWN;
		}
		p->decision.port_probe = PORT_PROBE_DUE;
		return DFW_PORT_AWAITED;
	}
	if (!answerable(p) || !port_probe_take_token(p, entry))
		return DFW_PORT_AWAITED;
	entry = port_probe_entry(p);
	if (!entry)
		return DFW_PORT_AWAITED;
	entry->value = p->now_ns & ~DFW_PORT_ANSWER_MASK;
	if (bpf_map_update_elem(&port_probes, &entry->key, &entry->value, BPF_ANY) == 0)
		p->decision.port_probe = PORT_PROBE_DUE;
	return DFW_PORT_AWAITED;
}

/* Notes the VM's answer to a probe. Returns false if this SYN-ACK or RST is none. */
static __always_inline bool port_probe_hear(struct packet *p)
{
	const struct port_probe_entry *entry;
	const bool listens = !(p->headers.tcp_flags & TCP_RST);
	__u64 *probe;

	if (p->direction != DFW_OUT || p->key.remote_port != DFW_PORT_PROBE_SOURCE)
		return false;
	entry = port_probe_entry(p);
	probe = entry ? bpf_map_lookup_elem(&port_probes, &entry->key) : NULL;
	if (!probe)
		return false;
	if (!(*probe & DFW_PORT_ANSWER_MASK))
		*probe |= listens ? DFW_PORT_LISTENS : DFW_PORT_CLOSED;
	p->decision.resets = listens;
	return true;
}

/* A probe costs a segment, and monitor mode must lose none. */
static __always_inline bool vm_may_be_asked(const struct packet *p,
					    const struct dfw_vport_config *config)
{
	return !(config->flags & DFW_VPORT_HOST) && !dfw_vport_monitors(config, p->now_ns);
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
DFW_STEP enum dfw_port_answer ask_for_server(struct packet *p,
					     const struct dfw_vport_config *config)
{
	enum dfw_port_answer answer;
	enum dfw_weight in, out;

	if (!p || !config)
		return DFW_PORT_AWAITED;
	if (!vm_may_be_asked(p, config))
		return DFW_PORT_UNKNOWN;
	in = weigh_direction(p, config, DFW_IN);
	out = weigh_direction(p, config, DFW_OUT);
	if (weight_allows(in) == weight_allows(out))
		return DFW_PORT_UNKNOWN;
	if (weight_allows(in) && port_serves(p->key.local_port, p->key.remote_port))
		return DFW_PORT_UNKNOWN;
	/* The VM counts as the server here, whatever it says. */
	if (p->key.local_port < DFW_FIRST_EPHEMERAL && p->key.remote_port >= DFW_FIRST_EPHEMERAL &&
	    out != DFW_WEIGHT_PORT_ALLOWANCE)
		return DFW_PORT_UNKNOWN;
	answer = port_probe(p);
	/* A server may stop listening once it has its client, as for FTP's data. So that does not
	 * overrule an inbound allowance, or a denial of this very port. */
	if (answer == DFW_PORT_CLOSED && (weight_allows(in) || in == DFW_WEIGHT_PORT_DENIAL))
		return DFW_PORT_UNKNOWN;
	return answer;
}

/* Was the flow adopted without a probe: in monitor mode, or under rules for both directions? */
static __always_inline bool flow_is_unproven(const struct dfw_flow *flow,
					     const struct dfw_vport_config *config)
{
	return flow->start != DFW_START_SEEN && !(flow->flags & DFW_FLOW_PROBED) &&
	       config->profile.flags & DFW_PROFILE_STRICT_TCP;
}

/* Asks the VM if the rules allow such a flow only with the VM as its client. The packet has the
 * view of the flow, which is reversed if the VM listens. Returns false while it has to wait. */
DFW_STEP bool prove_client(struct packet *p, const struct dfw_vport_config *config)
{
	enum dfw_port_answer answer = DFW_PORT_UNKNOWN;

	if (!p || !config)
		return false;
	if (p->direction != DFW_OUT || !vm_may_be_asked(p, config) ||
	    !weight_allows(weigh_view(p, config)))
		return true;
	p->scratch.guessed_fields = p->headers.fields;
	view_reverse(p, DFW_FIELDS_UNKNOWN);
	if (!weight_allows(weigh_view(p, config)))
		answer = port_probe(p);
	if (answer != DFW_PORT_LISTENS)
		view_reverse(p, p->scratch.guessed_fields);
	return answer != DFW_PORT_AWAITED;
}

#endif
