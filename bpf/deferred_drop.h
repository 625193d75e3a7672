/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_DEFERRED_DROP_H
#define DFW_BPF_DEFERRED_DROP_H

#include <dfw/own_host.h>

#include "bpf/answer.h"
#include "bpf/verdict.h"

/*
 * The host's firewall must drop only what is for the host. But tc runs before DNAT, which may
 * forward a packet for the host's address to a guest. So on a device that forwards, a denied packet
 * is marked instead of dropped, and an input chain of nftables drops it unless it was forwarded.
 *
 * Invariant: such a packet does not reach the host if the nftables ruleset is flushed. Its type is
 * set to PACKET_OTHERHOST, which the IP stack discards. Only a rule of dfwd's changes that back.
 */

#define LOOPBACK_IFINDEX 1 /* the device on which `dfwctl trace` runs its packets */

/* Forwarded packets should not be reported as dropped. A port is known to be forwarded once the
 * host has forwarded the reply to a denied packet. These two caches are indexed by a hash. They
 * affect only the reports, so collisions and races are harmless. */
#define FORWARD_CACHE	  1024
#define FORWARDED_PORT_NS (3600 * NS_PER_SECOND)

static __u64 deferred_flows[FORWARD_CACHE];
static struct forwarded_port {
	__u64 hash;
	__u64 until_ns;
} forwarded_ports[FORWARD_CACHE];

/* Hashes the local address, the protocol and the local port. */
static __always_inline __u64 local_port_hash(const struct packet *p)
{
	struct dfw_flow_key key = {.local = p->key.local, .protocol = p->key.protocol};

	if (p->key.protocol != PROTOCOL_ICMP && p->key.protocol != PROTOCOL_ICMP6)
		key.local_port = p->key.local_port;
	return flow_hash(&key);
}

/* Handles an outgoing packet that the host forwards with its own source address. If it is the reply
 * to a denied packet, remembers that its local port is forwarded by DNAT. */
static __always_inline void note_forwarded_reply(const struct packet *p)
{
	__u64 hash;

	if (!p->hash || deferred_flows[p->hash % FORWARD_CACHE] != p->hash)
		return;
	hash = local_port_hash(p);
	forwarded_ports[hash % FORWARD_CACHE].hash = hash;
	forwarded_ports[hash % FORWARD_CACHE].until_ns = p->now_ns + FORWARDED_PORT_NS;
}

static __always_inline bool port_is_forwarded(const struct packet *p)
{
	const __u64 hash = local_port_hash(p);
	const struct forwarded_port *port = &forwarded_ports[hash % FORWARD_CACHE];

	return port->hash == hash && p->now_ns < port->until_ns;
}

/* Must the drop of this incoming packet be left to nftables? That is so if the host may still
 * forward the packet, and on a device without Ethernet headers, where the datapath cannot send a
 * rejection itself. */
static __always_inline bool drop_must_wait(context_t *ctx, const struct packet *p)
{
	if (ctx->ifindex == LOOPBACK_IFINDEX || !context_for_host(ctx))
		return false;
	if (p->headers.ethertype != ETH_P_IP && p->headers.ethertype != ETH_P_IPV6)
		return false;
	if (p->headers.no_ethernet)
		return true;
	/* Nothing from fe80::/16 is forwarded, and nftables may answer it on another link. */
	if (p->key.remote.bytes[0] == 0xfe && p->key.remote.bytes[1] == 0x80)
		return false;
	return context_forwards(ctx, p->headers.ethertype == ETH_P_IPV6);
}

static __always_inline bool may_reject(struct packet *p, const struct dfw_vport_config *config)
{
	struct dfw_vport_state *state = vport_state(p->slot);
	const __u32 per_second = config->profile.reject_per_second;

	return state && per_second && answerable(p) &&
	       bucket_take(&state->bucket_reject_ns, p->now_ns, per_second, per_second);
}

/* Leaves the drop of a packet to nftables, and sets p->decision.deferred. In monitor mode the
 * packet stays unchanged. Returns true if it is for a forwarded port, and is not to be counted or
 * reported. */
static __always_inline bool defer_drop(context_t *ctx, struct packet *p,
				       const struct dfw_vport_config *config)
{
	bool forwarded;

	deferred_flows[p->hash % FORWARD_CACHE] = p->hash;
	forwarded = port_is_forwarded(p);
	if (dfw_vport_monitors(config, p->now_ns))
		return forwarded;
	if (!context_set_for_others(ctx))
		return false;
	p->decision.deferred = true;
	if (forwarded && p->verdict == DFW_REASON_REJECTED)
		ctx->priority = DFW_PRIORITY_REFUSED;
	else if (forwarded)
		ctx->priority = DFW_PRIORITY_FORWARDED;
	else if ((p->verdict == DFW_REASON_REJECTED || p->decision.resets) && may_reject(p, config))
		ctx->priority = DFW_PRIORITY_REJECTED;
	else
		ctx->priority = DFW_PRIORITY_DENIED;
	return forwarded;
}

/* Finishes the decision about a packet of a host's vport. Returns true if the packet goes on
 * without being counted. */
DFW_STEP bool host_lets_go(context_t *ctx, struct packet *p, const struct dfw_vport_config *config)
{
	if (!p || !config)
		return false;
	if (p->decision.masqueraded) {
		note_forwarded_reply(p);
		return true;
	}
	if (p->verdict == VERDICT_PASS && !p->decision.would_drop)
		return false;
	/* Let outgoing RSTs pass: those by which nftables rejects a packet have no flow. */
	if (p->direction == DFW_OUT)
		return p->key.protocol == PROTOCOL_TCP && p->headers.tcp_flags & TCP_RST;
	if (p->verdict == DFW_REASON_SYN_CHALLENGE || p->verdict == DFW_REASON_SYN_PROVEN)
		return false;
	return drop_must_wait(ctx, p) && defer_drop(ctx, p, config);
}

#endif
