// SPDX-License-Identifier: GPL-2.0
/* Finds commands in their table, and reads the options that a command line has given. */
#include "ops/rpc/operation.h"
#include "ctl/cli/options.h"
#include "ctl/cli/topic.h"

const struct command *const *commands;
size_t nr_commands;
const struct help_topic *help_topics;
size_t nr_help_topics;

const struct option_spec global_options[] = {
	{.name = "--instance",
	 .letter = 'i',
	 .argument = "INSTANCE",
	 .help = "the instance to use, if the machine has several (\"default\")",
	 .check = check_instance,
	 .completion = COMPLETE_INSTANCE},
	{.name = "--json", .letter = 'j', .help = "print JSON; the names of its fields are stable"},
	{.name = "--csv", .help = "print tables as CSV, and all other text on stderr"},
	{.name = "--local", .help = "only this host, not the whole cluster"},
	TEXT_OPTION("--server", "URL", "work through a host's API: https://HOST:9443"),
	VALUE_OPTION("--token-file", "FILE", check_file, "for --server: your token, with mode 0600",
		     .completion = COMPLETE_FILE, .rare = true),
	VALUE_OPTION("--ca-file", "FILE", check_file, "for --server: the CA of its certificate",
		     .completion = COMPLETE_FILE, .rare = true),
	{.name = "--no-color", .help = "never use colours"},
	{.name = "--help", .letter = 'h', .help = "show the usage of dfwctl, or of the command"},
	{.name = "--version", .help = "the version of dfwctl"},
	{.name = "--man", .help = "print all man pages of dfwctl, in roff", .rare = true},
	{.name = "--schema",
	 .help = "print the JSON schema of all operations and of -j",
	 .rare = true},
	{.name = "--bash-completion", .help = "print the completion script of bash", .rare = true},
	{.name = "--zsh-completion", .help = "print the completion script of zsh", .rare = true},
	{.name = "--fish-completion", .help = "print the completion script of fish", .rare = true},
	{.name = "--syntax",
	 .argument = "FORMAT",
	 .help = "print the syntax highlighting of policies: vim, or textmate for VS Code",
	 .rare = true},
};
const size_t nr_global_options = ARRAY_SIZE(global_options);

const struct command *command_find(const char *name)
{
	for (size_t i = 0; i < nr_commands; i++)
		if (strcmp(commands[i]->name, name) == 0)
			return commands[i];
	return NULL;
}

const char *command_help(const struct command *command)
{
	const struct operation *operation;

	if (command->help)
		return command->help;
	operation = operation_find(string_or(command->operation, ""));
	if (!operation) {
		fprintf(stderr, "bug: the command `%s` names no known operation\n", command->name);
		abort();
	}
	return operation->help;
}

bool command_is_folded(const struct command *command)
{
	return strstr(command->name, " --");
}

const struct command *folded_command(const struct command *command)
{
	for (size_t i = 0; i < nr_commands; i++)
		if (command_in_group(commands[i], command->name) && command_is_folded(commands[i]))
			return commands[i];
	return NULL;
}

const char *folded_option(const struct command *command)
{
	const struct command *folded = folded_command(command);

	return folded ? strstr(folded->name, "--") : NULL;
}

bool command_in_group(const struct command *command, const char *group)
{
	const size_t len = strlen(group);

	return strncmp(command->name, group, len) == 0 && command->name[len] == ' ';
}

bool is_command_group(const char *word)
{
	for (size_t i = 0; i < nr_commands; i++)
		if (command_in_group(commands[i], word))
			return true;
	return false;
}

/* ---- The parsed command line ----------------------------------------------------------------- */

const char *given_argument(const struct invocation *call)
{
	if (!call->nr_arguments)
		return NULL;
	return call->arguments[0];
}

const char *given_nth(const struct invocation *call, const char *option, size_t n)
{
	for (size_t i = 0; i < call->nr_options; i++)
		if (strcmp(call->options[i].spec->name, option) == 0 && n-- == 0)
			return call->options[i].value;
	return NULL;
}

const char *given_value(const struct invocation *call, const char *option)
{
	return given_nth(call, option, 0);
}

bool given(const struct invocation *call, const char *option)
{
	for (size_t i = 0; i < call->nr_options; i++)
		if (strcmp(call->options[i].spec->name, option) == 0)
			return true;
	return false;
}

/* Returns the checks that --force names. *bare gets those that it may stand for without a name. */
static uint32_t named_checks(const struct invocation *call, uint32_t *bare)
{
	uint32_t checks = 0;

	*bare = 0;
	for (size_t i = 0; i < call->nr_options; i++) {
		const struct given_option *option = &call->options[i];

		*bare |= option->spec->bare_checks;
		if (option->spec->checks && option->value)
			checks |= checks_parse(option->value);
	}
	return checks;
}

uint32_t forced_checks(const struct invocation *call)
{
	uint32_t bare;
	const uint32_t named = named_checks(call, &bare);

	if (named)
		return named;
	return bare;
}

bool is_forced(const struct invocation *call, enum waivable_check check)
{
	return forced_checks(call) & check;
}

struct force given_force(const struct invocation *call)
{
	uint32_t bare;
	const uint32_t named = named_checks(call, &bare);
	/* A host of the previous release may not know a check's name. */
	const bool equals_bare = named == bare && __builtin_popcount(bare) == 1;

	if (equals_bare || (bare && !named))
		return (struct force){CHECKS_UNNAMED};
	return (struct force){named};
}

const char *option_help(struct arena *arena, const struct option_spec *spec)
{
	const uint32_t named_only = spec->checks & ~spec->bare_checks;
	const char *help = spec->help;

	if (spec->bare_checks)
		help = arena_printf(arena, "%s: %s", help, checks_text(arena, spec->bare_checks));
	if (named_only)
		help = arena_printf(arena, "%s; only by name: %s", help,
				    checks_text(arena, named_only));
	return help;
}

void invocation_free(struct invocation *call)
{
	free(call->options);
	free(call->arguments);
	free(call->device_names);
}
