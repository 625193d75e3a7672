// SPDX-License-Identifier: GPL-2.0
/* Grants and ends the lease of the bypass. */
#include <linux/neighbour.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/rtnetlink.h>
#include <linux/xfrm.h>

#include "common/base/clock.h"
#include "common/base/sorted.h"
#include "common/system/netlink.h"
#include "loader/bypass/bypass.h"
#include "loader/kernel/maps.h"

static constexpr uint64_t LEASE_NS = 900'000'000;
static constexpr uint64_t RENEWAL_NS = 400'000'000;
static constexpr uint64_t LONGEST_PAUSE_NS = 8'000'000'000;
/* Examinations take at most this part of dfwd's time after changes, and while they only retry. */
static constexpr uint64_t BUSY_SHARE = 10;
static constexpr uint64_t IDLE_SHARE = 100;
/* More notifications in a row than these count as a change, so that a flood cannot hold dfwd up. */
static constexpr size_t NEWS_MAX = 1000;

#define GROUP(number) (1U << ((number) - 1))

static const struct object *object_of(const struct bypass *bypass)
{
	return bypass->vports->object;
}

/* ---- The lease ------------------------------------------------------------------------------- */

static struct dfw_bypass read_lease(const struct bypass *bypass)
{
	struct dfw_bypass lease;

	if (map_get(object_of(bypass)->bypass_lease, ONLY_KEY, &lease) < 0)
		return (struct dfw_bypass){};
	return lease;
}

static void write_lease(struct bypass *bypass, const struct dfw_bypass *lease)
{
	bypass->has_lease = map_put(object_of(bypass)->bypass_lease, ONLY_KEY, lease) == 0 &&
			    lease->until_ns != 0;
}

static uint32_t next_epoch(uint32_t epoch)
{
	return epoch == UINT32_MAX ? 1 : epoch + 1;
}

static void void_paths(struct bypass *bypass)
{
	struct dfw_bypass lease = read_lease(bypass);

	lease.epoch = next_epoch(lease.epoch);
	write_lease(bypass, &lease);
}

/* ---- Notifications --------------------------------------------------------------------------- */

struct news {
	size_t nr;
	bool has_change;
	bool has_moved_mac;
};

static int take_news(const struct nlmsghdr *header, void *data)
{
	const struct ndmsg *neighbour = mnl_nlmsg_get_payload(header);
	struct news *news = data;

	switch (header->nlmsg_type) {
	case RTM_NEWNEIGH:
	case RTM_DELNEIGH:
	case RTM_GETNEIGH:
		news->has_moved_mac |= neighbour->ndm_family == AF_BRIDGE;
		break;
	/* A queue is no filter, and an element of a set no rule. */
	case RTM_NEWQDISC:
	case NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWSETELEM:
	case NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_DELSETELEM:
	case NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWGEN:
		break;
	default:
		news->has_change = true;
	}
	if (!news->has_change && ++news->nr < NEWS_MAX)
		return MNL_CB_OK;
	errno = ENOBUFS;
	return MNL_CB_ERROR;
}

static void read_news(void *data, uint32_t)
{
	struct bypass *bypass = data;
	struct news news = {};

	for (size_t i = 0; i < ARRAY_SIZE(bypass->sockets); i++)
		if (bypass->sockets[i] && netlink_read(bypass->sockets[i], take_news, &news) < 0)
			bypass_stop(bypass);
	if (news.has_moved_mac && bypass->has_lease)
		void_paths(bypass);
}

static void stop_listening(struct bypass *bypass)
{
	for (size_t i = 0; i < ARRAY_SIZE(bypass->sockets); i++) {
		if (bypass->sockets[i])
			loop_remove(bypass->loop, mnl_socket_get_fd(bypass->sockets[i]));
		netlink_close(&bypass->sockets[i]);
	}
}

static int listen_to(struct bypass *bypass, size_t i, int bus, unsigned int groups)
{
	const int r = netlink_watch(bus, groups, &bypass->sockets[i]);

	if (r < 0)
		return r;
	return loop_add(bypass->loop, mnl_socket_get_fd(bypass->sockets[i]), EPOLLIN, read_news,
			bypass);
}

static int start_listening(struct bypass *bypass, bool to_ipsec)
{
	int vlans = RTNLGRP_BRVLAN;
	int r = listen_to(bypass, 0, NETLINK_ROUTE,
			  GROUP(RTNLGRP_LINK) | GROUP(RTNLGRP_NEIGH) | GROUP(RTNLGRP_TC) |
				  GROUP(RTNLGRP_IPV4_RULE) | GROUP(RTNLGRP_IPV6_RULE));

	if (r == 0 && mnl_socket_setsockopt(bypass->sockets[0], NETLINK_ADD_MEMBERSHIP, &vlans,
					    sizeof(vlans)) < 0)
		r = -errno;
	if (r == 0)
		r = listen_to(bypass, 1, NETLINK_NETFILTER, GROUP(NFNLGRP_NFTABLES));
	if (r == 0 && to_ipsec)
		r = listen_to(bypass, 2, NETLINK_XFRM,
			      GROUP(XFRMNLGRP_SA) | GROUP(XFRMNLGRP_POLICY));
	return r;
}

/* ---- Ports ----------------------------------------------------------------------------------- */

static const struct admitted_port *find_port(const struct bypass *bypass, uint32_t ifindex)
{
	const struct admitted_ports *ports = &bypass->admission.ports;

	static_assert(offsetof(struct admitted_port, ifindex) == 0, "compare_u32() finds a port");
	if (!ports->nr)
		return nullptr;
	return bsearch(&ifindex, ports->items, ports->nr, sizeof(*ports->items), compare_u32);
}

static int write_ports(const struct bypass *bypass)
{
	_cleanup_arena_ struct arena arena = {};
	const int map = object_of(bypass)->bypass_ports;
	const struct map_keys present = map_list_keys(map, &arena);
	int r = 0;

	list_for_each (ifindex, &present)
		if (r == 0 && !find_port(bypass, *ifindex))
			r = map_remove(map, ifindex);
	list_for_each (port, &bypass->admission.ports)
		if (r == 0)
			r = map_put(map, &port->ifindex, &port->port);
	return r;
}

static void release_uplink(struct own_uplink *uplink)
{
	for (size_t side = 0; side < HOOK_SIDES; side++)
		cleanup_close(&uplink->links[side]);
}

/* Returns whether a device has lost hooks. */
static bool release_uplinks(struct bypass *bypass)
{
	const size_t nr_before = bypass->uplinks.nr;

	for (size_t i = nr_before; i > 0; i--) {
		struct own_uplink *uplink = &bypass->uplinks.items[i - 1];
		const struct admitted_port *port = find_port(bypass, uplink->ifindex);

		if (port && port->lacks_hooks && hooks_link_lives(uplink->links[0]))
			continue;
		release_uplink(uplink);
		*uplink = bypass->uplinks.items[bypass->uplinks.nr - 1];
		bypass->uplinks.nr--;
	}
	return bypass->uplinks.nr != nr_before;
}

static bool is_own_uplink(const struct bypass *bypass, uint32_t ifindex)
{
	list_for_each (uplink, &bypass->uplinks)
		if (uplink->ifindex == ifindex)
			return true;
	return false;
}

/* Returns whether a device has lacked its hooks. They come last, so that a vport that the device
 * may get decides first. */
static bool attach_uplinks(struct bypass *bypass)
{
	const struct programs *programs = &object_of(bypass)->programs;
	bool has_lacked = false;

	list_for_each (port, &bypass->admission.ports) {
		struct own_uplink uplink = {port->ifindex, {-1, -1}};

		if (!port->lacks_hooks || is_own_uplink(bypass, port->ifindex))
			continue;
		has_lacked = true;
		uplink.links[0] = hooks_link_last(port->ifindex, false, programs->bypass);
		uplink.links[1] = hooks_link_last(port->ifindex, true, programs->path_end);
		if (uplink.links[0] >= 0 && uplink.links[1] >= 0)
			*list_push(&bypass->arena, &bypass->uplinks) = uplink;
		else
			release_uplink(&uplink);
	}
	return has_lacked;
}

/* ---- Examining ------------------------------------------------------------------------------- */

/* Decides, and makes the hooks and the listening fit. Returns whether the decision still holds. */
static bool decide(struct bypass *bypass)
{
	struct admission *admission = &bypass->admission;
	bool holds;

	admission_decide(admission, bypass->vports, bypass->guards);
	holds = !release_uplinks(bypass);
	if (attach_uplinks(bypass))
		holds = false;
	if (!admission->ports.nr) {
		stop_listening(bypass);
		return true;
	}
	if (bypass->sockets[0] && (bypass->sockets[2] || !admission->has_routes))
		return holds;
	stop_listening(bypass);
	if (start_listening(bypass, admission->has_routes) < 0)
		stop_listening(bypass);
	return false;
}

static void examine_host(struct bypass *bypass)
{
	uint64_t begin_ns = monotonic_ns(), end_ns;
	bool holds = decide(bypass);
	struct dfw_bypass lease;

	if (!holds) {
		begin_ns = monotonic_ns();
		holds = decide(bypass);
	}
	object_stop_bypass(object_of(bypass));
	lease = bypass->admission.summary;
	if (write_ports(bypass) < 0 || !holds)
		lease = (struct dfw_bypass){.cause = DFW_BYPASS_UNKNOWN};
	lease.epoch = next_epoch(read_lease(bypass).epoch);
	if (lease.nr_admitted)
		lease.until_ns = begin_ns + LEASE_NS;
	write_lease(bypass, &lease);
	end_ns = monotonic_ns();
	bypass->changes = bypass->vports->changes;
	bypass->renew_ns = begin_ns + RENEWAL_NS;
	bypass->rested_ns = end_ns + BUSY_SHARE * (end_ns - begin_ns);
	bypass->pause_ns = MIN(MAX(2 * bypass->pause_ns, RENEWAL_NS), LONGEST_PAUSE_NS);
	bypass->retry_ns = UINT64_MAX;
	if (lease.cause)
		bypass->retry_ns = end_ns + MAX(bypass->pause_ns, IDLE_SHARE * (end_ns - begin_ns));
}

/* ---- The ticks ------------------------------------------------------------------------------- */

void bypass_stop(struct bypass *bypass)
{
	object_stop_bypass(object_of(bypass));
	stop_listening(bypass);
	bypass->has_lease = false;
	bypass->retry_ns = bypass->pause_ns = 0;
}

/* The notifications are read first, since dfwd may have hung. */
static void renew(struct bypass *bypass, uint64_t now_ns)
{
	struct dfw_bypass lease;

	read_news(bypass, 0);
	if (!bypass->has_lease ||
	    admission_silent_state(&bypass->admission) != bypass->admission.silent_state) {
		bypass_stop(bypass);
		return;
	}
	lease = read_lease(bypass);
	lease.until_ns = now_ns + LEASE_NS;
	write_lease(bypass, &lease);
	bypass->renew_ns = now_ns + RENEWAL_NS;
}

void bypass_tick(struct bypass *bypass)
{
	const uint64_t now_ns = monotonic_ns();

	if (bypass->has_lease && !read_lease(bypass).until_ns)
		bypass_stop(bypass);
	if (bypass->has_lease && now_ns >= bypass->renew_ns)
		renew(bypass, now_ns);
	if (bypass->changes != bypass->vports->changes ||
	    (!bypass->has_lease && bypass->retry_ns == UINT64_MAX))
		bypass->retry_ns = 0;
	if (now_ns >= bypass->retry_ns && now_ns >= bypass->rested_ns)
		examine_host(bypass);
}

void bypass_close(struct bypass *bypass)
{
	if (bypass->has_lease)
		object_stop_bypass(object_of(bypass));
	stop_listening(bypass);
	list_for_each (uplink, &bypass->uplinks)
		release_uplink(uplink);
	arena_free(&bypass->arena);
	admission_free(&bypass->admission);
	*bypass = (struct bypass){bypass->vports, bypass->guards, bypass->loop, .admission = {}};
}
