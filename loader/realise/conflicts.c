// SPDX-License-Identifier: GPL-2.0
/* Records which vports have lost a name or an address because another vport of the cluster has it
 * too, so that readers of state.db need not resolve these conflicts again. */
#include "loader/realise/conflicts.h"
#include "libdfw/store/vports.h"

struct kept_conflict {
	struct arena arena;
	struct vport_conflict conflict;
	bool is_machine;
};

static void free_kept(void *data)
{
	struct kept_conflict *kept = data;

	arena_free(&kept->arena);
	free(kept);
}

void conflicts_remove(struct conflicts *conflicts, const char *uuid)
{
	if (!dict_has(&conflicts->by_uuid, uuid))
		return;
	string_set_add(&conflicts->unsaved, uuid);
	dict_remove(&conflicts->by_uuid, uuid);
}

void conflicts_restart(struct conflicts *conflicts, struct db *db)
{
	dict_for_each_key (uuid, &conflicts->by_uuid)
		conflicts_remove(conflicts, uuid);
	if (!conflicts->resolved)
		store_conflict_uuids(db, &conflicts->unsaved);
	conflicts->resolved = true;
}

void conflicts_note(struct conflicts *conflicts, const struct listing *listing,
		    const struct vport_spec *const *specs)
{
	for (size_t i = 0; i < listing->nr_candidates; i++) {
		const struct candidate *candidate = &listing->candidates[i];
		const struct vport_conflict conflict = candidate_conflict(candidate);
		/* The ownership of a local vport's addresses normally counts as uncertain
		 * (`ambiguous`) exactly when its VM is stopped. Record the exceptions, as when a
		 * migrating VM is running on the other host. */
		const bool follows_other_host =
			!candidate->remote &&
			conflict.ambiguous != vport_of_spec(specs[i]).ambiguous;
		const bool is_restricted = conflict.loss || conflict.lost_addresses ||
					   conflict.lost_prefixes || follows_other_host;
		struct kept_conflict *kept;
		char uuid[UUID_TEXT_LEN];

		if (!is_restricted && !dict_size(&conflicts->by_uuid))
			continue;
		conflicts_remove(conflicts, uuid_format(candidate->uuid, uuid));
		if (!is_restricted)
			continue;
		kept = dict_ensure(&conflicts->by_uuid, uuid, free_kept);
		kept->is_machine = vport_is_machine(candidate->vport);
		record_copy(vport_conflict, &kept->arena, &kept->conflict, &conflict);
		string_set_add(&conflicts->unsaved, uuid);
	}
}

const struct vport_conflict *conflicts_find(const struct conflicts *conflicts,
					    const uint8_t uuid[16])
{
	char text[UUID_TEXT_LEN];
	const struct kept_conflict *kept = dict_get(&conflicts->by_uuid, uuid_format(uuid, text));

	return kept ? &kept->conflict : NULL;
}

size_t conflicts_count_losses(const struct conflicts *conflicts)
{
	size_t nr = 0;

	dict_for_each (kept, &conflicts->by_uuid)
		if (kept->conflict.loss != LOSS_NONE && kept->conflict.loss != LOSS_UNANNOUNCED &&
		    !kept->is_machine)
			nr++;
	return nr;
}

bool conflicts_involve_machine(const struct conflicts *conflicts)
{
	dict_for_each (kept, &conflicts->by_uuid)
		if (kept->is_machine || kept->conflict.loss == LOSS_UNANNOUNCED)
			return true;
	return false;
}

struct string_list conflicts_unannounced(const struct conflicts *conflicts, struct arena *arena)
{
	struct string_list uuids = {};

	dict_for_each (kept, &conflicts->by_uuid)
		if (kept->conflict.loss == LOSS_UNANNOUNCED)
			*list_push(arena, &uuids) = dict_key(kept);
	return uuids;
}

void conflicts_write(const struct conflicts *conflicts, struct db *db)
{
	dict_for_each_key (uuid, &conflicts->unsaved) {
		const struct kept_conflict *kept = dict_get(&conflicts->by_uuid, uuid);

		store_put_conflict(db, uuid, kept ? &kept->conflict : NULL);
	}
}

void conflicts_saved(struct conflicts *conflicts)
{
	dict_clear(&conflicts->unsaved);
}

void conflicts_free(struct conflicts *conflicts)
{
	dict_clear(&conflicts->unsaved);
	dict_clear(&conflicts->by_uuid);
}
