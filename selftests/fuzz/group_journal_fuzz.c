// SPDX-License-Identifier: GPL-2.0
/* Fuzzes the journal of the members of groups. It must either be refused, or give sorted lists. A
 * change that is appended to it must be read back, beside the same other members. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "addr.h"
#include "api/model/group_members.h"
#include "file.h"
#include "log.h"
#include "util.h"

static void check_same(const struct group_members *one, const struct group_members *other)
{
	size_t nr = 0;

	for (size_t i = 0; i < one->nr_groups; i++) {
		const struct prefix_list *list = &one->groups[i].list;

		for (size_t k = 0; k < list->nr; k++, nr++) {
			const struct group_prefix *item = &list->items[k];
			const struct group_prefix *twin =
				members_lookup(other, one->groups[i].name, item);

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

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	_cleanup_close_ int file = memfd_create("journal", MFD_CLOEXEC);
	_cleanup_(members_close) struct group_members members = {}, again = {};
	struct group_prefix member = {.until = (uint32_t)bytes / 2 % 3};
	const struct prefix_list change = {.items = &member, .nr = 1};
	char path[64];

	log_set_level(LOG_CRIT);
	snprintf(path, sizeof(path), "/proc/self/fd/%d", file);
	if (file < 0 || write_all(file, (const char *)data, bytes) < 0 ||
	    prefix_parse("10.0.0.1", &member.address, &member.bits) < 0)
		abort();
	if (members_open(&members, path) < 0)
		return 0;
	if (members_change(&members, "web", &change, bytes % 2) < 0 ||
	    members_read(&again, path) < 0)
		abort();
	check_same(&members, &again);
	check_same(&again, &members);
	return 0;
}
