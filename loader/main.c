// SPDX-License-Identifier: GPL-2.0
/* dfwd: the firewall's agent on a host. */
#include <cap-ng.h>
#include <errno.h>
#include <getopt.h>
#include <malloc.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "libdfw/control/control.h"
#include "libdfw/control/request.h"
#include "loader/daemon.h"
#include "common/base/file.h"
#include "loader/guards/bridge_guard.h"
#include "loader/guards/early_block.h"
#include "loader/change/watchdog.h"
#include "loader/hooks/attach.h"
#include "loader/kernel/previous.h"
#include "loader/kernel/namespace.h"
#include "loader/kernel/ovs.h"
#include "loader/kernel/pins_lock.h"
#include "loader/hooks/blocker.h"
#include "loader/hooks/inspector.h"
#include "loader/state/refusal.h"
#include "loader/serve/follower_socket.h"
#include "common/system/lock.h"
#include "common/base/log.h"
#include "common/system/notify.h"
#include "common/system/sandbox.h"
#include "libdfw/model/policy/parsed_policy.h"

struct arguments {
	const char *instance;
	const char *config;
	const char *run_dir;
	const char *state_dir;
	const char *keep; /* set in the watchdog process that reverts unconfirmed policies */
	int detach, check, guard, ovs_broker;
};

static const char usage_text[] =
	"usage: dfwd [-i INSTANCE] [-c CONFIG] [--run-dir DIR] [--state-dir DIR] [-d]\n"
	"            [--check | --detach | --guard | --ovs-broker]\n"
	"\n"
	"The firewall's agent: enforces policy on the vports of this host, in the network\n"
	"namespace it is started in. Runs in the foreground.\n"
	"\n"
	"  -i, --instance NAME   which firewall, if there are several "
	"(default: " DFW_DEFAULT_INSTANCE ")\n"
	"  -c, --config FILE     configuration (default: " CONTROL_CONFIG_DIR
	"/INSTANCE.conf, which may be missing)\n"
	"      --run-dir DIR     default: " CONTROL_RUN_DIR "/INSTANCE\n"
	"      --state-dir DIR   default: " CONTROL_STATE_DIR "/INSTANCE\n"
	"  -d, --debug           log more\n"
	"      --check           check the configuration and exit\n"
	"      --detach          end the enforcement of a dead dfwd of any version, and exit\n"
	"      --guard           keep the new devices of vports blocked until dfwd starts\n"
	"      --ovs-broker      connect dfwd to an Open vSwitch that has a user of its own\n"
	"  -V, --version\n"
	"  -h, --help\n";

static int parse_dfwd_arguments(int argc, char **argv, struct arguments *arguments)
{
	enum { RUN_DIR = 256, STATE_DIR, KEEP };
	const struct option options[] = {
		{"instance", required_argument, NULL, 'i'},
		{"config", required_argument, NULL, 'c'},
		{"run-dir", required_argument, NULL, RUN_DIR},
		{"state-dir", required_argument, NULL, STATE_DIR},
		{"debug", no_argument, NULL, 'd'},
		{"check", no_argument, &arguments->check, true},
		{"detach", no_argument, &arguments->detach, true},
		{"guard", no_argument, &arguments->guard, true},
		{"ovs-broker", no_argument, &arguments->ovs_broker, true},
		{WATCHDOG_OPTION, required_argument, NULL, KEEP},
		{"version", no_argument, NULL, 'V'},
		{"help", no_argument, NULL, 'h'},
		{},
	};
	int option;

	while ((option = getopt_long(argc, argv, "i:c:dVh", options, NULL)) >= 0) {
		switch (option) {
		case 'i':
			arguments->instance = optarg;
			break;
		case 'c':
			arguments->config = optarg;
			break;
		case RUN_DIR:
			arguments->run_dir = optarg;
			break;
		case STATE_DIR:
			arguments->state_dir = optarg;
			break;
		case 'd':
			log_set_level(LOG_DEBUG);
			break;
		case 0: /* getopt_long() has set the flag itself */
			break;
		case KEEP:
			arguments->keep = optarg;
			break;
		case 'V':
			puts("dfwd " DFW_VERSION);
			exit(EXIT_SUCCESS);
		case 'h':
			fputs(usage_text, stdout);
			exit(EXIT_SUCCESS);
		default:
			fputs("dfwd --help lists the options\n", stderr);
			return -EINVAL;
		}
	}
	if (optind < argc)
		return fail(-EINVAL, "%s: dfwd takes options only; dfwd --help lists them",
			    argv[optind]);
	return instance_name_check(arguments->instance);
}

/* ---- Before anything is touched -------------------------------------------------------------- */

static int check_privileges(void)
{
	static const struct {
		unsigned int number;
		const char *name;
	} wanted[] = {
		{CAP_BPF, "CAP_BPF"},
		{CAP_NET_ADMIN, "CAP_NET_ADMIN"},
		{CAP_PERFMON, "CAP_PERFMON"},
		{CAP_SYS_ADMIN, "CAP_SYS_ADMIN"}, /* a restart opens its maps by id */
	};

	if (capng_get_caps_process() < 0)
		return fail_errno(-errno, "cannot read the capabilities");
	for (size_t i = 0; i < ARRAY_SIZE(wanted); i++) {
		if (capng_have_capability(CAPNG_EFFECTIVE, wanted[i].number))
			continue;
		return fail(-EPERM, "not permitted: %s is missing; dfwd has to be started as root",
			    wanted[i].name);
	}
	return 0;
}

/* Each vport has several maps, and creating many vports keeps many of them open. */
static void raise_limits(void)
{
	struct rlimit limit = {RLIM_INFINITY, RLIM_INFINITY};

	setrlimit(RLIMIT_MEMLOCK, &limit);
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
		limit.rlim_cur = limit.rlim_max;
		setrlimit(RLIMIT_NOFILE, &limit);
	}
}

/* A new device is unguarded until we attach to it, so dfwd must preempt ordinary processes. */
static void come_first(void)
{
	setpriority(PRIO_PROCESS, 0, -20);
}

/* Whether an earlier dfwd may have had vports, which a failed start must not leave open. */
static bool has_run_before(const struct instance *instance)
{
	return access(instance->state_dir, F_OK) == 0 || errno != ENOENT;
}

/* ---- Main ------------------------------------------------------------------------------------ */

/* Stores a directory's path in `directory`: `given`, from the command line, or PARENT/INSTANCE if
 * that is NULL. */
static int set_directory(char *directory, size_t bytes, const char *given, const char *parent,
			 const char *instance)
{
	const int length = given ? snprintf(directory, bytes, "%s", given)
				 : snprintf(directory, bytes, "%s/%s", parent, instance);

	if (length < (int)bytes)
		return 0;
	return fail(-ENAMETOOLONG, "--run-dir and --state-dir: at most %zu characters", bytes - 1);
}

/* Keeps new devices blocked after a start that has failed with `error`. */
static int give_up(struct dfwd *d, int error, int *lock)
{
	const bool refused = refusal_lasts(&d->object, error);
	/* Block nothing if another dfwd runs this instance, or if its pins belong to another
	 * network namespace. The devices are not ours to block then. */
	const bool ours = error != -EBUSY && namespace_is_ours(d->instance.name);
	const bool blocks = ours && guest_devices_any(&d->early_block.devices);

	if (d->object.load_log)
		refusal_tell(&d->object, &d->instance, error);
	else if (blocks)
		refusal_tell_start(&d->instance, failure_text(error),
				   d->early_block.devices.unknown);
	daemon_stop(d);
	if (refused) {
		/* A restart would fail again, so keep running. Units that wait for dfwd may start
		 * now. */
		notify("READY=1\nSTATUS=The kernel refuses the datapath; vports without one are "
		       "kept blocked");
		early_block_stay(&d->early_block, d->signals);
		notify("STOPPING=1");
		return 0;
	}
	if (ours && early_block_is_needed(&d->early_block))
		early_block_leave_process(&d->early_block, d->signals, lock);
	return error;
}

/* Runs the daemon. A damaged configuration or run directory aborts the start only after the VMs'
 * devices have been blocked. */
static int serve_instance(struct dfwd *d)
{
	struct instance *instance = &d->instance;
	const bool configured =
		config_read(instance->config_path, instance->config_wanted, &instance->config) == 0;
	_cleanup_close_ int lock = -1;
	/* A first start with a wrong configuration or without a bpffs leaves no folders behind. */
	int locked, r = configured || has_run_before(instance) ? object_check_bpffs() : -EINVAL;

	if (r < 0)
		return r;
	locked = daemon_lock(instance->run_dir, "dfwd", instance->name, &lock);
	if (locked == -EBUSY)
		return locked;
	raise_limits();
	come_first();
	notify_alive_while_busy();
	r = daemon_guard(d, configured);
	if (r < 0)
		return r;
	if (!configured)
		r = fail(-EINVAL, "%s cannot be used; `dfwd --check` says why",
			 instance->config_path);
	else
		r = locked < 0 ? fail_errno(locked, "%s", instance->run_dir) : daemon_start(d);
	if (r < 0)
		return give_up(d, r, &lock);
	r = daemon_run(d);
	daemon_stop(d);
	return r;
}

/* `dfwd --detach`: removes the firewall from the kernel without a running daemon. This works even
 * for pinned maps that no dfwd can start with. */
static int detach_instance(const struct instance *instance)
{
	_cleanup_close_ int lock = -1, pins = -1;
	int r = daemon_lock(instance->run_dir, "dfwd", instance->name, &lock);

	object_hear_libbpf();
	if (r == -EBUSY)
		log_error("--detach is for a dead dfwd; while one runs, `dfwctl -i %s shutdown "
			  "--detach` ends it and all filtering",
			  instance->name);
	if (r == 0)
		watchdog_wait_for_revert(instance);
	if (r == 0)
		r = namespace_check(instance->name);
	if (r == 0)
		early_block_dismiss(instance);
	if (r == 0)
		r = previous_end(instance->name, instance->run_dir);
	if (r == 0)
		r = bridge_guard_end(instance->name, instance->run_dir);
	if (r == 0)
		r = blocker_end(instance->name, instance->run_dir, NULL, NULL);
	if (r == 0)
		r = pins_lock(instance->name, &pins);
	if (r == -ENOENT)
		r = 0;
	if (r == 0)
		attach_open_all(instance->name);
	if (r == 0)
		r = attach_end_all(instance->name, instance->run_dir, false);
	if (r == 0)
		r = uplinks_end_all(instance->name, instance->run_dir);
	if (r == 0)
		r = inspectors_end_all(instance->name, instance->run_dir);
	if (r == 0)
		r = object_unpin(instance->name);
	if (r == 0)
		r = follower_folders_remove(instance->run_dir);
	if (r == 0)
		r = directory_clear(instance->run_dir, "sync");
	if (r == 0)
		log_notice("detached: enforcement of instance %s has ended", instance->name);
	return r;
}

/* `dfwd --guard`: restores the guards that nftables cannot keep. They do not stop all frames of a
 * macvtap or a port of Open vSwitch, so a process remains that blocks these. */
static int guard_instance(struct dfwd *d)
{
	struct instance *instance = &d->instance;
	const bool configured =
		config_read(instance->config_path, instance->config_wanted, &instance->config) == 0;
	const int restored = configured ? guard_once(instance) : -EINVAL;
	_cleanup_close_ int lock = -1;
	int r;

	if (daemon_running(instance->name, DFWD) > 0 || !namespace_is_ours(instance->name))
		return restored;
	r = daemon_lock(instance->run_dir, "dfwd", instance->name, &lock);
	come_first();
	if (r == 0)
		r = daemon_guard(d, configured);
	if (r < 0)
		return r;
	early_block_end(&d->early_block);
	if (early_block_is_needed(&d->early_block))
		early_block_leave_process(&d->early_block, d->signals, &lock);
	return restored;
}

static int run_watchdog(struct dfwd *d, const char *ticket)
{
	static struct watchdog watchdog;

	watchdog = (struct watchdog){.instance = &d->instance, .ticket = ticket};
	return watchdog_wait(&watchdog) ? daemon_revert(d, &watchdog) : 0;
}

int main(int argc, char **argv)
{
	static struct dfwd d;
	struct instance *instance = &d.instance;
	struct arguments arguments = {.instance = DFW_DEFAULT_INSTANCE};
	char config[PATH_MAX], parsed[PATH_MAX];
	int r;

	sandbox_init(argv);
	log_init("dfwd");
	clock_init();
	log_limit();
	mallopt(M_ARENA_MAX, 1); /* malloc_trim() cannot shrink the arenas of other threads */
	umask(0077);
	if (parse_dfwd_arguments(argc, argv, &arguments) < 0)
		return EXIT_USAGE;
	if (arguments.ovs_broker) {
		ovs_run_broker();
		return EXIT_FAILURE;
	}
	d.loop.epoll = d.signals = -1;
	instance->name = arguments.instance;
	snprintf(config, sizeof(config), CONTROL_CONFIG_DIR "/%s.conf", instance->name);
	instance->config_path = arguments.config ? arguments.config : config;
	instance->config_wanted = arguments.config != NULL;

	if (arguments.check) {
		if (config_read(instance->config_path, instance->config_wanted, &instance->config) <
		    0)
			return EXIT_FAILURE;
		return EXIT_SUCCESS;
	}
	r = set_directory(instance->run_dir, sizeof(instance->run_dir), arguments.run_dir,
			  CONTROL_RUN_DIR, instance->name);
	if (r == 0)
		r = set_directory(instance->state_dir, sizeof(instance->state_dir),
				  arguments.state_dir, CONTROL_STATE_DIR, instance->name);
	if (r == 0 && arguments.keep) {
		if (run_watchdog(&d, arguments.keep) < 0)
			return EXIT_FAILURE;
		return EXIT_SUCCESS;
	}
	watchdog_init(argc, argv);
	parsed_policy_use(run_dir_path(instance, PARSED_POLICY_FILE, parsed));
	if (r == 0)
		r = check_privileges();
	if (r == 0 && arguments.guard)
		r = guard_instance(&d);
	else if (r == 0)
		r = arguments.detach ? detach_instance(instance) : serve_instance(&d);
	if (r < 0)
		return EXIT_FAILURE;
	return EXIT_SUCCESS;
}
