/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_X509_CLEANUP_H
#define DFW_X509_CLEANUP_H

/* Automatic cleanup of GnuTLS's certificates and private keys. */

#include <gnutls/x509.h>

#include "common/base/util.h"

#define _cleanup_x509_	   _cleanup_(cleanup_x509)
#define _cleanup_x509_key_ _cleanup_(cleanup_x509_key)

static inline void cleanup_x509(gnutls_x509_crt_t *certificate)
{
	gnutls_x509_crt_deinit(*certificate);
}

static inline void cleanup_x509_key(gnutls_x509_privkey_t *key)
{
	gnutls_x509_privkey_deinit(*key);
}

#endif
