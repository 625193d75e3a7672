// SPDX-License-Identifier: GPL-2.0
/* Prints the usage of commands. */
#include "ctl/cli/command.h"
#include "ctl/cli/topic.h"
#include "common/base/util.h"

#define OPTION_WIDTH 24
#define LINE_WIDTH   80

/* Formats an option with its placeholder, such as "--dev IF". */
static void option_form(const struct option_spec *spec, char *form, size_t bytes)
{
	if (spec->argument)
		snprintf(form, bytes, "%s %s", spec->name, spec->argument);
	else
		snprintf(form, bytes, "%s", spec->name);
}

static void print_option_synopsis(const struct option_spec *spec)
{
	char form[64];

	option_form(spec, form, sizeof(form));
	if (spec->required && spec->repeats)
		printf(" %s [%s ..]", form, spec->name);
	else if (spec->required)
		printf(" %s", form);
	else
		printf(" [%s%s]", form, spec->repeats ? " .." : "");
}

static void print_argument_synopsis(const struct argument_spec *argument)
{
	const char *more = argument->repeats ? " .." : "";

	if (argument->name)
		printf(argument->optional ? " [%s%s]" : " %s%s", argument->name, more);
}

static void print_synopsis(const struct command *command)
{
	printf("dfwctl %s", command->name);
	print_argument_synopsis(&command->argument);
	print_argument_synopsis(&command->more);
	for (size_t i = 0; i < command->nr_options; i++)
		if (!command->options[i].rare)
			print_option_synopsis(&command->options[i]);
	printf("\n    %s\n", command_help(command));
}

static void print_options(const struct option_spec *options, size_t nr)
{
	_cleanup_arena_ struct arena arena = {};

	for (size_t i = 0; i < nr; i++) {
		char form[64], letter[] = "    ";

		if (options[i].rare)
			continue;
		option_form(&options[i], form, sizeof(form));
		if (options[i].letter)
			snprintf(letter, sizeof(letter), "-%c, ", options[i].letter);
		printf("  %s%-*s %s\n", letter, OPTION_WIDTH, form,
		       option_help(&arena, &options[i]));
	}
}

/* Prints paragraphs, wrapped at 80 columns. */
static void print_wrapped(const char *text)
{
	while (*text) {
		size_t left = strcspn(text, "\n"), nr = left;

		while (nr > LINE_WIDTH || (nr && nr < left && text[nr] != ' '))
			nr--;
		if (nr == 0)
			nr = left;
		printf("%.*s\n", (int)nr, text);
		text += nr;
		if (*text)
			text++;
	}
}

static void print_command_usage(const struct command *command)
{
	const struct argument_spec *argument = &command->argument;

	print_synopsis(command);
	if (folded_command(command))
		print_synopsis(folded_command(command));
	if (command->details) {
		putchar('\n');
		print_wrapped(command->details);
	}
	if (argument->name || command->nr_options)
		putchar('\n');
	if (argument->name)
		printf("      %-*s %s\n", OPTION_WIDTH, argument->name, argument->help);
	if (command->more.name)
		printf("      %-*s %s\n", OPTION_WIDTH, command->more.name, command->more.help);
	print_options(command->options, command->nr_options);
	puts("\nOptions of all commands:");
	print_options(global_options, nr_global_options);
}

static void print_group_usage(const char *group)
{
	for (size_t i = 0; i < nr_commands; i++)
		if (command_in_group(commands[i], group))
			print_synopsis(commands[i]);
}

static void print_topic_usage(const struct help_topic *topic)
{
	printf("\n%s, see dfwctl-%s(8):\n", topic->title, topic->name);
	for (size_t i = 0; topic->commands[i]; i++)
		if (!command_is_folded(topic->commands[i]))
			printf("  %-16s %s\n", topic->commands[i]->name,
			       command_help(topic->commands[i]));
}

/* Prints the daily commands, on a screen of 24 lines and 80 columns. */
static void print_short_usage(void)
{
	static const char *const daily[] = {
		"status",	"doctor",	   "vport adopt",    "vport add",   "vport set",
		"vport list",	"vport readiness", "policy suggest", "policy lint", "policy test",
		"policy apply", "policy rollback", "rule add",	     "flow list",   "drops",
		"trace",	"block",	   "quarantine"};

	puts("dfwctl [--json] [--server URL] COMMAND ..\n");
	for (size_t i = 0; i < ARRAY_SIZE(daily); i++)
		printf("  %-16s %s\n", daily[i], command_help(command_find(daily[i])));
	puts("\n`dfwctl help COMMAND` explains a command. `dfwctl help --all` lists them all.");
}

static void print_full_usage(void)
{
	puts("dfwctl [OPTION ..] COMMAND ..");
	for (size_t i = 0; i < nr_help_topics; i++)
		print_topic_usage(&help_topics[i]);
	puts("\nOptions of all commands:");
	print_options(global_options, nr_global_options);
	puts("\n"
	     "Exit status: 0 done, 1 failed, 2 wrong usage or input, 3 dfwd is not reachable,\n"
	     "4 a host did not respond.\n"
	     "Run `dfwctl help COMMAND` for details.");
}

enum exit_status print_usage(const struct invocation *call)
{
	if (call->command)
		print_command_usage(call->command);
	else if (call->group)
		print_group_usage(call->group);
	else
		print_short_usage();
	return EXIT_DONE;
}

/* Runs `help`. Its arguments, as in `help vport add`, are parsed as a command line. */
enum exit_status run_help(const struct invocation *call)
{
	_cleanup_free_ char **words = must_have(calloc(call->nr_arguments + 3, sizeof(*words)));
	struct invocation about;
	enum exit_status status;

	if (given(call, "--all") && !call->nr_arguments) {
		print_full_usage();
		return EXIT_DONE;
	}
	words[0] = "dfwctl";
	words[1] = "--help";
	memcpy(words + 2, call->arguments, call->nr_arguments * sizeof(*words));
	status = parse_command_line((int)call->nr_arguments + 2, words, &about);
	if (status == EXIT_DONE)
		status = print_usage(&about);
	invocation_free(&about);
	return status;
}
