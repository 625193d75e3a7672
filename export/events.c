// SPDX-License-Identifier: GPL-2.0
/* Passes dfwd's events from an exporter's privileged process to its unprivileged worker. */
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>

#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/system/notify.h"
#include "libdfw/control/request.h"
#include "ops/rpc/subscription.h"
#include "export/events.h"
#include "libdfw/pins/event_text.h"
#include "libdfw/control/lost_records.h"
#include "common/base/json.h"
#include "common/base/log.h"

#define AT_ONCE	     4096	     /* an answer to the worker ends once it has so many events */
#define UNREACHED_NS (5 * SECOND_NS) /* longer than a restart of dfwd */
#define REMINDER_NS  (60 * SECOND_NS)

/* ---- The monitor ----------------------------------------------------------------------------- */

static struct subscription subscription = {.exports = true, .nn = -1};

/* The number of the last event that the worker has sent. A file in dfwd's run directory keeps it
 * for the next process of this exporter. */
static struct {
	char path[PATH_MAX];
	uint64_t saved;
	bool has_failed;
} position;

static struct {
	uint64_t since_ns;  /* since when there is no connection to dfwd; 0: there is one */
	uint64_t warned_ns; /* 0: not yet in this outage */
} unreached;

static struct {
	char source[300];
	uint64_t undelivered; /* records that `status` does not know of yet */
	uint64_t noted_ns;
} losses;

/* While a collector is away, each answer loses some. They are noted once a second. */
static void note_undelivered(uint64_t nr)
{
	losses.undelivered += nr;
	if (!losses.undelivered || monotonic_ns() - losses.noted_ns < SECOND_NS)
		return;
	lost_records_note(subscription.instance, losses.source, losses.undelivered,
			  "their receiver did not take them");
	losses.undelivered = 0;
	losses.noted_ns = monotonic_ns();
}

void export_events_resume(const char *instance, const char *exporter, const char *address)
{
	_cleanup_close_ int fd = -1;
	char file[64];

	snprintf(losses.source, sizeof(losses.source), "exporter %s %s", exporter, address);
	snprintf(file, sizeof(file), "export-%s-%016" PRIx64, exporter,
		 hash_bytes(0, address, strlen(address)));
	fd = open(run_path(instance, file, position.path), O_RDONLY | O_CLOEXEC);
	if (fd >= 0 && read(fd, &position.saved, sizeof(position.saved)) == sizeof(position.saved))
		subscription.delivered = position.saved;
}

static void save_position(void)
{
	_cleanup_close_ int fd = -1;
	bool is_written;

	if (position.saved == subscription.delivered)
		return;
	position.saved = subscription.delivered;
	fd = open(position.path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	is_written = fd >= 0 && write(fd, &position.saved, sizeof(position.saved)) > 0;
	if (!is_written && !position.has_failed)
		log_warning("cannot write %s: %m; a restart would lose or repeat records",
			    position.path);
	position.has_failed = !is_written;
}

static void check_connection(void)
{
	const uint64_t now_ns = monotonic_ns();

	if (subscription.nn >= 0) {
		if (unreached.warned_ns) {
			log_notice("dfwd is reached again");
			notify("STATUS=");
		}
		unreached.since_ns = unreached.warned_ns = 0;
		return;
	}
	if (!unreached.since_ns)
		unreached.since_ns = now_ns;
	if (now_ns - unreached.since_ns < UNREACHED_NS ||
	    (unreached.warned_ns && now_ns - unreached.warned_ns < REMINDER_NS))
		return;
	unreached.warned_ns = now_ns;
	log_warning(
		"cannot reach dfwd of the instance %s: nothing is exported; see `dfwctl status`",
		subscription.instance);
	notify("STATUS=cannot reach dfwd: nothing is exported");
}

bool export_events_are_cut_off(void)
{
	return unreached.warned_ns != 0;
}

/* `how` is SIG_BLOCK or SIG_UNBLOCK. */
static void mask_termination(int how)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigprocmask(how, &set, NULL);
}

/* Writes the queued events as lines of JSON, without their nanomsg topic. */
static void write_events(FILE *out)
{
	_cleanup_arena_ struct arena arena = {};
	struct received_events received;

	for (size_t nr = 0; nr < AT_ONCE; nr += received.messages.nr) {
		if (subscription_receive(&subscription, &arena, nr == 0, &received) < 0)
			return;
		if (received.missed) {
			log_warning("%" PRIu64 " events were missed: dfwd no longer had them",
				    received.missed);
			lost_records_note(
				subscription.instance, losses.source, received.missed,
				"it was stopped or too slow, and dfwd no longer had them");
		}
		if (received.messages.nr == 0)
			return;
		list_for_each (message, &received.messages)
			if (strlen(*message) > EVENT_TOPIC_BYTES)
				fprintf(out, "%s\n", *message + EVENT_TOPIC_BYTES);
	}
}

int export_events_answer(const char *instance, const char *rest, char **text, size_t *bytes)
{
	FILE *out = must_have(open_memstream(text, bytes));

	subscription.instance = instance;
	note_undelivered(strtoull(rest, NULL, 10));
	/* The worker asks again when it has sent the last answer's records. Ending before that is
	 * noted would make the next process repeat them. */
	save_position();
	mask_termination(SIG_UNBLOCK);
	write_events(out);
	check_connection();
	if (fclose(out) != 0)
		return -ENOMEM;
	if (*bytes)
		mask_termination(SIG_BLOCK);
	return 0;
}

const struct monitor_request events_requests[] = {{"events", export_events_answer}, {}};

/* ---- The worker ------------------------------------------------------------------------------ */

int export_events_take(int monitor, uint64_t *undelivered,
		       void (*take)(void *data, const struct event_record *event), void *data)
{
	_cleanup_free_ char *text = NULL;
	char request[32];
	size_t bytes;
	int r;

	/* The worker ends with its monitor, which waits until these events are sent. */
	signal(SIGTERM, SIG_IGN);
	snprintf(request, sizeof(request), "events %" PRIu64, *undelivered);
	*undelivered = 0;
	r = export_ask(monitor, request, &text, &bytes);
	for (char *line = text, *end; r == 0 && (end = strchr(line, '\n')); line = end + 1) {
		_cleanup_json_ json_t *json = json_loadb(line, (size_t)(end - line), 0, NULL);
		_cleanup_arena_ struct arena scratch = {};
		struct event_record event;

		if (!json || record_decode(event_record, json, &scratch, &event) < 0)
			continue;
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
