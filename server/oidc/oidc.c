// SPDX-License-Identifier: GPL-2.0
/* Runs the steps of a login by OpenID Connect. Each step talks to the provider in a new process
 * without privileges. The connection's worker cannot do that: it is exposed to the client, and must
 * not be able to say who has logged in. */
#include <sodium.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "common/base/file.h"
#include "common/system/privsep.h"
#include "server/oidc/provider.h"

#define SECRET_BYTES 4096
#define PEM_BYTES    (1 << 20)
#define RESULT_BYTES (1 << 20)
/* timeout of a login step, which sends up to five requests to the provider */
#define STEP_S 80

/* ---- The options ----------------------------------------------------------------------------- */

static int read_optional_file(const char *path, size_t longest, char **text)
{
	size_t bytes;
	int r;

	if (!path)
		return 0;
	r = file_read(path, longest, text, &bytes);
	if (r < 0)
		return fail_errno(r, "cannot read %s", path);
	return 0;
}

int oidc_prepare(struct oidc_config *config)
{
	struct stat file;
	int r;

	if (memcmp(config, &(struct oidc_config){}, sizeof(*config)) == 0)
		return 0;
	if (!config->issuer || !config->client_id)
		return fail(-EINVAL, "OpenID Connect needs --oidc-issuer and --oidc-client-id");
	if (!is_https_url(config->issuer))
		return fail(-EINVAL, "--oidc-issuer: must begin with https://");
	if (config->secret_file && stat(config->secret_file, &file) == 0 && file.st_mode & 077)
		return fail(-EINVAL, "%s: other users have access to this secret: run `chmod 600`",
			    config->secret_file);
	config->user_claim = string_or(config->user_claim, "preferred_username");
	config->groups_claim = string_or(config->groups_claim, "groups");
	r = read_optional_file(config->secret_file, SECRET_BYTES, &config->secret);
	if (r < 0)
		return r;
	if (config->secret)
		config->secret[strcspn(config->secret, "\r\n")] = '\0';
	return read_optional_file(config->ca_file, PEM_BYTES, &config->ca);
}

void oidc_forget_secret(struct oidc_config *config)
{
	if (config->secret)
		sodium_memzero(config->secret, strlen(config->secret));
}

/* ---- The unprivileged process ---------------------------------------------------------------- */

/* Decodes the request of a step, runs it, and fills its record of the result. */
typedef int step_function(const struct oidc_config *config, const json_t *request,
			  struct arena *arena, void *result);

struct step {
	step_function *run;
	const struct value_type *result;
};

static int run_begin(const struct oidc_config *config, const json_t *request, struct arena *arena,
		     void *challenge)
{
	struct oidc_start start;
	const int r = record_decode(oidc_start, request, arena, &start);

	if (r < 0)
		return r;
	return provider_begin(config, &start, arena, challenge);
}

static int run_finish(const struct oidc_config *config, const json_t *request, struct arena *arena,
		      void *verdict)
{
	struct oidc_proof proof;
	const int r = record_decode(oidc_proof, request, arena, &proof);

	if (r < 0)
		return r;
	return provider_finish(config, &proof, arena, verdict);
}

/* Runs a step. Sends `parent` either 0 and the result, or a negative errno and the message. */
static void answer_parent(const struct step *step, const struct oidc_config *config,
			  const json_t *request, int parent)
{
	_cleanup_arena_ struct arena arena = {};
	void *result = arena_alloc(&arena, step->result->size);
	_cleanup_free_ char *text = NULL;
	size_t bytes;
	int r;

	/* The workers run as the same user, and must not trace this process. */
	if (prctl(PR_SET_DUMPABLE, 0) < 0 || dup2(parent, STDIN_FILENO) < 0)
		return;
	closefrom(STDERR_FILENO + 1);
	alarm(STEP_S);
	r = step->run(config, request, &arena, result);
	if (r < 0) {
		privsep_send(STDIN_FILENO, r, failure_text(r), strlen(failure_text(r)));
		return;
	}
	text = json_compact(arena_take_json(&arena, value_encode(step->result, result, NULL)),
			    &bytes);
	privsep_send(STDIN_FILENO, 0, must_have(text), bytes);
}

static int run_unprivileged(const struct step *step, const struct oidc_config *config,
			    const json_t *request, struct arena *arena, void *result)
{
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;
	_cleanup_close_ int link = -1;
	pid_t child = -1;
	int r, outcome;
	size_t bytes;

	if (!config->issuer)
		return fail(-EACCES, "this server has no OpenID provider: log in with a token");
	r = privsep_fork("dfwapi", &child, &link);
	if (child == 0) {
		if (r == 0)
			answer_parent(step, config, request, link);
		_exit(EXIT_SUCCESS);
	}
	if (r < 0)
		return r;
	r = privsep_receive(link, RESULT_BYTES, &outcome, &text, &bytes);
	waitpid(child, NULL, 0);
	if (r < 0)
		return fail(-EIO, "the process that asks the OpenID provider has failed");
	if (outcome < 0)
		return fail(outcome, "%s", text);
	json = json_loadb(text, bytes, 0, NULL);
	return value_decode(step->result, json, NULL, arena, result);
}

/* ---- The steps ------------------------------------------------------------------------------- */

int oidc_begin(const struct oidc_config *config, const json_t *request, struct arena *arena,
	       struct oidc_challenge *challenge)
{
	const struct step step = {run_begin, &type_oidc_challenge};

	return run_unprivileged(&step, config, request, arena, challenge);
}

int oidc_finish(const struct oidc_config *config, const char *instance, const json_t *request,
		struct arena *arena, struct oidc_login *login)
{
	const struct step step = {run_finish, &type_oidc_verdict};
	char *session = arena_alloc(arena, SESSION_TEXT_LEN);
	struct oidc_verdict verdict = {};
	const int r = run_unprivileged(&step, config, request, arena, &verdict);

	*login = (struct oidc_login){.slow_down = verdict.slow_down, .session = session};
	if (r < 0 || !verdict.person)
		return r;
	login->user = arena_new(arena, struct api_user, 1);
	return login_session_begin_for_person(instance, verdict.person, arena, login->user,
					      session);
}
