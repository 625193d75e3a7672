// SPDX-License-Identifier: GPL-2.0
/* Keeps the kernel's maps of mirrors and inspectors equal to the policy and to the host's devices,
 * and gives vports their VLAN tags. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <bpf/bpf.h>

#include "common/base/clock.h"
#include "libdfw/pins/view_pins.h"
#include "loader/hooks/filters.h"
#include "loader/hooks/mirror.h"
#include "loader/hooks/uplink.h"
#include "loader/kernel/ask.h"
#include "loader/kernel/maps.h"
#include "common/base/log.h"
#include "policy/language/model.h"
#include "loader/realise/steering.h"

#define ROUNDS_PER_REPAIR 4

static bool is_steered(const struct rule *rule)
{
	return rule && !rule->disabled && rule_steers(rule);
}

/* ---- Devices --------------------------------------------------------------------------------- */

static struct dfw_steered_device read_device(const struct steering *steering, uint32_t ifindex)
{
	struct dfw_steered_device device = {};

	map_get(steering->vports->object->steered_devices, &ifindex, &device);
	return device;
}

/* Adds a device to the kernel's map. One that is there already keeps its counters. */
static int enter_device(const struct steering *steering, uint32_t ifindex, uint32_t other)
{
	const int map = steering->vports->object->steered_devices;
	struct dfw_steered_device device;

	if (map_get(map, &ifindex, &device) == 0 && device.other == other)
		return 0;
	return map_put(map, &ifindex, &(struct dfw_steered_device){.other = other});
}

static void set_fault(struct steering_target *target, const char *device, const char *fault)
{
	snprintf(target->fault, sizeof(target->fault), "device %s: %s", device, fault);
	memset(target->ifindex, 0, sizeof(target->ifindex));
}

/* Returns why a device cannot be used, or NULL. On the guests' network, a copy's tag would select a
 * real VLAN, and an inspector's device would lose all frames that it receives. */
static const char *find_device(const struct vports *vports, const char *name,
			       struct link_event *link)
{
	if (links_find(name, link) < 0)
		return "it does not exist";
	if (!link->ethernet)
		return "it is not an Ethernet device";
	if (!link->up)
		return "it is down";
	if (link->master || streq(link->kind, "bridge") ||
	    vports_find_ifindex(vports, link->ifindex) ||
	    uplinks_find_ifindex(vports->uplinks, link->ifindex))
		return "it belongs to a bridge, a vport or an uplink";
	return NULL;
}

static void update_mirror(const struct steering *steering, const char *name,
			  struct steering_target *target)
{
	struct link_event link;
	const char *fault = find_device(steering->vports, name, &link);
	int r;

	*target = (struct steering_target){.wanted = target->wanted};
	if (!fault)
		fault = mirror_find_tunnel(&link, &target->tunnel);
	if (!fault)
		target->ifindex[0] = link.ifindex;
	r = enter_device(steering, target->ifindex[0], 0);
	if (r == 0 && target->tunnel.protocol)
		r = map_put(steering->vports->object->mirror_tunnels, &target->tunnel,
			    &link.ifindex);
	if (fault || r < 0)
		set_fault(target, name, string_or(fault, strerror(-r)));
}

/* Sets up one device of an inspector. `known`: that was done before, and may only need a repair. */
static int set_up_device(const struct steering *steering, const struct link_event *link,
			 uint32_t other, bool known)
{
	const struct dfw_steered_device device = read_device(steering, link->ifindex);
	int r;

	if (known && device.other == other && steering->rounds % ROUNDS_PER_REPAIR != 0)
		return 0;
	r = enter_device(steering, link->ifindex, other);
	if (r == 0)
		r = enter_device(steering, 0, 0); /* for its `swept_s` */
	if (r == 0)
		r = inspector_end_offloads(link->name);
	if (r == 0 && !(known && inspector_is_attached(link->ifindex)))
		r = inspector_attach(steering->vports->hooks, link->ifindex);
	return r;
}

/* A probe that a device drops is one that gets no answer, so only its size can be a fault. */
static void probe_inspector(struct steering_target *target, const struct link_event *links)
{
	/* This precedes the probes, so that it is back when they are. */
	ask_inspector_midstream(links[DFW_IN].ifindex);
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++)
		if (ask_inspector(links[direction].ifindex) == -EMSGSIZE)
			set_fault(target, links[direction].name, "its MTU is below 1508");
}

/* Tries whether the inspector takes new flows. Each SYN costs it a session and a line in its log,
 * so they are rare while all packets come back. */
static void probe_new_flows(const struct steering *steering, struct steering_target *target)
{
	const struct dfw_steered_device in = read_device(steering, target->ifindex[DFW_IN]);
	const struct dfw_steered_device out = read_device(steering, target->ifindex[DFW_OUT]);
	const uint64_t missing = in.sent - in.returned + out.sent - out.returned;
	const bool is_suspect = missing > target->missing || in.refused_syns || out.refused_syns;

	target->missing = missing;
	if (!is_suspect && monotonic_ns() < target->syn_due_ns)
		return;
	target->syn_due_ns = monotonic_ns() + DFW_SYN_INTERVAL_NS;
	ask_inspector_syn(target->ifindex[DFW_IN], DFW_IN);
	ask_inspector_syn(target->ifindex[DFW_OUT], DFW_OUT);
}

static void update_inspector(const struct steering *steering, const char *name,
			     struct steering_target *target)
{
	static const char *const suffixes[] = {[DFW_IN] = "-in", [DFW_OUT] = "-out"};
	struct link_event links[DFW_DIRECTIONS];
	char device[DEVICE_NAME_LEN];

	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const char *fault;

		snprintf(device, sizeof(device), "%s%s", name, suffixes[direction]);
		fault = find_device(steering->vports, device, &links[direction]);
		/* The previous build's programs must keep the device while they decide. */
		if (!fault && steering->vports->object->joins)
			fault = "the datapath is being upgraded";
		if (fault) {
			set_fault(target, device, fault);
			return;
		}
	}
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct link_event *link = &links[direction];
		const int r = set_up_device(steering, link, links[!direction].ifindex,
					    target->ifindex[direction] == link->ifindex);

		if (r < 0) {
			set_fault(target, link->name, hooks_strerror(r));
			return;
		}
		target->ifindex[direction] = link->ifindex;
	}
	target->fault[0] = '\0';
	probe_new_flows(steering, target);
	probe_inspector(target, links);
}

typedef void (*target_updater)(const struct steering *steering, const char *name,
			       struct steering_target *target);

/* Returns the target of this name, which is added if it is new. */
static const struct steering_target *want_target(struct steering *steering,
						 struct steering_targets *targets, const char *name,
						 target_updater update)
{
	const bool is_new = !dict_has(targets, name);
	struct steering_target *target = dict_ensure(targets, name, free);

	target->wanted = true;
	if (is_new)
		update(steering, name, target);
	return target;
}

static void update_targets(struct steering *steering, struct steering_targets *targets,
			   target_updater update)
{
	dict_for_each (target, targets) {
		const struct steering_target before = *target;

		update(steering, dict_key(target), target);
		if (memcmp(before.ifindex, target->ifindex, sizeof(before.ifindex)) != 0 ||
		    memcmp(&before.tunnel, &target->tunnel, sizeof(before.tunnel)) != 0)
			steering->outdated = true;
	}
}

/* ---- Rules ----------------------------------------------------------------------------------- */

/* Returns enum dfw_steering_flag. */
static uint32_t clauses_of(const struct rule *rule)
{
	uint32_t clauses = 0;

	if (rule->mirror)
		clauses |= DFW_STEERING_MIRRORS;
	if (rule->inspector)
		clauses |= DFW_STEERING_INSPECTS;
	if (rule->fail_open)
		clauses |= DFW_STEERING_FAILS_OPEN;
	if (rule->inspector && !rule->limit_per_source &&
	    rule->limit > (uint64_t)DFW_INSPECTED_PER_SECOND * rule->limit_seconds)
		clauses |= DFW_STEERING_NO_QUOTA;
	return clauses;
}

/* Returns the kernel's form of a rule's clauses, and sets their devices up. `rule` may be NULL. */
static struct dfw_steering want_clauses(struct steering *steering, const struct rule *rule)
{
	struct dfw_steering clauses = {};
	const struct steering_target *target;

	if (!is_steered(rule))
		return clauses;
	clauses.flags = clauses_of(rule);
	clauses.first_bytes = rule->first_bytes;
	if (rule->mirror) {
		target = want_target(steering, &steering->mirrors, rule->mirror, update_mirror);
		clauses.mirror = target->ifindex[0];
	}
	if (rule->inspector) {
		target = want_target(steering, &steering->inspectors, rule->inspector,
				     update_inspector);
		memcpy(clauses.inspector, target->ifindex, sizeof(clauses.inspector));
	}
	return clauses;
}

/* One pass over the map of rules. */
struct rules_update {
	struct steering *steering;
	const struct policy *policy;
	bool is_staged; /* the clauses wait for the revision after `active` */
	uint16_t active;
	bool has_waited; /* no packet is still being decided by an earlier revision */
};

static bool has_two_versions(const struct dfw_steered_rule *rule)
{
	return memcmp(&rule->present, &rule->next, sizeof(rule->next)) != 0;
}

static int update_rule(struct rules_update *update, uint32_t id, const struct rule *rule)
{
	const struct object *object = update->steering->vports->object;
	const struct dfw_steering clauses = want_clauses(update->steering, rule);
	struct dfw_steered_rule old = {}, new = {.present = clauses, .next = clauses};
	int r = map_get(object->steered_rules, &id, &old);

	if (r < 0 && r != -ENOENT)
		return r;
	if (update->is_staged)
		new.present = *dfw_steering_in(&old, update->active);
	if (has_two_versions(&new))
		new.next_revision = (uint16_t)(update->active + 1);
	if (memcmp(&old, &new, sizeof(new)) == 0)
		return 0;
	if (has_two_versions(&old) && !update->has_waited) {
		r = object_grace_period(object);
		if (r < 0)
			return r;
		update->has_waited = true;
	}
	if (!new.present.flags && !new.next.flags)
		return map_remove(object->steered_rules, &id);
	return map_put(object->steered_rules, &id, &new);
}

static int update_rules(struct rules_update *update)
{
	_cleanup_arena_ struct arena arena = {};
	const struct policy *policy = update->policy;
	const struct map_keys ids =
		map_list_keys(update->steering->vports->object->steered_rules, &arena);
	int r = 0;

	for (size_t i = 0; i < ids.nr && r == 0; i++)
		if (!policy || !is_steered(policy_rule_by_id(policy, ids.items[i])))
			r = update_rule(update, ids.items[i], NULL);
	for (size_t i = 0; policy && i < policy->nr_rules && r == 0; i++)
		if (is_steered(policy->rules[i]))
			r = update_rule(update, policy->rules[i]->id, policy->rules[i]);
	if (r == -E2BIG)
		return fail(r, "more than %d rules have `mirror` or `inspect`",
			    DFW_MAX_STEERED_RULES);
	if (r < 0)
		return fail_errno(r, "cannot set the devices of `mirror` and `inspect`");
	return 0;
}

int steering_stage(struct steering *steering, const struct policy *policy, uint16_t active)
{
	return update_rules(&(struct rules_update){
		.steering = steering, .policy = policy, .is_staged = true, .active = active});
}

static void remove_unwanted(struct steering_targets *targets)
{
	dict_for_each (target, targets)
		if (!target->wanted)
			dict_remove(targets, dict_key(target));
}

static bool has_device(const struct steering_targets *targets, uint32_t ifindex)
{
	dict_for_each (target, targets)
		if (target->ifindex[DFW_IN] == ifindex || target->ifindex[DFW_OUT] == ifindex)
			return true;
	return false;
}

static int remove_stale_devices(const struct steering *steering)
{
	_cleanup_arena_ struct arena arena = {};
	const struct hooks *hooks = steering->vports->hooks;
	const struct map_keys devices = map_list_keys(hooks->object->steered_devices, &arena);
	int r = 0;

	for (size_t i = 0; i < devices.nr && r == 0; i++) {
		const uint32_t ifindex = devices.items[i];

		if (ifindex == 0 && dict_size(&steering->inspectors))
			continue;
		if (has_device(&steering->mirrors, ifindex) ||
		    has_device(&steering->inspectors, ifindex))
			continue;
		if (read_device(steering, ifindex).other)
			r = inspector_detach(hooks->object->instance, hooks->run_dir, ifindex);
		if (r == 0)
			r = map_remove(hooks->object->steered_devices, &ifindex);
	}
	return r;
}

static bool has_tunnel(const struct steering *steering, const struct dfw_tunnel_end *end)
{
	dict_for_each (target, &steering->mirrors)
		if (memcmp(&target->tunnel, end, sizeof(*end)) == 0)
			return true;
	return false;
}

static int remove_stale_tunnels(const struct steering *steering)
{
	const int map = steering->vports->object->mirror_tunnels;
	struct dfw_tunnel_end next;
	bool has_next = bpf_map_get_next_key(map, NULL, &next) == 0;
	int r = 0;

	while (has_next && r == 0) {
		const struct dfw_tunnel_end end = next;

		has_next = bpf_map_get_next_key(map, &end, &next) == 0;
		if (!has_tunnel(steering, &end))
			r = map_remove(map, &end);
	}
	return r;
}

void steering_follow(struct steering *steering, const struct policy *policy)
{
	int r;

	dict_for_each (target, &steering->mirrors)
		target->wanted = false;
	dict_for_each (target, &steering->inspectors)
		target->wanted = false;
	r = update_rules(&(struct rules_update){.steering = steering, .policy = policy});
	if (r == 0) {
		remove_unwanted(&steering->mirrors);
		remove_unwanted(&steering->inspectors);
		r = remove_stale_devices(steering);
	}
	if (r == 0)
		r = remove_stale_tunnels(steering);
	if (r < 0 && !steering->outdated)
		log_errno(r, "cannot update the mirrors and inspectors");
	steering->outdated = r < 0;
}

void steering_tick(struct steering *steering, const struct policy *policy)
{
	const uint64_t now_ns = monotonic_ns();

	if (!policy || now_ns < steering->due_ns)
		return;
	steering->due_ns = now_ns + DFW_PROBE_INTERVAL_NS;
	steering->rounds++;
	update_targets(steering, &steering->mirrors, update_mirror);
	update_targets(steering, &steering->inspectors, update_inspector);
	if (steering->outdated)
		steering_follow(steering, policy);
}

void steering_close(struct steering *steering)
{
	dict_clear(&steering->mirrors);
	dict_clear(&steering->inspectors);
}

/* ---- Vports ---------------------------------------------------------------------------------- */

/* Returns the clauses (enum dfw_steering_flag) that any of these `nr` rules of the policy has. */
static uint32_t steering_clauses(const struct steering *steering, const struct policy *policy,
				 const struct dfw_rule_total_key *rules, size_t nr)
{
	uint32_t clauses = 0;

	if (!policy || !rules ||
	    !(dict_size(&steering->mirrors) || dict_size(&steering->inspectors)))
		return 0;
	for (size_t i = 0; i < nr; i++) {
		const struct rule *rule = policy_rule_by_id(policy, rules[i].rule);

		if (is_steered(rule))
			clauses |= clauses_of(rule);
	}
	return clauses;
}

uint32_t steering_take_tag(struct steering *steering, struct slot_set *used, const char *name)
{
	const struct vports *vports = steering->vports;

	if (!used->nr) {
		slot_set_put(used, 0, true);
		for (size_t i = 0; i < vports->nr; i++)
			slot_set_put(used, vports->list[i]->config.steering_tag, true);
	}
	/* An inspector may remember the tags that the previous dfwd has given last. */
	if (!steering->last_tag)
		steering->last_tag = (uint32_t)time(NULL) % DFW_VLAN_LAST;
	if (used->nr > DFW_VLAN_LAST)
		return 0;
	do
		steering->last_tag = steering->last_tag % DFW_VLAN_LAST + 1;
	while (slot_set_has(used, steering->last_tag));
	slot_set_put(used, steering->last_tag, true);
	log_notice("vport %s: has the VLAN tag %u in mirrored and inspected packets", name,
		   steering->last_tag);
	return steering->last_tag;
}

/* A vport keeps its tag as long as any of its rules has `mirror` or `inspect`. The host's own is
 * never steered: its devices carry the copies, and may lack Ethernet. */
void steering_configure(struct steering *steering, const struct policy *policy,
			const struct steered_vport *vport, struct slot_set *used)
{
	struct dfw_vport_config *config = vport->config;
	const uint32_t clauses =
		steering_clauses(steering, policy, vport->rules, config->hits_count);

	if (spec_is_host(vport->spec) || !clauses)
		return;
	config->flags |= DFW_VPORT_STEERED;
	if (clauses & DFW_STEERING_INSPECTS)
		config->flags |= DFW_VPORT_INSPECTED;
	config->steering_tag = vport->tag;
	if (!config->steering_tag)
		config->steering_tag = steering_take_tag(steering, used, vport->spec->name);
}

int steering_switch_vports(struct steering *steering, const struct policy *policy)
{
	const struct vports *vports = steering->vports;
	struct slot_set used = {};
	int r = 0;

	for (size_t i = 0; i < vports->nr && r == 0; i++) {
		struct vport *vport = vports->list[i];
		struct dfw_vport_config next = vport->config;
		const struct steered_vport steered = {vport->spec, vport->rules, next.steering_tag,
						      &next};

		steering_configure(steering, policy, &steered, &used);
		if (next.flags != vport->config.flags)
			r = switches_write(vports->object, vport, &next);
	}
	return r;
}

/* ---- State ----------------------------------------------------------------------------------- */

/* The last answers decide, so an inspector that misses its probes is still known to drop. A full
 * one takes no new flow, with or without a handshake. */
static bool drops_midstream(const struct dfw_steered_device *device)
{
	return device->answered_ns > device->midstream_ns + DFW_PROBE_TIMEOUT_NS &&
	       device->refused_syns <= DFW_MAX_REFUSED_SYNS;
}

static struct steering_status inspector_status(const struct steering *steering, const char *name,
					       const struct steering_target *target)
{
	struct steering_status status = {.name = name, .inspects = true};

	if (target->fault[0]) {
		status.fault = target->fault;
		return status;
	}
	for (int direction = 0; direction < DFW_DIRECTIONS; direction++) {
		const struct dfw_steered_device device =
			read_device(steering, target->ifindex[direction]);

		if (!device.answered_ns || dfw_inspector_is_down(&device, monotonic_ns()))
			status.fault = "it does not answer probes";
		else if (dfw_inspector_is_full(&device, monotonic_ns()))
			status.fault = "it takes no new flows: its memory is full, or it drops the "
				       "probes from 192.0.2.1";
		if (direction == DFW_IN)
			status.drops_midstream = drops_midstream(&device);
		status.sent += device.sent;
		status.returned += device.returned;
		status.lost += device.lost;
	}
	return status;
}

static const char *mirror_fault(const struct steering_target *target)
{
	if (target->fault[0])
		return target->fault;
	if (mirror_is_unread(target->ifindex[0]))
		return "no program reads the other end of its device";
	return NULL;
}

struct steering_status_list steering_status(const struct steering *steering, struct arena *arena)
{
	struct steering_status_list list = {};

	dict_for_each (target, &steering->mirrors) {
		const struct dfw_steered_device device = read_device(steering, target->ifindex[0]);

		*list_push(arena, &list) = (struct steering_status){
			.name = dict_key(target),
			.fault = mirror_fault(target),
			.sent = device.sent,
			.lost = device.lost,
		};
	}
	dict_for_each (target, &steering->inspectors)
		*list_push(arena, &list) = inspector_status(steering, dict_key(target), target);
	return list;
}

struct string_map steering_exceptions(const struct steering *steering, const struct policy *policy,
				      uint32_t clause, struct arena *arena)
{
	struct string_map reasons = {};

	for (size_t i = 0; i < steering->vports->nr; i++) {
		const struct vport *vport = steering->vports->list[i];
		const char *why = nullptr;

		if (spec_is_host(vport->spec))
			why = "it is the host's own vport";
		else if (vport->config.flags & DFW_VPORT_STEERED && !vport->config.steering_tag)
			why = "other vports have all VLAN tags";
		if (why &&
		    steering_clauses(steering, policy, vport->rules, vport->config.hits_count) &
			    clause)
			*list_push(arena, &reasons) = (struct string_entry){vport->spec->name, why};
	}
	return reasons;
}

static int check_inspector(const struct steering *steering, const struct rule *rule,
			   const char *vport)
{
	const struct steering_target *target = dict_get(&steering->inspectors, rule->inspector);
	struct steering_status status = {.fault = "it is not set up"};

	if (target)
		status = inspector_status(steering, rule->inspector, target);
	if (status.fault && !rule->fail_open)
		return fail(-EHOSTUNREACH, "vport %s: rule %s/%s needs the inspector %s here: %s",
			    vport, rule->tier->name, rule->name, rule->inspector, status.fault);
	if (status.drops_midstream)
		return fail(-EHOSTUNREACH,
			    "vport %s: the inspector %s here would drop its open connections: set "
			    "`stream.midstream: true` in Suricata",
			    vport, rule->inspector);
	return 0;
}

int steering_check_arrival(const struct steering *steering, const struct policy *policy,
			   const struct vport *vport)
{
	int r = 0;

	if (!policy || !vport->rules || !(vport->config.flags & DFW_VPORT_STEERED))
		return 0;
	if (dfw_vport_monitors(&vport->config, monotonic_ns()))
		return 0;
	for (uint32_t i = 0; i < vport->config.hits_count && r == 0; i++) {
		const struct rule *rule = policy_rule_by_id(policy, vport->rules[i].rule);

		if (is_steered(rule) && rule->inspector)
			r = check_inspector(steering, rule, vport->spec->name);
	}
	return r;
}
