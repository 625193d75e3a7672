/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_POLICY_STORE_H
#define DFW_LOADER_POLICY_STORE_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "file.h"
#include "policy/policy.h"

/*
 * The generations of the policy on disk; control.h describes the files.
 *
 * A new generation is activated in four steps, so that any crash leaves a complete generation:
 *
 * 1. GENERATION.json and the new `active` are written and synced under temporary names. A full disk
 * shows here. In a cluster, a generation may stay at this step until all hosts are ready.
 *
 * 2. GENERATION.json is renamed into place. A crash
 * leaves a file that was never active and must not count as a previous policy. The next start
 * recognises it by the temporary `active` and removes it.
 *
 * 3. The revision is installed in the kernel, and one map write activates it. If dfwd crashes now,
 * the kernel and `active` disagree, and the next start follows the kernel. If the host crashes, the
 * previous generation returns; the new one was never acknowledged.
 *
 * 4. `active` is renamed into place, which needs no space. Only then does dfwd answer.
 */
struct policy_store {
	char dir[PATH_MAX / 2];
	uint32_t active; /* 0: none */
	uint32_t last;	 /* highest number ever given */
	uint64_t texts;	 /* hash of the active generation's texts; 0: unknown */
	/* deadline of its commit-confirm, see commit_confirm.h; 0: none */
	uint64_t confirm_ms;
	bool end_unsaved; /* the commit-confirm has ended, but its file does not say so yet */
};

#define POLICY_OBJECT_LEN 65 /* a hash in hex */

/* A generation between steps 1 and 4. */
struct new_generation {
	uint32_t number; /* 0: none */
	bool placed;
	uint64_t confirm_ms; /* becomes the store's confirm_ms on activation */
	struct prepared_file bundle;
	struct prepared_file active;
};

int store_open(struct policy_store *store, const char *state_dir);

/*
 * Step 1. The bundle has "main" and "files", and optionally an author, "comment" and
 * "confirm" (see commit_confirm_begin()). A cluster's bundle also has "object", its name, and
 * "applied_at".
 *
 * A cluster's number may be lower than the last local one; it then replaces the old file.
 */
int store_prepare(struct policy_store *store, uint32_t number, const json_t *bundle,
		  const char *cause, struct new_generation *new);
/* Step 2. */
int store_place(struct new_generation *new);
/* Step 4; also forgets the oldest generations. */
int store_commit(struct policy_store *store, struct new_generation *new);
/* Instead of step 4: the generation did not become active. */
void store_abort(const struct policy_store *store, struct new_generation *new);

/* Saves a generation of the cluster that is not active, unless its file has that "object" already.
 * If a fork has lost it, "lost" is its previous number, and its file of that number goes. */
int store_save(struct policy_store *store, uint32_t number, const json_t *bundle);

/* Makes `active` name the generation that the kernel enforces. -ENOENT: it is not on disk. */
int store_follow_kernel(struct policy_store *store, uint32_t generation);
/* Removes the files of a generation that a crash interrupted. The active one must be known by
 * now. */
void store_end_interrupted(struct policy_store *store);

/* Reads a generation; generation_json() lists its keys. Errors are logged, even -ENOENT. */
int store_load(const struct policy_store *store, uint32_t generation, json_t **bundle);
/* Parses the policy to which a running commit-confirm would return. The caller frees it. Returns
 * NULL if none is running, or if that policy cannot be read. */
struct policy *store_fallback_policy(const struct policy_store *store);
/* Writes beside the active, unconfirmed generation the file that will record its end. So a disk
 * that fills meanwhile needs only a rename. */
void store_prepare_end(const struct policy_store *store);
/* While `end_unsaved` is set, tries to record on disk that the active generation's commit-confirm
 * has ended. Returns 0 or a negative errno. */
int store_save_end(struct policy_store *store);

#endif
