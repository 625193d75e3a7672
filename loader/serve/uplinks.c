// SPDX-License-Identifier: GPL-2.0
/* Serves the operations that change this host's uplinks, and its guards, which block devices that
 * have no vport. */
#include "ops/vports/uplink_records.h"
#include "loader/serve/dfwd.h"
#include "loader/guards/bridge_guard.h"
#include "loader/change/uplinks.h"
#include "loader/serve/request.h"

static struct uplink_change describe_uplink(const struct uplink *uplink)
{
	return (struct uplink_change){
		.name = uplink->name,
		.mode = uplink->mode,
		.refusal = xdp_refusal_of(uplink->blocker),
		.configured = uplink->configured,
		.ifindex = uplink->ifindex,
	};
}

/* Finds an uplink that commands may change, unlike those of the configuration file. */
static int find_uplink(struct dfwd *d, const char *name, struct uplink **uplink)
{
	*uplink = uplinks_find(d->uplinks.list, name);
	if (!*uplink)
		return fail(-EINVAL, "there is no uplink \"%s\"", name);
	return uplink_must_be_ours(&d->uplinks, *uplink);
}

static int add_uplink(const struct dfwd_request *request, struct arena *arena,
		      const struct uplink_arguments *arguments, struct uplink_change *result)
{
	struct uplink_spec settings = {.mode = UPLINK_AUTO};
	struct dfwd *d = request->d;
	int r;

	(void)arena;
	if (!device_name_valid(arguments->name))
		return fail(-EINVAL, "name: \"%s\" is not the name of a network device",
			    arguments->name);
	strcpy(settings.name, arguments->name);
	if (arguments->mode)
		settings.mode = *arguments->mode;
	r = uplink_add(&d->uplinks, &settings, false);
	if (r < 0)
		return r;
	bridge_guard_configure(&d->bridge_guard);
	*result = describe_uplink(uplinks_find(d->uplinks.list, settings.name));
	return 0;
}
DFWD_SERVES(uplink_add, add_uplink);

static int change_uplink(const struct dfwd_request *request, struct arena *arena,
			 const struct uplink_arguments *arguments, struct uplink_change *result)
{
	struct uplink *uplink;
	int r = find_uplink(request->d, arguments->name, &uplink);

	(void)arena;
	if (r == 0 && arguments->mode)
		r = uplink_set(&request->d->uplinks, uplink, *arguments->mode);
	if (r < 0)
		return r;
	*result = describe_uplink(uplink);
	return 0;
}
DFWD_SERVES(uplink_set, change_uplink);

static int delete_uplink(const struct dfwd_request *request, struct arena *arena,
			 const struct uplink_del_arguments *arguments,
			 struct uplink_deletion *result)
{
	struct uplink *uplink;
	int r = find_uplink(request->d, arguments->name, &uplink);

	(void)arena;
	if (r == 0 && !is_waived(arguments->force, CHECK_LOCKOUT))
		r = bridge_guard_check_lockout(&request->d->bridge_guard,
					       &request->d->instance.config, uplink);
	if (r < 0)
		return r;
	r = uplink_del(&request->d->uplinks, uplink);
	if (r < 0)
		return r;
	bridge_guard_configure(&request->d->bridge_guard);
	result->deleted = arguments->name;
	return 0;
}
DFWD_SERVES(uplink_del, delete_uplink);

static int guard_bridge(const struct dfwd_request *request, struct arena *arena,
			const struct guard_arguments *arguments, struct guard_status *result)
{
	return bridge_guard(&request->d->bridge_guard, arguments->name, false, &arguments->trust,
			    arena, result);
}
DFWD_SERVES(bridge_guard, guard_bridge);

static int open_bridge(const struct dfwd_request *request, struct arena *arena,
		       const struct guard_end_arguments *arguments, struct empty *result)
{
	(void)arena, (void)result;
	return bridge_open(&request->d->bridge_guard, arguments->name, false);
}
DFWD_SERVES(bridge_open, open_bridge);

static int guard_routed(const struct dfwd_request *request, struct arena *arena,
			const struct guard_arguments *arguments, struct guard_status *result)
{
	return bridge_guard(&request->d->bridge_guard, arguments->name, true, &arguments->trust,
			    arena, result);
}
DFWD_SERVES(routed_guard, guard_routed);

static int open_routed(const struct dfwd_request *request, struct arena *arena,
		       const struct guard_end_arguments *arguments, struct empty *result)
{
	(void)arena, (void)result;
	return bridge_open(&request->d->bridge_guard, arguments->name, true);
}
DFWD_SERVES(routed_open, open_routed);

static int list_followed_guards(const struct dfwd_request *request, struct arena *arena,
				const struct follower_guards *arguments,
				struct port_guard_list *result)
{
	*result = port_guards_of(arena, request->d->bridge_guard.guarded, arguments->name);
	return 0;
}
DFWD_SERVES(followed_guards, list_followed_guards);

static int replace_followed_guards(const struct dfwd_request *request, struct arena *arena,
				   const struct follower_guards *arguments, struct empty *result)
{
	(void)arena, (void)result;
	return bridge_guard_follow(&request->d->bridge_guard, arguments->name, &arguments->guards);
}
DFWD_SERVES(guards_follow, replace_followed_guards);
