// SPDX-License-Identifier: GPL-2.0
/* dfw-follow keeps dfw's vports and policy in sync with a platform: Kubernetes, libvirt or Proxmox
 * VE. Each platform has a reader, which reads its configuration. This file parses the command line,
 * and runs the follower as a daemon, once, or from a guest's start hook (--guest). */
#include <getopt.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/signalfd.h>
#include <sys/wait.h>

#include "api/control/request.h"
#include "api/model/links.h"
#include "api/model/valid_names.h"
#include "api/ops/followers.h"
#include "api/ops/instance.h"
#include "clock.h"
#include "import/firewall.h"
#include "file.h"
#include "lock.h"
#include "follow/core/loop.h"
#include "notify.h"

#define ONCE_NS		   (30 * SECOND_NS)
#define LOCK_TRIES	   10
#define SERVICE_FILE_BYTES 65536

static const struct follow_reader *const readers[] = {
	&docker_follower,  &incus_follower,  &kubernetes_follower,
	&libvirt_follower, &podman_follower, &proxmox_follower,
};

enum task_kind { FOLLOW, ONCE, PRINT, SETUP, LEAVE };

/* ---- The tasks ------------------------------------------------------------------------------- */

static int lock_follower(struct follow *follow)
{
	char name[64], folder[PATH_MAX];
	int r;

	snprintf(name, sizeof(name), FOLLOWER_LOCK, follow->reader->name);
	run_path(follow->instance, FOLLOWER_RUN_FOLDER, folder);
	/* Retry, since `dfwctl status` may hold the lock for a moment. */
	for (int tries = 1;; tries++) {
		r = daemon_lock(folder, name, follow->instance, &follow->lock);
		if (r != -EBUSY || tries == LOCK_TRIES)
			return r;
		sleep_ms(20);
	}
}

static void device_changed(const struct link_event *event, void *follow)
{
	(void)event;
	((struct follow *)follow)->vports.stale = true;
}

static int run_as_daemon(struct follow *follow)
{
	_cleanup_close_ int signals = -1;
	sigset_t ending;
	struct links links;

	sigemptyset(&ending);
	sigaddset(&ending, SIGTERM);
	sigaddset(&ending, SIGINT);
	sigprocmask(SIG_BLOCK, &ending, NULL);
	signals = signalfd(-1, &ending, SFD_CLOEXEC);
	if (signals < 0 || links_open(&links) < 0)
		return fail_errno(-errno, "cannot watch the devices");
	notify("READY=1");
	notify_alive_while_busy();
	for (;;) {
		struct pollfd fds[] = {
			{signals, POLLIN, 0}, {links.fd, POLLIN, 0}, {-1, POLLIN, 0}};

		follow_round(follow);
		notify_alive();
		fds[2].fd = follow->wake_fd;
		poll(fds, ARRAY_SIZE(fds), (int)follow->wake_ms);
		if (fds[0].revents)
			break;
		if (fds[1].revents && links_read(&links, device_changed, follow) < 0)
			follow->vports.stale = true;
	}
	links_close(&links);
	return 0;
}

/* Repeats `step`, for up to ONCE_NS, until the platform's configuration has been read
 * completely. */
static int complete_step(struct follow *follow, int (*step)(struct follow *follow))
{
	const uint64_t end = monotonic_ns() + ONCE_NS;
	int r;

	while ((r = step(follow)) == -EINPROGRESS && monotonic_ns() <= end)
		poll(&(struct pollfd){follow->wake_fd, POLLIN, 0}, 1, (int)follow->wake_ms);
	return r;
}

static int print_objects(struct follow *follow)
{
	_cleanup_json_ json_t *all = json_object();
	const int r = complete_step(follow, follow_read);

	if (r < 0)
		return r;
	dict_for_each (object, &follow->objects) {
		_cleanup_json_ json_t *name = record_encode(string, &dict_key(object));

		if (object->was_read)
			json_object_set_new(all, json_string_value(name),
					    record_encode(follow_object, &object->given));
	}
	if (json_dumpf(all, stdout, JSON_INDENT(2)) < 0 || puts("") < 0)
		return -EIO;
	return 0;
}

/* Starts the follower's service, now and at each boot. */
static int enable_service(const struct follow *follow)
{
	char unit[64], *words[] = {"systemctl", "enable", "--now", unit, NULL};
	int status = -1;
	pid_t pid;

	snprintf(unit, sizeof(unit), "dfw-follow@%s", follow->reader->name);
	if (follow->differs_from_service || access("/run/systemd/system", F_OK) < 0) {
		printf("Keep dfw-follow running with these settings: see the service %s.\n", unit);
		return 0;
	}
	if (posix_spawnp(&pid, words[0], NULL, NULL, words, environ) == 0)
		waitpid(pid, &status, 0);
	if (status != 0)
		return fail(-EIO, "`systemctl enable --now %s` has failed", unit);
	return 0;
}

/* Stops following: deletes the follower's vports on this host. The last host of a cluster to do so
 * also removes the follower's tiers from the policy. */
static int leave_platform(struct follow *follow)
{
	char path[PATH_MAX];
	int r = lock_follower(follow);

	if (r < 0)
		return r;
	follow->leaves = true;
	follow->host = own_host_name(follow->instance);
	r = follow_guards(follow);
	if (r == 0)
		r = follow_vports(follow);
	if (r == 0 && follow_is_last_host(follow))
		r = follow_tiers(follow);
	if (r < 0)
		return r;
	if (unlink(follow_report_path(follow, path)) < 0 && errno != ENOENT)
		return fail_errno(-errno, "%s", path);
	return 0;
}

static int finish_setup(struct follow *follow)
{
	const struct follow_reader *reader = follow->reader;
	int r;

	printf("dfw follows %s: %zu objects, and %zu vports on this host.\n", reader->name,
	       dict_size(&follow->objects), follow->vports.nr);
	r = enable_service(follow);
	if (r < 0 || !reader->setup)
		return r;
	return reader->setup(follow, follow->state);
}

/* A hook fails if a NIC of its guest lacks a usable vport. */
static int check_guest(const struct follow *follow)
{
	dict_for_each (outcome, &follow->vports.outcomes)
		if (!outcome->usable)
			return fail(-EINVAL, "%s", outcome->warning.text);
	return 0;
}

/* Opens the platform's reader. With a `guest`, also reads that guest's configuration. */
static int open_reader(struct follow *follow, const char *guest)
{
	const struct follow_reader *reader = follow->reader;
	const int r = reader->open(follow, &follow->state);

	if (r < 0 || !guest)
		return r;
	if (!reader->guest)
		return fail(-EINVAL, "--guest: %s has no hook", reader->name);
	follow->one_guest = true;
	return reader->guest(follow, follow->state, guest);
}

static int run_task(struct follow *follow, enum task_kind task, const char *guest)
{
	int r = 0;

	/* A hook uses the daemon's settings, so that both create the same vport. */
	if (guest && task != PRINT)
		follow->hook_only = !follow_restore_settings(follow);
	follow->once = task != FOLLOW;
	if (task == LEAVE)
		return leave_platform(follow);
	if (task == FOLLOW)
		r = lock_follower(follow);
	if (r == 0)
		r = open_reader(follow, guest);
	if (r < 0)
		return r;
	if (task == FOLLOW)
		return run_as_daemon(follow);
	if (task == PRINT)
		return print_objects(follow);

	r = complete_step(follow, follow_round);
	if (r < 0)
		return r;
	if (guest)
		return check_guest(follow);
	follow_report(follow, NULL, false, task == SETUP);
	if (task == SETUP)
		return finish_setup(follow);
	return 0;
}

/* ---- The command line ------------------------------------------------------------------------ */

static int follow_usage(FILE *out, int status)
{
	fputs("usage: dfw-follow [OPTION...] PLATFORM [KEY=VALUE...]\n"
	      "Keeps vports and tiers equal to a platform's objects; see dfw-follow(8).\n\n"
	      "  -i, --instance NAME  the instance of dfw (default)\n"
	      "  -v, --verbose        also log each change and each refusal\n"
	      "      --setup          follow once, and start the service\n"
	      "      --once           follow once, and end\n"
	      "      --print          only print the objects, as JSON\n"
	      "      --guest GUEST    for hooks: only this guest, which starts here\n"
	      "      --take-over      also follow other vports that have a guest's MAC\n"
	      "      --leave          delete the follower's vports and tiers\n\n"
	      "Platforms, and their keys:\n",
	      out);
	for (size_t i = 0; i < ARRAY_SIZE(readers); i++)
		fprintf(out, "  %-20s %s\n", readers[i]->name, readers[i]->settings);
	return status;
}

static int take_setting(struct follow *follow, const char *word)
{
	char *value = arena_strdup(&follow->arena, word);
	const char *key = strsep(&value, "=");

	if (!value || !word_listed(follow->reader->settings, key))
		return fail(-EINVAL, "%s: give KEY=VALUE; the keys are: %s", word,
			    follow->reader->settings);
	*list_push(&follow->arena, &follow->settings) = (struct string_entry){key, value};
	keyed_sort(&follow->settings);
	return 0;
}

/* Returns the last value of a variable in the service's file, with blanks in place of its quotes.
 * Returns NULL if it has none, or if `text` is NULL. */
static char *service_variable(struct arena *arena, const char *text, const char *name)
{
	char *rest = arena_strdup(arena, string_or(text, "")), *line, *value = NULL;

	for (char *quote = rest; (quote = strpbrk(quote, "\"'\r"));)
		*quote = ' ';
	while ((line = strsep(&rest, "\n"))) {
		line += strspn(line, " \t");
		if (streq(strsep(&line, "="), name) && line)
			value = line + strspn(line, " \t");
	}
	return value;
}

/* Reads the instance and settings of the systemd service from /etc/default, so that a manual run
 * behaves like the service. They are ignored if the command line names another instance. Returns 0
 * or fail(). */
static int read_service_file(struct follow *follow)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX], *words, *word;
	const char *instance;
	size_t bytes;
	int r;

	snprintf(path, sizeof(path), "/etc/default/dfw-follow-%s", follow->reader->name);
	r = file_read(path, SERVICE_FILE_BYTES, &text, &bytes);
	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "%s", path);
	words = service_variable(&follow->arena, text, "INSTANCE");
	instance = string_or(strsep(&words, " \t"), "default");
	follow->instance = string_or(follow->instance, instance);
	follow->differs_from_service = !streq(follow->instance, instance);
	if (follow->differs_from_service)
		return 0;
	words = service_variable(&follow->arena, text, "SETTINGS");
	while ((word = strsep(&words, " \t")))
		if (*word && (r = take_setting(follow, word)) < 0)
			return fail(r, "%s: %s", path, failure_text(r));
	return 0;
}

/* Parses the arguments PLATFORM [KEY=VALUE...]. Returns 0 or fail(). */
static int read_platform_words(struct follow *follow, char **words)
{
	struct string_map of_service;
	int r;

	for (size_t i = 0; i < ARRAY_SIZE(readers); i++)
		if (streq(readers[i]->name, *words))
			follow->reader = readers[i];
	if (!follow->reader)
		return fail(-EINVAL, "there is no platform \"%s\"; --help lists them", *words);
	r = read_service_file(follow);
	record_copy(string_map, &follow->arena, &of_service, &follow->settings);
	while (r == 0 && *++words)
		r = take_setting(follow, *words);
	if (r < 0)
		return r;
	if (!record_equal(string_map, &of_service, &follow->settings))
		follow->differs_from_service = true;
	return instance_name_check(follow->instance);
}

/* Abort when out of memory, since silently incomplete JSON could be a more permissive policy. */
static void *allocate_or_abort(size_t bytes)
{
	void *memory = malloc(bytes);

	if (!memory)
		abort();
	return memory;
}

static int log_failure(int r, int exit_status)
{
	log_set_level(LOG_INFO);
	log_error("%s", failure_text(r));
	return exit_status;
}

int main(int argc, char **argv)
{
	static const struct option options[] = {{"instance", 1, NULL, 'i'},
						{"verbose", 0, NULL, 'v'},
						{"help", 0, NULL, 'h'},
						{"version", 0, NULL, 'V'},
						{"once", 0, NULL, ONCE},
						{"print", 0, NULL, PRINT},
						{"setup", 0, NULL, SETUP},
						{"leave", 0, NULL, LEAVE},
						{"guest", 1, NULL, 'g'},
						{"take-over", 0, NULL, 't'},
						{}};
	_cleanup_(follow_free) struct follow follow = FOLLOW_INIT;
	enum task_kind task = FOLLOW;
	const char *guest = NULL;
	int option, r;

	log_init("dfw-follow");
	while ((option = getopt_long(argc, argv, "i:vhV", options, NULL)) != -1) {
		if (option == 'i')
			follow.instance = optarg;
		else if (option == 'v')
			follow.log_level = LOG_INFO;
		else if (option == 'g')
			guest = optarg;
		else if (option == 't')
			follow.take_over = true;
		else if (option == 'h')
			return follow_usage(stdout, 0);
		else if (option == 'V')
			return puts("dfw-follow " DFW_VERSION) < 0;
		else if (option == '?' || task != FOLLOW)
			return follow_usage(stderr, EXIT_USAGE);
		else
			task = (enum task_kind)option;
	}
	if (optind == argc || (guest && task > PRINT))
		return follow_usage(stderr, EXIT_USAGE);
	log_set_level(follow.log_level);
	signal(SIGPIPE, SIG_IGN);
	json_set_alloc_funcs(allocate_or_abort, free);
	r = read_platform_words(&follow, argv + optind);
	if (r < 0)
		return log_failure(r, EXIT_USAGE);
	if (guest && task == FOLLOW)
		task = ONCE;
	r = run_task(&follow, task, guest);
	if (r < 0)
		return log_failure(r, EXIT_FAILURE);
	return EXIT_SUCCESS;
}
