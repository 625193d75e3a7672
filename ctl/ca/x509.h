/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_X509_H
#define DFWCTL_X509_H

/* Issues X.509 certificates with openssl. A CA consists of FOLDER/PURPOSE-ca.pem and
 * FOLDER/PURPOSE-ca.key. Each purpose has its own CA, so a certificate is valid for only one. */

#include <jansson.h>
#include <stdbool.h>

#define X509_ADVICE "no certificates were made: that needs the package openssl, version 3"

struct x509_order {
	const char *subject;   /* such as "/O=dfw/CN=name" */
	const char *days;      /* the period of validity */
	const char *extension; /* such as "subjectAltName=IP:192.0.2.1" */
	const char *usage;     /* a second extension, or NULL */
};

/* Returns the PEM texts {"ca", "cert", "key"} of a new certificate. A missing CA is made,
 * and only its files stay on disk. NULL: openssl has failed. */
json_t *x509_issue(const char *folder, const char *purpose, const struct x509_order *order);

#endif
