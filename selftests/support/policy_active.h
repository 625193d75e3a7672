/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_POLICY_ACTIVE_H
#define SELFTESTS_POLICY_ACTIVE_H

#include <stdlib.h>

#include "selftests/support/policy_files.h"
#include "selftests/support/native_bpf/host_datapath.h"

/* The active policy of the datapath in user space. */
static struct {
	struct compiled *compiled;
	struct policy *policy;
	uint32_t generation;
} current;

/* Activates a policy for the vport in slot 0, using the inactive bank. Ends the test
 * program if it cannot be compiled. */
static inline void enforce_for(const struct hosted_vport *vport, const char *text)
{
	struct policy *policy = must_parse(text);
	uint32_t bank = ++current.generation & 1;
	struct compiled *compiled = policy ? host_policy(bank, policy, vport, 1) : NULL;

	if (!compiled)
		exit(EXIT_FAILURE);
	host_flip(bank, current.generation, 1);
	compiled_free(current.compiled);
	policy_free(current.policy);
	current.compiled = compiled;
	current.policy = policy;
}

#endif
