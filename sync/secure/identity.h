/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_IDENTITY_H
#define SYNC_SECURE_IDENTITY_H

#include "sync/secure/trust_bundle.h"

/*
 * A member's identity is its key, its certificate and the trust bundle. The files in the cluster
 * folder:
 *
 *	host.key	the secret key, 0600
 *	host.key.new	a key that has no certificate yet, or whose certificate has just come
 *	host.cert	the certificate of one of these keys
 *	trust-bundle	the newest trust bundle, signed: CA keys and revocations
 *	trust-rivals	bundles of another copy of the CA, until one bundle has all revocations
 *	renewals	on an operator's host: certificates that wait for their hosts
 *
 * Writes are atomic and durable, and the files get the folder's owner. Functions return 0 or a
 * negative errno.
 */
struct identity {
	struct secret_key secret;
	struct certificate certificate;
	struct trust_bundle trust_bundle;
};

/* Loads the key, certificate and trust bundle. Errors: -ENOENT, a file is missing; -EBADMSG, a file
 * is damaged; -EKEYREJECTED, the files do not match or the issuer is no longer trusted;
 * -EKEYREVOKED, this host is revoked. */
int identity_load(const char *directory, struct identity **identity);
void identity_free(struct identity *identity); /* wipes the key */

#define _cleanup_identity_ _cleanup_(cleanup_identity)

static inline void cleanup_identity(struct identity **identity)
{
	identity_free(*identity);
}

int identity_load_trust_bundle(const char *directory, struct trust_bundle *trust_bundle);

int identity_keep_trust_bundle(const char *directory, const struct trust_bundle *trust_bundle);
int identity_keep_certificate(const char *directory, const struct certificate *certificate);

/* The key in use, and the next key, which has no certificate yet. Once it has one,
 * identity_take_next_secret makes it the key in use. */
int identity_secret(const char *directory, struct secret_key *secret);
int identity_next_secret(const char *directory, struct secret_key *secret);
int identity_keep_next_secret(const char *directory, const struct secret_key *secret);
int identity_take_next_secret(const char *directory);

/* Save and read the renewed certificates that await delivery to other hosts. Each is stored with a
 * 16-bit length. `each` gets them unverified; their hosts verify them. */
int identity_keep_renewals(const char *directory, const void *certificates, size_t nr);
int identity_each_renewal(const char *directory,
			  void (*each)(void *data, const struct certificate *certificate),
			  void *each_data);

/* Returns a number that changes when the files must be loaded again. */
uint64_t identity_stamp(const char *directory);

/* Atomically replaces a file of the directory. Root gives it to the directory's owner. */
int identity_write_file(const char *directory, const char *file, const void *data, size_t nr);

#endif
