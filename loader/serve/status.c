// SPDX-License-Identifier: GPL-2.0
/* Serves dfwd's part of `dfwctl status` and `doctor`: its state, its problems, and differences
 * between the kernel's tables and the policy (drift). */
#include "libdfw/pins/flow_table.h"
#include "libdfw/store/migrations/folder.h"
#include "libdfw/control/request.h"
#include "loader/vms/originals.h"
#include "ops/status/followers.h"
#include "ops/status/problems.h"
#include "ops/status/proxmox_node.h"
#include "common/base/clock.h"
#include "loader/realise/look_alikes.h"
#include "loader/serve/evadable_denials.h"
#include "loader/serve/dfwd.h"
#include "common/base/file.h"
#include "loader/change/covered_vports.h"
#include "loader/host/host_spec.h"
#include "loader/host/lockout.h"
#include "loader/learn/refusals.h"
#include "loader/outside/machines.h"
#include "loader/change/moves.h"
#include "loader/change/vms.h"
#include "loader/change/remote_vports.h"
#include "loader/kernel/maps.h"
#include "loader/realise/save.h"
#include "loader/state/commit_confirm.h"
#include "policy/analyse/unaddressed.h"
#include "policy/language/model.h"
#include "loader/serve/flow_usage.h"
#include "loader/serve/other_firewalls.h"
#include "loader/serve/request.h"
#include "ops/rpc/sandbox_report.h"
#include "loader/vms/vm_notices.h"

/* Returns the time since a reading of CLOCK_MONOTONIC, or 0 if there was none. */
static int64_t ago_ms(uint64_t then_ns)
{
	if (!then_ns)
		return 0;
	return (int64_t)(monotonic_ns() - then_ns) / 1000000;
}

#define RECENT_DROPS_S 300

static void add_flow_usage(const struct vport *vport, const struct dfw_vport_state *state,
			   struct arena *arena, struct dfwd_status *status)
{
	struct flow_usage usage = flow_usage_of(vport, state, RECENT_DROPS_S);
	const struct flow_usage *fullest = status->fullest;

	if (dfw_vport_monitors(&vport->config, monotonic_ns())) /* the packets have passed */
		usage.no_room_ago_s = usage.no_memory_ago_s = (struct optional_i64){};
	if (usage.no_room_ago_s.set || usage.no_memory_ago_s.set || usage.answers_lost_ago_s.set ||
	    usage.inspector_busy_ago_s.set ||
	    dfw_flows_near_limit(usage.live_flows, usage.max_flows))
		*list_push(arena, &status->crowded) = usage;
	if (!usage.live_flows)
		return;
	if (!fullest ||
	    usage.live_flows * fullest->max_flows > fullest->live_flows * usage.max_flows)
		status->fullest = arena_copy(arena, &usage, sizeof(usage));
}

/* Sums the attached devices and the flows of all vports. */
static void count_vports(const struct vports *vports, struct arena *arena,
			 struct dfwd_status *status)
{
	for (size_t i = 0; i < vports->nr; i++) {
		struct dfw_vport_state state;

		if (vport_has_device(vports->list[i]))
			status->attached++;
		if (map_get(vports->list[i]->state, ONLY_KEY, &state) < 0)
			continue;
		status->flows += (int64_t)confirmed_count(&state);
		if (vport_has_device(vports->list[i]))
			add_flow_usage(vports->list[i], &state, arena, status);
	}
}

static struct string_list list_unsaved(const struct dfwd *d, struct arena *arena)
{
	struct string_list list = {};

	if (vports_failed_to_save(&d->vports) || d->editor.quarantines.unsaved)
		*list_push(arena, &list) = "a quarantine or another change of its vports";
	if (remote_vports_failed_to_save(&d->realised))
		*list_push(arena, &list) = "the tags and addresses of other hosts' vports";
	if (d->realised.members_unsaved)
		*list_push(arena, &list) = "blocks or members of groups";
	if (d->policies.store.active_unsaved || d->policies.store.revert_unsaved)
		*list_push(arena, &list) = "the active policy";
	return list;
}

static void add_if_closed(struct arena *arena, const struct compiled *compiled,
			  const struct tier *tier, struct dfwd_status *status)
{
	struct string_map *list = tier->has_part ? &status->closed_parts : &status->closed_tiers;
	const char *reason = tier->fault;

	for (size_t i = 0; compiled && i < compiled->closed.nr; i++)
		if (streq(compiled->closed.items[i].name, tier->name))
			reason = compiled->closed.items[i].reason;
	if (reason)
		*list_push(arena, list) = (struct string_entry){arena_strdup(arena, tier->name),
								arena_strdup(arena, reason)};
}

static struct string_map list_without_address(const struct dfwd *d, struct arena *arena)
{
	LIST_OF(struct policy_vport) running = {};
	struct unaddressed_peers peers;
	struct string_map rules = {};

	if (!d->realised.policy)
		return rules;
	for (size_t i = 0; i < d->vports.nr; i++)
		if (vport_has_device(d->vports.list[i]) && !spec_is_host(d->vports.list[i]->spec))
			*list_push(arena, &running) = vport_of_spec(d->vports.list[i]->spec);
	peers = unaddressed_peers(arena, d->realised.policy, running.items, running.nr);
	list_for_each (peer, &peers.list)
		*list_push(arena, &rules) = (struct string_entry){
			arena_strdup(arena, peer->vport),
			arena_printf(arena, "%s/%s", peer->rule->tier->name, peer->rule->name)};
	return rules;
}

/* Lists the vports that would learn addresses if they were made today, and do not. */
static struct string_list list_not_learning(const struct dfwd *d, struct arena *arena)
{
	struct string_list names = {};

	for (size_t i = 0; i < d->vports.nr; i++) {
		const struct vport_spec *spec = d->vports.list[i]->spec;
		struct vport_spec anew;

		if (!spec->predates_learning || spec_learns(spec, d->realised.policy))
			continue;
		anew = *spec;
		anew.predates_learning = false;
		if (spec_learns(&anew, d->realised.policy))
			*list_push(arena, &names) = arena_strdup(arena, spec->name);
	}
	return names;
}

/* Returns why a running VM is cut off for lack of a policy, or NULL. */
static const char *lacking_policy(const struct vport *vport)
{
	if (!vport->ifindex || vport->carrier.state != CARRIER_PRESENT ||
	    vport->config.flags & DFW_VPORT_HELD ||
	    dfw_vport_monitors(&vport->config, monotonic_ns()))
		return NULL;
	if (vport->config.flags & DFW_VPORT_AWAITS_POLICY)
		return "it has migrated here, and this host lacks the cluster's policy";
	if (vport->left_out)
		return "the policy does not compile for it, see dfwd's log";
	if (!(vport->config.flags & DFW_VPORT_READY))
		return "there is no policy";
	return NULL;
}

static struct string_map list_without_policy(const struct vports *vports, struct arena *arena)
{
	struct string_map list = {};

	for (size_t i = 0; i < vports->nr; i++) {
		const char *why = lacking_policy(vports->list[i]);

		if (why)
			*list_push(arena, &list) =
				(struct string_entry){vports->list[i]->spec->name, why};
	}
	return list;
}

static struct string_map list_lost_zones(const struct policy *policy, struct arena *arena)
{
	struct string_map list = {};

	for (size_t i = 0; policy && policy->timed && i < policy->nr_rules; i++) {
		const struct rule *rule = policy->rules[i];

		if (!rule->times || !rule->times->lost_zone || rule->disabled ||
		    rule_end(rule) <= policy->now)
			continue;
		*list_push(arena, &list) = (struct string_entry){
			arena_printf(arena, "%s/%s", rule->tier->name, rule->name),
			arena_strdup(arena, rule->times->lost_zone)};
	}
	return list;
}

static struct string_map list_open_hosts(const struct vports *vports, struct arena *arena)
{
	struct string_map list = {};

	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport *vport = vports->list[i];
		const char *fault = host_spec_fault(vports, arena, vport->spec);

		if (fault && !dfw_vport_monitors(&vport->config, monotonic_ns()))
			*list_push(arena, &list) = (struct string_entry){vport->spec->name, fault};
	}
	return list;
}

static bool filters_own_host(const struct vports *vports)
{
	for (size_t i = 0; i < vports->nr; i++)
		if (spec_is_host(vports->list[i]->spec) &&
		    !dfw_vport_monitors(&vports->list[i]->config, monotonic_ns()))
			return true;
	return false;
}

/* Another instance than the default one answers for the node only if it follows Proxmox VE. */
static bool node_is_open(const struct dfwd *d, struct arena *arena)
{
	struct followed_platform_list platforms;

	if (filters_own_host(&d->vports) || !proxmox_firewall_is_enabled())
		return false;
	platforms = followers_read(d->instance.name, arena);
	list_for_each (platform, &platforms)
		if (streq(platform->name, PVE_FOLLOWER))
			return proxmox_rules_are_missing(true);
	return streq(d->instance.name, DFW_DEFAULT_INSTANCE) && proxmox_rules_are_missing(false);
}

/* A follower that has been set up since the hook ran reports its guests itself. */
static struct string_map read_hook_warnings(const struct dfwd *d, struct arena *arena)
{
	char path[PATH_MAX];
	json_t *saved = follower_load_report(run_path(d->instance.name, HOOK_WARNINGS_FILE, path));
	_cleanup_dict_ struct string_set followed = {};
	struct followed_platform_list platforms;
	struct string_map warnings = {};
	const char *uuid;
	json_t *text;

	if (!saved)
		return warnings;
	platforms = followers_read(d->instance.name, arena);
	list_for_each (platform, &platforms)
		string_set_add(&followed, platform->name);
	arena_take_json(arena, saved);
	json_object_foreach (saved, uuid, text) {
		const struct vport *vport = vports_find_uuid_text(&d->vports, uuid);

		if (vport && vport_has_device(vport) && json_is_string(text) &&
		    !dict_has(&followed, spec_follower(vport->spec)))
			*list_push(arena, &warnings) =
				(struct string_entry){vport->spec->name, json_string_value(text)};
	}
	return warnings;
}

static int read_status(struct dfwd *d, struct arena *arena, struct dfwd_status *status)
{
	const struct realised *realised = &d->realised;
	const struct address_problems addresses = refusals_describe(&d->learn, arena);
	const struct host_tables *host = &d->bridge_guard.host;
	int r;

	*status = (struct dfwd_status){
		.instance = d->instance.name,
		.version = DFW_VERSION,
		.pid = (uint32_t)getpid(),
		.ready = d->instance.ready,
		.uptime_ms = ago_ms(d->started_ns),
		.generation = realised->revision.generation,
		.revision = realised->revision.revision,
		.active_since_ms = ago_ms(realised->active_since_ns),
		.vports = d->vports.nr,
		.events_lost = d->events.losses,
		.log_suppressed = verdict_log_suppressed(),
		.changes_in_place = realised->changes.in_place,
		.changes_rebuilt = realised->changes.rebuilt,
		.changes_no_space = realised->changes.no_space,
		.policies_queued = d->policy_queue.nr,
		.dfwsyncd = d->cluster.link.fd >= 0,
		.feeds = feeds_status(d->instance.name, arena),
		.steering = steering_status(&realised->steering, arena),
		.not_steered = steering_exceptions(&realised->steering, realised->policy,
						   DFW_STEERING_MIRRORS, arena),
		.not_inspected = steering_exceptions(&realised->steering, realised->policy,
						     DFW_STEERING_INSPECTS, arena),
		.inexact_at_boot = host->rules && host->inexact_rule[0] ? host->inexact_rule : NULL,
		.lost_zones = list_lost_zones(realised->policy, arena),
		.open_hosts = list_open_hosts(&d->vports, arena),
		.other_firewall = other_firewalls_dropping(&d->vports, arena),
		.node_open = node_is_open(d, arena),
		.br_netfilter = proxmox_left_br_netfilter() &&
				follower_has_all_rules(d->instance.name, arena, PVE_FOLLOWER),
		.held = moves_held(&d->vports, arena),
		.unclaimed = remote_vports_unclaimed(&d->vports, arena),
		.machine_conflicts = machines_in_conflict(realised, arena),
		.stranded = moves_stranded(&d->vports, arena),
		.without_policy = list_without_policy(&d->vports, arena),
		.hook_warnings = read_hook_warnings(d, arena),
		.without_flows = moves_without_flows(&d->vports, arena),
		.quarantines = vms_quarantined(&d->editor, arena),
		.covered = covered_vports_now(&d->editor, arena),
		.blocked_hosts = lockout_blocked_hosts(&d->editor, arena),
		.overridden = vm_notices_overridden(d->instance.db, arena),
		.look_alikes = look_alikes_list(realised, arena),
		.evadable_denials = evadable_denials_list(realised, arena),
		.doubtful = originals_doubtful(d->instance.db, arena),
		.missed = vm_notices_missed(&d->editor, arena),
		.lost_changes = vm_notices_lost(d->instance.db, arena),
		.underived = vm_notices_underived(&d->editor, arena),
		.without_address = list_without_address(d, arena),
		.address_conflicts = addresses.conflicts,
		.refused_addresses = addresses.refused,
		.surplus_addresses = addresses.surplus,
		.unvouched_addresses = addresses.unvouched,
		.stranded_addresses = addresses.stranded,
		.not_learning = list_not_learning(d, arena),
		.unsaved = list_unsaved(d, arena).nr > 0,
		.unsaved_parts = list_unsaved(d, arena),
		.lost_cluster = state_has_lost_cluster(d->instance.state_dir),
		.offload_unchecked = d->object.offload_unchecked,
		.flow_log = flow_log_status(&d->flow_log, arena),
		.free_bytes = SOME_I64(file_system_free(d->instance.state_dir)),
	};
	count_vports(&d->vports, arena, status);
	for (enum sandbox_failure i = 0; i < SANDBOX_FAILURES; i++)
		*list_push(arena, &status->sandbox_failures) = (struct u64_entry){
			enum_name(&type_sandbox_failure, i), sandbox_failures(i)};
	if (d->policies.store.confirm_ms)
		status->confirm_left_s = commit_confirm_seconds_left(d->policies.store.confirm_ms);
	if (realised_lags(realised))
		status->not_realised = realised->failure;
	if (realised->policy)
		list_for_each (tier, &realised->policy->tiers)
			add_if_closed(arena, realised->live.compiled, *tier, status);
	/* Listing the devices without a vport also updates the rules that block them (guards), so
	 * do it before reporting those. */
	r = unguarded_devices(&d->bridge_guard, arena, &status->unguarded);
	if (r < 0)
		return r;
	status->guards = bridge_guard_status(&d->bridge_guard, arena);
	status->guard_drops = bridge_guard_drops(&d->bridge_guard, arena);
	return 0;
}

/* Adds a difference between the two daemons' lists of vports to the kernel's drift. */
static struct vport_drift_list with_list_drift(const struct dfwd *d, struct arena *arena,
					       struct vport_drift_list of_kernel)
{
	struct vport_drift_list all = {};

	if (!d->cluster.lists_differ)
		return of_kernel;
	*list_push(arena, &all) =
		(struct vport_drift){"*", "dfwd and dfwsyncd have different lists of vports"};
	list_for_each (drift, &of_kernel)
		*list_push(arena, &all) = *drift;
	return all;
}

static int report_status(const struct dfwd_request *request, struct arena *arena,
			 const struct dfwd_status_arguments *arguments, struct dfwd_report *result)
{
	int r = read_status(request->d, arena, &result->status);

	if (r < 0)
		return r;
	if (arguments->drift)
		result->drifted = with_list_drift(request->d, arena,
						  self_check_drift(&request->d->self_check));
	return 0;
}
DFWD_SERVES(status, report_status);

static int report_problems(const struct dfwd_request *request, struct arena *arena,
			   const struct host_problems_arguments *arguments,
			   struct problem_report *result)
{
	struct self_check *check = &request->d->self_check;
	struct found_problem_list problems = {};

	if (self_check_is_due(check)) {
		const uint64_t begin_ns = monotonic_ns();
		struct dfwd_status status;
		int r = read_status(request->d, arena, &status);

		if (r == 0)
			r = self_check_judge(check, &status, begin_ns);
		if (r < 0)
			return r;
	}
	list_for_each (problem, &check->problems)
		*list_push(arena, &problems) = *problem;
	if (!arguments->skip_drift) {
		const struct vport_drift_list drifted =
			with_list_drift(request->d, arena, self_check_drift(check));

		judge_drift((struct findings){.arena = arena, .list = &problems}, &drifted);
	}
	result->problems = problems_report(arena, &problems, arguments->warnings);
	result->feeds = feeds_status(request->d->instance.name, arena);
	result->followers = followers_read(request->d->instance.name, arena);
	list_for_each (platform, &result->followers)
		platform->report.warnings.nr = 0;
	return 0;
}
DFWD_SERVES(host_problems, report_problems);

static int report_drift(const struct dfwd_request *request, struct arena *arena,
			const struct empty *arguments, struct host_drift_list *result)
{
	struct host_drift *host = list_push(arena, result);
	const int r = drift_check(&request->d->realised, arena, host);

	(void)arguments;
	if (r < 0)
		return r;
	host->drifted = with_list_drift(request->d, arena, host->drifted);
	return 0;
}
DFWD_SERVES(drift, report_drift);

static int count_sandbox_failure(const struct dfwd_request *request, struct arena *arena,
				 const struct sandbox_report *report, struct empty *result)
{
	(void)request, (void)arena, (void)result;
	sandbox_count_failure(report->reason);
	return 0;
}
DFWD_SERVES(sandbox_failed, count_sandbox_failure);
