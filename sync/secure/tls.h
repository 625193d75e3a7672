/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_TLS_H
#define SYNC_SECURE_TLS_H

#include "sync/secure/identity.h"
#include "sync/secure/session.h"

/*
 * Two hosts authenticate each other and agree on keys by a TLS 1.3 handshake of GnuTLS, with a
 * certificate at both ends. Each of its three flights fits into a datagram. TLS records do not
 * survive loss, so the connection ends there, and the session's keys are exported from it
 * (RFC 8446 7.5), as in Network Time Security (RFC 8915).
 */

struct tls;

enum tls_role { TLS_CLIENT, TLS_SERVER };

/* What a host says about itself, in an extension of its ClientHello or EncryptedExtensions. */
struct tls_parameters {
	uint32_t index; /* names the handshake, and then the session, in messages to this host */
	uint32_t incarnation;
	uint64_t trust_bundle; /* its version */
	uint64_t trust_hash;   /* its hash */
	char address[WIRE_TEXT_LEN];
};

/* Prepares a handshake, with copies of the arguments. Returns NULL if GnuTLS fails. */
struct tls *tls_new(enum tls_role role, const struct identity *identity,
		    const struct tls_parameters *own);
void tls_free(struct tls *tls);

/* Reads the peer's flight, and writes ours. A client begins with an empty `in`. Returns 0, -EBADE
 * if the peer lacks the key of its certificate, or -EPROTO. An error ends the handshake. */
int tls_exchange(struct tls *tls, struct slice in, struct writer *out);
/* The parameters in the peer's first flight. Only tls_finish() proves them authentic. */
const struct tls_parameters *tls_peer(const struct tls *tls);
/* Gets the session's keys and indices, and the peer's certificate. The caller must check that the
 * trust bundle admits it. Errors: -EPROTO if the handshake is incomplete, and those of
 * certificate_open(). */
int tls_finish(const struct tls *tls, struct session *session, struct certificate *peer);

#endif
