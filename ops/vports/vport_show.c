// SPDX-License-Identifier: GPL-2.0
/* The operations that read vports: vport-list, open-vports, vport-show and vport-on. */
#include <net/if.h>

#include "libdfw/model/policy/inventory.h"
#include "libdfw/store/vports.h"
#include "libdfw/control/request.h"
#include "ops/cluster/cluster_records.h"
#include "ops/rpc/instance.h"
#include "ops/status/status_records.h"
#include "ops/vports/vport_view.h"
#include "policy/followed.h"
#include "libdfw/store/recovery.h"

#define POLL_MS	    10
#define PAGE_VPORTS 500 /* for a longer listing, all devices are read at once */

/* ---- vport-list ------------------------------------------------------------------------------ */

struct own_listing {
	struct arena *arena;
	struct vport_page page;
	struct vport_info_list *result;
};

/* Appends the vport to the result if it is on the requested page. Returns 1 if the page is full,
 * else 0. */
static int offer_own_vport(const struct shown_vport *vport, void *data)
{
	struct own_listing *listing = data;
	struct vport_info info;

	vport_describe(vport, listing->arena, &info);
	info.status.host = listing->page.own_host;
	if (vport_page_takes(&listing->page, &info))
		*list_push(listing->arena, listing->result) = info;
	return listing->page.left == 0;
}

/* Marks the vports that have lost a conflict over a name or an address, according to dfwd's
 * database. Does nothing if that cannot be read. */
static void add_conflicts(const char *instance, struct arena *arena, struct vport_info *vports,
			  size_t nr, enum vport_status_source source)
{
	_cleanup_free_ char *own = own_host_name(instance);
	_cleanup_db_ struct db *db = NULL;
	int64_t nr_losses;

	if (!own || store_open_vports(instance, &db) < 0)
		return;
	store_count_losses(db, &nr_losses);
	for (size_t i = 0; nr_losses && i < nr; i++) {
		struct vport_status *status = &vports[i].status;
		struct vport_conflict *conflict;

		store_get_conflict(db, status->uuid, arena, &conflict);
		if (!conflict || conflict->loss == LOSS_NONE)
			continue;
		status->cluster.conflict = arena_strdup(arena, string_or(conflict->host, own));
		status->cluster.conflict_text =
			conflict_text(conflict, status->cluster.conflict, arena);
		vport_update_state(status, source);
	}
}

/* Lists the vports of this host, whose name is `host` or NULL. Returns 0 or fail(). */
static int list_own_vports(const char *instance, const char *host, struct arena *arena,
			   const struct vport_list_arguments *arguments,
			   struct vport_info_list *result)
{
	struct own_listing listing = {
		.arena = arena, .page = vport_page_begin(arguments), .result = result};
	int r;

	if (host)
		listing.page.own_host = arena_strdup(arena, host);
	r = vports_each_shown(instance, &listing.page, offer_own_vport, &listing);
	vport_page_end(&listing.page);
	if (r == -EBADMSG)
		return r;
	if (r < 0)
		return pins_fail(instance, NULL, r);
	add_conflicts(instance, arena, result->items, result->nr, STATUS_FROM_HOST);
	return 0;
}

/* Tries to read a vport from the kernel alone, and returns whether that was enough. Its stored
 * configuration is needed only if it protects the host itself, or to find a device that the
 * datapath does not filter. */
static bool read_filtered_guest(struct vport_reader *reader, const struct vport_info *info,
				struct shown_vport *vport)
{
	if (!info->status.attached || streq(info->status.settings.type, TYPE_HOST))
		return false;
	return vport_read(reader, info->name, NULL, vport) == 0 &&
	       vport->device.state == DEVICE_FILTERED;
}

/* Inspects the devices of the vports of this host, whose name is `own`. The cluster's registry has
 * only dfwd's last report, and a filter may have been removed since. */
static void inspect_own_devices(const char *instance, const char *own,
				struct vport_info_list *vports)
{
	_cleanup_reader_ struct vport_reader reader = {};
	_cleanup_db_ struct db *db = NULL;
	_cleanup_transaction_ struct db_transaction snapshot = {};

	store_open_vports(instance, &db);
	if (db)
		db_begin(db, DB_READ, &snapshot);
	vport_reader_open(&reader, instance, false);
	if (vports->nr > PAGE_VPORTS)
		device_probe_read_all(&reader.probe);
	list_for_each (info, vports) {
		_cleanup_spec_ struct vport_spec *spec = NULL;
		struct shown_vport vport;

		if (!streq(info->status.host, own))
			continue;
		if (!read_filtered_guest(&reader, info, &vport)) {
			store_get_vport(db, info->name, &spec);
			if (vport_read(&reader, info->name, spec, &vport) < 0)
				continue;
		}
		if (vport_is_monitoring(&vport))
			info->status.monitoring = true;
		vport_describe_device(&vport.device, &info->status);
	}
}

/* Whether the state is another host's report that its kernel judges the vport's packets. */
static bool is_reported_filtered(const struct vport_status *status, const char *own)
{
	if (streq(status->host, own))
		return false;
	return status->state == VPORT_STATE_ENFORCING || status->state == VPORT_STATE_MONITORING ||
	       status->state == VPORT_STATE_QUARANTINED;
}

/* A host's report in the registry is current only while its dfwd watches the devices, and its
 * dfwsyncd reaches this host. The vports of any other host get the state "unknown". */
static void mark_unwatched(const struct dfw_context *context, struct arena *arena, const char *own,
			   struct vport_info_list *vports)
{
	_cleanup_dict_ struct string_set unwatched = {};
	struct ask_arguments request = {.command = operation_host.name};
	struct query_outcome_list outcomes;

	list_for_each (vport, vports) {
		if (!is_reported_filtered(&vport->status, own))
			continue;
		string_set_add(&unwatched, vport->status.host);
		request.host = vport->status.host;
	}
	if (dict_size(&unwatched) == 0)
		return;
	if (dict_size(&unwatched) > 1)
		request.host = NULL;
	operation_invoke(ask, context, arena, &request, &outcomes);
	list_for_each (outcome, &outcomes) {
		struct member_report report;

		if (record_decode(member_report, outcome->answer, arena, &report) == 0 &&
		    report.health.dfwd && !report.health.dfwd_silent)
			dict_remove(&unwatched, outcome->host);
	}
	list_for_each (vport, vports) {
		struct vport_status *status = &vport->status;

		if (is_reported_filtered(status, own) && dict_has(&unwatched, status->host)) {
			status->state = VPORT_STATE_UNKNOWN;
			status->attached = false;
		}
	}
}

const struct operation operation_registry_list = {
	.name = "registry-list",
	.signature = signature_of_registry_list,
	.runner = IN_DFWSYNCD,
};

/* Lists the cluster's vports from the registry, of which each host has a full copy. A host that
 * is known to be dead is not asked, so it does not delay the hooks that start VMs. */
static bool is_listed(const struct vport_info_list *list, const char *host)
{
	list_for_each (vport, list)
		if (streq(vport->status.host, host))
			return true;
	return false;
}

/* A host that was restored from a backup publishes no vport until it has heard from its cluster. */
static void note_unpublished(const struct dfw_context *context, struct arena *arena,
			     const char *own, const struct vport_info_list *list)
{
	_cleanup_db_ struct db *db = NULL;
	struct string_list names;

	if (store_open_vports(context->instance, &db) < 0 || !db || !recovery_is_pending(db))
		return;
	if (store_vport_names(db, arena, &names) == 0 && names.nr && !is_listed(list, own))
		reply_lacks(
			context, own,
			"it was restored, and waits for its cluster; `dfwctl vport list --local` "
			"has its vports");
}

static int list_vports(const struct dfw_context *context, struct arena *arena,
		       const struct vport_list_arguments *arguments, struct vport_info_list *result)
{
	struct registry_query query = {.selection = *arguments, .host = context->host};
	_cleanup_free_ char *own = NULL;
	struct registry_listing registry;
	int r;

	if (!context->local)
		own = own_host_name(context->instance);
	if (context->host && !own)
		return fail_invalid("there is no host \"%s\": this host is in no cluster",
				    context->host);
	if (!own)
		return list_own_vports(context->instance, NULL, arena, arguments, result);

	if (context->host)
		query.selection.on = context->host;
	r = operation_invoke(registry_list, context, arena, &query, &registry);
	if (r == -EPERM || (r == -EINVAL && context->host))
		return r;
	if (r < 0) {
		reply_lacks(context, NULL, failure_text(r));
		return list_own_vports(context->instance, own, arena, arguments, result);
	}

	result->items = registry.vports.items;
	result->nr = result->capacity = registry.vports.nr;
	inspect_own_devices(context->instance, own, result);
	list_for_each (vport, result)
		vport_update_state(&vport->status, STATUS_FROM_REGISTRY);
	add_conflicts(context->instance, arena, result->items, result->nr, STATUS_FROM_REGISTRY);
	mark_unwatched(context, arena, own, result);
	if (!context->host || streq(context->host, own))
		note_unpublished(context, arena, own, result);
	return 0;
}
OPERATION_RUNS(vport_list, list_vports);

const struct operation operation_vport_list = {
	.name = "vport-list",
	.help = "all vports, of all hosts",
	.signature = signature_of_vport_list,
	.proxied = true,
	.returns = "An array of objects, sorted by name. A cluster's list lacks the fields from "
		   "found to dns_unread, which only a vport's own host knows:",
	.run = stub_vport_list,
};

/* ---- open-vports ----------------------------------------------------------------------------- */

/* Makes dfwd inspect its devices now, and return the open vports. */
const struct operation operation_vport_open = {
	.name = "vport-open",
	.signature = signature_of_vport_open,
	.runner = IN_DFWD,
};

/* Lists the vports whose frames pass without a verdict, as far as the daemons answer. */
static int list_open_vports(const struct dfw_context *context, struct arena *arena,
			    const struct empty *arguments, struct unfiltered_vport_list *result)
{
	const struct registry_query query = {.open = true};
	struct registry_listing registry;
	struct vport_inspection here;

	if (operation_invoke(vport_open, context, arena, arguments, &here) == 0)
		*result = here.vports;
	if (!in_cluster(context->instance) ||
	    operation_invoke(registry_list, context, arena, &query, &registry) < 0)
		return 0;
	list_for_each (vport, &registry.vports) {
		const struct vport_status *status = &vport->status;

		if (status->open != OPEN_NOT && !streq(status->host, registry.host))
			*list_push(arena, result) = (struct unfiltered_vport){
				.name = vport->name, .open = status->open, .host = status->host};
	}
	return 0;
}
OPERATION_RUNS(open_vports, list_open_vports);

const struct operation operation_open_vports = {
	.name = "open-vports",
	.signature = signature_of_open_vports,
	.run = stub_open_vports,
};

/* ---- vport-show ------------------------------------------------------------------------------ */

/* Reads one vport of this host. */
static int read_host_vport(const struct dfw_context *context, struct arena *arena,
			   const struct vport_show_arguments *arguments, struct vport_info *result)
{
	struct vport_reading reading;
	int r = vport_read_status(context->instance, arguments->vport, arena, &reading);

	if (r == 0)
		*result = reading.vport;
	return r;
}
OPERATION_RUNS(host_vport, read_host_vport);

const struct operation operation_host_vport = {
	.name = "host-vport",
	.signature = signature_of_host_vport,
	.route = ROUTE_OWNER,
	.vport = "vport",
	.allowed_hosts = ANY_HOST,
	.run = stub_host_vport,
};

/* Asks the vport's host for how long and why the vport has been held (dropping all packets, as
 * during a migration). Only that host's dfwd knows. */
static void explain_hold(const struct dfw_context *context, struct arena *arena,
			 struct vport_details *details)
{
	struct dfw_context owner = *context;
	struct dfwd_report report;

	owner.host = details->vport.status.host;
	operation_invoke(status, &owner, arena, NULL, &report);
	list_for_each (held, &report.status.held) {
		if (!streq(held->vport, details->vport.name))
			continue;
		details->held_ms = held->ms;
		details->held_why = held->why;
	}
}

/* Reads a vport at the host that owns it. */
static int show_vport(const struct dfw_context *context, struct arena *arena,
		      const struct vport_show_arguments *arguments, struct vport_details *result)
{
	struct host_vport_answers answers;
	int r = operation_gather(host_vport, context, arena, arguments, &answers);

	if (r < 0)
		return r;
	result->vport = *answers.items[0].result;
	result->vport.status.host = answers.items[0].origin.host;
	if (result->vport.status.held)
		explain_hold(context, arena, result);
	add_conflicts(context->instance, arena, &result->vport, 1, STATUS_FROM_HOST);
	return 0;
}
OPERATION_RUNS(vport_show, show_vport);

const struct operation operation_vport_show = {
	.name = "vport-show",
	.help = "one vport, of any host",
	.signature = signature_of_vport_show,
	.run = stub_vport_show,
};

/* ---- vport-on -------------------------------------------------------------------------------- */

/* Whether the error says only that there is no such device, or that it has no vport. */
static bool means_no_vport(const struct device_probe *probe, int r)
{
	return r == -ENODEV || r == -EINVAL || (r == -ENOENT && !probe->error);
}

/* Asks the kernel which vport the device has. Returns 0 or a negative errno. */
static int find_vport_on(struct device_probe *probe, const char *device, struct arena *arena,
			 struct device_vport *row)
{
	char bytes[IF_NAMESIZE], name[DFW_VPORT_NAME_LEN] = "";
	struct view_device found = {};
	struct link_event link;
	int r = probe->error;

	if (r == 0)
		r = links_get(if_nametoindex(device_name_bytes(device, bytes)), &link);
	if (r == 0) {
		found = device_probe_link(probe, &link);
		if (found.state == DEVICE_OPEN && link.host &&
		    device_probe_host(probe, &link).state == DEVICE_FILTERED)
			found = (struct view_device){DEVICE_FILTERED, OPEN_NOT};
		r = view_device(probe->instance, link.ifindex, name);
	}
	if (r < 0 && !means_no_vport(probe, r))
		return r;

	*row = (struct device_vport){.dev = device, .blocked = found.state == DEVICE_BLOCKED};
	if (!name[0])
		return 0;
	row->name = arena_strdup(arena, name);
	row->open = found.open;
	if (found.state == DEVICE_FILTERED)
		row->vport = row->name;
	return 0;
}

/* Finds the vport of each device. Tries again until all are enforced, or the time is over. */
static int find_vports_on(const struct dfw_context *context, struct arena *arena,
			  const struct vport_on_arguments *arguments,
			  struct device_vport_list *result)
{
	const uint64_t end_ns = monotonic_ns() + (uint64_t)arguments->wait_ms * 1000000;

	for (;; sleep_ms(POLL_MS)) {
		_cleanup_probe_ struct device_probe probe = {};
		_cleanup_arena_ struct arena attempt = {};
		struct device_vport_list rows = {};
		bool all_enforced = true;

		device_probe_open(&probe, context->instance);
		list_for_each (device, &arguments->devices) {
			struct device_vport *row = list_push(&attempt, &rows);
			int r;

			if (!device_name_valid(*device))
				return fail(-EINVAL, "devices: each must be the name of a device");
			r = find_vport_on(&probe, *device, &attempt, row);
			if (r < 0)
				return pins_fail(context->instance, NULL, r);
			if (!row->vport)
				all_enforced = false;
		}
		if (all_enforced || monotonic_ns() >= end_ns) {
			record_copy(device_vport_list, arena, result, &rows);
			return 0;
		}
	}
}
OPERATION_RUNS(vport_on, find_vports_on);

const struct operation operation_vport_on = {
	.name = "vport-on",
	.help = "which vport is enforced on a device",
	.signature = signature_of_vport_on,
	.returns = "An array of objects, in the order of the arguments:",
	.run = stub_vport_on,
};

/* ---- inventory ------------------------------------------------------------------------------- */

const struct operation operation_inventory = {
	.name = "inventory",
	.signature = signature_of_inventory,
	.runner = IN_DFWD,
};

int inventory_ask(const struct dfw_context *context, struct inventory *inventory)
{
	const struct dfw_context here = {
		.instance = context->instance, .local = true, .reply = context->reply};
	_cleanup_json_ json_t *answer = NULL;
	int r = dfw_run(&here, OPERATION(inventory), NULL, &answer);

	if (r < 0)
		return r;
	r = inventory_read(inventory, answer);
	if (r < 0)
		return fail(-EIO, "cannot read the vports: %s", strerror(-r));
	return 0;
}
