// SPDX-License-Identifier: GPL-2.0
/* Loads and saves a member's key, certificate and trust bundle. */
#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/file.h"
#include "common/base/log.h"
#include "common/base/util.h"

#include "sync/hash.h"
#include "sync/secure/identity.h"

#define KEY_FILE	  "host.key"
#define NEXT_KEY_FILE	  "host.key.new"
#define CERTIFICATE_FILE  "host.cert"
#define TRUST_BUNDLE_FILE "trust-bundle"
#define RIVALS_FILE	  "trust-rivals"
#define RENEWALS_FILE	  "renewals"
#define RENEWALS_MAX	  (4 << 20)

void identity_free(struct identity *identity)
{
	if (!identity)
		return;
	secret_key_wipe(&identity->secret);
	free(identity);
}

static int identity_path(const char *directory, const char *file, char path[PATH_MAX])
{
	if (snprintf(path, PATH_MAX, "%s/%s", directory, file) < PATH_MAX)
		return 0;
	return -ENAMETOOLONG;
}

static int read_identity_file(const char *directory, const char *file, size_t longest, char **data,
			      size_t *nr)
{
	char path[PATH_MAX];
	int r = identity_path(directory, file, path);

	if (r == 0)
		r = file_read(path, longest, data, nr);
	if (r == -EFBIG)
		return -EBADMSG;
	return r;
}

static int load_secret(const char *directory, const char *file, struct secret_key *secret)
{
	char *data = NULL;
	size_t nr;
	int r = read_identity_file(directory, file, SECRET_BYTES, &data, &nr);

	if (r < 0)
		return r;
	if (nr == SECRET_BYTES)
		memcpy(secret->bytes, data, SECRET_BYTES);
	sodium_memzero(data, nr);
	free(data);
	if (nr == SECRET_BYTES && secret_key_whole(secret))
		return 0;
	return -EBADMSG;
}

static bool secret_belongs(const struct secret_key *secret, const struct certificate *certificate)
{
	struct public_key key = secret_key_public(secret);

	return public_key_equal(&key, &certificate->key);
}

/* Loads the secret key that matches the certificate. During a key change, that may still be in
 * NEXT_KEY_FILE. */
static int load_secret_of(const char *directory, const struct certificate *certificate,
			  struct secret_key *secret)
{
	int r = load_secret(directory, KEY_FILE, secret);

	if (r == 0 && secret_belongs(secret, certificate))
		return 0;
	if (r < 0 && r != -ENOENT)
		return r;
	if (load_secret(directory, NEXT_KEY_FILE, secret) == 0 &&
	    secret_belongs(secret, certificate))
		return 0;
	if (r < 0)
		return r;
	return -EKEYREJECTED;
}

static int load_rivals(const char *directory, struct trust_bundle *trust_bundle)
{
	_cleanup_free_ char *data = NULL;
	size_t nr;
	int r = read_identity_file(directory, RIVALS_FILE, TRUST_RIVALS_MAX, &data, &nr);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	return trust_bundle_add_rivals(trust_bundle, data, nr);
}

int identity_load_trust_bundle(const char *directory, struct trust_bundle *trust_bundle)
{
	_cleanup_free_ char *data = NULL;
	size_t nr;
	int r = read_identity_file(directory, TRUST_BUNDLE_FILE, TRUST_BUNDLE_MAX, &data, &nr);

	if (r == 0)
		r = trust_bundle_open(trust_bundle, data, nr);
	if (r < 0)
		return r;
	return load_rivals(directory, trust_bundle);
}

int identity_load(const char *directory, struct identity **identity)
{
	_cleanup_identity_ struct identity *new = calloc(1, sizeof(*new));
	_cleanup_free_ char *data = NULL;
	size_t nr;
	int r;

	if (!new)
		return -ENOMEM;
	r = read_identity_file(directory, CERTIFICATE_FILE, CERTIFICATE_MAX, &data, &nr);
	if (r == 0)
		r = certificate_open(&new->certificate, data, nr);
	if (r == 0)
		r = load_secret_of(directory, &new->certificate, &new->secret);
	if (r == 0)
		r = identity_load_trust_bundle(directory, &new->trust_bundle);
	if (r == 0)
		r = trust_bundle_admits(&new->trust_bundle, &new->certificate);
	if (r == -EXDEV)
		return -EKEYREJECTED;
	if (r < 0)
		return r;
	*identity = TAKE_PTR(new);
	return 0;
}

/* Writes a file atomically, and gives it to the folder's owner, since dfwctl writes as root into
 * the daemon's folder. */
int identity_write_file(const char *directory, const char *file, const void *data, size_t nr)
{
	_cleanup_prepared_ struct prepared_file prepared = {};
	char path[PATH_MAX];
	struct stat folder;
	int r = identity_path(directory, file, path);

	if (r < 0)
		return r;
	if (stat(directory, &folder) < 0)
		return -errno;
	r = file_prepare(path, data, nr, &prepared);
	if (r < 0)
		return r;
	if (geteuid() == 0 && lchown(prepared.temporary, folder.st_uid, folder.st_gid) < 0)
		return -errno;
	return file_commit(&prepared);
}

/* The order of the writes keeps the revocations of the previous bundle through a power failure. */
int identity_keep_trust_bundle(const char *directory, const struct trust_bundle *trust_bundle)
{
	char path[PATH_MAX];
	int r = identity_path(directory, RIVALS_FILE, path);

	if (r == 0 && trust_bundle->nr_rivals)
		r = identity_write_file(directory, RIVALS_FILE, trust_bundle->rival_bytes,
					trust_bundle->nr_rival_bytes);
	if (r == 0)
		r = identity_write_file(directory, TRUST_BUNDLE_FILE, trust_bundle->bytes,
					trust_bundle->nr);
	if (r == 0 && !trust_bundle->nr_rivals)
		unlink(path);
	return r;
}

int identity_keep_certificate(const char *directory, const struct certificate *certificate)
{
	return identity_write_file(directory, CERTIFICATE_FILE, certificate->bytes,
				   certificate->nr);
}

int identity_secret(const char *directory, struct secret_key *secret)
{
	return load_secret(directory, KEY_FILE, secret);
}

int identity_next_secret(const char *directory, struct secret_key *secret)
{
	return load_secret(directory, NEXT_KEY_FILE, secret);
}

int identity_keep_next_secret(const char *directory, const struct secret_key *secret)
{
	return identity_write_file(directory, NEXT_KEY_FILE, secret->bytes, SECRET_BYTES);
}

int identity_take_next_secret(const char *directory)
{
	char from[PATH_MAX], to[PATH_MAX];
	int r = identity_path(directory, NEXT_KEY_FILE, from);

	if (r == 0)
		r = identity_path(directory, KEY_FILE, to);
	if (r < 0)
		return r;
	if (rename(from, to) < 0)
		return -errno;
	return 0;
}

int identity_keep_renewals(const char *directory, const void *certificates, size_t nr)
{
	_cleanup_free_ char *kept = NULL;
	size_t nr_kept = 0;
	int r = read_identity_file(directory, RENEWALS_FILE, RENEWALS_MAX, &kept, &nr_kept);

	/* Skip the write if nothing has changed: a new file makes dfwsyncd sign all its entries
	 * again. */
	if (r == 0 ? nr == nr_kept && memcmp(kept, certificates, nr) == 0 : r == -ENOENT && !nr)
		return 0;
	return identity_write_file(directory, RENEWALS_FILE, certificates, nr);
}

int identity_each_renewal(const char *directory,
			  void (*each)(void *data, const struct certificate *certificate),
			  void *each_data)
{
	_cleanup_free_ char *data = NULL;
	struct certificate certificate;
	struct reader reader;
	struct slice bytes;
	size_t nr;
	int r = read_identity_file(directory, RENEWALS_FILE, RENEWALS_MAX, &data, &nr);

	if (r == -ENOENT)
		return 0;
	if (r < 0)
		return r;
	reader_init(&reader, data, nr);
	while (reader_left(&reader)) {
		get_slice(&reader, &bytes);
		if (reader.bad || certificate_read(&certificate, bytes.bytes, bytes.nr) < 0)
			return -EBADMSG;
		each(each_data, &certificate);
	}
	return 0;
}

uint64_t identity_stamp(const char *directory)
{
	static const char *const files[] = {KEY_FILE, CERTIFICATE_FILE, TRUST_BUNDLE_FILE,
					    RENEWALS_FILE};
	uint64_t stamp = 0;

	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		struct stat stat_of = {};
		char path[PATH_MAX];

		/* A file that is not there counts as one of no size. */
		if (identity_path(directory, files[i], path) < 0 || stat(path, &stat_of) < 0)
			memset(&stat_of, 0, sizeof(stat_of));
		stamp = sync_hash_mix(stamp ^ (uint64_t)stat_of.st_size);
		stamp = sync_hash_mix(stamp ^ (uint64_t)stat_of.st_ino);
		stamp = sync_hash_mix(stamp ^ (uint64_t)stat_of.st_mtim.tv_sec);
		stamp = sync_hash_mix(stamp ^ (uint64_t)stat_of.st_mtim.tv_nsec);
	}
	return stamp;
}
