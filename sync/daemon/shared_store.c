// SPDX-License-Identifier: GPL-2.0
/* Connects dfwsyncd to etcd, if the cluster keeps its policy there. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "log.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/shared_store.h"
#include "sync/daemon/vport_text.h"
#include "sync/etcd/record.h"
#include "uuid.h"

/* ---- Signatures ------------------------------------------------------------------------------ */

_Static_assert(OPERATOR_SIGNATURE_MAX <= RECORD_SIGNATURE_MAX, "a record holds the signature");

static int sign_for_store(void *data, const void *bytes, size_t nr, uint8_t *signature,
			  uint16_t *signature_nr)
{
	*signature_nr = operator_sign(data, SIGNED_MANIFEST, bytes, nr, signature);
	return 0;
}

static int verify_for_store(void *data, uint32_t author, const void *bytes, size_t nr,
			    struct slice signature)
{
	return operator_verify(data, SIGNED_MANIFEST, author, 0, bytes, nr, signature);
}

/* ---- Callbacks of the etcd client ------------------------------------------------------------ */

static void learned(void *data, uint64_t revision, const struct manifest *manifest, uint32_t writer)
{
	const struct syncd *d = data;

	sync_policy_learn(d->cluster.sync, d->loop.now_ms, revision, manifest, writer);
}

static void committed(void *data, int result)
{
	const struct syncd *d = data;

	sync_policy_committed(d->cluster.sync, d->loop.now_ms, result);
}

static void object_came(void *data)
{
	const struct syncd *d = data;

	sync_policy_object(d->cluster.sync, d->loop.now_ms);
}

static void reads(void *data, uint64_t store)
{
	const struct syncd *d = data;

	sync_policy_reads(d->cluster.sync, store);
}

struct oldest {
	const struct syncd *d;
	uint64_t store;
};

static void take_older(void *data, const struct member_record *member)
{
	struct oldest *oldest = data;
	struct host_info info;

	if (member->state == MEMBER_ALIVE &&
	    sync_host_info(oldest->d->cluster.sync, member->host, &info) == 0 && info.store &&
	    (!oldest->store || info.store < oldest->store))
		oldest->store = info.store;
}

static uint64_t others_read(void *data)
{
	struct oldest oldest = {.d = data};

	sync_each_member(oldest.d->cluster.sync, take_older, &oldest);
	return oldest.store;
}

static void on_store_ready(void *data, uint32_t events)
{
	const struct syncd *d = data;

	(void)events;
	etcd_serve(d->cluster.etcd, d->loop.now_ms);
}

/* ---- Setup and teardown ---------------------------------------------------------------------- */

/* The file of the cluster folder, if it is there. */
static const char *file_of(const struct syncd *d, const char *name, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/%s", d->cluster.dir, name);
	if (access(path, F_OK) != 0)
		return NULL;
	return path;
}

static int read_urls(const json_t *list, const char *urls[HTTP_URLS_MAX], size_t *nr)
{
	const json_t *url;
	size_t i;

	*nr = 0;
	json_array_foreach (list, i, url) {
		if (i == HTTP_URLS_MAX || !json_is_string(url)) {
			return fail(-EINVAL, "cluster.json: store: etcd: must have 1 to %d URLs",
				    HTTP_URLS_MAX);
		}
		urls[(*nr)++] = json_string_value(url);
	}
	return 0;
}

int shared_store_open(struct syncd *d)
{
	char ca[PATH_MAX], certificate[PATH_MAX], key[PATH_MAX], password[PATH_MAX];
	char prefix[RECORD_PREFIX_MAX], cluster[UUID_TEXT_LEN];
	const char *urls[HTTP_URLS_MAX];
	struct etcd_config config = {
		.http = {.urls = urls,
			 .ca_file = file_of(d, "etcd-ca.pem", ca),
			 .certificate_file = file_of(d, "etcd-cert.pem", certificate),
			 .key_file = file_of(d, "etcd-key.pem", key)},
		.prefix = prefix,
		.password_file = file_of(d, "etcd-password", password),
		.host = d->cluster.host,
		.random = d->cluster.env.random,
		.data = d,
		.sign = sign_for_store,
		.verify = verify_for_store,
		.object_get = d->cluster.env.object_get,
		.object_put = d->cluster.env.object_put,
		.learned = learned,
		.committed = committed,
		.object_came = object_came,
		.names = shared_store_writable(d),
		.reads = reads,
		.others_read = others_read,
	};
	int r;

	if (!d->cluster.config.etcd)
		return 0;
	snprintf(prefix, sizeof(prefix), "/dfw/%s/",
		 uuid_format(d->cluster.identity->certificate.cluster.bytes, cluster));
	r = read_urls(d->cluster.config.etcd, urls, &config.http.nr_urls);
	if (r == 0)
		r = etcd_open(&config, d->loop.now_ms, &d->cluster.etcd);
	if (r == 0)
		r = loop_add(&d->loop, etcd_fd(d->cluster.etcd), EPOLLIN, on_store_ready, d);
	if (r < 0)
		return fail_errno(r, "cannot use etcd as the policy store");
	return 0;
}

void shared_store_close(struct syncd *d)
{
	if (!d->cluster.etcd)
		return;
	reads(d, 0);
	loop_remove(&d->loop, etcd_fd(d->cluster.etcd));
	etcd_close(d->cluster.etcd);
	d->cluster.etcd = NULL;
}

void shared_store_turn(struct syncd *d)
{
	if (!d->cluster.etcd)
		return;
	if (d->loop.now_ms >= etcd_next(d->cluster.etcd))
		etcd_serve(d->cluster.etcd, d->loop.now_ms);
	loop_wake(&d->loop, etcd_next(d->cluster.etcd));
}

bool shared_store_writable(const struct syncd *d)
{
	return d->cluster.identity->certificate.roles & ROLE_OPERATOR;
}

int shared_store_commit(void *data, uint64_t revision, const struct manifest *next)
{
	const struct syncd *d = data;

	if (!d->cluster.etcd)
		return -ENOTCONN;
	if (!shared_store_writable(d))
		return -EPERM;
	return etcd_commit(d->cluster.etcd, revision, next);
}

void shared_store_want(void *data, const struct digest *name)
{
	const struct syncd *d = data;

	if (d->cluster.etcd)
		etcd_want(d->cluster.etcd, name);
}

/* ---- Reporting ------------------------------------------------------------------------------- */

void shared_store_explain(const struct syncd *d, int result)
{
	const char *error = d->cluster.etcd ? etcd_status(d->cluster.etcd).error : "";

	switch (result) {
	case -EPERM:
		fail(result,
		     "only a host that is an operator may write the policy: others would not "
		     "follow this one");
		break;
	case -ENOTCONN:
	case -EHOSTUNREACH:
		fail(result, "the policy store does not answer: %s; nothing was changed", error);
		break;
	case -ETIMEDOUT:
		fail(result,
		     "the policy store did not answer in time: %s; the policy may or may not "
		     "become active, `dfwctl cluster status` will tell",
		     error);
		break;
	case -EACCES:
		fail(result, "this host's user of etcd may not write; nothing was changed");
		break;
	case -ENOSPC:
		fail(result, "etcd has no space left: compact and defragment it; "
			     "nothing was changed");
		break;
	default:
		fail(result, "the policy store refuses: %s; nothing was changed",
		     strerror(-result));
	}
}

struct etcd_connection *shared_store_status(const struct syncd *d, struct arena *arena)
{
	const struct etcd_counters *counters;
	struct etcd_status status;
	struct etcd_connection *connection;

	if (!d->cluster.etcd)
		return NULL;
	status = etcd_status(d->cluster.etcd);
	counters = etcd_counters(d->cluster.etcd);
	connection = arena_new(arena, struct etcd_connection, 1);
	*connection = (struct etcd_connection){
		.endpoint = status.endpoint,
		.reachable = status.reachable,
		.watching = status.watching,
		.since_ms = d->loop.now_ms - status.since_ms,
		.revision = status.revision,
		.error = status.error,
	};
#define ETCD_COUNTER(name, help) \
	*list_push(arena, &connection->counters) = (struct u64_entry){#name, counters->name};
	ETCD_COUNTERS(ETCD_COUNTER)
#undef ETCD_COUNTER
	return connection;
}
