// SPDX-License-Identifier: GPL-2.0
/* Issues and verifies the X.509 certificates of hosts. */
#include <endian.h>
#include <errno.h>
#include <gnutls/abstract.h>
#include <sodium.h>

#include "sync/secure/certificate.h"
#include "sync/secure/signature.h"
#include "common/system/x509_cleanup.h"

#define NO_EXPIRY   253402300799 /* the end of the year 9999 (RFC 5280 4.1.2.5) */
#define HEX_KEY_LEN (2 * KEY_BYTES + 1)

/* In DER, the signed part follows the tag and length of a SEQUENCE. Then come these bytes, which
 * name Ed25519 and begin a BIT STRING (RFC 8410 6), and then the signature. */
#define DER_SEQUENCE 0x30
#define DER_HEAD     4
static const uint8_t before_signature[] = {0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x41, 0};
#define DER_TAIL (sizeof(before_signature) + SIGNATURE_BYTES)

void secret_key_make(struct secret_key *secret)
{
	struct public_key key;

	crypto_sign_keypair(key.bytes, secret->bytes);
}

void secret_key_wipe(struct secret_key *secret)
{
	sodium_memzero(secret, sizeof(*secret));
}

struct public_key secret_key_public(const struct secret_key *secret)
{
	struct public_key key;

	crypto_sign_ed25519_sk_to_pk(key.bytes, secret->bytes);
	return key;
}

bool secret_key_whole(const struct secret_key *secret)
{
	uint8_t seed[crypto_sign_SEEDBYTES];
	struct secret_key made;
	struct public_key key;
	bool whole;

	crypto_sign_ed25519_sk_to_seed(seed, secret->bytes);
	crypto_sign_seed_keypair(key.bytes, made.bytes, seed);
	whole = sodium_memcmp(made.bytes, secret->bytes, SECRET_BYTES) == 0;
	sodium_memzero(seed, sizeof(seed));
	secret_key_wipe(&made);
	return whole;
}

bool public_key_equal(const struct public_key *a, const struct public_key *b)
{
	return memcmp(a, b, sizeof(*a)) == 0;
}

/* Host names appear in file names, on terminals and in policies. */
bool host_name_valid(const char *name)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyz"
				      "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				      "0123456789-_.";
	size_t nr = strlen(name);

	return nr > 0 && nr < WIRE_TEXT_LEN && strspn(name, allowed) == nr && name[0] != '.' &&
	       name[0] != '-';
}

static bool certificate_well_formed(const struct certificate *certificate)
{
	return certificate->host > 0 && certificate->host <= HOST_ID_MAX &&
	       certificate->serial > 0 && host_name_valid(certificate->name);
}

gnutls_x509_privkey_t secret_key_for_x509(const struct secret_key *secret)
{
	struct public_key public = secret_key_public(secret);
	const gnutls_datum_t seed = {(uint8_t *)secret->bytes, crypto_sign_SEEDBYTES};
	const gnutls_datum_t point = {public.bytes, KEY_BYTES};
	_cleanup_x509_key_ gnutls_x509_privkey_t key = NULL;

	if (gnutls_x509_privkey_init(&key) < 0 ||
	    gnutls_x509_privkey_import_ecc_raw(key, GNUTLS_ECC_CURVE_ED25519, &point, NULL, &seed) <
		    0)
		return NULL;
	return TAKE_PTR(key);
}

gnutls_x509_crt_t certificate_for_x509(const struct certificate *certificate)
{
	const gnutls_datum_t der = {(uint8_t *)certificate->bytes, certificate->nr};
	_cleanup_x509_ gnutls_x509_crt_t x509 = NULL;

	if (gnutls_x509_crt_init(&x509) < 0 ||
	    gnutls_x509_crt_import(x509, &der, GNUTLS_X509_FMT_DER) < 0)
		return NULL;
	return TAKE_PTR(x509);
}

/* ---- Issuing --------------------------------------------------------------------------------- */

static bool set_names(gnutls_x509_crt_t x509, gnutls_x509_crt_t issuer,
		      const struct certificate *certificate)
{
	char hex[HEX_KEY_LEN], subject[256];

	sodium_bin2hex(hex, sizeof(hex), certificate->cluster.bytes, sizeof(struct uuid));
	snprintf(subject, sizeof(subject), "CN=%s,UID=%u,OU=%s,O=%s", certificate->name,
		 certificate->host, certificate->roles & ROLE_OPERATOR ? "operator" : "member",
		 hex);
	sodium_bin2hex(hex, sizeof(hex), certificate->issuer.bytes, KEY_BYTES);
	return gnutls_x509_crt_set_dn(x509, subject, NULL) == 0 &&
	       gnutls_x509_crt_set_dn_by_oid(issuer, GNUTLS_OID_X520_COMMON_NAME, 0, hex,
					     2 * KEY_BYTES) == 0;
}

static bool set_public_key(gnutls_x509_crt_t x509, const struct public_key *key)
{
	const gnutls_datum_t point = {(uint8_t *)key->bytes, KEY_BYTES};
	gnutls_pubkey_t public = NULL;
	const bool done =
		gnutls_pubkey_init(&public) == 0 &&
		gnutls_pubkey_import_ecc_raw(public, GNUTLS_ECC_CURVE_ED25519, &point, NULL) == 0 &&
		gnutls_x509_crt_set_pubkey(x509, public) == 0;

	gnutls_pubkey_deinit(public);
	return done;
}

int certificate_sign(struct certificate *certificate, const struct secret_key *ca)
{
	_cleanup_x509_key_ gnutls_x509_privkey_t key = secret_key_for_x509(ca);
	_cleanup_x509_ gnutls_x509_crt_t x509 = NULL, issuer = NULL;
	const time_t expires = (time_t)certificate->expires ?: NO_EXPIRY;
	const uint64_t serial = htobe64(certificate->serial);
	size_t nr = sizeof(certificate->bytes);

	certificate->issuer = secret_key_public(ca);
	if (!certificate_well_formed(certificate) || !key || gnutls_x509_crt_init(&x509) < 0 ||
	    gnutls_x509_crt_init(&issuer) < 0 || gnutls_x509_crt_set_key(issuer, key) < 0)
		return -EINVAL;
	if (gnutls_x509_crt_set_version(x509, 3) < 0 || !set_names(x509, issuer, certificate) ||
	    !set_public_key(x509, &certificate->key) ||
	    gnutls_x509_crt_set_serial(x509, &serial, sizeof(serial)) < 0 ||
	    gnutls_x509_crt_set_activation_time(x509, 0) < 0 ||
	    gnutls_x509_crt_set_expiration_time(x509, expires) < 0 ||
	    gnutls_x509_crt_set_key_usage(x509, GNUTLS_KEY_DIGITAL_SIGNATURE) < 0)
		return -EINVAL;
	if (gnutls_x509_crt_sign2(x509, issuer, key, GNUTLS_DIG_SHA512, 0) < 0 ||
	    gnutls_x509_crt_export(x509, GNUTLS_X509_FMT_DER, certificate->bytes, &nr) < 0)
		return -EINVAL;
	certificate->nr = (uint16_t)nr;
	return 0;
}

/* ---- Reading --------------------------------------------------------------------------------- */

static bool get_subject(gnutls_x509_crt_t x509, const char *oid, char text[WIRE_TEXT_LEN])
{
	return gnutls_x509_crt_get_dn_by_oid(x509, oid, 0, 0, text, &(size_t){WIRE_TEXT_LEN}) == 0;
}

static bool from_hex(const char *hex, uint8_t *bytes, size_t nr)
{
	return strlen(hex) == 2 * nr &&
	       sodium_hex2bin(bytes, nr, hex, 2 * nr, NULL, NULL, NULL) == 0;
}

static bool get_names(gnutls_x509_crt_t x509, struct certificate *certificate)
{
	char host[WIRE_TEXT_LEN], role[WIRE_TEXT_LEN], cluster[WIRE_TEXT_LEN], issuer[HEX_KEY_LEN];

	if (!get_subject(x509, GNUTLS_OID_X520_COMMON_NAME, certificate->name) ||
	    !get_subject(x509, GNUTLS_OID_LDAP_UID, host) ||
	    !get_subject(x509, GNUTLS_OID_X520_ORGANIZATIONAL_UNIT_NAME, role) ||
	    !get_subject(x509, GNUTLS_OID_X520_ORGANIZATION_NAME, cluster) ||
	    gnutls_x509_crt_get_issuer_dn_by_oid(x509, GNUTLS_OID_X520_COMMON_NAME, 0, 0, issuer,
						 &(size_t){sizeof(issuer)}) < 0)
		return false;
	certificate->host = (uint32_t)strtoul(host, NULL, 10);
	if (streq(role, "operator"))
		certificate->roles = ROLE_OPERATOR;
	return from_hex(cluster, certificate->cluster.bytes, sizeof(struct uuid)) &&
	       from_hex(issuer, certificate->issuer.bytes, KEY_BYTES);
}

static bool get_public_key(gnutls_x509_crt_t x509, struct public_key *key)
{
	gnutls_datum_t point = {};
	gnutls_ecc_curve_t curve;
	const bool valid = gnutls_x509_crt_get_pk_ecc_raw(x509, &curve, &point, NULL) == 0 &&
			   curve == GNUTLS_ECC_CURVE_ED25519 && point.size == KEY_BYTES;

	if (valid)
		memcpy(key->bytes, point.data, KEY_BYTES);
	gnutls_free(point.data);
	return valid;
}

/* The bytes that the signature does not cover may have only one form. Otherwise any host could give
 * an entry of the cluster log, which includes its author's certificate, another hash. */
static bool is_canonical(const struct certificate *certificate)
{
	const size_t length = certificate->nr - DER_HEAD;
	const uint8_t head[DER_HEAD] = {DER_SEQUENCE, 0x82, (uint8_t)(length >> 8),
					(uint8_t)length};
	const uint8_t *tail = certificate->bytes + certificate->nr - DER_TAIL;

	return memcmp(certificate->bytes, head, sizeof(head)) == 0 &&
	       memcmp(tail, before_signature, sizeof(before_signature)) == 0;
}

static int read_x509(struct certificate *certificate)
{
	_cleanup_x509_ gnutls_x509_crt_t x509 = certificate_for_x509(certificate);
	uint8_t serial[sizeof(certificate->serial)];
	size_t nr = sizeof(serial);
	time_t expires;

	if (!x509 || !is_canonical(certificate) || !get_names(x509, certificate) ||
	    !get_public_key(x509, &certificate->key) ||
	    gnutls_x509_crt_get_serial(x509, serial, &nr) < 0)
		return -EBADMSG;
	for (size_t i = 0; i < nr; i++)
		certificate->serial = certificate->serial << 8 | serial[i];
	expires = gnutls_x509_crt_get_expiration_time(x509);
	if (expires <= 0)
		return -EBADMSG;
	if (expires != NO_EXPIRY)
		certificate->expires = (uint64_t)expires;
	return 0;
}

int certificate_read(struct certificate *certificate, const void *bytes, size_t nr)
{
	if (nr < DER_HEAD + DER_TAIL || nr > CERTIFICATE_MAX)
		return -EBADMSG;
	*certificate = (struct certificate){.nr = (uint16_t)nr};
	memcpy(certificate->bytes, bytes, nr);
	if (read_x509(certificate) < 0 || !certificate_well_formed(certificate))
		return -EBADMSG;
	return 0;
}

/* GnuTLS verifies only against a CA's certificate, and the trust bundle has bare keys. */
bool certificate_is_signed(const struct certificate *certificate)
{
	const uint8_t *bytes = certificate->bytes;
	const size_t nr = certificate->nr - SIGNATURE_BYTES;

	return crypto_sign_verify_detached(bytes + nr, bytes + DER_HEAD,
					   certificate->nr - DER_HEAD - DER_TAIL,
					   certificate->issuer.bytes) == 0;
}

int certificate_open(struct certificate *certificate, const void *bytes, size_t nr)
{
	const int r = certificate_read(certificate, bytes, nr);

	if (r == 0 && !certificate_is_signed(certificate))
		return -EKEYREJECTED;
	return r;
}
