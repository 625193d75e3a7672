// SPDX-License-Identifier: GPL-2.0
/* The body of dfw-follow's main loop. Each round reads the platform's objects (guests, namespaces
 * and the like), updates dfw's policy tiers, group members and vports, and writes a status
 * report. */
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "libdfw/control/follower_socket.h"
#include "ops/status/followers.h"
#include "ops/policy/policy_follow.h"
#include "ops/rpc/instance.h"
#include "ops/vports/uplink_records.h"
#include "common/system/broker.h"
#include "common/base/clock.h"
#include "common/base/file.h"
#include "common/system/lock.h"
#include "follow/core/loop.h"
#include "common/system/sandbox.h"

#define TICK_MS		1000
#define ARRIVAL_TICK_MS 200 /* while a guest may be cut off until the platform reports it */
/* polling interval, since changes on other hosts raise no event */
#define CHECK_NS     (10 * SECOND_NS)
#define REPORT_NS    (SECOND_NS / 2)
#define MAX_WARNINGS 100
#define ONCE_NS	     (30 * SECOND_NS)
#define LOCK_TRIES   10
/* After a failure of the sandbox, the retry waits so many times as long as the reading took. A
 * hostile file thus gets only a small part of the follower's time. */
#define RETRY_FACTOR 10

#define FOLLOW_REPORT_FIELDS(F)                                                             \
	F(i64, behind_since, VIEWER, "Unix time since which dfw lags; 0: it does not")      \
	F(optional_string, why, VIEWER, "the reason of the lag")                            \
	F(boolean, away, VIEWER, "the platform cannot be read")                             \
	F(optional_string, rules, VIEWER, "a hash of the part, if all hosts have the same") \
	F(optional_string, cluster, VIEWER, "the platform's cluster", .omit_empty = true)   \
	F(i64, rules_since, VIEWER, "Unix time since which it has that part")               \
	F(u64, objects, VIEWER, "number of objects")                                        \
	F(u64, vports, VIEWER, "number of vports on this host")                             \
	F(u64, nr_warnings, VIEWER, "number of warnings")                                   \
	F(object_warning_list, warnings, VIEWER, "the first of them")                       \
	F(quota_use_list, quota, VIEWER, "the use of all objects, and of the largest")      \
	F(string_map, settings, VIEWER, "the settings, for hooks")
RECORD_DECLARE(follow_report, FOLLOW_REPORT_FIELDS);
RECORD_DEFINE(follow_report, FOLLOW_REPORT_FIELDS);

/* ---- The report ------------------------------------------------------------------------------ */

const char *follow_report_path(const struct follow *follow, char path[PATH_MAX])
{
	char file[64];

	snprintf(file, sizeof(file), FOLLOWERS_FOLDER "/%s.json", follow->reader->name);
	return state_path(follow->instance, file, path);
}

bool follow_restore_settings(struct follow *follow)
{
	char path[PATH_MAX];
	_cleanup_json_ json_t *json = json_load_file(follow_report_path(follow, path), 0, NULL);
	struct follow_report report;

	if (!json)
		return false;
	if (record_decode(follow_report, json, &follow->arena, &report) == 0)
		follow->settings = report.settings;
	return true;
}

static bool has_warning(const struct follow_report *report, const struct object_warning *warning)
{
	list_for_each (known, &report->warnings)
		if (streq(known->object, warning->object) && streq(known->text, warning->text))
			return true;
	return false;
}

/* Logs what has changed since the previous report, which may be NULL. */
static void log_changes(const struct follow_report *report, const struct follow_report *previous,
			int level_of_lag)
{
	if (report->why && !(previous && streq(report->why, previous->why)))
		log_unlimited(level_of_lag, report->why);
	list_for_each (warning, &report->warnings) {
		char line[1024];

		if (previous && has_warning(previous, warning))
			continue;
		snprintf(line, sizeof(line), "%s: %s", warning->object, warning->text);
		log_unlimited(LOG_WARNING, line);
	}
}

static int save_report(const struct follow *follow, const struct follow_report *report)
{
	_cleanup_json_ json_t *json = record_encode(follow_report, report);
	size_t bytes;
	_cleanup_free_ char *text = must_have(json_compact(json, &bytes));
	char path[PATH_MAX];
	_cleanup_prepared_ struct prepared_file file = {};
	int r = directory_make(state_path(follow->instance, FOLLOWERS_FOLDER, path),
			       FOLLOWERS_FOLDER_MODE);

	if (r == 0)
		r = file_prepare(follow_report_path(follow, path), text, bytes, &file);
	if (r < 0)
		return r;
	/* Make the report world-readable, since dfwd lacks the capability to read another user's
	 * private file. The folder's mode keeps other users out. */
	if (geteuid() != 0 && chmod(file.temporary, 0644) < 0)
		return -errno;
	return file_commit(&file);
}

void follow_report(struct follow *follow, const char *why, bool away, bool saves)
{
	_cleanup_arena_ struct arena arena = {};
	struct round_state *state = &follow->round;
	struct follow_report report = {
		.behind_since = state->behind_since,
		.why = why,
		.away = away,
		.objects = dict_size(&follow->objects),
		.vports = follow->vports.nr,
		.warnings = follow_warnings(follow, &arena),
		.settings = follow->settings,
	};

	if (follow->reader->same_on_all_hosts && follow->tiers.hash_since) {
		report.rules = arena_printf(&arena, "%016" PRIx64, follow->tiers.hash);
		report.rules_since = follow->tiers.hash_since;
		if (follow->vports.cluster.name[0])
			report.cluster = follow->vports.cluster.name;
	}
	if (follow->tiers.quota)
		report.quota = *follow->tiers.quota;
	report.nr_warnings = report.warnings.nr;
	report.warnings.nr = MIN(report.warnings.nr, MAX_WARNINGS);
	if (state->report && !state->report_is_unsaved &&
	    record_equal(follow_report, &report, state->report))
		return;
	log_set_level(LOG_INFO);
	log_changes(&report, state->report, state->is_listing ? LOG_INFO : LOG_WARNING);
	log_set_level(follow->log_level);
	state->report_is_unsaved = saves && save_report(follow, &report) < 0;
	counted_unref(state->report);
	state->report = counted_new(struct follow_report);
	record_copy(follow_report, counted_arena(state->report), state->report, &report);
}

/* ---- Reconciling ----------------------------------------------------------------------------- */

/* Asks dfwd for its change counters. They are zero if it does not answer. A follower in a container
 * cannot read the cluster's settings, so it also learns the name of its host here. */
static struct change_counters read_counters(struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};
	struct change_counters counters = {};

	follow_query(follow, follower_changes, &arena, NULL, &counters);
	if (!follow->host && counters.host)
		follow->host = must_have(strdup(counters.host));
	return (struct change_counters){.policy = counters.policy, .vports = counters.vports};
}

static bool policy_has_changed(struct follow *follow)
{
	const int64_t before = follow->round.policy_serial;

	follow->round.policy_serial = read_counters(follow).policy;
	return follow->round.policy_serial != before;
}

static bool vports_have_changed(struct follow *follow)
{
	const int64_t before = follow->round.vport_changes;

	follow->round.vport_changes = read_counters(follow).vports;
	return follow->round.vport_changes != before;
}

/* Updates the tiers and the members. Returns NULL, or the first failure as a malloc'd text. */
static char *reconcile_policy(struct follow *follow, bool checks_members)
{
	const bool was_equal = follow->tiers.equal, changed_by_others = policy_has_changed(follow);
	char *why = NULL;
	int r;

	if (changed_by_others || follow->tiers.stale || !was_equal) {
		r = follow_tiers(follow, changed_by_others);
		if (r < 0)
			why = must_have(strdup(failure_text(r)));
		if (changed_by_others || !was_equal || r < 0 || follow->tiers.redefined)
			checks_members = true;
		if (follow->tiers.equal != was_equal || follow_has_vport_warnings(follow))
			follow->vports.stale = true;
		follow_review_labels(follow);
	}
	/* Update group members even if the policy update failed, since the active rules use
	 * them. */
	r = follow_members(follow, checks_members);
	if (r < 0 && !why)
		why = must_have(strdup(failure_text(r)));
	return why;
}

/* A follower that has begun goes on despite a refusal, since its guards would block every new guest
 * otherwise. */
static int check_may_follow(const struct follow *follow)
{
	const struct follower_guards follower = {.name = follow->reader->name};
	_cleanup_arena_ struct arena arena = {};
	struct port_guard_list guards;
	int r;

	if (follow_check_refusals(follow) == 0)
		return 0;
	failure_forget();
	r = follow_query(follow, followed_guards, &arena, &follower, &guards);
	if (r < 0 || guards.nr > 0)
		return r;
	return follow_check_refusals(follow);
}

/* Brings dfw in line with the platform's objects, after a change on either side. Returns 0 or
 * fail(). */
static int reconcile(struct follow *follow)
{
	const bool checks_all = monotonic_ns() >= follow->round.next_check_ns;
	_cleanup_free_ char *why = NULL;
	_cleanup_close_ int lock = -1;
	char path[PATH_MAX];
	int r;

	if (!follow_dfwd_runs(follow))
		return fail(-ECONNREFUSED, "dfwd of instance '%s' does not run", follow->instance);
	r = check_may_follow(follow);
	if (r < 0)
		return r;
	/* Keep a guest's start hook and the daemon from creating vports at the same time. */
	lock = broker_open(run_path(follow->instance, FOLLOWER_VPORTS_LOCK, path), O_CREAT);
	if (lock < 0)
		return fail_errno(lock, "%s", path);
	if (flock(lock, LOCK_EX) < 0)
		return fail_errno(-errno, "%s", path);
	if (checks_all) {
		follow->round.next_check_ns = monotonic_ns() + CHECK_NS;
		free(follow->host);
		follow->host = own_host_name(follow->instance);
		follow->guards.stale = true;
		follow->guards.refusal[0] = '\0';
	}
	/* Update the guards, which block devices that have no vport. A failure must not hold up the
	 * policy update, so it is ignored here; follow_guards() below retries and reports it. */
	if (follow->guards.stale && !follow->one_guest && follow_existing_guards(follow) < 0)
		failure_forget();

	if (follow->members.stale && follow_members_are_scarce(follow))
		follow->tiers.stale = true;
	if (follow->one_guest)
		follow->tiers.present = !follow->tiers.stale || follow_tiers_present(follow);
	else
		why = reconcile_policy(follow, checks_all);

	if (vports_have_changed(follow) || checks_all || follow->vports.awaits_other_host)
		follow_forget_vports(follow);
	/* Create no vports until the follower's rules are installed, since running VMs would be
	 * filtered by the wrong policy. */
	if (!follow->tiers.present && !follow->runs_anyway)
		return fail(-EAGAIN, "%s", string_or(why, "the policy lacks the follower's tiers"));
	if (follow->vports.stale)
		r = follow_vports(follow);
	/* Mark dfwd's vport change counter as seen, since the cached vport list already includes
	 * this round's changes. A change that an operator has made meanwhile is found by the next
	 * full check. */
	if (r == 0 && follow->vports.cached)
		vports_have_changed(follow);
	if (r == 0 && follow->guards.stale && !follow->one_guest)
		r = follow_guards(follow);
	if (r == 0 && why)
		return fail(-EAGAIN, "%s", why);
	return r;
}

static void schedule_retry(struct round_state *state, uint64_t began_ns)
{
	const uint64_t now_ns = monotonic_ns();

	if (state->sandbox_failed && !state->retry_ns)
		state->retry_ns = now_ns + MAX(CHECK_NS, RETRY_FACTOR * (now_ns - began_ns));
	state->sandbox_failed = false;
}

int follow_read(struct follow *follow)
{
	struct round_state *state = &follow->round;
	const uint64_t began_ns = monotonic_ns();
	int r;

	follow->wake_ms = follow->vports.awaits_guest ? ARRIVAL_TICK_MS : TICK_MS;
	if (follow->one_guest)
		return 0;
	sandbox_forget_failure();
	sandbox_reuse(true);
	state->retries = state->retry_ns && began_ns >= state->retry_ns;
	if (state->retries) {
		state->retry_ns = 0;
		follow_retry_objects(follow);
	}
	dict_clear(&follow->vports.unplugged_before);
	follow->vports.unplugged_before = follow->vports.unplugged;
	follow->vports.unplugged = (struct string_set){};
	r = follow->reader->read(follow, follow->state);
	sandbox_reuse(false);
	schedule_retry(state, began_ns);
	if (r < 0 || !state->retry_ns)
		return r;
	r = follow_check_host_rules(follow);
	if (r < 0)
		state->retry_ns = began_ns; /* all changes wait for these rules */
	return r;
}

int follow_round(struct follow *follow)
{
	struct round_state *state = &follow->round;
	_cleanup_free_ char *why = NULL;
	bool away = false;
	int r;

	failure_forget();
	r = follow_read(follow);
	state->is_listing = r == -EINPROGRESS;
	if (r < 0) {
		away = !state->is_listing;
		fail_errno(r, "the platform is not read yet");
	} else {
		r = reconcile(follow);
	}
	if (r < 0)
		why = must_have(strdup(failure_text(r)));
	if (r == 0)
		state->behind_since = 0;
	else if (!state->behind_since)
		state->behind_since = time(NULL);

	if (follow->reader->after_round)
		follow->reader->after_round(follow, follow->state);
	if (follow->lock >= 0 && monotonic_ns() - state->reported_ns >= REPORT_NS) {
		state->reported_ns = monotonic_ns();
		futimens(follow->lock, NULL);
		follow_report(follow, why, away, true);
	}
	if (r < 0 && r != -EINPROGRESS)
		return fail(-EIO, "%s", why);
	return r;
}

int follow_complete(struct follow *follow, int (*step)(struct follow *follow))
{
	const uint64_t end = monotonic_ns() + ONCE_NS;
	int r;

	for (;;) {
		r = step(follow);
		if (r == 0 && dict_size(&follow->vports.expected) > 0)
			r = fail(-EINPROGRESS, "the vport of a migrating guest has not come");
		if (r != -EINPROGRESS || monotonic_ns() > end)
			return r;
		poll(&(struct pollfd){follow->wake_fd, POLLIN, 0}, 1, (int)follow->wake_ms);
	}
}

int follow_lock(struct follow *follow)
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

void follow_free(struct follow *follow)
{
	if (follow->state)
		follow->reader->close(follow->state);
	dict_clear(&follow->objects);
	arena_free(&follow->tiers.arena);
	dict_clear(&follow->tiers.definitions);
	dict_clear(&follow->members.checked);
	dict_clear(&follow->members.missing);
	dict_clear(&follow->members.active);
	follow_forget_vports(follow);
	dict_clear(&follow->vports.outcomes);
	dict_clear(&follow->vports.with_device);
	dict_clear(&follow->vports.unplugged);
	dict_clear(&follow->vports.unplugged_before);
	dict_clear(&follow->vports.ruled_macs);
	dict_clear(&follow->vports.last_macs);
	dict_clear(&follow->vports.losses);
	dict_clear(&follow->vports.sent_labels);
	dict_clear(&follow->vports.expected);
	dict_clear(&follow->vports.kept_for_target);
	dict_clear(&follow->vports.prepared);
	counted_unref(follow->round.report);
	counted_unref(follow->tiers.quota);
	free(follow->host);
	arena_free(&follow->arena);
}
