// SPDX-License-Identifier: GPL-2.0
/* drops: the blocked packets of this host, or of the whole cluster. */
#include <time.h>

#include "libdfw/model/reasons.h"
#include "ops/flows/drops.h"
#include "ctl/commands/capture_file.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

#define USUAL_LAST 20

static void add_time_cell(struct table *table, const char *timestamp)
{
	const time_t then = time_parse_us(timestamp) / 1000000;
	char text[32] = "?";
	struct tm tm;

	if (time(NULL) - then < 12 * 3600)
		strftime(text, sizeof(text), "%H:%M:%S", localtime_r(&then, &tm));
	else if (then)
		strftime(text, sizeof(text), "%b %d %H:%M:%S", localtime_r(&then, &tm));
	text_cell(table, table_is_csv() ? timestamp : text);
}

static void add_packet_cells(struct table *table, const char *vport,
			     const struct event_packet *packet)
{
	const struct flow_tuple *tuple = &packet->tuple;
	_cleanup_arena_ struct arena arena = {};
	const char *detail = packet->name;

	if (packet->quoted)
		detail = arena_printf(&arena, "quotes %s",
				      event_packet_quoted_text(&arena, packet->quoted));
	else if (packet->target)
		detail = arena_printf(&arena, "for %s", packet->target);
	if (packet->arp_sender) {
		const char *sender = packet->arp_sender;

		if (packet->names.src_name && !streq(packet->names.src_name, vport))
			sender = arena_printf(&arena, "%s of %s", sender, packet->names.src_name);
		text_cell(table, "arp");
		table_cell(table, COLOR_NONE, "%s (%s)", sender,
			   string_or(packet->arp_mac, packet->mac));
		text_cell(table, packet->target);
	} else if (event_packet_is_known_by_mac(packet)) {
		table_cell(table, COLOR_NONE, "0x%04x", (unsigned int)packet->ethertype.value);
		text_cell(table, packet->mac);
		text_cell(table, "-");
	} else {
		text_cell(table, tuple->proto);
		tuple_cells(table, tuple, &packet->names, detail);
	}
}

static enum exit_status print_drops(const struct invocation *call,
				    const struct logged_drop_list *drops)
{
	static const struct column columns[] = {
		COLUMN("HOST"),	       COLUMN("TIME"),	 COLUMN("VPORT"),
		COLUMN("DIR"),	       COLUMN("PROTO"),	 COLUMN("SOURCE"),
		COLUMN("DESTINATION"), COLUMN("REASON"), COLUMN("RULE"),
	};
	const bool with_host = drops->nr && drops->items[0].host;
	_cleanup_table_ struct table *table =
		host_table_new(call, columns, ARRAY_SIZE(columns), with_host);

	list_for_each (drop, drops) {
		if (with_host)
			text_cell(table, drop->host);
		add_time_cell(table, drop->head.time);
		if (drop->also_at.nr)
			table_cell(table, COLOR_BOLD, "%s (+%zu)", drop->head.vport,
				   drop->also_at.nr);
		else
			table_cell(table, COLOR_BOLD, "%s", drop->head.vport);
		text_cell(table, event_packet_direction_text(&drop->packet));
		add_packet_cells(table, drop->head.vport, &drop->packet);
		if (drop->packet.would_drop)
			table_cell(table, COLOR_YELLOW, "would drop: %s", drop->packet.reason);
		else
			table_cell(table, COLOR_RED, "%s", drop->packet.reason);
		text_cell(table, drop->packet.rule);
	}
	return finish_table(table);
}

#define MAX_ADVICES 5 /* maximum number of advice lines for one drop reason */

/* If any of the drops has this reason, prints what the reason means, followed by the advice that
 * comes with those drops, without duplicates. */
static void explain_reason(const struct logged_drop_list *drops, const struct reason_text *reason)
{
	_cleanup_arena_ struct arena arena = {};
	struct hash_table said = {};
	bool explained = false;

	list_for_each (drop, drops) {
		if (!streq(drop->packet.reason, reason->name))
			continue;
		if (!explained)
			printf("\n%s: %s.\n", reason->name, reason->help);
		explained = true;
		if (!drop->advice || hash_table_find_name(&said, drop->advice))
			continue;
		hash_table_add_name(&arena, &said, drop->advice, drop);
		if (said.nr <= MAX_ADVICES)
			printf("  Advice: %s.\n", drop->advice);
	}
	if (said.nr > MAX_ADVICES)
		printf("  ... and the same for %zu more.\n", said.nr - MAX_ADVICES);
}

/* Whether a VM has sent from an address that is not its own, as every router does. */
static bool has_foreign_source(const struct logged_drop_list *drops)
{
	list_for_each (drop, drops)
		if (streq(drop->packet.reason, reason_texts[DFW_REASON_SOURCE_ADDRESS].name))
			return true;
	return false;
}

static enum exit_status save_drops(const char *path, const char *vport,
				   const struct logged_drop_list *drops)
{
	struct capture_file file;
	const enum exit_status status = capture_file_open(&file, path, vport);

	if (status != EXIT_DONE)
		return status;
	/* reordercap 4.0 fails on an interface that follows a packet. */
	list_for_each (drop, drops)
		capture_file_interface(&file, drop->head.vport);
	list_for_each (drop, drops) {
		const struct event_packet *event = &drop->packet;
		const struct captured_packet packet = {
			.time_us = time_parse_us(drop->head.time),
			.host = drop->host,
			.vport = drop->head.vport,
			.direction = event_packet_goes(event, DFW_OUT) ? DFW_OUT : DFW_IN,
			.verdict = packet_verdict_of(event->reason, event->would_drop),
			.reason = event->reason,
			.rule = string_or(event->rule, ""),
			.frame_bytes = drop->frame_bytes,
			.frame = drop->frame,
		};

		capture_file_add(&file, &packet);
	}
	return capture_file_close(&file);
}

/* Prints the drops in `result`, or saves them with --output. `reply` counts the further drops
 * that are not listed. */
static enum exit_status show_drops(const struct invocation *call, struct arena *arena,
				   const json_t *reply, json_t *result)
{
	const char *pcap = given_value(call, "--output");
	const bool text = !pcap && !call->json;
	struct logged_drop_list drops;
	struct drop_counts unlisted;
	enum exit_status status = decode_result(&type_logged_drop_list, result, arena, &drops);

	if (status != EXIT_DONE)
		return status;
	status = decode_result(&type_drop_counts, reply, arena, &unlisted);
	if (status != EXIT_DONE)
		return status;
	if (pcap)
		status = save_drops(pcap, given_value(call, "--vport"), &drops);
	else if (text)
		status = print_drops(call, &drops);
	else
		status = print_json(json_incref(result));
	if (unlisted.hidden)
		fprintf(text ? stdout : stderr,
			"%llu hidden as harmless or meant for others; --all shows them.\n",
			(unsigned long long)unlisted.hidden);
	if (text && unlisted.left_out)
		printf("%llu more came too fast to be recorded; `dfwctl stats` counts them all.\n",
		       (unsigned long long)unlisted.left_out);
	if (text && given(call, "--verbose"))
		for (size_t i = 0; i < DFW_REASON_COUNT; i++)
			explain_reason(&drops, &reason_texts[i]);
	else if (text && !table_is_csv() && has_foreign_source(&drops))
		puts("A VM may send only from its own addresses: a router needs a profile with "
		     "`guard-address off`.\n--verbose gives advice for each VM.");
	return status;
}

static enum exit_status run_drops(const struct invocation *call)
{
	const struct dfw_context context = context_of(call);
	_cleanup_json_ json_t *reply = NULL, *result = NULL;
	_cleanup_arena_ struct arena arena = {};
	struct drops_arguments arguments;
	enum exit_status status = command_arguments(drops, call, &arena, &arguments);

	if (status != EXIT_DONE)
		return status;
	if (!given(call, "--last") && !given(call, "--since") && !given(call, "--output"))
		arguments.last = USUAL_LAST;
	arguments.hides = !given(call, "--all") && !arguments.reason;
	ctl_call(&context, "drops", operation_encode_arguments(&operation_drops, &arguments),
		 &reply);
	status = take_call_reply(call, reply, &result);
	if (status != EXIT_DONE)
		return status;
	return show_drops(call, &arena, reply, result);
}

static const struct option_spec drops_options[] = {
	NUMERIC_OPTION,
	{.name = "--all",
	 .help = "include harmless drops: IPv6 autoconfiguration, and frames for other machines"},
	COUNT_OPTION("--last", "only the most recent N (default: 20, or all with --since)"),
	SINCE_OPTION,
	BEFORE_OPTION,
	FILTER_OPTIONS,
	HOST_OPTION,
	{.name = "--reason",
	 .argument = "REASON",
	 .help = "only for this reason",
	 .check = check_reason,
	 .completion = COMPLETE_REASON},
	{.name = "--verbose",
	 .letter = 'v',
	 .help = "explain each reason, and give advice",
	 .key = "advice"},
	FILE_OPTION("--output",
		    "write the start of each packet to a file for Wireshark and tcpdump"),
};

const struct command drops_command = {
	.name = "drops",
	OPTIONS(drops_options),
	.details = "Each host keeps its last 16384 drops, and a sample during a flood. Only "
		   "operator hosts receive packet contents from other hosts.",
	.operation = "drops",
	.run = run_drops,
};
