// SPDX-License-Identifier: GPL-2.0
/* The signed list of the cluster's CA keys and revoked certificates. */
#include <errno.h>
#include <stdlib.h>

#include "sync/secure/trust_bundle.h"
#include "common/base/sorted.h"
#include "sync/secure/signature.h"
#include "sync/hash.h"
#include "common/base/util.h"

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
		if (trust_bundle->revoked[i - 1].last >= trust_bundle->revoked[i].host)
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
	for (size_t i = 0; i < trust_bundle->nr_revoked; i++) {
		struct revocation *one = &trust_bundle->revoked[i];
		const uint64_t further_hosts = REVOKED_FOR_GOOD - one->below;

		one->forgotten = bits[i / 8] >> i % 8 & 1;
		one->last = one->host;
		if (!one->forgotten)
			continue;
		reader->bad |= further_hosts > UINT32_MAX - one->host;
		one->last += (uint32_t)further_hosts;
		one->below = REVOKED_FOR_GOOD;
	}
}

/* On the wire, the number of a range's further hosts is subtracted from its serial. */
static uint64_t encoded_serial(const struct revocation *one)
{
	return one->below - (one->last - one->host);
}

void trust_bundle_make_ranges(struct trust_bundle *trust_bundle)
{
	struct revocation *kept = trust_bundle->revoked;

	if (trust_bundle->nr_revoked <= TRUST_BUNDLE_SINGLES)
		return;
	for (size_t i = 1; i < trust_bundle->nr_revoked; i++) {
		const struct revocation *next = &trust_bundle->revoked[i];

		if (kept->forgotten && next->forgotten && kept->last + 1 == next->host)
			kept->last = next->last;
		else
			*++kept = *next;
	}
	trust_bundle->nr_revoked = (uint16_t)(kept + 1 - trust_bundle->revoked);
}

/* The hash does not depend on the order in which the rivals have arrived. */
static void update_hash(struct trust_bundle *trust_bundle)
{
	uint64_t hash = sync_hash_bytes(trust_bundle->bytes, trust_bundle->nr, 0);

	for (size_t i = 0; i < trust_bundle->nr_revoked; i++) {
		const struct revocation *one = &trust_bundle->revoked[i];

		hash = sync_hash_mix(hash ^ ((uint64_t)one->host << 1 | one->forgotten));
		hash = sync_hash_mix(hash ^ encoded_serial(one));
	}
	for (size_t i = 0; i < trust_bundle->nr_rivals; i++) {
		const struct trust_rival *rival = &trust_bundle->rivals[i];

		hash += sync_hash_bytes(trust_bundle->rival_bytes + rival->at, rival->nr, 0);
	}
	trust_bundle->hash = hash | 1;
}

static void end_rivals(struct trust_bundle *trust_bundle)
{
	trust_bundle->nr_rivals = 0;
	trust_bundle->nr_rival_bytes = 0;
	update_hash(trust_bundle);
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
		put_u64(&writer, encoded_serial(&trust_bundle->revoked[i]));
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
	end_rivals(trust_bundle);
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
	end_rivals(trust_bundle);
	return 0;
}

static bool is_same_cluster(const struct trust_bundle *a, const struct trust_bundle *b)
{
	return memcmp(&a->cluster, &b->cluster, sizeof(a->cluster)) == 0;
}

bool trust_bundle_believes(const struct trust_bundle *trust_bundle,
			   const struct trust_bundle *other)
{
	for (size_t i = 0; i < other->nr_signers; i++)
		if (trust_bundle_trusts(trust_bundle, &other->signers[i]))
			return is_same_cluster(trust_bundle, other);
	return false;
}

int trust_bundle_follows(const struct trust_bundle *trust_bundle, const struct trust_bundle *next)
{
	if (!is_same_cluster(trust_bundle, next))
		return -EXDEV;
	if (next->version <= trust_bundle->version)
		return -ESTALE;
	if (!trust_bundle_believes(trust_bundle, next))
		return -EKEYREJECTED;
	return 0;
}

bool trust_bundle_trusts(const struct trust_bundle *trust_bundle, const struct public_key *key)
{
	for (size_t i = 0; i < trust_bundle->nr_keys; i++)
		if (public_key_equal(&trust_bundle->keys[i], key))
			return true;
	return false;
}

bool trust_bundle_retires(const struct trust_bundle *trust_bundle, const struct public_key *key)
{
	for (size_t i = 0; i < trust_bundle->nr_signers; i++)
		if (public_key_equal(&trust_bundle->signers[i], key))
			return !trust_bundle_trusts(trust_bundle, key);
	return false;
}

/* Returns the index of the first revocation for `host` or a higher id. */
static size_t revoked_lower(const struct trust_bundle *trust_bundle, uint32_t host)
{
	return LOWER_BOUND(i, 0, trust_bundle->nr_revoked, trust_bundle->revoked[i].last < host);
}

/* Returns the host's revocation, or one that revokes nothing. */
static struct revocation revocation_of(const struct trust_bundle *trust_bundle, uint32_t host)
{
	const size_t at = revoked_lower(trust_bundle, host);

	if (at < trust_bundle->nr_revoked && trust_bundle->revoked[at].host <= host)
		return trust_bundle->revoked[at];
	return (struct revocation){.host = host, .last = host};
}

int trust_bundle_admits(const struct trust_bundle *trust_bundle,
			const struct certificate *certificate)
{
	if (memcmp(&trust_bundle->cluster, &certificate->cluster, sizeof(trust_bundle->cluster)) !=
	    0)
		return -EXDEV;
	if (!trust_bundle_trusts(trust_bundle, &certificate->issuer))
		return -EKEYREJECTED;
	if (certificate->serial < revocation_of(trust_bundle, certificate->host).below)
		return -EKEYREVOKED;
	return 0;
}

bool trust_bundle_bans(const struct trust_bundle *trust_bundle, uint32_t host)
{
	return revocation_of(trust_bundle, host).below == REVOKED_FOR_GOOD;
}

bool trust_bundle_forgets(const struct trust_bundle *trust_bundle, uint32_t host)
{
	return revocation_of(trust_bundle, host).forgotten;
}

bool trust_bundle_purges(const struct trust_bundle *trust_bundle, uint32_t host)
{
	const struct revocation one = revocation_of(trust_bundle, host);

	return one.last > one.host;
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

/* Adds a revocation, which absorbs those that it overlaps. Returns 0 or -ENOSPC. */
static int add_revocation(struct trust_bundle *trust_bundle, struct revocation added)
{
	const size_t first = revoked_lower(trust_bundle, added.host), nr = trust_bundle->nr_revoked;
	struct revocation *all = trust_bundle->revoked;
	size_t end = first;

	for (; end < nr && all[end].host <= added.last; end++) {
		added.host = MIN(added.host, all[end].host);
		added.last = MAX(added.last, all[end].last);
		added.below = MAX(added.below, all[end].below);
		added.forgotten |= all[end].forgotten;
	}
	if (end == first && nr == TRUST_BUNDLE_REVOKED)
		return -ENOSPC;
	memmove(all + first + 1, all + end, (nr - end) * sizeof(*all));
	all[first] = added;
	trust_bundle->nr_revoked = (uint16_t)(first + 1 + nr - end);
	return 0;
}

int trust_bundle_revoke(struct trust_bundle *trust_bundle, uint32_t host, uint64_t below)
{
	return add_revocation(trust_bundle, (struct revocation){host, host, false, below});
}

int trust_bundle_forget(struct trust_bundle *trust_bundle, uint32_t host)
{
	/* A CA of release 0.6 may have filled the list. */
	if (trust_bundle->nr_revoked == TRUST_BUNDLE_REVOKED)
		trust_bundle_make_ranges(trust_bundle);
	return add_revocation(trust_bundle,
			      (struct revocation){host, host, true, REVOKED_FOR_GOOD});
}

/* ---- Rivals ---------------------------------------------------------------------------------- */

bool trust_bundle_covers(const struct trust_bundle *trust_bundle, const struct trust_bundle *other)
{
	for (size_t i = 0; i < other->nr_revoked; i++) {
		const struct revocation *wanted = &other->revoked[i];
		const struct revocation own = revocation_of(trust_bundle, wanted->host);

		if (own.last < wanted->last || own.below < wanted->below)
			return false;
		if (wanted->forgotten && !own.forgotten)
			return false;
	}
	return true;
}

static void unite_revocations(struct trust_bundle *trust_bundle, const struct trust_bundle *other)
{
	for (size_t i = 0; i < other->nr_revoked; i++)
		add_revocation(trust_bundle, other->revoked[i]);
}

/* Whether `bytes` are those of the bundle, or of one of its rivals. */
static bool has_bytes(const struct trust_bundle *trust_bundle, struct slice bytes)
{
	for (size_t i = 0; i < trust_bundle->nr_rivals; i++) {
		const struct trust_rival *rival = &trust_bundle->rivals[i];

		if (rival->nr == bytes.nr &&
		    memcmp(trust_bundle->rival_bytes + rival->at, bytes.bytes, bytes.nr) == 0)
			return true;
	}
	return trust_bundle->nr == bytes.nr &&
	       memcmp(trust_bundle->bytes, bytes.bytes, bytes.nr) == 0;
}

/* A rival without space is still obeyed, but is neither saved nor handed on. */
static void store_rival(struct trust_bundle *trust_bundle, const struct trust_bundle *other)
{
	const uint32_t used = trust_bundle->nr_rival_bytes;
	struct trust_rival *rival = &trust_bundle->rivals[trust_bundle->nr_rivals];
	struct writer writer;

	if (trust_bundle->nr_rivals == TRUST_BUNDLE_RIVALS)
		return;
	writer_init(&writer, trust_bundle->rival_bytes + used, TRUST_RIVALS_MAX - used);
	put_slice(&writer, (struct slice){other->bytes, other->nr});
	if (writer.full)
		return;
	trust_bundle->nr_rival_bytes += (uint32_t)writer_used(&writer);
	trust_bundle->nr_rivals++;
	rival->version = other->version;
	memcpy(rival->seal, other->seal, sizeof(rival->seal));
	rival->at = trust_bundle->nr_rival_bytes - other->nr;
	rival->nr = other->nr;
}

/* Adds a signed bundle as a rival, unless the current one has succeeded it. That does not depend on
 * the other rivals, so all hosts end with the same ones. */
static int add_rival(struct trust_bundle *trust_bundle, struct slice bytes)
{
	_cleanup_free_ struct trust_bundle *current = NULL, *rival = NULL;
	int r;

	if (has_bytes(trust_bundle, bytes))
		return 0;
	current = malloc(sizeof(*current));
	rival = malloc(sizeof(*rival));
	if (!current || !rival)
		return -ENOMEM;
	r = trust_bundle_open(rival, bytes.bytes, bytes.nr);
	if (r == 0)
		r = trust_bundle_open(current, trust_bundle->bytes, trust_bundle->nr);
	if (r < 0 || !is_same_cluster(current, rival))
		return r;
	if (rival->version < current->version && trust_bundle_covers(current, rival))
		return 0;
	unite_revocations(trust_bundle, rival);
	store_rival(trust_bundle, rival);
	update_hash(trust_bundle);
	return 0;
}

int trust_bundle_add_rivals(struct trust_bundle *trust_bundle, const void *bytes, size_t nr)
{
	struct reader reader;
	int r = 0;

	reader_init(&reader, bytes, nr);
	while (r == 0 && reader_left(&reader)) {
		struct slice rival;

		get_slice(&reader, &rival);
		if (reader.bad || !rival.nr)
			return -EBADMSG;
		r = add_rival(trust_bundle, rival);
	}
	return r;
}

static int add_with_rivals(struct trust_bundle *merged, const struct trust_bundle *other)
{
	const int r = add_rival(merged, (struct slice){other->bytes, other->nr});

	if (r < 0)
		return r;
	unite_revocations(merged, other);
	return trust_bundle_add_rivals(merged, other->rival_bytes, other->nr_rival_bytes);
}

/* The retirement of a key is a revocation, too: no later version brings the key back. */
static bool supersedes(const struct trust_bundle *next, const struct trust_bundle *trust_bundle)
{
	for (size_t i = 0; i < next->nr_keys; i++)
		if (trust_bundle_retires(trust_bundle, &next->keys[i]))
			return false;
	return next->version > trust_bundle->version;
}

int trust_bundle_merge(struct trust_bundle *trust_bundle, const struct trust_bundle *other)
{
	const struct trust_bundle *newer = supersedes(other, trust_bundle) ? other : trust_bundle;
	_cleanup_free_ struct trust_bundle *merged = NULL;
	int r;

	if (!is_same_cluster(trust_bundle, other))
		return -EXDEV;
	if (trust_bundle->hash == other->hash)
		return 0;
	merged = malloc(sizeof(*merged));
	if (!merged)
		return -ENOMEM;
	r = trust_bundle_open(merged, newer->bytes, newer->nr);
	if (r == 0)
		r = add_with_rivals(merged, trust_bundle);
	if (r == 0)
		r = add_with_rivals(merged, other);
	if (r < 0)
		return r;
	update_hash(merged);
	if (merged->hash == trust_bundle->hash)
		return 0;
	*trust_bundle = *merged;
	return 1;
}

uint64_t trust_bundle_next_version(const struct trust_bundle *trust_bundle)
{
	uint64_t highest = trust_bundle->version;

	for (size_t i = 0; i < trust_bundle->nr_rivals; i++)
		highest = MAX(highest, trust_bundle->rivals[i].version);
	return highest + 1;
}
