// SPDX-License-Identifier: GPL-2.0
/* Joins and leaves the cluster as the host's certificate and settings come and go. */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/log.h"
#include "sync/daemon/daemon.h"
#include "sync/secure/address.h"
#include "common/base/util.h"

#define LOOK_MS		 1000
#define ADDRESS_MS	 200
#define CONNECT_MS	 2000	 /* after a start, connecting to other hosts may take this long */
#define LEAVE_MS	 1200	 /* how long this host keeps announcing its departure */
#define REPLICA_CAPACITY 4000000 /* flows kept for other hosts */
/* Any member can make the core restart, by reporting a higher incarnation of this host. After the
 * first few restarts there is therefore a pause before the next, which doubles each time. */
#define OVERTAKES_AT_ONCE 3
#define OVERTAKE_PAUSE_MS 5000LL
/* Peers' reports of a higher incarnation than this are ignored, since they could exhaust the
 * counter. */
#define INCARNATION_MAX (1U << 30)

static const char *folder_file(const struct cluster *cluster, const char *file, char *path)
{
	snprintf(path, PATH_MAX, "%s/%s", cluster->dir, file);
	return path;
}

/* Returns a number that changes when the file is replaced or modified. 0: no file. */
static uint64_t stamp_of(const char *path)
{
	struct stat stat;

	if (lstat(path, &stat) < 0)
		return 0;
	return (uint64_t)stat.st_mtim.tv_sec * 1000000000 + (uint64_t)stat.st_mtim.tv_nsec +
	       stat.st_ino;
}

/* ---- Callbacks of the network ---------------------------------------------------------------- */

static void on_message(void *data, uint32_t from, const void *bytes, size_t nr)
{
	struct syncd *d = data;

	if (d->cluster.sync && !queries_take(d, from, bytes, nr))
		sync_on_message(d->cluster.sync, d->loop.now_ms, from, bytes, nr);
}

static void on_bulk_ready(void *data, uint32_t to)
{
	struct syncd *d = data;

	queries_bulk_ready(d, to);
	if (d->cluster.sync)
		sync_bulk_ready(d->cluster.sync, d->loop.now_ms, to);
}

static void sign_anew(struct syncd *d)
{
	int r = signatures_publish(d);

	if (r < 0)
		log_errno(r, "cannot sign this host's messages with the new key");
}

static int save_trust_in_db(struct db *db, const struct trust_bundle *bundle)
{
	int r = 0;

	if (bundle->nr_rivals)
		r = sync_db_set(db, DB_URGENT, SYNC_TRUST_RIVALS,
				DB_BLOB(bundle->rival_bytes, bundle->nr_rival_bytes));
	if (r < 0)
		return r;
	return sync_db_set(db, DB_URGENT, SYNC_TRUST_BUNDLE, DB_BLOB(bundle->bytes, bundle->nr));
}

/* Saves the trust bundle and the certificate that other hosts have sent, unless they are saved.
 * Returns 0 or a negative errno; follow_identity() then tries again. */
static int save_identity(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;
	const struct identity *identity = cluster->identity;
	const struct trust_bundle *bundle = &identity->trust_bundle;
	int r = 0;

	if (cluster->unsaved_certificate) {
		r = identity_keep_certificate(cluster->dir, &identity->certificate);
		cluster->unsaved_certificate = r < 0;
	}
	if (r == 0 && cluster->unsaved_trust_bundle) {
		r = identity_keep_trust_bundle(cluster->dir, bundle);
		cluster->unsaved_trust_bundle = r < 0;
	}
	/* A full disk takes no new file, but the database has reserved space. */
	if (!cluster->unsaved_trust_bundle || save_trust_in_db(d->disk.db, bundle) == 0)
		cluster->unsaved_revocations = false;
	cluster->identity_stamp = identity_stamp(cluster->dir);
	return r;
}

static void on_trust_bundle(void *data, const struct trust_bundle *trust_bundle)
{
	struct syncd *d = data;
	int r;

	d->cluster.identity->trust_bundle = *trust_bundle;
	d->cluster.unsaved_trust_bundle = true;
	d->cluster.unsaved_revocations = true;
	r = save_identity(d);
	if (d->cluster.unsaved_revocations)
		log_errno(r, "cannot save the cluster's new trust bundle yet");
	log_notice("trust bundle %llu holds", (unsigned long long)trust_bundle->version);
	if (trust_bundle->nr_rivals)
		log_warning("two copies of the CA have signed trust bundles; the revocations of "
			    "both hold");
	/* Have dfwd updated, since the vports of newly revoked hosts must lose their rights. */
	remote_hosts_changed(d);
}

static const struct certificate *registered_certificate(void *d, uint32_t host)
{
	return signatures_certificate(d, host);
}

static void on_renewed(void *data, const struct certificate *certificate)
{
	struct syncd *d = data;
	int r;

	d->cluster.identity->certificate = *certificate;
	d->cluster.unsaved_certificate = true;
	r = save_identity(d);
	if (r < 0)
		log_errno(r, "cannot save the new certificate of this host yet");
	log_notice("this host has certificate %llu", (unsigned long long)certificate->serial);
	sign_anew(d);
}

static void on_clone(void *data, uint32_t host, const char *address)
{
	struct syncd *d = data;
	char name[WIRE_TEXT_LEN];

	d->cluster.was_refused |= host == d->cluster.host;
	if (host == d->cluster.host)
		log_error("this host is refused as a clone of the host at %s: run `dfwctl cluster "
			  "leave`, and join with an invitation of its own",
			  address);
	else
		log_error("the machine at %s is a clone of host %s, and is refused", address,
			  cluster_host_name(d, host, name));
}

static void on_renewal(void *data, const struct certificate *certificate)
{
	struct syncd *d = data;
	int r = channels_renew(d->cluster.channels, certificate);

	if (r < 0)
		log_errno(r, "the new certificate of host %s is not handed out", certificate->name);
}

/* Hands out the certificates that the CA on this host has made for other hosts. */
static void hand_out_renewals(struct syncd *d)
{
	int r = identity_each_renewal(d->cluster.dir, on_renewal, d);

	if (r < 0)
		log_errno(r, "%s/renewals", d->cluster.dir);
}

static void on_xport(void *data, uint32_t events)
{
	struct syncd *d = data;

	(void)events;
	if (d->cluster.xport)
		xport_serve(d->cluster.xport, d->loop.now_ms);
}

static int open_xport(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;
	const struct channels_config config = {
		.identity = cluster->identity,
		.incarnation = cluster->incarnation,
		.address = cluster->config.address,
		.user.data = d,
		.user.on_datagram = on_message,
		.user.on_frame = on_message,
		.user.on_bulk_ready = on_bulk_ready,
		.user.on_trust_bundle = on_trust_bundle,
		.user.on_renewed = on_renewed,
		.user.on_clone = on_clone,
		.user.certificate_of = registered_certificate,
	};
	int r = xport_open(&config, d->files, d->loop.now_ms, &cluster->xport);

	if (r < 0)
		return fail_errno(r, "cannot listen on %s and the next port", config.address);
	cluster->channels = xport_channels(cluster->xport);
	cluster->address_ms = address_is_here(config.address) == 0 ? d->loop.now_ms : 0;
	r = loop_add(&d->loop, xport_fd(cluster->xport), EPOLLIN, on_xport, d);
	if (r < 0)
		return fail_errno(r, "cannot watch the network");
	return 0;
}

/* ---- The core -------------------------------------------------------------------------------- */

/* Chooses the first version number for the state that this run of the daemon publishes to other
 * hosts. The number decreases with wall-clock time. So if a recent run has used the same
 * incarnation, other hosts know higher versions than ours, which reveals the reuse. */
static uint32_t choose_base_version(void)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	return (uint32_t)~(now.tv_sec * 10000LL + now.tv_nsec / 100000) % (1U << 30);
}

static int start_core(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;
	const struct sync_config config = {
		.host = cluster->host,
		.incarnation = cluster->incarnation,
		.base_version = choose_base_version(),
		.name = cluster->config.name,
		.site = cluster->config.site,
		.address = cluster->config.address,
		.seeds = cluster->config.seeds,
		.nr_seeds = cluster->config.nr_seeds,
		.replicas = cluster->config.replicas,
		.min_age_ms = MIN_AGE_MS,
		.replica_capacity = REPLICA_CAPACITY,
		.writer = cluster->config.writer,
		.restored = d->recovery.pending,
	};
	int r;

	cluster->connected_ms = d->loop.now_ms + CONNECT_MS;
	cluster->env = cluster_env;
	cluster->env.data = d;
	cluster->sync = sync_new(&config, &cluster->env, d->loop.now_ms);
	if (!cluster->sync)
		return fail_errno(-ENOMEM, "cannot start the cluster's state machine");
	/* Start the datapath first: its state tells how the migrations that the restart interrupted
	 * have ended. */
	datapath_start(d);
	r = signatures_publish(d);
	if (r < 0)
		return fail_errno(r, "cannot sign this host's messages");
	recovery_start(d);
	if (!recovery_withholds(&d->recovery))
		vports_start(d);
	r = cluster_log_start(d);
	if (r < 0)
		return r;
	d->recovery.backup_entries = d->log.set->nr;
	/* An empty cluster log means that this host is just joining. Forget which policy dfwd
	 * enforces: while the host was on its own, dfwd may have replaced it without telling
	 * dfwsyncd. */
	if (!d->log.set->nr)
		d->generations.enforced = (struct generation){};
	r = election_start(d);
	if (r < 0)
		return r;
	sync_start(cluster->sync);
	generations_start(d);
	saved_registry_open(d);
	remote_start(d);
	return 0;
}

static void say_waiting_for(struct syncd *d, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static void say_waiting_for(struct syncd *d, const char *format, ...)
{
	char text[sizeof(d->cluster.waits_for)];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	if (strcmp(text, d->cluster.waits_for) == 0)
		return;
	strcpy(d->cluster.waits_for, text);
	if (text[0])
		log_notice("not in the cluster yet: %s", text);
}

void cluster_close(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;

	if (cluster->sync) {
		recovery_stop(d);
		queries_stop(d);
		changes_stop(d);
		revisions_stop(d);
		cluster_log_stop(d);
		moves_stop(d);
		datapath_stop(d);
		saved_registry_close(d);
		vport_records_free(&d->vport_records);
	}
	election_stop(d);
	sync_free(cluster->sync);
	cluster->sync = NULL;
	if (cluster->xport) {
		loop_remove(&d->loop, xport_fd(cluster->xport));
		xport_close(cluster->xport);
		cluster->xport = NULL;
		cluster->channels = NULL;
	}
	identity_free(cluster->identity);
	cluster->identity = NULL;
	hostmap_free_with_values(&d->signatures.certificates);
	syncd_config_free(&cluster->config);
}

/* Merges a trust bundle into the one from the file. Returns 0 or a negative errno. */
static int merge_unsaved(struct cluster *cluster, struct identity *identity,
			 const struct trust_bundle *unsaved)
{
	const int r = trust_bundle_merge(&identity->trust_bundle, unsaved);

	if (r > 0)
		cluster->unsaved_trust_bundle = true;
	return MIN(r, 0);
}

static void add_saved_rivals(struct db *db, struct trust_bundle *bundle)
{
	_cleanup_query_ struct db_query query = sync_db_get(db, SYNC_TRUST_RIVALS);
	const void *bytes;
	size_t nr;

	if (!db_next(&query))
		return;
	bytes = db_blob(&query, 0, &nr);
	if (trust_bundle_add_rivals(bundle, bytes, nr) < 0)
		log_error("the rival trust bundles in sync.db are damaged");
}

/* Adds the trust bundle in sync.db to the one from the file. Returns 0, or a negative errno if the
 * result does not admit this host. */
static int load_newer_trust_bundle(struct syncd *d, struct identity *identity)
{
	_cleanup_query_ struct db_query query = sync_db_get(d->disk.db, SYNC_TRUST_BUNDLE);
	_cleanup_free_ struct trust_bundle *saved = must_have(malloc(sizeof(*saved)));
	const void *bytes;
	size_t nr;
	int r;

	if (!db_next(&query))
		return query.error;
	bytes = db_blob(&query, 0, &nr);
	if (trust_bundle_open(saved, bytes, nr) < 0 ||
	    !trust_bundle_believes(&identity->trust_bundle, saved))
		return 0;
	add_saved_rivals(d->disk.db, saved);
	r = merge_unsaved(&d->cluster, identity, saved);
	if (r < 0)
		return r;
	return trust_bundle_admits(&identity->trust_bundle, &identity->certificate);
}

/* Loads this host's key, certificate and trust bundle. The caller frees *identity in any case. */
static int load_identity(struct syncd *d, struct identity **identity)
{
	const int r = identity_load(d->cluster.dir, identity);

	if (r < 0)
		return r;
	return load_newer_trust_bundle(d, *identity);
}

static int start(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;
	char path[PATH_MAX];
	int r = syncd_config_read(folder_file(cluster, "cluster.json", path), &cluster->config);

	if (r < 0)
		return r;
	peers_read(d, cluster->config.seeds, &cluster->config.nr_seeds,
		   ARRAY_SIZE(cluster->config.seeds));
	cluster->identity_stamp = identity_stamp(cluster->dir);
	r = load_identity(d, &cluster->identity);
	if (r < 0)
		return fail_errno(
			r, "cannot read key, certificate and trust bundle of this host in %s",
			cluster->dir);
	cluster->host = cluster->identity->certificate.host;
	r = disk_next_incarnation(&d->disk, &cluster->incarnation);
	if (r == 0)
		r = open_xport(d);
	if (r < 0)
		return r;
	hand_out_renewals(d);
	return start_core(d);
}

static void try_start(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;
	char path[PATH_MAX];
	int r;

	cluster->config_stamp = stamp_of(folder_file(cluster, "cluster.json", path));
	if (!cluster->config_stamp) {
		say_waiting_for(d, "%s", "");
		return;
	}
	/* Other hosts would conclude from an empty list that this host has lost its vports. */
	if (!vports_known(d)) {
		say_waiting_for(d, "dfwd has not reported its vports");
		return;
	}
	failure_forget();
	r = start(d);
	if (r < 0) {
		say_waiting_for(d, "%s", failure_text(r));
		cluster_close(d);
		return;
	}
	say_waiting_for(d, "%s", "");
	log_notice("host %s (%u) of the cluster, at %s, start %u", cluster->config.name,
		   cluster->host, cluster->config.address, cluster->incarnation);
}

/* ---- Files that change ----------------------------------------------------------------------- */

static bool has_unsaved_identity(const struct cluster *cluster)
{
	return cluster->unsaved_certificate || cluster->unsaved_trust_bundle;
}

static void follow_identity(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;
	uint64_t stamp = identity_stamp(cluster->dir);
	_cleanup_identity_ struct identity *identity = NULL;
	int r;

	if (stamp == cluster->identity_stamp) {
		if (has_unsaved_identity(cluster) && save_identity(d) == 0)
			log_notice("the certificate and the trust bundle are saved now");
		return;
	}
	cluster->identity_stamp = stamp;
	r = load_identity(d, &identity);
	/* The file may lack what other hosts have sent since, or what the disk has refused. */
	if (r == 0)
		r = merge_unsaved(cluster, identity, &cluster->identity->trust_bundle);
	if (r == 0)
		r = channels_identity(cluster->channels, identity);
	if (r < 0) {
		log_errno(r, "the new key or certificate in %s is not used", cluster->dir);
		return;
	}
	*cluster->identity = *identity;
	hand_out_renewals(d);
	sign_anew(d);
	remote_hosts_changed(d);
	log_notice("key, certificate and trust bundle of this host are read again");
}

/* Whether the core must restart with a higher incarnation. That happens after a restore from a
 * backup, if the restart counter was damaged, or if this machine has replaced another with the same
 * id. */
static bool must_overtake(struct cluster *cluster, int64_t now_ms)
{
	uint32_t former = sync_previous_incarnation(cluster->sync);

	/* Do not restart while a second machine uses this host's id: each restart would only make
	 * the other machine restart too. */
	if (channels_clone(cluster->channels, cluster->host))
		return false;
	if (!former && cluster->was_refused)
		former = cluster->incarnation;
	if (!former || former >= INCARNATION_MAX || now_ms < cluster->overtake_ms ||
	    cluster->leave_ms)
		return false;
	log_notice("other hosts know an earlier start %u of this host: restarting", former);
	cluster->overtakes++;
	if (cluster->overtakes >= OVERTAKES_AT_ONCE)
		cluster->overtake_ms =
			now_ms + (OVERTAKE_PAUSE_MS << (cluster->overtakes - OVERTAKES_AT_ONCE));
	cluster->was_refused = false;
	cluster->incarnation = former;
	return true;
}

void cluster_reload(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;
	char path[PATH_MAX];

	cluster->look_ms = d->loop.now_ms + LOOK_MS;
	if (!cluster->sync) {
		try_start(d);
		return;
	}
	if (stamp_of(folder_file(cluster, "cluster.json", path)) != cluster->config_stamp) {
		log_notice("%s has changed: restarting", path);
	} else if (!must_overtake(cluster, d->loop.now_ms)) {
		follow_identity(d);
		return;
	}
	cluster_close(d);
	try_start(d);
}

/* ---- Leaving --------------------------------------------------------------------------------- */

int cluster_leave(struct syncd *d, struct control_call *call)
{
	/* Refuse only if no cluster is even configured: a host whose core cannot start must still
	 * be able to leave. */
	if (!d->cluster.sync && !d->cluster.config_stamp)
		return cluster_ready(d);
	if (d->cluster.leave_call)
		return fail(-EALREADY, "this host is leaving already");
	if (d->cluster.sync) {
		sync_leave(d->cluster.sync);
		channels_leave(d->cluster.channels);
	}
	d->cluster.leave_ms = MAX(d->loop.now_ms, d->cluster.connected_ms) + LEAVE_MS;
	d->cluster.leave_call = call;
	return 0;
}

/* Removes the files that must not survive into another cluster. The number of starts stays, since
 * the host may join this cluster again. */
static void finish_leaving(struct syncd *d)
{
	static const char *const files[] = {"cluster.json",  "host.key",      "host.key.new",
					    "host.cert",     "trust-bundle",  "trust-rivals",
					    "etcd-ca.pem",   "etcd-cert.pem", "etcd-key.pem",
					    "etcd-password", "renewals"};
	char path[PATH_MAX];

	log_notice("this host has left the cluster");
	d->cluster.leave_ms = 0;
	d->cluster.config_stamp = 0;
	cluster_close(d);
	for (size_t i = 0; i < ARRAY_SIZE(files); i++)
		if (unlink(folder_file(&d->cluster, files[i], path)) < 0 && errno != ENOENT)
			log_errno(-errno, "%s", path);
	disk_forget(&d->disk);
	remote_left(d);
	control_done(TAKE_PTR(d->cluster.leave_call), NULL);
}

/* ---- Turns ----------------------------------------------------------------------------------- */

void cluster_init(struct syncd *d)
{
	snprintf(d->cluster.dir, sizeof(d->cluster.dir), "%s/cluster", d->state_dir);
}

/* Stops the transport if this machine loses its cluster address. nanomsg would abort the process
 * after two attempts, a second apart, to connect from that address. */
static void watch_own_address(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;

	if (!cluster->sync || !cluster->address_ms || d->loop.now_ms < cluster->address_ms)
		return;
	cluster->address_ms = d->loop.now_ms + ADDRESS_MS;
	if (address_is_here(cluster->config.address) != -EADDRNOTAVAIL)
		return;
	say_waiting_for(d, "this machine has lost its address %s: see `dfwctl cluster address`",
			cluster->config.address);
	cluster_close(d);
}

void cluster_turn(struct syncd *d)
{
	struct cluster *cluster = &d->cluster;

	if (cluster->leave_ms && d->loop.now_ms >= cluster->leave_ms)
		finish_leaving(d);
	watch_own_address(d);
	if (d->loop.now_ms >= cluster->look_ms)
		cluster_reload(d);
	loop_wake(&d->loop, cluster->look_ms);
	if (cluster->leave_ms)
		loop_wake(&d->loop, cluster->leave_ms);
	if (!cluster->sync)
		return;
	if (d->loop.now_ms >= xport_next(cluster->xport))
		xport_serve(cluster->xport, d->loop.now_ms);
	election_turn(d);
	if (d->loop.now_ms >= sync_next(cluster->sync))
		sync_tick(cluster->sync, d->loop.now_ms);
	loop_wake(&d->loop, xport_next(cluster->xport));
	loop_wake(&d->loop, sync_next(cluster->sync));
}
