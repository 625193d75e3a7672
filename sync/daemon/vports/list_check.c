// SPDX-License-Identifier: GPL-2.0
/* Compares the two daemons' lists of vports by their hashes, and repairs a difference. */
#include "common/base/clock.h"
#include "common/base/log.h"
#include "sync/daemon/daemon.h"

/* A repair sends the whole list, so one that has not helped is repeated only this often. */
constexpr int64_t REPAIR_MS = 30000;

/* Records the outcome of a comparison. Returns whether the list should be sent again now. */
static bool note_outcome(struct syncd *d, struct compared_list *list, bool differs)
{
	if (list->differs != differs) {
		d->list_check.has_news = true;
		list->repair_ms = 0;
	}
	list->differs = differs;
	if (!differs || d->loop.now_ms < list->repair_ms)
		return false;
	list->repair_ms = d->loop.now_ms + REPAIR_MS;
	return true;
}

/* dfwd's notices and replies arrive in order, so this daemon has heard all that is hashed. */
static void on_hashes(void *data, int status, const struct dfwd_reply *reply)
{
	struct syncd *d = data;
	struct list_check *check = &d->list_check;
	const struct list_hashes *hashes;

	if (status < 0 || !d->cluster.sync)
		return;
	hashes = dfwd_result(link_ping, reply);
	if (hashes->own.set && note_outcome(d, &check->own, hashes->own.value != d->vports.hash)) {
		log_warning("dfwd has other vports than it has reported; asking for all of them");
		check->wants_own = true;
	}
	if (hashes->remote.set && remote_is_settled(d) &&
	    note_outcome(d, &check->remote, hashes->remote.value != d->remote.hash)) {
		log_warning("dfwd's list of other hosts' vports differs; sending it again");
		remote_resend(d);
	}
}

static int send_ping(struct syncd *d)
{
	struct list_check *check = &d->list_check;
	const struct list_verdict verdict = {
		.differs = check->own.differs || check->remote.differs,
		.wants_own = check->wants_own,
	};
	const int r = dfwd_call(d, link_ping, &verdict, on_hashes, d);

	if (r == 0)
		check->wants_own = check->has_news = false;
	return r;
}

void list_check_turn(struct syncd *d)
{
	const bool is_due = d->loop.now_ms >= d->dfwd.next_ping_ms || d->list_check.has_news;

	if (!dfwd_connected(d) || !d->cluster.sync || d->dfwd.pinged_ms || !is_due)
		return;
	d->dfwd.next_ping_ms = d->loop.now_ms + DFWD_PING_MS;
	if (send_ping(d) == 0)
		d->dfwd.pinged_ms = monotonic_ms();
}
