// SPDX-License-Identifier: GPL-2.0
#include <netinet/in.h>

#include <dfw/server_name.h>

#include "addr.h"
#include "util.h"
#include "policy/language/words.h"
#include "view_json.h"
#include "view_pins.h"

static const char *const helper_names[] = {
	[DFW_HELPER_TFTP] = "tftp",
	[DFW_HELPER_FTP] = "ftp",
	[DFW_HELPER_FTP_BACK] = "ftp-active",
	[DFW_HELPER_SIP] = "sip",
	[DFW_HELPER_SIP_STREAM] = "sip-stream",
	[DFW_HELPER_SIP_BACK] = "sip-answer",
};

/* Adds the helper and its service, by which the rules decide the flow. */
static void add_helper_json(json_t *json, const struct view_flow *flow, const char *name)
{
	const uint8_t protocol = dfw_asked_protocol(&flow->key, &flow->flow);
	char text[16];

	json_object_set_new(json, "helper", json_string(name));
	json_object_set_new(json, "asked_proto", json_string(protocol_name(protocol, text)));
	json_object_set_new(json, "asked_port", json_integer(dfw_asked_port(&flow->flow)));
}

/* Returns the match fields that are packed into `word`, by their keys. */
static json_t *match_fields_json(uint16_t word)
{
	json_t *json = json_object();

	for (const struct header_field *field = match_fields; field < &match_fields[DFW_FIELD_VLAN];
	     field++)
		json_object_set_new(json, field->key, json_integer(match_field_value(field, word)));
	return json;
}

json_t *flow_to_json(const struct view_flow *flow, const char *vport, const char *rule)
{
	const uint32_t helper = flow->flow.flags >> DFW_FLOW_HELPER_SHIFT;
	const struct dfw_leg *orig = &flow->flow.legs[DFW_ORIG];
	const struct dfw_leg *reply = &flow->flow.legs[DFW_REPLY];
	const struct dfw_flow_key *key = &flow->key;
	const bool icmp = key->protocol == IPPROTO_ICMP || key->protocol == IPPROTO_ICMPV6;
	const bool out = flow->flow.initiator == DFW_OUT;
	const int local_port = icmp ? 0 : key->local_port,
		  remote_port = icmp ? 0 : key->remote_port;
	char source[ADDR_TEXT_LEN], destination[ADDR_TEXT_LEN], protocol[16];
	json_t *json = json_pack(
		"{s:s, s:s, s:s, s:s, s:i, s:s, s:i, s:s, s:s, s:I, s:{s:I, s:I}, s:{s:I, s:I}, "
		"s:I, s:I, s:I}",
		"vport", vport, "proto", protocol_name(flow->key.protocol, protocol), "initiator",
		direction_name(flow->flow.initiator), "src",
		addr_format(out ? &key->local : &key->remote, source), "sport",
		out ? local_port : remote_port, "dst",
		addr_format(out ? &key->remote : &key->local, destination), "dport",
		out ? remote_port : local_port, "state", flow_state_name(flow->flow.state), "rule",
		rule, "generation", (json_int_t)flow->flow.generation, "packets", "orig",
		(json_int_t)orig->packets, "reply", (json_int_t)reply->packets, "bytes", "orig",
		(json_int_t)orig->bytes, "reply", (json_int_t)reply->bytes, "age_ms",
		(json_int_t)flow->age_ms, "idle_ms", (json_int_t)flow->idle_ms, "expires_ms",
		(json_int_t)flow->expires_ms);

	/* The high byte of remote_port names the asking end; see struct dfw_flow_key. */
	if (icmp) {
		json_object_set_new(json, "icmp_id", json_integer(flow->key.local_port));
		json_object_set_new(json, "icmp_type", json_integer(key->remote_port & 0xff));
	}
	if (helper < ARRAY_SIZE(helper_names) && helper_names[helper])
		add_helper_json(json, flow, helper_names[helper]);
	if (dfw_fields_known(dfw_flow_fields(&flow->flow)))
		json_object_set_new(json, "fields",
				    match_fields_json(dfw_flow_fields(&flow->flow)));
	if (flow->flow.on_change == DFW_ON_CHANGE_MONITORED)
		json_object_set_new(json, "would_drop", json_true());
	if (flow->name)
		json_object_set_new(json, "name", json_string(flow->name));
	if (dfw_hello_undecided(dfw_flow_hello(&flow->flow)))
		json_object_set_new(json, "undecided", json_true());
	if (flow->key.vlan)
		json_object_set_new(json, "vlan", json_integer(flow->key.vlan));
	return json;
}
