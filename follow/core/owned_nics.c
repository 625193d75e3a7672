// SPDX-License-Identifier: GPL-2.0
/* Holds back the changes by which the owner of a guest (FOLLOW_OWNED_TAG) would get around the
 * operator's rules: a tag that ends a denial, and an address that gives rights. */
#include "follow/core/vports.h"
#include "ops/vports/uplink_records.h"
#include "ops/vports/owner_changes.h"

/* Returns the vport whose tags the NIC has so far: its own, or else another one of its guest. */
static const struct vport_info *find_tagged(const struct vport_task *task,
					    const struct vport_info *own)
{
	if (own)
		return own;
	dict_for_each (nic, &task->pass->nics) {
		const struct vport_info *vport = dict_get(&task->pass->here->by_id, nic->wanted.id);

		if (vport && streq(nic->object, task->nic->object))
			return vport;
	}
	return NULL;
}

static bool has_already(const struct vport_info *own, const char *address)
{
	return own && (string_list_has(&own->status.settings.ips, address) ||
		       string_list_has(&own->status.settings.shared_ips, address) ||
		       string_list_has(&own->status.learned_ips, address));
}

/* Whether the guest has run unfiltered until now: on a host without dfw, or before this host had
 * the follower's guards. It then keeps its addresses. */
static bool comes_under_dfw(const struct vport_task *task, const struct vport_info *own)
{
	const struct follow *follow = task->pass->follow;
	const struct follower_guards question = {.name = follow->reader->name};
	struct port_guard_list guards;

	if (own || !task->runs || follow->one_guest)
		return false;
	if (task->nic->wanted.place == GUEST_ELSEWHERE)
		return true;
	return follow_query(follow, followed_guards, task->arena, &question, &guards) == 0 &&
	       guards.nr == 0;
}

static void add_gained(const struct vport_task *task, const struct vport_info *own,
		       const struct string_list *wanted, struct string_list *gained)
{
	for (size_t i = 0; i < strings_size(wanted); i++)
		if (!has_already(own, wanted->items[i]))
			strings_add(task->arena, gained, wanted->items[i]);
}

static struct string_list *without_refused(struct arena *arena, struct string_list *wanted,
					   const struct string_map *refused)
{
	struct string_list *kept;

	if (!wanted)
		return NULL;
	kept = strings_new(arena);
	list_for_each (address, wanted)
		if (!string_map_get(refused, *address))
			strings_add(arena, kept, *address);
	return kept;
}

static struct string_map *with_former_tags(struct arena *arena, const struct owner_change *change,
					   const struct string_map *refused)
{
	struct string_map *tags = arena_new(arena, struct string_map, 1);

	list_for_each (tag, &change->tags)
		if (!string_map_get(refused, tag->key))
			tags_add(arena, tags, tag->key, tag->value);
	list_for_each (tag, &change->former_tags)
		if (string_map_get(refused, tag->key))
			tags_add(arena, tags, tag->key, tag->value);
	return tags;
}

static const char *describe_refusals(const struct vport_task *task,
				     const struct owner_refusals *refusals)
{
	const char *name = task->base.target.name;
	struct string_list texts = {};

	list_for_each (address, &refusals->addresses)
		strings_add(task->arena, &texts,
			    arena_printf(task->arena,
					 "its vport does without %s, which has %s: grant it by "
					 "`dfwctl vport set %s --ip +%s`",
					 address->key, address->value, name, address->key));
	list_for_each (tag, &refusals->tags)
		strings_add(
			task->arena, &texts,
			arena_printf(task->arena,
				     "its vport keeps the tag %s as it was, or it would evade the "
				     "rule %s: register the tags that your rules use",
				     tag->key, tag->value));
	return texts.nr ? strings_joined(task->arena, &texts, "; ") : NULL;
}

int owned_nic_hold_back(const struct vport_task *task, const struct vport_info *own,
			struct vport_update *settings, const char **warning)
{
	const struct vport_info *tagged;
	struct owner_refusals refusals;
	struct owner_change change;
	int r;

	if (!settings->tags || !string_map_get(settings->tags, FOLLOW_OWNED_TAG))
		return 0;
	change = (struct owner_change){.name = task->base.target.name,
				       .former_tags = *settings->tags,
				       .tags = *settings->tags};
	strings_extend(task->arena, &change.networks, settings->networks);
	tagged = find_tagged(task, own);
	if (tagged)
		change.former_tags = existing_platform_settings(task->arena, tagged).tags;
	/* Otherwise the platform's administrator assigns the addresses. */
	if (task->nic->wanted.ips_optional && !comes_under_dfw(task, own)) {
		add_gained(task, own, settings->ips, &change.addresses);
		add_gained(task, own, settings->shared_ips, &change.addresses);
	}
	if (!change.addresses.nr && tags_are_equal(&change.former_tags, &change.tags))
		return 0;
	r = follow_query(task->pass->follow, follower_owner_change, task->arena, &change,
			 &refusals);
	if (r < 0)
		return r;
	settings->ips = without_refused(task->arena, settings->ips, &refusals.addresses);
	settings->shared_ips =
		without_refused(task->arena, settings->shared_ips, &refusals.addresses);
	settings->tags = with_former_tags(task->arena, &change, &refusals.tags);
	*warning = string_or(describe_refusals(task, &refusals), *warning);
	return 0;
}
