// SPDX-License-Identifier: GPL-2.0
/* Decodes the Docker Engine API. Podman serves it too, but names bridges and a NIC's further
 * addresses only in its own API, where a container has the same form. */
#include "follow/containers/containers.h"
#include "common/base/word_list.h"

#define ID_DIGITS  64
#define DOCKER_API ""
#define PODMAN_API "/v4.0.0/libpod"
#define SWARM_REFUSAL                                                                         \
	"this host is a node of a Docker Swarm, whose tasks dfw cannot filter and its guard " \
	"cuts off: leave the Swarm, or do without the follower (--undo)"
/* The actions of the events after which a container is read again. Other actions, such as the
 * frequent ones of health checks, change nothing that dfw reads. */
#define CONTAINER_ACTIONS \
	"init start restart restore die died stop cleanup destroy remove rename update"

static bool is_container_id(const char *id)
{
	return strspn(id, "0123456789abcdef") == ID_DIGITS && !id[ID_DIGITS];
}

/* Returns NULL if the id is not valid. */
static const char *container_path(struct arena *arena, const char *api, const char *id)
{
	if (!is_container_id(id))
		return NULL;
	return arena_printf(arena, "%s/containers/%s/json", api, id);
}

static struct engine_change decode_event(struct arena *arena, const char *api, const json_t *event)
{
	const char *type = TEXT_AT(event, "Type"), *action = TEXT_AT(event, "Action");
	const char *id = TEXT_AT(event, "Actor", "ID");

	if (streq(type, "network") && word_listed("connect disconnect", action)) {
		/* In a network event, Docker's "Actor" is the network, and an attribute names the
		 * container. Podman's "Actor" is the container itself. */
		id = json_text_or(JSON_AT(event, "Actor", "Attributes"), "container", id);
		return (struct engine_change){.container = container_path(arena, api, id)};
	}
	if (streq(type, "container") && word_listed(CONTAINER_ACTIONS, action))
		return (struct engine_change){.container = container_path(arena, api, id)};
	return (struct engine_change){.everything = streq(type, "network")};
}

static struct engine_change decode_docker_event(struct arena *arena, const json_t *event)
{
	return decode_event(arena, DOCKER_API, event);
}

static struct engine_change decode_podman_event(struct arena *arena, const json_t *event)
{
	return decode_event(arena, PODMAN_API, event);
}

/* ---- The overview ---------------------------------------------------------------------------- */

static bool decode_list(struct arena *arena, const char *api, const json_t *answer,
			struct engine_overview *overview)
{
	EACH_ELEMENT (container, answer)
		strings_add(arena, &overview->containers,
			    container_path(arena, api, TEXT_AT(container, "Id")));
	return json_is_array(answer);
}

static bool decode_docker_list(struct arena *arena, const json_t *answer,
			       struct engine_overview *overview)
{
	return decode_list(arena, DOCKER_API, answer, overview);
}

static bool decode_podman_list(struct arena *arena, const json_t *answer,
			       struct engine_overview *overview)
{
	return decode_list(arena, PODMAN_API, answer, overview);
}

static bool decode_docker_networks(struct arena *arena, const json_t *answer,
				   struct engine_overview *overview)
{
	EACH_ELEMENT (json, answer) {
		const char *bridge = TEXT_AT(json, "Options", "com.docker.network.bridge.name");
		struct engine_network network = {
			.name = TEXT_AT(json, "Name"),
			.type = TEXT_AT(json, "Driver"),
			.is_local =
				!streq(TEXT_AT(json, "Options",
					       "com.docker.network.bridge.enable_ip_masquerade"),
				       "false"),
		};

		if (streq(TEXT_AT(json, "Scope"), "swarm"))
			overview->refusal = SWARM_REFUSAL;
		if (!*bridge)
			bridge = arena_printf(arena, "br-%.12s", TEXT_AT(json, "Id"));
		if (streq(network.type, "bridge"))
			network.bridge = bridge;
		*list_push(arena, &overview->networks) = network;
	}
	keyed_sort(&overview->networks);
	return json_is_array(answer);
}

/* `text` is "ADDRESS/BITS" or "". */
static void add_step_address(struct arena *arena, struct engine_builds *builds, const char *text)
{
	if (*text)
		strings_add(arena, &builds->ips, arena_copy(arena, text, strcspn(text, "/")));
}

/* An endpoint's key is the id of its container, or BuildKit's shorter id of a step. It is "ep-ID"
 * while the endpoint is in no namespace. */
static bool decode_endpoints(struct arena *arena, const json_t *answer,
			     struct engine_overview *overview)
{
	struct engine_builds *builds = &overview->builds;

	builds->network = json_text(answer, "Name");
	if (!builds->network)
		return false;
	EACH_MEMBER (endpoint, JSON_AT(answer, "Containers")) {
		const char *key = KEY_OF(endpoint);

		if (is_container_id(key)) {
			strings_add(arena, &builds->other_nics,
				    arena_printf(arena, "%s/%s", key, builds->network));
		} else if (!strchr(key, '-')) {
			builds->nr_steps++;
			add_step_address(arena, builds, TEXT_AT(endpoint, "IPv4Address"));
			add_step_address(arena, builds, TEXT_AT(endpoint, "IPv6Address"));
		}
	}
	return true;
}

static bool decode_podman_networks(struct arena *arena, const json_t *answer,
				   struct engine_overview *overview)
{
	EACH_ELEMENT (json, answer) {
		const bool is_managed = !streq(TEXT_AT(json, "options", "mode"), "unmanaged");
		struct engine_network network = {
			.name = TEXT_AT(json, "name"),
			.type = TEXT_AT(json, "driver"),
			.is_local = is_managed,
			.is_managed = is_managed,
		};

		if (streq(network.type, "bridge"))
			network.bridge = TEXT_AT(json, "network_interface");
		*list_push(arena, &overview->networks) = network;
	}
	keyed_sort(&overview->networks);
	return json_is_array(answer);
}

/* ---- A container ----------------------------------------------------------------------------- */

static void add_address(struct arena *arena, struct container_nic *nic, const char *address)
{
	if (*address)
		strings_add(arena, &nic->ips, address);
}

static struct container_nic decode_nic(struct arena *arena, const char *network, const json_t *json)
{
	struct container_nic nic = {
		.key = network, .network = network, .mac = TEXT_AT(json, "MacAddress")};

	add_address(arena, &nic, TEXT_AT(json, "IPAddress"));
	add_address(arena, &nic, TEXT_AT(json, "GlobalIPv6Address"));
	/* Docker's --link-local-ip */
	EACH_ELEMENT (address, JSON_AT(json, "IPAMConfig", "LinkLocalIPs"))
		add_address(arena, &nic, string_or(json_string_value(address), ""));
	/* Podman gives an address in each subnet of a network. */
	EACH_ELEMENT (address, JSON_AT(json, "SecondaryIPAddresses"))
		add_address(arena, &nic, TEXT_AT(address, "Addr"));
	EACH_ELEMENT (address, JSON_AT(json, "SecondaryIPv6Addresses"))
		add_address(arena, &nic, TEXT_AT(address, "Addr"));
	return nic;
}

static bool publishes_ports(const json_t *answer)
{
	EACH_MEMBER (bindings, JSON_AT(answer, "NetworkSettings", "Ports"))
		if (json_array_size(bindings) > 0)
			return true;
	return false;
}

/* Decodes the container's NICs. The NIC in the network with which the container was created comes
 * first, since the first NIC's vport gets the container's name without a suffix. */
static void decode_nics(struct arena *arena, const json_t *answer, const char *mode,
			struct container *container)
{
	const json_t *networks = JSON_AT(answer, "NetworkSettings", "Networks");
	const char *const candidates[] = {mode, "bridge", "podman"};
	const char *first = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(candidates) && !first; i++)
		if (JSON_AT(networks, candidates[i]))
			first = candidates[i];
	if (first)
		*list_push(arena, &container->nics) =
			decode_nic(arena, first, JSON_AT(networks, first));
	EACH_MEMBER (json, networks)
		if (!streq(KEY_OF(json), first))
			*list_push(arena, &container->nics) = decode_nic(arena, KEY_OF(json), json);
}

static bool decode_container(struct arena *arena, const struct engine_overview *overview,
			     const json_t *answer, struct container *container)
{
	const char *mode = TEXT_AT(answer, "HostConfig", "NetworkMode");
	const char *kind = arena_copy(arena, mode, strcspn(mode, ":"));
	const char *name = TEXT_AT(answer, "Name");

	container->id = TEXT_AT(answer, "Id");
	container->name = name + strspn(name, "/");
	container->pid = (uint32_t)json_integer_value(JSON_AT(answer, "State", "Pid"));
	container->runs = container->pid != 0;
	EACH_MEMBER (label, JSON_AT(answer, "Config", "Labels"))
		container_add_tag(arena, &container->tags, LABEL_TAG, KEY_OF(label),
				  json_string_value(label));
	container_add_tag(arena, &container->tags, CONTAINER_TAG, "name", container->name);
	if (publishes_ports(answer))
		container_add_tag(arena, &container->tags, CONTAINER_TAG, "published", "yes");

	/* The network mode "container:ID", as in a pod, needs no warning: the traffic passes the
	 * vports of the container whose network namespace is shared. */
	if (streq(mode, "host"))
		strings_add(arena, &container->warnings,
			    "it is not filtered: it uses the host network");
	else if (word_listed("pasta slirp4netns ns", kind) &&
		 !keyed_find(&overview->networks, mode))
		strings_add(
			arena, &container->warnings,
			arena_printf(arena, "it is not filtered: its network mode is %s", kind));
	else if (!strchr(mode, ':') && !streq(mode, "none"))
		decode_nics(arena, answer, mode, container);
	return is_container_id(container->id) && *container->name;
}

const struct engine docker_engine = {
	.name = "Docker",
	.socket = "/run/docker.sock",
	.events_path = "/events",
	.requests =
		(const struct engine_request[]){
			{"/networks", .decode = decode_docker_networks},
			{"/networks/bridge", .decode = decode_endpoints, .is_optional = true},
			{"/containers/json?all=1", .decode = decode_docker_list},
			{}},
	.guards = (const struct port_guard[]){{.bridge = "*", .ports = "veth???????"}, {}},
	.rootless_files = "/run/user/*/docker.pid",
	.decode_event = decode_docker_event,
	.decode_container = decode_container,
};

const struct engine podman_engine = {
	.name = "Podman",
	.socket = "/run/podman/podman.sock",
	.events_path = "/events",
	.requests =
		(const struct engine_request[]){
			{PODMAN_API "/networks/json", .decode = decode_podman_networks},
			{"/containers/json?all=1", .decode = decode_podman_list},
			{}},
	/* netavark lets the kernel number its veths. */
	.guards = (const struct port_guard[]){{.bridge = "*", .ports = "veth[0-9]"},
					      {.bridge = "*", .ports = "veth[1-9]?"},
					      {.bridge = "*", .ports = "veth[1-9]??"},
					      {.bridge = "*", .ports = "veth[1-9]???"},
					      {}},
	.allows_device_names = true,
	.rootless_files = "/run/user/*/libpod/tmp/pause.pid",
	.decode_event = decode_podman_event,
	.decode_container = decode_container,
};
