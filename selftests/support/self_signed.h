/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SELFTESTS_SELF_SIGNED_H
#define SELFTESTS_SELF_SIGNED_H

/* Certificates for TLS, made without the program openssl. */
#include <netinet/in.h>

#include <gnutls/x509.h>

#include "selftests/support/check.h"

#define PEM_LEN 2048
#define DAY	86400

/* Writes a new certificate for this address, and its key. It is valid between these days, counted
 * from now. */
static inline const char *self_signed(char pem[PEM_LEN], struct in_addr address, time_t first_day,
				      time_t last_day)
{
	gnutls_x509_crt_t certificate;
	gnutls_x509_privkey_t key;

	gnutls_x509_privkey_init(&key);
	gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA,
				     GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0);
	gnutls_x509_crt_init(&certificate);
	gnutls_x509_crt_set_version(certificate, 3);
	gnutls_x509_crt_set_serial(certificate, "\1", 1);
	gnutls_x509_crt_set_dn(certificate, "CN=test", NULL);
	gnutls_x509_crt_set_subject_alt_name(certificate, GNUTLS_SAN_IPADDRESS, &address,
					     sizeof(address), GNUTLS_FSAN_SET);
	gnutls_x509_crt_set_key(certificate, key);
	gnutls_x509_crt_set_activation_time(certificate, time(NULL) + first_day * DAY);
	gnutls_x509_crt_set_expiration_time(certificate, time(NULL) + last_day * DAY);
	CHECK(gnutls_x509_crt_sign2(certificate, certificate, key, GNUTLS_DIG_SHA256, 0) == 0);
	gnutls_x509_crt_export(certificate, GNUTLS_X509_FMT_PEM, pem, &(size_t){PEM_LEN / 2});
	gnutls_x509_privkey_export(key, GNUTLS_X509_FMT_PEM, pem + strlen(pem),
				   &(size_t){PEM_LEN / 2});
	gnutls_x509_crt_deinit(certificate);
	gnutls_x509_privkey_deinit(key);
	return pem;
}

static inline gnutls_datum_t datum_of(const char *text)
{
	return (gnutls_datum_t){(unsigned char *)text, (unsigned int)strlen(text)};
}

/* Returns a client's credentials. `pem` is from self_signed(), or NULL. */
static inline gnutls_certificate_credentials_t client_credentials(const char *pem)
{
	gnutls_certificate_credentials_t credentials;

	gnutls_certificate_allocate_credentials(&credentials);
	if (pem) {
		const gnutls_datum_t text = datum_of(pem);

		CHECK(gnutls_certificate_set_x509_key_mem(credentials, &text, &text,
							  GNUTLS_X509_FMT_PEM) == 0);
	}
	return credentials;
}

#endif
