/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_FOLLOWED_H
#define DFW_STORE_FOLLOWED_H

/* The parts of this host's followers in state.db. The functions return 0 or fail(). */

#include "libdfw/model/policy/followed_files.h"
#include "libdfw/model/policy/generation.h"
#include "libdfw/store/state_db.h"

#define SETTING_FOLLOWED "followed_parts"

/* Reads all parts. */
int saved_followed_read(struct db *db, struct arena *arena, struct followed_part_list *parts);
/* Replaces all parts, in a transaction of its own with this mode. */
int saved_followed_write(struct db *db, unsigned int mode, const struct followed_part_list *parts);
/* Adds the parts' files to the bundle. */
int saved_followed_join(struct db *db, struct arena *arena, struct policy_bundle *bundle);
/* Reads the policy that is in force in a generation, with the parts. Generation 0 has one only if
 * there is a part; else this returns -ENOENT without a message. */
int saved_policy_in_force(struct db *db, uint32_t generation, struct arena *arena,
			  struct dated_policy *policy);

#endif
