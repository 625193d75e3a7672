// SPDX-License-Identifier: GPL-2.0
/* The cluster's certificate authority: its keys, its list of hosts, and the trust bundle. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>

#include "authority.h"
#include "cluster_folder.h"
#include "api/control/audit_log.h"
#include "ctl/cli/client.h"
#include "file.h"
#include "api/ops/instance.h"
#include "json.h"
#include "ctl/cli/output.h"

#define KEY_FILE   "ca.key"
#define HOSTS_FILE "hosts.json"

#define HOSTS_MAX (16 << 20)
#define BASE64	  sodium_base64_VARIANT_ORIGINAL

/* I1: the ids that a copy skips. The random part keeps two copies apart. */
#define SKIP_LEAST  4096
#define SKIP_RANDOM 65536

void authority_free(struct authority *authority)
{
	if (!authority)
		return;
	sodium_memzero(authority->keys, sizeof(authority->keys));
	json_decref(authority->hosts);
	json_decref(authority->known);
	json_decref(authority->records);
	cleanup_close(&authority->lock);
	free(authority);
}

const json_t *authority_hosts(const struct authority *authority)
{
	return json_object_get(authority->hosts, "hosts");
}

/* ---- Files ----------------------------------------------------------------------------------- */

static enum exit_status complain_file(const struct authority *authority, const char *file, int r)
{
	if (r == -EACCES || r == -EPERM)
		complain("not allowed to use %s/%s: run this as root", authority->directory, file);
	else if (r == -EBADMSG || r == -EKEYREJECTED)
		complain("%s/%s is damaged", authority->directory, file);
	else
		complain("%s/%s: %s", authority->directory, file, strerror(-r));
	return EXIT_FAILED;
}

static const char *authority_file(const struct authority *authority, const char *file, char *path)
{
	snprintf(path, PATH_MAX, "%.*s/%s", PATH_MAX - 64, authority->directory, file);
	return path;
}

static enum exit_status keep_file(const struct authority *authority, const char *file,
				  const void *data, size_t nr)
{
	char path[PATH_MAX];
	int r = file_replace(authority_file(authority, file, path), data, nr);

	return r < 0 ? complain_file(authority, file, r) : EXIT_DONE;
}

/* No tool can copy a file's time of last status change. Returns it in microseconds, or 0. */
static json_int_t key_place(const struct authority *authority)
{
	char path[PATH_MAX];
	struct stat key;

	if (stat(authority_file(authority, KEY_FILE, path), &key) < 0)
		return 0;
	return key.st_ctim.tv_sec * 1000000LL + key.st_ctim.tv_nsec / 1000;
}

static enum exit_status keep_hosts(const struct authority *authority)
{
	_cleanup_free_ char *text = NULL;

	json_object_set_new(authority->hosts, "place", json_integer(key_place(authority)));
	text = json_dumps(authority->hosts, JSON_INDENT(2));
	if (!text)
		return no_memory();
	return keep_file(authority, HOSTS_FILE, text, strlen(text));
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
	int r = file_read(authority_file(authority, KEY_FILE, path), sizeof(authority->keys), &data,
			  &nr);

	if (r < 0) {
		if (r == -EFBIG)
			return -EBADMSG;
		return r;
	}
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
	_cleanup_free_ char *text = NULL;
	char path[PATH_MAX];
	size_t nr;
	int r = file_read(authority_file(authority, HOSTS_FILE, path), HOSTS_MAX, &text, &nr);

	if (r < 0) {
		if (r == -EFBIG)
			return -EBADMSG;
		return r;
	}
	authority->hosts = json_loadb(text, nr, 0, NULL);
	if (json_is_array(authority_hosts(authority)) &&
	    json_number(authority->hosts, "next") > 0 &&
	    json_number(authority->hosts, "serial") > 0)
		return 0;
	return -EBADMSG;
}

static int decode_certificate(const json_t *host, struct certificate *certificate)
{
	const char *text = json_text(host, "certificate");
	uint8_t bytes[CERTIFICATE_MAX];
	size_t nr;

	if (!text ||
	    sodium_base642bin(bytes, sizeof(bytes), text, strlen(text), NULL, &nr, NULL, BASE64))
		return -EBADMSG;
	return certificate_open(certificate, bytes, nr);
}

static int note_certificate(json_t *host, const struct certificate *certificate)
{
	char text[sodium_base64_ENCODED_LEN(CERTIFICATE_MAX, BASE64)];

	sodium_bin2base64(text, sizeof(text), certificate->bytes, certificate->nr, BASE64);
	json_object_del(host, "renewed");
	return json_object_update_new(
		host,
		json_pack("{s:I, s:s, s:I, s:I, s:s}", "id", (json_int_t)certificate->host, "name",
			  certificate->name, "serial", (json_int_t)certificate->serial, "roles",
			  (json_int_t)certificate->roles, "certificate", text));
}

/* ---- Learning from this host (I1, I2) -------------------------------------------------------- */

static void raise_number(const struct authority *authority, const char *key, json_int_t least)
{
	if (json_number(authority->hosts, key) < least)
		json_object_set_new(authority->hosts, key, json_integer(least));
}

/* Another copy may have given numbers that no host here has seen. */
static void doubt_numbers(const struct authority *authority)
{
	json_object_set_new(authority->hosts, "copied", json_true());
	raise_number(authority, "serial", time(NULL));
}

static void learn_number(const struct authority *authority, const char *key, json_int_t used)
{
	if (used >= json_number(authority->hosts, key))
		doubt_numbers(authority);
	raise_number(authority, key, used + 1);
}

static bool same_bundle(const struct trust_bundle *a, const struct trust_bundle *b)
{
	return a->nr == b->nr && memcmp(a->bytes, b->bytes, a->nr) == 0;
}

/* Adds the revocations of `other`. Returns whether one was new. */
static bool unite_revocations(struct trust_bundle *bundle, const struct trust_bundle *other)
{
	bool changed = false;

	for (size_t i = 0; i < other->nr_revoked; i++) {
		const struct revocation *one = &other->revoked[i];
		const struct certificate last = {.cluster = bundle->cluster,
						 .host = one->host,
						 .serial = one->below - 1,
						 .issuer = bundle->keys[0]};

		if (one->forgotten && !trust_bundle_forgets(bundle, one->host))
			changed |= trust_bundle_forget(bundle, one->host) == 0;
		else if (trust_bundle_admits(bundle, &last) == 0)
			changed |= trust_bundle_revoke(bundle, one->host, one->below) == 0;
	}
	return changed;
}

/* Takes the newer of the CA's trust bundle and the host's. Sets *unsent if the other one has
 * revocations that it lacks. */
static enum exit_status learn_trust_bundle(struct authority *authority, struct trust_bundle *hosts,
					   bool *unsent)
{
	struct trust_bundle *own = &authority->trust_bundle;
	_cleanup_free_ struct trust_bundle *older = malloc(sizeof(*older));
	bool trusted = false;

	if (!older)
		return no_memory();
	for (size_t i = 0; i < authority->nr_keys; i++) {
		const struct public_key key = secret_key_public(&authority->keys[i]);

		for (size_t j = 0; j < hosts->nr_signers; j++)
			trusted |=
				public_key_equal(&key, &hosts->signers[j]) &&
				(trust_bundle_trusts(hosts, &key) || hosts->version < own->version);
	}
	if (!trusted) {
		complain("the CA in %s is of another cluster, or its key was retired: restore a "
			 "newer copy",
			 authority->directory);
		return EXIT_FAILED;
	}
	*unsent = own->version > hosts->version;
	*older = *(*unsent ? hosts : own);
	if (!*unsent)
		*own = *hosts;
	*unsent |= !same_bundle(own, older) && unite_revocations(own, older);
	for (size_t i = 0; i < own->nr_revoked; i++)
		learn_number(authority, "next", own->revoked[i].host);
	return EXIT_DONE;
}

static json_t *find_by_id(const struct authority *authority, json_int_t id)
{
	json_t *host;
	size_t i;

	json_array_foreach (authority_hosts(authority), i, host)
		if (json_number(host, "id") == id)
			return host;
	return NULL;
}

/* Records a certificate that is in use. Returns 1 if it is valid, 0 if not, or -ENOMEM. */
static int learn_host(struct authority *authority, const struct certificate *certificate)
{
	const int admits = trust_bundle_admits(&authority->trust_bundle, certificate);
	json_t *host = find_by_id(authority, certificate->host);

	if (admits < 0 && admits != -EKEYREVOKED)
		return 0;
	learn_number(authority, "next", certificate->host);
	learn_number(authority, "serial", (json_int_t)certificate->serial);
	if (!host) {
		host = json_object();
		if (json_array_append_new(json_object_get(authority->hosts, "hosts"), host) < 0)
			return -ENOMEM;
	}
	if ((json_int_t)certificate->serial >= json_number(host, "serial"))
		json_object_del(host, "join_by");
	if ((json_int_t)certificate->serial >= json_number(host, "serial") &&
	    note_certificate(host, certificate) < 0)
		return -ENOMEM;
	return admits == 0;
}

/* Calls dfwsyncd without a complaint, and takes the reference of `arguments`. NULL: it failed. */
static json_t *ask_dfwsyncd(const struct authority *authority, const char *name, json_t *arguments)
{
	_cleanup_json_ json_t *reply = NULL;

	dfw_call(&(struct dfw_context){.instance = authority->call->instance}, name, arguments,
		 &reply);
	return json_incref(json_object_get(reply, "result"));
}

/* The cluster log also has the hosts that were invited and have never joined. */
static int learn_records(struct authority *authority)
{
	struct certificate certificate;
	const json_t *record;
	const char *id;
	int r = 0;

	json_object_foreach (authority->records, id, record) {
		const json_t *content = json_object_get(record, "content");

		if (r < 0 || decode_certificate(content, &certificate) < 0 ||
		    find_by_id(authority, certificate.host))
			continue;
		r = learn_host(authority, &certificate);
		json_object_set(find_by_id(authority, certificate.host), "join_by",
				json_object_get(content, "join_by"));
	}
	return r;
}

static enum exit_status learn_hosts(struct authority *authority, const struct certificate *self)
{
	_cleanup_json_ json_t *result = ask_dfwsyncd(authority, "cluster-certificates", NULL);
	json_t *hosts = json_object_get(result, "hosts"), *host;
	struct certificate certificate;
	size_t i;
	int r;

	authority->records = json_incref(json_object_get(result, "records"));
	authority->writer = (uint32_t)json_number(result, "writer");
	authority->sealed = json_is_true(json_object_get(result, "sealed"));
	r = learn_records(authority) < 0 ? -ENOMEM : learn_host(authority, self);
	authority->known = hosts ? json_object() : NULL;
	json_array_foreach (hosts, i, host) {
		char id[16];

		if (r < 0 || decode_certificate(host, &certificate) < 0 ||
		    (r = learn_host(authority, &certificate)) <= 0)
			continue;
		snprintf(id, sizeof(id), "%u", certificate.host);
		r = json_object_set(authority->known, id, host);
		if (certificate.host != self->host && json_is_true(json_object_get(host, "alive")))
			json_object_del(authority->hosts, "restored");
	}
	if (r < 0)
		return no_memory();
	return EXIT_DONE;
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
	if (json_number(authority->hosts, "place") != key_place(authority)) {
		doubt_numbers(authority);
		if ((json_number(authority->hosts, "holder") ?: 1) == self->certificate.host &&
		    json_array_size(authority_hosts(authority)) > 1)
			json_object_set_new(authority->hosts, "restored", json_true());
	}
	json_object_set_new(authority->hosts, "holder", json_integer(self->certificate.host));
	status = learn_hosts(authority, &self->certificate);
	if (status == EXIT_DONE)
		status = keep_hosts(authority);
	if (status != EXIT_DONE || !unsent || json_object_get(authority->hosts, "restored"))
		return status;
	status = authority_sign_trust_bundle(authority);
	if (status != EXIT_DONE)
		return status;
	return authority_publish(authority);
}

/* ---- Creating and opening -------------------------------------------------------------------- */

static enum exit_status new_authority(const struct invocation *call, struct authority **authority)
{
	struct authority *new = calloc(1, sizeof(*new));

	if (!new)
		return no_memory();
	new->call = call;
	new->lock = -1;
	state_path(call->instance, "ca", new->directory);
	*authority = new;
	return EXIT_DONE;
}

enum exit_status authority_open(const struct invocation *call, struct authority **authority)
{
	_cleanup_authority_ struct authority *new = NULL;
	enum exit_status status = new_authority(call, &new);
	int r;

	if (status != EXIT_DONE)
		return status;
	new->lock = open(new->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	r = new->lock < 0 || flock(new->lock, LOCK_EX) < 0 ? -errno : read_keys(new);
	if (r == -ENOENT) {
		complain("the cluster's CA is not on this host: run this on the host where "
			 "`cluster init` was run, or `dfwctl restore --ca` a backup of that host "
			 "here");
		return EXIT_FAILED;
	}
	if (r < 0)
		return complain_file(new, KEY_FILE, r);
	r = read_hosts(new);
	if (r < 0)
		return complain_file(new, HOSTS_FILE, r);
	r = identity_load_trust_bundle(new->directory, &new->trust_bundle);
	if (r < 0)
		return complain_file(new, "trust-bundle", r);
	status = learn_from_host(new);
	if (status == EXIT_DONE)
		*authority = TAKE_PTR(new);
	return status;
}

static enum exit_status check_absent(const struct authority *authority)
{
	char path[PATH_MAX];

	if (access(authority_file(authority, KEY_FILE, path), F_OK) < 0 && errno == ENOENT)
		return EXIT_DONE;
	complain("there is a CA in %s already; if its cluster no longer exists, remove that folder",
		 authority->directory);
	return EXIT_FAILED;
}

enum exit_status authority_make(const struct invocation *call, struct authority **authority)
{
	_cleanup_authority_ struct authority *new = NULL;
	enum exit_status status = new_authority(call, &new);
	struct public_key key;
	char cluster[2 * sizeof(struct uuid) + 1];
	int r;

	if (status == EXIT_DONE)
		status = check_absent(new);
	if (status != EXIT_DONE)
		return status;
	r = directory_make(new->directory, 0700);
	if (r < 0)
		return complain_file(new, "", r);
	secret_key_make(&new->keys[0]);
	new->nr_keys = 1;
	key = secret_key_public(&new->keys[0]);
	randombytes_buf(&new->trust_bundle.cluster, sizeof(new->trust_bundle.cluster));
	trust_bundle_trust(&new->trust_bundle, &key);
	sodium_bin2hex(cluster, sizeof(cluster), new->trust_bundle.cluster.bytes,
		       sizeof(struct uuid));
	new->hosts = json_pack("{s:s, s:i, s:i, s:[]}", "cluster", cluster, "next", 1, "serial", 1,
			       "hosts");
	if (!new->hosts)
		return no_memory();
	/* Write the key last: a CA without a key does not count, and is created again. */
	status = keep_hosts(new);
	if (status == EXIT_DONE)
		status = authority_sign_trust_bundle(new);
	if (status == EXIT_DONE)
		status = keep_keys(new);
	if (status == EXIT_DONE)
		*authority = TAKE_PTR(new);
	return status;
}

/* ---- Hosts ----------------------------------------------------------------------------------- */

bool authority_revoked(const struct authority *authority, const json_t *host)
{
	return trust_bundle_bans(&authority->trust_bundle, (uint32_t)json_number(host, "id"));
}

static json_t *find_certified(const struct authority *authority, const char *name, bool revoked)
{
	json_t *host, *by_id = NULL;
	size_t i;

	json_array_foreach (authority_hosts(authority), i, host) {
		const uint32_t id = (uint32_t)json_number(host, "id");
		char number[16];

		if (authority_revoked(authority, host) != revoked ||
		    trust_bundle_forgets(&authority->trust_bundle, id))
			continue;
		if (strcmp(json_text_or(host, "name", ""), name) == 0)
			return host;
		snprintf(number, sizeof(number), "%u", id);
		if (strcmp(number, name) == 0)
			by_id = host;
	}
	return by_id;
}

json_t *authority_find(const struct authority *authority, const char *name)
{
	return find_certified(authority, name, false);
}

json_t *authority_find_revoked(const struct authority *authority, const char *name)
{
	return find_certified(authority, name, true);
}

const json_t *authority_known(const struct authority *authority, const json_t *host)
{
	char id[24];

	snprintf(id, sizeof(id), "%lld", json_number(host, "id"));
	return json_object_get(authority->known, id);
}

static int take_next_number(const struct authority *authority, const char *key, json_int_t *number)
{
	*number = json_number(authority->hosts, key);
	return json_object_set_new(authority->hosts, key, json_integer(*number + 1));
}

/* Adds an entry for a new host. The list keeps the reference. */
static json_t *add_certified_host(struct authority *authority, const char *name)
{
	json_t *hosts = json_object_get(authority->hosts, "hosts"), *host;
	json_int_t id;

	if (take_next_number(authority, "next", &id) < 0)
		return NULL;
	host = json_pack("{s:I, s:s}", "id", id, "name", name);
	if (json_array_append_new(hosts, host) < 0)
		return NULL;
	return host;
}

enum exit_status authority_certify(struct authority *authority, json_t *host, const char *name,
				   const struct public_key *key, uint32_t roles,
				   struct certificate *certificate)
{
	const uint64_t now = (uint64_t)time(NULL), bundle_time = authority->trust_bundle.time;
	json_int_t serial;

	if (!host && json_object_del(authority->hosts, "copied") == 0)
		raise_number(authority, "next",
			     json_number(authority->hosts, "next") + SKIP_LEAST +
				     randombytes_uniform(SKIP_RANDOM));
	if (!host && json_number(authority->hosts, "next") > (json_int_t)HOST_ID_MAX) {
		complain("the cluster has used up all of its %u host ids", HOST_ID_MAX);
		return EXIT_FAILED;
	}
	if (!host)
		host = add_certified_host(authority, name);
	if (!host || take_next_number(authority, "serial", &serial) < 0)
		return no_memory();
	*certificate = (struct certificate){
		.cluster = authority->trust_bundle.cluster,
		.host = (uint32_t)json_number(host, "id"),
		.roles = roles,
		.serial = (uint64_t)serial,
		.expires = (now > bundle_time ? now : bundle_time) + CERTIFICATE_LIFETIME,
		.key = *key,
	};
	snprintf(certificate->name, sizeof(certificate->name), "%s", name);
	if (certificate_sign(certificate, &authority->keys[0]) < 0) {
		complain("%s cannot be certified", name);
		return EXIT_FAILED;
	}
	if (note_certificate(host, certificate) < 0)
		return no_memory();
	return keep_hosts(authority);
}

enum exit_status authority_renew(struct authority *authority, json_t *host,
				 const struct certificate *previous)
{
	struct certificate certificate;
	enum exit_status status = authority_certify(authority, host, previous->name, &previous->key,
						    previous->roles, &certificate);

	if (status == EXIT_DONE && json_object_set_new(host, "renewed", json_true()) < 0)
		return no_memory();
	return status;
}

enum exit_status authority_certificate(const struct authority *authority, const json_t *host,
				       struct certificate *certificate)
{
	if (decode_certificate(host, certificate) < 0)
		return complain_file(authority, HOSTS_FILE, -EBADMSG);
	return EXIT_DONE;
}

/* ---- The trust bundle ------------------------------------------------------------------------ */

enum exit_status authority_may_sign(const struct authority *authority)
{
	if (!json_object_get(authority->hosts, "restored") || given(authority->call, "--force"))
		return EXIT_DONE;
	complain("this host may come from a backup, and has met no other host since: it could undo "
		 "a later revocation; --force goes on anyway");
	return EXIT_FAILED;
}

/* Law L8. dfwsyncd first catches up: for 3 s, or up to 18 s after its start. If it has answered
 * before and does not now, it may be restarting, and gets 5 s for that. */
static void seal_cluster_log(struct authority *authority)
{
	struct trust_bundle *bundle = &authority->trust_bundle;
	_cleanup_json_ json_t *seal = NULL;
	const char *name;

	for (int tries = 0, silent = 0; authority->known && tries < 300; tries++) {
		json_decref(seal);
		seal = ask_dfwsyncd(authority, "cluster-log-seal",
				    json_pack("{s:I, s:b}", "revoked",
					      (json_int_t)authority->revoking, "force",
					      tries >= 30));
		if (seal ? !json_is_true(json_object_get(seal, "learns")) : ++silent > 50)
			break;
		usleep(100000);
	}
	name = json_text_or(seal, "name", "");
	memset(bundle->seal, 0, sizeof(bundle->seal));
	sodium_hex2bin(bundle->seal, sizeof(bundle->seal), name, strlen(name), NULL, NULL, NULL);
	if (!name[0] && authority->revoking)
		complain("note: dfwsyncd cannot name the host's last valid decisions, so a host "
			 "that "
			 "is away may hand on later ones; run `cluster renew` when dfwsyncd runs");
}

enum exit_status authority_sign_trust_bundle(struct authority *authority)
{
	int r;

	if (authority_may_sign(authority) != EXIT_DONE)
		return EXIT_FAILED;
	seal_cluster_log(authority);
	authority->trust_bundle.version++;
	r = trust_bundle_sign(&authority->trust_bundle, authority->keys, authority->nr_keys);
	if (r < 0) {
		complain("the trust bundle cannot be signed: %s", strerror(-r));
		return EXIT_FAILED;
	}
	r = identity_keep_trust_bundle(authority->directory, &authority->trust_bundle);
	return r < 0 ? complain_file(authority, "trust-bundle", r) : EXIT_DONE;
}

/* The newest certificate may be for a key that this host has not taken yet. */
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
	const size_t capacity = json_array_size(authority_hosts(authority)) * (CERTIFICATE_MAX + 2);
	_cleanup_free_ uint8_t *bytes = malloc(capacity + 1);
	struct certificate certificate;
	struct writer writer;
	const json_t *host;
	size_t i;
	int r = 0;

	if (!bytes)
		return -ENOMEM;
	writer_init(&writer, bytes, capacity);
	json_array_foreach (authority_hosts(authority), i, host) {
		if (r < 0 || !json_object_get(host, "renewed") ||
		    authority_revoked(authority, host) ||
		    decode_certificate(host, &certificate) < 0)
			continue;
		if (certificate.host == json_number(authority->hosts, "holder"))
			r = keep_own_renewal(directory, &certificate);
		else
			put_slice(&writer, (struct slice){certificate.bytes, certificate.nr});
	}
	if (r != 0)
		return r;
	return identity_keep_renewals(directory, bytes, writer_used(&writer));
}

static const char *admission_of(const struct trust_bundle *bundle, uint32_t id)
{
	if (trust_bundle_forgets(bundle, id))
		return "forgotten";
	if (trust_bundle_bans(bundle, id))
		return "revoked";
	return "admitted";
}

/* Returns the decisions about the host. A renewal is none. */
static json_t *host_decisions(const struct authority *authority, const json_t *host)
{
	const struct trust_bundle *bundle = &authority->trust_bundle;
	const uint32_t id = (uint32_t)json_number(host, "id");
	json_t *below = NULL;

	for (size_t i = 0; i < bundle->nr_revoked && !below; i++)
		if (bundle->revoked[i].host == id && bundle->revoked[i].below != REVOKED_FOR_GOOD)
			below = json_integer((json_int_t)bundle->revoked[i].below);
	return json_pack("{s:s, s:s, s:b, s:o*}", "name", json_text_or(host, "name", ""), "state",
			 admission_of(bundle, id), "operator",
			 (int)(json_number(host, "roles") & ROLE_OPERATOR), "revoked_below", below);
}

/* Law I8: appends the missing records. After a failure the CA's next command tries again. */
static void record_hosts(const struct authority *authority)
{
	const json_t *host;
	size_t i;

	json_array_foreach (authority->records ? authority_hosts(authority) : NULL, i, host) {
		_cleanup_json_ json_t *content = host_decisions(authority, host), *old = NULL,
				      *done = NULL;
		char id[24];

		snprintf(id, sizeof(id), "%lld", json_number(host, "id"));
		old = json_copy(
			json_object_get(json_object_get(authority->records, id), "content"));
		json_object_del(old, "certificate");
		json_object_del(old, "join_by");
		if (json_equal(content, old))
			continue;
		json_object_set(content, "certificate", json_object_get(host, "certificate"));
		json_object_set(content, "join_by", json_object_get(host, "join_by"));
		done = ask_dfwsyncd(authority, "cluster-log-append",
				    json_pack("{s:s, s:s, s:s, s:O}", "kind", "host", "key", id,
					      "who", audit_user(), "content", content));
		if (!done) {
			complain("note: the cluster log lacks this change until this host is an "
				 "operator and runs `cluster renew`");
			return;
		}
		json_object_set_new(authority->records, id, json_pack("{s:O}", "content", content));
	}
}

enum exit_status authority_publish(struct authority *authority)
{
	enum exit_status status = keep_hosts(authority);
	char directory[PATH_MAX];
	uint64_t stamp;
	int r;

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
	if (r < 0) {
		complain("the trust bundle is full: it has %d revocations", TRUST_BUNDLE_REVOKED);
		return EXIT_FAILED;
	}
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
