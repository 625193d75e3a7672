// SPDX-License-Identifier: GPL-2.0
/* Checks who becomes the writer of a cluster that elects it through etcd. h0 and h1 are operators'
 * hosts. The test plays an etcd with one key, and gives each host a port of its own. The real
 * kernel chooses the ports, so the hash of the trace varies. */
#include <arpa/inet.h>
#include <sodium.h>

#include "common/base/arena.h"
#include "common/base/clock.h"
#include "selftests/support/dfwd_cluster.h"
#include "selftests/support/dfwd_ctl.h"

#define text(...) arena_printf(&arena, __VA_ARGS__)

#define SOCKETS	  16 /* the first HOSTS listen */
#define LEASES	  256
#define NO_EXPIRY (LEASES - 1)
#define LEASE_NS  (8 * SECOND_NS)

static struct arena arena;

static struct {
	struct pollfd sockets[SOCKETS];
	int clients[SOCKETS]; /* the host at each socket */
	char requests[SOCKETS][2048];
	bool ignores[HOSTS];
	int revision, nr_leases, nr_writes;
	uint64_t expires_ns[LEASES];
	int key_revision, key_lease; /* 0: there is no key */
	char value[64];		     /* in base64 */
} etcd = {.expires_ns[NO_EXPIRY] = UINT64_MAX};

/* ---- etcd ------------------------------------------------------------------------------------ */

static void put_key(const char *value, int lease)
{
	snprintf(etcd.value, sizeof(etcd.value), "%s", value);
	etcd.key_revision = ++etcd.revision;
	etcd.key_lease = lease;
	etcd.nr_writes++;
}

static const char *swap(json_t *request)
{
	const char *revision = "", *value = "", *lease = "";

	json_unpack(request, "{s:[{s:s}], s:[{s:{s:s, s:s}}]}", "compare", "mod_revision",
		    &revision, "success", "request_put", "value", &value, "lease", &lease);
	if (atoi(revision) != etcd.key_revision)
		return "";
	put_key(value, atoi(lease));
	return ",\"succeeded\":true";
}

/* Returns the members of the answer beside its header. */
static const char *execute(const char *head, json_t *request)
{
	const uint64_t now_ns = monotonic_ns();
	int lease = atoi(json_text_or(request, "ID", "0"));

	if (now_ns >= etcd.expires_ns[etcd.key_lease])
		etcd.key_revision = etcd.key_lease = 0;
	if (strstr(head, "/kv/txn"))
		return swap(request);
	if (strstr(head, "/kv/range") && etcd.key_revision)
		return text(",\"kvs\":[{\"mod_revision\":%d,\"lease\":%d,\"value\":\"%s\"}]",
			    etcd.key_revision, etcd.key_lease, etcd.value);
	if (strstr(head, "/lease/grant"))
		lease = 1 + etcd.nr_leases++ % (NO_EXPIRY - 1);
	else if (now_ns >= etcd.expires_ns[lease])
		return "";
	etcd.expires_ns[lease] = now_ns + LEASE_NS;
	return text(",\"ID\":%d,\"TTL\":8", lease);
}

static void serve_client(int i)
{
	char *request = etcd.requests[i];
	const size_t had = strlen(request);
	const ssize_t got =
		read(etcd.sockets[i].fd, request + had, sizeof(*etcd.requests) - had - 1);
	_cleanup_json_ json_t *body = NULL;
	const char *answer;

	if (got <= 0 || etcd.ignores[etcd.clients[i]]) {
		close(etcd.sockets[i].fd);
		etcd.sockets[i].fd = -1;
		return;
	}
	request[had + (size_t)got] = '\0';
	body = json_loads(string_or(strchr(request, '{'), ""), 0, NULL);
	if (!body)
		return;
	answer = text("{\"header\":{\"cluster_id\":7}%s}", execute(request, body));
	answer = text("HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(answer), answer);
	send(etcd.sockets[i].fd, answer, strlen(answer), MSG_NOSIGNAL);
	request[0] = '\0';
}

static void accept_client(int number)
{
	for (int i = HOSTS; i < SOCKETS; i++)
		if (etcd.sockets[i].fd < 0) {
			etcd.sockets[i].fd = accept(etcd.sockets[number].fd, NULL, NULL);
			etcd.clients[i] = number;
			etcd.requests[i][0] = '\0';
			return;
		}
	host_fail("etcd has too many clients");
}

static void serve(int ms)
{
	poll(etcd.sockets, SOCKETS, ms);
	for (int i = 0; i < SOCKETS; i++) {
		if (!etcd.sockets[i].revents)
			continue;
		if (i < HOSTS)
			accept_client(i);
		else
			serve_client(i);
	}
}

/* Returns the URL for a host. */
static const char *listen_for(int number)
{
	struct sockaddr_in local = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (bind(fd, (struct sockaddr *)&local, sizeof(local)) < 0 || listen(fd, 8) < 0 ||
	    getsockname(fd, (struct sockaddr *)&local, &(socklen_t){sizeof(local)}) < 0)
		host_fail("etcd cannot listen");
	etcd.sockets[number].fd = fd;
	return text("http://127.0.0.1:%u", ntohs(local.sin_port));
}

/* ---- The cluster ----------------------------------------------------------------------------- */

static void live(int seconds)
{
	for (uint64_t end_ns = monotonic_ns() + seconds * SECOND_NS; monotonic_ns() < end_ns;)
		serve(500);
}

/* Runs dfwctl on a host while etcd answers. Returns whether the output has the wanted words. */
static bool prints(int number, const char *command, const char *wanted)
{
	pid_t child;

	on(number);
	child = spawn_words("dfwctl", command, PRINTED_FILE);
	while (waitpid(child, NULL, WNOHANG) == 0)
		serve(50);
	read_printed(PRINTED_FILE);
	return (*wanted == '{' ? has_json : has_words)(printed, wanted);
}

/* The writer holds the key, and this is its term. Waits for that. */
static bool leads(int writer, int term)
{
	const char *wanted =
		text("{'writer':'h%d','term':%d,'etcd':{'reachable':true,'elected':'h%d'}}", writer,
		     term, writer);

	for (int i = 0; i < 30; i++) {
		if (prints(writer, "-j cluster status", wanted))
			return true;
		live(1);
	}
	return or_show(false, wanted);
}

static bool applies_on(int number, uint16_t port)
{
	on(number);
	writes(POLICY_FILE, text("default in drop\nr: allow in service tcp %u\n", port));
	prints(number, "policy apply " POLICY_FILE, "");
	live(1);
	on(0);
	return opens(VM, port);
}

/* Another client of etcd writes the key, with a lease that it keeps alive. */
static void forge_key(int number, int term)
{
	const char *plain = text("%d %d", number + 1, term);
	char value[sizeof(etcd.value)];

	sodium_bin2base64(value, sizeof(value), (const uint8_t *)plain, strlen(plain),
			  sodium_base64_VARIANT_ORIGINAL);
	put_key(value, NO_EXPIRY);
}

static void test_election(void)
{
	TEST("the writer takes the key and keeps it, and both operators apply policies")
	{
		for (int i = 0; i < HOSTS; i++)
			prints(i, text("cluster store etcd=%s", listen_for(i)), "");
		CHECK(leads(0, 1) && applies_on(0, 81) && applies_on(1, 82));
		CHECK(leads(0, 1) && etcd.nr_writes == 1);
	}
	TEST("a writer that loses etcd stops writing, and has 15 s to get its key back")
	{
		etcd.ignores[0] = true;
		live(1);
		CHECK(!applies_on(0, 83) && has_words(printed, "policy store does not answer"));
		CHECK(etcd.nr_writes == 1);
		live(20);
		CHECK(leads(1, 2) && etcd.nr_writes == 2);
		etcd.ignores[0] = false;
		CHECK(applies_on(0, 83) && leads(1, 2) && etcd.nr_writes == 2);
	}
	TEST("an outage of etcd does not move the role")
	{
		memset(etcd.ignores, true, sizeof(etcd.ignores));
		live(17);
		etcd.ignores[0] = etcd.ignores[2] = false;
		live(5);
		etcd.ignores[1] = false;
		CHECK(leads(1, 2) && etcd.nr_writes == 3);
	}
	TEST("a key of a plain host, of an earlier term or of an earlier start is replaced")
	{
		static const int keys[][2] = {{2, 9}, {0, 1}, {0, 2}, {1, 2}};

		for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
			forge_key(keys[i][0], keys[i][1]);
			live(3);
			CHECK(etcd.key_lease != NO_EXPIRY && leads(1, 2));
		}
	}
	TEST("a takeover by command overrules the key")
	{
		prints(0, "cluster takeover", "");
		CHECK(leads(0, 3) && applies_on(1, 84));
	}
	TEST("when the writer dies, the other operator succeeds it as soon as the lease has ended")
	{
		const uint64_t death_ns = monotonic_ns();

		syncd_end(0, SIGKILL);
		syncds[0] = 0;
		live(8);
		CHECK(leads(1, 4) && monotonic_ns() - death_ns < 20 * SECOND_NS);
	}
}

int main(void)
{
	world_is_sleepy = true;
	operators = 2;
	for (int i = 0; i < SOCKETS; i++)
		etcd.sockets[i] = (struct pollfd){.fd = -1, .events = POLLIN};
	cluster_begin();
	test_election();
	arena_free(&arena);
	return cluster_end();
}
