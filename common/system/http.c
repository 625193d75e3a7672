// SPDX-License-Identifier: GPL-2.0
/* A single-threaded HTTP server on libmicrohttpd, with bounded requests. */
#include <inttypes.h>

#include <gnutls/gnutls.h>
#include <microhttpd.h>

#include "common/base/hash.h"
#include "common/system/http.h"
#include "common/base/log.h"

#define MAX_CONNECTIONS	 64
#define SILENCE_S	 10
#define CONNECTION_BYTES (32 << 10) /* limit for a request's headers */
/* the body of a refused request is read and discarded up to this size */
#define DRAINED_BYTES (64 << 10)
#define CHUNK_BYTES   (16 << 10)
#define TLS_VERSIONS  "SECURE128:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-RSA:-SHA1"

/* ---- The request ----------------------------------------------------------------------------- */

const char *http_header(const struct http_exchange *http, const char *name)
{
	return MHD_lookup_connection_value(http->connection, MHD_HEADER_KIND, name);
}

const char *http_cookie(const struct http_exchange *http, const char *name)
{
	return MHD_lookup_connection_value(http->connection, MHD_COOKIE_KIND, name);
}

static enum MHD_Result add_to_query(void *query, enum MHD_ValueKind kind, const char *key,
				    const char *value)
{
	(void)kind;
	json_object_set_new(query, key, json_string(value ?: ""));
	return MHD_YES;
}

json_t *http_query(const struct http_exchange *http)
{
	_cleanup_json_ json_t *query = json_object();
	const int nr = MHD_get_connection_values(http->connection, MHD_GET_ARGUMENT_KIND,
						 add_to_query, query);

	if ((size_t)nr != json_object_size(query))
		return NULL;
	return TAKE_PTR(query);
}

static gnutls_session_t tls_session_of(struct MHD_Connection *connection)
{
	const union MHD_ConnectionInfo *info =
		MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);

	if (!info)
		return NULL;
	return info->tls_session;
}

const void *http_peer_certificate(const struct http_exchange *http, size_t *bytes, bool *in_date)
{
	gnutls_session_t session = tls_session_of(http->connection);
	unsigned int nr = 0;
	const gnutls_datum_t *chain = session ? gnutls_certificate_get_peers(session, &nr) : NULL;
	const time_t now = time(NULL);

	if (!chain || !nr)
		return NULL;
	*in_date = gnutls_certificate_activation_time_peers(session) <= now &&
		   now <= gnutls_certificate_expiration_time_peers(session);
	*bytes = chain->size;
	return chain->data;
}

static void take_body(struct http_exchange *http, const char *chunk, size_t bytes)
{
	char *longer = NULL;

	if (!http->status && !http->too_long && bytes <= http->max_body - http->body_bytes)
		longer = realloc(http->body, http->body_bytes + bytes);
	http->too_long = !longer;
	if (!longer)
		return;
	memcpy(longer + http->body_bytes, chunk, bytes);
	http->body = longer;
	http->body_bytes += bytes;
}

/* ---- The answer ------------------------------------------------------------------------------ */

void http_set(struct http_exchange *http, const char *name, const char *value)
{
	json_object_set_new(http->headers, name, json_string(value));
}

void http_answer(struct http_exchange *http, unsigned int status, const char *type, char *text,
		 size_t bytes)
{
	free(http->text);
	http->status = text ? status : MHD_HTTP_SERVICE_UNAVAILABLE;
	http->text = text;
	http->bytes = text ? bytes : 0;
	http_set(http, MHD_HTTP_HEADER_CONTENT_TYPE, type);
}

void http_say(struct http_exchange *http, unsigned int status, const char *text)
{
	http_answer(http, status, "text/plain; charset=utf-8", strdup(text), strlen(text));
}

/* Writes the ETag of a text, with its quotes, and returns it. */
static const char *http_tag(const char *text, size_t bytes, char tag[HTTP_TAG_LEN])
{
	snprintf(tag, HTTP_TAG_LEN, "\"%016" PRIx64 "\"", hash_bytes(0, text, bytes));
	return tag;
}

const char *http_phrase(unsigned int status)
{
	return MHD_get_reason_phrase_for(status);
}

static void allow_seconds(const struct http_site *site, unsigned int seconds)
{
	if (site->deadlines)
		alarm(seconds);
}

static ssize_t read_stream(void *data, uint64_t position, char *buffer, size_t bytes)
{
	struct http_exchange *http = data;

	(void)position;
	if (http->sent == http->bytes) {
		if (!http->more)
			return MHD_CONTENT_READER_END_OF_STREAM;
		free(TAKE_PTR(http->text));
		http->sent = http->bytes = 0;
		allow_seconds(http->site, HTTP_HANDLE_S);
		if (!http->more(http))
			return MHD_CONTENT_READER_END_WITH_ERROR;
		allow_seconds(http->site, HTTP_BODY_S);
	}
	if (bytes > http->bytes - http->sent)
		bytes = http->bytes - http->sent;
	memcpy(buffer, http->text + http->sent, bytes);
	http->sent += bytes;
	return (ssize_t)bytes;
}

static enum MHD_Result queue_answer(struct http_exchange *http)
{
	const char *theirs = http_header(http, MHD_HTTP_HEADER_IF_NONE_MATCH), *name;
	struct MHD_Response *response;
	enum MHD_Result result;
	char tag[HTTP_TAG_LEN];
	json_t *value;

	if (http->status == MHD_HTTP_OK && !http->more && strcmp(http->method, "GET") == 0) {
		http_set(http, MHD_HTTP_HEADER_ETAG, http_tag(http->text, http->bytes, tag));
		if (theirs && strstr(theirs, tag))
			http->status = MHD_HTTP_NOT_MODIFIED;
	}
	/* The text need not be copied, since struct http_exchange outlives the response. */
	if (http->more)
		response = MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, CHUNK_BYTES,
							     read_stream, http, NULL);
	else
		response = MHD_create_response_from_buffer(http->bytes, http->text,
							   MHD_RESPMEM_PERSISTENT);
	if (!response)
		return MHD_NO;
	json_object_foreach (http->headers, name, value)
		MHD_add_response_header(response, name, json_string_value(value));
	MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
	result = MHD_queue_response(http->connection, http->status, response);
	MHD_destroy_response(response);
	allow_seconds(http->site, HTTP_BODY_S);
	return result;
}

/* ---- The server ------------------------------------------------------------------------------ */

/* Returns whether the body is worth reading. */
static bool admit_exchange(struct http_exchange *http)
{
	const unsigned long long announced =
		strtoull(http_header(http, MHD_HTTP_HEADER_CONTENT_LENGTH) ?: "0", NULL, 10);

	allow_seconds(http->site, HTTP_BODY_S);
	if (http->site->admit)
		http->site->admit(http);
	http->too_long = announced > http->max_body;
	if (!http->status && !http->too_long && http->max_body > DRAINED_BYTES)
		return true;
	/* Only a client that is allowed a large body gets the longer timeout. */
	allow_seconds(http->site, HTTP_HEAD_S);
	return announced <= DRAINED_BYTES;
}

/* The library calls this after the headers, for each chunk of the body, and at the end. */
static enum MHD_Result handle_http(void *site, struct MHD_Connection *connection, const char *path,
				   const char *method, const char *version, const char *body,
				   size_t *body_bytes, void **state)
{
	const bool head = strcmp(method, MHD_HTTP_METHOD_HEAD) == 0;
	struct http_exchange *http = *state;

	(void)version;
	if (!http) {
		http = *state = malloc(sizeof(*http));
		if (!http)
			return MHD_NO;
		*http = (struct http_exchange){.site = site,
					       .connection = connection,
					       .method = head ? MHD_HTTP_METHOD_GET : method,
					       .path = path,
					       .head = head,
					       .headers = json_object()};
		if (admit_exchange(http))
			return MHD_YES;
	} else if (*body_bytes) {
		take_body(http, body, *body_bytes);
		*body_bytes = 0;
		return MHD_YES;
	}
	allow_seconds(site, HTTP_HANDLE_S);
	if (!http->status)
		http->site->handle(http);
	return queue_answer(http);
}

static void end_exchange(void *site, struct MHD_Connection *connection, void **state,
			 enum MHD_RequestTerminationCode why)
{
	_cleanup_free_ struct http_exchange *http = TAKE_PTR(*state);

	(void)connection, (void)why;
	allow_seconds(site, HTTP_HEAD_S);
	if (!http)
		return;
	free(http->body);
	free(http->text);
	json_decref(http->headers);
	json_decref(http->state);
}

/* Requests a client certificate. libmicrohttpd would do so only if it were given a CA. */
static void ask_for_certificate(void *data, struct MHD_Connection *connection, void **state,
				enum MHD_ConnectionNotificationCode event)
{
	(void)data, (void)state;
	if (event == MHD_CONNECTION_NOTIFY_STARTED && tls_session_of(connection))
		gnutls_certificate_server_set_request(tls_session_of(connection),
						      GNUTLS_CERT_REQUEST);
}

static void start_http(struct http_site *site, unsigned int flags, struct MHD_OptionItem *options)
{
	site->daemon = MHD_start_daemon(
		flags, 0, NULL, NULL, handle_http, site, MHD_OPTION_NOTIFY_COMPLETED, end_exchange,
		site, MHD_OPTION_NOTIFY_CONNECTION, ask_for_certificate, NULL,
		MHD_OPTION_CONNECTION_LIMIT, (unsigned int)MAX_CONNECTIONS,
		MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES, MHD_OPTION_ARRAY,
		options, MHD_OPTION_END);
}

int http_serve_all(struct http_site *site, int fd)
{
	struct MHD_OptionItem options[] = {{MHD_OPTION_LISTEN_SOCKET, fd, NULL},
					   {MHD_OPTION_CONNECTION_TIMEOUT, SILENCE_S, NULL},
					   {MHD_OPTION_END, 0, NULL}};

	start_http(site, MHD_USE_AUTO, options);
	if (!site->daemon)
		return fail(-EIO, "cannot serve HTTP");
	while (MHD_run_wait(site->daemon, -1) == MHD_YES)
		;
	MHD_stop_daemon(site->daemon);
	return fail(-EIO, "HTTP: the server has failed");
}

int http_prepare(struct http_site *site)
{
	struct MHD_OptionItem tls[] = {{MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)site->certificate},
				       {MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)site->key},
				       {MHD_OPTION_HTTPS_PRIORITIES, 0, TLS_VERSIONS},
				       {MHD_OPTION_END, 0, NULL}};

	/* Use select(): an epoll descriptor inside libmicrohttpd would be shared by all forked
	 * children. */
	start_http(site, MHD_USE_NO_LISTEN_SOCKET | (site->key ? MHD_USE_TLS : 0),
		   site->key ? tls : &tls[ARRAY_SIZE(tls) - 1]);
	if (!site->daemon)
		return fail(-EINVAL, "the certificate or the key is not valid PEM, or they "
				     "do not belong together");
	return 0;
}

int http_serve_one(struct http_site *site, int fd, const struct sockaddr *peer, socklen_t bytes)
{
	allow_seconds(site, HTTP_HEAD_S);
	if (MHD_add_connection(site->daemon, fd, peer, bytes) != MHD_YES)
		return fail(-EIO, "HTTP: cannot serve a connection");
	/* libmicrohttpd 1.0 counts an added connection only after its next run. */
	if (MHD_run(site->daemon) != MHD_YES)
		return fail(-EIO, "HTTP: the server has failed");
	while (MHD_get_daemon_info(site->daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS)
		       ->num_connections)
		if (MHD_run_wait(site->daemon, -1) != MHD_YES)
			return fail(-EIO, "HTTP: the server has failed");
	return 0;
}
