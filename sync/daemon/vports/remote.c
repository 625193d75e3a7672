// SPDX-License-Identifier: GPL-2.0
/* Tells dfwd of other hosts' vports, which it needs for the policy's groups.
 *
 * A duplicate is a vport that claims another vport's address. A host's share is its size quota in a
 * list of vports. */
#include <errno.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "libdfw/model/vports/claims.h"
#include "libdfw/model/state_file.h"
#include "ops/vports/vport_view.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/sorted.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/vport_text.h"
#include "sync/hash.h"

#define RETRY_MS    1000
#define LISTEN_MS   2000 /* how long a start waits to hear which hosts are alive */
#define DUE_SLACK   1024
#define MANY_VPORTS 1000 /* as JSON objects, they take megabytes */
/* A list of vports is one message, and an entry can expand to many times its size. So one host's
 * vports may take only this much of it, as JSON. */
#define SHARE_BYTES (CONTROL_MAX_BYTES / 4)

/* ---- Operators' records ---------------------------------------------------------------------- */

static json_t *record_content(const struct entry_dict *records, const char *key)
{
	const struct log_entry *entry = dict_get(records, key);

	if (!entry || !json_is_object(entry->content))
		return NULL;
	return (json_t *)entry->content;
}

static json_t *record_of_vport(const struct syncd *d, const char *kind, struct uuid vport)
{
	const struct entry_dict *records = cluster_log_records(d, kind);
	char text[UUID_TEXT_LEN];

	if (!records)
		return NULL;
	return record_content(records, uuid_format(vport.bytes, text));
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

uint32_t vport_stopped_on(const struct syncd *d, struct uuid vport)
{
	return (uint32_t)json_number(record_of_vport(d, RECORD_STOP, vport), "owner");
}

static bool grant_counts_on(const struct syncd *d, struct uuid vport, uint32_t host)
{
	const uint32_t bound = vport_stopped_on(d, vport);

	return !bound || bound == host;
}

static bool vport_is_duplicate_claim(const struct syncd *d, const struct sync_vport *vport)
{
	const json_t *record = record_of_vport(d, RECORD_DUPLICATE, vport->vport);

	return record && (json_number(record, "owner") ?: vport->host) == vport->host;
}

/* Records in the cluster log a duplicate that dfwd has reported. `key` is the vport's uuid, or the
 * name of a host with too many duplicates. If several hosts publish the vport, the registry entry
 * from `host` may be forged, so the record is made to apply only while that host owns the vport. */
static void record_duplicate(struct syncd *d, const char *key, const char *host)
{
	struct sync_vport vport = {};
	char name[WIRE_TEXT_LEN];
	struct uuid id;

	if (host && uuid_parse(key, id.bytes) == 0 &&
	    (sync_vport_find(d->cluster.sync, id, &vport) < 0 ||
	     strcmp(cluster_host_name(d, vport.host, name), host) != 0))
		return;
	cluster_log_append(d, RECORD_DUPLICATE, key, NULL,
			   vport.contested ? json_pack("{s:I}", "owner", (json_int_t)vport.host)
					   : json_object());
}

/* On an operator's host: records the `duplicates` that dfwd has reported, and deletes this host's
 * records of those that are resolved. NULL changes nothing. */
static void record_duplicates(struct syncd *d, json_t *duplicates)
{
	const struct entry_dict *records = cluster_log_records(d, RECORD_DUPLICATE);
	const json_t *record;
	const char *key;

	if (!duplicates || !d->cluster.sync || !cluster_log_may_record(d))
		return;
	json_object_foreach (duplicates, key, record)
		if (!record_content(records, key))
			record_duplicate(d, key, json_string_value(record));
	dict_for_each (entry, records)
		if (entry->host == d->cluster.host && entry->content &&
		    !json_object_get(duplicates, entry->key))
			cluster_log_append(d, RECORD_DUPLICATE, entry->key, NULL, NULL);
}

/* ---- All vports of the cluster --------------------------------------------------------------- */

struct host_view {
	char name[WIRE_TEXT_LEN];
	bool revoked;
	bool forgotten;
	bool plain;	 /* the host lacks the operator role */
	bool over_quota; /* it has too many duplicate vports */
	bool dead;
	bool unheard; /* `dead` only because this daemon has just started */
	bool suspect;
	bool left;
};

struct found_vport {
	struct sync_vport entry;
	const struct host_view *host;
	json_t *grant;
	bool removed; /* removed by an operator, although its VM still runs */
	bool duplicate_claim;
	bool previous_start; /* its host has restarted, and will replace the entry */
	const char *name;    /* the vport's name; set only by remote_list() */
};

/* A list of the registry's vports. It points into the registry, so it is valid only until that
 * changes. */
struct collection {
	const struct syncd *d;
	bool with_revoked;    /* also the vports of revoked hosts, which count only for denials */
	struct hostmap hosts; /* holds struct host_view */
	LIST_OF(struct found_vport);
};

static void collection_free(struct collection *collection)
{
	hostmap_free_with_values(&collection->hosts);
	free(collection->items);
}

/* How much of its size quota a host has used in a list of vports. */
struct host_share {
	size_t bytes;
	size_t left_out; /* vports that exceeded the quota */
	bool logged;
};

/* Fills `view`, which must be zeroed, with the host's current state. */
static void look_at_host(const struct syncd *d, uint32_t host, struct host_view *view)
{
	struct member_record member = {};

	cluster_host_name(d, host, view->name);
	view->revoked = signatures_revoked(d, host);
	view->forgotten = trust_bundle_forgets(&d->cluster.identity->trust_bundle, host);
	view->plain = !signatures_operator((struct syncd *)d, host);
	view->over_quota = record_content(cluster_log_records(d, RECORD_DUPLICATE), view->name);
	view->dead =
		sync_member(d->cluster.sync, host, &member) == 0 && member.state == MEMBER_DEAD;
	view->unheard = view->dead && !remote_host_lost(d, host);
	view->suspect = member.state == MEMBER_SUSPECT;
	view->left = member.state == MEMBER_LEFT;
}

/* Returns the cached state of a host. */
static const struct host_view *view_of_host(struct collection *collection, uint32_t host)
{
	struct host_view *view = hostmap_ensure(&collection->hosts, host, sizeof(*view));

	if (!view->name[0])
		look_at_host(collection->d, host, view);
	return view;
}

static bool is_of_previous_start(const struct syncd *d, const struct sync_vport *entry)
{
	struct member_record member;

	return sync_member(d->cluster.sync, entry->host, &member) == 0 &&
	       entry->version >> 32 < member.incarnation >> 32;
}

static void collect_remote(void *data, const struct sync_vport *entry)
{
	struct collection *collection = data;
	const struct host_view *host = view_of_host(collection, entry->host);
	const bool removed = vport_is_removed(collection->d, entry);
	const bool has_device = vport_device_of(entry->description) == VPORT_DEVICE_PRESENT;
	struct found_vport *found;

	if (host->forgotten || (host->revoked && !collection->with_revoked))
		return;
	if (removed && (host->dead || !has_device))
		return;
	if (entry->ended && host->dead)
		return;
	found = list_push(NULL, collection);
	*found = (struct found_vport){*entry,
				      host,
				      NULL,
				      removed,
				      vport_is_duplicate_claim(collection->d, entry),
				      is_of_previous_start(collection->d, entry),
				      NULL};
	found->entry.ended |= removed || host->revoked;
	if (host->plain && grant_counts_on(collection->d, entry->vport, entry->host))
		found->grant = vport_granted(collection->d, entry->vport);
}

/* struct found_vport begins with the id. */
static int by_vport_id(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct uuid));
}

/* A suspicion counts, since VRRP fails over sooner than a host is declared dead. */
static bool is_silent(const struct found_vport *found)
{
	const struct host_view *host = found->host;

	return host->suspect || (host->dead && !host->unheard) ||
	       !vport_attribute(found->entry.description, VPORT_UNCONFIRMED).bad;
}

/* Sets "learned_stale" if the vport has addresses that were learned from its traffic. It is true if
 * the vport's host or its dfwd is silent, so that these addresses lose to a live claim (A10
 * in docs/dev/sync-design.md). It is null just after this daemon or that host's has restarted, and
 * dfwd then keeps its previous value. */
static void mark_stale_addresses(json_t *vport, const struct found_vport *found)
{
	if (!json_array_size(json_object_get(vport, "learned")))
		return;
	if (is_silent(found))
		json_object_set_new(vport, "learned_stale", json_true());
	else if (found->host->unheard || found->previous_start)
		json_object_set_new(vport, "learned_stale", json_null());
}

static void set_vport_member(json_t *vport, const char *key, json_t *value)
{
	if (json_object_set_new_nocheck(vport, key, value) < 0)
		out_of_memory();
}

/* Sets *vport to the entry as dfwd gets it, with all that the cluster knows about it. Errors:
 * -EBADMSG for the entry of a faulty host. */
static int describe_found(const struct syncd *d, const struct found_vport *found, json_t **vport)
{
	const struct sync_vport *entry = &found->entry;
	const char *host = found->host->name;
	char other[WIRE_TEXT_LEN];
	json_t *json;
	const int r = vport_to_json(entry->vport, entry->epoch, entry->description, &json);

	if (r < 0)
		return r;
	if (entry->duplicate)
		json_object_set_new(json, "duplicate",
				    json_string(cluster_host_name(d, entry->duplicate, other)));
	set_vport_member(json, "host", record_encode(string, &host));
	if (entry->ended)
		set_vport_member(json, "ended", json_true());
	if (found->host->dead)
		set_vport_member(json, "lost", json_true());
	if (found->host->plain)
		set_vport_member(json, "plain", json_true());
	if (found->grant)
		set_vport_member(json, "grant", json_incref(found->grant));
	if (found->duplicate_claim)
		json_object_set_new(json, "duplicate_claim", json_true());
	if (found->host->over_quota)
		json_object_set_new(json, "over_quota", json_true());
	if (found->removed)
		json_object_set_new(json, "removed", json_true());
	if (found->host->revoked)
		json_object_set_new(json, "revoked", json_true());
	mark_stale_addresses(json, found);
	*vport = json;
	return 0;
}

/* Appends the vport to `list`, and charges its size to its host's quota `share`. Returns the size
 * in bytes, -ENOSPC if the quota is used up, or -EBADMSG for a malformed entry. */
static int append_found(const struct syncd *d, json_t *list, const struct found_vport *found,
			uint32_t stamp, struct host_share *share)
{
	json_t *json;
	size_t bytes;
	int r;

	if (share->bytes >= SHARE_BYTES)
		return -ENOSPC;
	r = describe_found(d, found, &json);
	if (r < 0)
		return r;
	set_vport_member(json, "stamp", json_integer(stamp));
	bytes = json_dumpb(json, NULL, 0, JSON_COMPACT);
	if (json_array_append_new(list, json) < 0)
		out_of_memory();
	share->bytes += bytes;
	return (int)bytes;
}

/* Whether the vport uses a reserved name, tag or address that no operator has granted to it. */
static bool lacks_grant(const struct syncd *d, const struct found_vport *found)
{
	const struct policy *policy = d->vport_records.policy;
	_cleanup_(remote_vports_free) struct remote_vports one = {};
	_cleanup_json_ json_t *list = NULL, *vport = NULL;

	if (!policy || !policy_group(policy, POLICY_RESERVED) ||
	    describe_found(d, found, &vport) < 0)
		return false;
	list = json_pack("[O]", vport);
	return remote_vports_put(&one, list) > 0 && remote_lacks_grant(one.list[0], policy);
}

/* dfwd resolves conflicts between vports, but does not know all decisions of operators. Marks a
 * vport that was removed, and a local one that lacks a grant for something reserved. */
static void mark_operators_decision(const struct syncd *d, const struct found_vport *found,
				    struct arena *arena, struct vport_cluster_status *status)
{
	const struct vport_conflict reserved = {.loss = LOSS_RESERVED, .vport = found->name};
	const char *text;

	if (found->removed)
		text = "an operator has removed it while its host was away, but its VM runs, so "
		       "its "
		       "addresses get " AMBIGUOUS_TEXT
		       "; stop the VM, or remove the vport and add it again";
	else if (found->entry.host == d->cluster.host && found->host->plain &&
		 lacks_grant(d, found))
		text = conflict_text(&reserved, found->host->name, arena);
	else
		return;
	status->conflict = found->host->name;
	status->conflict_text = text;
}

/* Fills `status` with what the cluster knows about the vport, for a listing that a user has
 * requested. */
static void add_cluster_status(const struct syncd *d, const struct found_vport *found,
			       struct arena *arena, struct vport_cluster_status *status)
{
	const struct host_view *host = found->host;

	if (found->entry.duplicate)
		status->duplicate = cluster_host_name(d, found->entry.duplicate,
						      arena_alloc(arena, WIRE_TEXT_LEN));
	status->duplicate_claim = found->duplicate_claim;
	status->over_quota = host->over_quota;
	status->lost = host->dead;
	status->plain = host->plain;
	status->removed = found->removed;
	status->ended = found->entry.ended;
	record_decode(optional_vport_grant, found->grant, arena, &status->grant);
	mark_operators_decision(d, found, arena, status);
}

/* The last report of a silent host lacks the quarantines that have begun or ended since. */
static void correct_quarantine(struct quarantine_index *index, struct arena *arena,
			       struct vport_info *vport)
{
	struct vport_settings *settings = &vport->status.settings;
	const struct vm_nic nic = vport_info_nic(arena, vport);
	const struct quarantine *quarantine = quarantine_find(index, &nic);
	struct string_map tags = {};

	if (!quarantine &&
	    !quarantine_tag_lasts(string_map_get(&settings->tags, POLICY_QUARANTINE)))
		return;
	list_for_each (tag, &settings->tags)
		if (!streq(tag->key, POLICY_QUARANTINE))
			*list_push(arena, &tags) = *tag;
	if (quarantine)
		*list_push(arena, &tags) =
			(struct string_entry){POLICY_QUARANTINE, quarantine_tag(arena, quarantine)};
	settings->tags = tags;
}

/* Appends a vport to `list` in its packed form, if it matches the query's filter and falls on the
 * requested page. It is charged to `share` in any case, which also bounds the work. */
static void offer_vport(const struct syncd *d, const struct found_vport *found,
			struct quarantine_index *quarantines, struct vport_page *page,
			struct host_share *share, json_t *list)
{
	const struct sync_vport *entry = &found->entry;
	_cleanup_arena_ struct arena arena = {};
	_cleanup_json_ json_t *packed = NULL;
	struct vport_info info;

	if (share->bytes >= SHARE_BYTES ||
	    vport_to_info(entry->vport, entry->epoch, entry->description, &arena, &info) < 0)
		return;
	info.status.host = found->host->name;
	add_cluster_status(d, found, &arena, &info.status.cluster);
	info.status.cluster.learned_stale = info.status.learned_ips.nr && is_silent(found);
	if (is_silent(found))
		correct_quarantine(quarantines, &arena, &info);
	packed = record_encode(packed_vport_info, &info);
	share->bytes += json_string_length(packed);
	if (vport_page_takes(page, &info) && json_array_append(list, packed) < 0)
		out_of_memory();
}

static int by_name_and_host(const void *a, const void *b)
{
	const struct found_vport *left = a, *right = b;
	int order = strcmp(left->name, right->name);

	if (!order)
		order = strcmp(left->host->name, right->host->name);
	if (!order)
		order = by_vport_id(left, right);
	return order;
}

static void collect_if_open(void *collection, const struct sync_vport *entry)
{
	if (vport_state_bits(entry->description) >> VPORT_OPEN_SHIFT)
		collect_remote(collection, entry);
}

/* For vports outside the requested page, only the name is decoded. */
json_t *remote_list(const struct syncd *d, const struct registry_query *query)
{
	_cleanup_(vport_page_end) struct vport_page page = vport_page_begin(&query->selection);
	_cleanup_(collection_free) struct collection all = {.d = d};
	_cleanup_(hostmap_free_with_values) struct hostmap shares = {};
	_cleanup_quarantine_index_ struct quarantine_index quarantines = {
		.list = &d->quarantines.logged.active};
	json_t *list = must_have(json_array());
	_cleanup_arena_ struct arena arena = {};

	if (query->open)
		sync_each_vport(d->cluster.sync, collect_if_open, &all);
	else if (!query->selection.names)
		sync_each_vport(d->cluster.sync, collect_remote, &all);
	else
		dict_for_each_key (name, &page.names)
			sync_each_vport_named(d->cluster.sync, name, collect_remote, &all);
	for (size_t i = 0; i < all.nr; i++) {
		char name[WIRE_TEXT_LEN] = "";

		vport_text(all.items[i].entry.description, VPORT_NAME, name);
		all.items[i].name = arena_strdup(&arena, name);
	}
	if (all.nr)
		qsort(all.items, all.nr, sizeof(*all.items), by_name_and_host);
	for (size_t i = 0; i < all.nr && page.left; i++) {
		const struct found_vport *found = &all.items[i];
		struct host_share *share;

		if (!vport_page_wants(&page, found->name, found->host->name))
			continue;
		share = hostmap_ensure(&shares, found->entry.host, sizeof(*share));
		offer_vport(d, found, &quarantines, &page, share, list);
	}
	return list;
}

bool remote_find(const struct syncd *d, const char *name, struct sync_vport *vport)
{
	_cleanup_(collection_free) struct collection named = {.d = d};
	const struct sync_vport *best = NULL;

	sync_each_vport_named(d->cluster.sync, name, collect_remote, &named);
	for (size_t i = 0; i < named.nr; i++) {
		const struct sync_vport *entry = &named.items[i].entry;

		if (!best ||
		    (best->ended == entry->ended ? entry->epoch >= best->epoch : best->ended))
			best = entry;
	}
	if (best)
		*vport = *best;
	return best;
}

/* Whether this daemon has run long enough to have heard of all live hosts. */
static bool knows_liveness(const struct syncd *d)
{
	return sync_in_step(d->cluster.sync) || d->loop.now_ms >= d->saved_registry.whole_ms;
}

bool remote_host_lost(const struct syncd *d, uint32_t host)
{
	struct member_record member;

	return sync_member(d->cluster.sync, host, &member) == 0 && member.state >= MEMBER_DEAD &&
	       knows_liveness(d);
}

bool remote_has_vm(const struct syncd *d, const char *name)
{
	_cleanup_json_ json_t *json = NULL;
	struct sync_vport entry;

	if (!remote_find(d, name, &entry) || entry.host == d->cluster.host ||
	    remote_host_lost(d, entry.host) ||
	    vport_to_json(entry.vport, entry.epoch, entry.description, &json) < 0)
		return false;
	return json_is_true(json_object_get(json, "attached"));
}

/* Counts the vports that size limits affect: local vports that are too large to be published in
 * full, and other hosts' vports that were left out of dfwd's list because their host exceeded its
 * quota. */
static json_int_t count_oversized(const struct syncd *d)
{
	json_int_t nr = 0;

	for (size_t i = 0; i < d->vports.nr; i++)
		if (d->vports.list[i]->oversized)
			nr++;
	for (size_t i = 0; i < d->remote.shares.nr; i++)
		nr += (json_int_t)((const struct host_share *)d->remote.shares.values[i])->left_out;
	return nr;
}

static void note_dead_host(void *any_dead, const struct member_record *member)
{
	if (member->state == MEMBER_DEAD)
		*(bool *)any_dead = true;
}

static bool is_excused(const struct cluster_status *status, uint32_t id)
{
	list_for_each (host, &status->hosts)
		if (host->id == id)
			return member_is_excused(host);
	return false;
}

void remote_count(const struct syncd *d, struct optional_i64 resolved,
		  struct cluster_status *status)
{
	_cleanup_(collection_free) struct collection all = {.d = d};
	uint64_t conflicts = (uint64_t)resolved.value, lost = 0;
	bool any_dead = false;

	sync_each_member(d->cluster.sync, note_dead_host, &any_dead);
	if (any_dead || cluster_log_records(d, RECORD_REMOVAL))
		sync_each_vport(d->cluster.sync, collect_remote, &all);
	for (size_t i = 0; i < all.nr; i++) {
		conflicts += all.items[i].removed;
		if (all.items[i].host->dead && !is_excused(status, all.items[i].entry.host))
			lost++;
	}
	status->conflicts = conflicts;
	status->lost_vports = lost;
	status->oversized_vports = count_oversized(d);
}

/* ---- Telling dfwd ---------------------------------------------------------------------------- */

/* What dfwd was last told about a vport. Local vports are tracked too, since dfwd turns one into a
 * remote vport by itself when it migrates away. */
struct sent_vport {
	struct uuid id;
	uint64_t hash;
	uint32_t stamp; /* 0: dfwd does not have the vport */
	struct host_share *share;
	int bytes; /* charged to its host's quota; or an error of append_found() */
};

static int hash_text(const char *text, size_t nr, void *hash)
{
	*(uint64_t *)hash = sync_hash_bytes(text, nr, *(uint64_t *)hash);
	return 0;
}

static uint64_t hash_of_found(const struct found_vport *found)
{
	const struct sync_vport *entry = &found->entry;
	const bool has_learned = !vport_attribute(entry->description, VPORT_WIRE_LEARNED).bad;
	struct host_view host = *found->host;
	uint64_t hash;

	/* A restart of this daemon, or of the one on the vport's host, affects only learned
	 * addresses. If the vport has none, keep the restart out of the hash, so that the vport is
	 * not sent to dfwd again. */
	if (!has_learned)
		host.unheard = host.suspect = false;
	hash = sync_hash_bytes(
		&host, sizeof(host),
		sync_hash_mix(entry->epoch) ^
			(entry->duplicate << 2 | found->duplicate_claim << 1 | entry->ended));
	if (found->previous_start && has_learned)
		hash = sync_hash_mix(hash);
	if (found->grant)
		json_dump_callback(found->grant, hash_text, &hash, JSON_COMPACT);
	return sync_hash_bytes(entry->description.bytes, entry->description.nr, hash);
}

/* The next request to dfwd. */
struct message {
	struct arena *arena;
	struct remote_news news;
};

static void append_gone(struct message *message, struct uuid id)
{
	char *text = arena_alloc(message->arena, UUID_TEXT_LEN);

	*list_push(message->arena, &message->news.changes.gone) = uuid_format(id.bytes, text);
}

/* Returns the vport's index in `sent`, or the index at which to insert it. */
static size_t index_of_sent(const struct remote *remote, struct uuid id, bool *found)
{
	const size_t at =
		LOWER_BOUND(i, 0, remote->sent.nr, by_vport_id(&remote->sent.items[i].id, &id) < 0);

	*found = at < remote->sent.nr && by_vport_id(&remote->sent.items[at].id, &id) == 0;
	return at;
}

static void restamp_sent(struct remote *remote, struct sent_vport *sent, uint32_t stamp)
{
	remote->hash += stamp - sent->stamp;
	sent->stamp = stamp;
}

/* Takes the vport out of the list's hash, and refunds its bytes to its host's quota. */
static void withdraw_sent(struct remote *remote, struct sent_vport *sent)
{
	restamp_sent(remote, sent, 0);
	if (sent->bytes > 0)
		sent->share->bytes -= (size_t)sent->bytes;
	else if (sent->bytes == -ENOSPC)
		sent->share->left_out--;
	sent->bytes = 0;
}

/* Lists the vport, or names it as gone if dfwd must not know it. */
static void tell_found(struct syncd *d, const struct found_vport *found, struct sent_vport *sent,
		       struct message *message)
{
	const uint64_t hash = hash_of_found(found);
	const uint32_t stamp = (uint32_t)sync_hash_bytes(&sent->id, sizeof(sent->id), hash) | 1;

	withdraw_sent(&d->remote, sent);
	sent->hash = hash;
	sent->share = hostmap_ensure(&d->remote.shares, found->entry.host, sizeof(*sent->share));
	if (found->entry.host != d->cluster.host || found->duplicate_claim ||
	    found->host->over_quota)
		sent->bytes =
			append_found(d, message->news.changes.vports, found, stamp, sent->share);
	if (sent->bytes > 0) {
		restamp_sent(&d->remote, sent, stamp);
		return;
	}
	if (sent->bytes == -ENOSPC) {
		if (!sent->share->logged)
			log_error("the vports of host %s take more than %d MiB: further ones are "
				  "left out",
				  found->host->name, SHARE_BYTES >> 20);
		sent->share->logged = true;
		sent->share->left_out++;
	}
	append_gone(message, sent->id);
}

static bool share_has_space(const struct host_share *share)
{
	return share && share->left_out && share->bytes < SHARE_BYTES;
}

/* Adds the vport to the message if it differs from what dfwd was last told, or `always`. */
static void list_change(struct syncd *d, struct collection *one, struct uuid id, bool always,
			struct message *message)
{
	struct remote *remote = &d->remote;
	struct sent_vport *sent;
	struct sync_vport entry;
	bool known;
	const size_t at = index_of_sent(remote, id, &known);

	remote->compared++;
	one->nr = 0;
	if (!remote->left && sync_vport_find(d->cluster.sync, id, &entry) == 0)
		collect_remote(one, &entry);
	if (!one->nr && !known)
		return;
	if (!known)
		list_push(NULL, &remote->sent);
	sent = &remote->sent.items[at];
	if (!one->nr) {
		withdraw_sent(remote, sent);
		memmove(sent, sent + 1, (--remote->sent.nr - at) * sizeof(*sent));
		append_gone(message, id);
		return;
	}
	if (!known) {
		memmove(sent + 1, sent, (remote->sent.nr - 1 - at) * sizeof(*sent));
		*sent = (struct sent_vport){.id = id};
	} else if (!always && sent->hash == hash_of_found(one->items) &&
		   !(sent->bytes == -ENOSPC && share_has_space(sent->share))) {
		return;
	}
	tell_found(d, one->items, sent, message);
}

/* Queues the vport for comparison with what dfwd has. */
static void make_entry_due(void *data, const struct sync_vport *entry)
{
	struct remote *remote = data;

	*list_push(NULL, &remote->due) = entry->vport;
}

static void make_all_due(struct syncd *d)
{
	struct remote *remote = &d->remote;

	d->vport_records.due = true;
	remote->all_changed = false;
	remote->due.nr = 0;
	list_for_each (sent, &remote->sent)
		*list_push(NULL, &remote->due) = sent->id;
	if (!remote->left)
		sync_each_vport(d->cluster.sync, make_entry_due, remote);
}

/* Lists the differences between the registry and dfwd's list, and notes them as sent.
 * With `all` every vport counts as changed. */
static void list_changes(struct syncd *d, bool all, struct message *message)
{
	_cleanup_(collection_free) struct collection one = {.d = d, .with_revoked = true};
	struct remote *remote = &d->remote;

	if (remote->all_changed)
		make_all_due(d);
	list_sort(&remote->due, by_vport_id);
	list_for_each (id, &remote->due)
		if (id == remote->due.items || by_vport_id(id - 1, id) != 0)
			list_change(d, &one, *id, all, message);
	remote->due.nr = 0;
	/* Vports that were left out get the room that others have freed. */
	for (size_t i = 0; i < remote->shares.nr; i++)
		remote->all_changed |= share_has_space(remote->shares.values[i]);
}

struct hosts_hash {
	const struct syncd *d;
	uint64_t hash;
};

static void hash_host(void *data, const struct member_record *member)
{
	struct hosts_hash *hosts = data;
	struct host_view view = {};

	look_at_host(hosts->d, member->host, &view);
	hosts->hash = sync_hash_bytes(&view, sizeof(view), hosts->hash);
}

/* Rechecks all vports only if a host has changed in a way that affects them. Most changes, such as
 * a new policy, do not. */
static void compare_hosts(struct syncd *d)
{
	struct hosts_hash hosts = {.d = d};

	hash_host(&hosts, &(struct member_record){.host = d->cluster.host});
	sync_each_member(d->cluster.sync, hash_host, &hosts);
	if (hosts.hash != d->remote.hosts) {
		d->remote.all_changed = true;
		loop_wake(&d->loop, d->loop.now_ms);
	}
	d->remote.hosts = hosts.hash;
	d->remote.hosts_changed = false;
}

/* Takes the vports that dfwd has refused out of the hash: sending them again would not help. */
static void note_invalid(struct remote *remote, const struct string_list *uuids)
{
	list_for_each (uuid, uuids) {
		bool known = false;
		struct uuid id;
		size_t at = 0;

		if (uuid_parse(*uuid, id.bytes) == 0)
			at = index_of_sent(remote, id, &known);
		if (known)
			restamp_sent(remote, &remote->sent.items[at], 0);
	}
}

static void on_remote_answer(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct remote *remote = &d->remote;

	remote->under_way = false;
	if (status == 0) {
		note_invalid(remote, &dfwd_result(link_remote_vports, reply)->invalid);
		record_duplicates(d, dfwd_result(link_remote_vports, reply)->hosts);
		return;
	}
	remote->retry_ms = d->loop.now_ms + RETRY_MS;
	remote_resend(d);
	if (reply)
		log_error("dfwd does not accept the vports of other hosts: %s",
			  reply->envelope.error);
}

static bool is_empty(const struct remote_news *news)
{
	return !news->changes.whole && !json_array_size(news->changes.vports) &&
	       !news->changes.gone.nr && !news->vm_stopped.nr;
}

/* Returns how many vports it has listed. */
static size_t send_remote_vports(struct syncd *d)
{
	struct remote *remote = &d->remote;
	const bool whole = remote->left || (remote->resend && d->saved_registry.whole);
	const bool all = whole || (remote->resend && sync_in_step(d->cluster.sync));
	_cleanup_json_ json_t *vports = must_have(json_array());
	_cleanup_arena_ struct arena arena = {};
	struct message message = {&arena, {.changes = {.vports = vports, .whole = whole}}};
	int r;

	if (remote->hosts_changed && !remote->left)
		compare_hosts(d);
	list_changes(d, all, &message);
	if (d->loop.now_ms >= remote->vm_stopped_ms) {
		if (remote->left)
			remote->vm_stopped_ms = INT64_MAX;
		else
			remote->vm_stopped_ms =
				vports_vm_stopped(d, &arena, &message.news.vm_stopped);
	}
	remote->changed = remote->all_changed;
	remote->resend = false;
	if (is_empty(&message.news))
		return 0;
	r = dfwd_call(d, link_remote_vports, &message.news, on_remote_answer, d);
	remote->under_way = r == 0;
	if (r != 0) {
		remote->retry_ms = d->loop.now_ms + RETRY_MS;
		remote_resend(d);
	}
	if (r != 0 && r != -ENOTCONN)
		log_errno(r, "cannot tell dfwd about the vports of other hosts");
	return json_array_size(vports);
}

void remote_vport_changed(struct syncd *d, struct uuid id)
{
	struct remote *remote = &d->remote;

	remote->changed = true;
	/* Fall back to comparing all vports if the queue grows too long, as it would while dfwd is
	 * down. */
	if (remote->due.nr > remote->sent.nr + DUE_SLACK)
		remote->all_changed = true;
	if (!remote->all_changed)
		*list_push(NULL, &remote->due) = id;
}

void remote_local_gone(struct syncd *d, struct uuid id)
{
	bool known;
	const size_t at = index_of_sent(&d->remote, id, &known);

	if (known && d->remote.sent.items[at].stamp)
		d->remote.sent.items[at].hash = 0;
	remote_vport_changed(d, id);
}

bool remote_is_settled(const struct syncd *d)
{
	return d->saved_registry.whole && !d->remote.changed && !d->remote.under_way;
}

void remote_hosts_changed(struct syncd *d)
{
	d->remote.changed = d->remote.hosts_changed = true;
}

void remote_all_changed(struct syncd *d)
{
	d->remote.changed = d->remote.all_changed = true;
}

void remote_resend(struct syncd *d)
{
	d->remote.resend = true;
	remote_all_changed(d);
}

void remote_start(struct syncd *d)
{
	_cleanup_json_ json_t *vports = must_have(json_array());
	_cleanup_arena_ struct arena arena = {};
	struct message unsent = {&arena, {.changes.vports = vports}};

	d->remote.left = false;
	d->remote.vm_stopped_ms = d->loop.now_ms;
	remote_all_changed(d);
	/* What remains of a damaged registry may be older than dfwd's list, so treat it as already
	 * sent. */
	if (!d->saved_registry.whole)
		list_changes(d, false, &unsent);
	else
		d->remote.listens_until_ms = d->loop.now_ms + LISTEN_MS;
	remote_resend(d);
}

void remote_left(struct syncd *d)
{
	d->remote.left = true;
	remote_all_changed(d);
}

/* A member that is known only from the disk has no start in its incarnation. */
static void note_unheard_host(void *any_unheard, const struct member_record *member)
{
	if (member->state == MEMBER_DEAD && member->incarnation >> 32 == 0)
		*(bool *)any_unheard = true;
}

/* Whether to delay the updates for dfwd, because this daemon has just started and has not heard
 * of all hosts. Those hosts count as dead for now, so dfwd would compile and save their vports as
 * lost, and a moment later again as alive. */
static bool listens_for_hosts(struct syncd *d)
{
	bool any_unheard = false;

	if (d->loop.now_ms < d->remote.listens_until_ms && d->cluster.sync && !knows_liveness(d))
		sync_each_member(d->cluster.sync, note_unheard_host, &any_unheard);
	return any_unheard;
}

/* One request is under way at a time. So the busier dfwd is, the more changes it gets at once. */
void remote_turn(struct syncd *d)
{
	struct remote *remote = &d->remote;

	if (remote->under_way || !dfwd_connected(d) || !(d->cluster.sync || remote->left))
		return;
	if (listens_for_hosts(d)) {
		loop_wake(&d->loop, remote->listens_until_ms);
		return;
	}
	if (d->cluster.sync && remote->knew_liveness != knows_liveness(d)) {
		remote->knew_liveness = knows_liveness(d);
		remote_hosts_changed(d);
	}
	remote->changed |= d->loop.now_ms >= remote->vm_stopped_ms;
	if (remote->changed && d->loop.now_ms >= remote->retry_ms &&
	    send_remote_vports(d) >= MANY_VPORTS)
		malloc_trim(0);
	loop_wake(&d->loop, remote->changed ? remote->retry_ms : remote->vm_stopped_ms);
}

void remote_free(struct remote *remote)
{
	hostmap_free_with_values(&remote->shares);
	free(remote->sent.items);
	free(remote->due.items);
	*remote = (struct remote){};
}
