// SPDX-License-Identifier: GPL-2.0
/* Writes the changes of vports to state.db, with one transaction for each change. */
#include "loader/realise/save.h"
#include "libdfw/store/vports.h"
#include "libdfw/model/state_file.h"
#include "libdfw/store/vm_facts.h"

static bool has_own_changes(const struct vports *vports)
{
	return vports->news.unsaved.nr || vports->migrated.unsaved || vports->commit_failed;
}

bool vports_need_saving(const struct realised *realised)
{
	const struct remote_vports *remote = &realised->remote;
	const struct conflicts *conflicts = &realised->conflicts;

	return has_own_changes(realised->vports) || remote->all_unsaved ||
	       dict_size(&remote->unsaved) || dict_size(&conflicts->unsaved);
}

bool vport_speaks_for_vm(const struct vport *vport)
{
	if (vport->spec->arriving)
		return false;
	return vport->ifindex || !EPOCH_HAS_MOVED(vport->spec->epoch);
}

struct fact_writer vports_fact_writer(const struct vports *vports, struct arena *arena)
{
	char path[PATH_MAX];

	state_dir_path(vports->instance, CONTROL_CLUSTER_FILE, path);
	return fact_writer_begin(vports->instance->db, arena, access(path, F_OK) < 0);
}

/* What an operator has changed in a vport enters the inventory in the same transaction. */
static void write_unsaved(struct vports *vports)
{
	_cleanup_arena_ struct arena arena = {};
	struct fact_writer writer = vports_fact_writer(vports, &arena);

	slot_set_foreach (&vports->news.unsaved, slot) {
		const struct vport *vport = vports->slots[slot];
		_cleanup_spec_ struct vport_spec *before = NULL;

		if (vport->spec->record && vport_speaks_for_vm(vport))
			store_get_vport(writer.db, vport->spec->name, &before);
		if (before && before->arriving)
			spec_free(TAKE_PTR(before));
		if (vport_speaks_for_vm(vport))
			vm_facts_write(&writer, before, vport->spec, FROM_VPORT, false);
		store_put_vport(writer.db, vport->spec);
		slot_set_put(&vports->news.underived, slot, true);
	}
	if (writer.nr_written)
		vports->news.has_facts = true;
}

/* Writes the changes of this host's vports, and commits. */
static int commit_own(struct vports *vports, struct db_transaction *transaction,
		      const struct vport *gone)
{
	struct db *db = vports->instance->db;
	int r;

	if (gone || has_own_changes(vports))
		store_count_vport_change(db);
	if (vports->news.unsaved.nr)
		write_unsaved(vports);
	if (gone)
		store_remove_vport(db, gone->spec->name);
	migrated_write(&vports->migrated, db);
	r = db_commit(transaction);
	vports->commit_failed = r < 0;
	if (r < 0)
		return r;

	migrated_saved(&vports->migrated);
	slot_set_foreach (&vports->news.unsaved, slot) {
		struct vport *vport = vports->slots[slot];

		slot_set_put(&vports->news.unsaved, slot, false);
		if (vport != gone && !vport->listed)
			vport_set_listed(vports->object, vport, true);
	}
	return 0;
}

int vports_begin(const struct realised *realised, struct db_transaction *transaction)
{
	return db_begin(realised->instance->db, DB_WRITE, transaction);
}

int vports_commit(struct realised *realised, struct db_transaction *transaction,
		  const struct vport *gone)
{
	int r;

	store_put_remote_vports(realised->instance->db, &realised->remote);
	conflicts_write(&realised->conflicts, realised->instance->db);
	r = commit_own(realised->vports, transaction, gone);
	if (r < 0)
		return r;
	dict_clear(&realised->remote.unsaved);
	realised->remote.all_unsaved = false;
	conflicts_saved(&realised->conflicts);
	return 0;
}

int vports_save(struct realised *realised)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	int r;

	if (!vports_need_saving(realised))
		return 0;
	r = db_begin(realised->instance->db, DB_URGENT | DB_LEAVES_HALF, &transaction);
	if (r < 0) {
		realised->vports->commit_failed = true;
		return r;
	}
	return vports_commit(realised, &transaction, NULL);
}

int vports_save_urgently(struct realised *realised)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	const int r = db_begin(realised->instance->db, DB_URGENT, &transaction);

	if (r < 0) {
		realised->vports->commit_failed = true;
		return r;
	}
	return commit_own(realised->vports, &transaction, NULL);
}

bool remote_vports_failed_to_save(const struct realised *realised)
{
	const struct remote_vports *remote = &realised->remote;

	return realised->vports->commit_failed &&
	       (remote->all_unsaved || dict_size(&remote->unsaved));
}

bool vports_failed_to_save(const struct vports *vports)
{
	return vports->commit_failed && vports->news.unsaved.nr > 0;
}
