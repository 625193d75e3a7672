// SPDX-License-Identifier: GPL-2.0
/* Has dfwd take the steps of a move: prepare, pause, activate and release a vport. */
#include "sync/daemon/flows/datapath_parts.h"

#define PREPARED_MS 10000 /* timeout for a prepared vport whose migration never began */
#define RECHECK_MS  1000  /* delay from activation to the scan that verifies the flows */
/* timeout for a prepared vport that is left over from before a restart */
#define LEFT_OVER_MS 120000

/* ---- Pausing --------------------------------------------------------------------------------- */

static void pause_fails(struct syncd *d, struct datapath_vport *vport, int status)
{
	/* If the vport was already offered to another host before this daemon restarted, it must
	 * not resume here. So retry the pause when dfwd is back, instead of reporting a failure. */
	bool again = sync_vport_role(d->cluster.sync, vport->id, NULL) == VPORT_HANDOVER;

	vport->pause = again ? PAUSE_WANTED : PAUSE_NONE;
	if (!again)
		sync_vport_paused(d->cluster.sync, d->loop.now_ms, vport->id, status);
}

static void on_held(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d;
	struct datapath_vport *vport = datapath_answered(data, &d);

	if (!vport || vport->pause != PAUSE_ASKED)
		return;
	if (status < 0) {
		datapath_note_answer(d, vport, RETRY_HOLD, status, reply);
		pause_fails(d, vport, status);
		return;
	}
	/* Send nearly all changes now, while the last packets drain. */
	vport->held = true;
	vport->pause = PAUSE_HELD;
	collect_ring(d);
	collect_due(d, vport, true);
}

static void on_quiet(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d;
	struct datapath_vport *vport = datapath_answered(data, &d);

	if (!vport || vport->pause != PAUSE_HELD)
		return;
	datapath_note_answer(d, vport, RETRY_HOLD, status, reply);
	if (status < 0)
		pause_fails(d, vport, status);
	else
		vport->pause = PAUSE_QUIET;
}

static void begin_pause(struct syncd *d, struct datapath_vport *vport)
{
	if (!dfwd_connected(d) || !vport->here)
		return;
	if (ask_about_vport(d, vport, link_vport_hold, on_held) < 0)
		return;
	vport->pause = PAUSE_ASKED;
	if (ask_about_vport(d, vport, link_vport_quiet, on_quiet) < 0)
		vport->pause = PAUSE_WANTED;
}

/* Before a handover, checks that the core has as many flows as the kernel. Returns false if a scan
 * must run first. */
static bool compare_with_kernel(struct syncd *d, struct datapath_vport *vport)
{
	uint64_t kernel = datapath_flows(d, vport->id);
	struct sync_flows known = {};

	sync_flows(d->cluster.sync, vport->id, &known);
	if (kernel == known.count - known.half_open)
		return true;
	if (!vport->compared) {
		vport->compared = vport->scan_wanted = true;
		return false;
	}
	log_warning("vport %s: the kernel counts %llu flows, but dfwsyncd has found %llu",
		    datapath_vport_name(d, vport->id), (unsigned long long)kernel,
		    (unsigned long long)(known.count - known.half_open));
	return true;
}

/* No packet is in flight any more. Finishes the scan, then collects the last changes and the
 * half-open flows. */
static void end_pause(struct syncd *d, struct datapath_vport *vport)
{
	int r;

	datapath_want_maps(d, vport);
	if (vport->flows_map < 0)
		return;
	collect_ring(d);
	if (vport->scan_wanted || vport->scanning)
		return;
	collect_due(d, vport, true);
	/* Some flows are still missing: try again in the next turn. */
	if (vport->scan_wanted || collect_queued(vport) || !compare_with_kernel(d, vport))
		return;
	r = collect_half_open(d, vport);
	if (r < 0) {
		log_errno(r, "vport %s: cannot read its half-open flows",
			  datapath_vport_name(d, vport->id));
		pause_fails(d, vport, r);
		return;
	}
	vport->pause = PAUSE_NONE;
	sync_vport_paused(d->cluster.sync, d->loop.now_ms, vport->id, 0);
}

void datapath_follow_pause(struct syncd *d, struct datapath_vport *vport)
{
	if (vport->pause == PAUSE_WANTED && datapath_request_is_due(d, vport, RETRY_HOLD))
		begin_pause(d, vport);
	if (vport->pause == PAUSE_QUIET)
		end_pause(d, vport);
}

int datapath_pause(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_vport *vport = datapath_get(d, id);

	if (sync_vport_role(d->cluster.sync, id, NULL) == VPORT_ACTIVE &&
	    (!dfwd_connected(d) || !vport->here))
		return -ENOTCONN;
	/* Scan all flows if their changes were not being reported, or if a handover resumes after a
	 * restart. */
	if (vport->watch != WATCH_ON || sync_vport_role(d->cluster.sync, id, NULL) != VPORT_ACTIVE)
		vport->scan_wanted = true;
	vport->pause = PAUSE_WANTED;
	vport->compared = false;
	begin_pause(d, vport);
	return -EINPROGRESS;
}

/* ---- Activating and releasing ---------------------------------------------------------------- */

static void on_activated(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d;
	struct datapath_vport *vport = datapath_answered(data, &d);

	if (!vport)
		return;
	vport->activate_asked = false;
	datapath_note_answer(d, vport, RETRY_ACTIVATE, status, reply);
	if (status < 0)
		return;
	vport->was_active = vport->epoch;
	vport->epoch = 0;
	vport->held = vport->arriving = false;
	datapath_clear_failures(vport);
	json_decref(TAKE_PTR(vport->final));
	if (d->cluster.sync)
		sync_vport_activated(d->cluster.sync, d->loop.now_ms, vport->id, vport->was_active);
}

void datapath_follow_activate(struct syncd *d, struct datapath_vport *vport)
{
	bool followed = sync_vport_followed(d->cluster.sync, vport->id);

	if (d->recovery.pending)
		return;
	if (!vport->epoch || vport->activate_asked || !dfwd_connected(d) || !vport->here ||
	    !datapath_request_is_due(d, vport, RETRY_ACTIVATE))
		return;
	/* If the vport's flows are replicated, switch on change reporting before the activation, so
	 * that no change is missed. For a held vport it is on already. */
	if (followed && vport->watch == WATCH_OFF)
		datapath_follow_watch(d, vport);
	vport->activate_asked =
		ask_about_vport(d, vport, link_vport_activate, on_activated, .epoch = vport->epoch,
				.vport = vport->final, .runs = vport->runs,
				.awaited = generations_awaited(d, vport->source),
				.lacks_flows = vport->lacks_flows, .resync = vport->resync) == 0;
}

void datapath_final(void *data, struct uuid id, struct slice description)
{
	struct datapath_vport *vport = datapath_get(data, id);

	json_decref(TAKE_PTR(vport->final));
	if (description.nr && vport_to_json(id, 1, description, &vport->final) < 0)
		log_error("vport %s: its owner's description cannot be read",
			  datapath_vport_name(data, id));
}

int datapath_activate(void *data, struct uuid id, uint64_t epoch, bool resync)
{
	struct syncd *d = data;
	struct datapath_vport *vport = datapath_get(d, id);
	struct sync_move move = {};

	sync_move_status(d->cluster.sync, id, &move);
	vport->resync = resync;
	vport->runs = move.insists;
	vport->lacks_flows = move.lacks_flows;
	vport->source = move.peer;
	vport->pause = PAUSE_NONE;
	vport->release_wanted = false;
	vport->prepare = PREPARE_NONE;
	vport->left_over_ms = 0;
	vport->epoch = epoch;
	datapath_flush(d);
	/* Compare the core's flows with the kernel's once, shortly after the migration. */
	vport->scan_wanted = true;
	vport->scan_ms = d->loop.now_ms + RECHECK_MS;
	datapath_follow_activate(d, vport);
	if (vport->held)
		log_notice("vport %s: active here, epoch %llu%s", datapath_vport_name(d, id),
			   (unsigned long long)epoch,
			   resync ? "; its flows may anchor their windows again" : "");
	else if (vport->was_active > 1 && vport->was_active != epoch)
		log_warning(
			"vport %s: another host had claimed it, but its VM runs here: this host "
			"keeps it, in epoch %llu",
			datapath_vport_name(d, id), (unsigned long long)epoch);
	return -EINPROGRESS;
}

static void on_released(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d;
	struct datapath_vport *vport = datapath_answered(data, &d);

	if (!vport)
		return;
	vport->release_asked = false;
	if (status == -ECONNRESET)
		return;
	vport->release_wanted = false;
	if (status < 0 && status != -ENOENT)
		datapath_tell_failure(d, vport, "release it", status, reply);
	else
		vport->here = false; /* dfwd will report the vport's state after this reply */
}

/* Returns the name of the other host that owns the vport now, or NULL. The request to release the
 * vport passes this name to dfwd, so that the vport stays in the policy's address groups while it
 * changes hosts. */
static const char *new_owner(const struct syncd *d, struct uuid id, char name[WIRE_TEXT_LEN])
{
	const struct sync *sync = d->cluster.sync;
	struct sync_vport vport;

	if (!sync || sync_vport_find(sync, id, &vport) < 0 || vport.host == d->cluster.host)
		return NULL;
	return cluster_host_name(d, vport.host, name);
}

void datapath_follow_release(struct syncd *d, struct datapath_vport *vport)
{
	char name[WIRE_TEXT_LEN];

	if (vport->release_wanted && !vport->release_asked && dfwd_connected(d))
		vport->release_asked = ask_about_vport(d, vport, link_vport_release, on_released,
						       .host = new_owner(d, vport->id, name)) == 0;
}

void datapath_release(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_vport *vport = datapath_get(d, id);

	/* dfwd works in order, so it finishes a pending prepare before it removes the vport. */
	vport->release_wanted = vport->here || vport->prepare != PREPARE_NONE;
	vport->pause = PAUSE_NONE;
	vport->epoch = 0;
	vport->prepare = PREPARE_NONE;
	vport->left_over_ms = 0;
	vport->copied = false;
	json_decref(TAKE_PTR(vport->final));
	collect_forget(d, vport);
	datapath_follow_release(d, vport);
}

/* ---- Preparing ------------------------------------------------------------------------------- */

static void note_prepared(struct syncd *d, struct uuid id, const struct prepared_vport *result)
{
	struct datapath_vport *vport = datapath_find_awake(d, id);

	if (!vport || vport->prepare != PREPARE_ASKED)
		return;
	vport->prepare = PREPARE_DONE;
	vport->prepared = -(int)result->error_number;
	vport->prepared_ms = d->loop.now_ms;
	if (vport->prepared == 0) {
		datapath_take_slot(d, vport, result->slot);
		return;
	}
	free(vport->refusal);
	vport->refusal = must_have(strdup(string_or(result->error, strerror(-vport->prepared))));
	log_error("vport %s: dfwd cannot prepare it: %s", datapath_vport_name(d, id),
		  vport->refusal);
}

static void on_prepared(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct datapath *datapath = &d->datapath;
	const struct prepared_vport_list *results =
		status == 0 ? dfwd_result(link_vports_prepare, reply) : NULL;

	for (size_t i = 0; i < datapath->nr_preparing; i++) {
		struct prepared_vport result = {.error_number = EBADMSG};

		if (status == -ENOTCONN || status == -ECONNRESET)
			result.error =
				"its dfwd does not run: start it with `systemctl start dfwd`";
		if (status < 0)
			result.error_number = (uint32_t)-status;
		else if (i < results->nr)
			result = results->items[i];
		note_prepared(d, datapath->preparing[i], &result);
	}
	datapath->nr_preparing = 0;
}

void datapath_ask_prepare(struct syncd *d)
{
	struct datapath *datapath = &d->datapath;
	_cleanup_arena_ struct arena arena = {};
	struct vport_arrivals request = {};
	struct datapath_vport *vport;
	int r;

	if (datapath->nr_preparing)
		return;
	LIST_FOREACH(vport, &datapath->busy, busy)
	{
		if (vport->prepare != PREPARE_WANTED || datapath->nr_preparing == PREPARE_AT_ONCE)
			continue;
		vport->prepare = PREPARE_ASKED;
		datapath->preparing[datapath->nr_preparing++] = vport->id;
		*list_push(&arena, &request.vports) =
			(struct vport_arrival){vport->first, vport->expected_flows};
	}
	if (!datapath->nr_preparing)
		return;
	r = dfwd_call(d, link_vports_prepare, &request, on_prepared, d);
	if (r < 0)
		on_prepared(d, r, NULL);
}

static int want_prepare(struct datapath_vport *vport, struct slice description, uint64_t flows)
{
	int r;

	datapath_clear_failures(vport);
	r = vport_to_json(vport->id, 1, description, &vport->first);
	if (r < 0)
		return fail_errno(r, "cannot ask dfwd to prepare a vport");
	vport->prepare = PREPARE_WANTED;
	vport->expected_flows = flows;
	return -EINPROGRESS;
}

int datapath_prepare(void *data, struct uuid id, struct slice description, uint64_t flows)
{
	struct syncd *d = data;
	struct datapath_vport *vport = datapath_get(d, id);

	/* The vport is new to the cluster, but dfwd already has it, and blocks its traffic if it
	 * was just added. */
	if (vport->here && !vport->release_wanted &&
	    (d->datapath.adding || (!vport->arriving && vport->prepare == PREPARE_NONE))) {
		datapath_clear_failures(vport);
		vport->prepare = PREPARE_NONE;
		vport->left_over_ms = 0;
		/* Block the vport's traffic until its owner is known. After a reboot it starts out
		 * active. */
		if (vport->asks || !vport->held)
			ask_about_vport(d, vport, link_vport_hold, datapath_ignore_answer,
					.pull = true);
		return 0;
	}
	if (d->recovery.pending)
		return -EINPROGRESS;
	switch (vport->prepare) {
	case PREPARE_NONE:
		return want_prepare(vport, description, flows);
	case PREPARE_WANTED:
	case PREPARE_ASKED:
		return -EINPROGRESS;
	}
	vport->prepare = PREPARE_NONE;
	vport->left_over_ms = 0;
	vport->here |= vport->prepared == 0;
	return vport->prepared;
}

/* Whether dfwd has made a vport for a migration, which the core takes only at the next PREPARE. */
static bool awaits_source(const struct syncd *d, const struct datapath_vport *vport)
{
	const enum vport_role role = sync_vport_role(d->cluster.sync, vport->id, NULL);

	return vport->prepare == PREPARE_DONE && vport->prepared == 0 &&
	       (role == VPORT_NONE || role == VPORT_RELEASED || role == VPORT_REPLICA);
}

void datapath_decline(struct syncd *d, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(d, id);

	if (vport && awaits_source(d, vport) && !vport->attached)
		datapath_release(d, id);
}

void datapath_follow_prepare(struct syncd *d, struct datapath_vport *vport)
{
	int64_t now = d->loop.now_ms;

	if (vport->prepare == PREPARE_DONE && now >= vport->prepared_ms + PREPARED_MS) {
		if (awaits_source(d, vport))
			vport->left_over_ms = now;
		vport->prepare = PREPARE_NONE;
	}
	/* Cancel the timeout once the vport no longer awaits a migration. An outdated report, which
	 * dfwd sent just before the activation, may have started the timer. */
	if (!vport->arriving)
		vport->left_over_ms = 0;
	if (vport->left_over_ms && (vport->attached || datapath_silent(d)))
		vport->left_over_ms = now + PREPARED_MS;
	if (vport->left_over_ms && now >= vport->left_over_ms) {
		log_notice("vport %s: released, since its VM has not come",
			   datapath_vport_name(d, vport->id));
		vport->left_over_ms = 0;
		vport->release_wanted = true;
	}
}

void datapath_follow_copy(struct syncd *d, struct datapath_vport *vport)
{
	struct sync_move move = {};

	if (!vport->held || !dfwd_connected(d) ||
	    sync_move_status(d->cluster.sync, vport->id, &move) < 0 || !move.copied)
		return;
	if (vport->copied && vport->runs == move.insists)
		return;
	datapath_flush(d);
	vport->runs = move.insists;
	vport->copied = ask_about_vport(d, vport, link_vport_copied, datapath_ignore_answer,
					.runs = vport->runs,
					.awaited = generations_awaited(d, move.peer)) == 0;
}

/* Whether to delay telling the core that the VM runs here. A vport that was created for an incoming
 * migration exists before its VM arrives, so only packets from the VM prove its presence. */
static bool keeps_off(struct syncd *d, struct datapath_vport *vport, enum vport_role role)
{
	if (!vport->held || vport->seen || vport->asks)
		return false;
	/* dfwd may have sent this report before it got the request to release the vport. */
	if (vport->released || vport->release_wanted)
		return true;
	if (!vport->arriving) {
		/* The vport was handed to another host while dfwd was down. */
		if (role == VPORT_RELEASED)
			datapath_release(d, vport->id);
		return role == VPORT_RELEASED;
	}
	/* A migration is being prepared, or was before the restart. Release the vport unless the
	 * source asks again in time. */
	if (vport->prepare == PREPARE_NONE && !vport->left_over_ms)
		vport->left_over_ms = d->loop.now_ms + LEFT_OVER_MS;
	return true;
}

int datapath_here(struct syncd *d, const struct local_vport *vport, bool strict)
{
	const struct slice description = {.bytes = vport->value, .nr = vport->nr};
	int r;

	if (recovery_withholds(&d->recovery))
		return -EAGAIN;
	d->datapath.adding = true;
	r = sync_vport_add(d->cluster.sync, vport->id, description, strict);
	d->datapath.adding = false;
	return r;
}

void datapath_add(struct syncd *d, const struct local_vport *local)
{
	enum vport_role role = sync_vport_role(d->cluster.sync, local->id, NULL);
	struct datapath_vport *vport = datapath_find_awake(d, local->id);
	int r;

	if (!vport || recovery_withholds(&d->recovery))
		return;
	if (role == VPORT_PREPARED || role == VPORT_COMPLETE) {
		if (vport->seen) {
			log_info("vport %s: its VM sends", local->name);
			sync_move_activate(d->cluster.sync, local->id);
		}
		return;
	}
	if (role != VPORT_PULLING && keeps_off(d, vport, role))
		return;
	r = datapath_here(d, local, false);
	if (r < 0)
		log_errno(r, "vport %s: cannot announce the vport to the cluster", local->name);
}
