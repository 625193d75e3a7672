// SPDX-License-Identifier: GPL-2.0
/* Adds and removes the guards of commands and followers, unless that would lock the host out. */

#include "libdfw/store/devices.h"
#include "common/base/log.h"
#include "common/base/clock.h"
#include "loader/guards/guard_parts.h"

#define KEY_BYTES (sizeof(CONFIG_ROUTED) + DEVICE_NAME_LEN)

/* `uplinks` is as in struct guard_scan. */
static int check_lockout(struct bridge_guard *guard, const struct config *config,
			 const json_t *guarded, const struct string_list *uplinks)
{
	_cleanup_guard_scan_ struct guard_scan after = {
		.vports = guard->vports,
		.guards = wanted_guards(config, guarded),
		.all_bridges = guard->scan.all_bridges,
		.uplinks = uplinks,
	};
	int r;

	if (!json_object_size(after.guards))
		return 0;
	r = link_table_read(&after.table);
	if (r < 0)
		return fail_errno(r, "cannot list the devices for the guard");
	guard_scan_run(&after, guard->switches, guard->nr_switches);
	for (size_t i = 0; i < after.table.nr; i++) {
		const struct link_event *link = &after.table.links[i];
		const bool is_hosts =
			link->host || uplinks_find(guard->vports->uplinks, link->name);
		const bool is_blocked = after.devices[i].kind && !after.devices[i].open;
		const struct scanned_device *before = guard_scan_find(&guard->scan, link->ifindex);
		const bool was_blocked = before && before->kind && !before->open;

		if (is_hosts && is_blocked && !was_blocked)
			return fail(
				-ENOLINK,
				"risk of a lockout: the guard of %s would drop all frames of %s, "
				"for this host and its VMs. First add --trust %s to that guard",
				string_or(after.devices[i].under, "a follower"), link->name,
				link->name);
	}
	return 0;
}

int bridge_guard_check_lockout(struct bridge_guard *guard, const struct config *config,
			       const struct uplink *deleted)
{
	_cleanup_arena_ struct arena arena = {};
	struct string_list uplinks = {};

	for (size_t i = 0; i < config->nr_uplinks; i++)
		*list_push(&arena, &uplinks) = config->uplinks[i].name;
	for (size_t i = 0; i < DFW_MAX_UPLINKS; i++) {
		const struct uplink *uplink = guard->vports->uplinks[i];

		if (uplink && uplink != deleted && !uplink->configured)
			*list_push(&arena, &uplinks) = uplink->name;
	}
	return check_lockout(guard, config, guard->guarded, &uplinks);
}

/* Loads the rules first, so that a change that nft refuses is not saved. */
static int change_guarded(struct bridge_guard *guard, json_t *guarded)
{
	_cleanup_json_ json_t *previous = NULL;
	/* A name that one guard trusts counts for all, so even a removal can block a device. */
	int r = check_lockout(guard, &guard->instance->config, guarded, NULL);

	if (r < 0)
		return r;
	previous = guard->guarded;
	guard->guarded = json_incref(guarded);
	r = settle_guards(guard, GUARD_ANSWER_NS);
	if (r == 0)
		r = store_set_guards(guard->instance->db, guarded);
	if (r == 0) {
		guest_devices_save_trusted(guard->instance);
		return 0;
	}
	json_decref(guard->guarded);
	guard->guarded = TAKE_PTR(previous);
	settle_guards(guard, GUARD_LOOK_NS);
	return r;
}

/* Refuses a guard that would have no effect, or would block the host's own traffic. */
static int check_guard(struct bridge_guard *guard, const json_t *guarded, const char *key)
{
	_cleanup_guard_scan_ struct guard_scan scan = {};
	int r = scan_with_switches(guard, guarded, &scan);

	if (r < 0)
		return r;
	note_switch_faults(guard, &scan, false);
	if (json_text(scan.faults, key))
		return fail(-EINVAL, "%s", json_text(scan.faults, key));
	return 0;
}

static int guard_key(const char *name, bool routed, char *key)
{
	if (!device_name_valid(name))
		return fail(-EINVAL, "name: \"%s\" is not the name of a network device",
			    name ? name : "");
	snprintf(key, KEY_BYTES, "%s%s", routed ? CONFIG_ROUTED : "", name);
	return 0;
}

int bridge_guard(struct bridge_guard *guard, const char *name, bool routed,
		 const struct string_list *trusted, struct arena *arena,
		 struct guard_status *result)
{
	_cleanup_json_ json_t *guarded = json_deep_copy(guard->guarded);
	char key[KEY_BYTES];
	int r = guard_key(name, routed, key);

	if (r < 0)
		return r;
	if (routed && !config_routed_valid(name))
		return fail(-EINVAL, "name: \"%s\" " CONFIG_ROUTED_ADVICE, name);
	list_for_each (device, trusted)
		if (!device_name_valid(*device))
			return fail(-EINVAL, "trust: not the name of a network device");
	json_object_set_new(guarded, key, record_encode(string_list, trusted));
	r = check_guard(guard, guarded, key);
	if (r == 0)
		r = change_guarded(guard, guarded);
	if (r == 0)
		*result = describe_guard(guard, arena, key);
	return r;
}

int bridge_open(struct bridge_guard *guard, const char *name, bool routed)
{
	_cleanup_json_ json_t *guarded = json_deep_copy(guard->guarded);
	const char *sort = routed ? "routed device" : "bridge";
	char key[KEY_BYTES];
	int r = guard_key(name, routed, key);

	if (r < 0)
		return r;
	if (json_object_get(guard->instance->config.bridges, key))
		return fail(-EINVAL, "%s %s is guarded by %s: change it there, and reload dfwd",
			    sort, name, guard->instance->config_path);
	if (json_object_del(guarded, key) < 0)
		return fail(-EINVAL, "%s \"%s\" is not guarded", sort, name);
	return change_guarded(guard, guarded);
}

int bridge_guard_follow(struct bridge_guard *guard, const char *platform,
			const struct port_guard_list *list)
{
	_cleanup_json_ json_t *guarded = must_have(json_deep_copy(guard->guarded));
	const int r = port_guards_replace(guarded, platform, list);

	if (r < 0)
		return r;
	return change_guarded(guard, guarded);
}
