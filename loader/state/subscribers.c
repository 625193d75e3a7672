// SPDX-License-Identifier: GPL-2.0
/* Publishes events as JSON on events.sock and exports.sock: see dfwd(8), EVENTS. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include <nanomsg/nn.h>
#include <nanomsg/pubsub.h>

#include "libdfw/pins/event_text.h"
#include "libdfw/control/lost_records.h"
#include "common/base/clock.h"
#include "loader/state/events.h"
#include "loader/exports/export_journal.h"
#include "loader/state/instance.h"
#include "common/base/json.h"
#include "loader/state/kept_events.h"
#include "loader/state/listener.h"
#include "common/base/log.h"
#include "loader/state/vports.h"

#define QUEUE_BYTES (4 << 20) /* the send buffer of each subscriber */
#define PACKETS	    (HEARS(DFW_EVENT_VERDICT) | HEARS(DFW_EVENT_DROP))
/* The events of events.sock. */
#define WATCHED                                                                  \
	(PACKETS | HEARS(DFW_EVENT_FLOW_NEW) | HEARS(DFW_EVENT_FLOW_CONFIRMED) | \
	 HEARS(DFW_EVENT_FLOW_ACTIVE) | HEARS(DFW_EVENT_FLOW_CLOSED))
/* The events from which those of exports.sock are made. */
#define EXPORTED                                                                 \
	(PACKETS | HEARS(DFW_EVENT_FLOW_CLOSED) | HEARS(DFW_EVENT_FLOW_COPIED) | \
	 HEARS(DFW_EVENT_FLOW_MERGED) | HEARS(DFW_EVENT_FLOW_READ) | HEARS(DFW_EVENT_FLOW_LEAVES))

struct publisher {
	const char *file; /* the socket's name in the run directory */
	int socket;	  /* a nanomsg PUB socket, or -1 */
	/* Numbers the events, so that a slow subscriber sees its losses as gaps. */
	uint64_t sequence;
	struct kept_events *kept; /* NULL while nobody listens */
};

static struct publisher all = {.file = "events.sock", .socket = -1};

/* Exporters have their own socket, since an event for a new flow costs the datapath more than the
 * flow itself. Its events are recorded from the first subscription until EXPORTS_LINGER_NS after
 * the last, so that a restart of either side loses none. */
static struct {
	struct publisher publisher; /* `state` has its sequence number and its kept events */
	struct export_state state;
	struct export_journal journal;
	uint64_t subscribed_ns; /* when an exporter was last seen */
} exports = {.publisher = {.file = "exports.sock", .socket = -1}, .journal.fd = -1};

#define EXPORTS_LINGER_NS (600 * SECOND_NS)
#define ARRIVAL_NS	  (2 * SECOND_NS) /* a VM may run so long before its activation */

#define BACKLOG_NS 15000000000ULL /* events are kept for this long after a poll */

/* The recording of events for other hosts, which poll for them. */
static struct {
	uint64_t until_ns; /* when recording stops unless a host polls again; 0: stopped */
	uint32_t id;	   /* changes when recording restarts, so that pollers notice the gap */
} backlog;

static bool is_subscribed(const struct publisher *publisher)
{
	return nn_get_statistic(publisher->socket, NN_STAT_CURRENT_CONNECTIONS) > 0;
}

/* `text` begins with the topic. Never blocks: a subscriber whose queue is full misses the event. */
static void send_text(const struct publisher *publisher, const char *text, size_t bytes)
{
	if (nn_send(publisher->socket, text, bytes, NN_DONTWAIT) < 0 && errno != EAGAIN)
		log_debug("cannot publish: %s", nn_strerror(errno));
}

static void publish_text(struct publisher *publisher, uint32_t slot, const char *text, size_t bytes)
{
	if (!publisher->kept)
		publisher->kept = kept_events_new(0);
	kept_events_add(publisher->kept, publisher->sequence, slot, text);
	send_text(publisher, text, bytes);
}

static void publish_event(struct publisher *publisher, const struct event_view *view)
{
	struct event_view numbered = *view;
	char text[EVENT_TEXT_LEN];

	numbered.sequence = ++publisher->sequence;
	publish_text(publisher, view->event->slot, text, event_json(&numbered, text));
}

static int open_publisher(const struct instance *instance, struct publisher *publisher)
{
	const int bytes = QUEUE_BYTES;
	char address[300];

	snprintf(address, sizeof(address), "ipc://%s/%s", instance->run_dir, publisher->file);
	publisher->socket = nn_socket(AF_SP, NN_PUB);
	if (publisher->socket >= 0)
		nn_setsockopt(publisher->socket, NN_SOL_SOCKET, NN_SNDBUF, &bytes, sizeof(bytes));
	if (publisher->socket < 0 || nn_bind(publisher->socket, address) < 0)
		return fail_errno(-errno, "cannot publish events at %s/%s", instance->run_dir,
				  publisher->file);
	return 0;
}

static void close_publisher(const struct instance *instance, struct publisher *publisher)
{
	/* After a detach another daemon may have taken the socket's place: closing would remove its
	 * file. */
	if (publisher->socket >= 0 && !instance->detached)
		nn_close(publisher->socket);
	publisher->socket = -1;
	kept_events_free(TAKE_PTR(publisher->kept));
}

/* ---- exports.sock ---------------------------------------------------------------------------- */

static void save_exports(const struct instance *instance)
{
	const bool was_saved = exports.journal.fd >= 0;
	const int r =
		instance->detached ? 0 : export_journal_rewrite(&exports.journal, &exports.state);

	if (r < 0 && was_saved)
		log_errno(r, "cannot write %s", exports.journal.path);
}

/* Starts or stops the recording, as exporters come and go. */
static void follow_exporters(const struct instance *instance)
{
	struct export_state *state = &exports.state;
	const uint64_t now_ns = monotonic_ns();

	if (is_subscribed(&exports.publisher)) {
		exports.subscribed_ns = now_ns;
		if (state->begin_ns)
			return;
		state->begin_ns = now_ns;
		save_exports(instance);
	} else if (state->begin_ns && now_ns - exports.subscribed_ns > EXPORTS_LINGER_NS) {
		log_notice("no exporter is connected any longer: flows and drops are not exported");
		lost_records_note(instance->name, "exporters", 0,
				  "none has been connected for 10 minutes, so dfwd has stopped "
				  "keeping their records");
		state->begin_ns = 0;
		state->sequence++; /* an exporter that returns finds a gap */
		reported_flows_clear(&state->flows);
		save_exports(instance);
	}
}

/* `change` may be NULL. */
static void export_text(const struct reported_flow *change, uint32_t slot, const char *text,
			size_t bytes)
{
	export_journal_append(&exports.journal, &exports.state, change, slot, text);
	export_state_keep(&exports.state, exports.state.sequence, slot, text);
	send_text(&exports.publisher, text, bytes);
}

static void export_event(struct event_view view, const struct reported_flow *change)
{
	char text[EVENT_TEXT_LEN];

	view.sequence = ++exports.state.sequence;
	export_text(change, view.event->slot, text, event_json(&view, text));
}

static enum flow_end_reason ending_of(const struct dfw_event *event, const struct vport *vport)
{
	const bool is_held = vport->config.flags & DFW_VPORT_HELD;

	if (dfw_state_is_closed(event->state))
		return ENDING_CLOSED;
	if (event->type == DFW_EVENT_FLOW_READ)
		return ENDING_NONE;
	if (event->type == DFW_EVENT_FLOW_LEAVES)
		return is_held ? ENDING_NONE : ENDING_FORCED; /* a migrating VM keeps its flows */
	if (event->evicted)
		return ENDING_EVICTED;
	return event->reason == DFW_REASON_PASSED ? ENDING_EXPIRED : ENDING_FORCED;
}

/* See `known_since_ns` in struct flow_reading. Before the recording began, a flow may have been
 * reported once it was an interval old. One from another host is remembered, unless the event of
 * its copy was lost. */
static int64_t known_since_ns(const struct instance *instance, const struct vport *vport)
{
	const int64_t interval_ns = (int64_t)(instance->config.flow_interval * SECOND_NS);
	const uint64_t arrived_ns = vport->spec->arriving ? monotonic_ns() : vport->arrived_ns;
	int64_t since_ns = INT64_MIN;

	if (interval_ns)
		since_ns = (int64_t)exports.state.begin_ns - interval_ns;
	if (arrived_ns)
		since_ns = MAX(since_ns, (int64_t)(arrived_ns - ARRIVAL_NS));
	return since_ns;
}

/* Whether a round's reading can wait, since the counters keep what is not reported. The counters
 * of a held vport are still being copied. */
static bool postpones_report(const struct instance *instance, const struct vport *vport)
{
	return !instance->config.flow_interval || vport->config.flags & DFW_VPORT_HELD ||
	       !is_subscribed(&exports.publisher);
}

static void export_flow(const struct events *events, const struct event_view *view)
{
	const struct vport *vport = events->vports->slots[view->event->slot];
	struct dfw_event event = *view->event;
	struct event_view report = *view;
	struct reported_flow change;
	struct flow_reading reading;
	struct flow_delta delta;

	if (!vport) /* its flows were reported when it left */
		return;
	reading = (struct flow_reading){vport->spec->uuid, view->event,
					known_since_ns(events->instance, vport)};
	if (event.type == DFW_EVENT_FLOW_READ && postpones_report(events->instance, vport)) {
		reported_flows_keep(&exports.state.flows, &reading);
		return;
	}
	if (!reported_flows_take(&exports.state.flows, &reading, &delta, &change)) {
		export_journal_append(&exports.journal, &exports.state, &change, event.slot, NULL);
		return;
	}
	delta.ending = ending_of(&event, vport);
	event.type = delta.ending == ENDING_NONE ? DFW_EVENT_FLOW_ACTIVE : DFW_EVENT_FLOW_CLOSED;
	report.event = &event;
	report.delta = &delta;
	report.rule = events_recent_rule_name(events, event.rule);
	export_event(report, &change);
}

static void end_export_round(void *events __attribute__((unused)))
{
	reported_flows_end_round(&exports.state.flows);
}

/* ---- The listener ---------------------------------------------------------------------------- */

static int open_all(void *events)
{
	const struct instance *instance = ((const struct events *)events)->instance;
	int r = open_publisher(instance, &all);

	if (r < 0)
		return r;
	exports.state.sequence = EXPORTS_FIRST_SEQUENCE;
	exports.subscribed_ns = monotonic_ns();
	run_dir_path(instance, "exports.journal", exports.journal.path);
	export_journal_read(&exports.journal, &exports.state);
	if (exports.state.begin_ns) {
		/* If it cannot be rewritten, a later dfwd must not find it outdated. */
		save_exports(instance);
		if (exports.journal.fd < 0)
			unlink(exports.journal.path);
	}
	return open_publisher(instance, &exports.publisher);
}

static bool hears_all(void)
{
	return backlog.until_ns || is_subscribed(&all);
}

static uint32_t wanted_types(void)
{
	uint32_t types = hears_all() ? WATCHED : 0;

	if (exports.state.begin_ns || is_subscribed(&exports.publisher))
		types |= EXPORTED;
	return types;
}

static void tick_subscribers(void *part)
{
	struct events *events = part;

	if (monotonic_ns() >= backlog.until_ns)
		backlog.until_ns = 0;
	if (!hears_all())
		kept_events_free(TAKE_PTR(all.kept));
	follow_exporters(events->instance);
	if (exports.state.kept)
		kept_events_tick(exports.state.kept);
	if (exports.state.begin_ns && export_journal_needs_rewrite(&exports.journal))
		save_exports(events->instance);
}

static struct event_backlog read_backlog(const struct publisher *publisher, struct arena *arena,
					 uint64_t since, const char *topics)
{
	struct event_backlog result = {.id = arena_printf(arena, "%08x", backlog.id),
				       .last = publisher->sequence};
	struct kept_event_list events = {};

	if (since >= publisher->sequence)
		return result;
	if (publisher->kept)
		events = kept_events_list(publisher->kept, arena, since);
	if (events.nr > EVENT_BACKLOG_MAX) {
		events.nr = EVENT_BACKLOG_MAX;
		result.last = events.items[events.nr - 1].sequence;
	}
	result.missed = result.last - since - events.nr;
	list_for_each (event, &events)
		if (!topics[0] || strchr(topics, event->message[0]))
			*list_push(arena, &result.events) = arena_strdup(arena, event->message);
	return result;
}

struct event_backlog subscribers_backlog(struct arena *arena, const struct event_poll *poll)
{
	const struct publisher exported = {.sequence = exports.state.sequence,
					   .kept = exports.state.kept};
	uint64_t since = all.sequence;

	if (poll->since)
		return read_backlog(poll->exports ? &exported : &all, arena, poll->since,
				    poll->topics);
	if (!backlog.until_ns && getrandom(&backlog.id, sizeof(backlog.id), 0) < 0)
		backlog.id++;
	backlog.until_ns = monotonic_ns() + BACKLOG_NS;
	list_for_each (after, &poll->after)
		if (strtoul(after->key, NULL, 16) == backlog.id)
			since = after->value;
	return read_backlog(&all, arena, since, poll->topics);
}

static void take_all(void *part, const struct event_view *view)
{
	const struct events *events = part;
	const uint32_t type = HEARS(view->event->type);

	if (view->event->type == DFW_EVENT_DROP && view->event->reason == DFW_REASON_FOR_OTHERS)
		return;
	if (type & WATCHED && hears_all())
		publish_event(&all, view);
	if (!exports.state.begin_ns)
		follow_exporters(events->instance);
	if (!exports.state.begin_ns)
		return;
	if (type & PACKETS)
		export_event(*view, NULL);
	else if (type & EXPORTED)
		export_flow(events, view);
}

static const char *own_event_text(struct arena *arena, char topic, struct event_record event,
				  uint64_t sequence)
{
	_cleanup_json_ json_t *json = nullptr;
	_cleanup_free_ char *text = nullptr;

	event.head.seq = sequence;
	json = record_encode(event_record, &event);
	text = must_have(json_dumps(json, JSON_COMPACT));
	return arena_printf(arena, "%c %s", topic, text);
}

/* Of dfwd's own events, exporters get only a scan. */
static void take_own(void *events, char topic, const struct event_record *event)
{
	const struct vports *vports = ((const struct events *)events)->vports;
	const struct vport *vport = vports_find(vports, string_or(event->head.vport, ""));
	const uint32_t slot = vport ? vport->slot : DFW_MAX_VPORTS;
	_cleanup_arena_ struct arena arena = {};
	const char *text;

	if (hears_all()) {
		text = own_event_text(&arena, topic, *event, ++all.sequence);
		publish_text(&all, slot, text, strlen(text));
	}
	if (vport && event->head.kind == EVENT_KIND_SCAN && exports.state.begin_ns) {
		text = own_event_text(&arena, topic, *event, ++exports.state.sequence);
		export_text(nullptr, slot, text, strlen(text));
	}
}

static void close_all(void *events)
{
	const struct instance *instance = ((const struct events *)events)->instance;

	backlog.until_ns = 0;
	close_publisher(instance, &all);
	close_publisher(instance, &exports.publisher);
	cleanup_close(&exports.journal.fd);
	kept_events_free(TAKE_PTR(exports.state.kept));
	reported_flows_clear(&exports.state.flows);
	exports.state.begin_ns = 0;
}

const struct listener listener_subscribers = {
	.types = WATCHED | EXPORTED, /* NOLINT(misc-redundant-expression): the sets overlap */
	.open = open_all,
	.wants = wanted_types,
	.take = take_all,
	.take_own = take_own,
	.round_ends = end_export_round,
	.tick = tick_subscribers,
	.close = close_all,
};
