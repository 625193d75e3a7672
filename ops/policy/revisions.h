/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_REVISIONS_H
#define DFW_REVISIONS_H

/* Reads the policies that dfwd has saved on this host; no daemon is needed. Unless stated
 * otherwise, functions return 0, or a negative errno with an error message. */

#include "libdfw/model/policy/bundle.h"
#include "libdfw/model/policy/generation.h"
#include "libdfw/model/tokens.h"
#include "ops/rpc/operation.h"
#include "libdfw/model/policy/parse_cache.h"

/* Sets *generation to the one that the kernel enforces, which may briefly be ahead of the disk. If
 * the kernel has none, as after boot, it is read from the disk. 0 means that there is no policy. */
int revisions_active(const char *instance, unsigned int *generation);

/* Reads a generation; -EINVAL if this host does not have it. Generation 0 means the active one;
 * -ENOENT if there is none yet. */
int revisions_read(const char *instance, unsigned int generation, struct arena *arena,
		   struct policy_generation *saved);
/* Says that no policy has been applied yet, and returns -ENOENT. */
int revisions_fail_none(const char *instance);
/* Reads the staged policy. -ENOENT: none is staged. */
int revisions_staged(const char *instance, struct arena *arena, struct policy_update *staged);
/* Reads the active generation, to build a change on. Without a policy it is generation 0. Its texts
 * in force have the files of this host's followers. */
int revisions_base(const char *instance, struct arena *arena, struct policy_generation *base);
/* Returns the bundle's tiers that have an editor, and that can have a part. `new_token` counts
 * beside the saved tokens, and may be NULL. */
struct string_list revisions_delegated_tiers(const char *instance, struct arena *arena,
					     struct parse_cache *cache,
					     const struct policy_bundle *bundle,
					     const struct stored_token *new_token);

/* An editor works on a view: one text with its own parts, and what they may use of the others.
 * server/access/ puts this into the context of the editor's calls. */
struct policy_view {
	void *data;
	/* Does the work of revisions_for_caller(). The results last until the next call. */
	int (*read)(void *data, struct arena *arena, struct policy_generation *base,
		    struct policy_bundle *texts, struct string_list *tiers);
	/* Sets *whole to that generation's policy with the changes of an edited view. */
	int (*merge)(void *data, const struct dfw_context *context, struct arena *arena,
		     const struct policy_bundle *texts, struct policy_bundle *whole);
	/* Checks that the editor may make `whole` of that generation, see admit_policy(). */
	int (*admit)(void *data, struct arena *arena, const struct policy_bundle *whole,
		     struct edited_tier *largest, struct string_list *warnings);
	/* Whether the view of an earlier generation has the same text. */
	bool (*is_current)(void *data, const struct policy_generation *earlier);
	/* Whether the vport of this name is the editor's. */
	bool (*has_vport)(void *data, const char *name);
	/* Whether the rule "tier/name" is in a tier of the editor. */
	bool (*has_rule)(void *data, const char *name);
};

/* Like revisions_base(), and also returns the texts that the caller sees, and its own parts. */
int revisions_for_caller(const struct dfw_context *context, struct arena *arena,
			 struct policy_generation *base, struct policy_bundle *texts,
			 struct string_list *parts);

/* Finds the parts that an operator has changed last, not counting changes that were taken back.
 * Leaves *parts as it is if there are none. Fails if an editor has changed one of them since. */
int revisions_last_parts(const char *instance, struct arena *arena,
			 const struct policy_generation *base, struct string_list *parts);
/* Finds the newest generation before `base` in which these parts have other texts. A rollback
 * counts as the generation that it restored, so a second rollback goes further. */
int revisions_rollback_target(const char *instance, const struct policy_generation *base,
			      const struct string_list *parts, unsigned int *generation);
/* Returns the generation in which a file has last written the part, before the edits that led to
 * generation `active`; or 0. What was rolled back does not count. */
uint32_t revisions_last_file(const char *instance, uint32_t active, const char *part);
/* Returns the newest generation below `above` that has written the part and has lost in a fork,
 * unless somebody has written the part since; or 0. */
uint32_t revisions_lost_below(const char *instance, uint32_t above, const char *part);
/* Returns the author of the last write of a part, which is empty if it is not known. */
struct policy_author revisions_last_author(const char *instance, struct arena *arena,
					   const char *part);
/* Whether the last write of a part is known to be an operator's. */
bool revisions_is_by_operator(const char *instance, const char *part);
/* Whether an operator has changed one of these parts after this generation. */
bool revisions_overruled(const char *instance, unsigned int generation,
			 const struct string_list *parts);

/* Fails with -EINVAL if one of these parts awaits confirmation. A further change on top of it would
 * silently confirm it, unless that change uses --confirm too. */
int policy_check_confirmed(const struct policy_generation *base, const struct string_list *parts);
/* Records an error message for the failure `r` of bundle_parse(), and puts `errors` into the
 * context's reply. Returns -EINVAL or -ENOMEM. */
int policy_errors_fail(const struct dfw_context *context, int r,
		       const struct policy_errors *errors);

#endif
