// SPDX-License-Identifier: GPL-2.0
/* Parses and compares bundles, which hold all files of a policy, and reads the state of a saved
 * generation's commit-confirm.
 *
 * A generation is a numbered version of the policy. With commit-confirm, a new policy is rolled
 * back unless the operator confirms it in time. */
#include <time.h>

#include "bundle.h"
#include "duration.h"
#include "json.h"
#include "log.h"
#include "policy/language/parse_job.h"
#include "util.h"
#include "zones.h"

const json_t *bundle_text(const json_t *files, const char *name)
{
	const json_t *file;
	size_t i;

	json_array_foreach (files, i, file) {
		const char *known = json_text(file, "name");
		_cleanup_free_ char *path = known ? bundle_resolve(NULL, known) : NULL;

		if (path && strcmp(path, name) == 0)
			return json_object_get(file, "text");
	}
	return NULL;
}

json_t *bundle_of_text(const char *name, json_t *text)
{
	return json_pack("{s:s, s:[{s:s, s:o}]}", "main", name, "files", "name", name, "text",
			 text);
}

bool bundle_equal(const json_t *a, const json_t *b)
{
	return json_equal(json_object_get(a, "main"), json_object_get(b, "main")) &&
	       bundle_same_texts(a, b);
}

bool bundle_same_texts(const json_t *a, const json_t *b)
{
	const json_t *others = json_object_get(b, "files"), *file;
	size_t i;

	json_array_foreach (json_object_get(a, "files"), i, file)
		if (!json_equal(json_object_get(file, "text"),
				json_object_get(json_array_get(others, i), "text")))
			return false;
	return i == json_array_size(others);
}

uint32_t bundle_generation(const json_t *saved)
{
	return (uint32_t)json_number(saved, "generation");
}

int64_t bundle_applied_at(const json_t *bundle)
{
	return time_parse_us(json_text(bundle, "applied_at")) / 1000000 ?: time(NULL);
}

#define START_KEY_LEN 160

/* Returns a timed rule's key in the bundle's "started" object. */
static const char *start_key(const struct policy_rule *rule, char key[START_KEY_LEN])
{
	snprintf(key, START_KEY_LEN, "%s/%s for %llds", rule->tier, rule->name,
		 (long long)rule->duration);
	return key;
}

json_t *bundle_starts(const struct policy *policy)
{
	_cleanup_json_ json_t *starts = json_object();
	char key[START_KEY_LEN];
	struct policy_rule rule;

	for (size_t i = 0; policy_nth_rule(policy, i, &rule); i++)
		if (rule.duration &&
		    json_object_set_new(starts, start_key(&rule, key), json_integer(rule.start)))
			return NULL;
	return TAKE_PTR(starts);
}

/* Sets the start time of each `for DURATION` rule from the bundle's "started" object. */
static void read_starts(const json_t *starts, struct policy *policy)
{
	char key[START_KEY_LEN];
	struct policy_rule rule;

	for (size_t i = 0; policy_nth_rule(policy, i, &rule); i++) {
		json_int_t start = rule.duration ? json_number(starts, start_key(&rule, key)) : 0;

		if (start > 0 && start <= UINT32_MAX)
			policy_set_start(policy, rule.id, start);
	}
	policy_set_time(policy, &host_zones, 0, time(NULL));
}

void bundle_continue_times(const json_t *active, struct policy *policy)
{
	policy_set_time(policy, &host_zones, time(NULL), time(NULL));
	if (json_object_size(json_object_get(active, "started")))
		read_starts(json_object_get(active, "started"), policy);
}

int bundle_set_time(const json_t *bundle, struct policy **policy, struct policy_errors *errors)
{
	int r = policy_check_zones(*policy, &host_zones, errors);

	if (r == 0) {
		const int64_t start = bundle_applied_at(bundle);

		policy_set_time(*policy, &host_zones, start,
				json_text(bundle, "applied_at") ? time(NULL) : start);
		if (json_object_size(json_object_get(bundle, "started")))
			read_starts(json_object_get(bundle, "started"), *policy);
		return 0;
	}
	policy_free(*policy);
	*policy = NULL;
	return r;
}

int bundle_parse_texts(const json_t *bundle, struct policy **policy, struct policy_errors *errors)
{
	struct parse_job job = {.main = json_text(bundle, "main"), .errors = errors};
	const json_t *files = json_object_get(bundle, "files"), *file;
	_cleanup_arena_ struct arena arena = {};
	size_t i;
	int r;

	if (!job.main || !json_is_array(files))
		return -EBADMSG;
	json_array_foreach (files, i, file) {
		const json_t *text = json_object_get(file, "text");
		const struct policy_source source = {
			json_text(file, "name"), json_string_value(text), json_string_length(text)};

		if (source.name && source.text)
			*list_push(&arena, &job.files) = source;
	}
	r = parse_job_run(&job);
	*policy = job.policy;
	return r;
}

int bundle_parse(const json_t *bundle, struct policy **policy, struct policy_errors *errors)
{
	int r = bundle_parse_texts(bundle, policy, errors);

	if (r < 0)
		return r;
	return bundle_set_time(bundle, policy, errors);
}

/* Returns the bundle's "confirm" object if the commit-confirm has been rolled back (`ended`) or is
 * still pending (not `ended`); else NULL. */
static const json_t *confirm_of(const json_t *saved, bool ended)
{
	const json_t *confirm = json_object_get(saved, "confirm");

	if (confirm && !json_object_get(confirm, "ended") == !ended)
		return confirm;
	return NULL;
}

bool bundle_unconfirmed(const json_t *saved)
{
	return confirm_of(saved, false);
}

const json_t *bundle_meant(const json_t *saved)
{
	const json_t *ended = confirm_of(saved, true);

	if (ended)
		return json_object_get(ended, "previous");
	return saved;
}

unsigned int bundle_went_back_to(const json_t *saved)
{
	const json_t *ended = confirm_of(saved, true);

	return (unsigned int)json_number(json_object_get(ended, "previous"), "generation");
}

unsigned int bundle_rolled_back_to(const json_t *saved)
{
	const char *cause = json_string_value(json_object_get(saved, "cause"));
	unsigned int generation = bundle_went_back_to(saved);

	if (generation)
		return generation;
	if (cause && sscanf(cause, "rollback to %9u", &generation) == 1)
		return generation;
	return 0;
}

json_t *policy_errors_json(const struct policy_errors *errors)
{
	json_t *list = json_array();

	for (size_t i = 0; i < errors->nr; i++) {
		const struct policy_error *error = &errors->list[i];
		json_t *line;

		if (error->line)
			line = json_sprintf("%s:%u:%u: %s", error->file, error->line, error->column,
					    error->text);
		else
			line = json_sprintf("%s: %s", string_or(error->file, "policy"),
					    error->text);
		json_array_append_new(list, line);
	}
	if (errors->nr_unreported)
		json_array_append_new(list,
				      json_sprintf("and %zu more errors", errors->nr_unreported));
	return list;
}

const char *time_text(time_t time, char text[32])
{
	struct tm tm;

	strftime(text, 32, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&time, &tm));
	return text;
}

struct coded_error policy_errors_code(const struct policy_errors *errors)
{
	const struct policy_error *first = &errors->list[0];

	if (first->limit == POLICY_LIMIT_OF_VPORT)
		return *CODED(VPORT_LIMIT, .vport = first->file, .detail = first->text);
	if (first->limit == POLICY_LIMIT_OF_TIER)
		return *CODED(QUOTA, .tier = first->file, .detail = first->text);
	if (first->limit == POLICY_LIMIT_OF_ALL)
		return *CODED(LIMIT, .detail = first->text);
	return *CODED(POLICY_REFUSED);
}
