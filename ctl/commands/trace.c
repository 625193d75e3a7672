// SPDX-License-Identifier: GPL-2.0
/* dfwctl trace: shows how a packet, or each packet of a capture, would be decided. */
#include "ops/trace/frame.h"
#include "ops/trace/trace.h"
#include "ctl/commands/capture_file.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "ctl/commands/policy.h"
#include "policy/language/words.h"
#include "ctl/commands/vports/vport.h"

#define MAX_PACKETS 10000

static const char *check_tcp_flags(const char *value)
{
	if (value[0] && value[strspn(value, TCP_FLAG_LETTERS)] == '\0')
		return NULL;
	return "is not a combination of the flags S, A, F, R, P, U, E, W, such as SA";
}

/* These generate an option for each header field that rules can match, such as --dscp. */
#define FIELD_CHECK(key, keyword, ...)                                              \
	static const char *check_field_##key(const char *value)                     \
	{                                                                           \
		return match_field_parse(match_field_named(keyword), value) < 0     \
			       ? "is not a value of " keyword ", see dfw-policy(5)" \
			       : NULL;                                              \
	}
#define FIELD_OPTION(key, keyword, bits, ip4_bit, ip6_bit, usual, text, ...) \
	VALUE_OPTION("--" keyword, "N", check_field_##key, text " (" #usual ")"),
#define FIELD_GIVEN(key, keyword, ...) \
	if (given(call, "--" keyword)) \
		fprintf(out, " " keyword " %s", given_value(call, "--" keyword));
DFW_MATCH_FIELDS(FIELD_CHECK)

/* Returns the packet's service and header fields from the command line, in the policy language.
 * A number alone is a TCP port. */
static const char *service_given(const struct invocation *call, struct arena *arena)
{
	const char *option = string_or(given_value(call, "--service"), "");
	const char *first = call->nr_arguments == 1 ? call->arguments[0] : option;
	struct memory_stream stream;
	FILE *out = memory_stream_open(&stream);

	if (is_number(first))
		fputs("tcp ", out);
	fputs(first, out);
	for (size_t i = call->nr_arguments == 1; i < call->nr_arguments; i++)
		fprintf(out, "%s%s", i || first[0] ? " " : "", call->arguments[i]);
	DFW_MATCH_FIELDS(FIELD_GIVEN)
	return memory_stream_close(&stream, arena);
}

struct capture {
	struct arena *arena;
	struct string_list frames;
	LIST_OF(size_t) numbers; /* each frame's packet number in the capture file */
	size_t at;
	size_t left_out;
};

static int take_packet(const uint8_t *frame, size_t bytes, bool cut, void *data)
{
	struct capture *capture = data;
	uint8_t whole[FRAME_MAX];

	capture->at++;
	if (cut || bytes < 14 || bytes > FRAME_MAX || capture->frames.nr == MAX_PACKETS) {
		capture->left_out++;
		return 0;
	}
	memcpy(whole, frame, bytes);
	frame_finish_sum(whole, bytes);
	*list_push(capture->arena, &capture->frames) = frame_hex(capture->arena, whole, bytes);
	*list_push(capture->arena, &capture->numbers) = capture->at;
	return 0;
}

static enum exit_status print_hops(const struct invocation *call, const struct trace_hop_list *hops)
{
	const char *separator = "";

	(void)call;
	list_for_each (hop, hops) {
		list_for_each (frame, &hop->frames) {
			printf("%s%s", separator, hop->vport);
			if (hop->host)
				printf("@%s", hop->host);
			puts(frame->direction == DFW_OUT ? ", from the VM:" : ", to the VM:");
			list_for_each (step, &frame->steps)
				printf("  %-12s%s\n", step->step, step->said);
			separator = "\n";
		}
	}
	return EXIT_DONE;
}

/* Adds a frame's row. Unless `numeric`, it has names of vports and services for addresses and
 * ports. */
static void add_frame_row(struct table *table, const struct traced_frame *frame, bool numeric)
{
	const struct traced_end *source = frame->source, *destination = frame->destination;
	struct flow_tuple tuple = {};
	struct flow_names names = {};

	if (source && destination) {
		tuple.src = source->address;
		tuple.sport = SOME_I64(source->port);
		tuple.dst = destination->address;
		tuple.dport = SOME_I64(destination->port);
	}
	if (source && destination && !numeric) {
		names.src_name = source->vport;
		names.dst_name = destination->vport;
		names.service = destination->service;
	}
	table_cell(table, COLOR_NONE, "%llu", (unsigned long long)frame->packet);
	text_cell(table, direction_name(frame->direction));
	text_cell(table, frame->proto);
	tuple_cells(table, &tuple, &names, NULL);
	table_cell(table, frame->verdict == TRACED_PASS ? COLOR_NONE : COLOR_RED, "%s",
		   enum_name(&type_traced_verdict, frame->verdict));
	text_cell(table, reason_name(frame->reason));
	text_cell(table, frame->rule);
}

static enum exit_status print_frames(const struct invocation *call,
				     const struct trace_hop_list *hops)
{
	static const struct column columns[] = {
		NUMBERS("PACKET"),     COLUMN("DIR"),	  COLUMN("PROTO"),  COLUMN("SOURCE"),
		COLUMN("DESTINATION"), COLUMN("VERDICT"), COLUMN("REASON"), COLUMN("RULE"),
	};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);

	list_for_each (hop, hops)
		list_for_each (frame, &hop->frames)
			add_frame_row(table, frame, given(call, "--numeric"));
	return finish_table(table);
}

static bool is_stopped(const struct trace_hop *hop, const struct traced_frame *frame)
{
	return frame->dropped_elsewhere || (frame->verdict != TRACED_PASS && !hop->open);
}

typedef enum exit_status hops_printer(const struct invocation *call,
				      const struct trace_hop_list *hops);

static enum exit_status finish_trace(const struct invocation *call,
				     const struct trace_hop_list *hops, hops_printer *print)
{
	const enum exit_status status =
		call->json ? print_json(record_encode(trace_hop_list, hops)) : print(call, hops);

	list_for_each (hop, hops)
		list_for_each (frame, &hop->frames)
			if (is_stopped(hop, frame) && given(call, "--exit-code"))
				return EXIT_FAILED;
	return status;
}

static enum exit_status trace_capture(const struct invocation *call, struct arena *arena,
				      struct trace_arguments arguments)
{
	struct capture capture = {.arena = arena};
	struct trace_hop_list hops;
	enum exit_status status = capture_read(given_value(call, "--pcap"), take_packet, &capture);

	if (status != EXIT_DONE)
		return status;
	arguments.frames = &capture.frames;
	status = command_invoke(trace_packet, call, arena, &arguments, &hops);
	if (status != EXIT_DONE)
		return status;
	if (capture.left_out)
		print_error("trace: %zu packets are left out: cut by the capture, longer than %d "
			    "bytes, or after the first %d",
			    capture.left_out, FRAME_MAX, MAX_PACKETS);
	list_for_each (hop, &hops) {
		for (size_t i = 0; i < hop->frames.nr && i < capture.numbers.nr; i++)
			hop->frames.items[i].packet = capture.numbers.items[i];
		if (hop->open)
			warn_of_open_vport(hop->vport, hop->host, hop->open);
	}
	return finish_trace(call, &hops, print_frames);
}

/* Whether an end is written in the policy language, as a prefix or a selector is. */
static bool is_set_of_ends(const char *end)
{
	return end && !name_is_machine(end) && strpbrk(end, " /");
}

static enum exit_status run_trace(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	struct trace_hop_list hops;
	struct trace_arguments arguments;
	enum exit_status status = command_arguments(trace_packet, call, &arena, &arguments);

	if (status != EXIT_DONE)
		return status;
	if (arguments.service)
		arguments.service = service_given(call, &arena);
	if (given(call, "--policy") || given(call, "--vports") || given(call, "--inventory") ||
	    is_set_of_ends(arguments.from) || is_set_of_ends(arguments.to))
		return trace_by_policy(call, arguments.service);
	if (given(call, "--pcap"))
		return trace_capture(call, &arena, arguments);
	status = command_invoke(trace_packet, call, &arena, &arguments, &hops);
	if (status != EXIT_DONE)
		return status;
	return finish_trace(call, &hops, print_hops);
}

static const struct option_spec trace_options[] = {
	NUMERIC_OPTION,
	END_OPTION("--from", check_utf8,
		   "the sender; a prefix, \"group G\" or \"tag K=V\" implies --policy"),
	END_OPTION("--to", check_utf8, "the receiver; either end may be a host name"),
	VALUE_OPTION("--network", "NAME", check_network_name,
		     "the packet's network, unless a vport's name implies it"),
	TEXT_OPTION("--service", "SERVICE", "the same as the argument", .rare = true),
	{.name = "--flags",
	 .argument = "FLAGS",
	 .help = "TCP flags, as tcpdump writes them: S, SA, A, FA, R (S)",
	 .check = check_tcp_flags},
	TEXT_OPTION("--query", "NAME", "the packet is a DNS query for this host name, by UDP"),
	COUNT_OPTION("--size", "length of the packet in bytes, IP header included"),
	/* clang-format off */
	DFW_HEADER_FIELDS(FIELD_OPTION)
	VALUE_OPTION("--vlan", "N", check_field_vlan,
		     "the VLAN at an end that is a trunk; 0 is untagged (default: lowest)"),
	/* clang-format on */
	VALUE_OPTION("--policy", "POLICY", check_policy,
		     "ask only the rules of a file, a generation or \"active\"",
		     .completion = COMPLETE_FILE),
	VPORTS_OPTIONS,
	{.name = "--exit-code", .help = "exit with 1 if a packet is dropped or rejected"},
	FILE_OPTION(
		"--pcap",
		"trace the packets of a capture, one after the other, at the vport that --from or "
		"--to names"),
};

const struct command trace_command = {
	.name = "trace",
	.argument = {.name = "SERVICE",
		     .help = "the packet's service, as in a rule: http, \"tcp 5432\", ping; a "
			     "number alone is a TCP port",
		     .key = "service",
		     .optional = true,
		     .repeats = true},
	OPTIONS(trace_options),
	.details = "Runs the active programs at both ends, and changes nothing:\n"
		   "  dfwctl trace --from web1 --to db1 postgresql\n"
		   "With --policy, an end may be a prefix or a selector. The command then judges "
		   "all such packets, and prints one that is allowed and one that is denied.",
	.operation = "trace",
	.run = run_trace,
};
