// SPDX-License-Identifier: GPL-2.0
/* Passes dfwd's events from an exporter's privileged process to its unprivileged worker. */
#include "ops/rpc/subscription.h"
#include "export/events.h"
#include "libdfw/pins/event_text.h"
#include "common/base/json.h"
#include "common/base/log.h"

#define AT_ONCE 4096 /* an answer to the worker ends once it has so many events */

/* ---- The monitor ----------------------------------------------------------------------------- */

static struct subscription subscription = {.exports = true, .nn = -1};

/* Writes the queued events as lines of JSON, without their nanomsg topic. */
static void write_events(FILE *out)
{
	_cleanup_arena_ struct arena arena = {};
	struct received_events received;

	for (size_t nr = 0; nr < AT_ONCE; nr += received.messages.nr) {
		if (subscription_receive(&subscription, &arena, nr == 0, &received) < 0 ||
		    received.messages.nr == 0)
			return;
		list_for_each (message, &received.messages)
			if (strlen(*message) > EVENT_TOPIC_BYTES)
				fprintf(out, "%s\n", *message + EVENT_TOPIC_BYTES);
	}
}

int export_events_answer(const char *instance, const char *rest, char **text, size_t *bytes)
{
	FILE *out = must_have(open_memstream(text, bytes));

	(void)rest;
	subscription.instance = instance;
	write_events(out);
	if (fclose(out) != 0)
		return -ENOMEM;
	return 0;
}

const struct monitor_request events_requests[] = {{"events", export_events_answer}, {}};

/* ---- The worker ------------------------------------------------------------------------------ */

/* Warns of a gap in the events' sequence numbers. A new dfwd restarts the numbering, so a lower
 * number is not a gap. */
static void look_for_gap(const struct event_record *event)
{
	static unsigned long long last;
	const unsigned long long sequence = event->head.seq;

	if (last && sequence > last + 1)
		log_warning("%llu events were missed: they came faster than they were read",
			    sequence - last - 1);
	last = sequence;
}

int export_events_take(int monitor, void (*take)(void *data, const struct event_record *event),
		       void *data)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	int r = export_ask(monitor, "events", &text, &bytes);

	for (char *line = text, *end; r == 0 && (end = strchr(line, '\n')); line = end + 1) {
		_cleanup_json_ json_t *json = json_loadb(line, (size_t)(end - line), 0, NULL);
		_cleanup_arena_ struct arena scratch = {};
		struct event_record event;

		if (!json || record_decode(event_record, json, &scratch, &event) < 0)
			continue;
		look_for_gap(&event);
		take(data, &event);
	}
	return r;
}

int export_events_failed(int r)
{
	/* When the service is stopped, the monitor may end first. Otherwise it has said why. */
	if (r == -EPIPE || r == -ECONNRESET)
		return r;
	return fail_errno(r, "cannot read the events of dfwd");
}
