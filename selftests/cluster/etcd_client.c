// SPDX-License-Identifier: GPL-2.0
/* Tests the etcd client against a scripted server in this process, which mostly sends nonsense. */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <sodium.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>

#include "selftests/support/check.h"
#include "common/base/log.h"
#include "sync/etcd/etcd.h"
#include "common/base/util.h"

#define CONNECTIONS 16
#define REQUEST_MAX (2 << 20)
#define HEADER                                                                                    \
	"\"header\":{\"cluster_id\":\"7\",\"member_id\":\"1\",\"revision\":\"%d\",\"raft_term\":" \
	"\"2\"}"

/* ---- The server ------------------------------------------------------------------------------ */

struct connection {
	int fd; /* -1: free */
	char *request;
	size_t nr;
};

struct server {
	int listener;
	char url[64];
	struct connection connections[CONNECTIONS];
	/* The whole HTTP answer to each kind of request; NULL: no answer. */
	const char *range, *txn, *grant, *keepalive, *login;
	bool close; /* after the answer */
	unsigned int ranges, txns, keepalives, logins;
	char last[65536]; /* the last request */
	char last_txn[4096];
};

static void server_open(struct server *server)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
	socklen_t nr = sizeof(address);

	*server = (struct server){0};
	for (size_t i = 0; i < CONNECTIONS; i++)
		server->connections[i].fd = -1;
	server->listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (server->listener < 0 ||
	    bind(server->listener, (struct sockaddr *)&address, sizeof(address)) < 0 ||
	    listen(server->listener, 16) < 0 ||
	    getsockname(server->listener, (struct sockaddr *)&address, &nr) < 0)
		abort();
	snprintf(server->url, sizeof(server->url), "http://127.0.0.1:%u", ntohs(address.sin_port));
}

static void connection_close(struct connection *connection)
{
	if (connection->fd >= 0)
		close(connection->fd);
	free(connection->request);
	*connection = (struct connection){.fd = -1};
}

static void server_close(struct server *server)
{
	for (size_t i = 0; i < CONNECTIONS; i++)
		connection_close(&server->connections[i]);
	close(server->listener);
}

static const char *answer_to(struct server *server, const char *request)
{
	if (strstr(request, "POST /v3/lease/grant "))
		return server->grant;
	if (strstr(request, "POST /v3/lease/keepalive ")) {
		server->keepalives++;
		return server->keepalive;
	}
	snprintf(server->last, sizeof(server->last), "%s", request);
	if (!strncmp(request, "POST /v3/kv/range ", 18)) {
		server->ranges++;
		return server->range;
	}
	if (!strncmp(request, "POST /v3/kv/txn ", 16)) {
		snprintf(server->last_txn, sizeof(server->last_txn), "%s", request);
		server->txns++;
		return server->txn;
	}
	server->logins++;
	return server->login;
}

static void send_all(int fd, const char *bytes, size_t nr)
{
	while (nr) {
		ssize_t sent = send(fd, bytes, nr, MSG_NOSIGNAL | MSG_DONTWAIT);

		if (sent < 0)
			return; /* the client has cut off an oversized answer */
		bytes += sent;
		nr -= (size_t)sent;
	}
}

static void connection_serve(struct server *server, struct connection *connection)
{
	char bytes[65536];
	ssize_t nr = recv(connection->fd, bytes, sizeof(bytes), MSG_DONTWAIT);
	const char *head, *length, *answer;
	char *longer;

	if (nr < 0)
		return;
	longer = nr ? realloc(connection->request, connection->nr + (size_t)nr + 1) : NULL;
	if (!longer) {
		connection_close(connection);
		return;
	}
	connection->request = longer;
	memcpy(longer + connection->nr, bytes, (size_t)nr);
	connection->nr += (size_t)nr;
	longer[connection->nr] = '\0';
	head = strstr(longer, "\r\n\r\n");
	length = strcasestr(longer, "content-length:");
	if (!head || !length ||
	    connection->nr < (size_t)(head + 4 - longer) + strtoul(length + 15, NULL, 10))
		return;
	answer = answer_to(server, longer);
	connection->nr = 0;
	if (answer)
		send_all(connection->fd, answer, strlen(answer));
	if (answer && server->close)
		connection_close(connection);
}

static void server_serve(struct server *server)
{
	int fd = accept4(server->listener, NULL, NULL, SOCK_CLOEXEC);

	for (size_t i = 0; i < CONNECTIONS; i++) {
		struct connection *connection = &server->connections[i];

		if (connection->fd < 0 && fd >= 0) {
			connection->fd = fd;
			fd = -1;
		}
		if (connection->fd >= 0)
			connection_serve(server, connection);
	}
	if (fd >= 0)
		close(fd);
}

/* ---- The host -------------------------------------------------------------------------------- */

struct host {
	struct etcd *etcd;
	int64_t leap; /* how far its clock is ahead */
};

static int64_t real_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int64_t now_of(const struct host *host)
{
	return real_ms() + host->leap;
}

static int host_open(struct host *host, const char *const *urls, size_t nr,
		     const char *password_file)
{
	const struct etcd_config config = {
		.http = {.urls = urls, .nr_urls = nr},
		.key = "/dfw/test/writer",
		.password_file = password_file,
		.poll_ms = 10,
	};

	*host = (struct host){0};
	return etcd_open(&config, now_of(host), &host->etcd);
}

/* Serves both until `condition` holds, for at most `ms` of real time, and checks it. */
#define UNTIL(ms, here, there, condition)                \
	({                                               \
		int64_t end_ = real_ms() + (ms);         \
		while (!(condition) && real_ms() < end_) \
			turn(here, there);               \
		CHECK(condition);                        \
	})

static void turn(struct server *server, struct host *host)
{
	struct pollfd ready = {.fd = etcd_fd(host->etcd), .events = POLLIN};

	server_serve(server);
	poll(&ready, 1, 1);
	etcd_serve(host->etcd, now_of(host));
}

/* ---- Answers --------------------------------------------------------------------------------- */

static char texts[16][8192];
static unsigned int last_text;

static char *text_new(void)
{
	return texts[last_text++ % 16];
}

static const char *http(const char *body)
{
	char *text = text_new();

	snprintf(text, sizeof(texts[0]),
		 "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: "
		 "%zu\r\n\r\n%s",
		 strlen(body), body);
	return text;
}

static bool is_3_4; /* etcd 3.4 states an error twice */

static const char *refusal_of(int code, const char *error)
{
	char *text = text_new();
	char body[512];

	if (is_3_4)
		snprintf(body, sizeof(body), "{\"error\":\"%s\",\"message\":\"%s\",\"code\":%d}",
			 error, error, code);
	else
		snprintf(body, sizeof(body), "{\"code\":%d, \"message\":\"%s\"}", code, error);
	snprintf(text, sizeof(texts[0]),
		 "HTTP/1.1 400 Bad Request\r\nContent-Length: %zu\r\n\r\n%s", strlen(body), body);
	return text;
}

static void to_base64(char *text, size_t capacity, const void *bytes, size_t nr)
{
	sodium_bin2base64(text, capacity, bytes, nr, sodium_base64_VARIANT_ORIGINAL);
}

/* The answer to a read of the key. */
static const char *key_answer(int revision, const char *value, int lease)
{
	char body[512], value64[128];

	to_base64(value64, sizeof(value64), value, strlen(value));
	snprintf(body, sizeof(body),
		 "{" HEADER
		 ",\"kvs\":[{\"mod_revision\":\"%d\",\"lease\":\"%d\",\"value\":\"%s\"}]}",
		 revision, revision, lease, value64);
	return http(body);
}

static struct etcd_status status_of(const struct host *host)
{
	return etcd_status(host->etcd, now_of(host));
}

static void open_both(struct server *server, struct host *host)
{
	const char *const urls[] = {server->url};

	server_open(server);
	if (host_open(host, urls, 1, NULL))
		abort();
}

static void close_both(struct server *server, struct host *host)
{
	etcd_close(host->etcd);
	server_close(server);
}

static char *huge(size_t nr)
{
	char *text = malloc(nr + 200);
	int head = snprintf(text, 200, "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n", nr);

	memset(text + head, ' ', nr);
	text[(size_t)head + nr] = '\0';
	return text;
}

static void nonsense(void)
{
	static struct server server;
	static struct host host;
	static const struct {
		const char *name;
		size_t counter;
		const char *body;
		const char *answer; /* whole, without a body */
		bool close;
	} cases[] = {
#define RAW(which, counted, text, closes)                    \
	{.name = (which),                                    \
	 .counter = offsetof(struct etcd_counters, counted), \
	 .answer = (text),                                   \
	 .close = (closes)}
#define BODY(which, text) \
	{.name = (which), .counter = offsetof(struct etcd_counters, bad_answers), .body = (text)}
#define KNOWN "{\"header\":{\"cluster_id\":\"7\"}"
		BODY("text", "hello"),
		BODY("nothing", ""),
		BODY("half of JSON", "{\"header\":{\""),
		BODY("a list", "[]"),
		BODY("no header", "{}"),
		BODY("a header of no cluster", "{\"header\":{}}"),
		BODY("a number below zero", "{\"header\":{\"cluster_id\":\"-7\"}}"),
		BODY("a number beyond 64 bits",
		     "{\"header\":{\"cluster_id\":\"99999999999999999999\"}}"),
		BODY("a number that is a list", "{\"header\":{\"cluster_id\":[]}}"),
		BODY("a pair without a revision", KNOWN ",\"kvs\":[{}]}"),
		BODY("pairs that are not a list", KNOWN ",\"kvs\":\"no\"}"),
		BODY("a member twice", KNOWN ",\"header\":{\"cluster_id\":\"8\"}}"),
		RAW("no HTTP", bad_answers, "hello\r\n\r\n", true),
		RAW("nothing, then the end", unreachable, "", true),
		RAW("fewer bytes than promised", unreachable,
		    "HTTP/1.1 200 OK\r\nContent-Length: 500\r\n\r\n{\"header\":", true),
		RAW("chunks without an end", unreachable,
		    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n40\r\n{\"header\":",
		    true),
		RAW("chunks of nonsense", unreachable,
		    "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n{}", true),
		RAW("the way to somewhere else", bad_answers,
		    "HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/\r\nContent-Length: "
		    "0\r\n\r\n",
		    false),
		RAW("a proxy's page", bad_answers,
		    "HTTP/1.1 502 Bad Gateway\r\nContent-Length: 6\r\n\r\n<html>", false),
		RAW("an error of etcd", refused,
		    "HTTP/1.1 503 Unavailable\r\nContent-Length: 38\r\n\r\n"
		    "{\"error\":\"etcdserver: oops\",\"code\":14}",
		    false),
	};
	char name[128];

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		snprintf(name, sizeof(name), "%s: counted, not believed, and asked again",
			 cases[i].name);
		TEST(name)
		{
			const uint64_t *counter;

			open_both(&server, &host);
			counter = (const uint64_t *)((const char *)etcd_counters(host.etcd) +
						     cases[i].counter);
			server.range = cases[i].body ? http(cases[i].body) : cases[i].answer;
			server.close = cases[i].close;
			UNTIL(30000, &server, &host, *counter >= 2);
			CHECK(!status_of(&host).key.host && !status_of(&host).reachable);
			CHECK(status_of(&host).error[0]);
			server.close = false;
			server.range = key_answer(12, "3 4", 66);
			UNTIL(30000, &server, &host, status_of(&host).key.host);
			CHECK(!status_of(&host).error[0]);
			close_both(&server, &host);
		}
	}
	TEST("an answer longer than allowed is cut, counted, and asked again")
	{
		_cleanup_free_ char *answer = huge(3 << 20);

		open_both(&server, &host);
		server.range = answer;
		server.close = true;
		UNTIL(30000, &server, &host,
		      etcd_counters(host.etcd)->oversized || etcd_counters(host.etcd)->unreachable);
		CHECK(!status_of(&host).key.host);
		close_both(&server, &host);
	}
	TEST("no answer at all is a timeout")
	{
		open_both(&server, &host);
		UNTIL(30000, &server, &host, etcd_counters(host.etcd)->timeouts);
		CHECK(!status_of(&host).reachable);
		close_both(&server, &host);
	}
}

static void endpoints(void)
{
	static struct server server;
	static struct host host;

	TEST("an endpoint that refuses connections is passed over")
	{
		const char *const urls[] = {"http://127.0.0.1:1", server.url};

		server_open(&server);
		server.range = key_answer(12, "3 4", 66);
		CHECK(!host_open(&host, urls, 2, NULL));
		UNTIL(30000, &server, &host, status_of(&host).key.host);
		CHECK(etcd_counters(host.etcd)->failovers == 1 &&
		      etcd_counters(host.etcd)->unreachable == 1);
		CHECK_TEXT(status_of(&host).endpoint, server.url);
		close_both(&server, &host);
	}
	TEST("a URL is scheme, host and port")
	{
		CHECK(!http_url_error("http://10.0.0.1:2379"));
		CHECK(!http_url_error("https://etcd.example:2379/"));
		CHECK(http_url_error("ftp://10.0.0.1"));
		CHECK(http_url_error("10.0.0.1:2379"));
		CHECK(http_url_error("http://user:secret@10.0.0.1:2379"));
		CHECK(http_url_error("http://10.0.0.1:2379/v3"));
		CHECK(http_url_error("http://10.0.0.1:2379?a=b"));
		CHECK(http_url_error("http://10.0.0.1:99999"));
		CHECK(http_url_error(""));
	}
	TEST("https needs the file of a CA")
	{
		const char *const urls[] = {"https://127.0.0.1:2379"};

		CHECK(host_open(&host, urls, 1, NULL) == -EINVAL);
	}
}

/* Host 2 campaigns for term 5 against revision 12, and gets the lease 77. etcd answers `txn`. */
static void campaign(struct server *server, struct host *host, const char *txn)
{
	open_both(server, host);
	server->range = key_answer(12, "3 4", 66);
	server->grant = http(KNOWN ",\"ID\":\"77\",\"TTL\":\"8\"}");
	server->keepalive = http("{\"result\":" KNOWN ",\"ID\":\"77\",\"TTL\":\"8\"}}");
	server->txn = txn;
	for (int64_t end = real_ms() + 30000; !server->txns && real_ms() < end;) {
		etcd_campaign(host->etcd, now_of(host), 2, 5);
		turn(server, host);
	}
}

static void win(struct server *server, struct host *host, const char *txn)
{
	campaign(server, host, txn);
	CHECK(!status_of(host).leads);
	server->range = key_answer(13, "2 5", 77);
	UNTIL(30000, server, host, status_of(host).leads);
}

static void elections(void)
{
	static const char succeeded[] = KNOWN ",\"succeeded\":true}";
	static struct server server;
	static struct host host;

	TEST("a campaign swaps the revision that was read, and the winner leads for one lease")
	{
		win(&server, &host, http(succeeded));
		CHECK(strstr(server.last_txn, "\"mod_revision\":\"12\""));
		CHECK(strstr(server.last_txn, "\"value\":\"MiA1\",\"lease\":\"77\""));
		host.leap += ETCD_LEASE_S * 1000L;
		CHECK(!status_of(&host).leads);
		UNTIL(30000, &server, &host, status_of(&host).leads);
		CHECK(server.keepalives);
		etcd_resign(host.etcd);
		CHECK(!status_of(&host).leads);
		close_both(&server, &host);
	}
	TEST("a swap whose answer is lost still makes the host the leader")
	{
		win(&server, &host, refusal_of(14, "etcdserver: request timed out"));
		close_both(&server, &host);
	}
	TEST("a key with another lease makes no leader, even if it names this host")
	{
		campaign(&server, &host, http(KNOWN "}"));
		server.range = key_answer(13, "2 5", 78);
		UNTIL(30000, &server, &host, status_of(&host).key.revision == 13);
		CHECK(!status_of(&host).leads);
		close_both(&server, &host);
	}
	TEST("the leader notices a key that was overwritten")
	{
		win(&server, &host, http(succeeded));
		server.range = key_answer(14, "2 5 and more", 77);
		host.leap += 1000;
		UNTIL(30000, &server, &host, etcd_counters(host.etcd)->leases_lost);
		CHECK(!status_of(&host).leads && etcd_counters(host.etcd)->bad_keys == 1);
		close_both(&server, &host);
	}
	TEST("the reason for a refused campaign outlasts later reads")
	{
		campaign(&server, &host, refusal_of(8, "database space exceeded"));
		server.range = http(KNOWN "}");
		UNTIL(30000, &server, &host, !status_of(&host).key.revision);
		CHECK(status_of(&host).error[0]);
		close_both(&server, &host);
	}
}

static void passwords(void)
{
	static struct server server;
	static struct host host;
	const char *const urls[] = {server.url};
	char path[] = "/tmp/dfw-etcd-XXXXXX";
	int fd = mkstemp(path);

	if (fd < 0 || write(fd, "dfw:secret\n", 11) != 11)
		abort();
	server_open(&server);

	TEST("a password that others may read is refused")
	{
		fchmod(fd, 0644);
		CHECK(host_open(&host, urls, 1, path) == -EPERM);
	}
	TEST("a client with a user logs in first, and again when the token expires")
	{
		fchmod(fd, 0600);
		CHECK(!host_open(&host, urls, 1, path));
		server.login = http("{\"header\":{\"cluster_id\":\"7\"},\"token\":\"abc.1\"}");
		server.range = key_answer(12, "3 4", 66);
		UNTIL(30000, &server, &host, status_of(&host).key.host);
		CHECK(server.logins == 1 && strstr(server.last, "Authorization: abc.1"));
		server.range = refusal_of(16, "etcdserver: invalid auth token");
		UNTIL(30000, &server, &host, server.logins == 2);
		server.range = key_answer(13, "3 4", 66);
		UNTIL(30000, &server, &host, status_of(&host).key.revision == 13);
		etcd_close(host.etcd);
	}
	TEST("a token that is not valid in a header is refused")
	{
		CHECK(!host_open(&host, urls, 1, path));
		server.login =
			http("{\"header\":{\"cluster_id\":\"7\"},\"token\":\"a\\r\\nEvil: 1\"}");
		UNTIL(30000, &server, &host, etcd_counters(host.etcd)->bad_answers);
		CHECK(!status_of(&host).key.host);
		etcd_close(host.etcd);
	}
	TEST("a wrong password is counted")
	{
		CHECK(!host_open(&host, urls, 1, path));
		server.login = refusal_of(
			3, "etcdserver: authentication failed, invalid user ID or password");
		UNTIL(30000, &server, &host, etcd_counters(host.etcd)->denied);
		CHECK(!status_of(&host).key.host &&
		      strstr(status_of(&host).error, "authentication failed"));
		etcd_close(host.etcd);
	}
	TEST("a certificate with a CommonName, which etcd's gateway refuses, is reported")
	{
		CHECK(!host_open(&host, urls, 1, path));
		server.login = "HTTP/1.1 400 Bad Request\r\nContent-Length: 95\r\n\r\nCommonName "
			       "of client "
			       "sending a request against gateway will be ignored and not used as "
			       "expected";
		UNTIL(30000, &server, &host, etcd_counters(host.etcd)->bad_answers);
		CHECK(strstr(status_of(&host).error, "CommonName of client"));
		etcd_close(host.etcd);
	}
	server_close(&server);
	close(fd);
	unlink(path);
}

int main(void)
{
	log_set_level(LOG_CRIT);
	if (sodium_init() < 0)
		return EXIT_FAILURE;
	nonsense();
	endpoints();
	elections();
	passwords();
	is_3_4 = true;
	passwords();
	return check_done();
}
