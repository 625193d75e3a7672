// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/model/claims.h"
#include "api/model/inventory.h"
#include "api/ops/operation.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vport_text.h"
#include "sync/hash.h"

#define QUIET_MS   5	/* changes wait this long to be batched */
#define SHARE	   4	/* updates take at most 1/SHARE of our time and dfwd's */
#define LONGEST_MS 2000 /* longest pause between two updates */
#define RETRY_MS   1000

/* ---- Operators' records ---------------------------------------------------------------------- */

static json_t *record_of_vport(const struct syncd *d, const char *kind, struct uuid vport)
{
	const json_t *records = history_records(d, kind);
	char text[UUID_TEXT_LEN];
	json_t *content =
		records ? json_object_get(json_object_get(records, uuid_format(vport.bytes, text)),
					  "content")
			: NULL;

	return json_is_object(content) ? content : NULL;
}

bool vport_is_removed(const struct syncd *d, const struct sync_vport *vport)
{
	const json_t *removal = record_of_vport(d, RECORD_REMOVAL, vport->vport);

	return removal && (uint64_t)json_number(removal, "epoch") >= vport->epoch;
}

json_t *vport_granted(const struct syncd *d, struct uuid vport)
{
	return record_of_vport(d, RECORD_GRANT, vport);
}

/* On an operator's host: records that the vports are late whose uuids are the keys of `late`, and
 * ends this host's other records of that kind. NULL changes nothing. */
static void record_late(struct syncd *d, json_t *late)
{
	_cleanup_json_ json_t *records = NULL;
	const json_t *record;
	const char *key;

	if (!late || !d->cluster.sync || !signatures_operator(d, d->cluster.host))
		return;
	records = json_copy((json_t *)history_records(d, RECORD_LATE));
	json_object_foreach (late, key, record)
		if (!json_is_object(json_object_get(json_object_get(records, key), "content")))
			history_append(d, RECORD_LATE, key, NULL, json_object());
	json_object_foreach (records, key, record)
		if (json_number(record, "host") == d->cluster.host && !json_object_get(late, key) &&
		    json_is_object(json_object_get(record, "content")))
			history_append(d, RECORD_LATE, key, NULL, NULL);
}

/* ---- All vports of the cluster --------------------------------------------------------------- */

struct host_view {
	char name[WIRE_TEXT_LEN];
	bool revoked;
	bool plain; /* no operator */
	bool dead;
	bool shuts; /* it puts a late vport in quarantine, which release 0.2 does not */
};

struct found_vport {
	struct sync_vport entry;
	const struct host_view *host;
	json_t *grant;
	bool removed; /* by an operator, but its VM runs */
	bool late;
};

/* The registry's vports. It points into the core, so it lasts only until the core runs again. */
struct collection {
	const struct syncd *d;
	struct hostmap hosts; /* holds struct host_view */
	struct found_vport *list;
	size_t nr;
	size_t capacity;
	bool failed;
};

static void collection_free(struct collection *collection)
{
	for (size_t i = 0; i < collection->hosts.nr; i++)
		free(collection->hosts.things[i]);
	hostmap_free(&collection->hosts);
	free(collection->list);
}

/* NULL: no memory. */
static const struct host_view *view_of_host(struct collection *collection, uint32_t host)
{
	struct host_view *view = hostmap_find(&collection->hosts, host);
	const struct syncd *d = collection->d;
	struct member_record member;
	struct host_info info;

	if (view)
		return view;
	view = calloc(1, sizeof(*view));
	if (!view || hostmap_insert(&collection->hosts, host, view)) {
		free(view);
		return NULL;
	}
	cluster_host_name(d, host, view->name);
	view->revoked = signatures_revoked(d, host);
	view->plain = !signatures_operator((struct syncd *)d, host);
	view->dead =
		sync_member(d->cluster.sync, host, &member) == 0 && member.state == MEMBER_DEAD;
	view->shuts = sync_host_info(d->cluster.sync, host, &info) == 0 &&
		      info.features & HOST_SHUTS_LATE;
	return view;
}

static void collect_remote(void *data, const struct sync_vport *entry)
{
	struct collection *collection = data;
	const struct host_view *host = view_of_host(collection, entry->host);
	const bool removed = vport_is_removed(collection->d, entry);
	struct found_vport *found;

	if (!host || ARRAY_GROW(&collection->list, collection->nr, &collection->capacity, 64) < 0) {
		collection->failed = true;
		return;
	}
	if (host->revoked || (removed && (host->dead || vport_device_of(entry->description) !=
								VPORT_DEVICE_PRESENT)))
		return;
	found = &collection->list[collection->nr++];
	*found = (struct found_vport){
		*entry, host, NULL, removed,
		host->shuts && record_of_vport(collection->d, RECORD_LATE, entry->vport)};
	found->entry.ended |= removed;
	if (host->plain)
		found->grant = vport_granted(collection->d, entry->vport);
}

/* Both struct found_vport and struct told_vport begin with the id. */
static int by_vport_id(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct uuid));
}

/* Collects the vports, sorted by id. Returns 0 or -ENOMEM. */
static int collect_vports(struct collection *collection)
{
	sync_each_vport(collection->d->cluster.sync, collect_remote, collection);
	if (collection->nr)
		qsort(collection->list, collection->nr, sizeof(*collection->list), by_vport_id);
	return collection->failed ? -ENOMEM : 0;
}

/* Returns 0, -EBADMSG for the entry of a faulty host, or -ENOMEM. */
static int append_found(const struct syncd *d, json_t *list, const struct found_vport *found)
{
	const struct sync_vport *entry = &found->entry;
	char other[WIRE_TEXT_LEN];
	json_t *json;
	int r = vport_to_json(entry->vport, entry->epoch, entry->description, &json);

	if (r < 0)
		return r;
	if (entry->duplicate)
		json_object_set_new(json, "duplicate",
				    json_string(cluster_host_name(d, entry->duplicate, other)));
	r = json_object_update_new(
		json, json_pack("{s:s, s:o*, s:o*, s:o*, s:O*}", "host", found->host->name, "ended",
				entry->ended ? json_true() : NULL, "lost",
				found->host->dead ? json_true() : NULL, "plain",
				found->host->plain ? json_true() : NULL, "grant", found->grant));
	if (found->late)
		json_object_set_new(json, "late", json_true());
	if (found->removed)
		json_object_set_new(json, "removed", json_true());
	return json_array_append_new(list, json) < 0 || r < 0 ? -ENOMEM : 0;
}

static json_t *list_vports_of_cluster(const struct syncd *d, bool only_open)
{
	_cleanup_(collection_free) struct collection collection = {.d = d};
	_cleanup_json_ json_t *list = json_array();
	int r = collect_vports(&collection);
	json_t *vport;
	size_t i;

	for (i = 0; i < collection.nr && r != -ENOMEM; i++)
		if (!only_open || vport_value_is_open(collection.list[i].entry.description))
			r = append_found(d, list, &collection.list[i]);
	json_array_foreach (list, i, vport) {
		json_object_set_new(vport, "conflict", json_null());
		if (json_object_get(vport, "removed"))
			json_object_update_new(
				vport,
				json_pack("{s:O, s:s}", "conflict", json_object_get(vport, "host"),
					  "conflict_text",
					  "an operator has removed it while its host was away, but "
					  "its VM runs, so its "
					  "addresses get " DOUBT_TEXT
					  "; stop the VM, or remove the vport and add it again"));
	}
	if (r == -ENOMEM || inventory_name_conflicts(list, d->vport_records.policy) < 0 ||
	    json_sort_by(list, "host") < 0 || json_sort_by(list, "name") < 0)
		return NULL;
	return json_incref(list);
}

json_t *remote_all(const struct syncd *d)
{
	return list_vports_of_cluster(d, false);
}

json_t *remote_open(const struct syncd *d)
{
	return list_vports_of_cluster(d, true);
}

bool remote_find(const struct syncd *d, const char *name, struct sync_vport *vport)
{
	_cleanup_(collection_free) struct collection all = {.d = d};
	const struct sync_vport *best = NULL;
	char text[WIRE_TEXT_LEN];

	sync_each_vport(d->cluster.sync, collect_remote, &all);
	for (size_t i = 0; i < all.nr; i++) {
		const struct sync_vport *entry = &all.list[i].entry;

		if (vport_text(entry->description, VPORT_NAME, text) == 0 &&
		    strcmp(text, name) == 0 &&
		    (!best ||
		     (best->ended == entry->ended ? entry->epoch >= best->epoch : best->ended)))
			best = entry;
	}
	if (best)
		*vport = *best;
	return best;
}

bool remote_host_lost(const struct syncd *d, uint32_t host)
{
	struct member_record member;

	return sync_member(d->cluster.sync, host, &member) == 0 && member.state >= MEMBER_DEAD &&
	       (sync_in_step(d->cluster.sync) || d->loop.now_ms >= d->registry_file.whole_ms);
}

void remote_count(const struct syncd *d, json_t *status)
{
	_cleanup_json_ json_t *all = remote_all(d);
	json_int_t conflicts = 0, lost = 0;
	const json_t *vport;
	size_t i;

	json_array_foreach (all, i, vport) {
		conflicts += json_text(vport, "conflict") != NULL;
		lost += json_is_true(json_object_get(vport, "lost"));
	}
	json_object_update_new(
		status, json_pack("{s:I, s:I}", "conflicts", conflicts, "lost_vports", lost));
}

/* ---- Telling dfwd ---------------------------------------------------------------------------- */

/* This host's vports are here too: dfwd makes one a remote vport by itself when it moves away. */
struct told_vport {
	struct uuid id;
	uint64_t hash;
};

static int hash_text(const char *text, size_t nr, void *hash)
{
	*(uint64_t *)hash = sync_hash_bytes(text, nr, *(uint64_t *)hash);
	return 0;
}

static uint64_t hash_of_found(const struct found_vport *found)
{
	const struct sync_vport *entry = &found->entry;
	uint64_t hash =
		sync_hash_bytes(found->host, sizeof(*found->host),
				sync_hash_mix(entry->epoch) ^
					(entry->duplicate << 2 | found->late << 1 | entry->ended));

	if (found->grant)
		json_dump_callback(found->grant, hash_text, &hash, JSON_COMPACT);
	return sync_hash_bytes(entry->description.bytes, entry->description.nr, hash);
}

static int append_gone(json_t *gone, struct uuid id)
{
	char text[UUID_TEXT_LEN];

	return json_array_append_new(gone, json_string(uuid_format(id.bytes, text))) < 0 ? -ENOMEM
											 : 0;
}

/* Lists the differences between the registry and dfwd's list, and notes them as told.
 * With `all` every vport counts as changed. */
static int list_changes(struct syncd *d, bool all, json_t *vports, json_t *gone)
{
	_cleanup_(collection_free) struct collection now = {.d = d};
	struct remote *remote = &d->remote;
	int r = remote->left ? 0 : collect_vports(&now);
	_cleanup_free_ struct told_vport *told = calloc(now.nr + 1, sizeof(*told));
	size_t was = 0, is = 0;

	r = told ? r : -ENOMEM;
	while (r == 0 && (was < remote->nr_told || is < now.nr)) {
		const int order = was == remote->nr_told ? 1
				  : is == now.nr	 ? -1
						 : by_vport_id(&remote->told[was], &now.list[is]);
		const struct found_vport *found;

		if (order < 0) {
			r = append_gone(gone, remote->told[was++].id);
			continue;
		}
		found = &now.list[is];
		told[is] = (struct told_vport){found->entry.vport, hash_of_found(found)};
		if (order > 0 || all || remote->told[was].hash != told[is].hash)
			r = found->entry.host == d->cluster.host && !found->late
				    ? -EBADMSG
				    : append_found(d, vports, found);
		if (r == -EBADMSG)
			r = append_gone(gone, found->entry.vport);
		was += order == 0;
		is++;
	}
	if (r < 0)
		return r;
	free(remote->told);
	remote->told = TAKE_PTR(told);
	remote->nr_told = now.nr;
	return 0;
}

/* The longer an update takes, the longer the pause before the next. */
static void on_remote_answer(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d = data;
	struct remote *remote = &d->remote;
	int64_t pause = (SHARE - 1) * (d->loop.now_ms - remote->sent_ms);
	const char *error = packet ? json_text(packet->json, "error") : NULL;

	remote->under_way = false;
	remote->pause_ms = d->loop.now_ms + (pause < LONGEST_MS ? pause : LONGEST_MS);
	if (status == 0) {
		record_late(d, json_object_get(packet->json, "late"));
		return;
	}
	remote->pause_ms = d->loop.now_ms + RETRY_MS;
	remote_resend(d);
	if (packet)
		log_error("dfwd does not accept the vports of other hosts: %s",
			  error ? error : "?");
}

static void send_remote_vports(struct syncd *d)
{
	struct remote *remote = &d->remote;
	const bool whole = remote->left || (remote->resend && d->registry_file.whole);
	_cleanup_json_ json_t *json =
		json_pack("{s:[], s:[], s:[], s:b}", "vports", "gone", "vacant", "whole", whole);
	json_t *vports = json_object_get(json, "vports"), *gone = json_object_get(json, "gone");
	json_t *vacant = json_object_get(json, "vacant");
	const bool all = whole || (remote->resend && sync_in_step(d->cluster.sync));
	int r = json ? list_changes(d, all, vports, gone) : -ENOMEM;

	remote->vacant_ms = remote->left ? INT64_MAX : vports_vacant(d, vacant);
	remote->changed = remote->resend = false;
	d->vport_records.due = true;
	if (r == 0 && !whole &&
	    !(json_array_size(vports) + json_array_size(gone) + json_array_size(vacant)))
		return;
	if (r == 0)
		r = dfwd_request_text(d, json_pack("{s:s}", "request", "remote-vports"), json,
				      on_remote_answer, d);
	remote->sent_ms = d->loop.now_ms;
	remote->under_way = r == 0;
	if (r < 0)
		remote_resend(d);
	if (r < 0 && r != -ENOTCONN)
		log_errno(r, "cannot tell dfwd about the vports of other hosts");
}

void remote_changed(struct syncd *d)
{
	if (d->remote.changed)
		return;
	d->remote.changed = true;
	d->remote.due_ms = d->loop.now_ms + QUIET_MS;
}

void remote_resend(struct syncd *d)
{
	d->remote.resend = true;
	remote_changed(d);
}

void remote_start(struct syncd *d)
{
	_cleanup_json_ json_t *unsent = json_array();

	/* The rest of a damaged registry may be older than dfwd's list. */
	if (!d->registry_file.whole)
		list_changes(d, false, unsent, unsent);
	remote_resend(d);
}

void remote_left(struct syncd *d)
{
	d->remote.left = true;
	remote_changed(d);
}

void remote_turn(struct syncd *d)
{
	struct remote *remote = &d->remote;
	int64_t due;

	remote->left &= !d->cluster.sync;
	if (remote->under_way || !dfwd_connected(d) || !(d->cluster.sync || remote->left))
		return;
	if (d->loop.now_ms >= remote->vacant_ms)
		remote_changed(d);
	due = remote->due_ms > remote->pause_ms ? remote->due_ms : remote->pause_ms;
	if (remote->changed && d->loop.now_ms >= due) {
		send_remote_vports(d);
		due = remote->due_ms;
	}
	loop_wake(&d->loop, remote->changed ? due : remote->vacant_ms);
}

void remote_free(struct remote *remote)
{
	free(remote->told);
	*remote = (struct remote){};
}
