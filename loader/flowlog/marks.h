/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_MARKS_H
#define DFW_LOADER_MARKS_H

/*
 * Where the scans stood at a write of the flow log, so that the next dfwd can continue there, also
 * after a crash. The database has the marks, but not their logged flows: those are many, and of no
 * use after a boot, so they go to a file in the run directory.
 */

#include <dfw/maps.h>

#include "loader/flowlog/logged_flows.h"

#define MARKED_FLOWS_FILE "flows.logged"

struct scan_marks {
	uint64_t until_ns;
	uint64_t events_lost; /* the datapath's count of lost events */
	uint64_t salt;	      /* of the ids of the logged flows */
	struct scan_mark {
		uint8_t uuid[16];
		uint64_t begun; /* the datapath's count of the flows before `until_ns` */
		struct logged_flows flows;
	} slots[DFW_MAX_VPORTS];
};

/* Writes the salt and the logged flows. Returns 0 or a negative errno. */
int scan_marks_write_flows(const struct scan_marks *marks, const char *path);
/* Adds them to the marks that the database has. Returns 0 or a negative errno, and then adds none.
 * -ESTALE: the file belongs to other marks. */
int scan_marks_read_flows(struct scan_marks *marks, const char *path);
/* Accepts NULL. */
void scan_marks_free(struct scan_marks *marks);

#endif
