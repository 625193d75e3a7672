// SPDX-License-Identifier: GPL-2.0
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "ask.h"
#include "policy_cluster.h"
#include "policy_diff.h"
#include "policy_file.h"
#include "policy_trial.h"
#include "ctl/cli/client.h"
#include "ctl/cli/instance.h"
#include "json.h"
#include "ctl/cli/output.h"
#include "refusal.h"
#include "ctl/cli/value.h"
#include "api/pins/view.h"
#include "options.h"

#define _cleanup_errors_ _cleanup_(policy_errors_free)

/* ---- check, apply ---------------------------------------------------------------------------- */

/* On stderr, and with -j as JSON too. */
static void show_errors(const struct invocation *call, const struct policy_errors *errors)
{
	policy_errors_print(errors, stderr);
	if (call->json && errors->nr)
		print_json(refusal_json(errors));
}

/* Prints notes on stderr: text that is valid, but probably unintended. */
static void show_notes(const struct policy_errors *notes)
{
	for (size_t i = 0; i < notes->nr; i++) {
		const struct policy_error *error = &notes->list[i];

		if (error->line)
			fprintf(stderr, "%s:%u:%u: note: %s\n", error->file, error->line,
				error->column, error->text);
		else
			fprintf(stderr, "%s: note: %s\n", error->file, error->text);
	}
}

/* Prints dfwd's notes, which need the list of vports, and removes them from `result`. */
static void show_notes_of(json_t *result)
{
	const json_t *line;
	size_t i;

	json_array_foreach (json_object_get(result, "notes"), i, line)
		fprintf(stderr, "note: %s\n", json_string_value(line));
	json_object_del(result, "notes");
}

/* In a cluster dfwsyncd applies the policy, so the notes take a separate request to dfwd. */
static void show_active_notes(const struct invocation *call)
{
	_cleanup_json_ json_t *reply = NULL;

	if (client_request(call->instance, "policy-notes", NULL, &reply) == 0)
		show_notes_of(json_object_get(reply, "result"));
}

/* Reads and parses the policy, and shows its errors. `notes` shows the notes, too; for an applied
 * policy they come from dfwd instead. */
static enum exit_status read_given_policy(const struct invocation *call, json_t **bundle,
					  bool notes)
{
	_cleanup_errors_ struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	enum exit_status status = bundle_read(given_argument(call), bundle, &policy, &errors);

	if (status == EXIT_DONE && policy_is_void(policy) && !given(call, "--force")) {
		complain("%s: " POLICY_VOID_TEXT, json_text(*bundle, "main"));
		return EXIT_INPUT;
	}
	show_errors(call, &errors);
	if (status == EXIT_DONE && notes && policy_notes(policy, NULL, 0, &errors) == 0)
		show_notes(&errors);
	return status;
}

static enum exit_status run_policy_check(const struct invocation *call)
{
	_cleanup_json_ json_t *bundle = NULL;
	enum exit_status status = read_given_policy(call, &bundle, true);
	struct policy_errors none = {};

	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(refusal_json(&none));
	printf("%s: valid\n", json_text(bundle, "main"));
	return EXIT_DONE;
}

/* Whether the policy is valid. Shows its errors. */
static bool good_policy(const struct invocation *call, const json_t *bundle)
{
	_cleanup_errors_ struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	int r = bundle_parse(bundle, &policy, &errors);

	show_errors(call, &errors);
	return r == 0;
}

/* dfwd always parses the policy, so parsing it here first would double the wait. An `unparsed`
 * bundle is parsed here only after a failure, to show any errors in it. */
static enum exit_status apply_bundle(const struct invocation *call, json_t *bundle, bool unparsed,
				     json_t **result)
{
	_cleanup_json_ json_t *reply = NULL;
	int r = client_request(call->instance, "policy-apply", json_incref(bundle), &reply);

	if (unparsed && (r < 0 || json_number(reply, "status") != EXIT_DONE) &&
	    !good_policy(call, bundle))
		return EXIT_INPUT;
	show_refusal(call, reply, json_text(bundle, "main"));
	return client_answer(call, r, reply, result);
}

static enum exit_status request_apply(const struct invocation *call, json_t **result)
{
	_cleanup_json_ json_t *bundle = NULL;
	enum exit_status status;
	bool alone = bundle_read_alone(given_argument(call), &bundle) == 0;

	status = alone ? EXIT_DONE : read_given_policy(call, &bundle, false);
	if (status != EXIT_DONE)
		return status;
	if (given(call, "--force"))
		json_object_set_new(bundle, "force", json_true());
	status = confirm_notes(call, bundle);
	return status == EXIT_DONE ? apply_bundle(call, bundle, alone, result) : status;
}

static enum exit_status apply_in_cluster(const struct invocation *call)
{
	_cleanup_json_ json_t *bundle = NULL;
	enum exit_status status = read_given_policy(call, &bundle, false);

	if (status == EXIT_DONE)
		status = confirm_notes(call, bundle);
	return status == EXIT_DONE ? cluster_apply(call, bundle, "apply", 0) : status;
}

static enum exit_status print_applied(const struct invocation *call, const json_t *result)
{
	json_int_t rules = json_number(result, "rules"), vports = json_number(result, "vports");

	if (call->json)
		return print_json(json_incref((json_t *)result));
	if (json_is_false(json_object_get(result, "changed"))) {
		printf("generation %" JSON_INTEGER_FORMAT ": unchanged\n",
		       json_number(result, "generation"));
		return EXIT_DONE;
	}
	if (vports == 0)
		printf("generation %" JSON_INTEGER_FORMAT
		       ": in force for each vport that is added, see `dfwctl vport add`\n",
		       json_number(result, "generation"));
	else
		printf("generation %" JSON_INTEGER_FORMAT ": %" JSON_INTEGER_FORMAT
		       " rule%s on %" JSON_INTEGER_FORMAT " vport%s\n",
		       json_number(result, "generation"), rules, plural(rules), vports,
		       plural(vports));
	confirm_print(call);
	return EXIT_DONE;
}

static enum exit_status run_policy_apply(const struct invocation *call)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status;

	if (given(call, "--dry-run"))
		return diff_policies(call, "active", given_argument(call), true);
	if (in_cluster(call->instance)) {
		status = apply_in_cluster(call);
		if (status == EXIT_DONE)
			show_active_notes(call);
		if (status == EXIT_DONE && !call->json)
			confirm_print(call);
		return status;
	}
	status = request_apply(call, &result);
	if (status != EXIT_DONE)
		return status;
	show_notes_of(result);
	return print_applied(call, result);
}

/* ---- stage ----------------------------------------------------------------------------------- */

#define PART_BYTES 15000 /* a question to other hosts holds 32 KiB, and escapes quotes once more */

/* Tells all hosts either to stage the parts that we sent, or to forget them. */
static enum exit_status end_parts(const struct invocation *call, json_int_t id, bool stage)
{
	_cleanup_json_ json_t *answers = NULL;

	return ask_hosts(call, NULL, "stage-part",
			 json_pack("{s:I, s:b}", "sender", id, "stage", stage), &answers);
}

/* Stages on all hosts, including this one. No host begins until every host has all parts, and has
 * refused other senders. */
static enum exit_status stage_on_hosts(const struct invocation *call, const json_t *bundle)
{
	enum exit_status status = EXIT_DONE;
	json_int_t id = 0;
	size_t bytes, part;
	_cleanup_free_ char *text = json_compact(bundle, &bytes);

	if (getrandom(&id, sizeof(id), 0) != sizeof(id))
		return EXIT_FAILED;

	for (size_t at = 0; text && at < bytes && status == EXIT_DONE; at += part) {
		_cleanup_json_ json_t *answers = NULL;

		part = bytes - at < PART_BYTES ? bytes - at : PART_BYTES;
		/* Do not split a UTF-8 character. */
		while (at + part < bytes && (text[at + part] & 0xc0) == 0x80)
			part--;
		status = ask_hosts(call, NULL, "stage-part",
				   json_pack("{s:I, s:I, s:I, s:s%}", "sender", id, "offset",
					     (json_int_t)at, "bytes", (json_int_t)bytes, "text",
					     text + at, part),
				   &answers);
	}
	if (!text)
		return no_memory();
	if (status == EXIT_DONE)
		return end_parts(call, id, true);
	end_parts(call, id, false);
	return status;
}

static enum exit_status run_policy_stage(const struct invocation *call)
{
	_cleanup_json_ json_t *bundle = NULL, *result = NULL;
	enum exit_status status = read_given_policy(call, &bundle, true);

	if (status == EXIT_DONE && in_cluster(call->instance))
		status = stage_on_hosts(call, bundle);
	else if (status == EXIT_DONE)
		status = client_call(call, "policy-stage", json_incref(bundle), &result);
	if (status == EXIT_DONE && !call->json)
		printf("staged: `dfwctl stage report` shows where it would decide differently\n");
	return status;
}

/* *hosts: {"host", "answer": {"discarded"}} of each; without a cluster "host" is missing. */
static enum exit_status discard(const struct invocation *call, json_t **hosts)
{
	json_t *result = NULL;
	enum exit_status status;

	if (in_cluster(call->instance))
		return ask_hosts(call, NULL, "stage-discard", NULL, hosts);
	status = client_call(call, "stage-discard", NULL, &result);
	*hosts = json_pack("[{s:o*}]", "answer", result);
	return status;
}

static enum exit_status run_stage_discard(const struct invocation *call)
{
	_cleanup_json_ json_t *hosts = NULL;
	enum exit_status status = discard(call, &hosts);
	const json_t *answer;
	size_t i;

	json_array_foreach (hosts, i, answer) {
		const json_t *result = json_object_get(answer, "answer");
		const char *host = json_text(answer, "host");

		if (result && !call->json)
			printf("%s%s%s\n", host ? host : "", host ? ": " : "",
			       json_is_true(json_object_get(result, "discarded"))
				       ? "discarded"
				       : "no policy was staged");
	}
	return status;
}

static enum exit_status promote(const struct invocation *call, json_t *bundle)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status;

	if (in_cluster(call->instance))
		return cluster_apply(call, bundle, "promote", 0);
	json_object_set_new(bundle, "cause", json_string("promote"));
	json_object_set_new(bundle, "force", json_true());
	status = apply_bundle(call, bundle, false, &result);
	return status == EXIT_DONE ? print_applied(call, result) : status;
}

static enum exit_status run_stage_promote(const struct invocation *call)
{
	_cleanup_json_ json_t *bundle = NULL, *hosts = NULL;
	enum exit_status status =
		state_json_or_complain(call, STAGED_POLICY_FILE, "no policy is staged", &bundle);

	if (status == EXIT_DONE)
		status = confirm_notes(call, bundle);
	if (status == EXIT_DONE)
		status = promote(call, bundle);
	/* It is not an error if a host has nothing staged because it was down at the time. */
	return status == EXIT_DONE ? discard(call, &hosts) : status;
}

/* ---- show ------------------------------------------------------------------------------------ */

/* Prints a single file as it was written. Several files are printed with all includes resolved, so
 * that the output can be applied again. */
static enum exit_status print_policy_text(const json_t *bundle, const struct policy *policy)
{
	const json_t *files = json_object_get(bundle, "files"), *file;
	_cleanup_free_ char *text = NULL;
	size_t i;

	if (json_array_size(files) == 1) {
		const json_t *only = json_object_get(json_array_get(files, 0), "text");

		fwrite(json_string_value(only), 1, json_string_length(only), stdout);
		return EXIT_DONE;
	}
	if (policy_to_text(policy, &text) < 0)
		return no_memory();
	json_array_foreach (files, i, file)
		printf("# %s %s\n", i ? "   and" : "made of", json_text(file, "name"));
	fputs(text, stdout);
	return EXIT_DONE;
}

static enum exit_status print_model(const struct policy *policy)
{
	_cleanup_free_ char *json = NULL;

	if (policy_to_json(policy, &json) < 0)
		return no_memory();
	fputs(json, stdout);
	return EXIT_DONE;
}

static enum exit_status bundle_previous(const struct invocation *call, unsigned int generation,
					json_t **bundle)
{
	int r = bundle_saved(call->instance, generation, bundle);

	if (r == 0)
		return EXIT_DONE;
	complain("%s: generation %u cannot be read: %s", call->command->name, generation,
		 r == -ENOENT ? "this host does not have it (any more)" : strerror(-r));
	return r == -ENOENT ? EXIT_INPUT : EXIT_FAILED;
}

static enum exit_status run_policy_show(const struct invocation *call)
{
	_cleanup_errors_ struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;
	_cleanup_json_ json_t *bundle = NULL;
	const char *previous = given_argument(call);
	enum exit_status status =
		previous ? bundle_previous(call, (unsigned int)number_value(previous), &bundle)
			 : bundle_active(call, &bundle);

	if (status != EXIT_DONE)
		return status;
	if (bundle_parse(bundle, &policy, &errors) < 0) {
		policy_errors_print(&errors, stderr);
		complain("this policy cannot be read by this dfwctl: is dfwd of another version?");
		return EXIT_FAILED;
	}
	if (call->json || given(call, "--json-model"))
		return print_model(policy);
	return print_policy_text(bundle, policy);
}

/* ---- confirm --------------------------------------------------------------------------------- */

/* Applies the same texts without a commit-confirm. They become a new generation, which reaches all
 * hosts. */
static enum exit_status run_policy_confirm(const struct invocation *call)
{
	_cleanup_json_ json_t *bundle = NULL, *result = NULL;
	unsigned int generation = 0;
	enum exit_status status = generation_active(call, &generation);
	char cause[32];

	if (status == EXIT_DONE)
		status = bundle_active(call, &bundle);
	if (status != EXIT_DONE)
		return status;
	if (!bundle_unconfirmed(bundle)) {
		complain("%s: the policy in force, generation %u, is not on trial",
			 call->command->name, generation);
		return EXIT_INPUT;
	}
	snprintf(cause, sizeof(cause), "confirm %u", generation);
	for (const char *const *name =
		     (const char *const[]){"generation", "applied_at", "confirm", "object", NULL};
	     *name; name++)
		json_object_del(bundle, *name);
	status = confirm_notes(call, bundle);
	if (status != EXIT_DONE)
		return status;
	if (in_cluster(call->instance))
		return cluster_apply(call, bundle, cause, 0);
	json_object_set_new(bundle, "cause", json_string(cause));
	json_object_set_new(bundle, "confirms", json_integer(generation));
	json_object_set_new(bundle, "force", json_true());
	status = apply_bundle(call, bundle, false, &result);
	return status == EXIT_DONE ? print_applied(call, result) : status;
}

/* ---- history, rollback ----------------------------------------------------------------------- */

struct generation_list {
	unsigned int *list;
	size_t nr;
};

static void free_generations(struct generation_list *generations)
{
	free(generations->list);
}

static int newest_generation_first(const void *a, const void *b)
{
	unsigned int left = *(const unsigned int *)a, right = *(const unsigned int *)b;

	return left < right ? 1 : left > right ? -1 : 0;
}

/* "17.json" -> 17; 0: another file. */
static unsigned int generation_of_file(const char *file)
{
	unsigned int generation;
	int end = 0;

	if (sscanf(file, "%9u.json%n", &generation, &end) != 1 || end == 0 || file[end])
		return 0;
	return generation;
}

static int list_generations(const char *instance, struct generation_list *generations)
{
	char path[PATH_MAX];
	DIR *dir = opendir(state_path(instance, "policy", path));
	struct dirent *entry;
	int r = 0;

	if (!dir)
		return errno == EACCES ? -EPERM : -errno;
	while (r == 0 && (entry = readdir(dir))) {
		unsigned int *more, generation = generation_of_file(entry->d_name);

		if (!generation)
			continue;
		more = realloc(generations->list, (generations->nr + 1) * sizeof(*more));
		if (!more) {
			r = -ENOMEM;
			continue;
		}
		more[generations->nr++] = generation;
		generations->list = more;
	}
	closedir(dir);
	if (generations->nr)
		qsort(generations->list, generations->nr, sizeof(*generations->list),
		      newest_generation_first);
	return r;
}

/* Returns the seconds until the rollback, at least 0; -1: not unconfirmed. */
static json_int_t seconds_left(const json_t *saved, bool active)
{
	json_int_t left = json_number(json_object_get(saved, "confirm"), "until") - time(NULL);

	return !active || !bundle_unconfirmed(saved) ? -1 : left > 0 ? left : 0;
}

static json_t *history_json(const json_t *saved, bool active)
{
	json_int_t left = seconds_left(saved, active);

	return json_pack("{s:O, s:O?, s:O?, s:O?, s:O?, s:O?, s:b, s:o?, s:O?}", "generation",
			 json_object_get(saved, "generation"), "applied_at",
			 json_object_get(saved, "applied_at"), "cause",
			 json_object_get(saved, "cause"), "who", json_object_get(saved, "who"),
			 "comment", json_object_get(saved, "comment"), "main",
			 json_object_get(saved, "main"), "active", active, "trial_s",
			 left < 0 ? NULL : json_integer(left), "went_back",
			 json_object_get(json_object_get(saved, "confirm"), "ended"));
}

/* The state of the generation's commit-confirm, or else its comment. */
static void remark_cell(struct table *table, const json_t *saved, bool active)
{
	const json_t *confirm = json_object_get(saved, "confirm");
	const char *comment = json_text(saved, "comment");
	json_int_t left = seconds_left(saved, active);

	if (json_object_get(confirm, "ended"))
		table_cell(table, COLOR_YELLOW, "not confirmed, went back to %" JSON_INTEGER_FORMAT,
			   json_number(json_object_get(confirm, "former"), "generation"));
	else if (left >= 0)
		table_cell(table, COLOR_YELLOW,
			   "goes back in %" JSON_INTEGER_FORMAT " s unless confirmed", left);
	else
		table_cell(table, COLOR_NONE, "%s", comment ? comment : "-");
}

static void history_row(struct table *table, unsigned int generation, const json_t *saved,
			bool active)
{
	const char *cause = json_text(saved, "cause"), *main_file = json_text(saved, "main");
	const char *applied = json_text(saved, "applied_at"), *who = json_text(saved, "who");

	table_cell(table, active ? COLOR_GREEN : COLOR_NONE, "%u%s", generation,
		   active ? " *" : "");
	table_cell(table, COLOR_NONE, "%s", applied ? applied : "-");
	table_cell(table, COLOR_NONE, "%s", cause ? cause : "-");
	table_cell(table, COLOR_NONE, "%s", who ? who : "-");
	table_cell(table, COLOR_NONE, "%s", main_file ? main_file : "-");
	remark_cell(table, saved, active);
}

static enum exit_status print_history(const struct invocation *call,
				      const struct generation_list *generations,
				      unsigned int active)
{
	static const struct column columns[] = {COLUMN("GENERATION"), COLUMN("APPLIED"),
						COLUMN("CAUSE"),      COLUMN("BY"),
						COLUMN("FILE"),	      COLUMN("COMMENT")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	struct json_stream stream = {};

	if (!table)
		return no_memory();
	for (size_t i = 0; i < generations->nr; i++) {
		unsigned int generation = generations->list[i];
		_cleanup_json_ json_t *saved = NULL;
		int r;

		/* A generation above the active one was saved but never became active. */
		if (generation > active)
			continue;
		r = bundle_saved(call->instance, generation, &saved);
		/* dfwd has just thrown away the oldest. */
		if (r == -ENOENT)
			continue;
		if (r < 0)
			complain("generation %u cannot be read: %s", generation, strerror(-r));
		else if (call->json)
			json_stream_add(&stream, history_json(saved, generation == active));
		else
			history_row(table, generation, saved, generation == active);
	}
	return call->json ? json_stream_end(&stream) : finish_table(table);
}

/* Returns the newest generation before `generation`, or 0. If that was an unconfirmed
 * commit-confirm, returns the generation that it rolled back to. */
static unsigned int generation_before(const struct invocation *call,
				      const struct generation_list *generations,
				      unsigned int generation)
{
	_cleanup_json_ json_t *saved = NULL;
	unsigned int found = 0, origin = 0;

	for (size_t i = 0; i < generations->nr && !found; i++)
		if (generations->list[i] < generation)
			found = generations->list[i];
	if (found && bundle_saved(call->instance, found, &saved) == 0)
		origin = bundle_went_back_to(saved);
	return origin ? origin : found;
}

/* Prints one generation's line, and its differences from the previous generation. */
static enum exit_status print_one(const struct invocation *call,
				  const struct generation_list *generations, unsigned int wanted,
				  unsigned int active)
{
	unsigned int before = generation_before(call, generations, wanted);
	struct generation_list one = {.list = &wanted, .nr = 1};
	char numbers[2][16];
	enum exit_status status;

	snprintf(numbers[0], sizeof(numbers[0]), "%u", before);
	snprintf(numbers[1], sizeof(numbers[1]), "%u", wanted);
	if (before && call->json)
		return diff_policies(call, numbers[0], numbers[1], false);
	status = print_history(call, &one, active);
	if (status != EXIT_DONE || !before)
		return status;
	printf("\nChanges from generation %u:\n", before);
	return diff_policies(call, numbers[0], numbers[1], false);
}

static enum exit_status run_policy_history(const struct invocation *call)
{
	const char *wanted = given_argument(call);
	_cleanup_(free_generations) struct generation_list generations = {};
	unsigned int active = 0;
	enum exit_status status = generation_active(call, &active);
	int r;

	if (status != EXIT_DONE)
		return status;
	r = list_generations(call->instance, &generations);
	if (r < 0 && r != -ENOENT) {
		complain("cannot read the policies of instance '%s': %s", call->instance,
			 strerror(-r));
		return EXIT_FAILED;
	}
	return wanted ? print_one(call, &generations, (unsigned int)number_value(wanted), active)
		      : print_history(call, &generations, active);
}

static unsigned int rollback_target(const struct invocation *call, unsigned int generation)
{
	_cleanup_json_ json_t *saved = NULL;

	return bundle_saved(call->instance, generation, &saved) == 0 ? bundle_rolled_back_to(saved)
								     : 0;
}

/* A rollback counts as the generation that it restored, so a second rollback goes further. */
static enum exit_status find_previous_generation(const struct invocation *call,
						 unsigned int *generation)
{
	_cleanup_(free_generations) struct generation_list generations = {};
	unsigned int active = 0, origin;
	enum exit_status status = generation_active(call, &active);
	int r;

	if (status != EXIT_DONE)
		return status;
	while ((origin = rollback_target(call, active)) && origin < active)
		active = origin;
	r = list_generations(call->instance, &generations);
	*generation = r < 0 ? 0 : generation_before(call, &generations, active);
	if (*generation)
		return EXIT_DONE;
	complain("%s: there is no generation before the active one", call->command->name);
	return EXIT_INPUT;
}

/* Every host has the texts of previous generations, so they are applied like a new policy. */
static enum exit_status rollback_in_cluster(const struct invocation *call, const char *wanted)
{
	unsigned int generation = wanted ? (unsigned int)number_value(wanted) : 0;
	enum exit_status status = wanted ? EXIT_DONE : find_previous_generation(call, &generation);
	_cleanup_json_ json_t *bundle = NULL;
	char cause[32];

	if (status != EXIT_DONE)
		return status;
	status = bundle_previous(call, generation, &bundle);
	json_object_del(bundle, "confirm");
	json_object_del(bundle, "comment");
	if (status == EXIT_DONE)
		status = confirm_notes(call, bundle);
	if (status != EXIT_DONE)
		return status;
	snprintf(cause, sizeof(cause), "rollback to %u", generation);
	return cluster_apply(call, bundle, cause, generation);
}

static enum exit_status rollback_dry(const struct invocation *call, const char *wanted)
{
	unsigned int generation = 0;
	enum exit_status status = wanted ? EXIT_DONE : find_previous_generation(call, &generation);
	char number[16];

	if (status != EXIT_DONE)
		return status;
	snprintf(number, sizeof(number), "%u", generation);
	return diff_policies(call, "active", wanted ? wanted : number, false);
}

static enum exit_status run_policy_rollback(const struct invocation *call)
{
	const char *generation = given_argument(call);
	_cleanup_json_ json_t *result = NULL, *arguments = NULL;
	enum exit_status status;

	if (given(call, "--dry-run"))
		return rollback_dry(call, generation);
	if (in_cluster(call->instance))
		return rollback_in_cluster(call, generation);
	arguments = json_object();
	if (generation)
		json_object_set_new(arguments, "generation",
				    json_integer((json_int_t)number_value(generation)));
	status = confirm_notes(call, arguments);
	if (status == EXIT_DONE)
		status = client_call(call, "policy-rollback", json_incref(arguments), &result);
	if (status != EXIT_DONE)
		return status;
	if (call->json)
		return print_json(json_incref(result));
	printf("generation %" JSON_INTEGER_FORMAT ": the policy of generation %" JSON_INTEGER_FORMAT
	       "\n",
	       json_number(result, "generation"), json_number(result, "from"));
	confirm_print(call);
	return EXIT_DONE;
}

#define APPLY_WAIT                                                                              \
	{.name = "--wait",                                                                      \
	 .argument = "[SECONDS]",                                                               \
	 .help = "in a cluster: wait up to this long (30) until every living host enforces it", \
	 .check = check_seconds,                                                                \
	 .open = true}

#define CONFIRM_OPTIONS                                                                \
	{.name = "--confirm",                                                          \
	 .argument = "DURATION",                                                       \
	 .help = "roll back after this time (60s, 5m) unless `policy confirm` is run", \
	 .check = check_duration},                                                     \
		{.name = "--comment",                                                  \
		 .argument = "TEXT",                                                   \
		 .help = "the reason, shown by `policy history`"}

#define DRY_RUN                                                                         \
	{.name = "--dry-run",                                                           \
	 .help = "change nothing; say which packets and living flows would be decided " \
		 "differently"}

static const struct option_spec policy_rollback_options[] = {APPLY_WAIT, CONFIRM_OPTIONS, DRY_RUN};

static const struct option_spec stage_promote_options[] = {APPLY_WAIT, CONFIRM_OPTIONS};

static const struct option_spec policy_confirm_options[] = {APPLY_WAIT};

static const struct option_spec policy_new_options[] = {
	APPLY_WAIT,
	CONFIRM_OPTIONS,
	{.name = "--force", .help = "apply the policy even if it has no rule and no default"},
	DRY_RUN,
};

static const struct option_spec policy_check_options[] = {
	{.name = "--force", .help = "accept a policy without any rule or default"},
};

static const struct option_spec policy_show_options[] = {
	{.name = "--json-model", .help = "the JSON form of the policy, as -j"},
};

#define POLICY_FILE                                   \
	{.name = "FILE",                              \
	 .help = "a policy; - is the standard input", \
	 .check = check_file,                         \
	 .completion = COMPLETE_FILE}

static const struct field_spec check_fields[] = {
	{"valid", "true or false"},
	{"errors", "array, empty when valid"},
	{"errors[].file", "name of the file"},
	{"errors[].line", "from 1; 0: no place"},
	{"errors[].column", "from 1, in bytes"},
	{"errors[].text", "the error, and how to correct it"},
	{"unreported", "number of further errors"},
};

static const struct field_spec apply_fields[] = {
	{"generation", "the new generation"},
	{"changed",
	 "false: this policy is in force already, as that generation; the rest is missing"},
	{"vports", "number of vports that follow it"},
	{"rules", "number of rules, of all rule sets"},
	{"took_us.all", "time that dfwd needed, in microseconds; its parts, in order:"},
	{"took_us.parse", "reading the texts"},
	{"took_us.compile", "compiling tables and rule sets"},
	{"took_us.make", "creating their maps"},
	{"took_us.put", "installing the maps, with a wait for packets in flight"},
	{"took_us.settle", "after the switch: another wait, counters, pins"},
	{"realised", "true: the policy is in force on this host, or with --wait on every living "
		     "host; only in a cluster"},
	{"hosts", "in a cluster: array of the hosts that were checked"},
	{"hosts[].host", "its name"},
	{"hosts[].active", "the generation it has in force"},
	{"hosts[].realised", "true: it has the new generation, or a later one"},
	{"hosts[].error", "why the host lacks the generation, if that is known"},
};

static const struct field_spec history_fields[] = {
	{"generation", "its number"},
	{"applied_at", "time when it came into force"},
	{"cause", "its origin: apply, rollback, ..."},
	{"who", "the user that applied it, as USER@HOST; null: not known"},
	{"comment", "the comment given with it; null: none"},
	{"main", "name of the main file"},
	{"active", "true: this one is in force"},
	{"trial_s",
	 "seconds after which it is rolled back unless it is confirmed; null: it is not on trial"},
	{"went_back", "time when it was rolled back for lack of confirmation; null: it was not"},
};

static const struct field_spec rollback_fields[] = {
	{"generation", "the new generation"},
	{"from", "the generation whose policy it has"},
};

const struct command policy_check_command = {
	.name = "policy check",
	.argument = POLICY_FILE,
	OPTIONS(policy_check_options),
	.help = "check a policy",
	.details = "Needs neither dfwd nor privileges. Errors are printed on stderr as "
		   "file:line:column: followed by the error and how to correct it. Notes point "
		   "out text that is valid but probably unintended. `policy apply` also notes "
		   "tags and names that no vport has.",
	.json = "An object:",
	FIELDS(check_fields),
	.run = run_policy_check,
};

const struct command policy_apply_command = {
	.name = "policy apply",
	.argument = POLICY_FILE,
	OPTIONS(policy_new_options),
	.help = "bring a policy into force",
	.details = "The file and all that it includes are checked here, then sent to dfwd, which "
		   "brings them into force as a new generation. Every packet sees either the old "
		   "policy or the new one. After an error nothing has changed.\nIn a cluster run "
		   "the command on the writer. If the policy is stored in etcd, any operator's "
		   "host will do. All hosts stage the new generation first, and then bring it "
		   "into force together.",
	.json = "An object; for an invalid policy that of `policy check`:",
	FIELDS(apply_fields),
	.if_open = IF_OPEN_WARNS,
	.run = run_policy_apply,
};

const struct command policy_show_command = {
	.name = "policy show",
	.argument =
		{.name = "GENERATION",
		 .help = "a former generation, as `policy history` lists them (the one in force)",
		 .check = check_generation,
		 .optional = true},
	OPTIONS(policy_show_options),
	.help = "the policy in force, or a former one",
	.details = "Prints the text as it was applied. A policy in several files is printed with "
		   "all includes resolved. The output can be applied again.",
	.json = "The JSON form of the policy, see dfw-policy(5), which can be applied like a "
		"text.",
	.run = run_policy_show,
};

const struct command policy_stage_command = {
	.name = "policy stage",
	.argument = POLICY_FILE,
	OPTIONS(policy_check_options),
	.help = "try a policy beside the one in force",
	.details =
		"The staged policy decides nothing. The kernel checks each packet that may begin "
		"a flow against both policies, also after a restart. `stage report` shows the "
		"differences, `stage promote` brings the policy into force, and `stage discard` "
		"ends the trial. Without a staged policy, packets pay nothing for this. In a "
		"cluster, an operator's host stages the policy on all living hosts.",
	.run = run_policy_stage,
};

const struct command stage_promote_command = {
	.name = "stage promote",
	OPTIONS(stage_promote_options),
	.help = "bring the staged policy into force",
	.json = "An object:",
	FIELDS(apply_fields),
	.if_open = IF_OPEN_WARNS,
	.run = run_stage_promote,
};

const struct command stage_discard_command = {
	.name = "stage discard",
	.help = "forget the staged policy",
	.details = "In a cluster each host reports its result. It is not an error if no policy "
		   "was staged.",
	.run = run_stage_discard,
};

const struct command policy_confirm_command = {
	.name = "policy confirm",
	OPTIONS(policy_confirm_options),
	.help = "keep the policy that was applied with --confirm",
	.details = "The policy becomes a new generation, which is not rolled back.",
	.json = "An object:",
	FIELDS(apply_fields),
	.if_open = IF_OPEN_WARNS,
	.run = run_policy_confirm,
};

const struct command policy_history_command = {
	.name = "policy history",
	.argument = {.name = "GENERATION",
		     .help = "show this generation and its changes (all, in a table)",
		     .check = check_generation,
		     .optional = true},
	.help = "the generations that can be rolled back to",
	.details = "The newest comes first; * marks the one in force. With GENERATION, its "
		   "changes are shown as by `policy diff`. `policy show GENERATION` prints its "
		   "text, which can be applied again.",
	.json = "An array of objects:",
	FIELDS(history_fields),
	.run = run_policy_history,
};

const struct command policy_rollback_command = {
	.name = "policy rollback",
	.argument = {.name = "GENERATION",
		     .help = "the generation to return to (the previous one)",
		     .check = check_generation,
		     .optional = true},
	OPTIONS(policy_rollback_options),
	.help = "bring the policy of a former generation into force",
	.details = "The former policy becomes a new generation: numbers never go backwards. A "
		   "second rollback goes one policy further back.",
	.json = "An object:",
	FIELDS(rollback_fields),
	.if_open = IF_OPEN_WARNS,
	.run = run_policy_rollback,
};
