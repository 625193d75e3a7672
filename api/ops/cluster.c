// SPDX-License-Identifier: GPL-2.0
/* The cluster, as dfwsyncd knows it. */
#include "revisions.h"
#include "operation.h"

static const struct field cluster_status_fields[] = {
	{"instance", IS_STRING, "name of the instance"},
	{"host", IS_STRING, "name of this host"},
	{"writer", IS_STRING | OR_NULL,
	 "the host that writes the policy, with etcd the one that wrote it last; null: "
	 "none has yet"},
	{"store", IS_STRING, "where the policy is kept: \"local\" or \"etcd\""},
	{"etcd", IS_OBJECT | OR_NULL,
	 "null with the local store; else an object: endpoint, reachable, watching, "
	 "since_ms (time since reachable last changed), revision (of the manifest), error "
	 "(the last one), and counters since dfwsyncd started; see dfw-etcd(7)"},
	{"term", IS_INTEGER, "number of writers so far"},
	{"generation", IS_INTEGER, "the active policy generation in the cluster, 0: none"},
	{"staged", IS_INTEGER, "the generation that all hosts are preparing, 0: none"},
	{"confirm_left_s", IS_INTEGER,
	 "seconds until the policy is rolled back unless it is confirmed; 0: never"},
	REVISIONS_STATUS_FIELDS,
	{"skew_ms", IS_NUMBER | OR_NULL,
	 "time from the first to the last host that activated the generation; null: the time is "
	 "known for fewer than two hosts"},
	{"skew_error_ms", IS_NUMBER | OR_NULL, "the uncertainty of skew_ms"},
	{"conflicts", IS_INTEGER, "vports that claim a name or an address of another one"},
	{"duplicates", IS_ARRAY,
	 "array of the VMs that run on two hosts; both copies are filtered"},
	{"duplicates[].vport", IS_STRING, "name of the vport"},
	{"duplicates[].hosts", IS_ARRAY, "the host that owns the vport, and the other one"},
	{"object", IS_STRING | OR_NULL, "the hash of the active policy"},
	{"head", IS_STRING, "the hash of this host's history of decisions"},
	{"entries", IS_INTEGER, "number of entries in that history"},
	{"entries_refused", IS_INTEGER, "entries of other hosts that were forged or malformed"},
	{"forks", IS_ARRAY, "policies that a fork has lost, until the next policy is applied"},
	{"forks[].generation", IS_INTEGER | OR_NULL,
	 "its number in policy-history; null: no operator's host has given it one yet"},
	{"forks[].was", IS_INTEGER, "its number before"},
	{"forks[].host", IS_STRING, "the host that recorded it"},
	{"forks[].who", IS_STRING | OR_NULL, "the user that applied it"},
	{"forks[].applied_at", IS_STRING, "the time of that"},
	{"forks[].object", IS_STRING, "its hash"},
	{"clone_of", IS_STRING | OR_NULL,
	 "this host is refused as a clone of the host at this address; null: it is not"},
	{"void_tokens", IS_INTEGER, "tokens that have ended because their host was revoked"},
	{"lost_vports", IS_INTEGER, "vports of dead hosts; they stay in their groups"},
	{"oversized_vports", IS_INTEGER,
	 "vports of this host that other hosts know only in part, and of others that it leaves "
	 "out"},
	{"hosts", IS_ARRAY, "array, this host first"},
	{"hosts[].host", IS_STRING, "its name, or its id if the name is not known yet"},
	{"hosts[].id", IS_INTEGER, "its number in certificates"},
	{"hosts[].address", IS_STRING | OR_NULL, "the address where it listens"},
	{"hosts[].state", IS_STRING, "alive, suspect, dead, left, leaving"},
	{"hosts[].self", IS_BOOLEAN, "true: this host"},
	{"hosts[].writer", IS_BOOLEAN, "true: it writes the policy"},
	{"hosts[].staged", IS_INTEGER, "the generation that it has prepared"},
	{"hosts[].active", IS_INTEGER, "the active generation on it"},
	{"hosts[].behind", IS_INTEGER,
	 "number of generations that the host is behind the cluster (LAG); at least 1 if it has "
	 "another policy"},
	{"hosts[].object", IS_STRING | OR_NULL, "the hash of its policy; null: none"},
	{"hosts[].head", IS_STRING | OR_NULL, "the hash of its history; null: not known yet"},
	{"hosts[].history_lags", IS_BOOLEAN, "true: its history differs from this host's"},
	{"hosts[].heard_ms", IS_INTEGER | OR_NULL,
	 "time since its last message; null: there was none"},
	{"hosts[].certificate", IS_OBJECT | OR_NULL,
	 "name, serial, operator, issuer, expires (seconds since 1970; null: never), expired "
	 "(true: the CA has declared it so, and the host is refused); null: no session yet"},
	{"hosts[].revoked", IS_BOOLEAN, "true: it is no member any more; see `cluster forget`"},
	{"hosts[].clone", IS_STRING | OR_NULL,
	 "the address of a second machine with its id, which is refused; null: there is none"},
	{"hosts[].version", IS_STRING,
	 "version of its dfwsyncd; this field and the next three are "
	 "missing if the host does not answer"},
	{"hosts[].starts", IS_INTEGER, "number of starts of its dfwsyncd"},
	{"hosts[].uptime_ms", IS_INTEGER, "time since dfwsyncd started"},
	{"hosts[].dfwd", IS_BOOLEAN, "true: its dfwd is running"},
	{"hosts[].dfwd_silent", IS_BOOLEAN, "true: its dfwd is running, but does not answer"},
	{"hosts[].secrets", IS_ARRAY, "a sentence for each of its secrets that others can read"},
	{"hosts[].free_bytes", IS_INTEGER,
	 "the space on its disk; this field and the next are missing if it does not answer"},
	{"hosts[].clock_offset_ms", IS_INTEGER, "its clock minus the median of the hosts' clocks"},
	{"hosts[].error", IS_STRING | OR_NULL,
	 "why the host does not follow or answer; null: there is no problem"},
};

/* Adds the state of this host's policies to dfwsyncd's answer. */
static int add_policy_state(const struct dfw_context *context, const json_t *arguments,
			    json_t *answers, json_t **result)
{
	(void)arguments;
	*result = json_incref(json_object_get(json_array_get(answers, 0), "answer"));
	revisions_status(context->instance, *result);
	return 0;
}

const struct operation operation_cluster_status = {
	.name = "cluster-status",
	.help = "the hosts of the cluster and its policy",
	.returns = "An object:",
	RESULT(cluster_status_fields),
	.runner = IN_DFWSYNCD,
	.merge = add_policy_state,
};

/* One host's part of cluster-status. */
const struct operation operation_host = {.name = "host", .asker = ANY_HOST, .runner = IN_DFWSYNCD};

static const struct field append_arguments[] = {
	{"kind", IS_STRING | REQUIRED, "the kind of the entry"},
	{"key", IS_STRING, "makes it a record: the newest entry of a kind and key holds"},
	{"who", IS_STRING, "its author, as USER@HOST"},
	{"content", IS_OBJECT, "absent: deletes the record"},
};

/* The next four serve the history of decisions, see sync/daemon/history.h. */
const struct operation operation_history_append = {.name = "history-append",
						   ARGUMENTS(append_arguments),
						   .writes = true,
						   .runner = IN_DFWSYNCD};

static const struct field seal_arguments[] = {
	{"revoked", IS_INTEGER, "the id of the host that is being revoked"},
	{"force", IS_BOOLEAN, "also if a live host claims to have more entries"},
};

const struct operation operation_history_seal = {
	.name = "history-seal", ARGUMENTS(seal_arguments), .runner = IN_DFWSYNCD};

static const struct field entries_arguments[] = {{"kind", IS_STRING, "only entries of this kind"}};

const struct operation operation_history_list = {
	.name = "history-list", ARGUMENTS(entries_arguments), .runner = IN_DFWSYNCD};

static const struct field pull_arguments[] = {
	{"marks", IS_ARRAY, "hashes of the entries that the asker has"},
	{"after", IS_STRING, "the last entry of the previous answer"},
};

const struct operation operation_history_fetch = {.name = "history-fetch",
						  ARGUMENTS(pull_arguments),
						  .asker = ANY_HOST,
						  .runner = IN_DFWSYNCD};

static const struct field takeover_arguments[] = {
	{"force", IS_BOOLEAN, "also if a live host has a generation that cannot be fetched"},
};

static const struct field takeover_fields[] = {
	{"writer", IS_STRING, "name of this host"},
	{"term", IS_INTEGER, "the new term"},
	{"generation", IS_INTEGER, "the active generation"},
};

const struct operation operation_cluster_takeover = {
	.name = "cluster-takeover",
	.help = "make a host the writer of the policy",
	ARGUMENTS(takeover_arguments),
	.returns = "An object:",
	RESULT(takeover_fields),
	.writes = true,
	.asker = OPERATOR_HOST,
	.runner = IN_DFWSYNCD,
};

/* The two steps of cluster-leave. */
const struct operation operation_leave_check = {.name = "leave-check", .runner = IN_DFWD};
const struct operation operation_leave_now = {
	.name = "leave-now", .audited_as = "cluster-leave", .writes = true, .runner = IN_DFWSYNCD};

/* Leaves unless the lockout check refuses. A host must be able to leave without its dfwd. */
static int leave_cluster(const struct dfw_context *context, const json_t *arguments,
			 json_t **result)
{
	const bool force = json_is_true(json_object_get(arguments, "force"));
	_cleanup_json_ json_t *checked = NULL;

	if (!force && dfw_run(context, &operation_leave_check, NULL, &checked) == -ENOLINK)
		return -ENOLINK;
	failure_forget();
	return dfw_run(context, &operation_leave_now, NULL, result);
}

static const struct field leave_arguments[] = {FORCE_ARGUMENT};

const struct operation operation_cluster_leave = {
	.name = "cluster-leave",
	.help = "leave the cluster",
	ARGUMENTS(leave_arguments),
	.returns = "An empty object.",
	.writes = true,
	.run = leave_cluster,
};

/* Makes dfwsyncd read its configuration and certificates again. */
const struct operation operation_cluster_reload = {
	.name = "cluster-reload", .writes = true, .runner = IN_DFWSYNCD};

/* For the CA: {"hosts": [{"certificate" in base64, "alive", "address"}]}, this host first. */
const struct operation operation_cluster_certificates = {.name = "cluster-certificates",
							 .runner = IN_DFWSYNCD};

static const struct field inherit_arguments[] = {
	{"generation", IS_INTEGER | REQUIRED, "its number, below all that the cluster has"},
	{"bundle", IS_OBJECT | REQUIRED, "the generation as dfwd has saved it"},
};

/* For `cluster init`. It changes no policy. */
const struct operation operation_policy_inherit = {
	.name = "policy-inherit", ARGUMENTS(inherit_arguments), .runner = IN_DFWSYNCD};

static const struct field compare_arguments[] = {
	{"origin", IS_INTEGER | REQUIRED, "the id of the restored host"},
};

/* Tells a restored host which of its registry entries this host has. */
const struct operation operation_recovery_compare = {.name = "recovery-compare",
						     ARGUMENTS(compare_arguments),
						     .asker = ANY_HOST,
						     .runner = IN_DFWSYNCD};

/* For `restore --force`: a restored host stops waiting for the other hosts. */
const struct operation operation_recovery_force = {
	.name = "recovery-force", .writes = true, .runner = IN_DFWSYNCD};

static const struct field sync_counters_fields[] = {
	{"network", IS_OBJECT, "object: counters of sessions and messages between hosts"},
	{"core", IS_OBJECT,
	 "object: counters of members, vports, flows and policy, as in `sync status`"},
};

const struct operation operation_sync_counters = {
	.name = "sync-counters",
	.help = "counters of a host's dfwsyncd",
	.returns = "An object:",
	RESULT(sync_counters_fields),
	.asker = ANY_HOST,
	.runner = IN_DFWSYNCD,
};
