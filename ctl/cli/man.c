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
#define MAN_DATE   "January 4, 2027"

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

/* Prints text escaped for roff, wrapped onto lines of its own. */
static void print_man_line(const char *text)
{
	size_t width = 0;

	begin_line(text);
	for (; *text; text++, width++) {
		if (*text == ' ' && width >= LINE_WIDTH) {
			putchar('\n');
			begin_line(text + 1);
			width = 0;
		} else {
			print_character(*text);
		}
	}
	putchar('\n');
}

/* Prints a tagged paragraph (.TP). `font` is the macro for the tag, such as ".B". */
static void print_tagged(const char *font, const char *tag, const char *text)
{
	printf(".TP\n%s ", font);
	print_man_text(tag);
	putchar('\n');
	if (text)
		print_man_line(text);
}

/* Prints an option such as "--dev IF", and then switches back to `font`. */
static void print_option_form(const struct option_spec *spec, const char *font)
{
	print_man_text(spec->name);
	if (spec->argument) {
		fputs(" \\fI", stdout);
		print_man_text(spec->argument);
		fputs(font, stdout);
	}
}

static void print_option(const struct option_spec *spec)
{
	_cleanup_arena_ struct arena arena = {};

	printf(".TP\n.B ");
	if (spec->letter)
		printf("\\-%c, ", spec->letter);
	print_option_form(spec, "\\fR");
	putchar('\n');
	print_man_text(option_help(&arena, spec));
	if (spec->required)
		printf("; needed");
	if (spec->repeats)
		printf("%s may be repeated", spec->required ? "," : ";");
	putchar('\n');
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

static void print_json_summary(const struct command *command)
{
	const struct operation row = command_row(command);

	if (!row.signature)
		return;
	puts(".PP\nWith\n.BR \\-j :");
	print_man_line(operation_returns(&row));
}

static void man_option_synopsis(const struct option_spec *spec)
{
	printf(spec->required ? " " : " [");
	print_option_form(spec, "\\fB");
	if (spec->repeats)
		printf(" ..");
	if (!spec->required)
		printf("]");
}

static void man_argument_synopsis(const struct argument_spec *argument)
{
	const char *more = argument->repeats ? " .." : "";

	if (argument->name)
		printf(argument->optional ? " [\\fI%s%s\\fB]" : " \\fI%s%s\\fB", argument->name,
		       more);
}

static void print_argument(const struct argument_spec *argument)
{
	if (argument->name)
		print_tagged(".I", argument->name, argument->help);
}

static void print_command(const struct command *command)
{
	printf(".SS \"dfwctl ");
	print_man_text(command_spelling(command));
	man_argument_synopsis(&command->argument);
	man_argument_synopsis(&command->more);
	for (size_t i = 0; i < command->nr_options; i++)
		if (!command->options[i].rare)
			man_option_synopsis(&command->options[i]);
	puts("\"");
	print_man_text(command_help(command));
	puts(".");
	if (command->details)
		print_man_line(command->details);
	print_argument(&command->argument);
	print_argument(&command->more);
	for (size_t i = 0; i < command->nr_options; i++)
		print_option(&command->options[i]);
	print_json_summary(command);
}

static void print_reasons(void)
{
	puts(".SH REASONS\nWhy a packet was dropped, in\n.BR stats ,\nevents and dfwd's log.");
	for (size_t i = DFW_REASON_PASSED + 1; i < DFW_REASON_COUNT; i++) {
		print_tagged(".B", reason_texts[i].name, NULL);
		printf("%s.\nAdvice: ", reason_texts[i].help);
		print_man_line(reason_texts[i].advice);
	}
}

static void print_man_checks(void)
{
	puts(".SH CHECKS\n"
	     "A refusal that an operator can override names its check, as in\n"
	     ".BR \\-\\-force=assertion .\n"
	     "That option waives this check alone; separate several names with commas.\n"
	     "Without a name, it waives only the first check that refuses, unless the command's\n"
	     "help lists that one as \\(lqonly by name\\(rq. Beside a name, it adds nothing.");
	for (size_t i = 0; i < NR_CHECKS; i++)
		print_tagged(".B", check_infos[i].name, check_infos[i].help);
}

static void print_man_problems(void)
{
	puts(".SH PROBLEMS\n"
	     "The commands status and doctor and the metrics name problems so.\n"
	     "An error makes the exit status 1.");
	for (size_t i = 0; i < NR_PROBLEMS; i++) {
		print_tagged(".B", problem_kinds[i].name, NULL);
		fputs(problem_kinds[i].is_error ? "An error.\nAdvice: " : "A warning.\nAdvice: ",
		      stdout);
		print_man_line(problem_kinds[i].advice);
	}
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
	{"status", "PROBLEMS", "", print_man_problems},
	{"vport", "OPEN VPORTS", man_open_vports, print_open_vports},
	{"vport", "NETWORKS", man_networks, NULL},
	{"uplink", "UPLINKS", man_uplinks, print_man_uplinks},
	{"guard", "GUARDS", man_guards, NULL},
	{"traffic", "EVENTS", man_events, NULL},
	{"traffic", "REASONS", "", print_reasons},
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
	printf(".SH NAME\n%s \\- %s in the dfw firewall\n", name, topic->title);
	puts(".SH SYNOPSIS\n.nf");
	for (size_t i = 0; topic->commands[i]; i++)
		if (!command_is_folded(topic->commands[i]))
			printf("\\fBdfwctl %s\\fR ..\n", topic->commands[i]->name);
	puts(".fi\n.SH COMMANDS");
	for (size_t i = 0; topic->commands[i]; i++)
		print_command(topic->commands[i]);
	for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
		if (!streq(sections[i].topic, topic->name))
			continue;
		fputs(sections[i].text, stdout);
		if (sections[i].print_list)
			sections[i].print_list();
	}
	puts(".SH SEE ALSO\n"
	     ".BR dfwctl (8)\n"
	     "has the options of all commands, the exit status, and a list of the other pages.\n"
	     ".B dfwctl \\-\\-schema\n"
	     "describes the fields of the JSON output.");
}

static void print_topic_summary(const struct help_topic *topic)
{
	printf(".TP\n.BR dfwctl\\-%s (8)\n%s:\n", topic->name, topic->title);
	fputs(topic->commands[0]->name, stdout);
	for (size_t i = 1; topic->commands[i]; i++)
		if (!command_is_folded(topic->commands[i]))
			printf(",\n%s", topic->commands[i]->name);
	puts(".");
	for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
		if (streq(sections[i].topic, topic->name))
			printf("See there for %s.\n", sections[i].heading);
}

enum exit_status print_man_page(void)
{
	begin_page("dfwctl");
	fputs(man_introduction, stdout);
	puts(".SH COMMANDS\nEach group of commands has a page of its own.");
	for (size_t i = 0; i < nr_help_topics; i++)
		print_topic_summary(&help_topics[i]);
	puts(".SH OPTIONS\n"
	     "They may come before or after the command.");
	for (size_t i = 0; i < nr_global_options; i++)
		print_option(&global_options[i]);
	print_man_checks();
	fputs(man_conclusion, stdout);
	for (size_t i = 0; i < nr_help_topics; i++)
		print_topic_page(&help_topics[i]);
	return EXIT_DONE;
}
