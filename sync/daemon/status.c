// SPDX-License-Identifier: GPL-2.0
#include <errno.h>
#include <string.h>

#include <sodium.h>

#include "json.h"
#include "log.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/health.h"
#include "sync/daemon/shared_store.h"
#include "sync/daemon/status.h"
#include "sync/daemon/tokens.h"
#include "sync/daemon/vport_text.h"

#define ASK_MS 1500 /* how long the status waits for a live host's answer */

/* ---- A host ---------------------------------------------------------------------------------- */

static const char *state_name(uint8_t state)
{
	static const char *const names[] = {
		[MEMBER_ALIVE] = "alive",
		[MEMBER_SUSPECT] = "suspect",
		[MEMBER_DEAD] = "dead",
		[MEMBER_LEFT] = "left",
	};

	return state < ARRAY_SIZE(names) ? names[state] : "unknown";
}

static json_t *certificate_json(const struct syncd *d, const struct certificate *certificate)
{
	char issuer[2 * KEY_BYTES + 1] = "";

	if (!certificate)
		return json_null();
	for (size_t i = 0; i < KEY_BYTES; i++)
		sprintf(issuer + 2 * i, "%02x", certificate->issuer.bytes[i]);
	return json_pack(
		"{s:s, s:I, s:b, s:s, s:o?, s:b}", "name", certificate->name, "serial",
		(json_int_t)certificate->serial, "operator", certificate->roles & ROLE_OPERATOR,
		"issuer", issuer, "expires",
		certificate->expires ? json_integer((json_int_t)certificate->expires) : NULL,
		"expired", trust_bundle_expires(&d->cluster.identity->trust_bundle, certificate));
}

/* A digest of zeros is null. */
static json_t *digest_json(const struct digest *digest)
{
	char text[DIGEST_TEXT_LEN];

	return digest_equal(digest, &(struct digest){}) ? json_null()
							: json_string(digest_format(digest, text));
}

struct status {
	struct syncd *d;
	struct control_call *call;
	json_t *hosts;
	json_t *answers, *dfwd; /* from each dfwsyncd, and from our dfwd; NULL: not here yet */
	struct manifest manifest;
	uint32_t writer;
};

static void add_host_status(struct status *status, uint32_t host, const char *address,
			    const char *state, const struct host_info *info,
			    const struct certificate *certificate)
{
	struct syncd *d = status->d;
	char name[WIRE_TEXT_LEN];

	json_array_append_new(
		status->hosts,
		json_pack("{s:s, s:I, s:s, s:s, s:b, s:b, s:I, s:I, s:I, s:o, s:o, s:b, s:o}",
			  "host", cluster_host_name(d, host, name), "id", (json_int_t)host,
			  "address", address, "state", state, "self", host == d->cluster.host,
			  "writer", host == status->writer, "staged", (json_int_t)info->prepared,
			  "active", (json_int_t)info->active, "behind",
			  (json_int_t)generations_behind(d, info), "object",
			  digest_json(&info->object), "head", digest_json(&info->head),
			  "history_lags", host != d->cluster.host && history_lags(d, info),
			  "certificate", certificate_json(d, certificate)));
}

static void add_member_status(void *data, const struct member_record *member)
{
	struct status *status = data;
	struct syncd *d = status->d;
	struct host_info info = {};
	struct xport_session session;
	size_t nr = json_array_size(status->hosts);
	json_t *entry;

	if (trust_bundle_forgets(&d->cluster.identity->trust_bundle, member->host))
		return;
	sync_host_info(d->cluster.sync, member->host, &info);
	add_host_status(status, member->host, member->address, state_name(member->state), &info,
			signatures_certificate(d, member->host));
	entry = json_array_get(status->hosts, nr);
	json_object_update_new(entry,
			       json_pack("{s:b, s:s?}", "revoked", cluster_bans(d, member->host),
					 "clone", xport_clone(d->cluster.xport, member->host)));
	json_object_set_new(entry, "heard_ms",
			    xport_session(d->cluster.xport, member->host, &session)
				    ? json_integer((json_int_t)session.heard_ms)
				    : json_null());
}

static void add_self(struct status *status)
{
	struct syncd *d = status->d;

	add_host_status(status, d->cluster.host, d->cluster.config.address,
			d->cluster.leave_ms ? "leaving" : "alive", sync_own_info(d->cluster.sync),
			&d->cluster.identity->certificate);
	json_object_update_new(
		json_array_get(status->hosts, 0),
		json_pack("{s:i, s:b, s:n}", "heard_ms", 0, "revoked", false, "clone"));
}

/* ---- The hosts' answers ---------------------------------------------------------------------- */

static json_t *find_host_status(const json_t *hosts, json_int_t id)
{
	json_t *entry;
	size_t i;

	json_array_foreach (hosts, i, entry)
		if (json_number(entry, "id") == id)
			return entry;
	return NULL;
}

/* When the hosts flipped, on our clock. A host's "flipped_ago_us" counts back from the middle of
 * the round trip. */
struct flips {
	json_int_t first, last, error;
	size_t nr;
};

static void add_flip(struct flips *flips, const json_t *response, uint32_t generation)
{
	const json_t *answer = json_object_get(response, "answer");
	json_int_t at = json_number(response, "at_us") - json_number(response, "took_us") / 2 -
			json_number(answer, "flipped_ago_us");

	if (!generation || json_number(answer, "flipped") != generation)
		return;
	if (flips->nr == 0 || at < flips->first)
		flips->first = at;
	if (flips->nr == 0 || at > flips->last)
		flips->last = at;
	if (json_number(response, "took_us") / 2 > flips->error)
		flips->error = json_number(response, "took_us") / 2;
	flips->nr++;
}

static void merge_answers(struct status *status, const json_t *answers, struct flips *flips)
{
	const json_t *response;
	size_t i;

	json_array_foreach (answers, i, response) {
		json_t *entry = find_host_status(status->hosts, json_number(response, "id"));
		json_t *answer = json_object_get(response, "answer");

		if (!entry || json_number(response, "status") == -EHOSTDOWN)
			continue;
		if (!answer)
			json_object_set(entry, "error", json_object_get(response, "error"));
		else
			json_object_update(entry, answer);
		json_object_del(entry, "clock_ms");
		json_object_del(entry, "flipped");
		json_object_del(entry, "flipped_ago_us");
		add_flip(flips, response, status->manifest.active.number);
	}
}

static json_t *flip_ms(const struct flips *flips, json_int_t us)
{
	return flips->nr < 2 ? json_null() : json_real((double)us / 1000);
}

static void on_status_answers(void *data, json_t *answers)
{
	_cleanup_json_ json_t *owned = answers;
	_cleanup_free_ struct status *status = data;
	_cleanup_json_ json_t *dfwd = status->dfwd;
	struct syncd *d = status->d;
	struct flips flips = {};
	char writer[WIRE_TEXT_LEN];
	json_t *result;

	if (!d->cluster.sync) {
		control_failed(status->call, DFW_FAILED, "this host has left the cluster", NULL);
		json_decref(status->hosts);
		return;
	}
	merge_answers(status, owned, &flips);
	health_merge(status->hosts, owned);
	result = json_pack("{s:s, s:s, s:s?, s:s, s:o, s:I, s:I, s:I, s:o, s:o, s:o, "
			   "s:o, s:o, s:I, s:I, s:o, s:s?, s:o}",
			   "instance", d->instance, "host", d->cluster.config.name, "writer",
			   status->writer ? cluster_host_name(d, status->writer, writer) : NULL,
			   "store", d->cluster.config.etcd ? "etcd" : "local", "etcd",
			   shared_store_json(d), "term", (json_int_t)status->manifest.term,
			   "generation", (json_int_t)status->manifest.active.number, "staged",
			   (json_int_t)status->manifest.prepared.number, "skew_ms",
			   flip_ms(&flips, flips.last - flips.first), "skew_error_ms",
			   flip_ms(&flips, flips.error), "duplicates", moves_duplicates(d),
			   "object", digest_json(&status->manifest.active.objects[0]), "head",
			   digest_json(&d->history.heads[0]), "entries",
			   (json_int_t)d->history.set.nr, "entries_refused",
			   (json_int_t)d->history.refused, "forks", forks_json(d), "clone_of",
			   xport_clone(d->cluster.xport, d->cluster.host), "hosts", status->hosts);
	json_object_set_new(result, "void_tokens", json_integer((json_int_t)tokens_count_void(d)));
	remote_count(d, json_object_get(json_array_get(dfwd, 0), "answer"), result);
	control_done(status->call, result);
}

/* The hosts and this host's dfwd are asked at once. The later gathering ends the call. */
static void on_dfwsyncds(void *data, json_t *answers)
{
	struct status *status = data;

	status->answers = answers;
	if (status->dfwd)
		on_status_answers(status, answers);
}

static void on_own_dfwd(void *data, json_t *answers)
{
	struct status *status = data;

	status->dfwd = answers ?: json_null();
	if (status->answers)
		on_status_answers(status, status->answers);
}

int syncd_cluster_status(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	struct status *status;
	int r = cluster_ready(d);

	(void)arguments;
	if (r < 0)
		return r;
	status = calloc(1, sizeof(*status));
	if (!status)
		return fail_errno(-ENOMEM, "cluster-status");
	*status = (struct status){.d = d, .call = call, .hosts = json_array()};
	sync_policy_manifest(d->cluster.sync, &status->manifest, &status->writer);
	if (!status->writer && d->cluster.config.writer)
		status->writer = d->cluster.host;
	add_self(status);
	sync_each_member(d->cluster.sync, add_member_status, status);
	r = query_gather(d, 0, query_request("host", json_object()), ASK_MS, on_dfwsyncds, status);
	if (r < 0) {
		json_decref(status->hosts);
		free(status);
	} else if (query_gather(d, d->cluster.host, query_request("host-health", json_object()),
				ASK_MS, on_own_dfwd, status) < 0) {
		on_own_dfwd(status, NULL);
	}
	return r;
}

/* ---- For the CA ------------------------------------------------------------------------------ */

struct certificate_list {
	const struct syncd *d;
	json_t *hosts;
};

static void add_member_certificate(void *data, const struct member_record *member)
{
	char text[sodium_base64_ENCODED_LEN(CERTIFICATE_MAX, sodium_base64_VARIANT_ORIGINAL)];
	const struct certificate_list *list = data;
	const struct certificate *certificate = signatures_certificate(list->d, member->host);

	if (!certificate)
		return;
	sodium_bin2base64(text, sizeof(text), certificate->bytes, certificate->nr,
			  sodium_base64_VARIANT_ORIGINAL);
	json_array_append_new(list->hosts,
			      json_pack("{s:s, s:b, s:s}", "certificate", text, "alive",
					member->state < MEMBER_DEAD, "address", member->address));
}

int syncd_cluster_certificates(struct syncd *d, struct control_call *call, const json_t *arguments)
{
	struct certificate_list list = {.d = d};
	struct member_record self;
	int r = cluster_ready(d);

	(void)arguments;
	if (r < 0)
		return r;
	list.hosts = json_array();
	if (sync_member(d->cluster.sync, d->cluster.host, &self) == 0)
		add_member_certificate(&list, &self);
	sync_each_member(d->cluster.sync, add_member_certificate, &list);
	control_done(call,
		     json_pack("{s:I, s:o, s:o, s:b}", "writer", (json_int_t)generations_writer(d),
			       "hosts", list.hosts, "records",
			       json_copy((json_t *)history_records(d, "host")) ?: json_object(),
			       "sealed", d->history.sealed != NULL));
	return 0;
}
