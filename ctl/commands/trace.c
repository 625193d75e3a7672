// SPDX-License-Identifier: GPL-2.0
#include "api/model/open_reason.h"
#include "api/ops/frame.h"
#include "capture.h"
#include "ctl/cli/client.h"
#include "ctl/cli/columns.h"
#include "ctl/cli/options.h"
#include "policy/language/words.h"
#include "vport.h"

#define MAX_PACKETS 10000

const char *check_tcp_flags(const char *value)
{
	return value[0] && value[strspn(value, TCP_FLAG_LETTERS)] == '\0'
		       ? NULL
		       : "is not a combination of the flags S, A, F, R, P, U, E, W, such as SA";
}

/* An option for each row of DFW_MATCH_FIELDS. */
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

/* Joins the arguments and the match fields into a malloc'd text, as a rule has them. A number alone
 * is a TCP port. */
static char *service_given(const struct invocation *call)
{
	const char *option = given_value(call, "--service") ?: "";
	const char *first = call->nr_arguments == 1 ? call->arguments[0] : option;
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	if (!out)
		return NULL;
	if (is_number(first))
		fputs("tcp ", out);
	fputs(first, out);
	for (size_t i = call->nr_arguments == 1; i < call->nr_arguments; i++)
		fprintf(out, "%s%s", i || first[0] ? " " : "", call->arguments[i]);
	DFW_MATCH_FIELDS(FIELD_GIVEN)
	fclose(out);
	return text;
}

struct capture {
	json_t *frames;
	json_t *numbers; /* the numbers of those packets in the file */
	json_int_t at;
	json_int_t left_out;
};

static int take_packet(const uint8_t *frame, size_t bytes, bool cut, void *data)
{
	struct capture *capture = data;
	uint8_t whole[FRAME_MAX];

	capture->at++;
	if (cut || bytes < 14 || bytes > FRAME_MAX ||
	    json_array_size(capture->frames) == MAX_PACKETS) {
		capture->left_out++;
		return 0;
	}
	memcpy(whole, frame, bytes);
	frame_finish_sum(whole, bytes);
	json_array_append_new(capture->frames, frame_hex(whole, bytes));
	json_array_append_new(capture->numbers, json_integer(capture->at));
	return 0;
}

static void trace_print(const json_t *hops)
{
	const json_t *hop, *frame, *step;
	size_t i, k, n;

	json_array_foreach (hops, i, hop) {
		const char *host = json_text(hop, "host");

		json_array_foreach (json_object_get(hop, "frames"), k, frame) {
			printf("%s%s%s%s, %s:\n", i + k ? "\n" : "", json_text(hop, "vport"),
			       host ? "@" : "", host ? host : "",
			       strcmp(json_text_or(frame, "direction", ""), "out") == 0
				       ? "from the VM"
				       : "to the VM");
			json_array_foreach (json_object_get(frame, "steps"), n, step)
				printf("  %-12s%s\n", json_text(step, "step"),
				       json_text(step, "said"));
		}
	}
}

/* A vport and a service stand for address and port, unless the frame is "numeric". */
static void cell_hop_end(struct table *table, const json_t *frame, const char *key)
{
	const json_t *end = json_object_get(frame, key);
	const json_t *names = json_object_get(frame, "numeric") ? NULL : end;
	_cleanup_json_ json_t *item =
		json_pack("{s:s*, s:I, s:s*, s:s*}", "dst", json_text(end, "address"), "dport",
			  json_number(end, "port"), "dst_name", json_text(names, "vport"),
			  "service", json_text(names, "service"));

	cell_end(table, item, "dst");
}

static void cell_verdict(struct table *table, const json_t *frame, const char *key)
{
	const char *verdict = json_text_or(frame, key, "?");

	table_cell(table, strcmp(verdict, "pass") == 0 ? COLOR_NONE : COLOR_RED, "%s", verdict);
}

static enum exit_status print_capture(const struct invocation *call, json_t *hops,
				      const struct capture *capture)
{
	static const struct json_column columns[] = {
		RIGHT_COLUMN("PACKET", "packet", cell_number),
		TEXT_COLUMN("DIR", "direction"),
		TEXT_COLUMN("PROTO", "proto"),
		LEFT_COLUMN("SOURCE", "source", cell_hop_end),
		LEFT_COLUMN("DESTINATION", "destination", cell_hop_end),
		LEFT_COLUMN("VERDICT", "verdict", cell_verdict),
		TEXT_COLUMN("REASON", "reason"),
		TEXT_COLUMN("RULE", "rule"),
		{},
	};
	json_t *hop = json_array_get(hops, 0), *frame;
	size_t i;

	json_array_foreach (json_object_get(hop, "frames"), i, frame) {
		json_object_set(frame, "packet", json_array_get(capture->numbers, i));
		if (given(call, "--numeric") && !call->json)
			json_object_set_new(frame, "numeric", json_true());
	}
	if (capture->left_out)
		complain("trace: %lld packets are left out: cut by the capture, longer than %d "
			 "bytes, or after the first %d",
			 capture->left_out, FRAME_MAX, MAX_PACKETS);
	if (json_text(hop, "open"))
		complain_open(json_text(hop, "vport"), json_text(hop, "host"),
			      open_reason_parse(json_text(hop, "open")));
	return call->json ? print_json(json_incref(hops))
			  : print_rows_of(call, columns, json_object_get(hop, "frames"));
}

static enum exit_status run_trace(const struct invocation *call)
{
	const char *file = given_value(call, "--pcap");
	_cleanup_free_ char *service =
		call->nr_arguments || given(call, "--service") ? service_given(call) : NULL;
	_cleanup_json_ json_t *frames = file ? json_array() : NULL, *numbers = json_array();
	_cleanup_json_ json_t *hops = NULL, *arguments = given_arguments(call, "trace");
	struct capture capture = {.frames = frames, .numbers = numbers};
	enum exit_status status = file ? capture_read(file, take_packet, &capture) : EXIT_DONE;

	json_object_set_new(arguments, "service", json_string_nocheck(service));
	json_object_set(arguments, "frames", frames);
	status = status ?: call_operation(call, "trace", json_incref(arguments), &hops);
	if (status != EXIT_DONE || file)
		return status ?: print_capture(call, hops, &capture);
	if (call->json)
		return print_json(json_incref(hops));
	trace_print(hops);
	return EXIT_DONE;
}

static const struct option_spec trace_options[] = {
	NUMERIC_OPTION,
	END_OPTION("--from", check_utf8, "the sender"),
	END_OPTION("--to", check_utf8, "the receiver; either end may be a host name"),
	VALUE_OPTION("--network", "NAME", check_network_name,
		     "the packet's network, unless the name of a vport tells it"),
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
		     "the VLAN at an end that is a trunk; 0 is untagged (its lowest)"),
	/* clang-format on */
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
	.details = "Runs the active programs on the current state. Nothing changes: no flow begins "
		   "and nothing is counted. If the other end is a vport too, its host traces the "
		   "packet as well.",
	.operation = "trace",
	.run = run_trace,
};
