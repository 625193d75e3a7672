/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_EVENTS_H
#define DFW_EXPORT_EVENTS_H

#include "libdfw/pins/event_records.h"

#include "export/ask.h"

/* The events of exports.sock, see dfwd(8): flows that live on or have ended, verdicts and drops. */

/* The requests that the privileged process must answer for export_events_take(). */
extern const struct monitor_request events_requests[];

/* For the worker: calls `take` for each queued event. Returns after a short wait if there is none.
 * Logs events that were lost because this process was too slow. Returns 0, or a negative errno if
 * the monitor is gone. */
int export_events_take(int monitor, void (*take)(void *data, const struct event_record *event),
		       void *data);
/* Reports the error `r` of export_events_take(), and returns it. */
int export_events_failed(int r);

/* For the monitor: answers with the queued events, one a line. Waits briefly for the first. */
int export_events_answer(const char *instance, const char *rest, char **text, size_t *bytes);

#endif
