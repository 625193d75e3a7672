// SPDX-License-Identifier: GPL-2.0
/* The commands `login` and `logout`: a person's session at dfw-api, by OpenID Connect. */
#include <ctype.h>
#include <libgen.h>
#include <sys/param.h>

#include "server/access/oidc_records.h"
#include "libdfw/control/request.h"
#include "ctl/cli/output.h"
#include "ctl/cli/remote.h"
#include "common/base/file.h"

#define SLOW_DOWN_S    5 /* RFC 8628, 3.5 */
#define INTERVAL_MAX_S 60

#define SAVED_SESSION_FIELDS(F)                           \
	F(api_user, user, OPERATOR, "", .embedded = true) \
	F(string, file, OPERATOR, "the file with the session's secret")
COMMAND_RESULT_DECLARE(saved_session, SAVED_SESSION_FIELDS);
RECORD_DEFINE(saved_session, SAVED_SESSION_FIELDS);

#define ENDED_SESSION_FIELDS(F) F(string, file, OPERATOR, "the file that had the session's secret")
COMMAND_RESULT_DECLARE(ended_session, ENDED_SESSION_FIELDS);
RECORD_DEFINE(ended_session, ENDED_SESSION_FIELDS);

static enum exit_status find_session_file(char path[PATH_MAX])
{
	if (!remote_api_in_use())
		return input_error("name the server by --server or DFW_SERVER");
	if (!remote_api_session_file(path))
		return input_error("the session needs a folder: set HOME or XDG_STATE_HOME");
	return EXIT_DONE;
}

/* Whether a text of the provider exists, and is safe to print on a terminal. */
static bool is_printable(const char *text)
{
	if (!text)
		return false;
	while (isprint((unsigned char)*text))
		text++;
	return !*text;
}

/* Polls the server until the person has confirmed the code at the provider. */
static enum exit_status await_confirmation(const struct oidc_challenge *challenge,
					   struct arena *arena, struct oidc_login *login)
{
	const struct oidc_proof proof = {.code = challenge->device_code,
					 .verifier = challenge->verifier};
	_cleanup_json_ json_t *body = record_encode(oidc_proof, &proof);
	int64_t interval_s = MIN(MAX(challenge->interval_s, 1), INTERVAL_MAX_S);

	for (int64_t waited_s = 0; waited_s < challenge->expires_s; waited_s += interval_s) {
		enum exit_status status;

		sleep_ms(interval_s * 1000);
		status = remote_api_post("oidc/finish", body, &type_oidc_login, arena, login);
		if (status != EXIT_DONE || login->user)
			return status;
		if (login->slow_down)
			interval_s += SLOW_DOWN_S;
	}
	return command_error("the code has expired: run `dfwctl login` again");
}

static enum exit_status run_login(const struct invocation *call)
{
	_cleanup_arena_ struct arena arena = {};
	struct oidc_challenge challenge;
	struct oidc_login login = {};
	char path[PATH_MAX];
	enum exit_status status = find_session_file(path);
	int r;

	if (status == EXIT_DONE)
		status = remote_api_post("oidc/begin", NULL, &type_oidc_challenge, &arena,
					 &challenge);
	if (status != EXIT_DONE)
		return status;
	if (!is_printable(challenge.url) || !is_printable(challenge.user_code))
		return command_error("the OpenID provider gives no usable code");
	fprintf(stderr, "Open %s in a browser, and confirm the code %s\n", challenge.url,
		challenge.user_code);
	status = await_confirmation(&challenge, &arena, &login);
	if (status != EXIT_DONE || !login.user)
		return status;

	r = directory_make(dirname(arena_strdup(&arena, path)), 0700);
	if (r == 0)
		r = file_replace(path, login.session, strlen(login.session));
	if (r < 0)
		return command_error("%s: %s", path, strerror(-r));
	if (call->json)
		return print_record(saved_session, .user = *login.user, .file = path);
	printf("%s is logged in as %s until %s\n", login.user->name,
	       enum_name(&type_user_role, login.user->role), login.user->expires);
	return EXIT_DONE;
}

static enum exit_status run_logout(const struct invocation *call)
{
	char path[PATH_MAX];
	enum exit_status status = find_session_file(path);

	if (status != EXIT_DONE)
		return status;
	if (access(path, F_OK) < 0)
		return command_error("you have no session at this server");
	status = remote_api_end_session(path);
	if (status != EXIT_DONE)
		return status;
	if (unlink(path) < 0)
		return command_error("%s: %s", path, strerror(errno));
	if (call->json)
		return print_record(ended_session, .file = path);
	puts("logged out");
	return EXIT_DONE;
}

const struct command login_command = {
	.name = "login",
	.help = "log in to a --server by OpenID Connect",
	.details = "Prints a URL and a code to confirm in any browser. The session lasts 12 hours, "
		   "and is kept in $XDG_STATE_HOME/dfw or ~/.local/state/dfw.",
	.signature = signature_of_saved_session,
	.anywhere = true,
	.run = run_login,
};

const struct command logout_command = {
	.name = "logout",
	.help = "end the session of `login`",
	.signature = signature_of_ended_session,
	.anywhere = true,
	.run = run_logout,
};
