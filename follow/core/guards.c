// SPDX-License-Identifier: GPL-2.0
/* Keeps the follower's guards in sync with the platform's objects.
 *
 * The objects are the guests, namespaces and the like that it reads from the platform. A guard
 * applies to one bridge, or to all bridges ("*"). */
#include "libdfw/model/vports/link_table.h"
#include "ops/vports/uplink_records.h"
#include "follow/core/loop.h"

void follow_infer_guards(struct follow *follow)
{
	follow->guards.inferred = true;
}

static bool is_literal_name(const char *name)
{
	return device_name_valid(name) && !strpbrk(name, "\"*?[\\%");
}

bool follow_guard_device(struct arena *arena, struct follow_object *object, const char *name,
			 bool is_routed)
{
	if (!is_literal_name(name))
		return false;
	*list_push(arena, &object->guards) = (struct port_guard){.bridge = "*", .ports = name};
	if (is_routed)
		*list_push(arena, &object->guards) =
			(struct port_guard){.bridge = "", .ports = name};
	return true;
}

static const struct port_guard *find_guard(const struct port_guard_list *list,
					   const struct port_guard *like)
{
	list_for_each (guard, list)
		if (streq(guard->bridge, like->bridge) && streq(guard->ports, like->ports))
			return guard;
	return NULL;
}

static struct port_guard_list guards_of_objects(const struct follow *follow, struct arena *arena)
{
	struct port_guard_list list = {};

	dict_for_each (object, &follow->objects)
		list_for_each (guard, &object->given.guards)
			if (!find_guard(&list, guard))
				*list_push(arena, &list) = *guard;
	return list;
}

static const struct port_guard *guard_on(const struct port_guard_list *list, const char *bridge)
{
	list_for_each (guard, list)
		if (streq(guard->bridge, bridge))
			return guard;
	return NULL;
}

/* Whether a guard must name this bridge, as is the case for Open vSwitch. If the bridge does not
 * exist at present, as during a boot, it keeps any guard that it has in `active`. */
static bool needs_own_guard(const struct port_guard_list *active, const char *bridge)
{
	struct link_event link;

	/* Never guard br-int: OVN's controller owns the OpenFlow rules of its integration
	 * bridge. */
	if (!is_literal_name(bridge) || streq(bridge, "br-int"))
		return false;
	if (links_find(bridge, &link) < 0)
		return guard_on(active, bridge) != NULL;
	return streq(link.kind, "openvswitch");
}

/* Adds a guard for each of the platform's Open vSwitch bridges. dfwd applies the "*" guards to an
 * Open vSwitch bridge only if at least one guard names that bridge. */
static void guard_ovs_bridges(const struct follow *follow, struct arena *arena,
			      const struct port_guard_list *active, struct port_guard_list *wanted)
{
	_cleanup_dict_ struct string_set bridges = {};
	const char *ports = NULL;

	/* The added guards copy the port names of one "*" guard. Prefer a pattern to the name of a
	 * single guest's device. */
	list_for_each (guard, wanted)
		if (streq(guard->bridge, "*") && (!ports || is_literal_name(ports)))
			ports = guard->ports;
	dict_for_each (object, &follow->objects)
		list_for_each (bridge, &object->given.bridges)
			string_set_add(&bridges, *bridge);
	dict_for_each_key (bridge, &bridges)
		if (ports && !guard_on(wanted, bridge) && needs_own_guard(active, bridge))
			*list_push(arena, wanted) = (struct port_guard){
				.bridge = arena_strdup(arena, bridge), .ports = ports};
}

static bool same_guards(const struct port_guard_list *a, const struct port_guard_list *b)
{
	list_for_each (guard, a) {
		const struct port_guard *other = find_guard(b, guard);

		if (!other || !strings_equal(&guard->trust, &other->trust))
			return false;
	}
	return a->nr == b->nr;
}

static const struct wanted_vport *nic_with_device(const struct follow *follow, const char *name)
{
	dict_for_each (object, &follow->objects)
		list_for_each (vport, &object->given.vports)
			if (streq(vport->settings.dev, name))
				return vport;
	return NULL;
}

/* Adds the guards of follow_block_device(): those for `dev`, which may be NULL, and the active ones
 * that are still needed, also after a restart. */
static void add_blocked_devices(const struct follow *follow, struct arena *arena, const char *dev,
				const struct port_guard_list *active,
				struct port_guard_list *wanted)
{
	struct follow_object blocked = {};
	struct link_event link;

	if (dev)
		follow_guard_device(arena, &blocked, dev,
				    links_find(dev, &link) < 0 || !link.bridge);
	list_for_each (guard, active) {
		const struct wanted_vport *nic = nic_with_device(follow, guard->ports);
		const struct vport_outcome *outcome =
			nic ? dict_get(&follow->vports.outcomes, nic->id) : NULL;

		if (nic && !(outcome && outcome->enforces))
			*list_push(arena, &blocked.guards) = *guard;
	}
	list_for_each (guard, &blocked.guards)
		if (!find_guard(wanted, guard))
			*list_push(arena, wanted) = *guard;
}

/* Exempts from a new guard all existing devices that it would block. Returns 0 or fail(). */
static int trust_present_devices(struct arena *arena, struct port_guard *guard)
{
	_cleanup_link_table_ struct link_table table = {};
	const int r = link_table_read(&table);

	if (r < 0)
		return fail_errno(r, "cannot list the devices");
	for (size_t i = 0; i < table.nr; i++) {
		const struct link_event *link = &table.links[i];
		const struct link_event *bridge = link_table_find(&table, link->bridge);
		const char *bridge_name = bridge ? bridge->name : "";

		if (device_name_matches(guard->ports, link->name) &&
		    streq(guard->bridge, bridge_name))
			strings_add(arena, &guard->trust, arena_strdup(arena, link->name));
	}
	return 0;
}

/* Exempts the guests that ran without a vport before the guard existed. An exemption ends for good
 * when its device disappears or gets a vport. Returns 0 or fail(). */
static int exempt_earlier_guests(const struct follow *follow, struct arena *arena,
				 const struct port_guard_list *active, struct port_guard *guard)
{
	const struct port_guard *known = find_guard(active, guard);
	struct string_list remaining = {};
	int r = 0;

	if (known)
		guard->trust = known->trust;
	else
		r = trust_present_devices(arena, guard);
	list_for_each (name, &guard->trust)
		if (links_index(*name) && !nic_with_device(follow, *name))
			strings_add(arena, &remaining, *name);
	guard->trust = remaining;
	return r;
}

/* Sends the guards to dfwd. If dfwd refuses them, the next attempt waits for the periodic check, so
 * as not to flood its logs. */
static int send_guards(struct follow *follow, const struct follower_guards *wanted)
{
	struct guards_state *state = &follow->guards;
	int r;

	if (*state->refusal && !follow->once)
		return fail(-EINVAL, "%s", state->refusal);
	r = follow_command(follow, guards_follow, wanted);
	if (r == -EINVAL)
		snprintf(state->refusal, sizeof(state->refusal), "%s", failure_text(r));
	return r;
}

static int update_guards(struct follow *follow, bool adds_first, const char *blocked)
{
	_cleanup_arena_ struct arena arena = {};
	struct follower_guards wanted = {.name = follow->reader->name};
	struct port_guard_list active;
	int r = follow_query(follow, followed_guards, &arena, &wanted, &active);

	if (r < 0)
		return r;
	if (active.nr == 0 && !adds_first)
		return 0;
	wanted.guards = guards_of_objects(follow, &arena);
	guard_ovs_bridges(follow, &arena, &active, &wanted.guards);
	if (follow->guards.inferred) {
		if (wanted.guards.nr == 0)
			record_copy(port_guard_list, &arena, &wanted.guards, &active);
		list_for_each (guard, &wanted.guards) {
			r = exempt_earlier_guests(follow, &arena, &active, guard);
			if (r < 0)
				return r;
		}
	}
	if (follow->reader->knows_devices)
		add_blocked_devices(follow, &arena, blocked, &active, &wanted.guards);
	if (!same_guards(&wanted.guards, &active))
		r = send_guards(follow, &wanted);
	follow->guards.stale = r < 0 || blocked;
	return r;
}

int follow_guards(struct follow *follow)
{
	return update_guards(follow, true, NULL);
}

int follow_existing_guards(struct follow *follow)
{
	return update_guards(follow, false, NULL);
}

int follow_block_device(struct follow *follow, const char *dev)
{
	return update_guards(follow, true, dev);
}
