// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <limits.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "api/model/bundle.h"
#include "staged_policy.h"
#include "addr.h"
#include "api/pins/view_json.h"
#include "file.h"
#include "json.h"
#include "loader/realise/staged_tables.h"
#include "loader/realise/realise.h"
#include "loader/realise/realised.h"
#include "api/model/state_file.h"
#include "log.h"
#include "loader/state/vports.h"
#include "policies.h"
#include "api/pins/view.h"
#include "api/pins/view_pins.h"

#define MAX_SAMPLES  3
#define MAX_ROWS     (2 * DFW_MAX_DIFFERENCES) /* the kernel's rows, and rows of flows */
#define MAX_LISTED   10000		       /* flows that an answer lists; more are counted */
#define LOOK_SECONDS 5			       /* between checks for changed vports or groups */

static struct staged {
	struct policy *policy; /* NULL: there is none */
	struct staged_tables tables;
	struct dfw_revision revision; /* the active revision when it was compiled */
	int64_t looked;
	char staged_at[32];
	/* The report's rows, by struct dfw_difference_key. Their samples are still texts. */
	json_t *rows;
	json_t *frozen; /* an array: the rows of vports that have gone */
	struct dfw_difference total;
} staged;

/* ---- Flows that would end -------------------------------------------------------------------- */

struct endings {
	const struct realised *realised;
	const struct staged_tables *tables;
	json_t *flows;
	json_int_t nr;
	json_t *rows_of_pair; /* for the report: the number of rows that flows have added */
};

static const struct compiled_ruleset *loaded_ruleset(const struct staged_tables *tables,
						     uint32_t slot, uint8_t direction)
{
	const struct compiled_vport *vport = tables->of_slot[slot];

	return vport ? &tables->compiled->rulesets[vport->ruleset[direction & 1]] : NULL;
}

/* Describes the end of a flow: the rule that would decide it, and the cause if that is another. */
static json_t *ending_json(const struct dfw_rule_info *rule, uint8_t reason)
{
	const char *cause = NULL;

	if (reason == DFW_REASON_FLOW_KILLED)
		cause = "on-change kill";
	else if (reason == DFW_REASON_TCP_NO_FLOW)
		cause = "the profile's timeout";
	else if (reason != DFW_REASON_DEFAULT && reason != DFW_REASON_RULE &&
		 reason != DFW_REASON_REJECTED)
		cause = reason_name(reason);
	else if (rule->action == DFW_ACTION_ALLOW)
		cause = reason == DFW_REASON_RULE || rule->flags & DFW_RULE_STATELESS
				? "a stateless rule"
				: "no helper";
	return json_pack("{s:s, s:s, s:b, s:s*}", "rule", rule->name, "action",
			 action_name(rule->action), "killed", reason == DFW_REASON_FLOW_KILLED,
			 "cause", cause);
}

static void count_in_row(struct endings *endings, struct dfw_difference_key key,
			 const struct dfw_flow_key *flow, const json_t *after);

static void take_ending(void *data, const struct vport *vport, const struct view_flow *flow,
			union dfw_judge_verdict verdict)
{
	struct endings *endings = data;
	const struct dfw_rule_info *rule =
		&loaded_ruleset(endings->tables, vport->slot, verdict.direction)
			 ->rules[verdict.slot];
	const char *name = events_rule_name(endings->realised->events, flow->flow.rule);
	_cleanup_json_ json_t *after = ending_json(rule, verdict.reason);
	json_t *json;
	char id[16];

	if (verdict.uncertain)
		json_object_set_new(after, "uncertain", json_true());
	if (endings->rows_of_pair)
		count_in_row(endings,
			     (struct dfw_difference_key){.slot = (uint16_t)vport->slot,
							 .direction = flow->flow.initiator,
							 .allowed = 1,
							 .before = flow->flow.rule,
							 .after = json_text(after, "cause")
									  ? verdict.reason
									  : rule->id},
			     &flow->key, after);
	if (endings->nr++ >= MAX_LISTED)
		return;
	snprintf(id, sizeof(id), "#%08x", flow->flow.rule);
	json = flow_to_json(flow, vport->spec->name, name[0] ? name : id);
	json_object_set(json, "after", after);
	json_array_append_new(endings->flows, json);
}

/* Adds "ends" and "flows" to the result. With `rows`, also counts the flows in the report's
 * rows. */
static int add_endings(const struct realised *realised, const struct staged_tables *tables,
		       bool rows, json_t *result)
{
	_cleanup_json_ json_t *flows = json_array(), *rows_of_pair = rows ? json_object() : NULL;
	struct endings endings = {realised, tables, flows, 0, rows_of_pair};
	int r = staged_tables_judge(realised, tables, take_ending, &endings);

	if (r < 0)
		return r;
	json_object_set_new(result, "ends", json_integer(endings.nr));
	return json_object_set(result, "flows", flows) < 0 ? -ENOMEM : 0;
}

/* Compiles the policy for the current vports and members, and loads it. */
static int load_for_vports(struct realised *realised, const struct policy *policy,
			   struct staged_tables *tables, struct policy_errors *errors)
{
	_cleanup_free_ struct policy_vport *vports = NULL;
	size_t nr = 0;
	int r = policies_vports(realised, policy, &vports, &nr);

	return r < 0 ? r : staged_tables_load(realised, policy, vports, nr, tables, errors);
}

int staged_policy_dry_run(struct realised *realised, const json_t *bundle, json_t *result,
			  struct policy_errors *errors)
{
	struct policy *policy = NULL;
	struct staged_tables tables = {};
	int r = bundle_parse(bundle, &policy, errors);

	if (r == 0) {
		policy_inherit_starts(policy, realised->policy, 0);
		r = policies_admit(realised, policy, errors);
	}
	if (r == 0)
		r = load_for_vports(realised, policy, &tables, errors);
	if (r == 0)
		r = add_endings(realised, &tables, false, result);
	staged_tables_free(&tables);
	policy_free(policy);
	realise_tidy(realised);
	return r == -EBADMSG ? fail(r, BUNDLE_FORM_TEXT) : r;
}

/* ---- The report's rows ----------------------------------------------------------------------- */

static const struct dfw_rule_info *staged_rule(const struct dfw_difference_key *key)
{
	const struct compiled_ruleset *ruleset =
		loaded_ruleset(&staged.tables, key->slot, key->direction);

	for (uint32_t i = 0; ruleset && i <= ruleset->header.nr_rules; i++)
		if (ruleset->rules[i].id == key->after)
			return &ruleset->rules[i];
	return NULL;
}

static json_t *by_difference(const json_t *object, const struct dfw_difference_key *key)
{
	return json_object_getn(object, (const char *)key, sizeof(*key));
}

static bool counts_name(const struct dfw_difference_key *key)
{
	return !key->after && key->before == DFW_REASON_DNS_NAME;
}

/* Finds or adds a row. `after` names its staged side; NULL: the rule's name. */
static json_t *row_of(const struct realised *realised, const struct dfw_difference_key *key,
		      const char *after)
{
	const struct vport *vport =
		key->slot < DFW_MAX_VPORTS ? realised->vports->slots[key->slot] : NULL;
	const bool icmp = key->protocol == IPPROTO_ICMP || key->protocol == IPPROTO_ICMPV6;
	json_t *row = by_difference(staged.rows, key);
	const char *before = events_rule_name(realised->events, key->before);
	char peer[ADDR_TEXT_LEN], protocol[16];

	if (row || !vport || (key->has_peer && json_object_size(staged.rows) >= MAX_ROWS))
		return row;
	if (!key->after) {
		before = key->allowed ? "guard-dns" : reason_name((uint8_t)key->before);
		after = key->allowed ? reason_name((uint8_t)key->before) : "guard-dns";
	} else if (!after) {
		after = staged_rule(key) ? staged_rule(key)->name : "";
	}
	row = json_pack("{s:s, s:s, s:{s:s, s:b}, s:{s:s, s:b}, s:i, s:i, s:[]}", "vport",
			vport->spec->name, "direction", direction_name(key->direction), "before",
			"rule", before, "allowed", key->allowed, "after", "rule", after, "allowed",
			!key->allowed, "packets", 0, "flows", 0, "samples");
	if (key->has_peer)
		json_object_update_new(
			row, json_pack("{s:s, s:s, s:i}", counts_name(key) ? "query" : "peer",
				       counts_name(key) ? "?" : addr_format(&key->peer, peer),
				       "proto", protocol_name(key->protocol, protocol),
				       icmp ? "icmp_type" : "dport", key->port));
	return json_object_setn_new_nocheck(staged.rows, (const char *)key, sizeof(*key), row) < 0
		       ? NULL
		       : row;
}

/* Like the datapath with packets, gives a pair of rules only so many rows. */
static void count_in_row(struct endings *endings, struct dfw_difference_key key,
			 const struct dfw_flow_key *flow, const json_t *after)
{
	const char *name = json_text(after, "cause") ?: json_text(after, "rule");
	const struct dfw_difference_key pair = key;
	const json_int_t rows = json_integer_value(by_difference(endings->rows_of_pair, &pair));
	json_t *row;

	dfw_difference_narrow(&key, flow);
	row = by_difference(staged.rows, &key);
	if (!row && rows < DFW_ROWS_OF_PAIR) {
		json_object_setn_new_nocheck(endings->rows_of_pair, (const char *)&pair,
					     sizeof(pair), json_integer(rows + 1));
		row = row_of(endings->realised, &key, name);
	}
	row = row ?: row_of(endings->realised, &pair, name);
	json_object_set_new(row, "flows", json_integer(json_number(row, "flows") + 1));
}

static int take_difference(const void *its_key, const void *value, void *realised)
{
	const struct dfw_difference_key *key = its_key;
	const struct dfw_difference *difference = value;

	if (!key->before) {
		staged.total.packets += difference->packets;
		staged.total.missed += difference->missed;
	} else if (difference->packets) {
		json_object_set_new(row_of(realised, key, NULL), "packets",
				    json_integer((json_int_t)difference->packets));
	}
	return 0;
}

/* Reads the kernel's counts into the rows. It removes the rows that have no packets, and freezes
 * those of removed vports, so that a new vport does not inherit their counts. */
static int read_differences(struct realised *realised)
{
	const char *bytes;
	size_t length;
	json_t *row;
	void *next;
	int r;

	staged.total = (struct dfw_difference){};
	r = map_each(realised->object->disagreements, take_difference, realised);
	json_object_keylen_foreach_safe(staged.rows, next, bytes, length, row)
	{
		struct dfw_difference_key key;
		const struct vport *vport;
		bool gone;

		memcpy(&key, bytes, sizeof(key));
		vport = realised->vports->slots[key.slot];
		gone = !vport || strcmp(vport->spec->name, json_text(row, "vport")) != 0;
		json_object_set_new(row, "flows", json_integer(0));
		if (gone)
			staged_tables_forget(realised->object, &key.slot);
		if (gone && json_array_size(staged.frozen) < DFW_MAX_DIFFERENCES)
			json_array_append(staged.frozen, row);
		if (gone || !json_number(row, "packets"))
			json_object_deln(staged.rows, (const char *)&key, length);
	}
	return r < 0 ? fail_errno(r, "cannot read the differences of the staged policy") : 0;
}

static void staged_policy_take(void *realised, const struct event_view *view)
{
	const struct dfw_event *event = view->event;
	struct dfw_difference_key key = {.slot = (uint16_t)event->slot,
					 .direction = event->direction,
					 .before = event->rule,
					 .after = event->staged_policy_rule};
	const struct dfw_rule_info *rule = staged.policy ? staged_rule(&key) : NULL;
	char text[EVENT_TEXT_LEN];
	json_t *row, *samples;

	dfw_difference_narrow(&key, &event->key);
	if (staged.policy && view->asked) {
		key.allowed = event->reason == DFW_REASON_PASSED;
		key.before = DFW_REASON_DNS_NAME;
		key.after = 0;
		key.peer = view->asked->hash;
		row = row_of(realised, &key, NULL);
		json_object_set_new(row, "query", json_string(view->name));
	} else if (rule) {
		key.allowed = rule->action != DFW_ACTION_ALLOW;
		row = row_of(realised, &key, rule->name);
	} else {
		return;
	}
	samples = json_object_get(row, "samples");
	if (json_array_size(samples) == MAX_SAMPLES)
		json_array_remove(samples, 0);
	event_json(view, text);
	json_array_append_new(samples, json_string(text + EVENT_TOPIC_BYTES));
}

/* ---- Staging --------------------------------------------------------------------------------- */

static int realise_staged_policy(struct realised *realised, const struct policy *policy,
				 struct policy_errors *errors)
{
	struct staged_tables tables = {};
	int r = load_for_vports(realised, policy, &tables, errors);

	if (r == 0)
		r = staged_tables_put(realised, &tables);
	staged_tables_free(r < 0 ? &tables : &staged.tables);
	if (r < 0)
		return r;
	staged.tables = tables;
	staged.revision = realised->revision;
	return 0;
}

static void forget_staged_policy(void)
{
	staged_tables_free(&staged.tables);
	policy_free(staged.policy);
	json_decref(staged.rows);
	json_decref(staged.frozen);
	memset(&staged, 0, sizeof(staged));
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
	policy_inherit_starts(policy, realised->policy, 0);
	r = policies_admit(realised, policy, errors);
	if (r == 0)
		r = realise_staged_policy(realised, policy, errors);
	if (r < 0) {
		policy_free(policy);
		return r;
	}
	policy_free(staged.policy);
	staged.policy = policy;
	json_decref(staged.rows);
	json_decref(staged.frozen);
	staged.rows = json_object();
	staged.frozen = json_array();
	time_text(staged_at, staged.staged_at);
	return 0;
}

static int staged_policy_set(struct realised *realised, const json_t *bundle,
			     struct policy_errors *errors)
{
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	int r = try(realised, bundle, time(NULL), errors);

	if (r < 0)
		return r;
	staged_tables_forget(realised->object, NULL);
	text = json_dumps(bundle, JSON_INDENT(1));
	state_dir_path(realised->instance, STAGED_POLICY_FILE, path);
	r = text ? file_replace(path, text, strlen(text)) : -ENOMEM;
	return r < 0 ? fail_errno(r, "%s", path) : 0;
}

/* ---- Policies that arrive in parts ----------------------------------------------------------- */

#define ARRIVAL_NS 30000000000ULL /* a sender times out after this silence */

/* The first is for staging. All hosts have all of that policy before any host stages it. Meanwhile
 * they refuse other policies, so hosts never stage different ones. The next four are for dry runs
 * and lists of vports. The last two are for hosts that are no operators. */
static struct arrival {
	json_int_t sender;
	char *text; /* NULL: there is none */
	size_t used;
	size_t bytes;
	uint64_t touched_ns;
} arrivals[7];
#define FIRST_UNTRUSTED 5
#define UNTRUSTED_BYTES (4 << 20)

static void arrival_end(struct arrival *arrival)
{
	free(arrival->text);
	*arrival = (struct arrival){};
}

static int arrival_add(struct arrival *arrival, const json_t *part)
{
	const json_t *text = json_object_get(part, "text");
	const size_t length = json_string_length(text), bytes = (size_t)json_number(part, "bytes");

	if (json_number(part, "offset") == 0) {
		arrival_end(arrival);
		arrival->text = bytes <= CONTROL_MAX_BYTES ? malloc(bytes + 1) : NULL;
		if (!arrival->text)
			return fail(-ENOMEM, "no memory for a policy of %zu bytes", bytes);
		arrival->sender = json_number(part, "sender");
		arrival->bytes = bytes;
	}
	if (!arrival->text || !length || arrival->sender != json_number(part, "sender") ||
	    (size_t)json_number(part, "offset") != arrival->used ||
	    length > arrival->bytes - arrival->used)
		return fail(-EIO, "a part of the policy is missing here: try again");
	memcpy(arrival->text + arrival->used, json_string_value(text), length);
	arrival->used += length;
	arrival->touched_ns = monotonic_ns();
	return 0;
}

/* Ends the arrival, and sets *bundle to its policy. */
static int arrival_take(struct arrival *arrival, json_t **bundle)
{
	*bundle = arrival->text && arrival->used == arrival->bytes
			  ? json_loadb(arrival->text, arrival->used, JSON_ALLOW_NUL, NULL)
			  : NULL;
	arrival_end(arrival);
	return *bundle ? 0 : fail(-EIO, "a part of the policy is missing here: try again");
}

int staged_policy_part(struct realised *realised, const json_t *part, struct policy_errors *errors)
{
	const json_t *stage = json_object_get(part, "stage");
	_cleanup_json_ json_t *whole = NULL;

	if (arrivals[0].text && arrivals[0].sender != json_number(part, "sender"))
		return json_is_false(stage)
			       ? 0
			       : fail(-EBUSY, "somebody else is staging a policy right now");
	if (json_object_get(part, "text"))
		return arrival_add(&arrivals[0], part);
	if (json_is_true(stage))
		return arrival_take(&arrivals[0], &whole)
			       ?: staged_policy_set(realised, whole, errors);
	arrival_end(&arrivals[0]);
	return 0;
}

int staged_policy_gather(const json_t *part, bool untrusted, json_t **bundle)
{
	const size_t first = untrusted ? FIRST_UNTRUSTED : 1;
	const size_t end = untrusted ? ARRAY_SIZE(arrivals) : FIRST_UNTRUSTED;
	struct arrival *arrival = &arrivals[first];
	int r;

	if (untrusted && json_number(part, "bytes") > UNTRUSTED_BYTES)
		return fail(-EPERM, "only operators' hosts may send a policy of more than %d MiB",
			    UNTRUSTED_BYTES >> 20);
	/* A new sender displaces the one that has been silent longest. */
	for (size_t i = first + 1; i < end && arrival->sender != json_number(part, "sender"); i++)
		if (arrivals[i].sender == json_number(part, "sender") ||
		    arrivals[i].touched_ns < arrival->touched_ns)
			arrival = &arrivals[i];
	r = arrival_add(arrival, part);
	return r < 0 || arrival->used < arrival->bytes ? r : arrival_take(arrival, bundle);
}

/* ---- Discarding and resuming ----------------------------------------------------------------- */

int staged_policy_discard(struct realised *realised)
{
	char path[PATH_MAX];
	int r;

	if (!staged.policy)
		return 0;
	r = staged_tables_end(realised);
	if (r < 0)
		return r;
	staged_tables_forget(realised->object, NULL);
	forget_staged_policy();
	return unlink(state_dir_path(realised->instance, STAGED_POLICY_FILE, path)) < 0 &&
			       errno != ENOENT
		       ? fail_errno(-errno, "%s", path)
		       : 1;
}

/* Resumes the saved staged policy after a start, with its counts. */
static int go_on(struct realised *realised, struct policy_errors *errors)
{
	_cleanup_json_ json_t *bundle = NULL;
	struct stat stat_of_file;
	char path[PATH_MAX];

	if (state_file_read(state_dir_path(realised->instance, STAGED_POLICY_FILE, path),
			    &bundle) == 0 &&
	    stat(path, &stat_of_file) == 0)
		return try(realised, bundle, stat_of_file.st_mtime, errors);
	return staged_tables_end(realised);
}

/* Recompiles the staged policy if vports, members or timed rules have changed. */
static int refresh_staged_policy(struct realised *realised, struct policy_errors *errors)
{
	staged.looked = time(NULL);
	if (!policy_inherit_starts(staged.policy, realised->policy, staged.looked) &&
	    memcmp(&staged.revision, &realised->revision, sizeof(realised->revision)) == 0)
		return 0;
	read_differences(realised);
	return realise_staged_policy(realised, staged.policy, errors);
}

static void staged_policy_tick(void *part)
{
	struct realised *realised = part;
	static bool begun;
	struct policy_errors errors = {};
	int64_t now = time(NULL);
	int r = 0;

	for (size_t i = 0; i < ARRAY_SIZE(arrivals); i++)
		if (monotonic_ns() - arrivals[i].touched_ns > ARRIVAL_NS)
			arrival_end(&arrivals[i]);
	if (!begun && realised->instance->ready) {
		begun = true;
		r = go_on(realised, &errors);
	} else if (staged.policy && llabs(now - staged.looked) >= LOOK_SECONDS) {
		r = refresh_staged_policy(realised, &errors);
	}
	if (r < 0)
		log_error("the staged policy cannot be compiled for the present vports");
	policy_errors_free(&errors);
}

/* ---- Reporting ------------------------------------------------------------------------------- */

static void report_row(json_t *row, json_t *list)
{
	const json_t *text;
	json_t *samples;
	size_t i;

	if (!json_number(row, "packets") && !json_number(row, "flows"))
		return;
	samples = json_array();
	json_array_foreach (json_object_get(row, "samples"), i, text)
		json_array_append_new(samples, json_loads(json_string_value(text), 0, NULL));
	row = json_copy(row);
	json_object_set_new(row, "samples", samples);
	json_array_append_new(list, row);
}

/* Returns the names of the vports that would get other settings. No packet shows their effect,
 * which may be monitor mode. */
static json_t *staged_profiles(const struct vports *vports)
{
	json_t *names = json_array();

	for (size_t i = 0; i < vports->nr; i++) {
		const struct vport *vport = vports->list[i];
		const struct compiled_vport *then = staged.tables.of_slot[vport->slot];
		struct dfw_vport_config config;

		if (!then)
			continue;
		config = vport->config;
		spec_take_profile(vport->spec, &then->profile, &config);
		if (memcmp(&config.profile, &vport->config.profile, sizeof(config.profile)) != 0)
			json_array_append_new(names, json_string(vport->spec->name));
	}
	return names;
}

int staged_policy_report(struct realised *realised, json_t **report, struct policy_errors *errors)
{
	_cleanup_json_ json_t *result = NULL;
	const char *key;
	json_t *row;
	size_t i;
	int r = staged.policy ? refresh_staged_policy(realised, errors)
			      : fail(-EINVAL, "no policy is staged");

	if (r < 0)
		return r;
	events_consume(realised->events);
	r = read_differences(realised);
	result = json_pack("{s:s, s:I, s:I, s:o, s:[]}", "staged_at", staged.staged_at, "decided",
			   (json_int_t)staged.total.packets, "missed",
			   (json_int_t)staged.total.missed, "profiles",
			   staged_profiles(realised->vports), "differences");
	if (r == 0)
		r = add_endings(realised, &staged.tables, true, result);
	if (r < 0)
		return r;
	json_object_foreach (staged.rows, key, row)
		report_row(row, json_object_get(result, "differences"));
	json_array_foreach (staged.frozen, i, row)
		report_row(row, json_object_get(result, "differences"));
	*report = TAKE_PTR(result);
	return 0;
}

static void close_staged_policy(void *realised)
{
	(void)realised;
	forget_staged_policy();
}

const struct listener listener_staged_policy = {
	.types = HEARS(DFW_EVENT_DIFFERS),
	.take = staged_policy_take,
	.tick = staged_policy_tick,
	.close = close_staged_policy,
};
