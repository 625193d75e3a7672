// SPDX-License-Identifier: GPL-2.0
/* trace: how the datapath would decide a packet, at both ends. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "addr.h"
#include "ask.h"
#include "capture.h"
#include "ctl/cli/client.h"
#include "frame.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "policy/language/words.h"
#include "policy_file.h"
#include "api/model/reasons.h"
#include "trace_steps.h"
#include "ctl/cli/value.h"
#include "vport.h"
#include "options.h"

#define USUAL_PORT 50000 /* default source port */

/* One end of the packet: a vport, or an address that no vport has. */
struct end {
	const char *given;
	const json_t *vport; /* as `policy-vports` has it; NULL: none */
	struct dfw_addr address;
};

struct trace {
	const struct invocation *call;
	json_t *vports;
	struct end from;
	struct end to;
	json_t *frames; /* in hex */
	bool crafted;
	bool goes_on; /* these frames continue an earlier request */
	json_t *hops; /* the answers of the ends */
};

/* ---- The two ends ---------------------------------------------------------------------------- */

static bool traced_vport_has_address(const json_t *vport, const struct dfw_addr *address)
{
	const json_t *entry;
	struct dfw_addr own;
	size_t i;

	json_array_foreach (json_object_get(vport, "ips"), i, entry)
		if (addr_parse(json_string_value(entry), &own) == 0 &&
		    memcmp(&own, address, sizeof(own)) == 0)
			return true;
	return false;
}

static enum exit_status find_end(const struct trace *trace, const char *option, struct end *end)
{
	const json_t *vport;
	size_t i;
	bool is_address;

	end->given = given_value(trace->call, option);
	if (!end->given)
		return EXIT_DONE;
	is_address = addr_parse(end->given, &end->address) == 0;
	json_array_foreach (json_object_get(trace->vports, "vports"), i, vport)
		if (is_address ? traced_vport_has_address(vport, &end->address)
			       : strcmp(json_text(vport, "name"), end->given) == 0)
			end->vport = vport;
	if (end->vport || is_address)
		return EXIT_DONE;
	complain("trace: %s: there is no vport \"%s\", and it is not an address", option,
		 end->given);
	return EXIT_INPUT;
}

/* Chooses the end's address of that family. Link-local addresses are the last choice. */
static bool choose_address(struct end *end, bool v4)
{
	struct dfw_addr own;
	const json_t *entry;
	bool found = false;
	size_t i;

	if (!end->vport || addr_parse(end->given, &own) == 0)
		return addr_is_v4(&end->address) == v4;
	json_array_foreach (json_object_get(end->vport, "ips"), i, entry) {
		if (addr_parse(json_string_value(entry), &own) < 0 || addr_is_v4(&own) != v4 ||
		    (found && addr_is_link_local6(&own)))
			continue;
		if (!found || addr_is_link_local6(&end->address))
			end->address = own;
		found = true;
	}
	return found;
}

static enum exit_status choose_addresses(struct trace *trace, bool v6_only)
{
	for (int v6 = v6_only; v6 < 2; v6++)
		if (choose_address(&trace->from, !v6) && choose_address(&trace->to, !v6))
			return EXIT_DONE;
	complain("trace: %s and %s have no IP version in common; name one in place of the vport",
		 trace->from.given, trace->to.given);
	return EXIT_INPUT;
}

/* ---- The packet ------------------------------------------------------------------------------ */

#define ASKED_TIER "trace-asks"

/* The texts of the active policy, in which services may have names; "" without one. malloc'd. */
static char *policy_active(const struct invocation *call)
{
	_cleanup_json_ json_t *bundle = NULL;
	struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	unsigned int generation = 0;
	char *text = NULL;

	if (generation_active(call, &generation) == EXIT_DONE && generation &&
	    bundle_saved(call->instance, generation, &bundle) == 0 &&
	    bundle_parse(bundle, &policy, &errors) == 0)
		policy_to_text(policy, &text);
	policy_errors_free(&errors);
	return text ? text : strdup("");
}

/* Parses the service in a rule appended to the policy, so the policy's service names work. */
static enum exit_status read_traced_service(const struct invocation *call, const char *service,
					    struct policy_packet *packet)
{
	_cleanup_free_ char *policy_text = policy_active(call), *text = NULL;
	_cleanup_json_ json_t *bundle = NULL;
	_cleanup_policy_ struct policy *policy = NULL;
	struct policy_errors errors = {};
	int r;

	if (!policy_text ||
	    asprintf(&text, "%s\ntier " ASKED_TIER " {\n\tit: allow in service %s\n}\n",
		     policy_text, service) < 0)
		return no_memory();
	bundle = json_pack("{s:s, s:[{s:s, s:s}]}", "main", "trace", "files", "name", "trace",
			   "text", text);
	r = bundle ? bundle_parse(bundle, &policy, &errors) : -ENOMEM;
	if (r < 0)
		complain("trace: \"%s\" is not a service: %s", service,
			 errors.nr ? errors.list[0].text : strerror(-r));
	else if (!policy_rule_example(policy, policy_rule_id(ASKED_TIER, "it"), packet))
		complain("trace: \"%s\" means every service; name one", service);
	policy_errors_free(&errors);
	return packet->protocol ? EXIT_DONE : EXIT_INPUT;
}

static const char flag_letters[] = "FSRPAUEW";

const char *check_tcp_flags(const char *value)
{
	return value[0] && value[strspn(value, flag_letters)] == '\0'
		       ? NULL
		       : "is not a combination of the flags S, A, F, R, P, U, E, W, such as SA";
}

static uint8_t flags_given(const struct invocation *call)
{
	const char *letters = given_value(call, "--flags");
	uint8_t flags = 0;

	for (const char *letter = letters ? letters : "S"; *letter; letter++)
		flags |= (uint8_t)(1U << (strchr(flag_letters, *letter) - flag_letters));
	return flags;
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
	{.name = "--" keyword,                                               \
	 .argument = "N",                                                    \
	 .help = text " (" #usual ")",                                       \
	 .check = check_field_##key},
#define FIELD_GIVEN(key, keyword, ...) \
	if (given(call, "--" keyword)) \
		fprintf(out, " " keyword " %s", given_value(call, "--" keyword));
DFW_MATCH_FIELDS(FIELD_CHECK)

/* Joins the arguments and the match fields into a malloc'd text, as a rule has them. A number alone
 * is a TCP port. */
static char *service_given(const struct invocation *call)
{
	const char *first = call->nr_arguments == 1 ? call->arguments[0] : "";
	char *text = NULL;
	size_t bytes;
	FILE *out = open_memstream(&text, &bytes);

	if (!out)
		return NULL;
	if (first[0] && !first[strspn(first, "0123456789")])
		fputs("tcp ", out);
	for (size_t i = 0; i < call->nr_arguments; i++)
		fprintf(out, "%s%s", i ? " " : "", call->arguments[i]);
	DFW_MATCH_FIELDS(FIELD_GIVEN)
	fclose(out);
	return text;
}

static void add_frame(json_t *frames, const uint8_t *frame, size_t bytes)
{
	_cleanup_free_ char *text = malloc(2 * bytes + 1);

	for (size_t i = 0; text && i < bytes; i++)
		snprintf(text + 2 * i, 3, "%02x", frame[i]);
	json_array_append_new(frames, json_string(text));
}

static enum exit_status craft_frame(struct trace *trace)
{
	_cleanup_free_ char *service = service_given(trace->call);
	const char *size = given_value(trace->call, "--size");
	struct frame_spec spec = {.service.source_port = USUAL_PORT,
				  .tcp_flags = flags_given(trace->call),
				  .bytes = size ? number_value(size) : 0};
	uint8_t frame[FRAME_MAX];
	enum exit_status status;
	size_t bytes;

	if (!trace->from.given || !trace->to.given || !service || !trace->call->nr_arguments) {
		complain("trace: --from, --to and a service are needed: "
			 "dfwctl trace --from web1 --to db1 tcp 5432");
		return EXIT_INPUT;
	}
	status = read_traced_service(trace->call, service, &spec.service);
	if (status == EXIT_DONE)
		status = choose_addresses(trace, spec.service.protocol == 58);
	if (status != EXIT_DONE)
		return status;
	if (spec.service.protocol == 1 && !addr_is_v4(&trace->to.address)) {
		spec.service.protocol = 58;
		spec.service.icmp_type = 128;
	}
	spec.source = trace->from.address;
	spec.destination = trace->to.address;
	bytes = frame_write(&spec, frame);
	if (!bytes) {
		complain("trace: --size: packets of at most %d bytes can be traced",
			 FRAME_MAX - 14);
		return EXIT_INPUT;
	}
	add_frame(trace->frames, frame, bytes);
	trace->crafted = true;
	return EXIT_DONE;
}

/* ---- Asking ---------------------------------------------------------------------------------- */

static json_t *trace_question(const struct trace *trace, const json_t *vport, const char *direction)
{
	return json_pack("{s:O, s:s*, s:b, s:b, s:O}", "vport", json_object_get(vport, "name"),
			 "direction", direction, "crafted", trace->crafted, "goes_on",
			 trace->goes_on, "frames", trace->frames);
}

/* In a cluster, the host that has the vport answers. */
static enum exit_status ask_once(const struct trace *trace, const json_t *vport,
				 const char *direction, json_t **hop)
{
	_cleanup_json_ json_t *answers = NULL;
	enum exit_status status;
	const json_t *answer;
	size_t i;

	if (!in_cluster(trace->call->instance))
		return client_call(trace->call, "trace", trace_question(trace, vport, direction),
				   hop);
	status = ask_hosts(trace->call, NULL, "trace", trace_question(trace, vport, direction),
			   &answers);
	json_array_foreach (answers, i, answer) {
		json_t *found = json_object_get(answer, "answer");

		if (json_object_size(found) == 0)
			continue;
		json_object_set(found, "host", json_object_get(answer, "host"));
		*hop = json_incref(found);
		return EXIT_DONE;
	}
	if (status == EXIT_DONE)
		complain("trace: none of the hosts that answer has vport %s",
			 json_text(vport, "name"));
	return EXIT_FAILED;
}

/* The first trace of a host waits until its programs are loaded. */
static enum exit_status ask_end(const struct trace *trace, const json_t *vport,
				const char *direction, json_t **hop)
{
	enum exit_status status = ask_once(trace, vport, direction, hop);

	while (status == EXIT_DONE && json_is_true(json_object_get(*hop, "loading"))) {
		json_decref(*hop);
		*hop = NULL;
		usleep(50000);
		status = ask_once(trace, vport, direction, hop);
	}
	return status;
}

static bool all_pass(const json_t *hop)
{
	const json_t *frame;
	bool pass = true;
	size_t i;

	json_array_foreach (json_object_get(hop, "frames"), i, frame)
		pass &= strcmp(json_text(frame, "verdict"), "pass") == 0;
	return pass;
}

static enum exit_status follow_trace(struct trace *trace)
{
	const struct {
		const json_t *vport;
		const char *direction;
	} ends[] = {{trace->from.vport, "out"}, {trace->to.vport, "in"}};
	enum exit_status status = EXIT_DONE;

	for (size_t i = 0; i < 2; i++) {
		json_t *hop = NULL;

		if (!ends[i].vport)
			continue;
		status = ask_end(trace, ends[i].vport, ends[i].direction, &hop);
		if (status != EXIT_DONE)
			return status;
		json_array_append_new(trace->hops, hop);
		if (!all_pass(hop) && !json_text(hop, "open"))
			break;
	}
	return status;
}

/* ---- The packets of a capture ---------------------------------------------------------------- */

#define MAX_PACKETS 10000
/* Limits of one request to dfwd or to another host. */
#define PART_PACKETS 200
#define PART_BYTES   12000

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
	add_frame(capture->frames, whole, bytes);
	json_array_append_new(capture->numbers, json_integer(capture->at));
	return 0;
}

/* Takes the first frames that are left, from *at on. */
static json_t *next_frames_part(const json_t *frames, size_t *at)
{
	json_t *part = json_array();
	size_t bytes = 0;

	while (*at < json_array_size(frames) && json_array_size(part) < PART_PACKETS) {
		json_t *frame = json_array_get(frames, *at);

		bytes += json_string_length(frame) / 2;
		if (json_array_size(part) && bytes > PART_BYTES)
			break;
		json_array_append(part, frame);
		++*at;
	}
	return part;
}

/* *hop has all the answers in one. */
static enum exit_status ask_in_parts(struct trace *trace, const json_t *vport, json_t **hop)
{
	json_t *all = trace->frames;
	enum exit_status status;
	size_t at = 0;

	do {
		json_t *part = NULL;

		trace->frames = next_frames_part(all, &at);
		status = ask_end(trace, vport, NULL, &part);
		json_decref(trace->frames);
		trace->goes_on = true;
		if (status == EXIT_DONE && *hop)
			json_array_extend(json_object_get(*hop, "frames"),
					  json_object_get(part, "frames"));
		else if (status == EXIT_DONE)
			*hop = json_incref(part);
		json_decref(part);
	} while (status == EXIT_DONE && at < json_array_size(all));
	trace->frames = all;
	return status;
}

/* The vport's MAC determines each packet's direction. */
static enum exit_status trace_capture(struct trace *trace, const char *file)
{
	const json_t *vport = trace->from.vport ? trace->from.vport : trace->to.vport;
	struct capture capture = {.frames = trace->frames, .numbers = json_array()};
	enum exit_status status;
	json_t *hop = NULL, *frame;
	size_t i;

	if ((trace->from.given && trace->to.given) || trace->call->nr_arguments) {
		complain("trace: --pcap brings its own packets: give only --from or --to, the "
			 "vport that they pass");
		status = EXIT_INPUT;
	} else {
		status = capture_read(file, take_packet, &capture);
	}
	if (status == EXIT_DONE && capture.left_out)
		complain("trace: %" JSON_INTEGER_FORMAT
			 " packets are left out: cut by the capture, longer than %d bytes, or "
			 "after the first %d",
			 capture.left_out, FRAME_MAX, MAX_PACKETS);
	if (status == EXIT_DONE)
		status = ask_in_parts(trace, vport, &hop);
	json_array_foreach (json_object_get(hop, "frames"), i, frame)
		json_object_set(frame, "packet", json_array_get(capture.numbers, i));
	if (hop)
		json_array_append_new(trace->hops, hop);
	if (json_text(hop, "open"))
		complain_open(json_text(hop, "vport"), json_text(hop, "host"),
			      open_reason_parse(json_text(hop, "open")));
	json_decref(capture.numbers);
	return status;
}

/* ---- All ------------------------------------------------------------------------------------- */

static enum exit_status run_trace(const struct invocation *call)
{
	const char *file = given_value(call, "--pcap");
	struct trace trace = {.call = call, .frames = json_array(), .hops = json_array()};
	enum exit_status status = client_call(call, "policy-vports", NULL, &trace.vports);

	if (status == EXIT_DONE)
		status = find_end(&trace, "--from", &trace.from);
	if (status == EXIT_DONE)
		status = find_end(&trace, "--to", &trace.to);
	if (status == EXIT_DONE && !trace.from.vport && !trace.to.vport) {
		complain("trace: neither end is a vport, so no packet between them passes here");
		status = EXIT_INPUT;
	}
	if (status == EXIT_DONE && file)
		status = trace_capture(&trace, file);
	else if (status == EXIT_DONE)
		status = craft_frame(&trace);
	if (status == EXIT_DONE && !file)
		status = follow_trace(&trace);
	if (status == EXIT_DONE) {
		trace_explain(trace.hops);
		if (call->json)
			status = print_json(json_incref(trace.hops));
		else if (file)
			trace_print_list(json_array_get(trace.hops, 0), call->color);
		else
			trace_print(trace.hops);
	}
	json_decref(trace.hops);
	json_decref(trace.frames);
	json_decref(trace.vports);
	return status;
}

static const struct option_spec trace_options[] = {
	{.name = "--from",
	 .argument = "VPORT|ADDR",
	 .help = "the sender",
	 .completion = COMPLETE_VPORT},
	{.name = "--to",
	 .argument = "VPORT|ADDR",
	 .help = "the receiver",
	 .completion = COMPLETE_VPORT},
	{.name = "--flags",
	 .argument = "FLAGS",
	 .help = "TCP flags, as tcpdump writes them: S, SA, A, FA, R (S)",
	 .check = check_tcp_flags},
	{.name = "--size",
	 .argument = "N",
	 .help = "length of the packet in bytes, IP header included",
	 .check = check_count},
	/* clang-format off */
	DFW_MATCH_FIELDS(FIELD_OPTION)
	/* clang-format on */
	{.name = "--pcap",
	 .argument = "FILE",
	 .help = "trace the packets of a capture, one after the other, at the vport that --from or "
		 "--to names",
	 .check = check_file,
	 .completion = COMPLETE_FILE},
};

static const struct field_spec trace_fields[] = {
	{"vport", "name of the vport"},
	{"host", "its host, in a cluster"},
	{"generation", "the policy generation in force there"},
	{"frames[].direction", "\"out\": from the VM, \"in\": to it"},
	{"frames[].packet", "its number in the file of --pcap, from 1"},
	{"frames[].verdict", "\"pass\", \"drop\" or \"reject\""},
	{"frames[].reason", "the reason, see REASONS"},
	{"frames[].rule", "\"tier/name\" of the rule that decides it, or its flow; null: none"},
	{"frames[].tier", "the rule's tier; null: a default"},
	{"frames[].file", "the file of the policy that has the rule"},
	{"frames[].line", "its line there"},
	{"frames[].text", "the rule in the language"},
	{"frames[].proto", "its protocol"},
	{"frames[].source", "the sender: address, port, vport (null: none), groups"},
	{"frames[].destination", "the receiver, likewise"},
	{"frames[].flow_before", "the packet's flow as it is: state, initiator, half_open, age_ms, "
				 "packets; null: it has none"},
	{"frames[].flow_after", "the flow as it would be after the packet"},
	{"frames[].steps", "array of the steps of the decision: step, said"},
};

const struct command trace_command = {
	.name = "trace",
	.argument = {.name = "SERVICE",
		     .help = "the packet's service, as in a rule: http, \"tcp 5432\", ping; a "
			     "number alone is a TCP port",
		     .optional = true,
		     .repeats = true},
	OPTIONS(trace_options),
	.help = "how a packet would be decided, and why",
	.details = "Runs the programs in force on the current state. Nothing changes: no flow "
		   "begins and nothing is counted. If the other end is a vport too, its host "
		   "traces the packet as well.",
	.json = "An array of objects, one for each vport on the way:",
	FIELDS(trace_fields),
	.run = run_trace,
};
