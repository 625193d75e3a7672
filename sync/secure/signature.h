/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_SECURE_SIGNATURE_H
#define SYNC_SECURE_SIGNATURE_H

#include "sync/secure/certificate.h"

/* The purpose of a signature, so that it cannot be reused for another. The values are signed: never
 * renumber. */
enum signature_purpose {
	SIGNED_TRUST_BUNDLE = 2,
	SIGNED_ENTRY = 6,
	SIGNED_HISTORY = 8,
	SIGNED_OFFER = 9,
};

void signature_make(enum signature_purpose purpose, const void *bytes, size_t nr,
		    const struct secret_key *secret, uint8_t signature[SIGNATURE_BYTES]);
bool signature_right(enum signature_purpose purpose, const void *bytes, size_t nr,
		     const struct public_key *key, const uint8_t signature[SIGNATURE_BYTES]);

#endif
