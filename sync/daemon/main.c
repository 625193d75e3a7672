// SPDX-License-Identifier: GPL-2.0
/* dfwsyncd: joins the firewalls of many hosts into one. */
#include <errno.h>
#include <getopt.h>
#include <malloc.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "libdfw/control/control.h"
#include "common/system/lock.h"
#include "common/base/log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/privileges.h"
#include "common/base/util.h"
#include "libdfw/pins/view.h"

#define FILES_MAX 65536

struct syncd_arguments {
	int log_level;
	const char *instance;
	const char *user;
};

static const char usage_text[] =
	"usage: dfwsyncd [-i INSTANCE] [--user USER] [-d]\n"
	"\n"
	"Joins many hosts into one firewall: members, vports, policy, flows that follow their\n"
	"VM. Idle until `dfwctl cluster init` or `join` was run. Starts as root and drops all\n"
	"privileges. Runs in the foreground.\n"
	"\n"
	"  -i, --instance NAME   which firewall, if there are several "
	"(default: " DFW_DEFAULT_INSTANCE ")\n"
	"      --user USER       the user to run as (default: " SYNCD_USER
	", or else an unused id)\n"
	"  -d, --debug           log more\n"
	"  -V, --version\n"
	"  -h, --help\n";

static int parse_syncd_arguments(int argc, char **argv, struct syncd_arguments *arguments)
{
	enum { USER = 256 };
	static const struct option options[] = {
		{"instance", required_argument, NULL, 'i'}, {"user", required_argument, NULL, USER},
		{"debug", no_argument, NULL, 'd'},	    {"version", no_argument, NULL, 'V'},
		{"help", no_argument, NULL, 'h'},	    {},
	};
	int option;

	while ((option = getopt_long(argc, argv, "i:dVh", options, NULL)) >= 0) {
		switch (option) {
		case 'i':
			arguments->instance = optarg;
			break;
		case USER:
			arguments->user = optarg;
			break;
		case 'd':
			arguments->log_level = LOG_DEBUG;
			break;
		case 'V':
			puts("dfwsyncd " DFW_VERSION);
			exit(EXIT_SUCCESS);
		case 'h':
			fputs(usage_text, stdout);
			exit(EXIT_SUCCESS);
		default:
			fputs("dfwsyncd --help lists the options\n", stderr);
			return -EINVAL;
		}
	}
	if (optind < argc) {
		return fail(-EINVAL, "%s: dfwsyncd takes options only; dfwsyncd --help lists them",
			    argv[optind]);
	}
	return instance_name_check(arguments->instance);
}

/* Raises the priority, since a paused VM waits for this daemon during a move. It stays below the
 * highest, since the daemon faces the network. */
static void come_early(void)
{
	setpriority(PRIO_PROCESS, 0, -10);
}

/* Raises the limit of open files, since each host needs a connection or two each way. Returns the
 * new limit, or 0 if it could not be set. */
static unsigned int set_files(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
		return 0;
	limit.rlim_cur = limit.rlim_max < FILES_MAX ? limit.rlim_max : FILES_MAX;
	return setrlimit(RLIMIT_NOFILE, &limit) < 0 ? 0 : (unsigned int)limit.rlim_cur;
}

int main(int argc, char **argv)
{
	static struct syncd d = {
		.signals = -1, .loop.epoll = -1, .dfwd.listener = -1, .dfwd.link.fd = -1};
	struct syncd_arguments arguments = {.instance = DFW_DEFAULT_INSTANCE,
					    .log_level = LOG_INFO};
	_cleanup_close_ int lock = -1;
	int r;

	log_init("dfwsyncd");
	clock_init();
	log_limit();
	mallopt(M_ARENA_MAX, 1); /* malloc_trim() cannot shrink the arenas of other threads */
	umask(0077);
	if (parse_syncd_arguments(argc, argv, &arguments) < 0)
		return EXIT_USAGE;
	d.log_level = arguments.log_level;
	log_set_level(d.log_level);
	d.instance = arguments.instance;
	snprintf(d.run_dir, sizeof(d.run_dir), CONTROL_RUN_DIR "/%s", d.instance);
	snprintf(d.state_dir, sizeof(d.state_dir), CONTROL_STATE_DIR "/%s", d.instance);
	if (geteuid() != 0) {
		log_error("dfwsyncd has to be started as root; it drops all privileges by itself");
		return EXIT_FAILURE;
	}
	if (privileges_find_user(&d, arguments.user) < 0)
		return EXIT_USAGE;
	r = daemon_lock(d.run_dir, "sync", d.instance, &lock);
	if (r < 0)
		return EXIT_FAILURE;
	come_early();
	d.files = set_files();
	r = syncd_start(&d);
	if (r == 0)
		r = syncd_run(&d);
	syncd_stop(&d);
	if (r < 0)
		return EXIT_FAILURE;
	return EXIT_SUCCESS;
}
