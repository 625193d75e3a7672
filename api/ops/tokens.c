// SPDX-License-Identifier: GPL-2.0
/* Adds, lists and revokes the tokens by which users log in to the API. */
#include <ctype.h>
#include <limits.h>
#include <time.h>

#include "api/control/audit_log.h"
#include "api/control/request.h"
#include "api/model/bundle.h"
#include "api/store/tokens.h"
#include "clock.h"
#include "instance.h"
#include "policy/language/model.h"
#include "tokens.h"

#define DEFAULT_SECONDS (90 * 86400)
#define SECONDS_MAX	(3650 * 86400)
#define SCOPE_NAMES_MAX 64 /* an editor's tiers, and also its networks */
#define USER_NAME_MAX	64
#define POLL_MS		50
#define SPREAD_NS	3000000000ULL /* the wait for the other hosts */
#define LETTERS		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

RECORD_DEFINE(token_info, TOKEN_INFO_FIELDS);
RECORD_DEFINE(token_add_arguments, TOKEN_ADD_ARGUMENTS_FIELDS);
RECORD_DEFINE(new_token, NEW_TOKEN_FIELDS);
RECORD_DEFINE(token_revoke_arguments, TOKEN_REVOKE_ARGUMENTS_FIELDS);
RECORD_DEFINE(revoked_tokens, REVOKED_TOKENS_FIELDS);
RECORD_DEFINE(token_store_arguments, TOKEN_STORE_ARGUMENTS_FIELDS);
RECORD_DEFINE(token_drop_arguments, TOKEN_DROP_ARGUMENTS_FIELDS);
RECORD_DEFINE(token_query, TOKEN_QUERY_FIELDS);
RECORD_DEFINE(host_tokens, HOST_TOKENS_FIELDS);

static int ask_dfwsyncd(const char *instance, const char *id, struct arena *arena,
			struct host_tokens *known)
{
	const struct dfw_context here = {.instance = instance,
					 .local = true,
					 .reply = arena_take_json(arena, json_object())};
	const struct token_query query = {id};
	struct token_records_answers answers;
	int r = operation_gather(token_records, &here, arena, &query, &answers);

	if (r < 0)
		return r;
	*known = *answers.items[0].result;
	return 0;
}

int tokens_read(const char *instance, const char *id, struct arena *arena,
		struct host_tokens *known)
{
	char path[PATH_MAX];
	int r;

	*known = (struct host_tokens){};
	if (in_cluster(instance))
		return ask_dfwsyncd(instance, id, arena, known);
	if (access(state_path(instance, NULL, path), F_OK) < 0 && errno == ENOENT)
		return fail(-EIO, "there is no instance '%s'", instance);
	r = saved_tokens_of(instance, id, arena, &known->tokens);
	if (r < 0)
		return r;
	known->is_operator = true;
	known->informed = true;
	return 0;
}

/* Returns a token as the operations show it, which is without the hash of its secret. */
static struct token_info describe_token(struct arena *arena, const char *id,
					const struct stored_token *token)
{
	char until[32];
	struct token_info info = {
		.id = id,
		.name = token->name,
		.role = token->role,
		.tiers = token->tiers,
		.networks = token->networks,
		.login = token->login,
		.expires = arena_strdup(arena, time_text(token->expires, until)),
		.state = token_state(token),
		.added_by = token->added_by,
	};

	if (token->login == LOGIN_BY_CERTIFICATE)
		info.certificate = token->hash;
	return info;
}

/* What the hosts of the cluster have said about one token. */
struct token_poll {
	struct string_list having;
	struct string_list lacking;
	const json_t *missing; /* the hosts that have not answered, as in a reply */
	const char *error;     /* why no host could be asked, or NULL */
};

static struct token_poll poll_hosts(const char *instance, struct arena *arena, const char *id)
{
	const struct dfw_context all = {.instance = instance,
					.reply = arena_take_json(arena, json_object())};
	const struct token_query query = {id};
	struct token_records_answers answers;
	int r = operation_gather(token_records, &all, arena, &query, &answers);
	struct token_poll poll = {.missing = json_object_get(all.reply, "missing")};

	if (r < 0)
		poll.error = arena_strdup(arena, failure_text(r));
	list_for_each (answer, &answers) {
		if (token_find(&answer->result->tokens, id))
			*list_push(arena, &poll.having) = answer->origin.host;
		else
			*list_push(arena, &poll.lacking) = answer->origin.host;
	}
	return poll;
}

/* Waits a few seconds at most until all hosts that answer know the new token. */
static void await_addition(const char *instance, struct arena *arena, const char *id)
{
	const uint64_t end_ns = monotonic_ns() + SPREAD_NS;

	while (poll_hosts(instance, arena, id).lacking.nr && monotonic_ns() < end_ns)
		sleep_ms(POLL_MS);
}

/* Waits a few seconds at most until all hosts refuse the token. The reply names the others. */
static void await_revocation(const struct dfw_context *context, struct arena *arena, const char *id)
{
	const uint64_t end_ns = monotonic_ns() + SPREAD_NS;
	struct token_poll poll = poll_hosts(context->instance, arena, id);
	const json_t *absent;
	size_t i;

	while (poll.having.nr && monotonic_ns() < end_ns) {
		sleep_ms(POLL_MS);
		poll = poll_hosts(context->instance, arena, id);
	}
	if (poll.error)
		reply_lacks(context, NULL, poll.error);
	list_for_each (host, &poll.having)
		reply_lacks(context, *host, "still accepts the token");
	json_array_foreach (poll.missing, i, absent)
		reply_lacks(context, json_text(absent, "host"),
			    "accepts the token until it reaches another host");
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

/* Checks that the tiers, the networks and the login suit the role. Returns 0 or fail(). */
static int check_role(const struct token_add_arguments *arguments)
{
	const struct string_list *tiers = &arguments->tiers, *networks = &arguments->networks;
	const bool is_editor = arguments->role == USER_EDITOR;
	const bool has_scope = tiers->nr || networks->nr;

	if (is_editor != has_scope)
		return fail(-EINVAL,
			    "an editor needs tiers or networks, and no other role has any");
	if (tiers->nr > SCOPE_NAMES_MAX || networks->nr > SCOPE_NAMES_MAX)
		return fail(-EINVAL, "an editor has at most %d tiers and as many networks",
			    SCOPE_NAMES_MAX);
	for (size_t i = 0; i < tiers->nr; i++)
		if (!is_plain_name(tiers->items[i], "_.-", MODEL_MAX_NAME))
			return fail(-EINVAL, "tiers[%zu]: is not the name of a tier", i);
	for (size_t i = 0; i < networks->nr; i++)
		if (!policy_network_valid(networks->items[i]))
			return fail(-EINVAL, "networks[%zu]: is not the name of a network", i);
	if (arguments->role == USER_PROXY && !arguments->certificate)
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

static bool has_same_login(const struct stored_token *a, const struct stored_token *b)
{
	if (a->login != b->login)
		return false;
	if (a->login == LOGIN_BY_SSO)
		return streq(a->name, b->name);
	return streq(a->hash, b->hash);
}

/* A certificate, or a name from a proxy, must stand for one token. Returns 0 or fail(). */
static int check_login_unique(const char *instance, struct arena *arena,
			      const struct stored_token *token)
{
	struct host_tokens known;
	int r = tokens_read(instance, NULL, arena, &known);

	if (r < 0)
		return r;
	list_for_each (other, &known.tokens)
		if (has_same_login(&other->value, token) &&
		    token_state(&other->value) == TOKEN_VALID)
			return fail(-EEXIST, "token %s has this login already: revoke it first",
				    other->key);
	return 0;
}

/* Returns a sentence for each of the named tiers that is missing, or decides at all vports. */
static struct string_list tier_notes(const char *instance, struct arena *arena,
				     const struct string_list *names)
{
	_cleanup_policy_ struct policy *policy = policy_enforced(instance, 0);
	struct string_list notes = {};

	list_for_each (name, names) {
		const struct tier *tier = NULL;

		for (size_t i = 0; policy && i < policy->tiers.nr; i++)
			if (streq(policy->tiers.items[i]->name, *name))
				tier = policy->tiers.items[i];
		if (!tier)
			*list_push(arena, &notes) =
				arena_printf(arena, "tier %s is not in the policy", *name);
		else if (!tier->applied_to.nr)
			*list_push(arena, &notes) =
				arena_printf(arena,
					     "tier %s has no applied-to, so this editor's rules "
					     "decide at every vport",
					     *name);
	}
	return notes;
}

/* Sets the token's login method and hash. Writes a new `secret` if that method needs one. */
static int choose_login(struct arena *arena, const struct token_add_arguments *arguments,
			struct stored_token *token, char secret[TOKEN_HASH_LEN + 1])
{
	char *hash = arena_alloc(arena, TOKEN_HASH_LEN + 1);
	int r;

	token->hash = hash;
	if (arguments->sso) {
		token->login = LOGIN_BY_SSO;
		return 0;
	}
	if (arguments->certificate) {
		token->login = LOGIN_BY_CERTIFICATE;
		return read_fingerprint(arguments->certificate, hash);
	}
	r = token_random(secret, TOKEN_HASH_LEN);
	if (r < 0)
		return r;
	token->login = LOGIN_BY_TOKEN;
	token_hash(secret, TOKEN_HASH_LEN, hash);
	return 0;
}

/* Checks the arguments, and makes *token from them. Returns 0 or fail(). */
static int make_token(struct arena *arena, const struct token_add_arguments *arguments,
		      struct stored_token *token, char secret[TOKEN_HASH_LEN + 1])
{
	const int64_t seconds = arguments->for_s.set ? arguments->for_s.value : DEFAULT_SECONDS;
	int r;

	if (!is_plain_name(arguments->name, "_.-+@", USER_NAME_MAX))
		return fail(-EINVAL, "name: must be 1 to %d letters, digits and \"_.-+@\"",
			    USER_NAME_MAX);
	if (seconds < 1 || seconds > SECONDS_MAX)
		return fail(-EINVAL, "a token lasts from a second to 3650 days");
	if (arguments->sso && arguments->certificate)
		return fail(-EINVAL, "a certificate and single sign-on exclude each other");
	r = check_role(arguments);
	if (r < 0)
		return r;
	*token = (struct stored_token){
		.name = arguments->name,
		.role = arguments->role,
		.tiers = arguments->tiers,
		.networks = arguments->networks,
		.expires = time(NULL) + seconds,
		.added_by = audit_user(),
	};
	return choose_login(arena, arguments, token, secret);
}

static int add_token(const struct dfw_context *context, struct arena *arena,
		     const struct token_add_arguments *arguments, struct new_token *result)
{
	char *id = arena_alloc(arena, TOKEN_ID_LEN + 1);
	struct token_store_arguments store = {.id = id, .name = arguments->name};
	char secret[TOKEN_HASH_LEN + 1] = "";
	struct empty stored;
	int r;

	r = make_token(arena, arguments, &store.token, secret);
	if (r < 0)
		return r;
	r = token_random(id, TOKEN_ID_LEN);
	if (r < 0)
		return r;
	r = check_login_unique(context->instance, arena, &store.token);
	if (r < 0)
		return r;
	r = operation_invoke(token_store, context, arena, &store, &stored);
	if (r < 0)
		return r;
	if (in_cluster(context->instance))
		await_addition(context->instance, arena, id);
	result->info = describe_token(arena, id, &store.token);
	if (arguments->tiers.nr)
		result->notes = tier_notes(context->instance, arena, &arguments->tiers);
	if (store.token.login == LOGIN_BY_TOKEN)
		result->token = arena_printf(arena, TOKEN_PREFIX "%s_%s", id, secret);
	return 0;
}
OPERATION_RUNS(token_add, add_token);

/* ---- token-list, token-revoke ---------------------------------------------------------------- */

static int compare_names(const void *a, const void *b)
{
	const struct token_info *left = a, *right = b;

	return strcmp(left->name, right->name);
}

static int list_tokens(const struct dfw_context *context, struct arena *arena,
		       const struct empty *arguments, struct token_info_list *result)
{
	struct host_tokens known;
	int r = tokens_read(context->instance, NULL, arena, &known);

	(void)arguments;
	if (r < 0)
		return r;
	list_for_each (entry, &known.tokens)
		*list_push(arena, result) = describe_token(arena, entry->key, &entry->value);
	list_sort(result, compare_names);
	return 0;
}
OPERATION_RUNS(token_list, list_tokens);

/* Removes the token with an id, or all tokens of a user. */
static int revoke_tokens(const struct dfw_context *context, struct arena *arena,
			 const struct token_revoke_arguments *arguments,
			 struct revoked_tokens *result)
{
	struct string_list *revoked = &result->revoked;
	struct host_tokens known;
	int r = tokens_read(context->instance, NULL, arena, &known);

	if (r < 0)
		return r;
	list_for_each (entry, &known.tokens) {
		const struct token_drop_arguments drop = {
			.id = entry->key, .name = entry->value.name, .who = audit_user()};
		struct empty dropped;

		if (!streq(drop.id, arguments->name) && !streq(drop.name, arguments->name))
			continue;
		r = operation_invoke(token_drop, context, arena, &drop, &dropped);
		if (r < 0)
			return r;
		*list_push(arena, revoked) = drop.id;
	}
	if (!revoked->nr)
		return fail(-EINVAL, "there is no token with the name or id \"%s\"",
			    arguments->name);
	/* A host applies the revocations in their order, so the last one stands for all. */
	if (in_cluster(context->instance))
		await_revocation(context, arena, revoked->items[revoked->nr - 1]);
	return 0;
}
OPERATION_RUNS(token_revoke, revoke_tokens);

/* ---- The rows -------------------------------------------------------------------------------- */

const struct operation operation_token_store = {
	.name = "token-store",
	.signature = signature_of_token_store,
	.audited_as = "token-add",
	.writes = true,
	.runner = IN_EITHER,
};

const struct operation operation_token_drop = {
	.name = "token-drop",
	.signature = signature_of_token_drop,
	.audited_as = "token-revoke",
	.writes = true,
	.runner = IN_EITHER,
};

/* Any host may ask, since each has the same tokens in its copy of the cluster log. */
const struct operation operation_token_records = {
	.name = "token-records",
	.signature = signature_of_token_records,
	.route = ROUTE_ALL,
	.allowed_hosts = ANY_HOST,
	.runner = IN_DFWSYNCD,
};

const struct operation operation_token_add = {
	.name = "token-add",
	.signature = signature_of_token_add,
	.help = "let a user log in to the API, with a role",
	.writes = true,
	.run = stub_token_add,
};

const struct operation operation_token_list = {
	.name = "token-list",
	.signature = signature_of_token_list,
	.help = "the users that can log in, with their roles",
	.run = stub_token_list,
};

const struct operation operation_token_revoke = {
	.name = "token-revoke",
	.signature = signature_of_token_revoke,
	.help = "end a token and its sessions, on all hosts",
	.writes = true,
	.run = stub_token_revoke,
};
