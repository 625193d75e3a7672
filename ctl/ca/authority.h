/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_AUTHORITY_H
#define DFWCTL_AUTHORITY_H

#include <jansson.h>

#include "ctl/cli/command.h"
#include "sync/secure/identity.h"

/*
 * The cluster's CA. It is stored in the instance's folder ca/, which only root can read:
 *
 *	ca.key		the secret keys; the first signs certificates, all sign the trust bundle
 *	hosts.json	{"cluster": "hex", "next": 4, "serial": 7, "hosts": [{"id", "name",
 *			"serial", "roles", "certificate", "revoked"}]}: every host ever certified,
 *			so that no id or serial is given twice
 *	trust bundle		the newest trust bundle
 *
 * The functions complain, and return dfwctl's exit status.
 */
struct authority {
	const struct invocation *call;
	char directory[4096];
	struct secret_key keys[TRUST_BUNDLE_KEYS];
	size_t nr_keys;
	json_t *hosts; /* hosts.json */
	struct trust_bundle trust_bundle;
};

/* Creates a CA, with a trust bundle that trusts its key. Fails if a CA exists. */
enum exit_status authority_make(const struct invocation *call, struct authority **authority);
enum exit_status authority_open(const struct invocation *call, struct authority **authority);
void authority_free(struct authority *authority); /* wipes the keys */

#define _cleanup_authority_ _cleanup_(cleanup_authority)

static inline void cleanup_authority(struct authority **authority)
{
	authority_free(*authority);
}

/* NULL: no host of that name, or it is revoked. */
json_t *authority_find(const struct authority *authority, const char *name);
const json_t *authority_hosts(const struct authority *authority);

/* Issues a certificate for `key`. `host` comes from authority_find(), or is NULL for a new host.
 * The certificate is recorded on disk before it is returned. */
enum exit_status authority_certify(struct authority *authority, json_t *host, const char *name,
				   const struct public_key *key, uint32_t roles,
				   struct certificate *certificate);
/* Returns the host's newest certificate. */
enum exit_status authority_certificate(const struct authority *authority, const json_t *host,
				       struct certificate *certificate);
/* Signs and saves the trust bundle after a change. */
enum exit_status authority_sign_trust_bundle(struct authority *authority);
/* Marks a host as revoked, for good. */
enum exit_status authority_mark_revoked(struct authority *authority, json_t *host);
/* Adds a key that signs from now on. Does not put it into the trust bundle. */
enum exit_status authority_add_key(struct authority *authority);

#endif
