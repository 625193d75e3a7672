/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_CLIENT_H
#define DFWCTL_CLIENT_H

/* The client's side of api/control/control.h. */

#include <dfw/api.h>

#include "api/control/request.h"
#include "command.h"

/* Runs an operation, with --local and --host of the command line. Takes the reference of
 * `arguments`. Names the missing hosts on stderr. Returns EXIT_DONE if there is a *result, even if
 * it lacks a host: main() then exits with EXIT_INCOMPLETE. Else complains. */
enum exit_status call_operation(const struct invocation *call, const char *name, json_t *arguments,
				json_t **result);
/* Runs the command's operation, and prints the result: as it is for -j, else by `print`. */
typedef enum exit_status result_printer(const struct invocation *call, const json_t *result);
enum exit_status run_operation(const struct invocation *call, json_t *arguments,
			       result_printer *print);
/* The two halves of call_operation(), for a command that calls dfw_call() itself. */
struct dfw_context context_of(const struct invocation *call);
enum exit_status take_call_reply(const struct invocation *call, const json_t *reply,
				 json_t **result);
bool answer_was_incomplete(void);
/* Lets the next call name its missing hosts again. */
void forget_missing_hosts(void);

/* Prints the text of fail() if `r` is negative, and returns the exit status. */
enum exit_status complain_failure(int r);

/* Sends a request and waits for the whole *reply. Takes the reference of `arguments`, which may be
 * NULL. Errors besides -EPERM:
 *	-ECONNREFUSED	dfwd is not running
 *	-ENOTCONN	dfwd did not accept the connection in time
 *	-ETIMEDOUT	dfwd did not answer in time
 *	-ECONNRESET	dfwd ended before it answered
 *	-EBADMSG	the reply is malformed
 *	-EMSGSIZE	the request is too long */
int client_request(const char *instance, const char *command, json_t *arguments, json_t **reply);

/* Explains a negative errno of client_request() on stderr. */
enum exit_status client_failed(const char *instance, const char *command, int error);

/* Sends a request. On EXIT_DONE, *result is the reply's result. Complains on failure. */
enum exit_status client_call(const struct invocation *call, const char *command, json_t *arguments,
			     json_t **result);
/* The second half of client_call(): `r` and `reply` come from client_request(). */
enum exit_status client_answer(const struct invocation *call, int r, const json_t *reply,
			       json_t **result);
/* Like client_call(), for dfwsyncd, which has its own control socket. */
enum exit_status sync_call(const struct invocation *call, const char *command, json_t *arguments,
			   json_t **result);

/* Like client_request() and client_answer(), for dfwsyncd. */
int sync_request(const char *instance, const char *command, json_t *arguments, json_t **reply);
enum exit_status sync_answer(const struct invocation *call, int r, const json_t *reply,
			     json_t **result);
/* Like client_failed(), for either daemon. */
enum exit_status daemon_failed(const char *instance, enum daemon_id daemon, const char *command,
			       int error);

#endif
