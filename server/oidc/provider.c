// SPDX-License-Identifier: GPL-2.0
/* Talks to the OpenID provider: reads its metadata, begins a login, and redeems a code. Nothing is
 * cached, so a change of the provider's keys takes effect at the next login. */
#include <sodium.h>
#include <time.h>

#include "common/system/http_client.h"
#include "server/oidc/id_token.h"
#include "server/oidc/provider.h"

#define TIMEOUT_MS	   15000
#define ANSWER_BYTES	   (256 << 10)
#define DEFAULT_INTERVAL_S 5 /* RFC 8628, 3.2 */
#define DEVICE_GRANT	   "urn:ietf:params:oauth:grant-type:device_code"

/* The part of the discovery document that dfw uses (OpenID Connect Discovery 1.0, 3). */
#define PROVIDER_METADATA_FIELDS(F)                                                           \
	F(string, issuer, OPERATOR, "must be the configured one", .required = true)           \
	F(string, authorization_endpoint, OPERATOR, "its login page", .required = true)       \
	F(string, token_endpoint, OPERATOR, "redeems codes", .required = true)                \
	F(string, jwks_uri, OPERATOR, "its public keys", .required = true)                    \
	F(optional_string, userinfo_endpoint, OPERATOR, "has further claims")                 \
	F(optional_string, device_authorization_endpoint, OPERATOR, "begins the device flow") \
	F(string_list, scopes_supported, OPERATOR, "its scopes")                              \
	F(string_list, auth_methods, OPERATOR, "how a client may send its secret",            \
	  .key = "token_endpoint_auth_methods_supported")
RECORD_DECLARE(provider_metadata, PROVIDER_METADATA_FIELDS);

RECORD_DEFINE(provider_metadata, PROVIDER_METADATA_FIELDS);
RECORD_DEFINE(oidc_verdict, OIDC_VERDICT_FIELDS);

struct provider {
	const struct oidc_config *config;
	struct arena *arena;
	struct provider_metadata metadata;
	const char *form; /* the parameters of the next request, URL-encoded */
	long status;	  /* the HTTP status of the last answer */
};

/* ---- Requests -------------------------------------------------------------------------------- */

static const char *base64(struct arena *arena, const void *data, size_t bytes, int variant)
{
	const size_t size = sodium_base64_encoded_len(bytes, variant);

	return sodium_bin2base64(arena_alloc(arena, size), size, data, bytes, variant);
}

/* Returns the SHA-256 of the two texts in base64url. */
static const char *digest(struct arena *arena, const char *prefix, const char *text)
{
	const char *both = arena_printf(arena, "%s%s", prefix, text);
	uint8_t hash[crypto_hash_sha256_BYTES];

	crypto_hash_sha256(hash, (const uint8_t *)both, strlen(both));
	return base64(arena, hash, sizeof(hash), sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

static void add_parameter(struct provider *provider, const char *name, const char *value)
{
	const char *form = string_or(provider->form, "");

	provider->form = arena_printf(provider->arena, "%s%s%s=%s", form, form[0] ? "&" : "", name,
				      http_escape(provider->arena, value));
}

static int check_https(const char *url)
{
	if (!is_https_url(url))
		return fail(-EIO, "the OpenID provider names a URL without HTTPS: %.200s", url);
	return 0;
}

/* Gets a JSON object, or posts `form` for one. `authorization` and `form` may be NULL. An OAuth
 * error (RFC 6749, 5.2) gives -EACCES, and also sets *answer. */
static int fetch(struct provider *provider, const char *url, const char *authorization,
		 const char *form, json_t **answer)
{
	const char *origin, *path;
	const struct http_config config = {
		.urls = &origin,
		.nr_urls = 1,
		.ca_pem = provider->config->ca,
		.system_cas = true,
		.use_proxy = true,
		.posts_forms = true,
		.connect_ms = TIMEOUT_MS,
		.longest = ANSWER_BYTES,
	};
	struct http *http = NULL;
	struct http_result result;
	int r = check_https(url);

	if (r < 0)
		return r;
	path = strchrnul(url + strlen("https://"), '/');
	origin = arena_copy(provider->arena, url, (size_t)(path - url));
	if (http_open(&config, &http) < 0)
		return -EIO;
	http_authorize(http, authorization);
	result = http_fetch(http, path, form, TIMEOUT_MS, provider->arena);
	http_close(http);
	provider->status = result.status;
	if (result.error)
		return fail(-EIO, "cannot reach the OpenID provider: %s: %s", url, result.text);
	*answer = arena_take_json(provider->arena, json_loadb(result.body, result.nr, 0, NULL));
	if (form && json_text(*answer, "error"))
		return fail(-EACCES, "the OpenID provider refuses: %.64s (%.200s)",
			    json_text(*answer, "error"),
			    json_text_or(*answer, "error_description", "no details"));
	if (result.status != 200 || !json_is_object(*answer))
		return fail(-EIO, "%s: unexpected answer, with the status %ld", url, result.status);
	return 0;
}

/* Whether the provider may have refused a request because it found no client in it. */
static bool misses_client(const struct provider *provider, const json_t *answer)
{
	const char *error = json_text(answer, "error");

	if (!error)
		return provider->status == 400 || provider->status == 401;
	return streq(error, "invalid_request") || streq(error, "invalid_client");
}

/* Posts the parameters with the client's id and secret in a header. Okta refuses an id in the body
 * beside it. The device flow of some other providers needs one there, so they are asked again. */
static int post_with_header(struct provider *provider, const char *url, json_t **answer)
{
	const struct oidc_config *config = provider->config;
	struct arena *arena = provider->arena;
	const char *pair = arena_printf(arena, "%s:%s", http_escape(arena, config->client_id),
					http_escape(arena, config->secret));
	const char *header =
		arena_printf(arena, "Basic %s",
			     base64(arena, pair, strlen(pair), sodium_base64_VARIANT_ORIGINAL));
	int r = fetch(provider, url, header, provider->form, answer);
	const char *refusal;

	if (r == 0 || !misses_client(provider, *answer))
		return r;
	refusal = arena_strdup(arena, failure_text(r));
	add_parameter(provider, "client_id", config->client_id);
	r = fetch(provider, url, header, provider->form, answer);
	if (r < 0 && !streq(refusal, failure_text(r)))
		return fail(r, "%s; with client_id in the body, %s", refusal, failure_text(r));
	return r;
}

/* Posts the parameters with the client's id, and its secret if it has one (RFC 6749, 2.3.1). */
static int post_as_client(struct provider *provider, const char *url, json_t **answer)
{
	const struct string_list *methods = &provider->metadata.auth_methods;
	const bool takes_header = !methods->nr || string_list_has(methods, "client_secret_basic");
	const struct oidc_config *config = provider->config;

	if (config->secret && takes_header)
		return post_with_header(provider, url, answer);
	add_parameter(provider, "client_id", config->client_id);
	if (config->secret)
		add_parameter(provider, "client_secret", config->secret);
	return fetch(provider, url, NULL, provider->form, answer);
}

/* Reads the provider's metadata. */
static int discover(struct provider *provider)
{
	const char *issuer = provider->config->issuer;
	const char *slash = issuer[strlen(issuer) - 1] == '/' ? "" : "/";
	struct arena *arena = provider->arena;
	const char *url =
		arena_printf(arena, "%s%s.well-known/openid-configuration", issuer, slash);
	json_t *document = NULL;
	int r = fetch(provider, url, NULL, NULL, &document);

	if (r < 0)
		return r;
	r = record_decode(provider_metadata, document, arena, &provider->metadata);
	if (r < 0)
		return fail(-EIO, "%s: %s", url, failure_text(r));
	if (!streq(provider->metadata.issuer, issuer))
		return fail(-EIO, "--oidc-issuer is %s, but the provider calls itself %.200s",
			    issuer, provider->metadata.issuer);
	return 0;
}

/* ---- The first step -------------------------------------------------------------------------- */

/* Returns the scopes to ask for. Some providers need "groups", and others refuse it. */
static const char *wanted_scopes(const struct provider *provider)
{
	char *scopes;

	if (!provider->config->scopes) {
		if (string_list_has(&provider->metadata.scopes_supported, "groups"))
			return "openid profile email groups";
		return "openid profile email";
	}
	scopes = arena_printf(provider->arena, "openid,%s", provider->config->scopes);
	for (char *comma = scopes; (comma = strchr(comma, ','));)
		*comma = ' ';
	return scopes;
}

static int begin_in_browser(struct provider *provider, const char *redirect_uri,
			    struct oidc_challenge *challenge)
{
	const char *endpoint = provider->metadata.authorization_endpoint;
	const char separator = strchr(endpoint, '?') ? '&' : '?';

	challenge->state = digest(provider->arena, "state", challenge->verifier);
	add_parameter(provider, "response_type", "code");
	add_parameter(provider, "redirect_uri", redirect_uri);
	add_parameter(provider, "state", challenge->state);
	add_parameter(provider, "nonce", digest(provider->arena, "nonce", challenge->verifier));
	challenge->url = arena_printf(provider->arena, "%s%cclient_id=%s&%s", endpoint, separator,
				      http_escape(provider->arena, provider->config->client_id),
				      provider->form);
	return check_https(endpoint);
}

static int begin_on_device(struct provider *provider, struct oidc_challenge *challenge)
{
	const char *endpoint = provider->metadata.device_authorization_endpoint;
	json_t *answer = NULL;
	int r;

	if (!endpoint)
		return fail(-EACCES, "the OpenID provider lacks the device flow of RFC 8628");
	r = post_as_client(provider, endpoint, &answer);
	if (r < 0)
		return r;
	challenge->url = json_text_or(answer, "verification_uri_complete",
				      json_text(answer, "verification_uri"));
	if (!challenge->url) /* Google's name for it */
		challenge->url = json_text(answer, "verification_url");
	if (!challenge->url)
		return fail(-EIO, "%s: the answer has no verification_uri", endpoint);
	challenge->user_code = json_text_or(answer, "user_code", "");
	challenge->device_code = json_text_or(answer, "device_code", "");
	challenge->expires_s = json_number(answer, "expires_in");
	challenge->interval_s = json_number(answer, "interval");
	if (challenge->interval_s < 1)
		challenge->interval_s = DEFAULT_INTERVAL_S;
	return check_https(challenge->url);
}

int provider_begin(const struct oidc_config *config, const struct oidc_start *start,
		   struct arena *arena, struct oidc_challenge *challenge)
{
	struct provider provider = {.config = config, .arena = arena};
	char *verifier = arena_alloc(arena, TOKEN_HASH_LEN + 1);
	int r = token_random(verifier, TOKEN_HASH_LEN);

	if (r == 0)
		r = discover(&provider);
	if (r < 0)
		return r;
	*challenge = (struct oidc_challenge){.verifier = verifier};
	add_parameter(&provider, "scope", wanted_scopes(&provider));
	add_parameter(&provider, "code_challenge", digest(arena, "", verifier));
	add_parameter(&provider, "code_challenge_method", "S256");
	if (start->redirect_uri)
		return begin_in_browser(&provider, start->redirect_uri, challenge);
	return begin_on_device(&provider, challenge);
}

/* ---- The second step ------------------------------------------------------------------------- */

/* Asks for the name and the groups if the ID token lacks them (OpenID Connect Core 1.0, 5.3). */
static int add_userinfo(struct provider *provider, const char *access_token, json_t *claims)
{
	const char *endpoint = provider->metadata.userinfo_endpoint;
	const bool is_complete = claim_at(claims, provider->config->user_claim) &&
				 claim_at(claims, provider->config->groups_claim);
	json_t *more = NULL;
	int r;

	if (is_complete || !endpoint || !access_token || strpbrk(access_token, "\r\n"))
		return 0;
	r = fetch(provider, endpoint, arena_printf(provider->arena, "Bearer %s", access_token),
		  NULL, &more);
	if (r < 0)
		return r;
	if (!streq(json_text(more, "sub"), json_text(claims, "sub")))
		return fail(-EACCES, "the provider's UserInfo is about another person");
	/* Where both have a claim, at any depth, the ID token's stays. */
	json_object_update_recursive(more, claims);
	json_object_update(claims, more);
	return 0;
}

/* Reads the person from a successful answer of the token endpoint. */
static int read_person(struct provider *provider, const json_t *tokens, const char *nonce,
		       struct oidc_person *person)
{
	const struct oidc_config *config = provider->config;
	const struct id_token_terms terms = {config->issuer, config->client_id, nonce, time(NULL)};
	json_t *keys = NULL, *claims = NULL;
	int r = fetch(provider, provider->metadata.jwks_uri, NULL, NULL, &keys);

	if (r == 0)
		r = id_token_verify(json_text_or(tokens, "id_token", ""), keys, &terms, &claims);
	if (r < 0)
		return r;
	arena_take_json(provider->arena, claims);
	r = add_userinfo(provider, json_text(tokens, "access_token"), claims);
	if (r < 0)
		return r;
	return person_of_claims(claims, config->user_claim, config->groups_claim, provider->arena,
				person);
}

int provider_finish(const struct oidc_config *config, const struct oidc_proof *proof,
		    struct arena *arena, struct oidc_verdict *verdict)
{
	struct provider provider = {.config = config, .arena = arena};
	const char *nonce = NULL, *oauth_code;
	json_t *tokens = NULL;
	int r = discover(&provider);

	if (r < 0)
		return r;
	add_parameter(&provider, "code_verifier", proof->verifier);
	if (proof->redirect_uri) {
		add_parameter(&provider, "grant_type", "authorization_code");
		add_parameter(&provider, "code", proof->code);
		add_parameter(&provider, "redirect_uri", proof->redirect_uri);
		nonce = digest(arena, "nonce", proof->verifier);
	} else {
		add_parameter(&provider, "grant_type", DEVICE_GRANT);
		add_parameter(&provider, "device_code", proof->code);
	}
	r = post_as_client(&provider, provider.metadata.token_endpoint, &tokens);
	oauth_code = json_text(tokens, "error");
	*verdict = (struct oidc_verdict){.slow_down = streq(oauth_code, "slow_down")};
	if (!proof->redirect_uri && provider.status == 429) /* Too Many Requests */
		verdict->slow_down = true;
	if (verdict->slow_down || streq(oauth_code, "authorization_pending"))
		return 0;
	if (r < 0)
		return r;
	verdict->person = arena_new(arena, struct oidc_person, 1);
	return read_person(&provider, tokens, nonce, verdict->person);
}
