// SPDX-License-Identifier: GPL-2.0
/* Finds the devices of a container on the host, and describes their vports and guards.
 *
 * The engine is Incus, Docker or Podman. */
#include <ctype.h>

#include "follow/containers/containers.h"
#include "follow/core/files.h"
#include "common/base/word_list.h"

#define LEARNING_PROFILE "container-learns"
/* The types of networks and NICs whose traffic crosses a veth or a tap of the host. */
#define TYPES_WITH_DEVICE     "bridge bridged routed p2p"
#define TYPES_WITHOUT_TRAFFIC "null none"

static const char *tag_text(struct arena *arena, const char *prefix, const char *text,
			    char forbidden)
{
	char *copy = arena_printf(arena, "%s%.*s", prefix,
				  (int)(SPEC_TAG_BYTES - 1 - strlen(prefix)), text);

	for (char *at = copy; *at; at++)
		if (!isprint((unsigned char)*at) || *at == forbidden)
			*at = '?';
	return copy;
}

void container_add_tag(struct arena *arena, struct string_map *tags, const char *prefix,
		       const char *key, const char *value)
{
	tags_add(arena, tags, tag_text(arena, prefix, key, '='),
		 tag_text(arena, "", string_or(value, ""), '\0'));
}

/* Whether the network's bridge has a guard for guests' devices of any name. */
static bool guards_all_ports(const struct engine *engine, const struct engine_network *network)
{
	return engine->allows_device_names && network->is_managed &&
	       device_name_valid(network->bridge) && !strpbrk(network->bridge, "\"*\\");
}

static bool guards_name(const struct engine *engine, const char *device)
{
	for (const struct port_guard *guard = engine->guards; guard->ports; guard++)
		if (device_name_matches(guard->ports, device))
			return true;
	return false;
}

/* ---- Containers ------------------------------------------------------------------------------ */

static const struct engine_network unknown_network = {.type = "bridge"};

struct container_draft {
	struct arena *arena;
	const struct container_host *host;
	const struct container *container;
	const char *fault;
	int namespace_id; /* of the container's network namespace, or a negative errno */
	struct follow_object object;
};

/* Returns the host's end of a NIC, or NULL. Unless the engine names it, it is the veth on the
 * network's bridge that leads into the container's network namespace. */
static const struct link_event *find_device(const struct container_draft *draft,
					    const struct container_nic *nic,
					    const struct engine_network *network)
{
	const struct link_table *table = &draft->host->devices;

	for (size_t i = 0; i < table->nr; i++) {
		const struct link_event *link = &table->links[i], *bridge;

		if (!link->guest)
			continue;
		if (streq(link->name, nic->dev))
			return link;
		if (nic->dev || link->peer_namespace < 0 ||
		    link->peer_namespace != draft->namespace_id)
			continue;
		bridge = link_table_find(table, link->bridge);
		if (bridge && streq(bridge->name, network->bridge))
			return link;
	}
	return NULL;
}

/* Returns NULL unless the operator has chosen one. */
static const char *chosen_profile(const struct container_draft *draft)
{
	if (has_text(draft->container->profile))
		return draft->container->profile;
	return draft->host->profile;
}

/* Returns the name of a NIC's vport: the container's name for the first NIC, and "CONTAINER:KEY"
 * for the others. A NIC's key is stable, whereas its position would change when an earlier NIC is
 * unplugged. */
static const char *name_of_nic(const struct container_draft *draft, const struct container_nic *nic)
{
	const char *name = draft->container->name;

	if (nic != draft->container->nics.items)
		name = arena_printf(draft->arena, "%.40s:%s", name, nic->key);
	return nic_vport_name(draft->arena, name, 0);
}

static const char *id_of_nic(const struct container_draft *draft, const struct container_nic *nic)
{
	const char *id = arena_printf(draft->arena, "%s/%s", draft->container->id, nic->key);

	return tag_text(draft->arena, "", id, '\0');
}

static void add_vport(struct container_draft *draft, const struct container_nic *nic,
		      const struct engine_network *network, const struct link_event *device)
{
	struct arena *arena = draft->arena;
	struct wanted_vport vport = {
		.id = id_of_nic(draft, nic),
		.name = name_of_nic(draft, nic),
		.place = draft->container->is_elsewhere ? GUEST_ELSEWHERE : GUEST_RUNS_HERE,
		.fault = draft->fault,
		.routes = nic->routes,
		.has_own_ips = nic->has_own_ips,
		.ifindex = nic->migrates ? 0 : device->ifindex,
		.settings.vm = guest_vm_name(arena, draft->container->name),
		.settings.dev = device->name,
		.settings.macs = strings_of(arena, nic->mac),
		.settings.ips = strings_new(arena),
		.settings.vlans = follow_vlans(arena, &nic->vlans),
		.settings.networks = strings_new(arena),
		.settings.tags = arena_new(arena, struct string_map, 1),
		.settings.profile = string_or(chosen_profile(draft), DEFAULT_PROFILE),
	};

	if (streq(nic->key, draft->container->first_nic))
		draft->object.first_nic = vport.id;
	if (nic->learns && !chosen_profile(draft))
		vport.learning_profile = LEARNING_PROFILE;
	strings_extend(arena, vport.settings.ips, &nic->ips);
	if (network->is_local && network->bridge)
		strings_add(arena, vport.settings.networks,
			    follow_local_network(arena, network->bridge));
	record_copy(string_map, arena, vport.settings.tags, &draft->container->tags);
	container_add_tag(arena, vport.settings.tags, CONTAINER_TAG, "network", nic->network);
	keyed_sort(vport.settings.tags);
	*list_push(arena, &draft->object.vports) = vport;
}

static void warn_of_nic(struct container_draft *draft, const struct container_nic *nic,
			const char *text)
{
	strings_add(draft->arena, &draft->object.warnings,
		    arena_printf(draft->arena, "its NIC \"%.64s\" %s", nic->key, text));
}

/* Requests the guard for a NIC even while its container is stopped, so that the device is blocked
 * from the moment it appears. */
static void guard_nic(struct container_draft *draft, const struct container_nic *nic)
{
	if (streq(nic->type, "bridged"))
		strings_add(draft->arena, &draft->object.bridges, nic->network);
	if (nic->chosen_dev)
		follow_guard_device(draft->arena, &draft->object, nic->chosen_dev,
				    word_listed("routed p2p", nic->type));
}

static bool has_own_guard(const struct container_draft *draft, const char *device)
{
	list_for_each (guard, &draft->object.guards)
		if (streq(guard->ports, device))
			return true;
	return false;
}

static void add_nic(struct container_draft *draft, const struct container_nic *nic)
{
	const struct engine_network *network =
		keyed_find(&draft->host->overview->networks, nic->network);
	const struct engine *engine = draft->host->engine;
	const struct link_event *device;
	const char *type;

	if (!network)
		network = &unknown_network;
	type = string_or(nic->type, network->type);
	if (word_listed(TYPES_WITHOUT_TRAFFIC, type))
		return;
	device = find_device(draft, nic, network);
	if (device)
		add_vport(draft, nic, network, device);
	else if (nic->migrates)
		return; /* the tap is on another host */

	if (device && device->reversed)
		warn_of_nic(draft, nic,
			    "is on no Linux bridge, so the follower cannot block it at its start");
	else if (device && !guards_name(engine, device->name) &&
		 !guards_all_ports(engine, network) && !has_own_guard(draft, device->name))
		warn_of_nic(
			draft, nic,
			"has a custom device name, so the follower cannot block it at its start");
	else if (!device && word_listed(TYPES_WITH_DEVICE, type))
		warn_of_nic(draft, nic,
			    "has no vport: its device is not on this host, as with a rootless "
			    "engine");
	else if (!device)
		warn_of_nic(
			draft, nic,
			arena_printf(draft->arena, "is not filtered: it is of type %.32s", type));
}

struct follow_object container_object(struct arena *arena, const struct container_host *host,
				      const struct container *container, const char *fault)
{
	struct container_draft draft = {
		.arena = arena,
		.host = host,
		.container = container,
		.fault = fault,
		.namespace_id = -ESRCH,
		.object.guest = container->id,
		.object.ips = container->ips,
	};

	list_for_each (nic, &container->nics) {
		guard_nic(&draft, nic);
		/* Between the end of its process on the source and the change of its location, a
		 * migrating VM may count as stopped. Only a stopped one has no tap anywhere. */
		if (nic->migrates && !find_device(&draft, nic, &unknown_network))
			strings_add(arena, &draft.object.departed, id_of_nic(&draft, nic));
		if (container->is_elsewhere && nic->migrates)
			add_nic(&draft, nic);
	}
	if (!container->runs)
		return draft.object;
	if (container->pid)
		draft.namespace_id = links_namespace_id(container->pid);
	strings_extend(arena, &draft.object.warnings, &container->warnings);
	list_for_each (nic, &container->nics)
		add_nic(&draft, nic);
	return draft.object;
}

/* ---- The engine ------------------------------------------------------------------------------ */

struct follow_object engine_object(struct arena *arena, const struct container_host *host)
{
	struct follow_object object = {.refusal = host->overview->refusal};

	for (const struct port_guard *guard = host->engine->guards; guard->ports; guard++)
		*list_push(arena, &object.guards) = *guard;
	list_for_each (network, &host->overview->networks) {
		if (network->is_used)
			strings_add(arena, &object.bridges, network->bridge);
		if (guards_all_ports(host->engine, network))
			*list_push(arena, &object.guards) =
				(struct port_guard){.bridge = network->bridge, .ports = "*"};
	}
	if (host->engine->uses_dhcp && !host->profile) {
		object.policy = json_pack("{s:[{s:s, s:{s:b}}]}", "profiles", "name",
					  LEARNING_PROFILE, "flags", "learn-addresses", true);
		arena_take_json(arena, object.policy);
	}
	return object;
}
