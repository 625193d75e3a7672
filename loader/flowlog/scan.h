/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_SCAN_H
#define DFW_LOADER_SCAN_H

/*
 * A scan reads the flow tables of all vports, and adds new flows and byte deltas to a batch. So the
 * datapath need not send an event for each flow. By default an ended flow stays in its table for 30
 * s or more, and scans come much more often. A flow counts in the one scan whose time includes its
 * start. The datapath counts all new flows, so the number of those that no scan has seen is known,
 * also after a restart. A byte counts on the host that has passed it: see logged_flows.h.
 *
 * Some scans are also rounds, which feed the exporters: see rounds.h.
 */

#include "libdfw/pins/flow_table.h"
#include "loader/flowlog/batch.h"
#include "loader/flowlog/marks.h"
#include "loader/flowlog/rounds.h"

#define SCAN_LOSS_SOURCE "flow history" /* for lost_records_note() */

struct event_view;

struct scan {
	const struct realised *realised;
	struct batch *batch;
	bool logs; /* false: the flow log is off, and all scans are rounds */
	bool is_round;
	struct flow_round round; /* the latest */
	uint64_t since_ns;	 /* the previous dfwd has counted the flows before this time */
	uint64_t until_ns;	 /* this scan counts the flows that began before this time */
	uint64_t done_ns;	 /* `until_ns` of the last scan that is complete, or 0 */
	uint64_t salt;		 /* for logged_flow_id() */
	uint64_t
		nr_untold; /* how often the last bytes of flows were missed; the caller resets it */
	struct vport_scan *vport_scan;
	uint32_t slot;		  /* the current vport's slot; DFW_MAX_VPORTS: the scan is over */
	uint32_t nr_sparse;	  /* the vports with traffic but few flows that it has read */
	struct scan_marks *marks; /* where the previous dfwd stopped scanning, or NULL */
	struct scanned_vport *vports[DFW_MAX_VPORTS];
};

/* The scan is a round if one is due. */
void scan_begin(struct scan *scan);
/* Continues the scan until `end_ns` (CLOCK_MONOTONIC). Returns whether the scan is complete. */
bool scan_step(struct scan *scan, uint64_t end_ns);
/* Reads the last flows of a vport that is deleted or has moved away. */
void scan_leaving_vport(struct scan *scan, const struct vport *vport);
/* Adds a packet that a rule has denied. Returns false if the event is of another kind. */
bool scan_take_drop(struct scan *scan, const struct event_view *view);
/* Adds what the log lacks of a flow that a command or a new rule has ended, that has expired, or
 * whose ports a new flow has taken. Returns whether the batch may be all that is left of it. */
bool scan_take_end(struct scan *scan, const struct event_view *view);
/* Notes the bytes that another host's copy of a flow has brought. */
void scan_take_copy(struct scan *scan, const struct dfw_event *event);
/* Must be called before the batch is replaced. */
void scan_leave_batch(struct scan *scan);
/* Returns the marks that belong to the batch as it is now, without `events_lost`. A scan may be
 * under way. NULL: no memory. */
struct scan_marks *scan_mark(struct scan *scan);
void scan_close(struct scan *scan);

#endif
