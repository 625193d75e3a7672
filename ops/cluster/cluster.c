// SPDX-License-Identifier: GPL-2.0
/* The operations that show and manage the cluster. Most of them run in dfwsyncd. */
#include "ops/cluster/ca_holders.h"
#include "ops/cluster/membership_check.h"
#include "ops/cluster/cluster_log_records.h"
#include "ops/cluster/cluster_records.h"

uint64_t counter_by_name(const struct u64_map *counters, const char *name)
{
	list_for_each (counter, counters)
		if (streq(counter->key, name))
			return counter->value;
	return 0;
}

/* Adds the state of this host's policies to dfwsyncd's answer. */
static int add_policy_state(const struct dfw_context *context, struct arena *arena,
			    const struct empty *arguments,
			    const struct cluster_status_answers *answers,
			    struct cluster_status *result)
{
	(void)arguments;
	*result = *answers->items[0].result;
	result->confirm_left_s = saved_policies_read(context->instance, arena, &result->policies);
	return 0;
}
OPERATION_MERGES(cluster_status, add_policy_state);

const struct operation operation_cluster_status = {
	.name = "cluster-status",
	.help = "the hosts of the cluster and its policy",
	.signature = signature_of_cluster_status,
	.runner = IN_DFWSYNCD,
	.merge = merge_of_cluster_status,
};

/* One host's part of cluster-status. */
const struct operation operation_host = {
	.name = "host",
	.signature = signature_of_host,
	.timeout_ms = 1500, /* vport-list waits for it */
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
};

/* The next four serve the cluster log, see sync/daemon/log/cluster_log.h. */
const struct operation operation_cluster_log_append = {
	.name = "cluster-log-append",
	.signature = signature_of_cluster_log_append,
	.writes = true,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_cluster_log_seal = {
	.name = "cluster-log-seal",
	.signature = signature_of_cluster_log_seal,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_cluster_log_list = {
	.name = "cluster-log-list",
	.signature = signature_of_cluster_log_list,
	.runner = IN_DFWSYNCD,
	.cluster_only = true,
};

const struct operation operation_cluster_log_fetch = {
	.name = "cluster-log-fetch",
	.signature = signature_of_cluster_log_fetch,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_cluster_takeover = {
	.name = "cluster-takeover",
	.help = "make a host the writer of the policy",
	.signature = signature_of_cluster_takeover,
	.writes = true,
	.allowed_hosts = OPERATOR_HOST,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_cluster_maintenance = {
	.name = "cluster-maintenance",
	.help = "let a host be absent for a while",
	.signature = signature_of_cluster_maintenance,
	.writes = true,
	.runner = IN_DFWSYNCD,
};

RECORD_DEFINE(membership_change, MEMBERSHIP_CHANGE_FIELDS);

const struct operation operation_membership_check = {
	.name = "membership-check",
	.signature = signature_of_membership_check,
	.runner = IN_DFWD,
};

/* The step of cluster-leave that follows its checks. */
const struct operation operation_leave_now = {
	.name = "leave-now",
	.signature = signature_of_leave_now,
	.audited_as = "cluster-leave",
	.writes = true,
	.runner = IN_DFWSYNCD,
};

/* Whether this host leaves other members behind. A clone does not: its original has the same
 * roles. */
static bool leaves_others(const struct cluster_status *cluster)
{
	bool any = false;

	list_for_each (host, &cluster->hosts) {
		if (host->self && (host->clone || cluster->clone_of))
			return false;
		any |= !host->self && member_belongs(host);
	}
	return any;
}

/* Whether etcd can elect another host as the writer. */
static bool has_successor(const struct cluster_status *cluster)
{
	list_for_each (host, &cluster->hosts)
		if (!host->self && member_belongs(host) && host->certificate &&
		    host->certificate->is_operator)
			return cluster->store == CLUSTER_STORE_ETCD;
	return false;
}

/* Refuses to leave the other members without a CA or a writer. */
static int check_roles(const char *instance, const struct cluster_status *cluster,
		       struct force *force)
{
	const bool writes = cluster->hosts.items[0].writer && !has_successor(cluster);

	if (!is_waived_by_name(*force, CHECK_LAST_CA)) {
		const struct ca_holders holders = ca_holders_find(instance);

		if ((holders.is_here || ca_is_here(instance)) && !holders.is_elsewhere &&
		    !force_spend(force, CHECK_LAST_CA))
			return fail_invalid(
				"no other host has the cluster's CA: run `dfwctl backup` here and "
				"`dfwctl restore --ca` on another member, or give --force=last-ca");
	}
	if (writes && !force_spend(force, CHECK_LAST_WRITER))
		return fail_invalid("this host is the writer of the policy: run `dfwctl cluster "
				    "takeover` on another operator host, or give --force=writer");
	return 0;
}

/* Leaves the cluster, unless a check refuses. A check that cannot run is skipped, since a host must
 * be able to leave while its dfwd is down, or its dfwsyncd cannot join. */
static int leave_cluster(const struct dfw_context *context, struct arena *arena,
			 const struct cluster_leave_arguments *arguments, struct empty *result)
{
	const struct dfw_context here = {.instance = context->instance};
	struct membership_change change = {.leaves = true, .force = arguments->force};
	struct cluster_status cluster;
	int r = operation_invoke(cluster_status, &here, arena, NULL, &cluster);

	failure_forget();
	if (r == 0 && leaves_others(&cluster)) {
		r = check_roles(context->instance, &cluster, &change.force);
		if (r < 0)
			return r;
	}
	r = operation_invoke(membership_check, context, arena, &change, result);
	if (r == -ENOLINK || r == -EINVAL)
		return r;
	failure_forget();
	return operation_invoke(leave_now, context, arena, NULL, result);
}
OPERATION_RUNS(cluster_leave, leave_cluster);

const struct operation operation_cluster_leave = {
	.name = "cluster-leave",
	.help = "leave the cluster",
	.signature = signature_of_cluster_leave,
	.returns = "An empty object.",
	.writes = true,
	.run = stub_cluster_leave,
};

/* Makes dfwsyncd read its configuration and certificates again. */
const struct operation operation_cluster_reload = {
	.name = "cluster-reload",
	.signature = signature_of_cluster_reload,
	.writes = true,
	.runner = IN_DFWSYNCD,
};

/* Returns the certificates of the cluster's hosts, for use by the CA. */
const struct operation operation_cluster_certificates = {
	.name = "cluster-certificates",
	.signature = signature_of_cluster_certificates,
	.runner = IN_DFWSYNCD,
};

/* For `cluster init`: imports one of this host's earlier policy generations into the new
 * cluster. */
const struct operation operation_policy_inherit = {
	.name = "policy-inherit",
	.signature = signature_of_policy_inherit,
	.runner = IN_DFWSYNCD,
};

/* Tells a host that was restored from a backup which version of its vport list this host has. */
const struct operation operation_recovery_compare = {
	.name = "recovery-compare",
	.signature = signature_of_recovery_compare,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
};

/* For `restore --force`: a restored host stops waiting for the other hosts. */
const struct operation operation_recovery_force = {
	.name = "recovery-force",
	.signature = signature_of_recovery_force,
	.writes = true,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_sync_counters = {
	.name = "sync-counters",
	.help = "counters of a host's dfwsyncd",
	.signature = signature_of_sync_counters,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
};
