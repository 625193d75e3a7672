// SPDX-License-Identifier: GPL-2.0
/* The datapath at a vport's device. filter() decides a packet; README.md draws the programs. */
#include "bpf/parse/context.h"
#include "bpf/maps.h"

#include "bpf/action.h"
#include "bpf/hooks.h"
#include "bpf/names/server_name.h"
#include "bpf/parse/frame.h"
#include "bpf/track/match.h"
#include "bpf/track/siblings.h"
#include "bpf/requests.h"
#include "bpf/rules.h"

#define LOOKUP_TRIES 4

/* Stands for all programs of the slow path in one, see dfw_full. */
#define WHOLE_SLOW_PATH DFW_PROGRAMS

/*
 * Decides any packet, and returns its tc action. The fast path (fast_path.h) is a short cut through
 * these steps for the ordinary packets of existing flows.
 *
 * To keep the verifier's work small, the steps are spread over programs that hand the packet on.
 * `program` is a constant that names the one being compiled.
 */
static __always_inline int filter(context_t *ctx, struct packet *p,
				  const struct dfw_vport_config *config, const __u32 program)
{
	enum flow_match match = MATCH_AGAIN;
	struct dfw_flow *flow = NULL;

	/* Parse the headers, and guard against spoofing. */
	if (program == DFW_PROGRAM_PARSE || program == WHOLE_SLOW_PATH) {
		if (!parse_frame(ctx, p, config))
			return packet_leave(TC_ACT_UNSPEC);
		if (p->verdict == VERDICT_UNDECIDED)
			p->verdict = guard_packet(ctx, p, config);
		p->hash = flow_hash(&p->key);
		if (program == DFW_PROGRAM_PARSE)
			return hand_over(ctx, p, DFW_PROGRAM_DECIDE);
	}
	if (p->verdict == VERDICT_UNDECIDED && unlikely(config->next_sibling))
		config = sibling_with_flow(p, config);
	if (p->verdict != VERDICT_UNDECIDED)
		return give_verdict(ctx, p, config);

	/* Find the flow, and track it. */
	for (int i = 0; i < LOOKUP_TRIES && match == MATCH_AGAIN; i++) {
		flow = find_flow(p);
		match = match_flow(ctx, p, config, flow);
	}

	/* Without a flow, ask the rules. */
	if (match == MATCH_NONE)
		p->verdict = ask_rules(ctx, p, config, flow);
	else if (unlikely(match == MATCH_AGAIN))
		p->verdict = DFW_REASON_FLOW_BUSY;
	else if (p->verdict == VERDICT_PASS && unlikely(packet_reopens(p)))
		ask_rules_again(ctx, p, config, flow);
	if (unlikely(p->verdict == DFW_REASON_FLOW_LIMIT || p->verdict == DFW_REASON_FLOW_MEMORY))
		vport_note_shortage(p, config);

	/* Read what a passing packet announces or names, and give the verdict. */
	if (p->verdict == VERDICT_PASS && unlikely(packet_announces(p)))
		p->verdict = expect_related(ctx, p);
	if (p->verdict == VERDICT_PASS && unlikely(p->decision.hello)) {
		if (program != WHOLE_SLOW_PATH)
			return hand_over(ctx, p, DFW_PROGRAM_HELLO);
		p->verdict = hello_decide(ctx, p, config);
	} else if (p->verdict == VERDICT_PASS && unlikely(p->decision.has_dns)) {
		if (program != WHOLE_SLOW_PATH)
			return hand_over(ctx, p, DFW_PROGRAM_DNS);
		dns_read(ctx, p, config);
	}
	return give_verdict(ctx, p, config);
}

/* ---- The hooks ------------------------------------------------------------------------------- */

/* The ingress of a VM's device. */
SEC("tc")
int dfw_out(struct __sk_buff *skb)
{
	return enter_at_guest(skb, DFW_OUT);
}

/* Its egress. */
SEC("tc")
int dfw_in(struct __sk_buff *skb)
{
	return enter_at_guest(skb, DFW_IN);
}

SEC("tc")
int dfw_host_out(struct __sk_buff *skb)
{
	return enter_at_host(skb, DFW_OUT);
}

SEC("tc")
int dfw_host_in(struct __sk_buff *skb)
{
	return enter_at_host(skb, DFW_IN);
}

/* All four hooks continue here. */
SEC("tc")
int dfw_fast(struct __sk_buff *skb)
{
	return try_fast_path(skb);
}

/* ---- The slow path --------------------------------------------------------------------------- */

/* Continues with the packet that another program has handed over to `program`. */
static __always_inline int continue_in(context_t *ctx, const enum dfw_tail_call program)
{
	struct packet *p = packet_at(PACKET_INDEX_TRAFFIC);
	const struct dfw_vport_config *config = p ? vport_config(p->slot, p->bank) : NULL;

	if (!config)
		return TC_ACT_SHOT;
	if (program == DFW_PROGRAM_HELLO)
		p->verdict = hello_decide(ctx, p, config);
	else if (program == DFW_PROGRAM_DNS)
		dns_read(ctx, p, config);
	else
		return filter(ctx, p, config, program);
	return give_verdict(ctx, p, config);
}

SEC("tc")
int dfw_parse(struct __sk_buff *skb)
{
	return continue_in(skb, DFW_PROGRAM_PARSE);
}

SEC("tc")
int dfw_decide(struct __sk_buff *skb)
{
	return continue_in(skb, DFW_PROGRAM_DECIDE);
}

SEC("tc")
int dfw_hello(struct __sk_buff *skb)
{
	return continue_in(skb, DFW_PROGRAM_HELLO);
}

SEC("tc")
int dfw_dns(struct __sk_buff *skb)
{
	return continue_in(skb, DFW_PROGRAM_DNS);
}

/* The whole slow path in one program, for kernels that preempt BPF programs. Tail calls are not
 * allowed while preemption is disabled, so this program parses the packet again and decides it to
 * the end. The test bpf_verifier_stats keeps it well below the kernel's limit of 256 functions. */
SEC("?tc")
int dfw_full(struct __sk_buff *skb)
{
	const struct dfw_vport_config *config;
	struct packet *p = packet_receive(skb);

	if (!p)
		return packet_leave(TC_ACT_SHOT);
	config = vport_config(p->slot, p->bank);
	if (!config)
		return drop_unready(skb, p);
	return filter(skb, p, config, WHOLE_SLOW_PATH);
}

/* ---- Programs that decide nothing ------------------------------------------------------------ */

/* Runs after a vport's hooks during an upgrade. Clears the skb->mark by which the new programs
 * signal their verdict to the old ones, so that other software never sees it. */
SEC("tc")
int dfw_unmark(struct __sk_buff *skb)
{
	if (skb->mark == REJECT_MARK)
		skb->mark = 0;
	return TC_ACT_UNSPEC;
}

/* Every verifier refuses this program. Only the tests of a refused datapath load it. */
SEC("?tc")
int dfw_refused(struct __sk_buff *skb)
{
	__u32 zero = 0;
	__u64 *losses = bpf_map_lookup_elem(&event_losses, &zero);

	return losses[skb->len];
}

/* After a vport has passed a packet from its VM, and at the ingress of an uplink that dfwd has
 * found by itself. */
SEC("tc")
int dfw_bypass(struct __sk_buff *skb)
{
	return bypass_frame(skb);
}

/* The egress of such an uplink. */
SEC("tc")
int dfw_path_end(struct __sk_buff *skb)
{
	if (unlikely(path_marked(skb)))
		path_learn(skb, NULL, 0);
	return TC_ACT_UNSPEC;
}

/* An instance knows its programs by the maps that they refer to. */
static __always_inline void refer_to_instance(void)
{
	__asm__ volatile("" : : "r"(&path_state));
}

/* The hooks of an uplink that an operator has added. XDP needs paths without the bypass, too. */
SEC("tc")
int dfw_wire_in(struct __sk_buff *skb)
{
	refer_to_instance();
	path_mark(skb);
	if (bypass_epoch(context_now_ns()))
		context_tail_call(skb, &slow_path, DFW_PROGRAM_BYPASS);
	return TC_ACT_UNSPEC;
}

SEC("tc")
int dfw_wire_out(struct __sk_buff *skb)
{
	refer_to_instance();
	if (path_marked(skb))
		path_learn(skb, NULL, 0);
	return TC_ACT_UNSPEC;
}

SEC("tc")
int dfw_ips_in(struct __sk_buff *skb)
{
	return inspector_receive(skb);
}

SEC("tc")
int dfw_ips_out(struct __sk_buff *skb)
{
	return inspector_transmit(skb);
}

char LICENSE[] SEC("license") = "GPL";
