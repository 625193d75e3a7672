// SPDX-License-Identifier: GPL-2.0
/* The credentials and conditions that dfw-api takes from a request, over real TLS. */
#include <pthread.h>
#include <signal.h>
#include <sys/socket.h>

#include <gnutls/gnutls.h>
#include <gnutls/x509.h>

#include "check.h"
#include "server/exchange.h"

#define DAY 86400

static gnutls_x509_privkey_t key;
static json_t *taken; /* the credentials of the last request, and its "condition" */

/* Returns a self-signed certificate that is valid between these days, counted from now. */
static gnutls_x509_crt_t certificate_for(time_t first_day, time_t last_day)
{
	gnutls_x509_crt_t certificate;

	gnutls_x509_crt_init(&certificate);
	gnutls_x509_crt_set_version(certificate, 3);
	gnutls_x509_crt_set_serial(certificate, "\1", 1);
	gnutls_x509_crt_set_dn(certificate, "CN=test", NULL);
	gnutls_x509_crt_set_key(certificate, key);
	gnutls_x509_crt_set_activation_time(certificate, time(NULL) + first_day * DAY);
	gnutls_x509_crt_set_expiration_time(certificate, time(NULL) + last_day * DAY);
	CHECK(gnutls_x509_crt_sign2(certificate, certificate, key, GNUTLS_DIG_SHA256, 0) == 0);
	return certificate;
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

/* Sends a request, and sets `taken`. Frees the client's certificate, which may be NULL. */
static void request(gnutls_x509_crt_t certificate, const char *headers)
{
	gnutls_certificate_credentials_t credentials;
	gnutls_session_t session;
	pthread_t server;
	char text[512];
	int ends[2];

	json_decref(TAKE_PTR(taken));
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0 ||
	    pthread_create(&server, NULL, serve, &ends[1]) != 0)
		exit(EXIT_FAILURE);
	gnutls_certificate_allocate_credentials(&credentials);
	if (certificate)
		CHECK(gnutls_certificate_set_x509_key(credentials, &certificate, 1, key) == 0);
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
	gnutls_x509_crt_deinit(certificate);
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
	static char certificate_text[2048], key_text[2048];
	gnutls_x509_crt_t own;

	signal(SIGPIPE, SIG_IGN);
	gnutls_x509_privkey_init(&key);
	gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA,
				     GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0);
	gnutls_x509_privkey_export(key, GNUTLS_X509_FMT_PEM, key_text, &(size_t){sizeof(key_text)});
	own = certificate_for(-1, 1);
	gnutls_x509_crt_export(own, GNUTLS_X509_FMT_PEM, certificate_text,
			       &(size_t){sizeof(certificate_text)});
	gnutls_x509_crt_deinit(own);
	site.certificate = certificate_text;
	site.key = key_text;
	if (CHECK(http_prepare(&site) == 0))
		test_requests();
	return check_done();
}
