// SPDX-License-Identifier: GPL-2.0
/* vport apply: makes the vports match a file. */
#include "ctl/cli/client.h"
#include "ctl/cli/input.h"
#include "common/base/file.h"
#include "common/base/json.h"
#include "common/base/text_file.h"
#include "ctl/commands/vports/vport.h"
#include "ctl/cli/options.h"

#define FILE_MAX_BYTES (64 << 20)
#define LINE_MAX_WORDS 512

/* ---- Lines as `vport add` has them ----------------------------------------------------------- */

/* Cuts the next word out of *rest in place, with shell quoting: 'a b', "a b", a\ b. Returns NULL at
 * the end of the line or at '#'. Sets *unclosed if the line ends within quotes. */
static char *cut_word(char **rest, bool *unclosed)
{
	char *from = *rest + strspn(*rest, " \t\r"), *word = from, *to = from;
	char quote = '\0';

	if (!*from || *from == '#')
		return NULL;
	for (; *from && (quote || !strchr(" \t\r", *from)); from++) {
		if (*from == quote)
			quote = '\0';
		else if (!quote && (*from == '"' || *from == '\''))
			quote = *from;
		else if (*from == '\\' && quote != '\'' && from[1])
			*to++ = *++from;
		else
			*to++ = *from;
	}
	if (*from)
		from++;
	*unclosed = quote;
	*rest = from;
	*to = '\0';
	return word;
}

/* Appends the line's vport to `vports`, unless the line has no words. */
static enum exit_status read_vport_line(char *line, json_t *vports)
{
	char *words[LINE_MAX_WORDS + 1] = {"dfwctl", "vport", "add"};
	_cleanup_(invocation_free) struct invocation call = {};
	_cleanup_json_ json_t *vport = NULL;
	enum exit_status status;
	bool unclosed = false;
	int nr = 3;

	while (nr < LINE_MAX_WORDS && (words[nr] = cut_word(&line, &unclosed)))
		nr++;
	if (unclosed)
		return input_error("a quotation mark is not closed");
	if (nr == LINE_MAX_WORDS && cut_word(&line, &unclosed))
		return input_error("the line has too many words");
	if (nr == 3)
		return EXIT_DONE;
	status = parse_command_line(nr, words, &call);
	if (status != EXIT_DONE)
		return status;
	vport = json_pack("{s:s, s:s*}", "name", given_argument(&call), "host",
			  given_value(&call, "--host"));
	status = vport_arguments(&call, must_have(vport));
	if (status == EXIT_DONE)
		json_array_append(vports, vport);
	return status;
}

enum exit_status vport_lines(const char *file, char *text, json_t *vports)
{
	enum exit_status all = EXIT_DONE;
	char *line;

	for (unsigned int number = 1; (line = strsep(&text, "\n")); number++) {
		const enum exit_status status = read_vport_line(line, vports);

		if (status == EXIT_DONE)
			continue;
		print_error("%s:%u: this line is not valid for `vport add`", file, number);
		all = status;
	}
	return all;
}

/* ---- JSON as `vport list -j` prints it ------------------------------------------------------- */

static enum exit_status read_json(const char *file, const char *text, size_t bytes, json_t **vports)
{
	json_error_t error;

	/* The text begins with '[', so any result is an array. */
	*vports = json_loadb(text, bytes, JSON_REJECT_DUPLICATES, &error);
	if (*vports)
		return EXIT_DONE;
	return input_error("%s:%d:%d: %s", file, error.line, error.column, error.text);
}

enum exit_status vports_read_file(const char *file, json_t **vports)
{
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	enum exit_status status = input_read(file, FILE_MAX_BYTES, &text, &bytes);
	int r;

	if (status != EXIT_DONE)
		return status;
	log_set_level(LOG_CRIT); /* keep fail() from printing the error */
	r = text_check_plain(file, text, bytes);
	log_set_level(LOG_INFO);
	if (r < 0)
		return input_error("%s", failure_text(r));
	bytes = text_tidy(text, bytes);
	/* A failed export leaves such a file, and --prune would delete all vports. */
	if (!text[strspn(text, " \t\n")])
		return input_error("%s: the file is empty; for no vports, write []", file);
	if (text[strspn(text, " \t\r\n")] == '[')
		return read_json(file, text, bytes, vports);
	*vports = must_have(json_array());
	return vport_lines(file, text, *vports);
}

/* ---- Output ---------------------------------------------------------------------------------- */

static void print_names(char sign, const struct string_list *names)
{
	list_for_each (name, names)
		printf("%c %s\n", sign, *name);
}

static enum exit_status print_applied(const struct invocation *call,
				      const struct vport_apply_result *result)
{
	print_names('+', &result->added);
	print_names('~', &result->changed);
	print_names('-', &result->removed);
	if (given(call, "--dry-run"))
		printf("would be: ");
	printf("%zu added, %zu changed, %zu removed, %llu unchanged\n", result->added.nr,
	       result->changed.nr, result->removed.nr, (unsigned long long)result->unchanged);
	list_for_each (device, &result->opened)
		printf("nothing filters %s any more: its VM is open\n", *device);
	return EXIT_DONE;
}
RESULT_PRINTER(vport_apply, print_applied);

enum exit_status vports_tell_applied(const struct invocation *call, const json_t *result)
{
	return print_applied_stub(call, result);
}

static enum exit_status run_vport_apply(const struct invocation *call)
{
	_cleanup_json_ json_t *vports = NULL;
	const enum exit_status status = vports_read_file(given_argument(call), &vports);
	json_t *arguments;

	if (status != EXIT_DONE)
		return status;
	arguments = given_arguments(call, "vport-apply");
	json_object_set(arguments, "vports", vports);
	return run_operation(call, arguments, print_applied_stub);
}

static const struct option_spec vport_apply_options[] = {
	{.name = "--prune", .help = "delete this host's vports that are not in the file"},
	{.name = "--dry-run", .help = "only show the changes"},
	FORCE_OPTION(CHECK_WRONG_DEVICE,
		     CHECK_RUNNING_VM | CHECK_LOCKOUT | CHECK_LOST_DENIAL | CHECK_UNDONE_WORK),
	HOST_OPTION,
};

const struct command vport_apply_command = {
	.name = "vport apply",
	.argument = FILE_ARGUMENT("the file; - is the standard input"),
	OPTIONS(vport_apply_options),
	.help = "make the vports match a file",
	.details = "Each line has the name and options of `vport add`, and # begins a comment. The "
		   "output of `vport list -j` is accepted, too.\n"
		   "  web1 --dev tap1 --mac 52:54:00:12:34:56 --tag app=web\n"
		   "Omitted options get their defaults. The whole file is checked first. An "
		   "existing vport is changed on its host, and a new one is added here unless it "
		   "has --host. Vports of dfw-follow or of dfwd's configuration are not pruned.",
	.if_open = IF_OPEN_FAILS,
	.operation = "vport-apply",
	.run = run_vport_apply,
};
