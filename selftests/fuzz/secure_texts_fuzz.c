// SPDX-License-Identifier: GPL-2.0
/*
 * Fuzzes certificates, trust bundles, requests and invitations. A signature counts as valid if its
 * first byte is even, so that the fuzzer reaches the code behind the check. An accepted input must
 * come out again unchanged.
 */
#include <sodium.h>
#include <stdlib.h>

#include "common/base/util.h"

#include "sync/secure/address.h"
#include "sync/secure/invitation.h"

typeof(crypto_sign_verify_detached) __wrap_crypto_sign_verify_detached;

int __wrap_crypto_sign_verify_detached(const uint8_t *signature, const uint8_t *bytes,
				       unsigned long long nr, const uint8_t *key)
{
	(void)bytes;
	(void)nr;
	(void)key;
	return -(signature[0] % 2);
}

static void try_certificate(const uint8_t *bytes, size_t nr)
{
	struct certificate certificate;

	if (certificate_open(&certificate, bytes, nr) < 0)
		return;
	if (certificate.nr != nr || memcmp(certificate.bytes, bytes, nr) || !certificate.host ||
	    certificate.host > HOST_ID_MAX || !host_name_valid(certificate.name))
		abort();
}

static void try_trust_bundle(const uint8_t *bytes, size_t nr)
{
	static struct trust_bundle trust_bundle, next;

	if (trust_bundle_open(&trust_bundle, bytes, nr) < 0)
		return;
	if (trust_bundle.nr != nr || trust_bundle.nr_keys > TRUST_BUNDLE_KEYS ||
	    !trust_bundle.nr_keys || trust_bundle.nr_revoked > TRUST_BUNDLE_REVOKED ||
	    !trust_bundle_trusts(&trust_bundle, &trust_bundle.keys[0]))
		abort();
	for (size_t i = 0; i < trust_bundle.nr_revoked; i++)
		trust_bundle_bans(&trust_bundle, trust_bundle.revoked[i].host);
	next = trust_bundle;
	if (trust_bundle_follows(&trust_bundle, &next) == 0)
		abort();
}

static void try_texts(const uint8_t *bytes, size_t nr)
{
	struct invitation *invitation = calloc(1, sizeof(*invitation));
	char canonical[WIRE_TEXT_LEN], again[WIRE_TEXT_LEN], text[128] = "";
	struct request request;

	if (!invitation)
		abort();
	if (join_request_read(&request, (const char *)bytes, nr) == 0 &&
	    !host_name_valid(request.name))
		abort();
	if (invitation_read(invitation, (const char *)bytes, nr) == 0 &&
	    trust_bundle_admits(&invitation->trust_bundle, &invitation->certificate) < 0)
		abort();
	invitation_free(invitation);

	memcpy(text, bytes, nr < sizeof(text) ? nr : sizeof(text) - 1);
	if (address_canonical(text, canonical) == 0 &&
	    (address_canonical(canonical, again) < 0 || strcmp(canonical, again)))
		abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t nr)
{
	try_certificate(bytes, nr);
	try_trust_bundle(bytes, nr);
	try_texts(bytes, nr);
	return 0;
}
