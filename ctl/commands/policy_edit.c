// SPDX-License-Identifier: GPL-2.0
/* rule add, rule del and policy edit: changes to the texts of the active policy. */
#include <sys/wait.h>

#include "ctl/cli/client.h"
#include "ctl/cli/output.h"
#include "file.h"
#include "policy.h"

/* ---- rule add, rule del ---------------------------------------------------------------------- */

/* Whether a string follows this word of a rule. The shell has removed its quotes. */
static bool takes_string(const char *word)
{
	return !strcmp(word, "comment") || !strcmp(word, "schedule") || !strcmp(word, "until");
}

/* Translates ufw's short form, "ACTION [in|out] PORT[:PORT][/PROTOCOL]". NULL: it is another. */
static json_t *short_rule(const char *const *words, size_t nr)
{
	const char *direction = nr == 3 ? words[1] : "in", *action, *protocol;
	char ports[sizeof("65535:65535")];
	int end = 0;

	if (nr < 2 || nr > 3 || (strcmp(direction, "in") != 0 && strcmp(direction, "out") != 0) ||
	    sscanf(words[nr - 1], "%11[0-9:]%n", ports, &end) != 1)
		return NULL;
	action = strcmp(words[0], "deny") == 0 ? "drop" : words[0];
	protocol = words[nr - 1] + end;
	if (strchr(ports, ':'))
		*strchr(ports, ':') = '-';
	if (*protocol == '/')
		return json_sprintf("%s %s service %s %s", action, direction, protocol + 1, ports);
	return *protocol ? NULL
			 : json_sprintf("%s %s service tcp %s, udp %s", action, direction, ports,
					ports);
}

/* Joins the command's words to one line. */
static json_t *given_rule(const struct invocation *call)
{
	_cleanup_free_ char *line = NULL;
	size_t bytes;
	FILE *out = open_memstream(&line, &bytes);

	for (size_t i = 0; out && i < call->nr_arguments; i++) {
		const char *word = call->arguments[i];
		const bool quoted = i && takes_string(call->arguments[i - 1]) && *word != '"';

		fputs(quoted ? " \"" : i ? " " : "", out);
		for (; *word; word++)
			fprintf(out, quoted && strchr("\"\\", *word) ? "\\%c" : "%c", *word);
		fputs(quoted ? "\"" : "", out);
	}
	return out && fclose(out) == 0 ? json_string(line) : NULL;
}

static enum exit_status run_rule_change(const struct invocation *call)
{
	_cleanup_json_ json_t *arguments = given_arguments(call, call->command->operation);
	_cleanup_json_ json_t *result = NULL;

	if (json_object_set_new(arguments, "rule",
				short_rule(call->arguments, call->nr_arguments)
					?: given_rule(call)) < 0)
		return complain_input("%s: the rule is not UTF-8 text", call->command->name);
	if (!given(call, "--dry-run"))
		return change_policy(call, arguments);
	return call_operation(call, call->command->operation, json_incref(arguments), &result)
		       ?: print_policy_diff(call, json_string("active"),
					    json_pack("{s:O, s:O}", "main",
						      json_object_get(result, "main"), "files",
						      json_object_get(result, "files")));
}

/* ---- policy edit ----------------------------------------------------------------------------- */

/* Lets the user edit `path`, and reads it into `file` of a bundle. The shell splits the editor's
 * words, as it does for git and visudo. Complains. */
static enum exit_status run_editor(const char *path, json_t *file)
{
	_cleanup_free_ char *text = NULL;
	int status = -1, r;
	size_t bytes;
	pid_t child = fflush(NULL) == 0 ? fork() : -1;

	if (child == 0) {
		execl("/bin/sh", "sh", "-c", "eval \"exec ${VISUAL:-${EDITOR:-vi}}\" '\"$0\"'",
		      path, NULL);
		_exit(127);
	}
	if (child < 0 || waitpid(child, &status, 0) < 0 || status != 0)
		return complain_failure("policy edit: the editor has failed; nothing was changed");
	r = file_read(path, POLICY_MAX_BYTES, &text, &bytes);
	if (r == 0 && json_object_set_new(file, "text", json_stringn(text, bytes)) == 0)
		return EXIT_DONE;
	return complain_input("%s: %s", path, r < 0 ? strerror(-r) : "this is not UTF-8 text");
}

/* Applies the texts of `edited`, and files on disk that they newly include. */
static enum exit_status apply_edited(const struct invocation *call, const json_t *edited)
{
	_cleanup_json_ json_t *bundle = NULL;
	const enum exit_status status =
		bundle_read(json_text(edited, "main"), edited, false, &bundle);

	if (status != EXIT_DONE)
		return status;
	if (given(call, "--dry-run"))
		return print_policy_diff(call, json_string("active"), json_incref(bundle));
	json_object_set(bundle, "base", json_object_get(edited, "generation"));
	return change_policy(call, bundle);
}

/* Asks on stderr. The end of the input means no. */
static bool wants_another_edit(void)
{
	char answer[64];

	fputs("Edit again? [Y/n] ", stderr);
	return fgets(answer, sizeof(answer), stdin) && strchr("yY\n", answer[0]);
}

/* Edits `file` of `texts` in a copy at `path`. *keep: the copy has work that was not applied. */
static enum exit_status edit_copy(const struct invocation *call, json_t *texts, json_t *file,
				  const char *path, bool *keep)
{
	_cleanup_json_ json_t *before = json_incref(json_object_get(file, "text"));
	const json_int_t generation = json_number(texts, "generation");
	enum exit_status status;

	do {
		status = run_editor(path, file);
		*keep = status == EXIT_INPUT || !json_equal(before, json_object_get(file, "text"));
		if (status == EXIT_DONE && *keep)
			status = apply_edited(call, texts);
	} while (status == EXIT_INPUT && wants_another_edit());
	if (status == EXIT_DONE && !*keep && call->json)
		return print_json(
			json_pack("{s:I, s:b}", "generation", generation, "changed", false));
	if (status == EXIT_DONE && !*keep)
		printf("generation %lld: unchanged\n", generation);
	*keep &= status != EXIT_DONE || given(call, "--dry-run");
	return status;
}

static enum exit_status run_policy_edit(const struct invocation *call)
{
	const bool may_pend = given(call, "--confirm") || given(call, "--dry-run");
	char folder[PATH_MAX / 2], path[PATH_MAX];
	_cleanup_json_ json_t *texts = NULL;
	bool keep = false;
	json_t *file;
	int r;
	enum exit_status status = call_operation(
		call, "policy-text",
		json_pack("{s:b, s:b}", "to_edit", true, "unconfirmed", may_pend), &texts);

	if (status != EXIT_DONE)
		return status;
	file = bundle_file_named(texts, given_argument(call) ?: json_text(texts, "main"));
	if (!file)
		return EXIT_INPUT;
	snprintf(folder, sizeof(folder), "%s/dfw-edit.XXXXXX", getenv("TMPDIR") ?: "/tmp");
	r = mkdtemp(folder) ? 0 : -errno;
	snprintf(path, sizeof(path), "%s/%s", folder, basename(json_text(file, "name")));
	r = r ?: file_replace(path, json_text(file, "text"), strlen(json_text(file, "text")));
	if (r < 0)
		complain("cannot write %s: %s", path, strerror(-r));
	status = r < 0 ? EXIT_FAILED : edit_copy(call, texts, file, path, &keep);
	if (keep)
		complain("policy edit: the edited text is kept in %s", path);
	else
		directory_remove(folder);
	return status;
}

/* ---- The commands ---------------------------------------------------------------------------- */

static const struct option_spec rule_add_options[] = {
	TEXT_OPTION("--tier", "TIER", "put the rule into this tier (the last one)"),
	TEXT_OPTION("--before", "RULE", "put it before this rule: NAME or TIER/NAME"),
	TEXT_OPTION("--after", "RULE", "put it after this rule"),
	{.name = "--first", .help = "put it at the start of its tier (the first one)"},
	WRITE_OPTIONS,
	LOCKOUT_OPTION,
	DRY_RUN_OPTION,
};

static const struct option_spec rule_del_options[] = {
	TEXT_OPTION("--tier", "TIER", "look only in this tier"),
	WRITE_OPTIONS,
	LOCKOUT_OPTION,
	DRY_RUN_OPTION,
};

static const struct option_spec policy_edit_options[] = {WRITE_OPTIONS, FORCE_OPTION,
							 DRY_RUN_OPTION};

const struct command rule_add_command = {
	.name = "rule add",
	.argument = {.name = "RULE",
		     .help = "a rule as in dfw-policy(5), such as: allow in to web service ssh",
		     .repeats = true},
	OPTIONS(rule_add_options),
	.details =
		"The rule goes to the end of the last tier, unless an option gives its position. "
		"The first rule that matches decides. Ports may be given as in ufw, for all "
		"vports: allow 22/tcp, deny out 25. A rule without NAME: is named rule-N. If "
		"the tier has the same rule already, nothing changes. Without a policy, one is "
		"made that drops all other traffic.\nThe changed text becomes a new generation, "
		"with all its comments and its layout. The file from which the policy was once "
		"applied does not change: `policy show` prints the new text. Changes that are "
		"made at the same time are all kept.",
	.operation = "rule-add",
	.if_open = IF_OPEN_WARNS,
	.run = run_rule_change,
};

const struct command rule_del_command = {
	.name = "rule del",
	.argument = {.name = "RULE",
		     .help = "NAME or TIER/NAME, as `rules` shows it, or the words of `rule add`",
		     .repeats = true},
	OPTIONS(rule_del_options),
	.details = "A comment at the end of the rule's line goes with it. All other text stays.",
	.operation = "rule-del",
	.if_open = IF_OPEN_WARNS,
	.run = run_rule_change,
};

const struct command policy_edit_command = {
	.name = "policy edit",
	.argument = {.name = "FILE",
		     .help = "a file that the policy includes (its main file)",
		     .optional = true},
	OPTIONS(policy_edit_options),
	.help = "change the active policy in an editor",
	.details =
		"Opens a copy of the active text in $VISUAL, $EDITOR or vi, and applies it. After "
		"an error it offers to edit again. If somebody else has changed the policy "
		"meanwhile, nothing is applied. A copy that was not applied is kept.",
	.operation = "policy-edit",
	.if_open = IF_OPEN_WARNS,
	.run = run_policy_edit,
};
