// SPDX-License-Identifier: GPL-2.0
/*
 * dfw-follow keeps dfw's vports and policy in sync with a platform, such as Kubernetes or Proxmox
 * VE. This file parses the command line, and runs the follower as a daemon, once, or from a guest's
 * start hook (--guest).
 *
 * Theory of operation
 *
 * The platform is the source of truth. A follower does not translate its events into commands: it
 * compares what the platform says now with what dfwd has, and sends the difference. So a missed
 * event or a restart is made up for in the next round.
 *
 * Each platform has a reader, which describes every guest, namespace or the like as an object, with
 * its vports, its members of groups and its piece of the policy (core/follow.h). The rest is the
 * same for all platforms. A round merges the objects, updates the follower's tiers, the members and
 * the vports, and writes a report for `dfwctl status` (core/round.c).
 *
 * A follower writes only what it owns: its part of the policy, and the platform's settings in the
 * record of a VM. What an operator has set stays.
 *
 * Tenants write many of the objects, so one bad object must neither stop the others nor open its
 * guests. If its policy is invalid or too large, it gets a fallback that blocks them. For the same
 * reason a vport that no object lists is deleted only when its device is gone.
 */
#include <ctype.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <sys/signalfd.h>

#include "libdfw/model/vports/links.h"
#include "libdfw/model/valid_names.h"
#include "common/base/clock.h"
#include "import/firewall.h"
#include "common/base/file.h"
#include "follow/core/loop.h"
#include "follow/membership/membership.h"
#include "common/system/notify.h"
#include "policy/language/words.h"
#include "follow/privileges.h"
#include "follow/setup.h"
#include "common/system/sandbox.h"

#define SERVICE_FILE_BYTES 65536

static const struct follow_reader *const readers[] = {
	&docker_follower, &incus_follower,  &kubernetes_follower, &libvirt_follower,
	&lxc_follower,	  &podman_follower, &proxmox_follower,
};

enum task_kind {
	FOLLOW,
	ONCE,
	PRINT,
	PROPOSE,
	CHECK,
	HOOK,
	SETUP,
	CONFIRM,
	AWAIT_CONFIRMATION,
	END_BRIDGES,
	UNDO,
	LEAVE,
	UNCHAIN,
	JOIN,
	CA
};

/* ---- The tasks ------------------------------------------------------------------------------- */

static void device_changed(const struct link_event *event, void *data)
{
	struct follow *follow = data;

	follow->vports.stale = true;
	if (streq(event->kind, "openvswitch"))
		follow->guards.stale = true;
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
	while (!setup_is_undone(follow)) {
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
	if (setup_is_undone(follow))
		puts("The setup has been undone. `dfw-follow --setup` follows the platform again.");
	return 0;
}

static int print_objects(struct follow *follow)
{
	_cleanup_json_ json_t *all = json_object();
	const int r = follow_complete(follow, follow_read);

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

/* Only the platforms with a hook have vports that work without the follower. */
static int propose_vports(struct follow *follow)
{
	int r;

	if (!follow->reader->guest)
		return fail(-EINVAL, "--propose: %s needs --setup", follow->reader->name);
	r = follow_complete(follow, follow_read);
	if (r < 0)
		return r;
	return follow_propose(follow);
}

/* A hook fails if a NIC of its guest lacks a usable vport, or its flows in a migration. It logs
 * the warnings that are printed here. */
static int check_guest(struct follow *follow)
{
	dict_for_each (outcome, &follow->vports.outcomes) {
		if (!outcome->usable)
			return fail(-EINVAL, "%s", outcome->warning.text);
		if (outcome->warning.text)
			puts(outcome->warning.text);
	}
	return follow_await_copies(follow);
}

static int run_for_guest(struct follow *follow)
{
	int r = follow_complete(follow, follow_round);

	if (r == 0)
		r = check_guest(follow);
	if (r < 0)
		return follow_cancel_arrivals(follow, r);
	return 0;
}

/* Opens the platform's reader. With a `guest`, also reads that guest's configuration. */
static int open_reader(struct follow *follow, const char *guest)
{
	const struct follow_reader *reader = follow->reader;
	const int r = reader->open ? reader->open(follow, &follow->state) : 0;

	if (r < 0 || !guest)
		return r;
	if (!reader->guest)
		return fail(-EINVAL, "--guest: %s has no hook", reader->name);
	follow->one_guest = true;
	return reader->guest(follow, follow->state, guest);
}

static int install_hook(struct follow *follow)
{
	if (!follow->reader->hook)
		return fail(-EINVAL, "--hook: %s has no hook to install", follow->reader->name);
	return follow->reader->hook(follow, follow->state);
}

static int unchain(struct follow *follow)
{
	if (follow->reader != &kubernetes_follower)
		return fail(-EINVAL, "--unchain: %s has no CNI plugin", follow->reader->name);
	return follow->reader->leave(follow);
}

static int run_task(struct follow *follow, enum task_kind task, const char *guest,
		    struct optional_i64 confirm_s, bool agreed)
{
	int r = 0;

	if (follow->reader->only_for_hook && !guest && task != PROPOSE)
		return fail(-EINVAL, "%s cannot be followed: install its hook, see dfw-follow(8)",
			    follow->reader->name);
	/* A hook uses the daemon's settings, so that both create the same vport. */
	if (guest)
		follow->hook_only = !follow_restore_settings(follow);
	follow->once = task != FOLLOW;
	if (task == JOIN)
		return membership_join(follow);
	if (task == CA)
		return membership_serve_ca(follow);
	if (task == LEAVE)
		return setup_leave(follow);
	if (task == UNCHAIN)
		return unchain(follow);
	if (task == UNDO)
		return setup_undo(follow);
	if (task == CONFIRM)
		return setup_confirm(follow);
	if (task == END_BRIDGES)
		return setup_end_bridges(follow, agreed);
	if (task == AWAIT_CONFIRMATION)
		return setup_await_confirmation(follow);
	if (task == FOLLOW)
		r = follow_lock(follow);
	if (r == 0)
		r = open_reader(follow, guest);
	if (r == 0 && task == FOLLOW)
		r = setup_apply_bridges(follow);
	if (r == 0 && follow->drops_privileges)
		r = follow_drop_privileges(follow);
	if (r < 0)
		return r;
	if (task == FOLLOW)
		return run_as_daemon(follow);
	if (task == PRINT)
		return print_objects(follow);
	if (task == PROPOSE)
		return propose_vports(follow);
	if (task == CHECK)
		return setup_check(follow);
	if (task == HOOK)
		return install_hook(follow);
	if (task == SETUP)
		return setup_run(follow, confirm_s);
	if (guest)
		return run_for_guest(follow);

	r = follow_complete(follow, follow_round);
	if (r < 0)
		return r;
	follow_report(follow, NULL, false, false);
	return 0;
}

/* ---- The command line ------------------------------------------------------------------------ */

static int follow_usage(FILE *out, int status)
{
	fputs("usage: dfw-follow [OPTION...] PLATFORM [KEY=VALUE...]\n"
	      "Keeps vports and tiers equal to a platform's objects; see dfw-follow(8).\n\n"
	      "  -i, --instance NAME  the instance of dfw (default)\n"
	      "  -v, --verbose        also log each change and each refusal\n"
	      "      --check          only list what would differ on this host\n"
	      "      --setup          follow once, and start the service\n"
	      "      --confirm TIME   with --setup: undo it unless confirmed in time; 0: never\n"
	      "      --confirm        keep the setup\n"
	      "      --end-firewall-bridges\n"
	      "                       Proxmox VE: plug guests directly; only explains without "
	      "--yes\n"
	      "      --undo           give the host back as it was before --setup\n"
	      "      --once           follow once, and end\n"
	      "      --print          only print the objects, as JSON\n"
	      "      --propose        only print the missing vports, for `dfwctl vport adopt`\n"
	      "      --guest GUEST    for hooks: only this guest, which starts here\n"
	      "      --only-existing  with --guest: make no vport that the cluster lacks\n"
	      "      --runs-anyway    with --guest: make its vports although that has failed\n"
	      "      --take-ownership also follow other vports that have a guest's MAC\n"
	      "      --confined       for the service: drop the privileges that are not needed\n"
	      "      --hook           libvirt: only install the hook, which --setup does too\n"
	      "      --join           Kubernetes: keep this node in the cluster of all nodes\n"
	      "      --ca             Kubernetes: admit, renew and forget that cluster's nodes\n"
	      "      --unchain        Kubernetes: only remove dfw-cni from the pod network\n"
	      "      --leave          delete the follower's guards, vports and tiers\n\n"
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

/* Returns the argument of --confirm, or "". The next word counts if it begins with a digit. */
static const char *optional_time(char **argv)
{
	if (optarg)
		return optarg;
	if (argv[optind] && isdigit((unsigned char)argv[optind][0]))
		return argv[optind++];
	return "";
}

static int read_confirm_time(const char *text, struct optional_i64 *seconds)
{
	uint64_t ns;

	if (duration_parse(text, &ns) < 0 || ns % SECOND_NS || ns > SETUP_CONFIRM_MAX_S * SECOND_NS)
		return fail(-EINVAL, "--confirm: give a time from 1s to 1d, or 0");
	*seconds = SOME_I64(ns / SECOND_NS);
	return 0;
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
						{"propose", 0, NULL, PROPOSE},
						{"setup", 0, NULL, SETUP},
						{"hook", 0, NULL, HOOK},
						{"check", 0, NULL, CHECK},
						{"confirm", 2, NULL, 'c'},
						{"await-confirmation", 0, NULL, AWAIT_CONFIRMATION},
						{"end-firewall-bridges", 0, NULL, END_BRIDGES},
						{"yes", 0, NULL, 'y'},
						{"undo", 0, NULL, UNDO},
						{"leave", 0, NULL, LEAVE},
						{"unchain", 0, NULL, UNCHAIN},
						{"guest", 1, NULL, 'g'},
						{"only-existing", 0, NULL, 'e'},
						{"runs-anyway", 0, NULL, 'a'},
						{"take-ownership", 0, NULL, 't'},
						{"confined", 0, NULL, 'd'},
						{"join", 0, NULL, JOIN},
						{"ca", 0, NULL, CA},
						{}};
	_cleanup_(follow_free) struct follow follow = FOLLOW_INIT;
	enum task_kind task = FOLLOW;
	const char *guest = NULL, *confirm = NULL;
	struct optional_i64 confirm_s = {};
	bool agreed = false;
	int option, r;

	sandbox_init(argv);
	log_init("dfw-follow");
	clock_init();
	while ((option = getopt_long(argc, argv, "i:vhV", options, NULL)) != -1) {
		if (option == 'i')
			follow.instance = optarg;
		else if (option == 'v')
			follow.log_level = LOG_INFO;
		else if (option == 'g')
			guest = optarg;
		else if (option == 'c')
			confirm = optional_time(argv);
		else if (option == 'y')
			agreed = true;
		else if (option == 'e')
			follow.only_existing = true;
		else if (option == 'a')
			follow.runs_anyway = true;
		else if (option == 't')
			follow.takes_ownership = true;
		else if (option == 'd')
			follow.drops_privileges = true;
		else if (option == 'h')
			return follow_usage(stdout, 0);
		else if (option == 'V')
			return puts("dfw-follow " DFW_VERSION) < 0;
		else if (option == '?' || task != FOLLOW)
			return follow_usage(stderr, EXIT_USAGE);
		else
			task = (enum task_kind)option;
	}
	if (streq(confirm, "") && task == FOLLOW)
		task = CONFIRM;
	else if (confirm && task != SETUP)
		return follow_usage(stderr, EXIT_USAGE);
	if (optind == argc || (guest && task > PRINT) || (agreed && task != END_BRIDGES))
		return follow_usage(stderr, EXIT_USAGE);
	if (!guest && (follow.only_existing || follow.runs_anyway))
		return follow_usage(stderr, EXIT_USAGE);
	if (follow.drops_privileges && (task != FOLLOW || guest || follow.takes_ownership))
		return follow_usage(stderr, EXIT_USAGE);
	log_set_level(follow.log_level);
	signal(SIGPIPE, SIG_IGN);
	json_set_alloc_funcs(allocate_or_abort, free);
	r = read_platform_words(&follow, argv + optind);
	if (r == 0 && confirm && task == SETUP)
		r = read_confirm_time(confirm, &confirm_s);
	if (r < 0)
		return log_failure(r, EXIT_USAGE);
	if (guest && task == FOLLOW)
		task = ONCE;
	r = run_task(&follow, task, guest, confirm_s, agreed);
	if (r < 0)
		return log_failure(r, EXIT_FAILURE);
	return EXIT_SUCCESS;
}
