// SPDX-License-Identifier: GPL-2.0
/* Names the kinds of findings. */
#include "policy/analyse/lint.h"

const char *const lint_kind_names[LINT_KINDS] = {
	[LINT_NEVER] = "never",
	[LINT_SHADOWED] = "shadowed",
	[LINT_REDUNDANT] = "redundant",
	[LINT_CONFLICT] = "conflict",
	[LINT_WIDE] = "wide",
	[LINT_EMPTY] = "empty",
	[LINT_NAMELESS] = "nameless",
	[LINT_DNS] = "dns",
	[LINT_RESOLVER] = "resolver",
	[LINT_TENANT] = "tenant",
	[LINT_NO_ADDRESS] = "no-address",
	[LINT_BYPASS] = "bypass",
	[LINT_MULTICAST] = "multicast",
	[LINT_NAT] = "nat",
};
