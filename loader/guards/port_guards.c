// SPDX-License-Identifier: GPL-2.0
/* Validates and stores the guards of followers. Each of a follower's guards blocks the devices that
 * match a name or a pattern until they have a vport. */
#include <ctype.h>

#include "libdfw/model/valid_names.h"
#include "common/system/device_name.h"
#include "loader/kernel/nft.h"
#include "common/base/log.h"
#include "loader/guards/port_guards.h"

#define MAX_PORT_GUARDS 8192 /* for each follower */

const char *port_guard_parse(struct arena *arena, const char *key, struct port_guard *guard)
{
	const char *platform;
	char *rest;

	if (strncmp(key, PORT_GUARD_KEY, strlen(PORT_GUARD_KEY)) != 0)
		return NULL;
	rest = arena_strdup(arena, key + strlen(PORT_GUARD_KEY));
	platform = strsep(&rest, ":");
	*guard = (struct port_guard){.bridge = string_or(strsep(&rest, ":"), "")};
	guard->ports = string_or(rest, "");
	return platform;
}

bool port_guard_names_bridge(const char *key, const char *bridge)
{
	const size_t length = strlen(bridge);
	const char *colon;

	if (strncmp(key, PORT_GUARD_KEY, strlen(PORT_GUARD_KEY)) != 0)
		return false;
	colon = strchr(key + strlen(PORT_GUARD_KEY), ':');
	return colon && strncmp(colon + 1, bridge, length) == 0 && colon[1 + length] == ':';
}

bool port_guard_is_exact(const struct port_guard *guard)
{
	return nft_can_quote(guard->ports) && !strpbrk(guard->ports, "?[%");
}

int port_guard_prefix(const struct port_guard *guard)
{
	int length = 0;

	while (isalnum((unsigned char)guard->ports[length]))
		length++;
	return length;
}

static bool port_guard_valid(const struct port_guard *guard)
{
	if (!device_name_valid(guard->ports))
		return false;
	/* nftables needs room for an asterisk behind the prefix. */
	if (!port_guard_is_exact(guard) && port_guard_prefix(guard) >= IF_NAMESIZE - 1)
		return false;
	list_for_each (name, &guard->trust)
		if (!device_name_valid(*name) || !nft_can_quote(*name))
			return false;
	if (streq(guard->bridge, "") || streq(guard->bridge, "*"))
		return port_guard_is_exact(guard) || port_guard_prefix(guard) > 0;
	return device_name_valid(guard->bridge) && nft_can_match(guard->bridge);
}

struct port_guard_list port_guards_of(struct arena *arena, const json_t *guards,
				      const char *platform)
{
	struct port_guard_list list = {};
	const char *key;
	json_t *trusted;

	json_object_foreach ((json_t *)guards, key, trusted) {
		struct port_guard guard;
		const char *owner = port_guard_parse(arena, key, &guard);

		if (!owner || (platform && !streq(owner, platform)))
			continue;
		record_decode(string_list, trusted, arena, &guard.trust);
		if (port_guard_valid(&guard))
			*list_push(arena, &list) = guard;
	}
	return list;
}

static const char *port_guard_key(struct arena *arena, const char *platform,
				  const struct port_guard *guard)
{
	return arena_printf(arena, PORT_GUARD_KEY "%s:%s:%s", platform, guard->bridge,
			    guard->ports);
}

int port_guards_replace(json_t *guards, const char *platform, const struct port_guard_list *list)
{
	_cleanup_arena_ struct arena arena = {};
	const struct port_guard_list old = port_guards_of(&arena, guards, platform);

	if (!instance_name_valid(platform))
		return fail(-EINVAL, "name: no follower can have it");
	if (list->nr > MAX_PORT_GUARDS)
		return fail(-EINVAL, "guards: a follower can have at most %d", MAX_PORT_GUARDS);
	list_for_each (guard, list)
		if (!port_guard_valid(guard))
			return fail(-EINVAL, "guards: cannot guard the ports \"%s\" of \"%s\"",
				    guard->ports, guard->bridge);
	list_for_each (guard, &old)
		json_object_del(guards, port_guard_key(&arena, platform, guard));
	list_for_each (guard, list)
		json_object_set_new(guards, port_guard_key(&arena, platform, guard),
				    record_encode(string_list, &guard->trust));
	return 0;
}
