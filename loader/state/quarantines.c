// SPDX-License-Identifier: GPL-2.0
/* Holds and saves the list of quarantines, and derives the tags of vports from it. */
#include "common/base/log.h"
#include "libdfw/model/vports/packed_tags.h"
#include "libdfw/store/state_db.h"
#include "loader/state/quarantines.h"
#include "policy/tag_values.h"

void quarantines_replace(struct quarantines *quarantines, const struct quarantine_list *list)
{
	struct quarantine_list copy;
	struct arena arena = {};

	record_copy(quarantine_list, &arena, &copy, list);
	arena_free(&quarantines->arena);
	quarantines->arena = arena;
	quarantines->list = copy;
	quarantine_index_clear(&quarantines->index);
	quarantines->unsaved = true;
}

void quarantines_save(struct quarantines *quarantines, struct db *db)
{
	_cleanup_transaction_ struct db_transaction transaction = {};

	if (!quarantines->unsaved || db_begin(db, DB_URGENT, &transaction) < 0)
		return;
	state_db_count_change(db);
	state_set(db, SETTING_QUARANTINES, quarantine_list, &quarantines->list);
	quarantines->unsaved = db_commit(&transaction) < 0;
}

const char *quarantines_tag(struct quarantines *quarantines, struct arena *arena,
			    const struct vport_spec *spec)
{
	const struct vm_nic nic = vm_nic_of_spec(arena, spec);
	const struct quarantine *quarantine = quarantine_find(&quarantines->index, &nic);
	_cleanup_spec_ struct vport_spec *next = NULL;
	const char *tag;

	if (!quarantine || spec_is_host(spec))
		return NULL;
	tag = quarantine_tag(arena, quarantine);
	next = spec_copy(spec);
	if (spec_tag_quarantine(next, tag) == 0 && spec_check_entry(next, spec) == 0)
		return tag;
	/* A reason for which the tags have no room must not hold the quarantine up. */
	failure_forget();
	return quarantine->strict ? QUARANTINE_STRICT : QUARANTINE_USUAL;
}

int quarantines_cover(struct quarantines *quarantines, struct vport_spec *spec)
{
	_cleanup_arena_ struct arena arena = {};
	const char *tag = quarantines_tag(quarantines, &arena, spec);

	if (!tag || streq(tag, spec_quarantine_tag(spec)))
		return 0;
	return spec_tag_quarantine(spec, tag);
}
