/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_STAGED_POLICY_H
#define DFW_BPF_STAGED_POLICY_H

#include "bpf/names/names.h"

/* This file counts where it would decide differently from the active policy, see
 * <dfw/staged_policy.h>. No verdict changes. Without a staged policy this costs nothing, since its
 * flag is tested together with that for DNS names. */

/* Finds or adds the counters for a pair of rules. Returns NULL if the map is full. */
static __always_inline struct dfw_difference *difference_of(const struct dfw_difference_key *key)
{
	struct dfw_difference *found = bpf_map_lookup_elem(&disagreements, key), none = {};

	if (found)
		return found;
	bpf_map_update_elem(&disagreements, key, &none, BPF_NOEXIST);
	return bpf_map_lookup_elem(&disagreements, key);
}

static __always_inline struct dfw_difference *difference_total(struct dfw_difference_key *key)
{
	*key = (struct dfw_difference_key){.slot = bpf_get_smp_processor_id() %
						   DFW_DIFFERENCE_TOTALS};
	return bpf_map_lookup_elem(&disagreements, key);
}

/* Counts the packet for the pair of rules in `key`. `peer` identifies the other end. Returns true
 * if the packet should be reported as a sample. */
static __always_inline bool difference_count(const struct packet *p, struct dfw_difference_key *key,
					     const struct dfw_addr *peer,
					     struct dfw_difference *total)
{
	struct dfw_difference *pair, *row;

	key->slot = p->slot;
	key->direction = p->direction;
	pair = difference_of(key);
	if (!pair) {
		__sync_fetch_and_add(&total->missed, p->headers.segments);
		return false;
	}
	dfw_difference_narrow(key, &p->key);
	key->peer = *peer;
	row = bpf_map_lookup_elem(&disagreements, key);
	if (!row && pair->rows < DFW_ROWS_OF_PAIR) {
		__sync_fetch_and_add(&pair->rows, 1);
		row = difference_of(key);
	}
	if (!row) {
		__sync_fetch_and_add(&pair->packets, p->headers.segments);
		return false;
	}
	__sync_fetch_and_add(&row->packets, p->headers.segments);
	if (row->sampled_ns && p->now_ns - row->sampled_ns <= DFW_SAMPLE_SECONDS * NS_PER_SECOND)
		return false;
	row->sampled_ns = p->now_ns;
	return true;
}

/* Compares the active rule at slot `before` with the staged rule at `after`, and counts the result.
 * A sample of the disagreements is also reported as events. */
DFW_STEP int staged_policy_compare(struct packet *p, const struct dfw_vport_config *config,
				   int before, __u32 ruleset, int after)
{
	const struct dfw_rule_info *now, *then;
	struct dfw_difference_key key;
	struct dfw_difference *total;

	if (!p || !config || before < 0 || after < 0 || calls_other_machines(p, config))
		return 0;
	now = rule_info(config->ruleset[p->direction & 1], before);
	then = rule_info(ruleset, after);
	total = difference_total(&key);
	if (!now || !then || !total)
		return 0;
	__sync_fetch_and_add(&total->packets, p->headers.segments);
	key.allowed = now->action == DFW_ACTION_ALLOW;
	if (key.allowed == (then->action == DFW_ACTION_ALLOW))
		return 0;
	key.before = now->id;
	key.after = then->id;
	if (difference_count(p, &key, &p->key.remote, total)) {
		p->decision.differs = 1;
		p->scratch.staged_policy_rule = key.after;
	}
	return 0;
}

/* Returns the index of the rule that decides a packet which may begin a flow, by its addresses and
 * their DNS names. Also compares the result with that of a staged policy. */
static __always_inline int classify_new(struct packet *p, const struct dfw_vport_config *config,
					__u32 own)
{
	__u32 direction = p->direction & 1, slot_of_vport = p->slot;
	int slot = classify(p, config->ruleset[direction], own);
	const struct dfw_staged_policy *staged;

	if (likely(!(config->flags & (DFW_VPORT_NAMES | DFW_VPORT_STAGED_POLICY))))
		return slot;
	if (config->flags & DFW_VPORT_NAMES)
		slot = classify_names(p, config->ruleset[direction], own, slot);
	if (!(config->flags & DFW_VPORT_STAGED_POLICY))
		return slot;
	staged = bpf_map_lookup_elem(&staged_rulesets, &slot_of_vport);
	if (staged) {
		__u32 ruleset = staged->ruleset[direction];
		int then = classify(p, ruleset, own);

		if (staged->flags & DFW_VPORT_NAMES)
			then = classify_names(p, ruleset, own, then);
		staged_policy_compare(p, config, slot, ruleset, then);
	}
	return slot;
}

#endif
