// SPDX-License-Identifier: GPL-2.0
/* Looks for the VM that has an unknown address, once another VM has called it in vain. */
#include <errno.h>
#include <inttypes.h>

#include "common/base/addr.h"
#include "common/base/log.h"
#include "libdfw/model/vports/machines.h"
#include "loader/learn/questions.h"
#include "loader/learn/seek.h"

#define VPORT_NS   (SECOND_NS / 4)   /* the least time between two addresses that one vport seeks */
#define ADDRESS_NS (5 * SECOND_NS)   /* the same for one address */
#define ASKING_NS  (SECOND_NS / 200) /* the token bucket of questions: their cost, and the burst */
#define BURST_NS   (2 * SECOND_NS)
/* A request goes to all hosts, so the pause after it grows with the cluster's vports. */
#define SEND_NS	     (SECOND_NS / 2)
#define SEND_EACH_NS (SECOND_NS / 1000)
#define NEAR_BITS_4  (96 + 16) /* the neighbourhood of an address */
#define NEAR_BITS_6  64

static uint32_t near_bits(const struct dfw_addr *address)
{
	return addr_is_v4(address) ? NEAR_BITS_4 : NEAR_BITS_6;
}

/* RFC 1918 */
static bool is_private(const struct dfw_addr *address)
{
	const uint8_t *bytes = address->bytes + 12;

	return addr_is_v4(address) && (bytes[0] == 10 || (bytes[0] == 172 && bytes[1] >> 4 == 1) ||
				       (bytes[0] == 192 && bytes[1] == 168));
}

static uint32_t common_bits(const struct dfw_addr *a, const struct dfw_addr *b)
{
	for (uint32_t i = 0; i < sizeof(a->bytes); i++)
		if (a->bytes[i] != b->bytes[i])
			return 8 * i + (uint32_t)__builtin_clz(a->bytes[i] ^ b->bytes[i]) - 24;
	return DFW_ADDR_BITS;
}

static bool is_in_space(const struct vport *vport, uint64_t space)
{
	const struct policy_vport own = vport_of_spec(vport->spec);

	for (size_t i = 0; i < vport_nr_spaces(&own); i++)
		if (vport_space(&own, i) == space)
			return true;
	return false;
}

/* Returns how many leading bits the address has in common with one of the vport, or 0 if the vport
 * cannot learn it. A vport without an IPv4 address may be in any private network. */
static uint32_t nearness(const struct vport *vport, struct space_address sought)
{
	const struct vport_spec *spec = vport->spec;
	bool has_ip4 = false;
	uint32_t bits = 0;

	if (!(vport->config.profile.flags & DFW_PROFILE_LEARN) || !vport->ifindex ||
	    spec_is_host(spec) || !is_in_space(vport, sought.space))
		return 0;
	for (size_t i = 0; i < spec->nr_addresses; i++) {
		const uint32_t common = common_bits(&spec->addresses[i], &sought.address);

		bits = MAX(bits, common);
		has_ip4 |= addr_is_v4(&spec->addresses[i]);
	}
	if (!has_ip4 && is_private(&sought.address))
		return NEAR_BITS_4;
	return bits;
}

/* All NICs of a VM would answer, so only the nearest is asked. */
static bool is_candidate(const struct learn *learn, const struct vport *vport,
			 struct space_address sought)
{
	const uint32_t bits = nearness(vport, sought);

	if (bits < near_bits(&sought.address))
		return false;
	EACH_SIBLING (learn->vports, vport, sibling)
		if (nearness(sibling, sought) > bits)
			return false;
	return true;
}

/* Returns the VLAN of the nearest address that the vport has learned, or 0. */
static uint16_t likely_vlan(const struct vport *vport, const struct dfw_addr *address)
{
	uint32_t most = 0;
	uint16_t vlan = 0;

	for (size_t i = 0; i < ARRAY_SIZE(vport->kept); i++) {
		const uint32_t bits = common_bits(&vport->kept[i].address, address);

		if (bits > most) {
			most = bits;
			vlan = vport->kept[i].vlan;
		}
	}
	return vlan;
}

/* Whether a vport of another host has an address within this prefix, or a prefix around it. */
static bool is_remote(const struct learn *learn, struct space_address sought, uint32_t bits)
{
	struct claim_search search = {};

	addr_mask(&sought.address, bits);
	search.key = claim_of_prefix(sought.space, &sought.address, bits);
	return claim_index_next(&learn->realised->remote.index, &search);
}

static bool is_known(const struct learn *learn, struct space_address sought)
{
	for (size_t i = 0; i < learn->vports->nr; i++) {
		const struct vport *vport = learn->vports->list[i];

		if (spec_has(vport->spec, &sought.address) && is_in_space(vport, sought.space))
			return true;
	}
	return is_remote(learn, sought, DFW_ADDR_BITS) ||
	       machine_set_owner(learn->realised->remote.machines, sought.space, &sought.address);
}

/* Asks this host's VMs. Returns false if the address is known, or it is too early to ask. */
static bool seek_here(struct learn *learn, struct space_address sought)
{
	const uint64_t now = monotonic_ns();
	struct recent_address *recent;

	learn->seek.bucket_ns = MAX(learn->seek.bucket_ns, now);
	if (learn->seek.bucket_ns > now + BURST_NS || !addr_is_unicast(&sought.address) ||
	    addr_is_link_local6(&sought.address))
		return false;
	recent = question_recent(learn, sought);
	if (is_within(recent->sought_ns, ADDRESS_NS))
		return false;
	recent->sought_ns = now;
	if (is_known(learn, sought))
		return false;
	learn->seek.bucket_ns += ASKING_NS;
	for (size_t i = 0; i < learn->vports->nr; i++) {
		const struct vport *vport = learn->vports->list[i];

		if (!is_candidate(learn, vport, sought))
			continue;
		question_ask_vm(learn, vport, &sought.address, likely_vlan(vport, &sought.address),
				NULL);
		learn->seek.bucket_ns += ASKING_NS;
	}
	return true;
}

void seek_destination(struct learn *learn, struct vport *vport, const struct dfw_event *event)
{
	const struct space_address sought = address_on(vport, event->key.vlan, &event->key.remote);
	const uint64_t now = monotonic_ns();

	if (now - vport->seeks_ns < VPORT_NS)
		return;
	vport->seeks_ns = now;
	if (!seek_here(learn, sought) || !*learn->cluster_member ||
	    learn->seek.unsent.nr == SOUGHT_ADDRESSES_MAX)
		return;
	if (is_private(&sought.address) || is_remote(learn, sought, near_bits(&sought.address)))
		*list_push(NULL, &learn->seek.unsent) = sought;
}

struct sought_addresses seek_take_unsent(struct learn *learn, struct arena *arena)
{
	struct sought_addresses sought = {};

	if (!learn->seek.unsent.nr || monotonic_ns() < learn->seek.send_ns)
		return sought;
	learn->seek.send_ns = monotonic_ns() + SEND_NS + learn->realised->remote.nr * SEND_EACH_NS;
	list_for_each (one, &learn->seek.unsent)
		*list_push(arena, &sought.addresses) = (struct sought_address){
			one->address, arena_printf(arena, "%" PRIx64, (uint64_t)one->space)};
	learn->seek.unsent.nr = 0;
	return sought;
}

int seek_for_other_host(struct learn *learn, const struct sought_addresses *sought)
{
	if (sought->addresses.nr > SOUGHT_ADDRESSES_MAX)
		return fail(-EINVAL, "addresses: there are more than %d", SOUGHT_ADDRESSES_MAX);
	list_for_each (one, &sought->addresses) {
		char *end;
		const uint64_t space = strtoull(one->space, &end, 16);

		if (end == one->space || *end)
			return fail(-EINVAL, "space: it is not a hexadecimal number");
		seek_here(learn, (struct space_address){one->address, space});
	}
	return 0;
}
