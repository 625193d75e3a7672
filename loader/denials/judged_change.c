// SPDX-License-Identifier: GPL-2.0
/* Lists the vports and machines of all hosts, as they are before and after a change. Stopped VMs
 * count as running, since a denial must still hold when they start. */
#include "common/base/word_list.h"
#include "libdfw/model/vports/claims.h"
#include "loader/denials/judged_change.h"
#include "policy/analyse/witness.h"
#include "policy/identity_tags.h"

static void take_addresses(struct policy_vport *vport, const struct policy_vport *from)
{
	vport->addresses = from->addresses;
	vport->nr_addresses = from->nr_addresses;
	vport->prefixes = from->prefixes;
	vport->nr_prefixes = from->nr_prefixes;
	vport->spaces = from->spaces;
	vport->nr_spaces = from->nr_spaces;
}

/* Returns the new entry, or nullptr if one has this name or the vport does not count. */
static struct judged_vport *add_judged(struct judged_change *judged, struct policy_vport before,
				       struct policy_vport after, bool filters)
{
	struct judged_vport *vport;

	if (hash_table_find_name(&judged->names, before.name) ||
	    (judged->is_of_tenant && vport_doubt(&before)))
		return nullptr;
	hash_table_add_name(judged->arena, &judged->names, before.name,
			    arena_copy(judged->arena, &judged->vports.nr, sizeof(size_t)));
	if (filters && after.nr_addresses + after.nr_prefixes == 0) {
		const struct dfw_addr address = witness_placeholder((uint32_t)judged->vports.nr);

		after.addresses = arena_copy(judged->arena, &address, sizeof(address));
		after.nr_addresses = 1;
	}
	/* SpoofGuard keeps a VM from using its former addresses, so these open nothing. */
	if (filters)
		take_addresses(&before, &after);
	before.here = after.here = filters;
	before.ambiguous = tags_get(before.tags, before.nr_tags, DOUBT_TAG);
	after.ambiguous = tags_get(after.tags, after.nr_tags, DOUBT_TAG);
	vport = list_push(judged->arena, &judged->vports);
	*vport = (struct judged_vport){.sides = {before, after}};
	return vport;
}

static bool is_monitored(const struct policy *policy, const struct vport_spec *spec)
{
	struct dfw_profile profile = {};

	if (spec->mode == VPORT_MODE_OF_PROFILE &&
	    profile_complete(policy, spec->profile, &profile) < 0)
		return false;
	return vport_mode_monitors(spec->mode, &profile);
}

/* Whoever asks for monitor mode means it, so it then counts as if it had been on before. */
static void add_local(struct judged_change *judged, const struct vport_spec *old,
		      const struct vport_spec *spec, bool mode_is_meant)
{
	struct judged_vport *vport =
		add_judged(judged, vport_of_spec(old), vport_of_spec(spec), true);

	if (!vport)
		return;
	vport->monitors[AFTER_CHANGE] = is_monitored(judged->policies[AFTER_CHANGE], spec);
	vport->monitors[BEFORE_CHANGE] = is_monitored(judged->policies[BEFORE_CHANGE], old) ||
					 (mode_is_meant && vport->monitors[AFTER_CHANGE]);
}

static bool have_same_addresses(const struct policy_vport *a, const struct policy_vport *b)
{
	return a->nr_addresses == b->nr_addresses && a->nr_prefixes + b->nr_prefixes == 0 &&
	       vport_space(a, 0) == vport_space(b, 0) &&
	       (!a->nr_addresses ||
		memcmp(a->addresses, b->addresses, a->nr_addresses * sizeof(*a->addresses)) == 0);
}

/* `now` is nullptr if it is forgotten. Its addresses may then still be in use. */
static void add_unfiltered(struct judged_change *judged, const struct policy_vport *was,
			   const struct policy_vport *now)
{
	const struct policy_vport after = now ? *now : (struct policy_vport){.name = was->name};
	struct judged_vport *vport = add_judged(judged, *was, after, false);

	if (vport)
		vport->moves = !have_same_addresses(was, &after);
}

static void add_machine(struct judged_change *judged, const struct proposed_change *change,
			struct policy_vport was, const struct policy_vport *now)
{
	if (now && change->moves_are_meant)
		take_addresses(&was, now);
	add_unfiltered(judged, &was, now);
}

/* A new vport or machine has been in no denial. Deleting a vport turns its filtering off. */
void judged_change_add_edited(struct judged_change *judged, const struct proposed_change *change)
{
	for (const struct proposed_vport *vport = change->vports;
	     vport && vport < change->vports + change->nr_vports; vport++)
		if (vport->old && vport->spec)
			add_local(judged, vport->old, vport->spec,
				  !change->is_list && vport->spec->mode != vport->old->mode);
	for (const struct proposed_retag *retag = change->retagged;
	     retag && retag < change->retagged + change->nr_retagged; retag++)
		if (vport_is_machine(retag->before))
			add_machine(judged, change, *retag->before, retag->after);
		else
			add_judged(judged, *retag->before, *retag->after, true);
	if (change->machines)
		dict_for_each (was, &change->machines->replaced) {
			const struct remote_vport *now =
				machine_set_find(change->machines, was->uuid);

			add_machine(judged, change, was->vport, now ? &now->vport : nullptr);
		}
	judged->nr_changed = judged->vports.nr;
}

void judged_change_forget_own(struct judged_change *judged)
{
	const struct vports *own = judged->realised->vports;

	for (size_t i = 0; i < own->nr; i++) {
		const struct policy_vport vport = vport_of_spec(own->list[i]->spec);

		add_unfiltered(judged, &vport, nullptr);
	}
	judged->nr_changed = judged->vports.nr;
}

/* Whether other vports have won all its addresses, as when its VM has been started anew. */
static bool is_replaced(const struct realised *realised, const struct remote_vport *remote)
{
	const struct vport_conflict *conflict = conflicts_find(&realised->conflicts, remote->uuid);
	uint32_t won_by_others;

	if (!conflict || !remote->vport.nr_addresses || remote->vport.nr_prefixes)
		return false;
	won_by_others = conflict->lost_addresses & ~conflict->disputed_addresses;
	return (size_t)__builtin_popcount(won_by_others) == remote->vport.nr_addresses;
}

void judged_change_forget_remote(struct judged_change *judged, const char *hosts)
{
	const struct remote_vports *remote = &judged->realised->remote;

	for (size_t i = 0; i < remote->nr; i++) {
		const size_t row = judged->vports.nr;

		if (hosts && is_replaced(judged->realised, remote->list[i]))
			continue;
		if (!hosts || word_listed(hosts, remote->list[i]->host))
			add_unfiltered(judged, &remote->list[i]->vport, nullptr);
		if (row < judged->vports.nr && remote->list[i]->revoked &&
		    !judged->ignores_revocation) {
			judged->vports.items[row].sides[BEFORE_CHANGE].ambiguous = true;
			judged->forgets_revoked = true;
		}
	}
	judged->nr_changed = judged->vports.nr;
}

static void add_remote(struct judged_change *judged, const struct remote_vport *remote)
{
	const size_t *row = hash_table_find_name(&judged->names, remote->vport.name);
	struct judged_vport *vport = nullptr;

	/* The retag of another host's VM does not tell its mode. */
	if (!row)
		vport = add_judged(judged, remote->vport, remote->vport, !remote->revoked);
	else if (!judged->vports.items[*row].moves &&
		 !vports_find(judged->realised->vports, remote->vport.name))
		vport = &judged->vports.items[*row];
	for (enum change_side side = 0; vport && side < CHANGE_SIDES; side++) {
		vport->monitors[side] = remote->monitoring;
		vport->sides[side].ambiguous |= remote->revoked;
	}
}

void judged_change_add_estate(struct judged_change *judged)
{
	const struct realised *realised = judged->realised;
	const struct machine_set *machines = realised->remote.machines;

	for (size_t i = 0; i < realised->vports->nr; i++)
		add_local(judged, realised->vports->list[i]->spec, realised->vports->list[i]->spec,
			  true);
	for (size_t i = 0; i < realised->remote.nr; i++)
		if (realised->remote.list[i]->liveness != LIVENESS_ENDED)
			add_remote(judged, realised->remote.list[i]);
	for (size_t i = 0; i < machine_set_size(machines); i++)
		add_unfiltered(judged, &machines->vports.items[i]->vport,
			       &machines->vports.items[i]->vport);
}

struct policy_vport *judged_change_list(const struct judged_change *judged, enum change_side side,
					size_t nr)
{
	struct policy_vport *vports = arena_new(judged->arena, struct policy_vport, nr);

	for (size_t i = 0; i < nr; i++)
		vports[i] = judged->vports.items[i].sides[side];
	return vports;
}
