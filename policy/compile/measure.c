// SPDX-License-Identifier: GPL-2.0
/* Measures what a tenant uses of the shared limits, by compiling its rules alone. */
#include <errno.h>

#include "policy/compile/shares.h"
#include "common/base/util.h"

int quota_measure(const struct quota_request *request, struct quota_amounts *use)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_free_ struct policy_vport *vports =
		calloc(request->nr_vports + 1, sizeof(*vports));
	struct policy policy = *request->policy;
	struct compiled *compiled;
	int r;

	if (!vports)
		return -ENOMEM;
	vports[0] = (struct policy_vport){.name = "(every rule)", .here = true};
	for (size_t i = 0; i < request->nr_vports; i++)
		vports[i + 1] = request->vports[i];
	policy.options = (struct compile_options){
		.all_times = true, .measures = true, .stop_at = request->stop_at};
	if (request->tier)
		policy.options.measured_tier = (uint32_t)request->tier->index + 1;
	r = policy_compile_with(&policy, vports, request->nr_vports + 1, request->members,
				request->nr_members, &compiled, &errors);
	if (r < 0)
		return r;
	*use = compiled->use;
	compiled_free(compiled);
	return 0;
}
