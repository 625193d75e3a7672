/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_ENGINE_H
#define SELFTESTS_ENGINE_H

/* Plays Incus, Docker or Podman in the simulated kernel. The answers have the form of those that
 * the real programs give in the scripts beside it. A test's HTTP client asks
 * engine_answer(), and passes the new items of `engine.events` to a request for a stream. */

#include "selftests/support/dfwd_ctl.h"
#include "follow/core/values.h"

#define CONTAINERS 4

enum engine_kind { DOCKER, PODMAN, INCUS };

static struct {
	enum engine_kind kind;
	struct arena arena;
	struct string_list events;
	uint32_t serial;
	uint32_t build_step; /* the ifindex of a step of `docker build` on host_side(9), or 0 */
	struct played_container {
		uint32_t id; /* 0: it does not exist */
		const char *name;
		const char *role; /* a label */
		/* More members of its settings with Incus, and else its network mode; or NULL. */
		const char *extra;
		bool is_tenant; /* it is in a restricted project of Incus */
		/* While it runs, it has the MAC and the address of host_side(slot). Otherwise 0. */
		int slot;
		uint32_t pid;
		uint32_t ifindex; /* 0: its NIC is not plugged in */
		const char *dev;
	} containers[CONTAINERS];
} engine;

#define EACH_CONTAINER(c)                                                                        \
	for (struct played_container *c = engine.containers; c < engine.containers + CONTAINERS; \
	     c++)
#define engine_text(...) engine_quotes(arena_printf(&engine.arena, __VA_ARGS__))

static inline char *engine_quotes(char *json)
{
	for (char *at = json; (at = strchr(at, '\''));)
		*at = '"';
	return json;
}

static inline const char *engine_path(const struct played_container *c)
{
	if (engine.kind == INCUS)
		return engine_text("/1.0/instances/%s%s", c->name,
				   c->is_tenant ? "?project=t" : "");
	return engine_text("%s/containers/%064x/json",
			   engine.kind == PODMAN ? "/v4.0.0/libpod" : "", c->id);
}

/* Sends an event, with Docker's or Incus's name of the action. */
static inline void engine_tells(const struct played_container *c, const char *docker,
				const char *incus)
{
	const char *type = strstr(docker, "connect") ? "network" : "container";
	const char *event = engine_text("{'Type': '%s', 'Action': '%s', 'Actor': {'ID': '%064x'}}",
					type, docker, c->id);

	if (engine.kind == INCUS)
		event = engine_text("{'metadata': {'action': 'instance-%s', 'source': '%s'}}",
				    incus, engine_path(c));
	strings_add(&engine.arena, &engine.events, event);
}

static inline void engine_creates(struct played_container *c, const char *name, const char *role)
{
	*c = (struct played_container){.id = ++engine.serial, .name = name, .role = role};
}

static inline void engine_plugs(struct played_container *c)
{
	c->dev = engine_text("veth%0*x", engine.kind == INCUS ? 8 : 7, ++engine.serial);
	if (engine.kind == PODMAN)
		c->dev = engine_text("veth%d", c->slot);
	c->ifindex = kernel_add_veth(c->dev, if_nametoindex("br0"), c->pid);
}

static inline void engine_unplugs(struct played_container *c)
{
	if (c->ifindex)
		kernel_remove_device(c->ifindex);
	c->ifindex = 0;
}

static inline bool engine_slot_is_taken(int slot)
{
	EACH_CONTAINER(c)
	if (c->slot == slot)
		return true;
	return false;
}

/* The container gets the first free MAC and address, which another one may just have had. */
static inline void engine_starts(struct played_container *c)
{
	int slot = 1;

	while (engine_slot_is_taken(slot))
		slot++;
	c->slot = slot;
	c->pid = ++engine.serial;
	engine_plugs(c);
	engine_tells(c, "start", "started");
}

static inline void engine_stops(struct played_container *c)
{
	engine_unplugs(c);
	c->slot = 0;
	c->pid = 0;
	engine_tells(c, "die", "stopped");
}

static inline void engine_deletes(struct played_container *c)
{
	engine_stops(c);
	engine_tells(c, "destroy", "deleted");
	c->id = 0;
}

static inline const char *engine_instance(const struct played_container *c)
{
	const char *project = c->is_tenant ? "t" : "default";
	const char *status = c->slot ? "Running" : "Stopped";

	return engine_text("{'metadata': {'name': '%s', 'project': '%s', 'status': '%s', "
			   "'expanded_config': {'volatile.uuid': 'u.%u', 'user.role': '%s', "
			   "'volatile.eth0.hwaddr': '02:00:00:00:77:0%d', "
			   "'volatile.eth0.host_name': '%s'%s}, 'expanded_devices': {'eth0': "
			   "{'type': '%s', 'network': 'br0', 'ipv4.address': '10.77.0.%d'}}}}",
			   c->name, project, status, c->id, c->role, c->slot, string_or(c->dev, ""),
			   string_or(c->extra, ""), c->ifindex ? "nic" : "none", c->slot);
}

static inline const char *engine_container(const struct played_container *c)
{
	const char *mode = string_or(c->extra, "lan");
	const char *nic = engine_text("'%s': {'MacAddress': '02:00:00:00:77:0%d', "
				      "'IPAddress': '10.77.0.%d'}",
				      mode, c->slot, c->slot);

	if (engine.kind == INCUS)
		return engine_instance(c);
	return engine_text("{'Id': '%064x', 'Name': '/%s', 'State': {'Pid': %u}, 'Config': "
			   "{'Labels': {'role': '%s'}}, 'HostConfig': {'NetworkMode': '%s'}, "
			   "'NetworkSettings': {'Ports': {'1/tcp': null, '2/tcp': [{}]}, "
			   "'Networks': {%s}}}",
			   c->id, c->name, c->pid, c->role, mode, c->ifindex ? nic : "");
}

static inline const char *engine_list(void)
{
	const char *list = "";

	EACH_CONTAINER(c)
	{
		const char *comma = *list ? ", " : "";

		if (c->id && engine.kind == INCUS)
			list = engine_text("%s%s'%s'", list, comma, engine_path(c));
		else if (c->id)
			list = engine_text("%s%s{'Id': '%064x'}", list, comma, c->id);
	}
	return list;
}

static inline const char *engine_endpoints(void)
{
	const char *list = "'ep-1': {}";

	if (engine.build_step)
		list = "'x2kq': {'IPv4Address': '10.77.0.9/24', 'IPv6Address': ''}";
	EACH_CONTAINER(c)
	if (c->ifindex)
		list = engine_text("%s, '%064x': {}", list, c->id);
	return engine_text("{'Name': 'lan', 'Containers': {%s}}", list);
}

/* Returns the answer to a GET, or NULL for the status 404. */
static inline const char *engine_answer(const char *path)
{
	static const struct string_entry fixed[] = {
		{"/networks", "[{'Name': 'lan', 'Driver': 'bridge', 'Options': "
			      "{'com.docker.network.bridge.name': 'br0'}}, "
			      "{'Name': 'mac', 'Driver': 'macvlan'}]"},
		{"/v4.0.0/libpod/networks/json",
		 "[{'name': 'lan', 'driver': 'bridge', 'network_interface': 'br0', 'options': "
		 "{'mode': 'unmanaged'}}, {'name': 'mac', 'driver': 'macvlan'}]"},
		{"/1.0", "{'metadata': {'environment': {'server_clustered': false}}}"},
		{"/1.0/projects?recursion=1",
		 "{'metadata': [{'name': 'default'}, {'name': 't', "
		 "'config': {'restricted': 'Yes', 'user.tier': 'b'}}]}"},
		{"/1.0/networks?recursion=1",
		 "{'metadata': [{'name': 'br0', 'type': 'bridge'}, {'name': 'lo'}, "
		 "{'name': 'own', 'type': 'bridge', 'managed': true}]}"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(fixed); i++)
		if (streq(path, fixed[i].key))
			return engine_text("%s", fixed[i].value);
	if (streq(path, "/networks/bridge"))
		return engine_endpoints();
	if (streq(path, "/containers/json?all=1"))
		return engine_text("[%s]", engine_list());
	if (streq(path, "/1.0/instances?all-projects=true"))
		return engine_text("{'metadata': [%s]}", engine_list());
	EACH_CONTAINER(c)
	if (c->id && streq(path, engine_path(c)))
		return engine_container(c);
	return NULL;
}

#endif
