// SPDX-License-Identifier: GPL-2.0
/* The commands that issue dfw-api's certificate, and start and stop it. */
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <libgen.h>
#include <netdb.h>
#include <signal.h>
#include <poll.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/stat.h>

#include "libdfw/control/request.h"
#include "ops/rpc/instance.h"
#include "common/base/clock.h"
#include "ctl/cli/api_probe.h"
#include "ctl/cli/options.h"
#include "ctl/cli/output.h"
#include "common/system/endpoint.h"
#include "ctl/ca/private_file.h"
#include "common/system/tool.h"
#include "ctl/ca/x509.h"
#include "ctl/ca/results.h"

#define API_ADDRESS ":9443"
#define PLAIN_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
#define START_NS    (30 * SECOND_NS)
#define STOP_MS	    30000
#define PID_FILE    "api.pid" /* in the run folder, for a server in the foreground */
#define POLL_MS	    50
#define API_OPTIONS "/etc/default/dfw-api-"

/* ---- The certificate ------------------------------------------------------------------------- */

static const char *check_alt_name(const char *value)
{
	struct in6_addr address;

	if (inet_pton(AF_INET6, value, &address) == 1 ||
	    (*value && !value[strspn(value, PLAIN_BYTES)]))
		return NULL;
	return "is not a host name or an address";
}

/* Adds a name for the certificate, if it is a valid host name or an address. */
static void add_alt_name(struct arena *arena, struct string_list *names, const char *name)
{
	if (!check_alt_name(name))
		*list_push(arena, names) = arena_strdup(arena, name);
}

static void add_own_names(struct arena *arena, struct string_list *names, const char *hostname)
{
	struct ifaddrs *all = NULL;
	char text[NI_MAXHOST];

	add_alt_name(arena, names, hostname);
	add_alt_name(arena, names, "localhost");
	if (getifaddrs(&all) < 0)
		return;
	/* Link-local addresses have a zone suffix, so they are left out. */
	for (const struct ifaddrs *one = all; one; one = one->ifa_next)
		if (one->ifa_addr && getnameinfo(one->ifa_addr, sizeof(struct sockaddr_in6), text,
						 sizeof(text), NULL, 0, NI_NUMERICHOST) == 0)
			add_alt_name(arena, names, text);
	freeifaddrs(all);
}

/* Issues dfw-api's TLS certificate. Writes the key, the certificate and the CA certificate to
 * `file`, and the CA certificate alone to api/ca.pem. `hostname` is NULL if the certificate is for
 * another host.
 *
 * The issuing X.509 CA is separate from the CA that certifies the cluster's hosts. It is stored in
 * ca/ on the host that holds the cluster's CA, and otherwise in api/. A host that already has one
 * in api/ keeps using it, since its clients trust it. */
static enum exit_status issue_api_certificate(const struct invocation *call, const char *hostname,
					      const char *file, char ca[PATH_MAX])
{
	const bool holder = access(state_path(call->instance, "ca/ca.key", ca), F_OK) == 0;
	const bool own = access(state_path(call->instance, "api/api-ca.pem", ca), F_OK) == 0;
	_cleanup_arena_ struct arena arena = {};
	struct x509_pair issuer, server;
	struct string_list names = {};
	char folder[PATH_MAX];
	int r = directory_make(state_path(call->instance, "api", folder), 0700);

	if (r < 0)
		return command_error("%s: %s%s", folder, strerror(-r),
				     geteuid() ? ": run this as root" : "");
	for (size_t i = 0; given_nth(call, "--name", i); i++)
		add_alt_name(&arena, &names, given_nth(call, "--name", i));
	if (hostname)
		add_own_names(&arena, &names, hostname);
	state_path(call->instance, holder && !own ? "ca" : "api", folder);
	if (x509_issue(&arena, folder, &names, &issuer, &server) < 0)
		return EXIT_FAILED;
	r = private_file_write(file, arena_printf(&arena, "%s%s%s", server.key, server.certificate,
						  issuer.certificate));
	if (r == 0)
		r = private_file_write(state_path(call->instance, "api/ca.pem", ca),
				       issuer.certificate);
	if (r < 0)
		return command_error("%s: %s", file, strerror(-r));
	if (!holder && in_cluster(call->instance))
		print_error(
			"note: the cluster's CA is on another host, so this host has made its own; "
			"`api certificate` there gives one of the cluster's");
	return EXIT_DONE;
}

static enum exit_status run_api_certificate(const struct invocation *call)
{
	char ca[PATH_MAX];
	const enum exit_status status = issue_api_certificate(call, NULL, given_argument(call), ca);

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_record(issued_certificate, .file = given_argument(call), .ca = ca);
	printf("copy %s to the host, and run `dfwctl api start --cert FILE` there\n",
	       given_argument(call));
	return EXIT_DONE;
}

/* ---- The start ------------------------------------------------------------------------------- */

/* Whether ProtectHome or PrivateTmp in dfw-api's systemd unit hides the file. */
static bool is_hidden_from_unit(const char *path)
{
	_cleanup_free_ char *target = *path == '/' ? realpath(path, NULL) : NULL;
	static const char *const folders[] = {"/root/", "/home/", "/run/user/", "/tmp/",
					      "/var/tmp/"};

	for (size_t i = 0; i < ARRAY_SIZE(folders); i++)
		if (strncmp(path, folders[i], strlen(folders[i])) == 0 ||
		    strncmp(target ?: "", folders[i], strlen(folders[i])) == 0)
			return true;
	return false;
}

/* Restores the previous options of dfw-api's systemd unit after a failed start. */
static void restore_api_unit(const char *unit, const char *path, const char *previous, bool ran)
{
	if (previous)
		file_replace(path, previous, strlen(previous));
	else
		unlink(path);
	tool_run(WORDS("systemctl", ran ? "restart" : "stop", unit), -1, -1);
}

/* Waits for the first answer of a server that is starting. Prints the error if none comes. */
static bool api_answers(const char *endpoint)
{
	const uint64_t end_ns = monotonic_ns() + START_NS;
	int r;

	while ((r = api_probe(endpoint)) == -ECONNREFUSED && monotonic_ns() < end_ns)
		sleep_ms(POLL_MS);
	if (r < 0)
		print_error("%s", failure_text(r));
	return r == 0;
}

/* Saves the options for dfw-api's systemd unit, and restarts it. The first is its endpoint. */
static enum exit_status start_api_unit(const char *instance, const char *const *options)
{
	char path[PATH_MAX], unit[128], text[3 * PATH_MAX] = "OPTIONS=";
	_cleanup_free_ char *previous = NULL;
	const char *endpoint = options[0];
	size_t bytes;
	bool ran;
	int r;

	for (; *options; options++) {
		const size_t used = strlen(text);

		if ((*options)[strspn(*options, PLAIN_BYTES "/:[]+@,")])
			return input_error("%s: systemd would change these characters", *options);
		if (is_hidden_from_unit(*options))
			return input_error("%s: the service cannot read home or temporary "
					   "folders: move the file to /etc/dfw",
					   *options);
		snprintf(text + used, sizeof(text) - used, "%s%c", *options,
			 options[1] ? ' ' : '\n');
	}
	snprintf(path, sizeof(path), API_OPTIONS "%s", instance);
	snprintf(unit, sizeof(unit), "dfw-api@%s", instance);
	ran = tool_run(WORDS("systemctl", "--quiet", "is-active", unit), -1, -1) == 0;
	r = file_read(path, sizeof(text), &previous, &bytes);
	if (r == 0 || r == -ENOENT)
		r = file_replace(path, text, strlen(text));
	if (r < 0)
		return command_error("%s: %s", path, strerror(-r));
	if (tool_run(WORDS("systemctl", "restart", unit), -1, -1) == 0 && api_answers(endpoint) &&
	    tool_run(WORDS("systemctl", "--quiet", "enable", unit), -1, -1) == 0)
		return EXIT_DONE;
	restore_api_unit(unit, path, previous, ran);
	return command_error("dfw-api does not start with these options, so it keeps the previous "
			     "ones: see `journalctl -u %s`",
			     unit);
}

static enum exit_status tell_api_url(const struct invocation *call, const char *host,
				     const char *port, const char *ca)
{
	_cleanup_arena_ struct arena arena = {};
	const char *url;

	if (strchr(host, ':'))
		host = arena_printf(&arena, "[%s]", host);
	url = arena_printf(&arena, "https://%s:%s", host, port);
	if (call->json)
		return print_record(api_started, .url = url, .ca = *ca ? ca : NULL);
	printf("the API and the console are at %s/\n", url);
	if (*ca)
		printf("clients need a copy of %s\n", ca);
	if (given(call, "--oidc-issuer"))
		printf("register %s/ as the redirect URI at the OpenID provider\n"
		       "a group needs a role: `dfwctl token add NAME --oidc-group GROUP --role "
		       "viewer`\n",
		       url);
	else
		puts("a login needs a token: `dfwctl token add NAME --role operator`");
	return EXIT_DONE;
}

static void write_pid_file(const char *instance)
{
	char path[PATH_MAX], text[32];

	snprintf(text, sizeof(text), "%d\n", getpid());
	if (file_replace(run_path(instance, PID_FILE, path), text, strlen(text)) < 0)
		print_error("note: cannot write %s, so `api stop` will not find this server", path);
}

/* Starts dfw-api, through systemd or by replacing this process. words[3] is the first option. */
static enum exit_status launch_api(const struct invocation *call, const char **words,
				   const char *host, const char *port, const char *ca)
{
	const pid_t server = getpid();
	enum exit_status status;
	pid_t child;
	int fd;

	if (!given(call, "--foreground") && access("/run/systemd/system", F_OK) == 0) {
		status = start_api_unit(call->instance, words + 3);
		if (status != EXIT_DONE)
			return status;
		return tell_api_url(call, host, port, ca);
	}
	/* The answer of another server at this port would prove nothing. */
	fd = endpoint_listen(words[3]);
	if (fd < 0)
		return command_error("%s", failure_text(fd));
	close(fd);
	/* This process becomes the server, so a child waits for its first answer. */
	child = fork();
	if (child < 0)
		return command_error("cannot start a process: %s", strerror(errno));
	if (child == 0) {
		if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || getppid() != server)
			_exit(EXIT_FAILED);
		if (api_answers(words[3]))
			tell_api_url(call, host, port, ca);
		else
			kill(server, SIGTERM);
		fflush(stdout);
		_exit(EXIT_DONE);
	}
	write_pid_file(call->instance);
	execv(words[0], (char *const *)words);
	return command_error("%s: %s", words[0], strerror(errno));
}

/* Appends the options that are meant for dfw-api to its command line. */
static enum exit_status pass_options(const struct invocation *call, struct arena *arena,
				     struct string_list *words)
{
	for (size_t i = 0; i < call->nr_options; i++) {
		const struct option_spec *spec = call->options[i].spec;
		const char *value = call->options[i].value;
		char path[PATH_MAX];

		if (strncmp(spec->name, "--oidc-", 7) != 0 && !streq(spec->name, "--cert") &&
		    !streq(spec->name, "--key") && !streq(spec->name, "--proxy-header"))
			continue;
		if (spec->check == check_file) {
			if (!realpath(value, path))
				return input_error("%s: %s", value, strerror(errno));
			/* An absolute path keeps its symbolic links: a certificate renewal may
			 * point them to a new file. */
			if (*value != '/')
				value = arena_strdup(arena, path);
		}
		*list_push(arena, words) = spec->name;
		*list_push(arena, words) = value;
	}
	return EXIT_DONE;
}

static enum exit_status run_api_start(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	char program[PATH_MAX], file[PATH_MAX], ca[PATH_MAX] = "", hostname[256] = "localhost";
	const char *address = given_argument(call) ?: API_ADDRESS, *port = NULL;
	const char *const first_words[] = {program, "-i", call->instance, address};
	struct string_list words = {};
	_cleanup_free_ char *self = realpath("/proc/self/exe", NULL);
	char host[ENDPOINT_HOST_LEN];
	enum exit_status status;

	snprintf(program, sizeof(program), "%s/dfw-api", self ? dirname(self) : ".");
	if (access(program, X_OK) < 0)
		return command_error("%s is missing: install the package dfw-api", program);
	log_set_level(LOG_CRIT);
	if (endpoint_split(address, host, &port) < 0)
		return input_error("%s", failure_text(-EINVAL));
	if (given(call, "--cert") ? given(call, "--name") : given(call, "--key"))
		return input_error("--key needs --cert, and --name excludes it");
	for (size_t i = 0; i < ARRAY_SIZE(first_words); i++)
		*list_push(&arena, &words) = first_words[i];
	status = pass_options(call, &arena, &words);
	if (status != EXIT_DONE)
		return status;
	*list_push(&arena, &words) = NULL;
	gethostname(hostname, sizeof(hostname) - 1);
	if (given(call, "--cert"))
		status = EXIT_DONE;
	else
		status = issue_api_certificate(
			call, hostname, state_path(call->instance, "api/server.pem", file), ca);
	if (status != EXIT_DONE)
		return status;
	return launch_api(call, words.items,
			  string_or(given_value(call, "--name"), *host ? host : hostname), port,
			  ca);
}

/* ---- The stop -------------------------------------------------------------------------------- */

/* Whether the process is this instance's server. The pid file outlives it. */
static bool is_api_server(pid_t pid, const char *instance)
{
	char path[64], wanted[128], line[PATH_MAX];
	const int length = snprintf(wanted, sizeof(wanted), "/dfw-api%c-i%c%s", 0, 0, instance);
	_cleanup_close_ int fd = -1;
	ssize_t bytes;

	snprintf(path, sizeof(path), "/proc/%d/cmdline", pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	bytes = read(fd, line, sizeof(line));
	return bytes > 0 && memmem(line, (size_t)bytes, wanted, (size_t)length + 1);
}

/* Ends a server in the foreground, and waits for it. Returns 0, -ESRCH if there is none, or another
 * negative errno. */
static int stop_foreground_api(const char *instance)
{
	_cleanup_free_ char *text = NULL;
	_cleanup_close_ int process = -1;
	char path[PATH_MAX];
	size_t bytes;
	pid_t pid;

	if (file_read(run_path(instance, PID_FILE, path), 32, &text, &bytes) < 0)
		return -ESRCH;
	pid = (pid_t)strtol(text, NULL, 10);
	process = pidfd_open(pid, 0);
	/* The id may be a thread's by now, which Linux answers with EINVAL or ENOENT. */
	if (process < 0)
		return errno == EINVAL || errno == ENOENT ? -ESRCH : -errno;
	if (!is_api_server(pid, instance))
		return -ESRCH;
	if (pidfd_send_signal(process, SIGTERM, NULL, 0) < 0)
		return -errno;
	if (poll(&(struct pollfd){.fd = process, .events = POLLIN}, 1, STOP_MS) != 1)
		return -ETIMEDOUT;
	unlink(path);
	return 0;
}

static enum exit_status run_api_stop(const struct invocation *call)
{
	char unit[128];
	int r;

	if (geteuid() != 0)
		return command_error("api stop: run this as root");
	r = stop_foreground_api(call->instance);
	if (r == -ESRCH && access("/run/systemd/system", F_OK) == 0) {
		snprintf(unit, sizeof(unit), "dfw-api@%s", call->instance);
		if (tool_run(WORDS("systemctl", "--quiet", "disable", "--now", unit), -1, -1) != 0)
			return command_error("api stop: systemctl cannot disable %s", unit);
		r = 0;
	}
	if (r < 0 && r != -ESRCH)
		return command_error("api stop: %s", strerror(-r));
	if (call->json)
		return print_json(json_object());
	puts(r == 0 ? "the API and the console are stopped"
		    : "no server of `api start` is running");
	return EXIT_DONE;
}

const struct command api_stop_command = {
	.name = "api stop",
	.help = "stop the API and the console, now and at each boot",
	.audited = true,
	.run = run_api_stop,
};

#define NAME_OPTION(text, ...) \
	VALUE_OPTION("--name", "NAME", check_alt_name, text, .repeats = true, __VA_ARGS__)

static const struct option_spec api_start_options[] = {
	NAME_OPTION("an additional name or address by which clients reach this host"),
	FILE_OPTION("--cert", "your own certificate with its chain, in PEM"),
	FILE_OPTION("--key", "its key, unless that is in the same file"),
	TEXT_OPTION("--proxy-header", "NAME", "a registered proxy names the user in this header"),
	TEXT_OPTION("--oidc-issuer", "URL", "the OpenID provider that authenticates users"),
	TEXT_OPTION("--oidc-client-id", "ID", "the client that is registered there for dfw"),
	FILE_OPTION("--oidc-secret-file", "that client's secret, with mode 0600"),
	FILE_OPTION("--oidc-ca-file", "the provider's CA, in place of the system's"),
	TEXT_OPTION("--oidc-scopes", "LIST", "scopes beside openid (profile,email,groups)"),
	TEXT_OPTION("--oidc-user-claim", "NAME", "names the person (preferred_username)"),
	TEXT_OPTION("--oidc-groups-claim", "NAME", "lists the person's groups (groups)"),
	{.name = "--foreground", .help = "run the server here until interrupted, without systemd"},
};

const struct command api_start_command = {
	.name = "api start",
	.argument = {.name = "ADDRESS",
		     .help = "where it listens (" API_ADDRESS ")",
		     .check = check_utf8,
		     .optional = true},
	OPTIONS(api_start_options),
	.help = "serve the API and the console over HTTPS",
	.details = "Creates a certificate, and starts dfw-api(8) now and at each boot. Run the "
		   "command again within 825 days to renew the certificate.",
	.signature = signature_of_api_started,
	.audited = true,
	.run = run_api_start,
};

static const struct option_spec api_certificate_options[] = {
	NAME_OPTION("a name or address by which clients reach that host", .required = true),
};

const struct command api_certificate_command = {
	.name = "api certificate",
	.argument = FILE_ARGUMENT("the file to write, for `api start --cert`"),
	OPTIONS(api_certificate_options),
	.help = "issue a certificate for the API of another host",
	.details = "Run it on the CA's host, so that clients need only one CA. The file holds a "
		   "secret key.",
	.signature = signature_of_issued_certificate,
	.audited = true,
	.run = run_api_certificate,
};
