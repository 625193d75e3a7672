// SPDX-License-Identifier: GPL-2.0
/* Publishes the changes of this host's vports, as dfwd reports them. */
#include <string.h>

#include "common/base/json.h"
#include "common/base/log.h"
#include "libdfw/model/vports/vport.h"
#include "sync/daemon/daemon.h"
#include "common/base/uuid.h"

#define SWEEP_MS 60000
/* A restart of dfwd takes less, and so does a returned dfwd to ask its VMs for their addresses. */
#define CONFIRMATION_MS 2000

static void drop_vport(struct syncd *d, struct uuid id)
{
	enum vport_role role;

	vports_remove(&d->vports, id);
	if (!d->cluster.sync)
		return;
	datapath_on_gone(d, id);
	remote_local_gone(d, id);
	vport_records_changed(d, id);
	/* Keep the replication state of a vport that was handed to another host. It expires by
	 * itself. */
	role = sync_vport_role(d->cluster.sync, id, NULL);
	if (role != VPORT_NONE && role != VPORT_RELEASED && role != VPORT_REPLICA)
		sync_vport_remove(d->cluster.sync, id);
}

static bool asks_for_owner(const struct local_vport *vport)
{
	return json_is_true(json_object_get(vport->json, "asks"));
}

static bool same(const struct local_vport *a, const struct local_vport *b)
{
	return a->seen == b->seen && asks_for_owner(a) >= asks_for_owner(b) && a->nr == b->nr &&
	       memcmp(a->value, b->value, a->nr) == 0;
}

static bool has_learned(const json_t *json)
{
	return json_array_size(json_object_get(json, "learned")) &&
	       !streq(json_text(json, "type"), TYPE_HOST);
}

/* Takes a vport as dfwd reports it. Returns 0, -EBADMSG or -ENOMEM. */
static int put_vport(struct syncd *d, json_t *json)
{
	struct local_vport next, *vport;
	bool differs;
	int r;

	if (d->vports.are_unconfirmed && has_learned(json))
		json_object_set_new(json, "unconfirmed", json_true());
	else
		json_object_del(json, "unconfirmed");
	r = local_vport_read(json, &next);
	if (r < 0)
		return r;
	vport = vports_get(&d->vports, next.id);
	differs = !vport->json || !same(vport, &next);
	vport_await_device(d, &next, vport->json ? vport : NULL);
	d->vports.hash +=
		(uint32_t)(json_number(json, "stamp") - json_number(vport->json, "stamp"));
	json_decref(vport->json);
	*vport = next;
	if (!d->cluster.sync)
		return 0;
	datapath_on_vport(d, vport);
	if (differs)
		datapath_add(d, vport);
	remote_vport_changed(d, vport->id);
	vport_records_changed(d, vport->id);
	return 0;
}

static int put_vports(struct syncd *d, const json_t *list)
{
	json_t *json;
	size_t i;
	int r = 0;

	json_array_foreach (list, i, json) {
		if (r == 0)
			r = put_vport(d, json);
	}
	return r;
}

/* Drops the vports that are not in dfwd's list. */
static void drop_unreported(struct syncd *d, const json_t *list)
{
	_cleanup_dict_ struct string_set listed = {};
	const json_t *json;
	size_t i;

	json_array_foreach (list, i, json)
		string_set_add(&listed, json_text_or(json, "uuid", ""));
	for (i = d->vports.nr; i > 0; i--)
		if (!dict_has(&listed, json_text(d->vports.list[i - 1]->json, "uuid")))
			drop_vport(d, d->vports.list[i - 1]->id);
}

static int on_vport_news(struct syncd *d, struct control_call *call, struct arena *arena,
			 const struct vport_news *news)
{
	struct uuid id;
	int r;

	(void)arena;
	list_for_each (uuid, &news->gone)
		if (uuid_parse(*uuid, id.bytes) == 0 && find_local_vport(d, id))
			drop_vport(d, id);
	if (news->whole)
		drop_unreported(d, news->vports);
	r = put_vports(d, news->vports);
	if (r < 0)
		return fail_errno(r, "cannot read dfwd's vports");
	if (news->whole) {
		d->vports.known = true;
		d->cluster.look_ms = d->loop.now_ms; /* the core's start waits for this list */
	}
	control_done(call, NULL);
	return 0;
}
SYNCD_SERVES(link_vports, on_vport_news);

/* Publishes the removal of a vport that was deleted before this start. */
static void drop_missing(void *data, const struct ledger *record)
{
	struct syncd *d = data;

	bool owned = record->role == VPORT_ACTIVE || record->role == VPORT_OFFERING;

	if (owned && !find_local_vport(d, record->vport))
		sync_vport_remove(d->cluster.sync, record->vport);
}

static void restore_record(void *data, const struct ledger *record)
{
	struct syncd *d = data;

	if (sync_restore(d->cluster.sync, record) < 0)
		log_warning("a record of the ledger cannot be read, and is left out");
}

void vports_start(struct syncd *d)
{
	ledger_each(d->disk.db, restore_record, d);
	for (size_t i = 0; i < d->vports.nr; i++)
		datapath_add(d, d->vports.list[i]);
	ledger_each(d->disk.db, drop_missing, d);
}

static void forget_removal(void *sync, const struct ledger *record)
{
	sync_forget_removal(sync, record->vport, record->epoch);
}

/* Only dfwd gives a learned address up. Without it, one that fails over would stay ambiguous. */
static void follow_dfwd(struct syncd *d)
{
	struct local_vports *vports = &d->vports;

	if (datapath_silent(d) == vports->are_unconfirmed) {
		vports->confirmation_ms = 0;
		return;
	}
	if (!vports->confirmation_ms)
		vports->confirmation_ms = d->loop.now_ms + CONFIRMATION_MS;
	if (d->loop.now_ms < vports->confirmation_ms) {
		loop_wake(&d->loop, vports->confirmation_ms);
		return;
	}
	vports->confirmation_ms = 0;
	vports->are_unconfirmed = !vports->are_unconfirmed;
	for (size_t i = 0; i < vports->nr; i++)
		if (has_learned(vports->list[i]->json) && put_vport(d, vports->list[i]->json) < 0)
			log_error("vport %s: cannot publish it again", vports->list[i]->name);
}

void vports_turn(struct syncd *d)
{
	if (d->vports.known)
		follow_dfwd(d);
	if (!d->cluster.sync || !d->saved_registry.whole || d->recovery.pending ||
	    d->loop.now_ms < d->vports.sweep_ms)
		return;
	d->vports.sweep_ms = d->loop.now_ms + SWEEP_MS;
	ledger_each(d->disk.db, forget_removal, d->cluster.sync);
}
