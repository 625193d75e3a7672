/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_STORE_POLICIES_H
#define DFW_STORE_POLICIES_H

/* The generations and the staged policy in state.db. At most one generation is active, and at most
 * one is prepared: it is about to become active, and then replaces any other that has its number.
 *
 * The generations share their blocks (blocks.h), so a change takes the disk space of what it
 * changes, and a rollback almost none.
 *
 * The functions return as those of <db.h>. The caller wraps those that write in a transaction. */

#include "libdfw/model/policy/generation.h"
#include "libdfw/model/state_file.h"
#include "libdfw/store/state_db.h"

enum revision_state { REVISION_INACTIVE, REVISION_PREPARED, REVISION_ACTIVE };

/* Generation 0 stands for none. */
struct saved_generations {
	uint32_t active;
	uint32_t prepared;
	uint32_t highest;
	int64_t serial; /* changes whenever the active policy does, even if its number stays */
};

/* Reads which generations are active and prepared. */
int saved_generations_read(struct db *db, struct saved_generations *generations);
/* Returns the newest generation below `above`, apart from a prepared one; or 0. */
uint32_t saved_generation_below(struct db *db, uint32_t above);
/* Whether the generation is saved with these attributes. `object` is the hash by which the cluster
 * names the policy. `lost` says that it has lost against a concurrent change on another host. */
bool saved_generation_is(struct db *db, uint32_t generation, const char *object, bool lost);

/* Reads a generation. Returns -ENOENT, without a message, if there is none. */
int saved_policy_read(struct db *db, uint32_t generation, struct arena *arena,
		      struct policy_generation *saved);
/* Likewise, but leaves its bundles without files. */
int saved_description_read(struct db *db, uint32_t generation, struct arena *arena,
			   struct policy_generation *saved);

/* Whether the generation with this serial is still saved. Each write has a higher serial. */
bool saved_serial_exists(struct db *db, int64_t serial);
/* Calls `each` with the names and texts of the generations after *serial, and advances that. */
int saved_texts_each(struct db *db, int64_t *serial,
		     void (*each)(void *data, int64_t serial, const char *text), void *data);
/* Returns the start of each temporary rule in the newest generation that has the rule. */
struct u64_map saved_starts_read(struct db *db, struct arena *arena);

/* Saves a generation in place of one with the same number and state. */
int saved_policy_write(struct db *db, const struct policy_generation *saved,
		       enum revision_state state);
/* Its first step, for migrations: saves files under an id that is not in use. */
int saved_files_write(struct db *db, int64_t id, const struct bundle_file_list *files);
/* Its second step: saves the rest of a generation, with the ids of its files. */
int saved_description_write(struct db *db, const struct policy_generation *saved,
			    enum revision_state state, int64_t texts, int64_t previous_texts);
/* Makes a saved generation the active one, and deletes the oldest ones beyond the limit. */
int saved_policy_activate(struct db *db, uint32_t generation);
/* Deletes the generation if it is in this state. */
int saved_policy_delete(struct db *db, uint32_t generation, enum revision_state state);

/* Reads the staged policy and its time, in seconds since 1970. Returns as saved_policy_read(). */
int saved_stage_read(struct db *db, struct arena *arena, struct policy_update *staged,
		     int64_t *staged_at);
/* Replaces the staged policy, in a transaction of its own. */
int saved_stage_write(struct db *db, const struct policy_update *staged, int64_t staged_at);
/* Likewise deletes it, even if the disk is full. */
int saved_stage_delete(struct db *db);

#endif
