// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vport_text.h"

#define QUIET_MS   20	/* changes wait this long to be batched */
#define SHARE	   10	/* updates take at most 1/SHARE of our time and dfwd's */
#define LONGEST_MS 5000 /* longest pause between two updates */
#define RETRY_MS   1000
#define SETTLED_MS 3000 /* from a host's first complete list until it counts as whole */

/* ---- All vports of the cluster --------------------------------------------------------------- */

struct remote_found {
	uint32_t host;
	bool ended;
	json_t *json;
};

struct collection {
	const struct syncd *d;
	struct remote_found *list;
	size_t nr;
	size_t capacity;
	bool failed;
};

static void collect_remote(void *data, const struct sync_vport *found)
{
	struct collection *collection = data;
	const struct syncd *d = collection->d;
	char host[WIRE_TEXT_LEN];
	json_t *json;
	int r;

	if (signatures_revoked(d, found->host))
		return;
	if (ARRAY_GROW(&collection->list, collection->nr, &collection->capacity, 64) < 0) {
		collection->failed = true;
		return;
	}
	r = vport_to_json(found->vport, found->epoch, found->description, &json);
	collection->failed |= r == -ENOMEM;
	if (r < 0)
		return;
	json_object_set_new(json, "host", json_string(cluster_host_name(d, found->host, host)));
	if (found->duplicate)
		json_object_set_new(json, "duplicate",
				    json_string(cluster_host_name(d, found->duplicate, host)));
	if (found->ended)
		json_object_set_new(json, "ended", json_true());
	collection->list[collection->nr++] =
		(struct remote_found){.host = found->host, .ended = found->ended, .json = json};
}

static const char *name_of_found(const struct remote_found *found)
{
	return json_text(found->json, "name");
}

/* The host that was certified first has the better right. A vport that its last owner has removed
 * comes last. */
static int by_right(const void *a, const void *b)
{
	const struct remote_found *left = a, *right = b;

	if (left->ended != right->ended)
		return left->ended ? 1 : -1;
	if (left->host != right->host)
		return left->host < right->host ? -1 : 1;
	return strcmp(json_text(left->json, "uuid"), json_text(right->json, "uuid"));
}

static int remote_by_name(const void *a, const void *b)
{
	int order = strcmp(name_of_found(a), name_of_found(b));

	return order ? order : by_right(a, b);
}

/* Claims a name or an address for the vport. Returns NULL, or the host that already holds it.
 * Members of a share group may have the same addresses. */
static const char *add_claim(json_t *claims, const char *what, json_t *vport, bool may_share)
{
	const json_t *holder = json_object_get(claims, what);
	const char *share = json_text(vport, "share");

	if (!holder)
		json_object_set(claims, what, vport);
	if (!holder || (may_share && share[0] && strcmp(share, json_text(holder, "share")) == 0))
		return NULL;
	return json_text(holder, "host");
}

static const char *claim_all(json_t *claims, json_t *vport)
{
	const char *holder = add_claim(claims, json_text(vport, "name"), vport, false);
	const json_t *address;
	size_t i;

	json_array_foreach (json_object_get(vport, "ips"), i, address) {
		const char *text = json_string_value(address), *other;

		/* Several vports may be given the same prefix. */
		other = holder || strchr(text, '/') ? NULL : add_claim(claims, text, vport, true);

		holder = other ? other : holder;
	}
	return holder;
}

static void find_conflicts(struct collection *collection)
{
	_cleanup_json_ json_t *claims = json_object();

	if (collection->nr)
		qsort(collection->list, collection->nr, sizeof(*collection->list), by_right);
	for (size_t i = 0; i < collection->nr; i++) {
		const char *holder = claim_all(claims, collection->list[i].json);

		json_object_set_new(collection->list[i].json, "conflict",
				    holder ? json_string(holder) : json_null());
	}
}

static json_t *list_collected(const struct syncd *d,
			      void (*collect)(void *data, const struct sync_vport *found))
{
	struct collection collection = {.d = d};
	json_t *list = json_array();

	sync_each_vport(d->cluster.sync, collect, &collection);
	find_conflicts(&collection);
	if (collection.nr)
		qsort(collection.list, collection.nr, sizeof(*collection.list), remote_by_name);
	for (size_t i = 0; i < collection.nr; i++)
		json_array_append_new(list, collection.list[i].json);
	free(collection.list);
	if (!collection.failed)
		return list;
	json_decref(list);
	return NULL;
}

json_t *remote_all(const struct syncd *d)
{
	return list_collected(d, collect_remote);
}

static void collect_open(void *data, const struct sync_vport *found)
{
	if (vport_value_is_open(found->description))
		collect_remote(data, found);
}

json_t *remote_open(const struct syncd *d)
{
	return list_collected(d, collect_open);
}

/* ---- Hosts whose list is whole --------------------------------------------------------------- */

struct settling {
	uint32_t host;
	int64_t since_ms;
};

struct settled {
	struct syncd *d;
	json_t *hosts;
	int64_t next_ms; /* when the next host settles */
};

/* Returns when the host's list was first complete, or -ENOENT. */
static int64_t complete_since(struct syncd *d, uint32_t host)
{
	struct remote *remote = &d->remote;
	struct settling *more;

	for (size_t i = 0; i < remote->nr_settling; i++)
		if (remote->settling[i].host == host)
			return remote->settling[i].since_ms;
	if (!sync_host_complete(d->cluster.sync, host))
		return -ENOENT;
	more = realloc(remote->settling, (remote->nr_settling + 1) * sizeof(*more));
	if (!more)
		return -ENOENT;
	remote->settling = more;
	more[remote->nr_settling++] = (struct settling){host, d->loop.now_ms};
	return d->loop.now_ms;
}

static void add_settled(void *data, const struct member_record *member)
{
	struct settled *settled = data;
	struct syncd *d = settled->d;
	int64_t since = complete_since(d, member->host);
	char name[WIRE_TEXT_LEN];

	if (member->state != MEMBER_LEFT && since < 0)
		return;
	if (member->state != MEMBER_LEFT && since + SETTLED_MS > d->loop.now_ms) {
		if (since + SETTLED_MS < settled->next_ms)
			settled->next_ms = since + SETTLED_MS;
		return;
	}
	json_array_append_new(settled->hosts,
			      json_string(cluster_host_name(d, member->host, name)));
}

/* ---- Telling dfwd ---------------------------------------------------------------------------- */

static json_t *others(const struct syncd *d, uint64_t *conflicts)
{
	_cleanup_json_ json_t *all = remote_all(d);
	json_t *list = all ? json_array() : NULL, *vport;
	size_t i;

	*conflicts = 0;
	json_array_foreach (all, i, vport) {
		bool conflict = json_is_string(json_object_get(vport, "conflict"));

		*conflicts += conflict;
		if (!conflict && strcmp(json_text(vport, "host"), d->cluster.config.name) != 0)
			json_array_append(list, vport);
	}
	return list;
}

static void tell_conflicts(struct syncd *d, uint64_t conflicts)
{
	if (conflicts > d->remote.conflicts)
		log_warning("%llu vports of the cluster claim a name or an address that another "
			    "one has: `dfwctl vport list` shows them",
			    (unsigned long long)conflicts);
	d->remote.conflicts = conflicts;
}

/* The longer an update takes, the longer the pause before the next. */
static void on_remote_answer(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d = data;
	struct remote *remote = &d->remote;
	int64_t pause = SHARE * (d->loop.now_ms - remote->sent_ms);
	const char *error = packet ? json_text(packet->json, "error") : NULL;

	remote->under_way = false;
	remote->pause_ms = d->loop.now_ms + (pause < LONGEST_MS ? pause : LONGEST_MS);
	if (status == 0)
		return;
	remote->pause_ms = d->loop.now_ms + RETRY_MS;
	remote_changed(d);
	if (packet)
		log_error("dfwd does not accept the vports of other hosts: %s",
			  error ? error : "?");
}

static json_t *message(struct syncd *d, struct settled *settled)
{
	uint64_t conflicts = 0;
	json_t *list;

	if (d->remote.left)
		return json_pack("{s:[], s:[], s:b}", "vports", "hosts", "whole", true);
	list = others(d, &conflicts);
	tell_conflicts(d, conflicts);
	sync_each_member(d->cluster.sync, add_settled, settled);
	/* The list is never "whole": a host that we have not heard of since our start may exist. */
	return json_pack("{s:o, s:O, s:b}", "vports", list, "hosts", settled->hosts, "whole",
			 false);
}

static void send_remote_vports(struct syncd *d)
{
	struct settled settled = {.d = d, .hosts = json_array(), .next_ms = INT64_MAX};
	_cleanup_json_ json_t *json = message(d, &settled);
	struct remote *remote = &d->remote;
	int r = json ? dfwd_request_text(d, json_pack("{s:s}", "request", "remote-vports"), json,
					 on_remote_answer, d)
		     : -ENOMEM;

	json_decref(settled.hosts);
	remote->changed = false;
	remote->settle_ms = settled.next_ms;
	remote->sent_ms = d->loop.now_ms;
	remote->under_way = r == 0;
	if (r < 0)
		remote_changed(d);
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

void remote_left(struct syncd *d)
{
	d->remote.left = true;
	d->remote.nr_settling = 0;
	remote_changed(d);
}

/* Has a host's list become whole? Then dfwd must drop the vports that are not in it. */
static bool has_settled(const struct syncd *d)
{
	return d->cluster.sync && d->loop.now_ms >= d->remote.settle_ms;
}

void remote_turn(struct syncd *d)
{
	struct remote *remote = &d->remote;
	int64_t due;

	remote->left &= !d->cluster.sync;
	if (remote->under_way || !dfwd_connected(d) || !(d->cluster.sync || remote->left))
		return;
	if (has_settled(d))
		remote_changed(d);
	due = remote->due_ms > remote->pause_ms ? remote->due_ms : remote->pause_ms;
	if (remote->changed && d->loop.now_ms >= due)
		send_remote_vports(d);
	else if (remote->changed)
		loop_wake(&d->loop, due);
	if (d->cluster.sync)
		loop_wake(&d->loop, remote->settle_ms);
}

void remote_free(struct remote *remote)
{
	free(remote->settling);
	*remote = (struct remote){};
}
