/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_QUARANTINES_H
#define SYNC_DAEMON_QUARANTINES_H

/* The quarantines in the cluster log. See "Quarantines" in docs/sync-design.md. */

#include "common/base/dict.h"
#include "ops/vports/quarantine.h"
#include "sync/sync.h"

struct syncd;

/* A vport of a host of release 0.6 that has had both the tag and a logged quarantine. */
struct tagged_vport {
	uint32_t host;
	int64_t ended_ms; /* when that quarantine ended; 0: it has not */
};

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

	/* For the hosts of release 0.6; by the uuid of a vport. */
	DICT_OF(struct tagged_vport) tagged;
	struct string_set due;
	bool knows_tags; /* false: all vports are due */
	int64_t due_ms;
};

/* Whether the vport's host is of release 0.6, and so knows a quarantine only as a vport's tag. */
bool quarantine_tags_only(const struct sync_vport *vport);
/* Logs the beginning or end of a quarantine for `host`, if that has the right. Returns whether the
 * log has it now. This must be an operator host. */
bool quarantine_log_append(struct syncd *d, uint32_t host, const struct quarantine *change);
/* Brings `logged` up to date, which invalidates pointers into it. */
void quarantine_log_read(struct syncd *d);
/* Called once per event loop iteration. */
void quarantine_log_turn(struct syncd *d);
void quarantine_log_stop(struct syncd *d);

/* ---- quarantine_tags.c ----------------------------------------------------------------------- */

/* Notes that a vport has changed in the registry. */
void quarantine_tags_changed(struct syncd *d, struct uuid id);
/* Called once per event loop iteration. */
void quarantine_tags_turn(struct syncd *d);

#endif
