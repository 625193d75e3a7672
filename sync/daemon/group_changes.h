/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_GROUP_CHANGES_H
#define SYNC_DAEMON_GROUP_CHANGES_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct control_call;
struct syncd;

/* The blocks and run-time members of groups in the cluster log: records them, and gives them to
 * dfwd. See G1-G4 in docs/sync-design.md. */
struct group_changes {
	json_t *sent;	   /* the part of entries.changed that dfwd has not answered yet */
	json_t *left_out;  /* {group: true}: dfwd's policy lacked it when members came */
	bool repeat;	   /* dfwd may lack any member */
	bool recount;	   /* its policy has changed, and perhaps its groups */
	bool recounting;   /* the request under way asks for them */
	int64_t again_ms;  /* after a failure */
	int64_t waited_ms; /* since when changes wait for an expected pull; 0: they do not */
	char error[160];   /* why dfwd has not taken the last changes; "": it has */
};

/* Once in each turn of the loop. */
void group_changes_turn(struct syncd *d);
void group_changes_stop(struct syncd *d);
/* The operations members-record and record-compare. */
int syncd_members_record(struct syncd *d, struct control_call *call, const json_t *arguments);
int syncd_record_compare(struct syncd *d, struct control_call *call, const json_t *arguments);

#endif
