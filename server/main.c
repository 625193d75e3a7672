// SPDX-License-Identifier: GPL-2.0
/*
 * dfw-api: the API and the console over HTTPS.
 *
 * Theory of operation
 *
 * The API offers the same operations as dfwctl, to users who are not root. A request therefore
 * crosses from a client that nobody trusts to code that can change the firewall, and the server is
 * divided at that border.
 *
 * This process only accepts connections. Each connection gets two processes of its own, so a slow
 * or broken one affects no other:
 *
 *   - The worker has no privileges. It speaks TLS and HTTP, and turns a path into an operation
 *     with its arguments (routes.c).
 *   - The monitor is privileged, and does not trust its worker. It checks the credentials of each
 *     request anew, and runs the operation (monitor.c).
 *
 * The monitor asks access/ whether the user's role allows the operation. For a tenant, access/ also
 * confines the arguments to the tenant's own vports and rules, and removes from the result what
 * the tenant may not see.
 *
 * The server keeps no copy of the firewall's state: each operation reads the pins or asks the
 * daemons. The limits that span connections are locks on a shared file, which the kernel releases
 * when a process dies (share.h). Not even a monitor can read the keys of the certificate
 * authorities (isolation.c).
 */
#include <fcntl.h>
#include <getopt.h>
#include <libgen.h>
#include <netdb.h>
#include <poll.h>
#include <signal.h>
#include <sodium.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include <bpf/libbpf.h>
#include <gnutls/x509.h>

#include "common/base/clock.h"
#include "ops/rpc/instance.h"
#include "ops/status/problems.h"
#include "libdfw/pins/view.h"
#include "common/system/endpoint.h"
#include "common/base/file.h"
#include "server/isolation.h"
#include "common/system/notify.h"
#include "common/system/privsep.h"
#include "server/routes.h"
#include "common/system/sandbox.h"

#define DEFAULT_ADDRESS	    ":9443"
#define MAX_UNAUTHENTICATED 64 /* limit on connections without a login, per client address */
#define PEM_BYTES	    (1 << 20)

struct api_server {
	const char *instance, *address, *certificate, *key, *console;
	struct api_worker worker;
	struct oidc_config oidc;
	struct http_site site;
	int listener, shared;
	time_t expires;	 /* when the certificate expires */
	int expiry_lock; /* keeps the file of publish_expiry() locked while the server runs */
	uint64_t accepted;
	struct {
		pid_t monitor; /* 0: the entry is free */
		struct in6_addr source;
		uint64_t number; /* sequence number, to find the oldest connection */
	} clients[MAX_CLIENTS];
};

/* ---- A connection ---------------------------------------------------------------------------- */

/* Runs in a connection's new process, which forks into a privileged monitor and an unprivileged
 * worker. Returns the exit status in both. */
static int serve_client(struct api_server *server, int fd, const struct sockaddr *peer,
			socklen_t bytes, const char *name, size_t place)
{
	struct api_monitor monitor = {server->instance,
				      name,
				      -1,
				      {.file = server->shared, .place = place},
				      &server->oidc};
	pid_t worker;
	int status = 0;

	close(server->listener);
	cleanup_close(&server->expiry_lock);
	if (prctl(PR_SET_PDEATHSIG, SIGTERM) < 0 ||
	    isolate_connection(server->instance, server->worker.console) < 0 ||
	    privsep_fork("dfwapi", &worker, &monitor.worker) < 0)
		return EXIT_FAILURE;
	if (worker == 0) {
		oidc_forget_secret(&server->oidc);
		close(server->shared);
		/* All workers run as the same user. Keep them from tracing each other, and from
		 * forking. */
		if (prctl(PR_SET_DUMPABLE, 0) < 0 ||
		    setrlimit(RLIMIT_NPROC, &(struct rlimit){}) < 0)
			return EXIT_FAILURE;
		/* the worker needs no sandbox child for untrusted input: it has no privileges, and
		 * cannot fork */
		sandbox_bypass(true);
		log_set_level(LOG_CRIT); /* errors go to the client, not to the log */
		server->worker.monitor = monitor.worker;
		return http_serve_one(&server->site, fd, peer, bytes) < 0;
	}
	close(fd);
	monitor_serve(&monitor);
	close(monitor.worker);
	if (waitpid(worker, &status, 0) > 0 && status && WTERMSIG(status) != SIGALRM)
		log_error("%s: the worker has failed, with status %#x", name, status);
	return EXIT_SUCCESS;
}

/* Returns the address by which connections are counted. For IPv6 it is the /64, which one machine
 * may own. */
static struct in6_addr source_of_peer(const struct sockaddr_storage *peer)
{
	const struct in6_addr *ip6 = &((const struct sockaddr_in6 *)peer)->sin6_addr;
	struct in6_addr source = {};

	if (peer->ss_family == AF_INET)
		memcpy(&source.s6_addr[12], &((const struct sockaddr_in *)peer)->sin_addr, 4);
	else
		memcpy(&source, ip6, IN6_IS_ADDR_V4MAPPED(ip6) ? 16 : 8);
	return source;
}

/* Chooses the connection to evict: the oldest unauthenticated one of the address that has the most,
 * counting the new one from `source`. So a flood evicts its own connections. Returns MAX_CLIENTS if
 * all are authenticated. */
static size_t choose_eviction(const struct api_server *server, const struct in6_addr *source,
			      size_t *most)
{
	size_t unauthenticated[MAX_CLIENTS], nr = 0, chosen = MAX_CLIENTS;

	for (size_t i = 0; i < MAX_CLIENTS; i++)
		if (server->clients[i].monitor && !api_share_has_login(server->shared, i))
			unauthenticated[nr++] = i;
	*most = 0;
	for (size_t i = 0; i < nr; i++) {
		const struct in6_addr *own = &server->clients[unauthenticated[i]].source;
		size_t same = IN6_ARE_ADDR_EQUAL(own, source);

		for (size_t k = 0; k < nr; k++)
			same += IN6_ARE_ADDR_EQUAL(own,
						   &server->clients[unauthenticated[k]].source);
		if (chosen == MAX_CLIENTS || same > *most ||
		    (same == *most &&
		     server->clients[unauthenticated[i]].number < server->clients[chosen].number)) {
			chosen = unauthenticated[i];
			*most = same;
		}
	}
	return chosen;
}

/* Returns a free index of `clients`, evicting an unauthenticated client if necessary. Returns
 * MAX_CLIENTS if there is none. */
static size_t place_for_client(struct api_server *server, const struct in6_addr *source,
			       const char *name)
{
	for (;;) {
		size_t free_slot = 0, most;
		const size_t evicted = choose_eviction(server, source, &most);

		while (free_slot < MAX_CLIENTS && server->clients[free_slot].monitor)
			free_slot++;
		if (evicted == MAX_CLIENTS ||
		    (free_slot < MAX_CLIENTS && most <= MAX_UNAUTHENTICATED))
			return free_slot;
		if (!api_share_end_unauthenticated(server->shared, evicted,
						   server->clients[evicted].monitor))
			continue;
		log_warning("%s: too many connections: an older one without a login is closed",
			    name);
		server->clients[evicted].monitor = 0;
		return evicted;
	}
}

static void accept_client(struct api_server *server)
{
	struct sockaddr_storage peer = {};
	socklen_t bytes = sizeof(peer);
	_cleanup_close_ int fd = accept4(server->listener, (struct sockaddr *)&peer, &bytes,
					 SOCK_CLOEXEC | SOCK_NONBLOCK);
	const struct in6_addr source = source_of_peer(&peer);
	char name[NI_MAXHOST] = "?";
	size_t free_slot;
	pid_t monitor;

	if (fd < 0)
		return;
	getnameinfo((struct sockaddr *)&peer, bytes, name, sizeof(name), NULL, 0, NI_NUMERICHOST);
	free_slot = place_for_client(server, &source, name);
	if (free_slot == MAX_CLIENTS) {
		log_warning("%s: refused: too many connections", name);
		return;
	}
	monitor = fork();
	if (monitor == 0)
		_exit(serve_client(server, fd, (struct sockaddr *)&peer, bytes, name, free_slot));
	if (monitor < 0) {
		log_errno(-errno, "%s: refused: cannot start a process", name);
		return;
	}
	server->clients[free_slot].monitor = monitor;
	server->clients[free_slot].source = source;
	server->clients[free_slot].number = server->accepted++;
}

static void reap_monitors(struct api_server *server)
{
	int status;

	for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
		if (WIFSIGNALED(status))
			log_error("a call has ended by a signal: %s", strsignal(WTERMSIG(status)));
		for (size_t i = 0; i < MAX_CLIENTS; i++)
			if (server->clients[i].monitor == pid)
				server->clients[i].monitor = 0;
	}
}

/* ---- The start ------------------------------------------------------------------------------- */

static void print_api_usage(void)
{
	puts("usage: dfw-api [OPTION].. [ADDRESS]\n\n"
	     "Serves the firewall's API and console over HTTPS at ADDRESS (" DEFAULT_ADDRESS ").\n"
	     "Runs in the foreground. `dfwctl api start` makes a certificate, and starts it.\n\n"
	     "  -i, --instance NAME    which firewall, if there are several (default: default)\n"
	     "  --cert FILE            the certificate and its chain, in PEM\n"
	     "  --key FILE             its key (default: in the certificate's file)\n"
	     "  --proxy-header NAME    a registered proxy names the user in this header\n"
	     "  --oidc-issuer URL      people log in at this OpenID provider\n"
	     "  --oidc-client-id ID    dfw's name there; dfw-api(8) has more options --oidc-*\n"
	     "  --console DIR          the console's files\n"
	     "  -V, --version\n"
	     "  -h, --help");
}

static int parse_api_options(int argc, char **argv, struct api_server *server)
{
	static const struct option options[] = {
		{"instance", required_argument, NULL, 'i'},
		{"cert", required_argument, NULL, 'c'},
		{"key", required_argument, NULL, 'k'},
		{"proxy-header", required_argument, NULL, 'p'},
		{"console", required_argument, NULL, 'd'},
		{"oidc-issuer", required_argument, NULL, 'I'},
		{"oidc-client-id", required_argument, NULL, 'C'},
		{"oidc-secret-file", required_argument, NULL, 'S'},
		{"oidc-ca-file", required_argument, NULL, 'A'},
		{"oidc-scopes", required_argument, NULL, 'O'},
		{"oidc-user-claim", required_argument, NULL, 'U'},
		{"oidc-groups-claim", required_argument, NULL, 'G'},
		{"version", no_argument, NULL, 'V'},
		{"help", no_argument, NULL, 'h'},
		{},
	};
	struct oidc_config *oidc = &server->oidc;
	const char **values[] = {&server->instance, &server->certificate,
				 &server->key,	    &server->worker.proxy_header,
				 &server->console,  &oidc->issuer,
				 &oidc->client_id,  &oidc->secret_file,
				 &oidc->ca_file,    &oidc->scopes,
				 &oidc->user_claim, &oidc->groups_claim};
	static const char letters[] = "ickpdICSAOUG";

	for (int option; (option = getopt_long(argc, argv, "i:Vh", options, NULL)) >= 0;) {
		if (option == 'V')
			puts("dfw-api " DFW_VERSION);
		if (option == 'h')
			print_api_usage();
		if (option == 'V' || option == 'h')
			exit(EXIT_SUCCESS);
		if (!strchr(letters, option))
			return fail(-EINVAL, "see dfw-api --help");
		*values[strchr(letters, option) - letters] = optarg;
	}
	if (argc - optind > 1)
		return fail(-EINVAL, "%s: unexpected argument; see dfw-api --help",
			    argv[optind + 1]);
	server->address = string_or(argv[optind], DEFAULT_ADDRESS);
	server->worker.issuer = oidc->issuer;
	return instance_name_check(server->instance);
}

/* Opens the web console's folder. Without --console, it is looked for relative to the executable,
 * first as in a build tree and then as installed. */
static int open_console(struct api_server *server)
{
	const int flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
	_cleanup_free_ char *program = realpath("/proc/self/exe", NULL);
	_cleanup_close_ int beside = program ? open(dirname(program), flags) : -1;
	int *fd = &server->worker.console;

	if (server->console)
		*fd = open(server->console, flags);
	else
		*fd = openat(beside, "console", flags);
	if (*fd < 0 && server->console)
		return fail_errno(-errno, "--console %s", server->console);
	if (*fd < 0)
		*fd = openat(beside, "../share/dfw/console", flags);
	if (*fd < 0)
		log_warning("the console's files are missing; only the API is served");
	return 0;
}

/* Returns when the first certificate in a PEM text expires, or -1. */
static time_t certificate_expiry(char *pem)
{
	const gnutls_datum_t text = {(unsigned char *)pem, (unsigned int)strlen(pem)};
	gnutls_x509_crt_t certificate;
	time_t expires = -1;

	if (gnutls_x509_crt_init(&certificate) < 0)
		return -1;
	if (gnutls_x509_crt_import(certificate, &text, GNUTLS_X509_FMT_PEM) == 0)
		expires = gnutls_x509_crt_get_expiration_time(certificate);
	gnutls_x509_crt_deinit(certificate);
	return expires;
}

/* Publishes the served certificate's expiry for `dfwctl status`. The PEM file cannot tell that,
 * since it may have been renewed after the server started. `dfwctl doctor` needs the rest. */
static void publish_expiry(struct api_server *server)
{
	char path[PATH_MAX], text[512];

	snprintf(text, sizeof(text), "%lld\n%d\n%s\n", (long long)server->expires, getpid(),
		 server->address);
	state_path(server->instance, API_EXPIRY_FILE, path);
	if (server->expires > 0 && file_replace(path, text, strlen(text)) == 0)
		server->expiry_lock = open(path, O_RDONLY | O_CLOEXEC);
	if (server->expiry_lock < 0 || flock(server->expiry_lock, LOCK_EX) < 0)
		log_warning(
			"cannot write %s: `dfwctl status` will not warn of the certificate's end",
			path);
}

static int prepare_tls(struct api_server *server)
{
	_cleanup_free_ char *certificate = NULL, *key = NULL;
	char own[PATH_MAX];
	const char *path =
		server->certificate ?: state_path(server->instance, "api/server.pem", own);
	size_t bytes;
	int r = file_read(path, PEM_BYTES, &certificate, &bytes);

	if (r == -ENOENT && !server->certificate)
		return fail(r, "there is no certificate: run `dfwctl api start`, or give --cert");
	if (r == 0)
		r = file_read(path = string_or(server->key, path), PEM_BYTES, &key, &bytes);
	if (r < 0)
		return fail_errno(r, "cannot read %s", path);
	server->site = (struct http_site){.admit = api_admit,
					  .handle = api_handle,
					  .data = &server->worker,
					  .certificate = certificate,
					  .key = key,
					  .deadlines = true};
	r = http_prepare(&server->site);
	server->expires = certificate_expiry(certificate);
	server->site.certificate = server->site.key = NULL;
	return r;
}

static int open_server(struct api_server *server)
{
	int r = geteuid() == 0 ? prepare_tls(server) : fail(-EPERM, "run this as root");

	if (r < 0)
		return r;
	server->shared = memfd_create("shared", MFD_CLOEXEC);
	if (server->shared < 0 || sodium_init() < 0)
		return fail_errno(-errno, "cannot start");
	server->listener = endpoint_listen(server->address);
	if (server->listener < 0)
		return server->listener;
	/* Enter the private mount namespace before opening the console's folder. A descriptor
	 * opened earlier would lead back to the host's mounts, where the CA keys are not hidden. */
	r = enter_own_mounts();
	if (r == 0)
		r = open_console(server);
	if (r < 0)
		return r;
	if (!kernel_has_landlock())
		log_warning("this kernel lacks Landlock: backups are not hidden from the server");
	return isolate_server(server->instance);
}

int main(int argc, char **argv)
{
	static struct api_server server = {.instance = DFW_DEFAULT_INSTANCE, .expiry_lock = -1};

	sandbox_init(argv);
	log_init("dfw-api");
	clock_init();
	log_limit();
	libbpf_set_print(NULL);
	signal(SIGPIPE, SIG_IGN);
	if (parse_api_options(argc, argv, &server) < 0 || oidc_prepare(&server.oidc) < 0)
		return EXIT_USAGE;
	if (open_server(&server) < 0)
		return EXIT_FAILURE;
	publish_expiry(&server);
	log_info("listening at %s", server.address);
	notify("READY=1");
	for (;;) {
		const int ready = poll(&(struct pollfd){server.listener, POLLIN, 0}, 1, 1000);

		notify_alive();
		reap_monitors(&server);
		log_tell_left_out();
		if (hide_key_folders(server.instance) < 0)
			return EXIT_FAILURE;
		if (ready > 0)
			accept_client(&server);
	}
}
