/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_QUARANTINES_H
#define SYNC_DAEMON_QUARANTINES_H

/* The quarantines in the cluster log. See "Quarantines" in docs/dev/sync-design.md. */

#include "common/base/dict.h"
#include "ops/vports/quarantine.h"
#include "sync/sync.h"

struct syncd;

struct quarantine_log {
	struct arena arena;
	struct logged_quarantines logged;
	uint64_t hash;	  /* of the entries behind `logged` */
	uint64_t read_at; /* the log's change counter at that time */

	bool is_told; /* dfwd has `logged`, and has reported no change since */
	bool is_telling;
	int64_t tell_ms;

	struct arena lacking_arena;
	struct quarantine_list lacking; /* dfwd's changes that the log lacks */
	unsigned int attempts;		/* to submit them */
	int64_t submit_ms;
	DICT_OF(int64_t) quiet_until_ms; /* by host: limits the rate of its submissions */
};

/* Called once per event loop iteration. */
void quarantine_log_turn(struct syncd *d);
void quarantine_log_stop(struct syncd *d);

#endif
