// SPDX-License-Identifier: GPL-2.0
/* The command `watch`: prints each event on a line, as it comes. */
#include "ops/flows/watch.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

/* Returns a copy of the event with only the fields to print as KEY=VALUE at the end of its line.
 * Fields that have their own column, or would be redundant, are cleared. */
static struct event_record rest_of(const struct event_record *event)
{
	struct event_record rest = *event;
	struct event_packet *packet = &rest.packet;

	rest.head = (struct event_head){};
	packet->direction = NULL;
	packet->names = (struct flow_names){.network = event->packet.names.network};
	packet->tuple = (struct flow_tuple){
		.icmp_type = event->packet.tuple.icmp_type,
		.icmp_id = event->packet.tuple.icmp_id,
	};
	rest.ifindex = 0;
	if (!event_packet_is_known_by_mac(&event->packet)) {
		rest.frame_bytes = 0;
		packet->mac = packet->dst_mac = NULL;
		packet->ethertype.set = false;
	}
	if (packet->rule) {
		packet->rule_id.set = false;
		packet->generation.set = false;
	}
	return rest;
}

static void print_value(const char *prefix, const char *key, const json_t *value)
{
	const char *text = json_string_value(value);

	if (json_is_integer(value))
		printf(" %s%s=%lld", prefix, key, json_integer_value(value));
	else if (json_is_boolean(value))
		printf(" %s%s=%s", prefix, key, json_is_true(value) ? "yes" : "no");
	else if (text && text[0])
		printf(" %s%s=%s", prefix, key, text);
}

/* Prints the members that have no column: "action=drop rule=app/web-in packets.orig=3". */
static void print_rest(const struct event_record *event)
{
	const struct event_record rest = rest_of(event);
	_cleanup_json_ json_t *members = record_encode(event_record, &rest);
	const char *key, *inner_key;
	json_t *value, *inner;

	json_object_foreach (members, key, value) {
		char prefix[64];

		snprintf(prefix, sizeof(prefix), "%s.", key);
		print_value("", key, value);
		json_object_foreach (value, inner_key, inner)
			print_value(prefix, inner_key, inner);
	}
}

static void print_event(const struct invocation *call, const struct event_record *event)
{
	const struct event_packet *packet = &event->packet;
	const char *time = strchr(event->head.time, 'T');
	char source[END_TEXT_LEN], destination[END_TEXT_LEN];

	/* Print only "12:34:56.789" of "2026-01-31T12:34:56.789012Z". */
	printf("%-12.12s", time ? time + 1 : "");
	printf(call->color ? "  \033[1m%-14s\033[0m" : "  %-14s",
	       string_or(enum_name(&type_event_kind, event->head.kind), "?"));
	printf("  %-12s  %-3s  %-5s", event->head.vport[0] ? event->head.vport : "-",
	       event_packet_direction_text(packet), string_or(packet->tuple.proto, "-"));
	if (packet->tuple.src)
		printf("  %21s > %-21s", source_text(&packet->tuple, &packet->names, source),
		       destination_text(&packet->tuple, &packet->names, destination));
	print_rest(event);
	putchar('\n');
}

static int show_event(json_t *json, void *data)
{
	_cleanup_arena_ struct arena scratch = {};
	const struct invocation *call = data;
	struct event_record event;

	if (!json || decode_result(&type_event_record, json, &scratch, &event) != EXIT_DONE)
		return was_interrupted;
	if (event.note)
		print_error("watch: %s", event.note);
	else if (!call->json)
		print_event(call, &event);
	else if (json_dumpf(json, stdout, JSON_COMPACT) == 0)
		putchar('\n');
	/* A pipe's reader wants each event as it comes. */
	return fflush(stdout) != 0;
}

static enum exit_status run_watch(const struct invocation *call)
{
	_cleanup_json_ json_t *reply = NULL;
	struct dfw_context context = context_of(call);

	catch_interrupts();
	context.each = show_event;
	context.data = (void *)call;
	ctl_call(&context, "watch", given_arguments(call, "watch"), &reply);
	return take_call_reply(call, reply, NULL);
}

static const struct option_spec watch_options[] = {
	NUMERIC_OPTION,
	{.name = "--flows", .help = "new, confirmed, active and closed flows"},
	{.name = "--verdicts", .help = "verdicts of rules with `log`"},
	{.name = "--drops", .help = "blocked packets"},
	FILTER_OPTIONS,
	TEXT_OPTION("--host", "HOST", "only the events of that host"),
	COUNT_OPTION("--count", "end after N events"),
	DURATION_OPTION("--for", "DURATION", "end after this time", .key = "ms"),
	SECONDS_OPTION("--seconds", "N", "like --for, with fractions", .key = "ms", .rare = true),
};

const struct command watch_command = {
	.name = "watch",
	OPTIONS(watch_options),
	.help = "stream events until interrupted",
	.details = "By default, all EVENTS of dfwd(8) are shown, with times in UTC. Each other "
		   "host sends at most 4096 a second.",
	.operation = "watch",
	.run = run_watch,
};
