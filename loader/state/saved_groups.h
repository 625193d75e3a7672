/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SAVED_GROUPS_H
#define DFW_LOADER_SAVED_GROUPS_H

#include "common/system/db.h"

/* An index of the groups that the saved generations define. A zeroed one is empty. */
struct saved_groups {
	/* by the hash of a name: the serial of the newest generation that has it, or 0 */
	int64_t *serials;
	int64_t serial;	    /* the generations up to this serial are in the index */
	int64_t rebuilt_at; /* the value of `serial` when the index was last made anew */
};

/* Whether a rollback could bring the group back. `name` may have the suffix of a feed or a network.
 * The answer is true in case of doubt. */
bool saved_groups_have(struct saved_groups *index, struct db *db, const char *name);
void saved_groups_free(struct saved_groups *index);

#endif
