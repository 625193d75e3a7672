// SPDX-License-Identifier: GPL-2.0
/* cluster status, takeover, leave: requests to dfwsyncd. */
#include <stdio.h>
#include <string.h>

#include "api/ops/preflight.h"
#include "ctl/cli/client.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy.h"

/* ---- status ---------------------------------------------------------------------------------- */

static enum color state_color(const char *state)
{
	if (strcmp(state, "alive") == 0)
		return COLOR_GREEN;
	return strcmp(state, "suspect") == 0 || strcmp(state, "leaving") == 0 ? COLOR_YELLOW
									      : COLOR_RED;
}

static void host_row(struct table *table, const json_t *host)
{
	const char *state = json_text_or(host, "state", "unknown");
	const json_t *certificate = json_object_get(host, "certificate");
	json_int_t behind = json_number(host, "behind");
	const json_int_t offset_ms = json_number(host, "clock_offset_ms");
	const char *error = json_text_or(host, "error",
					 json_is_true(json_object_get(host, "history_lags"))
						 ? "its history of decisions differs"
						 : NULL);
	bool operates = json_is_true(json_object_get(certificate, "operator"));

	table_cell(table, COLOR_BOLD, "%s%s", json_text_or(host, "host", "?"),
		   json_is_true(json_object_get(host, "self")) ? " *" : "");
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(host, "id"));
	table_cell(table, COLOR_NONE, "%s", json_text_or(host, "address", "-"));
	table_cell(table, state_color(state), "%s", state);
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(host, "staged"));
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(host, "active"));
	table_cell(table, behind ? COLOR_YELLOW : COLOR_NONE, "%" JSON_INTEGER_FORMAT, behind);
	table_cell(table, COLOR_NONE, "%s%s%s",
		   json_is_true(json_object_get(host, "writer")) ? "writer" : "",
		   json_is_true(json_object_get(host, "writer")) && operates ? ", " : "",
		   operates ? "operator" : "");
	if (json_is_true(json_object_get(host, "revoked")))
		table_cell(table, COLOR_NONE, "revoked");
	else if (json_is_true(json_object_get(certificate, "expired")))
		table_cell(table, COLOR_YELLOW, "its certificate has expired");
	else if (json_is_true(json_object_get(host, "dfwd_silent")))
		table_cell(table, COLOR_YELLOW, "its dfwd does not answer");
	else if (json_text(host, "clone"))
		table_cell(table, COLOR_YELLOW, "a clone at %s is refused",
			   json_text(host, "clone"));
	else if (llabs(offset_ms) > CLOCK_DIFFERS_MS)
		table_cell(table, COLOR_YELLOW, "%s%sits clock is %lld s %s", error ?: "",
			   error ? "; " : "", (llabs(offset_ms) + 500) / 1000,
			   offset_ms > 0 ? "ahead" : "behind");
	else
		table_cell(table, COLOR_YELLOW, "%s", error ?: "");
}

static enum exit_status print_hosts(const struct invocation *call, const json_t *hosts)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	 NUMBERS("ID"),	      COLUMN("ADDRESS"),
		COLUMN("STATE"), NUMBERS("PREPARED"), NUMBERS("ACTIVE"),
		NUMBERS("LAG"),	 COLUMN("ROLE"),      COLUMN("ERROR"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	const json_t *host;
	size_t i;

	if (!table)
		return no_memory();
	json_array_foreach (hosts, i, host)
		host_row(table, host);
	return finish_table(table);
}

static void print_etcd(const json_t *etcd)
{
	double seconds = (double)json_number(etcd, "since_ms") / 1000;

	if (!json_is_object(etcd))
		return;
	if (json_is_true(json_object_get(etcd, "reachable")))
		printf("etcd at %s\n", json_text_or(etcd, "endpoint", "?"));
	else
		printf("etcd has not answered for %.0f s, the policy stays as it is: %s\n", seconds,
		       json_text_or(etcd, "error", "?"));
}

static void print_duplicates(const json_t *duplicates)
{
	const json_t *one;
	size_t i;

	json_array_foreach (duplicates, i, one) {
		const json_t *hosts = json_object_get(one, "hosts");

		printf("the VM of vport %s runs on both %s and %s: stop one of the two copies\n",
		       json_text_or(one, "vport", "?"),
		       json_string_value(json_array_get(hosts, 0)) ?: "?",
		       json_string_value(json_array_get(hosts, 1)) ?: "?");
	}
}

static void print_forks(const json_t *forks)
{
	const json_t *fork;
	size_t i;

	json_array_foreach (forks, i, fork) {
		printf("fork: generation %" JSON_INTEGER_FORMAT
		       " of host %s (%s, %s) is not active",
		       json_number(fork, "was"), json_text_or(fork, "host", "?"),
		       json_text_or(fork, "who", "?"), json_text_or(fork, "applied_at", "?"));
		if (json_number(fork, "generation"))
			printf("; see `dfwctl policy history %" JSON_INTEGER_FORMAT "`",
			       json_number(fork, "generation"));
		putchar('\n');
	}
	if (i)
		puts("apply the policy that shall hold, even if it is the active one");
}

static void print_summary(const json_t *status)
{
	const json_t *skew = json_object_get(status, "skew_ms");
	json_int_t staged = json_number(status, "staged"), conflicts;

	printf("generation %" JSON_INTEGER_FORMAT, json_number(status, "generation"));
	if (staged)
		printf(", preparing %" JSON_INTEGER_FORMAT, staged);
	printf("; store %s, writer %s; ", json_text_or(status, "store", "?"),
	       json_text_or(status, "writer", "none"));
	if (json_is_number(skew))
		printf("hosts switched within %.1f ms (+/- %.1f)\n", json_number_value(skew),
		       json_number_value(json_object_get(status, "skew_error_ms")));
	else
		puts("switch times unknown");
	print_etcd(json_object_get(status, "etcd"));
	print_forks(json_object_get(status, "forks"));
	if (json_text(status, "clone_of"))
		printf("this host is refused as a clone of the host at %s\n",
		       json_text(status, "clone_of"));
	conflicts = json_number(status, "conflicts");
	if (conflicts)
		printf("%" JSON_INTEGER_FORMAT
		       " vport%s in conflict with another one: see `vport list`\n",
		       conflicts, plural(conflicts));
	print_duplicates(json_object_get(status, "duplicates"));
}

static enum exit_status print_cluster(const struct invocation *call, const json_t *result)
{
	static const struct column columns[] = {{}, {}};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	if (!table)
		return no_memory();
	print_summary(result);
	policy_status_lines(table, result);
	return finish_table(table) ?: print_hosts(call, json_object_get(result, "hosts"));
}

/* ---- takeover, leave ------------------------------------------------------------------------- */

static enum exit_status print_takeover(const struct invocation *call, const json_t *result)
{
	(void)call;
	printf("host %s is the writer of the policy, in term %" JSON_INTEGER_FORMAT "\n",
	       json_text_or(result, "writer", "?"), json_number(result, "term"));
	return EXIT_DONE;
}

static enum exit_status print_leave(const struct invocation *call, const json_t *result)
{
	(void)call, (void)result;
	puts("this host has left the cluster; the active policy stays");
	return EXIT_DONE;
}

const struct command cluster_status_command = {
	.name = "cluster status",
	.help = "the hosts of the cluster and its policy",
	.details =
		"STATE is as this host sees it. LAG counts the generations that a host is behind, "
		"and is at least 1 if the host has another policy.\n"
		"A fork arises if two hosts write the policy without hearing each other. The "
		"policy "
		"of the later takeover then holds on all hosts, or else the one with the higher "
		"number. The others stay in `policy history` under new numbers, and are named here "
		"until the next policy is applied.",
	.operation = "cluster-status",
	.print = print_cluster,
};

static enum exit_status run_takeover(const struct invocation *call)
{
	return run_operation(
		call, json_pack("{s:o*}", "force", given(call, "--force") ? json_true() : NULL),
		print_takeover);
}

static const struct option_spec takeover_options[] = {
	HOST_OPTION,
	{.name = "--force",
	 .help = "also if a live host has a generation that this host cannot fetch"},
};

const struct command cluster_takeover_command = {
	.name = "cluster takeover",
	OPTIONS(takeover_options),
	.help = "make this host the writer of the policy",
	.details = "Use it when the writer is lost, or when this host shall write the policy from "
		   "now on. This host first fetches the newest policy that any live host has.",
	.operation = "cluster-takeover",
	.run = run_takeover,
};

static const struct option_spec cluster_leave_options[] = {LOCKOUT_OPTION};

const struct command cluster_leave_command = {
	.name = "cluster leave",
	.help = "leave the cluster",
	.details = "The other hosts are told. Key and certificate are deleted. The policy stays "
		   "active, but its groups contain only the vports of this host.",
	OPTIONS(cluster_leave_options),
	.operation = "cluster-leave",
	.print = print_leave,
};
