/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_EVENTS_H
#define DFW_EXPORT_EVENTS_H

#include "libdfw/pins/event_records.h"

#include "export/ask.h"

/* The events of exports.sock, see dfwd(8): flows that live on or have ended, verdicts and drops. */

/* The requests that the privileged process must answer for export_events_take(). */
extern const struct monitor_request events_requests[];

/* For the worker: calls `take` for each queued event. Returns after a short wait if there is none.
 * The caller must send their records before it calls again. *undelivered counts those that it could
 * not, and is reset. Returns 0, or a negative errno if the monitor is gone. */
int export_events_take(int monitor, uint64_t *undelivered,
		       void (*take)(void *data, const struct event_record *event), void *data);
/* Reports the error `r` of export_events_take(), and returns it. */
int export_events_failed(int r);

/* For the monitor: goes on after the last event that an earlier process of this exporter has sent
 * to this address. */
void export_events_resume(const char *instance, const char *exporter, const char *address);
/* For the monitor: whether it has been trying in vain to reach dfwd. */
bool export_events_are_cut_off(void);
/* For the monitor: answers with the queued events, one a line. Waits briefly for the first. */
int export_events_answer(const char *instance, const char *rest, char **text, size_t *bytes);

#endif
