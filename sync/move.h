/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_MOVE_H
#define SYNC_MOVE_H

/* What the files of a move share. move.c has the table of states, move_source.c and move_target.c
 * have its cells, and ownership.c records and settles who owns a vport. */

#include "sync/core.h"

#define SEND_MS	     100  /* repeats an unanswered message, at first */
#define SEND_SLOW_MS 1000 /* and in the long run; also the interval of keepalives */
#define RETRY_MS     1000 /* after a failure of the disk, or of all hosts that may have the flows */
#define MISMATCHES   3	  /* how often the flows are sent if their count or hash differs */

#define PREPARE_STRICT	1 /* a flag of PREPARE */
#define PULL_HAS_DEVICE 2 /* a flag of PULL: its sender has a device for the VM */

static inline struct slice description_of(const struct core_vport *vport)
{
	return (struct slice){vport->description, vport->description_nr};
}

static inline bool has_device(const struct sync *sync, const struct core_vport *vport)
{
	return !sync->env->vport_gone(sync->env->data, vport->id);
}

/* ---- move_steps.c ---------------------------------------------------------------------------- */

/* Replaces the vport's move by a new one with `peer`. With an `id` of 0 it draws one. */
void move_begin(struct sync *sync, struct core_vport *vport, enum move_state state, uint32_t peer,
		uint64_t id);
/* Enters a state, whose first message is due at once. */
void move_enter(struct sync *sync, struct core_vport *vport, enum move_state state);
/* Calls move_event, unless that was the move's last result too. */
void move_report(struct sync *sync, struct core_vport *vport, enum move_result result);
/* Sends a message to the move's peer, and sets when to repeat it. */
void move_send(struct sync *sync, struct core_vport *vport, const struct writer *packet);
/* Answers a step of the move `move`. `reason` explains a refusal, and may be NULL. */
void move_answer(struct sync *sync, uint32_t to, struct uuid vport, uint64_t move,
		 enum move_step step, enum move_result result, const char *reason);

/* ---- The cells of the table ------------------------------------------------------------------ */

typedef void move_timer(struct sync *sync, struct core_vport *vport);
typedef void move_answered(struct sync *sync, struct core_vport *vport, enum move_result result);
/* Returns the answer to the PULL. */
typedef enum move_result move_pulled(struct sync *sync, struct core_vport *vport, uint32_t from,
				     const struct move_pull *pull);

move_timer source_tick_preparing, source_tick_copying, source_tick_pausing, source_tick_offering,
	source_tick_withdrawing, source_tick_serving, source_tick_puller;
move_timer source_cancel_copy, source_cancel_pause, source_cancel_offer;
move_answered source_on_prepared, source_on_keepalive, source_on_checked, source_on_withdrawn,
	source_on_served;
move_pulled source_pull_idle, source_pull_active, source_pull_pausing, source_pull_offering,
	source_pull_withdrawing, source_pull_serving, source_pull_refused;

move_timer target_tick_expecting, target_tick_fetching, target_tick_announcing;
move_timer target_give_up, target_fetch_anew;
move_answered target_on_pull_answer, target_on_announced;

/* Keeps or releases a local vport that another host claims with a higher epoch. */
void source_contest(struct sync *sync, struct core_vport *vport);
/* Whether a VM may use the flows that its vport's owner has sent so far. */
bool target_is_copied(const struct core_vport *vport);

/* ---- ownership.c ----------------------------------------------------------------------------- */

/* Writes this role to the ledger. Returns 0 or the ledger's error. */
int ownership_write(struct sync *sync, struct core_vport *vport, enum vport_role role,
		    uint64_t epoch);
/* Writes an intent to the ledger, unless it is there. Returns 0, the ledger's error, or
 * -EINPROGRESS while the write would delay a paused VM. */
int ownership_intend(struct sync *sync, struct core_vport *vport, const struct ledger *intent);
/* Schedules the write that replaces an intent by the outcome, in `delay_ms` at the earliest. It is
 * retried while the disk is full. */
void ownership_write_later(struct sync *sync, struct core_vport *vport, int64_t delay_ms);
#define OUTCOME_DELAY_MS 1000 /* until the VM runs again */
/* Rewrites all flows in a new epoch, when they may differ from the last owner's. Then no older
 * change or deletion on another host can override them. */
void ownership_rewrite_flows(struct sync *sync, struct core_vport *vport, uint64_t epoch,
			     bool resync);
/* Takes ownership without announcing it. Returns the result of vport_activate. */
int ownership_take(struct sync *sync, struct core_vport *vport, uint64_t epoch, bool resync);
void ownership_publish(struct sync *sync, struct core_vport *vport);
void ownership_repeat(struct sync *sync, struct core_vport *vport, uint32_t successor);
/* Another host owns the vport now, in `epoch`. Its state is kept here for a while. */
void ownership_release(struct sync *sync, struct core_vport *vport, uint64_t epoch);
/* Makes the write to the ledger that is due. */
void ownership_tick(struct sync *sync, struct core_vport *vport);

#endif
