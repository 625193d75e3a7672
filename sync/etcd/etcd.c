// SPDX-License-Identifier: GPL-2.0
/*
 * Takes part in a leader election on etcd. One request is under way at a time:
 *
 *	a poll:		[authenticate] -> [renew the lease] -> read the key
 *	a campaign:	get a lease -> compare and swap the key -> read the key
 *
 * After any failure a new poll begins at the next endpoint. Only a read makes this host the leader,
 * so a swap whose answer is lost needs no special treatment.
 */
#include <errno.h>
#include <sodium.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/arena.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "sync/etcd/etcd.h"
#include "sync/wire.h"
#include "common/base/util.h"

#define REFUSAL_INTERVALS 10
#define CALL_TIMEOUT_MS	  3000
#define RENEW_MS	  1000
#define PASSWORD_FILE_MAX 1024

typedef void etcd_answered(struct etcd *etcd, const struct etcd_answer *answer);

struct etcd {
	struct http *http;
	char name[ETCD_KEY_MAX];
	char *user, *password; /* NULL if etcd needs no login */
	bool logged_in;
	bool token_worked; /* the key has been read since the login */
	int64_t now_ms;
	int64_t interval_ms;
	int64_t poll_ms; /* when the next poll begins */

	size_t endpoint;
	size_t failures; /* since the last read of the key */
	bool reachable;
	int64_t since_ms;
	char error[2 * ETCD_ERROR_LEN];
	int64_t refusal_ms; /* until then, `error` is etcd's refusal of a campaign, and stays */

	struct http_call *call; /* NULL: no request is under way */
	etcd_answered *answered;
	int64_t sent_ms;

	struct etcd_key key; /* as last read */
	struct etcd_key own; /* what this host has written, or tries to; lease 0: nothing */
	int64_t expires_ms;  /* the lease lasts at least until then */
	int64_t campaign_ms; /* the earliest time for the next campaign */
	bool campaigning;    /* the last campaign has no result yet, or has failed */
	struct etcd_counters counters;
};

/* ---- Failures -------------------------------------------------------------------------------- */

/* Goes on at the next endpoint: at once, or after a pause if all of them have failed. */
static void fail_over(struct etcd *etcd, const char *reason)
{
	const size_t nr = http_endpoints(etcd->http);

	if (etcd->now_ms >= etcd->refusal_ms)
		snprintf(etcd->error, sizeof(etcd->error), "%.100s: %.200s",
			 http_url(etcd->http, etcd->endpoint), reason);
	etcd->endpoint = (etcd->endpoint + 1) % nr;
	if (nr > 1)
		etcd->counters.failovers++;
	etcd->failures++;
	etcd->poll_ms = etcd->now_ms;
	if (etcd->failures % nr == 0)
		etcd->poll_ms += etcd->interval_ms;
	if (etcd->failures != nr)
		return;
	log_warning("etcd does not answer: %s; the policy stays as it is", etcd->error);
	etcd->reachable = false;
	etcd->since_ms = etcd->now_ms;
}

static void refuse_answer(struct etcd *etcd, const char *reason)
{
	etcd->counters.bad_answers++;
	fail_over(etcd, reason);
}

static void on_http_error(struct etcd *etcd, const struct http_result *result)
{
	switch (result->error) {
	case -ETIMEDOUT:
		etcd->counters.timeouts++;
		break;
	case -ECONNREFUSED:
	case -ECONNRESET:
		etcd->counters.unreachable++;
		break;
	case -EMSGSIZE:
		etcd->counters.oversized++;
		break;
	default:
		etcd->counters.bad_answers++;
	}
	fail_over(etcd, result->text);
}

static void on_etcd_error(struct etcd *etcd, const struct http_result *result)
{
	const bool was_login = etcd->user && !etcd->logged_in;
	char reason[ETCD_ERROR_LEN + 40];
	struct etcd_error error;

	if (result->status == 404 && etcd_error_parse(result->body, result->nr, &error) < 0) {
		refuse_answer(etcd, "HTTP status 404, so it has no JSON gateway: set "
				    "enable-grpc-gateway to true in etcd's configuration");
		return;
	}
	if (etcd_error_parse(result->body, result->nr, &error) < 0) {
		snprintf(reason, sizeof(reason), "HTTP status %ld: %s", result->status, error.text);
		refuse_answer(etcd, reason);
		return;
	}
	/* A token ends when it expires, or when users or roles change. etcd reports the second case
	 * as an invalid argument. Neither is a failure of the endpoint. */
	if (etcd->logged_in &&
	    (error.code == ETCD_UNAUTHENTICATED || error.code == ETCD_INVALID_ARGUMENT)) {
		etcd->logged_in = false;
		if (etcd->token_worked) {
			etcd->poll_ms = etcd->now_ms;
			return;
		}
	}
	etcd->counters.refused++;
	if (was_login || error.code == ETCD_DENIED || error.code == ETCD_UNAUTHENTICATED)
		etcd->counters.denied++;
	snprintf(reason, sizeof(reason), "%s%s", error.text,
		 error.code == ETCD_EXHAUSTED ? "; if it is full, compact it" : "");
	etcd->refusal_ms = 0;
	fail_over(etcd, reason);
	/* The error of a dead endpoint must not hide this one before the next campaign. */
	if (etcd->campaigning)
		etcd->refusal_ms = etcd->now_ms + REFUSAL_INTERVALS * etcd->interval_ms;
}

/* ---- Requests -------------------------------------------------------------------------------- */

static void on_result(void *data, const struct http_result *result)
{
	struct etcd *etcd = data;
	struct etcd_answer answer;

	etcd->call = NULL;
	if (result->error)
		on_http_error(etcd, result);
	else if (result->status != 200 || etcd_answer_parse(result->body, result->nr, &answer) < 0)
		on_etcd_error(etcd, result);
	else
		etcd->answered(etcd, &answer);
}

/* Takes ownership of `body`. */
static void post(struct etcd *etcd, const char *path, char *body, etcd_answered *answered)
{
	int r;

	etcd->answered = answered;
	etcd->sent_ms = etcd->now_ms;
	etcd->counters.requests++;
	r = http_post(etcd->http, etcd->endpoint, path, body, CALL_TIMEOUT_MS, on_result, etcd,
		      &etcd->call);
	if (r < 0)
		fail_over(etcd, strerror(-r));
}

/* ---- Polling --------------------------------------------------------------------------------- */

static bool has_key(const struct etcd *etcd)
{
	return etcd->own.lease && etcd->key.lease == etcd->own.lease &&
	       etcd->key.host == etcd->own.host && etcd->key.term == etcd->own.term;
}

static void on_key(struct etcd *etcd, const struct etcd_answer *answer)
{
	const struct etcd_key *key = &answer->key;
	const bool had_key = has_key(etcd);
	const bool is_new = key->revision && key->revision != etcd->key.revision;

	if (is_new && (!key->host || !key->lease))
		etcd->counters.bad_keys++;
	etcd->key = *key;
	if (!has_key(etcd)) {
		if (had_key)
			etcd->counters.leases_lost++;
		etcd->own.lease = 0;
	}
	if (!etcd->reachable) {
		log_notice("etcd at %s answers", http_url(etcd->http, etcd->endpoint));
		etcd->reachable = true;
		etcd->since_ms = etcd->now_ms;
	}
	etcd->failures = 0;
	/* Keep the error of a failed campaign: reads still succeed if etcd is full, or this user
	 * may not write. */
	if (!etcd->campaigning || key->lease) {
		etcd->error[0] = '\0';
		etcd->refusal_ms = 0;
	}
	etcd->token_worked = true;
	etcd->poll_ms = etcd->now_ms + (etcd->own.lease ? RENEW_MS : etcd->interval_ms);
}

static void read_key(struct etcd *etcd)
{
	post(etcd, "/v3/kv/range", etcd_range_request(etcd->name), on_key);
}

/* The lease is counted from the request, so that it ends here before it ends in etcd. */
static void extend_lease(struct etcd *etcd, const struct etcd_answer *answer)
{
	etcd->expires_ms = etcd->sent_ms + 1000 * (int64_t)MIN(answer->lease_seconds, ETCD_LEASE_S);
}

static void on_renewed(struct etcd *etcd, const struct etcd_answer *answer)
{
	extend_lease(etcd, answer);
	read_key(etcd);
}

static void renew_and_read(struct etcd *etcd)
{
	if (etcd->own.lease)
		post(etcd, "/v3/lease/keepalive", etcd_keepalive_request(etcd->own.lease),
		     on_renewed);
	else
		read_key(etcd);
}

static void on_login(struct etcd *etcd, const struct etcd_answer *answer)
{
	if (!answer->token[0]) {
		refuse_answer(etcd, "the answer has no token");
		return;
	}
	http_authorize(etcd->http, answer->token);
	etcd->logged_in = true;
	etcd->token_worked = false;
	renew_and_read(etcd);
}

static void begin_poll(struct etcd *etcd)
{
	if (!etcd->user || etcd->logged_in) {
		renew_and_read(etcd);
		return;
	}
	http_authorize(etcd->http, NULL);
	post(etcd, "/v3/auth/authenticate", etcd_authenticate_request(etcd->user, etcd->password),
	     on_login);
}

void etcd_serve(struct etcd *etcd, int64_t now_ms)
{
	etcd->now_ms = now_ms;
	http_serve(etcd->http, now_ms);
	if (!etcd->call && now_ms >= etcd->poll_ms)
		begin_poll(etcd);
}

int64_t etcd_next(const struct etcd *etcd)
{
	if (etcd->call)
		return http_next(etcd->http);
	return sooner_of(http_next(etcd->http), etcd->poll_ms);
}

/* ---- Campaigning ----------------------------------------------------------------------------- */

static void on_swapped(struct etcd *etcd, const struct etcd_answer *answer)
{
	etcd->campaigning = false;
	if (answer->succeeded)
		etcd->counters.elections_won++;
	else
		etcd->counters.elections_lost++;
	read_key(etcd);
}

static void on_granted(struct etcd *etcd, const struct etcd_answer *answer)
{
	if (!answer->lease) {
		refuse_answer(etcd, "the answer has no lease");
		return;
	}
	etcd->own.lease = answer->lease;
	extend_lease(etcd, answer);
	post(etcd, "/v3/kv/txn", etcd_swap_request(etcd->name, &etcd->own), on_swapped);
}

void etcd_campaign(struct etcd *etcd, int64_t now_ms, uint32_t host, uint32_t term)
{
	if (etcd->call || etcd->own.lease || !etcd->reachable || now_ms < etcd->campaign_ms)
		return;
	etcd->now_ms = now_ms;
	etcd->campaign_ms = now_ms + etcd->interval_ms;
	etcd->campaigning = true;
	etcd->own = (struct etcd_key){.revision = etcd->key.revision, .host = host, .term = term};
	post(etcd, "/v3/lease/grant", etcd_grant_request(ETCD_LEASE_S), on_granted);
}

void etcd_resign(struct etcd *etcd)
{
	etcd->own.lease = 0;
	etcd->counters.resignations++;
}

/* ---- Setup and status ------------------------------------------------------------------------ */

/* Reads USER:PASSWORD from a file that only its owner may access. */
static int read_password(struct etcd *etcd, const char *path)
{
	_cleanup_free_ char *text = NULL;
	struct stat status;
	char *colon;
	size_t nr;
	int r;

	if (stat(path, &status) < 0)
		return fail_errno(-errno, "%s", path);
	if (status.st_mode & 077) {
		return fail(-EPERM,
			    "%s: others may read it (mode %03o): it holds a password, make it 600",
			    path, status.st_mode & 0777);
	}
	r = file_read(path, PASSWORD_FILE_MAX, &text, &nr);
	if (r < 0)
		return fail_errno(r, "%s", path);
	text[strcspn(text, "\r\n")] = '\0';
	colon = strchr(text, ':');
	if (!colon || colon == text || !text_valid(text, strlen(text))) {
		log_error("%s: its first line is not USER:PASSWORD", path);
		r = -EINVAL;
	} else {
		*colon = '\0';
		etcd->user = must_have(strdup(text));
		etcd->password = must_have(strdup(colon + 1));
	}
	sodium_memzero(text, nr);
	return r;
}

int etcd_open(const struct etcd_config *config, int64_t now_ms, struct etcd **out)
{
	struct etcd *etcd = must_have(calloc(1, sizeof(*etcd)));
	int r;

	etcd->now_ms = etcd->since_ms = etcd->poll_ms = now_ms;
	etcd->interval_ms = config->poll_ms;
	snprintf(etcd->name, sizeof(etcd->name), "%s", config->key);
	r = http_open(&config->http, &etcd->http);
	if (r == 0 && config->password_file)
		r = read_password(etcd, config->password_file);
	if (r < 0) {
		etcd_close(etcd);
		return r;
	}
	*out = etcd;
	return 0;
}

void etcd_close(struct etcd *etcd)
{
	if (!etcd)
		return;
	http_close(etcd->http);
	if (etcd->password)
		sodium_memzero(etcd->password, strlen(etcd->password));
	free(etcd->password);
	free(etcd->user);
	free(etcd);
}

int etcd_fd(const struct etcd *etcd)
{
	return http_fd(etcd->http);
}

const struct etcd_counters *etcd_counters(const struct etcd *etcd)
{
	return &etcd->counters;
}

struct etcd_status etcd_status(const struct etcd *etcd, int64_t now_ms)
{
	return (struct etcd_status){
		.endpoint = http_url(etcd->http, etcd->endpoint),
		.reachable = etcd->reachable,
		.since_ms = etcd->since_ms,
		.error = etcd->error,
		.key = etcd->key,
		.leads = etcd->reachable && has_key(etcd) && now_ms < etcd->expires_ms,
	};
}
