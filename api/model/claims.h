/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CLAIMS_H
#define DFW_CLAIMS_H

/*
 * Decides which vport a name or an address counts for, if several vports of a cluster claim it. The
 * result depends on the vports alone, so all hosts reach the same once no claim is fresh. See A1-A7
 * in docs/sync-design.md.
 */

#include "remote_list.h"

#define DOUBT_TEXT "no group's allowance and every group's denial"

/* A vport's loss against another one. */
enum loss {
	LOSS_NONE,
	LOSS_ADDRESS,  /* the address counts for the rival */
	LOSS_DOUBT,    /* the address counts for neither */
	LOSS_LATE,     /* the rival's VM had the address first, and this VM is blocked */
	LOSS_NAME,     /* the rival has the name, and all addresses of this vport are in doubt */
	LOSS_RESERVED, /* no operator has granted its claims; it is its own rival */
};

struct claimant {
	/* claims_settle() sets `doubted` and `ceded`. */
	struct policy_vport *vport;
	struct remote_vport *remote; /* NULL: a vport of this host */
	struct remote_vport *entry;  /* `remote`, or the list's entry for a vport of this host */
	const uint8_t *uuid;
	const char *share;
	uint64_t epoch;
	size_t nr_learned;
	enum standing standing;

	bool shut;		 /* it has LOSS_LATE, perhaps beside a worse loss */
	uint32_t ceded_prefixes; /* like vport->ceded, for shared addresses */
	/* The worst loss. `address` is not set for LOSS_NAME. */
	enum loss loss;
	const struct claimant *rival;
	const struct dfw_addr *address;
};

/* Returns whether the vport has a name, a tag or an address of the group POLICY_RESERVED, or
 * -ENOMEM. The policy may be NULL. */
int vport_is_reserved(const struct policy *policy, const struct policy_vport *vport);

/* Returns the grant that covers the vport of this JSON form. NULL: no memory. */
json_t *vport_grant(const json_t *vport);

/* Returns whether a plain host's vport has anything reserved without a grant, or -ENOMEM. */
int remote_lacks_grant(const struct remote_vport *remote, const struct policy *policy);

/* Lets a vport of another host lose all its claims if it has anything reserved without a grant.
 * Call it before claims_settle(). Returns 0 or -ENOMEM. */
int claimant_check_grant(struct claimant *claimant, const struct policy *policy);

/* Settles all claims. Addresses that count for no claimant are appended to `doubted`, which needs
 * an element for each claim of a vport with several spaces, and for every second other claim. A
 * remote vport whose name is taken gets its alias. Returns the number of claims that meet another
 * one, or -ENOMEM. */
int claims_settle(struct claimant *claimants, size_t nr, struct space_address *doubted,
		  size_t *nr_doubted);

/* Returns the records that the settled claims need (A7), as an object. A key is the uuid of a late
 * vport, or the name of a host with too many of them. Its value names that host.
 * NULL: no memory. */
json_t *claims_late(struct remote_vports *remote);

/* Whether a VM that has learned an address must give it up, if this vport was given it (A5). */
bool remote_overrules(const struct remote_vport *remote, const struct policy *policy);

/* Returns a sentence that names the vport's loss and its consequence; NULL: nothing. Its rival
 * must be remote. */
json_t *claimant_loss_text(const struct claimant *claimant);

#endif
