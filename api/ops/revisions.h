/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_REVISIONS_H
#define DFW_REVISIONS_H

/* The policies that dfwd has saved on this host. Reading them needs no daemon. All functions return
 * 0 or a negative errno with its text, see fail(). */

#include "api/model/bundle.h"
#include "operation.h"

/* Sets *generation to the number that the kernel enforces; 0: none. The kernel may briefly be ahead
 * of the disk. After boot the disk decides. */
int revisions_active(const char *instance, unsigned int *generation);

/* Sets *bundle (<bundle.h>) to a generation as it was applied; -EINVAL: this host does not have it.
 * Generation 0 means the active texts, see bundle_meant(); -ENOENT: there is no policy yet. */
int revisions_read(const char *instance, unsigned int generation, json_t **bundle);

/* Sets *bundle to the staged policy. -ENOENT: none is staged. */
int revisions_staged(const char *instance, json_t **bundle);

/* Sets *base to the active generation as it is saved, to build a change on. Without a policy it is
 * generation 0, whose text drops everything. */
int revisions_base(const char *instance, json_t **base);
/* Like revisions_base(), but never through an editor's view. */
int revisions_whole_base(const char *instance, json_t **base);

/* While this is set, the operations work on an editor's view of the policy, see api/access/.
 * revisions_base() gives the view. policy_write() and policy-diff take a changed one. */
extern const struct policy_view {
	void *data;
	/* Sets *view, with its "generation". `saved` is the active generation. */
	int (*extract)(void *data, const json_t *saved, json_t **view);
	/* Sets *whole to the policy with the changes of the last view. *base is its generation. */
	int (*merge)(void *data, const struct dfw_context *context, const json_t *view,
		     json_t **whole, const json_t **base);
} *policy_view;

/* Returns the texts that an apply of `bundle` would make active: see bundle_with_followed(). NULL:
 * no memory. */
json_t *revisions_with_followed(const char *instance, const json_t *bundle);
/* Returns false only if the active policy has no file of a follower. It parses nothing, so it is
 * quick for a large policy, too. */
bool revisions_may_be_followed(const char *instance);

/* Sets *generation to the newest one before `base` that has other texts. A rollback counts as the
 * generation that it restored, so a second rollback goes further. -EINVAL: there is none. */
int revisions_rollback_target(const char *instance, const json_t *base, unsigned int *generation);

/* Returns -EINVAL by fail() if `base` waits for its confirmation, and else 0. A change to its texts
 * would confirm them unnoticed, unless the change needs a confirmation itself. */
int policy_check_confirmed(const json_t *base);

/* Explains the negative result `r` of bundle_parse() by fail(), and puts `errors` into the
 * context's reply. Returns -EINVAL or -ENOMEM. */
int policy_errors_fail(const struct dfw_context *context, int r,
		       const struct policy_errors *errors);

#endif
