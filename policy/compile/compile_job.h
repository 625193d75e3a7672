/* SPDX-License-Identifier: GPL-2.0 */
#ifndef POLICY_COMPILE_JOB_H
#define POLICY_COMPILE_JOB_H

/* The compiler in a sandbox (common/system/sandbox.h). The parent gets a copy of the tables. The
 * compiler's state stays in the child, which lives as long as that copy and computes its
 * incremental changes. The functions of policy.h lead here if the program has enabled sandboxes. */

#include "policy/compile/compile.h"
#include "policy/compile/tables_codec.h"

struct remote_compiler {
	struct sandbox *sandbox;
	const struct policy *policy;
	const struct address_list *list;
	struct policy_member *members; /* a copy of the input; malloc'd */
	size_t nr_members;
	size_t nr_tombstones;

	/* These replace table_change_run(), compiled_fit_vports() and compiled_each_address(). They
	 * return -ENOTSUP if the child has failed, so that the caller compiles again. */
	int (*change)(struct table_change *change);
	int (*fit_vports)(const struct compiled *compiled, const struct policy_vport *vports,
			  size_t nr, struct compiled_vport *fits);
	int (*each_address)(const struct compiled *compiled, address_space_visit *each, void *data);
	/* Ends the child, and frees those tables that would otherwise belong to the compiler. */
	void (*release)(struct compiled *compiled);
};

struct compile_job {
	struct compile_input input;
	const struct address_list *list;
	bool list_changes; /* the caller has given a list, and may add members to it */
	/* The results. */
	struct compiled *compiled;
	struct policy_errors *errors;
};

/* Compiles without a sandbox, and fills in the job's results. Returns 0, -EINVAL with job->errors
 * filled, or -ENOMEM. */
int compile_in_this_process(struct compile_job *job);
/* The codec_function for the results of a struct compile_job. */
void compile_job_code_reply(struct codec *codec, void *job);

#endif
