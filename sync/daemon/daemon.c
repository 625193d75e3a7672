// SPDX-License-Identifier: GPL-2.0
/*
 * Starts and stops dfwsyncd's components, and runs its event loop.
 *
 * Theory of operation
 *
 * dfwsyncd joins the hosts into one firewall, without a central server. No packet depends on it:
 * while it is down, its host filters by the last state that it has received.
 *
 * It spreads three kinds of state, each in its own way:
 *
 *   - Vports. Each host publishes its own in the registry, of which all hosts have a full copy.
 *     dfwd gets the others' vports from it, so that a rule can name a VM on any host (vports/).
 *   - Decisions, such as policies, blocks and quarantines. They are entries of the cluster log,
 *     which is saved in sync.db and replicated to all hosts (log/).
 *   - Flows. They are read from the kernel's maps and copied to a few other hosts, so that they
 *     survive a migration or the loss of their host (flows/).
 *
 * Each vport has one owner, which its epoch names. A host takes a vport over by claiming a higher
 * epoch, and the others then refuse what the former owner writes. Order always comes from such
 * counters, never from the hosts' clocks.
 *
 * The rules of the protocol are in sync/, a state machine without I/O, which the simulator runs
 * too. This folder gives it the network, the disk, the kernel's maps and the link to dfwd. One
 * thread runs it all: after each wait for events, turn() lets every component do the work that has
 * become due.
 *
 * The daemon faces the network, so it drops root before it opens its database or hears a peer.
 * Peers are authenticated by their certificates. Only an operator host may decide for the cluster;
 * any other speaks for itself alone. docs/dev/sync-design.md lists the invariants.
 */
#include <errno.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/system/notify.h"
#include "sync/daemon/commands.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/privileges.h"
#include "sync/daemon/transport/query_answers.h"

/* ---- Start ----------------------------------------------------------------------------------- */

static void on_signal(void *data, uint32_t events)
{
	struct syncd *d = data;
	struct signalfd_siginfo info;

	(void)events;
	while (read(d->signals, &info, sizeof(info)) == sizeof(info))
		d->loop.stop = true;
}

static int open_syncd_signals(struct syncd *d)
{
	sigset_t set;

	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	/* Block them before nanomsg makes its threads, which inherit the mask. */
	sigprocmask(SIG_BLOCK, &set, NULL);
	d->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	if (d->signals < 0)
		return -errno;
	return loop_add(&d->loop, d->signals, EPOLLIN, on_signal, d);
}

int syncd_start(struct syncd *d)
{
	int r = loop_open(&d->loop);

	if (r == 0)
		r = open_syncd_signals(d);
	if (r < 0)
		return fail_errno(r, "cannot watch for events");
	d->started_ms = d->loop.now_ms;
	datapath_init(d);
	d->queries.answer = query_run;
	cluster_init(d);
	r = disk_make(d);
	if (r == 0)
		r = privileges_bound();
	if (r == 0)
		r = dfwd_link_open(d, &syncd_link_service, datapath_on_link_lost);
	if (r == 0)
		r = syncd_control_open(d);
	if (r == 0)
		r = privileges_drop(d);
	if (r == 0)
		r = disk_open(d);
	if (r < 0)
		return r;
	notify("READY=1");
	notify_alive_while_busy();
	return 0;
}

/* ---- Run ------------------------------------------------------------------------------------- */

static void turn(void *data)
{
	struct syncd *d = data;

	datapath_turn(d);
	cluster_turn(d);
	peers_turn(d);
	moves_turn(d);
	queries_turn(d);
	cluster_log_turn(d);
	revisions_turn(d);
	generations_turn(d);
	changes_turn(d);
	saved_registry_turn(d);
	vports_turn(d);
	vport_records_turn(d);
	remote_turn(d);
	recovery_turn(d);
	audit_turn(d);
	list_check_turn(d);
	dfwd_link_turn(d);
	disk_turn(d);
	log_tell_left_out();
}

int syncd_run(struct syncd *d)
{
	int r = loop_run(&d->loop, turn, d);

	notify("STOPPING=1");
	return r;
}

void syncd_stop(struct syncd *d)
{
	cluster_close(d);
	dfwd_link_close(d);
	datapath_close(d);
	generations_free(d);
	remote_free(&d->remote);
	peers_free(&d->peers);
	vports_free(&d->vports);
	disk_close(d);
	audit_backlog_drop(&d->audit.changes, SIZE_MAX);
	audit_backlog_drop(&d->audit.failures, SIZE_MAX);
	audit_backlog_drop(&d->audit.sending, SIZE_MAX);
	loop_close(&d->loop);
}
