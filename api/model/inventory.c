// SPDX-License-Identifier: GPL-2.0
#include "addr.h"
#include "inventory.h"
#include "json.h"

/* ---- The list of vports ---------------------------------------------------------------------- */

struct policy_vport vport_of_spec(const struct vport_spec *spec)
{
	return (struct policy_vport){
		.name = spec->name,
		.tags = spec->tags,
		.nr_tags = spec->nr_tags,
		.addresses = spec->addresses,
		.nr_addresses = spec->nr_addresses,
		.prefixes = spec->prefixes,
		.nr_prefixes = spec->nr_prefixes,
		.profile = spec->profile,
		.here = true,
	};
}

/* Whether the address is in 240.0.0.0/4. */
static bool is_reserved(const struct dfw_addr *address)
{
	return addr_is_v4(address) && address->bytes[12] >= 240;
}

bool vport_has_reserved(const struct policy_vport *vport)
{
	bool reserved = false;

	for (size_t i = 0; i < vport->nr_addresses; i++)
		reserved |= is_reserved(&vport->addresses[i]);
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		reserved |= is_reserved(&vport->prefixes[i].address);
	return reserved;
}

/* Whether an address or a prefix of the vport overlaps this prefix. */
static bool reaches_into(const struct policy_vport *vport, const struct policy_prefix *prefix)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (prefix_has(&prefix->address, prefix->bits, &vport->addresses[i]))
			return true;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (prefix_has(&prefix->address, prefix->bits, &vport->prefixes[i].address) ||
		    prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits,
			       &prefix->address))
			return true;
	return false;
}

/* Whether no vport but `owner` has an address of the prefix. */
static bool prefix_is_alone(const struct policy_vport *vports, size_t nr, size_t owner,
			    const struct policy_prefix *prefix)
{
	for (size_t i = 0; i < nr; i++)
		if (i != owner && reaches_into(&vports[i], prefix))
			return false;
	return true;
}

/* Removes the prefixes that overlap other vports. `kept` must have space for all prefixes. */
static int settle_prefixes(struct policy_vport *vports, size_t nr, struct policy_prefix *kept)
{
	_cleanup_free_ size_t *counts = calloc(nr + 1, sizeof(*counts));
	struct policy_prefix *next = kept;

	if (!counts)
		return -ENOMEM;
	for (size_t i = 0; i < nr; i++)
		for (size_t k = 0; k < vports[i].nr_prefixes; k++)
			if (vports[i].prefixes[k].bits == DFW_ADDR_BITS ||
			    prefix_is_alone(vports, nr, i, &vports[i].prefixes[k])) {
				*next++ = vports[i].prefixes[k];
				counts[i]++;
			}
	for (size_t i = 0; i < nr; kept += counts[i++]) {
		vports[i].prefixes = kept;
		vports[i].nr_prefixes = counts[i];
	}
	return 0;
}

int inventory_list(const struct vport_spec *const *specs, size_t nr_specs,
		   struct remote_vports *remote, struct policy_vport **vports, size_t *nr,
		   bool *reserved)
{
	const size_t capacity = nr_specs + remote->nr + 1;
	size_t nr_prefixes = 0;
	int r;

	for (size_t i = 0; i < nr_specs; i++)
		nr_prefixes += specs[i]->nr_prefixes;
	for (size_t i = 0; i < remote->nr; i++)
		nr_prefixes += remote->list[i].nr_prefixes;
	/* One allocation holds the vports, and then their prefixes. */
	*vports =
		calloc(1, capacity * sizeof(**vports) + nr_prefixes * sizeof(struct policy_prefix));
	if (!*vports)
		return -ENOMEM;
	for (*nr = 0; *nr < nr_specs; ++*nr)
		(*vports)[*nr] = vport_of_spec(specs[*nr]);
	r = remote_vports_append(remote, *vports, nr);
	for (size_t i = 0; reserved && i < *nr; i++)
		*reserved |= vport_has_reserved(&(*vports)[i]);
	return r < 0 || !nr_prefixes
		       ? r
		       : settle_prefixes(*vports, *nr,
					 (struct policy_prefix *)(*vports + capacity));
}

/* ---- Outside dfwd ---------------------------------------------------------------------------- */

int inventory_read(struct inventory *inventory, const json_t *answer, const char *members_path)
{
	const json_t *specs = json_object_get(answer, "vports");
	int r = 0;

	*inventory = (struct inventory){
		.members = {.journal = -1},
		.management = json_incref(json_object_get(answer, "management")),
		.specs = calloc(json_array_size(specs) + 1, sizeof(struct vport_spec *)),
	};
	if (!inventory->specs)
		return -ENOMEM;
	for (size_t i = 0; i < json_array_size(specs) && r == 0; i++)
		r = spec_from_json(json_array_get(specs, i),
				   &inventory->specs[inventory->nr_specs++]);
	if (r == 0)
		r = remote_vports_read(json_object_get(answer, "remote"), &inventory->remote);
	if (r == 0)
		r = inventory_list((const struct vport_spec *const *)inventory->specs,
				   inventory->nr_specs, &inventory->remote, &inventory->vports,
				   &inventory->nr, NULL);
	for (size_t i = 0; i < inventory->nr; i++)
		inventory->vports[i].here = true;
	return r < 0 ? r : members_read(&inventory->members, members_path);
}

void inventory_free(struct inventory *inventory)
{
	if (!inventory->specs)
		return;
	for (size_t i = 0; i < inventory->nr_specs; i++)
		spec_free(inventory->specs[i]);
	free(inventory->specs);
	free(inventory->vports);
	remote_vports_free(&inventory->remote);
	json_decref(inventory->management);
	members_close(&inventory->members);
}
