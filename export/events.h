/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_EXPORT_EVENTS_H
#define DFW_EXPORT_EVENTS_H

#include <jansson.h>

#include "ask.h"

/* The events of exports.sock, see dfwd(8): flows that live on or have ended, verdicts and drops. */

/* Answers with the queued events, one a line. Waits briefly for the first. */
#define EVENTS_REQUEST {"events", events_answer}
int events_answer(const char *instance, const char *rest, char **text, size_t *bytes);

/* For the worker: calls `take` for each queued event. Returns after a short wait if there is none.
 * Logs events that were lost because this process was too slow. Returns 0, or a negative errno if
 * the monitor is gone. */
int events_take(int monitor, void (*take)(void *data, const json_t *event), void *data);

#endif
