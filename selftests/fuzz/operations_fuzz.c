// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes the arguments of operations, from the check of roles to a real dfwd in the simulated
 * kernel. An input is an operation's name, a newline, and JSON. An editor and a viewer call it, and
 * an operator too unless that would change something.
 *
 * dfwd must survive, both processes must keep to the budget of time and memory, a viewer must not
 * write, and no reply to the editor may have a name of the other tenant.
 */
#include "server/access/access.h"
#include "libdfw/control/request.h"
#include "libdfw/model/policy/bundle.h"
#include "selftests/fuzz/budget.h"
#include "selftests/support/dfwd_host.h"
#include "selftests/cluster/bundles.h"

#define OTHER "zq7x" /* a part of each name of the other tenant */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char site_policy[] =
	"group a-peers { 10.1.0.0/16 }; group shared-dns { 10.2.0.1 }\n"
	"group " OTHER "-db { tag team=" OTHER " }; service " OTHER "-sql { tcp 15432 }\n"
	"tier a applied-to tag team=a { web: allow in from a-peers service http }\n"
	"tier " OTHER " applied-to " OTHER "-db { sql: allow in service " OTHER "-sql }\n"
	"default in drop\n";

static void require(bool holds, const char *what)
{
	if (holds)
		return;
	fprintf(stderr, "does not hold: %s; dfwd's log is %s\n", what, host->log);
	abort();
}

static void add_site_vport(const char *name, int n, const char *team)
{
	require(host_asks("vport-add",
			  json_pack("{s:s, s:o, s:[o], s:[o], s:{s:s}}", "name", name, "dev",
				    json_sprintf("tap%d", n), "macs",
				    json_sprintf("02:00:00:00:77:0%d", n), "ips",
				    json_sprintf("10.77.0.%d", n), "tags", "team", team)),
		host->said);
}

/* Undoes the editor's writes, so that a finding needs no earlier input. */
static void reset_site(void)
{
	host_asks("vport-del", json_pack("{s:s}", "name", "vm1"));
	require(host_asks("policy-write", json_bundle("site.dfw", json_string("all: drop"))) &&
			host_asks("policy-write",
				  json_bundle("site.dfw", json_string(site_policy))),
		host->said);
	add_site_vport("vm1", 1, "a");
}

/* A search keeps the text of the audit log, which grows with the inputs up to its limit. */
static void allow_for_audit_log(struct budget *budget)
{
	const int64_t bytes = atoll(host_sql(STATE_DB, "SELECT total(length(entry)) FROM audit"));

	budget->max_bytes += 3 * bytes;
	budget->max_us += 4 * bytes;
}

static int drop_element(json_t *element, void *data)
{
	(void)element, (void)data;
	return 0;
}

/* Ends a capture as soon as it has begun. */
static int end_stream(json_t *element, void *data)
{
	(void)element, (void)data;
	return 1;
}

static void end_dfwd(void)
{
	kill(host->dfwd, SIGKILL);
	waitpid(host->dfwd, NULL, 0);
}

static int64_t dfwd_peak_bytes(void)
{
	_cleanup_free_ char *path = host_text("/proc/%d/status", host->dfwd);
	_cleanup_fclose_ FILE *status = must_have(fopen(path, "re"));
	char line[256];

	while (fgets(line, sizeof(line), status))
		if (strncmp(line, "VmHWM:", 6) == 0)
			return strtoll(line + 6, NULL, 10) * 1024;
	return 0;
}

static bool names_other_tenant(const json_t *json)
{
	_cleanup_free_ char *text = must_have(json_dumps(json, 0));

	return strcasestr(text, OTHER);
}

/* Returns whether the call has succeeded. */
static bool call_as(enum user_role role, const char *operation, const json_t *arguments,
		    size_t size)
{
	const struct api_user user = {.name = "user",
				      .id = enum_name(&type_user_role, role),
				      .role = role,
				      .tiers = {.items = (const char *[]){"a"}, .nr = 1}};
	const int64_t dfwd_us = process_cpu_us(host->dfwd), dfwd_bytes = dfwd_peak_bytes();
	_cleanup_(budget_end) struct budget budget = budget_begin(size);
	struct dfw_context context = {.instance = host->instance};
	_cleanup_json_ json_t *reply = NULL;
	enum dfw_status status;

	if (streq(operation, "audit")) {
		allow_for_audit_log(&budget);
		if (role != USER_EDITOR)
			context.each = drop_element; /* dfw-api streams it, too */
	}
	if (streq(operation, "capture"))
		context.each = end_stream;
	status = access_call(&context, &user, operation, json_deep_copy(arguments), &reply);
	require(status != DFW_UNREACHABLE || host_is_ready(), "dfwd survives");
	budget_check("microseconds of dfwd", process_cpu_us(host->dfwd) - dfwd_us, budget.max_us);
	budget_check("bytes of dfwd", dfwd_peak_bytes() - dfwd_bytes, budget.max_bytes);
	require(role != USER_EDITOR || !names_other_tenant(reply), "the other tenant is hidden");
	return status == DFW_DONE;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	_cleanup_free_ char *text = must_have(strndup((const char *)data, size));
	_cleanup_json_ json_t *arguments = NULL;
	char *rest = text;
	const struct operation *row = operation_find(strsep(&rest, "\n"));

	if (row && rest)
		arguments = json_loads(rest, 0, NULL);
	/* An error or the audit log may quote what the editor has sent. */
	if (!json_is_object(arguments) || names_other_tenant(arguments))
		return -1;
	if (!host->dfwd) {
		host_begin();
		require(dfwd_start(), "dfwd starts");
		atexit(end_dfwd);
		reset_site();
		add_site_vport(OTHER "-vm", 2, OTHER);
	}
	if (call_as(USER_EDITOR, row->name, arguments, size) && row->writes)
		reset_site();
	require(!call_as(USER_VIEWER, row->name, arguments, size) || !row->writes,
		"a viewer writes nothing");
	if (operation_argument(row, "dry_run"))
		json_object_set_new(arguments, "dry_run", json_true());
	else if (row->writes)
		return 0;
	call_as(USER_OPERATOR, row->name, arguments, size);
	return 0;
}
