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
 *			"serial", "roles", "certificate"}]}: every host ever certified,
 *			so that no id or serial is given twice
 *	trust bundle	the newest trust bundle
 *
 * Further members of hosts.json; see "Identity" in docs/sync-design.md:
 *
 *	place		when ca.key was made on this disk; a copy has another time
 *	holder		the id of the host that has the CA
 *	copied		true: the next new host skips ids (I1)
 *	restored	true: the holder was restored, and has met no other host since (I2)
 *	hosts[].join_by	the deadline of an invitation that has not been used (I6)
 *	hosts[].renewed	true: dfwsyncd hands the certificate to its host
 *	hosts[].missed	the number of runs of `cluster renew` since the host was alive (I5)
 *
 * The functions complain, and return dfwctl's exit status.
 */

#define DAY_S		     86400
#define CERTIFICATE_LIFETIME (365LL * DAY_S)

struct authority {
	const struct invocation *call;
	char directory[4096];
	int lock;
	struct secret_key keys[TRUST_BUNDLE_KEYS];
	size_t nr_keys;
	json_t *hosts; /* hosts.json */
	struct trust_bundle trust_bundle;
	/* The hosts that dfwsyncd knows with a valid certificate: {"ID": {"certificate", "alive",
	 * "address"}}. NULL: it does not answer. */
	json_t *known;
	json_t *records;   /* the cluster log's entries for hosts, by their ids (I8) */
	bool sealed;	   /* this host has the seal of its trust bundle (L8) */
	uint32_t writer;   /* the policy's writer; 0: unknown */
	uint32_t revoking; /* the host that this command revokes for good */
};

/* Creates a CA, with a trust bundle that trusts its key. Fails if a CA exists. */
enum exit_status authority_make(const struct invocation *call, struct authority **authority);
/* Opens and locks the CA. It first learns the hosts and revocations that this host knows. */
enum exit_status authority_open(const struct invocation *call, struct authority **authority);
void authority_free(struct authority *authority); /* wipes the keys */

#define _cleanup_authority_ _cleanup_(cleanup_authority)

static inline void cleanup_authority(struct authority **authority)
{
	authority_free(*authority);
}

/* Returns the host of that name, or else of that id, that is not revoked; or NULL. */
json_t *authority_find(const struct authority *authority, const char *name);
/* Like authority_find(), among the revoked hosts that are not forgotten. */
json_t *authority_find_revoked(const struct authority *authority, const char *name);
/* Returns the host's element of `known`, or NULL. */
const json_t *authority_known(const struct authority *authority, const json_t *host);
bool authority_revoked(const struct authority *authority, const json_t *host);
const json_t *authority_hosts(const struct authority *authority);

/* Issues a certificate for `key`. `host` comes from authority_find(), or is NULL for a new host.
 * The certificate is recorded on disk before it is returned. */
enum exit_status authority_certify(struct authority *authority, json_t *host, const char *name,
				   const struct public_key *key, uint32_t roles,
				   struct certificate *certificate);
/* Certifies the key and roles of `previous` again. authority_publish() sends it on its way. */
enum exit_status authority_renew(struct authority *authority, json_t *host,
				 const struct certificate *previous);
/* Returns the newest certificate of an element of authority_hosts(), or that of one of `known`. */
enum exit_status authority_certificate(const struct authority *authority, const json_t *host,
				       struct certificate *certificate);
/* Fails on a host that was restored and has met no other, unless --force is given (I2). */
enum exit_status authority_may_sign(const struct authority *authority);
/* Seals the cluster log, and signs and saves the trust bundle after a change. */
enum exit_status authority_sign_trust_bundle(struct authority *authority);
/* Saves hosts.json, and puts the trust bundle and the renewed certificates into the cluster folder.
 * dfwsyncd hands them on. Records the hosts in the cluster log. */
enum exit_status authority_publish(struct authority *authority);
/* Explains the result of trust_bundle_revoke() or trust_bundle_forget(). */
enum exit_status authority_revocation(int r);
/* Adds a key that signs from now on. Does not put it into the trust bundle. */
enum exit_status authority_add_key(struct authority *authority);

#endif
