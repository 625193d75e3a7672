// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "addr.h"
#include "api/model/policy_members.h"
#include "json.h"
#include "loader/change/policies.h"
#include "loader/kernel/dry_run.h"
#include "loader/kernel/maps.h"
#include "loader/realise/realised.h"
#include "loader/state/vports.h"
#include "log.h"
#include "trace.h"
#include "api/pins/view_device.h"
#include "api/pins/view.h"
#include "api/pins/view_pins.h"

#define MAX_FRAMES 200		   /* per request, so that dfwd stays responsive */
#define IDLE_NS	   600000000000ULL /* how long unused programs stay loaded */

/* Loaded by the first trace. */
static struct dry_run *dry;
static uint64_t asked_ns;

void trace_close(void)
{
	dry_run_free(dry);
	dry = NULL;
}

void trace_tick(void)
{
	if (dry && monotonic_ns() - asked_ns > IDLE_NS)
		trace_close();
}

/* ---- Frames ---------------------------------------------------------------------------------- */

static int read_traced_frame(const json_t *json, uint8_t frame[DFW_DRY_FRAME_BYTES], size_t *bytes)
{
	const char *text = json_string_value(json);
	size_t length = text ? strlen(text) : 0;

	if (length < 28 || length % 2)
		return fail(-EINVAL, "frames: each must be an Ethernet frame in hex");
	if (length / 2 > DFW_DRY_FRAME_BYTES)
		return fail(-EINVAL, "a frame of %zu bytes is too long: at most %d can be traced",
			    length / 2, DFW_DRY_FRAME_BYTES);
	for (*bytes = 0; *bytes < length / 2; ++*bytes)
		if (sscanf(text + 2 * *bytes, "%2hhx", &frame[*bytes]) != 1)
			return fail(-EINVAL, "frames: \"%.20s...\" is not hex", text);
	return 0;
}

/* Gives a crafted frame the vport's MAC and the VLAN `wanted`, or else its lowest. */
static void address_frame(const struct vport *vport, const json_t *wanted,
			  enum dfw_direction direction, uint8_t *frame, size_t *bytes)
{
	const struct dfw_vport_config *config = &vport->config;
	const uint16_t vlan =
		wanted ? json_integer_value(wanted) & 0xfff : vlans_next(&config->vlans, 0);

	if (config->nr_macs)
		memcpy(frame + (direction == DFW_OUT ? 6 : 0), config->macs[0].bytes, 6);
	if (!vlan || *bytes + 4 > DFW_DRY_FRAME_BYTES)
		return;
	memmove(frame + 16, frame + 12, *bytes - 12);
	frame[12] = 0x81;
	frame[13] = 0;
	frame[14] = (uint8_t)(vlan >> 8);
	frame[15] = (uint8_t)vlan;
	*bytes += 4;
}

/* ---- Results --------------------------------------------------------------------------------- */

static const char *verdict_name(uint32_t reason)
{
	switch (reason) {
	case DFW_REASON_PASSED:
		return "pass";
	case DFW_REASON_REJECTED:
		return "reject";
	}
	return "drop";
}

static json_t *flow_json(const struct dry_flow *flow)
{
	uint64_t now = monotonic_ns();

	if (!flow->known)
		return json_null();
	return json_pack(
		"{s:s, s:s, s:b, s:I, s:I}", "state", flow_state_name(flow->flow.state),
		"initiator", direction_name(flow->flow.initiator), "half_open", flow->half_open,
		"age_ms", (json_int_t)(uint32_t)(now / DFW_NS_PER_CS - flow->flow.created_cs) * 10,
		"packets", (json_int_t)(flow->flow.legs[0].packets + flow->flow.legs[1].packets));
}

/* Adds the rule's name, text and position in the policy. */
static void add_traced_rule(const struct realised *realised, const struct dry_result *result,
			    json_t *json)
{
	struct policy_rule rule = {};
	char *text = NULL;

	if (!result->rule.rule || !realised->policy)
		return;
	if (policy_find_rule(realised->policy, result->rule.rule, &rule)) {
		json_object_set_new(json, "rule", json_sprintf("%s/%s", rule.tier, rule.name));
		json_object_set_new(json, "tier", json_string(rule.tier));
		if (rule.server_name)
			json_object_set_new(json, "server_name", json_true());
		if (strcmp(rule.tier, POLICY_FIRST_TIER) != 0) {
			json_object_set_new(json, "file", json_string(rule.file));
			json_object_set_new(json, "line", json_integer(rule.line));
		}
	} else {
		json_object_set_new(
			json, "rule",
			json_sprintf("default %s", direction_name(result->rule.direction)));
	}
	if (policy_rule_text(realised->policy, result->rule.rule, &text) == 0)
		json_object_set_new(json, "text", json_string(text));
	free(text);
}

/* ---- Groups ---------------------------------------------------------------------------------- */

/* The vports of all hosts, and the members that groups got at run time. */
struct world {
	struct policy_vport *vports;
	size_t nr;
	struct policy_member *members;
	size_t nr_members;
	uint64_t space; /* the current packet's */
};

static void trace_world_free(struct world *world)
{
	free(world->members);
	free(world->vports);
}

static bool vport_holds(const struct policy_vport *vport, const struct dfw_addr *address)
{
	for (size_t i = 0; i < vport->nr_addresses; i++)
		if (vport_keeps(vport, i) &&
		    memcmp(&vport->addresses[i], address, sizeof(*address)) == 0)
			return true;
	for (size_t i = 0; i < vport->nr_prefixes; i++)
		if (prefix_has(&vport->prefixes[i].address, vport->prefixes[i].bits, address))
			return true;
	return false;
}

/* Returns the first vport after `previous` that has the address. NULL begins and ends the list. */
static const struct policy_vport *next_owner(const struct world *world,
					     const struct policy_vport *previous,
					     const struct dfw_addr *address)
{
	for (size_t i = previous ? (size_t)(previous - world->vports) + 1 : 0; i < world->nr; i++)
		if (vport_in_space(&world->vports[i], world->space) &&
		    vport_holds(&world->vports[i], address))
			return &world->vports[i];
	return NULL;
}

#define TRACED_NAMES 64

/* An address, followed by the policy's names that the VM has resolved it for. */
struct named_address {
	const struct resolved *resolved;
	struct policy_prefix prefixes[1 + TRACED_NAMES];
	size_t nr;
};

static void add_resolved_name(const char *fqdn, const struct dfw_addr *hash, void *data)
{
	struct named_address *named = data;

	for (size_t i = 0; i < named->nr; i++)
		if (memcmp(&named->prefixes[i].address, hash, sizeof(*hash)) == 0)
			return;
	if (named->nr < ARRAY_SIZE(named->prefixes) && resolved_is(named->resolved, fqdn, hash))
		named->prefixes[named->nr++] = (struct policy_prefix){*hash, DFW_ADDR_BITS, {}};
}

/* Lists the groups of an address and of its host names, and appends those names to `names`, unless
 * it is NULL. A shared address is in the groups of all its vports. */
static json_t *groups_json(const struct realised *realised, const struct world *world,
			   const struct dfw_addr *address, json_t *names)
{
	struct named_address named = {.prefixes = {{*address, DFW_ADDR_BITS, {}}}, .nr = 1};
	struct group_query query = {NULL, named.prefixes, 1, world->members, world->nr_members,
				    0,	  world->space};
	struct resolved_list resolved = {};
	_cleanup_free_ struct policy_vport *owners = calloc(world->nr + 1, sizeof(*owners));
	const struct policy_vport *owner = NULL;
	size_t nr = 0;
	_cleanup_free_ bool *all = NULL;
	json_t *list = json_array();
	const struct group *group;

	if (names && realised->policy)
		dry_run_resolved(dry, &resolved);
	for (size_t i = 0; i < resolved.nr; i++) {
		named.resolved = &resolved.items[i];
		if (memcmp(&named.resolved->address, address, sizeof(*address)) != 0)
			continue;
		policy_each_name(realised->policy, add_resolved_name, &named);
		if (named.resolved->name[0])
			json_array_append_new(names, json_string(named.resolved->name));
	}
	free(resolved.items);
	query.nr_prefixes = named.nr;
	while (owners && (owner = next_owner(world, owner, address)))
		if (!owner->ambiguous)
			owners[nr++] = *owner;
	query.vport = nr ? owners : NULL;
	query.nr_sharers = nr ? nr - 1 : 0;
	all = realised->policy && owners ? policy_groups_of(realised->policy, &query) : NULL;
	for (size_t i = 0; all && (group = policy_nth_group(realised->policy, i)); i++)
		if (all[i])
			json_array_append_new(list, json_string(group_name(group)));
	return list;
}

/* An end of the packet: its address, the vport that has it, its groups. */
static json_t *end_json(const struct realised *realised, const struct world *world,
			const struct dfw_addr *address, uint16_t port, bool remote)
{
	const struct policy_vport *owner = next_owner(world, NULL, address);
	_cleanup_json_ json_t *names = remote ? json_array() : NULL;
	json_t *groups = groups_json(realised, world, address, names);
	char text[ADDR_TEXT_LEN];

	return json_pack("{s:s, s:i, s:s?, s:o, s:O*}", "address", addr_format(address, text),
			 "port", port, "vport", owner ? owner->name : NULL, "groups", groups,
			 "names", json_array_size(names) ? names : NULL);
}

static void add_ends(const struct realised *realised, const struct world *world,
		     enum dfw_direction direction, const struct dry_result *result, json_t *json)
{
	const struct dfw_flow_key *key = &result->key;
	char protocol[16];
	bool ported;

	if (!key->protocol)
		return;
	ported = key->protocol == IPPROTO_TCP || key->protocol == IPPROTO_UDP ||
		 key->protocol == IPPROTO_SCTP;
	json_object_set_new(json, "proto", json_string(protocol_name(key->protocol, protocol)));
	json_object_set_new(
		json, direction == DFW_OUT ? "source" : "destination",
		end_json(realised, world, &key->local, ported ? key->local_port : 0, false));
	json_object_set_new(
		json, direction == DFW_OUT ? "destination" : "source",
		end_json(realised, world, &key->remote, ported ? key->remote_port : 0, true));
}

/* ---- Host names ------------------------------------------------------------------------------ */

/* Replaces *address by one of its family that the VM has resolved for the name. Returns 1, 0 if
 * there is none, or a negative errno. */
static int find_resolved(const char *name, struct dfw_addr *address)
{
	const struct dfw_addr whole = policy_name_address(name, false);
	struct resolved_list resolved;
	int r = dry_run_resolved(dry, &resolved);

	for (size_t i = 0; r == 0 && i < resolved.nr; i++) {
		r = addr_is_v4(&resolved.items[i].address) == addr_is_v4(address) &&
		    resolved_is(&resolved.items[i], name, &whole);
		if (r)
			*address = resolved.items[i].address;
	}
	free(resolved.items);
	return r;
}

/* Sets *result to {"name", "learned", "assumed", "resolver"}. Where the VM has learned no address
 * of a family, one for examples stands in (RFC 5737, RFC 3849). The dry run takes it as learned,
 * unless the vport has no trusted resolver to learn it from. */
static int resolve_traced_name(const struct vport *vport, const char *name, json_t **result)
{
	const bool has_resolver = vport->config.flags & DFW_VPORT_HAS_RESOLVER;
	struct dfw_addr address;
	char text[ADDR_TEXT_LEN];

	if (!policy_name_valid(name))
		return fail(-EINVAL, "name: \"%.80s\" is not a host name", name);
	*result = json_pack("{s:s, s:[], s:[], s:b}", "name", name, "learned", "assumed",
			    "resolver", has_resolver);
	for (int v6 = 0; v6 < 2; v6++) {
		int r = addr_parse(v6 ? "2001:db8::1" : "192.0.2.1", &address)
				?: find_resolved(name, &address);

		if (r == 0 && has_resolver)
			r = dry_run_learn(dry, name, &address);
		if (r < 0)
			return fail_errno(r, "cannot trace the name %s", name);
		json_array_append_new(json_object_get(*result, r ? "learned" : "assumed"),
				      json_string(addr_format(&address, text)));
	}
	return 0;
}

/* ---- All ------------------------------------------------------------------------------------- */

static json_t *trace_result_json(const struct realised *realised, const struct dry_result *result)
{
	json_t *json = json_pack(
		"{s:s, s:s, s:n, s:n, s:n, s:n, s:n, s:o, s:o}", "verdict",
		verdict_name(result->would_drop ? DFW_REASON_PASSED : result->reason), "reason",
		reason_name((uint8_t)result->reason), "rule", "tier", "file", "line", "text",
		"flow_before", flow_json(&result->before), "flow_after", flow_json(&result->after));

	if (result->would_drop)
		json_object_set_new(json, "would_drop", json_true());
	add_traced_rule(realised, result, json);
	return json;
}

#define BY_MAC DFW_DIRECTIONS /* a frame from the vport's own MAC goes out, any other in */

static enum dfw_direction direction_of(const struct vport *vport, const uint8_t *frame)
{
	for (uint32_t i = 0; i < vport->config.nr_macs; i++)
		if (memcmp(vport->config.macs[i].bytes, frame + 6, 6) == 0)
			return DFW_OUT;
	return DFW_IN;
}

static int read_traced_direction(const json_t *arguments, unsigned int *direction)
{
	const char *way = json_text(arguments, "direction");

	if (way && strcmp(way, "in") != 0 && strcmp(way, "out") != 0)
		return fail(-EINVAL, "direction: must be \"in\" or \"out\"");
	*direction = !way ? BY_MAC : strcmp(way, "in") == 0 ? DFW_IN : DFW_OUT;
	return 0;
}

int trace_run(struct realised *realised, const json_t *arguments, json_t **result)
{
	bool crafted = json_is_true(json_object_get(arguments, "crafted"));
	bool goes_on = json_is_true(json_object_get(arguments, "goes_on"));
	const json_t *frames = json_object_get(arguments, "frames"), *entry;
	_cleanup_json_ json_t *list = json_array(), *name = NULL;
	_cleanup_probe_ struct device_probe probe = {};
	unsigned int wanted = BY_MAC;
	_cleanup_(trace_world_free) struct world world = {};
	const struct vport *vport =
		vports_find(realised->vports, json_text_or(arguments, "vport", ""));
	size_t i;
	int r = read_traced_direction(arguments, &wanted);

	/* The caller takes an empty answer to mean that the vport is not on this host. */
	if (!vport)
		return 0;
	if (r == 0 && json_array_size(frames) > MAX_FRAMES)
		r = fail(-EINVAL, "frames: at most %d are allowed in one request", MAX_FRAMES);
	if (r == 0)
		r = policies_vports(realised, realised->policy, &world.vports, &world.nr);
	if (r == 0 && realised->policy)
		world.members =
			policy_members(&realised->members, realised->instance->config.management,
				       realised->policy, &world.nr_members);
	asked_ns = monotonic_ns();
	if (r == 0 && !(goes_on && dry_run_go_on(dry, vport)))
		r = dry_run_begin(realised->object, vport, &dry);
	if (r > 0) {
		*result = json_pack("{s:b}", "loading", 1);
		return 0;
	}
	if (r == 0 && json_text(arguments, "name"))
		r = resolve_traced_name(vport, json_text(arguments, "name"), &name);
	json_array_foreach (frames, i, entry) {
		uint8_t frame[DFW_DRY_FRAME_BYTES];
		struct dry_result found;
		enum dfw_direction direction;
		json_t *json;
		size_t bytes = 0;

		if (r == 0)
			r = read_traced_frame(entry, frame, &bytes);
		if (r < 0)
			return r;
		direction = wanted == BY_MAC ? direction_of(vport, frame) : wanted;
		if (crafted)
			address_frame(vport, json_object_get(arguments, "vlan"), direction, frame,
				      &bytes);
		r = dry_run_frame(dry, direction, frame, bytes, &found);
		if (r < 0)
			return r;
		json = trace_result_json(realised, &found);
		json_object_set_new(json, "direction", json_string(direction_name(direction)));
		world.space = dfw_space_of(&vport->config.spaces, found.key.vlan);
		add_ends(realised, &world, direction, &found, json);
		json_array_append_new(list, json);
	}
	if (r == 0)
		*result = json_pack(
			"{s:O*, s:s, s:I, s:O, s:s*}", "name", name, "vport", vport->spec->name,
			"generation", (json_int_t)realised->revision.generation, "frames", list,
			"open",
			open_reason_name(vport_examine(realised->vports, &probe, vport).open));
	return r;
}
