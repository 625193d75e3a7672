// SPDX-License-Identifier: GPL-2.0
/* status and drift. */
#include <fcntl.h>
#include <limits.h>
#include <sys/file.h>

#include "addr.h"
#include "api/control/request.h"
#include "api/pins/view_pins.h"
#include "followers.h"
#include "revisions.h"
#include "instance.h"
#include "operation.h"
#include "problems.h"
#include "vport_view.h"

#define POLL_MS	      100
#define NAMED_AT_MOST 5

/* Adds the packets that the rules cannot tell apart at this vport to the array `gaps`. */
static void find_rule_gaps(const char *name, const struct dfw_vport_config *config, json_t *gaps)
{
	char prefix[PREFIX_TEXT_LEN];
	bool several_spaces = false;

	/* With the guard, the VM uses only the addresses that it has learned, and those count. */
	for (uint32_t i = 0; i < config->nr_addresses && i < DFW_VPORT_ADDRESSES; i++)
		if (config->address_flags[i] & DFW_ADDRESS_ONCE_USED &&
		    config->address_bits[i] != DFW_ADDR_BITS &&
		    !(config->profile.flags & DFW_PROFILE_GUARD_ADDRESS))
			json_array_append_new(
				gaps, json_pack("{s:s, s:s++}", "vport", name, "text",
						"another vport overlaps its prefix ",
						prefix_format(&config->addresses[i],
							      config->address_bits[i], prefix),
						", so allowances and denials by group miss that"));
	for (size_t i = 0; i < ARRAY_SIZE(config->spaces.vlans); i++)
		several_spaces |= dfw_space_of(&config->spaces, config->spaces.vlans[i]) !=
				  dfw_space_of(&config->spaces, 0);
	if (several_spaces && config->flags & DFW_VPORT_NAMES)
		json_array_append_new(gaps,
				      json_pack("{s:s, s:s}", "vport", name, "text",
						"a DNS answer in one of its address spaces "
						"counts for its rules with host names in all"));
}

/* Counts the vport's device in the status. */
static int count_device(const struct shown_vport *vport, void *status)
{
	const struct view_device *device = &vport->device;
	const bool open = device->state == DEVICE_OPEN;

	if (vport->realised)
		find_rule_gaps(vport->name, &vport->view.config,
			       json_object_get(status, "rule_gaps"));
	if (vport_json_quarantined(vport->stored))
		json_array_append_new(json_object_get(status, "quarantined"),
				      json_string(vport->name));
	if (vport_is_monitoring(vport))
		json_array_append_new(json_object_get(status, "monitoring"),
				      json_string(vport->name));
	if (json_text_or(vport->stored, "type", "")[0])
		json_array_append_new(json_object_get(status, "host_vports"),
				      json_pack("{s:s, s:s?, s:b, s:I}", "vport", vport->name,
						"dev", json_text(vport->stored, "dev"), "enforcing",
						vport->realised &&
							device->state == DEVICE_FILTERED &&
							!vport_is_monitoring(vport),
						"confirm_left_s", vport_confirm_left_s(vport)));
	if (device->state == DEVICE_FILTERED)
		json_object_set_new(status, "attached",
				    json_integer(json_number(status, "attached") + 1));
	else if (device->state != DEVICE_ABSENT)
		json_array_append_new(json_object_get(status, open ? "open" : "blocked_vports"),
				      json_pack("{s:s, s:s?, s:s*, s:s*}", "vport", vport->name,
						"dev", json_text(vport->stored, "dev"), "reason",
						open_reason_name(device->open), "why",
						open_reason_text(device->open)));
	return 0;
}

static void read_api_expiry(const char *instance, json_t *status)
{
	char path[PATH_MAX], text[24] = "";
	_cleanup_close_ int fd =
		open(state_path(instance, API_EXPIRY_FILE, path), O_RDONLY | O_CLOEXEC);
	const bool api_runs = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) < 0;

	if (api_runs && read(fd, text, sizeof(text) - 1) > 0)
		json_object_set_new(status, "api_certificate_expires",
				    json_integer(strtoll(text, NULL, 10)));
}

int status_read_back(const char *instance, json_t *status)
{
	_cleanup_json_ json_t *stored = NULL;
	int r;

	/* The kernel's vports can be examined even if the file is damaged. */
	vports_stored(instance, &stored);
	json_object_update_new(status,
			       json_pack("{s:i, s:[], s:[], s:[], s:[], s:[], s:[]}", "attached", 0,
					 "open", "blocked_vports", "quarantined", "monitoring",
					 "host_vports", "rule_gaps"));
	json_object_set_new(status, "followers", followers_read(instance));
	read_api_expiry(instance, status);
	r = vports_each_device(instance, stored, count_device, status);
	return r == -ENOENT ? 0 : r;
}

/* Says that dfwd does not run, whether the kernel enforces a policy, and which vports are open. */
static int dfwd_dead_fail(const char *instance)
{
	const int r = -ECONNREFUSED;
	_cleanup_json_ json_t *status = json_object();
	_cleanup_free_ char *refusal = refusal_fail(instance, r) ? strdup(failure_text(r)) : NULL;
	struct dfw_revision revision;
	struct dfw_layout layout;
	const json_t *vport;
	size_t i;

	status_read_back(instance, status);
	fail(r, "dfwd of instance '%s' does not run", instance);
	if (view_active(instance, &layout, &revision) == 0)
		fail(r, "%s; the kernel goes on enforcing policy generation %u", failure_text(r),
		     revision.generation);
	if (json_array_size(json_object_get(status, "monitoring")))
		fail(r, "%s\nvports in monitor mode, which drop nothing: %zu", failure_text(r),
		     json_array_size(json_object_get(status, "monitoring")));
	if (refusal)
		fail(r, "%s\n%s", failure_text(r), refusal);
	json_array_foreach (json_object_get(status, "open"), i, vport) {
		if (i == NAMED_AT_MOST)
			return fail(
				r, "%s\n%zu vports are open: `dfwctl vport list --local` names all",
				failure_text(r), json_array_size(json_object_get(status, "open")));
		fail(r, "%s\nvport %s is open: %s", failure_text(r), json_text(vport, "vport"),
		     json_text(vport, "why"));
	}
	return r;
}

/* Unless the caller waits for dfwd's start, the answer has the drift, and a deadline. */
static int ask_dfwd(const struct dfw_context *context, bool waits, json_t **result)
{
	const long hurry_ms = daemon_hurry_ms;
	int r;

	if (!waits && !hurry_ms)
		daemon_hurry_ms = STATUS_TIMEOUT_MS;
	r = daemon_call(context, DFWD, "dfwd-status",
			waits ? NULL : json_pack("{s:b}", "drift", true), result);
	daemon_hurry_ms = hurry_ms;
	if (r == -ETIMEDOUT)
		return fail(r, "dfwd of instance '%s' runs but does not answer", context->instance);
	return r;
}

enum problem_scope status_scope(const struct dfw_context *context, const json_t *arguments)
{
	if (context->local || json_number(arguments, "wait_ms"))
		return PROBLEMS_OF_HOST;
	if (json_is_true(json_object_get(arguments, "warnings")))
		return PROBLEMS_OF_ALL;
	return PROBLEMS_OF_CLUSTER;
}

/* Asks this host's dfwd until it is ready, or "wait_ms" are over. The last answer counts. */
static int read_host_status(const struct dfw_context *context, const json_t *arguments,
			    json_t **result)
{
	const uint64_t wait_ms = (uint64_t)json_number(arguments, "wait_ms");
	const uint64_t end = monotonic_ns() + wait_ms * 1000000;
	const char *instance = context->instance;
	int r;

	while ((r = ask_dfwd(context, wait_ms > 0, result)) != -EPERM &&
	       !json_is_true(json_object_get(*result, "ready")) && monotonic_ns() < end) {
		json_decref(TAKE_PTR(*result));
		json_object_del(context->reply, "daemon");
		sleep_ms(POLL_MS);
	}
	if (r < 0)
		return r == -ECONNREFUSED ? dfwd_dead_fail(instance) : r;
	json_object_set_new(*result, "cluster",
			    json_pack("s?", !in_cluster(instance) ? NULL
					    : daemon_running(instance, DFWSYNCD)
						    ? "member"
						    : "dfwsyncd-dead"));
	revisions_status(instance, *result);
	r = status_read_back(instance, *result);
	if (r < 0)
		return pins_fail(instance, NULL, r);
	r = json_object_set_new(*result, "problems",
				problems_find(instance, *result, status_scope(context, arguments)));
	json_object_del(*result, "drifted");
	return r < 0 ? -ENOMEM : 0;
}

static const struct field status_arguments[] = {
	{"wait_ms", IS_INTEGER, "wait up to this long until dfwd is ready"},
	{"warnings", IS_BOOLEAN, "also list the warnings about the vports of other hosts"},
};

static const struct field status_fields[] = {
	{"instance", IS_STRING, "name of the instance"},
	{"problems", IS_ARRAY, "array of the problems of this host and of the cluster"},
	PROBLEM_FIELDS("problems[]."),
	{"free_bytes", IS_INTEGER, "the space on the disk of the state directory"},
	{"version", IS_STRING, "version of dfwd"},
	{"pid", IS_INTEGER, "its process id"},
	{"ready", IS_BOOLEAN, "true: dfwd has started, and its policy is active"},
	{"not_realised", IS_STRING | OR_NULL,
	 "why the kernel lacks the wanted policy, vports or members; null: it has them"},
	{"offload_unchecked", IS_BOOLEAN, "true: the kernel hides the offload metadata of frames"},
	{"uptime_ms", IS_INTEGER, "time since dfwd started"},
	{"generation", IS_INTEGER, "the active policy generation, 0: none"},
	{"confirm_left_s", IS_INTEGER,
	 "seconds until that policy is rolled back, unless it is confirmed; 0: it stays"},
	REVISIONS_STATUS_FIELDS,
	{"revision", IS_INTEGER,
	 "number of changes that became active on this host: policies and vports"},
	{"active_since_ms", IS_INTEGER, "time since the last of these changes"},
	{"vports", IS_INTEGER, "number of vports"},
	{"attached", IS_INTEGER, "number of vports whose device exists and is filtered"},
	{"open", IS_ARRAY, "array of the vports that are open, see OPEN VPORTS"},
	{"open[].vport", IS_STRING, "name of the vport"},
	{"open[].dev", IS_STRING | OR_NULL, "its device"},
	{"open[].reason", IS_STRING, "the reason, as a word"},
	{"open[].why", IS_STRING, "the reason, in words"},
	{"blocked_vports", IS_ARRAY,
	 "array of the vports whose devices drop everything, since dfw cannot filter them"},
	{"blocked_vports[].vport", IS_STRING, "name of the vport"},
	{"blocked_vports[].dev", IS_STRING | OR_NULL, "its device"},
	{"quarantined", IS_ARRAY,
	 "array of the names of this host's vports that are in quarantine"},
	{"monitoring", IS_ARRAY,
	 "array of the names of this host's vports that are in monitor mode"},
	{"rule_gaps", IS_ARRAY,
	 "array of the limits that make rules inexact at this host's vports"},
	{"rule_gaps[].vport", IS_STRING, "name of the vport"},
	{"rule_gaps[].text", IS_STRING, "the limit, in words"},
	{"blocked_hosts", IS_ARRAY,
	 "array of the members and protected hosts that this host blocks"},
	{"blocked_hosts[].name", IS_STRING, "name of the member, or of the host's vport"},
	{"blocked_hosts[].address", IS_STRING, "its address"},
	{"blocked_hosts[].block", IS_STRING, "the blocked address or prefix that covers it"},
	{"host_vports", IS_ARRAY, "array of the vports that filter the host's own packets"},
	{"host_vports[].vport", IS_STRING, "its name"},
	{"host_vports[].dev", IS_STRING | OR_NULL, "its device"},
	{"host_vports[].enforcing", IS_BOOLEAN, "true: the kernel enforces it now"},
	{"host_vports[].confirm_left_s", IS_INTEGER,
	 "seconds left for `vport confirm`; 0: no commit-confirm"},
	FOLLOWER_FIELDS,
	{"api_certificate_expires", IS_INTEGER,
	 "only while dfw-api runs: the end of its certificate, in seconds since 1970"},
	{"flows", IS_INTEGER, "number of confirmed flows, of all vports"},
	{"events_lost", IS_INTEGER, "number of events that did not fit into the ring buffer"},
	{"flow_log.days", IS_INTEGER, "days for which flows are remembered; 0: they are not"},
	{"flow_log.error", IS_STRING | OR_NULL, "why the flow log is not written now"},
	{"flow_log.damaged", IS_STRING | OR_NULL, "a damaged file of it that was put aside"},
	{"flow_log.losses", IS_OBJECT, "its losses since dfwd's start, by reason; see dfwd(8)"},
	{"log_suppressed", IS_INTEGER, "number of log lines that the rate limit left out"},
	{"changes_in_place", IS_INTEGER,
	 "number of changes of groups and vports, since dfwd's start, that changed the active "
	 "tables"},
	{"changes_staged", IS_INTEGER, "number of such changes that needed new tables"},
	{"changes_no_room", IS_INTEGER, "number of those that did not fit into the active tables"},
	{"dfwsyncd", IS_BOOLEAN, "true: dfwsyncd is running and connected"},
	{"cluster", IS_STRING | OR_NULL,
	 "\"member\"; \"dfwsyncd-dead\": the host is in a cluster, but its dfwsyncd does not run; "
	 "null: it is in none"},
	{"held", IS_ARRAY, "array of the vports that deny everything until a move has ended"},
	{"held[].vport", IS_STRING, "name of the vport"},
	{"held[].ms", IS_INTEGER | OR_NULL,
	 "how long it has been held; null: it was held before dfwd started"},
	{"held[].why", IS_STRING, "the reason, in words"},
	{"guards", IS_ARRAY, "array of the guards, see GUARDS"},
	{"guards[].name", IS_STRING, "its bridge or device, or a pattern"},
	{"guards[].kind", IS_STRING,
	 "\"bridge\", \"openvswitch\" or \"routed\"; with a fault also \"host\""},
	{"guards[].exists", IS_BOOLEAN, "true: a device has such a name"},
	{"guards[].trust", IS_ARRAY, "array of the names and patterns that it trusts"},
	{"guards[].fault", IS_STRING | OR_NULL,
	 "why it has no effect, or blocks the host's own device; null: it works"},
	{"guard_drops", IS_OBJECT,
	 "an object with the packets that guards have dropped, by their kind"},
	{"unguarded", IS_ARRAY,
	 "array of the guests' devices that have no vport and are not trusted"},
	{"unguarded[].device", IS_STRING, "name of the device"},
	{"unguarded[].on", IS_STRING,
	 "only without a Linux bridge: openvswitch, socket (another switch in "
	 "user space), macvtap or routed"},
	{"unguarded[].bridge", IS_STRING, "name of its Linux bridge; empty: it has none"},
	{"unguarded[].blocked", IS_BOOLEAN,
	 "true: a guard drops all frames from and to the device"},
};

static const struct field drift_fields[] = {
	{"host", IS_STRING, "the host, in a cluster"},
	{"generation", IS_INTEGER, "its active policy generation"},
	{"object", IS_STRING | OR_NULL, "the hash of that policy"},
	{"vports", IS_INTEGER, "number of its vports"},
	{"hash", IS_STRING, "the hash of the rules and tables in the kernel"},
	{"wanted", IS_STRING, "the hash that the policy requires"},
	{"drifted[].vport", IS_STRING,
	 "a vport that differs from the policy; \"*\": the host has another policy"},
	{"drifted[].what", IS_STRING, "the difference"},
};

static const struct field dfwd_status_arguments[] = {
	{"drift", IS_BOOLEAN, "add \"drifted\", as in the result of drift"},
};

const struct operation operation_status = {
	.name = "dfwd-status",
	ARGUMENTS(dfwd_status_arguments),
	.asker = ANY_HOST,
	.runner = IN_DFWD,
};

static const struct field host_problems_arguments[] = {
	{"warnings", IS_BOOLEAN, "not only the errors"},
};

/* Answers with problems_report(). dfwd limits its cost for all askers alike. */
const struct operation operation_host_problems = {
	.name = "host-problems",
	ARGUMENTS(host_problems_arguments),
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.runner = IN_DFWD,
	.patience_ms = HOST_PROBLEMS_TIMEOUT_MS,
};

const struct operation operation_host_status = {
	.name = "status",
	.help = "whether this host's daemons run, and which policy is active",
	ARGUMENTS(status_arguments),
	.returns = "An object with the fields below. With --drift, an array with one object per "
		   "host: host, generation, object (the policy's hash), vports, hash (of the rules "
		   "and tables in the kernel), wanted (the hash that the policy requires) and "
		   "drifted (an array of objects with the keys \"vport\" and \"what\").",
	RESULT(status_fields),
	.run = read_host_status,
};

/* A host that enforces its own policy well has drifted too, if that is not the newest. */
static int merge_drift(const struct dfw_context *context, const json_t *arguments, json_t *answers,
		       json_t **result)
{
	json_t *newest = NULL, *host;
	int r = merge_by_host(context, arguments, answers, result);
	size_t i;

	json_array_foreach (*result, i, host)
		if (json_text(host, "object") && *json_text(host, "object") &&
		    json_number(host, "generation") > json_number(newest, "generation"))
			newest = host;
	json_array_foreach (*result, i, host)
		if (newest &&
		    strcmp(json_text_or(host, "object", ""), json_text(newest, "object")) != 0)
			json_array_append_new(
				json_object_get(host, "drifted"),
				json_pack(
					"{s:s, s:o}", "vport", "*", "what",
					json_sprintf("its policy is not generation %lld of host %s",
						     json_number(newest, "generation"),
						     json_text_or(newest, "host", "?"))));
	return r;
}

const struct operation operation_drift = {
	.name = "drift",
	.help = "compare the kernel of each host with the policy",
	.returns = "An array with an object for each host:",
	.returns_array = true,
	RESULT(drift_fields),
	.costly = true,
	.route = ROUTE_ALL,
	.asker = ANY_HOST,
	.runner = IN_DFWD,
	.merge = merge_drift,
};
