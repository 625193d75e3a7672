// SPDX-License-Identifier: GPL-2.0
/* The man pages and the JSON schema, from the command table and the sections in man_text.c. */
#include "ops/status/problems.h"
#include "ctl/cli/command.h"
#include "ctl/cli/man_text.h"
#include "ctl/cli/output.h"
#include "libdfw/model/vports/open_reason.h"
#include "libdfw/model/reasons.h"
#include "ctl/cli/topic.h"
#include "common/base/util.h"

#include <ctype.h>

#include <dfw/path.h>
#include <dfw/reason.h>

#define LINE_WIDTH 70
#define MAN_DATE   "January 10, 2027"

static void print_character(char c)
{
	if (c == '-')
		fputs("\\-", stdout);
	else if (c == '\\')
		fputs("\\e", stdout);
	else
		putchar(c);
}

/* Escapes the start of a line that roff would otherwise take for a request. */
static void begin_line(const char *text)
{
	if (*text == '.' || *text == '\'')
		fputs("\\&", stdout);
}

/* Prints text escaped for roff, without a line break. */
static void print_man_text(const char *text)
{
	for (; *text; text++)
		print_character(*text);
}

/* Prints one line of text, escaped for roff and wrapped. Returns where the next line begins. */
static const char *print_man_line(const char *text)
{
	size_t width = 0;

	begin_line(text);
	for (; *text && *text != '\n'; text++, width++) {
		if (*text == ' ' && width >= LINE_WIDTH) {
			putchar('\n');
			begin_line(text + 1);
			width = 0;
		} else {
			print_character(*text);
		}
	}
	putchar('\n');
	return *text ? text + 1 : text;
}

/* Prints a command's details. Each line is a paragraph, or an example if it is indented. */
static void print_details(const char *text)
{
	while (*text) {
		if (*text == ' ') {
			puts(".IP\n.EX");
			for (text += strspn(text, " "); *text && *text != '\n'; text++)
				print_character(*text);
			text += strspn(text, "\n");
			puts("\n.EE");
		} else {
			text = print_man_line(text);
		}
		if (*text && *text != ' ')
			puts(".PP");
	}
}

/* Prints a tagged paragraph (.TP). `font` is the macro for the tag, such as ".B". */
static void print_tagged(const char *font, const char *tag, const char *text)
{
	printf(".TP\n%s ", font);
	print_man_text(tag);
	putchar('\n');
	print_man_line(text);
}

/* Prints an option such as "--dev IF" in a bold line. */
static void print_option_form(const struct option_spec *spec)
{
	print_man_text(spec->name);
	if (spec->argument)
		printf(" \\fI%s%s\\fB", spec->argument, spec->repeats ? "..." : "");
}

static void print_option(const struct option_spec *spec)
{
	_cleanup_arena_ struct arena arena = {};

	printf(".TP\n.B ");
	if (spec->letter)
		printf("\\-%c, ", spec->letter);
	print_option_form(spec);
	putchar('\n');
	print_man_line(option_help(&arena, spec));
	if (spec->required && spec->unless)
		print_man_line(arena_printf(&arena, "(needed without %s)", spec->unless));
}

static bool options_read_alike(const struct option_spec *a, const struct option_spec *b)
{
	if (a->checks != b->checks || a->bare_checks != b->bare_checks)
		return false;
	return streq(a->name, b->name) && streq(a->help, b->help) && a->letter == b->letter &&
	       a->required == b->required;
}

/* Returns the first command of the page that has this option, and so describes it. */
static const struct command *describing_command(const struct help_topic *topic,
						const struct option_spec *spec)
{
	for (size_t i = 0; topic->commands[i]; i++)
		for (size_t k = 0; k < topic->commands[i]->nr_options; k++)
			if (options_read_alike(&topic->commands[i]->options[k], spec))
				return topic->commands[i];
	return NULL;
}

/* Names, in one paragraph, the options of `command` that `earlier` has described. */
static void print_shared_options(const struct help_topic *topic, const struct command *command,
				 const struct command *earlier)
{
	size_t nr = 0;

	for (size_t i = 0; i < command->nr_options; i++) {
		if (describing_command(topic, &command->options[i]) != earlier)
			continue;
		fputs(nr++ ? ", " : ".TP\n.B ", stdout);
		print_man_text(command->options[i].name);
	}
	if (!nr)
		return;
	fputs("\nas for ", stdout);
	print_man_line(earlier->name);
}

/* Returns the command's operation, or a stand-in if it has none. Its `signature` describes the JSON
 * output, and may be NULL. */
static struct operation command_row(const struct command *command)
{
	const struct operation *row = operation_find(command->operation);

	if (row)
		return *row;
	return (struct operation){
		.help = command->help, .writes = true, .signature = command->signature};
}

enum exit_status print_schema(void)
{
	json_t *schema = dfw_schema();

	for (size_t i = 0; i < nr_commands; i++) {
		_cleanup_free_ char *name = strdup(commands[i]->name);
		struct operation row = command_row(commands[i]);

		if (!name || !commands[i]->signature)
			continue;
		if (strchr(name, ' '))
			*strchr(name, ' ') = '-';
		row.name = name;
		schema_add(schema, &row);
	}
	return print_json(schema);
}

static void man_argument_synopsis(const struct argument_spec *argument)
{
	const char *more = argument->repeats ? "..." : "";

	if (argument->name)
		printf(argument->optional ? " [\\fI%s%s\\fB]" : " \\fI%s%s\\fB", argument->name,
		       more);
}

static bool arguments_read_alike(const struct argument_spec *a, const struct argument_spec *b)
{
	return streq(a->name, b->name) && streq(a->help, b->help);
}

/* Describes the argument, unless the page has done so already. */
static void print_argument(const struct help_topic *topic, const struct argument_spec *argument)
{
	for (size_t i = 0; &topic->commands[i]->argument != argument; i++) {
		const struct command *command = topic->commands[i];

		if (arguments_read_alike(&command->argument, argument))
			return;
		if (&command->more == argument)
			break;
		if (arguments_read_alike(&command->more, argument))
			return;
	}
	if (argument->name)
		print_tagged(".I", argument->name, argument->help);
}

static void print_command(const struct help_topic *topic, const struct command *command)
{
	const char *help = command_help(command);

	printf(".SS \"dfwctl ");
	print_man_text(command->name);
	man_argument_synopsis(&command->argument);
	man_argument_synopsis(&command->more);
	for (size_t i = 0; i < command->nr_options; i++) {
		if (command->options[i].required && !command->options[i].unless) {
			putchar(' ');
			print_option_form(&command->options[i]);
		}
	}
	printf("\"\n%c", toupper((unsigned char)help[0]));
	print_man_text(help + 1);
	puts(".");
	if (command->details)
		print_details(command->details);
	print_argument(topic, &command->argument);
	print_argument(topic, &command->more);
	for (size_t i = 0; i < command->nr_options; i++)
		if (describing_command(topic, &command->options[i]) == command)
			print_option(&command->options[i]);
	for (size_t i = 0; topic->commands[i] != command; i++)
		print_shared_options(topic, command, topic->commands[i]);
}

static void print_reasons(void)
{
	for (size_t i = DFW_REASON_PASSED + 1; i < DFW_REASON_COUNT; i++)
		print_tagged(".B", reason_texts[i].name, reason_texts[i].help);
}

static void print_man_checks(void)
{
	fputs(man_checks, stdout);
	for (size_t i = 0; i < NR_CHECKS; i++)
		print_tagged(".B", check_infos[i].name, check_infos[i].help);
}

static void print_problems(const char *heading, bool errors)
{
	_cleanup_arena_ struct arena arena = {};

	printf(".SS %s\n", heading);
	for (size_t i = 0; i < NR_PROBLEMS; i++) {
		const struct problem_kind *kind = &problem_kinds[i];
		char *remedy;

		if (kind->is_error != errors)
			continue;
		remedy = arena_printf(&arena, "%s.", kind->advice);
		remedy[0] = (char)toupper((unsigned char)remedy[0]);
		print_tagged(".B", kind->name, kind->meaning);
		print_man_line(remedy);
	}
}

static void print_man_problems(void)
{
	print_problems("Errors", true);
	print_problems("Warnings", false);
}

static void print_open_vports(void)
{
#define OPEN_ENTRY(symbol, name, text) print_tagged(".B", name, text);
	OPEN_REASONS(OPEN_ENTRY)
}

static void print_man_uplinks(void)
{
	puts(".SS Outcomes");
#define OUTCOME_ENTRY(symbol, field, name, help) print_tagged(".B", name, help);
	DFW_OUTCOMES(OUTCOME_ENTRY)
	puts(".SS \"Why XDP is suspended\"");
#define BLOCKER_ENTRY(symbol, name, help)                     \
	if (DFW_XDP_BLOCKER_##symbol != DFW_XDP_BLOCKER_NONE) \
		print_tagged(".B", name, help);
	DFW_XDP_BLOCKERS(BLOCKER_ENTRY)
	puts(".SS \"Why auto does without XDP\"");
#define CAUSE_ENTRY(symbol, name, help)                         \
	if (DFW_UPLINK_CAUSE_##symbol != DFW_UPLINK_CAUSE_NONE) \
		print_tagged(".B", name, help);
	DFW_UPLINK_CAUSES(CAUSE_ENTRY)
}

/* The sections that follow the commands in a topic's page. */
static const struct {
	const char *topic;
	const char *heading;
	const char *text;
	void (*print_list)(void); /* prints the generated rest, if there is any */
} sections[] = {
	{"status", "PROBLEMS", man_problems, print_man_problems},
	{"vport", "STATES", man_states, NULL},
	{"vport", "OPEN VPORTS", man_open_vports, print_open_vports},
	{"vport", "NETWORKS", man_networks, NULL},
	{"uplink", "UPLINKS", man_uplinks, print_man_uplinks},
	{"guard", "GUARDS", man_guards, NULL},
	{"policy", "FINDINGS", man_findings, NULL},
	{"policy", "IMPORTS", man_imports, NULL},
	{"traffic", "REASONS", man_reasons, print_reasons},
};

/* tools/man.sh splits the output at each page's first line, .TH. */
static void begin_page(const char *name)
{
	fputs(".TH ", stdout);
	for (; *name; name++)
		putchar(toupper((unsigned char)*name));
	puts(" 8 \"" MAN_DATE "\" \"dfw " DFW_VERSION "\" \"System Administration\"");
}

static void print_topic_page(const struct help_topic *topic)
{
	char name[32];

	snprintf(name, sizeof(name), "dfwctl-%s", topic->name);
	begin_page(name);
	printf(".SH NAME\n%s \\- %s\n.SH COMMANDS\n", name, topic->title);
	for (size_t i = 0; topic->commands[i]; i++)
		print_command(topic, topic->commands[i]);
	for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
		if (!streq(sections[i].topic, topic->name))
			continue;
		printf(".SH %s\n%s", sections[i].heading, sections[i].text);
		if (sections[i].print_list)
			sections[i].print_list();
	}
	puts(".SH SEE ALSO\n.BR dfwctl (8)");
}

enum exit_status print_man_page(void)
{
	begin_page("dfwctl");
	fputs(man_introduction, stdout);
	puts(".SH COMMANDS");
	for (size_t i = 0; i < nr_help_topics; i++)
		printf(".TP\n.BR dfwctl\\-%s (8)\n%s\n", help_topics[i].name, help_topics[i].title);
	puts(".SH OPTIONS\n"
	     "These may come before or after any command.");
	for (size_t i = 0; i < nr_global_options; i++)
		print_option(&global_options[i]);
	print_man_checks();
	fputs(man_conclusion, stdout);
	for (size_t i = 0; i < nr_help_topics; i++)
		print_topic_page(&help_topics[i]);
	return EXIT_DONE;
}
