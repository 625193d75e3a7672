/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_X509_H
#define DFWCTL_X509_H

/* Issues the certificates of dfw-api. Their keys are of the curve P-256, which browsers accept. */

#include "common/encoding/record.h"

#define X509_SERVER_DAYS 825 /* Apple's systems refuse a longer validity */

/* A key and its certificate, in PEM. */
struct x509_pair {
	const char *key, *certificate;
};

/* Makes a key and a server's certificate for `names`, which are host names and addresses. The CA
 * is FOLDER/api-ca.pem with FOLDER/api-ca.key, and is made if it is missing. The texts are in the
 * arena. Returns 0, or the result of fail(). */
int x509_issue(struct arena *arena, const char *folder, const struct string_list *names,
	       struct x509_pair *ca, struct x509_pair *server);

#endif
