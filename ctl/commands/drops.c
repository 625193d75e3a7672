// SPDX-License-Identifier: GPL-2.0
/* drops: the blocked packets of this host, or of the whole cluster. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "addr.h"
#include "advice.h"
#include "ask.h"
#include "capture.h"
#include "ctl/cli/client.h"
#include "api/control/control.h"
#include "api/pins/drop_log.h"
#include "api/pins/event_text.h"
#include "filter.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "reasons.h"
#include "util.h"
#include "ctl/cli/value.h"
#include "api/pins/view_pins.h"
#include "options.h"

#define USUAL_LAST 20

/* Objects of drop_json(), the oldest first. In a cluster they have "host". */
struct findings {
	json_t *drops;
	struct unlisted_drops unlisted;
	size_t last; /* number of drops wanted */
};

static size_t wanted_last(const struct invocation *call)
{
	const char *last = given_value(call, "--last");

	if (last)
		return number_value(last);
	return given(call, "--since") || given(call, "--pcap") ? SIZE_MAX : USUAL_LAST;
}

static bool hides_harmless(const struct invocation *call)
{
	return !given(call, "--all") && !given(call, "--reason");
}

/* ---- From this host: dfwd need not run ------------------------------------------------------- */

static int add_local_drop(const struct drop_record *record, void *list)
{
	return json_array_append_new(list, drop_json(record)) < 0 ? -ENOMEM : 0;
}

static enum exit_status look_here(const struct invocation *call, struct findings *findings)
{
	const char *since = given_value(call, "--since");
	struct drop_filter filter = {
		.vport = given_value(call, "--vport"),
		.rule = given_value(call, "--rule"),
		.reason = given_value(call, "--reason"),
		.since_us =
			since ? event_time_us(monotonic_ns()) - duration_value_ms(since) * 1000 : 0,
		.last = findings->last,
		.hides = hides_harmless(call),
	};
	char path[PATH_MAX];
	int r;

	filter_given(call, &filter.flow);
	snprintf(path, sizeof(path), CONTROL_RUN_DIR "/%s/" DROP_LOG_FILE, call->instance);
	r = drop_log_read(path, &filter, add_local_drop, findings->drops, &findings->unlisted);
	if (r == 0)
		return EXIT_DONE;
	if (r == -ENOENT && instance_exists(call->instance)) {
		complain("drops: nothing was recorded since this machine started: dfwd of instance "
			 "'%s' has not run",
			 call->instance);
		return EXIT_UNREACHABLE;
	}
	if (r == -EBADMSG) {
		complain("drops: %s is from another version of dfwd", path);
		return EXIT_FAILED;
	}
	return view_failed(call, NULL, r);
}

/* ---- From all hosts of the cluster ----------------------------------------------------------- */

static json_t *drops_question(const struct invocation *call, const struct findings *findings)
{
	const char *since = given_value(call, "--since"), *rule = given_value(call, "--rule");
	const char *reason = given_value(call, "--reason");
	json_t *arguments = filter_json(call);

	if (since)
		json_object_set_new(arguments, "ago_ms", json_integer(duration_value_ms(since)));
	if (rule)
		json_object_set_new(arguments, "rule", json_string(rule));
	if (reason)
		json_object_set_new(arguments, "reason", json_string(reason));
	json_object_set_new(arguments, "hides", json_boolean(hides_harmless(call)));
	if (findings->last < UINT32_MAX)
		json_object_set_new(arguments, "last", json_integer((json_int_t)findings->last));
	return arguments;
}

static int compare_times(const void *a, const void *b)
{
	json_t *const *left = a, *const *right = b;

	return strcmp(json_text(*left, "time"), json_text(*right, "time"));
}

/* Sorts the drops of all hosts by time, and keeps the newest. */
static int sort_drops(struct findings *findings)
{
	size_t nr = json_array_size(findings->drops);
	_cleanup_free_ json_t **list = calloc(nr + 1, sizeof(*list));
	json_t *sorted = json_array();

	if (!list || !sorted) {
		json_decref(sorted);
		return -ENOMEM;
	}
	for (size_t i = 0; i < nr; i++)
		list[i] = json_array_get(findings->drops, i);
	qsort(list, nr, sizeof(*list), compare_times);
	for (size_t i = nr > findings->last ? nr - findings->last : 0; i < nr; i++)
		json_array_append(sorted, list[i]);
	json_decref(findings->drops);
	findings->drops = sorted;
	return 0;
}

static enum exit_status look_everywhere(const struct invocation *call, struct findings *findings)
{
	_cleanup_json_ json_t *answers = NULL;
	enum exit_status status =
		ask_hosts(call, NULL, "drops", drops_question(call, findings), &answers);
	json_t *answer, *drop;
	size_t i, j;

	json_array_foreach (answers, i, answer) {
		const json_t *found = json_object_get(answer, "answer");

		findings->unlisted.left_out += (uint64_t)json_number(found, "left_out");
		findings->unlisted.hidden += (uint64_t)json_number(found, "hidden");
		json_array_foreach (json_object_get(found, "drops"), j, drop) {
			if (!json_text(drop, "time"))
				continue;
			json_object_set(drop, "host", json_object_get(answer, "host"));
			json_array_append(findings->drops, drop);
		}
	}
	return sort_drops(findings) < 0 ? no_memory() : status;
}

/* ---- For people ------------------------------------------------------------------------------ */

static void time_cell(struct table *table, const json_t *drop)
{
	struct tm tm = {};
	char text[32] = "?";
	time_t then;

	if (strptime(json_text(drop, "time"), "%Y-%m-%dT%H:%M:%S", &tm)) {
		then = timegm(&tm);
		localtime_r(&then, &tm);
		strftime(text, sizeof(text),
			 time(NULL) - then < 12 * 3600 ? "%H:%M:%S" : "%b %d %H:%M:%S", &tm);
	}
	table_cell(table, COLOR_NONE, "%s", text);
}

static void drop_end_cell(struct table *table, const json_t *drop, const char *address,
			  const char *port)
{
	char text[ENDPOINT_TEXT_LEN];
	struct dfw_addr addr;

	if (addr_parse(json_text(drop, address), &addr) == 0)
		table_cell(table, COLOR_NONE, "%s",
			   endpoint_text(&addr, (uint16_t)json_number(drop, port), text));
	else
		table_cell(table, COLOR_NONE, "-");
}

/* Dropped before its addresses were read. */
static bool is_unread(const json_t *drop)
{
	return strcmp(json_text(drop, "src"), "::") == 0 &&
	       strcmp(json_text(drop, "dst"), "::") == 0;
}

/* A packet without known IP addresses is shown by its EtherType and MAC. */
static void packet_cells(struct table *table, const json_t *drop)
{
	if (json_text(drop, "src") && !is_unread(drop)) {
		table_cell(table, COLOR_NONE, "%s", json_text(drop, "proto"));
		drop_end_cell(table, drop, "src", "sport");
		drop_end_cell(table, drop, "dst", "dport");
		return;
	}
	table_cell(table, COLOR_NONE, "0x%04llx",
		   (unsigned long long)json_number(drop, "ethertype"));
	table_cell(table, COLOR_NONE, "%s", json_text(drop, "mac"));
	table_cell(table, COLOR_NONE, "-");
}

static enum exit_status print_drops(const struct invocation *call, const json_t *drops, bool hosts)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	       COLUMN("TIME"),	 COLUMN("VPORT"),
		COLUMN("DIR"),	       COLUMN("PROTO"),	 COLUMN("SOURCE"),
		COLUMN("DESTINATION"), COLUMN("REASON"), COLUMN("RULE"),
	};
	_cleanup_table_ struct table *table =
		table_new(columns + !hosts, ARRAY_SIZE(columns) - !hosts, call->color);
	const json_t *drop;
	size_t i;

	if (!table)
		return no_memory();
	json_array_foreach (drops, i, drop) {
		const char *rule = json_text(drop, "rule");

		if (hosts)
			table_cell(table, COLOR_NONE, "%s", json_text(drop, "host"));
		time_cell(table, drop);
		table_cell(table, COLOR_BOLD, "%s", json_text(drop, "vport"));
		table_cell(table, COLOR_NONE, "%s", json_text(drop, "direction"));
		packet_cells(table, drop);
		table_cell(table, COLOR_RED, "%s", json_text(drop, "reason"));
		table_cell(table, COLOR_NONE, "%s", rule && rule[0] ? rule : "-");
	}
	return finish_table(table);
}

#define MAX_ADVICES 5 /* per reason */

/* Prints the advice for the drops of one reason, without repeats. */
static void advise(const json_t *drops, const char *reason)
{
	_cleanup_json_ json_t *said = json_object();
	const json_t *drop;
	size_t i, nr;

	json_array_foreach (drops, i, drop) {
		bool fits = strcmp(json_text(drop, "reason"), reason) == 0;
		_cleanup_free_ char *advice = fits ? drop_advice(drop) : NULL;

		if (!advice || json_object_get(said, advice))
			continue;
		json_object_set_new(said, advice, json_true());
		if (json_object_size(said) <= MAX_ADVICES)
			printf("  Advice: %s.\n", advice);
	}
	nr = json_object_size(said);
	if (nr > MAX_ADVICES)
		printf("  ... and the same for %zu more.\n", nr - MAX_ADVICES);
}

/* Prints the meaning and the advice for each reason that occurred. */
static void explain_drops(const json_t *drops)
{
	bool seen[DFW_REASON_COUNT] = {};
	const json_t *drop;
	size_t i;

	json_array_foreach (drops, i, drop)
		for (size_t k = 0; k < DFW_REASON_COUNT; k++)
			seen[k] |= strcmp(reason_texts[k].name, json_text(drop, "reason")) == 0;
	for (size_t k = 0; k < DFW_REASON_COUNT; k++) {
		if (!seen[k])
			continue;
		printf("\n%s: %s.\n", reason_texts[k].name, reason_texts[k].help);
		advise(drops, reason_texts[k].name);
	}
}

/* The web page reads the start of this line. */
static void tell_hidden(FILE *out, const struct findings *findings)
{
	if (findings->unlisted.hidden)
		fprintf(out, "%" PRIu64 " hidden as harmless IPv6 start-up; --all shows them.\n",
			findings->unlisted.hidden);
}

static enum exit_status print_drop_findings(const struct invocation *call,
					    const struct findings *findings, bool hosts)
{
	enum exit_status status;

	if (call->json)
		return print_json(json_incref(findings->drops));
	status = print_drops(call, findings->drops, hosts);
	tell_hidden(stdout, findings);
	if (findings->unlisted.left_out)
		printf("%" PRIu64
		       " more came too fast to be recorded; `dfwctl stats` counts them all.\n",
		       findings->unlisted.left_out);
	if (given(call, "--verbose"))
		explain_drops(findings->drops);
	return status;
}

static enum exit_status run_drops(const struct invocation *call)
{
	struct findings findings = {.drops = json_array(), .last = wanted_last(call)};
	bool everywhere = in_cluster(call->instance);
	const char *pcap = given_value(call, "--pcap");
	enum exit_status status, printed;

	if (!findings.drops)
		return no_memory();
	status = everywhere ? look_everywhere(call, &findings) : look_here(call, &findings);
	if (status != EXIT_DONE && json_array_size(findings.drops) == 0)
		printed = status;
	else if (pcap)
		printed = capture_write(pcap, findings.drops);
	else
		printed = print_drop_findings(call, &findings, everywhere);
	if (pcap || call->json)
		tell_hidden(stderr, &findings);
	json_decref(findings.drops);
	return printed != EXIT_DONE ? printed : status;
}

static const struct option_spec drops_options[] = {
	NUMERIC_OPTION,
	{.name = "--all", .help = "also the harmless drops of IPv6's start-up"},
	{.name = "--last",
	 .argument = "N",
	 .help = "only the newest N (20; with --since all)",
	 .check = check_count},
	{.name = "--since",
	 .argument = "TIME",
	 .help = "only drops not older than this: 90s, 10m, 2h, 3d",
	 .check = check_duration},
	{.name = "--vport",
	 .argument = "V",
	 .help = "only this vport",
	 .check = check_vport,
	 .completion = COMPLETE_VPORT},
	FLOW_FILTER_OPTIONS,
	{.name = "--rule",
	 .argument = "RULE",
	 .help = "only drops by this rule: \"tier/name\", or its name"},
	{.name = "--reason",
	 .argument = "REASON",
	 .help = "only for this reason",
	 .check = check_reason,
	 .completion = COMPLETE_REASON},
	{.name = "--verbose", .letter = 'v', .help = "explain each reason, and give advice"},
	{.name = "--pcap",
	 .argument = "FILE",
	 .help = "write the start of each packet to a file for Wireshark and tcpdump",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
};

static const struct field_spec drop_fields[] = {
	{"time", "time, RFC 3339, UTC"},
	{"host", "the host, in a cluster"},
	{"vport", "name of the vport"},
	{"direction", "\"in\": to the VM, \"out\": from it"},
	{"mac", "source MAC of the packet"},
	{"ethertype", "its EtherType; the fields from proto to dport exist only for IPv4 and IPv6"},
	{"proto", "tcp, udp, icmp, icmp6, sctp, ... or the number of the protocol"},
	{"src", "source address"},
	{"sport", "source port; ICMP has icmp_type and icmp_id instead"},
	{"dst", "destination address"},
	{"dport", "destination port"},
	{"reason", "the reason, see REASONS"},
	{"rule", "\"tier/name\" of the rule that decided; \"\": no rule was consulted"},
	{"suppressed", "number of earlier drops that came too fast to be recorded"},
	{"harmless", "true: it is part of IPv6's start-up, and listed only by --all or --reason"},
	{"frame_bytes", "length of the frame"},
	{"frame", "its first bytes, in hexadecimal"},
};

const struct command drops_command = {
	.name = "drops",
	OPTIONS(drops_options),
	.help = "packets that were blocked, and why",
	.details =
		"In a cluster all hosts are asked. A host keeps the last 16384 drops, also across "
		"a restart of dfwd. In a flood it keeps some drops and counts the others. "
		"Every guest starts IPv6, even if its vport has no IPv6 address. These drops and "
		"the neighbours' solicitations and MLD reports are hidden and counted, unless "
		"--all "
		"or --reason is given. A VM that claims another machine's address is never "
		"hidden.",
	.json = "An array of objects, the oldest first:",
	FIELDS(drop_fields),
	.run = run_drops,
};
