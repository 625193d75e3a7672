// SPDX-License-Identifier: GPL-2.0
/* Hands dfwsyncd's audit entries to dfwd, and copies this host's changes to another host. */
#include "libdfw/control/audit_log.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "sync/daemon/daemon.h"

#define COPY_MS	     1000 /* minimum interval between two batches to the other host */
#define COPY_WAIT_MS 5000
#define COPY_BYTES   (QUERY_BYTES - 1024)

static void log_lost_entry(const struct audit_entry *entry)
{
	log_error("dfwd does not take the entries of the audit log: one is lost");
	audit_tell(entry);
}

void audit_write(void *daemon, const struct audit_entry *entry)
{
	struct syncd *d = daemon;
	struct audit_backlog *backlog =
		entry->outcome == AUDIT_DONE ? &d->audit.changes : &d->audit.failures;

	if (!dfwd_connected(d))
		audit_tell(entry);
	audit_backlog_make_room(backlog, log_lost_entry);
	audit_backlog_push(backlog, entry);
	audit_turn(d);
}

/* Handles dfwd's reply to a batch of audit entries. If the connection to dfwd broke, the batch is
 * kept and sent again. If dfwd has refused it, the entries go to dfwsyncd's own log. */
static void on_audit_taken(void *data, int status, const struct dfwd_reply *reply)
{
	struct audit_queue *queue = &((struct syncd *)data)->audit;

	queue->is_sent = false;
	if (!reply)
		return;
	if (status < 0)
		list_for_each (entry, &queue->sending.batch.entries)
			audit_tell(entry);
	audit_backlog_drop(&queue->sending, SIZE_MAX);
}

/* ---- The copy on another host ---------------------------------------------------------------- */

static int queue_for_copy(struct syncd *d, struct control_call *call, struct arena *arena,
			  const struct audit_batch *batch)
{
	(void)arena;
	list_for_each (entry, &batch->entries)
		audit_backlog_push(&d->audit.uncopied, entry);
	control_done(call, NULL);
	return 0;
}
SYNCD_SERVES(link_audited, queue_for_copy);

/* Chooses the host that keeps a copy of our audit log: the live one with the next id, wrapping
 * around. */
static void consider_keeper(void *data, const struct member_record *member)
{
	struct syncd *d = data;
	const uint32_t first = (d->audit.skipped ?: d->cluster.host) + 1;

	if (member->host != d->cluster.host && member->state < MEMBER_DEAD &&
	    (!d->audit.keeper || member->host - first < d->audit.keeper - first))
		d->audit.keeper = member->host;
}

static void on_copied(void *data, const struct query *query, json_t *answer)
{
	struct audit_queue *queue = &((struct syncd *)data)->audit;

	(void)answer;
	if (query_status(query) == 0)
		audit_backlog_drop(&queue->copying, SIZE_MAX);
	queue->skipped = query_status(query) == 0 ? 0 : queue->keeper;
	queue->keeper = 0;
}

static size_t encoded_bytes(const struct audit_entry *entry)
{
	_cleanup_json_ json_t *json = record_encode(audit_entry, entry);

	return json_dumpb(json, NULL, 0, JSON_COMPACT);
}

/* Moves as many entries from `uncopied` to `copying` as fit into one request to the other host. An
 * entry that is too large by itself is sent without its command's arguments. */
static void take_uncopied(struct audit_queue *queue)
{
	size_t bytes = 0;

	list_for_each (entry, &queue->uncopied.batch.entries) {
		if (encoded_bytes(entry) >= COPY_BYTES)
			entry->arguments = NULL;
		bytes += encoded_bytes(entry) + 1;
		if (bytes > COPY_BYTES)
			break;
		audit_backlog_push(&queue->copying, entry);
	}
	audit_backlog_drop(&queue->uncopied, queue->copying.batch.entries.nr);
}

static void copy_changes(struct syncd *d)
{
	struct audit_queue *queue = &d->audit;

	if (!d->cluster.sync || queue->keeper ||
	    !(queue->copying.batch.entries.nr || queue->uncopied.batch.entries.nr))
		return;
	if (d->loop.now_ms >= queue->copy_ms) {
		queue->copy_ms = d->loop.now_ms + (queue->skipped ? COPY_WAIT_MS : COPY_MS);
		if (!queue->copying.batch.entries.nr)
			take_uncopied(queue);
		sync_each_member(d->cluster.sync, consider_keeper, d);
		if (queue->keeper &&
		    query_ask(d, queue->keeper,
			      query_request("audit-keep",
					    record_encode(audit_batch, &queue->copying.batch)),
			      COPY_WAIT_MS, on_copied, d) < 0)
			queue->keeper = 0;
	}
	loop_wake(&d->loop, queue->copy_ms);
}

void audit_turn(struct syncd *d)
{
	struct audit_queue *queue = &d->audit;

	copy_changes(d);
	if (queue->is_sent || !dfwd_connected(d))
		return;
	if (!queue->sending.batch.entries.nr) {
		struct audit_backlog *next =
			queue->changes.batch.entries.nr ? &queue->changes : &queue->failures;

		queue->sending = *next;
		*next = (struct audit_backlog){};
	}
	if (queue->sending.batch.entries.nr)
		queue->is_sent =
			dfwd_call(d, link_audit, &queue->sending.batch, on_audit_taken, d) == 0;
}
