// SPDX-License-Identifier: GPL-2.0
/* Finds the first cause against the bypass at each device. */
#include <linux/fib_rules.h>
#include <linux/if_ether.h>
#include <linux/rtnetlink.h>
#include <linux/xfrm.h>

#include "common/base/hash.h"
#include "common/base/word_list.h"
#include "common/system/netlink.h"
#include "common/system/sysctl.h"
#include "libdfw/pins/hook_state.h"
#include "loader/bypass/admission.h"
#include "loader/kernel/netfilter.h"
#include "loader/host/host_devices.h"

/* Beside network cards, these devices need nothing but the frame to send it. */
#define PLAIN_KINDS "tun veth bond vlan vxlan"

/* dfwd attaches to at most so many devices by itself. Each attachment makes it wait. */
static constexpr size_t OWN_UPLINKS_MAX = 64;

/* What holds for the whole host, and changes without a notification. */
struct silent_facts {
	struct netfilter_rules rules;
	bool tracks, sees_bridges;
	bool has_ip_socket, hashes_ports;
};

struct survey {
	struct admission *admission;
	const struct vports *vports;
	const struct guard_scan *guards;
	struct link_table table;
	bool *is_used;	   /* for each device: it is the bridge of a vport */
	bool *has_upper;   /* a macvlan or the like takes frames from it */
	bool is_routing;   /* the host routes for a vport */
	size_t nr_lacking; /* admitted ports that lack hooks */

	bool has_facts; /* the rest is read when a device first needs it */
	struct silent_facts facts;
	enum dfw_bypass_cause host_cause, router_cause;
	const char *table_name; /* with the latest DFW_BYPASS_NETFILTER */
};

/* ---- The router ------------------------------------------------------------------------------ */

/* A socket for all protocols gets a frame before tc does, and one for IP only after it. */
static bool has_ip_socket(void)
{
	_cleanup_fclose_ FILE *file = fopen("/proc/thread-self/net/packet", "re");
	unsigned int protocol;
	char line[256];

	if (!file)
		return errno != ENOENT;
	while (fgets(line, sizeof(line), file))
		if (sscanf(line, "%*x %*u %*u %x", &protocol) == 1 &&
		    (protocol == ETH_P_IP || protocol == ETH_P_IPV6))
			return true;
	return false;
}

static int take_routing_rule(const struct nlmsghdr *header, void *is_plain)
{
	static constexpr uint32_t known = 1 << FRA_DST | 1 << FRA_SRC | 1 << FRA_PRIORITY |
					  1 << FRA_SUPPRESS_PREFIXLEN | 1 << FRA_TABLE |
					  1 << FRA_PAD | 1 << FRA_PROTOCOL;
	const struct fib_rule_hdr *rule = mnl_nlmsg_get_payload(header);
	const struct nlattr *attribute;

	if (rule->family != AF_INET && rule->family != AF_INET6)
		return MNL_CB_OK;
	*(bool *)is_plain &= !rule->tos;
	mnl_attr_for_each(attribute, header, sizeof(*rule))
	{
		const uint16_t type = mnl_attr_get_type(attribute);

		*(bool *)is_plain &= type < 32 && known & 1U << type;
	}
	return MNL_CB_OK;
}

static int note_any(const struct nlmsghdr *, void *any)
{
	*(bool *)any = true;
	return MNL_CB_STOP;
}

/* An association counts without a policy, since the kernel would drop what it has decrypted. */
static int read_ipsec(bool *is_used)
{
	struct nlmsghdr *policies = NETLINK_REQUEST(XFRM_MSG_GETPOLICY, struct xfrm_userpolicy_id);
	struct nlmsghdr *states = mnl_nlmsg_put_header((uint32_t[8]){});
	const int r = netlink_dump(NETLINK_XFRM, policies, note_any, is_used);

	if (r < 0 || *is_used)
		return r;
	states->nlmsg_type = XFRM_MSG_GETSA;
	return netlink_dump(NETLINK_XFRM, states, note_any, is_used);
}

static enum dfw_bypass_cause judge_router(const struct survey *survey)
{
	struct nlmsghdr *request = NETLINK_REQUEST(RTM_GETRULE, struct fib_rule_hdr);
	bool is_plain = !survey->facts.hashes_ports, has_ipsec = false;

	if (host_has_vport(survey->vports))
		return DFW_BYPASS_HOST_VPORT;
	if (survey->facts.has_ip_socket)
		return DFW_BYPASS_CAPTURE;
	if (netlink_dump(NETLINK_ROUTE, request, take_routing_rule, &is_plain) < 0 ||
	    read_ipsec(&has_ipsec) < 0)
		return DFW_BYPASS_UNKNOWN;
	if (!is_plain)
		return DFW_BYPASS_ROUTING;
	return has_ipsec ? DFW_BYPASS_IPSEC : DFW_BYPASS_NONE;
}

/* ---- What changes in silence ----------------------------------------------------------------- */

static struct silent_facts read_silent_facts(struct arena *arena, bool is_routing)
{
	struct silent_facts facts = {.tracks = netfilter_tracks(),
				     .sees_bridges = netfilter_sees_bridges()};

	netfilter_read_others(arena, &facts.rules);
	if (is_routing) {
		facts.has_ip_socket = has_ip_socket();
		facts.hashes_ports = sysctl_is_set("net/ipv4/fib_multipath_hash_policy") ||
				     sysctl_is_set("net/ipv6/fib_multipath_hash_policy");
	}
	return facts;
}

static uint64_t hash_facts(const struct silent_facts *facts)
{
	const bool bits[] = {facts->rules.on_bridges, facts->rules.on_routes, facts->tracks,
			     facts->sees_bridges,     facts->has_ip_socket,   facts->hashes_ports};

	return hash_bytes(0, bits, sizeof(bits));
}

static uint64_t hash_programs(uint64_t hash, const struct tcx_programs *programs)
{
	return hash_bytes(hash + programs->nr, programs->ids,
			  programs->nr * sizeof(programs->ids[0]));
}

uint64_t admission_silent_state(const struct admission *admission)
{
	_cleanup_arena_ struct arena arena = {};
	const struct silent_facts facts = read_silent_facts(&arena, admission->has_routes);
	uint64_t hash = hash_facts(&facts);
	struct tcx_programs programs;

	list_for_each (port, &admission->ports)
		for (int egress = 0; egress < HOOK_SIDES; egress++) {
			tcx_list(port->ifindex, egress, &programs);
			hash = hash_programs(hash, &programs);
		}
	return hash;
}

static void read_facts(struct survey *survey)
{
	struct arena *arena = &survey->admission->arena;

	if (survey->has_facts)
		return;
	survey->has_facts = true;
	survey->facts = read_silent_facts(arena, survey->is_routing);
	survey->admission->has_routes = survey->is_routing;
	survey->admission->silent_state = hash_facts(&survey->facts);
	if (netfilter_read_nftables(arena, survey->vports->instance->name, &survey->facts.rules) <
	    0)
		survey->host_cause = DFW_BYPASS_UNKNOWN;
	if (survey->is_routing)
		survey->router_cause = judge_router(survey);
}

/* ---- A device -------------------------------------------------------------------------------- */

static size_t position_of(const struct survey *survey, const struct link_event *link)
{
	return (size_t)(link - survey->table.links);
}

static bool is_plain_device(const struct survey *survey, const struct link_event *link)
{
	const bool joins_local_devices = streq(link->kind, "veth") && link->lower;

	if (link->kind[0] && !word_listed(PLAIN_KINDS, link->kind))
		return false;
	/* Open vSwitch in user space makes its ports promiscuous, and forwards their frames. */
	if (survey->table.ovs_in_user_space && link->promiscuous && !link->bridge)
		return false;
	return link->ethernet && link->master == link->bridge && !joins_local_devices &&
	       !link->switchdev && !link->takes_metadata &&
	       !survey->has_upper[position_of(survey, link)];
}

/* In EVPN the bridge gets the MACs behind a VXLAN device from BGP, instead of learning them. */
static enum dfw_bypass_cause judge_bridge(const struct link_event *bridge,
					  const struct link_event *port)
{
	if (!bridge)
		return DFW_BYPASS_UNKNOWN;
	if (bridge->is_captured)
		return DFW_BYPASS_CAPTURE;
	if (bridge->floods || (port->floods && !streq(port->kind, "vxlan")))
		return DFW_BYPASS_FLOODS;
	return bridge->counts_vlans ? DFW_BYPASS_VLAN_STATS : DFW_BYPASS_NONE;
}

/* `bridge` is null for a routed device. */
static enum dfw_bypass_cause judge_netfilter(struct survey *survey, const struct link_event *bridge,
					     const struct link_event *link)
{
	const struct silent_facts *facts = &survey->facts;
	const bool meets_ip = !bridge || facts->sees_bridges || bridge->calls_netfilter;
	const char *table = netfilter_on_device(&facts->rules, link);

	if (!table && bridge)
		table = facts->rules.on_bridges;
	if (!table && meets_ip)
		table = facts->rules.on_routes;
	survey->table_name = table;
	if (table)
		return DFW_BYPASS_NETFILTER;
	return meets_ip && facts->tracks ? DFW_BYPASS_CONNTRACK : DFW_BYPASS_NONE;
}

/* Adds the programs to the silent state, if the device is admitted. */
static enum dfw_bypass_cause judge_hooks(struct admission *admission, uint32_t ifindex)
{
	uint64_t hash = admission->silent_state;
	struct tcx_programs programs;
	struct tc_filters filters;

	for (int egress = 0; egress < HOOK_SIDES; egress++) {
		if (tcx_list(ifindex, egress, &programs) < 0 ||
		    tc_filters_list(ifindex, egress, &filters) < 0)
			return DFW_BYPASS_UNKNOWN;
		if (tc_filters_find(&filters, FILTER_FOREIGN))
			return DFW_BYPASS_FILTER;
		for (uint32_t i = 0; i < programs.nr; i++)
			if (!program_is_named(programs.ids[i], OWN_PROGRAMS))
				return DFW_BYPASS_FILTER;
		hash = hash_programs(hash, &programs);
	}
	admission->silent_state = hash;
	return DFW_BYPASS_NONE;
}

/* The one function that admits a device. */
static enum dfw_bypass_cause judge(struct survey *survey, const struct link_event *link,
				   bool lacks_hooks)
{
	const struct link_event *bridge = link_table_find(&survey->table, link->bridge);
	enum dfw_bypass_cause cause = DFW_BYPASS_NONE;

	if (!is_plain_device(survey, link))
		return DFW_BYPASS_DEVICE;
	if (link->bridge)
		cause = judge_bridge(bridge, link);
	if (cause)
		return cause;
	if (lacks_hooks && survey->vports->hooks->hook != HOOK_TCX)
		return DFW_BYPASS_NO_HOOK;
	if (survey->admission->ports.nr == DFW_MAX_BYPASS_PORTS ||
	    (lacks_hooks && survey->nr_lacking == OWN_UPLINKS_MAX))
		return DFW_BYPASS_UNKNOWN;
	read_facts(survey);
	cause = survey->host_cause;
	if (!cause && !bridge)
		cause = survey->router_cause;
	if (!cause)
		cause = judge_netfilter(survey, bridge, link);
	if (!cause)
		cause = judge_hooks(survey->admission, link->ifindex);
	return cause;
}

static void examine(struct survey *survey, const struct link_event *link, bool lacks_hooks)
{
	const enum dfw_bypass_cause cause = judge(survey, link, lacks_hooks);
	struct admission *admission = survey->admission;
	struct dfw_bypass *summary = &admission->summary;

	summary->nr_devices++;
	if (!cause) {
		*list_push(&admission->arena, &admission->ports) = (struct admitted_port){
			link->ifindex, {.bridge = link->bridge, .mtu = link->mtu}, lacks_hooks};
		summary->nr_admitted++;
		survey->nr_lacking += lacks_hooks;
	} else if (!summary->cause) {
		summary->cause = cause;
		device_name_bytes(link->name, summary->device);
		if (cause == DFW_BYPASS_NETFILTER)
			snprintf(summary->table, sizeof(summary->table), "%s", survey->table_name);
	}
}

/* ---- The host -------------------------------------------------------------------------------- */

static bool has_guest_vport(const struct survey *survey, const struct link_event *link)
{
	const struct vport *vport = vports_find_ifindex(survey->vports, link->ifindex);

	return vport && !spec_is_host(vport->spec);
}

/* Whether a device without a vport carries the VMs' frames to other hosts. */
static bool leads_out(const struct survey *survey, const struct link_event *link)
{
	const struct link_event *bridge = link_table_find(&survey->table, link->bridge);
	const struct scanned_device *guarded = guard_scan_find(survey->guards, link->ifindex);
	const bool is_trusted = (guarded && guarded->trusted) ||
				uplinks_find_ifindex(survey->vports->uplinks, link->ifindex);

	if (!link->up || (link->guest && !is_trusted))
		return false;
	if (bridge)
		return survey->is_used[position_of(survey, bridge)];
	return survey->is_routing && is_plain_device(survey, link);
}

static void note_roles(struct survey *survey, const struct link_event *link)
{
	const struct link_event *bridge = link_table_find(&survey->table, link->bridge);
	const struct link_event *lower = link_table_find(&survey->table, link->lower);

	if (lower && !word_listed(PLAIN_KINDS, link->kind))
		survey->has_upper[position_of(survey, lower)] = true;
	if (!has_guest_vport(survey, link))
		return;
	if (bridge)
		survey->is_used[position_of(survey, bridge)] = true;
	survey->is_routing |= !link->master && !link->reversed;
}

static void examine_all(struct survey *survey)
{
	const struct link_event *links = survey->table.links;
	struct arena *arena = &survey->admission->arena;

	survey->is_used = arena_new(arena, bool, survey->table.nr);
	survey->has_upper = arena_new(arena, bool, survey->table.nr);
	for (size_t i = 0; i < survey->table.nr; i++)
		note_roles(survey, &links[i]);
	for (size_t i = 0; i < survey->table.nr; i++) {
		if (has_guest_vport(survey, &links[i]))
			examine(survey, &links[i], false);
		else if (leads_out(survey, &links[i]))
			examine(survey, &links[i],
				!uplinks_find_ifindex(survey->vports->uplinks, links[i].ifindex));
	}
}

void admission_decide(struct admission *admission, const struct vports *vports,
		      const struct guard_scan *guards)
{
	struct survey survey = {.admission = admission, .vports = vports, .guards = guards};
	struct dfw_bypass *summary = &admission->summary;

	admission_free(admission);
	if (vports->instance->config.no_bypass)
		summary->cause = DFW_BYPASS_SETTING;
	else if (vports->nr && link_table_read(&survey.table) < 0)
		summary->cause = DFW_BYPASS_UNKNOWN;
	else
		examine_all(&survey);
	if (!summary->nr_devices && !summary->cause)
		summary->cause = DFW_BYPASS_NO_DEVICES;
	link_table_free(&survey.table);
}

void admission_free(struct admission *admission)
{
	arena_free(&admission->arena);
	*admission = (struct admission){};
}
