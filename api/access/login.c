// SPDX-License-Identifier: GPL-2.0
/* Finds the user of a request, and keeps the sessions of browsers. */
#include <fcntl.h>
#include <limits.h>
#include <sys/file.h>
#include <time.h>

#include <sodium.h>

#include "access.h"
#include "api/control/request.h"
#include "api/model/bundle.h"
#include "api/ops/tokens.h"
#include "file.h"

/* In the run directory: {hash of the secret: {"id" of the token, "expires"}}, the oldest first. */
#define SESSIONS_FILE	   "sessions.json"
#define SESSIONS_PER_TOKEN 32
#define SESSIONS_MOST	   4096

/* Does not tell which proof was wrong. */
static int refuse_login(void)
{
	return fail(-EACCES,
		    "log in first: the credentials are missing, unknown, expired or revoked");
}

/* Like tokens_read(), unless this host may have missed a revocation. Never returns -EACCES. */
static int read_logins(const char *instance, const char *id, json_t **known)
{
	int r = tokens_read(instance, id, known);

	if (r == 0 && !json_is_true(json_object_get(*known, "informed")))
		return fail(-EAGAIN, "this host has just started, and still learns the cluster's "
				     "tokens: try again in some seconds");
	return r == -EACCES ? -EPERM : r;
}

/* Returns the record of an id in the result of tokens_read(), if it is valid. Else NULL. */
static const json_t *valid_record(const json_t *known, const char *id)
{
	const json_t *record = id ? json_object_get(json_object_get(known, "tokens"), id) : NULL;

	return record && strcmp(token_state(record), "valid") == 0 ? record : NULL;
}

/* Sets *user for the id, which may be NULL. Returns as access_identify(). */
static int user_of(const json_t *known, const char *id, json_t **user)
{
	const json_t *record = valid_record(known, id);
	const bool viewer = token_has(record, "role", "viewer");
	char until[32];

	if (!viewer && !token_has(record, "role", "editor") &&
	    !token_has(record, "role", "operator"))
		return refuse_login();
	*user = json_pack("{s:s, s:O, s:O, s:O, s:s, s:s, s:b}", "name", json_text(record, "name"),
			  "role", json_object_get(record, "role"), "tiers",
			  json_object_get(record, "tiers"), "networks",
			  json_object_get(record, "networks"), "id", id, "expires",
			  time_text(json_number(record, "expires"), until), "read_only",
			  viewer || !json_is_true(json_object_get(known, "operator")));
	return *user ? 0 : refuse_login();
}

/* Identifies by the id of a token whose proof has been checked before. `id` may be NULL. */
static int user_by_id(const char *instance, const char *id, json_t **user)
{
	_cleanup_json_ json_t *known = NULL;

	return id ? read_logins(instance, id, &known) ?: user_of(known, id, user) : refuse_login();
}

/* Identifies by "dfw_ID_SECRET". */
static int user_by_token(const char *instance, const char *token, json_t **user)
{
	const size_t id_at = strlen(TOKEN_PREFIX), secret_at = id_at + TOKEN_ID_LEN + 1;
	char id[TOKEN_ID_LEN + 1] = "", hash[TOKEN_HASH_LEN + 1];
	_cleanup_json_ json_t *known = NULL;
	const json_t *record;
	int r;

	if (strlen(token) != secret_at + TOKEN_HASH_LEN ||
	    strncmp(token, TOKEN_PREFIX, id_at) != 0 ||
	    strspn(token + id_at, "0123456789abcdef") != TOKEN_ID_LEN ||
	    token[secret_at - 1] != '_')
		return refuse_login();
	memcpy(id, token + id_at, TOKEN_ID_LEN);
	r = read_logins(instance, id, &known);
	if (r < 0)
		return r;
	record = valid_record(known, id);
	if (!token_has(record, "login", "token") ||
	    strlen(json_text_or(record, "hash", "")) != TOKEN_HASH_LEN ||
	    sodium_memcmp(token_hash(token + secret_at, TOKEN_HASH_LEN, hash),
			  json_text(record, "hash"), TOKEN_HASH_LEN) != 0)
		return refuse_login();
	return user_of(known, id, user);
}

/* Returns the id of the valid record with this login and member. NULL: none, or several. */
static const char *only_login(const json_t *known, const char *login, const char *key,
			      const char *text)
{
	const char *id, *found = NULL;
	const json_t *record;
	size_t nr = 0;

	json_object_foreach (json_object_get(known, "tokens"), id, record)
		if (token_has(record, "login", login) && token_has(record, key, text) &&
		    valid_record(known, id)) {
			found = id;
			nr++;
		}
	return nr == 1 ? found : NULL;
}

/* Identifies by a certificate. That of a proxy stands for the user that the proxy names. */
static int user_by_certificate(const char *instance, const struct credentials *credentials,
			       json_t **user)
{
	_cleanup_json_ json_t *known = NULL;
	int r = read_logins(instance, NULL, &known);
	char hash[TOKEN_HASH_LEN + 1];
	const char *id;

	if (r < 0)
		return r;
	id = only_login(known, "certificate", "hash",
			token_hash(credentials->certificate, credentials->certificate_bytes, hash));
	if (credentials->proxy_user && token_has(valid_record(known, id), "role", "proxy"))
		id = only_login(known, "sso", "name", credentials->proxy_user);
	return user_of(known, id, user);
}

/* ---- Sessions -------------------------------------------------------------------------------- */

/* Returns the sessions. A damaged file ends them all. */
static json_t *read_sessions(const char *instance)
{
	char path[PATH_MAX];
	json_t *sessions = json_load_file(run_path(instance, SESSIONS_FILE, path), 0, NULL);

	if (json_is_object(sessions))
		return sessions;
	json_decref(sessions);
	return json_object();
}

/* Identifies by a session's secret. */
static int user_by_session(const char *instance, const char *session, json_t **user)
{
	_cleanup_json_ json_t *sessions = read_sessions(instance);
	char hash[TOKEN_HASH_LEN + 1];
	const json_t *found = json_object_get(sessions, token_hash(session, strlen(session), hash));

	return user_by_id(instance, token_expired(found) ? NULL : json_text(found, "id"), user);
}

/* Adds the session for the token `id`, or removes it if that is NULL. A token's oldest sessions
 * give way, so nobody ends those of another token. Returns 0 or fail(). */
static int change_sessions(const char *instance, const char *session, const char *id)
{
	char path[PATH_MAX], hash[TOKEN_HASH_LEN + 1];
	_cleanup_close_ int lock =
		open(run_path(instance, "", path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	_cleanup_json_ json_t *sessions = NULL;
	_cleanup_free_ char *text = NULL;
	size_t own = 0, bytes;
	const char *key;
	json_t *one;
	void *next;
	int r;

	if (lock < 0 || flock(lock, LOCK_EX) < 0)
		return fail(-EIO, "cannot lock %s: %s", path, strerror(errno));
	sessions = read_sessions(instance);
	if (json_object_del(sessions, token_hash(session, strlen(session), hash)) < 0 && !id)
		return 0;
	json_object_foreach (sessions, key, one)
		own += id && token_has(one, "id", id);
	json_object_foreach_safe (sessions, next, key, one)
		if ((id && token_has(one, "id", id) && own-- >= SESSIONS_PER_TOKEN) ||
		    token_expired(one))
			json_object_del(sessions, key);
	if (id && json_object_size(sessions) >= SESSIONS_MOST)
		return fail(-ENOSPC, "this host has %d sessions already", SESSIONS_MOST);
	if (!id || json_object_set_new(sessions, hash,
				       json_pack("{s:s, s:I}", "id", id, "expires",
						 (json_int_t)time(NULL) + SESSION_SECONDS)) == 0)
		text = json_compact(sessions, &bytes);
	r = text ? file_replace(run_path(instance, SESSIONS_FILE, path), text, bytes) : -ENOMEM;
	return r < 0 ? fail(-EIO, "cannot write the sessions: %s", strerror(-r)) : 0;
}

int session_begin(const char *instance, const json_t *user, char session[SESSION_TEXT_LEN])
{
	return token_random(session, TOKEN_HASH_LEN)
		       ?: change_sessions(instance, session, json_text_or(user, "id", ""));
}

int session_end(const char *instance, const char *session)
{
	return change_sessions(instance, session, NULL);
}

int access_identify(const char *instance, const struct credentials *credentials, json_t **user)
{
	int r;

	log_set_level(LOG_CRIT); /* fail() would print */
	failure_forget();
	r = credentials->token	       ? user_by_token(instance, credentials->token, user)
	    : credentials->session     ? user_by_session(instance, credentials->session, user)
	    : credentials->certificate ? user_by_certificate(instance, credentials, user)
				       : refuse_login();
	log_set_level(LOG_INFO);
	return r;
}
