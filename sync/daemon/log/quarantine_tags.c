// SPDX-License-Identifier: GPL-2.0
/* Acts for the hosts of release 0.6, which know a quarantine only as the tag of a vport. An
 * operator host logs the changes of their tags, and tells them to set the tags that they lack. It
 * never tells them to remove one, since its view may be out of date. */
#include <time.h>

#include "common/base/uuid.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/vport_text.h"

#define AGAIN_MS  1000
#define LINGER_MS 5000 /* the end of a quarantine may arrive so long before that of its tag */

/* Returns the vport's lasting quarantine tag, or NULL. *nic has no name if the vport is no VM's. */
static const char *read_nic(struct arena *arena, const struct sync_vport *vport, struct vm_nic *nic)
{
	json_t *json;
	const char *tag;

	*nic = (struct vm_nic){};
	if (vport_to_json(vport->vport, vport->epoch, vport->description, &json) < 0)
		return NULL;
	arena_take_json(arena, json);
	if (streq(json_text(json, "type"), TYPE_HOST))
		return NULL;
	*nic = vm_nic_of_json(arena, json);
	tag = json_text(json_object_get(json, "tags"), POLICY_QUARANTINE);
	if (!quarantine_tag_lasts(tag))
		return NULL;
	return tag;
}

static void on_tag_set(void *data, const struct query *query, json_t *answer)
{
	/* The registry shows the outcome. */
	(void)data, (void)query, (void)answer;
}

static void ask_for_tag(struct syncd *d, uint32_t host, const struct vm_nic *nic,
			const char *reason)
{
	const struct quarantine_arguments request = {
		.vm.target = {.name = nic->vport, .force = {CHECK_LOCKOUT}}, .reason = reason};

	if (!remote_host_lost(d, host))
		query_ask(
			d, host,
			query_request(operation_quarantine.name,
				      operation_encode_arguments(&operation_quarantine, &request)),
			AGAIN_MS, on_tag_set, d);
}

struct tag_search {
	struct quarantine quarantine;
	bool found;
};

static void note_tag(void *data, const struct sync_vport *vport)
{
	_cleanup_arena_ struct arena arena = {};
	struct tag_search *search = data;
	struct vm_nic nic;

	if (read_nic(&arena, vport, &nic) && quarantine_covers(&search->quarantine, &nic))
		search->found = true;
}

/* Logs the end of the quarantine once the host has released all its NICs. */
static void log_end(struct syncd *d, uint32_t host, const struct quarantine *quarantine)
{
	struct tag_search search = {.quarantine = *quarantine};

	sync_each_vport_of(d->cluster.sync, host, note_tag, &search);
	search.quarantine.ended = (uint32_t)time(NULL);
	if (!search.found)
		quarantine_log_append(d, host, &search.quarantine);
}

/* Compares a vport's tag with the log. Returns whether that must be repeated. */
static bool compare_tag(struct syncd *d, const char *uuid, const struct sync_vport *vport)
{
	struct quarantine_log *log = &d->quarantines;
	struct tagged_vport *seen = dict_get(&log->tagged, uuid);
	_cleanup_arena_ struct arena arena = {};
	struct vm_nic nic;
	const char *tag = read_nic(&arena, vport, &nic);
	const struct quarantine *logged = quarantine_find(&log->logged.active, &nic);
	struct quarantine new;

	if (!nic.vport || (!tag && !logged)) {
		dict_remove(&log->tagged, uuid);
		return false;
	}
	if (tag && logged) {
		*dict_ensure(&log->tagged, uuid, free) = (struct tagged_vport){.host = vport->host};
		return false;
	}
	if (logged && seen && seen->host == vport->host) {
		log_end(d, vport->host, logged);
		return false;
	}
	if (logged) {
		ask_for_tag(d, vport->host, &nic, logged->reason);
		return true;
	}
	if (seen && !seen->ended_ms)
		seen->ended_ms = d->loop.now_ms;
	if (seen && d->loop.now_ms < seen->ended_ms + LINGER_MS)
		return true;
	new = quarantine_new(&arena, &nic);
	new.reason = quarantine_tag_reason(tag);
	quarantine_log_append(d, vport->host, &new);
	return false;
}

static bool is_watched(struct syncd *d, const struct sync_vport *vport)
{
	return quarantine_tags_only(vport) && vport->host != d->cluster.host && !vport->ended &&
	       !signatures_revoked(d, vport->host) && !vport_is_removed(d, vport);
}

static void make_due(void *data, const struct sync_vport *vport)
{
	struct syncd *d = data;
	char uuid[UUID_TEXT_LEN];

	if (!is_watched(d, vport))
		return;
	if (string_set_add(&d->quarantines.due, uuid_format(vport->vport.bytes, uuid)))
		d->quarantines.due_ms = 0;
}

void quarantine_tags_changed(struct syncd *d, struct uuid id)
{
	char uuid[UUID_TEXT_LEN];

	if (!d->quarantines.knows_tags)
		return;
	string_set_add(&d->quarantines.due, uuid_format(id.bytes, uuid));
	d->quarantines.due_ms = 0;
}

void quarantine_tags_turn(struct syncd *d)
{
	struct quarantine_log *log = &d->quarantines;

	if (!log->logged.complete || !cluster_log_may_record(d) || !d->saved_registry.whole ||
	    !sync_in_step(d->cluster.sync)) {
		log->knows_tags = false;
		return;
	}
	if (!log->knows_tags)
		sync_each_vport(d->cluster.sync, make_due, d);
	log->knows_tags = true;
	if (d->loop.now_ms < log->due_ms)
		return;
	log->due_ms = d->loop.now_ms + AGAIN_MS;
	dict_for_each_key (uuid, &log->due) {
		struct sync_vport vport;
		struct uuid id;

		uuid_parse(uuid, id.bytes);
		quarantine_log_read(d);
		if (sync_vport_find(d->cluster.sync, id, &vport) < 0 || !is_watched(d, &vport))
			dict_remove(&log->tagged, uuid);
		else if (compare_tag(d, uuid, &vport))
			continue;
		dict_remove(&log->due, uuid);
	}
}
