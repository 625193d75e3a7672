// SPDX-License-Identifier: GPL-2.0
#include <string.h>

#include "options.h"

const struct command *const *commands;
size_t nr_commands;

const struct option_spec global_options[] = {
	{.name = "--instance",
	 .letter = 'i',
	 .argument = "INSTANCE",
	 .help = "the instance to use, if the machine has several (\"default\")",
	 .check = check_instance,
	 .completion = COMPLETE_INSTANCE},
	{.name = "--json", .letter = 'j', .help = "print JSON; the names of its fields are stable"},
	{.name = "--local", .help = "only this host, not the whole cluster"},
	{.name = "--no-color", .help = "never use colours"},
	{.name = "--help", .letter = 'h', .help = "show the usage of dfwctl, or of the command"},
	{.name = "--version", .help = "the version of dfwctl"},
	{.name = "--man", .help = "print this man page, in roff", .rare = true},
	{.name = "--schema",
	 .help = "print the JSON schema of all operations and of -j",
	 .rare = true},
	{.name = "--bash-completion", .help = "print the completion script of bash", .rare = true},
};
const size_t nr_global_options = ARRAY_SIZE(global_options);

const struct command *command_find(const char *name)
{
	for (size_t i = 0; i < nr_commands; i++)
		if (strcmp(commands[i]->name, name) == 0)
			return commands[i];
	return NULL;
}

bool is_command_group(const char *word)
{
	size_t len = strlen(word);

	for (size_t i = 0; i < nr_commands; i++)
		if (strncmp(commands[i]->name, word, len) == 0 && commands[i]->name[len] == ' ')
			return true;
	return false;
}
