// SPDX-License-Identifier: GPL-2.0
#include "bridge.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "doctor.h"
#include "policy.h"

static void number_line(struct table *table, const char *label, const json_t *status,
			const char *key)
{
	table_line(table, label, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(status, key));
}

static void held_lines(struct table *table, const json_t *status)
{
	const json_t *held;
	char time[DURATION_TEXT_LEN];
	size_t i;

	json_array_foreach (json_object_get(status, "held"), i, held) {
		const char *vport = json_text(held, "vport"), *why = json_text(held, "why");

		table_line(table, "held", COLOR_YELLOW, "%s denies everything for %s: %s%s",
			   vport ? vport : "?", held_for(held, time), why ? why : "?",
			   json_is_true(json_object_get(status, "dfwsyncd"))
				   ? ""
				   : "; only dfwsyncd can release the vport, and it does not run");
	}
}

static void open_lines(struct table *table, const json_t *status)
{
	const json_t *vport;
	size_t i;

	json_array_foreach (json_object_get(status, "open"), i, vport) {
		table_line(table, "open", COLOR_RED, "vport %s on %s: %s",
			   json_text(vport, "vport"), json_text_or(vport, "dev", "?"),
			   json_text(vport, "why"));
	}
	json_array_foreach (json_object_get(status, "blocked_vports"), i, vport) {
		table_line(table, "blocked", COLOR_YELLOW,
			   "vport %s drops everything: dfwd is not attached to %s",
			   json_text(vport, "vport"), json_text_or(vport, "dev", "?"));
	}
	json_array_foreach (json_object_get(status, "host_vports"), i, vport) {
		const char *name = json_text(vport, "vport"),
			   *dev = json_text_or(vport, "dev", "?");

		if (!json_is_true(json_object_get(vport, "enforcing")))
			table_line(table, "this host", COLOR_YELLOW, "vport %s does not protect %s",
				   name, dev);
		else if (json_number(vport, "confirm_left_s"))
			table_line(table, "this host", COLOR_YELLOW,
				   "vport %s protects %s for %lld s more, unless `vport confirm` "
				   "keeps it",
				   name, dev, json_number(vport, "confirm_left_s"));
		else
			table_line(table, "this host", COLOR_GREEN, "vport %s protects %s", name,
				   dev);
	}
	json_array_foreach (json_object_get(status, "monitoring"), i, vport) {
		table_line(table, "monitoring", COLOR_YELLOW, "vport %s drops nothing",
			   json_string_value(vport));
	}
	json_array_foreach (json_object_get(status, "rule_gaps"), i, vport) {
		table_line(table, "rule gap", COLOR_YELLOW, "vport %s: %s",
			   json_text_or(vport, "vport", "?"), json_text_or(vport, "text", "?"));
	}
	json_array_foreach (json_object_get(status, "quarantined"), i, vport) {
		table_line(table, "quarantined", COLOR_RED, "vport %s", json_string_value(vport));
	}
}

static const char *wiring_text(const char *on)
{
	static const char *const texts[][2] = {
		{"openvswitch", "on Open vSwitch"},
		{"socket", "on a switch in user space"},
		{"macvtap", "(macvtap)"},
		{"routed", "(routed)"},
	};

	for (size_t i = 0; on && i < ARRAY_SIZE(texts); i++)
		if (strcmp(on, texts[i][0]) == 0)
			return texts[i][1];
	return "on bridge ";
}

static void unguarded_lines(struct table *table, const json_t *status)
{
	const json_t *port;
	size_t i;

	json_array_foreach (json_object_get(status, "unguarded"), i, port) {
		const char *device = json_text(port, "device"), *bridge = json_text(port, "bridge");
		bool blocked = json_is_true(json_object_get(port, "blocked"));

		table_line(table, blocked ? "blocked" : "unguarded", COLOR_YELLOW,
			   "%s %s%s has no vport%s", device ? device : "?",
			   wiring_text(json_text(port, "on")), bridge ? bridge : "",
			   blocked ? "" : ": nothing is enforced there");
	}
}

static void follower_lines(struct table *table, const json_t *status)
{
	const json_t *follower, *warning;
	size_t i, k;

	json_array_foreach (json_object_get(status, "followers"), i, follower) {
		const bool runs = json_is_true(json_object_get(follower, "running"));

		table_line(table, "follows", runs ? COLOR_NONE : COLOR_RED,
			   "%s%s: lag %lld s, objects %lld, vports %lld, warnings %lld",
			   json_text_or(follower, "name", "?"), runs ? "" : " (not running)",
			   json_number(follower, "lag_ms") / 1000, json_number(follower, "objects"),
			   json_number(follower, "vports"), json_number(follower, "nr_warnings"));
		if (json_text(follower, "why"))
			table_line(table, "  behind", COLOR_YELLOW, "%s",
				   json_text(follower, "why"));
		json_array_foreach (json_object_get(follower, "warnings"), k, warning)
			table_line(table, "  warning", COLOR_YELLOW, "%s: %s",
				   json_text_or(warning, "object", "?"),
				   json_text_or(warning, "text", "?"));
	}
}

static enum exit_status print_status(const struct invocation *call, const json_t *status)
{
	static const struct column columns[] = {{}, {}};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	bool ready = json_is_true(json_object_get(status, "ready"));
	const char *version = json_text(status, "version");
	char time[DURATION_TEXT_LEN];
	const char *reason;
	json_t *lost;

	if (!table)
		return no_memory();
	table_line(table, "instance", COLOR_BOLD, "%s",
		   json_text_or(status, "instance", call->instance));
	table_line(table, "dfwd", ready ? COLOR_GREEN : COLOR_YELLOW, "%s",
		   ready ? "ready" : "starting");
	problem_lines(table, json_object_get(status, "problems"), false);
	table_line(table, "version", COLOR_NONE, "%s", version ? version : "?");
	number_line(table, "pid", status, "pid");
	table_line(table, "up", COLOR_NONE, "%s",
		   duration_text(json_number(status, "uptime_ms"), time));
	number_line(table, "policy generation", status,
		    json_number(status, "went_back_to") ? "went_back_to" : "generation");
	policy_status_lines(table, status);
	number_line(table, "revision", status, "revision");
	table_line(table, "active for", COLOR_NONE, "%s",
		   duration_text(json_number(status, "active_since_ms"), time));
	number_line(table, "vports", status, "vports");
	number_line(table, "attached", status, "attached");
	open_lines(table, status);
	held_lines(table, status);
	guard_lines(table, status);
	unguarded_lines(table, status);
	follower_lines(table, status);
	number_line(table, "flows", status, "flows");
	number_line(table, "events lost", status, "events_lost");
	json_object_foreach (json_object_get(json_object_get(status, "flow_log"), "losses"), reason,
			     lost)
		if (json_integer_value(lost))
			table_line(table, "flow log lacks", COLOR_NONE, "%lld %s",
				   json_integer_value(lost), reason);
	number_line(table, "log lines left out", status, "log_suppressed");
	number_line(table, "incremental changes", status, "changes_in_place");
	number_line(table, "full rebuilds", status, "changes_staged");
	number_line(table, "  for lack of space", status, "changes_no_room");
	return finish_table(table);
}

static void cell_drift(struct table *table, const json_t *host, const char *key)
{
	const size_t nr = json_array_size(json_object_get(host, key));

	table_cell(table, nr ? COLOR_RED : COLOR_GREEN, nr ? "%zu drifted" : "none", nr);
}

static enum exit_status print_drift(const struct invocation *call)
{
	static const struct json_column columns[] = {
		LEFT_COLUMN("HOST", "host", cell_bold),
		RIGHT_COLUMN("GENERATION", "generation", cell_number),
		RIGHT_COLUMN("VPORTS", "vports", cell_number),
		TEXT_COLUMN("FOUND", "hash"),
		TEXT_COLUMN("WANTED", "wanted"),
		LEFT_COLUMN("DRIFT", "drifted", cell_drift),
		{},
	};
	_cleanup_json_ json_t *hosts = NULL;
	enum exit_status status = call_operation(call, "drift", NULL, &hosts)
					  ?: call->json ? print_json(json_incref(hosts))
							: print_rows_of(call, columns, hosts);
	const json_t *host, *vport;
	size_t i, k;

	json_array_foreach (hosts, i, host) {
		json_array_foreach (json_object_get(host, "drifted"), k, vport) {
			complain("status: vport %s%s%s: %s", json_text_or(vport, "vport", "?"),
				 json_text(host, "host") ? " on host " : "",
				 json_text_or(host, "host", ""), json_text_or(vport, "what", "?"));
			status = EXIT_FAILED;
		}
	}
	return status;
}

static enum exit_status run_status(const struct invocation *call)
{
	const char *wait = given_value(call, "--wait");
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status;

	if (given(call, "--drift"))
		return print_drift(call);
	status = call_operation(call, "status",
				json_pack("{s:I}", "wait_ms",
					  (json_int_t)(wait ? seconds_value(wait) * 1000 : 0)),
				&result)
			 ?: call->json ? print_json(json_incref(result))
				       : print_status(call, result);
	if (status != EXIT_DONE || (wait && json_is_true(json_object_get(result, "ready"))))
		return status;
	if (!wait)
		return status_by_problems(json_object_get(result, "problems"));
	complain("dfwd of instance '%s' is not ready after %s s", call->instance, wait);
	return EXIT_FAILED;
}

enum exit_status run_version(const struct invocation *call)
{
	if (call->json)
		return print_json(json_pack("{s:s}", "version", DFW_VERSION));
	puts("dfwctl " DFW_VERSION);
	return EXIT_DONE;
}

static const struct option_spec status_options[] = {
	{.name = "--wait",
	 .argument = "SECONDS",
	 .help = "wait up to this long until dfwd is ready",
	 .check = check_seconds},
	{.name = "--drift", .help = "compare the kernel of each host with the policy"},
};

const struct command status_command = {
	.name = "status",
	OPTIONS(status_options),
	.help = "whether dfwd is running, and which policy is active",
	.details = "The exit status is 1 if any host or the cluster has an error of PROBLEMS, such "
		   "as an open vport, drift, or a daemon that is dead or does not answer. It is 3 "
		   "if dfwd is not running or does not answer within 6 s. If dfwd is not running, "
		   "open vports are named all the same. "

		   "Warnings do not change the exit status. --local and --wait leave out the other "
		   "hosts.\n"
		   "Each host checks its own kernel within a budget of time. On a host with "
		   "thousands of vports the result may be some seconds old, and drift may show "
		   "only in a later call; --drift and `doctor` wait for a complete comparison.\n"
		   "With --wait the command waits until dfwd is ready, and its exit status tells "
		   "only that: 0, or when the time is over 3 (not running) or 1 (not ready).",
	.operation = "status",
	.run = run_status,
};
