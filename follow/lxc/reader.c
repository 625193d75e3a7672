// SPDX-License-Identifier: GPL-2.0
/* Takes the containers of LXC from its hook, contrib/hooks/lxc, which lists them on standard input.
 * LXC has no daemon that could be followed, and tells only the hook of a new device. */
#include "common/base/json.h"
#include "follow/core/files.h"

#define LXC_NIC_FIELDS(F)                                                        \
	F(string, container, OPERATOR, "its container's name", .required = true) \
	F(string, guest, OPERATOR, "its container's id", .required = true)       \
	F(u32, number, OPERATOR, "the N of lxc.net.N")                           \
	F(string, mac, OPERATOR, "in lower case", .required = true)              \
	F(string, dev, OPERATOR, "its device on the host", .required = true)     \
	F(string_list, ips, OPERATOR, "its configured addresses")                \
	F(string_list, routes, OPERATOR, "the prefixes that the host routes to it")
RECORD_DECLARE(lxc_nic, LXC_NIC_FIELDS);
RECORD_DEFINE(lxc_nic, LXC_NIC_FIELDS);

static void put_lxc_nic(struct follow *follow, struct arena *arena, struct lxc_nic *nic)
{
	const char *profile = follow_setting(follow, "profile", "");
	struct follow_object object = {.guest = nic->guest};

	if (!has_text(profile))
		profile = "default";
	/* A vport with routes no longer learns, and the container would lose its own address. */
	if (nic->ips.nr == 0 && nic->routes.nr > 0) {
		strings_add(arena, &object.warnings,
			    "its routes are ignored, since it has no ipv4.address or ipv6.address");
		nic->routes.nr = 0;
	}
	*list_push(arena, &object.vports) = (struct wanted_vport){
		.id = arena_printf(arena, "%s/%u", nic->guest, nic->number),
		.name = nic_vport_name(arena, nic->container, nic->number),
		.place = GUEST_RUNS_HERE,
		.routes = nic->routes,
		.settings = {.dev = nic->dev,
			     .macs = strings_of(arena, nic->mac),
			     .ips = &nic->ips,
			     .vlans = arena_new(arena, struct vlan_item_list, 1),
			     .networks = strings_new(arena),
			     .tags = arena_new(arena, struct string_map, 1),
			     .profile = profile,
			     .vm = guest_vm_name(arena, nic->container)},
	};
	follow_put(follow, arena_printf(arena, "%s/%u", nic->container, nic->number), &object);
}

static int lxc_read(struct follow *follow, void *state)
{
	_cleanup_json_ json_t *json = json_loadf(stdin, 0, NULL);
	_cleanup_arena_ struct arena arena = {};
	struct lxc_nic_list nics;
	int r;

	(void)state;
	if (!json)
		return fail(-EINVAL, "standard input has no list of NICs");
	r = record_decode(lxc_nic_list, json, &arena, &nics);
	if (r < 0)
		return r;
	list_for_each (nic, &nics)
		put_lxc_nic(follow, &arena, nic);
	return 0;
}

static int lxc_guest(struct follow *follow, void *state, const char *guest)
{
	(void)guest;
	return lxc_read(follow, state);
}

const struct follow_reader lxc_follower = {
	.name = "lxc",
	.settings = "profile",
	.only_for_hook = true,
	.has_lasting_ids = true, /* the id is the first MAC */
	.read = lxc_read,
	.guest = lxc_guest,
};
