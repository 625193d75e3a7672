// SPDX-License-Identifier: GPL-2.0
/* Connects replication and migration to the kernel's flow tables and to dfwd.
 *
 * A move migrates a vport: the source sends PREPARE, copies the flows, and then offers the vport to
 * the destination. The kernel reports flow changes through a ring buffer, and a scan reads a whole
 * flow table.
 *
 * A vport's slot is its index in the kernel's maps. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include <bpf/bpf.h>

#include "libdfw/model/vports/vport.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/sorted.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vports/vport_text.h"
#include "common/base/uuid.h"

#define PREPARED_MS 10000 /* timeout for a prepared vport whose migration never began */
#define RECHECK_MS  1000  /* delay from activation to the scan that verifies the flows */
/* timeout for a prepared vport that is left over from before a restart */
#define LEFT_OVER_MS 120000

/* The first and the longest wait after dfwd has refused a request. */
#define RETRY_FIRST_MS 10
#define RETRY_MAX_MS   1000

static const char *name_of_vport(const struct syncd *d, struct uuid id)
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

static void put_to_rest(struct datapath_vport *vport)
{
	if (vport->is_busy)
		LIST_REMOVE(vport, busy);
	vport->is_busy = false;
}

/* Finds a vport, and schedules it for processing by the event loop. */
static struct datapath_vport *find_awake(struct syncd *d, struct uuid id)
{
	struct datapath_vport *vport = datapath_find(d, id);

	if (vport)
		datapath_wake(d, vport);
	return vport;
}

void datapath_ticked(void *data, struct uuid id)
{
	find_awake(data, id);
}

static struct datapath_vport *get(struct syncd *d, struct uuid id)
{
	struct datapath *datapath = &d->datapath;
	struct datapath_vport *vport = find_awake(d, id), **vports;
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

static void close_maps(struct datapath_vport *vport)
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

static void take_slot(struct syncd *d, struct datapath_vport *vport, json_int_t slot)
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

static void clear_failures(struct datapath_vport *vport)
{
	vport->full = vport->refused = vport->failed = 0;
	json_decref(TAKE_PTR(vport->first));
	free(TAKE_PTR(vport->refusal));
	free(TAKE_PTR(vport->foreign));
	vport->nr_foreign = vport->foreign_capacity = 0;
}

static void forget_vport(struct syncd *d, struct datapath_vport *vport)
{
	struct datapath *datapath = &d->datapath;
	size_t at = lower(datapath, &vport->id);

	put_to_rest(vport);
	leave_slot(d, vport);
	collect_forget(d, vport);
	close_maps(vport);
	clear_failures(vport);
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

static int ask_row_about(struct syncd *d, const struct datapath_vport *vport,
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

/* Asks dfwd for the operation `name`, with the vport's uuid and any further arguments. */
#define ask_about_vport(d, subject, name, answer, ...)                                           \
	ask_row_about(d, subject, &operation_##name,                                             \
		      &(arguments_of_##name){                                                    \
			      .uuid = uuid_format((subject)->id.bytes, (char[UUID_TEXT_LEN]){}), \
			      __VA_ARGS__},                                                      \
		      answer)

/* Returns the vport that the answer is for, or NULL if it has gone. Frees `data`. */
static struct datapath_vport *answered(void *data, struct syncd **d)
{
	struct asked asked = *(struct asked *)data;

	free(data);
	*d = asked.d;
	return find_awake(asked.d, asked.id);
}

static void tell_failure(const struct syncd *d, const struct datapath_vport *vport,
			 const char *what, int status, const struct dfwd_reply *reply)
{
	const char *text = reply ? reply->envelope.error : NULL;

	log_error("vport %s: dfwd cannot %s: %s", name_of_vport(d, vport->id), what,
		  text ? text : strerror(-status));
}

/* Delays the next request after a refusal, and logs each new reason once. */
static void note_answer(const struct syncd *d, struct datapath_vport *vport,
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
		tell_failure(d, vport, texts[request], status, reply);
	retry->status = status;
	retry->wait_ms = retry->wait_ms ? 2 * retry->wait_ms : RETRY_FIRST_MS;
	if (retry->wait_ms > RETRY_MAX_MS)
		retry->wait_ms = RETRY_MAX_MS;
	retry->due_ms = d->loop.now_ms + retry->wait_ms;
}

/* May the request be sent now? If not, the loop wakes when it may. */
static bool request_is_due(struct syncd *d, const struct datapath_vport *vport,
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
	struct datapath_vport *vport = answered(data, &d);

	if (!vport)
		return;
	vport->maps_asked = false;
	if (status == 0 && reply->nr_fds < 4)
		status = -EBADMSG;
	note_answer(d, vport, RETRY_MAPS, status, reply);
	if (status < 0)
		return;
	close_maps(vport);
	take_slot(d, vport, dfwd_result(link_vport_maps, reply)->slot);
	vport->flows_map = dup(reply->fds[0]);
	vport->notes_map = dup(reply->fds[1]);
	vport->queues_map = dup(reply->fds[2]);
	vport->state_map = dup(reply->fds[3]);
	vport->changes_lost = 0;
	vport->scan_wanted = true;
}

static void want_maps(struct syncd *d, struct datapath_vport *vport)
{
	if (vport->flows_map >= 0 || vport->maps_asked || !vport->here ||
	    !request_is_due(d, vport, RETRY_MAPS))
		return;
	vport->maps_asked =
		ask_about_vport(d, vport, link_vport_maps, on_maps, .layout = DFW_FLOWS_SINCE) == 0;
}

static void on_watched(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d;
	struct datapath_vport *vport = answered(data, &d);

	if (!vport || vport->watch != WATCH_ASKED)
		return;
	note_answer(d, vport, RETRY_WATCH, status, reply);
	vport->watch = status < 0 ? WATCH_OFF : WATCH_ON;
	vport->scan_wanted = status == 0;
	/* The other members of a share group must learn of flows that a command has ended here. The
	 * ring lacks those from before change reporting was switched on, so read them from the map
	 * `tombstones`, in which the kernel remembers such flows. */
	if (status == 0 && d->cluster.sync && sync_vport_share(d->cluster.sync, vport->id)[0])
		d->datapath.tombstones_wanted = true;
}

static void ignore_answer(void *data, int status, const struct dfwd_reply *reply)
{
	(void)status;
	(void)reply;
	free(data);
}

static bool needs_watch(const struct syncd *d, const struct datapath_vport *vport)
{
	return vport->here && (vport->held || sync_vport_followed(d->cluster.sync, vport->id));
}

static void follow_watch(struct syncd *d, struct datapath_vport *vport)
{
	bool wanted = needs_watch(d, vport);
	struct sync_move move = {};

	if (!dfwd_connected(d))
		return;
	sync_move_status(d->cluster.sync, vport->id, &move);
	if (vport->here && vport->leaves != move.leaves)
		ask_about_vport(d, vport, link_vport_watch, ignore_answer,
				.on = vport->watch != WATCH_OFF, .leaves = move.leaves);
	vport->leaves = move.leaves;
	if (wanted)
		want_maps(d, vport);
	if (wanted && vport->watch == WATCH_OFF && request_is_due(d, vport, RETRY_WATCH) &&
	    ask_about_vport(d, vport, link_vport_watch, on_watched, .on = true,
			    .leaves = move.leaves) == 0)
		vport->watch = WATCH_ASKED;
	if (!wanted && vport->watch == WATCH_ON) {
		ask_about_vport(d, vport, link_vport_watch, ignore_answer, .on = false,
				.leaves = move.leaves);
		vport->watch = WATCH_OFF;
		collect_forget(d, vport);
	}
}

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
	struct datapath_vport *vport = answered(data, &d);

	if (!vport || vport->pause != PAUSE_ASKED)
		return;
	if (status < 0) {
		note_answer(d, vport, RETRY_HOLD, status, reply);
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
	struct datapath_vport *vport = answered(data, &d);

	if (!vport || vport->pause != PAUSE_HELD)
		return;
	note_answer(d, vport, RETRY_HOLD, status, reply);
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
		    name_of_vport(d, vport->id), (unsigned long long)kernel,
		    (unsigned long long)(known.count - known.half_open));
	return true;
}

/* No packet is in flight any more. Finishes the scan, then collects the last changes and the
 * half-open flows. */
static void end_pause(struct syncd *d, struct datapath_vport *vport)
{
	int r;

	want_maps(d, vport);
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
			  name_of_vport(d, vport->id));
		pause_fails(d, vport, r);
		return;
	}
	vport->pause = PAUSE_NONE;
	sync_vport_paused(d->cluster.sync, d->loop.now_ms, vport->id, 0);
}

static void follow_pause(struct syncd *d, struct datapath_vport *vport)
{
	if (vport->pause == PAUSE_WANTED && request_is_due(d, vport, RETRY_HOLD))
		begin_pause(d, vport);
	if (vport->pause == PAUSE_QUIET)
		end_pause(d, vport);
}

int datapath_pause(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_vport *vport = get(d, id);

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
	struct datapath_vport *vport = answered(data, &d);

	if (!vport)
		return;
	vport->activate_asked = false;
	note_answer(d, vport, RETRY_ACTIVATE, status, reply);
	if (status < 0)
		return;
	vport->was_active = vport->epoch;
	vport->epoch = 0;
	vport->held = vport->arriving = false;
	clear_failures(vport);
	json_decref(TAKE_PTR(vport->final));
	if (d->cluster.sync)
		sync_vport_activated(d->cluster.sync, d->loop.now_ms, vport->id, vport->was_active);
}

static void follow_activate(struct syncd *d, struct datapath_vport *vport)
{
	bool followed = sync_vport_followed(d->cluster.sync, vport->id);

	if (d->recovery.pending)
		return;
	if (!vport->epoch || vport->activate_asked || !dfwd_connected(d) || !vport->here ||
	    !request_is_due(d, vport, RETRY_ACTIVATE))
		return;
	/* If the vport's flows are replicated, switch on change reporting before the activation, so
	 * that no change is missed. For a held vport it is on already. */
	if (followed && vport->watch == WATCH_OFF)
		follow_watch(d, vport);
	vport->activate_asked =
		ask_about_vport(d, vport, link_vport_activate, on_activated, .epoch = vport->epoch,
				.vport = vport->final, .runs = vport->runs,
				.awaited = generations_awaited(d, vport->source),
				.lacks_flows = vport->lacks_flows, .resync = vport->resync) == 0;
}

void datapath_final(void *data, struct uuid id, struct slice description)
{
	struct datapath_vport *vport = get(data, id);

	json_decref(TAKE_PTR(vport->final));
	if (description.nr && vport_to_json(id, 1, description, &vport->final) < 0)
		log_error("vport %s: its owner's description cannot be read",
			  name_of_vport(data, id));
}

int datapath_activate(void *data, struct uuid id, uint64_t epoch, bool resync)
{
	struct syncd *d = data;
	struct datapath_vport *vport = get(d, id);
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
	follow_activate(d, vport);
	if (vport->held)
		log_notice("vport %s: active here, epoch %llu%s", name_of_vport(d, id),
			   (unsigned long long)epoch,
			   resync ? "; its flows may anchor their windows again" : "");
	else if (vport->was_active > 1 && vport->was_active != epoch)
		log_warning(
			"vport %s: another host had claimed it, but its VM runs here: this host "
			"keeps it, in epoch %llu",
			name_of_vport(d, id), (unsigned long long)epoch);
	return -EINPROGRESS;
}

static void on_released(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d;
	struct datapath_vport *vport = answered(data, &d);

	if (!vport)
		return;
	vport->release_asked = false;
	if (status == -ECONNRESET)
		return;
	vport->release_wanted = false;
	if (status < 0 && status != -ENOENT)
		tell_failure(d, vport, "release it", status, reply);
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

static void follow_release(struct syncd *d, struct datapath_vport *vport)
{
	char name[WIRE_TEXT_LEN];

	if (vport->release_wanted && !vport->release_asked && dfwd_connected(d))
		vport->release_asked = ask_about_vport(d, vport, link_vport_release, on_released,
						       .host = new_owner(d, vport->id, name)) == 0;
}

void datapath_release(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_vport *vport = get(d, id);

	/* dfwd works in order, so it finishes a pending prepare before it removes the vport. */
	vport->release_wanted = vport->here || vport->prepare != PREPARE_NONE;
	vport->pause = PAUSE_NONE;
	vport->epoch = 0;
	vport->prepare = PREPARE_NONE;
	vport->left_over_ms = 0;
	vport->copied = false;
	json_decref(TAKE_PTR(vport->final));
	collect_forget(d, vport);
	follow_release(d, vport);
}

/* ---- Preparing ------------------------------------------------------------------------------- */

static void note_prepared(struct syncd *d, struct uuid id, const struct prepared_vport *result)
{
	struct datapath_vport *vport = find_awake(d, id);

	if (!vport || vport->prepare != PREPARE_ASKED)
		return;
	vport->prepare = PREPARE_DONE;
	vport->prepared = -(int)result->error_number;
	vport->prepared_ms = d->loop.now_ms;
	if (vport->prepared == 0) {
		take_slot(d, vport, result->slot);
		return;
	}
	free(vport->refusal);
	vport->refusal = must_have(strdup(string_or(result->error, strerror(-vport->prepared))));
	log_error("vport %s: dfwd cannot prepare it: %s", name_of_vport(d, id), vport->refusal);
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

/* Asks dfwd for all vports that have been wanted since its last answer. It makes many vports in
 * about the time of one, since most of that goes into the compiler and RCU grace periods. */
static void ask_prepare(struct syncd *d)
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

	clear_failures(vport);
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
	struct datapath_vport *vport = get(d, id);

	/* The vport is new to the cluster, but dfwd already has it, and blocks its traffic if it
	 * was just added. */
	if (vport->here && !vport->release_wanted &&
	    (d->datapath.adding || (!vport->arriving && vport->prepare == PREPARE_NONE))) {
		clear_failures(vport);
		vport->prepare = PREPARE_NONE;
		vport->left_over_ms = 0;
		/* Block the vport's traffic until its owner is known. After a reboot it starts out
		 * active. */
		if (vport->asks || !vport->held)
			ask_about_vport(d, vport, link_vport_hold, ignore_answer, .pull = true);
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

/* Removes a prepared vport of which the source speaks no more, unless it has its VM's device. */
static void follow_prepare(struct syncd *d, struct datapath_vport *vport)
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
			   name_of_vport(d, vport->id));
		vport->left_over_ms = 0;
		vport->release_wanted = true;
	}
}

/* Destination: tells dfwd that the flows are copied, so that the VM's packets may pass before the
 * source has noticed the VM's departure. With libvirt that takes longer than the rest of the
 * move. */
static void follow_copy(struct syncd *d, struct datapath_vport *vport)
{
	struct sync_move move = {};

	if (!vport->held || !dfwd_connected(d) ||
	    sync_move_status(d->cluster.sync, vport->id, &move) < 0 || !move.copied)
		return;
	if (vport->copied && vport->runs == move.insists)
		return;
	datapath_flush(d);
	vport->runs = move.insists;
	vport->copied =
		ask_about_vport(d, vport, link_vport_copied, ignore_answer, .runs = vport->runs,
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
	struct datapath_vport *vport = find_awake(d, local->id);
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

/* ---- Flows ----------------------------------------------------------------------------------- */

/* Removes the flow from both tables, confirmed and half-open. */
static void end_flow(struct syncd *d, uint32_t slot, const struct dfw_flow_key *key,
		     uint32_t incarnation)
{
	struct flow_exchange *exchange = &d->datapath.exchange;
	struct flow_record end = {.key = *key, .incarnation = incarnation, .flags = FLOW_GONE};

	if (exchange->nr + 2 > DFW_EXCHANGE_MAX)
		datapath_flush(d);
	flow_exchange_put(exchange, slot, &end, 0);
	end.flags |= FLOW_HALF_OPEN;
	flow_exchange_put(exchange, slot, &end, 0);
}

/* Retries removing the flows that other CPUs had locked in the last iteration. */
static void end_unended(struct syncd *d, struct datapath_vport *vport)
{
	size_t nr = vport->unended.end - vport->unended.begin;

	if (nr == 0 || !d->datapath.open || vport->slot >= DFW_MAX_VPORTS)
		return;
	datapath_flush(d);
	for (size_t i = 0; i < nr; i++) {
		uint32_t incarnation;
		struct dfw_flow_key key = key_queue_first(&vport->unended, &incarnation);

		key_queue_drop(&vport->unended, 1);
		end_flow(d, vport->slot, &key, incarnation);
	}
	datapath_flush(d);
}

static void change_flow(struct syncd *d, struct uuid id, const struct flow_record *record,
			int (*put)(struct flow_exchange *exchange, uint32_t slot,
				   const struct flow_record *record, uint64_t now_ns))
{
	struct datapath_vport *vport = datapath_find(d, id);
	struct flow_exchange *exchange = &d->datapath.exchange;

	if (!vport)
		return;
	if (record->version > vport->version)
		vport->version = record->version;
	if (!d->datapath.open || vport->slot >= DFW_MAX_VPORTS) {
		vport->failed++;
		return;
	}
	if (exchange->nr == DFW_EXCHANGE_MAX || (exchange->nr && exchange->slot != vport->slot))
		datapath_flush(d);
	if (put(exchange, vport->slot, record, (uint64_t)d->loop.now_ms * 1000000) < 0)
		vport->refused++;
}

void datapath_flow_apply(void *data, struct uuid id, const struct flow_record *record)
{
	change_flow(data, id, record, flow_exchange_put);
}

void datapath_flow_share(void *data, struct uuid id, const struct flow_record *record,
			 enum share_how how)
{
	struct flow_record end = *record;
	bool gone = record->flags & FLOW_GONE;

	/* Remove the flow from both tables: it may be confirmed here and half-open at the sender. A
	 * new flow also removes any with a lower incarnation, even one that the core does not know
	 * yet. */
	if (gone || (how != SHARE_JOIN && record->incarnation)) {
		if (!gone)
			end.incarnation--;
		end.flags = FLOW_GONE | (record->flags & FLOW_KILLED);
		change_flow(data, id, &end, flow_exchange_put);
		end.flags |= FLOW_HALF_OPEN;
		change_flow(data, id, &end, flow_exchange_put);
	}
	if (!gone)
		change_flow(data, id, record,
			    how == SHARE_JOIN ? flow_exchange_join : flow_exchange_put);
}

/* Whether this exact address is configured on the vport. A prefix that merely contains it does not
 * count: several vports may have the same prefix, and an address in it belongs to whichever VM uses
 * it. */
static bool lists_address(const struct vport_spec *spec, const struct dfw_addr *address)
{
	return spec_has(spec, address) || prefixes_list(spec->prefixes, spec->nr_prefixes, address);
}

/*
 * The kernel refuses a flow whose address the vport does not own. The VM cannot send from such an
 * address, so the move goes on without the flow. But if the owner's final description lists the
 * address, a valid flow has arrived before its address did. Returns -EPERM then, unless this
 * host has removed the address itself, because the VM has another one here.
 */
static int check_foreign(const struct syncd *d, const struct datapath_vport *vport)
{
	_cleanup_spec_ struct vport_spec *final = NULL, *first = NULL, *own = NULL;
	const struct local_vport *local = find_local_vport(d, vport->id);
	int r;

	if (!vport->nr_foreign || !vport->final)
		return 0;
	r = spec_from_json(vport->final, &final);
	if (r == 0 && vport->first && local)
		r = spec_from_json(vport->first, &first);
	if (r == 0 && first)
		r = spec_from_json(local->json, &own);
	if (r < 0)
		return r;
	for (size_t i = 0; i < vport->nr_foreign; i++) {
		const struct dfw_addr *address = &vport->foreign[i];
		const bool is_removed =
			own && lists_address(first, address) && !lists_address(own, address);

		if (lists_address(final, address) && !is_removed)
			return fail(-EPERM,
				    "vport %s: flows arrived for an address that it lacked on this "
				    "host",
				    name_of_vport(d, vport->id));
	}
	return 0;
}

int datapath_flows_held(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_vport *vport = datapath_find(d, id);

	if (!vport)
		return -ENOENT;
	datapath_flush(d);
	if (vport->full || vport->refused || vport->failed)
		log_error("vport %s: %llu flows found no space, %llu were refused or "
			  "malformed, %llu could not be written",
			  name_of_vport(d, id), (unsigned long long)vport->full,
			  (unsigned long long)vport->refused, (unsigned long long)vport->failed);
	if (vport->full)
		return -ENOSPC;
	if (vport->refused)
		return -EPERM;
	if (vport->failed)
		return -EIO;
	return check_foreign(d, vport);
}

uint64_t datapath_flows(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);
	struct dfw_vport_state state;

	if (!vport || datapath_read_state(vport, &state) < 0)
		return 0;
	return confirmed_count(&state);
}

bool datapath_missed_packets(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return !vport || !vport->attached || vport->missed_packets;
}

bool datapath_stranded(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return vport && vport->held && vport->attached && vport->missed_packets;
}

uint64_t datapath_epoch(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return vport && vport->here ? vport->was_active : 0;
}

bool datapath_active(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return vport && vport->here && !vport->held;
}

bool datapath_gone(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_vport *vport = datapath_find(d, id);

	return !vport || !vport->here || !vport->attached;
}

bool datapath_silent(void *data)
{
	return !dfwd_connected(data) || dfwd_is_silent(data);
}

bool datapath_seen(void *data, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(data, id);
	struct dfw_vport_state state;

	if (datapath_gone(data, id))
		return false;
	/* If the vport has been active here, the kernel's mark may be from an earlier stay. */
	if (vport->seen || vport->was_active > 1)
		return vport->seen;
	return datapath_read_state(vport, &state) == 0 && state.seen_ns;
}

bool datapath_expected(void *data, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(data, id);

	return vport && vport->arriving && (!vport->released || vport->migrates_live);
}

bool datapath_unwatched(void *data, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(data, id);

	return !vport || vport->watch != WATCH_ON;
}

const char *datapath_refusal(void *data, struct uuid id)
{
	const struct datapath_vport *vport = datapath_find(data, id);

	return vport ? vport->refusal : NULL;
}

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

		close_maps(vport);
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
	close_maps(vport);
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
	struct datapath_vport *vport = get(d, local->id);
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
	take_slot(d, vport, json_number(local->json, "slot"));
}

void datapath_on_gone(struct syncd *d, struct uuid id)
{
	struct datapath_vport *vport = find_awake(d, id);

	if (!vport)
		return;
	vport->here = false;
	begin_anew(d, vport);
	/* The vport that dfwd had prepared is gone, so the next migration needs a new one. */
	if (vport->prepare == PREPARE_DONE && vport->prepared == 0)
		vport->prepare = PREPARE_NONE;
	if (vport->prepare == PREPARE_NONE && vport->pause == PAUSE_NONE)
		forget_vport(d, vport);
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
			   name_of_vport(d, vport->id));
}

/* Takes an offered vport back if its VM has been started here again. */
static void follow_return(struct syncd *d, struct datapath_vport *vport)
{
	bool offered = sync_vport_role(d->cluster.sync, vport->id, NULL) == VPORT_HANDOVER;

	if (offered && vport->went && vport->attached &&
	    sync_move_rollback(d->cluster.sync, vport->id) == 0)
		log_notice("vport %s: its VM was restarted on this host, so this host takes the "
			   "vport back",
			   name_of_vport(d, vport->id));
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
	follow_prepare(d, vport);
	follow_release(d, vport);
	follow_watch(d, vport);
	follow_copy(d, vport);
	follow_activate(d, vport);
	end_unended(d, vport);
	if (vport->flows_map >= 0 &&
	    ((vport->pause == PAUSE_QUIET && (vport->scan_wanted || vport->scanning)) ||
	     (vport->watch == WATCH_ON && collect_scans(d, vport))))
		collect_scan(d, vport);
	collect_due(d, vport, false);
	follow_pause(d, vport);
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
	if (!needs_watch(d, vport) || !dfwd_connected(d))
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
		put_to_rest(vport);
		if (!vport->here && !find_local_vport(d, vport->id))
			forget_vport(d, vport);
	}
	ask_prepare(d);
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
			forget_vport(d, d->datapath.vports[i - 1]);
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
		forget_vport(d, d->datapath.vports[0]);
	free(d->datapath.vports);
	close_kernel(d);
}
