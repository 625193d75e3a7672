// SPDX-License-Identifier: GPL-2.0
/*
 * Finds the live flows that a staged policy would end. dfwd runs this for each vport to make a
 * report. A packet may interrupt the program, and both classify. So it is a separate object with
 * its own `packets`, `questions` and `decisions`. It shares all other maps and changes no flow.
 */
#include "context.h"
#include "maps.h"

#include "candidate.h"
#include "track.h"

/* Would a new policy revalidate the flow? If so, makes `p` look like the flow's first packet, see
 * revalidate_begin. */
DFW_STAGE int living_begin(struct packet *p, const struct dfw_vport_config *config,
			   const struct dfw_flow_entry *entry)
{
	const struct dfw_flow *flow;

	if (!p || !config || !entry)
		return false;
	flow = &entry->flow;
	if (flow->state == DFW_FLOW_DEAD || flow->flags & DFW_FLOW_OVER ||
	    flow_expired(config, flow, p->now_ns) || flow->on_change == DFW_ON_CHANGE_KEEP)
		return false;
	p->key = entry->key;
	packet_view_from(p, flow_asker(flow));
	if (flow_helper(flow)) {
		p->destination_port = dfw_asked_port(flow);
		p->key.protocol = dfw_asked_protocol(&p->key, flow);
	}
	return true;
}

/* Counts and reports the flow if the staged rule at `slot` would end it, see revalidate_end. */
DFW_STAGE int living_end(struct packet *p, const struct dfw_vport_config *config,
			 struct dfw_flow_entry *entry, __u32 ruleset, int slot)
{
	struct dfw_difference_key key = {};
	struct dfw_difference *difference;
	const struct dfw_rule_info *then;
	struct dfw_flow *flow;
	bool expected;
	__u16 port;

	if (!p || !config || !entry || slot < 0)
		return 0;
	flow = &entry->flow;
	then = rule_info(ruleset, slot);
	if (!then)
		return 0;
	port = p->direction == DFW_OUT ? p->key.remote_port : p->key.local_port;
	expected = flow_helper(flow) &&
		   (p->direction != flow->initiator || port != dfw_asked_port(flow));
	if (flow->on_change != DFW_ON_CHANGE_KILL && then->action == DFW_ACTION_ALLOW &&
	    (!expected || rule_helper(then, config, p->key.protocol, p->destination_port)))
		return 0;
	key.slot = p->slot;
	key.before = flow->rule;
	key.after = flow->on_change == DFW_ON_CHANGE_KILL ? 0 : then->id;
	key.direction = p->direction;
	key.allowed = 1;
	difference = difference_of(&key);
	if (!difference)
		return 0;
	difference->flows++;
	p->candidate_rule = key.after;
	p->action = then->action;
	p->key = entry->key;
	if (p->swept++ < DFW_LIVING_TOLD)
		event_packet(p, DFW_EVENT_DIFFERS, DFW_REASON_PASSED, flow);
	return 0;
}

/* Not a stage: Linux 6.1 limits the call depth to 8. */
static __always_inline void living_look(struct packet *p, const struct dfw_vport_config *config,
					struct dfw_flow_entry *entry,
					const struct dfw_candidate *candidate)
{
	__u32 ruleset;

	if (!living_begin(p, config, entry))
		return;
	ruleset = candidate->ruleset[p->direction & 1];
	living_end(p, config, entry, ruleset,
		   classify_staged(p, config, ruleset, local_is_own(p, config)));
}

DFW_STAGE int living_page(struct packet *p, const struct dfw_vport_config *config,
			  struct dfw_flow_page *page, const struct dfw_candidate *candidate)
{
	if (!p || !config || !page || !candidate)
		return 0;
	for (__u32 number = 0; number < DFW_PAGE_BUCKETS; number++) {
		struct bucket bucket = page_bucket(page, number);

		for (__u32 place = 0; place < DFW_BUCKET_ENTRIES; place++)
			if (*bucket.tags >> (place * 8) & 0xff)
				living_look(p, config, &bucket.entries[place], candidate);
	}
	return 0;
}

struct living {
	struct packet *packet;
	const struct dfw_vport_config *config;
	const struct dfw_candidate *candidate;
};

static long each_page(void *map __attribute__((unused)), const void *key, void *value, void *data)
{
	const struct living *living = data;

	if (page_of_confirmed(key))
		living_page(living->packet, living->config, value, living->candidate);
	return 0;
}

/* Run through BPF_PROG_RUN; the packet begins with the vport's slot. Returns how many flows would
 * end. */
SEC("tc")
int dfw_living(struct __sk_buff *skb)
{
	struct living living = {};
	__u32 slot;
	void *table;

	if (!context_load(skb, 0, &slot, sizeof(slot)))
		return 0;
	living.packet = packet_enter(PACKET_PLACE_SWEEP, DFW_IN, slot);
	living.candidate = bpf_map_lookup_elem(&staged_rulesets, &slot);
	if (!living.packet || !living.candidate)
		return 0;
	packet_clear(living.packet);
	living.config = vport_config(slot, living.packet->bank);
	if (!living.config || !(living.config->flags & DFW_VPORT_CANDIDATE))
		return 0;
	table = vport_map(&flows, living.packet);
	if (table)
		bpf_for_each_map_elem(table, each_page, &living, 0);
	table = vport_map(&more_flows, living.packet);
	if (table)
		bpf_for_each_map_elem(table, each_page, &living, 0);
	return living.packet->swept;
}

char LICENSE[] SEC("license") = "GPL";
