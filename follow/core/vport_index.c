// SPDX-License-Identifier: GPL-2.0
/* Reads the vports that exist, and finds them by name, MAC, id and guest. */
#include "vports.h"

RECORD_DEFINE(existing_vport, EXISTING_VPORT_FIELDS);

const char *existing_tag(const struct existing_vport *vport, const char *key)
{
	return string_map_get(vport->settings.tags, key);
}

const char *existing_id(const struct vport_index *index, const struct existing_vport *vport)
{
	if (!streq(existing_tag(vport, FOLLOW_TAG), index->follower))
		return NULL;
	return existing_tag(vport, FOLLOW_ID_TAG);
}

enum quarantine_owner existing_quarantine(const struct existing_vport *vport)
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
	snprintf(guest, SPEC_TAG_BYTES, "%.*s", (int)strcspn(id, "/."), id);
	return guest;
}

/* ---- The index ------------------------------------------------------------------------------- */

struct vport_index *vport_index_new(const struct follow *follow)
{
	struct vport_index *index = must_have(calloc(1, sizeof(*index)));

	index->follower = follow->reader->name;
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
	dict_clear(&index->quarantined);
	arena_free(&index->arena);
	free(index);
}

struct existing_vport *vport_index_decode(struct vport_index *index, const json_t *json)
{
	struct existing_vport *vport = arena_new(&index->arena, struct existing_vport, 1);

	if (record_decode(existing_vport, json, &index->arena, vport) < 0)
		return NULL;
	if (!vport->settings.tags)
		vport->settings.tags = arena_new(&index->arena, struct string_map, 1);
	if (!vport->settings.macs)
		vport->settings.macs = strings_new(&index->arena);
	return vport;
}

void vport_index_add(struct vport_index *index, struct existing_vport *vport)
{
	const enum quarantine_owner quarantine = existing_quarantine(vport);
	const char *id = existing_id(index, vport);
	char guest[SPEC_TAG_BYTES];

	dict_put(&index->by_name, vport->name, vport);
	list_for_each (mac, vport->settings.macs)
		dict_put(&index->by_mac, *mac, vport);
	if (!id)
		return;
	dict_put(&index->by_id, id, vport);
	if (quarantine == OPERATORS_QUARANTINE)
		dict_put(&index->quarantined, guest_of_id(id, guest), vport);
	if (quarantine == NO_QUARANTINE && !filters_host(&vport->settings))
		dict_put(&index->with_rules, id, vport);
	else
		dict_remove(&index->with_rules, id);
}

static void remove_from_index(struct vport_index *index, const struct existing_vport *vport)
{
	const char *id = existing_id(index, vport);
	char guest[SPEC_TAG_BYTES];

	dict_remove(&index->by_name, vport->name);
	list_for_each (mac, vport->settings.macs)
		dict_remove(&index->by_mac, *mac);
	if (!id)
		return;
	dict_remove(&index->by_id, id);
	dict_remove(&index->with_rules, id);
	if (existing_quarantine(vport) == OPERATORS_QUARANTINE)
		dict_remove(&index->quarantined, guest_of_id(id, guest));
}

int vport_index_read_local(const struct follow *follow, struct vport_index *index)
{
	_cleanup_json_ json_t *list = NULL;
	const int r = follow_call(follow, "vport-list", NULL, &list);
	const json_t *json;
	size_t i;

	if (r < 0)
		return r;
	json_array_foreach (list, i, json) {
		struct existing_vport *vport = vport_index_decode(index, json);

		if (!vport)
			return -EINVAL;
		vport_index_add(index, vport);
	}
	return 0;
}

/* Adds the vports of the other hosts. Returns false if some may be missing. */
static bool read_remote(const struct follow *follow, struct vport_index *index)
{
	_cleanup_json_ json_t *list = NULL;
	bool complete = follow_all_vports(follow, &list);
	const json_t *json;
	size_t i;

	json_array_foreach (list, i, json) {
		struct existing_vport *vport = vport_index_decode(index, json);

		if (!vport)
			complete = false;
		else if (!streq(vport->host, string_or(follow->host, "")))
			vport_index_add(index, vport);
	}
	return complete;
}

const struct vport_index *vports_elsewhere(struct vport_pass *pass)
{
	if (!pass->elsewhere) {
		pass->elsewhere = vport_index_new(pass->follow);
		if (pass->follow->host)
			read_remote(pass->follow, pass->elsewhere);
	}
	return pass->elsewhere;
}

bool follow_is_last_host(const struct follow *follow)
{
	struct vport_index *index = vport_index_new(follow);
	const bool is_last = read_remote(follow, index) && dict_size(&index->by_id) == 0;

	vport_index_free(index);
	return is_last;
}

/* ---- Calls about one vport ------------------------------------------------------------------- */

/* Returns NULL if it is not known. */
static json_t *migration_status(const struct follow *follow, const struct existing_vport *vport)
{
	json_t *status = NULL;

	follow_call(follow, "migrate-status", json_pack("{s:s}", "vport", vport->name), &status);
	return status;
}

bool existing_is_idle(const struct follow *follow, const struct existing_vport *vport)
{
	_cleanup_json_ json_t *status = NULL;

	if (vport->attached || vport->held || vport->open || streq(vport->state, "blocked"))
		return false;
	if (!follow->host)
		return true;
	status = migration_status(follow, vport);
	return streq(json_text(status, "phase"), "none");
}

bool existing_is_expected(const struct follow *follow, const struct existing_vport *vport)
{
	_cleanup_json_ json_t *status = migration_status(follow, vport);
	const char *role = json_text(status, "role");

	return streq(role, "prepared") || streq(role, "staged");
}

int existing_delete(struct vport_pass *pass, const struct existing_vport *vport)
{
	const int r = follow_call(pass->follow, "vport-del",
				  json_pack("{s:s}", "name", vport->name), NULL);

	if (r < 0)
		return r;
	log_notice("vport %s is deleted", vport->name);
	remove_from_index(pass->here, vport);
	return 0;
}
