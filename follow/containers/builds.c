// SPDX-License-Identifier: GPL-2.0
/* Finds the devices of the steps of `docker build`. A step is no container and raises no event. It
 * shows only as an endpoint of the default network, which does not name its device.
 *
 * A step's vport has no labels, so a container that is just starting must never get one. A device
 * therefore counts as a step's only by elimination: the endpoints were read after it had appeared,
 * and each container among them has another device. */
#include "follow/containers/watch.h"

#define RECHECK_MS 500

struct unlisted_device {
	uint32_t ifindex;
	uint64_t nr_overviews; /* so many had been requested when it was first seen */
	bool is_step;
};

/* A veth that leads to no other namespace has no endpoint yet, or none any more. */
static bool is_unlisted(const struct container_host *host, const struct engine_network *network,
			const struct listed_nics *listed, const struct link_event *link)
{
	const struct link_event *bridge =
		link ? link_table_find(&host->devices, link->bridge) : NULL;

	return bridge && streq(bridge->name, network->bridge) && link->guest &&
	       link->peer_namespace >= 0 && !dict_has(&listed->devices, link->name);
}

/* Returns whether a device has come, or that of a step has gone. */
static bool update_unlisted(struct engine_watch *watch, const struct container_host *host,
			    const struct engine_network *network, const struct listed_nics *listed)
{
	bool changed = false;

	dict_for_each (device, &watch->unlisted) {
		if (is_unlisted(host, network, listed,
				link_table_find(&host->devices, device->ifindex)))
			continue;
		changed |= device->is_step;
		dict_remove(&watch->unlisted, dict_key(device));
	}
	for (size_t i = 0; i < host->devices.nr; i++) {
		const struct link_event *link = &host->devices.links[i];

		if (!is_unlisted(host, network, listed, link) ||
		    dict_has(&watch->unlisted, link->name))
			continue;
		*dict_ensure(&watch->unlisted, link->name, free) = (struct unlisted_device){
			.ifindex = link->ifindex, .nr_overviews = watch->nr_overviews};
		changed = true;
	}
	return changed;
}

static bool only_steps_remain(const struct engine_watch *watch, const struct listed_nics *listed)
{
	list_for_each (id, &watch->overview->builds.other_nics)
		if (!dict_has(&listed->ids, *id))
			return false;
	return dict_size(&watch->unlisted) <= watch->overview->builds.nr_steps;
}

/* Steps that run at the same time cannot be told apart, so they share their addresses. */
static struct wanted_vport step_vport(struct arena *arena, const struct container_host *host,
				      const struct engine_network *network, const char *dev,
				      uint32_t ifindex)
{
	const char *name = arena_printf(arena, "build-%s", dev);
	struct wanted_vport vport = {
		.id = name,
		.name = name,
		.place = GUEST_RUNS_HERE,
		.ifindex = ifindex,
		.settings.dev = dev,
		.settings.shared_ips = strings_new(arena),
		.settings.tags = arena_new(arena, struct string_map, 1),
		.settings.profile = string_or(host->profile, DEFAULT_PROFILE),
	};

	strings_extend(arena, vport.settings.shared_ips, &host->overview->builds.ips);
	if (network->is_local)
		vport.settings.networks =
			strings_of(arena, follow_local_network(arena, network->bridge));
	container_add_tag(arena, vport.settings.tags, CONTAINER_TAG, "build", "yes");
	container_add_tag(arena, vport.settings.tags, CONTAINER_TAG, "network", network->name);
	return vport;
}

struct follow_object builds_object(struct arena *arena, struct engine_watch *watch,
				   const struct container_host *host,
				   const struct listed_nics *listed)
{
	const struct engine_overview *overview = host->overview;
	const struct engine_network *network =
		keyed_find(&overview->networks, overview->builds.network);
	struct follow_object object = {};

	if (!network)
		return object;
	if (update_unlisted(watch, host, network, listed))
		engine_watch_refresh_overview(watch, 0);
	if (overview->builds.nr_steps == 0)
		return object;
	dict_for_each (device, &watch->unlisted) {
		if (overview->serial > device->nr_overviews && only_steps_remain(watch, listed))
			device->is_step = true;
		if (device->is_step)
			*list_push(arena, &object.vports) =
				step_vport(arena, host, network, dict_key(device), device->ifindex);
		else
			engine_watch_refresh_overview(watch, RECHECK_MS);
	}
	return object;
}
