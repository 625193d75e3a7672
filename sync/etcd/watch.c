// SPDX-License-Identifier: GPL-2.0
/* Watches etcd for a new policy. An event is only a hint to read it again. */
#include <errno.h>

#include "sync/etcd/client.h"

/* A watch of the manifest: a hint that it is time to read. It may be late, wrong or missing. */

#define CREATE_MS 5000	/* a watch that is not created by then is restarted */
#define SOUND_MS  10000 /* a watch that lasted this long resets the backoff */

static void on_line(void *data, const char *line, size_t nr)
{
	struct etcd *etcd = data;
	struct watch *watch = &etcd->watch;
	struct etcd_event event;
	struct etcd_error error;
	int r;

	if (watch->over)
		return;
	r = etcd_event_parse(line, nr, &event, &error);
	if (r < 0) {
		++*(r == -EREMOTEIO ? &etcd->counters.refused : &etcd->counters.bad_answers);
		watch->over = true;
		return;
	}
	if (event.created && !watch->created) {
		watch->created = true;
		etcd->counters.watches++;
	}
	if (event.compacted > 0)
		etcd->counters.compacted++;
	watch->changed |= event.changed;
	watch->over |= event.canceled;
}

static void on_watch_done(void *data, const struct http_result *result)
{
	struct etcd *etcd = data;

	etcd->watch.call = NULL;
	etcd->watch.over = true;
	if (result->error == -EMSGSIZE)
		etcd->counters.oversized++;
}

static void begin_watch(struct etcd *etcd)
{
	struct watch *watch = &etcd->watch;
	_cleanup_json_ json_t *request = NULL;
	char key[KEY_LEN];
	char *body;

	key_of(etcd, key, "manifest");
	request = etcd_watch(key, etcd->store_revision + 1);
	body = request ? json_dumps(request, JSON_COMPACT) : NULL;
	watch->created = watch->changed = watch->over = false;
	watch->begun_ms = etcd->now_ms;
	if (!body || http_stream(etcd->http, etcd->endpoint, "/v3/watch", body, on_line,
				 on_watch_done, etcd, &watch->call) < 0)
		watch->over = true;
}

/* Acts on the received lines, since on_line must not begin calls. */
void watch_serve(struct etcd *etcd)
{
	struct watch *watch = &etcd->watch;

	if (watch->changed) {
		watch->changed = false;
		etcd->periodic = false;
		want_job(etcd, JOB_READ);
	}
	if (watch->call && !watch->created && etcd->now_ms - watch->begun_ms >= CREATE_MS)
		watch->over = true;
	if (watch->over && watch->begun_ms) {
		/* The next watch comes with a read, which finds the changes in between. */
		watch_end(etcd);
		if (etcd->now_ms - watch->begun_ms < SOUND_MS)
			watch->failures = watch->failures + 1;
		else
			watch->failures = 1;
		watch->retry_ms = etcd->now_ms + backoff(etcd, watch->failures);
		watch->begun_ms = 0;
	}
	if (!watch->begun_ms && etcd->reachable && etcd->now_ms >= watch->retry_ms) {
		begin_watch(etcd);
		etcd->periodic = false;
		want_job(etcd, JOB_READ);
	}
}

int64_t watch_next(const struct etcd *etcd)
{
	const struct watch *watch = &etcd->watch;

	if (!watch->begun_ms)
		return etcd->reachable ? watch->retry_ms : INT64_MAX;
	if (watch->over || watch->changed)
		return etcd->now_ms;
	return watch->created ? INT64_MAX : watch->begun_ms + CREATE_MS;
}
