// SPDX-License-Identifier: GPL-2.0
/* Reads the vports that exist, and finds them by name, MAC and id. */
#include <net/if.h>

#include "ops/cluster/migration_records.h"
#include "follow/core/vports.h"

bool device_is_found_by_mac(const char *dev)
{
	struct vport_spec spec = {.nr_macs = 1};

	snprintf(spec.dev, sizeof(spec.dev), "%s", string_or(dev, ""));
	return !spec_names_device(&spec);
}

bool nic_runs_here(const struct nic *nic)
{
	const char *dev = nic->wanted.settings.dev;

	return nic->wanted.place == GUEST_RUNS_HERE || (has_text(dev) && if_nametoindex(dev));
}

const char *existing_tag(const struct vport_info *vport, const char *key)
{
	return string_map_get(&vport->status.settings.tags, key);
}

struct vport_settings existing_platform_settings(struct arena *arena,
						 const struct vport_info *vport)
{
	struct vport_settings settings = vport->status.settings;
	_cleanup_json_ json_t *json = NULL;
	struct vm_record record;

	if (!vport->status.record || !existing_tag(vport, FOLLOW_TAG))
		return settings;
	json = record_encode(vport_info, vport);
	record = vm_record_of_json(arena, json);
	settings_write(&record.platform, json);
	record_decode(vport_settings, json, arena, &settings);
	return settings;
}

bool existing_is_foreign(const struct vport_index *index, const struct vport_info *vport)
{
	const char *cluster = existing_tag(vport, FOLLOW_CLUSTER_TAG);

	if (!cluster || !index->cluster[0] || streq(cluster, index->cluster))
		return false;
	/* Any other vport of this host has only the former name of its own cluster. */
	return index->is_remote || vport->status.held || existing_tag(vport, FOLLOW_MIGRATION_TAG);
}

const char *existing_id(const struct vport_index *index, const struct vport_info *vport)
{
	if (!streq(existing_tag(vport, FOLLOW_TAG), index->follower) ||
	    existing_is_foreign(index, vport))
		return NULL;
	return existing_tag(vport, FOLLOW_ID_TAG);
}

enum quarantine_owner existing_quarantine(const struct vport_info *vport)
{
	const char *tag = existing_tag(vport, POLICY_QUARANTINE);

	if (!tag)
		return NO_QUARANTINE;
	if (streq(tag, FOLLOW_FAULT))
		return FOLLOWERS_QUARANTINE;
	return OPERATORS_QUARANTINE;
}

const char *guest_of_id(const char *id, char guest[SPEC_TAG_BYTES])
{
	snprintf(guest, SPEC_TAG_BYTES, "%.*s", (int)followed_guest_length(id), id);
	return guest;
}

/* ---- The index ------------------------------------------------------------------------------- */

struct vport_index *vport_index_new(const struct follow *follow)
{
	struct vport_index *index = must_have(calloc(1, sizeof(*index)));

	index->follower = follow->reader->name;
	index->cluster = follow->vports.cluster.name;
	return index;
}

void vport_index_free(struct vport_index *index)
{
	if (!index)
		return;
	dict_clear(&index->by_name);
	dict_clear(&index->by_mac);
	dict_clear(&index->by_id);
	dict_clear(&index->with_rules);
	arena_free(&index->arena);
	free(index);
}

/* A copy takes its MAC from nobody, and nobody takes it for the VM with that MAC. */
static struct string_list indexed_macs(const struct vport_info *vport)
{
	if (existing_tag(vport, REHEARSAL_TAG))
		return (struct string_list){};
	return vport->status.settings.macs;
}

static void remove_from_index(struct vport_index *index, const struct vport_info *vport)
{
	const struct string_list macs = indexed_macs(vport);
	const char *id = existing_id(index, vport);

	dict_remove(&index->by_name, vport->name);
	list_for_each (mac, &macs)
		dict_remove(&index->by_mac, *mac);
	if (!id)
		return;
	dict_remove(&index->by_id, id);
	dict_remove(&index->with_rules, id);
}

void vport_index_add(struct vport_index *index, struct vport_info *vport)
{
	const enum quarantine_owner quarantine = existing_quarantine(vport);
	const char *id = existing_id(index, vport);
	const struct vport_info *before = dict_get(&index->by_name, vport->name);
	const struct string_list macs = indexed_macs(vport);

	if (before && streq(before->status.host, vport->status.host))
		remove_from_index(index, before);
	dict_put(&index->by_name, vport->name, vport);
	list_for_each (mac, &macs)
		dict_put(&index->by_mac, *mac, vport);
	if (!id)
		return;
	dict_put(&index->by_id, id, vport);
	if (quarantine == NO_QUARANTINE && !existing_filters_host(vport))
		dict_put(&index->with_rules, id, vport);
	else
		dict_remove(&index->with_rules, id);
}

int vport_index_read_local(const struct follow *follow, struct vport_index *index)
{
	struct vport_info_list list;
	const int r = follow_query(follow, vport_list, &index->arena, NULL, &list);

	if (r < 0)
		return r;
	list_for_each (vport, &list)
		vport_index_add(index, vport);
	return 0;
}

/* Adds the vports of the other hosts. */
static void read_remote(const struct follow *follow, struct vport_index *index)
{
	const struct vport_info_list list = follow_all_vports(follow, &index->arena);

	list_for_each (vport, &list) {
		/* The guest of a silent host may still run, so it keeps its MAC and its flows. */
		if (vport->status.state == VPORT_STATE_UNKNOWN)
			vport->status.attached = true;
		if (vport->status.host && !streq(vport->status.host, follow->host))
			vport_index_add(index, vport);
	}
}

const struct vport_index *vports_elsewhere(struct vport_pass *pass)
{
	if (!pass->elsewhere) {
		pass->elsewhere = vport_index_new(pass->follow);
		pass->elsewhere->is_remote = true;
		if (pass->follow->host)
			read_remote(pass->follow, pass->elsewhere);
	}
	return pass->elsewhere;
}

/* ---- Calls about one vport ------------------------------------------------------------------- */

/* Reads the role and phase of the vport's migration. Returns false if they are unknown. */
static bool read_migration(const struct follow *follow, const struct vport_info *vport,
			   struct migration_state *state)
{
	const struct migrate_arguments arguments = {.vport = vport->name};
	_cleanup_arena_ struct arena arena = {};
	struct vport_replication result;

	if (follow_query(follow, migrate_status, &arena, &arguments, &result) < 0)
		return false;
	*state = (struct migration_state){.role = result.state.role, .phase = result.state.phase};
	return true;
}

bool existing_is_idle(const struct follow *follow, const struct vport_info *vport)
{
	const struct vport_status *status = &vport->status;
	struct migration_state migration;

	if (status->attached || status->held || status->open ||
	    status->state == VPORT_STATE_BLOCKED)
		return false;
	if (!follow->host)
		return true;
	return read_migration(follow, vport, &migration) && migration.phase == MIGRATION_PHASE_NONE;
}

bool existing_is_expected(const struct follow *follow, const struct vport_info *vport)
{
	struct migration_state migration;

	if (!read_migration(follow, vport, &migration))
		return false;
	return migration.role == MIGRATION_ROLE_PREPARED ||
	       migration.role == MIGRATION_ROLE_COMPLETE;
}

bool existing_is_pulled(const struct follow *follow, const struct vport_info *vport)
{
	struct migration_state migration;

	return read_migration(follow, vport, &migration) &&
	       migration.role == MIGRATION_ROLE_PULLING;
}

int existing_change(struct vport_pass *pass, const struct vport_edit_arguments *edit)
{
	struct vport_edit_result *result =
		arena_new(&pass->here->arena, struct vport_edit_result, 1);
	const int r = follow_query(pass->follow, vport_set, &pass->here->arena, edit, result);

	if (r == 0)
		vport_index_add(pass->here, &result->now.vport);
	return r;
}

int existing_detach(struct vport_pass *pass, const struct vport_info *vport)
{
	struct vport_edit_arguments edit = {.target.name = vport->name};

	edit.update.dev =
		arena_printf(&pass->arena, "none-%.8s", string_or(vport->status.uuid, ""));
	if (streq(vport->status.settings.dev, edit.update.dev))
		return 0;
	return existing_change(pass, &edit);
}

int existing_delete(struct vport_pass *pass, const struct vport_info *vport)
{
	const int r = follow_command(pass->follow, vport_del,
				     &(struct vport_target){.name = vport->name});

	if (r < 0)
		return r;
	log_notice("vport %s is deleted", vport->name);
	remove_from_index(pass->here, vport);
	return 0;
}
