// SPDX-License-Identifier: GPL-2.0
/* Counts the unanswered attempts of a table by their ends. */
#include "common/base/util.h"
#include "ctl/cli/probe_rows.h"

#define ROWS_PER_PATH 5

bool probe_rows_admit(struct probe_rows *rows, const char *from, const char *to, const char *proto)
{
	_cleanup_arena_ struct arena arena = {};
	const char *path = arena_printf(&arena, "%s\n%s\n%s", string_or(from, ""),
					string_or(to, ""), string_or(proto, ""));
	size_t *nr = dict_ensure(&rows->by_path, path, free);

	if (++*nr <= ROWS_PER_PATH)
		return true;
	rows->nr_left_out++;
	return false;
}

void probe_rows_finish(struct probe_rows *rows)
{
	if (rows->nr_left_out)
		printf("and %zu more unanswered attempts between these ends, as of a port scan; -j "
		       "lists them\n",
		       rows->nr_left_out);
	dict_clear(&rows->by_path);
}
