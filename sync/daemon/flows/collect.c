// SPDX-License-Identifier: GPL-2.0
/* Collects flow changes from the kernel for replication, from the ring buffer and by full scans.
 *
 * The changes are reported to the core, the cluster's state machine.
 *
 * The ring buffer only names the flows that have changed. To collect a flow is to read its state
 * from the kernel. A killed flow is one that a command has ended. */
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <bpf/bpf.h>

#include "libdfw/pins/flow_table.h"
#include "common/base/log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/flows/datapath.h"
#include "sync/flows.h"
#include "sync/hash.h"
#include "libdfw/pins/view_pins.h"
#include "common/base/util.h"

#define RING_AT_ONCE	8192 /* records per iteration of the event loop */
#define COLLECT_AT_ONCE 4096
#define SCAN_AT_ONCE	4    /* batches of FLOW_WALK_PART flows per iteration */
#define SCAN_RETRY_MS	1000 /* the wait after a scan has failed */
#define TOUCHED_MS	1000 /* delay for reporting traffic that changes no state */
/* The reporting delay in a share group, whose TCP window checks tolerate little unreported
 * traffic. */
#define SHARED_MS	10
#define SHARED_MANY_MS	100 /* the same delay, if more than SHARED_MANY flows are busy */
#define SHARED_MANY	256
#define TOUCHED_AT_ONCE 1024 /* flows per iteration of the event loop */
/* Limit on the addresses that keep_foreign() stores for one move. Any more count as refused flows,
 * which fail the move. */
#define FOREIGN_MAX	(1 << 20)
#define MAX_QUEUED_KEYS (1 << 21) /* in one queue of a vport; a scan finds any more */
#define DNS_PORT	53
/* A UDP packet waits this long for a scan, if the flow's last reported packet was no longer ago. */
#define REFRESH_MS (FLOW_DEFER_MS / 2)

struct queued_key {
	struct dfw_flow_key key;
	int64_t at_ms;
	uint32_t incarnation; /* the incarnation of the flow that was killed, or must end */
	bool killed;
	/* if a new, never collected connection has reused the key, treat the flow as gone */
	bool known_only;
	bool closed; /* in the queue `opened`: the connection need not be collected */
};

void datapath_wake(struct syncd *d, struct datapath_vport *vport)
{
	if (vport->is_busy)
		return;
	vport->is_busy = true;
	LIST_INSERT_HEAD(&d->datapath.busy, vport, busy);
	loop_wake(&d->loop, d->loop.now_ms);
}

int datapath_read_state(const struct datapath_vport *vport, struct dfw_vport_state *state)
{
	const uint32_t zero = 0;

	if (vport->state_map < 0)
		return -EBADF;
	return bpf_map_lookup_elem(vport->state_map, &zero, state);
}

/* ---- Queues ---------------------------------------------------------------------------------- */

static int queue_put(struct key_queue *queue, struct queued_key queued)
{
	if (queue->end - queue->begin >= MAX_QUEUED_KEYS)
		return -ENOSPC;
	if (ARRAY_GROW(&queue->keys, queue->end, &queue->capacity, 256) < 0)
		return -ENOMEM;
	queue->keys[queue->end++] = queued;
	return 0;
}

static int queue_changed(struct key_queue *queue, const struct dfw_flow_key *key, int64_t at_ms)
{
	return queue_put(queue, (struct queued_key){.key = *key, .at_ms = at_ms});
}

/* Queues a flow that must end unless its incarnation is above `incarnation`. */
static int key_queue_end(struct key_queue *queue, const struct dfw_flow_key *key,
			 uint32_t incarnation)
{
	return queue_put(queue, (struct queued_key){.key = *key, .incarnation = incarnation});
}

struct dfw_flow_key key_queue_first(const struct key_queue *queue, uint32_t *incarnation)
{
	*incarnation = queue->keys[queue->begin].incarnation;
	return queue->keys[queue->begin].key;
}

static void queue_free(struct key_queue *queue)
{
	free(queue->keys);
	*queue = (struct key_queue){};
}

void key_queue_drop(struct key_queue *queue, size_t nr)
{
	queue->begin += nr;
	queue->dropped += (uint32_t)nr;
	if (queue->begin == queue->end) {
		queue_free(queue);
		return;
	}
	if (queue->begin < queue->capacity / 2)
		return;
	memmove(queue->keys, queue->keys + queue->begin,
		(queue->end - queue->begin) * sizeof(*queue->keys));
	queue->end -= queue->begin;
	queue->begin = 0;
}

static void set_eager(struct syncd *d, struct datapath_vport *vport, bool eager)
{
	if (vport->eager == eager)
		return;
	vport->eager = eager;
	if (eager)
		d->datapath.nr_eager++;
	else
		d->datapath.nr_eager--;
}

void collect_forget(struct syncd *d, struct datapath_vport *vport)
{
	set_eager(d, vport, false);
	queue_free(&vport->opened);
	queue_free(&vport->urgent);
	queue_free(&vport->touched);
	queue_free(&vport->unended);
	if (vport->scanning)
		flow_walk_end(&vport->walk);
	vport->scanning = vport->scan_wanted = false;
	vport->refresh_ms = 0;
}

/* ---- Writes to the kernel -------------------------------------------------------------------- */

/* In a share group: queues for a retry the flow removals that failed because another CPU had locked
 * the flow. Otherwise those flows would be reported as alive. */
static void keep_unended(struct syncd *d, struct datapath_vport *vport)
{
	struct flow_exchange *exchange = &d->datapath.exchange;

	for (size_t i = 0; i < exchange->left; i++) {
		const struct dfw_exchange *cell = &exchange->cells[i];

		if (cell->op != DFW_EXCHANGE_REMOVE ||
		    key_queue_end(&vport->unended, &cell->key, cell->flow.incarnation) < 0)
			continue;
		exchange->failed--;
		d->datapath.flow_end_retries++;
		datapath_wake(d, vport);
	}
}

/* Stores the local address of a flow that the kernel refused because the vport does not own that
 * address. It is checked again once the move has delivered the vport's final addresses. */
static void keep_foreign(struct datapath_vport *vport, const struct dfw_addr *address)
{
	const size_t nr = vport->nr_foreign;

	if (nr && memcmp(&vport->foreign[nr - 1], address, sizeof(*address)) == 0)
		return;
	if (nr == FOREIGN_MAX || ARRAY_GROW(&vport->foreign, nr, &vport->foreign_capacity, 16) < 0)
		vport->refused++;
	else
		vport->foreign[vport->nr_foreign++] = *address;
}

/* Attributes the failures of the last batch of kernel flow operations to its vport. */
static void charge_failures(struct syncd *d)
{
	struct flow_exchange *exchange = &d->datapath.exchange;
	struct datapath_vport *vport =
		exchange->slot < DFW_MAX_VPORTS ? d->datapath.by_slot[exchange->slot] : NULL;

	if (vport && !vport->held && sync_vport_share(d->cluster.sync, vport->id)[0]) {
		keep_unended(d, vport);
		d->datapath.not_shared += exchange->full + exchange->refused + exchange->failed +
					  exchange->nr_foreign;
	} else if (vport) {
		d->datapath.foreign_flows += exchange->nr_foreign;
		for (size_t i = 0; i < exchange->nr_foreign; i++)
			keep_foreign(vport, &exchange->foreign[i]);
	}
	exchange->left = exchange->nr_foreign = 0;
	if (vport) {
		vport->full += exchange->full;
		vport->refused += exchange->refused;
		vport->failed += exchange->failed;
	}
	exchange->full = exchange->refused = exchange->failed = 0;
}

void datapath_flush(struct syncd *d)
{
	if (!d->datapath.open || !d->datapath.exchange.nr)
		return;
	flow_exchange_flush(&d->datapath.exchange);
	charge_failures(d);
}

/* ---- Reporting ------------------------------------------------------------------------------- */

/* Returns the version for the next flow change. It is above all earlier versions, including those
 * from earlier runs of the daemon and from the vport's previous owners. */
static uint64_t next_version(struct syncd *d, struct datapath_vport *vport)
{
	uint64_t version = ((uint64_t)d->cluster.incarnation << VERSION_INCARNATION_BIT) +
			   ++d->datapath.reports;

	vport->version = version > vport->version ? version : vport->version + 1;
	return vport->version;
}

struct report {
	struct syncd *d;
	struct datapath_vport *vport;
	uint64_t now_ns;
};

static struct report report_begin(struct syncd *d, struct datapath_vport *vport)
{
	const struct report report = {.d = d, .vport = vport, .now_ns = monotonic_ns()};

	sync_clock(d->cluster.sync, (int64_t)(report.now_ns / 1000000));
	return report;
}

/* Whether replicas of the flow may miss a little of its latest traffic. They may not if its payload
 * is inspected: protocol helpers, and the checks of server names and DNS queries, need the exact
 * position in the byte stream. */
static bool copy_may_lag(const struct dfw_flow_key *key, const struct dfw_flow *flow)
{
	const uint8_t leg_flags = flow->leg_flags[DFW_ORIG] | flow->leg_flags[DFW_REPLY];

	if (dfw_key_is_auxiliary(key) || key->remote_port == DNS_PORT)
		return false;
	return !(flow->flags & DFW_FLOW_HELPER) && !(leg_flags & DFW_LEG_LINE);
}

static void report_flow(const struct report *report, const struct dfw_flow_key *key,
			const struct dfw_flow *flow, bool half_open)
{
	struct flow_record record = {};

	flow_to_record(key, flow, half_open, report->now_ns, &record);
	record.version = next_version(report->d, report->vport);
	if (copy_may_lag(key, flow))
		sync_flow_update_lazily(report->d->cluster.sync, report->vport->id, &record);
	else
		sync_flow_update(report->d->cluster.sync, report->vport->id, &record);
}

static void report_index(const struct report *report, const struct dfw_exchange *cell)
{
	struct syncd *d = report->d;

	if (cell->result == DFW_EXCHANGE_DONE)
		report_flow(report, &cell->key, &cell->flow, cell->half_open);
	else if (cell->result == DFW_EXCHANGE_NONE)
		sync_flow_remove(d->cluster.sync, report->vport->id, &cell->key,
				 next_version(d, report->vport));
	else if (queue_changed(&report->vport->urgent, &cell->key, d->loop.now_ms) < 0)
		report->vport->scan_wanted = true;
}

/* Reports a batch of flows that were read from the kernel. A kill is reported even if a new flow
 * has the key by now. The core may reuse the exchange buffer during a report, so this works on a
 * copy. */
static void report_indices(const struct report *report, const struct queued_key *queued, size_t nr)
{
	struct dfw_exchange *cells = report->d->datapath.collected;
	const struct dfw_flow_key *keys[SYNC_PREFETCH];

	memcpy(cells, report->d->datapath.exchange.cells, nr * sizeof(*cells));
	for (size_t i = 0; i < nr; i++) {
		if (i % SYNC_PREFETCH == 0) {
			size_t ahead = nr - i < SYNC_PREFETCH ? nr - i : SYNC_PREFETCH;

			for (size_t k = 0; k < ahead; k++)
				keys[k] = &cells[i + k].key;
			sync_flow_prefetch(report->d->cluster.sync, report->vport->id, keys, ahead);
		}
		if (queued[i].killed)
			sync_flow_kill(report->d->cluster.sync, report->vport->id, &cells[i].key,
				       queued[i].incarnation,
				       next_version(report->d, report->vport));
		report_index(report, &cells[i]);
	}
}

/* ---- New connections ------------------------------------------------------------------------- */

static uint32_t *opened_hint(struct syncd *d, const struct dfw_change *change)
{
	const uint64_t hash = sync_hash_bytes(&change->key, sizeof(change->key), change->slot);

	return &d->datapath.opened_hints[hash % OPENED_HINTS];
}

/* Returns the queued connection at `index` if it is open and has the key, or else NULL. */
static struct queued_key *opened_at(const struct key_queue *opened, size_t index,
				    const struct dfw_flow_key *key)
{
	struct queued_key *queued;

	if (index >= opened->end - opened->begin)
		return NULL;
	queued = &opened->keys[opened->begin + index];
	if (queued->closed || memcmp(&queued->key, key, sizeof(*key)) != 0)
		return NULL;
	return queued;
}

static void note_opened(struct syncd *d, struct datapath_vport *vport,
			const struct dfw_change *change)
{
	struct key_queue *opened = &vport->opened;

	*opened_hint(d, change) = opened->dropped + (uint32_t)(opened->end - opened->begin);
	if (queue_changed(opened, &change->key, d->loop.now_ms) < 0)
		vport->scan_wanted = true;
}

/* Leaves out an answered query, or a connection that has closed within MIN_AGE_MS. */
static void note_closed(struct syncd *d, struct datapath_vport *vport,
			const struct dfw_change *change)
{
	struct key_queue *opened = &vport->opened;
	const uint32_t index = *opened_hint(d, change) - opened->dropped;
	struct queued_key *queued = opened_at(opened, index, &change->key);

	vport->omits = true;
	if (!queued)
		return;
	queued->closed = true;
	while (opened->end > opened->begin && opened->keys[opened->end - 1].closed)
		opened->end--;
}

/* Queues the connections for collection that have stayed open long enough. */
static void release_opened(struct datapath_vport *vport, int64_t now_ms)
{
	struct key_queue *opened = &vport->opened;
	size_t nr = 0;

	for (; opened->begin + nr < opened->end; nr++) {
		const struct queued_key *queued = &opened->keys[opened->begin + nr];

		if (queued->closed)
			continue;
		if (!vport->eager && now_ms < queued->at_ms + MIN_AGE_MS)
			break;
		if (queue_put(&vport->urgent, *queued) < 0)
			vport->scan_wanted = true;
	}
	if (nr)
		key_queue_drop(opened, nr);
}

/* ---- UDP traffic ----------------------------------------------------------------------------- */

static void plan_refresh(struct datapath *datapath, int64_t at_ms)
{
	if (!datapath->refresh_ms || at_ms < datapath->refresh_ms)
		datapath->refresh_ms = at_ms;
}

/* Leaves a UDP flow's traffic to the vport's next periodic scan, if it may wait. Until then the
 * flow keeps its dirty flag, so the kernel reports no further packets. */
static bool defer_traffic(struct syncd *d, struct datapath_vport *vport,
			  const struct dfw_flow_key *key)
{
	/* Steps of the golden ratio spread any number of vports evenly over the period. */
	const int64_t shift_ms = (int64_t)vport->slot * (REFRESH_MS * 618 / 1000);
	const int64_t now = d->loop.now_ms;

	if (key->protocol != IPPROTO_UDP || !d->cluster.sync ||
	    sync_flow_idle_ms(d->cluster.sync, vport->id, key) > REFRESH_MS)
		return false;
	vport->omits = true;
	if (!vport->refresh_ms)
		vport->refresh_ms = now + REFRESH_MS - (now + shift_ms) % REFRESH_MS;
	plan_refresh(&d->datapath, vport->refresh_ms);
	return true;
}

void collect_refresh(struct syncd *d)
{
	struct datapath *datapath = &d->datapath;

	if (datapath->refresh_ms && datapath->refresh_ms <= d->loop.now_ms) {
		datapath->refresh_ms = 0;
		for (size_t i = 0; i < datapath->nr_vports; i++) {
			struct datapath_vport *vport = datapath->vports[i];

			if (vport->refresh_ms > d->loop.now_ms) {
				plan_refresh(datapath, vport->refresh_ms);
			} else if (vport->refresh_ms) {
				vport->scan_wanted = true;
				datapath_wake(d, vport);
			}
		}
	}
	if (datapath->refresh_ms)
		loop_wake(&d->loop, datapath->refresh_ms);
}

/* ---- The ring -------------------------------------------------------------------------------- */

struct ring_reading {
	struct syncd *d;
	int wait_ms; /* until the next reading; 0: there was no record */
};

static void note_changed(struct syncd *d, struct datapath_vport *vport,
			 const struct dfw_change *change)
{
	struct key_queue *queue =
		change->kind == DFW_CHANGE_TOUCHED ? &vport->touched : &vport->urgent;
	const bool is_new = change->kind == DFW_CHANGE_OPENED || change->kind == DFW_CHANGE_CLOSED;

	if (queue_put(queue, (struct queued_key){.key = change->key,
						 .at_ms = d->loop.now_ms,
						 .incarnation = change->incarnation,
						 .killed = change->kind == DFW_CHANGE_KILLED,
						 .known_only = !is_new}) < 0)
		vport->scan_wanted = d->datapath.tombstones_wanted = true;
}

static void on_flow_change(void *data, const struct dfw_change *change)
{
	struct ring_reading *reading = data;
	struct syncd *d = reading->d;
	struct datapath_vport *vport =
		change->slot < DFW_MAX_VPORTS ? d->datapath.by_slot[change->slot] : NULL;

	if (!reading->wait_ms)
		reading->wait_ms = d->datapath.nr_eager ? RING_MS : RING_LAZY_MS;
	if (!vport || vport->watch == WATCH_OFF)
		return;
	if (!vport->eager && change->kind == DFW_CHANGE_CLOSED) {
		note_closed(d, vport, change);
		return;
	}
	if (!vport->eager && change->kind == DFW_CHANGE_TOUCHED &&
	    defer_traffic(d, vport, &change->key))
		return;
	datapath_wake(d, vport);
	if (change->kind == DFW_CHANGE_OPENED && change->key.protocol == IPPROTO_TCP) {
		note_opened(d, vport, change);
		return;
	}
	note_changed(d, vport, change);
	reading->wait_ms = RING_MS;
}

/* Whether the ring may have lost a change of the vport since the last call. */
static bool has_new_losses(struct datapath_vport *vport)
{
	const uint64_t known = vport->changes_lost;
	struct dfw_vport_state state;

	if (datapath_read_state(vport, &state) < 0)
		return true;
	vport->changes_lost = state.changes_lost;
	return state.changes_lost != known;
}

/* A change that the ring lost is still marked in its flow, so a scan finds it. Other vports are not
 * scanned, since a migration waits for the scan of its vport. */
static void check_losses(struct syncd *d)
{
	struct datapath *datapath = &d->datapath;
	uint64_t losses = change_ring_losses(&datapath->ring);

	if (losses == datapath->losses)
		return;
	log_notice("%llu changes of flows came faster than they were read: scanning their vports",
		   (unsigned long long)(losses - datapath->losses));
	datapath->losses = losses;
	datapath->tombstones_wanted = true;
	for (size_t i = 0; i < datapath->nr_vports; i++) {
		struct datapath_vport *vport = datapath->vports[i];

		if (vport->watch == WATCH_OFF || !has_new_losses(vport))
			continue;
		vport->scan_wanted = true;
		datapath_wake(d, vport);
	}
}

int collect_ring(struct syncd *d)
{
	struct ring_reading reading = {.d = d};

	if (!d->datapath.open)
		return 0;
	while (change_ring_read(&d->datapath.ring, RING_AT_ONCE, on_flow_change, &reading) ==
	       RING_AT_ONCE)
		;
	check_losses(d);
	return reading.wait_ms;
}

static void on_tombstone(void *data, const struct dfw_tombstone_key *key, uint32_t incarnation)
{
	struct syncd *d = data;
	struct uuid id;
	uint64_t epoch;

	memcpy(&id, key->vport, sizeof(id));
	sync_vport_role(d->cluster.sync, id, &epoch);
	if (epoch == key->epoch)
		sync_flow_tombstone(d->cluster.sync, id, &key->flow, incarnation);
}

void collect_tombstones(struct syncd *d)
{
	int r;

	if (!d->datapath.open || !d->datapath.tombstones_wanted)
		return;
	d->datapath.tombstones_wanted = false;
	sync_clock(d->cluster.sync, d->loop.now_ms);
	r = tombstones_read(d->datapath.tombstones, monotonic_ns(), on_tombstone, d);
	if (r < 0)
		log_errno(r, "cannot read which flows were killed");
}

/* ---- Collecting ------------------------------------------------------------------------------ */

static size_t collect_keys(struct syncd *d, struct datapath_vport *vport, struct key_queue *queue,
			   size_t max, int64_t before_ms)
{
	struct wanted_flow wanted[DFW_EXCHANGE_MAX];
	struct queued_key queued[DFW_EXCHANGE_MAX];
	struct report report;
	size_t done = 0;

	if (queue->begin == queue->end)
		return 0;
	report = report_begin(d, vport);
	/* Busy flows are queued again at the end. This round stops before them. */
	max = max < queue->end - queue->begin ? max : queue->end - queue->begin;
	while (done < max && queue->keys[queue->begin].at_ms <= before_ms) {
		size_t nr = 0;
		int r;

		datapath_flush(d);
		while (nr < DFW_EXCHANGE_MAX && done + nr < max &&
		       queue->keys[queue->begin + nr].at_ms <= before_ms) {
			queued[nr] = queue->keys[queue->begin + nr];
			wanted[nr].key = queued[nr].key;
			wanted[nr].known_only = queued[nr].known_only && !vport->eager;
			nr++;
		}
		key_queue_drop(queue, nr);
		r = flow_exchange_collect(&d->datapath.exchange, vport->slot, wanted, nr);
		if (r < 0) {
			log_errno(r, "cannot collect changed flows");
			vport->scan_wanted = d->datapath.tombstones_wanted = true;
			break;
		}
		report_indices(&report, queued, nr);
		done += nr;
		/* While a VM is paused, send the collected flows without waiting for the rest. */
		if (vport->pause != PAUSE_NONE)
			sync_tick(d->cluster.sync, d->loop.now_ms);
	}
	return done;
}

static bool is_ending(const struct datapath_vport *vport)
{
	return vport->unended.begin < vport->unended.end;
}

/* Whether to report changes without delay. A migration needs that, while a replica host needs
 * traffic updates only occasionally. */
static bool in_a_hurry(const struct syncd *d, const struct datapath_vport *vport)
{
	struct sync_move move;

	return vport->pause != PAUSE_NONE ||
	       (sync_move_status(d->cluster.sync, vport->id, &move) == 0 &&
		move.phase != PHASE_NONE);
}

static int64_t touched_ms(const struct syncd *d, const struct datapath_vport *vport)
{
	if (!sync_vport_share(d->cluster.sync, vport->id)[0])
		return TOUCHED_MS;
	return vport->touched.end - vport->touched.begin > SHARED_MANY ? SHARED_MANY_MS : SHARED_MS;
}

void collect_due(struct syncd *d, struct datapath_vport *vport, bool all)
{
	int64_t now = d->loop.now_ms;
	bool hurry = all || in_a_hurry(d, vport);

	set_eager(d, vport, hurry || sync_vport_share(d->cluster.sync, vport->id)[0]);
	if (vport->eager && vport->omits)
		vport->scan_wanted = true;
	release_opened(vport, now);
	datapath_flush(d);
	if (!d->datapath.open || vport->slot >= DFW_MAX_VPORTS || is_ending(vport))
		return;
	collect_keys(d, vport, &vport->urgent, all ? SIZE_MAX : COLLECT_AT_ONCE, INT64_MAX);
	if (hurry)
		collect_keys(d, vport, &vport->touched, all ? SIZE_MAX : COLLECT_AT_ONCE,
			     INT64_MAX);
	else
		collect_keys(d, vport, &vport->touched, TOUCHED_AT_ONCE,
			     now - touched_ms(d, vport));
}

static int64_t changes_due_ms(const struct syncd *d, const struct datapath_vport *vport)
{
	const struct key_queue *touched = &vport->touched;
	int64_t now = d->loop.now_ms, due;

	if (is_ending(vport))
		return now + RING_MS;
	if (vport->flows_map >= 0 && collect_scans(d, vport))
		return now;
	if (vport->urgent.begin < vport->urgent.end)
		return now;
	if (touched->begin == touched->end)
		return vport->scan_wanted && vport->flows_map >= 0 ? vport->scan_ms : INT64_MAX;
	if (in_a_hurry(d, vport))
		return now;
	due = touched->keys[touched->begin].at_ms + touched_ms(d, vport);
	return due > now + RING_MS ? due : now + RING_MS;
}

int64_t collect_next(const struct syncd *d, const struct datapath_vport *vport)
{
	const struct key_queue *opened = &vport->opened;
	int64_t opened_ms = INT64_MAX;

	if (opened->begin < opened->end)
		opened_ms = opened->keys[opened->begin].at_ms + MIN_AGE_MS;
	return MIN(opened_ms, changes_due_ms(d, vport));
}

/* ---- Scans ----------------------------------------------------------------------------------- */

/* Reports a flow found by a scan. If it is marked as changed, the ring may have lost its record;
 * collecting it clears the mark. */
static void report_walked(const struct report *report, const struct dfw_flow_entry *entry)
{
	if (!report->vport->eager && entry->flow.flags & DFW_FLOW_UNCOLLECTED &&
	    entry->flow.kind == DFW_KIND_ENDED) {
		report->vport->omits = true;
		return;
	}
	report_flow(report, &entry->key, &entry->flow, dfw_flow_is_half_open(&entry->flow));
	if (entry->flow.flags & DFW_FLOW_DIRTY && report->vport->watch != WATCH_OFF &&
	    queue_changed(&report->vport->urgent, &entry->key, report->d->loop.now_ms) < 0)
		report->vport->scan_wanted = true;
}

/* Reports the next part of a walk, without its half-open flows. Returns the result of
 * flow_walk_next. */
static int report_part(const struct report *report, struct flow_walk *walk)
{
	const struct dfw_flow_key *keys[SYNC_PREFETCH];
	int r = flow_walk_next(walk);

	for (uint32_t i = 0; r >= 0 && i < walk->nr; i++) {
		const struct dfw_flow_entry *entry = &walk->entries[i];

		if (i % SYNC_PREFETCH == 0) {
			size_t ahead = walk->nr - i < SYNC_PREFETCH ? walk->nr - i : SYNC_PREFETCH;

			for (size_t k = 0; k < ahead; k++)
				keys[k] = &walk->entries[i + k].key;
			sync_flow_prefetch(report->d->cluster.sync, report->vport->id, keys, ahead);
		}
		if (!dfw_flow_is_half_open(&entry->flow) || dfw_key_is_auxiliary(&entry->key))
			report_walked(report, entry);
	}
	return r;
}

/* Whether a scan of the vport's flow table is running or due. A requested scan normally waits until
 * `scan_ms`, but not during a move, which needs all flows. */
bool collect_scans(const struct syncd *d, const struct datapath_vport *vport)
{
	return !is_ending(vport) &&
	       (vport->scanning ||
		(vport->scan_wanted && (d->loop.now_ms >= vport->scan_ms || in_a_hurry(d, vport))));
}

/* Whether the map of the scan's walk has anything to report, by the vport's counts. The ring
 * reports whatever is added later. */
static bool is_worth_walking(const struct datapath_vport *vport)
{
	struct dfw_vport_state state;

	if (vport->walk.begun || datapath_read_state(vport, &state) < 0)
		return true;
	if (vport->walk.is_notes)
		return dfw_vport_count(&state, DFW_KIND_NAME, DFW_KINDS - 1);
	return confirmed_count(&state) || state.queues[DFW_KIND_EXPECTED].count;
}

/* The notes come first, since the verdicts of flows depend on them. Returns 1, or a negative
 * errno. */
static int scan_begin(struct syncd *d, struct datapath_vport *vport)
{
	int r = sync_scan_begin(d->cluster.sync, vport->id);

	if (r == 0)
		r = flow_walk_begin(&vport->walk, vport->notes_map);
	vport->scanning = r == 0;
	return r < 0 ? r : 1;
}

/* Reports the next part of a scan. Returns 1 if more follows, 0 at the end, or a negative errno. */
static int scan_part(const struct report *report, struct datapath_vport *vport)
{
	int r = 0;

	if (is_worth_walking(vport))
		r = report_part(report, &vport->walk);
	if (r != 0 || !vport->walk.is_notes)
		return r;
	flow_walk_end(&vport->walk);
	r = flow_walk_begin(&vport->walk, vport->flows_map);
	if (r < 0)
		return r;
	return 1;
}

void collect_scan(struct syncd *d, struct datapath_vport *vport)
{
	struct report report = report_begin(d, vport);
	int r = 1;

	datapath_flush(d);
	if (vport->flows_map < 0 || is_ending(vport))
		return;
	if (!vport->scanning) {
		vport->scan_wanted = vport->omits = false;
		vport->refresh_ms = 0;
		r = scan_begin(d, vport);
	}
	for (int i = 0; i < SCAN_AT_ONCE && r > 0; i++)
		r = scan_part(&report, vport);
	if (r > 0)
		return;
	vport->scanning = false;
	flow_walk_end(&vport->walk);
	if (r == 0)
		r = sync_scan_end(d->cluster.sync, vport->id, next_version(d, vport));
	if (r < 0 && r != -ENOENT) {
		log_errno(r, "cannot read all flows of a vport");
		vport->scan_wanted = true;
		vport->scan_ms = d->loop.now_ms + SCAN_RETRY_MS;
	}
}

static int report_each(const struct dfw_flow_entry *entry, void *report)
{
	report_walked(report, entry);
	return 0;
}

int collect_half_open(struct syncd *d, struct datapath_vport *vport)
{
	struct report report = report_begin(d, vport);
	struct dfw_vport_state state;
	int r = datapath_read_state(vport, &state);

	if (r < 0)
		return r;
	return flow_table_each_half_open(vport->flows_map, vport->queues_map, &state, report_each,
					 &report);
}
