// SPDX-License-Identifier: GPL-2.0
/* Metrics for Prometheus, in its text format 0.0.4. Labels are vports, networks, directions,
 * rules and reasons: never flows or addresses. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "ops/rpc/operation.h"
#include "libdfw/control/request.h"
#include "common/system/endpoint.h"
#include "export/exporter.h"
#include "common/system/http.h"
#include "libdfw/control/control.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/util.h"
#include "libdfw/model/vports/vm.h"
#include "libdfw/pins/view_pins.h"
#include "ops/rpc/instance.h"
#include "ops/status/problems.h"
#include "export/dfwctl.h"
#include "ops/vports/vport_view.h"

#define KEEP_NS 1000000000ULL /* the text is cached this long */

#define DFWD_TIMEOUT_MS 2000

/* ---- The monitor ----------------------------------------------------------------------------- */

/* Prometheus requires the lines of one metric to be adjacent, so they are collected by metric. */
enum family {
	ATTACHED,
	ENFORCED,
	MONITORING,
	OPEN,
	VM,
	NETWORK,
	FLOWS,
	FLOWS_LIMIT,
	UNREPORTED,
	NAMES_EVICTED,
	DNS_UNREAD,
	PACKETS,
	BYTES,
	DROPS,
	WOULD_DROPS,
	RULE_PACKETS,
	RULE_FLOWS,
	FAMILIES
};

static const struct {
	const char *name;
	const char *type;
	const char *help;
} families[FAMILIES] = {
	[ATTACHED] = {"dfw_vport_attached", "gauge",
		      "Whether dfw is attached to the vport's device; a stopped VM has no device."},
	[ENFORCED] = {"dfw_vport_enforced", "gauge",
		      "Whether the policy decides at the device. If not, an attached vport drops "
		      "everything, or is in monitor mode."},
	[MONITORING] = {"dfw_vport_monitoring", "gauge",
			"Whether the vport is in monitor mode, and so drops nothing."},
	[OPEN] = {"dfw_vport_open", "gauge",
		  "Whether frames pass the vport's device without a verdict."},
	[VM] = {"dfw_vport_vm_info", "gauge", "The VM that has the vport; always 1."},
	[NETWORK] = {"dfw_vport_network_info", "gauge", "A network of the vport; always 1."},
	[FLOWS] = {"dfw_vport_flows", "gauge", "Confirmed flows in the table of the vport."},
	[FLOWS_LIMIT] = {"dfw_vport_flows_limit", "gauge",
			 "Flows that the profile of the vport allows."},
	[UNREPORTED] =
		{"dfw_vport_flows_unreported_total", "counter",
		 "Unanswered flows and unfinished handshakes that were evicted without a record."},
	[NAMES_EVICTED] =
		{"dfw_vport_names_evicted_total", "counter",
		 "Host names and addresses from DNS that were forgotten for lack of space."},
	[DNS_UNREAD] = {"dfw_vport_dns_unread_total", "counter",
			"DNS messages and segments that passed without being read in full."},
	[PACKETS] = {"dfw_vport_passed_packets_total", "counter", "Packets that passed."},
	[BYTES] = {"dfw_vport_passed_bytes_total", "counter", "Bytes of IP packets that passed."},
	[DROPS] = {"dfw_vport_dropped_packets_total", "counter",
		   "Dropped packets by reason; dfwctl-traffic(8) explains them."},
	[WOULD_DROPS] = {"dfw_vport_would_drop_packets_total", "counter",
			 "Passed packets that would have been dropped, but for monitor mode."},
	[RULE_PACKETS] = {"dfw_rule_packets_total", "counter",
			  "Packets that a rule decided at the vport; absent before the first one."},
	[RULE_FLOWS] = {"dfw_rule_flows_total", "counter", "Flows that the rule allowed."},
};

struct samples {
	const char *instance;
	const char *vport;
	json_t *lines[FAMILIES];
};

/* Adds a line for the vport. The labels `direction` and `reason` may be NULL. */
static void add_sample(struct samples *samples, enum family family, const char *direction,
		       const char *reason, int64_t value)
{
	json_array_append_new(samples->lines[family],
			      json_sprintf("%s{vport=\"%s%s%s%s%s\"} %" PRId64 "\n",
					   families[family].name, samples->vport,
					   direction ? "\",direction=\"" : "",
					   string_or(direction, ""), reason ? "\",reason=\"" : "",
					   string_or(reason, ""), value));
}

/* Adds only the reasons that have occurred. */
static void sample_reasons(struct samples *samples, enum family family, const char *direction,
			   const struct dfw_direction_counters *counters)
{
	const struct dfw_reason_counter *each = (const void *)counters;

	for (int k = DFW_REASON_PASSED + 1; k < DFW_REASON_COUNT; k++)
		if (each[k].packets)
			add_sample(samples, family, direction, reason_name(k),
				   (int64_t)each[k].packets);
}

/* An id is printable ASCII, which JSON and Prometheus quote alike. */
static void sample_vm(struct samples *samples, const struct vport_spec *spec)
{
	_cleanup_arena_ struct arena arena = {};
	const struct vm_nic nic = vm_nic_of_spec(&arena, spec);
	_cleanup_json_ json_t *id = must_have(json_string(nic.vm_id));
	_cleanup_free_ char *quoted_id = must_have(json_dumps(id, JSON_ENCODE_ANY));

	json_array_append_new(samples->lines[VM],
			      json_sprintf("%s{vport=\"%s\",vm=\"%s\",vm_id=%s} 1\n",
					   families[VM].name, samples->vport, nic.vm, quoted_id));
}

/* A trunk may have a network on several VLANs, so the VLAN is a label, too. */
static void sample_networks(struct samples *samples, const struct vport_spec *spec)
{
	for (size_t i = 0; spec && i < spec->nr_networks; i++)
		json_array_append_new(
			samples->lines[NETWORK],
			json_sprintf("%s{vport=\"%s\",network=\"%s\",vlan=\"%u\"} 1\n",
				     families[NETWORK].name, samples->vport, spec->networks[i].name,
				     spec->networks[i].vlan));
}

/* The kernel truncates long rule names, so the id keeps the series apart. */
static void add_rule_sample(struct samples *samples, enum family family, const char *direction,
			    const struct dfw_rule_info *rule, uint64_t value)
{
	json_array_append_new(
		samples->lines[family],
		json_sprintf("%s{vport=\"%s\",direction=\"%s\",rule=\"%s\",id=\"%u\"} %" PRIu64
			     "\n",
			     families[family].name, samples->vport, direction, rule->name, rule->id,
			     value));
}

/* Adds only the rules that have been hit. */
static void sample_rules(struct samples *samples, enum dfw_direction direction)
{
	const char *label = direction_name(direction);
	_cleanup_free_ struct view_rule *rules = NULL;
	struct dfw_ruleset header;
	size_t nr = 0;

	/* The vport may have been deleted meanwhile, or have no policy yet. */
	if (view_rules(samples->instance, samples->vport, direction, &rules, &nr, &header) < 0)
		return;
	for (size_t i = 0; i < nr; i++) {
		if (!rules[i].hits.packets)
			continue;
		add_rule_sample(samples, RULE_PACKETS, label, &rules[i].info,
				rules[i].hits.packets);
		if (rules[i].hits.flows)
			add_rule_sample(samples, RULE_FLOWS, label, &rules[i].info,
					rules[i].hits.flows);
	}
}

static int sample_vport(const struct shown_vport *vport, void *data)
{
	const struct dfw_vport_state *state = &vport->view.state;
	const uint32_t flags = vport->view.config.flags & (DFW_VPORT_READY | DFW_VPORT_HELD);
	const bool filtered = vport->device.state == DEVICE_FILTERED;
	struct dfw_direction_counters counters[DFW_DIRECTIONS], spared[DFW_DIRECTIONS];
	const bool monitoring = vport_is_monitoring(vport);
	struct samples *samples = data;
	int r = view_counters(samples->instance, vport->name, counters);

	if (r == 0)
		r = view_would_drops(samples->instance, vport->view.config.slot, spared);
	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	samples->vport = vport->name;
	add_sample(samples, ATTACHED, NULL, NULL,
		   filtered || vport->device.state == DEVICE_BLOCKED);
	add_sample(samples, ENFORCED, NULL, NULL,
		   filtered && flags == DFW_VPORT_READY && !monitoring);
	add_sample(samples, MONITORING, NULL, NULL, monitoring);
	add_sample(samples, OPEN, NULL, open_reason_name(vport->device.open), !!vport->device.open);
	if (vport->spec)
		sample_vm(samples, vport->spec);
	sample_networks(samples, vport->spec);
	add_sample(samples, FLOWS, NULL, NULL, state->queues[DFW_KIND_LIVE].count);
	add_sample(samples, FLOWS_LIMIT, NULL, NULL, vport->view.config.profile.max_flows);
	add_sample(samples, UNREPORTED, NULL, NULL, (int64_t)state->flows_unreported);
	add_sample(samples, NAMES_EVICTED, NULL, NULL, (int64_t)state->names_evicted);
	add_sample(samples, DNS_UNREAD, NULL, NULL, (int64_t)state->dns_unread);
	for (unsigned int i = 0; i < DFW_DIRECTIONS; i++) {
		const char *direction = direction_name(i);

		add_sample(samples, PACKETS, direction, NULL, (int64_t)counters[i].passed.packets);
		add_sample(samples, BYTES, direction, NULL, (int64_t)counters[i].passed.bytes);
		sample_reasons(samples, DROPS, direction, &counters[i]);
		sample_reasons(samples, WOULD_DROPS, direction, &spared[i]);
		sample_rules(samples, i);
	}
	return 0;
}

static void print_head(FILE *out, const char *name, const char *type, const char *help)
{
	fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void print_gauge(FILE *out, const char *name, const char *help, uint64_t value)
{
	print_head(out, name, "gauge", help);
	fprintf(out, "%s %" PRIu64 "\n", name, value);
}

static uint64_t events_lost(const char *instance)
{
	_cleanup_close_ int fd = instance_map_open(instance, "event_losses", sizeof(uint64_t));
	uint64_t sum = 0;

	if (fd >= 0)
		percpu_sum(fd, 0, &sum, sizeof(sum));
	return sum;
}

static void print_bypass(FILE *out, const char *instance)
{
	struct dfw_bypass_counts counts;
	struct dfw_bypass state;

	if (view_bypass(instance, &state, &counts) < 0)
		return;
	print_gauge(out, "dfw_bypass_devices", "Devices at which the bypass is on.",
		    state.nr_admitted);
	print_head(out, "dfw_bypass_frames_total", "counter",
		   "Frames that went on from a device while the bypass was on, by their way.");
	fprintf(out, "dfw_bypass_frames_total{way=\"bypass\"} %llu\n", counts.bypassed);
	fprintf(out, "dfw_bypass_frames_total{way=\"kernel\"} %llu\n", counts.left);
}

static void print_guard_drops(FILE *out, const char *instance)
{
	_cleanup_json_ json_t *drops = NULL;
	char path[PATH_MAX];
	const char *kind;
	json_t *packets;

	drops = json_load_file(run_path(instance, CONTROL_GUARD_DROPS_FILE, path), 0, NULL);
	print_head(
		out, "dfw_guard_dropped_packets_total", "counter",
		"Packets that guards dropped at devices without a vport, as dfwd last read them.");
	json_object_foreach (drops, kind, packets)
		fprintf(out, "dfw_guard_dropped_packets_total{kind=\"%s\"} %lld\n", kind,
			(long long)json_integer_value(packets));
}

static void print_dfwd_counters(FILE *out, const char *instance)
{
	_cleanup_json_ json_t *reply = NULL;
	_cleanup_arena_ struct arena arena = {};
	struct dfwd_status status;

	operation_call(&(struct dfw_context){.instance = instance}, OPERATION(status), NULL,
		       &reply);
	print_head(out, "dfw_flow_log_losses_total", "counter",
		   "Flows, events, seconds or files that the flow log lacks, by reason.");
	record_decode(dfwd_status, json_object_get(reply, "result"), &arena, &status);
	list_for_each (loss, &status.flow_log.losses)
		fprintf(out, "dfw_flow_log_losses_total{reason=\"%s\"} %" PRIu64 "\n", loss->key,
			loss->value);
	print_head(out, "dfw_sandbox_failures_total", "counter",
		   "Sandboxes of the policy compiler that have failed, by reason.");
	list_for_each (failure, &status.sandbox_failures)
		fprintf(out, "dfw_sandbox_failures_total{reason=\"%s\"} %" PRIu64 "\n",
			failure->key, failure->value);
}

/* An alert finds a silent host's name in that host's last metrics, and its maintenance in those of
 * the others. */
static void print_maintenance(FILE *out, const char *instance,
			      const struct found_problem_list *problems)
{
	_cleanup_free_ char *name = own_host_name(instance);

	print_head(out, "dfw_host_info", "gauge", "This host's name in its cluster; always 1.");
	if (name)
		fprintf(out, "dfw_host_info{host=\"%s\"} 1\n", name);
	print_head(out, "dfw_host_maintenance", "gauge",
		   "The hosts that are in maintenance, and run no VM; always 1.");
	list_for_each (problem, problems)
		if (problem->name == PROBLEM_MAINTENANCE && problem->host &&
		    vport_name_valid(problem->host))
			fprintf(out, "dfw_host_maintenance{host=\"%s\"} 1\n", problem->host);
}

/* Prints the number of problems of each kind. The metrics on unprotected devices and on the flow
 * log need an answer from dfwd, and are absent without one. */
static void print_problem_counts(FILE *out, const char *instance)
{
	_cleanup_json_ json_t *reply = json_object();
	size_t counts[NR_PROBLEMS] = {};
	_cleanup_arena_ struct arena arena = {};
	struct found_problem_list problems = {};
	int r;

	daemon_hurry_ms = DFWD_TIMEOUT_MS;
	r = doctor_check(&(struct dfw_context){.instance = instance, .reply = reply}, &arena,
			 &(struct doctor_arguments){.quick = true}, &problems);
	counts[PROBLEM_DFWD_DOWN] = r < 0;
	list_for_each (problem, &problems)
		counts[problem->name]++;
	dfwctl_count_assertions(&arena, instance, counts);
	failure_forget();
	print_head(out, "dfw_problems", "gauge",
		   "Problems of this host and its cluster, as `dfwctl status` lists them.");
	for (size_t k = 0; k < NR_PROBLEMS; k++)
		fprintf(out, "dfw_problems{problem=\"%s\",severity=\"%s\"} %zu\n",
			problem_kinds[k].name, problem_kinds[k].is_error ? "error" : "warning",
			counts[k]);
	print_maintenance(out, instance, &problems);
	if (daemon_running(instance, DFWD) > 0 && r >= 0) {
		print_gauge(out, "dfw_unguarded_devices",
			    "Devices of guests that have no vport, and that no guard blocks.",
			    counts[PROBLEM_UNGUARDED]);
		print_dfwd_counters(out, instance);
	}
}

static void print_followers(FILE *out, const char *instance)
{
	static const char *const metrics[][2] = {
		{"dfw_follower_running", "Whether the follower of a platform runs."},
		{"dfw_follower_lag_seconds",
		 "Time since dfw was last known to equal the platform."},
		{"dfw_follower_warnings", "Warnings about objects of the platform."},
	};
	_cleanup_arena_ struct arena arena = {};
	const struct followed_platform_list platforms = followers_read(instance, &arena);

	if (!platforms.nr)
		return;
	for (size_t k = 0; k < ARRAY_SIZE(metrics); k++) {
		print_head(out, metrics[k][0], "gauge", metrics[k][1]);
		list_for_each (platform, &platforms) {
			const uint64_t values[] = {platform->running, platform->lag_ms / 1000,
						   platform->report.nr_warnings};

			fprintf(out, "%s{platform=\"%s\"} %" PRIu64 "\n", metrics[k][0],
				platform->name, values[k]);
		}
	}
}

static void print_quota(FILE *out, const char *metric, const struct quota_use *use, uint64_t value)
{
	/* Skip names that would need escaping in a label. They can come from a platform such as
	 * Kubernetes, and so may contain any character. */
	if (!strpbrk(use->tier, "\"\\\n"))
		fprintf(out, "%s{tier=\"%s\",limit=\"%s\"} %" PRIu64 "\n", metric, use->tier,
			use->limit, value);
}

static void print_quotas(FILE *out, const char *instance)
{
	_cleanup_arena_ struct arena arena = {};
	const struct quota_use_list uses = dfwctl_quotas(&arena, instance);

	print_head(out, "dfw_quota_used", "gauge", "How much of a shared limit the tenant uses.");
	list_for_each (use, &uses)
		print_quota(out, "dfw_quota_used", use, use->used);
	print_head(out, "dfw_quota_share", "gauge", "How much of that limit the tenant may use.");
	list_for_each (use, &uses)
		print_quota(out, "dfw_quota_share", use, use->share);
}

static void print_drift(FILE *out, const char *instance)
{
	_cleanup_arena_ struct arena arena = {};
	const int64_t nr = dfwctl_count_drift(&arena, instance);

	if (nr >= 0)
		print_gauge(
			out, "dfw_policy_drift",
			"Statements of the policy that were edited since a file was last applied.",
			(uint64_t)nr);
}

static void print_instance(FILE *out, const char *instance, const struct dfw_revision *revision)
{
	print_head(out, "dfw_build_info", "gauge", "The version of dfw; always 1.");
	fprintf(out, "dfw_build_info{version=\"" DFW_VERSION "\"} 1\n");
	print_gauge(out, "dfw_daemon_running",
		    "Whether dfwd runs. The kernel enforces the policy in either case.",
		    daemon_running(instance, DFWD) > 0);
	print_gauge(out, "dfw_policy_generation", "Number of the active policy.",
		    revision->generation);
	print_head(out, "dfw_events_lost_total", "counter",
		   "Events that were lost. Their flows and drops are missing from the exports.");
	fprintf(out, "dfw_events_lost_total %" PRIu64 "\n", events_lost(instance));
	print_bypass(out, instance);
	print_guard_drops(out, instance);
}

/* Prints the metrics of all vports. Returns 0, or a negative errno as in view.h. */
static int print_vport_metrics(FILE *out, const char *instance)
{
	struct samples samples = {.instance = instance};
	const json_t *line;
	size_t k;
	int r;

	for (size_t i = 0; i < FAMILIES; i++)
		samples.lines[i] = json_array();
	r = vports_each_shown(instance, NULL, sample_vport, &samples);
	/* A damaged state.db is no error: the vports in the kernel have still been sampled. */
	if (r == -EBADMSG)
		r = 0;
	for (size_t i = 0; i < FAMILIES; i++) {
		print_head(out, families[i].name, families[i].type, families[i].help);
		json_array_foreach (samples.lines[i], k, line)
			fputs(json_string_value(line), out);
		json_decref(samples.lines[i]);
	}
	return r;
}

static int answer_metrics(const char *instance, const char *rest, char **text, size_t *bytes)
{
	_cleanup_fclose_ FILE *out = open_memstream(text, bytes);
	struct dfw_revision revision;
	int r = out ? view_active(instance, &revision) : -ENOMEM;

	(void)rest;
	if (r == 0) {
		print_instance(out, instance, &revision);
		print_problem_counts(out, instance);
		print_followers(out, instance);
		print_quotas(out, instance);
		print_drift(out, instance);
		r = print_vport_metrics(out, instance);
		if (r == 0)
			r = fflush(out) == 0 ? 0 : -ENOMEM;
	}
	if (r < 0)
		log_errno(r, "cannot read the firewall \"%s\"", instance);
	return r;
}

static const struct monitor_request requests[] = {{"metrics", answer_metrics}, {}};

/* ---- The worker ------------------------------------------------------------------------------ */

struct metrics {
	int monitor;
	uint64_t read_ns; /* when the cached text was fetched; 0: never */
	char *text;
	size_t bytes;
};

static void handle_metrics(struct http_exchange *http)
{
	const uint64_t now = monotonic_ns();
	struct metrics *metrics = http->site->data;

	if (strcmp(http->method, "GET") != 0) {
		http_say(http, 405, "only GET and HEAD are allowed\n");
		return;
	}
	if (strcmp(http->path, "/metrics") != 0) {
		http_say(http, 404, "not found\n");
		return;
	}
	if (!metrics->text || now - metrics->read_ns >= KEEP_NS) {
		free(TAKE_PTR(metrics->text));
		metrics->read_ns = now;
		if (export_ask(metrics->monitor, "metrics", &metrics->text, &metrics->bytes) < 0) {
			http_say(http, 503, "the firewall cannot be read now; the log says why\n");
			return;
		}
	}
	http_answer(http, 200, "text/plain; version=0.0.4; charset=utf-8", strdup(metrics->text),
		    metrics->bytes);
}

static int speak_metrics(const char *address, int fd, int monitor)
{
	struct metrics metrics = {.monitor = monitor};

	(void)address;
	return http_serve_all(&(struct http_site){.handle = handle_metrics, .data = &metrics}, fd);
}

const struct exporter exporter_metrics = {
	.name = "metrics",
	.help = "serve http://ADDRESS/metrics for Prometheus",
	.address = "127.0.0.1:9479",
	.open = endpoint_listen,
	.speak = speak_metrics,
	.requests = requests,
};
