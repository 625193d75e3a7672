// SPDX-License-Identifier: GPL-2.0
/* The operation `watch`: streams events. It subscribes to this host's dfwd, and polls the others.
 *
 * Each polled host buffers its recent events in a backlog. A note is a warning that is inserted
 * into the stream, such as "3 events were missed". */
#include "libdfw/control/request.h"
#include "libdfw/pins/event_text.h"
#include "libdfw/pins/view_pins.h"
#include "ops/rpc/instance.h"
#include "ops/rpc/stream.h"
#include "ops/rpc/subscription.h"
#include "ops/flows/watch.h"

#define POLL_NS	 1000000000ULL	/* polling interval; not shorter, since hosts cache each reply */
#define NAMES_NS (10 * POLL_NS) /* names are read again after this time */

RECORD_DEFINE(watch_arguments, WATCH_ARGUMENTS_FIELDS);

/* How far another host's backlog has been read. */
struct host_cursor {
	const char *host;
	char id[16]; /* identifies the host's event backlog; "": no reply yet */
	uint64_t last;
};

/* The state of a watch. It may run for weeks, so streamed events must not allocate from `arena`. */
struct watching {
	const struct dfw_context *context;
	const struct watch_arguments *arguments;
	struct arena *arena;
	struct event_record_list *result;
	struct filter filter;
	struct naming naming;
	uint64_t named_ns;
	char topics[4];		 /* first letters of the wanted topics; empty: all */
	const char *host;	 /* the name of this host */
	bool hears_own;		 /* this host is watched */
	struct subscription own; /* its events */
	bool running;		 /* dfwd was running at the last check */
	bool polls;		 /* other hosts are watched */
	LIST_OF(struct host_cursor) cursors;
	uint64_t delivered; /* number of events delivered, not counting notes */
	/* 0 while running, 1 if the caller wants no more, or a negative errno */
	int ended;
};

static void deliver(struct watching *watching, const struct event_record *event)
{
	if (!watching->ended)
		watching->ended = stream_item(event_record, watching->context, watching->arena,
					      watching->result, event);
}

/* Sends a note to the caller. Notes are visible to all tenants, so they must contain nothing
 * private. */
__attribute__((format(printf, 2, 3))) static void add_note(struct watching *watching,
							   const char *format, ...)
{
	_cleanup_arena_ struct arena scratch = {};
	struct event_record event = {};
	va_list arguments;

	va_start(arguments, format);
	event.note = arena_vprintf(&scratch, format, arguments);
	va_end(arguments);
	deliver(watching, &event);
}

static bool is_wanted(const struct watching *watching, const struct event_record *event)
{
	const char *vport = watching->arguments->filter.vport;
	const bool passed_packet = !is_flow_event(&event->head) &&
				   streq(event->packet.reason, reason_name(DFW_REASON_PASSED));

	/* Drops by a rule with `log` arrive on the topic for verdicts, so --drops subscribes to it
	 * too. Skip the passed packets that this brings in. */
	if (passed_packet && watching->topics[0] && !watching->arguments->verdicts)
		return false;
	if (vport && !streq(event->head.vport, vport))
		return false;
	return filter_has_event(&watching->filter, event);
}

/* Gives a host's event to the caller if it is wanted. */
static void add_event(struct watching *watching, const char *host, struct event_record *event)
{
	struct event_packet *packet = &event->packet;
	const char *network = packet->names.network;

	if (!is_wanted(watching, event))
		return;
	event->host = host;
	event->note = NULL; /* notes are visible to all tenants, so an event must not pose as one */
	if (!watching->arguments->numeric) {
		packet->names = naming_tuple(&watching->naming, event->head.vport, packet->vlan,
					     &packet->tuple);
		packet->names.network = string_or(packet->names.network, network);
	}
	deliver(watching, event);
	watching->delivered++;
	if (!watching->ended && watching->delivered == watching->arguments->count)
		watching->ended = 1;
}

/* Decodes a published message. Returns false if it is no event. */
static bool decode_message(const char *message, struct arena *arena, struct event_record *event)
{
	_cleanup_json_ json_t *json = NULL;

	if (strlen(message) >= EVENT_TOPIC_BYTES)
		json = json_loads(message + EVENT_TOPIC_BYTES, 0, NULL);
	return json && record_decode(event_record, json, arena, event) == 0;
}

/* ---- This host ------------------------------------------------------------------------------- */

/* Waits a fraction of a second for events. */
static void receive_own_events(struct watching *watching)
{
	_cleanup_arena_ struct arena scratch = {};
	struct received_events received;
	const int r = subscription_receive(&watching->own, &scratch, true, &received);

	if (r < 0) {
		watching->ended = daemon_fail(watching->context, DFWD, r);
		return;
	}
	if (received.missed)
		add_note(watching, "%llu events were missed", (unsigned long long)received.missed);
	list_for_each (message, &received.messages) {
		struct event_record event;

		if (watching->topics[0] && !strchr(watching->topics, (*message)[0]))
			continue;
		if (decode_message(*message, &scratch, &event))
			add_event(watching, watching->host, &event);
		else
			add_note(watching, "cannot read an event: is dfwd of another version?");
	}
}

/* Notes once when dfwd ends, and once when it is back. A new dfwd restarts the numbering. */
static void check_dfwd(struct watching *watching)
{
	const bool running = daemon_running(watching->context->instance, DFWD) != 0;

	if (running == watching->running)
		return;
	watching->running = running;
	if (!running)
		watching->own.delivered = 0;
	if (running)
		add_note(watching, "dfwd runs again");
	else
		add_note(watching, "dfwd has ended; waiting for it to start again");
}

/* Subscribes to the events of this host's dfwd. Returns 0 or fail(). */
static int subscribe_to_dfwd(struct watching *watching)
{
	const int r = subscription_open(&watching->own);

	if (r < 0)
		return daemon_fail(watching->context, DFWD, r);
	return 0;
}

/* ---- Other hosts ----------------------------------------------------------------------------- */

static struct host_cursor *cursor_of(struct watching *watching, const char *host)
{
	struct host_cursor *added;

	list_for_each (cursor, &watching->cursors)
		if (streq(cursor->host, host))
			return cursor;
	added = list_push(watching->arena, &watching->cursors);
	added->host = arena_strdup(watching->arena, host);
	return added;
}

/* Moves the host's cursor, and adds its events to the merge. */
static void take_backlog(struct watching *watching, struct arena *scratch, const char *host,
			 const struct event_backlog *backlog, struct event_merge *merge)
{
	struct host_cursor *cursor = cursor_of(watching, host);
	unsigned long long missed = backlog->missed;

	/* A host forgets its events when it restarts, or when no poll reaches it. */
	if (cursor->id[0] && !streq(cursor->id, backlog->id))
		add_note(watching, "host %s is back; its events until now are missing", host);
	snprintf(cursor->id, sizeof(cursor->id), "%s", backlog->id);
	cursor->last = backlog->last;
	list_for_each (message, &backlog->events) {
		struct event_record *event = arena_new(scratch, struct event_record, 1);

		if (!decode_message(*message, scratch, event))
			missed++;
		else
			event_merge_add(scratch, merge, host, event->head.time, event);
	}
	if (missed)
		add_note(watching, "host %s: %llu events were missed", host, missed);
}

/* Takes the new events of the other hosts, by time. */
static void poll_other_hosts(struct watching *watching)
{
	_cleanup_arena_ struct arena scratch = {};
	struct dfw_context others = *watching->context;
	const size_t known_missing = json_array_size(json_object_get(others.reply, "missing"));
	struct event_poll poll = {.topics = watching->topics};
	struct event_merge merge = {};
	struct events_answers answers;
	const json_t *missing;
	size_t i;
	int r;

	if (!watching->polls || watching->ended)
		return;
	list_for_each (cursor, &watching->cursors)
		*list_push(&scratch, &poll.after) = (struct u64_entry){cursor->id, cursor->last};
	others.others = true;
	r = operation_gather(events, &others, &scratch, &poll, &answers);
	if (r < 0 && r != -EHOSTUNREACH) {
		watching->ended = r;
		return;
	}
	list_for_each (answer, &answers)
		take_backlog(watching, &scratch, string_or(answer->origin.host, "localhost"),
			     answer->result, &merge);
	json_array_foreach (json_object_get(others.reply, "missing"), i, missing)
		if (i >= known_missing)
			add_note(watching, "no events from %s: %s",
				 json_text_or(missing, "host", "other hosts"),
				 reply_code(missing) == ERROR_HOST_DOWN ? "is down"
									: "does not answer");
	event_merge_sort(&merge);
	list_for_each (merged, &merge.list)
		add_event(watching, merged->host, merged->record);
}

/* ---- The operation --------------------------------------------------------------------------- */

/* Takes events until the time is over, or until the caller has enough. Returns 0 or fail(). */
static int watch_until(struct watching *watching, uint64_t end_ns)
{
	const struct dfw_context *context = watching->context;
	uint64_t now, due_ns = 0;

	while (!watching->ended && (now = monotonic_ns()) < end_ns) {
		if (now >= watching->named_ns + NAMES_NS) {
			naming_close(&watching->naming);
			watching->naming = (struct naming){.instance = context->instance};
			watching->named_ns = now;
		}
		if (now >= due_ns) {
			if (watching->hears_own)
				check_dfwd(watching);
			poll_other_hosts(watching);
			due_ns = monotonic_ns() + POLL_NS;
		} else if (watching->hears_own) {
			receive_own_events(watching);
		} else {
			sleep_ms(100);
		}
		/* This lets the caller end a watch in which no event comes. */
		if (!watching->ended && context->each)
			watching->ended = context->each(NULL, context->data);
	}
	poll_other_hosts(watching);
	return MIN(watching->ended, 0);
}

static int watch_hosts(const struct dfw_context *context, struct arena *arena,
		       const struct watch_arguments *arguments, struct event_record_list *result)
{
	_cleanup_free_ char *host = own_host_name(context->instance);
	const bool own =
		context->local || !context->host || streq(context->host, string_or(host, ""));
	struct watching watching = {
		.context = context,
		.arguments = arguments,
		.arena = arena,
		.result = result,
		.naming.instance = context->instance,
		.host = host,
		.hears_own = own,
		.own = {.instance = context->instance, .nn = -1},
		.running = true,
		.polls = !own || (host && !context->local && !context->host),
	};
	uint64_t end_ns = UINT64_MAX;
	int r = filter_read(context->instance, &arguments->filter, &watching.filter);

	if (arguments->flows)
		strcat(watching.topics, "f");
	if (arguments->drops)
		strcat(watching.topics, "d");
	if (arguments->drops || arguments->verdicts)
		strcat(watching.topics, "v");
	if (r == 0 && !context->each && !arguments->count)
		r = fail_invalid("watch needs \"count\", or a function for each event");
	if (r == 0 && arguments->filter.vport)
		r = filter_check_names(context->instance, &arguments->filter);
	if (r == 0 && own)
		r = subscribe_to_dfwd(&watching);
	if (arguments->ms.set)
		end_ns = monotonic_ns() + (uint64_t)arguments->ms.value * 1000000;
	if (r == 0)
		r = watch_until(&watching, end_ns);
	subscription_close(&watching.own);
	filter_close(&watching.filter);
	naming_close(&watching.naming);
	return r;
}
OPERATION_RUNS(watch, watch_hosts);

const struct operation operation_watch = {
	.name = "watch",
	.help = "events as they come",
	.signature = signature_of_watch,
	.returns = "One object a line, see EVENTS in dfwd(8):",
	.run = stub_watch,
};
