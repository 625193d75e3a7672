// SPDX-License-Identifier: GPL-2.0
/* Authenticates the user of an API request, and keeps the login sessions.
 *
 * A person is a user who logs in by OpenID Connect. */
#include <ctype.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/file.h>
#include <time.h>

#include <sodium.h>

#include "server/access/access.h"
#include "libdfw/control/request.h"
#include "libdfw/model/policy/bundle.h"
#include "ops/cluster/tokens.h"
#include "common/base/file.h"

/* The file in the run directory that has all sessions, keyed by the hash of their secrets, the
 * oldest first. */
#define SESSIONS_FILE	   "sessions.json"
#define SESSIONS_PER_TOKEN 32
#define SESSIONS_MAX	   4096
#define PERSON_NAME_MAX	   59 /* with its prefix, as long as the name of a token */

#define LOGIN_SESSION_FIELDS(F)                                                                \
	F(string, id, OPERATOR, "the id of the token that has begun it, or of the person")     \
	F(optional_string, issuer, OPERATOR, "a person's OpenID provider", .omit_empty = true) \
	F(string, name, OPERATOR, "a person's name", .omit_empty = true)                       \
	F(string_list, groups, OPERATOR, "the ids of the tokens for a person's groups",        \
	  .omit_empty = true)                                                                  \
	F(i64, expires, OPERATOR, "its end, in seconds since 1970")
RECORD_DECLARE(login_session, LOGIN_SESSION_FIELDS);
MAP_DECLARE(login_session);

RECORD_DEFINE(login_session, LOGIN_SESSION_FIELDS);
MAP_DEFINE(login_session);
RECORD_DEFINE(api_user, API_USER_FIELDS);
RECORD_DEFINE(oidc_person, OIDC_PERSON_FIELDS);

/* One attempt to log in. */
struct login {
	const char *instance;
	const char *issuer; /* the server's OpenID provider, or NULL */
	struct arena *arena;
	struct host_tokens known;
	struct api_user *user; /* the result */
};

/* Refuses a login without revealing which credential was wrong. */
static int refuse_login(void)
{
	return fail(-EACCES,
		    "log in first: the credentials are missing, unknown, expired or revoked");
}

/* Reads the tokens, but fails while this host may have missed a revocation. Never returns -EACCES,
 * which callers take for wrong credentials. */
static int read_known_tokens(struct login *login, const char *id)
{
	int r = tokens_read(login->instance, id, login->arena, &login->known);

	if (r == -EACCES)
		return -EPERM;
	if (r == 0 && !login->known.informed)
		return fail(-EAGAIN, "this host has just started, and is still synchronising the "
				     "cluster's tokens: try again in a few seconds");
	if (r == 0 && id && login->known.incomplete)
		return fail(-EAGAIN, "this host's dfwd has not saved the token yet: try again");
	return r;
}

/* Logs in the user of a token whose credential the caller has verified. `id` may be NULL. */
static int accept_token(const struct login *login, const char *id)
{
	const struct stored_token *token = token_find(&login->known.tokens, id);
	char until[32];

	if (!token || token_state(token) != TOKEN_VALID || token->role == USER_PROXY)
		return refuse_login();
	*login->user = (struct api_user){
		.name = token->name,
		.role = token->role,
		.tiers = token->tiers,
		.networks = token->networks,
		.id = id,
		.expires = arena_strdup(login->arena, time_text(token->expires, until)),
		.read_only = token->role == USER_VIEWER || !login->known.is_operator,
	};
	return 0;
}

/* Logs in with a bearer token, which has the form "dfw_ID_SECRET". */
static int log_in_by_token(struct login *login, const char *text)
{
	const size_t id_at = strlen(TOKEN_PREFIX), secret_at = id_at + TOKEN_ID_LEN + 1;
	const struct stored_token *token;
	char hash[TOKEN_HASH_LEN + 1];
	const char *id;
	int r;

	if (strlen(text) != secret_at + TOKEN_HASH_LEN || strncmp(text, TOKEN_PREFIX, id_at) != 0 ||
	    strspn(text + id_at, "0123456789abcdef") != TOKEN_ID_LEN || text[secret_at - 1] != '_')
		return refuse_login();
	id = arena_copy(login->arena, text + id_at, TOKEN_ID_LEN);
	r = read_known_tokens(login, id);
	if (r < 0)
		return r;
	token = token_find(&login->known.tokens, id);
	if (!token || token->login != LOGIN_BY_TOKEN || strlen(token->hash) != TOKEN_HASH_LEN)
		return refuse_login();
	token_hash(text + secret_at, TOKEN_HASH_LEN, hash);
	if (sodium_memcmp(hash, token->hash, TOKEN_HASH_LEN) != 0)
		return refuse_login();
	return accept_token(login, id);
}

/* Returns the id of the valid token for a certificate's hash, or for a name from a proxy. Returns
 * NULL if there is none, or several. */
static const char *only_token_for(const struct login *login, enum login_method method,
				  const char *identity)
{
	const char *found = NULL;

	list_for_each (entry, &login->known.tokens) {
		const struct stored_token *token = &entry->value;

		if (token->login != method || token_state(token) != TOKEN_VALID)
			continue;
		if (!streq(identity, method == LOGIN_BY_SSO ? token->name : token->hash))
			continue;
		if (found)
			return NULL;
		found = entry->key;
	}
	return found;
}

/* Logs in with a client certificate. That of a reverse proxy logs in the user whom it names. */
static int log_in_by_certificate(struct login *login, const struct credentials *credentials)
{
	int r = read_known_tokens(login, NULL);
	const struct stored_token *token;
	char hash[TOKEN_HASH_LEN + 1];
	const char *id;

	if (r < 0)
		return r;
	token_hash(credentials->certificate, credentials->certificate_bytes, hash);
	id = only_token_for(login, LOGIN_BY_CERTIFICATE, hash);
	token = token_find(&login->known.tokens, id);
	if (token && token->role == USER_PROXY && credentials->proxy_user)
		id = only_token_for(login, LOGIN_BY_SSO, credentials->proxy_user);
	return accept_token(login, id);
}

/* ---- People ---------------------------------------------------------------------------------- */

bool user_is_person(const struct api_user *user)
{
	return begins_with(user->name, PERSON_NAME_PREFIX);
}

static void add_missing(struct arena *arena, struct string_list *list,
			const struct string_list *more)
{
	list_for_each (name, more)
		string_list_add(arena, list, *name);
}

/* Logs in the person of an OpenID Connect session. The session lists a token for each of the
 * person's groups, and the person gets the highest role among those that are still valid. */
static int accept_person(const struct login *login, const struct login_session *session)
{
	struct api_user user = {.name = session->name, .id = session->id, .role = USER_PROXY};
	char until[32];

	list_for_each (id, &session->groups) {
		const struct stored_token *token = token_find(&login->known.tokens, *id);

		if (!token || token_state(token) != TOKEN_VALID)
			continue;
		if (token->role > user.role)
			user.role = token->role;
		add_missing(login->arena, &user.tiers, &token->tiers);
		add_missing(login->arena, &user.networks, &token->networks);
	}
	if (user.role == USER_PROXY || !streq(session->issuer, login->issuer))
		return refuse_login();
	if (user.role != USER_EDITOR)
		user.tiers = user.networks = (struct string_list){};
	user.expires = arena_strdup(login->arena, time_text(session->expires, until));
	user.read_only = user.role == USER_VIEWER || !login->known.is_operator;
	*login->user = user;
	return 0;
}

/* Returns a person's name for the audit log, with "_" for each unusual byte. */
static const char *name_of_person(struct arena *arena, const struct oidc_person *person)
{
	char *name = arena_printf(arena, PERSON_NAME_PREFIX "%.*s", PERSON_NAME_MAX, person->name);

	for (char *at = name + strlen(PERSON_NAME_PREFIX); *at; at++)
		if (!isalnum((unsigned char)*at) && !strchr(".-+@", *at))
			*at = '_';
	return name;
}

/* Only the issuer and the subject identify a person (OpenID Connect Core 1.0, 5.7). */
static const char *id_of_person(struct arena *arena, const struct oidc_person *person)
{
	const char *both = arena_printf(arena, "%s#%s", person->issuer, person->subject);
	char hash[TOKEN_HASH_LEN + 1];

	return arena_copy(arena, token_hash(both, strlen(both), hash), TOKEN_ID_LEN);
}

/* ---- Sessions -------------------------------------------------------------------------------- */

/* Reads all sessions. A damaged file counts as empty, which logs everybody out. */
static struct login_session_map read_sessions(const char *instance, struct arena *arena)
{
	char path[PATH_MAX];
	_cleanup_json_ json_t *json =
		json_load_file(run_path(instance, SESSIONS_FILE, path), 0, NULL);
	struct login_session_map sessions;

	if (record_decode(login_session_map, json, arena, &sessions) < 0)
		failure_forget();
	return sessions;
}

static int write_sessions(const char *instance, const struct login_session_map *sessions)
{
	_cleanup_json_ json_t *json = record_encode(login_session_map, sessions);
	size_t bytes;
	_cleanup_free_ char *text = must_have(json_compact(json, &bytes));
	char path[PATH_MAX];
	int r = file_replace(run_path(instance, SESSIONS_FILE, path), text, bytes);

	if (r < 0)
		return fail(-EIO, "cannot write the sessions: %s", strerror(-r));
	return 0;
}

/* Keeps other processes from changing the sessions until *lock is closed. Returns 0 or fail(). */
static int lock_sessions(const char *instance, int *lock)
{
	char path[PATH_MAX];

	*lock = open(run_path(instance, "", path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (*lock < 0 || flock(*lock, LOCK_EX) < 0)
		return fail(-EIO, "cannot lock %s: %s", path, strerror(errno));
	return 0;
}

static int accept_session(struct login *login, const struct login_session *session)
{
	const int r = read_known_tokens(login, session->issuer ? NULL : session->id);

	if (r < 0)
		return r;
	if (session->issuer)
		return accept_person(login, session);
	return accept_token(login, session->id);
}

static int log_in_by_session(struct login *login, const char *secret)
{
	const struct login_session_map sessions = read_sessions(login->instance, login->arena);
	char hash[TOKEN_HASH_LEN + 1];

	token_hash(secret, strlen(secret), hash);
	list_for_each (session, &sessions)
		if (streq(session->key, hash) && session->value.expires > time(NULL))
			return accept_session(login, &session->value);
	return refuse_login();
}

/* Returns the unexpired sessions to keep when the token `id` begins a new session. At
 * SESSIONS_PER_TOKEN, that token's own oldest sessions are dropped, so that nobody can evict
 * another user's. */
static struct login_session_map remaining_sessions(const char *instance, struct arena *arena,
						   const char *id)
{
	const struct login_session_map all = read_sessions(instance, arena);
	struct login_session_map kept = {};
	size_t nr_own = 0;

	list_for_each (session, &all)
		if (streq(session->value.id, id))
			nr_own++;
	list_for_each (session, &all) {
		if (nr_own >= SESSIONS_PER_TOKEN && streq(session->value.id, id))
			nr_own--;
		else if (session->value.expires > time(NULL))
			*list_push(arena, &kept) = *session;
	}
	return kept;
}

/* Stores a session under a new secret, which begins with `prefix`. */
static int add_session(const char *instance, const struct login_session *added, const char *prefix,
		       char session[SESSION_TEXT_LEN])
{
	_cleanup_arena_ struct arena arena = {};
	struct login_session_map sessions;
	_cleanup_close_ int lock = -1;
	char hash[TOKEN_HASH_LEN + 1];
	int r;

	r = token_random(stpcpy(session, prefix), TOKEN_HASH_LEN);
	if (r < 0)
		return r;
	r = lock_sessions(instance, &lock);
	if (r < 0)
		return r;
	sessions = remaining_sessions(instance, &arena, added->id);
	if (sessions.nr >= SESSIONS_MAX)
		return fail(-ENOSPC, "this host has %d sessions already", SESSIONS_MAX);
	*list_push(&arena, &sessions) = (struct login_session_entry){
		.key = token_hash(session, strlen(session), hash),
		.value = *added,
	};
	return write_sessions(instance, &sessions);
}

int login_session_begin(const char *instance, const struct api_user *user,
			char session[SESSION_TEXT_LEN])
{
	const struct login_session added = {.id = user->id,
					    .expires = time(NULL) + SESSION_SECONDS};

	if (user_is_person(user))
		return fail(-EACCES,
			    "a session cannot create another session: log in at the provider");
	return add_session(instance, &added, "", session);
}

int login_session_begin_for_person(const char *instance, const struct oidc_person *person,
				   struct arena *arena, struct api_user *user,
				   char session[SESSION_TEXT_LEN])
{
	struct login login = {
		.instance = instance, .issuer = person->issuer, .arena = arena, .user = user};
	struct login_session added = {
		.id = id_of_person(arena, person),
		.issuer = person->issuer,
		.name = name_of_person(arena, person),
		.expires = time(NULL) + SESSION_SECONDS,
	};
	const int r = read_known_tokens(&login, NULL);

	*user = (struct api_user){};
	if (r < 0)
		return r;
	list_for_each (entry, &login.known.tokens)
		if (entry->value.login == LOGIN_BY_OIDC &&
		    string_list_has(&person->groups, entry->value.group))
			*list_push(arena, &added.groups) = entry->key;
	if (accept_person(&login, &added) < 0)
		return fail(
			-EACCES,
			"no group of %s has a role here: an operator gives one by `dfwctl token "
			"add NAME --oidc-group GROUP --role ROLE`",
			added.name);
	return add_session(instance, &added, PERSON_SESSION_PREFIX, session);
}

int login_session_end(const char *instance, const char *session)
{
	_cleanup_arena_ struct arena arena = {};
	struct login_session_map all, kept = {};
	_cleanup_close_ int lock = -1;
	char hash[TOKEN_HASH_LEN + 1];
	int r = lock_sessions(instance, &lock);

	if (r < 0)
		return r;
	token_hash(session, strlen(session), hash);
	all = read_sessions(instance, &arena);
	list_for_each (entry, &all)
		if (!streq(entry->key, hash))
			*list_push(&arena, &kept) = *entry;
	if (kept.nr == all.nr)
		return 0;
	return write_sessions(instance, &kept);
}

int access_identify(const char *instance, const struct credentials *credentials,
		    struct arena *arena, struct api_user *user)
{
	struct login login = {
		.instance = instance, .issuer = credentials->issuer, .arena = arena, .user = user};
	int r;

	*user = (struct api_user){};
	log_set_level(LOG_CRIT); /* keep fail() from logging */
	failure_forget();
	if (begins_with(credentials->token, PERSON_SESSION_PREFIX))
		r = log_in_by_session(&login, credentials->token);
	else if (credentials->token)
		r = log_in_by_token(&login, credentials->token);
	else if (credentials->session)
		r = log_in_by_session(&login, credentials->session);
	else if (credentials->certificate)
		r = log_in_by_certificate(&login, credentials);
	else
		r = refuse_login();
	log_set_level(LOG_INFO);
	return r;
}
