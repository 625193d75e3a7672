// SPDX-License-Identifier: GPL-2.0
/* Keeps a local cache in sync with the Kubernetes API server: lists each resource in pages, and
 * then watches it. */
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
#define ABSENT_MS    3000 /* polling interval for a custom resource that is not installed */
#define SERVE_MS     20	  /* maximum time spent on one burst of events */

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

/* Restarts with a full list. The retry is jittered, so that the nodes do not overload a recovering
 * server. */
static void stream_failed(struct kube_stream *stream, const char *why)
{
	const uint32_t pause_ms = 250U << sooner_of(stream->failures++, 3);

	snprintf(stream->why, sizeof(stream->why), "%s", why);
	for (char *at = stream->why; *at; at++)
		if (*at < ' ' || *at > '~')
			*at = '?';
	stream->whole = stream->watches = false;
	stream->due_ms = monotonic_ms() + pause_ms + randombytes_uniform(pause_ms);
	kube_table_clear(&stream->listed);
	set_cursor(stream, NULL);
}

static void end_list(struct kube_stream *stream)
{
	stream->misses = 0;
	stream->whole = true;
	stream->why[0] = '\0';
}

/* Tries the resource's next API version. If none is left, the resource counts as absent. But if its
 * API group exists, the objects may live on in a version unknown to dfw, so the stored ones are
 * kept. */
static void miss_version(struct kube_stream *stream, bool exists)
{
	const char *const *versions = stream->resource->versions;
	unsigned int nr = 1;

	while (versions[nr])
		nr++;
	if (!versions[stream->version][0])
		stream->foreign = exists;
	stream->version = (stream->version + 1) % nr;
	if (++stream->misses < nr)
		return;
	if (!stream->foreign)
		kube_table_replace(stream->table, stream->resource, &(struct kube_table){});
	end_list(stream);
	stream->version = 0;
	stream->due_ms = monotonic_ms() + ABSENT_MS;
}

static void take_page(struct kube_stream *stream, const json_t *page)
{
	const char *next_page = TEXT_AT(page, "metadata", "continue");

	stream->foreign = false;
	EACH_ELEMENT (object, JSON_AT(page, "items"))
		kube_table_put(&stream->listed, stream->resource, object, false);
	stream->watches = !*next_page;
	if (*next_page) {
		set_cursor(stream, next_page);
		return;
	}
	set_cursor(stream, TEXT_AT(page, "metadata", "resourceVersion"));
	kube_table_replace(stream->table, stream->resource, &stream->listed);
	end_list(stream);
}

static void on_list_page(void *data, const struct http_result *result)
{
	struct kube_stream *stream = data;
	const bool splits =
		stream->page > 1 && (result->error == -EMSGSIZE || result->nr > PAGE_BYTES);
	const bool asks_group = !stream->resource->versions[stream->version][0];
	_cleanup_json_ json_t *page =
		result->error || splits ? NULL : parse_answer(result->body, result->nr);
	const json_t *metadata = json_object_get(page, "metadata");

	stream->call = NULL;
	if (splits) {
		stream->page = (stream->page + 3) / 4;
	} else if (result->error) {
		stream_failed(stream, result->text);
	} else if (asks_group ||
		   (result->status == 404 && stream->resource->custom && !stream->cursor)) {
		miss_version(stream, result->status == 200);
	} else if (result->status != 200 || !json_is_array(json_object_get(page, "items")) ||
		   !*json_text_or(metadata, "resourceVersion", "")) {
		stream_failed(stream, json_text_or(page, "message", "the answer is no list"));
	} else {
		if (result->nr < PAGE_BYTES / 4)
			stream->page = MIN(2 * stream->page, PAGE_OBJECTS);
		take_page(stream, page);
	}
}

/* Handles one line of a watch. An error arrives either as an ERROR event, or as the body of a
 * response whose HTTP status is not 200. */
static void on_watch_line(void *data, const char *line, size_t nr)
{
	struct kube_stream *stream = data;
	_cleanup_json_ json_t *event = parse_answer(line, nr);
	const json_t *object = json_object_get(event, "object");
	const char *type = json_text_or(event, "type", "ERROR");
	const char *version = json_text(json_object_get(object, "metadata"), "resourceVersion");

	if (!stream->watches)
		return;
	if (strcmp(type, "ERROR") == 0 || !version) {
		stream_failed(stream,
			      json_text_or(object ?: event, "message", "an event is not valid"));
		return;
	}
	if (strcmp(type, "BOOKMARK") != 0)
		kube_table_put(stream->table, stream->resource, object, streq(type, "DELETED"));
	set_cursor(stream, version);
	stream->failures = 0;
}

static void on_watch_end(void *data, const struct http_result *result)
{
	struct kube_stream *stream = data;

	stream->call = NULL;
	if (stream->watches && (result->error || result->status != 200))
		stream_failed(stream, result->error ? result->text : "the watch is refused");
}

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

static const char *request_path(struct arena *arena, const struct kube_stream *stream)
{
	const struct kube_resource *resource = stream->resource;
	const char *version = resource->versions[stream->version];
	const char *cursor = http_escape(arena, string_or(stream->cursor, ""));

	if (!*version)
		return arena_printf(arena, "/%s", resource->group);
	if (stream->watches)
		return arena_printf(arena,
				    "/%s/%s/%s?watch=1&allowWatchBookmarks=1&timeoutSeconds=%d&"
				    "resourceVersion=%s",
				    resource->group, version, resource->name, WATCH_S, cursor);
	return arena_printf(arena, "/%s/%s/%s?limit=%u&continue=%s", resource->group, version,
			    resource->name, stream->page, cursor);
}

static int begin_stream(struct kube_stream *stream)
{
	_cleanup_arena_ struct arena arena = {};
	struct http *http = stream->watch->http;
	const int r = kube_watch_authorize(stream->watch);

	if (r < 0)
		return r;
	/* List again if there is no resourceVersion, since a watch from now on would miss earlier
	 * deletions. */
	if (!stream->cursor)
		stream->watches = false;
	if (!stream->watches) {
		stream->due_ms = 0;
		return http_get(http, 0, request_path(&arena, stream), LIST_MS, NULL, on_list_page,
				stream, &stream->call);
	}
	/* A server that ends each watch at once must not be asked without a pause. */
	stream->due_ms = monotonic_ms() + 1000;
	return http_get(http, 0, request_path(&arena, stream), 1000L * WATCH_S + 30000,
			on_watch_line, on_watch_end, stream, &stream->call);
}

int kube_watch_serve(struct kube_watch *watch, long *wait_ms)
{
	const int64_t now_ms = monotonic_ms();
	int64_t next_ms = now_ms + 1000;
	int r = 0;

	do
		http_serve(watch->http, monotonic_ms());
	while (poll(&(struct pollfd){http_fd(watch->http), POLLIN, 0}, 1, 0) > 0 &&
	       monotonic_ms() - now_ms < SERVE_MS);
	for (size_t i = 0; i < watch->nr_streams; i++) {
		struct kube_stream *stream = &watch->streams[i];
		int begun;

		if (!stream->whole && stream->call && stream->due_ms)
			http_cancel(TAKE_PTR(stream->call));
		if (!stream->call && stream->due_ms <= now_ms && (begun = begin_stream(stream)) < 0)
			stream_failed(stream, failure_text(begun));
		if (!stream->call)
			next_ms = sooner_of(next_ms, stream->due_ms);
		if (stream->why[0])
			r = -EIO;
		else if (!r && (!stream->whole || (stream->watches && !stream->call)))
			r = -EINPROGRESS;
	}
	next_ms = sooner_of(next_ms, http_next(watch->http));
	*wait_ms = (long)MAX(next_ms - now_ms, 0);
	for (size_t i = 0; i < watch->nr_streams; i++)
		if (watch->streams[i].why[0])
			return fail(r, "the API server does not give the %s: %s",
				    watch->streams[i].resource->name, watch->streams[i].why);
	return r;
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
