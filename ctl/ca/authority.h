/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFWCTL_AUTHORITY_H
#define DFWCTL_AUTHORITY_H

#include "ops/cluster/cluster_log_records.h"
#include "ctl/ca/authority_records.h"
#include "ctl/cli/command.h"
#include "common/base/dict.h"
#include "sync/secure/invitation.h"

/*
 * The cluster's CA. It is stored in the instance's folder ca/, which only root can read:
 *
 *	ca.key		the secret keys; the first signs certificates, all sign the trust bundle
 *	hosts.json	the issued certificates, as struct ca_index
 *	trust-bundle	the newest signed list of CA keys and revocations, which all hosts get
 *
 * The functions print their errors, and return dfwctl's exit status.
 */

struct authority {
	const struct invocation *call;
	struct force force; /* that of `call` */
	char directory[4096];
	int lock;
	struct secret_key keys[TRUST_BUNDLE_KEYS];
	size_t nr_keys;
	struct arena arena;
	struct ca_index index;
	struct trust_bundle trust_bundle;
	bool daemon_answers;		      /* dfwsyncd has supplied the next five members */
	DICT_OF(struct certified_host) known; /* the hosts with a valid certificate, by id */
	DICT_OF(struct logged_host) records;  /* what the cluster log has about hosts, by id */
	/* This host has the seal: the entry that marked the end of the cluster log when the trust
	 * bundle was signed. */
	bool sealed;
	uint32_t writer;   /* the host that writes the policy; 0: unknown */
	uint32_t revoking; /* id of the host that this command revokes permanently, or 0 */
};

/* Creates a CA, with a trust bundle that trusts its key. Fails if a CA exists. */
enum exit_status authority_make(const struct invocation *call, struct authority **authority);
/* Creates a copy of the CA from a reusable invitation. Fails if a CA exists. */
enum exit_status authority_adopt(const struct invocation *call,
				 const struct invitation *invitation);
/* Opens and locks the CA, and updates it with the certificates and revocations that this host has
 * seen. */
enum exit_status authority_open(const struct invocation *call, struct authority **authority);
void authority_free(struct authority *authority); /* wipes the keys */

#define _cleanup_authority_ _cleanup_(cleanup_authority)

static inline void cleanup_authority(struct authority **authority)
{
	authority_free(*authority);
}

/* Returns the host of that name, or else of that id, that is not revoked; or NULL. */
struct ca_host *authority_find(const struct authority *authority, const char *name);
/* Like authority_find(), but among the revoked hosts that `cluster forget` has not removed. */
struct ca_host *authority_find_revoked(const struct authority *authority, const char *name);
/* Returns the host's element of `known`, or NULL. */
const struct certified_host *authority_known(const struct authority *authority,
					     const struct ca_host *host);
bool authority_revoked(const struct authority *authority, const struct ca_host *host);

/* Issues a certificate for `key`. `host` comes from authority_find(), or is NULL for a new host.
 * The certificate is recorded on disk before it is returned. */
enum exit_status authority_certify(struct authority *authority, struct ca_host *host,
				   const char *name, const struct public_key *key, uint32_t roles,
				   struct certificate *certificate);
/* Certifies the CA's own key for a reusable invitation, and reserves `nr` further host ids and
 * serials. */
enum exit_status authority_reserve(struct authority *authority, const char *name, uint32_t nr,
				   struct certificate *certificate);
/* Issues a new certificate with the key and roles of `previous`. authority_publish() sends it. */
enum exit_status authority_renew(struct authority *authority, struct ca_host *host,
				 const struct certificate *previous);
/* Decodes a certificate in base64. */
enum exit_status authority_certificate(const struct authority *authority, const char *text,
				       struct certificate *certificate);
/* Fails on a host that was restored from a backup and has not contacted another member yet: its CA
 * may be out of date, and must never undo a revocation (I2). --force waives this. */
enum exit_status authority_may_sign(struct authority *authority);
/* Signs and saves the trust bundle after a change. It records the current end of the cluster log,
 * so that revoked hosts cannot add later entries. */
enum exit_status authority_sign_trust_bundle(struct authority *authority);
/* Saves hosts.json, and puts the trust bundle and the renewed certificates into the cluster folder,
 * from where dfwsyncd distributes them. Records the hosts in the cluster log. */
enum exit_status authority_publish(struct authority *authority);
/* Turns the result of trust_bundle_revoke() or trust_bundle_forget() into an exit status, and
 * prints any error. */
enum exit_status authority_revocation(int r);
/* Adds a key that signs from now on. Does not put it into the trust bundle. */
enum exit_status authority_add_key(struct authority *authority);

#endif
