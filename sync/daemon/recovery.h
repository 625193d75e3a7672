/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_RECOVERY_H
#define SYNC_DAEMON_RECOVERY_H

#include <stdint.h>

#include "common/encoding/record.h"

struct syncd;

/* The steps by which a host that was restored from a backup catches up with its cluster. See
 * "Recovery" in docs/dev/sync-design.md. */
enum recovery_step {
	RECOVERY_NONE,
	RECOVERY_FETCH,	  /* it publishes nothing, and fetches its own registry entries */
	RECOVERY_MERGE,	  /* dfwd applies the entries that are newer than the backup */
	RECOVERY_PUBLISH, /* it publishes the merged entries, and applies the cluster log to dfwd */
};

struct recovery {
	bool pending; /* dfwd blocks its VMs' traffic until we end the recovery */
	bool forced;  /* an operator has ended the wait for other hosts */
	bool asking;  /* a request to dfwd or to the other hosts is under way */
	bool agreed;  /* the last comparison with the other hosts has completed the step */
	/* The cluster log may have tokens that were revoked after the backup. An operator host ends
	 * that by revoking all; on another host it lasts. */
	bool doubts_tokens;
	bool has_witness; /* the last comparison has met a host that knows the revocations */
	enum recovery_step step;
	int64_t next_ms;
	int64_t search_ms;	 /* until then, hosts that the backup does not know may turn up */
	uint64_t saved_version;	 /* this host's last published registry version, as saved on disk */
	uint64_t merged_version; /* this host's registry version after RECOVERY_MERGE */
	uint32_t backup_generation; /* the policy generation that the backup had */
	size_t backup_entries;	    /* the length of the cluster log at the start */
	struct arena arena;
	struct string_list failures; /* errors that a forced merge has ignored, for the report */
	char waits_for[384];	     /* what the recovery is waiting for, as shown in the status */
};

/* Whether the core must stay without this host's vports, since they may be out of date. */
static inline bool recovery_withholds(const struct recovery *recovery)
{
	return recovery->step == RECOVERY_FETCH || recovery->step == RECOVERY_MERGE;
}

/* Called with a new core, before it gets any vport. */
void recovery_start(struct syncd *d);
/* Called before the core's queries are cancelled. */
void recovery_stop(struct syncd *d);
/* Called once per event loop iteration. */
void recovery_turn(struct syncd *d);

#endif
