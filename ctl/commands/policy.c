// SPDX-License-Identifier: GPL-2.0
#include <limits.h>
#include <poll.h>

#include "api/model/followed_files.h"
#include "ctl/cli/client.h"
#include "ctl/cli/output.h"
#include "policy.h"

/* ---- Printing a new generation --------------------------------------------------------------- */

/* Prints the notes on stderr, and removes them from `result`. A note is a line or has a place. */
static void print_notes(json_t *result)
{
	const json_t *note;
	size_t i;

	json_array_foreach (json_object_get(result, "notes"), i, note) {
		if (json_number(note, "line"))
			fprintf(stderr, "%s:%lld:%lld: ", json_text(note, "file"),
				json_number(note, "line"), json_number(note, "column"));
		else if (json_is_object(note))
			fprintf(stderr, "%s: ", json_text(note, "file"));
		fprintf(stderr, "note: %s\n", json_string_value(note) ?: json_text(note, "text"));
	}
	json_object_del(result, "notes");
}

/* Returns how many hosts have the generation, and complains about the others. */
static size_t count_realised(const struct invocation *call, const json_t *result)
{
	const json_t *host;
	size_t i, nr = 0;

	json_array_foreach (json_object_get(result, "hosts"), i, host) {
		const char *error = json_text(host, "error");

		if (json_is_true(json_object_get(host, "realised")))
			nr++;
		else
			complain("%s: host %s has not activated generation %lld (it has %lld)%s%s",
				 call->command->name, json_text(host, "host"),
				 json_number(result, "generation"), json_number(host, "active"),
				 error ? ": " : "", error ?: "");
	}
	return nr;
}

static void print_generation(const struct invocation *call, const json_t *result, size_t hosts)
{
	const json_int_t rules = json_number(result, "rules"), from = json_number(result, "from");
	const json_int_t vports = json_number(result, "vports");

	printf("generation %lld", json_number(result, "generation"));
	if (json_is_false(json_object_get(result, "changed"))) {
		puts(": unchanged");
		return;
	}
	if (from)
		printf(": the policy of generation %lld", from);
	if (given(call, "--wait"))
		printf(": active on %zu of %zu host%s", hosts ?: 1, hosts ?: 1,
		       hosts > 1 ? "s" : "");
	else if (!from && !json_object_get(result, "vports")) /* an editor gets no numbers */
		printf(": applied");
	else if (!from && !vports)
		printf(": active for each vport that is added, see `dfwctl vport add`");
	else if (!from)
		printf(": %lld rule%s on %lld vport%s", rules, plural(rules), vports,
		       plural(vports));
	puts(hosts && !given(call, "--wait") ? "; active on this host, the others follow" : "");
}

/* Prints the errors that a daemon has found in the form of `policy check -j`. */
static void print_refusal(const json_t *lines, const char *file)
{
	json_t *errors = json_array();
	size_t unreported = 0, i;
	const json_t *line;

	json_array_foreach (lines, i, line)
		if (sscanf(json_string_value(line) ?: "", "and %zu more errors", &unreported) != 1)
			json_array_append_new(errors,
					      json_pack("{s:s, s:i, s:i, s:O}", "file", file,
							"line", 0, "column", 0, "text", line));
	print_json(json_pack("{s:b, s:o, s:I}", "valid", false, "errors", errors, "unreported",
			     (json_int_t)unreported));
}

/* Whether the texts have errors of their own. Prints them. */
static bool has_own_errors(const struct invocation *call, const json_t *bundle)
{
	_cleanup_(policy_errors_free) struct policy_errors errors = {};
	_cleanup_policy_ struct policy *policy = NULL;

	bundle_parse(bundle, &policy, &errors);
	print_policy_errors(&errors, call->json);
	return errors.nr;
}

/* Names a host that cannot follow, before the policy is written. */
static int warn_of_obstacle(json_t *obstacle, void *data)
{
	(void)data;
	complain("warning: host %s: %s", json_text(obstacle, "host"), json_text(obstacle, "text"));
	return 0;
}

enum exit_status change_policy(const struct invocation *call, json_t *more)
{
	const char *confirm = given_value(call, "--confirm"), *operation = call->command->operation;
	struct dfw_context context = context_of(call);
	_cleanup_json_ json_t *own = given_arguments(call, operation), *reply = NULL,
			      *result = NULL;
	enum exit_status status;
	size_t hosts;

	json_object_update(own, more);
	context.each = warn_of_obstacle;
	ctl_call(&context, operation, json_incref(own), &reply);
	if (!json_object_get(reply, "result") && has_own_errors(call, own))
		return EXIT_INPUT;
	if (call->json && json_object_get(reply, "errors"))
		print_refusal(json_object_get(reply, "errors"),
			      json_text_or(own, "main", "policy"));
	status = take_call_reply(call, reply, &result);
	if (status != EXIT_DONE)
		return status;
	print_notes(result);
	hosts = count_realised(call, result);
	if (json_is_false(json_object_get(result, "realised")))
		status = EXIT_FAILED;
	if (call->json)
		return print_json(json_incref(result)) ?: status;
	if (json_text(result, "rule"))
		printf("%s %s: %s\n", json_text(result, "outcome"), json_text(result, "rule"),
		       json_text(result, "text"));
	if (status == EXIT_DONE)
		print_generation(call, result, hosts);
	if (confirm && !json_is_false(json_object_get(result, "changed")))
		printf("the policy is rolled back in %s unless you run `dfwctl policy confirm`\n",
		       confirm);
	return status;
}

void policy_status_lines(struct table *table, const json_t *status)
{
	const json_t *staged = json_object_get(status, "staged_policy");
	const json_int_t generation = json_number(status, "generation");
	char time[DURATION_TEXT_LEN];

	if (json_number(status, "confirm_left_s")) {
		table_line(table, "unconfirmed", COLOR_YELLOW,
			   "generation %lld is rolled back in %s unless you run `dfwctl policy "
			   "confirm`",
			   generation,
			   duration_text(json_number(status, "confirm_left_s") * 1000, time));
	}
	if (json_number(status, "went_back_to")) {
		table_line(table, "rolled back", COLOR_YELLOW,
			   "generation %lld was not confirmed: the policy of generation %lld is "
			   "active",
			   generation, json_number(status, "went_back_to"));
	}
	if (json_is_object(staged)) {
		table_line(table, "staged policy", COLOR_NONE,
			   "%s, since %s; see `dfwctl stage report`", json_text(staged, "main"),
			   json_text(staged, "staged_at"));
	}
}

/* ---- check, apply, stage --------------------------------------------------------------------- */

/* Runs an operation on the command's FILE. Prints `text` after `name`, or the result with -j. */
static enum exit_status send_given_policy(const struct invocation *call, bool name,
					  const char *text)
{
	_cleanup_json_ json_t *bundle = NULL, *result = NULL;
	enum exit_status status = bundle_read(given_argument(call), NULL, call->json, &bundle);

	if (given(call, "--force"))
		json_object_set_new(bundle, "force", json_true());
	status = status
			 ?: call_operation(call, call->command->operation, json_incref(bundle),
					   &result);
	if (status != EXIT_DONE)
		return status;
	print_notes(result);
	if (call->json)
		return print_json(json_incref(result));
	printf("%s%s\n", name ? json_text(bundle, "main") : "", text);
	return EXIT_DONE;
}

static enum exit_status run_policy_check(const struct invocation *call)
{
	return send_given_policy(call, true, ": valid");
}

static enum exit_status run_policy_stage(const struct invocation *call)
{
	return send_given_policy(
		call, false,
		"staged: `dfwctl stage report` shows where it would decide differently");
}

static enum exit_status run_policy_apply(const struct invocation *call)
{
	_cleanup_json_ json_t *bundle = NULL;

	if (given(call, "--dry-run"))
		return diff_policies(call, "active", given_argument(call), true);
	/* dfwd parses the policy anyway, so parsing it here first would only add to the wait. */
	bundle = bundle_read_alone(given_argument(call));
	return (bundle ? EXIT_DONE : bundle_read(given_argument(call), NULL, call->json, &bundle))
		       ?: change_policy(call, bundle);
}

/* For a command whose operation has all that it needs from the command line. */
static enum exit_status run_policy_change(const struct invocation *call)
{
	return change_policy(call, NULL);
}

static enum exit_status run_stage_discard(const struct invocation *call)
{
	_cleanup_json_ json_t *hosts = NULL;
	enum exit_status status = call_command(call, &hosts);
	const json_t *host;
	bool any = false;
	size_t i;

	if (status != EXIT_DONE || call->json)
		return status ?: print_json(json_incref(hosts));
	json_array_foreach (hosts, i, host)
		any |= json_is_true(json_object_get(host, "discarded"));
	puts(any ? "discarded" : "no policy was staged");
	return EXIT_DONE;
}

/* ---- show, history, rollback, suggest -------------------------------------------------------- */

static enum exit_status run_policy_show(const struct invocation *call)
{
	const bool model = call->json || given(call, "--json-model");
	const char *name = given_value(call, "--file");
	json_t *arguments = given_arguments(call, "policy-show");
	_cleanup_json_ json_t *result = NULL;
	const json_t *files, *file;
	enum exit_status status;
	size_t i;

	if (strcmp(call->command->name, "stage show") == 0)
		json_object_set_new(arguments, "staged", json_true());
	status = call_operation(call, model ? "policy-show" : "policy-text", arguments, &result);
	if (status != EXIT_DONE || model)
		return status ?: print_json(json_incref(result));
	if (json_number(result, "went_back_to"))
		fprintf(stderr, "note: generation %lld was not confirmed, and went back to %lld\n",
			json_number(result, "generation"), json_number(result, "went_back_to"));
	files = json_object_get(result, "files");
	if (!name && json_array_size(files) - bundle_nr_followed(result) > 1)
		json_array_foreach (files, i, file)
			printf("# %s %s\n", i ? "   and" : "made of", json_text(file, "name"));
	file = name ? bundle_file_named(result, name) : result;
	if (file)
		fputs(json_text(file, "text"), stdout);
	return file ? EXIT_DONE : EXIT_INPUT;
}

/* `marked` is the generation whose policy is active. */
static void history_row(struct table *table, const json_t *entry, json_int_t marked)
{
	static const char *const keys[] = {"applied_at", "cause", "who", "main"};
	const json_int_t generation = json_number(entry, "generation");

	table_cell(table, generation == marked ? COLOR_GREEN : COLOR_NONE, "%lld%s", generation,
		   generation == marked ? " *" : "");
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		table_cell(table, COLOR_NONE, "%s", json_text_or(entry, keys[i], "-"));
	if (json_text(entry, "error"))
		table_cell(table, COLOR_RED, "%s", json_text(entry, "error"));
	else if (json_number(entry, "went_back_to"))
		table_cell(table, COLOR_YELLOW, "not confirmed, went back to %lld",
			   json_number(entry, "went_back_to"));
	else if (json_is_integer(json_object_get(entry, "confirm_left_s")))
		table_cell(table, COLOR_YELLOW, "goes back in %lld s unless confirmed",
			   json_number(entry, "confirm_left_s"));
	else
		table_cell(table, COLOR_NONE, "%s", json_text_or(entry, "comment", "-"));
}

static enum exit_status print_history(const struct invocation *call, const json_t *history)
{
	static const struct column columns[] = {COLUMN("GENERATION"), COLUMN("APPLIED"),
						COLUMN("CAUSE"),      COLUMN("BY"),
						COLUMN("FILE"),	      COLUMN("COMMENT")};
	_cleanup_table_ struct table *table = table_new(columns, ARRAY_SIZE(columns), call->color);
	json_int_t marked = 0;
	const json_t *entry;
	size_t i;

	json_array_foreach (history, i, entry) {
		if (json_is_true(json_object_get(entry, "active")))
			marked = json_number(entry, "went_back_to")
					 ?: json_number(entry, "generation");
		history_row(table, entry, marked);
	}
	return finish_table(table);
}

static enum exit_status run_policy_history(const struct invocation *call)
{
	_cleanup_json_ json_t *history = NULL;
	enum exit_status status = call_command(call, &history);
	const json_int_t previous =
		given_argument(call) ? json_number(json_array_get(history, 0), "previous") : 0;
	char number[24];

	if (status == EXIT_DONE && !(call->json && previous))
		status = call->json ? print_json_array(history) : print_history(call, history);
	if (status != EXIT_DONE || !previous)
		return status;
	snprintf(number, sizeof(number), "%lld", previous);
	if (!call->json)
		printf("\nChanges from generation %s:\n", number);
	return diff_policies(call, number, given_argument(call), false);
}

static enum exit_status run_policy_rollback(const struct invocation *call)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status;
	char number[24];

	if (!given(call, "--dry-run"))
		return change_policy(call, NULL);
	status = call_command(call, &result);
	snprintf(number, sizeof(number), "%lld", json_number(result, "from"));
	return status ?: diff_policies(call, "active", number, false);
}

static enum exit_status run_policy_suggest(const struct invocation *call)
{
	_cleanup_json_ json_t *result = NULL;
	enum exit_status status;

	if (given(call, "--for"))
		poll(NULL, 0,
		     (int)sooner_of(duration_value_ms(given_value(call, "--for")), INT_MAX));
	status = call_command(call, &result);
	print_notes(result);
	if (status != EXIT_DONE || call->json)
		return status ?: print_json(json_incref(result));
	fputs(json_text(result, "text"), stdout);
	return EXIT_DONE;
}

/* ---- The commands ---------------------------------------------------------------------------- */

static const struct option_spec policy_rollback_options[] = {WRITE_OPTIONS, LOCKOUT_OPTION,
							     DRY_RUN_OPTION};
static const struct option_spec stage_promote_options[] = {WRITE_OPTIONS, LOCKOUT_OPTION};
static const struct option_spec policy_confirm_options[] = {WAIT_OPTION};
static const struct option_spec policy_new_options[] = {WRITE_OPTIONS, FORCE_OPTION,
							DRY_RUN_OPTION};
static const struct option_spec policy_check_options[] = {FORCE_OPTION};

static const struct option_spec policy_show_options[] = {
	{.name = "--json-model", .help = "the JSON form of the policy, as -j"},
	{.name = "--staged", .help = "the policy of `policy stage`"},
	{.name = "--file",
	 .argument = "NAME",
	 .help = "only this file of the policy, as it was written"},
};

#define POLICY_FILE FILE_ARGUMENT("a policy; - is the standard input")
#define GENERATION_ARGUMENT(text) \
	{.name = "GENERATION", .help = text, .check = check_generation, .optional = true}

const struct command policy_check_command = {
	.name = "policy check",
	.argument = POLICY_FILE,
	OPTIONS(policy_check_options),
	.details = "Needs neither dfwd nor privileges. Errors are printed on stderr as "
		   "file:line:column: followed by the error and how to correct it. Notes point "
		   "out text that is valid but probably unintended. `policy apply` also notes "
		   "tags and names that no vport has.",
	.operation = "policy-check",
	.run = run_policy_check,
};

const struct command policy_apply_command = {
	.name = "policy apply",
	.argument = POLICY_FILE,
	OPTIONS(policy_new_options),
	.help = "activate a policy",
	.details = "The file and all that it includes are checked here, then sent to dfwd, which "
		   "activates them as a new generation. Every packet sees either the old policy or "
		   "the new one. After an error nothing has changed. The same files with the same "
		   "texts make no new generation.\nIn a cluster run the command on any operator's "
		   "host: it finds its way to the writer. All hosts prepare the new generation "
		   "first, and then activate it together.",
	.if_open = IF_OPEN_WARNS,
	.operation = "policy-apply",
	.run = run_policy_apply,
};

const struct command policy_show_command = {
	.name = "policy show",
	.argument = GENERATION_ARGUMENT(
		"an earlier generation, as `policy history` lists them (the active one)"),
	OPTIONS(policy_show_options),
	.help = "the active policy, or an earlier one",
	.details = "Prints the text as it was applied. A policy in several files is printed with "
		   "all includes resolved. The output can be applied again.",
	.operation = "policy-show",
	.run = run_policy_show,
};

const struct command policy_stage_command = {
	.name = "policy stage",
	.argument = POLICY_FILE,
	OPTIONS(policy_check_options),
	.details = "The staged policy decides nothing. The kernel checks each packet that may "
		   "begin a flow against both policies, also after a restart. `stage report` shows "
		   "the differences, `stage promote` activates the policy, and `stage discard` "
		   "removes it. Without a staged policy, packets pay nothing for this. In a "
		   "cluster, an operator's host stages the policy on all live hosts.",
	.operation = "policy-stage",
	.run = run_policy_stage,
};

const struct command stage_show_command = {
	.name = "stage show",
	.help = "the text of the staged policy, as `policy show --staged`",
	.operation = "policy-show",
	.run = run_policy_show,
};

const struct command stage_promote_command = {
	.name = "stage promote",
	OPTIONS(stage_promote_options),
	.help = "activate the staged policy",
	.if_open = IF_OPEN_WARNS,
	.operation = "stage-promote",
	.run = run_policy_change,
};

const struct command stage_discard_command = {
	.name = "stage discard",
	.details = "In a cluster all hosts forget it. It is not an error if no policy "
		   "was staged.",
	.operation = "stage-discard",
	.run = run_stage_discard,
};

const struct command policy_confirm_command = {
	.name = "policy confirm",
	OPTIONS(policy_confirm_options),
	.help = "keep the policy that was applied with --confirm",
	.details = "The policy becomes a new generation, which is not rolled back.",
	.if_open = IF_OPEN_WARNS,
	.operation = "policy-confirm",
	.run = run_policy_change,
};

const struct command policy_history_command = {
	.name = "policy history",
	.argument = GENERATION_ARGUMENT("show this generation and its changes (all, in a table)"),
	.details = "The newest comes first; * marks the active one. With GENERATION, its changes "
		   "are shown as by `policy diff`. `policy show GENERATION` prints its text, which "
		   "can be applied again.",
	.operation = "policy-history",
	.run = run_policy_history,
};

const struct command policy_rollback_command = {
	.name = "policy rollback",
	.argument = GENERATION_ARGUMENT("the generation to return to (the previous one)"),
	OPTIONS(policy_rollback_options),
	.help = "activate the policy of an earlier generation",
	.details =
		"The earlier policy becomes a new generation: numbers never go backwards. "
		"Generations with the same texts as the active one are skipped. A second rollback "
		"goes one policy further back.",
	.if_open = IF_OPEN_WARNS,
	.operation = "policy-rollback",
	.run = run_policy_rollback,
};

static const struct option_spec policy_suggest_options[] = {
	FLOW_LOG_OPTIONS,
	DURATION_OPTION("--for", "DURATION", "first wait so long, for more traffic"),
	{.name = "--from-flows", .help = "has no effect", .rare = true},
};

const struct command policy_suggest_command = {
	.name = "policy suggest",
	OPTIONS(policy_suggest_options),
	.details =
		"Reads the flow log of all hosts, see `flow history`. Groups the vports by "
		"their most useful tag, and those without it by the first letters of their "
		"names. Ends outside get the active policy's groups, or their host names. Prints "
		"a rule for each service that was used, with the evidence in comments. Only "
		"flows with an answer count; a VM's other datagrams get a rule in a comment. All "
		"else is dropped, so `policy stage` should come before `policy apply`. A rule is a "
		"comment, too, if only a host without its vports reports the traffic. The first "
		"lines name the gaps of the history; less than a week is one, unless --since is "
		"given.\n"
		"The result is a whole policy. It keeps the groups, services and profiles of the "
		"active one, and all rules up to the last that drops, rejects or limits traffic. "
		"The suggested rules come after these and after the tiers of dfw-follow, so they "
		"never open what a rule denies. They replace the remaining rules. `default allow` "
		"becomes `default drop`, so a VM that fits no group is closed.\n"
		"With --only the suggested rules apply to those vports alone, and no rule is "
		"removed. If the default was to allow, a last tier keeps the other existing groups "
		"open.",
	.operation = "policy-suggest",
	.run = run_policy_suggest,
};
