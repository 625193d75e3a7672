// SPDX-License-Identifier: GPL-2.0
/* Fuzzes a chunk of a group's members in state.db. It must either be refused, or give a sorted
 * list. A change to it must be read back, beside the same other members. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/addr.h"
#include "libdfw/store/members.h"
#include "common/base/file.h"
#include "common/base/log.h"
#include "common/base/util.h"

static void check_same(const struct group_members *one, const struct group_members *other)
{
	size_t nr = 0;

	for (size_t i = 0; i < one->nr_groups; i++) {
		_cleanup_prefixes_ struct prefix_list all =
			packed_list_unpack(&one->groups[i].list);
		struct packed_cursor cursor = {
			.list = group_members_of(other, one->groups[i].name)};
		const struct prefix_list *list = &all;

		for (size_t k = 0; k < list->nr; k++, nr++) {
			const struct group_prefix *item = &list->items[k];
			const struct group_prefix *twin = packed_find(&cursor, item);

			if (item->bits > DFW_ADDR_BITS ||
			    prefix_list_seek(list, &(size_t){0}, item) != item || !twin ||
			    twin->until != item->until ||
			    (item->until && (!one->next_end || one->next_end > item->until)))
				abort();
		}
	}
	if (nr != one->nr || nr != other->nr)
		abort();
}

/* Returns an empty database in memory. */
static struct db *make_database(void)
{
	char directory[] = "/tmp/dfw-fuzz-XXXXXX";
	struct db *file, *copy;

	if (!mkdtemp(directory) || state_db_open(directory, &file) < 0 ||
	    db_backup(file, &copy) < 0)
		abort();
	db_close(&file);
	directory_remove(directory);
	return copy;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	static struct db *db;
	_cleanup_(group_members_close) struct group_members members = {}, again = {};
	struct group_prefix member = {.until = (uint32_t)bytes / 2 % 3};
	const struct prefix_list change = {.items = &member, .nr = 1};

	log_set_level(LOG_CRIT);
	if (!db)
		db = make_database();
	if (db_run(db, "DELETE FROM members") < 0 ||
	    db_run(db, "INSERT INTO members VALUES ('web', x'00', ?)", DB_BLOB(data, bytes)) < 0 ||
	    prefix_parse("10.0.0.1", &member.address, &member.bits) < 0)
		abort();
	if (saved_members_read(db, &members) < 0)
		return 0;
	group_members_change(&members, "web", &change, bytes % 2);
	if (saved_members_change(db, DB_WRITE, "web", &change, bytes % 2) < 0 ||
	    saved_members_read(db, &again) < 0)
		abort();
	check_same(&members, &again);
	check_same(&again, &members);
	return 0;
}
