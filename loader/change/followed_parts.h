/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_FOLLOWED_PARTS_H
#define DFW_LOADER_FOLLOWED_PARTS_H

/* Keeps the saved parts of this host's followers fit for the generations. */

#include "libdfw/model/policy/followed_files.h"
#include "loader/realise/realised.h"

/* Replaces the saved parts, with this mode of db_begin(). Returns 0 or fail(). */
int followed_parts_save(struct realised *realised, unsigned int mode,
			const struct followed_part_list *parts);
/* For a policy that must become active, but does not build: closes the saved parts that are in its
 * way. Returns whether it has, so that another attempt will succeed. */
bool followed_parts_give_way(struct realised *realised, const struct dated_policy *texts);

#endif
