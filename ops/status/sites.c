// SPDX-License-Identifier: GPL-2.0
/* Checks for `doctor` that each site could work alone, and that the CA would survive its loss. */
#include "common/base/file.h"
#include "common/base/sorted.h"
#include "ops/cluster/ca_holders.h"
#include "ops/rpc/instance.h"
#include "ops/status/sites.h"

struct string_list sites_of(struct arena *arena, const struct member_status_list *hosts)
{
	struct string_list sites = {};

	list_for_each (host, hosts)
		if (host->site && member_belongs(host))
			string_list_add(arena, &sites, host->site);
	list_sort(&sites, compare_strings);
	return sites;
}

static bool has_operator(const struct member_status_list *hosts, const char *site)
{
	list_for_each (host, hosts)
		if (member_belongs(host) && streq(host->site, site) && host->certificate &&
		    host->certificate->is_operator)
			return true;
	return false;
}

static bool has_ca_outside(const struct ca_copy_list *copies, const char *site)
{
	list_for_each (copy, copies)
		if (!streq(copy->host->site, site))
			return true;
	return false;
}

static void judge_site(struct findings at, const struct member_status_list *hosts,
		       const struct ca_copy_list *copies, const char *site)
{
	if (!has_ca_outside(copies, site))
		add_problem(at, PROBLEM_SITE_AT_RISK,
			    "no running host outside %s has a current copy of the CA, which "
			    "`cluster recover` needs",
			    site);
	if (!has_operator(hosts, site))
		add_problem(at, PROBLEM_SITE_AT_RISK,
			    "%s has no operator host, so it can change nothing while it is cut off",
			    site);
}

static void judge_copies(struct findings at, const struct ca_copy_list *copies)
{
	struct string_list holders = {};

	list_for_each (copy, copies)
		if (!copy->is_standby)
			*list_push(at.arena, &holders) = copy->host->host;
	if (holders.nr > 1)
		add_problem(at, PROBLEM_SECOND_CA, "several hosts have the CA: %s",
			    strings_joined(at.arena, &holders, ", "));
}

void sites_judge(struct findings at, const char *instance)
{
	const struct dfw_context here = {.instance = instance,
					 .reply = arena_take_json(at.arena, json_object())};
	struct cluster_status cluster;
	struct ca_copy_list copies;
	struct string_list sites;
	char state[PATH_MAX];

	/* On Kubernetes each node counts as a holder of the CA. */
	if (directory_has(state_path(instance, nullptr, state), AUTOMATIC_MARK))
		return;
	if (operation_invoke(cluster_status, &here, at.arena, nullptr, &cluster) < 0)
		return;
	at.host = nullptr;
	copies = ca_copies_find(instance, at.arena, &cluster.hosts);
	judge_copies(at, &copies);
	sites = sites_of(at.arena, &cluster.hosts);
	if (sites.nr < 2)
		return;
	list_for_each (site, &sites)
		judge_site(at, &cluster.hosts, &copies, *site);
	list_for_each (host, &cluster.hosts) {
		at.host = host->host;
		if (member_belongs(host) && !host->site)
			add_problem(at, PROBLEM_SITE_AT_RISK,
				    "it has no site, so its audit log may be lost with its copy");
	}
}
