/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_SYNC_DB_H
#define DFW_SYNC_DB_H

/* sync.db is the SQLite database in which dfwsyncd keeps its state; sync_db.c lists the tables.
 * Apart from that daemon, only `dfwctl backup` and `dfwctl restore` open it. */

#include "common/system/db.h"

#define SYNC_DB_FILE "sync/sync.db" /* in the state directory */

extern const struct db_format sync_db_format;

/* The rows of the table `settings`. */
enum sync_setting {
	SYNC_INCARNATION, /* how often dfwsyncd has started */
	/* the version of the last entry that this host has gossiped to the others */
	SYNC_PUBLISHED,
	SYNC_LOG_APPLIED, /* dfwd has applied the cluster log's group changes up to this row */
	/* The cluster log entry that names the last valid decisions of hosts being revoked. It is
	 * kept until the CA has signed their revocation. */
	SYNC_NEXT_SEAL,
	SYNC_PEERS,	    /* string_list: addresses of other hosts, as seeds for the next start */
	SYNC_REGISTRY_HOST, /* the id of the host that has written the table `registry` */
	SYNC_REGISTRY_WHOLE, /* 1 if that table has all hosts that this one has ever known */
	SYNC_TRUST_BUNDLE,   /* the last trust bundle that could not be written to its file */
	SYNC_TRUST_RIVALS,   /* the rivals of that bundle */
};

/* Stores a setting in a transaction of `mode`. Returns 0, or an error of <db.h>. */
int sync_db_set(struct db *db, unsigned int mode, enum sync_setting setting, struct db_value value);
/* Returns a query that has the setting's value as its only row, or no row. */
struct db_query sync_db_get(struct db *db, enum sync_setting setting);
/* Returns a setting that is a number; 0 if it is missing or cannot be read. */
uint64_t sync_db_number(struct db *db, enum sync_setting setting);

#endif
