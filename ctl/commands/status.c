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
		bool shut = json_is_true(json_object_get(port, "shut"));

		table_cell(table, COLOR_NONE, shut ? "shut" : "unguarded");
		table_cell(table, COLOR_YELLOW, "%s %s%s has no vport%s", device ? device : "?",
			   wiring_text(json_text(port, "on")), bridge ? bridge : "",
			   shut ? "" : ": nothing is enforced there");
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

enum exit_status run_status(const struct invocation *call)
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
