// SPDX-License-Identifier: GPL-2.0
/* dfwctl(8) and the JSON schema, from the command table and the sections in man_text.c. */

#include "api/ops/problems.h"
#include "command.h"
#include "hash_table.h"
#include "man_text.h"
#include "output.h"
#include "api/model/open_reason.h"
#include "api/model/reasons.h"
#include "util.h"
#include "api/pins/view.h"

#include <dfw/path.h>
#include <dfw/reason.h>

#define LINE_WIDTH 70
#define MAN_DATE   "December 31, 2026"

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
	printf(".TP\n.B ");
	if (spec->letter)
		printf("\\-%c, ", spec->letter);
	print_option_form(spec, "\\fR");
	putchar('\n');
	print_man_text(spec->help);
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

/* The records that one command's section has described, so that none is described twice. */
struct described {
	struct arena arena;
	/* maps a record's field table to the JSON path where it was described */
	struct hash_table paths;
};

/* Returns the type within lists, maps and optional values, and extends *path to it. */
static const struct value_type *innermost_type(struct arena *arena, const struct value_type *type,
					       const char **path)
{
	for (; type->element; type = type->element)
		if (type->kind == TYPE_LIST)
			*path = arena_printf(arena, "%s[]", *path);
		else if (type->kind == TYPE_MAP)
			*path = arena_printf(arena, "%s.*", *path);
	return type;
}

static void print_record_fields(struct described *done, const struct value_type *record,
				const char *prefix);

static void print_record_field(struct described *done, const struct record_field *field,
			       const char *prefix)
{
	const char *path = arena_printf(&done->arena, "%s%s", prefix, field_key(field));
	const struct value_type *type = innermost_type(&done->arena, field->type, &path);
	const char *earlier = table_find(&done->paths, &type->fields, sizeof(type->fields));
	const char *help = field->help;

	if (earlier)
		help = arena_printf(&done->arena, "%s; with the fields of `%s`", help, earlier);
	print_tagged(".B", path, help);
	if (type->kind != TYPE_RECORD || earlier)
		return;
	table_add(&done->arena, &done->paths, &type->fields, sizeof(type->fields), (void *)path);
	print_record_fields(done, type, arena_printf(&done->arena, "%s.", path));
}

static void print_record_fields(struct described *done, const struct value_type *record,
				const char *prefix)
{
	for_each_field (field, record)
		if (field->embedded)
			print_record_fields(done, field->type, prefix);
		else
			print_record_field(done, field, prefix);
}

static void print_result_fields(const struct value_type *type)
{
	struct described done = {};

	if (type->element)
		type = type->element;
	if (type->kind != TYPE_RECORD || !type->fields()->name)
		return;
	puts(".RS");
	print_record_fields(&done, type, "");
	puts(".RE");
	arena_free(&done.arena);
}

static void print_json_fields(const struct command *command)
{
	const struct operation row = command_row(command);

	if (!row.signature)
		return;
	puts(".PP\nWith\n.BR \\-j :");
	print_man_line(operation_returns(&row));
	print_result_fields(row.signature().result);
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
	printf(".SS \"dfwctl %s", command->name);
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
	print_json_fields(command);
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
	fputs(man_open_vports, stdout);
#define OPEN_ENTRY(symbol, name, text) print_tagged(".B", name, text);
	OPEN_REASONS(OPEN_ENTRY)
}

static void print_man_uplinks(void)
{
	fputs(man_uplinks, stdout);
	puts(".SS Outcomes");
#define OUTCOME_ENTRY(symbol, field, name, kind, help) print_tagged(".B", name, help);
	DFW_OUTCOMES(OUTCOME_ENTRY)
	puts(".SS \"Blockers of the bridge bypass\"");
	for (enum dfw_bypass_blocker i = DFW_BYPASS_BLOCKER_NONE + 1; i < DFW_BYPASS_BLOCKER_COUNT;
	     i++)
		print_tagged(".B", bypass_blocker_name(i), bypass_blocker_text(i));
	puts(".SS \"Why auto does without XDP\"");
#define CAUSE_ENTRY(symbol, name, help)                         \
	if (DFW_UPLINK_CAUSE_##symbol != DFW_UPLINK_CAUSE_NONE) \
		print_tagged(".B", name, help);
	DFW_UPLINK_CAUSES(CAUSE_ENTRY)
}

enum exit_status print_man_page(void)
{
	puts(".\\\" SPDX-License-Identifier: GPL-2.0\n"
	     ".\\\" Generated by `dfwctl --man` from ctl/commands/commands.c and "
	     "ctl/cli/man_text.c: do not edit.\n"
	     ".TH DFWCTL 8 \"" MAN_DATE "\" \"dfw " DFW_VERSION "\" \"System Administration\"");
	fputs(man_introduction, stdout);
	puts(".SH OPTIONS\n"
	     "They may come before or after the command.");
	for (size_t i = 0; i < nr_global_options; i++)
		print_option(&global_options[i]);
	puts(".SH COMMANDS");
	for (size_t i = 0; i < nr_commands; i++)
		print_command(commands[i]);
	fputs(man_events, stdout);
	print_reasons();
	fputs(man_guards, stdout);
	print_man_problems();
	print_open_vports();
	print_man_uplinks();
	fputs(man_conclusion, stdout);
	return EXIT_DONE;
}
