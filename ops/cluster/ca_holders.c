// SPDX-License-Identifier: GPL-2.0
/* Finds the hosts that have the cluster's CA. */
#include <limits.h>
#include <unistd.h>

#include "ops/cluster/ca_holders.h"
#include "ops/policy/preflight.h"
#include "ops/rpc/instance.h"

bool ca_is_here(const char *instance)
{
	char path[PATH_MAX];

	return access(state_path(instance, "ca/ca.key", path), F_OK) == 0 ||
	       access(state_path(instance, AUTOMATIC_MARK, path), F_OK) == 0;
}

struct ca_holders ca_holders_find(const char *instance)
{
	const struct dfw_context all = {.instance = instance};
	_cleanup_free_ char *name = own_host_name(instance);
	_cleanup_arena_ struct arena arena = {};
	struct host_health_answers answers = {};
	struct ca_holders holders = {};

	operation_gather(host_health, &all, &arena, NULL, &answers);
	failure_forget();
	holders.nr_answers = answers.nr;
	list_for_each (answer, &answers) {
		const struct optional_boolean has_ca = answer->result->has_ca;

		if (has_ca.set && !has_ca.value)
			continue;
		if (streq(answer->origin.host, name))
			holders.is_here = true;
		else
			holders.is_elsewhere = true;
	}
	return holders;
}
