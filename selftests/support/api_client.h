/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_API_CLIENT_H
#define SELFTESTS_API_CLIENT_H

/* A client of dfw-api that sends any bytes over TLS, also those that libcurl would correct. All
 * texts are allocated from the arena of recorded.h. */
#include <linux/tcp.h>

#include "common/base/clock.h"
#include "selftests/support/dfwd_ctl.h"
#include "common/system/http.h"
#include "selftests/support/recorded.h"
#include "selftests/support/self_signed.h"

static struct sockaddr_in api_place;

struct client {
	const char *certificate; /* from self_signed(), or NULL */
	gnutls_certificate_credentials_t credentials;
	gnutls_session_t session; /* NULL: not connected */
	uint64_t used_ns;
};

struct answer {
	int status; /* 0: the connection has ended */
	const char *head, *body;
	json_t *json;
};

static inline int api_connect(void)
{
	const struct timeval patience = {.tv_sec = TIMEOUT_MS / 1000};
	_cleanup_close_ int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
	if (connect(fd, (struct sockaddr *)&api_place, sizeof(api_place)) < 0)
		return -1;
	return TAKE_FD(fd);
}

static inline void client_close(struct client *client)
{
	if (!client->session)
		return;
	close(gnutls_transport_get_int(client->session));
	gnutls_deinit(TAKE_PTR(client->session));
	gnutls_certificate_free_credentials(client->credentials);
}

static inline void client_open(struct client *client)
{
	const int fd = api_connect();

	client->credentials = client_credentials(client->certificate);
	gnutls_init(&client->session, GNUTLS_CLIENT);
	gnutls_set_default_priority(client->session);
	gnutls_credentials_set(client->session, GNUTLS_CRD_CERTIFICATE, client->credentials);
	gnutls_transport_set_int(client->session, fd);
	if (gnutls_handshake(client->session) != 0)
		host_fail("no TLS handshake with dfw-api");
	client->used_ns = monotonic_ns();
}

/* Sends a request. Each line of `headers` ends with CR LF. */
static inline void client_send(struct client *client, const char *method_and_path,
			       const char *headers, const char *body)
{
	const char *length = *body ? TEXT("Content-Length: %zu\r\n", strlen(body)) : "";
	const char *text = TEXT("%s HTTP/1.1\r\nHost: dfw\r\n%s%s\r\n%s", method_and_path, headers,
				length, body);

	/* The server closes an idle connection. */
	if (monotonic_ns() - client->used_ns > HTTP_HEAD_S / 2 * SECOND_NS)
		client_close(client);
	client->used_ns = monotonic_ns();
	if (!client->session)
		client_open(client);
	gnutls_record_cork(client->session);
	gnutls_record_send(client->session, text, strlen(text));
	CHECK(gnutls_record_uncork(client->session, GNUTLS_RECORD_WAIT) > 0);
}

static inline bool client_read(struct client *client, char *buffer, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		const ssize_t got =
			gnutls_record_recv(client->session, buffer + done, bytes - done);

		if (got <= 0)
			return false;
		done += (size_t)got;
	}
	return true;
}

/* Returns the next line, with its CR LF. */
static inline const char *client_read_line(struct client *client)
{
	char text[512];
	size_t nr = 0;

	while (nr < sizeof(text) && client_read(client, text + nr, 1))
		if (text[nr++] == '\n')
			break;
	return arena_copy(&recorded_arena, text, nr);
}

static inline const char *client_read_text(struct client *client, size_t bytes)
{
	char *text = arena_alloc(&recorded_arena, bytes + 1);

	CHECK(client_read(client, text, bytes));
	return text;
}

/* Returns the next chunk of a streamed body, or "" at its end. */
static inline const char *client_read_chunk(struct client *client)
{
	const size_t bytes = strtoul(client_read_line(client), NULL, 16);
	const char *chunk = client_read_text(client, bytes);

	client_read_line(client);
	return chunk;
}

/* Returns the text between `before` and the first of `ends`, or "" if `before` is missing. */
static inline const char *text_after(const char *text, const char *before, const char *ends)
{
	const char *at = strstr(text, before);

	if (!at)
		return "";
	at += strlen(before);
	return TEXT("%.*s", (int)strcspn(at, ends), at);
}

static inline const char *header_of(const struct answer *answer, const char *name)
{
	return text_after(answer->head, TEXT("\n%s: ", name), "\r");
}

static inline struct answer client_read_head(struct client *client)
{
	struct answer answer = {.head = "", .body = ""};

	for (const char *line; strlen(line = client_read_line(client)) > 2;)
		answer.head = TEXT("%s%s", answer.head, line);
	answer.status = (int)strtol(text_after(answer.head, " ", " "), NULL, 10);
	return answer;
}

static inline struct answer client_receive(struct client *client, bool has_body)
{
	struct answer answer = client_read_head(client);

	if (has_body && answer.status != 304) {
		const size_t bytes = strtoul(header_of(&answer, "Content-Length"), NULL, 10);

		answer.body = client_read_text(client, bytes);
	}
	if (has_body && *header_of(&answer, "Transfer-Encoding"))
		for (const char *chunk; *(chunk = client_read_chunk(client));)
			answer.body = TEXT("%s%s", answer.body, chunk);
	answer.json = arena_take_json(&recorded_arena, json_loads(answer.body, 0, NULL));
	if (!answer.status || streq(header_of(&answer, "Connection"), "close"))
		client_close(client);
	return answer;
}

static inline struct answer client_ask(struct client *client, const char *method_and_path,
				       const char *headers, const char *body)
{
	client_send(client, method_and_path, headers, body);
	return client_receive(client, strncmp(method_and_path, "HEAD ", 5) != 0);
}

#endif
