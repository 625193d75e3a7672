/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_MODEL_IDENTITY_H
#define DFW_MODEL_IDENTITY_H

/* Decides whether a guest or a row of an import is a VM that dfw knows. The table is in
 * docs/concepts/identity.md. */

#include "common/encoding/record.h"

/* What tells a VM from others. A member that is unknown is NULL or empty. */
struct identity {
	const char *id; /* as in vm.h; a machine outside has none */
	bool id_lasts;	/* its platform gives the id to no other guest */
	const char *uuid;
	struct string_list macs;
	const char *name;
	/* Stands for the tenants who can choose its UUID, MACs and name. NULL: no tenant can. */
	const char *owners;
};

/* Where the known VM is now. */
enum presence : uint8_t {
	PRESENCE_GONE,	  /* no host has a vport of it */
	PRESENCE_LOST,	  /* only a host that is down has one, so it may still run */
	PRESENCE_DEFINED, /* a live host has one */
	/* It runs on a live host, and the guest in question runs too, without migrating. */
	PRESENCE_RUNS_TOO,
};

enum identity_verdict : uint8_t {
	IDENTITY_STRANGER, /* it gets nothing of the known VM */
	IDENTITY_DOUBTFUL, /* it gets that VM's denials and its quarantine, but no rights */
	IDENTITY_COPY,	   /* likewise, and the known VM exists beside it */
	IDENTITY_SAME,	   /* it gets that VM's record */
};

/* Judges who `seen` is. UUIDs and MACs are compared regardless of case. */
[[nodiscard]] enum identity_verdict identity_judge(const struct identity *known,
						   enum presence presence,
						   const struct identity *seen);

/* Returns a UUID in lower case, or NULL for a text that is none or tells no VM from another. */
const char *identity_uuid(struct arena *arena, const char *text);

#endif
