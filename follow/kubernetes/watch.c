// SPDX-License-Identifier: GPL-2.0
/* Keeps a local cache in sync with the Kubernetes API server: lists each resource in pages, and
 * then watches it. As in client-go, a request that fails for a passing reason is repeated from the
 * same place, and only a place that the server has rejected leads to a new list. */
#include <poll.h>
#include <sodium.h>

#include "common/base/clock.h"
#include "common/base/file.h"
#include "follow/core/follow.h"
#include "common/base/log.h"
#include "follow/kubernetes/watch.h"

#define LONGEST_BYTES (64U << 20) /* maximum size of a response; enough for any single object */
/* limit for a page of a list, which takes far more memory once parsed */
#define PAGE_BYTES   (8U << 20)
#define PAGE_OBJECTS 500
#define LIST_MS	     90000
#define WATCH_S	     300
#define SERVE_MS     20	 /* maximum time spent on one burst of events */
#define MAX_PAUSE_S  300 /* the longest Retry-After that is obeyed */
#define DEFINITIONS  "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

enum { STATUS_OK = 200, STATUS_NOT_FOUND = 404, STATUS_TOO_MANY = 429, STATUS_SERVER_ERROR = 500 };

static json_t *parse_answer(const char *bytes, size_t nr)
{
	_cleanup_arena_ struct arena arena = {};

	return platform_json_parse(arena_copy(&arena, bytes, nr), nr);
}

static void set_cursor(struct kube_stream *stream, const char *text)
{
	free(stream->cursor);
	stream->cursor = text && text[0] ? strdup(text) : NULL;
}

/* ---- Failures -------------------------------------------------------------------------------- */

/* Sets the time of the next request. It is jittered, so that the nodes do not overload a recovering
 * server. */
static void back_off(struct kube_stream *stream, long retry_after_s)
{
	const uint32_t pause_ms = 250U << sooner_of(stream->failures++, 3);
	const int64_t asked_ms = 1000 * sooner_of(retry_after_s, MAX_PAUSE_S);

	stream->due_ms = monotonic_ms() + MAX(pause_ms, asked_ms) + randombytes_uniform(pause_ms);
}

static void repeat_later(struct kube_stream *stream, long status, long retry_after_s,
			 const char *why)
{
	back_off(stream, retry_after_s);
	stream->is_throttled = status == STATUS_TOO_MANY;
	snprintf(stream->why, sizeof(stream->why), "%s", why);
	for (char *at = stream->why; *at; at++)
		if (*at < ' ' || *at > '~')
			*at = '?';
}

/* Lets the next request begin a list of the resource's objects. */
static void rewind_stream(struct kube_stream *stream)
{
	stream->watches = stream->awaits_definition = false;
	kube_table_clear(&stream->listed);
	set_cursor(stream, NULL);
}

static void list_anew(struct kube_stream *stream, const char *why)
{
	repeat_later(stream, 0, 0, why);
	rewind_stream(stream);
	stream->whole = false;
}

static void request_failed(struct kube_stream *stream, const struct http_result *result,
			   const char *message)
{
	if (result->error)
		repeat_later(stream, 0, 0, result->text);
	else if (result->status == STATUS_TOO_MANY || result->retry_after_s > 0)
		repeat_later(stream, result->status, result->retry_after_s, message);
	else if (result->status >= STATUS_SERVER_ERROR && !stream->watches)
		repeat_later(stream, result->status, 0, message);
	else
		list_anew(stream, message);
}

static void note_success(struct kube_stream *stream)
{
	stream->is_throttled = false;
	stream->why[0] = '\0';
}

/* ---- Custom resources that are missing ------------------------------------------------------- */

/* Tries the resource's next API version, or else asks for its definition. */
static void miss_version(struct kube_stream *stream)
{
	unsigned int nr = 1;

	while (stream->resource->versions[nr])
		nr++;
	stream->version = (stream->version + 1) % nr;
	if (++stream->misses < nr)
		return;
	stream->misses = stream->version = 0;
	stream->awaits_definition = true;
}

static bool is_established(const json_t *definition)
{
	EACH_ELEMENT (condition, JSON_AT(definition, "status", "conditions"))
		if (streq(TEXT_AT(condition, "type"), "Established"))
			return streq(TEXT_AT(condition, "status"), "True");
	return false;
}

static bool serves_known_version(const struct kube_resource *resource, const json_t *definition)
{
	EACH_ELEMENT (version, JSON_AT(definition, "spec", "versions"))
		for (const char *const *known = resource->versions; *known; known++)
			if (json_is_true(JSON_AT(version, "served")) &&
			    streq(TEXT_AT(version, "name"), *known))
				return true;
	return false;
}

/* If the definition exists, the objects may live on in a version unknown to dfw, so the stored ones
 * are kept. */
static void take_definition(struct kube_stream *stream, const json_t *page)
{
	const json_t *definition = json_array_get(JSON_AT(page, "items"), 0);
	const bool exists = is_established(definition);

	/* It is newer than the refusal of the list, or that came from another API server. */
	if (exists && serves_known_version(stream->resource, definition)) {
		rewind_stream(stream);
		back_off(stream, 0);
		return;
	}
	stream->foreign = exists;
	if (!exists)
		kube_table_replace(stream->table, stream->resource, &(struct kube_table){});
	set_cursor(stream, TEXT_AT(page, "metadata", "resourceVersion"));
	stream->whole = stream->watches = true;
}

/* A server without any definitions cannot announce the resource, and is asked again rarely. */
static void miss_definitions(struct kube_stream *stream)
{
	note_success(stream);
	take_definition(stream, NULL);
	rewind_stream(stream);
	stream->due_ms = monotonic_ms() + 1000L * WATCH_S;
}

/* ---- Lists and watches ----------------------------------------------------------------------- */

static void take_page(struct kube_stream *stream, const json_t *page)
{
	const char *next_page = TEXT_AT(page, "metadata", "continue");

	stream->foreign = false;
	stream->misses = 0;
	EACH_ELEMENT (object, JSON_AT(page, "items"))
		kube_table_put(&stream->listed, stream->resource, object, false);
	if (*next_page) {
		stream->failures = 0;
		set_cursor(stream, next_page);
		return;
	}
	set_cursor(stream, TEXT_AT(page, "metadata", "resourceVersion"));
	kube_table_replace(stream->table, stream->resource, &stream->listed);
	stream->whole = stream->watches = true;
}

static bool is_list(const struct http_result *result, const json_t *page)
{
	return result->status == STATUS_OK && json_is_array(JSON_AT(page, "items")) &&
	       *TEXT_AT(page, "metadata", "resourceVersion");
}

static void on_list_page(void *data, const struct http_result *result)
{
	struct kube_stream *stream = data;
	const bool splits =
		stream->page > 1 && (result->error == -EMSGSIZE || result->nr > PAGE_BYTES);
	const bool is_missing =
		result->status == STATUS_NOT_FOUND && stream->resource->custom && !stream->cursor;
	_cleanup_json_ json_t *page =
		result->error || splits ? NULL : parse_answer(result->body, result->nr);

	stream->call = NULL;
	if (splits) {
		stream->page = (stream->page + 3) / 4;
	} else if (is_missing && stream->awaits_definition) {
		miss_definitions(stream);
	} else if (is_missing) {
		miss_version(stream);
	} else if (!is_list(result, page)) {
		request_failed(stream, result,
			       json_text_or(page, "message", "the answer is no list"));
	} else if (stream->awaits_definition) {
		note_success(stream);
		take_definition(stream, page);
	} else {
		if (result->nr < PAGE_BYTES / 4)
			stream->page = MIN(2 * stream->page, PAGE_OBJECTS);
		note_success(stream);
		take_page(stream, page);
	}
}

/* Handles the Status of an event of the type ERROR. */
static void take_watch_error(struct kube_stream *stream, const json_t *status)
{
	const char *message = json_text_or(status, "message", "an event is not valid");

	stream->abandons_call = true;
	if (json_number(status, "code") == STATUS_TOO_MANY)
		repeat_later(stream, STATUS_TOO_MANY,
			     json_number(JSON_AT(status, "details"), "retryAfterSeconds"), message);
	else
		list_anew(stream, message);
}

static void on_watch_line(void *data, const char *line, size_t nr)
{
	struct kube_stream *stream = data;
	_cleanup_json_ json_t *event = parse_answer(line, nr);
	const json_t *object = json_object_get(event, "object");
	const char *type = json_text_or(event, "type", "ERROR");
	const char *version = TEXT_AT(object, "metadata", "resourceVersion");

	if (stream->abandons_call)
		return;
	if (http_status(stream->call) != STATUS_OK) {
		snprintf(stream->refusal, sizeof(stream->refusal), "%s", TEXT_AT(event, "message"));
		return;
	}
	if (streq(type, "ERROR") || !*version) {
		take_watch_error(stream, object);
		return;
	}
	set_cursor(stream, version);
	stream->failures = 0;
	if (streq(type, "BOOKMARK"))
		return;
	if (stream->awaits_definition) {
		stream->abandons_call = true;
		rewind_stream(stream);
	} else {
		kube_table_put(stream->table, stream->resource, object, streq(type, "DELETED"));
	}
}

static void on_watch_end(void *data, const struct http_result *result)
{
	struct kube_stream *stream = data;

	stream->call = NULL;
	if (stream->abandons_call)
		return;
	if (result->error || result->status != STATUS_OK)
		request_failed(stream, result,
			       *stream->refusal ? stream->refusal : "the watch is refused");
	else
		note_success(stream);
}

/* ---- Requests -------------------------------------------------------------------------------- */

int kube_watch_authorize(const struct kube_watch *watch)
{
	_cleanup_arena_ struct arena arena = {};
	_cleanup_free_ char *token = NULL;
	size_t bytes;
	int r;

	if (!watch->token_file)
		return 0;
	r = file_read(watch->token_file, 64 << 10, &token, &bytes);
	if (r < 0)
		return fail_errno(r, "%s", watch->token_file);
	token[strcspn(token, " \r\n")] = '\0';
	http_authorize(watch->http, arena_printf(&arena, "Bearer %s", token));
	return 0;
}

/* Returns the URL of the stream's collection, ready for further parameters. */
static const char *collection_path(struct arena *arena, const struct kube_stream *stream)
{
	const struct kube_resource *resource = stream->resource;

	if (stream->awaits_definition)
		return arena_printf(arena, "%s?fieldSelector=metadata.name%%3D%s.%s&", DEFINITIONS,
				    resource->name, resource->group + strlen("apis/"));
	return arena_printf(arena, "/%s/%s/%s?", resource->group,
			    resource->versions[stream->version], resource->name);
}

static const char *request_path(struct arena *arena, const struct kube_stream *stream)
{
	const char *cursor = http_escape(arena, string_or(stream->cursor, ""));
	const char *collection = collection_path(arena, stream);

	if (stream->watches)
		return arena_printf(
			arena,
			"%swatch=1&allowWatchBookmarks=1&timeoutSeconds=%d&resourceVersion=%s",
			collection, WATCH_S, cursor);
	return arena_printf(arena, "%slimit=%u&continue=%s", collection, stream->page, cursor);
}

static int begin_stream(struct kube_stream *stream)
{
	_cleanup_arena_ struct arena arena = {};
	struct http *http = stream->watch->http;
	const int r = kube_watch_authorize(stream->watch);

	if (r < 0)
		return r;
	stream->refusal[0] = '\0';
	/* List again if there is no resourceVersion, since a watch from now on would miss earlier
	 * deletions. */
	if (!stream->cursor)
		stream->watches = false;
	if (!stream->watches)
		return http_get(http, 0, request_path(&arena, stream), LIST_MS, NULL, on_list_page,
				stream, &stream->call);
	/* A server that ends each watch at once must not be asked without a pause. */
	stream->due_ms = monotonic_ms() + 1000;
	return http_get(http, 0, request_path(&arena, stream), 1000L * WATCH_S + 30000,
			on_watch_line, on_watch_end, stream, &stream->call);
}

static void advance_stream(struct kube_stream *stream, int64_t now_ms)
{
	int r;

	if (stream->abandons_call)
		http_cancel(TAKE_PTR(stream->call));
	stream->abandons_call = false;
	if (stream->call && stream->watches && http_status(stream->call) == STATUS_OK)
		note_success(stream);
	if (stream->call || stream->due_ms > now_ms)
		return;
	r = begin_stream(stream);
	if (r < 0)
		repeat_later(stream, 0, 0, failure_text(r));
}

/* Returns 0 if the store is in sync, or fail(). A failure is named before a delay. */
static int check_streams(const struct kube_watch *watch)
{
	const struct kube_stream *throttled = NULL;
	bool is_starting = false;

	for (size_t i = 0; i < watch->nr_streams; i++) {
		const struct kube_stream *stream = &watch->streams[i];

		if (stream->is_throttled)
			throttled = stream;
		else if (stream->why[0])
			return fail(-EIO, "the API server does not give the %s: %s",
				    stream->resource->name, stream->why);
		if (!stream->whole || (stream->watches && !stream->call))
			is_starting = true;
	}
	if (throttled)
		return fail_quietly(-EINPROGRESS, "the API server is too busy to give the %s: %s",
				    throttled->resource->name, throttled->why);
	if (is_starting)
		return fail_quietly(-EINPROGRESS, "dfw-follow waits for the API server");
	return 0;
}

int kube_watch_serve(struct kube_watch *watch, long *wait_ms)
{
	const int64_t now_ms = monotonic_ms();
	int64_t next_ms = now_ms + 1000;

	do
		http_serve(watch->http, monotonic_ms());
	while (poll(&(struct pollfd){http_fd(watch->http), POLLIN, 0}, 1, 0) > 0 &&
	       monotonic_ms() - now_ms < SERVE_MS);
	for (size_t i = 0; i < watch->nr_streams; i++) {
		struct kube_stream *stream = &watch->streams[i];

		advance_stream(stream, now_ms);
		if (!stream->call)
			next_ms = sooner_of(next_ms, stream->due_ms);
	}
	next_ms = sooner_of(next_ms, http_next(watch->http));
	*wait_ms = (long)MAX(next_ms - now_ms, 0);
	return check_streams(watch);
}

static int open_api_server(struct kube_watch *watch, const struct follow *follow)
{
	const char *host = getenv("KUBERNETES_SERVICE_HOST"), *server, *error;
	const char *certificate = follow_setting(follow, "certificate", NULL);
	const struct http_config config = {
		.urls = &server,
		.nr_urls = 1,
		.ca_file = follow_setting(follow, "ca", KUBE_ACCOUNT "ca.crt"),
		.certificate_file = certificate,
		.key_file = follow_setting(follow, "key", certificate),
		.connect_ms = 10000,
		.longest = LONGEST_BYTES,
	};
	char url[300] = "";

	if (host)
		snprintf(url, sizeof(url), strchr(host, ':') ? "https://[%s]:%s" : "https://%s:%s",
			 host, string_or(getenv("KUBERNETES_SERVICE_PORT"), "443"));
	server = follow_setting(follow, "server", url);
	error = strncmp(server, "https://", 8) == 0 ? http_url_error(server) : "it is missing";
	if (error)
		return fail(-EINVAL, "give server=https://HOST:PORT: %s", error);
	watch->token_file =
		follow_setting(follow, "token", certificate ? NULL : KUBE_ACCOUNT "token");
	return http_open(&config, &watch->http);
}

int kube_watch_open(struct kube_watch *watch, const struct follow *follow, bool pod_network)
{
	watch->store.has_pod_network = pod_network;
	for (size_t i = 0; i < KUBE_KINDS; i++)
		if (pod_network || kube_resources[i].secondary)
			watch->streams[watch->nr_streams++] =
				(struct kube_stream){.watch = watch,
						     .resource = &kube_resources[i],
						     .table = &watch->store.tables[i],
						     .page = PAGE_OBJECTS};
	return open_api_server(watch, follow);
}

void kube_watch_close(struct kube_watch *watch)
{
	http_close(watch->http);
	for (size_t i = 0; i < watch->nr_streams; i++) {
		kube_table_clear(&watch->streams[i].listed);
		free(watch->streams[i].cursor);
	}
	kube_store_free(&watch->store);
}
