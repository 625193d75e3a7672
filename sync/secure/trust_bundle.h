/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_TRUST_BUNDLE_H
#define SYNC_SECURE_TRUST_BUNDLE_H

#include "sync/secure/certificate.h"

/*
 * The trust bundle is a signed, versioned list of the cluster's trusted CA keys and revoked
 * certificates. A host passes its trust bundle to hosts with an older one, so changes reach every
 * host without a server. Several CA keys may sign it, and the previous trust bundle must trust one
 * of them. So a host that was down while the CA's key changed still follows.
 *
 * Two copies of the CA may sign without knowing of each other. A host then keeps the other bundles
 * beside the newest one, as its rivals, and obeys the revocations of all. It hands the rivals on,
 * until a CA signs their union.
 *
 * A long list has ranges in place of consecutive forgotten hosts. Their hosts are purged: no host
 * keeps or accepts a record of them. So replaced hosts take no space.
 */

#define TRUST_BUNDLE_KEYS    8
#define TRUST_BUNDLE_REVOKED 4000
#define TRUST_BUNDLE_MAX     50000 /* bytes including the signatures; fits into one message */
#define TRUST_BUNDLE_SINGLES 256   /* up to this length, forgotten hosts keep their records */
#define TRUST_BUNDLE_RIVALS  8
#define TRUST_RIVALS_MAX     (2 * TRUST_BUNDLE_MAX) /* bytes of all rivals */

/* Certificates of `host` with a serial below `below` are revoked. */
struct revocation {
	uint32_t host;
	uint32_t last;	/* of a range of forgotten hosts; otherwise equal to `host` */
	bool forgotten; /* hide the host from all listings; only with REVOKED_FOR_GOOD */
	uint64_t below;
};

#define REVOKED_FOR_GOOD UINT64_MAX

struct trust_rival {
	uint64_t version;
	uint8_t seal[32];
	uint32_t at; /* its place in `rival_bytes` */
	uint16_t nr;
};

struct trust_bundle {
	struct uuid cluster;
	uint64_t version;
	/* the CA's clock, against which certificates expire; seconds since 1970 */
	uint64_t time;
	/* Hash of the cluster log entry that marks the last valid decisions of revoked hosts;
	 * zeros: none. */
	uint8_t seal[32];
	uint16_t nr_keys;
	uint16_t nr_revoked;
	uint16_t nr_signers;
	uint16_t nr;
	struct public_key keys[TRUST_BUNDLE_KEYS];	 /* trusted, ascending */
	struct revocation revoked[TRUST_BUNDLE_REVOKED]; /* ascending by host; also the rivals' */
	struct public_key signers[TRUST_BUNDLE_KEYS];
	uint8_t bytes[TRUST_BUNDLE_MAX]; /* as it is on the wire and on disk */

	uint64_t hash; /* of the bundle with its rivals; never 0 */
	uint16_t nr_rivals;
	uint32_t nr_rival_bytes;
	struct trust_rival rivals[TRUST_BUNDLE_RIVALS];
	uint8_t rival_bytes[TRUST_RIVALS_MAX]; /* a slice for each rival, as on disk */
};

/* Encodes and signs the bundle, which sets `signers`, `bytes` and `nr`, and ends its rivals.
 * -EINVAL: it has no keys, or a list is not sorted. */
int trust_bundle_sign(struct trust_bundle *trust_bundle, const struct secret_key *cas,
		      size_t nr_cas);
/* Parses a trust bundle and verifies every signature. Errors: -EBADMSG, -EKEYREJECTED. */
int trust_bundle_open(struct trust_bundle *trust_bundle, const void *bytes, size_t nr);
/* Whether `next` may take the place of `trust_bundle`: 0; -ESTALE: not newer; -EXDEV: of another
 * cluster; -EKEYREJECTED: signed by no key that `trust_bundle` trusts. */
int trust_bundle_follows(const struct trust_bundle *trust_bundle, const struct trust_bundle *next);
/* Whether `other` is of the same cluster, and signed by a key that `trust_bundle` trusts. */
bool trust_bundle_believes(const struct trust_bundle *trust_bundle,
			   const struct trust_bundle *other);
/* Makes `trust_bundle` the newer of the two, with the revocations and the rivals of both. The
 * caller decides whether `other` is to be believed. Returns 1 if that is a change, 0 if not, -EXDEV
 * for another cluster, or -ENOMEM. */
int trust_bundle_merge(struct trust_bundle *trust_bundle, const struct trust_bundle *other);
/* Adds the rivals in `bytes`, a saved `rival_bytes`. Errors as trust_bundle_open(), -ENOMEM. */
int trust_bundle_add_rivals(struct trust_bundle *trust_bundle, const void *bytes, size_t nr);
/* Whether `trust_bundle` has every revocation of `other`. */
bool trust_bundle_covers(const struct trust_bundle *trust_bundle, const struct trust_bundle *other);
/* Returns a version above that of the bundle and of its rivals. */
uint64_t trust_bundle_next_version(const struct trust_bundle *trust_bundle);

bool trust_bundle_trusts(const struct trust_bundle *trust_bundle, const struct public_key *key);
/* Whether the key is a former one of the CA: it has signed the bundle, but is not trusted. */
bool trust_bundle_retires(const struct trust_bundle *trust_bundle, const struct public_key *key);
/* Checks a certificate against the bundle. Returns 0, -EXDEV for another cluster, -EKEYREJECTED for
 * an untrusted issuer, or -EKEYREVOKED. */
int trust_bundle_admits(const struct trust_bundle *trust_bundle,
			const struct certificate *certificate);

/* Is every certificate of the host revoked, for good? */
bool trust_bundle_bans(const struct trust_bundle *trust_bundle, uint32_t host);

/* Is the host banned, and left out of all lists? */
bool trust_bundle_forgets(const struct trust_bundle *trust_bundle, uint32_t host);
/* Is the host in a range of forgotten hosts? */
bool trust_bundle_purges(const struct trust_bundle *trust_bundle, uint32_t host);
/* Whether the certificate has expired by the trust bundle's time. trust_bundle_admits() does not
 * check that. */
bool trust_bundle_expires(const struct trust_bundle *trust_bundle,
			  const struct certificate *certificate);

/* Adds a CA key; sign the trust bundle afterwards. -ENOSPC: too many keys. */
int trust_bundle_trust(struct trust_bundle *trust_bundle, const struct public_key *key);
/* Adds a revocation for the host, or raises the serial of its existing one. Returns 0 or
 * -ENOSPC. */
int trust_bundle_revoke(struct trust_bundle *trust_bundle, uint32_t host, uint64_t below);
/* Revokes the host for good, and marks it as forgotten. -ENOSPC. */
int trust_bundle_forget(struct trust_bundle *trust_bundle, uint32_t host);
/* Joins consecutive forgotten hosts if the list is long; sign the trust bundle afterwards. */
void trust_bundle_make_ranges(struct trust_bundle *trust_bundle);

#endif
