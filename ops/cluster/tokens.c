// SPDX-License-Identifier: GPL-2.0
/* Adds, lists and revokes the tokens by which users log in to the API. */
#include <ctype.h>
#include <limits.h>
#include <time.h>

#include "libdfw/control/audit_log.h"
#include "libdfw/model/policy/bundle.h"
#include "libdfw/store/tokens.h"
#include "ops/groups/changes.h"
#include "ops/policy/policy.h"
#include "ops/rpc/instance.h"
#include "policy/language/model.h"
#include "ops/cluster/tokens.h"

#define DEFAULT_SECONDS (90 * 86400)
#define SECONDS_MAX	(3650 * 86400)
#define SCOPE_NAMES_MAX 64 /* maximum number of tiers, and of networks, in an editor's token */
#define USER_NAME_MAX	64
#define GROUP_NAME_MAX	255
#define SPREAD_MS	3000 /* how long to wait for a change to reach the hosts */
#define DELEGATE_TRIES	8
#define LETTERS		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

RECORD_DEFINE(token_info, TOKEN_INFO_FIELDS);
RECORD_DEFINE(token_add_arguments, TOKEN_ADD_ARGUMENTS_FIELDS);
RECORD_DEFINE(new_token, NEW_TOKEN_FIELDS);
RECORD_DEFINE(token_revoke_arguments, TOKEN_REVOKE_ARGUMENTS_FIELDS);
RECORD_DEFINE(revoked_tokens, REVOKED_TOKENS_FIELDS);
RECORD_DEFINE(resumed_tokens, RESUMED_TOKENS_FIELDS);
RECORD_DEFINE(token_store_arguments, TOKEN_STORE_ARGUMENTS_FIELDS);
RECORD_DEFINE(token_drop_arguments, TOKEN_DROP_ARGUMENTS_FIELDS);
RECORD_DEFINE(token_query, TOKEN_QUERY_FIELDS);
RECORD_DEFINE(logged_tokens, LOGGED_TOKENS_FIELDS);

/* Whether a token is still valid. A host's local tokens end when it joins a cluster, and the
 * cluster's when it leaves. */
static bool token_holds(const struct logged_tokens *logged, const struct stored_token_entry *entry)
{
	if (logged->ids)
		return string_list_has(logged->ids, entry->key);
	return !entry->value.of_cluster;
}

int tokens_read(const char *instance, const char *id, struct arena *arena,
		struct host_tokens *known)
{
	const struct dfw_context here = {.instance = instance,
					 .reply = arena_take_json(arena, json_object())};
	const struct token_query query = {id};
	struct stored_token_map saved;
	struct logged_tokens logged;
	size_t nr_suspended = 0;
	int r;

	*known = (struct host_tokens){};
	r = instance_check_state(instance);
	if (r < 0)
		return r;
	r = operation_invoke(token_check, &here, arena, &query, &logged);
	if (r < 0)
		return r;
	r = saved_tokens_of(instance, id, arena, &saved);
	if (r == 0 && !id)
		r = suspended_tokens_of(instance, arena, &known->suspended);
	if (r < 0)
		return r;
	list_for_each (entry, &saved) {
		entry->value.is_void = string_list_has(&logged.void_ids, entry->key);
		if (token_holds(&logged, entry))
			*list_push(arena, &known->tokens) = *entry;
	}
	known->is_operator = !logged.plain_host;
	known->informed = !logged.uninformed;
	list_for_each (entry, &known->suspended)
		if (logged.ids && string_list_has(logged.ids, entry->key))
			nr_suspended++;
	known->incomplete = logged.ids && logged.ids->nr > known->tokens.nr + nr_suspended;
	return 0;
}

/* Reads all tokens for a command. Its reply is incomplete if this host's dfwd lacks some. */
static int read_all_tokens(const struct dfw_context *context, struct arena *arena,
			   struct host_tokens *known)
{
	const struct dfw_context here = {
		.instance = context->instance, .local = true, .reply = context->reply};
	int r = tokens_read(context->instance, NULL, arena, known);

	if (r < 0 || !known->incomplete)
		return r;
	wait_for_change(&here, (struct awaited_change){.tokens = true}, SPREAD_MS);
	return tokens_read(context->instance, NULL, arena, known);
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
		.group = token->group,
		.expires = arena_strdup(arena, time_text(token->expires, until)),
		.state = token_state(token),
		.added_by = token->added_by,
	};

	if (token->login == LOGIN_BY_CERTIFICATE)
		info.certificate = token->hash;
	return info;
}

/* ---- Changes --------------------------------------------------------------------------------- */

/* Appends token changes to the cluster log. This comes before telling dfwd, because the log refuses
 * a host without the operator role. Once logged, the change reaches dfwd even if the direct request
 * fails. */
static int publish_tokens(const struct dfw_context *context, struct arena *arena,
			  struct token_update *update, struct published_change *published)
{
	const struct state_change change = {.tokens = update, .who = audit_user(context->user)};

	return operation_invoke(change_publish, context, arena, &change, published);
}

static int store_token(const struct dfw_context *context, struct arena *arena,
		       struct token_store_arguments *store)
{
	const struct dfw_context all = {.instance = context->instance,
					.reply = arena_take_json(arena, json_object())};
	struct awaited_change awaited = {.tokens = true};
	struct token_update update = {};
	struct empty stored;
	int r;

	*list_push(arena, &update.added) = (struct stored_token_entry){store->id, store->token};
	r = publish_tokens(context, arena, &update, &awaited.published);
	if (r < 0)
		return r;
	store->token.of_cluster = awaited.published.entry != NULL;
	r = operation_invoke(token_store, context, arena, store, &stored);
	if (r < 0 && !awaited.published.entry)
		return r;
	/* An unreachable host is no failure: it learns the token when it returns. */
	wait_for_change(&all, awaited, SPREAD_MS);
	return 0;
}

/* Ends the tokens. The reply names the hosts that may still accept them. */
static int drop_tokens(const struct dfw_context *context, struct arena *arena,
		       const struct token_drop_arguments_list *drops, struct token_update *update)
{
	const struct dfw_context all = {.instance = context->instance,
					.reply = arena_take_json(arena, json_object())};
	struct awaited_change awaited = {};
	const json_t *absent;
	size_t i;
	int r = publish_tokens(context, arena, update, &awaited.published);

	list_for_each (drop, drops)
		if (r == 0)
			r = operation_invoke(token_drop, context, arena, drop, &(struct empty){});
	if (r < 0 && !awaited.published.entry)
		return r;
	wait_for_change(&all, awaited, SPREAD_MS);
	reply_needs_all_hosts(&all);
	json_array_foreach (json_object_get(all.reply, "missing"), i, absent)
		reply_lacks(context, json_text(absent, "host"),
			    "accepts the token until it reaches another host");
	return 0;
}

/* ---- token-add ------------------------------------------------------------------------------- */

/* Whether the text has 1 to `most` characters, each a letter, a digit or one of `marks`, and begins
 * with a letter or digit. */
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
	if (a->login == LOGIN_BY_OIDC)
		return streq(a->group, b->group);
	return streq(a->hash, b->hash);
}

/* Checks that no valid token has the same certificate, single sign-on name or group. Returns 0 or
 * fail(). */
static int check_login_unique(const struct dfw_context *context, struct arena *arena,
			      const struct stored_token *token)
{
	struct host_tokens known;
	int r = read_all_tokens(context, arena, &known);

	if (r < 0)
		return r;
	list_for_each (other, &known.tokens)
		if (has_same_login(&other->value, token) &&
		    token_state(&other->value) == TOKEN_VALID)
			return fail(-EEXIST, "token %s has this login already: revoke it first",
				    other->key);
	return 0;
}

/* Returns a warning for each named tier that is missing from the policy, or applies to all
 * vports. */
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
	if (arguments->group) {
		token->login = LOGIN_BY_OIDC;
		token->group = arguments->group;
		return 0;
	}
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

static int check_group(const struct token_add_arguments *arguments)
{
	const char *group = arguments->group;

	if (!group)
		return 0;
	if (arguments->sso || arguments->certificate)
		return fail(-EINVAL, "a group logs in neither by a certificate nor by a proxy");
	if (!*group || strlen(group) > GROUP_NAME_MAX)
		return fail(-EINVAL, "group: must have 1 to %d bytes", GROUP_NAME_MAX);
	for (; *group; group++)
		if (iscntrl((unsigned char)*group))
			return fail(-EINVAL, "group: has a control character");
	return 0;
}

static int64_t lifetime_s(const struct token_add_arguments *arguments)
{
	if (arguments->for_s.set)
		return arguments->for_s.value;
	/* A token for an OpenID group gets the longest lifetime: it has no secret that could leak,
	 * and the provider controls who is in the group. */
	if (arguments->group)
		return SECONDS_MAX;
	return DEFAULT_SECONDS;
}

/* Checks the arguments, and makes *token from them. Returns 0 or fail(). */
static int make_token(struct arena *arena, const struct token_add_arguments *arguments,
		      struct stored_token *token, char secret[TOKEN_HASH_LEN + 1])
{
	const int64_t seconds = lifetime_s(arguments);
	int r;

	if (!is_plain_name(arguments->name, "_.-+@", USER_NAME_MAX))
		return fail(-EINVAL, "name: must be 1 to %d letters, digits and \"_.-+@\"",
			    USER_NAME_MAX);
	if (seconds < 1 || seconds > SECONDS_MAX)
		return fail(-EINVAL, "a token's lifetime must be between 1 second and 3650 days");
	if (arguments->sso && arguments->certificate)
		return fail(-EINVAL, "a certificate and single sign-on are mutually exclusive");
	r = check_role(arguments);
	if (r == 0)
		r = check_group(arguments);
	if (r < 0)
		return r;
	*token = (struct stored_token){
		.name = arguments->name,
		.role = arguments->role,
		.tiers = arguments->tiers,
		.networks = arguments->networks,
		.expires = time(NULL) + seconds,
		.is_brief = (int64_t)seconds <= TOKEN_WARNING_S,
	};
	return choose_login(arena, arguments, token, secret);
}

static int delegate_tiers(const struct dfw_context *context, struct arena *arena,
			  const struct stored_token *token)
{
	struct dfw_context quiet = *context;
	int r = -ESTALE;

	quiet.reply = arena_take_json(arena, json_object());
	quiet.each = NULL;
	for (int i = 0; i < DELEGATE_TRIES && r == -ESTALE; i++)
		r = policy_delegate(&quiet, arena, token);
	if (r < 0)
		return fail(r, "the editor's tiers cannot be delegated: %s", failure_text(r));
	return 0;
}

static int add_token(const struct dfw_context *context, struct arena *arena,
		     const struct token_add_arguments *arguments, struct new_token *result)
{
	char *id = arena_alloc(arena, TOKEN_ID_LEN + 1);
	struct token_store_arguments store = {.id = id, .name = arguments->name};
	char secret[TOKEN_HASH_LEN + 1] = "";
	int r;

	r = make_token(arena, arguments, &store.token, secret);
	if (r < 0)
		return r;
	store.token.added_by = audit_user(context->user);
	r = token_random(id, TOKEN_ID_LEN);
	if (r < 0)
		return r;
	r = check_login_unique(context, arena, &store.token);
	if (r == 0 && store.token.role == USER_EDITOR)
		r = delegate_tiers(context, arena, &store.token);
	if (r < 0)
		return r;
	r = store_token(context, arena, &store);
	if (r < 0)
		return r;
	result->info = describe_token(arena, id, &store.token);
	if (arguments->tiers.nr)
		result->notes = tier_notes(context->instance, arena, &arguments->tiers);
	if (store.token.login == LOGIN_BY_TOKEN)
		result->token = arena_printf(arena, TOKEN_PREFIX "%s_%s", id, secret);
	return 0;
}
OPERATION_RUNS(token_add, add_token);

/* ---- token-list, token-revoke, token-resume -------------------------------------------------- */

static int compare_names(const void *a, const void *b)
{
	const struct token_info *left = a, *right = b;

	return strcmp(left->name, right->name);
}

static int list_tokens(const struct dfw_context *context, struct arena *arena,
		       const struct empty *arguments, struct token_info_list *result)
{
	struct host_tokens known;
	int r = read_all_tokens(context, arena, &known);

	(void)arguments;
	if (r < 0)
		return r;
	list_for_each (entry, &known.tokens)
		*list_push(arena, result) = describe_token(arena, entry->key, &entry->value);
	list_for_each (entry, &known.suspended) {
		struct token_info *info = list_push(arena, result);

		*info = describe_token(arena, entry->key, &entry->value);
		if (info->state == TOKEN_VALID)
			info->state = TOKEN_SUSPENDED;
	}
	list_sort(result, compare_names);
	return 0;
}
OPERATION_RUNS(token_list, list_tokens);

static bool is_named(const struct stored_token_entry *token, const char *name)
{
	return streq(token->key, name) || streq(token->value.name, name);
}

/* Removes the token with an id, or all tokens of a user. */
static int revoke_tokens(const struct dfw_context *context, struct arena *arena,
			 const struct token_revoke_arguments *arguments,
			 struct revoked_tokens *result)
{
	struct token_drop_arguments_list drops = {};
	struct token_update update = {};
	struct host_tokens known;
	int r = read_all_tokens(context, arena, &known);

	if (r < 0)
		return r;
	list_for_each (entry, &known.suspended)
		*list_push(arena, &known.tokens) = *entry;
	list_for_each (entry, &known.tokens) {
		const struct token_drop_arguments drop = {.id = entry->key,
							  .name = entry->value.name};

		if (!is_named(entry, arguments->name))
			continue;
		*list_push(arena, &drops) = drop;
		*list_push(arena, &update.revoked) = drop.id;
	}
	if (!drops.nr)
		return fail(-EINVAL, "there is no token with the name or id \"%s\"",
			    arguments->name);
	result->revoked = update.revoked;
	return drop_tokens(context, arena, &drops, &update);
}
OPERATION_RUNS(token_revoke, revoke_tokens);

/* Adds suspended tokens again, under their ids, so that their secrets serve again. */
static int resume_tokens(const struct dfw_context *context, struct arena *arena,
			 const struct token_revoke_arguments *arguments,
			 struct resumed_tokens *result)
{
	struct host_tokens known;
	int r = read_all_tokens(context, arena, &known);

	if (r < 0)
		return r;
	list_for_each (entry, &known.suspended) {
		struct token_store_arguments store = {
			.id = entry->key, .name = entry->value.name, .token = entry->value};

		if (!is_named(entry, arguments->name))
			continue;
		r = check_login_unique(context, arena, &store.token);
		if (r == 0)
			r = store_token(context, arena, &store);
		if (r < 0)
			return r;
		*list_push(arena, &result->resumed) = entry->key;
	}
	if (!result->resumed.nr)
		return fail(-EINVAL, "this host has no suspended token with the name or id \"%s\"",
			    arguments->name);
	return 0;
}
OPERATION_RUNS(token_resume, resume_tokens);

/* ---- The rows -------------------------------------------------------------------------------- */

const struct operation operation_token_store = {
	.name = "token-store",
	.signature = signature_of_token_store,
	.audited_as = "token-add",
	.writes = true,
	.runner = IN_DFWD,
};

const struct operation operation_token_drop = {
	.name = "token-drop",
	.signature = signature_of_token_drop,
	.audited_as = "token-revoke",
	.writes = true,
	.runner = IN_DFWD,
};

const struct operation operation_token_check = {
	.name = "token-check",
	.signature = signature_of_token_check,
	.runner = IN_DFWSYNCD,
	.cluster_only = true,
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
	.help = "revoke a token and its sessions, on all hosts",
	.writes = true,
	.run = stub_token_revoke,
};

const struct operation operation_token_resume = {
	.name = "token-resume",
	.signature = signature_of_token_resume,
	.help = "make a token valid again that a restore has suspended",
	.writes = true,
	.run = stub_token_resume,
};
