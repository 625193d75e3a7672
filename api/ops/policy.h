/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_H
#define DFW_OPS_POLICY_H

/* The parts that all operations on policies share. */

#include "api/model/bundle.h"
#include "api/model/etag.h"
#include "policy_records.h"

enum policy_origin {
	POLICY_FROM_USER,	  /* new texts, which may be empty or unreadable by mistake */
	POLICY_FROM_SAVED,	  /* derived from the active, an earlier or the staged policy */
	POLICY_FROM_CONFIRMATION, /* the texts of `base`, without their deadline */
	POLICY_FROM_FOLLOWER,
};

/* A policy that shall become the next generation. */
struct policy_change {
	const json_t *bundle;
	enum policy_origin origin;
	const char *cause; /* for `policy history` */
	/* NULL, or the result of revisions_base() that the change was made from. */
	const json_t *base;
	const struct write_options *options;
};

/* Makes the bundle, with the followers' active files, the next generation, unless these texts are
 * active already. Ignores the option `dry_run`. Returns as dfw_run(), or as etag_check() for the
 * option `if_match`. -ESTALE: another generation than `base` is active, and nothing was changed. */
int policy_write(const struct dfw_context *context, struct arena *arena,
		 const struct policy_change *change, struct written_policy *written);

/* Like policy_write(), but with the option `dry_run` it only compares with the active policy. */
int policy_write_or_diff(const struct dfw_context *context, struct arena *arena,
			 const struct policy_change *change, struct policy_apply_result *result);

/* Like policy_write(), but writes the bundle as it is, and ignores `if_match`. */
int policy_write_texts(const struct dfw_context *context, struct arena *arena,
		       const struct policy_change *change, struct written_policy *written);

/* Checks the option `if_match` against a result of revisions_base(), which may be NULL. Returns as
 * etag_check(). */
int policy_check_match(const struct write_options *options, const json_t *base);

/* Whether a host of the cluster is known to lack the written generation. */
bool rollout_is_incomplete(const struct policy_rollout *rollout);

/* Returns the result of policy-check for these errors, without notes. */
struct policy_check_result describe_policy_errors(struct arena *arena,
						  const struct policy_errors *errors);

#endif
