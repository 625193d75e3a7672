// SPDX-License-Identifier: GPL-2.0
/* drops: the blocked packets of this host, or of the whole cluster. */
#include <time.h>

#include "api/model/reasons.h"
#include "capture.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

#define USUAL_LAST 20

static void cell_time(struct table *table, const json_t *drop, const char *key)
{
	const time_t then = time_parse_us(json_text(drop, key)) / 1000000;
	char text[32] = "?";
	struct tm tm;

	if (then)
		strftime(text, sizeof(text),
			 time(NULL) - then < 12 * 3600 ? "%H:%M:%S" : "%b %d %H:%M:%S",
			 localtime_r(&then, &tm));
	table_cell(table, COLOR_NONE, "%s", text);
}

/* A packet that was dropped before its addresses were read is shown by its EtherType and MAC. */
static void cell_packet(struct table *table, const json_t *drop, const char *key)
{
	const bool read = strcmp(json_text_or(drop, "src", "::"), "::") != 0 ||
			  strcmp(json_text_or(drop, "dst", "::"), "::") != 0;

	if (strcmp(key, "proto") != 0 && read)
		cell_end(table, drop, key);
	else if (strcmp(key, "proto") != 0)
		cell_text(table, drop, strcmp(key, "src") == 0 ? "mac" : "");
	else if (read)
		cell_text(table, drop, key);
	else
		table_cell(table, COLOR_NONE, "0x%04x",
			   (unsigned int)json_number(drop, "ethertype"));
}

static void cell_reason(struct table *table, const json_t *drop, const char *key)
{
	const bool passed = json_object_get(drop, "would_drop");

	table_cell(table, passed ? COLOR_YELLOW : COLOR_RED, "%s%s", passed ? "would drop: " : "",
		   json_text_or(drop, key, "-"));
}

#define MAX_ADVICES 5 /* per reason */

/* Prints the advice for the drops of one reason, without repeats. */
static void advise(const json_t *drops, const char *reason)
{
	_cleanup_json_ json_t *said = json_object();
	const json_t *drop;
	size_t i, nr;

	json_array_foreach (drops, i, drop) {
		bool fits = strcmp(json_text_or(drop, "reason", ""), reason) == 0;
		const char *advice = fits ? json_text(drop, "advice") : NULL;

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
	bool seen[DFW_REASON_COUNT + 1] = {};
	const json_t *drop;
	size_t i;

	json_array_foreach (drops, i, drop)
		seen[reason_parse(json_text(drop, "reason"))] = true;
	for (size_t k = 0; k < DFW_REASON_COUNT; k++) {
		if (!seen[k])
			continue;
		printf("\n%s: %s.\n", reason_texts[k].name, reason_texts[k].help);
		advise(drops, reason_texts[k].name);
	}
}

static enum exit_status run_drops(const struct invocation *call)
{
	static const struct json_column columns[] = {
		HOST_COLUMN,
		LEFT_COLUMN("TIME", "time", cell_time),
		LEFT_COLUMN("VPORT", "vport", cell_bold),
		TEXT_COLUMN("DIR", "direction"),
		LEFT_COLUMN("PROTO", "proto", cell_packet),
		LEFT_COLUMN("SOURCE", "src", cell_packet),
		LEFT_COLUMN("DESTINATION", "dst", cell_packet),
		LEFT_COLUMN("REASON", "reason", cell_reason),
		TEXT_COLUMN("RULE", "rule"),
		{},
	};
	const struct dfw_context context = context_of(call);
	const char *pcap = given_value(call, "--pcap");
	const bool text = !pcap && !call->json;
	_cleanup_json_ json_t *reply = NULL, *drops = NULL;
	json_t *arguments = given_arguments(call, "drops");
	enum exit_status status;

	if (!given(call, "--last") && !given(call, "--since") && !pcap)
		json_object_set_new(arguments, "last", json_integer(USUAL_LAST));
	json_object_set_new(arguments, "hides",
			    json_boolean(!given(call, "--all") && !given(call, "--reason")));
	ctl_call(&context, "drops", arguments, &reply);
	status = take_call_reply(call, reply, &drops);
	if (status != EXIT_DONE)
		return status;
	status = pcap	? capture_write(pcap, drops)
		 : text ? print_rows_of(call, columns, drops)
			: print_json(json_incref(drops));
	if (json_number(reply, "hidden"))
		fprintf(text ? stdout : stderr,
			"%lld hidden as harmless IPv6 start-up; --all shows them.\n",
			json_number(reply, "hidden"));
	if (text && json_number(reply, "left_out"))
		printf("%lld more came too fast to be recorded; `dfwctl stats` counts them all.\n",
		       json_number(reply, "left_out"));
	if (text && given(call, "--verbose"))
		explain_drops(drops);
	return status;
}

static const struct option_spec drops_options[] = {
	NUMERIC_OPTION,
	{.name = "--all", .help = "also the harmless drops of IPv6's start-up"},
	COUNT_OPTION("--last", "only the newest N (20; with --since all)"),
	DURATION_OPTION("--since", "TIME", "only drops not older than this: 90s, 10m, 2h, 3d",
			.key = "ago_ms"),
	FILTER_OPTIONS,
	TEXT_OPTION("--rule", "RULE", "only drops by this rule: \"tier/name\", or its name"),
	{.name = "--reason",
	 .argument = "REASON",
	 .help = "only for this reason",
	 .check = check_reason,
	 .completion = COMPLETE_REASON},
	{.name = "--verbose",
	 .letter = 'v',
	 .help = "explain each reason, and give advice",
	 .key = "advice"},
	FILE_OPTION("--pcap", "write the start of each packet to a file for Wireshark and tcpdump"),
};

const struct command drops_command = {
	.name = "drops",
	OPTIONS(drops_options),
	.details =
		"In a cluster all hosts are asked. A host keeps the last 16384 drops, also across "
		"a restart of dfwd. In a flood it keeps some drops and counts the others. "
		"The vport with most drops loses its oldest first. A host that is no operator gets "
		"no bytes of other hosts' packets. "
		"Every guest starts IPv6, even if its vport has no IPv6 address. These drops and "
		"the neighbours' solicitations and MLD reports are hidden and counted, unless "
		"--all "
		"or --reason is given. A VM that claims another machine's address is never "
		"hidden.",
	.operation = "drops",
	.run = run_drops,
};
