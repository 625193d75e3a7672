// SPDX-License-Identifier: GPL-2.0
/* Keeps the list of vports whose flows dfwsyncd handles, and gets their maps from dfwd. */
#include "sync/daemon/flows/datapath_parts.h"

/* The first and the longest wait after dfwd has refused a request. */
#define RETRY_FIRST_MS 10
#define RETRY_MAX_MS   1000

const char *datapath_vport_name(const struct syncd *d, struct uuid id)
{
	const struct local_vport *vport = find_local_vport(d, id);

	return vport ? vport->name : "(arriving)";
}

/* ---- The list -------------------------------------------------------------------------------- */

static size_t lower(const struct datapath *datapath, const struct uuid *id)
{
	return LOWER_BOUND(i, 0, datapath->nr_vports,
			   memcmp(&datapath->vports[i]->id, id, sizeof(*id)) < 0);
}

struct datapath_vport *datapath_find(const struct syncd *d, struct uuid id)
{
	size_t at = lower(&d->datapath, &id);

	if (at < d->datapath.nr_vports && memcmp(&d->datapath.vports[at]->id, &id, sizeof(id)) == 0)
		return d->datapath.vports[at];
	return NULL;
}

void datapath_put_to_rest(struct datapath_vport *vport)
{
	if (vport->is_busy)
		LIST_REMOVE(vport, busy);
	vport->is_busy = false;
}

struct datapath_vport *datapath_find_awake(struct syncd *d, struct uuid id)
{
	struct datapath_vport *vport = datapath_find(d, id);

	if (vport)
		datapath_wake(d, vport);
	return vport;
}

void datapath_ticked(void *data, struct uuid id)
{
	datapath_find_awake(data, id);
}

struct datapath_vport *datapath_get(struct syncd *d, struct uuid id)
{
	struct datapath *datapath = &d->datapath;
	struct datapath_vport *vport = datapath_find_awake(d, id), **vports;
	size_t at = lower(datapath, &id);

	if (vport)
		return vport;
	vports = must_have(realloc(datapath->vports, (datapath->nr_vports + 1) * sizeof(*vports)));
	datapath->vports = vports;
	vport = must_have(calloc(1, sizeof(*vport)));
	vport->id = id;
	vport->slot = DFW_MAX_VPORTS;
	vport->result = -1;
	vport->flows_map = vport->notes_map = vport->queues_map = vport->state_map = -1;
	memmove(vports + at + 1, vports + at, (datapath->nr_vports - at) * sizeof(*vports));
	vports[at] = vport;
	datapath->nr_vports++;
	datapath_wake(d, vport);
	return vport;
}

void datapath_close_maps(struct datapath_vport *vport)
{
	cleanup_close(&vport->flows_map);
	cleanup_close(&vport->notes_map);
	cleanup_close(&vport->queues_map);
	cleanup_close(&vport->state_map);
}

static void leave_slot(struct syncd *d, struct datapath_vport *vport)
{
	if (vport->slot < DFW_MAX_VPORTS && d->datapath.by_slot[vport->slot] == vport)
		d->datapath.by_slot[vport->slot] = NULL;
	vport->slot = DFW_MAX_VPORTS;
}

void datapath_take_slot(struct syncd *d, struct datapath_vport *vport, json_int_t slot)
{
	if (slot < 0 || slot >= DFW_MAX_VPORTS || vport->slot == (uint32_t)slot)
		return;
	/* Drain the ring first. Its records identify vports by slot, and some may still belong to
	 * the vport that had this slot before. */
	collect_ring(d);
	leave_slot(d, vport);
	vport->slot = (uint32_t)slot;
	d->datapath.by_slot[slot] = vport;
}

void datapath_clear_failures(struct datapath_vport *vport)
{
	vport->full = vport->refused = vport->failed = 0;
	json_decref(TAKE_PTR(vport->first));
	free(TAKE_PTR(vport->refusal));
	free(TAKE_PTR(vport->foreign));
	vport->nr_foreign = vport->foreign_capacity = 0;
}

void datapath_forget_vport(struct syncd *d, struct datapath_vport *vport)
{
	struct datapath *datapath = &d->datapath;
	size_t at = lower(datapath, &vport->id);

	datapath_put_to_rest(vport);
	leave_slot(d, vport);
	collect_forget(d, vport);
	datapath_close_maps(vport);
	datapath_clear_failures(vport);
	json_decref(vport->final);
	free(vport);
	datapath->nr_vports--;
	memmove(datapath->vports + at, datapath->vports + at + 1,
		(datapath->nr_vports - at) * sizeof(*datapath->vports));
}

/* ---- Asking dfwd ----------------------------------------------------------------------------- */

/* The context of a pending request to dfwd. It has only the vport's id, since the vport or the core
 * may be gone when the reply comes. */
struct asked {
	struct syncd *d;
	struct uuid id;
};

int datapath_ask_row_about(struct syncd *d, const struct datapath_vport *vport,
			   const struct operation *operation, const void *arguments,
			   dfwd_answer *answer)
{
	struct asked *asked = must_have(malloc(sizeof(*asked)));
	int r;

	*asked = (struct asked){d, vport->id};
	r = dfwd_call_row(d, operation, arguments, answer, asked);
	if (r < 0)
		free(asked);
	return r;
}

struct datapath_vport *datapath_answered(void *data, struct syncd **d)
{
	struct asked asked = *(struct asked *)data;

	free(data);
	*d = asked.d;
	return datapath_find_awake(asked.d, asked.id);
}

void datapath_tell_failure(const struct syncd *d, const struct datapath_vport *vport,
			   const char *what, int status, const struct dfwd_reply *reply)
{
	const char *text = reply ? reply->envelope.error : NULL;

	log_error("vport %s: dfwd cannot %s: %s", datapath_vport_name(d, vport->id), what,
		  text ? text : strerror(-status));
}

void datapath_note_answer(const struct syncd *d, struct datapath_vport *vport,
			  enum retried_request request, int status, const struct dfwd_reply *reply)
{
	static const char *const texts[RETRIES] = {
		[RETRY_MAPS] = "hand over its maps",
		[RETRY_WATCH] = "watch it",
		[RETRY_HOLD] = "hold it",
		[RETRY_ACTIVATE] = "activate it",
	};
	struct retry *retry = &vport->retries[request];

	if (status == 0 || status == -ECONNRESET) {
		*retry = (struct retry){};
		return;
	}
	/* A vport may go with its device at any time. dfwd's notice of that is on its way. */
	if (status != retry->status && (status != -ENOENT || request == RETRY_ACTIVATE))
		datapath_tell_failure(d, vport, texts[request], status, reply);
	retry->status = status;
	retry->wait_ms = retry->wait_ms ? 2 * retry->wait_ms : RETRY_FIRST_MS;
	if (retry->wait_ms > RETRY_MAX_MS)
		retry->wait_ms = RETRY_MAX_MS;
	retry->due_ms = d->loop.now_ms + retry->wait_ms;
}

bool datapath_request_is_due(struct syncd *d, const struct datapath_vport *vport,
			     enum retried_request request)
{
	const int64_t due_ms = vport->retries[request].due_ms;

	if (d->loop.now_ms >= due_ms)
		return true;
	loop_wake(&d->loop, due_ms);
	return false;
}

/* ---- Watching -------------------------------------------------------------------------------- */

static void on_maps(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d;
	struct datapath_vport *vport = datapath_answered(data, &d);

	if (!vport)
		return;
	vport->maps_asked = false;
	if (status == 0 && reply->nr_fds < 4)
		status = -EBADMSG;
	datapath_note_answer(d, vport, RETRY_MAPS, status, reply);
	if (status < 0)
		return;
	datapath_close_maps(vport);
	datapath_take_slot(d, vport, dfwd_result(link_vport_maps, reply)->slot);
	vport->flows_map = dup(reply->fds[0]);
	vport->notes_map = dup(reply->fds[1]);
	vport->queues_map = dup(reply->fds[2]);
	vport->state_map = dup(reply->fds[3]);
	vport->changes_lost = 0;
	vport->scan_wanted = true;
}

void datapath_want_maps(struct syncd *d, struct datapath_vport *vport)
{
	if (vport->flows_map >= 0 || vport->maps_asked || !vport->here ||
	    !datapath_request_is_due(d, vport, RETRY_MAPS))
		return;
	vport->maps_asked =
		ask_about_vport(d, vport, link_vport_maps, on_maps, .layout = DFW_FLOWS_SINCE) == 0;
}

static void on_watched(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d;
	struct datapath_vport *vport = datapath_answered(data, &d);

	if (!vport || vport->watch != WATCH_ASKED)
		return;
	datapath_note_answer(d, vport, RETRY_WATCH, status, reply);
	vport->watch = status < 0 ? WATCH_OFF : WATCH_ON;
	vport->scan_wanted = status == 0;
	/* The other members of a share group must learn of flows that a command has ended here. The
	 * ring lacks those from before change reporting was switched on, so read them from the map
	 * `tombstones`, in which the kernel remembers such flows. */
	if (status == 0 && d->cluster.sync && sync_vport_share(d->cluster.sync, vport->id)[0])
		d->datapath.tombstones_wanted = true;
}

void datapath_ignore_answer(void *data, int status, const struct dfwd_reply *reply)
{
	(void)status;
	(void)reply;
	free(data);
}

bool datapath_needs_watch(const struct syncd *d, const struct datapath_vport *vport)
{
	return vport->here && (vport->held || sync_vport_followed(d->cluster.sync, vport->id));
}

void datapath_follow_watch(struct syncd *d, struct datapath_vport *vport)
{
	bool wanted = datapath_needs_watch(d, vport);
	struct sync_move move = {};

	if (!dfwd_connected(d))
		return;
	sync_move_status(d->cluster.sync, vport->id, &move);
	if (vport->here && vport->leaves != move.leaves)
		ask_about_vport(d, vport, link_vport_watch, datapath_ignore_answer,
				.on = vport->watch != WATCH_OFF, .leaves = move.leaves);
	vport->leaves = move.leaves;
	if (wanted)
		datapath_want_maps(d, vport);
	if (wanted && vport->watch == WATCH_OFF && datapath_request_is_due(d, vport, RETRY_WATCH) &&
	    ask_about_vport(d, vport, link_vport_watch, on_watched, .on = true,
			    .leaves = move.leaves) == 0)
		vport->watch = WATCH_ASKED;
	if (!wanted && vport->watch == WATCH_ON) {
		ask_about_vport(d, vport, link_vport_watch, datapath_ignore_answer, .on = false,
				.leaves = move.leaves);
		vport->watch = WATCH_OFF;
		collect_forget(d, vport);
	}
}
