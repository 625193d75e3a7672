/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_POLICY_H
#define DFW_OPS_POLICY_H

/* Helpers for the operations that change the policy.
 *
 * A bundle is a JSON object with the source files of a policy. Each policy that is applied gets a
 * number, its generation. A follower (dfw-follow) generates further policy files from a platform
 * such as Kubernetes. */

#include "api/model/bundle.h"
#include "api/model/etag.h"
#include "policy_records.h"

enum policy_origin {
	POLICY_FROM_USER,  /* new files, which may be empty or invalid by mistake */
	POLICY_FROM_SAVED, /* derived from the active or the staged policy */
	POLICY_FROM_ROLLBACK,
	/* `policy confirm`: the same files as `base`, without the rollback timer */
	POLICY_FROM_CONFIRMATION,
	POLICY_FROM_FOLLOWER,
};

/* A policy that shall become the next generation. */
struct policy_change {
	const json_t *bundle;
	enum policy_origin origin;
	const char *cause; /* shown by `policy history`, such as "apply" or "edit" */
	/* The active generation on which the change is based, from revisions_base(). The write
	 * fails if another one is active by then. NULL: no such check. */
	const json_t *base;
	const struct write_options *options;
};

/* Adds the followers' current files to the bundle, and activates it as the next generation unless
 * the same policy is active already. Ignores the option `dry_run`. Returns as dfw_run(); -ECANCELED
 * if the ETag in `if_match` does not match; or -ESTALE if `base` is no longer active, in which case
 * nothing was changed. */
int policy_write(const struct dfw_context *context, struct arena *arena,
		 const struct policy_change *change, struct written_policy *written);

/* Like policy_write(), but with the option `dry_run` it only compares with the active policy. */
int policy_write_or_diff(const struct dfw_context *context, struct arena *arena,
			 const struct policy_change *change, struct policy_apply_result *result);

/* Like policy_write(), but does not add the followers' files, and ignores `if_match`. */
int policy_write_texts(const struct dfw_context *context, struct arena *arena,
		       const struct policy_change *change, struct written_policy *written);

/* Compares the ETag in the option `if_match` with that of `base`, the active policy or NULL.
 * Returns 0, or -ECANCELED on a mismatch. */
int policy_check_match(const struct write_options *options, const json_t *base);

/* Whether a host of the cluster is known to lack the written generation. */
bool rollout_is_incomplete(const struct policy_rollout *rollout);

/* Converts parser errors to a result of policy-check. Its `notes` (warnings) stay unset. */
struct policy_check_result describe_policy_errors(struct arena *arena,
						  const struct policy_errors *errors);

#endif
