// SPDX-License-Identifier: GPL-2.0
/* Hands dfwsyncd's audit entries to dfwd, and copies this host's changes to another host. */
#include <errno.h>

#include "api/control/audit_log.h"
#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"

#define MOST_WAITING 1024 /* failures may take half of the places */
#define COPY_MS	     1000 /* between two requests */
#define COPY_WAIT_MS 5000
#define COPY_BYTES   (QUERY_BYTES - 1024)

void audit_write(void *daemon, json_t *entry, const json_t *reply)
{
	struct syncd *d = daemon;
	const size_t most =
		json_number(reply, "status") == DFW_DONE ? MOST_WAITING : MOST_WAITING / 2;
	const bool full = json_array_size(d->audit.waiting) >= most;

	if (!audit_end(entry, reply))
		return;
	if (full || !dfwd_connected(d))
		audit_tell(entry);
	if (full) {
		log_error("dfwd does not take the entries of the audit log: one is lost");
		return;
	}
	d->audit.waiting = d->audit.waiting ?: json_array();
	json_array_append(d->audit.waiting, entry);
	audit_turn(d);
}

/* If the link broke, the entries are sent again. If dfwd refuses them, they are logged here. */
static void on_audit_taken(void *data, int status, const struct dfwd_reply *reply)
{
	struct audit_queue *queue = &((struct syncd *)data)->audit;

	for (; reply && queue->nr_sent; queue->nr_sent--) {
		if (status < 0)
			audit_tell(json_array_get(queue->waiting, 0));
		json_array_remove(queue->waiting, 0);
	}
	queue->nr_sent = 0;
}

/* ---- The copy on another host ---------------------------------------------------------------- */

static int queue_for_copy(struct syncd *d, struct control_call *call, struct arena *arena,
			  const struct audit_batch *batch)
{
	json_t *entry;
	size_t i;

	(void)arena;
	json_array_foreach (batch->entries, i, entry)
		audit_enqueue(&d->audit.uncopied, entry);
	control_done(call, NULL);
	return 0;
}
SYNCD_SERVES(link_audited, queue_for_copy);

/* Finds the live host whose id comes next, in a ring. */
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
		json_decref(TAKE_PTR(queue->copying));
	queue->skipped = query_status(query) == 0 ? 0 : queue->keeper;
	queue->keeper = 0;
}

/* Moves the entries for one request out of `uncopied`. An oversized one loses its arguments. */
static json_t *take_uncopied(json_t *uncopied)
{
	json_t *taken = json_array(), *entry;
	size_t bytes = 0;

	while (taken && (entry = json_array_get(uncopied, 0))) {
		if (json_dumpb(entry, NULL, 0, JSON_COMPACT) >= COPY_BYTES)
			json_object_set_new(entry, "arguments", json_object());
		bytes += json_dumpb(entry, NULL, 0, JSON_COMPACT) + 1;
		if (bytes > COPY_BYTES)
			break;
		json_array_append(taken, entry);
		json_array_remove(uncopied, 0);
	}
	return taken;
}

static void copy_changes(struct syncd *d)
{
	struct audit_queue *queue = &d->audit;

	if (!d->cluster.sync || queue->keeper ||
	    !(queue->copying || json_array_size(queue->uncopied)))
		return;
	if (d->loop.now_ms >= queue->copy_ms) {
		queue->copy_ms = d->loop.now_ms + (queue->skipped ? COPY_WAIT_MS : COPY_MS);
		queue->copying = queue->copying ?: take_uncopied(queue->uncopied);
		sync_each_member(d->cluster.sync, consider_keeper, d);
		if (queue->keeper &&
		    query_ask(d, queue->keeper,
			      query_request("audit-keep",
					    json_pack("{s:O}", "entries", queue->copying)),
			      COPY_WAIT_MS, on_copied, d) < 0)
			queue->keeper = 0;
	}
	loop_wake(&d->loop, queue->copy_ms);
}

void audit_turn(struct syncd *d)
{
	copy_changes(d);
	if (d->audit.nr_sent || !json_array_size(d->audit.waiting) || !dfwd_connected(d))
		return;
	if (dfwd_call(d, link_audit, &(struct audit_batch){d->audit.waiting}, on_audit_taken, d) ==
	    0)
		d->audit.nr_sent = json_array_size(d->audit.waiting);
}
