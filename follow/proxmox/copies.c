// SPDX-License-Identifier: GPL-2.0
/* Finds the SDN zones whose guests have the addresses of guests elsewhere, as test copies do. The
 * subnets do not tell if the zone has none, or if the original's network is a plain bridge. */
#include "follow/proxmox/pve.h"

RECORD_DEFINE(pve_copies, PVE_COPIES_FIELDS);

/* A NIC that lists an address. */
struct holder {
	const struct wanted_vport *nic;
	const char *zone; /* NULL outside of the SDN */
};

struct copy_search {
	struct arena *arena;
	const struct pve_sdn *sdn;
	bool trusts_owners;
	DICT_OF(struct holder) first_holders; /* by address */
	struct string_set reported;	      /* zones */
	struct pve_copies *copies;
};

static bool may_separate(const struct copy_search *search, const char *zone)
{
	return search->trusts_owners && dict_has(&search->sdn->unrouted, zone);
}

static void report(struct copy_search *search, const struct holder *copy,
		   const struct holder *original, const char *address)
{
	const char *text;

	if (!copy->zone || !string_set_add(&search->reported, copy->zone))
		return;
	text = arena_printf(search->arena, "%s in zone %s has the address %s of %s", copy->nic->id,
			    copy->zone, address, original->nic->id);
	if (may_separate(search, copy->zone)) {
		strings_add(search->arena, &search->copies->zones,
			    arena_strdup(search->arena, copy->zone));
		text = arena_printf(search->arena,
				    "%s, so the zone is an address space of its own, and rules by "
				    "tag end at its border: name it in separate-zones=",
				    text);
	} else {
		text = arena_printf(search->arena,
				    "%s, and only one of them gets it: if the zone is not routed "
				    "to the others, name it in separate-zones=",
				    text);
	}
	strings_add(search->arena, &search->copies->warnings, text);
}

static bool is_same_guest(const struct wanted_vport *a, const struct wanted_vport *b)
{
	return strncmp(a->id, b->id, strcspn(a->id, ".") + 1) == 0;
}

static void add_address(struct copy_search *search, const struct holder *holder,
			const char *address)
{
	struct holder *first;
	bool is_solved;

	if (strchr(address, '/') || begins_with(address, "fe80:"))
		return;
	first = dict_ensure(&search->first_holders, address, free);
	if (!first->nic)
		*first = *holder;
	if (is_same_guest(first->nic, holder->nic) ||
	    streq(string_or(first->zone, ""), string_or(holder->zone, "")))
		return;
	/* A routed zone needs no warning if the other one becomes separate. */
	is_solved = may_separate(search, first->zone) || may_separate(search, holder->zone);
	if (!is_solved || may_separate(search, holder->zone))
		report(search, holder, first, address);
	if (!is_solved || may_separate(search, first->zone))
		report(search, first, holder, address);
}

static void add_nic(struct copy_search *search, const struct wanted_vport *nic)
{
	const struct string_list *lists[] = {nic->settings.ips, nic->settings.shared_ips};
	const struct holder holder = {
		nic, pve_network_zone(search->arena, strings_first(nic->settings.networks))};

	if (dict_has(&search->sdn->separate, holder.zone) || nic->rehearsed)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		for (size_t k = 0; k < strings_size(lists[i]); k++)
			add_address(search, &holder, lists[i]->items[k]);
}

struct pve_copies pve_find_copies(struct arena *arena, const struct pve_sdn *sdn,
				  const struct wanted_vport_list *nics, bool trusts_owners)
{
	struct pve_copies copies = {};
	struct copy_search search = {
		.arena = arena, .sdn = sdn, .trusts_owners = trusts_owners, .copies = &copies};

	list_for_each (nic, nics)
		add_nic(&search, nic);
	dict_clear(&search.first_holders);
	dict_clear(&search.reported);
	return copies;
}
