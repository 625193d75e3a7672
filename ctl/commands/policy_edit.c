// SPDX-License-Identifier: GPL-2.0
/* rule add, rule del and policy edit: changes to the texts of the active policy. */

#include "common/system/tool.h"
#include "policy/followed.h"
#include "ctl/cli/client.h"
#include "ctl/cli/output.h"
#include "common/base/file.h"
#include "ctl/commands/policy.h"

/* ---- rule add, rule del ---------------------------------------------------------------------- */

/* Whether this keyword of a rule is followed by a string, whose quotes the shell will have
 * removed. */
static bool takes_string(const char *word)
{
	return !strcmp(word, "comment") || !strcmp(word, "schedule") || !strcmp(word, "until");
}

/* Translates ufw's short form, "ACTION [in|out] PORT[:PORT][/PROTOCOL]". Returns NULL for any
 * other. */
static const char *short_rule(struct arena *arena, const char *const *words, size_t nr)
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
		return arena_printf(arena, "%s %s service %s %s", action, direction, protocol + 1,
				    ports);
	if (*protocol)
		return NULL;
	return arena_printf(arena, "%s %s service tcp %s, udp %s", action, direction, ports, ports);
}

static void write_quoted(FILE *out, const char *word)
{
	fputc('"', out);
	for (; *word; word++) {
		if (strchr("\"\\", *word))
			fputc('\\', out);
		fputc(*word, out);
	}
	fputc('"', out);
}

/* Returns the command's words as one line of the policy language. */
static const char *given_rule(struct arena *arena, const struct invocation *call)
{
	const char *translated = short_rule(arena, call->arguments, call->nr_arguments);
	struct memory_stream stream;
	FILE *out;

	if (translated)
		return translated;
	out = memory_stream_open(&stream);
	for (size_t i = 0; i < call->nr_arguments; i++) {
		const char *word = call->arguments[i];

		if (i)
			fputc(' ', out);
		if (i && takes_string(call->arguments[i - 1]) && *word != '"')
			write_quoted(out, word);
		else
			fputs(word, out);
	}
	return memory_stream_close(&stream, arena);
}

static enum exit_status run_rule_change(const struct invocation *call)
{
	_cleanup_json_ json_t *arguments = given_arguments(call, call->command->operation);
	_cleanup_json_ json_t *result = NULL;
	struct policy_bundle bundle;
	_cleanup_arena_ struct arena arena = {};
	enum exit_status status;

	if (json_object_set_new(arguments, "rule", json_string(given_rule(&arena, call))) < 0)
		return input_error("%s: the rule is not UTF-8 text", call->command->name);
	if (!given(call, "--dry-run"))
		return change_policy(call, arguments);
	status = call_operation(call, call->command->operation, json_incref(arguments), &result);
	if (status != EXIT_DONE)
		return status;
	status = decode_result(&type_policy_bundle, result, &arena, &bundle);
	if (status != EXIT_DONE)
		return status;
	return print_policy_diff(call, &(struct policy_diff_arguments){.after.bundle = &bundle});
}

/* ---- policy edit ----------------------------------------------------------------------------- */

/* Lets the user edit `path`, and reads the result into file->text. The shell splits $VISUAL or
 * $EDITOR into words, as it does for git and visudo. Prints any error. */
static enum exit_status run_editor(struct arena *arena, const char *path, struct bundle_file *file)
{
	_cleanup_free_ char *text = NULL;
	const char *script = "eval \"exec ${VISUAL:-${EDITOR:-vi}}\" '\"$0\"'";
	size_t bytes;
	int r;

	fflush(NULL);
	if (tool_run(WORDS("/bin/sh", "-c", script, path), STDIN_FILENO, STDOUT_FILENO) != 0)
		return command_error("policy edit: the editor has failed; nothing was changed");
	r = file_read(path, POLICY_MAX_BYTES, &text, &bytes);
	if (r < 0)
		return input_error("%s: %s", path, strerror(-r));
	if (check_utf8(text) || memchr(text, '\0', bytes))
		return input_error("%s: this is not UTF-8 text", path);
	file->text = arena_copy(arena, text, bytes);
	return EXIT_DONE;
}

/* Applies the texts of `edited`, and files on disk that they newly include. */
static enum exit_status apply_edited(const struct invocation *call,
				     const struct policy_text_result *edited)
{
	_cleanup_arena_ struct arena arena = {};
	struct policy_edit_arguments arguments = {.options.base.generation = edited->generation};
	struct policy_bundle own;
	const enum exit_status status =
		bundle_read(&arena, edited->bundle.main, &edited->bundle, false, &own);

	if (status != EXIT_DONE)
		return status;
	arguments.bundle = bundle_with_tenants(&arena, &own, &edited->bundle);
	return change_policy(
		call, arena_take_json(&arena, value_encode_request(&type_policy_edit_arguments,
								   &arguments)));
}

/* Asks on stderr. The end of the input means no. */
static bool wants_another_edit(void)
{
	char answer[64];

	fputs("Edit again? [Y/n] ", stderr);
	return fgets(answer, sizeof(answer), stdin) && strchr("yY\n", answer[0]);
}

/* Lets the user edit one policy file in its copy at `path`, and applies the result. Sets *keep if
 * the copy has changes that were not applied. */
static enum exit_status edit_copy(const struct invocation *call, struct arena *arena,
				  const struct policy_text_result *texts, struct bundle_file *file,
				  const char *path, bool *keep)
{
	const long long generation = texts->generation.value;
	const char *before = file->text;
	enum exit_status status;

	do {
		status = run_editor(arena, path, file);
		*keep = status == EXIT_INPUT || !streq(before, file->text);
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
	const struct policy_show_arguments wanted = {.to_edit = true,
						     .unconfirmed = SOME_BOOLEAN(may_pend)};
	_cleanup_arena_ struct arena arena = {};
	struct policy_text_result texts;
	struct bundle_file *file;
	char *folder, *path;
	bool keep = false;
	int r = 0;
	enum exit_status status = command_invoke(policy_text, call, &arena, &wanted, &texts);

	if (status != EXIT_DONE)
		return status;
	file = bundle_file_named(&texts.bundle, string_or(given_argument(call), texts.bundle.main));
	if (!file)
		return EXIT_INPUT;
	if (file_is_followed(file->name))
		return input_error(FOLLOWED_NO_EDIT, file->name);
	folder = arena_printf(&arena, "%s/dfw-edit.XXXXXX", string_or(getenv("TMPDIR"), "/tmp"));
	if (!mkdtemp(folder))
		r = -errno;
	path = arena_printf(&arena, "%s/%s", folder, basename(file->name));
	if (r == 0)
		r = file_replace(path, file->text, strlen(file->text));
	if (r < 0)
		status = command_error("cannot write %s: %s", path, strerror(-r));
	else
		status = edit_copy(call, &arena, &texts, file, path, &keep);
	if (keep)
		print_error("policy edit: the edited text is kept in %s", path);
	else
		directory_remove(folder);
	return status;
}

/* ---- The commands ---------------------------------------------------------------------------- */

static const struct option_spec rule_add_options[] = {
	TEXT_OPTION("--tier", "TIER", "put the rule into this tier (default: the last one)"),
	TEXT_OPTION("--before", "RULE", "put it before this rule: NAME or TIER/NAME"),
	TEXT_OPTION("--after", "RULE", "put it after this rule"),
	{.name = "--first", .help = "put it at the start of its tier (default tier: the first)"},
	WRITE_OPTIONS,
	BASE_OPTION,
	POLICY_FORCE_OPTION,
	DRY_RUN_OPTION,
};

static const struct option_spec rule_del_options[] = {
	TEXT_OPTION("--tier", "TIER", "look only in this tier"),
	WRITE_OPTIONS,
	BASE_OPTION,
	POLICY_FORCE_OPTION,
	DRY_RUN_OPTION,
};

static const struct option_spec policy_edit_options[] = {WRITE_OPTIONS, POLICY_FORCE_OPTION,
							 DRY_RUN_OPTION};

const struct command rule_add_command = {
	.name = "rule add",
	.argument = {.name = "RULE",
		     .help = "a rule as in dfw-policy(5), such as: allow in to web service ssh",
		     .repeats = true},
	OPTIONS(rule_add_options),
	.details = "Ports may be given as in ufw, for all vports:\n"
		   "  dfwctl rule add allow 22/tcp\n"
		   "A rule without a name is called rule-N. If there is no policy, one is created "
		   "that drops all other traffic. Your policy file does not change, and is refused "
		   "until it has the rule, too.",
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
	.operation = "rule-del",
	.if_open = IF_OPEN_WARNS,
	.run = run_rule_change,
};

const struct command policy_edit_command = {
	.name = "policy edit",
	.argument = {.name = "FILE",
		     .help = "an included file, or the tier of a tenant's part (default: the main "
			     "file)",
		     .optional = true},
	OPTIONS(policy_edit_options),
	.help = "change the active policy in an editor",
	.details = "Opens $VISUAL, $EDITOR or vi, and applies the result, unless somebody else has "
		   "changed the same part meanwhile. A copy that was not applied is kept.",
	.operation = "policy-edit",
	.if_open = IF_OPEN_WARNS,
	.run = run_policy_edit,
};
