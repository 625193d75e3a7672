// SPDX-License-Identifier: GPL-2.0
/* Tests dfwctl's side of the control protocol, against a server that behaves badly. */
#include "libdfw/control/request.h"

/* Compile the client with shorter timeouts. */
#undef CLIENT_CONNECT_MS
#undef CLIENT_REPLY_MS
#define CLIENT_CONNECT_MS 1000
#define CLIENT_REPLY_MS	  3000
#include <sys/socket.h>
static ssize_t send_after_stall(int fd, const void *data, size_t bytes, int flags);
#define send send_after_stall
#include "libdfw/control/request.c"
#undef send

#include <pthread.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "selftests/support/check.h"
#include "ctl/cli/client.h"
#include "ctl/cli/error_output.h"

static char instance[32];

static void check(bool holds, const char *what)
{
	TEST(what)
	{
		CHECK(holds);
	}
}

/* True if an error since the last call contains `words`. */
static bool has_printed_error(const char *words)
{
	_cleanup_json_ json_t *said = error_output_json(0);

	return strstr(json_text(said, "error"), words);
}

static long now_ms(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* ---- The server ------------------------------------------------------------------------------ */

struct server {
	pthread_t thread;
	const char *reply; /* NULL: never answers */
	int nn;
	int lock;
	bool ends;  /* once it has the request */
	bool works; /* stays busy for longer than a client waits for an idle server */
	char request[256];
};

static int lock_take(long pid)
{
	char path[PATH_MAX];
	int fd = open(run_path(instance, "dfwd.lock", path), O_RDWR | O_CREAT | O_TRUNC, 0600);

	if (pid)
		dprintf(fd, "%ld\n", pid);
	flock(fd, LOCK_EX);
	return fd;
}

static void work(void)
{
	const long end = now_ms() + 2L * CLIENT_REPLY_MS;

	while (now_ms() < end) {
		for (long pause = now_ms() + 50; now_ms() < pause;)
			;
		sleep_ms(50);
	}
}

static void *serve(void *data)
{
	struct server *server = data;
	int bytes = nn_recv(server->nn, server->request, sizeof(server->request) - 1, 0);

	if (bytes < 0)
		return NULL;
	server->request[bytes < (int)sizeof(server->request) ? bytes : 0] = '\0';
	if (server->works)
		work();
	if (server->ends)
		flock(server->lock, LOCK_UN);
	else if (server->reply)
		nn_send(server->nn, server->reply, strlen(server->reply), 0);
	return NULL;
}

static void server_start(struct server *server)
{
	char bound[PATH_MAX], path[PATH_MAX], url[PATH_MAX + 8];

	snprintf(url, sizeof(url), "ipc://%s", run_path(instance, "bound.sock", bound));
	server->lock = lock_take(getpid());
	server->nn = nn_socket(AF_SP, NN_REP);
	nn_setsockopt(server->nn, NN_SOL_SOCKET, NN_RCVTIMEO, &(int){3000}, sizeof(int));
	nn_bind(server->nn, url);
	/* nn_close() removes the bound name, even if a later server has it. */
	rename(bound, run_path(instance, "control.sock", path));
	pthread_create(&server->thread, NULL, serve, server);
}

static void server_stop(struct server *server)
{
	char path[PATH_MAX];

	pthread_join(server->thread, NULL);
	nn_close(server->nn);
	close(server->lock);
	unlink(run_path(instance, "control.sock", path));
}

/* ---- The tests ------------------------------------------------------------------------------- */

static const struct command status_command = {.name = "status"};

static enum exit_status call_server(struct server *server, json_t **result)
{
	struct invocation call = {.instance = instance, .command = &status_command};
	enum exit_status status;

	error_output_free();
	json_decref(TAKE_PTR(*result));
	server_start(server);
	status = call_operation(&call, "uplink-del", json_pack("{s:s}", "name", "a"), result);
	server_stop(server);
	return status;
}

static void test_absent(void)
{
	_cleanup_json_ json_t *reply = NULL;
	char path[PATH_MAX];
	long begin = now_ms();
	int lock;

	check(daemon_request("unit-none", DFWD, "status", NULL, &reply) == -ECONNREFUSED,
	      "no run folder: dfwd is not there");
	close(lock_take(getpid()));
	check(daemon_request(instance, DFWD, "status", NULL, &reply) == -ECONNREFUSED,
	      "an unlocked lock file means no dfwd, even if its pid is in use");
	lock = lock_take(0);
	check(daemon_running(instance, DFWD) == 0,
	      "a lock without a pid: dfwd is only just starting");
	close(lock);
	lock = lock_take(0x3fffffff);
	check(daemon_running(instance, DFWD) == 0,
	      "an unused pid: dfwd is gone, and the lock is not touched");
	close(lock);
	check(now_ms() - begin < CLIENT_CONNECT_MS, "absence is seen at once");
	unlink(run_path(instance, "dfwd.lock", path));
}

static void test_no_socket(void)
{
	_cleanup_json_ json_t *reply = NULL;
	int lock = lock_take(getpid());

	check(daemon_request(instance, DFWD, "status", NULL, &reply) == -ENOTCONN,
	      "a dfwd that takes no connection is given up");
	close(lock);
}

static void test_replies(void)
{
	struct server good = {.reply = "{\"status\":0,\"result\":{\"x\":1}}"};
	struct server failed = {.reply = "{\"status\":1,\"error\":\"no space\"}"};
	struct server input = {.reply = "{\"status\":2,\"error\":\"wrong\",\"errors\":[]}"};
	struct server strange = {.reply = "{\"status\":99}"};
	struct server garbage = {.reply = "{\"status\":"}, number = {.reply = "17"};
	_cleanup_json_ json_t *result = NULL;

	check(call_server(&good, &result) == EXIT_DONE && json_number(result, "x") == 1,
	      "a result comes through");
	check(strstr(good.request, "{\"command\":\"uplink-del\",\"arguments\":{\"name\":\"a\"}") ==
		      good.request,
	      "a request has command and arguments");
	check(call_server(&failed, &result) == EXIT_FAILED && has_printed_error("no space"),
	      "status 1 is exit 1, with dfwd's words");
	check(call_server(&input, &result) == EXIT_INPUT && has_printed_error("wrong"),
	      "status 2 is exit 2");
	check(call_server(&strange, &result) == EXIT_FAILED && has_printed_error("gave no reason"),
	      "an unknown status is exit 1, with words");
	check(call_server(&garbage, &result) == EXIT_FAILED && has_printed_error("not understood"),
	      "half a reply is exit 1");
	check(call_server(&number, &result) == EXIT_FAILED && has_printed_error("not understood"),
	      "JSON that is not a reply is exit 1");
}

static void test_silence(void)
{
	struct server silent = {}, ending = {.ends = true};
	struct server busy = {.reply = "{\"status\":0,\"result\":{\"x\":2}}", .works = true};
	_cleanup_json_ json_t *result = NULL;
	long begin;

	check(call_server(&silent, &result) == EXIT_UNREACHABLE &&
		      has_printed_error("does not answer"),
	      "a dfwd that does not answer is exit 3 after a while");
	check(call_server(&busy, &result) == EXIT_DONE && json_number(result, "x") == 2,
	      "a dfwd that works on its answer is waited for");
	begin = now_ms();
	check(call_server(&ending, &result) == EXIT_UNREACHABLE &&
		      has_printed_error("ended before") && now_ms() - begin < CLIENT_REPLY_MS,
	      "a dfwd that ends meanwhile is exit 3, and soon");
}

static pid_t server_to_stall;

/* Once the server has sent its header, stops it for longer than nanomsg waits for the client's. */
static ssize_t send_after_stall(int fd, const void *data, size_t bytes, int flags)
{
	const pid_t server = server_to_stall;

	server_to_stall = 0;
	if (server) {
		poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, CLIENT_REPLY_MS);
		sleep_ms(100);
		kill(server, SIGSTOP);
		waitpid(server, NULL, WUNTRACED);
		if (fork() == 0) {
			sleep_ms(1100);
			_exit(kill(server, SIGCONT));
		}
	}
	return send(fd, data, bytes, flags);
}

/* Forks, so it must run before nanomsg has started its thread. */
static void test_stall(void)
{
	struct server good = {.reply = "{\"status\":0}"};
	_cleanup_json_ json_t *reply = NULL;
	const pid_t server = fork();

	if (server < 0)
		abort();
	if (server == 0) {
		server_start(&good);
		raise(SIGSTOP);
		pause();
	}
	waitpid(server, NULL, WUNTRACED);
	kill(server, SIGCONT);
	server_to_stall = server;
	check(daemon_request(instance, DFWD, "status", NULL, &reply) == 0,
	      "a dfwd that stalls while it accepts the connection still gets the request");
	kill(server, SIGKILL);
	while (wait(NULL) > 0)
		;
}

/* The first of two servers takes a request, and ends only once the second one listens. */
static void *replace_server(void *data)
{
	struct server *servers = data;

	pthread_join(servers[0].thread, NULL);
	sleep_ms(20); /* a tick of the file system's clock */
	close(servers[0].lock);
	server_start(&servers[1]);
	nn_close(servers[0].nn);
	return NULL;
}

static void test_restart(void)
{
	struct server servers[2] = {{}, {.reply = "{\"status\":0}"}};
	_cleanup_json_ json_t *reply = NULL;
	pthread_t thread;
	int r;

	server_start(&servers[0]);
	pthread_create(&thread, NULL, replace_server, servers);
	r = daemon_request(instance, DFWD, "status", NULL, &reply);
	pthread_join(thread, NULL);
	server_stop(&servers[1]);
	check(r == -ECONNRESET && servers[0].request[0] && !servers[1].request[0],
	      "a request is not repeated to the next dfwd, even if that has the same pid");
}

int main(void)
{
	char path[PATH_MAX];

	snprintf(instance, sizeof(instance), "unit-client-%d", getpid());
	mkdir(CONTROL_RUN_DIR, 0755);
	if (mkdir(run_path(instance, "", path), 0700) < 0) {
		puts("1..0 # SKIP needs root");
		return 0;
	}
	test_absent();
	test_no_socket();
	test_stall();
	test_restart();
	test_replies();
	test_silence();
	unlink(run_path(instance, "dfwd.lock", path));
	rmdir(run_path(instance, "", path));
	return check_done();
}
