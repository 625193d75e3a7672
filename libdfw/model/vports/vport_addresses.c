// SPDX-License-Identifier: GPL-2.0
/* Derives a vport's addresses, keeps those that it learns, and finds its conflicts. */

#include <dfw/mac.h>

#include "libdfw/model/errors.h"
#include "common/base/addr.h"
#include "policy/followed.h"
#include "libdfw/model/vports/vport_parts.h"

/* ---- All of its addresses -------------------------------------------------------------------- */

/* Returns a vport with only the spec's address spaces. */
static struct policy_vport spaces_of_spec(const struct vport_spec *spec)
{
	return (struct policy_vport){.spaces = spec->spaces, .nr_spaces = spec->nr_spaces};
}

void spec_derive_spaces(struct vport_spec *spec, const char *host)
{
	struct policy_vport listed = {.spaces = spec->spaces, .nr_spaces = spec->nr_networks > 0};

	spec->by_vlan = networks_by_vlan(spec->networks, spec->nr_networks, host);
	spec->spaces[0] = dfw_space_of(&spec->by_vlan, 0);
	for (size_t i = 0; i < DFW_VPORT_NETWORKS && spec->by_vlan.vlans[i]; i++)
		if (!vport_in_space(&listed, spec->by_vlan.of_vlans[i]))
			spec->spaces[listed.nr_spaces++] = spec->by_vlan.of_vlans[i];
	spec->nr_spaces = listed.nr_spaces;
}

bool specs_meet(const struct vport_spec *a, const struct vport_spec *b)
{
	const struct policy_vport left = spaces_of_spec(a), right = spaces_of_spec(b);

	return vports_meet(&left, &right);
}

bool spec_enters_space(const struct vport_spec *spec, const struct vport_spec *before)
{
	const struct policy_vport now = spaces_of_spec(spec), then = spaces_of_spec(before);

	return vport_enters_space(&now, &then);
}

bool spec_has(const struct vport_spec *spec, const struct dfw_addr *addr)
{
	return addr_listed(spec->addresses, spec->nr_addresses, addr);
}

/* See struct vm_origin. spec_offers() lists these first. */
static size_t read_origins_addresses(const struct vport_spec *spec,
				     struct dfw_addr addresses[DFW_VPORT_ADDRESSES])
{
	const json_t *ips = json_object_get(json_object_get(spec->record, "origin"), "ips");
	size_t nr = 0;

	for (size_t i = 0; i < json_array_size(ips) && nr < DFW_VPORT_ADDRESSES; i++)
		if (addr_parse(string_or(json_string_value(json_array_get(ips, i)), ""),
			       &addresses[nr]) == 0)
			nr++;
	return nr;
}

bool spec_is_allowed(const struct vport_spec *spec, const struct dfw_addr *addr)
{
	for (size_t i = 0; i < spec->nr_allowed_ips; i++)
		if (memcmp(&spec->allowed_ips[i].address, addr, sizeof(*addr)) == 0)
			return true;
	return false;
}

size_t spec_offers(const struct vport_spec *spec, struct dfw_addr offers[DFW_VPORT_ADDRESSES])
{
	const char *tag = tags_get(spec->tags, spec->nr_tags, FOLLOW_OFFER_TAG);
	char text[SPEC_TAG_BYTES], *rest = text;
	size_t nr = read_origins_addresses(spec, offers);

	for (size_t i = 0; i < spec->nr_allowed_ips && nr < DFW_VPORT_ADDRESSES; i++)
		offers[nr++] = spec->allowed_ips[i].address;
	if (!tag || !spec_follower(spec))
		return nr;
	snprintf(text, sizeof(text), "%s", tag);
	while (rest && nr < DFW_VPORT_ADDRESSES)
		if (addr_parse(strsep(&rest, "+"), &offers[nr]) == 0 &&
		    addr_is_unicast(&offers[nr]))
			nr++;
	return nr;
}

bool spec_is_offered(const struct vport_spec *spec, const struct dfw_addr *addr)
{
	struct dfw_addr offers[DFW_VPORT_ADDRESSES];
	const size_t nr = spec_offers(spec, offers);

	return addr_listed(offers, nr, addr);
}

bool spec_has_within(const struct vport_spec *spec, const struct dfw_addr *addr)
{
	for (size_t i = 0; i < spec->nr_prefixes; i++)
		if (prefix_has(&spec->prefixes[i].address, spec->prefixes[i].bits, addr))
			return true;
	return spec_is_offered(spec, addr);
}

/* Returns the number of addresses that were not learned. They come first in `addresses`. */
static size_t nr_claimed(const struct vport_spec *spec)
{
	return spec->nr_addresses - spec->nr_learned;
}

/* Adds an address. Returns false if it is already present, or if the list is full. */
static bool add_spec_address(struct vport_spec *spec, const struct dfw_addr *addr)
{
	if (spec->nr_addresses + spec->nr_prefixes == DFW_VPORT_ADDRESSES || spec_has(spec, addr))
		return false;
	spec->addresses[spec->nr_addresses++] = *addr;
	return true;
}

/* Adds to the addresses that others may share, if space is left. */
static void add_prefix(struct vport_spec *spec, const struct vport_address *address)
{
	if (spec->nr_prefixes == DFW_VPORT_ADDRESSES)
		return;
	spec->prefixes[spec->nr_prefixes++] = (struct policy_prefix){
		.address = address->address,
		.bits = address->bits ? address->bits : DFW_ADDR_BITS,
	};
}

static bool spec_shares_mac(const struct vport_spec *spec, size_t index)
{
	return mac_shared_beside(spec->macs[index].bytes, spec->macs[0].bytes);
}

bool spec_takes_link_local(const struct vport_spec *spec)
{
	bool v6 = false;

	for (size_t i = 0; i < spec->nr_ips; i++) {
		if (addr_is_link_local6(&spec->ips[i].address))
			return false;
		v6 |= !addr_is_v4(&spec->ips[i].address);
	}
	return v6;
}

static_assert(DFW_VPORT_ADDRESSES <= 32, "`pending` has a bit for each learned address");

/* Removes learned[index]. The caller then derives the addresses. */
static void remove_learned(struct vport_spec *spec, size_t index)
{
	const uint32_t before = (1U << index) - 1;

	spec->nr_learned--;
	memmove(&spec->learned[index], &spec->learned[index + 1],
		(spec->nr_learned - index) * sizeof(spec->learned[0]));
	spec->pending = (spec->pending & before) | (spec->pending >> 1 & ~before);
	spec->vouched = (spec->vouched & before) | (spec->vouched >> 1 & ~before);
}

void spec_derive_addresses(struct vport_spec *spec)
{
	spec_derive_spaces(spec, NULL);
	spec->nr_addresses = 0;
	spec->nr_prefixes = 0;
	for (size_t i = 0; i < spec->nr_ips; i++)
		if (spec->ips[i].bits)
			add_prefix(spec, &spec->ips[i]);
	for (size_t i = 0; i < spec->nr_shared_ips; i++)
		add_prefix(spec, &spec->shared_ips[i]);
	for (size_t i = 0; i < spec->nr_ips; i++)
		if (!spec->ips[i].bits)
			add_spec_address(spec, &spec->ips[i].address);
	for (size_t i = 0; i < spec->nr_macs && spec_takes_link_local(spec); i++) {
		const struct dfw_addr derived = addr_of_mac(spec->macs[i].bytes);

		if (!spec_shares_mac(spec, i))
			add_spec_address(spec, &derived);
	}
	for (size_t i = 0; i < spec->nr_learned;) {
		if (add_spec_address(spec, &spec->learned[i]))
			i++;
		else
			remove_learned(spec, i);
	}
	spec->pending &= (uint32_t)((1ULL << spec->nr_learned) - 1);
	spec->vouched &= (uint32_t)((1ULL << spec->nr_learned) - 1);
	if (spec->nr_ips)
		spec->predates_learning = false;
}

bool spec_learns_by_default(const struct vport_spec *spec)
{
	return !spec->nr_ips && !spec->predates_learning && !spec_is_host(spec) &&
	       !tags_get(spec->tags, spec->nr_tags, FOLLOW_OFFER_TAG);
}

/* They fit, since given and learned addresses share one limit. */
void spec_pin(struct vport_spec *spec)
{
	for (size_t i = 0; i < spec->nr_learned; i++)
		spec->ips[spec->nr_ips++] = (struct vport_address){.address = spec->learned[i]};
	spec->nr_learned = 0;
	spec_derive_addresses(spec);
}

int spec_learn(struct vport_spec *spec, const struct dfw_addr *addr)
{
	if (!addr_is_unicast(addr))
		return -EINVAL;
	if (!add_spec_address(spec, addr))
		return -ENOSPC;
	spec->learned[spec->nr_learned++] = *addr;
	return 0;
}

bool spec_has_learned(const struct vport_spec *spec, const struct dfw_addr *addr)
{
	return addr_listed(spec->learned, spec->nr_learned, addr);
}

/* Returns the address's bit in `vouched`, or 0. */
static uint32_t bit_of_learned(const struct vport_spec *spec, const struct dfw_addr *addr)
{
	for (size_t i = 0; i < spec->nr_learned; i++)
		if (memcmp(&spec->learned[i], addr, sizeof(*addr)) == 0)
			return 1U << i;
	return 0;
}

bool spec_is_vouched(const struct vport_spec *spec, const struct dfw_addr *addr)
{
	return spec->vouched & bit_of_learned(spec, addr);
}

void spec_vouch(struct vport_spec *spec, const struct dfw_addr *addr)
{
	spec->vouched |= bit_of_learned(spec, addr);
}

void spec_forget(struct vport_spec *spec, const struct dfw_addr *addr)
{
	for (size_t i = spec->nr_learned; i > 0; i--)
		if (memcmp(&spec->learned[i - 1], addr, sizeof(*addr)) == 0)
			remove_learned(spec, i - 1);
	spec_derive_addresses(spec);
}

bool spec_must_unlearn(const struct vport_spec *spec, const struct vport_spec *other)
{
	for (size_t i = 0; i < spec->nr_learned && specs_meet(spec, other); i++)
		if (addr_listed(other->addresses, nr_claimed(other), &spec->learned[i]))
			return true;
	return false;
}

void spec_unlearn(struct vport_spec *spec, const struct vport_spec *other)
{
	if (!specs_meet(spec, other))
		return;
	for (size_t i = spec->nr_learned; i > 0; i--)
		if (addr_listed(other->addresses, nr_claimed(other), &spec->learned[i - 1]))
			remove_learned(spec, i - 1);
	spec_derive_addresses(spec);
}

/* ---- Conflicts ------------------------------------------------------------------------------- */

#define taken(...) fail(-EEXIST, __VA_ARGS__)

bool prefixes_list(const struct policy_prefix *prefixes, size_t nr, const struct dfw_addr *address)
{
	for (size_t i = 0; i < nr; i++)
		if (prefixes[i].bits == DFW_ADDR_BITS &&
		    memcmp(&prefixes[i].address, address, sizeof(*address)) == 0)
			return true;
	return false;
}

/* Whether the vport has this single address as a shared one. */
static bool shares(const struct vport_spec *spec, const struct dfw_addr *addr)
{
	for (size_t i = 0; i < spec->nr_shared_ips; i++)
		if (!spec->shared_ips[i].bits &&
		    memcmp(&spec->shared_ips[i].address, addr, sizeof(*addr)) == 0)
			return true;
	return false;
}

int spec_conflict(const struct vport_spec *spec, const struct vport_spec *other)
{
	char text[ADDR_TEXT_LEN];

	if (strcmp(spec->name, other->name) == 0)
		return taken("there is a vport %s already", other->name);
	if (strcmp(spec->dev, other->dev) == 0 && spec_names_device(spec) &&
	    spec_names_device(other))
		return taken("dev %s belongs to vport %s already", spec->dev, other->name);
	/* A copy in a rehearsal has the MACs of its original. */
	if (spec_is_rehearsed(spec) != spec_is_rehearsed(other))
		return 0;
	for (size_t i = 0; i < spec->nr_macs; i++)
		for (size_t k = 0; k < other->nr_macs; k++)
			if (memcmp(&spec->macs[i], &other->macs[k], sizeof(spec->macs[i])) == 0 &&
			    !(spec_shares_mac(spec, i) && spec_shares_mac(other, k)))
				return taken("mac %s belongs to vport %s already",
					     mac_format(spec->macs[i].bytes, text), other->name);
	if (!specs_meet(spec, other))
		return 0;
	for (size_t i = 0; i < nr_claimed(spec); i++) {
		const struct dfw_addr *address = &spec->addresses[i];

		if (addr_listed(other->addresses, nr_claimed(other), address))
			return taken("ip %s belongs to vport %s already; %s",
				     addr_format(address, text), other->name,
				     spec_follower(spec)
					     ? FOLLOWED_IP_ADVICE
					     : "tenants with the same addresses need --network");
		if (shares(other, address))
			return taken("ip %s is shared by vport %s: give it to both as shared",
				     addr_format(address, text), other->name);
	}
	for (size_t i = 0; i < spec->nr_shared_ips; i++)
		if (addr_listed(other->addresses, nr_claimed(other), &spec->shared_ips[i].address))
			return taken("ip %s belongs to vport %s alone: give it to both as shared",
				     addr_format(&spec->shared_ips[i].address, text), other->name);
	return 0;
}
