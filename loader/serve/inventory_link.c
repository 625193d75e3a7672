// SPDX-License-Identifier: GPL-2.0
/* Serves the requests by which dfwsyncd and other hosts exchange the inventory with this one. */
#include <inttypes.h>

#include "loader/serve/dfwd.h"
#include "loader/serve/request.h"
#include "loader/vms/inventory_intake.h"

#define FETCH_BYTES (512 << 10) /* further commands wait for the next entry */

/* A host that joins brings the records of its VMs along. The cluster's machines replace its own,
 * as the cluster's policy does. */
static int note_cluster(struct db *db, struct arena *arena, const struct inventory_opening *opening)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct inventory_log known;
	bool is_new;
	int r;

	state_get(db, SETTING_INVENTORY_LOG, inventory_log, arena, &known);
	is_new = !streq(known.cluster, opening->log.cluster);
	if (!is_new && !opening->is_lost && streq(known.host, opening->log.host))
		return 0;
	r = db_begin(db, DB_URGENT, &transaction);
	if (r < 0)
		return r;
	if (is_new ? opening->founds : opening->is_lost)
		saved_facts_mark(db, "", false);
	else if (is_new)
		saved_facts_mark(db, INDEX_MACHINE, true);
	state_set(db, SETTING_INVENTORY_LOG, inventory_log, &opening->log);
	return db_commit(&transaction);
}

static int open_inventory(const struct dfwd_request *request, struct arena *arena,
			  const struct inventory_opening *opening, struct inventory_digest *result)
{
	struct db *db = request->d->instance.db;
	_cleanup_query_ struct db_query query = {};
	const int r = note_cluster(db, arena, opening);

	if (r < 0)
		return r;
	query = saved_facts_all(db);
	for (;;) {
		_cleanup_arena_ struct arena scratch = {};
		struct facts facts;

		if (!saved_facts_next(&query, &scratch, &facts))
			return query.error;
		*list_push(arena, &result->records) = (struct string_entry){
			arena_strdup(arena, facts.items->record),
			arena_printf(arena, "%" PRIx64, facts_hash_logged(&facts))};
	}
}
DFWD_SERVES(link_inventory_open, open_inventory);

static int take_logged(const struct dfwd_request *request, struct arena *arena,
		       const struct inventory_delivery *delivery, struct inventory_receipt *result)
{
	return inventory_take_logged(&request->d->editor, arena, delivery, &result->error);
}
DFWD_SERVES(link_inventory, take_logged);

/* A power failure may undo this. The facts are then sent again, which changes nothing. */
static int note_sent(struct db *db, const struct inventory_fetch *fetch)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	_cleanup_dict_ struct string_set refused = {};
	const int r = db_begin(db, DB_URGENT | DB_LEAVES_HALF | DB_NO_SYNC, &transaction);

	if (r < 0)
		return r;
	list_for_each (id, &fetch->refused)
		string_set_add(&refused, *id);
	if (fetch->retries)
		saved_facts_retry(db);
	if (fetch->sent)
		saved_facts_sent(db, fetch->sent, &refused);
	return db_commit(&transaction);
}

static int fetch_unsent(const struct dfwd_request *request, struct arena *arena,
			const struct inventory_fetch *fetch, struct unsent_facts *result)
{
	struct db *db = request->d->instance.db;
	struct facts facts = {};

	if (fetch->sent || fetch->retries) {
		const int r = note_sent(db, fetch);

		if (r < 0)
			return r;
	}
	result->serial = saved_facts_unsent(db, arena, FETCH_BYTES, &facts);
	result->facts = facts_format(arena, &facts);
	return 0;
}
DFWD_SERVES(link_inventory_fetch, fetch_unsent);

static int take_submitted(const struct dfwd_request *request, struct arena *arena,
			  const struct submitted_facts *submitted, struct refused_records *result)
{
	struct facts facts = {};
	int r;

	if (!request->reply->from)
		return fail_invalid("only another host can submit facts");
	r = facts_parse_packed(arena, submitted->packed, &facts);
	if (r < 0)
		return r;
	return inventory_take_submitted(&request->d->editor, arena, request->reply->from, &facts,
					&result->refused);
}
DFWD_SERVES(inventory_submit, take_submitted);
