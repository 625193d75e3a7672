/* SPDX-License-Identifier: GPL-2.0 */
#ifndef SYNC_DAEMON_INVENTORY_H
#define SYNC_DAEMON_INVENTORY_H

/* The inventory in the cluster log. See "The inventory" in docs/dev/sync-design.md. */

#include "sync/daemon/log/fact_index.h"

struct syncd;

enum inventory_step { INVENTORY_CLOSED, INVENTORY_OPENING, INVENTORY_OPEN };

struct logged_inventory {
	struct fact_index index;
	uint64_t indexed_at; /* the log's `record_changes` when the index was last updated, + 1 */
	bool has_had_entries;
	char unreadable[200]; /* the complaint about an entry that cannot be read, or "" */
	bool has_old_facts;   /* entries of release 0.8 may have facts that no other entry has */
	enum inventory_step step; /* with the dfwd that is connected */
	bool is_lost;		  /* the log lacks all records, so dfwd must offer them again */

	/* From the log to dfwd. The sets have ids of records. */
	struct {
		struct string_set unsent;
		struct string_set pending;  /* in the request that is under way */
		struct string_set unproven; /* sent while the log may have been incomplete */
		bool is_whole;		    /* that request says that it is complete */
		int64_t retry_ms;
		char error[200];   /* why dfwd has not taken them; "": it has */
		char warning[200]; /* why it has not enforced the last ones */
	} in;

	/* From dfwd to the log. */
	struct {
		bool is_due, is_busy;
		int64_t serial;	 /* of the facts that are being handed on */
		int64_t sent;	 /* of those that dfwd is to be told of; 0: none */
		json_t *refused; /* the ids of their records that were not accepted, or NULL */
		int64_t retry_ms, offer_again_ms;
		uint32_t attempts;
		char error[200]; /* why the facts cannot be handed on */
	} out;
};

/* Called once per event loop iteration. */
void inventory_log_turn(struct syncd *d);
/* Call it when a dfwd has connected. */
void inventory_log_restart(struct syncd *d);
void inventory_log_stop(struct syncd *d);
/* Returns why this host's inventory differs from the cluster's, or NULL. */
const char *inventory_log_error(const struct syncd *d);

#endif
