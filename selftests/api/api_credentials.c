// SPDX-License-Identifier: GPL-2.0
/* The credentials and conditions that dfw-api takes from a request, over real TLS. */
#include <pthread.h>
#include <signal.h>
#include <sys/socket.h>

#include "selftests/support/self_signed.h"
#include "server/exchange.h"

static json_t *taken; /* the credentials of the last request, and its "condition" */

static const char *certificate_for(time_t first_day, time_t last_day)
{
	static char pem[PEM_LEN];

	return self_signed(pem, (struct in_addr){}, first_day, last_day);
}

static void take_request(struct http_exchange *http)
{
	taken = request_credentials(http);
	json_object_set_new(taken, "condition", request_condition(http));
	http_say(http, 200, "");
}

static struct api_worker worker;
static struct http_site site = {.handle = take_request, .data = &worker};

static void *serve(void *fd)
{
	const struct sockaddr_in peer = {.sin_family = AF_INET};

	http_serve_one(&site, *(int *)fd, (const struct sockaddr *)&peer, sizeof(peer));
	return NULL;
}

/* Sends a request, and sets `taken`. The client's certificate may be NULL. */
static void request(const char *certificate, const char *headers)
{
	gnutls_certificate_credentials_t credentials = client_credentials(certificate);
	gnutls_session_t session;
	pthread_t server;
	char text[512];
	int ends[2];

	json_decref(TAKE_PTR(taken));
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0 ||
	    pthread_create(&server, NULL, serve, &ends[1]) != 0)
		exit(EXIT_FAILURE);
	gnutls_init(&session, GNUTLS_CLIENT);
	gnutls_set_default_priority(session);
	gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, credentials);
	gnutls_transport_set_int(session, ends[0]);
	snprintf(text, sizeof(text), "GET / HTTP/1.0\r\nHost: localhost\r\n%s\r\n", headers);
	CHECK(gnutls_handshake(session) == 0 &&
	      gnutls_record_send(session, text, strlen(text)) > 0 &&
	      gnutls_record_recv(session, text, sizeof(text)) > 0);
	close(ends[0]);
	pthread_join(server, NULL);
	CHECK(taken != NULL);
	gnutls_deinit(session);
	gnutls_certificate_free_credentials(credentials);
}

static void test_requests(void)
{
	TEST("a client certificate counts only while it is valid")
	{
		request(certificate_for(-1, 1), "");
		CHECK(json_text(taken, "certificate") != NULL);
		request(certificate_for(-2, -1), "");
		CHECK(json_object_size(taken) == 0);
		request(certificate_for(1, 2), "");
		CHECK(json_object_size(taken) == 0);
	}
	TEST("a proxy's header names the user only if it is configured")
	{
		request(NULL, "X-User: olga\r\n");
		CHECK(json_object_size(taken) == 0);
		worker.proxy_header = "X-User";
		request(NULL, "X-User: olga\r\n");
		CHECK(streq(json_text(taken, "proxy_user"), "olga"));
	}
	TEST("the token, the session and the condition come from their headers")
	{
		request(NULL, "Authorization: bearer t\r\nCookie: a=b; " SESSION_COOKIE "=s\r\n"
			      "If-Match: m\r\n");
		CHECK(streq(json_text(taken, "token"), "t"));
		CHECK(streq(json_text(taken, "session"), "s"));
		CHECK(streq(json_text(taken, "condition"), "m"));
		request(NULL, "Authorization: Basic dDp0\r\nIf-None-Match: *\r\n");
		CHECK(!json_text(taken, "token"));
		CHECK(streq(json_text(taken, "condition"), ETAG_ABSENT));
	}
	TEST("a header that is not UTF-8 is not taken for a missing one")
	{
		request(NULL, "Authorization: Bearer \xff\r\nIf-Match: \xff\r\n");
		CHECK(streq(json_text(taken, "token"), ""));
		CHECK(streq(json_text(taken, "condition"), ""));
	}
}

int main(void)
{
	signal(SIGPIPE, SIG_IGN);
	site.certificate = site.key = certificate_for(-1, 1);
	if (CHECK(http_prepare(&site) == 0))
		test_requests();
	return check_done();
}
