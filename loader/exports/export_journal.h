/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_EXPORT_JOURNAL_H
#define DFW_LOADER_EXPORT_JOURNAL_H

/*
 * Carries the state of exports.sock from one dfwd to the next, even after a crash: its kept events
 * and the reported counts of flows. Each change is appended to a file in the run directory, by one
 * write, before its event is published. A file that has grown is replaced by the present state.
 */

#include <limits.h>

#include "loader/state/kept_events.h"
#include "loader/exports/reported_flows.h"

/* A round, or a vport that leaves, makes a record of each flow at once, far faster than an exporter
 * reads. So many events are kept for it: twice the default `max-flows`. */
#define EXPORTS_BURST 131072

struct export_state {
	uint64_t sequence; /* the number of the last event */
	uint64_t begin_ns; /* since when events are recorded, CLOCK_MONOTONIC; 0: they are not */
	struct kept_events *kept; /* may be NULL */
	struct reported_flows flows;
};

struct export_journal {
	char path[PATH_MAX];
	int fd; /* -1: nothing is appended until the next rewrite */
	size_t appended_bytes, rewritten_bytes;
};

/* Adds an event to the kept ones, see kept_events_add(). */
void export_state_keep(struct export_state *state, uint64_t sequence, uint32_t slot,
		       const char *text);
/* Adds the file's content to an empty state. Stops at a record that is incomplete or invalid. */
void export_journal_read(const struct export_journal *journal, struct export_state *state);
/* Replaces the file by the state. Returns 0 or a negative errno. */
int export_journal_rewrite(struct export_journal *journal, const struct export_state *state);
/* Appends a flow's change and the text of the event state->sequence. Either may be NULL. After an
 * error the file is removed, since outdated counts would be reported again. */
void export_journal_append(struct export_journal *journal, const struct export_state *state,
			   const struct reported_flow *change, uint32_t slot, const char *text);
/* Whether the file lacks changes, or has grown to more than twice its needed size. */
bool export_journal_needs_rewrite(const struct export_journal *journal);

#endif
