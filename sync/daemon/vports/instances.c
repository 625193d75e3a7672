// SPDX-License-Identifier: GPL-2.0
/* Finds the vports that a lost host had for an earlier instance of a VM. */
#include "sync/daemon/vports/instances.h"

#include "common/base/dict.h"
#include "ops/vports/vport_records.h"
#include "policy/followed.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/vport_text.h"

struct instance_nic {
	struct sync_vport entry;
	struct vport_info info;
	const char *instance;
};

struct instance_nics {
	LIST_OF(struct instance_nic);
};

struct instance_search {
	struct syncd *d;
	struct arena *arena;
	DICT_OF(struct instance_nics) lost; /* by the VM's id */
	struct replaced_vports replaced;
};

/* Returns false unless the entry is valid, and belongs to an instance of a VM. */
static bool read_instance_nic(struct instance_search *search, struct arena *arena,
			      const struct sync_vport *entry, struct instance_nic *nic)
{
	const struct string_map *tags = &nic->info.status.settings.tags;
	const char *id;

	if (entry->ended || vport_is_removed(search->d, entry) ||
	    signatures_revoked(search->d, entry->host))
		return false;
	if (vport_to_info(entry->vport, entry->epoch, entry->description, arena, &nic->info) < 0)
		return false;
	id = string_map_get(tags, FOLLOW_ID_TAG);
	if (!id || !string_map_get(tags, FOLLOW_VM_TAG))
		return false;
	nic->entry = *entry;
	nic->instance = arena_copy(arena, id, followed_guest_length(id));
	return true;
}

static void note_lost_nic(void *data, const struct sync_vport *listed)
{
	struct instance_search *search = data;
	struct instance_nics *nics;
	struct instance_nic nic;
	struct sync_vport entry;

	if (sync_vport_find(search->d->cluster.sync, listed->vport, &entry) < 0 ||
	    entry.host != listed->host || !read_instance_nic(search, search->arena, &entry, &nic))
		return;
	nics = dict_ensure(&search->lost, nic.info.status.settings.vm_id, free);
	*list_push(search->arena, nics) = nic;
}

static void note_lost_nics(void *data, const struct member_record *member)
{
	struct instance_search *search = data;

	if (remote_host_lost(search->d, member->host))
		sync_each_vport_of(search->d->cluster.sync, member->host, note_lost_nic, search);
}

/* A follower quarantines an instance that its platform no longer has. */
static bool is_current(const struct instance_search *search, const struct instance_nic *nic)
{
	const struct vport_status *status = &nic->info.status;

	return status->attached && !remote_host_lost(search->d, nic->entry.host) &&
	       !streq(string_map_get(&status->settings.tags, POLICY_QUARANTINE), FOLLOW_FAULT);
}

static void note_replaced_nics(void *data, const struct sync_vport *entry)
{
	_cleanup_arena_ struct arena arena = {};
	struct instance_search *search = data;
	const struct instance_nics *lost;
	struct instance_nic nic;

	if (!read_instance_nic(search, &arena, entry, &nic) || !is_current(search, &nic))
		return;
	lost = dict_get(&search->lost, nic.info.status.settings.vm_id);
	if (!lost)
		return;
	list_for_each (old, lost)
		if (!streq(old->instance, nic.instance))
			*list_push(search->arena, &search->replaced) =
				(struct replaced_vport){old->entry, old->info.name};
}

static void find_replaced(struct instance_search *search, const struct uuid *vports, size_t nr)
{
	const struct sync *sync = search->d->cluster.sync;
	struct sync_vport entry;

	sync_each_member(sync, note_lost_nics, search);
	if (dict_size(&search->lost) == 0)
		return;
	if (!vports)
		sync_each_vport(sync, note_replaced_nics, search);
	for (size_t i = 0; vports && i < nr; i++)
		if (sync_vport_find(sync, vports[i], &entry) == 0)
			note_replaced_nics(search, &entry);
}

struct replaced_vports instances_find_replaced(struct syncd *d, struct arena *arena,
					       const struct uuid *vports, size_t nr)
{
	struct instance_search search = {.d = d, .arena = arena};

	find_replaced(&search, vports, nr);
	dict_clear(&search.lost);
	return search.replaced;
}
