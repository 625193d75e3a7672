/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_HOST_DATAPATH_H
#define SELFTESTS_HOST_DATAPATH_H

/*
 * The whole datapath, compiled for user space in host_datapath.c. A test needs -DDFW_HOST.
 *
 *	host_begin();                           makes the maps
 *	host_put_vport(slot, limits...);             adds a vport with ifindex HOST_IFINDEX + slot
 *	host_policy(bank, policy, vports, nr);   compiles, and loads by dfwd's code
 *	host_flip(bank);                        activates the bank
 *	host_run(slot, direction, &skb);        runs a frame and returns the tc action
 */

#include "bpf/parse/context.h"

/* A test may also call the functions in the datapath's headers, and compiles only those that it
 * calls. They share the maps and these constants with the programs, but no static variable. */
#undef DFW_STEP
#define DFW_STEP static inline
#pragma weak dfw_btf_types
#pragma weak flow_hash_secret
#pragma weak preemption
#pragma weak shared_parts

#include "bpf/maps.h"

#include "bpf/guard/challenge.h"
#include "bpf/names/dns.h"
#include "bpf/track/flow.h"
#include "bpf/names/hello.h"
#include "bpf/track/helpers.h"
#include "bpf/parse/offload.h"
#include "bpf/path.h"
#include "bpf/reject.h"

#include "selftests/support/native_bpf/frames.h"
#include "selftests/support/native_bpf/host_loader.h"
#include "selftests/support/classifier/installer.h"
#include "selftests/support/native_bpf/table_census.h"

#define HOST_IFINDEX 100
#define HOST_SLOTS   8

struct hosted_vport {
	const char *name;
	struct dfw_vport_mac macs[DFW_VPORT_MACS];
	uint32_t nr_macs;
	struct dfw_addr addresses[DFW_VPORT_ADDRESSES];
	uint32_t nr_addresses;
	uint16_t vlans[8];
	uint32_t nr_vlans;
	const char *profile;
};

void host_begin(void);

static inline void *host_inner(void *outer, uint32_t index)
{
	return host_map_lookup(outer, &index);
}

static inline void host_replace(void *outer, uint32_t index, struct host_map *inner)
{
	host_map_free(host_inner(outer, index));
	host_map_put_inner(outer, index, inner);
}

static inline void host_array(void *outer, uint32_t index, struct host_map *inner,
			      const void *values, size_t value_bytes, size_t nr)
{
	for (uint32_t i = 0; i < nr; i++)
		host_map_update(inner, &i, (const uint8_t *)values + i * value_bytes, BPF_ANY);
	host_replace(outer, index, inner);
}

/* Makes the maps that a vport keeps under any policy, as dfwd does. A size of 0 stands for a
 * default. */
static inline void host_put_vport(uint32_t slot, uint32_t max_flows, uint32_t max_half_open,
				  uint32_t max_fragments)
{
	uint32_t ifindex = HOST_IFINDEX + slot;
	struct dfw_vport_state state = {};

	if (!max_flows)
		max_flows = DFW_DEFAULT_MAX_FLOWS;
	if (!max_half_open)
		max_half_open = DFW_DEFAULT_MAX_HALF_OPEN;
	for (uint32_t kind = 0; kind < DFW_KINDS; kind++)
		state.queues[kind].size = dfw_queue_size(kind, max_flows, max_half_open);
	host_map_update(&port_slots, &ifindex, &slot, BPF_ANY);
	host_replace(&flows, slot,
		     HOST_INNER(flow_map, dfw_flows_capacity(max_flows, max_half_open)));
	host_replace(&notes, slot,
		     HOST_INNER(note_map, dfw_notes_capacity(max_flows, max_half_open)));
	host_replace(&queues, slot,
		     HOST_INNER(queue_map, dfw_queues_capacity(max_flows, max_half_open)));
	host_replace(&fragments, slot, HOST_INNER(fragment_map, max_fragments));
	host_replace(&limits, slot, HOST_INNER(limit_map, DFW_LIMIT_SOURCES + 64));
	host_replace(&counters, slot, HOST_INNER(counter_map, 0));
	host_array(&states, slot, HOST_INNER(state_map, 0), &state, sizeof(state), 1);
}

static inline struct dfw_vport_state *host_state(uint32_t slot)
{
	return host_map_lookup(host_inner(&states, slot), &(uint32_t){0});
}

/* Tables of a bank are at the bank's index, its rule sets from bank * HOST_RULESETS on. */
#define HOST_RULESETS 64

static inline void host_load_vport(uint32_t bank, uint32_t slot, const struct hosted_vport *vport,
				   const struct compiled *compiled,
				   const struct compiled_vport *made)
{
	struct dfw_vport_config config = {
		.slot = slot,
		.nr_macs = vport->nr_macs,
		.nr_addresses = vport->nr_addresses,
		.nr_vlans = vport->nr_vlans,
	};

	memcpy(config.macs, vport->macs, sizeof(config.macs));
	memcpy(config.addresses, vport->addresses, sizeof(config.addresses));
	for (uint32_t i = 0; i < vport->nr_vlans; i++)
		config.vlans.words[vport->vlans[i] / 64] |= 1ULL << vport->vlans[i] % 64;
	installer_config(compiled, made, bank * HOST_RULESETS, &config);
	host_array(&configs, slot * DFW_BANKS + bank, HOST_INNER(config_map, 0), &config,
		   sizeof(config), 1);
	host_replace(&hits, slot * DFW_BANKS + bank, HOST_INNER(hits_map, config.hits_count));
}

/* Copies a vport's configuration to another slot. Call it after host_policy. */
static inline void host_twin(uint32_t bank, uint32_t slot, uint32_t twin)
{
	uint32_t zero = 0;
	struct dfw_vport_config config = *(struct dfw_vport_config *)host_map_lookup(
		host_inner(&configs, slot * DFW_BANKS + bank), &zero);

	config.slot = twin;
	host_array(&configs, twin * DFW_BANKS + bank, HOST_INNER(config_map, 0), &config,
		   sizeof(config), 1);
	host_replace(&hits, twin * DFW_BANKS + bank, HOST_INNER(hits_map, config.hits_count));
}

/* Compiles a policy for the vports in slots 0 .. nr - 1 and loads it into the bank. The caller owns
 * the result. On failure, prints the errors to stderr and returns NULL. */
static inline struct compiled *host_policy(uint32_t bank, const struct policy *policy,
					   const struct hosted_vport *vports, size_t nr)
{
	struct policy_vport wanted[HOST_SLOTS] = {};
	struct policy_errors errors = {};
	struct compiled *compiled = NULL;

	for (size_t i = 0; i < nr; i++)
		wanted[i] = (struct policy_vport){
			.name = vports[i].name,
			.addresses = vports[i].addresses,
			.nr_addresses = vports[i].nr_addresses,
			.profile = vports[i].profile,
			.here = true,
		};
	if (policy_compile(policy, wanted, nr, &compiled, &errors) < 0 ||
	    compiled->nr_rulesets > HOST_RULESETS) {
		policy_errors_print(&errors, stderr);
		policy_errors_free(&errors);
		return NULL;
	}
	policy_errors_free(&errors);
	if (installer_tables(&host_object, compiled, bank, bank * HOST_RULESETS) < 0)
		abort();
	for (uint32_t i = 0; i < compiled->nr_vports; i++)
		host_load_vport(bank, (uint32_t)compiled->vports[i].vport,
				&vports[compiled->vports[i].vport], compiled, &compiled->vports[i]);
	return compiled;
}

static inline void host_flip(uint32_t bank, uint32_t generation, uint16_t revision)
{
	const struct dfw_revision next = {
		.generation = generation, .revision = revision, .bank = (uint16_t)bank};
	uint32_t zero = 0;

	host_map_update(&active, &zero, &next, BPF_ANY);
}

/* The caller still owns the frame, and frees it with host_skb_drop. */
int host_run(uint32_t slot, enum dfw_direction direction, context_t *skb);

/* Like host_run, but always takes the slow path, never the fast path. */
int host_run_fully(uint32_t slot, enum dfw_direction direction, context_t *skb);

/* Returns the name of the first map in which two vports differ, or NULL. The maps of hits belong to
 * a bank. */
static inline const char *host_difference(uint32_t one, uint32_t other)
{
	const struct {
		const char *name;
		void *outer;
	} maps[] = {{"flows", &flows},	       {"notes", &notes},	{"queues", &queues},
		    {"fragments", &fragments}, {"counters", &counters}, {"states", &states}};

	for (size_t i = 0; i < sizeof(maps) / sizeof(maps[0]); i++)
		if (!host_map_equal(host_inner(maps[i].outer, one),
				    host_inner(maps[i].outer, other)))
			return maps[i].name;
	for (uint32_t bank = 0; bank < DFW_BANKS; bank++)
		if (!host_map_equal(host_inner(&hits, one * DFW_BANKS + bank),
				    host_inner(&hits, other * DFW_BANKS + bank)))
			return "hits";
	return NULL;
}

/* The programs at the ingress and the egress of an inspector's device. */
int dfw_ips_in(context_t *skb);
int dfw_ips_out(context_t *skb);

int host_sweep(uint32_t slot, enum dfw_sweep_op op, const struct dfw_flow_key *key);

/* Executes the first requests of the map `exchange`, and returns how many have succeeded. */
int host_exchange(uint32_t slot, uint32_t nr);

/* Makes it look as if other vports had used up the tombstones that all share, or undoes that. */
void host_exhaust_common_tombstones(bool exhausted);

/* Forgets the segments that have arrived for lost flows; see bpf/track/lost_flow.h. */
void host_forget_lost_segments(void);

/* Returns what the datapath has found out about the last frame. */
const struct packet *host_last_packet(void);

typedef void host_flow_visitor(const struct dfw_flow_key *key, struct dfw_flow *flow, void *data);

struct host_walk {
	host_flow_visitor *each;
	void *data;
	size_t nr;
	bool half_opened;
};

static inline long host_visit_flow(void *map, const void *key, void *flow, void *data)
{
	struct host_walk *walk = data;

	(void)map;
	if (dfw_flow_is_half_open(flow) != walk->half_opened)
		return 0;
	walk->nr++;
	if (walk->each)
		walk->each(key, flow, walk->data);
	return 0;
}

static inline long host_visit_note(void *map, const void *key, void *note, void *data)
{
	struct dfw_flow flow;

	dfw_note_to_flow(key, note, &flow);
	return host_visit_flow(map, key, &flow, data);
}

/* Calls `each`, which may be NULL, for the vport's confirmed flows, or for its half-open flows and
 * copies of its notes, in the form in which they are replicated. Returns how many there are. */
static inline size_t host_flows_each(uint32_t slot, bool half_opened, host_flow_visitor *each,
				     void *data)
{
	struct host_walk walk = {each, data, 0, half_opened};

	host_map_each(host_inner(&flows, slot), host_visit_flow, &walk);
	host_map_each(host_inner(&notes, slot), host_visit_note, &walk);
	return walk.nr;
}

/* Returns the key's confirmed flow, or its half-open one, which may be reopening a live flow. */
static inline struct dfw_flow *host_flow(uint32_t slot, const struct dfw_flow_key *key,
					 bool half_opened)
{
	struct dfw_flow *flow = host_map_lookup(host_inner(&flows, slot), key);
	struct dfw_flow_key reopening = *key;

	if (flow && dfw_flow_is_half_open(flow) == half_opened)
		return flow;
	if (!half_opened)
		return NULL;
	reopening.vlan |= DFW_KEY_REOPENING;
	return host_map_lookup(host_inner(&flows, slot), &reopening);
}

/* Returns the number of the vport's confirmed flows, as its state has counted them. */
static inline int64_t host_confirmed(uint32_t slot)
{
	return dfw_vport_count(host_state(slot), DFW_KIND_LIVE, DFW_KIND_ENDED);
}

static inline bool host_read_page(uint32_t number, struct dfw_queue_page *page, void *map)
{
	const struct dfw_queue_page *found = host_map_lookup(map, &number);

	if (found)
		*page = *found;
	return found;
}

static inline long host_count_flow(void *map, const void *key, void *value, void *census)
{
	(void)map;
	census_add_flow(census, key, value);
	return 0;
}

static inline long host_count_note(void *map, const void *key, void *value, void *census)
{
	(void)map;
	census_add_note(census, key, value);
	return 0;
}

static inline long host_count_page(void *map, const void *key, void *value, void *census)
{
	(void)map;
	(void)key;
	census_add_page(census, value);
	return 0;
}

/* Returns how the vport's flows, notes, queues and counts disagree, or NULL. */
static inline const char *host_table_fault(uint32_t slot)
{
	struct table_census census = {.state = host_state(slot),
				      .read_page = host_read_page,
				      .data = host_inner(&queues, slot)};

	host_map_each(host_inner(&flows, slot), host_count_flow, &census);
	host_map_each(host_inner(&notes, slot), host_count_note, &census);
	host_map_each(host_inner(&queues, slot), host_count_page, &census);
	return census_fault(&census);
}

static inline struct dfw_direction_counters *host_counters(uint32_t slot, uint32_t direction)
{
	return host_map_lookup(host_inner(&counters, slot), &direction);
}

/* Forgets every packet: flows, fragments, counters, limits, events. The policy stays. */
static inline void host_forget(uint32_t slot)
{
	struct dfw_vport_state *state = host_state(slot), empty = {};

	for (uint32_t kind = 0; kind < DFW_KINDS; kind++)
		empty.queues[kind].size = state->queues[kind].size;
	*state = empty;
	host_map_clear(host_inner(&flows, slot));
	host_map_clear(host_inner(&notes, slot));
	host_map_clear(host_inner(&queues, slot));
	host_map_clear(host_inner(&fragments, slot));
	host_map_clear(host_inner(&counters, slot));
	host_map_clear(host_inner(&limits, slot));
	host_map_clear(&probes);
	host_map_clear(&port_probes);
	host_map_clear(&event_losses);
}

static const char *const host_reason_names[] __attribute__((unused)) = {
#define HOST_REASON_NAME(symbol, field, name, help, advice) name,
	DFW_REASONS(HOST_REASON_NAME)
#undef HOST_REASON_NAME
};

/* Sets the offload metadata that a correct sender would give this frame. */
static inline void host_describe_offload(context_t *skb, const uint8_t *frame, size_t bytes)
{
	const struct strict_options how = {.gso = true, .trust_checksum = true};
	const struct strict headers = strict_look(frame, bytes, &how);

	skb->checksum.start = (uint32_t)headers.l4;
	skb->checksum.field = checksum_field(headers.protocol) & 0xffff;
	skb->gso_type = GSO_UDP_SEGMENTS;
	if (headers.protocol == PROTOCOL_TCP)
		skb->gso_type = headers.v6 ? GSO_TCPV6 : GSO_TCPV4;
}

#endif
