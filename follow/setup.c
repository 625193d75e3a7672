// SPDX-License-Identifier: GPL-2.0
/* Sets up a follower on a host: a dfw-follow process, which mirrors a platform such as Kubernetes
 * into dfw. The setup is undone on request, or if the operator does not confirm it in time.
 *
 * Before --setup changes anything, it saves what --undo needs, and starts a process that waits for
 * the confirmation. That process depends neither on the operator's session nor on the daemon, and a
 * systemd unit starts it again after a reboot. The saved file is removed last, so an interrupted
 * undo can be repeated. */
#include <fcntl.h>
#include <inttypes.h>
#include <spawn.h>
#include <sys/file.h>

#include "ops/vports/quarantine.h"
#include "libdfw/control/request.h"
#include "ops/cluster/cluster_contact.h"
#include "ops/status/followers.h"
#include "ops/rpc/instance.h"
#include "ops/vports/uplink_records.h"
#include "libdfw/model/vports/links.h"
#include "ops/policy/policy_follow.h"
#include "ops/status/proxmox_node.h"
#include "common/system/tool.h"
#include "common/base/clock.h"
#include "common/base/file.h"
#include "follow/bridge_netfilter.h"
#include "follow/core/vports.h"
#include "common/encoding/record_file.h"
#include "follow/setup.h"

#define DEFAULT_CONFIRM_S 600
#define DAEMON_END_NS	  (60 * SECOND_NS)
#define PROOF_NS	  (25 * SECOND_NS) /* pve-firewall loads its rules every 10 s */
#define POLL_MS		  500
#define RETRY_MS	  5000

#define EARLIER_VPORT_FIELDS(F)             \
	F(string, name, VIEWER, "its name") \
	F(vport_settings, settings, VIEWER, "its settings")
RECORD_DECLARE(earlier_vport, EARLIER_VPORT_FIELDS);
RECORD_DEFINE(earlier_vport, EARLIER_VPORT_FIELDS);

#define SAVED_SETUP_FIELDS(F)                                                                   \
	F(i64, confirm_until, VIEWER, "Unix time at which it is undone; 0: it is confirmed")    \
	F(boolean, unfinished, VIEWER, "the latest --setup has failed or was interrupted")      \
	F(boolean, has_service, VIEWER, "systemd runs the follower")                            \
	F(string_map, settings, VIEWER, "the follower's settings")                              \
	F(string_list, firewall_units, VIEWER, "the units of the platform's firewall that ran") \
	F(string_list, stopped_units, VIEWER, "those that were only enabled for the next boot") \
	F(boolean, firewall_was_idle, VIEWER, "it ran, but had no rules in the kernel")         \
	F(string_list, cleared, VIEWER, "the settings of br_netfilter that were turned off")    \
	F(boolean, without_bridges, VIEWER, "guests get no firewall bridges")                   \
	F(earlier_vport_list, vports, VIEWER, "the vports that an operator or a hook had made")
RECORD_DECLARE(saved_setup, SAVED_SETUP_FIELDS);
RECORD_DEFINE(saved_setup, SAVED_SETUP_FIELDS);

/* The saved setup, while this process holds its lock. */
struct setup {
	struct follow *follow;
	struct arena arena;
	int lock;
	char path[PATH_MAX];
	bool exists;
	struct saved_setup saved;
};

#define _cleanup_setup_ _cleanup_(setup_close)

/* ---- Files ----------------------------------------------------------------------------------- */

static void setup_close(struct setup *setup)
{
	cleanup_close(&setup->lock);
	arena_free(&setup->arena);
}

static const char *setup_path(const struct follow *follow, char path[PATH_MAX])
{
	char file[64];

	snprintf(file, sizeof(file), FOLLOWER_SETUP_FILE, follow->reader->name);
	return state_path(follow->instance, file, path);
}

static const char *undone_path(const struct follow *follow, char path[PATH_MAX])
{
	char file[64];

	snprintf(file, sizeof(file), FOLLOWERS_FOLDER "/%s.undone", follow->reader->name);
	return state_path(follow->instance, file, path);
}

bool setup_is_undone(const struct follow *follow)
{
	char path[PATH_MAX];

	return access(undone_path(follow, path), F_OK) == 0;
}

static int remove_if_present(const char *path)
{
	if (unlink(path) < 0 && errno != ENOENT)
		return fail_errno(-errno, "%s", path);
	return 0;
}

/* Locks and reads the saved setup. The lock keeps a confirmation from racing with the undo at the
 * deadline. */
static int setup_open(struct setup *setup, struct follow *follow)
{
	char folder[PATH_MAX];
	int r = directory_make(state_path(follow->instance, FOLLOWERS_FOLDER, folder),
			       FOLLOWERS_FOLDER_MODE);

	*setup = (struct setup){.follow = follow, .lock = -1};
	if (r < 0)
		return fail_errno(r, "%s", folder);
	setup->lock = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (setup->lock < 0 || flock(setup->lock, LOCK_EX) < 0)
		return fail_errno(-errno, "%s", folder);
	setup->exists = access(setup_path(follow, setup->path), F_OK) == 0;
	if (!setup->exists)
		return 0;
	if (record_load(saved_setup, setup->path, &setup->arena, &setup->saved) < 0)
		return fail(-EBADMSG, "%s is damaged: remove it", setup->path);
	return 0;
}

static int setup_save(const struct setup *setup)
{
	_cleanup_json_ json_t *json = record_encode(saved_setup, &setup->saved);
	const int r = json_save(setup->path, json, JSON_COMPACT);

	if (r < 0)
		return fail_errno(r, "%s", setup->path);
	return 0;
}

/* ---- Services -------------------------------------------------------------------------------- */

static bool host_has_systemd(void)
{
	return access("/run/systemd/system", F_OK) == 0;
}

/* Whether the follower's service would run with the settings of this command. */
static bool uses_systemd(const struct follow *follow)
{
	return !follow->differs_from_service && host_has_systemd();
}

static int systemctl(const char *verb, const char *option, const char *unit)
{
	if (tool_run(WORDS("systemctl", verb, option, unit), -1, -1) != 0)
		return fail(-EIO, "`systemctl %s %s %s` has failed", verb, option, unit);
	return 0;
}

static bool unit_is_active(const char *unit)
{
	const int r = systemctl("is-active", "--quiet", unit);

	failure_forget();
	return r == 0;
}

static const char *follower_unit(struct setup *setup)
{
	return arena_printf(&setup->arena, "dfw-follow@%s", setup->follow->reader->name);
}

/* Starts the process that undoes the setup at its deadline, in a session of its own. */
static int start_timer(const struct follow *follow)
{
	const char *const words[] = {"dfw-follow",	   "-i",
				     follow->instance,	   "--await-confirmation",
				     follow->reader->name, NULL};
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	pid_t pid;
	int error;

	posix_spawn_file_actions_init(&actions);
	for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++)
		posix_spawn_file_actions_addopen(&actions, fd, "/dev/null", O_RDWR, 0);
	posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
	error = posix_spawn(&pid, "/proc/self/exe", &actions, &attributes, (char *const *)words,
			    environ);
	posix_spawnattr_destroy(&attributes);
	posix_spawn_file_actions_destroy(&actions);
	if (error)
		return fail_errno(-error, "cannot start the timer of the commit-confirm");
	return 0;
}

/* ---- The platform's own firewall ------------------------------------------------------------- */

/* Repeats a check until it holds or its time is up, and returns its last result. */
static int await_proof(struct follow *follow, int (*check)(struct follow *follow))
{
	const uint64_t end_ns = monotonic_ns() + PROOF_NS;
	int r;

	while ((r = check(follow)) < 0 && monotonic_ns() < end_ns) {
		failure_forget();
		sleep_ms(POLL_MS);
	}
	return r;
}

static int check_platform_filters(struct follow *follow)
{
	return follow->reader->firewall->verify(follow);
}

static int check_vport_filters(const struct follow *follow, const struct wanted_vport *wanted,
			       const struct vport_info_list *vports)
{
	const char *dev = wanted->settings.dev, *why = follow_vport_unready(follow, wanted->id);

	if (streq(wanted->settings.profile, follow->reader->firewall->open_profile) ||
	    !(streq(dev, ALL_DEVICES) || links_index(dev)))
		return 0;
	list_for_each (vport, vports)
		if (vport->status.monitoring && streq(vport->status.settings.dev, dev))
			why = "its vport is in monitor mode";
	if (why)
		return fail(-EAGAIN, "dfw does not enforce the rules of %s: %s", wanted->id, why);
	return 0;
}

static int check_dfw_filters(struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};
	struct vport_info_list vports;
	int r;

	follow_forget_vports(follow);
	r = follow_round(follow);
	if (r == 0 && follow->guards.refusal[0])
		r = fail(-EIO, "new guests would not be guarded: %s", follow->guards.refusal);
	if (r == 0)
		r = follow_query(follow, vport_list, &arena, NULL, &vports);
	dict_for_each (object, &follow->objects)
		list_for_each (wanted, &object->given.vports)
			if (r == 0)
				r = check_vport_filters(follow, wanted, &vports);
	return r;
}

static bool unit_is_enabled(const char *unit)
{
	const int r = systemctl("is-enabled", "--quiet", unit);

	failure_forget();
	return r == 0;
}

/* Adds the units that run now to those that --undo starts. It only unmasks the others. */
static void note_platform_firewall(struct setup *setup)
{
	const struct string_list *units =
		strings_split(&setup->arena, setup->follow->reader->firewall->units);
	struct saved_setup *saved = &setup->saved;

	list_for_each (unit, units) {
		if (string_list_has(&saved->firewall_units, *unit))
			continue;
		if (unit_is_active(*unit))
			strings_add(&setup->arena, &saved->firewall_units, *unit);
		else if (unit_is_enabled(*unit))
			string_list_add(&setup->arena, &saved->stopped_units, *unit);
	}
	if (!setup->exists && saved->firewall_units.nr > 0)
		saved->firewall_was_idle = check_platform_filters(setup->follow) == -ENODATA;
	failure_forget();
}

static int retire_platform_firewall(struct setup *setup)
{
	struct follow *follow = setup->follow;
	struct string_list units = {};
	int r;

	strings_extend(&setup->arena, &units, &setup->saved.firewall_units);
	strings_extend(&setup->arena, &units, &setup->saved.stopped_units);
	if (units.nr == 0)
		return 0;
	if (!setup->saved.has_service || !follow->reader->firewall->is_replaced(follow)) {
		puts("With these settings, the platform's own firewall stays as it is.");
		return 0;
	}
	r = await_proof(follow, check_dfw_filters);
	list_for_each (unit, &units) {
		/* A masked unit has lost its ExecStop and KillMode. systemd would kill the commands
		 * that remove its rules, so stop it first. */
		if (r == 0)
			r = systemctl("stop", "--quiet", *unit);
		if (r == 0)
			r = systemctl("mask", "--now", *unit);
	}
	if (r == 0)
		puts("dfw filters, and has masked the platform's own firewall. Leave that enabled "
		     "in the\nplatform's configuration, which dfw obeys.");
	return r;
}

/* Turns br_netfilter off if no rule may need it. The settings are saved first, for --undo. */
static int retire_bridge_netfilter(struct setup *setup)
{
	const struct follow *follow = setup->follow;
	const struct platform_firewall *firewall = follow->reader->firewall;
	const struct string_list settings = bridge_netfilter_settings(&setup->arena);
	const char *user;
	int r;

	if (!firewall || !firewall->is_replaced(follow) || settings.nr == 0)
		return 0;
	user = bridge_netfilter_user(&setup->arena, follow->instance);
	if (user) {
		printf("The bridge-nf-call settings stay on, since other rules may need them:\n"
		       "  %s\n`dfwctl doctor` says what that costs.\n",
		       user);
		return 0;
	}
	list_for_each (name, &settings)
		if (!string_list_has(&setup->saved.cleared, *name))
			strings_add(&setup->arena, &setup->saved.cleared, *name);
	r = setup_save(setup);
	if (r < 0)
		return r;
	r = bridge_netfilter_clear(&settings);
	if (r < 0)
		printf("Warning: the bridge-nf-call settings stay on: %s.\n", failure_text(r));
	else
		puts("The bridge-nf-call settings are cleared, since no other rule filters "
		     "forwarded traffic\nor does NAT. --undo restores them.");
	failure_forget();
	return 0;
}

/* Brings back what the platform's firewall needs to see guests: br_netfilter, and firewall bridges
 * for those that start from now on. */
static int restore_wiring(struct setup *setup)
{
	struct saved_setup *saved = &setup->saved;
	int r = bridge_netfilter_restore(&saved->cleared);

	if (r == 0 && saved->cleared.nr > 0)
		puts("The bridge-nf-call settings are restored.");
	if (r < 0 || !saved->without_bridges)
		return r;
	saved->without_bridges = false;
	r = setup_save(setup);
	if (r < 0)
		return r;
	return setup->follow->reader->firewall->set_bridges(setup->follow, true);
}

static const char *main_firewall_unit(struct setup *setup)
{
	return strings_first(strings_split(&setup->arena, setup->follow->reader->firewall->units));
}

static int unmask_stopped_units(const struct setup *setup)
{
	int r = 0;

	list_for_each (unit, &setup->saved.stopped_units)
		if (r == 0)
			r = systemctl("unmask", "--quiet", *unit);
	return r;
}

static int start_platform_firewall(const struct setup *setup)
{
	int r = unmask_stopped_units(setup);

	list_for_each (unit, &setup->saved.firewall_units) {
		if (r == 0)
			r = systemctl("unmask", "--quiet", *unit);
		if (r == 0 && !unit_is_active(*unit))
			r = systemctl("start", "--quiet", *unit);
	}
	return r;
}

/* Starts the platform's own firewall, and returns 0 once no packet depends on dfw any more. */
static int restore_platform_firewall(struct setup *setup)
{
	struct follow *follow = setup->follow;
	struct saved_setup *saved = &setup->saved;
	const char *main_unit = main_firewall_unit(setup);
	int r = restore_wiring(setup);

	if (r < 0)
		return r;
	/* The operator has masked it for a follower that began without a setup. */
	if (!saved->firewall_units.nr && !saved->confirm_until && service_is_masked(main_unit) &&
	    !string_list_has(&saved->stopped_units, main_unit))
		strings_add(&setup->arena, &saved->firewall_units, main_unit);
	if (saved->firewall_units.nr == 0) {
		puts("The platform's own firewall did not run at the setup, and is left as it is.");
		return unmask_stopped_units(setup);
	}
	r = start_platform_firewall(setup);
	if (r == 0)
		r = await_proof(follow, check_platform_filters);
	if (r == -ENODATA && saved->firewall_was_idle) {
		printf("Warning: as before the setup, %s.\n", failure_text(r));
		failure_forget();
	} else if (r < 0) {
		return fail(r, "dfw stays, since %s", failure_text(r));
	}
	list_for_each (unit, &saved->firewall_units)
		if (!unit_is_active(*unit))
			return fail(-EIO, "dfw stays, since %s does not keep running", *unit);
	return 0;
}

/* ---- --check --------------------------------------------------------------------------------- */

static void print_once(struct string_set *printed, const char *object, const char *text)
{
	char line[1024];

	if (!has_text(text))
		return;
	/* A warning "FILE:LINE: text" about a shared file comes from many guests, so it is shown
	 * without a guest's name. */
	if (text[strcspn(text, " :")] == ':')
		snprintf(line, sizeof(line), "%s", text);
	else
		snprintf(line, sizeof(line), "%s: %s", object, text);
	if (string_set_add(printed, line))
		printf("  %s\n", line);
}

/* Tells the operator if the platform's rules need an inspector. All objects have the same one. */
static void print_needed_inspector(const struct follow *follow)
{
	dict_for_each (object, &follow->objects) {
		if (!object->given.inspector)
			continue;
		printf("Some guests have an IPS, such as %s. Start the inspector %s on each\n"
		       "host, as docs/how-to/ids.md describes. Until then dfw passes their\n"
		       "traffic uninspected, and `dfwctl status` reports an error.\n",
		       dict_key(object), object->given.inspector);
		return;
	}
}

int setup_check(struct follow *follow)
{
	_cleanup_dict_ struct string_set printed = {};
	struct wanted_vport_list vports;
	int r = follow_complete(follow, follow_read);

	if (r == 0)
		r = follow_check_refusals(follow);
	if (r < 0)
		return r;
	vports = follow_wanted_vports(follow, &follow->arena);
	if (follow->reader->check)
		r = follow->reader->check(follow, follow->state, &vports);
	if (r < 0)
		return r;
	follow_share_limits(follow);
	puts("Rules and settings that do not translate:");
	dict_for_each (object, &follow->objects) {
		if (object->unreadable)
			print_once(&printed, dict_key(object), "it cannot be read");
		print_once(&printed, dict_key(object), object->invalid);
		print_once(&printed, dict_key(object), object->denial);
		list_for_each (text, &object->given.bad_rules)
			print_once(&printed, dict_key(object), *text);
		list_for_each (text, &object->given.errors)
			print_once(&printed, dict_key(object), *text);
		list_for_each (text, &object->given.warnings)
			print_once(&printed, dict_key(object), *text);
	}
	if (dict_size(&printed) == 0)
		puts("  none");
	print_needed_inspector(follow);
	r = cluster_contact_check(follow->instance);
	if (r < 0)
		printf("Problem: this host does not reach its cluster:\n  %s\n", failure_text(r));
	puts("Nothing has been changed.");
	return 0;
}

/* ---- --setup and --confirm ------------------------------------------------------------------- */

/* Notes what --undo must restore. Sets *is_followed if the follower has run here without a
 * setup. */
static int note_earlier_state(struct setup *setup, bool *is_followed)
{
	struct follow *follow = setup->follow;
	const struct follower_guards follower = {.name = follow->reader->name};
	struct port_guard_list guards;
	struct vport_info_list vports;
	char path[PATH_MAX];
	int r = follow_query(follow, followed_guards, &setup->arena, &follower, &guards);

	if (r == 0)
		r = follow_query(follow, vport_list, &setup->arena, NULL, &vports);
	if (r < 0)
		return r;
	*is_followed = guards.nr > 0 || access(follow_report_path(follow, path), F_OK) == 0;
	list_for_each (vport, &vports) {
		if (!existing_mac(vport) || (*is_followed && existing_tag(vport, FOLLOW_TAG)))
			continue;
		*list_push(&setup->arena, &setup->saved.vports) =
			(struct earlier_vport){vport->name, vport->status.settings};
	}
	return 0;
}

/* Saves what --undo needs, and starts the timer that undoes an unconfirmed setup. */
static int prepare_setup(struct setup *setup, struct optional_i64 confirm_s)
{
	struct follow *follow = setup->follow;
	bool is_followed = setup->exists && !setup->saved.confirm_until;
	char path[PATH_MAX];
	int r = 0;

	if (setup->saved.without_bridges && confirm_s.value > 0)
		return fail(-EINVAL,
			    "--confirm: without firewall bridges, no timer can undo a setup");
	if (!setup->exists)
		r = note_earlier_state(setup, &is_followed);
	if (r < 0)
		return r;
	if (follow->reader->firewall && host_has_systemd())
		note_platform_firewall(setup);
	/* Only a first setup gets a deadline by default. Otherwise, repeating --setup and
	 * forgetting to confirm it would remove a firewall that is in use. */
	if (!confirm_s.set && !is_followed && follow->reader->firewall)
		confirm_s.value = DEFAULT_CONFIRM_S;
	setup->saved.unfinished = true;
	setup->saved.has_service = uses_systemd(follow);
	setup->saved.settings = follow->settings;
	setup->saved.confirm_until = 0;
	if (confirm_s.value > 0)
		setup->saved.confirm_until = time(NULL) + confirm_s.value;
	r = setup_save(setup);
	if (r == 0 && setup->saved.confirm_until)
		r = start_timer(follow);
	if (r < 0)
		return r;
	return remove_if_present(undone_path(follow, path));
}

static int start_following(struct setup *setup)
{
	struct follow *follow = setup->follow;
	int r = 0;

	if (follow->reader->join)
		r = follow->reader->join(follow, follow->state);
	/* A follower needs no other host, but its guests would lack the cluster's policy. */
	if (r == 0)
		r = cluster_contact_check(follow->instance);
	if (r == 0)
		r = follow_complete(follow, follow_round);
	if (r < 0)
		return r;
	follow_report(follow, NULL, false, true);
	if (setup->saved.has_service)
		r = systemctl("enable", "--now", follower_unit(setup));
	if (r < 0)
		return r;
	printf("dfw follows %s: %zu objects, and %zu vports on this host.\n", follow->reader->name,
	       dict_size(&follow->objects), follow->vports.nr);
	if (!setup->saved.has_service)
		printf("Keep dfw-follow running with these settings: see the service %s.\n",
		       follower_unit(setup));
	if (!follow->reader->setup)
		return 0;
	return follow->reader->setup(follow, follow->state);
}

/* Makes the failure `r` of a setup known to `dfwctl status`, and returns it with its cause. */
static int setup_failed(struct setup *setup, int r)
{
	struct follow *follow = setup->follow;
	const char *why = arena_strdup(&setup->arena, failure_text(r));
	char path[PATH_MAX];

	if (access(follow_report_path(follow, path), F_OK) < 0)
		follow_report(follow, "its setup has failed", false, true);
	printf("The setup has failed, so keep the platform's own firewall. Repeat --setup, or "
	       "%s.\n",
	       setup->saved.confirm_until ? "it is undone at its deadline" : "run --undo");
	return fail(r, "%s", why);
}

int setup_run(struct follow *follow, struct optional_i64 confirm_s)
{
	_cleanup_setup_ struct setup setup = {.lock = -1};
	int r = follow_complete(follow, follow_read);

	if (r == 0)
		r = follow_check_refusals(follow);
	if (r == 0)
		r = setup_open(&setup, follow);
	if (r == 0)
		r = prepare_setup(&setup, confirm_s);
	if (r < 0)
		return r;
	r = start_following(&setup);
	if (r == 0)
		r = retire_platform_firewall(&setup);
	if (r == 0)
		r = retire_bridge_netfilter(&setup);
	if (r == 0) {
		setup.saved.unfinished = false;
		r = setup_save(&setup);
	}
	if (r < 0)
		return setup_failed(&setup, r);
	print_needed_inspector(follow);
	if (setup.saved.confirm_until)
		printf("\nThis setup is undone in %" PRId64
		       " s. Check the host and its guests from a new connection, and keep it:\n"
		       "  dfw-follow %s --confirm\n",
		       MAX(setup.saved.confirm_until - time(NULL), 0), follow->reader->name);
	return r;
}

int setup_confirm(struct follow *follow)
{
	_cleanup_setup_ struct setup setup;
	int r = setup_open(&setup, follow);

	if (r < 0)
		return r;
	if (setup_is_undone(follow))
		return fail(-EINVAL, "the setup has been undone: run --setup again");
	if (!setup.exists)
		return fail(-EINVAL, "there is no setup to confirm");
	if (setup.saved.unfinished)
		return fail(-EINVAL, "the setup has failed: run --setup again, or --undo");
	setup.saved.confirm_until = 0;
	r = setup_save(&setup);
	if (r == 0)
		puts("The setup is confirmed.");
	return r;
}

/* ---- --end-firewall-bridges ------------------------------------------------------------------ */

int setup_end_bridges(struct follow *follow, bool agreed)
{
	_cleanup_setup_ struct setup setup = {.lock = -1};
	struct saved_setup *saved = &setup.saved;
	const char *unit;
	int r;

	if (!follow->reader->firewall)
		return fail(-EINVAL, "%s has no firewall bridges", follow->reader->name);
	r = setup_open(&setup, follow);
	if (r < 0)
		return r;
	if (!setup.exists || saved->unfinished || saved->confirm_until)
		return fail(-EINVAL, "run --setup and --confirm first");
	unit = main_firewall_unit(&setup);
	if (!saved->has_service || !service_is_masked(unit) || unit_is_active(unit))
		return fail(-EINVAL, "%s needs the firewall bridges until --setup has masked it",
			    unit);
	printf("After this step, a guest that starts on this node or migrates to it gets no "
	       "firewall bridge,\nwhich saves processor time for each packet. Running guests "
	       "keep theirs until then.\n\n"
	       "The way back gets longer, since %s cannot filter a guest without that bridge.\n"
	       "--undo and the removal of dfw then fail, and dfw keeps filtering, until you have "
	       "migrated each\nsuch guest, or stopped and started it. Rules of your own for the "
	       "devices fwbr*, fwln* and\nfwpr* no longer see these guests.\n\n",
	       unit);
	if (!agreed) {
		puts("Nothing has been changed. To go ahead, repeat the command with --yes.");
		return 0;
	}
	saved->without_bridges = true;
	if (!string_list_has(&saved->firewall_units, unit))
		strings_add(&setup.arena, &saved->firewall_units, unit);
	r = setup_save(&setup);
	if (r == 0)
		r = follow->reader->firewall->set_bridges(follow, false);
	if (r == 0)
		puts("Guests get no firewall bridges on this node from now on.");
	return r;
}

/* This takes no lock, since --setup holds it while it waits for the daemon's start. */
int setup_apply_bridges(const struct follow *follow)
{
	_cleanup_arena_ struct arena arena = {};
	struct saved_setup saved = {};
	char path[PATH_MAX];
	bool wanted = true;

	if (!follow->reader->firewall)
		return 0;
	if (record_load(saved_setup, setup_path(follow, path), &arena, &saved) >= 0)
		wanted = !saved.without_bridges;
	failure_forget();
	return follow->reader->firewall->set_bridges(follow, wanted);
}

/* ---- --leave and --undo ---------------------------------------------------------------------- */

static int leave_locked(struct follow *follow)
{
	const struct followed_part part = {.name = follow->reader->name};
	char path[PATH_MAX];
	int r;

	follow->leaves = true;
	free(follow->host);
	follow->host = own_host_name(follow->instance);
	/* Remove the guards first. They block devices without a vport, and so would cut off each
	 * guest whose vport is deleted. */
	r = follow_guards(follow);
	if (r == 0)
		r = follow_vports(follow);
	/* dfwd recreates the vport of a guest that returns, which may just have happened. */
	if (r == 0)
		r = follow_command(follow, follower_forget, &part);
	follow_forget_vports(follow);
	if (r == 0)
		r = follow_vports(follow);
	if (r == 0 && follow->reader->leave)
		r = follow->reader->leave(follow);
	if (r == 0)
		r = follow_tiers(follow, false);
	if (r == 0)
		r = remove_if_present(follow_report_path(follow, path));
	if (r < 0)
		return r;
	return remove_if_present(setup_path(follow, path));
}

int setup_leave(struct follow *follow)
{
	_cleanup_setup_ struct setup setup = {.lock = -1};
	int r = follow_lock(follow);

	if (r == 0)
		r = setup_open(&setup, follow);
	if (r < 0)
		return r;
	if (setup.saved.without_bridges)
		return fail(-EINVAL, "guests without a firewall bridge would be open: use --undo");
	if (restore_wiring(&setup) < 0)
		printf("Warning: %s.\n", failure_text(-EIO));
	failure_forget();
	if (start_platform_firewall(&setup) < 0)
		printf("Warning: %s.\n", failure_text(-EIO));
	failure_forget();
	return leave_locked(follow);
}

/* Stops the dfw-follow daemon, and takes its lock. A daemon that was started without systemd exits
 * when it finds the empty marker file written here. */
static int end_daemon(struct setup *setup)
{
	const uint64_t end_ns = monotonic_ns() + DAEMON_END_NS;
	struct follow *follow = setup->follow;
	char path[PATH_MAX];
	int r = 0;

	if (setup->saved.has_service || uses_systemd(follow))
		r = systemctl("disable", "--now", follower_unit(setup));
	if (r < 0)
		return r;
	r = file_replace(undone_path(follow, path), "", 0);
	if (r < 0)
		return fail_errno(r, "%s", path);
	while ((r = follow_lock(follow)) == -EBUSY && monotonic_ns() < end_ns)
		failure_forget();
	return r;
}

/* Gives a vport of the follower the name and the settings that it had before the setup. */
static int restore_vport(struct setup *setup, const struct earlier_vport *earlier,
			 const struct vport_info *now)
{
	_cleanup_json_ json_t *settings = record_encode(vport_settings, &earlier->settings);
	struct vport_edit_arguments edit = {.target.name = earlier->name};
	const struct vport_target current = {.name = now->name};
	json_t *tags = json_object_get(settings, "tags");
	struct follow *follow = setup->follow;
	int r;

	/* Do not restore the saved quarantine tag. A quarantine that the operator has imposed or
	 * lifted since the setup stays as it is now. */
	json_object_del(tags, POLICY_QUARANTINE);
	if (existing_quarantine(now) == OPERATORS_QUARANTINE)
		json_object_set_new(tags, POLICY_QUARANTINE,
				    json_string(existing_tag(now, POLICY_QUARANTINE)));
	r = record_decode(vport_update, settings, &setup->arena, &edit.update);
	if (r < 0)
		return r;
	/* Restoring the old name means recreating the vport, which is safe only while it has no
	 * device. The vport of a running or quarantined guest therefore keeps its new name. */
	if (!streq(earlier->name, now->name) && existing_is_idle(follow, now) &&
	    existing_quarantine(now) != OPERATORS_QUARANTINE) {
		strings_add(&follow->arena, &follow->spared,
			    arena_strdup(&follow->arena, earlier->name));
		r = follow_command(follow, vport_del, &current);
		if (r < 0)
			return r;
		return follow_command(follow, vport_add, &edit);
	}
	strings_add(&follow->arena, &follow->spared, arena_strdup(&follow->arena, now->name));
	edit.target = current;
	list_for_each (tag, &now->status.settings.tags)
		if (!streq(tag->key, POLICY_QUARANTINE) && !json_object_get(tags, tag->key))
			tags_add(&setup->arena, &edit.tag_changes, tag->key, NULL);
	r = follow_command(follow, vport_set, &edit);
	if (r < 0 || existing_quarantine(now) != FOLLOWERS_QUARANTINE)
		return r;
	return follow_command(follow, unquarantine,
			      (&(struct vm_target){.target = current, .nic = true}));
}

/* Restores the vports that the follower has taken over. One that fails keeps its present settings,
 * and does not hold up the undo. */
static int restore_vports(struct setup *setup)
{
	struct vport_index *index = vport_index_new(setup->follow);
	const int r = vport_index_read_local(setup->follow, index);

	list_for_each (earlier, &setup->saved.vports) {
		const struct vport_info *now =
			dict_get(&index->by_mac, strings_first(&earlier->settings.macs));

		if (!now || !existing_id(index, now) || restore_vport(setup, earlier, now) == 0)
			continue;
		fprintf(stderr, "cannot restore vport %s: %s\n", earlier->name,
			failure_text(-EINVAL));
		failure_forget();
	}
	vport_index_free(index);
	return r;
}

static int undo(struct setup *setup)
{
	struct follow *follow = setup->follow;
	int r = 0;

	if (daemon_running(follow->instance, DFWD) <= 0)
		return fail(-ECONNREFUSED, "dfwd of instance '%s' does not run", follow->instance);
	if (setup->exists)
		record_copy(string_map, &follow->arena, &follow->settings, &setup->saved.settings);
	if (follow->reader->firewall)
		r = restore_platform_firewall(setup);
	if (r == 0)
		r = end_daemon(setup);
	if (r == 0)
		r = restore_vports(setup);
	if (r == 0)
		r = leave_locked(follow);
	if (r < 0)
		return r;
	printf("dfw no longer follows %s on this host.\n", follow->reader->name);
	return 0;
}

int setup_undo(struct follow *follow)
{
	_cleanup_setup_ struct setup setup;
	const int r = setup_open(&setup, follow);

	if (r < 0)
		return r;
	return undo(&setup);
}

/* Undoes the setup if its deadline has passed. Returns the milliseconds until the next attempt, 0
 * if no setup waits for its confirmation, or fail(). */
static int undo_if_due(struct follow *follow)
{
	_cleanup_setup_ struct setup setup = {.lock = -1};
	int r;

	if (access(setup_path(follow, setup.path), F_OK) < 0)
		return 0;
	r = setup_open(&setup, follow);
	if (r < 0 || !setup.saved.confirm_until)
		return r;
	if (time(NULL) < setup.saved.confirm_until)
		return POLL_MS;
	r = undo(&setup);
	cleanup_close(&follow->lock);
	if (r == 0)
		return 0;
	fprintf(stderr, "cannot undo the unconfirmed setup: %s\n", failure_text(r));
	failure_forget();
	return RETRY_MS;
}

int setup_await_confirmation(struct follow *follow)
{
	int r;

	while ((r = undo_if_due(follow)) > 0)
		sleep_ms(r);
	return r;
}
