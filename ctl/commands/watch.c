// SPDX-License-Identifier: GPL-2.0
#include <signal.h>

#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"

static volatile sig_atomic_t interrupted;

static void interrupt(int signal)
{
	(void)signal;
	interrupted = 1;
}

/* Whether print_rest() omits `key`: it has a column, or adds little if the event has `with`. */
static bool left_out(const json_t *event, const char *key)
{
	static const struct {
		const char *key;
		const char *with;
	} keys[] = {
		{"time", "time"},    {"event", "event"},     {"vport", "vport"},
		{"src", "src"},	     {"sport", "src"},	     {"dst", "src"},
		{"dport", "src"},    {"seq", "seq"},	     {"direction", "direction"},
		{"proto", "proto"},  {"mac", "src"},	     {"ethertype", "src"},
		{"rule_id", "rule"}, {"generation", "rule"}, {"src_name", "src"},
		{"dst_name", "src"}, {"service", "src"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (strcmp(keys[i].key, key) == 0)
			return json_object_get(event, keys[i].with);
	return false;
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
static void print_rest(const json_t *event)
{
	const char *key, *inner_key;
	json_t *value, *inner;

	json_object_foreach ((json_t *)event, key, value) {
		char prefix[64];

		if (left_out(event, key))
			continue;
		snprintf(prefix, sizeof(prefix), "%s.", key);
		print_value("", key, value);
		json_object_foreach (value, inner_key, inner)
			print_value(prefix, inner_key, inner);
	}
}

static void print_event(const struct invocation *call, const json_t *event)
{
	const char *time = strchr(json_text_or(event, "time", ""), 'T');
	char source[END_TEXT_LEN], destination[END_TEXT_LEN];

	/* "12:34:56.789" of "2026-01-31T12:34:56.789012Z". */
	printf("%-12.12s", time ? time + 1 : "");
	printf(call->color ? "  \033[1m%-14s\033[0m" : "  %-14s",
	       json_text_or(event, "event", "?"));
	printf("  %-12s  %-3s  %-5s", json_text_or(event, "vport", "-"),
	       json_text_or(event, "direction", "-"), json_text_or(event, "proto", "-"));
	if (json_text(event, "src"))
		printf("  %21s > %-21s", end_text(event, "src", source),
		       end_text(event, "dst", destination));
	print_rest(event);
	putchar('\n');
}

static int show_event(json_t *event, void *data)
{
	const struct invocation *call = data;

	if (!event)
		return interrupted;
	if (json_text(event, "note"))
		complain("watch: %s", json_text(event, "note"));
	else if (!call->json)
		print_event(call, event);
	else if (json_dumpf(event, stdout, JSON_COMPACT) == 0)
		putchar('\n');
	/* A pipe's reader wants each event as it comes. */
	return fflush(stdout) != 0;
}

static enum exit_status run_watch(const struct invocation *call)
{
	const struct sigaction action = {.sa_handler = interrupt};
	_cleanup_json_ json_t *reply = NULL, *none = NULL;
	struct dfw_context context = context_of(call);

	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
	context.each = show_event;
	context.data = (void *)call;
	ctl_call(&context, "watch", given_arguments(call, "watch"), &reply);
	return take_call_reply(call, reply, &none);
}

static const struct option_spec watch_options[] = {
	NUMERIC_OPTION,
	{.name = "--flows", .help = "flows that begin, are confirmed, live on or end"},
	{.name = "--verdicts", .help = "verdicts of rules with `log`"},
	{.name = "--drops", .help = "blocked packets"},
	FILTER_OPTIONS,
	TEXT_OPTION("--host", "HOST", "only the events of that host"),
	COUNT_OPTION("--count", "end after N events"),
	SECONDS_OPTION("--seconds", "N", "end after N seconds", .key = "ms"),
};

const struct command watch_command = {
	.name = "watch",
	OPTIONS(watch_options),
	.help = "events as they come, until interrupted",
	.details = "Without --flows, --verdicts and --drops all events are shown, among them "
		   "learned addresses and those of dfwd itself. When dfwd ends, watch waits until "
		   "it starts again. The events of other hosts come once a second, at most 4096 of "
		   "each host; watch counts the others on stderr.",
	.operation = "watch",
	.run = run_watch,
};
