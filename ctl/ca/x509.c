// SPDX-License-Identifier: GPL-2.0
/* Issues the X.509 certificates of dfw-api with GnuTLS. */
#include <arpa/inet.h>
#include <errno.h>
#include <sodium.h>

#include "common/base/log.h"
#include "ctl/ca/private_file.h"
#include "ctl/ca/x509.h"
#include "common/system/x509_cleanup.h"

#define CA_DAYS	  3650
#define PEM_BYTES 65536

/* The functions up to make_server() return 0 or an error of GnuTLS. */

/* Makes a key, and an unsigned certificate for it. */
static int begin_pair(gnutls_x509_crt_t *x509, gnutls_x509_privkey_t *key, const char *subject,
		      time_t days)
{
	const time_t now = time(NULL);
	uint8_t id[20] = {1}; /* a serial number is positive */
	int r = gnutls_x509_privkey_init(key);

	randombytes_buf(id + 1, sizeof(id) - 1);
	if (r == 0)
		r = gnutls_x509_privkey_generate(*key, GNUTLS_PK_ECDSA, 256, 0);
	if (r == 0)
		r = gnutls_x509_crt_init(x509);
	if (r < 0)
		return r;
	if (gnutls_x509_crt_set_version(*x509, 3) < 0 || gnutls_x509_crt_set_key(*x509, *key) < 0 ||
	    gnutls_x509_crt_set_dn(*x509, subject, NULL) < 0 ||
	    gnutls_x509_crt_set_serial(*x509, id, sizeof(id)) < 0 ||
	    gnutls_x509_crt_set_subject_key_id(*x509, id, sizeof(id)) < 0 ||
	    gnutls_x509_crt_set_activation_time(*x509, now) < 0)
		return GNUTLS_E_CERTIFICATE_ERROR;
	return gnutls_x509_crt_set_expiration_time(*x509, now + days * 86400);
}

static int export_pair(struct arena *arena, gnutls_x509_crt_t x509, gnutls_x509_privkey_t key,
		       struct x509_pair *pair)
{
	char *certificate = arena_new(arena, char, PEM_BYTES);
	char *secret = arena_new(arena, char, PEM_BYTES);
	int r = gnutls_x509_crt_export(x509, GNUTLS_X509_FMT_PEM, certificate,
				       &(size_t){PEM_BYTES});

	if (r < 0)
		return r;
	*pair = (struct x509_pair){secret, certificate};
	return gnutls_x509_privkey_export_pkcs8(key, GNUTLS_X509_FMT_PEM, NULL, GNUTLS_PKCS_PLAIN,
						secret, &(size_t){PEM_BYTES});
}

static int import_pair(const struct x509_pair *pair, gnutls_x509_crt_t *x509,
		       gnutls_x509_privkey_t *key)
{
	const gnutls_datum_t certificate = {(uint8_t *)pair->certificate,
					    (unsigned int)strlen(pair->certificate)};
	const gnutls_datum_t secret = {(uint8_t *)pair->key, (unsigned int)strlen(pair->key)};
	int r;

	if (gnutls_x509_crt_init(x509) < 0 || gnutls_x509_privkey_init(key) < 0)
		return GNUTLS_E_MEMORY_ERROR;
	r = gnutls_x509_crt_import(*x509, &certificate, GNUTLS_X509_FMT_PEM);
	if (r < 0)
		return r;
	return gnutls_x509_privkey_import(*key, &secret, GNUTLS_X509_FMT_PEM);
}

static int make_ca(struct arena *arena, struct x509_pair *ca)
{
	_cleanup_x509_key_ gnutls_x509_privkey_t key = NULL;
	_cleanup_x509_ gnutls_x509_crt_t x509 = NULL;
	int r = begin_pair(&x509, &key, "CN=dfw-api-ca,O=dfw", CA_DAYS);

	if (r < 0)
		return r;
	if (gnutls_x509_crt_set_ca_status(x509, true) < 0 ||
	    gnutls_x509_crt_set_key_usage(x509, GNUTLS_KEY_KEY_CERT_SIGN) < 0 ||
	    gnutls_x509_crt_sign(x509, x509, key) < 0)
		return GNUTLS_E_CERTIFICATE_ERROR;
	return export_pair(arena, x509, key, ca);
}

static int set_alt_name(gnutls_x509_crt_t x509, const char *name)
{
	const bool ipv6 = strchr(name, ':');
	struct in6_addr address;

	if (inet_pton(ipv6 ? AF_INET6 : AF_INET, name, &address) == 1)
		return gnutls_x509_crt_set_subject_alt_name(x509, GNUTLS_SAN_IPADDRESS, &address,
							    ipv6 ? 16 : 4, GNUTLS_FSAN_APPEND);
	return gnutls_x509_crt_set_subject_alt_name(x509, GNUTLS_SAN_DNSNAME, name,
						    (unsigned int)strlen(name), GNUTLS_FSAN_APPEND);
}

static int make_server(struct arena *arena, const struct x509_pair *ca,
		       const struct string_list *names, struct x509_pair *server)
{
	_cleanup_x509_key_ gnutls_x509_privkey_t key = NULL, issuer_key = NULL;
	_cleanup_x509_ gnutls_x509_crt_t x509 = NULL, issuer = NULL;
	uint8_t id[64];
	size_t nr = sizeof(id);
	int r = import_pair(ca, &issuer, &issuer_key);

	if (r == 0)
		r = begin_pair(&x509, &key, "CN=dfw-api,O=dfw", X509_SERVER_DAYS);
	if (r == 0)
		r = gnutls_x509_crt_set_ca_status(x509, false);
	list_for_each (name, names)
		if (r == 0)
			r = set_alt_name(x509, *name);
	if (r == 0 && gnutls_x509_crt_get_subject_key_id(issuer, id, &nr, NULL) == 0)
		r = gnutls_x509_crt_set_authority_key_id(x509, id, nr);
	if (r < 0)
		return r;
	if (gnutls_x509_crt_set_key_purpose_oid(x509, GNUTLS_KP_TLS_WWW_SERVER, false) < 0 ||
	    gnutls_x509_crt_sign(x509, issuer, issuer_key) < 0)
		return GNUTLS_E_CERTIFICATE_ERROR;
	return export_pair(arena, x509, key, server);
}

/* Writes *text to the file. If it is NULL, reads it from there instead. */
static int write_or_read(struct arena *arena, const char *path, const char **text)
{
	_cleanup_free_ char *saved = NULL;
	size_t nr;
	int r = *text ? private_file_write(path, *text) : file_read(path, PEM_BYTES, &saved, &nr);

	if (r < 0)
		return fail_errno(r, "%s", path);
	if (saved)
		*text = arena_strdup(arena, saved);
	return 0;
}

int x509_issue(struct arena *arena, const char *folder, const struct string_list *names,
	       struct x509_pair *ca, struct x509_pair *server)
{
	const char *path = arena_printf(arena, "%s/api-ca.pem", folder);
	int r = 0;

	*ca = (struct x509_pair){};
	if (access(path, F_OK) < 0)
		r = make_ca(arena, ca);
	if (r < 0)
		return fail(-EIO, "cannot make the CA %s: %s", path, gnutls_strerror(r));
	r = write_or_read(arena, arena_printf(arena, "%s/api-ca.key", folder), &ca->key);
	if (r == 0)
		r = write_or_read(arena, path, &ca->certificate);
	if (r < 0)
		return r;
	r = make_server(arena, ca, names, server);
	if (r < 0)
		return fail(-EIO, "%s and its key cannot issue a certificate: %s", path,
			    gnutls_strerror(r));
	return 0;
}
