// SPDX-License-Identifier: GPL-2.0
/*
 * Forges handshakes like an attacker that knows a cluster's secret name and a member's certificate,
 * but has no key. The receiver can refuse them only after a full check.
 *
 *	handshakes FOLDER N	half claim to be from the member in FOLDER,
 *				the rest from unknown hosts
 *
 * Each goes to standard output after its length (u16, little-endian). selftests/cluster/stranger.py
 * sends them.
 */
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "selftests/cluster/secure_peer.h"

#define NEWCOMERS 100000 /* no host has an id from here on */

/* Makes a well-formed certificate that names a trusted CA key, but is signed by another. */
static void make_up(struct certificate *certificate, const struct certificate *member,
		    uint32_t host)
{
	struct secret_key ca;
	char hex[2 * KEY_BYTES + 1];
	uint8_t *named;

	secret_key_make(&ca);
	*certificate = *member;
	certificate->host = host;
	if (certificate_sign(certificate, &ca) < 0)
		abort();
	sodium_bin2hex(hex, sizeof(hex), certificate->issuer.bytes, KEY_BYTES);
	named = memmem(certificate->bytes, certificate->nr, hex, 2 * KEY_BYTES);
	if (!named)
		abort();
	sodium_bin2hex(hex, sizeof(hex), member->issuer.bytes, KEY_BYTES);
	memcpy(named, hex, 2 * KEY_BYTES);
}

int main(int argc, char **argv)
{
	struct identity *identity = NULL;
	struct certificate member;
	struct test_peer peer;

	if (argc != 3) {
		fputs("usage: handshakes FOLDER N\n", stderr);
		return 2;
	}
	if (sodium_init() < 0 || identity_load(argv[1], &identity) < 0) {
		fprintf(stderr, "handshakes: %s is not a member's folder\n", argv[1]);
		return EXIT_FAILURE;
	}
	member = identity->certificate;
	peer_begin(&peer, TLS_CLIENT, identity, "10.99.0.4:7472");
	for (uint32_t i = 0; i < (uint32_t)atoi(argv[2]); i++) {
		uint8_t length[2];
		size_t nr;

		secret_key_make(&identity->secret);
		identity->certificate = member;
		if (i % 2)
			make_up(&identity->certificate, &member, NEWCOMERS + i);
		nr = peer_offer(&peer, identity, UINT64_MAX - i);
		length[0] = (uint8_t)nr;
		length[1] = (uint8_t)(nr >> 8);
		fwrite(length, sizeof(length), 1, stdout);
		fwrite(peer.packet, nr, 1, stdout);
	}
	tls_free(peer.tls);
	identity_free(identity);
	return fflush(stdout) ? EXIT_FAILURE : EXIT_SUCCESS;
}
