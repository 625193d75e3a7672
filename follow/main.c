// SPDX-License-Identifier: GPL-2.0
/* dfw-follow: the command line, and the rounds of the loop. */
#include <fcntl.h>
#include <getopt.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/file.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "api/control/request.h"
#include "api/model/links.h"
#include "api/model/valid_names.h"
#include "api/ops/followers.h"
#include "api/ops/revisions.h"
#include "api/ops/instance.h"
#include "clock.h"
#include "import/firewall.h"
#include "file.h"
#include "lock.h"
#include "follow/core/loop.h"
#include "notify.h"

#define TICK_MS		   1000
#define CHECK_NS	   (10 * SECOND_NS) /* other hosts' vports wake nobody */
#define ONCE_NS		   (30 * SECOND_NS)
#define MAX_WARNINGS	   100
#define SERVICE_FILE_BYTES 65536

static const struct follow_reader *const readers[] = {
	&kubernetes_follower,
	&libvirt_follower,
	&proxmox_follower,
};

enum task_kind { FOLLOW, ONCE, PRINT, SETUP, LEAVE };

/* The state between rounds. */
struct rounds {
	struct timespec stamps[2]; /* the times of the active policy and the vports */
	uint64_t check_ns;
	uint64_t saved_ns;
	time_t behind_since;
	json_t *saved;
};

/* ---- A round --------------------------------------------------------------------------------- */

/* Whether a file of dfwd has changed since the last call. */
static bool state_changed(const struct follow *follow, const char *file, struct timespec *stamp)
{
	struct stat now = {};
	char path[PATH_MAX];
	bool same;

	stat(state_path(follow->instance, file, path), &now);
	same = now.st_mtim.tv_sec == stamp->tv_sec && now.st_mtim.tv_nsec == stamp->tv_nsec;
	*stamp = now.st_mtim;
	return !same;
}

/* Spares the next round the policy that this one has written. */
static void note_own_generation(const struct follow *follow, struct timespec *stamp)
{
	unsigned int active;

	if (state_changed(follow, "policy/active", stamp) &&
	    (revisions_active(follow->instance, &active) < 0 || active != follow->tiers.generation))
		*stamp = (struct timespec){};
}

/* Makes dfw equal to the objects, where either has changed. Returns 0 or fail(). */
static int follow_objects(struct follow *follow, struct rounds *rounds)
{
	const bool due = monotonic_ns() >= rounds->check_ns, was_equal = follow->tiers.equal;
	_cleanup_free_ char *why = NULL;
	char path[PATH_MAX];
	_cleanup_close_ int turn = open(run_path(follow->instance, "follow.lock", path),
					O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
	bool checks = due, foreign;
	int r = 0, settled;

	if (daemon_running(follow->instance, DFWD) <= 0)
		return fail(-ECONNREFUSED, "dfwd of instance '%s' does not run", follow->instance);
	/* A hook must not make a vport while the daemon does. */
	if (turn < 0 || flock(turn, LOCK_EX) < 0)
		return fail_errno(-errno, "%s", path);
	if (due) {
		rounds->check_ns = monotonic_ns() + CHECK_NS;
		free(follow->host);
		follow->host = own_host_name(follow->instance);
	}
	follow->tiers.stale |= follow->members.stale && follow_members_are_scarce(follow);
	if (follow->partial) {
		follow->tiers.present = !follow->tiers.stale || follow_tiers_present(follow);
	} else if ((foreign = state_changed(follow, "policy/active", &rounds->stamps[0])) ||
		   follow->tiers.stale || !follow->tiers.equal) {
		r = follow_tiers(follow);
		why = r < 0 ? strdup(failure_text(r)) : NULL;
		checks |= foreign || !was_equal || r < 0 || follow->tiers.redefined;
		if (r == 0)
			note_own_generation(follow, &rounds->stamps[0]);
		follow->vports.stale |=
			follow->tiers.equal != was_equal || json_object_size(follow->vports.faults);
	}
	/* The active rules need their members, also while new rules must wait. */
	settled = follow->partial ? 0 : follow_members(follow, checks);
	if (r == 0 && (r = settled) < 0)
		why = strdup(failure_text(r));
	if (state_changed(follow, "vports.json", &rounds->stamps[1]) || due)
		follow_forget_vports(follow);
	/* Running VMs must not get their vports before the first rules. */
	if (!follow->tiers.present)
		return fail(-EAGAIN, "%s", why ?: "the policy lacks the follower's tiers");
	settled = follow->vports.stale ? follow_vports(follow) : 0;
	/* The list has this round's changes. An operator's in between wait for the check. */
	if (follow->vports.here)
		state_changed(follow, "vports.json", &rounds->stamps[1]);
	return settled ?: r < 0 ? fail(r, "%s", why ?: "no memory") : 0;
}

static const char *follower_path(const struct follow *follow, char path[PATH_MAX])
{
	char file[64];

	snprintf(file, sizeof(file), FOLLOWERS_FOLDER "/%s.json", follow->reader->name);
	return state_path(follow->instance, file, path);
}

/* Logs the reason of a lag and the warnings, unless the previous state has them. */
static void log_news(const json_t *state, const json_t *previous)
{
	const json_t *known = json_object_get(previous, "warnings"), *warning;
	const char *why = json_text(state, "why");
	size_t i, k;

	if (why && strcmp(why, json_text_or(previous, "why", "")) != 0)
		log_unlimited(LOG_WARNING, why);
	json_array_foreach (json_object_get(state, "warnings"), i, warning) {
		char line[1024];

		for (k = 0; k < json_array_size(known); k++)
			if (json_equal(warning, json_array_get(known, k)))
				break;
		snprintf(line, sizeof(line), "%s: %s", json_text(warning, "object"),
			 json_text(warning, "text"));
		if (k == json_array_size(known))
			log_unlimited(LOG_WARNING, line);
	}
}

/* Logs the outcome of a round, and with `saves` keeps it for `dfwctl status`. */
static void tell_state(const struct follow *follow, struct rounds *rounds, const char *why,
		       bool away, bool saves)
{
	_cleanup_json_ json_t *warnings = follow_warnings(follow), *state = NULL;
	const size_t nr = json_array_size(warnings);
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	size_t bytes;

	for (size_t i = nr; i > MAX_WARNINGS; i--)
		json_array_remove(warnings, i - 1);
	state = json_pack("{s:I, s:o?, s:b, s:I, s:I, s:I, s:O, s:O}", "behind_since",
			  (json_int_t)rounds->behind_since, "why", json_string(why), "away", away,
			  "objects", (json_int_t)json_object_size(follow->objects), "vports",
			  (json_int_t)follow->vports.nr, "nr_warnings", (json_int_t)nr, "warnings",
			  warnings, "settings", follow->settings);
	if (json_equal(state, rounds->saved))
		return;
	log_set_level(LOG_INFO);
	log_news(state, rounds->saved);
	log_set_level(follow->log_level);
	text = saves ? json_compact(state, &bytes) : NULL;
	if (text &&
	    (directory_make(state_path(follow->instance, FOLLOWERS_FOLDER, path), 0700) < 0 ||
	     file_replace(follower_path(follow, path), text, bytes) < 0))
		json_object_set(state, "unsaved", json_true());
	json_decref(rounds->saved);
	rounds->saved = TAKE_PTR(state);
}

/* Returns 0 if dfw equals the platform now, or else fail(). */
static int run_round(struct follow *follow, struct rounds *rounds)
{
	_cleanup_free_ char *why = NULL;
	int r, read;

	failure_forget();
	follow->wake_ms = TICK_MS;
	read = follow->partial ? 0 : follow->reader->read(follow, follow->state);
	r = read < 0 ? fail_errno(read, "the platform is not read yet")
		     : follow_objects(follow, rounds);
	why = r < 0 ? strdup(failure_text(r)) : NULL;
	rounds->behind_since = r == 0 ? 0 : rounds->behind_since ?: time(NULL);
	if (follow->reader->settled)
		follow->reader->settled(follow, follow->state);
	if (follow->lock >= 0 && monotonic_ns() - rounds->saved_ns >= SECOND_NS / 2) {
		rounds->saved_ns = monotonic_ns();
		futimens(follow->lock, NULL);
		tell_state(follow, rounds, why, read < 0 && read != -EINPROGRESS, true);
	}
	return read == -EINPROGRESS ? read : r < 0 ? fail(-EIO, "%s", why ?: "no memory") : 0;
}

/* ---- The tasks ------------------------------------------------------------------------------- */

static int lock_follower(struct follow *follow)
{
	char name[64], folder[PATH_MAX];
	int r = -EBUSY;

	snprintf(name, sizeof(name), FOLLOWER_LOCK, follow->reader->name);
	/* `dfwctl status` holds the lock for a moment. */
	for (int tries = 0; r == -EBUSY && tries < 10; tries++, sleep_ms(r < 0 ? 20 : 0))
		r = daemon_lock(run_path(follow->instance, "", folder), name, follow->instance,
				&follow->lock);
	return r;
}

static void device_changed(const struct link_event *event, void *follow)
{
	(void)event;
	((struct follow *)follow)->vports.stale = true;
}

static int follow_for_good(struct follow *follow, struct rounds *rounds)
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

		run_round(follow, rounds);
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

/* Waits until the reader has all objects. With `writes`, dfw then follows them once. */
static int follow_once(struct follow *follow, struct rounds *rounds, bool writes)
{
	const uint64_t end = monotonic_ns() + ONCE_NS;
	int r;

	for (;;) {
		follow->wake_ms = TICK_MS;
		r = writes	      ? run_round(follow, rounds)
		    : follow->partial ? 0
				      : follow->reader->read(follow, follow->state);
		if (r != -EINPROGRESS || monotonic_ns() > end)
			return r;
		poll(&(struct pollfd){follow->wake_fd, POLLIN, 0}, 1, (int)follow->wake_ms);
	}
}

static int print_objects(const struct follow *follow)
{
	_cleanup_json_ json_t *all = json_object();
	const char *name;
	json_t *record;

	json_object_foreach (follow->objects, name, record)
		json_object_set(all, name, json_object_get(record, "given"));
	return json_dumpf(all, stdout, JSON_INDENT(2)) < 0 || puts("") < 0 ? -EIO : 0;
}

/* Starts the follower's service, now and at each boot. */
static int enable_service(const struct follow *follow)
{
	char unit[64], *words[] = {"systemctl", "enable", "--now", unit, NULL};
	int status = -1;
	pid_t pid;

	snprintf(unit, sizeof(unit), "dfw-follow@%s", follow->reader->name);
	if (follow->by_hand || access("/run/systemd/system", F_OK) < 0) {
		printf("Keep dfw-follow running with these settings: see the service %s.\n", unit);
		return 0;
	}
	if (posix_spawnp(&pid, words[0], NULL, NULL, words, environ) == 0)
		waitpid(pid, &status, 0);
	return status ? fail(-EIO, "`systemctl enable --now %s` has failed", unit) : 0;
}

/* Removes this host's vports. The last host to leave removes the tiers. */
static int leave_platform(struct follow *follow)
{
	_cleanup_json_ json_t *all = NULL;
	const json_t *vport;
	char path[PATH_MAX];
	bool last;
	size_t i;
	int r = lock_follower(follow);

	follow->leaves = true;
	follow->host = own_host_name(follow->instance);
	if (r < 0 || (r = follow_vports(follow)) < 0)
		return r;
	last = follow_all_vports(follow, &all);
	json_array_foreach (all, i, vport)
		last &= strcmp(json_text_or(json_object_get(vport, "tags"), FOLLOW_TAG, ""),
			       follow->reader->name) != 0 ||
			strcmp(json_text_or(vport, "host", ""), follow->host ?: "") == 0;
	r = last ? follow_tiers(follow) : 0;
	if (r == 0 && unlink(follower_path(follow, path)) < 0 && errno != ENOENT)
		return fail_errno(-errno, "%s", path);
	return r;
}

static int run_follow_task(struct follow *follow, struct rounds *rounds, enum task_kind task,
			   const char *guest)
{
	const struct follow_reader *reader = follow->reader;
	const json_t *fault;
	const char *id;
	int r;

	/* A hook must make a vport as the daemon would. */
	if (guest && task != PRINT) {
		char path[PATH_MAX];
		_cleanup_json_ json_t *saved = json_load_file(follower_path(follow, path), 0, NULL);

		follow->gentle = !saved;
		if (json_object_get(saved, "settings")) {
			json_object_clear(follow->settings);
			json_object_update(follow->settings, json_object_get(saved, "settings"));
		}
	}
	follow->once = task != FOLLOW;
	follow->tiers.stale = !guest;
	if (task == LEAVE)
		return leave_platform(follow);
	r = task == FOLLOW ? lock_follower(follow) : 0;
	r = r ?: reader->open(follow, &follow->state);
	if (r < 0 || task == FOLLOW)
		return r ?: follow_for_good(follow, rounds);
	follow->partial = guest;
	if (guest)
		r = reader->guest ? reader->guest(follow, follow->state, guest)
				  : fail(-EINVAL, "--guest: %s has no hook", reader->name);
	r = r ?: follow_once(follow, rounds, task != PRINT);
	if (r < 0 || task == PRINT)
		return r ?: print_objects(follow);
	if (guest) {
		json_object_foreach (follow->vports.faults, id, fault)
			if (follow_vport_fault(follow, id))
				return fail(-EINVAL, "%s", json_text(fault, "text"));
		return 0;
	}
	tell_state(follow, rounds, NULL, false, task == SETUP);
	if (task != SETUP)
		return 0;
	printf("dfw follows %s: %zu objects, and %zu vports on this host.\n", reader->name,
	       json_object_size(follow->objects), follow->vports.nr);
	return enable_service(follow) ?: reader->setup ? reader->setup(follow, follow->state) : 0;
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
	_cleanup_free_ char *key = strndup(word, strcspn(word, "="));

	if (!strchr(word, '=') || !word_listed(follow->reader->settings, key) ||
	    json_object_set_new(follow->settings, key, json_string(strchr(word, '=') + 1)))
		return fail(-EINVAL, "%s: give KEY=VALUE; the keys are: %s", word,
			    follow->reader->settings);
	return 0;
}

/* Returns the last value of a variable in the service's file, without its quotes. Each line is a
 * string, up to `end`. */
static char *service_variable(char *lines, const char *end, const char *start)
{
	char *value = NULL;

	for (char *line = lines; line < end; line += strlen(line) + 1) {
		line += strspn(line, " \t");
		if (strncmp(line, start, strlen(start)) == 0)
			value = line + strlen(start);
	}
	return value ? value + strspn(value, " \t") : NULL;
}

/* Takes the service's instance and settings, unless the command line has another instance. So each
 * task works as the service does. Returns 0 or fail(). */
static int read_service_file(struct follow *follow)
{
	char path[PATH_MAX], *instance, *rest, *word;
	_cleanup_free_ char *text = NULL;
	size_t bytes = 0;
	int r;

	snprintf(path, sizeof(path), "/etc/default/dfw-follow-%s", follow->reader->name);
	r = file_read(path, SERVICE_FILE_BYTES, &text, &bytes);
	if (r < 0 && r != -ENOENT)
		return fail_errno(r, "%s", path);
	for (size_t i = 0; i < bytes; i++)
		text[i] = (char)(text[i] == '\n' ? '\0' : strchr("\"'\r", text[i]) ? ' ' : text[i]);
	instance = text ? service_variable(text, text + bytes, "INSTANCE=") : NULL;
	rest = text ? service_variable(text, text + bytes, "SETTINGS=") : NULL;
	snprintf(follow->service_instance, sizeof(follow->service_instance), "%s",
		 instance ? strsep(&instance, " \t") : "default");
	follow->instance = follow->instance ?: follow->service_instance;
	follow->by_hand = strcmp(follow->instance, follow->service_instance) != 0;
	while (!follow->by_hand && (word = strsep(&rest, " \t")))
		if (*word && (r = take_setting(follow, word)) < 0)
			return fail(r, "%s: %s", path, failure_text(r));
	return 0;
}

/* Takes PLATFORM and its settings. Returns 0 or fail(). */
static int read_platform_words(struct follow *follow, char **words)
{
	_cleanup_json_ json_t *of_service = NULL;
	int r;

	for (size_t i = 0; i < ARRAY_SIZE(readers); i++)
		if (strcmp(readers[i]->name, *words) == 0)
			follow->reader = readers[i];
	if (!follow->reader)
		return fail(-EINVAL, "there is no platform \"%s\"; --help lists them", *words);
	r = read_service_file(follow);
	of_service = json_copy(follow->settings);
	while (r == 0 && *++words)
		r = take_setting(follow, *words);
	follow->by_hand |= !json_equal(of_service, follow->settings);
	return r ?: instance_name_check(follow->instance);
}

static void follow_free(struct follow *follow)
{
	if (follow->state)
		follow->reader->close(follow->state);
	json_decref(follow->settings);
	json_decref(follow->objects);
	json_decref(follow->tiers.seen);
	json_decref(follow->tiers.definitions);
	json_decref(follow->members.given);
	follow_forget_vports(follow);
	json_decref(follow->vports.faults);
	json_decref(follow->vports.fine);
	json_decref(follow->vports.seen);
	json_decref(follow->vports.ruled_for);
	free(follow->tiers.texts[0]);
	free(follow->tiers.texts[1]);
	free(follow->host);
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
	_cleanup_(follow_free) struct follow follow = {
		/* A refusal repeats in each round, so only tell_state() logs it. */
		.log_level = LOG_CRIT,
		.lock = -1,
		.wake_fd = -1,
		.settings = json_object(),
		.objects = json_object(),
		.vports = {.stale = true,
			   .faults = json_object(),
			   .fine = json_object(),
			   .seen = json_object()},
	};
	enum task_kind task = FOLLOW;
	struct rounds rounds = {};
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
			return follow_usage(stderr, 2);
		else
			task = (enum task_kind)option;
	}
	if (optind == argc || (guest && task > PRINT))
		return follow_usage(stderr, 2);
	log_set_level(follow.log_level);
	signal(SIGPIPE, SIG_IGN);
	r = read_platform_words(&follow, argv + optind);
	option = r < 0 ? 2 : 1;
	r = r ?: run_follow_task(&follow, &rounds, guest && task == FOLLOW ? ONCE : task, guest);
	json_decref(rounds.saved);
	log_set_level(LOG_INFO);
	if (r < 0)
		log_error("%s", failure_text(r));
	return r < 0 ? option : 0;
}
