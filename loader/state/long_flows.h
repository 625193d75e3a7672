/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_LOADER_LONG_FLOWS_H
#define DFW_LOADER_LONG_FLOWS_H

struct events;

/* Reports each long-lived flow once per `flow-interval` as DFW_EVENT_FLOW_ACTIVE, so that
 * accounting need not wait for days. Called each second; each call handles some of the flows. */
void long_flows_tell(struct events *events);
void long_flows_close(void);

#endif
