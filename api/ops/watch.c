// SPDX-License-Identifier: GPL-2.0
/* watch: events as they come. This host's dfwd publishes them, and other hosts are polled. */
#include <nanomsg/nn.h>
#include <nanomsg/pubsub.h>

#include "api/control/request.h"
#include "api/pins/event_text.h"
#include "api/pins/view_pins.h"
#include "filter.h"
#include "instance.h"
#include "naming.h"

#define POLL_NS	 1000000000ULL	/* a host keeps each answer for a while, so do not ask more often */
#define NAMES_NS (10 * POLL_NS) /* names are read again after this time */

struct watching {
	const struct dfw_context *context;
	const json_t *arguments;
	json_t *result;
	struct filter filter;
	struct naming naming;
	uint64_t named_ns;
	char topics[4];	     /* their first letters; empty: all */
	char *host;	     /* the name of this one */
	int nn;		     /* the subscription; -1: this host is not watched */
	json_int_t sequence; /* this host's last event; 0: none yet */
	bool running;	     /* dfwd was running at the last check */
	json_t *after;	     /* the other hosts' last events, see events_arguments */
	json_t *ids;	     /* the keys of `after`, by host */
	json_int_t left;     /* events until the end; below 0: no limit */
};

/* Gives the caller {"note"}, and takes the reference of the text. Returns as result_add(). */
static int add_watch_note(const struct watching *watching, json_t *text)
{
	_cleanup_json_ json_t *note = json_pack("{s:o}", "note", text);

	return result_add(watching->context, watching->result, note);
}

/* Gives the event to the caller if it is wanted. Returns 1 if the watch is over. */
static int add_watched(struct watching *watching, json_t *event)
{
	const json_t *arguments = watching->arguments;
	const char *vport = json_text(arguments, "vport");

	/* Drops by a rule with `log` are verdicts, so "drops" subscribes to those, too. */
	if (watching->topics[0] && !json_is_true(json_object_get(arguments, "verdicts")) &&
	    strncmp(json_text_or(event, "event", ""), "flow-", 5) != 0 &&
	    strcmp(json_text_or(event, "reason", ""), reason_name(DFW_REASON_PASSED)) == 0)
		return 0;
	if ((vport && strcmp(json_text_or(event, "vport", ""), vport) != 0) ||
	    !filter_has_event(&watching->filter, event))
		return 0;
	if (!json_is_true(json_object_get(arguments, "numeric")))
		naming_add(&watching->naming, event);
	return result_add(watching->context, watching->result, event) ?: --watching->left == 0;
}

/* Waits a fraction of a second for an event of this host. Returns as add_watched(). */
static int hear_own_event(struct watching *watching)
{
	_cleanup_json_ json_t *event = NULL;
	const json_int_t last = watching->sequence;
	char *message = NULL;
	int r, bytes = nn_recv(watching->nn, &message, NN_MSG, 0);

	if (bytes < 0)
		return nn_errno() == ETIMEDOUT || nn_errno() == EAGAIN || nn_errno() == EINTR
			       ? 0
			       : daemon_fail(watching->context, DFWD, -nn_errno());
	if (bytes >= EVENT_TOPIC_BYTES)
		event = json_loadb(message + EVENT_TOPIC_BYTES, (size_t)bytes - EVENT_TOPIC_BYTES,
				   JSON_ALLOW_NUL, NULL);
	nn_freemsg(message);
	if (!json_is_object(event))
		return add_watch_note(
			watching, json_string("cannot read an event: is dfwd of another version?"));
	watching->sequence = json_number(event, "seq");
	json_object_set_new(event, "host", json_string(watching->host));
	/* If all topics are subscribed, a gap in the numbers means that events were missed. */
	r = watching->topics[0] || !last || watching->sequence <= last + 1
		    ? 0
		    : add_watch_note(watching, json_sprintf("%lld events were missed",
							    watching->sequence - last - 1));
	return r ?: add_watched(watching, event);
}

/* Notes once when dfwd ends, and once when it is back. A new dfwd restarts the numbering. */
static int look_after_dfwd(struct watching *watching)
{
	const bool before = watching->running;

	watching->running = daemon_running(watching->context->instance, DFWD) != 0;
	if (watching->running == before)
		return 0;
	watching->sequence = 0;
	return add_watch_note(watching,
			      json_string(before ? "dfwd has ended; waiting for it to start again"
						 : "dfwd runs again"));
}

/* Takes the new events of the other hosts, by time. Returns as add_watched(). */
static int poll_other_hosts(struct watching *watching)
{
	struct dfw_context others = *watching->context;
	_cleanup_json_ json_t *answers = NULL, *events = NULL;
	const size_t known = json_array_size(json_object_get(others.reply, "missing"));
	json_t *entry, *event;
	size_t i;
	int r;

	others.others = true;
	r = dfw_run(&others, OPERATION(events),
		    json_pack("{s:O, s:s}", "after", watching->after, "topics", watching->topics),
		    &answers);
	if (r < 0 && r != -EHOSTUNREACH)
		return r;
	r = 0;
	json_array_foreach (answers, i, entry) {
		const json_t *answer = json_object_get(entry, "answer");

		/* A host forgets its events when it restarts, or when no poll reaches it. */
		if (r == 0 && json_object_get(watching->ids, json_text(entry, "host")) &&
		    !json_object_get(watching->after, json_text(answer, "id")))
			r = add_watch_note(
				watching,
				json_sprintf("host %s is back; its events until now are missing",
					     json_text(entry, "host")));
		json_object_del(watching->after,
				json_text(watching->ids, json_text(entry, "host")));
		json_object_set(watching->ids, json_text(entry, "host"),
				json_object_get(answer, "id"));
		json_object_set(watching->after, json_text(answer, "id"),
				json_object_get(answer, "last"));
		if (json_number(answer, "missed") && r == 0)
			r = add_watch_note(watching,
					   json_sprintf("host %s: %lld events were missed",
							json_text(entry, "host"),
							json_number(answer, "missed")));
	}
	json_array_foreach (json_object_get(others.reply, "missing"), i, entry)
		if (i >= known && r == 0)
			r = add_watch_note(watching,
					   json_sprintf("no events from %s: %s",
							json_text_or(entry, "host", "other hosts"),
							json_text(entry, "error")));
	events = join_by_time(answers, "events");
	json_array_foreach (events, i, event)
		r = r ?: add_watched(watching, event);
	return r;
}

/* Subscribes to the topics at this host's dfwd. Returns 0 or fail(). */
static int subscribe_to_topics(struct watching *watching)
{
	const char *topic = watching->topics;
	int r = watching->nn =
		daemon_socket(watching->context->instance, DFWD, NN_SUB, "events.sock");

	/* The empty topic stands for all. */
	for (size_t i = 0; r >= 0 && (i == 0 || topic[i]); i++)
		if (nn_setsockopt(watching->nn, NN_SUB, NN_SUB_SUBSCRIBE, topic + i,
				  topic[i] != 0) < 0)
			r = -nn_errno();
	return r < 0 ? daemon_fail(watching->context, DFWD, r) : 0;
}

/* Takes events until the time is over, or until the caller has enough. Returns 0, 1 or fail(). */
static int watch_until(struct watching *watching, uint64_t end_ns, bool others)
{
	const struct dfw_context *context = watching->context;
	uint64_t now, due_ns = 0;
	int r = 0;

	while (r == 0 && (now = monotonic_ns()) < end_ns) {
		if (now >= watching->named_ns + NAMES_NS) {
			naming_close(&watching->naming);
			watching->naming = (struct naming){.instance = context->instance};
			watching->named_ns = now;
		}
		if (now >= due_ns) {
			r = (watching->nn < 0 ? 0 : look_after_dfwd(watching))
				    ?: others ? poll_other_hosts(watching)
					      : 0;
			due_ns = monotonic_ns() + POLL_NS;
		} else if (watching->nn >= 0) {
			r = hear_own_event(watching);
		} else {
			sleep_ms(100);
		}
		r = r ?: context->each ? context->each(NULL, context->data) : 0;
	}
	return r == 0 && others ? poll_other_hosts(watching) : r;
}

/* Watches the hosts of the context. */
static int watch_hosts(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	const bool drops = json_is_true(json_object_get(arguments, "drops"));
	const json_t *ms = json_object_get(arguments, "ms");
	_cleanup_free_ char *host = own_host_name(context->instance);
	_cleanup_json_ json_t *after = json_object(), *ids = json_object();
	const bool own = context->local || !context->host || !strcmp(context->host, host ?: "");
	struct watching watching = {.context = context,
				    .arguments = arguments,
				    .result = *result = json_array(),
				    .naming.instance = context->instance,
				    .host = host,
				    .nn = -1,
				    .running = true,
				    .after = after,
				    .ids = ids,
				    .left = json_number(arguments, "count") ?: -1};
	int r = filter_read(context->instance, arguments, &watching.filter);

	snprintf(watching.topics, sizeof(watching.topics), "%s%s%s",
		 json_is_true(json_object_get(arguments, "flows")) ? "f" : "", drops ? "d" : "",
		 drops || json_is_true(json_object_get(arguments, "verdicts")) ? "v" : "");
	if (r == 0 && !context->each && watching.left < 0)
		r = fail(-EINVAL, "watch needs \"count\", or a function for each event");
	if (r == 0 && own)
		r = subscribe_to_topics(&watching);
	if (r == 0)
		r = watch_until(&watching,
				ms ? monotonic_ns() + (uint64_t)json_integer_value(ms) * 1000000
				   : UINT64_MAX,
				!own || (host && !context->local && !context->host));
	if (watching.nn >= 0)
		nn_close(watching.nn);
	filter_close(&watching.filter);
	naming_close(&watching.naming);
	return r < 0 ? r : 0;
}

static const struct field events_arguments[] = {
	{"after", IS_OBJECT, "the \"last\" of each earlier answer, by its \"id\""},
	{"topics", IS_STRING, "the letters of the topics; empty: all"},
};

static const struct field watch_arguments[] = {
	FILTER_ARGUMENTS,
	NUMERIC_ARGUMENT,
	{"flows", IS_BOOLEAN, "flows that begin, are confirmed, live on or end"},
	{"verdicts", IS_BOOLEAN, "verdicts of rules with `log`"},
	{"drops", IS_BOOLEAN, "blocked packets; without these three arguments, all events"},
	{"count", IS_INTEGER, "end after so many events"},
	{"ms", IS_INTEGER, "end after this time"},
};

static const struct field watch_fields[] = {
	{"host", IS_STRING, "the event's host, in a cluster"},
	NAME_FIELDS,
	{"note", IS_STRING, "in place of an event: events are missing; dfwctl prints it on stderr"},
};

/* Answers {"id", "last", "missed", "events"}, see subscribers_backlog(). */
const struct operation operation_events = {
	.name = "host-events",
	ARGUMENTS(events_arguments),
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.runner = IN_DFWD,
};

const struct operation operation_watch = {
	.name = "watch",
	.help = "events as they come",
	ARGUMENTS(watch_arguments),
	.returns = "One object a line, with the fields of EVENTS and these:",
	RESULT_ARRAY(watch_fields),
	.run = watch_hosts,
};
