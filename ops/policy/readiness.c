// SPDX-License-Identifier: GPL-2.0
/* Tells what the vports in monitor mode would lose if they enforced. A diff judges them as if they
 * did, so this compares the active policy with itself, and sums the losses by application.
 * `policy suggest` tells which of their traffic is denied at the other end. */
#include "ops/policy/readiness.h"

#include <dfw/midstream.h>

#include "common/base/dict.h"
#include "libdfw/model/vports/vm_selector.h"
#include "ops/flows/filter.h"
#include "ops/flows/flow_log.h"
#include "libdfw/pins/view.h"
#include "libdfw/store/vports.h"
#include "policy/language/services.h"

RECORD_DEFINE(readiness_query, READINESS_QUERY_FIELDS);
ENUM_DEFINE(readiness, [READINESS_READY] = "ready", [READINESS_CHECK] = "check",
	    [READINESS_NOT_READY] = "not ready", [READINESS_UNKNOWN] = "unknown",
	    [READINESS_START_UNSEEN] = "start unseen");
RECORD_DEFINE(application_nic, APPLICATION_NIC_FIELDS);
RECORD_DEFINE(application, APPLICATION_FIELDS);
RECORD_DEFINE(readiness_report, READINESS_REPORT_FIELDS);

struct application_dict {
	DICT_OF(struct application);
};

static void worsen(struct application *application, enum readiness state)
{
	if (application->state == READINESS_NOT_READY)
		return;
	if (application->state != READINESS_UNKNOWN || state == READINESS_NOT_READY)
		application->state = state;
}

/* The flow log has a DHCP server's replies only once its guard is off. Until then, the replay
 * cannot tell whether the rules allow them. */
static bool has_logged_dhcp(const struct dfw_context *context, struct arena *arena,
			    const char *vport)
{
	struct string_list server = {.items = &vport, .nr = 1};
	const struct flow_log_arguments query = {
		.at = &server, .from = vport, .service = "udp 67-68, udp 546-547"};
	struct flow_log_result log = {};

	if (read_flow_log_near(context, arena, &query, &server, 0, &log) < 0)
		failure_forget();
	return log.rows.nr > 0;
}

static void add_vport(const struct dfw_context *context, struct arena *arena,
		      struct application *application, const struct monitored_vport *vport,
		      uint64_t ago_ms, struct readiness_report *report)
{
	const struct vm_nic nic = vm_nic_complete(
		arena,
		(struct vm_nic){.vport = vport->vport, .vm = vport->vm, .vm_id = vport->vm_id});

	*list_push(arena, &application->vports) = vport->vport;
	*list_push(arena, &application->nics) =
		(struct application_nic){nic.vport, nic.vm, nic.vm_id, vport->version};
	if (vport->booted)
		application->start_seen = true;
	/* It enforces meanwhile, and the replay skips what was really dropped. */
	if (vport->confirm_left_s)
		worsen(application, READINESS_CHECK);
	if (!vport->knows_drops)
		worsen(application, READINESS_UNKNOWN);
	list_for_each (drop, &vport->drops) {
		if (ago_ms && drop->ago_s > ago_ms / 1000)
			continue;
		if (drop->reason == DFW_REASON_DHCP_SERVER && !drop->certain &&
		    has_logged_dhcp(context, arena, vport->vport))
			continue;
		*list_push(arena, &report->drops) = *drop;
		string_list_add(arena, &application->reasons, reason_name(drop->reason));
		worsen(application, drop->certain ? READINESS_NOT_READY : READINESS_CHECK);
	}
}

/* Groups the monitored vports of the query as `policy suggest` does, and sets *blocked to the
 * traffic that this finds blocked. Returns 0 or fail(). */
static int find_applications(const struct dfw_context *context, struct arena *arena,
			     const struct readiness_query *query, struct application_dict *by_name,
			     struct application_dict *by_vport, struct blocked_flow_list *blocked,
			     struct readiness_report *report)
{
	struct suggest_arguments grouping = {.sum_by = query->sum_by, .groups_only = true};
	_cleanup_dict_ struct {
		DICT_OF(struct vport_group);
	} groups = {};
	struct monitored_vport_list monitored;
	struct policy_suggestion suggestion = {};
	int r = operation_invoke(monitored_vports, context, arena, NULL, &monitored);

	if (r < 0)
		return r;
	grouping.missing = monitored.nr > 0;
	r = suggest_near_vports(context, arena, &grouping, query->vports, &suggestion);
	if (r < 0)
		return r;
	*blocked = suggestion.blocked;
	list_for_each (group, &suggestion.groups)
		list_for_each (vport, &group->vports)
			dict_put(&groups, *vport, group);
	for (size_t i = 0; query->vports && i < query->vports->nr; i++)
		if (!dict_has(&groups, query->vports->items[i]))
			return fail_with(CODED(NO_VPORT, .vport = query->vports->items[i]));
	list_for_each (one, &monitored) {
		const struct vport_group *group = dict_get(&groups, one->vport);
		const char *name = group ? group->name : one->vport;
		struct application *application;

		if (query->vports && !string_list_has(query->vports, one->vport))
			continue;
		application = dict_ensure(by_name, name, free);
		application->name = name;
		add_vport(context, arena, application, one, query->ago_ms, report);
		dict_put(by_vport, one->vport, application);
	}
	return 0;
}

static bool is_too_old(int64_t last, uint64_t ago_ms)
{
	return ago_ms && time(NULL) - last > (int64_t)(ago_ms / 1000);
}

static const char *key_of_traffic(struct arena *arena, const struct traffic_path *path)
{
	return arena_printf(arena, "%s\n%s\n%s %u", path->from.name, path->to.name, path->proto,
			    path->dport);
}

static struct application *application_at(const struct application_dict *by_vport,
					  const struct traffic_end *end)
{
	return end->inside ? dict_get(by_vport, end->name) : NULL;
}

/* Counts the denied flow for the applications whose peer denies it. Returns whether there is one.
 * A scan counts only against the scanner. */
static bool count_denied_flow(const struct application_dict *by_vport,
			      const struct blocked_flow *flow)
{
	struct application *sender = application_at(by_vport, &flow->path.from);
	struct application *receiver = application_at(by_vport, &flow->path.to);

	if (!flow->receiver_rule || flow->path.multicast)
		sender = NULL;
	if (!flow->sender_rule || flow->scan)
		receiver = NULL;
	if (sender)
		sender->denied++;
	if (receiver && receiver != sender)
		receiver->denied++;
	return sender || receiver;
}

/* Adds the key_of_traffic() of the denied flows that an operator has dismissed to `dismissed`. */
static void take_denials(struct arena *arena, const struct application_dict *by_vport,
			 const struct blocked_flow_list *blocked, uint64_t ago_ms,
			 struct string_set *dismissed, struct readiness_report *report)
{
	list_for_each (flow, blocked) {
		if (flow->cause != BLOCKED_DENIED || is_too_old(flow->last, ago_ms))
			continue;
		if (flow->dismissed_by)
			string_set_add(dismissed, key_of_traffic(arena, &flow->path));
		else if (count_denied_flow(by_vport, flow))
			*list_push(arena, &report->denied) = *flow;
	}
}

static bool is_dhcp_request(const struct traffic_path *path)
{
	return streq(path->proto, "udp") && streq(path->from.name, "0.0.0.0");
}

/* Counts the row once for each application that would block it. Returns whether there is one. */
static bool count_past_row(const struct application_dict *by_vport, const struct flow_log_row *row)
{
	_cleanup_dict_ struct string_set counted = {};

	list_for_each (vport, &row->blocked_at) {
		struct application *application = dict_get(by_vport, *vport);
		bool is_first;

		if (!application)
			continue;
		is_first = string_set_add(&counted, application->name);
		/* Multicast arrives at all vports of a network, whether they want it or not. But
		 * a DHCP request without a source is logged only at servers. */
		if (row->path.multicast && !is_dhcp_request(&row->path)
			    ? streq(*vport, row->path.from.name)
			    : is_first)
			application->past++;
		else if (is_first && !row->passes_elsewhere)
			application->multicast++;
	}
	return dict_size(&counted) > 0;
}

static void take_losses(struct arena *arena, const struct application_dict *by_vport,
			const struct policy_diff_result *diff, uint64_t ago_ms,
			const struct string_set *dismissed, struct readiness_report *report)
{
	list_for_each (ending, diff->flows) {
		struct application *application = dict_get(by_vport, ending->flow.vport);

		if (application)
			*list_push(arena, &report->ending.flows) = *ending;
		if (application && ending->flow.packets.reply)
			application->flows++;
	}
	report->ending.ends = report->ending.flows.nr;
	report->flows_complete = diff->flows_complete;
	report->past = diff->past;
	report->past.rows = (struct flow_log_row_list){};
	list_for_each (row, &diff->past.rows) {
		/* The sender's datagrams have passed its own vport, but have never arrived. */
		const bool is_dismissed =
			!row->answered && dict_has(dismissed, key_of_traffic(arena, &row->path));

		if (!is_too_old(row->last, ago_ms) && !is_dismissed &&
		    count_past_row(by_vport, row))
			*list_push(arena, &report->past.rows) = *row;
	}
}

/* The connections that an application's vports have opened to one port. */
struct port_use {
	struct application *application;
	bool is_renewed; /* the handshake of one was seen */
};

/* Whether the row is traffic between the members of a cluster. */
static bool is_within_cluster(const struct application_dict *by_vport,
			      const struct traffic_path *path)
{
	if (!path->dport)
		return false;
	if (application_at(by_vport, &path->to) == application_at(by_vport, &path->from))
		return true;
	return path->to.inside && path->dport != DFW_NFS_PORT &&
	       service_is_two_way(path->proto, path->dport);
}

/* A restart within a guest keeps its device, but shows in the flow log: the application connects
 * anew to each service to which it had been connected all along. */
static void find_restarts(const struct dfw_context *context, struct arena *arena,
			  const struct application_dict *by_vport)
{
	struct flow_log_request request = {.query.outside = OUTSIDE_BY_GROUP};
	const struct string_list vports = dict_sorted_keys(arena, by_vport);
	_cleanup_dict_ struct {
		DICT_OF(struct port_use);
	} uses = {};
	_cleanup_dict_ struct string_set steady = {};
	LIST_OF(struct port_use *) old = {};
	struct gathered_log log = {};

	request.near_ends = filter_names_fit(&vports);
	if (request.near_ends)
		request.query.selection.ends = vports;
	if (gather_flow_log(context, arena, &request, 0, &log) < 0)
		failure_forget();
	list_for_each (gathered, &log.rows) {
		const struct reported_row *row = &gathered->row;
		struct application *application = dict_get(by_vport, row->path.from.name);
		struct port_use *use;

		if (!application || !row->answered || row->path.from.foreign ||
		    row->path.to.foreign)
			continue;
		if (is_within_cluster(by_vport, &row->path))
			application->start_matters = true;
		if (row->side != DFW_OUT || row->guessed || !streq(row->path.proto, "tcp"))
			continue;
		use = dict_ensure(&uses,
				  arena_printf(arena, "%u %s", row->path.dport, application->name),
				  free);
		use->application = application;
		if (row->midstream) {
			*list_push(arena, &old) = use;
			application->start_matters = true;
		} else if (row->flows) {
			use->is_renewed = true;
		}
	}
	list_for_each (use, &old)
		if (!(*use)->is_renewed)
			string_set_add(&steady, (*use)->application->name);
	list_for_each (use, &old)
		if (!dict_has(&steady, (*use)->application->name))
			(*use)->application->start_seen = true;
}

static uint32_t count_application_vms(const struct application *application)
{
	_cleanup_dict_ struct string_set ids = {};

	list_for_each (nic, &application->nics)
		string_set_add(&ids, nic->vm_id);
	return (uint32_t)dict_size(&ids);
}

static enum readiness readiness_of(const struct application *application,
				   const struct readiness_report *report)
{
	if (application->flows || application->past || application->denied ||
	    application->state == READINESS_NOT_READY)
		return READINESS_NOT_READY;
	if (!report->flows_complete || report->past.more || !report->past.hosts.nr)
		return READINESS_UNKNOWN;
	list_for_each (host, &report->past.hosts)
		list_for_each (gap, &host->gaps)
			if (gap->reason == LOSS_OFF || gap->reason == LOSS_SILENT)
				return READINESS_UNKNOWN;
	if (application->state == READINESS_READY && application->multicast)
		return READINESS_CHECK;
	if (application->state == READINESS_READY && application->start_matters &&
	    !application->start_seen)
		return READINESS_START_UNSEEN;
	return application->state;
}

/* Adds the NICs of the query's VMs to its vports. Returns 0 or fail(). */
static int add_nics(const char *instance, struct arena *arena, struct readiness_query *query)
{
	_cleanup_db_ struct db *db = NULL;
	int r;

	if (!query->vms)
		return 0;
	r = store_open_vports(instance, &db);
	if (r < 0)
		return r;
	if (!query->vports)
		query->vports = arena_new(arena, struct string_list, 1);
	list_for_each (name, query->vms) {
		struct vm_selection vm = {};

		if (vm_selector_is_name(*name)) {
			const struct vm_nics known = store_nics_named(db, arena, *name);

			r = vm_select(arena, &known, *name, false, &vm);
		} else {
			vm.nics = store_nics_matching(db, arena, *name, false);
		}
		if (r < 0)
			return r;
		if (!vm.nics.nr)
			return fail_with(CODED(NO_VPORT, .vport = *name));
		list_for_each (nic, &vm.nics)
			*list_push(arena, query->vports) = nic->vport;
	}
	return 0;
}

static int report_readiness(const struct dfw_context *context, struct arena *arena,
			    const struct readiness_query *query, struct readiness_report *report)
{
	_cleanup_dict_ struct application_dict by_name = {}, by_vport = {};
	_cleanup_dict_ struct string_set dismissed = {};
	struct blocked_flow_list blocked = {};
	struct policy_diff_result diff = {};
	struct string_list names;
	struct readiness_query of_vports = *query;
	int r = add_nics(context->instance, arena, &of_vports);

	if (r < 0)
		return r;
	r = find_applications(context, arena, &of_vports, &by_name, &by_vport, &blocked, report);
	report->flows_complete = !json_object_get(context->reply, "missing");
	report->past.complete = report->flows_complete;
	if (r < 0 || !dict_size(&by_name))
		return r;
	names = dict_sorted_keys(arena, &by_vport);
	r = policy_diff_of_monitored(context, arena, &names, &diff);
	if (r < 0)
		return r;

	take_denials(arena, &by_vport, &blocked, query->ago_ms, &dismissed, report);
	take_losses(arena, &by_vport, &diff, query->ago_ms, &dismissed, report);
	find_restarts(context, arena, &by_vport);
	report->flows_complete &= diff.complete && !json_object_get(context->reply, "missing");
	names = dict_sorted_keys(arena, &by_name);
	list_for_each (name, &names) {
		struct application *application = dict_get(&by_name, *name);

		application->vms = count_application_vms(application);
		application->state = readiness_of(application, report);
		*list_push(arena, &report->applications) = *application;
	}
	reply_lacks_removed_hosts(context, &report->past.hosts);
	return 0;
}
OPERATION_RUNS(vport_readiness, report_readiness);

const struct operation operation_vport_readiness = {
	.name = "vport-readiness",
	.help = "which applications can leave monitor mode, and what they would lose",
	.signature = signature_of_vport_readiness,
	.run = stub_vport_readiness,
};
