// SPDX-License-Identifier: GPL-2.0
/* Finds the hosts that have the cluster's CA. */
#include <limits.h>
#include <unistd.h>

#include "common/base/file.h"
#include "ops/cluster/ca_holders.h"
#include "ops/policy/preflight.h"
#include "ops/rpc/instance.h"

bool ca_is_here(const char *instance)
{
	char path[PATH_MAX];

	return access(state_path(instance, "ca/ca.key", path), F_OK) == 0 ||
	       access(state_path(instance, AUTOMATIC_MARK, path), F_OK) == 0;
}

const char *ca_standby_key(const char *instance, struct arena *arena)
{
	_cleanup_free_ char *key = nullptr;
	char path[PATH_MAX];
	size_t bytes;

	state_path(instance, STANDBY_CA_FOLDER "/" STANDBY_CA_KEY, path);
	if (file_read(path, 128, &key, &bytes) < 0)
		return nullptr;
	return arena_printf(arena, "%.*s", (int)strspn(key, "0123456789abcdef"), key);
}

static const struct member_status *member_named(const struct member_status_list *hosts,
						const char *name)
{
	list_for_each (host, hosts)
		if (member_belongs(host) && streq(host->host, name))
			return host;
	return nullptr;
}

struct ca_copy_list ca_copies_find(const char *instance, struct arena *arena,
				   const struct member_status_list *hosts)
{
	const struct dfw_context all = {.instance = instance};
	struct host_health_answers answers = {};
	struct ca_copy_list copies = {};

	operation_gather(host_health, &all, arena, nullptr, &answers);
	failure_forget();
	list_for_each (answer, &answers) {
		const struct member_status *host = member_named(hosts, answer->origin.host);
		const struct host_health *health = answer->result;

		if (!host || !host->certificate)
			continue;
		if (health->has_ca.value || streq(health->standby_ca, host->certificate->issuer))
			*list_push(arena, &copies) = (struct ca_copy){host, !health->has_ca.value};
	}
	return copies;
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
