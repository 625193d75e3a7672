/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LIST_INTAKE_H
#define DFW_LOADER_LIST_INTAKE_H

/* Prepares a long update of a group in a helper thread, so that dfwd serves blocks and quarantines
 * meanwhile. The thread changes copies of the group's members and of the address list. dfwd then
 * repeats on those the short changes that it has made in between, and switches to them. */

#include <pthread.h>

#include "libdfw/store/members.h"
#include "loader/lists/group_plan.h"
#include "loader/realise/realised.h"

struct list_intake {
	struct realised *realised;
	const char *group;	       /* the name in realised->members */
	struct member_journal journal; /* the changes since the copies were made */
	pthread_t thread;
	bool has_thread; /* until it is joined, only the thread uses the fields below */

	struct group_plan plan;
	struct packed_list members;
	struct member_rows rows; /* the members, for state.db */
	struct address_list list;
};

/* Starts the thread, and takes over the plan, which has been read but not resolved. Only one intake
 * may exist at a time. Returns NULL if there is no thread to be had. */
struct list_intake *list_intake_begin(struct realised *realised, struct group_plan *plan);
bool list_intake_is_done(struct list_intake *intake);
/* Waits for the thread, and repeats the changes in between on the copies. Returns false if one of
 * them conflicts with the plan, which must then be made again. */
bool list_intake_catch_up(struct list_intake *intake);
/* After list_intake_catch_up(): saves the members, in one transaction of the enum db_mode `mode`.
 * `leaving` lose their reasons. Returns 0 or an error of <db.h>. */
int list_intake_save(const struct list_intake *intake, unsigned int mode,
		     const struct prefix_list *leaving);
/* Waits for the thread. `intake` may be NULL. */
void list_intake_free(struct list_intake *intake);

#endif
