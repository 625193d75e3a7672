// SPDX-License-Identifier: GPL-2.0
/* Decides which addresses a NIC has.
 *
 * A guest's owner must not claim the address of another vport, on a platform where owners
 * choose addresses. Rules that select by tag match the addresses of the vports with that tag, so a
 * false claim would change the verdicts for another guest's traffic.
 *
 * A vport keeps each address for as long as its NIC lists it. Another NIC gets that address only if
 * both list it as shared (`shared_ips`, as for VRRP) and have the same owners and tags, or if an
 * operator gives it to the second vport. Equal tags alone prove nothing, since an owner can copy
 * them. */
#include "follow/core/vports.h"

/* A vport without addresses learns under the default profile. One that has the learning profile
 * keeps it, since the default may treat a running guest differently. */
const char *profile_for_addresses(const struct vport_task *task, const struct vport_info *own)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const bool has_addresses = strings_size(wanted->settings.ips) > 0 || wanted->routes.nr > 0;
	const bool has_profile = own && streq(existing_platform_settings(task->arena, own).profile,
					      wanted->learning_profile);

	if (wanted->learning_profile && (has_addresses || has_profile))
		return wanted->learning_profile;
	return wanted->settings.profile;
}

struct address_claim {
	const struct vport_task *task;
	const struct vport_update *settings;
	const char *address;
	bool is_shared;
};

/* Whether the first of `networks` is in the same address space as the claiming NIC. A network's
 * name begins with its address space, as in "SPACE/NAME". */
static bool is_in_claims_space(const struct address_claim *claim,
			       const struct string_list *networks)
{
	const char *a = string_or(strings_first(claim->settings->networks), POLICY_DEFAULT_NETWORK);
	const char *b = string_or(strings_first(networks), POLICY_DEFAULT_NETWORK);
	const size_t length = strcspn(a, "/");

	return length == strcspn(b, "/") && strncmp(a, b, length) == 0;
}

static bool lists_address(const struct string_list *list, const struct address_claim *claim)
{
	return list && string_list_has(list, claim->address);
}

static bool holds_address(const struct vport_info *vport, const struct address_claim *claim)
{
	const struct vport_settings *settings = &vport->status.settings;

	return (lists_address(&settings->ips, claim) ||
		lists_address(&settings->shared_ips, claim)) &&
	       is_in_claims_space(claim, &settings->networks);
}

const struct vport_info *find_address_holder(const struct vport_task *task, const char *address)
{
	struct vport_pass *pass = task->pass;
	const struct vport_index *indexes[] = {pass->here, vports_elsewhere(pass)};
	const struct address_claim claim = {
		.task = task, .settings = &task->nic->wanted.settings, .address = address};

	for (size_t i = 0; i < ARRAY_SIZE(indexes); i++) {
		dict_for_each (vport, &indexes[i]->by_name) {
			const struct vport_status *status = &vport->status;
			const bool runs = status->attached && !status->cluster.lost &&
					  !status->cluster.ended &&
					  status->state != VPORT_STATE_UNKNOWN;
			const bool has_learned =
				lists_address(&status->learned_ips, &claim) &&
				is_in_claims_space(&claim, &status->settings.networks);

			if (vport == task->vport || (indexes[i] != pass->here && !runs) ||
			    streq(existing_id(pass->here, vport), task->nic->wanted.id))
				continue;
			if (has_learned || holds_address(vport, &claim))
				return vport;
		}
	}
	return NULL;
}

static bool is_operators_address(const struct vport_info *holder, const struct address_claim *claim)
{
	const struct vport_settings platforms =
		existing_platform_settings(claim->task->arena, holder);

	return !lists_address(&platforms.ips, claim) &&
	       !lists_address(&platforms.shared_ips, claim);
}

/* Whether `all` has each of these tags, apart from dfw's own. */
static bool includes_tags(const struct string_map *all, const struct string_map *tags)
{
	list_for_each (tag, tags)
		if (strncmp(tag->key, "dfw-", strlen("dfw-")) != 0 &&
		    !streq(tag->value, string_map_get(all, tag->key)))
			return false;
	return true;
}

bool tags_are_equal(const struct string_map *a, const struct string_map *b)
{
	return includes_tags(a, b) && includes_tags(b, a);
}

/* Whether a vport that holds the address stands in the way of the claim. */
static bool opposes_claim(const struct vport_info *holder, const struct address_claim *claim)
{
	const struct vport_pass *pass = claim->task->pass;
	const struct nic *nic = dict_get(&pass->nics, existing_id(pass->here, holder));
	const struct vport_settings held = existing_platform_settings(claim->task->arena, holder);
	const char *holders_owners = nic ? nic->wanted.owners : NULL;

	/* Neither the NIC's own vport nor one with the same MAC is a rival. The latter belongs to a
	 * stopped guest that is being replaced by a copy restored from a backup. */
	if (nic == claim->task->nic || streq(existing_mac(holder), first_mac(claim->settings)))
		return false;
	if (nic && !lists_address(nic->wanted.settings.ips, claim) &&
	    !lists_address(nic->wanted.settings.shared_ips, claim) &&
	    !is_operators_address(holder, claim))
		return false;
	if (!claim->is_shared || lists_address(&holder->status.settings.ips, claim))
		return true;
	if (!streq(string_or(holders_owners, ""), string_or(claim->task->nic->wanted.owners, "")))
		return true;
	return !tags_are_equal(&held.tags, claim->settings->tags);
}

/* Returns the name of the vport or guest that has a better right to the address, or NULL. */
static const char *find_rival(const struct address_claim *claim)
{
	struct vport_pass *pass = claim->task->pass;
	const struct vport_index *indexes[] = {pass->here, vports_elsewhere(pass)};
	bool is_held = false;

	for (size_t i = 0; i < ARRAY_SIZE(indexes); i++) {
		dict_for_each (vport, &indexes[i]->by_name) {
			if (!holds_address(vport, claim))
				continue;
			if (opposes_claim(vport, claim))
				return arena_printf(claim->task->arena, "vport %s", vport->name);
			is_held = true;
		}
	}
	if (is_held || !claim->is_shared)
		return NULL;
	/* No vport has the address yet. This NIC would share it, so it yields to any NIC that wants
	 * the address for itself alone. */
	dict_for_each (nic, &pass->nics)
		if (lists_address(nic->wanted.settings.ips, claim) &&
		    is_in_claims_space(claim, nic->wanted.settings.networks))
			return nic->object;
	return NULL;
}

/* Returns the addresses that the NIC may have. Sets *warning if it leaves one out. */
static struct string_list *free_addresses(struct address_claim claim, const struct vport_info *own,
					  const struct string_list *wanted, const char **warning)
{
	struct arena *arena = claim.task->arena;
	struct string_list *kept = strings_new(arena);

	list_for_each (address, wanted) {
		/* A prefix needs no check: other vports' addresses within it do not get this
		 * vport's tags. */
		const bool is_prefix = strchr(*address, '/');
		const char *rival = NULL;

		claim.address = *address;
		if (!is_prefix && !(own && holds_address(own, &claim)))
			rival = find_rival(&claim);
		if (rival)
			*warning =
				arena_printf(arena, "ip %s belongs to %s; its vport does without",
					     *address, rival);
		else
			strings_add(arena, kept, *address);
	}
	return kept;
}

const char *remove_taken_addresses(const struct vport_task *task, const struct vport_info *own,
				   struct vport_update *settings)
{
	struct address_claim claim = {.task = task, .settings = settings};
	const char *warning = NULL;

	if (settings->ips)
		settings->ips = free_addresses(claim, own, settings->ips, &warning);
	claim.is_shared = true;
	if (settings->shared_ips)
		settings->shared_ips = free_addresses(claim, own, settings->shared_ips, &warning);
	return warning;
}
