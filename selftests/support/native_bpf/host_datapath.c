// SPDX-License-Identifier: GPL-2.0
/* The datapath's programs in user space. They are slow to compile, so all tests share this file. */
#include "bpf/dfw_tc.bpf.c"

#include "selftests/support/native_bpf/host_datapath.h"

void host_begin(void)
{
	HOST_MAP(layout);
	HOST_MAP(active);
	HOST_MAP(port_slots);
	HOST_MAP(near_slots);
	HOST_MAP(host_devices);
	HOST_OUTER(configs);
	HOST_OUTER(hits);
	HOST_OUTER(flows);
	HOST_OUTER(notes);
	HOST_OUTER(queues);
	HOST_OUTER(fragments);
	HOST_OUTER(counters);
	HOST_OUTER(states);
	host_object.rulesets = host_descriptor(HOST_MAP(rulesets));
	HOST_LOADED(rule_infos);
	HOST_LOADED(row_refs);
	HOST_LOADED(row_chunks);
	HOST_LOADED(addr_exact);
	HOST_LOADED(addr_prefix4);
	HOST_LOADED(addr_prefix);
	HOST_LOADED(addr_spaces);
	HOST_LOADED(addr_list);
	HOST_LOADED(l4_classes);
	HOST_LOADED(class_parts);
	HOST_MAP(staged_rulesets);
	HOST_MAP(disagreements);
	HOST_OUTER(limits);
	HOST_MAP(probes);
	HOST_MAP(port_probes);
	HOST_MAP(would_drops);
	HOST_MAP(secrets);
	HOST_MAP(proven);
	HOST_RING(events);
	HOST_MAP(event_losses);
	HOST_MAP(captures);
	HOST_OUTER(capture_rings);
	HOST_MAP(listeners);
	host_map_update(&listeners, &(uint32_t){0}, &(uint32_t){1}, BPF_ANY);
	HOST_RING(changes);
	HOST_MAP(change_losses);
	HOST_MAP(tombstones);
	HOST_MAP(tombstone_names);
	HOST_MAP(exchange);
	HOST_MAP(exchange_copies);
	HOST_MAP(path_state);
	HOST_MAP(paths);
	HOST_MAP(bypass_lease);
	HOST_MAP(bypass_ports);
	HOST_MAP(bypass_counts);
	HOST_MAP(path_outcomes);
	HOST_MAP(steered_rules);
	HOST_MAP(steered_devices);
	HOST_MAP(inspection_windows);
	HOST_MAP(inspected_segments);
	HOST_MAP(inspected_sessions);
	HOST_MAP(mirror_tunnels);
	HOST_MAP(scratches);
	HOST_MAP(packets);
	HOST_MAP(queries);
	HOST_MAP(overrides);
	HOST_MAP(next_deadline);
	HOST_MAP(rule_deadlines);
	HOST_MAP(member_deadlines);
	HOST_MAP(decisions);
	HOST_MAP(hellos);
	HOST_MAP(dns_messages);
	HOST_MAP(host_names);
}

int host_run(uint32_t slot, enum dfw_direction direction, context_t *skb)
{
	int action;

	skb->ifindex = HOST_IFINDEX + slot;
	host_current = skb;
	action = direction == DFW_OUT ? dfw_out(skb) : dfw_in(skb);
	if (host_ring_held)
		abort();
	return action;
}

int host_run_fully(uint32_t slot, enum dfw_direction direction, context_t *skb)
{
	struct packet *p = packet_enter(PACKET_INDEX_TRAFFIC, direction, slot);

	skb->ifindex = HOST_IFINDEX + slot;
	host_current = skb;
	return filter(skb, p, vport_config(slot, p->bank), WHOLE_SLOW_PATH);
}

int host_sweep(uint32_t slot, enum dfw_sweep_op op, const struct dfw_flow_key *key)
{
	struct dfw_sweep_request request = {.slot = slot, .op = op};
	context_t skb = {.bytes = (__u8 *)&request, .len = sizeof(request)};

	if (key)
		request.key = *key;
	host_current = &skb;
	return dfw_sweep(&skb);
}

int host_exchange(uint32_t slot, uint32_t nr)
{
	struct dfw_exchange_request request = {.slot = slot, .nr = nr};
	context_t skb = {.bytes = (__u8 *)&request, .len = sizeof(request)};

	host_current = &skb;
	return (int)((uint32_t)dfw_exchange(&skb) & ~DFW_EXCHANGE_BACKLOG);
}

void host_exhaust_common_tombstones(bool exhausted)
{
	common_tombstones_ns = exhausted ? UINT64_MAX : 0;
}

const struct packet *host_last_packet(void)
{
	return host_map_lookup(&packets, &(uint32_t){PACKET_INDEX_TRAFFIC});
}

void host_forget_lost_segments(void)
{
	memset(lost_segments, 0, sizeof(lost_segments));
}
