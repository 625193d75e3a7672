/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_CLIENT_H
#define DFWCTL_CLIENT_H

/* Calls the operations of dfw's API, and prints their errors. With the option -j,
 * dfwctl prints results as JSON. */

#include <signal.h>

#include "libdfw/control/context.h"
#include "ops/rpc/operation.h"
#include "ctl/cli/command.h"
#include "ctl/cli/remote.h"

/* Builds an operation's arguments from the command line. An option sets the argument of the same
 * name: --min-rate sets "min_rate", and --wait sets "wait_ms" or "wait_s". The positional argument
 * sets the first one. Options that the operation does not have are left out. */
json_t *given_arguments(const struct invocation *call, const char *operation);

/* Runs an operation, honouring --local and --host. Takes the reference of `arguments`. Prints
 * errors, and the hosts that did not answer. Returns EXIT_DONE if there is a *result, even a
 * partial one: main() then exits with EXIT_INCOMPLETE. `result` may be NULL. */
enum exit_status call_operation(const struct invocation *call, const char *name, json_t *arguments,
				json_t **result);
/* Like call_operation(), for the command's operation and given_arguments(). */
enum exit_status call_command(const struct invocation *call, json_t **result);
/* Runs the command's operation, and prints the result: as it is for -j, else by `print`. */
typedef enum exit_status result_printer(const struct invocation *call, const json_t *result);
enum exit_status run_operation(const struct invocation *call, json_t *arguments,
			       result_printer *print);
/* For a command that calls ctl_call() itself: these build the context before the call, and
 * afterwards extract the result or print the errors, as call_operation() does. */
struct dfw_context context_of(const struct invocation *call);
enum exit_status take_call_reply(const struct invocation *call, const json_t *reply,
				 json_t **result);

/* Like given_arguments(), but fills the operation's argument struct instead of JSON. Prints any
 * error. */
#define command_arguments(name, call, arena, arguments) \
	given_record(call, &operation_##name, arena, (arguments_of_##name *){arguments})
enum exit_status given_record(const struct invocation *call, const struct operation *row,
			      struct arena *arena, void *arguments);
/* Like call_operation(), with structs instead of JSON. `arguments` may be NULL. */
#define command_invoke(name, call, arena, arguments, result)                               \
	call_row(call, &operation_##name, arena, (const arguments_of_##name *){arguments}, \
		 (result_of_##name *){result})
enum exit_status call_row(const struct invocation *call, const struct operation *row,
			  struct arena *arena, const void *arguments, void *result);
/* Decodes a result. Prints any error. */
enum exit_status decode_result(const struct value_type *type, const json_t *json,
			       struct arena *arena, void *result);

/* Defines FUNCTION_stub, a result_printer that calls function(call, const RESULT *). */
#define RESULT_PRINTER(name, function)                                                             \
	static enum exit_status function##_stub(const struct invocation *call, const json_t *json) \
	{                                                                                          \
		_cleanup_arena_ struct arena arena = {};                                           \
		result_of_##name result;                                                           \
		enum exit_status status =                                                          \
			decode_result(signature_of_##name().result, json, &arena, &result);        \
                                                                                                   \
		if (status != EXIT_DONE)                                                           \
			return status;                                                             \
		return function(call, &result);                                                    \
	}                                                                                          \
	extern const struct operation operation_##name

/* Defines run_FUNCTION, the `run` of a command with a long result. It does the same as a
 * RESULT_PRINTER(), but the result becomes JSON only for -j. */
#define RESULT_RUNNER(name, function)                                                         \
	static enum exit_status run_##function(const struct invocation *call)                 \
	{                                                                                     \
		_cleanup_arena_ struct arena arena = {};                                      \
		arguments_of_##name arguments;                                                \
		result_of_##name result;                                                      \
		enum exit_status status;                                                      \
                                                                                              \
		if (call->json)                                                               \
			return run_operation(                                                 \
				call, given_arguments(call, call->command->operation), NULL); \
		status = command_arguments(name, call, &arena, &arguments);                   \
		if (status == EXIT_DONE)                                                      \
			status = command_invoke(name, call, &arena, &arguments, &result);     \
		if (status != EXIT_DONE)                                                      \
			return status;                                                        \
		return function(call, &result);                                               \
	}                                                                                     \
	extern const struct operation operation_##name

/* After catch_interrupts(), SIGINT and SIGTERM only set `was_interrupted`, so that a stream can end
 * cleanly. */
extern volatile sig_atomic_t was_interrupted;
void catch_interrupts(void);

bool answer_was_incomplete(void);
/* Makes the next call report the hosts that do not answer, even if they were reported before. */
void forget_missing_hosts(void);
/* Makes the command exit with EXIT_INCOMPLETE, although no host is missing. */
void note_incomplete_answer(void);

#endif
