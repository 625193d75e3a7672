// SPDX-License-Identifier: GPL-2.0
/* The HTTP client of dfwctl, dfw-api, dfw-follow and the etcd store: a wrapper of libcurl. */
#include <curl/curl.h>
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <sodium.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>

#include "common/base/arena.h"
#include "common/base/clock.h"
#include "common/base/file.h"
#include "common/system/http_client.h"
#include "common/base/log.h"
#include "common/base/util.h"
#include "common/system/websocket.h"

#define CONNECT_MS     1500
#define KEEPALIVE_S    10L
#define CONNECTIONS    4L
#define EVENTS_AT_ONCE 8
#define PEM_MAX	       (1 << 20)

struct pem {
	char *bytes;
	size_t nr;
};

struct http {
	CURLM *multi;
	int epoll;
	int64_t now_ms;
	int64_t timer_ms; /* libcurl's next timeout; INT64_MAX: none */
	char *urls[HTTP_URLS_MAX];
	size_t nr_urls;
	struct pem ca, certificate, key;
	char *token;		   /* the value of the Authorization header, or NULL */
	struct http_config config; /* only its options stay valid, not its URLs and files */
	struct http_call *calls;
};

struct http_call {
	struct http *http;
	struct http_call *next;
	CURL *easy;
	char *url, *request;
	struct curl_slist *headers;
	char *body; /* the answer, or a stream's incomplete line */
	size_t nr, capacity;
	bool gets, puts; /* the method, unless it is POST */
	bool too_long;
	bool has_close_notify;
	int fd; /* the connection of a WebSocket */
	struct websocket websocket;
	char error[CURL_ERROR_SIZE];
	http_line *line; /* called for each line of a streamed response; otherwise NULL */
	http_done *done;
	void *data;
};

/* ---- Loading libcurl ------------------------------------------------------------------------- */

/* libcurl and its dependencies would slow down every start of dfwctl, which rarely needs them, so
 * they are loaded on demand. The daemons are linked with libcurl, and find it loaded already. */
#define CURL_LIBRARY "libcurl.so.4"
#define CURL_FUNCTIONS(X)      \
	X(easy_cleanup)        \
	X(easy_escape)         \
	X(easy_getinfo)        \
	X(easy_header)         \
	X(easy_init)           \
	X(easy_setopt)         \
	X(easy_strerror)       \
	X(free)                \
	X(global_init)         \
	X(multi_add_handle)    \
	X(multi_cleanup)       \
	X(multi_info_read)     \
	X(multi_init)          \
	X(multi_remove_handle) \
	X(multi_setopt)        \
	X(multi_socket_action) \
	X(slist_append)        \
	X(slist_free_all)      \
	X(url)                 \
	X(url_cleanup)         \
	X(url_get)             \
	X(url_set)

#define CURL_MEMBER(name) typeof(&curl_##name) name;
static struct {
	CURL_FUNCTIONS(CURL_MEMBER)
	bool loaded;
} curl;

static int load_libcurl(void)
{
	void *library;

	if (curl.loaded)
		return 0;
	library = dlopen(CURL_LIBRARY, RTLD_NOW);
	curl.loaded = library != NULL;
#define CURL_SYMBOL(name) curl.loaded = curl.loaded && (curl.name = dlsym(library, "curl_" #name));
	CURL_FUNCTIONS(CURL_SYMBOL)
	if (!curl.loaded)
		return fail(-ELIBACC, "HTTP needs libcurl: %s", dlerror());
	return 0;
}

/* ---- libcurl and epoll ----------------------------------------------------------------------- */

static int on_socket(CURL *easy, curl_socket_t fd, int what, void *data, void *socket_data)
{
	const struct http *http = data;
	struct epoll_event event = {.data.fd = fd};

	(void)easy;
	(void)socket_data;
	if (what == CURL_POLL_REMOVE) {
		epoll_ctl(http->epoll, EPOLL_CTL_DEL, fd, NULL);
		return 0;
	}
	event.events = (what & CURL_POLL_IN ? (uint32_t)EPOLLIN : 0) |
		       (what & CURL_POLL_OUT ? (uint32_t)EPOLLOUT : 0);
	if (epoll_ctl(http->epoll, EPOLL_CTL_MOD, fd, &event) < 0 &&
	    epoll_ctl(http->epoll, EPOLL_CTL_ADD, fd, &event) < 0)
		return -1;
	return 0;
}

static int on_timer(CURLM *multi, long timeout_ms, void *data)
{
	struct http *http = data;

	(void)multi;
	http->timer_ms = timeout_ms < 0 ? INT64_MAX : http->now_ms + timeout_ms;
	return 0;
}

/* ---- Answers --------------------------------------------------------------------------------- */

static bool append_to_call(struct http_call *call, const char *bytes, size_t nr)
{
	const size_t default_max = call->line ? HTTP_LINE_MAX : HTTP_ANSWER_MAX;
	const size_t max = call->http->config.longest ? call->http->config.longest : default_max;

	if (nr > max - call->nr) {
		call->too_long = true;
		return false;
	}
	if (call->nr + nr > call->capacity) {
		size_t capacity = call->capacity ? call->capacity : 1024;
		char *body;

		while (capacity < call->nr + nr)
			capacity *= 2;
		body = realloc(call->body, capacity);
		if (!body)
			return false;
		call->body = body;
		call->capacity = capacity;
	}
	memcpy(call->body + call->nr, bytes, nr);
	call->nr += nr;
	return true;
}

static bool append_lines(void *data, const char *bytes, size_t nr)
{
	struct http_call *call = data;
	const char *end;

	while ((end = memchr(bytes, '\n', nr))) {
		size_t length = (size_t)(end - bytes);

		if (!append_to_call(call, bytes, length))
			return false;
		if (call->nr)
			call->line(call->data, call->body, call->nr);
		call->nr = 0;
		bytes += length + 1;
		nr -= length + 1;
	}
	return append_to_call(call, bytes, nr);
}

static size_t on_bytes(char *bytes, size_t size, size_t nr, void *data)
{
	struct http_call *call = data;
	bool taken;

	if (call->websocket.receive && http_status(call) == HTTP_SWITCHING_PROTOCOLS)
		taken = websocket_decode(&call->websocket, bytes, size * nr);
	else if (call->line)
		taken = append_lines(call, bytes, size * nr);
	else
		taken = append_to_call(call, bytes, size * nr);
	if (taken)
		return size * nr;
	return CURL_WRITEFUNC_ERROR;
}

/* libcurl accepts any end of a TLS connection, and shows alerts only in its trace. */
static int on_trace(CURL *easy, curl_infotype type, char *bytes, size_t nr, void *data)
{
	static const char close_notify[] = {1, 0};
	struct http_call *call = data;

	(void)easy;
	if (type == CURLINFO_HEADER_IN)
		call->has_close_notify = false;
	if (type == CURLINFO_SSL_DATA_IN && nr == sizeof(close_notify) &&
	    memcmp(bytes, close_notify, nr) == 0)
		call->has_close_notify = true;
	return 0;
}

static int error_of(const struct http_call *call, CURLcode code)
{
	switch (code) {
	case CURLE_OK:
		return 0;
	case CURLE_COULDNT_RESOLVE_HOST:
	case CURLE_COULDNT_CONNECT:
		return -ECONNREFUSED;
	case CURLE_OPERATION_TIMEDOUT:
		return -ETIMEDOUT;
	case CURLE_GOT_NOTHING:
	case CURLE_PARTIAL_FILE:
	case CURLE_RECV_ERROR:
	case CURLE_SEND_ERROR:
		return -ECONNRESET;
	case CURLE_OUT_OF_MEMORY:
		return -ENOMEM;
	case CURLE_WRITE_ERROR:
		if (call->too_long)
			return -EMSGSIZE;
		if (call->websocket.receive)
			return -ECONNRESET;
		return -ENOMEM;
	default:
		return -EPROTO;
	}
}

/* Erases a string that may contain a password or a token. */
static void wipe(char *text)
{
	if (text)
		sodium_memzero(text, strlen(text));
	free(text);
}

static void call_free(struct http_call *call)
{
	struct http_call **at = &call->http->calls;

	while (*at && *at != call)
		at = &(*at)->next;
	if (*at)
		*at = call->next;
	if (call->easy) {
		curl.multi_remove_handle(call->http->multi, call->easy);
		curl.easy_cleanup(call->easy);
	}
	curl.slist_free_all(call->headers);
	wipe(call->request);
	free(call->url);
	free(call->body);
	free(call);
}

static bool ends_by_closing(CURL *easy)
{
	struct curl_header *encoding;
	curl_off_t length = -1;

	if (curl.easy_header(easy, "Transfer-Encoding", 0, CURLH_HEADER, -1, &encoding) ==
	    CURLHE_OK)
		return !strcasestr(encoding->value, "chunked");
	curl.easy_getinfo(easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
	return length < 0;
}

static void call_end(struct http_call *call, CURLcode code)
{
	struct http_result result = {.error = error_of(call, code),
				     .body = call->body,
				     .nr = call->nr,
				     .text = call->error[0] ? call->error
							    : curl.easy_strerror(code)};
	http_done *done = call->done;
	void *data = call->data;
	curl_off_t retry_after_s = 0;

	curl.easy_getinfo(call->easy, CURLINFO_RESPONSE_CODE, &result.status);
	curl.easy_getinfo(call->easy, CURLINFO_RETRY_AFTER, &retry_after_s);
	result.retry_after_s = (long)retry_after_s;
	result.may_be_cut = !call->has_close_notify && ends_by_closing(call->easy);
	result.untrusted = code == CURLE_PEER_FAILED_VERIFICATION;
	if (call->too_long)
		result.text = "the answer is too long";
	/* The callback may begin the next call, but must not cancel this one. */
	curl.multi_remove_handle(call->http->multi, call->easy);
	done(data, &result);
	call_free(call);
}

static void calls_end(struct http *http)
{
	const CURLMsg *message;
	int left;

	while ((message = curl.multi_info_read(http->multi, &left))) {
		struct http_call *call = NULL;

		if (message->msg != CURLMSG_DONE)
			continue;
		curl.easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &call);
		call_end(call, message->data.result);
	}
}

int http_fd(const struct http *http)
{
	return http->epoll;
}

int64_t http_next(const struct http *http)
{
	return http->timer_ms;
}

void http_serve(struct http *http, int64_t now_ms)
{
	struct epoll_event events[EVENTS_AT_ONCE];
	int nr, running;

	http->now_ms = now_ms;
	nr = epoll_wait(http->epoll, events, EVENTS_AT_ONCE, 0);
	for (int i = 0; i < nr; i++) {
		int what = (events[i].events & EPOLLIN ? CURL_CSELECT_IN : 0) |
			   (events[i].events & EPOLLOUT ? CURL_CSELECT_OUT : 0) |
			   (events[i].events & (EPOLLERR | EPOLLHUP) ? CURL_CSELECT_ERR : 0);

		curl.multi_socket_action(http->multi, events[i].data.fd, what, &running);
	}
	if (http->timer_ms <= now_ms) {
		http->timer_ms = INT64_MAX;
		curl.multi_socket_action(http->multi, CURL_SOCKET_TIMEOUT, 0, &running);
	}
	calls_end(http);
}

/* ---- Calls ----------------------------------------------------------------------------------- */

static CURLcode set_tls(const struct http *http, CURL *easy)
{
	struct curl_blob ca = {http->ca.bytes, http->ca.nr, CURL_BLOB_NOCOPY};
	struct curl_blob certificate = {http->certificate.bytes, http->certificate.nr,
					CURL_BLOB_NOCOPY};
	struct curl_blob key = {http->key.bytes, http->key.nr, CURL_BLOB_NOCOPY};
	CURLcode code = CURLE_OK;

	if (http->config.unverified) {
		curl.easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, 0L);
		curl.easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, 0L);
	}
	if (ca.data)
		code = curl.easy_setopt(easy, CURLOPT_CAINFO_BLOB, &ca);
	/* Trust only that CA. A TLS backend without a CA directory refuses the option. */
	if (ca.data)
		curl.easy_setopt(easy, CURLOPT_CAPATH, NULL);
	if (code == CURLE_OK && certificate.data)
		code = curl.easy_setopt(easy, CURLOPT_SSLCERT_BLOB, &certificate);
	if (code == CURLE_OK && key.data)
		code = curl.easy_setopt(easy, CURLOPT_SSLKEY_BLOB, &key);
	return code;
}

static CURLcode set_options(struct http_call *call, long timeout_ms)
{
	const bool secure = strncasecmp(call->url, "https:", 6) == 0;
	const struct {
		CURLoption option;
		long value;
	} numbers[] = {
		{CURLOPT_NOSIGNAL, 1},
		{CURLOPT_CONNECTTIMEOUT_MS, call->http->config.connect_ms ?: CONNECT_MS},
		{CURLOPT_TIMEOUT_MS, timeout_ms},
		{CURLOPT_TCP_KEEPALIVE, 1},
		{CURLOPT_TCP_KEEPIDLE, KEEPALIVE_S},
		{CURLOPT_TCP_KEEPINTVL, KEEPALIVE_S / 2},
		{CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_1_1},
		{CURLOPT_FORBID_REUSE, call->http->config.no_reuse},
		{CURLOPT_FOLLOWLOCATION, call->http->config.redirects},
		{CURLOPT_MAXREDIRS, 5},
		{CURLOPT_VERBOSE, call->http->config.checks_end},
		{CURLOPT_HTTP09_ALLOWED, 0},
		{CURLOPT_SSLVERSION, CURL_SSLVERSION_TLSv1_2},
		{CURLOPT_POSTFIELDSIZE, (long)strlen(call->request)},
	};
	const struct {
		CURLoption option;
		const void *value;
	} pointers[] = {
		{CURLOPT_URL, call->url},
		{CURLOPT_UNIX_SOCKET_PATH, call->http->config.unix_socket},
		{CURLOPT_PROTOCOLS_STR, "http,https"},
		{CURLOPT_REDIR_PROTOCOLS_STR, secure ? "https" : "http,https"},
		{CURLOPT_USERAGENT, "dfw"},
		{CURLOPT_PROXY, call->http->config.use_proxy ? NULL : ""},
		{CURLOPT_HTTPHEADER, call->headers},
		{CURLOPT_POSTFIELDS, call->request},
		{CURLOPT_ERRORBUFFER, call->error},
		{CURLOPT_WRITEDATA, call},
		{CURLOPT_DEBUGDATA, call},
		{CURLOPT_PRIVATE, call},
	};
	CURLcode code = set_tls(call->http, call->easy);

	for (size_t i = 0; code == CURLE_OK && i < ARRAY_SIZE(numbers); i++)
		code = curl.easy_setopt(call->easy, numbers[i].option, numbers[i].value);
	for (size_t i = 0; code == CURLE_OK && i < ARRAY_SIZE(pointers); i++)
		code = curl.easy_setopt(call->easy, pointers[i].option, pointers[i].value);
	if (code == CURLE_OK)
		code = curl.easy_setopt(call->easy, CURLOPT_WRITEFUNCTION, on_bytes);
	if (code == CURLE_OK)
		code = curl.easy_setopt(call->easy, CURLOPT_DEBUGFUNCTION, on_trace);
	if (code == CURLE_OK && call->gets)
		code = curl.easy_setopt(call->easy, CURLOPT_HTTPGET, 1L);
	if (code == CURLE_OK && call->puts)
		code = curl.easy_setopt(call->easy, CURLOPT_CUSTOMREQUEST, "PUT");
	return code;
}

static void add_header(struct http_call *call, const char *line)
{
	call->headers = must_have(curl.slist_append(call->headers, line));
}

static int note_connection(void *call, curl_socket_t fd, curlsocktype purpose)
{
	(void)purpose;
	((struct http_call *)call)->fd = fd;
	return CURL_SOCKOPT_OK;
}

static bool send_frame(void *call, const void *frame, size_t nr)
{
	return send(((struct http_call *)call)->fd, frame, nr, MSG_NOSIGNAL) == (ssize_t)nr;
}

/* Asks for a WebSocket (RFC 6455, 4.1). libcurl passes on what follows the upgrade as the body. */
static bool request_websocket(struct http_call *call)
{
	char key[64] = "Sec-WebSocket-Key: ";
	uint8_t nonce[16];

	randombytes_buf(nonce, sizeof(nonce));
	sodium_bin2base64(key + strlen(key), sizeof(key) - strlen(key), nonce, sizeof(nonce),
			  sodium_base64_VARIANT_ORIGINAL);
	call->websocket =
		(struct websocket){.receive = append_lines, .send = send_frame, .data = call};
	add_header(call, "Connection: Upgrade");
	add_header(call, "Upgrade: websocket");
	add_header(call, "Sec-WebSocket-Version: 13");
	add_header(call, key);
	return curl.easy_setopt(call->easy, CURLOPT_FRESH_CONNECT, 1L) == CURLE_OK &&
	       curl.easy_setopt(call->easy, CURLOPT_SOCKOPTFUNCTION, note_connection) == CURLE_OK &&
	       curl.easy_setopt(call->easy, CURLOPT_SOCKOPTDATA, call) == CURLE_OK;
}

static int prepare_call(struct http_call *call, size_t endpoint, const char *path, long timeout_ms)
{
	const struct http *http = call->http;
	char *line = NULL;

	call->easy = curl.easy_init();
	if (!call->request || !call->easy ||
	    asprintf(&call->url, "%s%s", http->urls[endpoint], path) < 0)
		return -ENOMEM;
	if (http->token && asprintf(&line, "Authorization: %s", http->token) < 0)
		return -ENOMEM;
	/* The empty Expect stops libcurl from asking before it sends a large body. */
	if (http->config.posts_forms)
		add_header(call, "Content-Type: application/x-www-form-urlencoded");
	else
		add_header(call, "Content-Type: application/json");
	add_header(call, "Expect:");
	if (line)
		add_header(call, line);
	wipe(line);
	if (call->line && http->config.stream_accept)
		add_header(call, http->config.stream_accept);
	if (call->line && http->config.websocket && !request_websocket(call))
		return -ENOMEM;
	if (set_options(call, timeout_ms) != CURLE_OK ||
	    curl.multi_add_handle(http->multi, call->easy) != CURLM_OK)
		return -EINVAL;
	return 0;
}

static int begin_call(struct http *http, size_t endpoint, const char *path, long timeout_ms,
		      struct http_call call, struct http_call **out)
{
	struct http_call *begun = must_have(malloc(sizeof(*begun)));
	int r;

	*begun = call;
	begun->http = http;
	begun->next = http->calls;
	http->calls = begun;
	r = prepare_call(begun, endpoint, path, timeout_ms);
	if (r < 0)
		call_free(begun);
	else
		*out = begun;
	return r;
}

int http_post(struct http *http, size_t endpoint, const char *path, char *body, long timeout_ms,
	      http_done *done, void *data, struct http_call **call)
{
	return begin_call(http, endpoint, path, timeout_ms,
			  (struct http_call){.request = body, .done = done, .data = data}, call);
}

int http_stream(struct http *http, size_t endpoint, const char *path, char *body, http_line *line,
		http_done *done, void *data, struct http_call **call)
{
	return begin_call(
		http, endpoint, path, 0,
		(struct http_call){.request = body, .line = line, .done = done, .data = data},
		call);
}

int http_get(struct http *http, size_t endpoint, const char *path, long timeout_ms, http_line *line,
	     http_done *done, void *data, struct http_call **call)
{
	const struct http_call get = {
		.request = strdup(""), .gets = true, .line = line, .done = done, .data = data};

	return begin_call(http, endpoint, path, timeout_ms, get, call);
}

long http_status(const struct http_call *call)
{
	long status = 0;

	curl.easy_getinfo(call->easy, CURLINFO_RESPONSE_CODE, &status);
	return status;
}

struct blocking_call {
	struct arena *arena;
	struct http_result result;
	bool done;
};

static void keep_result(void *data, const struct http_result *result)
{
	struct blocking_call *blocking = data;

	blocking->done = true;
	blocking->result = *result;
	blocking->result.body =
		arena_copy(blocking->arena, string_or(result->body, ""), result->nr);
	blocking->result.text = arena_strdup(blocking->arena, result->text);
}

static struct http_result call_blocking(struct http *http, const char *path,
					struct http_call request, long timeout_ms,
					struct arena *arena)
{
	struct blocking_call blocking = {.arena = arena};
	struct http_call *call;
	int r;

	request.done = keep_result;
	request.data = &blocking;
	r = begin_call(http, 0, path, timeout_ms, request, &call);
	if (r < 0)
		return (struct http_result){.error = r, .text = strerror(-r)};
	while (!blocking.done) {
		const int64_t wait_ms = MAX(http->timer_ms - http->now_ms, 0);

		poll(&(struct pollfd){http->epoll, POLLIN, 0}, 1, (int)MIN(wait_ms, timeout_ms));
		http_serve(http, monotonic_ms());
	}
	return blocking.result;
}

struct http_result http_fetch(struct http *http, const char *path, const char *body,
			      long timeout_ms, struct arena *arena)
{
	const struct http_call request = {.request = strdup(string_or(body, "")), .gets = !body};

	return call_blocking(http, path, request, timeout_ms, arena);
}

struct http_result http_put(struct http *http, const char *path, const char *body, long timeout_ms,
			    struct arena *arena)
{
	const struct http_call request = {.request = strdup(body), .puts = true};

	return call_blocking(http, path, request, timeout_ms, arena);
}

void http_cancel(struct http_call *call)
{
	if (call)
		call_free(call);
}

/* ---- Opening --------------------------------------------------------------------------------- */

size_t http_endpoints(const struct http *http)
{
	return http->nr_urls;
}

const char *http_url(const struct http *http, size_t endpoint)
{
	return http->urls[endpoint];
}

void http_authorize(struct http *http, const char *token)
{
	wipe(http->token);
	http->token = token ? must_have(strdup(token)) : NULL;
}

static bool url_part(CURLU *url, CURLUPart part, char **text)
{
	return curl.url_get(url, part, text, 0) == CURLUE_OK;
}

const char *http_url_error(const char *url)
{
	static const CURLUPart foreign[] = {CURLUPART_USER, CURLUPART_PASSWORD, CURLUPART_QUERY,
					    CURLUPART_FRAGMENT};
	CURLU *parsed;
	const char *error = NULL;
	char *text;

	if (load_libcurl() < 0)
		return "libcurl is not installed";
	parsed = curl.url();
	if (!parsed)
		return "no memory";
	if (curl.url_set(parsed, CURLUPART_URL, url, CURLU_DISALLOW_USER) != CURLUE_OK)
		error = "no URL like http://HOST:PORT";
	if (!error && url_part(parsed, CURLUPART_SCHEME, &text)) {
		if (strcmp(text, "http") != 0 && strcmp(text, "https") != 0)
			error = "neither http nor https";
		curl.free(text);
	}
	if (!error && url_part(parsed, CURLUPART_PATH, &text)) {
		if (strcmp(text, "/") != 0)
			error = "has a path";
		curl.free(text);
	}
	for (size_t i = 0; !error && i < ARRAY_SIZE(foreign); i++)
		if (url_part(parsed, foreign[i], &text)) {
			error = "has more than scheme, host and port";
			curl.free(text);
		}
	curl.url_cleanup(parsed);
	return error;
}

const char *http_escape(struct arena *arena, const char *text)
{
	char *escaped = NULL;
	const char *copy;

	if (load_libcurl() == 0)
		escaped = curl.easy_escape(NULL, text, 0);
	copy = arena_strdup(arena, must_have(escaped));
	curl.free(escaped);
	return copy;
}

static int add_url(struct http *http, const char *url, bool have_ca)
{
	const char *error = http_url_error(url);
	size_t nr = strlen(url);

	if (error)
		return fail(-EINVAL, "endpoint \"%s\": %s", url, error);
	if (!strncasecmp(url, "https:", 6) && !have_ca)
		return fail(-EINVAL, "endpoint \"%s\": https needs the file of a CA", url);
	http->urls[http->nr_urls++] = must_have(strndup(url, url[nr - 1] == '/' ? nr - 1 : nr));
	return 0;
}

static int read_pem(const char *path, struct pem *pem)
{
	int r = path ? file_read(path, PEM_MAX, &pem->bytes, &pem->nr) : 0;

	if (r < 0)
		return fail_errno(r, "%s", path);
	return 0;
}

static int open_multi(struct http *http)
{
	http->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (http->epoll < 0)
		return -errno;
	if (curl.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
		return -EIO;
	http->multi = curl.multi_init();
	if (!http->multi ||
	    curl.multi_setopt(http->multi, CURLMOPT_SOCKETFUNCTION, on_socket) != CURLM_OK ||
	    curl.multi_setopt(http->multi, CURLMOPT_SOCKETDATA, http) != CURLM_OK ||
	    curl.multi_setopt(http->multi, CURLMOPT_TIMERFUNCTION, on_timer) != CURLM_OK ||
	    curl.multi_setopt(http->multi, CURLMOPT_TIMERDATA, http) != CURLM_OK ||
	    curl.multi_setopt(http->multi, CURLMOPT_MAXCONNECTS, CONNECTIONS) != CURLM_OK)
		return -ENOMEM;
	return 0;
}

int http_open(const struct http_config *config, struct http **out)
{
	struct http *http;
	int r = load_libcurl();

	if (r < 0)
		return r;
	http = must_have(calloc(1, sizeof(*http)));
	http->epoll = -1;
	http->timer_ms = INT64_MAX;
	http->config = *config;
	if (config->ca_pem)
		http->ca = (struct pem){must_have(strdup(config->ca_pem)), strlen(config->ca_pem)};
	r = open_multi(http);
	if (r < 0)
		fail_errno(r, "cannot speak HTTP");
	if (r == 0)
		r = read_pem(config->ca_file, &http->ca);
	if (r == 0)
		r = read_pem(config->certificate_file, &http->certificate);
	if (r == 0)
		r = read_pem(config->key_file, &http->key);
	if (r == 0 && (!config->nr_urls || config->nr_urls > HTTP_URLS_MAX))
		r = fail(-EINVAL, "1 to %d endpoints are needed, not %zu", HTTP_URLS_MAX,
			 config->nr_urls);
	for (size_t i = 0; r == 0 && i < config->nr_urls; i++)
		r = add_url(http, config->urls[i],
			    http->ca.bytes || config->system_cas || config->unverified);
	if (r < 0)
		http_close(http);
	else
		*out = http;
	return r;
}

static void pem_free(struct pem *pem)
{
	if (pem->bytes)
		sodium_memzero(pem->bytes, pem->nr);
	free(pem->bytes);
}

void http_close(struct http *http)
{
	if (!http)
		return;
	while (http->calls)
		call_free(http->calls);
	curl.multi_cleanup(http->multi);
	cleanup_close(&http->epoll);
	for (size_t i = 0; i < http->nr_urls; i++)
		free(http->urls[i]);
	pem_free(&http->ca);
	pem_free(&http->certificate);
	pem_free(&http->key);
	wipe(http->token);
	free(http);
}
