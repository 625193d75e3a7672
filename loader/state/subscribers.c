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
#include "common/base/clock.h"
#include "loader/state/instance.h"
#include "common/base/json.h"
#include "loader/state/kept_events.h"
#include "loader/state/listener.h"
#include "common/base/log.h"
#include "loader/state/vports.h"

#define QUEUE_BYTES (4 << 20) /* the send buffer of each subscriber */
#define ENDS                                                                                      \
	(HEARS(DFW_EVENT_FLOW_ACTIVE) | HEARS(DFW_EVENT_FLOW_CLOSED) | HEARS(DFW_EVENT_VERDICT) | \
	 HEARS(DFW_EVENT_DROP))
#define ALL (ENDS | HEARS(DFW_EVENT_FLOW_NEW) | HEARS(DFW_EVENT_FLOW_CONFIRMED))

struct publisher {
	const char *file; /* the socket's name in the run directory */
	int socket;	  /* a nanomsg PUB socket, or -1 */
	/* Numbers the events, so that a slow subscriber sees its losses as gaps. */
	uint64_t sequence;
	struct kept_events *kept; /* NULL while nobody listens */
};

/* Exporters need only the ends of flows. They have their own socket, since an event for a new flow
 * costs the datapath more than the flow itself. */
static struct publisher all = {.file = "events.sock", .socket = -1};
static struct publisher ends = {.file = "exports.sock", .socket = -1};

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
static void publish_text(struct publisher *publisher, uint32_t slot, const char *text, size_t bytes)
{
	if (!publisher->kept)
		publisher->kept = kept_events_new();
	kept_events_add(publisher->kept, publisher->sequence, slot, text);
	if (nn_send(publisher->socket, text, bytes, NN_DONTWAIT) < 0 && errno != EAGAIN)
		log_debug("cannot publish: %s", nn_strerror(errno));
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

static int open_all(void *vports)
{
	const struct instance *instance = ((const struct vports *)vports)->instance;
	int r = open_publisher(instance, &all);

	if (r < 0)
		return r;
	return open_publisher(instance, &ends);
}

static bool hears_all(void)
{
	return backlog.until_ns || is_subscribed(&all);
}

static uint32_t wanted_types(void)
{
	if (hears_all())
		return ALL;
	if (is_subscribed(&ends))
		return ENDS;
	return 0;
}

static void expire_backlog(void *vports)
{
	(void)vports;
	if (monotonic_ns() >= backlog.until_ns)
		backlog.until_ns = 0;
	if (!hears_all())
		kept_events_free(TAKE_PTR(all.kept));
	if (!is_subscribed(&ends))
		kept_events_free(TAKE_PTR(ends.kept));
}

static struct event_backlog read_backlog(const struct publisher *publisher, struct arena *arena,
					 uint64_t since, const char *topics)
{
	struct event_backlog result = {.id = arena_printf(arena, "%08x", backlog.id),
				       .last = publisher->sequence};
	struct string_list messages = {};

	if (since >= publisher->sequence)
		return result;
	if (publisher->kept)
		messages = kept_events_after(publisher->kept, arena, since);
	result.missed = publisher->sequence - since - messages.nr;
	list_for_each (message, &messages)
		if (!topics[0] || strchr(topics, (*message)[0]))
			*list_push(arena, &result.events) = *message;
	return result;
}

struct event_backlog subscribers_backlog(struct arena *arena, const struct event_poll *poll)
{
	uint64_t since = all.sequence;

	if (poll->since)
		return read_backlog(poll->exports ? &ends : &all, arena, poll->since, poll->topics);
	if (!backlog.until_ns && getrandom(&backlog.id, sizeof(backlog.id), 0) < 0)
		backlog.id++;
	backlog.until_ns = monotonic_ns() + BACKLOG_NS;
	list_for_each (after, &poll->after)
		if (strtoul(after->key, NULL, 16) == backlog.id)
			since = after->value;
	return read_backlog(&all, arena, since, poll->topics);
}

static void take_all(void *vports, const struct event_view *view)
{
	(void)vports;
	if (view->event->type == DFW_EVENT_DROP && view->event->reason == DFW_REASON_FOR_OTHERS)
		return;
	if (hears_all())
		publish_event(&all, view);
	if (HEARS(view->event->type) & ENDS && is_subscribed(&ends))
		publish_event(&ends, view);
}

static void take_own(void *vports, char topic, const struct event_record *event)
{
	struct event_record numbered = *event;
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	const struct vport *vport;
	char *message;

	if (!hears_all())
		return;
	numbered.head.seq = ++all.sequence;
	json = record_encode(event_record, &numbered);
	text = json_dumps(json, JSON_COMPACT);
	if (!text || asprintf(&message, "%c %s", topic, text) < 0)
		return;
	vport = vports_find(vports, string_or(event->head.vport, ""));
	publish_text(&all, vport ? vport->slot : DFW_MAX_VPORTS, message, strlen(message));
	free(message);
}

static void close_all(void *vports)
{
	const struct instance *instance = ((const struct vports *)vports)->instance;

	backlog.until_ns = 0;
	close_publisher(instance, &all);
	close_publisher(instance, &ends);
}

const struct listener listener_subscribers = {
	.types = ALL,
	.open = open_all,
	.wants = wanted_types,
	.take = take_all,
	.take_own = take_own,
	.tick = expire_backlog,
	.close = close_all,
};
