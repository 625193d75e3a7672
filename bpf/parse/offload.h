/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_BPF_OFFLOAD_H
#define DFW_BPF_OFFLOAD_H

#include "bpf/track/flow.h"
#include "bpf/parse/parse.h"
#include "bpf/guard/spoof.h"

/*
 * Validates a frame's offload metadata. The metadata ask the kernel or a NIC to fill in a checksum
 * or to segment the frame, and both happen after the verdict. A guest writes them itself, in the
 * virtio-net header (virtio 1.3, section 5.1.6.2), and so does a container with a packet socket.
 *
 * Invariant: offload changes no byte that a verdict depends on, except for the lengths and sequence
 * numbers that correct segmentation adjusts. Therefore:
 *   - A checksum goes into the checksum field of the parsed transport header, or into that of a
 *     tunneled packet which lies entirely behind the parsed headers.
 *   - The GSO type names that header's protocol, and names a tunnel exactly if there is one. The
 *     header offsets of a tunnel are the real ones.
 *   - A GSO frame ends with its IP packet, since segmentation would turn padding into payload.
 *   - Fragments and ARP have no offload.
 *
 * Both directions are checked, because the sender of an inbound frame may have no vport.
 */

#define CHECKSUM_FIELD_BYTES 2
#define NO_CHECKSUM_FIELD    0x10000 /* differs from every 16-bit offset */
#define GRE_HEADER_BYTES     4
#define ESP_HEADER_BYTES     8
#define LLC_ADDRESS_BYTES    2
/* The longest IP header of a tunneled packet, with its options or extension headers. */
#define INNER_IP_BYTES_MAX 256

/* Returns the offset of the checksum field in a header of this IP protocol. */
static __always_inline __u32 checksum_field(__u8 protocol)
{
	switch (protocol) {
	case PROTOCOL_TCP:
		return offsetof(struct tcp, checksum);
	case PROTOCOL_UDP:
		return offsetof(struct udp, checksum);
	case PROTOCOL_ICMP:
	case PROTOCOL_ICMP6:
		return offsetof(struct icmp, checksum);
	case PROTOCOL_GRE:
		return 4; /* RFC 2784 2.1 */
	case PROTOCOL_SCTP:
		return 8; /* RFC 9260 3.1 */
	}
	return NO_CHECKSUM_FIELD;
}

/* Does the checksum go into the transport header that was parsed? */
static __always_inline bool checksum_is_outer(const struct packet *p,
					      struct checksum_request checksum)
{
	return checksum.start == p->headers.l4_offset &&
	       checksum.field == checksum_field(p->key.protocol);
}

/* Returns the frame offset from which a tunneled packet may begin. Returns 0 for protocols whose
 * payload the firewall may read: they never count as tunnels, or offload could change that
 * payload. */
static __always_inline __u32 tunnel_payload(const struct packet *p)
{
	if (!p->headers.l4_offset) /* not IP: MPLS or PPPoE, for example */
		return p->headers.l3_offset + LLC_ADDRESS_BYTES;
	switch (p->key.protocol) {
	case PROTOCOL_TCP:
	case PROTOCOL_SCTP:
	case PROTOCOL_ICMP:
	case PROTOCOL_ICMP6:
	case PROTOCOL_IGMP:
		return 0;
	case PROTOCOL_UDP:
		/* Test only the destination port: a tunnel's source port is a hash, and may have
		 * any value. */
		if (p->headers.destination_port == DNS_PORT ||
		    p->headers.destination_port == DHCP_CLIENT ||
		    p->headers.destination_port == DHCP6_CLIENT)
			return 0;
		return p->headers.l4_offset + sizeof(struct udp);
	case PROTOCOL_GRE:
		return p->headers.l4_offset + GRE_HEADER_BYTES;
	}
	return p->headers.l4_offset;
}

/* Is there an IP header at the frame offset `at`, whose transport header begins at `start` and has
 * its checksum at the offset `field`? Returns the IP version, or 0. */
DFW_STEP int inner_ip_version(context_t *ctx, __u32 at, __u32 start, __u32 field)
{
	const __u32 header_bytes = start - at, available = context_bytes(ctx) - at;
	union {
		struct ip4 v4;
		struct ip6_words v6;
	} ip __attribute__((aligned(8)));
	bool fits;

	if (!context_load(ctx, at, &ip, offsetof(struct ip4, source)))
		return 0;
	if (ip.v4.version_ihl >> 4 == 4) {
		fits = (ip.v4.version_ihl & 15) * 4U == header_bytes &&
		       bpf_ntohs(ip.v4.total_bytes) <= available &&
		       checksum_field(ip.v4.protocol) == field;
		return fits ? 4 : 0;
	}
	if (ip.v4.version_ihl >> 4 != 6 || header_bytes < sizeof(ip.v6) ||
	    bpf_ntohs(ip.v6.payload_bytes) + sizeof(ip.v6) > available)
		return 0;
	if (header_bytes == sizeof(ip.v6))
		fits = checksum_field(ip.v6.next_header) == field;
	else
		fits = ip.v6.next_header == PROTOCOL_HOP_BY_HOP ||
		       ip.v6.next_header == PROTOCOL_ROUTING ||
		       ip.v6.next_header == PROTOCOL_DESTINATION;
	return fits ? 6 : 0;
}

/* Does a checksum belong to a packet that begins at the frame offset `payload` or later? The search
 * for its IP header goes backwards from `start`, so it works for any encapsulation on any port. */
static __always_inline bool checksum_is_inner(context_t *ctx, __u32 payload, __u32 start,
					      __u32 field)
{
	for (__u32 bytes = sizeof(struct ip4); bytes <= INNER_IP_BYTES_MAX; bytes += 4) {
		if (payload + bytes > start)
			return false;
		if (inner_ip_version(ctx, start - bytes, start, field))
			return true;
	}
	return false;
}

/* Checks a checksum request that is not for the parsed transport header. */
static __always_inline bool tunnel_checksum_ok(context_t *ctx, const struct packet *p,
					       struct checksum_request checksum)
{
	const __u64 end = (__u64)checksum.start + checksum.field + CHECKSUM_FIELD_BYTES;
	const __u32 payload = tunnel_payload(p);

	if (!payload || end > p->headers.l3_offset + p->headers.bytes)
		return false;
	/* IPsec offload encrypts after this hook, and transport mode has no inner IP header. */
	if (p->key.protocol == PROTOCOL_ESP)
		return checksum.start >= payload + ESP_HEADER_BYTES;
	return checksum_is_inner(ctx, payload, checksum.start, checksum.field);
}

/* Does the GSO type suit the transport header that has its checksum at the offset `field`? */
static __always_inline bool gso_protocol_ok(context_t *ctx, __u32 type, __u32 field, bool v6)
{
	switch (type & GSO_PROTOCOLS) {
	case GSO_TCPV4:
		return field == checksum_field(PROTOCOL_TCP) && !v6;
	case GSO_TCPV6:
		return field == checksum_field(PROTOCOL_TCP) && v6;
	case GSO_UDP_SEGMENTS:
		return field == checksum_field(PROTOCOL_UDP);
	case GSO_UDP_FRAGMENTS: /* fragment offsets count in units of 8 bytes (RFC 791 3.1) */
		return field == checksum_field(PROTOCOL_UDP) && context_gso_size(ctx) % 8 == 0;
	case GSO_SCTP:
		return field == checksum_field(PROTOCOL_SCTP);
	}
	return false;
}

/* Would the segments of this packet carry just what the firewall has seen? */
static __always_inline bool may_be_segmented(context_t *ctx, const struct packet *p)
{
	if (p->key.protocol == PROTOCOL_TCP && p->headers.tcp_flags & (TCP_SYN | TCP_RST))
		return false;
	return p->headers.l3_offset + p->headers.bytes >= context_bytes(ctx);
}

/* Checks the GSO metadata of a frame whose checksum request has passed tunnel_checksum_ok. */
DFW_STEP bool tunnel_gso_ok(context_t *ctx, const struct packet *p, __u32 type)
{
	struct checksum_request checksum;
	struct tunnel_offsets offsets;
	int version;

	if (!p)
		return false;
	if (!p->headers.l4_offset) /* only tunnels over IP have a GSO type of their own */
		return true;
	if (p->key.protocol != PROTOCOL_UDP)
		return type & GSO_IP_TUNNELS && !(type & GSO_UDP_TUNNELS);
	if (!(type & GSO_UDP_TUNNELS))
		return false;
	if (!(type & GSO_UNTRUSTED)) /* the kernel has set the offsets */
		return true;
	checksum = context_checksum_request(ctx);
	offsets = context_tunnel_offsets(ctx);
	if (offsets.outer_transport != p->headers.l4_offset ||
	    offsets.inner_network < p->headers.l4_offset + sizeof(struct udp) ||
	    offsets.inner_network + sizeof(struct ip4) > checksum.start)
		return false;
	version = inner_ip_version(ctx, offsets.inner_network, checksum.start, checksum.field);
	return version && gso_protocol_ok(ctx, type, checksum.field, version == 6);
}

static __always_inline bool may_be_offloaded(const struct packet *p)
{
	if (!p->headers.l4_offset)
		return p->headers.ethertype != ETH_P_ARP && p->headers.ethertype != ETH_P_RARP;
	return !(p->flags & PACKET_FRAGMENT_HEADER);
}

/* Checks the metadata of a parsed frame, and changes nothing. `partial`: the frame requests a
 * checksum. The metadata must be readable, see context_infers. */
DFW_STEP bool offload_metadata_ok(context_t *ctx, const struct packet *p, bool partial)
{
	bool tunneled = false;
	__u32 type;

	if (!p)
		return false;
	if (partial) {
		const struct checksum_request checksum = context_checksum_request(ctx);

		tunneled = !checksum_is_outer(p, checksum);
		if (!may_be_offloaded(p) || (tunneled && !tunnel_checksum_ok(ctx, p, checksum)))
			return false;
	}
	if (!context_is_gso(ctx))
		return true;
	type = context_gso_type(ctx);
	/* The host's own stack and receive offload are trusted. A container's stack is not, since
	 * the container can edit a frame after the kernel has described it. */
	if (!(type & GSO_UNTRUSTED) && (p->direction == DFW_IN || !partial))
		return true;
	if (!may_be_offloaded(p) || !may_be_segmented(ctx, p))
		return false;
	if (tunneled)
		return tunnel_gso_ok(ctx, p, type);
	return !(type & (GSO_IP_TUNNELS | GSO_UDP_TUNNELS)) &&
	       gso_protocol_ok(ctx, type, checksum_field(p->key.protocol), p->flags & PACKET_V6);
}

/* The check of the fast path, for TCP and UDP. The usual frames need no call. False leaves the
 * frame to the slow path. */
static __always_inline bool offload_fast_ok(context_t *ctx, const struct packet *p, bool partial)
{
	const bool gso = context_is_gso(ctx);

	if (!partial && !gso)
		return true;
	if (context_infers())
		return false;
	if (likely(!gso && checksum_is_outer(p, context_checksum_request(ctx))))
		return true;
	return offload_metadata_ok(ctx, p, partial);
}

/* The weaker check for a locked-down kernel, whose offload metadata cannot be read: a VM's checksum
 * must start behind the IP header. SECURITY.md describes the remaining risk. A refused frame may be
 * truncated. */
static __always_inline bool offload_hidden_ok(context_t *ctx, const struct packet *p, bool partial)
{
	if (!may_be_offloaded(p) || (context_is_gso(ctx) && !may_be_segmented(ctx, p)))
		return false;
	if (!partial || !p->headers.l4_offset || p->direction == DFW_IN)
		return true;
	/* The verdict on ICMP depends on its body, and no common stack offloads its checksum. */
	if (p->key.protocol == PROTOCOL_ICMP || p->key.protocol == PROTOCOL_ICMP6)
		return false;
	return context_checksum_not_before(ctx, p->headers.l4_offset);
}

/* The check of the slow path, for a frame of any kind whose headers are parsed. */
static __always_inline bool offload_ok(context_t *ctx, const struct packet *p,
				       const struct dfw_vport_config *config)
{
	const bool partial = context_ip_summed(ctx) == CHECKSUM_PARTIAL;

	if (!partial && !context_is_gso(ctx))
		return true;
	/* The host may use any offload that its NIC has. */
	if (config->flags & DFW_VPORT_HOST && p->direction == DFW_OUT)
		return true;
	if (context_infers())
		return offload_hidden_ok(ctx, p, partial);
	return offload_metadata_ok(ctx, p, partial);
}

#endif
