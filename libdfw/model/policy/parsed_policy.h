/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_PARSED_POLICY_H
#define DFW_PARSED_POLICY_H

/*
 * dfwd leaves what its parser has made of the active policy in the run directory, so that a command
 * need not parse the same texts again. The file begins with their digest, and is used for no other
 * texts. If it is missing or damaged, the command parses them.
 */

#include "policy/language/parse_job.h"

#define PARSED_POLICY_FILE "policy.parsed"

/* Saves the parser's output for a policy from bundle_parse_changed(), unless that has been freed.
 * Returns 0 or a negative errno. */
int parsed_policy_save(const char *path, const struct policy *policy);
/* Lets this process use the file. */
void parsed_policy_use(const char *path);
/* Returns the policy of the job's texts, which the caller frees, or NULL if the file lacks it. */
struct policy *parsed_policy_load(const struct parse_job *job);

#endif
