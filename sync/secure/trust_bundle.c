// SPDX-License-Identifier: GPL-2.0
/* The signed list of the cluster's CA keys and revoked certificates. */
#include <errno.h>

#include "trust_bundle.h"
#include "sorted.h"
#include "signature.h"

#define SIGNER_BYTES (KEY_BYTES + SIGNATURE_BYTES)

static int compare_keys(const struct public_key *a, const struct public_key *b)
{
	return memcmp(a, b, sizeof(*a));
}

static bool trust_bundle_well_formed(const struct trust_bundle *trust_bundle)
{
	if (trust_bundle->nr_keys == 0 || trust_bundle->nr_keys > TRUST_BUNDLE_KEYS ||
	    trust_bundle->nr_revoked > TRUST_BUNDLE_REVOKED || trust_bundle->version == 0)
		return false;
	for (size_t i = 1; i < trust_bundle->nr_keys; i++)
		if (compare_keys(&trust_bundle->keys[i - 1], &trust_bundle->keys[i]) >= 0)
			return false;
	for (size_t i = 1; i < trust_bundle->nr_revoked; i++)
		if (trust_bundle->revoked[i - 1].host >= trust_bundle->revoked[i].host)
			return false;
	return true;
}

/* Writes the bundle's time, one bit per revocation for `forgotten`, and the hash `seal`. */
static void put_trailer(struct writer *writer, const struct trust_bundle *trust_bundle)
{
	uint8_t bits[TRUST_BUNDLE_REVOKED / 8] = {};

	for (size_t i = 0; i < trust_bundle->nr_revoked; i++)
		bits[i / 8] |= (uint8_t)(trust_bundle->revoked[i].forgotten << i % 8);
	put_u64(writer, trust_bundle->time);
	put_bytes(writer, bits, (trust_bundle->nr_revoked + 7U) / 8);
	put_bytes(writer, trust_bundle->seal, sizeof(trust_bundle->seal));
}

static void get_trailer(struct reader *reader, struct trust_bundle *trust_bundle)
{
	uint8_t bits[TRUST_BUNDLE_REVOKED / 8] = {};

	get_u64(reader, &trust_bundle->time);
	get_bytes(reader, bits, (trust_bundle->nr_revoked + 7U) / 8);
	get_bytes(reader, trust_bundle->seal, sizeof(trust_bundle->seal));
	for (size_t i = 0; i < trust_bundle->nr_revoked; i++)
		trust_bundle->revoked[i].forgotten = bits[i / 8] >> i % 8 & 1;
}

int trust_bundle_sign(struct trust_bundle *trust_bundle, const struct secret_key *cas,
		      size_t nr_cas)
{
	uint8_t signature[SIGNATURE_BYTES];
	struct writer writer;
	size_t nr;

	if (!trust_bundle_well_formed(trust_bundle) || nr_cas == 0 || nr_cas > TRUST_BUNDLE_KEYS)
		return -EINVAL;
	packet_begin(&writer, trust_bundle->bytes, sizeof(trust_bundle->bytes));
	put_uuid(&writer, trust_bundle->cluster);
	put_u64(&writer, trust_bundle->version);
	put_u16(&writer, trust_bundle->nr_keys);
	put_bytes(&writer, trust_bundle->keys, trust_bundle->nr_keys * sizeof(*trust_bundle->keys));
	put_u16(&writer, trust_bundle->nr_revoked);
	for (size_t i = 0; i < trust_bundle->nr_revoked; i++) {
		put_u32(&writer, trust_bundle->revoked[i].host);
		put_u64(&writer, trust_bundle->revoked[i].below);
	}
	put_trailer(&writer, trust_bundle);
	nr = writer_used(&writer);
	for (size_t i = 0; i < nr_cas; i++) {
		trust_bundle->signers[i] = secret_key_public(&cas[i]);
		signature_make(SIGNED_TRUST_BUNDLE, trust_bundle->bytes, nr, &cas[i], signature);
		put_bytes(&writer, &trust_bundle->signers[i], KEY_BYTES);
		put_bytes(&writer, signature, sizeof(signature));
	}
	put_u8(&writer, (uint8_t)nr_cas);
	if (writer.full)
		return -EINVAL;
	trust_bundle->nr_signers = (uint16_t)nr_cas;
	trust_bundle->nr = (uint16_t)writer_used(&writer);
	return 0;
}

static int open_signatures(struct trust_bundle *trust_bundle, const uint8_t *bytes,
			   size_t nr_signed)
{
	const uint8_t *at = bytes + nr_signed;

	for (size_t i = 0; i < trust_bundle->nr_signers; i++, at += SIGNER_BYTES) {
		memcpy(&trust_bundle->signers[i], at, KEY_BYTES);
		if (!signature_right(SIGNED_TRUST_BUNDLE, bytes, nr_signed,
				     &trust_bundle->signers[i], at + KEY_BYTES))
			return -EKEYREJECTED;
	}
	return 0;
}

int trust_bundle_open(struct trust_bundle *trust_bundle, const void *bytes, size_t nr)
{
	struct reader reader;
	size_t nr_signed;
	int r;

	/* The signers follow the signed part. The last byte is their number. */
	if (nr < 1 || nr > TRUST_BUNDLE_MAX)
		return -EBADMSG;
	trust_bundle->nr_signers = ((const uint8_t *)bytes)[nr - 1];
	if (trust_bundle->nr_signers == 0 || trust_bundle->nr_signers > TRUST_BUNDLE_KEYS ||
	    nr - 1 < trust_bundle->nr_signers * SIGNER_BYTES)
		return -EBADMSG;
	nr_signed = nr - 1 - trust_bundle->nr_signers * SIGNER_BYTES;

	if (packet_open(&reader, bytes, nr_signed) < 0)
		return -EBADMSG;
	get_uuid(&reader, &trust_bundle->cluster);
	get_u64(&reader, &trust_bundle->version);
	get_u16(&reader, &trust_bundle->nr_keys);
	if (trust_bundle->nr_keys > TRUST_BUNDLE_KEYS)
		return -EBADMSG;
	get_bytes(&reader, trust_bundle->keys, trust_bundle->nr_keys * sizeof(*trust_bundle->keys));
	get_u16(&reader, &trust_bundle->nr_revoked);
	if (trust_bundle->nr_revoked > TRUST_BUNDLE_REVOKED)
		return -EBADMSG;
	for (size_t i = 0; i < trust_bundle->nr_revoked; i++) {
		get_u32(&reader, &trust_bundle->revoked[i].host);
		get_u64(&reader, &trust_bundle->revoked[i].below);
	}
	get_trailer(&reader, trust_bundle);
	if (reader.bad || !trust_bundle_well_formed(trust_bundle))
		return -EBADMSG;

	r = open_signatures(trust_bundle, bytes, nr_signed);
	if (r < 0)
		return r;
	memcpy(trust_bundle->bytes, bytes, nr);
	trust_bundle->nr = (uint16_t)nr;
	return 0;
}

int trust_bundle_follows(const struct trust_bundle *trust_bundle, const struct trust_bundle *next)
{
	if (memcmp(&trust_bundle->cluster, &next->cluster, sizeof(next->cluster)) != 0)
		return -EXDEV;
	if (next->version <= trust_bundle->version)
		return -ESTALE;
	for (size_t i = 0; i < next->nr_signers; i++)
		if (trust_bundle_trusts(trust_bundle, &next->signers[i]))
			return 0;
	return -EKEYREJECTED;
}

bool trust_bundle_trusts(const struct trust_bundle *trust_bundle, const struct public_key *key)
{
	for (size_t i = 0; i < trust_bundle->nr_keys; i++)
		if (public_key_equal(&trust_bundle->keys[i], key))
			return true;
	return false;
}

/* Returns the index of the first revocation whose host id is at least `host`. */
static size_t revoked_lower(const struct trust_bundle *trust_bundle, uint32_t host)
{
	return LOWER_BOUND(i, 0, trust_bundle->nr_revoked, trust_bundle->revoked[i].host < host);
}

int trust_bundle_admits(const struct trust_bundle *trust_bundle,
			const struct certificate *certificate)
{
	size_t at = revoked_lower(trust_bundle, certificate->host);

	if (memcmp(&trust_bundle->cluster, &certificate->cluster, sizeof(trust_bundle->cluster)) !=
	    0)
		return -EXDEV;
	if (!trust_bundle_trusts(trust_bundle, &certificate->issuer))
		return -EKEYREJECTED;
	if (at < trust_bundle->nr_revoked && trust_bundle->revoked[at].host == certificate->host &&
	    certificate->serial < trust_bundle->revoked[at].below)
		return -EKEYREVOKED;
	return 0;
}

bool trust_bundle_bans(const struct trust_bundle *trust_bundle, uint32_t host)
{
	size_t at = revoked_lower(trust_bundle, host);

	return at < trust_bundle->nr_revoked && trust_bundle->revoked[at].host == host &&
	       trust_bundle->revoked[at].below == REVOKED_FOR_GOOD;
}

bool trust_bundle_forgets(const struct trust_bundle *trust_bundle, uint32_t host)
{
	return trust_bundle_bans(trust_bundle, host) &&
	       trust_bundle->revoked[revoked_lower(trust_bundle, host)].forgotten;
}

bool trust_bundle_expires(const struct trust_bundle *trust_bundle,
			  const struct certificate *certificate)
{
	return certificate->expires && certificate->expires < trust_bundle->time;
}

int trust_bundle_trust(struct trust_bundle *trust_bundle, const struct public_key *key)
{
	size_t at = 0;

	if (trust_bundle_trusts(trust_bundle, key))
		return 0;
	if (trust_bundle->nr_keys == TRUST_BUNDLE_KEYS)
		return -ENOSPC;
	while (at < trust_bundle->nr_keys && compare_keys(&trust_bundle->keys[at], key) < 0)
		at++;
	memmove(trust_bundle->keys + at + 1, trust_bundle->keys + at,
		(trust_bundle->nr_keys - at) * sizeof(*trust_bundle->keys));
	trust_bundle->keys[at] = *key;
	trust_bundle->nr_keys++;
	return 0;
}

int trust_bundle_revoke(struct trust_bundle *trust_bundle, uint32_t host, uint64_t below)
{
	size_t at = revoked_lower(trust_bundle, host);

	if (at < trust_bundle->nr_revoked && trust_bundle->revoked[at].host == host) {
		if (trust_bundle->revoked[at].below < below)
			trust_bundle->revoked[at].below = below;
		return 0;
	}
	if (trust_bundle->nr_revoked == TRUST_BUNDLE_REVOKED)
		return -ENOSPC;
	memmove(trust_bundle->revoked + at + 1, trust_bundle->revoked + at,
		(trust_bundle->nr_revoked - at) * sizeof(*trust_bundle->revoked));
	trust_bundle->revoked[at] = (struct revocation){.host = host, .below = below};
	trust_bundle->nr_revoked++;
	return 0;
}

int trust_bundle_forget(struct trust_bundle *trust_bundle, uint32_t host)
{
	int r = trust_bundle_revoke(trust_bundle, host, REVOKED_FOR_GOOD);

	if (r == 0)
		trust_bundle->revoked[revoked_lower(trust_bundle, host)].forgotten = true;
	return r;
}
