// SPDX-License-Identifier: GPL-2.0
/* Runs requests to etcd, with authentication, retries and failover between endpoints. */
#include <errno.h>
#include <stdarg.h>
#include <string.h>

#include "log.h"
#include "sync/etcd/client.h"

#define CALL_TIMEOUT_MS 3000
#define BACKOFF_MS	250
#define BACKOFF_MAX_MS	10000
/* Rounds of the endpoints. */
#define COMMIT_TRIES 3 /* for a write that was never sent; the caller may retry */
#define WANT_TRIES   2 /* the core asks again, or elsewhere */

/* ---- Jobs ------------------------------------------------------------------------------------ */

void want_job(struct etcd *etcd, enum job job)
{
	etcd->due |= JOB_BIT(job);
}

void job_end(struct etcd *etcd)
{
	etcd->job = JOB_NONE;
	etcd->swapping = false;
}

void commit_end(struct etcd *etcd, int result)
{
	etcd->commit.wanted = false;
	etcd->due &= ~JOB_BIT(JOB_COMMIT);
	if (result == -ETIMEDOUT)
		etcd->counters.unknown_writes++;
	etcd->config.committed(etcd->config.data, result);
}

void watch_end(struct etcd *etcd)
{
	http_cancel(etcd->watch.call);
	etcd->watch.call = NULL;
	etcd->watch.over = true;
}

/* ---- Endpoints ------------------------------------------------------------------------------- */

int64_t backoff(struct etcd *etcd, unsigned int failures)
{
	int64_t pause = BACKOFF_MS;

	while (failures-- > 1 && pause < BACKOFF_MAX_MS)
		pause *= 2;
	if (pause > BACKOFF_MAX_MS)
		pause = BACKOFF_MAX_MS;
	return pause / 2 +
	       (int64_t)(etcd->config.random(etcd->config.data) % (uint64_t)(pause / 2));
}

static void set_reachable(struct etcd *etcd, bool reachable)
{
	if (etcd->reported && etcd->reachable == reachable)
		return;
	if (reachable)
		log_notice("store: etcd at %s answers", http_url(etcd->http, etcd->endpoint));
	else
		log_warning("store: etcd does not answer: %s; the policy stays as it is",
			    etcd->error);
	etcd->reported = true;
	etcd->reachable = reachable;
	etcd->since_ms = etcd->now_ms;
}

static void endpoint_works(struct etcd *etcd)
{
	etcd->failures = 0;
	etcd->error[0] = '\0';
	set_reachable(etcd, true);
}

static void endpoint_fails(struct etcd *etcd, const char *text)
{
	size_t nr = http_endpoints(etcd->http);

	snprintf(etcd->error, sizeof(etcd->error), "%s: %s", http_url(etcd->http, etcd->endpoint),
		 text);
	etcd->failures++;
	if (nr > 1) {
		etcd->endpoint = (etcd->endpoint + 1) % nr;
		etcd->counters.failovers++;
		watch_end(etcd);
	}
	if (etcd->failures % nr)
		return;
	etcd->retry_ms = etcd->now_ms + backoff(etcd, (unsigned int)(etcd->failures / nr));
	set_reachable(etcd, false);
	if (etcd->config.reads)
		etcd->config.reads(etcd->config.data, 0);
}

/* ---- Failures -------------------------------------------------------------------------------- */

static bool commit_gives_up(struct etcd *etcd)
{
	struct commit *commit = &etcd->commit;

	if (etcd->now_ms < commit->deadline_ms &&
	    (commit->sent || ++commit->tries < COMMIT_TRIES * http_endpoints(etcd->http)))
		return false;
	commit_end(etcd, commit->sent ? -ETIMEDOUT : -EHOSTUNREACH);
	return true;
}

/* A write ends at its deadline, and a download after WANT_TRIES rounds. Other jobs never give
 * up. */
static bool gives_up(struct etcd *etcd)
{
	switch (etcd->job) {
	case JOB_COMMIT:
		return commit_gives_up(etcd);
	case JOB_WANT:
		return !etcd->want.wanted &&
		       ++etcd->want.tries >= WANT_TRIES * http_endpoints(etcd->http);
	case JOB_READ:
		etcd->periodic = false;
		return false;
	default:
		return false;
	}
}

void job_fail(struct etcd *etcd, uint64_t *counter, const char *text)
{
	if (counter)
		++*counter;
	if (counter != &etcd->counters.foreign)
		etcd->foreign_answers = 0;
	if (etcd->swapping)
		etcd->commit.sent = true;
	endpoint_fails(etcd, text);
	if (!gives_up(etcd))
		want_job(etcd, etcd->job);
	job_end(etcd);
}

static void on_http_error(struct etcd *etcd, const struct http_result *result)
{
	uint64_t *counter;

	switch (result->error) {
	case -ETIMEDOUT:
		counter = &etcd->counters.timeouts;
		break;
	case -ECONNREFUSED:
	case -ECONNRESET:
		counter = &etcd->counters.unreachable;
		break;
	case -EMSGSIZE:
		counter = &etcd->counters.oversized;
		break;
	case -ENOMEM:
		counter = NULL;
		break;
	default:
		counter = &etcd->counters.bad_answers;
	}
	etcd->swapping = etcd->swapping && result->sent;
	job_fail(etcd, counter, result->text);
}

/* A token ends when it expires, or when users or roles change. */
static bool token_is_over(const struct etcd *etcd, const struct etcd_error *error)
{
	if (!etcd->logged_in || etcd->unproven || etcd->job == JOB_LOGIN)
		return false;
	return error->code == ETCD_UNAUTHENTICATED ||
	       (error->code == ETCD_INVALID_ARGUMENT && strstr(error->text, "auth"));
}

/* Returns a negative errno if etcd has understood a write and refuses it, else 0. */
static int refusal_of_job(const struct etcd_error *error)
{
	switch (error->code) {
	case ETCD_DENIED:
		return -EACCES;
	case ETCD_EXHAUSTED:
		if (strstr(error->text, "space"))
			return -ENOSPC;
		return 0;
	case ETCD_INVALID_ARGUMENT:
		return -EINVAL;
	default:
		return 0;
	}
}

static void on_etcd_error(struct etcd *etcd, const struct http_result *result)
{
	struct etcd_error error;
	int r;

	if (etcd_error_parse(result->body, result->nr, &error) < 0) {
		char text[64];

		snprintf(text, sizeof(text), "HTTP status %ld", result->status);
		/* With users enabled, etcd's gateway refuses a CommonName in plain text. */
		job_fail(etcd, &etcd->counters.bad_answers,
			 result->nr && memmem(result->body, result->nr, "CommonName", 10)
				 ? "this host's certificate for etcd has a CommonName, which etcd "
				   "refuses when it has users: make one without"
				 : text);
		return;
	}
	if (token_is_over(etcd, &error)) {
		etcd->logged_in = false;
		want_job(etcd, JOB_LOGIN);
		want_job(etcd, etcd->job);
		job_end(etcd);
		return;
	}
	etcd->counters.refused++;
	if (error.code == ETCD_DENIED || error.code == ETCD_UNAUTHENTICATED ||
	    etcd->job == JOB_LOGIN)
		etcd->counters.denied++;
	r = refusal_of_job(&error);
	if (r < 0 && etcd->job == JOB_COMMIT) {
		log_error("store: etcd at %s refuses a write: %s",
			  http_url(etcd->http, etcd->endpoint), error.text);
		commit_end(etcd, r);
		job_end(etcd);
		return;
	}
	job_fail(etcd, NULL, error.text);
}

/* ---- Requests -------------------------------------------------------------------------------- */

void key_of(const struct etcd *etcd, char key[KEY_LEN], const char *format, ...)
{
	int nr = snprintf(key, KEY_LEN, "%s", etcd->prefix);
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(key + nr, (size_t)(KEY_LEN - nr), format, arguments);
	va_end(arguments);
}

static uint64_t identity_in(const struct etcd *etcd, const struct etcd_answer *answer)
{
	const struct etcd_pair *pair;
	char key[KEY_LEN];

	key_of(etcd, key, "identity");
	pair = etcd_answer_find(answer, key);
	return pair ? strtoull((const char *)pair->value, NULL, 16) : 0;
}

/* Invariant E6: returns why the answering store must not be read, or NULL if it may. */
static const char *store_foreign(struct etcd *etcd, const struct etcd_answer *answer)
{
	const uint64_t store = identity_in(etcd, answer);
	const uint64_t others =
		etcd->config.others_read ? etcd->config.others_read(etcd->config.data) : 0;

	if (store && others && others < store)
		return "holds another policy store than the one that other hosts read";
	/* If all endpoints agree, the store has lost its data or was replaced. */
	if (etcd->store && store != etcd->store &&
	    ++etcd->foreign_answers < http_endpoints(etcd->http))
		return "holds another policy store than before";
	etcd->foreign_answers = 0;
	etcd->store = store;
	if (etcd->config.reads)
		etcd->config.reads(etcd->config.data, store);
	return NULL;
}

static void on_job_done(void *data, const struct http_result *result)
{
	_cleanup_answer_ struct etcd_answer answer = {0};
	struct etcd *etcd = data;
	const char *foreign;
	int r;

	etcd->call = NULL;
	if (result->error) {
		on_http_error(etcd, result);
		return;
	}
	if (result->status != 200) {
		on_etcd_error(etcd, result);
		return;
	}
	r = etcd_answer_parse(result->body, result->nr, &answer);
	if (r < 0 || !answer.cluster) {
		job_fail(etcd, r == -ENOMEM ? NULL : &etcd->counters.bad_answers,
			 r == -ENOMEM ? "no memory" : "no answer of etcd");
		return;
	}
	foreign = etcd->reads_store ? store_foreign(etcd, &answer) : NULL;
	if (foreign) {
		job_fail(etcd, &etcd->counters.foreign, foreign);
		return;
	}
	if (etcd->job != JOB_LOGIN) {
		if (answer.revision < etcd->store_revision)
			etcd->counters.rewinds++;
		etcd->store_revision = answer.revision;
		etcd->unproven = false;
	}
	endpoint_works(etcd);
	etcd->answered(etcd, &answer);
}

void job_post(struct etcd *etcd, const char *path, json_t *request, etcd_answered *answered)
{
	char *body = request ? json_dumps(request, JSON_COMPACT) : NULL;

	json_decref(request);
	etcd->answered = answered;
	etcd->reads_store = false;
	etcd->counters.requests++;
	if (!body || http_post(etcd->http, etcd->endpoint, path, body, CALL_TIMEOUT_MS, on_job_done,
			       etcd, &etcd->call) < 0) {
		etcd->swapping = false;
		job_fail(etcd, NULL, "no memory");
	}
}
