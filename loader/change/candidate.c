// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "api/model/bundle.h"
#include "candidate.h"
#include "api/control/control.h"
#include "file.h"
#include "json.h"
#include "loader/realise/beside.h"
#include "loader/realise/realise.h"
#include "loader/realise/realised.h"
#include "loader/state/group_list.h"
#include "api/model/state_file.h"
#include "loader/state/trial.h"
#include "log.h"
#include "loader/state/vports.h"
#include "policies.h"
#include "api/pins/view.h"
#include "api/pins/view_pins.h"
#include "api/model/zones.h"

#define MOST_SAMPLES 3
#define LOOK_SECONDS 5 /* between checks for changed vports or groups */

/* Two rules that give different verdicts for the same packets. */
struct verdict_difference {
	struct dfw_difference_key key;
	bool settled; /* frozen: its vport has gone, and another may have the slot */
	char vport[DFW_VPORT_NAME_LEN];
	char before[DFW_RULE_NAME_LEN];
	char after[DFW_RULE_NAME_LEN];
	uint64_t packets;
	uint64_t flows;	       /* that would end, added up over all sweeps */
	uint64_t flows_before; /* `flows` before the last sweep */
	json_t *samples;       /* the latest packets */
};

static struct candidate {
	struct policy *policy; /* NULL: there is none */
	struct compiled *compiled;
	const struct compiled_vport **of_slot;
	struct dfw_revision revision; /* the active revision when it was compiled */
	int64_t looked;
	char staged_at[32];
	struct dfw_difference sum; /* over all packets checked against both */
	json_t *flows;		   /* sample flows from the last sweep */
	struct verdict_difference differences[DFW_MAX_DIFFERENCES];
	size_t nr_differences;
} candidate;

/* ---- The datapath's counts ------------------------------------------------------------------- */

static const char *name_after_key(const struct dfw_difference_key *key)
{
	const struct compiled_vport *vport =
		key->after && candidate.of_slot ? candidate.of_slot[key->slot] : NULL;

	const struct compiled_ruleset *ruleset =
		vport ? &candidate.compiled->rulesets[vport->ruleset[key->direction]] : NULL;

	for (uint32_t i = 0; ruleset && i <= ruleset->header.nr_rules; i++)
		if (ruleset->rules[i].id == key->after)
			return ruleset->rules[i].name;
	return key->after ? "" : "on-change kill";
}

static struct verdict_difference *find_difference(const struct dfw_difference_key *key)
{
	for (size_t i = 0; i < candidate.nr_differences; i++) {
		struct verdict_difference *found = &candidate.differences[i];

		if (!found->settled && memcmp(&found->key, key, sizeof(*key)) == 0)
			return found;
	}
	return NULL;
}

static void take_difference(void *data, const struct dfw_difference_key *key,
			    const struct dfw_difference *sum)
{
	const struct realised *realised = data;
	const struct vport *vport =
		key->slot < DFW_MAX_VPORTS ? realised->vports->slots[key->slot] : NULL;
	struct verdict_difference *difference = find_difference(key);

	if (!key->before) {
		candidate.sum = *sum;
		return;
	}
	if (!difference) {
		if (!vport || candidate.nr_differences == DFW_MAX_DIFFERENCES)
			return;
		difference = &candidate.differences[candidate.nr_differences++];
		*difference = (struct verdict_difference){.key = *key, .samples = json_array()};
		snprintf(difference->vport, sizeof(difference->vport), "%s", vport->spec->name);
		snprintf(difference->before, sizeof(difference->before), "%s",
			 events_rule_name(realised->events, key->before));
		snprintf(difference->after, sizeof(difference->after), "%s", name_after_key(key));
	}
	difference->packets = sum->packets;
	difference->flows = sum->flows;
}

static void read_differences(struct realised *realised)
{
	int r = beside_differences(realised->object, take_difference, realised);

	if (r < 0)
		log_errno(r, "cannot read the differences of the staged policy");
}

/* Freezes the differences of removed vports, so that a new vport does not inherit their counts. */
static void settle_gone(const struct vports *vports)
{
	for (size_t i = 0; i < candidate.nr_differences; i++) {
		struct verdict_difference *difference = &candidate.differences[i];
		const struct vport *vport = vports->slots[difference->key.slot];

		if (difference->settled ||
		    (vport && strcmp(vport->spec->name, difference->vport) == 0))
			continue;
		difference->settled = true;
		beside_forget(vports->object, &difference->key.slot);
	}
}

static json_t *event_object(const struct event_view *view)
{
	char text[EVENT_TEXT_LEN];

	event_json(view, text);
	return json_loads(text + EVENT_TOPIC_BYTES, 0, NULL);
}

/* Adds to the report an existing flow that the candidate would end. */
static void candidate_take_flow(const struct event_view *view)
{
	const struct dfw_event *event = view->event;
	const struct dfw_difference_key key = {
		.slot = event->slot, .after = event->candidate_rule, .direction = event->direction};
	json_t *flow;

	if (!candidate.flows || json_array_size(candidate.flows) == DFW_LIVING_TOLD)
		return;
	flow = event_object(view);
	json_object_set_new(flow, "after",
			    json_pack("{s:s, s:s, s:b}", "rule", name_after_key(&key), "action",
				      action_name(event->action), "killed", !key.after));
	json_array_append_new(candidate.flows, flow);
}

static void candidate_take(void *realised, const struct event_view *view)
{
	const struct dfw_event *event = view->event;
	struct dfw_difference_key key = {
		.slot = event->slot,
		.before = event->rule,
		.after = event->candidate_rule,
		.direction = event->direction,
		.allowed = event->action == DFW_ACTION_ALLOW,
	};
	struct verdict_difference *difference;

	if (!view->packet) {
		candidate_take_flow(view);
		return;
	}
	difference = find_difference(&key);
	if (!difference) {
		read_differences(realised);
		difference = find_difference(&key);
	}
	if (!difference)
		return;
	if (json_array_size(difference->samples) == MOST_SAMPLES)
		json_array_remove(difference->samples, 0);
	json_array_append_new(difference->samples, event_object(view));
}

/* ---- Compiling ------------------------------------------------------------------------------- */

/* Compiles the policy for the current vports and members, and installs it. */
static int realise_candidate(struct realised *realised, const struct policy *policy,
			     struct policy_errors *errors)
{
	_cleanup_free_ const struct compiled_vport **of_slot =
		calloc(DFW_MAX_VPORTS, sizeof(const struct compiled_vport *));
	_cleanup_free_ struct policy_member *members = NULL;
	_cleanup_free_ struct policy_vport *vports = NULL;
	struct compiled *compiled = NULL;
	size_t nr = 0, nr_members = 0;
	int r = of_slot ? policies_vports(realised, &vports, &nr) : -ENOMEM;

	if (r == 0)
		r = groups_members(&realised->members, &realised->instance->config, policy,
				   &members, &nr_members);
	if (r == 0)
		r = policy_compile_with(policy, vports, nr, members, nr_members, &compiled, errors);
	if (r < 0)
		return r;
	for (size_t i = 0; i < compiled->nr_vports; i++) {
		const struct vport *vport =
			vports_find(realised->vports, vports[compiled->vports[i].vport].name);

		if (vport)
			of_slot[vport->slot] = &compiled->vports[i];
	}
	r = beside_put(realised, compiled, of_slot);
	if (r < 0) {
		compiled_free(compiled);
		return r;
	}
	compiled_free(candidate.compiled);
	free(candidate.of_slot);
	candidate.compiled = compiled;
	candidate.of_slot = TAKE_PTR(of_slot);
	candidate.revision = realised->revision;
	return 0;
}

static void forget_differences(void)
{
	for (size_t i = 0; i < candidate.nr_differences; i++)
		json_decref(candidate.differences[i].samples);
	candidate.nr_differences = 0;
	candidate.sum = (struct dfw_difference){};
}

static void forget_candidate(void)
{
	compiled_free(candidate.compiled);
	free(candidate.of_slot);
	policy_free(candidate.policy);
	forget_differences();
	memset(&candidate, 0, sizeof(candidate));
}

static int try(struct realised *realised, const json_t *bundle, time_t staged_at,
	       struct policy_errors *errors)
{
	struct policy *policy = NULL;
	int r = bundle_parse(bundle, &policy, errors);

	if (r == -EBADMSG)
		return fail(r, BUNDLE_FORM_TEXT);
	if (r < 0)
		return r;
	r = realise_candidate(realised, policy, errors);
	if (r < 0) {
		policy_free(policy);
		return r;
	}
	policy_free(candidate.policy);
	candidate.policy = policy;
	time_text(staged_at, candidate.staged_at);
	return 0;
}

static const char *candidate_path(const struct instance *instance, char *path)
{
	snprintf(path, PATH_MAX, "%s/" CANDIDATE_FILE, instance->state_dir);
	return path;
}

int candidate_stage(struct realised *realised, const json_t *bundle, struct policy_errors *errors)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	int r = try(realised, bundle, time(NULL), errors);

	if (r < 0)
		return r;
	forget_differences();
	beside_forget(realised->object, NULL);
	text = json_dumps(bundle, JSON_INDENT(1));
	r = text ? file_replace(candidate_path(realised->instance, path), text, strlen(text))
		 : -ENOMEM;
	return r < 0 ? fail_errno(r, "%s", candidate_path(realised->instance, path)) : 0;
}

/* A policy that arrives in parts. All hosts have all of it before any host stages it. Meanwhile
 * they refuse other policies, so hosts never try different ones. */
static struct {
	json_int_t id; /* identifies the dfwctl that sends the policy */
	char *bundle;  /* NULL: there is none */
	size_t used;
	size_t room;
	uint64_t touched_ns;
} coming;

#define COMING_NS 30000000000ULL /* a sender times out after this silence */

static void coming_end(void)
{
	free(coming.bundle);
	memset(&coming, 0, sizeof(coming));
}

static int coming_begin(json_int_t id, size_t bytes)
{
	coming_end();
	coming.bundle = bytes <= CONTROL_MAX_BYTES ? malloc(bytes + 1) : NULL;
	coming.id = id;
	coming.room = bytes;
	return coming.bundle ? 0 : fail(-ENOMEM, "no memory for a policy of %zu bytes", bytes);
}

static int coming_add(const json_t *part)
{
	const json_t *text = json_object_get(part, "text");
	size_t bytes = json_string_length(text);

	if (!coming.bundle || (size_t)json_number(part, "offset") != coming.used ||
	    bytes > coming.room - coming.used)
		return fail(-EINVAL, "a part of the policy is missing here: stage it again");
	memcpy(coming.bundle + coming.used, json_string_value(text), bytes);
	coming.used += bytes;
	return 0;
}

int candidate_part(struct realised *realised, const json_t *part, struct policy_errors *errors)
{
	_cleanup_json_ json_t *whole = NULL;
	json_int_t id = json_number(part, "sender");
	const json_t *stage = json_object_get(part, "stage");
	uint64_t now = monotonic_ns();
	int r = 0;

	if (json_is_false(stage) && coming.id != id)
		return 0;
	if (coming.bundle && coming.id != id && now - coming.touched_ns < COMING_NS)
		return fail(-EBUSY, "somebody else is staging a policy right now");
	if (json_object_get(part, "text")) {
		if (json_number(part, "offset") == 0)
			r = coming_begin(id, (size_t)json_number(part, "bytes"));
		coming.touched_ns = now;
		return r < 0 ? r : coming_add(part);
	}
	if (json_is_true(stage)) {
		if (!coming.bundle || coming.id != id || coming.used < coming.room)
			return fail(-EINVAL,
				    "a part of the policy is missing here: stage it again");
		whole = json_loadb(coming.bundle, coming.used, JSON_ALLOW_NUL, NULL);
		r = candidate_stage(realised, whole, errors);
	}
	coming_end();
	return r;
}

int candidate_discard(struct realised *realised)
{
	char path[PATH_MAX];
	int r;

	if (!candidate.policy)
		return 0;
	r = beside_end(realised);
	if (r < 0)
		return r;
	beside_forget(realised->object, NULL);
	forget_candidate();
	return unlink(candidate_path(realised->instance, path)) < 0 && errno != ENOENT
		       ? fail_errno(-errno, "%s", path)
		       : 1;
}

/* Resumes the saved candidate after a start, with its counts. */
static int go_on(struct realised *realised, struct policy_errors *errors)
{
	_cleanup_json_ json_t *bundle = NULL;
	struct stat stat_of_file;
	char path[PATH_MAX];

	if (state_file_read(candidate_path(realised->instance, path), &bundle) == 0 &&
	    stat(path, &stat_of_file) == 0)
		return try(realised, bundle, stat_of_file.st_mtime, errors);
	return beside_end(realised);
}

/* Recompiles the candidate when vports, members or timed rules have changed. */
static void candidate_tick(void *part)
{
	struct realised *realised = part;
	static bool begun;
	struct policy_errors errors = {};
	int64_t now = time(NULL);
	int r = 0;

	if (!begun && realised->instance->ready) {
		begun = true;
		r = go_on(realised, &errors);
	} else if (candidate.policy && now >= candidate.looked + LOOK_SECONDS) {
		bool other = policy_set_time(candidate.policy, &host_zones, 0, now);

		candidate.looked = now;
		if (other || memcmp(&candidate.revision, &realised->revision,
				    sizeof(realised->revision)) != 0) {
			read_differences(realised);
			settle_gone(realised->vports);
			r = realise_candidate(realised, candidate.policy, &errors);
		}
	}
	if (r < 0)
		log_error("the staged policy cannot be compiled for the present vports");
	policy_errors_free(&errors);
}

/* ---- Reporting ------------------------------------------------------------------------------- */

static int by_packets(const void *a, const void *b)
{
	const struct verdict_difference *left = a, *right = b;

	return (left->packets < right->packets) - (left->packets > right->packets);
}

int candidate_report(struct realised *realised, json_t **report)
{
	_cleanup_json_ json_t *flows = NULL;
	json_int_t all_ends = 0;
	json_t *list;
	int r;

	if (!candidate.policy)
		return fail(-EINVAL, "no policy is staged");
	read_differences(realised);
	for (size_t i = 0; i < candidate.nr_differences; i++)
		candidate.differences[i].flows_before = candidate.differences[i].flows;
	candidate.flows = json_array();
	r = beside_sweep(realised->events);
	flows = candidate.flows;
	candidate.flows = NULL;
	if (r < 0)
		return r;
	read_differences(realised);
	list = json_array();
	qsort(candidate.differences, candidate.nr_differences, sizeof(*candidate.differences),
	      by_packets);
	for (size_t i = 0; i < candidate.nr_differences; i++) {
		const struct verdict_difference *difference = &candidate.differences[i];

		uint64_t ends = difference->flows - difference->flows_before;

		all_ends += (json_int_t)ends;
		if (!difference->packets && !ends)
			continue;
		json_array_append_new(
			list,
			json_pack("{s:s, s:s, s:{s:s, s:b}, s:{s:s, s:b}, s:I, s:I, s:O}", "vport",
				  difference->vport, "direction",
				  direction_name(difference->key.direction), "before", "rule",
				  difference->before, "allowed", difference->key.allowed, "after",
				  "rule", difference->after, "allowed", !difference->key.allowed,
				  "packets", (json_int_t)difference->packets, "flows",
				  (json_int_t)ends, "samples", difference->samples));
	}
	*report = json_pack("{s:s, s:I, s:I, s:o, s:I, s:O}", "staged_at", candidate.staged_at,
			    "decided", (json_int_t)candidate.sum.packets, "missed",
			    (json_int_t)candidate.sum.missed, "differences", list, "ends", all_ends,
			    "flows", flows);
	return *report ? 0 : -ENOMEM;
}

static bool candidate_is_there(void)
{
	return candidate.policy;
}

static void close_candidate(void *realised)
{
	(void)realised;
	forget_candidate();
}

/* candidate_tick() is called even while candidate_is_there() is false. */
const struct listener listener_candidate = {
	.name = "candidate",
	.types = HEARS(DFW_EVENT_DIFFERS),
	.is_there = candidate_is_there,
	.take = candidate_take,
	.tick = candidate_tick,
	.close = close_candidate,
};
