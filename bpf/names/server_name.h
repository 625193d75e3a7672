/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_SERVER_NAME_H
#define DFW_BPF_SERVER_NAME_H

#include "bpf/track/expect.h"
#include "bpf/track/revalidate.h"
#include "bpf/names/hello.h"
#include "bpf/staged_policy.h"

/*
 * Rules with `server-name`. Such a rule allows the handshake like any rule with names. The flow is
 * then undecided until its hello is read (hello.h). The rule matches if the hello's name is one of
 * its names, and DNS gave the VM the flow's address for that name. Otherwise the later rules
 * decide. If they deny, the flow ends, and the packet's sender gets a RST.
 *
 * The tracker sees each packet first, and sets p->decision.hello if it needs the program dfw_hello.
 * <dfw/server_name.h> describes the state.
 *
 * The hello is the TLS ClientHello or the header of the HTTP request, and its transcript is the
 * relevant bytes read so far. Transcripts and names are saved as notes (<dfw/note.h>). A name's tag
 * is a short hash in its note's key. In a share group, several hosts pass the same flows.
 *
 * Invariants:
 *   - The initiator's leg has DFW_LEG_LINE until the server has acknowledged the hello, and the
 *     other leg until the name has been checked against the active rules. Either keeps the flow off
 *     the fast path. The flags never leave the host: revalidation sets them again (flow_set_rule).
 *   - Data of the server make an undecided flow nameless. So does the loss of a note. In a share
 *     group and during a move, the flow first waits for the other host's news (hello_may_lag).
 *   - Until the hello is acknowledged, the VM sends no fragments and no urgent data: the server
 *     would take other bytes for the stream than the reader. No SYN carries data.
 *   - The transcript changes only under its flow's lock.
 *
 * `hellos` is the per-CPU buffer for the hello and its name. A flow is nameless if no server name
 * can be read from it.
 */

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct hello);
} hellos SEC(".maps");

static __always_inline struct hello *hello_scratch(void)
{
	return bpf_map_lookup_elem(&hellos, &(__u32){0});
}

/* ---- Notes ----------------------------------------------------------------------------------- */

/* Names and transcripts are saved in parts, each in one note. Returns where a part of
 * the name `tag`, or of the transcript for tag 0, lies in `hello`. */
static __always_inline struct dfw_note_part *note_part(struct hello *hello, __u32 tag, __u32 part)
{
	barrier_var(part);
	return tag ? &hello->name_parts[part & 3] : &hello->transcript_parts[part & 7];
}

/* Returns the offset of the last byte of the name `tag`, or of the transcript for tag 0. */
static __always_inline __u32 note_last_byte(const struct hello *hello, __u32 tag)
{
	if (tag)
		return hello->name.bytes;
	return offsetof(struct transcript, symbols) - 1 + hello->transcript.nr;
}

static __always_inline __u32 note_parts(const struct hello *hello, __u32 tag)
{
	return note_last_byte(hello, tag) / DFW_NOTE_BYTES + 1;
}

/* Clears a part from the offset `used` on. All VMs share the scratch space, so those bytes may be
 * from another VM's hello. */
DFW_STEP int note_clear_tail(struct dfw_note_part *part, __u32 used)
{
	volatile __u8 *bytes = (volatile __u8 *)part;

	for (__u32 end = DFW_NOTE_BYTES; part && end > 0; end--) {
		barrier_var(used); /* keeps the compiler from computing an unbounded offset */
		if (end <= used)
			break;
		bytes[end - 1] = 0;
	}
	return 0;
}

/* Loads one saved part. All parts must have the stamp of the first. Returns false if the part is
 * lost. */
DFW_STEP bool note_read_part(const struct packet *p, struct hello *hello, __u32 tag, __u32 part)
{
	struct dfw_note_entry *entry = scratch_space();
	const struct dfw_vport_config *config;

	if (!p || !hello || !entry)
		return false;
	config = vport_config(p->slot, p->bank);
	entry->key = p->key;
	dfw_note_key(&entry->key, tag, part);
	if (!config || !note_load(p->slot))
		return false;
	if (!part)
		hello->stamp = entry->note.stamp;
	*note_part(hello, tag, part) = entry->note.part;
	/* The parts of a transcript are replicated one by one, so this part may be older than the
	 * first. */
	if (!tag && entry->note.progress < hello->transcript.known)
		return false;
	return hello->stamp == entry->note.stamp && !note_expired(config, &entry->note, p->now_ns);
}

/* Loads a saved name or transcript, from its part `first` on. Returns false if a part is lost. */
static __always_inline bool note_read(const struct packet *p, struct hello *hello, __u32 tag,
				      __u32 first)
{
	for (__u32 part = first; part < DFW_NOTE_PARTS; part++) {
		if (part && part >= note_parts(hello, tag))
			break;
		if (!note_read_part(p, hello, tag, part))
			return false;
	}
	return true;
}

/* Saves one part with hello->stamp. */
DFW_STEP bool note_write_part(const struct packet *p, struct hello *hello, __u32 tag, __u32 part)
{
	struct dfw_note_entry *entry;

	if (!p || !hello)
		return false;
	entry = note_begin(p, tag ? DFW_FLOW_OTHER_REPLIED : DFW_FLOW_OTHER_NEW);
	if (!entry)
		return false;
	dfw_note_key(&entry->key, tag, part);
	entry->note.stamp = hello->stamp;
	if (!tag)
		entry->note.progress = hello->transcript.known;
	entry->note.part = *note_part(hello, tag, part);
	note_clear_tail(&entry->note.part, note_last_byte(hello, tag) + 1 - part * DFW_NOTE_BYTES);
	return note_store(p);
}

/* Saves a name or transcript. The first part is written last, since it says how much of the others
 * is valid. */
static __always_inline bool note_write(const struct packet *p, struct hello *hello, __u32 tag)
{
	for (int part = DFW_NOTE_PARTS - 1; part >= 0; part--)
		if ((__u32)part < note_parts(hello, tag) && !note_write_part(p, hello, tag, part))
			return false;
	return true;
}

/* Removes a part of the transcript. */
DFW_STEP int note_remove_part(const struct packet *p, __u32 part)
{
	struct dfw_flow_key key;
	struct dfw_note *note;

	if (!p)
		return 0;
	key = p->key;
	dfw_note_key(&key, 0, part);
	note = note_hold(p->slot, &key);
	if (!note)
		return 0;
	note_delete(p->slot, &key, note);
	if (p->flags & PACKET_WATCHED)
		change_tell(&key, p->slot, DFW_CHANGE_STATE, 0);
	return 0;
}

/* ---- The name and the rules ------------------------------------------------------------------ */

/* Copies the hello's name to `name`, or returns false if it has none. As a global function it is
 * verified only once, and not for each round of the caller's loop. */
DFW_STEP bool server_name_copy(struct host_name *name)
{
	const struct hello *hello = hello_scratch();

	if (!name || !hello || !hello->name.bytes)
		return false;
	copy_inline(name->text, hello->name.text, sizeof(hello->name.text));
	name->bytes = hello->name.bytes;
	return true;
}

/* Looks the hello's name up in the rule set's policy. Returns whether DNS gave the VM the packet's
 * remote address for that name. */
static __always_inline bool server_name_resolved(struct packet *p, __u32 ruleset)
{
	struct host_name *name = p ? host_name_of(p) : NULL;

	if (!name || !server_name_copy(name))
		return false;
	name_match(name, ruleset, NO_RULESET);
	return name_resolved(p, name);
}

/* Does the rule at `slot` accept the name that server_name_resolved has looked up? */
DFW_STEP bool server_name_in_rule(struct packet *p, __u32 ruleset, __u32 own, __u32 slot)
{
	const struct host_name *name = p ? host_name_of(p) : NULL;
	bool accepts = false;

	if (!name)
		return false;
	p->scratch.named = p->key.remote;
	for (__u32 i = 0; i < DFW_NAME_MATCHES && i < name->nr_matches && !accepts; i++) {
		p->key.remote = name->matches[i];
		accepts = find_classes(p, ruleset, own) == VERDICT_UNDECIDED &&
			  collect_rows(ruleset) && first_match(ruleset, slot, slot + 1) == slot &&
			  rule_accepts_name(p, ruleset, slot);
	}
	p->key.remote = p->scratch.named;
	return accepts;
}

/* Returns the number of labels that the hello's name has, if `name` begins with them and has more.
 * Otherwise returns 0. */
DFW_STEP __u32 server_name_leading_labels(const struct hello *hello, struct host_name *name)
{
	if (!hello || !name || hello->name.bytes >= name->bytes ||
	    name_byte(name, hello->name.bytes) != '.')
		return 0;
	name->labels = 0;
	for (__u32 i = 0; i < DFW_NAME_MAX && i < hello->name.bytes; i++) {
		if (name->text[i] != hello->name.text[i])
			return 0;
		if (name->text[i] == '.')
			name->labels++;
		barrier(); /* the verifier would follow each count in a register */
	}
	return name->labels;
}

/* Returns the position of the dot before the name's last label. */
DFW_STEP __u32 name_last_label(const struct host_name *name)
{
	for (__u32 i = 1; name && i <= NAME_SLACK; i++)
		if (name_byte(name, name->bytes - i) == '.')
			return name->bytes - i;
	return 0;
}

/* Is the name below `local`, as those of Kubernetes are? */
static __always_inline bool name_is_local(const struct host_name *name)
{
	const __u32 bytes = sizeof(".local") - 1;
	__u64 suffix = 0;

	if (name->bytes < bytes)
		return false;
	for (__u32 i = 0; i < bytes; i++)
		suffix = suffix << 8 | name_byte(name, name->bytes - bytes + i);
	return suffix == 0x2e6c6f63616cULL; /* ".local" */
}

/* Can the hello's name be the resolved `name` without its search domain, as "db" is for
 * db.example.com? If so, looks `name` up in the policy. A short name with dots might be another
 * public site, as "other.org" in other.org.example.com. So, except below `local`, such a name
 * matches no wildcard pattern, and its search domain must be more than a top-level domain. */
DFW_STEP bool server_name_abbreviates(struct host_name *name, __u32 ruleset)
{
	const struct hello *hello = hello_scratch();
	const __u32 labels = server_name_leading_labels(hello, name);

	if (!name || !hello || !labels || !name_match(name, ruleset, NO_RULESET))
		return false;
	if (labels == 1 || name_is_local(name))
		return true;
	name->matches[0] = name->whole;
	name->nr_matches = 1;
	return name_last_label(name) > hello->name.bytes;
}

/* Does the rule at `slot` accept a name of the remote address that the hello abbreviates? */
DFW_STEP bool short_name_in_rule(struct packet *p, __u32 ruleset, __u32 own, __u32 slot)
{
	struct host_name *name = p ? host_name_of(p) : NULL;

	if (!name)
		return false;
	referrers_begin(name, &p->key.remote);
	for (int i = 0; i < DFW_NAME_ALL_SLOTS && referrer_next(p, name); i++)
		if (server_name_abbreviates(name, ruleset) &&
		    server_name_in_rule(p, ruleset, own, slot))
			return true;
	return false;
}

/* the most rules that a server name may fail before the packet is dropped */
#define SERVER_NAME_RULES 32

/* Returns the index of the rule that decides a flow with the server name in `hellos`, or -1. The
 * search starts at `slot`, the rule that has matched the flow by its address. The packet must look
 * like the flow's first one. */
DFW_STEP int hello_rule(struct packet *p, __u32 ruleset, __u32 own, int slot)
{
	for (int i = 0; p && i < SERVER_NAME_RULES && slot >= 0; i++) {
		const struct dfw_rule_info *info = rule_info(ruleset, slot);

		if (!info || !dfw_rule_has_server_name(info) ||
		    (server_name_resolved(p, ruleset) &&
		     server_name_in_rule(p, ruleset, own, slot)) ||
		    short_name_in_rule(p, ruleset, own, slot))
			return slot;
		names_gather(p, ruleset);
		slot = names_walk(p, ruleset, own, slot + 1);
	}
	return -1;
}

/* Reads the name of a decided flow into `hellos`. */
static __always_inline int server_name_recall(const struct packet *p, __u32 state)
{
	struct hello *hello = hello_scratch();
	const __u32 tag = dfw_hello_tag(state);

	if (p && hello && (!tag || !note_read(p, hello, tag, 0)))
		hello->name.bytes = 0;
	return 0;
}

/* Returns the drop reason for a flow that is denied because its server name did not match a
 * rule. */
static __always_inline int server_name_reason(void)
{
	const struct hello *hello = hello_scratch();

	return hello && hello->name.bytes ? DFW_REASON_OTHER_SERVER_NAME
					  : DFW_REASON_NO_SERVER_NAME;
}

/* Hashes a word of the name with the instance's secret. Bytes after the name do not count. */
DFW_STEP int server_name_hash(struct hello *hello, __u32 index)
{
	__u32 left;
	__u64 word;

	if (!hello)
		return 0;
	left = hello->name.bytes + 1 - index * 8;
	barrier_var(index);
	word = bpf_be64_to_cpu(((const __u64 *)hello->name_parts)[index & 31]);
	word = (first_bits(word, left < 8 ? left * 8 : 64) ^ flow_hash_secret[0]) + hello->stamp;
	word = (word ^ word >> 32) * (flow_hash_secret[1] | 1) * 0x9e3779b97f4a7c15ULL;
	hello->stamp = word >> 32;
	return 0;
}

#define SERVER_NAME_TRIES 4

/* Chooses the tag under which to save the server name in `hellos`, and sets hello->stamp to the
 * name's hash. Returns 0 if other names occupy all tags that were tried. */
DFW_STEP int server_name_store(const struct packet *p)
{
	struct hello *hello = hello_scratch();
	struct dfw_flow_key key;

	if (!p || !hello)
		return 0;
	hello->stamp = 0;
	for (__u32 i = 0; i < sizeof(hello->name) / 8 && i * 8 <= hello->name.bytes; i++)
		server_name_hash(hello, i);
	for (__u32 i = 0; i < SERVER_NAME_TRIES; i++) {
		const __u32 tag = (hello->stamp + i) % DFW_HELLO_TAG + 1;
		const struct dfw_note *note;

		key = p->key;
		dfw_note_key(&key, tag, 0);
		note = note_find(p->slot, &key);
		if (!note || note->stamp == hello->stamp)
			return tag;
	}
	return 0;
}

/* ---- A packet -------------------------------------------------------------------------------- */

/* Reads the VM's segment with the transcript in `hello`. Returns enum hello_result. */
static __always_inline int hello_segment(context_t *ctx, const struct packet *p,
					 struct hello *hello)
{
	if (p->headers.tcp_flags & TCP_URG || p->flags & PACKET_FRAGMENT_FIRST)
		return HELLO_REFUSED;
	hello->first = (__s32)(p->headers.tcp_seq - hello->transcript.begin);
	hello->bytes = p->headers.l4_bytes - p->headers.tcp_header_bytes;
	hello->offset = p->headers.l4_offset + p->headers.tcp_header_bytes;
	return hello_read(ctx, hello);
}

/* Returns the enum hello_result for a flow whose saved transcript is missing or incomplete. If
 * another host may still send the rest, the packet is dropped; otherwise the flow is nameless. */
static __always_inline int hello_incomplete(const struct packet *p, const struct dfw_flow *flow)
{
	return hello_may_lag(p, flow) ? HELLO_REFUSED : HELLO_NAMELESS;
}

/* Handles data of a locked flow whose server name is not known yet. Returns enum hello_result. */
DFW_STEP int hello_undecided(context_t *ctx, struct packet *p, struct dfw_flow *flow)
{
	struct hello *hello = hello_scratch();
	int result;

	if (!p || !flow || !hello || !(flow->leg_flags[DFW_ORIG] & DFW_LEG_SYN_ACKED))
		return HELLO_REFUSED;
	if (p->direction != DFW_OUT && dfw_flow_hello(flow) == DFW_HELLO_PARTLY)
		return hello_incomplete(p, flow);
	if (p->direction != DFW_OUT || dfw_flow_age_cs(flow, p->now_ns) > DFW_HELLO_SECONDS * 100)
		return HELLO_NAMELESS;
	if (dfw_flow_hello(flow) == DFW_HELLO_AWAITED) {
		hello->transcript.begin = flow->legs[DFW_REPLY].ack;
		hello->transcript.known = hello->transcript.nr = 0;
	} else if (!note_read(p, hello, 0, 0)) {
		return hello_incomplete(p, flow);
	}
	result = hello_segment(ctx, p, hello);
	if (result != HELLO_MORE && result != HELLO_NAMED)
		return result;
	hello->stamp = hello->transcript.begin;
	if (!note_write(p, hello, 0))
		return HELLO_REFUSED;
	flow->legs[DFW_ORIG].saved = DFW_HELLO_PARTLY;
	return result;
}

/* Handles a packet of a locked flow whose ClientHello or request is unacknowledged, and so may be
 * retransmitted. Returns enum hello_result. */
DFW_STEP int hello_unacked(context_t *ctx, struct packet *p, struct dfw_flow *flow)
{
	struct hello *hello = hello_scratch();

	if (!p || !flow || !hello)
		return HELLO_REFUSED;
	if (!note_read_part(p, hello, 0, 0))
		return hello_incomplete(p, flow);
	if (!seq_before(flow->legs[DFW_REPLY].ack,
			hello->transcript.begin + hello->transcript.known)) {
		for (__u32 part = 0; part < DFW_NOTE_PARTS && part < note_parts(hello, 0); part++)
			note_remove_part(p, part);
		flow->legs[DFW_ORIG].saved ^= DFW_HELLO_UNACKED | DFW_HELLO_ACKED;
		flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_LINE;
		return HELLO_NAMED;
	}
	if (p->direction != DFW_OUT || !packet_affects_stream(p))
		return HELLO_NAMED;
	if (!note_read(p, hello, 0, 1))
		return hello_incomplete(p, flow);
	return hello_segment(ctx, p, hello);
}

/* Gives a locked flow the name that was just read. */
static __always_inline int hello_named(const struct packet *p, struct dfw_flow *flow)
{
	struct hello *hello = hello_scratch();
	__u32 tag = server_name_store(p);

	if (!hello)
		return 0;
	flow->legs[DFW_ORIG].saved =
		DFW_HELLO_UNACKED | (tag && note_write(p, hello, tag) ? tag : 0);
	return 0;
}

/* Applies the rule at `slot` to a locked flow. `first`: its hello has just been read. Returns
 * PASS, a reason, or UNDECIDED if a stateless rule passes the packets without a flow. */
DFW_STEP int hello_verdict(struct packet *p, const struct dfw_vport_config *config,
			   struct dfw_flow *flow, int slot, bool first)
{
	const struct dfw_rule_info *info;
	__u8 helper;
	__u16 port;
	int reason;

	if (!p || !config || !flow)
		return DFW_REASON_INTERNAL;
	info = slot < 0 ? NULL : rule_info(config->ruleset[DFW_OUT], slot);
	if (!info)
		return server_name_reason();
	p->decision.rule = info->id;
	p->decision.rule_slot = slot;
	p->decision.action = info->action;
	if (info->action != DFW_ACTION_ALLOW || first)
		p->decision.log = info->flags & DFW_RULE_LOG;
	if (info->action != DFW_ACTION_ALLOW)
		return server_name_reason();
	reason = revalidate_verdict(p, &p->key, config, flow, info, &helper, &port);
	p->decision.new_flows = first && slot != flow->rule_slot;
	if (!reason && p->decision.new_flows && (info->max_flows || info->new_flows))
		reason = flow_limits(p, rule_step_ns(info), info->burst, info->max_flows,
				     info->flags & DFW_RULE_LIMIT_SOURCE);
	if (reason) {
		p->decision.new_flows = 0;
		return reason;
	}
	p->decision.on_change = info->on_change;
	flow_set_rule(p, flow, info, slot, helper, port);
	if (!helper)
		flow->leg_flags[DFW_REPLY] &= ~DFW_LEG_LINE;
	flow->on_change = info->on_change;
	return VERDICT_PASS;
}

/* Decides a locked flow by the name in `hellos`. Returns as hello_verdict does. */
static __always_inline int hello_judge(struct packet *p, const struct dfw_vport_config *config,
				       struct dfw_flow *flow, bool first)
{
	const struct dfw_staged_policy *staged = NULL;
	__u32 own, slot_of_vport = p->slot;
	int slot;

	packet_view_flow(p, flow);
	own = local_is_own(p, config);
	slot = hello_rule(p, config->ruleset[DFW_OUT], own, flow->rule_slot);
	if (first && config->flags & DFW_VPORT_STAGED_POLICY)
		staged = bpf_map_lookup_elem(&staged_rulesets, &slot_of_vport);
	if (staged) {
		const __u32 ruleset = staged->ruleset[DFW_OUT];

		names_gather(p, ruleset);
		staged_policy_compare(p, config, slot, ruleset,
				      hello_rule(p, ruleset, own, names_walk(p, ruleset, own, 0)));
	}
	slot = hello_verdict(p, config, flow, slot, first);
	packet_restore_view(p);
	return slot;
}

/* Has another host read the flow's name, and the note with that name not arrived yet? */
static __always_inline bool hello_awaits_name(const struct packet *p, const struct dfw_flow *flow)
{
	const struct hello *hello = hello_scratch();

	if (!hello || !hello_may_lag(p, flow) || !dfw_hello_tag(dfw_flow_hello(flow)))
		return false;
	server_name_recall(p, dfw_flow_hello(flow));
	return !hello->name.bytes;
}

/* Advances a locked flow's server name check by this packet. Returns enum hello_result. */
static __always_inline int hello_advance(context_t *ctx, struct packet *p, struct dfw_flow *flow)
{
	const __u32 state = dfw_flow_hello(flow);
	int result = HELLO_NAMED;

	if (p->headers.tcp_flags & TCP_SYN && packet_affects_stream(p))
		return HELLO_REFUSED;
	if (hello_awaits_name(p, flow))
		return HELLO_REFUSED;
	if (dfw_hello_undecided(state))
		result = packet_affects_stream(p) ? hello_undecided(ctx, p, flow) : HELLO_MORE;
	else if (state & DFW_HELLO_UNACKED)
		result = hello_unacked(ctx, p, flow);
	else /* Another host may have seen the acknowledgement. */
		flow->leg_flags[DFW_ORIG] &= ~DFW_LEG_LINE;
	if (result == HELLO_NAMELESS) {
		hello_set_nameless(flow);
	} else if (result == HELLO_NAMED && dfw_hello_undecided(state)) {
		hello_named(p, flow);
	}
	return result;
}

/* Decides a packet that its flow's tracker has passed, and for which it has set p->decision.hello.
 * Returns PASS or a reason to drop. */
static __always_inline int hello_decide(context_t *ctx, struct packet *p,
					const struct dfw_vport_config *config)
{
	struct dfw_flow *flow = flow_find(p->slot, &p->key);
	int result, reason = VERDICT_PASS;
	__u32 before;
	bool stays;

	if (!flow || flow_hold(p, flow) != LOCK_TAKEN)
		return DFW_REASON_FLOW_BUSY;
	before = dfw_flow_hello(flow);
	/* Another CPU has meanwhile decided the flow under another version of the rules. */
	if (!flow_stamped(p, flow) || !before) {
		flow_unlock(flow);
		return DFW_REASON_FLOW_BUSY;
	}
	result = hello_advance(ctx, p, flow);
	p->decision.server_name = dfw_flow_hello(flow);
	if (result == HELLO_REFUSED) {
		reason = DFW_REASON_HELLO_SEGMENT;
	} else if (result != HELLO_MORE && flow->leg_flags[DFW_REPLY] & DFW_LEG_LINE) {
		if (result != HELLO_NAMED || !dfw_hello_undecided(before))
			server_name_recall(p, p->decision.server_name);
		reason = hello_judge(p, config, flow, dfw_hello_undecided(before));
	}
	stays = reason == VERDICT_PASS || result == HELLO_REFUSED;
	if (reason > VERDICT_PASS && !dfw_vport_monitors(config, p->now_ns)) {
		dfw_leg_count(&flow->legs[p->direction == DFW_OUT ? DFW_ORIG : DFW_REPLY],
			      -(__s64)p->headers.segments, -(__s64)p->headers.bytes);
	} else if (reason > VERDICT_PASS && !stays) { /* monitor mode keeps the denied flow */
		flow->on_change = DFW_ON_CHANGE_MONITORED;
		flow->leg_flags[DFW_REPLY] &= ~DFW_LEG_LINE;
		stays = true;
	}
	if (stays) {
		/* Report progress in the hello as a state change, so that other hosts get the flow
		 * together with its saved transcript. */
		track_done(p, config, flow,
			   p->decision.server_name == before ? flow->state : DFW_FLOW_DEAD);
		return reason;
	}
	p->decision.resets = reason > VERDICT_PASS;
	reason = p->decision.resets ? reason : VERDICT_PASS;
	flow_end(p, config, flow, reason);
	return reason;
}

#endif
