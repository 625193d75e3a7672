/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OIDC_H
#define DFW_OIDC_H

/* Logins by OpenID Connect, as the privileged process of a connection sees them. */

#include "server/access/oidc_records.h"

/* The options --oidc-* of dfw-api(8). Those that were not given are NULL. */
struct oidc_config {
	const char *issuer;
	const char *client_id;
	const char *secret_file, *ca_file;
	const char *scopes; /* separated by commas */
	const char *user_claim, *groups_claim;
	char *secret, *ca; /* the contents of the two files */
};

static inline bool is_https_url(const char *url)
{
	return strncmp(url, "https://", strlen("https://")) == 0;
}

/* Checks the options, fills in the defaults, and reads the files. Returns 0 or fail(). */
int oidc_prepare(struct oidc_config *config);
/* Erases the client's secret in a process that must not have it. */
void oidc_forget_secret(struct oidc_config *config);

/* The two steps of a login. `request` is a struct oidc_start or a struct oidc_proof from a client
 * that is not logged in. They allocate from `arena`, and return 0 or fail(); -EACCES: the login is
 * refused. */
int oidc_begin(const struct oidc_config *config, const json_t *request, struct arena *arena,
	       struct oidc_challenge *challenge);
int oidc_finish(const struct oidc_config *config, const char *instance, const json_t *request,
		struct arena *arena, struct oidc_login *login);

#endif
