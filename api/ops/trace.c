// SPDX-License-Identifier: GPL-2.0
/* trace: how the datapath would decide a packet, at both ends. */
#include <ctype.h>
#include <netinet/in.h>

#include "addr.h"
#include "advice.h"
#include "api/control/request.h"
#include "frame.h"
#include "instance.h"
#include "naming.h"

#define USUAL_PORT    50000 /* default source port */
#define LOADING_MS    50
#define LOADING_TRIES 2400
/* Limits of one request to dfwd or to another host. */
#define PART_PACKETS 200
#define PART_BYTES   12000

/* One end of the packet: a vport, or an address that no vport has. */
struct end {
	const char *given;
	bool is_address;
	struct dfw_addr address;
	struct vport_spec vport; /* without tags; an empty name: none */
	const struct end *other;
	bool names_vlan; /* the packet has `vlan` here, and not the vport's usual one */
	uint16_t vlan;
	const char *name; /* the host name that was given, or NULL */
	uint64_t space;	  /* the packet's address space */
};

/* ---- The two ends ---------------------------------------------------------------------------- */

/* Takes the vport if the end means it, and returns 1 if no other can fit better. An address that
 * vports may share belongs to the first of them, but not to the other end. */
static int find_end_vport(const struct vport_spec *spec, void *data)
{
	struct end *end = data;
	const struct policy_vport vport = vport_of_spec(spec);
	const bool exact = end->is_address ? spec_has(spec, &end->address)
					   : strcmp(spec->name, end->given) == 0;

	if (end->is_address && !vport_in_space(&vport, end->space))
		return 0;
	if (exact ||
	    (end->is_address && !end->vport.name[0] && spec_has_within(spec, &end->address) &&
	     strcmp(spec->name, end->other->given ?: "") != 0)) {
		end->vport = *spec;
		end->vport.nr_tags = 0;
	}
	return exact;
}

/* Finds the vport of an end, if `key` gives one. Returns 0 or fail(). */
static int find_end(const char *instance, const char *key, struct end *end)
{
	int r;

	if (!end->given)
		return 0;
	r = naming_each_with(instance, end->is_address ? NULL : end->given, find_end_vport, end);
	if (r < 0 || !instance_exists(instance))
		return pins_fail(instance, NULL, r < 0 ? r : -ENOENT);
	if (end->vport.name[0] || end->is_address)
		return 0;
	/* A vport's name has no dot, and a mistyped address ends in a digit. */
	if (strchr(end->given, '.') && policy_name_valid(end->given) &&
	    !isdigit((unsigned char)strrchr(end->given, '.')[1])) {
		end->name = end->given;
		return 0;
	}
	return fail(
		-EINVAL,
		"trace: --%s: there is no vport \"%s\", and it is not an address or a host name",
		key, end->given);
}

/* Whether the end is a vport that is not in the space. */
static bool end_is_outside(const struct end *end, uint64_t space)
{
	const struct policy_vport vport = vport_of_spec(&end->vport);

	return end->vport.name[0] && !vport_in_space(&vport, space);
}

/* Returns the space of `network`, or else the first one that the ends' vports have in common. A
 * trunk's lowest VLAN comes first. DFW_SPACE_ALL: there is none. */
static uint64_t choose_space(const struct end *ends, const char *network)
{
	const struct vport_spec *spec = &ends[!ends[0].vport.name[0]].vport;

	for (size_t i = 0; i <= (network ? 0 : spec->nr_spaces); i++) {
		uint64_t space = i ? spec->spaces[i - 1]
				   : dfw_space_of(&spec->by_vlan, vlans_next(&spec->vlans, 0));

		/* A local network is meant on the vport's host. */
		if (network)
			space = network_space(network, NULL);
		for (size_t k = 0; network && k < spec->nr_networks; k++)
			if (strcmp(spec->networks[k].name, network) == 0)
				space = dfw_space_of(&spec->by_vlan, spec->networks[k].vlan);
		if (!end_is_outside(&ends[0], space) && !end_is_outside(&ends[1], space))
			return space;
	}
	return DFW_SPACE_ALL;
}

/* Finds both ends: first the names, which tell the space, and then the addresses. Returns 0 or
 * fail(). */
static int find_ends(const char *instance, const char *network, struct end *ends)
{
	static const char *const keys[] = {"from", "to"};
	int r = 0;

	if (network && !policy_network_valid(network))
		return fail(-EINVAL, "trace: \"%s\" is not the name of a network", network);
	for (int i = 0; i < 2; i++) {
		ends[i].is_address =
			ends[i].given && addr_parse(ends[i].given, &ends[i].address) == 0;
		if (r == 0 && !ends[i].is_address)
			r = find_end(instance, keys[i], &ends[i]);
	}
	ends[0].space = ends[1].space = choose_space(ends, network);
	if (r == 0 && !ends[0].space)
		return network ? fail(-EINVAL, "trace: a vport is not in the address space of %s",
				      network)
			       : fail(-EINVAL,
				      "trace: %s and %s are in different address spaces, so no "
				      "packet of one reaches the other",
				      ends[0].given, ends[1].given);
	for (int i = 0; i < 2 && r == 0; i++)
		if (ends[i].is_address)
			r = find_end(instance, keys[i], &ends[i]);
	return r;
}

/* Returns the lowest VLAN of the end's vport that is in the packet's space; 0: none is. */
static uint16_t vlan_of_end(const struct end *end)
{
	uint16_t vlan = 0;

	do
		vlan = vlans_next(&end->vport.vlans, vlan);
	while (vlan && dfw_space_of(&end->vport.by_vlan, vlan) != end->space);
	return vlan;
}

/* Chooses the end's address of that family. Link-local addresses are the last choice. */
static bool choose_address(struct end *end, bool v4)
{
	const struct vport_spec *vport = &end->vport;
	bool found = false;

	if (end->is_address)
		return addr_is_v4(&end->address) == v4;
	for (size_t i = 0; i < vport->nr_addresses + vport->nr_prefixes; i++) {
		const struct dfw_addr *own =
			i < vport->nr_addresses ? &vport->addresses[i]
						: &vport->prefixes[i - vport->nr_addresses].address;

		if (addr_is_v4(own) != v4)
			continue;
		if (!found || (addr_is_link_local6(&end->address) && !addr_is_link_local6(own)))
			end->address = *own;
		found = true;
	}
	return found;
}

/* ---- The packet ------------------------------------------------------------------------------ */

/* Appends the packet that the arguments describe to `frames`. Returns 0 or fail(). */
static int craft_frame(const char *instance, const json_t *arguments, struct end *from,
		       struct end *to, json_t *frames)
{
	const char *text = json_text(arguments, "service");
	const char *flags = json_text_or(arguments, "flags", "S");
	struct frame_spec spec = {.service.source_port = USUAL_PORT,
				  .bytes = (uint32_t)json_number(arguments, "size")};
	_cleanup_policy_ struct policy *service = NULL;
	uint8_t frame[FRAME_MAX];
	size_t bytes;
	int v6, r;

	if (!from->given || !to->given || !text)
		return fail(-EINVAL, "trace: --from, --to and a service are needed: "
				     "dfwctl trace --from web1 --to db1 tcp 5432");
	for (int bit = 0; bit < 8; bit++)
		spec.tcp_flags |= strchr(flags, TCP_FLAG_LETTERS[bit]) ? 1U << bit : 0;
	r = naming_service(instance, text, &service);
	if (r < 0)
		return fail(r, "trace: %s", failure_text(r));
	if (!policy_rule_example(service, SERVICE_RULE, &spec.service) || !spec.service.protocol)
		return fail(-EINVAL, "trace: \"%s\" means every service; name one", text);
	spec.query = json_text(arguments, "query");
	if (spec.query && (!policy_name_valid(spec.query) || spec.service.protocol != IPPROTO_UDP))
		return fail(-EINVAL,
			    "trace: --query needs a host name, and a service such as \"udp 53\"");
	for (v6 = spec.service.protocol == IPPROTO_ICMPV6; v6 < 2; v6++)
		if (choose_address(from, !v6) && choose_address(to, !v6))
			break;
	if (v6 == 2)
		return fail(-EINVAL,
			    "trace: %s and %s have no IP version in common; name one in place of "
			    "the vport",
			    from->given, to->given);
	if (spec.service.protocol == IPPROTO_ICMP && v6) {
		spec.service.protocol = IPPROTO_ICMPV6;
		spec.service.icmp_type = 128;
	}
	from->vlan = to->vlan = spec.service.vlan;
	from->names_vlan = spec.service.names_vlan && vlans_next(&from->vport.vlans, 0);
	to->names_vlan = spec.service.names_vlan && vlans_next(&to->vport.vlans, 0);
	if (spec.service.vlan && !from->names_vlan && !to->names_vlan)
		return fail(-EINVAL,
			    "trace: neither end is a trunk, so the packet has no VLAN there");
	spec.source = from->address;
	spec.destination = to->address;
	bytes = frame_write(&spec, frame);
	if (!bytes)
		return fail(-EINVAL, "trace: --size: packets of at most %d bytes can be traced",
			    FRAME_MAX - 14);
	return json_array_append_new(frames, frame_hex(frame, bytes)) < 0 ? -ENOMEM : 0;
}

/* ---- Asking ---------------------------------------------------------------------------------- */

/* Returns the frames from *at on that fit into one request, and advances *at. */
static json_t *next_frames_part(const json_t *frames, size_t *at)
{
	json_t *part = json_array(), *frame;
	size_t bytes = 0;

	for (; (frame = json_array_get(frames, *at)) && json_array_size(part) < PART_PACKETS;
	     ++*at) {
		bytes += json_string_length(frame) / 2;
		if (json_array_size(part) && bytes > PART_BYTES)
			break;
		json_array_append(part, frame);
	}
	return part;
}

/* Has the vport's owner trace the request's frames. Its first trace waits until its programs are
 * loaded. Returns as dfw_run() does. */
static int ask_owner(const struct dfw_context *context, json_t *request, json_t **hop)
{
	for (int tries = 0; tries < LOADING_TRIES; tries++, sleep_ms(LOADING_MS)) {
		_cleanup_json_ json_t *answers = NULL;
		int r = dfw_run(context, OPERATION(trace), json_incref(request), &answers);
		json_t *answer = json_array_get(answers, 0);

		if (r == 0 && json_is_true(json_object_get(answer, "loading")))
			continue;
		if (r == 0 && !json_text(answer, "vport"))
			return fail(-EIO, "trace: none of the hosts that answer has vport %s",
				    json_text(request, "vport"));
		*hop = json_incref(answer);
		return r;
	}
	return fail(-EIO, "trace: the programs for tracing do not load");
}

/* Gives an end that is a host name the addresses that the other end's VM has learned for it, or
 * else those that dfwd assumes. Returns as dfw_run() does. */
static int resolve_end(const struct dfw_context *context, struct end *end)
{
	_cleanup_json_ json_t *request = json_pack("{s:s, s:s?}", "vport", end->other->vport.name,
						   "name", end->name),
			      *hop = NULL;
	int r = end->name ? ask_owner(context, request, &hop) : 0;
	const json_t *name = json_object_get(hop, "name"), *list = json_object_get(name, "learned");

	if (!end->name || r < 0)
		return r;
	if (!name)
		return fail(-EIO,
			    "trace: the vport's host did not resolve the name: give an address");
	if (!json_array_size(list))
		list = json_object_get(name, "assumed");
	for (size_t i = 0; i < 2; i++)
		if (addr_parse(json_string_value(json_array_get(list, i)) ?: "",
			       &end->vport.addresses[end->vport.nr_addresses]) == 0)
			end->vport.nr_addresses++;
	return 0;
}

/* Appends the verdicts of one vport to `hops`. Without a direction the frames are a capture's, and
 * their MACs tell it. Returns as dfw_run() does. */
static int trace_at(const struct dfw_context *context, const struct end *end, const char *direction,
		    const json_t *frames, json_t *hops)
{
	size_t at = 0;
	int r;

	do {
		const bool goes_on = at > 0;
		_cleanup_json_ json_t *hop = NULL;
		_cleanup_json_ json_t *request = json_pack(
			"{s:s, s:s*, s:s*, s:b, s:b, s:o}", "vport", end->vport.name, "name",
			end->other->name, "direction", direction, "crafted", !!direction, "goes_on",
			goes_on, "frames", next_frames_part(frames, &at));

		if (end->names_vlan)
			json_object_set_new(request, "vlan", json_integer(end->vlan));
		else if (end->vport.nr_spaces > 1)
			json_object_set_new(request, "vlan", json_integer(vlan_of_end(end)));
		r = ask_owner(context, request, &hop);
		if (goes_on)
			json_array_extend(json_object_get(json_array_get(hops, 0), "frames"),
					  json_object_get(hop, "frames"));
		else
			json_array_append(hops, hop);
	} while (r == 0 && at < json_array_size(frames));
	return r;
}

/* Follows a crafted frame out of one vport, and into the other if it gets there. An end whose host
 * cannot be asked is missing from the result. */
static int follow_frame(const struct dfw_context *context, const struct end *ends,
			const json_t *frames, json_t *hops)
{
	int r = 0;

	for (int i = 0; i < 2; i++) {
		const char *vport = ends[i].vport.name;
		const json_t *first = json_array_get(hops, 0);
		const json_t *frame = json_array_get(json_object_get(first, "frames"), 0);
		const bool here = vport[0] && vport_is_here(context->instance, vport);

		if (!vport[0] || (context->local && !here && (i == 0 || first)))
			continue;
		if (first && !json_text(first, "open") &&
		    strcmp(json_text_or(frame, "verdict", ""), "pass") != 0)
			break;
		r = trace_at(context, &ends[i], i ? "in" : "out", frames, hops);
		if (!here && status_of(r) == DFW_UNREACHABLE)
			reply_lacks(context, NULL, failure_text(r));
		else if (r < 0 && r != -EHOSTUNREACH)
			return r;
	}
	return json_array_size(hops) ? 0 : r ?: fail(-EINVAL, "trace: neither end is on this host");
}

/* Adds to each frame its steps, and the service of its destination. */
static void explain_hops(const char *instance, json_t *hops)
{
	_cleanup_naming_ struct naming naming = {.instance = instance};
	json_t *hop, *frame;
	size_t i, k;

	json_array_foreach (hops, i, hop) {
		json_array_foreach (json_object_get(hop, "frames"), k, frame) {
			json_t *end = json_object_get(frame, "destination");

			json_object_set_new(frame, "steps", trace_steps(hop, frame));
			json_object_set_new(
				end, "service",
				json_string(naming_port(&naming, json_text(frame, "proto"),
							json_number(end, "port"))));
		}
	}
}

/* Traces a crafted packet at both ends, or the given frames at one. */
static int trace_packet(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	struct end ends[2] = {{.given = json_text(arguments, "from"), .other = &ends[1]},
			      {.given = json_text(arguments, "to"), .other = &ends[0]}};
	const json_t *captured = json_object_get(arguments, "frames");
	_cleanup_json_ json_t *frames = json_array();
	int r = find_ends(context->instance, json_text(arguments, "network"), ends);

	if (r < 0)
		return r;
	if (!ends[0].vport.name[0] && !ends[1].vport.name[0])
		return fail(-EINVAL,
			    "trace: neither end is a vport, so no packet between them passes here");
	if (captured && ((ends[0].given && ends[1].given) || json_text(arguments, "service")))
		return fail(-EINVAL, "trace: --pcap brings its own packets: give only --from or "
				     "--to, the vport that they pass");
	r = resolve_end(context, &ends[0]) ?: resolve_end(context, &ends[1]);
	if (r < 0)
		return r;
	*result = json_array();
	if (captured)
		r = trace_at(context, &ends[!ends[0].given], NULL, captured, *result);
	else
		r = craft_frame(context->instance, arguments, &ends[0], &ends[1], frames)
			    ?: follow_frame(context, ends, frames, *result);
	explain_hops(context->instance, *result);
	return r;
}

static const struct field host_trace_arguments[] = {
	{"vport", IS_STRING | REQUIRED, "name of the vport"},
	{"frames", IS_ARRAY, "Ethernet frames in hexadecimal"},
	{"direction", IS_STRING, "in or out; without it a frame from the vport's MAC goes out"},
	{"crafted", IS_BOOLEAN, "the frames get the vport's MAC and VLAN"},
	{"vlan", IS_INTEGER, "the VLAN of crafted frames, in place of the vport's lowest"},
	{"name", IS_STRING, "a host name that the VM counts as having looked up"},
	{"goes_on", IS_BOOLEAN, "the frames follow those of the last request"},
};

static const struct field trace_arguments[] = {
	{"from", IS_STRING, "the sender: a vport, an address or a host name"},
	{"to", IS_STRING, "the receiver, likewise"},
	{"service", IS_STRING, "the packet's service and match fields, as in a rule"},
	{"network", IS_STRING, "the packet's network, unless the name of a vport tells it"},
	{"flags", IS_STRING, "TCP flags, as tcpdump writes them (S)"},
	{"query", IS_STRING, "a host name: the packet is a DNS query for it, by UDP"},
	{"size", IS_INTEGER, "length of the packet in bytes, IP header included"},
	{"frames", IS_ARRAY,
	 "in place of a service: Ethernet frames in hexadecimal, at the vport of from or to"},
};

static const struct field trace_fields[] = {
	{"vport", IS_STRING, "name of the vport"},
	{"host", IS_STRING, "its host, in a cluster"},
	{"generation", IS_INTEGER, "the active policy generation there"},
	{"open", IS_STRING, "only if the vport is open: the reason, see OPEN VPORTS"},
	{"name.name", IS_STRING, "only if the other end is a host name: that name"},
	{"name.resolver", IS_BOOLEAN, "false: no rule names a resolver for the vport"},
	{"name.learned", IS_ARRAY,
	 "addresses that the VM has learned for it, one of each IP version"},
	{"name.assumed", IS_ARRAY, "example addresses that stand in for the others"},
	{"frames[].direction", IS_STRING, "\"out\": from the VM, \"in\": to it"},
	{"frames[].packet", IS_INTEGER, "its number in the file of --pcap, from 1"},
	{"frames[].verdict", IS_STRING, "\"pass\", \"drop\" or \"reject\""},
	{"frames[].reason", IS_STRING, "the reason, see REASONS"},
	{"frames[].would_drop", IS_BOOLEAN, "only if it passes because of monitor mode"},
	{"frames[].rule", IS_STRING | OR_NULL,
	 "\"tier/name\" of the rule that decides it, or its flow; null: none"},
	{"frames[].tier", IS_STRING | OR_NULL, "the rule's tier; null: a default"},
	{"frames[].file", IS_STRING | OR_NULL, "the file of the policy that has the rule"},
	{"frames[].line", IS_INTEGER | OR_NULL, "its line there"},
	{"frames[].text", IS_STRING | OR_NULL, "the rule in the language"},
	{"frames[].server_name", IS_BOOLEAN, "true, only if that rule has `server-name`"},
	{"frames[].proto", IS_STRING, "its protocol"},
	{"frames[].source", IS_OBJECT,
	 "the sender: address, port, vport (null: none), groups; names, if the VM has resolved any "
	 "to it"},
	{"frames[].destination", IS_OBJECT, "the receiver, likewise, and the service of its port"},
	{"frames[].flow_before", IS_OBJECT | OR_NULL,
	 "the packet's flow as it is: state, initiator, half_open, age_ms, "
	 "packets; null: it has none"},
	{"frames[].flow_after", IS_OBJECT | OR_NULL, "the flow as it would be after the packet"},
	{"frames[].steps", IS_ARRAY, "array of the steps of the decision: step, said"},
};

const struct operation operation_trace = {
	.name = "host-trace",
	ARGUMENTS(host_trace_arguments),
	.route = ROUTE_OWNER,
	.vport = "vport",
	.asker = ANY_HOST,
	.runner = IN_DFWD,
	.merge = merge_by_host,
};

const struct operation operation_trace_packet = {
	.name = "trace",
	.help = "how a packet would be decided, and why",
	ARGUMENTS(trace_arguments),
	.returns = "An array of objects, one for each vport on the way:",
	RESULT_ARRAY(trace_fields),
	.run = trace_packet,
};
