// SPDX-License-Identifier: GPL-2.0
/* Tests the aggregates of the flow log against the traffic whose verdict a policy changes. The
 * asking host judges each row that it gets, so any doubt lets a row through. */
#include "loader/flowlog/sieve.h"
#include "common/base/addr.h"
#include "policy/language/build.h"

struct sieve sieve_make(struct arena *arena, const struct suspect_traffic_list *suspects)
{
	struct sieve sieve = {};

	list_for_each (traffic, suspects) {
		struct sieve_entry *entry = list_push(arena, &sieve);

		entry->traffic = traffic;
		list_for_each (name, &traffic->vports)
			hash_table_add_name(arena, &entry->vports, *name, traffic);
		list_for_each (text, &traffic->peers) {
			struct policy_prefix *prefix = list_push(arena, &entry->peers);
			uint32_t bits;

			if (prefix_parse(*text, &prefix->address, &bits) == 0)
				prefix->bits = (uint8_t)bits;
		}
	}
	return sieve;
}

static bool has_service(const struct suspect_traffic *traffic, const struct stored_aggregate *sum)
{
	if (!protocol_has_ports(sum->protocol))
		return traffic->portless;
	list_for_each (range, &traffic->ports)
		if (range->first <= sum->sample.port && sum->sample.port <= range->last)
			return true;
	return false;
}

static bool has_address(const struct sieve_entry *entry, const struct dfw_addr *address)
{
	list_for_each (prefix, &entry->peers)
		if (prefix_has(&prefix->address, prefix->bits, address))
			return true;
	return false;
}

/* A rule may match a peer by its host name, and a replay follows a vport to its new addresses. */
static bool has_peer(const struct sieve_entry *entry, const struct stored_aggregate *sum,
		     const struct logged_vport *peer)
{
	if (!entry->peers.nr || sum->name[0] || has_address(entry, &sum->sample.remote))
		return true;
	for (size_t i = 0; peer && i < peer->vport.nr_addresses; i++)
		if (has_address(entry, &peer->vport.addresses[i]))
			return true;
	return false;
}

bool sieve_takes(const struct sieve *sieve, const struct stored_aggregate *sum,
		 const struct logged_vport *vport, const struct logged_vport *peer,
		 bool is_multicast)
{
	list_for_each (entry, sieve) {
		const struct suspect_traffic *traffic = entry->traffic;
		const bool is_at_vport = !traffic->vports.nr || !vport ||
					 hash_table_find_name(&entry->vports, vport->vport.name);

		/* A replay also tries the reverse of a guess. */
		if (is_at_vport && sum->start == DFW_START_GUESSED)
			return true;
		if (traffic->direction && *traffic->direction != sum->direction && !is_multicast)
			continue;
		if (!has_service(traffic, sum))
			continue;
		/* It matters whether any other vport accepts blocked multicast. */
		if (is_multicast || (is_at_vport && has_peer(entry, sum, peer)))
			return true;
	}
	return false;
}
