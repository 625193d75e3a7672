// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "bridge.h"
#include "ctl/cli/client.h"
#include "drift.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "ctl/cli/value.h"
#include "api/pins/view_pins.h"
#include "vport.h"
#include "options.h"

#define POLL_MS 100

static void number_line(struct table *table, const char *label, const json_t *status,
			const char *key)
{
	table_cell(table, COLOR_NONE, "%s", label);
	table_cell(table, COLOR_NONE, "%" JSON_INTEGER_FORMAT, json_number(status, key));
}

static void held_lines(struct table *table, const json_t *status)
{
	const json_t *held;
	char time[DURATION_TEXT_LEN];
	size_t i;

	json_array_foreach (json_object_get(status, "held"), i, held) {
		const char *vport = json_text(held, "vport"), *why = json_text(held, "why");

		table_cell(table, COLOR_NONE, "held");
		table_cell(table, COLOR_YELLOW, "%s denies everything for %s: %s%s",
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
		table_cell(table, COLOR_NONE, "open");
		table_cell(table, COLOR_RED, "vport %s on %s: %s", json_text(vport, "vport"),
			   json_text_or(vport, "dev", "?"), json_text(vport, "why"));
	}
	json_array_foreach (json_object_get(status, "shut"), i, vport) {
		table_cell(table, COLOR_NONE, "shut");
		table_cell(table, COLOR_YELLOW,
			   "vport %s drops everything: dfwd is not attached to %s",
			   json_text(vport, "vport"), json_text_or(vport, "dev", "?"));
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
		bool blocked = json_is_true(json_object_get(port, "shut"));

		table_cell(table, COLOR_NONE, blocked ? "shut" : "unguarded");
		table_cell(table, COLOR_YELLOW, "%s %s%s has no vport%s", device ? device : "?",
			   wiring_text(json_text(port, "on")), bridge ? bridge : "",
			   blocked ? "" : ": nothing is enforced there");
	}
}

static enum exit_status print_status(const struct invocation *call, const json_t *status)
{
	static const struct column columns[] = {{}, {}};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	bool ready = json_is_true(json_object_get(status, "ready"));
	const char *version = json_text(status, "version");
	char time[DURATION_TEXT_LEN];

	if (!table)
		return no_memory();
	table_cell(table, COLOR_NONE, "instance");
	table_cell(table, COLOR_BOLD, "%s", call->instance);
	table_cell(table, COLOR_NONE, "dfwd");
	table_cell(table, ready ? COLOR_GREEN : COLOR_YELLOW, "%s", ready ? "ready" : "starting");
	table_cell(table, COLOR_NONE, "version");
	table_cell(table, COLOR_NONE, "%s", version ? version : "?");
	number_line(table, "pid", status, "pid");
	table_cell(table, COLOR_NONE, "up");
	table_cell(table, COLOR_NONE, "%s", duration_text(json_number(status, "uptime_ms"), time));
	number_line(table, "policy generation", status, "generation");
	number_line(table, "revision", status, "revision");
	table_cell(table, COLOR_NONE, "in force for");
	table_cell(table, COLOR_NONE, "%s",
		   duration_text(json_number(status, "active_since_ms"), time));
	number_line(table, "vports", status, "vports");
	number_line(table, "attached", status, "attached");
	open_lines(table, status);
	held_lines(table, status);
	guard_lines(table, status);
	unguarded_lines(table, status);
	number_line(table, "flows", status, "flows");
	number_line(table, "events lost", status, "events_lost");
	number_line(table, "log lines left out", status, "log_suppressed");
	number_line(table, "changes in place", status, "changes_in_place");
	number_line(table, "changes staged", status, "changes_staged");
	number_line(table, "  for lack of room", status, "changes_no_room");
	return finish_table(table);
}

static enum exit_status show_status(const struct invocation *call, const json_t *reply)
{
	json_t *status = json_object_get(reply, "result");
	const char *error = json_text(reply, "error");
	int r;

	if (json_number(reply, "status") != EXIT_DONE) {
		complain("status: %s", error ? error : "failed, and dfwd gave no reason");
		return EXIT_FAILED;
	}
	r = status_read_back(call, status);
	if (r < 0)
		return view_failed(call, NULL, r);
	return call->json ? print_json(json_incref(status)) : print_status(call, status);
}

/* Also says whether the kernel still enforces a policy without the daemon. */
static void complain_not_running(const struct invocation *call)
{
	_cleanup_json_ json_t *status = json_object();
	const char *instance = call->instance;
	struct dfw_layout layout;
	struct dfw_revision revision;
	const json_t *vport;
	size_t i;

	if (view_active(instance, &layout, &revision) == 0)
		complain("dfwd of instance '%s' does not run; the kernel goes on enforcing policy "
			 "generation %u",
			 instance, revision.generation);
	else
		complain("dfwd of instance '%s' does not run", instance);
	complain_refused(instance);
	status_read_back(call, status);
	json_array_foreach (json_object_get(status, "open"), i, vport)
		complain_open(json_text(vport, "vport"), NULL,
			      open_reason_parse(json_text(vport, "reason")));
}

static bool is_ready(const json_t *reply)
{
	return json_is_true(json_object_get(json_object_get(reply, "result"), "ready"));
}

/* Asks until dfwd is ready or the time is over; the last answer counts. */
static int wait_ready(const char *instance, double seconds, json_t **reply)
{
	uint64_t end = monotonic_ns() + (uint64_t)(seconds * 1e9);
	int r;

	for (;;) {
		r = client_request(instance, "status", NULL, reply);
		if ((r == 0 && is_ready(*reply)) || r == -EPERM || monotonic_ns() >= end)
			return r;
		if (r == 0)
			json_decref(*reply);
		*reply = NULL;
		sleep_ms(POLL_MS);
	}
}

static enum exit_status run_status(const struct invocation *call)
{
	_cleanup_json_ json_t *reply = NULL;
	const char *wait = given_value(call, "--wait");
	enum exit_status status;
	int r;

	if (given(call, "--drift"))
		return print_drift(call);
	r = wait_ready(call->instance, wait ? seconds_value(wait) : 0, &reply);
	if (r == -ECONNREFUSED) {
		complain_not_running(call);
		return EXIT_UNREACHABLE;
	}
	if (r < 0)
		return client_failed(call->instance, "status", r);
	status = show_status(call, reply);
	if (status != EXIT_DONE || (wait && is_ready(reply)))
		return status;
	if (!wait)
		return json_array_size(json_object_get(json_object_get(reply, "result"), "open"))
			       ? EXIT_FAILED
			       : EXIT_DONE;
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
	{.name = "--drift",
	 .help = "in a cluster: compare the kernel of each host with the policy"},
};

static const struct field_spec status_fields[] = {
	{"instance", "name of the instance"},
	{"version", "version of dfwd"},
	{"pid", "its process id"},
	{"ready", "true: dfwd has started, and its policy is in force"},
	{"uptime_ms", "time since dfwd started"},
	{"generation", "the policy generation in force, 0: none"},
	{"trial_s",
	 "seconds until that policy is rolled back, unless it is confirmed; 0: it stays"},
	{"revision", "number of changes that came into force on this host: policies and vports"},
	{"active_since_ms", "time since the last of these changes"},
	{"vports", "number of vports"},
	{"attached", "number of vports whose device exists and is filtered"},
	{"open", "array of the vports that are open, see OPEN VPORTS"},
	{"open[].vport", "name of the vport"},
	{"open[].dev", "its device"},
	{"open[].reason", "the reason, as a word"},
	{"open[].why", "the reason, in words"},
	{"shut", "array of the vports whose devices drop everything, since dfw cannot filter them"},
	{"shut[].vport", "name of the vport"},
	{"shut[].dev", "its device"},
	{"flows", "number of confirmed flows, of all vports"},
	{"events_lost", "number of events that did not fit into the ring buffer"},
	{"log_suppressed", "number of log lines that the rate limit left out"},
	{"changes_in_place", "number of changes of groups and vports, since dfwd's start, that "
			     "changed the tables in force"},
	{"changes_staged", "number of such changes that needed new tables"},
	{"changes_no_room", "number of staged changes that did not fit into the tables in force"},
	{"dfwsyncd", "true: dfwsyncd is running and connected"},
	{"held", "array of the vports that deny everything until a move has ended"},
	{"held[].vport", "name of the vport"},
	{"held[].ms", "how long it has been held; null: it was held before dfwd started"},
	{"held[].why", "the reason, in words"},
	{"guards", "array of the guards, see GUARDS"},
	{"guards[].name", "its bridge or device, or a pattern"},
	{"guards[].kind", "\"bridge\", \"openvswitch\" or \"routed\""},
	{"guards[].exists", "true: a device has such a name"},
	{"guards[].trust", "array of the names and patterns that it trusts"},
	{"guards[].fault", "why it has no effect, or shuts the host's own device; null: it works"},
	{"guard_drops", "an object with the packets that guards have dropped, by their kind"},
	{"unguarded", "array of the guests' devices that have no vport and are not trusted"},
	{"unguarded[].device", "name of the device"},
	{"unguarded[].on", "only without a Linux bridge: openvswitch, socket (another switch in "
			   "user space), macvtap or routed"},
	{"unguarded[].bridge", "name of its Linux bridge; empty: it has none"},
	{"unguarded[].shut", "true: a guard drops all frames from and to the device"},
};

const struct command status_command = {
	.name = "status",
	OPTIONS(status_options),
	.help = "whether dfwd is running, and which policy is in force",
	.details = "The exit status is 1 if a vport of this host is open, and 3 if dfwd is not "
		   "running. Open vports are named in both cases. Guests' devices without a vport "
		   "are named, but do not change the exit status.\n"
		   "With --wait the command waits until dfwd is ready, and its exit status tells "
		   "only that: 0, or when the time is over 3 (not running) or 1 (not ready).",
	.json = "An object with the fields below. With --drift, an array with one object per "
		"host: host, generation, object (the policy's hash), vports, hash (of the rules "
		"and tables in the kernel), wanted (the hash that the policy requires) and "
		"drifted (an array of objects with the keys \"vport\" and \"what\").",
	FIELDS(status_fields),
	.run = run_status,
};
