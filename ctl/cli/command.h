/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_COMMAND_H
#define DFWCTL_COMMAND_H

/*
 * Commands are tables: the parser, the usage texts, the completion and the man page all come
 * from `commands`.
 */

#include <stddef.h>

#include "ops/rpc/operation.h"
#include "common/system/device_name.h"

enum exit_status {
	EXIT_DONE = 0,
	EXIT_FAILED = 1,
	EXIT_INPUT = 2,	      /* wrong usage or input; nothing changed */
	EXIT_UNREACHABLE = 3, /* the daemon is not there, or does not answer */
	EXIT_INCOMPLETE = 4,  /* at least one host did not answer */
};

/* The kind of word that the shells' completion offers for a value. */
enum completion {
	COMPLETE_NOTHING,
	COMPLETE_FILE,
	COMPLETE_VPORT,
	COMPLETE_DEVICE,
	COMPLETE_PROTOCOL,
	COMPLETE_REASON,
	COMPLETE_INSTANCE,
	COMPLETE_COMMAND,
	COMPLETE_GROUP,
	COMPLETE_PROFILE,
	COMPLETE_MODE,
	COMPLETE_HOOK,
	COMPLETE_FORMAT,
};

/* Returns NULL if the value is valid, or else an error text that follows "'VALUE' ". */
typedef const char *value_check(const char *value);

struct option_spec {
	const char *name;     /* such as "--dev" */
	const char *argument; /* the value's placeholder, such as "IF"; NULL for a flag */
	const char *help;
	value_check *check;
	enum completion completion;
	char letter; /* the short form, such as 'i' for -i; 0: none */
	/* The API argument that this option sets, if its name differs from the option's. */
	const char *key;
	/* If set, the option's value is optional, and this is its default. The next word is taken
	 * as the value only if it passes the check. */
	const char *open;
	/* For --force: the checks that it can waive, and those that do not need their name. */
	uint32_t checks, bare_checks;
	bool repeats;
	bool required;
	const char *unless; /* the option is not required if this other option is given */
	bool rare;	    /* listed only in the man page, not in --help */
};

/* A positional argument. */
struct argument_spec {
	const char *name; /* NULL: the command takes none */
	const char *help;
	value_check *check;
	enum completion completion;
	const char *key; /* the API argument that it sets; NULL: the operation's first */
	bool optional;
	bool repeats;
};

struct invocation;

/* What a command does if a vport is open, that is, if its traffic passes unfiltered. */
enum if_open {
	IF_OPEN_NOTHING,
	IF_OPEN_WARNS, /* warns, but fails if --vport names an open vport */
	IF_OPEN_FAILS, /* fails if this host has an open vport */
};

/* Declares the record that a command without an operation prints with -j, and signature_of_NAME. */
#define COMMAND_RESULT_DECLARE(name, ROWS)                            \
	RECORD_DECLARE(name, ROWS);                                   \
	static inline struct signature signature_of_##name(void)      \
	{                                                             \
		return (struct signature){&type_empty, &type_##name}; \
	}                                                             \
	struct name
/* Prints a command's result record as JSON, given the initialisers of its members. */
#define print_record(name, ...) print_json(record_encode(name, (&(struct name){__VA_ARGS__})))

struct command {
	const char *name; /* such as "vport add" */
	struct argument_spec argument;
	/* positional arguments after the first; its name is NULL if there are none */
	struct argument_spec more;
	const struct option_spec *options;
	size_t nr_options;
	const char *help;    /* a one-line description; NULL: use that of `operation` */
	const char *details; /* for the man page; a newline separates paragraphs */
	/* the API operation, whose result is the output of -j */
	const char *operation;
	/* describes the output of -j if there is no `operation`; see COMMAND_RESULT_DECLARE() */
	struct signature (*signature)(void);
	enum if_open if_open;
	bool anywhere; /* it works with --server, although it has no `operation` */
	/* dfwctl writes the audit log entry itself, since the command changes files or hands out
	 * secrets without a daemon */
	bool audited;
	/* Implements the command. NULL if `print` is set, and for the command `help`. */
	enum exit_status (*run)(const struct invocation *call);
	/* Alternative to `run`: dfwctl calls `operation` with the command line's arguments, and
	 * this function prints the result as text. */
	enum exit_status (*print)(const struct invocation *call, const json_t *result);
};

/* Gives the parser, the help and the man page the table of ctl/commands/commands.c. */
void commands_register(void);
extern const struct command *const *commands;
extern size_t nr_commands;
extern const struct option_spec global_options[];
extern const size_t nr_global_options;

struct given_option {
	const struct option_spec *spec;
	const char *value; /* NULL for a flag */
};

/* A command line, parsed and checked. */
struct invocation {
	const struct command *command; /* NULL if none was given, or only its first word */
	/* a first word given alone, such as "vport"; otherwise NULL */
	const char *group;
	const char *instance;
	bool json;
	bool color; /* stdout gets colours */
	struct given_option *options;
	size_t nr_options;
	const char **arguments;
	size_t nr_arguments;
	/* buffers for device names in escaped form, one for each word */
	char (*device_names)[DEVICE_NAME_LEN];
};

/* Parses and validates argv into *call. Reports errors on stderr. */
enum exit_status parse_command_line(int argc, char **argv, struct invocation *call);
void invocation_free(struct invocation *call);

/* A command line whose last word is still being typed. */
struct unfinished_line {
	struct invocation call;		  /* the words before the last */
	const char *word;		  /* the last */
	const struct option_spec *option; /* the option whose value is being typed, or NULL */
	const char *value; /* the end of `word`, without the option in "--name=VALUE" */
};
/* Parses argv, of at least two words, and skips what is wrong. The caller frees line->call. */
void parse_unfinished_line(int argc, char **argv, struct unfinished_line *line);
/* Returns what the command's next argument would be, or NULL if it takes no more. */
const struct argument_spec *next_argument(const struct invocation *call);

/* The first argument, or NULL. */
const char *given_argument(const struct invocation *call);
bool given(const struct invocation *call, const char *option);
/* Return an option's value, or the n-th (from 0) of a repeated option. NULL: not given. */
const char *given_value(const struct invocation *call, const char *option);
const char *given_nth(const struct invocation *call, const char *option, size_t n);
/* Returns the checks that --force waives. A bare --force gives those that it may stand for, so a
 * command with several of them uses given_force() and force_spend(). */
uint32_t forced_checks(const struct invocation *call);
bool is_forced(const struct invocation *call, enum waivable_check check);
/* Returns --force as an operation's argument. */
struct force given_force(const struct invocation *call);
/* Returns an option's line of help. */
const char *option_help(struct arena *arena, const struct option_spec *spec);

/* Returns NULL if no command has this name. */
const struct command *command_find(const char *name);
/* Returns the command's line of help. */
const char *command_help(const struct command *command);
/* Whether `group` is the first of the command's two words. */
bool command_in_group(const struct command *command, const char *group);
/* Whether `word` is the first word of a two-word command. */
bool is_command_group(const char *word);
/* Whether an option of another command selects this one, as in `flow list --pairs`. */
bool command_is_folded(const struct command *command);
/* Returns the command that is folded into this one, or NULL. */
const struct command *folded_command(const struct command *command);
/* Returns the option that selects it, or NULL. */
const char *folded_option(const struct command *command);

/* Returns the command that a synonym stands for, or NULL: "vport", "rm" gives `vport del`. `group`
 * is "" for a first word. */
const struct command *habit_command(const char *group, const char *word);
/* Likewise for the option in the first `len` bytes of `name`. */
const char *habit_option(const char *name, size_t len);
/* Returns advice for a first word that is not a command of dfwctl, or NULL. */
const char *habit_advice(const char *word);

/* Prints an error or a warning on stderr, with the prefix "dfwctl: " and a newline. */
void print_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* These print an error, and evaluate to the exit status. */
#define input_error(...)   (print_error(__VA_ARGS__), EXIT_INPUT)
#define command_error(...) (print_error(__VA_ARGS__), EXIT_FAILED)
#define no_memory()	   command_error("no memory")

enum exit_status print_usage(const struct invocation *call);
enum exit_status print_man_page(void);
enum exit_status print_schema(void);
/* Prints the highlighting of policies in the format "vim" or "textmate". */
enum exit_status print_syntax(const char *format);
/* Returns the shell script for which an option of `call` asks, or NULL. */
const char *completion_script(const struct invocation *call);
/* Prints a line for each way to finish the last word of argv: the word, and optionally a tab and
 * its help. */
enum exit_status print_completions(int argc, char **argv);

enum exit_status run_version(const struct invocation *call);
enum exit_status run_help(const struct invocation *call);

#endif
