// SPDX-License-Identifier: GPL-2.0
/* Keeps the log of dropped packets for `dfwctl drops`. */
#include <limits.h>
#include <netinet/icmp6.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include <dfw/event.h>
#include <dfw/reason.h>

#include "common/base/addr.h"
#include "libdfw/model/vports/vport.h"
#include "libdfw/pins/drop_log.h"
#include "libdfw/pins/wire.h"
#include "common/base/clock.h"
#include "loader/state/events.h"
#include "loader/state/instance.h"
#include "loader/state/listener.h"
#include "loader/state/sibling_ring.h"
#include "common/base/log.h"
#include "libdfw/model/vports/remote_list.h"
#include "loader/state/vports.h"
#include "policy/followed.h"

#define ETHERTYPE_IP6	  0x86dd
#define ETHERTYPE_RARP	  0x8035
#define DHCP6_SERVER_PORT 547
#define LEARNING_US	  3000000 /* the longest that learning takes, in a failover */

enum start_up_kind {
	START_UP_OTHER,
	START_UP_CALL, /* multicast to routers or servers: MLD, router solicitation, DHCPv6 */
	START_UP_SOLICITATION,
	START_UP_ADVERTISEMENT,
	START_UP_NAMES, /* mDNS, LLMNR and their like: other UDP to the link's groups */
};

struct start_up {
	enum start_up_kind kind;
	struct dfw_addr source;
	struct dfw_addr target; /* in a solicitation or an advertisement */
};

static enum start_up_kind icmp6_start_up(uint8_t type, uint8_t hop_limit)
{
	switch (type) {
	case MLD_LISTENER_REPORT:
	case MLD_LISTENER_REDUCTION:
	case MLD2_LISTENER_REPORT:
		return hop_limit == 1 ? START_UP_CALL : START_UP_OTHER;
	case ND_ROUTER_SOLICIT:
		return hop_limit == 255 ? START_UP_CALL : START_UP_OTHER;
	case ND_NEIGHBOR_SOLICIT:
		return hop_limit == 255 ? START_UP_SOLICITATION : START_UP_OTHER;
	case ND_NEIGHBOR_ADVERT:
		return hop_limit == 255 ? START_UP_ADVERTISEMENT : START_UP_OTHER;
	}
	return START_UP_OTHER;
}

static const uint8_t *network_header(const struct dfw_packet_event *packet)
{
	return packet->frame + (packet->frame[12] == 0x81 ? 18 : 14);
}

/* Reads a packet to a multicast group of the link. Any other is START_UP_OTHER. */
static struct start_up read_start_up(const struct dfw_packet_event *packet)
{
	const uint8_t *ip = network_header(packet), *l4 = ip + 40;
	const uint8_t *end = packet->frame + packet->captured;
	struct start_up read = {};
	uint8_t protocol = ip[6];

	if (packet->event.ethertype != ETHERTYPE_IP6 || ip[24] != 0xff || ip[25] != 2)
		return read;
	if (protocol == IPPROTO_HOPOPTS && l4[1] == 0) {
		protocol = l4[0];
		l4 += 8;
	}
	if (l4 + 8 > end)
		return read;
	memcpy(&read.source, ip + 8, sizeof(read.source));
	memcpy(&read.target, l4 + 8, sizeof(read.target));
	if (protocol == IPPROTO_ICMPV6)
		read.kind = icmp6_start_up(l4[0], ip[7]);
	else if (protocol == IPPROTO_UDP)
		read.kind =
			(l4[2] << 8 | l4[3]) == DHCP6_SERVER_PORT ? START_UP_CALL : START_UP_NAMES;
	return read;
}

static bool was_given_ipv6(const struct vport_spec *spec)
{
	for (size_t i = 0; i < spec->nr_ips; i++)
		if (!addr_is_v4(&spec->ips[i].address))
			return true;
	return false;
}

/* Whether this is the link-local address derived from the frame's source MAC (EUI-64). */
static bool is_of_sender(const struct dfw_packet_event *packet, const struct dfw_addr *address)
{
	const struct dfw_addr own = addr_of_mac(packet->event.mac);

	return memcmp(&own, address, sizeof(own)) == 0;
}

static bool vm_starts_up(const struct dfw_packet_event *packet, const struct start_up *read,
			 struct dfw_addr *used)
{
	static const struct dfw_addr none;
	const bool unspecified = memcmp(&read->source, &none, sizeof(none)) == 0;

	*used = read->kind == START_UP_SOLICITATION && unspecified ? read->target : read->source;
	switch (read->kind) {
	case START_UP_CALL: /* the address may be a random one (RFC 7217) */
		return unspecified || addr_is_link_local6(&read->source);
	case START_UP_SOLICITATION:
		return unspecified || is_of_sender(packet, &read->source);
	case START_UP_ADVERTISEMENT:
		return is_of_sender(packet, &read->source) && is_of_sender(packet, &read->target);
	case START_UP_NAMES:
		return is_of_sender(packet, &read->source);
	default:
		return false;
	}
}

/*
 * Is the dropped packet part of IPv6's ordinary start-up, which every guest runs unasked? These
 * are the messages of a VM whose vport has no IPv6 address, and the multicast of a VM's neighbours
 * that only routers or other stations need. `spec` is the packet's vport.
 *
 * *used gets the address that the VM uses or asks for; for a neighbour's packet it is ::. The
 * packet is not harmless if another vport has that address.
 */
static bool is_ipv6_start_up(const struct dfw_packet_event *packet, const struct vport_spec *spec,
			     struct dfw_addr *used)
{
	const uint8_t reason = packet->event.reason;
	const bool moving = reason == DFW_REASON_MOVING;
	const struct start_up read = read_start_up(packet);

	*used = (struct dfw_addr){};
	if (packet->event.direction == DFW_OUT)
		return (moving ||
			(!was_given_ipv6(spec) &&
			 (reason == DFW_REASON_ND_SPOOF || reason == DFW_REASON_SOURCE_ADDRESS))) &&
		       vm_starts_up(packet, &read, used);
	return moving && (read.kind == START_UP_CALL || read.kind == START_UP_SOLICITATION);
}

/* Is this the broadcast by which QEMU or dfwd announces a VM that has migrated? It is a RARP
 * request about its own sender (RFC 903), and reaches the neighbours and the VM's old vport. */
static bool is_announcement(const struct dfw_packet_event *packet)
{
	static const uint8_t request[] = {0, 1, 8, 0, 6, 4, 0, 3};
	const uint8_t *rarp = network_header(packet);
	const uint8_t *source = packet->frame + 6, *sender = rarp + 8, *target = rarp + 18;

	if (packet->event.direction != DFW_IN || packet->event.ethertype != ETHERTYPE_RARP ||
	    target + 6 > packet->frame + packet->captured)
		return false;
	return packet->frame[0] == 0xff && memcmp(rarp, request, sizeof(request)) == 0 &&
	       memcmp(sender, source, 6) == 0 && memcmp(target, source, 6) == 0;
}

/* KubeVirt gives the bridges of a launcher addresses in 169.254.75.0/24, for its DHCP server. */
static bool is_launchers_address(const uint8_t ipv4[4])
{
	static const uint8_t subnet[] = {169, 254, 75};

	return memcmp(ipv4, subnet, sizeof(subnet)) == 0;
}

bool drop_is_launchers(const struct dfw_packet_event *packet, const struct vport_spec *spec)
{
	struct wire_packet wire;
	struct start_up read;
	struct dfw_addr used;

	if (packet->event.direction != DFW_OUT || spec_takes_mac(spec, packet->event.mac) ||
	    !tags_get(spec->tags, spec->nr_tags, FOLLOW_VM_TAG))
		return false;
	wire = wire_packet_read(packet);
	if (wire.arp_sender)
		return is_launchers_address(wire.arp_sender);
	if (wire.ip.family == AF_INET)
		return wire.ip.protocol == IPPROTO_IGMP ||
		       is_launchers_address(wire.ip.source.bytes + 12);
	read = read_start_up(packet);
	return vm_starts_up(packet, &read, &used);
}

static struct drop_log *drops;

/* A failure is not fatal: enforcement does not depend on this log. */
static int open_drops(void *part)
{
	const struct instance *instance = ((const struct drop_recorder *)part)->vports->instance;
	char path[PATH_MAX];
	int r;

	snprintf(path, sizeof(path), "%s/" DROP_LOG_FILE, instance->run_dir);
	r = drop_log_create(path, &drops);
	if (r < 0)
		log_errno(r, "%s: dropped packets are not kept for `dfwctl drops`", path);
	return 0;
}

static bool is_harmless(const struct drop_recorder *watchdog, const struct dfw_packet_event *packet)
{
	const struct vport *vport = watchdog->vports->slots[packet->event.slot];
	struct dfw_addr used;
	uint64_t space;

	if (packet->event.reason == DFW_REASON_FOR_OTHERS ||
	    packet->event.reason == DFW_REASON_ADOPTING ||
	    packet->event.reason == DFW_REASON_DESTINATION_MAC || is_announcement(packet))
		return true;
	/* The VM's broadcasts from its new host reach the device that it leaves behind. */
	if (vport && vport->spec->leaving && packet->event.reason == DFW_REASON_OWN_MAC)
		return true;
	if (vport && drop_is_launchers(packet, vport->spec))
		return true;
	if (!vport || !is_ipv6_start_up(packet, vport->spec, &used))
		return false;
	if (packet->event.direction == DFW_IN)
		return true;
	for (size_t n = 0; conflicting_space(vport->spec, n, &space); n++) {
		struct vport_search search = {.key = key_of_address(space, &used)};

		while (vport_index_next(&watchdog->vports->index, &search)) {
			const struct vport *other = watchdog->vports->slots[search.number];

			if (other && other != vport && specs_meet(other->spec, vport->spec) &&
			    spec_has(other->spec, &used))
				return false;
		}
	}
	return !remote_vports_owner(watchdog->remote, &used, vport->spec);
}

static bool vm_has(const struct vports *vports, const struct vport *vport,
		   const struct dfw_addr *address)
{
	EACH_SIBLING (vports, vport, sibling)
		if (spec_has(sibling->spec, address))
			return true;
	return spec_has(vport->spec, address);
}

/* The datapath takes the first use of any address for learning. In the log it is spoofing until
 * the address is learned, so that even a single forged packet is listed as such. */
static uint8_t logged_reason(const struct vports *vports, const struct dfw_packet_event *packet)
{
	const struct dfw_event *event = &packet->event;
	const struct vport *vport = vports->slots[event->slot];
	struct dfw_addr used;
	uint8_t spoofing;

	if (!vport || event->reason != DFW_REASON_ADDRESS_PENDING || event->direction != DFW_OUT)
		return event->reason;
	spoofing = drop_read_use(packet, &used);
	return vm_has(vports, vport, &used) ? event->reason : spoofing;
}

static void take_drop(void *part, const struct event_view *view)
{
	const struct drop_recorder *recorder = part;
	struct event_view logged = *view;
	struct dfw_packet_event packet;
	const struct vport *vport;

	if (!drops || !view->packet || view->event->reason == DFW_REASON_PASSED)
		return;
	packet = *view->packet;
	packet.event.reason = logged_reason(recorder->vports, &packet);
	logged.packet = &packet;
	vport = recorder->vports->slots[packet.event.slot];
	if (vport)
		logged.rule = string_or(recorder->blame(recorder->context, vport, &packet.event),
					view->rule);
	drop_log_add(drops, &logged, is_harmless(recorder, &packet));
}

/* Linux answers for a new address on all NICs of its VM. */
static void take_learned(void *part, char topic, const struct event_record *event)
{
	const struct vports *vports = ((const struct drop_recorder *)part)->vports;
	const int64_t since_us = event_time_us(monotonic_ns()) - LEARNING_US;
	const struct vport *vport;
	struct dfw_addr address;

	if (!drops || topic != EVENT_TOPIC_ADDRESS ||
	    (event->outcome != OUTCOME_LEARNED && event->outcome != OUTCOME_MOVED))
		return;
	vport = vports_find(vports, event->head.vport);
	if (!vport || addr_parse(event->address, &address) < 0)
		return;
	drop_log_excuse(drops, vport->spec->name, &address, since_us);
	EACH_SIBLING (vports, vport, sibling)
		drop_log_excuse(drops, sibling->spec->name, &address, since_us);
}

static void close_drops(void *watchdog)
{
	(void)watchdog;
	drop_log_close(drops);
	drops = NULL;
}

const struct listener listener_drop_log = {
	.types = HEARS(DFW_EVENT_DROP) | HEARS(DFW_EVENT_VERDICT),
	.open = open_drops,
	.take = take_drop,
	.take_own = take_learned,
	.close = close_drops,
};
