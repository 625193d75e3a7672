// SPDX-License-Identifier: GPL-2.0
/* vport-list, vport-show and vport-on. */
#include <limits.h>
#include <net/if.h>

#include "api/model/remote_file.h"
#include "api/control/request.h"
#include "api/pins/view_pins.h"
#include "groups.h"
#include "instance.h"
#include "operation.h"
#include "vport_view.h"

#define POLL_MS 10

/* ---- vport-list ------------------------------------------------------------------------------ */

struct own_listing {
	struct vport_page page;
	const char *host; /* NULL: it is not named */
};

/* Offers the vport to the page. Returns as vport_page_add(). */
static int add_shown_vport(const struct shown_vport *vport, void *data)
{
	struct own_listing *listing = data;
	_cleanup_json_ json_t *json = vport_json(vport);

	json_object_set_new(json, "host", json_string(listing->host));
	return json ? vport_page_add(&listing->page, json) : -ENOMEM;
}

/* Adds the conflicts that this host's dfwd knows to an array of vports. Returns 0 or fail(). */
static int add_conflicts(const char *instance, const json_t *vports)
{
	_cleanup_inventory_ struct inventory inventory = {};
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_json_ json_t *by_uuid = json_object();
	char path[PATH_MAX];
	json_t *vport;
	size_t i;

	/* The vports are listed even if a file is damaged. */
	if (!in_cluster(instance) || inventory_of_host(instance, &inventory) < 0 ||
	    remote_file_restore(&inventory.remote, state_path(instance, "", path)) < 0)
		return 0;
	json_array_foreach (vports, i, vport)
		json_object_set(by_uuid, json_text(vport, "uuid"), vport);
	policy = policy_enforced(instance, 0);
	if (inventory_mark_conflicts(&inventory, policy, by_uuid) < 0)
		return -ENOMEM;
	json_array_foreach (vports, i, vport)
		if (json_text(vport, "conflict") && !json_text(vport, "open") &&
		    strcmp(json_text_or(vport, "state", ""), "blocked") != 0)
			json_object_set_new(vport, "state", json_string("conflict"));
	return 0;
}

/* Lists the vports of this host, whose name is `host` or NULL. Returns 0 or fail(). */
static int list_own_vports(const char *instance, const char *host, const json_t *arguments,
			   json_t **result)
{
	_cleanup_json_ json_t *stored = NULL;
	struct own_listing listing = {.host = host};
	int r = vports_stored(instance, &stored);
	size_t first;

	if (r < 0)
		return r;
	listing.page = vport_page_begin(arguments, &first);
	*result = listing.page.list;
	r = vports_each_shown(instance, stored, first, add_shown_vport, &listing);
	return r < 0 ? pins_fail(instance, NULL, r) : add_conflicts(instance, *result);
}

/* Adds an entry of vports.json to the object `stored`, by its name. */
static int keep_stored_vport(json_t *entry, void *stored)
{
	json_object_set(stored, json_text(entry, "name"), entry);
	return 0;
}

/* Sets each vport's state. The registry knows only dfwd's last report, so the devices of `own`,
 * this host, are asked. */
static void resolve_states(const char *instance, const char *own, json_t *vports)
{
	_cleanup_probe_ struct device_probe probe = {};
	_cleanup_json_index_ struct json_index file = {};
	_cleanup_json_ json_t *stored = json_object();
	struct shown_vport vport;
	json_t *json;
	size_t i;

	state_vports_index(instance, &file);
	device_probe_open(&probe, instance);
	json_array_foreach (vports, i, json) {
		const bool here = strcmp(json_text_or(json, "host", ""), own) == 0;
		const char *name = json_text_or(json, "name", "");
		enum device_state device = DEVICE_ABSENT;

		if (here)
			json_index_each(&file, name, keep_stored_vport, stored);
		if (here && vport_read(&probe, name, stored, &vport) == 0) {
			if (vport_is_monitoring(&vport))
				json_object_set_new(json, "monitoring", json_true());
			json_object_update_new(
				json, json_pack("{s:b, s:b, s:s?}", "attached",
						vport.device.state == DEVICE_FILTERED, "blocked",
						vport.device.state == DEVICE_BLOCKED, "open",
						open_reason_name(vport.device.open)));
		}
		if (json_text(json, "open"))
			device = DEVICE_OPEN;
		else if (json_is_true(json_object_get(json, "blocked")))
			device = DEVICE_BLOCKED;
		else if (json_is_true(json_object_get(json, "attached")) ||
			 json_is_true(json_object_get(json, "held")))
			device = DEVICE_FILTERED; /* a vport that moves may have lost its device */
		json_object_set_new(json, "state",
				    json_string(vport_state_text(json, device, true)));
		json_object_del(json, "blocked");
	}
}

/* Whether this host's dfwd has resolved the claims of all vports, and none has lost any. */
static bool has_no_conflicts(const char *instance)
{
	_cleanup_json_ json_t *reply = NULL;
	const json_t *health;

	daemon_request(instance, DFWD, "host-health", NULL, &reply);
	health = json_object_get(reply, "result");
	return json_object_get(health, "conflicts") && !json_number(health, "conflicts");
}

/* Lists the cluster's vports from the registry, which each host has whole. No other host is asked,
 * so a dead one does not delay the hooks that start VMs. */
static int list_cluster_vports(const struct dfw_context *context, const json_t *arguments,
			       json_t **result)
{
	_cleanup_free_ char *own = context->local ? NULL : own_host_name(context->instance);
	_cleanup_json_ json_t *registry = NULL, *asked = json_deep_copy(arguments);
	int r;

	if (context->host && !own)
		return fail(-EINVAL, "there is no host \"%s\": this host is in no cluster",
			    context->host);
	if (context->host)
		json_object_update_new(
			asked, json_pack("{s:s, s:s}", "on", context->host, "host", context->host));
	/* To find conflicts, dfwsyncd would have to read all vports, and not only the first. */
	if (own && json_number(arguments, "most") > 0 && has_no_conflicts(context->instance))
		json_object_set_new(asked, "no_conflicts", json_true());
	r = own ? daemon_call(context, DFWSYNCD, "vport-list", json_incref(asked), &registry) : 0;
	if (r == -EPERM || (r == -EINVAL && context->host))
		return r;
	if (r < 0)
		reply_lacks(context, NULL, failure_text(r));
	if (!registry)
		return list_own_vports(context->instance, own, arguments, result);
	*result = json_incref(json_object_get(registry, "vports"));
	resolve_states(context->instance, own, *result);
	return *result ? 0 : -ENOMEM;
}

/* ---- vport-show ------------------------------------------------------------------------------ */

/* Reads one vport of this host. */
static int read_host_vport(const struct dfw_context *context, const json_t *arguments,
			   json_t **result)
{
	json_int_t adopts_s;

	return vport_read_json(context->instance, json_text(arguments, "vport"), NULL, result,
			       &adopts_s);
}

/* Reads a vport at its owner. Only the owner's dfwd knows why a vport is held. */
static int show_vport(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *found = NULL, *status = NULL;
	struct dfw_context owner = *context;
	const json_t *held;
	size_t i;
	int r = dfw_run(context, OPERATION(host_vport), json_incref((json_t *)arguments), &found);

	if (r < 0)
		return r;
	*result = json_incref(json_array_get(found, 0));
	json_object_update_new(*result, json_pack("{s:n, s:n}", "held_ms", "held_why"));
	owner.host = json_text(*result, "host");
	if (json_is_true(json_object_get(*result, "held")))
		dfw_run(&owner, OPERATION(status), NULL, &status);
	json_array_foreach (json_object_get(status, "held"), i, held)
		if (json_equal(json_object_get(held, "vport"), json_object_get(*result, "name")))
			json_object_update_new(*result,
					       json_pack("{s:O?, s:O?}", "held_ms",
							 json_object_get(held, "ms"), "held_why",
							 json_object_get(held, "why")));
	return add_conflicts(context->instance, found);
}

/* ---- vport-on -------------------------------------------------------------------------------- */

/* Appends the device's vport to `list`. Returns 1 if it is enforced there, 0, or an errno. */
static int find_vport_on(struct device_probe *probe, const char *device, json_t *list)
{
	char bytes[IF_NAMESIZE], name[DFW_VPORT_NAME_LEN] = "";
	struct view_device found = {};
	struct link_event link;
	bool enforced;
	int r = probe->error ?: links_get(if_nametoindex(device_name_bytes(device, bytes)), &link);

	if (r == 0) {
		found = device_probe_link(probe, &link);
		if (found.state == DEVICE_OPEN && link.host &&
		    device_probe_host(probe, &link).state == DEVICE_FILTERED)
			found = (struct view_device){DEVICE_FILTERED, OPEN_NOT};
		r = view_device(probe->instance, link.ifindex, name);
	}
	if (r < 0 && r != -ENODEV && r != -EINVAL && (r != -ENOENT || probe->error))
		return r;
	enforced = name[0] && found.state == DEVICE_FILTERED;
	json_array_append_new(list, json_pack("{s:s, s:s?, s:s?, s:s?, s:b}", "dev", device,
					      "vport", enforced ? name : NULL, "open",
					      name[0] ? open_reason_name(found.open) : NULL, "name",
					      name[0] ? name : NULL, "blocked",
					      found.state == DEVICE_BLOCKED));
	return enforced;
}

/* Finds the vport of each device. Tries again until all are enforced, or "wait_ms" are over. */
static int find_vports_on(const struct dfw_context *context, const json_t *arguments,
			  json_t **result)
{
	const uint64_t end = monotonic_ns() + (uint64_t)json_number(arguments, "wait_ms") * 1000000;

	for (*result = json_array();; sleep_ms(POLL_MS)) {
		_cleanup_probe_ struct device_probe probe = {};
		const json_t *device;
		size_t i, enforced = 0;

		json_array_clear(*result);
		device_probe_open(&probe, context->instance);
		json_array_foreach (json_object_get(arguments, "devices"), i, device) {
			int r;

			if (!device_name_valid(json_string_value(device)))
				return fail(-EINVAL, "devices: each must be the name of a device");
			r = find_vport_on(&probe, json_string_value(device), *result);
			if (r < 0)
				return pins_fail(context->instance, NULL, r);
			enforced += (size_t)r;
		}
		if (enforced == i || monotonic_ns() >= end)
			return 0;
	}
}

/* ---- The rows -------------------------------------------------------------------------------- */

static const struct field vport_list_arguments[] = {
	{"match", IS_STRING,
	 "only with this tag K=V, or this text in the name, an address or a tag"},
	{"on", IS_STRING, "only those on this host"},
	{"skip", IS_INTEGER, "leave out the first so many"},
	{"most", IS_INTEGER, "only the first so many"},
};

static const struct field show_arguments[] = {{"vport", IS_STRING | REQUIRED, "name of the vport"}};

static const struct field on_arguments[] = {
	{"devices", IS_ARRAY | REQUIRED, "names of devices of this host"},
	{"wait_ms", IS_INTEGER, "wait until each device has a vport, but no longer than this"},
};

static const struct field vport_show_fields[] = {
	{"name", IS_STRING, "name of the vport"},
	{"host", IS_STRING, "its host, in a cluster"},
	{"dev", IS_STRING | OR_NULL,
	 "its network device; null when dfwd's file does not know the vport"},
	{"found", IS_BOOLEAN, "only if dfwd has found that device by the VM's MAC address"},
	{"macs", IS_ARRAY, "array of its MAC addresses"},
	{"ips", IS_ARRAY, "array of its IP addresses, as given"},
	{"shared_ips", IS_ARRAY, "array of the addresses that other vports may have, too"},
	{"derived_ips", IS_ARRAY,
	 "array of the link-local addresses derived from its MAC addresses"},
	{"learned_ips", IS_ARRAY,
	 "array of the addresses that it has learned, see learn-addresses in "
	 "dfw-policy(5)"},
	{"vlans", IS_ARRAY,
	 "array of the VLAN ids of a trunk port; empty: an access port. With more than 8 VLANs, "
	 "a range is a text such as \"2-4094\""},
	{"networks", IS_ARRAY, "array of its networks: NAME, or VLAN=NAME on a trunk"},
	{"tags", IS_OBJECT, "object of its tags"},
	{"profile", IS_STRING | OR_NULL, "name of its profile"},
	{"share", IS_STRING | OR_NULL, "the share group that it is a member of; \"\": none"},
	{"mode", IS_STRING | OR_NULL, "\"monitor\", \"enforce\", or \"\": as its profile says"},
	{"type", IS_STRING | OR_NULL, "\"host\": it filters the host's own packets; \"\": a VM's"},
	{"confirm_left_s", IS_INTEGER,
	 "only during a commit-confirm: seconds until it returns to monitor mode"},
	{"monitoring", IS_BOOLEAN, "only if it is in monitor mode now, and so drops nothing"},
	{"pattern", IS_STRING | OR_NULL,
	 "the device name pattern of dfwd's configuration that made it; empty: made by "
	 "`vport add`"},
	{"uuid", IS_STRING | OR_NULL, "its id on all hosts"},
	{"epoch", IS_INTEGER, "counts the vport's owners, so it grows with each move"},
	{"attached", IS_BOOLEAN, "true: its device is there and filtered in both directions"},
	{"open", IS_STRING | OR_NULL,
	 "the reason why frames pass without a verdict, see OPEN VPORTS; null: none do"},
	{"state", IS_STRING, "its state, as `vport list` prints it"},
	{"ready", IS_BOOLEAN,
	 "true: a policy is active on the vport; until then everything is dropped"},
	{"held", IS_BOOLEAN,
	 "true: everything is dropped until it has moved, see "
	 "Vports that are held in dfwsyncd(8)"},
	{"adopts", IS_BOOLEAN,
	 "true: TCP connections that are older than the vport may still go on"},
	{"held_ms", IS_INTEGER | OR_NULL,
	 "how long it has been held; null: not held, held before dfwd started, or dfwd "
	 "is not running (this field and the next are only in `vport show`)"},
	{"held_why", IS_STRING | OR_NULL,
	 "the reason for the hold, in words; null when held_ms is null"},
	{"slot", IS_INTEGER | OR_NULL,
	 "its index in the kernel's maps; null: it is not in the kernel"},
	{"flows", IS_INTEGER | OR_NULL,
	 "number of confirmed flows; null: the vport is not in the kernel"},
	{"max_flows", IS_INTEGER | OR_NULL,
	 "the limit of its flows; null: the vport is not in the kernel"},
	{"flows_unreported", IS_INTEGER | OR_NULL,
	 "number of unanswered flows and unfinished handshakes that newer ones "
	 "evicted while an exporter listened; they have no record"},
	{"names_evicted", IS_INTEGER | OR_NULL,
	 "number of host names and addresses from DNS that were forgotten for lack of space"},
	{"graves_lost", IS_INTEGER | OR_NULL,
	 "number of ended flows that the kernel had no space to remember; if one was killed, "
	 "`adopts` ends; null: the vport is not in the kernel"},
};

static const struct field vport_on_fields[] = {
	{"dev", IS_STRING, "the device"},
	{"vport", IS_STRING | OR_NULL, "the vport that is enforced on it; null: none is"},
	{"open", IS_STRING | OR_NULL,
	 "the reason why the device's vport is open, see OPEN VPORTS; or null"},
	{"name", IS_STRING | OR_NULL, "the device's vport, even if it is not enforced; or null"},
	{"blocked", IS_BOOLEAN, "true: dfw cannot filter the device, and drops everything there"},
};

const struct operation operation_vport_list = {
	.name = "vport-list",
	.help = "all vports, of all hosts",
	ARGUMENTS(vport_list_arguments),
	.returns = "An array of objects as in `vport show`, sorted by name. In a cluster each also "
		   "has conflict (the host of the vport that it is in conflict with, or null), "
		   "duplicate (another host on which the VM runs too, if there is one), "
		   "conflict_text (the consequence), vm_stopped (true: its VM has ended, and so "
		   "have the rights of its addresses), lost (true: its host is dead), "
		   "duplicate_claim (true: another VM had its address or name first), "
		   "plain (true: its host is no operator), grant (see `vport grant`), removed "
		   "(true: an operator has removed it, but its VM runs), "
		   "ended (true: removed where it was last, and that host has not heard of it yet) "
		   "and learned, but lacks the fields that only its own host knows.",
	.returns_array = true,
	.run = list_cluster_vports,
};

const struct operation operation_host_vport = {
	.name = "host-vport",
	ARGUMENTS(show_arguments),
	.route = ROUTE_OWNER,
	.vport = "vport",
	.asker = ANY_HOST,
	.run = read_host_vport,
	.merge = merge_by_host,
};

const struct operation operation_vport_show = {
	.name = "vport-show",
	.help = "one vport, of any host",
	ARGUMENTS(show_arguments),
	RESULT(vport_show_fields),
	.run = show_vport,
};

const struct operation operation_vport_on = {
	.name = "vport-on",
	.help = "which vport is enforced on a device",
	ARGUMENTS(on_arguments),
	.returns = "An array of objects, in the order of the arguments:",
	RESULT_ARRAY(vport_on_fields),
	.run = find_vports_on,
};
