// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>

#include "daemon.h"
#include "file.h"
#include "listeners.h"
#include "loader/change/bridge_guard.h"
#include "loader/change/bridges.h"
#include "loader/change/devices.h"
#include "loader/change/groups.h"
#include "loader/change/guard.h"
#include "loader/change/learn.h"
#include "loader/change/moves.h"
#include "loader/change/policies.h"
#include "loader/change/survey.h"
#include "loader/change/sweep.h"
#include "loader/change/takeover.h"
#include "loader/change/uplinks.h"
#include "loader/change/vports.h"
#include "loader/kernel/attach.h"
#include "loader/kernel/former.h"
#include "loader/realise/adopt.h"
#include "loader/realise/live.h"
#include "loader/realise/realise.h"
#include "loader/serve/cluster_link.h"
#include "loader/serve/control_socket.h"
#include "loader/serve/trace.h"
#include "loader/state/long_flows.h"
#include "loader/state/refusal.h"
#include "loader/state/rule_history.h"
#include "log.h"
#include "notify.h"
#include "view_pins.h"

#define TICK_NS	  50000000 /* the datapath does not wake us for each event */
#define SECOND_NS 1000000000ULL

/* ---- Start ----------------------------------------------------------------------------------- */

/* Updates the links before the program pins, so that a new program is pinned only once attached. */
static int upgrade(struct dfwd *d)
{
	int r;

	if (!d->object.adopted)
		return 0;
	r = attach_upgrade(&d->hooks, d->ports, d->nr_ports);
	if (r < 0)
		return r;
	r = uplinks_upgrade(d);
	if (r < 0)
		attach_go_back(&d->hooks, d->ports, d->nr_ports);
	return r < 0 ? r : object_pin_programs(&d->object);
}

static int start_kernel(struct dfwd *d)
{
	int r;

	object_hear_libbpf();
	d->object.instance = d->instance;
	r = hooks_init(&d->hooks, &d->object, d->run_dir, d->config.clsact);
	if (r == 0)
		r = former_settle(d->instance, d->run_dir);
	if (r < 0)
		return r;
	guard_shut(d);
	r = object_open(&d->object, d->instance, ports_fit, former_finish);
	if (r < 0)
		refusal_tell(&d->object, d->state_dir, r);
	else
		refusal_forget(d->state_dir);
	if (r == 0)
		r = takeover_begin(d);
	if (r == 0)
		r = realised_read(d);
	return r < 0 ? r : events_open(d, listeners);
}

/* Enforces every known device before the policy is read; new vports deny. So a start that fails on
 * a damaged file leaves no device open. */
static int start_ports(struct dfwd *d)
{
	int r = ports_restore(d);

	if (r < 0)
		return r;
	r = takeover_hold(d);
	if (r < 0)
		return r;
	ports_remove_strangers(d);
	guard_ports(d);
	r = uplinks_restore(d);
	if (r == 0)
		guard_matching(d);
	if (r == 0)
		guard_open(d);
	return r;
}

static int start_policy(struct dfwd *d)
{
	int r = store_open(&d->store, d->state_dir);

	if (r == 0)
		r = policies_restore(d);
	if (r == 0)
		r = remote_ports_restore(&d->remote, d->state_dir);
	return r < 0 ? r : groups_restore(d);
}

static int start_devices(struct dfwd *d)
{
	int r = upgrade(d);

	if (r == 0)
		r = links_open(&d->links);
	if (r == 0)
		uplinks_configure(d);
	if (r == 0)
		r = devices_scan(d);
	if (r == 0)
		devices_forget_former(d);
	if (r == 0)
		r = vports_realise(d);
	if (r == 0)
		r = takeover_finish(d);
	if (r == 0)
		r = bridges_open(d);
	return r < 0 ? r : bridge_guard_open(d);
}

static int watch_in_epoll(struct dfwd *d, int fd)
{
	struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};

	return epoll_ctl(d->epoll, EPOLL_CTL_ADD, fd, &event) < 0 ? -errno : 0;
}

static int open_dfwd_signals(struct dfwd *d)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGHUP);
	/* Block them before nanomsg starts its threads, which inherit the mask. */
	sigprocmask(SIG_BLOCK, &set, NULL);
	d->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	return d->signals < 0 ? -errno : 0;
}

static int open_timer(struct dfwd *d)
{
	const struct itimerspec tick = {.it_interval.tv_nsec = TICK_NS,
					.it_value.tv_nsec = TICK_NS};

	d->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	return d->timer < 0 || timerfd_settime(d->timer, 0, &tick, NULL) < 0 ? -errno : 0;
}

static int open_loop(struct dfwd *d)
{
	int r = open_timer(d);

	d->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (r == 0 && d->epoll < 0)
		r = -errno;
	if (r == 0)
		r = watch_in_epoll(d, d->signals);
	if (r == 0)
		r = watch_in_epoll(d, d->timer);
	if (r == 0)
		r = watch_in_epoll(d, d->links.fd);
	if (r == 0)
		r = watch_in_epoll(d, d->bridges->fd);
	if (r == 0)
		r = watch_in_epoll(d, events_fd(d));
	if (r == 0)
		r = watch_in_epoll(d, control_fd(d));
	return r < 0 ? fail_errno(r, "cannot watch for events") : 0;
}

static void become_ready(struct dfwd *d)
{
	if (d->ready || !devices_enforced(d))
		return;
	d->ready = true;
	notify("READY=1");
	log_info("ready: %zu vports, policy generation %u%s", d->nr_ports, d->revision.generation,
		 d->object.adopted ? ", taken over from the kernel" : "");
}

int daemon_start(struct dfwd *d)
{
	int r = open_dfwd_signals(d);

	if (r < 0)
		return fail_errno(r, "cannot block signals");
	d->started_ns = d->active_since_ns = monotonic_ns();
	d->untidy = true; /* the previous dfwd may not have tidied up */
	cluster_link_init(d);
	r = directory_make(d->state_dir, 0711);
	if (r < 0)
		return fail_errno(r, "%s", d->state_dir);
	r = start_kernel(d);
	if (r == 0)
		r = start_ports(d);
	if (r == 0)
		r = start_policy(d);
	if (r == 0)
		r = start_devices(d);
	if (r == 0)
		rule_history_open(d);
	if (r == 0)
		r = control_open(d);
	if (r == 0)
		r = open_loop(d);
	if (r == 0)
		become_ready(d);
	return r;
}

/* ---- Run ------------------------------------------------------------------------------------- */

static void reload(struct dfwd *d)
{
	struct config config;
	bool others;

	notify("RELOADING=1");
	if (config_read(d->config_path, d->config_wanted, &config) < 0) {
		log_error("the configuration stays as it was");
	} else {
		others = (config.management || d->config.management) &&
			 !json_equal(config.management, d->config.management);
		config_free(&d->config);
		d->config = config;
		/* The compiled tables have the former management addresses. */
		if (others && (config.management || d->policy)) {
			live_forget(d->live);
			vports_realise(d);
		}
		uplinks_configure(d);
		bridges_changed(d);
		/* New patterns may match existing devices. A vport whose pattern was removed stays
		 * as long as its device. */
		devices_scan(d);
		bridge_guard_configure(d);
		log_notice("configuration read again");
	}
	notify("READY=1");
}

static void handle_signals(struct dfwd *d)
{
	struct signalfd_siginfo info;

	while (read(d->signals, &info, sizeof(info)) == sizeof(info)) {
		if (info.ssi_signo == SIGHUP)
			reload(d);
		else
			d->stop = true;
	}
}

static void consume(struct dfwd *d)
{
	events_consume(d);
	if (learn_tick(d))
		survey(d->learn, &d->object, d->ports, d->nr_ports);
}

static void handle_tick(struct dfwd *d)
{
	uint64_t expirations, now = monotonic_ns();

	if (read(d->timer, &expirations, sizeof(expirations)) < 0 || d->detached)
		return;
	consume(d);
	bridges_tick(d);
	bridge_guard_tick(d);
	sweep_some(d);
	realise_tidy(d);
	live_tidy(d->live, &d->object);
	policies_tick(d);
	if (now < d->slow_ns)
		return;
	d->slow_ns = now + SECOND_NS;
	events_tick(d);
	long_flows_tell(d);
	rule_history_tick(d);
	trace_tick();
	log_tell_left_out();
	moves_tick(d);
	groups_tick(d);
	policies_follow_time(d);
	link_macs_update(&d->link_macs);
	devices_retry(d);
	guard_open(d);
	uplinks_retry(d);
	become_ready(d);
}

static void handle_ready(struct dfwd *d, int fd)
{
	if (fd == d->signals)
		handle_signals(d);
	else if (fd == d->timer)
		handle_tick(d);
	else if (d->detached)
		return;
	else if (fd == d->links.fd)
		devices_read(d);
	else if (fd == d->bridges->fd)
		bridges_read(d);
	else if (fd == events_fd(d))
		consume(d);
	else if (fd == d->cluster->link.fd)
		cluster_link_serve(d);
	else
		control_serve(d);
}

int daemon_run(struct dfwd *d)
{
	struct epoll_event ready[8];

	while (!d->stop || monotonic_ns() < d->stop_ns) {
		int nr = epoll_wait(d->epoll, ready, ARRAY_SIZE(ready), 100);

		if (nr < 0 && errno != EINTR)
			return fail_errno(-errno, "epoll_wait");
		for (int i = 0; i < nr; i++)
			handle_ready(d, ready[i].data.fd);
		if (!d->detached)
			cluster_link_turn(d);
	}
	notify("STOPPING=1");
	log_info(d->detached ? "enforcement has ended; nothing is left in the kernel"
			     : "leaving; enforcement goes on");
	return 0;
}

/* ---- Stop ------------------------------------------------------------------------------------ */

void daemon_stop(struct dfwd *d)
{
	control_close(d);
	cluster_link_close(d);
	rule_history_close(d);
	long_flows_close();
	trace_close();
	events_close(d);
	links_close(&d->links);
	link_macs_close(&d->link_macs);
	bridges_close(d);
	bridge_guard_close(d);
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++)
		free(d->uplinks[i]);
	for (size_t i = 0; i < d->nr_ports; i++)
		port_free(d->ports[i]);
	free(d->ports);
	members_sync(&d->members);
	members_close(&d->members);
	live_forget(d->live);
	policy_free(d->policy);
	policies_unstage(d);
	remote_ports_free(&d->remote);
	object_close(&d->object);
	takeover_end(d);
	config_free(&d->config);
	cleanup_close(&d->epoll);
	cleanup_close(&d->signals);
	cleanup_close(&d->timer);
}
