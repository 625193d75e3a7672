// SPDX-License-Identifier: GPL-2.0
/* token-add, token-list and token-revoke. */
#include <ctype.h>
#include <limits.h>
#include <time.h>

#include "api/control/audit_log.h"
#include "api/control/request.h"
#include "api/model/bundle.h"
#include "clock.h"
#include "instance.h"
#include "policy/language/model.h"
#include "tokens.h"

#define USUAL_SECONDS (90 * 86400)
#define MOST_SECONDS  (3650 * 86400)
#define MOST_PARTS    64 /* tiers, and networks */
#define NAME_MOST     64
#define SPREAD_NS     3000000000ULL /* the wait for the other hosts */
#define LETTERS	      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

int tokens_read(const char *instance, const char *id, json_t **known)
{
	_cleanup_json_ json_t *unused = json_object(), *records = NULL;
	const struct dfw_context here = {.instance = instance, .reply = unused};
	char path[PATH_MAX];
	int r;

	if (in_cluster(instance))
		return daemon_call(&here, DFWSYNCD, "token-records", json_pack("{s:s*}", "id", id),
				   known);
	if (access(state_path(instance, NULL, path), F_OK) < 0 && errno == ENOENT)
		return fail(-EIO, "there is no instance '%s'", instance);
	r = tokens_file_read(state_path(instance, TOKENS_FILE, path), &records);
	if (r < 0)
		return r;
	*known =
		json_pack("{s:O, s:b, s:b}", "tokens", records, "operator", true, "informed", true);
	return *known ? 0 : -ENOMEM;
}

const char *token_state(const json_t *record)
{
	return json_object_get(record, "void") ? "void"
	       : token_expired(record)	       ? "expired"
					       : "valid";
}

/* Returns a record as the operations show it. */
static json_t *shown_token(const char *id, json_t *record)
{
	json_t *shown = json_copy(record);
	char until[32];

	if (token_has(record, "login", "certificate"))
		json_object_set(shown, "certificate", json_object_get(record, "hash"));
	json_object_del(shown, "hash");
	json_object_del(shown, "void");
	json_object_update_new(shown, json_pack("{s:s, s:s, s:s}", "id", id, "state",
						token_state(record), "expires",
						time_text(json_number(record, "expires"), until)));
	return shown;
}

/* Waits until the other hosts have the record, or with `gone` until they lack it. A host that keeps
 * a revoked one goes into the reply. */
static void await_token(const struct dfw_context *context, const char *id, bool gone)
{
	const uint64_t end_ns = monotonic_ns() + SPREAD_NS;

	for (bool late = !in_cluster(context->instance); !late; sleep_ms(late ? 0 : 50)) {
		_cleanup_json_ json_t *reply = json_object(), *answers = NULL;
		const struct dfw_context all = {.instance = context->instance, .reply = reply};
		const json_t *entry;
		bool lags = false;
		size_t i;
		int r = dfw_run(&all, OPERATION(token_records), json_pack("{s:s}", "id", id),
				&answers);

		late = monotonic_ns() >= end_ns;
		if (r < 0 && gone)
			reply_lacks(context, NULL, failure_text(r));
		json_array_foreach (answers, i, entry) {
			const json_t *answer = json_object_get(entry, "answer");

			if (!json_object_get(json_object_get(answer, "tokens"), id) == gone)
				continue;
			lags = true;
			if (late && gone)
				reply_lacks(context, json_text(entry, "host"),
					    "still accepts the token");
		}
		late |= !lags;
		json_array_foreach (json_object_get(reply, "missing"), i, entry)
			if (late && gone)
				reply_lacks(context, json_text(entry, "host"),
					    "accepts the token until it reaches another host");
	}
}

/* ---- token-add ------------------------------------------------------------------------------- */

/* Whether the text has 1 to `most` letters, digits and `marks`, and begins with no mark. */
static bool is_plain_name(const char *text, const char *marks, size_t most)
{
	for (size_t i = 0; text && text[i]; i++)
		if (!strchr(LETTERS, text[i]) && !(i && strchr(marks, text[i])))
			return false;
	return text && text[0] && strlen(text) <= most;
}

/* Checks "role", "tiers" and "networks". Returns 0 or fail(). */
static int check_token_role(const json_t *arguments)
{
	const json_t *tiers = json_object_get(arguments, "tiers"), *one;
	const json_t *networks = json_object_get(arguments, "networks");
	const bool editor = token_has(arguments, "role", "editor");
	size_t i;

	if (!editor && !token_has(arguments, "role", "viewer") &&
	    !token_has(arguments, "role", "operator") && !token_has(arguments, "role", "proxy"))
		return fail(-EINVAL, "role: must be viewer, editor, operator or proxy");
	if (editor != (json_array_size(tiers) || json_array_size(networks)))
		return fail(-EINVAL,
			    "an editor needs tiers or networks, and no other role has any");
	if (json_array_size(tiers) > MOST_PARTS || json_array_size(networks) > MOST_PARTS)
		return fail(-EINVAL, "an editor has at most %d tiers and as many networks",
			    MOST_PARTS);
	json_array_foreach (tiers, i, one)
		if (!is_plain_name(json_string_value(one), "_.-", MODEL_MAX_NAME))
			return fail(-EINVAL, "tiers[%zu]: is not the name of a tier", i);
	json_array_foreach (networks, i, one)
		if (!json_is_string(one) || !policy_network_valid(json_string_value(one)))
			return fail(-EINVAL, "networks[%zu]: is not the name of a network", i);
	if (token_has(arguments, "role", "proxy") && !json_text(arguments, "certificate"))
		return fail(-EINVAL, "a proxy needs a certificate");
	return 0;
}

/* Reads a fingerprint, which may have capitals and colons. Returns 0 or fail(). */
static int read_fingerprint(const char *text, char hash[TOKEN_HASH_LEN + 1])
{
	size_t nr = 0;

	for (; *text == ':' || (isxdigit((unsigned char)*text) && nr < TOKEN_HASH_LEN); text++)
		if (*text != ':')
			hash[nr++] = (char)tolower((unsigned char)*text);
	hash[nr] = '\0';
	if (*text || nr != TOKEN_HASH_LEN)
		return fail(-EINVAL, "certificate: must be a SHA-256 fingerprint, as from `openssl "
				     "x509 -noout -fingerprint -sha256`");
	return 0;
}

/* A certificate, or a name from a proxy, must stand for one record. Returns 0 or fail(). */
static int check_login_unique(const json_t *known, const json_t *record)
{
	const char *login = json_text(record, "login"), *id;
	const char *key = strcmp(login, "sso") == 0 ? "name" : "hash";
	const json_t *other;

	json_object_foreach (json_object_get(known, "tokens"), id, other)
		if (token_has(other, "login", login) &&
		    token_has(other, key, json_text(record, key)) &&
		    strcmp(token_state(other), "valid") == 0)
			return fail(-EEXIST, "token %s has this login already: revoke it first",
				    id);
	return 0;
}

/* Returns a sentence for each of the named tiers that is missing, or decides at all vports. */
static json_t *tier_notes(const char *instance, const json_t *names)
{
	_cleanup_policy_ struct policy *policy = names ? policy_enforced(instance, 0) : NULL;
	json_t *notes = json_array(), *name;
	size_t i;

	json_array_foreach (names, i, name) {
		const struct tier *tier = NULL;

		for (size_t k = 0; policy && k < policy->tiers.nr; k++)
			if (strcmp(policy->tiers.items[k]->name, json_string_value(name)) == 0)
				tier = policy->tiers.items[k];
		if (!tier || !tier->applied_to.nr)
			json_array_append_new(
				notes, json_sprintf("tier %s %s", json_string_value(name),
						    tier ? "has no applied-to, so this editor's "
							   "rules decide at every vport"
							 : "is not in the policy"));
	}
	return notes;
}

/* Makes a record, and for the login "token" its secret. */
static int add_token(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	const char *name = json_text(arguments, "name");
	const char *certificate = json_text(arguments, "certificate");
	const bool sso = json_is_true(json_object_get(arguments, "sso"));
	const json_int_t seconds = json_object_get(arguments, "for_s")
					   ? json_number(arguments, "for_s")
					   : USUAL_SECONDS;
	char id[TOKEN_ID_LEN + 1], secret[TOKEN_HASH_LEN + 1], hash[TOKEN_HASH_LEN + 1] = "";
	_cleanup_json_ json_t *known = NULL, *record = NULL, *stored = NULL;
	int r;

	if (!is_plain_name(name, "_.-+@", NAME_MOST))
		return fail(-EINVAL, "name: must be 1 to %d letters, digits and \"_.-+@\"",
			    NAME_MOST);
	if (seconds < 1 || seconds > MOST_SECONDS)
		return fail(-EINVAL, "a token lasts from a second to 3650 days");
	if (sso && certificate)
		return fail(-EINVAL, "a certificate and single sign-on exclude each other");
	r = check_token_role(arguments) ?: token_random(id, TOKEN_ID_LEN);
	r = r ?: token_random(secret, TOKEN_HASH_LEN);
	if (r == 0 && certificate)
		r = read_fingerprint(certificate, hash);
	else if (r == 0 && !sso)
		token_hash(secret, TOKEN_HASH_LEN, hash);
	if (r < 0)
		return r;
	record = json_pack(
		"{s:s, s:O, s:o, s:o, s:s, s:s, s:I, s:s}", "name", name, "role",
		json_object_get(arguments, "role"), "tiers",
		json_incref(json_object_get(arguments, "tiers")) ?: json_array(), "networks",
		json_incref(json_object_get(arguments, "networks")) ?: json_array(), "login",
		sso	      ? "sso"
		: certificate ? "certificate"
			      : "token",
		"hash", hash, "expires", (json_int_t)time(NULL) + seconds, "added_by",
		audit_user());
	r = record ? tokens_read(context->instance, NULL, &known) : -ENOMEM;
	r = r ?: check_login_unique(known, record);
	r = r
		    ?: dfw_run(context, OPERATION(token_store),
			       json_pack("{s:s, s:s, s:O}", "id", id, "name", name, "token",
					 record),
			       &stored);
	if (r < 0)
		return r;
	await_token(context, id, false);
	*result = shown_token(id, record);
	json_object_set_new(*result, "notes",
			    tier_notes(context->instance, json_object_get(arguments, "tiers")));
	if (!sso && !certificate)
		json_object_set_new(*result, "token",
				    json_sprintf(TOKEN_PREFIX "%s_%s", id, secret));
	return *result ? 0 : -ENOMEM;
}

/* ---- token-list, token-revoke ---------------------------------------------------------------- */

/* Lists the records by name. */
static int list_tokens(const struct dfw_context *context, const json_t *arguments, json_t **result)
{
	_cleanup_json_ json_t *known = NULL;
	int r = tokens_read(context->instance, NULL, &known);
	json_t *record;
	const char *id;

	(void)arguments;
	if (r < 0)
		return r;
	*result = json_array();
	json_object_foreach (json_object_get(known, "tokens"), id, record)
		json_array_append_new(*result, shown_token(id, record));
	return json_sort_by(*result, "name");
}

/* Removes the record of an id, or all records of a name. */
static int revoke_tokens(const struct dfw_context *context, const json_t *arguments,
			 json_t **result)
{
	_cleanup_json_ json_t *known = NULL, *revoked = json_array();
	const char *name = json_text(arguments, "name"), *id, *last = NULL;
	int r = tokens_read(context->instance, NULL, &known);
	json_t *record;

	json_object_foreach (json_object_get(known, "tokens"), id, record) {
		_cleanup_json_ json_t *dropped = NULL;

		if (r < 0 || (strcmp(id, name) != 0 && !token_has(record, "name", name)))
			continue;
		r = dfw_run(context, OPERATION(token_drop),
			    json_pack("{s:s, s:O?, s:s}", "id", id, "name",
				      json_object_get(record, "name"), "who", audit_user()),
			    &dropped);
		json_array_append_new(revoked, json_string(id));
		last = id;
	}
	if (r < 0 || !last)
		return r ?: fail(-EINVAL, "there is no token with the name or id \"%s\"", name);
	await_token(context, last, true);
	*result = json_pack("{s:O}", "revoked", revoked);
	return *result ? 0 : -ENOMEM;
}

/* ---- The rows -------------------------------------------------------------------------------- */

static const struct field store_arguments[] = {
	{"id", IS_STRING | REQUIRED, "the token's id"},
	{"name", IS_STRING, "its user, for the audit log"},
	{"token", IS_OBJECT | REQUIRED, "its record"},
};

const struct operation operation_token_store = {.name = "token-store",
						.audited_as = "token-add",
						ARGUMENTS(store_arguments),
						.writes = true,
						.runner = IN_EITHER};

static const struct field drop_arguments[] = {
	{"id", IS_STRING | REQUIRED, "the token's id"},
	{"name", IS_STRING, "its user, for the audit log"},
	{"who", IS_STRING, "for the history"},
};

const struct operation operation_token_drop = {.name = "token-drop",
					       .audited_as = "token-revoke",
					       ARGUMENTS(drop_arguments),
					       .writes = true,
					       .runner = IN_EITHER};

static const struct field records_arguments[] = {{"id", IS_STRING, "only this record"}};

/* Answers as tokens_read() says. Every member has these records in its history anyway. */
const struct operation operation_token_records = {.name = "token-records",
						  ARGUMENTS(records_arguments),
						  .route = ROUTE_ALL,
						  .asker = ANY_HOST,
						  .runner = IN_DFWSYNCD};

/* clang-format off */
#define TOKEN_FIELDS                                                                             \
	{"id", IS_STRING, "names the token, also in the audit log; it is no secret"},            \
	{"name", IS_STRING, "the user"},                                                       \
	{"role", IS_STRING, "viewer, editor, operator or proxy"},                                \
	{"tiers", IS_ARRAY, "an editor's tiers"},                                                \
	{"networks", IS_ARRAY, "an editor's networks"},                                          \
	{"login", IS_STRING, "token, certificate or sso"},                                       \
	{"certificate", IS_STRING, "with that login: its SHA-256 fingerprint"},                  \
	{"expires", IS_STRING, "its end, RFC 3339, UTC"},                                        \
	{"state", IS_STRING, "valid, expired, or void: the host that has added it is revoked"},  \
	{"added_by", IS_STRING, "the user that has added it"}
/* clang-format on */

static const struct field add_arguments[] = {
	{"name", IS_STRING | REQUIRED, "the user"},
	{"role", IS_STRING | REQUIRED, "viewer, editor, operator or proxy"},
	{"tiers", IS_ARRAY, "an editor's tiers"},
	{"networks", IS_ARRAY, "an editor's networks, or address spaces"},
	{"for_s", IS_INTEGER, "seconds until it expires (90 days)"},
	{"certificate", IS_STRING, "log in by the client certificate of this SHA-256 fingerprint"},
	{"sso", IS_BOOLEAN, "log in by a proxy that names the user"},
};

static const struct field add_fields[] = {
	{"token", IS_STRING, "with that login: the secret; it is never shown again"},
	TOKEN_FIELDS,
	{"notes", IS_ARRAY, "probable mistakes; dfwctl prints them on stderr"},
};

const struct operation operation_token_add = {
	.name = "token-add",
	.help = "let a user log in to the API, with a role",
	ARGUMENTS(add_arguments),
	RESULT(add_fields),
	.writes = true,
	.run = add_token,
};

static const struct field list_fields[] = {TOKEN_FIELDS};

const struct operation operation_token_list = {
	.name = "token-list",
	.help = "the users that can log in, with their roles",
	RESULT_ARRAY(list_fields),
	.run = list_tokens,
};

static const struct field revoke_arguments[] = {
	{"name", IS_STRING | REQUIRED, "a token's id; or a user, for all of their tokens"},
};

static const struct field revoke_fields[] = {{"revoked", IS_ARRAY, "the ids of the tokens"}};

const struct operation operation_token_revoke = {
	.name = "token-revoke",
	.help = "end a token and its sessions, on all hosts",
	ARGUMENTS(revoke_arguments),
	RESULT(revoke_fields),
	.writes = true,
	.run = revoke_tokens,
};
