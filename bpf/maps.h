/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_MAPS_H
#define DFW_BPF_MAPS_H

#include <dfw/staged_policy.h>
#include <dfw/bypass.h>
#include <dfw/capture.h>
#include <dfw/change.h>
#include <dfw/deadline.h>
#include <dfw/event.h>
#include <dfw/exchange.h>
#include <dfw/flow.h>
#include <dfw/tombstone.h>
#include <dfw/list.h>
#include <dfw/maps.h>
#include <dfw/note.h>
#include <dfw/own_host.h>
#include <dfw/override.h>
#include <dfw/port_probe.h>
#include <dfw/path.h>
#include <dfw/vport.h>
#include <dfw/reason.h>
#include <dfw/ruleset.h>
#include <dfw/server_name.h>
#include <dfw/space.h>
#include <dfw/steering.h>

/* The maps of an instance; <dfw/maps.h> says where they are pinned. The inner maps declared here
 * are templates: dfwd makes one for each vport, rule set or set of tables, with the same type, key,
 * value and flags. */

#define DFW_INNER_ARRAY(name, value_type, entries, flags) \
	struct name {                                     \
		__uint(type, BPF_MAP_TYPE_ARRAY);         \
		__uint(max_entries, entries);             \
		__uint(map_flags, flags);                 \
		__type(key, __u32);                       \
		__type(value, value_type);                \
	}

#define DFW_OUTER(name, inner, entries)                   \
	struct {                                          \
		__uint(type, BPF_MAP_TYPE_ARRAY_OF_MAPS); \
		__uint(max_entries, entries);             \
		__type(key, __u32);                       \
		__array(values, inner);                   \
	} name SEC(".maps")

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_layout);
} layout SEC(".maps");

/* Selects the active configuration. dfwd switches it atomically, by one store through mmap. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__uint(map_flags, BPF_F_MMAPABLE);
	__type(key, __u32);
	__type(value, struct dfw_revision);
} active SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_VPORTS);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, __u32);
} port_slots SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, DFW_NEAR_SLOTS);
	__type(key, __u32);
	__type(value, __u32);
} near_slots SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_HOST_DEVICES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct dfw_host_device);
} host_devices SEC(".maps");

DFW_INNER_ARRAY(config_map, struct dfw_vport_config, 1, 0);
DFW_INNER_ARRAY(state_map, struct dfw_vport_state, 1, 0);
DFW_INNER_ARRAY(hits_map, struct dfw_rule_hits, 1, BPF_F_INNER_MAP);
DFW_INNER_ARRAY(rule_info_map, struct dfw_rule_info, 1, BPF_F_INNER_MAP);
/* The classifier's large maps, which dfwd fills through mmap: the bitmaps of ten thousand rules
 * take 100,000 elements. */
DFW_INNER_ARRAY(row_ref_map, struct dfw_row_ref, 1, BPF_F_INNER_MAP | BPF_F_MMAPABLE);
DFW_INNER_ARRAY(row_chunk_map, struct dfw_row_chunk, 1, BPF_F_INNER_MAP | BPF_F_MMAPABLE);
DFW_INNER_ARRAY(l4_class_map, struct dfw_l4_block, DFW_L4_BLOCKS, BPF_F_MMAPABLE);
DFW_INNER_ARRAY(class_part_map, struct dfw_part_block, 1, BPF_F_INNER_MAP | BPF_F_MMAPABLE);
/* The trie of IPv4 prefixes. dfwd updates single entries in place, through mmap. */
DFW_INNER_ARRAY(addr_prefix4_map, struct dfw_v4_node, 1, BPF_F_INNER_MAP | BPF_F_MMAPABLE);
/* The address list. dfwd appends nodes and switches the root, through mmap. */
DFW_INNER_ARRAY(addr_list_map, struct dfw_list_node, 1, BPF_F_INNER_MAP | BPF_F_MMAPABLE);

#define DFW_INNER_HASH(name, key_type, value_type, entries) \
	struct name {                                       \
		__uint(type, BPF_MAP_TYPE_HASH);            \
		__uint(max_entries, entries);               \
		__uint(map_flags, BPF_F_NO_PREALLOC);       \
		__type(key, key_type);                      \
		__type(value, value_type);                  \
	}

DFW_INNER_HASH(flow_map, struct dfw_flow_key, struct dfw_flow, 1);
DFW_INNER_HASH(note_map, struct dfw_flow_key, struct dfw_note, 1);
DFW_INNER_HASH(queue_map, __u32, struct dfw_queue_page, 1);
DFW_INNER_HASH(fragment_map, struct dfw_fragment_key, struct dfw_fragment,
	       DFW_DEFAULT_MAX_FRAGMENTS);
DFW_INNER_HASH(limit_map, struct dfw_limit_key, struct dfw_limit, 1);
DFW_INNER_HASH(addr_exact_map, struct dfw_addr, __u32, 1);

struct counter_map {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, DFW_DIRECTIONS);
	__type(key, __u32);
	__type(value, struct dfw_direction_counters);
};

struct addr_prefix_map {
	__uint(type, BPF_MAP_TYPE_LPM_TRIE);
	__uint(max_entries, 1);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct dfw_prefix_key);
	__type(value, __u32);
};

struct addr_spaces_map {
	__uint(type, BPF_MAP_TYPE_LPM_TRIE);
	__uint(max_entries, 1);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct dfw_space_key);
	__type(value, __u32);
};

/* clang leaves the types that only inner maps name as forward declarations; a global of each makes
 * it write them out, for libbpf and for bpftool's dumps. */
struct dfw_btf_types {
	struct dfw_vport_config config;
	struct dfw_vport_state state;
	struct dfw_rule_hits hits;
	struct dfw_rule_total_key rule_total_key;
	struct dfw_rule_info rule_info;
	struct dfw_rule_text rule_text;
	struct dfw_row_ref row_ref;
	struct dfw_row_chunk row_chunk;
	struct dfw_l4_block l4_block;
	struct dfw_part_block part_block;
	struct dfw_v4_node v4_node;
	struct dfw_list_node list_node;
	struct dfw_flow_key flow_key;
	struct dfw_flow flow;
	struct dfw_note note;
	struct dfw_queue_page queue_page;
	struct dfw_fragment_key fragment_key;
	struct dfw_fragment fragment;
	struct dfw_limit_key limit_key;
	struct dfw_limit limit;
	struct dfw_direction_counters counters;
	struct dfw_addr addr;
	struct dfw_prefix_key prefix_key;
	struct dfw_space_key space_key;
	struct dfw_event event;
	struct dfw_sweep_request sweep_request;
	struct dfw_change change;
	struct dfw_exchange exchange;
	struct dfw_exchange_request exchange_request;
};
const struct dfw_btf_types *dfw_btf_types;

DFW_OUTER(configs, struct config_map, DFW_MAX_VPORTS *DFW_BANKS);
DFW_OUTER(hits, struct hits_map, DFW_MAX_VPORTS *DFW_BANKS);
DFW_OUTER(flows, struct flow_map, 2 * DFW_MAX_VPORTS);
DFW_OUTER(notes, struct note_map, DFW_MAX_VPORTS);
DFW_OUTER(queues, struct queue_map, DFW_MAX_VPORTS);
DFW_OUTER(fragments, struct fragment_map, DFW_MAX_VPORTS);
DFW_OUTER(limits, struct limit_map, DFW_MAX_VPORTS);
DFW_OUTER(counters, struct counter_map, DFW_MAX_VPORTS);
DFW_OUTER(states, struct state_map, DFW_MAX_VPORTS);

/* The headers of the compiled rule sets. To invalidate cached decisions, dfwd changes a header's
 * `serial` in place, through mmap. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, DFW_MAX_RULESETS);
	__uint(map_flags, BPF_F_MMAPABLE);
	__type(key, __u32);
	__type(value, struct dfw_ruleset);
} rulesets SEC(".maps");

DFW_OUTER(rule_infos, struct rule_info_map, DFW_MAX_RULESETS);
DFW_OUTER(row_refs, struct row_ref_map, DFW_MAX_RULESETS);
DFW_OUTER(row_chunks, struct row_chunk_map, DFW_MAX_RULESETS);
DFW_OUTER(addr_exact, struct addr_exact_map, DFW_MAX_TABLES);
DFW_OUTER(addr_prefix4, struct addr_prefix4_map, DFW_MAX_TABLES);
DFW_OUTER(addr_prefix, struct addr_prefix_map, DFW_MAX_TABLES);
DFW_OUTER(addr_spaces, struct addr_spaces_map, DFW_MAX_TABLES);
DFW_OUTER(l4_classes, struct l4_class_map, DFW_MAX_TABLES);
DFW_OUTER(class_parts, struct class_part_map, DFW_MAX_TABLES);
DFW_OUTER(addr_list, struct addr_list_map, 1);

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, DFW_MAX_VPORTS);
	__type(key, __u32);
	__type(value, struct dfw_staged_policy);
} staged_rulesets SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LPM_TRIE);
	__uint(max_entries, DFW_MAX_OVERRIDES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct dfw_override_key);
	__type(value, struct dfw_override);
} overrides SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_next_deadline);
} next_deadline SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_RULE_DEADLINES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct dfw_rule_deadlines);
} rule_deadlines SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LPM_TRIE);
	__uint(max_entries, DFW_MAX_MEMBER_DEADLINES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct dfw_override_key);
	__type(value, __u64);
} member_deadlines SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_DIFFERENCES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct dfw_difference_key);
	__type(value, struct dfw_difference);
} disagreements SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, DFW_MAX_PROBES);
	__type(key, struct dfw_probe_key);
	__type(value, __u64);
} probes SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, DFW_MAX_PORT_PROBES);
	__type(key, struct dfw_port_probe_key);
	__type(value, __u64);
} port_probes SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_VPORTS *DFW_DIRECTIONS);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct dfw_direction_counters);
} would_drops SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, DFW_EVENTS_BYTES);
} events SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u64);
} event_losses SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u32);
} listeners SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, DFW_CHANGES_BYTES);
} changes SEC(".maps");

/* Counts the flow changes lost to a full ring buffer. dfwsyncd reads it through mmap. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__uint(map_flags, BPF_F_MMAPABLE);
	__type(key, __u32);
	__type(value, __u64);
} change_losses SEC(".maps");

/* Killed flows, which replication must not bring back. dfwd removes old entries. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_TOMBSTONES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct dfw_tombstone_key);
	__type(value, struct dfw_tombstone);
} tombstones SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, DFW_EXCHANGE_MAX);
	__uint(map_flags, BPF_F_MMAPABLE);
	__type(key, __u32);
	__type(value, struct dfw_exchange);
} exchange SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, DFW_MAX_UPLINKS);
	__type(key, __u32);
	__type(value, struct dfw_xdp_lease);
} path_state SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, DFW_MAX_PATHS);
	__type(key, struct dfw_path_key);
	__type(value, struct dfw_path);
} paths SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_bypass);
} bypass_lease SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_BYPASS_PORTS);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct dfw_bypass_port);
} bypass_ports SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct dfw_bypass_counts);
} bypass_counts SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, DFW_MAX_UPLINKS);
	__type(key, __u32);
	__type(value, struct dfw_outcome_counters);
} path_outcomes SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, DFW_MAX_UPLINKS);
	__type(key, __u32);
	__type(value, struct dfw_uplink);
} uplink_list SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_STEERED_RULES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct dfw_steered_rule);
} steered_rules SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_STEERED_DEVICES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct dfw_steered_device);
} steered_devices SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, DFW_MAX_WINDOWS);
	__type(key, struct dfw_window_key);
	__type(value, struct dfw_window);
} inspection_windows SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_INSPECTED_SESSIONS);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct dfw_session_key);
	__type(value, struct dfw_session);
} inspected_sessions SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, DFW_MAX_INSPECTED_SEGMENTS);
	__type(key, struct dfw_segment_key);
	__type(value, struct dfw_segment_origin);
} inspected_segments SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, DFW_MAX_STEERED_DEVICES);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct dfw_tunnel_end);
	__type(value, __u32);
} mirror_tunnels SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, DFW_MAX_CAPTURES);
	__uint(map_flags, BPF_F_MMAPABLE);
	__type(key, __u32);
	__type(value, struct dfw_capture);
} captures SEC(".maps");

struct capture_ring {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, 1 << 16); /* the largest page; dfwd makes larger rings */
};
DFW_OUTER(capture_rings, struct capture_ring, DFW_MAX_CAPTURES);

/* A per-CPU buffer for data too large for the stack of 512 bytes. One is enough, since no packet
 * interrupts another while it is in use, see preemption.h. */
#define SCRATCH_BYTES 512
struct scratch {
	__u8 bytes[SCRATCH_BYTES + 8];
} __attribute__((aligned(8)));

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct scratch);
} scratches SEC(".maps");

#endif
