// SPDX-License-Identifier: GPL-2.0
/* Certificates, trust bundles, requests, invitations, and how they are stored on disk. */
#include <errno.h>
#include <limits.h>
#include <sys/stat.h>

#include "selftests/support/check.h"
#include "common/base/file.h"
#include "selftests/cluster/secure_cluster.h"
#include "sync/secure/address.h"
#include "sync/secure/invitation.h"
#include "common/base/util.h"

static struct test_cluster cluster;

/* Whether every change of a bit, every shorter length and one more byte is refused. */
static bool withstands(const uint8_t *bytes, size_t nr, int (*open)(const void *bytes, size_t nr))
{
	uint8_t *copy = malloc(nr + 1);
	bool all = true;

	if (!copy)
		abort();
	memcpy(copy, bytes, nr);
	copy[nr] = 0;
	for (size_t i = 0; i < nr; i++) {
		copy[i] ^= (uint8_t)(1U << i % 8);
		all &= open(copy, nr) < 0;
		copy[i] ^= (uint8_t)(1U << i % 8);
	}
	for (size_t shorter = 0; shorter < nr; shorter++)
		all &= open(copy, shorter) < 0;
	all &= open(copy, nr + 1) < 0;
	all &= open(copy, nr) == 0;
	free(copy);
	return all;
}

static int open_certificate(const void *bytes, size_t nr)
{
	struct certificate certificate;

	return certificate_open(&certificate, bytes, nr);
}

static int open_trust_bundle(const void *bytes, size_t nr)
{
	static struct trust_bundle trust_bundle;

	return trust_bundle_open(&trust_bundle, bytes, nr);
}

static void test_certificates(void)
{
	struct identity *identity = test_identity(&cluster, 7);
	struct certificate read;

	TEST("a certificate reads back as it was signed")
	{
		CHECK(certificate_open(&read, identity->certificate.bytes,
				       identity->certificate.nr) == 0);
		CHECK(read.host == 7 && read.serial == 1 && read.roles == 0);
		CHECK_TEXT(read.name, "h7");
		CHECK(public_key_equal(&read.key, &identity->certificate.key));
		CHECK(trust_bundle_admits(&cluster.trust_bundle, &read) == 0);
	}
	TEST("no part of a certificate can be changed")
	{
		CHECK(withstands(identity->certificate.bytes, identity->certificate.nr,
				 open_certificate));
	}
	TEST("serial numbers and times of all sizes read back, and so does no expiry")
	{
		static const uint64_t numbers[] = {127,	       128,	   256,
						   1ULL << 31, 1ULL << 32, 1ULL << 37};
		struct certificate made = identity->certificate;

		CHECK(certificate_open(&read, made.bytes, made.nr) == 0 && read.expires == 0);
		made.roles = ROLE_OPERATOR;
		for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
			made.serial = made.expires = numbers[i];
			CHECK(certificate_sign(&made, &cluster.ca) == 0);
			CHECK(certificate_open(&read, made.bytes, made.nr) == 0);
			CHECK(read.serial == numbers[i] && read.expires == numbers[i]);
			CHECK(read.roles == ROLE_OPERATOR);
		}
	}
	TEST("a certificate that no host would accept is not signed")
	{
		struct certificate bad = identity->certificate;

		bad.host = 0;
		CHECK(certificate_sign(&bad, &cluster.ca) == -EINVAL);
		bad.host = HOST_ID_MAX + 1;
		CHECK(certificate_sign(&bad, &cluster.ca) == -EINVAL);
		bad = identity->certificate;
		bad.serial = 0;
		CHECK(certificate_sign(&bad, &cluster.ca) == -EINVAL);
		bad = identity->certificate;
		strcpy(bad.name, "a/b");
		CHECK(certificate_sign(&bad, &cluster.ca) == -EINVAL);
	}
	TEST("names must be safe in file names and on terminals")
	{
		CHECK(host_name_valid("h1") && host_name_valid("rack-3.node_4"));
		CHECK(!host_name_valid("") && !host_name_valid(".") && !host_name_valid("-a"));
		CHECK(!host_name_valid("a b") && !host_name_valid("a\n") && !host_name_valid("ä"));
	}
	TEST("both halves of a key belong together")
	{
		struct secret_key secret = identity->secret;

		CHECK(secret_key_whole(&secret));
		secret.bytes[0] ^= 1;
		CHECK(!secret_key_whole(&secret));
		secret = identity->secret;
		secret.bytes[63] ^= 1;
		CHECK(!secret_key_whole(&secret));
	}
	identity_free(identity);
}

/* Signs a successor of the cluster's bundle that revokes one more host. */
static void sign_rival(struct trust_bundle *rival, uint64_t ahead, uint32_t host)
{
	*rival = cluster.trust_bundle;
	rival->version += ahead;
	trust_bundle_revoke(rival, host, REVOKED_FOR_GOOD);
	CHECK(trust_bundle_sign(rival, &cluster.ca, 1) == 0);
}

static void test_rivals(void)
{
	static struct trust_bundle rivals[3], merged, other;

	TEST("bundles of several CAs merge into the same revocations, in any order")
	{
		for (uint32_t i = 0; i < 3; i++)
			sign_rival(&rivals[i], 1 + i / 2, 20 + i);
		for (size_t first = 0; first < 3; first++) {
			other = merged;
			merged = rivals[first];
			CHECK(trust_bundle_merge(&merged, &rivals[(first + 1) % 3]) == 1);
			CHECK(trust_bundle_merge(&merged, &rivals[(first + 2) % 3]) == 1);
			CHECK(trust_bundle_merge(&merged, &cluster.trust_bundle) == 0);
			CHECK(merged.nr_rivals == 2 && (!first || merged.hash == other.hash));
			for (size_t i = 0; i < 3; i++)
				CHECK(trust_bundle_covers(&merged, &rivals[i]));
		}
	}
	TEST("the union ends the rivals")
	{
		other = merged;
		other.version = trust_bundle_next_version(&other);
		CHECK(trust_bundle_sign(&other, &cluster.ca, 1) == 0);
		CHECK(trust_bundle_merge(&merged, &other) == 1 && merged.nr_rivals == 0);
		CHECK(trust_bundle_merge(&merged, &rivals[0]) == 0 &&
		      trust_bundle_bans(&merged, 20));
	}
	TEST("no later bundle brings a retired key back")
	{
		struct secret_key keys[2] = {cluster.ca};
		const struct public_key retired = secret_key_public(&cluster.ca);
		struct public_key newest;

		secret_key_make(&keys[1]);
		newest = secret_key_public(&keys[1]);
		merged = cluster.trust_bundle;
		merged.nr_keys = 0;
		CHECK(trust_bundle_trust(&merged, &newest) == 0);
		CHECK(trust_bundle_sign(&merged, keys, 2) == 0);
		CHECK(trust_bundle_merge(&merged, &rivals[2]) == 1 &&
		      trust_bundle_bans(&merged, 22));
		CHECK(!trust_bundle_trusts(&merged, &retired));
		CHECK(trust_bundle_next_version(&merged) > rivals[2].version);
	}
}

static void test_trust_bundles(void)
{
	static struct trust_bundle next, other;
	struct secret_key keys[2];
	struct public_key key;

	TEST("no part of a trust bundle can be changed")
	{
		trust_bundle_revoke(&cluster.trust_bundle, 5, 3);
		trust_bundle_revoke(&cluster.trust_bundle, 4, REVOKED_FOR_GOOD);
		test_cluster_sign(&cluster);
		CHECK(withstands(cluster.trust_bundle.bytes, cluster.trust_bundle.nr,
				 open_trust_bundle));
	}
	TEST("revocations are of certificates below a serial, or of the host for good")
	{
		struct certificate certificate = {.cluster = cluster.trust_bundle.cluster};

		certificate.issuer = secret_key_public(&cluster.ca);
		certificate.host = 5;
		certificate.serial = 2;
		CHECK(trust_bundle_admits(&cluster.trust_bundle, &certificate) == -EKEYREVOKED);
		certificate.serial = 3;
		CHECK(trust_bundle_admits(&cluster.trust_bundle, &certificate) == 0);
		certificate.host = 4;
		certificate.serial = 1000;
		CHECK(trust_bundle_admits(&cluster.trust_bundle, &certificate) == -EKEYREVOKED);
		CHECK(trust_bundle_bans(&cluster.trust_bundle, 4) &&
		      !trust_bundle_bans(&cluster.trust_bundle, 5));
		certificate.host = 6;
		CHECK(trust_bundle_admits(&cluster.trust_bundle, &certificate) == 0);
		certificate.issuer.bytes[0] ^= 1;
		CHECK(trust_bundle_admits(&cluster.trust_bundle, &certificate) == -EKEYREJECTED);
		certificate.cluster.bytes[0] ^= 1;
		CHECK(trust_bundle_admits(&cluster.trust_bundle, &certificate) == -EXDEV);
	}
	TEST("a revocation is never taken back")
	{
		trust_bundle_revoke(&cluster.trust_bundle, 4, 1);
		CHECK(trust_bundle_bans(&cluster.trust_bundle, 4));
	}
	TEST("one trust bundle follows another only if it is newer, of this cluster, and signed by "
	     "a trusted key")
	{
		struct test_cluster stranger;

		next = cluster.trust_bundle;
		next.version++;
		CHECK(trust_bundle_sign(&next, &cluster.ca, 1) == 0);
		CHECK(trust_bundle_follows(&cluster.trust_bundle, &next) == 0);
		CHECK(trust_bundle_follows(&next, &cluster.trust_bundle) == -ESTALE);
		CHECK(trust_bundle_follows(&next, &next) == -ESTALE);
		test_cluster_make(&stranger, 2);
		CHECK(trust_bundle_sign(&next, &stranger.ca, 1) == 0);
		CHECK(trust_bundle_follows(&cluster.trust_bundle, &next) == -EKEYREJECTED);
		next.cluster.bytes[3] ^= 1;
		CHECK(trust_bundle_sign(&next, &cluster.ca, 1) == 0);
		CHECK(trust_bundle_follows(&cluster.trust_bundle, &next) == -EXDEV);
	}
	TEST("a host that slept through a change of the CA's key follows the trust bundle that "
	     "both keys sign")
	{
		secret_key_make(&keys[0]);
		keys[1] = cluster.ca;
		next = cluster.trust_bundle;
		next.version += 2;
		key = secret_key_public(&keys[0]);
		next.nr_keys = 0;
		CHECK(trust_bundle_trust(&next, &key) == 0);
		key = secret_key_public(&keys[1]);
		CHECK(trust_bundle_sign(&next, keys, 1) == 0);
		CHECK(trust_bundle_follows(&cluster.trust_bundle, &next) == -EKEYREJECTED);
		CHECK(trust_bundle_sign(&next, keys, 2) == 0);
		CHECK(trust_bundle_follows(&cluster.trust_bundle, &next) == 0);
		CHECK(trust_bundle_open(&other, next.bytes, next.nr) == 0);
		CHECK(!trust_bundle_trusts(&other, &key));
	}
	TEST("any number of forgotten hosts fits, and the hosts between them stay as they were")
	{
		next = cluster.trust_bundle;
		for (uint32_t host = 6; host < 20000 && check_state.ok; host++) {
			CHECK(host % 1000 == 0 || trust_bundle_forget(&next, host) == 0);
			next.version++;
			trust_bundle_make_ranges(&next);
			CHECK(host > TRUST_BUNDLE_SINGLES || !trust_bundle_purges(&next, 7));
		}
		CHECK(trust_bundle_sign(&next, &cluster.ca, 1) == 0);
		CHECK(trust_bundle_open(&other, next.bytes, next.nr) == 0 &&
		      other.hash == next.hash);
		for (uint32_t host = 5; host <= 20000 && check_state.ok; host++)
			CHECK(trust_bundle_bans(&other, host) == (host > 5 && host % 1000));
		CHECK(trust_bundle_bans(&other, 4) && !trust_bundle_forgets(&other, 4));
	}
	TEST("a rival with a higher version ends no range")
	{
		other = cluster.trust_bundle;
		other.version = next.version + 1;
		CHECK(trust_bundle_forget(&other, 6) == 0 &&
		      trust_bundle_revoke(&other, 9, 1) == 0);
		CHECK(trust_bundle_sign(&other, &cluster.ca, 1) == 0);
		CHECK(trust_bundle_covers(&next, &other) && !trust_bundle_covers(&other, &next));
		CHECK(trust_bundle_merge(&next, &other) == 1 && next.nr_rivals == 1);
		CHECK(trust_bundle_purges(&next, 9) && !trust_bundle_bans(&next, 1000));
	}
	TEST("the longest trust bundle fits, one that is longer is not made")
	{
		next = cluster.trust_bundle;
		for (uint32_t host = 1; trust_bundle_revoke(&next, 2 * host, 1) == 0; host++)
			;
		CHECK(next.nr_revoked == TRUST_BUNDLE_REVOKED);
		while (next.nr_keys < TRUST_BUNDLE_KEYS) {
			secret_key_make(&keys[0]);
			key = secret_key_public(&keys[0]);
			CHECK(trust_bundle_trust(&next, &key) == 0);
		}
		secret_key_make(&keys[0]);
		key = secret_key_public(&keys[0]);
		CHECK(trust_bundle_trust(&next, &key) == -ENOSPC);
		CHECK(trust_bundle_sign(&next, keys, 2) == 0);
		CHECK(trust_bundle_open(&other, next.bytes, next.nr) == 0);
		CHECK(other.nr_revoked == TRUST_BUNDLE_REVOKED &&
		      other.nr_keys == TRUST_BUNDLE_KEYS);
	}
}

static void test_texts(void)
{
	struct identity *identity = test_identity(&cluster, 9);
	struct invitation *invitation = calloc(1, sizeof(*invitation));
	struct invitation *read = calloc(1, sizeof(*read));
	_cleanup_free_ char *text = NULL, *plain = NULL;
	struct request request;

	if (!invitation || !read)
		abort();
	invitation->certificate = identity->certificate;
	invitation->trust_bundle = cluster.trust_bundle;
	invitation->nr_seeds = 2;
	strcpy(invitation->seeds[0], "10.0.0.1:7472");
	strcpy(invitation->seeds[1], "[2001:db8::1]:7472");

	TEST("a request names its host and proves that the host has the key")
	{
		_cleanup_free_ char *pem = NULL;
		char *in_signature;

		if (!CHECK(join_request_write("node", &identity->secret, &pem) == 0))
			continue;
		request = (struct request){};
		CHECK(join_request_read(&request, pem, strlen(pem)) == 0);
		CHECK_TEXT(request.name, "node");
		CHECK(public_key_equal(&request.key, &identity->certificate.key));
		in_signature = strstr(pem, "-----END") - 10;
		*in_signature = *in_signature == 'A' ? 'B' : 'A';
		CHECK(join_request_read(&request, pem, strlen(pem)) == -EKEYREJECTED);
		CHECK(join_request_read(&request, pem, strlen(pem) / 2) == -EBADMSG);
		CHECK(join_request_read(&request, "{}", 2) == -EBADMSG);
	}
	TEST("an invitation reads back as it was made, without any added secret")
	{
		CHECK(invitation_write(invitation, &plain) == 0);
		CHECK(!strstr(plain, "secret"));
		CHECK(invitation_read(read, plain, strlen(plain)) == 0);
		CHECK(read->certificate.host == 9 && !read->has_secret && read->nr_seeds == 2);
		CHECK_TEXT(read->seeds[1], "[2001:db8::1]:7472");
		CHECK(read->trust_bundle.version == cluster.trust_bundle.version);
	}
	TEST("an invitation whose secret does not fit its certificate is refused")
	{
		free(TAKE_PTR(text));
		invitation->secret = identity->secret;
		invitation->has_secret = true;
		CHECK(invitation_write(invitation, &text) == 0);
		CHECK(invitation_read(read, text, strlen(text)) == 0 && read->has_secret);
		free(TAKE_PTR(text));
		secret_key_make(&invitation->secret);
		CHECK(invitation_write(invitation, &text) == 0);
		CHECK(invitation_read(read, text, strlen(text)) == -EKEYREJECTED);
		invitation->has_secret = false;
	}
	TEST("it is refused for a revoked host, another cluster, or an invalid address")
	{
		struct test_cluster stranger;

		free(TAKE_PTR(text));
		trust_bundle_revoke(&invitation->trust_bundle, 9, REVOKED_FOR_GOOD);
		invitation->trust_bundle.version++;
		CHECK(trust_bundle_sign(&invitation->trust_bundle, &cluster.ca, 1) == 0);
		CHECK(invitation_write(invitation, &text) == 0);
		CHECK(invitation_read(read, text, strlen(text)) == -EKEYREJECTED);
		free(TAKE_PTR(text));
		test_cluster_make(&stranger, 3);
		invitation->trust_bundle = stranger.trust_bundle;
		CHECK(invitation_write(invitation, &text) == 0);
		CHECK(invitation_read(read, text, strlen(text)) == -EKEYREJECTED);
		free(TAKE_PTR(text));
		invitation->trust_bundle = cluster.trust_bundle;
		strcpy(invitation->seeds[0], "somewhere:7472");
		CHECK(invitation_write(invitation, &text) == 0);
		CHECK(invitation_read(read, text, strlen(text)) == -EBADMSG);
	}
	invitation_free(invitation);
	invitation_free(read);
	identity_free(identity);
}

static void test_addresses(void)
{
	char canonical[WIRE_TEXT_LEN];

	TEST("addresses are numeric, and have one form")
	{
		static const char *const bad[] = {
			"",
			":",
			"10.0.0.1",
			"10.0.0.1:",
			"10.0.0.1:0",
			"10.0.0.1:65535",
			"10.0.0.1:99999",
			"10.0.0.1:+1",
			"10.0.0.1: 1",
			"10.0.0.1:7472x",
			"10.0.0:7472",
			"010.0.0.1:7472",
			"example.org:7472",
			"2001:db8::1:7472",
			"[2001:db8::1]",
			"[]:7472",
			"[10.0.0.1]:7472",
			"[2001:db8::1:7472",
			"10.0.0.1:7472;tcp://10.0.0.2:7472",
		};

		for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
			if (!CHECK(address_canonical(bad[i], canonical) == -EINVAL))
				printf("# %s\n", bad[i]);
		CHECK(address_canonical("10.0.0.1:7472", canonical) == 0);
		CHECK_TEXT(canonical, "10.0.0.1:7472");
		CHECK(address_canonical("[2001:DB8:0:0::1]:007", canonical) == 0);
		CHECK_TEXT(canonical, "[2001:db8::1]:7");
	}
}

static void test_files(void)
{
	char directory[] = "/tmp/dfw-unit-secure.XXXXXX", path[PATH_MAX];
	struct identity *identity = test_identity(&cluster, 12), *read = NULL;
	struct secret_key next;
	struct stat stat_of;
	uint64_t stamp;

	if (!mkdtemp(directory))
		abort();
	TEST("an identity is read as it was kept, with keys that only their owner can read")
	{
		CHECK(identity_load(directory, &read) == -ENOENT);
		CHECK(identity_keep_next_secret(directory, &identity->secret) == 0);
		CHECK(identity_take_next_secret(directory) == 0);
		CHECK(identity_load(directory, &read) == -ENOENT);
		CHECK(identity_keep_certificate(directory, &identity->certificate) == 0);
		CHECK(identity_load(directory, &read) == -ENOENT);
		CHECK(identity_keep_trust_bundle(directory, &cluster.trust_bundle) == 0);
		CHECK(identity_load(directory, &read) == 0 && read->certificate.host == 12);
		snprintf(path, sizeof(path), "%s/host.key", directory);
		CHECK(stat(path, &stat_of) == 0 && (stat_of.st_mode & 0777) == 0600);
	}
	TEST("a new key is in use from the moment its certificate is there")
	{
		identity_free(TAKE_PTR(read));
		stamp = identity_stamp(directory);
		secret_key_make(&next);
		CHECK(identity_keep_next_secret(directory, &next) == 0);
		CHECK(identity_load(directory, &read) == 0);
		CHECK(memcmp(&read->secret, &identity->secret, sizeof(next)) == 0);
		identity_free(TAKE_PTR(read));
		identity->secret = next;
		test_certify(&cluster, identity, 12);
		CHECK(identity_keep_certificate(directory, &identity->certificate) == 0);
		CHECK(identity_load(directory, &read) == 0);
		CHECK(read && memcmp(&read->secret, &next, sizeof(next)) == 0);
		identity_free(TAKE_PTR(read));
		CHECK(identity_take_next_secret(directory) == 0);
		CHECK(identity_load(directory, &read) == 0);
		CHECK(read && memcmp(&read->secret, &next, sizeof(next)) == 0);
		CHECK(identity_stamp(directory) != stamp);
	}
	TEST("a trust bundle that revokes this host, files that do not fit, and damaged ones are "
	     "told apart")
	{
		struct identity *other = test_identity(&cluster, 13);

		identity_free(TAKE_PTR(read));
		CHECK(identity_keep_certificate(directory, &other->certificate) == 0);
		CHECK(identity_load(directory, &read) == -EKEYREJECTED);
		CHECK(identity_keep_certificate(directory, &identity->certificate) == 0);
		trust_bundle_revoke(&cluster.trust_bundle, 12, REVOKED_FOR_GOOD);
		test_cluster_sign(&cluster);
		CHECK(identity_keep_trust_bundle(directory, &cluster.trust_bundle) == 0);
		CHECK(identity_load(directory, &read) == -EKEYREVOKED);
		snprintf(path, sizeof(path), "%s/trust-bundle", directory);
		CHECK(file_replace(path, "x", 1) == 0);
		CHECK(identity_load(directory, &read) == -EBADMSG);
		identity_free(other);
	}
	directory_remove(directory);
	identity_free(identity);
	identity_free(read);
}

int main(void)
{
	test_cluster_make(&cluster, 1);
	test_certificates();
	test_trust_bundles();
	test_rivals();
	test_texts();
	test_addresses();
	test_files();
	return check_done();
}
