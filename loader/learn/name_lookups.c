// SPDX-License-Identifier: GPL-2.0
/* Sends DNS queries on a VM's behalf, so that the addresses that it has cached stay allowed.
 *
 * A rule for a host name allows the addresses that the datapath has seen in DNS answers to the VM.
 * A periodic check repeats the queries for addresses that are about to expire. A search asks, in
 * rounds, for the names that have no address yet. An exact name is one without a wildcard. A route
 * is the set of MAC and IP addresses with which the VM sends to a resolver. */
#include <errno.h>
#include <linux/if_ether.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include <dfw/mac.h>
#include <dfw/reason.h>

#include "common/base/addr.h"
#include "ops/trace/frame.h"
#include "libdfw/pins/resolved.h"
#include "libdfw/pins/view.h"
#include "common/base/clock.h"
#include "common/base/hash.h"
#include "loader/kernel/ask.h"
#include "loader/realise/realise.h"
#include "loader/realise/realised.h"
#include "common/base/log.h"
#include "loader/learn/name_lookups.h"
#include "policy/compile/comparison.h"
#include "policy/language/model.h"

#define SCAN_NS (SECOND_NS / 5)
#define TURN_NS (SECOND_NS / 100) /* time limit per iteration of the event loop */
/* How long to keep polling a new vport, which is blocked until the cluster confirms its owner. */
#define HOLD_WAIT_NS (5 * SECOND_NS)

/* How many times a vport is checked within its profile's `timeout other-replied`. An address is
 * refreshed once less than half of that time is left, so there are four tries. */
#define CHECKS_PER_TIMEOUT 8
#define QUERIES_PER_CHECK  64

/* The pause between the rounds of a search doubles from 1 s to 64 s, so it lasts for an hour. */
#define SEARCH_ROUNDS	 62
#define SEARCH_DOUBLINGS 6
#define SEARCH_NAMES	 256
#define FIRST_ROUND	 1 /* asks for all exact names, even if they have an address */
#define PROBING_ROUND	 2 /* probes the VM even if a route is stored, which may be out of date */

#define DNS_PORT   53
#define FIRST_PORT 61000 /* lowest source port: above Linux's ephemeral range */

/* ---- A vport's rules ------------------------------------------------------------------------- */

struct exact_name {
	const char *text;
	struct dfw_addr hash;
};

/* The names that a vport's rules allow, and the resolvers that they name. */
struct rule_peers {
	struct arena arena;
	struct hash_table known;	  /* all names and patterns */
	LIST_OF(struct exact_name) exact; /* those without a wildcard */
	LIST_OF(const char *) patterns;
	LIST_OF(const struct rule *) resolver_rules;
};

static void rule_peers_free(struct rule_peers *peers)
{
	arena_free(&peers->arena);
}

static int note_name(const struct member_part *part, void *data)
{
	struct rule_peers *peers = data;

	if (!part->fqdn || hash_table_find(&peers->known, part->address, sizeof(*part->address)))
		return 0;
	hash_table_add(&peers->arena, &peers->known,
		       arena_copy(&peers->arena, part->address, sizeof(*part->address)),
		       sizeof(*part->address), peers);
	if (strchr(part->fqdn, '*'))
		*list_push(&peers->arena, &peers->patterns) = part->fqdn;
	else
		*list_push(&peers->arena, &peers->exact) =
			(struct exact_name){part->fqdn, *part->address};
	return 0;
}

static void find_rule_peers(const struct policy *policy, const struct vport *vport,
			    struct rule_peers *peers)
{
	const struct policy_vport model = vport_of_spec(vport->spec);
	struct policy_prefix addresses[DFW_VPORT_ADDRESSES] = {};
	const struct group_query query = {
		.vport = &model,
		.prefixes = addresses,
		.nr_prefixes = vport->config.nr_addresses,
		.space = DFW_SPACE_ALL,
	};
	const struct member_walk walk = {.each = note_name, .data = peers};
	_cleanup_free_ bool *groups = NULL;

	for (uint32_t i = 0; i < vport->config.nr_addresses; i++) {
		addresses[i].address = vport->config.addresses[i];
		addresses[i].bits = vport->config.address_bits[i];
		if (!addresses[i].bits)
			addresses[i].bits = DFW_ADDR_BITS;
	}
	groups = policy_groups_of(policy, &query);
	for (uint32_t i = 0; vport->rules && i < vport->config.hits_count; i++) {
		const enum dfw_direction direction = vport->rules[i].direction;
		const struct rule *rule = policy_rule_by_id(policy, vport->rules[i].rule);

		if (!rule || !(rule->names || rule->resolver) || rule->action != DFW_ACTION_ALLOW ||
		    !policy_rule_concerns(policy, rule->id, direction, &query, groups))
			continue;
		if (rule->names)
			rule_walk_peers(policy, rule, direction, &walk);
		else if (direction == DFW_OUT)
			*list_push(&peers->arena, &peers->resolver_rules) = rule;
	}
}

/* ---- Packets --------------------------------------------------------------------------------- */

static struct address_probe probe_at(const struct vport *vport, const void *mac, uint16_t vlan)
{
	struct address_probe probe = {
		.reversed = vport->config.flags & DFW_VPORT_REVERSED,
		.ifindex = vport->ifindex,
		.vlan = vlan,
	};

	memcpy(probe.mac, mac, sizeof(probe.mac));
	return probe;
}

static void send_query(const struct vport *vport, const struct dfw_resolver_route *route,
		       const char *name, bool ip6)
{
	const struct address_probe probe =
		probe_at(vport, &route->local_mac, (uint16_t)route->vlan);
	struct frame_spec spec = {
		.source = route->local,
		.destination = route->resolver,
		.service = {.protocol = IPPROTO_UDP, .destination_port = DNS_PORT},
		.query = name,
		.query_ip6 = ip6,
	};
	uint8_t frame[FRAME_MAX];
	uint16_t random[2];
	size_t bytes;
	int r;

	if (getrandom(random, sizeof(random), 0) != sizeof(random)) {
		log_errno(-errno, "vport %s: no random id for a DNS query", vport->spec->name);
		return;
	}
	spec.query_id = random[0];
	spec.service.source_port = FIRST_PORT + random[1] % (UINT16_MAX - FIRST_PORT);
	bytes = frame_write(&spec, frame);
	r = ask_send_from_vm(&probe, (const uint8_t *)&route->next_hop_mac, frame + ETH_HLEN,
			     bytes - ETH_HLEN);
	if (r < 0)
		log_debug("vport %s: cannot ask for %s: %s", vport->spec->name, name, strerror(-r));
}

/* Finds the VM's next hop to a resolver, by sending the VM an echo request from the resolver's
 * address. The reply belongs to no flow, so the datapath drops it and reports it to dfwd, and its
 * destination MAC is the next hop. */
static void send_echo(const struct vport *vport, const struct dfw_addr *resolver,
		      const struct dfw_addr *local)
{
	const struct address_probe probe = probe_at(vport, vport->config.macs[0].bytes, 0);
	struct frame_spec spec = {
		.source = *resolver,
		.destination = *local,
		.service = {.protocol = IPPROTO_ICMP, .icmp_type = ICMP_ECHO_REQUEST},
	};
	uint8_t frame[FRAME_MAX];
	size_t bytes;
	int r;

	if (!addr_is_v4(resolver)) {
		spec.service.protocol = IPPROTO_ICMPV6;
		spec.service.icmp_type = ICMP6_ECHO_REQUEST;
	}
	bytes = frame_write(&spec, frame);
	r = ask_send_to_vm(&probe, frame + ETH_HLEN, bytes - ETH_HLEN);
	if (r < 0)
		log_debug("vport %s: cannot probe its routes: %s", vport->spec->name, strerror(-r));
}

static bool uses_names(const struct realised *realised, const struct vport *vport)
{
	const uint32_t needed = DFW_VPORT_READY | DFW_VPORT_NAMES | DFW_VPORT_HAS_RESOLVER;

	return realised->policy && (vport->config.flags & needed) == needed;
}

static bool same_scope(const struct dfw_addr *a, const struct dfw_addr *b)
{
	return addr_is_v4(a) == addr_is_v4(b) && addr_is_link_local6(a) == addr_is_link_local6(b);
}

static void add_resolver(struct vport_lookups *state, const struct dfw_addr *address)
{
	if (addr_listed(state->resolvers, state->nr_resolvers, address))
		return;
	if (state->nr_resolvers < LOOKUP_RESOLVERS)
		state->resolvers[state->nr_resolvers++] = *address;
}

/* ---- Addresses that are about to expire ------------------------------------------------------ */

/* The queries of one check. */
struct sent_queries {
	const struct resolved *items[QUERIES_PER_CHECK];
	size_t nr;
};

static void refresh_address(const struct vport *vport, const struct resolved *entry,
			    const struct dfw_resolver_route *route, struct sent_queries *sent)
{
	const bool ip4 = addr_is_v4(&entry->address);

	if (sent->nr == ARRAY_SIZE(sent->items))
		return;
	for (size_t i = 0; i < sent->nr; i++)
		if (addr_is_v4(&sent->items[i]->address) == ip4 &&
		    streq(sent->items[i]->name, entry->name))
			return;
	sent->items[sent->nr++] = entry;
	send_query(vport, route, entry->name, !ip4);
}

static bool may_use_mac(const struct dfw_vport_config *config, const void *mac)
{
	const bool is_guarded = config->nr_macs && config->profile.flags & DFW_PROFILE_GUARD_MAC;

	/* From a standby router, a frame with the virtual MAC would attract the traffic. */
	if (mac_shared(mac))
		return false;
	for (uint32_t i = 0; i < config->nr_macs; i++)
		if (memcmp(config->macs[i].bytes, mac, ETH_ALEN) == 0)
			return true;
	return !is_guarded && !(config->flags & DFW_VPORT_SHARED);
}

static bool may_use_address(const struct dfw_vport_config *config, const struct dfw_addr *address)
{
	const bool has_list = config->nr_addresses || config->profile.flags & DFW_PROFILE_LEARN;

	for (uint32_t i = 0; i < config->nr_addresses; i++) {
		const uint32_t bits = config->address_bits[i] ?: DFW_ADDR_BITS;

		if (!(config->address_flags[i] & DFW_ADDRESS_OFFERED) &&
		    prefix_has(&config->addresses[i], bits, address))
			return true;
	}
	return !has_list || !(config->profile.flags & DFW_PROFILE_GUARD_ADDRESS);
}

/* Whether the stored route to the resolver has this VM's own source MAC and address. The VM may
 * have given up the address, or the route may come from another vport with which it shares flows.
 * Such a query would count as spoofing, make the vport learn the address, or move the other VM's
 * MAC to this bridge port. */
static bool has_own_route(const struct vport *vport, const struct resolved *entry)
{
	return entry->has_route && may_use_mac(&vport->config, &entry->route.local_mac) &&
	       may_use_address(&vport->config, &entry->route.local);
}

static bool pattern_covers(const struct rule_peers *peers, const char *name)
{
	list_for_each (pattern, &peers->patterns)
		if (policy_name_covers(*pattern, name))
			return true;
	return false;
}

static uint64_t address_timeout_ns(const struct vport *vport)
{
	return vport->config.profile.timeouts_ns[DFW_FLOW_OTHER_REPLIED];
}

/* The addresses that a VM has resolved. One is fresh while over half of its timeout is left. */
struct vm_addresses {
	struct arena arena;
	struct resolved_list all;
	int64_t timeout_ms;
	struct hash_table fresh_names;
	LIST_OF(const struct resolved *) fresh;
	LIST_OF(const struct resolved *) expiring; /* the others, if the policy has their name */
};

static void vm_addresses_free(struct vm_addresses *addresses)
{
	free(addresses->all.items);
	arena_free(&addresses->arena);
}

static bool has_fresh_address(const struct vm_addresses *addresses,
			      const struct dfw_addr *name_hash)
{
	return hash_table_find(&addresses->fresh_names, name_hash, sizeof(*name_hash)) != NULL;
}

/* An error is logged, and leaves `addresses` empty. */
static void read_addresses(const struct realised *realised, const struct vport *vport,
			   struct vm_addresses *addresses)
{
	struct arena *arena = &addresses->arena;
	int r = view_resolved(realised->instance->name, vport->spec->name, &addresses->all);

	if (r < 0) {
		log_errno(r, "vport %s: cannot read its resolved names", vport->spec->name);
		return;
	}
	addresses->timeout_ms = (int64_t)(address_timeout_ns(vport) / 1000000);
	list_for_each (entry, &addresses->all) {
		if (entry->left_ms > addresses->timeout_ms / 2) {
			*list_push(arena, &addresses->fresh) = entry;
			if (!has_fresh_address(addresses, &entry->known[0]))
				hash_table_add(arena, &addresses->fresh_names, &entry->known[0],
					       sizeof(entry->known[0]), entry);
		} else if (dfw_address_is_name(&entry->known[1]) &&
			   policy_name_valid(entry->name)) {
			*list_push(arena, &addresses->expiring) = entry;
		}
	}
}

static bool has_exact_name(const struct rule_peers *peers, const struct resolved *entry)
{
	return hash_table_find(&peers->known, &entry->known[0], sizeof(entry->known[0])) != NULL;
}

/* Whether two checks have brought no address for the entry's name. Then the resolver is down, the
 * name is gone, or the stored route is of no use to this VM. */
static bool is_overdue(const struct vm_addresses *addresses, const struct resolved *entry)
{
	return entry->left_ms <= addresses->timeout_ms / 4 &&
	       !has_fresh_address(addresses, &entry->known[0]) &&
	       !mac_shared((const void *)&entry->route.local_mac);
}

static void start_search(struct vport *vport, uint8_t round)
{
	vport->lookups.round = round - 1;
	vport->lookups.round_ns = monotonic_ns();
}

static void refresh_vport(const struct realised *realised, struct vport *vport,
			  const struct rule_peers *peers)
{
	_cleanup_(vm_addresses_free) struct vm_addresses addresses = {};
	struct sent_queries sent = {};

	read_addresses(realised, vport, &addresses);
	/* A VM can resolve any number of names below a wildcard, so the exact names come first. */
	list_for_each (entry, &addresses.expiring)
		if (has_exact_name(peers, *entry) && has_own_route(vport, *entry))
			refresh_address(vport, *entry, &(*entry)->route, &sent);
	list_for_each (entry, &addresses.expiring)
		if (sent.nr < QUERIES_PER_CHECK && has_own_route(vport, *entry) &&
		    pattern_covers(peers, (*entry)->name))
			refresh_address(vport, *entry, &(*entry)->route, &sent);
	list_for_each (entry, &addresses.expiring) {
		if (!is_overdue(&addresses, *entry))
			continue;
		if (has_exact_name(peers, *entry) || pattern_covers(peers, (*entry)->name)) {
			if ((*entry)->has_route)
				add_resolver(&vport->lookups, &(*entry)->route.resolver);
			start_search(vport, PROBING_ROUND);
			return;
		}
	}
}

/* ---- The search for missing addresses -------------------------------------------------------- */

static int note_resolver(const struct member_part *part, void *state)
{
	if (part->excepted)
		return 0;
	if (part->address && part->prefix_bits == DFW_ADDR_BITS)
		add_resolver(state, part->address);
	for (size_t i = 0; part->vport && i < part->vport->nr_addresses; i++)
		if (!addr_is_link_local6(&part->vport->addresses[i]))
			add_resolver(state, &part->vport->addresses[i]);
	return 0;
}

struct resolver_search {
	const struct rule *rule;
	struct policy_vport client;
	struct vport_lookups *state;
};

static int note_matching_resolver(const struct member_part *part, void *data)
{
	const struct resolver_search *search = data;

	if (!comparison_matches(search->rule, &search->client, part->vport))
		return 0;
	return note_resolver(part, search->state);
}

static void find_resolvers(struct realised *realised, const struct rule_peers *peers,
			   struct vport *vport)
{
	struct vport_lookups *state = &vport->lookups;
	struct resolver_search search = {.client = vport_of_spec(vport->spec), .state = state};
	struct member_walk walk = {.each = note_resolver, .data = state};
	_cleanup_free_ struct policy_vport *vports = NULL;

	list_for_each (rule, &peers->resolver_rules)
		rule_walk_peers(realised->policy, *rule, DFW_OUT, &walk);
	/* A rule may also name its resolvers by selecting vports. Listing the cluster's vports is
	 * slow, so do that only if no resolver was found above, and only in a search's early
	 * rounds. */
	if (state->nr_resolvers || state->round > SEARCH_DOUBLINGS ||
	    realised_vports(realised, realised->policy, &vports, &walk.nr_vports) < 0)
		return;
	walk = (struct member_walk){vports, walk.nr_vports, note_matching_resolver, &search};
	list_for_each (rule, &peers->resolver_rules) {
		search.rule = *rule;
		rule_walk_peers(realised->policy, *rule, DFW_OUT, &walk);
	}
}

/* Returns an address of the vport from which it can reach `peer`, or NULL. */
static const struct dfw_addr *source_for(const struct vport *vport, const struct dfw_addr *peer)
{
	for (uint32_t i = 0; i < vport->config.nr_addresses; i++)
		if (!vport->config.address_bits[i] && same_scope(&vport->config.addresses[i], peer))
			return &vport->config.addresses[i];
	return NULL;
}

/* What one round asks for. */
struct missing_names {
	struct vm_addresses addresses;
	LIST_OF(const char *) exact;
	LIST_OF(const struct resolved *) overdue; /* names below a wildcard */
};

static void missing_names_free(struct missing_names *missing)
{
	vm_addresses_free(&missing->addresses);
}

static void find_missing(const struct realised *realised, const struct vport *vport,
			 const struct rule_peers *peers, struct missing_names *missing)
{
	struct vm_addresses *addresses = &missing->addresses;

	read_addresses(realised, vport, addresses);
	list_for_each (name, &peers->exact) {
		if (missing->exact.nr == SEARCH_NAMES)
			break;
		if (vport->lookups.round == FIRST_ROUND ||
		    !has_fresh_address(addresses, &name->hash))
			*list_push(&addresses->arena, &missing->exact) = name->text;
	}
	list_for_each (entry, &addresses->expiring)
		if (missing->overdue.nr < SEARCH_NAMES && is_overdue(addresses, *entry) &&
		    pattern_covers(peers, (*entry)->name))
			*list_push(&addresses->arena, &missing->overdue) = *entry;
}

static void ask_for_missing(const struct vport *vport, const struct dfw_resolver_route *route,
			    const struct missing_names *missing)
{
	struct sent_queries sent = {};

	list_for_each (name, &missing->exact) {
		send_query(vport, route, *name, false);
		send_query(vport, route, *name, true);
	}
	list_for_each (entry, &missing->overdue)
		refresh_address(vport, *entry, route, &sent);
}

/* Records that this round uses the route. Returns false if it has already, or has used too many. */
static bool note_route(struct vport_lookups *state, const struct dfw_resolver_route *route)
{
	const uint64_t hash = hash_bytes(0, route, sizeof(*route));

	if (state->nr_routes == LOOKUP_ROUTES)
		return false;
	for (size_t i = 0; i < state->nr_routes; i++)
		if (state->routes[i] == hash)
			return false;
	state->routes[state->nr_routes++] = hash;
	return true;
}

static void probe_routes(struct realised *realised, struct vport *vport,
			 const struct rule_peers *peers)
{
	struct vport_lookups *state = &vport->lookups;

	find_resolvers(realised, peers, vport);
	state->awaits_route = true;
	state->answered = false;
	for (size_t i = 0; i < state->nr_resolvers; i++) {
		const struct dfw_addr *local = source_for(vport, &state->resolvers[i]);

		if (local)
			send_echo(vport, &state->resolvers[i], local);
	}
}

/* Runs one round of a search: sends queries for the missing names along the routes of the VM's
 * recent DNS answers. If no route is known, it probes the VM to find one. */
static void search_round(struct realised *realised, struct vport *vport,
			 const struct rule_peers *peers)
{
	_cleanup_(missing_names_free) struct missing_names missing = {};
	struct vport_lookups *state = &vport->lookups;
	const uint64_t pause_ns = SECOND_NS << MIN(state->round, SEARCH_DOUBLINGS);

	state->round++;
	state->round_ns = 0;
	state->nr_routes = 0;
	state->awaits_route = false;
	find_missing(realised, vport, peers, &missing);
	if (!missing.exact.nr && !missing.overdue.nr)
		return;
	if (state->round < SEARCH_ROUNDS)
		state->round_ns = monotonic_ns() + pause_ns;
	else if (missing.exact.nr)
		log_notice("vport %s: found no address for %s", vport->spec->name,
			   missing.exact.items[0]);
	list_for_each (entry, &missing.addresses.fresh)
		if (has_own_route(vport, *entry) && note_route(state, &(*entry)->route))
			ask_for_missing(vport, &(*entry)->route, &missing);
	if (!state->nr_routes || state->round == PROBING_ROUND)
		probe_routes(realised, vport, peers);
}

static void try_route(const struct realised *realised, struct vport *vport,
		      const struct dfw_resolver_route *route)
{
	_cleanup_(missing_names_free) struct missing_names missing = {};
	_cleanup_(rule_peers_free) struct rule_peers peers = {};

	if (!note_route(&vport->lookups, route))
		return;
	find_rule_peers(realised->policy, vport, &peers);
	find_missing(realised, vport, &peers, &missing);
	ask_for_missing(vport, route, &missing);
	/* If the route's source is a virtual router's MAC, schedule no further round: by then
	 * another VM may have taken that MAC over. */
	if (mac_shared((const void *)&route->local_mac))
		vport->lookups.round_ns = 0;
}

static bool is_denial(const struct dfw_event *event)
{
	return event->reason == DFW_REASON_RULE || event->reason == DFW_REASON_DEFAULT ||
	       event->reason == DFW_REASON_REJECTED;
}

/* If the VM ignores echo requests, the next hop of a denied packet is probably its router. */
static void take_dropped_packet(void *part, const struct event_view *view)
{
	const struct realised *realised = ((const struct name_lookups *)part)->realised;
	const struct dfw_event *event = view->event;
	struct vport *vport = realised->vports->slots[event->slot];
	const bool is_icmp =
		event->key.protocol == IPPROTO_ICMP || event->key.protocol == IPPROTO_ICMPV6;
	struct dfw_resolver_route route = {.vlan = event->key.vlan};

	if (!vport || !vport->lookups.awaits_route || event->time_ns < vport->made_ns ||
	    !uses_names(realised, vport))
		return;
	if (event->direction != DFW_OUT || !view->packet || view->packet->captured < ETH_HLEN ||
	    view->packet->frame[0] & 1)
		return;
	memcpy(&route.next_hop_mac, view->packet->frame, ETH_ALEN);
	memcpy(&route.local_mac, view->packet->frame + ETH_ALEN, ETH_ALEN);
	for (size_t i = 0; i < vport->lookups.nr_resolvers; i++) {
		const struct dfw_addr *local = &event->key.local;

		route.resolver = vport->lookups.resolvers[i];
		if (is_icmp &&
		    memcmp(&route.resolver, &event->key.remote, sizeof(route.resolver)) == 0)
			vport->lookups.answered = true;
		else if (vport->lookups.answered || !is_denial(event))
			continue;
		if (!same_scope(local, &route.resolver))
			local = source_for(vport, &route.resolver);
		if (!local)
			continue;
		route.local = *local;
		try_route(realised, vport, &route);
	}
}

const struct listener listener_name_lookups = {
	.types = HEARS(DFW_EVENT_DROP) | HEARS(DFW_EVENT_VERDICT),
	.take = take_dropped_packet,
};

/* ---- All vports ------------------------------------------------------------------------------ */

/* Hashes the exact names and the resolvers' addresses, in any order. Returns 0 without a name. */
static uint64_t hash_rule_peers(const struct policy *policy, const struct rule_peers *peers)
{
	struct vport_lookups found = {};
	const struct member_walk walk = {.each = note_resolver, .data = &found};
	uint64_t hash = 0;

	if (!peers->exact.nr)
		return 0;
	list_for_each (name, &peers->exact)
		hash += hash_bytes(0, &name->hash, sizeof(name->hash));
	list_for_each (rule, &peers->resolver_rules)
		rule_walk_peers(policy, *rule, DFW_OUT, &walk);
	for (size_t i = 0; i < found.nr_resolvers; i++)
		hash += hash_bytes(0, &found.resolvers[i], sizeof(found.resolvers[i]));
	return hash;
}

/* Whether the VM has recently got its vport, and may have resolved names before that. This is read
 * from the vport's BPF map `state`, so that it survives a restart of dfwd. */
static bool is_adopting(const struct vport *vport)
{
	struct dfw_vport_state state;

	return map_get(vport->state, ONLY_KEY, &state) == 0 && state.awaits_names_until_ns &&
	       monotonic_ns() < state.adopts_until_ns;
}

/* Whether the VM may have sent a DNS query by now: before it had its vport, on another host, or
 * through this vport. If in doubt, returns true. */
static bool may_have_asked(const struct realised *realised, const struct vport *vport)
{
	struct dfw_direction_counters counters[DFW_DIRECTIONS];
	struct dfw_vport_state state;

	if (!vport->made_ns || vport->arrived_ns)
		return true;
	if (map_get(vport->state, ONLY_KEY, &state) != 0 || state.awaits_names_until_ns)
		return true;
	return view_counters(realised->instance->name, vport->spec->name, counters) < 0 ||
	       counters[DFW_OUT].begun.flows > 0;
}

/* Starts a search if the VM may have resolved names before it got these rules. */
static void note_rules(const struct realised *realised, struct vport *vport,
		       const struct rule_peers *peers)
{
	struct vport_lookups *state = &vport->lookups;
	const uint64_t hash = hash_rule_peers(realised->policy, peers);
	const bool is_adopted = !state->rules_known && is_adopting(vport);
	const bool has_changed = state->rules_known && hash != state->rules_hash;

	if (is_adopted && (peers->patterns.nr || peers->exact.nr > SEARCH_NAMES))
		log_notice("vport %s: not all names of its rules can be looked up: flush the VM's "
			   "DNS caches",
			   vport->spec->name);
	if (is_adopted || (has_changed && may_have_asked(realised, vport))) {
		state->nr_resolvers = 0;
		start_search(vport, FIRST_ROUND);
	}
	state->rules_known = true;
	state->spec_changed = false;
	state->generation = realised->revision.generation;
	state->rules_hash = hash;
}

static bool round_is_due(const struct vport_lookups *state, uint64_t now)
{
	return state->round_ns && now >= state->round_ns;
}

/* Returns false if nothing was due. */
static bool serve_vport(struct realised *realised, struct vport *vport, uint64_t now)
{
	_cleanup_(rule_peers_free) struct rule_peers peers = {};
	struct vport_lookups *state = &vport->lookups;
	const bool rules_are_current = state->rules_known && !state->spec_changed &&
				       state->generation == realised->revision.generation;
	const bool check_is_due =
		now - state->refreshed_ns >= address_timeout_ns(vport) / CHECKS_PER_TIMEOUT;

	if (rules_are_current && !check_is_due && !round_is_due(state, now))
		return false;
	find_rule_peers(realised->policy, vport, &peers);
	if (check_is_due) {
		state->refreshed_ns = now;
		refresh_vport(realised, vport, &peers);
	}
	note_rules(realised, vport, &peers);
	if (round_is_due(state, monotonic_ns()))
		search_round(realised, vport, &peers);
	return true;
}

bool name_lookups_turn(struct name_lookups *lookups)
{
	struct realised *realised = lookups->realised;
	const struct vports *vports = realised->vports;
	const uint64_t now = monotonic_ns();
	bool probed = false;

	if (now < lookups->due_ns && lookups->changes == vports->changes &&
	    lookups->generation == realised->revision.generation)
		return false;
	lookups->due_ns = now + SCAN_NS;
	lookups->changes = vports->changes;
	lookups->generation = realised->revision.generation;
	for (size_t i = 0; i < vports->nr; i++) {
		struct vport *vport = vports->list[lookups->next++ % vports->nr];
		struct vport_lookups *state = &vport->lookups;

		if (!vport->ifindex) {
			/* A VM that starts has nothing cached. */
			*state = (struct vport_lookups){};
			continue;
		}
		if (!uses_names(realised, vport)) {
			*state = (struct vport_lookups){.rules_known = true, .spec_changed = true};
			continue;
		}
		if (vport->config.flags & DFW_VPORT_HELD) {
			if (now - vport->made_ns < HOLD_WAIT_NS && is_adopting(vport))
				lookups->due_ns = now;
			continue;
		}
		if (!serve_vport(realised, vport, now))
			continue;
		if (state->awaits_route)
			probed = true;
		if (monotonic_ns() - now > TURN_NS) {
			lookups->due_ns = now;
			break;
		}
	}
	return probed;
}
