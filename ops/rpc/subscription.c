// SPDX-License-Identifier: GPL-2.0
/* Subscribes to dfwd's events. Events that were dropped because the socket was full are fetched
 * from dfwd's backlog of recent events. */
#include <nanomsg/nn.h>
#include <nanomsg/pubsub.h>

#include "libdfw/control/request.h"
#include "ops/rpc/subscription.h"
#include "ops/flows/watch.h"

#define RECEIVE_BYTES (16 << 20)
#define SHORT_BURST   16  /* a burst of up to this many events cannot have overflowed the socket */
#define RETRY_MS      200 /* the pause after a failed attempt to connect */

/* Asks dfwd for the events after `since`. Returns false if that fails. */
static bool ask_for_backlog(const struct subscription *subscription, struct arena *arena,
			    uint64_t since, struct event_backlog *backlog)
{
	const struct dfw_context context = {.instance = subscription->instance, .local = true};
	const struct event_poll poll = {
		.topics = "", .since = since, .exports = subscription->exports};

	if (operation_invoke(events, &context, arena, &poll, backlog) == 0)
		return true;
	failure_forget();
	return false;
}

/* Finds where a subscriber of exports.sock goes on. A new one begins with the next event. Returns
 * false if dfwd does not answer. */
static bool find_position(struct subscription *subscription)
{
	_cleanup_arena_ struct arena arena = {};
	struct event_backlog backlog;

	if (daemon_running(subscription->instance, DFWD) <= 0 ||
	    !ask_for_backlog(subscription, &arena, INT64_MAX, &backlog))
		return false;
	if (!subscription->delivered)
		subscription->delivered = backlog.last;
	else if (subscription->delivered > backlog.last) /* dfwd has lost its numbers */
		subscription->delivered = EXPORTS_FIRST_SEQUENCE;
	subscription->received = subscription->delivered;
	subscription->is_behind = subscription->delivered != 0;
	return true;
}

int subscription_open(struct subscription *subscription)
{
	const char *file = subscription->exports ? "exports.sock" : "events.sock";
	const int bytes = RECEIVE_BYTES;
	int nn;

	if (subscription->exports && !find_position(subscription))
		return -ECONNREFUSED;
	nn = daemon_socket(subscription->instance, DFWD, NN_SUB, file);
	if (nn < 0)
		return nn;
	/* Gaps in the sequence numbers show losses only if all topics are subscribed. */
	if (nn_setsockopt(nn, NN_SOL_SOCKET, NN_RCVBUF, &bytes, sizeof(bytes)) < 0 ||
	    nn_setsockopt(nn, NN_SUB, NN_SUB_SUBSCRIBE, "", 0) < 0) {
		const int r = -nn_errno();

		nn_close(nn);
		return r;
	}
	subscription->nn = nn;
	return 0;
}

void subscription_close(struct subscription *subscription)
{
	if (subscription->nn >= 0)
		nn_close(subscription->nn);
	subscription->nn = -1;
}

/* Asks dfwd for the events after the last delivered one. Returns false if the caller may go on with
 * the socket's. If dfwd does not answer, exports.sock is closed: the next dfwd has the events. */
static bool fetch_backlog(struct subscription *subscription, struct arena *arena,
			  struct received_events *events)
{
	struct event_backlog backlog;

	if (!ask_for_backlog(subscription, arena, subscription->delivered, &backlog)) {
		if (!subscription->exports)
			return false;
		subscription_close(subscription);
		sleep_ms(RETRY_MS);
		return true;
	}
	if (backlog.last <= subscription->delivered)
		return false;
	subscription->delivered = backlog.last;
	subscription->is_behind = subscription->exports && backlog.events.nr == EVENT_BACKLOG_MAX;
	*events = (struct received_events){backlog.events, backlog.missed};
	return true;
}

/* Returns an event's sequence number without parsing its JSON, or 0. The search cannot match inside
 * a string value, where the quotes would be escaped. */
static uint64_t sequence_of_message(const char *message)
{
	static const char key[] = "\"seq\":";
	const char *found = strstr(message, key);

	if (!found)
		return 0;
	return strtoull(found + strlen(key), NULL, 10);
}

static void take_published(struct subscription *subscription, struct arena *arena,
			   const char *message, struct received_events *events)
{
	const uint64_t sequence = sequence_of_message(message);
	/* The numbers of exports.sock begin anew only with a connection, see find_position(). */
	const bool dfwd_has_restarted =
		!subscription->exports && sequence <= subscription->received;

	subscription->received = sequence;
	subscription->nr_in_burst++;
	if (subscription->delivered && !dfwd_has_restarted) {
		if (sequence <= subscription->delivered)
			return;
		if (sequence > subscription->delivered + 1 &&
		    fetch_backlog(subscription, arena, events))
			return;
		events->missed = sequence - subscription->delivered - 1;
	}
	subscription->delivered = sequence;
	*list_push(arena, &events->messages) = message;
}

/* Asks dfwd for missed events after a long burst. If the socket has dropped the last events of the
 * burst, no later sequence number would reveal the loss. */
static void end_burst(struct subscription *subscription, struct arena *arena,
		      struct received_events *events)
{
	const bool may_have_lost =
		subscription->nr_in_burst > SHORT_BURST && subscription->delivered;

	subscription->received = subscription->delivered;
	if (may_have_lost && subscription->nn >= 0)
		fetch_backlog(subscription, arena, events);
	subscription->nr_in_burst = 0;
}

static bool has_reconnected(const struct subscription *subscription)
{
	return nn_get_statistic(subscription->nn, NN_STAT_ESTABLISHED_CONNECTIONS) > 1;
}

/* nanomsg 1.1.5 reconnects by itself, but keeps the state of the lost connection, and may then
 * refuse every later one. So a lost connection gets a new socket. */
static void close_if_disconnected(struct subscription *subscription)
{
	if (nn_get_statistic(subscription->nn, NN_STAT_CURRENT_CONNECTIONS) == 0 ||
	    (subscription->exports && has_reconnected(subscription)))
		subscription_close(subscription);
}

int subscription_receive(struct subscription *subscription, struct arena *arena, bool wait,
			 struct received_events *events)
{
	*events = (struct received_events){};
	if (subscription->nn < 0 && subscription_open(subscription) < 0) {
		if (wait)
			sleep_ms(RETRY_MS);
		return 0;
	}
	if (subscription->is_behind) {
		subscription->is_behind = false;
		if (fetch_backlog(subscription, arena, events))
			return 0;
	}
	while (events->messages.nr == 0 && subscription->nn >= 0) {
		char *message = NULL;
		const int bytes =
			nn_recv(subscription->nn, &message, NN_MSG, wait ? 0 : NN_DONTWAIT);

		if (bytes < 0 && (nn_errno() == EAGAIN || nn_errno() == EINTR))
			return 0;
		if (bytes < 0 && nn_errno() == ETIMEDOUT) {
			close_if_disconnected(subscription);
			end_burst(subscription, arena, events);
			return 0;
		}
		if (bytes < 0)
			return -nn_errno();
		if (subscription->exports && has_reconnected(subscription)) {
			/* The backlog has this event, too. */
			nn_freemsg(message);
			subscription_close(subscription);
			return 0;
		}
		take_published(subscription, arena, arena_copy(arena, message, (size_t)bytes),
			       events);
		nn_freemsg(message);
	}
	return 0;
}

const struct operation operation_events = {
	.name = "host-events",
	.signature = signature_of_events,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWD,
};
