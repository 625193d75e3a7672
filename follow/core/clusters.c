// SPDX-License-Identifier: GPL-2.0
/*
 * Several clusters of one platform in one cluster of dfw, as with Proxmox VE, whose guests' numbers
 * are unique only in their own cluster.
 *
 * Each vport has the name of its platform's cluster as a tag, and a follower leaves those of other
 * clusters alone. The VMs of the first cluster keep ids such as "proxmox/101". A cluster that finds
 * such ids in another uses "proxmox/NAME/101" from then on.
 *
 * A guest that migrates between clusters is defined in both, perhaps under two numbers, and only
 * its MACs connect the two. Whoever owns a guest can choose a MAC. So the target takes a vport only
 * if the source has marked it as leaving. The source may keep the guest's configuration, which then
 * stays locked for good. So a stopped guest takes a vport only while it is new in its cluster. A
 * restored copy is new too, and its original may be locked for another migration. So the guest
 * must have the lock of a migration itself, or the source must have deleted its own.
 */
#include "common/base/clock.h"
#include "follow/core/vports.h"
#include "libdfw/model/vports/vm.h"

#define LEAVES	    "out"
#define ARRIVES	    "in"
#define DELETED_TAG "dfw-deleted" /* the vport waits for the target, and its guest is gone */
/* The search for other clusters lists all vports, so a settled cluster repeats it only seldom. */
#define SEARCH_NS (300 * SECOND_NS)
#define FETCH_NS  (30 * SECOND_NS) /* how long a target may take to notice a stopped guest */

void follow_set_cluster(struct follow *follow, const char *name)
{
	struct platform_cluster *cluster = &follow->vports.cluster;
	struct platform_cluster now = {};

	snprintf(now.name, sizeof(now.name), "%s", string_or(name, ""));
	if (streq(now.name, cluster->name))
		return;
	*cluster = now;
	follow->vports.stale = true;
}

/* ---- Ids ------------------------------------------------------------------------------------- */

static bool id_names_cluster(const struct vport_info *vport)
{
	const char *id = string_or(vport->status.settings.vm_id, "");

	return strchr(id, '/') != strrchr(id, '/');
}

static bool any_id_names_cluster(const struct vport_index *index)
{
	dict_for_each (vport, &index->by_id)
		if (id_names_cluster(vport))
			return true;
	return false;
}

static bool other_cluster_has_plain_ids(const struct vport_index *elsewhere)
{
	dict_for_each (vport, &elsewhere->by_name)
		if (existing_is_foreign(elsewhere, vport) && !id_names_cluster(vport) &&
		    streq(existing_tag(vport, FOLLOW_TAG), elsewhere->follower))
			return true;
	return false;
}

void clusters_choose_ids(struct vport_pass *pass)
{
	struct platform_cluster *cluster = &pass->follow->vports.cluster;
	const struct vport_index *elsewhere;

	if (!cluster->name[0] || cluster->is_in_ids)
		return;
	cluster->is_in_ids = any_id_names_cluster(pass->here);
	if (cluster->is_in_ids || monotonic_ns() < cluster->next_check_ns)
		return;
	elsewhere = vports_elsewhere(pass);
	cluster->is_in_ids =
		any_id_names_cluster(elsewhere) || other_cluster_has_plain_ids(elsewhere);
	if (cluster->is_in_ids)
		log_notice("the ids of this cluster's VMs have its name, %s", cluster->name);
	else if (dict_size(&elsewhere->by_id) > 0)
		cluster->next_check_ns = monotonic_ns() + SEARCH_NS;
}

/* ---- Migrations ------------------------------------------------------------------------------ */

static bool is_marked(const struct vport_info *vport, const char *how)
{
	return vport && streq(existing_tag(vport, FOLLOW_MIGRATION_TAG), how);
}

struct vport_info *clusters_find_vport(const struct vport_task *task,
				       const struct vport_index *index)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	struct vport_info *vport = dict_get(&index->by_mac, first_mac(&wanted->settings));
	const bool has_begun = !index->is_remote || (task->vport && task->vport->status.held);

	if (!is_marked(vport, LEAVES) || !existing_is_foreign(index, vport))
		return NULL;
	if (has_begun || (wanted->migrates && task->runs))
		return vport;
	if (!wanted->may_have_migrated || vport->status.attached)
		return NULL;
	return wanted->migrates || existing_tag(vport, DELETED_TAG) ? vport : NULL;
}

bool clusters_await_source(const struct vport_task *task)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct vport_index *elsewhere = vports_elsewhere(task->pass);
	const struct vport_info *vport = dict_get(&elsewhere->by_mac, first_mac(&wanted->settings));

	return is_marked(vport, LEAVES) && existing_is_foreign(elsewhere, vport) &&
	       !vport->status.attached;
}

const struct vport_info *clusters_find_unmarked(const struct vport_task *task)
{
	const struct wanted_vport *wanted = &task->nic->wanted;
	const struct vport_index *elsewhere;
	const struct vport_info *vport;

	if (!wanted->migrates)
		return NULL;
	elsewhere = vports_elsewhere(task->pass);
	vport = dict_get(&elsewhere->by_mac, first_mac(&wanted->settings));
	if (vport && vport->status.attached && existing_is_foreign(elsewhere, vport))
		return vport;
	return NULL;
}

static void mark_deleted(struct vport_pass *pass, const struct vport_info *vport)
{
	struct vport_edit_arguments edit = {.target.name = vport->name};

	edit.platform = arena_new(&pass->arena, struct platform_write, 1);
	tags_add(&pass->arena, &edit.tag_changes, DELETED_TAG, "yes");
	if (!existing_tag(vport, DELETED_TAG) && existing_change(pass, &edit) < 0)
		failure_forget();
}

bool clusters_keep_for_target(struct vport_pass *pass, const struct vport_info *vport)
{
	struct follow *follow = pass->follow;
	uint64_t *until_ns;

	if (!is_marked(vport, LEAVES) || follow->leaves || follow->once)
		return false;
	until_ns = dict_ensure(&follow->vports.kept_for_target, vport->name, free);
	if (!*until_ns)
		*until_ns = monotonic_ns() + FETCH_NS;
	if (monotonic_ns() >= *until_ns)
		return false;
	mark_deleted(pass, vport);
	return true;
}

bool clusters_guest_arrives(const struct vport_task *task)
{
	const struct vport_info *vport = task->vport;

	if (!task->nic->wanted.migrates)
		return false;
	return !vport || is_marked(vport, ARRIVES) || existing_is_foreign(task->pass->here, vport);
}

/* dfwd re-creates the vport when a device with its name appears, which a new guest's may have. */
void clusters_free_device(const struct vport_task *task)
{
	const struct vport_update *wanted = &task->nic->wanted.settings;
	struct vport_pass *pass = task->pass;

	if (!pass->here->cluster[0] || !device_is_guarded(pass->follow, wanted->dev))
		return;
	dict_for_each (vport, &pass->here->by_name)
		if (vport != task->vport && vport->status.held &&
		    existing_is_foreign(pass->here, vport) &&
		    streq(vport->status.settings.dev, wanted->dev) &&
		    !existing_is_expected(pass->follow, vport) && existing_delete(pass, vport) < 0)
			failure_forget();
}

/* ---- Writing --------------------------------------------------------------------------------- */

void clusters_mark(const struct vport_task *task, struct vport_update *settings)
{
	const struct follow *follow = task->pass->follow;
	const struct platform_cluster *cluster = &follow->vports.cluster;
	const struct wanted_vport *wanted = &task->nic->wanted;
	char guest[SPEC_TAG_BYTES];
	vport_vm_id_storage id;

	if (cluster->name[0])
		tags_add(task->arena, settings->tags, FOLLOW_CLUSTER_TAG, cluster->name);
	if (wanted->migrates && wanted->place == GUEST_ELSEWHERE)
		tags_add(task->arena, settings->tags, FOLLOW_MIGRATION_TAG, ARRIVES);
	else if (wanted->migrates && cluster->name[0] && follow->host)
		tags_add(task->arena, settings->tags, FOLLOW_MIGRATION_TAG, LEAVES);
	if (!cluster->is_in_ids)
		return;
	guest_of_id(wanted->id, guest);
	vm_id_make(follow->reader->name, arena_printf(task->arena, "%s/%s", cluster->name, guest),
		   id);
	settings->vm_id = arena_strdup(task->arena, id);
}
