// SPDX-License-Identifier: GPL-2.0
/* Metrics for Prometheus, in its text format 0.0.4. Labels are vports, directions and reasons:
 * never flows or addresses. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include <bpf/libbpf.h>

#include "api/control/request.h"
#include "endpoint.h"
#include "exporter.h"
#include "http.h"
#include "api/control/control.h"
#include "lib/json.h"
#include "lib/log.h"
#include "lib/util.h"
#include "api/pins/view_pins.h"
#include "api/pins/view_survey.h"

#define KEEP_NS 1000000000ULL /* the text is cached this long */

#define DFWD_PATIENCE_MS 2000

/* ---- The monitor ----------------------------------------------------------------------------- */

static const struct {
	const char *name;
	size_t offset; /* the counter's offset in struct dfw_direction_counters */
} reasons[] = {
#define REASON(symbol, field, name, help, advice) \
	{name, offsetof(struct dfw_direction_counters, field)},
	DFW_REASONS(REASON)
#undef REASON
};

static bool is_enforced(const struct survey_vport *vport)
{
	const uint32_t flags = vport->config.flags;

	return vport->device.state == DEVICE_FILTERED && (flags & DFW_VPORT_READY) &&
	       !(flags & DFW_VPORT_HELD);
}

static void print_attached(FILE *out, const struct survey_vport *vport)
{
	fprintf(out, "dfw_vport_attached{vport=\"%s\"} %d\n", vport->name,
		vport->device.state == DEVICE_FILTERED || vport->device.state == DEVICE_BLOCKED);
}

static void print_enforced(FILE *out, const struct survey_vport *vport)
{
	fprintf(out, "dfw_vport_enforced{vport=\"%s\"} %d\n", vport->name, is_enforced(vport));
}

static void print_open(FILE *out, const struct survey_vport *vport)
{
	if (vport->device.open)
		fprintf(out, "dfw_vport_open{vport=\"%s\",reason=\"%s\"} 1\n", vport->name,
			open_reason_name(vport->device.open));
	else
		fprintf(out, "dfw_vport_open{vport=\"%s\"} 0\n", vport->name);
}

static void print_flows(FILE *out, const struct survey_vport *vport)
{
	fprintf(out, "dfw_vport_flows{vport=\"%s\"} %" PRId64 "\n", vport->name,
		(int64_t)(vport->state.flows - vport->state.over));
}

static void print_max_flows(FILE *out, const struct survey_vport *vport)
{
	fprintf(out, "dfw_vport_flows_limit{vport=\"%s\"} %" PRIu32 "\n", vport->name,
		vport->config.profile.max_flows);
}

static void print_unreported(FILE *out, const struct survey_vport *vport)
{
	fprintf(out, "dfw_vport_flows_unreported_total{vport=\"%s\"} %llu\n", vport->name,
		vport->state.flows_unreported);
}

static void print_packets(FILE *out, const struct survey_vport *vport)
{
	for (unsigned int i = 0; i < DFW_DIRECTIONS; i++)
		fprintf(out, "dfw_vport_passed_packets_total{vport=\"%s\",direction=\"%s\"} %llu\n",
			vport->name, direction_name(i), vport->counters[i].passed.packets);
}

static void print_bytes(FILE *out, const struct survey_vport *vport)
{
	for (unsigned int i = 0; i < DFW_DIRECTIONS; i++)
		fprintf(out, "dfw_vport_passed_bytes_total{vport=\"%s\",direction=\"%s\"} %llu\n",
			vport->name, direction_name(i), vport->counters[i].passed.bytes);
}

/* Prints only the reasons that have occurred. */
static void print_drop_metrics(FILE *out, const struct survey_vport *vport)
{
	for (unsigned int i = 0; i < DFW_DIRECTIONS * ARRAY_SIZE(reasons); i++) {
		unsigned int direction = i / ARRAY_SIZE(reasons), reason = i % ARRAY_SIZE(reasons);
		const struct dfw_reason_counter *counter =
			(const void *)((const char *)&vport->counters[direction] +
				       reasons[reason].offset);

		if (reason != DFW_REASON_PASSED && counter->packets)
			fprintf(out,
				"dfw_vport_dropped_packets_total{vport=\"%s\",direction=\"%s\","
				"reason=\"%s\"} %llu\n",
				vport->name, direction_name(direction), reasons[reason].name,
				counter->packets);
	}
}

static const struct family {
	const char *name;
	const char *type;
	const char *help;
	void (*print)(FILE *out, const struct survey_vport *vport);
} families[] = {
	{"dfw_vport_attached", "gauge",
	 "Whether dfw is attached to the vport's device; a stopped VM has no device.",
	 print_attached},
	{"dfw_vport_enforced", "gauge",
	 "Whether the policy decides at the device. If not, an attached vport drops everything.",
	 print_enforced},
	{"dfw_vport_open", "gauge", "Whether frames pass the vport's device without a verdict.",
	 print_open},
	{"dfw_vport_flows", "gauge", "Confirmed flows in the table of the vport.", print_flows},
	{"dfw_vport_flows_limit", "gauge", "Flows that the profile of the vport allows.",
	 print_max_flows},
	{"dfw_vport_flows_unreported_total", "counter",
	 "Unanswered flows and unfinished handshakes that were evicted without a record.",
	 print_unreported},
	{"dfw_vport_passed_packets_total", "counter", "Packets that passed.", print_packets},
	{"dfw_vport_passed_bytes_total", "counter", "Bytes of IP packets that passed.",
	 print_bytes},
	{"dfw_vport_dropped_packets_total", "counter",
	 "Dropped packets by reason; dfwctl(8) explains the reasons.", print_drop_metrics},
};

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
	int cpus = libbpf_num_possible_cpus();
	_cleanup_free_ uint64_t *parts = cpus > 0 ? calloc((size_t)cpus, sizeof(*parts)) : NULL;
	uint64_t sum = 0;

	if (fd >= 0 && parts && array_read(fd, 0, parts) == 0)
		for (int i = 0; i < cpus; i++)
			sum += parts[i];
	return sum;
}

static void print_guard_drops(FILE *out, const char *instance)
{
	_cleanup_json_ json_t *drops = NULL;
	char path[PATH_MAX];
	const char *kind;
	json_t *packets;

	snprintf(path, sizeof(path), CONTROL_RUN_DIR "/%s/" CONTROL_GUARD_DROPS_FILE, instance);
	drops = json_load_file(path, 0, NULL);
	print_head(
		out, "dfw_guard_dropped_packets_total", "counter",
		"Packets that guards dropped at devices without a vport, as dfwd last read them.");
	json_object_foreach (drops, kind, packets)
		fprintf(out, "dfw_guard_dropped_packets_total{kind=\"%s\"} %lld\n", kind,
			(long long)json_integer_value(packets));
}

/* Only dfwd knows which devices are trusted or guarded. Without its answer the metric is absent. */
static void print_unguarded(FILE *out, const char *instance)
{
	_cleanup_json_ json_t *reply = NULL;
	const json_t *list, *device;
	size_t i, nr = 0;

	daemon_hurry_ms = DFWD_PATIENCE_MS;
	daemon_request(instance, DFWD, "status", NULL, &reply);
	list = json_object_get(json_object_get(reply, "result"), "unguarded");
	json_array_foreach (list, i, device)
		nr += !json_is_true(json_object_get(device, "shut"));
	if (list)
		print_gauge(out, "dfw_unguarded_devices",
			    "Devices of guests that have no vport, and that no guard blocks.", nr);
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
	print_guard_drops(out, instance);
}

static int print_all(const char *instance, const struct dfw_revision *revision,
		     const struct survey_vport *vports, size_t nr, char **text, size_t *bytes)
{
	FILE *out = open_memstream(text, bytes);

	if (!out)
		return -ENOMEM;
	print_instance(out, instance, revision);
	print_unguarded(out, instance);
	for (size_t i = 0; i < ARRAY_SIZE(families); i++) {
		print_head(out, families[i].name, families[i].type, families[i].help);
		for (size_t vport = 0; vport < nr; vport++)
			families[i].print(out, &vports[vport]);
	}
	return fclose(out) == 0 ? 0 : -ENOMEM;
}

static int answer_metrics(const char *instance, const char *rest, char **text, size_t *bytes)
{
	_cleanup_free_ struct survey_vport *vports = NULL;
	struct dfw_revision revision;
	struct dfw_layout layout;
	size_t nr = 0;
	int r = view_active(instance, &layout, &revision);

	(void)rest;
	if (r == 0)
		r = view_survey(instance, &vports, &nr);
	if (r == 0)
		r = print_all(instance, &revision, vports, nr, text, bytes);
	if (r < 0)
		log_errno(r, "cannot read the firewall \"%s\"", instance);
	return r;
}

static const struct monitor_request requests[] = {{"metrics", answer_metrics}, {}};

/* ---- The worker ------------------------------------------------------------------------------ */

struct metrics {
	int monitor;
	uint64_t read_ns; /* 0: never */
	char *text;
	size_t bytes;
};

static int refresh_metrics(struct metrics *metrics)
{
	const uint64_t now = monotonic_ns();
	char *text;
	int r;

	if (metrics->text && now - metrics->read_ns < KEEP_NS)
		return 0;
	r = ask(metrics->monitor, "metrics", &text, &metrics->bytes);
	free(metrics->text);
	metrics->text = r == 0 ? text : NULL;
	metrics->read_ns = now;
	return r;
}

static unsigned int handle_metrics(void *data, const char *host, const char *path,
				   struct http_answer *answer)
{
	struct metrics *metrics = data;

	(void)host;
	if (strcmp(path, "/metrics") != 0)
		return 404;
	if (refresh_metrics(metrics) < 0)
		return 503;
	answer->text = malloc(metrics->bytes + 1);
	if (!answer->text)
		return 503;
	memcpy(answer->text, metrics->text, metrics->bytes);
	answer->bytes = metrics->bytes;
	answer->type = "text/plain; version=0.0.4; charset=utf-8";
	return 200;
}

static int speak_metrics(const char *address, int fd, int monitor)
{
	struct metrics metrics = {.monitor = monitor};

	(void)address;
	return http_server_run(fd, handle_metrics, &metrics);
}

const struct exporter exporter_metrics = {
	.name = "metrics",
	.help = "serve http://ADDRESS/metrics for Prometheus",
	.address = "127.0.0.1:9479",
	.open = endpoint_listen,
	.speak = speak_metrics,
	.requests = requests,
};
