// SPDX-License-Identifier: GPL-2.0
/* Connects replication and migration to the kernel's flow tables and to dfwd: takes dfwd's
 * notices, and lets each vport catch up with what the core wants. */
#include "sync/daemon/flows/datapath_parts.h"

/* ---- dfwd's notices -------------------------------------------------------------------------- */

static void on_ring(void *data, uint32_t events)
{
	struct syncd *d = data;

	(void)events;
	/* Stop polling the ring until it is found empty, or each change would wake us. */
	d->datapath.ring_ms = d->loop.now_ms + RING_MS;
	loop_change(&d->loop, d->datapath.ring.fd, 0);
}

static void close_kernel(struct syncd *d)
{
	struct datapath *datapath = &d->datapath;

	if (datapath->open)
		loop_remove(&d->loop, datapath->ring.fd);
	flow_exchange_close(&datapath->exchange);
	change_ring_close(&datapath->ring);
	cleanup_close(&datapath->tombstones);
	datapath->open = false;
}

static int open_kernel(struct syncd *d, const int *fds)
{
	struct datapath *datapath = &d->datapath;
	int ring = dup(fds[0]), program = dup(fds[2]), r;

	r = change_ring_open(&datapath->ring, ring, fds[1]);
	if (r == 0)
		r = flow_exchange_open(&datapath->exchange, program, fds[3]);
	else
		cleanup_close(&program);
	if (r == 0)
		r = loop_add(&d->loop, ring, EPOLLIN, on_ring, d);
	if (r < 0)
		return r;
	datapath->tombstones = dup(fds[4]);
	datapath->losses = change_ring_losses(&datapath->ring);
	datapath->open = true;
	return 0;
}

void datapath_on_hello(struct syncd *d, const struct link_packet *packet)
{
	int r = packet->nr_fds == 5 ? 0 : -EBADMSG;

	/* Write the flows that were received in this iteration to the kernel. */
	datapath_flush(d);
	close_kernel(d);
	if (r == 0)
		r = open_kernel(d, packet->fds);
	if (r < 0) {
		log_errno(r, "cannot use the maps that dfwd hands over for flows");
		close_kernel(d);
	}
	d->datapath.member_reported = false;
	for (size_t i = 0; i < d->datapath.nr_vports; i++) {
		struct datapath_vport *vport = d->datapath.vports[i];

		datapath_close_maps(vport);
		memset(vport->retries, 0, sizeof(vport->retries));
		datapath_wake(d, vport);
	}
}

void datapath_on_link_lost(struct syncd *d)
{
	for (size_t i = 0; i < d->datapath.nr_vports; i++) {
		d->datapath.vports[i]->watch = WATCH_OFF;
		d->datapath.vports[i]->copied = false;
	}
	d->datapath.member_reported = false;
}

/* Resets a vport whose maps were replaced, or that was created again with the same id. */
static void begin_anew(struct syncd *d, struct datapath_vport *vport)
{
	collect_forget(d, vport);
	datapath_close_maps(vport);
	vport->watch = WATCH_OFF;
	vport->copied = false;
}

static bool is_followed(const struct local_vport *local)
{
	_cleanup_spec_ struct vport_spec *spec = NULL;

	return spec_from_json(local->json, &spec) == 0 && spec_follower(spec);
}

void datapath_on_vport(struct syncd *d, const struct local_vport *local)
{
	struct datapath_vport *vport = datapath_get(d, local->id);
	uint32_t maps = (uint32_t)json_number(local->json, "maps");

	vport->here = true;
	vport->attached = json_is_true(json_object_get(local->json, "attached"));
	vport->held = json_is_true(json_object_get(local->json, "held"));
	vport->seen = local->seen;
	vport->missed_packets = json_is_true(json_object_get(local->json, "late"));
	vport->asks = json_is_true(json_object_get(local->json, "asks"));
	vport->arriving = json_is_true(json_object_get(local->json, "arriving"));
	vport->released = json_is_true(json_object_get(local->json, "released"));
	vport->returned = json_is_true(json_object_get(local->json, "returned"));
	if (!vport->returned || !vport->held)
		vport->migrates_live = false;
	else if (d->cluster.sync && remote_has_vm(d, local->name))
		vport->migrates_live = is_followed(local);
	vport->leaves = json_is_true(json_object_get(local->json, "leaving"));
	vport->was_active = (uint64_t)json_number(local->json, "epoch");
	if (vport->maps != maps)
		begin_anew(d, vport);
	vport->maps = maps;
	datapath_take_slot(d, vport, json_number(local->json, "slot"));
}

void datapath_on_gone(struct syncd *d, struct uuid id)
{
	struct datapath_vport *vport = datapath_find_awake(d, id);

	if (!vport)
		return;
	vport->here = false;
	begin_anew(d, vport);
	/* The vport that dfwd had prepared is gone, so the next migration needs a new one. */
	if (vport->prepare == PREPARE_DONE && vport->prepared == 0)
		vport->prepare = PREPARE_NONE;
	if (vport->prepare == PREPARE_NONE && vport->pause == PAUSE_NONE)
		datapath_forget_vport(d, vport);
}

/* ---- Turns ----------------------------------------------------------------------------------- */

#define ENDPOINTS_MS 250 /* batches changes of the membership */

struct member_addresses {
	const struct syncd *d;
	struct arena *arena;
	struct string_map *by_name;
};

static void add_member_address(void *data, const struct member_record *member)
{
	const struct member_addresses *all = data;
	struct string_entry *entry;
	char name[WIRE_TEXT_LEN];

	if (member->state == MEMBER_LEFT || cluster_bans(all->d, member->host))
		return;
	entry = list_push(all->arena, all->by_name);
	entry->key = arena_strdup(all->arena, cluster_host_name(all->d, member->host, name));
	entry->value = arena_strdup(all->arena, member->address);
}

/* Tells dfwd where the members and etcd listen, so that it can detect a policy that would cut this
 * host off from them. */
static void tell_endpoints(struct syncd *d)
{
	const struct cluster_config *config = &d->cluster.config;
	_cleanup_arena_ struct arena arena = {};
	struct peer_addresses report = {};

	if (!dfwd_connected(d) || !d->datapath.endpoints_changed)
		return;
	if (d->loop.now_ms < d->datapath.endpoints_ms) {
		loop_wake(&d->loop, d->datapath.endpoints_ms);
		return;
	}
	d->datapath.endpoints_ms = d->loop.now_ms + ENDPOINTS_MS;
	if (d->cluster.sync) {
		*list_push(&arena, &report.members) =
			(struct string_entry){config->name, config->address};
		sync_each_member(d->cluster.sync, add_member_address,
				 &(struct member_addresses){d, &arena, &report.members});
		report.etcd = config->etcd;
	}
	if (dfwd_call(d, link_endpoints, &report, NULL, NULL) == 0)
		d->datapath.endpoints_changed = false;
}

static void tell_membership(struct syncd *d)
{
	const bool member = d->cluster.sync != NULL;
	int r;

	if (!dfwd_connected(d) || d->datapath.member_reported == member)
		return;
	r = dfwd_call(d, link_member, &(struct host_membership){member}, NULL, NULL);
	if (r < 0)
		return;
	d->datapath.member_reported = member;
	d->datapath.endpoints_changed = true;
}

static void read_ring(struct syncd *d)
{
	struct datapath *datapath = &d->datapath;

	if (!datapath->open || !datapath->ring_ms)
		return;
	if (d->loop.now_ms >= datapath->ring_ms) {
		const int wait_ms = collect_ring(d);

		datapath->ring_ms = wait_ms ? d->loop.now_ms + wait_ms : 0;
	}
	if (datapath->ring_ms)
		loop_wake(&d->loop, datapath->ring_ms);
	else
		loop_change(&d->loop, datapath->ring.fd, EPOLLIN);
}

/* After a restart during a handover: takes the vport back if its VM runs here and the offer may
 * never have been sent. */
static void recover_uncertain_offer(struct syncd *d, const struct datapath_vport *vport)
{
	struct sync_move move;

	if (vport->held && vport->seen &&
	    sync_move_status(d->cluster.sync, vport->id, &move) == 0 && move.offer_uncertain &&
	    sync_move_rollback(d->cluster.sync, vport->id) == 0)
		log_notice("vport %s: its VM is sending on this host, so this host takes the vport "
			   "back",
			   datapath_vport_name(d, vport->id));
}

/* Takes an offered vport back if its VM has been started here again. */
static void follow_return(struct syncd *d, struct datapath_vport *vport)
{
	bool offered = sync_vport_role(d->cluster.sync, vport->id, NULL) == VPORT_HANDOVER;

	if (offered && vport->went && vport->attached &&
	    sync_move_rollback(d->cluster.sync, vport->id) == 0)
		log_notice("vport %s: its VM was restarted on this host, so this host takes the "
			   "vport back",
			   datapath_vport_name(d, vport->id));
	vport->went = offered && !vport->attached;
}

/* A VM that is back on this host takes its vport even if the owner refuses to return it. So no
 * member can keep a VM blocked (invariant O6 in docs/dev/sync-design.md). */
static void follow_refusal(struct syncd *d, const struct datapath_vport *vport)
{
	if (vport->returned && vport->seen && vport->attached &&
	    sync_vport_role(d->cluster.sync, vport->id, NULL) == VPORT_PULLING)
		sync_move_insist(d->cluster.sync, vport->id);
}

static void vport_turn(struct syncd *d, struct datapath_vport *vport)
{
	follow_refusal(d, vport);
	follow_return(d, vport);
	recover_uncertain_offer(d, vport);
	datapath_follow_prepare(d, vport);
	datapath_follow_release(d, vport);
	datapath_follow_watch(d, vport);
	datapath_follow_copy(d, vport);
	datapath_follow_activate(d, vport);
	datapath_end_unended(d, vport);
	if (vport->flows_map >= 0 &&
	    ((vport->pause == PAUSE_QUIET && (vport->scan_wanted || vport->scanning)) ||
	     (vport->watch == WATCH_ON && collect_scans(d, vport))))
		collect_scan(d, vport);
	collect_due(d, vport, false);
	datapath_follow_pause(d, vport);
	if (vport->watch == WATCH_ON || vport->pause == PAUSE_QUIET)
		loop_wake(&d->loop, collect_next(d, vport));
}

/* Whether the vport has no work until the kernel, dfwd or the core reports a change. */
static bool has_no_work(const struct syncd *d, const struct datapath_vport *vport)
{
	if ((vport->here && vport->held) || vport->epoch || vport->release_wanted || vport->went ||
	    vport->left_over_ms || vport->prepare != PREPARE_NONE || vport->pause != PAUSE_NONE ||
	    collect_queued(vport) || vport->opened.begin < vport->opened.end ||
	    sync_vport_role(d->cluster.sync, vport->id, NULL) == VPORT_HANDOVER)
		return false;
	if (!datapath_needs_watch(d, vport) || !dfwd_connected(d))
		return vport->watch == WATCH_OFF;
	return vport->watch == WATCH_ON && vport->flows_map >= 0 && !vport->scan_wanted &&
	       !vport->scanning;
}

void datapath_turn(struct syncd *d)
{
	struct datapath_vport *vport, *next;

	tell_membership(d);
	tell_endpoints(d);
	if (!d->cluster.sync)
		return;
	read_ring(d);
	collect_tombstones(d);
	collect_refresh(d);
	for (vport = LIST_FIRST(&d->datapath.busy); vport; vport = next) {
		d->datapath.turns++;
		vport_turn(d, vport);
		next = LIST_NEXT(vport, busy);
		if (!has_no_work(d, vport))
			continue;
		datapath_put_to_rest(vport);
		if (!vport->here && !find_local_vport(d, vport->id))
			datapath_forget_vport(d, vport);
	}
	datapath_ask_prepare(d);
	datapath_flush(d);
}

/* ---- Setup and teardown ---------------------------------------------------------------------- */

void datapath_init(struct syncd *d)
{
	d->datapath.exchange.program = d->datapath.ring.fd = d->datapath.tombstones = -1;
}

void datapath_start(struct syncd *d)
{
	for (size_t i = d->datapath.nr_vports; i > 0; i--)
		if (!find_local_vport(d, d->datapath.vports[i - 1]->id))
			datapath_forget_vport(d, d->datapath.vports[i - 1]);
	for (size_t i = 0; i < d->vports.nr; i++)
		datapath_on_vport(d, d->vports.list[i]);
}

void datapath_stop(struct syncd *d)
{
	for (size_t i = 0; i < d->datapath.nr_vports; i++) {
		struct datapath_vport *vport = d->datapath.vports[i];

		collect_forget(d, vport);
		vport->pause = PAUSE_NONE;
		vport->prepare = PREPARE_NONE;
		vport->epoch = 0;
		vport->release_wanted = false;
		vport->left_over_ms = 0;
	}
}

void datapath_close(struct syncd *d)
{
	while (d->datapath.nr_vports)
		datapath_forget_vport(d, d->datapath.vports[0]);
	free(d->datapath.vports);
	close_kernel(d);
}
