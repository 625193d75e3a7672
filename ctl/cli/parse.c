// SPDX-License-Identifier: GPL-2.0
/* Parses argv into a struct invocation, according to the command table. */
#include "ctl/cli/command.h"
#include "libdfw/model/vports/vm_selector.h"
#include "policy/language/words.h"
#include "common/base/util.h"
#include "ctl/cli/value.h"

#include <dfw/maps.h>

#define WORD_LEN 64

struct argv_parser {
	char **argv;
	int argc;
	int next;
	int selector;	    /* the index of the option that has selected a folded command, or 0 */
	bool options_ended; /* "--" has been seen */
	const struct option_spec *lacks_value; /* the last word, if a value must follow it */
	struct invocation *call;
};

/* ---- Did you mean ---------------------------------------------------------------------------- */

/* The best suggestion for a mistyped word. Initialise it with {word, NULL, SIZE_MAX}. */
struct guess {
	const char *word; /* as typed */
	const char *best;
	size_t distance;
};

/* Remembers the candidate if it is near to the word, and nearer than those before. */
static void guess_try(struct guess *guess, const char *candidate)
{
	const size_t len = strlen(guess->word);
	/* A prefix such as "--prof" counts as near, too. */
	const bool begun = len >= 2 && strncmp(candidate, guess->word, len) == 0;
	const size_t distance = begun ? 1 : edit_distance(guess->word, candidate);

	if (distance <= (len < 4 ? 1 : len / 3 + 1) && distance < guess->distance)
		*guess = (struct guess){guess->word, candidate, distance};
}

static enum exit_status unknown_word_error(const char *what, const struct guess *guess)
{
	if (guess->best)
		return input_error("unknown %s '%s'; did you mean '%s'?", what, guess->word,
				   guess->best);
	return input_error("unknown %s '%s'; see `dfwctl --help`", what, guess->word);
}

/* Compares an unknown first word with a whole command, and with its second word alone ("add"). */
static void guess_first_word(struct guess *guess, const char *name)
{
	const char *space = strchr(name, ' ');
	struct guess first = {.word = guess->word, .distance = guess->distance};
	char word[WORD_LEN] = "";

	guess_try(guess, name);
	if (!space)
		return;
	memcpy(word, name, (size_t)(space - name));
	guess_try(&first, word);
	if (first.best)
		*guess = (struct guess){guess->word, name, first.distance};
	if (!guess->best && strcmp(space + 1, guess->word) == 0)
		guess->best = name;
}

static enum exit_status unknown_command(const char *word, const char *group)
{
	char text[2 * WORD_LEN];
	struct guess guess = {.word = word, .distance = SIZE_MAX};

	if (group[0]) {
		snprintf(text, sizeof(text), "%s %s", group, word);
		guess.word = text;
	}
	if (habit_advice(guess.word))
		return input_error("unknown command '%s': %s", guess.word,
				   habit_advice(guess.word));
	for (size_t i = 0; i < nr_commands; i++) {
		if (command_is_folded(commands[i]))
			continue;
		if (!group[0])
			guess_first_word(&guess, commands[i]->name);
		else if (command_in_group(commands[i], group))
			guess_try(&guess, commands[i]->name);
	}
	return unknown_word_error("command", &guess);
}

/* ---- Options --------------------------------------------------------------------------------- */

static const struct option_spec *find_option(const struct option_spec *options, size_t nr,
					     const char *name, size_t len, char letter)
{
	for (size_t i = 0; i < nr; i++) {
		if (letter ? options[i].letter == letter
			   : strlen(options[i].name) == len &&
				     strncmp(options[i].name, name, len) == 0)
			return &options[i];
	}
	return NULL;
}

static enum exit_status unknown_option(const struct argv_parser *parser, const char *word)
{
	const struct command *command = parser->call->command;
	struct guess guess = {.word = word, .distance = SIZE_MAX};

	/* No command has been named yet. Check whether the option belongs to one, since a command's
	 * options are accepted only after its name. */
	for (size_t i = 0; !command && i < nr_commands; i++) {
		const struct option_spec *spec =
			find_option(commands[i]->options, commands[i]->nr_options, word,
				    strcspn(word, "="), '\0');

		if (spec)
			return input_error("%s belongs after its command: dfwctl %s %s ..",
					   spec->name, commands[i]->name, spec->name);
	}
	for (size_t i = 0; command && i < command->nr_options; i++)
		guess_try(&guess, command->options[i].name);
	for (size_t i = 0; i < nr_global_options; i++)
		if (!global_options[i].rare)
			guess_try(&guess, global_options[i].name);
	return unknown_word_error("option", &guess);
}

static const struct option_spec *known_option(const struct argv_parser *parser, const char *name,
					      size_t len, char letter)
{
	const struct command *command = parser->call->command;
	const struct option_spec *spec = NULL;

	if (command)
		spec = find_option(command->options, command->nr_options, name, len, letter);
	if (spec)
		return spec;
	return find_option(global_options, nr_global_options, name, len, letter);
}

static enum exit_status check_value(const char *where, value_check *check, const char *value)
{
	const char *wrong = check ? check(value) : NULL;

	if (wrong)
		return input_error("%s: '%s' %s", where, value, wrong);
	return EXIT_DONE;
}

/* Returns a device name with its unusual bytes escaped, and any other word unchanged. */
static const char *spell_word(struct argv_parser *parser, enum completion kind, const char *word)
{
	if (word && kind == COMPLETE_DEVICE)
		return device_name_text(word, parser->call->device_names[parser->next - 1]);
	return word;
}

/* Parses --force. The next word is its value only if it names checks of the command. */
static enum exit_status take_force(struct argv_parser *parser, const struct option_spec *spec,
				   const char *value)
{
	struct invocation *call = parser->call;
	_cleanup_arena_ struct arena arena = {};
	uint32_t checks;

	if (!value && parser->next < parser->argc &&
	    checks_parse(parser->argv[parser->next]) & spec->checks)
		value = parser->argv[parser->next++];
	call->options[call->nr_options++] = (struct given_option){.spec = spec, .value = value};
	if (!value)
		return EXIT_DONE;
	checks = checks_parse(value);
	if (!checks || checks & ~spec->checks)
		return input_error("%s: '%s' is not among the checks of this command: %s",
				   spec->name, value, checks_text(&arena, spec->checks));
	return EXIT_DONE;
}

static enum exit_status take_option(struct argv_parser *parser, const struct option_spec *spec,
				    const char *value)
{
	struct invocation *call = parser->call;

	if (spec->checks)
		return take_force(parser, spec, value);
	if (spec->argument && !value) {
		const char *next = parser->next < parser->argc ? parser->argv[parser->next] : NULL;

		if (spec->open && (!next || next[0] == '-' || spec->check(next)))
			value = spec->open;
		else if (next)
			value = parser->argv[parser->next++];
		if (!value) {
			parser->lacks_value = spec;
			return input_error("%s needs a value: %s %s", spec->name, spec->name,
					   spec->argument);
		}
	}
	if (!spec->repeats && given(call, spec->name))
		return input_error("%s is given twice", spec->name);
	value = spell_word(parser, spec->completion, value);
	call->options[call->nr_options++] = (struct given_option){.spec = spec, .value = value};
	if (value)
		return check_value(spec->name, spec->check, value);
	return EXIT_DONE;
}

/* Parses a long option: "--name" or "--name=value". */
static enum exit_status take_long(struct argv_parser *parser, const char *word)
{
	const char *equals = strchr(word, '=');
	size_t len = strcspn(word, "=");
	const struct option_spec *spec = known_option(parser, word, len, '\0');
	const char *habit = habit_option(word, len);

	if (!spec && habit)
		spec = known_option(parser, habit, strlen(habit), '\0');
	if (!spec)
		return unknown_option(parser, word);
	if (equals && !spec->argument)
		return input_error("%s takes no value", spec->name);
	return take_option(parser, spec, equals ? equals + 1 : NULL);
}

/* Parses short options: "-j", "-iNAME", "-i NAME" or "-ji NAME". */
static enum exit_status take_short(struct argv_parser *parser, const char *word)
{
	for (const char *letter = word + 1; *letter; letter++) {
		const struct option_spec *spec = known_option(parser, NULL, 0, *letter);
		const char *rest = spec && spec->argument && letter[1] ? letter + 1 : NULL;
		enum exit_status status;

		if (!spec)
			return unknown_option(parser, word);
		status = take_option(parser, spec, rest);
		if (status != EXIT_DONE || rest)
			return status;
	}
	return EXIT_DONE;
}

/* ---- Words ----------------------------------------------------------------------------------- */

/* Suggests the missing option for a line such as "flow list web1". */
static enum exit_status unexpected_argument(const struct command *command, const char *word)
{
	static const char *const usual[] = {"--port", "--vport", "--addr"};

	for (size_t i = check_port(word) != NULL; i < ARRAY_SIZE(usual); i++) {
		const struct option_spec *spec = find_option(command->options, command->nr_options,
							     usual[i], strlen(usual[i]), '\0');

		if (spec && spec->check && !spec->check(word))
			return input_error("%s: unexpected argument '%s'; did you mean '%s %s'?",
					   command->name, word, spec->name, word);
	}
	return input_error("%s: unexpected argument '%s'", command->name, word);
}

const struct argument_spec *next_argument(const struct invocation *call)
{
	const struct argument_spec *spec = &call->command->argument;
	size_t before = call->nr_arguments;

	if (before && call->command->more.name) {
		spec = &call->command->more;
		before--;
	}
	if (!spec->name || (before && !spec->repeats))
		return NULL;
	return spec;
}

static enum exit_status take_argument(struct argv_parser *parser, const char *word)
{
	struct invocation *call = parser->call;
	const struct argument_spec *spec = next_argument(call);

	if (!spec)
		return unexpected_argument(call->command, word);
	word = spell_word(parser, spec->completion, word);
	call->arguments[call->nr_arguments++] = word;
	return check_value(spec->name, spec->check, word);
}

/* Looks ahead for an option that selects a folded command, since that one has other options. */
static void select_folded_command(struct argv_parser *parser)
{
	const char *option = folded_option(parser->call->command);

	for (int i = parser->next; i < parser->argc && !streq(parser->argv[i], "--"); i++) {
		if (streq(parser->argv[i], option)) {
			parser->call->command = folded_command(parser->call->command);
			parser->selector = i;
			return;
		}
	}
}

/* Takes a word after a command. It may complete a longer command, as in `block list`. */
static enum exit_status take_later_word(struct argv_parser *parser, const char *word)
{
	struct invocation *call = parser->call;
	char name[2 * WORD_LEN];

	snprintf(name, sizeof(name), "%s %s", call->command->name, word);
	if (call->nr_arguments || !command_find(name))
		return take_argument(parser, word);
	call->command = command_find(name);
	return EXIT_DONE;
}

static enum exit_status take_word(struct argv_parser *parser, const char *word)
{
	struct invocation *call = parser->call;
	const char *group = string_or(call->group, "");
	char name[2 * WORD_LEN];

	if (call->command)
		return take_later_word(parser, word);
	if (strlen(word) >= WORD_LEN)
		return unknown_command(word, "");
	if (group[0])
		snprintf(name, sizeof(name), "%s %s", group, word);
	else
		snprintf(name, sizeof(name), "%s", word);
	call->command = command_find(name);
	if (!call->command && !is_command_group(name))
		call->command = habit_command(group, word);
	if (call->command) {
		select_folded_command(parser);
		return EXIT_DONE;
	}
	if (group[0] || !is_command_group(word))
		return unknown_command(word, group);
	call->group = word;
	return EXIT_DONE;
}

static enum exit_status parse_words(struct argv_parser *parser)
{
	enum exit_status status = EXIT_DONE;

	while (status == EXIT_DONE && parser->next < parser->argc) {
		const char *word = parser->argv[parser->next++];

		if (parser->next - 1 == parser->selector)
			continue;
		if (parser->options_ended || word[0] != '-' || word[1] == '\0')
			status = take_word(parser, word);
		else if (strcmp(word, "--") == 0)
			parser->options_ended = true;
		else if (word[1] == '-')
			status = take_long(parser, word);
		else
			status = take_short(parser, word);
	}
	return status;
}

static enum exit_status incomplete_command_error(const char *group)
{
	fprintf(stderr, "dfwctl: %s: which command?", group);
	for (size_t i = 0; i < nr_commands; i++)
		if (command_in_group(commands[i], group) && !command_is_folded(commands[i]))
			fputs(commands[i]->name + strlen(group), stderr);
	fputc('\n', stderr);
	return EXIT_INPUT;
}

/* Several selectors mean the VMs of any, so a blank for a comma would select far too many. */
static enum exit_status check_commas(const struct invocation *call)
{
	const struct command *command = call->command;

	if (command->argument.check != check_selector && command->more.check != check_selector)
		return EXIT_DONE;
	for (size_t i = 1; i < call->nr_arguments; i++) {
		const char *first = call->arguments[i - 1], *second = call->arguments[i];

		if (vm_selectors_lack_comma(first, second))
			return input_error(
				"%s: is a comma missing? Write %s,%s for the VMs that have "
				"both, or %s '*,%s' for those that have either",
				command->name, first, second, first, second);
	}
	return EXIT_DONE;
}

static enum exit_status check_complete(const struct invocation *call)
{
	const struct command *command = call->command;
	const struct argument_spec *next;

	if (!command) {
		if (call->group)
			return incomplete_command_error(call->group);
		return input_error("no command; see `dfwctl --help`");
	}
	next = call->nr_arguments ? &command->more : &command->argument;
	if (call->nr_arguments < 2 && next->name && !next->optional)
		return input_error("%s: %s is missing: %s", command->name, next->name, next->help);
	for (size_t i = 0; i < command->nr_options; i++) {
		const struct option_spec *spec = &command->options[i];

		if (spec->required && !given(call, spec->name) &&
		    !(spec->unless && given(call, spec->unless)))
			return input_error("%s: %s %s is missing: %s", command->name, spec->name,
					   spec->argument, spec->help);
	}
	return check_commas(call);
}

static bool want_color(const struct invocation *call)
{
	const char *no_color = getenv("NO_COLOR"), *term = getenv("TERM");

	/* NO_COLOR turns colours off if it is set and not empty (no-color.org). */
	return !given(call, "--no-color") && !(no_color && no_color[0]) && isatty(STDOUT_FILENO) &&
	       !(term && strcmp(term, "dumb") == 0);
}

/* Whether an option such as --help makes a command unnecessary. */
static bool wants_no_command(const struct invocation *call)
{
	return given(call, "--help") || given(call, "--version") || given(call, "--man") ||
	       given(call, "--schema") || given(call, "--syntax") ||
	       given(call, "--bash-completion") || given(call, "--zsh-completion") ||
	       given(call, "--fish-completion");
}

/* Whether -j follows the word that has an error. The error is then printed as JSON, too. */
static bool json_follows(const struct argv_parser *parser)
{
	for (int i = parser->next; i < parser->argc; i++)
		if (strcmp(parser->argv[i], "-j") == 0 || strcmp(parser->argv[i], "--json") == 0)
			return true;
	return false;
}

static void invocation_init(struct invocation *call, int argc, char **argv)
{
	size_t max_options = 0;

	/* Allow for one option per character, since short options can be combined, as in -jn. */
	for (int i = 1; i < argc; i++)
		max_options += strlen(argv[i]);
	*call = (struct invocation){
		.options = must_have(calloc(max_options + 1, sizeof(*call->options))),
		.arguments = must_have(calloc((size_t)argc + 1, sizeof(*call->arguments))),
		.device_names = must_have(calloc((size_t)argc, sizeof(*call->device_names))),
	};
}

enum exit_status parse_command_line(int argc, char **argv, struct invocation *call)
{
	struct argv_parser parser = {.argv = argv, .argc = argc, .next = 1, .call = call};
	enum exit_status status;

	invocation_init(call, argc, argv);
	status = parse_words(&parser);
	call->instance = string_or(given_value(call, "--instance"), DFW_DEFAULT_INSTANCE);
	call->json = given(call, "--json") || (status != EXIT_DONE && json_follows(&parser));
	call->color = want_color(call);
	if (status == EXIT_DONE && !wants_no_command(call))
		status = check_complete(call);
	return status;
}

/* Finds the option and its value in a last word such as "--name=VALUE" or "-jiVALUE". */
static void split_last_word(const struct argv_parser *parser, struct unfinished_line *line)
{
	const char *word = line->word;

	if (word[1] == '-') {
		const size_t length = strcspn(word, "=");

		if (word[length])
			line->option = known_option(parser, word, length, '\0');
		if (line->option)
			line->value = word + length + 1;
		return;
	}
	for (const char *letter = word + 1; *letter; letter++) {
		const struct option_spec *spec = known_option(parser, NULL, 0, *letter);

		if (spec && spec->argument) {
			line->option = spec;
			line->value = letter + 1;
			return;
		}
	}
}

void parse_unfinished_line(int argc, char **argv, struct unfinished_line *line)
{
	struct invocation *call = &line->call;
	struct argv_parser parser = {.argv = argv, .argc = argc - 1, .next = 1, .call = call};

	*line = (struct unfinished_line){.word = argv[argc - 1], .value = argv[argc - 1]};
	invocation_init(call, argc, argv);
	while (parser.next < parser.argc)
		parse_words(&parser);
	call->instance = given_value(call, "--instance");
	if (!call->instance || check_instance(call->instance))
		call->instance = DFW_DEFAULT_INSTANCE;
	line->option = parser.lacks_value;
	if (!line->option && line->word[0] == '-')
		split_last_word(&parser, line);
}
