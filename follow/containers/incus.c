// SPDX-License-Identifier: GPL-2.0
/* Decodes the REST API of Incus: its projects, networks, and instances, which may also be VMs.
 *
 * A tenant is a user of a restricted project, and is not trusted. A label is a vport tag whose key
 * has the prefix LABEL_TAG, so that it cannot imitate a tag that dfw or the operator sets. */
#include <ctype.h>
#include <fnmatch.h>

#include "follow/containers/containers.h"
#include "common/base/word_list.h"

#define INSTANCES "/1.0/instances/"
#define TAP_NAMES "tap????????"
#define USER_KEY  "user."
#define DFW_KEY	  "user.dfw."
#define INSTANCE_ACTIONS \
	"created started restarted restored resumed migrated updated stopped shutdown deleted"

/* Returns the rest of `text`, or NULL if it lacks the prefix. */
static const char *after_prefix(const char *text, const char *prefix)
{
	if (strncmp(text, prefix, strlen(prefix)) != 0)
		return NULL;
	return text + strlen(prefix);
}

static bool is_true(const char *text)
{
	return strcasecmp(text, "true") == 0 || strcasecmp(text, "yes") == 0 ||
	       strcasecmp(text, "on") == 0 || streq(text, "1");
}

/* Returns the URL if it is that of an instance, or else NULL. */
static const char *instance_path(const char *url)
{
	const char *name = after_prefix(url, INSTANCES);

	if (!name || strchr(name, '/'))
		return NULL;
	return url;
}

static struct engine_change decode_event(struct arena *arena, const json_t *event)
{
	const char *action = TEXT_AT(event, "metadata", "action");
	const char *subject = arena_copy(arena, action, strcspn(action, "-"));
	const char *of_instance = after_prefix(action, "instance-");

	if (word_listed(INSTANCE_ACTIONS, of_instance))
		return (struct engine_change){
			.container = instance_path(TEXT_AT(event, "metadata", "source"))};
	return (struct engine_change){
		.everything = streq(of_instance, "renamed") ||
			      word_listed("profile project network cluster", subject)};
}

/* Adds the vport tag PREFIXKEY for each setting user.KEY. The settings of cloud-init are skipped,
 * since they may hold secrets. */
static void add_user_keys(struct arena *arena, struct string_map *tags, const char *prefix,
			  const json_t *config)
{
	EACH_MEMBER (value, config) {
		const char *key = after_prefix(KEY_OF(value), USER_KEY);

		if (key && !after_prefix(KEY_OF(value), DFW_KEY) &&
		    !word_listed("user-data vendor-data meta-data network-config", key))
			container_add_tag(arena, tags, prefix, key, json_string_value(value));
	}
}

/* ---- The overview ---------------------------------------------------------------------------- */

static bool decode_server(struct arena *arena, const json_t *answer,
			  struct engine_overview *overview)
{
	const json_t *environment = JSON_AT(answer, "metadata", "environment");

	(void)arena;
	if (json_is_true(JSON_AT(environment, "server_clustered")))
		overview->member = TEXT_AT(environment, "server_name");
	return environment != NULL;
}

static bool decode_projects(struct arena *arena, const json_t *answer,
			    struct engine_overview *overview)
{
	EACH_ELEMENT (json, JSON_AT(answer, "metadata")) {
		struct engine_project project = {
			.name = TEXT_AT(json, "name"),
			.is_restricted = is_true(TEXT_AT(json, "config", "restricted")),
		};

		add_user_keys(arena, &project.tags, PROJECT_TAG, JSON_AT(json, "config"));
		*list_push(arena, &overview->projects) = project;
	}
	keyed_sort(&overview->projects);
	return json_is_array(JSON_AT(answer, "metadata"));
}

/* Only the default project can have bridges, so the networks of other projects are not read. */
static bool decode_networks(struct arena *arena, const json_t *answer,
			    struct engine_overview *overview)
{
	EACH_ELEMENT (json, JSON_AT(answer, "metadata")) {
		struct engine_network network = {
			.name = TEXT_AT(json, "name"),
			.type = TEXT_AT(json, "type"),
			.is_local = is_true(TEXT_AT(json, "config", "ipv4.nat")),
			.is_managed = json_is_true(JSON_AT(json, "managed")),
			.is_used = json_array_size(JSON_AT(json, "used_by")) > 0,
		};

		if (streq(network.type, "bridge"))
			network.bridge = network.name;
		*list_push(arena, &overview->networks) = network;
	}
	keyed_sort(&overview->networks);
	return json_is_array(JSON_AT(answer, "metadata"));
}

static bool decode_list(struct arena *arena, const json_t *answer, struct engine_overview *overview)
{
	EACH_ELEMENT (url, JSON_AT(answer, "metadata"))
		strings_add(arena, &overview->containers,
			    instance_path(string_or(json_string_value(url), "")));
	return json_is_array(JSON_AT(answer, "metadata"));
}

/* ---- An instance ----------------------------------------------------------------------------- */

/* Returns a value that Incus has chosen for a device, or "". */
static const char *volatile_value(struct arena *arena, const json_t *config, const char *device,
				  const char *key)
{
	return TEXT_AT(config, arena_printf(arena, "volatile.%s.%s", device, key));
}

static struct container_nic decode_nic(struct arena *arena, const json_t *config, const char *key,
				       const json_t *device)
{
	static const char *const address_keys[] = {"ipv4.address", "ipv6.address"};
	static const char *const route_keys[] = {"ipv4.routes", "ipv6.routes",
						 "ipv4.routes.external", "ipv6.routes.external"};
	struct container_nic nic = {
		.key = key,
		.network = json_text_or(device, "network", TEXT_AT(device, "parent")),
		.type = json_text(device, "nictype"),
		.dev = volatile_value(arena, config, key, "host_name"),
		.chosen_dev = json_text(device, "host_name"),
		.mac = json_text_or(device, "hwaddr", volatile_value(arena, config, key, "hwaddr")),
		.vlans = *strings_split(arena, json_text(device, "vlan.tagged")),
	};

	for (size_t i = 0; i < ARRAY_SIZE(address_keys); i++) {
		const char *addresses = TEXT_AT(device, address_keys[i]);

		if (!*addresses)
			nic.learns = true;
		else if (!streq(addresses, "none"))
			strings_extend(arena, &nic.ips, strings_split(arena, addresses));
	}
	/* The address of an OCI container comes with its subnet's length. */
	follow_without_lengths(arena, &nic.ips);
	for (size_t i = 0; i < ARRAY_SIZE(route_keys); i++)
		strings_extend(arena, &nic.routes,
			       strings_split(arena, json_text(device, route_keys[i])));
	return nic;
}

static void decode_device(struct arena *arena, const json_t *config, const char *key,
			  const json_t *device, struct container *container)
{
	const char *type = TEXT_AT(device, "type");

	if (streq(type, "nic"))
		*list_push(arena, &container->nics) = decode_nic(arena, config, key, device);
	/* A proxy device without nat=true connects from within the container's network namespace,
	 * so its traffic crosses no vport. */
	if (streq(type, "proxy") && !is_true(TEXT_AT(device, "nat")))
		strings_add(arena, &container->warnings,
			    arena_printf(arena,
					 "its proxy \"%.64s\" is not filtered: it lacks nat=true",
					 key));
}

/* Turns the setting user.dfw.tag into vport tags. Keys that contain a colon or begin with "dfw-"
 * are reserved for dfw, so they get the prefix LABEL_TAG. So do all of a tenant's keys. */
static void decode_tags(struct arena *arena, const json_t *config, bool is_tenant,
			struct container *container)
{
	const struct string_list *words = strings_split(arena, json_text(config, DFW_KEY "tag"));

	list_for_each (word, words) {
		char *value = arena_strdup(arena, *word);
		const char *key = strsep(&value, "=");
		const bool is_label =
			is_tenant || !*key || strchr(key, ':') || after_prefix(key, "dfw-");

		container_add_tag(arena, &container->tags, is_label ? LABEL_TAG : "", key, value);
	}
}

/* Returns the key of the NIC that gets the instance's addresses, or NULL. A stopped instance has no
 * vports that could remember it, so the customary names count: eth1 is never the first NIC. */
static const char *first_nic_of(const struct container *container)
{
	const char *first = NULL;

	list_for_each (nic, &container->nics) {
		if (nic->has_own_ips)
			continue;
		if (streq(nic->key, "eth0"))
			return nic->key;
		if (!first && fnmatch("eth[1-9]*", nic->key, 0) != 0)
			first = nic->key;
	}
	return first;
}

static void warn_of_unknown_keys(struct arena *arena, const json_t *config, const char *known,
				 struct container *container)
{
	EACH_MEMBER (value, config) {
		const char *key = after_prefix(KEY_OF(value), DFW_KEY);

		if (key && !word_listed(known, key))
			strings_add(arena, &container->warnings,
				    arena_printf(arena,
						 "its setting " DFW_KEY "%.64s has no effect",
						 key));
	}
}

/* Reads the addresses that the devices give to single NICs. */
static void decode_own_ips(struct arena *arena, const json_t *devices, bool is_tenant,
			   struct container *container)
{
	list_for_each (nic, &container->nics) {
		const json_t *device = JSON_AT(devices, nic->key);
		const char *ips = json_text(device, DFW_KEY "ip");

		warn_of_unknown_keys(arena, device, is_tenant ? "" : "ip", container);
		if (is_tenant || !has_text(ips))
			continue;
		nic->ips = *strings_split(arena, ips);
		nic->has_own_ips = true;
		nic->learns = false;
	}
}

/* Reads the settings user.dfw.*. Whoever may configure an instance outside a restricted project can
 * become root on the host, and so may choose its tags, addresses and profile. */
static void decode_dfw_keys(struct arena *arena, const json_t *config, bool is_tenant,
			    struct container *container)
{
	const char *ips = json_text(config, DFW_KEY "ip");
	const char *profile = json_text(config, DFW_KEY "profile");

	warn_of_unknown_keys(arena, config, "ip profile tag", container);
	decode_tags(arena, config, is_tenant, container);
	if (is_tenant && (ips || profile))
		strings_add(arena, &container->warnings,
			    "user.dfw.ip and user.dfw.profile are ignored in a restricted project");
	if (is_tenant)
		return;
	container->profile = profile;
	container->ips = *strings_split(arena, ips);
	if (container->ips.nr > 0)
		container->first_nic = first_nic_of(container);
}

/* With a route of its choice, a tenant could send from any address. */
static void ignore_routes(struct arena *arena, struct container *container)
{
	list_for_each (nic, &container->nics) {
		if (nic->routes.nr == 0)
			continue;
		strings_add(arena, &container->warnings,
			    arena_printf(arena,
					 "the routes of its NIC \"%.64s\" are ignored in a "
					 "restricted project",
					 nic->key));
		nic->routes.nr = 0;
	}
}

/* Returns "UUID@PROJECT". The UUID alone is not unique, since `incus import` preserves it.
 * Characters that an id must not contain become '_', which occurs in no project's name. */
static const char *instance_id(struct arena *arena, const char *project, const char *uuid)
{
	char *id = arena_printf(arena, "%.64s@%.128s", uuid, project);

	for (char *at = id; *at; at++)
		if (!isgraph((unsigned char)*at) || strchr("/.", *at))
			*at = '_';
	return id;
}

static bool decode_container(struct arena *arena, const struct engine_overview *overview,
			     const json_t *answer, struct container *container)
{
	const json_t *instance = JSON_AT(answer, "metadata");
	const json_t *config = JSON_AT(instance, "expanded_config");
	const char *name = TEXT_AT(instance, "name");
	const struct engine_project *project =
		keyed_find(&overview->projects, TEXT_AT(instance, "project"));
	const bool is_here =
		!overview->member || streq(overview->member, TEXT_AT(instance, "location"));

	if (!*name || !config || !project)
		return false;
	container->id =
		instance_id(arena, project->name, json_text_or(config, "volatile.uuid", name));
	container->name = name;
	if (!streq(project->name, "default"))
		container->name = arena_printf(arena, "%s_%s", project->name, name);
	container->runs = is_here && !streq(TEXT_AT(instance, "status"), "Stopped");
	EACH_MEMBER (device, JSON_AT(instance, "expanded_devices"))
		decode_device(arena, config, KEY_OF(device), device, container);
	/* During a live migration, `location` is still the source, while the volatile host_name is
	 * already that of the target's tap. */
	container->is_elsewhere = !is_here;
	if (overview->member && streq(TEXT_AT(instance, "type"), "virtual-machine"))
		list_for_each (nic, &container->nics)
			nic->migrates =
				!nic->chosen_dev && device_name_matches(TAP_NAMES, nic->dev);
	/* A configured device name gets a guard, which blocks that device until it has a vport.
	 * Ignore a tenant's names, or the tenant could block the device of another program. */
	if (project->is_restricted || !is_here)
		list_for_each (nic, &container->nics)
			nic->chosen_dev = NULL;
	if (project->is_restricted)
		ignore_routes(arena, container);
	record_copy(string_map, arena, &container->tags, &project->tags);
	add_user_keys(arena, &container->tags, LABEL_TAG, config);
	container_add_tag(arena, &container->tags, CONTAINER_TAG, "name", name);
	container_add_tag(arena, &container->tags, CONTAINER_TAG, "project", project->name);
	decode_own_ips(arena, JSON_AT(instance, "expanded_devices"), project->is_restricted,
		       container);
	decode_dfw_keys(arena, config, project->is_restricted, container);
	return true;
}

const struct engine incus_engine = {
	.name = "Incus",
	.socket = "/var/lib/incus/unix.socket",
	.uses_websocket = true,
	.events_path = "/1.0/events?type=lifecycle&all-projects=true",
	.requests =
		(const struct engine_request[]){
			{"/1.0", .decode = decode_server},
			{"/1.0/instances?all-projects=true", .decode = decode_list},
			{"/1.0/projects?recursion=1", .decode = decode_projects},
			{"/1.0/networks?recursion=1", .decode = decode_networks},
			{}},
	.guards = (const struct port_guard[]){{.bridge = "*", .ports = "veth????????"},
					      {.bridge = "*", .ports = TAP_NAMES},
					      {.bridge = "", .ports = "veth????????"},
					      {.bridge = "", .ports = TAP_NAMES},
					      {}},
	.allows_device_names = true,
	.uses_dhcp = true,
	.decode_event = decode_event,
	.decode_container = decode_container,
};
