// SPDX-License-Identifier: GPL-2.0
/* Finds what a vport in monitor mode would lose to its guards and limits. Each logged drop is held
 * against the vport's present settings, so it stops counting once its cause is mended. */
#include "loader/serve/guard_drops.h"

#include <limits.h>
#include <netinet/icmp6.h>
#include <netinet/tcp.h>

#include "common/base/addr.h"
#include "common/base/clock.h"
#include "common/base/hash_table.h"
#include "libdfw/pins/drop_log.h"
#include "libdfw/pins/wire.h"
#include "loader/kernel/maps.h"
#include "loader/serve/flow_usage.h"
#include "loader/state/instance.h"
#include "loader/state/listener.h"
#include "loader/state/sibling_ring.h"

#define MAX_DROPS  8 /* of each vport */
#define RECENT_S   3600
#define PEAK_S	   86400 /* a load of the last day will come again */
#define LEARNING_S 2	 /* by then an address is learned, if the VM answers for it */

#define ROUTER_ADVICE "a router needs a profile with `guard-address off`"

enum harm {
	HARM_NONE,
	HARM_IF_RECENT, /* a fault of the network or the guest, which may have passed */
	HARM_POSSIBLE,
	HARM_CERTAIN,
};

struct judged_drop {
	const struct vports *vports;
	const struct vport *vport;
	const struct dfw_packet_event *packet;
	char subject[ADDR_TEXT_LEN];
	uint64_t ago_s;
	const char *advice; /* NULL: that of the reason */
};

static bool profile_has(const struct judged_drop *drop, uint32_t flag)
{
	return drop->vport->config.profile.flags & flag;
}

static enum harm harm_of_mac(struct judged_drop *drop, const uint8_t *mac)
{
	const struct vport_spec *spec = drop->vport->spec;

	if (!spec->nr_macs || !profile_has(drop, DFW_PROFILE_GUARD_MAC))
		return HARM_NONE;
	for (size_t i = 0; i < spec->nr_macs; i++)
		if (memcmp(spec->macs[i].bytes, mac, 6) == 0)
			return HARM_NONE;
	mac_format(mac, drop->subject);
	return HARM_CERTAIN;
}

/* Whether the vport has learned the address after the drop, even if it has ended or moved since. */
static bool was_learned_since(const struct judged_drop *drop, const struct dfw_addr *address)
{
	for (size_t i = 0; i < ARRAY_SIZE(drop->vport->kept); i++) {
		const struct kept_address *kept = &drop->vport->kept[i];

		if (memcmp(&kept->address, address, sizeof(*address)) == 0)
			return kept->kept_ns >= drop->packet->event.time_ns;
	}
	return false;
}

/* Whether another NIC of the VM has the address. Linux answers ARP for it on all of them. */
static bool is_of_sibling(const struct judged_drop *drop, const struct dfw_addr *address)
{
	EACH_SIBLING (drop->vports, drop->vport, sibling)
		if (spec_has(sibling->spec, address))
			return true;
	return false;
}

static enum harm harm_of_unlearned(struct judged_drop *drop, const struct dfw_addr *address)
{
	if (was_learned_since(drop, address))
		return HARM_NONE;
	if (drop->packet->event.reason == DFW_REASON_ARP_SPOOF && is_of_sibling(drop, address))
		return HARM_NONE;
	if (drop->packet->event.reason != DFW_REASON_SOURCE_ADDRESS) {
		drop->advice = "the address was not learned, and dfwd's log says why; VMs that use "
			       "it at the same time each need it as --shared-ip";
		return HARM_IF_RECENT;
	}
	drop->advice = "the VM sends from an address that it cannot learn: " ROUTER_ADVICE;
	if (drop->ago_s < LEARNING_S || drop->ago_s > RECENT_S)
		return HARM_POSSIBLE;
	return HARM_CERTAIN;
}

/* A probe for duplicate addresses has no source, and its loss does not stop the VM. */
static enum harm harm_of_address(struct judged_drop *drop, const struct dfw_addr *address)
{
	static const struct dfw_addr unspecified[] = {{}, {.bytes = {[10] = 0xff, 0xff}}};
	const struct vport_spec *spec = drop->vport->spec;

	if (!profile_has(drop, DFW_PROFILE_GUARD_ADDRESS) || spec_has(spec, address) ||
	    spec_has_within(spec, address) ||
	    addr_listed(unspecified, ARRAY_SIZE(unspecified), address))
		return HARM_NONE;
	addr_format(address, drop->subject);
	if (profile_has(drop, DFW_PROFILE_LEARN))
		return harm_of_unlearned(drop, address);
	/* Only the operator knows whether the address is fixed, and a standby shows no drops. */
	drop->advice =
		"add a fixed address by `--ip +ADDR`; if it changes or fails over, set "
		"`--learn` or `--shared-ip +ADDR` at each VM that may get it; " ROUTER_ADVICE;
	return drop->vport->config.nr_addresses ? HARM_CERTAIN : HARM_NONE;
}

static enum harm harm_of_spoofing(struct judged_drop *drop)
{
	const struct wire_packet wire = wire_packet_read(drop->packet);
	struct dfw_addr claimed = {.bytes = {[10] = 0xff, 0xff}};
	enum harm harm;

	if (wire.arp_sender) {
		if (harm_of_mac(drop, wire.arp_sender_mac) != HARM_NONE)
			return HARM_CERTAIN;
		memcpy(claimed.bytes + 12, wire.arp_sender, 4);
		return harm_of_address(drop, &claimed);
	}
	/* A guest's NAT lets these out untranslated once it has forgotten their connection. */
	if (wire.ip.tcp_flags > 0 && wire.ip.tcp_flags & (TH_FIN | TH_RST))
		return HARM_NONE;
	harm = harm_of_address(drop, &wire.ip.source);
	if (harm != HARM_NONE || !wire.nd_target || wire.ip.icmp_type != ND_NEIGHBOR_ADVERT)
		return harm;
	memcpy(&claimed, wire.nd_target, sizeof(claimed));
	return harm_of_address(drop, &claimed);
}

static enum harm harm_of_vlan(struct judged_drop *drop)
{
	const unsigned int vlan = drop->packet->event.key.vlan & 0xfff;

	if (drop->vport->config.vlans.words[vlan / 64] & 1ULL << vlan % 64)
		return HARM_NONE;
	if (vlan)
		snprintf(drop->subject, sizeof(drop->subject), "%u", vlan);
	return HARM_CERTAIN;
}

/* Multicast, such as LLDP, may have no listener. */
static enum harm harm_of_ethertype(struct judged_drop *drop)
{
	const uint16_t ethertype = drop->packet->event.ethertype;

	for (size_t i = 0; i < DFW_PROFILE_ETHERTYPES; i++)
		if (drop->vport->config.profile.ethertypes[i] == ethertype)
			return HARM_NONE;
	snprintf(drop->subject, sizeof(drop->subject), "0x%04x", ethertype);
	return drop->packet->frame[0] & 1 ? HARM_POSSIBLE : HARM_CERTAIN;
}

static enum harm harm_of_setting(struct judged_drop *drop)
{
	switch (drop->packet->event.reason) {
	case DFW_REASON_SOURCE_MAC:
		if (harm_of_mac(drop, drop->packet->event.mac) != HARM_NONE)
			return HARM_CERTAIN;
		return harm_of_spoofing(drop);
	case DFW_REASON_SOURCE_ADDRESS:
	case DFW_REASON_ARP_SPOOF:
	case DFW_REASON_ND_SPOOF:
		return harm_of_spoofing(drop);
	case DFW_REASON_VLAN:
		return harm_of_vlan(drop);
	case DFW_REASON_ETHERTYPE:
		return harm_of_ethertype(drop);
	case DFW_REASON_DHCP_SERVER: /* without the guard, the replies still need a rule */
		return profile_has(drop, DFW_PROFILE_GUARD_DHCP) ? HARM_CERTAIN : HARM_POSSIBLE;
	case DFW_REASON_ROUTER_ADVERTISEMENT:
		return profile_has(drop, DFW_PROFILE_GUARD_RA) ? HARM_CERTAIN : HARM_NONE;
	case DFW_REASON_FLOW_LIMIT: /* see judge_room() */
		return HARM_NONE;
	default:
		return HARM_POSSIBLE;
	}
}

static enum harm harm_of(struct judged_drop *drop)
{
	const struct dfw_event *event = &drop->packet->event;
	const bool is_multicast = drop->packet->frame[0] & 1;

	/* The pod may send before its vport is known to be a VM's, so the log cannot hide all. */
	if (drop_is_launchers(drop->packet, drop->vport->spec))
		return HARM_NONE;
	if (drop_is_by_setting(event))
		return harm_of_setting(drop);
	switch (event->reason) {
	/* The replay of the flow log judges the rules. */
	case DFW_REASON_PASSED ... DFW_REASON_REJECT_SILENT:
	/* A reply has ended a flow from a foreign source. The VM's own packets are judged above. */
	case DFW_REASON_SOURCE_ADDRESS:
	/* Every network has these, and no connection suffers. */
	case DFW_REASON_LLC:
	case DFW_REASON_VLAN:
	case DFW_REASON_TCP_NO_FLOW:
	case DFW_REASON_TCP_RST:
	case DFW_REASON_TCP_FLAGS:
	case DFW_REASON_PORT_ZERO:
	case DFW_REASON_ICMP_ERROR:
	case DFW_REASON_SYN_CHALLENGE:
	case DFW_REASON_SYN_PROVEN:
	case DFW_REASON_FLOW_KILLED:
	case DFW_REASON_MOVING:
	case DFW_REASON_ADDRESS_PENDING:
	case DFW_REASON_ADOPTING:
		return HARM_NONE;
	default:
		return event->direction == DFW_IN && is_multicast ? HARM_NONE : HARM_IF_RECENT;
	}
}

/* Returns the entry for this drop. In a full list, a certain one replaces another; else NULL. */
static struct guard_drop *entry_for(struct arena *arena, struct guard_drop_list *drops,
				    const struct guard_drop *drop)
{
	list_for_each (known, drops)
		if (known->reason == drop->reason && known->certain == drop->certain &&
		    streq(known->subject, drop->subject))
			return known;
	if (drops->nr < MAX_DROPS)
		return list_push(arena, drops);
	return drop->certain ? &drops->items[MAX_DROPS - 1] : NULL;
}

struct drop_search {
	const struct vports *vports;
	struct arena *arena;
	struct hash_table monitored;
	uint64_t now_ns;
};

static int judge_record(const struct drop_record *record, void *data)
{
	const struct drop_search *search = data;
	const struct dfw_event *event = &record->packet.event;
	struct monitored_vport *monitored = hash_table_find_name(&search->monitored, record->vport);
	struct judged_drop judged = {.vports = search->vports, .packet = &record->packet};
	struct guard_drop drop = {.reason = event->reason}, *entry;
	enum harm harm;

	if (!monitored)
		return 0;
	judged.vport = vports_find(search->vports, record->vport);
	drop.ago_s = (search->now_ns - MIN(event->time_ns, search->now_ns)) / SECOND_NS;
	judged.ago_s = drop.ago_s;
	harm = harm_of(&judged);
	if (harm == HARM_NONE || (harm == HARM_IF_RECENT && drop.ago_s > RECENT_S))
		return 0;
	drop.vport = monitored->vport;
	drop.subject = arena_strdup(search->arena, judged.subject);
	drop.advice = judged.advice;
	drop.certain = harm == HARM_CERTAIN;
	entry = entry_for(search->arena, &monitored->drops, &drop);
	if (entry)
		*entry = drop;
	return 0;
}

/* Adds a drop if the vport has ever been at its present `max-flows`, or is near it. */
static void judge_room(const struct vport *vport, struct arena *arena,
		       struct monitored_vport *monitored)
{
	struct dfw_vport_state state;
	struct flow_usage usage;

	if (map_get(vport->state, ONLY_KEY, &state) < 0)
		return;
	usage = flow_usage_of(vport, &state, INT64_MAX);
	if (!usage.no_room_ago_s.set && !dfw_flows_near_limit(usage.live_flows, usage.max_flows))
		return;
	*list_push(arena, &monitored->drops) = (struct guard_drop){
		.vport = monitored->vport,
		.reason = DFW_REASON_FLOW_LIMIT,
		.subject = "",
		.certain = usage.no_room_ago_s.set && usage.no_room_ago_s.value <= PEAK_S,
		.ago_s = (uint64_t)usage.no_room_ago_s.value,
		.advice = arena_printf(
			arena, "it %s its limit of %u flows: raise `max-flows` in its profile",
			usage.no_room_ago_s.set ? "has reached" : "is near",
			vport->config.profile.max_flows),
	};
}

/* Whether the VM has started behind this vport: it has got another device, or its first one had not
 * been used. A reboot that keeps the device is not noticed here. */
static bool has_booted(const struct vport *vport)
{
	struct dfw_vport_state state;

	if (vport->devices > 1)
		return true;
	if (!vport_has_device(vport) || vport->arrived_ns)
		return false;
	if (vport->spec->adopt_seconds != ADOPT_IF_BUSY)
		return vport->made_ns && !vport->late;
	return map_get(vport->state, ONLY_KEY, &state) == 0 && !state.adopts_until_ns;
}

void guard_drops_find(const struct vports *vports, struct arena *arena,
		      struct monitored_vport_list *monitored)
{
	struct drop_search search = {.vports = vports, .arena = arena, .now_ns = monotonic_ns()};
	struct unlisted_drops unlisted = {};
	char path[PATH_MAX];
	int r;

	list_for_each (one, monitored)
		hash_table_add_name(arena, &search.monitored, one->vport, one);
	snprintf(path, sizeof(path), "%s/" DROP_LOG_FILE, vports->instance->run_dir);
	r = drop_log_read(path, &(struct drop_filter){.hides = true}, judge_record, &search,
			  &unlisted);
	list_for_each (one, monitored) {
		/* The drops before a migration stay on the previous host. */
		const uint64_t arrived_ns = vports_find(vports, one->vport)->arrived_ns;
		const bool is_new = arrived_ns && search.now_ns - arrived_ns < RECENT_S * SECOND_NS;

		one->knows_drops = r == 0 && !is_new;
		one->booted = has_booted(vports_find(vports, one->vport));
		judge_room(vports_find(vports, one->vport), arena, one);
	}
}
