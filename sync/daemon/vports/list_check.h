/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_LIST_CHECK_H
#define SYNC_DAEMON_LIST_CHECK_H

#include <stdint.h>

struct syncd;

/* The comparison of one list of vports with dfwd's. */
struct compared_list {
	bool differs;
	int64_t repair_ms; /* the earliest time for another repair */
};

/* Compares this daemon's two lists of vports with dfwd's, by the hashes in the reply to each ping,
 * and has a list that differs sent again. */
struct list_check {
	struct compared_list own, remote;
	bool wants_own; /* the next ping asks dfwd for all its vports */
	bool has_news;	/* the next ping should not wait */
};

/* Pings dfwd when that is due, and so compares the lists. */
void list_check_turn(struct syncd *d);

#endif
