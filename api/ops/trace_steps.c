// SPDX-License-Identifier: GPL-2.0
#include <dfw/reason.h>

#include "advice.h"
#include "json.h"
#include "api/model/open_reason.h"
#include "duration.h"
#include "api/model/reasons.h"

/* The steps of the datapath. Steps after the deciding one have not run. */
enum trace_step {
	TRACE_VPORT,
	TRACE_HEADERS,
	TRACE_SPOOFGUARD,
	TRACE_RULE,
	TRACE_STATE,
	TRACE_END, /* it passes */
};

/* Returns the step that drops for this reason. */
static enum trace_step step_of_reason(uint32_t reason)
{
	switch (reason) {
	case DFW_REASON_PASSED:
		return TRACE_END;
	case DFW_REASON_NO_VPORT:
	case DFW_REASON_NOT_READY:
	case DFW_REASON_MOVING:
	case DFW_REASON_INTERNAL:
		return TRACE_VPORT;
	case DFW_REASON_SOURCE_MAC:
	case DFW_REASON_DESTINATION_MAC:
	case DFW_REASON_OWN_MAC:
	case DFW_REASON_SOURCE_ADDRESS:
	case DFW_REASON_OWN_ADDRESS:
	case DFW_REASON_MARTIAN:
	case DFW_REASON_LAND:
	case DFW_REASON_ARP_SPOOF:
	case DFW_REASON_ND_SPOOF:
	case DFW_REASON_ROUTER_ADVERTISEMENT:
	case DFW_REASON_DHCP_SERVER:
	case DFW_REASON_DNS_NAME:
	case DFW_REASON_DNS_UNREADABLE:
		return TRACE_SPOOFGUARD;
	case DFW_REASON_RULE:
	case DFW_REASON_DEFAULT:
	case DFW_REASON_REJECTED:
	case DFW_REASON_REJECT_LIMIT:
	case DFW_REASON_REJECT_SILENT:
	case DFW_REASON_NO_SERVER_NAME:
	case DFW_REASON_OTHER_SERVER_NAME:
		return TRACE_RULE;
	case DFW_REASON_TCP_NO_FLOW:
	case DFW_REASON_TCP_WINDOW:
	case DFW_REASON_TCP_ACK:
	case DFW_REASON_TCP_RST:
	case DFW_REASON_TCP_STATE:
	case DFW_REASON_HELLO_SEGMENT:
	case DFW_REASON_SCTP_CHUNK:
	case DFW_REASON_SCTP_NO_FLOW:
	case DFW_REASON_SCTP_TAG:
	case DFW_REASON_ICMP_NO_FLOW:
	case DFW_REASON_ICMP_ERROR:
	case DFW_REASON_FLOW_KILLED:
	case DFW_REASON_FLOW_LIMIT:
	case DFW_REASON_FLOW_MEMORY:
	case DFW_REASON_FLOW_BUSY:
	case DFW_REASON_RATE_LIMIT:
	case DFW_REASON_RULE_LIMIT:
	case DFW_REASON_SOURCE_LIMIT:
	case DFW_REASON_SYN_CHALLENGE:
	case DFW_REASON_SYN_PROVEN:
		return TRACE_STATE;
	}
	return TRACE_HEADERS;
}

/* Appends a step, and takes the reference of `said`. */
static void append_step(json_t *steps, const char *step, json_t *said)
{
	json_array_append_new(steps, json_pack("{s:s, s:o}", "step", step, "said", said));
}

/* Returns the text about the packet's flow. */
static json_t *said_of_flow(const json_t *frame)
{
	const json_t *before = json_object_get(frame, "flow_before");
	const json_t *after = json_object_get(frame, "flow_after");
	char age[DURATION_TEXT_LEN];

	if (json_is_object(before))
		return json_sprintf(
			"known: %s, begun %s ago by %s, %lld packets", json_text(before, "state"),
			duration_text(json_number(before, "age_ms"), age),
			strcmp(json_text_or(before, "initiator", ""), "out") == 0 ? "the vport"
										  : "the other end",
			json_number(before, "packets"));
	return json_string(json_is_object(after) ? "new: this packet begins it" : "none");
}

/* "web1 (web, office)", "10.0.0.1 (no group)" */
static char *hop_end_text(const json_t *end)
{
	const char *vport = json_text(end, "vport");
	char *text = NULL;
	const json_t *group;
	size_t bytes, i;
	FILE *out = open_memstream(&text, &bytes);

	if (!out)
		return NULL;
	fprintf(out, "%s (", vport ? vport : json_text(end, "address"));
	json_array_foreach (json_object_get(end, "groups"), i, group)
		fprintf(out, "%s%s", i ? ", " : "", json_string_value(group));
	fputs(i ? ")" : "in no group)", out);
	fclose(out);
	return text;
}

/* Returns the text about the groups of both ends. */
static json_t *said_of_ends(const json_t *frame)
{
	_cleanup_free_ char *source = hop_end_text(json_object_get(frame, "source"));
	_cleanup_free_ char *destination = hop_end_text(json_object_get(frame, "destination"));

	return json_sprintf("from %s to %s", source ? source : "?",
			    destination ? destination : "?");
}

/* Returns the deciding rule, with its position. */
static json_t *said_of_rule(const json_t *frame)
{
	const char *file = json_text(frame, "file");

	if (!json_text(frame, "rule"))
		return json_string("no rule is consulted");
	if (!json_text(frame, "text"))
		return json_string(json_text(frame, "rule"));
	if (file && json_number(frame, "line"))
		return json_sprintf("%s, %s:%lld: %s", json_text(frame, "rule"), file,
				    json_number(frame, "line"), json_text(frame, "text"));
	return json_sprintf("%s: %s", json_text(frame, "rule"), json_text(frame, "text"));
}

/* Returns the text about the flow's state after the packet. */
static json_t *said_of_state(const json_t *frame)
{
	const json_t *before = json_object_get(frame, "flow_before");
	const json_t *after = json_object_get(frame, "flow_after");
	const char *then = json_text(before, "state"), *now = json_text(after, "state");

	if (!now)
		return json_string("nothing is kept");
	if (then && strcmp(then, now) != 0)
		return json_sprintf("valid; the flow becomes %s", now);
	return json_sprintf("valid; the flow %s %s", then ? "stays" : "is", now);
}

/* Returns the remedy for a dropped frame. */
static json_t *advice(const json_t *hop, const json_t *frame)
{
	const json_t *source = json_object_get(frame, "source");
	const json_t *destination = json_object_get(frame, "destination");
	_cleanup_json_ json_t *drop = json_pack(
		"{s:O, s:O, s:O, s:O*, s:O*, s:O*, s:O*, s:O*}", "vport",
		json_object_get(hop, "vport"), "direction", json_object_get(frame, "direction"),
		"reason", json_object_get(frame, "reason"), "rule", json_object_get(frame, "rule"),
		"proto", json_object_get(frame, "proto"), "src", json_object_get(source, "address"),
		"dst", json_object_get(destination, "address"), "dport",
		json_object_get(destination, "port"));
	_cleanup_arena_ struct arena arena = {};
	struct logged_drop record;

	if (record_decode(logged_drop, drop, &arena, &record) < 0)
		return json_string("");
	return json_string(drop_advice(&arena, &record));
}

/* Says how a host name got its address. */
static json_t *said_of_name(const json_t *name)
{
	if (!json_array_size(json_object_get(name, "learned")) &&
	    json_is_false(json_object_get(name, "resolver")))
		return json_sprintf("no rule names a resolver for the VM, so %s gets no address",
				    json_text_or(name, "name", "?"));
	return json_sprintf(json_array_size(json_object_get(name, "learned"))
				    ? "the VM has learned this address for %s, or for a name that "
				      "the same rules cover"
				    : "the VM has no address for %s: this is the verdict once it "
				      "has looked the name up, with an example address",
			    json_text_or(name, "name", "?"));
}

json_t *trace_steps(const json_t *hop, const json_t *frame)
{
	const uint32_t reason = reason_parse(json_text(frame, "reason"));
	const enum trace_step reached = step_of_reason(reason);
	const char *why = reason_texts[reason].help;
	json_t *steps = json_array();

	append_step(steps, "vport",
		    reached == TRACE_VPORT ? json_string(why)
					   : json_sprintf("policy generation %lld is active",
							  json_number(hop, "generation")));
	if (reached >= TRACE_HEADERS)
		append_step(steps, "headers",
			    json_string(reached == TRACE_HEADERS ? why : "valid"));
	if (reached >= TRACE_SPOOFGUARD)
		append_step(steps, "SpoofGuard",
			    json_string(reached == TRACE_SPOOFGUARD
						? why
						: "no MAC or address is forged"));
	if (reached >= TRACE_RULE) {
		append_step(steps, "flow", said_of_flow(frame));
		if (json_object_get(hop, "name"))
			append_step(steps, "name", said_of_name(json_object_get(hop, "name")));
		if (json_object_get(frame, "source"))
			append_step(steps, "groups", said_of_ends(frame));
		append_step(steps, "rule", said_of_rule(frame));
		if (json_object_get(frame, "server_name") && reason == DFW_REASON_PASSED)
			append_step(steps, "server name",
				    json_string("the connection lasts only if its hello shows a "
						"name of the rule that DNS gave this address"));
	}
	if (reached >= TRACE_STATE)
		append_step(steps, "state",
			    reached == TRACE_STATE ? json_string(why) : said_of_state(frame));
	if (reason == DFW_REASON_PASSED) {
		append_step(steps, "verdict", json_string("pass"));
	} else {
		append_step(steps, "verdict",
			    json_sprintf("%s%s: %s: %s", json_text(frame, "verdict"),
					 json_object_get(frame, "would_drop")
						 ? " in monitor mode, but would drop"
						 : "",
					 reason_texts[reason].name, why));
		append_step(steps, "advice", advice(hop, frame));
	}
	if (json_text(hop, "open"))
		append_step(
			steps, "open",
			json_sprintf("the vport is open, so the packet may pass regardless: %s",
				     open_reason_text(open_reason_parse(json_text(hop, "open")))));
	return steps;
}
