/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_CERTIFICATE_H
#define SYNC_SECURE_CERTIFICATE_H

#include <gnutls/gnutls.h>

#include "sync/wire.h"

/*
 * Host certificates. A cluster's CA is an Ed25519 key pair whose secret half is on operators' hosts
 * only. By a certificate the CA binds a key to a host id. Only the trust bundle ends a
 * certificate, by a revocation or by its time; see trust_bundle.h.
 *
 * A certificate is X.509 in DER. Its subject is "CN=NAME,UID=HOST ID,OU=ROLE,O=CLUSTER ID", where
 * the role is "operator" or "member". Its issuer is "CN=KEY", the CA's public key in hex: the trust
 * anchors are the trust bundle's keys, and there are no chains.
 *
 * Functions return 0 or a negative errno, and need sodium_init().
 */

#define KEY_BYTES	32
#define SECRET_BYTES	64
#define SIGNATURE_BYTES 64

struct public_key {
	uint8_t bytes[KEY_BYTES];
};

/* An Ed25519 key pair as libsodium has it: wiped by secret_key_wipe. */
struct secret_key {
	uint8_t bytes[SECRET_BYTES];
};

#define HOST_ID_MAX ((1U << 24) - 1)

/* Bits in the CA's files: append, never renumber. */
enum certificate_role {
	ROLE_OPERATOR = 1 << 0, /* may ask other hosts for changes */
};

#define CERTIFICATE_MAX 512

struct certificate {
	struct uuid cluster;
	uint32_t host; /* the host's id, 1 .. HOST_ID_MAX; never reused */
	uint32_t roles;
	uint64_t serial;  /* a higher serial supersedes a host's older certificates */
	uint64_t expires; /* seconds since 1970; 0: never */
	struct public_key key;
	struct public_key issuer; /* the CA key that signed */
	char name[WIRE_TEXT_LEN];
	/* As it is on the wire and on disk, with the signature. */
	uint16_t nr;
	uint8_t bytes[CERTIFICATE_MAX];
};

void secret_key_make(struct secret_key *secret);
void secret_key_wipe(struct secret_key *secret);
struct public_key secret_key_public(const struct secret_key *secret);
/* Whether the public half of the key pair matches its secret half. */
bool secret_key_whole(const struct secret_key *secret);
bool public_key_equal(const struct public_key *a, const struct public_key *b);

/* Letters, digits, "-", "_" and "."; at most WIRE_TEXT_LEN - 1 of them. */
bool host_name_valid(const char *name);

/* Signs the certificate, which sets `issuer`, `bytes` and `nr`. The caller sets all other fields.
 * Returns -EINVAL if one of them is invalid. */
int certificate_sign(struct certificate *certificate, const struct secret_key *ca);
/* Parses a certificate without verifying it. -EBADMSG: malformed. */
int certificate_read(struct certificate *certificate, const void *bytes, size_t nr);
/* Whether the issuer that a parsed certificate names has signed it. */
bool certificate_is_signed(const struct certificate *certificate);
/* Parses a certificate and verifies its issuer's signature. The trust bundle decides whether that
 * issuer is trusted. -EBADMSG: malformed. -EKEYREJECTED: the signature is wrong. */
int certificate_open(struct certificate *certificate, const void *bytes, size_t nr);

/* Return new objects of GnuTLS, or NULL. */
gnutls_x509_privkey_t secret_key_for_x509(const struct secret_key *secret);
gnutls_x509_crt_t certificate_for_x509(const struct certificate *certificate);

static inline struct slice certificate_slice(const struct certificate *certificate)
{
	return (struct slice){certificate->bytes, certificate->nr};
}

#endif
