// SPDX-License-Identifier: GPL-2.0
/* Keeps a copy of a container engine's state. It subscribes to the events before it reads anything,
 * so that no change is missed. Each container is read by a request of its own, so that one which
 * hangs or is too large does not hide the others.
 *
 * The overview is the rest of that state: the engine's networks, projects and list of
 * containers. */
#include "common/base/clock.h"
#include "follow/containers/watch.h"

#define LONGEST_BYTES (32U << 20)
#define REQUEST_MS    15000
#define RETRY_MS      1000
/* The interval at which everything is read again. Events alone are not enough: engines drop them
 * for a slow client, and Podman can be configured to send none. */
#define REFRESH_MS   60000
#define MAX_REQUESTS 8

/* Returns a value that lives as long as the arena, or NULL. */
static json_t *parse_into(struct arena *arena, const char *bytes, size_t nr)
{
	_cleanup_arena_ struct arena scratch = {};
	json_t *json = platform_json_parse(arena_copy(&scratch, string_or(bytes, ""), nr), nr);

	return arena_take_json(arena, json);
}

static void describe_failure(const struct http_result *result, char *text, size_t bytes)
{
	if (result->error)
		snprintf(text, bytes, "%s", result->text);
	else if (result->status != 200)
		snprintf(text, bytes, "HTTP status %ld", result->status);
	else
		snprintf(text, bytes, "the answer is not valid");
}

static void break_watch(struct engine_watch *watch, const char *why)
{
	watch->is_broken = true;
	snprintf(watch->why, sizeof(watch->why), "%s", why);
}

void engine_watch_refresh(struct engine_watch *watch)
{
	watch->overview_due_ms = 0;
	watch->refresh_due_ms = 0;
}

void engine_watch_refresh_overview(struct engine_watch *watch, int64_t ms)
{
	watch->overview_due_ms = MIN(watch->overview_due_ms, monotonic_ms() + ms);
}

/* ---- Containers ------------------------------------------------------------------------------ */

static void free_watched(void *data)
{
	struct watched_container *watched = data;

	http_cancel(watched->call);
	counted_unref(watched->container);
	free(watched);
}

static void schedule_container(struct engine_watch *watch, const char *path)
{
	struct watched_container *watched = dict_ensure(&watch->containers, path, free_watched);

	watched->watch = watch;
	watched->due_ms = 0;
}

/* Returns a reference-counted container, or NULL if the request has failed. */
static struct container *decode_container(const struct engine_watch *watch,
					  const struct http_result *result)
{
	_cleanup_counted_ struct container *container = counted_new(struct container);
	struct arena *arena = counted_arena(container);

	if (result->error || result->status != 200)
		return NULL;
	counted_hold(arena, watch->overview);
	if (!watch->engine->decode_container(
		    arena, watch->overview, parse_into(arena, result->body, result->nr), container))
		return NULL;
	return TAKE_PTR(container);
}

static void on_container(void *data, const struct http_result *result)
{
	struct watched_container *watched = data;
	struct container *container = decode_container(watched->watch, result);

	watched->call = NULL;
	if (result->error == -ECONNREFUSED) {
		break_watch(watched->watch, result->text);
		return;
	}
	watched->watch->changed = true;
	watched->was_asked = true;
	watched->is_gone = !result->error && result->status == 404;
	if (container) {
		counted_unref(watched->container);
		watched->container = container;
	}
	if (container || watched->is_gone) {
		watched->failures = 0;
		return;
	}
	watched->failures++;
	watched->due_ms = MIN(watched->due_ms, monotonic_ms() + RETRY_MS);
	describe_failure(result, watched->why, sizeof(watched->why));
}

static size_t count_requests(const struct engine_watch *watch)
{
	size_t nr = 0;

	dict_for_each (watched, &watch->containers)
		if (watched->call)
			nr++;
	return nr;
}

/* Requests the containers that are due. Retries get only half of the connections, so that
 * containers which hang cannot hold up the others. */
static int request_containers(struct engine_watch *watch)
{
	size_t nr = count_requests(watch);
	const int64_t now = monotonic_ms();

	dict_for_each (watched, &watch->containers) {
		const size_t limit = watched->failures ? MAX_REQUESTS / 2 : MAX_REQUESTS;
		int r;

		if (watched->call || watched->due_ms > now || nr >= limit)
			continue;
		watched->due_ms = INT64_MAX;
		r = http_get(watch->http, 0, dict_key(watched), REQUEST_MS, NULL, on_container,
			     watched, &watched->call);
		if (r < 0)
			return r;
		nr++;
	}
	return 0;
}

/* ---- The overview ---------------------------------------------------------------------------- */

static bool decode_overview(struct engine_watch *watch, const struct http_result *result)
{
	struct arena *arena = counted_arena(watch->next_overview);

	if (result->error)
		return false;
	if (result->status != 200)
		return result->status == 404 && watch->request->is_optional;
	return watch->request->decode(arena, parse_into(arena, result->body, result->nr),
				      watch->next_overview);
}

static void on_overview(void *data, const struct http_result *result)
{
	struct engine_watch *watch = data;
	const struct engine_overview *overview = watch->next_overview;

	watch->overview_call = NULL;
	if (!decode_overview(watch, result)) {
		describe_failure(result, watch->why, sizeof(watch->why));
		watch->is_broken = true;
		return;
	}
	watch->request++;
	if (watch->request->path)
		return;
	counted_unref(watch->overview);
	watch->overview = TAKE_PTR(watch->next_overview);
	watch->changed = true;
	if (!watch->refreshes)
		return;
	/* Read all known containers again, even those missing from the list, which may be newer
	 * than it. A container counts as deleted only when its own request returns 404. */
	dict_for_each (watched, &watch->containers)
		watched->due_ms = 0;
	list_for_each (path, &overview->containers)
		schedule_container(watch, *path);
}

static int request_overview(struct engine_watch *watch)
{
	if (!watch->next_overview) {
		watch->next_overview = counted_new(struct engine_overview);
		watch->request = watch->engine->requests;
		watch->next_overview->serial = ++watch->nr_overviews;
		watch->refreshes = watch->refresh_due_ms <= monotonic_ms();
		if (watch->refreshes)
			watch->refresh_due_ms = monotonic_ms() + REFRESH_MS;
		watch->overview_due_ms = watch->refresh_due_ms;
	}
	if (watch->overview_call)
		return 0;
	return http_get(watch->http, 0, watch->request->path, REQUEST_MS, NULL, on_overview, watch,
			&watch->overview_call);
}

/* ---- Events ---------------------------------------------------------------------------------- */

static void on_event(void *data, const char *line, size_t nr)
{
	_cleanup_arena_ struct arena arena = {};
	struct engine_watch *watch = data;
	const json_t *event = parse_into(&arena, line, nr);
	const struct engine_change change = watch->engine->decode_event(&arena, event);

	if (!event || change.everything)
		engine_watch_refresh(watch);
	if (change.container)
		schedule_container(watch, change.container);
}

static bool begins_stream(long status)
{
	return status == 200 || status == HTTP_SWITCHING_PROTOCOLS;
}

static void on_events_end(void *data, const struct http_result *result)
{
	struct engine_watch *watch = data;

	watch->events = NULL;
	break_watch(watch, "its stream of events has ended");
	if (!begins_stream(result->status))
		describe_failure(result, watch->why, sizeof(watch->why));
}

static bool is_subscribed(const struct engine_watch *watch)
{
	return watch->events && begins_stream(http_status(watch->events));
}

static int subscribe(struct engine_watch *watch)
{
	if (watch->events && monotonic_ms() > watch->connect_ms + REQUEST_MS)
		return fail(-ETIMEDOUT, "it does not answer");
	if (watch->events || monotonic_ms() < watch->connect_ms)
		return 0;
	watch->connect_ms = monotonic_ms();
	return http_get(watch->http, 0, watch->engine->events_path, 0, on_event, on_events_end,
			watch, &watch->events);
}

/* ---- The loop -------------------------------------------------------------------------------- */

static void cancel_all(struct engine_watch *watch)
{
	http_cancel(TAKE_PTR(watch->events));
	http_cancel(TAKE_PTR(watch->overview_call));
	counted_unref(TAKE_PTR(watch->next_overview));
	counted_unref(TAKE_PTR(watch->overview));
	dict_for_each (watched, &watch->containers) {
		http_cancel(TAKE_PTR(watched->call));
		watched->was_asked = false;
		watched->failures = 0;
	}
	watch->is_broken = false;
	watch->is_whole = false;
	engine_watch_refresh(watch);
	watch->connect_ms = monotonic_ms() + RETRY_MS;
}

static int start_requests(struct engine_watch *watch)
{
	int r = 0;

	if (!is_subscribed(watch))
		return subscribe(watch);
	if (watch->overview)
		r = request_containers(watch);
	if (r < 0)
		return r;
	/* A new overview may cause all containers to be read again. Start one only when a
	 * connection is free, so that the containers still waiting from the last overview are read
	 * first. */
	if (watch->next_overview ||
	    (watch->overview_due_ms <= monotonic_ms() && count_requests(watch) < MAX_REQUESTS))
		return request_overview(watch);
	return 0;
}

static bool is_busy(const struct engine_watch *watch)
{
	dict_for_each (watched, &watch->containers)
		if (watched->call && !watched->failures)
			return true;
	return watch->next_overview != NULL;
}

static bool has_read_everything(const struct engine_watch *watch)
{
	dict_for_each (watched, &watch->containers)
		if (!watched->was_asked)
			return false;
	return watch->overview != NULL;
}

static void forget_gone(struct engine_watch *watch)
{
	dict_for_each (watched, &watch->containers) {
		if (watched->is_gone) {
			dict_remove(&watch->containers, dict_key(watched));
			watch->changed = true;
		}
	}
}

int engine_watch_serve(struct engine_watch *watch, long *wait_ms)
{
	int r = 0;

	http_serve(watch->http, monotonic_ms());
	if (!watch->is_broken)
		r = start_requests(watch);
	if (r < 0)
		break_watch(watch, failure_text(r));
	if (watch->is_broken)
		cancel_all(watch);
	*wait_ms = (long)MAX(MIN(http_next(watch->http) - monotonic_ms(), RETRY_MS), 0);

	if (has_read_everything(watch)) {
		watch->is_whole = true;
		watch->why[0] = '\0';
	}
	if (watch->why[0])
		return fail(-EIO, "%s", watch->why);
	if (!watch->is_whole)
		return -EINPROGRESS;
	if (!is_busy(watch))
		forget_gone(watch);
	return 0;
}

int engine_watch_open(struct engine_watch *watch, const struct engine *engine, const char *socket)
{
	const struct http_config config = {
		.urls = (const char *const[]){"http://localhost"},
		.nr_urls = 1,
		.unix_socket = socket,
		.websocket = engine->uses_websocket,
		.longest = LONGEST_BYTES,
	};

	watch->engine = engine;
	return http_open(&config, &watch->http);
}

void engine_watch_close(struct engine_watch *watch)
{
	cancel_all(watch);
	dict_clear(&watch->containers);
	dict_clear(&watch->unlisted);
	http_close(watch->http);
}
