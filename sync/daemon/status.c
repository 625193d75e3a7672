// SPDX-License-Identifier: GPL-2.0
/* Serves the request `cluster-status`, which lists the cluster's hosts as this host sees them,
 * together with each host's report on itself. */
#include <errno.h>

#include <sodium.h>

#include "ops/cluster/cluster_log_records.h"
#include "ops/cluster/cluster_records.h"
#include "ops/policy/preflight.h"
#include "sync/daemon/control.h"
#include "sync/daemon/daemon.h"
#include "sync/daemon/log/maintenance.h"
#include "sync/daemon/log/tokens.h"
#include "common/base/sorted.h"

#define ASK_MS 1500 /* how long the status waits for a live host's answer */

/* ---- A host ---------------------------------------------------------------------------------- */

/* A call of cluster-status that waits for the members' reports and for this host's dfwd. */
struct status_call {
	struct syncd *d;
	struct control_call *call;
	struct arena arena;
	struct member_status_list hosts;
	struct manifest manifest;

	int pending; /* how many of the two replies below are outstanding */
	struct query_outcome_list reports;
	struct host_health dfwd;
};

static enum member_liveness liveness_of(uint8_t state)
{
	static const enum member_liveness by_state[] = {
		[MEMBER_ALIVE] = MEMBER_IS_ALIVE,
		[MEMBER_SUSPECT] = MEMBER_IS_SUSPECT,
		[MEMBER_DEAD] = MEMBER_IS_DEAD,
		[MEMBER_LEFT] = MEMBER_IS_LEFT,
	};

	if (state >= ARRAY_SIZE(by_state))
		return MEMBER_IS_UNKNOWN;
	return by_state[state];
}

static struct member_certificate *describe_certificate(const struct syncd *d, struct arena *arena,
						       const struct certificate *certificate)
{
	struct member_certificate *described = arena_new(arena, struct member_certificate, 1);
	char issuer[2 * KEY_BYTES + 1];

	sodium_bin2hex(issuer, sizeof(issuer), certificate->issuer.bytes, KEY_BYTES);
	*described = (struct member_certificate){
		.name = arena_strdup(arena, certificate->name),
		.serial = certificate->serial,
		.is_operator = certificate->roles & ROLE_OPERATOR,
		.issuer = arena_strdup(arena, issuer),
		.expired = trust_bundle_expires(&d->cluster.identity->trust_bundle, certificate),
	};
	if (certificate->expires)
		described->expires = SOME_I64(certificate->expires);
	return described;
}

/* Returns a hash in hex, or NULL if it is all zeros, which means none. */
static const char *hash_text(struct arena *arena, const struct digest *digest)
{
	char text[DIGEST_TEXT_LEN];

	if (digest_is_zero(digest))
		return NULL;
	return arena_strdup(arena, digest_format(digest, text));
}

static void set_progress(struct status_call *status, struct member_status *host,
			 const struct host_info *info)
{
	const struct digest head = sync_log_status(status->d->cluster.sync).head;

	host->prepared = info->prepared.number;
	host->active = info->active.number;
	host->behind = generations_behind(status->d, info);
	host->object = hash_text(&status->arena, &info->active.object);
	host->head = hash_text(&status->arena, &info->head);
	host->cluster_log_lags = !host->self && !digest_equal(&info->head, &head);
}

/* Appends a host with all that gossip says about it. `certificate` may be NULL. */
static struct member_status *add_host(struct status_call *status, uint32_t id, const char *address,
				      const struct host_info *info,
				      const struct certificate *certificate)
{
	struct arena *arena = &status->arena;
	struct member_status *host = list_push(arena, &status->hosts);
	struct syncd *d = status->d;
	const char *site = sync_site(d->cluster.sync, id);
	char name[WIRE_TEXT_LEN];

	*host = (struct member_status){
		.host = arena_strdup(arena, cluster_host_name(d, id, name)),
		.id = id,
		.address = arena_strdup(arena, address),
		.self = id == d->cluster.host,
		.writer = id == status->manifest.writer,
		.maintenance = maintenance_of(d, arena, id),
	};
	if (site[0])
		host->site = arena_strdup(arena, site);
	set_progress(status, host, info);
	/* A host without a name has published nothing yet. */
	host->cluster_log_lags &= info->name[0] != '\0';
	if (certificate)
		host->certificate = describe_certificate(d, arena, certificate);
	return host;
}

static void add_member_status(void *data, const struct member_record *member)
{
	struct status_call *status = data;
	struct syncd *d = status->d;
	const char *clone = channels_clone(d->cluster.channels, member->host);
	struct host_info info = {};
	const int64_t heard_ms = channels_heard_ms(d->cluster.channels, member->host);
	struct member_status *host;

	if (trust_bundle_forgets(&d->cluster.identity->trust_bundle, member->host))
		return;
	sync_host_info(d->cluster.sync, member->host, &info);
	host = add_host(status, member->host, member->address, &info,
			signatures_certificate(d, member->host));
	host->state = liveness_of(member->state);
	host->revoked = cluster_bans(d, member->host);
	if (clone)
		host->clone = arena_strdup(&status->arena, clone);
	if (heard_ms >= 0)
		host->heard_ms = SOME_I64(heard_ms);
	else
		host->other_protocol = xport_other_protocol(d->cluster.xport, member->address);
}

static void add_self(struct status_call *status)
{
	const struct cluster *cluster = &status->d->cluster;
	struct member_status *host =
		add_host(status, cluster->host, cluster->config.address,
			 sync_own_info(cluster->sync), &cluster->identity->certificate);

	host->state = cluster->leave_ms ? MEMBER_IS_LEAVING : MEMBER_IS_ALIVE;
	host->heard_ms = SOME_I64(0);
}

/* ---- The hosts' answers ---------------------------------------------------------------------- */

static struct member_status *find_host(const struct member_status_list *hosts, uint32_t id)
{
	list_for_each (host, hosts)
		if (host->id == id)
			return host;
	return NULL;
}

/* When the hosts activated the current generation, by this host's CLOCK_MONOTONIC. */
struct activations {
	int64_t first_us, last_us;
	int64_t error_us; /* half of the longest round trip */
	size_t nr;
};

static void add_activation(struct activations *all, int64_t at_us, int64_t error_us)
{
	if (all->nr == 0 || at_us < all->first_us)
		all->first_us = at_us;
	if (all->nr == 0 || at_us > all->last_us)
		all->last_us = at_us;
	all->error_us = MAX(all->error_us, error_us);
	all->nr++;
}

/* Adds a host's report to the status. The report is assumed to date from the middle of the round
 * trip. The host's clock offset is for now relative to our CLOCK_MONOTONIC; centre_clocks() later
 * makes it relative to the median of all hosts. */
static void take_report(struct status_call *status, const struct query_outcome *outcome,
			struct activations *activations)
{
	struct member_status *host = find_host(&status->hosts, outcome->id);
	const int64_t made_us = outcome->at_us - outcome->took_us / 2;
	struct member_report report;

	if (!host || outcome->status == -EHOSTDOWN)
		return;
	if (!outcome->answer) {
		host->error = outcome->error;
		return;
	}
	if (record_decode(member_report, outcome->answer, &status->arena, &report) < 0) {
		host->error = "its answer is malformed";
		return;
	}
	set_progress(status, host,
		     &(struct host_info){.prepared.number = report.prepared,
					 .active = {report.active, digest_parse(report.object)},
					 .head = digest_parse(report.head)});
	host->health = report.health;
	host->error = report.error;
	if (host->behind && !host->error && report.health.free_bytes < DISK_FULL_BYTES)
		host->error = "its disk is full";
	if (report.clock_ms > 0 && report.clock_ms < INT64_MAX / 2)
		host->clock_offset_ms = SOME_I64(report.clock_ms - made_us / 1000);
	if (report.flipped && report.flipped == status->manifest.active.number)
		add_activation(activations, made_us - report.flipped_ago_us, outcome->took_us / 2);
}

/* Makes the clocks' offsets relative to their median, so that all hosts blame the same clock. */
static void centre_clocks(struct status_call *status)
{
	struct i64_list offsets = {};

	list_for_each (host, &status->hosts)
		if (host->clock_offset_ms.set)
			*list_push(&status->arena, &offsets) = host->clock_offset_ms.value;
	if (!offsets.nr)
		return;
	list_sort(&offsets, compare_i64);
	list_for_each (host, &status->hosts)
		if (host->clock_offset_ms.set)
			host->clock_offset_ms.value -= offsets.items[offsets.nr / 2];
}

static void send_status(struct status_call *status)
{
	struct arena *arena = &status->arena;
	struct syncd *d = status->d;
	const struct sync_log_status log = sync_log_status(d->cluster.sync);
	struct cluster_status result = {
		.instance = d->instance,
		.host = d->cluster.config.name,
		.store = d->cluster.config.etcd.nr ? CLUSTER_STORE_ETCD : CLUSTER_STORE_LOCAL,
		.etcd = election_status(d, arena),
		.term = status->manifest.term,
		.generation = status->manifest.active.number,
		.prepared = status->manifest.prepared.number,
		.duplicates = moves_duplicates(d, arena),
		.object = hash_text(arena, &status->manifest.active.object),
		.head = hash_text(arena, &log.head),
		.entries = d->log.set->nr,
		.log_percent = entries_percent_used(d->log.set),
		.entries_refused = sync_counters(d->cluster.sync)->log_refused,
		.forks = revisions_forks(d, arena),
		.clone_of = channels_clone(d->cluster.channels, d->cluster.host),
		.rival_bundles = d->cluster.identity->trust_bundle.nr_rivals,
		.void_tokens = tokens_count_void(d),
	};
	struct activations activations = {};
	double skew_ms, skew_error_ms;
	char writer[WIRE_TEXT_LEN];

	list_for_each (outcome, &status->reports)
		take_report(status, outcome, &activations);
	centre_clocks(status);
	result.hosts = status->hosts;
	/* An invited host may be alone only as the writer, after all others have gone. */
	if (result.hosts.nr == 1 && !result.hosts.items[0].writer && d->cluster.config.nr_seeds)
		result.joining = d->cluster.config.seeds[0];
	if (activations.nr >= 2) {
		skew_ms = (double)(activations.last_us - activations.first_us) / 1000;
		skew_error_ms = (double)activations.error_us / 1000;
		result.skew_ms = &skew_ms;
		result.skew_error_ms = &skew_error_ms;
	}
	if (status->manifest.writer)
		result.writer = cluster_host_name(d, status->manifest.writer, writer);
	remote_count(d, status->dfwd.conflicts, &result);
	control_result(cluster_status, status->call, &result);
}

/* Called once when the members have answered, and once when this host's dfwd has, since they are
 * asked in parallel. The second call sends the status. */
static void count_arrival(struct status_call *status)
{
	if (--status->pending)
		return;
	if (status->d->cluster.sync)
		send_status(status);
	else
		control_failed(status->call, "this host has left the cluster");
	arena_free(&status->arena);
	free(status);
}

static void on_dfwsyncds(void *data, json_t *answers)
{
	struct status_call *status = data;

	record_decode(query_outcome_list, answers, &status->arena, &status->reports);
	json_decref(answers);
	count_arrival(status);
}

static void on_own_dfwd(void *data, json_t *answers)
{
	const json_t *answer = json_object_get(json_array_get(answers, 0), "answer");
	struct status_call *status = data;

	record_decode(host_health, answer, &status->arena, &status->dfwd);
	json_decref(answers);
	count_arrival(status);
}

static int begin_status(struct syncd *d, struct control_call *call, struct arena *arena,
			const struct empty *arguments)
{
	struct status_call *status = must_have(malloc(sizeof(*status)));

	(void)arena, (void)arguments;
	*status = (struct status_call){.d = d, .call = call, .pending = 2};
	status->manifest = *sync_manifest(d->cluster.sync);
	/* Which host writes the policy? The cluster log does not say so before the first policy, so
	 * use election_writer(), which covers that case. */
	status->manifest.writer = election_writer(d);
	add_self(status);
	sync_each_member(d->cluster.sync, add_member_status, status);
	query_gather(d, 0, query_request("host", json_object()), ASK_MS, on_dfwsyncds, status);
	query_gather(d, d->cluster.host, query_request("host-health", json_object()), ASK_MS,
		     on_own_dfwd, status);
	return 0;
}
SYNCD_SERVES(cluster_status, begin_status);

/* ---- For the CA ------------------------------------------------------------------------------ */

struct certificate_list {
	const struct syncd *d;
	struct arena *arena;
	struct cluster_certificates *result;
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
	*list_push(list->arena, &list->result->hosts) = (struct certified_host){
		.certificate = arena_strdup(list->arena, text),
		.alive = member->state < MEMBER_DEAD,
		.address = arena_strdup(list->arena, member->address),
	};
}

static int report_certificates(struct syncd *d, struct control_call *call, struct arena *arena,
			       const struct empty *arguments)
{
	struct cluster_certificates result = {};
	struct certificate_list list = {d, arena, &result};
	struct member_record self;

	(void)arguments;
	if (sync_member(d->cluster.sync, d->cluster.host, &self) == 0)
		add_member_certificate(&list, &self);
	sync_each_member(d->cluster.sync, add_member_certificate, &list);
	result.writer = election_writer(d);
	result.sealed = sync_log_status(d->cluster.sync).has_seal;
	result.records = arena_take_json(arena, json_object());
	dict_for_each (entry, cluster_log_records(d, "host"))
		if (entry->content)
			json_object_set(result.records, entry->key, entry->json);
	control_result(cluster_certificates, call, &result);
	return 0;
}
SYNCD_SERVES(cluster_certificates, report_certificates);
