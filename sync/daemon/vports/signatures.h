/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_SIGNATURES_H
#define SYNC_DAEMON_SIGNATURES_H

#include "sync/env.h"
#include "sync/hostmap.h"
#include "sync/secure/signature.h"

struct syncd;

/* Signs and verifies registry entries, in which each host publishes its state and its vports. An
 * entry's origin signs it, since other hosts relay it. The origin's certificate is an entry too, so
 * a host need not have met the origin. The entries of a revoked host are ignored. A policy is
 * accepted only from a host with the operator role, so compromising any other host gives no control
 * over it. */
struct signatures {
	struct hostmap certificates; /* the origins' certificates, from their entries */
	/* While this is set, the entries are from this host's disk, and it has verified them. */
	bool reloading;
};

void signatures_sign(void *data, const void *bytes, size_t nr, uint8_t signature[ENTRY_SIGNATURE]);
int signatures_verify(void *data, uint32_t origin, const struct entry_record *record,
		      const void *bytes, size_t nr);

/* Is the host certified as an operator, and neither revoked nor expired? Then it may write the
 * policy and ask other hosts for changes. */
bool signatures_operator(void *data, uint32_t host);

/* Signs an operator's change, and returns the signature's length. The signature includes this
 * host's certificate, since a reader may never have met this host. */
#define OPERATOR_SIGNATURE_MAX (2 + CERTIFICATE_MAX + SIGNATURE_BYTES)
uint16_t operator_sign(const struct syncd *d, const void *bytes, size_t nr,
		       uint8_t signature[OPERATOR_SIGNATURE_MAX]);
/* Returns 0 if `author` has signed the bytes and is an operator, with the certificate `serial`;
 * else -EKEYREJECTED. */
int operator_verify(const struct syncd *d, uint32_t author, uint64_t serial, const void *bytes,
		    size_t nr, struct slice signature);
/* Whether the signature is whole, but has a certificate in a format that cannot be read. */
bool operator_signature_is_unknown(struct slice signature);

/* Publishes this host's new certificate, and signs all its entries again. */
int signatures_publish(struct syncd *d);

/* The certificate of a host: that of its session, or of its entry; NULL: not known. */
const struct certificate *signatures_certificate(const struct syncd *d, uint32_t host);
/* Whether a certificate of the host is known, which proves that it exists. */
bool signatures_proven(void *data, uint32_t host);
bool signatures_revoked(const struct syncd *d, uint32_t host);

#endif
