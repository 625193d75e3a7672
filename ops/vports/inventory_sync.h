/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_OPS_INVENTORY_SYNC_H
#define DFW_OPS_INVENTORY_SYNC_H

/* The requests that take the facts of the inventory from the dfwd that has written them, through
 * the cluster log, to every other. Texts of facts are as in libdfw/model/vports/facts.h. */

#include "libdfw/store/facts.h"
#include "ops/groups/changes.h"

/* ---- From dfwsyncd to dfwd ------------------------------------------------------------------- */

#define INVENTORY_OPENING_FIELDS(F)                                                               \
	F(inventory_log, log, OPERATOR, "", .embedded = true)                                     \
	F(boolean, founds, OPERATOR, "if the cluster is new to dfwd, it begins with its records") \
	F(boolean, is_lost, OPERATOR, "if it is not, its log has lost them")
RECORD_DECLARE(inventory_opening, INVENTORY_OPENING_FIELDS);

#define INVENTORY_DIGEST_FIELDS(F) \
	F(string_map, records, OPERATOR, "by id: the hash of the facts that came from the log")
RECORD_DECLARE(inventory_digest, INVENTORY_DIGEST_FIELDS);
OPERATION_DECLARE(link_inventory_open, inventory_opening, inventory_digest);

#define INVENTORY_IS_FULL                                                                       \
	"the inventory has used up its share of the cluster log, and takes no new record: see " \
	"`dfwctl vm list --gone`, and run `dfwctl vm forget` or `dfwctl machine del`"

#define INVENTORY_DELIVERY_FIELDS(F)                                                    \
	F(string_list, records, OPERATOR, "their ids, sorted")                          \
	F(string, facts, OPERATOR, "all that the cluster log has of them")              \
	F(boolean, is_whole, OPERATOR, "the log is complete, so what it lacks is void") \
	F(boolean, is_full, OPERATOR, "the log takes no new record")
RECORD_DECLARE(inventory_delivery, INVENTORY_DELIVERY_FIELDS);

#define INVENTORY_RECEIPT_FIELDS(F) \
	F(optional_string, error, OPERATOR, "why a change that is saved is not in force")
RECORD_DECLARE(inventory_receipt, INVENTORY_RECEIPT_FIELDS);
OPERATION_DECLARE(link_inventory, inventory_delivery, inventory_receipt);

#define INVENTORY_FETCH_FIELDS(F)                                               \
	F(i64, sent, OPERATOR, "the serial number of the last answer, or 0")    \
	F(string_list, refused, OPERATOR, "its records that were not accepted") \
	F(boolean, retries, OPERATOR, "offer all refused records again")
RECORD_DECLARE(inventory_fetch, INVENTORY_FETCH_FIELDS);

#define UNSENT_FACTS_FIELDS(F)                                            \
	F(i64, serial, OPERATOR, "of the last command; 0: there is none") \
	F(string, facts, OPERATOR, "of whole commands")
RECORD_DECLARE(unsent_facts, UNSENT_FACTS_FIELDS);
OPERATION_DECLARE(link_inventory_fetch, inventory_fetch, unsent_facts);

/* dfwd's notice that it has unsent facts. */
OPERATION_DECLARE(link_inventory_unsent, empty, empty);

/* ---- From a host without the operator role to one that has it -------------------------------- */

#define SUBMITTED_FACTS_FIELDS(F) F(string, packed, OPERATOR, "the facts", .required = true)
RECORD_DECLARE(submitted_facts, SUBMITTED_FACTS_FIELDS);

#define REFUSED_RECORDS_FIELDS(F) \
	F(string_list, refused, OPERATOR, "the records for which the sender cannot speak")
RECORD_DECLARE(refused_records, REFUSED_RECORDS_FIELDS);
OPERATION_DECLARE(inventory_submit, submitted_facts, refused_records);

/* ---- For commands ---------------------------------------------------------------------------- */

/* Fails unless this host may change the records of other hosts' VMs, and of machines outside. */
OPERATION_DECLARE(inventory_may_decide, empty, empty);

#define AWAITED_FACT_FIELDS(F) F(string, fact, OPERATOR, "any of a command", .required = true)
RECORD_DECLARE(awaited_fact, AWAITED_FACT_FIELDS);

#define FACT_PROGRESS_FIELDS(F)                                           \
	F(boolean, pending, OPERATOR, "the host does not enforce it yet") \
	F(boolean, dfwd_silent, OPERATOR, "its dfwd does not answer", .omit_empty = true)
RECORD_DECLARE(fact_progress, FACT_PROGRESS_FIELDS);
OPERATION_DECLARE(inventory_await, awaited_fact, fact_progress);
/* Like inventory-await, for the `awaited` of a quarantine_result. */
OPERATION_DECLARE(quarantine_await, awaited_fact, fact_progress);

/* A command that has changed the inventory. */
struct inventory_change {
	const char *fact; /* any of its facts; NULL: it has none */
	size_t nr_records;
	bool has_machines;
	struct string_list owners;     /* the other hosts that have its VMs */
	const struct operation *await; /* in place of inventory-await, with the same records */
};

/* Waits until the live hosts enforce the change, for a few seconds at most. The context's reply
 * names the others as missing if they are owners, or if machines have changed. Returns the rest of
 * them, each with the reason. */
struct string_map inventory_wait(const struct dfw_context *context, struct arena *arena,
				 const struct inventory_change *change);

#endif
