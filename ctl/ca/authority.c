// SPDX-License-Identifier: GPL-2.0
/* The cluster's certificate authority: its keys, its list of hosts, and the trust bundle.
 *
 * The CA may be an old copy, so it first learns what this host knows: no host id is issued twice
 * (I1), and no revocation is undone (I2).
 *
 * Labels such as I1 and L8 name invariants in docs/dev/sync-design.md. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>

#include "ctl/ca/authority.h"
#include "ctl/ca/cluster_folder.h"
#include "libdfw/control/audit_log.h"
#include "common/base/file.h"
#include "ops/rpc/instance.h"
#include "common/encoding/record_file.h"

#define KEY_FILE   "ca.key"
#define HOSTS_FILE "hosts.json"

#define BASE64 sodium_base64_VARIANT_ORIGINAL

/* A copied or restored CA skips this many host ids, which the original may have issued meanwhile
 * (I1). It skips a random number more, so that two copies do not continue with the same id. */
#define SKIP_LEAST  4096
#define SKIP_RANDOM 65536

#define ID_TEXT_LEN 16

RECORD_DEFINE(ca_host, CA_HOST_FIELDS);
RECORD_DEFINE(ca_index, CA_INDEX_FIELDS);
ENUM_DEFINE(admission, [ADMISSION_ADMITTED] = "admitted", [ADMISSION_REVOKED] = "revoked",
	    [ADMISSION_FORGOTTEN] = "forgotten");
RECORD_DEFINE(host_decision, HOST_DECISION_FIELDS);
RECORD_DEFINE(logged_host, LOGGED_HOST_FIELDS);

void authority_free(struct authority *authority)
{
	if (!authority)
		return;
	sodium_memzero(authority->keys, sizeof(authority->keys));
	dict_clear(&authority->known);
	dict_clear(&authority->records);
	arena_free(&authority->arena);
	cleanup_close(&authority->lock);
	free(authority);
}

static const char *id_text(uint32_t id, char text[ID_TEXT_LEN])
{
	snprintf(text, ID_TEXT_LEN, "%u", id);
	return text;
}

/* ---- Files ----------------------------------------------------------------------------------- */

static enum exit_status ca_file_error(const struct authority *authority, const char *file, int r)
{
	if (r == -EACCES || r == -EPERM)
		print_error("not allowed to use %s/%s: run this as root", authority->directory,
			    file);
	else if (r == -EBADMSG || r == -EKEYREJECTED)
		print_error("%s/%s is damaged", authority->directory, file);
	else
		print_error("%s/%s: %s", authority->directory, file, strerror(-r));
	return EXIT_FAILED;
}

static enum exit_status keep_file(const struct authority *authority, const char *file,
				  const void *data, size_t nr)
{
	char path[PATH_MAX];
	int r = file_replace(path_in(authority->directory, file, path), data, nr);

	if (r < 0)
		return ca_file_error(authority, file, r);
	return EXIT_DONE;
}

/* Returns the ctime of the CA's key file in microseconds, or 0. No tool can preserve a ctime, so a
 * new value shows that the CA was copied. */
static int64_t key_ctime_us(const struct authority *authority)
{
	char path[PATH_MAX];
	struct stat key;

	if (stat(path_in(authority->directory, KEY_FILE, path), &key) < 0)
		return 0;
	return key.st_ctim.tv_sec * 1000000LL + key.st_ctim.tv_nsec / 1000;
}

static enum exit_status keep_hosts(struct authority *authority)
{
	char path[PATH_MAX];
	int r;

	authority->index.key_ctime_us = key_ctime_us(authority);
	r = record_save(ca_index, path_in(authority->directory, HOSTS_FILE, path),
			&authority->index);
	if (r < 0)
		return ca_file_error(authority, HOSTS_FILE, r);
	return EXIT_DONE;
}

static enum exit_status keep_keys(const struct authority *authority)
{
	return keep_file(authority, KEY_FILE, authority->keys,
			 authority->nr_keys * sizeof(*authority->keys));
}

static int read_keys(struct authority *authority)
{
	_cleanup_free_ char *data = NULL;
	char path[PATH_MAX];
	size_t nr;
	int r = file_read(path_in(authority->directory, KEY_FILE, path), sizeof(authority->keys),
			  &data, &nr);

	if (r == -EFBIG)
		return -EBADMSG;
	if (r < 0)
		return r;
	memcpy(authority->keys, data, nr);
	sodium_memzero(data, nr);
	authority->nr_keys = nr / sizeof(*authority->keys);
	if (authority->nr_keys == 0 || nr % sizeof(*authority->keys))
		return -EBADMSG;
	for (size_t i = 0; i < authority->nr_keys; i++)
		if (!secret_key_whole(&authority->keys[i]))
			return -EBADMSG;
	return 0;
}

static int read_hosts(struct authority *authority)
{
	char path[PATH_MAX];
	const int r = record_load(ca_index, path_in(authority->directory, HOSTS_FILE, path),
				  &authority->arena, &authority->index);

	if (r < 0)
		return r;
	if (authority->index.next == 0 || authority->index.serial == 0)
		return -EBADMSG;
	return 0;
}

static int decode_certificate(const char *text, struct certificate *certificate)
{
	uint8_t bytes[CERTIFICATE_MAX];
	size_t nr;

	if (!text ||
	    sodium_base642bin(bytes, sizeof(bytes), text, strlen(text), NULL, &nr, NULL, BASE64))
		return -EBADMSG;
	return certificate_open(certificate, bytes, nr);
}

static void note_certificate(struct authority *authority, struct ca_host *host,
			     const struct certificate *certificate)
{
	char text[sodium_base64_ENCODED_LEN(CERTIFICATE_MAX, BASE64)];

	sodium_bin2base64(text, sizeof(text), certificate->bytes, certificate->nr, BASE64);
	host->id = certificate->host;
	host->name = arena_strdup(&authority->arena, certificate->name);
	host->serial = certificate->serial;
	host->roles = certificate->roles;
	host->certificate = arena_strdup(&authority->arena, text);
	host->renewed = false;
}

/* ---- Learning from this host (I1, I2) -------------------------------------------------------- */

/* Marks the CA as a copy. Another copy may have issued ids and serials that are unknown here. */
static void mark_copied(struct ca_index *index)
{
	const uint64_t now = (uint64_t)time(NULL);

	index->copied = true;
	index->serial = MAX(index->serial, now);
}

/* Moves *next, which is one of the index's counters, past a number that is in use. */
static void learn_number(struct ca_index *index, uint64_t *next, uint64_t used)
{
	if (used < *next)
		return;
	*next = used + 1;
	mark_copied(index);
}

/* Adopts the newer of the CA's trust bundle and this host's, with the revocations of both. Sets
 * *unsent if the result is ahead of this host's or has rivals, and must be signed and published. */
static enum exit_status learn_trust_bundle(struct authority *authority, struct trust_bundle *hosts,
					   bool *unsent)
{
	struct trust_bundle *own = &authority->trust_bundle;
	bool trusted = false;
	int r;

	for (size_t i = 0; i < authority->nr_keys; i++) {
		const struct public_key key = secret_key_public(&authority->keys[i]);

		for (size_t j = 0; j < hosts->nr_signers; j++)
			trusted |=
				public_key_equal(&key, &hosts->signers[j]) &&
				(trust_bundle_trusts(hosts, &key) || hosts->version < own->version);
	}
	if (!trusted)
		return command_error(
			"the CA in %s is of another cluster, or its key was retired: restore a "
			"newer copy",
			authority->directory);
	r = trust_bundle_merge(hosts, own);
	if (r < 0)
		return ca_file_error(authority, "trust-bundle", r);
	*unsent = r > 0 || hosts->nr_rivals;
	*own = *hosts;
	for (size_t i = 0; i < own->nr_revoked; i++)
		learn_number(&authority->index, &authority->index.next, own->revoked[i].last);
	return EXIT_DONE;
}

static struct ca_host *find_by_id(const struct authority *authority, uint32_t id)
{

	list_for_each (host, &authority->index.hosts)
		if (host->id == id)
			return host;
	return NULL;
}

/* Records a certificate that is in use. Returns whether it is valid. */
static bool learn_host(struct authority *authority, const struct certificate *certificate)
{
	const int admits = trust_bundle_admits(&authority->trust_bundle, certificate);
	struct ca_host *host = find_by_id(authority, certificate->host);

	if (admits < 0 && admits != -EKEYREVOKED)
		return false;
	learn_number(&authority->index, &authority->index.next, certificate->host);
	learn_number(&authority->index, &authority->index.serial, certificate->serial);
	if (!host)
		host = list_push(&authority->arena, &authority->index.hosts);
	if (certificate->serial >= host->serial) {
		host->join_by = 0;
		note_certificate(authority, host, certificate);
	}
	return admits == 0;
}

/* Calls an operation without printing errors, and returns whether it has succeeded. */
#define ask_dfwsyncd(authority, name, arguments, result)                                     \
	call_quietly(authority, &operation_##name, (const arguments_of_##name *){arguments}, \
		     (result_of_##name *){result})

static bool call_quietly(struct authority *authority, const struct operation *operation,
			 const void *arguments, void *result)
{
	const struct dfw_context context = {.instance = authority->call->instance};
	_cleanup_json_ json_t *reply = NULL;
	const json_t *json;

	operation_call(&context, operation, operation_encode_arguments(operation, arguments),
		       &reply);
	json = json_object_get(reply, "result");
	return json && value_decode(operation->signature().result, json, NULL, &authority->arena,
				    result) == 0;
}

/* Learns a host from the cluster log, which also lists invited hosts that never joined. */
static void learn_record(struct authority *authority, const char *id, const json_t *content)
{
	struct logged_host *record = arena_new(&authority->arena, struct logged_host, 1);
	struct certificate certificate;
	struct ca_host *host;

	/* A stolen host may have written a malformed record, which must not stop the CA. */
	if (record_decode(logged_host, content, &authority->arena, record) < 0)
		return;
	dict_put(&authority->records, id, record);
	if (decode_certificate(record->certificate, &certificate) < 0 ||
	    find_by_id(authority, certificate.host))
		return;
	learn_host(authority, &certificate);
	host = find_by_id(authority, certificate.host);
	if (host)
		host->join_by = record->join_by;
}

static void learn_hosts(struct authority *authority, const struct certificate *self)
{
	struct cluster_certificates cluster = {};
	const json_t *entry;
	const char *key;

	authority->daemon_answers = ask_dfwsyncd(authority, cluster_certificates, NULL, &cluster);
	authority->writer = cluster.writer;
	authority->sealed = cluster.sealed;
	json_object_foreach (cluster.records, key, entry)
		learn_record(authority, key, json_object_get(entry, "content"));
	learn_host(authority, self);
	list_for_each (host, &cluster.hosts) {
		struct certificate certificate;
		char id[ID_TEXT_LEN];

		if (decode_certificate(host->certificate, &certificate) < 0 ||
		    !learn_host(authority, &certificate))
			continue;
		dict_put(&authority->known, id_text(certificate.host, id), host);
		if (certificate.host != self->host && host->alive)
			authority->index.restored = false;
	}
}

/* Waits up to 3 s until another host is alive. A CA from a backup signs nothing before then, since
 * it may lack recent revocations. After a restore, dfwsyncd needs that long to reconnect to the
 * other hosts. */
static void wait_for_another_host(struct authority *authority)
{
	for (int tries = 0; tries < 30; tries++) {
		struct cluster_certificates cluster = {};
		size_t alive = 0;

		if (!ask_dfwsyncd(authority, cluster_certificates, NULL, &cluster))
			return;
		list_for_each (host, &cluster.hosts)
			if (host->alive)
				alive++;
		if (alive > 1 || alive == cluster.hosts.nr)
			return;
		usleep(100000);
	}
}

static enum exit_status learn_from_host(struct authority *authority)
{
	_cleanup_identity_ struct identity *self = NULL;
	bool unsent = false;
	enum exit_status status = cluster_folder_identity(authority->call, &self);

	if (status == EXIT_DONE)
		status = learn_trust_bundle(authority, &self->trust_bundle, &unsent);
	if (status != EXIT_DONE)
		return status;
	if (authority->index.key_ctime_us != key_ctime_us(authority)) {
		mark_copied(&authority->index);
		if (authority->index.holder == self->certificate.host &&
		    authority->index.hosts.nr > 1)
			authority->index.restored = true;
	}
	authority->index.holder = self->certificate.host;
	learn_hosts(authority, &self->certificate);
	status = keep_hosts(authority);
	if (status != EXIT_DONE || !unsent || authority->index.restored)
		return status;
	status = authority_sign_trust_bundle(authority);
	if (status != EXIT_DONE)
		return status;
	return authority_publish(authority);
}

/* ---- Creating and opening -------------------------------------------------------------------- */

static struct authority *new_authority(const struct invocation *call)
{
	struct authority *new = must_have(calloc(1, sizeof(*new)));

	new->call = call;
	new->force = given_force(call);
	new->lock = -1;
	state_path(call->instance, "ca", new->directory);
	return new;
}

enum exit_status authority_open(const struct invocation *call, struct authority **authority)
{
	_cleanup_authority_ struct authority *new = new_authority(call);
	enum exit_status status;
	int r;

	new->lock = open(new->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	r = new->lock < 0 || flock(new->lock, LOCK_EX) < 0 ? -errno : read_keys(new);
	if (r == -ENOENT)
		return command_error(
			"the cluster's CA is not on this host: run this on the host where "
			"`cluster init` was run, or `dfwctl restore --ca` a backup of that host "
			"here; on Kubernetes, run it in the pod that holds the Lease dfw-cluster");
	if (r < 0)
		return ca_file_error(new, KEY_FILE, r);
	r = read_hosts(new);
	if (r < 0)
		return ca_file_error(new, HOSTS_FILE, r);
	r = identity_load_trust_bundle(new->directory, &new->trust_bundle);
	if (r < 0)
		return ca_file_error(new, "trust-bundle", r);
	if (new->index.restored || new->index.key_ctime_us != key_ctime_us(new))
		wait_for_another_host(new);
	status = learn_from_host(new);
	if (status == EXIT_DONE)
		*authority = TAKE_PTR(new);
	return status;
}

static enum exit_status check_absent(const struct authority *authority)
{
	char path[PATH_MAX];

	if (access(path_in(authority->directory, KEY_FILE, path), F_OK) < 0 && errno == ENOENT)
		return EXIT_DONE;
	return command_error(
		"there is a CA in %s already; if its cluster no longer exists, remove that folder",
		authority->directory);
}

/* Writes the files of a new CA with one key, and signs its trust bundle unless it is signed. */
static enum exit_status create_files(struct authority *new)
{
	enum exit_status status = check_absent(new);
	char cluster[2 * sizeof(struct uuid) + 1];
	int r;

	if (status != EXIT_DONE)
		return status;
	r = directory_make(new->directory, 0700);
	if (r == 0 && new->trust_bundle.nr)
		r = identity_keep_trust_bundle(new->directory, &new->trust_bundle);
	if (r < 0)
		return ca_file_error(new, "", r);
	sodium_bin2hex(cluster, sizeof(cluster), new->trust_bundle.cluster.bytes,
		       sizeof(struct uuid));
	new->index.cluster = arena_strdup(&new->arena, cluster);
	new->nr_keys = 1;
	/* Write the key last: a CA without a key does not count, and is created again. */
	status = keep_hosts(new);
	if (status == EXIT_DONE && !new->trust_bundle.nr)
		status = authority_sign_trust_bundle(new);
	if (status == EXIT_DONE)
		status = keep_keys(new);
	return status;
}

enum exit_status authority_make(const struct invocation *call, struct authority **authority)
{
	_cleanup_authority_ struct authority *new = new_authority(call);
	enum exit_status status;
	struct public_key key;

	secret_key_make(&new->keys[0]);
	key = secret_key_public(&new->keys[0]);
	randombytes_buf(&new->trust_bundle.cluster, sizeof(new->trust_bundle.cluster));
	trust_bundle_trust(&new->trust_bundle, &key);
	new->index = (struct ca_index){.next = 1, .serial = 1, .holder = 1};
	status = create_files(new);
	if (status == EXIT_DONE)
		*authority = TAKE_PTR(new);
	return status;
}

/* The list of hosts begins empty. authority_open() fills it, as for any old copy. */
enum exit_status authority_adopt(const struct invocation *call, const struct invitation *invitation)
{
	_cleanup_authority_ struct authority *new = new_authority(call);

	new->keys[0] = invitation->secret;
	new->trust_bundle = invitation->trust_bundle;
	new->index.next = invitation->certificate.host + INVITATION_USES + 1;
	new->index.serial = invitation->certificate.serial + INVITATION_USES + 1;
	return create_files(new);
}

/* ---- Hosts ----------------------------------------------------------------------------------- */

bool authority_revoked(const struct authority *authority, const struct ca_host *host)
{
	return trust_bundle_bans(&authority->trust_bundle, host->id);
}

static struct ca_host *find_certified(const struct authority *authority, const char *name,
				      bool revoked)
{
	struct ca_host *by_id = NULL;

	list_for_each (host, &authority->index.hosts) {
		const uint32_t id = host->id;
		char number[ID_TEXT_LEN];

		if (authority_revoked(authority, host) != revoked ||
		    trust_bundle_forgets(&authority->trust_bundle, id))
			continue;
		if (streq(host->name, name))
			return host;
		if (streq(id_text(id, number), name))
			by_id = host;
	}
	return by_id;
}

struct ca_host *authority_find(const struct authority *authority, const char *name)
{
	return find_certified(authority, name, false);
}

struct ca_host *authority_find_revoked(const struct authority *authority, const char *name)
{
	return find_certified(authority, name, true);
}

const struct certified_host *authority_known(const struct authority *authority,
					     const struct ca_host *host)
{
	char id[ID_TEXT_LEN];

	return dict_get(&authority->known, id_text(host->id, id));
}

/* Returns the first of `nr` unused host ids, or prints an error and returns 0. */
static uint32_t take_ids(struct ca_index *index, uint32_t nr)
{
	if (index->copied)
		index->next += SKIP_LEAST + randombytes_uniform(SKIP_RANDOM);
	index->copied = false;
	if (index->next + nr - 1 > HOST_ID_MAX) {
		print_error("the cluster has used up all of its %u host ids", HOST_ID_MAX);
		return 0;
	}
	index->next += nr;
	return (uint32_t)index->next - nr;
}

enum exit_status authority_certify(struct authority *authority, struct ca_host *host,
				   const char *name, const struct public_key *key, uint32_t roles,
				   struct certificate *certificate)
{
	const uint64_t now = (uint64_t)time(NULL), bundle_time = authority->trust_bundle.time;

	if (!host) {
		const uint32_t id = take_ids(&authority->index, 1);

		if (!id)
			return EXIT_FAILED;
		host = list_push(&authority->arena, &authority->index.hosts);
		host->id = id;
	}
	*certificate = (struct certificate){
		.cluster = authority->trust_bundle.cluster,
		.host = host->id,
		.roles = roles,
		.serial = authority->index.serial++,
		.expires = MAX(now, bundle_time) + CERTIFICATE_LIFETIME,
		.key = *key,
	};
	snprintf(certificate->name, sizeof(certificate->name), "%s", name);
	if (certificate_sign(certificate, &authority->keys[0]) < 0)
		return command_error("%s cannot be certified", name);
	note_certificate(authority, host, certificate);
	return keep_hosts(authority);
}

enum exit_status authority_reserve(struct authority *authority, const char *name, uint32_t nr,
				   struct certificate *certificate)
{
	const struct public_key key = secret_key_public(&authority->keys[0]);
	struct ca_host unlisted = {.id = take_ids(&authority->index, 1 + nr)};

	if (!unlisted.id || authority_certify(authority, &unlisted, name, &key, ROLE_OPERATOR,
					      certificate) != EXIT_DONE)
		return EXIT_FAILED;
	authority->index.serial += nr;
	return keep_hosts(authority);
}

enum exit_status authority_renew(struct authority *authority, struct ca_host *host,
				 const struct certificate *previous)
{
	struct certificate certificate;
	enum exit_status status = authority_certify(authority, host, previous->name, &previous->key,
						    previous->roles, &certificate);

	if (status == EXIT_DONE)
		host->renewed = true;
	return status;
}

enum exit_status authority_certificate(const struct authority *authority, const char *text,
				       struct certificate *certificate)
{
	if (decode_certificate(text, certificate) < 0)
		return ca_file_error(authority, HOSTS_FILE, -EBADMSG);
	return EXIT_DONE;
}

/* ---- The trust bundle ------------------------------------------------------------------------ */

enum exit_status authority_may_sign(struct authority *authority)
{
	if (!authority->index.restored || force_spend(&authority->force, CHECK_RESTORED_CA))
		return EXIT_DONE;
	return command_error(
		"this host may come from a backup, and has met no other host since: it could "
		"undo a later revocation; --force=restored-ca overrides this check");
}

/* Records the end of the cluster log in the trust bundle (the seal), so that a revoked host cannot
 * add entries afterwards (L8). dfwsyncd first catches up with the other hosts: for 3 s, or up to 18
 * s after its start. If it has stopped answering, it gets 5 s to restart. */
static void seal_cluster_log(struct authority *authority)
{
	struct trust_bundle *bundle = &authority->trust_bundle;
	struct log_seal seal = {};
	const char *name;

	for (int tries = 0, silent = 0; authority->daemon_answers && tries < 300 && silent <= 50;
	     tries++) {
		const struct log_seal_arguments arguments = {.revoked = authority->revoking,
							     .force = tries >= 30};

		if (!ask_dfwsyncd(authority, cluster_log_seal, &arguments, &seal))
			silent++;
		else if (!seal.learns)
			break;
		usleep(100000);
	}
	name = string_or(seal.name, "");
	memset(bundle->seal, 0, sizeof(bundle->seal));
	sodium_hex2bin(bundle->seal, sizeof(bundle->seal), name, strlen(name), NULL, NULL, NULL);
	if (!name[0] && authority->revoking)
		print_error(
			"note: dfwsyncd cannot name the host's last valid decisions, so a host "
			"that is away may hand on later ones; run `cluster renew` when dfwsyncd "
			"runs");
}

enum exit_status authority_sign_trust_bundle(struct authority *authority)
{
	int r;

	if (authority_may_sign(authority) != EXIT_DONE)
		return EXIT_FAILED;
	seal_cluster_log(authority);
	trust_bundle_make_ranges(&authority->trust_bundle);
	authority->trust_bundle.version = trust_bundle_next_version(&authority->trust_bundle);
	r = trust_bundle_sign(&authority->trust_bundle, authority->keys, authority->nr_keys);
	if (r < 0)
		return command_error("the trust bundle cannot be signed: %s", strerror(-r));
	r = identity_keep_trust_bundle(authority->directory, &authority->trust_bundle);
	if (r < 0)
		return ca_file_error(authority, "trust-bundle", r);
	return EXIT_DONE;
}

/* Installs this host's renewed certificate, unless it is for a key that the host does not use
 * yet. */
static int keep_own_renewal(const char *directory, const struct certificate *certificate)
{
	_cleanup_identity_ struct identity *self = NULL;
	int r = identity_load(directory, &self);

	if (r < 0 || self->certificate.serial >= certificate->serial ||
	    !public_key_equal(&self->certificate.key, &certificate->key))
		return r;
	return identity_keep_certificate(directory, certificate);
}

static int keep_renewals(const struct authority *authority, const char *directory)
{
	const size_t capacity = authority->index.hosts.nr * (CERTIFICATE_MAX + 2);
	_cleanup_free_ uint8_t *bytes = must_have(malloc(capacity + 1));
	struct certificate certificate;
	struct writer writer;
	int r = 0;

	writer_init(&writer, bytes, capacity);
	list_for_each (host, &authority->index.hosts) {
		if (r < 0 || !host->renewed || authority_revoked(authority, host) ||
		    decode_certificate(host->certificate, &certificate) < 0)
			continue;
		if (certificate.host == authority->index.holder)
			r = keep_own_renewal(directory, &certificate);
		else
			put_slice(&writer, (struct slice){certificate.bytes, certificate.nr});
	}
	if (r != 0)
		return r;
	return identity_keep_renewals(directory, bytes, writer_used(&writer));
}

static enum admission admission_of(const struct trust_bundle *bundle, uint32_t id)
{
	if (trust_bundle_forgets(bundle, id))
		return ADMISSION_FORGOTTEN;
	if (trust_bundle_bans(bundle, id))
		return ADMISSION_REVOKED;
	return ADMISSION_ADMITTED;
}

/* Returns the host's name, admission, role and revocation. A renewal changes none of these. */
static struct host_decision decision_about(const struct authority *authority,
					   const struct ca_host *host)
{
	const struct trust_bundle *bundle = &authority->trust_bundle;
	struct host_decision decision = {
		.name = host->name,
		.state = admission_of(bundle, host->id),
		.is_operator = host->roles & ROLE_OPERATOR,
	};

	for (size_t i = 0; i < bundle->nr_revoked; i++)
		if (bundle->revoked[i].host == host->id &&
		    bundle->revoked[i].below != REVOKED_FOR_GOOD)
			decision.revoked_below = bundle->revoked[i].below;
	return decision;
}

/* Appends the host's name, admission, role and revocation to the cluster log, unless the log has
 * them already. Returns false if that fails. */
static bool record_host(struct authority *authority, const struct ca_host *host)
{
	const struct logged_host record = {decision_about(authority, host), host->certificate,
					   host->join_by};
	struct arena *arena = &authority->arena;
	char id[ID_TEXT_LEN];
	const struct logged_host *old = dict_get(&authority->records, id_text(host->id, id));
	struct log_append_arguments arguments = {.kind = "host", .key = id};
	struct empty done;

	if (old && record_equal(host_decision, &old->decision, &record.decision))
		return true;
	arguments.who = audit_user(NULL);
	arguments.content = arena_take_json(arena, record_encode(logged_host, &record));
	if (!ask_dfwsyncd(authority, cluster_log_append, &arguments, &done))
		return false;
	dict_put(&authority->records, id, arena_copy(arena, &record, sizeof(record)));
	return true;
}

/* Records each host's id, role and revocation in the cluster log (I8), and deletes the records of
 * purged hosts. The next command retries failures. */
static void record_hosts(struct authority *authority)
{
	if (!authority->daemon_answers)
		return;
	dict_for_each_key (id, &authority->records) {
		const struct log_append_arguments removal = {.kind = "host", .key = id};

		if (trust_bundle_purges(&authority->trust_bundle, (uint32_t)strtoul(id, NULL, 10)))
			ask_dfwsyncd(authority, cluster_log_append, &removal, &(struct empty){});
	}
	list_for_each (host, &authority->index.hosts) {
		if (record_host(authority, host))
			continue;
		print_error("note: the cluster log lacks this change until this host is an "
			    "operator host and runs `cluster renew`");
		return;
	}
}

static void drop_purged_hosts(struct authority *authority)
{
	struct ca_host_list kept = {};

	list_for_each (host, &authority->index.hosts)
		if (!trust_bundle_purges(&authority->trust_bundle, host->id))
			*list_push(&authority->arena, &kept) = *host;
	authority->index.hosts = kept;
}

enum exit_status authority_publish(struct authority *authority)
{
	enum exit_status status;
	char directory[PATH_MAX];
	uint64_t stamp;
	int r;

	drop_purged_hosts(authority);
	status = keep_hosts(authority);
	if (status != EXIT_DONE)
		return status;
	stamp = identity_stamp(cluster_folder(authority->call->instance, directory));
	r = cluster_folder_trust(directory, &authority->trust_bundle);
	if (r == 0)
		r = keep_renewals(authority, directory);
	if (r < 0)
		return cluster_folder_failed(directory, r);
	if (identity_stamp(directory) != stamp)
		cluster_folder_changed(authority->call);
	record_hosts(authority);
	return EXIT_DONE;
}

enum exit_status authority_revocation(int r)
{
	if (r < 0)
		return command_error("the trust bundle is full: it has %d revocations",
				     TRUST_BUNDLE_REVOKED);
	return EXIT_DONE;
}

enum exit_status authority_add_key(struct authority *authority)
{
	/* Drop the oldest key: no host stays offline long enough to need it. */
	if (authority->nr_keys == TRUST_BUNDLE_KEYS)
		authority->nr_keys--;
	memmove(authority->keys + 1, authority->keys,
		authority->nr_keys * sizeof(*authority->keys));
	authority->nr_keys++;
	secret_key_make(&authority->keys[0]);
	return keep_keys(authority);
}
