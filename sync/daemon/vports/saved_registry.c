// SPDX-License-Identifier: GPL-2.0
/* Saves other hosts' registry entries, so that they are known at once after a restart.
 *
 * The entries are saved in a table of sync.db, in batches called frames. */
#include <sodium.h>

#include "common/base/log.h"
#include "sync/daemon/daemon.h"

#define SLACK_BYTES (256U << 10)
#define REFILL_MS   10000 /* time after the start by which every live host has been heard */
#define RETRY_MS    10000 /* after a failed write */

/* Each saved frame ends with a MAC under the host's secret key (keyed BLAKE2b, RFC 7693). It proves
 * that this host has verified the frame's signatures, which would take most of a start's time. */
#define MAC_BYTES 32

static void compute_frame_mac(const struct syncd *d, const uint8_t *frame, size_t nr,
			      uint8_t mac[MAC_BYTES])
{
	static const uint8_t purpose[crypto_generichash_blake2b_PERSONALBYTES] = "dfw registry 1";

	crypto_generichash_blake2b_salt_personal(mac, MAC_BYTES, frame, nr,
						 d->cluster.identity->secret.bytes, SECRET_BYTES,
						 NULL, purpose);
}

/* Returns 0, or a negative errno if an entry is damaged or its certificate is refused. After a
 * change of the host's key the MAC differs, and each signature is verified again. */
static int load_frame(struct syncd *d, const uint8_t *frame, size_t bytes)
{
	uint8_t mac[MAC_BYTES];
	int r;

	if (bytes < MAC_BYTES || bytes > WIRE_FRAME + MAC_BYTES)
		return -EBADMSG;
	bytes -= MAC_BYTES;
	compute_frame_mac(d, frame, bytes, mac);
	d->signatures.reloading = sodium_memcmp(mac, frame + bytes, MAC_BYTES) == 0;
	r = sync_load(d->cluster.sync, frame, bytes);
	d->signatures.reloading = false;
	return r;
}

void saved_registry_open(struct syncd *d)
{
	struct saved_registry *saved = &d->saved_registry;
	_cleanup_query_ struct db_query query =
		db_query(d->disk.db, "SELECT frame FROM registry ORDER BY id");

	*saved = (struct saved_registry){
		.open = true,
		.whole_ms = d->loop.now_ms + REFILL_MS,
		.errors = saved->errors,
	};
	if (sync_db_number(d->disk.db, SYNC_REGISTRY_HOST) != d->cluster.host)
		return;
	saved->whole = sync_db_number(d->disk.db, SYNC_REGISTRY_WHOLE);
	while (db_next(&query)) {
		size_t nr;
		const void *frame = db_blob(&query, 0, &nr);

		if (load_frame(d, frame, nr) < 0)
			saved->whole = false;
	}
	if (query.error < 0) {
		saved->whole = false;
		saved->errors++;
		log_errno(query.error, "the registry is refilled from other hosts");
	}
}

/* Saves without fsync, which could delay a VM that is paused for a migration. disk_turn() syncs
 * later. Any change may take a right from a vport, so a full disk does not prevent it. */
static int save_changes(struct syncd *d, bool became_whole)
{
	_cleanup_transaction_ struct db_transaction transaction = {};
	struct saved_registry *saved = &d->saved_registry;
	const bool compacts = saved->bytes >= saved->compact_at;
	struct db *db = d->disk.db;
	uint8_t frame[WIRE_FRAME + MAC_BYTES];
	size_t nr = sync_save(d->cluster.sync, compacts, frame);
	int r;

	if (nr == 0 && !compacts && !became_whole)
		return 0;
	r = db_begin(db, DB_NO_SYNC | DB_URGENT | DB_LEAVES_HALF, &transaction);
	if (r < 0)
		return r;
	if (compacts) {
		db_run(db, "DELETE FROM registry");
		sync_db_set(db, DB_NO_SYNC, SYNC_REGISTRY_HOST, DB_INT(d->cluster.host));
		saved->bytes = 0;
	}
	for (; nr > 0; nr = sync_save(d->cluster.sync, false, frame)) {
		compute_frame_mac(d, frame, nr, frame + nr);
		db_run(db, "INSERT INTO registry (frame) VALUES (?)",
		       DB_BLOB(frame, nr + MAC_BYTES));
		saved->bytes += nr;
	}
	if (compacts)
		saved->compact_at = 2 * saved->bytes + SLACK_BYTES;
	sync_db_set(db, DB_NO_SYNC, SYNC_REGISTRY_WHOLE, DB_INT(saved->whole));
	d->disk.unsynced = true;
	return db_commit(&transaction);
}

/* Whether the registry has been rebuilt from the other hosts. A host that knows of no other is a
 * cluster of one. */
static bool is_refilled(const struct syncd *d)
{
	return d->loop.now_ms >= d->saved_registry.whole_ms &&
	       (sync_in_step(d->cluster.sync) ||
		(!d->cluster.config.nr_seeds && sync_alive(d->cluster.sync) == 1));
}

void saved_registry_turn(struct syncd *d)
{
	struct saved_registry *saved = &d->saved_registry;
	bool became_whole;
	int r;

	if (!saved->open)
		return;
	became_whole = !saved->whole && is_refilled(d);
	if (became_whole) {
		saved->whole = true;
		remote_resend(d);
	}
	if (d->loop.now_ms < saved->retry_ms)
		return;
	saved->retry_ms = 0;
	r = save_changes(d, became_whole);
	if (r == 0)
		return;
	/* The table misses changes from now on, so the next start must not rely on it. */
	sync_db_set(d->disk.db, DB_URGENT | DB_NO_SYNC, SYNC_REGISTRY_WHOLE, DB_INT(false));
	saved->compact_at = 0;
	saved->errors++;
	saved->retry_ms = d->loop.now_ms + RETRY_MS;
	log_errno(r, "cannot save the registry");
}

void saved_registry_close(struct syncd *d)
{
	d->saved_registry.open = false;
}
