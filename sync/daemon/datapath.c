// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include <bpf/bpf.h>

#include "json.h"
#include "log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/vport_text.h"
#include "view_pins.h"
#include "uuid.h"

#define RING_MS	     10	    /* changes wait this long to be batched */
#define PREPARED_MS  10000  /* until a prepared vport that the core has not taken is removed */
#define SETTLE_MS    1000   /* between activating and comparing */
#define LEFT_OVER_MS 120000 /* until an unwanted prepared vport of an earlier start is removed */

/* The first and the longest wait after dfwd has refused a request. */
#define RETRY_FIRST_MS 10
#define RETRY_MOST_MS  1000

static const char *name_of_port(const struct syncd *d, struct uuid id)
{
	const struct local_vport *vport = vports_find(d, id);

	return vport ? vport->name : "(arriving)";
}

/* ---- The list -------------------------------------------------------------------------------- */

static size_t lower(const struct datapath *datapath, const struct uuid *id)
{
	size_t low = 0, high = datapath->nr_ports;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (memcmp(&datapath->ports[middle]->id, id, sizeof(*id)) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct datapath_port *datapath_find(const struct syncd *d, struct uuid id)
{
	size_t at = lower(&d->datapath, &id);

	if (at < d->datapath.nr_ports && memcmp(&d->datapath.ports[at]->id, &id, sizeof(id)) == 0)
		return d->datapath.ports[at];
	return NULL;
}

static struct datapath_port *get(struct syncd *d, struct uuid id)
{
	struct datapath *datapath = &d->datapath;
	struct datapath_port *port = datapath_find(d, id), **ports;
	size_t at = lower(datapath, &id);

	if (port)
		return port;
	ports = realloc(datapath->ports, (datapath->nr_ports + 1) * sizeof(*ports));
	if (!ports)
		return NULL;
	datapath->ports = ports;
	port = calloc(1, sizeof(*port));
	if (!port)
		return NULL;
	port->id = id;
	port->slot = DFW_MAX_PORTS;
	port->result = -1;
	port->flows_map = port->more_flows_map = port->half_open_map = port->state_map = -1;
	memmove(ports + at + 1, ports + at, (datapath->nr_ports - at) * sizeof(*ports));
	ports[at] = port;
	datapath->nr_ports++;
	return port;
}

static void close_maps(struct datapath_port *port)
{
	cleanup_close(&port->flows_map);
	cleanup_close(&port->more_flows_map);
	cleanup_close(&port->half_open_map);
	cleanup_close(&port->state_map);
	port->flows_map = port->more_flows_map = port->half_open_map = port->state_map = -1;
}

static void leave_slot(struct syncd *d, struct datapath_port *port)
{
	if (port->slot < DFW_MAX_PORTS && d->datapath.by_slot[port->slot] == port)
		d->datapath.by_slot[port->slot] = NULL;
	port->slot = DFW_MAX_PORTS;
}

static void take_slot(struct syncd *d, struct datapath_port *port, json_int_t slot)
{
	if (slot < 0 || slot >= DFW_MAX_PORTS || port->slot == (uint32_t)slot)
		return;
	leave_slot(d, port);
	port->slot = (uint32_t)slot;
	d->datapath.by_slot[slot] = port;
}

static void forget_port(struct syncd *d, struct datapath_port *port)
{
	struct datapath *datapath = &d->datapath;
	size_t at = lower(datapath, &port->id);

	leave_slot(d, port);
	collect_forget(port);
	close_maps(port);
	free(port);
	datapath->nr_ports--;
	memmove(datapath->ports + at, datapath->ports + at + 1,
		(datapath->nr_ports - at) * sizeof(*datapath->ports));
}

/* ---- Asking dfwd ----------------------------------------------------------------------------- */

/* Names the vport by id, since it may be gone when dfwd answers. The core may be gone, too. */
struct asked {
	struct syncd *d;
	struct uuid id;
};

static int ask_about_port(struct syncd *d, const struct datapath_port *port, json_t *request,
			  dfwd_answer *answer)
{
	struct asked *asked = malloc(sizeof(*asked));
	char uuid[UUID_TEXT_LEN];
	int r;

	if (!asked || !request) {
		free(asked);
		json_decref(request);
		return -ENOMEM;
	}
	*asked = (struct asked){d, port->id};
	json_object_set_new(request, "uuid", json_string(uuid_format(port->id.bytes, uuid)));
	r = dfwd_request(d, request, NULL, 0, answer, asked);
	if (r < 0)
		free(asked);
	return r;
}

/* Returns the vport that the answer is for, or NULL if it has gone. Frees `data`. */
static struct datapath_port *answered(void *data, struct syncd **d)
{
	struct asked asked = *(struct asked *)data;

	free(data);
	*d = asked.d;
	return datapath_find(asked.d, asked.id);
}

static void tell_failure(const struct syncd *d, const struct datapath_port *port, const char *what,
			 int status, const struct link_packet *packet)
{
	const char *text = packet ? json_text(packet->json, "error") : NULL;

	log_error("vport %s: dfwd cannot %s: %s", name_of_port(d, port->id), what,
		  text ? text : strerror(-status));
}

/* Delays the next request after a refusal, and logs each new reason once. */
static void note_answer(const struct syncd *d, struct datapath_port *port,
			enum retried_request request, int status, const struct link_packet *packet)
{
	static const char *const texts[RETRIES] = {
		[RETRY_MAPS] = "hand over its maps",
		[RETRY_WATCH] = "watch it",
		[RETRY_HOLD] = "hold it",
		[RETRY_ACTIVATE] = "bring it into force",
	};
	struct retry *retry = &port->retries[request];

	if (status == 0 || status == -ECONNRESET) {
		*retry = (struct retry){};
		return;
	}
	if (status != retry->status)
		tell_failure(d, port, texts[request], status, packet);
	retry->status = status;
	retry->wait_ms = retry->wait_ms ? 2 * retry->wait_ms : RETRY_FIRST_MS;
	if (retry->wait_ms > RETRY_MOST_MS)
		retry->wait_ms = RETRY_MOST_MS;
	retry->due_ms = d->loop.now_ms + retry->wait_ms;
}

/* May the request be sent now? If not, the loop wakes when it may. */
static bool request_is_due(struct syncd *d, const struct datapath_port *port,
			   enum retried_request request)
{
	const int64_t due_ms = port->retries[request].due_ms;

	if (d->loop.now_ms >= due_ms)
		return true;
	loop_wake(&d->loop, due_ms);
	return false;
}

/* ---- Watching -------------------------------------------------------------------------------- */

static void on_maps(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d;
	struct datapath_port *port = answered(data, &d);

	if (!port)
		return;
	port->maps_asked = false;
	if (status == 0 && packet->nr_fds < 4)
		status = -EBADMSG;
	note_answer(d, port, RETRY_MAPS, status, packet);
	if (status < 0)
		return;
	close_maps(port);
	take_slot(d, port, json_number(packet->json, "slot"));
	port->flows_map = dup(packet->fds[0]);
	port->more_flows_map = dup(packet->fds[1]);
	port->half_open_map = dup(packet->fds[2]);
	port->state_map = dup(packet->fds[3]);
	port->scan_wanted = true;
}

static void want_maps(struct syncd *d, struct datapath_port *port)
{
	if (port->flows_map >= 0 || port->maps_asked || !port->here ||
	    !request_is_due(d, port, RETRY_MAPS))
		return;
	port->maps_asked = ask_about_port(d, port,
					  json_pack("{s:s, s:i}", "request", "port-maps", "layout",
						    DFW_FLOWS_SINCE),
					  on_maps) == 0;
}

static void on_watched(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d;
	struct datapath_port *port = answered(data, &d);

	if (!port || port->watch != WATCH_ASKED)
		return;
	note_answer(d, port, RETRY_WATCH, status, packet);
	port->watch = status < 0 ? WATCH_OFF : WATCH_ON;
	port->scan_wanted = status == 0;
	/* Kills from before the watch are not in the ring. */
	if (status == 0 && d->cluster.sync && sync_port_share(d->cluster.sync, port->id)[0])
		d->datapath.graves_wanted = true;
}

static void ignore_answer(void *data, int status, const struct link_packet *packet)
{
	(void)status;
	(void)packet;
	free(data);
}

static void follow_watch(struct syncd *d, struct datapath_port *port)
{
	bool wanted = port->here && (port->held || sync_port_followed(d->cluster.sync, port->id));

	if (!dfwd_connected(d))
		return;
	if (wanted)
		want_maps(d, port);
	if (wanted && port->watch == WATCH_OFF && request_is_due(d, port, RETRY_WATCH) &&
	    ask_about_port(d, port, json_pack("{s:s, s:b}", "request", "port-watch", "on", 1),
			   on_watched) == 0)
		port->watch = WATCH_ASKED;
	if (!wanted && port->watch == WATCH_ON) {
		ask_about_port(d, port, json_pack("{s:s, s:b}", "request", "port-watch", "on", 0),
			       ignore_answer);
		port->watch = WATCH_OFF;
		collect_forget(port);
	}
}

/* ---- Pausing --------------------------------------------------------------------------------- */

static void pause_fails(struct syncd *d, struct datapath_port *port, int status)
{
	/* A vport that was offered before this start stays passive. Retry when dfwd is back. */
	bool again = sync_port_role(d->cluster.sync, port->id, NULL) == PORT_HANDOVER;

	port->pause = again ? PAUSE_WANTED : PAUSE_NONE;
	if (!again)
		sync_port_paused(d->cluster.sync, d->loop.now_ms, port->id, status);
}

static void on_held(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d;
	struct datapath_port *port = answered(data, &d);

	if (!port || port->pause != PAUSE_ASKED)
		return;
	if (status < 0) {
		note_answer(d, port, RETRY_HOLD, status, packet);
		pause_fails(d, port, status);
		return;
	}
	/* Send nearly all changes now, while the last packets drain. */
	port->held = true;
	port->pause = PAUSE_HELD;
	collect_ring(d);
	collect_due(d, port, true);
}

static void on_quiet(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d;
	struct datapath_port *port = answered(data, &d);

	if (!port || port->pause != PAUSE_HELD)
		return;
	note_answer(d, port, RETRY_HOLD, status, packet);
	if (status < 0)
		pause_fails(d, port, status);
	else
		port->pause = PAUSE_QUIET;
}

static void begin_pause(struct syncd *d, struct datapath_port *port)
{
	if (!dfwd_connected(d) || !port->here)
		return;
	if (ask_about_port(d, port, json_pack("{s:s}", "request", "port-hold"), on_held) < 0)
		return;
	port->pause = PAUSE_ASKED;
	if (ask_about_port(d, port, json_pack("{s:s}", "request", "port-quiet"), on_quiet) < 0)
		port->pause = PAUSE_WANTED;
}

/* FINAL describes the core's flows, so their number must match the kernel's. Returns false if a
 * scan must run first. */
static bool compare_with_kernel(struct syncd *d, struct datapath_port *port)
{
	uint64_t kernel = datapath_flows(d, port->id);
	struct sync_flows known = {};

	sync_flows(d->cluster.sync, port->id, &known);
	if (kernel == known.count - known.half_open)
		return true;
	if (!port->compared) {
		port->compared = port->scan_wanted = true;
		return false;
	}
	log_warning("vport %s: the kernel counts %llu flows, but dfwsyncd has found %llu",
		    name_of_port(d, port->id), (unsigned long long)kernel,
		    (unsigned long long)(known.count - known.half_open));
	return true;
}

/* The vport is quiet. Finishes the scan, then collects the last changes and the half-open flows. */
static void end_pause(struct syncd *d, struct datapath_port *port)
{
	int r;

	want_maps(d, port);
	if (port->flows_map < 0)
		return;
	collect_ring(d);
	if (port->scan_wanted || port->scanning)
		return;
	collect_due(d, port, true);
	/* Some flows are still missing: try again in the next turn. */
	if (port->scan_wanted || collect_queued(port) || !compare_with_kernel(d, port))
		return;
	r = collect_half_open(d, port);
	if (r < 0) {
		log_errno(r, "vport %s: cannot read its half-open flows",
			  name_of_port(d, port->id));
		pause_fails(d, port, r);
		return;
	}
	port->pause = PAUSE_NONE;
	sync_port_paused(d->cluster.sync, d->loop.now_ms, port->id, 0);
}

static void follow_pause(struct syncd *d, struct datapath_port *port)
{
	if (port->pause == PAUSE_WANTED && request_is_due(d, port, RETRY_HOLD))
		begin_pause(d, port);
	if (port->pause == PAUSE_QUIET)
		end_pause(d, port);
}

int datapath_pause(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_port *port = get(d, id);

	if (!port)
		return -ENOMEM;
	if (sync_port_role(d->cluster.sync, id, NULL) == PORT_ACTIVE &&
	    (!dfwd_connected(d) || !port->here))
		return -ENOTCONN;
	/* Scan all flows if the vport was not watched, or is offered again after a restart. */
	if (port->watch != WATCH_ON || sync_port_role(d->cluster.sync, id, NULL) != PORT_ACTIVE)
		port->scan_wanted = true;
	port->pause = PAUSE_WANTED;
	port->compared = false;
	begin_pause(d, port);
	return -EINPROGRESS;
}

/* ---- Activating and releasing ---------------------------------------------------------------- */

static void on_activated(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d;
	struct datapath_port *port = answered(data, &d);

	if (!port)
		return;
	port->activate_asked = false;
	note_answer(d, port, RETRY_ACTIVATE, status, packet);
	if (status < 0)
		return;
	port->was_in_force = port->epoch;
	port->epoch = 0;
	port->held = port->arriving = false;
	if (d->cluster.sync)
		sync_port_activated(d->cluster.sync, d->loop.now_ms, port->id, port->was_in_force);
}

static void follow_activate(struct syncd *d, struct datapath_port *port)
{
	bool followed = sync_port_followed(d->cluster.sync, port->id);

	if (!port->epoch || port->activate_asked || !dfwd_connected(d) || !port->here ||
	    !request_is_due(d, port, RETRY_ACTIVATE))
		return;
	/* A held vport is already watched. A followed one must be, before its flows change. */
	if (followed && port->watch == WATCH_OFF)
		follow_watch(d, port);
	port->activate_asked = ask_about_port(d, port,
					      json_pack("{s:s, s:I}", "request", "port-activate",
							"epoch", (json_int_t)port->epoch),
					      on_activated) == 0;
}

int datapath_activate(void *data, struct uuid id, uint64_t epoch, bool resync)
{
	struct syncd *d = data;
	struct datapath_port *port = get(d, id);

	if (!port) {
		return fail(-ENOMEM, "no memory to bring a vport into force: it denies everything");
	}
	port->pause = PAUSE_NONE;
	port->release_wanted = false;
	port->prepare = PREPARE_NONE;
	port->left_over_ms = 0;
	port->epoch = epoch;
	datapath_flush(d);
	/* Compare the core's flows with the kernel's once, after a moved VM has settled. */
	port->scan_wanted = true;
	port->scan_ms = d->loop.now_ms + SETTLE_MS;
	follow_activate(d, port);
	if (port->held)
		log_notice("vport %s: active here, epoch %llu%s", name_of_port(d, id),
			   (unsigned long long)epoch,
			   resync ? "; its flows may anchor their windows again" : "");
	return -EINPROGRESS;
}

static void on_released(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d;
	struct datapath_port *port = answered(data, &d);

	if (!port)
		return;
	port->release_asked = false;
	if (status == -ECONNRESET)
		return;
	port->release_wanted = false;
	if (status < 0 && status != -ENOENT)
		tell_failure(d, port, "remove it", status, packet);
	else
		port->here = false; /* dfwd's new list follows this answer */
}

/* If another host owns the vport now, the request names that host, so that the vport stays in its
 * groups meanwhile. */
static json_t *release_request(const struct syncd *d, struct uuid id)
{
	const struct sync *sync = d->cluster.sync;
	char name[WIRE_TEXT_LEN];
	struct sync_vport vport;

	if (!sync || sync_port_find(sync, id, &vport) < 0 || vport.host == d->cluster.host)
		return json_pack("{s:s}", "request", "port-release");
	return json_pack("{s:s, s:s}", "request", "port-release", "host",
			 cluster_host_name(d, vport.host, name));
}

static void follow_release(struct syncd *d, struct datapath_port *port)
{
	if (port->release_wanted && !port->release_asked && dfwd_connected(d))
		port->release_asked =
			ask_about_port(d, port, release_request(d, port->id), on_released) == 0;
}

void datapath_release(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_port *port = get(d, id);

	if (!port)
		return;
	/* dfwd works in order, so it finishes a pending prepare before it removes the vport. */
	port->release_wanted = port->here || port->prepare != PREPARE_NONE;
	port->pause = PAUSE_NONE;
	port->epoch = 0;
	port->prepare = PREPARE_NONE;
	port->left_over_ms = 0;
	collect_forget(port);
	follow_release(d, port);
}

/* ---- Preparing ------------------------------------------------------------------------------- */

static void on_prepared(void *data, int status, const struct link_packet *packet)
{
	struct syncd *d;
	struct datapath_port *port = answered(data, &d);

	if (!port || port->prepare != PREPARE_ASKED)
		return;
	if (status < 0)
		tell_failure(d, port, "prepare it", status, packet);
	else
		take_slot(d, port, json_number(packet->json, "slot"));
	port->prepare = PREPARE_DONE;
	port->prepared = status;
	port->prepared_ms = d->loop.now_ms;
}

static int ask_prepare(struct syncd *d, struct datapath_port *port, struct slice description,
		       uint64_t flows)
{
	json_t *vport = NULL;
	int r = vport_to_json(port->id, 1, description, &vport);

	if (r == 0)
		r = ask_about_port(d, port,
				   json_pack("{s:s, s:I, s:o}", "request", "port-prepare", "flows",
					     (json_int_t)flows, "vport", vport),
				   on_prepared);
	if (r < 0)
		return fail_errno(r, "cannot ask dfwd to prepare a vport");
	port->prepare = PREPARE_ASKED;
	port->full = port->refused = port->failed = 0;
	return -EINPROGRESS;
}

int datapath_prepare(void *data, struct uuid id, struct slice description, uint64_t flows)
{
	struct syncd *d = data;
	struct datapath_port *port = get(d, id);

	if (!port)
		return -ENOMEM;
	/* The vport is new to the cluster, but not to dfwd, which holds it if it was just added. */
	if (port->here && !port->release_wanted && port->prepare == PREPARE_NONE &&
	    (!port->arriving || d->datapath.adding)) {
		port->full = port->refused = port->failed = 0;
		/* Hold it until its owner is known. After a reboot it starts out in force. */
		if (port->asks || !port->held)
			ask_about_port(d, port,
				       json_pack("{s:s, s:b}", "request", "port-hold", "pull", 1),
				       ignore_answer);
		return 0;
	}
	switch (port->prepare) {
	case PREPARE_NONE:
		return ask_prepare(d, port, description, flows);
	case PREPARE_ASKED:
		return -EINPROGRESS;
	}
	port->prepare = PREPARE_NONE;
	port->left_over_ms = 0;
	port->here |= port->prepared == 0;
	return port->prepared;
}

/* Removes a prepared vport whose source has given up. */
static void follow_prepare(struct syncd *d, struct datapath_port *port)
{
	enum port_role role = sync_port_role(d->cluster.sync, port->id, NULL);
	int64_t now = d->loop.now_ms;

	if (port->prepare == PREPARE_DONE && now >= port->prepared_ms + PREPARED_MS) {
		bool made = port->prepared == 0;

		port->prepare = PREPARE_NONE;
		port->release_wanted |= made && role != PORT_ACTIVE && role != PORT_HANDOVER;
	}
	if (port->left_over_ms && now >= port->left_over_ms) {
		log_notice("vport %s: removed; it belongs to a move that was abandoned before this "
			   "dfwsyncd started",
			   name_of_port(d, port->id));
		port->left_over_ms = 0;
		port->release_wanted = true;
	}
}

/* Lets the VM's packets pass before the source has seen the VM go (V11). With libvirt that takes
 * longer than the rest of the move. */
static void follow_copy(struct syncd *d, struct datapath_port *port)
{
	struct sync_move move = {};

	if (port->copied || !port->held || !port->arriving || !dfwd_connected(d) ||
	    sync_move_status(d->cluster.sync, port->id, &move) < 0 || !move.copied)
		return;
	datapath_flush(d);
	port->copied = ask_about_port(d, port, json_pack("{s:s}", "request", "port-copied"),
				      ignore_answer) == 0;
}

/* Must the vport stay out of the core for now? If a move created it, only traffic shows that its VM
 * runs here. */
static bool keeps_off(struct syncd *d, struct datapath_port *port, enum port_role role)
{
	if (!port->held || port->seen || port->asks)
		return false;
	if (!port->arriving) {
		/* It was given to another host while dfwd was away. */
		if (role == PORT_RELEASED)
			datapath_release(d, port->id);
		return role == PORT_RELEASED;
	}
	/* A PREPARE is under way, or was before this start. The source will ask again. */
	if (port->prepare == PREPARE_NONE && !port->left_over_ms)
		port->left_over_ms = d->loop.now_ms + LEFT_OVER_MS;
	return true;
}

int datapath_here(struct syncd *d, const struct local_vport *vport, bool strict)
{
	const struct slice description = {.bytes = vport->value, .nr = vport->nr};
	int r;

	d->datapath.adding = true;
	r = sync_port_add(d->cluster.sync, vport->id, description, strict);
	d->datapath.adding = false;
	return r;
}

void datapath_add(struct syncd *d, const struct local_vport *vport)
{
	enum port_role role = sync_port_role(d->cluster.sync, vport->id, NULL);
	struct datapath_port *port = datapath_find(d, vport->id);
	int r;

	if (!port)
		return;
	if (role == PORT_PREPARED || role == PORT_STAGED) {
		if (port->seen) {
			log_info("vport %s: its VM sends", vport->name);
			sync_move_activate(d->cluster.sync, vport->id);
		}
		return;
	}
	if (role == PORT_PULLING || keeps_off(d, port, role))
		return;
	r = datapath_here(d, vport, false);
	if (r < 0)
		log_errno(r, "vport %s: cannot announce the vport to the cluster", vport->name);
}

/* ---- Flows ----------------------------------------------------------------------------------- */

/* Removes the flow from both tables, confirmed and half-open. */
static void end_flow(struct syncd *d, uint32_t slot, const struct dfw_flow_key *key, uint32_t life)
{
	struct flow_exchange *exchange = &d->datapath.exchange;
	struct flow_record end = {.key = *key, .life = life, .flags = FLOW_GONE};

	if (exchange->nr + 2 > DFW_EXCHANGE_MAX)
		datapath_flush(d);
	flow_exchange_put(exchange, slot, &end, 0);
	end.flags |= FLOW_HALF_OPEN;
	flow_exchange_put(exchange, slot, &end, 0);
}

/* Retries ending the flows that other CPUs held in the last turn. */
static void end_unended(struct syncd *d, struct datapath_port *port)
{
	size_t nr = port->unended.end - port->unended.begin;

	if (nr == 0 || !d->datapath.open || port->slot >= DFW_MAX_PORTS)
		return;
	datapath_flush(d);
	for (size_t i = 0; i < nr; i++) {
		uint32_t life;
		struct dfw_flow_key key = key_queue_first(&port->unended, &life);

		key_queue_drop(&port->unended, 1);
		end_flow(d, port->slot, &key, life);
	}
	datapath_flush(d);
}

static void change_flow(struct syncd *d, struct uuid id, const struct flow_record *record,
			int (*put)(struct flow_exchange *exchange, uint32_t slot,
				   const struct flow_record *record, uint64_t now_ns))
{
	struct datapath_port *port = datapath_find(d, id);
	struct flow_exchange *exchange = &d->datapath.exchange;

	if (!port)
		return;
	if (record->version > port->version)
		port->version = record->version;
	if (!d->datapath.open || port->slot >= DFW_MAX_PORTS) {
		port->failed++;
		return;
	}
	if (exchange->nr == DFW_EXCHANGE_MAX || (exchange->nr && exchange->slot != port->slot))
		datapath_flush(d);
	if (put(exchange, port->slot, record, (uint64_t)d->loop.now_ms * 1000000) < 0)
		port->refused++;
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
	 * new flow also removes any with a lower life, even one that the core does not know yet. */
	if (gone || (how != SHARE_JOIN && record->life)) {
		end.life -= !gone;
		end.flags = FLOW_GONE | (record->flags & FLOW_KILLED);
		change_flow(data, id, &end, flow_exchange_put);
		end.flags |= FLOW_HALF_OPEN;
		change_flow(data, id, &end, flow_exchange_put);
	}
	if (!gone)
		change_flow(data, id, record,
			    how == SHARE_JOIN ? flow_exchange_join : flow_exchange_put);
}

int datapath_flows_held(void *data, struct uuid id)
{
	struct syncd *d = data;
	struct datapath_port *port = datapath_find(d, id);

	if (!port)
		return -ENOENT;
	datapath_flush(d);
	if (port->full || port->refused || port->failed)
		log_error("vport %s: %llu flows found no room, %llu are not of this vport or "
			  "malformed, %llu could not be written",
			  name_of_port(d, id), (unsigned long long)port->full,
			  (unsigned long long)port->refused, (unsigned long long)port->failed);
	if (port->full)
		return -ENOSPC;
	if (port->refused)
		return -EPERM;
	return port->failed ? -EIO : 0;
}

uint64_t datapath_flows(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_port *port = datapath_find(d, id);
	struct dfw_port_state state;
	const uint32_t zero = 0;

	if (!port || port->state_map < 0 ||
	    bpf_map_lookup_elem(port->state_map, &zero, &state) < 0 || state.flows < 0)
		return 0;
	return (uint64_t)state.flows;
}

bool datapath_late(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_port *port = datapath_find(d, id);

	return !port || !port->attached || port->late;
}

bool datapath_stranded(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_port *port = datapath_find(d, id);

	return port && port->held && port->attached && port->late;
}

uint64_t datapath_epoch(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_port *port = datapath_find(d, id);

	return port && port->here ? port->was_in_force : 0;
}

bool datapath_in_force(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_port *port = datapath_find(d, id);

	return port && port->here && !port->held;
}

bool datapath_gone(void *data, struct uuid id)
{
	const struct syncd *d = data;
	const struct datapath_port *port = datapath_find(d, id);

	return !port || !port->here || !port->attached;
}

/* ---- dfwd's notices -------------------------------------------------------------------------- */

static void on_ring(void *data, uint32_t events)
{
	struct syncd *d = data;

	(void)events;
	/* Stop polling the ring until it is read, or each change would wake us. */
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
	cleanup_close(&datapath->graves);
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
	datapath->graves = dup(fds[4]);
	datapath->losses = change_ring_losses(&datapath->ring);
	datapath->open = true;
	return 0;
}

void datapath_on_hello(struct syncd *d, const struct link_packet *packet)
{
	int r = packet->nr_fds == 5 ? 0 : -EBADMSG;

	/* Flows that arrived in this turn still wait in the exchange. */
	datapath_flush(d);
	close_kernel(d);
	if (r == 0)
		r = open_kernel(d, packet->fds);
	if (r < 0) {
		log_errno(r, "cannot use the maps that dfwd hands over for flows");
		close_kernel(d);
	}
	d->datapath.member_told = false;
	for (size_t i = 0; i < d->datapath.nr_ports; i++) {
		struct datapath_port *port = d->datapath.ports[i];

		close_maps(port);
		memset(port->retries, 0, sizeof(port->retries));
	}
}

void datapath_on_link_lost(struct syncd *d)
{
	for (size_t i = 0; i < d->datapath.nr_ports; i++) {
		d->datapath.ports[i]->watch = WATCH_OFF;
		d->datapath.ports[i]->copied = false;
	}
	d->datapath.member_told = false;
}

/* Resets a vport whose maps were replaced, or that was created again with the same id. */
static void begin_anew(struct datapath_port *port)
{
	collect_forget(port);
	close_maps(port);
	port->watch = WATCH_OFF;
	port->copied = false;
}

static void on_vport(struct syncd *d, const struct local_vport *vport)
{
	struct datapath_port *port = get(d, vport->id);
	uint32_t maps = (uint32_t)json_number(vport->json, "maps");

	if (!port)
		return;
	port->here = true;
	port->attached = json_is_true(json_object_get(vport->json, "attached"));
	port->held = json_is_true(json_object_get(vport->json, "held"));
	port->seen = vport->seen;
	port->late = json_is_true(json_object_get(vport->json, "late"));
	port->asks = json_is_true(json_object_get(vport->json, "asks"));
	port->arriving = json_is_true(json_object_get(vport->json, "arriving"));
	port->was_in_force = (uint64_t)json_number(vport->json, "epoch");
	if (port->maps != maps)
		begin_anew(port);
	port->maps = maps;
	take_slot(d, port, json_number(vport->json, "slot"));
}

void datapath_on_vports(struct syncd *d)
{
	struct datapath *datapath = &d->datapath;

	for (size_t i = 0; i < datapath->nr_ports; i++)
		datapath->ports[i]->here = false;
	for (size_t i = 0; i < d->vports.nr; i++)
		on_vport(d, &d->vports.list[i]);
	for (size_t i = datapath->nr_ports; i > 0; i--) {
		struct datapath_port *port = datapath->ports[i - 1];

		if (port->here)
			continue;
		begin_anew(port);
		if (port->prepare == PREPARE_NONE && port->pause == PAUSE_NONE)
			forget_port(d, port);
	}
}

/* ---- Turns ----------------------------------------------------------------------------------- */

static void tell_membership(struct syncd *d)
{
	bool member = d->cluster.sync != NULL;

	if (!dfwd_connected(d) || d->datapath.member_told == member)
		return;
	if (dfwd_request(d, json_pack("{s:s, s:b}", "request", "member", "member", member), NULL, 0,
			 NULL, NULL) == 0)
		d->datapath.member_told = member;
}

static void read_ring(struct syncd *d)
{
	struct datapath *datapath = &d->datapath;

	if (!datapath->open || !datapath->ring_ms)
		return;
	if (d->loop.now_ms < datapath->ring_ms) {
		loop_wake(&d->loop, datapath->ring_ms);
		return;
	}
	datapath->ring_ms = 0;
	collect_ring(d);
	loop_change(&d->loop, datapath->ring.fd, EPOLLIN);
}

/* Takes the vport back if its VM runs here and the offer may never have left (V1a). */
static void follow_doubt(struct syncd *d, const struct datapath_port *port)
{
	struct sync_move move;

	if (port->held && port->seen && sync_move_status(d->cluster.sync, port->id, &move) == 0 &&
	    move.doubtful && sync_move_rollback(d->cluster.sync, port->id) == 0)
		log_notice("vport %s: its VM is sending on this host, so this host takes the vport "
			   "back",
			   name_of_port(d, port->id));
}

/* Takes an offered vport back if its VM has been started here again. */
static void follow_return(struct syncd *d, struct datapath_port *port)
{
	bool offered = sync_port_role(d->cluster.sync, port->id, NULL) == PORT_HANDOVER;

	if (offered && port->went && port->attached &&
	    sync_move_rollback(d->cluster.sync, port->id) == 0)
		log_notice("vport %s: its VM was restarted on this host, so this host takes the "
			   "vport back",
			   name_of_port(d, port->id));
	port->went = offered && !port->attached;
}

static void port_turn(struct syncd *d, struct datapath_port *port)
{
	follow_return(d, port);
	follow_doubt(d, port);
	follow_prepare(d, port);
	follow_release(d, port);
	follow_watch(d, port);
	follow_copy(d, port);
	follow_activate(d, port);
	end_unended(d, port);
	if (port->flows_map >= 0 &&
	    ((port->pause == PAUSE_QUIET && (port->scan_wanted || port->scanning)) ||
	     (port->watch == WATCH_ON && collect_scans(d, port))))
		collect_scan(d, port);
	collect_due(d, port, false);
	follow_pause(d, port);
	if (port->watch == WATCH_ON || port->pause == PAUSE_QUIET)
		loop_wake(&d->loop, collect_next(d, port));
}

void datapath_turn(struct syncd *d)
{
	tell_membership(d);
	if (!d->cluster.sync)
		return;
	read_ring(d);
	collect_graves(d);
	for (size_t i = 0; i < d->datapath.nr_ports; i++)
		port_turn(d, d->datapath.ports[i]);
	datapath_flush(d);
}

/* ---- Setup and teardown ---------------------------------------------------------------------- */

void datapath_init(struct syncd *d)
{
	d->datapath.exchange.program = d->datapath.ring.fd = d->datapath.graves = -1;
}

void datapath_start(struct syncd *d)
{
	datapath_on_vports(d);
}

void datapath_stop(struct syncd *d)
{
	for (size_t i = 0; i < d->datapath.nr_ports; i++) {
		struct datapath_port *port = d->datapath.ports[i];

		collect_forget(port);
		port->pause = PAUSE_NONE;
		port->prepare = PREPARE_NONE;
		port->epoch = 0;
		port->release_wanted = false;
		port->left_over_ms = 0;
	}
}

void datapath_close(struct syncd *d)
{
	while (d->datapath.nr_ports)
		forget_port(d, d->datapath.ports[0]);
	free(d->datapath.ports);
	close_kernel(d);
}
